//! The proposer that leads: phase 2 for one slot after the other (3), and the requests of clients.
//!
//! Reads take a slot like every command, which is the simplest way to make them linearizable: the answer is
//! the state at a position that was taken after the request arrived. This costs a round of phase 2, and needs
//! no lease or clock.

use std::collections::{BTreeMap, VecDeque};

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, SmallSet, Ticket};
use rashomon_kit::kv::{Ask, Proposal, Query, Request};
use tracing::{info, warn};

use super::bugs::DISCARDED_TAKEN_FOR_EMPTY;
use super::node::PaxosNode;
use super::proposer::Role;
use super::protocol::{Ballot, Message, Operation, Probe, Slot, Timer, Value, Vote, batches};
use super::system::Cx;

/// Maximum number of requests that may wait at a leader. Without a limit, an isolated leader would accumulate
/// requests for as long as it leads.
const MAX_WAITING: usize = 4096;

/// Maximum length of the request queue, in multiples of the option `window`. The leader needs one round trip
/// for each window of requests. In a longer queue, clients time out and send their requests again, so the
/// queue never shrinks and every answer comes too late.
const MAX_QUEUED_WINDOWS: usize = 4;

/// While this many slots are open, new requests wait, and then share their messages. A proposal takes a
/// message between each pair of nodes, however many values it has.
const BATCHES_FROM: usize = 4;

/// Maximum number of slots that are repeated to one acceptor at a time.
const MAX_REPEATED: usize = 256;

/// A value that is proposed and, as far as the leader knows, not chosen yet.
#[derive(Debug)]
struct Open {
    value: Value,
    /// The acceptors that have accepted the value.
    accepted: SmallSet<NodeId>,
    /// Whether it was proposed before the latest heartbeat, so that the next one repeats it.
    due: bool,
}

/// A client that waits for a slot.
#[derive(Debug)]
pub(super) struct Waiting {
    pub(super) ticket: Ticket,
    /// The query, if the request is a read.
    pub(super) query: Option<Query>,
}

/// What a node knows while it leads.
#[derive(Debug)]
pub(super) struct Leadership {
    /// All slots up to this one were chosen before the node became leader. It proposes nothing for them, but
    /// may still have to learn their values.
    base: Slot,
    /// The slot of its next proposal.
    next: Slot,
    open: BTreeMap<Slot, Open>,
    /// The clients that wait until a slot is applied.
    pub(super) waiting: BTreeMap<Slot, Waiting>,
    /// Requests that are not proposed yet, because too many slots are open.
    queue: VecDeque<(Ticket, Request)>,
    /// The acceptors that answered since the last check of the quorum.
    active: SmallSet<NodeId>,
    /// The last applied slot at the last check.
    applied_before: Option<Slot>,
    /// The number of heartbeats. It chooses the node to ask for slots that the leader must learn.
    heartbeats: usize,
}

impl Leadership {
    /// Answers all waiting requests with an error. The outcome of a proposed request is unknown, since it may
    /// still be chosen. A request that is only queued has definitely failed.
    pub(super) fn refuse_waiting(self, cx: &mut Cx<'_>) {
        for waiting in self.waiting.into_values() {
            let error = RpcError::new(ErrorCode::Crash, "no longer the leader; it may yet be chosen");
            cx.refuse(waiting.ticket, error);
        }
        for (ticket, _) in self.queue {
            cx.refuse(ticket, RpcError::unavailable("no longer the leader", None));
        }
    }

    /// Records that a value is chosen for a slot, which need not be proposed any more.
    pub(super) fn close(&mut self, slot: Slot) {
        self.open.remove(&slot);
    }

    /// Records that the node continues from a snapshot up to a slot. Reads before it cannot be answered any
    /// more, since the state of their own slots is unknown.
    pub(super) fn skip_to(&mut self, slot: Slot, cx: &mut Cx<'_>) {
        self.open = self.open.split_off(&slot.next());
        let later = self.waiting.split_off(&slot.next());
        for waiting in std::mem::replace(&mut self.waiting, later).into_values() {
            cx.refuse(waiting.ticket, RpcError::new(ErrorCode::Crash, "the slot was skipped"));
        }
    }
}

impl PaxosNode {
    /// Starts to lead. A quorum has promised, so the value to propose is known for every slot after `base`:
    /// the one that was accepted in the highest ballot (P2c), or a no-op in a gap before the last of those
    /// (3).
    pub(super) fn lead(&mut self, base: Slot, votes: &BTreeMap<Slot, Vote>, cx: &mut Cx<'_>) {
        let ballot = self.proposer.ballot;
        // The node may have applied more while it collected promises.
        let applied = self.learner.applied;
        let base = if cx.has(DISCARDED_TAKEN_FOR_EMPTY) { applied } else { base.max(applied) };
        let last = votes.last_key_value().map_or(base, |(slot, _)| base.max(*slot));
        let noop = || Value { origin: ballot, operation: Operation::Noop };
        let slots = (base.next().0..=last.0).map(Slot);
        let values = slots.map(|slot| votes.get(&slot).map_or_else(noop, |vote| vote.value.clone()));
        info!("proposes from slot {} on, and first completes {} open slots", base.next(), last.0 - base.0);
        self.proposer.leader = Some(self.config.me);
        self.proposer.role = Role::Leading(Leadership {
            base,
            next: base.next(),
            open: BTreeMap::new(),
            waiting: BTreeMap::new(),
            queue: VecDeque::new(),
            active: SmallSet::new(),
            applied_before: None,
            heartbeats: 0,
        });
        cx.cancel_timer(Timer::Election);
        cx.set_timer(Timer::Quorum, self.config.timing.election_max);
        self.propose(values.collect(), votes, cx);
        self.repeat(cx);
    }

    /// Phase 2a: proposes values for the next slots. The proposals are sent before this node's own acceptor
    /// persists them, which is safe because its vote counts like any other. `votes` are the votes from phase
    /// 1 whose values the leader adopted.
    fn propose(&mut self, values: Vec<Value>, votes: &BTreeMap<Slot, Vote>, cx: &mut Cx<'_>) {
        let ballot = self.proposer.ballot;
        let Role::Leading(leadership) = &mut self.proposer.role else { return };
        let slots = (leadership.next.0..).map(Slot);
        let proposed: Vec<(Slot, Value)> = slots.zip(values).collect();
        leadership.next = leadership.next.plus(proposed.len());
        for (slot, value) in &proposed {
            let (slot, origin) = (*slot, value.origin);
            let adopted = votes.get(&slot).map(|vote| vote.ballot);
            cx.probe(Probe::Propose { slot, ballot, origin, value: value.clone(), adopted });
            let open = Open { value: value.clone(), accepted: SmallSet::new(), due: false };
            leadership.open.insert(slot, open);
        }
        for (first, values) in batches(proposed.iter().map(|(slot, value)| (*slot, value))) {
            let message = Message::Accept { ballot, first, values: values.clone() };
            cx.broadcast(&self.config.nodes, &message);
            self.accept(ballot, first, values, cx);
        }
    }

    /// Handles a request if the node leads. Otherwise it has no effect, and the answer names the leader if it
    /// is known.
    pub(super) fn serve(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let hint = self.proposer.leader.filter(|leader| *leader != self.config.me);
        let Role::Leading(leadership) = &mut self.proposer.role else {
            return cx.refuse(ticket, RpcError::unavailable("not the leader", hint));
        };
        let is_behind = leadership.queue.len() / MAX_QUEUED_WINDOWS >= self.config.window;
        if is_behind || leadership.waiting.len() + leadership.queue.len() >= cx.limit(MAX_WAITING, 8) {
            return cx.refuse(ticket, RpcError::unavailable("too many requests wait already", None));
        }
        leadership.queue.push_back((ticket, request));
        self.propose_queued(cx);
    }

    /// Proposes queued requests, as many as the window allows.
    ///
    /// A repeated request is proposed again. Whether it was run before is decided when it is applied, by the
    /// session table, which is the same on every node at that slot.
    pub(super) fn propose_queued(&mut self, cx: &mut Cx<'_>) {
        let origin = self.proposer.ballot;
        let Role::Leading(leadership) = &mut self.proposer.role else { return };
        if leadership.open.len() >= BATCHES_FROM {
            return;
        }
        let room = self.config.window.saturating_sub(leadership.open.len()).min(leadership.queue.len());
        let mut values = Vec::new();
        for (slot, (ticket, request)) in (leadership.next.0..).zip(leadership.queue.drain(..room)) {
            let (operation, query) = match request.ask {
                Ask::Query(query) => (Operation::Read, Some(query)),
                Ask::Command(command) => (Operation::Run(Proposal { id: request.id, command }), None),
            };
            leadership.waiting.insert(Slot(slot), Waiting { ticket, query });
            values.push(Value { origin, operation });
        }
        if !values.is_empty() {
            self.propose(values, &BTreeMap::new(), cx);
        }
    }

    /// A slot for which the node still proposes a value or owes an answer.
    pub(super) fn pending(&self) -> Option<Slot> {
        let Role::Leading(leadership) = &self.proposer.role else { return None };
        leadership.open.keys().chain(leadership.waiting.keys()).next().copied()
    }

    /// Records that an acceptor accepted proposals of this node.
    pub(super) fn record_accepted(&mut self, acceptor: NodeId, ballot: Ballot, first: Slot, count: usize) {
        self.record_answer(acceptor, ballot);
        if let Role::Leading(leadership) = &mut self.proposer.role
            && ballot == self.proposer.ballot
        {
            for (_, open) in leadership.open.range_mut(first..first.plus(count)) {
                open.accepted.insert(acceptor);
            }
        }
    }

    /// Records that a node answered in a ballot.
    pub(super) fn record_answer(&mut self, from: NodeId, ballot: Ballot) {
        if let Role::Leading(leadership) = &mut self.proposer.role
            && ballot == self.proposer.ballot
        {
            leadership.active.insert(from);
        }
    }

    /// Repeats what was not answered; a leader also sends heartbeats.
    pub(super) fn repeat(&mut self, cx: &mut Cx<'_>) {
        match self.proposer.role {
            Role::Follower => return,
            Role::Preparing(_) => self.request_promises(cx),
            Role::Leading(_) => self.send_heartbeats(cx),
        }
        cx.set_timer(Timer::Heartbeat, self.config.timing.heartbeat);
    }

    fn send_heartbeats(&mut self, cx: &mut Cx<'_>) {
        let ballot = self.proposer.ballot;
        let Role::Leading(leadership) = &mut self.proposer.role else { return };
        for peer in self.config.peers() {
            cx.send(peer, Message::Heartbeat { ballot, chosen: self.learner.applied });
            let missing =
                leadership.open.iter().filter(|(_, open)| open.due && !open.accepted.contains(&peer));
            let missing = missing.map(|(slot, open)| (*slot, &open.value)).take(cx.limit(MAX_REPEATED, 4));
            for (first, values) in batches(missing) {
                cx.send(peer, Message::Accept { ballot, first, values });
            }
        }
        for open in leadership.open.values_mut() {
            open.due = true;
        }
        // It is not known for sure which node has the slots up to the base, so the leader asks one after the
        // other.
        leadership.heartbeats += 1;
        let (base, peers) = (leadership.base, self.config.nodes.len() - 1);
        let next = leadership.heartbeats.checked_rem(peers).and_then(|turn| self.config.peers().nth(turn));
        if let Some(peer) = next {
            self.catch_up(peer, base, cx);
        }
    }

    /// Steps down if no quorum answers, or if the node cannot learn the slots up to its base. The nodes that
    /// have them may be gone, and another ballot may not need them. Safety does not depend on this.
    pub(super) fn check_quorum(&mut self, cx: &mut Cx<'_>) {
        let applied = self.learner.applied;
        let Role::Leading(leadership) = &mut self.proposer.role else { return };
        leadership.active.insert(self.config.me);
        let stuck = applied < leadership.base && leadership.applied_before == Some(applied);
        if leadership.active.len() < self.config.quorum || stuck {
            let reason = if stuck { "it cannot learn the discarded slots" } else { "no quorum answers" };
            warn!("steps down, because {reason}");
            return self.step_down(cx);
        }
        leadership.active.clear();
        leadership.applied_before = Some(applied);
        cx.set_timer(Timer::Quorum, self.config.timing.election_max);
    }
}

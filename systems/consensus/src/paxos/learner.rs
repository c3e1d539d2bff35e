//! The learner: it counts which acceptors accepted a value, asks others for what it missed, and applies
//! chosen values (2.3).
//!
//! Every node takes snapshots of its state. A snapshot replaces what was accepted and chosen up to the
//! snapshot before, so that a node that lags a little is still served from the log. An acceptor that discards
//! votes must continue to say that these slots are chosen: to a new leader, silence would mean that they are
//! free.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, SmallMap, SmallSet};
use rashomon_kit::kv::{Machine, Received, RestoreError, Snapshot, SnapshotChunk, SnapshotReceiver};
use tracing::info;

use super::bugs::ACCEPTS_COUNTED_ACROSS_BALLOTS;
use super::leader::Waiting;
use super::node::PaxosNode;
use super::proposer::Role;
use super::protocol::{Ballot, Message, Operation, Probe, Slot, Value, batch_of_values};
use super::system::Cx;

/// Maximum number of slots beyond the last applied slot for which a learner counts the votes of another
/// node's ballot. This bounds its memory.
const HORIZON: usize = 1 << 14;

/// What a learner knows. Only the snapshot is on disk: after a restart it asks again.
#[derive(Debug)]
pub(super) struct Learner {
    /// The acceptors that accepted a value in each ballot, for slots that are not known to be chosen.
    tallies: BTreeMap<Slot, SmallMap<Ballot, SmallSet<NodeId>>>,
    /// The chosen values of all slots from the previous snapshot up to the last applied one, and perhaps of
    /// later ones.
    chosen: BTreeMap<Slot, Value>,
    /// The last applied slot.
    pub(super) applied: Slot,
    /// The state after that slot.
    pub(super) machine: Machine,
    /// The latest snapshot, from which the node continues after a restart.
    pub(super) snapshot: Arc<Snapshot<Slot>>,
    /// The snapshot before, which another node may still fetch.
    previous: Arc<Snapshot<Slot>>,
    /// A snapshot that arrives from another node.
    incoming: SnapshotReceiver<Slot>,
}

impl Learner {
    /// A learner that continues from a snapshot.
    pub(super) fn new(snapshot: Arc<Snapshot<Slot>>) -> Result<Learner, RestoreError> {
        Ok(Learner {
            tallies: BTreeMap::new(),
            chosen: BTreeMap::new(),
            applied: snapshot.id,
            machine: snapshot.restore()?,
            previous: Arc::clone(&snapshot),
            snapshot,
            incoming: SnapshotReceiver::default(),
        })
    }

    /// The highest slot whose chosen value this learner still has.
    pub(super) fn last_chosen(&self) -> Option<(&Slot, &Value)> {
        self.chosen.last_key_value()
    }
}

impl PaxosNode {
    /// Counts an acceptor for a ballot. A value that a quorum accepted in one ballot is chosen (2.2).
    ///
    /// The node takes the value from its own acceptor: a ballot has only one for a slot, and higher ballots
    /// have the same (P2b). If its acceptor missed the value, the node learns it from another.
    pub(super) fn on_accepted(
        &mut self,
        acceptor: NodeId,
        ballot: Ballot,
        first: Slot,
        count: usize,
        cx: &mut Cx<'_>,
    ) {
        self.record_accepted(acceptor, ballot, first, count);
        let counted = if cx.has(ACCEPTS_COUNTED_ACROSS_BALLOTS) { Ballot::default() } else { ballot };
        let mut end = first.plus(count);
        // A leader counts all answers to its own proposals, however far it lags, because it does not ask for
        // them again.
        if ballot != self.proposer.ballot {
            end = end.min(self.learner.applied.plus(cx.limit(HORIZON, 16)));
        }
        for slot in (first.0..end.0).map(Slot) {
            if slot <= self.learner.applied || self.learner.chosen.contains_key(&slot) {
                continue;
            }
            let acceptors = self.learner.tallies.entry(slot).or_default().entry(counted).or_default();
            acceptors.insert(acceptor);
            if acceptors.len() >= self.config.quorum
                && let Some(vote) = self.acceptor.votes.get(&slot).filter(|vote| vote.ballot >= counted)
            {
                let value = vote.value.clone();
                let accepted = acceptors.iter().copied().collect();
                cx.probe(Probe::Chosen {
                    slot,
                    ballot,
                    origin: value.origin,
                    value: value.clone(),
                    accepted,
                });
                self.choose(slot, value);
            }
        }
        self.apply(cx);
    }

    fn choose(&mut self, slot: Slot, value: Value) {
        self.learner.chosen.insert(slot, value);
        self.learner.tallies.remove(&slot);
        if let Role::Leading(leadership) = &mut self.proposer.role {
            leadership.close(slot);
        }
    }

    /// Asks a node that knows the log up to `chosen` for what is missing here.
    ///
    /// Each heartbeat, and each answer that brings progress, causes one request. So a lost request is
    /// repeated, but duplicate answers do not multiply the requests.
    pub(super) fn catch_up(&mut self, from: NodeId, chosen: Slot, cx: &mut Cx<'_>) {
        let applied = self.learner.applied;
        if chosen > applied {
            let incoming = self.learner.incoming.missing().filter(|(at, _)| *at > applied);
            let learn = Message::Learn { from: applied.next() };
            cx.send(from, incoming.map_or(learn, |(at, offset)| Message::Fetch { at, offset }));
        }
    }

    /// Sends what was chosen from a slot on. A node that asks for discarded slots gets the state instead.
    pub(super) fn on_learn(&mut self, from: NodeId, first: Slot, cx: &mut Cx<'_>) {
        let end = self.learner.applied;
        if first > end {
            return;
        }
        if !self.learner.chosen.contains_key(&first) {
            return self.on_fetch(from, self.learner.snapshot.id, 0, cx);
        }
        let known = self.learner.chosen.range(first..=end).map(|(slot, value)| (*slot, value));
        cx.send(from, Message::Chosen { first, values: batch_of_values(first, known), end });
    }

    /// Takes chosen values from another learner.
    pub(super) fn on_chosen(
        &mut self,
        from: NodeId,
        first: Slot,
        values: Vec<Value>,
        end: Slot,
        cx: &mut Cx<'_>,
    ) {
        let before = self.learner.applied;
        for (slot, value) in (first.0..).map(Slot).zip(values) {
            if slot > before
                && slot <= before.plus(cx.limit(HORIZON, 16))
                && !self.learner.chosen.contains_key(&slot)
            {
                cx.probe(Probe::Learn { slot, origin: value.origin, value: value.clone() });
                self.choose(slot, value);
            }
        }
        self.apply(cx);
        if self.learner.applied > before {
            self.catch_up(from, end, cx);
        }
    }

    /// Applies chosen values in the order of the slots, and answers the clients that wait for them.
    fn apply(&mut self, cx: &mut Cx<'_>) {
        let before = self.learner.applied;
        while let Some(value) = self.learner.chosen.get(&self.learner.applied.next()) {
            let (slot, origin) = (self.learner.applied.next(), value.origin);
            let proposal = match &value.operation {
                Operation::Noop | Operation::Read => None,
                Operation::Run(proposal) => Some(proposal),
            };
            let result = proposal.map(|proposal| self.learner.machine.apply(proposal).reply());
            self.learner.applied = slot;
            self.learner.tallies.remove(&slot);
            cx.probe(Probe::Apply { slot, state: self.learner.machine.fingerprint_after(proposal) });
            let Role::Leading(leadership) = &mut self.proposer.role else { continue };
            // The value may have been chosen before this node led and proposed it again.
            leadership.close(slot);
            let Some(Waiting { ticket, query }) = leadership.waiting.remove(&slot) else { continue };
            let answer = query.map(|query| Ok(self.learner.machine.answer(&query)));
            match answer.or(result).filter(|_| origin == self.proposer.ballot) {
                Some(Ok(reply)) => cx.reply(ticket, reply),
                Some(Err(error)) => cx.refuse(ticket, error),
                None => {
                    let error = RpcError::new(ErrorCode::Crash, "another value was chosen for the slot");
                    cx.refuse(ticket, error);
                }
            }
        }
        if self.learner.applied > before {
            self.snapshot_if_due(cx);
            self.propose_queued(cx);
        }
    }

    /// Takes a snapshot if enough was applied since the last one.
    fn snapshot_if_due(&mut self, cx: &mut Cx<'_>) {
        let every = self.config.snapshot_every;
        let learner = &mut self.learner;
        if every == 0 || learner.applied.0 - learner.snapshot.id.0 < every {
            return;
        }
        let snapshot = Arc::new(Snapshot::new(learner.applied, &learner.machine));
        learner.previous = std::mem::replace(&mut learner.snapshot, snapshot);
        self.discard_to(self.learner.previous.id);
        self.checkpoint(cx);
        info!("takes a snapshot up to slot {}", self.learner.applied);
        cx.probe(Probe::Snapshot { slot: self.learner.applied });
    }

    fn discard_to(&mut self, slot: Slot) {
        self.learner.chosen = self.learner.chosen.split_off(&slot.next());
        self.acceptor.discard_to(slot);
    }

    /// Sends a chunk of a snapshot, or the first chunk of the latest one if that snapshot is gone.
    pub(super) fn on_fetch(&mut self, from: NodeId, at: Slot, offset: usize, cx: &mut Cx<'_>) {
        let Learner { snapshot, previous, .. } = &self.learner;
        let requested = [snapshot, previous].into_iter().find(|snapshot| snapshot.id == at);
        let chunk = requested.map_or_else(|| snapshot.chunk(0), |snapshot| snapshot.chunk(offset));
        if let Some(chunk) = chunk {
            cx.send(from, Message::State(chunk));
        }
    }

    /// Adds a chunk of a snapshot, and installs the snapshot when it is complete.
    pub(super) fn on_state(&mut self, from: NodeId, chunk: SnapshotChunk<Slot>, cx: &mut Cx<'_>) {
        let applied = self.learner.applied;
        if chunk.id <= applied {
            // The sender lacks the snapshot that this node began to fetch from another one. Its log has the
            // rest.
            if self.learner.incoming.missing().is_some_and(|(at, _)| at > applied) {
                cx.send(from, Message::Learn { from: applied.next() });
            }
            return;
        }
        let at = chunk.id;
        match self.learner.incoming.receive(chunk) {
            Received::Ignored(_) => return,
            Received::Added(_) => {}
            Received::Complete(snapshot) => self.install(snapshot, cx),
        }
        // The sender may know slots after its snapshot too.
        self.catch_up(from, at.max(self.learner.applied.next()), cx);
    }

    /// Continues from a snapshot, unless it is not valid.
    fn install(&mut self, snapshot: Snapshot<Slot>, cx: &mut Cx<'_>) {
        let Ok(machine) = snapshot.restore() else { return };
        let slot = snapshot.id;
        info!("installs a snapshot up to slot {slot}; it had applied slot {}", self.learner.applied);
        let learner = &mut self.learner;
        (learner.machine, learner.applied) = (machine, slot);
        learner.snapshot = Arc::new(snapshot);
        learner.previous = Arc::clone(&learner.snapshot);
        learner.tallies = learner.tallies.split_off(&slot.next());
        self.discard_to(slot);
        self.checkpoint(cx);
        self.report_restored(cx);
        if let Role::Leading(leadership) = &mut self.proposer.role {
            leadership.skip_to(slot, cx);
        }
        self.apply(cx);
        // The snapshot may have closed all open slots.
        self.propose_queued(cx);
    }

    /// Reports the state from which the node continues.
    pub(super) fn report_restored(&self, cx: &mut Cx<'_>) {
        cx.probe(Probe::Restore { slot: self.learner.applied, state: self.learner.machine.fingerprint() });
    }
}

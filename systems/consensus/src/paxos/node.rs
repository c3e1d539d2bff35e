//! A node, which plays every role (2.5): its start, its disk, and its handlers.

use std::sync::Arc;

use rashomon_core::{BootError, Node, NodeId, Setup, Ticket};
use rashomon_kit::brief;
use rashomon_kit::kv::{Machine, Request, Snapshot};
use serde_json::json;
use tracing::info;

use super::acceptor::Acceptor;
use super::learner::Learner;
use super::proposer::{Proposer, Role};
use super::protocol::{Message, PaxosProtocol, Probe, Record, Slot, Timer, Vote};
use super::system::{Config, Cx};

/// A node of multi-Paxos. Another system can embed it.
#[derive(Debug)]
pub struct PaxosNode {
    pub(super) config: Config,
    pub(super) acceptor: Acceptor,
    pub(super) proposer: Proposer,
    pub(super) learner: Learner,
}

impl PaxosNode {
    /// Rebuilds a node from the records on its disk.
    pub fn boot(setup: &Setup, records: Vec<Record>) -> Result<PaxosNode, BootError> {
        let config = Config::new(setup)?;
        let mut acceptor = Acceptor::default();
        let mut snapshot = Snapshot::default();
        for record in records {
            match record {
                Record::Promise { ballot } => acceptor.raise(ballot),
                Record::Accept { ballot, first, values } => {
                    for (slot, value) in (first.0..).map(Slot).zip(values) {
                        acceptor.remember(Vote { slot, ballot, value });
                    }
                }
                Record::Snapshot(id) => snapshot = Snapshot { id, chunks: Vec::new() },
                Record::Chunk(chunk) => snapshot.chunks.push(chunk),
                Record::Base(slot) => acceptor.discard_to(slot),
            }
        }
        if acceptor.base > snapshot.id {
            return Err(BootError(format!(
                "the votes up to slot {} are discarded, and the snapshot ends at slot {}",
                acceptor.base, snapshot.id
            )));
        }
        let learner = Learner::new(Arc::new(snapshot)).map_err(|error| BootError(error.to_string()))?;
        Ok(PaxosNode { config, acceptor, proposer: Proposer::default(), learner })
    }

    /// The state after the slots that this node has applied. Later ones may be chosen already.
    pub fn machine(&self) -> &Machine {
        &self.learner.machine
    }

    /// Whether this node acts as the leader.
    pub fn leads(&self) -> bool {
        matches!(self.proposer.role, Role::Leading(_))
    }

    /// Whether the node neither proposes a value nor owes an answer.
    pub fn is_idle(&self) -> bool {
        self.pending().is_none()
    }

    /// Replaces the records on disk by those of the present state.
    pub(super) fn checkpoint(&self, cx: &mut Cx<'_>) {
        let snapshot = &self.learner.snapshot;
        let mut records =
            vec![Record::Promise { ballot: self.acceptor.promised }, Record::Snapshot(snapshot.id)];
        records.extend(snapshot.chunks.iter().cloned().map(Record::Chunk));
        records.push(Record::Base(self.acceptor.base));
        records.extend(self.acceptor.records());
        cx.checkpoint(records);
    }
}

impl Node<PaxosProtocol> for PaxosNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let Acceptor { promised, base, .. } = self.acceptor;
        let votes: Vec<&Vote> = self.acceptor.votes.values().collect();
        let runs = votes.chunk_by(|a, b| (a.slot.next(), a.ballot) == (b.slot, b.ballot));
        let votes = runs.map(|run| (run[0].slot..=run[run.len() - 1].slot, run[0].ballot)).collect();
        if promised.round > 0 {
            info!("recovers its promise of ballot {promised} and {} votes", self.acceptor.votes.len());
        }
        cx.probe(Probe::Boot { promised, base, votes, applied: self.learner.applied });
        if self.learner.applied > Slot(0) {
            self.report_restored(cx);
        }
        self.reset_election_timer(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Prepare { ballot, from: slot } => self.on_prepare(from, ballot, slot, cx),
            Message::Promise { ballot, from: slot, report } => {
                self.on_promise(from, ballot, slot, report, cx);
            }
            Message::Accept { ballot, first, values } => self.on_accept(from, ballot, first, values, cx),
            Message::Accepted { ballot, first, count } => self.on_accepted(from, ballot, first, count, cx),
            Message::Preempted { promised } => self.yield_to(promised, cx),
            Message::Collecting { ballot } => self.on_collecting(ballot, cx),
            Message::Heartbeat { ballot, chosen } => self.on_heartbeat(from, ballot, chosen, cx),
            Message::Following { ballot } => self.record_answer(from, ballot),
            Message::Learn { from: slot } => self.on_learn(from, slot, cx),
            Message::Chosen { first, values, end } => self.on_chosen(from, first, values, end, cx),
            Message::Fetch { at, offset } => self.on_fetch(from, at, offset, cx),
            Message::State(chunk) => self.on_state(from, chunk, cx),
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Election => self.begin_ballot(cx),
            Timer::Heartbeat => self.repeat(cx),
            Timer::Quorum => self.check_quorum(cx),
        }
    }

    fn status(&self) -> Option<Probe> {
        let (applied, state) = (self.learner.applied, self.learner.machine.fingerprint());
        let (promised, leads) = (self.acceptor.promised, self.leads());
        Some(Probe::Status { applied, state, pending: self.pending(), promised, leads })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        self.serve(ticket, request, cx);
    }

    fn describe(&self) -> Option<serde_json::Value> {
        let role = match self.proposer.role {
            Role::Follower => "follower",
            Role::Preparing(_) => "preparing",
            Role::Leading(_) => "leader",
        };
        let vote =
            |Vote { slot, ballot, value }: &Vote| brief(format_args!("slot {slot} in {ballot}: {value}"));
        let chosen = |(slot, value)| brief(format_args!("slot {slot}: {value}"));
        Some(json!({
            "role": role,
            "leader": self.proposer.leader,
            "ballot": self.proposer.ballot.begun(),
            "promised": self.acceptor.promised.begun(),
            "last accepted": self.acceptor.votes.values().next_back().map(vote),
            "last chosen": self.learner.last_chosen().map(chosen),
            "applied slot": self.learner.applied,
            "snapshot": self.learner.snapshot.id,
            "discarded up to": self.acceptor.base,
        }))
    }
}

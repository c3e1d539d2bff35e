//! The state machine of a node: it applies committed entries, answers clients, and takes and installs
//! snapshots (7, 8).
//!
//! *Reads* do not go through the log, and are linearizable all the same (8; dissertation 6.4). A leader that
//! is cut off may have been replaced without knowing it, so its own state is not enough. It notes how far the
//! log is committed: the *read index*. A round of heartbeats that starts after the read arrived confirms that
//! it still leads. Then it answers as soon as its state has reached the read index. A new leader does not
//! know what is committed until an entry of its own term is, so its read index is at least that entry's.
//!
//! *Snapshots* replace the beginning of the log on disk. Every node takes its own. The log keeps the entries
//! since the snapshot before, so that a follower that lags a little is still served from the log.

use std::sync::Arc;

use rashomon_core::rpc::RpcError;
use rashomon_core::{BootError, NodeId, Ticket};
use rashomon_kit::kv::{self, Ask, Proposal, Query, Received, Snapshot, SnapshotChunk, SnapshotReceiver};
use tracing::info;

use super::bugs::{LOCAL_READ, READ_BEFORE_NOOP, STALE_SNAPSHOT_INSTALLED};
use super::log::Log;
use super::node::{RaftNode, Role};
use super::protocol::{Answer, Index, Message, Payload, Prefix, Probe, Record, Reply, Request};
use super::state::StateMachine;
use super::system::Cx;

/// Maximum number of requests that may wait at a leader. Without a limit, an isolated leader would accumulate
/// requests for as long as it leads.
const MAX_WAITING: usize = 4096;

/// A read that waits.
#[derive(Debug)]
pub(super) struct PendingRead {
    pub(super) ticket: Ticket,
    query: Query,
    /// The read index: the answer must contain the effects of the log up to here.
    index: Index,
    /// The round that must confirm the leader.
    round: u64,
}

fn respond<M: StateMachine>(ticket: Ticket, result: Result<Reply, RpcError>, cx: &mut Cx<'_, M>) {
    match result {
        Ok(reply) => cx.reply(ticket, reply),
        Err(error) => cx.refuse(ticket, error),
    }
}

impl<M: StateMachine> RaftNode<M> {
    /// Handles a request if the node leads. Otherwise it has no effect, and the answer names the leader if it
    /// is known.
    pub(super) fn serve(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &self.role else {
            let hint = self.leader.filter(|leader| *leader != self.config.me);
            return cx.refuse(ticket, RpcError::unavailable("not the leader", hint));
        };
        if leadership.writes.len() + leadership.reads.len() >= cx.limit(MAX_WAITING, 8) {
            return cx.refuse(ticket, RpcError::unavailable("too many requests wait already", None));
        }
        match request {
            Request::Membership(change) => self.change_membership(ticket, change, cx),
            Request::Store(kv::Request { ask: Ask::Query(query), .. }) => self.read(ticket, query, cx),
            Request::Store(kv::Request { ask: Ask::Command(command), id }) => {
                self.propose(ticket, Payload::Run(Proposal { id, command }.into()), cx);
            }
        }
    }

    /// Appends an entry, for a client if there is a ticket. A repeated command is appended again. Whether it
    /// was run before is decided when it is applied, by the session table, which is the same on every node at
    /// that entry.
    pub(super) fn propose(
        &mut self,
        ticket: impl Into<Option<Ticket>>,
        payload: Payload<M>,
        cx: &mut Cx<'_, M>,
    ) {
        let index = self.append(payload, cx);
        if let Role::Leader(leadership) = &mut self.role {
            leadership.writes.extend(ticket.into().map(|ticket| (index, ticket)));
        }
        self.replicate(cx);
        // A cluster of one node has a quorum of one.
        self.advance_commit(cx);
    }

    /// Appends a command of the node itself if it leads. No client waits for it, and it can be lost with the
    /// leader.
    ///
    /// A command that waits in the log already is not appended again. Repetitions could arrive faster than
    /// entries are committed.
    pub fn submit(&mut self, command: M::Command, cx: &mut Cx<'_, M>) {
        let mut waiting = (1..).map_while(|ahead| self.log.entry(self.applied.plus(ahead)));
        let is_repeated =
            waiting.any(|entry| matches!(&entry.payload, Payload::Run(other) if *other == command));
        if self.leads() && !is_repeated {
            self.propose(None, Payload::Run(command), cx);
        }
    }

    /// Applies committed entries in the order of the log, and answers the clients that wait for them.
    pub(super) fn apply(&mut self, cx: &mut Cx<'_, M>) {
        assert!(self.applied <= self.commit, "the commit index fell below an applied entry (Figure 2)");
        while self.applied < self.commit {
            let index = self.applied.next();
            // Only a seeded bug removes a committed entry; the invariants report it.
            let Some(entry) = self.log.entry(index) else { break };
            let term = entry.term;
            let result = match &entry.payload {
                // A client that waits for such an entry has asked for a change of the membership.
                Payload::Noop | Payload::Configuration(_) => Ok(Reply::MembershipOk),
                Payload::Run(command) => self.machine.run(command, cx).map(Reply::Store),
            };
            self.applied = index;
            let command = if let Payload::Run(command) = &entry.payload { Some(command) } else { None };
            cx.probe(Probe::Apply { index, term, state: self.machine.fingerprint_after(command) });
            if let Role::Leader(leadership) = &mut self.role
                && let Some(ticket) = leadership.writes.remove(&index)
            {
                respond(ticket, result, cx);
            }
        }
        self.serve_reads(cx);
        self.snapshot_if_due(cx);
    }

    fn read(&mut self, ticket: Ticket, query: Query, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let index = if cx.has(READ_BEFORE_NOOP) { self.commit } else { self.commit.max(leadership.noop) };
        let round = if cx.has(LOCAL_READ) { 0 } else { leadership.round + 1 };
        leadership.reads.push_back(PendingRead { ticket, query, index, round });
        self.serve_reads(cx);
    }

    /// Answers the reads that are confirmed, and starts a round for the others. Reads that arrive during a
    /// round share the next one.
    pub(super) fn serve_reads(&mut self, cx: &mut Cx<'_, M>) {
        loop {
            let Role::Leader(leadership) = &self.role else { return };
            let own = [leadership.round];
            let confirmed = self.reached_by_quorum(&leadership.followers, |progress| progress.round, &own);
            let Role::Leader(leadership) = &mut self.role else { return };
            let ready = |read: &mut PendingRead| read.round <= confirmed && read.index <= self.applied;
            while let Some(read) = leadership.reads.pop_front_if(ready) {
                let answered =
                    leadership.followers.values().map(|progress| progress.round).max().unwrap_or(0);
                cx.probe(Probe::Read { index: self.applied, round: leadership.round, answered });
                respond(read.ticket, self.machine.answer(&read.query, cx).map(Reply::Store), cx);
            }
            let waits = leadership.reads.back().is_some_and(|read| read.round > leadership.round);
            if !waits || confirmed < leadership.round {
                return;
            }
            self.start_round(cx);
        }
    }

    /// Takes a snapshot if enough was applied since the last one.
    fn snapshot_if_due(&mut self, cx: &mut Cx<'_, M>) {
        let (every, previous) = (self.config.snapshot_every, self.snapshot.id.last.index);
        if every == 0 || self.applied.0 - previous.0 < every {
            return;
        }
        let Some(prefix) = self.log.prefix(self.applied) else { return };
        self.snapshot = Arc::new(Snapshot { id: prefix, chunks: self.machine.chunks(cx) });
        self.log.discard_to(previous);
        info!("takes a snapshot up to {}, and discards its log up to {previous}", self.applied);
        self.checkpoint(cx);
        let Prefix { last, chain, members } = self.snapshot.id.clone();
        cx.probe(Probe::Snapshot { index: last.index, term: last.term, chain, members });
    }

    /// Adds a chunk of the leader's snapshot, and installs the snapshot when it is complete.
    pub(super) fn on_install(
        &mut self,
        from: NodeId,
        chunk: SnapshotChunk<Prefix, M::Chunk>,
        round: u64,
        cx: &mut Cx<'_, M>,
    ) {
        let last = chunk.id.last;
        let answer = if last.index <= self.commit && !cx.has(STALE_SNAPSHOT_INSTALLED) {
            // The node has already committed everything in the snapshot. It can acknowledge its commit index,
            // because committed entries are in the log of every leader (5.4.3).
            self.incoming = SnapshotReceiver::default();
            Answer::Matched(self.commit)
        } else {
            match self.incoming.receive(chunk) {
                Received::Added(chunks) | Received::Ignored(chunks) => Answer::Received { last, chunks },
                Received::Complete(snapshot) => {
                    if !self.install(snapshot, cx) {
                        return;
                    }
                    Answer::Matched(last.index)
                }
            }
        };
        cx.send(from, Message::Answer { term: self.term, answer, round });
    }

    /// Continues from a snapshot. Returns false if it is not valid.
    fn install(&mut self, snapshot: Snapshot<Prefix, M::Chunk>, cx: &mut Cx<'_, M>) -> bool {
        let Ok(machine) = self.machine.installed(&snapshot.chunks, cx) else { return false };
        let last = snapshot.id.last;
        info!("installs a snapshot up to {last}; it had applied the log up to {}", self.applied);
        if self.log.term_at(last.index) == Some(last.term) {
            // The log agrees with the snapshot. The entries after it may have been acknowledged, so they stay
            // (7).
            self.log.discard_to(last.index);
        } else {
            self.log = Log::starting_at(snapshot.id.clone());
        }
        self.machine = machine;
        (self.commit, self.applied) = (last.index, last.index);
        self.snapshot = Arc::new(snapshot);
        self.checkpoint(cx);
        self.report_restored(cx);
        true
    }

    /// Reports the state from which the node continues.
    pub(super) fn report_restored(&self, cx: &mut Cx<'_, M>) {
        let term = self.snapshot.id.last.term;
        cx.probe(Probe::Restore { index: self.applied, term, state: self.machine.fingerprint() });
    }

    /// Replaces the records on disk by those of the present state.
    fn checkpoint(&self, cx: &mut Cx<'_, M>) {
        let mut records = vec![Record::Term { term: self.term, vote: self.vote }];
        records.push(Record::Snapshot(self.snapshot.id.clone()));
        records.extend(self.snapshot.chunks.iter().cloned().map(Record::Chunk));
        records.push(Record::Base(self.log.base().clone()));
        let batches = self.log.batches().into_iter();
        records.extend(batches.map(|(first, entries)| Record::Append { first, entries }));
        cx.checkpoint(records);
    }

    /// Restores a change that a record contains.
    pub(super) fn replay(&mut self, record: Record<M>) -> Result<(), BootError> {
        match record {
            Record::Term { term, vote } => (self.term, self.vote) = (term, vote),
            Record::Append { first, entries } => {
                let end = self.log.last().index;
                if first != end.next() {
                    return Err(BootError(format!(
                        "a record appends at {first} to a log that ends at {end}"
                    )));
                }
                for entry in entries {
                    self.log.push(entry);
                }
            }
            Record::Truncate { from } => self.log.truncate_from(from),
            Record::Snapshot(id) => self.snapshot = Arc::new(Snapshot { id, chunks: Vec::new() }),
            Record::Chunk(chunk) => Arc::make_mut(&mut self.snapshot).chunks.push(chunk),
            Record::Base(base) => self.log = Log::starting_at(base),
        }
        Ok(())
    }
}

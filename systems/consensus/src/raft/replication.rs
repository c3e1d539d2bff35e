//! Replication: how a leader sends its log, how a follower repairs its own, and what is committed (5.3,
//! 5.4.2).

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::sync::Arc;

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, SmallMap, SmallSet, Ticket};
use rashomon_kit::kv::SnapshotSender;
use rashomon_kit::{few_entries, names};
use serde_json::Value;
use tracing::{info, warn};

use super::bugs::{ACK_BEFORE_PERSIST, COMMIT_EARLIER_TERM, LEADER_COUNTS_TWICE, TRUNCATE_WITHOUT_CONFLICT};
use super::machine::PendingRead;
use super::membership::CatchUp;
use super::node::{RaftNode, Role};
use super::protocol::{Answer, Entry, Index, Message, Payload, Position, Prefix, Probe, Record, Term, Timer};
use super::state::StateMachine;
use super::system::Cx;

/// What a leader knows about one follower.
#[derive(Debug)]
pub(super) struct Progress<M: StateMachine> {
    /// `matchIndex`: up to here the follower's log agrees with the leader's and is on disk.
    matched: Index,
    /// `nextIndex`: the next entry to send. It is a guess, which conflicts correct.
    next: Index,
    /// The last of the entries that were sent and not acknowledged. No more are sent before the
    /// acknowledgement or the next heartbeat: one batch per round trip is enough, and nothing piles up.
    in_flight: Option<Index>,
    /// The latest round of heartbeats that it answered.
    pub(super) round: u64,
    /// How many heartbeats were due since its last answer, or since the membership changed. Only probes use
    /// it.
    pub(super) silent: u32,
    /// The snapshot that it is receiving.
    transfer: Option<SnapshotSender<Prefix, M::Chunk>>,
}

impl<M: StateMachine> Progress<M> {
    /// The initial progress of a follower. The leader guesses that their logs agree up to `last`.
    pub(super) fn new(last: Index) -> Progress<M> {
        let next = last.next();
        Progress { matched: Index(0), next, in_flight: None, round: 0, silent: 0, transfer: None }
    }

    /// Records that the logs agree up to an index. An old answer changes nothing.
    fn record_match(&mut self, matched: Index) {
        if self.transfer.as_ref().is_some_and(|transfer| matched >= transfer.id().last.index) {
            self.transfer = None;
        }
        if self.in_flight.is_some_and(|last| matched >= last) {
            self.in_flight = None;
        }
        self.matched = self.matched.max(matched);
        self.next = self.next.max(matched.next());
    }
}

/// What a node knows while it leads.
#[derive(Debug)]
pub(super) struct Leadership<M: StateMachine> {
    /// The other members, and a server that is to be added.
    pub(super) followers: SmallMap<NodeId, Progress<M>>,
    /// The followers that answered since the last check of the quorum.
    active: SmallSet<NodeId>,
    /// The latest round of heartbeats.
    pub(super) round: u64,
    /// The index of the entry with which its term began.
    pub(super) noop: Index,
    /// The requests that wait until an entry is applied.
    pub(super) writes: SmallMap<Index, Ticket>,
    /// The reads that wait, in the order of their rounds.
    pub(super) reads: VecDeque<PendingRead>,
    /// A server that catches up before it is added.
    pub(super) catch_up: Option<CatchUp>,
}

impl<M: StateMachine> Leadership<M> {
    /// Refuses all requests that wait. A write is in the log, and another leader may commit it, so its
    /// outcome is unknown. A read had no effect.
    pub(super) fn refuse_waiting(self, leader: Option<NodeId>, cx: &mut Cx<'_, M>) {
        for ticket in self.writes.into_values() {
            let error = RpcError::new(ErrorCode::Crash, "no longer the leader; it may yet be committed");
            cx.refuse(ticket, error);
        }
        let reads = self.reads.into_iter().map(|read| read.ticket);
        for ticket in self.catch_up.map(|catch_up| catch_up.ticket).into_iter().chain(reads) {
            cx.refuse(ticket, RpcError::unavailable("no longer the leader", leader));
        }
    }
}

impl<M: StateMachine> RaftNode<M> {
    /// Becomes leader, and appends a no-op entry. Committing that entry also commits all earlier entries, so
    /// the leader then knows the true commit index (8).
    pub(super) fn lead(&mut self, cx: &mut Cx<'_, M>) {
        let last = self.log.last();
        let voters = if let Role::Candidate(voters) = &self.role { voters.clone() } else { SmallSet::new() };
        let followers = self.log.members().iter().filter(|member| **member != self.config.me);
        self.role = Role::Leader(Leadership {
            followers: followers.map(|follower| (*follower, Progress::new(last.index))).collect(),
            active: SmallSet::new(),
            round: 0,
            noop: last.index.next(),
            writes: SmallMap::new(),
            reads: VecDeque::new(),
            catch_up: None,
        });
        self.leader = Some(self.config.me);
        cx.cancel_timer(Timer::Election);
        cx.set_timer(Timer::Quorum, self.config.timing.election_max);
        info!("becomes leader of term {} with the votes of {}", self.term, names(&voters));
        cx.probe(Probe::Leader { term: self.term, last, voters });
        self.append(Payload::Noop, cx);
        self.send_heartbeats(cx);
        self.advance_commit(cx);
    }

    /// Appends an entry of its term to its own log. Later messages and replies wait until the entry is on
    /// disk.
    pub(super) fn append(&mut self, payload: Payload<M>, cx: &mut Cx<'_, M>) -> Index {
        let first = self.log.last().index.next();
        self.extend_log(first, vec![Entry { term: self.term, payload }], cx);
        first
    }

    fn extend_log(&mut self, first: Index, entries: Vec<Entry<M>>, cx: &mut Cx<'_, M>) {
        for entry in &entries {
            self.log.push(entry.clone());
        }
        cx.persist(Record::Append { first, entries });
        let Position { term, index } = self.log.last();
        let (chain, members) = (self.log.chain(), self.log.members().clone());
        cx.probe(Probe::Append { index, term, chain, members, isolated: self.isolated() });
    }

    /// For how many whole election timeouts the node has led without answers from a quorum.
    fn isolated(&self) -> u32 {
        let Role::Leader(leadership) = &self.role else { return 0 };
        let silent = |progress: &Progress<M>| Reverse(progress.silent);
        let Reverse(heartbeats) = self.reached_by_quorum(&leadership.followers, silent, &[Reverse(0)]);
        let time = self.config.timing.heartbeat.saturating_mul(heartbeats.saturating_sub(1));
        time.div_duration_f64(self.config.timing.election_max) as u32
    }

    /// The paper's `matchIndex`, if this node leads.
    pub(super) fn match_indexes(&self) -> Option<Value> {
        let Role::Leader(leadership) = &self.role else { return None };
        Some(few_entries(leadership.followers.iter().map(|(node, progress)| (node, progress.matched.0))))
    }

    /// The nodes to which a leader replicates its log.
    fn followers(&self) -> Vec<NodeId> {
        match &self.role {
            Role::Leader(leadership) => leadership.followers.keys().copied().collect(),
            Role::Follower | Role::PreCandidate(_) | Role::Candidate(_) => Vec::new(),
        }
    }

    /// Sends heartbeats. Entries and chunks that were not acknowledged are sent again.
    pub(super) fn send_heartbeats(&mut self, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        for progress in leadership.followers.values_mut() {
            progress.in_flight = None;
            progress.silent += 1;
        }
        for follower in self.followers() {
            self.send_chunk(follower, cx);
        }
        self.start_round(cx);
        cx.set_timer(Timer::Heartbeat, self.config.timing.heartbeat);
    }

    /// Starts a round of heartbeats. The answers confirm that the node still leads.
    pub(super) fn start_round(&mut self, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        leadership.round += 1;
        for follower in self.followers() {
            self.send_append(follower, cx);
        }
    }

    /// Sends new entries to every follower that acknowledged the last ones.
    pub(super) fn replicate(&mut self, cx: &mut Cx<'_, M>) {
        for follower in self.followers() {
            self.replicate_to(follower, cx);
        }
    }

    fn replicate_to(&mut self, to: NodeId, cx: &mut Cx<'_, M>) {
        let end = self.log.last().index;
        if let Role::Leader(leadership) = &self.role
            && let Some(progress) = leadership.followers.get(&to)
            && progress.in_flight.is_none()
            && progress.transfer.is_none()
            && progress.next <= end
        {
            self.send_append(to, cx);
        }
    }

    /// Sends an `AppendEntries`. It has no entries if others are in flight or the follower needs a snapshot
    /// first.
    pub(super) fn send_append(&mut self, to: NodeId, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(progress) = leadership.followers.get_mut(&to) else { return };
        // The entries that the follower needs may be discarded (7).
        let starts_transfer = progress.transfer.is_none() && progress.next <= self.log.base().last.index;
        if starts_transfer {
            info!("sends its snapshot up to {} to {to}", self.snapshot.id.last);
            progress.transfer = Some(SnapshotSender::new(Arc::clone(&self.snapshot)));
            progress.in_flight = None;
        }
        let (prev, entries) = if let Some(transfer) = &progress.transfer {
            (transfer.id().last, Vec::new())
        } else {
            let index = progress.next.previous();
            let term = self.log.term_at(index).expect("a leader's log reaches from its base to `next`");
            let entries = match progress.in_flight {
                Some(_) => Vec::new(),
                None => self.log.batch(progress.next, self.config.batch),
            };
            if !entries.is_empty() {
                progress.in_flight = Some(index.plus(entries.len()));
            }
            (Position { term, index }, entries)
        };
        let round = leadership.round;
        cx.send(to, Message::Append { term: self.term, prev, entries, commit: self.commit, round });
        if starts_transfer {
            self.send_chunk(to, cx);
        }
    }

    /// Sends the next chunk to a follower that is receiving a snapshot.
    fn send_chunk(&self, to: NodeId, cx: &mut Cx<'_, M>) {
        if let Role::Leader(leadership) = &self.role
            && let Some(progress) = leadership.followers.get(&to)
            && let Some(chunk) = progress.transfer.as_ref().and_then(SnapshotSender::chunk)
        {
            cx.send(to, Message::Install { term: self.term, chunk, round: leadership.round });
        }
    }

    /// Handles the answer of a follower, unless it belongs to an earlier term.
    pub(super) fn on_answer(
        &mut self,
        from: NodeId,
        term: Term,
        answer: Answer,
        round: u64,
        cx: &mut Cx<'_, M>,
    ) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(progress) = leadership.followers.get_mut(&from).filter(|_| term == self.term) else {
            return;
        };
        progress.round = progress.round.max(round);
        progress.silent = 0;
        leadership.active.insert(from);
        match answer {
            Answer::Matched(matched) => {
                // All committed entries of a follower are in the leader's log (5.4.3), and more cannot agree.
                let matched = matched.min(self.log.last().index);
                progress.record_match(matched);
                self.add_if_caught_up(from, matched, cx);
                self.advance_commit(cx);
                self.replicate_to(from, cx);
            }
            // Ignore stale conflicts: only the answer for the current `next` index counts.
            Answer::Conflict { prev, term, first }
                if progress.transfer.is_none() && prev == progress.next.previous() && prev > Index(0) =>
            {
                let last_of_term = term.and_then(|term| self.log.last_of_term(term, prev));
                progress.next = last_of_term.map_or(first, Index::next).clamp(Index(1), prev);
                progress.in_flight = None;
                self.send_append(from, cx);
            }
            Answer::Conflict { .. } => {}
            Answer::Received { last, chunks } => {
                let transfer = progress.transfer.as_mut().filter(|transfer| transfer.id().last == last);
                if transfer.is_some_and(|transfer| transfer.confirm(chunks)) {
                    self.send_chunk(from, cx);
                }
            }
        }
        self.serve_reads(cx);
    }

    /// The greatest value that a quorum of the latest configuration has reached, given those of the followers
    /// and the leader's `own`. A leader that is not a member does not count itself (dissertation 4.2.2).
    pub(super) fn reached_by_quorum<T: Ord + Copy>(
        &self,
        followers: &SmallMap<NodeId, Progress<M>>,
        value: impl Fn(&Progress<M>) -> T,
        own: &[T],
    ) -> T {
        let members = self.log.members();
        let followers = followers.iter().filter(|(node, _)| members.contains(node));
        let mut values: Vec<T> = followers.map(|(_, progress)| value(progress)).collect();
        if members.contains(&self.config.me) {
            values.extend(own);
        }
        values.sort_unstable_by(|a, b| b.cmp(a));
        values[self.quorum() - 1]
    }

    /// Commits what a quorum has (5.3), if that ends with an entry of this term (5.4.2).
    pub(super) fn advance_commit(&mut self, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &self.role else { return };
        let end = self.log.last().index;
        let own: &[Index] = if cx.has(LEADER_COUNTS_TWICE) { &[end, end] } else { &[end] };
        let index = self.reached_by_quorum(&leadership.followers, |progress| progress.matched, own);
        let Some(term) = self.log.term_at(index).filter(|_| index > self.commit) else { return };
        if term == self.term || cx.has(COMMIT_EARLIER_TERM) {
            let followers = leadership.followers.iter().filter(|(_, progress)| progress.matched >= index);
            let copies = followers.map(|(follower, _)| *follower).chain([self.config.me]).collect();
            self.commit = index;
            cx.probe(Probe::Commit { index, term, during: self.term, copies });
            self.apply(cx);
            self.step_down_if_removed(cx);
        }
    }

    /// Steps down if less than a quorum answered for a whole election timeout (dissertation 6.2).
    ///
    /// Safety does not need this. It lets the clients of a leader that is cut off go elsewhere, and lets
    /// followers elect a new leader when the old one can send heartbeats but cannot receive.
    pub(super) fn check_quorum(&mut self, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let active = std::mem::take(&mut leadership.active);
        let members = self.log.members();
        let answered = members.iter().filter(|member| active.contains(member) || **member == self.config.me);
        if answered.count() < self.quorum() {
            warn!("no majority has answered within an election timeout");
            self.step_down(None, cx);
            cx.probe(Probe::Follower { term: self.term });
        } else {
            cx.set_timer(Timer::Quorum, self.config.timing.election_max);
        }
    }

    /// Appends the entries of the leader that its log does not have, and acknowledges them.
    pub(super) fn on_append(
        &mut self,
        from: NodeId,
        prev: Position,
        mut entries: Vec<Entry<M>>,
        commit: Index,
        round: u64,
        cx: &mut Cx<'_, M>,
    ) {
        if let Some(answer) = self.conflict_at(prev) {
            return cx.send(from, Message::Answer { term: self.term, answer, round });
        }
        let matched = prev.index.plus(entries.len());
        let acknowledgement = Message::Answer { term: self.term, answer: Answer::Matched(matched), round };
        // Keep the entries that the log already has: a delayed message must not remove what a newer message
        // appended.
        let base = self.log.base().last.index;
        let present = (prev.index.next().0..)
            .map(Index)
            .zip(&entries)
            .take_while(|(index, entry)| *index <= base || self.log.term_at(*index) == Some(entry.term))
            .count();
        let first = prev.index.plus(present).next();
        let missing = entries.split_off(present);
        if cx.has(ACK_BEFORE_PERSIST) {
            cx.send(from, acknowledgement.clone());
        }
        let conflict = !missing.is_empty() || cx.has(TRUNCATE_WITHOUT_CONFLICT);
        if conflict && first <= self.log.last().index {
            warn!("removes its entries from {first} to {} after an append of {from}", self.log.last());
            self.log.truncate_from(first);
            cx.persist(Record::Truncate { from: first });
            cx.probe(Probe::Truncate { term: self.term, from: first, commit: self.commit });
        }
        if !missing.is_empty() {
            self.extend_log(first, missing, cx);
        }
        if !cx.has(ACK_BEFORE_PERSIST) {
            cx.send(from, acknowledgement);
        }
        // After `matched` this log may still differ from the leader's.
        if commit.min(matched) > self.commit {
            self.commit = commit.min(matched);
            self.apply(cx);
        }
    }

    /// The answer to a leader whose log has `prev`, if this log differs there.
    ///
    /// Discarded entries were committed, and are the same in the log of every leader (5.4.3).
    fn conflict_at(&self, prev: Position) -> Option<Answer> {
        if prev.index < self.log.base().last.index {
            return None;
        }
        let term = self.log.term_at(prev.index);
        let first = match term {
            Some(term) if term == prev.term => return None,
            Some(_) => self.log.first_of_term_at(prev.index),
            None => self.log.last().index.next(),
        };
        Some(Answer::Conflict { prev: prev.index, term, first })
    }
}

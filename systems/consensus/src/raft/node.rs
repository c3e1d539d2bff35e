//! A node: its state and its role, and how it becomes leader (5.1, 5.2, 5.4.1; dissertation 9.6).

use std::sync::Arc;

use rashomon_core::{BootError, Node, NodeId, SmallSet, Ticket};
use rashomon_kit::kv::{Machine, Snapshot, SnapshotReceiver};
use rashomon_kit::{brief, names};
use serde_json::{Value, json};
use tracing::info;

use super::bugs::{TERM_NOT_PERSISTED, VOTE_BY_LENGTH_ALONE, VOTE_NOT_PERSISTED};
use super::log::Log;
use super::protocol::{Index, Message, Position, Prefix, Probe, RaftProtocol, Record, Request, Term, Timer};
use super::replication::Leadership;
use super::state::StateMachine;
use super::system::{Config, Cx};

/// The role of a node in its term.
#[derive(Debug)]
pub(super) enum Role<M: StateMachine> {
    /// The node follows a leader, or waits for one.
    Follower,
    /// The node asks whether it could win an election. These nodes would vote for it; it is one of them.
    PreCandidate(SmallSet<NodeId>),
    /// The node asks for votes. These nodes voted for it; it is one of them.
    Candidate(SmallSet<NodeId>),
    /// The node replicates its log and serves clients.
    Leader(Leadership<M>),
}

/// A Raft node. Its term, vote and log are on disk before any other node can know that they changed.
#[derive(Debug)]
pub struct RaftNode<M: StateMachine = Machine> {
    pub(super) config: Config,
    /// `currentTerm`: the latest term that it knows.
    pub(super) term: Term,
    /// `votedFor`: its vote in that term.
    pub(super) vote: Option<NodeId>,
    /// The replicated log: `log[]` in Figure 2 of the paper.
    pub(super) log: Log<M>,
    /// The latest snapshot, from which the node continues after a restart.
    pub(super) snapshot: Arc<Snapshot<Prefix, M::Chunk>>,
    /// `commitIndex`: the highest index that the node knows to be committed.
    pub(super) commit: Index,
    /// `lastApplied`: the highest index applied to the state machine.
    pub(super) applied: Index,
    /// The state after the entry at `applied`.
    pub machine: M,
    /// The leader of the term, as far as the node knows: a hint for clients.
    pub(super) leader: Option<NodeId>,
    /// Whether that leader sent a message within the shortest election timeout.
    leader_is_active: bool,
    /// A snapshot that arrives from the leader.
    pub(super) incoming: SnapshotReceiver<Prefix, M::Chunk>,
    pub(super) role: Role<M>,
}

impl<M: StateMachine> RaftNode<M> {
    /// Rebuilds a node from the records on its disk.
    pub fn boot(config: Config, records: Vec<Record<M>>) -> Result<RaftNode<M>, BootError> {
        let empty = Prefix { members: config.nodes.iter().copied().collect(), ..Prefix::default() };
        let mut node = RaftNode {
            config,
            term: Term::default(),
            vote: None,
            log: Log::starting_at(empty.clone()),
            snapshot: Arc::new(Snapshot { id: empty, chunks: Vec::new() }),
            commit: Index::default(),
            applied: Index::default(),
            machine: M::default(),
            leader: None,
            leader_is_active: false,
            incoming: SnapshotReceiver::default(),
            role: Role::Follower,
        };
        for record in records {
            node.replay(record)?;
        }
        node.machine = M::restore(&node.snapshot.chunks).map_err(|error| BootError(error.to_string()))?;
        node.commit = node.snapshot.id.last.index;
        node.applied = node.commit;
        Ok(node)
    }

    /// Whether the node leads, as far as it knows.
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    fn persist_term(&self, cx: &mut Cx<'_, M>) {
        cx.persist(Record::Term { term: self.term, vote: self.vote });
    }

    /// Enters a term that another node started, as a follower without a vote (5.1).
    fn enter_term(&mut self, term: Term, cx: &mut Cx<'_, M>) {
        info!("leaves term {} for term {term}", self.term);
        (self.term, self.vote, self.leader_is_active) = (term, None, false);
        if !cx.has(TERM_NOT_PERSISTED) {
            self.persist_term(cx);
        }
        self.step_down(None, cx);
        cx.probe(Probe::Follower { term });
    }

    /// Becomes a follower in the current term, of `leader` if it is known.
    pub(super) fn step_down(&mut self, leader: Option<NodeId>, cx: &mut Cx<'_, M>) {
        self.leader = leader;
        match std::mem::replace(&mut self.role, Role::Follower) {
            Role::Follower => {}
            Role::PreCandidate(_) | Role::Candidate(_) => cx.cancel_timer(Timer::Heartbeat),
            Role::Leader(leadership) => {
                info!("steps down as leader");
                for timer in [Timer::Heartbeat, Timer::Quorum, Timer::CatchUp] {
                    cx.cancel_timer(timer);
                }
                leadership.refuse_waiting(leader, cx);
                self.reset_election_timer(cx);
            }
        }
    }

    fn reset_election_timer(&self, cx: &mut Cx<'_, M>) {
        let timeout = self.config.timing.election_timeout(1, cx.rng());
        cx.set_timer(Timer::Election, timeout);
    }

    /// Follows the sender of a leader's message. Returns false if the term of the message is over.
    fn follow(&mut self, leader: NodeId, term: Term, cx: &mut Cx<'_, M>) -> bool {
        if term < self.term {
            cx.send(leader, Message::Deposed { term: self.term });
            return false;
        }
        if self.leader != Some(leader) && !self.leads() {
            info!("follows {leader} in term {term}");
        }
        match self.role {
            // Two leaders in one term are the effect of a seeded bug, which the invariants report.
            Role::Leader(_) => return false,
            Role::Follower => self.leader = Some(leader),
            Role::PreCandidate(_) | Role::Candidate(_) => {
                self.step_down(Some(leader), cx);
                cx.probe(Probe::Follower { term });
            }
        }
        self.leader_is_active = true;
        cx.set_timer(Timer::LeaderInactive, self.config.timing.election_min);
        self.reset_election_timer(cx);
        true
    }

    /// Asks whether it could win an election, since no leader was active for a whole election timeout.
    fn start_pre_vote(&mut self, cx: &mut Cx<'_, M>) {
        self.reset_election_timer(cx);
        if self.is_removed() {
            return;
        }
        (self.leader, self.leader_is_active) = (None, false);
        if !self.config.has_pre_vote {
            return self.start_election(cx);
        }
        if !matches!(self.role, Role::PreCandidate(_)) {
            info!("election timeout in term {}: asks for pre-votes", self.term);
        }
        self.role = Role::PreCandidate(SmallSet::from([self.config.me]));
        self.request_votes(cx);
        self.count_votes(cx);
    }

    /// Starts a new term, votes for itself, and asks for votes.
    fn start_election(&mut self, cx: &mut Cx<'_, M>) {
        let me = self.config.me;
        (self.term, self.vote) = (self.term.next(), Some(me));
        self.persist_term(cx);
        info!("starts an election for term {}; its log ends at {}", self.term, self.log.last());
        cx.probe(Probe::Candidate { term: self.term });
        cx.probe(Probe::Vote { term: self.term, candidate: me, last: self.log.last() });
        self.role = Role::Candidate(SmallSet::from([me]));
        self.reset_election_timer(cx);
        self.request_votes(cx);
        self.count_votes(cx);
    }

    /// Asks all members that have not agreed. Requests and answers may be lost, so this is repeated (5.5).
    fn request_votes(&self, cx: &mut Cx<'_, M>) {
        let last = self.log.last();
        let (voters, request) = match &self.role {
            Role::PreCandidate(voters) => (voters, Message::PreVote { term: self.term.next(), last }),
            Role::Candidate(voters) => (voters, Message::Vote { term: self.term, last }),
            Role::Follower | Role::Leader(_) => return,
        };
        for member in self.log.members().difference(voters) {
            cx.send(*member, request.clone());
        }
        cx.set_timer(Timer::Heartbeat, self.config.timing.heartbeat);
    }

    /// Takes the next step to leadership if a majority agrees.
    fn count_votes(&mut self, cx: &mut Cx<'_, M>) {
        let has_majority =
            |voters: &SmallSet<NodeId>| voters.intersection(self.log.members()).count() >= self.quorum();
        match &self.role {
            Role::PreCandidate(voters) if has_majority(voters) => self.start_election(cx),
            Role::Candidate(voters) if has_majority(voters) => self.lead(cx),
            _ => {}
        }
    }

    /// Whether the node could vote for this candidate in `term`: it has no other vote in that term, and the
    /// candidate's log has all committed entries (5.4.1).
    fn would_vote(&self, candidate: NodeId, term: Term, last: Position, cx: &Cx<'_, M>) -> bool {
        let free = term > self.term || term == self.term && self.vote.is_none_or(|vote| vote == candidate);
        let mine = self.log.last();
        free && if cx.has(VOTE_BY_LENGTH_ALONE) { last.index >= mine.index } else { last >= mine }
    }

    /// Answers whether it would vote for the sender. It would not while a leader is active, since that leader
    /// can serve.
    fn on_pre_vote(&mut self, from: NodeId, asked: Term, last: Position, cx: &mut Cx<'_, M>) {
        let has_leader = self.leader_is_active || matches!(self.role, Role::Leader(_));
        let granted = !has_leader && self.would_vote(from, asked, last, cx);
        cx.send(from, Message::PreVoted { term: self.term, asked, granted });
    }

    /// Votes at most once in a term, and persists the vote before the answer.
    fn on_vote(&mut self, from: NodeId, term: Term, last: Position, cx: &mut Cx<'_, M>) {
        let granted = term == self.term && self.would_vote(from, term, last, cx);
        if granted && self.vote.is_none() {
            self.vote = Some(from);
            let own = self.log.last();
            info!("votes for {from} in term {term}; that log ends at {last}, and its own at {own}");
            self.step_down(None, cx);
            if !cx.has(VOTE_NOT_PERSISTED) {
                self.persist_term(cx);
            }
            cx.probe(Probe::Vote { term, candidate: from, last: self.log.last() });
            self.reset_election_timer(cx);
        }
        cx.send(from, Message::Voted { term: self.term, granted });
    }

    /// Counts an answer. A node may refuse at first and agree when it is asked again.
    fn on_voted(&mut self, from: NodeId, granted: bool, cx: &mut Cx<'_, M>) {
        if let Role::PreCandidate(voters) | Role::Candidate(voters) = &mut self.role
            && granted
        {
            voters.insert(from);
            self.count_votes(cx);
        }
    }
}

impl<M: StateMachine> Node<RaftProtocol<M>> for RaftNode<M> {
    fn on_start(&mut self, cx: &mut Cx<'_, M>) {
        let (term, vote, last) = (self.term, self.vote, self.log.last());
        if last.index > Index::default() || term > Term::default() {
            info!("recovers term {term}, a snapshot up to {} and a log that ends at {last}", self.applied);
        }
        cx.probe(Probe::Boot { term, vote, snapshot: self.applied, last });
        if self.applied > Index::default() {
            self.report_restored(cx);
        }
        self.reset_election_timer(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message<M>, cx: &mut Cx<'_, M>) {
        if message.term() > self.term {
            self.enter_term(message.term(), cx);
        }
        match message {
            Message::PreVote { term, last } => self.on_pre_vote(from, term, last, cx),
            Message::Vote { term, last } => self.on_vote(from, term, last, cx),
            Message::PreVoted { asked, granted, .. } => {
                if matches!(self.role, Role::PreCandidate(_)) && asked == self.term.next() {
                    self.on_voted(from, granted, cx);
                }
            }
            Message::Voted { term, granted } => {
                if matches!(self.role, Role::Candidate(_)) && term == self.term {
                    self.on_voted(from, granted, cx);
                }
            }
            Message::Append { term, prev, entries, commit, round } => {
                if self.follow(from, term, cx) {
                    self.on_append(from, prev, entries, commit, round, cx);
                }
            }
            Message::Install { term, chunk, round } => {
                if self.follow(from, term, cx) {
                    self.on_install(from, chunk, round, cx);
                }
            }
            Message::Answer { term, answer, round } => self.on_answer(from, term, answer, round, cx),
            // The node has entered the new term already.
            Message::Deposed { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_, M>) {
        match timer {
            Timer::Election => self.start_pre_vote(cx),
            Timer::LeaderInactive => self.leader_is_active = false,
            Timer::Heartbeat if matches!(self.role, Role::Leader(_)) => self.send_heartbeats(cx),
            Timer::Heartbeat => self.request_votes(cx),
            Timer::Quorum => self.check_quorum(cx),
            Timer::CatchUp => self.on_slow_round(cx),
        }
    }

    fn status(&self) -> Option<Probe> {
        let (last, applied) = (self.log.last(), self.applied);
        Some(Probe::Status { last, applied, state: self.machine.fingerprint() })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_, M>) {
        self.serve(ticket, request, cx);
    }

    fn describe(&self) -> Option<Value> {
        let role = match self.role {
            Role::Follower => "follower",
            Role::PreCandidate(_) => "pre-candidate",
            Role::Candidate(_) => "candidate",
            Role::Leader(_) => "leader",
        };
        let last = self.log.last();
        Some(json!({
            "role": role,
            "term": self.term,
            "voted for": self.vote,
            "leader": self.leader,
            "last entry": last.to_string(),
            "last command": self.log.entry(last.index).map(|entry| brief(&entry.payload)),
            "commit index": self.commit,
            "snapshot": self.snapshot.id.last.index,
            "members": names(self.log.members()),
            "match index": self.match_indexes(),
        }))
    }
}

//! Leader election: the servers agree on the one with the latest history.
//!
//! The paper leaves this open (IV, phase 0). ZooKeeper's *fast leader election* is followed here. Whether the
//! winner really has the latest history is decided later, in the discovery phase. So an election may go
//! wrong, and then costs only time.

use rashomon_core::{NodeId, SmallMap};
use tracing::info;

use super::node::{Role, Server};
use super::protocol::{Message, Timer, Vote};
use super::system::{Config, Cx};

/// What a server knows of an election.
#[derive(Debug)]
pub(super) struct Election {
    /// Votes of earlier rounds do not count.
    round: u64,
    /// The best candidate that the server knows.
    vote: Vote,
    /// The latest votes of all servers in this round.
    votes: SmallMap<NodeId, Vote>,
}

impl Election {
    pub(super) fn new(vote: Vote) -> Election {
        Election { round: 0, vote, votes: SmallMap::new() }
    }

    /// Whether a quorum votes as this server does.
    fn is_decided(&self, config: &Config) -> bool {
        config.is_quorum(|node| self.votes.get(node) == Some(&self.vote))
    }
}

impl Server {
    fn own_vote(&self) -> Vote {
        Vote { epoch: self.current, last: self.log.last(), candidate: self.config.me }
    }

    /// Leaves its leader, or stops leading, and starts a round of the election.
    pub(super) fn look(&mut self, cx: &mut Cx<'_>) {
        self.role = Role::Looking;
        info!("looks for a leader in round {}", self.election.round + 1);
        self.clients.disconnect(cx);
        for timer in [Timer::Silence, Timer::Quorum] {
            cx.cancel_timer(timer);
        }
        for session in self.clients.tree.sessions() {
            cx.cancel_timer(Timer::Session(*session));
        }
        self.start_round(self.election.round + 1, self.own_vote(), cx);
        cx.set_timer(Timer::Heartbeat, self.config.timing.heartbeat);
        // In a cluster of one server, its own vote decides. In a larger cluster, this timer is set again when
        // a quorum agrees.
        cx.set_timer(Timer::Decide, self.config.timing.heartbeat);
    }

    fn start_round(&mut self, round: u64, vote: Vote, cx: &mut Cx<'_>) {
        self.election = Election { round, vote, votes: SmallMap::new() };
        self.cast(vote, cx);
    }

    /// Votes, and sends the vote to all.
    fn cast(&mut self, vote: Vote, cx: &mut Cx<'_>) {
        self.election.vote = vote;
        self.election.votes.insert(self.config.me, vote);
        self.send_vote(cx);
    }

    /// Sends the vote to all voters, in case it was lost before. An observer's vote only asks for the leader.
    pub(super) fn send_vote(&self, cx: &mut Cx<'_>) {
        cx.broadcast(&self.config.voters, &self.vote_message(true));
    }

    fn vote_message(&self, is_looking: bool) -> Message {
        Message::Vote { round: self.election.round, vote: self.election.vote, is_looking }
    }

    pub(super) fn on_vote(
        &mut self,
        from: NodeId,
        round: u64,
        vote: Vote,
        is_looking: bool,
        cx: &mut Cx<'_>,
    ) {
        match self.role {
            Role::Leading(_) if is_looking => return cx.send(from, Message::Leading),
            _ if !self.config.is_voter(from) => return,
            // The candidate may need this vote to find out that it has won.
            Role::Following(_) if is_looking => return cx.send(from, self.vote_message(false)),
            Role::Leading(_) | Role::Following(_) => return,
            Role::Looking => {}
        }
        // If a quorum already agreed, the timer is running. Votes keep arriving, and must not postpone it.
        let was_decided = self.election.is_decided(&self.config);
        if round > self.election.round && is_looking {
            self.start_round(round, vote.max(self.own_vote()), cx);
        } else if round < self.election.round {
            if is_looking {
                cx.send(from, self.vote_message(true));
            }
            return;
        } else if vote > self.election.vote {
            self.cast(vote, cx);
        }
        self.election.votes.insert(from, vote);
        if !was_decided && self.election.is_decided(&self.config) {
            cx.set_timer(Timer::Decide, self.config.timing.heartbeat);
        }
    }

    /// Leads, or follows the winner, if the quorum still agrees.
    pub(super) fn decide(&mut self, cx: &mut Cx<'_>) {
        if matches!(self.role, Role::Looking) && self.election.is_decided(&self.config) {
            if self.election.vote.candidate == self.config.me {
                self.lead(cx);
            } else {
                self.follow(self.election.vote.candidate, cx);
            }
        }
    }
}

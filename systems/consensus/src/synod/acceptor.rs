//! The acceptor: it promises and accepts, and remembers both on disk (2.2).

use rashomon_core::NodeId;
use serde::{Deserialize, Serialize};

use super::bugs::{ACCEPTED_BEFORE_DISK, PROMISE_FORGOTTEN};
use super::config::Cx;
use super::decree::Decree;
use super::protocol::{Message, Probe, Record, Vote};
use crate::paxos::Ballot;

/// What an acceptor remembers, also after a restart.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acceptor {
    /// The highest ballot promised. The acceptor accepts no proposal with a lower ballot.
    pub(super) promised: Ballot,
    /// The last proposal that it accepted, which has the highest ballot of all that it accepted.
    pub(super) accepted: Option<Vote>,
}

impl Acceptor {
    /// Remembers a promise.
    pub(super) fn raise(&mut self, ballot: Ballot) {
        self.promised = self.promised.max(ballot);
    }

    /// Remembers an accepted proposal. To accept in a ballot is also to promise it.
    pub(super) fn remember(&mut self, vote: Vote) {
        self.raise(vote.ballot);
        self.accepted = Some(vote);
    }
}

impl Decree {
    /// Phase 1b. A repeated request gets the same answer.
    pub(super) fn on_prepare(&mut self, proposer: NodeId, ballot: Ballot, cx: &mut Cx<'_>) {
        let key = self.key.clone();
        let answer = if self.promise(ballot, cx) {
            Message::Promise { key, ballot, accepted: self.acceptor.accepted }
        } else {
            Message::Preempted { key, promised: self.acceptor.promised }
        };
        cx.send(proposer, answer);
    }

    /// Promises a ballot. Returns false if a higher one is promised.
    pub(super) fn promise(&mut self, ballot: Ballot, cx: &mut Cx<'_>) -> bool {
        if ballot > self.acceptor.promised {
            self.acceptor.raise(ballot);
            if !cx.has(PROMISE_FORGOTTEN) {
                cx.persist(Record::Promise { key: self.key.clone(), ballot });
            }
            cx.probe(Probe::Promise { key: self.key.clone(), ballot });
        }
        ballot == self.acceptor.promised
    }

    /// Phase 2b, for the proposal of another node.
    pub(super) fn on_accept(&mut self, proposer: NodeId, vote: Vote, cx: &mut Cx<'_>) {
        if vote.ballot < self.acceptor.promised {
            let promised = self.acceptor.promised;
            cx.send(proposer, Message::Preempted { key: self.key.clone(), promised });
        } else {
            self.accept(vote, cx);
        }
    }

    /// Accepts a proposal that no promise forbids, and informs every learner.
    pub(super) fn accept(&mut self, vote: Vote, cx: &mut Cx<'_>) {
        let Vote { ballot, value } = vote;
        let accepted = Message::Accepted { key: self.key.clone(), ballot, value };
        if cx.has(ACCEPTED_BEFORE_DISK) {
            cx.broadcast(&self.config.nodes, &accepted);
        }
        if self.acceptor.accepted != Some(vote) {
            self.acceptor.remember(vote);
            cx.persist(Record::Accept { key: self.key.clone(), ballot, value });
            cx.probe(Probe::Accept { key: self.key.clone(), ballot, value });
        }
        if !cx.has(ACCEPTED_BEFORE_DISK) {
            cx.broadcast(&self.config.nodes, &accepted);
        }
        self.on_accepted(cx.me(), vote, cx);
    }
}

//! One decree at one node: its learner counts acceptances (2.3), and its clients wait for the result.

use std::sync::Arc;

use rashomon_core::rpc::RpcError;
use rashomon_core::{NodeId, SmallMap, Ticket};

use super::acceptor::Acceptor;
use super::bugs::ACCEPTS_COUNTED_ACROSS_BALLOTS;
use super::config::{Config, Cx};
use super::proposer::Proposer;
use super::protocol::{Probe, Reply, Value, Vote};

/// Maximum number of clients that wait for one decree at one node. A node without a majority refuses further
/// ones.
const MAX_WAITING: usize = 1024;

/// What a node knows of one decree. It plays every role in it (2.5).
#[derive(Debug)]
pub(super) struct Decree {
    pub(super) key: String,
    pub(super) config: Arc<Config>,
    pub(super) acceptor: Acceptor,
    pub(super) proposer: Proposer,
    learner: Learner,
    clients: Vec<Client>,
}

/// What a learner knows. It is not on disk: a ballot can always find out again what is chosen.
#[derive(Debug, Default)]
struct Learner {
    /// The last acceptance that arrived from each acceptor.
    votes: SmallMap<NodeId, Vote>,
    chosen: Option<Value>,
}

/// A client that waits for the chosen value.
#[derive(Clone, Copy, Debug)]
struct Client {
    ticket: Ticket,
    /// Whether the client proposed a value. Only a client that did not can get the answer "none is chosen".
    proposed: bool,
}

impl Decree {
    /// A decree of which this node knows only what its acceptor has on disk.
    pub(super) fn new(key: String, config: Arc<Config>, acceptor: Acceptor) -> Decree {
        let (proposer, learner) = Default::default();
        Decree { key, config, acceptor, proposer, learner, clients: Vec::new() }
    }

    /// Reports the state of the acceptor, which has just been read from the disk.
    pub(super) fn report_restore(&self, cx: &mut Cx<'_>) {
        let accepted = self.acceptor.accepted.map(|vote| vote.ballot);
        cx.probe(Probe::Restore { key: self.key.clone(), promised: self.acceptor.promised, accepted });
    }

    /// Answers a client if the value is known. Otherwise the proposer finds out.
    ///
    /// A repeated request proposes the same value again, here or at another node. That changes nothing, since
    /// a value is chosen once, however often it is proposed.
    pub(super) fn on_request(&mut self, ticket: Ticket, value: Option<Value>, cx: &mut Cx<'_>) {
        if self.clients.len() >= cx.limit(MAX_WAITING, 2) {
            cx.refuse(ticket, RpcError::unavailable("too many clients wait for this decree", None));
            return;
        }
        self.clients.push(Client { ticket, proposed: value.is_some() });
        match self.learner.chosen {
            Some(chosen) => self.answer(Some(chosen), cx),
            None => self.find_out(value, cx),
        }
    }

    /// The chosen value, if this node has learned it.
    pub(super) fn chosen(&self) -> Option<Value> {
        self.learner.chosen
    }

    /// Whether a client waits.
    pub(super) fn is_awaited(&self) -> bool {
        !self.clients.is_empty()
    }

    /// Answers the clients that wait. If no value is chosen, those that proposed one continue to wait.
    pub(super) fn answer(&mut self, chosen: Option<Value>, cx: &mut Cx<'_>) {
        for Client { ticket, proposed } in std::mem::take(&mut self.clients) {
            match chosen {
                Some(value) if proposed => cx.reply(ticket, Reply::ProposeOk { value }),
                None if proposed => self.clients.push(Client { ticket, proposed }),
                value => cx.reply(ticket, Reply::LearnOk { value }),
            }
        }
    }

    /// Counts an acceptance. The value that a majority accepted in one ballot is chosen (2.2).
    ///
    /// The last acceptance of each acceptor is enough. A learner may miss the majority of an older ballot
    /// because one of its acceptors has accepted again. That costs time, and the result is still correct.
    pub(super) fn on_accepted(&mut self, acceptor: NodeId, vote: Vote, cx: &mut Cx<'_>) {
        let Learner { votes, chosen } = &mut self.learner;
        if chosen.is_some() || votes.get(&acceptor).is_some_and(|last| last.ballot >= vote.ballot) {
            return;
        }
        votes.insert(acceptor, vote);
        let counts = |other: &Vote| other.ballot == vote.ballot || cx.has(ACCEPTS_COUNTED_ACROSS_BALLOTS);
        let accepted: Vec<NodeId> =
            votes.iter().filter(|(_, vote)| counts(vote)).map(|(acceptor, _)| *acceptor).collect();
        if accepted.len() < self.config.quorum {
            return;
        }
        votes.clear();
        *chosen = Some(vote.value);
        cx.probe(Probe::Chosen { key: self.key.clone(), ballot: vote.ballot, value: vote.value, accepted });
        self.stop_proposing(cx);
        self.answer(Some(vote.value), cx);
    }
}

//! The proposer on its way to lead: it begins ballots, collects promises, and yields to higher ballots (2.2,
//! 2.4).

use std::collections::BTreeMap;

use rashomon_core::{NodeId, SmallMap};
use rashomon_kit::names;
use tracing::info;

use super::bugs::{BALLOT_REUSED, HIGHEST_NOT_ADOPTED};
use super::leader::Leadership;
use super::node::PaxosNode;
use super::protocol::{Ballot, Message, Probe, Report, Slot, Timer, Vote};
use super::system::Cx;

/// Maximum number of times that the election timeout doubles. It doubles with each lost ballot, so that one
/// of the competing proposers gets time to finish.
const MAX_DOUBLINGS: u32 = 3;

/// What a proposer knows. It is not on disk: see [`PaxosNode::next_ballot`].
#[derive(Debug, Default)]
pub(super) struct Proposer {
    /// Its latest ballot since the process started.
    pub(super) ballot: Ballot,
    /// The highest ballot of another node that it knows.
    highest: Ballot,
    /// The leader, as far as the node knows: a hint for clients.
    pub(super) leader: Option<NodeId>,
    /// The number of ballots that it lost in a row.
    lost: u32,
    pub(super) role: Role,
}

/// How far a proposer is with its ballot.
#[derive(Debug, Default)]
pub(super) enum Role {
    /// The proposer follows a leader, or waits for one.
    #[default]
    Follower,
    /// Phase 1: it collects promises.
    Preparing(Preparation),
    /// Phase 2: it proposes.
    Leading(Leadership),
}

/// The promises so far.
#[derive(Debug)]
pub(super) struct Preparation {
    /// For each acceptor, the first slot of the next part of its promise; `None` when the promise is
    /// complete.
    parts: SmallMap<NodeId, Option<Slot>>,
    /// Whether a part has arrived since the last heartbeat, and more follow.
    has_progress: bool,
    /// Values are chosen for all slots up to here, since the proposer has applied them or an acceptor has
    /// discarded them.
    pub(super) base: Slot,
    /// For each slot, the accepted value with the highest ballot.
    pub(super) votes: BTreeMap<Slot, Vote>,
}

impl PaxosNode {
    /// Returns a ballot that this node has never used, even before a restart. The node's own acceptor
    /// persists a promise for each of its ballots before the ballot is sent. So any ballot above that promise
    /// is unused.
    fn next_ballot(&self, cx: &Cx<'_>) -> Ballot {
        let promised = self.acceptor.promised;
        if cx.has(BALLOT_REUSED) && promised.node == self.config.me && promised > self.proposer.ballot {
            return promised;
        }
        let highest = promised.max(self.proposer.highest).max(self.proposer.ballot);
        Ballot { round: highest.round + 1, node: self.config.me }
    }

    /// Phase 1a: begins a ballot. It lasts until the node learns of a higher one, and its requests are
    /// repeated.
    pub(super) fn begin_ballot(&mut self, cx: &mut Cx<'_>) {
        let ballot = self.next_ballot(cx);
        self.proposer.ballot = ballot;
        self.proposer.leader = None;
        self.promise(ballot, cx);
        info!("has no leader, and begins ballot {ballot}");
        cx.probe(Probe::Prepare { ballot });
        let from = self.learner.applied.next();
        let mut parts: SmallMap<_, _> = self.config.peers().map(|peer| (peer, Some(from))).collect();
        parts.insert(self.config.me, None);
        let votes = self.acceptor.votes.range(from..).map(|(slot, vote)| (*slot, vote.clone())).collect();
        let base = self.learner.applied.max(self.acceptor.base);
        self.proposer.role = Role::Preparing(Preparation { parts, has_progress: false, base, votes });
        self.request_promises(cx);
        cx.cancel_timer(Timer::Election);
        cx.set_timer(Timer::Heartbeat, self.config.timing.heartbeat);
        self.count_promises(cx);
    }

    /// Asks every acceptor for the next part of its promise.
    ///
    /// Long promises can take longer than an election timeout. While parts keep arriving, the proposer
    /// therefore broadcasts `Collecting`. Otherwise other nodes would time out and interrupt every ballot.
    pub(super) fn request_promises(&mut self, cx: &mut Cx<'_>) {
        let Role::Preparing(preparation) = &mut self.proposer.role else { return };
        if std::mem::take(&mut preparation.has_progress) {
            cx.broadcast(&self.config.nodes, &Message::Collecting { ballot: self.proposer.ballot });
        }
        for (node, next) in &preparation.parts {
            if let Some(from) = next {
                cx.send(*node, Message::Prepare { ballot: self.proposer.ballot, from: *from });
            }
        }
    }

    /// Adds a part of a promise. The votes cannot change between two parts, because the acceptor has
    /// promised.
    pub(super) fn on_promise(
        &mut self,
        acceptor: NodeId,
        ballot: Ballot,
        from: Slot,
        report: Report,
        cx: &mut Cx<'_>,
    ) {
        let Report { base, votes, next } = report;
        let Role::Preparing(preparation) = &mut self.proposer.role else { return };
        if ballot != self.proposer.ballot || preparation.parts.get(&acceptor) != Some(&Some(from)) {
            return;
        }
        preparation.parts.insert(acceptor, next);
        preparation.has_progress |= next.is_some();
        preparation.base = preparation.base.max(base);
        for vote in votes {
            // Of the values accepted for a slot, the one with the highest ballot counts (P2c).
            let is_higher = |other: &Vote| vote.ballot > other.ballot && !cx.has(HIGHEST_NOT_ADOPTED);
            if preparation.votes.get(&vote.slot).is_none_or(is_higher) {
                preparation.votes.insert(vote.slot, vote);
            }
        }
        match next {
            Some(from) => cx.send(acceptor, Message::Prepare { ballot, from }),
            None => self.count_promises(cx),
        }
    }

    /// Leads if a quorum has promised.
    fn count_promises(&mut self, cx: &mut Cx<'_>) {
        let Role::Preparing(preparation) = &mut self.proposer.role else { return };
        let complete = preparation.parts.values().filter(|next| next.is_none());
        if complete.count() >= self.config.quorum {
            let (base, votes) = (preparation.base, std::mem::take(&mut preparation.votes));
            let complete = preparation.parts.iter().filter(|(_, next)| next.is_none());
            let promised: Vec<NodeId> = complete.map(|(acceptor, _)| *acceptor).collect();
            self.proposer.lost = 0;
            info!("leads ballot {} with the promises of {}", self.proposer.ballot, names(&promised));
            if base > self.learner.applied {
                info!("an acceptor has discarded its votes up to slot {base}");
            }
            cx.probe(Probe::Leader { ballot: self.proposer.ballot, promised });
            self.lead(base, &votes, cx);
        }
    }

    /// Gives up its own ballot if this one is higher.
    pub(super) fn yield_to(&mut self, ballot: Ballot, cx: &mut Cx<'_>) {
        self.proposer.highest = self.proposer.highest.max(ballot);
        if ballot > self.proposer.ballot && !matches!(self.proposer.role, Role::Follower) {
            info!("gives up ballot {}, which ballot {ballot} preempts", self.proposer.ballot);
            self.step_down(cx);
        }
    }

    /// Becomes a follower.
    pub(super) fn step_down(&mut self, cx: &mut Cx<'_>) {
        self.proposer.leader = None;
        match std::mem::take(&mut self.proposer.role) {
            Role::Follower => {}
            Role::Preparing(_) => self.proposer.lost += 1,
            Role::Leading(leadership) => leadership.refuse_waiting(cx),
        }
        cx.cancel_timer(Timer::Heartbeat);
        cx.cancel_timer(Timer::Quorum);
        self.reset_election_timer(cx);
    }

    /// Waits for a leader, for a random time that grows with every lost ballot (2.4).
    pub(super) fn reset_election_timer(&self, cx: &mut Cx<'_>) {
        if matches!(self.proposer.role, Role::Follower) {
            let factor = 1 << self.proposer.lost.min(MAX_DOUBLINGS);
            let timeout = self.config.timing.election_timeout(factor, cx.rng());
            cx.set_timer(Timer::Election, timeout);
        }
    }

    /// Gives a proposer more time, unless a higher ballot is promised.
    pub(super) fn on_collecting(&self, ballot: Ballot, cx: &mut Cx<'_>) {
        if ballot >= self.acceptor.promised {
            self.reset_election_timer(cx);
        }
    }

    /// Follows the sender, unless a higher ballot is promised.
    pub(super) fn on_heartbeat(&mut self, from: NodeId, ballot: Ballot, chosen: Slot, cx: &mut Cx<'_>) {
        if ballot < self.acceptor.promised {
            return cx.send(from, Message::Preempted { promised: self.acceptor.promised });
        }
        self.yield_to(ballot, cx);
        if self.proposer.leader != Some(from) {
            info!("follows {from} in ballot {ballot}");
        }
        self.proposer.leader = Some(from);
        self.proposer.lost = 0;
        self.reset_election_timer(cx);
        cx.send(from, Message::Following { ballot });
        self.catch_up(from, chosen, cx);
    }
}

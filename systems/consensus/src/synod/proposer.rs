//! The proposer: it asks what may have been chosen before it proposes a value (2.2).

use std::time::Duration;

use rand::RngExt;
use rashomon_core::{NodeId, SmallSet};
use rashomon_kit::names;
use tracing::warn;

use super::bugs::{BALLOT_REUSED, HIGHEST_NOT_ADOPTED};
use super::config::Cx;
use super::decree::Decree;
use super::protocol::{Message, Probe, Timer, Value, Vote};
use crate::paxos::Ballot;

/// Maximum number of times that the wait before a retry doubles. It doubles with each lost ballot, so that
/// one of the competing proposers gets time to finish (2.4).
const MAX_DOUBLINGS: u32 = 4;
/// Limit for the growing wait before a retry, since clients are waiting for an answer.
const LONGEST_WAIT: Duration = Duration::from_secs(4);

/// What a proposer knows. It is not on disk: see [`Decree::next_ballot`].
#[derive(Debug, Default)]
pub(super) struct Proposer {
    /// The value of the first client. It is proposed if phase 1 finds no accepted value.
    own: Option<Value>,
    /// Its latest ballot since the process started.
    ballot: Ballot,
    /// The highest promised ballot that an acceptor has named in a refusal.
    highest: Ballot,
    phase: Phase,
    /// The ballots that it lost since it last stopped.
    lost: u32,
}

/// What a proposer is doing.
#[derive(Debug, Default)]
enum Phase {
    /// No client waits.
    #[default]
    Idle,
    /// The proposer lost its ballot, and waits before it begins another.
    Waiting,
    /// Phase 1: it collects promises.
    Preparing {
        promised: SmallSet<NodeId>,
        /// Of the proposals that these acceptors have accepted, the one with the highest ballot.
        accepted: Option<Vote>,
    },
    /// Phase 2: it has proposed a value, and waits for the learner.
    Proposing,
}

impl Proposer {
    /// The phase and the ballot in words, unless the proposer is idle.
    pub(super) fn describe(&self) -> Option<String> {
        let ballot = self.ballot;
        match &self.phase {
            Phase::Idle => None,
            Phase::Waiting => Some(format!("lost {ballot}")),
            Phase::Preparing { promised, .. } => {
                Some(format!("prepares {ballot}, promised by {}", names(promised)))
            }
            Phase::Proposing => Some(format!("proposes in {ballot}")),
        }
    }
}

impl Decree {
    /// Finds out what is chosen, by a ballot. If nothing is, it proposes this value.
    pub(super) fn find_out(&mut self, value: Option<Value>, cx: &mut Cx<'_>) {
        self.proposer.own = self.proposer.own.or(value);
        if matches!(self.proposer.phase, Phase::Idle) {
            self.begin(cx);
        }
    }

    /// Returns a ballot that this node has never used, even before a restart. The node's own acceptor
    /// persists a promise for each of its ballots before the ballot is sent. So any ballot above that promise
    /// is unused.
    fn next_ballot(&self, cx: &Cx<'_>) -> Ballot {
        let promised = self.acceptor.promised;
        if cx.has(BALLOT_REUSED) && promised.node == cx.me() && promised > self.proposer.ballot {
            return promised;
        }
        let highest = promised.max(self.proposer.highest).max(self.proposer.ballot);
        Ballot { round: highest.round + 1, node: cx.me() }
    }

    /// Phase 1a: begins a ballot. If it has no result in time, a higher one follows.
    fn begin(&mut self, cx: &mut Cx<'_>) {
        let (key, ballot) = (self.key.clone(), self.next_ballot(cx));
        self.proposer.ballot = ballot;
        self.proposer.phase = Phase::Preparing { promised: SmallSet::new(), accepted: None };
        self.promise(ballot, cx);
        cx.probe(Probe::Prepare { key: key.clone(), ballot });
        cx.broadcast(&self.config.nodes, &Message::Prepare { key, ballot });
        self.schedule_retry(cx);
        self.on_promise(cx.me(), ballot, self.acceptor.accepted, cx);
    }

    /// Counts a promise. A majority of them shows which value the proposer must propose, or that it may
    /// choose (P2c).
    pub(super) fn on_promise(
        &mut self,
        acceptor: NodeId,
        ballot: Ballot,
        vote: Option<Vote>,
        cx: &mut Cx<'_>,
    ) {
        let Phase::Preparing { promised, accepted } = &mut self.proposer.phase else { return };
        if ballot != self.proposer.ballot {
            return;
        }
        promised.insert(acceptor);
        let is_higher = |highest: Vote| vote.is_some_and(|vote| vote.ballot > highest.ballot);
        if accepted.is_none_or(|highest| is_higher(highest) && !cx.has(HIGHEST_NOT_ADOPTED)) {
            *accepted = vote;
        }
        if promised.len() < self.config.quorum {
            return;
        }
        let (promised, adopted) = (promised.iter().copied().collect(), *accepted);
        let Some(value) = adopted.map(|vote| vote.value).or(self.proposer.own) else {
            // Nothing is chosen, and no client proposes a value.
            self.stop_proposing(cx);
            return self.answer(None, cx);
        };
        self.proposer.phase = Phase::Proposing;
        let (key, adopted) = (self.key.clone(), adopted.map(|vote| vote.ballot));
        cx.probe(Probe::Propose { key: key.clone(), ballot, value, promised, adopted });
        cx.broadcast(&self.config.nodes, &Message::Accept { key, ballot, value });
        if ballot >= self.acceptor.promised {
            self.accept(Vote { ballot, value }, cx);
        }
    }

    /// Gives up a ballot that an acceptor refuses.
    pub(super) fn on_preempted(&mut self, promised: Ballot, cx: &mut Cx<'_>) {
        self.proposer.highest = self.proposer.highest.max(promised);
        let active = matches!(self.proposer.phase, Phase::Preparing { .. } | Phase::Proposing);
        if active && promised > self.proposer.ballot {
            self.proposer.phase = Phase::Waiting;
            self.proposer.lost += 1;
            self.schedule_retry(cx);
        }
    }

    /// Begins another ballot: the last one had no result in time, or other proposers had time enough.
    pub(super) fn on_retry(&mut self, cx: &mut Cx<'_>) {
        match self.proposer.phase {
            Phase::Idle => return,
            Phase::Waiting => {}
            Phase::Preparing { .. } | Phase::Proposing => self.proposer.lost += 1,
        }
        if self.proposer.lost == MAX_DOUBLINGS {
            warn!("has no decision for key {} after {MAX_DOUBLINGS} ballots", self.key);
        }
        self.begin(cx);
    }

    /// Sets the timer to a random time that grows with every lost ballot.
    fn schedule_retry(&self, cx: &mut Cx<'_>) {
        let factor = 1 << self.proposer.lost.min(MAX_DOUBLINGS);
        let shortest = self.config.retry_min.as_nanos() as u64;
        let longest = (self.config.retry_max.as_nanos() as u64).saturating_mul(factor);
        let wait = Duration::from_nanos(cx.rng().random_range(shortest..=longest));
        cx.set_timer(Timer::Retry(self.key.clone()), wait.min(LONGEST_WAIT.max(self.config.retry_max)));
    }

    /// Stops, since every client gets its answer.
    pub(super) fn stop_proposing(&mut self, cx: &mut Cx<'_>) {
        if !matches!(self.proposer.phase, Phase::Idle) {
            (self.proposer.phase, self.proposer.own, self.proposer.lost) = (Phase::Idle, None, 0);
            cx.cancel_timer(Timer::Retry(self.key.clone()));
        }
    }
}

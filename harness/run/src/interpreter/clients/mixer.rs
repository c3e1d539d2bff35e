//! Changes the mix of a black box every few seconds.
//!
//! A fast server answers an even stream of requests one by one, so they never race. The run is therefore cut
//! into *rounds*. Most rounds have a random mix, with bursts or without pauses, and the others have the usual
//! one.
//!
//! A recovery is compared with the baseline, so both must see the same requests. The usual mix therefore
//! replaces that of the round whenever one of them is being measured, and only its requests are samples.
//!
//! A random mix must not overload a program. It gets more open requests only while they are answered quickly,
//! and an error ends it.

use std::time::Duration;

use rashomon_core::generator::{Arrivals, Mix, MixOption, WorkloadOption};
use rashomon_core::{ReasonKind, Rng, Time};
use rashomon_plan::Plan;
use rashomon_results::MixSpan;

use super::Completed;

/// The length of a round.
const ROUND: Duration = Duration::from_secs(2);
/// The arrivals of the rounds, in turn. `None` is a round with the usual mix. A round whose arrivals the plan
/// does not allow is left out.
const ROUNDS: [Option<Arrivals>; 5] =
    [Some(Arrivals::Bursts), Some(Arrivals::Unpaced), Some(Arrivals::Unpaced), None, Some(Arrivals::Unpaced)];
/// The most requests that ignore the rate, in one round and in a run. That bounds the history and the data of
/// a fast program.
const MAX_UNPACED_IN_ROUND: u64 = 8_000;
const MAX_UNPACED: u64 = 200_000;
/// An answer is quick if it takes less than the timeout divided by this number.
const QUICK: u32 = 4;

/// What a run is doing, as far as that limits its mix.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Situation {
    /// It needs the usual mix, for the baseline, a recovery or its final checks.
    Measuring,
    UnderFault,
    Healthy,
}

pub(crate) struct Mixer<'a> {
    plan: &'a Plan,
    /// The options that a round may change.
    options: Vec<WorkloadOption>,
    rng: Rng,
    /// When the times of the plan began to count. `None` before that, and if the mix never changes.
    start: Option<Time>,
    situation: Situation,
    round: Round,
    /// The position of the next round in [`ROUNDS`].
    next_round: usize,
    /// The values in which the current mix differs from the usual one.
    current: Mix,
    spans: Vec<MixSpan>,
    /// How many requests each node gets in a burst, besides its usual ones.
    extra_open: usize,
    /// The number of quick answers since `extra_open` last changed.
    quick_answers: usize,
    unpaced_requests: u64,
    /// Whether a random mix has met a rate limit.
    is_throttled: bool,
}

#[derive(Default)]
struct Round {
    mix: Mix,
    until: Time,
    requests: u64,
}

impl<'a> Mixer<'a> {
    pub(super) fn new(plan: &'a Plan) -> Mixer<'a> {
        Mixer {
            plan,
            options: plan.varied_options(),
            rng: plan.seed.split("mixes").rng(),
            start: None,
            situation: Situation::Measuring,
            round: Round::default(),
            next_round: 0,
            current: Mix::default(),
            spans: Vec::new(),
            extra_open: 0,
            quick_answers: 0,
            unpaced_requests: 0,
            is_throttled: false,
        }
    }

    /// Begins the rounds, if the plan has any.
    pub(crate) fn start(&mut self, now: Time) {
        self.start = self.plan.changes_mix().then_some(now);
    }

    /// Whether the current mix is another than the usual one.
    pub(super) fn is_varied(&self) -> bool {
        !self.current.is_empty()
    }

    /// Chooses the mix from `now` on. Returns all its values if it has changed.
    pub(super) fn update(&mut self, now: Time, situation: Situation) -> Option<Mix> {
        let start = self.start?;
        self.situation = situation;
        if situation != Situation::Measuring && now >= self.round.until {
            self.round = self.begin_round(start, now);
        }
        let mix = match (situation, self.round.mix) {
            (Situation::Measuring, _) => Mix::default(),
            // A short fault could pass unnoticed between two bursts.
            (Situation::UnderFault, mix) if mix.arrivals() == Arrivals::Bursts => {
                mix.without(MixOption::Arrivals)
            }
            (Situation::UnderFault | Situation::Healthy, mix) => mix,
        };
        if mix == self.current {
            return None;
        }
        if let Some(span) = self.spans.last_mut().filter(|span| span.until == Time::MAX) {
            span.until = now;
        }
        self.current = mix;
        if self.is_varied() {
            self.spans.push(MixSpan { from: now, until: Time::MAX, mix });
        }
        Some(mix.over(self.plan.usual_mix()))
    }

    fn begin_round(&mut self, start: Time, now: Time) -> Round {
        let Some(recorded) = &self.plan.mixes.recorded else {
            return Round { mix: self.draw(), until: now + ROUND, requests: 0 };
        };
        match recorded.iter().find(|next| now < start + next.until) {
            Some(next) if now < start + next.at => Round { until: start + next.at, ..Round::default() },
            Some(next) => {
                // What the user has set for this run wins over the recording.
                let mix = self.plan.mix.values().fold(next.mix, |mix, (option, _)| mix.without(option));
                Round { mix, until: start + next.until, requests: 0 }
            }
            None => Round { until: Time::MAX, ..Round::default() },
        }
    }

    fn draw(&mut self) -> Mix {
        let varied = self.options.iter().find(|one| one.option == MixOption::Arrivals);
        let fastest = varied.map_or(Arrivals::Even as u64, |one| one.range.1);
        let may_be_unpaced =
            fastest == Arrivals::Unpaced as u64 && self.unpaced_requests < MAX_UNPACED && !self.is_throttled;
        let arrivals = loop {
            let arrivals = ROUNDS[self.next_round];
            self.next_round = (self.next_round + 1) % ROUNDS.len();
            if arrivals != Some(Arrivals::Unpaced) || may_be_unpaced {
                break arrivals;
            }
        };
        let Some(arrivals) = arrivals else { return Mix::default() };
        let mix = Mix::draw(&self.options, &mut self.rng).without(MixOption::Arrivals);
        if varied.is_some() && !self.is_throttled {
            mix.with(MixOption::Arrivals, arrivals as u64)
        } else {
            mix
        }
    }

    /// How many requests each node may have at a time, if there is a limit.
    pub(super) fn open_per_node(&self) -> Option<usize> {
        let extra = if self.current.arrivals() == Arrivals::Even { 0 } else { self.extra_open };
        self.plan.open_per_node().map(|usual| usual + extra)
    }

    /// Adapts the load to the result of a request of the workload.
    pub(crate) fn observe(&mut self, completed: &Completed) {
        if !completed.open.is_varied {
            return;
        }
        let failure = completed.first_failure();
        // Requests that race have conflicts, which say nothing about the load.
        let has_failed =
            completed.result_without_retries().is_error() && failure != Some(ReasonKind::Aborted);
        self.is_throttled |= failure == Some(ReasonKind::Throttled);
        self.adapt_open_requests(!has_failed && completed.duration < completed.timeout / QUICK);
        if self.current.arrivals() == Arrivals::Unpaced {
            self.round.requests += 1;
            self.unpaced_requests += 1;
        }
        if has_failed && self.situation == Situation::Healthy {
            self.round.mix = Mix::default();
        } else if self.round.mix.arrivals() == Arrivals::Unpaced
            && (has_failed || self.round.requests >= MAX_UNPACED_IN_ROUND)
        {
            // Clients would otherwise spin on a node that is down.
            self.round.mix = self.round.mix.without(MixOption::Arrivals);
        }
    }

    /// Allows one more open request when as many answers in a row were quick, and one fewer after a slow one.
    fn adapt_open_requests(&mut self, is_quick: bool) {
        let Some(open) = self.open_per_node().filter(|_| self.current.arrivals() != Arrivals::Even) else {
            return;
        };
        self.quick_answers += 1;
        if !is_quick {
            (self.extra_open, self.quick_answers) = (self.extra_open.saturating_sub(1), 0);
        } else if self.quick_answers >= open * usize::from(self.plan.nodes) && open < self.plan.concurrency {
            (self.extra_open, self.quick_answers) = (self.extra_open + 1, 0);
        }
    }

    /// Ends the rounds, and returns the times of all mixes but the usual one, which must have come back.
    pub(crate) fn finish(&mut self) -> Vec<MixSpan> {
        self.start = None;
        std::mem::take(&mut self.spans)
    }
}

//! Changes the mix of a black box every few seconds.
//!
//! A fast server answers an even stream of requests one by one, so they never race. The run is therefore cut
//! into *rounds*. Most rounds have a random mix, with bursts or without pauses, and the others have the usual
//! one.
//!
//! The usual mix replaces that of the round whenever the baseline or a recovery is being measured, and only
//! its requests are their samples.
//!
//! A random mix must not overload a program. It gets more clients only while they are answered quickly, and
//! a refusal or a timeout ends it. If that outlasts the mix, such arrivals do not come again. Other errors
//! are [the program's own](super::mix_errors).

use std::time::Duration;

use rashomon_core::generator::{Arrivals, Mix, MixOption};
use rashomon_core::{Rng, Time};
use rashomon_plan::Plan;
use rashomon_results::MixSpan;
use rashomon_verdict::recovery::SampleResult;

use super::Completed;
use super::mix_errors::MixErrors;
use super::overload::Overload;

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
    /// Under the faults of an episode, which needs an even load.
    InEpisode,
    /// A trial needs a store without keys.
    Emptying,
    Healthy,
}

pub(crate) struct Mixer<'a> {
    plan: &'a Plan,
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
    /// How many clients send requests in bursts and without pauses.
    busy_clients: usize,
    /// The number of quick answers since `busy_clients` last changed.
    quick_answers: usize,
    unpaced_requests: u64,
    /// The fastest arrivals that a round may have.
    fastest: Arrivals,
    /// The arrivals of the mix that an error has just ended, and when.
    failed: Option<(Arrivals, Time)>,
    pub(crate) overload: Overload,
    pub(crate) errors: MixErrors,
}

#[derive(Default)]
struct Round {
    mix: Mix,
    until: Time,
    requests: u64,
}

impl<'a> Mixer<'a> {
    pub(super) fn new(plan: &'a Plan) -> Mixer<'a> {
        let options = plan.varied_options();
        let arrivals = options.iter().find(|one| one.option == MixOption::Arrivals);
        Mixer {
            plan,
            fastest: arrivals.map_or(Arrivals::Even, |one| Arrivals::ALL[one.range.1 as usize]),
            rng: plan.seed.split("mixes").rng(),
            start: None,
            situation: Situation::Measuring,
            round: Round::default(),
            next_round: 0,
            current: Mix::default(),
            spans: Vec::new(),
            busy_clients: plan.usual_concurrency(),
            quick_answers: 0,
            unpaced_requests: 0,
            failed: None,
            overload: Overload::default(),
            errors: MixErrors::new(),
        }
    }

    /// Begins the rounds, if the plan has any.
    pub(crate) fn start(&mut self, now: Time) {
        self.start = self.plan.changes_mix().then_some(now);
    }

    /// Whether the current mix is another than the usual one.
    pub(crate) fn is_varied(&self) -> bool {
        !self.current.is_empty()
    }

    /// Whether a replay is at a time at which its run has deleted all keys.
    pub(crate) fn repeats_emptying(&self, now: Time) -> bool {
        let mut recorded = self.plan.mixes.recorded.iter().flatten().filter(|span| span.mix.is_emptying());
        self.start
            .is_some_and(|start| recorded.any(|span| (start + span.at..start + span.until).contains(&now)))
            && self.plan.can_empty_store()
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
            (Situation::Emptying, _) => Mix::emptying(),
            (Situation::InEpisode, mix) => mix.without(MixOption::Arrivals),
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
        self.spans.pop_if(|span| span.from == span.until);
        self.current = mix;
        if self.is_varied() {
            self.spans.push(MixSpan { from: now, until: Time::MAX, mix });
        }
        Some(mix.over(self.plan.usual_mix()))
    }

    fn begin_round(&mut self, start: Time, now: Time) -> Round {
        if let Some(mix) = self.errors.end_round() {
            return Round { mix, until: now + ROUND, requests: 0 };
        }
        let Some(recorded) = &self.plan.mixes.recorded else {
            return Round { mix: self.draw(), until: now + ROUND, requests: 0 };
        };
        match recorded.iter().find(|next| now < start + next.until) {
            Some(next) if now < start + next.at => Round { until: start + next.at, ..Round::default() },
            Some(next) if next.mix.is_emptying() => Round { until: start + next.until, ..Round::default() },
            Some(next) => {
                // What the user has set for this run wins over the recording.
                let mix = self.plan.mix.values().fold(next.mix, |mix, (option, _)| mix.without(option));
                let mix = if mix.arrivals() > self.fastest { mix.without(MixOption::Arrivals) } else { mix };
                Round { mix, until: start + next.until, requests: 0 }
            }
            None => Round { until: Time::MAX, ..Round::default() },
        }
    }

    fn draw(&mut self) -> Mix {
        let may_be_unpaced = self.fastest == Arrivals::Unpaced && self.unpaced_requests < MAX_UNPACED;
        let arrivals = loop {
            let arrivals = ROUNDS[self.next_round];
            self.next_round = (self.next_round + 1) % ROUNDS.len();
            if arrivals != Some(Arrivals::Unpaced) || may_be_unpaced {
                break arrivals;
            }
        };
        let Some(arrivals) = arrivals else { return Mix::default() };
        let mix = self.plan.random_mix(&mut self.rng).without(MixOption::Arrivals);
        if arrivals <= self.fastest { mix.with(MixOption::Arrivals, arrivals as u64) } else { mix }
    }

    /// How many of the plan's clients send requests now.
    pub(crate) fn clients(&self) -> usize {
        match self.current.arrivals() {
            Arrivals::Even => self.plan.usual_concurrency(),
            Arrivals::Bursts | Arrivals::Unpaced => self.busy_clients,
        }
    }

    /// Adapts the load to a request, which counts with this `result` towards the share of errors. It
    /// `is_quiet` if no fault has overlapped it.
    pub(crate) fn observe(&mut self, completed: &Completed, result: Option<SampleResult>, is_quiet: bool) {
        let is_error = result.is_some_and(SampleResult::is_error);
        let is_healthy = self.situation == Situation::Healthy;
        // Only a program can declare its errors, and gets a control run. For other systems, each error just
        // ends the mix.
        let is_program = self.plan.system.kind.is_program();
        // The request of a mix may end only when a check has begun.
        let is_of_quiet_mix = is_quiet && completed.open.is_varied;
        let is_followed_up = is_program && (is_healthy || is_of_quiet_mix);
        let may_be_ours = completed.may_be_overload() || completed.has_stalled || self.overload.lasts();
        let has_failed = is_error && (may_be_ours || !is_followed_up);
        if is_error && may_be_ours && is_program && is_of_quiet_mix {
            self.overload.begin(completed.op.time);
        }
        self.overload.observe(completed);
        if let Some(result) = result.filter(|_| is_followed_up && !has_failed)
            && self.errors.observe(self.round.mix, completed, result)
        {
            self.round = Round { until: completed.op.time + ROUND, ..Round::default() };
        }
        if !completed.open.is_varied {
            // The mix has used up a rate limit, opened a circuit breaker or filled a queue.
            if let Some((arrivals, _)) = self.failed.take_if(|(_, time)| completed.open.invoked >= *time)
                && has_failed
                && is_quiet
            {
                self.fastest = self.fastest.min(Arrivals::ALL[(arrivals as usize).saturating_sub(1)]);
            }
            return;
        }
        self.adapt_clients(!has_failed && completed.duration < completed.timeout / QUICK);
        if self.current.arrivals() == Arrivals::Unpaced {
            self.round.requests += 1;
            self.unpaced_requests += 1;
        }
        if has_failed && is_healthy {
            if !self.round.mix.is_empty() {
                self.failed = Some((self.current.arrivals(), completed.op.time));
            }
            self.round.mix = Mix::default();
        } else if self.round.mix.arrivals() == Arrivals::Unpaced
            && (has_failed || self.round.requests >= MAX_UNPACED_IN_ROUND)
        {
            // Clients would otherwise spin on a node that is down.
            self.round.mix = self.round.mix.without(MixOption::Arrivals);
        }
    }

    /// Adds a client when as many answers in a row were quick as there are clients. A slow one removes one.
    fn adapt_clients(&mut self, is_quick: bool) {
        self.quick_answers += usize::from(self.current.arrivals() != Arrivals::Even);
        if !is_quick {
            self.busy_clients = (self.busy_clients - 1).max(self.plan.usual_concurrency());
            self.quick_answers = 0;
        } else if self.quick_answers >= self.busy_clients {
            self.busy_clients = (self.busy_clients + 1).min(self.plan.concurrency);
            self.quick_answers = 0;
        }
    }

    /// Ends the rounds, and returns the times of all mixes but the usual one, which must have come back.
    pub(crate) fn finish(&mut self) -> Vec<MixSpan> {
        self.start = None;
        std::mem::take(&mut self.spans)
    }
}

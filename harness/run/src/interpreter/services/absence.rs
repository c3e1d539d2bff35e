//! Finds out, for each service, whether the test would notice if that service were down.
//!
//! A recovery check proves nothing about a service on which no request or health check depends. Traffic to
//! the service does not prove such a dependency, since services also exchange heartbeats and metrics. So this
//! module looks at requests, health checks and the backlog while one service is down, and compares them with
//! the time before the first fault. If they get worse, the service is *observed*.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{ActiveClock, FaultId, NodeId, SmallMap, SmallSet, Time};
use rashomon_verdict::InjectedFault;
use rashomon_verdict::starvation;
use rashomon_verdict::thresholds::{BLOCKED, CHANCE, CHANCE_ERRORS, NOTICED_FACTOR};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Source {
    Requests,
    /// The time for which an acknowledged write stays invisible.
    Backlog,
    Health(NodeId),
}

#[derive(Clone, Copy, Debug, Default)]
struct Samples {
    total: u64,
    errors: u64,
    /// The number of errors since the last success.
    streak: i32,
    slowest: Duration,
}

impl Samples {
    fn add(&mut self, length: Duration, is_error: bool) {
        self.total += 1;
        self.errors += u64::from(is_error);
        self.streak = if is_error { self.streak.saturating_add(1) } else { 0 };
        self.slowest = self.slowest.max(length);
    }

    fn are_worse_than(self, baseline: Samples) -> bool {
        let share = baseline.errors as f64 / baseline.total.max(1) as f64;
        let allowed = if baseline.errors == 0 {
            1.0
        } else {
            self.total as f64 * share * NOTICED_FACTOR + CHANCE_ERRORS
        };
        self.errors as f64 > allowed
            || self.streak > 1 && share.powi(self.streak) < CHANCE
            || self.slowest > baseline.slowest + BLOCKED
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Attribution {
    /// During the warm-up, and if the program has only one service.
    #[default]
    Off,
    Baseline,
    /// The latest fault was injected alone into a healthy system.
    SingleFault(FaultId),
    /// Errors could be due to several faults, or to a mix.
    Unattributed,
}

#[derive(Debug, Default)]
pub(super) struct Absence {
    attribution: Attribution,
    /// The samples before the first fault.
    baseline: SmallMap<Source, Samples>,
    /// The samples taken while the latest fault was active.
    samples: SmallMap<Source, Samples>,
    /// The sources whose latest sample was an error.
    failing: SmallSet<Source>,
    noticed: BTreeSet<String>,
    clock: ActiveClock,
}

impl Absence {
    pub(super) fn new(clock: ActiveClock) -> Absence {
        Absence { clock, ..Absence::default() }
    }

    pub(super) fn begin(&mut self) {
        self.attribution = Attribution::Baseline;
    }

    /// Discards the requests that the baseline has so far.
    pub(super) fn forget_requests(&mut self) {
        self.baseline.remove(&Source::Requests);
    }

    /// Ends the samples that later ones are compared with.
    pub(super) fn close_baseline(&mut self) {
        if self.attribution == Attribution::Baseline {
            self.attribution = Attribution::Unattributed;
        }
    }

    pub(super) fn observe_injection(&mut self, id: FaultId, is_alone: bool, has_recovered: bool) {
        if self.attribution != Attribution::Off {
            let is_healthy = self.failing.is_empty() || has_recovered;
            self.attribution =
                if is_alone && is_healthy { Attribution::SingleFault(id) } else { Attribution::Unattributed };
            self.samples.clear();
        }
    }

    /// Adds a sample. `faults` are those of the run so far.
    pub(super) fn add(
        &mut self,
        source: Source,
        span: Range<Time>,
        is_error: bool,
        faults: &[InjectedFault],
    ) {
        let Absence { attribution, baseline, samples, failing, noticed, clock } = self;
        // After a long stall, requests may fail although they do not depend on the absent service.
        if *attribution == Attribution::Off || starvation::has_long_stall(&clock.stalls(), span.clone()) {
            return;
        }
        if is_error {
            failing.insert(source);
        } else {
            failing.remove(&source);
        }
        let baseline = baseline.entry(source).or_default();
        if *attribution == Attribution::Baseline {
            // Ignore the duration of errors. If a timeout were the slowest sample of the baseline, no later
            // request could count as blocked.
            baseline.add(if is_error { Duration::ZERO } else { clock.active(span) }, is_error);
            return;
        }
        let Some((last, earlier)) = faults.split_last() else { return };
        let is_own = matches!(source, Source::Health(node) if last.nodes.contains(&node));
        if *attribution != Attribution::SingleFault(last.id)
            || !last.kind.is_outage()
            || span.start >= last.until
            || is_own
        {
            return;
        }
        // Ignore durations while disks are slowed before a power failure, since that delays every service.
        let has_slow_disks = earlier.last().is_some_and(|other| other.until > last.from);
        let length = clock.active(span.start.max(last.from)..span.end.min(last.until));
        let own = samples.entry(source).or_default();
        own.add(if has_slow_disks { Duration::ZERO } else { length }, is_error);
        if own.are_worse_than(*baseline) {
            noticed.extend(last.services.iter().cloned());
        }
    }

    /// Whether the test has got worse while this service was down.
    pub(super) fn is_noticed(&self, service: &str) -> bool {
        self.noticed.contains(service)
    }

    /// Whether this fault keeps a service away, and nothing has noticed that yet.
    pub(super) fn is_unnoticed(&self, fault: &InjectedFault) -> bool {
        self.attribution != Attribution::Off
            && fault.until == Time::MAX
            && fault.services.iter().any(|name| !self.is_noticed(name))
    }

    /// Whether a health check of this node has passed before the first fault.
    pub(super) fn has_health_check(&self, node: NodeId) -> bool {
        self.baseline.get(&Source::Health(node)).is_some_and(|samples| samples.errors < samples.total)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_errors_and_latencies_notice_nothing() {
        let samples = |total, errors, millis| Samples {
            total,
            errors,
            streak: 0,
            slowest: Duration::from_millis(millis),
        };
        let clean = samples(100, 0, 10);
        let flaky = samples(100, 5, 900);
        for worse in [samples(40, 2, 10), samples(40, 6, 10), samples(1, 0, 1000)] {
            assert!(worse.are_worse_than(clean) && !worse.are_worse_than(flaky), "{worse:?}");
        }
        assert!(samples(40, 20, 10).are_worse_than(flaky) && samples(1, 0, 2000).are_worse_than(flaky));
        assert!(!samples(40, 1, 300).are_worse_than(clean));
        assert!(Samples { streak: 9, ..samples(9, 9, 10) }.are_worse_than(samples(9, 3, 10)));
    }

    #[test]
    fn twice_the_usual_errors_and_four_more_may_be_chance() {
        let samples = |total, errors| Samples { total, errors, ..Samples::default() };
        for (total, allowed) in [(100, 14), (200, 24)] {
            assert!(!samples(total, allowed).are_worse_than(samples(100, 5)));
            assert!(samples(total, allowed + 1).are_worse_than(samples(100, 5)));
        }
    }

    #[test]
    fn a_request_is_blocked_if_it_takes_half_a_second_longer_than_ever() {
        let slowest = |millis| Samples { slowest: Duration::from_millis(millis), ..Samples::default() };
        assert!(!slowest(600).are_worse_than(slowest(100)));
        assert!(slowest(601).are_worse_than(slowest(100)));
    }
}

//! The time that a command may take, on the wall clock.
//!
//! A command creates one [`TimeBudget`], and passes it to its runs, their trials and their control runs. Each
//! of these begins only if it is likely to fit, and faults end early enough for the checks and the report.
//! A check that has begun gets the time that it needs, unless stalls have starved the run.

use std::time::Duration;

use rashomon_plan::Plan;
use rashomon_verdict::thresholds::SAMPLING_TIME;

use crate::host::{Host, Stopwatch};

/// The least time that a trial needs for its faults, apart from its recovery check.
pub(crate) const SHORTEST_TRIAL: Duration = Duration::from_secs(3);
/// Another cluster is started only if at least this much time would remain for its trials.
const SHORTEST_RUN: Duration = Duration::from_secs(10);
/// The time that a fast system needs to start.
const SHORTEST_START: Duration = Duration::from_secs(1);
/// The time for the requests that are open when the faults end, and for the new write after the final reads.
pub(crate) const LAST_REQUESTS: Duration = Duration::from_secs(2);
/// The usual length of a scenario.
const SCENARIO: Duration = Duration::from_secs(5);
/// The time to stop the nodes.
pub(crate) const SHUTDOWN: Duration = Duration::from_secs(1);
/// The time for the checkers and the report, as a share of the run.
pub(crate) const CHECKING: f64 = 0.03;
/// The budget is divided by this number to limit all crashes in the first start.
const FIRST_STARTS: u32 = 5;
/// The budget of a search is divided by this number to limit each wait for a failover or a point.
const WAITS: u32 = 10;
/// A search with a budget below this is cut into [`SHORT_RUNS`] runs. With more time, runs end by themselves.
const SHORT_SEARCH: Duration = Duration::from_mins(3);
const SHORT_RUNS: u32 = 3;

/// A deadline on the clock of a host. The default has none, and never reads the clock.
#[derive(Clone, Debug, Default)]
pub struct TimeBudget {
    start: Option<Stopwatch>,
    length: Duration,
}

impl TimeBudget {
    /// A budget of this length, which begins now in real time.
    pub fn start(length: Duration) -> TimeBudget {
        TimeBudget::start_on(&Host::Real, length)
    }

    /// A budget of this length, which begins now on the clock of `host`.
    pub fn start_on(host: &Host, length: Duration) -> TimeBudget {
        TimeBudget { start: Some(host.stopwatch()), length }
    }

    /// The time until the deadline, or zero after it. `None` without a deadline.
    pub fn left(&self) -> Option<Duration> {
        Some(self.length.saturating_sub(self.start.as_ref()?.elapsed()))
    }

    /// The time that is left for runs, apart from their report. `None` without a deadline.
    pub fn left_before_report(&self) -> Option<Duration> {
        Some(self.left()?.saturating_sub(wrap_up(self.length)))
    }

    /// The part of the budget that crashes in the first start may take. Unlimited without a deadline.
    pub(crate) fn share_of_first_starts(&self) -> Duration {
        if self.start.is_some() { self.length / FIRST_STARTS } else { Duration::MAX }
    }

    /// The longest wait of a search for a failover or a point. Unlimited without a deadline.
    pub(crate) fn longest_wait(&self) -> Duration {
        if self.start.is_some() { self.length / WAITS } else { Duration::MAX }
    }

    /// The time for the trials of each run of a search, if it would otherwise have only one run.
    pub(crate) fn share_of_run(&self) -> Option<Duration> {
        (self.start.is_some() && self.length < SHORT_SEARCH).then(|| self.length / SHORT_RUNS)
    }

    /// The time since the deadline in whole seconds, rounded up. `None` until the deadline has passed.
    pub fn seconds_over(&self) -> Option<u64> {
        let excess = self.start.as_ref()?.elapsed().checked_sub(self.length)?;
        (!excess.is_zero()).then(|| whole_seconds(excess))
    }

    /// Refuses a budget that is too short for one run of `plan` with real processes, even if they are fast.
    pub fn check_run(&self, plan: &Plan) -> Result<(), String> {
        let is_observed = plan.system.kind.is_black_box() || plan.nemesis.adaptive().is_some();
        let has_baseline = is_observed && plan.has_clients() && !plan.kinds().is_empty();
        // A run with a baseline also gets a recovery check, which takes about as long as a short trial.
        let baseline = if has_baseline { SAMPLING_TIME + SHORTEST_TRIAL } else { Duration::ZERO };
        let limit = fixed_length(plan);
        let length = SHORTEST_START + baseline + limit.unwrap_or(SHORTEST_TRIAL) + final_waits(plan);
        let run = match limit {
            Some(limit) => format!("a run with a --time-limit of {limit:?}"),
            None => "a run with one fault".to_owned(),
        };
        self.require(length + wrap_up(length), &format!("{run}, with its start and its checks,"))
    }

    /// Refuses a budget that is too short for a sweep of simulations.
    pub fn check_sweep(&self) -> Result<(), String> {
        self.require(SHUTDOWN * 2, "a sweep with its report")
    }

    fn require(&self, needed: Duration, work: &str) -> Result<(), String> {
        if self.start.is_none() || needed <= self.length {
            return Ok(());
        }
        Err(format!("the --budget is too short: {work} needs at least {}s", whole_seconds(needed)))
    }

    /// Whether work of this length ends before the deadline.
    pub(crate) fn fits(&self, work: Duration) -> bool {
        self.left().is_none_or(|left| work < left)
    }

    /// Whether there is enough time for another run of `plan`, whose start and final checks take `overhead`.
    pub fn fits_run(&self, plan: &Plan, overhead: Duration) -> bool {
        self.fits(overhead + fixed_length(plan).unwrap_or(SHORTEST_RUN))
    }

    /// Whether there is enough time to go on with the trials in a fresh cluster, apart from its `overhead`.
    pub(crate) fn fits_cluster(&self, overhead: Duration) -> bool {
        self.fits(overhead + SHORTEST_RUN)
    }
}

/// The time limit of a plan, unless Rashomon has chosen it for random faults, and so may end them sooner.
pub(crate) fn fixed_length(plan: &Plan) -> Option<Duration> {
    let is_fixed = plan.clocks.is_time_limit_set || plan.nemesis.random().is_none() || plan.measure.is_some();
    is_fixed.then_some(plan.time_limit)
}

/// The time after the last fault, as far as it follows from the plan.
pub(crate) fn final_waits(plan: &Plan) -> Duration {
    // A queue that hides elements is emptied twice.
    let hides = plan.system.workload(&plan.workload).is_some_and(|workload| workload.needs_settle.is_some());
    let settling = plan.system.settle * if hides { 2 } else { 1 };
    LAST_REQUESTS + settling + SCENARIO * plan.scenarios.len() as u32
}

/// The time to stop, check and report work of this length.
pub(crate) fn wrap_up(length: Duration) -> Duration {
    SHUTDOWN + length.mul_f64(CHECKING)
}

fn whole_seconds(time: Duration) -> u64 {
    time.as_secs_f64().ceil() as u64
}

//! Ends the faults early enough for the run to keep its budget, and notices Ctrl-C.
//!
//! The checks after the last fault must not be cut short. So the run measures how long they will take, and
//! reserves that time.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{FaultKind, SmallSet, Time};
use rashomon_plan::Learned;
use rashomon_verdict::InjectedFault;

use super::Completed;
use crate::SearchRun;
use crate::budget::{CHECKING, SHORTEST_TRIAL, SHUTDOWN, TimeBudget, wrap_up};

/// The remaining budget is divided by this number to limit each step before the first trial, such as the
/// baseline and the crashes during the first start.
const PREPARATION: u32 = 6;
/// How often a run without trials estimates the time for its final checks.
const ESTIMATE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Pacing<'a> {
    /// Set by Ctrl-C.
    pub(super) interrupted: &'a AtomicBool,
    budget: TimeBudget,
    /// The search with whose other runs this one shares the budget.
    search: Option<SearchRun>,
    /// How long the nodes took to start.
    first_start: Duration,
    /// How long each recovery check after a trial has taken, in ascending order.
    checks: Vec<Duration>,
    /// The latest estimate of the time that the run needs after its last trial.
    reserved: Duration,
    /// When a run without trials next makes that estimate.
    next_estimate: Time,
    /// The time from the start of the main phase to the first trial.
    baseline: Option<Duration>,
    /// The time that another run would need apart from its faults.
    overhead: Duration,
    /// The requests that were answered while no fault was active.
    requests: BusyTime,
    /// The reads among those requests.
    reads: BusyTime,
    /// Whether the budget has ended the faults.
    pub(super) is_out_of_time: bool,
}

/// The total time in which at least one request was open. It is an upper bound of the time that the system
/// needed for those requests, and is used to estimate how long the final reads will take.
#[derive(Debug, Default)]
struct BusyTime {
    total: Duration,
    count: u64,
    last_answer: Time,
}

impl BusyTime {
    fn add(&mut self, completed: &Completed) {
        self.count += 1;
        self.total += completed.op.time.since(completed.open.invoked.max(self.last_answer));
        self.last_answer = completed.op.time;
    }

    fn seconds_per_request(&self) -> f64 {
        self.total.as_secs_f64() / self.count.max(1) as f64
    }
}

impl<'a> Pacing<'a> {
    pub(super) fn new(
        budget: TimeBudget,
        search: Option<SearchRun>,
        first_start: Duration,
        interrupted: &'a AtomicBool,
    ) -> Pacing<'a> {
        Pacing {
            interrupted,
            budget,
            search,
            first_start,
            checks: Vec::new(),
            reserved: Duration::ZERO,
            next_estimate: Time::ZERO,
            baseline: None,
            overhead: Duration::ZERO,
            requests: BusyTime::default(),
            reads: BusyTime::default(),
            is_out_of_time: false,
        }
    }

    pub(super) fn has_deadline(&self) -> bool {
        self.budget.left().is_some()
    }

    /// Whether the rest of the budget is needed to stop the nodes, and to check and report the run.
    pub(super) fn is_over_budget(&self, now: Time) -> bool {
        !self.budget.fits(wrap_up(now.since(Time::ZERO)))
    }

    /// See [`TimeBudget::seconds_over`].
    pub(super) fn seconds_over(&self) -> Option<u64> {
        self.budget.seconds_over()
    }

    /// Whether the final checks still fit into the budget.
    pub(super) fn has_time_to_wait(&self) -> bool {
        self.budget.fits(self.reserved)
    }

    /// Passes this run's overhead and its `own` coverage to the search. Returns the coverage of all runs, if
    /// others are under way.
    pub(super) fn exchange(&self, own: impl FnOnce() -> Learned) -> Option<Learned> {
        self.search.as_ref()?.exchange(own(), self.overhead)
    }

    /// Passes the kinds of fault that this run has injected to the search. Returns those of all its runs.
    pub(super) fn share_injections(&self, faults: &[InjectedFault]) -> SmallSet<FaultKind> {
        let own = faults.iter().map(|fault| fault.kind).collect();
        match &self.search {
            Some(search) => search.share_injections(own),
            None => own,
        }
    }

    /// Counts a request that was answered without a fault.
    pub(super) fn observe_answer(&mut self, completed: &Completed) {
        self.requests.add(completed);
        if completed.open.is_read {
            self.reads.add(completed);
        }
    }

    /// How long each preparation before the first trial may take.
    pub(super) fn time_to_prepare(&self) -> Duration {
        self.budget.left().map_or(Duration::MAX, |left| left / PREPARATION)
    }

    /// For how long a search for crash points may keep repeating the first start. This leaves time for two
    /// more starts: one up to the last crash, and the restart after it.
    pub(super) fn time_for_first_starts(&self) -> Duration {
        let spent = self.search.as_ref().map_or_default(SearchRun::time_in_first_starts);
        let left = self.budget.share_of_first_starts().saturating_sub(spent);
        left.min(self.time_to_prepare()).saturating_sub(self.first_start * 2)
    }

    /// Passes the time that this run has spent on crashes in the first start to the search.
    pub(super) fn observe_first_starts(&self, time: Duration) {
        if let Some(search) = &self.search {
            search.observe_first_starts(time);
        }
    }
}

/// An estimate of the time that a run needs after its last fault.
#[derive(Clone, Copy, Debug)]
struct Reserve {
    /// The part that does not depend on the length of the run.
    fixed: Duration,
    /// The additional seconds for each second of the run. A longer run has more keys to read and more history
    /// to check.
    growth: f64,
}

impl Reserve {
    fn after(self, elapsed: Duration) -> Duration {
        self.fixed + elapsed.mul_f64(self.growth)
    }

    /// How long the trials can go on, after `elapsed` time of requests and with `left` until the deadline.
    fn time_for_trials(self, elapsed: Duration, left: Duration) -> Duration {
        // Limit absurdly long budgets, which would overflow a `Time`.
        let left = left.min(Duration::from_hours(24 * 365));
        left.saturating_sub(self.after(elapsed)).div_f64(1.0 + self.growth)
    }
}

/// The work after the last trial, as far as the other parts of a run know it.
pub(super) struct FinalWork {
    /// The longest recovery so far.
    pub(super) recovery: Duration,
    /// Whether a node was restarted. If not, the next recovery may take as long as the first start.
    pub(super) has_restarted: bool,
    /// The number of final reads if the run ended now.
    pub(super) reads: usize,
    /// Since when the requests have added to those reads.
    pub(super) first_success: Time,
    /// The time for the last requests, `settle`, `verify` and the scenarios.
    pub(super) waits: Duration,
}

/// Whether the budget has time for another trial.
pub(super) enum Pace {
    /// The trials may go on for this long.
    Continue {
        time: Duration,
        is_last_run: bool,
    },
    EndTrials,
}

impl Pacing<'_> {
    /// Records how long the recovery check after a trial has taken.
    pub(super) fn observe_check(&mut self, length: Duration) {
        self.checks.push(length);
        self.checks.sort();
    }

    /// Whether a run without trials must call [`Pacing::has_time_for_faults`] again.
    pub(super) fn is_estimate_due(&self, now: Time) -> bool {
        now >= self.next_estimate && self.has_deadline()
    }

    /// Whether a run without trials may go on with its faults.
    pub(super) fn has_time_for_faults(&mut self, now: Time, work: &FinalWork) -> bool {
        let elapsed = now.since(work.first_success);
        let reserve = self.reserve(elapsed, work);
        self.reserved = reserve.after(elapsed);
        let time = reserve.time_for_trials(elapsed, self.budget.left().unwrap_or(Duration::MAX));
        self.next_estimate = now + time.min(ESTIMATE_INTERVAL);
        !time.is_zero()
    }

    /// Decides whether another trial fits into the budget. The main phase began at `start`. `None` without a
    /// deadline.
    ///
    /// A run of a short search that `may_be_short` leaves time for other runs, which draw other settings.
    pub(super) fn pace(
        &mut self,
        now: Time,
        start: Time,
        work: &FinalWork,
        may_be_short: bool,
    ) -> Option<Pace> {
        let left = self.budget.left()?;
        let elapsed = now.since(work.first_success);
        let reserve = self.reserve(elapsed, work);
        self.reserved = reserve.after(elapsed);
        let time = reserve.time_for_trials(elapsed, left);
        let baseline = *self.baseline.get_or_insert(now.since(start));
        let trials = self.checks.len();
        // Until a recovery check has been measured, assume that it takes as long as the baseline.
        let requests = if trials == 0 { baseline * 2 } else { baseline };
        self.overhead = self.first_start + requests + reserve.after(requests + SHORTEST_TRIAL);
        if time < SHORTEST_TRIAL {
            return Some(Pace::EndTrials);
        }
        if let Some(share) = self.budget.share_of_run().filter(|_| may_be_short && self.search.is_some()) {
            let share = share.max(self.overhead * 2);
            let own = share.saturating_sub(now.since(start));
            if self.budget.fits_cluster(own + self.reserved + self.overhead) {
                let is_over = own < SHORTEST_TRIAL;
                return Some(if is_over {
                    Pace::EndTrials
                } else {
                    Pace::Continue { time: own, is_last_run: false }
                });
            }
        }
        // Another run could begin only after the final checks of this one.
        let is_last_run = !self.budget.fits_cluster(self.reserved + self.overhead);
        Some(Pace::Continue { time, is_last_run })
    }

    fn reserve(&self, elapsed: Duration, work: &FinalWork) -> Reserve {
        let Pacing { first_start, checks, requests, reads, .. } = self;
        let recovery = if work.has_restarted { work.recovery } else { work.recovery.max(*first_start) };
        let check = checks.get(checks.len() / 2).copied().unwrap_or_default();
        let per_read = if reads.count > 0 { reads } else { requests }.seconds_per_request();
        let growth = CHECKING + per_read * work.reads as f64 / elapsed.as_secs_f64().max(1.0);
        // Clients go on during the check, and what they write must be read too.
        let last_trial = recovery + check.mul_f64(1.0 + growth);
        Reserve { fixed: last_trial + work.waits + SHUTDOWN, growth }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_final_reads_of_the_remaining_trials_are_reserved_too() {
        let reserve = Reserve { fixed: Duration::from_secs(10), growth: 2.0 };
        let time = |elapsed, left| {
            reserve.time_for_trials(Duration::from_secs(elapsed), Duration::from_secs(left)).as_secs()
        };
        assert_eq!([time(0, 70), time(15, 55), time(20, 50), time(20, 0)], [20, 5, 0, 0]);
        assert!(time(0, u64::MAX) > 0);
    }

    #[test]
    fn a_run_of_a_short_search_takes_a_third_of_the_budget_if_another_run_fits() {
        crate::register_systems();
        let file = rashomon_plan::parse("plan", r#"{"version": 1, "system": "raft"}"#).unwrap();
        let mut plan = rashomon_plan::Request::new(file).resolve_or(1).unwrap();
        let interrupted = AtomicBool::new(false);
        let mut time = |budget, first_start, may_be_short| {
            let search = Some(crate::Experience::default().begin(&mut plan));
            let [budget, first_start] = [budget, first_start].map(Duration::from_secs);
            let mut pacing = Pacing::new(TimeBudget::start(budget), search, first_start, &interrupted);
            let zero = Duration::ZERO;
            let work = FinalWork {
                recovery: zero,
                has_restarted: true,
                reads: 0,
                first_success: Time::ZERO,
                waits: zero,
            };
            match pacing.pace(Time::ZERO, Time::ZERO, &work, may_be_short) {
                Some(Pace::Continue { time, .. }) => time.as_secs(),
                _ => 0,
            }
        };
        assert_eq!([time(120, 1, true), time(120, 25, true)], [40, 52]);
        assert!([time(120, 40, true), time(120, 1, false), time(180, 1, true)].iter().all(|time| *time > 90));
    }

    #[test]
    fn the_first_starts_of_all_runs_share_a_fifth_of_the_budget() {
        crate::register_systems();
        let file = rashomon_plan::parse("plan", r#"{"version": 1, "system": "raft"}"#).unwrap();
        let mut plan = rashomon_plan::Request::new(file).resolve_or(1).unwrap();
        let (experience, interrupted) = (crate::Experience::default(), AtomicBool::new(false));
        let budget = TimeBudget::start(Duration::from_hours(50));
        let times = [6, 2, 0].map(|spent| {
            let search = Some(experience.begin(&mut plan));
            let pacing = Pacing::new(budget.clone(), search, Duration::from_hours(1), &interrupted);
            let time = pacing.time_for_first_starts();
            pacing.observe_first_starts(Duration::from_hours(spent));
            time.as_secs() / 3600
        });
        assert_eq!(times, [6, 2, 0]);
    }
}

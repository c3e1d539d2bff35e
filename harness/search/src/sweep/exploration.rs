//! The search of `rashomon explore`: one run after another, until a violation or the end of the budget.

use std::sync::atomic::Ordering;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use rashomon_core::Cause;
use rashomon_plan::Plan;
use rashomon_results::{Ended, Note, NoteKind, RunVerdict, Status};
use rashomon_run::{Experience, FinishedRun, RunError, SearchRun, not_run};

use super::{Campaign, Capacity, FailedStart, Sweep, Turn, swept_case};

/// How often a search asks whether the machine has room for another cluster.
const POLL: Duration = Duration::from_millis(50);

/// Executes the runs of a search, and shows their progress.
pub trait PlanRunner: Sync {
    /// Runs a plan as a part of the search behind `link`.
    fn run(&self, plan: &Plan, link: &SearchRun) -> Result<FinishedRun, RunError>;

    /// Shows a line about the run of this plan.
    fn log(&self, plan: &Plan, text: &str);
}

/// The error that ends a search: the harness has failed, or the system has never started.
#[derive(Debug)]
pub struct SearchError {
    /// Whether the plan or the description of the system is wrong.
    pub is_usage: bool,
    /// The message.
    pub text: String,
}

/// A search within a time budget.
pub struct Exploration<'a> {
    /// Executes the runs.
    pub runner: &'a dyn PlanRunner,
    /// The seeds of one system. The search sets `interrupted` when it has its result, to end its other runs.
    pub campaign: Campaign<'a>,
    /// Estimates how many clusters the machine can run at once. `None` if that number is fixed.
    pub capacity: Option<Mutex<Capacity>>,
    /// What the runs have learned so far.
    pub experience: Experience,
}

impl Exploration<'_> {
    /// Runs the first seed, and as many others as fit. `collect` gets each run that counts. An invalid
    /// plan is reported only if a plan like `typical` would still fit.
    pub fn run(
        &self,
        typical: &Plan,
        plan_of: impl Fn(Turn) -> Result<Plan, String> + Sync,
        mut collect: impl FnMut(Result<FinishedRun, RunError>) + Send,
    ) -> (Sweep, Option<SearchError>) {
        let begin = |turn: Turn| {
            let plan = plan_of(turn);
            if turn.number > 0 && !self.await_turn(plan.as_ref().unwrap_or(typical)) {
                return None;
            }
            Some(plan.map(|mut plan| (self.experience.begin(&mut plan), plan)))
        };
        let execute = |_, begun: Result<(SearchRun, Plan), String>| {
            begun.map(|(link, plan)| (self.runner.run(&plan, &link), link, plan))
        };
        let mut error = None;
        let mut sweeps = self.campaign.run(begin, execute, |_, sweep, run| match run {
            Ok((outcome, link, plan)) => {
                if let Some(outcome) = self.record(sweep, &plan, link, outcome, &mut error) {
                    collect(outcome);
                }
            }
            Err(text) => {
                error = Some(SearchError { is_usage: true, text });
                self.stop(sweep);
            }
        });
        (sweeps.remove(0), error)
    }

    fn is_interrupted(&self) -> bool {
        self.campaign.interrupted.load(Ordering::Relaxed)
    }

    fn capacity(&self) -> Option<MutexGuard<'_, Capacity>> {
        Some(self.capacity.as_ref()?.lock().expect("no thread panics while it holds the lock"))
    }

    /// Waits until the machine has room for a run. Returns false if the search ends first.
    fn await_turn(&self, plan: &Plan) -> bool {
        loop {
            let running = self.experience.running();
            let fits = self.experience.fits(plan, &self.campaign.budget);
            if self.is_interrupted() || !fits && running == 0 {
                return false;
            }
            let has_room = self.capacity().is_none_or(|mut capacity| {
                capacity.measure(self.experience.testing());
                if capacity.may_have_several()
                    && let Some(path) = self.experience.fixed_path()
                {
                    capacity.restrict(1);
                    let text = format!("clusters would share {}, so one runs at a time", path.display());
                    self.runner.log(plan, &text);
                }
                running < capacity.limit()
            });
            if fits && has_room {
                return true;
            }
            std::thread::sleep(POLL);
        }
    }

    /// Ends the search, and interrupts its other runs.
    fn stop(&self, sweep: &mut Sweep) {
        sweep.is_over = true;
        self.campaign.interrupted.store(true, Ordering::Relaxed);
    }

    /// Adds a run to the sweep, and returns it unless it is left out. The next run may begin as soon as
    /// `link` has ended.
    fn record(
        &self,
        sweep: &mut Sweep,
        plan: &Plan,
        link: SearchRun,
        mut outcome: Result<FinishedRun, RunError>,
        error: &mut Option<SearchError>,
    ) -> Option<Result<FinishedRun, RunError>> {
        let has_overlapped = link.has_overlapped() && self.capacity.is_some();
        if self.is_left_out(sweep, plan, outcome.as_ref(), has_overlapped) {
            link.end(None);
            return None;
        }
        let verdict = self.add_case(sweep, plan, outcome.as_ref(), error);
        let text = match verdict.status {
            // Print the reason now, because the summary at the end may omit this run.
            Status::Unknown => format!("unknown: {}", verdict.summary.lines().next().unwrap_or_default()),
            other => other.to_string(),
        };
        self.runner.log(plan, &text);
        if verdict.problems.iter().any(|problem| problem.cause == Cause::Starved)
            && let Some(mut capacity) = self.capacity()
        {
            let half = capacity.limit() / 2;
            capacity.restrict(half);
        }
        let is_invalid = verdict.status == Status::Invalid;
        if error.is_some() || sweep.cases.last().is_some_and(|case| self.campaign.stop.is_reached_by(case)) {
            self.stop(sweep);
        }
        link.end(outcome.as_ref().ok());
        if let Ok(run) = &mut outcome {
            let shares_files = plan.system.kind.is_program() && plan.system.declared.images.is_empty();
            if is_invalid && has_overlapped && shares_files {
                let text = "several clusters ran at once; if they share files outside {dir}, use --jobs 1";
                if let Err(error) = run.add_note(Note::new(NoteKind::Overlap, text.to_owned())) {
                    return Some(Err(error.into()));
                }
            }
        }
        Some(outcome)
    }

    /// Returns the verdict on a run, and adds its case. Sets `error` if the search cannot go on.
    fn add_case(
        &self,
        sweep: &mut Sweep,
        plan: &Plan,
        outcome: Result<&FinishedRun, &RunError>,
        error: &mut Option<SearchError>,
    ) -> RunVerdict {
        match outcome {
            Ok(run) => {
                if let Some(failure) = &run.failure {
                    *error = Some(SearchError { is_usage: false, text: failure.to_string() });
                }
                sweep.cases.push(swept_case(plan, &run.verdict));
                run.verdict.clone()
            }
            Err(failure) => {
                let verdict = not_run(plan, failure.to_string());
                let is_case = match sweep.observe_failed_start(failure) {
                    // An error that ends the search must not hide a violation.
                    FailedStart::Description => sweep.cases.iter().any(|case| case.status == Status::Invalid),
                    FailedStart::Chance => true,
                    FailedStart::Harness => false,
                };
                if is_case || self.is_interrupted() {
                    sweep.cases.push(swept_case(plan, &verdict));
                } else {
                    *error = Some(SearchError { is_usage: failure.is_usage(), text: failure.to_string() });
                }
                verdict
            }
        }
    }

    /// Whether to omit a run from the results, because only the other runs of the search kept it from
    /// finishing. For example, it was interrupted when another run found a violation.
    fn is_left_out(
        &self,
        sweep: &Sweep,
        plan: &Plan,
        outcome: Result<&FinishedRun, &RunError>,
        has_overlapped: bool,
    ) -> bool {
        match outcome {
            Ok(FinishedRun { verdict, .. }) => {
                sweep.is_over && verdict.ended == Ended::Interrupted && verdict.status != Status::Invalid
            }
            Err(_) if sweep.is_over => true,
            // Two clusters may need the same socket or lock file.
            Err(error)
                if has_overlapped
                    && error.is_usage()
                    && let Some(mut capacity) = self.capacity() =>
            {
                capacity.restrict(1);
                self.runner.log(
                    plan,
                    &format!("it fails beside another cluster, so one runs at a time from now on: {error}"),
                );
                true
            }
            Err(_) => false,
        }
    }
}

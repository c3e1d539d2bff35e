//! The state that the runs of a search of real processes share.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use rashomon_core::{FaultKind, SmallMap, SmallSet, Time};
use rashomon_plan::{Learned, Plan};
use rashomon_results::RunFolder;

use crate::{FinishedRun, TimeBudget};

/// A run has found the machine too busy if it has stalled for more than its time divided by this number.
const BUSY: u32 = 20;

/// What the runs of a search have learned about the system and about their own duration. Clones share their
/// state.
#[derive(Clone, Debug, Default)]
pub struct Experience(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// The observations of the finished runs.
    learned: Learned,
    /// The runs that are under way, by their seeds.
    running: SmallMap<u64, Running>,
    /// The time that the latest finished run needed for its start and its final checks.
    overhead: Duration,
    /// The time that all runs have spent on crashes in the first start.
    time_in_first_starts: Duration,
    /// How many runs have found the machine too busy. Each halves the load of later runs.
    busy_runs: u32,
    /// The kinds of fault that any run has injected.
    injected: SmallSet<FaultKind>,
    /// A file or socket outside the folders of the runs that a node has had open.
    fixed_path: Option<PathBuf>,
    /// The folders of all clusters so far.
    folders: Vec<RunFolder>,
}

#[derive(Debug, Default)]
struct Running {
    /// The observations of the run so far. `None` before its first trial.
    learned: Option<Learned>,
    /// Whether another run has been under way at the same time.
    has_overlapped: bool,
    /// The run's latest estimate of the time that its start and its final checks take.
    overhead: Duration,
}

impl State {
    fn total(&self) -> Learned {
        let mut total = self.learned.clone();
        self.running.values().flat_map(|run| &run.learned).for_each(|learned| total.add(learned));
        total
    }
}

impl Experience {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Whether the budget has time for a run of this plan.
    pub fn fits(&self, plan: &Plan, budget: &TimeBudget) -> bool {
        let state = self.state();
        let overhead = state.running.values().map(|run| run.overhead).fold(state.overhead, Duration::max);
        budget.fits_run(plan, overhead)
    }

    /// Adds what was learned to a plan whose run is about to begin.
    ///
    /// A failure in the first start would end the search, and matters less than lost data. So a run learns
    /// the points of the first start only when another has finished, and has checked its data.
    pub fn begin(&self, plan: &mut Plan) -> SearchRun {
        let mut state = self.state();
        let mut learned = state.total();
        if !state.learned.knows_first_start() {
            learned.forget_first_start();
        }
        plan.learn(&learned);
        plan.lower_load(2_u32.saturating_pow(state.busy_runs));
        state.running.insert(plan.seed.0, Running::default());
        if state.running.len() > 1 {
            state.running.values_mut().for_each(|run| run.has_overlapped = true);
        }
        SearchRun { search: self.clone(), seed: plan.seed.0 }
    }

    /// See [`Learned::lacks_first_start_crash`].
    pub fn lacks_first_start_crash(&self) -> bool {
        self.state().learned.lacks_first_start_crash()
    }

    /// A file or socket that several clusters at once would share.
    pub fn fixed_path(&self) -> Option<PathBuf> {
        self.state().fixed_path.clone()
    }

    /// The folders of all clusters so far, also of those that did not start.
    pub fn folders(&self) -> Vec<RunFolder> {
        self.state().folders.clone()
    }

    /// The number of runs that are under way.
    pub fn running(&self) -> usize {
        self.state().running.len()
    }

    /// The number of runs under way that have begun their trials.
    pub fn testing(&self) -> usize {
        self.state().running.values().filter(|run| run.learned.is_some()).count()
    }
}

/// The handle through which one run exchanges observations with its search.
#[derive(Clone, Debug)]
pub struct SearchRun {
    search: Experience,
    seed: u64,
}

impl SearchRun {
    /// Whether another run has been under way at the same time.
    pub fn has_overlapped(&self) -> bool {
        self.search.state().running.get(&self.seed).is_some_and(|run| run.has_overlapped)
    }

    /// Publishes the observations of this run, and the `overhead` that it needs for its start and final
    /// checks. Returns the merged observations of all runs, or `None` if no other run has overlapped with
    /// this one.
    pub(crate) fn exchange(&self, own: Learned, overhead: Duration) -> Option<Learned> {
        let mut state = self.search.state();
        let run = state.running.get_mut(&self.seed)?;
        run.learned = Some(own);
        run.overhead = overhead;
        run.has_overlapped.then(|| state.total())
    }

    /// Publishes the kinds of fault that this run has injected, and returns those of all runs.
    pub(crate) fn share_injections(&self, own: SmallSet<FaultKind>) -> SmallSet<FaultKind> {
        let mut state = self.search.state();
        state.injected.extend(own);
        state.injected.clone()
    }

    /// The time that the runs of the search have spent on crashes in the first start.
    pub(crate) fn time_in_first_starts(&self) -> Duration {
        self.search.state().time_in_first_starts
    }

    pub(crate) fn observe_first_starts(&self, time: Duration) {
        self.search.state().time_in_first_starts += time;
    }

    pub(crate) fn observe_folder(&self, folder: &RunFolder) {
        self.search.state().folders.push(folder.clone());
    }

    /// Records what the nodes of this run have open outside its folder, if anything.
    pub(crate) fn observe_fixed_path(&self, path: Option<PathBuf>) {
        let mut state = self.search.state();
        state.fixed_path = state.fixed_path.take().or(path);
    }

    /// Records that the run has ended, with its result if it has one.
    pub fn end(self, run: Option<&FinishedRun>) {
        let mut state = self.search.state();
        let estimate = state.running.remove(&self.seed).unwrap_or_default().overhead;
        let Some(run) = run else { return };
        state.learned.add(&run.facts.record.learned);
        state.busy_runs +=
            u32::from(run.facts.record.stalls.total() * BUSY > run.verdict.totals.tested.since(Time::ZERO));
        // A run without trials has made no estimate.
        state.overhead = estimate.max(run.overhead());
    }
}

#[cfg(test)]
mod tests {
    use rashomon_plan::{Request, parse};

    use super::*;

    #[test]
    fn a_run_needs_time_for_its_overhead_and_gets_what_others_have_learned() {
        crate::register_systems();
        let assemble = |text: &str| Request::new(parse("plan", text).unwrap()).resolve_or(1).unwrap();
        let learned: Learned = serde_json::from_str(r#"{"reactions": {"kill": {"after": "7s"}}}"#).unwrap();
        let overhead = Duration::from_hours(1);
        let experience = Experience::default();
        let mut plan = assemble(r#"{"version": 1, "system": "raft", "black-box": true}"#);
        let first = experience.begin(&mut plan);
        assert_eq!(first.exchange(learned.clone(), overhead), None);
        assert!(!experience.fits(&plan, &TimeBudget::start(overhead)));
        assert!(experience.fits(&plan, &TimeBudget::start(overhead * 2)));
        plan = plan.with_seed(rashomon_core::Seed(2));
        let second = experience.begin(&mut plan);
        assert_eq!(second.exchange(Learned::default(), overhead).as_ref(), Some(&learned));
        let stored = assemble(&serde_json::to_string(&plan.to_file()).unwrap());
        assert_eq!(stored.nemesis.random().unwrap().learned, learned);
    }

    #[test]
    fn only_a_finished_run_passes_on_the_points_of_the_first_start() {
        crate::register_systems();
        let file = parse("plan", r#"{"version": 1, "system": "raft", "black-box": true}"#).unwrap();
        let plan = Request::new(file).resolve_or(1).unwrap();
        let points = r#"{"points": {"points": [
            {"point": {"operation": "create db", "during": "first-start"}},
            {"point": {"operation": "write db"}}]}}"#;
        let learned: Learned = serde_json::from_str(points).unwrap();
        let experience = Experience::default();
        let next_run = |seed| {
            let mut plan = plan.with_seed(rashomon_core::Seed(seed));
            experience.begin(&mut plan);
            let learned = &plan.nemesis.random().unwrap().learned;
            (learned.points.iter().count(), learned.knows_first_start())
        };
        experience.begin(&mut plan.clone()).exchange(learned.clone(), Duration::ZERO);
        assert_eq!(next_run(2), (1, false));
        experience.state().learned.add(&learned);
        assert_eq!(next_run(3), (2, true));
    }
}

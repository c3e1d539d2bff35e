//! The results of simulated seeds, for `rashomon sim` and for tests.
//!
//! Seeds run in memory. For each finding, the simplest failing seed then runs again and writes its files.
//! Those files show the same failure only if the system is deterministic, so the first run stays in memory
//! until the two have been compared.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::{Validity, WorldError};
use rashomon_plan::Plan;
use rashomon_plan::draw::describe;
use rashomon_results::{Case, Coverage, Note, NoteKind, RunInfo, RunVerdict, Shard, Status, Suite};
use rashomon_run::progress::{NoObserver, Observer};
use rashomon_run::{
    FinishedRun, RunError, Settings, SimulatedRun, TimeBudget, info, not_run, only_in_real_time, simulated,
};
use serde_json::json;

use crate::shrink::sim::{Kept, NotShrunk};
use crate::sweep::Sweep;
use crate::sweep::determinism::{self, Difference};

/// Maximum number of findings for which a sweep stores and shrinks a run.
const MAX_KEPT: usize = 5;

/// The case name of a seed in a suite.
pub fn seed_name(seed: u64) -> String {
    format!("seed {seed}")
}

/// Creates the test case that represents a seed in the results, with a description of its random plan.
pub fn swept_case(plan: &Plan, verdict: &RunVerdict) -> Case {
    let mut case = Case { vacuous: verdict.is_vacuous(), ..Case::new(seed_name(plan.seed.0), verdict) };
    case.missed_drawn_fault = case.vacuous && plan.has_drawn_faults && lacks_only_effects(verdict);
    case.details.insert("profile".to_owned(), describe(plan).into());
    case
}

/// Whether a run would be valid if all of its faults had taken effect.
fn lacks_only_effects(verdict: &RunVerdict) -> bool {
    // A custom fault without effect has a failing command, which is not a matter of chance.
    let faults = verdict.coverage.iter().filter(|fault| !fault.kind.is_custom());
    let missed: Vec<_> = faults.map(Coverage::no_effect).collect();
    verdict.problems.iter().all(|problem| missed.contains(problem))
        && verdict.checkers.iter().all(|checker| checker.valid == Validity::Valid)
}

fn is_failure(verdict: &RunVerdict) -> bool {
    verdict.valid != Validity::Valid && !verdict.is_vacuous()
}

/// The result of one seed.
#[derive(Debug)]
pub struct SeedRun {
    /// The seed's test case in the results of the sweep.
    pub case: Case,
    plan: Plan,
    settings: Settings,
    /// `None` if the system did not start.
    run: Option<SimulatedRun>,
    difference: Option<Difference>,
}

impl SeedRun {
    /// Simulates a plan. Failing seeds and the first seed of a sweep run twice, to check determinism. The
    /// worse of the two verdicts counts.
    pub fn new(plan: Plan, settings: Settings, is_first: bool) -> SeedRun {
        SeedRun::unless(
            &AtomicBool::new(false),
            &TimeBudget::default(),
            plan,
            settings,
            is_first,
            &mut NoObserver,
        )
        .expect("nothing stops the seed")
    }

    /// Like [`SeedRun::new`], but gives the seed up when `stop` is set at the end of the `budget`, unless it
    /// has a violation by then.
    pub fn unless(
        stop: &AtomicBool,
        budget: &TimeBudget,
        plan: Plan,
        settings: Settings,
        is_first: bool,
        observer: &mut (dyn Observer + Send),
    ) -> Option<SeedRun> {
        let begun = Instant::now();
        let result = determinism::run_unless(stop, budget, &plan, observer)?;
        let info = RunInfo {
            command: Some(settings.command.to_string()),
            system_version: Some(settings.system_version.clone()),
            ..info(&plan).timed(begun.elapsed())
        };
        let mut run = match result {
            Ok(run) => run,
            Err(error) => {
                let reason = match error {
                    WorldError::NotSimulated(_) => error.to_string(),
                    _ => format!("the system did not start: {error}"),
                };
                let verdict = RunVerdict { info, ..not_run(&plan, reason) };
                return Some(SeedRun {
                    case: swept_case(&plan, &verdict),
                    plan,
                    settings,
                    run: None,
                    difference: None,
                });
            }
        };
        let mut difference = None;
        // A run of a program takes seconds. If it has a violation, the run that stores its files is the
        // second.
        let is_repeated = if is_failure(&run.verdict) { !plan.system.kind.is_program() } else { is_first };
        if is_repeated {
            let rerun = if is_failure(&run.verdict) {
                determinism::run(&plan, false)
            } else {
                determinism::run_unless(stop, budget, &plan, &mut NoObserver)?
            };
            match rerun {
                Ok(rerun) => {
                    difference = Difference::between(&plan, [&run, &rerun]);
                    if rerun.verdict.valid > run.verdict.valid && is_failure(&rerun.verdict) {
                        run = rerun;
                    }
                }
                Err(error) => difference = Some(Difference::of_start(&plan, &error)),
            }
        }
        run.verdict.info = info;
        Some(SeedRun { case: swept_case(&plan, &run.verdict), plan, settings, run: Some(run), difference })
    }

    /// Accepts the `expected` anomalies of a system that fails by design.
    #[must_use]
    pub fn expecting(mut self, expected: &[&str]) -> SeedRun {
        if let Some(run) = &self.run {
            self.case = swept_case(&self.plan, &run.verdict.clone().expecting(expected));
        }
        self
    }

    /// The names of the invariants that this seed did not check.
    fn skipped_invariants(&self) -> BTreeSet<&'static str> {
        let invariants = self.plan.system.invariants().into_iter();
        let is_timely = self.plan.has_timely_nodes();
        invariants.filter(|one| one.needs_timely_nodes && !is_timely).map(|one| one.name).collect()
    }

    /// The key by which the simplest run with a finding is selected. It matches the order of
    /// [`Suite::findings`].
    fn complexity(&self) -> (u64, u64) {
        (self.case.findings[0].events, self.plan.seed.0)
    }

    /// Stores the run of a violation, and passes it to `shrink` if a second run gives the same result.
    fn keep(&mut self, shrink: &Shrink<'_>) -> Result<Kept, RunError> {
        let run = self.run.take().expect("a system with a violation has started");
        if self.difference.is_none() {
            let rerun = simulated(&self.plan, &self.settings, &mut NoObserver, &AtomicBool::new(false))?;
            self.difference = Difference::with_stored(&self.plan, &run, &rerun)?;
            if self.difference.is_none() {
                return shrink(&self.plan, &self.settings, rerun);
            }
            rerun.folder.remove()?;
        }
        let mut stored = run.store(&self.plan, &self.settings)?;
        if let Some(difference) = &self.difference {
            stored.add_note(difference.note())?;
        }
        Ok(Kept::unshrunk(stored, NotShrunk::Nondeterministic))
    }
}

/// Shrinks the stored run of a plan.
type Shrink<'a> = dyn Fn(&Plan, &Settings, FinishedRun) -> Result<Kept, RunError> + 'a;

/// The evidence that a sweep of simulations keeps besides its cases.
#[derive(Debug, Default)]
pub struct SeedResults {
    /// The simplest violation of each symptom.
    simplest: BTreeMap<String, SeedRun>,
    /// The invariants that every seed has skipped; `None` before the first seed.
    never_checked: Option<BTreeSet<&'static str>>,
    /// What only real time has. `None` unless the system is a program.
    real_time: Option<Note>,
    difference: Option<Difference>,
}

/// The results of a whole sweep.
#[derive(Debug)]
pub struct SweepOutcome {
    /// The verdict on all seeds.
    pub suite: Suite,
    /// One run of each of the most frequent violations.
    pub kept: Vec<Kept>,
    /// The first sign that the system is not deterministic.
    pub difference: Option<Difference>,
}

impl SeedResults {
    /// Adds a seed to `sweep`.
    pub fn add(&mut self, sweep: &mut Sweep, seed: SeedRun) {
        sweep.cases.push(seed.case.clone());
        self.real_time = self.real_time.take().or_else(|| only_in_real_time(&seed.plan));
        let skipped = seed.skipped_invariants();
        self.never_checked.get_or_insert_with(|| skipped.clone()).retain(|name| skipped.contains(name));
        if self.difference.is_none() {
            self.difference.clone_from(&seed.difference);
        }
        if let Some(finding) = seed.case.findings.first()
            && finding.status() == Status::Invalid
            && self.simplest.get(&finding.symptom).is_none_or(|other| seed.complexity() < other.complexity())
        {
            self.simplest.insert(finding.symptom.clone(), seed);
        }
    }

    /// Decides the verdict on all seeds, and writes the folders of their violations.
    ///
    /// If two runs of a seed differed, a valid sweep becomes unknown, unless `allows_nondeterminism` is set.
    pub fn conclude(
        self,
        mut sweep: Sweep,
        info: RunInfo,
        shard: Shard,
        allows_nondeterminism: bool,
        shrink: &Shrink<'_>,
    ) -> Result<SweepOutcome, RunError> {
        let SeedResults { mut simplest, never_checked, real_time, mut difference } = self;
        // The author of a program has not promised that it repeats.
        if !allows_nondeterminism && real_time.is_none() {
            sweep.errors.extend(difference.iter().map(|difference| difference.note().text));
        }
        let mut suite = sweep.into_suite("sim", info, shard);
        let violations: Vec<SeedRun> =
            suite.findings().iter().filter_map(|group| simplest.remove(&group.finding.symptom)).collect();
        let mut kept = Vec::new();
        for mut seed in violations.into_iter().take(MAX_KEPT) {
            let run = seed.keep(shrink)?;
            let case = suite.cases.iter_mut().find(|case| case.name == seed.case.name);
            let case = case.expect("each seed has a case");
            case.info.run = Some(run.outcome.folder.path().display().to_string());
            case.details.insert("shrunk".to_owned(), json!(run.shrunk.as_ref().ok()));
            difference = difference.or(seed.difference);
            kept.push(run);
        }
        suite.notes.extend(difference.iter().map(Difference::note).chain(real_time));
        suite.notes.extend(never_checked.into_iter().flatten().map(|name| {
            let text =
                format!("the invariant {name} was never checked: each seed had pauses or wrong clocks");
            Note::new(NoteKind::Scope, text)
        }));
        Ok(SweepOutcome { suite, kept, difference })
    }
}

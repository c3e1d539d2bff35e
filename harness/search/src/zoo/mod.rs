//! The zoo: searches for every seeded bug, and for violations where none should be reported.
//!
//! A bug must be found. A correct system must show no violation, and allowed behaviour that looks like a bug
//! must occur without being reported. So the zoo tests the systems and the checkers at once.

#[cfg(test)]
mod stored;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rashomon_core::{Class, FoundIn, OrderBy, SystemInfo, Validity, median};
use rashomon_plan::draw::plan_of;
use rashomon_plan::{Environment, Mode, Plan, PlanError, PlanFile, Request};
use rashomon_results::RunVerdict;
use rashomon_run::progress::NoObserver;
use rashomon_run::{LOCAL_MACHINE, Settings, TimeBudget, live};
use serde::Serialize;

use crate::sweep::{Campaign, Seeds, Stop, Turn, check};

/// The distance between the first seeds of two searches, which keeps their ranges of seeds from overlapping.
const APART: u64 = 1_000_000;

struct CheckedSeed {
    seed: u64,
    verdict: RunVerdict,
}

/// How hard to search.
#[derive(Clone, Debug)]
pub struct Effort {
    /// Maximum number of seeds per simulated search.
    pub seeds: u64,
    /// Number of seeds for each correct system and each allowed behaviour.
    pub correct_seeds: u64,
    /// Number of searches per bug, each from a different first seed.
    pub searches: u64,
    /// Number of seeds that run in parallel.
    pub jobs: usize,
    /// Maximum number of runs per search against real processes; the first violation ends the search. 0
    /// disables these searches.
    pub live: u64,
}

/// What the zoo tests: a system in one of its variants.
#[derive(Clone, Copy, Debug)]
pub struct Subject {
    /// The system.
    pub system: SystemInfo,
    /// The variant under test.
    pub variant: Variant,
    /// Whether the system is tested like an external program.
    pub black_box: bool,
}

/// A variant of a system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum Variant {
    /// The unmodified system, which is correct.
    Correct,
    /// The unmodified system, whose published design has a known flaw.
    Flawed,
    /// The system with a seeded bug.
    Bug {
        /// The name of the bug.
        bug: &'static str,
        /// Where the bug can be found.
        found_in: FoundIn,
    },
    /// The system under a plan that provokes allowed behaviour which looks like a bug.
    Allowed {
        /// The name of the behaviour.
        behaviour: &'static str,
    },
}

impl Variant {
    /// The name of the bug or allowed behaviour.
    pub fn name(self) -> Option<&'static str> {
        match self {
            Variant::Correct | Variant::Flawed => None,
            Variant::Bug { bug, .. } => Some(bug),
            Variant::Allowed { behaviour } => Some(behaviour),
        }
    }

    /// Whether a violation is expected, so that a search ends with the first one.
    pub fn is_faulty(self) -> bool {
        matches!(self, Variant::Flawed | Variant::Bug { .. })
    }
}

/// The combined result of a subject's searches.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SearchResult {
    /// How many searches there were.
    pub searches: u64,
    /// How many of them found a violation.
    pub found: u64,
    /// How many runs there were in all.
    pub runs: u64,
    /// How many runs showed the allowed behaviour.
    pub seen: u64,
    /// The median number of seeds, or runs, until a violation was found.
    pub median_seeds: Option<u64>,
    /// The median real time until a violation was found, in milliseconds.
    pub median_ms: Option<u64>,
    /// The first seed with a violation.
    pub seed: Option<u64>,
    /// The checkers that found the violations.
    pub found_by: BTreeSet<String>,
    /// Runs that failed in another way.
    pub problems: Vec<String>,
    /// Whether Ctrl-C ended a search before it was complete.
    pub is_interrupted: bool,
}

/// The outcome for a subject, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ZooOutcome {
    /// Every search found the bug, or a subject without a bug showed no violation.
    Expected,
    /// Ctrl-C came before the search began.
    NotRun,
    /// Ctrl-C ended the search.
    Interrupted,
    /// A run failed, but not with a violation.
    Failed,
    /// The allowed behaviour never occurred, so the test for false positives proved nothing.
    NotSeen,
    /// A search did not find the bug.
    Missed,
    /// A violation was reported where there is none.
    FalsePositive,
}

impl ZooOutcome {
    /// The verdict that follows for the zoo.
    pub fn valid(self) -> Validity {
        match self {
            ZooOutcome::Expected => Validity::Valid,
            ZooOutcome::NotRun | ZooOutcome::Interrupted | ZooOutcome::Failed | ZooOutcome::NotSeen => {
                Validity::Unknown
            }
            ZooOutcome::Missed | ZooOutcome::FalsePositive => Validity::Invalid,
        }
    }
}

/// The results of one subject.
#[derive(Clone, Debug, Serialize)]
pub struct Examination {
    /// The system.
    pub system: &'static str,
    /// The variant under test.
    #[serde(flatten)]
    pub variant: Variant,
    /// The overall outcome.
    pub outcome: ZooOutcome,
    /// The result of the simulated searches.
    pub sim: SearchResult,
    /// The result of the searches against real processes, if any ran.
    pub live: Option<SearchResult>,
}

impl Examination {
    /// Evaluates the search results. Without results, the subject counts as not run.
    pub fn new(subject: &Subject, sim: Option<SearchResult>, live: Option<SearchResult>) -> Examination {
        let variant = subject.variant;
        let outcomes = sim.iter().chain(&live).map(|search| search.outcome(variant));
        Examination {
            system: subject.system.name,
            variant,
            outcome: outcomes.max().unwrap_or(ZooOutcome::NotRun),
            sim: sim.unwrap_or_default(),
            live,
        }
    }
}

/// Whether a checker or an invariant has found a violation. A bug that merely stops the system does not count
/// as found: the zoo is a test of the checkers.
fn is_find(verdict: &RunVerdict) -> bool {
    let mut invalid = verdict.checkers.iter().filter(|checker| checker.valid == Validity::Invalid);
    invalid.any(|checker| {
        checker.class == Class::Safety
            || checker.checker == rashomon_verdict::INVARIANTS
            || rashomon_verdict::check::is_stuck(checker)
    })
}

/// Whether a run that found no bug failed in another way. A seeded bug may prevent recovery, but a crash is
/// always a problem.
fn is_problem(verdict: &RunVerdict, has_bug: bool) -> bool {
    verdict.valid != Validity::Valid
        && !verdict.is_vacuous()
        && !(has_bug && verdict.class == Some(Class::Liveness))
}

/// One search: so many seeds from `first` on, until its sweep is over.
fn campaign(first: u64, seeds: u64, jobs: usize, interrupted: &AtomicBool) -> Campaign<'_> {
    let systems = vec![Seeds::new(first, Some(seeds))];
    Campaign { systems, budget: TimeBudget::default(), jobs, stop: Stop::Never, interrupted }
}

impl SearchResult {
    fn outcome(&self, variant: Variant) -> ZooOutcome {
        if !variant.is_faulty() && self.found > 0 {
            ZooOutcome::FalsePositive
        } else if !self.problems.is_empty() {
            ZooOutcome::Failed
        } else if self.is_interrupted {
            ZooOutcome::Interrupted
        } else {
            match variant {
                Variant::Flawed | Variant::Bug { .. } if self.found < self.searches => ZooOutcome::Missed,
                Variant::Allowed { .. } if self.seen == 0 => ZooOutcome::NotSeen,
                Variant::Correct | Variant::Flawed | Variant::Bug { .. } | Variant::Allowed { .. } => {
                    ZooOutcome::Expected
                }
            }
        }
    }

    fn add_find(&mut self, seed: u64, verdict: &RunVerdict) {
        self.found += 1;
        self.seed.get_or_insert(seed);
        let checkers = verdict.checkers.iter().filter(|checker| checker.valid == Validity::Invalid);
        self.found_by.extend(checkers.map(|checker| checker.checker.clone()));
    }

    fn with_medians(mut self, seeds: Vec<u64>, times: Vec<Duration>) -> SearchResult {
        self.median_seeds = median(seeds);
        self.median_ms = median(times).map(|time| time.as_millis() as u64);
        self
    }
}

impl Subject {
    /// Every variant of these systems.
    pub fn all(systems: impl IntoIterator<Item = SystemInfo>) -> Vec<Subject> {
        let variants = |system: SystemInfo| {
            let bugs = system.bugs.iter().map(|bug| Variant::Bug { bug: bug.name, found_in: bug.found_in });
            let behaviours = system
                .allowed_behaviours
                .iter()
                .map(|behaviour| Variant::Allowed { behaviour: behaviour.name });
            let itself = if system.flaw.is_some() { Variant::Flawed } else { Variant::Correct };
            let all = std::iter::once(itself).chain(bugs).chain(behaviours);
            all.map(move |variant| Subject { system, variant, black_box: false })
        };
        systems.into_iter().flat_map(variants).collect()
    }

    /// Whether a run has found a bug. For a black box, a crash or a failed recovery also counts.
    fn is_find(&self, verdict: &RunVerdict) -> bool {
        is_find(verdict) || self.black_box && verdict.valid == Validity::Invalid
    }

    fn shows_behaviour(&self, verdict: &RunVerdict) -> bool {
        verdict.allowed_behaviours.iter().any(|seen| self.variant.name() == Some(&seen.behaviour))
    }

    fn flags(&self) -> PlanFile {
        let file = PlanFile {
            version: 1,
            system: Some(self.system.name.to_owned()),
            black_box: self.black_box,
            ..PlanFile::default()
        };
        match self.variant {
            Variant::Correct | Variant::Flawed => file,
            Variant::Bug { bug, .. } => PlanFile { bugs: vec![bug.to_owned()], ..file },
            Variant::Allowed { behaviour } => PlanFile { behaviour: Some(behaviour.to_owned()), ..file },
        }
    }

    /// The plan of a seed in virtual time.
    pub fn plan(&self, seed: u64) -> Result<Plan, PlanError> {
        plan_of(seed, &self.flags())
    }

    /// The plan of a seed against real processes.
    pub fn live_plan(&self, seed: u64) -> Result<Plan, PlanError> {
        let request = Request::new(self.flags());
        if self.black_box {
            request.in_mode(Mode::Search).on(Environment::Processes, LOCAL_MACHINE).resolve(seed)
        } else {
            request.resolve(seed)
        }
    }

    /// Searches in virtual time. Where no violation is expected, one search runs all its seeds.
    pub fn simulate(&self, effort: &Effort, interrupted: &AtomicBool) -> Result<SearchResult, PlanError> {
        // An error in the plan affects every seed.
        self.plan(0)?;
        let is_faulty = self.variant.is_faulty();
        let (searches, most) =
            if is_faulty { (effort.searches, effort.seeds) } else { (1, effort.correct_seeds) };
        let mut search = SearchResult { searches, ..SearchResult::default() };
        let mut seeds = Vec::new();
        let mut times = Vec::new();
        let execute = |Turn { seed, .. }, ()| {
            let plan = self.plan(seed).expect("what is right for one seed is right for all");
            CheckedSeed { seed, verdict: check(&plan) }
        };
        for first in (0..search.searches).map(|number| number * APART) {
            let begun = Instant::now();
            let (mut ran, mut failures) = (0, Vec::new());
            campaign(first, most, effort.jobs, interrupted).run(
                |_| Some(()),
                execute,
                |_, sweep, run| {
                    let verdict = &run.verdict;
                    ran += 1;
                    search.seen += u64::from(self.shows_behaviour(verdict));
                    let has_failed = verdict.valid != Validity::Valid && !verdict.is_vacuous();
                    sweep.is_over |= has_failed && is_faulty && self.is_find(verdict);
                    failures.extend(has_failed.then_some(run));
                },
            );
            search.runs += ran;
            failures.order_by_key(|failure| failure.seed);
            let (invalid, others): (Vec<_>, Vec<_>) =
                failures.into_iter().partition(|failure| self.is_find(&failure.verdict));
            if let Some(failure) = invalid.first() {
                search.add_find(failure.seed, &failure.verdict);
                seeds.push(failure.seed - first + 1);
                times.push(begun.elapsed());
            }
            let problem =
                |failure: CheckedSeed| format!("seed {}: {}", failure.seed, failure.verdict.summary);
            let has_bug = is_faulty && !invalid.is_empty();
            // Ignore seeds after the first violation: which of them ran depends on thread timing.
            let last = match invalid.first() {
                Some(failure) if is_faulty => failure.seed,
                _ => u64::MAX,
            };
            let unexpected = others
                .into_iter()
                .filter(|failure| failure.seed < last && is_problem(&failure.verdict, has_bug));
            search.problems.extend(unexpected.map(problem));
            search.is_interrupted |= invalid.is_empty() && ran < most && interrupted.load(Ordering::Relaxed);
        }
        Ok(search.with_medians(seeds, times))
    }

    /// Searches against real processes; `None` where the bug shows in virtual time only. Each search is up to
    /// `effort.live` runs, or one run if no violation is expected.
    pub fn run_live(
        &self,
        effort: &Effort,
        settings: &Settings,
        interrupted: &AtomicBool,
    ) -> Result<Option<SearchResult>, PlanError> {
        if !self.black_box && matches!(self.variant, Variant::Bug { found_in: FoundIn::Sim, .. }) {
            return Ok(None);
        }
        let mut search = SearchResult { searches: effort.searches, ..SearchResult::default() };
        let mut runs = Vec::new();
        let mut times = Vec::new();
        // An error in the plan affects every seed.
        self.live_plan(0)?;
        let most = if self.variant.is_faulty() { effort.live } else { 1 };
        let execute = |turn: Turn, ()| {
            let plan = self.live_plan(turn.seed).expect("what is right for one seed is right for all");
            live(&plan, settings, &mut NoObserver, interrupted).map(|run| run.verdict)
        };
        for first in (0..search.searches).map(|number| number * effort.live + 1) {
            let begun = Instant::now();
            let sweeps = campaign(first, most, 1, interrupted).run(
                |_| Some(()),
                execute,
                |turn, sweep, run| {
                    search.runs += 1;
                    let verdict = match run {
                        Ok(verdict) => verdict,
                        Err(error) => return search.problems.push(error.to_string()),
                    };
                    search.seen += u64::from(self.shows_behaviour(&verdict));
                    if self.is_find(&verdict) {
                        search.add_find(turn.seed, &verdict);
                        runs.push(turn.number + 1);
                        times.push(begun.elapsed());
                        sweep.is_over = true;
                    } else if !interrupted.load(Ordering::Relaxed)
                        && is_problem(&verdict, self.variant.is_faulty())
                    {
                        search.problems.push(format!("seed {}: {}", turn.seed, verdict.summary));
                    }
                },
            );
            search.is_interrupted |= !sweeps[0].is_over && interrupted.load(Ordering::Relaxed);
        }
        Ok(Some(search.with_medians(runs, times)))
    }
}

#[cfg(test)]
mod tests {
    use rashomon_plan::registry;

    use rashomon_core::History;
    use rashomon_verdict::check::Limits;
    use rashomon_verdict::{CheckedRun, Facts, judge};

    use super::*;

    #[test]
    fn outcomes_follow_from_what_is_expected() {
        let bug = Variant::Bug { bug: "b", found_in: FoundIn::Live };
        let behaviour = Variant::Allowed { behaviour: "c" };
        let search =
            |found, seen| SearchResult { searches: 3, found, runs: 9, seen, ..SearchResult::default() };
        assert_eq!(search(0, 0).outcome(Variant::Correct), ZooOutcome::Expected);
        assert_eq!(search(1, 0).outcome(Variant::Correct), ZooOutcome::FalsePositive);
        assert_eq!(search(3, 0).outcome(Variant::Flawed), ZooOutcome::Expected);
        assert_eq!(search(0, 0).outcome(Variant::Flawed), ZooOutcome::Missed);
        assert_eq!(search(3, 0).outcome(bug), ZooOutcome::Expected);
        assert_eq!(search(2, 0).outcome(bug), ZooOutcome::Missed, "one search did not find it");
        assert_eq!(search(0, 1).outcome(behaviour), ZooOutcome::Expected);
        assert_eq!(search(0, 0).outcome(behaviour), ZooOutcome::NotSeen);
        assert_eq!(search(1, 5).outcome(behaviour), ZooOutcome::FalsePositive);
        let failed = SearchResult { problems: vec!["a node crashed".into()], ..search(3, 1) };
        assert_eq!(failed.outcome(bug), ZooOutcome::Failed);
        let interrupted = SearchResult { is_interrupted: true, ..search(0, 0) };
        assert_eq!(
            interrupted.outcome(bug),
            ZooOutcome::Interrupted,
            "not missed: the search was not complete"
        );
    }

    #[test]
    fn a_crash_is_more_than_a_system_that_does_not_recover() {
        let is_problem = |classes: &[Class], has_bug| {
            let mut record = rashomon_verdict::Record::new([].into());
            for class in classes {
                record.add_anomaly(
                    &class.to_string(),
                    *class,
                    rashomon_verdict::Failure::new(*class, "", "").anomaly,
                );
            }
            let facts = Facts { record, ..Facts::default() };
            let verdict =
                judge(&CheckedRun::in_memory(facts, History::default(), &[], Limits::default()), None);
            assert!(!is_find(&verdict));
            is_problem(&verdict, has_bug)
        };
        assert!(!is_problem(&[Class::Liveness], true));
        assert!(is_problem(&[Class::Liveness], false));
        assert!(is_problem(&[Class::Liveness, Class::Crash], true));
        assert!(!is_problem(&[], false), "a vacuous run");
    }

    #[test]
    fn a_subject_that_was_not_run_is_not_missed() {
        crate::register_systems();
        let system = registry::system("raft").unwrap().info;
        let subject = &Subject::all([system])[1];
        let examination = Examination::new(subject, None, None);
        assert_eq!(
            (examination.outcome, examination.outcome.valid()),
            (ZooOutcome::NotRun, Validity::Unknown)
        );
        let interrupted = subject.simulate(
            &Effort { seeds: 5, correct_seeds: 5, searches: 1, jobs: 1, live: 0 },
            &AtomicBool::new(true),
        );
        let examination = Examination::new(subject, Some(interrupted.unwrap()), None);
        assert_eq!(examination.outcome, ZooOutcome::Interrupted);
    }

    #[test]
    fn every_known_flaw_has_a_plan_that_can_be_run() {
        crate::register_systems();
        let flawed = Subject::all(registry::systems().iter().map(|entry| entry.info));
        let flawed: Vec<_> =
            flawed.into_iter().filter(|subject| subject.variant == Variant::Flawed).collect();
        assert!(flawed.iter().any(|subject| subject.system.name == "redlock"));
        for subject in flawed {
            let plan = Request::new(subject.flags()).resolve_or(1).unwrap();
            assert_eq!(plan.system.name, subject.system.name);
        }
    }
}

//! A sweep of simulated seeds as a test.

use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use rashomon_core::{AnySystem, Validity, Value};
use rashomon_plan::registry::ExternalChecker;
use rashomon_plan::{Mode, Plan, PlanFile, Request, System};
use rashomon_results::Shard;
use rashomon_run::progress::NoObserver;
use rashomon_run::{FinishedRun, RunError, Settings, TimeBudget, simulated};
use rashomon_workloads::WorkloadInfo;

use super::environment::{self, CurrentTest};
use super::model::{ModelChecker, ModelClients, ModelWorkload};
use super::validation::check_names;
use super::{TestError, TestOutcome};
use crate::shrink::sim::{Effort, Kept, NotShrunk, keep, shrink};
use crate::sweep::{Campaign, SeedResults, SeedRun, Seeds, Stop, SweepOutcome, Turn};

/// The name of a plan's text in errors.
const PLAN: &str = "the plan";

/// Begins a test of the system `S` in virtual time.
///
/// Each seed chooses its own cluster size, workload, load, latencies and faults, as in `rashomon sim`. A
/// value that you set with a method of [`Simulation`] is used for every seed instead.
///
/// ```
/// # use rashomon_search::testing as rashomon;
/// # use rashomon_systems::echo::Echo as Mine;
/// rashomon::simulate::<Mine>().nodes(3).rate(20).faults("pause,kill").seeds(0..3).assert_valid();
/// ```
pub fn simulate<S: rashomon_core::System>() -> Simulation {
    Simulation::of(&AnySystem::of::<S>())
}

/// The settings of a test in virtual time. Wrong ones are reported when it runs.
#[derive(Clone, Debug)]
#[must_use = "nothing is tested before `assert_valid` or `run`"]
pub struct Simulation {
    system: System,
    fields: PlanFile,
    plan: Option<String>,
    faults: Option<String>,
    seeds: Range<u64>,
    jobs: usize,
    shrink_attempts: u64,
    shrink_time: Option<Duration>,
    keeps_going: bool,
    allows_nondeterminism: bool,
    test: CurrentTest,
}

impl Simulation {
    /// Like [`simulate`], for a system that is given as a value instead of a type.
    #[doc(hidden)]
    pub fn of(system: &AnySystem) -> Simulation {
        Simulation {
            system: System::from(*system),
            fields: PlanFile { system: Some(system.info.name.to_owned()), ..PlanFile::default() },
            plan: None,
            faults: None,
            seeds: 0..100,
            jobs: std::thread::available_parallelism().map_or(1, usize::from),
            shrink_attempts: 500,
            shrink_time: None,
            keeps_going: false,
            allows_nondeterminism: false,
            test: CurrentTest::find(),
        }
    }

    /// Sets the seeds. Default: `0..100`. The variable `RASHOMON_SEED` replaces them by one seed.
    pub fn seeds(mut self, seeds: Range<u64>) -> Simulation {
        self.seeds = seeds;
        self
    }

    /// Sets the number of nodes, from 1 to 128.
    pub fn nodes(mut self, nodes: u16) -> Simulation {
        self.fields.nodes = Some(nodes);
        self
    }

    /// Selects one of the system's workloads.
    pub fn workload(mut self, name: &str) -> Simulation {
        self.fields.workload = Some(name.to_owned());
        self
    }

    /// Sets the operations per second over all clients; 0 is unlimited.
    pub fn rate(mut self, rate: u32) -> Simulation {
        self.fields.rate = Some(rate);
        self
    }

    /// Sets the number of concurrent clients.
    pub fn concurrency(mut self, clients: usize) -> Simulation {
        self.fields.concurrency = Some(clients);
        self
    }

    /// Sets for how much virtual time clients send requests in each run.
    pub fn time_limit(mut self, limit: Duration) -> Simulation {
        self.fields.time_limit = Some(limit);
        self
    }

    /// Sets the kinds of fault, as `--nemesis` does: `"partition,kill"`, `"all,-clock"` or `"none"`.
    pub fn faults(mut self, kinds: &str) -> Simulation {
        self.faults = Some(kinds.to_owned());
        self
    }

    /// Adds a scenario that follows the faults, or `"all"` or `"none"`.
    pub fn scenario(mut self, name: &str) -> Simulation {
        self.fields.scenarios.push(name.to_owned());
        self
    }

    /// Sets an option of the system to a number or a name. Times are in milliseconds.
    pub fn option(mut self, name: &str, value: impl Into<Value>) -> Simulation {
        self.fields.options.insert(name.to_owned(), value.into());
        self
    }

    /// Enables a seeded bug of the system.
    pub fn bug(mut self, name: &str) -> Simulation {
        self.fields.bugs.push(name.to_owned());
        self
    }

    /// Uses the text of a plan file, in TOML or JSON. The other methods override it, and so do the seeds.
    pub fn plan(mut self, text: &str) -> Simulation {
        self.plan = Some(text.to_owned());
        self
    }

    /// Adds a workload, which the system must list in its `workloads`.
    pub fn with_workload(mut self, workload: WorkloadInfo) -> Simulation {
        self.system.own_workloads.push(workload);
        self
    }

    /// Adds a checker, which an added workload must list in its `checkers`.
    pub fn with_checker(mut self, checker: ExternalChecker) -> Simulation {
        self.system.own_checkers.push(checker);
        self
    }

    /// Runs the operations of a model in place of the system's workloads, and checks them against it.
    pub fn with_model<M: ModelWorkload>(mut self) -> Simulation {
        self.system.workloads = vec![ModelClients::<M>::INFO.name.to_owned()];
        self.with_workload(ModelClients::<M>::INFO).with_checker(ModelChecker::<M>::INFO)
    }

    /// Sets the folder for reports. Default: `target/rashomon/NAME`, with the name of the test.
    pub fn out(mut self, folder: impl Into<PathBuf>) -> Simulation {
        self.test.out = folder.into();
        self
    }

    /// Runs all seeds, also after a failure.
    pub fn keep_going(mut self) -> Simulation {
        self.keeps_going = true;
        self
    }

    /// Sets how many runs may be tried to shrink each kind of violation. Default: 500. Zero turns shrinking
    /// off.
    pub fn shrink_attempts(mut self, attempts: u64) -> Simulation {
        self.shrink_attempts = attempts;
        self
    }

    /// Also limits shrinking by real time. Its result then depends on the speed of the machine.
    pub fn shrink_time(mut self, time: Duration) -> Simulation {
        self.shrink_time = Some(time);
        self
    }

    /// Sets how many seeds run at a time, at least one. Default: one per core.
    pub fn jobs(mut self, jobs: usize) -> Simulation {
        self.jobs = jobs.max(1);
        self
    }

    /// Lets the test pass although two runs of one seed differ. Its failures may then not repeat.
    pub fn allow_nondeterminism(mut self) -> Simulation {
        self.allows_nondeterminism = true;
        self
    }

    /// Runs the test, and panics unless it is valid.
    ///
    /// The message has the anomaly, the shrunk faults, the path of the report and the command that repeats
    /// the seed. An unknown verdict and a wrong setting panic too.
    #[track_caller]
    pub fn assert_valid(&self) {
        match self.run() {
            Ok(outcome) => {
                outcome.assert_valid();
                // Print a valid outcome too, since it lists what was not tested.
                print!("{outcome}");
            }
            Err(error) => panic!("{error}"),
        }
    }

    /// Runs the test and returns its verdict, or the reason why it has none.
    pub fn run(&self) -> Result<TestOutcome, TestError> {
        let begun = Instant::now();
        check_names(&self.system)?;
        let seeds = environment::seeds(&self.seeds)?;
        let request = self.request()?;
        let first = request.resolve(*seeds.start())?;
        let campaign = Campaign {
            systems: vec![Seeds::new(*seeds.start(), Some(seeds.end() - seeds.start() + 1))],
            budget: TimeBudget::default(),
            jobs: self.jobs,
            stop: if self.keeps_going { Stop::Never } else { Stop::AtFailure },
            interrupted: &AtomicBool::new(false),
        };
        let (mut results, mut failure) = (SeedResults::default(), None);
        let mut sweeps = campaign.run(
            Some,
            |_, turn| self.run_seed(&request, turn),
            |_, sweep, run| match run {
                Ok(run) => results.add(sweep, run),
                Err(error) => {
                    failure.get_or_insert(error);
                    sweep.is_over = true;
                }
            },
        );
        if let Some(error) = failure {
            return Err(error);
        }
        let info = rashomon_run::info(&first).timed(begun.elapsed());
        let shrink = |plan: &Plan, settings: &Settings, run| self.shrink(plan, settings, run);
        let mut sweep =
            results.conclude(sweeps.remove(0), info, Shard::WHOLE, self.allows_nondeterminism, &shrink)?;
        if sweep.suite.valid == Validity::Unknown && sweep.difference.is_none() {
            self.keep_unknown(&request, &mut sweep)?;
        }
        Ok(TestOutcome::of_sweep(&sweep)?)
    }

    fn request(&self) -> Result<Request, TestError> {
        let mut request = Request::new(self.fields.clone());
        if let Some(text) = &self.plan {
            let file = rashomon_plan::parse(PLAN, text)?;
            if file.black_box {
                return Err(TestError::Usage("a test cannot use `black-box`".to_owned()));
            }
            request = request.with_file(file, PLAN, text);
        }
        let kinds = self.faults.as_ref().map(|text| rashomon_plan::parse_kinds(text, &[])).transpose();
        let kinds = kinds.map_err(|error| TestError::Usage(error.to_string()))?;
        Ok(request
            .with_faults(kinds, None)
            .with_system(Some(Arc::new(self.system.clone())))
            .in_mode(Mode::Sweep))
    }

    fn run_seed(&self, request: &Request, Turn { seed, number, .. }: Turn) -> Result<SeedRun, TestError> {
        let wrong = |error| TestError::Usage(format!("seed {seed}: {}", TestError::from(error)));
        let plan = request.resolve(seed).map_err(wrong)?;
        let run = AssertUnwindSafe(|| SeedRun::new(plan, self.test.settings(seed), number == 0));
        catch_unwind(run).map_err(|_| TestError::Panic(self.test.settings(seed).command.to_string()))
    }

    fn shrink(&self, plan: &Plan, settings: &Settings, original: FinishedRun) -> Result<Kept, RunError> {
        let schedule = if self.shrink_attempts == 0 || self.shrink_time == Some(Duration::ZERO) {
            Err(NotShrunk::Disabled)
        } else {
            let effort = Effort { jobs: self.jobs, attempts: self.shrink_attempts, time: self.shrink_time };
            shrink(plan, &settings.command, &effort, &AtomicBool::new(false), &|_| {})
        };
        keep(plan, original, schedule, settings, |_| settings.command.clone())
    }

    /// Writes the report of one of the runs that have made the sweep unknown.
    fn keep_unknown(&self, request: &Request, sweep: &mut SweepOutcome) -> Result<(), TestError> {
        let unknown = sweep.suite.cases.iter_mut().filter(|case| case.valid == Validity::Unknown);
        let Some(case) = unknown.min_by_key(|case| case.vacuous) else { return Ok(()) };
        let seed = case.info.seed.expect("each case is a seed");
        let never = AtomicBool::new(false);
        let run = match simulated(&request.resolve(seed)?, &self.test.settings(seed), &mut NoObserver, &never)
        {
            // A system that does not start has no report. Its test case already gives the reason and the
            // seed.
            Err(RunError::Start { .. }) => return Ok(()),
            result => result?,
        };
        case.info.run.clone_from(&run.verdict.info.run);
        sweep.kept.push(Kept::unshrunk(run, NotShrunk::Disabled));
        Ok(())
    }
}

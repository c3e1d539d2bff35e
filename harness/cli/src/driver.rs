//! Runs plans for every command: prepares the process, builds the settings, and schedules the runs.

use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use rashomon_core::FabricKind;
use rashomon_plan::{Environment, Plan};
use rashomon_results::{Case, CommandLine, Note, NoteKind, RunInfo, Status, Suite};
use rashomon_run::progress::{NoObserver, Observer};
use rashomon_run::{FinishedRun, RunError, Settings, TimeBudget};
use rashomon_search::side_by_side;
use rashomon_search::sweep::{Campaign, Seeds, Stop};

use crate::exit::{CommandError, Exit, fail};
use crate::kubernetes::REPEAT_WITH;
use crate::output::flags::OutputArguments;
use crate::output::{ending, progress};

#[derive(Clone)]
pub(crate) struct Driver {
    /// The settings that all runs share.
    pub(crate) shared: Settings,
    /// The first Ctrl-C sets this flag, so that runs shut down cleanly. The second one ends the program.
    pub(crate) interrupted: Arc<AtomicBool>,
    /// The flags of the [parts](Driver::part), which Ctrl-C sets too.
    parts: Arc<Mutex<Vec<Arc<AtomicBool>>>>,
    environment: Environment,
    system_version: Option<String>,
    jobs: usize,
    is_exclusive: bool,
    begun: Instant,
}

impl Driver {
    /// Prepares this process for runs like `plans`, one at a time.
    ///
    /// Call it once, before any thread starts: the `tun` network and disks may need a user namespace.
    pub(crate) fn start<'a>(
        environment: Environment,
        plans: impl IntoIterator<Item = &'a Plan>,
        out: &Path,
    ) -> Result<Driver, CommandError> {
        let plans: Vec<&Plan> = plans.into_iter().collect();
        if environment == Environment::Processes && plans.iter().any(|plan| plan.fabric == FabricKind::Tun) {
            rashomon_live::acquire_tun().map_err(|error| {
                CommandError::harness(&format!("--fabric tun does not work here: {error}"))
            })?;
        }
        for plan in &plans {
            if plan.system.kind.is_program() && environment == Environment::Simulation {
                rashomon_run::check_simulation(plan).map_err(|reason| {
                    CommandError::usage(&format!("programs cannot be simulated on this machine: {reason}"))
                })?;
            } else if plan.system.kind.is_program() && !plan.is_exclusive() {
                rashomon_live::acquire_disk(plan.disk).map_err(|error| CommandError::harness(&error))?;
            }
        }
        let interrupted = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&interrupted);
        let parts: Arc<Mutex<Vec<Arc<AtomicBool>>>> = Arc::default();
        let flags_of_parts = Arc::clone(&parts);
        ctrlc::set_handler(move || {
            if flag.swap(true, Ordering::Relaxed) {
                progress::clear_before_exit();
                ending::finish(fail(Exit::Harness, &"interrupted twice"));
                std::process::exit(255);
            }
            for flag in flags_of_parts.lock().unwrap_or_else(PoisonError::into_inner).iter() {
                flag.store(true, Ordering::Relaxed);
            }
        })
        .map_err(|error| CommandError::harness(&error))?;
        let shared = Settings {
            out: out.to_owned(),
            executable: PathBuf::from("/proc/self/exe"),
            system_version: env!("CARGO_PKG_VERSION").to_owned(),
            ..Settings::default()
        };
        let is_exclusive = plans.iter().any(|plan| plan.is_exclusive());
        Ok(Driver {
            shared,
            interrupted,
            parts,
            environment,
            system_version: None,
            jobs: 1,
            is_exclusive,
            begun: Instant::now(),
        })
    }

    /// Like [`Driver::start`], for a command that has the usual output flags and tests one system.
    pub(crate) fn for_plan(
        environment: Environment,
        plan: &Plan,
        output: &OutputArguments,
    ) -> Result<Driver, CommandError> {
        Driver::for_plans(environment, [plan], output)
    }

    /// Like [`Driver::for_plan`], with a plan of each system.
    pub(crate) fn for_plans<'a>(
        environment: Environment,
        plans: impl IntoIterator<Item = &'a Plan>,
        output: &OutputArguments,
    ) -> Result<Driver, CommandError> {
        let driver = Driver::start(environment, plans, &output.out)?;
        Ok(Driver { system_version: output.system_version.clone(), ..driver })
    }

    /// A driver for a part of the work. That part can interrupt its own runs without ending the others.
    pub(crate) fn part(&self, budget: TimeBudget, jobs: usize) -> Driver {
        let mut parts = self.parts.lock().unwrap_or_else(PoisonError::into_inner);
        let interrupted = Arc::new(AtomicBool::new(self.is_interrupted()));
        parts.push(Arc::clone(&interrupted));
        Driver { shared: Settings { budget, ..self.shared.clone() }, interrupted, jobs, ..self.clone() }
    }

    /// A driver for the part of a search that is simulated. Ctrl-C ends it too.
    pub(crate) fn simulating(&self, budget: TimeBudget, jobs: usize) -> Driver {
        let shared = Settings { budget, ..self.shared.clone() };
        Driver { shared, environment: Environment::Simulation, jobs, ..self.clone() }
    }

    /// Calls `work` with a flag that is set after Ctrl-C, or when the budget has time only for the report.
    pub(crate) fn with_alarm<T>(&self, work: impl FnOnce(&AtomicBool) -> T) -> T {
        const POLL: Duration = Duration::from_millis(20);
        let alarm = &AtomicBool::new(false);
        std::thread::scope(|scope| {
            // Dropping the sender wakes the thread.
            let (_working, ended) = channel::<()>();
            scope.spawn(move || {
                let is_due = || {
                    self.is_interrupted() || self.shared.budget.left_before_report() == Some(Duration::ZERO)
                };
                while !is_due() && ended.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {}
                alarm.store(true, Ordering::Relaxed);
            });
            work(alarm)
        })
    }

    /// Allows this many runs at a time, unless all runs use the same cluster.
    pub(crate) fn with_jobs(self, jobs: usize) -> Driver {
        Driver { jobs: if self.is_exclusive { 1 } else { jobs }, ..self }
    }

    pub(crate) fn jobs(&self) -> usize {
        self.jobs
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.begun.elapsed()
    }

    pub(crate) fn is_interrupted(&self) -> bool {
        self.interrupted.load(Ordering::Relaxed)
    }

    /// The version for results: that of `--system-version`, of the program under test, or of Rashomon.
    pub(crate) fn version(&self, plan: &Plan) -> String {
        let version = self.system_version.clone().or_else(|| plan.system.version());
        version.unwrap_or_else(|| self.shared.system_version.clone())
    }

    /// The settings for one run of `plan`. `command` is recorded as the command that repeats the run.
    pub(crate) fn settings(&self, plan: &Plan, command: &CommandLine) -> Settings {
        // A simulation must not depend on the wall clock.
        let is_simulated = self.environment == Environment::Simulation;
        Settings {
            budget: if is_simulated { TimeBudget::default() } else { self.shared.budget.clone() },
            command: self.repeating(plan, command),
            system_version: self.version(plan),
            ..self.shared.clone()
        }
    }

    /// Appends `--no-known` to `command` if these runs ignore the `[[known]]` entries of the system file.
    /// Without the flag, repeating a run could give another verdict. The same holds for `--kubernetes`.
    pub(crate) fn repeating(&self, plan: &Plan, command: &CommandLine) -> CommandLine {
        let has_flag = matches!(command.verb(), Some("test" | "explore" | "sim"));
        let ignores_entries = !plan.system.declared.known.is_empty() && !self.shared.use_known;
        let place = std::env::var(REPEAT_WITH).ok().and_then(|flags| CommandLine::parse(&flags));
        command
            .clone()
            .with_switch("--no-known", has_flag && ignores_entries)
            .followed_by(&place.unwrap_or_default())
    }

    /// Runs one plan, and writes its folder. Only real processes show their progress to `observer`.
    pub(crate) fn run(
        &self,
        plan: &Plan,
        command: &CommandLine,
        observer: &mut dyn Observer,
    ) -> Result<FinishedRun, RunError> {
        let settings = &self.settings(plan, command);
        match self.environment {
            Environment::Simulation => {
                rashomon_run::simulated(plan, settings, &mut NoObserver, &self.interrupted)
            }
            Environment::Processes | Environment::VirtualHost => {
                rashomon_run::live(plan, settings, observer, &self.interrupted)
            }
        }
    }

    /// The case of a run whose system did not start.
    pub(crate) fn not_started(&self, name: &str, plan: &Plan, command: &CommandLine, reason: String) -> Case {
        let mut case = Case::new(name, &rashomon_run::not_run(plan, reason));
        case.info.command = Some(self.repeating(plan, command).to_string());
        case
    }

    /// Calls [`side_by_side`] with the jobs of this command. No item starts after Ctrl-C.
    pub(crate) fn for_each<T, R>(
        &self,
        items: impl Iterator<Item = T> + Send,
        work: impl Fn(T) -> R + Sync,
        collect: impl FnMut(R) -> ControlFlow<()> + Send,
    ) {
        side_by_side(items, self.jobs, &self.interrupted, work, collect);
    }

    /// A series with the budget and the jobs of this command. No run begins after Ctrl-C.
    pub(crate) fn campaign(&self, systems: Vec<Seeds>, stop: Stop) -> Campaign<'_> {
        let budget = self.shared.budget.clone();
        Campaign { systems, budget, jobs: self.jobs, stop, interrupted: &self.interrupted }
    }

    /// Says if the budget had no time for all the runs that the user has `asked` for, and if the command has
    /// exceeded it for a reason that no run has noted.
    pub(crate) fn add_budget_notes(&self, suite: &mut Suite, asked: Option<u64>) {
        let ran = suite.cases.len() as u64;
        if let Some(asked) = asked.filter(|asked| ran < *asked && suite.status <= Status::Known) {
            let text = format!("the --budget had time for {ran} of {asked} runs");
            suite.notes.push(Note::new(NoteKind::Scope, text));
        }
        if let Some(seconds) = self.shared.budget.seconds_over()
            && suite.notes.iter().all(|note| note.kind != NoteKind::Budget)
        {
            let text = format!("{seconds} s over the --budget, to finish the last run and its report");
            suite.notes.push(Note::new(NoteKind::Budget, text));
        }
    }

    /// Describes all runs so far. `command` repeats them.
    pub(crate) fn suite_info(&self, first: &Plan, command: &CommandLine) -> RunInfo {
        RunInfo {
            run: Some(self.shared.out.display().to_string()),
            command: Some(self.repeating(first, command).to_string()),
            system_version: Some(self.version(first)),
            plan_hash: None,
            ..rashomon_run::info(first).timed(self.elapsed())
        }
    }
}

//! One run, from creating its folder to writing its report, against processes or simulated.

mod notes;
mod outside;
#[cfg(feature = "live")]
pub(crate) mod processes;
mod scripted;
mod settings;
mod simulated;
mod watchdog;
mod world;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Connections, History, Invariant, NodeId, NodeNames, Roles, Stalls, Time, Value, WorldError,
};
use rashomon_plan::schedule::Schedule;
use rashomon_plan::{Nemesis, Plan, secrets};
use rashomon_report::index;
use rashomon_results::measurement::Recovery;
use rashomon_results::terminal::Shown;
use rashomon_results::trials::TrialStatus;
use rashomon_results::{Note, RunFolder, RunInfo, RunVerdict, StoreError, UntestedFault};
use rashomon_verdict::starvation;
use rashomon_verdict::{CheckedRun, Commands, Facts, Incident, Record, Rules, judge, without_facts};
use rashomon_workloads::Workload;
use thiserror::Error;

use crate::budget::{LAST_REQUESTS, wrap_up};
use crate::interpreter::shell::language::SCRIPT_FILE;
use crate::interpreter::{Files, Interpreter, InterpreterError, Options, Shell, StateRecorder};
use crate::progress::{Event, Observer, Phase};
use crate::trace::{RunTrace, TraceGuard, ViolationMarker};
pub use scripted::{ScriptedRun, Transcript, simulate_script};
pub use settings::Settings;
pub use simulated::{
    SimulatedRun, in_memory, in_wrapped_simulation, scheduled, scheduled_in, seeded, simulate, simulated,
    start_simulation,
};
pub use watchdog::before_stuck_exit;
pub use world::{Finished, RunWorld};

/// The result of a run.
#[derive(Debug)]
pub struct FinishedRun {
    /// The run's folder.
    pub folder: RunFolder,
    /// The plan as stored in the folder, with the command that repeats it.
    pub plan: Value,
    /// The verdict.
    pub verdict: RunVerdict,
    /// The history, read back from the folder. For a very long history, only the operations around its
    /// anomalies.
    pub history: History,
    /// The error that stopped the harness before the end of the run, if any.
    pub failure: Option<InterpreterError>,
    /// The facts from which the verdict follows.
    pub facts: Facts,
}

impl FinishedRun {
    /// Calls `render` with the parts of this run that the terminal shows.
    pub fn render(&self, render: impl FnOnce(&Shown<'_>) -> String) -> String {
        let shrunk = self.folder.shrunk().ok().flatten();
        render(&Shown {
            verdict: &self.verdict,
            plan: Some(&self.plan),
            history: Some(&self.history),
            shrunk: shrunk.as_ref(),
            report: Some(&self.folder.report_file()),
        })
    }

    /// Adds a note to the facts, the verdict and the report.
    pub fn add_note(&mut self, note: Note) -> Result<(), StoreError> {
        self.facts.notes.push(note.clone());
        self.verdict.notes.push(note);
        self.write_verdict()?;
        self.write_reports()
    }

    /// Writes the results of the run, and adds it to the index of runs.
    fn publish(&self, settings: &Settings) -> Result<(), StoreError> {
        self.write_verdict()?;
        if settings.host.is_real() {
            self.write_reports()?;
            index::write(&settings.out)?;
        }
        Ok(())
    }

    /// Writes the verdict with its facts.
    fn write_verdict(&self) -> Result<(), StoreError> {
        self.folder.write_facts(&self.facts)?;
        self.folder.write_verdict(&self.verdict)
    }

    fn write_reports(&self) -> Result<(), StoreError> {
        #[cfg(feature = "live")]
        self.folder.write_junit(&self.verdict)?;
        rashomon_report::write_with(&self.folder, &self.verdict, Some(&self.history))
    }

    /// The time that the system needed to start and warm up, before the first trial.
    pub(crate) fn start_time(&self) -> Duration {
        self.verdict.totals.start.since(Time::ZERO)
    }

    /// The time that another run like this one needs apart from its faults.
    pub fn overhead(&self) -> Duration {
        let RunVerdict { totals, recoveries, .. } = &self.verdict;
        let recovery = recoveries.iter().filter_map(Recovery::length).max().unwrap_or_default();
        let length = totals.duration.since(Time::ZERO);
        self.start_time() + recovery + LAST_REQUESTS + totals.settle.since(Time::ZERO) + wrap_up(length)
    }
}

/// Why a run has no outcome.
#[derive(Debug, Error)]
pub enum RunError {
    /// The run's folder cannot be written or read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The system did not start. The output of its nodes is in the folder.
    #[error("the system did not start: {}\nits output is in {}", names.apply(&source.to_string()), folder.display())]
    Start {
        /// The names of the nodes.
        names: NodeNames,
        /// The cause.
        source: WorldError,
        /// The folder with the nodes' output.
        folder: PathBuf,
    },
    /// Another run is using the same pods, or the cluster does not grant their Lease.
    #[error("{0}")]
    Lease(String),
    /// The world may have caused a failure of the system, so the run has no verdict.
    #[error("{source}\nthe run has no verdict; its output is in {}", folder.display())]
    World {
        /// The cause.
        source: WorldError,
        /// The folder with the nodes' output.
        folder: PathBuf,
    },
    /// The system started, but no request succeeded before the first fault.
    #[error("{reason}\nthe whole output is in {}", folder.display())]
    NoService {
        /// The last request, its error and the output around it.
        reason: String,
        /// The folder with the output of nodes and clients.
        folder: PathBuf,
    },
    /// The run has ended before its first write, for a reason that later runs would have too, such as old
    /// data.
    #[error("{reason}\nthe whole output is in {}", folder.display())]
    Refused {
        /// The reason, with advice.
        reason: String,
        /// The folder of the run.
        folder: PathBuf,
    },
}

impl RunError {
    /// Whether the error ends a series of runs, even if earlier runs have started.
    pub fn is_lasting(&self) -> bool {
        matches!(self, RunError::Refused { .. })
    }

    /// Whether the description of the system is wrong. Otherwise the harness or the machine has failed.
    pub fn is_usage(&self) -> bool {
        matches!(
            self,
            RunError::NoService { .. }
                | RunError::Refused { .. }
                | RunError::Lease(_)
                | RunError::Start { source: WorldError::Node { .. }, .. }
                | RunError::World { source: WorldError::Node { .. }, .. }
        )
    }
}

/// Where the operations and faults of a run come from.
#[derive(Clone, Copy, Debug)]
pub enum Source<'a> {
    /// They are generated from a plan and its seed.
    Plan(&'a Plan),
    /// They are listed in a schedule.
    Schedule(&'a Schedule),
}

impl Source<'_> {
    /// The plan to store in the run's folder.
    fn plan(&self) -> &Plan {
        match self {
            Source::Plan(plan) => plan,
            Source::Schedule(schedule) => &schedule.plan,
        }
    }

    /// The parts of the run's description that follow from the source.
    fn info(&self) -> RunInfo {
        match self {
            Source::Plan(plan) => info(plan),
            Source::Schedule(schedule) => {
                RunInfo { plan_hash: Some(schedule.hash()), ..info(&schedule.plan) }
            }
        }
    }

    /// The plan for the interpreter, which includes the faults of a schedule.
    fn interpreter_plan(&self) -> Plan {
        match self {
            Source::Plan(plan) => (*plan).clone(),
            Source::Schedule(schedule) => schedule.script(),
        }
    }

    /// The workload, which replays the operations of a schedule if there is one.
    fn workload(&self, generated: Box<dyn Workload>) -> Box<dyn Workload> {
        match self {
            Source::Schedule(schedule) if !schedule.generated => Box::new(schedule.workload(generated)),
            Source::Plan(_) | Source::Schedule(_) => generated,
        }
    }

    /// The clients of a schedule that lists its operations.
    fn replaying(&self) -> Option<Vec<(u64, NodeId)>> {
        match self {
            Source::Schedule(schedule) if !schedule.generated => Some(schedule.clients()),
            Source::Plan(_) | Source::Schedule(_) => None,
        }
    }
}

/// The workload of a run and its checks.
pub(crate) struct Subject {
    /// The invariants of the system.
    invariants: Vec<Invariant<AnyProbe>>,
    /// The workload.
    clients: Box<dyn Workload>,
    /// The names of the checkers.
    checkers: &'static [&'static str],
    /// The fraction of operations that must succeed, if there is one.
    availability: Option<f64>,
    /// The check and the model of a custom workload.
    commands: Option<Box<dyn Commands>>,
    /// How many control runs may follow if this run is inconclusive. Only real processes have control runs.
    repeats: u8,
    /// The shell that supplies the operations and faults, if there is one.
    shell: Option<Shell>,
}

/// The command that repeats the run in this folder.
fn command(settings: &Settings, plan: &Plan, folder: &RunFolder, has_shell: bool) -> String {
    if !has_shell {
        return settings.command_for(plan.selected_trials()).unwrap_or_else(|| settings.command.clone());
    }
    let script = folder.path().join(SCRIPT_FILE).display().to_string();
    format!("{} < {}", settings.command, shlex::try_quote(&script).unwrap_or_default())
}

impl Subject {
    /// What a run of this plan is checked against.
    fn rules(&self, plan: &Plan, settings: &Settings) -> Rules {
        let mut rules = Rules::of(plan, self.checkers, &self.invariants);
        rules.guarantees.availability = self.availability;
        rules.guarantees.is_control_run = settings.is_control_run;
        rules.known = settings.known(plan);
        rules
    }

    /// The plan's workload and checks. Recovery and timing invariants need a simulation; timing invariants
    /// also need a plan without timing faults.
    fn of(plan: &Plan, is_simulated: bool) -> Subject {
        let timely = is_simulated && plan.has_timely_nodes();
        let mut invariants = plan.system.invariants();
        invariants.retain(|invariant| {
            (timely || !invariant.needs_timely_nodes) && (is_simulated || !invariant.needs_recovery())
        });
        let workload = plan.system.workload(&plan.workload).expect("a plan names a workload that exists");
        let mut clients = (workload.make)();
        if let Some(input) = &plan.input {
            clients
                .set_input(&input.text)
                .and_then(Result::ok)
                .expect("the input of a plan fits its workload");
        }
        if plan.system.kind.is_program() {
            clients.test_storage();
            clients.track_backlog();
        }
        // The `settle` time of a reference system is known to be long enough.
        if plan.system.kind.is_black_box() && !plan.system.kind.is_reference_as_black_box() {
            clients.allow_lag();
        }
        let checkers = if plan.may_lose_writes() {
            rashomon_plan::registry::allowing_rollbacks(workload.checkers, plan.nodes)
                .unwrap_or(workload.checkers)
        } else {
            plan.lock_checkers(workload.checkers).unwrap_or(workload.checkers)
        };
        Subject { invariants, clients, checkers, availability: None, commands: None, repeats: 0, shell: None }
    }
}

/// What is known about a run when its nodes have ended.
struct Performed {
    /// The plan. After a shell session, it contains the faults that the user has typed.
    plan: Plan,
    stored_plan: Value,
    facts: Facts,
    failure: Option<InterpreterError>,
    trace: TraceGuard,
}

/// Runs `source` in the world that `start` creates, and ends that world.
fn perform(
    source: Source<'_>,
    subject: Subject,
    folder: &RunFolder,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
    start: impl FnOnce(&Path, &RunTrace) -> Result<Box<dyn RunWorld>, WorldError>,
) -> Result<Performed, RunError> {
    let mut plan = source.interpreter_plan();
    let mut rules = subject.rules(&plan, settings);
    let Subject { invariants, clients, mut shell, .. } = subject;
    let command = command(settings, &plan, folder, shell.is_some());
    let mut stored_plan = write_plan(source.plan(), &command, folder)?;
    #[cfg(feature = "live")]
    rashomon_plan::system_files::portable::store(&plan, folder)?;
    let trace = RunTrace::start(folder, !settings.no_trace, shell.is_some())?;
    let observer = &mut ViolationMarker::new(observer, &trace.0);
    let mut sink = Files::create(folder, &rules.origin(&plan), trace.0.clone())?;
    if let Some(shell) = &mut shell {
        shell.trace = Some(trace.0.clone());
    }

    observer.event(&Event::Phase(Phase::Starting));
    let names = &plan.system.names();
    let mut world = start(folder.path(), &trace.0).map_err(|source| RunError::Start {
        names: names.clone(),
        source,
        folder: folder.path().to_owned(),
    })?;
    folder.write_names(names)?;
    if let Some(search) = &settings.search {
        search.observe_fixed_path(outside::fixed_path(world.as_ref(), folder.path()));
    }
    let node_roles =
        Roles::assign(&plan.system.roles, world.nodes()).expect("a plan has enough nodes for every role");
    sink.state = StateRecorder::of(&plan, world.nodes());
    let mut clients = source.workload(clients);
    let mut stand_in = world.background().ok().map(|world| world.stand_in());
    let options = Options {
        invariants,
        replaying: source.replaying(),
        is_by_hand: shell.is_some(),
        stand_in: stand_in.as_mut().map(|world| world.as_mut() as _),
        recorded_faults: world.take_recorded_faults(),
        budget: settings.budget.clone(),
        search: settings.search.clone(),
        rules: Some(&rules),
    };
    let (mut record, failure) =
        Interpreter::new(world.as_mut(), clients.as_mut(), &plan, &mut sink, observer, interrupted, options)
            .run(shell.as_mut());
    let state = std::mem::take(&mut sink.state).finish();
    drop((sink, stand_in));
    if let Some(Shell { script, .. }) = shell {
        // Store the typed faults in the plan. The choice of checkers depends on them, since a system may be
        // allowed to lose writes in a power failure.
        folder.write_result(SCRIPT_FILE, &secrets::redact(&script))?;
        plan = with_injected_faults(plan, &record, folder)?;
        stored_plan = write_plan(&plan, &command, folder)?;
        rules.kinds = Vec::from_iter(plan.kinds());
        if plan.custom_workload().is_none() {
            rules = Subject::of(&plan, false).rules(&plan, settings);
        }
    }
    if !state.is_empty() {
        folder.write_state(state)?;
    }
    if let Some((name, text)) = clients.result_file() {
        folder.write_result(name, &text)?;
    }
    world.check().map_err(|source| RunError::World { source, folder: folder.path().to_owned() })?;
    check_start(failure.as_ref(), &plan, &record, world.as_mut(), folder.path())?;

    rules.add_custom_faults(&record);
    record.untested = untested_faults(&plan, &mut record, world.as_mut(), folder.path());
    record.notes.extend(notes::unconfirmed_starts(&plan, world.unconfirmed_starts()));
    record
        .incidents
        .extend(notes::missed_points(&plan, &record).map(|missed| (record.totals.duration, missed)));
    record.connections = world.connections().map_or_default(Connections::opened);
    world.take_node_logs().iter().try_for_each(|(node, entries)| folder.write_node_log(*node, entries))?;

    observer.event(&Event::Phase(Phase::Stopping));
    let finished = world.finish();
    world.add_facts(&mut record);
    drop(world);
    if let Some(program) = plan.system.kind.external() {
        record.notes.extend(program.unused_keys(&plan.workload));
    }
    record_end(finished, &node_roles, folder, &mut record)?;
    // The messages of pods and hosts do not pass the harness.
    record.messages.take_if(|_| plan.is_exclusive());
    notes::little_tested(&plan, &mut record);
    let info = RunInfo {
        command: Some(command),
        system_version: Some(settings.system_version.clone()),
        ..notes::with_seeded_bugs(source.info(), &plan)
    };
    let trials: BTreeSet<&String> = record.trials.iter().map(|trial| &trial.name).collect();
    let with_command = |name: &String| Some((name.clone(), settings.trial_command(&plan, folder, name)?));
    let trial_commands = trials.into_iter().filter_map(with_command).collect();
    let facts =
        Facts { info, rules, record, trial_commands, retry: settings.retry(&plan), ..Facts::default() };
    // The verdict names a limit that has ended the run, and decides the exit code.
    let failure = failure.filter(|error| !matches!(error, InterpreterError::BeyondLimit(_)));
    Ok(Performed { plan, stored_plan, facts, failure, trace })
}

/// Returns an error if this failure of the interpreter leaves the run without a verdict.
fn check_start(
    failure: Option<&InterpreterError>,
    plan: &Plan,
    record: &Record,
    world: &mut dyn RunWorld,
    folder: &Path,
) -> Result<(), RunError> {
    let folder = folder.to_owned();
    match failure {
        Some(InterpreterError::OldData(reason)) => {
            Err(RunError::Refused { reason: notes::with_advice(plan, reason), folder })
        }
        Some(InterpreterError::NoService(reason)) => {
            let mut reason = reason.clone();
            if starvation::is_starved(&record.stalls, Time::ZERO..world.now()) {
                reason += "\nStalls of the machine took more than half of the time, which may matter.";
            }
            Err(RunError::NoService {
                reason: notes::with_advice(plan, &world.explain_no_service(reason)),
                folder,
            })
        }
        Some(InterpreterError::World(_) | InterpreterError::Store(_) | InterpreterError::BeyondLimit(_))
        | None => Ok(()),
    }
}

/// Runs `source` in the world that `start` creates, checks the history, and writes the results to `folder`.
fn execute(
    source: Source<'_>,
    mut subject: Subject,
    folder: RunFolder,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
    start: impl FnOnce(&Path, &RunTrace) -> Result<Box<dyn RunWorld>, WorldError>,
) -> Result<FinishedRun, RunError> {
    let begun = settings.host.stopwatch();
    let commands = subject.commands.take();
    #[cfg(feature = "live")]
    let repeats = subject.repeats;
    let Performed { plan, stored_plan, facts, failure, trace } =
        perform(source, subject, &folder, settings, observer, interrupted, start).inspect_err(|error| {
            // The caller reports the error, also if the disk is full.
            let _ = folder.write_error(error.to_string());
        })?;

    observer.event(&Event::Phase(Phase::Checking));
    let run = CheckedRun::in_folder(&folder, facts, &plan.system.own_checkers, commands, settings.limits)?;
    let verdict = judge(&run, None);
    #[cfg(feature = "live")]
    let (run, verdict) = {
        use processes::control_run;
        match control_run::plan(&plan, &verdict, &run.facts.record.trials, &folder)? {
            Some(control) if repeats > 0 => {
                let mut run = run;
                let control = control_run::run(
                    &control,
                    repeats,
                    &mut run.facts,
                    &folder,
                    settings,
                    observer,
                    interrupted,
                );
                let verdict = judge(&run, control.as_ref());
                (run, verdict)
            }
            _ => (run, verdict),
        }
    };
    let verdict = RunVerdict { info: verdict.info.timed(begun.elapsed()), ..verdict };
    let (mut facts, history) = run.into_parts();
    trace.finish(&verdict, &history, &facts.record.faults);
    facts.info = RunInfo { run: None, retry: None, ..verdict.info.clone() };
    // The observer has already seen the trials that passed.
    for (span, trial) in facts.record.trials.iter().zip(&verdict.trials) {
        if !span.has_passed || matches!(trial.status, TrialStatus::Failed | TrialStatus::Known) {
            observer.event(&Event::Trial(trial));
        }
    }

    observer.event(&Event::Phase(Phase::Reporting));
    let run = FinishedRun { folder, plan: stored_plan, verdict, history, failure, facts };
    run.publish(settings)?;
    Ok(run)
}

/// Runs the plan in a world that has already started.
pub fn in_world(
    plan: &Plan,
    world: Box<dyn RunWorld>,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let subject = Subject::of(plan, false);
    execute(Source::Plan(plan), subject, folder, settings, observer, interrupted, |_, _| Ok(world))
}

/// The faults that the run has left out, and those that could not affect all of a node's data.
fn untested_faults(
    plan: &Plan,
    record: &mut Record,
    world: &mut dyn RunWorld,
    folder: &Path,
) -> Vec<UntestedFault> {
    let mut untested = plan.impossible_faults.clone();
    untested.append(&mut record.untested);
    if let Nemesis::Random(random) = &plan.nemesis {
        untested.extend(random.learned.avoided.untested());
    }
    untested.extend(outside::untested_data(plan, record, world, folder));
    untested
}

/// Stores a plan with the command that repeats it.
fn write_plan(plan: &Plan, command: &str, folder: &RunFolder) -> Result<Value, StoreError> {
    let file = rashomon_plan::PlanFile { command: Some(command.to_owned()), ..plan.to_file() };
    let stored = serde_json::to_value(file).expect("a plan is plain data");
    folder.write_plan(&stored).map(|()| stored)
}

/// The plan that injects the faults of a finished run at their times, and lasts as long.
fn with_injected_faults(plan: Plan, record: &Record, folder: &RunFolder) -> Result<Plan, StoreError> {
    let totals = &record.totals;
    let stalls = if plan.clocks.stretch { &record.stalls } else { &Stalls::NONE };
    let mut entries = folder.schedule()?.map_or_default(|schedule| schedule.entries);
    rashomon_plan::replay::remove_stalls(&mut entries, stalls);
    let faults = rashomon_plan::replay::recorded_since(&entries, stalls.active(Time::ZERO..totals.start));
    let time_limit = Duration::from_secs(stalls.active(totals.tested_span()).as_secs() + 1);
    Ok(Plan { nemesis: Nemesis::Recorded(faults), time_limit, ..plan })
}

/// Stores the network counters of a finished world.
fn record_end(
    finished: Result<Finished, WorldError>,
    roles: &Roles,
    folder: &RunFolder,
    record: &mut Record,
) -> Result<(), StoreError> {
    let Finished { network, service_messages } = match finished {
        Ok(finished) => finished,
        Err(error) => {
            record
                .incidents
                .push((record.totals.duration, Incident::ShutdownFailed { error: error.to_string() }));
            return Ok(());
        }
    };
    let between_nodes = network.links.iter().filter(|report| !report.link.is_of_clients());
    record.messages = Some(between_nodes.map(|report| report.counts.sent).sum());
    record.service_messages = service_messages;
    folder.write_network(&network.with_roles(roles))
}

/// The parts of a run's description that follow from its plan.
pub fn info(plan: &Plan) -> RunInfo {
    RunInfo {
        system: Some(plan.system.name.clone()),
        argument: Some(plan.system.argument().to_owned()).filter(|argument| *argument != plan.system.name),
        plan_hash: Some(plan.hash()),
        workload: Some(plan.workload.clone()),
        seed: Some(plan.seed.0),
        bugs: plan.bugs.clone(),
        flaw: plan.system.flaw.map(|flaw| flaw.summary.to_owned()),
        images: plan.system.images(),
        ..RunInfo::default()
    }
}

/// The verdict on a run that could not take place: `unknown`, with the reason.
pub fn not_run(plan: &Plan, reason: String) -> RunVerdict {
    without_facts(info(plan), reason)
}

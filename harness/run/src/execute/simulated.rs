//! Runs in virtual time.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use rashomon_core::client::Policy;
use rashomon_core::{History, Op, Trace, World, WorldError};
#[cfg(feature = "seeded-entropy")]
pub use rashomon_entropy::seeded;
use rashomon_plan::Plan;
use rashomon_plan::schedule::Schedule;
use rashomon_results::{Network, RunFolder, RunVerdict, ScheduleEntry, StoreError};
use rashomon_sim::{Config, SimWorld};
use rashomon_verdict::check::Limits;
use rashomon_verdict::{CONTROL_RUN, CheckedRun, Facts, Rules, judge};

#[cfg(feature = "live")]
use super::processes::guest;
use super::watchdog::watch;
use super::{FinishedRun, RunError, RunWorld, Settings, Source, Subject, execute, write_plan};
use crate::interpreter::{Interpreter, Options, Sink};
use crate::progress::{NoObserver, Observer};
use crate::trace::RunTrace;

/// The maximum number of events of a trace in memory.
const MAX_TRACE_EVENTS: usize = 60_000;
/// The maximum number of ops for which memory is reserved in advance.
const MAX_RESERVED_OPS: usize = 100_000;

/// Runs the plan in virtual time and writes the same folder as a run against processes.
pub fn simulated(
    plan: &Plan,
    settings: &Settings,
    observer: &mut (dyn Observer + Send),
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let source = Source::Plan(plan);
    #[cfg(feature = "live")]
    if guest::program_of(plan).is_some() {
        return guest::stored(source, folder, settings, observer, interrupted);
    }
    let start = |_: &Path, trace: &RunTrace| start_stored(source, settings, trace);
    seeded(plan.seed, || {
        execute(source, Subject::of(plan, true), folder, settings, observer, interrupted, start)
    })
}

/// Runs the schedule in virtual time and writes the same folder, plus the schedule.
pub fn scheduled(
    schedule: &Schedule,
    settings: &Settings,
    observer: &mut (dyn Observer + Send),
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let folder = RunFolder::create_fresh(&settings.out, &schedule.plan.system.name)?;
    scheduled_in(folder, schedule, settings, observer, interrupted)
}

/// Like [`scheduled`], in an existing folder.
pub fn scheduled_in(
    folder: RunFolder,
    schedule: &Schedule,
    settings: &Settings,
    observer: &mut (dyn Observer + Send),
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    folder.write_shrunk(&schedule.to_text())?;
    let source = Source::Schedule(schedule);
    #[cfg(feature = "live")]
    if guest::program_of(&schedule.plan).is_some() {
        return guest::stored(source, folder, settings, observer, interrupted);
    }
    seeded(schedule.plan.seed, || {
        let subject = Subject::of(&schedule.script(), true);
        execute(source, subject, folder, settings, observer, interrupted, |_, trace| {
            start_stored(source, settings, trace)
        })
    })
}

/// Runs the plan in virtual time and checks it, without writing files.
pub fn in_memory(plan: &Plan, limits: Limits, interrupted: &AtomicBool) -> Result<RunVerdict, WorldError> {
    simulate(Source::Plan(plan), limits, false, &mut NoObserver, interrupted).map(|run| run.verdict)
}

/// The result of a simulated run that wrote no files.
#[derive(Debug)]
pub struct SimulatedRun {
    /// The verdict.
    pub verdict: RunVerdict,
    /// The history of the clients' operations.
    pub history: History,
    /// The faults that the nemesis injected.
    pub schedule: Vec<ScheduleEntry>,
    /// The trace of events, empty unless tracing was on.
    pub trace: Trace,
    /// The counters of the network.
    pub network: Network,
    pub(super) facts: Facts,
    /// The files of a run of servers, which has no trace in memory.
    #[cfg(feature = "live")]
    pub(super) files: Option<guest::Files>,
}

impl SimulatedRun {
    /// What the header of this run's history says. `plan` is that of the run.
    pub fn origin(&self, plan: &Plan) -> rashomon_core::Origin {
        self.facts.rules.origin(plan)
    }

    /// Writes the folder of this run without running its plan again.
    pub fn store(self, plan: &Plan, settings: &Settings) -> Result<FinishedRun, StoreError> {
        self.store_in(RunFolder::create_fresh(&settings.out, &plan.system.name)?, plan, settings)
    }

    pub(super) fn store_in(
        self,
        folder: RunFolder,
        plan: &Plan,
        settings: &Settings,
    ) -> Result<FinishedRun, StoreError> {
        self.write_files(&folder, plan)?;
        let stored_plan = write_plan(plan, &settings.command, &folder)?;
        let mut facts = Facts { info: self.verdict.info, ..self.facts };
        facts.record.untested.splice(..0, plan.impossible_faults.clone());
        facts.record.notes.extend_from_slice(&settings.notes);
        let control_run = facts.control_run.as_ref().map(|name| folder.path().join(CONTROL_RUN).join(name));
        let control = control_run.map(|path| RunFolder::open(&path)?.verdict()).transpose()?.flatten();
        let checked =
            CheckedRun::in_folder(&folder, facts, &plan.system.own_checkers, None, settings.limits)?;
        let verdict = judge(&checked, control.as_ref());
        let (facts, history) = checked.into_parts();
        let run = FinishedRun { folder, plan: stored_plan, verdict, history, failure: None, facts };
        run.publish(settings)?;
        Ok(run)
    }

    /// Writes what the run has recorded.
    fn write_files(&self, folder: &RunFolder, plan: &Plan) -> Result<(), StoreError> {
        #[cfg(feature = "live")]
        if let Some(files) = &self.files {
            return files.write(folder);
        }
        let mut ops = folder.history_writer(&self.origin(plan))?;
        self.history.ops().iter().try_for_each(|op| ops.write(op))?;
        ops.flush()?;
        let mut entries = folder.schedule_writer()?;
        self.schedule.iter().try_for_each(|entry| entries.write(entry))?;
        folder.write_network(&self.network)?;
        let mut recoveries = folder.recovery_writer()?;
        self.facts.record.failed_recoveries.iter().try_for_each(|recovery| recoveries.write(recovery))
    }
}

/// Runs `source` in virtual time and checks it, without writing files. If it `is_traced`, its first
/// events are kept.
pub fn simulate(
    source: Source<'_>,
    limits: Limits,
    is_traced: bool,
    observer: &mut (dyn Observer + Send),
    interrupted: &AtomicBool,
) -> Result<SimulatedRun, WorldError> {
    #[cfg(feature = "live")]
    if guest::program_of(source.plan()).is_some() {
        return guest::simulate(source, observer, interrupted);
    }
    seeded(source.plan().seed, || simulate_in_this_thread(source, limits, is_traced, observer, interrupted))
}

/// Calls `run`. Its entropy follows the seed only with the feature `seeded-entropy`.
#[cfg(not(feature = "seeded-entropy"))]
pub fn seeded<T: Send>(_seed: rashomon_core::Seed, run: impl FnOnce() -> T + Send) -> T {
    run()
}

fn simulate_in_this_thread(
    source: Source<'_>,
    limits: Limits,
    is_traced: bool,
    observer: &mut (dyn Observer + Send),
    interrupted: &AtomicBool,
) -> Result<SimulatedRun, WorldError> {
    let trace = if is_traced { MAX_TRACE_EVENTS } else { 0 };
    let mut world = start(source.plan(), Config { trace, ..config(source) })?;
    let (mut run, schedule) = run_in_memory(source, &mut world, limits, observer, interrupted);
    world.add_facts(&mut run.facts.record);
    let trace = world.take_trace();
    let network = world.finish()?.network;
    let verdict = judge(&run, None);
    let (facts, history) = run.into_parts();
    Ok(SimulatedRun {
        verdict,
        history,
        schedule,
        trace,
        network,
        facts,
        #[cfg(feature = "live")]
        files: None,
    })
}

/// Starts the simulated cluster of a plan, for a test that wraps it in another world.
#[doc(hidden)]
pub fn start_simulation(plan: &Plan) -> Result<SimWorld, WorldError> {
    plan.system.simulate(config(Source::Plan(plan)))
}

/// Like [`in_memory`], in a world that wraps the result of [`start_simulation`].
#[doc(hidden)]
pub fn in_wrapped_simulation(plan: &Plan, world: &mut dyn World) -> RunVerdict {
    let never = AtomicBool::new(false);
    let (run, _) = run_in_memory(Source::Plan(plan), world, Limits::default(), &mut NoObserver, &never);
    judge(&run, None)
}

/// Runs `source` in a simulated world, and checks its history. Also returns the injected faults.
fn run_in_memory(
    source: Source<'_>,
    world: &mut dyn World,
    limits: Limits,
    observer: &mut (dyn Observer + Send),
    interrupted: &AtomicBool,
) -> (CheckedRun, Vec<ScheduleEntry>) {
    let plan = source.interpreter_plan();
    let Subject { invariants, clients, checkers, .. } = Subject::of(&plan, true);
    let rules = Rules::of(&plan, checkers, &invariants);
    let mut clients = source.workload(clients);
    let mut memory = Memory::for_plan(&plan);
    // The error can be ignored, since the record also lists it as an incident.
    let (record, _) = watch(&plan, observer, |observer| {
        let options = Options { invariants, replaying: source.replaying(), ..Options::default() };
        Interpreter::new(world, clients.as_mut(), &plan, &mut memory, observer, interrupted, options)
            .run(None)
    });
    let history = History::new(memory.ops).expect("the interpreter pairs its ops");
    let facts = Facts { rules, record, ..Facts::default() };
    (CheckedRun::in_memory(facts, history, &plan.system.own_checkers, limits), memory.schedule)
}

/// Starts the world of a run that has a folder.
fn start_stored(
    source: Source<'_>,
    settings: &Settings,
    trace: &RunTrace,
) -> Result<Box<dyn RunWorld>, WorldError> {
    let plan = source.plan();
    if settings.no_trace {
        return Ok(Box::new(start(plan, config(source))?));
    }
    let mut world = start(plan, Config { trace: MAX_TRACE_EVENTS, logs: true, ..config(source) })?;
    let trace = trace.clone();
    world.trace_into(move |event| trace.record(event));
    Ok(Box::new(world))
}

fn start(plan: &Plan, config: Config) -> Result<SimWorld, WorldError> {
    #[cfg(feature = "live")]
    if let rashomon_plan::SystemKind::Program { program, .. } = &plan.system.kind {
        return super::processes::simulated::start(plan, program, config);
    }
    plan.system.simulate(config)
}

pub(super) fn config(source: Source<'_>) -> Config {
    let plan = source.plan();
    Config {
        bugs: plan.bugs.clone(),
        options: plan.options.clone(),
        policy: Policy { sessions: plan.system.sessions, ..Policy::default() },
        overrides: match source {
            Source::Plan(_) => BTreeMap::new(),
            Source::Schedule(schedule) => schedule.messages.clone(),
        },
        timing: plan.simulation.timing,
        through_json: plan.simulation.through_json,
        small_limits: plan.simulation.small_limits,
        stale_duplicates: plan.simulation.stale_duplicates,
        ..Config::new(plan.nodes, plan.seed)
    }
}

/// Keeps the history and the schedule in memory.
#[derive(Default)]
struct Memory {
    ops: Vec<Op>,
    schedule: Vec<ScheduleEntry>,
}

impl Memory {
    /// Reserves memory for the number of ops that the plan's rate and time limit allow.
    fn for_plan(plan: &Plan) -> Memory {
        let invocations = u64::from(plan.rate).saturating_mul(plan.time_limit.as_secs() + 1);
        let ops = usize::try_from(invocations * 2).unwrap_or(MAX_RESERVED_OPS).min(MAX_RESERVED_OPS);
        Memory { ops: Vec::with_capacity(ops), schedule: Vec::new() }
    }
}

impl Sink for Memory {
    fn op(&mut self, op: &Op) -> Result<(), StoreError> {
        self.ops.push(op.clone());
        Ok(())
    }

    fn schedule(&mut self, entry: &ScheduleEntry) -> Result<(), StoreError> {
        self.schedule.push(entry.clone());
        Ok(())
    }

    fn flush(&mut self) -> Result<(), StoreError> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {

    use rashomon_core::Validity;
    use rashomon_plan::{PlanFile, Request};

    use super::*;
    use crate::progress::NoObserver;

    /// Simulates a seed, and checks a history in memory only if its file is at most this long.
    fn checked(bugs: &[&str], in_memory: u64) -> FinishedRun {
        crate::register_systems();
        let bugs = bugs.iter().map(|bug| (*bug).to_owned()).collect();
        let system = Some("raft".to_owned());
        let workload = Some("register".to_owned());
        let flags = PlanFile { version: 1, system, workload, bugs, ..PlanFile::default() };
        let plan = Request::new(flags).resolve_or(1).unwrap();
        let out = tempfile::tempdir().unwrap();
        let settings = Settings {
            out: out.path().to_owned(),
            full_length: true,
            no_trace: true,
            limits: Limits { in_memory, ..Limits::default() },
            ..Settings::default()
        };
        let outcome = simulated(&plan, &settings, &mut NoObserver, &AtomicBool::new(false)).unwrap();
        assert!(outcome.folder.report_file().exists());
        outcome
    }

    #[test]
    fn a_history_that_is_too_long_for_memory_gets_the_same_verdicts() {
        for bugs in [&[][..], &["retry-not-deduplicated"]] {
            let short = checked(bugs, u64::MAX);
            let long = checked(bugs, 0);
            let verdicts = |outcome: &FinishedRun| -> Vec<(String, Validity)> {
                let checkers = outcome.verdict.checkers.iter();
                checkers.map(|verdict| (verdict.checker.clone(), verdict.valid)).collect()
            };
            assert_eq!(verdicts(&long), verdicts(&short));
            let register =
                verdicts(&long).into_iter().find(|(checker, _)| checker == "linearizable-register");
            let expected = if bugs.is_empty() { Validity::Valid } else { Validity::Invalid };
            assert_eq!(register.map(|(_, valid)| valid), Some(expected));
            assert!(long.history.ops().len() < short.history.ops().len(), "an excerpt");
            assert_eq!(long.history.ops().is_empty(), bugs.is_empty());
        }
    }
}

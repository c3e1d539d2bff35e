//! The part of a run in which its nodes are alive.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Connections, Roles, Stalls, Time, Value, WorldError};
use rashomon_plan::{Nemesis, Plan, secrets};
use rashomon_results::{CommandLine, RunFolder, RunInfo, StoreError, UntestedFault};
use rashomon_verdict::{Facts, Incident, Record, starvation};

use super::{Finished, RunError, RunWorld, Settings, Source, Subject, notes, outside};
use crate::interpreter::shell::language::SCRIPT_FILE;
use crate::interpreter::{Files, Interpreter, InterpreterError, Options, Shell, StateRecorder};
use crate::progress::{Event, Observer, Phase};
use crate::trace::{RunTrace, TraceGuard, ViolationMarker};

/// What is known about a run when its nodes have ended.
pub(super) struct Performed {
    /// The plan. After a shell session, it contains the faults that the user has typed.
    pub(super) plan: Plan,
    pub(super) stored_plan: Value,
    pub(super) facts: Facts,
    pub(super) failure: Option<InterpreterError>,
    pub(super) trace: TraceGuard,
}

/// Runs `source` in the world that `start` creates, and ends that world.
pub(super) fn perform(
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
        plan = with_injected_faults(&plan, &record, folder)?;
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
    record.notes.extend_from_slice(&settings.notes);
    let info = RunInfo {
        command: Some(command.to_string()),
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
        Some(InterpreterError::Refused(reason)) => {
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

/// The command that repeats the run in this folder.
fn command(settings: &Settings, plan: &Plan, folder: &RunFolder, has_shell: bool) -> CommandLine {
    if !has_shell {
        return settings.command_for(plan.selected_trials()).unwrap_or_else(|| settings.command.clone());
    }
    settings.command.clone().with_input(&folder.path().join(SCRIPT_FILE))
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
pub(super) fn write_plan(
    plan: &Plan,
    command: &CommandLine,
    folder: &RunFolder,
) -> Result<Value, StoreError> {
    let file = rashomon_plan::PlanFile { command: Some(command.to_string()), ..plan.to_file() };
    let stored = serde_json::to_value(file).expect("a plan is plain data");
    folder.write_plan(&stored).map(|()| stored)
}

/// The plan that injects the faults of a finished run at their times, and lasts as long.
fn with_injected_faults(plan: &Plan, record: &Record, folder: &RunFolder) -> Result<Plan, StoreError> {
    let totals = &record.totals;
    let stalls = if plan.clocks.stretch { &record.stalls } else { &Stalls::NONE };
    let mut entries = folder.schedule()?.map_or_default(|schedule| schedule.entries);
    rashomon_plan::replay::remove_stalls(&mut entries, stalls);
    let faults = rashomon_plan::replay::recorded_since(&entries, stalls.active(Time::ZERO..totals.start));
    let time_limit = Duration::from_secs(stalls.active(totals.tested_span()).as_secs() + 1);
    Ok(plan.after_shell(faults, time_limit))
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

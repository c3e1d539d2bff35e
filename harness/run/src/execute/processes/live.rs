//! Runs against real processes.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime};

use rashomon_core::client::Policy;
use rashomon_core::erased::ProbeParser;
use rashomon_core::rpc::Body;
use rashomon_core::{
    AnyProbe, DataLoss, DiskKind, FaultKind, Need, NodeId, ProbeKind, RunId, SmallSet, Validity, WorldError,
};
use rashomon_live::links::Links;
use rashomon_live::logging::{self, OrLog};
use rashomon_live::{Config, LiveWorld, PodLease, Traps, pipes};
use rashomon_plan::{Nemesis, Plan, SystemKind};
use rashomon_results::RunFolder;
use rashomon_workloads::Workload;

use super::follow::Follower;
use crate::Host;
use crate::budget::SHUTDOWN;
use crate::custom::CustomTest;
use crate::execute::{FinishedRun, RunError, Settings, Source, Subject, execute};
use crate::interpreter::Shell;
use crate::interpreter::shell::language::{Console, Language};
use crate::progress::{Event, Logged, Observer};

/// Runs the commands of a console against real processes. Of the plan's workload, only the closing phase and
/// the final reads are used.
pub fn shell(
    plan: &Plan,
    console: Box<dyn Console>,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let shell = Shell::new(console, Language::of(plan));
    run(Source::Plan(plan), 0, Some(shell), settings, &mut Logged(observer, plan.system.names()), interrupted)
}

pub(super) fn run(
    source: Source<'_>,
    repeats: u8,
    shell: Option<Shell>,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let plan = &source.interpreter_plan();
    let lease = match plan.system.kind.program() {
        Some(program) => {
            PodLease::acquire(program, interrupted, &mut |text| observer.event(&Event::Waiting(text)))
                .map_err(RunError::Lease)?
        }
        None => None,
    };
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    settings.search.iter().for_each(|search| search.observe_folder(&folder));
    rashomon_user_text::secrets::keep_path(&settings.out.join(&plan.system.name));
    let _log = settings.host.has_processes().then(|| start_log(&folder)).transpose()?;
    let links = links(plan, &folder, settings)?;
    let custom = plan.system.kind.program().and_then(|program| {
        CustomTest::new(program, &plan.workload, folder.path(), &links.paths, &settings.executable)
    });
    let mut subject = custom.map_or_else(|| Subject::of(plan, false), Subject::custom);
    let is_shell = shell.is_some();
    // In a shell, the user chooses the keys.
    if plan.is_exclusive() && !is_shell {
        subject.clients.start_keys_at(unused_key());
    }
    let first_read = first_read(subject.clients.as_ref());
    // A shell may inject any fault.
    let kinds = if is_shell { plan.possible_kinds().into_iter().collect() } else { plan.kinds() };
    let subject = Subject { repeats, shell, ..subject };
    let mut follower;
    let observer = if settings.full_length {
        observer
    } else {
        // Report no violation early if a `[[known]]` entry may match. A known anomaly must not end the run,
        // and only the whole history shows whether an anomaly is known.
        let rules = subject.rules(plan, settings);
        let may_be_known = rules.may_be_known(None, |kind| kinds.contains(&kind));
        let may_be_allowed = subject.shell.is_some() && plan.allows_lost_writes();
        let checkers = if may_be_allowed { &[] } else { subject.checkers };
        follower = Follower::new(observer, checkers, !may_be_known, &rules, &settings.host);
        &mut follower
    };
    let outcome = execute(source, subject, folder, settings, observer, interrupted, |folder, trace| {
        if let Host::Virtual(host) = &settings.host {
            return host.start(plan);
        }
        let (system, program) = match &plan.system.kind {
            SystemKind::Reference(system) | SystemKind::ReferenceAsBlackBox(system) => (Some(system), None),
            SystemKind::Program { program, .. } => (None, Some(program)),
            SystemKind::Service => unreachable!("a service has a world of its own"),
        };
        let parse_probe = system.map_or(AnyProbe::parse::<()> as ProbeParser, |system| system.parse_probe);
        let maelstrom = program.and_then(|program| program.client.maelstrom());
        let run = fresh_id(plan);
        let name = &plan.system.name;
        let folder = folder.to_owned();
        let config = Config::named(name, parse_probe, plan.nodes, plan.seed, run, folder);
        let is_real = settings.host.is_real();
        let disk = (is_real && program.is_some() && needs_own_disk(plan, &kinds)).then_some(plan.disk);
        let traps = match program {
            // The scheduler has the only filter that a process may have.
            Some(_) if !is_real => Traps::default(),
            Some(_) => traps(plan, &kinds, disk),
            None => Traps::ALL,
        };
        let config = Config {
            bugs: plan.bugs.clone(),
            options: plan.options.clone(),
            program: program.cloned(),
            plain_paths: links.paths.clone(),
            disk,
            traps,
            kinds: kinds.iter().copied().collect(),
            lease: lease.clone(),
            time_limit: if is_shell { Duration::MAX } else { plan.time_limit },
            start_by: settings
                .budget
                .left()
                .and_then(|left| Instant::now().checked_add(left.saturating_sub(SHUTDOWN))),
            copies_data: plan.measure.is_none(),
            first_read,
            policy: policy(plan),
            ready_timeout: program.map_or(config.ready_timeout, |program| program.start_timeout),
            crash_points: plan.nemesis.has_crash_points(),
            tracked_roles: tracked_roles(plan, &kinds, !settings.no_trace),
            defers_setup: plan.crashes_in_first_start(),
            fabric: plan.fabric,
            keep_packets: settings.keep_packets,
            executable: settings.executable.clone(),
            tracer: super::tracer::start(trace, system),
            reference: system.copied(),
            roles: plan.system.has_whole_messages().then(|| plan.roles()),
            // Maelstrom's clients ask only one node, and its limit of availability counts on that.
            retries: maelstrom.is_none() || plan.availability.is_none(),
            pipes: maelstrom.map(|client| pipes::Settings::new(client, &plan.workload, settings.shown)),
            ..config
        };
        let world = LiveWorld::start_unless(config, interrupted)?;
        if !is_real {
            super::guest::check_paths(&world)?;
        }
        Ok(Box::new(world))
    });
    let outcome = outcome.inspect_err(|error| tracing::error!("{error}"))?;
    if outcome.verdict.valid == Validity::Valid && !settings.keep_data {
        remove_data(plan, &outcome.folder);
    }
    Ok(outcome)
}

fn policy(plan: &Plan) -> Policy {
    let Some(program) = plan.system.kind.program() else {
        return Policy { sessions: plan.system.sessions, ..Policy::default() };
    };
    let timeout = program.client.maelstrom().map_or(program.timeout, |client| client.timeout(&plan.workload));
    Policy::for_program(timeout, plan.retry_interval())
}

/// A request that changes nothing, if the workload can send one before its first write.
fn first_read(workload: &dyn Workload) -> Option<Body> {
    let mut requests = workload.first_reads().into_iter().map(|read| workload.request(&read));
    Some(requests.find(|request| request.read_only)?.body)
}

fn links(plan: &Plan, run: &RunFolder, settings: &Settings) -> Result<Links, RunError> {
    let Some(program) = plan.system.kind.program().filter(|_| settings.host.has_processes()) else {
        return Ok(Links::default());
    };
    Links::of_run(program, run.path(), &settings.executable)
        .map_err(|error| RunError::Refused { reason: error.to_string(), folder: run.path().to_owned() })
}

/// Removes the data of all nodes, which only a failure needs.
fn remove_data(plan: &Plan, run: &RunFolder) {
    let nodes = plan.node_ids().into_iter().map(|node| run.node(node));
    let folders = nodes.chain(run.crash_folders());
    let data = folders.flat_map(|folder| ["data", "wal"].map(|name| folder.join(name)));
    let shared = rashomon_system_file::Program::shared_folder(run.path());
    for path in data.chain([shared]).filter(|path| path.exists()) {
        std::fs::remove_dir_all(&path).or_log(path.display());
    }
}

/// Logs to the run's folder until the guard is dropped.
fn start_log(folder: &RunFolder) -> Result<tracing::dispatcher::DefaultGuard, RunError> {
    logging::start(folder.path()).map_err(|source| RunError::Start {
        names: rashomon_core::NodeNames::default(),
        source: WorldError::Io { context: "creating harness.log".to_owned(), source },
        folder: folder.path().to_owned(),
    })
}

fn needs_own_disk(plan: &Plan, kinds: &SmallSet<FaultKind>) -> bool {
    // Without a disk of its own, a container keeps its files in memory.
    let has_images = !plan.system.declared.images.is_empty();
    let prefers_fuse = plan.disk != DiskKind::Ext4 && acts_on_syncs(plan, kinds);
    plan.nemesis.has_crash_points()
        || (has_images || prefers_fuse) && rashomon_live::check_disk(plan.disk).is_ok()
        || kinds.iter().any(|kind| {
            kind.needs_own_disk()
                || kind.spec().destroys == DataLoss::Unsynced && rashomon_live::check_disk(plan.disk).is_ok()
        })
}

/// The role of each node and of client programs, if a fault or the trace needs the messages of a program.
fn tracked_roles(plan: &Plan, kinds: &SmallSet<FaultKind>, has_trace: bool) -> Option<Vec<(NodeId, String)>> {
    let is_needed = has_trace
        || plan.nemesis.has_message_points()
        || kinds.iter().any(|kind| kind.is_connection() || kind.spec().destroys == DataLoss::Unsynced);
    let clients =
        plan.system.declared.has_client_program.then(|| (NodeId::CLIENTS, NodeId::CLIENTS.to_string()));
    if !is_needed || plan.nodes <= 1 && clients.is_none() || plan.system.has_whole_messages() {
        return None;
    }
    let roles = plan.roles();
    let nodes = plan.node_ids().into_iter().map(|node| Some((node, roles.of(node)?.name.clone())));
    nodes.chain(clients.map(Some)).collect()
}

/// Whether a fault delays or fails syncs, or waits for one.
fn acts_on_syncs(plan: &Plan, kinds: &SmallSet<FaultKind>) -> bool {
    let steps = if let Nemesis::Script(script) = &plan.nemesis { &script.steps[..] } else { &[] };
    kinds.iter().any(|kind| kind.spec().needs == Need::Syncs)
        || steps.iter().flat_map(|step| &step.on).any(|on| on.probe == ProbeKind::SYNC.name)
}

fn traps(plan: &Plan, kinds: &SmallSet<FaultKind>, disk: Option<DiskKind>) -> Traps {
    let counts_syncs = plan.measure.is_some_and(|measure| measure.steady.is_some());
    let is_fuse = disk.is_some_and(|disk| disk != DiskKind::Ext4);
    let needs = |need| kinds.iter().any(|kind| kind.spec().needs == need);
    Traps {
        syncs: acts_on_syncs(plan, kinds) || counts_syncs || is_fuse && needs(Need::Power),
        clocks: needs(Need::Clocks),
    }
}

/// A number above all keys of earlier runs, which use far fewer than 100 keys in a millisecond. It cannot
/// come from the seed, because a seed may be repeated.
///
/// It has at most 14 digits until 2056, so it stays exact in programs that have only floating-point numbers.
fn unused_key() -> u64 {
    const YEAR_2025: Duration = Duration::from_hours(482_136);
    (SystemTime::UNIX_EPOCH + YEAR_2025).elapsed().unwrap_or_default().as_millis() as u64 * 100
}

/// The id of a new run.
///
/// Runs with the same seed may overlap, in one process or in several, so each needs its own: a node drops
/// messages that carry the id of another run.
fn fresh_id(plan: &Plan) -> RunId {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    let number = RUNS.fetch_add(1, Ordering::Relaxed) << 32;
    RunId(plan.seed.split("run").0 ^ number ^ u64::from(std::process::id()))
}

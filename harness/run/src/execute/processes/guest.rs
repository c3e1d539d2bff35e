//! Simulates servers. A [`Guest`] carries out a live run in virtual time, and this process takes its files.
//!
//! The guest does the same whether or not the files are wanted, so a seed has one history.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;
use std::{fs, io};

use rashomon_core::{History, NodeId, Trace, Validity, WorldError};
use rashomon_live::{Guest, LiveWorld};
use rashomon_plan::{Plan, Schedule, schedule};
use rashomon_results::{Ended, Network, RunFolder, RunInfo, RunVerdict, StoreError};
use rashomon_system_file::Program;
use rashomon_user_text::secrets;
use rashomon_verdict::Facts;
use rashomon_verdict::thresholds::MAX_CONTROL_RUNS;
use walkdir::WalkDir;

use super::LOCAL_MACHINE;
use crate::Host;
use crate::execute::{FinishedRun, RunError, Settings, SimulatedRun, Source, not_run, outside};
use crate::progress::{Event, NoObserver, Observer};

/// The guest's folder of runs, and the file that says why its run has no verdict.
const RUNS: &str = "runs";
const FAILURE: &str = "failure";

/// The schedule, whether known findings count, the variables that its system file needs, and the secrets.
type Order = (String, bool, BTreeMap<String, String>, String);

/// The files of a run by their paths in its folder, without the data of its nodes.
#[derive(Debug, Default)]
pub(in crate::execute) struct Files(Vec<(PathBuf, Vec<u8>)>);

/// The program of a plan, if it is simulated by a guest.
pub(in crate::execute) fn program_of(plan: &Plan) -> Option<&Program> {
    plan.system.kind.program().filter(|_| !plan.system.conventions().uses_pipes)
}

/// Checks that this machine can simulate the program of a plan. The first call must be made while this
/// process has a single thread.
pub fn check_simulation(plan: &Plan) -> Result<(), String> {
    if program_of(plan).is_some() {
        rashomon_live::check_tun(false).map_err(|error| error.to_string())?;
    }
    rashomon_live::check_virtual_time()
}

/// Simulates servers, and keeps the files only if the run has a violation.
pub(in crate::execute) fn simulate(
    source: Source<'_>,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<SimulatedRun, WorldError> {
    attempt(source, observer, interrupted, |validity| validity == Validity::Invalid)
        .map_err(|(error, _)| error)
}

/// Simulates servers, and stores the run in `folder`.
pub(in crate::execute) fn stored(
    source: Source<'_>,
    folder: RunFolder,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let (begun, plan) = (Instant::now(), source.plan());
    match attempt(source, observer, interrupted, |_| true) {
        Ok(mut run) if run.files.is_some() => {
            let (command, system_version) =
                (Some(settings.command.to_string()), Some(settings.system_version.clone()));
            run.verdict.info = RunInfo { command, system_version, ..source.info() }.timed(begun.elapsed());
            Ok(run.store_in(folder, plan, settings)?)
        }
        Ok(_) => {
            let source = rashomon_live::doing("starting the nodes")(io::ErrorKind::Interrupted.into());
            Err(RunError::Start { names: plan.system.names(), source, folder: folder.path().to_owned() })
        }
        Err((error, files)) => {
            files.write(&folder)?;
            folder.write_error(error.to_string())?;
            Err(RunError::Refused { reason: error.to_string(), folder: folder.path().to_owned() })
        }
    }
}

/// Runs a guest. An error comes with the files so far.
fn attempt(
    source: Source<'_>,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
    needs_files: impl Fn(Validity) -> bool,
) -> Result<SimulatedRun, (WorldError, Files)> {
    let plan = source.plan();
    let guest =
        Guest::new().map_err(|error| (WorldError::NotSimulated(error.to_string()), Files::default()))?;
    let folder = || RunFolder::open(&guest.reach(&Path::new(Guest::FOLDER).join(RUNS).join("latest")));
    let files = || folder().map_or_default(|folder| Files::read(&folder));
    let mut run = || -> Result<SimulatedRun, Box<dyn Error>> {
        let text = match source {
            Source::Plan(plan) => Schedule::generated(plan.clone()).to_text(),
            Source::Schedule(schedule) => schedule.to_text(),
        };
        let order: Order = (text, plan.uses_known, secrets::variables(), secrets::export());
        let program = program_of(plan).expect("only servers have a guest");
        let (chance, tick) =
            ((plan.seed, plan.simulation.timing.message), &mut |now| observer.event(&Event::Tick(now)));
        guest.run(&serde_json::to_vec(&order)?, program, chance, tick, interrupted)?;
        match fs::read_to_string(guest.reach(&Path::new(Guest::FOLDER).join(FAILURE))) {
            Ok(_) if interrupted.load(Ordering::Relaxed) => Ok(interrupted_start(plan)),
            Ok(reason) => Err(reason.into()),
            Err(_) => load(&folder()?),
        }
    };
    match run() {
        Ok(run) if run.facts.info.system.is_some() && needs_files(run.verdict.valid) => {
            Ok(SimulatedRun { files: Some(files()), ..run })
        }
        Ok(run) => Ok(run),
        Err(error) => Err((WorldError::NotSimulated(secrets::redact(&error.to_string())), files())),
    }
}

fn load(folder: &RunFolder) -> Result<SimulatedRun, Box<dyn Error>> {
    let (mut verdict, facts) =
        folder.verdict()?.zip(folder.facts()?).ok_or_else(|| folder.why_no_verdict())?;
    // That folder is about to disappear.
    verdict.info.run = None;
    Ok(SimulatedRun {
        verdict,
        history: folder.history()?.unwrap_or_default(),
        schedule: folder.schedule()?.map_or_default(|schedule| schedule.entries),
        trace: Trace::default(),
        network: folder.network()?.unwrap_or_else(no_network),
        facts,
        files: None,
    })
}

fn interrupted_start(plan: &Plan) -> SimulatedRun {
    let verdict = not_run(plan, "the run was interrupted during the start".to_owned());
    SimulatedRun {
        verdict: RunVerdict { ended: Ended::Interrupted, ..verdict },
        history: History::default(),
        schedule: Vec::new(),
        trace: Trace::default(),
        network: no_network(),
        facts: Facts::default(),
        files: None,
    }
}

fn no_network() -> Network {
    Network::new(rashomon_core::SmallMap::new(), Vec::new())
}

impl Files {
    fn read(folder: &RunFolder) -> Files {
        // A configuration file among the data may still have its secrets.
        let is_data = |path: &Path| path.ends_with("data") || path == Program::shared_folder(folder.path());
        let entries = WalkDir::new(folder.path()).into_iter().filter_entry(|entry| !is_data(entry.path()));
        let files = entries.flatten().filter(|entry| entry.file_type().is_file()).filter_map(|file| {
            Some((file.path().strip_prefix(folder.path()).ok()?.to_owned(), fs::read(file.path()).ok()?))
        });
        Files(files.collect())
    }

    pub(in crate::execute) fn write(&self, folder: &RunFolder) -> Result<(), StoreError> {
        self.0.iter().try_for_each(|(name, bytes)| {
            let path = folder.path().join(name);
            let written = fs::create_dir_all(path.with_file_name("")).and_then(|()| fs::write(&path, bytes));
            written.map_err(StoreError::io(&path, "writing"))
        })
    }
}

/// The main function of a guest.
pub fn serve_as_guest() -> Result<(), Box<dyn Error>> {
    static INTERRUPTED: AtomicBool = AtomicBool::new(false);
    let (text, use_known, variables, exported): Order =
        serde_json::from_slice(&Guest::take_order(&INTERRUPTED)?)?;
    secrets::import(&exported)?;
    for (name, value) in &variables {
        secrets::define(name, value);
    }
    let schedule = schedule::parse_for("the plan", &text, LOCAL_MACHINE)?;
    let source = if schedule.generated { Source::Plan(&schedule.plan) } else { Source::Schedule(&schedule) };
    let settings = Settings {
        out: Path::new(Guest::FOLDER).join(RUNS),
        executable: "/proc/self/exe".into(),
        host: Host::Guest,
        use_known,
        // Deleting the data is left to the end of the guest.
        keep_data: true,
        ..Settings::default()
    };
    let reason =
        match super::live::run(source, MAX_CONTROL_RUNS, None, &settings, &mut NoObserver, &INTERRUPTED) {
            Ok(_) => return Ok(()),
            Err(RunError::Start { source: WorldError::NotSimulated(reason), .. }) => reason,
            Err(RunError::Start { names, source, .. }) => not_started(&names.apply(&source.to_string())),
            Err(RunError::NoService { reason, .. } | RunError::Refused { reason, .. }) => {
                not_started(&reason)
            }
            Err(RunError::World { source, .. }) => source.to_string(),
            Err(other @ (RunError::Store(_) | RunError::Lease(_))) => other.to_string(),
        };
    Ok(fs::write(Path::new(Guest::FOLDER).join(FAILURE), reason)?)
}

fn not_started(reason: &str) -> String {
    format!(
        "it did not start in virtual time: {reason}\n`rashomon test` shows whether it starts in real time"
    )
}

/// Refuses servers whose files would outlive their run. The next seed would depend on them, and seeds run
/// side by side.
pub(super) fn check_paths(world: &LiveWorld) -> Result<(), WorldError> {
    let of_node = |node: &NodeId| Some((*node, outside::paths(world, *node, Path::new("/tmp")).next()?));
    match rashomon_core::World::nodes(world).iter().find_map(of_node) {
        Some((node, path)) => Err(WorldError::NotSimulated(format!(
            "{node} writes to {}, which all runs would share; let it use {{dir}}",
            path.display()
        ))),
        None => Ok(()),
    }
}

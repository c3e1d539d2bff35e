//! Runs of programs that speak Maelstrom's protocol.

use std::sync::atomic::AtomicBool;

use rashomon_live::maelstrom::{MaelstromConfig, MaelstromWorld};
use rashomon_plan::Plan;
use rashomon_results::RunFolder;
use rashomon_workloads::Workload;

use super::live::start_log;
use crate::execute::{FinishedRun, RunError, Settings, Source, Subject, execute};
use crate::progress::{Logged, Observer};

/// A test of a program that speaks Maelstrom's protocol.
pub struct MaelstromTest {
    /// The plan of the run. Its system and its workload need not be in the registry.
    pub plan: Plan,
    /// The workload.
    pub clients: Box<dyn Workload>,
    /// The names of the checkers.
    pub checkers: &'static [&'static str],
    /// The fraction of operations that must succeed, if there is one.
    pub availability: Option<f64>,
    /// The program and its network. The plan supplies the seed, and the run supplies the folder.
    pub config: MaelstromConfig,
}

/// Runs a test of a program that speaks Maelstrom's protocol.
pub fn maelstrom(
    test: MaelstromTest,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<FinishedRun, RunError> {
    let MaelstromTest { plan, clients, checkers, availability, config } = test;
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let _log = start_log(&folder)?;
    let subject = Subject {
        commands: None,
        repeats: 0,
        shell: None,
        invariants: Vec::new(),
        clients,
        checkers,
        availability,
    };
    execute(
        Source::Plan(&plan),
        subject,
        folder,
        settings,
        &mut Logged(observer, plan.system.names()),
        interrupted,
        |folder, trace| {
            let seed = plan.seed;
            let tracer = super::tracer::start(trace, None);
            let dir = folder.to_owned();
            let executable = settings.executable.clone();
            Ok(Box::new(MaelstromWorld::start(MaelstromConfig { executable, seed, dir, tracer, ..config })?))
        },
    )
}

//! Runs of programs that speak Maelstrom's protocol.

use std::sync::atomic::AtomicBool;

use rashomon_live::maelstrom::{MaelstromConfig, MaelstromWorld};
use rashomon_results::RunFolder;
use rashomon_workloads::Workload;

use super::live::fresh_id;
use super::{Outcome, RunError, Settings, Source, Subject, execute};
use crate::plan::Plan;
use crate::progress::Observer;

/// A test of a program that speaks Maelstrom's protocol.
pub struct MaelstromTest {
    /// What happens. Its system and its workload need not be in the registry.
    pub plan: Plan,
    /// What clients ask.
    pub clients: Box<dyn Workload>,
    /// The names of the checkers.
    pub checkers: &'static [&'static str],
    /// The fraction of operations that must succeed, if there is one.
    pub availability: Option<f64>,
    /// The program and its network. The seed is that of the plan, and the folder that of the run.
    pub config: MaelstromConfig,
}

/// Runs a test of a program that speaks Maelstrom's protocol.
pub fn maelstrom(
    test: MaelstromTest,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<Outcome, RunError> {
    let MaelstromTest { plan, clients, checkers, availability, config } = test;
    let folder = RunFolder::create_fresh(&settings.out, &plan.system.name)?;
    let subject =
        Subject { rules: None, repeats: 0, invariants: Vec::new(), clients, checkers, availability };
    execute(Source::Plan(&plan), subject, folder, settings, observer, interrupted, |folder| {
        let (seed, run, dir) = (plan.seed, fresh_id(&plan), folder.to_owned());
        let executable = settings.executable.clone();
        Ok(Box::new(MaelstromWorld::start(MaelstromConfig { executable, seed, run, dir, ..config })?))
    })
}

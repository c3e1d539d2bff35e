//! Starts the processes of a program in the simulated world.

use std::sync::Arc;

use rashomon_core::client::Policy;
use rashomon_core::{Shown, WorldError};
use rashomon_live::{SimulatedProgram, pipes};
use rashomon_plan::Plan;
use rashomon_sim::{Config, SimWorld};
use rashomon_system_file::Program;
use rashomon_verdict::Record;

use super::log_matches;

/// Starts the program of a plan, with the same clients as in real time.
pub(in crate::execute) fn start(
    plan: &Plan,
    program: &Arc<Program>,
    config: Config,
) -> Result<SimWorld, WorldError> {
    let client = program.client.maelstrom().ok_or(WorldError::Unsupported("simulate a server"))?;
    let setup = plan.system.setup(plan.nodes, &plan.options).expect("a plan has enough nodes for every role");
    let settings = pipes::Settings::new(client, &plan.workload, Shown::default());
    let nodes = SimulatedProgram::new(Arc::clone(program), settings, &setup.nodes, plan.seed)
        .map_err(|source| WorldError::Io { context: "it cannot be simulated".to_owned(), source })?;
    let config = Config {
        policy: Policy::for_program(client.timeout(&plan.workload), plan.retry_interval()),
        // Maelstrom's clients ask only one node, and its limit of availability counts on that.
        retries: plan.availability.is_none(),
        start_timeout: program.start_timeout,
        ..config
    };
    SimWorld::start_program(Box::new(nodes), setup, config)
}

/// Records what the logs of a simulated program show.
pub(in crate::execute) fn add_facts(world: &SimWorld, record: &mut Record) {
    if let Some(program) = world.program::<SimulatedProgram>() {
        log_matches::report(program.logs(), record);
    }
}

pub(in crate::execute) fn service_messages(world: &SimWorld) -> Option<u64> {
    world.program().map(SimulatedProgram::service_messages)
}

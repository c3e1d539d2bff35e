//! `decommission`: nodes are removed while clients continue, and switched off. The others must serve the
//! clients, and have all data.
//!
//! Half of the time the removed nodes restart first, and must not come back as members. An eventually
//! consistent system gets its settle time to move their data.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{NodeId, Rng};

use super::faults::LONGEST_GAP;
use crate::interpreter::{Interpreter, Step, after};
use crate::nemesis::up_to;

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    run.await_repair()?;
    let count = rng.random_range(1..run.nodes.len());
    let mut removed: Vec<NodeId> = run.nodes.sample(rng, count).copied().collect();
    removed.sort_unstable();
    run.remove(&removed)?;
    if rng.random_bool(0.5) {
        run.restart(removed.clone())?;
    }
    run.run_clients(run.plan.system.settle + up_to(LONGEST_GAP, rng))?;
    run.kill(removed.clone())?;
    run.restart_others(&removed, rng)?;
    run.await_service(&after(&removed))?;
    run.idle(run.plan.system.settle)?;
    run.final_reads(&removed)?;
    run.check_recovery(Duration::ZERO, &removed)
}

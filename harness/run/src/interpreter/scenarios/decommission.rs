//! `decommission`: nodes are removed while clients continue, and switched off. The others must serve the
//! clients, and have all data.
//!
//! Half of the time the removed nodes restart first, and must not come back as members. An eventually
//! consistent system gets its settle time to move their data.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{NodeId, Rng};
use rashomon_nemesis::up_to;

use super::faults::{LONGEST_GAP, await_repair, kill, remove, restart, restart_others};
use super::service::await_service;
use crate::interpreter::health::{after, check_recovery, final_reads};
use crate::interpreter::{Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    await_repair(run)?;
    let count = rng.random_range(1..run.nodes().len());
    let mut removed: Vec<NodeId> = run.nodes().sample(rng, count).copied().collect();
    removed.sort_unstable();
    remove(run, &removed)?;
    if rng.random_bool(0.5) {
        restart(run, removed.clone())?;
    }
    run.run_clients(run.plan().system.settle + up_to(LONGEST_GAP, rng), &mut ())?;
    kill(run, removed.clone())?;
    restart_others(run, &removed, rng)?;
    await_service(run, &after(&removed))?;
    run.wait(run.plan().system.settle)?;
    final_reads(run, &removed)?;
    check_recovery(run, Duration::ZERO, &removed)
}

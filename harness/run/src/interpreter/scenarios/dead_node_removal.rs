//! `dead-node-removal`: a node is killed, and removed while clients continue.
//!
//! The node then restarts, unaware of its removal, and must not disturb the others.

use rand::RngExt;
use rashomon_core::Rng;
use rashomon_nemesis::up_to;

use super::faults::{LONGEST_GAP, await_repair, kill, remove};
use super::service::await_service;
use crate::interpreter::{Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    await_repair(run)?;
    let node = run.nodes()[rng.random_range(1..run.nodes().len())];
    let id = kill(run, vec![node])?;
    run.run_clients(up_to(LONGEST_GAP, rng), &mut ())?;
    remove(run, &[node])?;
    run.drain(&mut ())?;
    run.heal(id)?;
    run.run_clients(LONGEST_GAP, &mut ())?;
    await_service(run, &format!("the removed {node} returned"))
}

//! `dead-node-removal`: a node is killed, and removed while clients continue.
//!
//! The node then restarts, unaware of its removal, and must not disturb the others.

use rand::RngExt;
use rashomon_core::Rng;

use super::faults::LONGEST_GAP;
use crate::interpreter::{Interpreter, Step};
use crate::nemesis::up_to;

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    run.await_repair()?;
    let node = run.nodes[rng.random_range(1..run.nodes.len())];
    let kill = run.kill(vec![node])?;
    run.run_clients(up_to(LONGEST_GAP, rng))?;
    run.remove(&[node])?;
    run.drain()?;
    run.heal_one(kill)?;
    run.run_clients(LONGEST_GAP)?;
    run.await_service(&format!("the removed {node} returned"))
}

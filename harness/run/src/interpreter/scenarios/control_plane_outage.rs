//! `control-plane-outage`: the control plane is killed, and later returns. Every request to the other nodes
//! must succeed all the while.
//!
//! Random faults cannot show that, since any request may fail during a fault.

use std::time::Duration;

use rashomon_core::Rng;
use rashomon_nemesis::up_to;

use super::faults::{LONGEST_GAP, await_repair, kill};
use super::service::{SERVED, expect_success};
use crate::interpreter::{Interpreter, Step};

/// How long the control plane stays down. This is longer than the timeouts of a reference system.
const OUTAGE: Duration = Duration::from_secs(5);

pub(super) fn run(run: &mut Interpreter<'_>, role: &str, rng: &mut Rng) -> Step {
    let nodes = run.roles().nodes(role).to_vec();
    await_repair(run)?;
    // Clients run first, so that the kill can interrupt a change.
    run.run_clients(up_to(LONGEST_GAP, rng), &mut ())?;
    let id = kill(run, nodes.clone())?;
    expect_success(run, OUTAGE, &nodes, "while only the control plane was down")?;
    run.heal(id)?;
    expect_success(run, SERVED, &nodes, "while the control plane restarted")
}

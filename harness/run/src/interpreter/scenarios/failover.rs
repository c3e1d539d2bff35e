//! `failover`: the leader and as many other nodes as the system tolerates are killed, and the final reads are
//! repeated.
//!
//! A cluster that has left a replica behind looks healthy to its clients, and stops at the next failure.

use rand::seq::SliceRandom;
use rashomon_core::{OrderBy, Rng, Tolerance};
use rashomon_verdict::Incident;

use super::faults::{await_repair, kill};
use crate::interpreter::health::final_reads;
use crate::interpreter::{Halt, Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    await_repair(run)?;
    let mut killed = Vec::new();
    for Tolerance { mut nodes, failures } in run.plan().tolerances() {
        let leader = run.leader(&nodes);
        nodes.shuffle(rng);
        nodes.order_by_key(|node| Some(*node) != leader);
        killed.extend(nodes.into_iter().take(failures));
    }
    killed.sort_unstable();
    kill(run, killed.clone())?;
    if final_reads(run, &killed)? == 0 {
        run.incident(Incident::FailoverWithoutReads);
        return Err(Halt::Reported);
    }
    Ok(())
}

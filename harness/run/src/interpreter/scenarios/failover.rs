//! `failover`: the leader and as many other nodes as the system tolerates are killed, and the final reads are
//! repeated.
//!
//! A cluster that has left a replica behind looks healthy to its clients, and stops at the next failure.

use rand::seq::SliceRandom;
use rashomon_core::{Cause, Rng, Tolerance};

use crate::interpreter::{Halt, Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    run.await_repair()?;
    let mut killed = Vec::new();
    for Tolerance { mut nodes, failures } in run.plan.tolerances() {
        let leader = run.faults.leader(&nodes);
        nodes.shuffle(rng);
        nodes.sort_by_key(|node| Some(*node) != leader);
        killed.extend(nodes.into_iter().take(failures));
    }
    killed.sort_unstable();
    run.kill(killed.clone())?;
    if run.final_reads(&killed)? == 0 {
        run.problem(Cause::Vacuous, "vacuous: a failover needs final reads, and the workload has none");
        return Err(Halt::Reported);
    }
    Ok(())
}

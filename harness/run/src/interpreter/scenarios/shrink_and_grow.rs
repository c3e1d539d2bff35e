//! `shrink-and-grow`: all nodes but one leave and join again, and the final reads are repeated.
//!
//! In between all nodes restart. The system must then refuse to remove its last member, and to add a node
//! that does not exist.

use std::time::Duration;

use rand::seq::SliceRandom;
use rashomon_core::{MembershipChange, NodeId, Rng};

use super::service::SERVED;
use crate::interpreter::{Clients, Interpreter, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    let mut nodes = run.nodes.clone();
    nodes.shuffle(rng);
    run.shrink((1..=nodes.len()).rev().map(|members| nodes[..members].to_vec()).collect())?;
    run.await_membership("reduced to one node", Clients::Wait)?;
    run.restart(run.nodes.clone())?;
    run.idle(run.plan.system.settle + SERVED)?;
    run.expect_refusal(MembershipChange::Remove(nodes[0]).body())?;
    run.expect_refusal(MembershipChange::Add(NodeId(run.plan.nodes + 1)).body())?;
    // A workload that allows failover also allows final reads under a changed membership.
    if run.plan.can_fail_over() {
        run.final_reads(&[])?;
    }
    run.heal()?;
    run.idle(run.plan.system.settle)?;
    run.final_reads(&[])?;
    run.check_recovery(Duration::ZERO, &[])
}

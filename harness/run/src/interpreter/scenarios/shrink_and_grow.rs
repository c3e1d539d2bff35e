//! `shrink-and-grow`: all nodes but one leave and join again, and the final reads are repeated.
//!
//! In between all nodes restart. The system must then refuse to remove its last member, and to add a node
//! that does not exist.

use std::time::Duration;

use rand::seq::SliceRandom;
use rashomon_core::{MembershipChange, NodeId, Rng};

use super::faults::{expect_refusal, restart, shrink};
use super::service::SERVED;
use crate::interpreter::health::{check_recovery, final_reads};
use crate::interpreter::{Interpreter, Meanwhile, Step};

pub(super) fn run(run: &mut Interpreter<'_>, rng: &mut Rng) -> Step {
    let mut nodes = run.nodes().to_vec();
    nodes.shuffle(rng);
    shrink(run, (1..=nodes.len()).rev().map(|members| nodes[..members].to_vec()).collect())?;
    run.await_membership("reduced to one node", Meanwhile::ClientsWait)?;
    restart(run, run.nodes().to_vec())?;
    run.wait(run.plan().system.settle + SERVED)?;
    expect_refusal(run, MembershipChange::Remove(nodes[0]).body())?;
    expect_refusal(run, MembershipChange::Add(NodeId(run.plan().nodes + 1)).body())?;
    // A workload that allows failover also allows final reads under a changed membership.
    if run.plan().can_fail_over() {
        final_reads(run, &[])?;
    }
    run.heal_all()?;
    run.wait(run.plan().system.settle)?;
    final_reads(run, &[])?;
    check_recovery(run, Duration::ZERO, &[])
}

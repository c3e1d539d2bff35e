//! The faults that several scenarios inject.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::rpc::Body;
use rashomon_core::{
    Class, Disruption, Fault, FaultId, NodeId, Outcome, Reconfiguration, Rng, Target, Tolerance, Value,
};
use rashomon_verdict::Failure;

use crate::interpreter::health::check_recovery;
use crate::interpreter::{Interpreter, Meanwhile, Step, names};

/// The time that a system gets to restore its replicas before nodes fail for good.
const REPAIR: Duration = Duration::from_secs(5);
/// The longest time between two kills, and until a node returns.
pub(super) const LONGEST_GAP: Duration = Duration::from_secs(2);
/// The longest burst of random faults.
pub(super) const LONGEST_FAULTS: Duration = Duration::from_secs(3);

/// Waits until the system can be expected to tolerate failures again.
pub(super) fn await_repair(run: &mut Interpreter<'_>) -> Step {
    run.wait(run.calm_from().since(run.now()) + run.plan().system.deadline(REPAIR))?;
    check_recovery(run, Duration::ZERO, &[])
}

pub(super) fn kill(run: &mut Interpreter<'_>, nodes: Vec<NodeId>) -> Step<FaultId> {
    run.inject(Fault::Kill { target: Target::Nodes(nodes.clone()) }, Disruption::Kill { nodes })
}

pub(super) fn restart(run: &mut Interpreter<'_>, nodes: Vec<NodeId>) -> Step {
    let id = kill(run, nodes)?;
    run.heal(id)
}

/// Sometimes restarts half of the other nodes, and returns whether it did. They lose their in-memory
/// state, which the killed nodes can no longer resend.
pub(super) fn restart_others(run: &mut Interpreter<'_>, spared: &[NodeId], rng: &mut Rng) -> Step<bool> {
    let mut nodes = run.nodes().to_vec();
    nodes.retain(|node| !spared.contains(node) && rng.random_bool(0.5));
    if nodes.is_empty() || !run.plan().system.durable || !rng.random_bool(0.5) {
        return Ok(false);
    }
    restart(run, nodes).map(|()| true)
}

/// Starts a membership fault that requests each of these sets of members in turn. The last stays until the
/// fault is healed.
pub(super) fn shrink(run: &mut Interpreter<'_>, steps: Vec<Vec<NodeId>>) -> Step {
    run.inject(Fault::Membership { change: Reconfiguration::Shrink }, Disruption::Membership { steps })
        .map(drop)
}

/// Removes these members while clients continue.
pub(super) fn remove(run: &mut Interpreter<'_>, removed: &[NodeId]) -> Step {
    let members = run.nodes().iter().copied().filter(|node| !removed.contains(node)).collect();
    shrink(run, vec![run.nodes().to_vec(), members])?;
    run.await_membership(&format!("reduced by {}", names(removed)), Meanwhile::ClientsRun)
}

/// Sends a request that must not succeed.
pub(super) fn expect_refusal(run: &mut Interpreter<'_>, request: Body) -> Step {
    run.drain(&mut ())?;
    let Outcome::Ok(node, _) = run.request(run.world().running(), request.clone())? else {
        return Ok(());
    };
    let text = format!("{node} accepted {}, which it must refuse", Value::Object(request));
    Err(Failure::new(Class::Safety, "not-refused", &text).into())
}

/// The current leader half of the time, as the preferred target of a scenario's first fault.
pub(super) fn maybe_leader(run: &Interpreter<'_>, rng: &mut Rng) -> Option<NodeId> {
    let leader = run.leader(run.nodes())?;
    if rng.random_bool(0.5) { Some(leader) } else { None }
}

/// Chooses the next node to fail from a group that tolerates another failure, and removes it from that group.
/// Prefers `wanted`.
pub(super) fn next_victim(groups: &mut [Tolerance], wanted: Option<NodeId>, rng: &mut Rng) -> Option<NodeId> {
    let open = groups.iter().filter(|group| group.failures > 0);
    let possible: Vec<NodeId> = open.flat_map(|group| group.nodes.iter().copied()).collect();
    let node = wanted.filter(|node| possible.contains(node)).or_else(|| possible.choose(rng).copied())?;
    let group = groups.iter_mut().find(|group| group.nodes.contains(&node))?;
    group.nodes.retain(|other| *other != node);
    group.failures -= 1;
    Some(node)
}

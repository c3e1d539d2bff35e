//! The faults that several scenarios inject.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::rpc::Body;
use rashomon_core::{
    Class, Disruption, Fault, FaultId, NodeId, Outcome, Reconfiguration, Rng, Target, Tolerance, Value,
};

use crate::interpreter::{Clients, Failure, Interpreter, Step, names};
use crate::nemesis::FaultCommand;

/// The time that a system gets to restore its replicas before nodes fail for good.
const REPAIR: Duration = Duration::from_secs(5);
/// The longest time between two kills, and until a node returns.
pub(super) const LONGEST_GAP: Duration = Duration::from_secs(2);
/// The longest burst of random faults.
pub(super) const LONGEST_FAULTS: Duration = Duration::from_secs(3);

impl Interpreter<'_> {
    /// Waits until the system can be expected to tolerate failures again.
    pub(super) fn await_repair(&mut self) -> Step {
        self.idle(self.calm_from().since(self.world.now()) + self.plan.system.deadline(REPAIR))?;
        self.check_recovery(Duration::ZERO, &[])
    }

    pub(super) fn inject(&mut self, fault: Fault, disruption: Disruption) -> Step<FaultId> {
        let id = self.faults.unused_id();
        self.carry_out(FaultCommand::Inject { id, fault, disruption })?;
        Ok(id)
    }

    pub(super) fn heal_one(&mut self, id: FaultId) -> Step {
        Ok(self.carry_out(FaultCommand::Heal { id })?)
    }

    pub(super) fn kill(&mut self, nodes: Vec<NodeId>) -> Step<FaultId> {
        self.inject(Fault::Kill { target: Target::Nodes(nodes.clone()) }, Disruption::Kill { nodes })
    }

    pub(super) fn restart(&mut self, nodes: Vec<NodeId>) -> Step {
        let id = self.kill(nodes)?;
        self.heal_one(id)
    }

    /// Sometimes restarts half of the other nodes, and returns whether it did. They lose their in-memory
    /// state, which the killed nodes can no longer resend.
    pub(super) fn restart_others(&mut self, spared: &[NodeId], rng: &mut Rng) -> Step<bool> {
        let mut nodes = self.nodes.clone();
        nodes.retain(|node| !spared.contains(node) && rng.random_bool(0.5));
        if nodes.is_empty() || !self.plan.system.durable || !rng.random_bool(0.5) {
            return Ok(false);
        }
        self.restart(nodes).map(|()| true)
    }

    /// Asks for these memberships, one after the other, until the next healing.
    pub(super) fn shrink(&mut self, steps: Vec<Vec<NodeId>>) -> Step {
        self.inject(Fault::Membership { change: Reconfiguration::Shrink }, Disruption::Membership { steps })
            .map(drop)
    }

    /// Removes these members while clients continue.
    pub(super) fn remove(&mut self, removed: &[NodeId]) -> Step {
        let members = self.nodes.iter().copied().filter(|node| !removed.contains(node)).collect();
        self.shrink(vec![self.nodes.clone(), members])?;
        self.await_membership(&format!("reduced by {}", names(removed)), Clients::Continue)
    }

    /// Sends a request that must not succeed.
    pub(super) fn expect_refusal(&mut self, request: Body) -> Step {
        self.drain()?;
        let Outcome::Ok(node, _) = self.request(self.world.running(), request.clone())? else {
            return Ok(());
        };
        let text = format!("{node} accepted {}, which it must refuse", Value::Object(request));
        Err(Failure::new(Class::Safety, "not-refused", &text).into())
    }
}

/// Takes a node from a group that tolerates another failure: the wanted one if possible, or else any.
pub(super) fn next_victim(groups: &mut [Tolerance], wanted: Option<NodeId>, rng: &mut Rng) -> Option<NodeId> {
    let open = groups.iter().filter(|group| group.failures > 0);
    let possible: Vec<NodeId> = open.flat_map(|group| group.nodes.iter().copied()).collect();
    let node = wanted.filter(|node| possible.contains(node)).or_else(|| possible.choose(rng).copied())?;
    let group = groups.iter_mut().find(|group| group.nodes.contains(&node))?;
    group.nodes.retain(|other| *other != node);
    group.failures -= 1;
    Some(node)
}

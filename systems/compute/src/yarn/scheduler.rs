//! The capacity scheduler (3.2): which request gets a container on which node, and which containers are
//! preempted.

use std::cmp::Reverse;

use rashomon_core::NodeId;
use rashomon_kit::worker::{Instance, Kind, Resources, State};

use super::applications::App;
use super::bugs::IDS_WITHOUT_EPOCH;
use super::protocol::{Container, Cx, Probe};
use super::system::Config;
use crate::cluster::rollout::Placement;

const IDS_PER_EPOCH: u64 = 1_000_000_000;
/// The ticks after which a token expires, if its container has not started.
const TOKEN_TIMEOUT: u32 = 10;

/// A container that holds resources.
pub(super) struct Allocation {
    pub(super) placed: Placement,
    /// The ticks until the RM stops it. At 0 it has done so, and waits for the node's report.
    pub(super) stop_in: Option<u32>,
}

pub(super) struct Scheduler {
    config: Config,
    /// The registered nodes, each with its connection.
    pub(super) nodes: Vec<(NodeId, u64)>,
    pub(super) allocations: Vec<Allocation>,
    last_id: u64,
}

impl Scheduler {
    pub(super) fn new(epoch: u64, config: Config, cx: &Cx<'_>) -> Scheduler {
        let last_id = if cx.has(IDS_WITHOUT_EPOCH) { 0 } else { epoch * IDS_PER_EPOCH };
        Scheduler { config, nodes: Vec::new(), allocations: Vec::new(), last_id }
    }

    pub(super) fn is_registered(&self, node: NodeId) -> bool {
        self.nodes.iter().any(|(other, _)| *other == node)
    }

    pub(super) fn find(&mut self, id: u64) -> Option<&mut Allocation> {
        self.allocations.iter_mut().find(|allocation| allocation.placed.instance.id == id)
    }

    pub(super) fn free(&mut self, id: u64) {
        self.allocations.retain(|allocation| allocation.placed.instance.id != id);
    }

    /// The resources of some allocations on the registered nodes.
    fn sum(&self, counts: impl Fn(&Allocation) -> bool) -> Resources {
        let counted =
            self.allocations.iter().filter(|held| counts(held) && self.is_registered(held.placed.node));
        counted.map(|held| held.placed.instance.resources).sum()
    }

    fn used(&self, tenant: usize) -> Resources {
        self.sum(|held| held.placed.instance.tenant == tenant)
    }

    fn total(&self) -> Resources {
        self.nodes.iter().map(|_| self.config.capacity).sum()
    }

    /// The preferred node if it has room, and otherwise the one with the most.
    fn place(&self, needed: Resources, preferred: Option<NodeId>) -> Option<(NodeId, u64)> {
        let room = |node: NodeId| self.config.capacity - self.sum(|held| held.placed.node == node);
        let fitting = self.nodes.iter().filter(|(node, _)| needed.fits(room(*node)));
        fitting.max_by_key(|(node, _)| (Some(*node) == preferred, room(*node).cpu)).copied()
    }

    /// Allocates one container: in the queue that uses the least of its capacity, to the app with the highest
    /// priority.
    pub(super) fn allocate(&mut self, apps: &[App], cx: &mut Cx<'_>) -> Option<Container> {
        let (shares, total) = (self.config.shares, self.total());
        let possible = apps.iter().filter_map(|app| {
            let (instance, preferred) = app.requests().next()?;
            Some((app.spec.priority, instance, self.place(instance.resources, preferred)?))
        });
        let (_, instance, (node, token)) =
            possible.min_by_key(|(priority, Instance { tenant, .. }, _)| {
                (shares.weighted(*tenant, self.used(*tenant), total), Reverse(*priority))
            })?;
        self.last_id += 1;
        let (id, tenant) = (self.last_id, instance.tenant);
        let placed = Placement { instance: Instance { id, ..instance }, node, state: State::Pending };
        self.allocations.push(Allocation { placed, stop_in: Some(TOKEN_TIMEOUT) });
        cx.probe(Probe::Allocate {
            container: id,
            tenant,
            borrowed: shares.is_exceeded(tenant, self.used(tenant), total),
        });
        Some(Container { placed, token })
    }

    /// Marks the newest borrowed container for preemption, if requests within a queue's capacity are still
    /// unserved.
    pub(super) fn preempt(&mut self, apps: &[App]) -> Option<Instance> {
        let (shares, total) = (self.config.shares, self.total());
        let is_leaving = |held: &Allocation| held.placed.state == State::Running && held.stop_in.is_some();
        let staying = |tenant| self.sum(|held| held.placed.instance.tenant == tenant && !is_leaving(held));
        let (used, mut owed) = ([self.used(0), self.used(1)], Resources::default());
        for (Instance { tenant, resources, .. }, _) in apps.iter().flat_map(App::requests) {
            if !shares.is_exceeded(tenant, used[tenant] + owed + resources, total) {
                owed = owed + resources;
            }
        }
        if owed.fits(self.sum(is_leaving)) {
            return None;
        }
        let running = self
            .allocations
            .iter()
            .filter(|held| held.stop_in.is_none() && self.is_registered(held.placed.node));
        let victim = running
            .map(|held| held.placed.instance)
            .filter(|instance| {
                instance.kind != Kind::Master
                    && shares.is_exceeded(instance.tenant, staying(instance.tenant), total)
            })
            .max_by_key(|instance| instance.id)?;
        self.find(victim.id)?.stop_in = Some(self.config.kill_after);
        Some(victim)
    }
}

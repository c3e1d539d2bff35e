//! The allocation module (3.3): weighted dominant resource fairness, with guaranteed shares.

use rashomon_core::NodeId;
use rashomon_kit::worker::Resources;

use super::bugs::TIES_BY_NAME;
use super::protocol::{Cx, Offer};
use super::system::Config;
use crate::cluster::api::TENANTS;

pub(super) struct Agent {
    node: NodeId,
    /// Whether it has registered on its current connection.
    pub(super) is_active: bool,
    /// What each framework has in tasks and offers.
    allocated: [Resources; TENANTS],
}

impl Agent {
    pub(super) fn allocate(&mut self, tenant: usize, resources: Resources) {
        self.allocated[tenant] = self.allocated[tenant] + resources;
    }

    pub(super) fn recover(&mut self, tenant: usize, resources: Resources) {
        self.allocated[tenant] = self.allocated[tenant] - resources;
    }

    pub(super) fn allocated(&self) -> Resources {
        self.allocated.into_iter().sum()
    }
}

#[derive(Default)]
struct Framework {
    filter: Vec<Resources>,
    last_offer: u64,
    /// For how many ticks it has waited for resources within its guaranteed share.
    starved: u64,
}

pub(super) struct Allocator {
    config: Config,
    agents: Vec<Agent>,
    frameworks: [Framework; TENANTS],
    last_offer: u64,
}

impl Allocator {
    pub(super) fn new(config: Config) -> Allocator {
        let agent = |node: &NodeId| Agent { node: *node, is_active: false, allocated: Default::default() };
        Allocator {
            agents: config.agents.iter().map(agent).collect(),
            config,
            frameworks: Default::default(),
            last_offer: 0,
        }
    }

    pub(super) fn agent(&mut self, node: NodeId) -> &mut Agent {
        self.agents.iter_mut().find(|agent| agent.node == node).expect("tasks and offers are on agents")
    }

    pub(super) fn set_filter(&mut self, tenant: usize, filter: Vec<Resources>) {
        self.frameworks[tenant].filter = filter;
    }

    fn active(&self) -> impl Iterator<Item = &Agent> {
        self.agents.iter().filter(|agent| agent.is_active)
    }

    fn total(&self) -> Resources {
        self.active().map(|_| self.config.capacity).sum()
    }

    fn used(&self, tenant: usize) -> Resources {
        self.active().map(|agent| agent.allocated[tenant]).sum()
    }

    /// The next offer: what is free on an agent, for the framework with the lowest share that can use it.
    pub(super) fn next_offer(&mut self, cx: &Cx<'_>) -> Option<Offer> {
        let rank = |tenant: &usize| {
            let turn = if cx.has(TIES_BY_NAME) { 0 } else { self.frameworks[*tenant].last_offer };
            (self.config.shares.weighted(*tenant, self.used(*tenant), self.total()), turn)
        };
        let offer = self.active().find_map(|agent| {
            let resources = self.config.capacity - agent.allocated();
            let passes =
                |tenant: &usize| self.frameworks[*tenant].filter.iter().any(|task| task.fits(resources));
            let tenant = (0..TENANTS).filter(passes).min_by_key(rank)?;
            let is_contested = (0..TENANTS).filter(passes).count() > 1;
            let resources = if is_contested { self.portion(tenant, resources) } else { resources };
            Some(Offer { id: self.last_offer + 1, agent: agent.node, tenant, resources })
        })?;
        let framework = &mut self.frameworks[offer.tenant];
        (self.last_offer, framework.last_offer, framework.starved) = (offer.id, offer.id, 0);
        Some(offer)
    }

    /// How much a framework is offered of resources that another wants too. Whole agents are too coarse to
    /// meet the weights. So one that holds something, and would exceed its guaranteed share, gets room for
    /// only one task.
    fn portion(&self, tenant: usize, free: Resources) -> Resources {
        let used = self.used(tenant);
        if used == Resources::default() || !self.config.shares.is_exceeded(tenant, used + free, self.total())
        {
            return free;
        }
        let tasks = self.frameworks[tenant].filter.iter().filter(|task| task.fits(free));
        tasks.fold(Resources::default(), |room, task| Resources {
            cpu: room.cpu.max(task.cpu),
            mem: room.mem.max(task.mem),
        })
    }

    /// Counts a tick. Returns a framework above its guaranteed share, if another has waited too long for its
    /// own.
    pub(super) fn tick(&mut self) -> Option<usize> {
        let (shares, total) = (self.config.shares, self.total());
        for tenant in 0..TENANTS {
            let used = self.used(tenant);
            let framework = &mut self.frameworks[tenant];
            let is_owed =
                framework.filter.iter().any(|task| !shares.is_exceeded(tenant, used + *task, total));
            framework.starved = if is_owed { framework.starved + 1 } else { 0 };
            if framework.starved >= self.config.revoke_after {
                framework.starved = 0;
                return (0..TENANTS).find(|other| shares.is_exceeded(*other, self.used(*other), total));
            }
        }
        None
    }
}

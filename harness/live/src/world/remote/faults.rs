//! Kills, pauses and partitions through agents.

use std::collections::BTreeMap;
use std::net::{IpAddr, ToSocketAddrs};

use rashomon_core::{Disruption, EndCause, FaultId, Link, NodeId, WorldError};
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::logging::OrLog;
use rashomon_remote::agent::Order;

use super::agents::Purpose;
use crate::world::LiveWorld;

/// An active partition. The receiver of each link drops the packets of its sender.
#[derive(Debug)]
pub(crate) struct Partition {
    links: Vec<Link>,
    /// The addresses of the hosts. Those of pods can change during the partition.
    hosts: BTreeMap<NodeId, Vec<IpAddr>>,
    pub(crate) dropped: u64,
}

impl LiveWorld {
    /// Refuses a fault that the nodes must not get, and waits for its agents, so that it hits all its nodes
    /// at nearly the same time.
    pub(crate) fn prepare_remote_fault(&mut self, disruption: &Disruption) -> Result<(), WorldError> {
        let kind = disruption.kind();
        // A plan may name nodes whose role has `faults = false`.
        let mut named = self.nodes.iter().filter(|node| disruption.nodes().contains(node));
        let of_named = named.find_map(|node| self.pods_of(*node)?.permissions.refusals.get(&kind));
        let of_roles = self.config.program.as_ref().and_then(|program| program.refusal(kind));
        if let Some(reason) = of_roles.or(of_named.map(String::as_str)) {
            return Err(doing(format!("injecting {kind}"))(std::io::Error::other(reason)));
        }
        self.follow_pods();
        self.pods.changed = self.clock.now();
        self.pods.exits.clear();
        if self.faults.active().next().is_none() {
            self.pods.hit.clear();
        }
        self.pods.hit.extend(disruption.nodes());
        if let Disruption::Links { links, .. } = disruption {
            // A partition hits the nodes that it cuts off from most others.
            let is_cut_off = |node: &&NodeId| {
                let peers = self.nodes.iter().filter(|peer| {
                    links
                        .iter()
                        .any(|link| [[link.from, link.to], [link.to, link.from]].contains(&[**node, **peer]))
                });
                2 * peers.count() >= self.nodes.len()
            };
            self.pods.hit.extend(self.nodes.iter().filter(is_cut_off));
        }
        for node in self.nodes.clone() {
            let purpose = match disruption {
                Disruption::Kill { nodes } | Disruption::Pause { nodes } if nodes.contains(&node) => {
                    Purpose::Processes
                }
                Disruption::Links { .. } if self.is_fault_target(node) => Purpose::Network,
                _ => continue,
            };
            if purpose == Purpose::Network || self.states[&node].lifecycle.is_external() {
                self.await_agent(node, purpose);
            }
        }
        Ok(())
    }

    /// Stops the processes of a node. Returns false if it has none.
    pub(crate) fn hold(&mut self, node: NodeId, is_fatal: bool) -> Result<bool, WorldError> {
        let state = &self.states[&node];
        if !state.lifecycle.is_external() {
            return Ok(false);
        }
        if state.agents.is_killing {
            return Ok(true);
        }
        if self.ask(node, Purpose::Processes, |target| Order::Hold { target: target.clone(), is_fatal })? == 0
        {
            return Ok(false);
        }
        self.state_mut(node).agents.is_killing = is_fatal;
        Ok(true)
    }

    pub(crate) fn release(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.ask(node, Purpose::Processes, |_| Order::Release).map(drop)
    }

    /// Counts a node as needed during its fault, because the messages of its peers cannot be seen.
    pub(crate) fn mark_absent(&self, node: NodeId) {
        self.presence[&node].set_absent(true);
        self.presence[&node].message_arrives();
    }

    /// Kills the processes of a node. Returns false if it has none.
    pub(crate) fn kill_remote(&mut self, node: NodeId) -> Result<bool, WorldError> {
        if !self.hold(node, true)? {
            return Ok(false);
        }
        let fault = self.latest_fault;
        let state = self.state_mut(node);
        state.agents.is_killing = false;
        let ids: Vec<String> = state.pod.containers.values().map(|container| container.id.clone()).collect();
        if ids.is_empty() {
            self.release(node)?;
        } else {
            // Each agent dies with its container. The fault lasts until the watch shows other containers.
            for (agent, _) in state.agents.open(Purpose::Processes).unwrap_or_default() {
                agent.send(&Order::Release);
            }
            state.pod.ended_by = Some(fault);
            self.pods.ended.extend(ids);
        }
        tracing::info!("{node} was killed");
        self.trace_end(node, EndCause::Killed);
        self.remove_process(node, ProcessState::Killed);
        self.mark_absent(node);
        Ok(true)
    }

    /// Starts the killed process of a host. Kubernetes does that for a pod.
    pub(crate) fn start_remote(&mut self, node: NodeId) -> Result<(), WorldError> {
        if self.pods_of(node).is_some() {
            return Ok(());
        }
        self.ask(node, Purpose::Processes, |_| Order::Start)?;
        self.launch(node)
    }

    /// Cuts the links of a disruption, if the nodes have agents.
    pub(crate) fn begin_partition(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        let Disruption::Links { links, .. } = disruption else { return Ok(()) };
        if !self.nodes.iter().any(|node| self.has_agent(*node)) {
            return Ok(());
        }
        let mut hosts = BTreeMap::new();
        for context in self.contexts().filter(|context| context.role().launch.pods().is_none()) {
            let name = context.value("ip");
            let found = (name.as_str(), 0).to_socket_addrs().map_err(doing(format!("resolving {name}")))?;
            hosts.insert(context.node, found.map(|address| address.ip()).collect());
        }
        self.partitions.insert(id, Partition { links: links.clone(), hosts, dropped: 0 });
        self.nodes.clone().into_iter().try_for_each(|node| self.update_firewall(id, node))
    }

    pub(crate) fn end_partition(&mut self, id: FaultId) -> Result<(), WorldError> {
        let Some(partition) = self.partitions.get_mut(&id) else { return Ok(()) };
        partition.links.clear();
        self.nodes.clone().into_iter().try_for_each(|node| self.update_firewall(id, node))
    }

    /// Extends the active partitions to pods that have replaced others.
    pub(crate) fn update_partitions(&mut self) {
        for id in self.partitions.keys().copied().collect::<Vec<_>>() {
            for node in self.nodes.clone() {
                if self.state_mut(node).agents.open(Purpose::Network).is_some() {
                    self.update_firewall(id, node).or_log("extending a partition");
                }
            }
        }
    }

    fn update_firewall(&mut self, id: FaultId, node: NodeId) -> Result<(), WorldError> {
        let partition = &self.partitions[&id];
        let addresses = |link: &Link| match &self.states[&link.from].pod.pod {
            Some(pod) => pod.addresses(),
            None => partition.hosts.get(&link.from).cloned().unwrap_or_default(),
        };
        let sources: Vec<IpAddr> =
            partition.links.iter().filter(|link| link.to == node).flat_map(addresses).collect();
        let agents = &mut self.state_mut(node).agents;
        let former = agents.blocked.remove(&id.0).unwrap_or_default();
        if !sources.is_empty() && agents.open(Purpose::Network).is_some() {
            agents.blocked.insert(id.0, sources.clone());
        }
        if sources != former {
            let dropped =
                self.ask(node, Purpose::Network, |_| Order::Block { fault: id.0, sources: sources.clone() })?;
            self.partitions.entry(id).and_modify(|partition| partition.dropped += dropped);
        }
        Ok(())
    }
}

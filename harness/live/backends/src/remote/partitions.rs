//! Partitions through agents: the receiver of each link drops the packets of its sender.

use std::net::{IpAddr, ToSocketAddrs};

use rashomon_core::{Disruption, FaultId, Link, NodeId, SmallMap, WorldError};
use rashomon_process::doing;
use rashomon_process::logging::OrLog;
use rashomon_remote::agent::Order;

use super::agents::{Agents, Purpose};
use crate::node::Nodes;

/// The active partitions, as far as the agents of one backend carry them out.
#[derive(Debug, Default)]
pub(super) struct Partitions(SmallMap<FaultId, Partition>);

#[derive(Debug, Default)]
struct Partition {
    links: Vec<Link>,
    /// The addresses of the nodes that keep theirs.
    fixed: SmallMap<NodeId, Vec<IpAddr>>,
    /// The addresses that the agent of each node blocks.
    blocked: SmallMap<NodeId, Vec<IpAddr>>,
    dropped: u64,
}

impl Partitions {
    /// Cuts the links of a disruption, if it has any.
    pub(super) fn begin(
        &mut self,
        agents: &mut Agents,
        nodes: &Nodes,
        fault: FaultId,
        disruption: &Disruption,
    ) -> Result<(), WorldError> {
        let Disruption::Links { links, .. } = disruption else { return Ok(()) };
        if agents.nodes().is_empty() {
            return Ok(());
        }
        let mut fixed = SmallMap::new();
        for context in nodes.contexts().filter(|context| nodes[context.node].sources.is_none()) {
            let name = context.value("ip");
            let found = (name.as_str(), 0).to_socket_addrs().map_err(doing(format!("resolving {name}")))?;
            fixed.insert(context.node, found.map(|address| address.ip()).collect());
        }
        let partition = Partition { links: links.clone(), fixed, ..Partition::default() };
        let partition = self.0.entry(fault).or_insert(partition);
        agents.nodes().into_iter().try_for_each(|node| partition.update(agents, nodes, fault, node))
    }

    pub(super) fn end(
        &mut self,
        agents: &mut Agents,
        nodes: &Nodes,
        fault: FaultId,
    ) -> Result<(), WorldError> {
        let Some(partition) = self.0.get_mut(&fault) else { return Ok(()) };
        partition.links.clear();
        agents.nodes().into_iter().try_for_each(|node| partition.update(agents, nodes, fault, node))
    }

    /// Forgets a partition that has ended, and returns how many packets it has dropped.
    pub(super) fn take_dropped(&mut self, fault: FaultId) -> u64 {
        self.0.remove(&fault).map_or(0, |partition| partition.dropped)
    }

    /// Extends the partitions to pods that have replaced others.
    pub(super) fn extend(&mut self, agents: &mut Agents, nodes: &Nodes) {
        for (fault, partition) in &mut self.0 {
            for node in agents.nodes() {
                if agents.open(node, Purpose::Network).is_some() {
                    partition.update(agents, nodes, *fault, node).or_log("extending a partition");
                }
            }
        }
    }

    /// Records that a node has a new pod, in which nothing is blocked.
    pub(super) fn forget_pod(&mut self, node: NodeId) {
        for partition in self.0.values_mut() {
            partition.blocked.remove(&node);
        }
    }
}

impl Partition {
    /// The addresses whose packets must not reach this node.
    fn sources(&self, nodes: &Nodes, node: NodeId) -> Vec<IpAddr> {
        let addresses = |link: &Link| nodes[link.from].sources.as_ref().or(self.fixed.get(&link.from));
        self.links.iter().filter(|link| link.to == node).filter_map(addresses).flatten().copied().collect()
    }

    /// Brings the firewall of one node up to date.
    fn update(
        &mut self,
        agents: &mut Agents,
        nodes: &Nodes,
        fault: FaultId,
        node: NodeId,
    ) -> Result<(), WorldError> {
        let sources = self.sources(nodes, node);
        let former = self.blocked.remove(&node).unwrap_or_default();
        if !sources.is_empty() && agents.open(node, Purpose::Network).is_some() {
            self.blocked.insert(node, sources.clone());
        }
        if sources != former {
            let block = |_: &_| Order::Block { fault: fault.0, sources: sources.clone() };
            self.dropped += agents.ask(node, Purpose::Network, block)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{N1, N2, N3, create, program};

    #[test]
    fn a_receiver_blocks_the_current_addresses_of_its_senders() {
        let (mut nodes, ..) = create(Some(program("a = { pods = 'app=a', count = 2 }\nb.hosts = ['b']")));
        let ip = |host| IpAddr::from([10, 0, 0, host]);
        let partition = Partition {
            links: vec![Link { from: N2, to: N1 }, Link { from: N3, to: N1 }],
            fixed: SmallMap::from([(N3, vec![ip(3)])]),
            ..Partition::default()
        };
        for pod in [ip(2), ip(4)] {
            nodes[N2].sources = Some(vec![pod]);
            assert_eq!(partition.sources(&nodes, N1), [pod, ip(3)]);
        }
        assert!(partition.sources(&nodes, N3).is_empty(), "the links have one direction");
    }
}

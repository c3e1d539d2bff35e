//! The backend of processes that run on other machines already. A role with `agent`, `find` and `start` gets
//! kills, pauses and partitions. Any other has only custom faults.

use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{Disruption, FaultId, NodeId, WorldError};
use rashomon_net::Network;
use rashomon_remote::agent::{Order, Target};
use rashomon_sandbox::command::{Processes, Task};
use rashomon_sandbox::context::NodeCommands;
use rashomon_system_file::{BackendCapabilities, Launch};

use super::agents::{Agents, Purpose, Site, mark_absent};
use super::attach;
use super::partitions::Partitions;
use crate::backend::{Change, Kill, NodeBackend, Situation, StartRule};
use crate::config::Config;
use crate::impacts::Impacts;
use crate::node::{Node, Nodes};

#[derive(Debug)]
pub(crate) struct Hosts {
    config: Arc<Config>,
    agents: Agents,
    partitions: Partitions,
}

impl Hosts {
    pub(crate) fn new<'a>(config: &Arc<Config>, nodes: impl Iterator<Item = &'a Node>) -> Hosts {
        Hosts {
            config: Arc::clone(config),
            agents: Agents::new(config, nodes),
            partitions: Partitions::default(),
        }
    }

    /// Sets how agents reach each host. The commands may name other nodes, whose addresses can change.
    fn update_sites(&mut self, nodes: &Nodes) {
        for context in nodes.contexts() {
            let Launch::Hosts(_, Some(control)) = &context.role().launch else { continue };
            let mut command =
                Task::new(context.command(&control.agent), &control.agent.place, &self.config.executable);
            command.processes = Processes::Harness;
            let target =
                Target::Host { find: context.expand(&control.find), start: context.expand(&control.start) };
            self.agents.set_site(context.node, Site::Host { command: Box::new(command), target });
        }
    }
}

impl NodeBackend for Hosts {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::REMOTE
    }

    fn start_rule(&self) -> StartRule {
        StartRule::AtOnce
    }

    /// The first start only records that the node runs.
    fn start(
        &mut self,
        nodes: &mut Nodes,
        node: NodeId,
        _: &Network,
        timeout: Duration,
    ) -> Result<(), WorldError> {
        let node = &mut nodes[node];
        if node.startup.incarnation() > 0 {
            self.agents.ask(node.id, Purpose::Processes, |_| Order::Start)?;
        }
        attach(&self.config, node, timeout);
        if node.context().is_some_and(|context| context.role().ready.is_none()) {
            node.mark_ready(self.config.now());
        }
        Ok(())
    }

    fn disconnect(&mut self, _: &mut Nodes) {
        self.agents.close_all();
    }

    fn execute_at(&self, _: &Node, task: &mut Task) {
        task.processes = Processes::External;
    }

    fn advance(&mut self, nodes: &mut Nodes, _: &mut Impacts, _: Situation) -> Vec<Change> {
        self.partitions.extend(&mut self.agents, nodes);
        Vec::new()
    }

    fn freeze(&mut self, nodes: &mut Nodes, targets: &[NodeId]) -> Result<(), WorldError> {
        self.agents.freeze(nodes, targets)
    }

    fn kill(&mut self, node: &mut Node, network: &mut Network, _: bool) -> Result<Kill, WorldError> {
        if !self.agents.hold(node, true)? {
            return Ok(Kill::NoProcess);
        }
        self.agents.release(node.id)?;
        mark_absent(network, node.id);
        Ok(Kill::Killed)
    }

    fn pause(&mut self, node: &Node, network: &Network) -> Result<bool, WorldError> {
        self.agents.pause(node, network)
    }

    fn resume(&mut self, node: &Node) -> Result<(), WorldError> {
        self.agents.release(node.id)
    }

    fn start_agents(&mut self, nodes: &Nodes) {
        self.update_sites(nodes);
        self.agents.start_all(nodes);
    }

    fn has_started_agents(&mut self) -> Result<bool, WorldError> {
        self.agents.have_started()
    }

    fn before_fault(
        &mut self,
        nodes: &mut Nodes,
        _: FaultId,
        disruption: &Disruption,
        _: bool,
    ) -> Result<(), WorldError> {
        self.update_sites(nodes);
        self.agents.await_for(nodes, disruption);
        Ok(())
    }

    fn after_fault(
        &mut self,
        nodes: &mut Nodes,
        fault: FaultId,
        disruption: &Disruption,
    ) -> Result<(), WorldError> {
        self.partitions.begin(&mut self.agents, nodes, fault, disruption)
    }

    fn before_heal(&mut self, nodes: &Nodes, fault: FaultId) -> Result<(), WorldError> {
        self.partitions.end(&mut self.agents, nodes, fault)
    }

    fn take_dropped(&mut self, fault: FaultId) -> u64 {
        self.partitions.take_dropped(fault)
    }
}

//! The backend of pods.
//!
//! Kubernetes starts and restarts a pod's containers, so the backend only follows what a watch reports. A
//! node outlasts its pods: it moves on to the pod that replaces its last one.

mod node;
mod changes;
mod exits;
mod evictions;

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{Disruption, FaultId, NodeId, SmallMap, Time, WorldError};
use rashomon_net::Network;
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::notice::Notices;
use rashomon_process::stalls::StallMonitor;
use rashomon_remote::pods::{PodLog, Watch};
use rashomon_sandbox::command::{Processes, Task};
use rashomon_system_file::BackendCapabilities;

use super::agents::{Agents, mark_absent};
use super::attach;
use super::partitions::Partitions;
use crate::backend::{Change, Kill, NodeBackend, Situation, StartRule, Turns};
use crate::config::Config;
use crate::impacts::Impacts;
use crate::node::{Node, Nodes};
use exits::Exits;
use node::PodNode;

/// How often the watches are read.
const WATCH_INTERVAL: Duration = Duration::from_millis(50);

/// The pods of all roles.
#[derive(Debug)]
pub(crate) struct Pods {
    config: Arc<Config>,
    notices: Notices,
    /// The watch of each role, with the role's nodes.
    watches: Vec<(Watch, Vec<NodeId>)>,
    own: SmallMap<NodeId, PodNode>,
    agents: Agents,
    partitions: Partitions,
    /// What the world has yet to learn.
    changes: Vec<Change>,
    /// The state of the run when the world last asked for changes.
    situation: Situation,
    exits: Exits,
    /// The fault that was injected last.
    latest_fault: FaultId,
    /// When a fault last began, or a container started or ended.
    changed: Time,
    /// When the warm-up ended, and so the time limit began.
    warmed_up: Option<Time>,
    /// The longest time from the deletion of a pod until its successor was ready.
    time_to_replace: Option<Duration>,
    /// The logs of containers that have ended, until their last lines have arrived.
    closing: Vec<PodLog>,
    /// What the verdict should say about the pods.
    notes: BTreeSet<String>,
}

impl Pods {
    pub(crate) fn new<'a>(
        config: &Arc<Config>,
        nodes: impl Iterator<Item = &'a Node> + Clone,
        notices: &Notices,
    ) -> Pods {
        let first_address = |node: &Node| -> Option<Ipv4Addr> { Some(node.context()?.addresses[&node.id]) };
        let own = nodes.clone().filter_map(|node| Some((node.id, PodNode::new(first_address(node)?))));
        Pods {
            config: Arc::clone(config),
            notices: notices.clone(),
            watches: Vec::new(),
            own: own.collect(),
            agents: Agents::new(config, nodes),
            partitions: Partitions::default(),
            changes: Vec::new(),
            situation: Situation::default(),
            exits: Exits::default(),
            latest_fault: FaultId(0),
            changed: config.now(),
            warmed_up: None,
            time_to_replace: None,
            closing: Vec::new(),
            notes: BTreeSet::new(),
        }
    }

    fn own(&mut self, node: NodeId) -> &mut PodNode {
        self.own.get_mut(&node).expect("the node is a pod")
    }

    /// Marks the nodes whose pods are about to end.
    fn update_leaving(&self, nodes: &mut Nodes) {
        for (node, own) in &self.own {
            nodes[*node].is_leaving = own.is_leaving();
        }
    }
}

impl NodeBackend for Pods {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::REMOTE
    }

    fn prepare(&mut self, nodes: &mut Nodes, _: &StallMonitor) -> Result<(), WorldError> {
        let program = self.config.program.clone().expect("only programs have pods");
        for role in &program.roles {
            let Some(pods) = role.launch.pods() else { continue };
            let watch = Watch::start(pods, &self.config.executable)
                .map_err(doing(format!("watching the pods `{}`", pods.selector)))?;
            let own = nodes
                .ids_where(|node| node.context().is_some_and(|context| context.role().name == role.name));
            for node in &own {
                self.own(*node).latest = watch.latest.clone();
                nodes[*node].sources = Some(Vec::new());
            }
            self.watches.push((watch, own));
        }
        Ok(())
    }

    fn start_rule(&self) -> StartRule {
        StartRule::ByItself
    }

    /// Records that all containers of the node's pod run, and follows their logs.
    fn start(
        &mut self,
        nodes: &mut Nodes,
        node: NodeId,
        _: &Network,
        timeout: Duration,
    ) -> Result<(), WorldError> {
        attach(&self.config, &mut nodes[node], timeout);
        self.follow_containers(&mut nodes[node]);
        Ok(())
    }

    /// Kubernetes restarts the container.
    fn revive(&mut self, _: &mut Node, _: Time) -> bool {
        self.exits.open -= 1;
        true
    }

    fn disconnect(&mut self, nodes: &mut Nodes) {
        self.watches.clear();
        self.closing.clear();
        self.agents.close_all();
        let logs = self.own.values_mut().flat_map(PodNode::take_logs);
        nodes.add_readers(logs.map(|log| log.reader.into_thread()));
    }

    fn execute_at(&self, node: &Node, task: &mut Task) {
        let pod = self.own[&node.id].pod.iter();
        task.line.env.extend(pod.map(|pod| ("RASHOMON_POD".to_owned(), pod.name().to_owned())));
        task.processes = Processes::External;
    }

    fn last_lines(&self, node: &Node) -> Vec<String> {
        self.own[&node.id].last_lines()
    }

    /// Whether Kubernetes considers the pod ready, unless its role has `ready`.
    fn health(&self, node: &Node) -> Option<Result<(), String>> {
        let pod = self.own[&node.id].pod.as_ref()?;
        let result = || if pod.is_ready() { Ok(()) } else { Err(pod.describe()) };
        node.context()?.role().ready.is_none().then(result)
    }

    fn end_warm_up(&mut self, _: &Nodes) -> Result<(), WorldError> {
        self.warmed_up = Some(self.config.now());
        Ok(())
    }

    fn notes(&self) -> Vec<String> {
        self.notes.iter().cloned().collect()
    }

    fn follow(
        &mut self,
        nodes: &mut Nodes,
        impacts: &mut Impacts,
        situation: Situation,
    ) -> Option<Vec<Change>> {
        self.situation = situation;
        let (role, report) =
            self.watches.iter().find_map(|(watch, role)| Some((role, watch.changes.try_recv().ok()?)))?;
        let role = role.clone();
        match report {
            Ok(pods) => self.apply(nodes, impacts, &role, &pods),
            Err(reason) => self.give_up(&mut nodes[role[0]], reason),
        }
        self.update_leaving(nodes);
        Some(std::mem::take(&mut self.changes))
    }

    fn advance(&mut self, nodes: &mut Nodes, impacts: &mut Impacts, situation: Situation) -> Vec<Change> {
        self.situation = situation;
        for node in self.watches.iter().flat_map(|(_, role)| role).copied().collect::<Vec<_>>() {
            self.check_removal(node, impacts);
            self.check_wait(nodes, node);
            self.check_logs(&mut nodes[node]);
        }
        self.update_leaving(nodes);
        self.closing.retain_mut(|log| !log.has_ended());
        if let Some(reason) = self.config.lease.as_ref().and_then(|lease| lease.loss()) {
            let first = nodes.ids()[0];
            self.give_up(&mut nodes[first], reason);
        }
        self.partitions.extend(&mut self.agents, nodes);
        std::mem::take(&mut self.changes)
    }

    fn poll_interval(&self) -> Option<Duration> {
        (!self.watches.is_empty()).then_some(WATCH_INTERVAL)
    }

    /// Whether Kubernetes has yet to remove the node's pod, or to start its container.
    fn will_return(&self, nodes: &Nodes, node: NodeId) -> bool {
        let own = &self.own[&node];
        (nodes[node].lifecycle.is_killed() || own.is_deleted || own.removal.is_some())
            && !nodes.iter().any(|node| matches!(node.lifecycle.state(), ProcessState::Crashed(_)))
    }

    fn awaited(&self, node: &Node) -> Option<String> {
        let own = &self.own[&node.id];
        (own.is_deleted || !node.lifecycle.is_ready()).then(|| format!("{}: {}", node.id, own.describe()))
    }

    fn has_open_exit(&self) -> bool {
        self.exits.open > 0
    }

    fn freeze(&mut self, nodes: &mut Nodes, targets: &[NodeId]) -> Result<(), WorldError> {
        self.agents.freeze(nodes, targets)
    }

    fn kill(&mut self, node: &mut Node, network: &mut Network, _: bool) -> Result<Kill, WorldError> {
        if !self.agents.hold(node, true)? {
            return Ok(Kill::NoProcess);
        }
        self.agents.release_containers(node.id);
        // The fault lasts until the watch shows other containers.
        self.own(node.id).ended_by = Some(self.latest_fault);
        self.exits.known.extend(self.own[&node.id].containers.values().map(|container| container.id.clone()));
        mark_absent(network, node.id);
        Ok(Kill::Killed)
    }

    fn pause(&mut self, node: &Node, network: &Network) -> Result<bool, WorldError> {
        self.agents.pause(node, network)
    }

    fn resume(&mut self, node: &Node) -> Result<(), WorldError> {
        self.agents.release(node.id)
    }

    /// The stop counts only when the watch shows that the pod is being deleted.
    fn ask_to_stop(&mut self, node: &mut Node, fault: FaultId, _: &mut Impacts) {
        self.own(node.id).evict(&node.machine, fault);
        node.is_leaving = self.own[&node.id].is_leaving();
    }

    fn roll_out(&mut self, nodes: &mut Nodes, turns: &mut Turns, impacts: &mut Impacts) -> bool {
        let has_begun = self.begin_rollout(nodes, turns, impacts);
        self.update_leaving(nodes);
        has_begun
    }

    fn start_agents(&mut self, nodes: &Nodes) {
        self.agents.start_all(nodes);
    }

    fn has_started_agents(&mut self) -> Result<bool, WorldError> {
        self.agents.have_started()
    }

    fn before_fault(
        &mut self,
        nodes: &mut Nodes,
        fault: FaultId,
        disruption: &Disruption,
        is_alone: bool,
    ) -> Result<(), WorldError> {
        self.latest_fault = fault;
        self.changed = self.config.now();
        self.exits.begin_fault(nodes.ids(), disruption, is_alone);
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

    fn is_in_progress(&self, nodes: &Nodes, fault: FaultId) -> bool {
        self.own.iter().any(|(node, own)| own.is_ended_by(fault) && self.will_return(nodes, *node))
    }

    fn before_heal(&mut self, nodes: &Nodes, fault: FaultId) -> Result<(), WorldError> {
        self.partitions.end(&mut self.agents, nodes, fault)
    }

    fn take_dropped(&mut self, fault: FaultId) -> u64 {
        self.partitions.take_dropped(fault)
    }
}

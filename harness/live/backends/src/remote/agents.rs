//! Starts the agents of nodes ahead of their faults, and sends them orders.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::{Disruption, FaultKind, NodeId, SmallMap, WorldError};
use rashomon_net::Network;
use rashomon_process::job::{Job, JobResult};
use rashomon_remote::agent::{Agent, LEASE, Order, Target};
use rashomon_remote::pods::{self, Latest, Pod};
use rashomon_sandbox::command::Task;
use rashomon_system_file::Launch;

use crate::backend::POLL;
use crate::config::Config;
use crate::node::{Node, Nodes};

/// What an agent is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Processes,
    Network,
}

impl Purpose {
    /// The agent that injects this kind of fault, if there is one.
    fn of(kind: FaultKind) -> Option<Purpose> {
        let purpose = if kind.is_link() { Purpose::Network } else { Purpose::Processes };
        Launch::AGENT_FAULTS.contains(&kind).then_some(purpose)
    }
}

/// Where the agents of a node run.
#[derive(Clone, Debug)]
pub(super) enum Site {
    /// `command` runs an agent on the host.
    Host { command: Box<Task>, target: Target },
    /// `pod` is the last state that the backend has handled, and `latest` may be ahead of it.
    Pod { pod: Pod, latest: Latest, allows_ptrace: bool },
}

/// The agents of the nodes of one backend.
#[derive(Debug)]
pub(super) struct Agents {
    config: Arc<Config>,
    /// The nodes that can have agents.
    nodes: SmallMap<NodeId, NodeAgents>,
}

#[derive(Debug, Default)]
struct NodeAgents {
    site: Option<Site>,
    processes: Connection,
    network: Connection,
    /// Whether the processes are held, and die when they are released.
    is_killing: bool,
}

#[derive(Debug, Default)]
enum Connection {
    #[default]
    None,
    Starting(Job<Vec<(Agent, Target)>>),
    /// The processes of a pod have one agent for each container.
    Open(Vec<(Agent, Target)>),
    Failed(String),
}

impl NodeAgents {
    fn connection(&mut self, purpose: Purpose) -> &mut Connection {
        let connection = match purpose {
            Purpose::Processes => &mut self.processes,
            Purpose::Network => &mut self.network,
        };
        if let Connection::Starting(job) = connection
            && let Some(result) = job.result()
        {
            *connection = result.map_or_else(Connection::Failed, Connection::Open);
        }
        connection
    }

    /// Begins to start an agent, unless it runs or starts already.
    fn start(&mut self, node: &Node, purpose: Purpose, executable: PathBuf) {
        let is_needed = match self.connection(purpose) {
            Connection::None | Connection::Failed(_) => true,
            Connection::Starting(_) => false,
            Connection::Open(agents) => agents.iter_mut().any(|(agent, _)| agent.has_ended()),
        };
        if let Some(site) = self.site.clone().filter(|site| is_needed && site.is_running()) {
            let job =
                Job::start(&node.machine, move |cancelled| site.connect(purpose, &executable, cancelled));
            *self.connection(purpose) = Connection::Starting(job);
        }
    }
}

impl Agents {
    pub(super) fn new<'a>(config: &Arc<Config>, nodes: impl Iterator<Item = &'a Node>) -> Agents {
        let able = nodes.filter_map(Node::context).filter(|context| context.role().launch.has_agent());
        let nodes = able.map(|context| (context.node, NodeAgents::default())).collect();
        Agents { config: Arc::clone(config), nodes }
    }

    /// The nodes that can have agents.
    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.nodes.keys().copied().collect()
    }

    /// Says where new agents of this node run.
    pub(super) fn set_site(&mut self, node: NodeId, site: Site) {
        self.nodes.entry(node).and_modify(|own| own.site = Some(site));
    }

    /// Ends the agents of a node, and forgets its site.
    pub(super) fn close(&mut self, node: NodeId) {
        self.nodes.entry(node).and_modify(|own| *own = NodeAgents::default());
    }

    pub(super) fn close_all(&mut self) {
        self.nodes.values_mut().for_each(|own| *own = NodeAgents::default());
    }

    /// Drops what belonged to the former containers of a pod.
    pub(super) fn forget_containers(&mut self, node: NodeId) {
        let Some(own) = self.nodes.get_mut(&node) else { return };
        own.processes = Connection::None;
        own.is_killing = false;
        if !matches!(own.connection(Purpose::Network), Connection::Open(_)) {
            own.network = Connection::None;
        }
    }

    /// The agents, if they have started.
    pub(super) fn open(&mut self, node: NodeId, purpose: Purpose) -> Option<&[(Agent, Target)]> {
        let Connection::Open(agents) = self.nodes.get_mut(&node)?.connection(purpose) else { return None };
        Some(agents)
    }

    /// Begins to start the agents that the plan needs at a node.
    pub(super) fn start(&mut self, node: &Node) {
        let Some(own) = self.nodes.get_mut(&node.id).filter(|_| is_fault_target(node)) else { return };
        for purpose in self.config.kinds.iter().copied().filter_map(Purpose::of) {
            own.start(node, purpose, self.config.executable.clone());
        }
    }

    pub(super) fn start_all(&mut self, nodes: &Nodes) {
        nodes.iter().for_each(|node| self.start(node));
    }

    /// Whether no agent is still starting. Returns an error if one cannot inject its faults.
    pub(super) fn have_started(&mut self) -> Result<bool, WorldError> {
        for (&node, own) in &mut self.nodes {
            for purpose in [Purpose::Processes, Purpose::Network] {
                match own.connection(purpose) {
                    Connection::Starting(_) => return Ok(false),
                    Connection::Failed(reason) => {
                        let reason = format!("{reason}\n`--nemesis` can leave out the faults of this agent");
                        return Err(WorldError::Node { node, reason });
                    }
                    Connection::None | Connection::Open(_) => {}
                }
            }
        }
        Ok(true)
    }

    /// Waits until the agents for a new fault have started or failed, so that it hits all its nodes at nearly
    /// the same time.
    pub(super) fn await_for(&mut self, nodes: &Nodes, disruption: &Disruption) {
        let kind = disruption.kind();
        let Some(purpose) = Purpose::of(kind).or(kind.is_link().then_some(Purpose::Network)) else { return };
        for (id, own) in &mut self.nodes {
            let node = &nodes[*id];
            let is_needed = match purpose {
                Purpose::Processes => disruption.nodes().contains(id) && node.lifecycle.is_external(),
                Purpose::Network => is_fault_target(node),
            };
            if is_needed {
                own.start(node, purpose, self.config.executable.clone());
                while let Connection::Starting(_) = own.connection(purpose) {
                    std::thread::sleep(POLL);
                }
            }
        }
    }

    /// Sends an order to each agent, and returns the sum of the results. That is 0 if an agent has ended with
    /// its container.
    pub(super) fn ask(
        &mut self,
        node: NodeId,
        purpose: Purpose,
        order: impl Fn(&Target) -> Order,
    ) -> Result<u64, WorldError> {
        let Some(own) = self.nodes.get_mut(&node) else { return Ok(0) };
        let result = match own.connection(purpose) {
            Connection::Open(agents) => agents.iter().map(|(agent, target)| agent.ask(&order(target))).sum(),
            Connection::Failed(reason) => Err(reason.clone()),
            Connection::None | Connection::Starting(_) => Ok(0),
        };
        result.or_else(|reason| {
            *own.connection(purpose) = Connection::None;
            let is_explained = own.site.as_ref().is_some_and(Site::has_ended);
            if is_explained { Ok(0) } else { Err(WorldError::Node { node, reason }) }
        })
    }

    /// Stops the processes of a node. If that `is_fatal`, they die when they are released. Returns false if
    /// the node has none.
    pub(super) fn hold(&mut self, node: &Node, is_fatal: bool) -> Result<bool, WorldError> {
        match self.nodes.get(&node.id).filter(|_| node.lifecycle.is_external()) {
            None => return Ok(false),
            Some(own) if own.is_killing => return Ok(true),
            Some(_) => {}
        }
        let hold = |target: &Target| Order::Hold { target: target.clone(), is_fatal };
        let has_processes = self.ask(node.id, Purpose::Processes, hold)? > 0;
        self.nodes.entry(node.id).and_modify(|own| own.is_killing = has_processes && is_fatal);
        Ok(has_processes)
    }

    /// Pauses the processes of a node. Returns false if it has none.
    pub(super) fn pause(&mut self, node: &Node, network: &Network) -> Result<bool, WorldError> {
        let is_paused = self.hold(node, false)?;
        if is_paused {
            mark_absent(network, node.id);
        }
        Ok(is_paused)
    }

    /// Holds those of the targets that are its nodes, in order to kill them.
    pub(super) fn freeze(&mut self, nodes: &Nodes, targets: &[NodeId]) -> Result<(), WorldError> {
        targets.iter().try_for_each(|node| self.hold(&nodes[*node], true).map(drop))
    }

    /// Ends a [hold](Self::hold).
    pub(super) fn release(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.nodes.entry(node).and_modify(|own| own.is_killing = false);
        self.ask(node, Purpose::Processes, |_| Order::Release).map(drop)
    }

    /// Ends a fatal hold without waiting for an answer, because each agent dies with its container.
    pub(super) fn release_containers(&mut self, node: NodeId) {
        self.nodes.entry(node).and_modify(|own| own.is_killing = false);
        for (agent, _) in self.open(node, Purpose::Processes).unwrap_or_default() {
            agent.send(&Order::Release);
        }
    }
}

/// Counts a node as needed during its fault, because the messages of its peers cannot be seen.
pub(super) fn mark_absent(network: &Network, node: NodeId) {
    network.presence(node).set_absent(true);
    network.presence(node).message_arrives();
}

fn is_fault_target(node: &Node) -> bool {
    node.context().is_some_and(|context| context.role().faults)
}

impl Site {
    fn is_running(&self) -> bool {
        match self {
            Site::Host { .. } => true,
            Site::Pod { pod, .. } => pod.all_running().is_some(),
        }
    }

    /// Whether a container has ended, and with it its agent. The watch reports that a little later.
    fn has_ended(&self) -> bool {
        let Site::Pod { pod, latest, .. } = self else { return false };
        let begun = Instant::now();
        while begun.elapsed() < LEASE {
            if latest.unchanged(pod).is_none() {
                return true;
            }
            std::thread::sleep(POLL);
        }
        false
    }

    fn connect(
        self,
        purpose: Purpose,
        executable: &Path,
        cancelled: &AtomicBool,
    ) -> JobResult<Vec<(Agent, Target)>> {
        let (pod, latest, allows_ptrace) = match self {
            Site::Host { command, target } => {
                return Ok(vec![checked(Agent::connect(*command)?, purpose, target)?]);
            }
            Site::Pod { pod, latest, allows_ptrace } => (pod, latest, allows_ptrace),
        };
        let running = pod.all_running().ok_or("a container of its pod does not run")?;
        let wanted = if purpose == Purpose::Network { 1 } else { running.len() };
        let start = |(name, id): (&str, &str)| {
            // An id has the form `containerd://ID`.
            let target = Target::Container(id.rsplit('/').next().unwrap_or(id).to_owned());
            if purpose == Purpose::Network {
                return checked(pods::network_agent(&pod, &latest, executable, cancelled)?, purpose, target);
            }
            pods::process_agent(&pod, name, allows_ptrace, &target, &latest, executable, cancelled)
                .and_then(|agent| checked(agent, purpose, target))
                .map_err(|reason| format!("the container `{name}`: {reason}"))
        };
        running.into_iter().take(wanted).map(start).collect()
    }
}

/// Returns the agent if it is able to inject its faults.
fn checked(agent: Agent, purpose: Purpose, target: Target) -> Result<(Agent, Target), String> {
    if purpose == Purpose::Network {
        // No packet comes from the broadcast address.
        for sources in [vec![Ipv4Addr::BROADCAST.into()], Vec::new()] {
            agent.ask(&Order::Block { fault: u32::MAX, sources })?;
        }
    } else {
        let reason = match target {
            Target::Host { .. } => "`find` prints the id of no running process",
            Target::Container(_) => "the agent sees no process of the container",
        };
        if agent.ask(&Order::Check(target.clone()))? == 0 {
            return Err(reason.to_owned());
        }
    }
    Ok((agent, target))
}

//! Starts the agents of a node ahead of its faults, and sends them orders.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::{FaultKind, NodeId, WorldError};
use rashomon_system_file::Launch;

use crate::agent::{Agent, LEASE, Order, Target};
use crate::command::task::Processes;
use crate::pods;
use crate::world::job::Job;
use crate::world::{LiveWorld, POLL};

/// What an agent is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Processes,
    Network,
}

/// The agents of a node.
#[derive(Debug, Default)]
pub(crate) struct Agents {
    processes: Connection,
    network: Connection,
    /// Whether the processes are held, and die when they are released.
    pub(super) is_killing: bool,
    /// The addresses that the agent blocks for each fault.
    pub(super) blocked: BTreeMap<u32, Vec<IpAddr>>,
}

#[derive(Debug, Default)]
enum Connection {
    #[default]
    None,
    Starting(Job<Agent>),
    Open(Agent),
    Failed(String),
}

impl Agents {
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

    /// The agent, if it has started.
    pub(super) fn open(&mut self, purpose: Purpose) -> Option<&mut Agent> {
        if let Connection::Open(agent) = self.connection(purpose) { Some(agent) } else { None }
    }

    /// Drops what belonged to the former container of a pod.
    pub(super) fn forget_container(&mut self) {
        self.processes = Connection::None;
        self.is_killing = false;
        if self.open(Purpose::Network).is_none() {
            self.network = Connection::None;
        }
    }
}

impl LiveWorld {
    /// Whether agents inject the faults of this node.
    pub(crate) fn has_agent(&self, node: NodeId) -> bool {
        self.context(node).is_some_and(|context| context.role().launch.has_agent())
    }

    /// The processes of a node, if it has any.
    pub(super) fn target(&self, node: NodeId) -> Option<Target> {
        let context = self.context(node)?;
        if let Launch::Hosts(_, Some(control)) = &context.role().launch {
            return Some(Target::Host {
                find: context.expand(&control.find),
                start: context.expand(&control.start),
            });
        }
        // An id has the form `containerd://ID`.
        Some(Target::Container(self.states[&node].pod.container.as_ref()?.rsplit('/').next()?.to_owned()))
    }

    /// Begins to start the agents that the plan needs at a node.
    pub(super) fn start_agents(&mut self, node: NodeId) {
        for kind in [FaultKind::Kill, FaultKind::Pause, FaultKind::Partition] {
            let purpose = if kind.is_link() { Purpose::Network } else { Purpose::Processes };
            if self.config.kinds.contains(&kind) && self.is_fault_target(node) {
                self.start_agent(node, purpose);
            }
        }
    }

    pub(super) fn is_fault_target(&self, node: NodeId) -> bool {
        self.has_agent(node) && self.context(node).is_some_and(|context| context.role().faults)
    }

    /// Starts the agents of all nodes, and returns an error if one cannot inject its faults.
    pub(crate) fn await_agents(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        for node in self.nodes.clone() {
            self.start_agents(node);
        }
        for node in self.nodes.clone() {
            for purpose in [Purpose::Processes, Purpose::Network] {
                while let Connection::Starting(_) = self.state_mut(node).agents.connection(purpose) {
                    self.pump(self.clock.now() + POLL);
                    self.check_start(interrupted)?;
                }
                if let Connection::Failed(reason) = self.state_mut(node).agents.connection(purpose) {
                    let reason = format!("{reason}\n`--nemesis` can leave out the faults of this agent");
                    return Err(WorldError::Node { node, reason });
                }
            }
        }
        Ok(())
    }

    /// Begins to start an agent, unless it runs or starts already.
    fn start_agent(&mut self, node: NodeId, purpose: Purpose) {
        let is_needed = match self.state_mut(node).agents.connection(purpose) {
            Connection::None | Connection::Failed(_) => true,
            Connection::Starting(_) => false,
            Connection::Open(agent) => agent.has_ended(),
        };
        let (true, Some(context), Some(target)) = (is_needed, self.context(node), self.target(node)) else {
            return;
        };
        let state = &self.states[&node];
        let job = match (&context.role().launch, state.pod.pod.clone()) {
            (Launch::Hosts(_, Some(control)), _) => {
                let mut task = self.task(context, &control.agent);
                task.processes = Processes::Harness;
                Job::start(&state.machine, move |_| checked(Agent::connect(task)?, purpose, target))
            }
            (Launch::Pods(role), Some(pod)) => {
                let allows_ptrace = role.permissions.allows_ptrace;
                let (latest, executable) = (state.pod.latest.clone(), self.config.executable.clone());
                Job::start(&state.machine, move |cancelled| {
                    let agent = match purpose {
                        Purpose::Network => pods::network_agent(&pod, &latest, &executable, cancelled),
                        Purpose::Processes => {
                            pods::process_agent(&pod, allows_ptrace, &target, &latest, &executable, cancelled)
                        }
                    };
                    checked(agent?, purpose, target)
                })
            }
            _ => return,
        };
        *self.state_mut(node).agents.connection(purpose) = Connection::Starting(job);
    }

    /// Waits until an agent has started or failed, before a new fault.
    pub(super) fn await_agent(&mut self, node: NodeId, purpose: Purpose) {
        self.start_agent(node, purpose);
        while let Connection::Starting(_) = self.state_mut(node).agents.connection(purpose) {
            std::thread::sleep(POLL);
        }
    }

    /// Sends an order, and returns its result. That is 0 if the agent has ended with the node's container.
    pub(super) fn ask(&mut self, node: NodeId, purpose: Purpose, order: &Order) -> Result<u64, WorldError> {
        let state = self.state_mut(node);
        let connection = state.agents.connection(purpose);
        let result = match connection {
            Connection::Open(agent) => agent.ask(order),
            Connection::Failed(reason) => Err(reason.clone()),
            Connection::None | Connection::Starting(_) => Ok(0),
        };
        result.or_else(|reason| {
            *connection = Connection::None;
            // The watch reports the end of a container a little later.
            let begun = Instant::now();
            while let Some(pod) = state.pod.pod.as_ref().filter(|_| begun.elapsed() < LEASE) {
                if state.pod.latest.unchanged(pod).is_none() {
                    return Ok(0);
                }
                std::thread::sleep(POLL);
            }
            Err(WorldError::Node { node, reason })
        })
    }
}

/// Returns the agent if it is able to inject its faults.
fn checked(agent: Agent, purpose: Purpose, target: Target) -> Result<Agent, String> {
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
        if agent.ask(&Order::Check(target))? == 0 {
            return Err(reason.to_owned());
        }
    }
    Ok(agent)
}

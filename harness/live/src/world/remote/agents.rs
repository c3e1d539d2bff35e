//! Starts the agents of a node ahead of its faults, and sends them orders.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::{FaultKind, NodeId, WorldError};
use rashomon_process::job::Job;
use rashomon_remote::agent::{Agent, LEASE, Order, Target};
use rashomon_remote::pods;
use rashomon_sandbox::command::Processes;
use rashomon_system_file::Launch;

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
    Starting(Job<Vec<(Agent, Target)>>),
    /// The processes of a pod have one agent for each container.
    Open(Vec<(Agent, Target)>),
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

    /// The agents, if they have started.
    pub(super) fn open(&mut self, purpose: Purpose) -> Option<&[(Agent, Target)]> {
        if let Connection::Open(agents) = self.connection(purpose) { Some(agents) } else { None }
    }

    /// Drops what belonged to the former containers of a pod.
    pub(super) fn forget_containers(&mut self) {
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
            Connection::Open(agents) => agents.iter_mut().any(|(agent, _)| agent.has_ended()),
        };
        let Some(context) = self.context(node).filter(|_| is_needed) else { return };
        let state = &self.states[&node];
        let job = match (&context.role().launch, state.pod.pod.clone()) {
            (Launch::Hosts(_, Some(control)), _) => {
                let mut task = self.task(context, &control.agent);
                task.processes = Processes::Harness;
                let (find, start) = (context.expand(&control.find), context.expand(&control.start));
                Job::start(&state.machine, move |_| {
                    Ok(vec![checked(Agent::connect(task)?, purpose, Target::Host { find, start })?])
                })
            }
            (Launch::Pods(role), Some(pod)) if pod.all_running().is_some() => {
                let allows_ptrace = role.permissions.allows_ptrace;
                let (latest, executable) = (state.pod.latest.clone(), self.config.executable.clone());
                Job::start(&state.machine, move |cancelled| {
                    let running = pod.all_running().ok_or("a container of its pod does not run")?;
                    let wanted = if purpose == Purpose::Network { 1 } else { running.len() };
                    let start = |(name, id): (&str, &str)| {
                        // An id has the form `containerd://ID`.
                        let target = Target::Container(id.rsplit('/').next().unwrap_or(id).to_owned());
                        if purpose == Purpose::Network {
                            let agent = pods::network_agent(&pod, &latest, &executable, cancelled)?;
                            return checked(agent, purpose, target);
                        }
                        pods::process_agent(
                            &pod,
                            name,
                            allows_ptrace,
                            &target,
                            &latest,
                            &executable,
                            cancelled,
                        )
                        .and_then(|agent| checked(agent, purpose, target))
                        .map_err(|reason| format!("the container `{name}`: {reason}"))
                    };
                    running.into_iter().take(wanted).map(start).collect()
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

    /// Sends an order to each agent, and returns the sum of the results. That is 0 if an agent has ended with
    /// its container.
    pub(super) fn ask(
        &mut self,
        node: NodeId,
        purpose: Purpose,
        order: impl Fn(&Target) -> Order,
    ) -> Result<u64, WorldError> {
        let state = self.state_mut(node);
        let connection = state.agents.connection(purpose);
        let result = match connection {
            Connection::Open(agents) => agents.iter().map(|(agent, target)| agent.ask(&order(target))).sum(),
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

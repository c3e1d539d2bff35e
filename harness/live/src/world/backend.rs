//! The two ways to run a node: as a local process, or on a host or in a pod. [`NodeBackend`] hides the
//! difference from the rest of the world.

use std::sync::Arc;

use rashomon_core::{Deadline, Link, NodeId, TraceEvent, WorldError};
use rashomon_net::address::Addresses;
use rashomon_process::clock::Clock;
use rashomon_process::config::{NodeConfig, Peer, VERSION};
use rashomon_process::control::Order;
use rashomon_process::doing;
use rashomon_process::logging::OrLog;
use rashomon_process::machine::Isolation;
use rashomon_process::notice::Notices;
use rashomon_sandbox::command::{Processes, Task};
use rashomon_sandbox::messages::SupervisedProgram;
use rashomon_sandbox::node_process::{NodeProcess, StartRequest};
use rashomon_system_file::{BackendCapabilities, Launch, NodeContext, Role};

use super::LiveWorld;
use super::node::NodeState;
use crate::config::Config;

/// Starts a node, signals it, and executes commands in its environment. Each method gets only the state of
/// that one node.
pub(super) trait NodeBackend {
    fn capabilities(&self) -> BackendCapabilities;

    /// Starts or restarts a node whose files are prepared, without waiting until the node is ready.
    fn start(&self, state: &mut NodeState, context: StartContext<'_>) -> Result<(), WorldError>;

    /// Asks the supervisor to send a signal to the main process of its program. `id` numbers the request.
    /// Only called for supervised nodes.
    fn signal(&self, state: &mut NodeState, id: u64, signal: i32);

    /// Sets which processes a task sees, so that it runs like a command on the node's own host.
    fn execute_at(&self, state: &NodeState, task: &mut Task);
}

/// What a backend knows about the run when it starts a node.
pub(super) struct StartContext<'a> {
    config: &'a Config,
    nodes: &'a [NodeId],
    addresses: &'a Addresses,
    clock: Clock,
    /// Receives the output and the exit of the node.
    notices: &'a Notices,
    /// The node's role in a program; `None` for a reference system.
    role: Option<&'a Role>,
    /// The program for the node's supervisor, if it has one.
    supervised: Option<SupervisedProgram>,
    /// When the node must be ready.
    deadline: Deadline,
    /// The number of the last order to any node.
    last_order: u64,
}

impl LiveWorld {
    pub(super) fn backend(&self, node: NodeId) -> &'static dyn NodeBackend {
        match self.context(node).map(|context| &context.role().launch) {
            None | Some(Launch::Command(_) | Launch::Image(..)) => &LocalProcess,
            Some(Launch::Hosts(..) | Launch::Pods(_)) => &Remote,
        }
    }

    /// Starts a node. The node reports readiness later.
    pub(super) fn launch(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.await_power_failures()?;
        let incarnation = self.states[&node].startup.incarnation() + 1;
        tracing::info!("{node} starts, incarnation {incarnation}");
        self.copy_after_crash(node).or_log(format_args!("copying the files of {node}"));
        let supervised = self.supervised(node)?;
        // The world mounts the container, and not the backend, because a container may have volumes on the
        // disks of other nodes.
        self.mount_container(node).map_err(doing(format!("preparing the container of {node}")))?;
        let backend = self.backend(node);
        let program = self.states[&node].program.clone();
        let role =
            |program| NodeContext { program, addresses: &self.ips, run: &self.config.dir, node }.role();
        let timeout = if incarnation == 1 { self.start_timeout(node) } else { self.restart_timeout };
        let context = StartContext {
            config: &self.config,
            nodes: &self.nodes,
            addresses: self.fabric.addresses(),
            clock: self.clock,
            notices: &self.notices_sender,
            role: program.as_deref().map(role),
            supervised,
            deadline: self.deadline(timeout),
            last_order: self.next_order - 1,
        };
        // A reference node reports its start itself, when it opens its sockets.
        if program.is_some() {
            self.config.tracer.record(TraceEvent::Boot { at: self.clock.now(), node, incarnation });
        }
        backend.start(self.states.get_mut(&node).expect("every node has a state"), context)?;
        self.pids().into_values().chain(self.disk_servers()).for_each(|pid| self.stalls.add_child(pid));
        // The checks of a supervised node start when its supervisor has prepared its folder.
        if !backend.capabilities().supervised {
            self.start_checks(node);
        }
        Ok(())
    }

    pub(super) fn signal(&mut self, node: NodeId, signal: i32) {
        tracing::info!("sending signal {signal} to {node}");
        let id = self.new_order_id();
        self.backend(node).signal(self.state_mut(node), id, signal);
    }
}

/// A child of the harness: a node of a reference system, or the supervisor of a program. The commands of a
/// role with an image enter their container themselves.
struct LocalProcess;

impl NodeBackend for LocalProcess {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::LOCAL
    }

    fn start(&self, state: &mut NodeState, context: StartContext<'_>) -> Result<(), WorldError> {
        let StartContext {
            config, nodes, addresses, clock, notices, supervised, deadline, last_order, ..
        } = context;
        let node = state.node;
        let now = clock.now();
        let link = |from, to| Link { from, to };
        let others = nodes.iter().filter(|other| **other != node);
        let peers = others.map(|peer| Peer {
            node: *peer,
            address: addresses.send_address(link(node, *peer)),
            listen: addresses.receive_address(link(*peer, node)),
        });
        state.startup.next_incarnation();
        // The configuration includes the disk and clock settings of all earlier orders.
        state.orders.configure(last_order);
        state.traced = config.tracer.stretch();
        let node_config = NodeConfig {
            version: VERSION,
            run: config.run,
            me: node,
            nodes: nodes.to_vec(),
            incarnation: state.startup.incarnation(),
            parent: state.machine.harness_pid(),
            clock,
            seed: config.seed,
            clients: addresses.client_address(node),
            peers: peers.collect(),
            bugs: config.bugs.clone(),
            options: config.options.clone(),
            log: state.dir.join("wal"),
            disk_delay: state.syncs.delay(),
            slowdown: state.throttle.factor(),
            wall: state.orders.wall_clock(),
            syncs_fail: state.syncs.are_failing(),
            traces: state.traced.is_some(),
        };
        let path = state.dir.join("config.json");
        serde_json::to_vec_pretty(&node_config)
            .map_err(std::io::Error::from)
            .and_then(|text| std::fs::write(&path, text))
            .map_err(doing(format!("writing {}", path.display())))?;
        let launch = StartRequest {
            executable: &config.executable,
            system: &config.system,
            node,
            incarnation: state.startup.incarnation(),
            dir: &state.dir,
            program: supervised.as_ref(),
            disk: state.storage.control(),
            shared: state.storage.shared.as_ref(),
            watch: &state.watch,
            tracer: &config.tracer,
            clock,
        };
        let process = NodeProcess::launch(&state.machine, &launch, notices.clone())
            .map_err(doing(format!("spawning {node}")))?;
        state.lifecycle.start(process, deadline);
        state.startup.begin(now);
        Ok(())
    }

    fn signal(&self, state: &mut NodeState, id: u64, signal: i32) {
        state.order(id, &Order::Signal { id, signal });
    }

    fn execute_at(&self, state: &NodeState, task: &mut Task) {
        task.processes = match (state.lifecycle.process(), state.machine.isolation) {
            (_, Isolation::None) => Processes::Harness,
            (Some(process), Isolation::PidNamespace) => Processes::Node(Arc::clone(&process.pidfd)),
            (None, Isolation::PidNamespace) => Processes::Isolated,
        };
    }
}

/// A node on another host or in a pod. Starting it only records that it runs; see [`super::remote`].
struct Remote;

impl NodeBackend for Remote {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::REMOTE
    }

    fn start(&self, state: &mut NodeState, context: StartContext<'_>) -> Result<(), WorldError> {
        let role = context.role.expect("only programs have hosts");
        let now = context.clock.now();
        state.lifecycle.attach_external(context.deadline);
        state.startup.next_incarnation();
        state.startup.begin(now);
        if role.ready.is_none() && role.launch.pods().is_none() {
            state.mark_ready(now);
        }
        Ok(())
    }

    fn signal(&self, state: &mut NodeState, _: u64, _: i32) {
        unreachable!("{} is not supervised, so no fault signals it", state.node);
    }

    fn execute_at(&self, state: &NodeState, task: &mut Task) {
        task.line
            .env
            .extend(state.pod.pod.iter().map(|pod| ("RASHOMON_POD".to_owned(), pod.name().to_owned())));
        task.processes = Processes::External;
    }
}

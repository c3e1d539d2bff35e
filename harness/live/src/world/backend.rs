//! The ways to run a node. The rest of the world uses [`NodeBackend`], and does not know which one a node
//! has.

use std::sync::Arc;

use rashomon_core::{NodeId, WorldError};
use rashomon_system_file::{BackendCapabilities, Launch};

use super::node::ProcessState;
use super::{LiveWorld, doing};
use crate::command::task::{Processes, Task};
use crate::logging::OrLog;
use crate::net::fabric::FabricKind;
use crate::process::control::Order;

/// Starts nodes, signals them, and executes commands at them.
pub(super) trait NodeBackend {
    fn capabilities(&self) -> BackendCapabilities;

    /// Starts the next incarnation of a node, without waiting until it is ready.
    fn start(&self, world: &mut LiveWorld, node: NodeId) -> Result<(), WorldError>;

    /// Sends a signal to the main process of a program. Only called for supervised nodes.
    fn signal(&self, world: &mut LiveWorld, node: NodeId, signal: i32);

    /// Makes a task execute at the node when it is run.
    fn execute_at(&self, world: &LiveWorld, node: NodeId, task: &mut Task);
}

impl LiveWorld {
    pub(super) fn backend(&self, node: NodeId) -> &'static dyn NodeBackend {
        match self.context(node).map(|context| &context.role().launch) {
            None | Some(Launch::Command(_) | Launch::Image(..)) => &LocalProcess,
            Some(Launch::Hosts(_)) => &ExistingHost,
        }
    }

    /// Starts a node. The node reports readiness later.
    pub(super) fn launch(&mut self, node: NodeId) -> Result<(), WorldError> {
        tracing::info!("{node} starts, incarnation {}", self.states[&node].startup.incarnation() + 1);
        self.backend(node).start(self, node)
    }

    pub(super) fn signal(&mut self, node: NodeId, signal: i32) {
        tracing::info!("sending signal {signal} to {node}");
        self.backend(node).signal(self, node, signal);
    }
}

/// A child of the harness: a node of a reference system, or the supervisor of a program. The commands of a
/// role with an image enter their container themselves.
struct LocalProcess;

impl NodeBackend for LocalProcess {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::LOCAL
    }

    fn start(&self, world: &mut LiveWorld, node: NodeId) -> Result<(), WorldError> {
        world.copy_after_crash(node).or_log(format_args!("copying the files of {node}"));
        let program = world.supervised(node)?;
        world.mount_container(node).map_err(doing(format!("preparing the container of {node}")))?;
        world.spawn(node, program.as_ref())
    }

    fn signal(&self, world: &mut LiveWorld, node: NodeId, signal: i32) {
        world.order(node, |id| Order::Signal { id, signal });
    }

    fn execute_at(&self, world: &LiveWorld, node: NodeId, task: &mut Task) {
        task.processes = match (&world.states[&node].process, world.config.fabric) {
            (_, FabricKind::Loopback) => Processes::Harness,
            (ProcessState::Running(process), FabricKind::Tun) => Processes::Node(Arc::clone(&process.pidfd)),
            (_, FabricKind::Tun) => Processes::Isolated,
        };
    }
}

/// A node that is already running. The harness reaches it only through requests and the file's commands.
struct ExistingHost;

impl NodeBackend for ExistingHost {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::HOSTS
    }

    fn start(&self, world: &mut LiveWorld, node: NodeId) -> Result<(), WorldError> {
        let role = world.context(node).expect("only programs have hosts").role();
        let now = world.clock.now();
        let (is_ready, deadline) = (role.ready.is_none(), now + role.timeout);
        let state = world.state_mut(node);
        state.process = ProcessState::External;
        state.startup.next_incarnation();
        state.startup.begin(now, deadline);
        if is_ready {
            state.startup.mark_ready(now);
        }
        world.start_checks(node);
        Ok(())
    }

    fn signal(&self, _: &mut LiveWorld, node: NodeId, _: i32) {
        unreachable!("{node} is not supervised, so no fault signals it");
    }

    fn execute_at(&self, _: &LiveWorld, _: NodeId, task: &mut Task) {
        task.processes = Processes::External;
    }
}

//! A node as the harness sees it, across restarts: its process and its machine.

mod startup;
mod membership;
mod orders;
mod storage;
mod syncs;
mod throttle;

use std::path::PathBuf;
use std::sync::Arc;

use rashomon_core::{NodeId, Time};
use rashomon_system_file::Program;

use super::evidence::Evidence;
use super::job::Job;
use super::operational::Stopping;
use crate::process::NodeProcess;
use crate::process::control::Order;
use crate::process::log_watch::LogWatch;
use crate::process::machine::Machine;
use membership::Membership;
use orders::Orders;
use startup::Startup;
use storage::Storage;
use syncs::Syncs;
use throttle::Throttle;

/// The process of a node.
#[derive(Debug)]
pub(super) enum ProcessState {
    /// The process runs, unless it is paused.
    Running(NodeProcess),
    /// A fault killed the process, or it was never started.
    Killed,
    /// The process ended by itself for this reason, and stays down.
    Crashed(String),
    /// The process exited in an allowed way, and restarts at this time.
    Exited(Time),
    /// The process runs on a host listed in the system file, where the harness cannot observe it.
    External,
}

/// A node, its process and its machine.
#[derive(Debug)]
pub(super) struct NodeState {
    /// The node.
    pub(super) node: NodeId,
    /// Its folder.
    pub(super) dir: PathBuf,
    /// Spawns its processes.
    pub(super) machine: Machine,
    /// The variant of the program that the node runs.
    pub(super) program: Option<Arc<Program>>,
    pub(super) process: ProcessState,
    /// Whether a fault pauses the process.
    pub(super) paused: bool,
    pub(super) stopping: Option<Stopping>,
    /// Whether the supervisor has ended the program because it could not control its clock or disk.
    pub(super) has_lost_control: bool,
    pub(super) watch: LogWatch,
    /// Checks whether the node is ready, and whether it leads.
    pub(super) checks: Option<Job>,
    /// The latest health check, with the pause after it.
    pub(super) health_check: Option<Job<()>>,
    pub(super) startup: Startup,
    pub(super) membership: Membership,
    pub(super) orders: Orders,
    pub(super) storage: Storage,
    pub(super) evidence: Evidence,
    pub(super) syncs: Syncs,
    pub(super) throttle: Throttle,
}

impl NodeState {
    /// A machine on which no process was ever started.
    pub(super) fn new(
        node: NodeId,
        dir: PathBuf,
        machine: Machine,
        program: Option<Arc<Program>>,
    ) -> NodeState {
        NodeState {
            node,
            dir,
            machine,
            program,
            process: ProcessState::Killed,
            paused: false,
            stopping: None,
            has_lost_control: false,
            watch: LogWatch::default(),
            checks: None,
            health_check: None,
            startup: Startup::default(),
            membership: Membership::default(),
            orders: Orders::default(),
            storage: Storage::default(),
            evidence: Evidence::default(),
            syncs: Syncs::default(),
            throttle: Throttle::default(),
        }
    }

    /// Whether this incarnation still runs. The output of a process may arrive after its end.
    pub(super) fn is_current(&self, incarnation: u32) -> bool {
        self.startup.incarnation() == incarnation && (self.is_alive() || self.is_external())
    }

    /// Its process, if there is one.
    pub(super) fn process(&mut self) -> Option<&mut NodeProcess> {
        match &mut self.process {
            ProcessState::Running(process) => Some(process),
            ProcessState::Killed
            | ProcessState::Crashed(_)
            | ProcessState::Exited(_)
            | ProcessState::External => None,
        }
    }

    /// Sends the order with this number to its process, if there is one.
    pub(super) fn order(&mut self, id: u64, order: &Order) {
        match self.process().map(|process| process.order(order)) {
            Some(Ok(())) => self.orders.record_sent(id),
            // A broken pipe belongs to a process that has just ended.
            Some(Err(error)) => tracing::warn!("sending an order to {}: {error}", self.node),
            None => {}
        }
    }

    /// Whether there is a process.
    pub(super) fn is_alive(&self) -> bool {
        match self.process {
            ProcessState::Running(_) => true,
            ProcessState::Killed
            | ProcessState::Crashed(_)
            | ProcessState::Exited(_)
            | ProcessState::External => false,
        }
    }

    /// Whether there is a process that is not paused.
    pub(super) fn is_running(&self) -> bool {
        self.is_alive() && !self.paused
    }

    /// Whether there is a process that is neither paused nor ready.
    pub(super) fn is_starting(&self) -> bool {
        (self.is_running() || self.is_external())
            && !self.startup.is_ready()
            && !self.membership.has_left()
            && self.stopping.is_none()
    }

    /// Whether there is a process that is ready, and neither paused nor about to stop.
    pub(super) fn is_serving(&self) -> bool {
        self.is_running() && self.startup.is_ready() && self.stopping.is_none()
    }

    /// Whether the node runs, and is neither paused nor about to stop.
    pub(super) fn is_up(&self) -> bool {
        self.is_running() && self.stopping.is_none() || self.is_external()
    }

    fn is_external(&self) -> bool {
        matches!(self.process, ProcessState::External)
    }

    /// When its process is started again, if it has exited.
    pub(super) fn restart_at(&self) -> Option<Time> {
        if let ProcessState::Exited(at) = self.process { Some(at) } else { None }
    }
}

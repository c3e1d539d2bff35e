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
use rashomon_process::control::{Order, Preemption};
use rashomon_process::job::Job;
use rashomon_process::lifecycle::Lifecycle;
use rashomon_process::machine::Machine;
use rashomon_sandbox::log_watch::LogWatch;
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_system_file::Program;

use super::evidence::Evidence;
use super::operational::Stopping;
use super::remote::{Agents, PodNode};
use membership::Membership;
use orders::Orders;
use startup::Startup;
use storage::Storage;
use syncs::Syncs;
use throttle::Throttle;

/// A node, its process and its machine.
#[derive(Debug)]
pub(super) struct NodeState {
    /// The node.
    pub(super) node: NodeId,
    /// The node's folder within the folder of the run.
    pub(super) dir: PathBuf,
    /// Owns the node's namespaces, and spawns its processes.
    pub(super) machine: Machine,
    /// The variant of the program that the node runs.
    pub(super) program: Option<Arc<Program>>,
    pub(super) lifecycle: Lifecycle<NodeProcess>,
    pub(super) stopping: Option<Stopping>,
    /// Whether the supervisor has ended the program because it could not control its clock or disk.
    pub(super) has_lost_control: bool,
    /// Whether the node had no open port when it was ended for not getting ready.
    pub(super) was_stuck_in_start: bool,
    pub(super) watch: LogWatch,
    /// The [stretch](rashomon_process::trace::Tracer::stretch) of the trace that the process was last
    /// asked to record.
    pub(super) traced: Option<u64>,
    /// Checks whether the node is ready, and whether it leads.
    pub(super) checks: Option<Job>,
    /// The job that runs the latest health check, and then waits until the next check is due.
    pub(super) health_check: Option<Job<()>>,
    pub(super) startup: Startup,
    pub(super) membership: Membership,
    pub(super) orders: Orders,
    pub(super) storage: Storage,
    pub(super) evidence: Evidence,
    pub(super) syncs: Syncs,
    pub(super) throttle: Throttle,
    /// The active `preempt` faults, oldest first.
    pub(super) preemptions: Vec<Preemption>,
    /// Empty unless the node is a pod.
    pub(super) pod: PodNode,
    pub(super) agents: Agents,
}

impl NodeState {
    /// A node whose process was never started.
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
            lifecycle: Lifecycle::new(),
            stopping: None,
            has_lost_control: false,
            was_stuck_in_start: false,
            watch: LogWatch::default(),
            traced: None,
            checks: None,
            health_check: None,
            startup: Startup::default(),
            membership: Membership::default(),
            orders: Orders::default(),
            storage: Storage::default(),
            evidence: Evidence::default(),
            syncs: Syncs::default(),
            throttle: Throttle::default(),
            preemptions: Vec::new(),
            pod: PodNode::default(),
            agents: Agents::default(),
        }
    }

    /// Whether the process from this start of the node is still running. The output of a process may arrive
    /// after its end.
    pub(super) fn is_current(&self, incarnation: u32) -> bool {
        self.startup.incarnation() == incarnation && !self.lifecycle.is_down()
    }

    /// Records that the node has finished starting.
    pub(super) fn mark_ready(&mut self, now: Time) {
        self.lifecycle.mark_ready();
        self.startup.record_ready(now);
    }

    /// Records a successful request. Until the process is ready, the reply may be from its predecessor.
    pub(super) fn record_reply(&mut self) {
        if self.lifecycle.is_ready() {
            self.startup.record_reply();
        }
    }

    /// The node's process, if there is one.
    pub(super) fn process(&mut self) -> Option<&mut NodeProcess> {
        self.lifecycle.process_mut()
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

    /// Whether there is a process that is neither paused nor ready.
    pub(super) fn is_starting(&self) -> bool {
        self.lifecycle.is_starting()
            && !self.membership.has_left()
            && self.stopping.is_none()
            && !self.pod.is_leaving()
    }

    /// Whether there is a process that is ready, and neither paused nor about to stop.
    pub(super) fn is_serving(&self) -> bool {
        self.is_up() && self.lifecycle.is_ready()
    }

    /// Whether the node runs, and is neither paused nor about to stop.
    pub(super) fn is_up(&self) -> bool {
        !self.lifecycle.is_down()
            && !self.lifecycle.is_paused()
            && self.stopping.is_none()
            && !self.pod.is_leaving()
    }
}

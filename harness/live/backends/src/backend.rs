//! The interface between the world and the ways to run a node.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::process::ExitStatus;
use std::time::Duration;

use rashomon_core::{Disruption, Event, FaultId, NodeId, Time, WorldError};
use rashomon_net::Network;
use rashomon_process::control::Report;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::stalls::StallMonitor;
use rashomon_sandbox::command::Task;
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_system_file::BackendCapabilities;

use crate::impacts::Impacts;
use crate::node::{Node, Nodes};

/// The polling interval for background work that sends no notice when it ends, such as a command.
pub const POLL: Duration = Duration::from_millis(5);

/// The pause before a program that has exited is started again.
pub const RESTART_DELAY: Duration = Duration::from_millis(200);

/// The nodes that wait for their turn in a rolling restart, each with its fault.
pub type Turns = VecDeque<(FaultId, NodeId)>;

/// One way to run nodes. A backend serves all nodes of its kind, since they may share a disk or a watch.
///
/// A method that gets a [`Node`] or its id is called only for the nodes of this backend. The others are
/// called for each backend of the run. No method waits for a notice, because only the world reads those.
pub trait NodeBackend: Debug + Send {
    /// What the harness can do with the nodes.
    fn capabilities(&self) -> BackendCapabilities;

    // Starts and ends.

    /// Creates what the nodes need before any of them starts.
    fn prepare(&mut self, _nodes: &mut Nodes, _stalls: &StallMonitor) -> Result<(), WorldError> {
        Ok(())
    }

    /// When a node starts again after a fault has killed it.
    fn start_rule(&self) -> StartRule {
        StartRule::AfterDependencies
    }

    /// Starts a node that is down, without waiting. It must be ready `timeout` after its process has begun.
    fn start(
        &mut self,
        nodes: &mut Nodes,
        node: NodeId,
        network: &Network,
        timeout: Duration,
    ) -> Result<(), WorldError>;

    /// Sees a report of the node's current process, before the world acts on it.
    fn handle_report(&mut self, _node: &mut Node, _report: &Report) {}

    /// Records that the node's process has ended. The world reads its last reports afterwards.
    fn mark_down(&mut self, _node: NodeId) {}

    /// Decides what follows when a process has ended by itself. Returns the next state of the node, and the
    /// event that reports the end. By default the node has crashed.
    fn exited(&mut self, node: &mut Node, exit: Exit) -> (ProcessState<NodeProcess>, Event) {
        if node.lifecycle.is_ready() {
            node.lifecycle.set_deadline(node.deadline(exit.situation.restart_timeout));
        }
        let when = if node.is_restarting() { " while it restarted" } else { "" };
        let report = node.exit_report(&format!("{}{when}", exit.ending));
        tracing::info!("{} {report}", node.id);
        (ProcessState::Crashed(report.clone()), Event::Crash { node: node.id, report })
    }

    /// Lets a node start again at this time, if it has crashed. Returns false if it cannot start.
    fn revive(&mut self, node: &mut Node, at: Time) -> bool {
        node.lifecycle.revive(at);
        true
    }

    /// Closes the connections to nodes that outlive the run, which ends their faults.
    fn disconnect(&mut self, _nodes: &mut Nodes) {}

    // Observation.

    /// Sets which processes a task sees, so that it runs like a command on the node's own host.
    fn execute_at(&self, node: &Node, task: &mut Task);

    /// The ids of the processes whose usage counts as that of the node. `None` if they run elsewhere.
    fn processes(&self, _node: &Node) -> Option<Vec<i32>> {
        None
    }

    /// The last lines of the node's log.
    fn last_lines(&self, node: &Node) -> Vec<String> {
        node.lifecycle.process().map_or_default(NodeProcess::last_lines)
    }

    /// The node's health, if the backend knows it without a check of the system file.
    fn health(&self, _node: &Node) -> Option<Result<(), String>> {
        None
    }

    /// Makes the nodes report their syncs and restarts as events, unless they do so anyway.
    fn report_events(&mut self, _nodes: &mut Nodes) {}

    /// Whether the restarts of the nodes are reported as events.
    fn reports_restarts(&self) -> bool {
        true
    }

    /// Does what is due at the end of the warm-up.
    fn end_warm_up(&mut self, _nodes: &Nodes) -> Result<(), WorldError> {
        Ok(())
    }

    /// What the verdict should say about the nodes, apart from faults and crashes.
    fn notes(&self) -> Vec<String> {
        Vec::new()
    }

    // Work that goes on by itself.

    /// Handles one piece of news about nodes that start [by themselves](StartRule::ByItself). `None` if
    /// there is no more. The world must apply the changes before it calls this again.
    fn follow(&mut self, _nodes: &mut Nodes, _impacts: &mut Impacts, _now: Situation) -> Option<Vec<Change>> {
        None
    }

    /// Does the work that is due.
    fn advance(&mut self, _nodes: &mut Nodes, _impacts: &mut Impacts, _now: Situation) -> Vec<Change> {
        Vec::new()
    }

    /// How soon [`follow`](Self::follow) and [`advance`](Self::advance) must be called without a notice.
    fn poll_interval(&self) -> Option<Duration> {
        None
    }

    /// Whether the node will be replaced or started again without any help of the harness.
    fn will_return(&self, _nodes: &Nodes, _node: NodeId) -> bool {
        false
    }

    /// Describes the node, if the run is waiting for something else to start it.
    fn awaited(&self, _node: &Node) -> Option<String> {
        None
    }

    /// Whether an exit has been reported, but its node has not been [revived](Self::revive).
    fn has_open_exit(&self) -> bool {
        false
    }

    // Faults of one node.

    /// Stops those of the targets that are its nodes, so that none can react when the others are killed.
    fn freeze(&mut self, nodes: &mut Nodes, targets: &[NodeId]) -> Result<(), WorldError>;

    /// Kills the node's process, and waits for its end. The world then records that end.
    fn kill(&mut self, node: &mut Node, network: &mut Network, power_fails: bool)
    -> Result<Kill, WorldError>;

    /// Does to the disk of a node that is down what the kill has done. Returns the bytes that are known to be
    /// lost by now.
    fn crash_disk(&mut self, _node: &mut Node, _power_fails: bool) -> Result<u64, WorldError> {
        Ok(0)
    }

    /// Deletes the data that a node which is down has on this machine.
    fn wipe(&mut self, _node: &Node) -> Result<(), WorldError> {
        Ok(())
    }

    /// Pauses the node's process. Returns false if there is none.
    fn pause(&mut self, node: &Node, network: &Network) -> Result<bool, WorldError>;

    /// Continues the node's paused process.
    fn resume(&mut self, node: &Node) -> Result<(), WorldError>;

    /// Asks the node to stop as an operator would, without waiting. It starts again by itself.
    fn ask_to_stop(&mut self, _node: &mut Node, _fault: FaultId, _impacts: &mut Impacts) {}

    /// May take over some turns of a rolling restart, whose next node is of this backend. Returns whether it
    /// has.
    fn roll_out(&mut self, _nodes: &mut Nodes, _turns: &mut Turns, _impacts: &mut Impacts) -> bool {
        false
    }

    /// Applies the node's [`slowdown`](Node::slowdown).
    fn slow_down(&mut self, _node: &mut Node) {}

    /// Whether the current slowdown has stopped the node's processes at least once.
    fn was_throttled(&self, _node: NodeId) -> bool {
        false
    }

    /// Counts how often the node has used a wrong clock.
    fn clock_uses(&self, node: &Node) -> u64 {
        node.syncs.counters().clock_reads
    }

    // The course of any fault.

    /// Begins to start what injects the faults, after the first start of the nodes.
    fn start_agents(&mut self, _nodes: &Nodes) {}

    /// Whether [`start_agents`](Self::start_agents) has finished. An error says which faults are impossible.
    fn has_started_agents(&mut self) -> Result<bool, WorldError> {
        Ok(true)
    }

    /// Prepares a fault that is about to be injected. `is_alone` says that no other fault is active.
    fn before_fault(
        &mut self,
        _nodes: &mut Nodes,
        _fault: FaultId,
        _disruption: &Disruption,
        _is_alone: bool,
    ) -> Result<(), WorldError> {
        Ok(())
    }

    /// Completes a fault that has been injected at each of its nodes.
    fn after_fault(
        &mut self,
        _nodes: &mut Nodes,
        _fault: FaultId,
        _disruption: &Disruption,
    ) -> Result<(), WorldError> {
        Ok(())
    }

    /// Whether a fault lasts, because the nodes that it has ended are not back yet.
    fn is_in_progress(&self, _nodes: &Nodes, _fault: FaultId) -> bool {
        false
    }

    /// Undoes what [`after_fault`](Self::after_fault) has done.
    fn before_heal(&mut self, _nodes: &Nodes, _fault: FaultId) -> Result<(), WorldError> {
        Ok(())
    }

    /// How many packets a healed fault has dropped outside the harness's own network. They count only once.
    fn take_dropped(&mut self, _fault: FaultId) -> u64 {
        0
    }
}

/// When a node starts again after a fault has killed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StartRule {
    /// The world starts it when the nodes that it depends on are back.
    AfterDependencies,
    /// The world starts it at once.
    AtOnce,
    /// The world starts it only after [`Change::Runs`], also the first time.
    ByItself,
}

/// The result of [`NodeBackend::kill`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kill {
    /// The node had no process.
    NoProcess,
    /// The process was killed.
    Killed,
    /// The process had just ended by itself.
    Exited(ExitStatus),
}

/// How a process has ended by itself, and what else was going on.
#[derive(Debug)]
pub struct Exit {
    /// When the world noticed the end.
    pub at: Time,
    /// The exit status.
    pub status: ExitStatus,
    /// The signal that ended the process, even if its runtime caught that signal.
    pub signal: Option<i32>,
    /// Describes the status and the signal.
    pub ending: String,
    /// The role of a dependency that was unavailable, and so may explain the exit.
    pub absent_dependency: Option<String>,
    /// The state of the run.
    pub situation: Situation,
}

/// The few facts about the rest of the run that a backend needs to judge the end of a process.
#[derive(Clone, Copy, Debug, Default)]
pub struct Situation {
    /// Whether the first start of the cluster is complete.
    pub has_started: bool,
    /// Whether an active fault may keep the cluster from working.
    pub has_faults: bool,
    /// Whether a custom fault or a change of the membership is under way.
    pub runs_commands: bool,
    /// How long a node may take to get ready again, once all faults are healed.
    pub restart_timeout: Duration,
}

/// What a backend has noticed, and other parts of the world must learn.
#[derive(Debug)]
pub enum Change {
    /// A node that is recorded as down runs again.
    Runs(NodeId),
    /// The node is ready.
    Ready(NodeId),
    /// The node's process has ended. Its life cycle says so already.
    Ended(NodeId),
    /// Some container has ended, whether or not its node was running.
    ContainerEnded,
    /// The node has another address.
    Moved(NodeId),
    /// An event for the interpreter.
    Event(Event),
}

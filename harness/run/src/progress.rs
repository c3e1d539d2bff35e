//! The progress of a run as events: the terminal and the log of a CI job show the same ones.

use std::time::Duration;

use rashomon_core::{Disruption, FaultId, NodeId, NodeNames, Op, Time};
use rashomon_results::trials::TrialResult;

/// The parts of a run, in order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Phase {
    /// The nodes start.
    Starting,
    /// A few requests with known answers show that the system serves, and that its file is right.
    Rehearsing,
    /// The run learns what is normal before the first fault.
    WarmingUp,
    /// Clients send requests, and faults are injected.
    Main,
    /// Open ops end, and no new ones begin.
    Draining,
    /// Every fault is healed.
    Healing,
    /// The scenario of this name runs.
    Scenario(&'static str),
    /// Every key is read through every node.
    FinalReads,
    /// The nodes stop.
    Stopping,
    /// The checkers verify the history.
    Checking,
    /// A control run repeats an inconclusive run without the suspected cause of its failure.
    Repeating,
    /// The report is written.
    Reporting,
}

impl Phase {
    /// The display name of the phase.
    pub fn title(self) -> &'static str {
        match self {
            Phase::Starting => "starting nodes",
            Phase::Rehearsing | Phase::WarmingUp => "waiting until requests succeed",
            Phase::Main => "running",
            Phase::Draining => "waiting for open ops",
            Phase::Healing => "healing",
            Phase::Scenario(name) => name,
            Phase::FinalReads => "final reads",
            Phase::Stopping => "stopping nodes",
            Phase::Checking => "checking",
            Phase::Repeating => "repeating the test without the suspected cause of a failure",
            Phase::Reporting => "writing the report",
        }
    }
}

/// One step of a run.
#[derive(Clone, Debug)]
pub enum Event<'a> {
    /// A phase begins.
    Phase(Phase),
    /// An op was recorded.
    Op(&'a Op),
    /// A fault is active; the text names its nodes or links.
    Injected(FaultId, &'a Disruption, &'a str),
    /// A fault is healed.
    Healed(FaultId),
    /// A trial has ended. This event is sent again if the checkers later attribute a violation to the trial.
    Trial(&'a TrialResult),
    /// A run has ended, and a fresh cluster goes on with the test.
    FreshCluster,
    /// An invariant or a checker was violated.
    Violation(&'a str),
    /// Something went wrong that will be in the verdict.
    Problem(&'a str),
    /// The run is waiting for this, which may take minutes.
    Waiting(&'a str),
    /// The state of the nodes at the tick that has just been sent.
    Nodes(NodeStates<'a>),
    /// How much time the stalls of the machine have taken so far. It precedes a tick.
    Stalled(Duration),
    /// The time in the run, at least ten times a second.
    Tick(Time),
}

/// Which nodes run, and which one leads.
#[derive(Clone, Copy, Debug)]
pub struct NodeStates<'a> {
    /// The nodes that are neither dead nor paused.
    pub running: &'a [NodeId],
    /// The running nodes that have finished starting.
    pub ready: &'a [NodeId],
    /// The leader of the latest term, even if it no longer runs.
    pub leader: Option<NodeId>,
    /// The number of leader changes, which also grows if the same node is elected again.
    pub leader_changes: u64,
}

/// Receives the events of a run.
pub trait Observer {
    /// Receives the next event.
    fn event(&mut self, event: &Event<'_>);

    /// Whether the run has shown a violation and need not go on.
    fn has_violation(&self) -> bool {
        false
    }

    /// Checks the history so far, and returns the first operation of each anomaly that a later read may undo.
    fn provisional_anomalies(&self) -> Vec<Op> {
        Vec::new()
    }
}

/// Ignores every event.
#[derive(Debug)]
pub struct NoObserver;

impl Observer for NoObserver {
    fn event(&mut self, _event: &Event<'_>) {}
}

/// Writes phases, faults and problems to the log of the harness, and passes all events on, with the
/// names of the nodes.
pub(crate) struct Logged<'a>(pub(crate) &'a mut dyn Observer, pub(crate) NodeNames);

impl Observer for Logged<'_> {
    fn event(&mut self, event: &Event<'_>) {
        match event {
            Event::Phase(phase) => tracing::info!("phase: {}", phase.title()),
            Event::Injected(id, fault, target) => {
                tracing::info!("fault {} injected: {} {target}", id.0, fault.kind());
            }
            Event::Healed(id) => tracing::info!("fault {} healed", id.0),
            Event::Trial(result) => tracing::info!("trial: {result}"),
            Event::Violation(text) => tracing::warn!("violation: {text}"),
            Event::Problem(text) => tracing::warn!("{text}"),
            Event::Waiting(text) => tracing::info!("waiting for {text}"),
            Event::Op(_) | Event::Nodes(_) | Event::Stalled(_) | Event::Tick(_) | Event::FreshCluster => {}
        }
        match event {
            Event::Injected(id, fault, target) => {
                self.0.event(&Event::Injected(*id, fault, &self.1.apply(target)));
            }
            Event::Violation(text) => self.0.event(&Event::Violation(&self.1.apply(text))),
            Event::Problem(text) => self.0.event(&Event::Problem(&self.1.apply(text))),
            Event::Waiting(text) => self.0.event(&Event::Waiting(&self.1.apply(text))),
            _ => self.0.event(event),
        }
    }

    fn has_violation(&self) -> bool {
        self.0.has_violation()
    }
}

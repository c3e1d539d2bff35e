//! What all nemeses have in common: they observe a run, and return the commands that are due.

use std::any::Any;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Breakpoint, Cluster, FaultId, FaultKind, NodeId, Point, Rng, SyncBegins, Time,
};
use rashomon_plan::{Learned, ProbeMatch};

use crate::{FaultCommand, Write};

/// Something that has happened in a run. A nemesis ignores what it does not need.
#[derive(Clone, Copy, Debug)]
pub enum Observation<'a> {
    /// A node has emitted a probe.
    Probe(NodeId, &'a AnyProbe),
    /// A node has begun a sync.
    Sync(NodeId, SyncBegins),
    /// A node waits at one of the breakpoints.
    Point(NodeId, &'a Point),
    /// No fault of this kind has taken effect so far.
    NoEffect(FaultKind),
    /// These nodes have finished starting. No node counts while a healed fault is still ending.
    Ready(&'a [NodeId]),
    /// The dependencies between roles, as pairs of caller and callee.
    Calls(&'a BTreeSet<(String, String)>),
    /// A client has sent a write.
    Sent(Write<'a>),
    /// A node has acknowledged a write.
    Acknowledged(NodeId, Write<'a>),
    /// The system has served a request that was invoked at this time.
    Progress(Time),
    /// The system has passed a recovery check.
    Recovered,
    /// The merged observations of all runs of the search so far, including this run.
    Search(&'a Learned),
}

/// What did occur in a run, to explain why a fault of its plan was never triggered.
pub struct Seen<'a> {
    /// The time limit of the run.
    pub time_limit: Duration,
    /// Describes the events that did occur, as the end of a sentence.
    pub events: &'a dyn Fn(&ProbeMatch) -> String,
    /// Describes the points that nodes did reach, as the end of a sentence.
    pub points: &'a dyn Fn(&Point) -> String,
}

/// A way to decide which faults are injected when. All times count from the start of the run.
pub(super) trait Strategy: Any + Debug {
    fn observe(&mut self, now: Time, observation: Observation<'_>, rng: &mut Rng);

    /// When the next command is due; `None` if there is none, or if it waits for an observation.
    fn next_due(&self) -> Option<Time>;

    /// The commands that are due at `now`, in order.
    fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand>;

    /// Reserves a fault id. Returns `None` for recorded faults, which already have their ids.
    fn take_id(&mut self) -> Option<FaultId>;

    /// The points that faults wait for now.
    fn breakpoints(&self) -> Vec<Breakpoint> {
        Vec::new()
    }

    /// The time by which waits for points extend the run.
    fn waited(&self, _now: Time) -> Duration {
        Duration::ZERO
    }

    /// Describes the faults that the plan lists, and that were never injected.
    fn unfired(&self, _seen: &Seen<'_>) -> Vec<String> {
        Vec::new()
    }
}

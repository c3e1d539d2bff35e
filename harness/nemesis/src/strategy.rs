//! What all nemeses have in common: they observe a run, and return the commands that are due.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Breakpoint, Cluster, FaultId, FaultKind, NodeId, Point, Rng, SmallSet, SyncBegins, Time,
};

use crate::config::{Learned, PlannedTime, ProbeMatch};
use crate::{CrashSearch, FaultCommand, NewTrial, Reached, Write};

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
    /// The nodes that have exchanged no message with another node so far.
    Silent(&'a SmallSet<NodeId>),
    /// The roles whose absence nothing in the test has noticed, and that need no further trials.
    Unobserved(&'a BTreeSet<String>),
    /// A client has sent a write.
    Sent(Write<'a>),
    /// A node has acknowledged a write.
    Acknowledged(NodeId, Write<'a>),
    /// The system has served a request that was invoked at this time.
    Progress(Time),
    /// Whether the clients have deleted all keys. Only a run whose clients can do that observes it.
    StoreIsEmpty(bool),
    /// The system has passed a recovery check.
    Recovered,
    /// The merged observations of all runs of the search so far, including this run.
    Search(&'a Learned),
    /// The budget has this much time left for trials. The flag says that no further run fits into it.
    TimeLeft(Duration, bool),
    /// Too few operations succeed. Random faults on a timer heal these active faults, and pause for this
    /// long.
    Backoff(&'a [FaultId], Duration),
    /// The rest of the plan has been shifted by this time, which later observations leave out.
    Postponed(Duration),
    /// The run has no use or no time for further trials.
    TrialsCancelled,
}

/// How far a nemesis is with its trials.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TrialState {
    /// The next step begins a trial.
    Idle,
    /// A trial injects or heals its faults.
    Running,
    /// The next trial waits for a recovery check.
    AtRecoveryCheck,
    /// The trials are over, so the run can end before its time limit.
    Done,
}

/// What the current trial needs from the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// Nothing in particular.
    Usual,
    /// More writes than the plan's rate is likely to bring.
    ManyWrites,
    /// No more than the plan's rate. A flood of requests would slow the failovers down.
    EvenLoad,
    /// Deletes of all keys, and no other changes.
    EmptyStore,
}

/// The results of the trials so far.
#[derive(Debug, Default)]
pub struct TrialReport {
    /// The system's reactions. For crash points, this counts only the waits that timed out.
    pub reached: Reached,
    /// The names of the required trials that have not begun.
    pub remaining: Vec<String>,
    /// The names of the trials that were left out, because their nodes have exchanged no messages.
    pub postponed: Vec<String>,
    /// Whether the trials are over, and some kinds of fault were left out to stay within the time budget.
    pub has_dropped_kinds: bool,
}

/// What did occur in a run, to explain why a fault of its plan was never triggered.
pub struct Seen<'a> {
    /// The time limit of the run.
    pub time_limit: Duration,
    /// Whether the workload was complete before that limit.
    pub is_complete: bool,
    /// Describes the events that did occur, as the end of a sentence.
    pub events: &'a dyn Fn(&ProbeMatch) -> String,
    /// Describes the points that nodes did reach, as the end of a sentence.
    pub points: &'a dyn Fn(&Point) -> String,
}

/// A command of a script or a recording, whose distance to the other commands must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct PlannedStep {
    pub(super) at: Time,
    /// Whether it begins a fault. Otherwise it ends one.
    pub(super) injects: bool,
}

/// A way to decide which faults are injected when. All times count from the start of the run.
pub(super) trait Strategy: Debug {
    fn observe(&mut self, now: Time, observation: Observation<'_>, rng: &mut Rng);

    /// When the next command is due; `None` if there is none, or if it waits for an observation.
    fn next_due(&self) -> Option<Time>;

    /// The commands that are due at `now`, in order.
    fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand>;

    /// The next command that postpones the rest of the plan if it is late.
    fn next_step(&self) -> Option<PlannedStep> {
        None
    }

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

    /// The times that the plan gives the faults which were injected so far.
    fn planned_times(&self) -> &[(FaultId, PlannedTime)] {
        &[]
    }

    /// Describes the faults that had to hit other nodes than the plan meant.
    fn deviations(&self) -> &[String] {
        &[]
    }

    /// Whether faults wait for the successor of a dead leader, and must not mistake an earlier leader for it.
    fn awaits_new_leaders(&self) -> bool {
        false
    }

    /// Begins again after all faults were healed, with ids from `unused` on. Returns false if it cannot.
    fn resume(&mut self, _now: Time, _unused: FaultId) -> bool {
        false
    }

    fn demand(&self) -> Demand {
        Demand::Usual
    }

    fn triggers_on_syncs(&self) -> bool {
        false
    }

    fn trial_state(&self) -> Option<TrialState> {
        None
    }

    fn take_new_trial(&mut self) -> Option<NewTrial> {
        None
    }

    fn trial_report(&self) -> TrialReport {
        TrialReport::default()
    }

    fn crash_search(&mut self) -> Option<&mut CrashSearch> {
        None
    }
}

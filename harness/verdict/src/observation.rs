//! The inputs of a verdict: failures that were observed, and faults that were injected.

use std::time::Duration;

use rashomon_core::recovery::Timeline;
use rashomon_core::{Anomaly, Class, FaultId, FaultKind, HeldCall, NodeId, Point, ProcessExit, Stalls, Time};
use serde::{Deserialize, Serialize};

use crate::thresholds::{OPERATION_MARGIN, REACTION_TIME, TIMEOUT_DIVISOR};

/// A failure that may be tolerated: an exit or a missed deadline. Safety violations and malformed replies are
/// never tolerated, so they are not represented here.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Observation {
    /// The row of the verdict to which the failure belongs.
    pub check: String,
    /// What was observed.
    pub symptom: Symptom,
    /// The anomaly to report if the failure is a violation.
    pub anomaly: Anomaly,
    /// How often it occurred.
    pub count: u64,
}

/// The kind of a failure, with the circumstances that may explain it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Symptom {
    /// The process of a node has ended.
    Exit(ProcessExit),
    /// The system has missed a deadline.
    Late(Late),
}

impl Symptom {
    /// When the failure was observed.
    pub(super) fn time(&self) -> Time {
        match self {
            Symptom::Exit(exit) => exit.at,
            Symptom::Late(late) => late.until,
        }
    }

    pub(super) fn class(&self) -> Class {
        match self {
            Symptom::Exit(_) => Class::Crash,
            Symptom::Late(_) => Class::Liveness,
        }
    }
}

/// A missed deadline, with the state of the cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Late {
    /// The deadline that was missed.
    pub deadline: DeadlineKind,
    /// The span of time in which the system was observed.
    pub from: Time,
    /// The end of that span.
    pub until: Time,
    /// The nodes that had damaged files.
    pub damaged: Vec<NodeId>,
    /// Whether one of those nodes was not stuck in its start. It may refuse to serve on purpose, and other
    /// nodes may wait for it.
    pub may_refuse: bool,
    /// When the program began to refuse a random mix, if it has not served since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refuses_since: Option<Time>,
    /// Whether the system has worked at times, as opposed to a hang. The judge finds that in the samples.
    #[serde(skip)]
    pub is_intermittent: bool,
    /// Another failure that may have caused this one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub other_cause: Option<OtherCause>,
    /// The samples of the final reads or writes that have failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub samples: Option<Box<Timeline>>,
}

/// Another failure, which may have made a check fail.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OtherCause {
    /// A node had crashed, and stayed down.
    Crash,
    /// The last recovery had failed.
    FailedRecovery,
    /// A command of the system file had not succeeded, for this reason.
    Command(String),
}

/// The kind of deadline that a system has missed. Timeouts are in active time.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DeadlineKind {
    /// The system made no progress for this long.
    Timeout(Duration),
    /// A restarted node neither got ready nor exited for this long.
    Start(Duration),
    /// One operation or heartbeat was late.
    Operation,
    /// A measured time was above its limit.
    Limit {
        /// The time that was measured.
        measured: Duration,
        /// The longest time that the plan allows.
        limit: Duration,
    },
}

impl DeadlineKind {
    /// The smallest delay that can explain the miss.
    pub(super) fn margin(self) -> Duration {
        match self {
            // How much more time the system would have needed is unknown.
            DeadlineKind::Timeout(length) | DeadlineKind::Start(length) => length / TIMEOUT_DIVISOR,
            DeadlineKind::Operation => OPERATION_MARGIN,
            DeadlineKind::Limit { measured, limit } => measured.saturating_sub(limit),
        }
    }
}

/// A fault that was injected.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub struct InjectedFault {
    /// The number of the fault in the schedule.
    pub id: FaultId,
    /// What the fault does.
    pub kind: FaultKind,
    /// The nodes that the fault targets.
    pub nodes: Vec<NodeId>,
    /// The crash point or message point at which the fault was injected, if any.
    pub point: Option<Point>,
    /// When the fault was injected.
    pub from: Time,
    /// [`Time::MAX`] while the fault is active.
    pub until: Time,
    /// How far wall clocks jump back when the fault is healed.
    pub sets_back: Duration,
    /// The kind and the target: `kill n2`.
    pub text: String,
    /// The roles that the fault affected without affecting others. A partition between two roles counts for
    /// both.
    pub services: Vec<String>,
    /// Whether it has divided a service, whose nodes could all still reach another service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_internal: bool,
    /// Whether the fault affected anything. That is measured when it is healed, and assumed until then.
    pub took_effect: bool,
    /// Whether it is a custom fault that could not be healed.
    pub has_failed_heal: bool,
    /// Whether it is a power failure of a system that keeps no data on the disks of its nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacked_data: bool,
    /// When all nodes were ready again. `None` if the next fault or the end of the run came first.
    pub ready: Option<Time>,
    /// The calls that the fault has held, if it is a `preempt`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub held: Vec<HeldCall>,
}

impl InjectedFault {
    /// Whether the fault was injected at a message point.
    pub fn is_at_message(&self) -> bool {
        matches!(self.point, Some(Point::Message(_)))
    }

    /// Whether a process has ended during this fault, in the reaction time after it, or in a later start.
    pub(crate) fn is_just_before(&self, exit: &ProcessExit, stalls: &Stalls) -> bool {
        self.from <= exit.at
            && (exit.ready_for.is_zero() || stalls.active(self.until..exit.at) <= REACTION_TIME)
    }

    /// An active fault without a target.
    pub fn new(kind: FaultKind, from: Time) -> InjectedFault {
        InjectedFault {
            id: FaultId(0),
            kind,
            nodes: Vec::new(),
            point: None,
            from,
            until: Time::MAX,
            sets_back: Duration::ZERO,
            text: kind.to_string(),
            services: Vec::new(),
            is_internal: false,
            took_effect: true,
            has_failed_heal: false,
            lacked_data: false,
            ready: None,
            held: Vec::new(),
        }
    }
}

/// How many operations of the workload have ended, and how many of them a node executed.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Work {
    /// The number of operations that have ended.
    pub ended: u64,
    /// The number of those that a node executed.
    pub executed: u64,
}

impl Work {
    /// Counts an operation that has ended.
    pub fn count(&mut self, is_executed: bool) {
        self.ended += 1;
        self.executed += u64::from(is_executed);
    }
}

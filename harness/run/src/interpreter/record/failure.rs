//! Violations that no checker finds in a history: malformed replies, crashes, and a system that does not
//! serve its clients.

use std::time::Duration;

use rashomon_core::{Anomaly, Class, Map, NodeId, Op, WorldError};
use rashomon_results::Ended;

use crate::interpreter::InterpreterError;
use crate::plan::Plan;
use crate::verdict::Deadline;

/// The name of the check in the verdict that says whether the system has recovered.
pub(crate) const RECOVERY_CHECK: &str = "recovery";

/// The result of a part of a run.
pub(crate) type Step<T = ()> = Result<T, Halt>;

/// Why a part of a run has ended early.
pub(crate) enum Halt {
    /// The whole run ends.
    Ended(Ended),
    /// The system has not done what was expected.
    Failed(Box<Failure>),
    /// The reason, such as a crash, is already recorded.
    Reported,
    /// The harness has failed.
    Error(InterpreterError),
}

impl From<InterpreterError> for Halt {
    fn from(error: InterpreterError) -> Halt {
        Halt::Error(error)
    }
}

impl From<WorldError> for Halt {
    fn from(error: WorldError) -> Halt {
        Halt::Error(error.into())
    }
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Halt {
        Halt::Failed(Box::new(failure))
    }
}

/// Something that the system did wrong.
pub(crate) struct Failure {
    pub(super) class: Class,
    pub(crate) anomaly: Anomaly,
    /// The deadline that the system has missed, and for how long it was observed.
    pub(super) missed: Option<(Deadline, Duration)>,
}

impl Failure {
    /// The first line of `text` is the reason. The others are evidence, such as the end of a log.
    pub(crate) fn new(class: Class, name: &str, text: &str) -> Failure {
        let mut lines = text.lines().map(crate::secrets::redact);
        let name = name.to_owned();
        let because = lines.next().unwrap_or_default();
        let evidence = lines.collect();
        let anomaly = Anomaly { name, key: None, events: Vec::new(), evidence, because, details: Map::new() };
        Failure { class, anomaly, missed: None }
    }

    /// A liveness failure: the expected event did not occur within `waited`.
    pub(crate) fn liveness(name: &str, waited: Duration, text: &str) -> Failure {
        Failure::late(name, Deadline::Timeout(waited), waited, text)
    }

    /// The system has missed a deadline during the last `period`.
    pub(crate) fn late(name: &str, deadline: Deadline, period: Duration, text: &str) -> Failure {
        Failure { missed: Some((deadline, period)), ..Failure::new(Class::Liveness, name, text) }
    }

    /// Attaches the operation that shows the failure.
    pub(crate) fn shown_by(mut self, op: &Op) -> Failure {
        self.anomaly.key.clone_from(&op.key);
        self.anomaly.events.push(op.index);
        self
    }
}

/// Names the setting for the recovery timeout, for the end of a message.
pub(crate) fn timeout_key(plan: &Plan) -> &'static str {
    if plan.system.kind.is_program() { " (`recovery-timeout`)" } else { "" }
}

pub(crate) fn node_of(op: &Op) -> Option<NodeId> {
    op.node.as_ref()?.parse().ok()
}

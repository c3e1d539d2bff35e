//! Why a part of a run ends early.

use rashomon_core::{NodeId, Op, WorldError};
use rashomon_results::Ended;
use rashomon_verdict::Failure;

use crate::interpreter::InterpreterError;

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

pub(crate) fn node_of(op: &Op) -> Option<NodeId> {
    op.node.as_ref()?.parse().ok()
}

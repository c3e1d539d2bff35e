//! The result of one attempt of a call.

use std::time::Duration;

use rashomon_core::ReasonKind;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{ErrorCode, RpcError};

/// An attempt that has ended.
pub(crate) struct Tried {
    pub(crate) attempt: Attempt,
    /// The time that a client program needed to start, which does not count towards the timeout.
    pub(crate) start_time: Duration,
    /// Whether the client has lost the copy of the client program that had served it.
    pub(crate) has_lost_copy: bool,
}

impl From<Attempt> for Tried {
    fn from(attempt: Attempt) -> Tried {
        Tried { attempt, start_time: Duration::ZERO, has_lost_copy: false }
    }
}

/// An attempt that has never left the harness.
pub(crate) fn unsent(reason: &str) -> Attempt {
    Attempt::Error(RpcError::new(ErrorCode::NodeNotFound, reason)).classified(ReasonKind::Unsent)
}

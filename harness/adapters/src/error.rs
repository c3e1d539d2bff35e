//! The errors of this crate, except those that name a line of a system file.

use rashomon_core::client::Attempt;

use crate::ReplyLimit;

/// Why a client configuration cannot be used.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AdapterError {
    /// The client cannot express a request of the workload.
    #[error("{0}")]
    Request(String),
    /// The address of a node is invalid or cannot be resolved.
    #[error("{0}")]
    Address(String),
}

/// Why no reply could be read from a stream, so that the outcome of the request is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The stream broke, or carried an invalid reply.
    #[error("{0}")]
    Broken(String),
    /// The reply exceeds a limit of the harness.
    #[error(transparent)]
    BeyondLimit(#[from] ReplyLimit),
}

impl From<StreamError> for Attempt {
    fn from(error: StreamError) -> Attempt {
        match error {
            StreamError::Broken(reason) => reason.into(),
            StreamError::BeyondLimit(limit) => limit.into(),
        }
    }
}

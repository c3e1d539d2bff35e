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

/// A string has invalid placeholders or quotes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TemplateError(pub(crate) String);

/// A secret is missing from the environment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the variable {0} is not set in the environment{advice}", advice = self.advice())]
pub struct MissingSecret(pub(crate) String);

impl MissingSecret {
    fn advice(&self) -> &'static str {
        if crate::secrets::is_generated_variable(&self.0) {
            ". It stands for a secret that the results of a run leave out; set it to the value of that secret"
        } else {
            ""
        }
    }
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

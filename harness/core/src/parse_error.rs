//! The error for input that cannot be parsed.

use thiserror::Error;

/// A name, request, reply or other input does not have the expected form. The message explains why.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct ParseError(pub String);

impl From<serde_json::Error> for ParseError {
    fn from(error: serde_json::Error) -> ParseError {
        ParseError(error.to_string())
    }
}

//! Lets users check histories with programs of their own. Such a program either checks the whole history, or
//! is a sequential model against which Rashomon checks linearizability.
//!
//! This module implements the JSON-lines protocols of these programs. Its caller starts them.
//!
//! A model is one more data type for the linearizability checker. Only its answers decide the verdict. The
//! effects inferred from them are used only to explain a violation.

mod check;

mod effects;
mod model;
mod steps;

pub use check::{CHECK, verdict_of_check};
pub use model::{MODEL, check_model};
pub use steps::Oracle;

/// An external check or model failed or broke its protocol. The message is meant to follow the program's
/// name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ProtocolError(String);

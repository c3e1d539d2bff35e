//! Rules that another program defines: a check of the whole history, or a sequential model.
//!
//! This module has the protocols, which are JSON lines. Its caller runs the programs.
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

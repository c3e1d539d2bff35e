//! Reaches nodes that run elsewhere: in the pods of Kubernetes, or on other hosts.
//!
//! # Invariants
//!
//! - A pause or a partition ends with the [`agent`] that injected it, and an agent ends with the harness.
//! - The code of an agent is private, except for its entry points. It shares only its protocol with the
//!   harness.

#![forbid(unsafe_code)]

pub mod agent;
pub mod kubectl;
pub mod pods;

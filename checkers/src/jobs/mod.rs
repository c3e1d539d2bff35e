//! Checkers of systems that run work for their clients.

mod claims;
mod span;

pub mod batch;
pub mod cluster;
pub mod effects;
pub mod processed;
pub mod stream;

use span::{Span, is_closing, report};

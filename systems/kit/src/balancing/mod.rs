//! The policies by which a proxy chooses a backend for a call.

mod policy;
mod maglev;

pub use maglev::{Maglev, max_flows};
pub use policy::{Candidate, Policy, draw};

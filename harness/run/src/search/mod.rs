//! Many runs: a [`sweep`] over seeds, and the [`zoo`] of seeded bugs.

pub mod sweep;
#[cfg(feature = "live")]
pub mod zoo;

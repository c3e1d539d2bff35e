//! Many runs: a [`sweep`] over seeds, and the [`zoo`] of seeded bugs.

pub mod sweep;
pub mod zoo;

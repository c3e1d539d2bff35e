//! Many runs: a [`sweep`] over seeds, the [`zoo`] of seeded bugs, and the [`failure_rate`] of a rare bug.

pub mod sweep;
pub mod zoo;
pub mod failure_rate;

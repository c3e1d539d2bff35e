//! Shrinks a failing run to a minimal one that fails in the same way: a simulated run in [`sim`], and a run
//! of real processes in [`live`].

mod minimize;
pub mod sim;
#[cfg(feature = "live")]
pub mod live;

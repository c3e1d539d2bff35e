//! The limits of a checker, and the workers that it may use.

use std::fmt;

use rashomon_histories::stream::{SingleThread, Workers};

use crate::anomalies::MAX_DESCRIBED;
use crate::undecided::Undecided;

/// The resources that a checker may use: memory, time and worker threads. The checker estimates its own
/// memory use, while its caller measures the time.
///
/// Checkers have no clock. The caller decides what `expired` tests: a deadline, Ctrl-C, a count of calls.
/// Checkers call it every few hundred steps of a search, and only on the caller's own thread, so it must be
/// cheap.
#[derive(Clone, Copy)]
pub struct Budget<'a> {
    /// Memory limit in bytes for the checker's growing data structures.
    pub bytes: usize,
    /// Whether the checker must stop now.
    pub expired: &'a dyn Fn() -> bool,
    /// The workers that run independent jobs.
    #[doc(hidden)]
    pub workers: &'a dyn Workers,
    /// How many anomalies of one name a verdict should describe. The others are only counted.
    #[doc(hidden)]
    pub described: usize,
}

impl<'a> Budget<'a> {
    /// A budget of `bytes` of memory and one thread. Time runs out when `expired` returns true.
    pub fn new(bytes: usize, expired: &'a dyn Fn() -> bool) -> Budget<'a> {
        Budget { bytes, expired, workers: &SingleThread, described: MAX_DESCRIBED }
    }

    /// The same budget with these workers.
    #[doc(hidden)]
    pub fn with_workers(self, workers: &'a dyn Workers) -> Budget<'a> {
        Budget { workers, ..self }
    }

    /// Fails if `bytes` exceeds the memory limit or time has run out. Checks the time only every 512th step.
    pub(crate) fn check(&self, step: u64, bytes: usize) -> Result<(), Undecided> {
        if bytes > self.bytes {
            return Err(Undecided::out_of_memory());
        }
        if step.is_multiple_of(512) && (self.expired)() {
            return Err(Undecided::out_of_time());
        }
        Ok(())
    }

    /// No limit: for tests and for histories known to be small.
    pub fn unlimited() -> Budget<'static> {
        Budget::new(usize::MAX, &|| false)
    }
}

impl fmt::Debug for Budget<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Budget").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}

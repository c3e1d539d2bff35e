//! The slow and failing syncs of a node, and the counters that show their effect.

use rashomon_core::DurationRange;

use rashomon_process::control::NodeCounters;

/// The faults of the syncs of a node, and its counters.
#[derive(Debug, Default)]
pub struct Syncs {
    disk_delay: Option<DurationRange>,
    /// The number of slow syncs when the delay was last set.
    slow_syncs_before: u64,
    /// The number of failed syncs when the fault began; `None` if no such fault is active.
    failed_before: Option<u64>,
    /// The counters of the node's earlier processes, plus the syncs that its FUSE disk has reported.
    past: NodeCounters,
    latest: NodeCounters,
    /// Whether the FUSE disk has failed a sync of the current process.
    has_disk_failure: bool,
}

impl Syncs {
    /// The counters of the node, summed over its restarts.
    pub fn counters(&self) -> NodeCounters {
        let mut all = self.past;
        all += self.latest;
        all
    }

    /// Stores the counters that the current process has reported.
    pub fn update(&mut self, counters: NodeCounters) {
        self.latest = counters;
    }

    /// Counts a sync on a FUSE disk.
    pub fn count(&mut self, is_slow: bool, fails: bool) {
        self.past.syncs += 1;
        self.past.slow_syncs += u64::from(is_slow);
        self.past.failed_syncs += u64::from(fails);
        self.has_disk_failure |= fails;
    }

    pub(crate) fn end_incarnation(&mut self) {
        self.has_disk_failure = false;
        self.past += std::mem::take(&mut self.latest);
    }

    /// Sets the delay of each sync; `None` for no delay.
    pub fn set_delay(&mut self, delay: Option<DurationRange>) {
        self.disk_delay = delay;
        self.slow_syncs_before = self.counters().slow_syncs;
    }

    pub(crate) fn delay(&self) -> Option<DurationRange> {
        self.disk_delay
    }

    /// Counts a sync that a power failure interrupted as slow, but only if a slow-disk fault is active and
    /// has no slow sync counted yet.
    pub(crate) fn count_interrupted_sync(&mut self) {
        if self.disk_delay.is_some() && self.counters().slow_syncs == self.slow_syncs_before {
            self.past.slow_syncs += 1;
        }
    }

    /// Records that syncs fail from now on.
    pub fn start_failing(&mut self) {
        self.failed_before = Some(self.counters().failed_syncs);
    }

    /// Returns the number of syncs that failed during the fault, if one was active.
    pub fn stop_failing(&mut self) -> Option<u64> {
        self.failed_before.take().map(|before| self.counters().failed_syncs - before)
    }

    /// Whether a fault makes syncs fail.
    pub fn are_failing(&self) -> bool {
        self.failed_before.is_some()
    }

    /// Whether a sync of the current process has failed.
    pub fn has_failure(&self) -> bool {
        self.has_disk_failure || self.latest.failed_syncs > 0
    }
}

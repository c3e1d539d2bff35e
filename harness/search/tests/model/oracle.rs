//! What has really happened to a model program, and which verdicts that allows.

use std::time::Duration;

use rashomon_core::{FaultKind, NodeId, SmallMap, SmallSet};

use crate::program::seconds;

/// A timed fault may interrupt a recovery during its first 10 s, and so repair a process unnoticed. Damage
/// that has stayed for this long without a fault is lasting.
const LASTING: Duration = seconds(11);

/// How far the flaw of a program has got.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Truth {
    /// No flaw has happened, or its size is harmless. The verdict must be valid.
    #[default]
    Correct,
    /// The flaw has happened, but it was soon repaired, its size is at the limit, or the clients may be
    /// unable to see it. Any verdict is right.
    Hidden,
    /// The program has clearly more errors than its file allows, without any fault. The verdict must not be
    /// valid.
    Unhealthy,
    /// The flaw has lasted, and a client could see it. The verdict must be invalid.
    Evident,
}

/// When the harness must notice a broken process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Visibility {
    /// Nothing in the test is sure to show the damage.
    Never,
    /// Only if the test goes on for long enough. A stall has done the damage, maybe after the last check.
    Eventually,
    /// Requests, health checks or `verify` show the damage whenever they run.
    Always,
}

/// Follows all clusters of a scenario.
#[derive(Debug, Default)]
pub(crate) struct Oracle {
    pub(crate) truth: Truth,
    /// Whether a flaw has happened with a harmless size.
    pub(crate) has_harmless_flaw: bool,
    /// The processes that are visibly broken now, and for how long each has been so without a fault.
    broken: SmallMap<NodeId, (Visibility, Duration)>,
    /// The kinds of fault that have hit a request, a message, a write or a clock.
    pub(crate) effective_faults: SmallSet<FaultKind>,
    /// The number of faults in all clusters.
    pub(crate) injections: usize,
    /// Whether a fault has begun while another was active, or while a node was not ready.
    pub(crate) has_overlap: bool,
}

impl Oracle {
    /// Records damage that no restart repairs.
    pub(crate) fn record_damage(&mut self, is_visible: bool) {
        self.truth = self.truth.max(if is_visible { Truth::Evident } else { Truth::Hidden });
    }

    /// Records that a flaw has happened, on this side of its limit.
    pub(crate) fn record_size(&mut self, side: Truth) {
        self.has_harmless_flaw |= side == Truth::Correct;
        self.truth = self.truth.max(side);
    }

    /// Records damage that ends with the process of this node.
    pub(crate) fn record_broken_process(&mut self, node: NodeId, visibility: Visibility) {
        self.record_damage(false);
        if visibility != Visibility::Never {
            self.broken.entry(node).or_insert((visibility, Duration::ZERO));
        }
    }

    pub(crate) fn record_repair(&mut self, node: NodeId) {
        self.broken.remove(&node);
    }

    /// Records the start of a fault. A restart is over before any time passes, but also ends a calm period.
    pub(crate) fn record_injection(&mut self) {
        self.injections += 1;
        self.pass_time(Duration::ZERO, true);
    }

    pub(crate) fn pass_time(&mut self, time: Duration, has_fault: bool) {
        for (_, calm) in self.broken.values_mut() {
            *calm = if has_fault { Duration::ZERO } else { *calm + time };
            if *calm >= LASTING {
                self.truth = Truth::Evident;
            }
        }
    }

    /// Records that a trial or a cluster has ended. Damage that is still there is lasting.
    pub(crate) fn record_end_of_test(&mut self) {
        let broken = std::mem::take(&mut self.broken);
        if broken.values().any(|(visibility, _)| *visibility != Visibility::Eventually) {
            self.truth = Truth::Evident;
        }
    }
}

//! Locks that end without a release: with their lease, or with the process of the node that granted them, as
//! those of `flock` do.
//!
//! A lock *expires* when its lease may have ended, or when a fault may have ended that process. From then on,
//! another client may acquire it. Apart from that, the history must be linearizable. So a fault explains no
//! second holder before it, none of a lock from another node, and none of a lock that was acquired after it.

mod crashes;
mod leases;
mod model;

use std::time::Duration;

use rashomon_core::{History, Verdict};

use crate::linearizable::Linearizable;
use crate::{Budget, Checker};
use model::ExpiringMutex;

/// Checks that mutexes are linearizable, except that a lock may expire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiring {
    /// The name that the checker has in its verdicts.
    pub name: &'static str,
    /// Whether locks have fencing tokens. Those must increase, also after an expiry.
    pub has_tokens: bool,
    /// Whether a lock may end with the node that granted it.
    pub ends_with_node: bool,
    /// The time after which a lock may end.
    pub lease: Option<Duration>,
}

impl Checker for Expiring {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        match ExpiringMutex::new(*self, history) {
            Ok(model) => Linearizable::named(self.name, model).check(history, budget),
            Err(reason) => Verdict::unknown(self.name, reason),
        }
    }
}

//! Locks that end with the process of the node that granted them, as those of `flock` do.
//!
//! A lock *expires* when a fault may have ended that process. From then on, another client may acquire it.
//! Apart from that, the history must be linearizable. So a fault explains no second holder before it, none of
//! a lock from another node, and none of a lock that was acquired after it.

mod crashes;
mod model;

use rashomon_core::{History, Verdict};

use crate::linearizable::Linearizable;
use crate::{Budget, Checker};
use model::ExpiringMutex;

/// Checks that mutexes are linearizable, except that a lock may end with the node that granted it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EphemeralMutex {
    /// Locks without fencing tokens.
    Plain,
    /// Locks whose fencing tokens must increase, also after a crash.
    Fenced,
}

impl Checker for EphemeralMutex {
    fn name(&self) -> &'static str {
        match self {
            EphemeralMutex::Plain => "ephemeral-mutex",
            EphemeralMutex::Fenced => "ephemeral-fenced-mutex",
        }
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        match ExpiringMutex::new(*self, history) {
            Ok(model) => Linearizable::named(self.name(), model).check(history, budget),
            Err(reason) => Verdict::unknown(self.name(), reason),
        }
    }
}

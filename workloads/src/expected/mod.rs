//! What the final reads should find, so that a run can wait for data that is only late.
//!
//! Each type here follows the operations of one kind of data. It calls a read *behind* if a checker would
//! report a loss for it. It decides no verdict: a mistake here only makes a run wait too long or too briefly.

mod sightings;
mod sets;
mod sums;
mod queues;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::Keys;
use rashomon_core::{Kind, Op, SmallMap, Time};

pub(crate) use queues::Queues;
pub(crate) use sets::Sets;
pub use sightings::{Absence, Sightings};
pub(crate) use sums::Sums;
pub(crate) use versions::Versions;

/// How many keys beyond those of the final reads are kept, so that they are seldom searched for.
const SPARE_KEYS: usize = 10_000;

/// When the latest operation of each thread began.
#[derive(Debug, Default)]
struct Invocations(SmallMap<usize, Time>);

impl Invocations {
    /// Handles any event, and returns when its operation began.
    fn update(&mut self, thread: usize, op: &Op) -> Time {
        if op.kind == Kind::Invoke {
            self.0.insert(thread, op.time);
        }
        self.0.get(&thread).copied().unwrap_or(op.time)
    }
}

/// The key of an operation. Operations without keys all use the same object.
fn key(op: &Op) -> &str {
    op.key.as_deref().unwrap_or_default()
}

/// Now and then forgets the keys that get no final read, so that a long run needs no more memory.
fn prune<V>(by_key: &mut BTreeMap<String, V>, keys: &Keys) {
    if by_key.len() > keys.all().len() + SPARE_KEYS {
        let kept: BTreeSet<&String> = keys.all().iter().collect();
        by_key.retain(|key, _| kept.contains(key));
    }
}

#[cfg(test)]
mod tests;

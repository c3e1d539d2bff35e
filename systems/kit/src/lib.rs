//! What several chapters share: reliable channels, the timing of elections, a key-value store, and small
//! tools for types, invariants and tests.

mod attempts;
mod channel;
mod detector;
pub mod files;
mod journal;
pub mod kv;
pub mod ledger;
pub mod testing;
mod timing;
pub mod worker;

pub use attempts::{Attempt, Attempts, EpochId};
pub use channel::{Channel, Frame};
pub use detector::FailureDetector;
pub use journal::{Journal, Journaled};
pub use timing::{ELECTION_MAX, ELECTION_MIN, HEARTBEAT, Timing};

use std::collections::BTreeMap;

use rashomon_core::{NodeId, Time};

/// Displays a newtype as what it contains.
#[macro_export]
macro_rules! display_inner {
    ($($type:ty),*) => {
        $(impl std::fmt::Display for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(&self.0, f)
            }
        })*
    };
}

/// Prints numbers and names as they are, which keeps messages readable in traces: `ballot: 2.n1`.
#[macro_export]
macro_rules! debug_as_display {
    ($($type:ty),*) => {
        $(impl std::fmt::Debug for $type {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                std::fmt::Display::fmt(self, f)
            }
        })*
    };
}

/// The most entries that an invariant remembers: far more than can matter at one time.
const REMEMBERED: usize = 1 << 17;

/// The entry for `key`, with `value` if it is new. A full map forgets its first entry.
pub fn remember<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: impl FnOnce() -> V) -> &mut V {
    if map.len() >= REMEMBERED {
        map.pop_first();
    }
    map.entry(key).or_insert_with(value)
}

/// How many equal parts of a ring the report shows.
pub const RING_PARTS: u32 = 180;

/// Nodes in a sentence: `n1 n4`.
pub fn names<'n>(nodes: impl IntoIterator<Item = &'n NodeId>) -> String {
    let names: Vec<String> = nodes.into_iter().map(NodeId::to_string).collect();
    names.join(" ")
}

/// An error if two nodes report different values, for [invariants about
/// recovery](rashomon_core::Invariant::once_recovered).
pub fn all_equal<T: PartialEq + std::fmt::Debug>(
    mut values: impl Iterator<Item = (NodeId, T)>,
) -> Result<(), String> {
    let Some((first, expected)) = values.next() else { return Ok(()) };
    match values.find(|(_, value)| *value != expected) {
        None => Ok(()),
        Some((other, value)) => Err(format!("{first} has {expected:?}, and {other} has {value:?}")),
    }
}

/// What nodes count about others, such as "n2 has this entry", until a later probe of the other node shows
/// whether it was true.
///
/// A node reports what it has on disk before it sends an acknowledgement. So when a claim is made, the node
/// has emitted the probe that confirms it. That probe may arrive later, but before any other one that the
/// node emits after the claim. Only a process that dies can lose it; then the next probe is that of its
/// start.
#[derive(Debug)]
pub struct Claims<C>(BTreeMap<NodeId, Vec<(Time, C)>>);

impl<C> Default for Claims<C> {
    fn default() -> Claims<C> {
        Claims(BTreeMap::new())
    }
}

impl<C> Claims<C> {
    /// Adds a claim about a node.
    pub fn add(&mut self, about: NodeId, at: Time, claim: C) {
        self.0.entry(about).or_default().push((at, claim));
    }

    /// Removes the claims about a node that were made before `at`, the time of a probe of that node.
    pub fn due(&mut self, node: NodeId, at: Time) -> Vec<C> {
        let Some(claims) = self.0.get_mut(&node).filter(|claims| !claims.is_empty()) else {
            return Vec::new();
        };
        claims.extract_if(.., |(since, _)| *since < at).map(|(_, claim)| claim).collect()
    }
}

//! Building blocks that several reference systems share: reliable channels, the timing of elections, a
//! key-value store, balancing policies, and small tools for types, invariants and tests.

mod attempts;
pub mod balancing;
mod channel;
mod detector;
pub mod files;
mod journal;
pub mod kv;
pub mod ledger;
mod memory;
mod snapshot;
mod summary;
pub mod testing;
mod timing;
pub mod worker;

pub use attempts::{Attempt, Attempts, EpochId};
pub use channel::{Channel, Frame};
pub use detector::FailureDetector;
pub use journal::{Journal, Journaled};
pub use memory::{is_full, remember};
pub use snapshot::{SharedList, SharedMap, snapshot_after_replay};
pub use summary::{RecentKeys, brief, few, few_entries};
pub use timing::{ELECTION_MAX, ELECTION_MIN, HEARTBEAT, Timing};

use rashomon_core::{NodeId, SmallMap, Time};

/// Implements `Display` for newtypes by displaying the inner value.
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

/// Implements `Debug` through `Display`, which keeps messages readable in traces: `ballot: 2.n1`.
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

/// How many equal parts of a ring the report shows.
pub const RING_PARTS: u32 = 180;

/// Formats a list of nodes for a message: `n1 n4`.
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

/// Claims that one node makes about another, such as a leader's "n2 has this entry on disk". An invariant
/// stores each claim here until it can compare the claim with n2's own probes.
///
/// The comparison must wait, because probes of different nodes reach the harness in any order. n2 emits the
/// probe that confirms the claim before it sends its acknowledgement, and the probes of one node stay in
/// order. So once any probe of n2 arrives that is newer than the claim, the confirming probe must have
/// arrived too.
///
/// The exception is a process that dies, which can lose its last probes. The next probe of that node then
/// reports its restart.
#[derive(Debug)]
pub struct Claims<C>(SmallMap<NodeId, Vec<(Time, C)>>);

impl<C> Default for Claims<C> {
    fn default() -> Claims<C> {
        Claims(SmallMap::new())
    }
}

impl<C> Claims<C> {
    /// Adds a claim about a node.
    pub fn add(&mut self, about: NodeId, at: Time, claim: C) {
        self.0.entry(about).or_default().push((at, claim));
    }

    /// Removes and returns the claims about `node` that can now be checked: those made before `at`, the time
    /// of the node's latest probe.
    pub fn due(&mut self, node: NodeId, at: Time) -> Vec<C> {
        let Some(claims) = self.0.get_mut(&node).filter(|claims| !claims.is_empty()) else {
            return Vec::new();
        };
        claims.extract_if(.., |(since, _)| *since < at).map(|(_, claim)| claim).collect()
    }
}

//! What a node stores under a key, and how two copies merge.
//!
//! Merging is commutative, associative and idempotent, so copies that have merged the same changes are equal,
//! in whatever order the changes arrived.

use std::fmt;

use rashomon_core::{NodeId, SmallMap, SmallSet};
use rashomon_kit::brief;
use serde::{Deserialize, Serialize};

/// The number of changes of a key that each node has coordinated, as far as a copy reflects them (Dynamo,
/// 4.4: a vector clock).
pub type VersionVector = SmallMap<NodeId, u64>;

/// A copy of a key: a register, and a set.
///
/// The register keeps one version, the greatest. The set keeps all concurrent versions: each element is a
/// *sibling*. A change that did not see another never overwrites it.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Object {
    /// The register.
    #[serde(skip_serializing_if = "is_default")]
    pub version: Version,
    /// The changes of the set that this copy reflects.
    #[serde(skip_serializing_if = "is_default")]
    pub seen: VersionVector,
    /// The elements that were added and not removed.
    #[serde(skip_serializing_if = "is_default")]
    pub siblings: SmallSet<Sibling>,
}

/// A version of a register. The later one is the greater.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version {
    /// The version number, which is higher than all that the writer found in its query.
    pub number: u64,
    /// A random number of the write, which orders writes that found the same version.
    pub tie_breaker: u32,
    /// The value; none before the first write, and after a delete.
    pub value: Option<i64>,
}

/// An element, with the change that added it: the coordinator, and the number of its change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Sibling(pub NodeId, pub u64, pub i64);

impl Sibling {
    fn is_in(self, seen: &VersionVector) -> bool {
        seen.get(&self.0).is_some_and(|number| self.1 <= *number)
    }
}

impl Object {
    /// Merges another copy into this one.
    ///
    /// If an element is in only one copy, the other copy's version vector shows why. If the vector does not
    /// cover the element, the element is new and is kept. If it does, the element was removed there and is
    /// dropped. So removals need no separate tombstones.
    pub fn merge(&mut self, other: &Object) {
        self.version = self.version.max(other.version);
        let is_new = |sibling: &&Sibling| !sibling.is_in(&self.seen);
        let new: Vec<Sibling> = other.siblings.iter().filter(is_new).copied().collect();
        self.siblings.retain(|sibling| other.siblings.contains(sibling) || !sibling.is_in(&other.seen));
        self.siblings.extend(new);
        for (node, number) in &other.seen {
            let mine = self.seen.entry(*node).or_default();
            *mine = (*mine).max(*number);
        }
    }

    /// Whether the copy reflects everything in `seen`.
    pub fn has_seen(&self, seen: &VersionVector) -> bool {
        seen.iter().all(|(node, number)| self.seen.get(node).is_some_and(|mine| mine >= number))
    }

    /// Counts the next change of the set, which `node` coordinates.
    ///
    /// The node's own copy must be merged first. It has all earlier changes of the node, so the number is
    /// new.
    pub fn next_change(&mut self, node: NodeId) -> u64 {
        let number = self.seen.entry(node).or_default();
        *number += 1;
        *number
    }

    /// The length in JSON of the elements that a node has added.
    pub fn bytes_added_by(&self, node: NodeId) -> usize {
        let digits = |number: u64| number.checked_ilog10().unwrap_or(0) as usize + 1;
        let added = self.siblings.iter().filter(|sibling| sibling.0 == node);
        added
            .map(|sibling| r#"["n10",,-],"#.len() + digits(sibling.1) + digits(sibling.2.unsigned_abs()))
            .sum()
    }

    /// An upper bound of the length of its JSON.
    pub fn bytes(&self) -> usize {
        128 + 32 * self.seen.len() + 48 * self.siblings.len()
    }

    /// The register, or the set with its version vector. The elements come last, since they may be cut off.
    pub(super) fn describe(&self) -> String {
        if self.seen.is_empty() {
            return format!("{self:?}");
        }
        brief(format_args!("clock {:?}, size {}: {:?}", self.seen, self.siblings.len(), self.siblings))
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Leaves out what is empty, which keeps traces readable.
impl fmt::Debug for Object {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version { number, value, .. } = self.version;
        match value {
            Some(value) => write!(f, "{value} (version {number})")?,
            None if self.seen.is_empty() => return f.write_str("nothing"),
            None => {}
        }
        if !self.seen.is_empty() {
            write!(f, "{:?} of {:?}", self.siblings, self.seen)?;
        }
        Ok(())
    }
}

impl fmt::Debug for Sibling {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.2)
    }
}

#[cfg(test)]
mod tests {

    use proptest::prelude::*;

    use super::*;

    /// Three replicas change and exchange copies at random. `None` adds, `Some(other)` merges the copy of
    /// another.
    fn replicas(steps: &[(u16, Option<u16>, bool)]) -> Vec<Object> {
        let mut copies = vec![Object::default(); 3];
        for (element, (node, from, removes)) in (1..).zip(steps) {
            let node_id = NodeId(*node);
            if let Some(from) = from {
                let other = copies[usize::from(*from)].clone();
                copies[usize::from(*node)].merge(&other);
                continue;
            }
            let copy = &mut copies[usize::from(*node)];
            let number = copy.next_change(node_id);
            if *removes {
                copy.siblings.pop_first();
            } else {
                copy.siblings.insert(Sibling(node_id, number, element));
            }
        }
        copies
    }

    proptest! {
        #[test]
        fn copies_merge_in_any_order(
            steps in prop::collection::vec((0..3_u16, prop::option::of(0..3_u16), any::<bool>()), 0..40)
        ) {
            let copies = replicas(&steps);
            let merged = |order: [usize; 4]| {
                let mut all = Object::default();
                for copy in order {
                    all.merge(&copies[copy]);
                }
                all
            };
            prop_assert_eq!(merged([0, 1, 2, 0]), merged([2, 1, 0, 2]));
            prop_assert_eq!(merged([0, 1, 2, 0]), merged([1, 0, 0, 2]));
        }
    }

    #[test]
    fn a_removal_wins_over_what_it_has_seen_and_over_nothing_else() {
        let (one, two) = (NodeId(1), NodeId(2));
        let mut first = Object::default();
        let number = first.next_change(one);
        first.siblings.insert(Sibling(one, number, 7));
        let mut second = first.clone();
        second.next_change(two);
        second.siblings.clear();
        let number = first.next_change(one);
        first.siblings.insert(Sibling(one, number, 8));
        first.merge(&second);
        assert_eq!(first.siblings, SmallSet::from([Sibling(one, 2, 8)]));
        assert!(first.has_seen(&second.seen) && !second.has_seen(&first.seen));
    }
}

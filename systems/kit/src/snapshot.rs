//! Snapshots of state that grows for as long as a system runs.
//!
//! A node that replayed its whole log at each start would make a long run quadratic. So, like a database
//! after its recovery, a node that has replayed many records replaces them by a snapshot. A real database
//! leaves its snapshot on disk, and reads only what it needs. The collections here have the same effect in a
//! simulation: their clones share all entries, so neither writing nor loading a snapshot copies any.

use std::borrow::Borrow;
use std::fmt;
use std::ops::{Index, Range, RangeBounds};

use rashomon_core::{Context, Protocol};
use rpds::{RedBlackTreeMapSync, VectorSync};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// Replaces the node's log by `snapshot`, if the node has just replayed many of its records.
pub fn snapshot_after_replay<P: Protocol>(
    replayed: usize,
    cx: &mut Context<'_, P>,
    snapshot: impl FnOnce() -> P::Record,
) {
    if replayed >= cx.limit(1024, 32) {
        cx.checkpoint(vec![snapshot()]);
    }
}

/// A list whose clones share their items.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct SharedList<T>(VectorSync<T>);

impl<T> SharedList<T> {
    /// The number of items.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has no item.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The last item.
    pub fn last(&self) -> Option<&T> {
        self.0.last()
    }

    /// The items at those of these positions that exist.
    pub fn range(&self, positions: Range<usize>) -> impl DoubleEndedIterator<Item = &T> {
        (positions.start..positions.end.min(self.len())).map(|position| &self.0[position])
    }

    /// The number of items that are `is_before`. They must all come before the others.
    pub fn partition_point(&self, is_before: impl Fn(&T) -> bool) -> usize {
        // Most searches are for the end of a log.
        if self.last().is_none_or(&is_before) {
            return self.len();
        }
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if is_before(&self.0[middle]) {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Adds an item at the end.
    pub fn push(&mut self, item: T) {
        self.0.push_back_mut(item);
    }

    /// Removes the last item, if there is any.
    pub fn pop(&mut self) {
        self.0.drop_last_mut();
    }

    /// Keeps only the first `length` items.
    pub fn truncate(&mut self, length: usize) {
        while self.len() > length {
            self.pop();
        }
    }
}

impl<T> Default for SharedList<T> {
    fn default() -> SharedList<T> {
        SharedList(VectorSync::new_sync())
    }
}

impl<T> Index<usize> for SharedList<T> {
    type Output = T;

    fn index(&self, position: usize) -> &T {
        &self.0[position]
    }
}

impl<T: fmt::Debug> fmt::Debug for SharedList<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(&self.0).finish()
    }
}

/// A sorted map whose clones share their entries.
#[derive(Clone, PartialEq, Eq)]
pub struct SharedMap<K: Ord, V>(RedBlackTreeMapSync<K, V>);

impl<K: Ord + Clone, V: Clone> SharedMap<K, V> {
    /// The number of entries.
    pub fn len(&self) -> usize {
        self.0.size()
    }

    /// Whether it has no entry.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.0.get(key)
    }

    /// The entries, in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        self.0.iter()
    }

    /// The entries whose keys lie in a range, in their order.
    pub fn range<Q: Ord + ?Sized>(&self, keys: impl RangeBounds<Q>) -> impl Iterator<Item = (&K, &V)>
    where
        K: Borrow<Q>,
    {
        self.0.range(keys)
    }

    /// Sets the value of a key.
    pub fn insert(&mut self, key: K, value: V) {
        self.0.insert_mut(key, value);
    }

    /// Returns whether the key had a value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.0.remove_mut(key)
    }

    /// The value of a key. A new key gets the default value.
    pub fn get_or_default(&mut self, key: &K) -> &mut V
    where
        V: Default,
    {
        if !self.0.contains_key(key) {
            self.insert(key.clone(), V::default());
        }
        self.0.get_mut(key).expect("the key was inserted above")
    }
}

impl<K: Ord, V> Default for SharedMap<K, V> {
    fn default() -> SharedMap<K, V> {
        SharedMap(RedBlackTreeMapSync::new_sync())
    }
}

impl<K: Ord + fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(&self.0).finish()
    }
}

/// Written as a list of pairs, since JSON allows only strings as keys.
impl<K: Ord + Serialize, V: Serialize> Serialize for SharedMap<K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(&self.0)
    }
}

impl<'de, K: Ord + Deserialize<'de>, V: Deserialize<'de>> Deserialize<'de> for SharedMap<K, V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SharedMap<K, V>, D::Error> {
        Ok(SharedMap(Vec::<(K, V)>::deserialize(deserializer)?.into_iter().collect()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_searched_like_a_slice() {
        let mut list = SharedList::default();
        for length in 0..70 {
            let items: Vec<usize> = list.range(0..usize::MAX).copied().collect();
            assert_eq!(items.len(), length);
            for limit in 0..40 {
                let is_before = |item: &usize| *item < limit;
                assert_eq!(list.partition_point(is_before), items.partition_point(is_before));
            }
            list.push(length / 2);
        }
    }

    #[test]
    fn a_snapshot_keeps_its_state_while_the_original_changes_and_survives_json() {
        let mut map: SharedMap<(u8, u8), SharedList<u8>> = SharedMap::default();
        map.get_or_default(&(1, 2)).push(3);
        let snapshot = map.clone();
        map.get_or_default(&(1, 2)).truncate(0);
        assert_eq!(format!("{map:?} {snapshot:?}"), "{(1, 2): []} {(1, 2): [3]}");

        let json = serde_json::to_string(&snapshot).unwrap();
        assert_eq!(json, "[[[1,2],[3]]]");
        assert_eq!(serde_json::from_str::<SharedMap<_, _>>(&json).unwrap(), snapshot);
    }
}

//! Bounds the memory of invariants.

use std::cell::Cell;
use std::collections::BTreeMap;

thread_local! {
    /// Maximum number of entries in a map of an invariant. It is far more than can matter at one time.
    static REMEMBERED: Cell<usize> = const { Cell::new(1 << 17) };
}

/// Returns the entry for `key`, and inserts `value()` if there is none. A full map first drops its lowest
/// key, which bounds the memory of an invariant.
///
/// So a missing entry proves nothing, and an entry may be younger than the first probe about its key.
pub fn remember<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: impl FnOnce() -> V) -> &mut V {
    if is_full(map) && !map.contains_key(&key) {
        map.pop_first();
    }
    map.entry(key).or_insert_with(value)
}

/// Whether [`remember`] may have dropped entries of a map from which nothing else removes any.
pub fn is_full<K, V>(map: &BTreeMap<K, V>) -> bool {
    map.len() >= REMEMBERED.get()
}

/// Runs a test in which the invariants of this thread remember only so many `entries` in each map.
pub fn with_short_memory<T>(entries: usize, test: impl FnOnce() -> T) -> T {
    let usual = REMEMBERED.replace(entries);
    let result = test();
    REMEMBERED.set(usual);
    result
}

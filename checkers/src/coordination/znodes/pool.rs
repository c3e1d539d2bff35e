//! Lets equal values share their memory.

use std::hash::Hash;
use std::sync::Arc;

use rustc_hash::FxHashSet;

/// Maximum number of values that a pool remembers. Most repetitions are close together.
const MAX_VALUES: usize = 1 << 14;

/// The latest distinct values.
#[derive(Debug)]
pub(super) struct Pool<T> {
    values: FxHashSet<Arc<T>>,
    /// The memory of all values that it has allocated.
    pub(super) bytes: usize,
}

impl<T> Default for Pool<T> {
    fn default() -> Pool<T> {
        Pool { values: FxHashSet::default(), bytes: 0 }
    }
}

impl<T: Eq + Hash> Pool<T> {
    /// A shared copy of a value, which owns about so many `heap_bytes`.
    pub(super) fn share(&mut self, heap_bytes: usize, value: T) -> Arc<T> {
        if let Some(known) = self.values.get(&value) {
            return Arc::clone(known);
        }
        if self.values.len() == MAX_VALUES {
            self.values.clear();
        }
        self.bytes += size_of::<([usize; 2], T)>() + heap_bytes;
        let value = Arc::new(value);
        self.values.insert(Arc::clone(&value));
        value
    }
}

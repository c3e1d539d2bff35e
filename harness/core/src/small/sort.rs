//! A stable sort that is compiled once for all types.

use std::cmp::Ordering;

/// Alternatives to `sort_by` and `sort_by_key` with the same results, for sorts that are not hot.
pub trait OrderBy<T> {
    /// Sorts by a comparison. Equal items keep their order.
    fn order_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts by a key. Items with equal keys keep their order.
    fn order_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.order_by(|one, other| key(one).cmp(&key(other)));
    }
}

impl<T> OrderBy<T> for [T] {
    fn order_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let swaps = sorting_swaps(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        for (one, other) in swaps {
            self.swap(one, other);
        }
    }
}

/// The pairs of positions to swap in a list of this length, in order to sort it.
fn sorting_swaps(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    // For each position, where its item is now.
    let mut sources: Vec<usize> = (0..length).collect();
    sources.sort_by(|one, other| compare(*one, *other));
    let mut swaps = Vec::new();
    for start in 0..length {
        // The item from `start` moves along its cycle, and each swap leaves another item in its final place.
        let mut position = start;
        loop {
            let source = std::mem::replace(&mut sources[position], position);
            if source == start {
                break;
            }
            swaps.push((position, source));
            position = source;
        }
    }
    swaps
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_result_is_that_of_the_standard_stable_sort(keys in prop::collection::vec(0..8_u8, 0..40)) {
            let mut expected: Vec<(usize, u8)> = keys.into_iter().enumerate().collect();
            let mut actual = expected.clone();
            expected.sort_by_key(|(_, key)| *key);
            actual.order_by_key(|(_, key)| *key);
            prop_assert_eq!(actual, expected);
        }
    }
}

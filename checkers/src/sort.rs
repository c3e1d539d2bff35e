//! A stable sort whose code is shared by all element types, to keep the binary small.
//!
//! Each call of `sort_by_key` compiles the standard sort again, about 10 kB of code. That is worth it only in
//! hot loops.

use std::cmp::Ordering;

pub(crate) trait OrderBy<T> {
    /// A stable sort, like `sort_by_key`.
    fn order_by<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> OrderBy<T> for [T] {
    fn order_by<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        let swaps = swaps(self.len(), &|one, two| key(&self[one]).cmp(&key(&self[two])));
        for (position, other) in swaps.into_iter().enumerate() {
            self.swap(position, other);
        }
    }
}

/// The swaps that sort the items: swap each position, in order, with its entry. Empty if already sorted.
#[inline(never)]
fn swaps(length: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<usize> {
    if (1..length).all(|next| compare(next - 1, next).is_le()) {
        return Vec::new();
    }
    let mut sources: Vec<usize> = (0..length).collect();
    sources.sort_by(|one, two| compare(*one, *two));
    for position in 0..length {
        // An earlier swap moved the item: follow it to its new position.
        while sources[position] < position {
            sources[position] = sources[sources[position]];
        }
    }
    sources
}

#[cfg(test)]
mod tests {
    use super::OrderBy;

    proptest::proptest! {
        #[test]
        fn it_agrees_with_the_standard_sort(mut items: Vec<u8>) {
            let mut expected = items.clone();
            expected.sort_by_key(|item| item % 7);
            items.order_by(|item| item % 7);
            assert_eq!(items, expected);
        }
    }
}

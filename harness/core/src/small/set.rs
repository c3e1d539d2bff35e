//! An ordered set in a sorted vector.

use std::borrow::Borrow;
use std::fmt;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::SmallMap;

/// A set with the order, the JSON and the debug output of a `BTreeSet`. As for a [`SmallMap`], the plan must
/// bound its size.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SmallSet<T>(SmallMap<T, ()>);

type Iter<'a, T> = std::iter::Map<std::slice::Iter<'a, (T, ())>, fn(&(T, ())) -> &T>;

impl<T> SmallSet<T> {
    /// An empty set.
    pub const fn new() -> SmallSet<T> {
        SmallSet(SmallMap::new())
    }

    /// The number of elements.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether the set has no element.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The elements, in order.
    pub fn iter(&self) -> Iter<'_, T> {
        self.0.as_slice().iter().map(|(element, ())| element)
    }

    /// The smallest element.
    pub fn first(&self) -> Option<&T> {
        self.iter().next()
    }

    /// Removes the smallest element.
    pub fn pop_first(&mut self) -> Option<T> {
        self.0.pop_first().map(|(element, ())| element)
    }

    /// Removes all elements.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// Keeps the elements for which `keep` returns true.
    pub fn retain(&mut self, mut keep: impl FnMut(&T) -> bool) {
        self.0.retain(|element, ()| keep(element));
    }
}

impl<T: Ord> SmallSet<T> {
    /// Adds an element. Returns whether it is new.
    pub fn insert(&mut self, element: T) -> bool {
        self.0.try_insert(element, ()).is_none()
    }

    /// Removes an element. Returns whether the set had it.
    pub fn remove<Q: Ord + ?Sized>(&mut self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.0.remove(element).is_some()
    }

    /// Whether the set has this element.
    pub fn contains<Q: Ord + ?Sized>(&self, element: &Q) -> bool
    where
        T: Borrow<Q>,
    {
        self.0.contains_key(element)
    }

    /// The elements of both sets, in order.
    pub fn union<'a>(&'a self, other: &'a SmallSet<T>) -> impl Iterator<Item = &'a T> + Clone {
        self.iter().chain(other).collect::<SmallSet<&T>>().into_iter()
    }

    /// The elements that `other` has too, in order.
    pub fn intersection<'a>(&'a self, other: &'a SmallSet<T>) -> impl Iterator<Item = &'a T> + Clone {
        self.iter().filter(|element| other.contains(element))
    }

    /// The elements that `other` lacks, in order.
    pub fn difference<'a>(&'a self, other: &'a SmallSet<T>) -> impl Iterator<Item = &'a T> + Clone {
        self.iter().filter(|element| !other.contains(element))
    }

    /// Whether `other` has every element of this set.
    pub fn is_subset(&self, other: &SmallSet<T>) -> bool {
        self.difference(other).next().is_none()
    }

    /// Whether `other` has no element of this set.
    pub fn is_disjoint(&self, other: &SmallSet<T>) -> bool {
        self.intersection(other).next().is_none()
    }
}

impl<T> Default for SmallSet<T> {
    fn default() -> SmallSet<T> {
        SmallSet::new()
    }
}

impl<T: Ord> Extend<T> for SmallSet<T> {
    fn extend<I: IntoIterator<Item = T>>(&mut self, elements: I) {
        for element in elements {
            self.insert(element);
        }
    }
}

impl<'a, T: Ord + Copy> Extend<&'a T> for SmallSet<T> {
    fn extend<I: IntoIterator<Item = &'a T>>(&mut self, elements: I) {
        self.extend(elements.into_iter().copied());
    }
}

impl<T: Ord> FromIterator<T> for SmallSet<T> {
    fn from_iter<I: IntoIterator<Item = T>>(elements: I) -> SmallSet<T> {
        let mut set = SmallSet::new();
        set.extend(elements);
        set
    }
}

impl<T: Ord, const N: usize> From<[T; N]> for SmallSet<T> {
    fn from(elements: [T; N]) -> SmallSet<T> {
        elements.into_iter().collect()
    }
}

impl<T> IntoIterator for SmallSet<T> {
    type Item = T;
    type IntoIter = std::iter::Map<std::vec::IntoIter<(T, ())>, fn((T, ())) -> T>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter().map(|(element, ())| element)
    }
}

impl<'a, T> IntoIterator for &'a SmallSet<T> {
    type Item = &'a T;
    type IntoIter = Iter<'a, T>;

    fn into_iter(self) -> Iter<'a, T> {
        self.iter()
    }
}

impl<T: fmt::Debug> fmt::Debug for SmallSet<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self).finish()
    }
}

impl<T: Serialize> Serialize for SmallSet<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self)
    }
}

impl<'de, T: Deserialize<'de> + Ord> Deserialize<'de> for SmallSet<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<SmallSet<T>, D::Error> {
        Ok(Vec::deserialize(deserializer)?.into_iter().collect())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    proptest! {
        #[test]
        fn small_sets_behave_like_b_trees(lists in prop::array::uniform2(prop::collection::vec(0..6_u8, 0..6))) {
            let [small, other_small] = lists.clone().map(SmallSet::from_iter);
            let [tree, other_tree] = lists.map(BTreeSet::from_iter);
            prop_assert_eq!(format!("{small:?}"), format!("{tree:?}"));
            prop_assert_eq!(json!(small), json!(tree));
            prop_assert!(small.union(&other_small).eq(tree.union(&other_tree)));
            prop_assert!(small.intersection(&other_small).eq(tree.intersection(&other_tree)));
            prop_assert!(small.difference(&other_small).eq(tree.difference(&other_tree)));
            prop_assert_eq!(small.is_subset(&other_small), tree.is_subset(&other_tree));
            prop_assert_eq!(small.is_disjoint(&other_small), tree.is_disjoint(&other_tree));
            prop_assert_eq!(small.cmp(&other_small), tree.cmp(&other_tree));
        }
    }
}

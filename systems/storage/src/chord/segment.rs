//! A node's copy of the sets in one segment of the circle.
//!
//! A *segment* reaches from the position of one node to that of the next, whether or not they are members. So
//! its keys always have the same owner, and move together. It is named after the node at its end.
//!
//! Sets only grow, so copies merge into their union, in whatever order they arrive. For the same reason, the
//! number of elements in a copy serves as its version. A copy lists its sets by the version of their last
//! change. So one number says what another node has received of it, however many keys there are.

use std::collections::BTreeSet;
use std::ops::Bound;

use rashomon_core::SmallMap;
use rashomon_kit::SharedMap;
use serde::{Deserialize, Serialize};

use super::protocol::{CopyId, Elements, Page};

/// A copy of a segment. Its clones share their sets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Segment {
    pub(super) id: CopyId,
    pub(super) version: usize,
    sets: SharedMap<String, Set>,
    /// The key of each set, by the version of its last change.
    changes: SharedMap<usize, String>,
    /// For other copies, the version up to which this one has their changes.
    pub(super) received: SmallMap<CopyId, usize>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Set {
    elements: Elements,
    /// The version of its last change.
    changed: usize,
}

impl Segment {
    pub(super) fn new(id: CopyId) -> Segment {
        let (sets, changes) = (SharedMap::default(), SharedMap::default());
        Segment { id, version: 0, sets, changes, received: SmallMap::new() }
    }

    pub(super) fn get(&self, key: &str) -> Option<&Elements> {
        self.sets.get(key).map(|set| &set.elements)
    }

    pub(super) fn keys(&self) -> usize {
        self.sets.len()
    }

    /// The size of each set.
    pub(super) fn sizes(&self) -> impl Iterator<Item = (String, usize)> {
        self.sets.iter().map(|(key, set)| (key.clone(), set.elements.len()))
    }

    /// Adds elements to a set. Returns those that are new, if there are any.
    pub(super) fn add(&mut self, key: &String, elements: &Elements) -> Option<Elements> {
        let new = match self.get(key) {
            None => elements.clone(),
            Some(own) if own == elements => return None,
            Some(own) => elements.difference(own).copied().collect::<BTreeSet<i64>>().into(),
        };
        if new.is_empty() {
            return None;
        }
        self.version += new.len();
        let set = self.sets.get_or_default(key);
        if set.elements.len() + new.len() == elements.len() {
            // Equal sets share their memory.
            set.elements = elements.clone();
        } else {
            set.elements.extend(&new);
        }
        self.changes.remove(&set.changed);
        set.changed = self.version;
        self.changes.insert(self.version, key.clone());
        Some(new)
    }

    /// The first sets that have changed after a version. It has at least one if there is one, and further
    /// ones up to this many `bytes` of JSON.
    pub(super) fn page(&self, after: usize, bytes: usize) -> Page {
        let mut page = Page { copy: self.id, after, until: after, sets: Vec::new() };
        let mut used = 0;
        for (changed, key) in self.changes.range((Bound::Excluded(after), Bound::Unbounded)) {
            let elements = self.get(key).expect("each change has its set");
            used += json_bytes(key, elements);
            if used > bytes && !page.sets.is_empty() {
                break;
            }
            page.until = *changed;
            page.sets.push((key.clone(), elements.clone()));
        }
        page
    }
}

/// An upper bound of the length of a set in JSON. A byte of a key takes at most six.
fn json_bytes(key: &str, elements: &Elements) -> usize {
    let ends = elements.first().into_iter().chain(elements.last());
    let largest = ends.map(|element| element.unsigned_abs()).max().unwrap_or(0);
    let digits = largest.checked_ilog10().unwrap_or(0) as usize + 1;
    r#"["",[]],"#.len() + rashomon_kit::kv::key_bytes(key) + elements.len() * (digits + "-,".len())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segment(additions: &[(&str, i64)]) -> Segment {
        let mut segment = Segment::new(CopyId(1));
        for (key, element) in additions {
            segment.add(&(*key).to_owned(), &BTreeSet::from([*element]).into());
        }
        segment
    }

    fn keys(page: &Page) -> Vec<&str> {
        page.sets.iter().map(|(key, _)| key.as_str()).collect()
    }

    #[test]
    fn a_page_has_each_set_once_in_the_order_of_the_last_changes() {
        let segment = segment(&[("a", 1), ("b", 2), ("a", 3), ("c", 4), ("b", 2)]);
        assert_eq!(segment.version, 4, "the last element is not new");
        assert_eq!(keys(&segment.page(0, 1000)), ["b", "a", "c"]);
        assert_eq!(keys(&segment.page(2, 1000)), ["a", "c"]);
        assert_eq!(keys(&segment.page(4, 1000)), [""; 0]);
    }

    #[test]
    fn a_page_fits_its_size_unless_one_set_is_larger() {
        let segment = segment(&[("\u{1}", i64::MIN), ("\u{1}", 5), ("b", -20), ("c", 3)]);
        let first = segment.page(0, 1);
        assert_eq!((keys(&first), first.until), (vec!["\u{1}"], 2));
        for bytes in 60..120 {
            let json = serde_json::to_string(&segment.page(0, bytes).sets).unwrap();
            assert!(json.len() <= bytes + "[]".len(), "{json}");
        }
    }
}

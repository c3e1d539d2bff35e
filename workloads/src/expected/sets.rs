//! The elements that sets must have in the end.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::Keys;
use rashomon_core::{Kind, Op, Value};

use super::{Sightings, key, prune};

/// Sets of unique integers. Every operation other than `read` and `remove` adds an element.
#[derive(Debug, Default)]
pub(crate) struct Sets {
    by_key: BTreeMap<String, Set>,
    pub(crate) sightings: Sightings,
}

#[derive(Debug, Default)]
struct Set {
    /// The elements that were acknowledged, or that any read has shown.
    known: BTreeSet<i64>,
    /// The elements that may have been removed, each with whether that is certain.
    removals: BTreeMap<i64, bool>,
}

fn elements(read: &Op) -> BTreeSet<i64> {
    read.value.as_array().into_iter().flatten().filter_map(Value::as_i64).collect()
}

impl Sets {
    pub(crate) fn update(&mut self, thread: usize, op: &Op) {
        let set = self.by_key.entry(key(op).to_owned()).or_default();
        let mut shown = None;
        match (op.f.as_str(), op.kind, op.value.as_i64()) {
            ("read", Kind::Ok, _) => {
                let mut elements = elements(op);
                set.known.extend(&elements);
                elements.retain(|element| !set.removals.contains_key(element));
                shown = Some(elements);
            }
            ("remove", Kind::Fail, Some(element)) => drop(set.removals.remove(&element)),
            ("remove", kind, Some(element)) => {
                set.removals.insert(element, kind == Kind::Ok);
                self.sightings.forget(key(op), element);
            }
            (_, Kind::Ok, Some(element)) => drop(set.known.insert(element)),
            _ => {}
        }
        self.sightings.update(thread, op, shown);
    }

    /// Whether a read lacks an element that is known, or has one that was removed.
    pub(crate) fn is_behind(&self, read: &Op) -> bool {
        let Some(set) = self.by_key.get(key(read)) else { return false };
        let shown = elements(read);
        set.known.difference(&shown).any(|element| !set.removals.contains_key(element))
            || shown.iter().any(|element| set.removals.get(element) == Some(&true))
    }

    /// The result of a read, without its order.
    pub(crate) fn state(read: &Op) -> Value {
        elements(read).into_iter().collect()
    }

    pub(crate) fn prune(&mut self, keys: &Keys) {
        prune(&mut self.by_key, keys);
        self.sightings.prune(keys);
    }
}

//! Queues, stacks, priority queues and sets.

use std::collections::{BTreeSet, VecDeque};

use rashomon_core::{Op, Value};

use super::config::{HistoryConfig, RandomNumbers, Violation};
use super::generator::{Invocation, Object, Outcome};
use super::registers::GARBAGE;

/// Which value a removal takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RemovalOrder {
    /// The first one: a queue.
    Oldest,
    /// The last one: a stack.
    Newest,
    /// The greatest one: a priority queue.
    Greatest,
}

/// A collection with half insertions of unique values and half removals.
///
/// A removal that never returns may have taken any value. The fast algorithms are certain to decide such a
/// history only for a queue that is never found empty. So removals from a stack or a priority queue always
/// return, and a queue with removals that never return is never emptied. `Outages` has no such limits.
pub(super) struct Collection {
    order: RemovalOrder,
    clients: u64,
    /// Whether the generator must keep removals from finding the collection empty.
    is_never_empty: bool,
    /// The values in the collection, in the order in which they will be removed.
    values: VecDeque<i64>,
    inserted: i64,
    /// The last value that was returned to a client.
    removed: Option<i64>,
}

impl Collection {
    pub(super) fn new(order: RemovalOrder, config: &HistoryConfig) -> Collection {
        let is_never_empty = order == RemovalOrder::Oldest && config.open_per_mille > 0;
        Collection {
            order,
            clients: config.clients,
            is_never_empty,
            values: VecDeque::new(),
            inserted: 0,
            removed: None,
        }
    }

    fn insert(&mut self, value: i64) {
        match self.order {
            RemovalOrder::Oldest => self.values.push_back(value),
            RemovalOrder::Newest => self.values.push_front(value),
            RemovalOrder::Greatest => {
                let place = self.values.partition_point(|other| *other > value);
                self.values.insert(place, value);
            }
        }
    }

    fn names(&self) -> (&'static str, &'static str) {
        match self.order {
            RemovalOrder::Oldest => ("enqueue", "dequeue"),
            RemovalOrder::Newest => ("push", "pop"),
            RemovalOrder::Greatest => ("insert", "poll"),
        }
    }

    /// The size above which the collection has values that were inserted well before the current operations.
    fn many(&self) -> usize {
        self.clients as usize * 2
    }
}

impl Object for Collection {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        let (insert, remove) = self.names();
        if random.below(2) == 0 && !(self.is_never_empty && self.values.len() <= self.many()) {
            return Invocation::new(remove, Value::Null);
        }
        self.inserted += 1;
        match self.order {
            RemovalOrder::Oldest | RemovalOrder::Newest => Invocation::new(insert, self.inserted),
            // The upper bits decide the order, the lower ones make the value unique.
            RemovalOrder::Greatest => {
                Invocation::new(insert, ((random.below(1 << 16) as i64) << 32) + self.inserted)
            }
        }
    }

    fn may_stay_open(&self, op: &Op) -> bool {
        self.order == RemovalOrder::Oldest || !op.value.is_null()
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        if let Some(value) = op.value.as_i64() {
            self.insert(value);
            return Outcome::ok(value);
        }
        let value = self.values.pop_front();
        self.removed = value.or(self.removed);
        Outcome::ok(value)
    }

    fn apply_without_answer(&mut self, op: &Op) {
        let removed = self.removed;
        self.apply(op);
        self.removed = removed;
    }

    fn violate(&mut self, violation: Violation, op: &Op) -> Option<Outcome> {
        if !op.value.is_null() {
            return None;
        }
        match violation {
            Violation::Duplicate => self.removed.map(Outcome::ok),
            Violation::Garbage => Some(Outcome::ok(GARBAGE)),
            Violation::FalseEmpty if self.values.len() > self.many() => Some(Outcome::ok(Value::Null)),
            // Remove the value that should come last, although others that were inserted long before are
            // still there.
            Violation::Reordered if self.values.len() > self.many() => {
                self.values.pop_back().map(Outcome::ok)
            }
            _ => None,
        }
    }
}

/// After this many adds, a new set replaces the current one.
const MAX_ELEMENTS: usize = 32;

/// Sets under keys with half adds and half reads of the whole set. One set is in use at a time.
pub(super) struct GrowOnlySets {
    /// The sets that an open operation may still use; the last one is the current set.
    sets: VecDeque<Vec<i64>>,
    /// How many sets were dropped.
    dropped: usize,
    /// How many sets are kept, because operations of slow clients may still use them.
    kept: usize,
    /// The adds to the current set that were invoked.
    adds: usize,
    last: u64,
}

impl GrowOnlySets {
    pub(super) fn new(clients: u64) -> GrowOnlySets {
        GrowOnlySets {
            sets: VecDeque::from([Vec::new()]),
            dropped: 0,
            kept: 4 + clients as usize,
            adds: 0,
            last: 0,
        }
    }

    fn of(&mut self, op: &Op) -> Option<&mut Vec<i64>> {
        let number: usize = op.key.as_deref()?.parse().ok()?;
        self.sets.get_mut(number.checked_sub(self.dropped)?)
    }
}

impl Object for GrowOnlySets {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        if self.adds == MAX_ELEMENTS {
            self.adds = 0;
            self.sets.push_back(Vec::new());
            if self.sets.len() > self.kept {
                self.sets.pop_front();
                self.dropped += 1;
            }
        }
        let key = Some((self.dropped + self.sets.len() - 1).to_string());
        if random.below(2) == 0 {
            return Invocation { f: "read", value: Value::Null, key };
        }
        self.adds += 1;
        self.last += 1;
        Invocation { f: "add", value: self.last.into(), key }
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        // The client was so slow that its set was dropped.
        let Some(set) = self.of(op) else { return Outcome::fail(op.value.clone()) };
        match op.value.as_i64() {
            Some(element) => {
                set.push(element);
                Outcome::ok(element)
            }
            None => Outcome::ok(set.clone()),
        }
    }

    fn violate(&mut self, violation: Violation, op: &Op) -> Option<Outcome> {
        let set = self.of(op)?;
        match (violation, op.value.as_i64()) {
            // Drop the add only while the set is young, so that many later reads show the loss.
            (Violation::Lost, Some(element)) if set.len() < MAX_ELEMENTS / 2 => Some(Outcome::ok(element)),
            (Violation::Garbage, None) => Some(Outcome::ok([&set[..], &[GARBAGE]].concat())),
            (Violation::Duplicate, None) if !set.is_empty() => {
                Some(Outcome::ok([&set[..], &set[..1]].concat()))
            }
            _ => None,
        }
    }
}

/// A set with adds, removes and lookups in equal shares, which return whether the element was there.
pub(super) struct ElementSet {
    present: BTreeSet<u64>,
    elements: u64,
}

impl ElementSet {
    pub(super) fn new(elements: u64) -> ElementSet {
        ElementSet { present: BTreeSet::new(), elements }
    }
}

impl Object for ElementSet {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        let f = ["add", "remove", "contains"][random.below(3) as usize];
        Invocation::new(f, random.below(self.elements))
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        let element = op.value.as_u64().unwrap_or_default();
        Outcome::ok(match op.f.as_str() {
            "add" => self.present.insert(element),
            "remove" => self.present.remove(&element),
            _ => self.present.contains(&element),
        })
    }
}

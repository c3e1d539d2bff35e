//! The operations on one key, in the compact form that the linearizability algorithms use.

use rustc_hash::{FxHashMap, FxHashSet};

use super::object::Object;
use crate::linearizable::{CollectionOp, Effect, LockOp, ObjectType};
use crate::values::ValueId;

/// Sentinel for the return index of an operation that never returned.
pub(crate) const NEVER: u32 = u32::MAX;

/// Sentinel for a missing operation.
pub(crate) const NO_OP: u32 = u32::MAX;

/// One operation that constrains the order of the others, or that may explain their results.
///
/// Calls and returns are the indices of events in the history, so they are distinct and follow real time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Operation {
    /// The index of its invocation, which also identifies it.
    pub(crate) call: u32,
    /// The index of its completion, or [`NEVER`] if it is pending: then it may take effect at any time after
    /// its call, or not at all.
    pub(crate) ret: u32,
    /// Which state the operation requires and which it leads to, as far as that is known. States are interned
    /// as numbers.
    pub(crate) effect: Effect<u32>,
}

impl Operation {
    /// False for a read that is open at the end of a prefix, and so has no result there.
    pub(crate) fn constrains(&self) -> bool {
        self.ret != NEVER || !self.effect.is_read_only()
    }
}

impl Effect<u32> {
    /// The only state in which the action is possible, if there is one and it is known.
    pub(crate) fn required_state(self) -> Option<u32> {
        match self {
            Effect::Read(state) | Effect::Cas(state, _) => Some(state),
            Effect::Write(_) | Effect::ReadOnly | Effect::Unknown => None,
        }
    }

    /// The state that the action leads to, if it changes the state and the result is known.
    pub(crate) fn resulting_state(self) -> Option<u32> {
        match self {
            Effect::Write(state) | Effect::Cas(_, state) => Some(state),
            Effect::Read(_) | Effect::ReadOnly | Effect::Unknown => None,
        }
    }

    /// Whether the action never changes the state.
    pub(crate) fn is_read_only(self) -> bool {
        matches!(self, Effect::Read(_) | Effect::ReadOnly)
    }
}

impl<S> Effect<S> {
    /// Converts the states in this effect with `name`.
    pub(crate) fn map<T>(self, mut name: impl FnMut(S) -> T) -> Effect<T> {
        match self {
            Effect::Read(state) => Effect::Read(name(state)),
            Effect::Write(state) => Effect::Write(name(state)),
            Effect::Cas(from, to) => Effect::Cas(name(from), name(to)),
            Effect::ReadOnly => Effect::ReadOnly,
            Effect::Unknown => Effect::Unknown,
        }
    }
}

/// An operation as input to one search. The search may see a wider interval than the history records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SearchOp {
    /// Its index in [`KeyHistory::operations`].
    pub(crate) op: u32,
    pub(crate) call: u32,
    pub(crate) ret: u32,
}

/// The operations on one key, in the order of their calls.
pub(crate) struct KeyHistory {
    pub(crate) key: Option<String>,
    pub(crate) operations: Vec<Operation>,
    /// The model of this key, which knows what the numbers of actions and states mean.
    pub(crate) object: Box<dyn Object>,
    pub(crate) initial: u32,
    /// How many operations were left out because they constrain nothing.
    pub(crate) unconstraining: usize,
    /// How many of the omitted operations succeeded without a recorded result.
    pub(crate) unrecorded: usize,
    /// How many of those began after one of the other operations had succeeded.
    pub(crate) late_unrecorded: usize,
}

impl KeyHistory {
    /// The number of the state after the operation, if it is possible in `state`.
    #[inline]
    pub(crate) fn step(&mut self, state: u32, op: usize) -> Option<u32> {
        match self.operations[op].effect {
            Effect::Read(only) => (only == state).then_some(state),
            Effect::Write(next) => Some(next),
            Effect::Cas(from, to) => (from == state).then_some(to),
            Effect::ReadOnly => self.object.is_possible(state, op).then_some(state),
            Effect::Unknown => self.object.step(state, op),
        }
    }

    /// What each operation does to a collection, in the order of their calls.
    pub(crate) fn collection_ops(&self) -> impl Iterator<Item = CollectionOp> {
        (0..self.operations.len()).map(|op| self.object.collection_op(op))
    }

    /// Whether the result of any operation says something about the object.
    pub(crate) fn has_results(&self) -> bool {
        let mut completed = (0..self.operations.len()).filter(|op| self.operations[*op].ret != NEVER);
        // A lock shows nothing until a second attempt to take it, whether or not that succeeds.
        let is_uncontended_lock = self.unconstraining == 0
            && match self.operations.len() {
                1 => self.object.lock_op(0).is_some(),
                2 => matches!(self.object.lock_op(1), Some(LockOp::Release(_))),
                _ => false,
            };
        !is_uncontended_lock && completed.any(|op| !self.object.is_blind(op))
    }

    /// Whether every operation names the state that it requires or leads to.
    pub(crate) fn knows_all_effects(&self) -> bool {
        !self
            .operations
            .iter()
            .any(|operation| matches!(operation.effect, Effect::ReadOnly | Effect::Unknown))
    }

    /// Whether the object is a register, and every update names the state that it leads to.
    pub(crate) fn is_register(&self) -> bool {
        self.object.object_type() == ObjectType::Register
            && self.operations.iter().all(|operation| operation.effect != Effect::Unknown)
    }

    /// All operations, as input to a search.
    pub(crate) fn all_ops(&self) -> Vec<SearchOp> {
        self.search_ops(0..self.operations.len())
    }

    /// These operations, which are sorted, as input to a search.
    pub(crate) fn search_ops(&self, ops: impl Iterator<Item = usize>) -> Vec<SearchOp> {
        let search_op = |op: usize| {
            let operation @ Operation { call, ret, .. } = self.operations[op];
            operation.constrains().then_some(SearchOp { op: op as u32, call, ret })
        };
        ops.filter_map(search_op).collect()
    }

    /// Calls `check` with the prefix of this history before the event `end`, whose operations have the same
    /// indices. Those that return later are pending there. If `ignores_results` is set, such an update may
    /// also have another result.
    pub(crate) fn with_prefix<T>(
        &mut self,
        end: u32,
        ignores_results: bool,
        check: impl FnOnce(&mut KeyHistory) -> T,
    ) -> T {
        let open: Vec<(usize, Operation)> = self.open_at(end).map(|op| (op, self.operations[op])).collect();
        let (later, initial) = (self.operations.split_off(self.called_before(end)), self.initial);
        self.object.ignore_results_from(ignores_results.then_some(end));
        for (op, _) in &open {
            self.operations[*op].ret = NEVER;
            if self.object.collection_op(*op) == CollectionOp::RemoveUnknown {
                self.operations[*op].effect = Effect::Unknown;
            }
        }
        let result = check(self);
        self.object.ignore_results_from(None);
        for (op, operation) in open {
            self.operations[op] = operation;
        }
        self.operations.extend(later);
        self.initial = initial;
        result
    }

    /// The number of operations that were called before the event `end`.
    pub(crate) fn called_before(&self, end: u32) -> usize {
        self.operations.partition_point(|operation| operation.call < end)
    }

    /// The operations that were called before the event `end`, and returned only later.
    fn open_at(&self, end: u32) -> impl Iterator<Item = usize> {
        (0..self.called_before(end)).filter(move |op| (end..NEVER).contains(&self.operations[*op].ret))
    }

    /// Whether an update is open at the event `end` whose result could be ignored.
    pub(crate) fn has_open_result(&self, end: u32) -> bool {
        self.open_at(end).any(|op| self.object.can_ignore_result(op))
    }

    /// Of these operations, the last that returned a result up to the event `last`.
    pub(crate) fn last_result(&self, ops: &[usize], last: u32) -> Option<usize> {
        let ret = |op: &usize| self.operations[*op].ret;
        ops.iter().copied().filter(|op| ret(op) <= last && !self.object.is_blind(*op)).max_by_key(ret)
    }

    /// Returns `ops` and the updates that may help to explain their results, sorted. When only the timing of
    /// `ops` is kept, no other operation affects whether an order exists.
    pub(crate) fn relevant_to(&self, ops: &[usize]) -> Vec<usize> {
        let effect = |op: usize| self.operations[op].effect;
        let with_updates = |matters: &dyn Fn(usize) -> bool| {
            let updates = (0..self.operations.len()).filter(|op| !effect(*op).is_read_only() && matters(*op));
            sorted(updates.chain(ops.iter().copied()).collect())
        };
        if self.object.object_type() != ObjectType::Register {
            // Removing all operations on one value keeps a collection's order valid, so other values are
            // irrelevant.
            let value = |op: usize| self.object.collection_op(op).value();
            let elements = ops.iter().flat_map(|op| self.object.elements(*op)).copied();
            let values: FxHashSet<ValueId> = ops.iter().filter_map(|op| value(*op)).chain(elements).collect();
            return with_updates(&|op| value(op).is_none_or(|value| values.contains(&value)));
        }
        if !self.is_register() || ops.iter().any(|op| effect(*op) == Effect::ReadOnly) {
            return with_updates(&|_| true);
        }
        // Only an operation that leads to a required state can help, directly or through others. `last` and
        // `previous` list the operations that lead to each state.
        let mut last = vec![NEVER; self.object.state_count()];
        let mut previous = vec![NEVER; self.operations.len()];
        for (operation, op) in self.operations.iter().zip(0..) {
            if let Some(state) = operation.effect.resulting_state() {
                previous[op as usize] = std::mem::replace(&mut last[state as usize], op);
            }
        }
        let mut relevant = ops.to_vec();
        let mut next = 0;
        while let Some(op) = relevant.get(next).copied() {
            next += 1;
            let Some(state) = effect(op).required_state() else { continue };
            let mut writer = std::mem::replace(&mut last[state as usize], NEVER);
            while writer != NEVER {
                relevant.push(writer as usize);
                writer = previous[writer as usize];
            }
        }
        sorted(relevant)
    }

    /// The history of the same key with only these operations, which are in order, and the states that they
    /// name.
    pub(crate) fn excerpt(&self, ops: &[usize]) -> KeyHistory {
        let (mut states, mut numbers) = (Vec::new(), FxHashMap::default());
        let mut number = |state: u32| {
            *numbers.entry(state).or_insert_with(|| {
                states.push(state);
                states.len() as u32 - 1
            })
        };
        let initial = number(self.initial);
        let operations = ops.iter().map(|op| {
            let operation = self.operations[*op];
            Operation { effect: operation.effect.map(&mut number), ..operation }
        });
        let operations = operations.collect();
        let object = self.object.excerpt(ops, &states);
        let KeyHistory { unconstraining, unrecorded, late_unrecorded, .. } = *self;
        KeyHistory {
            key: self.key.clone(),
            operations,
            object,
            initial,
            unconstraining,
            unrecorded,
            late_unrecorded,
        }
    }
}

/// Sorts operation indices and removes duplicates.
pub(crate) fn sorted(mut ops: Vec<usize>) -> Vec<usize> {
    ops.sort_unstable();
    ops.dedup();
    ops
}

//! Hides the type of a model from the linearizability algorithms.
//!
//! Only the model understands its actions and states. All other code refers to them by number, so it need not
//! be compiled again for each model.

use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::history::Pair;
use rustc_hash::FxHashMap;

use super::recording::Recording;
use super::states::StateTable;
use crate::linearizable::{CollectionOp, CounterOp, DataType, Effect, LockOp, ObjectType};
use crate::values::ValueId;

/// The actions and the states of one key. Action `i` belongs to operation `i` on the key.
pub(crate) trait Object: Send + Sync {
    fn model_name(&self) -> &'static str;

    fn object_type(&self) -> ObjectType;

    /// See [`DataType::reduces_cores`].
    fn reduces_cores(&self) -> bool;

    /// The number of the state after the action, if it is possible in `state`. Adds the state if it is new.
    fn step(&mut self, state: u32, action: usize) -> Option<u32>;

    /// From now on, `step` and `collection_op` allow other results for the operations that returned at or
    /// after the event `end`. See [`DataType::step_ignoring_result`].
    fn ignore_results_from(&mut self, end: Option<u32>);

    /// Whether the action is an update that could have had another result.
    fn can_ignore_result(&self, action: usize) -> bool;

    /// See [`DataType::written_value`].
    fn written_value(&self, update: usize, reader: usize) -> Option<u64>;

    fn is_possible(&self, state: u32, action: usize) -> bool;

    /// See [`DataType::is_blind`].
    fn is_blind(&self, action: usize) -> bool;

    /// See [`DataType::reachable`].
    fn reachable(&self, from: u32, to: u32) -> bool;

    /// See [`DataType::rules_out`].
    fn rules_out(&self, action: usize, later: u32) -> bool;

    /// The number of states known so far.
    fn state_count(&self) -> usize;

    /// The approximate memory that the states take.
    fn state_bytes(&self) -> usize;

    /// The state as shown to users.
    fn show(&self, state: u32) -> Value;

    /// Numbers these actions, so that equal ones have the same number.
    fn number_equal(&self, actions: &[u32]) -> FxHashMap<u32, u32>;

    /// See [`DataType::collection_op`].
    fn collection_op(&self, action: usize) -> CollectionOp;

    /// See [`DataType::counter_op`].
    fn counter_op(&self, action: usize) -> Option<CounterOp>;

    /// See [`DataType::lock_op`].
    fn lock_op(&self, action: usize) -> Option<LockOp>;

    /// See [`DataType::elements`].
    fn elements(&self, action: usize) -> &[ValueId];

    /// See [`DataType::priority`].
    fn priority(&self, value: ValueId) -> i64;

    /// Returns a predicate that says whether an operation writes `state`, or would have written it had it not
    /// failed.
    fn recognize_writes(&self, state: u32) -> Box<dyn FnMut(&Pair<'_>) -> bool + '_>;

    /// The same object with only these actions and states, numbered in this order.
    fn excerpt(&self, actions: &[usize], states: &[u32]) -> Box<dyn Object>;
}

/// The object of a key, with the types of its model.
pub(super) struct ModelObject<M: DataType> {
    pub(super) recording: Arc<Recording<M>>,
    /// The index of each action in the recording.
    pub(super) ops: Vec<u32>,
    pub(super) states: StateTable<M::State>,
    /// See [`Object::ignore_results_from`].
    pub(super) ignored_from: Option<u32>,
}

impl<M: DataType> ModelObject<M> {
    fn model(&self) -> &M {
        &self.recording.model
    }

    fn action(&self, action: usize) -> &M::Action {
        let action = &self.recording.operations[self.ops[action] as usize].action;
        action.as_ref().expect("an operation of a key history constrains something")
    }

    fn ignores_result(&self, action: usize) -> bool {
        self.ignored_from.is_some_and(|end| self.recording.operations[self.ops[action] as usize].ret >= end)
    }
}

impl<M: DataType> Object for ModelObject<M> {
    fn model_name(&self) -> &'static str {
        self.model().name()
    }

    fn reduces_cores(&self) -> bool {
        self.model().reduces_cores()
    }

    fn object_type(&self) -> ObjectType {
        self.model().object_type()
    }

    fn step(&mut self, state: u32, action: usize) -> Option<u32> {
        let ignores_result = self.ignores_result(action);
        let (state, action) = (self.states.get(state), self.action(action));
        let next = match self.model().step(state, action) {
            Some(next) => next,
            None if ignores_result => self.model().step_ignoring_result(state, action)?,
            None => return None,
        };
        Some(self.states.intern(&self.recording.model, next))
    }

    fn ignore_results_from(&mut self, end: Option<u32>) {
        self.ignored_from = end;
    }

    fn can_ignore_result(&self, action: usize) -> bool {
        let (model, action) = (self.model(), self.action(action));
        model.collection_op(action).has_removal_result()
            || model.step_ignoring_result(&model.initial(), action).is_some()
    }

    fn written_value(&self, update: usize, reader: usize) -> Option<u64> {
        match (self.counter_op(update), self.counter_op(reader)) {
            // Each add is a part of the sum, also if others have the same amount.
            (Some(CounterOp::Add(_)), Some(CounterOp::Read(_))) => Some(update as u64),
            _ => self.model().written_value(self.action(update), self.action(reader)),
        }
    }

    fn is_possible(&self, state: u32, action: usize) -> bool {
        self.model().step(self.states.get(state), self.action(action)).is_some()
    }

    fn is_blind(&self, action: usize) -> bool {
        self.model().is_blind(self.action(action))
    }

    fn reachable(&self, from: u32, to: u32) -> bool {
        self.model().reachable(self.states.get(from), self.states.get(to))
    }

    fn rules_out(&self, action: usize, later: u32) -> bool {
        self.model().rules_out(self.action(action), self.states.get(later))
    }

    fn counter_op(&self, action: usize) -> Option<CounterOp> {
        self.model().counter_op(self.action(action))
    }

    fn lock_op(&self, action: usize) -> Option<LockOp> {
        self.model().lock_op(self.action(action))
    }

    fn state_count(&self) -> usize {
        self.states.len()
    }

    fn state_bytes(&self) -> usize {
        self.states.bytes()
    }

    fn show(&self, state: u32) -> Value {
        self.model().show(self.states.get(state))
    }

    fn number_equal(&self, actions: &[u32]) -> FxHashMap<u32, u32> {
        let mut numbers: FxHashMap<(&M::Action, bool), u32> = FxHashMap::default();
        let number = |action: &u32| {
            let next = numbers.len() as u32;
            let index = *action as usize;
            (*action, *numbers.entry((self.action(index), self.ignores_result(index))).or_insert(next))
        };
        actions.iter().map(number).collect()
    }

    fn collection_op(&self, action: usize) -> CollectionOp {
        match self.model().collection_op(self.action(action)) {
            op if self.ignores_result(action) && op.has_removal_result() => CollectionOp::RemoveUnknown,
            op => op,
        }
    }

    fn elements(&self, action: usize) -> &[ValueId] {
        self.model().elements(self.action(action))
    }

    fn priority(&self, value: ValueId) -> i64 {
        self.model().priority(value)
    }

    fn recognize_writes(&self, state: u32) -> Box<dyn FnMut(&Pair<'_>) -> bool + '_> {
        let (mut model, state) = (self.model().clone(), self.states.get(state));
        Box::new(move |pair| {
            let effect = model.action(pair).ok().flatten().map(|action| model.effect(&action));
            matches!(effect, Some(Effect::Write(to) | Effect::Cas(_, to)) if to == *state)
        })
    }

    fn excerpt(&self, actions: &[usize], states: &[u32]) -> Box<dyn Object> {
        let mut table = StateTable::new(states.len());
        for state in states {
            table.intern(self.model(), self.states.get(*state).clone());
        }
        let ops = actions.iter().map(|action| self.ops[*action]).collect();
        Box::new(ModelObject {
            recording: Arc::clone(&self.recording),
            ops,
            states: table,
            ignored_from: self.ignored_from,
        })
    }
}

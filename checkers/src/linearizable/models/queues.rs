//! Queues, stacks and priority queues: values are inserted one by one, and removed in an order that the type
//! defines.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Debug;
use std::hash::Hash;
use std::marker::PhantomData;
use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::history::Pair;

use crate::describe::returned;
use crate::linearizable::{CollectionOp, DataType, Effect, ObjectType};
use crate::values::{ValueId, ValueTable};

/// A first-in first-out queue, empty at first.
///
/// Operations, as `f` and value: `enqueue` with the value, which must not be `null`; `dequeue` with the value
/// removed when `ok`, or `null` when the queue was empty. A dequeue that ended `info` may have removed a
/// value. In our own histories a dequeue that ended `fail` did nothing and constrains nothing.
pub type Queue = Buffer<VecDeque<ValueId>>;

/// A last-in first-out stack, with the operations `push` and `pop`. They are like those of a [`Queue`].
pub type Stack = Buffer<Vec<ValueId>>;

/// A priority queue, with the operations `insert` and `poll`. They are like those of a [`Queue`], but the
/// greatest value is removed first. A value is an integer, which is its own priority.
pub type PriorityQueue = Buffer<BTreeMap<(i64, ValueId), u32>>;

/// The model of a queue, a stack or a priority queue with these contents.
#[derive(Clone, Debug, Default)]
pub struct Buffer<C> {
    values: ValueTable,
    contents: PhantomData<C>,
}

/// The contents of a [`Buffer`], which define the order of removal.
pub trait Contents: Clone + Debug + Default + Eq + Hash + Send + Sync + 'static {
    /// The type of the object.
    const TYPE: ObjectType;

    /// The names of the model, of the operation that inserts, and of the one that removes.
    const NAMES: [&'static str; 3];

    /// Inserts a value.
    fn add(&mut self, value: ValueId, priority: i64);

    /// The value to remove next.
    fn peek(&self) -> Option<ValueId>;

    /// Removes the next value, if there is one.
    fn take(&mut self);

    /// All values.
    fn list(&self) -> Vec<ValueId>;
}

impl Contents for VecDeque<ValueId> {
    const TYPE: ObjectType = ObjectType::Queue;
    const NAMES: [&'static str; 3] = ["queue", "enqueue", "dequeue"];

    fn add(&mut self, value: ValueId, _priority: i64) {
        self.push_back(value);
    }

    fn peek(&self) -> Option<ValueId> {
        self.front().copied()
    }

    fn take(&mut self) {
        self.pop_front();
    }

    fn list(&self) -> Vec<ValueId> {
        self.iter().copied().collect()
    }
}

impl Contents for Vec<ValueId> {
    const TYPE: ObjectType = ObjectType::Stack;
    const NAMES: [&'static str; 3] = ["stack", "push", "pop"];

    fn add(&mut self, value: ValueId, _priority: i64) {
        self.push(value);
    }

    fn peek(&self) -> Option<ValueId> {
        self.last().copied()
    }

    fn take(&mut self) {
        self.pop();
    }

    fn list(&self) -> Vec<ValueId> {
        self.clone()
    }
}

/// How many times each value is in the queue, by priority.
impl Contents for BTreeMap<(i64, ValueId), u32> {
    const TYPE: ObjectType = ObjectType::PriorityQueue;
    const NAMES: [&'static str; 3] = ["priority-queue", "insert", "poll"];

    fn add(&mut self, value: ValueId, priority: i64) {
        *self.entry((priority, value)).or_default() += 1;
    }

    fn peek(&self) -> Option<ValueId> {
        self.last_key_value().map(|((_, value), _)| *value)
    }

    fn take(&mut self) {
        if let Some(mut last) = self.last_entry() {
            *last.get_mut() -= 1;
            if *last.get() == 0 {
                last.remove();
            }
        }
    }

    fn list(&self) -> Vec<ValueId> {
        self.iter().flat_map(|((_, value), count)| (0..*count).map(|_| *value)).collect()
    }
}

impl<C: Contents> DataType for Buffer<C> {
    type State = Arc<C>;
    type Action = CollectionOp;

    fn name(&self) -> &'static str {
        C::NAMES[0]
    }

    fn initial(&self) -> Arc<C> {
        Arc::default()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<CollectionOp>, String> {
        let [model, insert, remove] = C::NAMES;
        let (f, argument) = (pair.invoke.f.as_str(), &pair.invoke.value);
        let mut intern = |value: &Value| match value.as_i64() {
            None if C::TYPE == ObjectType::PriorityQueue => {
                Err(format!("the values of a priority queue are integers, not {value}"))
            }
            _ => Ok(self.values.intern(value)),
        };
        Ok(Some(match returned(pair) {
            _ if f == insert && argument.is_null() => {
                return Err(format!(
                    "cannot {insert} null: a {remove} returns null when it finds the {model} empty"
                ));
            }
            _ if f == insert => CollectionOp::Insert(intern(argument)?),
            _ if f != remove => return Err(format!("the model {model} has no operation `{f}`")),
            None => CollectionOp::RemoveUnknown,
            Some(Value::Null) => CollectionOp::FindEmpty,
            Some(value) => CollectionOp::Remove(intern(value)?),
        }))
    }

    fn reserve(&mut self, operations: usize) {
        self.values.reserve(operations);
    }

    fn step(&self, state: &Arc<C>, action: &CollectionOp) -> Option<Arc<C>> {
        let mut next = state.clone();
        self.apply(&mut next, action).then_some(next)
    }

    fn apply(&self, state: &mut Arc<C>, action: &CollectionOp) -> bool {
        match *action {
            CollectionOp::Insert(value) => Arc::make_mut(state).add(value, self.priority(value)),
            CollectionOp::FindEmpty => return state.peek().is_none(),
            CollectionOp::Remove(value) if state.peek() != Some(value) => return false,
            _ => Arc::make_mut(state).take(),
        }
        true
    }

    fn step_ignoring_result(&self, state: &Arc<C>, action: &CollectionOp) -> Option<Arc<C>> {
        action.has_removal_result().then(|| self.step(state, &CollectionOp::RemoveUnknown))?
    }

    fn object_type(&self) -> ObjectType {
        C::TYPE
    }

    fn collection_op(&self, action: &CollectionOp) -> CollectionOp {
        *action
    }

    fn priority(&self, value: ValueId) -> i64 {
        if C::TYPE == ObjectType::PriorityQueue { self.values.integer(value) } else { 0 }
    }

    /// A removal that found nothing is a read of the empty state. The effect of any other action depends on
    /// the contents, and so is unknown.
    fn effect(&self, action: &CollectionOp) -> Effect<Arc<C>> {
        if *action == CollectionOp::FindEmpty { Effect::Read(Arc::default()) } else { Effect::Unknown }
    }

    fn show(&self, state: &Arc<C>) -> Value {
        state.list().into_iter().map(|value| self.values.get(value)).collect()
    }

    fn bytes(&self, state: &Arc<C>) -> usize {
        state.list().len() * 8 + 64
    }
}

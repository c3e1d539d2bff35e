//! Sequential specifications: what an object does when its operations run one at a time.

use std::fmt::Debug;
use std::hash::Hash;

use rashomon_core::Value;
use rashomon_core::history::Pair;

use crate::values::ValueId;

/// A sequential data type: what each operation does and returns when operations run one at a time.
///
/// For most objects, [`Model`](crate::Model) is simpler to implement. Use this trait to check histories from
/// files, or for speed. It needs `name`, `initial`, `action`, `step` and `show`. The other methods make
/// checking faster, but a mistake in them causes wrong verdicts, so omit them when in doubt. Operations on
/// different keys are checked separately, each key with its own state.
///
/// A model is cloned before each use, so `action` may store what it learns, such as a table of values.
///
/// A counter, for example, with `inc` and `read`:
///
/// ```
/// use rashomon_checkers::linearizable::{DataType, Linearizable};
/// use rashomon_checkers::{Budget, Checker, Kind, Pair, Validity, Value, notation};
///
/// #[derive(Clone)]
/// struct Counter;
///
/// #[derive(Clone, Debug, PartialEq, Eq, Hash)]
/// enum Action {
///     Inc,
///     Read(i64),
/// }
///
/// impl DataType for Counter {
///     type State = i64;
///     type Action = Action;
///
///     fn name(&self) -> &'static str {
///         "counter"
///     }
///
///     fn initial(&self) -> i64 {
///         0
///     }
///
///     fn action(&mut self, pair: &Pair<'_>) -> Result<Option<Action>, String> {
///         let response = pair.completion.filter(|op| op.kind == Kind::Ok);
///         match pair.invoke.f.as_str() {
///             "inc" => Ok(Some(Action::Inc)),
///             "read" => Ok(response.and_then(|op| op.value.as_i64()).map(Action::Read)),
///             other => Err(format!("a counter has no operation `{other}`")),
///         }
///     }
///
///     fn step(&self, state: &i64, action: &Action) -> Option<i64> {
///         match action {
///             Action::Inc => Some(state + 1),
///             Action::Read(value) => (state == value).then_some(*state),
///         }
///     }
///
///     fn show(&self, state: &i64) -> Value {
///         (*state).into()
///     }
/// }
///
/// let history = notation::history("0 invoke inc\n0 ok inc\n1 invoke read\n1 ok read 0");
/// let verdict = Linearizable::new(Counter).check(&history, &Budget::unlimited());
/// assert_eq!(verdict.valid, Validity::Invalid);
/// ```
pub trait DataType: Clone + Send + Sync + 'static {
    /// The state of one key. Must be cheap to clone and to compare: the search does both in every step.
    type State: Clone + Eq + Hash + Debug + Send + Sync;

    /// One operation with its argument and, when it is known, its result.
    type Action: Clone + Eq + Hash + Debug + Send + Sync;

    /// The name of the model, for example in `--model`.
    fn name(&self) -> &'static str;

    /// The state before the first operation.
    fn initial(&self) -> Self::State;

    /// What the operation did, or `None` when it constrains nothing, such as a read without a response.
    ///
    /// Called for `ok` and `info` operations only. The error says why the model does not support the
    /// operation.
    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<Self::Action>, String>;

    /// Reserves memory for about this many operations.
    fn reserve(&mut self, _operations: usize) {}

    /// The state after the action, or `None` when the action is impossible in this state.
    fn step(&self, state: &Self::State, action: &Self::Action) -> Option<Self::State>;

    /// Applies the action in place. Returns false when it is impossible; the state must not be used after
    /// that.
    ///
    /// Must agree with `step`. Worth implementing where states are large.
    fn apply(&self, state: &mut Self::State, action: &Self::Action) -> bool {
        self.step(state, action).map(|next| *state = next).is_some()
    }

    /// The type of the object. It selects the *monitor*, a near-linear algorithm that is tried before the
    /// general search.
    fn object_type(&self) -> ObjectType {
        ObjectType::Register
    }

    /// What the action does to an object of that type. Must agree with `step`. Registers do not need it.
    fn collection_op(&self, _action: &Self::Action) -> CollectionOp {
        CollectionOp::Unsupported
    }

    /// The elements that a [`CollectionOp::ReadAll`] returned: sorted by id for a set, in list order for a
    /// list.
    fn elements<'a>(&'a self, _action: &'a Self::Action) -> &'a [ValueId] {
        &[]
    }

    /// The priority of a value in an [`ObjectType::PriorityQueue`]: the greatest leaves first. Must be unique
    /// per value.
    fn priority(&self, _value: ValueId) -> i64 {
        0
    }

    /// What the search may know about an action without trying it. Must agree with `step`.
    fn effect(&self, _action: &Self::Action) -> Effect<Self::State> {
        Effect::Unknown
    }

    /// Whether the action is possible in every state, like a write or an enqueue. A history in which only
    /// such actions succeeded proves nothing, so its verdict is unknown.
    fn is_blind(&self, action: &Self::Action) -> bool {
        use CollectionOp::{Append, Assign, Insert};
        matches!(self.effect(action), Effect::Write(_))
            || matches!(self.collection_op(action), Insert(_) | Assign(..) | Append(_))
    }

    /// Whether actions with [`Effect::Unknown`] could ever lead from one state to the other.
    ///
    /// `true` is always correct. `false` lets the search give up early where states only grow.
    fn reachable(&self, _from: &Self::State, _to: &Self::State) -> bool {
        true
    }

    /// A small unique number for the state, where the model has one. It saves a hash table lookup.
    ///
    /// A model returns a number for every state or for none. Numbers start at 0 and have no large gaps.
    fn state_number(&self, _state: &Self::State) -> Option<u32> {
        None
    }

    /// What the action does to a lock, if the object is one. Only explanations use this.
    fn lock_op(&self, _action: &Self::Action) -> Option<LockOp> {
        None
    }

    /// What the action does to a counter, if the object is one and no action makes it smaller. Must agree
    /// with `step`.
    #[doc(hidden)]
    fn counter_op(&self, _action: &Self::Action) -> Option<CounterOp> {
        None
    }

    /// Those of the `pending` actions whose effect no result of the `completed` actions can show. The checker
    /// leaves them out, so every order must stay valid without them.
    #[doc(hidden)]
    fn unobserved<'a>(
        &self,
        _pending: impl Iterator<Item = &'a Self::Action>,
        _completed: impl Iterator<Item = &'a Self::Action>,
    ) -> Vec<&'a Self::Action> {
        Vec::new()
    }

    /// Whether to reduce a violation to a minimal set of operations that prove it. That can be slow: without
    /// known effects, the reduction tries every update in every state. Otherwise a violation is shown as the
    /// first impossible result, with the operations before it.
    fn reduces_cores(&self) -> bool {
        true
    }

    /// The state after the action if it had returned another result, where the model can compute that.
    ///
    /// Only explanations use this. They then blame an update with a wrong result, and not an operation that
    /// saw the update and returned earlier.
    fn step_ignoring_result(&self, _state: &Self::State, _action: &Self::Action) -> Option<Self::State> {
        None
    }

    /// Whether the object can never be in the state `later` once the action has taken effect.
    ///
    /// Only explanations without a [reduction](DataType::reduces_cores) use this. They then show a stale
    /// read as two operations.
    fn rules_out(&self, _action: &Self::Action, _later: &Self::State) -> bool {
        false
    }

    /// If `update` may have written a value that the result of `reader` shows, a number that identifies this
    /// value among those of the result. Only explanations use this.
    #[doc(hidden)]
    fn written_value(&self, update: &Self::Action, reader: &Self::Action) -> Option<u64> {
        use CollectionOp::{Append, Insert, ReadAll, Remove};
        match (self.collection_op(update), self.collection_op(reader)) {
            (Insert(inserted), Remove(removed)) => (inserted == removed).then_some(0),
            (Append(element), ReadAll) => {
                self.elements(reader).contains(&element).then(|| element.number().into())
            }
            (update, reader) => {
                let finds_it = update.value() == reader.value() && reader.was_present() == Some(true);
                (finds_it && update.may_change_to(true)).then_some(0)
            }
        }
    }

    /// The state as shown to users.
    fn show(&self, state: &Self::State) -> Value;

    /// The approximate memory that a state takes.
    fn bytes(&self, _state: &Self::State) -> usize {
        size_of::<Self::State>()
    }
}

/// What is known about an action without trying it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect<S> {
    /// Possible only in this state, and leaves it unchanged: a read.
    Read(S),
    /// Possible in every state, and always leads to this one: a write.
    Write(S),
    /// Possible only in the first state, and leads to the second: a compare-and-set.
    Cas(S, S),
    /// Never changes the state. In which states it is possible is unknown.
    ReadOnly,
    /// Nothing is known.
    Unknown,
}

/// The type of the object that a model describes. It selects the *monitor*, a near-linear algorithm for that
/// type.
///
/// A monitor applies only under conditions such as unique values. Keys that do not meet them get the general
/// search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectType {
    /// A register, or any object that is fully described by the [`Effect`]s of its actions.
    Register,
    /// First in, first out.
    Queue,
    /// Last in, first out.
    Stack,
    /// The value with the greatest [`DataType::priority`] leaves first.
    PriorityQueue,
    /// A set whose elements are added, removed and looked up one by one.
    Set,
    /// A set to which elements are added and which is read as a whole.
    GrowOnlySet,
    /// A list to which elements are appended and which is read as a whole.
    GrowOnlyList,
}

/// What an action does to a collection of the model's [`ObjectType`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum CollectionOp {
    /// Inserts the value into a queue, a stack or a priority queue.
    Insert(ValueId),
    /// Removes this value, which must be the next one in a queue, a stack or a priority queue.
    Remove(ValueId),
    /// Removes the next value, if there is one. The response is missing, so the value is unknown.
    RemoveUnknown,
    /// Finds the queue, stack or priority queue empty.
    FindEmpty,
    /// Adds an absent element to a set (`true`), or removes a present one (`false`).
    Toggle(ValueId, bool),
    /// Adds the element to a set (`true`) or removes it (`false`), whether or not it was in the set.
    Assign(ValueId, bool),
    /// Finds the element in the set (`true`) or not (`false`), and changes nothing.
    Contains(ValueId, bool),
    /// Adds the element to a grow-only set or list.
    Append(ValueId),
    /// Reads all elements of a grow-only set or list, which [`DataType::elements`] returns.
    ReadAll,
    /// Possible in no state.
    Impossible,
    /// An action that the fast algorithms for collections do not support, so its key needs the general
    /// search.
    Unsupported,
}

impl CollectionOp {
    /// The value that it inserts, removes or looks up, if it concerns only one.
    pub(crate) fn value(self) -> Option<ValueId> {
        match self {
            CollectionOp::Insert(value)
            | CollectionOp::Remove(value)
            | CollectionOp::Toggle(value, _)
            | CollectionOp::Assign(value, _)
            | CollectionOp::Contains(value, _)
            | CollectionOp::Append(value) => Some(value),
            CollectionOp::RemoveUnknown
            | CollectionOp::FindEmpty
            | CollectionOp::ReadAll
            | CollectionOp::Impossible
            | CollectionOp::Unsupported => None,
        }
    }

    /// Whether it is a removal from a queue, a stack or a priority queue that has a response.
    pub(crate) fn has_removal_result(self) -> bool {
        matches!(self, CollectionOp::Remove(_) | CollectionOp::FindEmpty)
    }

    /// Whether an operation on a set found its element present, if its result shows that.
    pub(crate) fn was_present(self) -> Option<bool> {
        match self {
            CollectionOp::Toggle(_, present) => Some(!present),
            CollectionOp::Contains(_, present) => Some(present),
            _ => None,
        }
    }

    /// Whether it may have added its element to a set (`true`), or removed it (`false`).
    pub(crate) fn may_change_to(self, present: bool) -> bool {
        matches!(self, CollectionOp::Toggle(_, to) | CollectionOp::Assign(_, to) if to == present)
    }
}

/// An operation on a counter that only grows.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CounterOp {
    /// Adds this amount, which is not negative.
    Add(i128),
    /// Finds that the counter has grown by this much since its initial state.
    Read(i128),
}

/// An operation on a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockOp {
    /// This owner takes the lock.
    Acquire(u64),
    /// This owner takes the lock, and may lose it from the event with this index on.
    AcquireUntil(u64, u64),
    /// This owner frees the lock.
    Release(u64),
}

//! Sequential specifications that users write as Rust types.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use rashomon_core::history::Pair;
use rashomon_core::{History, Value, Verdict};

use crate::linearizable::{DataType, Linearizable};
use crate::{Budget, Checker};

/// The state of an object, and what its operations do when they run one at a time.
///
/// The search clones and compares states, so keep them small. Reports show states, inputs and outputs as
/// `Debug` does.
pub trait Model: Clone + Debug + Eq + Hash + Send + Sync + 'static {
    /// An operation with its arguments.
    type Input: Clone + Debug + Eq + Hash + Send + Sync;

    /// What an operation returns.
    type Output: Clone + Debug + Eq + Hash + Send + Sync;

    /// Applies an operation.
    fn step(&mut self, input: &Self::Input) -> Self::Output;

    /// Applies an operation that returned `output`. Returns whether that output is legal.
    ///
    /// Override this if an operation has several correct outputs. An operation with an unknown output either
    /// acts like [`step`](Model::step) or has no effect.
    fn accepts(&mut self, input: &Self::Input, output: &Self::Output) -> bool {
        self.step(input) == *output
    }

    /// The independent part of the object that an operation uses, such as a key of a map.
    ///
    /// Each part is checked by itself, from the initial state, which is much faster. Either every operation
    /// of a history has a key or none has; otherwise the verdict is unknown. So omit this method if an
    /// operation uses several parts, as the length of a map does.
    fn key(_input: &Self::Input) -> Option<String> {
        None
    }
}

/// An input, and its output if that is known.
type Action<M> = (<M as Model>::Input, Option<<M as Model>::Output>);

/// Checks whether a history is linearizable from `initial`, and gives the verdict this `name`.
///
/// `actions` has the input and output of every operation that did not fail, by the index of its invocation.
/// The key of each event must be the [`Model::key`] of its input.
pub fn check_model<M: Model>(
    name: &'static str,
    initial: M,
    history: &History,
    actions: BTreeMap<u64, Action<M>>,
    budget: &Budget<'_>,
) -> Verdict {
    if let Err(reason) = check_keys::<M>(&actions) {
        return Verdict::unknown(name, reason);
    }
    Linearizable::named(name, ModelType { initial, actions: Arc::new(actions) }).check(history, budget)
}

/// Refuses a history in which only some operations have a key.
///
/// An operation without a key may use every part of the object, so the parts are not independent. Checking
/// the history as a whole would be wrong too, because the state of a model with keys may be a single part.
fn check_keys<M: Model>(actions: &BTreeMap<u64, Action<M>>) -> Result<(), String> {
    let inputs = || actions.values().map(|(input, _)| input);
    let keyed = inputs().find(|input| M::key(input).is_some());
    let unkeyed = inputs().find(|input| M::key(input).is_none());
    let Some((keyed, unkeyed)) = keyed.zip(unkeyed) else { return Ok(()) };
    Err(format!(
        "cannot check each key alone, since {keyed:?} has a key and {unkeyed:?} has none; \
         `Model::key` must return a key for every operation or for none"
    ))
}

/// Adapts a [`Model`] to [`DataType`] for one history.
#[derive(Clone)]
struct ModelType<M: Model> {
    initial: M,
    /// The input and output of each operation, by the index of its invocation.
    actions: Arc<BTreeMap<u64, Action<M>>>,
}

impl<M: Model> DataType for ModelType<M> {
    type State = M;
    type Action = Action<M>;

    fn name(&self) -> &'static str {
        std::any::type_name::<M>()
    }

    fn initial(&self) -> M {
        self.initial.clone()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<Action<M>>, String> {
        Ok(Some(self.actions[&pair.invoke.index].clone()))
    }

    fn step(&self, state: &M, action: &Action<M>) -> Option<M> {
        let (input, Some(output)) = action else { return self.step_ignoring_result(state, action) };
        let mut next = state.clone();
        next.accepts(input, output).then_some(next)
    }

    fn step_ignoring_result(&self, state: &M, (input, _): &Action<M>) -> Option<M> {
        let mut next = state.clone();
        next.step(input);
        Some(next)
    }

    /// A model does not say which operations read or write, so a reduction would try them in every order.
    fn reduces_cores(&self) -> bool {
        false
    }

    fn show(&self, state: &M) -> Value {
        shown(state)
    }

    /// Estimates the memory for one state. The number of bytes that hashing it reads stands in for its heap
    /// size. The result is doubled, because each state is stored twice.
    fn bytes(&self, state: &M) -> usize {
        let mut count = ByteCount(size_of::<M>());
        state.hash(&mut count);
        2 * count.0
    }
}

/// Converts a user's value for a report. `Debug` output that is valid JSON, such as a number, is not quoted.
pub(crate) fn shown(value: &dyn Debug) -> Value {
    let text = format!("{value:?}");
    serde_json::from_str(&text).unwrap_or(Value::String(text))
}

struct ByteCount(usize);

impl Hasher for ByteCount {
    fn write(&mut self, bytes: &[u8]) {
        self.0 += bytes.len();
    }

    fn finish(&self) -> u64 {
        self.0 as u64
    }
}

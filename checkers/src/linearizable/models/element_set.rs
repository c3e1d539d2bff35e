//! A set whose elements are added, removed and looked up one by one.

use std::collections::BTreeSet;
use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::history::Pair;

use crate::describe::returned;
use crate::linearizable::{CollectionOp, DataType, Effect, ObjectType};
use crate::values::{ValueId, ValueTable};

/// A set, empty at first, whose operations return whether they found the element, like the sets of
/// programming languages.
///
/// Operations, as `f` and value: `add`, `remove` and `contains` with the element. An `ok` operation returns
/// `true` or `false`, or `[element, true]` or `[element, false]`. From an add, `true` means that the element
/// was absent; from a remove or a `contains`, that it was present. Any other value returned by an add or a
/// remove says only that it happened. An add or a remove that ended `info` may have changed the set.
#[derive(Clone, Debug, Default)]
pub struct ElementSet {
    values: ValueTable,
}

/// The flag that an operation returned, if it returned one.
fn flag(result: &Value) -> Option<bool> {
    match result {
        Value::Bool(flag) => Some(*flag),
        Value::Array(both) if both.len() == 2 => both[1].as_bool(),
        _ => None,
    }
}

impl DataType for ElementSet {
    type State = Arc<BTreeSet<ValueId>>;
    type Action = CollectionOp;

    fn name(&self) -> &'static str {
        "element-set"
    }

    fn initial(&self) -> Self::State {
        Arc::default()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<CollectionOp>, String> {
        let result = returned(pair);
        let element = self.values.intern(&pair.invoke.value);
        Ok(Some(match (pair.invoke.f.as_str(), result.and_then(flag)) {
            ("contains", Some(present)) => CollectionOp::Contains(element, present),
            ("contains", None) => match result {
                Some(other) => return Err(format!("a contains returns true or false, not {other}")),
                None => return Ok(None),
            },
            (f @ ("add" | "remove"), Some(false)) => CollectionOp::Contains(element, f == "add"),
            (f @ ("add" | "remove"), Some(true)) => CollectionOp::Toggle(element, f == "add"),
            (f @ ("add" | "remove"), None) => CollectionOp::Assign(element, f == "add"),
            (other, _) => return Err(format!("the model element-set has no operation `{other}`")),
        }))
    }

    fn reserve(&mut self, operations: usize) {
        self.values.reserve(operations);
    }

    fn step(&self, state: &Self::State, action: &CollectionOp) -> Option<Self::State> {
        let mut next = state.clone();
        self.apply(&mut next, action).then_some(next)
    }

    fn apply(&self, state: &mut Self::State, action: &CollectionOp) -> bool {
        match *action {
            CollectionOp::Contains(element, present) => state.contains(&element) == present,
            CollectionOp::Toggle(element, true) | CollectionOp::Assign(element, true) => {
                let is_new = !state.contains(&element) && Arc::make_mut(state).insert(element);
                is_new || matches!(action, CollectionOp::Assign(..))
            }
            CollectionOp::Toggle(element, false) | CollectionOp::Assign(element, false) => {
                let was_there = state.contains(&element) && Arc::make_mut(state).remove(&element);
                was_there || matches!(action, CollectionOp::Assign(..))
            }
            _ => unreachable!("a set has no other actions"),
        }
    }

    fn object_type(&self) -> ObjectType {
        ObjectType::Set
    }

    fn collection_op(&self, action: &CollectionOp) -> CollectionOp {
        *action
    }

    fn effect(&self, action: &CollectionOp) -> Effect<Self::State> {
        if let CollectionOp::Contains(..) = action { Effect::ReadOnly } else { Effect::Unknown }
    }

    fn show(&self, state: &Self::State) -> Value {
        state.iter().map(|element| self.values.get(*element)).collect()
    }

    fn bytes(&self, state: &Self::State) -> usize {
        state.len() * 8 + 64
    }
}

//! Sets and lists that only grow and are read as a whole, each as one linearizable object.

use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::history::Pair;

use crate::describe::returned;
use crate::linearizable::{CollectionOp, DataType, Effect, ObjectType};
use crate::values::{ValueId, ValueTable};

/// A set to which elements are added and which is read as a whole.
///
/// Where an element is added twice, the key needs the generic search. Its states are whole sets, so it
/// handles some hundreds of operations. The checker [`Set`](crate::collections::set::Set) follows each
/// element instead and has no such limit.
///
/// Operations, as `f` and value: `add` with the element, `read` with the list of all elements when `ok`.
pub type GrowOnlySet = GrowOnly<false>;

/// A list to which values are appended and which is read as a whole, empty at first.
///
/// Operations, as `f` and value: `append` with the value, `read` with the list of all values when `ok`, where
/// `null` is the empty list. For transactions over several lists see [`isolation`](crate::isolation).
pub type GrowOnlyList = GrowOnly<true>;

/// The model of a collection that only grows: of a list or a set.
#[derive(Clone, Debug, Default)]
pub struct GrowOnly<const IS_LIST: bool> {
    values: ValueTable,
}

/// What one operation on a [`GrowOnly`] collection did.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum GrowOnlyAction {
    /// Added this element.
    Add(ValueId),
    /// Read exactly these elements: sorted by id for a set, in list order for a list.
    Read(Arc<Vec<ValueId>>),
    /// Read a list with duplicates, which no set returns.
    Impossible,
}

impl<const IS_LIST: bool> DataType for GrowOnly<IS_LIST> {
    /// The elements, in the order of [`GrowOnlyAction::Read`].
    type State = Arc<Vec<ValueId>>;
    type Action = GrowOnlyAction;

    fn name(&self) -> &'static str {
        if IS_LIST { "list" } else { "set" }
    }

    fn initial(&self) -> Self::State {
        Arc::default()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<GrowOnlyAction>, String> {
        let add = if IS_LIST { "append" } else { "add" };
        match (pair.invoke.f.as_str(), returned(pair)) {
            (f, _) if f == add => Ok(Some(GrowOnlyAction::Add(self.values.intern(&pair.invoke.value)))),
            ("read", None) => Ok(None),
            ("read", Some(Value::Null)) if IS_LIST => Ok(Some(GrowOnlyAction::Read(Arc::default()))),
            ("read", Some(Value::Array(list))) => {
                let mut elements: Vec<ValueId> = list.iter().map(|one| self.values.intern(one)).collect();
                if !IS_LIST {
                    elements.sort_unstable();
                    elements.dedup();
                }
                let is_possible = elements.len() == list.len();
                let read = GrowOnlyAction::Read(Arc::new(elements));
                Ok(Some(if is_possible { read } else { GrowOnlyAction::Impossible }))
            }
            ("read", Some(other)) => Err(format!("a read of a {} returns a list, not {other}", self.name())),
            (other, _) => Err(format!("the model {} has no operation `{other}`", self.name())),
        }
    }

    fn step(&self, state: &Self::State, action: &GrowOnlyAction) -> Option<Self::State> {
        let mut next = state.clone();
        self.apply(&mut next, action).then_some(next)
    }

    fn apply(&self, state: &mut Self::State, action: &GrowOnlyAction) -> bool {
        match action {
            GrowOnlyAction::Add(element) if IS_LIST => Arc::make_mut(state).push(*element),
            GrowOnlyAction::Add(element) => {
                if let Err(position) = state.binary_search(element) {
                    Arc::make_mut(state).insert(position, *element);
                }
            }
            GrowOnlyAction::Read(elements) => return state == elements,
            GrowOnlyAction::Impossible => return false,
        }
        true
    }

    fn object_type(&self) -> ObjectType {
        if IS_LIST { ObjectType::GrowOnlyList } else { ObjectType::GrowOnlySet }
    }

    fn collection_op(&self, action: &GrowOnlyAction) -> CollectionOp {
        match action {
            GrowOnlyAction::Add(element) => CollectionOp::Append(*element),
            GrowOnlyAction::Read(_) => CollectionOp::ReadAll,
            GrowOnlyAction::Impossible => CollectionOp::Impossible,
        }
    }

    fn elements<'a>(&'a self, action: &'a GrowOnlyAction) -> &'a [ValueId] {
        if let GrowOnlyAction::Read(elements) = action { elements } else { &[] }
    }

    fn effect(&self, action: &GrowOnlyAction) -> Effect<Self::State> {
        match action {
            GrowOnlyAction::Add(_) => Effect::Unknown,
            GrowOnlyAction::Read(elements) => Effect::Read(elements.clone()),
            GrowOnlyAction::Impossible => Effect::ReadOnly,
        }
    }

    fn reachable(&self, from: &Self::State, to: &Self::State) -> bool {
        if IS_LIST {
            return to.starts_with(from);
        }
        let mut larger = to.iter();
        from.iter().all(|element| larger.any(|other| other == element))
    }

    fn show(&self, state: &Self::State) -> Value {
        state.iter().map(|element| self.values.get(*element)).collect()
    }

    fn bytes(&self, state: &Self::State) -> usize {
        state.len() * size_of::<ValueId>() + 64
    }
}

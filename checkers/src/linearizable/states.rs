//! Numbered states, so that a search compares and stores small numbers.

use std::hash::Hash;

use rustc_hash::FxHashMap;

use crate::linearizable::DataType;

/// Marks an unused entry of the table.
const UNUSED: u32 = u32::MAX;

/// Size limit of the table: this many entries per state, plus `TABLE_ENTRIES_MIN`. One key may use only a few
/// of the states that the model numbers.
const TABLE_ENTRIES_PER_STATE: usize = 4;
const TABLE_ENTRIES_MIN: usize = 64;

/// The distinct states of one key, numbered from 0.
///
/// States are compared exactly, not by their hashes, so no verdict depends on a hash collision.
#[derive(Clone, Debug)]
pub(crate) struct StateTable<S> {
    list: Vec<S>,
    numbers: FxHashMap<S, u32>,
    /// Maps the model's state numbers to this table's numbers, while they are dense enough.
    table: Vec<u32>,
    bytes: usize,
}

impl<S: Clone + Eq + Hash> StateTable<S> {
    /// An empty table with memory for this many states. The OS allocates the pages on first write.
    pub(crate) fn new(states: usize) -> StateTable<S> {
        let (list, table) = (Vec::with_capacity(states), Vec::with_capacity(states));
        StateTable { list, numbers: FxHashMap::default(), table, bytes: 0 }
    }

    /// The number of a state. Adds the state if it is new.
    pub(crate) fn intern<M: DataType<State = S>>(&mut self, model: &M, state: S) -> u32 {
        let index = model.state_number(&state).map(|number| number as usize);
        let entry = index.and_then(|index| self.table.get(index));
        if let Some(number) = entry.filter(|number| **number != UNUSED) {
            return *number;
        }
        if !self.numbers.is_empty()
            && let Some(number) = self.numbers.get(&state)
        {
            return *number;
        }
        let number = self.list.len() as u32;
        self.bytes += model.bytes(&state);
        self.list.push(state.clone());
        let limit = self.list.len() * TABLE_ENTRIES_PER_STATE + TABLE_ENTRIES_MIN;
        if let Some(index) = index.filter(|index| *index < limit) {
            if index >= self.table.len() {
                self.bytes += (index + 1 - self.table.len()) * size_of::<u32>();
                self.table.resize(index + 1, UNUSED);
            }
            self.table[index] = number;
        } else {
            self.bytes += 2 * size_of::<S>();
            self.numbers.insert(state, number);
        }
        number
    }

    pub(crate) fn get(&self, number: u32) -> &S {
        &self.list[number as usize]
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// The approximate memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }
}

/// A set of state numbers that is cleared in constant time.
#[derive(Clone, Debug, Default)]
pub(crate) struct StateSet {
    /// For each state, the generation in which it was inserted last.
    inserted: Vec<u32>,
    generation: u32,
}

impl StateSet {
    /// Removes all states. Must be called before the first use.
    pub(crate) fn clear(&mut self) {
        self.generation = self.generation.wrapping_add(1);
        if self.generation == 0 {
            self.inserted.fill(0);
            self.generation = 1;
        }
    }

    /// Adds a state. Returns false if it was there already.
    pub(crate) fn insert(&mut self, state: u32) -> bool {
        let index = state as usize;
        if index >= self.inserted.len() {
            self.inserted.resize(index + 1, 0);
        }
        std::mem::replace(&mut self.inserted[index], self.generation) != self.generation
    }

    pub(crate) fn contains(&self, state: u32) -> bool {
        self.inserted.get(state as usize) == Some(&self.generation)
    }

    /// The approximate memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.inserted.len() * size_of::<u32>()
    }
}

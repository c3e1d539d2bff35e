//! Interned values: models and searches compare small numbers instead of JSON.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use rashomon_core::Value;
use rashomon_histories::memory::heap_bytes;
use rustc_hash::FxHashMap;

use crate::recorder::map_bytes;

/// The number of an interned value. Equal numbers from the same [`ValueTable`] mean equal values.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ValueId(u32);

/// The distinct values of a history, numbered from 0 in the order in which they were first seen.
#[derive(Clone, Debug, Default)]
pub struct ValueTable {
    /// Every value that is an integer, by its number; 0 for any other value.
    list: Vec<i64>,
    /// Every value that is not an integer.
    non_integers: FxHashMap<ValueId, Value>,
    /// A direct lookup table from an integer, minus `table_start`, to its id plus 1. It covers only a range
    /// in which the integers are dense enough to waste little memory.
    table: Vec<Option<NonZeroU32>>,
    table_start: i64,
    /// The numbers of the integers outside the table.
    outside_table: FxHashMap<i64, ValueId>,
    /// The numbers of the other values, by their JSON text.
    by_text: BTreeMap<String, ValueId>,
    /// The memory of these texts and of the contents of their values.
    other_bytes: usize,
}

/// Size limit of the table: this many entries per value, plus `TABLE_ENTRIES_MIN`.
const TABLE_ENTRIES_PER_VALUE: usize = 4;
const TABLE_ENTRIES_MIN: usize = 8192;

/// The table starts this far below the first integer seen.
const TABLE_MARGIN: i64 = 64;

impl ValueId {
    /// The number itself.
    pub fn number(self) -> u32 {
        self.0
    }

    /// The inverse of [`ValueId::number`].
    pub(crate) fn from_number(number: u32) -> ValueId {
        ValueId(number)
    }
}

impl ValueTable {
    /// Reserves memory for this many values, most of them integers. The OS allocates the pages on first
    /// write.
    pub(crate) fn reserve(&mut self, values: usize) {
        // On failure the vectors grow as usual.
        let _ = self.list.try_reserve_exact(values).and_then(|()| self.table.try_reserve_exact(values));
    }

    /// The number of distinct values.
    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    /// Interns the values of `other`. `numbers` maps ids in `other` to ids in this table; this call extends
    /// it with the values that it does not cover yet.
    pub(crate) fn merge(&mut self, other: &ValueTable, numbers: &mut Vec<u32>) {
        for number in numbers.len()..other.list.len() {
            let here = match other.non_integers.get(&ValueId(number as u32)) {
                Some(value) => self.intern(value),
                None => self.intern_integer(other.list[number]),
            };
            numbers.push(here.number());
        }
    }

    /// The number of a value. Adds the value if it is new.
    pub fn intern(&mut self, value: &Value) -> ValueId {
        let next = ValueId(self.list.len() as u32);
        let integer = value.as_i64();
        let id = match integer {
            Some(integer) => self.find_or_add(integer, next),
            None => *self.by_text.entry(value.to_string()).or_insert(next),
        };
        if id == next {
            self.list.push(integer.unwrap_or_default());
            if integer.is_none() {
                // Its text is hardly ever larger than the value.
                self.other_bytes += map_bytes::<(String, ValueId)>(1) + heap_bytes(value) * 2;
                self.non_integers.insert(id, value.clone());
            }
        }
        id
    }

    /// The number of an integer. Adds the integer if it is new.
    pub(crate) fn intern_integer(&mut self, integer: i64) -> ValueId {
        let next = ValueId(self.list.len() as u32);
        let id = self.find_or_add(integer, next);
        if id == next {
            self.list.push(integer);
        }
        id
    }

    /// The approximate memory in use.
    pub(crate) fn bytes(&self) -> usize {
        self.list.len() * size_of::<i64>()
            + self.table.len() * size_of::<u32>()
            + self.outside_table.capacity() * 16
            + self.non_integers.capacity() * (size_of::<(ValueId, Value)>() + 1)
            + self.other_bytes
    }

    /// The number of an integer, or `next` if it is new.
    ///
    /// Most histories write and read ascending integers. For these the table has better locality than a hash
    /// map.
    fn find_or_add(&mut self, integer: i64, next: ValueId) -> ValueId {
        if next.0 == 0 {
            self.table_start = integer.saturating_sub(TABLE_MARGIN);
        }
        let index = integer.checked_sub(self.table_start).and_then(|above| usize::try_from(above).ok());
        let index = index.unwrap_or(usize::MAX);
        if let Some(Some(found)) = self.table.get(index) {
            return ValueId(found.get() - 1);
        }
        if let Some(found) = self.outside_table.get(&integer) {
            return *found;
        }
        let entry = next.0.checked_add(1).and_then(NonZeroU32::new);
        if index < self.list.len() * TABLE_ENTRIES_PER_VALUE + TABLE_ENTRIES_MIN && entry.is_some() {
            if index >= self.table.len() {
                self.table.resize(index + 1, None);
            }
            self.table[index] = entry;
        } else {
            self.outside_table.insert(integer, next);
        }
        next
    }

    /// The integer with this id, or 0 if the value is not an integer.
    pub(crate) fn integer(&self, id: ValueId) -> i64 {
        self.list[id.0 as usize]
    }

    /// The value with this number.
    pub fn get(&self, id: ValueId) -> Value {
        let integer = self.list[id.0 as usize];
        self.non_integers.get(&id).cloned().unwrap_or_else(|| Value::from(integer))
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Value;

    use super::ValueTable;

    #[test]
    fn equal_values_and_only_they_have_equal_numbers() {
        let mut values = ValueTable::default();
        let data = [Value::Null, 1.into(), "1".into(), vec![1, 2].into(), Value::Bool(true)];
        let first: Vec<_> = data.iter().map(|value| values.intern(value)).collect();
        let again: Vec<_> = data.iter().map(|value| values.intern(value)).collect();
        assert_eq!(first, again);
        for (value, id) in data.iter().zip(&first) {
            assert_eq!(&values.get(*id), value);
        }
    }

    #[test]
    fn integers_inside_and_outside_the_table_keep_their_numbers() {
        let mut values = ValueTable::default();
        let integers: Vec<i64> = (0..3000).flat_map(|i| [i, -i - 1, i * 1_000_003, 5000 - i]).collect();
        let first: Vec<_> = integers.iter().map(|integer| values.intern(&(*integer).into())).collect();
        for (integer, id) in integers.iter().zip(first) {
            assert_eq!(values.intern(&(*integer).into()), id);
            assert_eq!(values.get(id), *integer);
        }
    }
}

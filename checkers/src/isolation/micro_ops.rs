//! The reads and writes inside transactions (*micro-ops*), with keys and values interned as numbers.

use std::ops::Range;

use rashomon_core::Value;

use crate::values::{ValueId, ValueTable};

/// The objects that transactions work on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ObjectKind {
    /// Lists: transactions append elements, and read the whole list.
    List,
    /// Registers: transactions write and read one value.
    Register,
}

impl ObjectKind {
    /// The kind of micro-op that changes such an object: append for a list, and write for a register.
    pub(crate) fn write(self) -> Verb {
        match self {
            ObjectKind::List => Verb::Append,
            ObjectKind::Register => Verb::Write,
        }
    }
}

/// What one step of a transaction does: append, write or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Append,
    Write,
    Read,
}

impl Verb {
    /// The name of this verb in a history file.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Verb::Append => "append",
            Verb::Write => "w",
            Verb::Read => "r",
        }
    }
}

/// What a micro-op writes, or what it read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Argument {
    /// The micro-op has the value `null`.
    Nothing,
    Value(u32),
    /// The start and the end of a list in [`MicroOps::elements`].
    List(u32, u32),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct MicroOp {
    pub(crate) verb: Verb,
    pub(crate) key: u32,
    pub(crate) argument: Argument,
}

/// The micro-ops of one transaction.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MicroOps<'g> {
    pub(crate) list: &'g [MicroOp],
    elements: &'g [u32],
}

impl<'g> MicroOps<'g> {
    /// The list that a micro-op read.
    pub(crate) fn elements(self, argument: Argument) -> &'g [u32] {
        match argument {
            Argument::List(start, end) => &self.elements[start as usize..end as usize],
            Argument::Nothing | Argument::Value(_) => &[],
        }
    }
}

/// The micro-ops of several transactions, one after another.
#[derive(Debug, Default)]
pub(crate) struct MicroOpBuffer {
    pub(crate) list: Vec<MicroOp>,
    /// The elements of all lists that were read.
    pub(crate) elements: Vec<u32>,
}

impl MicroOpBuffer {
    pub(crate) fn clear(&mut self) {
        self.list.clear();
        self.elements.clear();
    }

    /// Approximate memory use.
    pub(crate) fn bytes(&self) -> usize {
        self.list.capacity() * size_of::<MicroOp>() + self.elements.capacity() * 4
    }

    /// The micro-ops with these indices.
    pub(crate) fn slice(&self, range: Range<usize>) -> MicroOps<'_> {
        MicroOps { list: &self.list[range], elements: &self.elements }
    }
}

/// Numbers for the keys and values of a history. Keys count from 0, and values are less than 2^31.
#[derive(Debug, Default)]
pub(crate) struct Interner {
    keys: ValueTable,
    /// The values that are not integers in `0..FIRST_OTHER`.
    others: ValueTable,
    /// The value of a register before its first write, unless that is null.
    pub(crate) initial: Option<u32>,
}

/// Non-negative integers below this are their own ids. The ids of all other values start here.
const FIRST_OTHER: u32 = 1 << 30;

/// Number of elements of context on each side of an excerpt of a list.
const CONTEXT: usize = 3;

impl Interner {
    /// The number of interned keys and values. Small integer values need no entry.
    pub(crate) fn len(&self) -> usize {
        self.keys.len() + self.others.len()
    }

    pub(crate) fn key(&mut self, key: &Value) -> u32 {
        self.keys.intern(key).number()
    }

    pub(crate) fn integer_key(&mut self, key: i64) -> u32 {
        self.keys.intern_integer(key).number()
    }

    pub(crate) fn text_key(&mut self, key: &str) -> u32 {
        self.keys.intern(&Value::String(key.to_owned())).number()
    }

    pub(crate) fn value(&mut self, value: &Value) -> u32 {
        match value.as_i64() {
            Some(integer) => self.integer_value(integer),
            None => FIRST_OTHER + self.others.intern(value).number(),
        }
    }

    pub(crate) fn integer_value(&mut self, value: i64) -> u32 {
        match u32::try_from(value) {
            Ok(value) if value < FIRST_OTHER => value,
            _ => FIRST_OTHER + self.others.intern_integer(value).number(),
        }
    }

    /// The key with this number, as text.
    pub(crate) fn show_key(&self, key: u32) -> String {
        text(self.keys.get(ValueId::from_number(key)))
    }

    /// The value with this number.
    pub(crate) fn get_value(&self, value: u32) -> Value {
        match value.checked_sub(FIRST_OTHER) {
            None => value.into(),
            Some(other) => self.others.get(ValueId::from_number(other)),
        }
    }

    /// The value with this number, as text.
    pub(crate) fn show_value(&self, value: u32) -> String {
        self.get_value(value).to_string()
    }

    /// The value of a register as text. `None` is the initial value.
    pub(crate) fn show_register(&self, value: Option<u32>) -> String {
        value.or(self.initial).map_or_else(|| "nothing".to_owned(), |value| self.show_value(value))
    }

    /// A list of values as text.
    pub(crate) fn show_list(&self, list: &[u32]) -> String {
        self.show_excerpt(list, 0..list.len())
    }

    /// A list of values as text: the elements of this range, and a few on either side of them.
    pub(crate) fn show_excerpt(&self, list: &[u32], range: Range<usize>) -> String {
        let start = range.start.saturating_sub(CONTEXT);
        let end = (range.end + CONTEXT).min(list.len());
        let mut parts: Vec<String> = list[start..end].iter().map(|value| self.show_value(*value)).collect();
        if start > 0 {
            parts.insert(0, "...".to_owned());
        }
        if end < list.len() {
            parts.push("...".to_owned());
        }
        format!("[{}]", parts.join(", "))
    }

    /// Approximate memory use.
    pub(crate) fn bytes(&self) -> usize {
        self.keys.bytes() + self.others.bytes()
    }
}

/// Translates the numbers of one interner to those of another.
#[derive(Debug, Default)]
pub(crate) struct Renumbering {
    keys: Vec<u32>,
    others: Vec<u32>,
}

impl Renumbering {
    /// Extends the mapping with the keys and values that `from` interned since the last call, and interns
    /// them in `to`.
    pub(crate) fn update(&mut self, from: &Interner, to: &mut Interner) {
        to.keys.merge(&from.keys, &mut self.keys);
        to.others.merge(&from.others, &mut self.others);
    }

    /// Replaces the numbers in these micro-ops.
    pub(crate) fn apply(&self, micro_ops: &mut MicroOpBuffer) {
        let renumber = |value: &mut u32| {
            if let Some(other) = value.checked_sub(FIRST_OTHER) {
                *value = FIRST_OTHER + self.others[other as usize];
            }
        };
        for MicroOp { key, argument, .. } in &mut micro_ops.list {
            *key = self.keys[*key as usize];
            if let Argument::Value(written) = argument {
                renumber(written);
            }
        }
        if !self.others.is_empty() {
            micro_ops.elements.iter_mut().for_each(renumber);
        }
    }
}

fn text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::Interner;

    #[test]
    fn a_long_list_is_shown_in_part() {
        let (interner, list) = (Interner::default(), (0..100).collect::<Vec<u32>>());
        assert_eq!(interner.show_excerpt(&list, 50..52), "[..., 47, 48, 49, 50, 51, 52, 53, 54, ...]");
        assert_eq!(interner.show_excerpt(&list, 100..100), "[..., 97, 98, 99]");
        assert_eq!(interner.show_excerpt(&list[..5], 1..2), "[0, 1, 2, 3, 4]");
        assert_eq!(interner.show_excerpt(&[], 0..0), "[]");
    }
}

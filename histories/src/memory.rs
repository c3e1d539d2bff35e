//! The memory that a history takes, and a limit on it.

use std::cell::Cell;
use std::io::{self, Read};

use rashomon_core::{Op, Value};

/// An object keeps its fields in nodes of this many. A node is about half full once there are several.
const FIELDS_PER_NODE: usize = 11;
/// The allocator rounds a size up to a multiple of about this.
const ALIGNMENT: usize = 16;

/// The approximate memory that a value has allocated, in bytes.
pub fn heap_bytes(value: &Value) -> usize {
    match value {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => text_bytes(text),
        Value::Array(items) => {
            items.capacity() * size_of::<Value>() + items.iter().map(heap_bytes).sum::<usize>()
        }
        Value::Object(fields) => {
            let places = if fields.len() > FIELDS_PER_NODE { fields.len() * 2 } else { FIELDS_PER_NODE };
            let contents = fields.iter().map(|(name, value)| text_bytes(name) + heap_bytes(value));
            places * size_of::<(String, Value)>() + contents.sum::<usize>()
        }
    }
}

fn text_bytes(text: &str) -> usize {
    text.len().next_multiple_of(ALIGNMENT)
}

/// The approximate memory of an event in a history, in bytes.
pub fn event_bytes(op: &Op) -> usize {
    let texts = [&op.key, &op.error, &op.node].into_iter().flatten().chain([&op.f]);
    // A list that grows leaves about as much memory behind as it holds.
    size_of::<Op>() * 2 + texts.map(|text| text_bytes(text)).sum::<usize>() + heap_bytes(&op.value)
}

/// The memory that the reading of a history may still use.
#[derive(Debug)]
pub(crate) struct Allowance(Cell<Option<usize>>);

impl Allowance {
    pub(crate) fn new(bytes: usize) -> Allowance {
        Allowance(Cell::new(Some(bytes)))
    }

    /// `None` if the reading has needed more.
    pub(crate) fn left(&self) -> Option<usize> {
        self.0.get()
    }

    /// Fails if that much is not left. The error only ends the reading, and is never shown.
    pub(crate) fn spend(&self, bytes: usize) -> Result<(), String> {
        self.0.set(self.left().and_then(|left| left.checked_sub(bytes)));
        self.left().map(drop).ok_or_else(|| "the history does not fit into memory".to_owned())
    }

    /// A source of which each byte takes `factor` bytes of memory.
    pub(crate) fn charge<R: Read>(&self, source: R, factor: usize) -> Charged<'_, R> {
        Charged { source, factor, allowance: self }
    }
}

pub(crate) struct Charged<'a, R> {
    source: R,
    factor: usize,
    allowance: &'a Allowance,
}

impl<R: Read> Read for Charged<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.source.read(buffer)?;
        self.allowance.spend(length * self.factor).map_err(io::Error::other)?;
        Ok(length)
    }
}

//! Keeps the long numbers of a file apart from its strings.

use std::collections::BTreeSet;

use serde_json::Value;

/// A decimal number with fewer characters is never a long number.
const MIN_LENGTH: usize = 17;

/// The long numbers of one file, and those of its strings that look like one.
///
/// A long number is kept as a string. So a file that has both with the same digits is refused.
#[derive(Debug, Default)]
pub struct LongNumbers {
    numbers: BTreeSet<String>,
    strings: BTreeSet<String>,
}

impl LongNumbers {
    /// Like [`parse`](super::parse), for one of the values of the file.
    pub fn parse(&mut self, text: impl AsRef<[u8]>) -> serde_json::Result<Value> {
        super::parse_with(text.as_ref(), Some(self))
    }

    /// How many different long numbers were added.
    pub fn count(&self) -> usize {
        self.numbers.len()
    }

    /// Adds a number that is kept as this string.
    pub fn add_number(&mut self, text: &str) -> Result<(), String> {
        add(text, &mut self.numbers, &self.strings)
    }

    /// Adds a string of the file.
    pub fn add_string(&mut self, text: &str) -> Result<(), String> {
        // EDN also has ratios, and exact decimals with the suffix `M`.
        let is_like_number = text.bytes().all(|byte| byte.is_ascii_digit() || b"-.e/M".contains(&byte))
            && (text.len() >= MIN_LENGTH || text.contains(['e', '/', 'M']));
        if is_like_number { add(text, &mut self.strings, &self.numbers) } else { Ok(()) }
    }

    /// Adds the strings in a value that has no long number.
    pub fn add_strings(&mut self, value: &Value) -> Result<(), String> {
        match value {
            Value::String(text) => self.add_string(text),
            Value::Array(list) => list.iter().try_for_each(|value| self.add_strings(value)),
            Value::Object(fields) => fields.values().try_for_each(|value| self.add_strings(value)),
            Value::Null | Value::Bool(_) | Value::Number(_) => Ok(()),
        }
    }
}

fn add(text: &str, to: &mut BTreeSet<String>, others: &BTreeSet<String>) -> Result<(), String> {
    if others.contains(text) {
        return Err(format!(
            "the file has {text:.80} as a number and as a string; such a number is kept as a string, so the two \
             would be equal"
        ));
    }
    to.insert(text.to_owned());
    Ok(())
}

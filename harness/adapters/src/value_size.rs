//! `value-size`: sends each number of a workload as a longer string, in which corruption can be detected.
//!
//! For example, the number 7 in 20 bytes is `v7n20x` followed by 14 pseudo-random letters. The number
//! determines the length and the letters. So a compare-and-set can reproduce the string, and a reader can
//! verify every byte. Letters and digits need no escaping in any protocol.

use rashomon_core::rpc::Body;
use rashomon_core::{Seed, Value};
use rashomon_user_text::fields::{Field, ProgramError};

use crate::limits::MAX_REPLY;

/// Maximum size of a value in bytes.
const MAX_SIZE: usize = 1 << 20;
/// Minimum number of bytes besides the digits of the number. It leaves room for at least five letters, which
/// act as a checksum.
const MIN_OVERHEAD: usize = 10;

/// The types of messages that have values, each with a path to a value or a list of values. `*` stands for
/// all elements.
const PATHS: [(&str, &[&str]); 22] = [
    ("write", &["value"]),
    ("cas", &["from"]),
    ("cas", &["to"]),
    ("read_ok", &["value"]),
    ("add", &["element"]),
    ("remove", &["element"]),
    ("read_set_ok", &["value"]),
    ("txn", &["txn", "*", "2"]),
    ("txn_ok", &["txn", "*", "2"]),
    ("enqueue", &["value"]),
    ("ack", &["value"]),
    ("dequeue_ok", &["value"]),
    ("receive_ok", &["value"]),
    ("send", &["msg"]),
    ("poll_ok", &["msgs", "*", "*", "1"]),
    ("propose", &["value"]),
    ("propose_ok", &["value"]),
    ("learn_ok", &["value"]),
    ("append_file", &["value"]),
    ("read_file_ok", &["values"]),
    ("echo", &["echo"]),
    ("echo_ok", &["echo"]),
];

/// The range of the sizes of values, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueSize {
    min: usize,
    max: usize,
}

/// A value in a reply that no client has sent.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DamagedValue {
    /// The value does not begin with a number and a length.
    #[error("it returned a damaged value: {0} is not in the form that `value-size` sends")]
    Unrecognized(String),
    /// The string differs from the string that was written for its number.
    #[error(
        "it returned a damaged value: value {number} differs from byte {offset} on, and has {length} of {size} bytes\nwritten: {written:?}\nread:    {read:?}"
    )]
    #[expect(missing_docs, reason = "the message explains the fields")]
    Changed { number: u64, offset: usize, length: usize, size: usize, written: String, read: String },
}

impl ValueSize {
    /// Parses a size, a range with both ends, or `none`.
    pub fn read(field: &Field) -> Result<Option<ValueSize>, ProgramError> {
        let text = if field.raw().is_ok() { field.checked_text()? } else { field.word()? };
        let (min, max) = text.split_once("..").unwrap_or((&text, &text));
        match (min.parse(), max.parse()) {
(Ok(min), Ok(max)) if 0 < min && min <= max && max <= MAX_SIZE => Ok(Some(ValueSize { min, max })),
_ if text == "none" => Ok(None),
_ => Err(field.error(format!("`{text}` is not `none`, a size from 1 to {MAX_SIZE} bytes, or a range of sizes such as 1..65536"))),
}
    }

    /// How many of the largest values fit into one reply, with room for an encoding such as base64.
    pub fn max_per_reply(self) -> u64 {
        (MAX_REPLY / 2 / self.max.max(MIN_OVERHEAD * 2)) as u64
    }

    /// Replaces the numbers that a request stores or compares by their strings.
    pub fn encode(self, request: &mut Body) {
        for value in values(request) {
            if let Some(number) = value.as_u64() {
                *value = self.string(number).into();
            }
        }
    }

    /// Checks the strings in a reply, and replaces them by their numbers.
    pub fn decode(self, reply: &mut Body) -> Result<(), DamagedValue> {
        for value in values(reply) {
            *value = self.number(value)?.into();
        }
        Ok(())
    }

    /// Encodes a number. Sizes are spread evenly over the powers of two, so small and large values are both
    /// common.
    fn string(self, number: u64) -> String {
        let draw = |name, min: usize, max: usize| {
            min + (Seed(number).split(name).0 % (max - min + 1) as u64) as usize
        };
        let power =
            1 << draw("power", self.min.ilog2() as usize, (self.max - 1).max(self.min).ilog2() as usize);
        let size = draw("size", self.min.max(power), self.max.min(power * 2));
        padded(number, size.max(number.to_string().len() + MIN_OVERHEAD))
    }

    fn number(self, value: &Value) -> Result<u64, DamagedValue> {
        let read = value.as_str().unwrap_or_default();
        let Some((number, _)) = parse_header(read) else {
            return Err(DamagedValue::Unrecognized(rashomon_user_text::beginning(
                value.to_string().as_bytes(),
            )));
        };
        let written = self.string(number);
        if read == written {
            return Ok(number);
        }
        let offset = read.bytes().zip(written.bytes()).take_while(|(read, written)| read == written).count();
        let excerpt = |text: &str| {
            let rest = rashomon_user_text::secrets::redact_part(text.as_bytes(), offset..text.len());
            format!("{:.40}", String::from_utf8_lossy(&rest))
        };
        let (length, size) = (read.len(), written.len());
        Err(DamagedValue::Changed {
            number,
            offset,
            length,
            size,
            written: excerpt(&written),
            read: excerpt(read),
        })
    }
}

/// The string of a number, with `size` bytes.
pub(crate) fn padded(number: u64, size: usize) -> String {
    let (mut bytes, seed) = (format!("v{number}n{size}x").into_bytes(), Seed(number).split("letters"));
    while bytes.len() < size {
        // Eight random letters from `a` to `p`.
        let letters =
            (seed.split_number(bytes.len() as u64).0 & 0x0f0f_0f0f_0f0f_0f0f) + 0x6161_6161_6161_6161;
        bytes.extend_from_slice(&letters.to_le_bytes());
    }
    bytes.truncate(size);
    String::from_utf8(bytes).expect("letters and digits are ASCII")
}

/// The number and the size at the start of a value.
pub(crate) fn parse_header(text: &str) -> Option<(u64, usize)> {
    let (number, size) = header(text).strip_prefix('v')?.strip_suffix('x')?.split_once('n')?;
    Some((number.parse().ok()?, size.parse().ok().filter(|size| *size <= MAX_SIZE)?))
}

/// A value without its random letters.
pub(crate) fn header(text: &str) -> &str {
    text.split_inclusive('x').next().unwrap_or_default()
}

/// The values in a message, except for `null`.
fn values(message: &mut Body) -> Vec<&mut Value> {
    let (kind, mut found) = (message.get("type").cloned().unwrap_or_default(), Vec::new());
    for (name, field) in message {
        if let Some((_, path)) = PATHS.iter().find(|(known, path)| kind == *known && path[0] == name) {
            collect(field, &path[1..], &mut found);
        }
    }
    found
}

fn collect<'a>(value: &'a mut Value, path: &[&str], found: &mut Vec<&'a mut Value>) {
    match (value, path) {
        (Value::Array(list), []) => found.extend(list),
        (value, []) if !value.is_null() => found.push(value),
        (Value::Object(fields), ["*", rest @ ..]) => {
            fields.values_mut().for_each(|field| collect(field, rest, found));
        }
        (Value::Array(list), [step, rest @ ..]) => {
            for (index, element) in list.iter_mut().enumerate() {
                if *step == "*" || step.parse() == Ok(index) {
                    collect(element, rest, found);
                }
            }
        }
        // A reply of an unexpected shape is left alone here, since the workload reports it.
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn sizes_cover_their_range() {
        let sizes = |min, max| (1..300).map(move |number| ValueSize { min, max }.string(number).len());
        assert!(
            sizes(64, 64).all(|size| size == 64) && sizes(100, 300).all(|size| (100..=300).contains(&size))
        );
        assert!(sizes(1, 65536).any(|size| size < 20) && sizes(1, 65536).any(|size| size > 40_000));
        assert!(sizes(1, 1).all(|size| size <= 13));
    }

    #[test]
    fn only_values_change_and_they_come_back_as_numbers() {
        let size = ValueSize { min: 1, max: 100 };
        let messages = |value: Value| {
            [
                json!({"type": "cas", "key": 7, "from": null, "to": value}),
                json!({"type": "txn_ok", "txn": [["r", 7, [value, value]], ["r", 7, null], ["w", 7, value]]}),
                json!({"type": "poll_ok", "msgs": {"7": [[7, value]]}}),
                json!({"type": "write_ok", "value": 7}),
            ]
        };
        for (plain, sent) in messages(7.into()).into_iter().zip(messages(size.string(7).into())) {
            let mut body = plain.as_object().unwrap().clone();
            size.encode(&mut body);
            assert_eq!(json!(body), sent);
            size.decode(&mut body).unwrap();
            assert_eq!(json!(body), plain);
        }
    }

    #[test]
    fn every_changed_missing_or_added_byte_is_damage() {
        let size = ValueSize { min: 50, max: 50 };
        let (value, other) = (size.string(12), size.string(13));
        for at in 0..value.len() {
            let (before, after) = (&value[..at], &value[at + 1..]);
            for damaged in [before.to_owned(), format!("{before}3{after}"), format!("{before}é{after}")] {
                assert!(size.number(&json!(damaged)).is_err(), "{damaged}");
            }
        }
        for damaged in
            [json!(12), json!(format!("{value}a")), json!(format!("{}{}", &value[..30], &other[30..]))]
        {
            assert!(size.number(&damaged).is_err(), "{damaged}");
        }
    }
}

//! The histories of dbcop: sessions of transactions of events, in JSON or in binary.
//!
//! A file is an array of sessions, or an object with them as `data` or `sessions`. A session is an array of
//! transactions, `{"events": [...], "committed": true}`, where older files say `success`. An event is one of
//! `{"Write": {"variable": 0, "version": 1}}`, `["w", 0, 1]` and
//! `{"write": true, "variable": 0, "value": 1, "success": true}`; a read of version `null`, or of 0 if no
//! transaction writes that, returned the value before the first write.
//!
//! A binary file is that of the Rust library bincode, with little-endian integers of 64 bits: five numbers
//! and three strings about the run, then the sessions. A list or a text begins with its length. An event is a
//! byte (1 for a write), the variable, the value, and a byte for success; a transaction ends with such a
//! byte.

use rashomon_core::json::{self, LongNumbers};
use rashomon_core::{HistoryError, Kind, Value};
use serde::Deserialize;
use serde_json::value::RawValue;

use super::sessions::{Sessions, Transaction, access, is_write, replace_initial};

/// Whether the start of a JSON file has this format.
pub(super) fn is_format_of(text: &str) -> bool {
    text.contains("\"events\"") && !text.contains("\"type\"")
}

#[derive(Deserialize)]
struct SessionsObject<'a> {
    #[serde(borrow, alias = "sessions")]
    data: Vec<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
struct RawTransaction {
    events: Vec<Box<RawValue>>,
    #[serde(alias = "success")]
    committed: bool,
}

pub(super) fn read_json(text: &str) -> Result<Sessions, HistoryError> {
    let wrong = |error: serde_json::Error| HistoryError::at(error.line().max(1), error.to_string());
    let described: Vec<Vec<&RawValue>> = if text.trim_start().starts_with('[') {
        serde_json::from_str(text).map_err(wrong)?
    } else {
        serde_json::from_str::<SessionsObject<'_>>(text).map_err(wrong)?.data
    };
    let mut sessions = Sessions::new();
    let (mut line, mut counted, mut numbers) = (1, 0, LongNumbers::default());
    for session in described {
        let mut transactions = Vec::new();
        for raw in session {
            let at = raw.get().as_ptr().addr() - text.as_ptr().addr();
            line += text[counted..at].matches('\n').count();
            counted = at;
            let described: RawTransaction = serde_json::from_str(raw.get())
                .map_err(|error| HistoryError::at(line + error.line().max(1) - 1, error.to_string()))?;
            let events = described.events.iter().map(|described| {
                let parsed = numbers.parse(described.get());
                let parsed = parsed.map_err(|error| HistoryError::at(line, json::reason(&error)))?;
                event(&parsed).ok_or_else(|| {
                    HistoryError::at(line, format!("{parsed} is not an event of a transaction"))
                })
            });
            add_transaction(events.collect::<Result<_, _>>()?, described.committed, &mut transactions);
        }
        sessions.push(transactions);
    }
    replace_initial(&mut sessions, &Value::from(0));
    Ok(sessions)
}

/// Whether a file that starts with these bytes is a binary one.
pub(super) fn is_binary(start: &[u8]) -> bool {
    let mut binary = Binary { bytes: start, at: 0 };
    // A number below 2^32 ends with zeros, which no text contains.
    let is_small = |number: Result<u64, HistoryError>| number.is_ok_and(|number| number >> 32 == 0);
    (0..5).all(|_| is_small(binary.number())) && binary.text().is_ok()
}

pub(super) fn read_binary(bytes: &[u8]) -> Result<Sessions, HistoryError> {
    let mut binary = Binary { bytes, at: 0 };
    for _ in 0..5 {
        binary.number()?;
    }
    for _ in 0..3 {
        binary.text()?;
    }
    let mut sessions = Sessions::new();
    for _ in 0..binary.length()? {
        let mut transactions = Vec::new();
        for _ in 0..binary.length()? {
            let mut accesses = Vec::new();
            for _ in 0..binary.length()? {
                let access = access(binary.flag()?, binary.number()?, binary.number()?);
                accesses.push((access, binary.flag()?));
            }
            add_transaction(accesses, binary.flag()?, &mut transactions);
        }
        sessions.push(transactions);
    }
    if binary.at < bytes.len() {
        return Err(binary.wrong("the history has ended, and the file goes on"));
    }
    replace_initial(&mut sessions, &Value::from(0));
    Ok(sessions)
}

/// Reads a binary file from its start on.
struct Binary<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl<'a> Binary<'a> {
    fn wrong(&self, reason: &str) -> HistoryError {
        HistoryError::at(1, format!("byte {}: {reason}", self.at))
    }

    fn take(&mut self, count: usize) -> Result<&'a [u8], HistoryError> {
        let taken =
            self.bytes[self.at..].get(..count).ok_or_else(|| self.wrong("the file ends too early"))?;
        self.at += count;
        Ok(taken)
    }

    fn number(&mut self) -> Result<u64, HistoryError> {
        Ok(u64::from_le_bytes(self.take(8)?.try_into().expect("eight bytes were taken")))
    }

    fn flag(&mut self) -> Result<bool, HistoryError> {
        match self.take(1)?[0] {
            flag @ (0 | 1) => Ok(flag == 1),
            other => Err(self.wrong(&format!("{other} is neither 0 nor 1"))),
        }
    }

    /// Reads the length of a list or a string. Each element takes at least one byte, so a length greater than
    /// the rest of the file is an error.
    fn length(&mut self) -> Result<usize, HistoryError> {
        let length = self.number()?;
        let left = self.bytes.len() - self.at;
        let length = usize::try_from(length).ok().filter(|length| *length <= left);
        length.ok_or_else(|| self.wrong("a length is greater than the file"))
    }

    fn text(&mut self) -> Result<&'a str, HistoryError> {
        let length = self.length()?;
        std::str::from_utf8(self.take(length)?).map_err(|_| self.wrong("not UTF-8 text"))
    }
}

/// Adds a transaction to its session, with each access and whether it succeeded. A failed write in a
/// committed transaction becomes a failed transaction of its own, so that no read may return it. A failed
/// read is left out.
fn add_transaction(events: Vec<(Value, bool)>, is_committed: bool, into: &mut Vec<Transaction>) {
    let (succeeded, failed): (Vec<_>, Vec<_>) = events.into_iter().partition(|(_, succeeded)| *succeeded);
    for (write, _) in failed.into_iter().filter(|(access, _)| is_write(access)) {
        into.push(Transaction { kind: Kind::Fail, micro_ops: vec![write] });
    }
    let micro_ops = succeeded.into_iter().map(|(access, _)| access).collect();
    into.push(Transaction { kind: if is_committed { Kind::Ok } else { Kind::Fail }, micro_ops });
}

/// Parses a JSON event into a read or a write, and whether it succeeded.
fn event(described: &Value) -> Option<(Value, bool)> {
    let number = |value: &Value| value.as_u64().map(Value::from);
    let read = |key: &Value, version: &Value| {
        let version = if version.is_null() { Value::Null } else { number(version)? };
        Some(access(false, number(key)?, version))
    };
    let write = |key: &Value, version: &Value| Some(access(true, number(key)?, number(version)?));
    if let Some([verb, key, version]) = described.as_array().map(Vec::as_slice) {
        return match verb.as_str()? {
            "r" => Some((read(key, version)?, true)),
            "w" => Some((write(key, version)?, true)),
            _ => None,
        };
    }
    // A field that is missing is null here.
    if let Some(inner) = described.get("Read") {
        Some((read(&inner["variable"], &inner["version"])?, true))
    } else if let Some(inner) = described.get("Write") {
        Some((write(&inner["variable"], &inner["version"])?, true))
    } else {
        let version = described.get("value").unwrap_or(&described["version"]);
        let key = described.get("variable")?;
        let access =
            if described.get("write")?.as_bool()? { write(key, version)? } else { read(key, version)? };
        Some((access, described.get("success").is_none_or(|success| success == true)))
    }
}

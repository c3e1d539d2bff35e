//! From the text of one of Jepsen's ops to an [`Op`].

use std::collections::BTreeSet;

use rashomon_core::json::{self, LongNumbers};
use rashomon_core::{HistoryError, Kind, Map, Op, Process, Time, Value};
use serde_json::value::RawValue;
use serde_json::{Deserializer, json};

use super::values::{TUPLE, extend_short_reads, is_transaction};
use crate::formats::edn::{Edn, EdnError, EdnReader};
use crate::formats::merges::{Merges, TypesSeen};
use crate::formats::unknown_fields::{Candidates, FieldCounts};
use crate::memory::{Allowance, event_bytes};
use crate::scan::Notation;

/// The fields of an op.
pub(in crate::formats) struct OpFields {
    pub(in crate::formats) map: Map<String, Value>,
    /// Whether the value is tagged as Jepsen's `[key value]` tuple.
    pub(in crate::formats) is_tuple: bool,
}

/// Reads the ops of a text: one after another, or in one sequence.
pub(in crate::formats) struct OpReader<'t> {
    text: EdnReader<'t>,
    notation: Notation,
    place: Place,
    /// The long numbers in the values so far.
    pub(super) numbers: LongNumbers,
    merges: Merges,
}

/// Where the next op stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Start,
    TopLevel,
    InSequence,
    AfterSequence,
}

impl<'t> OpReader<'t> {
    pub(in crate::formats) fn new(text: &'t str, notation: Notation) -> OpReader<'t> {
        OpReader {
            text: EdnReader::new(text, 1),
            notation,
            place: Place::Start,
            numbers: LongNumbers::default(),
            merges: Merges::default(),
        }
    }

    /// The op in a line of a file and its types, if that is all that the line contains. Only the whole file
    /// shows whether a long number can be kept, so an op with one is not returned.
    pub(in crate::formats) fn of_line(
        text: &'t str,
        line: usize,
        notation: Notation,
    ) -> Option<(OpFields, TypesSeen)> {
        let mut reader = OpReader {
            text: EdnReader::new(text, line),
            place: Place::TopLevel,
            ..OpReader::new(text, notation)
        };
        let (_, fields) = reader.next_op().ok()??;
        (matches!(reader.next_op(), Ok(None)) && reader.numbers.count() == 0)
            .then_some((fields, reader.merges.seen))
    }

    /// The next op, and the line on which it begins.
    pub(in crate::formats) fn next_op(&mut self) -> Result<Option<(usize, OpFields)>, HistoryError> {
        let wrong = |error: EdnError| HistoryError::at(error.line, error.reason);
        let line = loop {
            let next = self.text.next_char().map_err(wrong)?;
            let line = self.text.line();
            self.place = match (self.place, next) {
                (Place::Start, Some('[' | '(')) => Place::InSequence,
                (Place::InSequence, Some(']' | ')')) => Place::AfterSequence,
                (Place::InSequence, None) => {
                    return Err(HistoryError::at(line, "the text ends inside a sequence"));
                }
                (_, None) => return Ok(None),
                (Place::AfterSequence, Some(_)) => {
                    return Err(HistoryError::at(line, "something follows the sequence of ops"));
                }
                (Place::Start | Place::TopLevel, Some(_)) => {
                    self.place = Place::TopLevel;
                    break line;
                }
                (Place::InSequence, Some(_)) => break line,
            };
            self.text.advance(1);
        };
        let fields = match self.notation {
            Notation::Edn => match self.text.next_value().map_err(wrong)? {
                // Newer versions of Jepsen write records, `#jepsen.history.Op{...}`.
                Some((_, Edn::Tagged(_, value))) => self.edn_fields(*value, line)?,
                Some((_, value)) => self.edn_fields(value, line)?,
                None => return Ok(None),
            },
            Notation::Json => self.json_fields(line)?,
        };
        Ok(Some((line, fields)))
    }

    fn json_fields(&mut self, line: usize) -> Result<OpFields, HistoryError> {
        let wrong = |reason| HistoryError::at(line, reason);
        let op = self.json_value(line)?;
        self.merges.add_json_key(&op["key"]).map_err(wrong)?;
        self.merges.add_json_value(&op["value"]).map_err(wrong)?;
        let Value::Object(map) = op else { return Err(HistoryError::at(line, "an op is an object")) };
        Ok(OpFields { map, is_tuple: false })
    }

    /// The next value of JSON, which begins on this line.
    fn json_value(&mut self, line: usize) -> Result<Value, HistoryError> {
        let rest = self.text.rest();
        let mut values = Deserializer::from_str(rest).into_iter::<Value>();
        if let Some(Ok(value)) = values.next()
            && json::is_exact(&value)
        {
            for field in ["key", "value"] {
                self.numbers.add_strings(&value[field]).map_err(|reason| HistoryError::at(line, reason))?;
            }
            self.text.advance(values.byte_offset());
            return Ok(value);
        }
        let wrong = |error: serde_json::Error| {
            HistoryError::at(line + error.line().saturating_sub(1), json::reason(&error))
        };
        let mut texts = Deserializer::from_str(rest).into_iter::<&RawValue>();
        let text = texts.next().transpose().map_err(wrong)?.map_or("", RawValue::get);
        self.text.advance(texts.byte_offset());
        self.numbers.parse(text).map_err(wrong)
    }

    fn edn_fields(&mut self, value: Edn, line: usize) -> Result<OpFields, HistoryError> {
        let wrong = |reason| HistoryError::at(line, reason);
        let Edn::Map(entries) = value else { return Err(HistoryError::at(line, "an op is a map")) };
        let field = |name: &str| {
            let found = entries.iter().find(|(key, _)| matches!(key, Edn::Keyword(key) if key == name));
            found.map(|(_, value)| value)
        };
        let (key, value) = (field("key").unwrap_or(&Edn::Nil), field("value").unwrap_or(&Edn::Nil));
        value.add_to(&mut self.numbers).map_err(wrong)?;
        key.add_to(&mut LongNumbers::default()).map_err(wrong)?;
        self.merges.add_edn_op(key, value, field).map_err(wrong)?;
        let is_tuple = matches!(value, Edn::Tagged(tag, _) if tag == TUPLE);
        let mut map = Map::new();
        for (key, value) in entries {
            let Edn::Keyword(key) = key else { continue };
            map.entry(key).or_insert_with(|| value.into_json());
        }
        Ok(OpFields { map, is_tuple })
    }
}

impl Notation {
    /// The prefix of field names in this notation, such as `:` in EDN, so that error messages spell them as
    /// the file does.
    pub(in crate::formats) fn prefix(self) -> &'static str {
        match self {
            Notation::Edn => ":",
            Notation::Json => "",
        }
    }
}

/// A parsed event, with the details of its text that are needed to infer what the file leaves out.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate field of the file")]
pub(in crate::formats) struct Entry {
    pub(in crate::formats) op: Op,
    /// The index that the file gives for the event, if any.
    pub(in crate::formats) index: Option<u64>,
    /// Whether the file gives a time for the event. If not, the event's position is used as its time.
    pub(in crate::formats) has_time: bool,
    pub(super) line: usize,
    pub(super) process: ProcessField,
    /// Whether the value is tagged as Jepsen's `[key value]` tuple.
    pub(super) is_tuple: bool,
    /// Whether it belongs to the reads at the end of a test.
    pub(super) is_final: bool,
    /// Whether its value only looks like one of Jepsen's conventions, and must be read as written.
    pub(super) is_verbatim: bool,
    pub(super) unknown: Option<Box<Candidates>>,
}

/// What an op says about its process.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum ProcessField {
    /// A number, or the nemesis.
    Known,
    /// A name other than `nemesis`. The event counts as the nemesis's unless the name later gets a client
    /// number.
    Name(Box<str>),
    /// The event has no process. It counts as process 0 until a process is inferred for it.
    Missing,
}

impl Entry {
    /// Fails if no memory is left for it.
    pub(super) fn within(self, allowance: &Allowance) -> Result<Entry, HistoryError> {
        let bytes = size_of::<Entry>() + event_bytes(&self.op);
        allowance.spend(bytes).map_err(|reason| HistoryError::at(self.line, reason))?;
        Ok(self)
    }

    pub(super) fn is_client(&self) -> bool {
        self.op.process != Process::Nemesis
    }

    /// Whether the event can be interpreted without the other events of the file, as streaming requires.
    pub(in crate::formats) fn is_self_contained(&self) -> bool {
        self.process == ProcessField::Known
            && !self.is_tuple
            && !self.unknown.as_ref().is_some_and(|unknown| unknown.may_matter(&self.op))
    }
}

/// Converts the parsed fields of Jepsen's events into Rashomon's events.
pub(in crate::formats) struct OpParser {
    notation: Notation,
    pub(super) unknown_fields: FieldCounts,
}

impl OpParser {
    pub(in crate::formats) fn new(notation: Notation) -> OpParser {
        OpParser { notation, unknown_fields: FieldCounts::default() }
    }

    /// The op with these fields, at this line of its file and this position among the ops.
    pub(in crate::formats) fn entry(
        &mut self,
        fields: OpFields,
        line: usize,
        position: usize,
    ) -> Result<Entry, HistoryError> {
        self.parse(fields, line, position).map_err(|reason| HistoryError::at(line, reason))
    }

    fn parse(&mut self, fields: OpFields, line: usize, position: usize) -> Result<Entry, String> {
        let (OpFields { mut map, is_tuple }, prefix) = (fields, self.notation.prefix());
        let value = map.remove("value");
        let (has_value, mut value) = (value.is_some(), value.unwrap_or_default());
        let is_verbatim = map.remove("verbatim?") == Some(Value::Bool(true));
        if !is_verbatim {
            extend_short_reads(&mut value);
        }
        // A record of `jepsen.history` prints a missing field as nil, and a missing time or index as -1.
        let (process, field) = match map.remove("process").unwrap_or_default() {
            Value::Null => (Process::Client(0), ProcessField::Missing),
            Value::String(name) if name == "nemesis" => (Process::Nemesis, ProcessField::Known),
            Value::String(name) => (Process::Nemesis, ProcessField::Name(name.into())),
            other => match other.as_u64() {
                Some(number) => (Process::Client(number), ProcessField::Known),
                None => return Err(format!("{prefix}process {other} is not a process")),
            },
        };
        let kind = match map.remove("type") {
            Some(Value::String(name)) => match name.as_str() {
                "invoke" => Kind::Invoke,
                "ok" => Kind::Ok,
                "fail" => Kind::Fail,
                "info" => Kind::Info,
                other => return Err(self.unknown_type(&format!("{prefix}{other}"))),
            },
            Some(other) => return Err(self.unknown_type(&other.to_string())),
            None => return Err(format!("the op has no {prefix}type")),
        };
        let f = match map.remove("f").unwrap_or_default() {
            Value::String(name) => name,
            Value::Null if is_transaction(&value) || value == json!([]) => "txn".to_owned(),
            Value::Null if process == Process::Nemesis => "nil".to_owned(),
            Value::Null => return Err(format!("the op has no {prefix}f")),
            // Composed nemeses have names such as `[:kill :start]`.
            other if process == Process::Nemesis => other.to_string(),
            other => return Err(format!("{prefix}f {other} is not a name")),
        };
        let mut number = |name: &str| map.remove(name).filter(|number| !number.is_null() && *number != -1);
        let time = number("time").map(|time| time_of(&time, prefix)).transpose()?;
        let index = number("index")
            .map(|index| index.as_u64().ok_or_else(|| format!("{prefix}index {index} is not a count")))
            .transpose()?;
        let mut text =
            |name: &str| map.remove(name).filter(|value| !value.is_null()).map(|value| text_of(&value));
        let (key, error, node) = (text("key"), text("error"), text("node"));
        let is_final = map.remove("final?") == Some(Value::Bool(true));
        let value = merge_extra_fields(value, &f, &mut map);
        self.unknown_fields.add(&map);
        let unknown = Candidates::new(kind, map, has_value);
        let (has_time, time) = (time.is_some(), Time(time.unwrap_or(position as u64)));
        let op = Op { index: position as u64, time, kind, process, f, value, key, error, node };
        Ok(Entry { op, index, has_time, line, process: field, is_tuple, is_final, is_verbatim, unknown })
    }

    fn unknown_type(&self, found: &str) -> String {
        let prefix = self.notation.prefix();
        format!("{prefix}type {found} is none of {prefix}invoke, {prefix}ok, {prefix}fail, {prefix}info")
    }
}

/// The time of an event. `prefix` is that of names in the file.
pub(in crate::formats) fn time_of(time: &Value, prefix: &str) -> Result<u64, String> {
    let wrong =
        || format!("{prefix}time {time} is not a whole number of nanoseconds since the start of the test");
    time.as_u64().ok_or_else(wrong)
}

/// A string without quotes, any other value as JSON.
pub(in crate::formats) fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// The value of an op, with the fields that Jepsen's workloads write beside it and their checkers need.
/// Removes these from `fields`:
///
/// - `position` and `link`, of a register whose operations follow each other: an object of `value`,
///   `position`, `link`;
/// - `seek-to-beginning?`, of an assignment of logs to a consumer: an object of `keys` and
///   `seek-to-beginning`;
/// - `rebalance-log`: the keys that were taken from a consumer or given to it, as a micro-op
///   `["rebalance", keys]`.
fn merge_extra_fields(value: Value, f: &str, fields: &mut Map<String, Value>) -> Value {
    let mut take =
        |name: &str| fields.remove(name).filter(|value| !matches!(value, Value::Null | Value::Bool(false)));
    match f {
        "read" | "read-init" | "write" => {
            let (position, link) = (take("position"), take("link"));
            if position.is_none() && link.is_none() {
                value
            } else {
                let with = |value: Value| json!({"value": value, "position": position, "link": link});
                match value {
                    // In a pair of a key and a value, the value has the position.
                    Value::Array(pair) if pair.len() == 2 => {
                        let mut pair = pair.into_iter();
                        json!([pair.next(), with(pair.next().unwrap_or_default())])
                    }
                    other => with(other),
                }
            }
        }
        "assign" if take("seek-to-beginning?").is_some() => json!({"keys": value, "seek-to-beginning": true}),
        "txn" | "poll" => match (value, take("rebalance-log")) {
            (Value::Array(mut micro_ops), Some(Value::Array(log))) if !log.is_empty() => {
                let keys = log.iter().filter_map(|entry| entry["keys"].as_array()).flatten();
                let keys: BTreeSet<String> = keys.map(text_of).collect();
                micro_ops.push(json!(["rebalance", keys]));
                micro_ops.into()
            }
            (value, _) => value,
        },
        _ => value,
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Map, Value};
    use serde_json::json;

    use super::merge_extra_fields;

    #[track_caller]
    fn merges(op: Value, expected: &Value) {
        let Value::Object(mut fields) = op else { panic!("no object") };
        let value = fields.remove("value").unwrap_or_default();
        let Some(Value::String(f)) = fields.remove("f") else { panic!("no f") };
        assert_eq!(merge_extra_fields(value, &f, &mut fields), *expected);
        assert_eq!(fields, Map::default());
    }

    #[test]
    fn extra_fields_become_part_of_the_value() {
        merges(
            json!({"f": "write", "value": 1, "position": 7, "link": "init"}),
            &json!({"value": 1, "position": 7, "link": "init"}),
        );
        merges(
            json!({"f": "write", "value": ["k", 1], "position": 7}),
            &json!(["k", {"value": 1, "position": 7, "link": null}]),
        );
        merges(
            json!({"f": "assign", "value": [1, 2], "seek-to-beginning?": true}),
            &json!({"keys": [1, 2], "seek-to-beginning": true}),
        );
        merges(
            json!({"f": "poll", "value": [["poll"]], "rebalance-log": [{"keys": [1, 2]}, {"keys": [2]}]}),
            &json!([["poll"], ["rebalance", ["1", "2"]]]),
        );
        merges(json!({"f": "poll", "value": [["poll"]], "rebalance-log": []}), &json!([["poll"]]));
    }
}

//! Parses one message of an Antithesis SDK, which is a JSON object with a single field.

use rashomon_core::{Assertion, AssertionKind, AssertionStatus, Map, ProbeRecord, Value};
use rashomon_user_text::{beginning, secrets};

/// The name of the field that marks a message as an assertion.
pub(super) const ASSERTION: &str = "antithesis_assert";
/// Maximum number of fields in an event.
const MAX_FIELDS: usize = 16;
/// Maximum size in bytes and nesting depth of an assertion's details. JSON parsers also limit the depth.
const MAX_DETAILS: usize = 2_000;
const MAX_DEPTH: usize = 16;

pub(super) enum Message {
    /// An assertion was declared, or evaluated with these details.
    Assertion(Assertion, Value),
    Event(ProbeRecord),
    /// Something that only Antithesis uses, such as the version of the SDK.
    Other,
}

impl Message {
    pub(super) fn parse(value: Value) -> Option<Message> {
        let Value::Object(object) = value else { return None };
        let mut fields = object.into_iter();
        let (Some((name, body)), None) = (fields.next(), fields.next()) else { return None };
        Some(match name.as_str() {
            ASSERTION => Message::Assertion(assertion(&body)?, details(body["details"].clone())),
            _ if name.starts_with("antithesis_") => Message::Other,
            _ => Message::Event(ProbeRecord { probe: text(&name), fields: event_fields(body) }),
        })
    }
}

fn assertion(body: &Value) -> Option<Assertion> {
    use AssertionKind::{Always, AlwaysOrUnreachable, Reachable, Sometimes, Unreachable};
    let kind = match (body["assert_type"].as_str()?, body["must_hit"].as_bool()?) {
        ("always", true) => Always,
        ("always", false) => AlwaysOrUnreachable,
        ("sometimes", _) => Sometimes,
        ("reachability", true) => Reachable,
        ("reachability", false) => Unreachable,
        _ => return None,
    };
    let status = match (kind, body["condition"].as_bool()?) {
        // Without `hit`, the message only declares that the assertion exists, and its condition means
        // nothing.
        _ if !body["hit"].as_bool()? => AssertionStatus::NotReached,
        (Unreachable, _) | (Always | AlwaysOrUnreachable, false) => AssertionStatus::Violated,
        (Sometimes, false) => AssertionStatus::NeverTrue,
        (Reachable, _) | (Always | AlwaysOrUnreachable | Sometimes, true) => AssertionStatus::Held,
    };
    let location = match (body["location"]["file"].as_str(), body["location"]["begin_line"].as_u64()) {
        (Some(file), Some(line)) => format!("{}:{line}", text(file)),
        (Some(file), None) => text(file),
        (None, _) => "an unknown location".to_owned(),
    };
    Some(Assertion { kind, message: text(body["message"].as_str()?), location, status })
}

fn details(mut details: Value) -> Value {
    secrets::redact_json(&mut details);
    // A key or a number can be a secret too.
    let json = secrets::redact(&details.to_string());
    let json = &json[..json.floor_char_boundary(MAX_DETAILS)];
    json.parse().ok().filter(|details| depth(details) <= MAX_DEPTH).unwrap_or_else(|| json.into())
}

fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(fields) => 1 + fields.values().map(depth).max().unwrap_or(0),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => 0,
    }
}

fn event_fields(body: Value) -> Map<String, Value> {
    let field = |(name, value): (String, Value)| match value {
        Value::String(string) => (text(&name), text(&string).into()),
        Value::Array(_) | Value::Object(_) => (text(&name), text(&value.to_string()).into()),
        Value::Null | Value::Bool(_) | Value::Number(_) => (text(&name), value),
    };
    match body {
        Value::Object(fields) => fields.into_iter().take(MAX_FIELDS).map(field).collect(),
        Value::Null => Map::new(),
        other => Map::from_iter([field(("value".to_owned(), other))]),
    }
}

/// The beginning of a string, without secrets and control characters.
fn text(string: &str) -> String {
    beginning(string.as_bytes()).replace(char::is_control, " ")
}

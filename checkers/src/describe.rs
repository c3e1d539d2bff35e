//! How operations are shown to users.

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op, Value};
use serde_json::json;

/// Maximum number of characters of a value that is shown in full.
const VALUE_LENGTH: usize = 60;

/// The value that an operation returned, if it ended `ok`.
pub(crate) fn returned<'h>(pair: &Pair<'h>) -> Option<&'h Value> {
    pair.completion.filter(|op| op.kind == Kind::Ok).map(|op| &op.value)
}

/// A value in a few words: long ones are cut off.
pub(crate) fn short(value: &Value) -> String {
    let text = value.to_string();
    if text.chars().count() <= VALUE_LENGTH {
        return text;
    }
    let start: String = text.chars().take(VALUE_LENGTH - 3).collect();
    format!("{start}...")
}

/// An operation in a few words: `read -> 7`, `write 9`, `cas 4 -> 5`.
pub(crate) fn describe(pair: &Pair<'_>) -> String {
    let f = &pair.invoke.f;
    match (f.as_str(), &pair.invoke.value, returned(pair)) {
        ("cas", Value::Array(both), result) if both.len() == 2 => {
            let failed = if result == Some(&Value::Bool(false)) { " failed" } else { "" };
            format!("cas {} -> {}{failed}", short(&both[0]), short(&both[1]))
        }
        ("acquire" | "release", Value::Null, Some(Value::Null)) | (_, Value::Null, None) => f.clone(),
        ("read" | "get", _, Some(result)) | (_, Value::Null, Some(result)) => {
            format!("{f} -> {}", short(result))
        }
        (_, argument, Some(result)) if result != argument && !result.is_null() => {
            format!("{f} {} -> {}", short(argument), short(result))
        }
        (_, argument, _) => format!("{f} {}", short(argument)),
    }
}

/// An operation as JSON, for the details of an anomaly; `linearizable::details` lists the fields.
pub(crate) fn operation(pair: &Pair<'_>) -> Value {
    json!({
        "process": pair.invoke.process,
        "node": node(pair),
        "f": pair.invoke.f,
        "value": pair.invoke.value,
        "result": returned(pair),
        "outcome": pair.outcome(),
        "invoke": pair.invoke.index,
        "completion": pair.completion.map(|op| op.index),
        "invoked": pair.invoke.time,
        "completed": pair.completion.map(|op| op.time),
    })
}

/// The node that responded, or that received the request.
pub(crate) fn node<'a>(pair: &Pair<'a>) -> Option<&'a str> {
    let node_of = |op: &'a Op| op.node.as_deref();
    pair.completion.and_then(node_of).or_else(|| node_of(pair.invoke))
}

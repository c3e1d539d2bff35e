//! The result of a request as text.

use std::time::Duration;

use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Value};

/// The result of a request in the shell.
pub(crate) struct RequestResult {
    is_success: bool,
    /// The result without its node and latency, which `until` searches: `ok 7`.
    pub(crate) text: String,
    /// The text to print: `ok 7 (n3, 4 ms)`.
    pub(crate) shown: String,
}

impl RequestResult {
    /// Whether the result has the words and numbers of `expected`, in a row. Punctuation does not count.
    pub(crate) fn shows(&self, expected: &str) -> bool {
        let words = |text: &str| -> String {
            let words =
                text.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| !word.is_empty());
            words.flat_map(|word| [" ", word, " "]).collect()
        };
        let actual = words(&self.text);
        let expected = words(expected);
        // An error message may contain any word, even `ok`, so only the beginning of a failure counts.
        if self.is_success { actual.contains(&expected) } else { actual.starts_with(&expected) }
    }
}

/// Describes a completed operation.
///
/// A success shows the fields of its `reply`. Lists of objects follow, one on each line.
pub(crate) fn describe(op: &Op, reply: Option<Body>, took: Duration) -> RequestResult {
    let is_success = op.error.is_none() && reply.is_some();
    let mut rows = Vec::new();
    let result = match (&op.error, reply) {
        (Some(error), _) if op.kind == Kind::Info => format!("info: it may or may not take effect; {error}"),
        (Some(error), _) => format!("{}: {error}", op.kind),
        (None, None) => "fail: the precondition does not hold".to_owned(),
        (None, Some(mut reply)) => {
            reply.retain(|name, _| !["type", "msg_id", "in_reply_to", "context"].contains(&name.as_str()));
            let value = if reply.len() == 1 { reply.get("value").cloned() } else { None };
            format!("ok {}", inline(&value.unwrap_or(reply.into()), &mut rows)).trim_end().to_owned()
        }
    };
    let node = if op.kind == Kind::Ok { op.node.as_ref().map(|node| format!("{node}, ")) } else { None };
    let rows: String = rows.iter().flat_map(|row| ["\n  ", row]).collect();
    let shown = format!("{result} ({}{} ms){rows}", node.unwrap_or_default(), took.as_millis());
    RequestResult {
        is_success,
        text: format!("{result}{rows}"),
        shown: rashomon_plan::secrets::redact(&shown),
    }
}

/// A value in one line, with `name=value` for its fields. Moves lists of objects to `rows`, and leaves
/// their length.
fn inline(value: &Value, rows: &mut Vec<String>) -> String {
    let Value::Object(fields) = value else { return plain(value) };
    let mut words = Vec::new();
    for (name, value) in fields {
        match value {
            Value::Array(items) if items.first().is_some_and(Value::is_object) => {
                let items: Vec<String> = items.iter().map(|item| inline(item, rows)).collect();
                words.push(format!("{name}={}", items.len()));
                rows.extend(items);
            }
            value => words.push(format!("{name}={}", plain(value))),
        }
    }
    words.join(" ")
}

/// Compact JSON without quotes, also in strings that hold JSON.
fn plain(value: &Value) -> String {
    value.to_string().replace("\\\"", "").replace('"', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_must_show_as_whole_words() {
        let result = |is_success, text: &str| RequestResult {
            is_success,
            text: text.to_owned(),
            shown: String::new(),
        };
        assert!(result(true, "ok counter=20 state=succeeded").shows("state=succeeded"));
        assert!(result(true, "ok [1,2]").shows("[1, 2]") && result(false, "fail: n1: no").shows("fail"));
        assert!(
            !result(true, "ok 12").shows("1")
                && !result(true, "ok -1").shows("1")
                && !result(false, "fail: n1: not ok").shows("ok")
        );
    }
}

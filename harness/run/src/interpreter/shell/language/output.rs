//! The result of a request as text.

use std::time::Duration;

use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Value};

/// The result without its node and time, as `until` sees it, and the text to print: `ok 7 (n3, 4 ms)`.
///
/// A success shows the fields of its `reply`. Lists of objects follow, one on each line.
pub(crate) fn describe(op: &Op, reply: Option<Body>, took: Duration) -> (String, String) {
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
    (format!("{result}{rows}"), crate::secrets::redact(&shown))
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

/// Whether a result has the words and numbers of `text`, in a row. Punctuation does not count.
pub(crate) fn shows(result: &str, text: &str) -> bool {
    let words = |text: &str| -> String {
        let words = text.split(|c: char| !c.is_alphanumeric() && c != '-').filter(|word| !word.is_empty());
        words.flat_map(|word| [" ", word, " "]).collect()
    };
    let result = words(result);
    let text = words(text);
    // Match errors only at their beginning, since their text may contain any word, such as `ok`.
    if result.starts_with(" ok ") { result.contains(&text) } else { result.starts_with(&text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_must_show_as_whole_words() {
        assert!(shows("ok counter=20 state=succeeded", "state=succeeded"));
        assert!(shows("ok [1,2]", "[1, 2]") && shows("fail: n1: no", "fail"));
        assert!(!shows("ok 12", "1") && !shows("ok -1", "1") && !shows("fail: n1: not ok", "ok"));
    }
}

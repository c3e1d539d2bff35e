//! Replies of programs, in the shape that the workloads expect.

use rashomon_core::Value;
use rashomon_core::client::{Attempt, ReasonKind};
use rashomon_core::rpc::Body;
pub(crate) use rashomon_core::rpc::without_text;

/// A successful reply of this type.
pub(crate) fn success(kind: &str, fields: impl IntoIterator<Item = (String, Value)>) -> Attempt {
    let mut body = Body::new();
    body.insert("type".to_owned(), kind.into());
    body.extend(fields);
    Attempt::Reply(body)
}

/// The result of an attempt whose reply shows a mistake in the system file. `place` is the key to change.
pub(crate) fn wrong_file(place: &str, reason: &str) -> Attempt {
    Attempt::Indeterminate(format!("{reason}\nsee {place}")).classified(ReasonKind::WrongFile)
}

/// Converts the texts that are plain numbers, such as `3` and `-0.5`, also in lists. A custom workload may
/// write any other text, so `null` and `1e3` stay as they are.
pub(crate) fn with_numbers(value: Value) -> Value {
    match value {
        Value::String(text) => match rashomon_core::json::parse(&text) {
            Ok(Value::Number(number)) if number.to_string() == text => number.into(),
            _ => text.into(),
        },
        Value::Array(list) => list.into_iter().map(with_numbers).collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_plain_numbers_change_for_a_custom_workload() {
        assert_eq!(with_numbers(json!(["3", ["-0.5"], null])), json!([3, [-0.5], null]));
        for text in ["null", "true", "[1]", "1e3", "007", " 3", "\"a\"", ""] {
            assert_eq!(with_numbers(json!(text)), json!(text));
        }
    }

    #[test]
    fn numbers_come_back_as_numbers() {
        for (stored, value) in [
            (json!("3"), json!(3)),
            (json!(["5", 7]), json!([5, 7])),
            (json!("[5, \"7\"]"), json!([5, 7])),
            (json!("3.0"), json!(3)),
            (json!("[18446744073709551617]"), json!(["18446744073709551617"])),
            (json!("three"), json!("three")),
            // The key of a transaction's operation stays a string.
            (json!([["r", "1", [5]]]), json!([["r", "1", [5]]])),
        ] {
            assert_eq!(without_text(stored), value);
        }
    }
}

//! Replies of programs, in the shape that the workloads expect.

use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::Body;
pub(crate) use rashomon_core::rpc::without_text;

/// A successful reply of this type.
pub(crate) fn success(kind: &str, fields: impl IntoIterator<Item = (String, Value)>) -> Attempt {
    let mut body = Body::new();
    body.insert("type".to_owned(), kind.into());
    body.extend(fields);
    Attempt::Reply(body)
}

/// Maximum number of bytes shown of an invalid line.
const MAX_SHOWN: usize = 200;

/// The start of a line, with secrets redacted, for error messages.
pub fn beginning(line: &[u8]) -> String {
    // Redact first, since a truncated secret would no longer match.
    let text = crate::secrets::redact(&String::from_utf8_lossy(line));
    text[..text.floor_char_boundary(MAX_SHOWN)].to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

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

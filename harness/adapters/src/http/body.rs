//! Recognises errors that are sent with a 2xx status, as in GraphQL and JSON-RPC.

use rashomon_core::Value;
use serde_json::json;

use super::selector::Selector;
use crate::fields::{ProgramError, Table};

/// In `error-if`, this matches every value that is not empty.
const ANY: &str = "*";

/// The rules that decide whether the body of a reply reports an error.
#[derive(Clone, Debug)]
pub(super) struct ErrorRules {
    /// Whether to recognise the common error formats: see [`error_field`].
    has_standard_forms: bool,
    /// The entries of `error-if`. One match is enough.
    conditions: Vec<(Selector, Value)>,
}

impl ErrorRules {
    pub(super) fn read(table: &mut Table) -> Result<ErrorRules, ProgramError> {
        let has_key = table.has("error-if");
        let mut conditions = Vec::new();
        for field in table.entries("error-if")? {
            conditions.push((Selector::read(&field, &field.name)?, field.json()?));
        }
        Ok(ErrorRules { has_standard_forms: !has_key || !conditions.is_empty(), conditions })
    }

    /// Whether a body reports an error. A field that the request reads with one of its `selectors` counts as
    /// data, even if it is called `error`.
    pub(super) fn is_error<'a>(
        &self,
        body: &[u8],
        mut selectors: impl Iterator<Item = &'a Selector>,
    ) -> bool {
        let Ok(document) = serde_json::from_slice::<Value>(body) else { return false };
        for (selector, expected) in &self.conditions {
            let is_match = |found: &Value| if expected == ANY { !is_empty(found) } else { found == expected };
            if selector.all(&document).into_iter().any(is_match) {
                return true;
            }
        }
        if !self.has_standard_forms {
            return false;
        }
        let Some(name) = error_field(&document) else { return false };
        let error = json!({name: document[name]});
        !selectors
            .any(|selector| !selector.is_whole_body() && !selector.is_list && selector.one(&error).is_some())
    }
}

/// The name of the error field, if the document is a GraphQL error, a JSON-RPC error, or nothing but an
/// error. The other fields matter because ordinary data may also have a field called `error`.
fn error_field(document: &Value) -> Option<&'static str> {
    let fields = document.as_object()?;
    let has_only = |names: &[&str]| fields.keys().all(|name| names.contains(&name.as_str()));
    let name = ["errors", "error"].into_iter().find(|name| !is_empty(&document[name]))?;
    let is_graphql =
        has_only(&["data", "errors", "extensions"]) && document["errors"][0]["message"].is_string();
    // A reply in JSON-RPC 1.0 has no field `jsonrpc`.
    let is_json_rpc = fields.contains_key("jsonrpc")
        || has_only(&["id", "result", "error"])
            && document["error"]["code"].is_i64()
            && document.get("result") == Some(&Value::Null);
    // A number may be a count of errors.
    let is_alone =
        !document[name].is_number() && fields.values().filter(|value| !value.is_null()).count() == 1;
    (is_graphql || is_json_rpc || is_alone).then_some(name)
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_i64() == Some(0),
        Value::String(text) => text.is_empty(),
        Value::Array(list) => list.is_empty(),
        Value::Object(fields) => fields.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client_keys::HTTP;
    use crate::fields::{Field, Source};

    fn is_error(text: &str, selector: &str, body: &str) -> bool {
        let rules = ErrorRules::read(&mut Source { origin: "", text }.parse().unwrap().with(&HTTP)).unwrap();
        let selector = Selector::read(&Field::of_json("", "", &selector.into()), selector).unwrap();
        rules.is_error(body.as_bytes(), std::iter::once(&selector))
    }

    #[test]
    fn the_standard_forms_are_errors() {
        for body in [
            r#"{"data": null, "errors": [{"message": "down"}]}"#,
            r#"{"data": {"item": null}, "errors": [{"message": "down"}], "extensions": {}}"#,
            r#"{"jsonrpc": "2.0", "id": 1, "error": {"code": -32603, "message": "down"}}"#,
            r#"{"id": 1, "result": null, "error": {"code": -28, "message": "down"}}"#,
            r#"{"error": "timeout"}"#,
        ] {
            assert!(is_error("", "/data/item", body) && is_error("", "", body), "{body}");
            assert!(!is_error("error-if = {}", "/data/item", body), "{body}");
        }
    }

    #[test]
    fn a_record_may_have_a_field_for_errors() {
        for body in [
            r#"{"id": 1, "title": "7", "errors": [{"message": "a typo"}]}"#,
            r#"{"id": 1, "result": null, "error": "the job has failed"}"#,
            r#"{"data": {"error": "a typo"}, "errors": []}"#,
            r#"{"jsonrpc": "2.0", "id": 1, "result": 7, "error": null}"#,
            r#"{"errors": 3}"#,
        ] {
            assert!(!is_error("", "/title", body), "{body}");
        }
        assert!(!is_error("", "/error", r#"{"error": "7"}"#));
    }

    #[test]
    fn a_file_adds_forms_of_errors() {
        let text = r#"error-if = { "/ok" = false, "/code" = "*" }"#;
        for body in [r#"{"ok": false}"#, r#"{"code": 7}"#, r#"{"error": "timeout"}"#] {
            assert!(is_error(text, "/ok", body), "{body}");
        }
        assert!(!is_error(text, "/ok", r#"{"ok": true, "code": 0}"#));
    }
}

//! Recognises what the body of a reply says, whatever its status: an error, a refusal or a missing key.

use rashomon_core::Value;
use rashomon_user_text::fields::{Field, ProgramError, Table};
use serde_json::json;

use super::selector::Selector;

/// As a whole condition, this matches every value that is not empty. Within a string, it matches any text.
const ANY: &str = "*";

/// The selectors and values of a key such as `fail-if`. One match is enough.
#[derive(Clone, Debug)]
pub(super) struct Conditions {
    entries: Vec<(Selector, Value)>,
    /// The file, the line and the name of the key.
    pub(super) place: String,
}

impl Conditions {
    pub(super) fn read(table: &mut Table, key: &'static str) -> Result<Conditions, ProgramError> {
        let place = table.clone().take(key).map_or_default(|field| field.place());
        let entry = |field: &Field| Ok((Selector::read(field, &field.name)?, field.expected_json()?));
        Ok(Conditions { entries: table.entries(key)?.iter().map(entry).collect::<Result<_, _>>()?, place })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether a string for the whole body begins with this text.
    pub(super) fn begin_with(&self, text: &[u8]) -> bool {
        let whole = self.entries.iter().filter(|(selector, _)| selector.is_whole_body());
        let mut patterns = whole.filter_map(|(_, expected)| expected.as_str());
        !text.is_empty() && patterns.any(|pattern| pattern.as_bytes().starts_with(text))
    }

    /// Whether a body meets a condition. A string for the whole body is also compared with its text, which
    /// need not be JSON.
    pub(super) fn match_body(&self, body: &[u8]) -> bool {
        if self.is_empty() {
            return false;
        }
        let document = rashomon_core::json::parse(body).ok();
        self.entries.iter().any(|(selector, expected)| {
            let text = (selector.is_whole_body() && (expected != ANY || document.is_none()))
                .then(|| Value::from(String::from_utf8_lossy(body).trim()));
            let selected = document.iter().flat_map(|document| selector.all(document));
            selected.chain(&text).any(|found| is_match(found, expected))
        })
    }
}

fn is_match(found: &Value, expected: &Value) -> bool {
    match (found, expected) {
        _ if expected == ANY => !is_empty(found),
        (Value::String(text), Value::String(pattern))
            if let Some((start, rest)) = pattern.split_once(ANY) =>
        {
            let (middle, end) = rest.rsplit_once(ANY).unwrap_or(("", rest));
            let inner = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
            let mut parts = middle.split(ANY);
            inner
                .and_then(|inner| parts.try_fold(inner, |text, part| Some(text.split_once(part)?.1)))
                .is_some()
        }
        _ => found == expected,
    }
}

/// The rules that decide whether the body of a reply reports an error.
#[derive(Clone, Debug)]
pub(super) struct ErrorRules {
    /// Whether to recognise the common error formats: see [`error_field`].
    has_standard_forms: bool,
    /// The key `error-if`.
    pub(super) conditions: Conditions,
}

impl ErrorRules {
    pub(super) fn read(table: &mut Table) -> Result<ErrorRules, ProgramError> {
        let has_key = table.has("error-if");
        let conditions = Conditions::read(table, "error-if")?;
        Ok(ErrorRules { has_standard_forms: !has_key || !conditions.is_empty(), conditions })
    }

    /// Whether a body reports an error. A field that the request reads with one of its `selectors` counts as
    /// data, even if it is called `error`.
    pub(super) fn is_error<'a>(
        &self,
        body: &[u8],
        mut selectors: impl Iterator<Item = &'a Selector>,
    ) -> bool {
        if self.conditions.match_body(body) {
            return true;
        }
        if !self.has_standard_forms {
            return false;
        }
        let Ok(document) = rashomon_core::json::parse(body) else { return false };
        let Some(name) = error_field(&document) else { return false };
        let error = json!({name: document[name]});
        !selectors.any(|selector| selector.is_field() && selector.one(&error).is_some())
    }

    /// The fields that make a body look like an error, such as `"ok": false`. They may also be ordinary data.
    /// A body has none if one of the `selectors` finds a value, since that says what the reply means.
    ///
    /// The result has no digits, so that two messages are equal if only their keys or times differ.
    pub(super) fn sign<'a>(
        &self,
        body: &[u8],
        mut selectors: impl Iterator<Item = &'a Selector>,
    ) -> Option<String> {
        let document = rashomon_core::json::parse(body).ok().filter(|_| self.has_standard_forms)?;
        let is_sign = |(name, value): &(&String, &Value)| match name.to_ascii_lowercase().as_str() {
            "error" | "errors" | "err" => !is_empty(value),
            "ok" | "success" => **value == false,
            "status" | "result" => value.as_str().is_some_and(|text| {
                ["error", "fail", "failed", "failure"].iter().any(|word| text.eq_ignore_ascii_case(word))
            }),
            _ => false,
        };
        if document["ok"] == true || document["success"] == true {
            return None;
        }
        let signs = document.as_object()?.iter().filter(is_sign);
        let signs: Vec<String> = signs.map(|(name, value)| format!("{name}: {value}")).collect();
        let has_value = |selector: &Selector| selector.one(&document).is_some_and(|value| !value.is_null());
        (!signs.is_empty() && !selectors.any(|selector| selector.is_field() && has_value(selector)))
            .then(|| signs.join(", ").replace(char::is_numeric, ""))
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

pub(super) fn is_empty(value: &Value) -> bool {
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
    use rashomon_user_text::fields::Source;

    use super::*;
    use crate::client_keys::HTTP;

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
    fn a_condition_compares_numbers_by_their_magnitude() {
        for (rule, body) in
            [("0.0", "0"), ("0", "0.0"), ("0.0", "0.0"), ("'18446744073709551617'", "18446744073709551617")]
        {
            let rule = format!("error-if = {{ '/ok' = {rule} }}");
            assert!(is_error(&rule, "", &format!(r#"{{"ok": {body}}}"#)), "{rule}");
            assert!(!is_error(&rule, "", r#"{"ok": 18446744073709551618}"#), "{rule}");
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
    fn a_star_in_a_string_matches_any_text_and_a_body_need_not_be_json() {
        let text = r#"error-if = { "" = "not the leader*", "/state" = "*no*key" }"#;
        for body in ["not the leader\n", "not the leader, try n2", r#"{"state": "there is no such key"}"#] {
            assert!(is_error(text, "/value", body), "{body}");
        }
        for body in ["n1 is not the leader", r#"{"state": "key"}"#, r#"{"state": "no key left"}"#] {
            assert!(!is_error(text, "/value", body), "{body}");
        }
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

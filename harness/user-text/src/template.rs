//! Text with placeholders, such as `{ip}:8000`.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use rashomon_core::Value;
use rashomon_core::rpc::Body;

use crate::error::TemplateError;

/// A text with placeholders: a name in braces stands for a value. `{{` and `}}` stand for single braces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Template(pub(crate) Vec<Part>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Part {
    Text(String),
    Placeholder(String),
    /// A placeholder whose value depends on the node, and not on the request.
    OfNode(String),
}

impl Template {
    /// Parses a template. Returns an error for invalid braces.
    pub fn parse(text: &str) -> Result<Template, String> {
        let (mut parts, mut plain, mut rest) = (Vec::new(), String::new(), text);
        while let Some(at) = rest.find(['{', '}']) {
            plain.push_str(&rest[..at]);
            let brace = &rest[at..=at];
            rest = &rest[at + 1..];
            if let Some(after) = rest.strip_prefix(brace) {
                plain.push_str(brace);
                rest = after;
                continue;
            }
            let name = rest.split_once('}').filter(|(name, _)| brace == "{" && is_name(without_format(name)));
            let Some((name, after)) = name else {
                let shown =
                    crate::secrets::redact_part(text.as_bytes(), text.len() - rest.len() - 1..text.len());
                let shown = String::from_utf8_lossy(&shown);
                return Err(format!(
                    "`{shown:.20}` does not begin with a placeholder; write `{brace}{brace}` for a brace"
                ));
            };
            if !plain.is_empty() {
                parts.push(Part::Text(std::mem::take(&mut plain)));
            }
            parts.push(Part::Placeholder(without_format(name).to_owned()));
            // `{name:text}` gets an empty text after it. The placeholder is then not alone in its string, so
            // [`JsonTemplate`] expands it to a string.
            parts.extend((name != without_format(name)).then(|| Part::Text(String::new())));
            rest = after;
        }
        plain.push_str(rest);
        if !plain.is_empty() {
            parts.push(Part::Text(plain));
        }
        Ok(Template(parts))
    }

    /// A text without placeholders.
    pub fn literal(text: &str) -> Template {
        Template(vec![Part::Text(text.to_owned())])
    }

    /// The names of its placeholders.
    pub fn placeholders(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|part| match part {
            Part::Text(_) => None,
            Part::Placeholder(name) | Part::OfNode(name) => Some(name.as_str()),
        })
    }

    /// The placeholders that are fields of a request.
    pub fn fields(&self) -> impl Iterator<Item = &str> {
        self.0
            .iter()
            .filter_map(|part| if let Part::Placeholder(name) = part { Some(name.as_str()) } else { None })
    }

    /// Parses a text in which only known names are placeholders.
    pub fn parse_known(text: &str, is_known: &dyn Fn(&str) -> bool) -> Template {
        let mut pieces = text.split('{');
        let mut parts = vec![Part::Text(pieces.next().unwrap_or_default().to_owned())];
        for piece in pieces {
            match piece.split_once('}').filter(|(name, _)| is_name(name) && is_known(name)) {
                Some((name, rest)) => {
                    parts.extend([Part::Placeholder(name.to_owned()), Part::Text(rest.to_owned())]);
                }
                None => parts.push(Part::Text(format!("{{{piece}"))),
            }
        }
        parts.retain(|part| *part != Part::Text(String::new()));
        Template(parts)
    }

    /// Replaces each placeholder with its `value`.
    pub fn expand<T: AsRef<str>>(&self, mut value: impl FnMut(&str) -> T) -> String {
        self.0.iter().fold(String::new(), |text, part| match part {
            Part::Text(plain) => text + plain,
            Part::Placeholder(name) | Part::OfNode(name) => text + value(name).as_ref(),
        })
    }

    /// Expands the placeholders with the fields of a request.
    pub fn of_request(&self, request: &Body) -> String {
        self.expand(|name| plain(field(request, name)))
    }

    /// Expands the placeholders with the percent-encoded fields of a request.
    pub fn url_of_request(&self, request: &Body) -> String {
        self.expand(|name| escaped(&plain(field(request, name))))
    }
}

/// A JSON value with placeholders in its strings. A string that is nothing but one placeholder stands for the
/// JSON value itself, unless it has the form `{name:text}`.
#[derive(Clone, Debug, PartialEq)]
pub enum JsonTemplate {
    /// A value without placeholders.
    Fixed(Value),
    /// A string with placeholders.
    Text(Template),
    /// An array.
    List(Vec<JsonTemplate>),
    /// An object, whose keys may have placeholders too.
    Object(Vec<(Template, JsonTemplate)>),
}

impl JsonTemplate {
    /// All string templates in the value.
    pub fn templates(&self) -> Vec<&Template> {
        match self {
            JsonTemplate::Fixed(_) => Vec::new(),
            JsonTemplate::Text(text) => vec![text],
            JsonTemplate::List(list) => list.iter().flat_map(JsonTemplate::templates).collect(),
            JsonTemplate::Object(fields) => {
                fields.iter().flat_map(|(key, value)| std::iter::once(key).chain(value.templates())).collect()
            }
        }
    }

    /// The value, with the fields of a request in place of the placeholders.
    pub fn of_request(&self, request: &Body) -> Value {
        match self {
            JsonTemplate::Fixed(value) => value.clone(),
            JsonTemplate::Text(Template(parts)) if let [Part::Placeholder(name)] = parts.as_slice() => {
                field(request, name).clone()
            }
            JsonTemplate::Text(text) => text.of_request(request).into(),
            JsonTemplate::List(list) => list.iter().map(|value| value.of_request(request)).collect(),
            JsonTemplate::Object(fields) => fields
                .iter()
                .map(|(key, value)| (key.of_request(request), value.of_request(request)))
                .collect(),
        }
    }
}

/// Splits a command into words, as a shell does.
pub fn split_command(text: &str) -> Result<Vec<String>, TemplateError> {
    let words = shlex::split(text)
        .ok_or_else(|| TemplateError("a quote is not closed, or it ends with a backslash".to_owned()))?;
    if words.is_empty() { Err(TemplateError("it is empty".to_owned())) } else { Ok(words) }
}

/// The name in a placeholder such as `{value:text}`.
fn without_format(placeholder: &str) -> &str {
    placeholder.strip_suffix(":text").unwrap_or(placeholder)
}

fn is_name(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c))
}

fn field<'a>(request: &'a Body, name: &str) -> &'a Value {
    // Field names are validated against the workload before the run.
    request.get(name).unwrap_or(&Value::Null)
}

/// A value as text: a string without quotes, anything else as JSON.
pub fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// Percent-encodes every byte that is not unreserved in a URL.
pub fn escaped(text: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
    utf8_percent_encode(text, ESCAPED).to_string()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::shell::{join_command, quoted};
    use serde_json::json;

    use super::*;

    fn request() -> Body {
        let request = json!({"type": "write", "key": "a/b ü", "value": 3, "txn": [["r", "1", null]]});
        request.as_object().unwrap().clone()
    }

    #[test]
    fn placeholders_become_values() {
        let template = Template::parse("/kv/{key}?v={value}&b={{}}").unwrap();
        assert_eq!(template.placeholders().collect::<Vec<_>>(), ["key", "value"]);
        assert_eq!(template.of_request(&request()), "/kv/a/b ü?v=3&b={}");
        assert_eq!(template.url_of_request(&request()), "/kv/a%2Fb%20%C3%BC?v=3&b={}");
    }

    #[test]
    fn a_placeholder_alone_is_the_json_value_itself() {
        let json = |text| JsonTemplate::Text(Template::parse(text).unwrap()).of_request(&request());
        assert_eq!(json("{value}"), json!(3));
        assert_eq!(json("{txn}"), json!([["r", "1", null]]));
        assert_eq!(json("{value:text}"), json!("3"));
        assert_eq!(json("v{value}"), json!("v3"));
        assert_eq!(json(""), json!(""));
    }

    #[test]
    fn a_quoted_secret_is_still_redacted() {
        crate::secrets::hide("QUOTED", "it's $ecret");
        assert_eq!(crate::secrets::redact(&quoted("--key=it's $ecret")), "'--key={env.QUOTED}'");
    }

    proptest! {
        #[test]
        fn a_joined_command_splits_into_its_words(words in prop::collection::vec("[ -~\n]{0,6}", 1..4)) {
            prop_assert_eq!(split_command(&join_command(&words)).unwrap(), words);
        }
    }

    #[test]
    fn a_single_brace_is_an_error() {
        for text in ["{", "a}", "{key", "{ key }", "return {1, 2}", "{}", "{a{b}"] {
            assert!(Template::parse(text).unwrap_err().contains("for a brace"), "{text}");
        }
    }

    proptest! {
        #[test]
        fn no_text_panics(text in "[{}a-c'\"\\\\ é]{0,12}") {
            if let Ok(template) = Template::parse(&text) {
                template.expand(ToOwned::to_owned);
            }
        }
    }
}

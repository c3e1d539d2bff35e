//! Finds a value in a JSON reply.

use std::fmt;

use rashomon_core::Value;
use rashomon_user_text::fields::{Field, ProgramError};
use serde_json_path::JsonPath;

/// A JSON pointer (RFC 6901) or a JSONPath (RFC 9535). With a `?` at its end, the value may be missing.
#[derive(Clone, Debug)]
pub(super) struct Selector {
    text: String,
    path: Option<JsonPath>,
    /// Whether the path can match several values, and so selects a list.
    pub(super) is_list: bool,
    pub(super) is_optional: bool,
}

impl Selector {
    pub(super) fn read(field: &Field, written: &str) -> Result<Selector, ProgramError> {
        let text = written.trim_end_matches('?');
        if text.contains("{key}") {
            return Err(
                field.error("a selector has no placeholders; a JSONPath such as `$.data.*` matches any key")
            );
        }
        let path = match text.chars().next() {
            None | Some('/') => None,
            // The parser needs exponential time for nested filters.
            Some('$') if text.matches('?').count() > 4 || text.matches('(').count() > 8 => {
                return Err(field.error("a JSONPath can have at most 4 filters and 8 pairs of parentheses"));
            }
            Some('$') => Some(
                JsonPath::parse(text)
                    .map_err(|error| field.error(format!("`{text}` is not a JSONPath: {error}")))?,
            ),
            Some(_) => {
                return Err(field.error(format!("`{text}` is not a JSON pointer; perhaps it is `/{text}`")));
            }
        };
        // RFC 9535 allows a path in a comparison only if it selects at most one value (section 2.3.5.1). So
        // parsing a comparison shows whether this path selects a list.
        let is_list = path.is_some() && JsonPath::parse(&format!("$[?{text}==0]")).is_err();
        Ok(Selector { text: text.to_owned(), path, is_list, is_optional: text != written })
    }

    /// All matches.
    pub(super) fn all<'a>(&self, document: &'a Value) -> Vec<&'a Value> {
        match &self.path {
            Some(path) => path.query(document).all(),
            None => document.pointer(&self.text).into_iter().collect(),
        }
    }

    /// The only match, or a list if there are several.
    pub(super) fn one(&self, document: &Value) -> Option<Value> {
        match self.all(document)[..] {
            [] => None,
            [value] => Some(value.clone()),
            ref several => Some(several.iter().copied().cloned().collect()),
        }
    }

    /// Whether it names one place inside the body.
    pub(super) fn is_field(&self) -> bool {
        !self.is_whole_body() && !self.is_list
    }

    pub(super) fn is_whole_body(&self) -> bool {
        self.text.is_empty()
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

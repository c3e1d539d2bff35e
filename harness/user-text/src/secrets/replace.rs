//! Replaces secrets in text, in values and in files.

use std::borrow::Cow;
use std::ops::Range;

use rashomon_core::Value;

use super::matcher::{Reach, Span, joined};
use super::registry::registry;
use super::{revealed, tokens, variables};

/// Stands for a credential that has no variable. It is one word, so that a user's pattern such as `\w+` still
/// matches it.
pub(super) const REDACTED: &str = "REDACTED";

/// What a text is used for.
#[derive(Clone, Copy)]
enum Usage {
    /// People read it, so it also loses what only may be a secret.
    Log,
    /// Programs or checkers read it, so it loses only the known secrets.
    Data,
}

/// Calls `then` with the secrets in a text.
fn with_spans<T>(text: &[u8], usage: Usage, then: impl FnOnce(&[Span<'_>]) -> T) -> T {
    let registry = registry();
    let mut spans = registry.matchers().text.find(text);
    spans.extend(tokens::find(text));
    let span =
        |found: revealed::Credential| Span { range: found.range, placeholder: REDACTED, reach: Reach::Logs };
    match usage {
        Usage::Log => spans.extend(revealed::find(text).into_iter().map(span)),
        Usage::Data => spans.retain(|span| span.reach != Reach::Logs),
    }
    then(&joined(spans))
}

/// A part of a text, with a placeholder for each span that reaches into that part.
fn replaced(text: &[u8], part: Range<usize>, spans: &[Span<'_>]) -> Vec<u8> {
    let (mut result, mut copied) = (Vec::with_capacity(part.len()), part.start);
    for Span { range, placeholder, .. } in spans {
        if range.end > part.start && range.start < part.end {
            result.extend_from_slice(&text[copied..range.start.max(copied)]);
            result.extend_from_slice(placeholder.as_bytes());
            copied = range.end.min(part.end);
        }
    }
    result.extend_from_slice(&text[copied..part.end]);
    result
}

fn replaced_text(text: &str, spans: &[Span<'_>]) -> String {
    String::from_utf8(replaced(text.as_bytes(), 0..text.len(), spans))
        .expect("spans consist of whole characters")
}

/// Like [`redact`], for a part of a text. A secret is found even if the part has only a piece of it.
pub fn redact_part(text: &[u8], part: Range<usize>) -> Vec<u8> {
    with_spans(text, Usage::Log, |spans| replaced(text, part, spans))
}

/// Replaces the known secrets in a message or a log, and the credentials that the text itself reveals.
pub fn redact(text: &str) -> String {
    with_spans(text.as_bytes(), Usage::Log, |spans| replaced_text(text, spans))
}

/// Replaces only the known secrets. This is for data and commands, whose other values must stay as they are.
pub fn redact_known(text: &str) -> String {
    with_spans(text.as_bytes(), Usage::Data, |spans| replaced_text(text, spans))
}

/// Like [`redact_known`], for the copy of a system file. Another machine needs the
/// [`variables`](super::variables()) of its placeholders.
pub fn redact_copy(text: &str) -> String {
    let copy = redact_known(text);
    variables::require_new(text, &copy);
    copy
}

/// Replaces the secrets in a whole result file.
///
/// Checkers and replays must still be able to read the file. So this function skips secrets that could match
/// the file's own syntax, words or paths. It also skips the tokens of logins: they share a placeholder, which
/// would make different values in a history equal.
pub fn redact_file(text: &str) -> Cow<'_, str> {
    let registry = registry();
    let spans = joined(registry.matchers().files.find(text.as_bytes()));
    if spans.is_empty() { Cow::Borrowed(text) } else { replaced_text(text, &spans).into() }
}

/// Redacts every string in a value.
pub fn redact_json(value: &mut Value) {
    match value {
        Value::String(text) => *text = redact(text),
        Value::Array(list) => list.iter_mut().for_each(redact_json),
        Value::Object(fields) => fields.values_mut().for_each(redact_json),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The known secrets in a text, except for passwords such as `test`.
fn ranges(bytes: &[u8]) -> Vec<Range<usize>> {
    with_spans(bytes, Usage::Data, |spans| {
        spans.iter().filter(|span| span.reach >= Reach::Text).map(|span| span.range.clone()).collect()
    })
}

/// Where the first known secret begins. Passwords such as `test` do not count.
pub fn first_secret(bytes: &[u8]) -> Option<usize> {
    ranges(bytes).first().map(|range| range.start)
}

/// Whether a text has a [`first_secret`].
pub fn contains_secret(text: &str) -> bool {
    first_secret(text.as_bytes()).is_some()
}

/// Overwrites each secret in a binary file with `*`, which keeps all offsets. Returns whether it found any.
pub fn mask(bytes: &mut [u8]) -> bool {
    let ranges = ranges(bytes);
    for range in &ranges {
        bytes[range.clone()].fill(b'*');
    }
    !ranges.is_empty()
}

//! The tokens and cookies that logins return while nodes run.
//!
//! They are not in the registry, since a new cookie with each reply would rebuild its matcher each time.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{PoisonError, RwLock};

use memchr::memmem::Finder;

use super::matcher::{Reach, Span};
use super::{MIN_LENGTH, encodings};

/// The placeholder of the token of a login.
pub const HIDDEN_TOKEN: &str = "{login.token}";
/// The placeholder of the cookies of a login.
pub const HIDDEN_COOKIE: &str = "{login.cookie}";

/// Maximum number of token encodings that are remembered per source. The limit is needed because a server may
/// send a new cookie with each reply.
const MAX_TOKENS: usize = 500;
const MAX_SOURCES: usize = 20;

/// The encodings of tokens by source, oldest first. `None` unless a system file has a login.
static TOKENS: RwLock<Option<BTreeMap<String, VecDeque<Token>>>> = RwLock::new(None);

struct Token {
    finder: Finder<'static>,
    placeholder: &'static str,
}

/// Announces that logins will add secrets while nodes run.
pub fn expect_tokens() {
    TOKENS.write().unwrap_or_else(PoisonError::into_inner).get_or_insert_default();
}

/// Whether secrets may be added while nodes run.
pub fn has_tokens() -> bool {
    TOKENS.read().unwrap_or_else(PoisonError::into_inner).is_some()
}

/// Registers a token or a cookie as a secret. If there are too many, only the oldest tokens of the same
/// `source` are forgotten, such as earlier values of the same cookie.
pub fn hide_token(placeholder: &'static str, source: &str, value: &str) {
    let mut all = TOKENS.write().unwrap_or_else(PoisonError::into_inner);
    let all = all.get_or_insert_default();
    let source = if all.len() < MAX_SOURCES || all.contains_key(source) { source } else { placeholder };
    for form in [value.to_owned()].into_iter().chain(encodings::escaped_forms(value)) {
        let is_known = all.values().flatten().any(|token| token.finder.needle() == form.as_bytes());
        if form.len() >= MIN_LENGTH && !is_known {
            let tokens = all.entry(source.to_owned()).or_default();
            tokens.push_back(Token { finder: Finder::new(&form).into_owned(), placeholder });
            tokens.drain(..tokens.len().saturating_sub(MAX_TOKENS));
        }
    }
}

/// The occurrences of tokens in a text.
pub(super) fn find(text: &[u8]) -> Vec<Span<'static>> {
    let all = TOKENS.read().unwrap_or_else(PoisonError::into_inner);
    let mut spans = Vec::new();
    for Token { finder, placeholder } in all.iter().flat_map(BTreeMap::values).flatten() {
        let span =
            |start| Span { range: start..start + finder.needle().len(), placeholder, reach: Reach::Text };
        spans.extend(finder.find_iter(text).map(span));
    }
    spans
}

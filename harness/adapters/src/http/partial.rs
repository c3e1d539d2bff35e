//! Recognises a reply that has only a part of its answer: it broke off, or it is one page of a list.

use std::sync::LazyLock;

use hyper::StatusCode;
use hyper::header::{CONTENT_RANGE, LINK};
use rashomon_core::Value;
use regex_lite::Regex;
use serde::de::IgnoredAny;

use super::body::is_empty;
use super::config::{HttpClient, HttpRequest};
use super::reply::HttpReply;
use crate::SharedState;
use crate::shared_state::Seen;

/// The names of fields that announce a further page, in lower case and without punctuation.
const NEXT_PAGE: [&str; 12] = [
    "next",
    "nextpage",
    "nextpagetoken",
    "nextpageurl",
    "nexturl",
    "nextlink",
    "odatanextlink",
    "nextcursor",
    "nexttoken",
    "hasmore",
    "hasnext",
    "hasnextpage",
];

impl HttpReply<'_> {
    /// Whether the body may be the beginning of a refusal or an error. A body that ends with its connection
    /// looks the same after a kill (RFC 9112, section 6.3), so only its content can show that.
    pub(super) fn may_be_cut(
        &self,
        expressed: &HttpRequest,
        client: &HttpClient,
        shared: &SharedState,
    ) -> bool {
        if self.is_framed {
            return false;
        }
        let body = self.body.trim_ascii();
        let is_open_json = matches!(body.first(), Some(b'{' | b'[' | b'"'))
            && serde_json::from_slice::<IgnoredAny>(body).is_err_and(|error| error.is_eof());
        if is_open_json || client.refusals().any(|conditions| conditions.begin_with(body)) {
            return true;
        }
        // Many servers answer a success with nothing but their headers.
        let usual = Seen::Body(expressed.known.reply.clone(), self.status.as_u16());
        client.refusals().next().is_some() && shared.has_seen(usual, !body.is_empty()) && body.is_empty()
    }

    /// What says that a list in the body goes on elsewhere, if anything does.
    ///
    /// Clients fetch no further page. Other clients write between two pages, so a correct program could show
    /// an element twice or not at all.
    pub(super) fn sign_of_more(&self, document: &Value) -> Option<String> {
        static NEXT: LazyLock<Regex> = LazyLock::new(|| {
            Regex::new(r#"(?i);\s*rel\s*=\s*("([^"]*\s)?)?next([\s",;]|$)"#).expect("the pattern is valid")
        });
        let values = |name| self.headers.get_all(name).into_iter().filter_map(|value| value.to_str().ok());
        if values(LINK).any(|links| NEXT.is_match(links)) {
            return Some("a `Link` to the next page".to_owned());
        }
        if let Some(name) = next_page_field(document) {
            return Some(format!("the field `{name}`"));
        }
        match values(CONTENT_RANGE).find_map(|range| Some((range, is_whole(range)?))) {
            Some((_, true)) => None,
            Some((range, false)) => Some(format!("`Content-Range: {range}`")),
            None => (self.status == StatusCode::PARTIAL_CONTENT).then(|| "status 206".to_owned()),
        }
    }
}

/// The field that announces a further page. The elements of lists are data, and are not searched.
fn next_page_field(document: &Value) -> Option<&str> {
    document.as_object()?.iter().find_map(|(name, value)| {
        let plain = name.replace(|letter: char| !letter.is_alphanumeric(), "").to_lowercase();
        // A number in `next` may be the id of the next element.
        let is_id = plain == "next" && value.is_number();
        if NEXT_PAGE.contains(&plain.as_str()) && !is_empty(value) && !is_id {
            return Some(name.as_str());
        }
        next_page_field(value)
    })
}

/// Whether a range such as `items 0-19/45` covers its total. `None` if it has no total.
fn is_whole(range: &str) -> Option<bool> {
    let (span, total) = range.rsplit([' ', '=']).next()?.split_once('/')?;
    let (first, last) = span.split_once('-')?;
    let number = |text: &str| text.parse::<u64>().ok();
    Some(number(last)?.checked_sub(number(first)?)? >= number(total)?.saturating_sub(1))
}

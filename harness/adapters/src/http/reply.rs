//! Decides from an HTTP reply whether a request succeeded, failed, or has an unknown outcome.

use std::fmt;
use std::mem::discriminant;

use hyper::{HeaderMap, StatusCode};
use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{ErrorCode, MISSING, PENDING, RAW_REPLY, RpcError};
use rashomon_user_text::beginning;

use super::coding::unknown_coding;
use super::config::{HttpClient, HttpRequest};
use super::selector::Selector;
use crate::reply::{success, without_text, wrong_file};
use crate::shared_state::Seen;
use crate::{ReplyLimit, SharedState};

/// The reply field that identifies a delivery from a queue. Clients send its value back unchanged. The field
/// is missing if the queue is empty.
pub(super) const RECEIPT: &str = "receipt";

/// The reply of a node.
pub(super) struct HttpReply<'a> {
    /// The method and the path of the request.
    pub(super) request: &'a str,
    pub(super) status: StatusCode,
    pub(super) headers: &'a HeaderMap,
    pub(super) body: &'a [u8],
    /// Whether the body is known to be complete.
    pub(super) is_framed: bool,
}

impl fmt::Display for HttpReply<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (request, body) = (rashomon_user_text::secrets::redact(self.request), beginning(self.body));
        write!(f, "{request}: status {}: {}", self.status.as_u16(), body.trim_end().replace("\r\n", "\n"))
    }
}

impl HttpReply<'_> {
    /// Whether the body reports an error although the status reports success.
    fn has_error_body(&self, expressed: &HttpRequest, client: &HttpClient) -> bool {
        self.status.is_success() && client.errors.is_error(self.body, expressed.selectors())
    }

    /// Whether the body of a success looks like an error, in a way that no reply of the warm-up did.
    fn is_unusual(&self, expressed: &HttpRequest, client: &HttpClient, shared: &SharedState) -> bool {
        // A custom workload may send requests that a correct program refuses at any time.
        self.status.is_success()
            && !expressed.known.is_open
            && (client.errors.sign(self.body, expressed.selectors()))
                .is_some_and(|sign| !shared.is_usual(Seen::Sign(expressed.known.reply.clone(), sign)))
    }

    /// The status for `any-status`. An error in the body counts as a client error, since a working GraphQL
    /// server may answer every `GET /` with one.
    pub(super) fn effective_status(&self, expressed: &HttpRequest, client: &HttpClient) -> StatusCode {
        if self.has_error_body(expressed, client) { StatusCode::BAD_REQUEST } else { self.status }
    }

    /// Converts the reply into the result of the attempt.
    pub(super) fn classify(
        &self,
        expressed: &HttpRequest,
        client: &HttpClient,
        shared: &SharedState,
    ) -> Result<Attempt, Attempt> {
        let HttpRequest { expect, eventually, known, fields, place, .. } = expressed;
        let status = self.status.as_u16();
        let reply = |name: &str, value: Value| Ok(success(&known.reply, [(name.to_owned(), value)]));
        let reads_value = expressed.reads_value();
        let deletes = expressed.is_built_in("delete_ok") && fields.is_empty();
        // Before the first success of a delete, a wrong path would look like a key that does not exist.
        let trusts_absence = deletes && shared.has_accepted("delete");
        let conflict = || Ok(Attempt::Error(RpcError::new(ErrorCode::TxnConflict, self.with_place(place))));
        let missing = |place: &str| {
            if expressed.is_fetch() {
                return reply(MISSING, self.with_place(place).into());
            }
            let raw = (!known.is_open).then(|| (RAW_REPLY.to_owned(), self.with_place(place).into()));
            Ok(success(&known.reply, [("value".to_owned(), Value::Null)].into_iter().chain(raw)))
        };
        if (reads_value || expressed.is_fetch()) && client.missing_if.match_body(self.body) {
            return missing(&client.missing_if.place);
        }
        if trusts_absence && client.missing_if.match_body(self.body) {
            return reply(RAW_REPLY, self.with_place(&client.missing_if.place).into());
        }
        if client.fail_if.match_body(self.body) {
            let text = self.with_place(&client.fail_if.place);
            return Ok(Attempt::Error(RpcError::new(ErrorCode::TemporarilyUnavailable, text)));
        }
        // The request was not carried out (RFC 9110, section 13.1.1).
        if status == 412 && client.has_versions && known.reply == "cas_ok" {
            return conflict();
        }
        if client.fail.contains(&status) {
            let code = match status {
                // Another node may serve the request.
                300..400 | 421 | 429 | 503 => ErrorCode::TemporarilyUnavailable,
                409 | 412 => ErrorCode::TxnConflict,
                _ => ErrorCode::Abort,
            };
            return Ok(Attempt::Error(RpcError::new(code, self.with_place(&client.fail_place))));
        }
        if self.has_error_body(expressed, client) {
            // The error may have occurred after the request took effect.
            return Err(self.to_string().into());
        }
        if self.is_unusual(expressed, client, shared) {
            let reason = "it looks like an error, unlike the replies before the first fault";
            return Err(format!("{self}; {reason}; see {place}").into());
        }
        if matches!(status, 200..300 | 404 | 410) && self.may_be_cut(expressed, client, shared) {
            return Err(self.cut());
        }
        match status {
            202 if expressed.is_fetch() => return reply(PENDING, self.line().into()),
            204 | 404 | 410 if expressed.is_fetch() => return reply(MISSING, self.line().into()),
            204 | 404 if reads_value => return missing(place),
            404 | 410 if trusts_absence => return reply(RAW_REPLY, self.with_place(place).into()),
            // The key does not exist, or the path is wrong. Either way the request has had no effect. A
            // missing key goes before a failed precondition (RFC 9110, section 13.2.1).
            404 | 410 if deletes || expressed.is_built_in("cas_ok") => return conflict(),
            // The request was not carried out (RFC 6585, section 3).
            428 if !known.is_open => {
                let reason = "the server accepts this request only with a condition such as `If-Match`, \
                              and only `cas` can send a `{version}`";
                let text = format!("{}; {reason}; see {place}", self.line());
                return Ok(Attempt::Error(RpcError::new(ErrorCode::Abort, text)));
            }
            200..300 => {}
            _ => return Err(self.to_string().into()),
        }
        if expect.is_empty() && eventually.is_empty() && fields.is_empty() {
            // A body that cannot be read may be a refusal.
            let obstacle = client.refusals().next().and_then(|_| self.obstacle(expressed));
            return obstacle.map_or_else(|| Ok(success(&known.reply, [])), Err);
        }
        let document = self.document(expressed)?;
        let advice = if reads_value { "; `missing-if` and `fail-if` can say what that means" } else { "" };
        let difference = self.mismatch(expect, &document)?.map(|text| format!("{text}; see {place}{advice}"));
        if let Some(attempt) = shared.mismatch(known, difference) {
            return Ok(attempt);
        }
        // For a missing record, many frameworks return `null` with status 200.
        if expressed.is_fetch() && document.is_null() {
            return reply(MISSING, self.line().into());
        }
        for (selector, expected) in eventually {
            let found = selector.one(&document).or(selector.is_optional.then_some(Value::Null));
            let Some(found) = found else { return reply(MISSING, self.lacks(selector).into()) };
            if found != *expected {
                let found = beginning(found.to_string().as_bytes());
                return reply(PENDING, format!("`{selector}` is {found} and not {expected}").into());
            }
        }
        if fields.is_empty() && !eventually.is_empty() {
            return reply("done", true.into());
        }
        Ok(success(&known.reply, self.fields(expressed, client, &document)?))
    }

    /// The reply in one line, for a history.
    fn line(&self) -> String {
        self.to_string().split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// The reply in one line, with the key of the system file that gives it its meaning.
    fn with_place(&self, place: &str) -> String {
        format!("{}; see {place}", self.line())
    }

    fn lacks(&self, selector: &Selector) -> String {
        format!("no `{selector}` in the reply: {}", self.line())
    }

    fn cut(&self) -> Attempt {
        format!("connection lost in the middle of a reply: {self}").into()
    }

    /// Why the harness cannot read a body that may well be right.
    fn obstacle(&self, expressed: &HttpRequest) -> Option<Attempt> {
        // Some servers name a character set as their `Content-Encoding`.
        if rashomon_core::json::parse(self.body).is_ok() {
            return None;
        }
        let Some(coding) = unknown_coding(self.headers).filter(|_| !self.body.is_empty()) else {
            return ReplyLimit::of_json(self.body).map(Attempt::from);
        };
        let reason = format!(
            "the reply has `Content-Encoding: {coding}`, and clients read only gzip and deflate. Set \
             `Accept-Encoding` to \"gzip\" in `headers`"
        );
        Some(wrong_file(&expressed.place, &reason))
    }

    fn document(&self, expressed: &HttpRequest) -> Result<Value, Attempt> {
        rashomon_core::json::parse(self.body).or_else(|error| {
            if let Some(obstacle) = self.obstacle(expressed) {
                return Err(obstacle);
            }
            // A store of plain text returns the padded values of `value-size` without quotes, which is not
            // valid JSON.
            let plain = String::from_utf8_lossy(self.body);
            let is_whole = expressed.fields.values().map(Selector::is_whole_body).eq([true]);
            let is_plain = !expressed.is_verbatim() && plain.starts_with('v') && is_whole;
            let size = crate::value_size::parse_header(&plain).filter(|_| is_plain).map(|(_, size)| size);
            if !self.is_framed
                && (error.is_eof() || is_plain && size.is_none_or(|size| self.body.len() < size))
            {
                return Err(self.cut());
            }
            size.map(|_| plain.trim_end_matches(['\r', '\n']).into())
                .ok_or_else(|| Attempt::Malformed(format!("the reply is not JSON: {self}")))
        })
    }

    /// An error message for the first required selector of `expect` that matches nothing in a successful
    /// reply.
    pub(super) fn unmatched(&self, expect: &[(Selector, Value)]) -> Option<String> {
        let document = rashomon_core::json::parse(self.body).ok().filter(|_| self.status.is_success())?;
        let is_missing = |selector: &&Selector| !selector.is_optional && selector.all(&document).is_empty();
        expect.iter().map(|(selector, _)| selector).find(is_missing).map(|selector| self.lacks(selector))
    }

    /// Describes the first value that is not the expected one.
    pub(super) fn mismatch(
        &self,
        expect: &[(Selector, Value)],
        document: &Value,
    ) -> Result<Option<String>, Attempt> {
        let mut mismatch = None;
        for (selector, expected) in expect {
            match &selector.one(document).unwrap_or_default() {
                found if found == expected => {}
                found
                    if discriminant(found) == discriminant(expected)
                        || found.is_null() && selector.is_optional =>
                {
                    mismatch.get_or_insert_with(|| {
                        format!("`{selector}` is not {expected} in {}", beginning(self.body))
                    });
                }
                // A reply of another shape may report an error, such as a timeout after the request took
                // effect.
                _ => return Err(format!("`{selector}` is missing or has an unexpected type: {self}").into()),
            }
        }
        Ok(mismatch)
    }

    fn fields(
        &self,
        expressed: &HttpRequest,
        client: &HttpClient,
        document: &Value,
    ) -> Result<Vec<(String, Value)>, Attempt> {
        let mut fields = Vec::new();
        for (name, selector) in &expressed.fields {
            let mut found = selector.one(document);
            if found.is_none() && name == "value" && !expressed.known.is_open {
                fields.push((MISSING.to_owned(), self.lacks(selector).into()));
                fields.push((RAW_REPLY.to_owned(), self.with_place(&expressed.place).into()));
            }
            if selector.is_list && (expressed.is_verbatim() || expressed.known.lists.contains(name)) {
                found = Some(selector.all(document).into_iter().cloned().collect());
            }
            // A search in one page is conclusive only if it has found its value.
            let needs_all = found.as_ref().map_or(selector.is_list, Value::is_array);
            if needs_all
                && name == "value"
                && !expressed.known.is_open
                && let Some(sign) = self.sign_of_more(document)
            {
                let reason = format!(
                    "the reply is only a part of the list, since it has {sign}. Ask for the whole list in one \
                     request, for example with a larger page size\nreply:   {}",
                    self.line()
                );
                return Err(wrong_file(&expressed.place, &reason));
            }
            let value = match found {
                // These values are not parsed as JSON, which would turn an id such as "12e4" into a number.
                Some(value)
                    if expressed.is_verbatim()
                        || name == RECEIPT
                        || name == "id" && expressed.known.reply == "create_ok" =>
                {
                    value
                }
                Some(value) => without_text(client.without_affixes(value)),
                None if selector.is_optional || selector.is_list || name == RECEIPT => Value::Null,
                None => return Err(Attempt::Malformed(self.lacks(selector))),
            };
            fields.push((name.clone(), value));
        }
        Ok(fields)
    }
}

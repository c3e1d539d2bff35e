//! Explains the replies that point to a mistake in the system file.
//!
//! The rehearsal of a built-in workload shows the reason of a request that never succeeds, so most advice
//! is added to that reason. Only what no rehearsal can explain is counted as a *rejection*, which ends the
//! run if it lasts: see [`SharedState::constant_rejection`](crate::SharedState::constant_rejection).

use std::time::Instant;

use hyper::StatusCode;
use hyper::header::HeaderValue;
use rashomon_core::Value;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::{ErrorCode, RpcError};

use super::Http;
use super::config::HttpRequest;
use super::login::LOGIN;
use super::reply::HttpReply;
use crate::transcript;

const LOGIN_ADVICE: &str = "A `login` in [client.http] can get a token or a cookie";
/// RFC 9110, section 13.1.1.
const WEAK_TAG: &str = "The `ETag` is weak, and `If-Match` never matches a weak one. A `cas` needs a strong \
                        `ETag`, or a version in the body";

impl Http {
    /// Adds the likely cause to the error of a request that has never succeeded. `if_match` is the header
    /// that the request had.
    pub(super) fn explain(
        &self,
        kind: &str,
        if_match: Option<&HeaderValue>,
        reply: &HttpReply<'_>,
        result: &mut Result<Attempt, Attempt>,
    ) {
        let advice = match reply.status.as_u16() {
            401 | 403 if self.session.is_none() => LOGIN_ADVICE,
            412 if if_match.is_some_and(|tag| tag.as_bytes().starts_with(b"W/")) => WEAK_TAG,
            _ => return,
        };
        if let Ok(Attempt::Error(RpcError { text, .. })) | Err(Attempt::Indeterminate(text)) = result
            && !self.shared.has_accepted(kind)
        {
            *text = format!("{}. {advice}", text.trim_end());
        }
    }

    /// Records whether the server has accepted or rejected this type of request.
    pub(super) fn record_acceptance(
        &self,
        kind: &str,
        expressed: &HttpRequest,
        reply: &HttpReply<'_>,
        result: &Result<Attempt, Attempt>,
    ) {
        let status = reply.status.as_u16();
        let is_listed = self.client.fail.contains(&status);
        let is_login = kind == LOGIN && self.session.is_some();
        let is_custom = expressed.known.is_open;
        if self.client.fail.contains(&404) && expressed.reads_value() && !expressed.is_fetch() && !is_custom {
            self.record_absence(kind, reply, result);
        }
        let error = match result {
            Ok(Attempt::Reply(_) | Attempt::Error(RpcError { code: ErrorCode::PreconditionFailed, .. })) => {
                return self.shared.accept(kind, self.address);
            }
            Ok(error) | Err(error) => error,
        };
        if !is_listed && matches!(status, 400 | 401 | 403 | 405 | 415 | 422 | 428) {
            transcript::rejected();
        }
        let with_place = |reason: &dyn std::fmt::Display| format!("{}: {reason}", expressed.place);
        let text = match status {
            ..400 | 401 if is_login => with_place(error),
            400 | 403 | 405 | 415 | 422 if is_login && !is_listed => with_place(error),
            // A custom workload may send requests that a correct program always refuses in another way.
            401 if is_custom && !is_listed => with_place(error),
            _ if is_custom => {
                let Some(reason) = reply.unmatched(&expressed.expect) else { return };
                with_place(&reason)
            }
            // Other nodes may serve the request, so that the rehearsal passes.
            301..=303 | 307 | 308 if !is_listed => {
                let text = format!(
                    "{}\nClients follow no redirect. If the request had no effect, add {status} to `fail` in \
                     [client.http], and they ask the next node.",
                    with_place(reply)
                );
                self.shared.redirect(kind, self.address, text.clone());
                text
            }
            _ => return,
        };
        self.shared.reject(kind, text, Instant::now());
    }

    /// Records whether a read can show that a key does not exist, although 404 means a failure.
    fn record_absence(&self, kind: &str, reply: &HttpReply<'_>, result: &Result<Attempt, Attempt>) {
        let kind = format!("{kind} of a missing key");
        let is_nothing = |value: &Value| value.is_null() || value.as_array().is_some_and(Vec::is_empty);
        if matches!(result, Ok(Attempt::Reply(body)) if body.get("value").is_none_or(is_nothing)) {
            self.shared.accept(&kind, self.address);
        } else if reply.status == StatusCode::NOT_FOUND {
            let advice = "Remove 404 from `fail`. A `cas` and a `delete` do not need it.";
            self.shared.reject(
                &kind,
                format!("{}: {reply}\n{advice}", self.client.fail_place),
                Instant::now(),
            );
        }
    }
}

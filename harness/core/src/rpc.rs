//! Requests and replies between clients and nodes: JSON with Maelstrom's conventions.
//!
//! Each is one JSON object with a `type`. A request has a number, `msg_id`, which its reply repeats as
//! `in_reply_to`. A request may also have `session` and `sequence`, which are the same for every attempt of
//! one op. A system that remembers the last reply of each session can answer a repeated request without
//! executing it twice.

use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use thiserror::Error;

use crate::ParseError;

/// A request or reply: a JSON object.
pub type Body = Map<String, Value>;

/// An optional field of a reply to a read that found nothing. Its text shows what the system answered.
pub const MISSING: &str = "missing";
/// An optional field of a reply to a read that found nothing. Its text shows what the program answered, and
/// which key of the system file has made `null` of that.
pub const RAW_REPLY: &str = "raw-reply";
/// An optional field of a reply about a job that has not finished. Its text shows the state of the job.
pub const PENDING: &str = "pending";

/// Parses a string as JSON if possible, and likewise the strings in a list. Many programs store everything as
/// text, so 3 comes back as `"3"`.
pub fn without_text(value: Value) -> Value {
    let parsed = |value| match value {
        Value::String(text) => crate::json::parse(&text).unwrap_or(Value::String(text)),
        other => other,
    };
    match parsed(value) {
        Value::Array(list) => list.into_iter().map(parsed).collect(),
        other => other,
    }
}

/// A request or reply in one short line: `write (key: "x", value: 1)`.
pub fn summary(body: &Body) -> String {
    crate::plain_debug(&fmt::from_fn(|f| {
        f.write_str(body.get("type").and_then(Value::as_str).unwrap_or_default())?;
        let mut is_first = true;
        for (name, value) in body {
            if !["type", "msg_id", "in_reply_to"].contains(&name.as_str()) {
                write!(f, "{}{name}: {value}", if is_first { " (" } else { ", " })?;
                is_first = false;
            }
        }
        f.write_str(if is_first { "" } else { ")" })
    }))
}

/// An example of a request and of the reply when it succeeds, both as JSON.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct RequestExample<'a> {
    /// The request, without `msg_id`, `session` and `sequence`.
    pub request: &'a str,
    /// The reply, without `in_reply_to`.
    pub reply: &'a str,
}

impl RequestExample<'static> {
    /// The request that deletes a register. Only a system that opts in gets it.
    pub const DELETE: RequestExample<'static> =
        RequestExample { request: r#"{"type":"delete","key":"0"}"#, reply: r#"{"type":"delete_ok"}"# };
}

/// Maelstrom's error codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum ErrorCode {
    /// The request took too long.
    Timeout,
    /// The request was sent to a node that does not exist.
    NodeNotFound,
    /// The node does not support this type of request.
    NotSupported,
    /// The node cannot serve the request now, and has not started it.
    TemporarilyUnavailable,
    /// The request is invalid.
    MalformedRequest,
    /// An error after which the request may or may not have been executed.
    Crash,
    /// The request was aborted and has no effect.
    Abort,
    /// The key does not exist.
    KeyDoesNotExist,
    /// The key exists already.
    KeyAlreadyExists,
    /// A compare-and-set found another value.
    PreconditionFailed,
    /// A transaction had a conflict and has no effect.
    TxnConflict,
    /// A code of the system itself (1000 and above), or an unknown one.
    Custom(u32),
}

/// What an error means for the op.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// The request was not started. Another node may accept it.
    NotStarted,
    /// The request was not started, and no other node would accept it.
    Rejected,
    /// The request was executed, and the error is its result. It has no effect, now or later.
    Answered,
    /// The request may have an effect, now or later.
    Indeterminate,
}

impl ErrorCode {
    const NAMED: [(u32, ErrorCode); 11] = [
        (0, ErrorCode::Timeout),
        (1, ErrorCode::NodeNotFound),
        (10, ErrorCode::NotSupported),
        (11, ErrorCode::TemporarilyUnavailable),
        (12, ErrorCode::MalformedRequest),
        (13, ErrorCode::Crash),
        (14, ErrorCode::Abort),
        (20, ErrorCode::KeyDoesNotExist),
        (21, ErrorCode::KeyAlreadyExists),
        (22, ErrorCode::PreconditionFailed),
        (30, ErrorCode::TxnConflict),
    ];

    /// The numeric code.
    pub fn code(self) -> u32 {
        match self {
            ErrorCode::Custom(code) => code,
            named => ErrorCode::NAMED
                .iter()
                .find_map(|(code, name)| (*name == named).then_some(*code))
                .expect("every named code is in the table"),
        }
    }

    /// What the error means for the op.
    #[doc(hidden)]
    pub fn meaning(self) -> Meaning {
        match self {
            ErrorCode::Timeout | ErrorCode::Crash | ErrorCode::Custom(_) => Meaning::Indeterminate,
            ErrorCode::NodeNotFound | ErrorCode::TemporarilyUnavailable => Meaning::NotStarted,
            ErrorCode::NotSupported | ErrorCode::MalformedRequest => Meaning::Rejected,
            ErrorCode::Abort
            | ErrorCode::KeyDoesNotExist
            | ErrorCode::KeyAlreadyExists
            | ErrorCode::PreconditionFailed
            | ErrorCode::TxnConflict => Meaning::Answered,
        }
    }
}

impl From<u32> for ErrorCode {
    fn from(code: u32) -> ErrorCode {
        ErrorCode::NAMED
            .iter()
            .find_map(|(number, name)| (*number == code).then_some(*name))
            .unwrap_or(ErrorCode::Custom(code))
    }
}

/// An error reply.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub struct RpcError {
    /// The kind of error.
    pub code: ErrorCode,
    /// A human-readable description.
    pub text: String,
    /// A node that may be able to serve the request, such as the leader.
    pub hint: Option<crate::NodeId>,
}

impl fmt::Display for RpcError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.text, self.code.code())
    }
}

impl RpcError {
    /// An error with a description.
    pub fn new(code: ErrorCode, text: impl Into<String>) -> RpcError {
        RpcError { code, text: text.into(), hint: None }
    }

    /// The node cannot serve the request now, and has not started it. Perhaps `hint` can.
    pub fn unavailable(text: impl Into<String>, hint: Option<crate::NodeId>) -> RpcError {
        RpcError { hint, ..RpcError::new(ErrorCode::TemporarilyUnavailable, text) }
    }

    /// Only nodes with another role serve this request.
    pub fn wrong_role() -> RpcError {
        RpcError::unavailable("this node's role does not serve the request", None)
    }

    /// Reads an error reply. As in Maelstrom, no field is required, and each may have any type. Without a
    /// usable `code`, the outcome is unknown: Maelstrom's library for Go leaves out the code 0 of a timeout.
    fn of_body(body: &Body) -> RpcError {
        let field = |name: &str| body.get(name).unwrap_or(&Value::Null);
        let code = u32::deserialize(field("code")).ok();
        let text = match field("text") {
            _ if code.is_none() && !field("code").is_null() => summary(body),
            Value::String(text) => text.clone(),
            Value::Null => String::new(),
            other => other.to_string(),
        };
        let hint = crate::NodeId::deserialize(field("hint")).ok();
        RpcError { code: code.map_or(ErrorCode::Timeout, ErrorCode::from), text, hint }
    }

    /// The reply as JSON, without `in_reply_to`.
    pub fn to_body(&self) -> Body {
        let mut body = Body::new();
        body.insert("type".into(), "error".into());
        body.insert("code".into(), self.code.code().into());
        body.insert("text".into(), self.text.clone().into());
        if let Some(hint) = self.hint {
            body.insert("hint".into(), hint.to_string().into());
        }
        body
    }
}

/// Parses a reply: the body of a success, or the error that it contains.
///
/// Returns an error if it is neither. The outcome of the request is then unknown.
pub fn parse_reply(body: Body) -> Result<Result<Body, RpcError>, ParseError> {
    match body.get("type").and_then(Value::as_str) {
        None => Err(ParseError("a reply without a `type`".to_owned())),
        Some("error") => Ok(Err(RpcError::of_body(&body))),
        Some(_) => Ok(Ok(body)),
    }
}

/// Parses a request. Returns the error reply for an invalid one.
pub fn parse_request<R: DeserializeOwned>(body: Body) -> Result<R, RpcError> {
    let malformed = |text: String| RpcError::new(ErrorCode::MalformedRequest, text);
    let Some(kind) = body.get("type").and_then(Value::as_str) else {
        return Err(malformed("a request needs a `type`".to_owned()));
    };
    let kind = kind.to_owned();
    serde_json::from_value(Value::Object(body)).map_err(|error| {
        let text = error.to_string();
        if text.starts_with(&format!("unknown variant `{kind}`")) {
            RpcError::new(ErrorCode::NotSupported, text)
        } else {
            malformed(text)
        }
    })
}

/// Identifies a request over all its attempts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The client process.
    pub session: u64,
    /// The number of the op in its session, from 1.
    pub sequence: u64,
}

impl RequestId {
    /// Reads both fields of a body; `None` if it has neither.
    pub fn of(body: &Body) -> Result<Option<RequestId>, ParseError> {
        let field = |name: &str| match body.get(name) {
            None | Some(Value::Null) => Ok(None),
            Some(value) => match value.as_u64() {
                Some(number) => Ok(Some(number)),
                None => Err(ParseError(format!("`{name}` is {value}; it must be a non-negative integer"))),
            },
        };
        match (field("session")?, field("sequence")?) {
            (None, None) => Ok(None),
            (Some(session), Some(sequence)) => Ok(Some(RequestId { session, sequence })),
            (Some(_), None) => Err(ParseError("`session` without `sequence`".to_owned())),
            (None, Some(_)) => Err(ParseError("`sequence` without `session`".to_owned())),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn codes_and_errors_can_be_parsed_again() {
        for code in (0..40).chain([1000, 1001]) {
            assert_eq!(ErrorCode::from(code).code(), code);
        }
        let error = RpcError::unavailable("not the leader", Some(crate::NodeId(3)));
        assert_eq!(parse_reply(error.to_body()), Ok(Err(error)));
    }

    #[test]
    fn unknown_codes_are_indeterminate() {
        assert_eq!(ErrorCode::from(1234).meaning(), Meaning::Indeterminate);
        assert_eq!(ErrorCode::from(99).meaning(), Meaning::Indeterminate);
        assert_eq!(ErrorCode::from(13).meaning(), Meaning::Indeterminate);
        assert_eq!(ErrorCode::from(11).meaning(), Meaning::NotStarted);
        assert_eq!(ErrorCode::from(22).meaning(), Meaning::Answered);
    }

    #[test]
    fn a_reply_needs_a_type() {
        assert!(parse_reply(Body::new()).is_err());
    }

    #[test]
    fn an_error_may_lack_its_fields_or_have_others() {
        let error = |mut body: Value| {
            body["type"] = "error".into();
            parse_reply(body.as_object().unwrap().clone()).unwrap().unwrap_err()
        };
        assert_eq!(error(json!({"text": "timed out"})), RpcError::new(ErrorCode::Timeout, "timed out"));
        assert_eq!(error(json!({"code": 11, "text": null})), RpcError::unavailable("", None));
        assert_eq!(
            error(json!({"code": 11, "text": [1], "hint": "later"})),
            RpcError::unavailable("[1]", None)
        );
        for code in [json!("11"), json!(-1), json!(4_294_967_307_u64)] {
            let error = error(json!({"code": code}));
            assert_eq!(error.code.meaning(), Meaning::Indeterminate);
            assert!(error.text.contains(code.to_string().trim_matches('"')), "{error}");
        }
    }

    #[derive(Debug, PartialEq, Deserialize)]
    #[serde(tag = "type", rename_all = "lowercase")]
    enum Request {
        Read { key: String },
    }

    fn parsed(body: serde_json::Value) -> Result<Request, u32> {
        let Value::Object(body) = body else { panic!("not an object") };
        parse_request(body).map_err(|error| error.code.code())
    }

    #[test]
    fn invalid_requests_have_different_error_codes() {
        let read = Request::Read { key: "k".to_owned() };
        assert_eq!(parsed(json!({"type": "read", "key": "k", "session": 1})), Ok(read));
        assert_eq!(parsed(json!({"key": "k"})), Err(12));
        assert_eq!(parsed(json!({"type": "read", "key": 5})), Err(12));
        assert_eq!(parsed(json!({"type": "grow"})), Err(10));
    }
}

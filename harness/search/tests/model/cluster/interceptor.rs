//! Lets the test of a rule choose the answers to some requests.
//!
//! The oracle does not know what these answers mean, so such a test states the verdict that it expects.

use std::time::Duration;

use rashomon_core::client::Attempt;
use rashomon_core::rpc::{Body, ErrorCode, RpcError};
use rashomon_core::{NodeId, Value};

use super::Cluster;

/// Returns the answer to a request, or `None` if the node serves the request as usual.
pub(crate) type Interceptor = fn(&Request<'_>) -> Option<Answer>;

/// A request at an `api` node.
pub(crate) struct Request<'a> {
    pub(crate) body: &'a Body,
    pub(crate) is_write: bool,
    pub(crate) is_at_first_api: bool,
    /// The number of replies that all nodes have sent.
    pub(crate) earlier_replies: u64,
    pub(crate) has_restarted: bool,
    /// The time since the start of the process.
    pub(crate) uptime: Duration,
}

/// What a node does instead of executing a request.
#[derive(Clone)]
pub(crate) enum Answer {
    /// An error that leaves the outcome open, like status 500.
    Error(&'static str),
    /// A definite failure, after which the client tries another node, like status 503.
    Unavailable(&'static str),
    /// A definite failure that the client does not retry, like status 507.
    Abort(&'static str),
    /// A definite failure that a healthy node may also send, like status 409.
    Conflict(&'static str),
    /// A precondition does not hold, as if an account has too little money.
    Refuse,
    /// A success.
    Acknowledge,
    /// A success with this result.
    Value(i64),
    /// A success with this list of accounts.
    Accounts(Value),
    /// A success which says that the key does not exist.
    Missing,
    /// No reply yet.
    Block,
}

impl Cluster {
    pub(super) fn intercept(&self, id: NodeId, body: &Body) -> Option<Answer> {
        let node = &self.nodes[&id];
        self.interceptor?(&Request {
            body,
            is_write: matches!(body["type"].as_str(), Some("add" | "create" | "write" | "cas")),
            is_at_first_api: id == self.apis[0],
            earlier_replies: self.replies,
            has_restarted: node.incarnation > 0,
            uptime: self.now.since(node.process.started),
        })
    }

    pub(super) fn send_answer(&mut self, answer: Answer, request: &Body) -> Option<Attempt> {
        let error = |code, text| Attempt::Error(RpcError::new(code, text));
        let kind = ("type".to_owned(), format!("{}_ok", request["type"].as_str().unwrap()).into());
        let attempt = match answer {
            Answer::Error(text) => error(ErrorCode::Crash, text),
            Answer::Unavailable(text) => error(ErrorCode::TemporarilyUnavailable, text),
            Answer::Abort(text) => error(ErrorCode::Abort, text),
            Answer::Conflict(text) => error(ErrorCode::TxnConflict, text),
            Answer::Refuse => error(ErrorCode::PreconditionFailed, "refused"),
            Answer::Accounts(list) => Attempt::Reply(Body::from_iter([kind, ("accounts".to_owned(), list)])),
            Answer::Acknowledge => Attempt::Reply(Body::from_iter([kind])),
            Answer::Value(value) => {
                Attempt::Reply(Body::from_iter([kind, ("value".to_owned(), value.into())]))
            }
            Answer::Missing => Attempt::Reply(Body::from_iter([kind, ("value".to_owned(), ().into())])),
            Answer::Block => return None,
        };
        self.replies += 1;
        Some(attempt)
    }
}

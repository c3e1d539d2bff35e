//! The rules that decide the outcome of a client operation (an *op*) from the results of its attempts.
//!
//! An op has a deadline. Until then it makes attempts on one node after the other, all with the same session
//! and sequence.
//!
//! - The op is `ok` if an attempt succeeds.
//! - It is a *mismatch* if a node answers that its precondition does not hold, as for a compare-and-set.
//! - It is `fail` only if *every* attempt definitely failed. After one indeterminate attempt it is `info`,
//!   whatever later attempts return. The exception is a system that remembers sessions: there, a later
//!   attempt may still *answer* the request.
//! - An attempt definitely failed if the connection was refused, or if an error code promises that nothing
//!   was started.
//! - An attempt is indeterminate after a reset, an end of stream, a timeout after connecting, or a reply that
//!   cannot be parsed.
//! - An indeterminate read is `fail`, because it has no effect.
//! - A complete reply that claims success and has impossible content is *malformed*. It ends the op, and is a
//!   violation.
//! - A reply that the harness cannot use, because of its own limits or of the system file, ends the op as
//!   `info`. It says nothing about the system.
//!
//! [`Attempts`] implements these rules as a state machine without sockets or clocks.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::rpc::{Body, ErrorCode, Meaning, RpcError};
use crate::{NodeId, Time, Value};

/// The time limits and retries of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Policy {
    /// The timeout of a whole op.
    pub deadline: Duration,
    /// The timeout of one attempt.
    pub attempt: Duration,
    /// The pause after every node has refused, before they are tried again.
    pub pause: Duration,
    /// If set, that pause doubles each time up to this length, and also follows errors with an unknown
    /// outcome. Otherwise a few clients can send hundreds of requests per second to a system that fails fast.
    pub backoff: Option<Duration>,
    /// Whether the system remembers its answer to each (session, sequence) and returns it for a repeated
    /// request.
    pub sessions: bool,
}

impl Default for Policy {
    fn default() -> Policy {
        Policy {
            deadline: Duration::from_secs(1),
            attempt: Duration::from_millis(300),
            pause: Duration::from_millis(20),
            backoff: None,
            sessions: true,
        }
    }
}

impl Policy {
    /// The policy for an external program. One attempt may take the whole `timeout` of the op. Retries slow
    /// down to the `interval` between two requests of a client, so that a failure does not raise the load.
    pub fn for_program(timeout: Duration, interval: Duration) -> Policy {
        let backoff = Some(interval);
        Policy { deadline: timeout, attempt: timeout, backoff, sessions: false, ..Policy::default() }
    }

    /// Multiplies both timeouts by `factor`.
    #[must_use]
    pub fn times(self, factor: u32) -> Policy {
        Policy { deadline: self.deadline * factor, attempt: self.attempt * factor, ..self }
    }
}

/// When an op may fall back from its first node to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fallback {
    /// The first node must serve the op.
    Never,
    /// Only if the first node answers that it cannot serve the op now, as a follower does.
    Redirect,
    /// Whenever the outcome rules allow another attempt.
    Always,
}

/// The outcome of an op.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The op took effect, and the node returned this reply.
    Ok(NodeId, Body),
    /// The op did not take effect and never will.
    Fail(Reason),
    /// The node executed the op, and nothing changed, because its precondition did not hold. The text says
    /// what was found.
    Mismatch(NodeId, String),
    /// The op may or may not take effect, or its client has lost its state. Either ends the process.
    Info(Reason),
    /// The node claimed success, with a complete reply that cannot be right. The text says why.
    Malformed(NodeId, String),
}

/// Why an op did not succeed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// What the failure says about the health of the system.
    pub kind: ReasonKind,
    /// The description, for the history.
    pub text: String,
}

/// What the failure of an op says about the health of the system.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReasonKind {
    /// A node refused service: the connection, or the request with an error that promises no effect.
    Unavailable,
    /// A node reported an error of its own, such as status 500, or the connection broke.
    Indeterminate,
    /// No answer came in time.
    TimedOut,
    /// The harness could not send the request, so the failure says nothing about the system.
    Unsent,
    /// A node asked the client to send fewer requests.
    Throttled,
    /// A node answered that it cannot serve now, as with status 503. The request may still have had an
    /// effect.
    Overloaded,
    /// A node aborted the request, and its error code does not say why.
    Aborted,
    /// The request does not fit the data, as after a conflict of transactions. A healthy system answers so.
    Declined,
    /// A node does not understand the request: it is malformed or not supported.
    Rejected,
    /// The reply exceeds a limit of the harness. The run ends, since further replies may do so too.
    BeyondLimit,
    /// The reply shows a mistake in the system file, which ends the run.
    WrongFile,
}

impl ReasonKind {
    /// The ways in which a system can fail to serve a request.
    pub const ERRORS: [ReasonKind; 5] = [
        ReasonKind::Unavailable,
        ReasonKind::Indeterminate,
        ReasonKind::TimedOut,
        ReasonKind::Overloaded,
        ReasonKind::Aborted,
    ];

    /// Whether a node has refused service, as one may that has too much load.
    pub fn is_refusal(self) -> bool {
        matches!(self, ReasonKind::Unavailable | ReasonKind::Throttled | ReasonKind::Overloaded)
    }
}

impl From<String> for Reason {
    fn from(text: String) -> Reason {
        Reason { kind: ReasonKind::Unavailable, text }
    }
}

impl From<&str> for Reason {
    fn from(text: &str) -> Reason {
        text.to_owned().into()
    }
}

/// How one attempt ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Attempt {
    /// A success.
    Reply(Body),
    /// An error that the node sent.
    Error(RpcError),
    /// The connection was refused, so the request was never sent.
    Refused,
    /// Whether the request was executed is unknown. The text says why.
    Indeterminate(String),
    /// A complete reply that claims success and cannot be right. The text says why.
    Malformed(String),
    /// A failed attempt for which the adapter knows more than the error code says. For example, HTTP status
    /// 429 means that the node throttles. The inner attempt says whether the request may have had an effect.
    Classified(ReasonKind, Box<Attempt>),
}

impl Attempt {
    /// Adds what this error says about the health of its node.
    #[must_use]
    pub fn classified(self, kind: ReasonKind) -> Attempt {
        Attempt::Classified(kind, Box::new(self))
    }

    /// Marks an attempt that has used up its time without an answer.
    #[must_use]
    pub fn timed_out(self) -> Attempt {
        match &self {
            Attempt::Indeterminate(_)
            | Attempt::Refused
            | Attempt::Error(RpcError { code: ErrorCode::NodeNotFound, .. }) => {
                self.classified(ReasonKind::TimedOut)
            }
            _ => self,
        }
    }

    /// Converts a missing-key error into a successful read of `null`, if `request` reads a key. Checkers can
    /// use that result.
    pub fn or_missing_key(self, request: &Body) -> Attempt {
        match (&self, request.get("type").and_then(Value::as_str)) {
            (Attempt::Error(error), Some(kind @ ("read" | "read_set" | "fetch")))
                if error.code == ErrorCode::KeyDoesNotExist
                    && (request.contains_key("key") || request.contains_key("id") && kind == "fetch") =>
            {
                Attempt::Reply(Body::from_iter([
                    ("type".to_owned(), format!("{kind}_ok").into()),
                    ("value".to_owned(), Value::Null),
                ]))
            }
            _ => self,
        }
    }
}

/// An unclassified error is indeterminate.
impl From<String> for Attempt {
    fn from(reason: String) -> Attempt {
        Attempt::Indeterminate(reason)
    }
}

/// What to do next for an op.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Send the request to this node, and wait for the reply until this time.
    Try(NodeId, Time),
    /// Call [`Attempts::step`] again at this time.
    Pause(Time),
    /// The op has ended.
    Finish(Outcome),
}

/// One op and its attempts so far.
#[derive(Debug)]
pub struct Attempts {
    policy: Policy,
    nodes: Vec<NodeId>,
    read_only: bool,
    fallback: Fallback,
    started: Time,
    /// The position in `nodes` of the node to try next.
    next: usize,
    /// The consecutive failures that count towards a pause. The client pauses after one for each node.
    failures: usize,
    /// The node of the current attempt.
    trying: Option<NodeId>,
    /// The first indeterminate attempt.
    doubt: Option<(NodeId, Attempt)>,
    /// The last attempt that was refused.
    refusal: Option<(NodeId, Attempt)>,
    finished: Option<Outcome>,
    paused: bool,
    /// The number of attempts that have ended.
    count: usize,
    /// The kind of the latest [`Attempt::Classified`].
    kind: Option<ReasonKind>,
}

impl Attempts {
    /// An op that begins `now`. It tries `nodes` in this order.
    pub fn new(policy: Policy, nodes: Vec<NodeId>, read_only: bool, now: Time) -> Attempts {
        assert!(!nodes.is_empty(), "an op needs a node to try");
        Attempts {
            policy,
            nodes,
            read_only,
            fallback: Fallback::Always,
            started: now,
            next: 0,
            failures: 0,
            trying: None,
            doubt: None,
            refusal: None,
            finished: None,
            paused: false,
            count: 0,
            kind: None,
        }
    }

    /// Sets when the op may fall back to other nodes.
    pub fn with_fallback(self, fallback: Fallback) -> Attempts {
        Attempts { fallback, ..self }
    }

    /// Moves the deadline by a time that the system is not responsible for, such as the start of a client.
    pub fn extend(&mut self, by: Duration) {
        self.started = self.started + by;
    }

    /// When the op must have ended.
    pub fn deadline(&self) -> Time {
        self.started + self.policy.deadline
    }

    /// The next step at `now`. After a [`Step::Try`], the caller reports how it ended with
    /// [`ended`](Attempts::ended).
    pub fn step(&mut self, now: Time) -> Step {
        if let Some(outcome) = &self.finished {
            return Step::Finish(outcome.clone());
        }
        if now >= self.deadline() {
            return Step::Finish(self.give_up());
        }
        // An indeterminate request may only be repeated if the system recognises it.
        if self.doubt.is_some() && !self.policy.sessions && !self.read_only {
            return Step::Finish(self.give_up());
        }
        if self.failures >= self.nodes.len() && !self.paused {
            self.paused = true;
            return Step::Pause((now + self.pause(now)).min(self.deadline()));
        }
        if self.paused {
            self.paused = false;
            self.failures = 0;
        }
        let node = self.nodes[self.next];
        self.trying = Some(node);
        self.next = (self.next + 1) % self.nodes.len();
        Step::Try(node, (now + self.policy.attempt).min(self.deadline()))
    }

    /// Records the result of the current attempt.
    pub fn ended(&mut self, attempt: Attempt) {
        let (kind, attempt) = match attempt {
            Attempt::Classified(kind, inner) => (Some(kind), *inner),
            other => (None, other),
        };
        // The deadline may cut a retry short. An earlier error is then the better description, unless it was
        // a plain refusal: with that kind, the open attempt would count as an error of the node.
        let was_only_refused =
            self.doubt.is_none() && matches!(self.kind, None | Some(ReasonKind::Unavailable));
        if kind != Some(ReasonKind::TimedOut) || was_only_refused {
            self.kind = kind.or(self.kind);
        }
        self.count += 1;
        let node = self.trying.take().expect("an attempt is in progress");
        if let Some(kind @ (ReasonKind::BeyondLimit | ReasonKind::WrongFile)) = kind {
            self.finished = Some(Outcome::Info(Reason { kind, text: format!("{node}: {attempt}") }));
            return;
        }
        let may_go_on = match std::mem::replace(&mut self.fallback, Fallback::Always) {
            Fallback::Never => false,
            Fallback::Redirect => {
                matches!(&attempt, Attempt::Error(error) if error.code == ErrorCode::TemporarilyUnavailable)
            }
            Fallback::Always => true,
        };
        match attempt {
            Attempt::Reply(body) => self.finished = Some(Outcome::Ok(node, body)),
            Attempt::Malformed(reason) => self.finished = Some(Outcome::Malformed(node, reason)),
            Attempt::Error(ref error) => match error.code.meaning() {
                Meaning::Answered if self.doubt.is_none() || self.policy.sessions => {
                    let fail = |usual| {
                        Outcome::Fail(Reason {
                            kind: kind.unwrap_or(usual),
                            text: format!("{node}: {error}"),
                        })
                    };
                    self.finished = Some(match error.code {
                        ErrorCode::PreconditionFailed => Outcome::Mismatch(node, error.to_string()),
                        ErrorCode::Abort => fail(ReasonKind::Aborted),
                        _ => fail(ReasonKind::Declined),
                    });
                }
                Meaning::Rejected if self.doubt.is_none() => {
                    let reason = Reason { kind: ReasonKind::Rejected, text: format!("{node}: {error}") };
                    self.finished = Some(Outcome::Fail(reason));
                }
                Meaning::Answered | Meaning::Rejected => {}
                Meaning::NotStarted => {
                    // The node may know which other node can serve the request. That node is tried next.
                    let hinted = |hint| self.nodes.iter().position(|node| *node == hint);
                    if let Some(position) = error.hint.and_then(hinted) {
                        self.next = position;
                    }
                    self.count_refusal(node, attempt);
                }
                Meaning::Indeterminate => self.keep_doubt(node, attempt),
            },
            Attempt::Refused => self.count_refusal(node, attempt),
            Attempt::Indeterminate(_) => self.keep_doubt(node, attempt),
            Attempt::Classified(..) => unreachable!("an attempt is classified only once"),
        }
        if !may_go_on && self.finished.is_none() {
            self.finished = Some(self.give_up());
        }
    }

    /// The error of an earlier attempt, which a later success would hide. Unless it is a server error, it is
    /// returned only if the op needed more attempts than there are nodes, because a healthy cluster also
    /// refuses attempts while the client looks for the leader.
    pub fn hidden_error(&self) -> Option<Reason> {
        if self.finished.is_none() || self.count <= 1 {
            return None;
        }
        let (Outcome::Fail(reason) | Outcome::Info(reason)) = self.give_up() else { return None };
        (reason.kind == ReasonKind::Indeterminate || self.count > self.nodes.len()).then_some(reason)
    }

    /// Ends the op without another attempt.
    pub fn conclude(self) -> Outcome {
        let outcome = self.give_up();
        self.finished.unwrap_or(outcome)
    }

    fn pause(&self, now: Time) -> Duration {
        now.since(self.started).min(self.policy.backoff.unwrap_or_default()).max(self.policy.pause)
    }

    fn count_refusal(&mut self, node: NodeId, attempt: Attempt) {
        self.failures += 1;
        self.refusal = Some((node, attempt));
    }

    fn keep_doubt(&mut self, node: NodeId, attempt: Attempt) {
        self.failures = if self.policy.backoff.is_some() { self.failures + 1 } else { 0 };
        self.doubt.get_or_insert((node, attempt));
    }

    fn give_up(&self) -> Outcome {
        let kind = match (self.kind, &self.doubt) {
            (None | Some(ReasonKind::Unavailable), Some(_)) => ReasonKind::Indeterminate,
            (kind, _) => kind.unwrap_or(ReasonKind::Unavailable),
        };
        let reason =
            |(node, attempt): &(NodeId, Attempt)| Reason { kind, text: format!("{node}: {attempt}") };
        match (&self.doubt, &self.refusal) {
            (Some(doubt), _) if self.read_only => Outcome::Fail(reason(doubt)),
            (Some(doubt), _) => Outcome::Info(reason(doubt)),
            (None, Some(refusal)) => Outcome::Fail(reason(refusal)),
            (None, None) => Outcome::Fail("no attempt was made before the deadline".into()),
        }
    }
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Attempt::Reply(_) => f.write_str("a reply"),
            Attempt::Error(error) => error.fmt(f),
            Attempt::Classified(_, inner) => inner.fmt(f),
            Attempt::Refused => f.write_str("connection refused"),
            Attempt::Indeterminate(reason) | Attempt::Malformed(reason) => f.write_str(reason),
        }
    }
}

#[cfg(test)]
mod tests;

//! Operations as events of the history, and what their ends mean.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::recovery::SampleResult;
use rashomon_core::rpc::{Body, without_text};
use rashomon_core::{Kind, NodeId, Op, Outcome, Process, ReasonKind, Time, Value};
use rashomon_plan::{Plan, secrets};
use rashomon_workloads::Workload;

use super::pool::Open;

/// An operation that has ended.
#[derive(Clone)]
pub(crate) struct Completed {
    pub(crate) open: Open,
    pub(crate) op: Op,
    /// The node that executed the operation, if any did.
    pub(crate) answered: Option<NodeId>,
    /// Why the operation failed or timed out. `None` if a node executed it, and for a malformed reply.
    pub(crate) failure: Option<ReasonKind>,
    /// The raw reply. It is kept only in a shell, which prints it.
    pub(crate) reply: Option<Body>,
    /// Whether the operation did what it asked for. A compare-and-set that found another value is `ok` in the
    /// history, but is no success.
    pub(crate) is_success: bool,
    /// What a node has answered, if it has refused the operation because its precondition did not hold.
    pub(crate) mismatch: Option<String>,
    /// What is wrong with the reply, if it is malformed.
    pub(crate) malformed: Option<String>,
    /// How the operation counts in a recovery check: `Ok` if a healthy system may end it in this way.
    pub(crate) result: SampleResult,
    /// The timeout of its client.
    pub(crate) timeout: Duration,
    /// The active time for which it was open.
    pub(crate) duration: Duration,
    /// Whether stalls may have made it fail.
    pub(crate) has_stalled: bool,
}

impl Completed {
    /// Like `result`, but an error even if a retry has succeeded.
    pub(crate) fn result_without_retries(&self) -> SampleResult {
        self.open.hidden_error.as_ref().map_or(self.result, |reason| SampleResult::of_error(reason.kind))
    }

    /// The kind of the first error, even if a retry has succeeded.
    pub(crate) fn first_failure(&self) -> Option<ReasonKind> {
        self.open.hidden_error.as_ref().map(|reason| reason.kind).or(self.failure)
    }

    /// Whether too much load may explain its first error.
    pub(crate) fn may_be_overload(&self) -> bool {
        self.first_failure().is_some_and(|kind| kind.is_refusal() || kind == ReasonKind::TimedOut)
    }

    /// The text of its error, even if a retry has succeeded.
    pub(crate) fn error_text(&self) -> Option<&String> {
        self.op.error.as_ref().or(self.open.hidden_error.as_ref().map(|reason| &reason.text))
    }

    /// Whether the operation has taken less than half of its timeout.
    pub(crate) fn is_fast(&self) -> bool {
        self.duration < self.timeout / 2
    }

    /// How this operation counts in a recovery check, given that it did not succeed.
    pub(crate) fn error(&self) -> SampleResult {
        self.failure.map_or(SampleResult::Error, SampleResult::of_error)
    }
}

/// Creates a history event for an operation, with the value of its invocation. The index is assigned later.
pub(crate) fn op(time: Time, kind: Kind, process: u64, invocation: &Invocation, node: NodeId) -> Op {
    Op {
        index: 0,
        time,
        kind,
        process: Process::Client(process),
        f: invocation.f.to_string(),
        value: invocation.value.clone(),
        key: invocation.key.clone(),
        error: None,
        node: Some(node.to_string()),
    }
}

/// Decodes the long strings of `value-size` in a reply back into numbers. If a string is damaged, this makes
/// the outcome malformed and returns false.
pub(crate) fn decode_values(plan: &Plan, outcome: &mut Outcome) -> bool {
    if let (Outcome::Ok(node, reply), Some(size)) = (&mut *outcome, plan.value_size())
        && let Err(damage) = size.decode(reply)
    {
        *outcome = Outcome::Malformed(*node, secrets::redact(&damage));
        return false;
    }
    true
}

/// Parses the strings in a program's reply if only that makes it fit, as with `"3"` for 3. The built-in
/// protocols have done so already, so client programs are treated alike.
pub(super) fn parse_strings(workload: &dyn Workload, invocation: &Invocation, outcome: &mut Outcome) {
    if let Outcome::Ok(_, reply) = outcome
        && workload.response(invocation, reply).is_err()
    {
        let parsed = reply.iter().map(|(name, value)| (name.clone(), without_text(value.clone()))).collect();
        if workload.response(invocation, &parsed).is_ok() {
            *reply = parsed;
        }
    }
}

/// Turns a call's reply or error into the `ok`, `fail` or `info` event of the history. For a malformed reply,
/// also returns what is wrong with it.
pub(super) fn completion_of(
    workload: &dyn Workload,
    now: Time,
    process: u64,
    open: &Open,
    outcome: Outcome,
) -> (Op, Option<String>) {
    let asked = &open.invocation;
    let ok = |value, node| Op { value, ..op(now, Kind::Ok, process, asked, node) };
    let not_ok = |kind, error, node| Op { error: Some(error), ..op(now, kind, process, asked, node) };
    let malformed = |reason: String, node| {
        // The operation may have taken effect, unless it only reads.
        let kind = if workload.request(asked).read_only { Kind::Fail } else { Kind::Info };
        (
            not_ok(kind, format!("malformed reply: {}", reason.lines().next().unwrap_or_default()), node),
            Some(reason),
        )
    };
    let op = match outcome {
        Outcome::Ok(node, reply) => match workload.response(asked, &reply) {
            Ok(value) => ok(value, node),
            Err(reason) => {
                // Redact first, since a truncated secret would no longer match.
                let reply = secrets::redact(&Value::Object(reply).to_string());
                return malformed(format!("{}\nreply:   {reply:.2000}", secrets::redact(&reason)), node);
            }
        },
        Outcome::Malformed(node, reason) => return malformed(reason, node),
        Outcome::Mismatch(node, reason) => match workload.mismatch(asked) {
            Some(value) => ok(value, node),
            None => not_ok(Kind::Fail, reason, node),
        },
        Outcome::Fail(reason) => not_ok(Kind::Fail, reason.text, open.first),
        Outcome::Info(reason) if open.is_read => not_ok(Kind::Fail, reason.text, open.first),
        Outcome::Info(reason) => not_ok(Kind::Info, reason.text, open.first),
    };
    (op, None)
}

//! From an invocation to a call, and from its outcome to a completion and its samples.

use std::time::Duration;

use rashomon_core::generator::{Generator, Invocation};
use rashomon_core::recovery::{SampleResult, Signal};
use rashomon_core::{Call, ClientConnection, Fallback, Kind, NodeId, Op, Outcome, ReasonKind, Time, Value};
use rashomon_results::Overlap;
use rashomon_verdict::starvation;

use super::completion::completion_of;
use super::pool::Open;
use super::router::{route, serving};
use super::{Clients, Completed};

/// An operation for an idle client to send.
pub(crate) struct Request {
    pub(crate) thread: usize,
    pub(crate) invocation: Invocation,
    pub(crate) fallback: Fallback,
    pub(crate) connection: ClientConnection,
    /// Whether the client asks another node first than it did the last time.
    pub(crate) rotates: bool,
}

impl Request {
    pub(crate) fn new(thread: usize, invocation: Invocation, fallback: Fallback) -> Request {
        Request { thread, invocation, fallback, connection: ClientConnection::Pooled, rotates: false }
    }
}

impl Clients<'_> {
    /// Whether the workload uses this thread. The others send the harness's own requests.
    pub(crate) fn is_of_workload(&self, thread: usize) -> bool {
        thread < self.pool.concurrency()
    }

    /// The nodes that serve an operation.
    pub(crate) fn servers(&self, invocation: &Invocation) -> Vec<NodeId> {
        serving(&self.roles, &self.workload().request(invocation).body)
    }

    /// Encodes and routes a request. [`Self::begin`] must follow.
    pub(crate) fn prepare(&mut self, now: Time, request: Request) -> (Call, Open) {
        let Request { thread, invocation, fallback, connection, rotates } = request;
        let encoded = self.workload().request(&invocation);
        let (read_only, mut body) = (encoded.read_only, encoded.body);
        let (process, sequence) = self.pool.prepare(thread, &invocation, &mut body);
        if !self.plan.scenarios.is_empty() {
            self.last_requests.insert(invocation.f.to_string(), body.clone());
        }
        let mut home = self.pool.home(thread);
        // The workload `recovery` may have a single client, which must reach every replica.
        if rotates || self.plan.is_unchecked() && self.is_of_workload(thread) {
            let servers = serving(&self.roles, &body);
            home = servers[(thread + sequence as usize) % servers.len()];
        }
        let is_pinned = self.workload().is_pinned(&invocation);
        let nodes = route(&self.roles, &self.load.avoided, home, invocation.node, is_pinned, &body);
        if let Some(size) = self.plan.value_size() {
            size.encode(&mut body);
        }
        // The workload `recovery` counts failed requests, and a retry at another node would hide them.
        let may_retry = !self.plan.is_unchecked() && self.workload().may_retry(&invocation);
        let fallback = if may_retry { fallback } else { Fallback::Never };
        let open = Open {
            thread,
            is_write: self.workload().is_write(&invocation),
            invocation,
            first: nodes[0],
            invoked: now,
            is_read: read_only,
            is_recorded: !self.load.is_unrecorded,
            is_varied: self.mixer.is_varied() && self.is_of_workload(thread),
            has_overlapped: false,
            hidden_error: None,
        };
        (Call { process, sequence, nodes, read_only, body, fallback, connection }, open)
    }

    /// Makes an operation open. `op` is its invocation in the history.
    pub(crate) fn begin(&mut self, process: u64, open: Open, op: &Op) {
        self.generator.update(open.thread, op);
        self.pool.begin(process, open);
    }

    /// Interprets the outcome of an operation. [`Self::update_workload`] must follow.
    pub(crate) fn complete(
        &self,
        now: Time,
        process: u64,
        open: Open,
        mut outcome: Outcome,
        timeout: Duration,
    ) -> Completed {
        if self.plan.system.kind.is_program() {
            super::completion::parse_strings(self.workload(), &open.invocation, &mut outcome);
        }
        let mismatch = if let Outcome::Mismatch(_, text) = &outcome { Some(text.clone()) } else { None };
        // A custom workload may forbid all further writes, so a refused write counts as a success in the
        // final check.
        let is_refused =
            mismatch.is_some() && self.load.is_unrecorded && self.plan.custom_workload().is_some();
        let is_success = matches!(outcome, Outcome::Ok(..)) || is_refused;
        let (answered, failure) = match &outcome {
            Outcome::Ok(node, _) | Outcome::Mismatch(node, _) => (Some(*node), None),
            Outcome::Fail(reason) | Outcome::Info(reason) => (None, Some(reason.kind)),
            Outcome::Malformed(..) => (None, None),
        };
        let result = match failure {
            None => SampleResult::of(answered.is_some()),
            Some(ReasonKind::Declined) => SampleResult::Ok,
            Some(ReasonKind::Aborted) => SampleResult::of(self.expected.may_abort),
            Some(ReasonKind::Throttled) => SampleResult::Throttled,
            Some(
                ReasonKind::Unavailable
                | ReasonKind::Indeterminate
                | ReasonKind::TimedOut
                | ReasonKind::Overloaded
                | ReasonKind::Unsent
                | ReasonKind::Rejected
                | ReasonKind::BeyondLimit
                | ReasonKind::WrongFile,
            ) => SampleResult::Error,
        };
        let (op, malformed) = completion_of(self.workload(), now, process, &open, outcome);
        let stalls = self.clock.stalls();
        Completed {
            duration: stalls.active(open.invoked..now),
            has_stalled: starvation::may_explain(&stalls, open.invoked..now),
            open,
            op,
            answered,
            failure,
            reply: None,
            is_success,
            mismatch,
            malformed,
            result,
            timeout,
        }
    }

    /// Passes a completion to the workload. If the process ends, the workload sees an `info`, and so forgets
    /// the state of that client.
    pub(crate) fn update_workload(&mut self, Completed { open, op, .. }: &Completed, ends_process: bool) {
        // The write at the end of a run may fail because its object is full. Reporting it to the workload as
        // indeterminate makes the workload move on to a new key.
        if op.kind == Kind::Fail && (ends_process || self.load.is_unrecorded) {
            self.generator.update(open.thread, &Op { kind: Kind::Info, ..op.clone() });
        } else {
            self.generator.update(open.thread, op);
        }
        // Only a request that follows at once can show that a task has not applied the write yet.
        if self.expected.has_instant_tasks && op.kind == Kind::Ok && !open.is_read {
            self.generator.hurry();
        }
    }

    /// Counts a request of the workload, and marks the open requests that could have raced with it. A request
    /// without an answer does not count, since it may only have waited for a node that was down.
    pub(crate) fn count_overlap(&mut self, completed: &Completed, overlap: &mut Overlap) {
        let Completed { open, answered, failure, .. } = completed;
        if answered.is_none() && *failure != Some(ReasonKind::Aborted) || !self.is_of_workload(open.thread) {
            return;
        }
        overlap.answered += 1;
        overlap.overlapping += u64::from(open.has_overlapped);
        for other in self.pool.open_mut().filter(|other| !other.has_overlapped) {
            other.has_overlapped = !(open.is_read && other.is_read)
                && self.generator.inner().shares_key(&open.invocation, &other.invocation);
        }
    }

    /// Adds the key of a typed operation to the final reads, unless the system has refused it.
    pub(crate) fn adopt_key(&mut self, Completed { open, op, .. }: &Completed) {
        if self.is_of_workload(open.thread)
            && op.kind != Kind::Fail
            && let Some(Value::String(key)) = self.workload().request(&open.invocation).body.get("key")
            && let Some(keys) = self.workload_mut().keys()
        {
            keys.adopt(key);
        }
    }

    /// What an operation of the workload shows about each signal, apart from the share of errors.
    pub(crate) fn samples(&self, completed: &Completed) -> Vec<(Signal, SampleResult)> {
        let &Completed { ref open, answered, is_success, result, .. } = completed;
        let mut samples = vec![(Signal::Operation(open.invocation.f.clone()), result)];
        // An abort does not say which node has answered. A pinned `ack` follows its `receive` to the leader,
        // so it does not show that every node executes it.
        let follows = !open.is_read && !open.is_write && self.workload().is_pinned(&open.invocation);
        if !follows && (answered.is_some() || result.is_error()) {
            let is_passed_on = answered.is_some_and(|node| node != open.first);
            let signal = Signal::OperationAt(open.invocation.f.clone(), open.first);
            samples.push((signal, if is_passed_on { SampleResult::Error } else { result }));
        }
        if open.is_write {
            // A refusal is no write. Only the rules of a custom workload may forbid all further writes.
            let is_executed = is_success
                || answered.is_some() && self.plan.custom_workload().is_some()
                || completed.failure == Some(ReasonKind::Declined) && self.plan.has_custom_rules();
            let is_declined = result == SampleResult::Ok && !is_executed;
            samples.push((Signal::Writes, if is_declined { SampleResult::Declined } else { result }));
        }
        samples
    }
}

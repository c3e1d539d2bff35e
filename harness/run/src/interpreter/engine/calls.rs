//! Sends and records requests, and passes their completions to the parts that observe them.

use rashomon_core::generator::Invocation;
use rashomon_core::rpc::RAW_REPLY;
use rashomon_core::{
    AnyProbe, Class, ClientConnection, Fallback, Kind, NodeId, Op, Outcome, ProbeKind, ReasonKind, Value,
};
use rashomon_nemesis::Observation;
use rashomon_verdict::{Failure, Incident};
use rashomon_workloads::Backlog;

use super::Interpreter;
use crate::interpreter::capabilities::scale_timeouts;
use crate::interpreter::clients::Request;
use crate::interpreter::clients::backoff::TIMEOUT_FACTOR;
use crate::interpreter::faults::separate;
use crate::interpreter::health::selectors::{check_usable, has_result, has_selectors, wrong_file};
use crate::interpreter::health::{reappearance, request_line};
use crate::interpreter::policy::Insight;
use crate::interpreter::{Completed, Fallible, clients};
use crate::progress::{Event, Phase};

impl Interpreter<'_> {
    pub(super) fn call(&mut self, request: Request) -> Fallible {
        let (mut call, open) = self.clients.prepare(self.world.now(), request);
        let is_reader = call.connection == ClientConnection::Reserved;
        if self.policy.is_by_hand
            || self.plan.both_sides && ((open.thread / self.nodes().len()).is_multiple_of(2) || is_reader)
        {
            // This client stays on its side of a partition.
            call.nodes
                .retain(|node| *node == open.first || !separate(&self.faults.active, open.first, *node));
        }
        let mut op = clients::op(open.invoked, Kind::Invoke, call.process, &open.invocation, open.first);
        if open.is_recorded {
            op = self.write(op)?;
        }
        if let Some(meter) = &mut self.measurement.meter {
            call.nodes.retain(|node| !meter.sides.separate(open.first, *node));
            if self.clients.is_of_workload(open.thread) {
                let due = meter.sent(call.process, open.invoked, open.first, open.is_write);
                if open.is_recorded {
                    self.measurement.observe_due(op.index, due);
                }
            }
        }
        self.services.observe_invocation(&open);
        if self.reporter.phase() == Phase::Main && self.plan.nemesis.adaptive().is_some() && open.is_write {
            self.faults.scheduler.observe(open.invoked, Observation::Sent(open.as_write()));
        }
        self.clients.begin(call.process, open, &op);
        self.world.call(call);
        Ok(())
    }

    pub(super) fn complete(&mut self, process: u64, mut outcome: Outcome) -> Fallible<Completed> {
        let open = self.clients.pool.end(process, &outcome);
        let reply = match &outcome {
            Outcome::Ok(_, reply) if self.policy.is_by_hand => Some(reply.clone()),
            _ => None,
        };
        let is_damaged = !clients::decode_values(self.plan, &mut outcome);
        let has_result = has_result(&outcome);
        let has_reply = matches!(outcome, Outcome::Ok(..));
        if let Outcome::Fail(reason) = &outcome
            && reason.kind == ReasonKind::Rejected
            && !self.policy.is_by_hand
        {
            self.report_rejection(&open.invocation, &reason.text);
        }
        let raw_reply = self.raw_reply(&open.invocation, &outcome);
        let is_info = matches!(outcome, Outcome::Info(_));
        let usable = check_usable(&open.invocation.f, &outcome);
        let mut completed =
            self.clients.complete(self.now(), process, open, outcome, self.world.call_limit());
        completed.reply = reply;
        if completed.open.is_recorded {
            // Only the history keeps the reply, since the interpreter takes an error for a failure.
            let error = completed.op.error.clone();
            let stored = self.write(Op { error: error.clone().or(raw_reply), ..completed.op })?;
            completed.op = Op { error, ..stored };
        }
        if !self.policy.is_by_hand {
            usable?;
        }
        let ends_process = is_info || completed.op.kind == Kind::Info;
        self.clients.update_workload(&completed, ends_process);
        if let Some(reason) = &completed.malformed {
            self.report_reply(is_damaged, &completed, reason)?;
        } else if has_reply {
            self.record_match(&completed.op.f, has_result);
        }
        if !has_result
            && completed.malformed.is_none()
            && !self.policy.is_by_hand
            && let Ok(supervision) = self.world.supervision()
            && let Some(reason) = supervision.constant_rejection()
        {
            return Err(wrong_file(&reason));
        }
        self.observe_completion(&completed);
        if self.reporter.phase() == Phase::Main {
            self.observe_work(&completed)?;
        }
        if let Some(meter) = &mut self.measurement.meter {
            meter.completed(process, &completed, self.plan, self.clients.workload());
        }
        if ends_process {
            // The operation may still take effect, or the client has lost its state. So this process must not
            // do anything else.
            self.world.end_process(process);
            self.clients.pool.retire(completed.open.thread);
            // A fault may end a process long after its injection, and a client notices that first.
            if self.faults.active_crashes() > 0 {
                self.clients.workload_mut().observe_crash();
            }
        }
        Ok(completed)
    }

    /// What a program has answered, if its system file makes a result of that which an anomaly may rest on: a
    /// written key is missing, or a comparison has failed.
    fn raw_reply(&self, invocation: &Invocation, outcome: &Outcome) -> Option<String> {
        match outcome {
            Outcome::Ok(_, reply) => {
                let text = reply.get(RAW_REPLY)?.as_str()?;
                self.baseline.writes.has_key(invocation.key.as_ref()).then(|| text.to_owned())
            }
            Outcome::Mismatch(_, text) if self.plan.system.kind.is_program() => Some(text.clone()),
            _ => None,
        }
    }

    /// Records an event and assigns its index.
    pub(super) fn write(&mut self, mut op: Op) -> Fallible<Op> {
        self.history.append(&mut op)?;
        self.reporter.observer.event(&Event::Op(&op));
        Ok(op)
    }

    fn observe_completion(&mut self, completed: &Completed) {
        let &Completed { ref open, ref op, answered, is_success, .. } = completed;
        if self.policy.insight != Insight::Probes
            && open.is_write
            && is_success
            && op.kind == Kind::Ok
            && let Some(node) = answered
        {
            let ack = AnyProbe::event(ProbeKind::ACK.record().with("f", &*open.invocation.f));
            self.observe_event(op.time, node, &ack);
        }
        self.baseline.observe(completed);
        self.recovery.recent_writes.observe(completed, !self.faults.active.is_empty());
        if let Some(incident) = reappearance(self) {
            self.reporter.incident_once(op.time, incident);
        }
        let wait = self.clients.backlog().and_then(Backlog::take_wait);
        self.services.observe_completion(completed, wait, self.faults.injected());
        self.faults.observe_completion(completed);
        if answered.is_some() && self.faults.active.is_empty() && open.invoked >= self.faults.changed {
            self.pacing.observe_answer(completed);
        }
        self.sample_request(completed);
    }

    /// Handles an operation of the main phase.
    fn observe_work(&mut self, completed: &Completed) -> Fallible {
        let Completed { open, op, answered, .. } = completed;
        // Injected faults may make any number of requests fail, so those failures do not count against the
        // run. The recovery check deals with requests that still fail after the healing.
        let is_expected = answered.is_none() && self.recovery.is_after_first_fault();
        if !is_expected {
            self.main_phase.count_operation(open.is_write, answered.is_some());
        }
        if open.is_write {
            self.main_phase.add_write_operation(&op.f);
        }
        if op.kind == Kind::Ok {
            self.main_phase.count_success(op.time, self.recovery.holds_clients());
        }
        if let Some(overlap) = &mut self.main_phase.overlap {
            self.clients.count_overlap(completed, overlap);
        }
        if self.plan.changes_mix() {
            self.clients.mixer.errors.expected = self.baseline.expected_errors();
            self.clients.mixer.errors.is_after_fault = !self.faults.injected().is_empty();
            self.clients.mixer.observe(completed, self.result_of(completed), self.is_quiet(completed));
            self.reporter.refuses_since = self.clients.mixer.overload.refusing_since();
        }
        if self.policy.is_by_hand {
            self.clients.adopt_key(completed);
        }
        if let Some(pause) = self.clients.backoff.consider(op.time, &self.main_phase) {
            scale_timeouts(self.world, TIMEOUT_FACTOR);
            let active = self.faults.active();
            self.faults.scheduler.observe(op.time, Observation::Backoff(&active, pause));
        }
        let writer =
            self.observation.observe_op(completed, self.plan, &mut self.faults, self.clients.workload_mut());
        let Some(writer) = writer else { return Ok(()) };
        let leaders = self.observation.observe_write(open.first, writer, &self.faults);
        self.set_leaders(leaders);
        if self.plan.both_sides { self.read_back(&open.invocation, writer) } else { Ok(()) }
    }

    /// Reads the key of a write that `writer` has just acknowledged from the other nodes, to find stale
    /// reads.
    fn read_back(&mut self, write: &Invocation, writer: NodeId) -> Fallible {
        let Some(read) = self.workload().read_back(write) else { return Ok(()) };
        let now = self.world.now();
        let nodes = self.clients.servers(&read);
        let readers = self.observation.due_readers(
            now,
            &nodes,
            writer,
            self.plan,
            &self.faults,
            &mut self.clients.pool,
        );
        for thread in readers {
            let request = Request::new(thread, read.clone(), Fallback::Always);
            self.call(Request { connection: ClientConnection::Reserved, ..request })?;
        }
        Ok(())
    }

    /// Records that a reply to this operation fits the system file.
    fn record_match(&mut self, f: &str, has_result: bool) {
        for failure in self.baseline.selectors.record_match(f, has_result) {
            self.fail("replies", failure);
        }
    }

    /// Reports the first request that a node did not understand. Checkers ignore failed operations, so they
    /// would pass a system that serves only a part of the workload.
    fn report_rejection(&mut self, invocation: &Invocation, error: &str) {
        let request = Value::Object(self.workload().request(invocation).body).to_string();
        self.reporter.incident_once(self.now(), Incident::Rejected { request, error: error.to_owned() });
    }

    fn report_reply(
        &mut self,
        is_damaged: bool,
        Completed { open, op, .. }: &Completed,
        reason: &str,
    ) -> Fallible {
        let anomaly = if is_damaged { "damaged-value" } else { "malformed-reply" };
        let node = op.node.as_deref().unwrap_or_default();
        let failure = self.wrong_reply(anomaly, node, &open.invocation, reason);
        let failure = if open.is_recorded { failure.shown_by(op) } else { failure };
        let may_be_missing =
            open.is_read && op.key.is_some() && !self.baseline.writes.had_key(op.key.as_ref(), open.invoked);
        if is_damaged {
            self.fail("replies", failure);
            return Ok(());
        }
        self.report_malformed(&open.invocation, failure, may_be_missing)
    }

    fn wrong_reply(&self, anomaly: &str, node: &str, asked: &Invocation, reason: &str) -> Failure {
        let text = format!("{node} claimed that `{}` succeeded, but {reason}", asked.f);
        let mut failure = Failure::new(Class::MalformedReply, anomaly, &text);
        failure.anomaly.evidence.insert(0, request_line(self, asked));
        failure
    }

    /// Reports a malformed reply now, or once it is clear that the system file is not the cause.
    fn report_malformed(&mut self, asked: &Invocation, failure: Failure, may_be_missing: bool) -> Fallible {
        let violation = if has_selectors(self, asked) {
            self.baseline.selectors.record_malformed(&asked.f, failure, may_be_missing)
        } else {
            Some(failure)
        };
        if let Some(failure) = violation {
            self.fail("replies", failure);
        }
        // A rehearsal repeats its step, and explains a failure by itself.
        if self.reporter.phase() == Phase::Rehearsing { Ok(()) } else { self.baseline.selectors.check() }
    }
}

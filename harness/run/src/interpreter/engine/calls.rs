//! Turns an invocation into a request, and passes its completion to the parts that observe operations.

use rashomon_core::generator::{Generator, Invocation};
use rashomon_core::{
    AnyProbe, Call, Class, ClientConnection, Fallback, Kind, NodeId, Op, Outcome, ProbeKind, ReasonKind,
    Value,
};
use rashomon_nemesis::Observation;
use rashomon_plan::SystemKind;
use rashomon_results::measurement::min_outage;
use rashomon_verdict::{Failure, Incident};

use super::Interpreter;
use crate::interpreter::clients::pool::Open;
use crate::interpreter::clients::router::route;
use crate::interpreter::faults::separate;
use crate::interpreter::health::request_line;
use crate::interpreter::health::selectors::{has_result, has_selectors, wrong_file};
use crate::interpreter::{Completed, Fallible, clients, serving};
use crate::progress::Phase;

impl Interpreter<'_> {
    pub(super) fn call(&mut self, thread: usize, invocation: Invocation, fallback: Fallback) -> Fallible {
        let mut request = self.workload.inner().request(&invocation);
        let (process, sequence) = self.pool.prepare(thread, &invocation, &mut request.body);
        if !self.plan.scenarios.is_empty() {
            self.last_requests.insert(invocation.f.to_string(), request.body.clone());
        }
        let is_pinned = self.workload.inner().is_pinned(&invocation);
        let roles = &self.faults.roles;
        let mut home = self.pool.home(thread);
        if self.plan.is_unchecked() && thread < self.pool.concurrency()
            || self.plan.system.kind.is_program() && self.is_backlog_reader(thread)
        {
            // Rotate through the nodes: the workload `recovery` may have a single client, which must reach
            // every replica. And if the backlog were read at one node, a stuck replica would look like a slow
            // queue.
            let servers = serving(roles, &request.body);
            home = servers[(thread + sequence as usize) % servers.len()];
        }
        let mut nodes = route(roles, &self.load.avoided, home, invocation.node, is_pinned, &request.body);
        let is_reader = self.observation.is_reader(thread);
        let first = nodes[0];
        if self.is_by_hand
            || self.plan.both_sides && ((thread / self.nodes.len()).is_multiple_of(2) || is_reader)
        {
            // This client stays on its side of a partition.
            nodes.retain(|node| *node == first || !separate(&self.faults.active, first, *node));
        }
        if let Some(meter) = &self.meter {
            nodes.retain(|node| !meter.sides.separate(first, *node));
        }
        let op = clients::op(self.world.now(), Kind::Invoke, process, &invocation, first);
        let is_recorded = !self.load.is_unrecorded;
        let op = if is_recorded { self.write(op)? } else { op };
        self.workload.update(thread, &op);
        if thread < self.pool.concurrency()
            && let Some(meter) = &mut self.meter
        {
            meter.sent(process, op.time, first, self.workload.inner().is_write(&invocation));
        }
        if self.plan.system.kind.is_program() {
            self.outages.sent(op.time, self.workload.inner().is_write(&invocation));
        }
        if let Some(size) = self.plan.value_size() {
            size.encode(&mut request.body);
        }
        let read_only = request.read_only;
        let body = request.body;
        let open = Open {
            thread,
            invocation,
            first,
            invoked: op.time,
            is_read: read_only,
            is_recorded,
            hidden_error: None,
        };
        if self.phase == Phase::Main
            && self.plan.nemesis.adaptive().is_some()
            && self.workload.inner().is_write(&open.invocation)
        {
            self.faults.scheduler.observe(open.invoked, Observation::Sent(open.as_write()));
        }
        self.pool.begin(process, open);
        // The workload `recovery` counts failed requests, and a retry at another node would hide them.
        let fallback = if self.plan.is_unchecked() { Fallback::Never } else { fallback };
        let connection =
            if is_reader { ClientConnection::Reserved } else { self.recovery.connection(thread) };
        self.world.call(Call { process, sequence, nodes, read_only, body, fallback, connection });
        Ok(())
    }

    pub(super) fn complete(&mut self, process: u64, mut outcome: Outcome) -> Fallible<Completed> {
        let open = self.pool.end(process, &outcome);
        let reply = match &outcome {
            Outcome::Ok(_, reply) if self.is_by_hand => Some(reply.clone()),
            _ => None,
        };
        let is_damaged = !clients::decode_values(self.plan, &mut outcome);
        let has_result = self.plan.system.kind.is_program() && has_result(&outcome);
        let is_mismatch = matches!(outcome, Outcome::Mismatch(..));
        // A custom workload may forbid all further writes, so a refused write counts as a success in the
        // final check.
        let is_refused = is_mismatch && self.load.is_unrecorded && self.plan.custom_workload().is_some();
        let is_success = matches!(outcome, Outcome::Ok(..)) || is_refused;
        let answered =
            if let Outcome::Ok(node, _) | Outcome::Mismatch(node, _) = outcome { Some(node) } else { None };
        let failure = if let Outcome::Fail(reason) | Outcome::Info(reason) = &outcome {
            Some(reason.kind)
        } else {
            None
        };
        if let Outcome::Fail(reason) = &outcome
            && reason.kind == ReasonKind::Rejected
            && !self.is_by_hand
        {
            self.report_rejection(&open.invocation, &reason.text);
        }
        let (op, malformed) =
            clients::completion_of(self.workload(), self.world.now(), process, &open, outcome);
        let op = if open.is_recorded { self.write(op)? } else { op };
        if self.load.is_unrecorded && op.kind == Kind::Fail {
            // The write at the end of a run may fail because its object is full. Reporting it to the workload
            // as indeterminate makes the workload move on to a new key.
            self.workload.update(open.thread, &Op { kind: Kind::Info, ..op.clone() });
        } else {
            self.workload.update(open.thread, &op);
        }
        // In virtual time, a task may apply an acknowledged write later within the same instant. Only a
        // request that follows at once can show that.
        if op.kind == Kind::Ok && !open.is_read && matches!(self.plan.system.kind, SystemKind::Service) {
            self.workload.hurry();
        }
        if let Some(reason) = &malformed {
            self.report_reply(is_damaged, &open, &op, reason)?;
        } else if has_result {
            self.record_match(&op.f);
        } else if !self.is_by_hand
            && let Ok(supervision) = self.world.supervision()
            && let Some(reason) = supervision.constant_rejection()
        {
            return Err(wrong_file(&reason));
        }
        let is_write = self.workload.inner().is_write(&open.invocation);
        let is_malformed = malformed.is_some();
        let completed = Completed { open, op, answered, failure, reply, is_write, is_success, is_malformed };
        if self.plan.system.kind.is_program() {
            self.outages.observe(&completed, is_mismatch && self.plan.custom_workload().is_none());
        }
        self.observe_completion(&completed)?;
        if let Some(meter) = &mut self.meter {
            meter.observe_node(&completed, &**self.workload.inner());
            if is_mismatch && self.plan.custom_workload().is_some() {
                // A refusal may be the only correct answer for the rest of the run, so it counts as service.
                meter.ended(process, &Op { kind: Kind::Ok, ..completed.op.clone() }, false);
            } else {
                meter.ended(process, &completed.op, is_mismatch);
            }
        }
        let Completed { open, op, .. } = &completed;
        if op.kind == Kind::Ok && self.phase == Phase::Main {
            let last = std::mem::replace(&mut self.last_ok, op.time);
            if op.time.since(last) <= min_outage(self.plan.rate) || self.holds_clients() {
                self.reporter.record.totals.served = self.reporter.record.totals.served + op.time.since(last);
            }
        }
        if op.kind == Kind::Info {
            // The operation may still take effect, so this process must not do anything else.
            self.pool.retire(open.thread);
            // A fault may end a process long after its injection, and a client notices that first.
            if self.faults.active_crashes() > 0 {
                self.workload.inner_mut().observe_crash();
            }
        }
        // In a shell, add each typed key to the final reads, unless the system has refused it.
        if self.is_by_hand
            && self.phase == Phase::Main
            && open.thread < self.pool.concurrency()
            && op.kind != Kind::Fail
            && let Some(Value::String(key)) = self.workload.inner().request(&open.invocation).body.get("key")
            && let Some(keys) = self.workload.inner_mut().keys()
        {
            keys.adopt(key);
        }
        Ok(completed)
    }

    fn observe_completion(&mut self, completed: &Completed) -> Fallible {
        let &Completed { ref open, ref op, answered, is_write, is_success, .. } = completed;
        let is_black_box = self.plan.system.kind.is_black_box();
        if is_black_box
            && is_write
            && is_success
            && op.kind == Kind::Ok
            && let Some(node) = answered
        {
            let ack = AnyProbe::event(ProbeKind::ACK.record().with("f", &*open.invocation.f));
            self.observe_event(op.time, node, &ack);
        }
        self.baseline.writes.observe(completed);
        if self.plan.system.kind.is_program() {
            self.observe_absence_in_request(completed);
        }
        if answered.is_some() && self.faults.active.is_empty() && open.invoked >= self.faults.changed {
            self.pacing.observe_answer(completed);
        }
        self.sample_request(completed);
        if self.phase != Phase::Main {
            return Ok(());
        }
        // Injected faults may make any number of requests fail, so those failures do not count against the
        // run. The recovery check deals with requests that still fail after the healing.
        let is_expected = answered.is_none() && self.is_after_first_fault();
        if !is_expected {
            self.reporter.record.count_work(is_write, answered.is_some());
        }
        if is_write && !self.reporter.record.write_operations.contains(&op.f) {
            self.reporter.record.write_operations.push(op.f.clone());
        }
        self.consider_backoff(op.time);
        let workload = &mut **self.workload.inner_mut();
        let call_limit = self.world.call_limit();
        let writer =
            self.observation.observe_op(completed, self.plan, &mut self.faults, workload, call_limit);
        let Some(writer) = writer else { return Ok(()) };
        let leader = self.observation.observe_write(open.first, writer, &self.faults);
        self.set_leader(leader);
        if self.plan.both_sides { self.read_back(&open.invocation, writer) } else { Ok(()) }
    }

    /// Reads the key of a write that `writer` has just acknowledged from the other nodes, to find stale
    /// reads.
    fn read_back(&mut self, write: &Invocation, writer: NodeId) -> Fallible {
        let Some(read) = self.workload.inner().read_back(write) else { return Ok(()) };
        let now = self.world.now();
        let nodes = serving(&self.faults.roles, &self.workload.inner().request(&read).body);
        let readers =
            self.observation.due_readers(now, &nodes, writer, self.plan, &self.faults, &mut self.pool);
        readers.into_iter().try_for_each(|thread| self.call(thread, read.clone(), Fallback::Always))
    }

    /// Records that a reply to this operation has had a result where the system file expects it.
    pub(crate) fn record_match(&mut self, f: &str) {
        for failure in self.baseline.selectors.record_match(f) {
            self.fail("replies", failure);
        }
    }

    /// Reports the first request that a node did not understand. Checkers ignore failed operations, so they
    /// would pass a system that serves only a part of the workload.
    fn report_rejection(&mut self, invocation: &Invocation, error: &str) {
        if self
            .reporter
            .record
            .incidents
            .iter()
            .any(|(_, incident)| matches!(incident, Incident::Rejected { .. }))
        {
            return;
        }
        let request = Value::Object(self.workload.inner().request(invocation).body).to_string();
        self.incident(Incident::Rejected { request, error: error.to_owned() });
    }

    fn report_reply(&mut self, is_damaged: bool, open: &Open, op: &Op, reason: &str) -> Fallible {
        let anomaly = if is_damaged { "damaged-value" } else { "malformed-reply" };
        let node = op.node.as_deref().unwrap_or_default();
        let text = format!("{node} claimed that `{}` succeeded, but {reason}", op.f);
        let mut failure = Failure::new(Class::MalformedReply, anomaly, &text);
        failure.anomaly.evidence.insert(0, request_line(self, &open.invocation));
        let failure = if open.is_recorded { failure.shown_by(op) } else { failure };
        if is_damaged || !has_selectors(self, &open.invocation) {
            self.fail("replies", failure);
        } else if let Some(failure) = self.baseline.selectors.record_malformed(&op.f, failure)? {
            self.fail("replies", failure);
        }
        Ok(())
    }
}

//! Turns an invocation into a request, and the outcome of the request into a completion.

pub(super) mod pool;
pub(super) mod router;

use rashomon_core::generator::{Generator, Invocation};
use rashomon_core::{AnyProbe, Call, Fallback, Kind, NodeId, Op, Outcome, ProbeKind, Process, Value};
use rashomon_results::measurement::stall;

use super::{Completed, Interpreter, InterpreterError, Open};

impl Interpreter<'_> {
    pub(super) fn call(
        &mut self,
        thread: usize,
        invocation: Invocation,
        fallback: Fallback,
    ) -> Result<(), InterpreterError> {
        let mut request = self.clients.inner().request(&invocation);
        let (process, sequence) = self.pool.prepare(thread, &invocation, &mut request.body);
        if !self.plan.scenarios.is_empty() {
            self.scenario.last_requests.insert(invocation.f.to_string(), request.body.clone());
        }
        let is_pinned = self.clients.inner().is_pinned(&invocation);
        let mut nodes = self.router.route(self.pool.home(thread), invocation.node, is_pinned, &request.body);
        self.keep_side(thread, &mut nodes);
        let reserved = self.observation.is_reader(thread);
        let first = nodes[0];
        let op = self.op(Kind::Invoke, process, &invocation, invocation.value.clone(), None, first);
        let is_recorded = self.is_recording;
        let op = if is_recorded { self.write(op)? } else { op };
        self.clients.update(thread, &op);
        if let Some(meter) = self.meter.as_mut().filter(|_| thread < self.pool.concurrency()) {
            meter.sent(process, op.time, self.clients.inner().is_write(&invocation));
        }
        if let Some((size, _)) = self.plan.value_size() {
            size.encode(&mut request.body);
        }
        let call = Call {
            process,
            sequence,
            nodes,
            read_only: request.read_only,
            body: request.body,
            fallback,
            reserved,
        };
        let open = Open { thread, invocation, first, invoked: op.time, is_recorded };
        self.observe_call(&open);
        self.pool.begin(process, open);
        self.world.call(call);
        Ok(())
    }

    fn op(
        &self,
        kind: Kind,
        process: u64,
        invocation: &Invocation,
        value: Value,
        error: Option<String>,
        node: NodeId,
    ) -> Op {
        Op {
            index: 0,
            time: self.world.now(),
            kind,
            process: Process::Client(process),
            f: invocation.f.to_string(),
            value,
            key: invocation.key.clone(),
            error,
            node: Some(node.to_string()),
        }
    }

    pub(super) fn complete(
        &mut self,
        process: u64,
        mut outcome: Outcome,
    ) -> Result<Completed, InterpreterError> {
        let open = self.pool.end(process, &outcome);
        let anomaly = if self.decode_values(&mut outcome) { "malformed-reply" } else { "damaged-value" };
        let is_mismatch = matches!(outcome, Outcome::Mismatch(..));
        // A custom workload may forbid all further writes, so a refused write counts as a success in the
        // final check.
        let is_refused = is_mismatch && !self.is_recording && crate::custom::of(self.plan).is_some();
        let is_success = matches!(outcome, Outcome::Ok(..)) || is_refused;
        let answered =
            if let Outcome::Ok(node, _) | Outcome::Mismatch(node, _) = outcome { Some(node) } else { None };
        let (op, malformed) = self.completion_of(process, &open, outcome);
        let op = if open.is_recorded { self.write(op)? } else { op };
        if !self.is_recording && op.kind == Kind::Fail {
            // An object may be full, so the write at the end must also try new keys. Indeterminate operations
            // retire a key.
            self.clients.update(open.thread, &Op { kind: Kind::Info, ..op.clone() });
        } else {
            self.clients.update(open.thread, &op);
        }
        if let Some(reason) = &malformed {
            self.report_reply(anomaly, &open, &op, reason);
        }
        if self.plan.system.kind.is_black_box()
            && is_success
            && op.kind == Kind::Ok
            && self.clients.inner().is_write(&open.invocation)
            && let Some(node) = answered
        {
            self.observe_event(
                op.time,
                node,
                &AnyProbe::event(ProbeKind::ACK.record().with("f", &*open.invocation.f)),
            );
        }
        self.observe_write(&open, &op, is_success);
        let is_write = self.clients.inner().is_write(&open.invocation);
        // A compare-and-set that finds another value does not show that writes work.
        // A person may well repeat a request that the system is right to refuse.
        if self.plan.system.kind.is_black_box() && !self.is_by_hand && (is_success || op.kind != Kind::Ok) {
            self.watch_recovery(&open, &op, is_write, answered.is_some());
        }
        if self.last_ok.is_some() {
            self.record.operations.count(answered.is_some());
            if is_write {
                self.record.writes.count(answered.is_some());
                if !self.record.write_operations.contains(&op.f) {
                    self.record.write_operations.push(op.f.clone());
                }
            }
        }
        self.observe_op(&open, &op, answered)?;
        self.measure_node(&open, answered);
        if let Some(meter) = &mut self.meter {
            if is_mismatch && crate::custom::of(self.plan).is_some() {
                // A refusal may be the only correct answer for the rest of the run, so it counts as service.
                meter.ended(process, &Op { kind: Kind::Ok, ..op.clone() }, false);
            } else {
                meter.ended(process, &op, is_mismatch);
            }
        }
        if let Some(service) = &mut self.scenario.service {
            let is_read = self.clients.inner().request(&open.invocation).read_only;
            service.observe(open.invoked, open.first, is_read, &op);
        }
        if let (Kind::Ok, Some(last)) = (op.kind, self.last_ok) {
            self.last_ok = Some(op.time);
            if op.time.since(last) <= stall(self.plan.rate) {
                self.record.totals.served = self.record.totals.served + op.time.since(last);
            }
        }
        if op.kind == Kind::Info {
            // The operation may still take effect, so this process must not do anything else.
            self.pool.retire(open.thread);
            // A fault may end a process long after its injection, and a client notices that first.
            if self.faults.active_crashes() > 0 {
                self.clients.inner_mut().observe_crash();
            }
        }
        Ok(Completed {
            thread: open.thread,
            invocation: open.invocation,
            op,
            is_malformed: malformed.is_some(),
        })
    }

    /// Replaces the strings of `value-size` by their numbers. If one is damaged, makes the outcome malformed
    /// and returns false.
    fn decode_values(&self, outcome: &mut Outcome) -> bool {
        if let (Outcome::Ok(node, reply), Some((size, _))) = (&mut *outcome, self.plan.value_size())
            && let Err(damage) = size.decode(reply)
        {
            *outcome = Outcome::Malformed(*node, damage.to_string());
            return false;
        }
        true
    }

    /// Turns the outcome of a call into a completion. For a malformed reply, also returns the reason.
    fn completion_of(&self, process: u64, open: &Open, outcome: Outcome) -> (Op, Option<String>) {
        let (workload, asked) = (self.clients.inner(), &open.invocation);
        let ok = |value, node| self.op(Kind::Ok, process, asked, value, None, node);
        let not_ok =
            |kind, error, node| self.op(kind, process, asked, asked.value.clone(), Some(error), node);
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
                    return malformed(
                        format!("{reason}\nreply:   {:.2000}", Value::Object(reply).to_string()),
                        node,
                    );
                }
            },
            Outcome::Malformed(node, reason) => return malformed(reason, node),
            Outcome::Mismatch(node, reason) => match workload.mismatch(asked) {
                Some(value) => ok(value, node),
                None => not_ok(Kind::Fail, reason, node),
            },
            Outcome::Fail(reason) => not_ok(Kind::Fail, reason, open.first),
            Outcome::Info(reason) => not_ok(Kind::Info, reason, open.first),
        };
        (op, None)
    }
}

//! Turns requests, health checks and the readiness of nodes into samples.

use std::ops::Range;

use rashomon_checkers::recovery::{Limits, SampleResult, Signal, Tally};
use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, NodeId, Reason, ReasonKind, Time};

use super::{Interpreter, LastError, Stage, Status};
use crate::interpreter::clients::mean_interval;
use crate::interpreter::{Completed, Step};

impl Interpreter<'_> {
    pub(crate) fn sample_request(&mut self, completed: &Completed) {
        let Completed { open, op, answered, is_write, is_success, .. } = completed;
        let result = if self.is_answer(completed) { SampleResult::Ok } else { completed.error() };
        let without_retries =
            open.hidden_error.as_ref().map_or(result, |reason| SampleResult::of_error(reason.kind));
        if without_retries.is_error() && self.record().totals.ok > 0 {
            self.require_full_window();
        }
        self.track_stale_read(completed);
        let is_learning = self.recovery.stage == Stage::Baseline && self.record().totals.ok > 0;
        if !is_learning && self.recovery.timeline.is_none() {
            return;
        }
        // The harness's own reads would change the mix of requests, and so the share of errors.
        if open.thread >= self.pool.concurrency() {
            self.throttle_backlog_reads(completed);
            self.sample_canary(completed);
            return;
        }
        self.track_interrupted_write(completed);
        let is_passed_on = answered.is_some_and(|node| node != open.first);
        let mut samples =
            vec![(Signal::Requests, without_retries), (Signal::Operation(open.invocation.f.clone()), result)];
        // An abort does not say which node has answered.
        if answered.is_some() || result.is_error() {
            let signal = Signal::OperationAt(open.invocation.f.clone(), open.first);
            samples.push((signal, if is_passed_on { SampleResult::Error } else { result }));
        }
        if *is_write {
            // A failed compare-and-set usually counts as an executed write, since a lock may stay taken for
            // long. Only the last check, which tries new keys, needs a real success. A refusal counts for a
            // custom workload, whose rules may forbid all further writes.
            let is_executed = *is_success
                || answered.is_some() && !self.load.is_unrecorded
                || completed.failure == Some(ReasonKind::Declined) && self.plan.has_custom_rules();
            let is_declined = result == SampleResult::Ok && !is_executed;
            samples.push((Signal::Writes, if is_declined { SampleResult::Declined } else { result }));
        }
        if self.is_in_baseline() && self.plan.system.kind.is_program() {
            self.count_baseline_attempt(completed, without_retries);
        }
        for (signal, result) in samples {
            if result != SampleResult::Ok && self.enforces_recovery() {
                let mut op = op.clone();
                op.error = op.error.or_else(|| Some(open.hidden_error.as_ref()?.text.clone()));
                if let Signal::OperationAt(_, node) = signal {
                    // The evidence is in the log of this node, even if another one has answered.
                    op.node = Some(node.to_string());
                }
                let request = Box::new((open.invocation.clone(), op));
                self.recovery.last_errors.insert(signal.clone(), LastError::Request(request));
            }
            self.sample(signal, open.invoked..op.time, result);
        }
        if self.is_in_baseline() && self.recovery.baseline.is_due_for_review() {
            self.review_baseline();
        }
    }

    /// Makes the current or the next check measure the share of errors. After an error, one success of each
    /// operation no longer proves that the system is healthy.
    fn require_full_window(&mut self) {
        if self.recovery.status == Status::Recovered {
            self.recovery.status = Status::Unchecked;
        }
        if let Some(timeline) = &mut self.recovery.timeline
            && timeline.limits.window < Limits::WINDOW
        {
            timeline.limits.window = Limits::WINDOW;
            self.workload.set_mean(mean_interval(self.plan));
        }
    }

    /// Whether a healthy system may end a request in this way.
    pub(super) fn is_answer(&self, completed: &Completed) -> bool {
        match completed.failure {
            None => completed.answered.is_some(),
            Some(ReasonKind::Declined) => true,
            // Without transactions or rules, a program has no good reason to abort.
            Some(ReasonKind::Aborted) => {
                !self.plan.system.kind.is_program()
                    || self.plan.has_custom_rules()
                    || self.plan.system.has_transactions(&self.plan.workload)
            }
            Some(ReasonKind::Unavailable | ReasonKind::Throttled | ReasonKind::Rejected) => false,
        }
    }

    /// Sends one request of a recovery check, and waits for its completion.
    pub(super) fn send_and_wait(&mut self, invocation: Invocation, fallback: Fallback) -> Step<Completed> {
        let thread = *self.recovery.thread.get_or_insert_with(|| self.pool.add_thread(self.nodes[0]));
        self.call(thread, invocation, fallback)?;
        loop {
            if let Some(completed) = self.next_completion(Time::MAX)?
                && completed.open.thread == thread
            {
                return Ok(completed);
            }
        }
    }

    /// Requires `signal`, adds a request of a recovery check as its sample, and judges the timeline again.
    pub(super) fn sample_own_request(
        &mut self,
        signal: Signal,
        completed: &Completed,
        result: SampleResult,
    ) -> Step {
        let Some(timeline) = &mut self.recovery.timeline else { return Ok(()) };
        let Completed { open, op, .. } = completed;
        timeline.require(signal.clone(), Tally::default());
        timeline.add(&signal, open.invoked..op.time, result);
        if result.is_error() {
            let request = Box::new((open.invocation.clone(), op.clone()));
            self.recovery.last_errors.insert(signal, LastError::Request(request));
        }
        Ok(self.judge_recovery()?)
    }

    pub(crate) fn sample_health(&mut self, node: NodeId, started: Time, result: Result<(), Reason>) {
        let mut sample = SampleResult::Ok;
        if let Err(Reason { kind, text }) = result {
            sample = SampleResult::of_error(kind);
            self.recovery.last_errors.insert(Signal::Health(node), LastError::HealthCheck(text));
        }
        self.sample(Signal::Health(node), started..started, sample);
    }

    /// Records whether the faults have ended, and which nodes are ready.
    pub(crate) fn sample_nodes(&mut self) {
        let Some(timeline) = &mut self.recovery.timeline else { return };
        let now = self.world.now();
        timeline.until = now;
        // A recovery begins when all containers run. The kubelet's back-off is not the system's time.
        let has_pods = self.plan.system.kind.external().is_some_and(rashomon_plan::ExternalProgram::has_pods);
        if has_pods && self.world.running().len() + self.reporter.record.crashed.len() < self.nodes.len() {
            self.faults.disturb(now);
            timeline.healed = now;
            self.recovery.judgement = None;
        }
        let healed = self.faults.calm_since().unwrap_or(Time::MAX);
        if !timeline.faults.is_empty() && timeline.healed != healed {
            timeline.healed = healed;
            self.recovery.judgement = None;
        }
        let ready = self.world.ready();
        for &node in &self.nodes {
            // A measured run also waits until a node that was hit serves again.
            let is_back = self.meter.as_ref().is_none_or(|meter| !meter.returns.is_pending(node));
            let is_ready = ready.contains(&node) || self.recovery.recycling.contains(&node);
            let result = SampleResult::of(is_back && is_ready);
            let last = timeline.series(&Signal::Ready(node)).and_then(|series| series.samples.last());
            let is_known = last.is_some_and(|last| {
                last.result == result
                    && (now < timeline.healed || last.start >= timeline.healed && !result.is_error())
            });
            if !is_known {
                timeline.add(&Signal::Ready(node), now..now, result);
            }
        }
    }

    pub(super) fn sample(&mut self, signal: Signal, span: Range<Time>, result: SampleResult) {
        if let Some(timeline) = &mut self.recovery.timeline {
            timeline.add(&signal, span, result);
        }
        if self.is_in_baseline() {
            self.recovery.baseline.add(signal, result);
        }
    }
}

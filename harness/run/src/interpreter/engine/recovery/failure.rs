//! Reports a recovery that was missed or stays undecided, and ends the trials.

use rashomon_checkers::recovery::{Doubt, Judgement, Outage, Signal, Tally, Timeline};
use rashomon_results::{Note, NoteKind, counted};
use rashomon_verdict::{Deadline, Failure, Incident, RECOVERY_CHECK};

use super::{Interpreter, LastError, Status};
use crate::interpreter::Report;
use crate::interpreter::engine::suite;
use crate::interpreter::health::{evidence, of_operation};
use crate::interpreter::record::failure::timeout_key;

/// The anomalies that checkers report for missing work.
const LOSSES: [&str; 3] = ["lost-element", "lost-record", "unfinished-job"];

impl Interpreter<'_> {
    pub(super) fn report_recovery(&mut self, timeline: &Timeline, judgement: &Judgement) {
        let Some(outage) = judgement.outage() else { return };
        // Once a node has crashed, other failures follow from that.
        if self.check_nodes().is_err() {
            return;
        }
        // On a starved machine, missing work may just be late, so it counts as a missed deadline.
        if outage.signal == Signal::Backlog
            && self.is_work_missing(timeline, judgement)
            && !self.reporter.was_starved(self.world, timeline.until.since(outage.since))
        {
            self.leave_work_to_checkers();
            return;
        }
        // End the trials, since another restart could repair the system and hide the failure.
        if self.faults.scheduler.end_trials() {
            self.recovery.has_dropped_trials =
                self.plan.kinds().len() > 1 || self.plan.system.roles.len() > 1;
        }
        let symptom = self.symptom(timeline, outage);
        if let Some(fault) = self.faults.active_mild_fault() {
            self.incident(Incident::FailedUnderFault { fault: fault.to_string(), symptom });
            return;
        }
        self.recovery.status = Status::Failed;
        match judgement {
            Judgement::NoEvidence(_, Doubt::RateLimit) => {
                self.incident(Incident::RateLimited { symptom });
            }
            Judgement::NoEvidence(_, Doubt::Undecided) => {
                self.recovery.status = Status::Undecided;
                self.report_undecided(timeline, outage, &symptom);
            }
            _ if outage.signal == Signal::Verify && self.suite.has_skipped_tests => {
                self.incident(Incident::VerifySkipped { symptom: suite::SKIPPED.to_owned() });
            }
            _ => self.report_missed(timeline, outage, &symptom),
        }
    }

    /// Adds a note, once per run, if a fault on a timer begins before the system has recovered from the
    /// previous one.
    pub(super) fn note_open_recovery(&mut self) {
        let (Some(timeline), Some(Judgement::Pending(signal))) =
            (&self.recovery.timeline, &self.recovery.judgement)
        else {
            return;
        };
        let last = timeline.series(signal).and_then(|series| series.samples.last());
        if self.enforces_recovery()
            && !self.faults.scheduler.has_trials()
            && last.is_some_and(|last| last.start >= timeline.healed && last.result.is_error())
            && !self.recovery.has_noted_open_recovery
        {
            self.recovery.has_noted_open_recovery = true;
            let text = format!(
                "a fault began before the system had recovered ({signal}), so that recovery was not checked"
            );
            self.report(Report::Note(Note::new(NoteKind::Scope, text)));
        }
    }

    /// Describes how a signal has failed, for the verdict.
    fn symptom(&mut self, timeline: &Timeline, Outage { signal, since, results }: &Outage) -> String {
        let seconds = format!("{:.0} s", timeline.until.since(*since).as_secs_f64());
        match signal {
            Signal::Ready(node) => format!("{node} was not ready for {seconds}"),
            Signal::Backlog => {
                format!(
                    "no work was done for {seconds} (`settle` plus `recovery-timeout`), and {} never became visible",
                    self.waiting_writes()
                )
            }
            Signal::BacklogAt(node) => {
                format!(
                    "for {seconds} (`settle` plus `recovery-timeout`), {node} did not show a write that other nodes showed"
                )
            }
            Signal::FreshReads => format!(
                "for {seconds} (`settle` plus `recovery-timeout`), {} of {} reads lacked a write that the same node had shown before",
                results.errors, results.total
            ),
            _ if results.errors < results.total => {
                let what = match signal {
                    Signal::Verify => "runs of `verify`".to_owned(),
                    Signal::Health(node) => format!("health checks of {node}"),
                    _ => "requests".to_owned(),
                };
                let Tally { total, errors } =
                    timeline.series(signal).map(|series| series.baseline).unwrap_or_default();
                format!(
                    "{} of {} {what} failed in {seconds}, and {errors} of {total} in the baseline",
                    results.errors, results.total
                )
            }
            Signal::Health(node) => format!("{node} failed its own health check for {seconds}"),
            Signal::Verify => format!("`verify` kept failing for {seconds} (`recovery-timeout`)"),
            Signal::Operation(name) => format!("no `{name}` succeeded for {seconds}"),
            Signal::OperationAt(name, node) => format!("{node} executed no `{name}` for {seconds}"),
            Signal::InterruptedKeys => {
                format!("a fault interrupted a write, and its key accepted no write for {seconds}")
            }
            Signal::Writes => format!("no write succeeded for {seconds}"),
            Signal::Requests | Signal::FinalReads(_) | Signal::Scenario => {
                format!("no request succeeded for {seconds}")
            }
        }
    }

    fn report_missed(&mut self, timeline: &Timeline, outage: &Outage, symptom: &str) {
        let waited = timeline.until.since(outage.since);
        let timeout = timeline.limits.timeout;
        let late =
            format!("the system did not recover within {timeout:?}{}: {symptom}", timeout_key(self.plan));
        let slow = |evidence: &str| Failure::liveness("slow-recovery", waited, &format!("{late}{evidence}"));
        let mut failure = match (&outage.signal, self.recovery.last_errors.get(&outage.signal)) {
            (Signal::Verify, _) => {
                self.report_failed_verify(symptom, waited);
                return;
            }
            (Signal::Backlog | Signal::BacklogAt(_), _) => Failure::liveness("no-progress", waited, symptom),
            (Signal::FreshReads, Some(LastError::Request(request))) => {
                let (invocation, op) = &**request;
                let text = format!("{symptom}{}", evidence(self, invocation, op));
                let mut failure = Failure::liveness("stale-answers", waited, &text);
                failure.anomaly.details.insert("seen_at".to_owned(), op.node.clone().into());
                failure
            }
            (Signal::Ready(node), _) => {
                let text = format!("{late}{}", self.last_output(*node));
                Failure::late("not-ready", Deadline::Start(timeout), waited, &text)
            }
            (Signal::Health(node), Some(LastError::HealthCheck(reason))) => {
                slow(&format!("\nerror:   {reason}{}", self.last_output(*node)))
            }
            (_, Some(LastError::Request(request))) => {
                let (invocation, op) = &**request;
                let mut failure = slow(&evidence(self, invocation, op));
                failure.anomaly.details.insert("seen_at".to_owned(), op.node.clone().into());
                if outage.results.errors < outage.results.total {
                    failure
                } else {
                    of_operation(failure, self, invocation)
                }
            }
            _ => slow(""),
        };
        if let Signal::Ready(node) | Signal::Health(node) | Signal::BacklogAt(node) = outage.signal {
            failure.anomaly.details.insert("seen_at".to_owned(), node.to_string().into());
        }
        if outage.signal == Signal::InterruptedKeys {
            let write = &self.recovery.interrupted.last_checked;
            failure.anomaly.details.insert("interrupted".to_owned(), [write.start.0, write.end.0].into());
        }
        self.fail(RECOVERY_CHECK, failure);
    }

    fn report_undecided(&mut self, timeline: &Timeline, outage: &Outage, symptom: &str) {
        if outage.signal == Signal::Backlog {
            let seconds = timeline.until.since(timeline.awaited.unwrap_or(outage.since)).as_secs();
            let writes = self.waiting_writes();
            self.incident(Incident::BacklogTimedOut { writes, seconds });
        } else {
            self.incident(Incident::TooFewSamples { symptom: symptom.to_owned() });
        }
    }

    fn waiting_writes(&mut self) -> String {
        let count = self.workload.inner_mut().backlog().map_or(0, |backlog| backlog.len());
        counted(count as u64, "acknowledged write", "acknowledged writes")
    }

    /// Whether some acknowledged work seems lost: it does not appear, although the system is neither stuck
    /// nor slow.
    fn is_work_missing(&mut self, timeline: &Timeline, judgement: &Judgement) -> bool {
        let Some(backlog) = self.workload.inner_mut().backlog() else { return false };
        match judgement {
            Judgement::Missed(_) => {
                !backlog.has_only_waiting_since(self.faults.calm_since().unwrap_or_default())
            }
            _ => timeline.until > backlog.progress() + timeline.limits.timeout + timeline.limits.settle,
        }
    }

    /// Stops waiting for the backlog. The final reads show whether that work is lost.
    fn leave_work_to_checkers(&mut self) {
        if self.load.is_unrecorded {
            let writes = self.waiting_writes();
            self.incident(Incident::LastWritesMissing { writes });
        }
        if let Some(backlog) = self.workload.inner_mut().backlog() {
            backlog.forget();
        }
        self.recovery.backlog.has_missing_work = true;
        // End the trials, since another fault could make the work reappear and hide the loss. If the loss may
        // be a known one, the remaining trials must still run.
        let may_be_known = LOSSES.iter().any(|name| self.reporter.may_be_known(Some(name)));
        if !may_be_known && !self.faults.is_stopped() && self.faults.scheduler.end_trials() {
            self.reporter.record.incidents.push((self.world.now(), Incident::EndedByMissingWork));
        }
    }
}

//! A step that has not worked: how long it gets, and what the user sees of it.

use std::time::Duration;

use rashomon_core::rpc::{MISSING, PENDING};
use rashomon_core::{Exchange, Process, ReasonKind, Value};
use rashomon_plan::secrets::redact;
use rashomon_results::counted;
use rashomon_verdict::thresholds::{MIN_REHEARSAL_TRIES, SAMPLING_TIME};
use rashomon_workloads::Goal;

use super::passes::Retries;
use crate::interpreter::capabilities::last_output;
use crate::interpreter::health::whole_wait;
use crate::interpreter::record::failure::node_of;
use crate::interpreter::{Completed, Interpreter, Report};

/// An operation that has ended, with its request and reply in the program's own protocol.
#[derive(Clone)]
pub(super) struct Sent {
    pub(super) completed: Completed,
    exchange: Option<Exchange>,
}

impl Sent {
    pub(super) fn new(run: &Interpreter<'_>, completed: Completed) -> Sent {
        let exchange = match (run.world().diagnostics(), completed.op.process) {
            (Ok(diagnostics), Process::Client(process)) => diagnostics.last_exchange(process),
            _ => None,
        };
        Sent { completed, exchange }
    }

    pub(super) fn has_reply(&self) -> bool {
        self.exchange.as_ref().is_some_and(|exchange| exchange.reply.is_some())
    }

    /// The request, the reply and the line of the system file.
    pub(super) fn lines(&self, run: &Interpreter<'_>) -> Vec<String> {
        let Some(Exchange { request, reply, place, .. }) = &self.exchange else {
            let request = Value::Object(run.workload().request(&self.completed.open.invocation).body);
            return vec![line("request", &redact(&request.to_string()))];
        };
        let lines = [line("request", request), line("reply", reply.as_deref().unwrap_or("none"))];
        lines.into_iter().chain(place.iter().map(|place| line("file", place))).collect()
    }
}

fn line(label: &str, text: &str) -> String {
    format!("{:<10}{text}", format!("{label}:"))
}

pub(super) struct Miss {
    /// The number of steps before it.
    pub(super) step: usize,
    pub(super) operation: String,
    pub(super) goal: Option<Goal>,
    /// `None` if the step waits for a request of the load, and none has ended.
    pub(super) sent: Option<Sent>,
    /// The step before it.
    pub(super) earlier: Option<Sent>,
}

impl Miss {
    /// The goal, if the request has succeeded and only its result was another.
    pub(super) fn unmet_goal(&self) -> Option<&Goal> {
        let has_succeeded = |sent: &Sent| sent.completed.is_success && sent.completed.op.error.is_none();
        self.goal.as_ref().filter(|_| self.sent.as_ref().is_some_and(has_succeeded))
    }

    /// Whether the result was another, and the workload lets the right one come late.
    pub(super) fn may_lag(&self) -> bool {
        self.unmet_goal().is_some_and(|goal| goal.may_lag)
    }

    /// Whether a node has replied, and the reply counts as a refusal or as malformed.
    pub(super) fn may_be_misread(&self) -> bool {
        self.unmet_goal().is_none() && self.sent.as_ref().is_some_and(|sent| sent.completed.failure.is_none())
    }

    /// Whether a system that is still starting may end a request like this.
    fn may_be_start(&self, run: &Interpreter<'_>) -> bool {
        let Some(Sent { completed, exchange }) = &self.sent else { return true };
        match completed.failure {
            _ if exchange.as_ref().is_some_and(|exchange| exchange.is_rejection) => false,
            Some(kind) if kind.is_refusal() => true,
            Some(ReasonKind::TimedOut | ReasonKind::Unsent) => true,
            Some(_) => !run.baseline().writes.has_any(),
            None => false,
        }
    }

    /// For how long the step is repeated before the first fault.
    fn timeout(&self, run: &Interpreter<'_>, retries: &Retries) -> Duration {
        let longest = run.baseline().warm_up_timeout;
        let brief = SAMPLING_TIME.min(longest);
        // Without a file that may be wrong, the run goes on, and the final reads wait for the write.
        if self.may_lag() && run.policy().may_blame_file {
            whole_wait(run)
        } else if self.unmet_goal().is_some() {
            brief + run.plan().system.settle
        } else if self.may_be_start(run) || retries.count < MIN_REHEARSAL_TRIES {
            longest
        } else {
            brief
        }
    }

    pub(super) fn has_time_left(&self, run: &Interpreter<'_>, retries: &Retries) -> bool {
        run.elapsed(retries.since) < self.timeout(run, retries)
    }

    /// Decides whether a step before the first fault gets another attempt. A long wait shows its reason.
    pub(super) fn is_repeated(&self, run: &mut Interpreter<'_>, retries: &mut Retries) -> bool {
        let is_repeated = self.has_time_left(run, retries);
        let may_settle = self.unmet_goal().is_some() && run.elapsed(retries.since) < run.plan().system.settle;
        if is_repeated && self.sent.is_some() && !may_settle && retries.is_due_for_message(run) {
            let text = format!("`{}` does not work yet{}", self.operation, self.evidence(run));
            run.report(Report::Warning(text));
        }
        is_repeated
    }

    /// How the step has ended: its error, or else its result.
    fn result(&self) -> String {
        let Some(Sent { completed: Completed { op, mismatch, .. }, .. }) = &self.sent else {
            return "no client has sent it".to_owned();
        };
        // The result of a record that is not complete says why.
        let reason = [PENDING, MISSING].iter().find_map(|name| op.value.get(name)?.as_str());
        let error = op.error.as_deref().or(mismatch.as_deref()).or(reason);
        error.map_or_else(|| format!("{:.200}", redact(&op.value.to_string())), redact)
    }

    fn expected(&self) -> &str {
        self.goal.as_ref().map_or("a success", |goal| &goal.text)
    }

    /// What was expected and what has happened, in one line.
    pub(super) fn problem(&self) -> String {
        format!("expected {}, and got: {}", self.expected(), self.result())
    }

    /// The request as it was sent, the reply as it was received, the line of the system file, and what was
    /// expected. Each line follows a line break.
    pub(super) fn evidence(&self, run: &Interpreter<'_>) -> String {
        let mut lines = self.sent.as_ref().map_or_default(|sent| sent.lines(run));
        lines.extend([line("expected", self.expected()), line("got", &self.result())]);
        // The mistake may be in the request that should have changed the data.
        if let (Some(_), Some(earlier)) = (self.unmet_goal(), &self.earlier) {
            lines.push(format!("after this `{}`:", earlier.completed.op.f));
            lines.extend(earlier.lines(run));
        }
        lines.iter().flat_map(|line| ["\n  ", line]).collect()
    }

    /// The end of the log of the node that has failed the request. Each line follows a line break.
    pub(super) fn log(&self, run: &Interpreter<'_>) -> String {
        let failed = self.sent.iter().map(|sent| &sent.completed).find(|sent| sent.answered.is_none());
        let node = failed.and_then(|failed| node_of(&failed.op));
        let log = node.map_or_default(|node| last_output(run.world(), node));
        // The lines of the harness are about the start of the node, which has succeeded.
        let lines: Vec<&str> =
            log.lines().filter(|line| !line.trim_start().starts_with("[rashomon]")).collect();
        let has_output = lines.iter().filter(|line| !line.is_empty()).count() > 1;
        if has_output { lines.join("\n  ") } else { String::new() }
    }
}

/// How often and for how long a step was tried, as in `12 tries over 5 s`.
pub(super) fn tries(run: &Interpreter<'_>, retries: &Retries) -> String {
    let tries = counted(retries.count.into(), "try", "tries");
    format!("{tries} over {} s", run.elapsed(retries.since).as_secs())
}

//! Violations that no checker finds in a history: malformed replies, crashes, and a system that does not
//! serve its clients.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Anomaly, Cause, Class, Map, NodeId, Op, ProcessExit, Value, Verdict};
use rashomon_results::Ended;

use crate::interpreter::{Interpreter, InterpreterError, Open};
use crate::progress::Event;
use crate::verdict::{Deadline, Guarantees, Late, Observation, Symptom, excuse};

/// The row of the verdict that says whether the system is healthy at the end.
pub(crate) const RECOVERY_CHECK: &str = "recovery";

/// The result of a part of a run.
pub(crate) type Step<T = ()> = Result<T, Halt>;

/// Why a part of a run has ended early.
pub(crate) enum Halt {
    /// The whole run ends.
    Ended(Ended),
    /// The system has not done what was expected.
    Failed(Box<Failure>),
    /// The reason, such as a crash, is already recorded.
    Reported,
    /// The harness has failed.
    Error(InterpreterError),
}

impl From<InterpreterError> for Halt {
    fn from(error: InterpreterError) -> Halt {
        Halt::Error(error)
    }
}

impl From<Failure> for Halt {
    fn from(failure: Failure) -> Halt {
        Halt::Failed(Box::new(failure))
    }
}

/// Something that the system did wrong.
pub(crate) struct Failure {
    class: Class,
    pub(crate) anomaly: Anomaly,
    /// The deadline that the system has missed, and for how long it was observed.
    missed: Option<(Deadline, Duration)>,
}

impl Failure {
    /// The first line of `text` is the reason. The others are evidence, such as the end of a log.
    pub(crate) fn new(class: Class, name: &str, text: &str) -> Failure {
        let mut lines = text.lines().map(rashomon_system_file::secrets::redact);
        let (name, because, evidence) = (name.to_owned(), lines.next().unwrap_or_default(), lines.collect());
        let anomaly = Anomaly { name, key: None, events: Vec::new(), evidence, because, details: Map::new() };
        Failure { class, anomaly, missed: None }
    }

    /// A liveness failure: the expected event did not occur within `waited`.
    pub(crate) fn liveness(name: &str, waited: Duration, text: &str) -> Failure {
        Failure::late(name, Deadline::Timeout(waited), waited, text)
    }

    /// The system has missed a deadline during the last `period`.
    pub(crate) fn late(name: &str, deadline: Deadline, period: Duration, text: &str) -> Failure {
        Failure { missed: Some((deadline, period)), ..Failure::new(Class::Liveness, name, text) }
    }

    /// Attaches the operation that shows the failure.
    pub(crate) fn shown_by(mut self, op: &Op) -> Failure {
        self.anomaly.key.clone_from(&op.key);
        self.anomaly.events.push(op.index);
        self
    }
}

impl Interpreter<'_> {
    /// Records the result of a check. `Ok` holds its summary.
    pub(crate) fn conclude(&mut self, check: &str, result: Step<String>) -> Result<(), InterpreterError> {
        match result {
            Ok(summary) if self.crashed.is_empty() => {
                self.record.checks.push(Verdict { class: Class::Liveness, ..Verdict::valid(check, summary) });
                Ok(())
            }
            Ok(_) => Ok(()),
            Err(halt) => self.halted(check, halt),
        }
    }

    pub(crate) fn halted(&mut self, check: &str, halt: Halt) -> Result<(), InterpreterError> {
        match halt {
            Halt::Ended(ended) => self.record.ended = ended,
            // Once a node has crashed, other failures follow from that.
            Halt::Failed(failure) if self.crashed.is_empty() => self.report(check, *failure),
            Halt::Failed(_) | Halt::Reported => {}
            Halt::Error(error) => return Err(error),
        }
        Ok(())
    }

    /// Records a failure. The verdict decides later whether a missed deadline has an excuse.
    pub(crate) fn report(&mut self, check: &str, Failure { class, mut anomaly, missed }: Failure) {
        anomaly.details.insert("time".to_owned(), self.world.now().0.into());
        if let Some((deadline, period)) = missed {
            self.observe(check, Symptom::Late(self.late(deadline, period)), anomaly);
            return;
        }
        let text = format!("{}: {}", anomaly.name, anomaly.because);
        let goes_on = class != Class::Crash && self.may_be_known(&anomaly.name);
        if self.record.add_anomaly(check, class, anomaly) && !goes_on {
            self.observer.event(&Event::Violation(&text));
        }
    }

    /// The circumstances of a deadline during the last `period`.
    pub(crate) fn late(&self, deadline: Deadline, period: Duration) -> Late {
        let until = self.world.now();
        let delay = self.monitor.as_ref().map(|monitor| monitor.delay(period, deadline.window()));
        Late { deadline, from: until - period, until, delay, damaged: self.world.damaged() }
    }

    /// Records an observation. Returns whether the run can go on, because the failure has an excuse or may be
    /// known.
    fn observe(&mut self, check: &str, symptom: Symptom, anomaly: Anomaly) -> bool {
        let excuse_for = |symptom: &Symptom| {
            excuse(symptom, Guarantees::of(self.plan), &self.record.faults).map(|used| (used.excuse, used.id))
        };
        let (used, text) = (excuse_for(&symptom), format!("{}: {}", anomaly.name, anomaly.because));
        let may_be_known = used.is_none() && self.goes_on_after(&anomaly.name, &symptom);
        // A program may exit several times a second. Entries are matched with each violation, though.
        let may_merge = used.is_some() || self.known.is_empty();
        let is_same = |other: &&mut Observation| {
            may_merge && other.anomaly.because == anomaly.because && excuse_for(&other.symptom) == used
        };
        if let Some(same) = self.record.observations.iter_mut().rev().take(self.nodes.len() * 2).find(is_same)
        {
            same.count += 1;
            same.symptom = symptom;
            return used.is_some();
        }
        self.record.observations.push(Observation { check: check.to_owned(), symptom, anomaly, count: 1 });
        if used.is_none_or(|(excuse, _)| !excuse.spec().allows) {
            self.record.has_failed = true;
            self.observer.event(&if used.is_some() || may_be_known {
                Event::Problem(&text)
            } else {
                Event::Violation(&text)
            });
        }
        used.is_some() || may_be_known
    }

    pub(crate) fn report_exit(&mut self, exit: &ProcessExit, report: &str) {
        self.clients.inner_mut().observe_crash();
        let node = exit.node;
        let mut anomaly = Failure::new(Class::Crash, "crash", &format!("{node} {report}")).anomaly;
        anomaly.details.insert("time".to_owned(), exit.at.0.into());
        anomaly.details.insert("started".to_owned(), exit.started.0.into());
        anomaly.details.insert("node".to_owned(), node.to_string().into());
        if !self.observe("nodes", Symptom::Exit(exit.clone()), anomaly.clone()) {
            self.crashed.insert(node);
        } else if self.world.revive(node) {
            // A fault that asks a node to stop counts the restart itself.
            self.faults.restarts += u64::from(exit.stop_request.is_none());
            if exit.has_damage && exit.stop_request.is_none() {
                // The recovery begins when the files are restored.
                self.faults.disturb(exit.at);
            }
        } else {
            self.crashed.insert(node);
            anomaly.because += ", and stays down: it has changed a damaged file, which cannot be restored";
            self.observe(
                "nodes",
                Symptom::Late(self.late(Deadline::Timeout(Duration::ZERO), Duration::ZERO)),
                anomaly,
            );
        }
    }

    pub(crate) fn report_crash(&mut self, node: NodeId, report: &str) {
        self.crashed.insert(node);
        self.report("nodes", Failure::new(Class::Crash, "crash", &format!("{node} crashed: {report}")));
    }

    pub(crate) fn report_late_start(&mut self, node: NodeId, report: &str) {
        let failure = Failure::late(
            "not-ready",
            Deadline::Start(self.recovery.timeout()),
            self.recovery.timeout(),
            &format!("after a restart, {node} {report}"),
        );
        self.report(RECOVERY_CHECK, failure);
        self.crashed.insert(node);
    }

    /// As after a crash, the system need not recover without this node. Losing control of a node is not a
    /// violation, though.
    pub(crate) fn report_lost_control(&mut self, node: NodeId) {
        self.crashed.insert(node);
        let text =
            format!("the harness lost control of the clock or disk of {node}, and ended it; see its log");
        self.problem(Cause::Harness, &text);
    }

    pub(crate) fn report_output(&mut self, node: NodeId, line: &str) {
        let text = format!("{node} wrote invalid output: {line}");
        self.report("replies", Failure::new(Class::MalformedReply, "invalid-output", &text));
    }

    pub(crate) fn report_reply(&mut self, anomaly: &str, open: &Open, op: &Op, reason: &str) {
        let text = format!(
            "{} claimed that `{}` succeeded, but {reason}",
            op.node.as_deref().unwrap_or_default(),
            op.f
        );
        let mut failure = Failure::new(Class::MalformedReply, anomaly, &text);
        failure.anomaly.evidence.insert(0, self.request_line(&open.invocation));
        self.report("replies", if open.is_recorded { failure.shown_by(op) } else { failure });
    }

    fn request_line(&self, invocation: &Invocation) -> String {
        let request = Value::Object(self.clients.inner().request(invocation).body);
        let form =
            if self.plan.value_size().is_some() { ", with values as strings (`value-size`)" } else { "" };
        rashomon_system_file::secrets::redact(&format!("request: {request}{form}"))
    }

    /// The request and the error of an operation that did not succeed, and the last output at its node.
    /// Begins with a line break.
    pub(crate) fn evidence(&self, invocation: &Invocation, op: &Op) -> String {
        let output = node_of(op).map(|node| self.world.last_output(node)).unwrap_or_default();
        format!(
            "\n{}\nerror:   {}{output}",
            self.request_line(invocation),
            op.error.as_deref().unwrap_or_default()
        )
    }
}

pub(crate) fn node_of(op: &Op) -> Option<NodeId> {
    op.node.as_ref()?.parse().ok()
}

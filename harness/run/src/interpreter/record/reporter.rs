//! Adds failures and problems to the record, and shows them while the run goes on.
//!
//! A run continues after a failure that a `[[known]]` entry may accept, so that a known failure hides no
//! later one.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::time::Duration;

use rashomon_core::{Anomaly, Class, Diagnostics, ProcessExit, Time, Violation, World};
use rashomon_plan::Plan;
use rashomon_results::Note;
use rashomon_verdict::{
    BrokenInvariant, CheckResult, Deadline, Failure, Guarantees, Incident, Late, MAX_KEPT, Observation,
    Record, Rules, Symptom, tolerate,
};

use crate::interpreter::{Fallible, Halt, Step};
use crate::progress::{Event, Observer};

/// After this many exits in a row without serving a request, a node stays down.
const MAX_FAILED_STARTS: usize = 3;

/// What a health check, a scenario or the shell can add to the record.
pub(crate) enum Report {
    /// A violated invariant.
    Violation(Violation),
    /// The name of a check, and a crash that its steps have caused.
    Crash(&'static str, Anomaly),
    /// A message that is shown now, and not kept.
    Warning(String),
    Note(Note),
}

/// Measures how much time other work on the machine takes away from a run.
pub(crate) trait Monitor {
    /// Sets the processes of the system under test.
    fn set_nodes(&self, pids: &[i32]);

    /// The largest total delay within any stretch of time as long as `deadline`, during the last `period`.
    fn delay(&self, period: Duration, deadline: Deadline) -> Duration;
}

pub(crate) struct Reporter<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) record: Record,
    pub(crate) observer: &'a mut dyn Observer,
    /// Measures how overloaded the machine is. Only runs in real time have a monitor.
    pub(crate) monitor: Option<Box<dyn Monitor>>,
    /// The rules with the `[[known]]` entries, if the run can have any.
    pub(crate) rules: Option<&'a Rules>,
    /// The names of the violations that were shown.
    shown: BTreeSet<String>,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(plan: &'a Plan, observer: &'a mut dyn Observer) -> Reporter<'a> {
        Reporter {
            plan,
            record: Record::new(plan.kinds()),
            observer,
            monitor: None,
            rules: None,
            shown: BTreeSet::new(),
        }
    }

    /// Shows the first violation of each name. One mistake often violates an invariant at every later step.
    pub(crate) fn show_violation(&mut self, name: &str, text: &str) {
        if self.shown.insert(name.to_owned()) {
            self.observer.event(&Event::Violation(text));
        }
    }

    pub(crate) fn add(&mut self, now: Time, report: Report) {
        match report {
            Report::Violation(violation) => self.violation(now, violation),
            Report::Crash(check, crash) => {
                self.record.add_anomaly(check, Class::Crash, crash);
            }
            Report::Warning(text) => self.observer.event(&Event::Problem(&text)),
            Report::Note(note) => self.record.notes.push(note),
        }
    }

    /// Records the result of a check. `Ok` holds its summary.
    pub(crate) fn conclude(&mut self, world: &dyn World, check: &str, result: Step<String>) -> Fallible {
        match result {
            Ok(summary) if self.record.crashed.is_empty() => {
                self.record.add_check(check, Class::Liveness, CheckResult::Completed(summary));
                Ok(())
            }
            Ok(_) => Ok(()),
            Err(halt) => self.halted(world, check, halt),
        }
    }

    pub(crate) fn halted(&mut self, world: &dyn World, check: &str, halt: Halt) -> Fallible {
        match halt {
            Halt::Ended(ended) => self.record.ended = ended,
            // Once a node has crashed, other failures follow from that.
            Halt::Failed(failure) if self.record.crashed.is_empty() => self.report(world, check, *failure),
            Halt::Failed(_) | Halt::Reported => {}
            Halt::Error(error) => return Err(error),
        }
        Ok(())
    }

    /// Records a failure. The verdict decides later whether a missed deadline is tolerated.
    pub(crate) fn report(&mut self, world: &dyn World, check: &str, failure: Failure) {
        let Failure { class, mut anomaly, missed } = failure;
        anomaly.details.insert("time".to_owned(), world.now().0.into());
        if let Some((deadline, period)) = missed {
            self.observe(world, check, Symptom::Late(self.late(world, deadline, period)), anomaly);
            return;
        }
        let text = format!("{}: {}", anomaly.name, anomaly.because);
        let goes_on = class != Class::Crash && self.may_be_known(Some(&anomaly.name));
        let name = anomaly.name.clone();
        if self.record.add_anomaly(check, class, anomaly) && !goes_on {
            self.show_violation(&name, &text);
        }
    }

    /// Collects the facts that decide whether a deadline missed during the last `period` is tolerated: the
    /// machine's delay, and the nodes with damaged files.
    pub(crate) fn late(&self, world: &dyn World, deadline: Deadline, period: Duration) -> Late {
        let until = world.now();
        let delay = self.monitor.as_ref().map(|monitor| monitor.delay(period, deadline));
        let damaged = world.diagnostics().map(Diagnostics::damaged).unwrap_or_default();
        let may_refuse =
            world.diagnostics().is_ok_and(|nodes| damaged.iter().any(|node| !nodes.is_stuck_in_start(*node)));
        Late { deadline, from: until - period, until, delay, damaged, may_refuse }
    }

    /// Whether the machine was so busy during the last `period` that a correct system may be late.
    pub(crate) fn was_starved(&self, world: &dyn World, period: Duration) -> bool {
        self.late(world, Deadline::Timeout(period), period).is_starved()
    }

    /// Records an exit or a missed deadline. Returns whether the run can continue, because the failure is
    /// tolerated or may be known.
    pub(crate) fn observe(
        &mut self,
        world: &dyn World,
        check: &str,
        symptom: Symptom,
        anomaly: Anomaly,
    ) -> bool {
        let tolerance_for = |symptom: &Symptom| {
            tolerate(symptom, Guarantees::of(self.plan), self.record.totals.start, &self.record.faults)
                .map(|used| (used.tolerance, used.id))
        };
        let used = tolerance_for(&symptom);
        let text = format!("{}: {}", anomaly.name, anomaly.because);
        let may_be_known = used.is_none() && self.goes_on_after(&anomaly.name, &symptom);
        // Merge repeated observations, since a program may exit several times a second. Violations stay
        // separate, because each must be matched with the `[[known]]` entries.
        let is_same = |other: &&mut Observation| {
            used.is_some()
                && other.anomaly.because == anomaly.because
                && tolerance_for(&other.symptom) == used
        };
        if let Some(same) =
            self.record.observations.iter_mut().rev().take(world.nodes().len() * 2).find(is_same)
        {
            same.count += 1;
            same.symptom = symptom;
            return true;
        }
        self.record.observations.push(Observation { check: check.to_owned(), symptom, anomaly, count: 1 });
        if used.is_none_or(|(tolerance, _)| !tolerance.spec().allows) {
            self.record.has_failed = true;
            self.observer.event(&if used.is_some() || may_be_known {
                Event::Problem(&text)
            } else {
                Event::Violation(&text)
            });
        }
        used.is_some() || may_be_known
    }

    pub(crate) fn violation(&mut self, at: Time, violation: Violation) {
        if self.record.violations.len() < MAX_KEPT {
            let Violation { invariant, because } = violation;
            self.show_violation(invariant, &format!("{invariant}: {because}"));
            self.record.violations.push((at, BrokenInvariant { invariant: invariant.to_owned(), because }));
        }
    }

    pub(crate) fn incident(&mut self, at: Time, incident: Incident) {
        let is_similar = |(_, other): &&(Time, Incident)| discriminant(other) == discriminant(&incident);
        if self.record.incidents.iter().filter(is_similar).count() < MAX_KEPT {
            self.observer.event(&Event::Problem(&incident.to_string()));
            self.record.incidents.push((at, incident));
        }
    }

    /// Asks [`Rules::may_be_known`] about an anomaly that follows the faults so far.
    pub(crate) fn may_be_known(&self, anomaly: Option<&str>) -> bool {
        let has_fault = |kind| self.record.faults.iter().any(|fault| fault.kind == kind);
        self.rules.is_some_and(|rules| rules.may_be_known(anomaly, has_fault))
    }

    /// Whether the run continues after a failure that is not tolerated.
    fn goes_on_after(&self, anomaly: &str, symptom: &Symptom) -> bool {
        self.may_be_known(Some(anomaly))
            && match symptom {
                Symptom::Exit(exit) => self.plan.system.durable && !self.cannot_start(exit),
                Symptom::Late(_) => anomaly != "not-ready",
            }
    }

    fn cannot_start(&self, last: &ProcessExit) -> bool {
        let earlier = self.record.observations.iter().rev().filter_map(|seen| match &seen.symptom {
            Symptom::Exit(exit) if exit.node == last.node => Some(exit),
            Symptom::Exit(_) | Symptom::Late(_) => None,
        });
        [last].into_iter().chain(earlier).take_while(|exit| !exit.has_served).count() >= MAX_FAILED_STARTS
    }
}

#[cfg(test)]
mod tests {
    use rashomon_plan::{Faults, PlanFile};

    use super::*;

    struct Shown(Vec<String>);

    impl Observer for Shown {
        fn event(&mut self, event: &Event<'_>) {
            if let Event::Violation(text) = event {
                self.0.push((*text).to_owned());
            }
        }
    }

    #[test]
    fn a_repeated_violation_is_recorded_again_but_shown_once() {
        crate::register_systems();
        let flags = PlanFile { version: 1, system: Some("raft".to_owned()), ..PlanFile::default() };
        let plan = Plan::assemble(flags, None, None, Faults::default(), 1).unwrap();
        let mut shown = Shown(Vec::new());
        let mut reporter = Reporter::new(&plan, &mut shown);
        for (invariant, because) in
            [("same-log", "entry 1"), ("same-log", "entry 2"), ("one-leader", "term 2")]
        {
            reporter.violation(Time::ZERO, Violation { invariant, because: because.to_owned() });
        }
        assert_eq!(reporter.record.violations.len(), 3);
        drop(reporter);
        assert_eq!(shown.0, ["same-log: entry 1", "one-leader: term 2"]);
    }
}

//! Adds failures and problems to the record, and shows them while the run goes on.
//!
//! A run continues after a failure that a `[[known]]` entry may accept, so that a known failure hides no
//! later one.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{
    ActiveClock, Anomaly, Class, Diagnostics, FaultId, ProcessExit, Time, ToleranceRule, Violation, World,
};
use rashomon_plan::Plan;
use rashomon_results::Note;
use rashomon_results::measurement::min_outage;
use rashomon_verdict::recovery::{Outcome, RecoveryFacts};
use rashomon_verdict::thresholds::MAX_FAILED_STARTS;
use rashomon_verdict::{
    BrokenInvariant, CheckResult, DeadlineKind, Failure, Guarantees, Incident, Late, MAX_KEPT, Observation,
    OtherCause, Record, Rules, Symptom, tolerate,
};

use crate::interpreter::{Fallible, Halt, Step};
use crate::progress::{Event, Observer, Phase};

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

pub(crate) struct Reporter<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) record: Record,
    pub(crate) observer: &'a mut dyn Observer,
    pub(crate) clock: ActiveClock,
    /// The rules with the `[[known]]` entries, if the run can have any.
    rules: Option<&'a Rules>,
    guarantees: Guarantees,
    phase: Phase,
    /// When the system last served a client in the main phase.
    last_served: Time,
    /// The names of the violations that were shown.
    shown: BTreeSet<String>,
    /// The topics of the notes that are not repeated.
    noted: BTreeSet<&'static str>,
    /// What the world is waiting for, and since when. The time is dropped once the wait is reported.
    awaited: Option<(String, Option<Time>)>,
}

impl<'a> Reporter<'a> {
    pub(crate) fn new(
        plan: &'a Plan,
        observer: &'a mut dyn Observer,
        clock: ActiveClock,
        rules: Option<&'a Rules>,
    ) -> Reporter<'a> {
        let mut record = Record::new(plan.kinds());
        record.is_in_real_time = clock.measures_stalls();
        record.lacks_final_reads = true;
        Reporter {
            plan,
            record,
            observer,
            clock,
            rules,
            guarantees: rules.map_or_else(|| Guarantees::of(plan), |rules| rules.guarantees),
            phase: Phase::Starting,
            last_served: Time::ZERO,
            shown: BTreeSet::new(),
            noted: BTreeSet::new(),
            awaited: None,
        }
    }

    pub(crate) fn phase(&self) -> Phase {
        self.phase
    }

    pub(crate) fn enter(&mut self, phase: Phase) {
        self.phase = phase;
        self.observer.event(&Event::Phase(phase));
    }

    /// Says once what the world is waiting for, if that has not changed for this `long`.
    pub(crate) fn report_wait(&mut self, world: &dyn World, long: Duration) {
        let (now, awaited) = (world.now(), world.diagnostics().ok().and_then(Diagnostics::awaited));
        self.awaited.take_if(|(text, _)| Some(&*text) != awaited.as_ref());
        let Some(awaited) = awaited else { return };
        let (text, since) = self.awaited.get_or_insert((awaited, Some(now)));
        if since.take_if(|since| now.since(*since) >= long).is_some() {
            self.observer.event(&Event::Waiting(text));
        }
    }

    /// Counts the time since the last success as service, unless it was an outage. It is none if the clients
    /// `were_held`.
    pub(crate) fn count_success(&mut self, now: Time, were_held: bool) {
        let last = self.last_served.max(self.record.totals.start);
        let was_serving = were_held || self.clock.active(last..now) <= min_outage(self.plan.rate);
        self.count_service(if was_serving { last..now } else { now..now });
    }

    pub(crate) fn count_service(&mut self, span: Range<Time>) {
        self.record.totals.served = self.record.totals.served + span.end.since(span.start);
        self.last_served = span.end;
    }

    /// Adds a note, unless the run has one on this topic.
    pub(crate) fn note_once(&mut self, topic: &'static str, note: Note) {
        if self.noted.insert(topic) {
            self.record.notes.push(note);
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
            Halt::Failed(failure) => {
                let other_cause = self.crash().or(failure.other_cause.clone());
                self.report(world, check, Failure { other_cause, ..*failure });
            }
            Halt::Reported => {}
            Halt::Error(error) => return Err(error),
        }
        Ok(())
    }

    /// The crash of a node that stays down, if there was one.
    pub(crate) fn crash(&self) -> Option<OtherCause> {
        (!self.record.crashed.is_empty()).then_some(OtherCause::Crash)
    }

    /// Records a failure. The verdict decides later whether a missed deadline is tolerated.
    pub(crate) fn report(&mut self, world: &dyn World, check: &str, failure: Failure) {
        let Failure { class, mut anomaly, missed, samples, other_cause } = failure;
        anomaly.details.insert("time".to_owned(), world.now().0.into());
        if let Some((deadline, period)) = missed {
            let late = Late { other_cause, samples, ..self.late(world, deadline, period) };
            self.observe(world, check, Symptom::Late(late), anomaly);
            return;
        }
        let text = format!("{}: {}", anomaly.name, anomaly.because);
        let goes_on = class != Class::Crash && self.may_be_known(Some(&anomaly.name));
        let name = anomaly.name.clone();
        if self.record.add_anomaly(check, class, anomaly) && !goes_on {
            self.show_violation(&name, &text);
        }
    }

    /// Describes a deadline that was missed during the last `period` of active time, with the nodes that have
    /// damaged files.
    pub(crate) fn late(&self, world: &dyn World, deadline: DeadlineKind, period: Duration) -> Late {
        let until = world.now();
        let stalls = self.clock.stalls();
        let from = stalls.to_wall(stalls.to_active(until) - period);
        let damaged = world.diagnostics().map(Diagnostics::damaged).unwrap_or_default();
        let may_refuse =
            world.diagnostics().is_ok_and(|nodes| damaged.iter().any(|node| !nodes.is_stuck_in_start(*node)));
        Late {
            deadline,
            from,
            until,
            damaged,
            may_refuse,
            is_intermittent: false,
            other_cause: None,
            samples: None,
        }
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
        self.update_stalls();
        let observation = Observation { check: check.to_owned(), symptom, anomaly, count: 1 };
        if let Some(outcome) = observation.exemption() {
            self.show_outcome(&outcome);
            self.record.observations.push(observation);
            return true;
        }
        // Merge repeated observations, since a program may exit several times a second. Violations stay
        // separate, because each must be matched with the `[[known]]` entries.
        let used = self.tolerance(&observation.symptom);
        let is_same = |other: &Observation| {
            used.is_some()
                && other.anomaly.because == observation.anomaly.because
                && self.tolerance(&other.symptom) == used
        };
        let recent = self.record.observations.len().saturating_sub(world.nodes().len() * 2);
        if let Some(position) = self.record.observations[recent..].iter().rposition(is_same) {
            let same = &mut self.record.observations[recent + position];
            same.count += 1;
            same.symptom = observation.symptom;
            return true;
        }
        let goes_on = self.show_observation(&observation);
        self.record.observations.push(observation);
        goes_on
    }

    /// Shows what the judge will say about a failed recovery or check.
    pub(crate) fn show_outcome(&mut self, outcome: &Outcome) {
        self.update_stalls();
        match outcome {
            Outcome::Passed | Outcome::Consequence | Outcome::MissingWork(None) => {}
            Outcome::MissingWork(Some(incident)) | Outcome::Inconclusive(incident) => {
                self.observer.event(&Event::Problem(&incident.to_string()));
            }
            Outcome::Missed(observation) => {
                self.show_observation(observation);
            }
        }
    }

    /// Whether the judge will say that stalls may have delayed this recovery.
    pub(crate) fn is_starved(&mut self, recovery: &RecoveryFacts) -> bool {
        self.update_stalls();
        recovery.is_starved(self.guarantees, &self.record)
    }

    /// The time of the last failed recovery that stalls may have delayed.
    pub(crate) fn starved_recovery(&self) -> Option<Range<Time>> {
        let mut failed = self.record.failed_recoveries.iter();
        let starved = failed.rfind(|recovery| recovery.is_starved(self.guarantees, &self.record))?;
        starved.circumstances.as_ref().map(|circumstances| circumstances.late.from..circumstances.late.until)
    }

    pub(crate) fn update_stalls(&mut self) {
        self.record.stalls = self.clock.stalls();
    }

    /// Shows a failure unless it is allowed. Returns whether the run can continue.
    fn show_observation(&mut self, Observation { symptom, anomaly, .. }: &Observation) -> bool {
        let used = self.tolerance(symptom);
        let goes_on = match (used, symptom) {
            // A restart would be an unplanned fault. It could lose data, or hide a failure.
            (Some((ToleranceRule::Starvation, _)), Symptom::Exit(_)) => false,
            (Some(_), _) => true,
            (None, _) => self.goes_on_after(&anomaly.name, symptom),
        };
        if used.is_none_or(|(tolerance, _)| !tolerance.spec().allows) {
            self.record.has_failed = true;
            let text = format!("{}: {}", anomaly.name, anomaly.because);
            let is_violation = used.is_none() && !goes_on;
            self.observer.event(&if is_violation { Event::Violation(&text) } else { Event::Problem(&text) });
        }
        goes_on
    }

    /// The rule by which the judge will tolerate a failure, and the fault that it belongs to.
    fn tolerance(&self, symptom: &Symptom) -> Option<(ToleranceRule, Option<FaultId>)> {
        let used = tolerate(symptom, self.guarantees, &self.record)?;
        Some((used.tolerance, used.id))
    }

    pub(crate) fn violation(&mut self, at: Time, violation: Violation) {
        // An expected violation that repeats must not hide that of another invariant.
        let is_first = self.record.violations.iter().all(|(_, other)| other.invariant != violation.invariant);
        if is_first || self.record.violations.len() < MAX_KEPT {
            let Violation { invariant, because } = violation;
            self.show_violation(invariant, &format!("{invariant}: {because}"));
            self.record.violations.push((at, BrokenInvariant { invariant: invariant.to_owned(), because }));
        }
    }

    /// Records an incident, unless the run has one of this kind.
    pub(crate) fn incident_once(&mut self, at: Time, incident: Incident) {
        if self.record.incidents.iter().all(|(_, other)| discriminant(other) != discriminant(&incident)) {
            self.incident(at, incident);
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

    /// See [`Rules::never_lags`].
    pub(crate) fn never_lags(&self) -> bool {
        self.rules.is_some_and(Rules::never_lags)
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
    fn many_violations_of_one_invariant_hide_no_other() {
        crate::register_systems();
        let flags = PlanFile { version: 1, system: Some("raft".to_owned()), ..PlanFile::default() };
        let plan = Plan::assemble(flags, None, None, Faults::default(), 1).unwrap();
        let mut shown = Shown(Vec::new());
        let mut reporter = Reporter::new(&plan, &mut shown, ActiveClock::default(), None);
        for invariant in [["same-log"; MAX_KEPT + 1].as_slice(), &["one-leader"; 2]].concat() {
            reporter.violation(Time::ZERO, Violation { invariant, because: String::new() });
        }
        assert_eq!(reporter.record.violations.len(), MAX_KEPT + 1);
        assert_eq!(reporter.record.violations[MAX_KEPT].1.invariant, "one-leader");
    }

    #[test]
    fn a_repeated_violation_is_recorded_again_but_shown_once() {
        crate::register_systems();
        let flags = PlanFile { version: 1, system: Some("raft".to_owned()), ..PlanFile::default() };
        let plan = Plan::assemble(flags, None, None, Faults::default(), 1).unwrap();
        let mut shown = Shown(Vec::new());
        let mut reporter = Reporter::new(&plan, &mut shown, ActiveClock::default(), None);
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

//! Keeps the failures and problems of a run, and shows them while it goes on.
//!
//! A run continues after a failure that a `[[known]]` entry may accept, so that a known failure hides no
//! later one.

use std::collections::BTreeSet;
use std::mem::discriminant;
use std::time::Duration;

use rashomon_core::{
    ActiveClock, Anomaly, Class, Diagnostics, FaultId, FaultKind, NodeId, ProcessExit, SmallSet, Stalls,
    Time, ToleranceRule, Violation, World,
};
use rashomon_plan::Plan;
use rashomon_results::{Ended, Note, NoteKind};
use rashomon_verdict::recovery::{Outcome, RecoveryFacts};
use rashomon_verdict::thresholds::MAX_FAILED_STARTS;
use rashomon_verdict::{
    BrokenInvariant, Check, CheckResult, Conditions, DeadlineKind, Failure, Guarantees, Incident,
    InjectedFault, Late, MAX_KEPT, Observation, OtherCause, Record, Rules, Symptom, tolerate,
};

use crate::interpreter::{Fallible, Halt, Step};
use crate::progress::{Event, Observer, Phase};

/// What a health check, a scenario or the shell can report.
pub(crate) enum Report {
    /// A violated invariant.
    Violation(Violation),
    /// The name of a check, and a crash that its steps have caused.
    Crash(&'static str, Anomaly),
    /// A message that is shown now, and not kept.
    Warning(String),
    /// What the run waits for, and for how long at most.
    Waiting(String),
    Note(Note),
}

/// What the other parts know about a run. With its incidents, these are the [`Conditions`] of a failure.
pub(crate) struct RunSoFar<'r> {
    pub(crate) world: &'r dyn World,
    pub(crate) faults: &'r [InjectedFault],
    pub(crate) stalls: Stalls,
    pub(crate) start: Time,
    pub(crate) has_operations: bool,
    pub(crate) first_ok: Option<Time>,
    pub(crate) has_baseline: bool,
}

/// What has gone wrong in a run, and what its checks have seen. Each field becomes that of the [`Record`].
#[derive(Default)]
struct Findings {
    observations: Vec<Observation>,
    crashed: SmallSet<NodeId>,
    has_failed: bool,
    violations: Vec<(Time, BrokenInvariant)>,
    is_unsafe: bool,
    incidents: Vec<(Time, Incident)>,
    checks: Vec<Check>,
    notes: Vec<Note>,
    ended: Ended,
}

pub(crate) struct Reporter<'a> {
    pub(crate) plan: &'a Plan,
    pub(crate) observer: &'a mut dyn Observer,
    pub(crate) clock: ActiveClock,
    /// The rules with the `[[known]]` entries, if the run can have any.
    rules: Option<&'a Rules>,
    guarantees: Guarantees,
    phase: Phase,
    /// See [`Late::refuses_since`].
    pub(crate) refuses_since: Option<Time>,
    found: Findings,
    /// The names of the violations that were shown.
    shown: BTreeSet<String>,
    /// The topics of the notes that are not repeated.
    noted: BTreeSet<&'static str>,
    /// The kind of fault of each [`NoteKind::FaultDetail`] note.
    detailed: Vec<FaultKind>,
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
        Reporter {
            plan,
            observer,
            clock,
            rules,
            guarantees: rules.map_or_else(|| Guarantees::of(plan), |rules| rules.guarantees),
            phase: Phase::Starting,
            refuses_since: None,
            found: Findings::default(),
            shown: BTreeSet::new(),
            noted: BTreeSet::new(),
            detailed: Vec::new(),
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

    /// Says how much time the stalls of the machine have taken until `now`.
    pub(crate) fn report_stalls(&mut self, now: Time) {
        if self.clock.measures_stalls() {
            let stalled = now.since(Time::ZERO).saturating_sub(self.clock.active(Time::ZERO..now));
            self.observer.event(&Event::Stalled(stalled));
        }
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

    /// Why the run has ended. It is [`Ended::TimeLimit`] while nothing has cut the run short.
    pub(crate) fn ended(&self) -> Ended {
        self.found.ended
    }

    pub(crate) fn end(&mut self, reason: Ended) {
        self.found.ended = reason;
    }

    /// The nodes that have crashed. They stay down.
    pub(crate) fn crashed(&self) -> &SmallSet<NodeId> {
        &self.found.crashed
    }

    pub(crate) fn add_crashed(&mut self, node: NodeId) {
        self.found.crashed.insert(node);
    }

    /// Whether every check so far has reached its end with evidence, and nothing else has failed.
    pub(crate) fn has_passed_all(&self) -> bool {
        !self.found.has_failed
            && self.found.checks.iter().all(|check| matches!(check.result, CheckResult::Completed(_)))
    }

    /// Whether any check has a result, or anything else has failed.
    pub(crate) fn has_result(&self) -> bool {
        self.found.has_failed || !self.found.checks.is_empty()
    }

    /// The number of violations of invariants that were kept.
    pub(crate) fn violations(&self) -> usize {
        self.found.violations.len()
    }

    /// Keeps the result of a check that has seen no anomaly.
    pub(crate) fn add_check(&mut self, name: &str, result: CheckResult) {
        self.found.checks.push(Check { name: name.to_owned(), class: Class::Liveness, result });
    }

    /// Adds notes for the first few details of a kind of operational fault. The schedule has all details.
    pub(crate) fn add_details(&mut self, kind: FaultKind, details: &[String]) {
        const MAX_DETAILS: usize = 3;
        for detail in details {
            let mut lines = detail.lines().map(str::to_owned);
            let text = format!("{kind}: {}", lines.next().unwrap_or_default());
            if self.detailed.iter().filter(|other| **other == kind).count() < MAX_DETAILS
                && self.found.notes.iter().all(|note| note.text != text)
            {
                self.detailed.push(kind);
                self.found.notes.push(Note { kind: NoteKind::FaultDetail, text, excerpt: lines.collect() });
            }
        }
    }

    pub(crate) fn withdraw_notes(&mut self, kind: NoteKind) {
        self.found.notes.retain(|note| note.kind != kind);
    }

    /// Adds a note, unless the run has one on this topic.
    pub(crate) fn note_once(&mut self, topic: &'static str, note: Note) {
        if self.noted.insert(topic) {
            self.found.notes.push(note);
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
                Check::add_anomaly(&mut self.found.checks, check, Class::Crash, crash);
            }
            Report::Warning(text) => self.observer.event(&Event::Problem(&text)),
            Report::Waiting(text) => self.observer.event(&Event::Waiting(&text)),
            Report::Note(note) => self.found.notes.push(note),
        }
    }

    /// Records the result of a check. `Ok` holds its summary.
    pub(crate) fn conclude(&mut self, run: &RunSoFar<'_>, check: &str, result: Step<String>) -> Fallible {
        match result {
            Ok(summary) if self.found.crashed.is_empty() => {
                self.add_check(check, CheckResult::Completed(summary));
                Ok(())
            }
            Ok(_) => Ok(()),
            Err(halt) => self.halted(run, check, halt),
        }
    }

    pub(crate) fn halted(&mut self, run: &RunSoFar<'_>, check: &str, halt: Halt) -> Fallible {
        match halt {
            Halt::Ended(ended) => self.found.ended = ended,
            Halt::Failed(failure) => {
                let other_cause = self.crash().or(failure.other_cause.clone());
                self.report(run, check, Failure { other_cause, ..*failure });
            }
            Halt::Reported => {}
            Halt::Error(error) => return Err(error),
        }
        Ok(())
    }

    /// The crash of a node that stays down, if there was one.
    pub(crate) fn crash(&self) -> Option<OtherCause> {
        (!self.found.crashed.is_empty()).then_some(OtherCause::Crash)
    }

    /// Records a failure. The verdict decides later whether a missed deadline is tolerated.
    pub(crate) fn report(&mut self, run: &RunSoFar<'_>, check: &str, failure: Failure) {
        let Failure { class, mut anomaly, missed, samples, other_cause } = failure;
        anomaly.details.insert("time".to_owned(), run.world.now().0.into());
        if let Some((deadline, period)) = missed {
            // A final read may have failed long before the reads through other nodes have ended.
            let until = samples.as_ref().map_or(run.world.now(), |samples| samples.until);
            let late = Late { other_cause, samples, ..self.late_until(run.world, deadline, period, until) };
            self.observe(run, check, Symptom::Late(late), anomaly);
            return;
        }
        let text = format!("{}: {}", anomaly.name, anomaly.because);
        let goes_on = class != Class::Crash && self.may_be_known(run.faults, Some(&anomaly.name));
        let name = anomaly.name.clone();
        if Check::add_anomaly(&mut self.found.checks, check, class, anomaly) && !goes_on {
            self.show_violation(&name, &text);
        }
    }

    /// Describes a deadline that was missed during the last `period` of active time, with the nodes that have
    /// damaged files.
    pub(crate) fn late(&self, world: &dyn World, deadline: DeadlineKind, period: Duration) -> Late {
        self.late_until(world, deadline, period, world.now())
    }

    fn late_until(&self, world: &dyn World, deadline: DeadlineKind, period: Duration, until: Time) -> Late {
        let stalls = self.clock.stalls();
        let from = stalls.to_wall(stalls.to_active(until) - period);
        let damaged = world.diagnostics().map_or_default(Diagnostics::damaged);
        let may_refuse =
            world.diagnostics().is_ok_and(|nodes| damaged.iter().any(|node| !nodes.is_stuck_in_start(*node)));
        Late {
            deadline,
            from,
            until,
            damaged,
            may_refuse,
            refuses_since: self.refuses_since,
            is_intermittent: false,
            other_cause: None,
            samples: None,
        }
    }

    /// Records an exit or a missed deadline. Returns whether the run can continue, because the failure is
    /// tolerated or may be known.
    pub(crate) fn observe(
        &mut self,
        run: &RunSoFar<'_>,
        check: &str,
        symptom: Symptom,
        anomaly: Anomaly,
    ) -> bool {
        let observation = Observation { check: check.to_owned(), symptom, anomaly, count: 1 };
        if let Some(outcome) = observation.exemption() {
            self.show_outcome(run, &outcome);
            self.found.observations.push(observation);
            return true;
        }
        // Merge repeated observations, since a program may exit several times a second. Violations stay
        // separate, because each must be matched with the `[[known]]` entries.
        let used = self.tolerance(run, &observation.symptom);
        // So do late exits, since the control run must outlast the longest life among them.
        let is_same = |other: &Observation| {
            used.is_some_and(|(tolerance, _)| tolerance != ToleranceRule::LateExit)
                && other.anomaly.because == observation.anomaly.because
                && self.tolerance(run, &other.symptom) == used
        };
        let recent = self.found.observations.len().saturating_sub(run.world.nodes().len() * 2);
        if let Some(position) = self.found.observations[recent..].iter().rposition(is_same) {
            let same = &mut self.found.observations[recent + position];
            same.count += 1;
            same.symptom = observation.symptom;
            return true;
        }
        let goes_on = self.show_observation(run, &observation);
        self.found.observations.push(observation);
        goes_on
    }

    /// Shows what the judge will say about a failed recovery or check.
    pub(crate) fn show_outcome(&mut self, run: &RunSoFar<'_>, outcome: &Outcome) {
        match outcome {
            Outcome::Passed | Outcome::Consequence | Outcome::MissingWork(None) => {}
            Outcome::MissingWork(Some(incident)) | Outcome::Inconclusive(incident) => {
                self.observer.event(&Event::Problem(&incident.to_string()));
            }
            Outcome::Missed(observation) => {
                self.show_observation(run, observation);
            }
        }
    }

    /// Whether the judge will say that stalls may have delayed this recovery.
    pub(crate) fn is_starved(&self, run: &RunSoFar<'_>, recovery: &RecoveryFacts) -> bool {
        recovery.is_starved(self.guarantees, self.conditions(run))
    }

    pub(crate) fn is_control_run(&self) -> bool {
        self.guarantees.is_control_run
    }

    fn conditions<'r>(&'r self, run: &'r RunSoFar<'_>) -> Conditions<'r> {
        Conditions {
            faults: run.faults,
            stalls: &run.stalls,
            is_in_real_time: self.clock.measures_stalls(),
            incidents: &self.found.incidents,
            start: run.start,
            has_operations: run.has_operations,
            first_ok: run.first_ok,
            has_baseline: run.has_baseline,
        }
    }

    /// Shows a failure unless it is allowed. Returns whether the run can continue.
    fn show_observation(
        &mut self,
        run: &RunSoFar<'_>,
        Observation { symptom, anomaly, .. }: &Observation,
    ) -> bool {
        let used = self.tolerance(run, symptom);
        let goes_on = match (used, symptom) {
            // A restart would be an unplanned fault. It could lose data, or hide a failure.
            (Some((ToleranceRule::Starvation, _)), Symptom::Exit(_)) => false,
            (Some(_), _) => true,
            (None, _) => self.goes_on_after(run, &anomaly.name, symptom),
        };
        // A late exit usually turns out to be allowed, so it must not keep the run from any check.
        let is_allowed =
            |tolerance: ToleranceRule| tolerance.spec().allows || tolerance == ToleranceRule::LateExit;
        if used.is_none_or(|(tolerance, _)| !is_allowed(tolerance)) {
            self.found.has_failed = true;
            let text = format!("{}: {}", anomaly.name, anomaly.because);
            let is_violation = used.is_none() && !goes_on;
            self.observer.event(&if is_violation { Event::Violation(&text) } else { Event::Problem(&text) });
        }
        goes_on
    }

    /// The rule by which the judge will tolerate a failure, and the fault that it belongs to.
    fn tolerance(&self, run: &RunSoFar<'_>, symptom: &Symptom) -> Option<(ToleranceRule, Option<FaultId>)> {
        let used = tolerate(symptom, self.guarantees, self.conditions(run))?;
        Some((used.tolerance, used.id))
    }

    /// Keeps the violation of an invariant that must hold at all times.
    pub(crate) fn safety_violation(&mut self, at: Time, violation: Violation) {
        self.found.is_unsafe = true;
        self.violation(at, violation);
    }

    fn violation(&mut self, at: Time, violation: Violation) {
        // An expected violation that repeats must not hide that of another invariant.
        let is_first = self.found.violations.iter().all(|(_, other)| other.invariant != violation.invariant);
        if is_first || self.found.violations.len() < MAX_KEPT {
            let Violation { invariant, because } = violation;
            self.show_violation(invariant, &format!("{invariant}: {because}"));
            self.found.violations.push((at, BrokenInvariant { invariant: invariant.to_owned(), because }));
        }
    }

    /// Records an incident, unless the run has one of this kind.
    pub(crate) fn incident_once(&mut self, at: Time, incident: Incident) {
        if self.found.incidents.iter().all(|(_, other)| discriminant(other) != discriminant(&incident)) {
            self.incident(at, incident);
        }
    }

    pub(crate) fn incident(&mut self, at: Time, incident: Incident) {
        let is_similar = |(_, other): &&(Time, Incident)| discriminant(other) == discriminant(&incident);
        if self.found.incidents.iter().filter(is_similar).count() < MAX_KEPT {
            self.observer.event(&Event::Problem(&incident.to_string()));
            self.found.incidents.push((at, incident));
        }
    }

    /// Keeps an incident without showing it.
    pub(crate) fn silent_incident(&mut self, at: Time, incident: Incident) {
        self.found.incidents.push((at, incident));
    }

    /// Asks [`Rules::may_be_known`] about an anomaly that follows these faults.
    pub(crate) fn may_be_known(&self, faults: &[InjectedFault], anomaly: Option<&str>) -> bool {
        let has_fault = |kind| faults.iter().any(|fault| fault.kind == kind);
        self.rules.is_some_and(|rules| rules.may_be_known(anomaly, has_fault))
    }

    /// Whether the run continues after a failure that is not tolerated.
    fn goes_on_after(&self, run: &RunSoFar<'_>, anomaly: &str, symptom: &Symptom) -> bool {
        self.may_be_known(run.faults, Some(anomaly))
            && match symptom {
                Symptom::Exit(exit) => self.plan.system.durable && !self.cannot_start(exit),
                Symptom::Late(_) => anomaly != "not-ready",
            }
    }

    fn cannot_start(&self, last: &ProcessExit) -> bool {
        let earlier = self.found.observations.iter().rev().filter_map(|seen| match &seen.symptom {
            Symptom::Exit(exit) if exit.node == last.node => Some(exit),
            Symptom::Exit(_) | Symptom::Late(_) => None,
        });
        [last].into_iter().chain(earlier).take_while(|exit| !exit.has_served).count() >= MAX_FAILED_STARTS
    }

    pub(crate) fn finish(self, record: &mut Record) {
        record.is_in_real_time = self.clock.measures_stalls();
        record.stalls = self.clock.stalls();
        Findings {
            observations: record.observations,
            crashed: record.crashed,
            has_failed: record.has_failed,
            violations: record.violations,
            is_unsafe: record.is_unsafe,
            incidents: record.incidents,
            checks: record.checks,
            notes: record.notes,
            ended: record.ended,
        } = self.found;
    }
}

#[cfg(test)]
mod tests {
    use rashomon_plan::{PlanFile, Request};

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
        let plan = Request::new(flags).resolve_or(1).unwrap();
        let mut shown = Shown(Vec::new());
        let mut reporter = Reporter::new(&plan, &mut shown, ActiveClock::default(), None);
        for invariant in [["same-log"; MAX_KEPT + 1].as_slice(), &["one-leader"; 2]].concat() {
            reporter.violation(Time::ZERO, Violation { invariant, because: String::new() });
        }
        assert_eq!(reporter.found.violations.len(), MAX_KEPT + 1);
        assert_eq!(reporter.found.violations[MAX_KEPT].1.invariant, "one-leader");
    }

    #[test]
    fn a_repeated_violation_is_recorded_again_but_shown_once() {
        crate::register_systems();
        let flags = PlanFile { version: 1, system: Some("raft".to_owned()), ..PlanFile::default() };
        let plan = Request::new(flags).resolve_or(1).unwrap();
        let mut shown = Shown(Vec::new());
        let mut reporter = Reporter::new(&plan, &mut shown, ActiveClock::default(), None);
        for (invariant, because) in
            [("same-log", "entry 1"), ("same-log", "entry 2"), ("one-leader", "term 2")]
        {
            reporter.violation(Time::ZERO, Violation { invariant, because: because.to_owned() });
        }
        assert_eq!(reporter.found.violations.len(), 3);
        drop(reporter);
        assert_eq!(shown.0, ["same-log: entry 1", "one-leader: term 2"]);
    }
}

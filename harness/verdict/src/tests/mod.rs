//! Tables of observations and faults, each with the expected verdict. This file has the builders.

mod tolerances;
mod stalls;
mod control_runs;
mod vacuous_runs;
mod provisional_anomalies;
mod rows_and_notes;
mod trial_results;
mod several_clusters;
mod stored_runs;
mod checkers;
mod facts;
mod plans;

use std::borrow::Borrow;
use std::time::Duration;

use rashomon_core::FaultKind::{self, Kill};
use rashomon_core::Validity::{Invalid, Unknown, Valid};
use rashomon_core::{Anomaly, Class, FaultId, JobsDone, NodeId, ProcessExit as Exit, Stall, Time, Verdict};
use rashomon_results::{Coverage, Ended, NoteKind, RunVerdict, Status, Totals};

use super::*;

const PROGRAM: Guarantees = Guarantees {
    is_black_box: true,
    may_avoid_faults: false,
    is_control_run: false,
    is_selection: false,
    availability: None,
    recovery_time: Duration::from_secs(30),
};
const SECOND: Duration = Duration::from_secs(1);

const fn time(seconds: u64) -> Time {
    Time(seconds * 1_000_000_000)
}

const fn ms(milliseconds: u64) -> Time {
    Time(milliseconds * 1_000_000)
}

/// A node that was serving exits with a status, during the fault.
const EXIT: Exit = Exit {
    node: NodeId(1),
    started: time(0),
    at: time(15),
    signal: None,
    ready_for: SECOND,
    is_success: false,
    has_served: true,
    jobs: JobsDone::No,
    has_failed_sync: false,
    has_damage: false,
    stop_request: None,
    last_outside: None,
    restarts: false,
    is_outside_policy: false,
};

/// No recovery in 30 s, which begin at `from`.
fn timeout(from: u64) -> Late {
    Late {
        other_cause: None,
        samples: None,
        deadline: DeadlineKind::Timeout(SECOND * 30),
        from: time(from),
        until: time(from + 30),
        damaged: Vec::new(),
        may_refuse: false,
        refuses_since: None,
        is_intermittent: false,
    }
}

/// A run with faults at n1 from 10 to 20 s. Healing a clock sets it back by 100 s.
fn record(kinds: &[FaultKind], symptom: Option<Symptom>) -> Record {
    let fault = |(kind, id): (&FaultKind, u32)| InjectedFault {
        id: FaultId(id),
        nodes: vec![NodeId(1)],
        until: time(20),
        sets_back: SECOND * 100,
        ..InjectedFault::new(*kind, time(10))
    };
    let anomaly = Failure::new(Class::Crash, "failure", "it failed").anomaly;
    let observation =
        symptom.map(|symptom| Observation { check: "recovery".to_owned(), symptom, anomaly, count: 1 });
    Record {
        faults: kinds.iter().zip(0..).map(fault).collect(),
        observations: observation.into_iter().collect(),
        totals: Totals { ops: 100, ok: 100, served: time(30), tested: time(30), ..Totals::default() },
        ..Record::new([].into())
    }
}

fn decide(
    checkers: Vec<Verdict>,
    record: Record,
    guarantees: Guarantees,
    control_run: Option<&RunVerdict>,
) -> RunVerdict {
    decide_by(&Rules { guarantees, ..Rules::default() }, checkers, record, control_run)
}

fn decide_by(
    rules: &Rules,
    checkers: Vec<Verdict>,
    record: impl Borrow<Record>,
    control_run: Option<&RunVerdict>,
) -> RunVerdict {
    judge::decide(checkers, record.borrow(), rules, control_run)
}

/// The verdict on a run with a correct history.
fn verdict_by(rules: &Rules, record: Record) -> RunVerdict {
    decide_by(rules, vec![Verdict::valid("set", "")], record, None)
}

/// The same for a system with these guarantees.
fn verdict_of(guarantees: Guarantees, record: Record) -> RunVerdict {
    verdict_by(&Rules { guarantees, ..Rules::default() }, record)
}

/// The same for a program.
fn verdict(record: Record, control_run: Option<&RunVerdict>) -> RunVerdict {
    decide(vec![Verdict::valid("set", "")], record, PROGRAM, control_run)
}

fn lost_write() -> Verdict {
    Verdict::invalid("set", "", vec![Failure::new(Class::Safety, "lost", "").anomaly])
}

fn anomaly(name: &str, because: &str) -> Anomaly {
    Anomaly::new(name, because, Vec::new())
}

fn exited(kinds: &[FaultKind], exit: Exit) -> Record {
    record(kinds, Some(Symptom::Exit(exit)))
}

fn missed(kinds: &[FaultKind], late: Late) -> Record {
    record(kinds, Some(Symptom::Late(late)))
}

/// An outage of 6 s, which exceeds this limit.
fn outage(limit: u32) -> Late {
    Late { deadline: DeadlineKind::Limit { measured: SECOND * 6, limit: SECOND * limit }, ..timeout(20) }
}

/// A stall that takes this percentage of the time between two seconds.
fn stall(from: u64, until: u64, percent: u32) -> Stall {
    Stall::new(time(from)..time(until), time(until).since(time(from)) * percent / 100)
}

/// Nothing runs for this many milliseconds.
fn standstill(from: u64, length: u64) -> Stall {
    Stall::total(ms(from)..ms(from + length))
}

fn stalled(stall: Stall, record: Record) -> Record {
    Record { stalls: vec![stall].into(), ..record }
}

fn custom(name: &str) -> FaultKind {
    FaultKind::Custom(name.parse().unwrap())
}

/// A trial that has passed its recovery check.
fn trial(name: &str, from: u64, until: u64) -> trials::TrialSpan {
    trials::TrialSpan {
        name: name.to_owned(),
        is_quiet: false,
        is_special: false,
        from: time(from),
        until: time(until),
        has_passed: true,
        is_cut_short: false,
        refused: 0,
    }
}

/// An entry that accepts the anomalies of this name.
fn known(anomaly: &str) -> rashomon_plan::KnownEntry {
    rashomon_plan::KnownEntry {
        anomalies: vec![anomaly.to_owned()],
        fault: None,
        target: None,
        role: None,
        during: None,
        log: None,
        reason: "it is reported".to_owned(),
        place: "kv.toml:1".to_owned(),
    }
}

fn message_point() -> rashomon_core::Point {
    rashomon_core::Point::Message(rashomon_core::MessagePoint {
        from: None,
        to: None,
        port: None,
        name: "SELECT".to_owned(),
        role: rashomon_core::MessageRole::Request,
        during: None,
        skip: 0,
    })
}

/// A finding in the window from 10 to 20 s, with these suspects.
fn finding(suspects: &[u32]) -> rashomon_results::RunFinding {
    let blame = rashomon_results::Blame {
        from: time(10),
        until: time(20),
        suspects: suspects.iter().copied().map(FaultId).collect(),
        is_guess: false,
        held: Vec::new(),
        mix: rashomon_core::generator::Mix::default(),
    };
    rashomon_results::RunFinding {
        effect: "7 is lost".to_owned(),
        checkers: ["set".to_owned()].into(),
        blame: Some(blame),
        ..rashomon_results::RunFinding::default()
    }
}

/// Stores a run whose history has these lines.
fn store(parent: &std::path::Path, name: &str, facts: &Facts, events: &str) -> rashomon_results::RunFolder {
    let folder = rashomon_results::RunFolder::create(parent, name).unwrap();
    std::fs::write(folder.plan_file(), "{}").unwrap();
    for (kind, lines) in [("history", events), ("schedule", ""), ("recovery", "")] {
        let text = format!("{{\"rashomon\":\"{kind}\",\"version\":1}}\n{lines}");
        std::fs::write(folder.path().join(format!("{kind}.jsonl")), text).unwrap();
    }
    folder.write_facts(facts).unwrap();
    folder
}

fn notes(verdict: &RunVerdict, kind: NoteKind) -> Vec<String> {
    verdict.notes.iter().filter(|note| note.kind == kind).map(|note| note.text.clone()).collect()
}

fn problems(verdict: &RunVerdict) -> Vec<String> {
    verdict.problems.iter().map(|problem| problem.text.clone()).collect()
}

/// The name and the result of each row.
fn results(verdict: &RunVerdict) -> String {
    let rows = verdict.checkers.iter().map(|row| format!("{} {:?}", row.checker, row.valid));
    rows.collect::<Vec<_>>().join(", ")
}

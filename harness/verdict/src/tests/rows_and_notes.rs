//! The parts of a verdict that come from the record of a run.

use libc::SIGSEGV;
use rashomon_core::FaultKind::FullDisk;
use rashomon_core::{Assertion, AssertionKind, AssertionStatus};
use rashomon_plan::PlannedTime;
use rashomon_results::measurement::Recovery;
use rashomon_results::{RunInfo, SeenBehaviour, Tries};
use serde_json::json;

use super::*;
use crate::rules::InvariantInfo;

#[test]
fn a_check_has_not_passed_if_its_failure_is_a_violation_or_inconclusive() {
    let others = "set Valid, replies Valid, recovery Unknown";
    for (exit, percent, kind, rest) in [
        (EXIT, 0, FullDisk, ", recovery Valid"),
        (EXIT, 90, Kill, ""),
        (Exit { signal: Some(SIGSEGV), ..EXIT }, 0, Kill, ", recovery Invalid"),
    ] {
        let mut run = stalled(stall(10, 15, percent), exited(&[kind], exit));
        run.add_check("replies", Class::Safety, CheckResult::Completed(String::new()));
        run.add_check("recovery", Class::Liveness, CheckResult::NoEvidence(String::new()));
        run.add_check("recovery", Class::Liveness, CheckResult::Completed(String::new()));
        assert_eq!(results(&verdict(run, None)), format!("{others}{rest}"));
    }
}

#[test]
fn the_anomalies_of_a_check_share_a_row_that_describes_20_and_counts_all() {
    let mut run = record(&[], None);
    run.add_check("replies", Class::Safety, CheckResult::Completed(String::new()));
    run.add_anomaly("nodes", Class::Crash, anomaly("crash", ""));
    for _ in 0..25 {
        run.add_anomaly("replies", Class::Safety, anomaly("damaged", ""));
    }
    let verdict = verdict(run, None);
    assert_eq!(results(&verdict), "set Valid, replies Valid, nodes Invalid, replies Invalid");
    assert_eq!(verdict.checkers[3].anomalies.len(), 20);
    assert_eq!(verdict.checkers[3].stats["anomalies"], json!({"damaged": 25}));
}

#[test]
fn a_broken_recovery_invariant_is_about_liveness() {
    let invariant = InvariantInfo { name: "joined".into(), promise: String::new(), needs_recovery: true };
    let rules = Rules { invariants: vec![invariant], ..Rules::default() };
    for (is_unsafe, class) in [(true, Class::Safety), (false, Class::Liveness)] {
        let violations =
            vec![(time(1), BrokenInvariant { invariant: "joined".into(), because: String::new() })];
        let verdict = verdict_by(&rules, Record { violations, is_unsafe, ..record(&[], None) });
        assert_eq!(verdict.class, Some(class));
    }
}

#[test]
fn efficiency_counts_the_messages_of_nodes_and_of_services() {
    let latency = json!({"p50": 2_000_000, "p99": 30_000_000, "max": 400_000_000});
    let row = Verdict::valid("broadcast", "").with_stat("stable_latency", latency);
    let run = Record { messages: Some(200), service_messages: Some(50), ..record(&[], None) };
    assert_eq!(
        decide(vec![row], run, PROGRAM, None).checkers[1].summary,
        "2.5 messages per operation between servers; stable latency: median 2 ms, 99% 30 ms, maximum 400 ms"
    );
}

#[test]
fn a_verdict_has_what_the_run_has_recorded_for_its_report() {
    let mut run = stalled(stall(1, 2, 10), record(&[], None));
    run.assertions.push(Assertion {
        kind: AssertionKind::Always,
        message: "the balance is positive".to_owned(),
        location: "bank.py:7".to_owned(),
        status: AssertionStatus::Held,
    });
    run.points.record(&message_point(), Tries::MISS);
    run.allowed_behaviours.push(SeenBehaviour {
        behaviour: "stale-read".into(),
        because: String::new(),
        times: 1,
    });
    run.recoveries.push(Recovery { faults: Vec::new(), healed: time(20), recovered: None, until: time(30) });
    run.write_operations.push("put".to_owned());
    let verdict = verdict(run.clone(), None);
    assert_eq!(
        (verdict.stalls, verdict.assertions, verdict.points),
        (run.stalls, run.assertions, run.points)
    );
    assert_eq!(
        (verdict.allowed_behaviours, verdict.recoveries, verdict.write_operations),
        (run.allowed_behaviours, run.recoveries, run.write_operations)
    );
}

#[test]
fn a_history_alone_is_valid_if_an_operation_has_succeeded() {
    for (ok, valid) in [(1, Valid), (0, Unknown)] {
        let verdict = judge_history(Verdict::valid("set", ""), Totals { ops: 5, ok, ..Totals::default() });
        assert_eq!((verdict.valid, verdict.ended), (valid, Ended::Recorded));
    }
}

#[test]
fn a_run_without_facts_is_unknown() {
    let info = RunInfo { seed: Some(7), ..RunInfo::default() };
    let verdict = without_facts(info.clone(), "it was killed".to_owned());
    assert_eq!((verdict.status, &*verdict.summary, verdict.info), (Status::Unknown, "it was killed", info));
}

/// The notes on a run of 30 s, whose kill lasts from 10 s to `until` and has these planned times.
fn deviations(rules: &Rules, until: u64, planned: &[PlannedTime]) -> Vec<String> {
    let mut run = stalled(stall(0, 10, 20), record(&[Kill, FullDisk], None));
    run.faults[0].until = time(until);
    run.planned_times = planned.iter().map(|planned| (FaultId(0), *planned)).collect();
    notes(&verdict_by(rules, run), NoteKind::Deviation)
}

#[test]
fn a_note_shows_a_fault_that_is_more_than_100_ms_off_its_plan() {
    let [start, end, length] = [PlannedTime::Start, PlannedTime::End, PlannedTime::Length]
        .map(|planned| move |milliseconds| planned(Duration::from_millis(milliseconds)));
    for (until, planned, expected) in [
        (20, start(9_900), &[][..]),
        (20, start(9_899), &["`kill` began at 10 s instead of 9.9 s"]),
        (20, end(20_000), &[]),
        (20, end(21_250), &["`kill` ended at 20 s instead of 21.25 s"]),
        (20, length(15_000), &["`kill` lasted 10 s instead of 15 s"]),
        // The end of the run heals the fault.
        (30, length(25_000), &[]),
        (31, length(25_000), &[]),
        (31, length(15_000), &["`kill` lasted 20 s instead of 15 s"]),
    ] {
        assert_eq!(deviations(&Rules::default(), until, &[planned]), expected, "{planned:?}");
    }
}

#[test]
fn a_stretched_plan_counts_active_time() {
    assert!(
        deviations(&Rules { stretch: true, ..Rules::default() }, 20, &[PlannedTime::Start(SECOND * 8)])
            .is_empty()
    );
}

#[test]
fn at_most_five_notes_show_the_times_of_faults() {
    let late = "`kill` began at 10 s instead of 1 s";
    let rest = "2 more times of faults were not kept; the timeline shows the real ones";
    let notes = |count| deviations(&Rules::default(), 20, &vec![PlannedTime::Start(SECOND); count]);
    assert_eq!(notes(5), [late; 5]);
    assert_eq!(notes(6), [late, late, late, late, rest]);
}

#[test]
fn a_note_shows_clients_that_ran_more_than_100_ms_too_long() {
    for (limit, expected) in [(29_900, &[][..]), (29_899, &["the clients ran for 30 s instead of 29.9 s"])] {
        let rules = Rules { time_limit: Some(Duration::from_millis(limit)), ..Rules::default() };
        assert_eq!(deviations(&rules, 20, &[]), expected);
    }
}

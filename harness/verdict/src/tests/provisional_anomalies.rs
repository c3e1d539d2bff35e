//! Anomalies that more time or a later read can undo.

use rashomon_checkers::custom::MODEL;
use rashomon_core::Cause;
use serde_json::json;

use super::*;

fn without_final_reads(row: Verdict) -> Verdict {
    let run = Record { lacks_final_reads: true, ..record(&[], None) };
    decide(vec![row], run, PROGRAM, None).checkers.remove(0)
}

#[test]
fn a_provisional_anomaly_needs_final_reads_and_time_to_settle() {
    let names = |anomalies: &[&str], run: Record| {
        let anomalies = anomalies.iter().map(|name| Failure::new(Class::Safety, name, "").anomaly).collect();
        let row = decide(vec![Verdict::invalid("set", "", anomalies)], run, PROGRAM, None).checkers.remove(0);
        assert_eq!(row.valid == Unknown, row.anomalies.is_empty());
        row.anomalies.into_iter().map(|anomaly| anomaly.name).collect::<Vec<_>>().join(", ")
    };
    let complete = || record(&[], None);
    let cut_short = || Record { lacks_final_reads: true, ..complete() };
    let settled = |percent| Record {
        settling: Some(time(20)..time(30)),
        stalls: vec![stall(20, 30, percent)].into(),
        ..complete()
    };
    assert_eq!(names(&["lost-element"], complete()), "lost-element");
    assert_eq!(names(&["lost-element"], cut_short()), "");
    assert_eq!(names(&["lost-element", "duplicate-element"], cut_short()), "duplicate-element");
    assert_eq!(names(&["lost-element"], settled(49)), "lost-element");
    assert_eq!(names(&["lost-element"], settled(50)), "");
    assert_eq!(names(&["duplicate-element"], settled(50)), "duplicate-element");
}

#[test]
fn after_stalls_only_a_single_node_without_lag_has_lost_a_key() {
    for (nodes, settle, anomaly, valid) in [
        (1, Duration::ZERO, "lost-record", Invalid),
        (2, Duration::ZERO, "lost-record", Unknown),
        (1, SECOND, "lost-record", Unknown),
        (1, Duration::ZERO, "unfinished-job", Unknown),
    ] {
        let row = Verdict::invalid("records", "", vec![Failure::new(Class::Safety, anomaly, "").anomaly]);
        let stalls = vec![stall(20, 30, 60)].into();
        let run = Record { settling: Some(time(20)..time(30)), stalls, ..record(&[], None) };
        let rules = Rules {
            guarantees: PROGRAM,
            roles: vec![("node".to_owned(), nodes)],
            settle,
            ..Rules::default()
        };
        assert_eq!(decide_by(&rules, vec![row], run, None).valid, valid);
    }
}

#[test]
fn an_unknown_verdict_shows_its_provisional_anomalies() {
    let lost = Failure::new(Class::Safety, "lost-element", "7 is missing").anomaly;
    let row = Verdict::invalid("set", "", vec![lost; 2]).with_stat("anomalies", json!({"lost-element": 50}));
    let verdict = decide(vec![row], Record { lacks_final_reads: true, ..record(&[], None) }, PROGRAM, None);
    assert_eq!(verdict.valid, Unknown);
    assert_eq!(verdict.checkers[0].unknown[1..], ["provisional: 50 lost-element: 7 is missing"]);
}

#[test]
fn of_the_users_checks_only_a_model_needs_no_final_reads() {
    for (checker, valid) in [(MODEL, Invalid), ("mine", Unknown)] {
        assert_eq!(
            without_final_reads(Verdict::invalid(checker, "", vec![anomaly("wrong", "")])).valid,
            valid
        );
    }
}

#[test]
fn missing_progress_is_provisional_and_keeps_its_class() {
    let row = Verdict { class: Class::Liveness, ..Verdict::invalid("batch", "", vec![anomaly("stuck", "")]) };
    let row = without_final_reads(row);
    assert_eq!((row.valid, row.class, row.cause), (Unknown, Class::Liveness, Some(Cause::Inconclusive)));
}

#[test]
fn a_row_without_final_reads_shows_and_counts_only_its_firm_anomalies() {
    let anomalies = vec![anomaly("lost-element", "7 is missing"), anomaly("duplicate-element", "8 is twice")];
    let counts = json!({"lost-element": 5, "duplicate-element": 2});
    let row = without_final_reads(Verdict::invalid("set", "", anomalies).with_stat("anomalies", counts));
    assert_eq!(row.summary, "duplicate-element: 8 is twice");
    assert_eq!(row.stats["anomalies"], json!({"duplicate-element": 2}));
}

#[test]
fn a_lock_may_end_with_a_node_that_exits_under_its_restart_policy() {
    let validity = |checker, run: Record| {
        let row = Verdict::invalid(checker, "", vec![anomaly("two-holders", "")]);
        let verdict = decide(vec![row], run, PROGRAM, None);
        verdict.checkers.into_iter().find(|row| row.checker == checker).unwrap().valid
    };
    let recycled = || exited(&[], Exit { restarts: true, has_served: true, is_success: true, ..EXIT });
    assert_eq!(validity("ephemeral-mutex", recycled()), Unknown);
    assert_eq!(validity("ephemeral-mutex", record(&[], None)), Invalid);
    assert_eq!(validity("linearizable-mutex", recycled()), Invalid);
}

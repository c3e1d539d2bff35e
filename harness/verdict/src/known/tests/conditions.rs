//! Which anomalies an entry accepts.

use super::*;

#[test]
fn every_condition_must_match() {
    for (entry, status) in [
        (entry("stale-read", None, None), Status::Known),
        (entry("stale-read", Some(FsyncError), Some("^sync")), Status::Known),
        (entry("lost-update", None, None), Status::Invalid),
        (entry("stale-read", Some(Kill), None), Status::Invalid),
        (entry("stale-read", None, Some("shutdown")), Status::Invalid),
    ] {
        let verdict = checked(REGISTER, STALE, &entry);
        assert_eq!((verdict.valid, verdict.status), (Validity::Invalid, status), "{entry:?}");
        assert_eq!(verdict.unused_known.is_empty(), status == Status::Known);
    }
}

#[test]
fn a_pattern_matches_only_the_process_that_crashed_or_the_fatal_line() {
    let log = Log(&[(5, "FATAL torn record"), (9, "FATAL bad index")]);
    let status = |row, pattern| {
        triage(vec![row], &history(""), &entry("crash fatal-log", None, Some(pattern)), &log).status
    };
    let crash = |node, started| {
        failure("crash", "it exited", &json!({"node": node, "started": time(started).0, "time": time(9).0}))
    };
    assert_eq!(status(crash("n1", 0), "torn"), Status::Known);
    assert_eq!(status(crash("n1", 6), "torn"), Status::Invalid);
    assert_eq!(status(crash("n2", 0), "torn"), Status::Invalid);
    let fatal = || failure("fatal-log", "twice\nFATAL torn record", &json!({}));
    assert_eq!([status(fatal(), "torn"), status(fatal(), "torn|index")], [Status::Invalid, Status::Known]);
}

#[test]
fn only_a_failure_that_needs_its_fault_is_no_recovery_and_unknown_wins() {
    let entry = entry("no-recovery", Some(Kill), None);
    let status = |rows| triage(rows, &history(""), &entry, &Log(&[])).status;
    let late = |at, fault| failure("unreadable", "", &json!({"time": time(at).0, "needs_fault": fault}));
    assert_eq!(status(vec![late(40, Some(Kill))]), Status::Known);
    assert_eq!(status(vec![late(22, None)]), Status::Invalid);
    assert_eq!(status(vec![late(40, Some(Kill)), Verdict::unknown("set", "out of time")]), Status::Unknown);
}

#[test]
fn an_entry_for_one_phase_accepts_no_other() {
    let status = |during, second, is_restarting| {
        let entry = KnownEntry { during: Some(during), ..entry("crash", None, None) };
        let crash = failure("crash", "", &json!({"time": time(second).0, "is_restarting": is_restarting}));
        triage(vec![crash], &history(""), &entry, &Log(&[])).status == Status::Known
    };
    let phases = [NodePhase::FirstStart, NodePhase::Recovery, NodePhase::Serving];
    for (own, (second, is_restarting)) in phases.into_iter().zip([(0, false), (21, true), (21, false)]) {
        assert_eq!(
            phases.map(|phase| status(phase, second, is_restarting)),
            phases.map(|phase| phase == own)
        );
    }
}

#[test]
fn an_anomaly_in_the_warm_up_occurs_while_serving() {
    let entry = KnownEntry { during: Some(NodePhase::Serving), ..entry("lost-element", None, None) };
    assert_eq!(checked("set", "0 s add 1; 0 s read []", &entry).status, Status::Known);
}

#[test]
fn an_entry_names_the_role_that_was_hit_and_the_role_that_failed() {
    let verdict = |target: &str, role: &str| {
        let entry = KnownEntry {
            target: Some(target.into()),
            role: Some(role.into()),
            ..entry("crash", Some(Kill), None)
        };
        let crash = failure("crash", "", &json!({"node": "n2", "time": time(22).0}));
        triage(vec![crash], &history(""), &entry, &Log(&[]))
    };
    assert_eq!(verdict("db", "api").status, Status::Known);
    assert_eq!(verdict("db", "api").findings[0].signature, "crash after kill db, in api");
    for other in [verdict("api", "api"), verdict("db", "db"), verdict(KnownEntry::ALL_ROLES, "api")] {
        assert_eq!(other.status, Status::Invalid);
        let printed = other.findings[0].entry.as_ref().unwrap();
        assert!(printed.contains("fault = \"kill\"\ntarget = \"db\"\nrole = \"api\"\n"), "{printed}");
    }
}

#[test]
fn a_failed_request_does_not_end_the_first_start() {
    let symptom = |text| {
        let late = anomaly("slow", &json!({"time": time(5).0}));
        Triage { start: None, ..run(&history(text)) }.finding_of("nodes", vec![late]).symptom
    };
    assert_eq!([symptom("2 a write 1 fail"), symptom("2 a write 1")], ["slow in the first start", "slow"]);
}

#[test]
fn an_entry_for_a_mild_fault_accepts_nothing_that_a_later_crash_may_have_done() {
    for (faults, named, is_known) in [
        ([fault(Partition, 10, 12), fault(Pause, 20, 21)], Partition, true),
        ([fault(Partition, 10, 12), fault(Kill, 20, 21)], Partition, false),
        ([fault(Partition, 10, 12), fault(FsyncError, 20, 21)], Partition, false),
        ([fault(Partition, 10, 20), fault(Kill, 20, 21)], Partition, false),
        ([fault(Partition, 10, 21), fault(Kill, 20, 21)], Partition, true),
        ([fault(Kill, 10, 12), fault(Partition, 20, 21)], Partition, true),
        ([fault(Kill, 10, 12), fault(PowerOff, 20, 21)], Kill, true),
    ] {
        let entries = &[entry("lost", Some(named), None)];
        let finding = Triage { entries, faults: &faults, ..run(&history("")) }
            .finding_of("own", vec![between("lost", 5, 25)]);
        assert_eq!(finding.known.is_some(), is_known, "{faults:?}");
    }
}

#[test]
fn only_a_failed_recovery_gets_the_role_of_its_requests() {
    let history = history("2 a read 1 n2 fail; 3 a read 1 fail");
    let entries = &[KnownEntry { role: Some("api".into()), ..entry("wrong", None, None) }];
    for (checker, events, is_known) in [
        (RECOVERY_CHECK, &[0][..], true),
        (RECOVERY_CHECK, &[2], false),
        (RECOVERY_CHECK, &[0, 2], false),
        ("own", &[0], false),
    ] {
        let finding = Triage { entries, ..run(&history) }.finding_of(checker, vec![citing("wrong", events)]);
        assert_eq!(finding.known.is_some(), is_known, "{checker} {events:?}");
    }
}

#[test]
fn a_log_line_counts_until_a_second_after_the_anomaly() {
    let status = |logged| {
        let row = Verdict::invalid("own", "", vec![between("lost", 19, 25)]);
        triage(vec![row], &history(""), &entry("lost", None, Some("torn")), &Log(&[(logged, "torn")])).status
    };
    assert_eq!([26, 27].map(status), [Status::Known, Status::Invalid]);
}

#[test]
fn a_pattern_may_match_the_end_of_a_process_or_its_quoted_output() {
    let status = |pattern| {
        let crash = failure("crash", "n1 got signal 6 (SIGABRT)\n  last words", &json!({}));
        triage(vec![crash], &history(""), &entry("crash", None, Some(pattern)), &Log(&[])).status
    };
    let statuses = ["SIGABRT", "^last words", "SIGSEGV"].map(status);
    assert_eq!(statuses, [Status::Known, Status::Known, Status::Invalid]);
}

#[test]
fn a_pattern_must_match_every_failed_test() {
    for (output, pattern, status) in [
        ("FAILED a.py::one\nFAILED a.py::two", "one|two", Status::Known),
        ("FAILED a.py::one\nFAILED a.py::two", "one", Status::Invalid),
        ("no database", "database", Status::Known),
        ("no database", "one", Status::Invalid),
    ] {
        let row = failure(VERIFY_FAILED, &format!("it failed\n{output}"), &json!({}));
        let verdict = triage(vec![row], &history(""), &entry(VERIFY_FAILED, None, Some(pattern)), &Log(&[]));
        assert_eq!(verdict.status, status, "{output} {pattern}");
    }
}

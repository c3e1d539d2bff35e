//! The title of a new finding, and the entry that is suggested for it.

use super::*;

#[test]
fn the_suggested_pattern_has_no_timestamp_or_number() {
    let log = Log(&[(22, "7:M 28 Dec 2026 12:00:01.5 FATAL block 17 is torn (crc)")]);
    let verdict =
        triage(vec![failure("fatal-log", "", &json!({}))], &history(""), &entry("", None, None), &log);
    assert_eq!(verdict.findings[0].signature, r#"fatal-log with "FATAL block … is torn (crc)""#);
    assert!(
        verdict.findings[0].entry.as_ref().unwrap().contains(r#"log = "FATAL block.*is torn \\(crc\\)""#)
    );
}

#[test]
fn the_suggested_entry_of_a_crash_matches_no_other_crash() {
    let judge = |log: &str, entry: &KnownEntry| {
        let details = json!({"node": "n1", "started": 0, "time": time(9).0});
        let mut row = failure("crash", "n1 exited with status 1", &details);
        row.anomalies[0].evidence = log.lines().map(|line| format!("  {line}")).collect();
        triage(vec![row], &history(""), entry, &Log(&[(9, log)]))
    };
    let python = |code| format!("  File \"a.py\", line 3\n    assert {code}\nAssertionError");
    let library =
        "  File \"/lib/python3/site-packages/b.py\", line 3\n    raise Bad(text)\nBadError: no value";
    let parse = |file| format!("  File \"a.py\", line 3\n    load({file})\n{library}");
    let boot = |file| format!("{}\nERROR Worker failed to boot", parse(file));
    let rust = |file| format!("thread 'main' panicked at src/{file}:1:2:\ncalled `Option::unwrap()`");
    for (log, other) in [
        ("error: no plugin", "error: no plugin\npanic: torn index"),
        ("serving", "serving\npanic: torn index"),
        ("# Bad file format", "serving"),
        ("\x1b[31mFATAL\x1b[0m page 7", "error: page 7"),
        (&python("a < 0"), &python("b")),
        (&parse("log"), &parse("state")),
        (&boot("log"), &boot("state")),
        (&rust("wal.rs"), &rust("index.rs")),
    ] {
        let printed = judge(log, &entry("", None, None)).findings[0].entry.clone().unwrap();
        let pattern: Value =
            printed.lines().find_map(|line| line.strip_prefix("log = ")).unwrap().parse().unwrap();
        let entry = entry("crash", None, pattern.as_str());
        assert_eq!(
            [log, other].map(|log| judge(log, &entry).status),
            [Status::Known, Status::Invalid],
            "{printed}"
        );
    }
}

#[test]
fn the_suggested_entry_does_not_depend_on_the_sentence_of_a_crash() {
    let crash = failure("crash", "any words", &json!({"ending": "exited with status 3"}));
    let verdict = triage(vec![crash], &history(""), &entry("", None, None), &Log(&[]));
    let printed = verdict.findings[0].entry.as_ref().unwrap();
    assert!(printed.contains(r#"log = "exited with status 3 without an error message""#), "{printed}");
}

/// The conditions of the entries that are suggested for a cluster with one role, in one line.
fn suggested(checker: &str, anomalies: Vec<Anomaly>) -> String {
    let roles = &Roles::assign(&[RoleInfo::new("db", "")], &NodeId::first(2)).unwrap();
    let entry = Triage { roles, ..run(&history("")) }.finding_of(checker, anomalies).entry.unwrap();
    let conditions = entry.lines().filter(|line| *line != "[[known]]" && !line.starts_with("reason"));
    conditions.collect::<Vec<_>>().join("; ")
}

#[test]
fn the_suggested_entry_has_the_conditions_that_identify_the_bug() {
    let at = |name, second| anomaly(name, &json!({"time": time(second).0}));
    let with_output =
        |name, output: &str| Anomaly { evidence: output.lines().map(str::to_owned).collect(), ..at(name, 5) };
    let needs_kill = anomaly("unreadable", &json!({"time": time(40).0, "needs_fault": Kill}));
    for (checker, anomaly, conditions) in [
        (REGISTER, at("stale-read", 5), r#"anomaly = ["stale-read", "lost-write", "lost-update"]"#),
        (REGISTER, at("dirty-read", 5), r#"anomaly = "dirty-read""#),
        ("own", at("stale-read", 22), r#"anomaly = "stale-read"; fault = "kill""#),
        ("assertions", at("unique-id", 22), r#"anomaly = "unique-id""#),
        (RECOVERY_CHECK, needs_kill, r#"anomaly = "no-recovery"; fault = "kill""#),
        ("nodes", at("not-ready", 0), r#"anomaly = "not-ready"; during = "first-start""#),
        (
            "nodes",
            with_output("crash", "  fatal: no spa… left"),
            r#"anomaly = "crash"; during = "serving"; log = "crashed: .*fatal: no.*left""#,
        ),
        (
            "verify",
            with_output(VERIFY_FAILED, "  FAILED a::one - no\n  FAILED a::two - no"),
            r#"anomaly = "verify-failed"; log = "FAILED a::one|FAILED a::two""#,
        ),
    ] {
        assert_eq!(suggested(checker, vec![anomaly]), conditions);
    }
}

#[test]
fn the_suggested_fault_is_the_commonest_suspect_and_then_the_harshest() {
    let [calm, pause, both] = [(2, 3), (29, 35), (19, 35)].map(|(from, until)| between("lost", from, until));
    assert_eq!(suggested("own", vec![both.clone()]), r#"anomaly = "lost"; fault = "kill""#);
    assert_eq!(suggested("own", vec![both, pause.clone()]), r#"anomaly = "lost"; fault = "pause""#);
    assert_eq!(suggested("own", vec![calm, pause]), r#"anomaly = "lost""#);
}

#[test]
fn the_title_names_the_one_suspect_that_all_anomalies_share() {
    let history = history("");
    let named = NodeNames::new(run(&history).roles);
    for (names, services, title) in [
        (&named, vec!["db".to_owned()], "lost after pause db"),
        (&named, vec![], "lost after pause"),
        (&NodeNames::default(), vec!["db".to_owned()], "lost after pause"),
    ] {
        let faults = &[fault(Kill, 20, 21), InjectedFault { services, ..fault(Pause, 30, 31) }];
        let anomalies = vec![between("lost", 19, 35), between("lost", 29, 35)];
        assert_eq!(Triage { faults, names, ..run(&history) }.finding_of("own", anomalies).signature, title);
    }
}

#[test]
fn the_title_of_a_crash_has_its_errors_and_a_frame_from_the_last_five_seconds() {
    let traceback = "  File \"kv.py\", line 3\n    load(log)\nKeyError: gone";
    for (logged, more, summary) in [
        (4, "", "KeyError: gone at kv.py: load(log)"),
        (3, "", "KeyError: gone"),
        (4, "\nERROR no boot", "ERROR no boot … KeyError: gone at kv.py: load(log)"),
    ] {
        let output = format!("{traceback}{more}");
        let mut crash = anomaly("crash", &json!({"node": "n1", "started": 0, "time": time(9).0}));
        crash.evidence = output.lines().map(|line| format!("  {line}")).collect();
        let finding = Triage { evidence: &Log(&[(logged, &output)]), ..run(&history("")) }
            .finding_of("nodes", vec![crash]);
        assert_eq!(finding.signature, format!("crash while serving with \"crashed: {summary}\""));
    }
}

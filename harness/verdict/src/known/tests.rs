use std::time::Duration;

use rashomon_checkers::durability::Durability;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::FaultKind::{self, FsyncError, Kill, Pause, Restart};
use rashomon_core::{Class, FaultId, NodePhase, Op, Process, RoleInfo, Value};
use rashomon_results::{Blame, Ended, Totals};
use serde_json::json;

use super::*;
use crate::Failure;
use crate::check::{Limits, ask};

/// The second at which the final reads begin.
const FINAL_READS: u64 = 90;

fn time(seconds: u64) -> Time {
    Duration::from_secs(seconds).into()
}

/// The output of n1, as pairs of a time in seconds and a line. Lines with `FATAL` count as matches of the
/// pattern `fatal-log`.
struct Log<'a>(&'a [(u64, &'a str)]);

impl Evidence for Log<'_> {
    fn has_line(&self, node: NodeId, pattern: &Regex, span: RangeInclusive<Time>) -> bool {
        node == NodeId(1)
            && self.0.iter().any(|(at, line)| span.contains(&time(*at)) && pattern.is_match(line))
    }

    fn last_lines(&self, _: NodeId, _: RangeInclusive<Time>) -> Vec<String> {
        self.0.iter().flat_map(|(_, text)| text.lines()).map(str::to_owned).collect()
    }

    fn for_each_line(&self, node: NodeId, visit: &mut dyn FnMut(Time, &str)) {
        if node == NodeId(1) {
            self.0.iter().for_each(|(at, line)| visit(time(*at), line));
        }
    }

    fn fatal_lines(&self) -> Option<Vec<(NodeId, Time, String)>> {
        let fatal = self.0.iter().filter(|(_, line)| line.contains("FATAL"));
        Some(fatal.map(|(at, line)| (NodeId(1), time(*at), (*line).to_owned())).collect())
    }

    fn check(&self, checker: &str, history: &History) -> Verdict {
        ask(
            &[checker],
            &[],
            &crate::Facts::default(),
            history,
            Limits { described: MAX_MATCHED, ..Limits::default() },
        )
        .remove(0)
    }
}

/// Successful operations, each written as `SECOND KEY F VALUE`.
fn history(text: &str) -> History {
    let events = text.split_terminator("; ").flat_map(|line| {
        let words: Vec<&str> = line.split(' ').collect();
        let at = time(words[0].parse().unwrap());
        let value = words[3].parse::<Value>().unwrap();
        ["invoke", "ok"].map(|kind| {
            let op = json!({"index": 0, "time": at.0, "type": kind, "process": 0, "node": "n1",
                "key": (words[1] != "-").then_some(words[1]), "f": words[2], "value": value});
            serde_json::from_value(op).unwrap()
        })
    });
    History::new(events.collect()).unwrap()
}

fn entry(anomalies: &str, fault: Option<FaultKind>, log: Option<&str>) -> KnownEntry {
    let anomalies = anomalies.split(' ').map(str::to_owned).collect();
    let log = log.map(|log| Regex::new(log).unwrap());
    KnownEntry {
        anomalies,
        fault,
        target: None,
        role: None,
        during: None,
        log,
        reason: "reported".into(),
        place: "kv.toml:9".into(),
    }
}

/// A run with a failed sync at 10 s, its repair at 14 s, a kill at 20 s and a pause at 30 s.
/// All hit n1, the `db`. The `api` is n2, and is stopped at 50 s.
fn triage(rows: Vec<Verdict>, history: &History, entry: &KnownEntry, log: &Log<'_>) -> RunVerdict {
    triage_until(true, rows, history, entry, log)
}

fn triage_until(
    is_complete: bool,
    rows: Vec<Verdict>,
    history: &History,
    entry: &KnownEntry,
    log: &Log<'_>,
) -> RunVerdict {
    let faults = [(FsyncError, 10), (Restart, 14), (Kill, 20), (Pause, 30)].map(|(kind, at)| InjectedFault {
        id: FaultId(at as u32),
        nodes: vec![NodeId(1)],
        until: time(at + 1),
        ready: Some(time(at + 2)),
        ..InjectedFault::new(kind, time(at))
    });
    let stop = InjectedFault {
        id: FaultId(50),
        nodes: vec![NodeId(2)],
        until: time(51),
        ..InjectedFault::new(FaultKind::Stop, time(50))
    };
    let verdict = RunVerdict::new(rows, vec![], vec![], Totals::of(history), Ended::TimeLimit);
    let entries = std::slice::from_ref(entry);
    let start = Some(time(1));
    let faults = &[&faults[..], &[stop]].concat();
    let recovery_checks = &[9, 19, 29, 39].map(time);
    let names = &NodeNames::default();
    let roles = ["db", "api"].map(|name| RoleInfo { at_most: 1, ..RoleInfo::new(name, "") });
    Triage {
        silent: &[],
        mixes: &[],
        entries,
        faults,
        recovery_checks,
        recoveries: &[Recovery {
            faults: vec![FaultId(30)],
            healed: time(31),
            recovered: Some(time(34)),
            until: time(40),
        }],
        history,
        names,
        roles: &Roles::assign(&roles, &NodeId::first(2)).unwrap(),
        nodes: 2,
        start,
        is_complete,
        final_reads: history.ops().partition_point(|op| op.time < time(FINAL_READS)) as u64..u64::MAX,
        settle: Duration::ZERO,
        evidence: log,
    }
    .apply(verdict, None)
}

fn checked(checker: &str, text: &str, entry: &KnownEntry) -> RunVerdict {
    let history = history(text);
    let log = Log(&[(10, "sync failed"), (40, "shutdown")]);
    triage(vec![log.check(checker, &history)], &history, entry, &log)
}

fn failure(name: &str, text: &str, details: &Value) -> Verdict {
    let mut anomaly = Failure::new(Class::Crash, name, text).anomaly;
    anomaly.details = details.as_object().unwrap().clone();
    Verdict::invalid(if name == "fatal-log" { "logs" } else { "nodes" }, "", vec![anomaly])
}

/// The window in seconds, and the suspects. The id of a fault is the second of its start.
fn blame(blame: Option<Blame>) -> ([u64; 2], Vec<u32>) {
    let Blame { from, until, suspects, .. } = blame.unwrap();
    ([from, until].map(|time| time.since(Time::ZERO).as_secs()), suspects.iter().map(|id| id.0).collect())
}

const STALE: &str = "1 a write 1; 13 a write 2; 13 a read 2; 16 a read 1; 17 a read 1";

#[test]
fn every_condition_must_match() {
    for (entry, status) in [
        (entry("stale-read", None, None), Status::Known),
        (entry("stale-read", Some(FsyncError), Some("^sync")), Status::Known),
        (entry("lost-update", None, None), Status::Invalid),
        (entry("stale-read", Some(Kill), None), Status::Invalid),
        (entry("stale-read", None, Some("shutdown")), Status::Invalid),
    ] {
        let verdict = checked(remainder::REGISTER, STALE, &entry);
        assert_eq!((verdict.valid, verdict.status), (Validity::Invalid, status), "{entry:?}");
        assert_eq!(verdict.unused_known.is_empty(), status == Status::Known);
    }
}

#[test]
fn the_first_anomaly_of_a_register_hides_no_other() {
    let entry = entry("stale-read lost-update", Some(FsyncError), None);
    for (more, status) in [
        ("18 a cas [1,3]; 40 a read 3", Status::Known),
        ("22 a read 1; 40 a cas [1,3]", Status::Known),
        ("18 a read 77", Status::Invalid),
        ("18 b read 77", Status::Invalid),
        ("18 a write 3; 19 a read 3; 22 a read 2", Status::Invalid),
        ("18 b write 3; 19 b read 3; 22 b read null", Status::Invalid),
    ] {
        let verdict = checked(remainder::REGISTER, &format!("{STALE}; {more}"), &entry);
        assert_eq!((verdict.status, verdict.findings[0].status()), (status, status), "{more}");
        let shows_the_new_one = verdict.checkers[0].anomalies[0].events.iter().any(|index| *index >= 10);
        assert!(shows_the_new_one || status == Status::Known, "{more}");
    }
}

#[test]
fn many_known_losses_do_not_hide_one_after_another_fault() {
    let adds = (0..50).map(|element| format!("9 s add {element}")).collect::<Vec<_>>().join("; ");
    let text = |last| format!("{adds}; 12 s read []; 18 s add 99; 22 s read {last}; 40 s read {last}");
    let entry = entry("lost-element", Some(FsyncError), None);
    assert_eq!(checked("set", &text("[99]"), &entry).status, Status::Known);
    let verdict = checked("set", &text("[]"), &entry);
    assert_eq!(
        (verdict.status, &*verdict.findings[0].signature),
        (Status::Invalid, "lost-element after kill")
    );
    let history = history(&text("[]"));
    let capped = ask(&["set"], &[], &crate::Facts::default(), &history, Limits::default());
    assert_eq!(triage(capped, &history, &entry, &Log(&[])).status, Status::Unknown);
}

#[test]
fn a_known_cycle_hides_no_later_one() {
    let first = r#"9 - txn [["append",0,1]]; 12 - txn [["r",0,[]]]; 13 - txn [["r",0,[1]]]"#;
    let name = checked("list-append", first, &entry("", None, None)).checkers[0].anomalies[0].name.clone();
    let entry = entry(&name, Some(FsyncError), None);
    assert_eq!(checked("list-append", first, &entry).status, Status::Known);
    let both =
        format!(r#"{first}; 18 - txn [["append",1,1]]; 22 - txn [["r",1,[]]]; 23 - txn [["r",1,[1]]]"#);
    assert_eq!(checked("list-append", &both, &entry).status, Status::Invalid);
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
fn a_run_without_final_reads_is_not_known() {
    let crash = failure("crash", "", &json!({}));
    let entry = entry("crash", None, None);
    let verdict = triage_until(false, vec![crash], &history(""), &entry, &Log(&[]));
    assert_eq!((verdict.status, verdict.is_cut_short), (Status::Unknown, true));
}

#[test]
fn one_symptom_is_one_finding_and_names_a_fault_only_if_there_is_one_suspect() {
    let finding = |text: &str| {
        let findings = checked("set", text, &entry("", None, None)).findings;
        assert_eq!(findings.len(), 1, "{findings:?}");
        (findings[0].signature.clone(), blame(findings[0].blame.clone()).1)
    };
    let kill = "19 s add 1; 25 s read []";
    let pause = "29 s add 2; 35 s read []";
    assert_eq!(finding(kill), ("lost-element after kill".to_owned(), vec![20]));
    assert_eq!(finding(&format!("{kill}; {pause}")), ("lost-element".to_owned(), vec![20]));
    assert_eq!(finding("19 s add 1; 35 s read []"), ("lost-element".to_owned(), vec![20, 30]));
    assert_eq!(finding("2 s add 1; 3 s read []"), ("lost-element".to_owned(), vec![]));
}

#[test]
fn the_story_has_the_fault_the_request_and_the_new_lines() {
    let late = |name, at| {
        let details = json!({"time": time(at).0, "operation": "write", "request": "PUT /"});
        failure(name, "it failed", &details).anomalies.remove(0)
    };
    let row = Verdict::invalid("recovery", "", vec![late("unwritable", 28), late("slow-recovery", 25)]);
    let log = Log(&[
        (2, "error 7: old"),
        (11, "error: retrying"),
        (21, "error 8: old"),
        (21, "error: retrying"),
        (22, "error: lost connection 1"),
        (22, "error: lost connection 2"),
    ]);
    let story = |text| triage(vec![row.clone()], &history(text), &entry("", None, None), &log).findings;
    let [finding] = &story("1 a write 1")[..] else { panic!("one cause has several findings") };
    assert_eq!(finding.sentence, "after `kill` (back after 2.0 s), `PUT /` never succeeded again");
    let lines = [
        "n1: error: lost connection 2 (2 times, none before the fault)",
        "n1: error: retrying (once, and once after earlier faults)",
    ];
    assert_eq!(finding.new_lines, lines);
    assert!(story("27 a write 1")[0].sentence.ends_with("it failed"));

    let log =
        Log(&[(21, "error: refused"), (21, "error: refused"), (22, "error: refused"), (28, "error: closed")]);
    let findings = triage(vec![row], &history("1 a write 1"), &entry("", None, None), &log).findings;
    assert_eq!(findings[0].new_lines, ["n1: error: closed (once after the fault had ended)"]);
}

#[test]
fn the_suggested_entry_does_not_depend_on_the_sentence_of_a_crash() {
    let crash = failure("crash", "any words", &json!({"ending": "exited with status 3"}));
    let verdict = triage(vec![crash], &history(""), &entry("", None, None), &Log(&[]));
    let printed = verdict.findings[0].entry.as_ref().unwrap();
    assert!(printed.contains(r#"log = "exited with status 3 without an error message""#), "{printed}");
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
fn the_suspects_are_the_faults_between_the_last_correct_and_the_first_wrong_result() {
    for (text, window, suspects, words) in [
        ("2 s add 1; 19 s read [1]; 25 s read []", [19, 25], vec![20], "after `kill`"),
        ("2 s add 1; 3 s read []", [2, 3], vec![], "no fault is needed: "),
        ("2 s add 1", [2, 40], vec![10, 20, 30], "after `fsync-error` and `kill` and `pause`"),
        ("15 s add 1; 17 s read []", [15, 17], vec![10], "after `fsync-error`"),
        ("33 s add 1; 35 s read []", [33, 35], vec![30], "after `pause`"),
        ("25 s add 1; 26 s read []", [25, 26], vec![20], "guess"),
        // Elements take 3 s to appear, so the first read without this one is no evidence yet.
        ("2 t add 2; 5 t read []; 6 t read [2]; 18 s add 1; 19 s read []", [18, 21], vec![20], "`kill`"),
    ] {
        let verdict = checked("set", &format!("{text}; 40 s read []"), &entry("", None, None));
        let finding = &verdict.findings[0];
        assert_eq!(blame(finding.blame.clone()), (window, suspects), "{text}");
        assert_eq!(Blame::of(&verdict.checkers[0].anomalies[0]), finding.blame);
        assert!(finding.sentence.contains(words), "{}", finding.sentence);
        assert_eq!(finding.sentence.contains("guess"), words == "guess", "{text}");
    }
}

#[test]
fn a_counter_goes_wrong_after_its_previous_read() {
    let text = "2 c add 1; 18 c read 1; 19 c add 1; 25 c read 1";
    let verdict = checked("counter", text, &entry("", None, None));
    assert_eq!(blame(verdict.findings[0].blame.clone()), ([18, 25], vec![20]));
}

#[test]
fn the_earliest_anomaly_of_each_set_of_suspects_is_kept() {
    let text = "19 b add 1; 19 c add 2; 23 c read []; 24 b read []; 29 a add 3; 35 a read []";
    let verdict = checked("set", text, &entry("", None, None));
    let kept: Vec<_> = verdict.checkers[0].anomalies.iter().map(|one| blame(Blame::of(one))).collect();
    assert_eq!(kept, [([19, 23], vec![20]), ([29, 35], vec![30])]);
    assert!(verdict.summary.contains("key c"), "{}", verdict.summary);
}

#[test]
fn a_lost_append_comes_before_its_cycle() {
    let history = history(
        r#"2 - txn [["append",0,1]]; 19 - txn [["r",0,[1]]]; 23 - txn [["r",0,[]]]; 40 - txn [["r",0,[]]]"#,
    );
    let durability = Durability { final_reads: 6..8, isolation: None, lagging_replica: Validity::Valid };
    let log = Log(&[]);
    let rows = vec![log.check("list-append", &history), durability.check(&history, &Budget::unlimited())];
    let verdict = triage(rows, &history, &entry("", None, None), &log);
    assert_eq!((verdict.findings.len(), &*verdict.findings[0].signature), (2, "data-loss after kill"));
    assert_eq!(blame(Blame::of(&verdict.checkers[0].anomalies[0])), ([19, 23], vec![20]));
    assert_eq!(verdict.checkers[0].checker, "durability");
}

#[test]
fn an_anomaly_in_the_warm_up_occurs_while_serving() {
    let entry = KnownEntry { during: Some(NodePhase::Serving), ..entry("lost-element", None, None) };
    assert_eq!(checked("set", "0 s add 1; 0 s read []", &entry).status, Status::Known);
}

#[test]
fn a_cache_does_not_clear_an_earlier_crash_of_the_database() {
    for (created, server, suspects) in
        [(19, "n2", vec![20, 30, 50]), (25, "n2", vec![50]), (19, "n1", vec![50])]
    {
        let mut ops = history(&format!("{created} r create 1; 45 r fetch 1; 55 r fetch null")).ops().to_vec();
        ops[1].node = Some(server.to_owned());
        let lost = serde_json::from_value(json!({"name": "lost-record", "because": "", "events": [0, 2, 4]}));
        let rows = vec![Verdict::invalid("records", "", vec![lost.unwrap()])];
        let verdict = triage(rows, &History::new(ops).unwrap(), &entry("", None, None), &Log(&[]));
        assert_eq!(blame(verdict.findings[0].blame.clone()).1, suspects);
    }
}

#[test]
fn the_release_of_a_known_second_holder_is_no_new_anomaly() {
    let status = |more: &str| {
        let text = format!("2 a acquire 1; 3 a acquire 2; 4 a release 2; 5 a release 1; {more}");
        let by_owner = |op: &Op| Op { process: Process::Client(op.value.as_u64().unwrap()), ..op.clone() };
        let history = History::new(history(&text).ops().iter().map(by_owner).collect()).unwrap();
        let rows = vec![Log(&[]).check("linearizable-mutex", &history)];
        triage(rows, &history, &entry("two-holders", None, None), &Log(&[])).status
    };
    assert_eq!([status(""), status("6 a release 3")], [Status::Known, Status::Invalid]);
}

#[test]
fn only_calls_that_were_held_in_the_window_or_just_before_are_named() {
    let held =
        [(1, 2), (2, 3), (3, 5), (6, 7), (7, 10), (9, 10)].map(|(from, until)| rashomon_core::HeldCall {
            node: NodeId(1),
            thread: from as i32,
            call: "openat".to_owned(),
            file: None,
            from: time(from),
            until: time(until),
        });
    let fault = InjectedFault { held: held.into(), ..InjectedFault::new(FaultKind::Preempt, time(0)) };
    let named = super::blame::held_between(&[fault], time(4), time(8));
    assert_eq!(named.iter().map(|call| call.thread).collect::<Vec<_>>(), [6, 7, 3, 2]);
}

#[test]
fn an_entry_for_lag_accepts_no_loss() {
    let lag = entry("stale-read lost-write lost-update", None, None);
    let loss = entry("stale-read lost-write lost-update data-loss", None, None);
    let status = |last_read: &str, entry: &KnownEntry| {
        checked(remainder::REGISTER, &format!("{STALE}; {FINAL_READS} a read {last_read}"), entry).status
    };
    assert_eq!(status("2", &lag), Status::Known);
    assert_eq!(status("1", &lag), Status::Invalid);
    assert_eq!(status("1", &loss), Status::Known);
}

#[test]
fn an_entry_for_a_stuck_replica_accepts_no_loss() {
    let stuck = entry("stale-read lost-write lost-update stuck-replica", None, None);
    for (at_n2, status) in [(2, Status::Known), (1, Status::Invalid)] {
        let mut ops = history(&format!("{STALE}; 90 a read 1; 91 a read {at_n2}")).ops().to_vec();
        ops.iter_mut().rev().take(2).for_each(|op| op.node = Some("n2".into()));
        let (history, log) = (History::new(ops).unwrap(), Log(&[]));
        let verdict = triage(vec![log.check(remainder::REGISTER, &history)], &history, &stuck, &log);
        assert_eq!(verdict.status, status);
    }
}

#[test]
fn an_old_value_is_lost_unless_another_node_has_the_write() {
    let ops = history(&format!("{STALE}; 90 a read 1; 91 a read 1")).ops().to_vec();
    for first_reader in ["n1", "n2"] {
        let mut ops = ops.clone();
        let final_reads = ops.len() as u64 - 4..ops.len() as u64;
        ops.iter_mut().rev().skip(2).take(2).for_each(|op| op.node = Some(first_reader.into()));
        let written = ops.iter().rfind(|op| op.f == "write").unwrap().time;
        // Only the second final read is late enough to rule out a lag.
        let max_lag = ops[ops.len() - 4].time.since(written);
        let history = History::new(ops).unwrap();
        let row = Log(&[]).check(remainder::REGISTER, &history);
        let witnesses = super::witnesses::Witnesses::new(&row, &history);
        assert_eq!(witnesses.lasting_old_value(&row.anomalies[0], &final_reads, max_lag), Some(false));
    }
}

#[test]
fn a_finding_keeps_a_key_if_its_old_value_lasts_or_an_entry_accepts_it() {
    let keys = |last_read: &str, names: &str| {
        let text = format!("{STALE}; {FINAL_READS} a read {last_read}");
        checked(remainder::REGISTER, &text, &entry(names, None, None)).findings.remove(0).keys
    };
    let (lag, loss) = (keys("2", "other"), keys("1", "other"));
    assert!(!lag.is_empty() && lag.is_subset(&loss) && lag != loss, "{lag:?} {loss:?}");
    assert_eq!(keys("1", "stale-read lost-write lost-update data-loss crash"), loss);
}

#[test]
fn a_verdict_quotes_repeated_errors_or_new_tracebacks() {
    let traceback = |at, message| [(at, "  File \"kv.py\", line 3, in put"), (at, message)];
    let repeated = [(2, "error: request 1 timed out"), (3, "error: request 2 timed out"), (4, "error: once")];
    let repeated = [&repeated[..], &[(4, "INFO errors=0"); 3]].concat();
    let lines = [&repeated[..], &traceback(5, "OSError: old"), &traceback(21, "KeyError: new")].concat();
    let history = history("60 a write 1");
    let quoted = |row: Verdict| {
        let verdict = triage(vec![row], &history, &entry("other", None, None), &Log(&lines));
        verdict.notes.into_iter().find(|note| note.kind == NoteKind::LogErrors).unwrap().excerpt
    };
    let valid = Log(&[]).check(remainder::REGISTER, &self::history("1 a write 1; 2 a read 1"));
    assert_eq!(quoted(valid), ["n1: KeyError: new (1 time)"]);
    let unknown = Log(&[]).check(remainder::REGISTER, &self::history(""));
    assert_eq!(quoted(unknown), ["n1: error: request 1 timed out (2 times)"]);
}

#[test]
fn a_verdict_quotes_the_first_error_before_its_consequences() {
    let consequences = [(2, "Error: a"), (2, "Error: b"), (2, "Error: c")].repeat(2);
    let start = [(1, r#"{"level":"info","error":"no default route"}"#), (2, "NameError: timer")];
    let lines = [&start[..], &consequences[..]].concat();
    let unknown = Log(&[]).check(remainder::REGISTER, &history(""));
    let verdict = triage(vec![unknown], &history("60 a write 1"), &entry("other", None, None), &Log(&lines));
    let note = verdict.notes.iter().find(|note| note.kind == NoteKind::LogErrors).unwrap();
    assert_eq!(note.excerpt[..2], ["n1: NameError: timer (1 time)", "n1: Error: a (2 times)"]);
}

//! A known anomaly hides no other, and a run in which it might is `unknown`.

use super::*;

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
        let verdict = checked(REGISTER, &format!("{STALE}; {more}"), &entry);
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
fn a_run_without_final_reads_is_not_known() {
    let crash = failure("crash", "", &json!({}));
    let entry = entry("crash", None, None);
    let verdict = Triage { entries: &[entry], is_complete: false, ..run(&history("")) }.verdict(vec![crash]);
    assert_eq!((verdict.status, verdict.is_cut_short), (Status::Unknown, true));
}

#[test]
fn a_run_in_which_no_fault_took_effect_is_not_known() {
    let status = |took_effect| {
        let coverage = vec![rashomon_results::Coverage {
            kind: Kill,
            injected: 1,
            took_effect,
            unfinished: 0,
            idle: false,
            counts: rashomon_core::Counts::default(),
        }];
        let verdict = RunVerdict { coverage, ..bare(vec![failure("crash", "", &json!({}))]) };
        Triage { entries: &[entry("crash", None, None)], ..run(&history("")) }.apply(verdict, None).status
    };
    assert_eq!([0, 1].map(status), [Status::Unknown, Status::Known]);
}

#[test]
fn only_an_entry_without_conditions_accepts_fatal_lines_that_cannot_be_read() {
    let any = || entry("fatal-log", None, None);
    for (entry, status) in [
        (any(), Status::Known),
        (entry("fatal-log", Some(Kill), None), Status::Unknown),
        (entry("fatal-log", None, Some("torn")), Status::Unknown),
        (KnownEntry { target: Some("db".into()), ..any() }, Status::Unknown),
        (KnownEntry { role: Some("db".into()), ..any() }, Status::Unknown),
        (KnownEntry { during: Some(NodePhase::Serving), ..any() }, Status::Unknown),
    ] {
        let row = failure("fatal-log", "twice\nFATAL torn", &json!({"node": "n1", "time": time(22).0}));
        assert_eq!(triage(vec![row], &history(""), &entry, &Log(&[])).status, status, "{entry:?}");
    }
}

/// A run without logs. Its checker reports this many anomalies about the first operation if that succeeded,
/// and keeps the last history that it got.
struct Repeating {
    count: usize,
    last: std::cell::RefCell<Vec<Op>>,
}

impl Evidence for Repeating {
    fn has_line(&self, _: NodeId, _: &Regex, _: RangeInclusive<Time>) -> bool {
        false
    }

    fn last_lines(&self, _: NodeId, _: RangeInclusive<Time>) -> Vec<String> {
        Vec::new()
    }

    fn for_each_line(&self, _: NodeId, _: &mut dyn FnMut(Time, &str)) {}

    fn fatal_lines(&self) -> Option<Vec<(NodeId, Time, String)>> {
        None
    }

    fn check(&self, checker: &str, history: &History) -> Verdict {
        self.last.replace(history.ops().to_vec());
        match history.ops()[1].kind {
            Kind::Ok => Verdict::invalid(checker, "", vec![citing("wrong", &[0]); self.count]),
            _ => Verdict::valid(checker, ""),
        }
    }
}

/// The result of the search behind a known anomaly, and the last history that was checked.
fn search(count: usize) -> (Result<(), String>, Vec<Op>) {
    let evidence = &Repeating { count, last: Vec::new().into() };
    let row = Verdict::invalid(REGISTER, "", vec![citing("wrong", &[0])]);
    let history = history("2 a read 7; 3 a write 1");
    let run = Triage { entries: &[entry("wrong", None, None)], evidence, ..run(&history) };
    (run.collect(&row, &mut Vec::new()), evidence.last.take())
}

#[test]
fn the_second_check_gets_an_unknown_outcome_in_place_of_the_impossible_result() {
    assert_eq!(search(1), (Ok(()), history("2 a read null info; 3 a write 1").ops().to_vec()));
}

#[test]
fn the_search_gives_up_when_it_reaches_the_limit_of_anomalies() {
    assert_eq!(search(MAX_MATCHED).0, Err("there are more than 10000 anomalies".to_owned()));
}

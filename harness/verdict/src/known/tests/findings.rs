//! How anomalies are grouped into findings, and in which order they are reported.

use rashomon_core::SmallSet;

use super::*;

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
fn the_earliest_anomaly_of_each_set_of_suspects_is_kept() {
    let text = "19 b add 1; 19 c add 2; 23 c read []; 24 b read []; 29 a add 3; 35 a read []";
    let verdict = checked("set", text, &entry("", None, None));
    let kept: Vec<_> = verdict.checkers[0].anomalies.iter().map(|one| blame(Blame::of(one))).collect();
    assert_eq!(kept, [([19, 23], vec![20]), ([29, 35], vec![30])]);
    assert!(verdict.summary.contains("key c"), "{}", verdict.summary);
}

#[test]
fn a_lost_append_comes_before_its_cycle() {
    use rashomon_checkers::durability::Durability;
    use rashomon_checkers::{Budget, Checker};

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
fn after_the_same_fault_plain_evidence_comes_before_an_impossible_order() {
    for (checker, key, first) in [
        ("counter", "other", "early"),
        (REGISTER, "other", "early"),
        ("linearizable-queue", "other", "late"),
        ("list-append", "edges", "late"),
    ] {
        let mut early = between("early", 19, 23);
        early.details.insert(key.to_owned(), json!([]));
        let late = Verdict::invalid("set", "", vec![between("late", 19, 25)]);
        let verdict = run(&history("")).verdict(vec![Verdict::invalid(checker, "", vec![early]), late]);
        assert_eq!(verdict.findings[0].symptom, first, "{checker}");
    }
}

#[test]
fn checkers_with_new_findings_come_before_those_with_known_ones() {
    let rows = ["old", "new", "newer"].map(|name| Verdict::invalid(name, "", vec![between(name, 19, 25)]));
    let verdict = triage(rows.into(), &history(""), &entry("old", None, None), &Log(&[]));
    let checkers: Vec<&str> = verdict.checkers.iter().map(|row| row.checker.as_str()).collect();
    assert_eq!(checkers, ["new", "newer", "old"]);
    assert_eq!(verdict.findings[2].symptom, "old");
}

#[test]
fn a_finding_describes_its_first_anomaly_and_names_the_single_faults_that_repeated_it() {
    let windows = [(9, 12), (25, 26), (29, 35), (19, 55)];
    let anomalies = windows.map(|(from, until)| between("lost", from, until));
    let finding =
        run(&history("2 a write 1; 12 a write 2; 13 a write 3")).finding_of("own", anomalies.into());
    assert_eq!((&*finding.effect, finding.events), ("it failed", 3));
    assert_eq!(finding.repeated_by, [FaultId(30)].into());
}

#[test]
fn a_checker_keeps_a_limited_number_of_anomalies_but_one_of_each_name() {
    let at_node = |node| anomaly("common", &json!({"node": format!("n{node}"), "time": time(22).0}));
    let rare = Anomaly { because: "it is rare".into(), ..between("rare", 29, 35) };
    let anomalies = [rare].into_iter().chain((1..=MAX_KEPT + 2).map(at_node)).collect();
    let row = run(&history("")).verdict(vec![Verdict::invalid("own", "rare", anomalies)]).checkers.remove(0);
    let names: Vec<&str> = row.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    assert_eq!(names, [&["common"; MAX_KEPT][..], &["rare"]].concat());
    assert_eq!(row.stats["anomalies"], json!({"common": MAX_KEPT + 2, "rare": 1}));
    assert_eq!(row.summary, "common: it failed");
}

#[test]
fn each_fatal_line_names_its_log() {
    let row = failure("fatal-log", "2 lines match", &json!({}));
    let verdict = triage(vec![row], &history(""), &entry("", None, None), &Log(&[(22, "FATAL torn")]));
    assert_eq!(verdict.findings[0].effect, "nodes/n1/stderr.log has a fatal line: FATAL torn");
}

#[test]
fn a_finding_of_the_control_run_counts_but_blames_no_fault_of_this_run() {
    let history = history("");
    let lost = Verdict::invalid("own", "", vec![between("lost", 19, 25), between("lost", 29, 35)]);
    let control_run = run(&history).verdict(vec![lost]);
    let verdict = run(&history).apply(bare(vec![Verdict::valid("own", "")]), Some(&control_run));
    let expected = RunFinding {
        checkers: [CONTROL_RUN.to_owned()].into(),
        blame: None,
        repeated_by: SmallSet::new(),
        sentence: "in the control run, after `kill` (back after 2.0 s), it failed".to_owned(),
        ..control_run.findings[0].clone()
    };
    assert_eq!((verdict.status, verdict.findings), (Status::Invalid, vec![expected]));
}

/// How many findings remain if all these are added. Each is a symptom, and whether it is known.
fn merged<'a>(all: impl IntoIterator<Item = (&'a str, bool)>) -> usize {
    let mut findings = Vec::new();
    for (symptom, is_known) in all {
        let known = is_known.then(|| info(&entry(symptom, None, None)));
        add(&mut findings, RunFinding { symptom: symptom.to_owned(), known, ..RunFinding::default() });
    }
    findings.len()
}

#[test]
fn a_new_finding_is_never_merged_into_a_known_one_or_one_with_another_symptom() {
    assert_eq!(merged([("lost", false), ("lost", false)]), 1);
    assert_eq!(merged([("lost", true), ("lost", false)]), 2);
    assert_eq!(merged([("lost", false), ("crash", false)]), 2);
}

#[test]
fn only_new_findings_count_toward_the_limit() {
    let symptoms = different_lines("symptom ", MAX_KEPT + 1);
    let all = |is_known| symptoms.iter().map(move |symptom| (symptom.as_str(), is_known));
    assert_eq!(merged(all(false)), MAX_KEPT);
    assert_eq!(merged(all(true).chain(all(false)).chain([("last", true)])), 2 * MAX_KEPT + 2);
}

#[test]
fn only_a_new_stale_read_without_a_fault_suggests_the_workload_that_allows_lag() {
    let advice = |checker, anomaly, entries: &[KnownEntry]| {
        let mut verdict = bare(vec![Verdict::invalid(checker, "", vec![anomaly])]);
        verdict.info.command = Some("rashomon test --workload register kv.toml".to_owned());
        let notes = Triage { entries, ..run(&history("")) }.apply(verdict, None).notes;
        notes.into_iter().flat_map(|note| note.excerpt).collect::<String>()
    };
    let stale = || between("stale-read", 2, 3);
    assert_eq!(advice(REGISTER, stale(), &[]), "rashomon test kv.toml --workload write-once");
    assert_eq!(advice(REGISTER, stale(), &[entry("stale-read", None, None)]), "");
    assert_eq!(advice(REGISTER, between("stale-read", 19, 25), &[]), "");
    assert_eq!(advice(REGISTER, between("dirty-read", 2, 3), &[]), "");
    assert_eq!(advice("own", stale(), &[]), "");
}

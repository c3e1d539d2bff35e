//! Which faults are blamed for an anomaly.

use super::*;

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
    let named = blame::held_between(&[fault], time(4), time(8));
    assert_eq!(named.iter().map(|call| call.thread).collect::<Vec<_>>(), [6, 7, 3, 2]);
}

#[test]
fn a_fault_is_a_suspect_until_the_system_has_recovered_or_the_next_fault_takes_over() {
    let unready = |fault| InjectedFault { ready: None, ..fault };
    for (faults, suspects) in [
        ([fault(Kill, 10, 25), fault(Pause, 20, 27)], vec![10, 20]),
        ([fault(Kill, 10, 24), fault(Pause, 20, 27)], vec![20]),
        ([unready(fault(Kill, 10, 12)), fault(Pause, 20, 27)], vec![20]),
        ([unready(fault(Partition, 10, 22)), fault(Pause, 20, 27)], vec![10, 20]),
        // A restart is over when it has been injected.
        ([unready(fault(Restart, 10, 99)), fault(Pause, 20, 27)], vec![20]),
        // A slow disk only prepares a power failure.
        ([fault(SlowDisk, 10, 27), fault(PowerOff, 20, 27)], vec![20]),
        ([fault(SlowDisk, 10, 27), fault(Kill, 20, 27)], vec![10, 20]),
    ] {
        let finding =
            Triage { faults: &faults, ..run(&history("")) }.finding_of("own", vec![between("lost", 25, 28)]);
        assert_eq!(blame(finding.blame).1, suspects, "{faults:?}");
    }
}

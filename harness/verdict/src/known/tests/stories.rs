//! The sentence of a finding, and the log lines that it shows.

use super::*;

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
fn the_sentence_says_how_the_suspects_relate_to_the_anomaly() {
    let at_message = |kind, from| InjectedFault {
        point: Some(rashomon_core::Point::Message(
            serde_json::from_value(json!({"request": "PUT"})).unwrap(),
        )),
        text: format!("`{kind}` at `PUT`"),
        ..fault(kind, from, from)
    };
    let idle = InjectedFault { took_effect: false, ..fault(Pause, 20, 21) };
    let many = (20..24).map(|from| fault(Pause, from, from)).chain([fault(Kill, 24, 24)]).collect();
    for (faults, words) in [
        (vec![fault(Pause, 30, 31)], "no fault is needed: "),
        (vec![idle], "before any fault had an effect, "),
        (vec![fault(Pause, 20, 27)], "during `pause`, "),
        (vec![fault(Pause, 20, 23)], "after `pause` (healed after 3.0 s), "),
        (vec![at_message(Kill, 20)], "after `kill` at `PUT`, "),
        (vec![at_message(Kill, 20), at_message(Kill, 22)], "after `kill` at 2 messages, "),
        (vec![fault(Kill, 20, 21), fault(Kill, 22, 23)], "after `kill` and `kill`, "),
        (many, "after 5 faults in 4.0 s (4 pause, 1 kill), the last of them `kill`, "),
    ] {
        let finding =
            Triage { faults: &faults, ..run(&history("")) }.finding_of("own", vec![between("lost", 19, 25)]);
        let advice =
            if faults.len() > 1 { " (`rashomon shrink` finds the faults that this needs)" } else { "" };
        assert_eq!(finding.sentence, format!("{words}it failed{advice}"));
    }
}

#[test]
fn only_a_success_of_the_same_operation_ends_a_lasting_failure() {
    let effect = |text| {
        let details = json!({"time": time(28).0, "operation": "write", "request": "PUT /"});
        run(&history(text)).finding_of(RECOVERY_CHECK, vec![anomaly("unwritable", &details)]).effect
    };
    assert_eq!(effect("26 a read 1; 27 a write 1 fail"), "`PUT /` never succeeded again");
    assert_eq!(effect("27 a write 1"), "it failed");
}

#[test]
fn a_silent_connection_is_named_if_it_may_explain_a_hang() {
    let silence = |checker, until, since, is_awaited| {
        let silent = &[rashomon_core::SilentConnection {
            link: rashomon_core::Link { from: NodeId(2), to: NodeId(1) },
            port: 5432,
            open_at: NodeId(2),
            is_awaited,
            is_repeating: true,
            cause: PowerOff,
            since: time(since),
        }];
        let finding =
            Triage { silent, ..run(&history("")) }.finding_of(checker, vec![between("hang", 19, until)]);
        finding.sentence.split_once(". The ").map(|(_, rest)| rest.to_owned())
    };
    let text = "connection n2 -> n1:5432 fell silent after `power-off` at 20.0 s, and n2 keeps it open. If a \
                timeout or heartbeat is only slower, raise `recovery-timeout`. TCP repeats lost data for 15 \
                minutes, unless you set `tcp-retries`";
    assert_eq!(silence(RECOVERY_CHECK, 25, 20, false).unwrap(), text);
    assert_eq!(silence(RECOVERY_CHECK, 25, 26, true), None);
    // Other checkers see a hang only after the last fault, and only if a node waits.
    assert_eq!(silence("own", 60, 20, true).unwrap(), text);
    assert_eq!(silence("own", 60, 20, false), None);
    assert_eq!(silence("own", 25, 20, true), None);
}

/// The lines of n1 that are shown for data that was lost by 25 s, after a kill of `killed` at 20 s.
fn new_lines(killed: u16, log: &[(u64, &str)]) -> Vec<String> {
    let kill = InjectedFault { nodes: vec![NodeId(killed)], ..fault(Kill, 20, 24) };
    let faults = &[fault(Pause, 10, 11), kill];
    let finding = Triage { faults, evidence: &Log(log), ..run(&history("60 a write 1")) }
        .finding_of("own", vec![between("lost", 19, 25)]);
    finding.new_lines
}

#[test]
fn a_line_is_shown_if_it_is_a_new_message_of_the_program_near_the_anomaly() {
    for (killed, second, line, is_shown) in [
        (2, 21, "lost the leader", true),
        (2, 25, "lost the leader", true),
        (2, 27, "lost the leader", false),
        (2, 12, "lost the leader", false),
        // Any restart logs many new lines.
        (1, 21, "lost the leader", false),
        (1, 21, "error: lost the leader", true),
        // The sentence has this already.
        (2, 21, "it failed", false),
        (2, 21, "  File \"kv.py\", line 3", false),
        (2, 21, "Traceback (most recent call last):", false),
        (2, 21, "[rashomon] started", false),
        (2, 21, "--- 17 ---", false),
    ] {
        assert_eq!(new_lines(killed, &[(second, line)]).len(), usize::from(is_shown), "{second} {line}");
    }
}

#[test]
fn too_many_different_lines_before_the_faults_leave_room_for_later_ones() {
    let noise = different_lines("", story::MAX_PATTERNS + 9);
    let (before, after) = noise.split_at(story::MAX_PATTERNS - 1);
    let mut log = Vec::new();
    for (second, noise) in [(2, before), (21, after)] {
        log.extend(noise.iter().map(|line| (second, line.as_str())));
        log.extend([(second, "error: within the limit"), (second, "error: beyond the limit")]);
    }
    assert_eq!(new_lines(1, &log), ["n1: error: beyond the limit (once, none before the fault)"]);
}

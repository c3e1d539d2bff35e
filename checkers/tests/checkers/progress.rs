//! Requests that never have an effect, and the lack of progress that faults and stalls may explain.

use std::time::Duration;

use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::{History, Kind, Time, Validity, Verdict};

use crate::verdicts::{assert_unknown, assert_valid, check};

const FAULT: &str = "nemesis info start-kill \"n1\"\nnemesis info start-kill \"n1\"\n";

fn names(verdict: &Verdict) -> Vec<&str> {
    let mut names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    names.dedup();
    names
}

/// The history has only this anomaly, and none if a fault comes first.
#[track_caller]
fn assert_only_without_faults(checker: &str, text: &str, anomaly: &str) {
    assert_eq!(names(&check(checker, text)), [anomaly]);
    assert_ne!(check(checker, &format!("{FAULT}{text}")).valid, Validity::Invalid);
}

/// Checks a history whose events are this far apart. Operations that fail find their lock taken.
fn check_with_gap(checker: &str, text: &str, gap: Duration) -> Verdict {
    let mut ops = history(text).ops().to_vec();
    for (op, position) in ops.iter_mut().zip(0..) {
        op.time = Time::ZERO + gap * position;
        op.error = (op.kind == Kind::Fail).then(|| "it is taken (22)".to_owned());
    }
    by_name(checker).unwrap().check(&History::new(ops).unwrap(), &Budget::unlimited())
}

fn held(process: u32, key: u32, release: &str) -> String {
    format!(
        "{process} invoke acquire key={key}\n{process} ok acquire key={key}\n\
         {process} invoke release key={key}\n{process} {release} release key={key}\n"
    )
}

fn refused(key: u32) -> String {
    format!("99 invoke acquire key={key}\n99 fail acquire key={key}\n")
}

#[test]
fn a_free_lock_is_not_called_taken() {
    let verdict = |text: String| check_with_gap("free-locks", &text, Duration::ZERO);
    let text = |release, times| held(0, 0, "ok") + &held(1, 0, release) + &refused(0).repeat(times);
    assert_eq!(names(&verdict(text("ok", 3))), ["refused-free-lock"]);
    let after_fault = FAULT.to_owned() + &text("ok", 9);
    let after_timeout =
        text("ok", 0) + "2 invoke acquire key=0\n2 info acquire key=0\n" + &refused(0).repeat(9);
    for text in [text("ok", 2), text("info", 9), text("fail", 9), after_fault, after_timeout] {
        assert_eq!(verdict(text).valid, Validity::Valid);
    }
}

#[test]
fn some_lock_is_acquired_after_its_release() {
    let text =
        |locks, release| (0..locks).map(|key| held(key, key, release) + &refused(key)).collect::<String>();
    assert_only_without_faults("free-locks", &text(6, "ok"), "stuck-lock");
    assert_unknown("free-locks", &text(3, "ok"), "no `acquire` succeeded after a `release`");
    assert_unknown("free-locks", &text(6, "info"), "no `acquire` succeeded after a `release`");
    assert_valid("free-locks", &(text(6, "ok") + &held(0, 0, "ok")));
}

#[test]
fn a_foreign_release_may_succeed_but_frees_no_lock() {
    let acquire = |process| format!("{process} invoke acquire node=n1\n{process} ok acquire node=n1\n");
    let text = acquire(0) + "1 invoke release {\"holds\":false}\n1 ok release {\"holds\":false}\n";
    for checker in ["linearizable-mutex", "ephemeral-mutex"] {
        assert_valid(checker, &format!("{text}0 invoke release\n0 ok release\n{}", acquire(2)));
        assert_eq!(names(&check(checker, &(text.clone() + &acquire(2)))), ["two-holders"]);
    }
}

/// Ten elements get an ack, and then the final receives return the first `returned` of them.
fn acknowledged(returned: u32) -> String {
    let delivery = |phase: &str, element| {
        format!(
            "0 invoke receive {phase}\n0 ok receive {element}\n0 invoke ack {element}\n0 ok ack {element}\n"
        )
    };
    let main =
        (0..10).map(|one| format!("0 invoke enqueue {one}\n0 ok enqueue {one}\n") + &delivery("", one));
    let last = (0..returned).map(|element| delivery("\"final\"", element));
    main.chain(last).collect::<String>() + "0 invoke receive \"final\"\n0 ok receive\n"
}

#[test]
fn some_ack_removes_its_element() {
    assert_only_without_faults("ack-queue", &acknowledged(10), "stuck-element");
    assert_valid("ack-queue", &acknowledged(9));
}

#[test]
fn acks_that_stalls_have_delayed_prove_nothing() {
    let verdict =
        |returned| check_with_gap("ack-queue", &acknowledged(returned), Duration::from_secs(1)).valid;
    assert_eq!([verdict(9), verdict(10)], [Validity::Valid, Validity::Unknown]);
}

#[test]
fn an_element_does_not_come_back_in_every_round_of_final_receives() {
    let verdict = |rounds, gap| {
        let round = "0 invoke receive \"final\"\n0 ok receive 1\n0 invoke ack 1\n0 ok ack 1\n\
                     0 invoke receive \"final\"\n0 ok receive\n";
        let text = format!("0 invoke enqueue 1\n0 ok enqueue 1\n{FAULT}{}", round.repeat(rounds));
        check_with_gap("ack-queue", &text, Duration::from_millis(gap))
    };
    assert_eq!(names(&verdict(10, 20)), ["stuck-element"]);
    assert_eq!([verdict(9, 20).valid, verdict(10, 500).valid], [Validity::Valid, Validity::Unknown]);
}

#[test]
fn a_message_behind_a_stuck_one_is_not_lost() {
    let text = "1 invoke enqueue 77\n1 ok enqueue 77\n".to_owned() + &acknowledged(10);
    assert_eq!(names(&check("ack-queue", &text)), ["stuck-element"]);
}

#[test]
fn an_element_is_not_dequeued_forever() {
    let text =
        "0 invoke enqueue 1\n0 ok enqueue 1\n".to_owned() + &"0 invoke dequeue\n0 ok dequeue 1\n".repeat(100);
    let verdict = |text: &str, gap| check_with_gap("total-queue", text, Duration::from_millis(gap));
    assert_eq!(names(&verdict(&text, 50)), ["stuck-element"]);
    assert_eq!(verdict(&text, 1).valid, Validity::Valid);
    assert_eq!(verdict(&format!("{FAULT}{text}"), 50).valid, Validity::Valid);
}

#[test]
fn some_learn_returns_a_decision() {
    let text = |node: &str| {
        let learn = format!("0 invoke learn node={node}\n0 ok learn node={node}\n");
        "0 invoke propose 1 node=n1\n0 ok propose 1 node=n1\n".to_owned() + &learn.repeat(10)
    };
    assert_only_without_faults("consensus", &text("n1"), "never-learned");
    assert_valid("consensus", &text("n2"));
    assert_valid("consensus", &(text("n1") + "0 invoke learn\n0 ok learn 1"));
}

#[test]
fn the_final_reads_of_logs_show_the_last_message_and_the_last_commit() {
    let text = |offsets: &str, messages: &str| {
        format!(
            r#"0 invoke send [["send","k",7]]
            0 ok send [["send","k",[1,7]]]
            0 invoke commit {{"k":1}}
            0 ok commit {{"k":1}}
            1 invoke assign {{"keys":["k"],"seek-to-beginning":true}}
            1 ok assign {{"keys":["k"],"offsets":{offsets}}}
            1 invoke poll [["poll",null,{{"k":0}}]]
            1 ok poll [["poll",{messages}]]
            "#
        )
    };
    let (offsets, messages) = (r#"{"k":1}"#, r#"{"k":[[1,7]]}"#);
    assert_valid("kafka", &text(offsets, messages));
    let before_assign =
        |text: String, more: &str| text.replace("1 invoke assign", &format!("{more}1 invoke assign"));
    assert_eq!(names(&check("kafka", &text("{}", messages))), ["lost-commit"]);
    assert_eq!(names(&check("kafka", &before_assign(text("{}", messages), FAULT))), ["lost-commit"]);
    let higher = |outcome| format!("2 invoke commit {{\"k\":5}}\n2 {outcome} commit {{\"k\":5}}\n");
    assert_eq!(
        names(&check("kafka", &before_assign(text(offsets, messages), &higher("ok")))),
        ["lost-commit"]
    );
    assert_valid("kafka", &before_assign(text(offsets, messages), &higher("info")));

    let poll = |process, from, messages| {
        format!(
            "{process} invoke poll [[\"poll\",null,{{\"k\":{from}}}]]\n{process} ok poll [[\"poll\",{messages}]]\n"
        )
    };
    let empty = text(offsets, "{}");
    assert_eq!(names(&check("kafka", &empty)), ["unseen"]);
    assert_valid("kafka", &(empty.clone() + &poll(1, 0, messages) + &poll(1, 2, "{}")));
    assert_eq!(names(&check("kafka", &before_assign(empty.clone(), &poll(2, 0, messages)))), ["lost-write"]);
    let other = r#"2 invoke assign {"keys":["k"],"seek-to-beginning":true}
        2 ok assign {"keys":["k"],"offsets":{"k":1}}
        "#;
    let at_other_node = empty + other + &poll(2, 0, messages) + &poll(2, 2, "{}");
    assert_eq!(names(&check("kafka", &at_other_node)), ["stuck-replica"]);
    let back_to_zero = "2 invoke commit {\"k\":0}\n2 ok commit {\"k\":0}\n1 invoke assign";
    assert_valid("kafka", &text(r#"{"k":0}"#, messages).replace("1 invoke assign", back_to_zero));
}

#[test]
fn a_key_whose_only_write_failed_stays_empty() {
    let text = |outcome| format!("0 invoke write 7\n0 {outcome} write 7\n1 invoke read\n1 ok read 7");
    assert_eq!(names(&check("write-once", &text("fail"))), ["G1a"]);
    assert_unknown("write-once", &text("info"), "0 writes acknowledged");
}

//! Consumer groups: hand-written histories, and an oracle that applies the definitions literally.

use std::collections::BTreeSet;
use std::fmt::Write;

use proptest::prelude::*;
use rashomon_core::Validity;

use crate::cases::cases;
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check};

const GROUP: &str = "consumer-group";

fn init(process: u8, epoch: u8) -> String {
    format!("{process} invoke init \"p\"\n{process} ok init [\"p\",{epoch}]\n")
}

fn send(process: u8, offset: u8, message: u8) -> String {
    format!(
        "{process} invoke send [[\"send\",\"k\",{message}]]\n\
         {process} ok send [[\"send\",\"k\",[{offset},{message}]]]\n"
    )
}

fn poll(process: u8, messages: &str) -> String {
    format!("{process} invoke poll [[\"poll\",1]]\n{process} ok poll [[\"poll\",{{\"k\":{messages}}}]]\n")
}

fn commit(process: u8, first: u8, last: u8) -> String {
    let value = format!("{{\"generation\":1,\"offsets\":{{\"k\":[{first},{last}]}}}}");
    format!("{process} invoke commit {value}\n{process} ok commit {value}\n")
}

fn subscribe(process: u8, generation: u8, next: u8) -> String {
    let value = format!("{{\"generation\":{generation},\"offsets\":{{\"k\":{next}}}}}");
    format!("{process} invoke subscribe\n{process} ok subscribe {value}\n")
}

/// A poll from an offset. Final polls have the generation `null`.
fn poll_from(generation: &str, from: u8, messages: &str) -> String {
    poll(9, messages).replace("[\"poll\",1]", &format!("[\"poll\",{generation},{{\"k\":{from}}}]"))
}

#[test]
fn members_process_every_message_once() {
    let sent = send(0, 0, 7) + &send(0, 1, 8) + &send(0, 2, 9);
    let verdict = assert_valid(GROUP, &(sent.clone() + &commit(1, 0, 1) + &commit(2, 2, 2)));
    assert_eq!(verdict.stats["processed"].as_u64(), Some(3));
    // The last messages may still be processed, and what a refused commit processed has no effect.
    let refused = commit(3, 0, 1).replace("ok commit", "fail commit");
    assert_valid(GROUP, &(sent.clone() + &refused + &commit(1, 0, 1)));
    assert_unknown(GROUP, &(sent.clone() + &refused), "too little tested: no message was processed");
    assert_respects_budget(GROUP, &sent);
}

#[test]
fn polls_that_never_return_a_message() {
    let last = "9 invoke poll [[\"poll\",null,{\"k\":0}]]\n9 ok poll [[\"poll\",{}]]\n";
    assert_invalid(GROUP, &(send(0, 0, 7) + last), &[("lost-write", &[0, 1, 2, 3])]);
    for text in [
        send(0, 0, 7) + &poll(1, "[]"),
        send(0, 0, 7) + &poll(1, "[[0,7]]") + last,
        send(0, 0, 7) + "nemesis info kill\n" + last,
        last.to_owned() + &send(0, 0, 7),
    ] {
        assert_unknown(GROUP, &text, "no message was processed");
    }
}

#[test]
fn final_polls_that_reach_the_end_must_have_returned_every_message() {
    let text = subscribe(1, 1, 0) + &send(0, 0, 7) + &send(0, 1, 8) + &commit(1, 0, 0);
    let text = text + &poll_from("null", 0, "[[0,7]]");
    assert_valid(GROUP, &text);
    assert_valid(GROUP, &(text.clone() + &poll_from("1", 1, "[]")));
    assert_valid(GROUP, &(text.clone() + &poll_from("null", 1, "[[1,8]]") + &poll_from("null", 2, "[]")));
    assert_unknown(GROUP, &(text + &poll_from("null", 1, "[]")), "1 acknowledged messages were never polled");
}

#[test]
fn without_faults_every_log_with_messages_must_get_a_member() {
    let text =
        send(0, 0, 7) + &commit(1, 0, 0) + &poll_from("null", 0, "[[0,7]]") + &poll_from("null", 1, "[]");
    assert_unknown(GROUP, &text, "no `subscribe` has ever returned the log k");
    assert_valid(GROUP, &(subscribe(1, 1, 0) + &text));
    assert_valid(GROUP, &format!("nemesis info kill\n{text}"));
}

#[test]
fn two_messages_at_one_offset_are_one_anomaly() {
    assert_invalid(GROUP, &(send(0, 0, 7) + &send(0, 0, 8)), &[("inconsistent-offsets", &[0, 1, 2, 3])]);
}

#[test]
fn never_processed() {
    let sent = send(0, 0, 7) + &send(0, 1, 8) + &send(0, 2, 9);
    let text = sent + &commit(1, 0, 0) + &commit(2, 2, 2);
    let verdict = assert_invalid(GROUP, &text, &[("never-processed", &[2, 3, 8, 9])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "8 has the offset 1 of k (op 2) and is in no commit, although the group has committed the offset 2 (op 8)"
    );
    let perhaps = commit(3, 1, 1).replace("ok commit", "info commit");
    assert_valid(GROUP, &(text + &perhaps));
}

#[test]
fn processed_twice() {
    let text = send(0, 0, 7) + &send(0, 1, 8) + &commit(1, 0, 1) + &commit(2, 1, 1);
    assert_invalid(GROUP, &text, &[("processed-twice", &[4, 5, 6, 7])]);
    assert_valid(GROUP, &text.replacen("ok commit", "info commit", 1));
}

#[test]
fn fenced_message() {
    let before = init(0, 1)
        + "0 invoke send [[\"send\",\"k\",7,[\"p\",1]]]\n0 info send [[\"send\",\"k\",7,[\"p\",1]]]\n";
    let after = init(1, 2) + &send(1, 0, 8);
    let group = commit(3, 0, 1);
    let text = before.clone() + &after + &poll(2, "[[0,8],[1,7]]") + &group;
    assert_invalid(GROUP, &text, &[("fenced-message", &[2, 3, 6, 7])]);
    // The message may have been sent before its process was fenced.
    assert_valid(GROUP, &(before + &after.replace("[0,8]", "[1,8]") + &poll(2, "[[0,7],[1,8]]") + &group));
}

#[test]
fn a_new_process_gets_a_higher_epoch() {
    let processed = send(2, 0, 7) + &commit(3, 0, 0);
    assert_valid(GROUP, &(init(0, 1) + &init(1, 2) + &processed));
    for earlier in [2, 3] {
        assert_invalid(
            GROUP,
            &(init(0, earlier) + &init(1, 2) + &processed),
            &[("wrong-epoch", &[0, 1, 2, 3])],
        );
    }
}

#[test]
fn a_member_resumes_right_after_the_last_commit() {
    let committed = send(0, 0, 7) + &commit(1, 0, 0);
    assert_valid(GROUP, &(committed.clone() + &subscribe(1, 1, 1)));
    assert_invalid(GROUP, &(committed.clone() + &subscribe(1, 1, 0)), &[("wrong-offset", &[2, 3, 4, 5])]);
    assert_invalid(GROUP, &(committed.clone() + &subscribe(1, 1, 2)), &[("wrong-offset", &[4, 5])]);
    assert_invalid(GROUP, &(subscribe(1, 1, 1) + &committed), &[("wrong-offset", &[0, 1])]);
}

#[test]
fn other_operations_are_unknown() {
    assert_unknown(GROUP, "0 invoke read\n0 ok read 1", "op 0: a group has no operation `read`");
    assert_unknown(GROUP, "0 invoke send 1\n0 ok send 1", "op 0: this is no operation of a consumer group");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(200)))]

    #[test]
    fn verdicts_agree_with_the_definitions(
        epochs in prop::collection::vec(0..3_u8, 1..6),
        commits in prop::collection::vec((0..6_u8, 0..3_u8, 0..5_u8), 0..5),
    ) {
        // A message of each epoch, and commits that succeed or may have. The processes have the numbers of
        // the epochs.
        let mut text: String = (0..3).map(|epoch| init(epoch, epoch)).collect();
        for (epoch, offset) in epochs.iter().zip(0..) {
            text += &send(*epoch, offset, offset + 10);
        }
        let count = epochs.len() as u8;
        let ranges: Vec<(u8, u8, bool)> = commits
            .iter()
            .map(|(first, more, outcome)| (first % count, (first % count + more).min(count - 1), *outcome > 0))
            .collect();
        for ((first, last, is_ok), process) in ranges.iter().zip(3..) {
            let commit = commit(process, *first, *last);
            write!(text, "{}", if *is_ok { commit } else { commit.replace("ok commit", "info commit") }).unwrap();
        }

        let includes = |offset: u8| ranges.iter().filter(move |(first, last, _)| (*first..=*last).contains(&offset));
        let is_ok = |range: &&(u8, u8, bool)| range.2;
        let mut expected = BTreeSet::new();
        for offset in 0..count {
            if includes(offset).filter(is_ok).count() > 1 {
                expected.insert("processed-twice");
            }
            let goes_on = ranges.iter().filter(is_ok).any(|(_, last, _)| *last > offset);
            if goes_on && includes(offset).count() == 0 {
                expected.insert("never-processed");
            }
            if (0..offset).any(|before| epochs[usize::from(before)] > epochs[usize::from(offset)]) {
                expected.insert("fenced-message");
            }
        }
        let verdict = check(GROUP, &text);
        let found: BTreeSet<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
        prop_assert_eq!(&found, &expected, "{}", text);
        let has_processed = ranges.iter().any(|range| range.2);
        let valid = match (expected.is_empty(), has_processed) {
            (false, _) => Validity::Invalid,
            (true, true) => Validity::Valid,
            (true, false) => Validity::Unknown,
        };
        prop_assert_eq!(verdict.valid, valid);
    }
}

//! Logs of messages: hand-written histories, and an oracle that applies the definitions literally.

use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Process, Time, Validity, Value};
use serde_json::json;

use crate::histories::{Choice, cases, choices};
use crate::streaming::verdict_while_reading as streamed;
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};
use crate::witnesses::assert_can_be_drawn;

const KAFKA: &str = "kafka";

fn send(process: u8, offset: &str, message: u8) -> String {
    format!(
        "{process} invoke send [[\"send\",\"k\",{message}]]\n\
         {process} ok send [[\"send\",\"k\",[{offset},{message}]]]\n"
    )
}

fn poll(process: u8, messages: &str) -> String {
    format!("{process} invoke poll [[\"poll\"]]\n{process} ok poll [[\"poll\",{{\"k\":{messages}}}]]\n")
}

#[test]
fn sent_messages_are_polled_in_order() {
    let sent = send(0, "0", 7) + &send(0, "2", 8) + &send(1, "3", 9);
    let verdict = assert_valid(KAFKA, &(sent.clone() + &poll(2, "[[0,7],[2,8]]") + &poll(2, "[[3,9]]")));
    assert_eq!((verdict.stats["sent"].as_u64(), verdict.stats["polled"].as_u64()), (Some(3), Some(3)));
    // Two consumers, each of which continues where it stopped.
    assert_valid(
        KAFKA,
        &(sent.clone() + &poll(2, "[[0,7],[2,8]]") + &poll(3, "[[2,8],[3,9]]") + &poll(2, "[[3,9]]")),
    );
    assert_unknown(KAFKA, &(sent + &poll(2, "[[0,7],[2,8]]")), "1 acknowledged messages were never polled");
}

#[test]
fn inconsistent_offsets() {
    let verdict = assert_invalid(
        KAFKA,
        &(send(0, "0", 7) + &send(1, "0", 8) + &poll(2, "[[0,7]]") + &poll(3, "[[0,8]]")),
        &[("inconsistent-offsets", &[0, 1, 2, 3])],
    );
    assert_eq!(verdict.anomalies[0].because, "7 and 8 both have the offset 0 of k (ops 0 and 2)");
    assert_eq!(verdict.anomalies[0].key.as_deref(), Some("k"));
}

#[test]
fn duplicate() {
    assert_invalid(
        KAFKA,
        &(send(0, "0", 7) + &poll(2, "[[0,7]]") + &poll(2, "[[1,7]]")),
        &[("duplicate", &[0, 1, 4, 5])],
    );
}

#[test]
fn garbage_aborted_and_precommitted_reads() {
    assert_invalid(KAFKA, &poll(2, "[[0,7]]"), &[("garbage-read", &[0, 1])]);
    let failed = send(0, "0", 7).replace("ok send", "fail send");
    assert_invalid(KAFKA, &(failed.clone() + &poll(2, "[[0,7]]")), &[("G1a", &[0, 1, 2, 3])]);
    // A message whose transaction failed may be sent again.
    assert_valid(KAFKA, &(failed + &send(0, "0", 7) + &poll(2, "[[0,7]]")));
    assert_invalid(
        KAFKA,
        "0 invoke txn [[\"send\",\"k\",7],[\"poll\"]]\n\
         0 ok txn [[\"send\",\"k\",[0,7]],[\"poll\",{\"k\":[[0,7]]}]]",
        &[("precommitted-read", &[0, 1])],
    );
}

#[test]
fn lost_write() {
    let sent = send(0, "0", 7) + &send(0, "1", 8);
    let verdict =
        assert_invalid(KAFKA, &(sent.clone() + &poll(2, "[[1,8]]")), &[("lost-write", &[0, 1, 4, 5])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "7 was sent to k (op 0) and has the offset 0, but was never polled, although a poll (op 4) reached the offset 1"
    );
    // A send of unknown outcome may not have happened, unless another message of its transaction was polled.
    let perhaps = sent.replacen("ok send", "info send", 1);
    assert_valid(KAFKA, &(perhaps + &poll(2, "[[1,8]]")));
    let both = "0 invoke txn [[\"send\",\"k\",7],[\"send\",\"k\",8]]\n\
                0 info txn [[\"send\",\"k\",[0,7]],[\"send\",\"k\",[1,8]]]\n";
    assert_invalid(KAFKA, &(both.to_owned() + &poll(2, "[[1,8]]")), &[("lost-write", &[0, 1, 2, 3])]);
}

#[test]
fn a_poll_of_unknown_result_may_have_returned_a_missing_message() {
    let sent = send(0, "0", 7) + &send(0, "1", 8) + &send(0, "2", 9);
    let unknown = "4 invoke poll [[\"poll\"]]\n4 info poll [[\"poll\"]]\n";
    assert_unknown(KAFKA, &(sent.clone() + unknown + &poll(2, "[[1,8],[2,9]]")), "1 messages may be lost");
    // The loss is certain if a consumer skipped the message.
    assert_invalid(
        KAFKA,
        &(sent + unknown + &poll(2, "[[0,7]]") + &poll(2, "[[2,9]]")),
        &[("lost-write", &[2, 3, 10, 11]), ("poll-skip", &[2, 3, 8, 9, 10, 11])],
    );
}

#[test]
fn poll_skip() {
    let sent = send(0, "0", 7) + &send(0, "1", 8) + &send(0, "2", 9);
    let all = poll(3, "[[0,7],[1,8],[2,9]]");
    let text = sent.clone() + &all + &poll(2, "[[0,7]]") + &poll(2, "[[2,9]]");
    let verdict = assert_invalid(KAFKA, &text, &[("poll-skip", &[2, 3, 8, 9, 10, 11])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "the poll of op 10 went from the offset 0 of k to 2 and skipped 8, which has the offset 1 (op 2)"
    );
    assert_invalid(
        KAFKA,
        &(sent.clone() + &all + &poll(2, "[[0,7],[2,9]]")),
        &[("int-poll-skip", &[2, 3, 8, 9])],
    );
    // After it was assigned other keys, or joined a group, a consumer need not continue where it stopped.
    let between = |what: &str| {
        sent.clone()
            + &all
            + &poll(2, "[[0,7]]")
            + &format!("2 invoke {what}\n2 ok {what}\n")
            + &poll(2, "[[2,9]]")
    };
    assert_valid(KAFKA, &between("assign [\"j\"]"));
    assert_valid(KAFKA, &between("subscribe [\"k\"]"));
    assert_invalid(KAFKA, &between("assign [\"k\"]"), &[("poll-skip", &[2, 3, 8, 9, 12, 13])]);
    let refused = between("assign [\"j\"]").replace("ok assign", "fail assign");
    assert_invalid(KAFKA, &refused, &[("poll-skip", &[2, 3, 8, 9, 12, 13])]);
    assert_invalid(
        KAFKA,
        &between("assign {\"keys\":[\"k\"],\"seek-to-beginning\":true}"),
        &[("poll-skip", &[0, 1, 12, 13])],
    );
}

#[test]
fn nonmonotonic_polls() {
    let sent = send(0, "0", 7) + &send(0, "1", 8);
    assert_invalid(
        KAFKA,
        &(sent.clone() + &poll(2, "[[0,7],[1,8]]") + &poll(2, "[[1,8]]")),
        &[("nonmonotonic-poll", &[4, 5, 6, 7])],
    );
    assert_invalid(KAFKA, &(sent.clone() + &poll(2, "[[1,8],[0,7]]")), &[("int-nonmonotonic-poll", &[4, 5])]);
    let rebalanced = poll(2, "[[1,8],[0,7]]").replace("}]]", "}],[\"rebalance\",[\"k\"]]]");
    assert_valid(KAFKA, &(sent.clone() + &rebalanced));
    // The same holds after a rebalance.
    let again = poll(2, "[[0,7]]").replace("}]]", "}],[\"rebalance\",[\"k\"]]]");
    assert_valid(KAFKA, &(sent.clone() + &poll(2, "[[0,7],[1,8]]") + &again));
    // Messages that a failed transaction polled are polled again.
    let failed = poll(2, "[[0,7],[1,8]]").replace("ok poll", "fail poll");
    assert_valid(KAFKA, &(sent + &failed + &poll(2, "[[0,7],[1,8]]")));
}

#[test]
fn nonmonotonic_sends() {
    assert_invalid(
        KAFKA,
        &(send(0, "1", 7) + &send(0, "0", 8) + &poll(2, "[[0,8],[1,7]]")),
        &[("nonmonotonic-send", &[0, 1, 2, 3])],
    );
    assert_valid(KAFKA, &(send(0, "1", 7) + &send(1, "0", 8) + &poll(2, "[[0,8],[1,7]]")));
    // A failed send has no offset, and a producer that was assigned other keys starts anew.
    let failed = send(0, "0", 8).replace("ok send", "fail send");
    assert_valid(KAFKA, &(send(0, "1", 7) + &failed + &poll(2, "[[1,7]]")));
    let given = "0 invoke assign [\"j\"]\n0 ok assign [\"j\"]\n";
    assert_valid(KAFKA, &(send(0, "1", 7) + given + &send(0, "0", 8) + &poll(2, "[[0,8],[1,7]]")));
    assert_invalid(
        KAFKA,
        &("0 invoke txn [[\"send\",\"k\",7],[\"send\",\"k\",8]]\n\
           0 ok txn [[\"send\",\"k\",[1,7]],[\"send\",\"k\",[0,8]]]\n"
            .to_owned()
            + &poll(2, "[[0,8],[1,7]]")),
        &[("int-nonmonotonic-send", &[0, 1])],
    );
}

#[test]
fn cycles_of_transactions() {
    let text = "0 invoke txn [[\"send\",\"k\",7],[\"poll\"]]\n1 invoke txn [[\"send\",\"j\",8],[\"poll\"]]\n\
                0 ok txn [[\"send\",\"k\",[0,7]],[\"poll\",{\"j\":[[0,8]]}]]\n\
                1 ok txn [[\"send\",\"j\",[0,8]],[\"poll\",{\"k\":[[0,7]]}]]\n";
    let cycle = |text: &str, name: &str, classes: [&str; 2]| {
        let verdict = assert_invalid(KAFKA, text, &[(name, &[0, 1, 2, 3])]);
        let anomaly = &verdict.anomalies[0];
        assert_can_be_drawn(&history(text), anomaly);
        assert_eq!([0, 1].map(|place| anomaly.details["edges"][place]["class"].clone()), classes);
    };
    cycle(text, "G1c", ["wr", "wr"]);
    assert_valid(
        KAFKA,
        &text
            .replace("{\"k\":[[0,7]]}", "{}")
            .replace("1 ok", "2 invoke poll [[\"poll\"]]\n2 ok poll [[\"poll\",{\"k\":[[0,7]]}]]\n1 ok"),
    );
    // A poll returns a message that is sent only later.
    cycle(&(poll(2, "[[0,7]]") + &send(2, "0", 7)), "G1c-process", ["process", "wr"]);
    cycle(&(poll(2, "[[0,7]]") + &send(0, "0", 7)), "G1c-realtime", ["realtime", "wr"]);
}

#[test]
fn logs_without_polls_or_with_invalid_operations_are_unknown() {
    assert_unknown(KAFKA, &send(0, "0", 7), "too little tested: no message was polled");
    assert_unknown(
        KAFKA,
        &(send(0, "0", 7) + &send(0, "1", 7)),
        "op 2: the message 7 was sent to k before, in op 0",
    );
    assert_unknown(
        KAFKA,
        "0 invoke send 7\n0 ok send 7",
        "op 0: a transaction is a list of micro-ops, not 7",
    );
    assert_unknown(
        KAFKA,
        "0 invoke send [[\"pull\"]]\n0 ok send [[\"pull\"]]",
        "op 0: [\"pull\"] is not a micro-op of logs",
    );
    assert_unknown(KAFKA, "0 invoke send [[]]\n0 ok send [[]]", "op 0: [] is not a micro-op of logs");
    assert_unknown(KAFKA, "0 invoke read\n0 ok read 1", "op 0: logs have no operation `read`");
    assert_unknown(
        KAFKA,
        "0 invoke assign 1\n0 ok assign 1",
        "op 0: the value must be a list of keys, not 1",
    );
    assert_respects_budget(KAFKA, &send(0, "0", 7));
}

/// A history of one log that mostly works. Consumers continue where they stopped. Some results are wrong.
fn log(choices: &[Choice]) -> History {
    let mut log: Vec<u64> = Vec::new();
    let mut positions = [0_usize; 3];
    let mut open: [Option<(u64, Value, Value, u8)>; 3] = Default::default();
    let mut ids = [0_u64, 1, 2];
    let (mut next, mut message) = (3, 0);
    let mut events: Vec<Op> = Vec::new();
    let mut push = |kind, process, value: Value| {
        events.push(Op {
            index: 0,
            time: Time::ZERO,
            kind,
            process: Process::Client(process),
            f: "txn".to_owned(),
            value,
            key: None,
            error: None,
            node: None,
        });
    };
    for (who, f, one, two, end) in choices.iter().take(28) {
        let thread = usize::from(*who) % 3;
        if let Some((process, argument, answer, end)) = open[thread].take() {
            match end % 8 {
                0 => push(Kind::Fail, process, argument),
                1 => {
                    push(Kind::Info, process, if end % 16 == 1 { argument } else { answer });
                    ids[thread] = next;
                    next += 1;
                }
                _ => push(Kind::Ok, process, answer),
            }
            continue;
        }
        let is_wrong = two.is_multiple_of(6);
        let (mut invoked, mut results) = (Vec::new(), Vec::new());
        for part in 0..=(f % 2) {
            if (f >> part) & 2 == 0 {
                invoked.push(json!(["send", "k", message]));
                let offset = if is_wrong { u64::from(one % 8) } else { log.len() as u64 };
                // A failed message enters the log only to inject an error.
                if end % 8 != 0 || is_wrong {
                    log.push(message);
                }
                results.push(json!(["send", "k", [offset, message]]));
                message += 1;
            } else {
                invoked.push(json!(["poll"]));
                let from = if is_wrong { usize::from(one % 4) } else { positions[thread] };
                let to = log.len().min(from + 1 + usize::from(one % 3));
                let mut polled: Vec<(usize, u64)> =
                    (from.min(to)..to).map(|place| (place, log[place])).collect();
                if two % 30 == 6 {
                    polled.extend([(from, u64::from(one % 9))]);
                }
                positions[thread] = to.max(from);
                results.push(json!(["poll", {"k": polled}]));
            }
        }
        push(Kind::Invoke, ids[thread], json!(invoked));
        open[thread] = Some((ids[thread], json!(invoked), json!(results), *end));
    }
    History::new(events).expect("a history")
}

/// A transaction, as the definitions need it.
struct Facts<'h> {
    pair: Pair<'h>,
    sends: Vec<(Option<u64>, u64)>,
    polls: Vec<(u64, u64)>,
    has_unknown_poll: bool,
}

fn facts(history: &History) -> Vec<Facts<'_>> {
    let of = |pair: Pair<'_>| {
        let value = pair.completion.map_or(&pair.invoke.value, |op| &op.value);
        let (mut sends, mut polls, mut has_unknown_poll) = (Vec::new(), Vec::new(), false);
        for micro_op in value.as_array().unwrap() {
            let number = |value: &Value| value.as_u64().unwrap();
            match (micro_op[0].as_str().unwrap(), &micro_op[2]) {
                ("send", Value::Array(both)) => sends.push((both[0].as_u64(), number(&both[1]))),
                ("send", message) => sends.push((None, number(message))),
                _ if micro_op[1].is_null() => has_unknown_poll |= pair.outcome() == Kind::Info,
                _ => {
                    let list = micro_op[1]["k"].as_array().unwrap();
                    polls.extend(list.iter().map(|both| (number(&both[0]), number(&both[1]))));
                }
            }
        }
        (sends, polls, has_unknown_poll)
    };
    history
        .pairs()
        .map(|pair| {
            let (sends, polls, has_unknown_poll) = of(pair);
            Facts { pair, sends, polls, has_unknown_poll }
        })
        .collect()
}

/// Whether there is a cycle of messages and real time.
fn is_cyclic(facts: &[Facts<'_>]) -> bool {
    let ok = |fact: &Facts<'_>| fact.pair.outcome() == Kind::Ok;
    let writer =
        |message: u64| facts.iter().position(|fact| fact.sends.iter().any(|(_, sent)| *sent == message));
    let count = facts.len();
    let ended = |fact: &Facts<'_>| fact.pair.completion.filter(|_| ok(fact)).map_or(u64::MAX, |op| op.index);
    let mut before = vec![vec![false; count]; count];
    for one in 0..count {
        for two in (0..count).filter(|two| *two != one) {
            let sent = facts[two].polls.iter().any(|(_, message)| writer(*message) == Some(one));
            before[one][two] = (sent && facts[one].pair.outcome() != Kind::Fail)
                || ended(&facts[one]) < facts[two].pair.invoke.index;
        }
    }
    for middle in 0..count {
        for one in 0..count {
            for two in 0..count {
                before[one][two] |= before[one][middle] && before[middle][two];
            }
        }
    }
    (0..count).any(|one| before[one][one])
}

/// The names of all anomalies, by their definitions.
fn anomalies_by_definition(history: &History) -> BTreeSet<&'static str> {
    let facts = facts(history);
    let mut names = BTreeSet::new();
    let ok = |fact: &Facts<'_>| fact.pair.outcome() == Kind::Ok;
    let committed = |fact: &Facts<'_>| {
        let seen = |message: u64| {
            facts.iter().any(|other| ok(other) && other.polls.iter().any(|(_, m)| *m == message))
        };
        ok(fact) || fact.pair.outcome() == Kind::Info && fact.sends.iter().any(|(_, message)| seen(*message))
    };
    let mut log: BTreeSet<(u64, u64)> = BTreeSet::new();
    for fact in &facts {
        log.extend(&fact.polls);
        if committed(fact) {
            log.extend(fact.sends.iter().filter_map(|(offset, message)| Some(((*offset)?, *message))));
        }
    }
    for (offset, message) in &log {
        if log.iter().any(|(o, m)| o == offset && m != message) {
            names.insert("inconsistent-offsets");
        }
        if log.iter().any(|(o, m)| o != offset && m == message) {
            names.insert("duplicate");
        }
    }
    let writer =
        |message: u64| facts.iter().position(|fact| fact.sends.iter().any(|(_, sent)| *sent == message));
    let between = |from: u64, to: u64| log.iter().any(|(offset, _)| from < *offset && *offset < to);
    for (number, fact) in facts.iter().enumerate() {
        for (_, message) in &fact.polls {
            match writer(*message) {
                None => names.insert("garbage-read"),
                Some(writer) if writer == number => names.insert("precommitted-read"),
                Some(writer) if facts[writer].pair.outcome() == Kind::Fail && ok(fact) => names.insert("G1a"),
                Some(_) => false,
            };
        }
        for pair in fact.polls.windows(2) {
            if pair[1].0 <= pair[0].0 {
                names.insert("int-nonmonotonic-poll");
            } else if between(pair[0].0, pair[1].0) {
                names.insert("int-poll-skip");
            }
        }
        let sends: Vec<u64> = fact.sends.iter().filter_map(|(offset, _)| *offset).collect();
        if sends.windows(2).any(|pair| pair[1] <= pair[0]) {
            names.insert("int-nonmonotonic-send");
        }
        let earlier = || {
            facts[..number].iter().rev().filter(|other| other.pair.invoke.process == fact.pair.invoke.process)
        };
        let before = earlier().find(|other| ok(other) && !other.polls.is_empty());
        if let (true, Some(before), Some((first, _))) = (ok(fact), before, fact.polls.first()) {
            let last = before.polls.last().unwrap().0;
            if *first <= last {
                names.insert("nonmonotonic-poll");
            } else if between(last, *first) {
                names.insert("poll-skip");
            }
        }
        let known = |fact: &Facts<'_>| {
            fact.pair.outcome() != Kind::Fail && fact.sends.iter().any(|(o, _)| o.is_some())
        };
        let before = earlier().find(|other| known(other));
        if let (true, Some(before), Some(first)) = (known(fact), before, sends.first())
            && *first <= before.sends.iter().rev().find_map(|(offset, _)| *offset).unwrap()
        {
            names.insert("nonmonotonic-send");
        }
    }
    if is_cyclic(&facts) {
        names.insert("cycle");
    }
    // A message was never polled, and a later one was. The caller handles polls of unknown result.
    let places = |message: u64| log.iter().filter(move |(_, m)| *m == message).map(|(offset, _)| *offset);
    let polled = |message: u64| facts.iter().any(|fact| fact.polls.iter().any(|(_, m)| *m == message));
    let bound = facts.iter().filter(|fact| ok(fact)).flat_map(|fact| &fact.polls);
    let bound = bound.filter_map(|(_, message)| places(*message).min()).max();
    for fact in facts.iter().filter(|fact| committed(fact)) {
        for (_, message) in &fact.sends {
            let last = places(*message).max();
            if !polled(*message) && last.is_some_and(|last| bound.is_some_and(|bound| last < bound)) {
                names.insert("lost-write");
            }
        }
    }
    names
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn anomalies_agree_with_their_definitions(choices in choices(14)) {
        let history = log(&choices);
        let verdict = by_name(KAFKA).unwrap().check(&history, &Budget::unlimited());
        let mut expected = anomalies_by_definition(&history);
        let mut found: BTreeSet<&str> = BTreeSet::new();
        for anomaly in &verdict.anomalies {
            prop_assert!(!anomaly.events.is_empty() && !anomaly.because.is_empty());
            found.insert(if anomaly.name.starts_with("G1c") { "cycle" } else { &anomaly.name });
        }
        if facts(&history).iter().any(|fact| fact.has_unknown_poll) {
            // A poll of unknown result may have returned the missing message, unless a consumer skipped it.
            prop_assert!(!found.contains("lost-write") || expected.contains("lost-write"));
            expected.remove("lost-write");
            found.remove("lost-write");
        }
        prop_assert_eq!(&found, &expected, "{:?}", verdict);
        prop_assert!(expected.is_empty() || verdict.valid == Validity::Invalid);
        prop_assert_eq!(streamed(&history, KAFKA), verdict);
    }
}

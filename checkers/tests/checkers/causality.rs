//! Long forks, causal reverse and causal registers: hand-written histories, and oracles that try every order.

use proptest::prelude::*;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Validity, Value};
use serde_json::json;

use crate::histories::{Choice, cases, choices, done, observe, op};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};
use crate::witnesses::assert_can_be_drawn;

const FORK: &str = "long-fork";
const REVERSE: &str = "causal-reverse";
const CAUSAL: &str = "causal";

const TWO_WRITES: &str = "0 invoke write [[\"w\",1,1]]\n1 invoke write [[\"w\",2,1]]\n0 ok write [[\"w\",1,1]]\n1 ok write \
                          [[\"w\",2,1]]\n";

fn read(process: u8, list: &str) -> String {
    format!("{process} invoke read [[\"r\",1,null],[\"r\",2,null]]\n{process} ok read {list}\n")
}

#[test]
fn long_fork() {
    let one = read(2, "[[\"r\",1,1],[\"r\",2,null]]");
    let two = read(3, "[[\"r\",2,1],[\"r\",1,null]]");
    let both = read(2, "[[\"r\",1,1],[\"r\",2,1]]");
    assert_valid(FORK, &format!("{TWO_WRITES}{one}{both}"));
    assert_valid(FORK, &format!("{TWO_WRITES}{one}{one}"));
    let verdict = assert_invalid(FORK, &format!("{TWO_WRITES}{one}{two}"), &[("long-fork", &[4, 5, 6, 7])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "a read (op 4) shows key 1 and not 2, and a read (op 6) shows key 2 and not 1: no order of the writes explains all \
         of these reads"
    );
    assert_can_be_drawn(&history(&format!("{TWO_WRITES}{one}{two}")), &verdict.anomalies[0]);
    let edges = verdict.anomalies[0].details["edges"].as_array().unwrap();
    assert_eq!(edges.iter().map(|edge| &edge["class"]).collect::<Vec<_>>(), ["wr", "rw", "wr", "rw"]);
    // Writes of unknown outcome may be seen, too.
    assert_invalid(
        FORK,
        &format!("{}{one}{two}", TWO_WRITES.replace(" ok ", " info ")),
        &[("long-fork", &[4, 5, 6, 7])],
    );
    // A read of unknown outcome is ignored.
    assert_valid(FORK, &format!("{TWO_WRITES}{one}{}", two.replace(" ok ", " info ")));
}

#[test]
fn a_fork_among_three_keys() {
    let read = |one: u8, two: u8| {
        let list = format!("[[\"r\",{one},1],[\"r\",{two},null]]");
        format!("0 invoke read {}\n0 ok read {list}\n", list.replace(",1]", ",null]"))
    };
    assert_valid(FORK, &format!("{}{}{}", read(1, 2), read(2, 3), read(1, 3)));
    assert_invalid(
        FORK,
        &format!("{}{}{}", read(1, 2), read(2, 3), read(3, 1)),
        &[("long-fork", &[0, 1, 2, 3, 4, 5])],
    );
}

#[test]
fn impossible_reads_of_keys() {
    let list = "[[\"r\",1,1],[\"r\",2,null]]";
    let failed = "0 invoke write [[\"w\",1,1]]\n0 fail write [[\"w\",1,1]]\n";
    assert_invalid(FORK, &format!("{failed}{}", read(2, list)), &[("G1a", &[0, 1, 2, 3])]);
    assert_invalid(
        FORK,
        &format!("{}{}", read(2, list), failed.replace("fail", "ok")),
        &[("future-read", &[0, 1, 2, 3])],
    );
    let other = "0 invoke write [[\"w\",1,7]]\n0 ok write [[\"w\",1,7]]\n";
    let verdict =
        assert_invalid(FORK, &format!("{other}{}", read(2, list)), &[("garbage-read", &[0, 1, 2, 3])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "a read (op 2) shows 1 at key 1, but the only write of that key (op 0) wrote 7"
    );
}

#[test]
fn long_forks_are_unknown_where_reads_cannot_show_them() {
    let one = read(2, "[[\"r\",1,1],[\"r\",2,null]]");
    assert_unknown(FORK, TWO_WRITES, "too little tested: no read shows");
    assert_unknown(FORK, &format!("{TWO_WRITES}{TWO_WRITES}"), "op 4: the key 1 was written before, in op 0");
    assert_unknown(
        FORK,
        &format!("{one}{}", one.replace("1,1", "1,2")),
        "op 2: key 1 has the value 2 here and 1 in op 0",
    );
    assert_unknown(FORK, "0 invoke read 1\n0 ok read 1", "op 0: a transaction is a list");
    assert_unknown(FORK, "0 invoke txn [[\"r\"]]\n0 ok txn [[\"r\"]]", "op 0: a micro-op is");
    assert_unknown(
        FORK,
        "0 invoke txn [[\"w\",1,1],[\"w\",2,1]]",
        "op 0: this is neither a write of one key",
    );
    assert_respects_budget(FORK, &format!("{TWO_WRITES}{one}"));
}

const IN_TURN: &str = "0 invoke write 1\n0 ok write 1\n1 invoke write 2\n1 ok write 2\n";

#[test]
fn causal_reverse() {
    let text = |list: &str| format!("2 invoke read\n{IN_TURN}2 ok read {list}");
    for list in ["[]", "[1]", "[1,2]", "[2,1,9]"] {
        let verdict = by_name(REVERSE).unwrap();
        let history = rashomon_checkers::notation::history(&text(list));
        assert_ne!(verdict.check(&history, &Budget::unlimited()).valid, Validity::Invalid, "{list}");
    }
    assert_valid(REVERSE, &text("[1,2]"));
    let verdict = assert_invalid(REVERSE, &text("[2,77]"), &[("causal-reverse", &[0, 1, 2, 3, 4, 5])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "write 1 (op 1) was acknowledged before write 2 (op 3) began, but a read (op 0) shows 2 without 1"
    );
    assert_eq!(verdict.stats["unexplained"], 1);
    assert_can_be_drawn(&history(&text("[2,77]")), &verdict.anomalies[0]);
    // An indeterminate first write need not be visible. A visible second write needs the first, even if the
    // second is indeterminate.
    assert_unknown(REVERSE, &text("[2]").replace("ok write 1", "info write 1"), "too little tested");
    let second = text("[2]").replace("ok write 2", "info write 2");
    assert_invalid(REVERSE, &second, &[("causal-reverse", &[0, 1, 2, 3, 4, 5])]);
    // If the writes overlap, either may come first.
    assert_unknown(
        REVERSE,
        "0 invoke write 1\n1 invoke write 2\n0 ok write 1\n1 ok write 2\n2 invoke read\n2 ok read [2]",
        "too little tested: 2 writes, 1 reads",
    );
}

#[test]
fn impossible_reads_of_all_values() {
    assert_invalid(
        REVERSE,
        "0 invoke write 1\n0 fail write 1\n2 invoke read\n2 ok read [1]",
        &[("G1a", &[0, 1, 2, 3])],
    );
    assert_invalid(
        REVERSE,
        "2 invoke read\n2 ok read [1]\n0 invoke write 1\n0 ok write 1",
        &[("future-read", &[0, 1, 2, 3])],
    );
    assert_unknown(REVERSE, &format!("{IN_TURN}{IN_TURN}"), "op 4: 1 was written before, in op 0");
    assert_unknown(REVERSE, "0 invoke read\n0 ok read 1", "op 0: a read returns a list");
    assert_unknown(REVERSE, "0 invoke cas [1,2]", "op 0: unknown operation `cas`");
    assert_respects_budget(REVERSE, IN_TURN);
}

/// A session on one key.
fn session(ops: &[&str]) -> String {
    ops.iter()
        .map(|op| match op.split_once(" -> ") {
            Some((f, answer)) => format!("0 invoke {f}\n0 ok {f} {answer}\n"),
            None => format!("0 invoke {op}\n0 ok {op}\n"),
        })
        .collect()
}

#[test]
fn session_guarantees_of_one_register() {
    assert_valid(CAUSAL, &session(&["read-init -> 0", "write 1", "read -> 1", "write 2", "read -> 2"]));
    assert_valid(CAUSAL, &session(&["read-init -> null", "write 1", "read -> null", "read -> 1"]));
    let verdict = assert_invalid(
        CAUSAL,
        &session(&["read-init -> 0", "write 1", "read -> 1", "write 2", "read -> 1"]),
        &[("read-your-writes", &[6, 7, 8, 9])],
    );
    assert_eq!(
        verdict.anomalies[0].because,
        "a read (op 8) returned 1 after the same session had written 2 (op 6)"
    );
    assert_invalid(
        CAUSAL,
        &session(&["write 1", "read-init -> null"]),
        &[("read-your-writes", &[0, 1, 2, 3])],
    );
    assert_invalid(
        CAUSAL,
        &session(&["write 1", "read -> 1", "read -> 0"]),
        &[("monotonic-reads", &[2, 3, 4, 5])],
    );
    assert_invalid(CAUSAL, &session(&["read -> 5"]), &[("garbage-read", &[0, 1])]);
    assert_invalid(CAUSAL, &session(&["read -> 5", "write 5"]), &[("future-read", &[0, 1, 2, 3])]);
}

#[test]
fn a_write_of_unknown_outcome_may_take_effect_later_or_never() {
    let text = |ops: &[&str]| format!("9 invoke write 5\n9 info write 5\n{}", session(ops));
    assert_valid(CAUSAL, &text(&["read -> 0", "write 1", "read -> 1", "read -> 5"]));
    assert_valid(CAUSAL, &text(&["read -> 5", "write 1", "read -> 1"]));
    assert_invalid(
        CAUSAL,
        &text(&["read -> 5", "write 1", "read -> 5"]),
        &[("read-your-writes", &[4, 5, 6, 7])],
    );
    let failed = text(&["read -> 5"]).replace("info", "fail");
    assert_invalid(CAUSAL, &failed, &[("dirty-read", &[0, 1, 2, 3])]);
    assert_valid(CAUSAL, &text(&["read -> 0", "write 1", "read -> 1"]).replace("info", "fail"));
}

#[test]
fn a_link_must_be_the_last_position() {
    let op =
        |position: u8, link: &str| format!("read -> {{\"value\":0,\"position\":{position},\"link\":{link}}}");
    let text = |links: [&str; 2]| session(&[&op(7, links[0]), &op(9, links[1])]);
    assert_valid(CAUSAL, &text(["\"init\"", "7"]));
    assert_valid(CAUSAL, &text(["null", "null"]));
    let verdict = assert_invalid(CAUSAL, &text(["\"init\"", "6"]), &[("broken-link", &[2, 3])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "op 2 links to the position 6, but that of the last operation was 7"
    );
}

#[test]
fn sessions_without_values_are_unknown() {
    assert_unknown(CAUSAL, &session(&["write 1", "read -> null"]), "too little tested: 1 keys, 0 reads");
    assert_unknown(
        CAUSAL,
        "0 invoke write 1\n1 invoke read\n0 ok write 1\n1 ok read 1",
        "op 1: it overlaps with op 0",
    );
    assert_unknown(CAUSAL, &session(&["cas [1,2]"]), "op 0: unknown operation `cas`");
    assert_respects_budget(CAUSAL, &session(&["write 1"]));
}

fn result<'h>(history: &'h History, pair: &Pair<'_>) -> Option<&'h Value> {
    let ok = pair.completion.filter(|op| op.kind == Kind::Ok)?;
    Some(&history.ops()[ok.index as usize].value)
}

/// One operation of a session.
enum Step {
    Write(u8),
    /// A write that may take effect at any time from here on, or never.
    Perhaps(u8),
    Read(u8),
}

/// Whether the pending writes can take effect at times that explain the reads, starting from `value`.
fn is_explained(steps: &[Step], value: u8, waiting: &mut Vec<u8>) -> bool {
    for place in 0..waiting.len() {
        let now = waiting.remove(place);
        let found = is_explained(steps, now, waiting);
        waiting.insert(place, now);
        if found {
            return true;
        }
    }
    match steps.split_first() {
        None => true,
        Some((Step::Write(value), rest)) => is_explained(rest, *value, &mut waiting.clone()),
        Some((Step::Read(read), rest)) => *read == value && is_explained(rest, value, &mut waiting.clone()),
        Some((Step::Perhaps(new), rest)) => {
            let mut waiting = waiting.clone();
            waiting.push(*new);
            is_explained(rest, value, &mut waiting)
        }
    }
}

/// All orders of 0 to `count`.
fn orders(count: usize) -> Vec<Vec<usize>> {
    if count == 0 {
        return vec![Vec::new()];
    }
    let insert = |order: Vec<usize>| {
        (0..count).map(move |place| [&order[..place], &[count - 1], &order[place..]].concat())
    };
    orders(count - 1).into_iter().flat_map(insert).collect()
}

/// Writes of the keys 0 to 3, each once, and reads of some keys.
fn forks(choices: &[Choice]) -> History {
    let act = |f: u8, one: u8, two: u8| {
        let keys: Vec<u8> = (0..4).filter(|key| one >> key & 1 == 1).collect();
        let list = |shown: &dyn Fn(u8) -> bool| -> Value {
            keys.iter()
                .map(|key| json!(["r", key, if shown(*key) { json!(1) } else { Value::Null }]))
                .collect()
        };
        match f % 3 {
            0 => ("write", json!([["w", one % 4, 1]]), Value::Null),
            _ => ("read", list(&|_| false), list(&|key| two >> key & 1 == 1)),
        }
    };
    let history = observe(4, 14, choices, 0_u8, act, |written, f, argument| {
        let micro_ops = argument.as_array().unwrap();
        if f == "write" {
            *written |= 1 << micro_ops[0][1].as_u64().unwrap();
            return argument.clone();
        }
        let read = |micro_op: &Value| {
            let key = micro_op[1].as_u64().unwrap();
            json!(["r", key, if *written >> key & 1 == 1 { json!(1) } else { Value::Null }])
        };
        micro_ops.iter().map(read).collect()
    });
    // Only the first write of each key is kept.
    let mut written = Vec::new();
    let mut ops: Vec<Op> = Vec::new();
    for pair in history.pairs() {
        let again = pair.invoke.f == "write" && written.contains(&pair.invoke.value);
        if !again {
            written.extend((pair.invoke.f == "write").then(|| pair.invoke.value.clone()));
            ops.push(pair.invoke.clone());
            ops.extend(pair.completion.cloned());
        }
    }
    ops.sort_by_key(|op| op.index);
    History::new(ops).expect("a history")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn long_forks_agree_with_a_search_through_all_orders(choices in choices(14)) {
        let history = forks(&choices);
        let mut reads: Vec<(Vec<usize>, Vec<usize>)> = Vec::new();
        let (mut wrong, mut aborted) = (false, false);
        for pair in history.pairs().filter(|pair| pair.invoke.f == "read") {
            let Some(list) = result(&history, &pair) else { continue };
            let key = |micro_op: &Value| micro_op[1].as_u64().unwrap() as usize;
            let (absent, present): (Vec<&Value>, Vec<&Value>) =
                list.as_array().unwrap().iter().partition(|micro_op| micro_op[2].is_null());
            let absent: Vec<usize> = absent.into_iter().map(key).collect();
            let mut present: Vec<usize> = present.into_iter().map(key).collect();
            present.retain(|key| {
                let write = history.pairs().find(|write| write.invoke.value == json!([["w", key, 1]]));
                let failed = write.is_some_and(|write| write.outcome() == Kind::Fail);
                let late = write.is_some_and(|write| write.invoke.index > done(&pair));
                aborted |= failed && !late;
                wrong |= failed || late;
                !failed && !late
            });
            reads.push((present, absent));
        }
        let shows = reads.iter().any(|(present, absent)| !present.is_empty() && !absent.is_empty());
        let explains = |order: &Vec<usize>| {
            let rank = |key: &usize| order.iter().position(|other| other == key).unwrap();
            reads.iter().all(|(present, absent)| {
                present.iter().all(|one| absent.iter().all(|two| rank(one) < rank(two)))
            })
        };
        let forked = !orders(4).iter().any(explains);
        let verdict = by_name(FORK).unwrap().check(&history, &Budget::unlimited());
        let found = |name: &str| verdict.anomalies.iter().any(|anomaly| anomaly.name == name);
        prop_assert_eq!(found("long-fork"), forked, "{:?}", verdict);
        prop_assert_eq!(found("G1a"), aborted, "{:?}", verdict);
        let expected = match (wrong || forked, shows) {
            (true, _) => Validity::Invalid,
            (false, false) => Validity::Unknown,
            (false, true) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
        // The reads of an anomaly contradict each other without the rest of the history.
        for anomaly in verdict.anomalies.iter().filter(|anomaly| anomaly.name == "long-fork") {
            let kept: Vec<Op> = anomaly.events.iter().map(|index| history.ops()[*index as usize].clone()).collect();
            let alone = History::new(kept).expect("whole operations");
            let again = by_name(FORK).unwrap().check(&alone, &Budget::unlimited());
            prop_assert_eq!(again.valid, Validity::Invalid);
        }
    }

    #[test]
    fn causal_reverse_agrees_with_a_comparison_of_all_pairs_of_writes(choices in choices(14)) {
        let act = |f: u8, one: u8, two: u8| match f % 2 {
            0 => ("write", json!(one), Value::Null),
            _ => ("read", Value::Null, json!([one % 8, two % 8])),
        };
        let mut next = 0_u8;
        let plain = observe(4, 14, &choices, Vec::<Value>::new(), act, |there, f, argument| {
            if f == "write" {
                there.push(argument.clone());
            }
            json!(there)
        });
        // Written values count upwards, so that none is written twice. Reads are renamed in the same way.
        let mut names: Vec<(Value, Value)> = Vec::new();
        let mut ops: Vec<Op> = plain.ops().to_vec();
        for op in &mut ops {
            if op.f == "write" && op.kind == Kind::Invoke {
                let name = json!(next);
                next += 1;
                names.push((op.value.clone(), name.clone()));
                op.value = name;
            } else if let Value::Array(list) = &mut op.value {
                // Some reads miss a value.
                let place = op.index as usize % 5;
                *list = list.iter().map(|value| {
                    names.iter().rev().find(|(old, _)| old == value).map_or(value.clone(), |(_, new)| new.clone())
                }).enumerate().filter(|(at, _)| *at != place).map(|(_, value)| value).collect();
            }
        }
        let history = History::new(ops).expect("a history");
        let writes: Vec<Pair<'_>> = history.pairs().filter(|pair| pair.invoke.f == "write").collect();
        let (mut wrong, mut compared, mut other) = (0, false, false);
        for read in history.pairs().filter(|pair| pair.invoke.f == "read") {
            let Some(list) = result(&history, &read).and_then(Value::as_array) else { continue };
            let mut reversed = false;
            for write in writes.iter().filter(|write| list.contains(&write.invoke.value)) {
                if write.outcome() == Kind::Fail || write.invoke.index > done(&read) {
                    other = true;
                    continue;
                }
                for before in writes.iter().filter(|before| before.outcome() == Kind::Ok) {
                    let precedes = done(before) < write.invoke.index;
                    compared |= precedes;
                    reversed |= precedes && !list.contains(&before.invoke.value);
                }
            }
            wrong += u64::from(reversed);
        }
        let verdict = by_name(REVERSE).unwrap().check(&history, &Budget::unlimited());
        let counted = verdict.stats.get("anomalies").map_or(0, |counts| counts["causal-reverse"].as_u64().unwrap_or(0));
        prop_assert_eq!(counted, wrong, "{:?}", verdict);
        let expected = match (wrong > 0 || other, compared) {
            (true, _) => Validity::Invalid,
            (false, false) => Validity::Unknown,
            (false, true) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
    }

    #[test]
    fn causal_agrees_with_a_search_through_all_times_of_open_writes(
        ops in proptest::collection::vec((0_u8..4, 0_u8..4, 0_u8..8), 0..9)
    ) {
        let mut events: Vec<Op> = Vec::new();
        let mut push = |kind, f: &str, process, value| events.push(op(kind, process, f, value));
        let mut steps = Vec::new();
        for ((f, value, end), process) in ops.into_iter().zip(0..) {
            let (f, argument, answer) =
                if f < 2 { ("write", json!(value), json!(value)) } else { ("read", Value::Null, json!(value)) };
            push(Kind::Invoke, f, process, argument);
            let kind = match end { 0 | 1 => Kind::Info, 2 => Kind::Fail, _ => Kind::Ok };
            push(kind, f, process, answer);
            match (f, kind) {
                ("write", Kind::Ok) => steps.push(Step::Write(value)),
                ("write", Kind::Info) => steps.push(Step::Perhaps(value)),
                ("read", Kind::Ok) => steps.push(Step::Read(value)),
                _ => {}
            }
        }
        let history = History::new(events).expect("a history");
        let right = is_explained(&steps, 0, &mut Vec::new());
        let reads = steps.iter().any(|step| matches!(step, Step::Read(_)));
        let verdict = by_name(CAUSAL).unwrap().check(&history, &Budget::unlimited());
        let expected = match (right, reads) {
            (false, _) => Validity::Invalid,
            (true, false) => Validity::Unknown,
            (true, true) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, expected, "{:?}", verdict);
    }
}

#[test]
fn an_excerpt_is_checked_like_a_whole_history() {
    let text = "0 invoke write 1\n0 ok write 1\n0 invoke write 2\n0 ok write 2\n1 invoke read\n1 ok read 2\n1 invoke read\n1 ok read 1";
    let mut ops = history(text).ops().to_vec();
    for op in &mut ops {
        op.index += 100;
    }
    let excerpt = History::excerpt(ops).unwrap();
    for name in ["session-guarantees", "sequential"] {
        let verdict = by_name(name).unwrap().check(&excerpt, &Budget::unlimited());
        assert_eq!(verdict.valid, Validity::Invalid, "{verdict:?}");
        assert!(verdict.anomalies[0].events.iter().all(|event| *event >= 100), "{verdict:?}");
    }
}

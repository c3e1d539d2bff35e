use super::*;
use crate::{Budget, notation, registry};

/// The figures of a history whose lines end at `;`. Events are 1 ms apart. `OUTCOME F VALUE` is an operation
/// that overlaps no other, and the final reads follow `end`.
fn measure(checker: &str, text: &str) -> Figures {
    let mut lines = Vec::new();
    let mut final_reads = 0..0;
    for (line, process) in text.replace('\'', "\"").split("; ").zip(10..) {
        match line.split_once(' ') {
            None => final_reads = lines.len() as u64..u64::MAX,
            Some(("ok" | "info" | "fail", rest)) => {
                lines.extend([format!("{process} invoke {rest}"), format!("{process} {line}")]);
            }
            Some(_) => lines.push(line.to_owned()),
        }
    }
    let history = notation::parse(&lines.join("\n")).unwrap();
    let entry = registry::find(checker).unwrap();
    let verdict = entry.checker(None).check(&history, &Budget::unlimited());
    let mut figures = Figures::default();
    entry.data.unwrap().measure(&history, &final_reads, &verdict, &mut figures);
    entry.checker(None).figures(&history, &verdict, &mut figures);
    figures
}

/// Checks the samples of staleness, age, lost writes and duplicated writes.
#[track_caller]
fn check(checker: &str, text: &str, expected: [&[u8]; 4]) {
    let figures = measure(checker, text);
    let mut expected = expected.map(|values| values.iter().copied().map(f64::from).collect::<Vec<_>>());
    expected[0].iter_mut().for_each(|is_stale| *is_stale *= 100.0);
    assert_eq!([STALE_SHARE, AGE, LOST, DUPLICATED].map(|figure| figures.values(&figure.name)), expected);
}

#[test]
fn a_set_lacks_only_what_was_acknowledged_before_the_read() {
    check("set", "ok add 1; ok add 2; ok read []; ok read [1]", [&[1, 1], &[3, 3], &[], &[0]]);
    check("set", "info add 1; fail add 2; 0 invoke add 3; ok read []; 0 ok add 3", [&[0], &[], &[], &[0]]);
    check("set", "ok add 1; ok add 2; end; ok read [1,1]; ok read []", [&[], &[], &[2], &[1]]);
    // A replica that only lags has lost nothing.
    check("set", "ok add 1; end; ok read []; ok read [1]", [&[], &[], &[0], &[0]]);
    check("or-set", "ok add 1; ok read []; info remove 1; end; ok read []", [&[1], &[1], &[], &[0]]);
}

#[test]
fn a_register_is_stale_only_if_its_value_is_certainly_older() {
    check("register", "ok write 1; ok cas [1,2]; ok write 3; end; ok read 1", [&[], &[], &[], &[]]);
    check(
        "register",
        "ok write 1; ok delete null; ok read null; ok write 2; ok read null",
        [&[0, 1], &[1], &[], &[]],
    );
    check("register", "ok write 1; ok cas [1,2]; ok write 3; ok read 1", [&[1], &[3], &[], &[]]);
    check("register", "ok write 1; ok read null; end; ok read 1", [&[1], &[1], &[0], &[]]);
    for fresh in [
        "info write 1; ok write 2; ok read 1",
        "0 invoke write 1; ok write 2; 0 ok write 1; ok read 2",
        "ok write 1; 0 invoke cas [5,2]; 0 ok cas false; ok read 1",
        "ok write 1; ok write 2 key=other; ok read 1",
    ] {
        check("register", fresh, [&[0], &[], &[], &[]]);
    }
}

#[test]
fn transactions_have_stale_reads_and_a_strongest_level() {
    let fresh = "ok txn [['append',0,1]]; ok txn [['r',0,[1]]]";
    let stale = format!("{fresh}; ok txn [['r',0,null]]");
    check("list-append", &stale, [&[0, 1], &[3], &[], &[0]]);
    check("rw-register", "ok txn [['w',0,1]]; ok txn [['w',0,2],['r',0,2]]", [&[0], &[], &[], &[]]);
    let level = |text: &str| measure("list-append", text).labels["strongest isolation"].clone();
    assert_eq!(level(fresh), "strict-serializable");
    assert!(level(&stale).contains("strong-session-serializable"), "{}", level(&stale));
}

#[test]
fn queues_and_logs_have_the_counts_of_their_checkers() {
    let queue = "ok enqueue 1; ok enqueue 2; ok dequeue 1; ok dequeue 1";
    check("total-queue", queue, [&[], &[], &[], &[1]]);
    check("total-queue", &format!("{queue}; ok dequeue null"), [&[], &[], &[1], &[1]]);
    let log = "0 invoke send [['send','k',7]]; 0 ok send [['send','k',[0,7]]]; \
        0 invoke poll [['poll']]; 0 ok poll [['poll',{'k':[[0,7],[1,7]]}]]";
    check("kafka", log, [&[], &[], &[0], &[1]]);
}

#[test]
fn what_was_not_observed_is_absent() {
    for (checker, text) in [
        ("set", "ok add 1; end; fail read null"),
        ("register", "ok write 1"),
        ("list-append", "ok txn [['append',0,1]]"),
        ("total-queue", "ok enqueue 1"),
    ] {
        assert_eq!(measure(checker, text), Figures::default(), "{checker}");
    }
}

#[test]
fn a_record_is_stale_while_it_is_missing() {
    check("records", "ok create 1; ok fetch {'missing':''}; end; ok fetch 1", [&[1], &[1], &[0], &[]]);
    check("records", "ok create 1; ok fetch 1; end; ok fetch {'missing':''}", [&[0], &[], &[1], &[]]);
}

//! Files of a distributed file system: hand-written histories, and an oracle that tries every order of the
//! writes.

use std::collections::BTreeSet;

use proptest::prelude::*;

use crate::cases::cases;
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check};

const FILES: &str = "files";

fn write(process: u8, offset: u8, length: u8, number: u8) -> String {
    let value = format!("[{offset},{length},{number}]");
    format!("{process} invoke write {value}\n{process} ok write {value}\n")
}

fn append(process: u8, offset: u8, length: u8, number: u8) -> String {
    format!("{process} invoke append [{length},{number}]\n{process} ok append [{offset},{length},{number}]\n")
}

fn final_read(blocks: &str) -> String {
    format!("9 invoke read {{\"replica\":0}}\n9 ok read {blocks}\n")
}

#[test]
fn serial_writes_are_defined() {
    let written = write(0, 0, 3, 7) + &write(1, 2, 2, 8);
    let verdict = assert_valid(FILES, &(written.clone() + &final_read("[7,7,8,8]")));
    assert_eq!(verdict.stats["undefined_regions"].as_u64(), Some(0));
    assert_unknown(FILES, &written, "too little tested: the final reads show nothing");
    assert_respects_budget(FILES, &written);
    let because =
        "7 was written to block 0 (op 0) and acknowledged, but at the end the block contains nothing";
    let verdict = assert_invalid(
        FILES,
        &(written.clone() + &final_read("[null,7,8,8]")),
        &[("lost-write", &[0, 1, 4, 5])],
    );
    assert_eq!(verdict.anomalies[0].because, because);
    let verdict = assert_invalid(
        FILES,
        &(written.clone() + &final_read("[7,7,7,8]")),
        &[("lost-write", &[0, 1, 2, 3, 4, 5])],
    );
    assert!(verdict.anomalies[0].because.ends_with("contains 7 (op 0), which is older"), "{verdict:?}");
    // A stale read during the run is allowed.
    assert_valid(FILES, &(written + "2 invoke read\n2 ok read [7,7]\n" + &final_read("[7,7,8,8]")));
}

#[test]
fn writes_at_the_same_time_may_be_mixed() {
    let written = "0 invoke write [0,4,7]\n1 invoke write [0,4,8]\n0 ok write [0,4,7]\n1 ok write [0,4,8]\n";
    let verdict = assert_valid(FILES, &(written.to_owned() + &final_read("[7,7,8,8]")));
    assert_eq!(verdict.stats["undefined_regions"].as_u64(), Some(2));
    let differ = written.to_owned() + &final_read("[7,7,8,8]") + &final_read("[7,8,8,8]");
    let verdict = check(FILES, &differ);
    assert_eq!(verdict.anomalies[0].name, "inconsistent-region");
    // A failure leaves a region inconsistent.
    assert_valid(FILES, &differ.replace("1 ok write", "1 info write"));
}

#[test]
fn records_stay_where_they_were_acknowledged() {
    let appended = append(0, 0, 2, 7) + &append(1, 2, 1, 8);
    assert_valid(FILES, &(appended.clone() + &final_read("[7,7,8]")));
    // The first attempts have left a copy, and a part that only some replicas have.
    assert_valid(FILES, &(appended.clone() + &final_read("[7,7,8,null,7,7]") + &final_read("[7,7,8,8]")));
    assert_invalid(FILES, &(appended + &final_read("[7,7,null,8]")), &[("lost-record", &[2, 3, 4, 5])]);
}

#[test]
fn fresh_reads_show_what_was_acknowledged_before_them() {
    let begin = "2 invoke read {\"fresh\":true}\n";
    let read = |blocks: &str| format!("{begin}2 ok read {blocks}\n");
    let (old, new, end) = (write(0, 0, 1, 7), write(1, 0, 1, 8), final_read("[8]"));
    assert_invalid(FILES, &(append(0, 0, 1, 8) + &read("[]") + &end), &[("lost-record", &[0, 1, 2, 3])]);
    let stale = format!("{old}{new}{}{end}", read("[7]"));
    assert_invalid(FILES, &stale, &[("lost-write", &[0, 1, 2, 3, 4, 5])]);
    // A write of unknown outcome may be missing, and so may a concurrent one.
    assert_valid(FILES, &stale.replace("1 ok write", "1 info write"));
    assert_valid(FILES, &format!("{old}{begin}{new}2 ok read [7]\n{end}"));
}

#[test]
fn garbage_blocks() {
    let written = write(0, 0, 2, 7);
    assert_invalid(FILES, &(written.clone() + &final_read("[7,7,7]")), &[("garbage-block", &[0, 1, 2, 3])]);
    assert_invalid(FILES, &(written.clone() + &final_read("[7,7,9]")), &[("garbage-block", &[2, 3])]);
    let failed = written + "1 invoke write [2,1,9]\n1 fail write [2,1,9]\n" + &final_read("[7,7,9]");
    assert_invalid(FILES, &failed, &[("garbage-block", &[2, 3, 4, 5])]);
}

#[test]
fn other_operations_are_unknown() {
    assert_unknown(FILES, "0 invoke write 1\n0 ok write 1", "op 0: this is no operation on a file");
}

/// A write of some of three blocks, from one moment to another.
#[derive(Clone, Copy, Debug)]
struct Write {
    begins: usize,
    ends: usize,
    first: usize,
    last: usize,
    is_ok: bool,
}

/// Whether `found` accepts `order` followed by some permutation of `left`.
fn orders(left: &mut Vec<usize>, order: &mut Vec<usize>, found: &mut impl FnMut(&[usize]) -> bool) -> bool {
    if left.is_empty() {
        return found(order);
    }
    (0..left.len()).any(|place| {
        let next = left.remove(place);
        order.push(next);
        let is_found = orders(left, order, found);
        order.pop();
        left.insert(place, next);
        is_found
    })
}

/// Whether some order of the writes that respects real time ends with `last`. Indeterminate writes never end,
/// and may be omitted.
fn can_be_last(writes: &[Write], last: usize) -> bool {
    let is_before = |one: &Write, other: &Write| one.is_ok && one.ends < other.begins;
    let mut needed: Vec<usize> =
        (0..writes.len()).filter(|write| writes[*write].is_ok || *write == last).collect();
    orders(&mut needed, &mut Vec::new(), &mut |order| {
        let respects_time = |place: usize| {
            order[place..].iter().all(|later| !is_before(&writes[*later], &writes[order[place]]))
        };
        order.last() == Some(&last) && (0..order.len()).all(respects_time)
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(200)))]

    #[test]
    fn verdicts_agree_with_every_order_of_the_writes(
        writes in prop::collection::vec((0..6_usize, 0..4_usize, 0..3_usize, 0..3_usize, 0..4_u8), 1..5),
        shown in prop::collection::vec(0..5_usize, 6),
    ) {
        // Each moment belongs to one event.
        let write = |(number, (begins, takes, first, more, outcome)): (usize, &(usize, usize, usize, usize, u8))| Write {
            begins: begins * 10 + number,
            ends: (begins + takes) * 10 + 5 + number,
            first: *first,
            last: (first + more).min(2),
            is_ok: *outcome > 0,
        };
        let writes: &[Write] = &writes.iter().enumerate().map(write).collect::<Vec<_>>();
        let mut events = Vec::new();
        for (number, write) in writes.iter().enumerate() {
            let value = format!("write [{},{},{number}]", write.first, write.last - write.first + 1);
            events.push((write.begins, format!("{number} invoke {value}\n")));
            events.push((write.ends, format!("{number} {} {value}\n", if write.is_ok { "ok" } else { "info" })));
        }
        events.sort();
        let mut text: String = events.into_iter().map(|(_, line)| line).collect();

        // What two readers see in three blocks: one of the writes that cover it, or nothing.
        let covering = |block: usize| (0..writes.len()).filter(move |write| (writes[*write].first..=writes[*write].last).contains(&block));
        let block = |(place, choice): (usize, &usize)| covering(place % 3).nth(*choice);
        let blocks: Vec<Option<usize>> = shown.iter().enumerate().map(block).collect();
        for reader in blocks.chunks(3) {
            let values: Vec<String> = reader.iter().map(|block| block.map_or("null".to_owned(), |write| write.to_string())).collect();
            text += &final_read(&format!("[{}]", values.join(",")));
        }

        let mut expected = BTreeSet::new();
        for (place, shown) in blocks.iter().enumerate() {
            let here: Vec<usize> = covering(place % 3).collect();
            let known: Vec<Write> = here.iter().map(|write| writes[*write]).collect();
            let is_possible = match shown {
                None => known.iter().all(|write| !write.is_ok),
                Some(shown) => can_be_last(&known, here.iter().position(|write| write == shown).unwrap()),
            };
            if !is_possible {
                expected.insert("lost-write");
            }
            if known.iter().all(|write| write.is_ok) && !known.is_empty() && blocks[place % 3] != blocks[place % 3 + 3] {
                expected.insert("inconsistent-region");
            }
        }
        let verdict = check(FILES, &text);
        let found: BTreeSet<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
        prop_assert_eq!(&found, &expected, "{}", text);
    }
}

//! Files with one writer: hand-written histories, and an oracle that tries every possible file.

use proptest::prelude::*;
use rashomon_core::Validity;

use crate::cases::cases;
use crate::verdicts::{
    assert_anomaly, assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check,
};

const APPEND_ONLY: &str = "append-only";

fn append(process: u8, offset: u8, value: u8) -> String {
    format!("{process} invoke append {value}\n{process} ok append [{offset},{value}]\n")
}

fn read(values: &str) -> String {
    format!("8 invoke read\n8 ok read {values}\n")
}

fn final_read(values: &str) -> String {
    format!("9 invoke read {{\"replica\":0}}\n9 ok read {values}\n")
}

#[test]
fn flushed_values_stay_in_their_place() {
    let appended = append(0, 0, 7) + &append(1, 1, 8);
    assert_valid(APPEND_ONLY, &(appended.clone() + "0 invoke close\n0 ok close\n" + &final_read("[7,8]")));
    assert_unknown(APPEND_ONLY, &appended, "too little tested: no read began after a value was flushed");
    assert_respects_budget(APPEND_ONLY, &(appended.clone() + &read("[7,8]")));
    let verdict = assert_invalid(
        APPEND_ONLY,
        &(appended.clone() + &final_read("[7]")),
        &[("lost-append", &[2, 3, 4, 5])],
    );
    let because = "8 was flushed at offset 1 (op 2), but a later read (op 4) shows nothing there";
    assert_anomaly(&verdict, "lost-append", &[2, 3, 4, 5], because);
    assert_invalid(
        APPEND_ONLY,
        &(appended + &read("[7]") + &final_read("[7,8]")),
        &[("stale-read", &[2, 3, 4, 5])],
    );
}

#[test]
fn values_that_are_not_flushed_may_disappear() {
    let unknown = "0 invoke append 7\n0 info append 7\n".to_owned();
    let later = read("[7]") + &read("[]") + &append(1, 0, 8);
    assert_valid(APPEND_ONLY, &(unknown.clone() + &later + &final_read("[8]") + &final_read("[8]")));
    let verdict = check(APPEND_ONLY, &(unknown + &later + &final_read("[8]") + &final_read("[8,7]")));
    assert_anomaly(
        &verdict,
        "different-replicas",
        &[8, 9, 10, 11],
        "offset 1 contains nothing for one reader (op 8) and 7 for another (op 10), long after the last append",
    );
}

#[test]
fn a_closed_file_stays_closed_until_an_append_opens_it() {
    let closed = append(0, 0, 7) + &read("[7]") + "0 invoke close node=n1\n0 ok close node=n1\n";
    let late = "0 invoke append {\"value\":9,\"open\":false} node=n1\n0 ok append [2,9] node=n1\n";
    assert_invalid(APPEND_ONLY, &(closed.clone() + late), &[("append-after-close", &[4, 5, 6, 7])]);
    for text in [
        closed.clone() + &late.replace("0 ok", "0 fail"),
        closed.clone() + &late.replace("n1", "n2"),
        closed.clone() + &append(1, 1, 8) + late,
        closed.replace("ok close", "fail close") + late,
        "1 invoke append 8\n1 info append 8\n".to_owned() + &closed + late,
    ] {
        assert_valid(APPEND_ONLY, &text);
    }
}

#[test]
fn a_file_has_two_writers() {
    let both = append(0, 0, 7) + &append(1, 0, 8);
    let verdict = assert_invalid(
        APPEND_ONLY,
        &(both + &final_read("[8]")),
        &[("lost-append", &[0, 1, 2, 3, 4, 5]), ("two-writers", &[0, 1, 2, 3])],
    );
    assert_eq!(verdict.anomalies[1].because, "7 and 8 were both flushed at offset 0");
}

#[test]
fn a_read_shows_what_no_writer_can_have_appended() {
    let unknown = "1 invoke append 8\n1 info append 8\n";
    let written = append(0, 0, 7) + unknown;
    assert_valid(APPEND_ONLY, &(written.clone() + &final_read("[7,8]")));
    assert_invalid(APPEND_ONLY, &(written.clone() + &final_read("[7,9]")), &[("garbage-value", &[4, 5])]);
    let twice = &[("duplicate-append", &[2, 3, 4, 5][..])];
    assert_invalid(APPEND_ONLY, &(written.clone() + &final_read("[7,8,8]")), twice);
    let failed = written.replace("info", "fail") + &final_read("[7,8]");
    assert_invalid(APPEND_ONLY, &failed, &[("garbage-value", &[2, 3, 4, 5])]);
    // 8 precedes 7 in the file, but was appended after 7 was flushed.
    let before = append(0, 1, 7) + unknown + &final_read("[8,7]");
    assert_invalid(APPEND_ONLY, &before, &[("wrong-order", &[0, 1, 2, 3, 4, 5])]);
}

#[test]
fn other_operations_are_unknown() {
    let twice = append(0, 0, 7) + &append(0, 1, 7);
    assert_unknown(APPEND_ONLY, &twice, "op 2: 7 was appended before");
    assert_unknown(APPEND_ONLY, "0 invoke write 1\n0 ok write 1", "op 0: this is no operation on a file");
}

/// An append with its start and end times. Its value is its index. It has an offset if it was flushed.
#[derive(Clone, Copy, Debug)]
struct Append {
    begins: usize,
    ends: usize,
    offset: Option<usize>,
}

/// Whether a single writer can have produced this file by the time `at`. Every append must begin before `at`,
/// and must follow the values flushed before it began. Values flushed before `at` must be at their offsets.
fn is_possible(file: &[usize], appends: &[Append], at: usize) -> bool {
    let in_order = |place: usize| {
        let this = appends[file[place]];
        this.begins < at
            && file[place..]
                .iter()
                .all(|later| appends[*later].offset.is_none() || appends[*later].ends > this.begins)
    };
    let has = |(value, append): (usize, &Append)| {
        append.offset.is_none_or(|offset| append.ends > at || file.get(offset) == Some(&value))
    };
    (0..file.len()).all(in_order) && appends.iter().enumerate().all(has)
}

/// Formats a list in the history notation.
fn list(values: &[usize]) -> String {
    format!("{values:?}").replace(' ', "")
}

/// Every list of different values below `count`.
fn all_files(count: usize) -> Vec<Vec<usize>> {
    let mut files = vec![Vec::new()];
    let mut next = 0;
    while next < files.len() {
        let file = files[next].clone();
        let longer = (0..count).filter(|value| !file.contains(value));
        files.extend(longer.map(|value| [file.as_slice(), &[value]].concat()));
        next += 1;
    }
    files
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(300)))]

    #[test]
    fn verdicts_agree_with_every_possible_file(
        appends in prop::collection::vec((0..6_usize, 0..3_usize, 0..8_usize), 1..5),
        (read_at, during, first, second) in (0..8_usize, any::<prop::sample::Index>(), any::<prop::sample::Index>(), 0..40_usize),
    ) {
        let files = all_files(appends.len());
        let first = first.get(&files);
        // Most offsets are those of the first final read, so that many histories are valid.
        let append = |(value, (begins, takes, place)): (usize, &(usize, usize, usize))| Append {
            begins: begins * 20 + value,
            ends: (begins + takes) * 20 + 10 + value,
            offset: match place {
                0 => None,
                1 => Some(value),
                _ => first.iter().position(|other| *other == value),
            },
        };
        let appends: &[Append] = &appends.iter().enumerate().map(append).collect::<Vec<_>>();
        let second = files.get(second).filter(|_| second < 4).unwrap_or(first);
        let (during, read_at) = (during.get(&files), read_at * 20 + 5);

        let mut events = vec![(read_at, read(&list(during)))];
        for (value, Append { begins, ends, offset }) in appends.iter().enumerate() {
            events.push((*begins, format!("{value} invoke append {value}\n")));
            events.push((*ends, match offset {
                Some(offset) => format!("{value} ok append [{offset},{value}]\n"),
                None => format!("{value} info append {value}\n"),
            }));
        }
        events.sort();
        let mut text: String = events.into_iter().map(|(_, line)| line).collect();
        text += &(final_read(&list(first)) + &final_read(&list(second)));

        // One possible file must match all final reads, and the file that the other read shows must be
        // possible too.
        let exists = files.iter().any(|file| file == first && file == second && is_possible(file, appends, usize::MAX));
        let expected = exists && is_possible(during, appends, read_at);
        let verdict = check(APPEND_ONLY, &text);
        if verdict.valid == Validity::Unknown {
            prop_assert!(expected && appends.iter().all(|append| append.offset.is_none()), "{}{:?}", text, verdict);
        } else {
            prop_assert_eq!(verdict.valid == Validity::Valid, expected, "{}{:?}", text, verdict);
        }
    }
}

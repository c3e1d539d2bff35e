//! Streams: histories written by hand, and the definitions read literally.

use proptest::prelude::*;
use rashomon_core::{Class, Validity};
use serde_json::json;

use crate::cases::cases;
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check};
use Entry::{Count, Late, Window};

/// An id in the output, with its count or the end of its window. The key of a record is its id modulo 2.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Entry {
    Count(u64, u64),
    Window(u64, u64),
    Late(u64),
}

impl Entry {
    /// The id, and whether this is its count.
    fn subject(self) -> (u64, bool) {
        let (Count(id, _) | Window(id, _) | Late(id)) = self;
        (id, matches!(self, Count(..)))
    }
}

/// The record that closes the windows.
const LAST: u64 = 9;
const RIGHT: [Entry; 3] = [Count(1, 1), Count(LAST, 2), Window(1, 100)];

fn emit(id: u64, time: u64, outcome: &str) -> String {
    format!("{id} invoke emit {}\n{id} {outcome} emit\n", json!({"id": id, "key": id % 2, "time": time}))
}

/// Reads of pass 1 are closing ones.
fn read(pass: u64, cursor: usize, entries: &[Entry]) -> String {
    let mut page = json!({"cursor": cursor + entries.len(), "counts": [], "windows": [], "late": []});
    for entry in entries {
        let (list, value) = match *entry {
            Count(id, count) => ("counts", json!([id % 2, id, count])),
            Window(id, end) => ("windows", json!([id % 2, end, [id]])),
            Late(id) => ("late", json!(id)),
        };
        page[list].as_array_mut().unwrap().push(value);
    }
    let question = json!({"pass": pass, "cursor": cursor, "closing": (pass == 1).then_some([LAST])});
    format!("0 invoke results {question}\n0 ok results {page}\n")
}

fn input() -> String {
    emit(1, 99, "ok") + &emit(LAST, 100, "ok")
}

fn reread(entries: &[Entry]) -> String {
    read(1, 0, entries) + &read(1, entries.len(), &[])
}

#[test]
fn each_record_is_counted_once_and_placed_once() {
    let [first, last, window] = RIGHT;
    assert_valid("stream", &(input() + &reread(&RIGHT)));
    assert_valid("stream", &(input() + &reread(&[Late(1), Count(1, 2), Count(LAST, 1)])));
    let cases: [(&[Entry], _, &[u64]); 8] = [
        (&[first, last, window, Count(1, 3)], "duplicate", &[0, 1, 4, 5]),
        (&[first, last, window, Late(1)], "duplicate", &[0, 1, 4, 5]),
        (&[first, Count(LAST, 1), window], "wrong-count", &[4, 5]),
        (&[first, last, Window(1, 200)], "wrong-window", &[0, 1, 4, 5]),
        (&[first, last, window, Late(5)], "phantom", &[4, 5]),
        (&[first, last], "lost", &[0, 1, 6, 7]),
        (&[first, window], "lost", &[2, 3, 6, 7]),
        (&[first, Count(LAST, 3), window], "lost", &[4, 5, 6, 7]),
    ];
    for (entries, name, events) in cases {
        let verdict = assert_invalid("stream", &(input() + &reread(entries)), &[(name, events)]);
        assert_eq!(verdict.class == Class::Liveness, name == "lost");
    }
}

#[test]
fn output_may_have_gaps_but_is_never_retracted() {
    let text = |before| {
        [input(), read(0, 0, &[before]), read(0, 0, &[before]), read(0, 1, &[]), reread(&RIGHT)].concat()
    };
    assert_valid("stream", &text(Count(LAST, 2)));
    assert_invalid("stream", &text(Late(1)), &[("retracted", &[4, 5, 10, 11])]);
    assert_invalid(
        "stream",
        &(input() + &read(0, 0, &RIGHT) + &read(2, 0, &[])),
        &[("retracted", &[4, 5, 6, 7])],
    );
    let concurrent = [
        r#"5 invoke results {"pass":2,"cursor":0}"#,
        &input(),
        &reread(&RIGHT),
        r#"5 ok results {"cursor":0}"#,
    ];
    assert_valid("stream", &concurrent.join("\n"));
}

#[test]
fn a_window_closes_only_after_its_end_was_sent() {
    for entry in [Window(1, 100), Late(1)] {
        let text = emit(1, 99, "ok") + &read(0, 0, &[entry]) + &emit(LAST, 100, "ok");
        assert_invalid("stream", &text, &[("early-window", &[0, 1, 2, 3])]);
    }
}

#[test]
fn outcomes_decide_what_is_due() {
    let with = |outcome, more: &[Entry]| emit(2, 0, outcome) + &input() + &reread(&[&RIGHT, more].concat());
    assert_valid("stream", &with("info", &[]));
    assert_valid("stream", &with("info", &[Count(2, 1), Late(2)]));
    assert_invalid("stream", &with("fail", &[Count(2, 1)]), &[("phantom", &[0, 1, 6, 7])]);
    assert_invalid("stream", &(emit(LAST, 100, "fail") + &reread(&[])), &[("stuck", &[0, 1])]);
}

#[test]
fn what_cannot_be_checked_is_unknown() {
    assert_unknown("stream", &(input() + &read(0, 0, &[])), "not read to its end");
    assert_unknown("stream", &(emit(1, u64::MAX, "ok") + &reread(&[Late(1)])), "not read to its end");
    assert_unknown("stream", &(input() + &input()), "unique `id`");
    assert_unknown("stream", "0 invoke results 1\n0 ok results 2", "op 0");
    assert_respects_budget("stream", &input());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(1000)))]

    /// A right output gets a few changes. A client reads its beginning before the last record is sent, and
    /// then all of it.
    #[test]
    fn it_agrees_with_a_comparison_of_all_entries(
        records in prop::collection::vec((0..300_u64, 0..6_usize, any::<bool>()), 1..5),
        changes in prop::collection::vec((0..4, 0..12_usize, 1..6_u64, 0..4_u64), 0..3),
        early in 0..3_usize,
    ) {
        let end = |time: u64| time / 100 * 100 + 100;
        let (mut sent, mut output, mut counts) = (Vec::new(), Vec::new(), [0, 0]);
        for (id, (time, outcome, is_late)) in (1..).zip(records) {
            sent.push((id, time, *["fail", "info", "info"].get(outcome).unwrap_or(&"ok")));
            if outcome >= 2 {
                counts[id as usize % 2] += 1;
                output.extend([Count(id, counts[id as usize % 2]), if is_late { Late(id) } else { Window(id, end(time)) }]);
            }
        }
        let before: Vec<Entry> = output.iter().take(early).copied().collect();
        output.push(Count(LAST, counts[1] + 1));
        for (kind, position, id, number) in changes {
            if position < output.len() {
                output.remove(position);
            }
            output.extend(match kind {
                0 => Some(Count(id, number)),
                1 => Some(Window(id, 100 * number)),
                2 => Some(Late(id)),
                _ => None,
            });
        }
        let emits: String = sent.iter().map(|(id, time, outcome)| emit(*id, *time, outcome)).collect();
        let text = [emits, read(0, 0, &before), emit(LAST, 1000, "ok"), reread(&output)].concat();
        let highest = sent.iter().map(|record| record.1).max().unwrap();
        sent.push((LAST, 1000, "ok"));

        let window = |id| sent.iter().find(|record| record.0 == id && record.2 != "fail").map(|record| end(record.1));
        let times = |subject| output.iter().filter(|entry| entry.subject() == subject).count();
        let numbered = |id: u64, wanted| output.iter().filter(|entry| matches!(entry, Count(other, count) if other % 2 == id % 2 && *count == wanted)).count();
        let is_sound = output.iter().all(|entry| times(entry.subject()) == 1 && window(entry.subject().0).is_some() && match *entry {
            Count(id, count) => count > 0 && (1..=count).all(|count| numbered(id, count) == 1),
            Window(id, end) => window(id) == Some(end),
            Late(_) => true,
        });
        let is_complete = sent.iter().all(|(id, _, outcome)| *outcome != "ok" || times((*id, true)) > 0 && (*id == LAST || times((*id, false)) > 0));
        let is_stable = before.iter().all(|entry| output.contains(entry) && (entry.subject().1 || window(entry.subject().0) <= Some(highest)));
        prop_assert_eq!(check("stream", &text).valid != Validity::Invalid, is_sound && is_complete && is_stable, "{}", text);
    }
}

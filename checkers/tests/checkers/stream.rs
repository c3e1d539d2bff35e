//! Tests the checker of streams with hand-written histories, and against a literal implementation of its
//! definitions.

use proptest::prelude::*;
use rashomon_checkers::by_name;
use rashomon_checkers::notation::history;
use rashomon_core::figure::Figures;
use rashomon_core::{Class, Validity};
use serde_json::json;

use crate::cases::cases;
use crate::corruption::Edit::{Accept, Decrement, Increment, Invent, Refuse, Swap};
use crate::corruption::{assert_catches_corruption, harmless, recording};
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check};
use Entry::{Count, Late, Window};

/// An id in the output, with its count or the end of its window. The key of a record is its id modulo 2.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Entry {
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

/// A record in a partition of its own.
pub(crate) fn emit(id: u64, time: u64, outcome: &str) -> String {
    emit_to(id, id, time, outcome)
}

fn emit_to(partition: u64, id: u64, time: u64, outcome: &str) -> String {
    format!(
        "{id} invoke emit {}\n{id} {outcome} emit\n",
        json!({"partition": partition, "id": id, "key": id % 2, "time": time})
    )
}

/// A read of the output that returns `entries`. With `pass` 1, it is a read at the end of the run, which must
/// be complete.
pub(crate) fn read(pass: u64, cursor: usize, entries: &[Entry]) -> String {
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
    assert_unknown("stream", &(input() + &reread(&[Late(1), Count(1, 2), Count(LAST, 1)])), "no window");
    let cases: [(&[Entry], _, &[u64]); 9] = [
        (&[first, last, Late(1)], "early-window", &[0, 1, 4, 5]),
        (&[first, last, window, Count(1, 3)], "duplicate", &[4, 5]),
        (&[first, last, window, Late(1)], "duplicate", &[4, 5]),
        (&[first, Count(LAST, 1), window], "wrong-count", &[0, 1, 4, 5]),
        (&[first, last, Window(1, 200)], "wrong-window", &[0, 1, 4, 5]),
        (&[first, last, window, Late(5)], "phantom", &[4, 5]),
        (&[first, last], "lost", &[0, 1, 6, 7]),
        (&[first, window], "lost", &[2, 3, 6, 7]),
        (&[Count(LAST, 1), window], "lost", &[0, 1, 6, 7]),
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
    assert_invalid(
        "stream",
        &text(Late(1)),
        &[("retracted", &[4, 5, 10, 11]), ("early-window", &[0, 1, 4, 5, 10, 11])],
    );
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
fn a_cursor_always_has_the_same_entries_before_it() {
    let [first, last, window] = RIGHT;
    let skipping = read(0, 0, &[first]) + &read(0, 1, &[window]).replace(r#""cursor":2"#, r#""cursor":3"#);
    let both: [(_, &[u64]); 2] = [("retracted", &[6, 7, 8, 9]), ("retracted", &[8, 9, 10, 11])];
    assert_invalid("stream", &(input() + &skipping + &reread(&RIGHT)), &both);
    let stray = |entry| input() + &read(0, 7, &[entry]) + &reread(&RIGHT);
    assert_valid("stream", &stray(last));
    assert_eq!(check("stream", &stray(Late(5))).valid, Validity::Invalid);
}

#[test]
fn a_record_is_late_only_if_another_can_have_overtaken_it() {
    let counts = [Count(1, 1), Count(3, 2), Count(LAST, 3), Count(2, 1)];
    let text = |partition, late: [Entry; 2]| {
        let first = emit_to(0, 1, 10, "ok") + &emit_to(partition, 3, 20, "ok");
        [first, emit_to(1, 2, 100, "ok"), emit_to(0, LAST, 100, "ok"), reread(&[&counts[..], &late].concat())]
            .concat()
    };
    assert_valid("stream", &text(0, [Window(1, 100), Late(3)]));
    assert_valid("stream", &text(1, [Window(1, 100), Window(3, 100)]));
    // Record 2 follows record 3, which was counted after record 1.
    assert_eq!(check("stream", &text(1, [Late(1), Window(3, 100)])).anomalies[0].name, "early-window");
    assert_eq!(check("stream", &text(1, [Late(1), Late(3)])).anomalies.len(), 2);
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
    assert_valid("stream", &(emit(1, 5, "fail") + &input() + &emit(1, 7, "fail") + &reread(&RIGHT)));
    assert_invalid("stream", &with("info", &[Late(2)]), &[("lost", &[6, 7, 8, 9])]);
    assert_invalid("stream", &(emit(LAST, 100, "fail") + &reread(&[])), &[("stuck", &[0, 1])]);
}

#[test]
fn a_record_that_may_arrive_after_the_last_one_needs_no_window() {
    let (perhaps, counted) = (emit(2, 0, "info") + &input(), reread(&[&RIGHT[..], &[Count(2, 1)]].concat()));
    assert_valid("stream", &(perhaps.clone() + &counted));
    assert_valid("stream", &(perhaps + &reread(&RIGHT) + &read(0, 3, &[Count(2, 1), Late(2)])));
    assert_invalid("stream", &(input() + &emit(2, 0, "ok") + &counted), &[("lost", &[4, 5, 8, 9])]);
    assert_unknown("stream", &(input() + &reread(&RIGHT) + &emit(2, 0, "ok")), "not read to its end");
}

#[test]
fn the_counts_of_a_key_have_no_gap_at_the_end() {
    let text = emit(3, 0, "info") + &input() + &reread(&[Count(1, 1), Count(LAST, 3), Window(1, 100)]);
    assert_invalid("stream", &text, &[("lost", &[6, 7, 8, 9])]);
}

#[test]
fn an_entry_has_the_key_of_its_record() {
    for (right, wrong) in [("[1,1,1]", "[0,1,1]"), ("[1,100,", "[0,100,")] {
        let text = input() + &reread(&RIGHT).replace(right, wrong);
        assert_invalid("stream", &text, &[("phantom", &[0, 1, 4, 5])]);
    }
}

#[test]
fn a_record_in_the_output_shows_that_earlier_records_of_its_partition_were_processed() {
    let rest = read(0, 0, &[Count(2, 1)]) + &emit(3, 0, "ok") + &read(0, 1, &[Count(3, 1), Count(1, 2)]);
    let text = emit_to(0, 1, 0, "ok") + &emit_to(0, 2, 0, "ok") + &rest;
    assert_invalid("stream", &text, &[("wrong-count", &[0, 1, 4, 5, 6, 7, 8, 9])]);
    let concurrent = text.replace("1 ok emit\n", "").replace("2 ok emit\n", "1 ok emit\n2 ok emit\n");
    assert_unknown("stream", &concurrent, "not read to its end");
}

#[test]
fn an_anomaly_says_what_is_wrong_with_an_entry() {
    let sent = [1, 3, 5].map(|id| emit_to(0, id, 100, "ok")).concat();
    let cases: [(&[Entry], _); 4] = [
        (
            &[Count(3, 1)],
            "record 3 is counted as number 1 of key 1, but its partition has 1 with that key before it",
        ),
        (
            &[Count(3, 1), Count(1, 2), Count(5, 3)],
            "record 3 is counted as number 1 of key 1, but it came after record 1, which has a higher number",
        ),
        (&[Late(1), Late(1)], "the output says twice that record 1 is late"),
        (
            &[Window(1, 200), Late(1)],
            "record 1 is in the output twice: it is in the window of key 1 that ends at 200, and also late",
        ),
    ];
    for (entries, because) in cases {
        assert_eq!(check("stream", &(sent.clone() + &read(0, 0, entries))).anomalies[0].because, because);
    }
}

#[test]
fn a_duplicate_is_two_entries_of_one_pass() {
    let [first, _, window] = RIGHT;
    let twice = read(0, 0, &[first]).repeat(2) + &read(0, 1, &[first]);
    assert_invalid("stream", &(input() + &twice), &[("duplicate", &[6, 7, 8, 9])]);
    let skipping = read(0, 0, &[first]) + &read(0, 1, &[window]).replace(r#""cursor":2"#, r#""cursor":3"#);
    let text = input() + &skipping + &read(0, 0, &RIGHT) + &read(0, 0, &[first]);
    assert_invalid("stream", &text, &[("retracted", &[6, 7, 8, 9])]);
}

#[test]
fn the_delay_of_a_record_ends_at_the_first_reply_with_its_count() {
    let text = input() + &read(0, 0, &RIGHT) + &reread(&RIGHT);
    let mut figures = Figures::default();
    by_name("stream").unwrap().figures(&history(&text), &check("stream", &text), &mut figures);
    assert_eq!(figures.values("output delay"), [5.0, 3.0]);
}

#[test]
fn what_cannot_be_checked_is_unknown() {
    assert_unknown("stream", &(input() + &read(0, 0, &[])), "not read to its end");
    assert_unknown("stream", &(emit(1, u64::MAX, "ok") + &reread(&[Count(1, 1)])), "not read to its end");
    assert_unknown("stream", &(input() + &input()), "unique `id`");
    assert_unknown("stream", "0 invoke results 1\n0 ok results 2", "op 0");
    assert_respects_budget("stream", &input());
}

#[test]
fn corrupted_histories_are_not_valid() {
    let harmless = [
        harmless("results", &[Refuse], "a read may fail"),
        harmless("results", &[Accept], "the output may end at this cursor").when(|change| {
            change.new
                == json!({"cursor": change.invoke.value["cursor"], "counts": [], "windows": [], "late": []})
        }),
        harmless("savepoint", &[Refuse, Accept], "it does not change the output"),
        harmless("rescale", &[Refuse, Accept], "it does not change the output"),
        harmless("results/cursor", &[Increment, Decrement, Invent], "the value of a cursor means nothing"),
        harmless("results/counts/*", &[Swap], "the output has no order"),
        harmless("results/windows/*", &[Swap], "the output has no order"),
        harmless("results/windows/*/2/*", &[Swap], "a window has no order"),
        harmless("results/late/*", &[Swap], "the output has no order"),
    ];
    assert_catches_corruption("stream", &[recording("flink")], &harmless);
}

/// A record of the oracle. They are sent one after the other, in the order of their ids.
#[derive(Clone, Copy, Debug)]
struct Record {
    id: u64,
    partition: u64,
    time: u64,
    outcome: &'static str,
}

/// Whether `accepts` accepts some order of the records that respects `precedes`.
fn any_order(
    order: &mut Vec<Record>,
    rest: &[Record],
    precedes: &dyn Fn(Record, Record) -> bool,
    accepts: &dyn Fn(&[Record]) -> bool,
) -> bool {
    rest.is_empty() && accepts(order)
        || rest.iter().filter(|next| !rest.iter().any(|other| precedes(*other, **next))).any(|next| {
            let rest: Vec<Record> = rest.iter().copied().filter(|other| other.id != next.id).collect();
            order.push(*next);
            let is_found = any_order(order, &rest, precedes, accepts);
            order.pop();
            is_found
        })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(100)))]

    /// A plausible output gets a few changes. A client reads its beginning before the last record is sent,
    /// and then all of it.
    #[test]
    fn it_agrees_with_a_search_through_all_orders_of_processing(
        records in prop::collection::vec((0..2_u64, 0..300_u64, 0..6_usize, 0..3, 0..3_u64), 1..5),
        changes in prop::collection::vec((0..4, 0..30_usize, 1..6_u64, 0..4_u64), 0..2),
        early in 0..3_usize,
    ) {
        let end = |time: u64| time / 100 * 100 + 100;
        let (mut sent, mut processed) = (Vec::new(), Vec::new());
        for (id, (partition, time, outcome, place, delay)) in (1..).zip(records) {
            sent.push(Record { id, partition, time, outcome: ["fail", "info", "info"].get(outcome).unwrap_or(&"ok") });
            processed.extend((outcome >= 2).then_some((id + 2 * delay, id, if place == 0 { Late(id) } else { Window(id, end(time)) })));
        }
        processed.sort_by_key(|(at, ..)| *at);
        let (mut output, mut counts) = (Vec::new(), [0, 0]);
        for (_, id, place) in processed {
            counts[id as usize % 2] += 1;
            output.extend([Count(id, counts[id as usize % 2]), place]);
        }
        let before: Vec<Entry> = output.iter().take(early).copied().collect();
        output.push(Count(LAST, counts[1] + 1));
        for (kind, position, id, number) in changes {
            if position < output.len() {
                output.remove(position);
            }
            output.extend([Count(id, number), Window(id, 100 * number), Late(id)].get(kind as usize));
        }
        let emits: String = sent.iter().map(|record| emit_to(record.partition, record.id, record.time, record.outcome)).collect();
        let text = [emits, read(0, 0, &before), emit_to(0, LAST, 1000, "ok"), reread(&output)].concat();
        sent.retain(|record| record.outcome != "fail");
        let highest = sent.iter().map(|record| record.time).max();
        sent.push(Record { id: LAST, partition: 0, time: 1000, outcome: "ok" });

        let find = |id| sent.iter().find(|record| record.id == id);
        let times = |subject| output.iter().filter(|entry| entry.subject() == subject).count();
        let was_read = |id| before.iter().any(|entry| entry.subject().0 == id);
        let is_sound = output.iter().all(|entry| times(entry.subject()) == 1 && find(entry.subject().0).is_some_and(|record| {
            !matches!(entry, Window(_, shown) if *shown != end(record.time))
        }));
        let is_complete = sent.iter().all(|Record { id, outcome, .. }| {
            let (is_due, is_placed) = (*outcome == "ok" || was_read(*id), times((*id, false)) > 0);
            (times((*id, true)) > 0 || !is_due && !is_placed) && (is_placed || !is_due || *id == LAST)
        });
        let is_stable = before.iter().all(|entry| {
            output.contains(entry) && (entry.subject().1 || find(entry.subject().0).map(|record| end(record.time)) <= highest)
        });
        let precedes = |one: Record, other: Record| {
            one.id < other.id && (one.outcome == "ok" && one.partition == other.partition || other.id == LAST && was_read(one.id))
        };
        let is_ordered = (0..2).all(|key| {
            let is_counted = |order: &[Record]| {
                let counted = order.iter().filter(|record| record.id % 2 == key && times((record.id, true)) > 0);
                counted.zip(1..).all(|(record, count)| output.contains(&Count(record.id, count)))
            };
            let is_overtaken = |order: &[Record]| order.iter().enumerate().all(|(position, record)| {
                record.id % 2 != key || !output.contains(&Late(record.id)) || order[..position].iter().any(|other| other.time >= end(record.time))
            });
            any_order(&mut Vec::new(), &sent, &precedes, &|order| is_counted(order) && is_overtaken(order))
        });
        let is_legal = is_sound && is_complete && is_stable && is_ordered;
        prop_assert_eq!(check("stream", &text).valid != Validity::Invalid, is_legal, "{}", text);
    }
}

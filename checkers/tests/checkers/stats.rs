//! The statistics that verdicts report.

use serde_json::json;

use crate::verdicts::{assert_unknown, assert_valid, check};

#[test]
fn an_operation_that_always_answers_false_has_tested_nothing() {
    let refused = "0 invoke cas [1,2]\n0 ok cas false\n1 invoke cas [1,2]\n1 info cas\n";
    assert_unknown("stats", refused, "`cas` always answered `false` (1 ok, 0 fail, 1 info)");
    let verdict = assert_valid("stats", &format!("{refused}0 invoke cas [1,2]\n0 ok cas true"));
    assert_eq!(verdict.summary, "3 operations: 2 ok, 0 fail, 1 info");
}

#[test]
fn successes_count_where_they_end_and_failures_where_they_begin() {
    let text = "0 invoke read\n0 ok read\n0 invoke read\n0 fail read\n0 invoke read\n0 ok read";
    let verdict = assert_valid("availability", text);
    let bins =
        |filled: &[usize]| json!((0..50).map(|bin| u8::from(filled.contains(&bin))).collect::<Vec<_>>());
    assert_eq!([&verdict.stats["ok"], &verdict.stats["not_ok"]], [&bins(&[10, 49]), &bins(&[20])]);
}

#[test]
fn a_lost_element_lasts_until_the_last_read_that_shows_it() {
    let text = "0 invoke add 1\n0 ok add 1\n1 invoke read\n1 ok read [1]\n1 invoke read\n1 ok read []";
    assert_eq!(check("set", text).stats["lost_latency"]["max"], 1_000_000);
}

#[test]
fn keys_without_an_answer_are_undecided() {
    let text = "0 invoke propose 1 key=x\n0 ok propose 1 key=x\n0 invoke propose 1 key=y";
    assert_eq!(assert_valid("consensus", text).stats["undecided"], 1);
}

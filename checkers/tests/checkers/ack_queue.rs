//! Queues with `receive` and `ack`: histories written by hand, and an oracle that tries every execution.

use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_core::Validity;

use crate::cases::cases;
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid, check};

const CHECKER: &str = "ack-queue";
const ENQUEUED: &str = "0 invoke enqueue 1\n0 ok enqueue 1\n";
const RECEIVED: &str = "1 invoke receive\n1 ok receive {\"value\":1,\"receipt\":\"a\"}\n";
const EMPTY: &str = "9 invoke receive \"final\"\n9 ok receive\n";

#[test]
fn an_indeterminate_receive_explains_no_loss_unlike_a_dequeue() {
    let text = format!("{ENQUEUED}1 invoke receive\n1 info receive\n{EMPTY}");
    assert_invalid(CHECKER, &text, &[("lost-element", &[0, 1, 4, 5])]);
    assert_respects_budget(CHECKER, &text);
    let verdict = assert_valid("total-queue", &text.replace("receive", "dequeue"));
    assert!(verdict.summary.contains("1 unaccounted for"), "{}", verdict.summary);
}

#[test]
fn only_an_ack_that_may_have_happened_removes_an_element() {
    let text = |outcome: &str| format!("{ENQUEUED}{RECEIVED}1 invoke ack 1\n1 {outcome} ack 1\n{EMPTY}");
    assert_valid(CHECKER, &text("ok"));
    assert_valid(CHECKER, &text("info"));
    assert_invalid(CHECKER, &text("fail"), &[("lost-element", &[0, 1, 2, 3, 6, 7])]);
}

#[test]
fn a_hidden_element_is_not_lost() {
    assert_unknown(
        CHECKER,
        &format!("{ENQUEUED}{RECEIVED}2 invoke receive\n2 ok receive"),
        "not found empty",
    );
    assert_valid(CHECKER, &format!("{ENQUEUED}2 invoke receive \"final\"\n{EMPTY}2 ok receive 1"));
    let verdict = assert_valid(CHECKER, &format!("{ENQUEUED}2 invoke receive \"final\"\n{EMPTY}"));
    assert!(verdict.summary.contains("1 unaccounted for"), "{}", verdict.summary);
}

#[test]
fn a_received_element_was_enqueued() {
    assert_invalid(CHECKER, RECEIVED, &[("phantom-dequeue", &[0, 1])]);
}

/// The name, the outcome and the element of an operation.
type Operation = (&'static str, &'static str, u8);

/// Whether some execution of operations that run one after the other leaves no element visible. A state has a
/// bit for each element that was enqueued, and for each that was removed or is hidden for good. Any element
/// may be delivered again.
fn can_be_empty(operations: &[Operation], first_final: usize) -> bool {
    let mut states = BTreeSet::from([(0_u8, 0_u8)]);
    for (position, (f, outcome, element)) in operations.iter().copied().enumerate() {
        let mut next = if outcome == "ok" { BTreeSet::new() } else { states.clone() };
        let elements = if (f, outcome) == ("receive", "info") { 0..3 } else { element..element + 1 };
        for bit in elements.filter(|_| outcome != "fail").map(|element| 1 << element) {
            next.extend(states.iter().filter_map(|&(enqueued, gone)| match f {
                "enqueue" => Some((enqueued | bit, gone)),
                "receive" if enqueued & bit == 0 => None,
                "receive" if position < first_final => Some((enqueued, gone)),
                _ => Some((enqueued, gone | bit)),
            }));
            // Only an acknowledged enqueue promises to keep its element.
            if (f, outcome) == ("enqueue", "info") {
                next.extend(states.iter().map(|(enqueued, gone)| (enqueued | bit, gone | bit)));
            }
        }
        states = next;
    }
    states.iter().any(|(enqueued, gone)| enqueued & !gone == 0)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(300), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn verdicts_agree_with_the_oracle(
        choices in proptest::collection::vec((0..2_usize, 0..4_usize, 0..3_u8), 3..12),
        first_final in 3..12_usize,
    ) {
        let operation = |(position, (f, outcome, element)): (u8, (usize, usize, u8))| {
            let outcome = ["ok", "ok", "info", "fail"][outcome];
            if position < 3 { ("enqueue", outcome, position) } else { (["receive", "ack"][f], outcome, element) }
        };
        let operations: Vec<Operation> = (0..).zip(choices).map(operation).collect();
        let lines = operations.iter().enumerate().map(|(process, (f, outcome, element))| {
            let argument = match *f {
                "receive" if process < first_final => String::new(),
                "receive" => "\"final\"".to_owned(),
                _ => element.to_string(),
            };
            format!("{process} invoke {f} {argument}\n{process} {outcome} {f} {element}\n")
        });
        let text = lines.collect::<Vec<_>>().concat() + EMPTY;
        let is_invalid = check(CHECKER, &text).valid == Validity::Invalid;
        prop_assert_eq!(is_invalid, !can_be_empty(&operations, first_final), "{}", text);
    }
}

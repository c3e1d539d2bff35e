//! Tests the checker of ring lookups with hand-written histories, and against a literal implementation of its
//! definition.

use std::collections::BTreeSet;
use std::fmt::Write;

use proptest::prelude::*;
use rashomon_checkers::coordination::lookups::LookupAgreement;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{Validity, Verdict};

use crate::cases::cases;
use crate::verdicts::assert_is_valid;

/// A lookup by the process of a node. Takes the request value, the key, the owner and the answering node, the
/// last three with their positions.
fn lookup(value: &str, (key, position): (&str, u64), owner: (u8, u64), asked: (u8, u64)) -> String {
    let ((owner, at), (node, place)) = (owner, asked);
    format!(
        "{node} invoke lookup {value} key={key} node=n{node}\n\
         {node} ok lookup {{\"position\":{position},\"owner\":[\"n{owner}\",{at}],\"asked\":[\"n{node}\",{place}]}} \
         key={key} node=n{node}\n"
    )
}

const FINAL: &str = "\"final\"";

fn check(text: &str) -> Verdict {
    LookupAgreement.check(&history(text), &Budget::unlimited())
}

/// The names and reasons of the anomalies.
fn anomalies(text: &str) -> Vec<(String, String)> {
    check(text).anomalies.into_iter().map(|anomaly| (anomaly.name, anomaly.because)).collect()
}

fn anomaly(name: &str, because: &str) -> (String, String) {
    (name.to_owned(), because.to_owned())
}

#[test]
fn every_node_names_the_first_one_at_or_after_the_key() {
    let key = ("x", 15);
    let text = lookup(FINAL, key, (2, 20), (1, 10)) + &lookup(FINAL, key, (2, 20), (2, 20));
    assert_is_valid(&check(&text));
    let at_node = ("x", 20);
    assert_is_valid(&check(
        &(lookup(FINAL, at_node, (2, 20), (1, 10)) + &lookup(FINAL, at_node, (2, 20), (2, 20))),
    ));
    let after_the_last = ("x", 25);
    let text =
        lookup(FINAL, after_the_last, (1, 10), (1, 10)) + &lookup(FINAL, after_the_last, (1, 10), (2, 20));
    assert_is_valid(&check(&text));
}

#[test]
fn all_nodes_agree_on_the_wrong_owner() {
    let text = lookup(FINAL, ("x", 5), (2, 20), (1, 10)) + &lookup(FINAL, ("x", 5), (2, 20), (2, 20));
    let because = |node, op| {
        format!("n{node} named n2 as the owner of key x (op {op}), but n1 lies between the key and n2")
    };
    assert_eq!(
        anomalies(&text),
        [anomaly("wrong-owner", &because(1, 0)), anomaly("wrong-owner", &because(2, 2))]
    );
}

#[test]
fn two_nodes_name_different_owners() {
    // n3 owns the key, but answers nothing in the end.
    let text = lookup(FINAL, ("x", 5), (3, 7), (1, 10))
        + &lookup(FINAL, ("x", 5), (1, 10), (2, 20))
        + "3 invoke lookup \"final\" key=x node=n3\n";
    let because = "n1 named n3 as the owner of key x (op 0), but n2 named n1 as the owner of key x (op 2)";
    assert_eq!(anomalies(&text), [anomaly("divergent-lookups", because)]);
}

#[test]
fn an_owner_that_is_no_node() {
    let text = lookup(FINAL, ("x", 5), (9, 7), (1, 10));
    let because = "n1 named n9 as the owner of key x (op 0), which is none of the nodes";
    assert_eq!(anomalies(&text), [anomaly("unknown-owner", because)]);
}

#[test]
fn a_position_that_moves() {
    let text = lookup("null", ("x", 5), (1, 10), (1, 10)) + &lookup(FINAL, ("x", 6), (1, 10), (1, 10));
    assert_eq!(anomalies(&text), [anomaly("moved-position", "key x is at 5 (op 0) and at 6 (op 2)")]);
    let text = lookup("null", ("x", 5), (1, 10), (2, 20)) + &lookup(FINAL, ("x", 5), (1, 11), (1, 11));
    let found = anomalies(&text);
    assert_eq!(found[0], anomaly("moved-position", "node n1 is at 10 (op 0) and at 11 (op 2)"));
}

#[test]
fn lookups_during_changes_may_name_any_node() {
    let text = lookup("null", ("x", 5), (2, 20), (2, 20)) + &lookup(FINAL, ("x", 5), (1, 10), (1, 10));
    assert_is_valid(&check(&text));
}

#[test]
fn a_history_without_final_lookups_is_unknown() {
    for text in ["", "0 invoke lookup \"final\" key=x\n0 fail lookup \"final\" key=x"] {
        assert_eq!(check(text).valid, Validity::Unknown, "{text}");
    }
    assert_eq!(check(&lookup("null", ("x", 5), (2, 20), (2, 20))).valid, Validity::Unknown);
    let wrong = |text| check(text).summary;
    assert_eq!(wrong("0 invoke read\n0 ok read 1"), "op 0: a ring of nodes has no operation `read`");
    assert_eq!(wrong("0 invoke lookup\n0 ok lookup 1"), "op 1: a lookup does not return 1");
}

/// The size of the circle, small enough to walk around it.
const CIRCLE: u64 = 12;

/// The owner of a position: the first node that a walk from there meets.
fn owner(nodes: &[u64], position: u64) -> usize {
    let mut at = position;
    loop {
        if let Some(node) = nodes.iter().position(|node| *node == at) {
            return node;
        }
        at = (at + 1) % CIRCLE;
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn the_anomalies_are_what_a_walk_around_the_circle_finds(
        nodes in prop::collection::btree_set(0..CIRCLE, 1..6),
        lookups in prop::collection::vec((0..CIRCLE, 0..6_usize, 0..4_u8, 0..6_usize, any::<bool>()), 1..12),
    ) {
        let nodes: Vec<u64> = nodes.into_iter().collect();
        let mut text = String::new();
        let mut expected = BTreeSet::new();
        let mut finals: Vec<(u64, usize)> = Vec::new();
        // Each node answers at least once in the end, and is right.
        let all = nodes.iter().enumerate().map(|(node, position)| (*position, node, 1, 0, true));
        for (position, asked, luck, other, is_final) in all.chain(lookups) {
            let right = owner(&nodes, position);
            let named = if luck == 0 { other % nodes.len() } else { right };
            let asked = asked % nodes.len();
            let place = |node: usize| (node as u8, nodes[node]);
            let value = if is_final { FINAL } else { "null" };
            let key = format!("k{position}");
            write!(text, "{}", lookup(value, (&key, position), place(named), place(asked))).unwrap();
            if is_final {
                if named != right {
                    expected.insert("wrong-owner".to_owned());
                }
                if finals.iter().any(|(key, owner)| *key == position && *owner != named) {
                    expected.insert("divergent-lookups".to_owned());
                }
                finals.push((position, named));
            }
        }
        let verdict = check(&text);
        let found: BTreeSet<String> = verdict.anomalies.iter().map(|anomaly| anomaly.name.clone()).collect();
        prop_assert_eq!(&found, &expected, "{}", text);
        prop_assert_eq!(verdict.valid == Validity::Valid, expected.is_empty());
    }
}

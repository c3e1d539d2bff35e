//! Hand-written histories for `effects`: for each anomaly one that has it, and a similar one that does not.

use rashomon_core::{Class, Op, Validity};
use serde_json::{Value, json};

use crate::corruption::Edit::{Accept, Decrement, Erase, Increment, Invent, Refuse, Remove, Replace, Swap};
use crate::corruption::{Change, assert_catches_corruption, harmless, recording};
use crate::verdicts::{assert_anomaly, assert_respects_budget, assert_unknown, check};

/// The two events of an operation. Its process is `P`, until [`text`] numbers it.
pub(crate) fn op(f: &str, asked: &Value, end: &str, reply: &Value, node: &str) -> String {
    format!("P invoke {f} {asked} node={node}\nP {end} {f} {reply} node={node}\n")
}

pub(crate) fn text(ops: &[String]) -> String {
    ops.iter().enumerate().map(|(process, op)| op.replace('P', &process.to_string())).collect()
}

/// Call 1 through a balancer. If it succeeds, the backend `a` has answered.
pub(crate) fn call(end: &str, idempotent: bool) -> String {
    let asked = json!({"id": 1, "idempotent": idempotent, "steps": [["any", 0]]});
    op("call", &asked, end, &json!({"id": 1, "backend": "a"}), "n1")
}

/// Saga 1, with steps at `a`, `b` and `a`.
pub(crate) fn saga(end: &str) -> String {
    op("call", &json!({"id": 1, "steps": [["a", 0], ["b", 0], ["a", 0]]}), end, &json!({"id": 1}), "n1")
}

pub(crate) fn outcome(state: &str) -> String {
    op("outcome", &json!({"id": 1}), "ok", &json!({"state": state}), "n1")
}

/// A ledger read with entries of call 1. The entry 2 is the call's second step, and -2 is that step's undo.
pub(crate) fn read(backend: &str, entries: &[i32]) -> String {
    let entry = |step: &i32| json!([1, step.abs() - 1, if *step > 0 { "do" } else { "undo" }, 0]);
    op(
        "ledger",
        &json!({"from": 0}),
        "ok",
        &json!({"entries": entries.iter().map(entry).collect::<Value>()}),
        backend,
    )
}

pub(crate) fn marked(mark: &str, op: &str) -> String {
    op.replacen('{', &format!(r#"{{"{mark}":true,"#), 1)
}

fn configure(backend: &str, weight: u64, end: &str, sharing: &str) -> String {
    op("configure", &json!({"backend": backend, "weight": weight}), end, &json!({"sharing": sharing}), "n1")
}

/// Configures the weights of the backends `a` and `b`, then sends each its number of closing calls.
pub(crate) fn shares(sharing: &str, weights: [u64; 2], calls: [usize; 2]) -> Vec<String> {
    let mut ops = vec![configure("a", weights[0], "ok", sharing), configure("b", weights[1], "ok", sharing)];
    for id in 0..calls[0] + calls[1] {
        let reply = json!({"id": id, "backend": if id < calls[0] { "a" } else { "b" }});
        ops.push(op("call", &json!({"id": id, "steps": [["any", 0]], "closing": true}), "ok", &reply, "n1"));
    }
    ops
}

/// The names of the anomalies, or else the verdict.
pub(crate) fn found(ops: &[String]) -> String {
    let verdict = check("effects", &text(ops));
    let mut names: Vec<&str> = verdict.anomalies.iter().map(|anomaly| anomaly.name.as_str()).collect();
    names.dedup();
    let is_progress = names.first().is_some_and(|name| ["stuck", "dropped", "skew"].contains(name));
    assert_eq!(verdict.class == Class::Liveness, is_progress);
    if names.is_empty() { verdict.valid.to_string() } else { names.join(" ") }
}

#[test]
fn an_answered_call_is_in_the_ledger_and_stays() {
    assert_eq!(found(&[read("a", &[]), call("ok", false), read("a", &[1])]), "valid");
    let verdict = check("effects", &text(&[call("ok", false), read("b", &[1]), read("a", &[])]));
    assert_anomaly(
        &verdict,
        "lost",
        &[0, 1, 4, 5],
        "a answered call 1, and a later read of its ledger lacks it",
    );
    assert_eq!(found(&[call("info", false), read("a", &[]), read("a", &[1])]), "valid");
    assert_eq!(found(&[call("info", false), read("a", &[1]), read("a", &[])]), "lost");
    assert_eq!(found(&[saga("ok"), read("a", &[1]), read("a", &[3])]), "lost");
}

#[test]
fn only_a_later_read_up_to_the_end_proves_a_loss() {
    let concurrent = call("ok", false).replacen('\n', &format!("\n{}", read("a", &[]).replace('P', "9")), 1);
    assert_eq!(found(&[concurrent, read("a", &[1])]), "valid");
    assert_eq!(found(&[call("ok", false), read("a", &[]).replace(":0", ":1")]), "unknown");
    let other = call("ok", false).replace(":1", ":2");
    assert_eq!(found(&[call("ok", true), other.clone(), read("a", &[1; 500])]), "unknown");
    assert_eq!(found(&[call("ok", true), other, read("a", &[1; 499])]), "lost");
}

#[test]
fn only_an_idempotent_call_may_run_twice() {
    assert_eq!(found(&[call("ok", true), read("b", &[1]), read("a", &[1])]), "valid");
    assert_eq!(found(&[call("ok", false), read("b", &[1]), read("a", &[1])]), "duplicate");
}

#[test]
fn an_entry_needs_a_call_that_was_not_refused() {
    assert_eq!(found(&[call("info", false), read("a", &[1])]), "valid");
    assert_eq!(found(&[call("fail", false), read("a", &[1])]), "phantom");
    assert_eq!(found(&[read("a", &[1]), call("info", false)]), "phantom");
    assert_eq!(found(&[call("info", false).replace(",0]", ",5]"), read("a", &[1])]), "phantom");
    assert_eq!(found(&[saga("ok"), read("b", &[1])]), "phantom");
}

#[test]
fn a_reply_belongs_to_its_call() {
    assert_eq!(found(&[call("ok", false).replacen(":1", ":2", 1), read("a", &[])]), "crossed");
}

#[test]
fn closing_calls_succeed() {
    assert_eq!(found(&[marked("closing", &call("ok", false)), read("a", &[1])]), "valid");
    assert_eq!(found(&[marked("closing", &call("info", false)), read("a", &[1])]), "dropped");
    assert_eq!(found(&[marked("closing", &saga("ok")), outcome("compensated")]), "dropped");
}

#[test]
fn shares_follow_the_weights_as_closely_as_promised() {
    for (sharing, weights, calls, is_skewed) in [
        ("rotation", [3, 1], [74, 26], false),
        ("rotation", [3, 1], [73, 27], true),
        ("rotation", [30, 10], [70, 10], false),
        ("rotation", [30, 10], [71, 9], true),
        ("random", [3, 1], [55, 45], false),
        ("random", [3, 1], [40, 60], true),
        ("other", [3, 1], [0, 100], false),
    ] {
        assert_eq!(found(&shares(sharing, weights, calls)) == "skew", is_skewed, "{sharing} {calls:?}");
    }
}

#[test]
fn a_weight_in_doubt_is_not_checked_until_a_closing_request_sets_it() {
    let mut ops = shares("rotation", [1, 1], [20, 0]);
    ops.insert(0, configure("b", 0, "info", "rotation"));
    assert_eq!(found(&ops), "unknown");
    ops[2] = marked("closing", &ops[2]);
    assert_eq!(found(&ops), "skew");
}

#[test]
fn a_drained_backend_gets_no_call() {
    let after = |change: &[String], end| {
        found(&[&[configure("a", 0, "ok", "other")], change, &[call(end, false), read("a", &[1])]].concat())
    };
    for end in ["ok", "info"] {
        assert_eq!(after(&[], end), "drained");
        assert_eq!(after(&[configure("a", 1, "fail", "other")], end), "drained");
        assert_eq!(
            after(&[configure("a", 1, "info", "other"), configure("a", 0, "ok", "other")], end),
            "valid"
        );
    }
    let elsewhere = configure("a", 0, "ok", "other").replace("n1", "n2");
    assert_eq!(found(&[elsewhere, call("ok", false), read("a", &[1])]), "valid");
    let meanwhile = format!("\n{}", configure("a", 0, "ok", "other").replace('P', "9"));
    assert_eq!(found(&[call("ok", false).replacen('\n', &meanwhile, 1), read("a", &[1])]), "valid");
}

#[test]
fn a_saga_has_a_call_and_only_moves_forward() {
    let ended =
        |ops: &[String]| found(&[ops, &[outcome("committed"), read("a", &[1, 3]), read("b", &[2])]].concat());
    assert_eq!(ended(&[outcome("unknown"), saga("info"), outcome("unknown"), outcome("running")]), "valid");
    assert_eq!(ended(&[outcome("running"), saga("ok")]), "phantom");
    assert_eq!(ended(&[saga("info"), outcome("running"), outcome("unknown")]), "lost");
    assert_eq!(ended(&[saga("ok"), outcome("committed"), outcome("running")]), "changed");
    assert_eq!(found(&[saga("fail"), outcome("compensated")]), "phantom");
    let other = |end| marked("closing", &saga(end).replacen(",0]", ",5]", 1));
    assert_eq!(ended(&[saga("ok"), saga("ok"), other("fail")]), "valid");
    assert_eq!(ended(&[saga("ok"), other("ok")]), "reused");
    assert_eq!(ended(&[saga("ok"), marked("closing", &saga("fail"))]), "dropped");
    assert_eq!(ended(&[other("fail"), saga("ok")]), "dropped");
}

#[test]
fn the_ledgers_show_which_request_has_begun_a_saga() {
    let with = |amount: &str| saga("info").replacen(",0]", amount, 1);
    let ended =
        |second, a| found(&[with(",5]"), with(second), outcome("committed"), read("a", a), read("b", &[2])]);
    assert_eq!(ended(",0]", &[1, 3]), "valid");
    assert_eq!(ended(",0]", &[1]), "partial");
    assert!(ended(",6]", &[1, 3]).starts_with("phantom"));
}

#[test]
fn a_balancer_keeps_its_promise() {
    let mut ops = shares("rotation", [1, 1], [20, 0]);
    ops.insert(2, configure("a", 1, "ok", "other"));
    assert_eq!(found(&ops), "changed skew");
}

#[test]
fn the_ledgers_have_one_order_in_time() {
    let ledger = |backend, from: usize, entries: &[(u64, u64)]| {
        let entries: Value = entries.iter().map(|(id, step)| json!([id, step, "do", 0])).collect();
        op("ledger", &json!({"from": from}), "ok", &json!({"entries": entries}), backend)
    };
    let calls = |first| {
        found(&[call(first, false), call("ok", false).replace(":1", ":2"), ledger("a", 0, &[(2, 0), (1, 0)])])
    };
    assert_eq!([calls("ok"), calls("info")], ["misordered", "valid"]);
    assert_eq!(found(&[call("ok", false), read("a", &[1]), ledger("a", 5, &[(7, 0)])]), "phantom");
    let back = op("call", &json!({"id": 2, "steps": [["b", 0], ["a", 0]]}), "ok", &json!({"id": 2}), "n1");
    let sagas = |b| found(&[saga("ok"), back.clone(), ledger("a", 0, &[(2, 1), (1, 0)]), ledger("b", 0, b)]);
    assert_eq!([sagas(&[(1, 1), (2, 0)]), sagas(&[(2, 0), (1, 1)])], ["misordered", "unknown"]);
}

#[test]
fn the_entries_of_a_saga_match_its_outcome() {
    let ended =
        |state, a: &[i32], b: &[i32]| found(&[saga("ok"), outcome(state), read("a", a), read("b", b)]);
    assert_eq!(ended("committed", &[1, 3], &[2]), "valid");
    assert_eq!(ended("committed", &[1], &[2]), "partial");
    assert_eq!(ended("committed", &[1, 3, -3], &[2]), "partial");
    assert_eq!(ended("compensated", &[1, -1], &[2, -2]), "valid");
    assert_eq!(ended("compensated", &[1], &[2, -2]), "partial");
    assert_eq!(ended("running", &[1], &[2, -2]), "unknown");
    assert_eq!(ended("unknown", &[], &[]), "lost");
    assert_eq!(
        found(&[saga("info"), outcome("unknown"), outcome("committed"), outcome("compensated")]),
        "partial"
    );
}

#[test]
fn a_step_follows_its_predecessor() {
    assert_eq!(found(&[saga("ok"), read("a", &[]), read("b", &[2])]), "unknown");
    let verdict = check("effects", &text(&[saga("ok"), read("b", &[2]), read("a", &[])]));
    assert_anomaly(&verdict, "misordered", &[0, 1, 2, 3, 4, 5], "step 1 of saga 1 was applied before step 0");
}

#[test]
fn a_saga_ends() {
    assert_eq!(found(&[saga("ok"), marked("overdue", &outcome("running"))]), "stuck");
    assert_eq!(
        found(&[saga("ok"), marked("overdue", &outcome("compensated")), read("a", &[1, -1]), read("b", &[])]),
        "valid"
    );
}

#[test]
fn bad_values_and_small_budgets_give_no_verdict() {
    for f in ["call", "ledger", "outcome", "configure", "other"] {
        for value in
            [json!(null), json!([1]), json!({"id": 1, "steps": [3], "from": u64::MAX, "closing": true})]
        {
            assert_eq!(check("effects", &text(&[op(f, &value, "ok", &value, "a")])).valid, Validity::Unknown);
        }
    }
    assert_unknown("effects", &text(&[call("ok", false), call("ok", false)]), "two calls have the id 1");
    assert_respects_budget("effects", &text(&[call("ok", false), read("a", &[1])]));
}

/// Whether a `configure` replaces another weight, and is the last one before a whole rotation of closing
/// calls.
fn changes_shares(change: &Change<'_>) -> bool {
    let Op { index, node, value, .. } = change.invoke;
    let of_balancer = |f| change.others(f).map(|(pair, _)| pair.invoke).filter(|other| other.node == *node);
    let same = || of_balancer("configure").filter(|other| other.value["backend"] == value["backend"]);
    let next = same().find(|other| other.index > *index).map_or(u64::MAX, |next| next.index);
    same()
        .filter(|other| other.index < *index)
        .last()
        .is_some_and(|last| last.value["weight"] != value["weight"])
        && of_balancer("call")
            .filter(|call| call.value["closing"] == true && (*index..next).contains(&call.index))
            .count()
            >= 8
}

/// Whether a reply before this event says that the call of an entry is complete.
fn is_confirmed(change: &Change<'_>, entry: &Value, before: u64) -> bool {
    change.others("call").chain(change.others("outcome")).any(|(pair, reply)| {
        let is_complete =
            reply["backend"].is_string() || reply["state"] == "committed" || reply["state"] == "compensated";
        pair.invoke.value["id"] == entry[0] && is_complete && pair.completion.unwrap().index < before
    })
}

fn is_order_open(change: &Change<'_>) -> bool {
    let (first, second) = (change.old(), &change.new);
    let call =
        change.history.pairs().find(|pair| pair.invoke.f == "call" && pair.invoke.value["id"] == second[0]);
    first[0] != second[0]
        && !is_confirmed(change, first, call.unwrap().invoke.index)
        && !change.others("ledger").any(|(_, page)| page["entries"].as_array().unwrap().contains(first))
}

fn ends_as(change: &Change<'_>, state: &Value) -> bool {
    let mut answers =
        change.others("outcome").filter(|(pair, _)| pair.invoke.value["id"] == change.invoke.value["id"]);
    state != "running" && state != "unknown" && answers.any(|(_, answer)| answer["state"] == *state)
}

#[test]
fn corrupted_histories_are_not_valid() {
    let harmless = [
        harmless("ledger", &[Refuse], "a read may fail"),
        harmless("outcome", &[Refuse], "a read may fail"),
        harmless(
            "ledger/from",
            &[Increment, Decrement, Invent, Erase],
            "the client has copied it from its request",
        ),
        harmless(
            "configure/weight",
            &[Increment, Decrement, Invent, Erase],
            "the client has copied it from its request",
        ),
        harmless("configure/backend", &[Replace, Invent, Erase], "the client has copied it from its request"),
        harmless("configure", &[Refuse], "less than a rotation of closing calls depends on it")
            .when(|change| !changes_shares(change)),
        harmless("ledger/entries/*", &[Swap], "only this read shows the order of two concurrent calls")
            .when(is_order_open),
        harmless(
            "ledger/entries/*",
            &[Remove],
            "the read may come before the last entry, which is not confirmed yet",
        )
        .when(|change| {
            change.at(1).as_array().unwrap().last() == Some(change.old())
                && !is_confirmed(change, change.old(), change.invoke.index)
        }),
        harmless("outcome", &[Accept], "the saga ends in this way")
            .when(|change| ends_as(change, &change.new["state"])),
        harmless("outcome/state", &[Replace], "the saga may end sooner or later, in the same way").when(
            |change| {
                change.old() == "running" && ends_as(change, &change.new)
                    || change.new == "running" && ends_as(change, change.old())
            },
        ),
    ];
    assert_catches_corruption("effects", &["load-balancer", "saga"].map(recording), &harmless);
}

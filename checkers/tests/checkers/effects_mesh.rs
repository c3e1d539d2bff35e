//! Hand-written histories of a service mesh for `effects`: for each anomaly one that has it, and a similar
//! one that does not. The callers are `x` and `y`, the stable instances `a` and `b`, and the canary is `c`.

use serde_json::{Value, json};

use crate::effects::{found, marked, op, read, text};
use crate::verdicts::{assert_anomaly, assert_unknown, check};

fn apply(revision: u64, percent: u64, denied: &[&str], end: &str) -> String {
    let rules = json!({
        "revision": revision, "stable": ["a", "b"], "canary": ["c"], "percent": percent, "denied": denied,
    });
    op("apply", &rules, end, &rules, "n1")
}

fn rollout(revision: u64, applied: u64) -> String {
    op("rollout", &json!({}), "ok", &json!({"revision": revision, "applied": applied}), "n1")
}

/// A revision that is stored, and then reported as applied.
fn applied(revision: u64, percent: u64, denied: &[&str]) -> String {
    apply(revision, percent, denied, "ok") + &rollout(revision, revision)
}

fn call(id: usize, caller: &str, end: &str, reply: &Value) -> String {
    op("call", &json!({"id": id, "steps": [["any", 0]]}), end, reply, caller)
}

/// Call 1, which the backend answers and shows in its ledger.
fn served(caller: &str, backend: &str) -> String {
    call(1, caller, "ok", &json!({"id": 1, "backend": backend})) + &read(backend, &[1])
}

fn refused(caller: &str, reason: &str) -> String {
    call(2, caller, "ok", &json!({"id": 2, "refused": reason}))
}

/// Lets `inner` happen while the first operation of `outer` is open.
fn during(outer: &str, inner: &str) -> String {
    outer.replacen('\n', &format!("\n{}", inner.replace('P', "99")), 1)
}

#[test]
fn a_denied_caller_is_refused_and_its_call_has_no_effect() {
    let rules = || applied(1, 0, &["x"]);
    assert_eq!(found(&[rules(), refused("x", "denied"), served("y", "a")]), "valid");
    let verdict = check("effects", &text(&[rules(), served("x", "a")]));
    let because = "call 1 of x reached a; neither the applied revision 1 nor a later one allows that";
    assert_anomaly(&verdict, "unauthorized", &[0, 1, 2, 3, 4, 5], because);

    assert_eq!(found(&[rules(), call(1, "x", "info", &Value::Null), read("a", &[1])]), "unauthorized");
    let denied = call(1, "x", "ok", &json!({"id": 1, "refused": "denied"}));
    assert_eq!(found(&[rules(), denied, read("a", &[1])]), "phantom");
}

#[test]
fn an_allowed_caller_is_not_denied_and_always_has_a_route() {
    assert_eq!(found(&[applied(1, 0, &["x"]), refused("y", "denied")]), "blocked");
    assert_eq!(found(&[applied(1, 0, &["x"]), applied(2, 0, &[]), refused("x", "denied")]), "blocked");
    assert_eq!(found(&[applied(1, 0, &[]), apply(2, 100, &[], "ok"), refused("x", "no-route")]), "unrouted");
    assert_eq!(found(&[refused("x", "no-route"), applied(1, 0, &[]), served("x", "a")]), "valid");
}

#[test]
fn only_the_instances_of_a_version_with_a_share_get_calls() {
    for (percent, backend, expected) in [
        (0, "b", "valid"),
        (0, "c", "misrouted"),
        (1, "c", "valid"),
        (100, "a", "misrouted"),
        (50, "removed", "misrouted"),
    ] {
        assert_eq!(found(&[applied(1, percent, &[]), served("x", backend)]), expected);
    }
    // The first attempt of an idempotent call is only in a ledger.
    let retried = marked("idempotent", &served("x", "a"));
    assert_eq!(found(&[applied(1, 0, &[]), retried.clone(), read("b", &[1])]), "valid");
    assert_eq!(found(&[applied(1, 0, &[]), retried, read("c", &[1])]), "misrouted");
}

#[test]
fn old_rules_hold_until_new_ones_are_reported_as_applied() {
    let (old, new) = (|| applied(1, 0, &[]), || apply(2, 100, &[], "ok"));
    for backend in ["a", "c"] {
        assert_eq!(found(&[old(), new(), rollout(2, 1), served("x", backend)]), "valid");
        assert_eq!(found(&[old(), new(), during(&served("x", backend), &rollout(2, 2))]), "valid");
        assert_eq!(found(&[old(), during(&served("x", backend), &new())]), "valid");
    }
    assert_eq!(found(&[old(), new(), rollout(2, 2), served("x", "a")]), "misrouted");
    // A restarted control plane need not know what is applied, but the rules still hold.
    assert_eq!(found(&[old(), new(), rollout(2, 2), rollout(2, 0), served("x", "a")]), "misrouted");
}

#[test]
fn new_rules_can_hold_once_they_are_sent_unless_they_are_refused() {
    let old = || applied(1, 0, &[]);
    assert_eq!(found(&[old(), apply(2, 100, &[], "info"), served("x", "c")]), "valid");
    assert_eq!(found(&[old(), apply(2, 100, &[], "fail"), served("x", "c")]), "misrouted");
    assert_eq!(found(&[old(), served("x", "c"), apply(2, 100, &[], "ok")]), "misrouted");
    assert_eq!(
        found(&[old(), apply(2, 100, &[], "info"), applied(3, 0, &[]), served("x", "c")]),
        "misrouted"
    );
    // The route may be new while the authorization is still old.
    assert_eq!(found(&[old(), apply(2, 100, &["x"], "ok"), served("x", "c")]), "valid");
}

#[test]
fn the_control_plane_keeps_its_revisions_and_invents_none() {
    let with = |ops: String| found(&[applied(1, 0, &[]), served("x", "a"), ops]);
    assert_eq!(with(apply(2, 0, &[], "info") + &rollout(1, 1) + &rollout(2, 0)), "valid");
    assert_eq!(with(apply(2, 0, &[], "ok") + &rollout(1, 1)), "lost");
    assert_eq!(with(apply(2, 0, &[], "info") + &rollout(2, 2) + &rollout(1, 1)), "lost");
    assert_eq!(with(apply(2, 0, &[], "fail") + &rollout(2, 1)), "phantom");
    assert_eq!(with(rollout(2, 2) + &apply(2, 0, &[], "ok")), "phantom");
}

#[test]
fn without_faults_a_revision_is_accepted_and_applied() {
    let with = |ops: String| found(&[applied(1, 0, &[]), served("x", "a"), ops]);
    let overdue = |poll: &str| apply(2, 0, &[], "ok") + &poll.replacen("{}", r#"{"overdue":true}"#, 1);
    assert_eq!(with(overdue(&rollout(2, 2))), "valid");
    assert_eq!(with(overdue(&rollout(2, 1))), "stuck");
    assert_eq!(with(overdue(&rollout(2, 2).replace(" ok ", " fail "))), "stuck");
    assert_eq!(with(marked("closing", &apply(2, 0, &[], "fail"))), "dropped");
}

#[test]
fn closing_calls_follow_the_split_and_reach_every_instance() {
    let with = |percent, calls: [usize; 3]| {
        let (mut ops, mut ids) = (vec![applied(1, percent, &[])], 0..);
        for (backend, calls) in ["a", "b", "c"].into_iter().zip(calls) {
            let mut entries = Vec::new();
            for id in ids.by_ref().take(calls) {
                ops.push(marked("closing", &call(id, "x", "ok", &json!({"id": id, "backend": backend}))));
                entries.push(json!([id, 0, "do", 0]));
            }
            ops.push(op("ledger", &json!({"from": 0}), "ok", &json!({"entries": entries}), backend));
        }
        found(&ops)
    };
    assert_eq!(with(10, [30, 35, 15]), "valid");
    assert_eq!(with(10, [20, 20, 40]), "skew");
    assert_eq!(with(50, [50, 2, 52]), "valid");
    assert_eq!(with(50, [52, 0, 52]), "skew");
    assert_eq!(with(50, [5, 0, 5]), "valid");
}

#[test]
fn a_history_without_an_applied_revision_proves_nothing() {
    let history = text(&[apply(1, 0, &[], "ok"), rollout(1, 0), served("x", "a")]);
    assert_unknown("effects", &history, "no call followed a revision that was applied");
}

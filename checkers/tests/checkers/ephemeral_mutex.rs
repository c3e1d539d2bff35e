//! Locks that end with their node or their lease: hand-written histories, and an oracle that tries every
//! order.

use std::time::Duration;

use proptest::prelude::*;
use rashomon_checkers::coordination::ephemeral_mutex::Expiring;
use rashomon_checkers::registry::find;
use rashomon_checkers::{Budget, Checker, History, Kind, Op, Pair, Process, Validity, Value};

use crate::histories::cases;

const PLAIN: Expiring = Expiring { name: "plain", has_tokens: false, ends_with_node: true, lease: None };
const FENCED: Expiring = Expiring { has_tokens: true, ..PLAIN };

/// A history with one event in each second.
fn timed(ops: impl IntoIterator<Item = Op>) -> History {
    let at = |(op, second)| Op { time: Duration::from_secs(second).into(), ..op };
    History::new(ops.into_iter().zip(0..).map(at).collect()).unwrap()
}

fn fault(f: &str, targets: &str) -> Op {
    Op::new(Process::Nemesis, Kind::Info, f, targets.into())
}

/// An event of a client that uses the node with its own number.
fn event(client: u64, kind: Kind, f: &str, value: Value) -> Op {
    Op { node: Some(format!("n{client}")), ..Op::new(Process::Client(client), kind, f, value) }
}

/// Returns the name of the anomaly, or else the validity. A step is `FAULT TARGETS`, a whole operation
/// `CLIENT F [TOKEN]`, or an event `CLIENT invoke|ok F`.
fn check(checker: &dyn Checker, steps: &str) -> String {
    let events = steps.split("; ").flat_map(|step| {
        let (first, rest) = step.split_once(' ').unwrap();
        let Ok(client) = first.parse() else { return vec![fault(first, rest); 2] };
        match rest.split_once(' ').unwrap_or((rest, "null")) {
            ("invoke", f) => vec![event(client, Kind::Invoke, f, Value::Null)],
            ("ok", f) => vec![event(client, Kind::Ok, f, Value::Null)],
            (f, token) => vec![
                event(client, Kind::Invoke, f, Value::Null),
                event(client, Kind::Ok, f, token.parse().unwrap()),
            ],
        }
    });
    let verdict = checker.check(&timed(events), &Budget::unlimited());
    verdict.anomalies.first().map_or_else(|| verdict.valid.to_string(), |anomaly| anomaly.name.clone())
}

#[test]
fn a_node_may_die_at_any_moment_of_the_injection() {
    let acquire = |client| [Kind::Invoke, Kind::Ok].map(|kind| event(client, kind, "acquire", Value::Null));
    let kill = [fault("start-kill", "n1")];
    let history = History::new([&kill[..], &acquire(1), &acquire(2), &kill].concat()).unwrap();
    assert_eq!(PLAIN.check(&history, &Budget::unlimited()).valid, Validity::Valid);
}

#[test]
fn a_lock_may_end_with_its_node() {
    for steps in [
        "1 acquire; start-kill n1; 2 acquire",
        "1 acquire; start-power-off n3 n1 at fsync of lock; 2 acquire",
        "1 acquire; start-restart n1; 2 acquire; 1 release; 2 release",
        "1 acquire; 2 invoke acquire; start-kill n1; 2 ok acquire",
        "1 invoke acquire; start-kill n1; 2 acquire; 1 ok acquire",
        "start-stop n1; 1 acquire; stop-stop n1; 2 acquire",
        "start-rolling-restart n1 n3; 1 acquire; 2 acquire",
        "1 acquire; start-reboot n1; 2 acquire",
    ] {
        assert_eq!(check(&PLAIN, steps), "valid", "{steps}");
    }
}

#[test]
fn a_fault_explains_no_other_second_holder() {
    for steps in [
        "1 acquire; 2 acquire; start-kill n1 n2",
        "1 acquire; start-kill n3 n11; 2 acquire",
        "1 acquire; start-kill n3 at a message to n1; 2 acquire",
        "1 acquire; start-pause n1; start-isolate n1; 2 acquire",
        "start-restart n1; 1 acquire; 2 acquire",
        "start-kill n1; 1 invoke acquire; stop-kill n1; 1 ok acquire; 2 acquire",
        "start-stop n1; stop-stop n1; 1 acquire; 2 acquire",
        "1 acquire; start-kill n1; 2 acquire; 3 acquire",
        "1 acquire; start-restart n1; 2 acquire; 1 release; 3 acquire",
    ] {
        assert_eq!(check(&PLAIN, steps), "two-holders", "{steps}");
    }
}

#[test]
fn tokens_increase_after_a_crash() {
    assert_eq!(check(&FENCED, "1 acquire 0; start-kill n1; 2 acquire 1"), "valid");
    assert_eq!(check(&FENCED, "1 acquire 1; start-kill n1; 2 acquire 1"), "nonlinearizable");
}

#[test]
fn a_lease_counts_from_the_invocation_of_its_acquire() {
    for (name, seconds, steps, expected) in [
        ("linearizable-mutex", 3, "1 acquire; 2 acquire", "valid"),
        ("linearizable-mutex", 4, "1 acquire; 2 acquire", "two-holders"),
        (
            "linearizable-mutex",
            5,
            "1 acquire; 3 invoke acquire; 2 invoke acquire; 1 release; 2 ok acquire",
            "valid",
        ),
        ("linearizable-mutex", 9, "1 acquire; start-kill n1; 2 acquire", "two-holders"),
        ("ephemeral-mutex", 9, "1 acquire; start-kill n1; 2 acquire", "valid"),
        ("ephemeral-mutex", 3, "1 acquire; 2 acquire", "valid"),
        // The late release of the first holder does not end the second lease.
        (
            "linearizable-mutex",
            7,
            "1 acquire; start-pause n1; stop-pause n1; 2 acquire; 1 release; 3 acquire",
            "two-holders",
        ),
        ("linearizable-fenced-mutex", 3, "1 acquire 1; 2 acquire 2", "valid"),
        ("linearizable-fenced-mutex", 3, "1 acquire 1; 2 acquire 1", "nonlinearizable"),
    ] {
        let checker = find(name).unwrap().checker_with_lease(None, Some(Duration::from_secs(seconds)));
        assert_eq!(check(checker.as_ref(), steps), expected, "{name}, {seconds} s: {steps}");
    }
}

#[test]
fn a_kill_without_targets_is_unknown() {
    assert_eq!(check(&PLAIN, "1 acquire; start-kill primaries; 2 acquire"), "unknown");
}

/// A history of three clients that acquire and release in turn. Each choice is the next event of a client,
/// or a restart of its node.
fn random_history(choices: &[(usize, u8)]) -> History {
    let mut ops = Vec::new();
    // The process of each client, its next operation, and whether that is open.
    let mut clients = [1, 2, 3].map(|process| (process, "acquire", false));
    for &(client, choice) in choices {
        let (process, f, is_open) = clients[client];
        let node = format!("n{}", client + 1);
        let (kind, next) = match choice {
            0 | 1 => {
                ops.extend([fault("start-restart", &node), fault("start-restart", &node)]);
                continue;
            }
            _ if !is_open => (Kind::Invoke, (process, f, true)),
            2 => (Kind::Fail, (process, "acquire", false)),
            3 => (Kind::Info, (process + 3, "acquire", false)),
            _ => (Kind::Ok, (process, if f == "acquire" { "release" } else { "acquire" }, false)),
        };
        ops.push(Op { node: Some(node), ..event(process, kind, f, Value::Null) });
        clients[client] = next;
    }
    timed(ops)
}

/// Whether some order explains the operations. `holder` is the acquire that holds the lock. A restart is an
/// operation too, which frees the lock if its node has granted it. So is the end of a lease, whose value is
/// the index of its acquire.
fn has_order(holder: Option<&Op>, left: &[Pair<'_>]) -> bool {
    let ends = left.iter().filter_map(|pair| pair.completion.filter(|op| op.kind == Kind::Ok));
    let Some(first_end) = ends.map(|op| op.index).min() else { return true };
    left.iter().enumerate().filter(|(_, pair)| pair.invoke.index <= first_end).any(|(position, pair)| {
        let (op, rest) = (pair.invoke, [&left[..position], &left[position + 1..]].concat());
        match op.f.as_str() {
            "acquire" => holder.is_none() && has_order(Some(op), &rest),
            "release" => has_order(holder.filter(|holder| holder.process != op.process), &rest),
            "expire" => holder.is_some_and(|holder| op.value == holder.index) && has_order(None, left),
            _ => {
                let ends =
                    |holder: &Op| holder.index < op.index && holder.node.as_deref() == op.value.as_str();
                holder.is_some_and(ends) && has_order(None, left)
            }
        }
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(1000), ..ProptestConfig::default() })]

    #[test]
    fn verdicts_agree_with_the_oracle(choices in prop::collection::vec((0..3_usize, 0..10_u8), 0..22), lease in prop::option::of(1..12_u64)) {
        let history = random_history(&choices);
        let acquires = history.ops().iter().filter(|op| op.f == "acquire" && op.kind == Kind::Invoke);
        let expiry = |op: &Op| Some(Op { index: op.index + lease?, f: "expire".into(), value: op.index.into(), ..op.clone() });
        let expiries: Vec<Op> = acquires.filter_map(expiry).collect();
        let restarts = history.ops().iter().filter(|op| op.process == Process::Nemesis);
        let restarts = restarts.chain(&expiries).map(|invoke| Pair { invoke, completion: None });
        let ops: Vec<_> = history.pairs().filter(|pair| pair.outcome() != Kind::Fail).chain(restarts).collect();
        let calls: Vec<_> = history.pairs().map(|pair| (pair.invoke.f.as_str(), pair.outcome() == Kind::Fail)).collect();
        let is_uncontended = matches!(calls[..], [_] | [(_, false), ("release", false)]);
        let expected = if !has_order(None, &ops) {
            Validity::Invalid
        } else if is_uncontended || ops.iter().all(|pair| pair.outcome() != Kind::Ok) {
            Validity::Unknown
        } else {
            Validity::Valid
        };
        let checker = Expiring { lease: lease.map(Duration::from_secs), ..PLAIN };
        prop_assert_eq!(checker.check(&history, &Budget::unlimited()).valid, expected);
    }
}

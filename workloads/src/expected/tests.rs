//! When the final reads of each workload are behind.

use rashomon_core::generator::Invocation;
use rashomon_core::{Kind, NodeId, Op, Process, Time, Value};
use serde_json::json;

use super::Absence;
use crate::{Workload, by_name};

/// A workload whose operations follow each other, one unit of time apart.
struct Run {
    workload: Box<dyn Workload>,
    key: Option<String>,
    process: u64,
    node: &'static str,
    now: u64,
}

impl Run {
    fn new(name: &str, key: Option<&str>) -> Run {
        let mut workload = (by_name(name).unwrap().make)();
        workload.allow_lag();
        Run { workload, key: key.map(str::to_owned), process: 0, node: "n1", now: 0 }
    }

    fn operation(&mut self, f: &'static str, asked: Value, kind: Kind, result: Value) -> (Invocation, Op) {
        let invocation = Invocation { f: f.into(), key: self.key.clone(), value: asked.clone(), node: None };
        let [_, completion] = [(Kind::Invoke, asked), (kind, result)].map(|(kind, value)| {
            self.now += 1;
            let op = Op {
                time: Time(self.now),
                key: self.key.clone(),
                node: Some(self.node.to_owned()),
                ..Op::new(Process::Client(self.process), kind, f, value)
            };
            self.workload.update(0, &op);
            op
        });
        (invocation, completion)
    }

    fn write(&mut self, f: &'static str, kind: Kind, value: impl Into<Value>) {
        let value = value.into();
        self.operation(f, value.clone(), kind, value);
    }

    fn is_behind(&mut self, f: &'static str, result: impl Into<Value>) -> bool {
        self.is_behind_after(f, Value::Null, result.into())
    }

    fn is_behind_after(&mut self, f: &'static str, asked: Value, result: Value) -> bool {
        let (invocation, completion) = self.operation(f, asked, Kind::Ok, result);
        self.workload.is_behind(&invocation, &completion)
    }
}

#[test]
fn a_set_must_show_what_was_acknowledged_or_read() {
    for (name, key, add) in [
        ("set", Some("0"), "add"),
        ("or-set", Some("0"), "add"),
        ("g-set", None, "add"),
        ("broadcast", None, "broadcast"),
    ] {
        let mut run = Run::new(name, key);
        run.write(add, Kind::Ok, 1);
        run.write(add, Kind::Info, 2);
        let reads = [vec![], vec![1], vec![2, 1], vec![1]].map(|read| run.is_behind("read", read));
        assert_eq!(reads, [true, false, false, true], "{name}");
    }
}

#[test]
fn only_an_acknowledged_removal_must_show() {
    for (kind, expected) in
        [(Kind::Ok, [true, false]), (Kind::Info, [false, false]), (Kind::Fail, [false, true])]
    {
        let mut run = Run::new("or-set", Some("0"));
        run.write("add", Kind::Ok, 1);
        run.write("remove", kind, 1);
        assert_eq!([vec![1], vec![]].map(|read| run.is_behind("read", read)), expected);
    }
}

#[test]
fn an_absence_needs_a_node_that_has_shown_the_data_before_and_afterwards() {
    for (name, write, read, found, missing) in [
        ("set", "add", "read", json!([7]), json!([])),
        ("write-once", "write", "read", json!(7), Value::Null),
        ("records", "create", "fetch", json!(7), json!({"missing": "404"})),
    ] {
        let mut run = Run::new(name, Some("7"));
        run.write(write, Kind::Ok, 7);
        let mut after = |node, result: &Value| {
            run.node = node;
            run.is_behind(read, result.clone());
            run.workload.sightings().unwrap().take_absence()
        };
        for (node, result) in [("n1", &found), ("n2", &missing), ("n2", &missing), ("n2", &found)] {
            assert_eq!(after(node, result), None, "{name}: n2 only lags");
        }
        for (node, result) in [("n1", &missing), ("n2", &found), ("n1", &missing)] {
            assert_eq!(after(node, result), None, "{name}: n1 may have lost it");
        }
        assert_eq!(
            after("n1", &found),
            Some(Absence { node: NodeId(1), span: Time(12)..Time(15) }),
            "{name}"
        );
    }
}

#[test]
fn an_absence_ends_with_the_process_of_its_node_and_is_not_forgotten() {
    let after_reads = |steps: &[&str]| {
        let mut run = Run::new("set", Some("7"));
        run.is_behind("read", json!([7]));
        for step in steps {
            match step.parse() {
                Ok(node) => run.workload.sightings().unwrap().observe_crash(&[node]),
                Err(_) => drop(run.is_behind("read", json!([]))),
            }
        }
        run.is_behind("read", json!([7]));
        run.workload.sightings().unwrap().take_absence().unwrap().span
    };
    assert_eq!(after_reads(&["lacks", "n2", "lacks"]), Time(4)..Time(5));
    assert_eq!(after_reads(&["lacks", "n1", "lacks"]), Time(6)..Time(6));
    assert_eq!(after_reads(&["lacks", "lacks", "n1", "lacks"]), Time(4)..Time(5));
}

#[test]
fn a_counter_must_have_a_possible_sum() {
    let mut run = Run::new("pn-counter", None);
    for (kind, amount) in [(Kind::Ok, 5), (Kind::Ok, -1), (Kind::Info, 3), (Kind::Fail, 1)] {
        run.write("add", kind, amount);
    }
    assert_eq!([3, 4, 5, 7, 8].map(|sum| run.is_behind("read", sum)), [true, false, true, false, true]);
    (0..2000).for_each(|_| run.write("add", Kind::Info, 1));
    assert_eq!([3, 2007, 2008].map(|sum| run.is_behind("read", sum)), [true, false, true]);
}

#[test]
fn an_empty_queue_is_behind_unless_unanswered_dequeues_explain_it() {
    let mut run = Run::new("queue", Some("0"));
    (1..=2).for_each(|element| run.write("enqueue", Kind::Ok, element));
    run.write("dequeue", Kind::Info, Value::Null);
    assert!(run.is_behind("dequeue", Value::Null));
    assert!(!run.is_behind("dequeue", 2));
    assert!(!run.is_behind("dequeue", Value::Null));
}

#[test]
fn a_queue_with_acks_is_behind_until_each_element_has_had_an_ack() {
    let mut run = Run::new("ack-queue", Some("0"));
    let delivery = json!({"value": 1, "receipt": 1});
    run.write("enqueue", Kind::Ok, 1);
    assert!(!run.is_behind("receive", delivery.clone()));
    assert!(run.is_behind("receive", Value::Null));
    run.write("ack", Kind::Info, delivery);
    assert!(!run.is_behind("receive", Value::Null));
}

#[test]
fn a_stale_register_is_behind_only_if_a_writer_has_replaced_its_value() {
    let mut run = Run::new("session-register", Some("0"));
    assert!(!run.is_behind("read", Value::Null));
    run.write("write", Kind::Ok, 1);
    run.write("write", Kind::Ok, 2);
    run.process = 1;
    run.write("write", Kind::Ok, 3);
    let reads = [Value::Null, json!(1), json!(2), json!(3)].map(|read| run.is_behind("read", read));
    assert_eq!(reads, [true, true, false, false]);
}

#[test]
fn a_transaction_is_behind_without_the_last_write() {
    for (name, verb, old, new) in
        [("append", "append", json!([1]), json!([1, 2])), ("rw-register", "w", json!(1), json!(2))]
    {
        let mut run = Run::new(name, None);
        (1..=2).for_each(|value| run.write("txn", Kind::Ok, json!([[verb, 0, value]])));
        let reads = [Value::Null, old, new].map(|read| run.is_behind("txn", json!([["r", 0, read]])));
        assert_eq!(reads, [true, true, false], "{name}");
    }
}

#[test]
fn a_log_is_behind_without_its_last_message() {
    for name in ["kafka", "consumer-group"] {
        let mut run = Run::new(name, None);
        run.write("send", Kind::Ok, json!([["send", "0", [4, 7]]]));
        let polls = [4, 5].map(|from| {
            run.is_behind_after("poll", json!([["poll", null, {"0": from}]]), json!([["poll", {}]]))
        });
        assert_eq!(polls, [true, false], "{name}");
    }
}

#[test]
fn a_lookup_is_behind_if_it_skips_a_node_that_has_answered() {
    let mut run = Run::new("lookup", Some("0"));
    let lookup = |owner, asked| json!({"position": 5, "owner": ["n", owner], "asked": ["n", asked]});
    assert!(!run.is_behind("lookup", lookup(2, 2)));
    assert!(!run.is_behind("lookup", lookup(9, 9)));
    assert!(run.is_behind("lookup", lookup(2, 2)));
}

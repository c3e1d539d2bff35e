//! The wait for missing data and the last acquires of locks, against servers that the model lacks.

use std::cell::RefCell;

use rashomon_core::{Reason, ReasonKind};
use rashomon_results::{RunVerdict, Status};
use serde_json::json;

use super::programs::{TIMEOUT, assert_verdict, reply};
use super::*;
use crate::interpreter::fixtures::{NO_FAULTS, TIMEOUTS, at, program};
use crate::progress::Event;

/// Keeps what the run has said that it waits for, and the time of its last operation.
#[derive(Default)]
struct Waits(Vec<String>, Time);

impl Observer for Waits {
    fn event(&mut self, event: &Event<'_>) {
        match event {
            Event::Waiting(text) => self.0.push((*text).to_owned()),
            Event::Op(op) => self.1 = op.time,
            _ => {}
        }
    }
}

fn run(
    workload: &str,
    nodes: u16,
    mut answer: impl FnMut(Time, &Call) -> (Duration, Outcome) + 'static,
) -> (Record, Waits) {
    let plan = program(workload, TIMEOUTS, &format!(r#""nodes":{nodes},{NO_FAULTS}"#));
    let mut world = FakeWorld::new(move |now, call| Some(answer(now, call)));
    world.nodes.truncate(nodes.into());
    let mut workload = (plan.system.workload(workload).unwrap().make)();
    workload.allow_lag();
    let (mut sink, mut waits, interrupted) = (Memory::default(), Waits::default(), AtomicBool::new(false));
    let options = Options::default();
    let run =
        Interpreter::new(&mut world, workload.as_mut(), &plan, &mut sink, &mut waits, &interrupted, options);
    (run.run(None).0, waits)
}

/// Tests a counter whose second node returns this much less until that time.
fn run_counter(lacking: i64, until: u64) -> (Record, Waits) {
    let (mut sum, mut has_timed_out) = (0, false);
    run("pn-counter", 2, move |now, call| {
        let delta = call.body.get("delta").and_then(Value::as_i64);
        sum += delta.unwrap_or_default();
        if delta == Some(1) && !std::mem::replace(&mut has_timed_out, true) {
            return (MS, Outcome::Info("timed out".into()));
        }
        let is_behind = call.nodes[0] == NodeId(2) && now < at(until);
        (MS, reply(call, "value", json!(sum - if is_behind { lacking } else { 0 })))
    })
}

#[test]
fn the_run_says_once_what_it_waits_for_until_the_nodes_agree() {
    assert!(run_counter(0, 0).1.0.is_empty());
    // The add of 1 has an unknown outcome, so a sum without it is possible too.
    for (lacking, what) in [(2, "writes that a final `read` through n2 lacks"), (1, "the nodes to agree")] {
        for (until, end) in [(20_000, 20_000..22_000), (u32::MAX.into(), 30_000..40_000)] {
            let (record, Waits(texts, last)) = run_counter(lacking, until);
            assert_eq!(texts, [format!("{what}, for at most 21 s (`settle` plus `recovery-timeout`)")]);
            assert!((at(end.start)..at(end.end)).contains(&last) && !record.lacks_final_reads, "{last}");
        }
    }
}

#[test]
fn final_reads_that_fall_behind_again_prove_no_loss() {
    let (mut sum, mut last_add, mut reads) = (0, Time::ZERO, 0);
    let (record, _) = run("pn-counter", 1, move |now, call| {
        if let Some(delta) = call.body.get("delta").and_then(Value::as_i64) {
            (sum, last_add) = (sum + delta, now);
        }
        reads += u32::from(now.since(last_add) >= MS * 1000);
        (MS, reply(call, "value", json!(sum - i64::from(reads == 2))))
    });
    assert!(record.lacks_final_reads);
    assert_verdict(&verdict(&record), Status::Unknown, "different again");
}

/// Tests locks whose acquires time out while they are taken. `is_lost` gets the time and a release,
/// and returns the outcome if it has no effect.
fn run_locks(is_lost: impl Fn(Time, &Call) -> Option<Outcome> + 'static) -> RunVerdict {
    let owners = RefCell::new(BTreeMap::new());
    let (record, _) = run("mutex", 1, move |now, call| {
        let (mut owners, key, owner) =
            (owners.borrow_mut(), call.body["key"].to_string(), &call.body["owner"]);
        if call.body["type"] == "acquire" {
            if owners.entry(key).or_insert_with(|| owner.clone()) != owner {
                return (
                    TIMEOUT,
                    Outcome::Info(Reason { kind: ReasonKind::TimedOut, text: "timed out".into() }),
                );
            }
        } else if let Some(outcome) = is_lost(now, call) {
            return (MS, outcome);
        } else if owners.get(&key) == Some(owner) {
            owners.remove(&key);
        }
        (MS, reply(call, "value", Value::Null))
    });
    verdict(&record)
}

#[test]
fn each_lock_must_be_granted_in_the_end() {
    let lost_reply = |now, call: &Call| {
        (now > at(4_000) && call.body["key"] == "0").then(|| Outcome::Info("reset".into()))
    };
    let freed = run_locks(move |now, call| lost_reply(now, call).filter(|_| now < at(5_000)));
    assert_verdict(&freed, Status::Valid, "a new write");
    assert_verdict(&run_locks(lost_reply), Status::Unknown, "stayed taken");
}

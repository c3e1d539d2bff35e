//! Long histories with outages, in which all open operations time out, are decided.

use std::cell::Cell;

use rashomon_checkers::Budget;
use rashomon_checkers::generate::{Model, Outages};
use rashomon_core::{History, Kind, Op, Seed, Validity, Verdict};

/// Checks a history with a budget that counts steps, so the result does not depend on the machine.
fn check(model: Model, has_rollback: bool, seed: u64) -> Verdict {
    check_history(model, &Outages { model, operations: 1000, has_rollback, seed: Seed(seed) }.history())
}

fn check_history(model: Model, history: &History) -> Verdict {
    check_within(model, history, 20_000).0
}

/// The time is up after the checker has asked for it `limit` times. Also returns how often it asked.
fn check_within(model: Model, history: &History, limit: u32) -> (Verdict, u32) {
    let checks = Cell::new(0);
    let expired = || checks.replace(checks.get() + 1) > limit;
    let checker = rashomon_checkers::by_name(&format!("linearizable-{model}")).unwrap();
    (checker.check(history, &Budget::new(1 << 30, &expired)), checks.get())
}

#[test]
fn a_correct_object_of_each_model_is_valid() {
    for model in Model::ALL {
        let verdict = check(model, false, 1);
        assert_eq!(verdict.valid, Validity::Valid, "{model}: {}", verdict.summary);
    }
}

#[test]
fn a_rollback_of_a_counter_or_a_collection_is_invalid() {
    for model in [Model::Counter, Model::Queue, Model::Stack, Model::PriorityQueue, Model::Set, Model::List] {
        let verdict = check(model, true, 1);
        assert_eq!(verdict.valid, Validity::Invalid, "{model}: {}", verdict.summary);
    }
}

#[test]
fn a_queue_that_loses_more_values_than_its_timeouts_explain_is_invalid() {
    let correct = Outages { model: Model::Queue, operations: 1000, has_rollback: false, seed: Seed(1) };
    // From some point on, each dequeue finds the queue empty.
    let lose = |op: &Op| match (op.kind, op.f.as_str()) {
        (Kind::Ok, "dequeue") if op.index > 1500 => Op { value: ().into(), ..op.clone() },
        _ => op.clone(),
    };
    let history = History::new(correct.history().ops().iter().map(lose).collect()).unwrap();
    let verdict = check_history(Model::Queue, &history);
    assert_eq!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
    assert_eq!(verdict.stats["methods"]["queue-monitor"], 1);
    assert!(verdict.summary.contains(": dequeue -> "), "{}", verdict.summary);
}

/// The search would need time for each operation without a response, at each of its steps.
#[test]
fn a_correct_queue_needs_no_search() {
    for seed in 0..20 {
        let verdict = check(Model::Queue, false, seed);
        assert_eq!(verdict.valid, Validity::Valid, "seed {seed}: {}", verdict.summary);
        assert_eq!(verdict.stats["methods"]["queue-monitor"], 1, "seed {seed}");
    }
}

/// A search asks for the time after every 256 steps, so the two million steps for a core are 7,800 questions.
#[test]
fn making_a_core_smaller_ends_long_before_the_budget() {
    for model in [Model::MultiRegister, Model::Set, Model::FencedMutex] {
        let history = Outages { model, operations: 1000, has_rollback: true, seed: Seed(1) }.history();
        let (verdict, checks) = check_within(model, &history, 20_000);
        assert_eq!(verdict.valid, Validity::Invalid, "{model}: {}", verdict.summary);
        assert!(checks < 10_000, "{model}: {checks}");
    }
}

#[test]
fn no_result_is_blamed_if_finding_the_first_impossible_one_takes_too_long() {
    let model = Model::Kv;
    let history = Outages { model, operations: 1000, has_rollback: true, seed: Seed(1) }.history();
    let (verdict, checks) = check_within(model, &history, 50_000);
    assert_eq!(verdict.valid, Validity::Invalid, "{}", verdict.summary);
    assert!(checks < 50_000, "{checks}");
    assert!(verdict.summary.ends_with("may be an earlier one"), "{checks}: {}", verdict.summary);
    assert_eq!(verdict.anomalies[0].details["illegal"], serde_json::json!([]));
}

//! The checks of programs, against servers that are functions in a fake world.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::{Call, Outcome, Seed, Time, Value};
use rashomon_results::{RunVerdict, Status};
use serde_json::json;

use crate::interpreter::engine::tests::run_program;

const MS: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_secs(1);
const NO_FAULTS: &str = r#""time-limit":"8s","rate":50,"nemesis":{"kinds":[]}"#;
const ONE_KILL: &str = r#""time-limit":"8s","rate":50,
    "nemesis":{"script":[{"at":"1s","for":"1s","do":{"fault":"kill"}}]}"#;

fn reply(call: &Call, field: &str, value: Value) -> Outcome {
    let kind = json!(format!("{}_ok", call.body["type"].as_str().unwrap()));
    Outcome::Ok(call.nodes[0], [("type".to_owned(), kind), (field.to_owned(), value)].into_iter().collect())
}

/// The reply of a correct server to the workload `records`. The id of a record is its value.
fn serve_record(call: &Call) -> Outcome {
    match call.body.get("id") {
        Some(id) => reply(call, "value", id.clone()),
        None => reply(call, "id", call.body["value"].clone()),
    }
}

#[track_caller]
fn assert_verdict(verdict: &RunVerdict, status: Status, text: &str) {
    let details = format!("{:?} {:?} {:?}", verdict.checkers, verdict.problems, verdict.notes);
    assert_eq!(verdict.status, status, "{details}");
    assert!(details.contains(text), "{details}");
}

#[test]
fn final_reads_do_not_overload_a_server_with_one_worker() {
    for cost in [MS * 200, MS * 350] {
        let plan = r#""time-limit":"400s","rate":1,"concurrency":10,"nemesis":{"kinds":[]}"#;
        let mut idle_at = Time::ZERO;
        let verdict = run_program("records", plan, move |now, _, call| {
            // The worker also serves the requests whose clients have given up.
            idle_at = idle_at.max(now) + if call.read_only { cost } else { MS };
            let wait = idle_at.since(now);
            if wait < TIMEOUT {
                (wait, serve_record(call))
            } else {
                (TIMEOUT, Outcome::Fail("timed out".into()))
            }
        });
        assert_verdict(&verdict, Status::Valid, "final reads succeeded");
    }
}

#[test]
fn throttled_final_reads_still_report_a_record_that_hangs() {
    let plan = r#""time-limit":"10s","rate":20,"nemesis":{"kinds":[]}"#;
    let verdict = run_program("records", plan, |now, _, call| {
        let hangs = now > Time::ZERO + MS * 10_000 && call.body.get("id") == Some(&json!(1005));
        if hangs { (TIMEOUT, Outcome::Fail("timed out".into())) } else { (MS, serve_record(call)) }
    });
    assert_verdict(&verdict, Status::Invalid, "unreadable");
}

/// Tests a store in which the fault interrupts a write, whose key then stays locked for the time `lease`.
fn run_with_locked_key(workload: &str, lease: Duration) -> RunVerdict {
    let mut locked = None;
    let mut sets = BTreeMap::<String, Vec<Value>>::new();
    run_program(workload, ONE_KILL, move |now, faults, call| {
        let key = call.body["key"].to_string();
        if faults > 0 && !call.read_only {
            let (locked_key, until) = locked.get_or_insert((key.clone(), now + lease));
            if *locked_key == key && now < *until {
                return (MS, Outcome::Info("locked".into()));
            }
        }
        let set = sets.entry(key).or_default();
        set.extend(call.body.get("element").cloned());
        let value = if call.body["type"] == "read_set" { json!(set) } else { Value::Null };
        (MS, reply(call, "value", value))
    })
}

#[test]
fn an_interrupted_key_must_accept_writes_again_although_it_has_retired() {
    for workload in ["set", "register"] {
        assert_verdict(&run_with_locked_key(workload, MS * 18_000), Status::Valid, "a new write");
        let verdict = run_with_locked_key(workload, Duration::from_hours(1));
        assert_verdict(&verdict, Status::Invalid, "its key accepted no write");
    }
}

/// Tests a server that sends half of its fetches to a replica, which gets each record after `lag`.
fn run_with_replica(plan: &str, lag: Duration) -> RunVerdict {
    let mut rng = Seed(1).rng();
    let mut replicated = BTreeMap::new();
    run_program("records", plan, move |now, _, call| {
        if !call.read_only {
            replicated.insert(call.body["value"].as_i64(), now + lag);
        } else if rng.random_bool(0.5) && now < replicated[&call.body["id"].as_i64()] {
            return (MS, reply(call, "value", Value::Null));
        }
        (MS, serve_record(call))
    })
}

#[test]
fn a_replica_may_lag_but_retries_do_not_hide_one_that_never_follows() {
    for plan in [NO_FAULTS, ONE_KILL] {
        for lag in [MS * 500, MS * 15_000] {
            assert_verdict(&run_with_replica(plan, lag), Status::Valid, "a new write");
        }
        assert_verdict(&run_with_replica(plan, Duration::from_hours(1)), Status::Invalid, "stale-answers");
    }
}

#[test]
fn a_lost_record_is_left_to_the_checker() {
    let verdict = run_program("records", ONE_KILL, |_, faults, call| {
        let is_lost = faults > 0 && call.read_only && call.body["id"].as_i64() < Some(1020);
        (MS, if is_lost { reply(call, "value", Value::Null) } else { serve_record(call) })
    });
    assert_verdict(&verdict, Status::Valid, "a new write");
}

/// Tests a server that fails a request if `fails` selects its number, given the number of faults so far.
fn run_with_errors(plan: &str, fails: impl Fn(u32, u32, &Call) -> bool + 'static) -> RunVerdict {
    let mut count = 0;
    run_program("records", plan, move |_, faults, call| {
        count += 1;
        (MS, if fails(count, faults, call) { Outcome::Fail("status 500".into()) } else { serve_record(call) })
    })
}

#[test]
fn the_verdict_shows_the_errors_of_the_baseline_and_is_unknown_if_they_are_many() {
    for plan in [NO_FAULTS, ONE_KILL] {
        for (one_in, status) in [(30, Status::Valid), (5, Status::Valid), (3, Status::Unknown)] {
            let verdict = run_with_errors(plan, move |count, _, _| count % one_in == 0);
            assert_verdict(&verdict, status, "requests failed without any fault");
        }
    }
}

#[test]
fn errors_of_the_start_neither_count_nor_excuse_later_errors() {
    for length in [40, 80, 250] {
        let is_cold = move |count: u32| count < length && count.is_multiple_of(2);
        for plan in [NO_FAULTS, ONE_KILL] {
            assert_verdict(
                &run_with_errors(plan, move |count, _, _| is_cold(count)),
                Status::Valid,
                "a new write",
            );
        }
        let verdict =
            run_with_errors(ONE_KILL, move |count, faults, _| is_cold(count) || faults > 0 && count % 4 == 0);
        assert_verdict(&verdict, Status::Invalid, "slow-recovery");
    }
}

#[test]
fn followers_may_refuse_writes_in_the_baseline() {
    let plan = format!(r#""nodes":3,{ONE_KILL}"#);
    let verdict = run_with_errors(&plan, |_, _, call| !call.read_only && call.nodes[0].0 != 1);
    assert_verdict(&verdict, Status::Valid, "a new write");
}

#[test]
fn a_node_that_fails_every_write_is_no_follower() {
    let verdict = run_program("records", &format!(r#""nodes":2,{NO_FAULTS}"#), |_, _, call| {
        let fails = !call.read_only && call.nodes[0].0 == 2;
        (MS, if fails { Outcome::Info("status 500".into()) } else { serve_record(call) })
    });
    assert!(format!("{:?} {:?}", verdict.problems, verdict.notes).contains("failed without any fault"));
}

#[test]
fn a_lock_that_is_taken_is_no_error_of_the_baseline() {
    let mut rng = Seed(1).rng();
    let verdict = run_program("mutex", NO_FAULTS, move |_, _, call| {
        let is_taken = call.body["type"] == "acquire" && rng.random_bool(0.6);
        (MS, if is_taken { Outcome::Fail("taken".into()) } else { reply(call, "value", Value::Null) })
    });
    assert_verdict(&verdict, Status::Valid, "a new write");
}

#[test]
fn final_reads_slow_down_for_a_server_that_sheds_load() {
    let plan = r#""time-limit":"60s","rate":30,"concurrency":16,"nemesis":{"kinds":[]}"#;
    let mut recent = Vec::new();
    let verdict = run_program("records", plan, move |now, _, call| {
        recent.retain(|time| now.since(*time) < MS * 1000);
        recent.push(now);
        (MS, if recent.len() > 50 { Outcome::Fail("status 503".into()) } else { serve_record(call) })
    });
    assert_verdict(&verdict, Status::Valid, "final reads succeeded");
}

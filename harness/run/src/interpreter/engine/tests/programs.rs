//! The checks of programs, against servers that are functions in a fake world.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::{Call, ClientConnection, Outcome, Reason, ReasonKind, Seed, Time, Value};
use rashomon_results::{RunVerdict, Status};
use serde_json::json;

use super::{FakeWorld, Memory, NoObserver, Options, interpret_with, verdict};
use crate::interpreter::fixtures::{NO_FAULTS, program};
use crate::interpreter::{Interpreter, InterpreterError};

const MS: Duration = Duration::from_millis(1);
pub(super) const TIMEOUT: Duration = Duration::from_secs(1);
const ONE_KILL: &str = r#""time-limit":"8s","rate":50,
    "nemesis":{"script":[{"at":"1s","for":"1s","do":{"fault":"kill"}}]}"#;

/// Tests a program in the fake world, with these further `fields` of a plan. `answer` gets the time and the
/// number of faults so far.
fn run_program(
    workload: &str,
    fields: &str,
    answer: impl FnMut(Time, u32, &Call) -> (Duration, Outcome) + 'static,
) -> RunVerdict {
    run_settling_program("1s", workload, fields, answer)
}

/// Like [`run_program`], with this `settle` time.
pub(super) fn run_settling_program(
    settle: &str,
    workload: &str,
    fields: &str,
    mut answer: impl FnMut(Time, u32, &Call) -> (Duration, Outcome) + 'static,
) -> RunVerdict {
    let plan = program(workload, &format!("recovery-timeout = '20s'\nsettle = '{settle}'"), fields);
    let mut world = FakeWorld::new(|_, _| None);
    let injected = Rc::clone(&world.injected);
    world.answer = Box::new(move |now, call| Some(answer(now, injected.get(), call)));
    world.nodes.truncate(usize::from(plan.nodes));
    let mut workload = (plan.system.workload(workload).unwrap().make)();
    workload.track_backlog();
    verdict(&interpret_with(&plan, &mut world, workload.as_mut(), Options::default()).0)
}

pub(super) fn reply(call: &Call, field: &str, value: Value) -> Outcome {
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
pub(super) fn assert_verdict(verdict: &RunVerdict, status: Status, text: &str) {
    let details = format!("{:?} {:?} {:?}", verdict.checkers, verdict.problems, verdict.notes);
    assert_eq!(verdict.status, status, "{details}");
    assert!(details.contains(text), "{details}");
}

#[test]
fn a_reply_that_clients_cannot_use_ends_the_run_and_is_no_outage() {
    let run = |kind| {
        let plan = program("records", "", ONE_KILL);
        let mut world = FakeWorld::new(|_, _| None);
        world.nodes.truncate(usize::from(plan.nodes));
        world.answer = Box::new(move |now, call| {
            let is_usable = !call.read_only || now < Time::ZERO + 4 * TIMEOUT;
            let unusable = Outcome::Info(Reason { kind, text: "n1: the reason".into() });
            Some((MS, if is_usable { serve_record(call) } else { unusable }))
        });
        let mut workload = (plan.system.workload("records").unwrap().make)();
        let (mut memory, never) = (Memory::default(), AtomicBool::new(false));
        let options = Options::default();
        Interpreter::new(&mut world, workload.as_mut(), &plan, &mut memory, &mut NoObserver, &never, options)
            .run(None)
    };
    assert_verdict(
        &verdict(&run(ReasonKind::BeyondLimit).0),
        Status::Unknown,
        "`fetch` through n1: the reason",
    );
    let (_, failure) = run(ReasonKind::WrongFile);
    assert!(
        matches!(&failure, Some(InterpreterError::NoService(text)) if text.contains("the reason")),
        "{failure:?}"
    );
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

#[test]
fn a_timed_fault_waits_for_a_backlog_that_stalls_some_time_after_the_heal() {
    let plan = r#""time-limit":"18s","rate":10,"nemesis":{"script":[
        {"at":"1s","for":"1s","do":{"fault":"kill"}},{"at":"14s","for":"1s","do":{"fault":"kill"}}]}"#;
    let (mut queued, mut done) = (Vec::new(), Vec::new());
    let (mut kills, mut earlier_faults) = (Vec::new(), 0);
    let verdict = run_program("g-set", plan, move |now, faults, call| {
        if faults > earlier_faults {
            kills.push(now);
        }
        earlier_faults = faults;
        queued.extend(call.body.get("element").cloned());
        // The second kill would repair the worker.
        let is_stuck = matches!(kills[..], [first] if now > first + MS * 7000);
        if !is_stuck {
            done.append(&mut queued);
        }
        (MS, reply(call, "value", json!(done)))
    });
    assert_verdict(&verdict, Status::Invalid, "no work was done");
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

#[test]
fn the_next_fault_does_not_hide_a_key_that_fails_after_the_last_one() {
    let two_kills = r#""time-limit":"50s","rate":50,"nemesis":{"script":[
        {"at":"1s","for":"1s","do":{"fault":"kill"}}, {"at":"40s","for":"1s","do":{"fault":"kill"}}]}"#;
    let (mut killed, mut broken_key) = (None, None);
    let mut values = BTreeMap::<String, Value>::new();
    let verdict = run_program("read-write", two_kills, move |now, faults, call| {
        let key = call.body["key"].to_string();
        let is_back = faults == 1 && now > *killed.get_or_insert(now) + MS * 1_300;
        if is_back && call.body["type"] == "write" && *broken_key.get_or_insert(key.clone()) == key {
            return (MS, Outcome::Info("locked".into()));
        }
        let value = values.entry(key).or_default();
        if let Some(written) = call.body.get("value") {
            *value = written.clone();
        }
        (MS, reply(call, "value", value.clone()))
    });
    assert_verdict(&verdict, Status::Invalid, "its key accepted no write");
}

#[test]
fn an_interrupted_account_must_not_abort_transfers_for_good() {
    for (is_wedged, status, text) in
        [(false, Status::Valid, "a new write"), (true, Status::Invalid, "its key accepted no write")]
    {
        let mut interrupted = None;
        let mut rng = Seed(1).rng();
        let verdict = run_program("bank", ONE_KILL, move |_, faults, call| {
            let account = |field: &str| Some((call.body["key"].clone(), call.body[field].clone()));
            let outcome = if call.body["type"] == "read_accounts" {
                reply(call, "accounts", vec![json!({"balance": 20, "transfers": []}); 6].into())
            } else if faults > 0 && interrupted.is_none() {
                interrupted = account("from");
                Outcome::Info("reset".into())
            } else if is_wedged && [account("from"), account("to")].contains(&interrupted)
                || rng.random_bool(0.2)
            {
                Outcome::Fail(Reason { kind: ReasonKind::Declined, text: "conflict".into() })
            } else {
                reply(call, "value", Value::Null)
            };
            (MS, outcome)
        });
        assert_verdict(&verdict, status, text);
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
        assert_verdict(&run_with_replica(plan, MS * 500), Status::Valid, "a new write");
        assert_verdict(&run_with_replica(plan, MS * 15_000), Status::Unknown, "raise `settle`");
        assert_verdict(&run_with_replica(plan, Duration::from_hours(1)), Status::Invalid, "stale-answers");
    }
}

#[test]
fn a_replica_may_be_late_after_its_start_but_must_not_stay_behind() {
    for (plan, first_fault) in [(NO_FAULTS, 0), (ONE_KILL, 1)] {
        for (stays_behind, status) in [(false, Status::Valid), (true, Status::Unknown)] {
            let mut rng = Seed(1).rng();
            let mut replicated = BTreeMap::new();
            let mut started = None;
            let verdict = run_program("records", plan, move |now, faults, call| {
                if !call.read_only && faults >= first_fault {
                    let since = if stays_behind { now } else { *started.get_or_insert(now) };
                    replicated.insert(call.body["value"].as_i64(), since + MS * 6000);
                }
                let is_missing = call.read_only
                    && rng.random_bool(0.5)
                    && replicated.get(&call.body["id"].as_i64()).is_some_and(|time| now < *time);
                (MS, if is_missing { reply(call, "value", Value::Null) } else { serve_record(call) })
            });
            assert_verdict(&verdict, status, "a new write");
        }
    }
}

#[test]
fn a_few_stale_answers_without_a_fault_are_not_valid() {
    let with_one_in = |count| {
        let mut fetches = 0;
        run_program("records", &NO_FAULTS.replace("8s", "20s"), move |_, _, call| {
            fetches += u32::from(call.read_only);
            let is_missing = call.read_only && fetches % count == 0;
            (MS, if is_missing { reply(call, "value", Value::Null) } else { serve_record(call) })
        })
    };
    assert_verdict(&with_one_in(50), Status::Invalid, "stale-answers");
    // These are so rare that the repeated reads of a check are all fresh.
    assert_verdict(&with_one_in(100), Status::Unknown, "lacked a write that had been visible");
}

#[test]
fn a_connection_to_a_healthy_worker_does_not_hide_a_broken_worker() {
    let mut rng = Seed(1).rng();
    let verdict = run_program("records", ONE_KILL, move |now, faults, call| {
        // Before the recovery check, the pool is left with one connection, to the healthy worker.
        let is_balanced = now < Time::ZERO + MS * 8000 || call.connection == ClientConnection::New;
        let is_missing = faults > 0 && call.read_only && is_balanced && rng.random_bool(0.5);
        (MS, if is_missing { reply(call, "value", Value::Null) } else { serve_record(call) })
    });
    assert_verdict(&verdict, Status::Invalid, "stale-answers");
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
        for (one_in, status) in [(50, Status::Valid), (10, Status::Unknown), (3, Status::Unknown)] {
            let verdict = run_with_errors(plan, move |count, _, _| count % one_in == 0);
            assert_verdict(&verdict, status, "requests failed without any fault");
        }
    }
}

#[test]
fn errors_of_the_start_neither_count_nor_hide_later_errors() {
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
fn a_lock_may_be_refused_or_awaited_in_the_baseline_but_other_errors_count() {
    for (wait, outcome, status, text) in [
        (MS, Outcome::Fail("taken".into()), Status::Valid, "a new write"),
        (TIMEOUT, Outcome::Info("timed out".into()), Status::Valid, "a new write"),
        (MS, Outcome::Info("status 500".into()), Status::Unknown, "failed without any fault"),
    ] {
        let plan = format!(r#""concurrency":10,{NO_FAULTS}"#);
        let mut asked = BTreeSet::new();
        let verdict = run_program("mutex", &plan, move |_, _, call| {
            // Every second `acquire` of a lock fails.
            let key = call.body["key"].to_string();
            let fails = call.body["type"] == "acquire" && !asked.insert(key.clone()) && asked.remove(&key);
            if fails { (wait, outcome.clone()) } else { (MS, reply(call, "value", Value::Null)) }
        });
        assert_verdict(&verdict, status, text);
    }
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

#[test]
fn a_backend_that_starts_late_does_not_hide_its_failure_after_a_fault() {
    let mut count = 0;
    // The first hundred requests are over long before the backend is up.
    let verdict = run_program("records", &ONE_KILL.replace("50", "100"), move |now, faults, call| {
        count += 1;
        let is_down = now < Time::ZERO + MS * 3000 || faults > 0;
        (MS, if is_down && count % 6 == 0 { Outcome::Fail("status 502".into()) } else { serve_record(call) })
    });
    assert_verdict(&verdict, Status::Invalid, "slow-recovery");
}

#[test]
fn a_later_restart_does_not_hide_a_replica_that_has_lagged_since_a_fault() {
    let plan = r#""time-limit":"18s","rate":20,"nemesis":{"script":[
        {"at":"1s","for":"1s","do":{"fault":"kill"}},{"at":"12s","for":"1s","do":{"fault":"kill"}}]}"#;
    let mut rng = Seed(1).rng();
    let mut written = BTreeMap::new();
    let verdict = run_program("records", plan, move |now, faults, call| {
        if !call.read_only {
            written.insert(call.body["value"].as_i64(), now);
        } else if faults == 1 && rng.random_bool(0.5) && now < written[&call.body["id"].as_i64()] + MS * 4000
        {
            return (MS, reply(call, "value", Value::Null));
        }
        (MS, serve_record(call))
    });
    assert_verdict(&verdict, Status::Unknown, "lacked a write that had been visible");
}

#[test]
fn reads_of_the_backlog_do_not_overload_a_server_with_one_worker() {
    let plan = r#""time-limit":"40s","rate":1,"concurrency":10,
        "nemesis":{"script":[{"at":"10s","for":"1s","do":{"fault":"kill"}}]}"#;
    let mut idle_at = Time::ZERO;
    let mut visible = BTreeMap::new();
    let verdict = run_program("records", plan, move |now, faults, call| {
        idle_at = idle_at.max(now) + MS * if call.read_only { 500 } else { 100 };
        if !call.read_only {
            visible.insert(call.body["value"].as_i64(), now + MS * 5000 * faults);
        }
        let is_missing = call.read_only && now < visible[&call.body["id"].as_i64()];
        match idle_at.since(now) {
            wait if wait >= TIMEOUT => (TIMEOUT, Outcome::Fail("timed out".into())),
            wait if is_missing => (wait, reply(call, "value", Value::Null)),
            wait => (wait, serve_record(call)),
        }
    });
    assert_verdict(&verdict, Status::Valid, "a new write");
}

//! The rehearsal shows what works before the first fault, and requires the same after each fault.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::Class::{Liveness, Safety};
use rashomon_core::{FaultKind, Value};
use rashomon_results::trials::TrialStatus;
use rashomon_results::{Ended, NoteKind, Status};

use crate::cluster::interceptor::{Answer, Interceptor, Request};
use crate::outcome::Outcome;
use crate::program::{Layout, Program, Workload, seconds};
use crate::scenario::Scenario;

const NO_FAULTS: &str = "time-limit = '10s'\nrate = 40\nnemesis.kinds = []";
const KILLS: &str = "nemesis = { kinds = ['kill'], adaptive = true }";

thread_local! {
    /// The data that an interceptor has stored, by key.
    static VALUES: RefCell<BTreeMap<String, i64>> = RefCell::default();
    /// The keys that have got a write.
    static WRITTEN: RefCell<BTreeSet<String>> = RefCell::default();
    static LAST_KEY: RefCell<String> = RefCell::default();
    /// The uptime of the node at the latest request.
    static UPTIME: Cell<Duration> = Cell::default();
}

fn run(layout: Layout, workload: Workload, plan: &str, interceptor: Interceptor) -> Outcome {
    VALUES.take();
    WRITTEN.take();
    UPTIME.take();
    let program = Program { layout, workload, ..Program::default() };
    Scenario { interceptor: Some(interceptor), ..Scenario::new(program, plan) }.run()
}

fn is_cas(request: &Request<'_>) -> bool {
    request.body["type"] == "cas"
}

fn is_overwrite(request: &Request<'_>) -> bool {
    request.is_write && !WRITTEN.with_borrow_mut(|keys| keys.insert(request.body["key"].to_string()))
}

#[track_caller]
fn assert_unrehearsed(outcome: Outcome, text: &str) {
    let outcome = outcome.has_status(Status::Unknown).shows(text);
    let verdict = outcome.verdict();
    assert_eq!((verdict.ended, verdict.problems.len()), (Ended::Unrehearsed, 1), "{outcome}");
    assert!(verdict.findings.is_empty() && verdict.coverage.is_empty(), "{outcome}");
    assert!(outcome.elapsed < seconds(10), "{:?}", outcome.elapsed);
}

#[test]
fn a_request_that_is_always_refused_may_be_a_mistake_in_the_file() {
    let outcome =
        run(Layout::Single, Workload::Register, KILLS, |request| is_cas(request).then_some(Answer::Refuse));
    assert_unrehearsed(outcome, "no `cas` succeeded");
}

#[test]
fn so_may_a_read_that_never_shows_a_write() {
    let outcome = run(Layout::Single, Workload::Register, KILLS, |request| {
        (!request.is_write).then_some(Answer::Missing)
    });
    assert_unrehearsed(outcome, "no `read` showed the `write` before it");
}

#[test]
fn a_wrong_answer_in_a_rehearsal_that_passes_goes_to_the_checkers() {
    run(Layout::Single, Workload::Register, KILLS, |request| {
        (!request.is_write && request.uptime < seconds(3)).then_some(Answer::Missing)
    })
    .violates(Safety, "stale-read");
}

#[test]
fn a_refusal_is_no_recovery() {
    run(Layout::Single, Workload::Register, KILLS, |request| {
        (is_cas(request) && request.has_restarted).then_some(Answer::Conflict("try again"))
    })
    .violates(Liveness, "slow-recovery")
    .shows("a step of the rehearsal did not work")
    .shows("try again");
}

#[test]
fn a_step_may_be_refused_for_most_of_the_timeout() {
    run(Layout::Single, Workload::Register, KILLS, |request| {
        let is_early = request.has_restarted && request.uptime < seconds(12);
        (is_cas(request) && is_early).then_some(Answer::Conflict("try again"))
    })
    .has_status(Status::Valid);
}

#[test]
fn the_end_of_a_run_without_faults_is_rehearsed_too() {
    run(Layout::Single, Workload::Register, NO_FAULTS, |request| {
        (is_cas(request) && request.uptime > seconds(5)).then_some(Answer::Conflict("try again"))
    })
    .violates(Liveness, "slow-recovery");
}

/// Serves a cache that stores only every third key, or else nothing.
fn cache(request: &Request<'_>, stores: bool) -> Answer {
    let key = request.body["key"].as_str().unwrap().to_owned();
    VALUES.with_borrow_mut(|values| {
        if !request.is_write {
            return values.get(&key).map_or(Answer::Missing, |value| Answer::Value(*value));
        }
        values.remove(&key);
        if stores && key.parse::<u64>().unwrap().is_multiple_of(3) {
            values.extend(request.body.get("value").and_then(Value::as_i64).map(|value| (key, value)));
        }
        Answer::Acknowledge
    })
}

#[test]
fn a_cache_needs_one_hit_among_several_keys_also_after_a_fault() {
    let plan = format!("workload = 'cache'\n{KILLS}");
    run(Layout::Single, Workload::Register, &plan, |request| Some(cache(request, true)))
        .has_status(Status::Valid);
    run(Layout::Single, Workload::Register, &plan, |request| Some(cache(request, !request.has_restarted)))
        .violates(Liveness, "slow-recovery");
}

#[test]
fn a_cache_may_admit_only_the_keys_of_the_load() {
    run(Layout::Single, Workload::Register, &format!("workload = 'cache'\n{KILLS}"), |request| {
        Some(cache(request, is_overwrite(request)))
    })
    .has_status(Status::Valid);
}

#[test]
fn a_key_must_accept_a_second_write_after_a_fault() {
    run(Layout::Single, Workload::Register, &format!("workload = 'read-write'\n{KILLS}"), |request| {
        (is_overwrite(request) && request.has_restarted).then_some(Answer::Conflict("it exists"))
    })
    .violates(Liveness, "slow-recovery");
}

#[test]
fn a_conflict_before_the_first_write_may_be_a_slow_start() {
    run(Layout::Single, Workload::Register, NO_FAULTS, |request| {
        (request.is_write && request.uptime < seconds(8)).then_some(Answer::Conflict("no leader yet"))
    })
    .has_status(Status::Valid);
}

#[test]
fn a_system_with_fixed_keys_gets_no_others() {
    let plan = format!("workload-options = {{ keys = 2, key-lifetime = 1000000 }}\n{NO_FAULTS}");
    run(Layout::Single, Workload::Set, &plan, |request| {
        assert!(request.body["key"] == "0" || request.body["key"] == "1", "{:?}", request.body);
        None
    })
    .has_status(Status::Valid)
    .shows("there was no rehearsal");
}

#[test]
fn a_hang_without_a_fault_is_not_an_error_of_the_start() {
    run(Layout::Single, Workload::Register, NO_FAULTS, |request| {
        (seconds(2)..seconds(13)).contains(&request.uptime).then_some(Answer::Block)
    })
    .has_status(Status::Unknown);
}

#[test]
fn a_run_with_too_many_errors_ends_before_its_first_fault() {
    for plan in [KILLS, "time-limit = '10m'\nnemesis.kinds = []"] {
        let outcome = run(Layout::Single, Workload::Register, plan, |request| {
            request.earlier_replies.is_multiple_of(20).then_some(Answer::Error("out of memory"))
        })
        .has_status(Status::Unknown)
        .shows("out of memory");
        assert_eq!(outcome.verdict().ended, Ended::TooManyErrors, "{outcome}");
        assert!(outcome.elapsed < seconds(60), "{:?}", outcome.elapsed);
    }
}

#[test]
fn the_verdict_names_a_node_that_never_served() {
    run(Layout::Balanced, Workload::Register, NO_FAULTS, |request| {
        (!request.is_at_first_api).then_some(Answer::Unavailable("no backend"))
    })
    .has_status(Status::Valid)
    .notes(NoteKind::NodesDoNotServe)
    .shows("api-2 never served");
}

/// Serves keys that are written once. A restart loses the last of them.
fn forgetful_store(request: &Request<'_>) -> Answer {
    let key = request.body["key"].as_str().unwrap().to_owned();
    VALUES.with_borrow_mut(|values| {
        if request.uptime < UPTIME.replace(request.uptime) {
            values.remove(&LAST_KEY.take());
        }
        if !request.is_write {
            return values.get(&key).map_or(Answer::Missing, |value| Answer::Value(*value));
        }
        if values.contains_key(&key) {
            return Answer::Refuse;
        }
        let value = request.body.get("to").or(request.body.get("value"));
        values.insert(key.clone(), value.unwrap().as_i64().unwrap());
        LAST_KEY.set(key);
        Answer::Acknowledge
    })
}

#[test]
fn a_lost_write_is_blamed_on_its_own_fault_although_the_load_has_moved_on() {
    let plan = "workload = 'write-once'\nrate = 40\nnemesis = { kinds = ['kill', 'pause'], adaptive = true }";
    let outcome = run(Layout::Single, Workload::Register, plan, |request| Some(forgetful_store(request)))
        .has_status(Status::Invalid);
    let trials = &outcome.verdict().trials;
    let first_kill = trials.iter().position(|trial| trial.name.starts_with(FaultKind::Kill.name())).unwrap();
    assert_eq!(trials[first_kill].status, TrialStatus::Failed, "{outcome}");
    let later = &trials[first_kill + 1..];
    assert!(!later.is_empty() && later.iter().all(|trial| trial.status == TrialStatus::NotRun), "{outcome}");
}

//! An absence is a violation only after the whole wait, which a run spends only once.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use rashomon_core::Class::Safety;
use rashomon_core::{Time, Value};
use rashomon_results::Status;

use crate::cluster::interceptor::{Answer, Interceptor, Request};
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Workload, seconds};
use crate::scenario::Scenario;
use crate::system_file::RECOVERY_TIMEOUT;

const NO_FAULTS: &str = "time-limit = '3s'\nrate = 40\nnemesis.kinds = []";
const RESTART: &str = "time-limit = '5s'
    nemesis.script = [{ at = '3s', for = '1s', do.fault = 'kill' }]";
const TRIALS: &str = "nemesis = { kinds = ['kill'], adaptive = true }";

/// Tests a program whose system file has no `settle`.
fn run(layout: Layout, workload: Workload, plan: &str, interceptor: Interceptor) -> Outcome {
    let program = Program { layout, workload, ..Program::default() };
    Scenario { interceptor: Some(interceptor), ..Scenario::new(program, plan) }.run()
}

#[track_caller]
fn assert_one_wait(outcome: &Outcome, timeout: Duration) {
    let duration = outcome.verdict().totals.duration.since(Time::ZERO);
    assert!((timeout..timeout * 2).contains(&duration), "{duration:?}");
}

/// Reads find nothing until this many seconds after the start.
fn empty_until(request: &Request<'_>, uptime: u64) -> Option<Answer> {
    (!request.is_write && request.uptime < seconds(uptime)).then_some(Answer::Missing)
}

#[test]
fn a_set_may_lag_without_settle_and_the_wait_ends_when_it_has_caught_up() {
    let outcome = run(Layout::Single, Workload::Set, NO_FAULTS, |request| {
        empty_until(request, 7).filter(|_| request.earlier_replies > 60 && request.body["key"] != "0")
    });
    assert_ne!(outcome.status, Status::Invalid, "{outcome}");
    assert!(outcome.elapsed < RECOVERY_TIMEOUT, "{:?}", outcome.elapsed);
}

#[test]
fn a_replica_of_a_set_has_lost_its_elements_only_after_the_whole_wait() {
    let late = run(Layout::Balanced, Workload::Set, NO_FAULTS, |request| {
        empty_until(request, 15).filter(|_| !request.is_at_first_api)
    });
    late.has_status(Status::Unknown).shows("raise `settle`");
    let stuck = run(Layout::Balanced, Workload::Set, NO_FAULTS, |request| {
        empty_until(request, 1000).filter(|_| !request.is_at_first_api)
    });
    assert!(stuck.has_status(Status::Invalid).elapsed > RECOVERY_TIMEOUT);
}

#[test]
fn data_that_a_node_shows_again_after_a_slow_start_is_neither_lost_nor_valid() {
    for workload in [Workload::Set, Workload::Records] {
        run(Layout::Single, workload, RESTART, |request| {
            empty_until(request, 15).filter(|_| request.has_restarted)
        })
        .has_status(Status::Unknown)
        .shows("then showed it again");
    }
}

#[test]
fn a_loss_is_awaited_once() {
    for (workload, anomaly) in [(Workload::Set, "lost-element"), (Workload::Records, "lost-record")] {
        for plan in [RESTART, TRIALS] {
            let program =
                Program { layout: Layout::Single, workload, ..Program::with_flaw(Flaw::LosesWrites) };
            let scenario = Scenario { has_default_timeout: true, ..Scenario::new(program, plan) };
            assert_one_wait(&scenario.run().violates(Safety, anomaly), seconds(90));
        }
    }
}

#[test]
fn a_firm_violation_does_not_wait_and_claims_no_loss() {
    let outcome = run(Layout::Single, Workload::Register, RESTART, |request| {
        empty_until(request, 1000).filter(|_| request.has_restarted)
    })
    .has_status(Status::Invalid);
    assert!(outcome.elapsed < RECOVERY_TIMEOUT, "{:?}", outcome.elapsed);
    assert!(!outcome.screen().contains("data-loss"), "{}", outcome.screen());
}

/// Serves queues that hide the element 10 until this many seconds after the start.
fn queue(request: &Request<'_>, hidden_until: u64) -> Answer {
    thread_local! {
        static QUEUES: RefCell<BTreeMap<(u64, String), VecDeque<i64>>> = RefCell::default();
    }
    QUEUES.with_borrow_mut(|queues| {
        let queue = queues.entry((hidden_until, request.body["key"].to_string())).or_default();
        if request.body["type"] == "enqueue" {
            queue.extend(request.body["value"].as_i64());
            return Answer::Acknowledge;
        }
        let first =
            queue.iter().position(|element| *element != 10 || request.uptime >= seconds(hidden_until));
        first.and_then(|position| queue.remove(position)).map_or(Answer::Missing, Answer::Value)
    })
}

#[test]
fn a_queue_may_hide_an_element_until_the_wait_is_over() {
    run(Layout::Single, Workload::Queue, NO_FAULTS, |request| Some(queue(request, 20)))
        .has_status(Status::Valid);
    let lossy = run(Layout::Single, Workload::Queue, NO_FAULTS, |request| Some(queue(request, 30)));
    assert_one_wait(&lossy.violates(Safety, "lost-element"), RECOVERY_TIMEOUT);
}

#[test]
fn a_known_loss_is_shown_in_every_key_before_the_next_trial() {
    let program = Program { layout: Layout::Single, ..Program::with_flaw(Flaw::LosesWrites) };
    let plan = "rate = 50\nworkload-options.key-lifetime = 5\nnemesis = { kinds = ['kill', 'stop'], adaptive = true }";
    let system_file = "[[known]]\nanomaly = 'lost-element'\nreason = 'it does not sync'";
    let outcome = Scenario { system_file, ..Scenario::new(program, plan) }.run().has_status(Status::Known);
    let run = &outcome.runs[0];
    let (first, second) = (&run.facts.record.faults[0], &run.facts.record.faults[1]);
    let history = std::fs::read_to_string(run.folder.path().join("history.jsonl")).unwrap();
    let keys = |operation: &str, span: Range<Time>| -> BTreeSet<String> {
        let events = history.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let successes = events.filter(|event| event["type"] == "ok" && event["f"] == operation);
        successes
            .filter(|event| span.contains(&Time(event["time"].as_u64().unwrap())))
            .map(|event| event["key"].to_string())
            .collect()
    };
    let written = keys("add", Time::ZERO..first.from);
    assert!(written.len() > 5 && written.is_subset(&keys("read", first.until..second.from)));
}

//! Which errors of a program are violations, and how the verdict explains them.

use rashomon_core::Class::{Liveness, Safety};
use rashomon_results::{NoteKind, Status};
use serde_json::json;

use crate::cluster::interceptor::{Answer, Interceptor, Request};
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Traits, Workload, seconds};
use crate::scenario::Scenario;

const NO_FAULTS: &str = "time-limit = '10s'\nrate = 40\nnemesis.kinds = []";
const RESTART: &str = "time-limit = '10s'
    nemesis.script = [{ at = '8s', for = '1s', do.fault = 'kill' }]";
/// The final reads follow at once.
const RESTART_AT_END: &str = "time-limit = '10s'
    nemesis.script = [{ at = '8s', do = { fault = 'kill', target = 'all' } }]";
/// Without mixes, the first key stays in use.
const RESTART_SECOND_API: &str = "time-limit = '10s'
    mixes.recorded = []
    nemesis.script = [{ at = '8s', for = '1s', do = { fault = 'kill', target = 'n3' } }]";
const RESTART_SECOND_API_AT_END: &str = "time-limit = '10s'
    nemesis.script = [{ at = '8s', do = { fault = 'kill', target = 'n3' } }]";

fn run(layout: Layout, plan: &str, interceptor: Interceptor) -> Outcome {
    let program = Program { layout, workload: Workload::Register, ..Program::default() };
    Scenario { interceptor: Some(interceptor), ..Scenario::new(program, plan) }.run()
}

/// The plan of one run of a search.
fn search(kinds: &[&str]) -> String {
    format!("nemesis = {{ kinds = {kinds:?}, adaptive = true, search = true }}")
}

fn unreadable_after_restart(request: &Request<'_>) -> Option<Answer> {
    let is_damaged = request.has_restarted && request.body["key"] != "0";
    (is_damaged && !request.is_write).then_some(Answer::Error("checksum mismatch"))
}

fn read_only_after_restart(request: &Request<'_>) -> Option<Answer> {
    (request.has_restarted && request.is_write).then_some(Answer::Abort("read only"))
}

#[test]
fn the_first_requests_after_each_start_may_fail() {
    run(Layout::Single, RESTART, |request| {
        (request.uptime < seconds(1)).then_some(Answer::Error("no leader yet"))
    })
    .has_status(Status::Valid);
}

#[test]
fn a_recovery_may_take_most_of_its_timeout() {
    let outcome = run(Layout::Single, &search(&["kill"]), |request| {
        (request.has_restarted && request.uptime < seconds(12)).then_some(Answer::Unavailable("recovering"))
    });
    assert!(outcome.verdict().coverage[0].took_effect > 0);
    outcome.has_status(Status::Valid);
}

#[test]
fn followers_need_not_serve_clients() {
    let redirects: Interceptor =
        |request| (!request.is_at_first_api).then_some(Answer::Unavailable("not the leader"));
    run(Layout::Balanced, RESTART_SECOND_API, redirects).has_status(Status::Valid);
    let rejects: Interceptor =
        |request| (!request.is_at_first_api).then_some(Answer::Conflict("not the leader"));
    run(Layout::Balanced, RESTART_SECOND_API, rejects)
        .has_status(Status::Valid)
        .notes(NoteKind::NodesDoNotServe);
}

#[test]
fn a_follower_that_has_referred_reads_must_not_fail_them_at_the_end() {
    run(Layout::Balanced, RESTART_SECOND_API_AT_END, |request| match request {
        Request { is_at_first_api: true, .. } => None,
        Request { has_restarted: true, is_write: false, .. } => Some(Answer::Error("checksum mismatch")),
        _ => Some(Answer::Unavailable("not the leader")),
    })
    .violates(Liveness, "unreadable");
}

#[test]
fn every_key_must_be_readable_at_the_end() {
    let outcome = run(Layout::Single, RESTART_AT_END, unreadable_after_restart)
        .violates(Liveness, "unreadable")
        .shows("checksum mismatch");
    let commonest = json!(outcome.verdict().errors[0]);
    assert_eq!((&commonest["nodes"], &commonest["ops"]), (&json!(["n1"]), &json!(["read"])));
}

#[test]
fn a_queue_that_never_becomes_empty_does_not_fill_the_history() {
    let program = Program { layout: Layout::Single, workload: Workload::Queue, ..Program::default() };
    let interceptor: Interceptor = |request| {
        let element = if request.earlier_replies < 50 { Answer::Missing } else { Answer::Value(1) };
        Some(if request.body["type"] == "dequeue" { element } else { Answer::Acknowledge })
    };
    let outcome = Scenario { interceptor: Some(interceptor), ..Scenario::new(program, NO_FAULTS) }
        .run()
        .violates(Safety, "phantom-dequeue");
    assert!(outcome.verdict().totals.ops < 4000, "{}", outcome.verdict().totals.ops);
}

#[test]
fn a_replica_is_stuck_only_after_it_had_time_to_catch_up() {
    let plan = "time-limit = '10s'
        nemesis.script = [{ at = '7s', do = { fault = 'kill', target = 'n3' } }]";
    // A stale read would otherwise end the run, which then does not wait for the replica.
    let run = |interceptor: Interceptor| {
        let program =
            Program { layout: Layout::Balanced, workload: Workload::Register, ..Program::default() };
        let system_file = "known = [{ anomaly = 'crash', reason = 'another bug' }]";
        Scenario { interceptor: Some(interceptor), system_file, ..Scenario::new(program, plan) }.run()
    };
    let lags = run(|request| {
        let is_behind = request.has_restarted && request.uptime < seconds(15);
        (is_behind && !request.is_write).then_some(Answer::Missing)
    });
    let screen = lags.has_status(Status::Invalid).shows("stale-read").screen();
    assert!(!screen.contains("stuck-replica"), "{screen}");
    run(|request| (request.has_restarted && !request.is_write).then_some(Answer::Missing))
        .shows("stuck-replica");
}

#[test]
fn other_nodes_do_not_hide_one_that_fails_only_reads_or_only_writes() {
    run(Layout::Balanced, RESTART_SECOND_API, unreadable_after_restart)
        .violates(Liveness, "slow-recovery")
        .shows("checksum mismatch");
    run(Layout::Balanced, RESTART_SECOND_API_AT_END, unreadable_after_restart)
        .violates(Liveness, "unreadable")
        .shows("through api-2")
        .shows("checksum mismatch");
    run(Layout::Balanced, RESTART_SECOND_API, read_only_after_restart)
        .violates(Liveness, "slow-recovery")
        .shows("read only");
}

#[test]
fn errors_that_were_as_frequent_before_the_fault_are_no_violation() {
    // Three of ten requests fail, which is too many for a valid verdict.
    run(Layout::Single, RESTART, |request| {
        (request.earlier_replies % 10 < 3).then_some(Answer::Error("connection closed"))
    })
    .has_status(Status::Unknown)
    .shows("failed without any fault");
}

#[test]
fn a_run_without_faults_must_end_as_well_as_it_began() {
    run(Layout::Single, NO_FAULTS, |request| {
        let count = request.earlier_replies;
        (count > 200 && count.is_multiple_of(2)).then_some(Answer::Error("out of connections"))
    })
    .violates(Liveness, "slow-recovery")
    .shows("out of connections");
}

#[test]
fn errors_that_grow_while_the_baseline_waits_are_not_valid() {
    for time_limit in [8, 15] {
        let plan = format!("time-limit = '{time_limit}s'\nrate = 100\nnemesis.kinds = []");
        run(Layout::Single, &plan, |request| {
            let count = request.earlier_replies;
            count.is_multiple_of(if count < 200 { 29 } else { 4 }).then_some(Answer::Error("out of memory"))
        })
        .has_status(Status::Unknown)
        .shows("out of memory");
    }
}

#[test]
fn a_program_that_never_accepts_a_write_gets_no_verdict() {
    run(Layout::Single, NO_FAULTS, |request| request.is_write.then_some(Answer::Abort("read only")))
        .has_status(Status::Unknown)
        .shows("no `write` succeeded");
}

#[test]
fn a_deadlock_is_a_violation() {
    run(Layout::Single, RESTART, |request| request.has_restarted.then_some(Answer::Block))
        .violates(Liveness, "slow-recovery")
        .shows("timed out");
}

#[test]
fn a_run_that_tested_little_says_so() {
    let plan = "time-limit = '2s'
        rate = 200
        nemesis.script = [{ at = '300ms', do = { fault = 'kill', target = 'all' } }]";
    run(Layout::Single, plan, |_| None)
        .has_status(Status::Valid)
        .notes(NoteKind::LittleTested)
        .shows("--time-limit");
}

#[test]
fn an_outage_of_writes_exceeds_its_limit_although_reads_succeed() {
    let plan = format!("{NO_FAULTS}\nmeasure.max-outage = '2s'");
    run(Layout::Single, &plan, |request| {
        let is_compacting = (seconds(5)..seconds(9)).contains(&request.uptime);
        (is_compacting && request.is_write).then_some(Answer::Abort("compacting"))
    })
    .violates(Liveness, "limit-exceeded");
}

#[test]
fn an_outage_after_a_kill_is_a_violation_despite_a_clock_fault() {
    run(Layout::Single, &search(&["clock", "kill"]), |request| {
        request.has_restarted.then_some(Answer::Unavailable("try another node"))
    })
    .violates(Liveness, "slow-recovery");
}

#[test]
fn refused_writes_after_a_kill_are_a_violation_despite_a_pause() {
    let plan = "time-limit = '5s'
        nemesis.script = [
            { at = '1s', for = '1500ms', do.fault = 'pause' },
            { at = '3s', for = '1500ms', do.fault = 'kill' },
        ]";
    run(Layout::Single, plan, read_only_after_restart).violates(Liveness, "slow-recovery");
}

#[test]
fn lost_writes_after_a_kill_are_a_violation_despite_a_pause() {
    let program = Program { layout: Layout::Single, ..Program::with_flaw(Flaw::LosesWrites) };
    Scenario::new(program, &search(&["pause", "kill"])).run().violates(Safety, "lost-element");
}

#[test]
fn a_verify_that_passes_when_it_is_repeated_gets_a_note_beside_a_client() {
    let traits = Traits { own_tests: true, ..Traits::default() };
    let program = Program { layout: Layout::Single, workload: Workload::Register, traits, flaw: None };
    // Only the program's own test creates records.
    let interceptor: Interceptor = |request| {
        let is_loading = request.has_restarted && request.uptime < seconds(15);
        (is_loading && request.body["type"] == "create").then_some(Answer::Error("loading"))
    };
    Scenario { interceptor: Some(interceptor), ..Scenario::new(program, RESTART) }
        .run()
        .has_status(Status::Valid)
        .shows("only when it was repeated: after `kill ")
        .shows("linearizable");
}

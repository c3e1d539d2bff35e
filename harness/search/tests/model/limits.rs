//! The same flaw is valid on one side of its limit, and invalid on the other.

use rashomon_core::Class::Liveness;

use crate::cluster::interceptor::{Answer, Interceptor};
use crate::draw::{script_text, step};
use crate::oracle::Truth;
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Traits, Workload, millis, seconds};
use crate::scenario::Scenario;

const KILL_DB: &str = "nemesis = { kinds = ['kill'], adaptive = true, only = ['kill db'] }";

/// Asserts that the `good` flaw happens and is valid, and that the `bad` one is evident and has this anomaly.
#[track_caller]
fn assert_limit(program: Program, plan: &str, [good, bad]: [Flaw; 2], anomaly: &str) {
    let run = |flaw| Scenario::new(Program { flaw: Some(flaw), ..program }, plan).run();
    assert!(run(good).assert_valid().oracle.has_harmless_flaw, "{good:?} has not happened");
    assert_eq!(run(bad).assert_invalid(anomaly).oracle.truth, Truth::Evident);
}

fn intercept(plan: &str, system_file: &'static str, interceptor: Interceptor) -> Outcome {
    let program = Program { layout: Layout::Single, workload: Workload::Register, ..Program::default() };
    Scenario { interceptor: Some(interceptor), system_file, ..Scenario::new(program, plan) }.run()
}

#[test]
fn a_recovery_must_end_within_its_timeout() {
    let flaws = [millis(19_500), millis(21_500)].map(Flaw::ReconnectsLate);
    assert_limit(Program::default(), KILL_DB, flaws, "slow-recovery");
}

#[test]
fn the_same_timeout_applies_to_a_fault_that_is_active_at_the_time_limit() {
    let traits = Traits { slow_start: seconds(14), ..Traits::default() };
    let flaws = [millis(19_500), millis(21_500)].map(Flaw::ReconnectsLate);
    let plan = "time-limit = '3s'\nnemesis.script = [{ at = '2s', do = { fault = 'kill', target = 'db' } }]";
    let program = Program { traits, workload: Workload::Register, ..Program::default() };
    assert_limit(program, plan, flaws, "unreadable");
}

#[test]
fn settle_is_no_extra_time_for_requests() {
    intercept(&script_text(&[step(1, 1, "kill", "api")], 3), "settle = '30s'", |request| {
        (request.has_restarted && request.uptime < seconds(35)).then_some(Answer::Unavailable("recovering"))
    })
    .violates(Liveness, "slow-recovery");
}

#[test]
fn one_request_in_fifty_may_fail_after_a_fault_but_not_one_in_eight() {
    let flaws = [50, 8].map(|one_in| Flaw::BrokenPool { one_in });
    assert_limit(Program::default(), KILL_DB, flaws, "slow-recovery");
}

#[test]
fn the_baseline_of_a_run_without_faults_does_not_include_later_errors() {
    // Another mix would also end the baseline.
    intercept("time-limit = '60s'\nnemesis.kinds = []\nmixes.recorded = []", "", |request| {
        let count = request.earlier_replies;
        (count > 200 && count.is_multiple_of(5)).then_some(Answer::Error("out of connections"))
    })
    .violates(Liveness, "slow-recovery");
}

#[test]
fn a_request_may_hang_only_until_its_timeout() {
    // So many clients get enough answers for a check before the first request times out.
    let plan = format!("rate = 100\nconcurrency = 100\n{KILL_DB}");
    let program = Program { workload: Workload::HomePage, ..Program::default() };
    assert_limit(program, &plan, [millis(990), millis(1010)].map(Flaw::HangingRequests), "slow-recovery");
}

#[test]
fn one_health_check_in_fifty_may_fail_but_not_one_in_four() {
    let program =
        Program { traits: Traits { health_checks: true, ..Traits::default() }, ..Program::default() };
    let flaws = [2, 25].map(|percent| Flaw::FlappingHealth { percent });
    assert_limit(program, KILL_DB, flaws, "slow-recovery");
}

/// A program with a restart policy, whose worker has no jobs.
fn idle_worker() -> Program {
    let traits = Traits { restart_policy: true, ..Traits::default() };
    Program { layout: Layout::Queue, workload: Workload::HomePage, traits, flaw: None }
}

#[test]
fn a_restart_policy_covers_the_first_ten_seconds_of_the_workload() {
    let flaws = [seconds(9), millis(10_500)].map(Flaw::IdleExit);
    assert_limit(idle_worker(), "time-limit = '12s'\nnemesis.kinds = []", flaws, "crash");
}

#[test]
fn a_restart_policy_covers_a_process_that_started_within_the_timeout_and_settle_after_a_fault() {
    let plan = script_text(&[step(1, 1, "kill", "db")], 26);
    assert_limit(idle_worker(), &plan, [millis(20_200), millis(21_500)].map(Flaw::LateExit), "crash");
}

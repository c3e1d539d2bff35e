//! Scenarios that once had a wrong verdict.

use std::time::Duration;

use rashomon_results::Status;

use crate::disturbance::Disturbance;
use crate::draw::{script_text, step};
use crate::oracle::Truth;
use crate::program::{Flaw, Layout, Program, Traits, Workload, millis, seconds};
use crate::scenario::Scenario;

#[test]
fn a_worker_may_be_recycled_if_only_verify_sees_its_jobs() {
    let traits = Traits { jobs_per_worker: 20, ..Traits::default() };
    let program = Program { layout: Layout::Queue, workload: Workload::TestsOnly, traits, flaw: None };
    Scenario::new(program, "nemesis.kinds = []").run().assert_valid();
}

#[test]
fn a_stuck_replica_is_not_taken_for_a_slow_queue() {
    // After a rare error, a read goes to the healthy replica. That must not look like progress.
    let traits = Traits { error_percent: 1, lag: seconds(2), ..Traits::default() };
    let flaw = Some(Flaw::StuckReplica);
    let program = Program { layout: Layout::Replicas, workload: Workload::Records, traits, flaw };
    for seed in 0..4 {
        let plan = format!("seed = {seed}\nrate = 20\nnemesis.kinds = ['kill']");
        Scenario::new(program, &plan).run().assert_invalid("no-progress");
    }
}

#[test]
fn a_timed_fault_waits_until_a_stalled_backlog_has_been_read() {
    let traits = Traits { latency: millis(300), service_time: millis(70), ..Traits::default() };
    let flaw = Some(Flaw::StuckWorker);
    let program = Program { layout: Layout::Queue, workload: Workload::Records, traits, flaw };
    let script = script_text(&[step(2, 1, "kill", "db"), step(15, 2, "kill", "worker")], 20);
    let plan = format!("seed = 100\nconcurrency = 4\n{script}");
    Scenario::new(program, &plan).run().assert_invalid("no-progress");
}

#[test]
fn a_short_budget_does_not_put_the_errors_of_the_start_into_the_baseline() {
    let traits = Traits { cold_start: seconds(8), ..Traits::default() };
    let scenario = Scenario::new(Program { traits, ..Program::default() }, "nemesis.kinds = ['kill']");
    Scenario { budget: Some(seconds(30)), ..scenario }.run().assert_valid();
}

#[test]
fn a_control_run_has_time_for_the_faults_that_were_postponed() {
    let program = Program { layout: Layout::Single, ..Program::with_flaw(Flaw::NeedsMonotonicClock) };
    let plan = script_text(&[step(1, 1, "clock", "api"), step(13, 4, "pause", "api")], 15);
    Scenario::new(program, &plan).run().assert_invalid("slow-recovery");
}

#[test]
fn errors_of_the_start_do_not_hide_a_stuck_replica() {
    let traits = Traits { cold_start: seconds(3), ..Traits::default() };
    let program = Program { layout: Layout::Replicas, traits, ..Program::with_flaw(Flaw::StuckReplica) };
    let script = script_text(&[step(1, 2, "kill", "db"), step(16, 1, "kill", "api")], 18);
    // With some of these seeds, a node fails all reads of the warm-up.
    for seed in 0..12 {
        Scenario::new(program, &format!("seed = {seed}\n{script}")).run().assert_invalid("no-progress");
    }
}

#[test]
fn a_recovery_check_does_not_overload_a_slow_program() {
    let traits = Traits {
        cold_start: seconds(8),
        latency: millis(129),
        service_time: millis(233),
        error_percent: 1,
        jobs_per_worker: 12,
        ..Traits::default()
    };
    let program = Program { layout: Layout::Queue, workload: Workload::Records, traits, flaw: None };
    let plan =
        "seed = 511\nrate = 3\nconcurrency = 5\nnemesis = { kinds = ['kill', 'clock'], adaptive = true }";
    Scenario::new(program, plan).run().assert_valid();
}

#[test]
fn a_worker_that_is_recycled_during_a_check_does_not_hide_a_loss() {
    let traits = Traits { jobs_per_worker: 20, own_tests: true, ..Traits::default() };
    let flaw = Some(Flaw::LosesWrites);
    let program = Program { layout: Layout::Queue, workload: Workload::Records, traits, flaw };
    let script = script_text(&[step(2, 1, "kill", "db"), step(15, 2, "kill", "worker")], 20);
    Scenario::new(program, &format!("seed = 0\nconcurrency = 2\n{script}"))
        .run()
        .assert_invalid("lost-record");
}

#[test]
fn a_few_errors_of_a_late_start_do_not_hide_a_broken_node() {
    let traits = Traits { cold_start: millis(3204), refuses_cleanly: true, ..Traits::default() };
    let flaw = Some(Flaw::NEVER_RECONNECTS);
    let program = Program { layout: Layout::Balanced, workload: Workload::Set, traits, flaw };
    let script = script_text(&[step(2, 1, "kill", "db"), step(15, 2, "kill", "api")], 20);
    Scenario::new(program, &format!("seed = 983\nrate = 20\nconcurrency = 2\n{script}"))
        .run()
        .assert_invalid("slow-recovery");
}

#[test]
fn a_locked_key_is_found_although_its_errors_are_rare() {
    let traits = Traits {
        slow_start: seconds(6),
        service_time: Duration::from_nanos(139_285_714),
        exits_without_database: true,
        own_tests: true,
        ..Traits::default()
    };
    let flaw = Some(Flaw::LockedKey);
    let program = Program { layout: Layout::Tiers, workload: Workload::Register, traits, flaw };
    let script = script_text(&[step(2, 2, "kill", "db"), step(22, 2, "kill", "api")], 27);
    let plan = |seed| format!("seed = {seed}\nrate = 3\nconcurrency = 7\nmixes.recorded = []\n{script}");
    // Only a kill during a write locks a key.
    let mut outcomes = (92..200).map(|seed| Scenario::new(program, &plan(seed)).run());
    outcomes.find(|outcome| outcome.oracle.truth != Truth::Correct).unwrap().assert_invalid("slow-recovery");
}

#[test]
fn a_write_that_ends_after_the_time_limit_gets_its_key_checked() {
    let traits = Traits { exits_without_database: true, own_tests: true, ..Traits::default() };
    let flaw = Some(Flaw::LockedKey);
    let program = Program { layout: Layout::Balanced, workload: Workload::Register, traits, flaw };
    let script = script_text(&[step(2, 2, "power-off", "db"), step(4, 3, "power-off", "api")], 6);
    let scenario = Scenario::new(program, &format!("seed = 150\nrate = 20\nconcurrency = 8\n{script}"));
    // The busy machine keeps the write open for longer.
    let disturbance = Some(Disturbance::Busy { at: millis(10_368), length: seconds(14), factor: 7 });
    Scenario { disturbance, ..scenario }.run().assert_invalid("slow-recovery");
}

#[test]
fn the_errors_of_a_tolerated_exit_do_not_turn_rare_errors_into_a_failed_recovery() {
    let traits =
        Traits { error_percent: 2, refuses_cleanly: true, restart_policy: true, ..Traits::default() };
    let flaw = Some(Flaw::LateExit(seconds(18)));
    let program = Program { layout: Layout::Tiers, workload: Workload::Register, traits, flaw };
    let script = script_text(&[step(1, 2, "restart", "db")], 32);
    // With these seeds, the baseline has no error by luck.
    for seed in [511, 513, 519] {
        let outcome = Scenario::new(program, &format!("seed = {seed}\nconcurrency = 6\n{script}")).run();
        // The restart of the database may meet too few requests for a valid verdict.
        assert!(outcome.status == Status::Valid || outcome.verdict().is_vacuous(), "{outcome}");
    }
}

#[test]
fn a_health_check_that_a_freeze_has_broken_in_the_baseline_does_not_allow_later_failures() {
    let traits = Traits { has_short_timeouts: true, health_checks: true, ..Traits::default() };
    let program = Program { traits, ..Program::with_flaw(Flaw::FlappingHealth { percent: 60 }) };
    let disturbance = Some(Disturbance::Freeze { at: seconds(2), length: seconds(30) });
    let outcome = Scenario { disturbance, ..Scenario::new(program, "nemesis.kinds = ['kill']") }.run();
    assert_ne!(outcome.status, Status::Valid, "{outcome}");
}

#[test]
fn errors_of_the_start_do_not_hide_that_requests_need_the_database() {
    let traits = Traits { cold_start: millis(6105), error_percent: 2, ..Traits::default() };
    let program = Program { layout: Layout::Replicas, workload: Workload::Records, traits, flaw: None };
    let script = script_text(&[step(1, 2, "stop", "db")], 5);
    Scenario::new(program, &format!("seed = 524\nrate = 20\nconcurrency = 2\n{script}")).run().assert_valid();
}

#[test]
fn a_control_run_without_faults_also_waits_for_the_errors_of_the_start_to_end() {
    let traits = Traits { cold_start: millis(5912), ..Traits::default() };
    let program = Program { traits, ..Program::with_flaw(Flaw::NeedsMonotonicClock) };
    let script = script_text(&[step(1, 1, "clock", "api")], 3);
    Scenario::new(program, &format!("seed = 0\nrate = 5\nconcurrency = 2\n{script}"))
        .run()
        .assert_invalid("slow-recovery");
}

#[test]
fn a_baseline_with_errors_outlasts_a_slow_start() {
    // Retries hide half of these errors, which leaves about as many as a baseline may have.
    let traits = Traits {
        cold_start: seconds(8),
        service_time: millis(18),
        refuses_cleanly: true,
        ..Traits::default()
    };
    let program = Program { layout: Layout::Replicas, traits, ..Program::default() };
    let script = script_text(&[step(1, 1, "kill", "api")], 3);
    for seed in 295..299 {
        Scenario::new(program, &format!("seed = {seed}\nrate = 20\nconcurrency = 4\n{script}"))
            .run()
            .assert_valid();
    }
}

#[test]
fn a_check_ends_although_its_health_checks_never_stop_flapping() {
    let traits = Traits {
        latency: millis(23),
        service_time: millis(136),
        error_percent: 2,
        unanswered_request: 124,
        breaker: seconds(7),
        has_short_timeouts: true,
        health_checks: true,
        own_tests: true,
        ..Traits::default()
    };
    let program = Program {
        layout: Layout::Replicas,
        traits,
        ..Program::with_flaw(Flaw::FlappingHealth { percent: 50 })
    };
    let script = script_text(&[step(2, 4, "kill", "db"), step(31, 2, "kill", "api")], 36);
    let scenario = Scenario::new(program, &format!("seed = 22\nrate = 3\nconcurrency = 7\n{script}"));
    // After the freeze, the health checks already flap in the baseline, so a check allows as many failures.
    let disturbance = Some(Disturbance::Freeze { at: millis(388), length: millis(40_738) });
    Scenario { disturbance, keep_going: true, ..scenario }.run().has_status(Status::Unknown);
}

#[test]
fn a_replica_gets_its_time_to_catch_up_after_each_relapse_of_a_health_check() {
    let traits = Traits {
        slow_start: millis(2044),
        latency: millis(300),
        unanswered_request: 111,
        lag: seconds(3),
        breaker: seconds(7),
        health_checks: true,
        ..Traits::default()
    };
    let program = Program {
        layout: Layout::Replicas,
        traits,
        ..Program::with_flaw(Flaw::FlappingHealth { percent: 20 })
    };
    let plan = "seed = 909\nrate = 3\nconcurrency = 9\nnemesis = { kinds = ['kill'], adaptive = true }";
    Scenario { system_file: "expected-errors = '25%'", ..Scenario::new(program, plan) }
        .run()
        .has_status(Status::Valid);
}

#[test]
fn one_error_of_a_rare_operation_does_not_continue_the_outage_of_a_restart() {
    let traits = Traits {
        slow_start: millis(4067),
        error_percent: 3,
        unanswered_request: 213,
        refuses_cleanly: true,
        exits_without_database: true,
        ..Traits::default()
    };
    let program = Program { layout: Layout::Balanced, workload: Workload::Register, traits, flaw: None };
    let plan =
        "seed = 927\nrate = 3\nconcurrency = 4\nnemesis = { kinds = ['power-off', 'stop'], adaptive = true }";
    Scenario::new(program, plan).run().assert_valid();
}

#[test]
fn a_burst_of_errors_among_many_requests_may_be_chance() {
    let traits =
        Traits { error_percent: 2, refuses_cleanly: true, restart_policy: true, ..Traits::default() };
    let program = Program { layout: Layout::Single, traits, ..Program::default() };
    let script = script_text(&[step(2, 3, "kill", "api"), step(34, 2, "kill", "api")], 39);
    let scenario = Scenario::new(program, &format!("seed = 134\nrate = 10\nconcurrency = 4\n{script}"));
    let disturbance = Some(Disturbance::Freeze { at: millis(4898), length: millis(5419) });
    Scenario { disturbance, budget: Some(seconds(82)), ..scenario }.run().assert_valid();
}

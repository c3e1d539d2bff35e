//! A suspicion is confirmed, is cleared, or ends as unknown.

use std::time::Duration;

use rashomon_results::{NoteKind, Status};

use crate::disturbance::Disturbance;
use crate::draw::{script_text, step};
use crate::program::{Flaw, Layout, Program, Traits, Workload, millis, seconds};
use crate::scenario::Scenario;

const KILLS: &str = "nemesis.kinds = ['kill']";
const NO_FAULTS: &str = "time-limit = '8s'\nnemesis.kinds = []";

fn with_restarts(flaw: Flaw) -> Program {
    Program { traits: Traits { restart_policy: true, ..Traits::default() }, ..Program::with_flaw(flaw) }
}

#[test]
fn an_earlier_fault_does_not_cover_a_crash_that_needs_none() {
    let plan = script_text(&[step(1, 1, "kill", "db")], 30);
    let outcome =
        Scenario::new(with_restarts(Flaw::CrashesAtRequest(250)), &plan).run().assert_invalid("crash");
    assert_eq!(outcome.shows("also exits without a fault").clusters, 2);
}

#[test]
fn a_fault_at_the_same_time_does_not_cover_a_crash_that_needs_none() {
    let program = with_restarts(Flaw::CrashesAtRequest(150));
    let plan = script_text(&[step(1, 20, "clock", "db")], 22);
    Scenario::new(program, &plan).run().assert_invalid("crash").shows("also exits without a fault");
}

#[test]
fn an_exit_after_a_fault_needs_a_run_without_faults_even_after_the_budget() {
    let plan = script_text(&[step(1, 1, "kill", "db")], 20);
    let late = Scenario::new(with_restarts(Flaw::LateExit(seconds(9))), &plan);
    assert_eq!(late.run().assert_valid().notes(NoteKind::Exits).clusters, 2);
    assert_eq!(Scenario { budget: Some(seconds(45)), ..late }.run().assert_valid().clusters, 2);

    let traits = Traits { exits_without_database: true, ..Traits::default() };
    let at_once = Scenario::new(Program { traits, ..Program::default() }, &plan);
    assert_eq!(at_once.run().assert_valid().clusters, 2);
}

#[test]
fn an_exit_that_repeats_after_the_same_fault_counts_on_a_busy_machine() {
    let disturbance = Some(Disturbance::Busy { at: Duration::ZERO, length: seconds(900), factor: 8 });
    let scenario = Scenario::new(Program::with_flaw(Flaw::CrashesAtRestart), KILLS);
    Scenario { disturbance, ..scenario }.run().assert_invalid("crash");
}

#[test]
fn the_next_fault_waits_for_stale_reads() {
    let program = Program { layout: Layout::Replicas, ..Program::with_flaw(Flaw::StaleReads) };
    let script = script_text(&[step(1, 1, "kill", "db"), step(11, 1, "kill", "api")], 13);
    let plan = format!("rate = 50\nworkload-options.key-lifetime = 1000\n{script}");
    Scenario::new(program, &plan).run().assert_invalid("stale-answers");
}

#[test]
fn errors_without_a_fault_need_a_line_in_the_system_file() {
    let program = Program::with_flaw(Flaw::AlwaysFailing { one_in: 5 });
    for plan in [KILLS, NO_FAULTS] {
        let scenario = Scenario::new(program, plan);
        scenario.run().has_status(Status::Unknown).shows("null pointer").shows("expected-errors = \"");
        Scenario { system_file: "expected-errors = '25%'", ..scenario }.run().has_status(Status::Valid);
    }
}

#[test]
fn a_health_check_that_always_comes_and_goes_is_not_healthy() {
    let traits = Traits { health_checks: true, ..Traits::default() };
    for plan in [KILLS, NO_FAULTS] {
        Scenario::new(Program { traits, ..Program::with_flaw(Flaw::AlwaysFlapping) }, plan)
            .run()
            .has_status(Status::Unknown)
            .shows("health checks of api failed without any fault");
    }
}

#[test]
fn server_errors_in_bursts_are_not_healthy() {
    let plan = format!("rate = 50\nconcurrency = 8\n{KILLS}");
    Scenario::new(Program::with_flaw(Flaw::FailsInBursts), &plan)
        .run()
        .has_status(Status::Unknown)
        .shows("arrivals=bursts")
        .shows("null pointer");
}

#[test]
fn our_own_bursts_convict_no_program() {
    let run = |time| {
        let traits = Traits { sheds_load: seconds(time), ..Traits::default() };
        let program = Program { layout: Layout::Single, workload: Workload::Register, traits, flaw: None };
        Scenario::new(program, &format!("rate = 50\n{NO_FAULTS}")).run()
    };
    run(3).assert_valid();
    assert_eq!(run(60).has_status(Status::Unknown).shows("under the load of the test").clusters, 2);
}

#[test]
fn a_rise_to_five_percent_of_errors_is_invalid_in_nine_of_ten_runs() {
    let program =
        Program { workload: Workload::Register, ..Program::with_flaw(Flaw::BrokenPool { one_in: 20 }) };
    let is_invalid = |seed: &u32| {
        Scenario::new(program, &format!("seed = {seed}\nrate = 100\n{KILLS}")).run().status == Status::Invalid
    };
    assert!((0..10).filter(is_invalid).count() >= 9);
}

#[test]
fn a_retry_at_another_node_hides_no_server_error() {
    let program = Program {
        layout: Layout::Balanced,
        workload: Workload::Register,
        ..Program::with_flaw(Flaw::FailsInBursts)
    };
    let plan = "seed = 126\nrate = 20\nconcurrency = 4\nnemesis = { kinds = ['restart'], adaptive = true }";
    Scenario::new(program, plan).run().has_status(Status::Unknown).shows("null pointer");
}

#[test]
fn an_outage_counts_while_the_end_of_a_run_waits_for_queued_work() {
    let program = Program { layout: Layout::Queue, ..Program::with_flaw(Flaw::ReconnectsLate(seconds(27))) };
    let plan = script_text(&[step(1, 6, "partition", "db")], 3);
    Scenario::new(program, &plan).run().assert_invalid("slow-recovery");
}

#[test]
fn repeated_final_reads_hide_no_server_error() {
    let program = Program { workload: Workload::Records, ..Program::with_flaw(Flaw::FailsInBursts) };
    Scenario::new(program, "seed = 143\nconcurrency = 9\ntime-limit = '40s'\nnemesis.kinds = []")
        .run()
        .has_status(Status::Unknown)
        .shows("final reads failed at first");
}

#[test]
fn our_own_final_reads_convict_no_program() {
    let run = |time| {
        let traits = Traits { sheds_load: seconds(time), ..Traits::default() };
        let program = Program { layout: Layout::Queue, workload: Workload::Records, traits, flaw: None };
        let plan = "seed = 840\nrate = 20\nconcurrency = 8\ntime-limit = '30s'\nnemesis.kinds = []";
        Scenario::new(program, &format!("{plan}\nmixes.recorded = []")).run()
    };
    run(4).assert_valid();
    assert_eq!(run(60).has_status(Status::Unknown).shows("under the load of the test").clusters, 2);
}

#[test]
fn an_outage_that_ends_just_after_the_deadline_counts_between_two_reads_of_the_backlog() {
    let flaw = Flaw::ReconnectsLate(seconds(22));
    let program = Program { layout: Layout::Tiers, workload: Workload::Records, ..Program::with_flaw(flaw) };
    let load = "seed = 606\nrate = 20\nconcurrency = 2\ntime-limit = '18s'";
    let plan = format!("{load}\nnemesis = {{ kinds = ['stop'], interval = '3s' }}");
    Scenario::new(program, &plan).run().assert_invalid("slow-recovery");
}

#[test]
fn a_node_that_answers_our_own_reads_has_no_outage_of_reads() {
    let traits = Traits {
        latency: Duration::from_millis(300),
        error_percent: 3,
        unanswered_request: 11,
        refuses_cleanly: true,
        ..Traits::default()
    };
    let flaw = Some(Flaw::ReconnectsLate(seconds(18)));
    let program = Program { layout: Layout::Balanced, workload: Workload::Set, traits, flaw };
    let load = "seed = 731\nrate = 3\nconcurrency = 2\ntime-limit = '34s'";
    let plan = format!("{load}\nnemesis = {{ kinds = ['kill', 'clock'], adaptive = true, search = false }}");
    Scenario::new(program, &plan).run().assert_valid();
}

#[test]
fn a_mix_with_few_writes_does_not_hide_the_outage_of_a_database() {
    let traits = Traits { refuses_cleanly: true, own_tests: true, ..Traits::default() };
    let flaw = Some(Flaw::ReconnectsLate(seconds(18)));
    let program = Program { layout: Layout::Replicas, workload: Workload::Set, traits, flaw };
    let load = "seed = 334\nrate = 5\nconcurrency = 2";
    let plan = format!("{load}\nnemesis = {{ kinds = ['kill'], adaptive = true, search = false }}");
    Scenario { budget: Some(seconds(72)), ..Scenario::new(program, &plan) }.run().assert_valid();
}

#[test]
fn a_timed_fault_does_not_clear_a_health_check_that_comes_and_goes() {
    let program = Program {
        layout: Layout::Replicas,
        workload: Workload::TestsOnly,
        traits: Traits { health_checks: true, ..Traits::default() },
        flaw: Some(Flaw::FlappingHealth { percent: 50 }),
    };
    let plan = "seed = 116\ntime-limit = '30s'\nnemesis = { kinds = ['kill'], interval = '5s' }";
    Scenario::new(program, plan).run().assert_invalid("slow-recovery");
}

#[test]
fn errors_of_a_burst_count_if_they_end_only_after_a_check_has_begun() {
    let program = Program {
        layout: Layout::Tiers,
        workload: Workload::Register,
        traits: Traits { latency: millis(199), own_tests: true, ..Traits::default() },
        flaw: Some(Flaw::FailsInBursts),
    };
    let plan = "seed = 60\nrate = 50\nconcurrency = 9\nnemesis = { kinds = ['clock'], adaptive = true, search = false }";
    Scenario::new(program, plan).run().has_status(Status::Unknown).shows("arrivals");
}

#[test]
fn a_failed_start_long_after_a_fault_proves_nothing_on_a_busy_machine() {
    let traits = Traits {
        slow_start: millis(1801),
        cold_start: millis(1301),
        error_percent: 1,
        exits_without_database: true,
        has_short_timeouts: true,
        ..Traits::default()
    };
    let program = Program { layout: Layout::Balanced, workload: Workload::TestsOnly, traits, flaw: None };
    let disturbance = Some(Disturbance::Busy { at: Duration::ZERO, length: seconds(900), factor: 6 });
    let plan = "seed = 933\nnemesis = { kinds = ['kill'], adaptive = true, search = true }";
    Scenario { disturbance, ..Scenario::new(program, plan) }.run().has_status(Status::Unknown);
}

#[test]
fn a_skipped_fault_does_not_make_the_refusals_after_a_burst_errors() {
    let traits =
        Traits { cold_start: seconds(8), sheds_load: millis(2367), own_tests: true, ..Traits::default() };
    let program = Program { layout: Layout::Balanced, workload: Workload::Set, traits, flaw: None };
    let load = "seed = 614\nrate = 20\nconcurrency = 8\ntime-limit = '36s'";
    let plan = format!("{load}\nnemesis = {{ kinds = ['kill', 'partition'], interval = '6s' }}");
    Scenario::new(program, &plan).run().assert_valid();
}

#[test]
fn stalls_explain_a_final_read_although_the_others_end_on_a_calm_machine() {
    let traits =
        Traits { latency: millis(252), breaker: seconds(7), has_short_timeouts: true, ..Traits::default() };
    let program = Program { layout: Layout::Balanced, workload: Workload::Records, traits, flaw: None };
    let disturbance = Some(Disturbance::Busy { at: seconds(80), length: seconds(900), factor: 7 });
    let plan = "seed = 30\nrate = 20\nconcurrency = 4\ntime-limit = '60s'\nnemesis.kinds = []";
    Scenario { disturbance, ..Scenario::new(program, plan) }
        .run()
        .has_status(Status::Unknown)
        .shows("stalls");
}

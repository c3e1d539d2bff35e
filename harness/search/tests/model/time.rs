//! The verdicts on a busy or frozen machine, and after Ctrl-C. The property allows `unknown` for all of them.

use rashomon_core::Cause;
use rashomon_results::{Ended, Status};

use crate::cluster::interceptor::{Answer, Request};
use crate::disturbance::Disturbance;
use crate::draw::{script_text, step};
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Traits, Workload, millis, seconds};
use crate::scenario::Scenario;

const KILL: &str = "nemesis.kinds = ['kill']";
const BUSY: Disturbance = Disturbance::Busy { at: seconds(0), length: seconds(5000), factor: 8 };

fn run(program: Program, plan: &str, disturbance: Disturbance) -> Outcome {
    Scenario { disturbance: Some(disturbance), ..Scenario::new(program, plan) }.run()
}

fn with_traits(traits: Traits) -> Program {
    Program { traits, ..Program::default() }
}

#[track_caller]
fn assert_unknown(outcome: &Outcome, cause: Cause) {
    let first = outcome.verdict().problems.first().map(|problem| problem.cause);
    assert_eq!((outcome.status, first), (Status::Unknown, Some(cause)), "{outcome}");
}

#[test]
fn a_busy_machine_makes_a_slow_start_longer_but_not_late() {
    let program = with_traits(Traits { slow_start: seconds(6), ..Traits::default() });
    let calm = Scenario::new(program, KILL).run().assert_valid();
    let busy = run(program, KILL, BUSY).assert_valid();
    assert!(busy.elapsed > calm.elapsed * 5, "{:?} and {:?}", busy.elapsed, calm.elapsed);
    assert!(busy.verdict().stalls.total() > busy.elapsed / 2);
}

#[test]
fn a_program_that_hangs_or_loses_writes_stays_invalid_on_a_busy_machine() {
    run(Program::with_flaw(Flaw::HangsAtRestart), KILL, BUSY).assert_invalid("not-ready");
    run(Program::with_flaw(Flaw::NEVER_RECONNECTS), KILL, BUSY).assert_invalid("slow-recovery");
    run(Program::with_flaw(Flaw::LosesWrites), KILL, BUSY).assert_invalid("lost-element");
}

#[test]
fn lost_work_is_the_same_anomaly_on_a_busy_machine() {
    let program = Program { layout: Layout::Queue, ..Program::with_flaw(Flaw::LosesWrites) };
    let calm = Scenario::new(program, KILL).run().assert_invalid("lost-element");
    let busy = run(program, KILL, BUSY);
    assert_eq!(busy.anomalies(), calm.anomalies(), "{busy}");
}

#[test]
fn the_final_reads_follow_a_recovery_that_a_freeze_may_have_delayed() {
    let program = Program {
        layout: Layout::Queue,
        workload: Workload::Records,
        ..Program::with_flaw(Flaw::StuckWorker)
    };
    let plan = script_text(&[step(2, 1, "kill", "db")], 10);
    let outcome = run(program, &plan, Disturbance::Freeze { at: seconds(25), length: seconds(4) });
    assert!(!outcome.runs[0].facts.record.lacks_final_reads, "{outcome}");
    // The control run shows the hang. The jobs behind it are not called lost.
    assert_eq!(outcome.anomalies(), ["no-progress"].into(), "{outcome}");
}

#[test]
fn an_exit_after_a_freeze_is_no_evidence() {
    let freeze = Disturbance::Freeze { at: seconds(12), length: seconds(4) };
    let plan = "time-limit = '30s'\nnemesis.kinds = []";
    run(Program::default(), plan, freeze).assert_valid();
    let program = with_traits(Traits { lease: seconds(3), ..Traits::default() });
    assert_unknown(&run(program, plan, freeze), Cause::Starved);
}

#[test]
fn a_node_is_not_restarted_after_an_exit_that_a_freeze_has_caused() {
    let program = with_traits(Traits { lease: seconds(3), ..Traits::default() });
    let freeze = Disturbance::Freeze { at: seconds(12), length: seconds(4) };
    let outcome = run(program, "time-limit = '30s'\nnemesis.kinds = []", freeze);
    assert_eq!(outcome.verdict().totals.restarts, Some(0), "{outcome}");
}

#[test]
fn a_restart_after_a_freeze_does_not_hide_a_failure() {
    let traits = Traits { lease: seconds(2), restart_policy: true, ..Traits::default() };
    let program = Program { traits, ..Program::with_flaw(Flaw::NEVER_RECONNECTS) };
    let plan = script_text(&[step(2, 2, "kill", "db")], 20);
    let freeze = Disturbance::Freeze { at: seconds(28), length: seconds(4) };
    run(program, &plan, freeze).assert_invalid("slow-recovery");
}

#[test]
fn errors_that_stalls_cause_in_the_baseline_allow_no_later_errors() {
    let program = with_traits(Traits { has_short_timeouts: true, ..Traits::default() });
    assert_unknown(&run(program, KILL, BUSY), Cause::Starved);
    let briefly = Disturbance::Busy { at: seconds(0), length: seconds(30), factor: 8 };
    let outcome = run(program, KILL, briefly).assert_valid();
    assert_eq!(outcome.runs[0].facts.record.baseline.errors, 0);
}

#[test]
fn stalls_end_a_run_within_its_budget() {
    let scenario =
        Scenario { budget: Some(seconds(60)), ..Scenario::new(Program::default(), "time-limit = '20s'") };
    let outcome = Scenario { disturbance: Some(BUSY), ..scenario }.run();
    assert_eq!((outcome.status, outcome.verdict().ended), (Status::Unknown, Ended::Stalled));
    assert!(outcome.verdict().summary.contains("--budget") && outcome.elapsed <= seconds(60), "{outcome}");
}

#[test]
fn ctrl_c_does_not_turn_the_lag_of_a_replica_into_a_loss() {
    let traits = Traits { lag: seconds(3), ..Traits::default() };
    let program = Program { layout: Layout::Replicas, traits, ..Program::default() };
    for at in (1000..20_000).step_by(1700) {
        let outcome = run(program, KILL, Disturbance::Interrupt { at: millis(at) });
        assert_unknown(&outcome, Cause::Interrupted);
    }
}

#[test]
fn timeouts_in_the_baseline_do_not_make_later_refusals_valid() {
    /// Every third write times out before the restart, and is refused after it.
    fn degrades(request: &Request<'_>) -> Option<Answer> {
        let is_hit = request.body.get("element")?.as_u64()? % 3 == 0;
        is_hit.then_some(if request.has_restarted { Answer::Abort("no connection") } else { Answer::Block })
    }
    let program = Program { layout: Layout::Single, ..Program::default() };
    let outcome = Scenario { interceptor: Some(degrades), ..Scenario::new(program, KILL) }.run();
    outcome.has_status(Status::Unknown).shows("timed out");
}

#[test]
fn verify_runs_before_a_timed_fault_can_repair_a_worker() {
    let program = Program {
        layout: Layout::Queue,
        workload: Workload::TestsOnly,
        ..Program::with_flaw(Flaw::StuckWorker)
    };
    let plan = script_text(&[step(2, 1, "kill", "db"), step(16, 1, "kill", "worker")], 20);
    Scenario::new(program, &plan).run().assert_invalid("verify-failed");
}

#[test]
fn errors_that_come_and_go_on_a_busy_machine_are_no_hang() {
    let traits =
        Traits { latency: millis(188), breaker: millis(3501), has_short_timeouts: true, ..Traits::default() };
    let program = Program { layout: Layout::Queue, workload: Workload::Set, traits, flaw: None };
    let plan = "seed = 511\nrate = 3\nconcurrency = 4\nnemesis.kinds = ['pause']";
    let busy = Disturbance::Busy { at: millis(36_331), length: seconds(900), factor: 9 };
    assert_unknown(&run(program, plan, busy), Cause::Starved);
}

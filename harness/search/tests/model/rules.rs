//! Tests of single rules of the harness.

use rashomon_results::trials::TrialStatus;
use rashomon_results::{Ended, NoteKind, Status};

use crate::program::{Flaw, Layout, Program, Traits, Workload, seconds};
use crate::scenario::Scenario;

const TRIALS: &str = "nemesis.kinds = ['kill', 'pause']";
const SEARCH: &str = "nemesis = { kinds = ['kill', 'pause', 'partition'], adaptive = true, search = true }";
const CLOCK_JUMP: &str = "nemesis.script = [
    { at = '2s', for = '2s', do = { fault = 'clock', target = 'all', skew.ahead = '5m' } },
]";

fn explore(program: Program, plan: &str, budget: u64) -> Scenario {
    Scenario { budget: Some(seconds(budget)), ..Scenario::new(program, plan) }
}

#[test]
fn a_scenario_repeats_exactly() {
    let program = Program { layout: Layout::Queue, ..Program::with_flaw(Flaw::LosesWrites) };
    let [first, second] = [(); 2].map(|()| explore(program, SEARCH, 60).run());
    assert_eq!(first.elapsed, second.elapsed);
    assert_eq!(first.runs[0].history.ops(), second.runs[0].history.ops());
}

#[test]
fn a_circuit_breaker_must_close_within_the_recovery_timeout() {
    let run = |time| {
        let traits = Traits { breaker: seconds(time), ..Traits::default() };
        Scenario::new(Program { traits, ..Program::default() }, "nemesis.kinds = ['kill']").run()
    };
    run(15).assert_valid();
    assert_eq!(run(40).status, Status::Invalid);
}

#[test]
fn a_short_budget_drops_trials_but_no_checks() {
    let outcome = explore(Program::default(), SEARCH, 40).run().assert_valid();
    assert_eq!(outcome.verdict().ended, Ended::Budget);
    assert!(!outcome.runs[0].facts.record.final_reads.is_empty());
    assert!(outcome.elapsed <= seconds(40), "{:?}", outcome.elapsed);
}

#[test]
fn a_search_uses_its_budget_unless_it_finds_a_violation() {
    let correct = explore(Program::default(), SEARCH, 400).run().assert_valid();
    assert!(correct.runs.len() > 1);
    assert!((seconds(360)..seconds(400)).contains(&correct.elapsed), "{:?}", correct.elapsed);
    let broken = explore(Program::with_flaw(Flaw::NEVER_RECONNECTS), SEARCH, 400).run();
    assert_eq!(broken.assert_invalid("slow-recovery").runs.len(), 1);
}

#[test]
fn a_run_ends_at_its_first_violation() {
    let program = Program { workload: Workload::Register, ..Program::with_flaw(Flaw::LosesWrites) };
    let plan = "time-limit = '10m'\nrate = 50\nnemesis = { kinds = ['kill'], interval = '2s' }";
    let outcome = Scenario::new(program, plan).run();
    assert_eq!((outcome.status, outcome.verdict().ended), (Status::Invalid, Ended::Violation));
    assert!(outcome.elapsed < seconds(120), "{:?}", outcome.elapsed);
}

#[test]
fn a_control_run_decides_a_failure_after_a_clock_fault_if_the_budget_has_time() {
    let program = Program::with_flaw(Flaw::NeedsMonotonicClock);
    let decided = Scenario::new(program, CLOCK_JUMP).run().assert_invalid("slow-recovery");
    assert_eq!(decided.clusters, 2);
    let hurried = explore(program, CLOCK_JUMP, 30).run();
    assert_eq!((hurried.status, hurried.clusters), (Status::Unknown, 1));
    assert!(hurried.verdict().notes.iter().any(|note| note.kind == NoteKind::ControlRun));
}

#[test]
fn a_fresh_cluster_runs_the_remaining_trials_after_a_known_failure() {
    let system_file = "[[known]]
        anomaly = ['slow-recovery', 'unreadable']
        target = 'db'
        reason = 'the API does not reconnect'";
    let program = Program::with_flaw(Flaw::NEVER_RECONNECTS);
    let outcome = Scenario { system_file, ..Scenario::new(program, TRIALS) }.run();
    assert_eq!(outcome.status, Status::Known, "{outcome}");
    assert!(outcome.clusters > 1);
    assert!(outcome.verdict().trials.iter().all(|trial| trial.status != TrialStatus::NotRun));
}

#[test]
fn a_partition_within_a_service_is_in_its_row() {
    let plan = "nemesis.script = [
        { at = '2s', for = '2s', do = { fault = 'partition', shape.links = [{ from = 'n2', to = 'n3' }] } },
    ]";
    let outcome = Scenario::new(Program { layout: Layout::Replicas, ..Program::default() }, plan).run();
    let services: Vec<_> = outcome.verdict().services.cells.iter().map(|cell| &cell.service).collect();
    assert_eq!(services, ["api"], "{outcome}");
    assert!(outcome.runs[0].facts.record.faults[0].is_internal);
}

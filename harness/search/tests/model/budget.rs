//! A command uses its budget, and ends within it.

use rashomon_results::{Ended, NoteKind, Status};

use crate::disturbance::Disturbance;
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Traits, Workload, seconds};
use crate::scenario::Scenario;
use crate::system_file::RECOVERY_TIMEOUT;

const TRIALS: &str = "nemesis = { kinds = ['kill', 'pause'], implied = ['kill', 'pause'], adaptive = true }";
const TIMED: &str = "nemesis = { kinds = ['kill'], interval = '2s' }";
const KILL_DB: &str = "nemesis.script = [{ at = '1s', for = '2s', do = { fault = 'kill', target = 'db' } }]";

fn within(budget: u64, program: Program, plan: &str) -> Scenario {
    Scenario { budget: Some(seconds(budget)), ..Scenario::new(program, plan) }
}

fn has_note(outcome: &Outcome, kind: NoteKind, text: &str) -> bool {
    outcome.verdict().notes.iter().any(|note| note.kind == kind && note.text.contains(text))
}

#[test]
fn a_correct_program_is_tested_within_any_budget() {
    for plan in [TRIALS, TIMED, "nemesis.kinds = []"] {
        for budget in (17..60).step_by(5) {
            let outcome = within(budget, Program::default(), plan).run();
            assert!(outcome.elapsed <= seconds(budget), "{plan}, {budget} s: {:?}", outcome.elapsed);
            outcome.assert_valid();
        }
    }
}

#[test]
fn a_starved_run_ends_within_any_budget() {
    let disturbance = Some(Disturbance::Busy { at: seconds(0), length: seconds(5000), factor: 3 });
    for plan in [TRIALS, TIMED] {
        for budget in (14..100).step_by(7) {
            let outcome = Scenario { disturbance, ..within(budget, Program::default(), plan) }.run();
            assert!(outcome.elapsed <= seconds(budget), "{plan}, {budget} s: {:?}", outcome.elapsed);
            assert_ne!(outcome.status, Status::Invalid, "{outcome}");
        }
    }
}

#[test]
fn only_a_recovery_check_may_overrun_and_the_verdict_says_so() {
    let outcome = within(20, Program::with_flaw(Flaw::NEVER_RECONNECTS), KILL_DB).run();
    assert!(
        outcome.elapsed > seconds(20) && has_note(&outcome, NoteKind::Budget, "recovery check"),
        "{outcome}"
    );
    outcome.assert_invalid("slow-recovery");
}

#[test]
fn a_warm_up_that_uses_the_budget_is_cut_short() {
    let traits = Traits { cold_start: seconds(12), ..Traits::default() };
    let outcome = within(14, Program { traits, ..Program::default() }, TRIALS).run();
    assert!(outcome.elapsed <= seconds(14) && outcome.status == Status::Unknown, "{outcome}");
    assert!(outcome.verdict().summary.contains("no time for a fault"), "{outcome}");
}

#[test]
fn a_time_limit_is_never_shortened_silently() {
    let outcome = within(30, Program::default(), &format!("time-limit = '1m'\n{TIMED}")).run();
    assert_eq!(outcome.verdict().ended, Ended::Budget);
    assert!(has_note(&outcome, NoteKind::Scope, "of its time limit of 60s"), "{outcome}");
}

#[test]
fn a_loss_does_not_wait_for_the_end_of_the_budget() {
    for (workload, anomaly, has_default_timeout, expected) in [
        (Workload::Set, "lost-element", true, seconds(90)),
        (Workload::Records, "lost-record", true, seconds(90)),
        (Workload::Set, "lost-element", false, RECOVERY_TIMEOUT),
        (Workload::Records, "lost-record", false, RECOVERY_TIMEOUT),
    ] {
        let program = Program { workload, ..Program::with_flaw(Flaw::LosesWrites) };
        let outcome =
            Scenario { has_default_timeout, ..within(600, program, TRIALS) }.run().assert_invalid(anomaly);
        let verdict = outcome.verdict();
        let loss = verdict.findings[0].blame.as_ref().unwrap().until;
        let wait = verdict.totals.duration.since(loss);
        // The recovery check comes first, and follows a stale answer for 10 s.
        assert!(
            (expected..expected + seconds(20)).contains(&wait),
            "{workload:?}: {wait:?} after the loss\n{}",
            outcome.screen()
        );
    }
}

#[test]
fn the_trials_go_on_if_a_missing_element_was_only_late() {
    let traits = Traits { lag: seconds(2), ..Traits::default() };
    let outcome =
        within(200, Program { layout: Layout::Replicas, traits, ..Program::default() }, TRIALS).run();
    assert!(outcome.runs.iter().all(|run| run.verdict.status == Status::Valid), "{outcome}");
}

#[test]
fn a_known_failure_of_another_kind_does_not_make_a_loss_wait() {
    let system_file = "[[known]]\nanomaly = 'crash'\nreason = 'another bug'\n";
    let scenario = Scenario { system_file, ..within(600, Program::with_flaw(Flaw::LosesWrites), TRIALS) };
    let outcome = scenario.run().assert_invalid("lost-element");
    assert!(outcome.elapsed < seconds(60), "{:?}", outcome.elapsed);
}

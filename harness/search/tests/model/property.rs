//! The verdict on any scenario agrees with the oracle.

use std::cell::Cell;
use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::{RngSeed, TestError, TestRunner};
use rashomon_core::{FaultKind, Seed};
use rashomon_plan::Nemesis;
use rashomon_results::services::Observed;
use rashomon_results::{Ended, NoteKind, Status};
use rashomon_run::FinishedRun;
use rashomon_verdict::Incident;
use rashomon_verdict::recovery::Outcome::Inconclusive;
use rashomon_verdict::stored::{Options, judge_folder};

use crate::cases::cases;
use crate::draw;
use crate::oracle::Truth;
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, Workload};
use crate::scenario::Scenario;

pub(crate) fn check(scenario: &Scenario, outcome: &Outcome) -> Result<(), TestCaseError> {
    let is_right = match outcome.oracle.truth {
        Truth::Correct if scenario.disturbance.is_some() => outcome.status != Status::Invalid,
        Truth::Evident if scenario.disturbance.is_some() => outcome.status != Status::Valid,
        Truth::Correct | Truth::Evident if is_cut_short_by_budget(scenario, outcome) => true,
        Truth::Correct => {
            outcome.status == Status::Valid
                || is_vacuous(outcome)
                    && (has_untested_fault(outcome)
                        || has_hidden_service(&scenario.program, outcome)
                        || has_unlucky_cas(outcome)
                        || has_shed_most_load(&scenario.program, outcome))
        }
        Truth::Hidden => true,
        Truth::Unhealthy => outcome.status != Status::Valid,
        Truth::Evident => {
            outcome.status == Status::Invalid || scenario.budget.is_some() && lacks_control_run(outcome)
        }
    };
    prop_assert!(
        is_right || scenario.program.traits.error_percent > 0 && has_too_few_samples(outcome),
        "{outcome}"
    );
    for run in &outcome.runs {
        prop_assert!(run.failure.is_none(), "the harness has failed: {:?}", run.failure);
        let stored = judge_folder(&run.folder, Options::default()).unwrap().verdict;
        prop_assert_eq!(stored.status, run.verdict.status, "judged again: {}", stored.summary);
    }
    Ok(())
}

/// Whether the verdict says only that some runs have tested too little.
fn is_vacuous(outcome: &Outcome) -> bool {
    outcome.runs.iter().all(|run| run.verdict.status == Status::Valid || run.verdict.is_vacuous())
}

/// Whether the harness has not seen that the test depends on a service, for one of these reasons:
///
/// - The home page needs no worker.
/// - The traffic of `[tests]` does not stand out from that of a service that polls.
/// - A short outage of a worker looks like its usual lag. At a fixed time, it may also meet no read.
/// - A restart at a fixed time, or any such outage at a low rate, may meet so few requests that their errors
///   could be chance.
/// - If faults overlap, errors cannot be attributed to one service.
fn has_hidden_service(program: &Program, outcome: &Outcome) -> bool {
    let is_indirect = matches!(
        (program.layout, program.workload),
        (Layout::Queue, Workload::HomePage) | (Layout::Queue | Layout::Replicas, Workload::TestsOnly)
    );
    let may_be_short = program.layout == Layout::Queue
        && (!program.traits.lag.is_zero() || outcome.plan.nemesis.adaptive().is_none());
    let may_meet_few = outcome.plan.nemesis.adaptive().is_none()
        && (outcome.plan.rate <= 5 || outcome.plan.kinds().contains(&FaultKind::Restart));
    let mut services = outcome.runs.iter().flat_map(|run| run.facts.record.observed.values());
    (is_indirect || may_be_short || may_meet_few || outcome.oracle.has_overlap)
        && services.any(|observed| *observed == Observed::No)
}

/// Whether a planned fault was not tested. A fault at a fixed time may meet no
/// request or no running node, and a time limit may come before a fault.
fn has_untested_fault(outcome: &Outcome) -> bool {
    let Outcome { plan, oracle, runs, .. } = outcome;
    let is_untested = |kind| kind != FaultKind::SlowDisk && !oracle.effective_faults.contains(&kind);
    // Each run of a search must inject this many faults.
    let steps = match &plan.nemesis {
        Nemesis::Script(script) => script.steps.len(),
        _ => plan.kinds().into_iter().filter(|kind| *kind != FaultKind::SlowDisk).count(),
    };
    plan.kinds().into_iter().any(is_untested) || oracle.injections < steps * runs.len()
}

/// Whether no compare-and-set of a run has guessed the value, at a rate with which it sends only a few.
fn has_unlucky_cas(outcome: &Outcome) -> bool {
    outcome.plan.rate <= 5
        && outcome.runs.iter().any(|run| run.verdict.summary.contains("too little tested: `cas` "))
}

/// Whether the first burst has made a program refuse requests for most of the time until the first fault.
fn has_shed_most_load(program: &Program, outcome: &Outcome) -> bool {
    !program.traits.sheds_load.is_zero()
        && outcome.runs.iter().any(|run| run.verdict.summary.contains("too little tested: only "))
}

/// Whether the verdict is unknown because a share of errors was neither clearly the same as before nor
/// clearly higher. With random errors, a statistical test cannot always decide.
fn has_too_few_samples(outcome: &Outcome) -> bool {
    let mut recoveries = outcome.runs.iter().flat_map(|run| &run.facts.record.failed_recoveries);
    outcome.status == Status::Unknown
        && recoveries
            .any(|facts| matches!(facts.outcome(false), Inconclusive(Incident::TooFewSamples { .. })))
}

/// Whether the verdict is unknown because the budget was used, and had no time for a fault or for the whole
/// time limit. A command refuses such a budget, unless only a slow start makes it too short.
fn is_cut_short_by_budget(scenario: &Scenario, outcome: &Outcome) -> bool {
    let is_cut_short = |run: &FinishedRun| {
        let mut incidents = run.facts.record.incidents.iter();
        incidents.any(|(_, incident)| matches!(incident, Incident::NoTimeForFaults { .. }))
            || run.verdict.ended == Ended::Budget && outcome.plan.clocks.is_time_limit_set
    };
    let time_limit =
        if outcome.plan.clocks.is_time_limit_set { outcome.plan.time_limit } else { Duration::ZERO };
    outcome.status == Status::Unknown
        && outcome.runs.iter().all(is_cut_short)
        && scenario.budget.is_some_and(|budget| budget < time_limit.max(outcome.elapsed * 2))
}

/// Whether the verdict is unknown because the budget had no time for a control run.
fn lacks_control_run(outcome: &Outcome) -> bool {
    let is_skipped = |run: &FinishedRun| {
        run.facts.control_run.is_none()
            && run.verdict.notes.iter().any(|note| note.kind == NoteKind::ControlRun)
    };
    outcome.status == Status::Unknown && outcome.runs.iter().any(is_skipped)
}

/// Checks scenarios with these sizes of a flaw, until `count` of them have reached the subject of the test.
/// So the test fails if it rarely does. Without any size, the program has no flaw.
fn check_scenarios<S: Strategy<Value = Scenario>>(
    draw: fn(Option<Flaw>) -> S,
    sizes: &[Flaw],
    is_subject: fn(&Outcome) -> bool,
    count: u32,
) {
    let flaw = sizes.first();
    let flaws = if sizes.is_empty() { vec![None] } else { sizes.iter().copied().map(Some).collect() };
    let mut config = ProptestConfig {
        cases: cases(count),
        max_global_rejects: cases(count) * 40 + 200,
        max_shrink_iters: 200,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    if let RngSeed::Fixed(seed) = &mut config.rng_seed {
        // Otherwise all flaws would get the same traits and plans.
        *seed = Seed(*seed).split(&format!("{flaw:?}")).0;
    }
    let passed = Cell::new(0);
    let has_failed = Cell::new(false);
    let result = TestRunner::new(config).run(&select(flaws).prop_flat_map(draw), |scenario| {
        let outcome = scenario.run();
        check(&scenario, &outcome).inspect_err(|_| has_failed.set(true))?;
        passed.set(passed.get() + u32::from(!has_failed.get()));
        prop_assume!(is_subject(&outcome));
        Ok(())
    });
    if let Err(TestError::Fail(_, scenario)) = &result {
        println!("the runs are in {}", scenario.run().folder.keep().display());
    }
    result.unwrap_or_else(|error| panic!("{flaw:?}, after {} scenarios: {error}", passed.get()));
    println!("{flaw:?}: {} scenarios", passed.get());
}

fn is_valid(outcome: &Outcome) -> bool {
    outcome.status == Status::Valid
}

fn is_harmless(outcome: &Outcome) -> bool {
    is_valid(outcome) && outcome.oracle.has_harmless_flaw && outcome.oracle.truth == Truth::Correct
}

fn is_evident(outcome: &Outcome) -> bool {
    outcome.oracle.truth == Truth::Evident
}

#[test]
fn a_correct_program_is_valid() {
    check_scenarios(draw::scenario, &[], is_valid, 10);
    for sizes in draw::harmless_flaws() {
        check_scenarios(draw::scenario, &sizes, is_harmless, 1);
    }
}

#[test]
fn a_lasting_flaw_that_a_client_could_see_is_invalid() {
    for sizes in draw::harmful_flaws() {
        check_scenarios(draw::scenario, &sizes, is_evident, 1);
    }
}

#[test]
fn a_program_with_too_many_errors_of_its_own_is_not_valid() {
    for flaw in [Flaw::AlwaysFailing { one_in: 5 }, Flaw::AlwaysFlapping] {
        check_scenarios(draw::scenario, &[flaw], |outcome| outcome.oracle.truth == Truth::Unhealthy, 2);
    }
    // The harness ends the bursts once their errors are clear, often before the oracle has enough of them.
    let has_shown = |outcome: &Outcome| outcome.oracle.truth != Truth::Correct && !is_valid(outcome);
    check_scenarios(draw::scenario, &[Flaw::FailsInBursts], has_shown, 5);
}

#[test]
fn no_disturbance_makes_a_correct_program_invalid() {
    check_scenarios(draw::disturbed_scenario, &[], is_valid, 10);
    for sizes in draw::harmless_flaws() {
        check_scenarios(draw::disturbed_scenario, &sizes, is_harmless, 1);
    }
}

#[test]
fn no_disturbance_makes_an_evident_flaw_valid() {
    for sizes in draw::harmful_flaws() {
        check_scenarios(draw::disturbed_scenario, &sizes, is_evident, 1);
    }
}

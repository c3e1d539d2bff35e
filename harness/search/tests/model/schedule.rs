//! A run does what was asked: it keeps its times and injects its faults, or its verdict says otherwise.

use std::time::Duration;

use proptest::prelude::*;
use proptest::sample::subsequence;
use rashomon_core::{FaultKind, Time};
use rashomon_plan::TIME_TOLERANCE;
use rashomon_results::{NoteKind, ScheduleEvent, Status};
use rashomon_run::FinishedRun;

use crate::cases::cases;
use crate::disturbance::Disturbance;
use crate::draw::{self, script_text, step};
use crate::outcome::Outcome;
use crate::program::{Flaw, Layout, Program, millis, seconds};
use crate::scenario::Scenario;

const BUSY: Disturbance = Disturbance::Busy { at: seconds(0), length: seconds(5000), factor: 8 };

/// When the fault of this kind began and ended in the wall time of the clients, according to the schedule.
fn real_times(run: &FinishedRun, kind: &str) -> Option<(Duration, Duration)> {
    let entries = run.folder.schedule().unwrap()?.entries;
    let begun = entries.iter().find(|entry| entry.fault.iter().any(|fault| fault.kind().name() == kind))?;
    let healed = entries.iter().find(|entry| entry.id == begun.id && entry.event == ScheduleEvent::Healed)?;
    Some((begun.time.since(run.verdict.totals.start), healed.time.since(run.verdict.totals.start)))
}

fn deviations(run: &FinishedRun) -> Vec<&str> {
    let notes = run.verdict.notes.iter().filter(|note| note.kind == NoteKind::Deviation);
    notes.map(|note| note.text.as_str()).collect()
}

/// Whether a time was kept, or a note that contains `subject` gives both the real and the planned time.
fn is_kept_or_reported(run: &FinishedRun, subject: &[&str], real: Duration, planned: u64) -> bool {
    let times = format!("{} s instead of {planned} s", (real.as_secs_f64() * 100.0).round() / 100.0);
    let reports = |text: &&str| {
        text.ends_with(&times) && subject.iter().all(|word| text.contains(word))
            || text.contains("more times")
    };
    real.abs_diff(seconds(planned)) <= TIME_TOLERANCE || deviations(run).iter().any(reports)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(40), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn every_scheduled_time_is_kept_or_reported(
        faults in subsequence(vec![("pause", "db"), ("kill", "api"), ("clock", "api")], 1..=3).prop_shuffle(),
        times in proptest::array::uniform3((1..25_u64, 1..15_u64)),
        limit in 10..40_u64,
        disturbance in draw::stalls(),
    ) {
        let steps: Vec<_> = faults.into_iter().zip(times).collect();
        let lines: Vec<_> = steps.iter().map(|((kind, role), (at, length))| step(*at, *length, kind, role)).collect();
        let scenario = Scenario::new(Program::default(), &script_text(&lines, limit));
        let outcome = Scenario { disturbance: Some(disturbance), ..scenario }.run();
        prop_assume!(!outcome.runs.is_empty());
        let run = &outcome.runs[0];
        let tested = run.verdict.totals.tested.since(Time::ZERO);
        prop_assert!(is_kept_or_reported(run, &["the clients ran"], tested, limit), "{}", outcome.screen());
        for ((kind, _), (at, length)) in steps {
            let Some((from, until)) = real_times(run, kind) else {
                prop_assert_ne!(outcome.status, Status::Valid, "{} never came", kind);
                continue;
            };
            prop_assert!(is_kept_or_reported(run, &[kind, "began"], from, at), "{}", outcome.screen());
            // The end of the run may cut a fault short.
            let lasted = until.min(tested).saturating_sub(from);
            let is_cut_short = until >= tested && lasted < seconds(length);
            let is_right = is_cut_short || is_kept_or_reported(run, &[kind, "lasted"], lasted, length);
            prop_assert!(is_right, "{}", outcome.screen());
        }
    }
}

#[test]
fn a_freeze_shortens_neither_a_fault_nor_the_time_to_recover_from_it() {
    let script = "time-limit = '18s'\nnemesis.script = [
        { at = '1s', for = '1s', do = { fault = 'kill', target = 'api' } },
        { name = 'second', at = '6s', do = { fault = 'pause', target = 'db' } },
        { at = '9s', heal = ['second'] },
    ]";
    let scenario = Scenario::new(Program::default(), script);
    let start = scenario.run().verdict().totals.start.since(Time::ZERO);
    for (at, length) in (1..18).flat_map(|at| [(at, 2), (at, 3), (at, 7)]) {
        let (at, length) = (millis(at * 500 + 250), seconds(length));
        let disturbance = Some(Disturbance::Freeze { at: start + at, length });
        let outcome = Scenario { disturbance, ..scenario.clone() }.run();
        let [(_, healed), (paused, resumed)] =
            ["kill", "pause"].map(|kind| real_times(&outcome.runs[0], kind).unwrap());
        let frozen = (at + length).min(paused).saturating_sub(at.max(healed));
        assert!(paused + TIME_TOLERANCE >= healed + frozen + seconds(4), "{}", outcome.screen());
        assert!(resumed + TIME_TOLERANCE >= paused + seconds(3), "{}", outcome.screen());
    }
}

fn pause_on_a_busy_machine(keys: &str) -> Outcome {
    let plan = format!("{keys}\n{}", script_text(&[step(8, 16, "pause", "db")], 40));
    Scenario { disturbance: Some(BUSY), ..Scenario::new(Program::default(), &plan) }.run()
}

#[test]
fn a_busy_machine_stretches_a_script_only_if_the_plan_allows_it() {
    for (keys, factor) in [("", 1), ("stretch = true", 8)] {
        let outcome = pause_on_a_busy_machine(keys);
        let run = &outcome.runs[0];
        let (from, until) = real_times(run, "pause").unwrap();
        for (real, planned) in [(from, 8), (until, 24), (run.verdict.totals.tested.since(Time::ZERO), 40)] {
            assert!(real.abs_diff(seconds(planned * factor)) < TIME_TOLERANCE * 8, "{keys}: {real:?}");
        }
        assert_eq!(deviations(run), [""; 0]);
    }
}

#[test]
fn a_replay_has_the_lengths_that_the_faults_really_had() {
    let plan = "nemesis = { kinds = ['pause'], adaptive = true }";
    let outcome = Scenario { disturbance: Some(BUSY), ..Scenario::new(Program::default(), plan) }.run();
    let (from, until) = real_times(&outcome.runs[0], "pause").unwrap();
    let replay = rashomon_plan::replay::replay(outcome.runs[0].folder.path()).unwrap();
    let Some(rashomon_plan::Nemesis::Recorded(faults)) = replay.nemesis else { panic!("{replay:?}") };
    assert_eq!((faults[0].at, faults[0].until), (from, Some(until)));
    assert!(faults.iter().all(|fault| fault.until <= replay.time_limit), "{:?}", replay.time_limit);
}

#[test]
fn each_named_fault_has_a_trial_before_any_has_its_second() {
    let program = Program { layout: Layout::Queue, ..Program::default() };
    let outcome = Scenario::new(program, "nemesis.kinds = ['kill', 'pause', 'clock']").run().assert_valid();
    let first: Vec<_> =
        outcome.verdict().trials[..3].iter().map(|trial| trial.name.split(' ').next()).collect();
    assert_eq!(first, ["kill", "pause", "clock"].map(Some));
}

#[test]
fn a_search_without_time_for_a_fault_is_valid_only_if_the_user_has_not_named_it() {
    let kinds = "'kill', 'pause', 'stop', 'restart', 'isolate', 'partition', 'power-off', 'clock'";
    for (implied, status) in [(kinds, Status::Valid), ("", Status::Unknown)] {
        let plan = format!(
            "nemesis = {{ kinds = [{kinds}], implied = [{implied}], adaptive = true, search = true }}"
        );
        let outcome =
            Scenario { budget: Some(seconds(40)), ..Scenario::new(Program::default(), &plan) }.run();
        let faults = &outcome.runs[0].facts.record.faults;
        assert!(faults.iter().all(|fault| fault.kind != FaultKind::Clock), "the budget is too long");
        outcome.has_status(status).shows("clock");
    }
}

#[test]
fn a_violation_offers_the_command_that_has_the_same_faults() {
    let plan = "time-limit = '20s'\nnemesis = { kinds = ['kill'], interval = '4s' }";
    let scenario =
        Scenario::new(Program { layout: Layout::Single, ..Program::with_flaw(Flaw::LosesWrites) }, plan);
    let outcome = Scenario { budget: Some(seconds(600)), ..scenario }.run().assert_invalid("lost-element");
    let folder = outcome.runs.last().unwrap().folder.path().display().to_string();
    outcome.shows(&format!("test --replay {folder} --times 10 --until-failure"));
}

//! Control runs. If a system has failed for a reason that may not be its fault, such as an overloaded
//! machine, a control run repeats the same trials without that suspected cause, to reach a verdict.

use std::error::Error;
use std::ops::Range;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Disruption, Fault, Stalls, Target, Time, ToleranceRule};
use rashomon_plan::{Clocks, Nemesis, Plan, PlanError};
use rashomon_results::{Note, NoteKind, RunFolder, RunVerdict, ScheduleEntry, Status, StoreError};
use rashomon_verdict::thresholds::START_TIME;
use rashomon_verdict::trials::TrialSpan;
use rashomon_verdict::{CONTROL_RUN, Facts};

use crate::budget::{TimeBudget, final_waits, wrap_up};
use crate::execute::{Settings, Source};
use crate::progress::{Event, Observer, Phase};

/// The time without a fault before the first trial that is repeated.
const LEAD_TIME: Duration = Duration::from_secs(1);

/// The plan of the control run. `None` if the verdict needs none.
///
/// The control run begins with the trial in which the first suspected cause occurred. The earlier trials have
/// passed their recovery checks, and need not be repeated.
pub(in crate::execute) fn plan(
    original: &Plan,
    verdict: &RunVerdict,
    trials: &[TrialSpan],
    folder: &RunFolder,
) -> Result<Option<Result<Plan, PlanError>>, StoreError> {
    if verdict.status != Status::Unknown || verdict.ended.is_aborted() {
        return Ok(None);
    }
    let causes = || verdict.tolerated_failures.iter().filter(|used| !used.tolerance.spec().allows);
    if causes().next().is_none() {
        return Ok(None);
    }
    if causes().all(|used| used.tolerance == ToleranceRule::LateExit) {
        let tested_from = verdict.totals.start;
        let lives = causes().map(|used| verdict.stalls.active(used.from.max(tested_from)..used.until));
        return Ok(Some(without_faults(original, lives.max().unwrap_or_default())));
    }
    // The verdict is not valid anyway, so late exits no longer matter.
    let causes = || causes().filter(|used| used.tolerance != ToleranceRule::LateExit);
    let earliest = causes().map(|used| used.from).min().unwrap_or_default();
    let Some(mut schedule) = folder.schedule()? else { return Ok(None) };
    let stalls = if original.stretches_faults() { &verdict.stalls } else { &Stalls::NONE };
    let mut span = verdict.totals.tested_span();
    if let Some(first) = trials.iter().rfind(|trial| trial.from <= earliest && !trial.is_quiet) {
        schedule.entries.retain(|entry| entry.time >= first.from);
        span.start = span.start.max(stalls.to_wall(stalls.to_active(first.from) - LEAD_TIME));
    }
    rashomon_plan::replay::remove_stalls(&mut schedule.entries, stalls);
    let span = stalls.to_active(span.start)..stalls.to_active(span.end);
    let suspects: Vec<ToleranceRule> = causes().map(|used| used.tolerance).collect();
    Ok(Some(without(&suspects, original, span, &schedule.entries)))
}

/// Executes a control run in the subfolder `control-run`, and returns its verdict. The facts of the
/// `original` run get its name, or a note that says why it could not take place.
pub(in crate::execute) fn run(
    plan: Result<Plan, PlanError>,
    repeats: u8,
    original: &mut Facts,
    folder: &RunFolder,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Option<RunVerdict> {
    let failed =
        |error: &dyn Error| Note::new(NoteKind::ControlRun, format!("the control run failed: {error}"));
    let plan = &plan.map_err(|error| original.notes.push(failed(&error))).ok()?;
    // The last recovery may take as long as the start.
    let length = original.record.totals.start.since(Time::ZERO) * 2 + plan.time_limit + final_waits(plan);
    // A correct program often needs a run without faults to be valid. Like a check, it may overrun the
    // budget.
    let is_check = plan.kinds().is_empty() && !original.record.has_failed;
    let budget = if is_check { TimeBudget::default() } else { settings.budget.clone() };
    if !budget.fits(length + wrap_up(length)) {
        let text = format!(
            "the budget had no time for a control run; `rashomon test --replay {}` has one",
            rashomon_core::shell::quoted(&folder.path().to_string_lossy())
        );
        original.notes.push(Note::new(NoteKind::ControlRun, text));
        return None;
    }
    observer.event(&Event::Phase(Phase::Repeating));
    let text = format!("a control run with a time limit of {} s", plan.time_limit.as_secs());
    observer.event(&Event::Waiting(&text));
    let settings =
        Settings { out: folder.path().join(CONTROL_RUN), is_control_run: true, budget, ..settings.clone() };
    match super::live::run(
        Source::Plan(plan),
        repeats - 1,
        None,
        &settings,
        &mut Waits(observer),
        interrupted,
    ) {
        Ok(control) => {
            original.control_run = Some(control.folder.id());
            Some(control.verdict)
        }
        Err(error) => {
            original.notes.push(failed(&error));
            None
        }
    }
}

/// Passes on only what a control run waits for. Its faults and failures are not those of the test.
struct Waits<'a>(&'a mut dyn Observer);

impl Observer for Waits<'_> {
    fn event(&mut self, event: &Event<'_>) {
        if let Event::Waiting(_) = event {
            self.0.event(event);
        }
    }
}

/// A plan that shows whether a process also ends by itself, after it has worked for as long as this `life`.
fn without_faults(original: &Plan, life: Duration) -> Result<Plan, PlanError> {
    original.with_scenarios(&[]).changed(|plan| {
        // A restart policy covers the exits in the first start.
        plan.time_limit = START_TIME + life * 3 / 2;
        plan.nemesis = Nemesis::Recorded(Vec::new());
        plan.clocks = Clocks { stretch: true, is_time_limit_set: true, ..original.clocks };
    })
}

/// A plan that repeats the faults within `span` with the same seed, but without the `suspects`.
fn without(
    suspects: &[ToleranceRule],
    original: &Plan,
    span: Range<Time>,
    schedule: &[ScheduleEntry],
) -> Result<Plan, PlanError> {
    let tested = span.end.since(span.start);
    let mut faults = rashomon_plan::replay::recorded_since(schedule, span.start.since(Time::ZERO));
    faults.retain_mut(|recorded| {
        let kind = recorded.disruption.kind();
        let is_suspect = kind.spec().tolerances.iter().any(|tolerance| suspects.contains(tolerance));
        if is_suspect && kind.ends_process() {
            // Keep the restart that this fault includes, since the restart may be the real cause.
            let nodes = recorded.disruption.nodes().to_vec();
            recorded.fault = Fault::Restart { target: Target::Nodes(nodes.clone()) };
            recorded.disruption = Disruption::Restart { nodes };
        }
        // Later faults belong to scenarios, which the plan repeats by itself.
        recorded.at <= tested && (!is_suspect || kind.ends_process())
    });
    let is_mix_suspect = suspects.contains(&ToleranceRule::HeavyMix);
    let base = if is_mix_suspect { &original.without_changes_of_mix() } else { original };
    base.changed(|plan| {
        // This may exceed the original limit, if faults have waited for a recovery.
        plan.time_limit = tested + Duration::from_secs(1);
        plan.nemesis = Nemesis::Recorded(faults);
        plan.clocks = Clocks { stretch: original.stretches_faults(), is_time_limit_set: true, ..plan.clocks };
    })
}

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultId, FaultKind, NodeId};
    use rashomon_plan::{Request, parse};
    use rashomon_results::{Ended, ScheduleEvent, ToleratedFailure, Totals};

    use super::*;
    use crate::progress::NoObserver;

    fn at(second: u32) -> Time {
        Duration::from_secs(second.into()).into()
    }

    #[test]
    fn a_control_run_begins_with_the_suspected_trial_and_needs_time() {
        crate::register_systems();
        let out = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(out.path(), "run").unwrap();
        let mut schedule = folder.schedule_writer().unwrap();
        let mut trials = Vec::new();
        for second in [10, 20, 30] {
            let from = at(second);
            let id = FaultId(second);
            let mut intent = ScheduleEntry::new(from, id, ScheduleEvent::Intent);
            intent.fault = Some(Fault::Pause { target: Target::One });
            intent.disruption = Some(Disruption::Pause { nodes: vec![NodeId(1)] });
            schedule.write(&intent).unwrap();
            schedule.write(&ScheduleEntry::new(from, id, ScheduleEvent::Injected)).unwrap();
            trials.push(TrialSpan {
                is_cut_short: false,
                refused: 0,
                name: String::new(),
                is_quiet: false,
                is_special: false,
                from,
                until: Time::MAX,
                has_passed: true,
            });
        }
        let totals = Totals { start: at(5), tested: at(35), ..Totals::default() };
        let mut verdict = RunVerdict::new(
            vec![rashomon_core::Verdict::unknown("recovery", "")],
            Vec::new(),
            Vec::new(),
            totals,
            Ended::FaultsDone,
        );
        verdict.tolerated_failures.push(ToleratedFailure {
            tolerance: ToleranceRule::ClockSetBack,
            fault: Some(FaultKind::Clock),
            id: None,
            nodes: Vec::new(),
            from: at(22),
            until: at(40),
            observed: String::new(),
            count: 1,
        });
        let file = parse("plan", r#"{"version": 1, "system": "raft", "time-limit": "60s"}"#).unwrap();
        let original = Request::new(file).resolve_or(1).unwrap();
        let control = plan(&original, &verdict, &trials, &folder).unwrap().unwrap().unwrap();
        let Nemesis::Recorded(faults) = &control.nemesis else { panic!("the faults are not repeated") };
        let faults: Vec<_> = faults.iter().map(|fault| (fault.id, fault.at.as_secs())).collect();
        assert_eq!(faults, [(Some(20), 1), (Some(30), 11)]);

        let settings = Settings { budget: TimeBudget::start(Duration::ZERO), ..Settings::default() };
        let mut facts = Facts::default();
        let result =
            run(Ok(control), 1, &mut facts, &folder, &settings, &mut NoObserver, &AtomicBool::new(false));
        assert!(result.is_none() && facts.notes[0].text.contains("no time for a control run"));
    }
}

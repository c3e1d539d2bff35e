//! Repeats an inconclusive run to reach a verdict.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{Disruption, Excuse, Fault, Target, Time};
use rashomon_results::{Ended, RunFolder, RunVerdict, ScheduleEntry, Status, StoreError};

use super::Settings;
use crate::plan::{Nemesis, Plan};
use crate::progress::{Event, NoObserver, Observer, Phase};

/// A starved system gets this multiple of its recovery timeout.
const MORE_TIME: u32 = 3;

/// Repeats a run in its folder `experiment`, and returns the new verdict. `None` if there is nothing to
/// settle.
pub(super) fn run(
    original: &Plan,
    repeats: u8,
    verdict: &RunVerdict,
    folder: &RunFolder,
    settings: &Settings,
    observer: &mut dyn Observer,
    interrupted: &AtomicBool,
) -> Result<Option<RunVerdict>, StoreError> {
    let suspects: Vec<Excuse> =
        verdict.excuses.iter().map(|used| used.excuse).filter(|excuse| !excuse.spec().allows).collect();
    if repeats == 0
        || suspects.is_empty()
        || verdict.status != Status::Unknown
        || matches!(verdict.ended, Ended::Interrupted | Ended::Failed)
    {
        return Ok(None);
    }
    let Some(schedule) = folder.schedule()? else { return Ok(None) };
    observer.event(&Event::Phase(Phase::Repeating));
    let plan = without(&suspects, original, verdict, &schedule.entries);
    let settings = Settings { out: folder.path().join("experiment"), ..settings.clone() };
    Ok(Some(match super::live::run(&plan, repeats - 1, &[], None, &settings, &mut NoObserver, interrupted) {
        Ok(outcome) => outcome.verdict,
        Err(error) => crate::search::sweep::not_run(&plan, error.to_string()),
    }))
}

/// The same seed and the same faults at the same times, without the suspected causes of a failure.
fn without(suspects: &[Excuse], original: &Plan, verdict: &RunVerdict, schedule: &[ScheduleEntry]) -> Plan {
    let mut plan = original.clone();
    if suspects.contains(&Excuse::Starvation) {
        Arc::make_mut(&mut plan.system).recovery.timeout =
            plan.system.recovery.timeout.saturating_mul(MORE_TIME);
    }
    let (start, tested) = (verdict.totals.start.since(Time::ZERO), verdict.totals.tested.since(Time::ZERO));
    let mut faults = crate::plan::replay::recorded_since(schedule, start);
    faults.retain_mut(|recorded| {
        let kind = recorded.disruption.kind();
        let is_suspect = kind.spec().excuses.iter().any(|excuse| suspects.contains(excuse));
        if is_suspect && kind.ends_process() {
            // The restart that is part of the fault may be the real cause.
            let nodes = recorded.disruption.nodes().to_vec();
            recorded.fault = Fault::Restart { target: Target::Nodes(nodes.clone()) };
            recorded.disruption = Disruption::Restart { nodes };
        }
        // Later faults belong to scenarios, which the plan repeats by itself.
        recorded.at <= tested && (!is_suspect || kind.ends_process())
    });
    plan.time_limit = plan.time_limit.min(tested + Duration::from_secs(1));
    plan.nemesis = Nemesis::Recorded(faults);
    plan
}

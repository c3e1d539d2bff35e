//! Makes a plan that repeats a run from the run's folder.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::time::Duration;

use rashomon_core::{FaultId, Stalls, Time, Value};
use rashomon_results::{RunFolder, ScheduleEntry, ScheduleEvent};

use crate::{Nemesis, PlanError, PlanFile, RecordedFault, TIME_TOLERANCE, is_first_start};

/// The plan of a run, with the faults and the mixes that it had instead of those that were planned.
///
/// Against real processes, a seed determines the plan and not the interleaving. Repeating the recorded faults
/// comes closest to the same run.
pub fn replay(run: &Path) -> Result<PlanFile, PlanError> {
    let wrong = |reason: String| PlanError { origin: run.display().to_string(), line: None, reason };
    let folder = RunFolder::open(run).map_err(|error| wrong(error.to_string()))?;
    let (mut file, _) = crate::read(&folder.plan_file())?;
    let mut schedule = folder
        .schedule()
        .map_err(|error| wrong(error.to_string()))?
        .ok_or_else(|| wrong("the run has no schedule to replay".to_owned()))?;
    let verdict = folder.verdict().ok().flatten();
    if let Some(verdict) = verdict.as_ref().filter(|verdict| !verdict.mixes.is_empty()) {
        file.mixes = Some(file.mixes.unwrap_or_default().repeating(&verdict.mixes, verdict.totals.start));
    }
    if matches!(file.nemesis, Some(Nemesis::Recorded(_))) {
        return Ok(file);
    }
    // A plan counts from the moment at which clients begin. The schedule includes the time that the nodes
    // took to start.
    let (totals, stalls) = verdict.map(|verdict| (verdict.totals, verdict.stalls)).unzip();
    let stalls = stalls.filter(|_| file.stretch).unwrap_or_default();
    remove_stalls(&mut schedule.entries, &stalls);
    let tested = totals.map(|totals| {
        stalls.active(totals.tested_span()).saturating_sub(waited(&schedule.entries, Time::MAX))
    });
    // The adaptive nemesis usually ends long before its time limit, and stalls may have stretched a run.
    let has_trials = file.nemesis.as_ref().and_then(Nemesis::adaptive).is_some();
    if let Some(tested) = tested
        && (has_trials || file.time_limit.is_some_and(|limit| tested > limit + TIME_TOLERANCE))
    {
        file.time_limit = Some(tested + Duration::from_secs(1));
    }
    let start = totals
        .map(|totals| stalls.active(Time::ZERO..totals.start))
        .filter(|start| !start.is_zero())
        .or_else(|| first_event(&folder.history_file()))
        .unwrap_or_default();
    let mut faults = recorded_since(&schedule.entries, start);
    // Only scenarios inject faults after the time limit, and the plan repeats them by itself.
    if !file.scenarios.is_empty() {
        faults.retain(|fault| tested.is_none_or(|tested| fault.at <= tested));
    }
    Ok(PlanFile { nemesis: Some(Nemesis::Recorded(faults)), ..file })
}

/// The time of the first event of a history, which may be too long to read as a whole.
fn first_event(history: &Path) -> Option<Duration> {
    let mut lines = BufReader::new(File::open(history).ok()?).lines().map_while(Result::ok);
    lines
        .find_map(|line| serde_json::from_str::<Value>(&line).ok()?["time"].as_u64())
        .map(Duration::from_nanos)
}

/// Converts the wall times of a schedule into active time, for a plan that stretches its faults.
pub fn remove_stalls(entries: &mut [ScheduleEntry], stalls: &Stalls) {
    for ScheduleEntry { time, waited, .. } in entries {
        *waited = waited.map(|waited| stalls.active(*time - waited.since(Time::ZERO)..*time).into());
        *time = stalls.to_active(*time);
    }
}

/// The total time that faults have waited for their points before `until`.
pub fn waited(entries: &[ScheduleEntry], until: Time) -> Duration {
    let waits = entries.iter().filter(|entry| entry.time <= until).filter_map(|entry| entry.waited);
    waits.map(|wait| wait.since(Time::ZERO)).sum()
}

/// Like [`recorded`], with times that count from `start`.
pub fn recorded_since(entries: &[ScheduleEntry], start: Duration) -> Vec<RecordedFault> {
    let mut faults = recorded(entries);
    for fault in &mut faults {
        fault.at = fault.at.saturating_sub(start);
        fault.until = fault.until.map(|until| until.saturating_sub(start));
    }
    faults
}

/// The faults that a schedule records as injected. Their times leave out the waits for crash points.
pub fn recorded(entries: &[ScheduleEntry]) -> Vec<RecordedFault> {
    let mut faults: BTreeMap<FaultId, (Option<RecordedFault>, bool)> = BTreeMap::new();
    let mut waited = Time::ZERO;
    for entry in entries {
        waited = waited + entry.waited.unwrap_or_default().since(Time::ZERO);
        let at = if is_first_start(entry.point.as_ref()) { Duration::ZERO } else { entry.time.since(waited) };
        match entry.event {
            ScheduleEvent::Intent => {
                let fault = entry.fault.clone().zip(entry.disruption.clone());
                let fault = fault.map(|(fault, disruption)| RecordedFault {
                    id: Some(entry.id.0),
                    at,
                    until: None,
                    point: entry.point.clone(),
                    leader: entry.leader,
                    fault,
                    disruption,
                });
                faults.insert(entry.id, (fault, false));
            }
            ScheduleEvent::Injected => {
                if let Some((_, injected)) = faults.get_mut(&entry.id) {
                    *injected = true;
                }
            }
            ScheduleEvent::Healed => {
                if let Some((Some(fault), _)) = faults.get_mut(&entry.id) {
                    fault.until = Some(at);
                }
            }
            ScheduleEvent::Skipped | ScheduleEvent::Failed => {}
        }
    }
    faults.into_values().filter(|(_, injected)| *injected).filter_map(|(fault, _)| fault).collect()
}

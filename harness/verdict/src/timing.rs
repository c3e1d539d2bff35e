//! Compares the times that a plan has scheduled with those of its run.

use std::ops::Range;
use std::time::Duration;

use rashomon_core::{FaultId, Stalls, Time};
use rashomon_plan::{PlannedTime, TIME_TOLERANCE};
use rashomon_results::{Note, NoteKind};

use crate::{Record, Rules};

/// Maximum number of faults' times that get a note of their own.
const MAX_NOTES: usize = 4;

/// The notes on the scheduled times that were not kept, each with the planned and the real time.
pub(crate) fn notes(rules: &Rules, record: &Record) -> Vec<Note> {
    let stalls = if rules.stretch { &record.stalls } else { &Stalls::NONE };
    let mut texts: Vec<String> = record
        .planned_times
        .iter()
        .filter_map(|(id, planned)| of_fault(*id, *planned, record, stalls))
        .collect();
    if texts.len() > MAX_NOTES + 1 {
        let rest = texts.split_off(MAX_NOTES).len();
        texts.push(format!("{rest} more times of faults were not kept; the timeline shows the real ones"));
    }
    let tested = stalls.active(record.totals.tested_span());
    if let Some(limit) = rules.time_limit.filter(|limit| tested > *limit + TIME_TOLERANCE) {
        texts.push(format!("the clients ran for {} instead of {}", seconds(tested), seconds(limit)));
    }
    texts.into_iter().map(|text| Note::new(NoteKind::Deviation, text)).collect()
}

fn of_fault(id: FaultId, planned: PlannedTime, record: &Record, stalls: &Stalls) -> Option<String> {
    let fault = record.faults.iter().rfind(|fault| fault.id == id)?;
    let Range { start, end } = record.totals.tested_span();
    // The end of the run heals a fault whatever its planned length, so such a fault can only be too long.
    // In a simulation, that takes no time.
    let is_cut_short = fault.until >= end;
    let until: Time = fault.until.min(end);
    let (verb, planned, real) = match planned {
        PlannedTime::Start(time) => ("began at", time, stalls.active(start..fault.from)),
        PlannedTime::End(time) => ("ended at", time, stalls.active(start..until)),
        PlannedTime::Length(time) if is_cut_short => {
            ("lasted", time, stalls.active(fault.from..until).max(time))
        }
        PlannedTime::Length(time) => ("lasted", time, stalls.active(fault.from..until)),
    };
    (real.abs_diff(planned) > TIME_TOLERANCE)
        .then(|| format!("`{}` {verb} {} instead of {}", fault.text, seconds(real), seconds(planned)))
}

fn seconds(time: Duration) -> String {
    format!("{} s", (time.as_secs_f64() * 100.0).round() / 100.0)
}

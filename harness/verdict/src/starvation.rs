//! Decides whether the machine may have caused an exit or a missed deadline.
//!
//! Deadlines count active time, so stalls do not shorten them. But the timers of a system go on during a
//! stall. It may then lose a lease, drop its connections or never finish an election.

use std::ops::Range;

use rashomon_core::{Stalls, Time};

use crate::{DeadlineKind, Guarantees, Incident, Late, Record, Symptom};

/// Most runs lose a smaller share of their time.
const NOTABLE_SHARE: f64 = 0.1;

/// Says how the machine may have caused this failure, if it may have.
pub(crate) fn explanation(symptom: &Symptom, guarantees: Guarantees, record: &Record) -> Option<String> {
    let stalls = &record.stalls;
    let is_proven = works_despite_stalls(guarantees, record);
    let (span, has_stalled) = match symptom {
        Symptom::Exit(exit) => {
            // One unlucky moment can end a process that serves, however well the baseline went.
            let is_starved = stalls.is_starved(exit.at..exit.at) && (exit.has_served || !is_proven);
            // A process may notice only much later that it has lost a connection.
            let life = exit.started..exit.at;
            (life.clone(), stalls.has_long_stall(life) || is_starved)
        }
        Symptom::Late(Late { deadline, from, until, .. }) => {
            let span = *from..*until;
            let has_stalled = match *deadline {
                DeadlineKind::Timeout(_) | DeadlineKind::Start(_) => {
                    stalls.has_long_stall(span.clone()) || stalls.is_starved(span.clone()) && !is_proven
                }
                DeadlineKind::Operation => {
                    stalls.has_long_stall(span.clone()) || stalls.lost(span.clone()) >= deadline.margin()
                }
                DeadlineKind::Limit { measured, .. } => {
                    let lost = stalls.worst(span.clone(), measured);
                    !lost.is_zero() && lost >= deadline.margin()
                }
            };
            (span, has_stalled)
        }
    };
    if has_stalled {
        return Some(describe(stalls, span).unwrap_or_else(|| "it had just stalled".to_owned()));
    }
    let Symptom::Late(late) = symptom else { return None };
    weak_start(guarantees, record)
        .filter(|_| !matches!(late.deadline, DeadlineKind::Limit { .. }))
        .map(str::to_owned)
}

/// Whether this run repeats a failure of a program, whose baseline has passed on the same busy machine.
/// Without this rule, a program that spins could never be invalid there, since it always waits for a CPU.
fn works_despite_stalls(guarantees: Guarantees, record: &Record) -> bool {
    guarantees.is_control_run
        && record.baseline.total > 0
        && !record.stalls.lost(Time::ZERO..record.totals.start).is_zero()
        && weak_start(guarantees, record).is_none()
}

/// Why the run has not shown that the system works on this machine without a fault.
fn weak_start(guarantees: Guarantees, record: &Record) -> Option<&'static str> {
    // A CPU can be slow without any stall. A black box needs no such rule, since its warm-up must succeed.
    let first_fault = record.faults.first().map_or(Time::MAX, |fault| fault.from);
    let has_served = record.totals.ops == 0 || record.totals.first_ok.is_some_and(|time| time < first_fault);
    if record.is_in_real_time && !guarantees.is_black_box && !has_served {
        return Some("no request had succeeded before the first fault");
    }
    record.incidents.iter().find_map(|(_, incident)| match incident {
        Incident::StalledBaseline => Some("the system had errors before any fault"),
        Incident::Unsent { .. } => Some("the harness could not send all requests"),
        _ => None,
    })
}

/// A sentence about the stalls in this span, if they are worth a mention.
pub(crate) fn remark(stalls: &Stalls, span: Range<Time>) -> Option<String> {
    let share = stalls.lost(span.clone()).div_duration_f64(span.end.since(span.start));
    let is_notable = share >= NOTABLE_SHARE || stalls.has_long_stall(span.clone());
    describe(stalls, span)
        .filter(|_| is_notable)
        .map(|lost| format!("{lost}; deadlines did not count that time"))
}

/// Says how much of this span was lost, unless nothing was.
fn describe(stalls: &Stalls, span: Range<Time>) -> Option<String> {
    let length = span.end.since(span.start);
    let lost = stalls.lost(span);
    (!lost.is_zero())
        .then(|| format!("stalls took {:.2} of {:.2} s", lost.as_secs_f64(), length.as_secs_f64()))
}

//! Decides whether the machine may have caused an exit or a missed deadline.
//!
//! Deadlines count active time, so stalls do not shorten them. But the timers of a system go on during a
//! stall. It may then lose a lease, drop its connections or never finish an election.

use std::ops::Range;

use rashomon_core::{ProcessExit, Stall, Stalls, Time};

use crate::thresholds::{COMPARABLE_STALLS, REACTION_TIME, STARVED_SHARE, STARVED_SPAN};
use crate::{Conditions, DeadlineKind, Guarantees, Incident, InjectedFault, Late, Symptom};

/// Most runs lose a smaller share of their time.
const NOTABLE_SHARE: f64 = 0.1;

/// Whether stalls may have caused a failure in this span.
pub fn may_explain(stalls: &Stalls, span: Range<Time>) -> bool {
    has_long_stall(stalls, span.clone()) || is_starved(stalls, span)
}

/// Whether a [long](Stall::is_long) stall came in this span, or within the [`REACTION_TIME`] before it.
pub fn has_long_stall(stalls: &Stalls, span: Range<Time>) -> bool {
    stalls.within(span.start - REACTION_TIME..span.end).any(Stall::is_long)
}

/// Whether stalls have taken the [`STARVED_SHARE`] of this span. A short span is extended back to the
/// [`STARVED_SPAN`].
pub fn is_starved(stalls: &Stalls, span: Range<Time>) -> bool {
    let start = span.start.min(span.end - STARVED_SPAN);
    let lost = stalls.lost(start..span.end);
    !lost.is_zero() && lost >= span.end.since(start).mul_f64(STARVED_SHARE)
}

/// Says how the machine may have caused this failure, if it may have.
pub(crate) fn explanation<'a>(
    symptom: &Symptom,
    guarantees: Guarantees,
    run: impl Into<Conditions<'a>>,
) -> Option<String> {
    let run = run.into();
    match symptom {
        Symptom::Exit(exit) => of_exit(exit, guarantees, run),
        Symptom::Late(late) => of_deadline(late, guarantees, run),
    }
}

fn of_exit(exit: &ProcessExit, guarantees: Guarantees, run: Conditions<'_>) -> Option<String> {
    let stalls = run.stalls;
    let end = exit.at - REACTION_TIME..exit.at;
    let has_starved = has_starved_second(stalls, end.clone());
    // A start that comes long after a fault follows an exit of the program's own.
    let is_cause = |fault: &InjectedFault| {
        fault.is_just_before(exit, stalls) && stalls.active(fault.until..exit.started) <= REACTION_TIME
    };
    // The exit has repeated after the same fault, and the node had started without one.
    let is_proven =
        guarantees.is_control_run && run.faults.iter().any(is_cause) && weak_start(guarantees, run).is_none();
    // A process may notice only much later that it has lost a connection.
    standstill(stalls, exit.started..exit.at)
        .or_else(|| (has_starved && !is_proven).then(|| describe(stalls, end)))
}

fn of_deadline(late: &Late, guarantees: Guarantees, run: Conditions<'_>) -> Option<String> {
    let stalls = run.stalls;
    let span = late.from..late.until;
    let has_starved = match late.deadline {
        DeadlineKind::Limit { measured, .. } => {
            let lost = stalls.worst(span.clone(), measured);
            return (!lost.is_zero() && lost >= late.deadline.margin()).then(|| describe(stalls, span));
        }
        DeadlineKind::Operation => stalls.lost(span.clone()) >= late.deadline.margin(),
        DeadlineKind::Timeout(_) | DeadlineKind::Start(_) => {
            // In a black box, a short stall can begin a long outage, as when it opens a circuit breaker.
            let began_starved = guarantees.is_black_box
                && has_starved_second(stalls, late.from - STARVED_SPAN..late.from + STARVED_SPAN);
            // Errors that come and go may have spared the baseline by luck.
            let is_proven = !late.is_intermittent && works_despite_stalls(span.clone(), guarantees, run);
            (began_starved || is_starved(stalls, span.clone())) && !is_proven
        }
    };
    standstill(stalls, span.clone())
        .or_else(|| has_starved.then(|| describe(stalls, span.start - STARVED_SPAN..span.end)))
        .or_else(|| weak_start(guarantees, run).map(str::to_owned))
}

/// Whether stalls may be the reason why the system had not finished its work by the end of this span.
pub(crate) fn may_delay<'a>(
    span: Range<Time>,
    guarantees: Guarantees,
    run: impl Into<Conditions<'a>>,
) -> bool {
    let run = run.into();
    has_long_stall(run.stalls, span.clone())
        || is_starved(run.stalls, span.clone()) && !works_despite_stalls(span, guarantees, run)
}

/// Whether this run repeats a failure of a program, whose baseline has passed while it lost at least half as
/// much of its time as in this span. Without this rule, a program that spins could never be invalid on a busy
/// machine, since it always waits for a CPU.
fn works_despite_stalls(span: Range<Time>, guarantees: Guarantees, run: Conditions<'_>) -> bool {
    guarantees.is_control_run
        && run.has_baseline
        && share(run.stalls, Time::ZERO..run.start) >= share(run.stalls, span) * COMPARABLE_STALLS
        && weak_start(guarantees, run).is_none()
}

/// Why the run has not shown that the system works on this machine without a fault.
fn weak_start(guarantees: Guarantees, run: Conditions<'_>) -> Option<&'static str> {
    // A CPU can be slow without any stall. A black box needs no such rule, since its warm-up must succeed.
    let first_fault = run.faults.first().map_or(Time::MAX, |fault| fault.from);
    let has_served = !run.has_operations || run.first_ok.is_some_and(|time| time < first_fault);
    if run.is_in_real_time && !guarantees.is_black_box && !has_served {
        return Some("no request had succeeded before the first fault");
    }
    run.incidents.iter().find_map(|(_, incident)| match incident {
        Incident::StalledBaseline => Some("the system had errors before any fault"),
        Incident::Unsent { .. } => Some("the harness could not send all requests"),
        _ => None,
    })
}

/// A sentence about the stalls in this span, if they are worth a mention.
pub(crate) fn remark(stalls: &Stalls, span: Range<Time>) -> Option<String> {
    let is_notable =
        share(stalls, span.clone()) >= NOTABLE_SHARE || stalls.within(span.clone()).any(Stall::is_long);
    is_notable.then(|| format!("{}; deadlines did not count that time", describe(stalls, span)))
}

/// Describes the last long stall that may have effects in this span.
fn standstill(stalls: &Stalls, span: Range<Time>) -> Option<String> {
    let stall = stalls.within(Time::ZERO..span.end).filter(|stall| stall.is_long()).last();
    let stall = stall.filter(|_| has_long_stall(stalls, span))?;
    Some(format!("nothing ran from {} to {}", stall.from, stall.until))
}

/// Whether stalls have taken half of any second in this span.
fn has_starved_second(stalls: &Stalls, span: Range<Time>) -> bool {
    stalls.worst(span, STARVED_SPAN) >= STARVED_SPAN.mul_f64(STARVED_SHARE)
}

fn share(stalls: &Stalls, span: Range<Time>) -> f64 {
    stalls.lost(span.clone()).div_duration_f64(span.end.since(span.start).max(STARVED_SPAN))
}

fn describe(stalls: &Stalls, span: Range<Time>) -> String {
    let length = span.end.since(span.start);
    format!("stalls took {:.2} of {:.2} s", stalls.lost(span).as_secs_f64(), length.as_secs_f64())
}

//! Shrinks a failing simulated run to a minimal one that fails in the same way.
//!
//! The run becomes a [`Schedule`] of its faults and operations. Each attempt removes or simplifies something
//! and runs the rest again. If the same checker still finds an anomaly of the same name, the simpler run
//! replaces the old one. Attempts remove whole faults first, then clients and operations, then nodes and
//! links of the remaining faults, idle time between events, and finally the effects of faults on single
//! messages: see `passes`.
//!
//! The result depends only on the run and the number of attempts. Attempts run in parallel, but the first one
//! in order that fails is used, whichever ends first. With a limit in real time, a faster machine
//! shrinks further.

mod keep;
mod passes;
pub(super) mod search;

use std::sync::atomic::AtomicBool;
use std::time::Instant;

use rashomon_core::{Class, Time, TraceEvent, Validity, Verdict, WorldError};
use rashomon_plan::schedule::Schedule;
use rashomon_plan::{Plan, RecordedFault};
use rashomon_results::{CommandLine, Finding, ScheduleEntry, Shrunk, Size};
use rashomon_run::progress::NoObserver;
use rashomon_run::{SimulatedRun, Source, simulate};
use rashomon_verdict::OLD_VALUE;
use rashomon_verdict::check::Limits;
use thiserror::Error;

pub use keep::{Kept, keep};
use search::Shrinker;
pub use search::{Effort, Progress};

/// Why a run was not shrunk.
#[derive(Debug, Error)]
pub enum NotShrunk {
    /// The system did not start.
    #[error("the system did not start: {0}")]
    Start(#[from] WorldError),
    /// The run is not invalid.
    #[error("the run is {0}, not invalid")]
    NotInvalid(Validity),
    /// The time limit or an interruption came before an attempt had failed.
    #[error("the time was up before a smaller run had failed")]
    NoTime,
    /// The schedule of the run does not fail.
    #[error("repeated from its schedule, the run does not fail with {0}")]
    NotRepeated(Finding),
    /// Two runs of the same plan or schedule were different.
    #[error("the run is not deterministic; the report shows the one that failed")]
    Nondeterministic,
    /// The user has turned shrinking off.
    #[error("shrinking is turned off")]
    Disabled,
}

/// Shrinks the run of `plan`. `command` repeats that run; `watch` is called before every attempt.
pub fn shrink(
    plan: &Plan,
    command: &CommandLine,
    effort: &Effort,
    interrupted: &AtomicBool,
    watch: &(dyn Fn(&Progress) + Sync),
) -> Result<Schedule, NotShrunk> {
    let begun = Instant::now();
    let limits = Limits::default();
    let run = |plan: &Plan| simulate(Source::Plan(plan), limits, false, &mut NoObserver, interrupted);
    // Drop the trailing scenarios that the finding does not need. A schedule checks recovery only after its
    // last fault, and by then the restarts of such a scenario could have repaired the damage.
    let mut plan = plan.clone();
    let mut original = run(&plan)?;
    for count in 0..plan.scenarios.len() {
        let shorter = plan.with_scenarios(&plan.scenarios[..count]);
        let candidate = run(&shorter)?;
        if Finding::first(&candidate.verdict.checkers) == Finding::first(&original.verdict.checkers) {
            plan = shorter;
            original = candidate;
            break;
        }
    }
    let finding = match Finding::first(&original.verdict.checkers) {
        Some(finding) if original.verdict.valid == Validity::Invalid => finding,
        _ => return Err(NotShrunk::NotInvalid(original.verdict.valid)),
    };
    let whole = Schedule::of(&plan, &original.history, &original.schedule);
    let alike = alike(&finding, &plan);
    let search = Shrinker::new(alike.clone(), effort, begun, interrupted, watch);
    let generated = Schedule::generated(plan.clone());
    // A finding that work is stuck holds only if the system had the whole closing phase to finish that work.
    // A list of operations has no such phase, so the operations must stay generated.
    let needs_closing = original
        .verdict
        .checkers
        .iter()
        .any(|checker| checker.checker == finding.checker && is_stuck(checker, &plan));
    // In the same way, nodes that agree only eventually need their time before the final reads.
    let end = original.verdict.totals.start + plan.time_limit;
    let found = search::found_at(&finding, &original.verdict, &original.history);
    let listed = if needs_closing || converges(&plan) && found >= Some(end) {
        None
    } else if plan.system.kind.is_program() {
        found.and_then(|found| window(&search, &plan, &original, found))
    } else {
        search.fails(&whole).map(|_| whole.clone())
    };
    let current = if let Some(listed) = listed {
        passes::all(&search, &listed)
    } else if search.fails(&generated).is_some() {
        // These faults follow a warm-up, as those of the original run did.
        let start = original.verdict.totals.start.since(Time::ZERO);
        let since_start = |fault: &RecordedFault| RecordedFault {
            at: fault.at.saturating_sub(start),
            until: fault.until.map(|until| until.saturating_sub(start)),
            ..fault.clone()
        };
        passes::generated::all(&search, generated, &Vec::from_iter(whole.faults().iter().map(since_start)))
    } else {
        return Err(if search.is_over() { NotShrunk::NoTime } else { NotShrunk::NotRepeated(finding) });
    };
    // The result is measured even after an interruption.
    let never = AtomicBool::new(false);
    let description = simulate(Source::Schedule(&current), limits, true, &mut NoObserver, &never)?;
    let listed = Schedule::of(&current.plan, &description.history, &description.schedule);
    let is_shown = |finding: &Finding| finding.among(&description.verdict.checkers).next().is_some();
    let shrunk = Shrunk {
        finding: alike.into_iter().find(is_shown).unwrap_or(finding),
        seed: plan.seed.0,
        command: command.to_string(),
        before: size(&whole, &original),
        after: size(if current.generated { &listed } else { &current }, &description),
        attempts: search.attempts(),
        took_ms: begun.elapsed().as_millis() as u64,
        unfinished: search.is_over(),
    };
    Ok(Schedule { shrunk: Some(shrunk), ..current })
}

/// A short list of operations and faults with which a program has the finding of its `original` run, which
/// showed at the time `found`.
fn window(search: &Shrinker<'_>, plan: &Plan, original: &SimulatedRun, found: Time) -> Option<Schedule> {
    // A fault that waited for a message again would miss the operations of its time.
    let timed = |entry: &ScheduleEntry| ScheduleEntry { point: None, waited: None, ..entry.clone() };
    let whole = Schedule::of(plan, &original.history, &Vec::from_iter(original.schedule.iter().map(timed)));
    passes::window::shortest(search, &whole, found, original.verdict.totals.first_ok.unwrap_or_default())
}

/// The findings that count as this one. For a program, the name of a read of an old value depends on the
/// final reads, which a shorter list lacks.
fn alike(finding: &Finding, plan: &Plan) -> Vec<Finding> {
    let is_old_value = plan.system.kind.is_program() && OLD_VALUE.contains(&finding.anomaly.as_str());
    let others = OLD_VALUE.into_iter().filter(|name| is_old_value && *name != finding.anomaly);
    let others = others.map(|name| Finding { anomaly: name.to_owned(), ..finding.clone() });
    std::iter::once(finding.clone()).chain(others).collect()
}

/// Whether the nodes of a program need to agree only eventually.
fn converges(plan: &Plan) -> bool {
    let workload = plan.system.workload(&plan.workload).filter(|_| plan.system.kind.is_program());
    workload.is_some_and(|info| {
        let mut workload = (info.make)();
        workload.allow_lag();
        workload.converges()
    })
}

fn is_stuck(verdict: &Verdict, plan: &Plan) -> bool {
    let is_own = plan.system.own_checkers.iter().any(|own| own.name == verdict.checker);
    rashomon_verdict::check::is_stuck(verdict) || is_own && verdict.class == Class::Liveness
}

fn size(schedule: &Schedule, run: &SimulatedRun) -> Size {
    let between_nodes = || run.network.links.iter().filter(|report| !report.link.is_of_clients());
    let counts = || between_nodes().map(|report| report.counts);
    let traced = |choose: fn(&TraceEvent) -> bool| {
        run.trace.events.iter().filter(|event| choose(event)).count() as u64
    };
    let is_message = |event: &TraceEvent| matches!(event, TraceEvent::Message { .. });
    let (messages, touched) = if traced(is_message) > 0 && run.trace.left_out() == 0 {
        // Prefer the trace to the counters, since only the trace shows which messages were exempted from a
        // fault.
        (traced(is_message), traced(|event| search::touched(event).is_some()))
    } else {
        let touched = counts()
            .map(|link| {
                link.cut
                    + link.lost
                    + link.overflowed
                    + link.delayed
                    + link.duplicated
                    + link.reordered
                    + link.corrupted
            })
            .sum();
        (counts().map(|link| link.sent).sum(), touched)
    };
    Size {
        faults: schedule.faults().len() as u64,
        nodes: schedule.plan.nodes.into(),
        clients: schedule.clients().len() as u64,
        ops: schedule.ops.len() as u64,
        messages,
        touched,
        lasts: schedule.plan.time_limit,
    }
}

#[cfg(test)]
mod tests;

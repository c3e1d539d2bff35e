//! Checks that a system is *healthy*: every key can be read, the invariants about recovery hold, a new write
//! succeeds and becomes visible, and no request is left unanswered.
//!
//! The warm-up learns the [baseline](super::baseline), and the system's [`Recovery`](rashomon_core::Recovery)
//! sets the limits. A check keeps no state in the run, so it can also take place in the middle of one.

pub(super) mod selectors;
mod warm_up;
mod reach;
mod losses;
mod read_errors;
mod final_reads;
mod rounds;
mod writes;
mod evidence;

use std::time::Duration;

use rashomon_core::NodeId;
use rashomon_verdict::Failure;

use crate::interpreter::{Interpreter, Load, Report, Step, TICK, names};
pub(super) use evidence::{evidence, of_operation, outage_evidence, request_line};
pub(super) use final_reads::count_final_reads;
#[cfg(all(test, feature = "live"))]
pub(super) use final_reads::read_all;
pub(super) use losses::{Waits, announce, read_back, read_every_key, reappearance, whole_wait};
pub(super) use rounds::{final_reads, read_in_rounds};
pub(super) use warm_up::{await_first_read, await_first_write, learn_fallbacks};
pub(super) use writes::await_write;

/// Timeout for recovery invariants, pending requests and membership changes: several times the longest
/// timeout of a system whose options are within their ranges.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);

/// Checks a system while the nemesis is stopped and no operation is open. Returns a summary of the evidence.
///
/// `reads` is the result of [`final_reads()`], which comes first. If they succeeded, `after_reads` runs. New
/// writes follow under the load `writes`, if there is one.
pub(super) fn check<'a>(
    run: &mut Interpreter<'a>,
    reads: Step<usize>,
    writes: Option<&Load>,
    after_reads: impl FnOnce(&mut Interpreter<'a>) -> Step,
) -> Step<String> {
    // Check invariants first: a violation is closer to the root cause than a failed read.
    check_recovery(run, Duration::ZERO, &[])?;
    let reads = reads?;
    after_reads(run)?;
    let write = run.check_at_end(writes)?;
    await_answers(run, run.plan().system.deadline(RECOVERY))?;
    let nodes =
        if run.policy().observes_processes { "every node runs" } else { "processes were not observed" };
    if !run.plan().has_clients() {
        return Ok(nodes.to_owned());
    }
    Ok(format!("{nodes}; {reads} final reads succeeded{write}"))
}

/// Checks the recovery invariants. Each must hold at some moment before the timeout, which `settle` extends.
pub(super) fn check_recovery(run: &mut Interpreter<'_>, settle: Duration, killed: &[NodeId]) -> Step {
    let end = run.deadline(run.calm_from(), settle + run.plan().system.deadline(RECOVERY));
    for mut violation in run.await_invariants(&end)? {
        if !killed.is_empty() {
            violation.because = format!("{}, after {}", violation.because, after(killed));
        }
        run.report(Report::Violation(violation));
    }
    Ok(())
}

/// Waits until the nodes have answered every request that they received, if the system promises that. The
/// history cannot show a lost request, because clients time out or retry. Only a simulation can check this.
pub(super) fn await_answers(run: &mut Interpreter<'_>, timeout: Duration) -> Step {
    let end = run.deadline(run.calm_from(), timeout);
    while run.plan().system.always_answers
        && let Some(inspection) = run.inspection()
        && let Some((at, node, request)) = inspection.oldest_unanswered()
    {
        if end.has_passed(run.now()) {
            let text = format!("{node} never answered a request that it got at {at}\nrequest: {request}");
            return Err(Failure::liveness("unanswered-request", timeout, &text).into());
        }
        run.wait(TICK)?;
    }
    Ok(())
}

/// Describes the preceding faults, for an error message.
pub(super) fn after(killed: &[NodeId]) -> String {
    if killed.is_empty() {
        return "all faults were healed".to_owned();
    }
    format!("the failover killed {}", names(killed))
}

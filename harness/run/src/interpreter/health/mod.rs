//! Checks that a system is *healthy*: every key can be read, the invariants about recovery hold, a new write
//! succeeds and becomes visible, and no request is left unanswered.
//!
//! The warm-up learns the [`Baseline`], and the system's [`Recovery`](rashomon_core::Recovery) sets the
//! limits. A check keeps no state in the run, so it can also take place in the middle of one.

pub(super) mod selectors;
mod old_data;
mod warm_up;
mod reach;
mod final_reads;
mod writes;

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::recovery::{Doubt, Judgement};
use rashomon_core::{Fallback, NodeId, Op, Recovery, Time, Value};
use rashomon_plan::{ExternalProgram, Plan, SystemKind};
use rashomon_verdict::{Failure, Incident};

use super::record::failure::node_of;
use crate::interpreter::{Halt, Interpreter, Load, Report, Step, TICK, names};
pub(super) use final_reads::{count_final_reads, final_reads};
pub(super) use old_data::check_empty;
use selectors::Selectors;
pub(super) use warm_up::{await_first_read, await_first_write, learn_fallbacks};
use writes::Writes;
pub(super) use writes::await_write;

/// Timeout for recovery invariants, pending requests and membership changes: several times the longest
/// timeout of a system whose options are within their ranges.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);
/// The default recovery timeout is at least this multiple of the time that the first start took.
const FIRST_STARTS: u32 = 2;

/// What the system could do before the first fault. To count as healthy later, it must still be able to do
/// that.
pub(crate) struct Baseline {
    /// How long the system may take to recover.
    pub(super) recovery_timeout: Duration,
    /// How long the warm-up waits for a first success.
    pub(super) warm_up_timeout: Duration,
    /// When the cluster last started from empty folders.
    pub(super) first_start: Time,
    pub(super) writes: Writes,
    pub(super) selectors: Selectors,
    /// For each node, whether a final read that is sent to it may be served by another node.
    pub(super) fallbacks: BTreeMap<NodeId, Fallback>,
}

impl Baseline {
    pub(super) fn new(plan: &Plan) -> Baseline {
        let recovery_timeout = plan.system.recovery.timeout;
        let warm_up_timeout = match plan.system.kind.external() {
            // The default recovery timeout allows for circuit breakers. None is open before the first fault,
            // so a shorter timeout can report a wrong system file sooner.
            Some(program) if plan.system.recovery.is_adaptive && !plan.crashes_in_first_start() => {
                program.start_timeout().max(Recovery::PROGRAM.timeout)
            }
            _ => recovery_timeout,
        };
        Baseline {
            recovery_timeout,
            warm_up_timeout,
            first_start: Time::ZERO,
            writes: Writes::new(plan),
            selectors: Selectors::default(),
            fallbacks: BTreeMap::new(),
        }
    }

    /// Lengthens a default recovery timeout for a program that was slow to start.
    pub(super) fn adapt_timeout(&mut self, first_ok: Time) {
        let needed = first_ok.since(self.first_start) * FIRST_STARTS;
        self.recovery_timeout = self.recovery_timeout.max(Duration::from_secs(needed.as_secs()));
    }

    pub(crate) fn fallback(&self, node: NodeId) -> Fallback {
        self.fallbacks.get(&node).copied().unwrap_or(Fallback::Redirect)
    }
}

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
    let kind = &run.plan().system.kind;
    let is_unobserved =
        matches!(kind, SystemKind::Service) || kind.external().is_some_and(ExternalProgram::has_hosts);
    let nodes = if is_unobserved { "processes were not observed" } else { "every node runs" };
    if !run.plan().has_clients() {
        return Ok(nodes.to_owned());
    }
    Ok(format!("{nodes}; {reads} final reads succeeded{write}"))
}

/// Checks the recovery invariants. Each must hold at some moment before the timeout, which `settle` extends.
pub(super) fn check_recovery(run: &mut Interpreter<'_>, settle: Duration, killed: &[NodeId]) -> Step {
    let end = run.calm_from() + settle + run.plan().system.deadline(RECOVERY);
    for mut violation in run.await_invariants(end)? {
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
    let end = run.calm_from() + timeout;
    while run.plan().system.always_answers
        && let Some(inspection) = run.inspection()
        && let Some((at, node, request)) = inspection.oldest_unanswered()
    {
        if run.now() >= end {
            let text = format!("{node} never answered a request that it got at {at}\nrequest: {request}");
            return Err(Failure::liveness("unanswered-request", timeout, &text).into());
        }
        run.wait(TICK)?;
    }
    Ok(())
}

/// Ends a check without a violation if a rate limit may explain its failure.
fn report_rate_limit(run: &mut Interpreter<'_>, judgement: &Judgement, symptom: &str) -> Step {
    let Judgement::NoEvidence(_, Doubt::RateLimit) = judgement else { return Ok(()) };
    run.incident(Incident::RateLimited { symptom: symptom.to_owned() });
    Err(Halt::Reported)
}

pub(super) fn request_line(run: &Interpreter<'_>, invocation: &Invocation) -> String {
    let request = Value::Object(run.workload().request(invocation).body);
    let form = if run.plan().value_size().is_some() { ", with values as strings (`value-size`)" } else { "" };
    rashomon_plan::secrets::redact(&format!("request: {request}{form}"))
}

/// The request and the error of an operation that did not succeed, and the last output at its node.
/// Begins with a line break.
pub(super) fn evidence(run: &Interpreter<'_>, invocation: &Invocation, op: &Op) -> String {
    let output = node_of(op).map(|node| run.last_output(node)).unwrap_or_default();
    format!(
        "\n{}\nerror:   {}{output}",
        request_line(run, invocation),
        op.error.as_deref().unwrap_or("the node did not execute the request")
    )
}

/// Adds the failing operation to the details of a failure: its name in the workload, and the request in the
/// program's own protocol.
pub(super) fn of_operation(mut failure: Failure, run: &Interpreter<'_>, invocation: &Invocation) -> Failure {
    let body = run.workload().request(invocation).body;
    let name =
        run.plan().system.kind.external().and_then(|program| program.describe(body.get("type")?.as_str()?));
    let name = rashomon_plan::secrets::redact(name.as_deref().unwrap_or(&invocation.f));
    let details = [("operation".into(), (*invocation.f).into()), ("request".into(), name.into())];
    failure.anomaly.details.extend(details);
    failure
}

/// Describes the preceding faults, for an error message.
pub(super) fn after(killed: &[NodeId]) -> String {
    if killed.is_empty() {
        return "all faults were healed".to_owned();
    }
    format!("the failover killed {}", names(killed))
}

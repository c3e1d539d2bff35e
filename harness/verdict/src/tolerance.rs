//! The conditions under which a failure is tolerated.

use libc::{SIGFPE, SIGILL, SIGSEGV, SIGTERM};
use rashomon_core::{JobsDone, ProcessExit, Time, ToleranceRule};
use rashomon_results::ToleratedFailure;

use super::{Conditions, DeadlineKind, Guarantees, InjectedFault, Late, Symptom, starvation};
use crate::thresholds::{REACTION_TIME, START_TIME, SUPERVISION_TIME};

/// Signals that always show a bug in the program.
const FATAL_SIGNALS: [i32; 3] = [SIGSEGV, SIGILL, SIGFPE];

/// Finds the rule that tolerates a failure. If there is none, the failure is a violation.
///
/// The result depends only on what came before the failure, so it can be computed during the run.
pub fn tolerate<'a>(
    symptom: &Symptom,
    guarantees: Guarantees,
    run: impl Into<Conditions<'a>>,
) -> Option<ToleratedFailure> {
    let run = run.into();
    let without_fault = |tolerance, nodes, from, until| ToleratedFailure {
        tolerance,
        fault: None,
        id: None,
        nodes,
        from,
        until,
        observed: String::new(),
        count: 0,
    };
    let (restart, from) = match symptom {
        Symptom::Exit(exit) if is_fatal(exit) => return None,
        Symptom::Exit(exit) => {
            // A restart after a standstill may have repaired the system, and so hidden a failure.
            let is_after_stall = starvation::has_long_stall(run.stalls, exit.at..exit.at);
            let is_covered = exit.is_planned()
                || exit.restarts && !is_after_stall && has_outside_cause(exit, guarantees, run);
            let restart = is_covered
                .then(|| without_fault(ToleranceRule::RestartPolicy, vec![exit.node], Time::ZERO, exit.at));
            (restart, exit.at)
        }
        Symptom::Late(late) => (None, late.from),
    };
    let starvation = starvation::explanation(symptom, guarantees, run)
        .map(|_| without_fault(ToleranceRule::Starvation, Vec::new(), from, symptom.time()));
    let of_faults = run.faults.iter().rev().flat_map(|fault| {
        fault.kind.spec().tolerances.iter().filter_map(move |tolerance| {
            let until = covered_until(*tolerance, fault, run, symptom, guarantees)?;
            Some(ToleratedFailure {
                fault: Some(fault.kind),
                id: Some(fault.id),
                ..without_fault(*tolerance, fault.nodes.clone(), fault.from, until)
            })
        })
    });
    restart.into_iter().chain(starvation).chain(of_faults).min_by_key(|used| !used.tolerance.spec().allows)
}

/// Whether the process ended by a signal that is never tolerated.
pub(super) fn is_fatal(exit: &ProcessExit) -> bool {
    exit.signal.is_some_and(|signal| FATAL_SIGNALS.contains(&signal))
}

/// Whether the first start of the system or a fault may have caused an exit.
///
/// A fault at any node can break a connection that the process uses only much later. So what matters is
/// whether the process started before the fault's effects were over, and not when it exited.
fn has_outside_cause(exit: &ProcessExit, guarantees: Guarantees, run: Conditions<'_>) -> bool {
    let Conditions { faults, stalls, start, .. } = run;
    let is_first_start = start == Time::ZERO || stalls.active(start..exit.at) <= START_TIME;
    let may_have_reached = |fault: &InjectedFault| {
        // Crashes of the first start explain nothing once the system serves.
        let is_over = fault.until < start && start <= exit.at;
        let aftermath = guarantees.recovery_time + fault.sets_back;
        !is_over && fault.from <= exit.at && stalls.active(fault.until..exit.started) <= aftermath
    };
    is_first_start && !exit.has_served && exit.jobs != JobsDone::Yes || faults.iter().any(may_have_reached)
}

/// Returns the time of the failure if `tolerance` applies to it because of `fault`.
fn covered_until(
    tolerance: ToleranceRule,
    fault: &InjectedFault,
    Conditions { faults, stalls, .. }: Conditions<'_>,
    symptom: &Symptom,
    guarantees: Guarantees,
) -> Option<Time> {
    let (at, exit, timeout) = match symptom {
        Symptom::Exit(exit) => (exit.at, Some(exit).filter(|exit| fault.nodes.contains(&exit.node)), None),
        // A limit such as `--max-outage` is a promise about behaviour under faults, so no fault is a reason
        // to tolerate a miss.
        Symptom::Late(Late { deadline: DeadlineKind::Limit { .. }, .. }) => return None,
        Symptom::Late(late) => (late.until, None, Some(late)),
    };
    let covers = match tolerance {
        ToleranceRule::AskedToStop => {
            let (id, sent) = exit?.stop_request?;
            id == fault.id && exit?.signal.is_none_or(|signal| signal == sent || signal == SIGTERM)
        }
        ToleranceRule::LeftCluster => {
            stalls.active(exit?.last_outside?..at) <= REACTION_TIME
                && exit?.signal.is_none_or(|signal| signal == SIGTERM)
        }
        ToleranceRule::ChildKilled => {
            let is_last = !faults.iter().any(|other| fault.from < other.from && other.from <= at);
            let limit = if is_last { SUPERVISION_TIME } else { REACTION_TIME };
            !exit?.is_outside_policy && exit?.started <= fault.from && stalls.active(fault.from..at) <= limit
        }
        ToleranceRule::InterruptedStart => {
            fault.is_at_message() && exit?.started <= fault.from && exit?.ready_for.is_zero()
        }
        ToleranceRule::FullDisk => {
            exit?.started <= fault.until && stalls.active(fault.until..at) <= REACTION_TIME
        }
        ToleranceRule::FailedSync => exit?.has_failed_sync && stalls.active(fault.until..at) <= REACTION_TIME,
        ToleranceRule::RefusedDamagedFile => {
            exit?.has_damage && !exit?.has_served && exit?.ready_for <= REACTION_TIME
        }
        ToleranceRule::DamagedFile => {
            exit.is_some_and(|exit| exit.has_damage)
                || timeout.is_some_and(|late| late.damaged.iter().any(|node| fault.nodes.contains(node)))
        }
        // A node must have read the wrong clock, which must then have been behind those readings for long
        // enough to explain the missed deadline.
        ToleranceRule::ClockSetBack => {
            guarantees.is_black_box
                && fault.took_effect
                && (fault.until + fault.sets_back).since(timeout?.from.max(fault.until))
                    > timeout?.deadline.margin()
        }
        ToleranceRule::FailedHeal => fault.has_failed_heal && timeout.is_some(),
        ToleranceRule::RestartPolicy | ToleranceRule::Starvation => false,
    };
    (covers && fault.from <= at).then_some(at)
}

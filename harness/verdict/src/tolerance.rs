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
    let (usual, from) = match symptom {
        Symptom::Exit(exit) if is_fatal(exit) => return None,
        Symptom::Exit(exit) => {
            let restart = by_restart_policy(exit, guarantees, run).map(|tolerance| {
                let from = if tolerance == ToleranceRule::LateExit { exit.started } else { Time::ZERO };
                without_fault(tolerance, vec![exit.node], from, exit.at)
            });
            (restart, exit.at)
        }
        Symptom::Late(late) => {
            let since = late.refuses_since.filter(|_| matches!(late.deadline, DeadlineKind::Timeout(_)));
            let heavy_mix =
                since.map(|since| without_fault(ToleranceRule::HeavyMix, Vec::new(), since, late.until));
            (heavy_mix, late.from)
        }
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
    usual.into_iter().chain(starvation).chain(of_faults).min_by_key(|used| !used.tolerance.spec().allows)
}

/// Whether the process ended by a signal that is never tolerated.
pub(super) fn is_fatal(exit: &ProcessExit) -> bool {
    exit.signal.is_some_and(|signal| FATAL_SIGNALS.contains(&signal))
}

/// The rule by which the restart policy of a process covers its exit, if it does.
fn by_restart_policy(
    exit: &ProcessExit,
    guarantees: Guarantees,
    run: Conditions<'_>,
) -> Option<ToleranceRule> {
    let Conditions { faults, stalls, start, .. } = run;
    if exit.is_planned() {
        return Some(ToleranceRule::RestartPolicy);
    }
    // A restart after a standstill may have repaired the system, and so hidden a failure.
    if !exit.restarts || starvation::has_long_stall(stalls, exit.at..exit.at) {
        return None;
    }
    let is_first_start = start == Time::ZERO || stalls.active(start..exit.at) <= START_TIME;
    if is_first_start && !exit.has_served && exit.jobs != JobsDone::Yes {
        return Some(ToleranceRule::RestartPolicy);
    }
    // A fault at any node can break a connection that the process uses only much later. So it may be the
    // cause if the process started before its effects were over.
    let may_have_reached = |fault: &&InjectedFault| {
        // Crashes of the first start explain nothing once the system serves.
        let is_over = fault.until < start && start <= exit.at;
        // All that the end of an earlier process leaves to this one is its data.
        let is_own_restart = fault.kind.ends_process()
            && fault.nodes == [exit.node]
            && fault.from < exit.started
            && exit.has_served;
        let aftermath = guarantees.recovery_time + fault.sets_back;
        !is_over
            && !is_own_restart
            && fault.from <= exit.at
            && stalls.active(fault.until..exit.started) <= aftermath
    };
    let mut suspects = faults.iter().filter(may_have_reached).peekable();
    suspects.peek()?;
    // A process that has worked may also have ended by itself, however close a fault was.
    let is_starting = !exit.has_served && exit.ready_for <= REACTION_TIME;
    // A control run with faults is there to decide another failure.
    let is_plain =
        guarantees.is_control_run || is_starting && suspects.any(|fault| fault.is_just_before(exit, stalls));
    Some(if is_plain { ToleranceRule::RestartPolicy } else { ToleranceRule::LateExit })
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
        ToleranceRule::RestartPolicy
        | ToleranceRule::LateExit
        | ToleranceRule::HeavyMix
        | ToleranceRule::Starvation => false,
    };
    (covers && fault.from <= at).then_some(at)
}

//! The conditions of every excuse.

use std::time::Duration;

use libc::{SIGFPE, SIGILL, SIGSEGV, SIGTERM};
use rashomon_core::{Excuse, Time};
use rashomon_results::UsedExcuse;

use super::{Deadline, Guarantees, InjectedFault, Late, Symptom};

/// Signals that always show a bug in the program.
const FATAL_SIGNALS: [i32; 3] = [SIGSEGV, SIGILL, SIGFPE];
/// How long a program may need to notice a problem and shut down.
const SHUTDOWN: Duration = Duration::from_secs(5);
/// How long a supervisor may need to miss a child, and to stop the others.
const SUPERVISION: Duration = Duration::from_mins(1);

/// Finds the excuse for a failure. Without one, the failure is a violation.
///
/// The result depends only on faults that began before the failure, so it can be computed during the run.
pub(crate) fn excuse(
    symptom: &Symptom,
    guarantees: Guarantees,
    faults: &[InjectedFault],
) -> Option<UsedExcuse> {
    let without_fault = |excuse, nodes, from, until| UsedExcuse {
        excuse,
        fault: None,
        id: None,
        nodes,
        from,
        until,
        observed: String::new(),
        count: 0,
    };
    let general = match symptom {
        Symptom::Exit(exit) if exit.signal.is_some_and(|signal| FATAL_SIGNALS.contains(&signal)) => {
            return None;
        }
        Symptom::Exit(exit) => {
            exit.restarts.then(|| without_fault(Excuse::RestartPolicy, vec![exit.node], Time::ZERO, exit.at))
        }
        Symptom::Late(late) => late
            .delay
            .is_some_and(|delay| !delay.is_zero() && delay >= late.deadline.margin())
            .then(|| without_fault(Excuse::Starvation, Vec::new(), late.from, late.until)),
    };
    let of_faults = faults.iter().rev().flat_map(|fault| {
        fault.kind.spec().excuses.iter().filter_map(move |excuse| {
            let until = covered_until(*excuse, fault, faults, symptom, guarantees)?;
            Some(UsedExcuse {
                fault: Some(fault.kind),
                id: Some(fault.id),
                ..without_fault(*excuse, fault.nodes.clone(), fault.from, until)
            })
        })
    });
    general.into_iter().chain(of_faults).min_by_key(|used| !used.excuse.spec().allows)
}

/// The time of the failure, if this excuse of this fault covers it.
fn covered_until(
    excuse: Excuse,
    fault: &InjectedFault,
    faults: &[InjectedFault],
    symptom: &Symptom,
    guarantees: Guarantees,
) -> Option<Time> {
    let (at, exit, timeout) = match symptom {
        Symptom::Exit(exit) => (exit.at, Some(exit).filter(|exit| fault.nodes.contains(&exit.node)), None),
        // A limit is a promise about the time during faults, so no fault excuses it.
        Symptom::Late(Late { deadline: Deadline::Limit { .. }, .. }) => return None,
        Symptom::Late(late) => (late.until, None, Some(late)),
    };
    let covers = match excuse {
        Excuse::AskedToStop => {
            let (id, sent) = exit?.stop_request?;
            id == fault.id && exit?.signal.is_none_or(|signal| signal == sent || signal == SIGTERM)
        }
        Excuse::LeftCluster => {
            at <= exit?.last_outside? + SHUTDOWN && exit?.signal.is_none_or(|signal| signal == SIGTERM)
        }
        Excuse::ChildKilled => {
            let is_last = !faults.iter().any(|other| fault.from < other.from && other.from <= at);
            exit?.started <= fault.from && at <= fault.from + if is_last { SUPERVISION } else { SHUTDOWN }
        }
        Excuse::FullDisk => exit?.started <= fault.until && at <= fault.until + SHUTDOWN,
        Excuse::FailedSync => exit?.has_failed_sync && at <= fault.until + SHUTDOWN,
        Excuse::RefusedDamagedFile => exit?.has_damage && !exit?.has_served && exit?.ready_for <= SHUTDOWN,
        Excuse::DamagedFile => {
            exit.is_some_and(|exit| exit.has_damage)
                || timeout.is_some_and(|late| late.damaged.iter().any(|node| fault.nodes.contains(node)))
        }
        // The clock must have been behind its earlier readings for long enough to explain the missed
        // deadline.
        Excuse::ClockSetBack => {
            guarantees.is_black_box
                && (fault.until + fault.sets_back).since(timeout?.from.max(fault.until))
                    > timeout?.deadline.margin()
        }
        Excuse::RestartPolicy | Excuse::Starvation => false,
    };
    (covers && fault.from <= at).then_some(at)
}

//! Describes a failed recovery.

use rashomon_core::Class;
use rashomon_results::{VERIFY_FAILED, counted};

use super::{BacklogFacts, Circumstances, Evidence, Outage, Signal, TESTS_CHECK, Timeline, has_hung};
use crate::{Failure, Late, Observation, RECOVERY_CHECK, Symptom};

/// The missed deadline of a signal, with its anomaly.
pub(super) fn missed(
    timeline: &Timeline,
    signal: &Signal,
    symptom: String,
    Circumstances { late, evidence, .. }: &Circumstances,
) -> Observation {
    let Evidence { timeout_key, text, details } = evidence;
    let timeout = timeline.limits.timeout;
    let with_timeout = format!("the system did not recover within {timeout:?}{timeout_key}: {symptom}");
    let (check, name, reason) = match signal {
        Signal::Verify => (TESTS_CHECK, VERIFY_FAILED, symptom),
        Signal::Backlog | Signal::BacklogAt(_) => (RECOVERY_CHECK, "no-progress", symptom),
        Signal::FreshReads => (RECOVERY_CHECK, "stale-answers", symptom),
        Signal::Ready(_) => (RECOVERY_CHECK, "not-ready", with_timeout),
        _ => (RECOVERY_CHECK, "slow-recovery", with_timeout),
    };
    let mut anomaly = Failure::new(Class::Liveness, name, &(reason + text)).anomaly;
    anomaly.details.clone_from(details);
    anomaly.details.insert("time".to_owned(), late.until.0.into());
    if let Signal::Ready(node) | Signal::Health(node) | Signal::BacklogAt(node) = signal {
        anomaly.details.insert("seen_at".to_owned(), node.to_string().into());
    }
    let late = Late { is_intermittent: !has_hung(timeline), ..late.clone() };
    Observation { check: check.to_owned(), symptom: Symptom::Late(late), anomaly, count: 1 }
}

/// Describes how a signal has failed, for the verdict.
pub(super) fn symptom(
    timeline: &Timeline,
    Outage { signal, since, results }: &Outage,
    backlog: BacklogFacts,
) -> String {
    let seconds = format!("{:.0} s", timeline.active(*since, timeline.until).as_secs_f64());
    let baseline = timeline.series(signal).map_or_default(|series| series.baseline);
    let compared = |what: &str| {
        format!(
            "{} of {} {what} in {seconds}, and {} of {} before the first fault",
            results.errors, results.total, baseline.errors, baseline.total
        )
    };
    match signal {
        Signal::Ready(node) => format!("{node} was not ready for {seconds}"),
        Signal::Backlog => {
            format!(
                "no work was done for {seconds} (`settle` plus `recovery-timeout`), and {} stayed invisible",
                waiting_writes(backlog)
            )
        }
        Signal::BacklogAt(node) => {
            format!(
                "for {seconds} (`settle` plus `recovery-timeout`), {node} did not show a write that other nodes showed"
            )
        }
        Signal::FreshReads => format!(
            "for {seconds} (`settle` plus `recovery-timeout`), {} of {} reads lacked a write that the same node had shown before",
            results.errors, results.total
        ),
        _ if results.errors < results.total => match signal {
            Signal::Verify => compared("runs of `verify` failed"),
            Signal::Health(node) => compared(&format!("health checks of {node} failed")),
            _ => compared("requests failed"),
        },
        Signal::Health(node) => format!("{node} failed its own health check for {seconds}"),
        Signal::Verify => format!("`verify` kept failing for {seconds} (`recovery-timeout`)"),
        Signal::Operation(name) => format!("no `{name}` succeeded for {seconds}"),
        Signal::OperationAt(name, node) => format!("{node} executed no `{name}` for {seconds}"),
        Signal::InterruptedKeys => {
            format!("a write failed during or after a fault, and its key accepted no write for {seconds}")
        }
        Signal::Rehearsal => format!("a step of the rehearsal did not work for {seconds}"),
        Signal::Writes => format!("no write succeeded for {seconds}"),
        Signal::Requests | Signal::FinalReads(_) | Signal::Scenario => {
            format!("no request succeeded for {seconds}")
        }
    }
}

pub(super) fn waiting_writes(backlog: BacklogFacts) -> String {
    counted(backlog.waiting, "acknowledged write", "acknowledged writes")
}

//! Finds the effect of a fault at nodes that others do not call.
//!
//! A world counts the messages and requests for a process that is down. But a node may only send, as with
//! heartbeats, and others then avoid it as soon as it is silent. Its absence shows in the requests that fail.

use rashomon_core::{FaultId, ReasonKind, Time};
use rashomon_verdict::InjectedFault;

use crate::interpreter::Completed;

/// Attributes failed requests to a fault, if nothing else explains them.
#[derive(Debug, Default)]
pub(crate) struct FailedRequests {
    /// When the latest request began that has ended without an active fault. `None` if it has failed.
    last_success: Option<Time>,
    /// Whether the system has served, and then failed a request, before any fault.
    fails_by_itself: bool,
    /// The latest fault that has made a request fail.
    pub(super) cause: Option<FaultId>,
}

impl FailedRequests {
    /// Handles the end of a request. `faults` are those of the run so far.
    pub(crate) fn observe(&mut self, completed: &Completed, faults: &[InjectedFault]) {
        if completed.answered.is_some() {
            self.observe_success(completed.open.invoked, faults);
        } else if completed.failure.is_some_and(|kind| ReasonKind::ERRORS.contains(&kind))
            && !completed.has_stalled
        {
            self.observe_error(faults);
        }
    }

    fn observe_success(&mut self, invoked: Time, faults: &[InjectedFault]) {
        if !faults.last().is_some_and(is_active) {
            self.last_success = Some(invoked);
        }
    }

    fn observe_error(&mut self, faults: &[InjectedFault]) {
        let Some((last, earlier)) = faults.split_last().filter(|(last, _)| is_active(last)) else {
            self.fails_by_itself |= faults.is_empty() && self.last_success.is_some();
            self.last_success = None;
            return;
        };
        // A long run has many faults and errors, so all earlier faults are visited only once for each fault.
        if self.cause == Some(last.id) {
            return;
        }
        let stops_processes = last.kind.ends_process() || last.kind.pauses();
        let had_recovered = |success| earlier.iter().rev().all(|fault| fault.until <= success);
        if stops_processes && !self.fails_by_itself && self.last_success.is_some_and(had_recovered) {
            self.cause = Some(last.id);
        }
    }
}

/// Whether a request has failed, or was passed on, because its node had not come back from this fault.
pub(super) fn has_met_restart(completed: &Completed, fault: &InjectedFault) -> bool {
    let Completed { open, answered, .. } = completed;
    let is_unserved = completed.first_failure().is_some_and(|kind| ReasonKind::ERRORS.contains(&kind))
        || answered.is_some_and(|node| node != open.first);
    is_unserved
        && fault.kind.ends_process()
        && fault.nodes.contains(&open.first)
        && fault.ready.is_none_or(|ready| open.invoked < ready)
}

fn is_active(fault: &InjectedFault) -> bool {
    fault.until == Time::MAX
}

#[cfg(test)]
mod tests {
    use rashomon_core::FaultKind;

    use super::*;

    /// Whether the last fault took effect. `+` is a success, `-` an error, `k` a kill and `h` its healing.
    fn took_effect(events: &str) -> bool {
        let mut requests = FailedRequests::default();
        let mut faults = Vec::new();
        for (now, event) in (1..).map(Time).zip(events.chars()) {
            match event {
                '+' => requests.observe_success(now, &faults),
                '-' => requests.observe_error(&faults),
                'k' => faults.push(InjectedFault {
                    id: FaultId(now.0 as u32),
                    ..InjectedFault::new(FaultKind::Kill, now)
                }),
                _ => faults.last_mut().unwrap().until = now,
            }
        }
        requests.cause == Some(faults.last().unwrap().id)
    }

    #[test]
    #[cfg(feature = "live")]
    fn a_request_meets_a_restart_until_the_nodes_are_ready() {
        use rashomon_core::NodeId;

        use crate::interpreter::fixtures::{at, write};

        let fault = |kind, node| InjectedFault {
            nodes: vec![NodeId(node)],
            ready: Some(at(500)),
            ..InjectedFault::new(kind, at(0))
        };
        let refused = |millis| write(0).failing(ReasonKind::Unavailable).at(millis);
        assert!(has_met_restart(&refused(499), &fault(FaultKind::Kill, 1)));
        assert!(!has_met_restart(&refused(500), &fault(FaultKind::Kill, 1)));
        assert!(!has_met_restart(&refused(0), &fault(FaultKind::Kill, 2)));
        assert!(!has_met_restart(&refused(0), &fault(FaultKind::Clock, 1)));
        assert!(!has_met_restart(&write(0), &fault(FaultKind::Kill, 1)));
    }

    #[test]
    fn an_error_counts_only_for_a_single_fault_in_a_system_that_worked() {
        for events in ["+k-", "-+k+-", "+k-h-+k-"] {
            assert!(took_effect(events), "{events}");
        }
        for events in ["+k+", "k-", "+-+k-", "+kh-", "+k+k-", "+khk-", "+kh+-k-"] {
            assert!(!took_effect(events), "{events}");
        }
    }
}

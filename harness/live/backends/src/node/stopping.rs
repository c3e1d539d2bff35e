//! A program that was asked to stop, and the time that it has for that.

use std::time::Duration;

use rashomon_core::{FaultId, Time};
use rashomon_system_file::NodeContext;

use super::Node;

/// How long a program may take to stop if its system file sets no `stop-timeout`. This is Docker's default.
const GRACE: Duration = Duration::from_secs(10);

/// A process that was asked to stop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopping {
    pub(crate) fault: FaultId,
    pub(crate) signal: i32,
    /// The `stop-timeout` of the system file.
    timeout: Option<Duration>,
    sent: Time,
    /// Whether the process was still starting when it got the signal, or another fault was active since.
    was_disturbed: bool,
}

/// A program has not stopped in time, and must be killed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LateStop {
    /// The fault that asked it to stop.
    pub fault: FaultId,
    /// The time that it had.
    pub timeout: Duration,
    /// Whether its system file promises to stop in that time.
    pub is_promised: bool,
}

impl Node {
    /// Sends the stop signal to a program. Returns false if the node has no process that could get it.
    pub(crate) fn begin_stop(&mut self, fault: FaultId, now: Time) -> bool {
        let process = self.context().and_then(NodeContext::process).filter(|_| self.lifecycle.is_alive());
        let Some((signal, timeout)) = process.map(|process| (process.stop_signal, process.stop_timeout))
        else {
            return false;
        };
        let was_disturbed = !self.lifecycle.is_ready();
        self.stopping = Some(Stopping { fault, signal, timeout, sent: now, was_disturbed });
        self.signal(signal);
        true
    }

    /// The fault that has sent the stop signal, while the process has not ended.
    pub fn stopped_by(&self) -> Option<FaultId> {
        self.stopping.map(|stopping| stopping.fault)
    }

    /// Checks whether a program has missed the time to stop. If it was still starting or another fault was
    /// active, it gets another signal and a new deadline instead.
    pub fn check_stop(&mut self, now: Time, has_other_fault: bool) -> Option<LateStop> {
        let container = self.context().and_then(NodeContext::container);
        let grace = container.and_then(|container| container.options.stop_grace_period).unwrap_or(GRACE);
        let stopping = self.stopping.as_mut()?;
        stopping.was_disturbed |= has_other_fault;
        let timeout = stopping.timeout.unwrap_or(grace);
        if !self.clock.deadline(stopping.sent, timeout).has_passed(now) {
            return None;
        }
        if !stopping.was_disturbed {
            return Some(LateStop {
                fault: stopping.fault,
                timeout,
                is_promised: stopping.timeout.is_some(),
            });
        }
        stopping.sent = now;
        stopping.was_disturbed = false;
        let signal = stopping.signal;
        self.signal(signal);
        None
    }

    /// Stops waiting for the end of a process, even if it could not be killed.
    pub fn give_up_stop(&mut self) {
        self.stopping = None;
    }
}

#[cfg(test)]
mod tests {
    use rashomon_process::lifecycle::ProcessState;

    use super::*;
    use crate::testing::{COMMAND, N1, create, exit, program};

    const STOPPING: Stopping =
        Stopping { fault: FaultId(1), signal: 15, timeout: None, sent: Time::ZERO, was_disturbed: false };

    #[test]
    fn another_fault_gives_a_stopping_program_its_full_time_again() {
        let (mut nodes, ..) = create(None);
        let at = |seconds| Time::ZERO + Duration::from_secs(seconds);
        nodes[N1].stopping = Some(STOPPING);
        for (seconds, has_other_fault) in [(1, true), (11, false), (20, false)] {
            assert_eq!(nodes[N1].check_stop(at(seconds), has_other_fault), None, "after {seconds} s");
        }
        let late = LateStop { fault: FaultId(1), timeout: GRACE, is_promised: false };
        assert_eq!(nodes[N1].check_stop(at(22), false), Some(late));
    }

    #[test]
    fn a_program_that_was_asked_to_stop_starts_again_at_once_without_a_restart_policy() {
        let (mut nodes, mut backends, ..) = create(Some(program(&format!("a = {{ {COMMAND} }}"))));
        nodes[N1].stopping = Some(STOPPING);
        let (next, _) = backends.of_mut(N1).exited(&mut nodes[N1], exit(0));
        assert!(matches!(next, ProcessState::Exited(Time::ZERO)), "{next:?}");
    }
}

//! The phases of a run after its time limit.
//!
//! Open operations have one more deadline to end; the rest becomes `info`. The interpreter heals every fault
//! and verifies that. After the scenarios with clients and its settle time, the system must be *healthy*:
//! every key can be read, the invariants about recovery hold, a new write succeeds, and no request is left
//! unanswered. The system's [`Recovery`](rashomon_core::Recovery) sets the limits.

mod warm_up;
mod final_reads;
pub(super) mod writes;

use std::time::Duration;

use rashomon_core::{Cause, NodeId, Outcome, Time, WorldError};
use rashomon_results::Ended;

use super::scenarios::{self, Stage};
use super::{Failure, Halt, Interpreter, InterpreterError, Step, TICK};
use crate::nemesis::FaultCommand;
use crate::progress::{Event, Phase};
use crate::verdict::Deadline;

/// Timeout for recovery invariants, pending requests and membership changes: several times the longest
/// timeout of a system whose options are within their ranges.
pub(crate) const RECOVERY: Duration = Duration::from_secs(10);

/// What the clients do while the membership changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clients {
    Wait,
    Continue,
}

/// Describes the preceding faults, for an error message.
pub(crate) fn after(killed: &[NodeId]) -> String {
    if killed.is_empty() {
        return "all faults were healed".to_owned();
    }
    format!("the failover killed {}", names(killed))
}

pub(crate) fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

impl Interpreter<'_> {
    /// [`RECOVERY`] for the options of the plan.
    fn repair_timeout(&self) -> Duration {
        self.plan.system.deadline(RECOVERY)
    }

    /// Heals all faults, runs the scenarios, and checks that the system is healthy. Returns a summary of the
    /// evidence.
    pub(super) fn end(&mut self) -> Step<String> {
        self.observer.event(&Event::Phase(Phase::Healing));
        self.heal()?;
        self.check_interruption()?;
        scenarios::run(self, Stage::BeforeFinalReads)?;
        self.idle(self.plan.system.settle)?;
        self.record.totals.settle = Time::ZERO + self.plan.system.settle;
        self.observer.event(&Event::Phase(Phase::FinalReads));
        self.close()?;
        let first = self.history.next_index();
        let reads =
            self.final_reads(&[]).inspect(|_| self.record.final_reads = first..self.history.next_index());
        // Check invariants first: a violation is closer to the root cause than a failed read.
        self.check_recovery(Duration::ZERO, &[])?;
        let reads = reads?;
        scenarios::run(self, Stage::AfterFinalReads)?;
        let write = self.await_write()?;
        self.await_answers(self.repair_timeout())?;
        scenarios::run(self, Stage::Last)?;
        Ok(format!("every node runs; {reads} final reads succeeded{write}"))
    }

    /// Runs the [closing phase](rashomon_workloads::Workload::close) of the workload, if it has one.
    fn close(&mut self) -> Step {
        let timeout = self.recovery.timeout();
        if !self.clients.inner_mut().close(timeout) {
            return Ok(());
        }
        self.is_exhausted = true;
        self.idle(self.calm_from().since(self.world.now()))?;
        self.clients.set_mean(Duration::ZERO);
        let start = self.world.now();
        let end = self.run_clients(timeout * 20);
        let length = self.world.now().since(start);
        self.record.closing = Some(
            [Deadline::Timeout(timeout), Deadline::Operation].map(|deadline| self.late(deadline, length)),
        );
        match end {
            Err(Halt::Ended(Ended::Complete)) => return Ok(()),
            Ok(()) => self.problem(Cause::Budget, "the closing phase of the workload did not end in time"),
            Err(Halt::Ended(Ended::Violation | Ended::Crashed)) => {}
            Err(halt) => return Err(halt),
        }
        self.drain()?;
        Err(Halt::Reported)
    }

    /// Waits for open operations for one deadline. The rest becomes `info`.
    pub(crate) fn drain(&mut self) -> Result<(), InterpreterError> {
        let end = self.world.now() + self.world.call_limit() + TICK;
        while !self.pool.is_idle() && self.world.now() < end {
            // Membership changes continue as before the time limit, so that the schedule reproduces the run.
            self.change_membership(end)?;
        }
        for process in self.pool.open_processes() {
            self.complete(process, Outcome::Info("still open at the end of the run".to_owned()))?;
        }
        Ok(())
    }

    /// Heals every fault and verifies the healing.
    pub(crate) fn heal(&mut self) -> Step {
        let mut is_ending = false;
        for id in self.faults.active() {
            is_ending |= !self.world.prepare_heal(id);
            self.carry_out(FaultCommand::Heal { id })?;
        }
        while let Err(error) = self.world.verify_healed() {
            // A node that is down has an event with the reason. A program may be revived then.
            let mut has_exit = false;
            while let Some(event) = self.world.poll(Time::ZERO) {
                has_exit |= matches!(event, rashomon_core::Event::Exit { .. });
                self.handle_event(event)?;
            }
            if has_exit && self.crashed.is_empty() {
                continue;
            }
            if let WorldError::Node { .. } = error {
                return Err(Failure::liveness("not-ready", RECOVERY, &error.to_string()).into());
            }
            if self.crashed.is_empty() {
                self.problem(Cause::Harness, &error.to_string());
            }
            return Err(Halt::Reported);
        }
        if is_ending {
            self.faults.disturb(self.world.now());
        }
        self.await_membership("restored", Clients::Wait)?;
        if let Some(arrived) = self.faults.expect_late_changes() {
            self.idle(arrived.since(self.world.now()) + TICK)?;
            self.await_membership("restored", Clients::Wait)?;
        }
        Ok(())
    }

    /// When the last message delayed by a healed fault arrives, or now if later. Recovery deadlines start
    /// then.
    pub(crate) fn calm_from(&self) -> Time {
        self.world.now().max(self.faults.last_arrival())
    }

    /// Requests the membership change that is due, and waits for an event or for the next change.
    fn change_membership(&mut self, until: Time) -> Result<(), InterpreterError> {
        self.faults.administer(self.world);
        // Faults that the nemesis still planned no longer matter here.
        self.wait(self.faults.change_due().map_or(until, |due| until.min(due)))
    }

    /// Changes the membership until it matches the target of the active faults. Without faults, every node is
    /// a member.
    pub(crate) fn await_membership(&mut self, goal: &str, clients: Clients) -> Step {
        let is_black_box = self.plan.system.kind.is_black_box();
        let timeout = if is_black_box { self.recovery.timeout() } else { self.repair_timeout() };
        let end = self.calm_from() + timeout;
        while !self.faults.membership_is_settled() {
            self.check_interruption()?;
            let now = self.world.now();
            if now >= end {
                let text = format!("the membership was not {goal} within {timeout:?}");
                if is_black_box {
                    // The mistake may be in the commands of the system file.
                    let text = format!(
                        "{text}: {}",
                        self.faults.membership_error().unwrap_or("a command still runs")
                    );
                    self.problem(Cause::Harness, &text);
                    return Err(Halt::Reported);
                }
                return Err(Failure::liveness("stuck-membership", timeout, &text).into());
            }
            match clients {
                Clients::Wait => self.change_membership(end.min(now + TICK))?,
                Clients::Continue => {
                    self.faults.administer(self.world);
                    self.run_clients(TICK / 2)?;
                }
            }
        }
        Ok(())
    }

    /// Waits until the nodes have answered every request that they got, if they promise that. A client that
    /// gives up or retries hides a lost request.
    pub(crate) fn await_answers(&mut self, timeout: Duration) -> Step {
        let end = self.calm_from() + timeout;
        while self.plan.system.always_answers
            && let Some((at, node, request)) = self.world.oldest_unanswered()
        {
            if self.world.now() >= end {
                let text = format!("{node} never answered a request that it got at {at}\nrequest: {request}");
                return Err(Failure::liveness("unanswered-request", timeout, &text).into());
            }
            self.idle(TICK)?;
        }
        Ok(())
    }

    /// Checks the recovery invariants. Each must hold at some moment before the timeout, which `settle`
    /// extends. Nothing is checked after a crash, since the other nodes may depend on the crashed node.
    pub(crate) fn check_recovery(&mut self, settle: Duration, killed: &[NodeId]) -> Step {
        let end = self.calm_from() + settle + self.repair_timeout();
        let mut broken = self.invariants.about_recovery();
        while self.crashed.is_empty() {
            self.check_interruption()?;
            let violations = self.invariants.check_recovery(&mut broken, &self.world.status());
            let now = self.world.now();
            if broken.is_empty() || now >= end {
                for mut violation in violations {
                    if !killed.is_empty() {
                        violation.because = format!("{}, after {}", violation.because, after(killed));
                    }
                    self.violation(now, violation);
                }
                break;
            }
            self.wait(end.min(now + TICK))?;
        }
        Ok(())
    }
}

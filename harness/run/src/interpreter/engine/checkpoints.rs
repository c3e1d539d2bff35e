//! The health of the system between two trials, and the wait for its backlog.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::{Cause, Fallback, FaultKind, Problem, Time};
use rashomon_results::counted;
use rashomon_workloads::Backlog;

use super::Interpreter;
use crate::interpreter::health::backlog::Work;
use crate::interpreter::record::failure::RECOVERY_CHECK;
use crate::interpreter::{Failure, Halt, Step, TICK};
use crate::nemesis::{ClosedLoop, Health};

/// The anomalies that checkers report for missing work.
const LOSSES: [&str; 3] = ["lost-element", "lost-record", "unfinished-job"];

impl Interpreter<'_> {
    /// The backlog, unless a measurement needs an even load.
    fn waiting_work(&mut self) -> Option<&mut Backlog> {
        self.workload.inner_mut().backlog().filter(|backlog| self.meter.is_none() && !backlog.is_empty())
    }

    /// Passes the calls between roles, and the health at a checkpoint, to a closed loop.
    pub(super) fn inform_closed_loop(&mut self, now: Time) {
        if !self.plan.has_clients() {
            // Only `verify` shows whether the system serves, and that runs at the checkpoint.
            self.faults.scheduler.observe_progress(now);
        }
        if self.faults.scheduler.closed_loop().is_some_and(ClosedLoop::is_between_trials) {
            let calls = self.calls();
            self.faults.scheduler.observe_calls(calls);
        }
        if !self.faults.scheduler.closed_loop().is_some_and(ClosedLoop::is_at_checkpoint) {
            (self.backlog_watch.is_awaited, self.backlog_watch.passed) = (false, None);
            return;
        }
        if self.backlog_watch.passed.is_some() {
            let health = self.await_new_work(now);
            return self.faults.scheduler.observe_health(health);
        }
        let window = self.world.call_limit() + Duration::from_secs(1);
        let is_failing = !self.backlog_watch.is_awaited
            && (self.world.ready().len() < self.nodes.len()
                || self.recovery.is_failing(now, window, self.plan, &self.faults, &self.baseline));
        self.backlog_watch.is_awaited = !is_failing && self.waiting_work().is_some();
        let health = if is_failing {
            Health::Failing
        } else if self.backlog_watch.is_awaited {
            Health::Behind
        } else if self.needs_verify() {
            self.observe_return(now);
            self.suite.is_due = true;
            Health::Behind
        } else {
            self.reporter.record.checkpoints.push(now);
            self.observe_return(now);
            self.await_new_work(now)
        };
        self.faults.scheduler.observe_health(health);
    }

    /// Delays the next trial after a checkpoint has emptied the backlog. Otherwise no fault would hit an open
    /// job.
    fn await_new_work(&mut self, now: Time) -> Health {
        let backlog = self.workload.inner_mut().backlog().filter(|_| self.meter.is_none());
        let is_early = backlog.is_some_and(|backlog| self.backlog_watch.is_refilling(now, backlog));
        if is_early { Health::Behind } else { Health::Good }
    }

    /// Each role that needs another which faults may hit, with that role: by `after`, or by a connection.
    fn calls(&self) -> BTreeSet<(String, String)> {
        let roles = &self.faults.roles;
        let observed = self.world.connections().into_iter();
        let observed =
            observed.filter_map(|(link, _)| Some((&roles.of(link.from)?.name, &roles.of(link.to)?.name)));
        let all = self.plan.system.kind.program().map_or(&[][..], |program| &program.roles);
        let declared = all.iter().flat_map(|role| {
            role.after.iter().chain(&role.after_start).map(|earlier| (&role.name, &all[*earlier].name))
        });
        let is_target = |name: &String| roles.iter().any(|(role, _)| role.faults && role.name == *name);
        let calls = observed.chain(declared).filter(|(from, to)| from != to && is_target(to));
        calls.map(|(from, to)| (from.clone(), to.clone())).collect()
    }

    /// Records when the nodes are ready again after the last fault, and when they have caught up.
    pub(super) fn observe_return(&mut self, now: Time) {
        let Some(fault) = self.reporter.record.faults.last_mut() else { return };
        if fault.caught_up.is_some() || !self.faults.active.is_empty() {
            return;
        }
        if fault.ready.is_none() && self.world.ready().len() == self.nodes.len() {
            fault.ready = Some(now);
        }
        match self.workload.inner_mut().backlog() {
            Some(backlog)
                if fault.ready.is_some() && backlog.oldest().is_none_or(|at| Some(at) > fault.ready) =>
            {
                fault.caught_up = fault.ready.max(Some(backlog.progress()));
            }
            Some(_) => {}
            None => fault.caught_up = fault.ready,
        }
    }

    /// Reads while work is overdue, and reports a backlog that does not become empty.
    pub(super) fn watch_backlog(&mut self, now: Time) -> Step {
        let is_watched = self.backlog_watch.is_awaited || self.last_ok.is_some() && self.meter.is_none();
        let Some(backlog) = self.workload.inner_mut().backlog().filter(|_| is_watched) else { return Ok(()) };
        let (calm, limits) =
            (self.faults.quiet_since(), [self.baseline.recovery_timeout, self.plan.system.settle]);
        let waiting = || counted(backlog.len() as u64, "acknowledged write", "acknowledged writes");
        match self.backlog_watch.judge(now, backlog, calm, limits) {
            Work::OnTime => {
                let is_catching_up =
                    self.reporter.record.faults.last().is_some_and(|last| last.caught_up.is_none());
                let needs_read =
                    !backlog.is_empty() && (self.backlog_watch.holds_clients() || is_catching_up);
                return calm.filter(|_| needs_read).map_or(Ok(()), |calm| self.read_backlog(now, calm));
            }
            Work::Missing => {
                backlog.forget();
                // Another fault could bring the work back. But a known loss must not end the trials.
                let may_be_known =
                    self.reporter.known.iter().any(|entry| LOSSES.iter().any(|name| entry.names(name)));
                if !may_be_known && !self.faults.is_stopped() && self.faults.scheduler.end_trials() {
                    let text = "vacuous: the faults ended early, since some acknowledged work did not appear";
                    self.reporter.record.problems.push(Problem::new(Cause::Vacuous, text));
                }
                return Ok(());
            }
            Work::Stuck(time) => {
                let text = format!(
                    "no work was done for {} s (`settle` plus `recovery-timeout`), and {} never became visible",
                    time.as_secs(),
                    waiting()
                );
                self.fail(RECOVERY_CHECK, Failure::liveness("no-progress", time, &text));
            }
            Work::TooSlow(time) => {
                let text = format!(
                    "the backlog still had {} after {} s without new work, and was shrinking; lower the --rate",
                    waiting(),
                    time.as_secs()
                );
                self.reporter.problem(Cause::Budget, &text);
            }
        }
        self.backlog_watch.has_failed = true;
        self.faults.scheduler.end_trials();
        // The caller sees a violation by itself.
        if self.reporter.observer.has_violation() { Ok(()) } else { Err(Halt::Reported) }
    }

    fn read_backlog(&mut self, now: Time, calm: Time) -> Step {
        let thread = *self.backlog_watch.reader.get_or_insert_with(|| self.pool.add_thread(self.nodes[0]));
        let f = self.workload().backlog_operation();
        let backlog = self.workload.inner_mut().backlog().filter(|_| !self.pool.is_busy(thread));
        if let Some(read) = backlog.and_then(|backlog| self.backlog_watch.next_read(now, calm, backlog, f)) {
            self.call(thread, read, Fallback::Always)?;
        }
        Ok(())
    }

    /// How long a final read is repeated while it is behind.
    pub(crate) fn catch_up_time(&self) -> Duration {
        // A new finding needs no second wait.
        let has_waited = self.backlog_watch.has_missed && self.reporter.known.is_empty();
        if has_waited { Duration::ZERO } else { self.baseline.recovery_timeout }
    }

    /// Gives a caller that waits on a silent connection the recovery timeout to notice that. Otherwise the
    /// final reads after `settle` could mistake a slow heartbeat for lost work, or come before a hang shows.
    pub(super) fn await_silent_connections(&mut self) -> Step {
        while !self.reporter.observer.has_violation()
            && let Some(silent) = self.world.silent_connections().first().filter(|silent| silent.is_awaited)
            && (silent.cause == FaultKind::Blackhole || !self.plan.system.settle.is_zero())
            && self.world.now() < silent.since + self.baseline.recovery_timeout
        {
            self.wait(Duration::from_millis(250))?;
        }
        Ok(())
    }

    /// Waits until acknowledged work is visible, or will not become so. Fails if final reads would mistake
    /// the backlog for a loss.
    pub(crate) fn await_backlog(&mut self) -> Step {
        let has_ended = self.reporter.observer.has_violation() || !self.reporter.record.crashed.is_empty();
        if self.backlog_watch.has_failed || has_ended && self.waiting_work().is_some() {
            return Err(Halt::Reported);
        }
        // Missing work is a finding already, and new work behind it would be a second one.
        if self.backlog_watch.has_missed && self.load.is_unrecorded {
            return Ok(());
        }
        self.backlog_watch.is_awaited = true;
        let mut result = Ok(());
        while result.is_ok() && self.waiting_work().is_some() {
            result = self.run_clients(TICK, &mut ());
        }
        self.backlog_watch.release();
        self.drain(&mut ())?;
        result
    }
}

//! What follows the time limit of a run.
//!
//! Open operations have one more deadline to end; the rest becomes `info`. The interpreter heals every fault, verifies that,
//! and gives the system its settle time. Then new processes read every key through every node that serves it, with retries.
//! If no read succeeds, the system has not recovered. At last it judges the invariants that must hold again once the faults
//! are over, and whether every request was answered. A plan can ask for a liveness check before the settle time: see
//! `liveness.rs`. It can also ask for failovers: see `failover.rs`.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::Ordering;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{AnyProbe, Invariant, Kind, NodeId, Outcome, Time};
use rashomon_results::Ended;

use super::failover::after;
use super::{Completed, Interpreter, InterpreterError, TICK, Thread};
use crate::nemesis::FaultCommand;

/// How long the final reads may take.
const FINAL_READS: Duration = Duration::from_secs(10);
/// With very many keys they go on, as long as one is done after so much time. Those of an external program do not.
const NEXT_READ: Duration = Duration::from_secs(2);
/// How long invariants about recovery may be broken, and requests unanswered, after the final reads: several times the longest
/// timeout of a system.
pub(super) const RECOVERY: Duration = Duration::from_secs(10);
/// A final read that fails for this long will always fail.
const PATIENCE: Duration = Duration::from_secs(5);
/// The pause before a failed final read is repeated.
const RETRY: Duration = Duration::from_millis(50);

/// What the clients do while the membership changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Clients {
    Wait,
    Continue,
}

impl Interpreter<'_> {
    /// Waits for open operations for one deadline. The rest becomes `info`.
    pub(super) fn drain(&mut self) -> Result<(), InterpreterError> {
        let end = self.world.now() + self.world.call_limit() + TICK;
        while !self.open.is_empty() && self.world.now() < end {
            // As before the time limit, so that the schedule of the run repeats it.
            self.change_membership(end)?;
        }
        let late: Vec<u64> = self.open.keys().copied().collect();
        for process in late {
            self.complete(process, Outcome::Info("still open at the end of the run".to_owned()))?;
        }
        Ok(())
    }

    /// Heals every fault and verifies that.
    pub(super) fn heal(&mut self) -> Result<bool, InterpreterError> {
        for id in self.faults.in_force() {
            self.carry_out(FaultCommand::Heal { id })?;
        }
        if let Err(error) = self.world.verify_healed() {
            self.problem(error.to_string());
            return Ok(false);
        }
        self.await_membership("restored", Clients::Wait)?;
        if self.faults.membership_is_settled()
            && let Some(arrived) = self.faults.expect_late_changes()
        {
            self.idle(arrived.since(self.world.now()) + TICK)?;
            self.await_membership("restored", Clients::Wait)?;
        }
        Ok(true)
    }

    /// When the healed faults are over, because their last late message has arrived. Deadlines for recovery count from then.
    pub(super) fn calm_from(&self) -> Time {
        self.world.now().max(self.faults.last_arrival())
    }

    /// Requests the membership change that is due, and waits for an event or for the next change.
    fn change_membership(&mut self, until: Time) -> Result<(), InterpreterError> {
        self.faults.administer(self.world);
        // Faults that the nemesis still planned no longer matter here.
        self.wait(self.faults.change_due().map_or(until, |due| until.min(due)))
    }

    /// Changes the membership until it is as the faults in force want it. Without any, every node is a member.
    pub(super) fn await_membership(&mut self, goal: &str, clients: Clients) -> Result<(), InterpreterError> {
        let end = self.calm_from() + FINAL_READS;
        while !self.faults.membership_is_settled() && !self.interrupted.load(Ordering::Relaxed) {
            let now = self.world.now();
            if now >= end {
                let seconds = FINAL_READS.as_secs();
                self.problem(format!(
                    "not recovered: the membership was not {goal} within {seconds} s after all faults were healed"
                ));
                break;
            }
            if clients == Clients::Wait {
                self.change_membership(end.min(now + TICK))?;
                continue;
            }
            self.faults.administer(self.world);
            if self.run_clients(RETRY)? != Ended::TimeLimit {
                break;
            }
        }
        Ok(())
    }

    /// Leaves the system alone for a while.
    pub(super) fn idle(&mut self, duration: Duration) -> Result<(), InterpreterError> {
        let end = self.world.now() + duration;
        while self.world.now() < end && !self.interrupted.load(Ordering::Relaxed) {
            self.wait(end.min(self.world.now() + TICK))?;
        }
        Ok(())
    }

    /// Reads every key through every node that serves it and was not `killed`, with one new process for each node. Returns
    /// how many reads succeeded, and how many there were.
    ///
    /// Those of an external program are read twice. If its nodes differ, the first reads may still be explained: a write of
    /// unknown outcome seems to take effect between them.
    pub(super) fn final_reads(
        &mut self,
        killed: &[NodeId],
    ) -> Result<Option<(usize, usize)>, InterpreterError> {
        let mut reads = self.clients.inner().final_reads();
        if reads.is_empty() {
            return Ok(None);
        }
        if self.plan.system.file.is_some() {
            reads.extend_from_within(..);
        }
        let mut end = self.calm_from() + FINAL_READS;
        let (mut wanted, mut done) = (0, 0);
        let mut left: BTreeMap<usize, VecDeque<Invocation>> = BTreeMap::new();
        for home in self.nodes.clone().into_iter().filter(|node| !killed.contains(node)) {
            let through_home = |read: &Invocation| Invocation { node: Some(home), ..read.clone() };
            let served = |read: &Invocation| {
                let body = self.clients.inner().request(read).body;
                self.route(home, read, &body)[0] == home
            };
            let reads: VecDeque<Invocation> = reads.iter().map(through_home).filter(served).collect();
            let Some(first) = reads.front().cloned() else { continue };
            wanted += reads.len();
            let thread = self.threads.len();
            self.threads.push(Thread::new(self.next_process, home));
            self.next_process += 1;
            left.insert(thread, reads);
            self.call(thread, first)?;
        }
        let mut retries: VecDeque<(Time, usize)> = VecDeque::new();
        // Since when the present read of each thread fails.
        let mut failing: BTreeMap<usize, Time> = BTreeMap::new();
        while self.world.now() < end && !self.interrupted.load(Ordering::Relaxed) {
            if self.open.is_empty() && retries.is_empty() {
                break;
            }
            let now = self.world.now();
            let mut again = Vec::new();
            while let Some((_, thread)) = retries.pop_front_if(|(due, _)| *due <= now) {
                again.push(thread);
            }
            let wake = retries.front().map_or(now + TICK, |(due, _)| *due);
            if again.is_empty()
                && let Some(event) = self.world.poll(wake)
                && let Some(Completed { thread, invocation, op }) = self.handle_event(event)?
            {
                let queue = left.get_mut(&thread).expect("only final reads are open now");
                if let Some(next) = self.clients.inner().after_final(&invocation, &op) {
                    queue[0] = Invocation { node: invocation.node, ..next };
                } else {
                    queue.pop_front();
                    done += 1;
                    if self.plan.system.file.is_none() {
                        end = end.max(self.world.now() + NEXT_READ);
                    }
                }
                if op.kind == Kind::Ok {
                    failing.remove(&thread);
                    again.push(thread);
                } else {
                    failing.entry(thread).or_insert(self.world.now());
                    retries.push_back((self.world.now() + RETRY, thread));
                }
            }
            for thread in again {
                if let Some(read) = left[&thread].front().cloned() {
                    self.call(thread, read)?;
                }
            }
            self.tick()?;
        }
        self.drain()?;
        let after = after(killed);
        if done == 0 {
            let seconds = FINAL_READS.as_secs();
            self.problem(format!("not recovered: no final read succeeded within {seconds} s after {after}"));
        } else if let Some((thread, since)) = failing.iter().find(|(_, since)| end.since(**since) >= PATIENCE)
            && let Some(Invocation { f, key, .. }) = left[thread].front()
            // An external program may need longer, for example until a session expires.
            && self.plan.system.file.is_none()
        {
            let (key, home) = (key.as_deref().unwrap_or_default(), self.threads[*thread].home);
            self.problem(format!(
                "not recovered: the final `{f}` of key {key} through {home} always failed from {since} on, after {after}"
            ));
        }
        Ok(Some((done, wanted)))
    }

    /// Waits until the nodes have answered every request that they got, if they promise that. A client that gives up or retries
    /// hides a lost request.
    pub(super) fn await_answers(&mut self) -> Result<(), InterpreterError> {
        self.await_answers_until(self.calm_from() + RECOVERY)
    }

    pub(super) fn await_answers_until(&mut self, end: Time) -> Result<(), InterpreterError> {
        while self.plan.system.always_answers
            && let Some((at, node, request)) = self.world.oldest_unanswered()
            && self.record.problems.is_empty()
            && !self.interrupted.load(Ordering::Relaxed)
        {
            if self.world.now() >= end {
                self.problem(format!(
                    "not recovered: {node} never answered a request that it got at {at}:\n{request}"
                ));
            }
            self.idle(TICK)?;
        }
        Ok(())
    }

    /// Judges the invariants that must hold again after the faults. Each must hold at some moment from now on. Nodes that
    /// crashed are a problem of their own, and the others may miss them.
    pub(super) fn judge_recovery(&mut self, killed: &[NodeId]) -> Result<(), InterpreterError> {
        self.judge_recovery_until(self.calm_from() + RECOVERY, killed)
    }

    pub(super) fn judge_recovery_until(
        &mut self,
        end: Time,
        killed: &[NodeId],
    ) -> Result<(), InterpreterError> {
        let about_recovery = |(position, invariant): (usize, &Invariant<AnyProbe>)| {
            invariant.needs_recovery().then_some(position)
        };
        let mut broken: Vec<usize> = self.invariants.iter().enumerate().filter_map(about_recovery).collect();
        while self.crashed.is_empty() && !self.interrupted.load(Ordering::Relaxed) {
            let status = self.world.status();
            let status = status.iter().map(|(node, probe)| (*node, probe)).collect();
            let mut violations = Vec::new();
            broken.retain(|position| {
                let judged = self.invariants[*position].judge_recovery(&status);
                let holds = judged.is_ok();
                violations.extend(judged.err());
                !holds
            });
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

//! The liveness check: clients continue after the faults, and a system that has recovered must serve them.
//!
//! Under faults any operation may fail. So nothing else accuses a system that serves reads and no writes, loses some requests,
//! or keeps electing leaders. The same goes for changes of the membership.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::seq::SliceRandom;
use rashomon_core::{
    Call, Disruption, Event as WorldEvent, Fault, Kind, MembershipChange, NodeId, Op, Outcome,
    Reconfiguration, Time,
};
use rashomon_results::Ended;

use super::failover::after;
use super::{Interpreter, InterpreterError, TICK};
use crate::nemesis::FaultCommand;
use crate::progress::{Event, Phase};

/// The time that a system gets to recover while clients continue, in addition to its settle time.
const GRACE: Duration = Duration::from_secs(6);
/// How long it must then serve them.
const CHECKED: Duration = Duration::from_secs(5);
/// How long the nodes that a failover has left must serve them.
const SERVED: Duration = Duration::from_secs(2);
/// A system may refuse an operation for what it asks, but not so many of one kind without any success.
const MOST_REFUSED: u32 = 30;

/// What came of the operations that began during the check.
pub(super) struct Liveness {
    since: Time,
    /// An operation that fails after this long has waited in vain.
    patience: Duration,
    unanswered: Option<String>,
    /// For each kind of operation: how many were refused, or `None` after a success.
    refused: BTreeMap<String, Option<u32>>,
}

impl Liveness {
    fn new(since: Time, patience: Duration) -> Liveness {
        Liveness { since, patience, unanswered: None, refused: BTreeMap::new() }
    }

    /// Counts the completion of an operation.
    pub(super) fn observe(&mut self, invoked: Time, op: &Op) {
        if invoked < self.since {
            return;
        }
        let refused = self.refused.entry(op.f.clone()).or_insert(Some(0));
        match op.kind {
            Kind::Ok => *refused = None,
            Kind::Fail if op.time.since(invoked) < self.patience => *refused = refused.map(|count| count + 1),
            _ => {
                let (f, index, error) = (&op.f, op.index, op.error.as_deref().unwrap_or_default());
                self.unanswered.get_or_insert_with(|| format!("`{f}` got no result in op {index} ({error})"));
            }
        }
    }

    /// Why the system did not serve its clients.
    fn problem(self) -> Option<String> {
        self.unanswered.or_else(|| {
            let (f, _) = self.refused.iter().find(|(_, count)| **count > Some(MOST_REFUSED))?;
            Some(format!("every `{f}` was refused"))
        })
    }
}

impl Interpreter<'_> {
    /// Lets the clients continue without faults, and judges the last seconds.
    pub(super) fn check_liveness(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Liveness));
        self.faults.stop();
        let ended = self.run_clients(self.calm_from().since(self.world.now()) + self.grace())?;
        if ended != Ended::TimeLimit {
            return self.drain().map(|()| ended);
        }
        let (ended, problem) = self.observe_service(CHECKED)?;
        self.report_outage(problem, &[]);
        Ok(ended)
    }

    /// Lets the clients continue until the nodes that were not `killed` have served them for a while.
    pub(super) fn await_service(&mut self, killed: &[NodeId]) -> Result<Ended, InterpreterError> {
        let recovered = self.calm_from() + self.grace();
        loop {
            let is_last = self.world.now() >= recovered;
            let (ended, problem) = self.observe_service(SERVED)?;
            if problem.is_none() || ended != Ended::TimeLimit {
                return Ok(ended);
            }
            if is_last {
                self.report_outage(problem, killed);
                return Ok(ended);
            }
        }
    }

    fn grace(&self) -> Duration {
        GRACE + self.plan.system.settle
    }

    /// Runs the clients for this long. Returns also why the system did not serve them.
    fn observe_service(&mut self, duration: Duration) -> Result<(Ended, Option<String>), InterpreterError> {
        let leader_changes = self.faults.leader_changes();
        self.liveness = Some(Liveness::new(self.world.now(), self.world.call_limit() / 2));
        let ended = self.run_clients(duration)?;
        self.drain()?;
        let liveness = self.liveness.take().expect("it was set above");
        if liveness.refused.is_empty() {
            self.problem("vacuous: no operation began during the liveness check".to_owned());
        }
        let election =
            (self.faults.leader_changes() != leader_changes).then(|| "the leader changed".to_owned());
        Ok((ended, liveness.problem().or(election)))
    }

    fn report_outage(&mut self, problem: Option<String>, killed: &[NodeId]) {
        if let Some(problem) = problem {
            let (seconds, after) = (self.grace().as_secs(), after(killed));
            self.problem(format!("not recovered: {problem}, more than {seconds} s after {after}"));
        }
    }

    /// Removes all nodes but one, adds them again, and repeats the final reads. In between, the system must refuse to remove
    /// its last member, and to add a node that does not exist.
    pub(super) fn shrink_and_grow(&mut self) -> Result<(), InterpreterError> {
        use MembershipChange::{Add, Remove};
        self.observer.event(&Event::Phase(Phase::Liveness));
        let mut nodes = self.nodes.clone();
        nodes.shuffle(&mut self.plan.seed.split("shrink and grow").rng());
        let steps = (1..=nodes.len()).rev().map(|members| nodes[..members].to_vec()).collect();
        // Whether the faults of the plan took effect does not depend on this one.
        let coverage = self.record.coverage.clone();
        let (id, fault) = (self.faults.unused_id(), Fault::Membership { change: Reconfiguration::Shrink });
        self.carry_out(FaultCommand::Inject { id, fault, disruption: Disruption::Membership { steps } })?;
        self.await_membership("reduced to one node")?;
        self.idle(self.plan.system.settle)?;
        for change in [Remove(nodes[0]), Add(NodeId(self.plan.nodes + 1))] {
            if self.faults.membership_is_settled() && matches!(self.request(change)?, Outcome::Ok(..)) {
                self.problem(format!("with {} as its only member, the system agreed to {change}", nodes[0]));
            }
        }
        // With a failover, the workload allows final reads while the members differ.
        if self.plan.failover && self.record.problems.is_empty() {
            self.final_reads(&[])?;
        }
        self.heal()?;
        self.record.coverage = coverage;
        self.idle(self.plan.system.settle)?;
        if self.interrupted.load(Ordering::Relaxed) {
            self.problem("interrupted during the liveness check".to_owned());
        }
        if self.record.problems.is_empty() {
            self.final_reads(&[])?;
            self.judge_recovery(&[])?;
        }
        Ok(())
    }

    /// Requests a change once, while no other call is open.
    fn request(&mut self, change: MembershipChange) -> Result<Outcome, InterpreterError> {
        let (process, nodes) = (self.next_process, self.nodes.clone());
        self.next_process += 1;
        self.world.call(Call { process, sequence: 1, nodes, read_only: false, body: change.body() });
        loop {
            match self.world.poll(self.world.now() + TICK) {
                Some(WorldEvent::Completion { outcome, .. }) => return Ok(outcome),
                Some(event) => drop(self.handle_event(event)?),
                None => self.tick()?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Process, Value};

    use super::*;

    /// Judges writes, each with the milliseconds at which it began and ended. The check begins at 1000.
    fn problem(writes: impl IntoIterator<Item = (u64, u64, Kind)>) -> Option<String> {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let mut liveness = Liveness::new(at(1000), Duration::from_millis(500));
        for (began, ended, kind) in writes {
            let (process, f, error) = (Process::Client(0), "write".to_owned(), Some("no".to_owned()));
            let op = Op {
                index: 7,
                time: at(ended),
                kind,
                process,
                f,
                value: Value::Null,
                key: None,
                error,
                node: None,
            };
            liveness.observe(at(began), &op);
        }
        liveness.problem()
    }

    #[test]
    fn every_operation_needs_a_result() {
        assert_eq!(
            problem([(999, 2000, Kind::Info), (1000, 1900, Kind::Ok), (1000, 1010, Kind::Fail)]),
            None
        );
        for write in [(1000, 1010, Kind::Info), (1000, 2000, Kind::Fail)] {
            assert_eq!(problem([write]).unwrap(), "`write` got no result in op 7 (no)");
        }
    }

    #[test]
    fn every_kind_of_operation_needs_a_success() {
        let refused = [(1000, 1010, Kind::Fail); 31];
        assert_eq!(problem(refused).unwrap(), "every `write` was refused");
        assert_eq!(problem([(1000, 1005, Kind::Ok)].into_iter().chain(refused)), None);
    }
}

//! The liveness check: clients continue after the faults, and a system that has recovered must serve them.
//!
//! Under faults any operation may fail. So nothing else accuses a system that serves reads and no writes, loses some requests,
//! or keeps electing leaders. The same goes for changes of the membership.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rashomon_core::rpc::Body;
use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Call, Disruption, Event as WorldEvent, Fault, Kind, Link, MembershipChange, NodeId, Op, Outcome,
    Reconfiguration, Target, Time,
};
use rashomon_results::Ended;

use super::ending::{Clients, RECOVERY};
use super::failover::after;
use super::{Interpreter, InterpreterError, TICK};
use crate::nemesis::{FaultCommand, up_to};
use crate::progress::{Event, Phase};

/// The time that a system gets to recover while clients continue, in addition to its settle time.
const GRACE: Duration = Duration::from_secs(6);
/// How long it must then serve them.
const CHECKED: Duration = Duration::from_secs(5);
/// How long the nodes that a failover has left must serve them.
const SERVED: Duration = Duration::from_secs(2);
/// The time to recover from a restart with slow links or disks. A new leader may need a round trip for each part of a long log.
const SLOW_RECOVERY: Duration = Duration::from_mins(1);
/// How many times as long as usual a client waits for slow disks.
const PATIENCE: u32 = 5;
/// How often faults are repeated, and for how long at most.
const RECOVERIES: usize = 8;
pub(super) const LONGEST_FAULTS: Duration = Duration::from_secs(3);
/// The time after which recovery is judged once more.
const SECOND_LOOK: Duration = Duration::from_secs(1);
/// How long a system without clients must stay at rest: longer than its timeouts.
const REST: Duration = Duration::from_secs(3);
/// A system may refuse an operation for what it asks, but not so many of one kind without any success.
const MOST_REFUSED: u32 = 30;
/// A node that must serve may send a client to another one, but not so often without serving one itself.
const MOST_BYPASSED: u32 = 15;

/// What came of the operations that began during the check.
pub(super) struct Liveness {
    since: Time,
    /// An operation that fails after this long has waited in vain.
    patience: Duration,
    unanswered: Option<String>,
    /// For each kind of operation: how many were refused, or `None` after a success.
    refused: BTreeMap<String, Option<u32>>,
    /// For each node that must serve: how often it was asked first and another node served, or `None` after it did.
    bypassed: BTreeMap<NodeId, Option<u32>>,
    /// The nodes that were asked first for a read that succeeded.
    asked_to_read: BTreeSet<NodeId>,
}

impl Liveness {
    fn new(since: Time, patience: Duration, must_serve: &[NodeId]) -> Liveness {
        let bypassed = must_serve.iter().map(|node| (*node, Some(0))).collect();
        Liveness {
            since,
            patience,
            unanswered: None,
            refused: BTreeMap::new(),
            bypassed,
            asked_to_read: BTreeSet::new(),
        }
    }

    /// Counts the completion of an operation, for which the node `first` was asked first.
    pub(super) fn observe(&mut self, invoked: Time, first: NodeId, is_read: bool, op: &Op) {
        if invoked < self.since {
            return;
        }
        if let Some(count) = self.bypassed.get_mut(&first).filter(|_| op.kind == Kind::Ok) {
            *count = count.filter(|_| op.node != Some(first.to_string())).map(|count| count + 1);
        }
        self.asked_to_read.extend((is_read && op.kind == Kind::Ok).then_some(first));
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
        let always_refused = self.refused.iter().find(|(_, count)| **count > Some(MOST_REFUSED));
        let no_success = !self.refused.is_empty() && self.refused.values().all(Option::is_some);
        // A node may leave the changes of a key to its replicas, and by chance get no read.
        let had_chance = |node| self.asked_to_read.is_empty() || self.asked_to_read.contains(node);
        let bypassed =
            self.bypassed.iter().find(|(node, count)| **count > Some(MOST_BYPASSED) && had_chance(*node));
        self.unanswered
            .or_else(|| always_refused.map(|(f, _)| format!("every `{f}` was refused")))
            .or_else(|| bypassed.map(|(node, _)| format!("{node} served no request")))
            .or_else(|| no_success.then(|| "no operation succeeded".to_owned()))
    }
}

impl Interpreter<'_> {
    /// Lets the system recover without clients, and then repeats the faults for a moment, several times.
    ///
    /// A node that is stuck often gets free with the next request or the next fault. So only the end of the faults shows it,
    /// and one end in each run is too few. Every fourth time the clients wait during the faults, too.
    pub(super) fn repeat_recovery(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Liveness));
        let mut rng = self.plan.seed.split("recoveries").rng();
        let mut ended = Ended::TimeLimit;
        for round in 0..=RECOVERIES {
            self.faults.stop();
            self.judge_recovery_until(self.calm_from() + self.plan.system.settle + RECOVERY, &[])?;
            if self.record.violations.is_empty() {
                // Some invariants hold by chance at first, for example while there is no leader.
                self.idle(SECOND_LOOK)?;
                self.judge_recovery(&[])?;
            }
            self.await_answers()?;
            let is_last = round == RECOVERIES || !self.can_go_on(ended) || !self.record.violations.is_empty();
            if is_last || !self.faults.resume(self.world.now()) {
                break;
            }
            let waiting = if round % 4 == 3 { std::mem::take(&mut self.free) } else { Vec::new() };
            ended = self.run_clients(up_to(LONGEST_FAULTS, &mut rng))?;
            self.free.extend(waiting);
            self.drain()?;
            self.heal()?;
        }
        Ok(ended)
    }

    /// Lets the clients continue without faults, and judges the last seconds.
    pub(super) fn check_liveness(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Liveness));
        self.faults.stop();
        let ended = self.run_clients(self.calm_from().since(self.world.now()) + self.grace())?;
        if ended != Ended::TimeLimit {
            return self.drain().map(|()| ended);
        }
        let must_serve = if self.plan.system.every_node_serves { self.nodes.clone() } else { Vec::new() };
        let (ended, problem) = self.observe_service(CHECKED, &must_serve)?;
        self.report_outage(problem, self.grace(), &after(&[]));
        Ok(ended)
    }

    /// Kills up to a majority of the nodes, while clients continue for a moment. The others must answer every request that they got.
    pub(super) fn check_outage(&mut self) -> Result<Ended, InterpreterError> {
        self.faults.stop();
        let mut rng = self.plan.seed.split("outage").rng();
        let count = rng.random_range(1..=self.nodes.len() / 2 + 1);
        self.kill(self.nodes.sample(&mut rng, count).copied().collect())?;
        let ended = self.run_clients(SERVED)?;
        self.drain()?;
        self.await_answers()?;
        self.heal()?;
        Ok(ended)
    }

    /// Delays every message between nodes. A system that gives up a round before the answers can arrive never finishes one.
    pub(super) fn check_slow_network(&mut self) -> Result<Ended, InterpreterError> {
        let by = self.with_options(self.plan.system.tolerated_delay);
        let fault = Fault::Delay { target: Target::All, by };
        let (links, rule) = (Link::all(&self.nodes).collect(), LinkRule { delay: by, ..LinkRule::default() });
        let disruption = Disruption::Links { kind: fault.kind(), links, rule };
        self.serve_one_client(fault, disruption, 1, &format!("all messages were delayed by {by:?}"))
    }

    /// Likewise with slow disks. A step can then outlast a lease or a timeout, while heartbeats go on.
    pub(super) fn check_slow_disks(&mut self) -> Result<Ended, InterpreterError> {
        let by = self.with_options(self.plan.system.tolerated_sync);
        let disruption = Disruption::SlowDisk { nodes: self.nodes.clone(), at_least: by, at_most: by };
        let fault = Fault::SlowDisk { target: Target::All };
        self.serve_one_client(fault, disruption, PATIENCE, &format!("all syncs were delayed by {by:?}"))
    }

    fn with_options(&self, delay: Duration) -> Duration {
        self.plan.system.delay_with(delay, &self.plan.options, self.plan.nodes)
    }

    /// Lets one client continue under a fault until it is served. Clients that compete would need longer than their time limit.
    ///
    /// Half of the time all nodes restart first, so that they must also elect a leader and recover under the fault.
    fn serve_one_client(
        &mut self,
        fault: Fault,
        disruption: Disruption,
        patience: u32,
        after: &str,
    ) -> Result<Ended, InterpreterError> {
        let mut rng = self.plan.seed.split(fault.kind().name()).rng();
        self.carry_out(FaultCommand::Inject { id: self.faults.unused_id(), fault, disruption })?;
        let mut grace = self.grace();
        if self.plan.system.durable && rng.random_bool(0.5) {
            self.restart(self.nodes.clone())?;
            grace = SLOW_RECOVERY;
        }
        let one = vec![self.free[rng.random_range(0..self.free.len())]];
        let all = std::mem::replace(&mut self.free, one);
        self.world.set_patience(patience);
        let ended = self.await_service_for(SERVED * patience, grace, after)?;
        self.world.set_patience(1);
        self.free = all;
        self.heal()?;
        Ok(ended)
    }

    /// Lets the clients continue until they were served for a while. `after` says what has happened.
    pub(super) fn await_service(&mut self, after: &str) -> Result<Ended, InterpreterError> {
        self.await_service_for(SERVED, self.grace(), after)
    }

    fn await_service_for(
        &mut self,
        duration: Duration,
        grace: Duration,
        after: &str,
    ) -> Result<Ended, InterpreterError> {
        let recovered = self.calm_from() + grace;
        loop {
            let is_last = self.world.now() >= recovered;
            let (ended, problem) = self.observe_service(duration, &[])?;
            if problem.is_none() || ended != Ended::TimeLimit {
                return Ok(ended);
            }
            if is_last {
                self.report_outage(problem, grace, after);
                return Ok(ended);
            }
        }
    }

    /// Leaves the system alone until there was no election and no write to a disk for a while. Clients would hide a leader
    /// that needs their requests to stay in office.
    pub(super) fn await_rest(&mut self, killed: &[NodeId]) -> Result<(), InterpreterError> {
        let activity = |this: &Self| (this.faults.leader_changes(), this.world.records_written());
        let end = self.calm_from() + RECOVERY;
        let (mut last, mut since) = (activity(self), self.world.now());
        while self.world.now().since(since) < REST && !self.interrupted.load(Ordering::Relaxed) {
            self.idle(TICK)?;
            let before = std::mem::replace(&mut last, activity(self));
            if last == before {
                continue;
            }
            since = self.world.now();
            if since >= end {
                let what = if last.0 == before.0 { "a node wrote to its disk" } else { "the leader changed" };
                let seconds = RECOVERY.as_secs();
                let after = after(killed);
                self.problem(format!(
                    "not recovered: {what} after {seconds} s without a request, after {after}"
                ));
                break;
            }
        }
        Ok(())
    }

    fn grace(&self) -> Duration {
        GRACE + self.plan.system.settle
    }

    /// Runs the clients for this long. Returns also why the system did not serve them.
    fn observe_service(
        &mut self,
        duration: Duration,
        must_serve: &[NodeId],
    ) -> Result<(Ended, Option<String>), InterpreterError> {
        let leader_changes = self.faults.leader_changes();
        self.liveness = Some(Liveness::new(self.world.now(), self.world.call_limit() / 2, must_serve));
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

    fn report_outage(&mut self, problem: Option<String>, grace: Duration, after: &str) {
        if let Some(problem) = problem {
            let seconds = grace.as_secs();
            self.problem(format!("not recovered: {problem}, more than {seconds} s after {after}"));
        }
    }

    /// Removes all nodes but one, adds them again, and repeats the final reads. In between all nodes restart, and the system
    /// must then refuse to remove its last member, and to add a node that does not exist.
    pub(super) fn shrink_and_grow(&mut self) -> Result<(), InterpreterError> {
        use MembershipChange::{Add, Remove};
        self.observer.event(&Event::Phase(Phase::Liveness));
        let mut nodes = self.nodes.clone();
        nodes.shuffle(&mut self.plan.seed.split("shrink and grow").rng());
        let steps = (1..=nodes.len()).rev().map(|members| nodes[..members].to_vec()).collect();
        self.shrink(steps)?;
        self.await_membership("reduced to one node", Clients::Wait)?;
        self.restart(self.nodes.clone())?;
        self.idle(self.plan.system.settle + SERVED)?;
        for change in [Remove(nodes[0]), Add(NodeId(self.plan.nodes + 1))] {
            if self.faults.membership_is_settled()
                && matches!(self.request(self.nodes.clone(), change.body())?, Outcome::Ok(..))
            {
                self.problem(format!("with {} as its only member, the system agreed to {change}", nodes[0]));
            }
        }
        // With a failover, the workload allows final reads while the members differ.
        if self.plan.failover && self.record.problems.is_empty() {
            self.final_reads(&[])?;
        }
        self.heal()?;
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

    /// Asks for these memberships, one after the other, until the next healing.
    pub(super) fn shrink(&mut self, steps: Vec<Vec<NodeId>>) -> Result<(), InterpreterError> {
        let (id, fault) = (self.faults.unused_id(), Fault::Membership { change: Reconfiguration::Shrink });
        self.carry_out(FaultCommand::Inject { id, fault, disruption: Disruption::Membership { steps } })
    }

    /// Makes one call that is not in the history, while no other is open.
    pub(super) fn request(&mut self, nodes: Vec<NodeId>, body: Body) -> Result<Outcome, InterpreterError> {
        let process = self.next_process;
        self.next_process += 1;
        self.world.call(Call { process, sequence: 1, nodes, read_only: false, body });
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

    /// Judges writes, each with the milliseconds at which it began and ended. The check begins at 1000. Node 1 answers.
    fn problem(writes: impl IntoIterator<Item = (u64, u64, Kind)>) -> Option<String> {
        observed(NodeId(1), writes).problem()
    }

    fn observed(first: NodeId, writes: impl IntoIterator<Item = (u64, u64, Kind)>) -> Liveness {
        let at = |millis| Time::ZERO + Duration::from_millis(millis);
        let mut liveness = Liveness::new(at(1000), Duration::from_millis(500), &[first]);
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
                node: Some("n1".to_owned()),
            };
            liveness.observe(at(began), first, false, &op);
        }
        liveness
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
    fn a_node_that_must_serve_cannot_leave_all_requests_to_others() {
        let writes = [(1000, 1010, Kind::Ok); 16];
        assert_eq!(problem(writes), None);
        let with_reads = |at: &[NodeId]| {
            Liveness { asked_to_read: at.iter().copied().collect(), ..observed(NodeId(2), writes) }.problem()
        };
        assert_eq!(with_reads(&[]).unwrap(), "n2 served no request");
        assert_eq!(with_reads(&[NodeId(1), NodeId(2)]).unwrap(), "n2 served no request");
        assert_eq!(with_reads(&[NodeId(1)]), None);
    }

    #[test]
    fn every_kind_of_operation_needs_a_success() {
        let refused = [(1000, 1010, Kind::Fail); 31];
        assert_eq!(problem(refused).unwrap(), "every `write` was refused");
        assert_eq!(problem([refused[0]]).unwrap(), "no operation succeeded");
        assert_eq!(problem([(1000, 1005, Kind::Ok)].into_iter().chain(refused)), None);
    }
}

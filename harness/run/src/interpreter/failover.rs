//! Failovers: as many nodes are killed as the system tolerates, and they stay down.
//!
//! All other faults are healed, and a node that returns often repairs what the others could not. So only a failover shows a
//! system that has left a replica behind, or that waits for a dead node forever.

use std::sync::atomic::Ordering;
use std::time::Duration;

use rand::RngExt;
use rand::seq::{IndexedRandom, SliceRandom};
use rashomon_core::switch::LinkRule;
use rashomon_core::{
    AnyProbe, Direction, Disruption, Fault, FaultId, FaultKind, Link, MembershipChange, NodeId, Outcome, Rng,
    Seed, Target, Tolerance,
};
use rashomon_results::Ended;

use super::ending::{Clients, RECOVERY};
use super::liveness::LONGEST_FAULTS;
use super::{Interpreter, InterpreterError};
use crate::nemesis::{FaultCommand, FaultScheduler, REACTION, up_to};
use crate::plan::{Nemesis, Random};
use crate::progress::{Event, Phase};

/// The time that a system gets to restore its replicas before a failover.
const BEFORE_FAILOVER: Duration = Duration::from_secs(5);
/// The number of failovers under load in one run.
const ROUNDS: u64 = 4;
/// How long clients run before the first kill. The probes of this time are the usual ones.
const WARM_UP: Duration = Duration::from_secs(1);
/// The longest time between two kills, and until a node returns.
const LONGEST_GAP: Duration = Duration::from_secs(2);

/// Waits for an unusual probe: the system is then reacting to a kill, as in an election.
#[derive(Debug, Default)]
pub(super) struct Trigger {
    /// One probe of each usual name.
    usual: Vec<AnyProbe>,
    /// How many unusual probes must still come. Until this is first set, every probe is usual.
    wanted: Option<u32>,
    /// The node that emitted the last of them.
    source: Option<NodeId>,
}

impl Trigger {
    pub(super) fn observe(&mut self, node: NodeId, probe: &AnyProbe) {
        if self.usual.iter().any(|usual| usual.is_like(probe)) {
            return;
        }
        match &mut self.wanted {
            None => self.usual.push(probe.clone()),
            Some(0) => {}
            Some(wanted) => {
                *wanted -= 1;
                self.source = (*wanted == 0).then_some(node);
            }
        }
    }

    pub(super) fn has_fired(&self) -> bool {
        self.source.is_some()
    }
}

/// What has happened, for a message.
pub(super) fn after(killed: &[NodeId]) -> String {
    if killed.is_empty() {
        return "all faults were healed".to_owned();
    }
    format!("the failover killed {}", names(killed))
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

impl Interpreter<'_> {
    /// Kills the leader and as many other nodes as the system tolerates, and repeats the final reads.
    pub(super) fn failover(&mut self) -> Result<(), InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Failover));
        self.idle(BEFORE_FAILOVER)?;
        if self.interrupted.load(Ordering::Relaxed) {
            self.problem("interrupted before the failover".to_owned());
            return Ok(());
        }
        let mut rng = self.plan.seed.split("failover").rng();
        let mut killed = Vec::new();
        for Tolerance { mut nodes, failures } in self.plan.tolerances() {
            let leader = self.faults.leader(&nodes);
            nodes.shuffle(&mut rng);
            nodes.sort_by_key(|node| Some(*node) != leader);
            killed.extend(nodes.into_iter().take(failures));
        }
        killed.sort_unstable();
        self.kill(killed.clone())?;
        if self.final_reads(&killed)?.is_none() {
            self.problem("vacuous: a failover needs final reads, and the workload has none".to_owned());
        }
        self.heal()?;
        Ok(())
    }

    /// Kills nodes while clients continue. The others must pass a liveness check, and recover. This is repeated with other
    /// nodes and at other moments.
    pub(super) fn failovers_under_load(&mut self) -> Result<Ended, InterpreterError> {
        let mut ended = Ended::TimeLimit;
        self.faults.stop();
        for round in 0..ROUNDS {
            self.observer.event(&Event::Phase(Phase::Failover));
            self.idle(BEFORE_FAILOVER)?;
            self.judge_recovery(&[])?;
            if !self.can_go_on(ended) || !self.record.violations.is_empty() {
                break;
            }
            let mut rng = self.plan.seed.split("failover").split_number(round).rng();
            let killed = self.kill_one_by_one(&mut rng)?;
            ended = self.await_service(&after(&killed))?;
            if round % 2 == 1 && self.can_go_on(ended) {
                ended = self.disturb(&killed, &mut rng)?;
            }
            if ended == Ended::TimeLimit {
                self.idle(self.plan.system.settle)?;
                self.judge_recovery(&killed)?;
            }
            if self.plan.system.comes_to_rest && self.can_go_on(ended) {
                self.await_rest(&killed)?;
            }
            self.heal()?;
        }
        Ok(ended)
    }

    /// Injects faults of the network while the killed nodes stay down, and heals only these. No process restarts, since
    /// that would set its timers again.
    fn disturb(&mut self, killed: &[NodeId], rng: &mut Rng) -> Result<Ended, InterpreterError> {
        use FaultKind::{Isolate, Loss, Partition};
        let kinds = vec![Partition, Isolate, Loss];
        let interval = Some(Duration::from_millis(rng.random_range(200..=1200)));
        let nemesis = Nemesis::Random(Random { kinds, interval, aimed: true, ..Random::default() });
        let kills = self.faults.in_force();
        let scheduler = FaultScheduler::new(&nemesis, LONGEST_FAULTS, Seed(rng.random()).rng());
        self.faults.replace(scheduler, self.world.now());
        let ended = self.run_clients(LONGEST_FAULTS)?;
        self.faults.stop();
        for id in self.faults.in_force().into_iter().filter(|id| !kills.contains(id)) {
            self.carry_out(FaultCommand::Heal { id })?;
        }
        if ended != Ended::TimeLimit {
            return Ok(ended);
        }
        self.drain()?;
        self.judge_recovery_until(self.calm_from() + self.plan.system.settle + RECOVERY, killed)?;
        self.await_service(&format!("{}, and later faults were healed", after(killed)))
    }

    /// Cuts all links to as many nodes as the system tolerates, one node after the other. The others must serve the clients,
    /// although the deaf nodes go on sending, and suspect them.
    pub(super) fn deafen(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Failover));
        let mut rng = self.plan.seed.split("deaf nodes").rng();
        self.idle(BEFORE_FAILOVER)?;
        let mut groups = self.plan.tolerances();
        let mut wanted = self.faults.leader(&self.nodes).filter(|_| rng.random_bool(0.5));
        while let Some(node) = next_victim(&mut groups, wanted, &mut rng) {
            let (id, target) = (self.faults.unused_id(), Target::Nodes(vec![node]));
            let fault = Fault::Isolate { target, direction: Direction::Incoming };
            let links = Link::all(&self.nodes).filter(|link| link.to == node).collect();
            let rule = LinkRule { cut: true, ..LinkRule::default() };
            let disruption = Disruption::Links { kind: fault.kind(), links, rule };
            self.carry_out(FaultCommand::Inject { id, fault, disruption })?;
            self.avoided.push(node);
            self.run_clients(up_to(LONGEST_GAP, &mut rng))?;
            // The others must also elect a leader while a node is deaf.
            wanted = self.faults.leader(&self.nodes);
        }
        let deaf = self.avoided.clone();
        self.restart_others(&deaf, &mut rng)?;
        let ended = self.await_service(&format!("{} stopped receiving messages", names(&deaf)))?;
        self.avoided.clear();
        self.heal()?;
        Ok(ended)
    }

    /// Kills a node, and removes it while clients continue. Then it returns without knowing this, and must not disturb the
    /// others.
    pub(super) fn remove_dead_node(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Failover));
        let mut rng = self.plan.seed.split("dead node").rng();
        self.idle(BEFORE_FAILOVER)?;
        let node = self.nodes[rng.random_range(1..self.nodes.len())];
        let killed = self.kill(vec![node])?;
        self.run_clients(up_to(LONGEST_GAP, &mut rng))?;
        let members: Vec<NodeId> = self.nodes.iter().copied().filter(|other| *other != node).collect();
        self.shrink(vec![self.nodes.clone(), members.clone()])?;
        self.await_membership(&format!("reduced by the dead {node}"), Clients::Continue)?;
        self.drain()?;
        if self.plan.system.refuses_dead_nodes && self.faults.membership_is_settled() {
            let change = MembershipChange::Add(node);
            if matches!(self.request(members, change.body())?, Outcome::Ok(..)) {
                self.problem(format!("while {node} was down, the system agreed to {change}"));
            }
            self.await_answers()?;
        }
        self.carry_out(FaultCommand::Heal { id: killed })?;
        let mut ended = self.run_clients(LONGEST_GAP)?;
        if self.can_go_on(ended) {
            ended = self.await_service(&format!("the removed {node} returned"))?;
        }
        self.drain()?;
        self.heal()?;
        Ok(ended)
    }

    /// Removes nodes while clients continue, and switches them off. The others must serve the clients, and have all data.
    ///
    /// Half of the time the removed nodes restart first, and must not come back as members. An eventually consistent system
    /// gets its settle time to move their data.
    pub(super) fn decommission(&mut self) -> Result<Ended, InterpreterError> {
        self.observer.event(&Event::Phase(Phase::Failover));
        let mut rng = self.plan.seed.split("decommission").rng();
        let mut members = self.nodes.clone();
        members.shuffle(&mut rng);
        let mut removed = members.split_off(rng.random_range(1..members.len()));
        removed.sort_unstable();
        self.shrink(vec![self.nodes.clone(), members])?;
        self.await_membership("reduced", Clients::Continue)?;
        let mut ended = Ended::TimeLimit;
        if self.faults.membership_is_settled() {
            if rng.random_bool(0.5) {
                self.restart(removed.clone())?;
            }
            self.run_clients(self.plan.system.settle + up_to(LONGEST_GAP, &mut rng))?;
            self.kill(removed.clone())?;
            self.restart_others(&removed, &mut rng)?;
            ended = self.await_service(&after(&removed))?;
            if self.can_go_on(ended) {
                self.idle(self.plan.system.settle)?;
                self.final_reads(&removed)?;
                self.judge_recovery(&removed)?;
            }
        }
        self.drain()?;
        self.heal()?;
        Ok(ended)
    }

    /// Kills one node, and then more while the system reacts. Half of the time the first one returns, and is killed again while
    /// it catches up. The other nodes at most restart, so the system must be able to continue with them.
    ///
    /// Whatever ends the clients early, such as an interruption, also ends the liveness check that follows.
    fn kill_one_by_one(&mut self, rng: &mut Rng) -> Result<Vec<NodeId>, InterpreterError> {
        self.trigger = Some(Trigger::default());
        self.run_clients(WARM_UP)?;
        self.arm_trigger(0);
        let mut groups = self.plan.tolerances();
        let mut wanted = self.faults.leader(&self.nodes).filter(|_| rng.random_bool(0.5));
        let mut killed = Vec::new();
        while let Some(node) = next_victim(&mut groups, wanted, rng) {
            let id = self.kill(vec![node])?;
            if killed.is_empty() && rng.random_bool(0.5) {
                self.run_clients(up_to(LONGEST_GAP, rng))?;
                self.carry_out(FaultCommand::Heal { id })?;
                self.await_unusual_probe(rng)?;
                self.kill(vec![node])?;
            }
            killed.push(node);
            if groups.iter().all(|group| group.failures == 0) || rng.random_ratio(1, 4) {
                break;
            }
            wanted = self.await_unusual_probe(rng)?;
            // In a group that gets another kill, a restart would be one failure more than it tolerates.
            let open = groups.iter().filter(|group| group.failures > 0).flat_map(|group| &group.nodes);
            let spared: Vec<NodeId> = open.chain(&killed).copied().collect();
            if self.restart_others(&spared, rng)? {
                wanted = self.await_unusual_probe(rng)?;
            }
        }
        if rng.random_bool(0.5) {
            self.await_unusual_probe(rng)?;
        }
        self.restart_others(&killed, rng)?;
        self.trigger = None;
        killed.sort_unstable();
        Ok(killed)
    }

    /// Runs the clients until one of the next unusual probes, or a little longer. Returns the node that emitted it.
    fn await_unusual_probe(&mut self, rng: &mut Rng) -> Result<Option<NodeId>, InterpreterError> {
        self.arm_trigger(rng.random_range(1..=6));
        self.run_clients(LONGEST_GAP)?;
        let source = self.arm_trigger(0);
        if rng.random_bool(0.5) {
            self.run_clients(up_to(REACTION, rng))?;
        }
        Ok(source)
    }

    /// Lets the trigger fire after so many unusual probes, or never with 0. Returns the node that fired it before.
    fn arm_trigger(&mut self, probes: u32) -> Option<NodeId> {
        let trigger = self.trigger.as_mut()?;
        trigger.wanted = Some(probes);
        trigger.source.take()
    }

    /// Sometimes restarts half of the other nodes, and returns whether it did. What they did not have on disk, the killed nodes
    /// can no longer send again.
    fn restart_others(&mut self, spared: &[NodeId], rng: &mut Rng) -> Result<bool, InterpreterError> {
        let mut nodes = self.nodes.clone();
        nodes.retain(|node| !spared.contains(node) && rng.random_bool(0.5));
        if nodes.is_empty() || !self.plan.system.durable || !rng.random_bool(0.5) {
            return Ok(false);
        }
        self.restart(nodes).map(|()| true)
    }

    pub(super) fn restart(&mut self, nodes: Vec<NodeId>) -> Result<(), InterpreterError> {
        let id = self.kill(nodes)?;
        self.carry_out(FaultCommand::Heal { id })
    }

    pub(super) fn kill(&mut self, nodes: Vec<NodeId>) -> Result<FaultId, InterpreterError> {
        let (id, fault) = (self.faults.unused_id(), Fault::Kill { target: Target::Nodes(nodes.clone()) });
        self.carry_out(FaultCommand::Inject { id, fault, disruption: Disruption::Kill { nodes } })?;
        Ok(id)
    }
}

/// Takes a node from a group that tolerates another failure: the wanted one if possible, or else any.
fn next_victim(groups: &mut [Tolerance], wanted: Option<NodeId>, rng: &mut Rng) -> Option<NodeId> {
    let open = groups.iter().filter(|group| group.failures > 0);
    let possible: Vec<NodeId> = open.flat_map(|group| group.nodes.iter().copied()).collect();
    let node = wanted.filter(|node| possible.contains(node)).or_else(|| possible.choose(rng).copied())?;
    let group = groups.iter_mut().find(|group| group.nodes.contains(&node))?;
    group.nodes.retain(|other| *other != node);
    group.failures -= 1;
    Some(node)
}

#[cfg(test)]
mod tests {
    use rashomon_systems::two_phase_commit::Probe;

    use super::*;

    #[test]
    fn a_trigger_counts_only_probes_that_it_has_not_seen_during_the_warm_up() {
        let usual = AnyProbe::new(Probe::Status { unfinished: Vec::new() });
        let unusual = AnyProbe::new(Probe::Coordinator { epoch: 2, committed: Vec::new() });
        let mut trigger = Trigger::default();
        trigger.observe(NodeId(1), &usual);
        trigger.wanted = Some(2);
        for (node, probe) in [(1, &usual), (2, &unusual), (3, &usual)] {
            trigger.observe(NodeId(node), probe);
            assert!(!trigger.has_fired());
        }
        trigger.observe(NodeId(4), &unusual);
        trigger.observe(NodeId(5), &unusual);
        assert_eq!(trigger.source, Some(NodeId(4)));
    }
}

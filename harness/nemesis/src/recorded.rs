//! Recorded faults: the faults of another run, with the same lengths and the same meaning.
//!
//! The commands form one sequence. If a fault waits or comes late, all later commands are postponed, so that
//! their order and their overlaps stay the same. If no node reaches the point of a crash in time, the crash
//! is injected anyway.
//!
//! Another node may lead than in the recorded run. Before each fault, the current leader therefore gets the
//! name that the leader had then. So a fault hits the leader, a follower or the side with the leader again.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use rashomon_core::{Breakpoint, Cluster, Disruption, FaultId, NodeId, Rng, SmallMap, SmallSet, Time};

use super::names::Names;
use super::strategy::PlannedStep;
use super::{FaultCommand, LEADER_POLL, Observation, POINT_WAIT, Seen, Strategy, hit};
use crate::config::{PlannedTime, RecordedFault, is_first_start};

/// The longest time for which faults wait in a row until the system has a leader.
const LEADER_WAIT: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct RecordedFaults {
    faults: BTreeMap<FaultId, RecordedFault>,
    /// The commands, in order of time.
    commands: VecDeque<(Time, FaultId, Action)>,
    /// If the next command waits for a breakpoint: when the wait began, and that breakpoint.
    wait: Option<(Time, Breakpoint)>,
    /// The length of all earlier waits for breakpoints. The recording expects those.
    delay: Duration,
    /// The time by which waits for a leader have postponed the commands.
    lateness: Duration,
    /// For how long faults have waited since one last found a leader.
    leader_wait: Duration,
    names: Names,
    /// The nodes whose data the recording destroys. They keep their names, since the system may not survive
    /// the loss of other or further copies.
    damaged: SmallSet<NodeId>,
    active: SmallMap<FaultId, Disruption>,
    planned: Vec<(FaultId, PlannedTime)>,
    deviations: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    /// Chooses the nodes of a fault, and waits for its point if it has one.
    Aim,
    Inject,
    Heal,
}

/// How a fault would treat the leader, compared with the recorded run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Aim {
    Same,
    /// The fault should hit the leader, but an election must end first.
    AwaitsLeader,
    MissesLeader,
    HitsLeader,
}

impl RecordedFaults {
    pub(super) fn new(faults: &[RecordedFault]) -> RecordedFaults {
        let mut recording = RecordedFaults::default();
        let mut commands = Vec::new();
        for (number, recorded) in faults.iter().enumerate() {
            let id = recorded.id_at(number);
            if is_first_start(recorded.point.as_ref()) {
                continue;
            }
            if recorded.disruption.kind().destroys_synced_data() {
                recording.damaged.extend(recorded.disruption.nodes());
            }
            commands.extend([Action::Aim, Action::Inject].map(|action| (recorded.at.into(), id, action)));
            commands.extend(recorded.until.map(|until| (until.max(recorded.at).into(), id, Action::Heal)));
            recording.faults.insert(id, recorded.clone());
        }
        // The sort is stable, so a fault that starts and ends at one instant starts first.
        commands.sort_by_key(|(at, ..)| *at);
        RecordedFaults { commands: commands.into(), ..recording }
    }

    fn end_wait(&mut self, now: Time) {
        let Some((since, _)) = self.wait.take() else { return };
        self.delay += now.since(since);
        // The recorded lengths leave out the waits too.
        for (id, planned) in &mut self.planned {
            if let (PlannedTime::Length(length), true) = (planned, self.active.contains_key(id)) {
                *length += now.since(since);
            }
        }
    }

    /// Prepares a fault. Returns false if it must wait for a leader first.
    fn aim(&mut self, id: FaultId, now: Time, cluster: &Cluster<'_>) -> bool {
        let aim = self.follow_leader(id, cluster);
        if aim == Aim::AwaitsLeader && self.leader_wait < LEADER_WAIT {
            let wait = (now + LEADER_POLL).since(self.next_due().unwrap_or(now));
            self.lateness += wait;
            self.leader_wait += wait;
            return false;
        }
        let recorded = &self.faults[&id];
        let deviation = match aim {
            Aim::Same => None,
            Aim::AwaitsLeader => Some("had hit the leader, but this replay found none"),
            Aim::MissesLeader => Some("had hit the leader, but hit another node in this replay"),
            Aim::HitsLeader => Some("had spared the leader, but hit it in this replay"),
        };
        let (kind, at) = (recorded.disruption.kind(), Time::from(recorded.at));
        self.deviations.extend(deviation.map(|text| format!("the recorded {kind} at {at} {text}")));
        if let Some(point) = recorded.point.clone() {
            let nodes = self.disruption(id).nodes().to_vec();
            self.wait = Some((self.next_due().unwrap_or(now), Breakpoint::new(nodes, vec![point])));
        }
        true
    }

    /// Gives the current leader the name that the leader of a fault had, if possible.
    fn follow_leader(&mut self, id: FaultId, cluster: &Cluster<'_>) -> Aim {
        let Some(name) = self.faults[&id].leader else { return Aim::Same };
        let leader = cluster.leader_of(name).filter(|leader| cluster.running.contains(leader));
        if leader.is_some_and(|leader| self.are_interchangeable(self.names.node(name), leader)) {
            self.names.name_leader(name, cluster);
        }
        let named = self.names.node(name);
        if leader == Some(named) {
            self.leader_wait = Duration::ZERO;
            return Aim::Same;
        }
        let recorded = &Cluster { leader: Some(named), ..cluster.clone() };
        let disruption = self.disruption(id);
        let targets = [&hit(&disruption, recorded)[..], disruption.nodes()].concat();
        let is_hit = |node| self.active.values().any(|active| hit(active, recorded).contains(&node));
        let peers = cluster.roles.of(named).map_or_default(|role| cluster.roles.nodes(&role.name));
        match (targets.contains(&named), leader.is_some_and(|leader| targets.contains(&leader))) {
            (false, true) => Aim::HitsLeader,
            (false, false) | (true, true) => Aim::Same,
            // The fault meant the victim of an earlier fault, or the whole role.
            (true, false) if is_hit(named) || peers.iter().all(|peer| targets.contains(peer)) => Aim::Same,
            (true, false) if leader.is_none_or(is_hit) => Aim::AwaitsLeader,
            (true, false) => Aim::MissesLeader,
        }
    }

    /// Whether two nodes can swap their names. The active faults must treat them alike, or else later faults
    /// would overlap with those in another way than they did.
    fn are_interchangeable(&self, one: NodeId, other: NodeId) -> bool {
        let swap = |node| match node {
            _ if node == one => other,
            _ if node == other => one,
            _ => node,
        };
        !self.damaged.contains(&one)
            && !self.damaged.contains(&other)
            && self.active.values().all(|active| active.renamed(swap) == active.renamed(|node| node))
    }

    /// What a fault hits under the current names.
    fn disruption(&self, id: FaultId) -> Disruption {
        let recorded = &self.faults[&id].disruption;
        if self.names.is_empty() { recorded.clone() } else { recorded.renamed(|name| self.names.node(name)) }
    }

    fn inject(&mut self, id: FaultId) -> FaultCommand {
        let RecordedFault { at, until, point, fault, .. } = &self.faults[&id];
        if point.is_none() {
            self.planned.push((id, PlannedTime::Start(*at + self.delay)));
        }
        self.planned.extend(until.map(|until| (id, PlannedTime::Length(until.saturating_sub(*at)))));
        let disruption = self.disruption(id);
        self.active.insert(id, disruption.clone());
        FaultCommand::Inject { id, fault: self.names.resolve(fault.clone()), disruption }
    }
}

impl Strategy for RecordedFaults {
    fn observe(&mut self, now: Time, observation: Observation<'_>, _: &mut Rng) {
        if let Observation::Point(..) = observation {
            self.end_wait(now);
        }
    }

    fn next_due(&self) -> Option<Time> {
        let timeout = self.wait.as_ref().map(|(since, _)| *since + POINT_WAIT);
        timeout.or(self.commands.front().map(|(at, ..)| *at + self.delay + self.lateness))
    }

    fn due(&mut self, now: Time, cluster: &Cluster<'_>, _: &mut Rng) -> Vec<FaultCommand> {
        let mut commands = Vec::new();
        while self.next_due().is_some_and(|due| due <= now) {
            self.end_wait(now);
            let Some(&(_, id, action)) = self.commands.front() else { break };
            match action {
                Action::Aim if !self.aim(id, now, cluster) => break,
                Action::Aim => {}
                Action::Inject => commands.push(self.inject(id)),
                Action::Heal => {
                    self.active.remove(&id);
                    commands.push(FaultCommand::Heal { id });
                }
            }
            self.commands.pop_front();
        }
        commands
    }

    fn next_step(&self) -> Option<PlannedStep> {
        match self.commands.front()? {
            (.., Action::Inject) => None,
            (.., action) => Some(PlannedStep { at: self.next_due()?, injects: *action == Action::Aim }),
        }
    }

    fn take_id(&mut self) -> Option<FaultId> {
        None
    }

    fn breakpoints(&self) -> Vec<Breakpoint> {
        self.wait.iter().map(|(_, breakpoint)| breakpoint.clone()).collect()
    }

    fn waited(&self, now: Time) -> Duration {
        self.delay + self.lateness + self.wait.as_ref().map_or(Duration::ZERO, |(since, _)| now.since(*since))
    }

    fn unfired(&self, seen: &Seen<'_>) -> Vec<String> {
        // A replay of a list of operations may be complete before its last faults.
        let is_missing = |(at, _, action): &&(Time, _, _)| {
            *action == Action::Inject && (!seen.is_complete || *at > seen.time_limit.into())
        };
        self.commands
            .iter()
            .filter(is_missing)
            .map(|(at, ..)| format!("the fault at {at} never fired: the run ended first"))
            .collect()
    }

    fn planned_times(&self) -> &[(FaultId, PlannedTime)] {
        &self.planned
    }

    fn deviations(&self) -> &[String] {
        &self.deviations
    }

    fn awaits_new_leaders(&self) -> bool {
        true
    }
}

//! The steps that only episodes have, and the unit of their times.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{AnyProbe, Breakpoint, Cluster, MessageRole, NodeId, Point, Rng, SyncBegins, Time};

use super::Executor;
use crate::FaultCommand;
use crate::config::MaxDown;
use crate::episodes::{Cut, Victim, View};
use crate::rounds::is_target;
use crate::step::Step;
use crate::triggers::{Trigger, kinds_of};

/// The unit of a system that has never failed over.
const DEFAULT_UNIT: Duration = Duration::from_millis(300);
/// The least unit. A failover after a crash can be quicker than the faults themselves.
const MIN_UNIT: Duration = Duration::from_millis(50);
/// A message is a turn after this many units in which its sender has sent none of its kind. The wait for a
/// turn lasts as long.
const TURN_UNITS: u32 = 2;

impl Executor {
    /// What episodes need to know about the system.
    pub(crate) fn view(&self, cluster: &Cluster<'_>) -> View {
        let is_between_nodes = |point: &&Point| {
            point.message().is_some_and(|point| {
                is_target(point.from.as_ref(), cluster.roles)
                    && !point.is_of_recovery()
                    && point.role != MessageRole::AfterReply
            })
        };
        View {
            unit: self.unit(),
            has_failed_over: !self.failover_times.is_empty() || self.known.quickest_reaction().is_some(),
            messages: self.crashes.messages.keys().filter(is_between_nodes).cloned().collect(),
            triggers: self.triggers.clone(),
        }
    }

    /// The usual time from a fault at the leader until it has a successor.
    pub(super) fn unit(&self) -> Duration {
        let median = self.failover_times.get(self.failover_times.len() / 2).copied();
        median.or(self.known.quickest_reaction()).unwrap_or(DEFAULT_UNIT).max(MIN_UNIT)
    }

    /// Injects a cut, and heals the previous one.
    pub(super) fn cut(&mut self, cut: Cut, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        // Nodes that take longer to start than to fail over would all be down most of the time.
        let is_starting = self.ready < cluster.running.len();
        if is_starting && (cut.kind().ends_process() || self.max_down == MaxDown::Minority) {
            return Vec::new();
        }
        let Some(victim) = self.choose_victim(cut.victim(), cluster, rng) else { return Vec::new() };
        let previous = self.active.iter().position(|active| !active.is_background);
        let mut commands = vec![self.inject(cut.at(victim, cluster, rng), false, cluster, rng)];
        commands.extend(previous.map(|position| self.heal(position)));
        // The previous victim should rejoin a cluster that has already lost the next, if that is allowed.
        if self.max_down == MaxDown::Minority {
            commands.reverse();
        }
        commands
    }

    /// `None` if the previous cut should stay, since it has not yet led to a failover.
    fn choose_victim(&self, aim: Victim, cluster: &Cluster<'_>, rng: &mut Rng) -> Option<NodeId> {
        let aimed = match aim {
            Victim::Leader => self.any_leader(cluster, rng),
            Victim::Source => self.trial.turn_of.or_else(|| self.any_leader(cluster, rng)),
            Victim::Any => None,
        };
        let unavailable = self.unavailable();
        let mut free = cluster.roles.fault_targets();
        free.retain(|node| cluster.running.contains(node) && !unavailable.contains(node));
        match aimed {
            Some(node) if free.contains(&node) => Some(node),
            Some(node) if unavailable.contains(&node) && rng.random_ratio(2, 3) => None,
            // With all nodes down, the cut only has to heal the previous one.
            _ => free.choose(rng).copied().or(cluster.roles.fault_targets().first().copied()),
        }
    }

    /// Waits until a node has a turn with a message of one of these points.
    pub(super) fn await_turn(&mut self, now: Time, points: Vec<Point>, cluster: &Cluster<'_>) -> Time {
        let length = self.unit() * TURN_UNITS;
        let end = self.deadline(length);
        let unavailable = self.unavailable();
        let mut nodes = cluster.roles.fault_targets();
        nodes.retain(|node| !unavailable.contains(node));
        let breakpoint = || Breakpoint { after_silence: Some(length), ..Breakpoint::new(nodes, points) };
        self.trial.turn_of = None;
        self.trial.turn = (now < end).then(|| self.trial.turn.take().unwrap_or_else(breakpoint));
        end
    }

    /// Waits for a probe or a sync.
    pub(super) fn await_trigger(&mut self) -> Time {
        self.trial.turn_of = None;
        self.deadline(self.unit() * TURN_UNITS)
    }

    pub(crate) fn observe_probe(&mut self, now: Time, node: NodeId, probe: &AnyProbe) {
        self.triggers.count_probe(probe);
        self.observe_trigger(now, node, |trigger| trigger.is_probe(probe));
    }

    pub(crate) fn observe_sync(&mut self, now: Time, node: NodeId, sync: SyncBegins) {
        for kind in kinds_of(sync) {
            self.triggers.count_sync(kind);
        }
        self.observe_trigger(now, node, |trigger| trigger.is_sync(sync));
    }

    fn observe_trigger(&mut self, now: Time, node: NodeId, is_met: impl Fn(&Trigger) -> bool) {
        if matches!(self.trial.steps.front(), Some(Step::Await(trigger)) if is_met(trigger))
            && !self.unavailable().contains(&node)
        {
            self.observe_turn(now, node);
        }
    }

    /// Ends the wait for a turn. The node's messages go on before the next fault, which therefore needs no
    /// point in a replay.
    pub(super) fn observe_turn(&mut self, now: Time, node: NodeId) {
        self.trial.turn_of = Some(node);
        self.next_step(now);
        self.wake = now;
    }
}

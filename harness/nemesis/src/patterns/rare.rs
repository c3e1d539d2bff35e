//! Trials that first cause a rare state, and then inject a fault inside it.

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{Cluster, Fault, FaultKind, NodeId, Rng, Target};

use super::{Patterns, REACT, linger};
use crate::config::MaxDown;
use crate::crashes::{CrashSearch, Moment};
use crate::states::RareState;
use crate::step::{Step, pause};

/// How many writes a follower misses in the first trial of catch-up, and how long it is down at most.
pub(crate) const SHORT_ABSENCE: (u32, Duration) = (2000, Duration::from_secs(6));
/// The time after which a trial stops repeating an action and its crash. Repetitions are needed because a
/// crash at the right point often does damage only with the right requests in flight.
const TIME_FOR_CRASHES: Duration = Duration::from_secs(8);
const CRASHES_PER_TRIAL: usize = 3;
/// How long an action is repeated while threads are held, and how often at most.
const HELD_ACTIONS: (Duration, usize) = (Duration::from_secs(10), 20);

impl Patterns {
    /// A crash at a point that only this state reaches, or at a random time if no such point is known.
    pub(super) fn crash_during(
        &mut self,
        state: RareState,
        cluster: &Cluster<'_>,
        crashes: &CrashSearch,
        rng: &mut Rng,
    ) -> Vec<Step> {
        let moment = Moment::During(state);
        let has_points = crashes.has_points_during(state);
        let kind = self.crashes.draw(rng).expect("a plan with this trial has a crash");
        match state {
            // Healing an action waits for its commands, which may reach the point later.
            RareState::Action(action) if has_points => {
                let mut steps = Vec::new();
                for number in 0..repetitions(action, CRASHES_PER_TRIAL) {
                    if number > 0 {
                        steps.extend([Step::HealAll, Step::Recover, Step::EndAfter(TIME_FOR_CRASHES)]);
                    }
                    steps.extend([Step::Arm(moment), self.any(action, rng), Step::Watch]);
                    steps.extend([Step::Heal, Step::Point(moment), pause(100, rng)]);
                }
                steps
            }
            RareState::Action(action) => {
                vec![
                    self.any(action, rng),
                    pause(300, rng),
                    self.at(kind, Target::Source, rng),
                    pause(100, rng),
                ]
            }
            RareState::CatchUp => {
                let followers = followers(cluster, rng);
                let target = Target::Nodes(followers.choose(rng).copied().into_iter().collect());
                let (count, limit) = self.absence;
                let mut steps = vec![Step::Inject(Fault::Kill { target }), Step::Writes { count, limit }];
                if has_points {
                    // A long absence is expensive, and a crashed follower may have to catch up again.
                    for _ in 0..if self.absence == SHORT_ABSENCE { 1 } else { CRASHES_PER_TRIAL } {
                        steps.extend([Step::Arm(moment), Step::Heal, Step::Watch, Step::Point(moment)]);
                    }
                } else {
                    // Some programs catch up before they are ready, and others afterwards.
                    steps.extend([
                        Step::Heal,
                        Step::PartOfStart(rng.random_range(70..=120)),
                        pause(100, rng),
                    ]);
                    steps.push(self.at(kind, Target::Source, rng));
                }
                steps.push(pause(100, rng));
                steps
            }
        }
    }

    /// The steps that make the leader fail during an operator action.
    ///
    /// The action runs twice. The first time, the leader fails after a while, since some actions leave a
    /// state that lasts until they are healed. The second time, it fails almost at once, since other actions
    /// finish quickly.
    pub(super) fn failover_during(
        &mut self,
        fault: FaultKind,
        action: FaultKind,
        cluster: &Cluster<'_>,
        rng: &mut Rng,
    ) -> Vec<Step> {
        // Resolve the leader now, because an action that moves data makes other nodes look like the leader.
        let first_leader = cluster.any_leader(rng).map_or(Target::One, |node| Target::Nodes(vec![node]));
        let mut steps = Vec::new();
        let failures = [(Step::Linger(200), first_leader), (pause(200, rng), Target::Leader)];
        for (delay, target) in failures.into_iter().take(repetitions(action, 2)) {
            let mut begin = self.choices.fault(action, rng);
            if self.max_down == MaxDown::Minority {
                // Run the action on the node that will fail. That node counts as down during the action, so a
                // fault at another node could exceed `max-down`.
                begin = begin.at(target.clone());
            }
            steps.extend([Step::Background(begin), delay]);
            steps.extend([self.at(fault, target, rng), REACT, linger(rng), Step::HealAll, Step::Recover]);
        }
        steps
    }

    /// The steps that run an action to its end many times, while threads are held.
    pub(super) fn held_during(&mut self, action: FaultKind, rng: &mut Rng) -> Vec<Step> {
        let mut steps = vec![Step::Background(self.choices.fault(FaultKind::Preempt, rng))];
        for _ in 0..HELD_ACTIONS.1 {
            // The command of an action may only begin its work.
            steps.extend([self.any(action, rng), Step::Linger(50), Step::Heal, Step::Serve]);
            steps.push(Step::EndAfter(HELD_ACTIONS.0));
        }
        steps
    }

    /// The steps that delete all keys, run an action if there is one, and restart the nodes if they may.
    pub(super) fn when_empty(&mut self, action: Option<FaultKind>, rng: &mut Rng) -> Vec<Step> {
        // A replay goes by the clock, and its deletes may take a little longer.
        let mut steps = vec![Step::Empty, Step::Linger(50)];
        if let Some(action) = action {
            steps.extend([self.any(action, rng), Step::Linger(50), Step::Heal, Step::Serve]);
        }
        if self.crashes.contains(&FaultKind::Kill) {
            let target = if self.max_down == MaxDown::All { Target::All } else { Target::One };
            steps.push(Step::Inject(Fault::Kill { target }));
        }
        steps.extend([Step::Linger(30), Step::Refill, pause(100, rng)]);
        steps
    }

    /// The steps that run an action and then restart all nodes from the files that it has left.
    pub(super) fn restart_after(
        &mut self,
        action: FaultKind,
        cluster: &Cluster<'_>,
        rng: &mut Rng,
    ) -> Vec<Step> {
        let mut steps = vec![self.any(action, rng), Step::Linger(50), Step::Heal];
        let targets = match self.max_down {
            MaxDown::All => vec![Target::All],
            MaxDown::Minority => {
                cluster.roles.fault_targets().into_iter().map(|node| Target::Nodes(vec![node])).collect()
            }
        };
        for target in targets {
            steps.extend([Step::Recover, Step::Inject(Fault::Kill { target }), pause(300, rng), Step::Heal]);
        }
        steps
    }
}

/// How often a trial can run an action. Only the first upgrade of a run changes its nodes.
fn repetitions(action: FaultKind, wanted: usize) -> usize {
    if action == FaultKind::RollingUpgrade { 1 } else { wanted }
}

/// The nodes that faults may hit, except for the leader. Those of the leader's role are preferred.
fn followers(cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<NodeId> {
    let leader = cluster.any_leader(rng);
    let role = |node| cluster.roles.of(node).map(|role| &role.name);
    let is_peer = |node: &NodeId| role(*node) == leader.and_then(role);
    let mut nodes = cluster.roles.fault_targets();
    nodes.retain(|node| Some(*node) != leader);
    if nodes.iter().any(is_peer) {
        nodes.retain(is_peer);
    }
    nodes
}

//! The steps of each trial: short lists of faults, and of things to wait for.

mod rare;
#[cfg(test)]
mod tests;

use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::{Cluster, Fault, FaultKind, NodeId, Rng, Shape, Target};

pub(super) use self::rare::SHORT_ABSENCE;
use super::bag::Bag;
use super::choices::Choices;
use super::crashes::CrashSearch;
use super::step::{Step, pause};
use super::trials::Trial;
use crate::config::{MaxDown, Random, SLOW_BEFORE_POWER_OFF};

/// Minimum length of the outage in a [`Trial::Long`].
pub(super) const LONG_OUTAGE: Duration = Duration::from_secs(30);
/// The length of [`Trial::Quiet`].
pub(super) const QUIET_TIME: Duration = Duration::from_mins(1);
/// How long a trial holds threads. A race needs many attempts, and nothing shows that one came close.
pub(super) const PREEMPT_TIME: Duration = Duration::from_secs(15);
const REACT: Step = Step::React { may_repeat: false };

#[derive(Debug)]
pub(super) struct Patterns {
    choices: Choices,
    /// The fault kinds that make nodes unavailable.
    outages: Bag<FaultKind>,
    /// The outage kinds that end processes.
    crashes: Bag<FaultKind>,
    /// The kinds of fault under which nodes keep working.
    others: Bag<FaultKind>,
    /// Like [`SHORT_ABSENCE`], for the next trial of catch-up.
    pub(super) absence: (u32, Duration),
    max_down: MaxDown,
    no_slow_disk: bool,
}

impl Patterns {
    pub(super) fn new(plan: &Random) -> Patterns {
        let bag = |fits: fn(FaultKind) -> bool| {
            Bag::new(plan.kinds.iter().copied().filter(|kind| fits(*kind)).collect())
        };
        Patterns {
            choices: Choices::new(plan),
            outages: bag(FaultKind::is_outage),
            crashes: bag(FaultKind::is_crash),
            absence: SHORT_ABSENCE,
            max_down: plan.max_down,
            no_slow_disk: plan.no_slow_disk,
            others: bag(|kind| !kind.is_outage() && !kind.is_connection()),
        }
    }

    /// Lets mixed trials choose among the outages in `kinds`.
    pub(super) fn set_outages(&mut self, kinds: &[FaultKind]) {
        self.outages = Bag::new(kinds.iter().copied().filter(|kind| kind.is_outage()).collect());
    }

    /// The steps of a trial, up to its healing.
    pub(super) fn steps(
        &mut self,
        trial: &Trial,
        cluster: &Cluster<'_>,
        crashes: &CrashSearch,
        rng: &mut Rng,
    ) -> Vec<Step> {
        // A caller notices an outage only when its own timeouts have expired.
        let wait = |rng: &mut Rng| Step::Linger(rng.random_range(100..=200));
        let mut steps = match trial {
            Trial::Alone(kind, None) => self.plain(*kind, rng),
            Trial::Alone(kind, Some(role)) => {
                vec![self.at_member(*kind, role, cluster, rng), Step::React { may_repeat: true }, wait(rng)]
            }
            Trial::Together(kind, None) => vec![self.at(*kind, Target::All, rng), linger(rng)],
            Trial::Together(kind, Some(role)) => {
                vec![self.at(*kind, Target::Role(role.clone()), rng), wait(rng)]
            }
            Trial::Link(one, other) => {
                let shape = Shape::Sides([one, other].map(|role| Target::Role(role.clone())).into());
                vec![Step::Inject(Fault::Partition { shape }), Step::Linger(200)]
            }
            Trial::Within(role) => {
                let members = cluster.roles.nodes(role);
                let leader = cluster.leader_of(members[0]);
                let (alone, rest): (Vec<NodeId>, _) =
                    members.iter().copied().partition(|node| Some(*node) == leader);
                let shape = Shape::of_groups([alone, rest]);
                vec![Step::Inject(Fault::Partition { shape }), Step::React { may_repeat: true }, wait(rng)]
            }
            Trial::Long(kind, role) => {
                let outage = match self.max_down {
                    MaxDown::All => self.at(*kind, Target::Role(role.clone()), rng),
                    MaxDown::Minority => self.at_member(*kind, role, cluster, rng),
                };
                vec![outage, Step::Sleep(LONG_OUTAGE), pause(5000, rng)]
            }
            Trial::CrashDuring(state) => return self.crash_during(*state, cluster, crashes, rng),
            Trial::FailoverDuring { fault, action } => self.failover_during(*fault, *action, cluster, rng),
            Trial::RestartAfter(action) => self.restart_after(*action, cluster, rng),
            Trial::HeldDuring(action) => self.held_during(*action, rng),
            Trial::WhenEmpty(action) => self.when_empty(*action, rng),
            Trial::Episode(_) => unreachable!("the checklist has no episodes"),
            Trial::CrashPoints => return crashes.steps(cluster.nodes.len(), rng),
            Trial::Quiet => vec![Step::Sleep(QUIET_TIME)],
            Trial::Round(_) | Trial::ResetInRecovery => vec![Step::Round],
            Trial::Mixed => self.mixed(rng),
        };
        // A system that stays available reacts to no partition, so only its requests can show one.
        if matches!(trial.kind(), Some(FaultKind::Partition | FaultKind::Isolate)) {
            steps.push(Step::Meet);
        }
        if self.no_slow_disk { steps } else { with_slow_disks(steps) }
    }

    /// The steps that test one kind of fault alone, at the usual target for that kind.
    fn plain(&mut self, kind: FaultKind, rng: &mut Rng) -> Vec<Step> {
        match kind {
            // There is no feedback on whether a clock error was large enough, so try many.
            FaultKind::Clock => {
                (0..10).flat_map(|_| [self.any(kind, rng), pause(500, rng), Step::Heal]).collect()
            }
            FaultKind::Preempt => vec![self.any(kind, rng), Step::Sleep(PREEMPT_TIME)],
            _ if kind.is_disk_error() => vec![
                self.any(kind, rng),
                Step::Linger(100),
                Step::Heal,
                Step::Linger(50),
                Step::Repair,
                pause(250, rng),
            ],
            _ if kind.is_outage() => {
                vec![self.at(kind, Target::Leader, rng), Step::React { may_repeat: true }, linger(rng)]
            }
            _ => vec![self.any(kind, rng), Step::Linger(100)],
        }
    }

    /// The steps of a mixed trial: an outage of a random kind, often with another fault in the background.
    fn mixed(&mut self, rng: &mut Rng) -> Vec<Step> {
        let mut steps = Vec::new();
        let outage = self.outages.draw(rng);
        if (outage.is_none() || rng.random_ratio(2, 3))
            && let Some(other) = self.others.draw(rng)
        {
            // Operator actions and disk errors take nodes down themselves, so they get no outage on top.
            if outage.is_none() || other.is_operational() || other.is_disk_error() {
                return self.plain(other, rng);
            }
            steps.extend([Step::Background(self.choices.fault(other, rng)), pause(500, rng)]);
        }
        let Some(kind) = outage else { return steps };
        steps.extend([self.any(kind, rng), REACT, linger(rng)]);
        steps
    }

    fn at(&mut self, kind: FaultKind, target: Target, rng: &mut Rng) -> Step {
        Step::Inject(match (kind, target) {
            (FaultKind::Partition, side @ (Target::Role(_) | Target::Nodes(_))) => {
                Fault::Partition { shape: Shape::Sides(vec![side]) }
            }
            (FaultKind::Partition, _) => Fault::Partition { shape: Shape::Leader },
            (_, target) => self.choices.fault(kind, rng).at(target),
        })
    }

    /// A fault at the leader of this role if it has one, or else at any node of the role.
    fn at_member(&mut self, kind: FaultKind, role: &str, cluster: &Cluster<'_>, rng: &mut Rng) -> Step {
        let members = cluster.roles.nodes(role);
        if let Some(leader) = cluster.group_leaders.iter().find(|leader| members.contains(leader)) {
            return self.at(kind, Target::Nodes(vec![*leader]), rng);
        }
        match members.choose(rng).copied() {
            _ if cluster.leader.is_some_and(|leader| members.contains(&leader)) => {
                self.at(kind, Target::Leader, rng)
            }
            Some(node) if members.len() > 1 => self.at(kind, Target::Nodes(vec![node]), rng),
            _ => self.at(kind, Target::Role(role.to_owned()), rng),
        }
    }

    fn any(&mut self, kind: FaultKind, rng: &mut Rng) -> Step {
        Step::Inject(self.choices.fault(kind, rng))
    }
}

/// Keeps the faults active for a random time. After a short time, blocked requests can still be answered.
/// After a long time, leases have expired.
fn linger(rng: &mut Rng) -> Step {
    Step::Linger(rng.random_range(10..=150))
}

/// Slows down all disks first if the steps contain a power failure. On a fast disk, a power failure would
/// rarely find a record that is not synced yet.
fn with_slow_disks(mut steps: Vec<Step>) -> Vec<Step> {
    if steps.iter().any(|step| matches!(step, Step::Inject(Fault::PowerOff { .. }))) {
        steps.splice(
            ..0,
            [Step::Background(Fault::SlowDisk { target: Target::All }), Step::Sleep(SLOW_BEFORE_POWER_OFF)],
        );
    }
    steps
}

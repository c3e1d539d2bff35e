//! The required trials of a run, and their order.
//!
//! The most common faults come first: each service in turn is killed, cut off, paused and stopped. Faults at
//! message points and power failures follow. A search adds trials with rare states and long waits, and leaves
//! out the trials that its earlier runs have already done. If the system has several groups of replicas, a
//! partition inside each group comes before all of these.
//!
//! A search of a cluster has the trial of catch-up after the basic trials. A system is a cluster if its nodes
//! talk to each other, and it has a leader, a single role, or a role with three nodes.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::SliceRandom;
use rashomon_core::{Cluster, FaultKind, OrderBy, Rng, SmallSet, Time};

use super::{Checklist, LAST};
use crate::config::MaxDown;
use crate::states::RareState;
use crate::trials::{self, Trial};

/// Minimum number of power failures in a run. If the system can lose its last write, one power failure shows
/// that only about half of the time. A system with a single node has few other trials, so it gets twice as
/// many.
const POWER_FAILURES: usize = 4;
/// Minimum length of a run that has a long outage and a quiet minute. In a shorter run, these two trials
/// would leave no time for faults at message points.
const RUN_WITH_LONG_WAITS: Duration = Duration::from_mins(3);
/// The number of freely chosen trials that follow the required trials in each run of a search.
const FURTHER_TRIALS: u32 = 3;
/// A role with this many nodes makes a system a cluster, even if no leader is visible.
const CLUSTER_NODES: usize = 3;

impl Checklist {
    /// Queues the trials that are known before the run.
    pub(super) fn queue_ordinary(&mut self, nodes: usize) {
        let mut wanted = self.ordinary.clone();
        let mut power = wanted.clone();
        power.retain(|trial| trial.kind() == Some(FaultKind::PowerOff));
        let failures = POWER_FAILURES * if nodes == 1 { 2 } else { 1 };
        for _ in 1..failures.div_ceil(power.len().max(1)) {
            wanted.extend_from_slice(&power);
        }
        self.queue = self.untried(&wanted);
        for kind in self.kinds.clone() {
            if !self.plans(kind) {
                self.queue_least_tried(kind);
            }
        }
        // The `blackhole` round is normally kept for the end of the run: see `LAST`. It is also queued here
        // if earlier runs of the search ended with a failure before they reached it.
        let mut rounds: Vec<Trial> = self.rounds.iter().copied().map(Trial::Round).collect();
        rounds.order_by_key(|round| self.count(round));
        let is_overdue = rounds.get(1).is_some_and(|round| self.count(round) > 0);
        rounds.retain(|round| *round != LAST || is_overdue && self.count(round) == 0);
        self.insert_behind_basic(rounds);
    }

    /// Adds the trials that only a search has. They depend on the leader and on the calls between services,
    /// which are not known before the first recovery check.
    pub(super) fn queue_search(&mut self, cluster: &Cluster<'_>) {
        let nodes = cluster.roles.fault_targets().len();
        let is_replicated = cluster.leader.is_some() || cluster.roles.iter().count() == 1;
        let is_large = cluster.roles.iter().any(|(role, own)| role.faults && own.len() >= CLUSTER_NODES);
        self.is_cluster = nodes > 1 && (is_replicated || is_large);
        self.is_cluster &= self.silence.nodes.len() < cluster.nodes.len();
        self.further = FURTHER_TRIALS;
        if self.is_cluster && is_replicated && self.kinds.contains(&FaultKind::Kill) {
            self.rare.push(Trial::CrashDuring(RareState::CatchUp));
            self.insert_behind_basic(self.untried(&self.rare));
        }
        // Failovers show most replication bugs, so the first run does not begin with minutes of waiting.
        let has_better_trials = self.is_cluster && is_replicated && self.count_episodes() == 0;
        if self.left(Time::ZERO) >= RUN_WITH_LONG_WAITS && !has_better_trials {
            self.queue_long_waits();
        }
        self.queue_actions(nodes);
        self.queue_held_actions();
        self.queue_empty_store();
    }

    /// Puts a partition inside each group at the front of the queue. The groups are not known before their
    /// leaders are.
    pub(super) fn queue_groups(&mut self, cluster: &Cluster<'_>, rng: &mut Rng) {
        if !self.kinds.contains(&FaultKind::Partition) {
            return;
        }
        let roles = cluster.group_leaders.iter().filter_map(|leader| cluster.roles.of(*leader));
        let mut trials: Vec<Trial> =
            roles.filter(|role| role.faults).map(|role| Trial::Within(role.name.clone())).collect();
        trials.shuffle(rng);
        self.queue.splice(..0, self.untried(&trials));
        self.rare.extend(trials);
    }

    /// Returns the `wanted` trials that are still to do. A trial that is listed three times and has run twice
    /// remains once.
    fn untried(&self, wanted: &[Trial]) -> Vec<Trial> {
        let is_due = |(position, trial): &(usize, &Trial)| {
            wanted[..*position].iter().filter(|other| other == trial).count() >= self.count(trial) as usize
        };
        wanted.iter().enumerate().filter(is_due).map(|(_, trial)| trial.clone()).collect()
    }

    /// Inserts `trials` into the queue, behind the basic trials at its front.
    fn insert_behind_basic(&mut self, trials: Vec<Trial>) {
        let position = self.queue.iter().take_while(|trial| trial.is_basic()).count();
        self.queue.splice(position..position, trials);
    }

    /// Moves the basic trials of all called services to the front of the queue, followed by a long outage and
    /// the quiet minute.
    ///
    /// These waits look for lasting damage in callers, which a restart of the caller would repair. So a
    /// caller has its own trials either before the services that it calls, or after the quiet minute.
    fn queue_long_waits(&mut self) {
        if self.count(&Trial::Quiet) > 0 {
            return;
        }
        let callers = |trial: &Trial| match trial {
            Trial::Alone(_, Some(role)) if trial.is_basic() => count_callers(&self.calls, role),
            Trial::Long(_, role) => count_callers(&self.calls, role),
            _ => 0,
        };
        let mut first: Vec<Trial> = self.queue.extract_if(.., |trial| callers(trial) > 0).collect();
        if !first.is_empty() {
            first.order_by_key(callers);
            first.extend(self.long_outages().max_by_key(callers));
            first.push(Trial::Quiet);
            self.queue.splice(..0, first);
        }
    }

    /// Puts the trials of an empty store at the front of the queue, while it has few keys to delete.
    fn queue_empty_store(&mut self) {
        let restart = self.kinds.contains(&FaultKind::Kill).then_some(None);
        let actions = self.kinds.iter().copied().filter(|kind| kind.is_custom()).map(Some);
        let trials: Vec<Trial> = restart.into_iter().chain(actions).map(Trial::WhenEmpty).collect();
        if self.can_empty_store {
            self.queue.splice(..0, self.untried(&trials));
        }
    }

    /// Queues the trials of operator actions. Crashes during an action are repeated in every run, because
    /// runs have different workloads and only some workloads may show the damage.
    fn queue_actions(&mut self, nodes: usize) {
        let mut own = trials::of_actions(&self.kinds, nodes);
        own.retain(|trial| self.max_down == MaxDown::All || trial.fits_minority(nodes));
        self.queue.retain(|trial| !own.contains(trial));
        // Only the first upgrade of a run changes the nodes, so each run gets one upgrade trial: the least
        // tried.
        let upgrades = own.extract_if(.., |trial| trial.action() == Some(FaultKind::RollingUpgrade));
        let upgrade = upgrades.min_by_key(|trial| self.count(trial));
        self.rare.extend(own.iter().filter(|trial| trial.kind().is_none()).cloned());
        own.retain(|trial| {
            self.count(trial) == 0
                || matches!(trial, Trial::Alone(..) | Trial::CrashDuring(RareState::Action(_)))
        });
        let alone = own.iter().take_while(|trial| matches!(trial, Trial::Alone(..))).count();
        own.splice(alone..alone, upgrade);
        self.queue.splice(..0, own);
    }
}

/// The number of roles that call `role`, directly or through other roles.
fn count_callers(calls: &BTreeSet<(String, String)>, role: &String) -> usize {
    let mut found = SmallSet::from([role]);
    while let Some((caller, _)) = calls.iter().find(|(from, to)| found.contains(to) && !found.contains(from))
    {
        found.insert(caller);
    }
    found.len() - 1
}

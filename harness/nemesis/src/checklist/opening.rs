//! Decides when an episode may come between two named trials, and how much time it may take.

use std::time::Duration;

use rashomon_core::{Cluster, FaultKind, Time};

use super::{Checklist, LAST};
use crate::crashes::CrashSearch;
use crate::episodes::Episode;
use crate::states::RareState;
use crate::trials::{ACTION_CRASHES, Trial};

/// The percentage of a run that goes to episodes, in the search of a cluster.
const CLUSTER_SHARE: u32 = 60;
/// That percentage in other runs with several nodes in a role, after their required trials.
const OTHER_SHARE: u32 = 20;

/// What an episode may do now.
pub(crate) struct Opening {
    /// The percentage of the run so far that episodes may have taken.
    pub(crate) share: u32,
    /// How long its faults may last.
    pub(crate) time: Duration,
    pub(crate) kinds: Vec<FaultKind>,
    /// How often the search has had each of [`Episode::ALL`].
    pub(crate) tries: [u32; Episode::ALL.len()],
}

impl Checklist {
    /// `None` if a named trial must come next, or if the run is over.
    pub(crate) fn opening(&self, now: Time, cluster: &Cluster<'_>, crashes: &CrashSearch) -> Option<Opening> {
        let has_peers = cluster.roles.iter().any(|(role, nodes)| role.faults && nodes.len() > 1);
        let share = match self.queue.is_empty() {
            true if self.is_enough(now) => return None,
            _ if self.is_cluster => CLUSTER_SHARE,
            true if has_peers && self.is_long() => OTHER_SHARE,
            _ => return None,
        };
        // The first trial of a run measures the failover, and the last must not be repaired.
        let follows_named_trial =
            self.last.as_ref().is_some_and(|last| *last != LAST && !matches!(last, Trial::Episode(_)));
        // The length of the next catch-up depends on the one that has just ended.
        let may_repeat_catch_up = crashes.rare.has_unique_operation.is_some();
        if !follows_named_trial || may_repeat_catch_up || self.has_urgent_trial() {
            return None;
        }
        let last_round = if self.pending.contains(&FaultKind::Blackhole) {
            self.reserve() + self.round_length(cluster.roles)
        } else {
            Duration::ZERO
        };
        // A budget has left out the time for the last recovery check already.
        let check = if self.end() == self.budget_end { Duration::ZERO } else { self.reserve() };
        let mut kinds = self.kinds.clone();
        if self.silence.is_total {
            kinds.retain(|kind| *kind != FaultKind::Partition && !kind.changes_messages());
        }
        Some(Opening {
            share,
            time: self.left(now).saturating_sub(last_round + check),
            kinds,
            tries: Episode::ALL.map(|episode| self.count(&Trial::Episode(episode))),
        })
    }

    /// Whether the queue has a trial that the user has asked for, or one that an episode would spoil.
    fn has_urgent_trial(&self) -> bool {
        let is_due = |trial: &Trial| match trial {
            Trial::CrashDuring(RareState::Action(_)) => (self.count(trial) as usize) < ACTION_CRASHES,
            Trial::Within(_) | Trial::WhenEmpty(_) => true,
            _ => trial.action().is_some() && self.count(trial) == 0,
        };
        self.queue.first().is_some_and(is_due)
            || self.queue.iter().any(|trial| *trial == Trial::Quiet || self.is_first_of_named(trial))
    }

    /// Records that an episode has injected this kind of fault, for which the run then reserves no more time.
    pub(crate) fn observe_turn_of(&mut self, kind: FaultKind) {
        self.pending.retain(|other| *other != kind);
    }

    pub(super) fn count_episodes(&self) -> u32 {
        Episode::ALL
            .into_iter()
            .map(|episode| self.count(&Trial::Episode(episode)))
            .fold(0, u32::saturating_add)
    }
}

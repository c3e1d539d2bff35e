//! What a search learns about a system in one run, and uses in the next.
//!
//! The merged observations of all earlier runs are part of a run's plan, so `plan.json` is enough to repeat
//! the run. Each run returns only its own observations, so parallel runs can be merged without counting
//! anything twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::{FaultKind, Point};
use rashomon_results::PointCoverage;
use serde::{Deserialize, Serialize};

use super::{Avoidance, JsonSchema, is_first_start};

/// The observations of one or more runs with the adaptive nemesis.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Learned {
    /// The reaction to each kind of fault.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub reactions: BTreeMap<FaultKind, Reaction>,
    /// How often each trial took place, by its name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub trials: BTreeMap<String, u32>,
    /// The crash points and message points, and how often each was tried.
    #[serde(with = "points", skip_serializing_if = "PointCoverage::is_empty")]
    #[schemars(with = "points::Listing")]
    pub points: PointCoverage,
    /// The crash points that were seen only in a rare state, by the name of that state.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub rare_points: BTreeMap<String, BTreeSet<Point>>,
    /// The faults after which known failures have ended runs.
    #[serde(skip_serializing_if = "Avoidance::is_empty")]
    pub avoided: Avoidance,
}

/// Serializes the points for a plan. Plans have kebab-case keys, unlike the same list in a verdict.
mod points {
    use rashomon_core::Point;
    use rashomon_results::{PointCoverage, Tries};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use crate::config::JsonSchema;

    #[derive(Serialize, Deserialize, JsonSchema)]
    pub(super) struct Listing {
        points: Vec<Row>,
    }

    #[derive(Serialize, Deserialize, JsonSchema)]
    #[serde(rename_all = "kebab-case", deny_unknown_fields)]
    struct Row {
        point: Point,
        #[serde(default)]
        kills: u32,
        #[serde(default)]
        power_offs: u32,
        #[serde(default)]
        resets: u32,
        #[serde(default)]
        stalls: u32,
        #[serde(default)]
        blackholes: u32,
        #[serde(default)]
        pauses: u32,
        #[serde(default)]
        misses: u32,
    }

    pub(super) fn serialize<S: Serializer>(all: &PointCoverage, serializer: S) -> Result<S::Ok, S::Error> {
        let rows = all.iter().map(
            |(point, Tries { kills, power_offs, resets, stalls, blackholes, pauses, misses })| Row {
                point: point.clone(),
                kills,
                power_offs,
                resets,
                stalls,
                blackholes,
                pauses,
                misses,
            },
        );
        Listing { points: rows.collect() }.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<PointCoverage, D::Error> {
        let mut all = PointCoverage::default();
        for Row { point, kills, power_offs, resets, stalls, blackholes, pauses, misses } in
            Listing::deserialize(deserializer)?.points
        {
            all.record(&point, Tries { kills, power_offs, resets, stalls, blackholes, pauses, misses });
        }
        Ok(all)
    }
}

/// The result of waiting for the system to react to a fault. The order of the variants matters: when results
/// are merged, the greater one is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Reaction {
    /// The fault blocked no write, so the system did not need to react.
    NotNeeded,
    /// Writes were still blocked after this time.
    NotWithin(
        #[serde(with = "humantime_serde")]
        #[schemars(with = "String")]
        Duration,
    ),
    /// Blocked writes succeeded again after this time.
    After(
        #[serde(with = "humantime_serde")]
        #[schemars(with = "String")]
        Duration,
    ),
}

impl Learned {
    /// Adds the observations of another run.
    pub fn add(&mut self, other: &Learned) {
        self.points.add(&other.points);
        self.avoided.add(&other.avoided);
        for (trial, count) in &other.trials {
            let sum = self.trials.entry(trial.clone()).or_default();
            *sum = sum.saturating_add(*count);
        }
        for (state, points) in &other.rare_points {
            self.rare_points.entry(state.clone()).or_default().extend(points.iter().cloned());
        }
        for (kind, reaction) in &other.reactions {
            self.record(*kind, *reaction);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Learned::default()
    }

    /// Whether a crash point of the first start was seen.
    pub fn knows_first_start(&self) -> bool {
        self.points.iter().any(|(point, _)| is_first_start(Some(point)))
    }

    /// Whether the first start has crash points, and none of them has had a crash.
    pub fn lacks_first_start_crash(&self) -> bool {
        let mut own = self.points.iter().filter(|(point, _)| is_first_start(Some(point)));
        self.knows_first_start() && own.all(|(_, tries)| tries.faults() == 0)
    }

    /// Removes the crash points of the first start, so that a run with these observations has no crash there.
    pub fn forget_first_start(&mut self) {
        self.points.retain(|point| !is_first_start(Some(point)));
    }

    /// Adds the result of one wait for a reaction.
    pub fn record(&mut self, kind: FaultKind, reaction: Reaction) {
        let known = self.reactions.entry(kind).or_insert(reaction);
        *known = reaction.max(*known);
    }

    /// The longest time that the system needed to react.
    pub fn reaction_time(&self) -> Option<Duration> {
        if let Reaction::After(time) = self.reactions.values().max()? { Some(*time) } else { None }
    }

    /// The time that the system needed to react to the kind of fault that it notices soonest.
    pub fn quickest_reaction(&self) -> Option<Duration> {
        let time =
            |reaction: &Reaction| if let Reaction::After(time) = reaction { Some(*time) } else { None };
        self.reactions.values().filter_map(time).min()
    }

    /// The kinds of fault to which the system never reacted, each with the longest time that a trial waited.
    pub fn missed(&self) -> impl Iterator<Item = (FaultKind, Duration)> {
        self.reactions.iter().filter_map(|(kind, reaction)| match reaction {
            Reaction::NotWithin(time) => Some((*kind, *time)),
            Reaction::NotNeeded | Reaction::After(_) => None,
        })
    }

    /// The usual timeout for a reaction to `kind`, up to `limit`. It is zero if the system is known not to
    /// fail over.
    pub fn usual_wait(
        &self,
        kind: FaultKind,
        recovery: Duration,
        limit: Duration,
        pace: Duration,
    ) -> Duration {
        let is_missed = self.missed().any(|(other, _)| other == kind);
        let wait = match self.reaction_time() {
            Some(time) => time.max(pace).saturating_mul(2).min(recovery),
            None if is_missed && self.longer_wait(kind, recovery, limit).is_none() => Duration::ZERO,
            None => recovery / 6,
        };
        wait.min(limit)
    }

    /// The next timeout to try for `kind`. `None` if its reaction is known, if the longest timeout has
    /// expired, or if `limit` does not allow twice the last one.
    pub fn longer_wait(&self, kind: FaultKind, recovery: Duration, limit: Duration) -> Option<Duration> {
        // Detecting a silent node takes longer than detecting a crash, but assume at most 8 times as long.
        let most = self
            .reaction_time()
            .map_or(recovery, |time| time.saturating_mul(8).clamp(recovery / 3, recovery));
        let longest = self.missed().map(|(_, time)| time).max().unwrap_or_default();
        let has_reacted = matches!(self.reactions.get(&kind), Some(Reaction::After(_)));
        let next = (longest.saturating_mul(5) / 2).clamp(recovery / 6, most).min(limit);
        (!has_reacted && longest < most && longest <= limit / 2).then_some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_search_waits_only_once_for_a_failover_that_never_comes() {
        let [recovery, pace] = [30, 1].map(Duration::from_secs);
        let search_with = |limit| {
            let (mut search, mut waits) = (Learned::default(), Vec::new());
            while let Some(wait) = search.longer_wait(FaultKind::Kill, recovery, limit) {
                search.record(FaultKind::Kill, Reaction::NotWithin(wait));
                waits.push(wait.as_millis());
            }
            assert_eq!(search.usual_wait(FaultKind::Kill, recovery, limit, pace).as_secs(), 0);
            (search, waits)
        };
        assert_eq!(search_with(Duration::from_secs(6)).1, [5000]);
        assert_eq!(search_with(Duration::from_secs(12)).1, [5000, 12_000]);
        let (mut search, waits) = search_with(Duration::MAX);
        assert_eq!(waits, [5000, 12_500, 30_000]);
        assert_eq!(search.usual_wait(FaultKind::Pause, recovery, Duration::MAX, pace).as_secs(), 5);
        search.record(FaultKind::Pause, Reaction::After(Duration::from_secs(3)));
        assert_eq!(search.usual_wait(FaultKind::Kill, recovery, Duration::MAX, pace).as_secs(), 6);
    }
}

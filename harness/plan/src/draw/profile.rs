//! Profiles are the kinds of run in a sweep. Each has a weight that says how often it is chosen.
//!
//! A hash of the seed selects the profile. So every range of seeds, and every shard of a sweep, gets the same
//! share of each.

use rand::seq::IndexedRandom;
use rashomon_core::Seed;

use Feature::{
    DelayedMessages, Failover, HighLoad, LargeObjects, Liveness, LongRun, ManyNodes, OneNode, SmallLimits,
    StaleDuplicates, TwoNodes, UnevenClocks,
};

/// What a profile adds to a run, unless the plan asks for something that conflicts with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feature {
    /// Some messages arrive very late, while leaders, processes and members change.
    DelayedMessages,
    /// A duplicate is the copy of an older message of the same kind.
    StaleDuplicates,
    /// With delayed messages, each node also has its own clock rate.
    UnevenClocks,
    /// Queues, batches and buffers are small.
    SmallLimits,
    /// A liveness check follows the faults.
    Liveness,
    /// The run ends with a failover. So does a third of all other runs.
    Failover,
    /// The cluster has one node, which is a quorum by itself.
    OneNode,
    /// The cluster has two nodes, so a quorum needs all of them.
    TwoNodes,
    /// The cluster has two to eight more nodes than usual.
    ManyNodes,
    /// Faults last for minutes, and timers expire between two operations.
    LongRun,
    /// A key is used for thousands of operations.
    LargeObjects,
    /// Queues fill up, and there are many keys.
    HighLoad,
}

/// A kind of run.
#[derive(Debug)]
pub(crate) struct Profile {
    pub name: &'static str,
    weight: u32,
    features: &'static [Feature],
}

const PROFILES: &[Profile] = &[
    profile("swarm", 12, &[]),
    profile("one-node", 2, &[OneNode]),
    profile("two-nodes", 2, &[TwoNodes]),
    profile("delays", 4, &[DelayedMessages]),
    profile("delays-clocks", 4, &[DelayedMessages, UnevenClocks]),
    profile("delays-limits", 4, &[DelayedMessages, SmallLimits]),
    profile("stale", 4, &[DelayedMessages, StaleDuplicates]),
    profile("stale-clocks", 4, &[DelayedMessages, StaleDuplicates, UnevenClocks]),
    profile("stale-limits", 4, &[DelayedMessages, StaleDuplicates, SmallLimits]),
    profile("liveness", 1, &[Liveness]),
    profile("liveness-limits", 4, &[Liveness, SmallLimits]),
    profile("liveness-one-node", 1, &[Liveness, OneNode]),
    profile("liveness-two-nodes", 1, &[Liveness, TwoNodes]),
    profile("liveness-many-nodes", 1, &[Liveness, ManyNodes]),
    profile("failover", 1, &[Liveness, Failover, DelayedMessages, StaleDuplicates]),
    profile("failover-clocks", 2, &[Liveness, Failover, DelayedMessages, StaleDuplicates, UnevenClocks]),
    profile("failover-limits", 4, &[Liveness, Failover, DelayedMessages, StaleDuplicates, SmallLimits]),
    profile("failover-many-nodes", 1, &[Liveness, Failover, DelayedMessages, StaleDuplicates, ManyNodes]),
    profile("long-run", 2, &[LongRun]),
    profile("large-objects", 2, &[LargeObjects]),
    profile("high-load", 2, &[HighLoad]),
    profile("many-nodes", 2, &[ManyNodes]),
];

const fn profile(name: &'static str, weight: u32, features: &'static [Feature]) -> Profile {
    Profile { name, weight, features }
}

impl Profile {
    /// The profile that a seed selects.
    pub(crate) fn of(seed: u64) -> &'static Profile {
        let mut rng = Seed(seed).split("profile").rng();
        PROFILES.choose_weighted(&mut rng, |profile| profile.weight).expect("the weights are positive")
    }

    pub(crate) fn has(&self, feature: Feature) -> bool {
        self.features.contains(&feature)
    }

    /// The seeds below 10,000 that select the profile of this name.
    #[cfg(test)]
    pub(crate) fn seeds(name: &str) -> impl Iterator<Item = u64> {
        (0..10_000).filter(move |seed| Profile::of(*seed).name == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_shard_gets_its_share_of_each_profile() {
        let total: u32 = PROFILES.iter().map(|profile| profile.weight).sum();
        for shard in 0..8 {
            let drawn: Vec<_> = (shard..).step_by(8).take(100 * total as usize).map(Profile::of).collect();
            for Profile { name, weight, .. } in PROFILES {
                let count = drawn.iter().filter(|profile| profile.name == *name).count() as u32;
                assert!((60 * weight..140 * weight).contains(&count), "{name} in shard {shard}: {count}");
            }
        }
    }
}

//! Configurations: which group owns which shard.

use std::fmt;

use rand::RngExt;
use rashomon_core::Rng;
use rashomon_kit::kv::Hasher;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// The number of a group of servers, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Group(pub u8);

/// The group of the controllers, which owns no shard.
pub(super) const CONTROLLERS: Group = Group(0);

/// The number of a shard, from 0. Each key belongs to one shard.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shard(pub u8);

/// The number of a configuration, from 1. A group in epoch 0 has none.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

display_inner!(Group, Shard, Epoch);
debug_as_display!(Group, Shard, Epoch);

impl Epoch {
    /// The next epoch.
    #[must_use]
    pub fn next(self) -> Epoch {
        Epoch(self.0 + 1)
    }
}

/// Which group owns each shard in an epoch.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// Its number.
    pub epoch: Epoch,
    /// The owner of each shard.
    pub owners: Vec<Group>,
}

/// Printed as the epoch and a digit for each shard: `3: 1221`.
impl fmt::Debug for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.epoch, self.to_number())
    }
}

impl Configuration {
    /// Maximum numbers of groups and of shards. A configuration is stored as one `i64`, with a decimal digit
    /// for the owner of each shard.
    pub(super) const MAX: (usize, usize) = (9, 18);

    /// The first configuration, which assigns the shards to the groups round-robin.
    pub(super) fn first(shards: usize, groups: usize) -> Configuration {
        let owner = |shard| Group((shard % groups) as u8 + 1);
        Configuration { epoch: Epoch(1), owners: (0..shards).map(owner).collect() }
    }

    /// The next configuration, in which one to half of the shards move. A service in production would move
    /// those of busy groups.
    pub(super) fn rebalanced(&self, groups: usize, rng: &mut Rng) -> Configuration {
        let (mut owners, groups) = (self.owners.clone(), groups as u8);
        for _ in 0..rng.random_range(1..=owners.len().div_ceil(2)) {
            let shard = rng.random_range(0..owners.len());
            let further = rng.random_range(1..groups);
            owners[shard] = Group((owners[shard].0 - 1 + further) % groups + 1);
        }
        Configuration { epoch: self.epoch.next(), owners }
    }

    /// The shard of a key; none in epoch 0.
    pub(super) fn shard(&self, key: &str) -> Option<Shard> {
        let hash = Hasher::new("shard").text(key).finish().0;
        hash.checked_rem(self.owners.len() as u64).map(|shard| Shard(shard as u8))
    }

    /// Every shard with its owner.
    pub(super) fn owners(&self) -> impl Iterator<Item = (Shard, Group)> {
        (0..).map(Shard).zip(self.owners.iter().copied())
    }

    /// The owner of a shard.
    pub(super) fn owner(&self, shard: Shard) -> Option<Group> {
        self.owners.get(usize::from(shard.0)).copied()
    }

    /// All owners as one number with a digit for each shard, which fits into a register.
    pub(super) fn to_number(&self) -> i64 {
        self.owners.iter().fold(0, |number, owner| number * 10 + i64::from(owner.0))
    }

    /// Decodes a configuration from the result of `to_number`.
    pub(super) fn from_number(epoch: Epoch, number: i64) -> Configuration {
        let digits = number.to_string().into_bytes();
        Configuration { epoch, owners: digits.into_iter().map(|digit| Group(digit - b'0')).collect() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::Seed;

    use super::*;

    #[test]
    fn a_configuration_fits_into_a_register() {
        let (groups, shards) = Configuration::MAX;
        let mut configuration = Configuration::first(shards, groups);
        let mut rng = Seed(1).rng();
        for _ in 0..100 {
            let number = configuration.to_number();
            assert_eq!(Configuration::from_number(configuration.epoch, number), configuration);
            configuration = configuration.rebalanced(groups, &mut rng);
        }
    }

    #[test]
    fn shards_move_between_all_groups() {
        let mut configuration = Configuration::first(4, 3);
        assert_eq!(format!("{configuration:?}"), "1: 1231");
        let mut rng = Seed(1).rng();
        let mut moves = BTreeSet::new();
        for _ in 0..200 {
            let next = configuration.rebalanced(3, &mut rng);
            let pairs = configuration.owners.iter().zip(&next.owners).filter(|(from, to)| from != to);
            moves.extend(pairs.map(|(from, to)| (*from, *to)));
            configuration = next;
        }
        assert_eq!(moves.len(), 6);
        assert!(configuration.owners.iter().all(|owner| (1..=3).contains(&owner.0)));
    }
}

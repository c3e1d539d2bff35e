//! Divides work among machines, and finds the parts that did not come back.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use rashomon_core::{ParseError, SmallMap};
use serde::{Deserialize, Serialize};

use crate::Suite;

/// One of several parts of the same work, such as `2/4`. Each item belongs to exactly one shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Shard {
    /// The 1-based index.
    index: u64,
    /// Number of shards.
    of: u64,
}

impl Shard {
    /// All of the work.
    pub const WHOLE: Shard = Shard { index: 1, of: 1 };

    /// Returns `None` for [`Shard::WHOLE`], and otherwise this shard.
    pub fn part(self) -> Option<Shard> {
        (self != Shard::WHOLE).then_some(self)
    }

    /// The number of shards of the work.
    pub(super) fn total(self) -> u64 {
        self.of
    }

    /// The positions in `0..items` that belong to this shard.
    pub fn positions(self, items: u64) -> impl Iterator<Item = u64> + Send {
        (self.index - 1..items).step_by(usize::try_from(self.of).unwrap_or(usize::MAX))
    }

    /// The shard of the seeds of the system at this position in a suite. Each system begins with another
    /// shard, so that few seeds of many systems are also divided evenly.
    #[must_use]
    pub fn of_system(self, position: usize) -> Shard {
        let shift = position as u64 % self.of;
        let index = if self.index > shift { self.index - shift } else { self.of - (shift - self.index) };
        Shard { index, ..self }
    }

    /// Rounds a first seed down, so that shards with different first seeds still have no seed in common.
    pub fn align(self, seed: u64) -> u64 {
        seed - seed % self.of
    }

    /// Number of positions in `0..items` that belong to this shard.
    pub fn count(self, items: u64) -> u64 {
        items.saturating_sub(self.index - 1).div_ceil(self.of)
    }
}

impl FromStr for Shard {
    type Err = ParseError;

    fn from_str(text: &str) -> Result<Shard, ParseError> {
        let parts =
            text.split_once('/').and_then(|(index, of)| Some((index.parse().ok()?, of.parse().ok()?)));
        match parts {
            Some((index, of)) if (1..=of).contains(&index) => Ok(Shard { index, of }),
            Some(_) | None => {
                Err(ParseError(format!("`{text}` is not a shard such as 2/4, from 1/4 to 4/4")))
            }
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index, self.of)
    }
}

impl TryFrom<String> for Shard {
    type Error = ParseError;

    fn try_from(text: String) -> Result<Shard, ParseError> {
        text.parse()
    }
}

impl From<Shard> for String {
    fn from(shard: Shard) -> String {
        shard.to_string()
    }
}

/// Describes each shard that a job lacks. A shard of another job never stands in for it.
pub(super) fn missing_shards(suites: &[Suite]) -> Vec<String> {
    let mut jobs: SmallMap<_, (_, BTreeMap<u64, u64>)> = SmallMap::new();
    for Suite { shard, job, info, .. } in suites {
        if let Some(Shard { index, of }) = *shard {
            let key = (job, info.command_key(), &info.system_version, of);
            let (_, counts) = jobs.entry(key).or_insert((&info.command, BTreeMap::new()));
            *counts.entry(index).or_default() += 1;
        }
    }
    let mut missing = Vec::new();
    for ((job, .., of), (command, counts)) in jobs {
        // Without a name, a shard that is there twice shows that there were two jobs.
        let (expected, place) = match (job, counts.values().copied().max().unwrap_or(1)) {
            (Some(name), _) => (1, format!(" in the job {name}")),
            (None, 1) => (1, String::new()),
            (None, most) => (most, format!(" in at least one of {most} jobs")),
        };
        let command = command.as_ref().map_or_default(|command| format!(": {command}"));
        let indices = (1..=of).filter(|index| counts.get(index).is_none_or(|count| *count < expected));
        missing.extend(indices.map(|index| format!("shard {index}/{of} is missing{place}{command}")));
    }
    missing
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_do_each_item_once() {
        for (items, shards) in [(0, 3), (7, 3), (9, 3), (2, 5)] {
            let shard = |index| Shard { index, of: shards };
            let mut all: Vec<u64> = (1..=shards).flat_map(|index| shard(index).positions(items)).collect();
            all.sort_unstable();
            assert_eq!(all, (0..items).collect::<Vec<_>>());
            for index in 1..=shards {
                assert_eq!(shard(index).count(items), shard(index).positions(items).count() as u64);
            }
        }
        assert_eq!(
            [Shard::WHOLE, Shard { index: 2, of: 2 }].map(|one| one.count(u64::MAX)),
            [u64::MAX, u64::MAX / 2]
        );
        for wrong in ["0/4", "5/4", "1", "1/0", "a/b", "/"] {
            assert!(wrong.parse::<Shard>().unwrap_err().0.contains("is not a shard such as 2/4"), "{wrong}");
        }
    }
}

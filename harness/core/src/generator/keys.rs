//! The keys of a workload.
//!
//! Written values are unique per key, so a read identifies its write. A key retires after a limited number of
//! operations, or of `info` operations, which bounds what a checker must search.

use std::collections::BTreeMap;
use std::num::NonZeroU64;

use rand::RngExt;
use serde::{Deserialize, Serialize};

use crate::Rng;

/// Chooses the key of each op from a fixed number of active keys.
///
/// A key retires after a number of ops, or of ops with unknown outcome, and a new key replaces it. This
/// limits the work of checkers, whatever the faults do.
#[derive(Debug)]
pub struct Keys {
    active: Vec<Key>,
    max_ops: u64,
    max_infos: u64,
    /// Minimum name length. Shorter names are padded with leading zeros.
    length: usize,
    /// The number of the first key.
    first: u64,
    /// The position of each active key in `active`.
    positions: BTreeMap<String, usize>,
    /// Number of keys created so far.
    created: u64,
    /// All keys so far, in order. In long runs, only the latest keys and a sample of older keys.
    all: Vec<String>,
    /// Whether `all` contains keys that the user has typed in `rashomon shell`.
    has_adopted: bool,
}

/// A plan's overrides for the keys of its workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct KeySizes {
    /// The number of ops after which a key retires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ops: Option<NonZeroU64>,
    /// The number of digits in the name of a key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub length: Option<u16>,
}

/// Maximum number of keys that are remembered after they have retired.
const MAX_REMEMBERED: u64 = 2000;

#[derive(Debug)]
struct Key {
    name: String,
    ops: u64,
    infos: u64,
}

impl Keys {
    /// The default number of ops after which a key retires.
    pub const MAX_OPS: u64 = 200;
    /// The default number of ops with unknown outcome after which a key retires.
    pub const MAX_INFOS: u64 = 8;

    /// Creates `active` keys with the default limits.
    pub fn new(active: usize) -> Keys {
        Keys::with_limits(active, Keys::MAX_OPS, Keys::MAX_INFOS)
    }

    /// Creates `active` keys. Each retires after `max_ops` ops or `max_infos` ops with unknown outcome.
    pub fn with_limits(active: usize, max_ops: u64, max_infos: u64) -> Keys {
        assert!(active > 0 && max_ops > 0 && max_infos > 0, "the limits must be positive");
        Keys::of_length(active, max_ops, max_infos, 0, 0)
    }

    /// Resets the keys with new sizes.
    #[doc(hidden)]
    pub fn resize(&mut self, KeySizes { ops, length }: KeySizes) {
        let (max_ops, length) = (ops.map_or(self.max_ops, u64::from), length.map_or(0, usize::from));
        *self = Keys::of_length(self.active.len(), max_ops, self.max_infos, length, self.first);
    }

    /// Resets the keys, so that their numbers begin at `first`.
    #[doc(hidden)]
    pub fn start_at(&mut self, first: u64) {
        *self = Keys::of_length(self.active.len(), self.max_ops, self.max_infos, self.length, first);
    }

    /// The number of the first key.
    #[doc(hidden)]
    pub fn first(&self) -> u64 {
        self.first
    }

    fn of_length(active: usize, max_ops: u64, max_infos: u64, length: usize, first: u64) -> Keys {
        let (active_keys, positions, all) = (Vec::new(), BTreeMap::new(), Vec::new());
        let (created, has_adopted) = (0, false);
        let mut keys = Keys {
            active: active_keys,
            max_ops,
            max_infos,
            length,
            first,
            positions,
            created,
            all,
            has_adopted,
        };
        for position in 0..active {
            let key = keys.create(position);
            keys.active.push(key);
        }
        keys
    }

    fn create(&mut self, position: usize) -> Key {
        let name = format!("{:01$}", self.first + self.created, self.length);
        self.created += 1;
        self.positions.insert(name.clone(), position);
        if self.all.len() as u64 == MAX_REMEMBERED {
            // Keep an evenly spaced sample of the older keys.
            let latest = self.created - MAX_REMEMBERED / 2;
            let distance = (self.created / (MAX_REMEMBERED / 4)).next_power_of_two();
            let is_kept = |number: u64| number >= latest || number.is_multiple_of(distance);
            self.all.retain(|name| name.parse().is_ok_and(|number: u64| is_kept(number - self.first)));
        }
        self.all.push(name.clone());
        Key { name, ops: 0, infos: 0 }
    }

    fn retire(&mut self, position: usize) {
        self.positions.remove(&self.active[position].name);
        self.active[position] = self.create(position);
    }

    /// A random active key for one more op.
    pub fn draw(&mut self, rng: &mut Rng) -> String {
        let position = rng.random_range(0..self.active.len());
        if self.active[position].ops >= self.max_ops {
            self.retire(position);
        }
        let key = &mut self.active[position];
        key.ops += 1;
        key.name.clone()
    }

    /// Counts an op on `key` with unknown outcome.
    pub fn info(&mut self, key: &str) {
        let Some(position) = self.positions.get(key).copied() else { return };
        self.active[position].infos += 1;
        if self.active[position].infos >= self.max_infos {
            self.retire(position);
        }
    }

    /// Adds a key that the user has typed in `rashomon shell` to [`Keys::all`]. The first such key replaces
    /// the generated keys, which a shell session never uses.
    #[doc(hidden)]
    pub fn adopt(&mut self, key: &str) {
        if !std::mem::replace(&mut self.has_adopted, true) {
            self.all.clear();
        }
        if !self.all.iter().any(|known| known == key) {
            self.all.push(key.to_owned());
        }
    }

    /// Whether a key is still in use.
    pub fn is_active(&self, key: &str) -> bool {
        self.positions.contains_key(key)
    }

    /// Every key that was ever active, in order. After thousands of keys, these are the latest and a sample
    /// of the others, so that memory does not grow with the length of a run.
    pub fn all(&self) -> &[String] {
        &self.all
    }
}

//! The keys of a workload.
//!
//! Written values are unique per key, so a read identifies its write. A key retires after a limited number of
//! operations, or of `info` operations, which bounds what a checker must search.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::SliceRandom;

use super::{Choice, Mix, MixOption, WorkloadOption};
use crate::Rng;

/// Chooses the key of each op from a number of active keys.
///
/// A key retires after a number of ops, or of ops with unknown outcome, and a new key replaces it. This
/// limits the work of checkers, whatever the faults do.
#[derive(Debug)]
pub struct Keys {
    /// The current values of the workload's options.
    mix: Mix,
    /// The keys that have not retired. The mix says how many of them are in use.
    active: Vec<Key>,
    max_infos: u64,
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

/// Maximum number of keys that are remembered after they have retired. Only a fast system gets so many,
/// since each key has had at least some ten ops.
const MAX_REMEMBERED: u64 = 20_000;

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
        let mix = Mix::default().with(MixOption::Keys, active as u64).with(MixOption::KeyLifetime, max_ops);
        Keys::starting_at(0, mix, max_infos)
    }

    /// Creates the keys of a workload with these options, which include `keys` and `key-lifetime`.
    #[doc(hidden)]
    pub fn of(options: &[WorkloadOption]) -> Keys {
        Keys::starting_at(0, Mix::defaults(options), Keys::MAX_INFOS)
    }

    /// Lets each key retire after `max_infos` ops with unknown outcome.
    #[doc(hidden)]
    pub fn with_max_infos(self, max_infos: u64) -> Keys {
        Keys { max_infos, ..self }
    }

    /// Changes the values of some options. The keys that are no longer in use come back with a later mix.
    /// The length of names can change only before the first op.
    #[doc(hidden)]
    pub fn set_mix(&mut self, mix: Mix) {
        self.mix = mix.over(self.mix);
        if self.created == self.active.len() as u64 && self.active.iter().all(|key| key.ops == 0) {
            self.start_at(self.first);
        }
        self.fill();
    }

    /// The current value of an option, or 0 if the workload lacks it.
    #[doc(hidden)]
    pub fn option(&self, option: MixOption) -> u64 {
        self.mix.get(option).unwrap_or(0)
    }

    /// Decides whether the next op reads or writes.
    #[doc(hidden)]
    pub fn choose(&self, rng: &mut Rng) -> Choice {
        Choice::draw(self.option(MixOption::Reads), rng)
    }

    /// Resets the keys, so that their numbers begin at `first`.
    #[doc(hidden)]
    pub fn start_at(&mut self, first: u64) {
        *self = Keys::starting_at(first, self.mix, self.max_infos);
    }

    /// New keys with the same options. Ops that are drawn from them retire none of these keys.
    #[doc(hidden)]
    pub fn scratch(&self) -> Keys {
        Keys::starting_at(0, self.mix.with(MixOption::Keys, 1), self.max_infos)
    }

    /// The number of the first key.
    #[doc(hidden)]
    pub fn first(&self) -> u64 {
        self.first
    }

    fn starting_at(first: u64, mix: Mix, max_infos: u64) -> Keys {
        let mut keys = Keys {
            mix,
            active: Vec::new(),
            max_infos,
            first,
            positions: BTreeMap::new(),
            created: 0,
            all: Vec::new(),
            has_adopted: false,
        };
        keys.fill();
        keys
    }

    fn in_use(&self) -> usize {
        self.option(MixOption::Keys) as usize
    }

    /// Creates the keys that the mix needs.
    fn fill(&mut self) {
        for position in self.active.len()..self.in_use() {
            let key = self.create(position);
            self.active.push(key);
        }
    }

    fn create(&mut self, position: usize) -> Key {
        let name = self.spare();
        self.positions.insert(name.clone(), position);
        Key { name, ops: 0, infos: 0 }
    }

    /// A new key that is never drawn. It is among [`Keys::all`].
    #[doc(hidden)]
    pub fn spare(&mut self) -> String {
        let name = format!("{:01$}", self.first + self.created, self.option(MixOption::KeyLength) as usize);
        self.created += 1;
        if self.all.len() as u64 == MAX_REMEMBERED {
            // Keep an evenly spaced sample of the older keys.
            let latest = self.created - MAX_REMEMBERED / 2;
            let distance = (self.created / (MAX_REMEMBERED / 4)).next_power_of_two();
            let is_kept = |number: u64| number >= latest || number.is_multiple_of(distance);
            self.all.retain(|name| name.parse().is_ok_and(|number: u64| is_kept(number - self.first)));
        }
        self.all.push(name.clone());
        name
    }

    fn retire(&mut self, position: usize) {
        self.positions.remove(&self.active[position].name);
        self.active[position] = self.create(position);
    }

    /// A random active key for one more op.
    pub fn draw(&mut self, rng: &mut Rng) -> String {
        let skew = self.option(MixOption::Skew) as u32;
        let is_hot = skew > 0 && rng.random_ratio(skew, 100);
        let position = if is_hot { 0 } else { rng.random_range(0..self.in_use()) };
        self.take(position)
    }

    /// Up to `count` different keys in random order, each for one more op.
    #[doc(hidden)]
    pub fn draw_distinct(&mut self, count: usize, rng: &mut Rng) -> Vec<String> {
        let mut positions: Vec<usize> = (0..self.in_use()).collect();
        let (chosen, _) = positions.partial_shuffle(rng, count);
        chosen.iter().map(|position| self.take(*position)).collect()
    }

    fn take(&mut self, position: usize) -> String {
        if self.active[position].ops >= self.option(MixOption::KeyLifetime) {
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

    /// Every key that was ever active, in order. After very many keys, these are the latest and a sample
    /// of the others, so that memory does not grow with the length of a run.
    pub fn all(&self) -> &[String] {
        &self.all
    }
}

//! Chooses the calls to hold, and for how long.
//!
//! Holds come in *turns*, each for one kind of call. If all kinds were held at once, the thread that should
//! win a race would stand still too. A kind's share of the turns does not grow with its frequency, so each
//! call of a rare kind is more likely to be held. A turn ends with a *rest*, in which no hold begins.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::{Rng, SmallMap, Time};
use rashomon_process::control::Preemption;

const MAX_HOLD: Duration = Duration::from_millis(200);
/// The least mean time between two turns, in which a rare call can be noticed.
const TIME_BETWEEN: Duration = Duration::from_millis(40);
/// The least mean number of calls between two turns, so that a slow program still makes progress.
const CALLS_BETWEEN: f64 = 15.0;
/// No call is held for sure, since another thread may have to overtake it with the same call.
const MAX_CHANCE: f64 = 0.5;
/// The prefixes of the calls that use or change the name of a file.
const OF_NAMES: [&str; 6] = ["open", "rename", "link", "unlink", "mkdir", "rmdir"];
/// The calls that take or give up a lock or a mapping.
const OF_LOCKS: [&str; 3] = ["flock", "fcntl", "munmap"];
/// Both groups get this many times more turns, since their calls often follow a check that can get outdated.
const PREFERENCE: f64 = 8.0;

/// A kind of call that the program has made.
struct Kind {
    /// Its share of the turns, relative to other kinds.
    weight: f64,
    /// The number of its calls between turns.
    calls: f64,
}

impl Kind {
    fn new(name: &str, wanted: &[String]) -> Kind {
        let is_wanted = wanted.is_empty() || wanted.iter().any(|other| other == name);
        let weight = if is_of_names(name) || OF_LOCKS.contains(&name) { PREFERENCE } else { 1.0 };
        Kind { weight: if is_wanted { weight } else { 0.0 }, calls: 0.0 }
    }
}

pub(super) struct Choice {
    pub(super) preemption: Preemption,
    rng: Rng,
    /// The kind of call of the latest turn.
    turn: &'static str,
    /// The rest of the latest turn.
    pub(super) rest: Range<Time>,
    /// The total time between turns, up to the latest.
    watched: Duration,
    kinds: SmallMap<&'static str, Kind>,
}

impl Choice {
    pub(super) fn new(preemption: Preemption, now: Time) -> Choice {
        let rng = preemption.seed.rng();
        Choice { preemption, rng, turn: "", rest: now..now, watched: Duration::ZERO, kinds: SmallMap::new() }
    }

    /// How long to hold a thread before this call, if at all.
    pub(super) fn hold(&mut self, call: &'static str, now: Time) -> Option<Duration> {
        if now < self.rest.end {
            let joins = now < self.rest.start && call == self.turn && self.rng.random_bool(MAX_CHANCE);
            return joins.then(|| self.length());
        }
        let watched = self.watched + now.since(self.rest.end);
        let chance = self.count(call, watched);
        self.rng.random_bool(chance).then(|| {
            self.turn = call;
            let length = self.length();
            self.watched = watched;
            self.rest = now + length / 2..now + length * 5 / 4;
            length
        })
    }

    /// Counts a call, and returns the probability that it begins a turn.
    fn count(&mut self, call: &'static str, watched: Duration) -> f64 {
        let own = self.kinds.entry(call).or_insert_with(|| Kind::new(call, &self.preemption.calls));
        own.calls += 1.0;
        let Kind { weight, calls: count } = *own;
        let weights = self.kinds.values().map(|kind| kind.weight).sum::<f64>().max(1.0);
        let calls: f64 = self.kinds.values().map(|kind| kind.calls).sum();
        let turns = watched.div_duration_f64(TIME_BETWEEN).min(calls / CALLS_BETWEEN);
        (turns * weight / weights / count).min(MAX_CHANCE)
    }

    /// Most holds are short, since some races allow only one request to overtake the thread. But files are
    /// often removed or replaced in the background, which takes longer.
    fn length(&mut self) -> Duration {
        if is_of_names(self.turn) && self.rng.random_ratio(3, 4) {
            return MAX_HOLD;
        }
        MAX_HOLD.mul_f64(self.rng.random_range(0.05..1.0_f64).powi(2))
    }
}

fn is_of_names(call: &str) -> bool {
    OF_NAMES.iter().any(|prefix| call.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use rashomon_core::{FaultId, NodeId, Seed};

    use super::*;

    /// The share of the calls of `read` and of the much rarer `fsync` that are held in one thread.
    fn shares(calls: &[&str]) -> [f64; 2] {
        let calls = calls.iter().map(ToString::to_string).collect();
        let mut now = Time::ZERO;
        let mut choice =
            Choice::new(Preemption { fault: FaultId(0), node: NodeId(1), seed: Seed(1), calls }, now);
        let mut held = [0.0; 2];
        for number in 0..100_000 {
            let kind = usize::from(number % 100 == 0);
            now = now + Duration::from_millis(1);
            if let Some(length) = choice.hold(["read", "fsync"][kind], now) {
                assert!(length <= MAX_HOLD);
                held[kind] += 1.0;
                now = now + length;
            }
        }
        [held[0] / 99_000.0, held[1] / 1000.0]
    }

    #[test]
    fn rare_calls_are_preferred() {
        let [frequent, rare] = shares(&[]);
        assert!(frequent > 0.0 && rare > 20.0 * frequent, "{frequent} {rare}");
    }

    #[test]
    fn only_the_named_calls_are_held_and_no_less_often() {
        let [other, named] = shares(&["fsync"]);
        assert!(other <= 0.0 && named >= shares(&[])[1], "{other} {named}");
    }
}

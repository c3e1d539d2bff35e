//! Whether the coordinator hands out epochs, generations, logs and offsets in one order.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;

use super::{Log, add};
use crate::anomalies::{Anomalies, completed};
use crate::sort::OrderBy;

/// A successful `subscribe`.
#[derive(Debug)]
pub(super) struct Subscription<'h> {
    pub(super) generation: u64,
    /// The logs of the member, each with the next offset to process.
    pub(super) offsets: BTreeMap<&'h str, u64>,
    pub(super) pair: Pair<'h>,
}

/// The running maximum of a number that operations return, such as an epoch, in the order of their
/// completion.
pub(super) struct Highest<'h>(Vec<(u64, Pair<'h>)>);

impl<'h> Highest<'h> {
    pub(super) fn of(numbers: impl Iterator<Item = (u64, Pair<'h>)>) -> Highest<'h> {
        let (mut numbers, mut highest): (Vec<_>, _) = (numbers.collect(), None);
        numbers.order_by(|(_, pair)| completed(pair));
        numbers.retain(|(number, _)| {
            let before = highest;
            highest = before.max(Some(*number));
            highest > before
        });
        Highest(numbers)
    }

    /// The highest number of an operation that ended before this one began.
    pub(super) fn before(&self, pair: &Pair<'_>) -> Option<(u64, Pair<'h>)> {
        self.0[..self.0.partition_point(|(_, other)| completed(other) < pair.invoke.index)].last().copied()
    }
}

/// Checks that each process of a producer gets a unique epoch, higher than the epochs of earlier processes.
pub(super) fn check_epochs(name: &str, epochs: &[(u64, Pair<'_>)], anomalies: &mut Anomalies) {
    let (highest, mut given) = (Highest::of(epochs.iter().copied()), BTreeMap::new());
    for (epoch, pair) in epochs {
        let same = given.insert(*epoch, *pair).map(|other| (*epoch, other));
        if let Some((before, other)) = same.or(highest.before(pair).filter(|(before, _)| before > epoch)) {
            anomalies.report("wrong-epoch", [other, *pair], || {
                format!("a new process of {name} got the epoch {epoch}, but another one had got {before}")
            });
        }
    }
}

/// Checks that generations only increase, that commits use the latest generation, and that a log has one
/// member per generation.
pub(super) fn check_generations(
    subscriptions: &[Subscription<'_>],
    commits: &[(u64, Pair<'_>)],
    anomalies: &mut Anomalies,
) {
    let joined = subscriptions.iter().map(|member| (member.generation, member.pair));
    let highest = Highest::of(joined.clone());
    for (generation, pair) in joined.chain(commits.iter().copied()) {
        if let Some((later, other)) = highest.before(&pair).filter(|(later, _)| *later > generation) {
            anomalies.report("stale-generation", [other, pair], || {
                format!(
                    "a {} succeeded in generation {generation}, after generation {later} had begun",
                    pair.invoke.f
                )
            });
        }
    }
    let mut owners = BTreeMap::new();
    for Subscription { generation, offsets, pair } in subscriptions {
        for log in offsets.keys() {
            let owner = *owners.entry((generation, log)).or_insert(*pair);
            if owner.invoke.process != pair.invoke.process {
                add(anomalies, "shared-log", log, [owner, *pair], |[one, two]| {
                    format!("two members got {log} in generation {generation} (ops {one} and {two})")
                });
            }
        }
    }
}

impl Log<'_> {
    /// Checks that a member resumes right after some commit, and never before the end of an acknowledged
    /// commit.
    pub(super) fn check_starts(
        &self,
        name: &str,
        subscriptions: &[Subscription<'_>],
        anomalies: &mut Anomalies,
    ) {
        let certain = self.commits.iter().filter(|commit| commit.is_certain());
        let highest = Highest::of(certain.map(|commit| (commit.last, commit.pair)));
        let mut first_commits: BTreeMap<u64, u64> = BTreeMap::new();
        for commit in &self.commits {
            let first = first_commits.entry(commit.last).or_insert(u64::MAX);
            *first = commit.pair.invoke.index.min(*first);
        }
        for Subscription { offsets, pair, .. } in subscriptions {
            let Some(next) = offsets.get(name).copied() else { continue };
            let is_committed = |last| first_commits.get(&last).is_some_and(|first| *first < completed(pair));
            if let Some((last, commit)) = highest.before(pair).filter(|(last, _)| *last >= next) {
                add(anomalies, "wrong-offset", name, [commit, *pair], |[commit, op]| {
                    format!(
                        "op {op} lets a member continue at the offset {next} of {name}, but op {commit} had committed {last}"
                    )
                });
            } else if !next.checked_sub(1).is_none_or(is_committed) {
                add(anomalies, "wrong-offset", name, [*pair; 2], |[op, _]| {
                    format!(
                        "op {op} lets a member continue at the offset {next} of {name}, but no commit ends before it"
                    )
                });
            }
        }
    }
}

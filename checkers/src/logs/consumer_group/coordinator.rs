//! Whether the coordinator hands out epochs, generations, logs and offsets in one order.

use std::collections::BTreeMap;

use rashomon_core::Process;

use super::{Log, add};
use crate::findings::{Cited, Findings};
use crate::sort::OrderBy;

/// A successful `subscribe`.
#[derive(Debug)]
pub(super) struct Subscription {
    pub(super) generation: u64,
    /// The logs of the member, each with the next offset to process.
    pub(super) offsets: BTreeMap<String, u64>,
    pub(super) process: Process,
    pub(super) op: Cited,
}

/// The running maximum of a number that operations return, such as an epoch, in the order of their
/// completion.
pub(super) struct Highest(Vec<(u64, Cited)>);

impl Highest {
    pub(super) fn of(numbers: impl Iterator<Item = (u64, Cited)>) -> Highest {
        let (mut numbers, mut highest): (Vec<_>, _) = (numbers.collect(), None);
        numbers.order_by(|(_, op)| op.completed());
        numbers.retain(|(number, _)| {
            let before = highest;
            highest = before.max(Some(*number));
            highest > before
        });
        Highest(numbers)
    }

    /// The highest number of an operation that ended before this one began.
    pub(super) fn before(&self, op: Cited) -> Option<(u64, Cited)> {
        self.0[..self.0.partition_point(|(_, other)| other.completed() < op.index())].last().copied()
    }
}

/// Checks that each process of a producer gets a unique epoch, higher than the epochs of earlier processes.
pub(super) fn check_epochs(name: &str, epochs: &[(u64, Cited)], findings: &mut Findings) {
    let (highest, mut given) = (Highest::of(epochs.iter().copied()), BTreeMap::new());
    for (epoch, op) in epochs {
        let same = given.insert(*epoch, *op).map(|other| (*epoch, other));
        if let Some((before, other)) = same.or(highest.before(*op).filter(|(before, _)| before > epoch)) {
            findings.cite("wrong-epoch", [other, *op], || {
                format!("a new process of {name} got the epoch {epoch}, but another one had got {before}")
            });
        }
    }
}

/// Checks that generations only increase, that commits use the latest generation, and that a log has one
/// member per generation.
pub(super) fn check_generations(
    subscriptions: &[Subscription],
    commits: &[(u64, Cited)],
    findings: &mut Findings,
) {
    let joined = subscriptions.iter().map(|member| (member.generation, member.op));
    let highest = Highest::of(joined.clone());
    let joined = joined.map(|(generation, op)| ("subscribe", generation, op));
    for (f, generation, op) in
        joined.chain(commits.iter().map(|(generation, op)| ("commit", *generation, *op)))
    {
        if let Some((later, other)) = highest.before(op).filter(|(later, _)| *later > generation) {
            findings.cite("stale-generation", [other, op], || {
                format!("a {f} succeeded in generation {generation}, after generation {later} had begun")
            });
        }
    }
    let mut owners = BTreeMap::new();
    for Subscription { generation, offsets, process, op } in subscriptions {
        for log in offsets.keys() {
            let (member, owner) = *owners.entry((generation, log)).or_insert((process, *op));
            if member != process {
                add(findings, "shared-log", log, [owner, *op], |[one, two]| {
                    format!("two members got {log} in generation {generation} (ops {one} and {two})")
                });
            }
        }
    }
}

impl Log {
    /// Checks that a member resumes right after some commit, and never before the end of an acknowledged
    /// commit.
    pub(super) fn check_starts(&self, name: &str, subscriptions: &[Subscription], findings: &mut Findings) {
        let certain = self.commits.iter().filter(|commit| commit.is_certain());
        let highest = Highest::of(certain.map(|commit| (commit.last, commit.op)));
        let mut first_commits: BTreeMap<u64, u64> = BTreeMap::new();
        for commit in &self.commits {
            let first = first_commits.entry(commit.last).or_insert(u64::MAX);
            *first = commit.op.index().min(*first);
        }
        for Subscription { offsets, op, .. } in subscriptions {
            let Some(next) = offsets.get(name).copied() else { continue };
            let is_committed = |last| first_commits.get(&last).is_some_and(|first| *first < op.completed());
            if let Some((last, commit)) = highest.before(*op).filter(|(last, _)| *last >= next) {
                add(findings, "wrong-offset", name, [commit, *op], |[commit, member]| {
                    format!(
                        "op {member} lets a member continue at the offset {next} of {name}, but op {commit} had committed {last}"
                    )
                });
            } else if !next.checked_sub(1).is_none_or(is_committed) {
                add(findings, "wrong-offset", name, [*op; 2], |[member, _]| {
                    format!(
                        "op {member} lets a member continue at the offset {next} of {name}, but no commit ends before it"
                    )
                });
            }
        }
    }
}

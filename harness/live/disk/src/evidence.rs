//! What a crash did to the last file operations.

use std::collections::VecDeque;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::model::{Outcome, Tick};

/// The number of operations that are remembered.
const MAX_REMEMBERED: usize = 4096;
/// A crash report lists this many of the last operations, and at most as many earlier torn or lost
/// operations.
const LISTED: usize = 40;

/// The effect of a kill or a power failure on a disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Crash {
    /// The last operations, oldest first. Some earlier operations that were torn or lost precede them.
    pub operations: Vec<Operation>,
    /// The number of operations since the previous crash that are not listed.
    pub omitted: u64,
    /// The size of the lost writes. Every other lost operation counts as one block.
    pub lost_bytes: u64,
}

impl Crash {
    /// Adds the effect of the same crash on another disk.
    pub fn add(&mut self, other: Crash) {
        self.operations.extend(other.operations);
        self.omitted += other.omitted;
        self.lost_bytes += other.lost_bytes;
    }
}

/// An operation that changes or syncs files.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The name of the system call, such as `write` or `rename`.
    pub call: String,
    /// The path below the root of the disk, which is `.`.
    pub path: String,
    /// The other arguments, such as `512 bytes at 4096` or `to snapshot`. May be empty.
    pub detail: String,
    /// What the crash did to the operation.
    pub fate: Fate,
}

/// What a crash did to an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// The operation was already durable, or is itself a sync.
    Synced,
    /// It was not synced, and survived.
    Kept,
    /// It was not synced, and a part of it survived.
    Torn,
    /// It was not synced, and nothing of it survived.
    Lost,
    /// It never took effect: the kill came first, or it is a sync that failed.
    Interrupted,
}

/// The latest operations, each with its changes in the model.
#[derive(Default)]
pub(crate) struct Trace {
    operations: VecDeque<(Operation, Range<Tick>)>,
    count: u64,
}

impl Trace {
    pub(crate) fn record(&mut self, operation: Operation, changes: Range<Tick>) {
        if self.operations.len() == MAX_REMEMBERED {
            self.operations.pop_front();
        }
        self.operations.push_back((operation, changes));
        self.count += 1;
    }

    /// Marks every operation as lost that made one of the changes in `ticks`. `ticks` must be sorted.
    pub(crate) fn lose(&mut self, ticks: &[Tick]) {
        for (operation, changes) in &mut self.operations {
            let first = ticks.get(ticks.partition_point(|tick| *tick < changes.start));
            if first.is_some_and(|tick| changes.contains(tick)) {
                operation.fate = Fate::Lost;
            }
        }
    }

    /// Builds the report of a crash. Operations before `written_back` are left out, since the model no longer
    /// knows whether they were synced.
    pub(crate) fn crash(&mut self, outcome: &Outcome, written_back: Tick, power_fails: bool) -> Crash {
        self.operations.retain(|(_, changes)| changes.start >= written_back);
        for (operation, changes) in &mut self.operations {
            let has = |is_kept| outcome.is_kept.range(changes.clone()).any(|(_, kept)| *kept == is_kept);
            operation.fate = match (has(true), has(false)) {
                _ if operation.fate != Fate::Kept => operation.fate,
                (false, false) => Fate::Synced,
                (true, false) => Fate::Kept,
                (true, true) => Fate::Torn,
                (false, true) => Fate::Lost,
            };
        }
        let all = || self.operations.iter().map(|(operation, _)| operation);
        let earlier = self.operations.len().saturating_sub(LISTED);
        let damaged =
            all().take(earlier).filter(|operation| matches!(operation.fate, Fate::Torn | Fate::Lost));
        let operations: Vec<Operation> = damaged.take(LISTED).chain(all().skip(earlier)).cloned().collect();
        let omitted = self.count - operations.len() as u64;
        // Unsynced operations stay in the trace after a kill, since a later power failure can still lose
        // them.
        self.operations
            .retain(|(operation, _)| !power_fails && matches!(operation.fate, Fate::Kept | Fate::Lost));
        self.count = self.operations.len() as u64;
        Crash { operations, omitted, lost_bytes: outcome.lost_bytes }
    }
}

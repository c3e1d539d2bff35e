//! Finds the operations that an anomaly needs besides those that it cites.
//!
//! Some operations *prove* an anomaly if the checker, given only them, reports it in the same words. The same
//! name is not enough: any read of a counter is too high without the adds before it.

use std::cell::Cell;
use std::collections::BTreeSet;

use rashomon_core::{Anomaly, History, Kind, Labels, Op, Process};

use super::citations::relabelled;
use super::{Recheck, add_context};
use crate::Budget;
use crate::registry::find;

/// Maximum number of operations that are added to those of an anomaly.
const MAX_CONTEXT: usize = 6;
/// An anomaly with more events is never shown in full, and says so.
const MAX_CITED: usize = 200;
/// How many events may be checked again for one verdict. A count gives the same result on every machine.
const MAX_EVENTS: usize = 300_000;
/// How often each of those checks may ask whether its time is over.
const MAX_POLLS: u32 = 2000;
/// The memory of each, in bytes.
const MAX_BYTES: usize = 256 << 20;

pub(super) struct Search<'a> {
    history: &'a History,
    recheck: Recheck<'a>,
    /// Whether only the key of an anomaly matters to the checker.
    is_by_key: bool,
    /// The checker's word for a key.
    noun: &'static str,
    events_left: usize,
}

impl<'a> Search<'a> {
    pub(super) fn new(checker: &str, history: &'a History, recheck: Recheck<'a>) -> Search<'a> {
        let entry = find(checker);
        Search {
            history,
            recheck,
            is_by_key: entry.is_some_and(|entry| entry.is_by_key),
            noun: entry.and_then(|entry| entry.noun).unwrap_or("key"),
            events_left: MAX_EVENTS,
        }
    }

    /// Adds `context` or `needs` to an anomaly, unless its operations prove it.
    pub(super) fn add_support(&mut self, anomaly: &mut Anomaly) {
        // The checkers of linearizability reduce their own proofs.
        let is_final =
            anomaly.details.contains_key("minimal") || !(1..=MAX_CITED).contains(&anomaly.events.len());
        if is_final || self.proves(anomaly, &[]) {
            return;
        }
        let key = anomaly.key.as_ref().filter(|_| self.is_by_key);
        let place = key.map_or("in the history".to_owned(), |_| format!("on this {}", self.noun));
        let may_matter = |op: &&Op| match op.process {
            Process::Nemesis => true,
            Process::Client(_) => {
                op.kind == Kind::Invoke && key.is_none_or(|key| op.key.as_ref() == Some(key))
            }
        };
        let others = self.history.ops().iter().filter(may_matter);
        let mut others: Vec<&Op> = others.filter(|op| !anomaly.events.contains(&op.index)).collect();
        if !self.proves(anomaly, &others) {
            anomaly.details.insert("needs".to_owned(), format!("the other operations {place}").into());
            return;
        }
        for name in names(&others) {
            let without: Vec<&Op> = others.iter().copied().filter(|op| name_of(op) != name).collect();
            if self.proves(anomaly, &without) {
                others = without;
            }
        }
        if let Some(few) = self.a_few(anomaly, &others) {
            return add_context(anomaly, few.iter().map(|op| op.index));
        }
        let kinds: Vec<String> = names(&others).into_iter().collect();
        anomaly.details.insert("needs".to_owned(), format!("more {} {place}", kinds.join(" and ")).into());
    }

    /// At most [`MAX_CONTEXT`] of these operations, which together prove the anomaly, that prove it too.
    fn a_few<'o>(&mut self, anomaly: &Anomaly, mut others: &[&'o Op]) -> Option<Vec<&'o Op>> {
        let mut needed = Vec::new();
        while needed.len() < MAX_CONTEXT {
            // The last operation of the shortest prefix that is enough is needed.
            let (mut too_short, mut enough) = (0, others.len());
            while enough - too_short > 1 {
                let middle = too_short.midpoint(enough);
                let is_enough = self.proves(anomaly, &[&others[..middle], &needed].concat());
                *(if is_enough { &mut enough } else { &mut too_short }) = middle;
            }
            let (last, earlier) = others[..enough].split_last()?;
            needed.insert(0, *last);
            others = earlier;
            if self.proves(anomaly, &needed) {
                return Some(needed);
            }
        }
        None
    }

    /// Whether the operations of an anomaly prove it together with these. False if that takes too long.
    fn proves(&mut self, anomaly: &Anomaly, more: &[&Op]) -> bool {
        // The few operations of the anomaly itself are always checked.
        let Some(left) = self.events_left.checked_sub(2 * more.len()) else { return false };
        self.events_left = left;
        let cited = anomaly.events.iter().filter_map(|index| self.history.op(*index));
        let both = cited.chain(more.iter().copied()).flat_map(|op| [Some(op), self.history.partner_of(op)]);
        let mut ops: Vec<&Op> = both.flatten().collect();
        ops.sort_unstable_by_key(|op| op.index);
        ops.dedup_by_key(|op| op.index);
        let labels: Labels = ops.iter().map(|op| op.index).collect();
        let Ok(part) = History::new(ops.into_iter().cloned().collect()) else { return false };
        let polls = Cell::new(0);
        let expired = || polls.replace(polls.get() + 1) > MAX_POLLS;
        let found = (self.recheck)(part, &Budget::new(MAX_BYTES, &expired)).anomalies;
        // A hint may follow the checker's own words.
        let is_same = |other: &Anomaly| {
            let words = relabelled(&other.because, &labels);
            anomaly.because.strip_prefix(&words).is_some_and(|hint| hint.is_empty() || hint.starts_with("; "))
        };
        found.iter().any(|other| other.name == anomaly.name && is_same(other))
    }
}

/// What a reader calls the operations of the same kind.
fn name_of(op: &Op) -> String {
    match op.process {
        Process::Nemesis => "faults".to_owned(),
        Process::Client(_) => format!("`{}` operations", op.f),
    }
}

fn names(ops: &[&Op]) -> BTreeSet<String> {
    ops.iter().map(|op| name_of(op)).collect()
}

//! The rows of the timeline.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{History, OrderBy, Process};
use serde::{Serialize, Serializer};

/// Maximum number of rows drawn.
const MAX: usize = 64;

/// A row: one client thread. If an operation ends with an unknown outcome, the thread continues as a new
/// process.
#[derive(Debug, Serialize)]
pub(crate) struct Row {
    /// The first process of the thread.
    #[serde(serialize_with = "serialize_exact")]
    first: u64,
    /// Number of processes of the thread.
    processes: u64,
    /// The node that received most of the thread's operations, if there is one.
    node: Option<String>,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
fn serialize_exact<S: Serializer>(number: &u64, serializer: S) -> Result<S::Ok, S::Error> {
    super::exact(*number).serialize(serializer)
}

/// The rows, and the row of each process.
#[derive(Debug)]
pub(crate) struct Rows {
    pub(crate) drawn: Vec<Row>,
    of: BTreeMap<u64, usize>,
    /// Number of rows that are not drawn.
    pub(crate) hidden: u64,
}

impl Rows {
    /// The row of a process; `None` if it is not drawn.
    pub(crate) fn of(&self, process: Process) -> Option<usize> {
        match process {
            Process::Client(number) => self.of.get(&number).copied(),
            Process::Nemesis => None,
        }
    }
}

/// The history indices of the first and the last event of a process.
type Range = (u64, u64);

/// Assigns processes to rows: by thread if the number of threads is known, otherwise to any free row. The
/// rows of the operations in `core` are always drawn.
pub(crate) fn assign<'a>(
    history: &History,
    threads: Option<u64>,
    core: impl IntoIterator<Item = &'a u64>,
) -> Rows {
    let mut ranges: BTreeMap<u64, Range> = BTreeMap::new();
    let mut nodes: BTreeMap<u64, BTreeMap<&str, u64>> = BTreeMap::new();
    for op in history.ops() {
        let Process::Client(number) = op.process else { continue };
        ranges.entry(number).or_insert((op.index, op.index)).1 = op.index;
        if let Some(node) = op.node.as_deref() {
            let of_process = nodes.entry(number).or_default();
            // A hostile file may name a new node with every operation.
            if of_process.len() < 64 || of_process.contains_key(node) {
                *of_process.entry(node).or_default() += 1;
            }
        }
    }
    let by_thread = threads.and_then(|threads| by_thread(&ranges, threads));
    let of = by_thread.unwrap_or_else(|| by_free_row(&ranges));

    let wanted: BTreeSet<usize> = core
        .into_iter()
        .filter_map(|index| history.op(*index))
        .filter_map(|op| match op.process {
            Process::Client(number) => of.get(&number).copied(),
            Process::Nemesis => None,
        })
        .collect();
    let all: BTreeSet<usize> = of.values().copied().collect();
    let others = all.difference(&wanted).copied();
    let kept: BTreeSet<usize> = wanted.iter().copied().chain(others).take(MAX).collect();
    let numbers: BTreeMap<usize, usize> =
        kept.iter().enumerate().map(|(number, row)| (*row, number)).collect();

    let of: BTreeMap<u64, usize> = of
        .into_iter()
        .filter_map(|(process, row)| numbers.get(&row).map(|number| (process, *number)))
        .collect();
    let mut rows: Vec<Row> = kept.iter().map(|_| Row { first: u64::MAX, processes: 0, node: None }).collect();
    let mut tallies: Vec<BTreeMap<&str, u64>> = vec![BTreeMap::new(); rows.len()];
    for (process, number) in &of {
        let row = &mut rows[*number];
        row.first = row.first.min(*process);
        row.processes += 1;
        for (node, count) in nodes.get(process).into_iter().flatten() {
            *tallies[*number].entry(node).or_default() += count;
        }
    }
    for (row, tally) in rows.iter_mut().zip(tallies) {
        let total: u64 = tally.values().sum();
        let most = tally.into_iter().max_by_key(|(_, count)| *count);
        row.node = most
            .filter(|(_, count)| count * 10 >= total * 6)
            .map(|(node, _)| rashomon_results::describe::clean(node, 12));
    }
    Rows { drawn: rows, of, hidden: (all.len() - kept.len()) as u64 }
}

/// Assigns each process to the row of its client thread, which is the process number modulo `threads`.
/// Returns `None` if two processes of one thread overlap, which shows that `threads` is wrong.
fn by_thread(ranges: &BTreeMap<u64, Range>, threads: u64) -> Option<BTreeMap<u64, usize>> {
    let mut last: BTreeMap<u64, u64> = BTreeMap::new();
    let mut of = BTreeMap::new();
    for (process, (start, end)) in ranges {
        let thread = process % threads;
        if last.insert(thread, *end).is_some_and(|before| before > *start) {
            return None;
        }
        of.insert(*process, thread as usize);
    }
    Some(of)
}

/// Each process gets the first row that is free at its start.
fn by_free_row(ranges: &BTreeMap<u64, Range>) -> BTreeMap<u64, usize> {
    let mut order: Vec<(&u64, &Range)> = ranges.iter().collect();
    order.order_by_key(|(_, range)| range.0);
    let mut free_at: BTreeSet<(u64, usize)> = BTreeSet::new();
    let mut rows = 0;
    let mut of = BTreeMap::new();
    for (process, (start, end)) in order {
        let row = match free_at.first().copied() {
            Some((before, row)) if before < *start => {
                free_at.pop_first();
                row
            }
            _ => {
                rows += 1;
                rows - 1
            }
        };
        free_at.insert((*end, row));
        of.insert(*process, row);
    }
    of
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_processes_of_a_thread_share_a_row() {
        let ranges = BTreeMap::from([(0, (0, 9)), (1, (1, 30)), (2, (10, 40))]);
        assert_eq!(by_thread(&ranges, 2), Some(BTreeMap::from([(0, 0), (1, 1), (2, 0)])));
        assert_eq!(by_free_row(&ranges), BTreeMap::from([(0, 0), (1, 1), (2, 0)]));
    }

    #[test]
    fn a_wrong_number_of_threads_is_detected() {
        let ranges = BTreeMap::from([(0, (0, 20)), (1, (1, 30))]);
        assert_eq!(by_thread(&ranges, 1), None);
    }
}

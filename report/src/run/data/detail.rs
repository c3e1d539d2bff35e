//! Chooses the operations that the page lists one by one, and counts the others.

use std::collections::BTreeMap;

use rashomon_core::{History, Op, Time, Value};
use rashomon_results::describe;
use serde::Serialize;

use super::exact;
use super::operations::{Operation, Operations, Outcome, bucket_width};
use super::rows::Rows;

/// Maximum number of operations listed.
pub(crate) const MAX: usize = 10_000;

/// Maximum total text size of the listed operations, in bytes. Untrusted values can be long.
const MAX_TEXT: usize = 700 << 10;

/// Maximum length of a field, in characters.
pub(crate) const LONGEST_TEXT: usize = 90;

/// How many operations near an anomaly are listed in preference to others.
const NEAR: usize = 1_500;
/// How many operations with an unknown outcome are listed in preference to others.
const OPEN: usize = 1_000;

/// Maximum number of searchable keys per transaction.
const MAX_KEYS: usize = 16;

/// The position of an anomaly.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark<'a> {
    pub(crate) ops: &'a [u64],
    pub(crate) key: Option<&'a str>,
    pub(crate) from: Time,
    pub(crate) to: Time,
}

/// The listed operations as columns. A string is an index into `strings`.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Detail {
    strings: Vec<String>,
    index: Vec<u64>,
    /// The index of the completion; -1 for none.
    completion: Vec<i64>,
    row: Vec<usize>,
    process: Vec<Value>,
    from: Vec<u64>,
    /// The duration; -1 if the history ends first.
    took: Vec<i64>,
    outcome: Vec<u8>,
    action: Vec<usize>,
    result: Vec<usize>,
    key: Vec<Keys>,
    node: Vec<usize>,
}

/// The key of an operation, or the keys of a transaction.
#[derive(Clone, Debug, Serialize)]
#[serde(untagged)]
enum Keys {
    One(usize),
    Several(Vec<usize>),
}

/// Counts the operations that are not listed individually, by timeline row and time bucket.
#[derive(Debug, Serialize)]
pub(crate) struct Bins {
    /// The width of a time bucket in microseconds.
    width: u64,
    /// For each row, four numbers for each bucket that is not empty: its number, ok, fail and info.
    rows: Vec<Vec<u64>>,
}

/// How many operations the timeline shows.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub(crate) struct Shown {
    /// Operations that are listed one by one.
    pub(crate) listed: u64,
    /// Operations that are only counted: ok, fail and info.
    pub(crate) counted: [u64; 3],
    /// Operations on rows that are not drawn.
    pub(crate) undrawn: u64,
    /// Number of rows that are not drawn.
    pub(crate) rows: u64,
}

pub(crate) fn choose(
    history: &History,
    operations: &Operations,
    rows: &Rows,
    marks: &[Mark<'_>],
    edges: &[Time],
    end: Time,
) -> (Detail, Bins, Shown) {
    let order = by_interest(history, operations, marks, edges, end);
    let mut strings = Strings::default();
    let mut listed: Vec<(usize, TextIds)> = Vec::new();
    let mut is_listed = vec![false; operations.0.len()];
    for number in order {
        if listed.len() == MAX || strings.bytes > MAX_TEXT {
            break;
        }
        let invoke = operations.0[number].invocation(history);
        if rows.of(invoke.process).is_some() {
            is_listed[number] = true;
            listed.push((number, strings.add(history, &operations.0[number])));
        }
    }
    listed.sort_unstable_by_key(|(number, _)| *number);

    let mut detail = Detail::default();
    let mut shown = Shown { listed: listed.len() as u64, rows: rows.hidden, ..Shown::default() };
    for (number, strings) in listed {
        let operation = &operations.0[number];
        let invoke = operation.invocation(history);
        detail.index.push(operation.invoke);
        detail.completion.push(operation.completion.map_or(-1, |index| index as i64));
        detail.row.push(rows.of(invoke.process).unwrap_or_default());
        detail.process.push(match invoke.process {
            rashomon_core::Process::Client(number) => exact(number),
            rashomon_core::Process::Nemesis => exact(0),
        });
        detail.from.push(operation.from / 1000);
        detail.took.push(operation.to.map_or(-1, |to| (to - operation.from).div_ceil(1000) as i64));
        detail.outcome.push(operation.outcome as u8);
        detail.action.push(strings.action);
        detail.result.push(strings.result);
        detail.key.push(strings.key);
        detail.node.push(strings.node);
    }
    detail.strings = strings.all;

    let width = bucket_width(end, operations.0.len(), 16);
    let mut bins: Vec<BTreeMap<u64, [u64; 3]>> = vec![BTreeMap::new(); rows.drawn.len()];
    for (operation, _) in operations.0.iter().zip(is_listed).filter(|(_, is_listed)| !is_listed) {
        match rows.of(operation.invocation(history).process) {
            Some(row) => {
                shown.counted[operation.outcome as usize] += 1;
                bins[row].entry(operation.from / 1000 / width).or_default()[operation.outcome as usize] += 1;
            }
            None => shown.undrawn += 1,
        }
    }
    let flat = |row: BTreeMap<u64, [u64; 3]>| {
        row.into_iter().flat_map(|(bucket, [ok, fail, info])| [bucket, ok, fail, info]).collect()
    };
    (detail, Bins { width, rows: bins.into_iter().map(flat).collect() }, shown)
}

/// The indices of all operations, the most interesting first.
fn by_interest(
    history: &History,
    operations: &Operations,
    marks: &[Mark<'_>],
    edges: &[Time],
    end: Time,
) -> Vec<usize> {
    if operations.0.len() <= MAX {
        // The anomaly still comes first, since long strings may use up the space.
        let core = |number: &usize| marks.iter().any(|mark| mark.ops.contains(&operations.0[*number].invoke));
        let (mut first, others): (Vec<usize>, Vec<usize>) = (0..operations.0.len()).partition(core);
        first.extend(others);
        return first;
    }
    // The start and the end of the run count as edges, too.
    let mut edges: Vec<u64> = edges.iter().map(|edge| edge.0).chain([0, end.0]).collect();
    edges.sort_unstable();
    edges.dedup();
    let from_edge = |time: u64| {
        let after = edges.partition_point(|edge| *edge < time);
        let distance = |number: usize| edges.get(number).map(|edge| edge.abs_diff(time));
        distance(after).into_iter().chain(after.checked_sub(1).and_then(distance)).min().unwrap_or(u64::MAX)
    };
    let from_mark = |number: usize, mark: &Mark<'_>| {
        let operation = &operations.0[number];
        let outside = mark.from.0.saturating_sub(operation.to.unwrap_or(operation.from))
            + operation.from.saturating_sub(mark.to.0);
        let is_other_key = operation.invocation(history).key.as_deref() != mark.key;
        // An operation on another key counts as further away.
        if is_other_key { outside.saturating_mul(8) } else { outside }
    };
    let mut rank: Vec<u8> = vec![3; operations.0.len()];
    for mark in marks {
        let mut near: Vec<usize> = (0..operations.0.len()).collect();
        let nearest = (NEAR / marks.len()).min(near.len() - 1);
        near.select_nth_unstable_by_key(nearest, |number| (from_mark(*number, mark), *number));
        near[..nearest].iter().for_each(|number| rank[*number] = rank[*number].min(1));
        for (rank, operation) in rank.iter_mut().zip(&operations.0) {
            if mark.ops.contains(&operation.invoke) {
                *rank = 0;
            }
        }
    }
    let open = operations.0.iter().enumerate().filter(|(_, operation)| operation.outcome == Outcome::Info);
    for (number, _) in open.take(OPEN) {
        rank[number] = rank[number].min(2);
    }
    let ranked = operations.0.iter().enumerate();
    let ranked = ranked.map(|(number, operation)| (rank[number], from_edge(operation.from), number));
    let mut order: Vec<(u8, u64, usize)> = ranked.collect();
    order.sort_unstable();
    order.into_iter().map(|(.., number)| number).collect()
}

/// The strings of an operation, as indices.
struct TextIds {
    action: usize,
    result: usize,
    key: Keys,
    node: usize,
}

/// All strings, without duplicates.
#[derive(Default)]
struct Strings {
    all: Vec<String>,
    known: BTreeMap<String, usize>,
    bytes: usize,
}

impl Strings {
    fn id(&mut self, text: &str) -> usize {
        let text = describe::clean(text, LONGEST_TEXT);
        if let Some(id) = self.known.get(&text) {
            return *id;
        }
        // Allow for quotes, a comma and escapes.
        self.bytes += text.len() * 2 + 3;
        self.all.push(text.clone());
        self.known.insert(text, self.all.len() - 1);
        self.all.len() - 1
    }

    fn keys(&mut self, invoke: &Op) -> Keys {
        let micro_ops =
            invoke.value.as_array().filter(|_| invoke.key.is_none()).map_or(&[][..], Vec::as_slice);
        let named = micro_ops.iter().filter(|one| one.get(0).is_some_and(Value::is_string));
        let mut keys: Vec<String> = named
            .filter_map(|micro_op| match micro_op.get(1)? {
                Value::String(key) => Some(key.clone()),
                key @ Value::Number(_) => Some(key.to_string()),
                Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => None,
            })
            .take(MAX_KEYS)
            .collect();
        keys.sort_unstable();
        keys.dedup();
        if keys.is_empty() {
            return Keys::One(self.id(invoke.key.as_deref().unwrap_or("")));
        }
        Keys::Several(keys.iter().map(|key| self.id(key)).collect())
    }

    fn add(&mut self, history: &History, operation: &Operation) -> TextIds {
        let invoke = operation.invocation(history);
        let completion = operation.completion.and_then(|index| history.op(index));
        let node = describe::node((invoke, completion));
        let (action, result) = describe::in_short(invoke, completion);
        TextIds {
            action: self.id(&action),
            result: self.id(&result),
            key: self.keys(invoke),
            node: self.id(node.unwrap_or("")),
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Kind, Process};

    use super::super::rows;
    use super::*;

    fn long_history(ops: u64) -> History {
        let op = |index: u64| Op {
            index,
            time: Time(index * 1_000_000),
            kind: if index.is_multiple_of(2) { Kind::Invoke } else { Kind::Ok },
            process: Process::Client(0),
            f: "read".into(),
            value: Value::Null,
            key: None,
            error: None,
            node: None,
        };
        History::new((0..ops * 2).map(op).collect()).unwrap()
    }

    #[test]
    fn every_operation_is_listed_or_counted_and_the_anomaly_is_listed() {
        let history = long_history(30_000);
        let operations = Operations::new(&history);
        let rows = rows::assign(&history, None, &[]);
        // Far from every edge and in the middle.
        let core = [29_000, 31_000];
        let mark = Mark { ops: &core, key: None, from: Time(29_000_000_000), to: Time(31_001_000_000) };
        let edges = [Time(5_000_000_000), Time(50_000_000_000)];
        let end = Time(60_000_000_000);
        let (detail, bins, shown) = choose(&history, &operations, &rows, &[mark], &edges, end);
        assert_eq!(shown.listed as usize, MAX);
        assert_eq!(shown.listed + shown.counted.iter().sum::<u64>(), 30_000);
        let counted: u64 = bins.rows[0].chunks(4).map(|bin| bin[1..].iter().sum::<u64>()).sum();
        assert_eq!(counted, 20_000);
        assert!(core.iter().all(|op| detail.index.contains(op)));
        assert!(detail.index.contains(&5_000) && detail.index.contains(&50_000), "the edges are listed");
        assert!(detail.index.is_sorted());
    }
}

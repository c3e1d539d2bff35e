//! Checks the running counts in the output. The records of a key must be numbered in an order in which the
//! job can have processed them.

use rustc_hash::FxHashMap;

use super::records::{Earliest, Record};
use crate::findings::Findings;
use crate::jobs::{Span, report};
use crate::sort::OrderBy;

/// Checks the counts of one key. `records` are the records of that key, in the order in which they were sent.
pub(super) fn check(records: &[&Record], findings: &mut Findings) {
    let mut acknowledged: FxHashMap<u64, Vec<u32>> = FxHashMap::default();
    let mut by_end = records.to_vec();
    by_end.order_by(|record| record.emit.ended);
    for (record, partition) in by_end.iter().filter_map(|record| Some((record, record.appended_to()?))) {
        acknowledged.entry(partition).or_default().push(record.emit.ended);
    }
    let mut counted: Vec<_> =
        records.iter().filter_map(|record| Some((record.number()?, record.count?, *record))).collect();
    counted.order_by(|(number, ..)| *number);
    let mut higher = Earliest::default();
    for (position, (number, count, record)) in counted.iter().enumerate().rev() {
        let mut wrong = |others: &[Span], reason: &str| {
            report(findings, "wrong-count", &[&[record.emit], others, &[count.read]].concat(), || {
                format!("record {} is {}, but {reason}", record.id, count.entry)
            });
        };
        let sent = records.partition_point(|other| !count.read.precedes(other.emit)) as u64;
        let ends = record.partition.and_then(|partition| acknowledged.get(&partition));
        let before = ends.map_or(0, |ends| ends.partition_point(|ended| *ended < record.emit.invoked)) as u64;
        if let Some((_, same, other)) = counted.get(position + 1).filter(|(next, ..)| next == number) {
            wrong(&[same.read], &format!("so is record {}", other.id));
        } else if let Some((other, proof)) = higher.preceding(record) {
            let ops: Vec<Span> =
                [other.emit, proof].into_iter().chain(other.count.map(|count| count.read)).collect();
            wrong(&ops, &format!("it came after record {}, which has a higher number", other.id));
        } else if *number > sent {
            wrong(&[], &format!("clients had sent only {sent} with that key"));
        } else if *number <= before {
            wrong(&[], &format!("its partition has {before} with that key before it"));
        }
        higher.add(record);
    }
}

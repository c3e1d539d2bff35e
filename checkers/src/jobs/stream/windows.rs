//! Whether the watermark can have reached the end of each window that has closed.

use std::collections::BTreeMap;

use super::records::{ByKey, Earliest, Record, Records};
use crate::Budget;
use crate::findings::Findings;
use crate::jobs::{Span, report};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// The records of a partition in the order in which they were sent, each with the highest time so far.
#[derive(Default)]
struct Partition<'r>(Vec<(u64, &'r Record)>);

impl<'r> Partition<'r> {
    /// The records that can move the watermark to this time.
    fn reaching(&self, time: u64) -> impl Iterator<Item = &'r Record> {
        let rest = &self.0[self.0.partition_point(|(highest, _)| *highest < time)..];
        rest.iter().map(|(_, record)| *record).filter(move |record| record.time >= time)
    }
}

pub(super) fn check(
    records: &Records,
    by_key: &ByKey<'_>,
    findings: &mut Findings,
    budget: &Budget<'_>,
) -> Result<(), Undecided> {
    let mut partitions: BTreeMap<Option<u64>, Partition<'_>> = BTreeMap::new();
    for record in records.in_order() {
        let Partition(sent) = partitions.entry(record.partition).or_default();
        sent.push((sent.last().map_or(0, |(highest, _)| *highest).max(record.time), record));
    }
    let mut step = 0;
    for (key, of_key) in by_key {
        let mut placed: Vec<_> = of_key.iter().filter_map(|record| Some((*record, record.place?))).collect();
        placed.order_by(|(record, _)| record.window_end());
        // One operator processes all records of a key, and its watermark only rises. So the watermark reaches
        // a window's end before any late record of that or a later window is processed. The same holds for
        // records with a higher count than such a late record.
        let mut behind = Earliest::default();
        let mut ahead: BTreeMap<u64, &Record> =
            of_key.iter().filter_map(|record| Some((record.number()?, *record))).collect();
        for (record, place) in placed.into_iter().rev() {
            step += 1;
            budget.check(step, 0)?;
            let (id, entry, end) = (record.id, place.entry, record.window_end());
            let mut first = partitions.values().filter_map(|partition| partition.reaching(end).next());
            if first.all(|other| place.read.precedes(other.emit)) {
                report(findings, "early-window", &[record.emit, place.read], || {
                    format!(
                        "record {id} is {entry}, but no record with a time of {end} or more had been sent"
                    )
                });
            } else if record.is_late() {
                behind.add(record);
                if let Some(number) = record.number() {
                    ahead.split_off(&number).into_values().for_each(|later| behind.add(later));
                }
                let can_lead = |other: &&Record| {
                    other.key != *key
                        || !other.is_late() && other.number().is_none_or(|number| ahead.contains_key(&number))
                };
                let first =
                    partitions.values().filter_map(|partition| partition.reaching(end).find(can_lead));
                let proofs: Option<Vec<[Span; 2]>> =
                    first.map(|other| Some([behind.preceding(other)?.1, other.emit])).collect();
                if let Some(proofs) = proofs {
                    let counted = record.count.map(|count| count.read);
                    let ops =
                        [&[record.emit], proofs.as_flattened(), counted.as_slice(), &[place.read]].concat();
                    report(findings, "early-window", &ops, || {
                        format!(
                            "record {id} is late, but no record with a time of {end} or more can have overtaken it"
                        )
                    });
                }
            }
        }
    }
    Ok(())
}

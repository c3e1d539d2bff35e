//! Whether a distributed file system keeps what it has acknowledged, and its replicas agree.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Map, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, by_key, completed, impossible_read, wrong};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// Checks the promises of the Google File System (Ghemawat et al. 2003, 2.7.1 and table 1).
///
/// Operations on files of blocks, in which each block has the number of the operation that wrote it:
///
/// - `write` with `[offset, length, number]`;
/// - `append` with `[length, number]`, which returns `[offset, length, number]`;
/// - `read`, which returns the numbers of all blocks, `null` for those that were never written. A *final*
///   read has the value `{"replica": r}`, and is done when all faults are over and the system has had time to
///   repair its files. A *fresh* read has the value `{"fresh": true}`. It bypasses caches, and must show what
///   was acknowledged before it began.
///
/// Anomalies:
///
/// - *lost-write*: a final or fresh read shows an older value in a region, or none, although a later write
///   was acknowledged;
/// - *lost-record*: a final or fresh read does not show an acknowledged record at its offset;
/// - *inconsistent-region*: final reads of a region differ, although all of its writes were acknowledged;
/// - *garbage-block*: any read shows a number that no operation had written there.
///
/// These are allowed: mixed regions after concurrent writes (*consistent but undefined*), differences after
/// an indeterminate write, and duplicate records. Reads that are neither final nor fresh may be stale. The
/// verdict is *unknown* if the final reads show nothing.
#[derive(Clone, Copy, Debug, Default)]
pub struct Files;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 4] = ["lost-write", "lost-record", "inconsistent-region", "garbage-block"];

/// The operations on a file.
#[derive(Debug, Default)]
struct File<'h> {
    writes: Vec<Write<'h>>,
    reads: Vec<Read<'h>>,
}

/// A write at a given offset, or an appended record.
#[derive(Clone, Copy, Debug)]
struct Write<'h> {
    /// The first block. Unknown for a record that was not acknowledged.
    offset: Option<usize>,
    length: usize,
    number: i64,
    pair: Pair<'h>,
}

#[derive(Clone, Copy, Debug)]
struct Read<'h> {
    blocks: &'h [Value],
    is_final: bool,
    pair: Pair<'h>,
}

impl Write<'_> {
    fn covers(&self, block: usize) -> bool {
        self.offset.is_some_and(|offset| (offset..offset + self.length).contains(&block))
    }

    fn is_record(&self) -> bool {
        self.pair.invoke.f == "append"
    }

    fn is_acknowledged(&self) -> bool {
        self.pair.outcome() == Kind::Ok
    }

    /// Whether this write was acknowledged before `other` began.
    fn is_before(&self, other: &Write<'_>) -> bool {
        self.is_acknowledged() && completed(&self.pair) < other.pair.invoke.index
    }

    /// Whether this acknowledged write is lost if a later read shows `shown` in one of its blocks.
    fn is_lost(&self, shown: Option<&Write<'_>>) -> bool {
        shown.is_none_or(|shown| shown.number != self.number && (self.is_record() || shown.is_before(self)))
    }
}

impl<'h> File<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        let value = pair.completion.map_or(&pair.invoke.value, |op| &op.value);
        let malformed = || wrong(&pair, "this is no operation on a file");
        let size = |value: &Value| value.as_u64().and_then(|size| usize::try_from(size).ok());
        let write = match (pair.invoke.f.as_str(), value.as_array().map(Vec::as_slice)) {
            ("read", Some(blocks)) if pair.outcome() == Kind::Ok => {
                let is_final = pair.invoke.value.get("replica").is_some();
                self.reads.push(Read { blocks, is_final, pair });
                return Ok(size_of::<Read<'_>>());
            }
            ("read", _) if pair.outcome() != Kind::Ok => return Ok(0),
            ("write" | "append", Some([offset, length, number])) => {
                let offset = size(offset).ok_or_else(malformed)?;
                (Some(offset), length, number)
            }
            ("append", Some([length, number])) if pair.outcome() != Kind::Ok => (None, length, number),
            _ => return Err(malformed()),
        };
        let (offset, length, number) = write;
        // A result repeats the request. For a record, the offset comes first.
        let asked = pair.invoke.value.as_array().filter(|asked| asked.len() >= 2).ok_or_else(malformed)?;
        if !value.as_array().is_some_and(|result| result.ends_with(asked)) {
            return Err(malformed());
        }
        let length = size(length).filter(|length| *length > 0).ok_or_else(malformed)?;
        if offset.is_some_and(|offset| offset.checked_add(length).is_none()) {
            return Err(malformed());
        }
        self.writes.push(Write { offset, length, number: number.as_i64().ok_or_else(malformed)?, pair });
        Ok(size_of::<Write<'_>>())
    }

    /// Reports blocks whose contents no write explains.
    fn find_garbage(&self, by_number: &BTreeMap<i64, &Write<'h>>, anomalies: &mut Anomalies) {
        for read in &self.reads {
            for (block, number) in read.blocks.iter().enumerate().filter(|(_, number)| !number.is_null()) {
                let write = number.as_i64().and_then(|number| by_number.get(&number));
                let (reason, other) = match write {
                    None => ("which was never written to this file".to_owned(), None),
                    Some(write) if write.offset.is_some() && !write.is_record() && !write.covers(block) => {
                        (format!("which op {} wrote elsewhere", write.pair.invoke.index), Some(write.pair))
                    }
                    Some(write) => match impossible_read(&read.pair, &write.pair) {
                        Some((_, how)) => (
                            format!("but op {}, which wrote it, {how}", write.pair.invoke.index),
                            Some(write.pair),
                        ),
                        None => continue,
                    },
                };
                anomalies.add("garbage-block", || {
                    let because = format!(
                        "a read (op {}) shows {number} in block {block}, {reason}",
                        read.pair.invoke.index
                    );
                    anomaly(
                        "garbage-block",
                        because,
                        [read.pair].into_iter().chain(other).collect(),
                        Map::new(),
                    )
                });
            }
        }
    }

    /// Compares each fresh read with what was acknowledged before it began, and reports its first lost block.
    fn check_fresh_reads(&self, by_number: &BTreeMap<i64, &Write<'h>>, anomalies: &mut Anomalies) {
        let mut reads: Vec<_> =
            self.reads.iter().filter(|read| read.pair.invoke.value["fresh"] == true).collect();
        reads.order_by(|read| read.pair.invoke.index);
        let Some(longest) = reads.iter().map(|read| read.blocks.len()).max() else { return };
        let mut writes: Vec<_> = self.writes.iter().filter(|write| write.is_acknowledged()).collect();
        writes.order_by(|write| completed(&write.pair));
        let mut writes = writes.into_iter().peekable();
        // For each block, the acknowledged write that began last. A value that is older than some write is
        // also older than this write.
        let mut latest = BTreeMap::new();
        for read in reads {
            while let Some(write) = writes.next_if(|write| completed(&write.pair) < read.pair.invoke.index) {
                let Some(offset) = write.offset else { continue };
                // To detect the loss of a long write, one block beyond the longest read is enough.
                for block in (offset..offset + write.length).take(longest + 1) {
                    let known = latest.entry(block).or_insert(write);
                    *known = std::cmp::max_by_key(*known, write, |write| write.pair.invoke.index);
                }
            }
            let shown = |block: usize| by_number.get(&read.blocks.get(block)?.as_i64()?).copied();
            if let Some((block, lost)) = latest.iter().find(|(block, write)| write.is_lost(shown(**block))) {
                add_lost(lost, read, *block, shown(*block), anomalies);
            }
        }
    }

    /// Compares the final reads with what was acknowledged, and with each other.
    fn check_final_reads(&self, by_number: &BTreeMap<i64, &Write<'h>>, anomalies: &mut Anomalies) {
        let ended = self.writes.iter().filter_map(|write| write.pair.completion).map(|op| op.index).max();
        let is_final = |read: &&Read<'h>| read.is_final && Some(read.pair.invoke.index) > ended;
        let reads: Vec<&Read<'h>> = self.reads.iter().filter(is_final).collect();
        let Some(longest) = reads.iter().map(|read| read.blocks.len()).max() else { return };
        // Beyond the longest read, one block of each write is enough to find its loss.
        let beyond: BTreeSet<usize> =
            self.writes.iter().filter_map(|write| Some(write.offset?.max(longest))).collect();
        for block in (0..longest).chain(beyond) {
            let covering: Vec<&Write<'h>> = self
                .writes
                .iter()
                .filter(|write| write.covers(block) && write.pair.outcome() != Kind::Fail)
                .collect();
            let acknowledged = || covering.iter().copied().filter(|write| write.is_acknowledged());
            for read in &reads {
                let shown = read.blocks.get(block).and_then(Value::as_i64);
                let shown_write = shown.and_then(|number| by_number.get(&number).copied());
                if let Some(lost) = acknowledged().find(|write| write.is_lost(shown_write)) {
                    add_lost(lost, read, block, shown_write, anomalies);
                }
            }
            let shown = |read: &Read<'h>| read.blocks.get(block).and_then(Value::as_i64);
            let all_known = acknowledged().count() == covering.len() && !covering.is_empty();
            let Some(first) = reads.first().filter(|_| all_known) else { continue };
            if let Some(other) = reads.iter().find(|read| shown(read) != shown(first)) {
                anomalies.add("inconsistent-region", || {
                    let text = |read| shown(read).map_or("nothing".to_owned(), |number| number.to_string());
                    let because = format!(
                        "block {block} contains {} for one reader (op {}) and {} for another (op {}), although all of its writes \
                         were acknowledged",
                        text(first),
                        first.pair.invoke.index,
                        text(other),
                        other.pair.invoke.index
                    );
                    let writes = covering.iter().rev().take(4).map(|write| write.pair);
                    let ops = writes.chain([first.pair, other.pair]).collect();
                    anomaly("inconsistent-region", because, ops, Map::new())
                });
            }
        }
    }
}

fn add_lost(
    lost: &Write<'_>,
    read: &Read<'_>,
    block: usize,
    shown: Option<&Write<'_>>,
    anomalies: &mut Anomalies,
) {
    let name = if lost.is_record() { "lost-record" } else { "lost-write" };
    anomalies.add(name, || {
        let shown_text = shown.map_or("nothing".to_owned(), |shown| {
            let when = if shown.is_before(lost) { ", which is older" } else { "" };
            format!("{} (op {}){when}", shown.number, shown.pair.invoke.index)
        });
        let moment = if read.is_final { "at the end" } else { "in a later fresh read" };
        let because = format!(
            "{} was written to block {block} (op {}) and acknowledged, but {moment} the block contains {shown_text}",
            lost.number, lost.pair.invoke.index
        );
        let ops = shown.map(|shown| shown.pair).into_iter().chain([lost.pair, read.pair]).collect();
        anomaly(name, because, ops, Map::new())
    });
}

impl Decide for Files {
    fn name(&self) -> &'static str {
        "files"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let files = by_key(history, budget, File::add)?;
        let mut anomalies = Anomalies::within(budget);
        let (mut acknowledged, mut shown, mut undefined) = (0, 0, 0);
        for (step, file) in (0..).zip(&files) {
            budget.check(step, 0)?;
            let by_number = file.writes.iter().map(|write| (write.number, write)).collect();
            file.find_garbage(&by_number, &mut anomalies);
            file.check_fresh_reads(&by_number, &mut anomalies);
            file.check_final_reads(&by_number, &mut anomalies);
            acknowledged += file.writes.iter().filter(|write| write.is_acknowledged()).count();
            let Some(last) = file.reads.iter().rfind(|read| read.is_final) else { continue };
            shown += last.blocks.iter().filter(|block| !block.is_null()).count();
            // A region is undefined if it mixes blocks of different writes.
            undefined += file
                .writes
                .iter()
                .filter(|write| write.is_acknowledged() && !write.is_record())
                .filter(|write| {
                    let parts = (0..last.blocks.len()).filter(|block| write.covers(*block));
                    let is_here = |block: usize| last.blocks[block].as_i64() == Some(write.number);
                    let others = parts.clone().filter(|block| !is_here(*block));
                    let is_mixed =
                        |number: i64| by_number.get(&number).is_some_and(|other| !write.is_before(other));
                    parts.clone().any(is_here)
                        && others.filter_map(|block| last.blocks[block].as_i64()).any(is_mixed)
                })
                .count();
        }
        let facts = format!("{acknowledged} writes and records acknowledged, {} files", files.len());
        let tested = if shown > 0 { Ok("") } else { Err("the final reads show nothing") };
        let counts = [("acknowledged", acknowledged), ("undefined_regions", undefined)];
        Ok(anomalies.conclude("files", &ORDER, &facts, tested, &counts))
    }
}

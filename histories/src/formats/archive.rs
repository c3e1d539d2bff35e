//! Reads operations of a file again, after the file was read to its end.

use rashomon_core::history::Pair;
use rashomon_core::{HistoryError, Kind, Op, Process};
use rustc_hash::FxHashMap;

use super::batches::{BLOCK_SIZE, BlockReader};
use super::events::{LineParser, Position};
use super::format::Format;
use super::source::HistorySource;
use crate::archive::{Archive, EventRanges};
use crate::stream::EventSink;

/// A history file that was already read once, with an index for reading parts of it again.
pub struct FileArchive<'s> {
    pub(super) source: &'s dyn HistorySource,
    pub(super) format: Format,
    /// Positions from which the file can be read, in order.
    pub(super) starts: Vec<Position>,
    /// The sorted indices of invocations that are known to have no completion. The list may be incomplete.
    pub(super) pending: Vec<u64>,
}

impl Archive for FileArchive<'_> {
    fn for_each_in(
        &self,
        ranges: &EventRanges,
        visit: &mut dyn FnMut(&Pair<'_>),
    ) -> Result<(), HistoryError> {
        self.read(ranges, true, visit)
    }

    fn for_each_without_collections(&self, visit: &mut dyn FnMut(&Pair<'_>)) -> Result<(), HistoryError> {
        self.read(&EventRanges::all(), false, visit)
    }
}

impl FileArchive<'_> {
    /// Skips the parts of the file that are far from the ranges.
    fn read(
        &self,
        ranges: &EventRanges,
        reads_collections: bool,
        visit: &mut dyn FnMut(&Pair<'_>),
    ) -> Result<(), HistoryError> {
        let (mut open, mut next, mut text) = (FxHashMap::default(), Position::default(), Vec::new());
        let mut blocks: Option<BlockReader<'_>> = None;
        for (first, last) in ranges.iter() {
            // Reading pauses where no operation is open, so a jump from there misses no completion.
            let before = self.starts.partition_point(|start| start.next_index <= first);
            let start = before.checked_sub(1).map_or_else(Position::default, |place| self.starts[place]);
            let reader = match &mut blocks {
                Some(reader) if start.next_index <= next.next_index => reader,
                _ => {
                    next = start;
                    blocks.insert(BlockReader::new(self.source, self.format, BLOCK_SIZE, start)?)
                }
            };
            while (next.next_index <= last || !open.is_empty())
                && let Some(block) = reader.read(std::mem::take(&mut text))?
            {
                let mut parser = LineParser::new(self.format, next);
                let mut pairing =
                    Pairing { open, ranges, pending: &self.pending, reads_collections, visit: &mut *visit };
                let result = parser.parse(&block.text, &mut pairing);
                (open, next, text) = (pairing.open, parser.position, block.text);
                // Ignore a parse error after the last event that is needed.
                if next.next_index <= last || !open.is_empty() {
                    result?;
                }
            }
        }
        let mut open: Vec<Op> = open.into_values().collect();
        open.sort_unstable_by_key(|invoke| invoke.index);
        for invoke in &open {
            visit(&Pair { invoke, completion: None });
        }
        Ok(())
    }
}

/// Pairs completions with their invocations, and visits the operations that began within the requested
/// ranges.
struct Pairing<'v> {
    /// The requested invocations whose completions were not read yet, by process.
    open: FxHashMap<u64, Op>,
    /// The indices of the requested invocations.
    ranges: &'v EventRanges,
    /// Invocations that are known to have no completion.
    pending: &'v [u64],
    reads_collections: bool,
    visit: &'v mut dyn FnMut(&Pair<'_>),
}

impl EventSink for Pairing<'_> {
    fn reads_collections(&self) -> bool {
        self.reads_collections
    }

    fn push(&mut self, _line: usize, op: &mut Op) {
        let Process::Client(process) = op.process else { return };
        if op.kind != Kind::Invoke {
            if let Some(invoke) = self.open.remove(&process) {
                (self.visit)(&Pair { invoke: &invoke, completion: Some(op) });
            }
        } else if self.pending.binary_search(&op.index).is_ok() && self.ranges.contains(op.index) {
            (self.visit)(&Pair { invoke: op, completion: None });
        } else if self.ranges.contains(op.index) {
            self.open.insert(process, std::mem::replace(op, Op::blank()));
        }
    }
}

//! Reads a file into the batches of a streaming checker, with several workers.
//!
//! The file is cut into blocks of whole lines, and workers parse several blocks at the same time. The index
//! of an event may depend on the lines before, so each block is parsed as if every line before it were an
//! event. If that was wrong, the block is parsed again. So a verdict or an error does not depend on the size
//! of blocks.

use std::io::BufRead;

use memchr::memchr_iter;
use rashomon_core::HistoryError;

use super::archive::FileArchive;
use super::events::{EventCounts, LineError, LineParser, Position};
use super::format::Format;
use super::source::{HistorySource, read_lines};
use crate::stream::{BatchesRead, EventBatch, Job, Workers};

/// The approximate size of a block, in bytes: one block fills one batch.
pub(super) const BLOCK_SIZE: u64 = 1 << 17;

/// Some whole lines of a file.
pub(super) struct Block {
    pub(super) text: Vec<u8>,
    /// Where the block starts in the file. The event indices in this position are not known yet.
    start: Position,
}

/// Cuts a file into blocks.
pub(super) struct BlockReader<'s> {
    text: Box<dyn BufRead + Send + 's>,
    format: Format,
    size: u64,
    /// The start of the next block.
    next: Position,
    has_more: bool,
}

impl<'s> BlockReader<'s> {
    /// Reads from this position on, in blocks of this size.
    pub(super) fn new(
        source: &'s dyn HistorySource,
        format: Format,
        size: u64,
        next: Position,
    ) -> Result<BlockReader<'s>, HistoryError> {
        let text = if next.offset == 0 { source.open() } else { source.open_at(next.offset) };
        let text = text.map_err(|source| HistoryError::Io { line: next.lines + 1, source })?;
        Ok(BlockReader { text, format, size, next, has_more: true })
    }

    /// The next block, if there is one. Its text replaces that in `buffer`.
    pub(super) fn read(&mut self, buffer: Vec<u8>) -> Result<Option<Block>, LineError> {
        if !self.has_more {
            return Ok(None);
        }
        let mut block = Block { text: buffer, start: self.next };
        block.text.clear();
        let more = read_lines(&mut *self.text, self.size, self.next.lines, &mut block.text);
        self.has_more = more.map_err(|error| match error {
            // Jepsen may write a whole history on one line, which must then be read without streaming.
            HistoryError::Malformed { line, .. } if self.format != Format::Jsonl => LineError::NotAlone(line),
            error => LineError::Wrong(error),
        })?;
        self.next.offset += block.text.len() as u64;
        self.next.lines += memchr_iter(b'\n', &block.text).count();
        if self.format != Format::Jsonl {
            self.remove_brackets(&mut block)?;
        }
        Ok(Some(block))
    }

    /// Replaces the brackets around a sequence of events by spaces.
    fn remove_brackets(&mut self, block: &mut Block) -> Result<(), LineError> {
        let is_text = |byte: &u8| !byte.is_ascii_whitespace();
        if block.start.offset == 0
            && let Some(first) = block.text.iter().position(is_text)
            && matches!(block.text[first], b'[' | b'(')
        {
            block.text[first] = b' ';
            self.next.is_in_sequence = true;
        }
        if self.next.is_in_sequence && !self.has_more {
            let last = block.text.iter().rposition(is_text);
            let last = last.filter(|last| matches!(block.text[*last], b']' | b')'));
            block.text[last.ok_or(LineError::NotAlone(self.next.lines))?] = b' ';
        }
        Ok(())
    }
}

/// Reads a file into batches.
pub struct BatchReader<'s> {
    blocks: BlockReader<'s>,
    /// The blocks that were read from the file, but must still be parsed or parsed again.
    waiting: Vec<Block>,
    /// Buffers of former blocks, to be reused.
    buffers: Vec<Vec<u8>>,
    /// The position after the last accepted event.
    next: Position,
    /// How many blocks are parsed at once. It drops to one when a block had to be parsed again, and then
    /// grows.
    parallel: usize,
    /// The statistics of the events read so far.
    counts: EventCounts,
    /// The starts of the accepted blocks.
    starts: Vec<Position>,
    /// Whether the file must be read as a whole: see [`LineError::NotAlone`].
    is_refused: bool,
}

impl<'s> BatchReader<'s> {
    /// Reads from the start of the file.
    pub fn new(source: &'s dyn HistorySource, format: Format) -> Result<BatchReader<'s>, HistoryError> {
        BatchReader::with_block_size(source, format, BLOCK_SIZE)
    }

    fn with_block_size(
        source: &'s dyn HistorySource,
        format: Format,
        size: u64,
    ) -> Result<BatchReader<'s>, HistoryError> {
        Ok(BatchReader {
            blocks: BlockReader::new(source, format, size, Position::default())?,
            waiting: Vec::new(),
            buffers: Vec::new(),
            next: Position::default(),
            parallel: 1,
            counts: EventCounts::default(),
            starts: Vec::new(),
            is_refused: false,
        })
    }

    /// Ends the reading, and returns the event counts and an archive for reading operations again. Returns
    /// `None` if the file cannot be streamed, because the meaning of an event depends on other
    /// lines. `source` must be the same file. `pending` has the sorted indices of invocations that are known
    /// to have no completion.
    pub fn finish(
        self,
        source: &dyn HistorySource,
        pending: Vec<u64>,
    ) -> Option<(EventCounts, FileArchive<'_>)> {
        let BatchReader { blocks, counts, starts, is_refused, .. } = self;
        (!is_refused).then_some((counts, FileArchive { source, format: blocks.format, starts, pending }))
    }

    /// Reads the next events into batches, a block into each.
    pub fn read(&mut self, batches: &mut [&mut dyn EventBatch], workers: &dyn Workers) -> BatchesRead {
        let count = batches.len().min(self.parallel);
        while self.waiting.len() < count {
            match self.blocks.read(self.buffers.pop().unwrap_or_default()) {
                Ok(Some(block)) => self.waiting.push(block),
                Ok(None) => break,
                Err(error) => return self.stop(0, error),
            }
        }
        let first = self.next;
        let guess = |block: &Block| Position {
            next_index: first.next_index + (block.start.lines - first.lines) as u64,
            last_index: first.last_index,
            ..block.start
        };
        let blocks = self.waiting.iter().take(count);
        let mut parsers: Vec<(LineParser, Result<(), LineError>)> =
            blocks.clone().map(|block| (LineParser::new(self.blocks.format, guess(block)), Ok(()))).collect();
        let jobs = parsers.iter_mut().zip(blocks).zip(batches.iter_mut());
        let jobs = jobs.map(|(((parser, result), block), batch)| {
            Box::new(|| *result = parser.parse(&block.text, *batch)) as Job<'_>
        });
        workers.run(jobs.collect());
        let (total, mut accepted) = (parsers.len(), 0);
        for (parser, result) in parsers {
            let start = guess(&self.waiting[accepted]);
            let is_above = |index: u64| self.next.last_index.is_none_or(|last| index > last);
            if start.next_index != self.next.next_index || !parser.first_index.is_none_or(is_above) {
                break;
            }
            let last_index = self.next.last_index;
            self.starts.push(Position { last_index, ..start });
            self.next = parser.position;
            self.next.last_index = self.next.last_index.max(last_index);
            self.counts.append(parser.counts);
            accepted += 1;
            if self.counts.types.could_merge() {
                return self.stop(accepted, LineError::NotAlone(self.next.lines));
            }
            if let Err(error) = result {
                return self.stop(accepted, error);
            }
        }
        batches[accepted..].iter_mut().for_each(|batch| batch.clear());
        self.buffers.extend(self.waiting.drain(..accepted).map(|block| block.text));
        self.parallel = if accepted == total { 2 * count } else { 1 };
        BatchesRead { count: accepted, more: Ok(self.blocks.has_more || !self.waiting.is_empty()) }
    }

    fn stop(&mut self, count: usize, error: LineError) -> BatchesRead {
        self.is_refused = matches!(error, LineError::NotAlone(_));
        BatchesRead { count, more: Err(error.into()) }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rashomon_core::Op;
    use rashomon_core::history::HEADER;

    use super::super::events::LineParser;
    use super::super::format::Format;
    use super::super::jepsen::{OpParser, OpReader};
    use super::{BatchReader, BlockReader};
    use crate::scan::Notation;
    use crate::stream::{BatchesRead, EventBatch, EventSink, SingleThread};

    /// A test sink that collects events with their line numbers.
    #[derive(Debug, Default, PartialEq)]
    struct Collected(Vec<(usize, Op)>);

    impl EventSink for Collected {
        fn push(&mut self, line: usize, op: &mut Op) {
            self.0.push((line, op.clone()));
        }
    }

    impl EventBatch for Collected {
        fn clear(&mut self) {
            self.0.clear();
        }
    }

    /// The events of a text, the notes, and the error; `None` for a text that must be read as a whole.
    type Outcome = (Vec<(usize, Op)>, Vec<String>, Result<(), Option<String>>);

    /// Reads a text in blocks of `size` bytes, and checks that reading can resume at the start of each block.
    fn in_blocks(format: Format, text: &str, size: u64, count: usize) -> Outcome {
        let source = text.as_bytes();
        let mut reader = BatchReader::with_block_size(&source, format, size).unwrap();
        let (mut all, mut row) = (Vec::new(), Vec::new());
        row.resize_with(count, Collected::default);
        let end = loop {
            let mut batches: Vec<_> = row.iter_mut().map(|batch| batch as &mut dyn EventBatch).collect();
            let filled = reader.read(&mut batches, &SingleThread);
            row[..filled.count].iter_mut().for_each(|batch| all.append(&mut batch.0));
            row.iter_mut().for_each(EventBatch::clear);
            match filled.more {
                Ok(true) => {}
                Ok(false) => break Ok(()),
                Err(error) => break Err((!reader.is_refused).then(|| error.to_string())),
            }
        };
        for start in &reader.starts {
            let mut rest = Collected::default();
            let block =
                BlockReader::new(&source, format, u64::MAX, *start).unwrap().read(Vec::new()).unwrap();
            let _ = LineParser::new(format, *start).parse(&block.unwrap().text, &mut rest);
            assert_eq!(rest.0, all[start.next_index as usize..]);
        }
        (all, reader.counts.notes, end)
    }

    /// The ops of a text in one of Jepsen's notations up to the first error, parsed in the general way.
    fn one_by_one(format: Format, text: &str) -> Vec<Op> {
        let notation = if format == Format::JepsenEdn { Notation::Edn } else { Notation::Json };
        let (mut reader, mut parser) = (OpReader::new(text, notation), OpParser::new(notation));
        let ops =
            (0..).map_while(|index| Some(parser.entry(reader.next_op().ok()??.1, 1, index).unwrap().op));
        ops.collect()
    }

    /// Generates a test line. `what` selects a normal or an unusual spelling, and `length` the length of the
    /// operation's name.
    fn line(format: Format, what: u8, index: &mut u64, length: usize) -> String {
        let here = *index;
        *index += u64::from(what > 4);
        let (f, process) = ("f".repeat(length + 1), if what < 12 { "nemesis" } else { "1" });
        match (what, format) {
            (0, _) => "{broken".to_owned(),
            (1..4, _) => " ".repeat(what.into()),
            // An index is left out, or stands there twice.
            (4, _) => {
                *index += 1;
                String::new()
            }
            (5, _) => {
                *index -= 1;
                line(format, 99, &mut { here }, length)
            }
            (_, Format::JepsenEdn) => {
                let process = if what < 12 { ":nemesis" } else { "1" };
                let named = if what == 6 { String::new() } else { format!(":index {here} ") };
                let (text, end) = match what {
                    7 => (";", "\n}"),
                    8 => ("\"a\nb\"", "}"),
                    9 => ("1", "} #_"),
                    _ => ("1", "}"),
                };
                format!("{{{named}:type :info :process {process} :f :{f} :value {text}{end}")
            }
            (_, Format::JepsenJson) => {
                let process = if what < 12 { "\"nemesis\"" } else { "1" };
                let gap = if what == 7 { "\n" } else { "" };
                format!(r#"{{"index":{here},{gap}"type":"info","process":{process},"f":"{f}"}}"#)
            }
            _ => {
                let process = if process == "1" { "1" } else { "\"nemesis\"" };
                format!(r#"{{"index":{here},"time":3,"type":"info","process":{process},"f":"{f}"}}"#)
            }
        }
    }

    #[test]
    fn more_and_more_blocks_are_parsed_in_parallel() {
        for format in [Format::Jsonl, Format::JepsenEdn, Format::JepsenJson] {
            let mut index = 0;
            let lines: Vec<String> = (0..90).map(|length| line(format, 99, &mut index, length % 9)).collect();
            let header = if format == Format::Jsonl { format!("{HEADER}\n") } else { String::new() };
            for end in ["\n", "\r\n"] {
                let text = format!("{header}{}{end}", lines.join(end));
                let source = text.as_bytes();
                let mut reader = BatchReader::with_block_size(&source, format, 200).unwrap();
                let mut row: [Collected; 4] = Default::default();
                let (mut filled, mut taken) = (Vec::new(), 0);
                loop {
                    let mut batches = row.each_mut().map(|batch| batch as &mut dyn EventBatch);
                    let BatchesRead { count, more } = reader.read(&mut batches, &SingleThread);
                    filled.push(count);
                    taken += row.iter().map(|batch| batch.0.len()).sum::<usize>();
                    row.iter_mut().for_each(EventBatch::clear);
                    if !more.unwrap() {
                        break;
                    }
                }
                assert_eq!(taken, 90, "{format}");
                assert!(filled.starts_with(&[1, 2, 4, 4, 4]), "{filled:?}");
                assert!(filled[2..filled.len() - 1].iter().all(|count| *count == 4), "{filled:?}");
            }
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

        #[test]
        fn the_size_of_blocks_makes_no_difference(
            lines in proptest::collection::vec((0..40_u8, 0..30_usize), 0..14),
            which in 0..3_usize,
            size in 1..400_u64,
            batches in 1..5_usize,
            ended: bool,
        ) {
            let format = [Format::Jsonl, Format::JepsenEdn, Format::JepsenJson][which];
            let mut index = 0;
            let lines = lines.into_iter().map(|(what, length)| line(format, what, &mut index, length));
            let header = (format == Format::Jsonl).then(|| HEADER.to_owned());
            let lines: Vec<String> = header.into_iter().chain(lines).collect();
            let text = lines.join("\n") + if ended { "\n" } else { "" };
            let whole = in_blocks(format, &text, u64::MAX, 1);
            if format != Format::Jsonl {
                let ops: Vec<Op> = whole.0.iter().map(|(_, op)| op.clone()).collect();
                let general = one_by_one(format, &text);
                prop_assert!(general.starts_with(&ops));
                prop_assert!(whole.2.is_err() || general == ops);
            }
            prop_assert_eq!(in_blocks(format, &text, size, batches), whole);
        }
    }
}

//! `trace.jsonl`: a header, and then one [`TraceEvent`] on each line.
//!
//! The file grows by whole lines, so a killed run leaves a readable trace. The writer remembers it as a list
//! of [blocks](blocks::Block). When the file is too large, the writer copies the blocks that matter most to a
//! new file, and puts gaps in place of the others. Most anomalies are known only after the run, so the file
//! may be much larger until then.

mod blocks;
mod trails;

#[cfg(test)]
mod tests;

use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;

use rashomon_core::{History, Map, NodeId, SmallMap, Time, Trace, TraceEvent, Value, format};

use super::redaction::write_redacted;
use super::{RunFolder, StoreError, folder, journal};
use crate::RunVerdict;
use crate::model::trails::Trails;
use blocks::Block;

/// Maximum size of the trace of a finished run, in bytes.
const MAX_FINISHED: u64 = 8 << 20;
/// How many times larger a trace may be during its run.
const HEADROOM: u64 = 16;
/// The number of blocks in a finished trace of maximum size.
const BLOCKS: u64 = 256;
/// Maximum length of a line in bytes. A longer event is dropped.
const MAX_LINE: usize = 64 << 10;
/// Maximum number of moments of anomalies whose surroundings are kept first.
const MAX_MOMENTS: usize = 16;

/// The first line of a trace, with its line end.
fn header() -> String {
    format::header("trace") + "\n"
}

impl RunFolder {
    /// Starts `trace.jsonl`.
    pub fn trace_writer(&self) -> Result<TraceWriter, StoreError> {
        let path = self.trace_file();
        TraceWriter::create(path.clone(), MAX_FINISHED).map_err(StoreError::io(&path, "creating"))
    }

    /// The trace, in order of time; `None` if the run has none.
    pub fn trace(&self) -> Result<Option<Trace>, StoreError> {
        let file = self.trace_file();
        let Some(source) = folder::open(&file)? else { return Ok(None) };
        let largest = 2 * HEADROOM * MAX_FINISHED;
        if file.metadata().is_ok_and(|metadata| metadata.len() > largest) {
            return Err(StoreError::malformed(&file, 1, format!("more than {largest} bytes: not a trace")));
        }
        let mut events = Vec::new();
        // The placeholders of secrets can make a line longer.
        journal::read_lines(&file, source, "trace", 16 * MAX_LINE as u64, |line| {
            TraceEvent::parse(line).map(|event| events.push(event))
        })?;
        events.sort_by_key(TraceEvent::at);
        Ok(Some(Trace { events }))
    }
}

/// Writes a trace of bounded size. An error, such as a full disk, ends the trace and not the run.
#[derive(Debug)]
pub struct TraceWriter {
    path: PathBuf,
    /// The open file, or the error that has ended the trace.
    file: io::Result<File>,
    /// Maximum size of the finished trace in bytes.
    limit: u64,
    blocks: Vec<Block>,
    current: Block,
    /// The lines of the current block that are not in the file yet.
    waiting: Vec<u8>,
    /// How many more bytes of landmarks can be kept for gaps.
    landmark_room: usize,
    /// The latest state of each node, if it is known.
    states: SmallMap<NodeId, Map<String, Value>>,
    anomalies: Vec<Time>,
    trails: Trails,
}

impl TraceWriter {
    fn create(path: PathBuf, limit: u64) -> io::Result<TraceWriter> {
        let mut file = File::create_new(&path)?;
        file.write_all(header().as_bytes())?;
        Ok(TraceWriter {
            path,
            file: Ok(file),
            limit,
            blocks: Vec::new(),
            current: Block::after(Time::ZERO),
            waiting: Vec::new(),
            landmark_room: limit as usize / 4,
            states: SmallMap::new(),
            anomalies: Vec::new(),
            trails: Trails::default(),
        })
    }

    /// Adds an event. Events come roughly in order of time.
    pub fn write(&mut self, mut event: TraceEvent) {
        if self.file.is_err() || !self.track_state(&mut event) {
            return;
        }
        let start = self.waiting.len();
        event.write_line(&mut self.waiting);
        let line = &self.waiting[start..];
        if line.len() > MAX_LINE {
            self.waiting.truncate(start);
            let at = event.at().max(self.current.until);
            event = TraceEvent::Gap { at, until: at, dropped: [(event.name().to_owned(), 1)].into() };
            event.write_line(&mut self.waiting);
            self.waiting.extend(self.full_states(at));
            self.current.add(&event, None);
        } else if event.is_landmark() && line.len() <= self.landmark_room {
            self.landmark_room -= line.len();
            self.current.add(&event, Some(line));
        } else {
            self.current.add(&event, None);
        }
        // Each block keeps the states in memory, so large states need large blocks.
        let states = self.blocks.last().map_or(0, |block| block.states.len() as u64);
        if self.current.bytes + self.waiting.len() as u64 >= (self.limit / BLOCKS).max(8 * states) {
            self.end_block();
            if self.size() > HEADROOM * self.limit {
                // An anomaly that is not known yet is most likely recent, since a run ends at the first.
                let moments = [&self.anomalies[..], &[Time::MAX]].concat();
                self.reduce(HEADROOM * self.limit / 2, &moments);
            }
        }
    }

    /// Follows the states of the nodes. Returns false for a change of a state that is not known.
    fn track_state(&mut self, event: &mut TraceEvent) -> bool {
        match event {
            TraceEvent::State { at, node, fields, full } => {
                // A change that comes late must not be sorted before the full states at the end of a gap.
                *at = self.blocks.last().map_or(*at, |block| block.until.max(*at));
                match self.states.get_mut(node) {
                    _ if *full => drop(self.states.insert(*node, fields.clone())),
                    Some(known) => known.extend(fields.clone()),
                    None => return false,
                }
            }
            TraceEvent::Boot { node, .. } | TraceEvent::End { node, .. } => drop(self.states.remove(node)),
            TraceEvent::Gap { .. } => self.states.clear(),
            _ => {}
        }
        true
    }

    /// The latest state of each node that runs and describes itself.
    pub fn states(&self) -> &SmallMap<NodeId, Map<String, Value>> {
        &self.states
    }

    /// The lines that follow a gap.
    fn full_states(&self, at: Time) -> Vec<u8> {
        let mut lines = Vec::new();
        for (node, fields) in self.states.clone() {
            TraceEvent::State { at, node, fields, full: true }.write_line(&mut lines);
        }
        lines
    }

    /// Keeps the surroundings of this moment of an anomaly before all else. Only the first moments count.
    pub fn keep_around(&mut self, moment: Time) {
        if self.anomalies.len() < MAX_MOMENTS && !self.anomalies.contains(&moment) {
            self.anomalies.push(moment);
        }
    }

    /// Keeps the events that mention the keys and operations of a verdict's anomalies, even in gaps.
    pub fn keep_trails(&mut self, verdict: &RunVerdict, history: &History) {
        self.trails = Trails::new(verdict, history);
    }

    /// Writes the events that are still in memory.
    pub fn flush(&mut self) {
        if let Ok(file) = &mut self.file {
            match append(file, &self.waiting) {
                Ok(bytes) => self.current.bytes += bytes,
                Err(error) => self.file = Err(error),
            }
        }
        self.waiting.clear();
    }

    /// Reduces the trace to its final size. An error says why the trace is incomplete.
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.end_block();
        if self.size() > self.limit {
            self.reduce(self.limit, &self.anomalies.clone());
        }
        self.file.map(drop).map_err(StoreError::io(&self.path, "writing"))
    }

    fn end_block(&mut self) {
        self.flush();
        self.current.states = self.full_states(self.current.until);
        let next = Block::after(self.current.until);
        self.blocks.push(std::mem::replace(&mut self.current, next));
    }

    fn size(&self) -> u64 {
        self.file.as_ref().map_or(0, |file| file.metadata().map_or(0, |metadata| metadata.len()))
    }

    /// Replaces the file atomically by one of at most `size` bytes.
    fn reduce(&mut self, size: u64, anomalies: &[Time]) {
        let part = self.path.with_extension("jsonl.part");
        let for_trails = if self.trails.all.is_empty() { 0 } else { size / 8 };
        let kept = blocks::select(&self.blocks, anomalies, size - for_trails);
        self.file = File::create(&part).and_then(|mut file| {
            let mut old = File::open(&self.path)?;
            trails::keep(&self.trails, &mut old, &mut self.blocks, &kept, for_trails as usize)?;
            self.copy(&kept, &mut file)?;
            fs::rename(&part, &self.path).map(|()| file)
        });
        if self.file.is_err() {
            // Remove the partial file, since the disk may be full.
            let _ = fs::remove_file(part);
        }
    }

    /// Copies the blocks that are `kept`, and writes one gap for each series of others.
    fn copy(&mut self, kept: &[bool], new: &mut File) -> io::Result<()> {
        let mut old = File::open(&self.path)?;
        io::copy(&mut (&old).take(header().len() as u64), new)?;
        let mut blocks = std::mem::take(&mut self.blocks).into_iter().zip(kept).peekable();
        while let Some((mut block, is_kept)) = blocks.next() {
            if *is_kept {
                io::copy(&mut (&old).take(block.bytes), new)?;
            } else {
                while let Some((next, _)) = blocks.next_if(|(_, is_kept)| !**is_kept) {
                    block.merge(next);
                }
                old.seek(SeekFrom::Current(block.bytes as i64))?;
                block.bytes = append(new, &block.turn_into_gap())?;
            }
            self.blocks.push(block);
        }
        Ok(())
    }
}

/// Writes lines without their secrets, and returns their size in the file.
fn append(file: &mut File, lines: &[u8]) -> io::Result<u64> {
    let start = file.stream_position()?;
    write_redacted(file, lines)?;
    Ok(file.stream_position()? - start)
}

//! The source: reads its splits, routes records by key group, and generates watermarks.

use super::channel::Sender;
use super::config::{PARTITIONS, hashed_key_group, key_group, owner};
use super::protocol::{Element, Record, Split};
use crate::functions::StreamFunctions;

/// How far the watermark of a split is behind its highest event time.
const OUT_OF_ORDERNESS: u64 = 30;
/// Number of consecutive empty fetches after which a split counts as idle.
const IDLE_AFTER: u8 = 3;

pub(super) struct Source {
    pub(super) splits: Vec<Split>,
    /// The channel to each operator.
    pub(super) outputs: Vec<Sender>,
    empty_fetches: [u8; PARTITIONS],
    watermark: u64,
    is_idle: bool,
}

impl Source {
    pub(super) fn new(channels: usize, buffers: usize) -> Source {
        let outputs = vec![Sender::new(buffers); channels];
        Source { splits: Vec::new(), outputs, empty_fetches: [0; PARTITIONS], watermark: 0, is_idle: false }
    }

    pub(super) fn broadcast(&mut self, element: &Element) {
        self.outputs.iter_mut().for_each(|output| output.push(element.clone()));
    }

    /// Sends fetched records to their operators. Returns an error if the user's function fails.
    pub(super) fn on_fetched(
        &mut self,
        batches: Vec<(Split, Vec<Record>)>,
        functions: Option<StreamFunctions>,
    ) -> Result<(), String> {
        let parallelism = self.outputs.len();
        for (asked, records) in batches {
            let is_current =
                |split: &&mut Split| (split.partition, split.offset) == (asked.partition, asked.offset);
            let Some(split) = self.splits.iter_mut().find(is_current) else { continue };
            let empty = &mut self.empty_fetches[split.partition];
            *empty = if records.is_empty() { empty.saturating_add(1) } else { 0 };
            split.offset += records.len();
            for mut record in records {
                split.watermark = split.watermark.max(record.time.saturating_sub(OUT_OF_ORDERNESS));
                if let (Some(line), Some(functions)) = (record.line.take(), functions) {
                    let mut routed = vec![Vec::new(); parallelism];
                    for (position, pair) in (functions.flat_map)(&line)?.into_iter().enumerate() {
                        routed[owner(hashed_key_group(&pair.0), parallelism)].push((position, pair));
                    }
                    for (output, pairs) in
                        self.outputs.iter_mut().zip(routed).filter(|(_, pairs)| !pairs.is_empty())
                    {
                        output.push(Element::Pairs(record.id, pairs));
                    }
                }
                self.outputs[owner(key_group(record.key), parallelism)].push(Element::Record(record));
            }
        }
        self.emit_watermark();
        Ok(())
    }

    /// Sends the source's watermark: the lowest among the splits that are not idle. If all splits are idle,
    /// it sends the highest, and declares the source idle.
    fn emit_watermark(&mut self) {
        let active = self.splits.iter().filter(|split| self.empty_fetches[split.partition] < IDLE_AFTER);
        let lowest = active.map(|split| split.watermark).min();
        let watermark = lowest.or(self.splits.iter().map(|split| split.watermark).max()).unwrap_or(0);
        if watermark > self.watermark || self.is_idle && lowest.is_some() {
            (self.watermark, self.is_idle) = (watermark.max(self.watermark), false);
            self.broadcast(&Element::Watermark(self.watermark));
        }
        if lowest.is_none() && !self.is_idle {
            self.is_idle = true;
            self.broadcast(&Element::Idle);
        }
    }
}

//! Keeps the events of trails in the blocks that become gaps.

use std::collections::{BTreeMap, VecDeque};
use std::io::{self, Read, Seek, SeekFrom};

use rashomon_core::TraceEvent;

use super::blocks::Block;
use super::header;
use crate::model::trails::{Follower, Trails};

/// A line of the file that is on a trail.
#[derive(Clone)]
struct Line {
    /// The index of its block, and its index in that block.
    position: (usize, usize),
    name: &'static str,
    text: Vec<u8>,
}

/// Lets up to `size` bytes of the trails remain in the blocks that are not `kept`. Each trail has its own
/// share, so a busy key cannot push out a quiet one. A longer trail loses its oldest events.
pub(super) fn keep(
    trails: &Trails,
    file: &mut (impl Read + Seek),
    blocks: &mut [Block],
    kept: &[bool],
    size: usize,
) -> io::Result<()> {
    let mut follower = Follower::new(trails);
    let mut shares: Vec<(VecDeque<Line>, usize)> = vec![Default::default(); trails.all.len()];
    file.seek(SeekFrom::Start(header().len() as u64))?;
    for (index, block) in blocks.iter().enumerate() {
        if !trails.all.iter().any(|trail| block.has_events_in(&trail.period)) {
            file.seek(SeekFrom::Current(block.bytes as i64))?;
            continue;
        }
        let mut lines = vec![0; block.bytes as usize];
        file.read_exact(&mut lines)?;
        for (number, text) in lines.split_inclusive(|byte| *byte == b'\n').enumerate() {
            let Ok(event) = TraceEvent::parse(text) else { continue };
            let found = follower.trails_of(&event);
            if kept[index] || event.is_landmark() {
                continue;
            }
            for trail in found.positions().filter(|trail| trails.all[*trail].period.contains(&event.at())) {
                let (share, used) = &mut shares[trail];
                share.push_back(Line { position: (index, number), name: event.name(), text: text.to_vec() });
                *used += text.len();
                while *used > size / trails.all.len()
                    && let Some(oldest) = share.pop_front()
                {
                    *used -= oldest.text.len();
                }
            }
        }
    }
    let lines: BTreeMap<_, _> =
        shares.into_iter().flat_map(|(share, _)| share).map(|line| (line.position, line)).collect();
    for ((index, _), line) in lines {
        blocks[index].keep_in_gap(line.name, &line.text);
    }
    Ok(())
}

//! Packs a trace into the page: its lines of JSON, compressed with gzip, in base64.
//!
//! The trace of a finished run usually fits. Of a larger one, the page keeps the part around one moment, and
//! has gaps in place of the rest. An event that is on trails has their positions in an additional field.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::Write;
use std::ops::Range;

use base64::prelude::{BASE64_STANDARD, Engine};
use flate2::Compression;
use flate2::write::GzEncoder;
use rashomon_core::{Map, NodeId, SmallMap, Time, Trace, TraceEvent, Value};
use rashomon_results::store::redact;
use rashomon_results::trails::{Follower, TrailSet, Trails};
use serde::Serialize;

use super::super::data::quote_large_numbers;
use super::super::logs::without_module;

/// Maximum size of the lines before and after packing, in bytes.
const MAX_LINES: usize = 10 << 20;
const MAX_PACKED: usize = 1_800_000;

/// An event, and the trails that it is on.
type Entry<'a> = (&'a TraceEvent, TrailSet);

/// The part of a trace that is in the page.
#[derive(Debug, Default)]
pub(crate) struct Packed {
    pub(crate) text: String,
    /// Number of events that are in the trace, but not in the page.
    pub(crate) omitted: u64,
}

/// Packs as much of the trace around `focus` as fits.
pub(crate) fn pack(trace: &Trace, trails: &Trails, focus: Time) -> Packed {
    let mut follower = Follower::new(trails);
    let mut events: Vec<Entry<'_>> =
        trace.events.iter().map(|event| (event, follower.trails_of(event))).collect();
    // The pane of the logs reads their own files, which also have the output of clients and commands.
    events.retain(|(event, trails)| !matches!(event, TraceEvent::Log { .. }) || !trails.is_empty());
    let centre = events.partition_point(|(event, _)| event.at() <= focus);
    let mut room = MAX_LINES;
    loop {
        let (kept, middle) = window(&events, centre, room);
        let (before, after) = (&events[..kept.start], &events[kept.end..]);
        let mut lines = Vec::new();
        let mut omitted = write_gap(before, room / 8, &mut lines);
        write_states(before, room / 8, &mut lines);
        lines.extend(middle);
        omitted += write_gap(after, room / 8, &mut lines);
        let text = compress(&lines);
        if text.len() <= MAX_PACKED || room == 0 {
            return Packed { text, omitted };
        }
        room = room.min(lines.len()) * 2 / 3;
    }
}

/// The events around `centre` that fit in `room` bytes, and their lines. Causes come before an anomaly, so
/// most of the room is for earlier events.
fn window(events: &[Entry<'_>], centre: usize, mut room: usize) -> (Range<usize>, Vec<u8>) {
    let (mut earlier, mut later) = (Vec::new(), Vec::new());
    while earlier.len() + later.len() < events.len() {
        let (start, end) = (centre - earlier.len(), centre + later.len());
        let goes_back = start > 0 && (end == events.len() || earlier.len() <= 3 * later.len());
        let (next, side) = if goes_back { (start - 1, &mut earlier) } else { (end, &mut later) };
        let line = line(events[next]);
        let Some(left) = room.checked_sub(line.len()) else { break };
        room = left;
        side.push(line);
    }
    earlier.reverse();
    let kept = centre - earlier.len()..centre + later.len();
    earlier.append(&mut later);
    (kept, earlier.concat())
}

/// Writes a gap in place of `events`, and up to `room` bytes each of their landmarks and their trails.
/// Returns the number of events that it omits.
fn write_gap(events: &[Entry<'_>], room: usize, lines: &mut Vec<u8>) -> u64 {
    let Some(at) = events.first().map(|(event, _)| event.at()) else { return 0 };
    let (mut until, mut omitted, mut remaining) = (at, 0, Vec::new());
    let (mut landmark_room, mut trail_room) = (room, room);
    let mut dropped: BTreeMap<&str, u64> = BTreeMap::new();
    for &(event, trails) in events {
        until = until.max(event.at());
        let mut add = |name, count| {
            let sum = dropped.entry(name).or_default();
            *sum = sum.saturating_add(count);
        };
        let room = if event.is_landmark() { &mut landmark_room } else { &mut trail_room };
        if let TraceEvent::Gap { until: end, dropped: counts, .. } = event {
            until = until.max(*end);
            for (name, count) in counts {
                add(name.as_str(), *count);
            }
        } else if (event.is_landmark() || !trails.is_empty()) && *room > 0 {
            let line = line((event, trails));
            *room = room.saturating_sub(line.len());
            remaining.extend(line);
        } else {
            add(event.name(), 1);
            omitted += 1;
        }
    }
    let dropped = dropped.into_iter().map(|(name, count)| (name.to_owned(), count)).collect();
    TraceEvent::Gap { at, until, dropped }.write_line(lines);
    lines.extend(remaining);
    omitted
}

/// Writes the states that are known after `events`, if they fit in `room` bytes.
fn write_states(events: &[Entry<'_>], room: usize, lines: &mut Vec<u8>) {
    let Some(at) = events.last().map(|(event, _)| event.at()) else { return };
    let mut states: SmallMap<NodeId, Map<String, Value>> = SmallMap::new();
    for (event, _) in events {
        match event {
            TraceEvent::State { node, fields, full: true, .. } => drop(states.insert(*node, fields.clone())),
            TraceEvent::State { node, fields, .. } => {
                states.entry(*node).and_modify(|known| known.extend(fields.clone()));
            }
            TraceEvent::Boot { node, .. } | TraceEvent::End { node, .. } => drop(states.remove(node)),
            TraceEvent::Gap { .. } => states.clear(),
            _ => {}
        }
    }
    let state =
        |(node, fields)| line((&TraceEvent::State { at, node, fields, full: true }, TrailSet::default()));
    let states: Vec<u8> = states.into_iter().flat_map(state).collect();
    if states.len() <= room {
        lines.extend(states);
    }
}

fn line((event, trails): Entry<'_>) -> Vec<u8> {
    #[derive(Serialize)]
    struct OnTrails<'a> {
        #[serde(flatten)]
        event: &'a TraceEvent,
        trails: Vec<usize>,
    }
    let mut event = Cow::Borrowed(event);
    // Most events are messages, which need no copy.
    if matches!(*event, TraceEvent::State { .. } | TraceEvent::Probe { .. } | TraceEvent::Log { .. }) {
        match event.to_mut() {
            TraceEvent::State { fields, .. } => fields.values_mut().for_each(quote_large_numbers),
            TraceEvent::Probe { probe, .. } => probe.fields.values_mut().for_each(quote_large_numbers),
            TraceEvent::Log { text, .. } => *text = without_module(text),
            _ => {}
        }
    }
    let mut line = Vec::with_capacity(256);
    if trails.is_empty() {
        event.write_line(&mut line);
    } else {
        let event = OnTrails { event: &event, trails: trails.positions().collect() };
        serde_json::to_writer(&mut line, &event).expect("an event is plain data");
        line.push(b'\n');
    }
    line
}

fn compress(lines: &[u8]) -> String {
    let mut gzip = GzEncoder::new(Vec::new(), Compression::new(3));
    // Redact now, because the redactor of the page cannot read compressed text.
    let written = gzip.write_all(redact(str::from_utf8(lines).expect("JSON is UTF-8")).as_bytes());
    BASE64_STANDARD.encode(written.and_then(|()| gzip.finish()).expect("writing to memory cannot fail"))
}

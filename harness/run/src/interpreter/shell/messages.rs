//! The command `messages`.

use std::collections::BTreeSet;

use rashomon_core::{NodeNames, SmallMap, TraceEvent};
use rashomon_results::counted;
use rashomon_results::terminal::{Align, Table};

use crate::trace::Unseen;

/// Maximum number of rows. The latest are shown.
const MAX_ROWS: usize = 60;

/// Lists the messages that have one of the kinds and one of the nodes in `filter`. Unless it names a kind,
/// messages that differ only in numbers share a row, so that heartbeats do not hide the rest.
///
/// The other messages stay in `unseen`.
pub(super) fn list(unseen: &mut Unseen, filter: &[String], names: &NodeNames, width: usize) -> String {
    let nodes: Vec<_> = filter.iter().filter_map(|word| names.parse(word).ok()).collect();
    let kinds: Vec<_> = filter.iter().filter(|word| names.parse(word).is_err()).collect();
    let mut undelivered = SmallMap::new();
    for event in &unseen.events {
        if let TraceEvent::Undelivered { link, sequence, because, .. } = event {
            undelivered.insert((link, sequence), because);
        }
    }
    let mut rows: Vec<(u64, Vec<String>)> = Vec::new();
    let mut other_kinds = BTreeSet::new();
    let mut listed = BTreeSet::new();
    let mut similar = SmallMap::new();
    for event in &unseen.events {
        let TraceEvent::Message { at, link, sequence, fate, kind, reply, text, .. } = event else { continue };
        let has_node = nodes.is_empty() || nodes.contains(&link.from) || nodes.contains(&link.to);
        let has_kind = kinds.is_empty() || kinds.contains(&kind);
        if !has_node || !has_kind {
            other_kinds.insert(kind.as_str());
            continue;
        }
        listed.insert((*link, *sequence));
        let fate = undelivered.get(&(link, sequence)).map_or_else(|| fate.join(", "), ToString::to_string);
        let key = (link, kind, reply, fate.clone(), text.replace(|c: char| c.is_ascii_digit(), ""));
        let row = if kinds.is_empty() { *similar.entry(key).or_insert(rows.len()) } else { rows.len() };
        if row == rows.len() {
            let ends = format!("{} -> {}", names.of(link.from), names.of(link.to));
            let kind = if *reply { format!("{kind} (reply)") } else { kind.clone() };
            let content = if fate.is_empty() { text.clone() } else { format!("[{fate}] {text}") };
            rows.push((0, vec![at.to_string(), ends, kind, content]));
        }
        rows[row].0 += 1;
    }
    let earlier: u64 = rows.drain(..rows.len().saturating_sub(MAX_ROWS)).map(|(count, _)| count).sum();
    let mut table = Table::new(&["time", "link", "kind", "count", "content"].map(|name| (name, Align::Left)));
    let is_empty = rows.is_empty();
    for (count, mut cells) in rows {
        cells.insert(3, count.to_string());
        table.row(cells);
    }
    let shown = if !is_empty {
        table.render(width)
    } else if other_kinds.is_empty() {
        "no messages".to_owned()
    } else {
        format!("no such messages; the others are: {:.500}", Vec::from_iter(other_kinds).join(", "))
    };
    unseen.events.retain(|event| match event {
        TraceEvent::Message { link, sequence, .. } | TraceEvent::Undelivered { link, sequence, .. } => {
            !listed.contains(&(*link, *sequence))
        }
        _ => false,
    });
    match earlier + std::mem::take(&mut unseen.left_out) {
        0 => shown,
        others => format!("{shown}\nnot shown: {}", counted(others, "other message", "other messages")),
    }
}

//! The nodes, the anomalies and their trails, as the scripts of the stepper need them.

use rashomon_core::{Anomaly, NodeId, SmallMap};
use rashomon_results::Blame;
use rashomon_results::anomalies::moment;
use rashomon_results::describe;
use rashomon_results::trails::{Subject, Trails};
use serde::Serialize;

use super::super::logs;
use super::detail::LONGEST_TEXT;
use super::{Parts, micros};

/// What the page calls a node.
#[derive(Debug, Serialize)]
pub(super) struct Node {
    name: String,
    role: Option<String>,
}

/// An anomaly whose time is known.
#[derive(Debug, Serialize)]
pub(super) struct Window {
    name: String,
    because: String,
    /// The last evidence that all was well, or else the start of the anomaly's first operation.
    from: u64,
    /// The first evidence of the anomaly.
    at: u64,
}

/// What a trail follows. The events of the trace name their trails, and operations have these fields.
#[derive(Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Trail {
    Key(String),
    Op(u64),
}

pub(super) fn trails(trails: &Trails) -> Vec<Trail> {
    let trail = |subject: &Subject| match subject {
        Subject::Key(key) => Trail::Key(describe::clean(key, LONGEST_TEXT)),
        Subject::Operation(index) => Trail::Op(*index),
    };
    trails.all.iter().map(|one| trail(&one.subject)).collect()
}

pub(super) fn nodes(parts: &Parts<'_>) -> SmallMap<NodeId, Node> {
    let names = parts.names();
    let counted = parts.network.iter().flat_map(|network| &network.nodes).map(|report| report.node);
    let node = |id| (id, Node { name: describe::clean(&names.of(id), 40), role: parts.role(id) });
    counted.chain(names.iter().map(|(id, _)| id)).map(node).collect()
}

pub(super) fn windows(parts: &Parts<'_>) -> Vec<Window> {
    let window = |anomaly: &Anomaly| {
        let at = moment(anomaly, parts.history)?;
        let first = || describe::core(parts.history, anomaly).first().map(|(invoke, _)| invoke.time);
        let from = Blame::of(anomaly).map(|blame| blame.from).or_else(first).unwrap_or(at);
        Some(Window {
            name: describe::clean(&anomaly.name, 80),
            because: describe::clean(&anomaly.because, 2000),
            from: micros(from.min(at)),
            at: micros(at),
        })
    };
    logs::drawn(parts).into_iter().filter_map(window).collect()
}

//! Data that a node has shown, and has then lacked for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::generator::Keys;
use rashomon_core::{Kind, NodeId, Op, Time};

use super::{Invocations, key, prune};

/// A time during which a node lacked data that it has shown both before and afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Absence {
    /// The node that answered the reads.
    pub node: NodeId,
    /// From the end of the first read that lacked the data to the beginning of the last.
    pub span: Range<Time>,
}

/// The elements that each node has shown. Data that never returns is left to the checkers.
#[derive(Debug, Default)]
pub(crate) struct Sightings {
    invocations: Invocations,
    by_key: BTreeMap<String, Vec<Sighting>>,
    /// The longest absence that has ended since the last was taken.
    longest: Option<Absence>,
}

#[derive(Debug)]
struct Sighting {
    element: i64,
    node: NodeId,
    first_shown: Time,
    missing: Option<Range<Time>>,
}

impl Sightings {
    /// Handles any event. If it completes a read, `shown` has the elements that the read has found.
    pub(crate) fn update(&mut self, thread: usize, op: &Op, shown: Option<BTreeSet<i64>>) {
        let invoked = self.invocations.update(thread, op);
        let Some(mut shown) = shown.filter(|_| op.kind == Kind::Ok) else { return };
        let Some(node) = op.node.as_ref().and_then(|name| name.parse().ok()) else { return };
        let sightings = self.by_key.entry(key(op).to_owned()).or_default();
        let length = |span: &Range<Time>| span.end.since(span.start);
        for sighting in sightings.iter_mut().filter(|sighting| sighting.node == node) {
            if !shown.remove(&sighting.element) {
                if invoked >= sighting.first_shown {
                    let span = sighting.missing.get_or_insert(op.time..op.time);
                    span.end = span.end.max(invoked);
                }
            } else if let Some(span) = sighting.missing.take_if(|span| invoked >= span.start)
                && self.longest.as_ref().is_none_or(|longest| length(&longest.span) < length(&span))
            {
                self.longest = Some(Absence { node, span });
            }
        }
        let first_shown = op.time;
        sightings.extend(shown.into_iter().map(|element| Sighting {
            element,
            node,
            first_shown,
            missing: None,
        }));
    }

    pub(crate) fn take_absence(&mut self) -> Option<Absence> {
        self.longest.take()
    }

    /// Forgets an element that a client is about to remove.
    pub(super) fn forget(&mut self, key: &str, element: i64) {
        if let Some(sightings) = self.by_key.get_mut(key) {
            sightings.retain(|sighting| sighting.element != element);
        }
    }

    pub(super) fn prune(&mut self, keys: &Keys) {
        prune(&mut self.by_key, keys);
    }
}

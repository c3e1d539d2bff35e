//! Data that a node has shown, and has then lacked for a while.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rashomon_core::generator::Keys;
use rashomon_core::{Kind, NodeId, Op, Time};

use super::{Invocations, key, prune};

/// A time during which a node lacked data that it has shown both before and afterwards.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Absence {
    /// The node that answered the reads.
    pub node: NodeId,
    /// From the end of the first read that lacked the data to the beginning of the last, at one process.
    pub span: Range<Time>,
}

/// The elements that each node has shown. Data that never returns is left to the checkers.
#[derive(Debug, Default)]
pub struct Sightings {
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
    /// The reads that have lacked the element since the node's current process began.
    missing: Option<Range<Time>>,
    /// The longest such span at an earlier process, since the element was last shown.
    missed_earlier: Option<Range<Time>>,
}

fn length(span: &Range<Time>) -> Duration {
    span.end.since(span.start)
}

impl Sighting {
    /// Ends the current absence, and returns the longest since the element was last shown.
    fn take_longest(&mut self) -> Option<Range<Time>> {
        self.missed_earlier.take().into_iter().chain(self.missing.take()).max_by_key(length)
    }
}

impl Sightings {
    /// Handles any event. If it completes a read, `shown` has the elements that the read has found.
    pub(crate) fn update(&mut self, thread: usize, op: &Op, shown: Option<BTreeSet<i64>>) {
        let invoked = self.invocations.update(thread, op);
        let Some(mut shown) = shown.filter(|_| op.kind == Kind::Ok) else { return };
        let Some(node) = op.node.as_ref().and_then(|name| name.parse().ok()) else { return };
        let sightings = self.by_key.entry(key(op).to_owned()).or_default();
        for sighting in sightings.iter_mut().filter(|sighting| sighting.node == node) {
            if !shown.remove(&sighting.element) {
                if invoked >= sighting.first_shown {
                    let span = sighting.missing.get_or_insert(op.time..op.time);
                    span.end = span.end.max(invoked);
                }
            } else if sighting.missing.as_ref().is_none_or(|span| invoked >= span.start)
                && let Some(span) = sighting.take_longest()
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
            missed_earlier: None,
        }));
    }

    /// Ends the absences at nodes whose process has ended. If the next process lacks the same data, it may
    /// have lost it anew, and no read has shown that it was missing in between.
    pub fn observe_crash(&mut self, nodes: &[NodeId]) {
        for sighting in self.by_key.values_mut().flatten().filter(|sighting| nodes.contains(&sighting.node)) {
            sighting.missed_earlier = sighting.take_longest();
        }
    }

    /// If a recent read has shown data again that its node had lacked, returns for how long it was missing.
    pub fn take_absence(&mut self) -> Option<Absence> {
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

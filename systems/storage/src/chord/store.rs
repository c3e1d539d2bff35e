//! The keys: each has a set, which clients extend and read at its owner.

use std::collections::BTreeSet;

use rashomon_core::NodeId;
use rashomon_core::rand::RngExt;

use super::node::{ChordNode, Cx};
use super::protocol::{Ask, CopyId, Elements, Probe, Record};
use super::ring::Position;
use super::segment::Segment;

/// Maximum number of elements that an owner lets clients add, since a set travels in one message.
pub(super) const MAX_ELEMENTS: usize = 256;

/// A node persists how much of another copy it has received whenever that passes a multiple of this version,
/// even if no element was new. After a restart, it gets at most so many elements again.
const RECEIVED_STEP: usize = 4096;

impl ChordNode {
    /// The segment that contains a key.
    fn segment_of(&self, key: &str) -> NodeId {
        let (circle, position) = (&self.config.circle, Position::of_key(key));
        circle[circle.partition_point(|(end, _)| *end < position) % circle.len()].1
    }

    fn elements(&self, key: &str) -> Option<&Elements> {
        self.segments.get(&self.segment_of(key))?.get(key)
    }

    /// The number of keys of which it has a set.
    pub(super) fn keys(&self) -> usize {
        self.segments.values().map(Segment::keys).sum()
    }

    /// Adds sets to a segment, and persists the elements that are new. `received` names another copy, and the
    /// version up to which the node then has its changes.
    pub(super) fn add(
        &mut self,
        segment: NodeId,
        sets: &[(String, Elements)],
        received: Option<(CopyId, usize)>,
        cx: &mut Cx<'_>,
    ) {
        let copy = self.segments.entry(segment).or_insert_with(|| Segment::new(CopyId(cx.rng().random())));
        let before = copy.version;
        let add = |(key, elements): &(String, Elements)| Some((key.clone(), copy.add(key, elements)?));
        let new: Vec<(String, Elements)> = sets.iter().filter_map(add).collect();
        let has_passed_step = received.is_some_and(|(other, version)| {
            copy.received.insert(other, version).unwrap_or(0) / RECEIVED_STEP < version / RECEIVED_STEP
        });
        let (id, after) = (copy.id, copy.version);
        if after > before || has_passed_step {
            self.persist(Record::Elements { segment, copy: id, sets: new, received }, cx);
            cx.probe(Probe::Grown { segment, before, after });
        }
    }

    /// Whether a client adds to a set that has no room.
    pub(super) fn is_full(&self, ask: &Ask) -> bool {
        let Ask::Add { key, .. } = ask else { return false };
        self.elements(key).is_some_and(|elements| elements.len() >= MAX_ELEMENTS)
    }

    /// Carries out a client's request on the node's own copy, and returns the elements if the client reads
    /// them.
    pub(super) fn execute(&mut self, ask: &Ask, cx: &mut Cx<'_>) -> Option<BTreeSet<i64>> {
        match ask {
            Ask::Add { key, element } => {
                self.add(self.segment_of(key), &[(key.clone(), BTreeSet::from([*element]).into())], None, cx);
                let size = self.elements(key).map_or(0, |elements| elements.len());
                cx.probe(Probe::Added { key: key.clone(), size });
                None
            }
            Ask::ReadSet { key } | Ask::Lookup { key } => {
                Some(self.elements(key).map_or_default(|elements| BTreeSet::clone(elements)))
            }
        }
    }

    pub(super) fn describe_set(&self, key: &str) -> Option<String> {
        let (size, segment) = (self.elements(key)?.len(), self.segment_of(key));
        let part = if self.owns(segment) {
            "owner"
        } else if self.is_pending(segment) {
            "to hand over"
        } else {
            "replica"
        };
        Some(format!("identifier {}, size {size}, {part}", Position::of_key(key)))
    }
}

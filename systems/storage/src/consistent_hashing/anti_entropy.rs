//! Anti-entropy: how copies become equal in `dynamo`, whatever was lost on the way (Dynamo, 4.7).
//!
//! A node contacts the others one after the other, and names the versions that it has seen of each key which
//! the other one replicates. The other one asks for what it lacks.
//!
//! Nodes do this with every key that they have. So it is also how copies reach replicas: from a node that
//! took the place of an absent replica (*hinted handoff*; Dynamo, 4.6), and from former replicas after a
//! change of the ring (4.9).
//!
//! A node with many keys first sends a digest of each range, and names only the keys of ranges that differ.
//! A node that is no replica has only some keys of a range, so its digest always differs. The receiver
//! therefore remembers the digests of which it has found every version in its own copies.

use std::collections::BTreeSet;

use rashomon_core::{NodeId, SmallMap};
use rashomon_kit::few;
use rashomon_kit::kv::Digest;
use tracing::info;

use super::config::Cx;
use super::node::{MESSAGE_BYTES, RingNode};
use super::protocol::{KeyVersions, Message, Part};
use super::ring::KeyRange;

/// A node with more keys sends digests.
const MAX_NAMED: usize = 256;
/// Maximum number of bytes of JSON that a range and its digest have.
const DIGEST_BYTES: usize = 32;

/// The latest comparison of each range with each other node. It is only in memory.
pub(super) type Comparisons = SmallMap<(NodeId, KeyRange), Comparison>;

/// What a node has found of another node's range in its own copies.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// The digest of the other node.
    digest: Digest,
    /// The parts of which this node lacks nothing.
    found: BTreeSet<usize>,
    /// Whether these are all parts.
    is_complete: bool,
}

impl RingNode {
    /// Compares versions with another node.
    pub(super) fn compare(&self, peer: NodeId, cx: &mut Cx<'_>) {
        if self.config.is_strict() {
            return;
        }
        if self.copies.objects.len() <= cx.limit(MAX_NAMED, 16) {
            let keys = self.copies.objects.iter().map(|(key, _)| key);
            for seen in self.versions(keys.filter(|key| self.replicas(key).contains(&peer)), cx) {
                cx.send(peer, Message::Compare { seen });
            }
            return;
        }
        let shared = self.copies.summaries.iter().filter(|(range, _)| self.ranges.is_on(**range, peer));
        let digests: Vec<(KeyRange, Digest)> =
            shared.map(|(range, summary)| (*range, summary.digest)).collect();
        for digests in digests.chunks(MESSAGE_BYTES / DIGEST_BYTES) {
            cx.send(peer, Message::Digests(digests.to_vec()));
        }
    }

    /// The versions of these keys, in lists that each fit into a message.
    fn versions<'k>(&self, keys: impl Iterator<Item = &'k String>, cx: &Cx<'_>) -> Vec<Vec<KeyVersions>> {
        let (mut lists, mut list, mut bytes) = (Vec::new(), Vec::new(), 0);
        for key in keys {
            let Some(object) = self.copies.objects.get(key) else { continue };
            bytes += rashomon_kit::kv::key_bytes(key) + 32 * (object.seen.len() + 4);
            if bytes > cx.limit(MESSAGE_BYTES, 1000) {
                lists.push(std::mem::take(&mut list));
                bytes = 0;
            }
            list.push((key.clone(), object.version, object.seen.clone()));
        }
        lists.extend((!list.is_empty()).then_some(list));
        lists
    }

    /// Asks for the versions in the ranges of which the node may lack some.
    pub(super) fn on_digests(&self, from: NodeId, digests: Vec<(KeyRange, Digest)>, cx: &mut Cx<'_>) {
        let differs = |(range, digest): &(KeyRange, Digest)| {
            self.copies.summaries.get(range).is_none_or(|own| own.digest != *digest)
                && (self.comparisons.get(&(from, *range)))
                    .is_none_or(|last| last.digest != *digest || !last.is_complete)
        };
        let ranges: Vec<KeyRange> = digests.into_iter().filter(differs).map(|(range, _)| range).collect();
        if !ranges.is_empty() {
            cx.send(from, Message::Differ(ranges));
        }
    }

    /// Names the versions of each key in these ranges.
    pub(super) fn on_differ(&self, from: NodeId, ranges: Vec<KeyRange>, cx: &mut Cx<'_>) {
        for range in ranges {
            let Some(summary) = self.copies.summaries.get(&range) else { continue };
            let lists = self.versions(summary.keys.iter().map(|(key, _)| key), cx);
            let total = lists.len();
            for (number, seen) in lists.into_iter().enumerate() {
                let part = Part { range, digest: summary.digest, number, total };
                cx.send(from, Message::ComparePart { part, seen });
            }
        }
    }

    /// Compares a part of a range, and remembers if the node lacks nothing of it.
    pub(super) fn on_compare_part(
        &mut self,
        from: NodeId,
        part: Part,
        seen: Vec<KeyVersions>,
        cx: &mut Cx<'_>,
    ) {
        if self.ask_for_missing(from, seen, cx) {
            return;
        }
        let comparison = self.comparisons.entry((from, part.range)).or_default();
        if comparison.digest != part.digest {
            *comparison = Comparison { digest: part.digest, ..Comparison::default() };
        }
        comparison.found.insert(part.number);
        comparison.is_complete = comparison.found.len() == part.total;
    }

    /// Asks for the keys of which the node lacks versions. Returns whether there are any.
    pub(super) fn ask_for_missing(&self, from: NodeId, seen: Vec<KeyVersions>, cx: &mut Cx<'_>) -> bool {
        let lacks = |(key, version, seen): &KeyVersions| {
            self.copies
                .objects
                .get(key)
                .is_none_or(|object| object.version < *version || !object.has_seen(seen))
        };
        let keys: Vec<String> = seen.into_iter().filter(lacks).map(|(key, ..)| key).collect();
        if keys.is_empty() {
            return false;
        }
        info!("anti-entropy: {from} has newer versions of the keys {}", few(&keys));
        cx.send(from, Message::Missing { keys });
        true
    }

    /// Sends the copies that another node lacks.
    pub(super) fn on_missing(&self, from: NodeId, keys: Vec<String>, cx: &mut Cx<'_>) {
        for key in keys {
            let object = self.object(&key);
            cx.send(from, Message::Repair { key, object });
        }
    }
}

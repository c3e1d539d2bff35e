//! Snapshots, which replace the old transactions of a history (ATC 4.3).
//!
//! A server keeps its latest transactions, which are enough for a follower that was away for a short time. A
//! follower that is further behind gets the leader's tree instead, which ZooKeeper calls SNAP. All that this
//! follower has delivered is older than that tree, so it loses no committed transaction.

use std::fmt;

use serde::{Deserialize, Serialize};
use tracing::info;

use super::log::{Log, MAX_BYTES};
use super::node::Server;
use super::protocol::{Epoch, Packet, Record};
use super::system::Cx;
use super::tree::Tree;

/// What a server has on disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    pub(super) accepted: Epoch,
    pub(super) current: Epoch,
    pub(super) log: Log,
    /// The state after a part of the history that is committed.
    pub(super) tree: Tree,
}

/// A part of the JSON text of a tree.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TreePart(pub(super) String);

impl fmt::Debug for TreePart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.0.len())
    }
}

/// The packets that give a follower this tree, which `log` has led to.
pub(super) fn tree_packets(tree: &Tree, log: &Log) -> Vec<Packet> {
    let text = serde_json::to_string(tree).expect("a tree is plain data");
    let (mut rest, mut packets) = (text.as_str(), Vec::new());
    while !rest.is_empty() {
        // A message escapes the quotes of the text, which at most doubles its length.
        let (part, later) = rest.split_at(rest.floor_char_boundary(MAX_BYTES / 2));
        packets.push(Packet::TreePart(TreePart(part.to_owned())));
        rest = later;
    }
    packets.push(Packet::TreeEnd { transactions: log.place(tree.zxid) });
    packets
}

impl Server {
    /// Takes a snapshot if the server has just `delivered` many transactions, or if its history is long.
    pub(super) fn compact(&mut self, delivered: usize, cx: &mut Cx<'_>) {
        let zxid = self.clients.zxid();
        if delivered >= cx.limit(1024, 32) || self.log.kept(zxid) >= cx.limit(100_000, 128) {
            self.log.purge(zxid, cx.limit(4096, 16));
            self.write_snapshot(cx);
        }
    }

    /// Replaces the tree and the history by the leader's tree, which contains so many `transactions`.
    pub(super) fn install(&mut self, text: &str, transactions: usize, cx: &mut Cx<'_>) {
        let tree: Tree = serde_json::from_str(text).expect("a channel loses and reorders nothing");
        info!("replaces its history up to {} by the leader's tree at {}", self.log.last(), tree.zxid);
        self.log = Log::after(tree.zxid, transactions);
        self.clients.tree = tree;
        self.write_snapshot(cx);
    }

    fn write_snapshot(&self, cx: &mut Cx<'_>) {
        let (log, tree) = (self.log.clone(), self.clients.tree.clone());
        let snapshot = Snapshot { accepted: self.accepted, current: self.current, log, tree };
        cx.checkpoint(vec![Record::Snapshot(Box::new(snapshot))]);
    }
}

//! The NameNode: which files and blocks there are, who may write them, and where the replicas are.
//!
//! The edit log has the files, their leases, and the stamps of their blocks. Which DataNode has which replica
//! is not in it: DataNodes report that.

use std::collections::{BTreeMap, BTreeSet};

use rand::seq::{IteratorRandom, SliceRandom};
use rashomon_core::{BootError, Node, NodeId};
use rashomon_kit::{few_entries, names};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::{ANSWER_BEFORE_LOG, LEASE_NOT_CHECKED, STALE_STAMP_ACCEPTED};
use super::leases::Lease;
use super::protocol::{BlockId, CallId, HdfsProtocol, Message, Probe, Record, Stamp, Target, Timer};
use super::system::{Config, Cx};
use crate::recent::Recent;
use crate::servers::Journal;

/// Maximum number of blocks in a file, so that their locations fit into one message. HDFS also limits the
/// number of blocks.
const MAX_BLOCKS: usize = 64;
/// Maximum number of replicas of a block that are listed for a reader, to keep the message small.
const MAX_LOCATED: usize = 16;
/// This many blocks get another replica at a time, or more if [`REPLICATION_ROUNDS`] needs that.
const COPIED_AT_ONCE: usize = 64;
/// The number of rounds in which every block can get another replica, however many blocks there are.
const REPLICATION_ROUNDS: usize = 32;

/// The NameNode.
#[derive(Debug)]
pub(super) struct NameNode {
    pub(super) config: Config,
    /// The last stamp that was given out.
    stamp: Stamp,
    pub(super) files: BTreeMap<String, File>,
    pub(super) blocks: BTreeMap<BlockId, Block>,
    /// The DataNodes that send heartbeats.
    alive: BTreeSet<NodeId>,
    /// Whether the NameNode has restarted and is still learning where the replicas are. A pipeline or
    /// recovery that started now would miss some of them.
    is_in_safe_mode: bool,
    journal: Journal,
    recent: Recent<BlockId>,
}

#[derive(Debug, Default)]
pub(super) struct File {
    pub(super) blocks: Vec<BlockId>,
    pub(super) lease: Option<Lease>,
}

#[derive(Debug)]
pub(super) struct Block {
    pub(super) file: String,
    /// Replicas with an earlier stamp are stale: they may lack acknowledged values.
    pub(super) stamp: Stamp,
    /// The number of values when it was last complete.
    pub(super) length: u32,
    /// Whether a client is writing the block.
    pub(super) is_open: bool,
    /// The DataNodes that are alive and have an up-to-date replica.
    pub(super) replicas: BTreeSet<NodeId>,
}

impl NameNode {
    /// Rebuilds a NameNode from its edit log.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<NameNode, BootError> {
        let journal = Journal::new(records.len(), config.checkpoint_every);
        let (files, blocks, alive) = (BTreeMap::new(), BTreeMap::new(), BTreeSet::new());
        let (stamp, is_in_safe_mode) = (Stamp::default(), !records.is_empty());
        let mut node =
            NameNode { config, stamp, files, blocks, alive, is_in_safe_mode, journal, recent: Recent::new() };
        for record in records {
            match record {
                Record::Stamp(stamp) => node.stamp = stamp,
                Record::Lease { file, lease } => {
                    node.files.entry(file).or_default().lease = lease.map(|stamp| Lease::new(stamp, None));
                }
                Record::Block { file, block, stamp, length, is_open } => {
                    node.recent.touch(&block);
                    let known = node.block(&file, block);
                    (known.stamp, known.length, known.is_open) = (stamp, length, is_open);
                }
                Record::Replica { .. }
                | Record::Values { .. }
                | Record::Stop { .. }
                | Record::Delete { .. } => {
                    return Err(BootError("the NameNode's disk has a record of a DataNode".to_owned()));
                }
            }
        }
        Ok(node)
    }

    /// Returns a block of a file. An unknown block is created and appended to the file.
    fn block(&mut self, file: &str, block: BlockId) -> &mut Block {
        self.blocks.entry(block).or_insert_with(|| {
            self.files.entry(file.to_owned()).or_default().blocks.push(block);
            let (file, replicas) = (file.to_owned(), BTreeSet::new());
            Block { file, stamp: Stamp::default(), length: 0, is_open: true, replicas }
        })
    }

    pub(super) fn log(&mut self, record: Record, cx: &mut Cx<'_>) {
        let state = || {
            let lease = |(file, File { lease, .. }): (&String, &File)| Record::Lease {
                file: file.clone(),
                lease: lease.as_ref().map(|lease| lease.stamp),
            };
            // Block ids increase, so replaying the blocks in this order restores the order within each file.
            let blocks = self.blocks.iter().map(|(block, state)| state.record(*block));
            [Record::Stamp(self.stamp)]
                .into_iter()
                .chain(self.files.iter().map(lease))
                .chain(blocks)
                .collect()
        };
        self.journal.log(record, state, cx);
    }

    pub(super) fn log_block(&mut self, block: BlockId, cx: &mut Cx<'_>) {
        self.recent.touch(&block);
        self.log(self.blocks[&block].record(block), cx);
    }

    /// A stamp that was never given out.
    pub(super) fn next_stamp(&mut self, cx: &mut Cx<'_>) -> Stamp {
        self.stamp.0 += 1;
        self.log(Record::Stamp(self.stamp), cx);
        self.stamp
    }

    /// The live DataNodes in `among`, in random order.
    pub(super) fn choose(&self, among: &BTreeSet<NodeId>, cx: &mut Cx<'_>) -> Vec<NodeId> {
        let mut chosen: Vec<NodeId> = among.intersection(&self.alive).copied().collect();
        chosen.shuffle(cx.rng());
        chosen
    }

    /// The block to write under a new stamp: the last one if it is open, or a new one.
    pub(super) fn target(&self, file: &str, stamp: Stamp, cx: &mut Cx<'_>) -> Target {
        let blocks = self.files.get(file).map_or(&[][..], |file| &file.blocks);
        let open = blocks.last().filter(|block| self.blocks[block].is_open);
        let before = &blocks[..blocks.len() - usize::from(open.is_some())];
        let offset = before.iter().map(|block| self.blocks[block].length).sum();
        if let Some(block) = open {
            let Block { length, replicas, .. } = &self.blocks[block];
            let replicas = self.choose(replicas, cx);
            return Target { block: *block, offset, length: *length, replicas, is_new: false };
        }
        let mut replicas = self.choose(&self.alive, cx);
        replicas.truncate(self.config.copies);
        Target { block: BlockId(stamp.0), offset, length: 0, replicas, is_new: true }
    }

    /// Whether a file can be written: there are DataNodes for the next block, or with the last one if that is
    /// not full.
    pub(super) fn can_be_written(&self, file: &str) -> bool {
        let blocks = self.files.get(file).map_or(&[][..], |file| &file.blocks);
        match blocks.last().map(|block| &self.blocks[block]) {
            Some(last) if last.length < self.config.block_size => !last.replicas.is_empty(),
            _ => !self.alive.is_empty(),
        }
    }

    /// Whether a file has no room for another value.
    pub(super) fn is_full(&self, file: &str, cx: &Cx<'_>) -> bool {
        self.last_possible(file, cx).is_some_and(|last| last.length >= self.config.block_size)
    }

    /// The last block of a file, if no other may follow.
    fn last_possible(&self, file: &str, cx: &Cx<'_>) -> Option<&Block> {
        self.files.get(file)?.blocks.get(self.max_blocks(file, cx) - 1).map(|block| &self.blocks[block])
    }

    /// Maximum number of blocks in this file. In runs with reduced limits, only the first file gets the small
    /// limit, so that clients can still write to the others.
    fn max_blocks(&self, file: &str, cx: &Cx<'_>) -> usize {
        let is_first = self.files.keys().next().is_some_and(|first| first == file);
        if is_first { cx.limit(MAX_BLOCKS, 3) } else { MAX_BLOCKS }
    }

    /// The client has finished a block with this length.
    fn complete(&mut self, (block, length): (BlockId, u32), cx: &mut Cx<'_>) {
        if let Some(state) = self.blocks.get_mut(&block).filter(|block| block.is_open) {
            (state.length, state.is_open) = (length, false);
            self.log_block(block, cx);
        }
    }

    fn on_new_stamp(
        &mut self,
        client: NodeId,
        call: CallId,
        file: &str,
        finished: Option<(BlockId, u32)>,
        cx: &mut Cx<'_>,
    ) {
        if let Some(finished) = finished {
            self.complete(finished, cx);
            let last = self.last_possible(file, cx).map(|last| last.is_open);
            // The file is full. End the lease now, so that the client's next request learns this without
            // waiting for the lease to expire.
            if last == Some(false) {
                self.close(file, cx);
            }
            if last.is_some() || self.alive.is_empty() {
                return cx.send(client, Message::Refused { call });
            }
        }
        let stamp = self.next_stamp(cx);
        let target = finished.map(|_| self.target(file, stamp, cx));
        cx.send(client, Message::Stamped { call, stamp, target });
    }

    /// Logs a new pipeline: from now on, only these DataNodes get the block's data. The record must be on
    /// disk before any data of the pipeline is acknowledged.
    fn on_update_pipeline(
        &mut self,
        file: &str,
        lease: Stamp,
        block: BlockId,
        stamp: Stamp,
        replicas: Vec<NodeId>,
        cx: &mut Cx<'_>,
    ) {
        self.report_new_block(file, block, replicas.len(), cx);
        let state = self.block(file, block);
        if state.stamp < stamp {
            state.stamp = stamp;
            self.set_replicas(block, &replicas, cx);
            self.log_block(block, cx);
            cx.probe(Probe::Pipeline { file: file.to_owned(), lease, block, stamp, replicas });
        }
    }

    fn report_new_block(&self, file: &str, block: BlockId, replicas: usize, cx: &mut Cx<'_>) {
        if !self.blocks.contains_key(&block) {
            let blocks = 1 + self.files.get(file).map_or(0, |file| file.blocks.len());
            let (most, copies) = (self.max_blocks(file, cx), self.config.copies);
            cx.probe(Probe::NewBlock { block, blocks, most, replicas, copies });
        }
    }

    /// Records which DataNodes have the new stamp of a block. If one has been declared dead meanwhile, its
    /// timer restarts, so that it is removed again.
    pub(super) fn set_replicas(&mut self, block: BlockId, replicas: &[NodeId], cx: &mut Cx<'_>) {
        let Some(state) = self.blocks.get_mut(&block) else { return };
        state.replicas = replicas.iter().copied().collect();
        for server in state.replicas.difference(&self.alive) {
            cx.set_timer(Timer::Dead(*server), self.config.server_timeout);
        }
    }

    /// Records the replicas of a DataNode, and names the stale ones.
    fn on_heartbeat(&mut self, from: NodeId, reported: Vec<(BlockId, Stamp)>, cx: &mut Cx<'_>) {
        let mut is_news = self.alive.insert(from);
        if is_news {
            info!("DataNode {from} has registered");
        }
        cx.set_timer(Timer::Dead(from), self.config.server_timeout);
        let mut garbage = Vec::new();
        for (block, stamp) in reported {
            // An unknown block was never written: its client has not registered the first pipeline.
            let Some(state) = self.blocks.get_mut(&block) else { continue };
            if stamp >= state.stamp || cx.has(STALE_STAMP_ACCEPTED) {
                if state.replicas.insert(from) {
                    is_news = true;
                    self.recent.touch(&block);
                }
            } else {
                garbage.push((block, state.stamp));
            }
        }
        if is_news && self.is_in_safe_mode {
            cx.set_timer(Timer::SafeMode, 2 * self.config.heartbeat);
        }
        if !garbage.is_empty() {
            cx.send(from, Message::Delete { replicas: garbage });
        }
    }

    /// Gives more replicas to complete blocks that have too few. Blocks without any replica cannot be copied,
    /// so they do not count towards the limit for one round.
    fn replicate(&self, cx: &mut Cx<'_>) {
        let lacks_replicas = |(_, block): &(&BlockId, &Block)| {
            !block.is_open && (1..self.config.copies.min(self.alive.len())).contains(&block.replicas.len())
        };
        let at_once = cx.limit(COPIED_AT_ONCE, 8).max(self.blocks.len() / REPLICATION_ROUNDS);
        for (block, state) in self.blocks.iter().filter(lacks_replicas).take(at_once) {
            let from = state.replicas.iter().choose(cx.rng());
            // With another type of set, `choose` would draw other numbers, and stored seeds other runs.
            let to = self.alive.difference(&state.replicas).choose(cx.rng());
            if let (Some(from), Some(to)) = (from, to) {
                info!("re-replicating block {block} with stamp {} from {from} to {to}", state.stamp);
                cx.send(*from, Message::Transfer { block: *block, stamp: state.stamp, to: *to });
            }
        }
        cx.set_timer(Timer::Replicate, self.config.server_timeout);
    }

    fn on_locate(&self, client: NodeId, call: CallId, file: &str, cx: &mut Cx<'_>) {
        let blocks = self.files.get(file).map_or(&[][..], |file| &file.blocks);
        let place = |block: &BlockId| {
            (*block, self.blocks[block].replicas.iter().copied().take(MAX_LOCATED).collect())
        };
        let blocks: Vec<(BlockId, Vec<NodeId>)> = blocks.iter().map(place).collect();
        // After a restart, the NameNode does not know yet where blocks are. The client asks again.
        if blocks.iter().all(|(_, replicas)| !replicas.is_empty()) {
            cx.send(client, Message::Located { call, blocks });
        }
    }
}

impl Block {
    fn record(&self, block: BlockId) -> Record {
        let Block { stamp, length, is_open, .. } = *self;
        Record::Block { file: self.file.clone(), block, stamp, length, is_open }
    }

    fn describe(&self) -> String {
        let Block { file, stamp, length, replicas, .. } = self;
        let state = if self.is_open { "under construction" } else { "complete" };
        format!("file {file:.20}, stamp {stamp} on {replicas:?}, length {length}, {state}")
    }
}

impl Node<HdfsProtocol> for NameNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        for (file, state) in &self.files {
            let Some(lease) = &state.lease else { continue };
            cx.probe(Probe::Lease { file: file.clone(), lease: lease.stamp });
            self.limit_lease(file, cx);
        }
        cx.set_timer(Timer::Replicate, self.config.server_timeout);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        // Only the client with the lease may change a file.
        if let Message::NewStamp { call, file, lease, .. }
        | Message::UpdatePipeline { call, file, lease, .. }
        | Message::Complete { call, file, lease, .. } = &message
            && self.lease(file, *lease).is_none()
            && !cx.has(LEASE_NOT_CHECKED)
        {
            // A repeated `Complete` finds the lease gone. A refusal could overtake the first answer.
            let is_done = matches!(message, Message::Complete { last: (block, length), .. }
                if self.blocks.get(&block).is_some_and(|block| !block.is_open && block.length == length));
            let call = *call;
            return cx.send(from, if is_done { Message::Done { call } } else { Message::Refused { call } });
        }
        match message {
            // Ignore these calls in safe mode. The client will repeat them.
            Message::Append { .. } | Message::NewStamp { finished: Some(_), .. } if self.is_in_safe_mode => {}
            Message::Append { call, file } => self.on_append(from, call, &file, cx),
            Message::NewStamp { call, file, finished, .. } => {
                self.on_new_stamp(from, call, &file, finished, cx);
            }
            Message::UpdatePipeline { call, file, lease, block, stamp, replicas } => {
                if cx.has(ANSWER_BEFORE_LOG) {
                    cx.send(from, Message::Done { call });
                }
                self.on_update_pipeline(&file, lease, block, stamp, replicas, cx);
                cx.send(from, Message::Done { call });
            }
            Message::Complete { call, file, last, .. } => {
                self.complete(last, cx);
                self.close(&file, cx);
                cx.send(from, Message::Done { call });
            }
            Message::Renew { leases } => {
                for (file, stamp) in leases {
                    if let Some(lease) = self.lease(&file, stamp) {
                        lease.is_old = false;
                        self.limit_lease(&file, cx);
                    }
                }
            }
            Message::Locate { call, file } => self.on_locate(from, call, &file, cx),
            Message::Heartbeat { replicas } => self.on_heartbeat(from, replicas, cx),
            Message::Recovered { block, stamp, length, replicas } => {
                self.on_recovered(block, stamp, length, replicas, cx);
            }
            _ => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let stamps = self.blocks.iter().map(|(block, state)| (*block, state.stamp)).collect();
        let leased = self.files.keys().filter(|file| self.files[*file].lease.is_some()).cloned().collect();
        Some(Probe::Namespace { copies: self.config.copies, stamps, leased })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Dead(server) => {
                warn!("DataNode {server} sends no heartbeats, and counts as dead");
                self.alive.remove(&server);
                self.blocks.values_mut().for_each(|block| block.replicas.retain(|other| *other != server));
            }
            Timer::SafeMode => {
                info!("leaving safe mode with block reports from {}", names(&self.alive));
                self.is_in_safe_mode = false;
            }
            Timer::Replicate | Timer::HardLimit(_) | Timer::Recover(_) if self.is_in_safe_mode => {
                cx.set_timer(timer, self.config.heartbeat);
            }
            Timer::Replicate => self.replicate(cx),
            Timer::SoftLimit(file) => {
                if let Some(lease) = self.files.get_mut(&file).and_then(|file| file.lease.as_mut()) {
                    lease.is_old = true;
                }
            }
            Timer::HardLimit(file) | Timer::Recover(file) => self.recover(&file, cx),
            _ => {}
        }
    }

    fn describe(&self) -> Option<Value> {
        let leases =
            self.files.iter().filter_map(|(name, file)| Some((name, file.lease.as_ref()?.describe())));
        Some(json!({
            "DataNodes": names(&self.alive),
            "safe mode": self.is_in_safe_mode,
            "generation stamp": self.stamp,
            "leases": few_entries(leases),
            "blocks": self.blocks.len(),
            "recent blocks": self.recent.describe(|block| self.blocks.get(block).map(Block::describe)),
        }))
    }
}

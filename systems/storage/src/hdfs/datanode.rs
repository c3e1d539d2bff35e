//! A DataNode: it keeps replicas of blocks, and passes on what clients write.

use std::collections::BTreeMap;

use rashomon_core::{BootError, Node, NodeId, SmallMap};
use rashomon_kit::few_entries;
use serde_json::{Value, json};
use tracing::info;

use super::bugs::{ACK_BEFORE_END, ACK_BEFORE_SYNC, STAMP_GOES_BACK, WRITER_NOT_STOPPED};
use super::protocol::{BlockId, CallId, HdfsProtocol, Message, Packet, Probe, Record, Stamp, Timer};
use super::recovery::Recovery;
use super::system::{Config, Cx};
use crate::recent::Recent;
use crate::servers::{Journal, next_report};

/// A DataNode.
#[derive(Debug)]
pub(super) struct DataNode {
    pub(super) config: Config,
    pub(super) replicas: BTreeMap<BlockId, Replica>,
    /// The stamp that each block had when its replica was deleted here.
    deleted: BTreeMap<BlockId, Stamp>,
    /// The recoveries of which this DataNode is the primary.
    pub(super) recoveries: SmallMap<BlockId, Recovery>,
    /// The last replica that a heartbeat has named.
    reported: Option<BlockId>,
    journal: Journal,
    recent: Recent<BlockId>,
}

/// A replica of a block. Only the fields that the log records contain survive a restart.
#[derive(Debug, Default)]
pub(super) struct Replica {
    pub(super) stamp: Stamp,
    pub(super) values: Vec<i64>,
    /// Whether it is *finalized*. Otherwise a client writes it, or has done so.
    pub(super) is_final: bool,
    /// How many values readers may see while it is written: those that all later DataNodes of the pipeline
    /// have, too. Not known after a restart.
    visible: Option<u32>,
    /// Where packets come from, and acknowledgements go.
    upstream: Option<NodeId>,
    /// The number of the last packet that was passed on. None is passed on twice, or duplicates would
    /// multiply at each DataNode.
    last_packet: u64,
    /// The number of the last acknowledgement that was passed back. None is passed back twice.
    last_ack: u64,
    /// The stamp of the recovery that has stopped the writer.
    pub(super) stopped: Option<Stamp>,
}

impl Replica {
    pub(super) fn finalized(stamp: Stamp, values: Vec<i64>) -> Replica {
        Replica { stamp, values, is_final: true, ..Replica::default() }
    }

    pub(super) fn length(&self) -> u32 {
        self.values.len() as u32
    }

    fn describe(&self) -> String {
        let state = match (self.stopped, self.visible) {
            (Some(stamp), _) => format!("in recovery with stamp {stamp}"),
            _ if self.is_final => "finalized".to_owned(),
            (None, Some(visible)) => format!("being written, {visible} visible"),
            (None, None) => "waiting for recovery".to_owned(),
        };
        format!("stamp {}, length {}, {state}", self.stamp, self.length())
    }
}

impl DataNode {
    /// Rebuilds a DataNode from its disk.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<DataNode, BootError> {
        let journal = Journal::new(records.len(), config.checkpoint_every);
        let mut replicas: BTreeMap<BlockId, Replica> = BTreeMap::new();
        let mut deleted = BTreeMap::new();
        let mut recent = Recent::new();
        for record in records {
            if let Some(block) = record.block() {
                recent.touch(block);
            }
            match record {
                Record::Replica { block, stamp, values, is_final } => {
                    replicas.insert(block, Replica { stamp, values, is_final, ..Replica::default() });
                }
                Record::Values { block, values } => replicas.entry(block).or_default().values.extend(values),
                Record::Stop { block, stamp } => replicas.entry(block).or_default().stopped = Some(stamp),
                Record::Delete { block, latest } => {
                    replicas.remove(&block);
                    deleted.insert(block, latest);
                }
                Record::Stamp(_) | Record::Lease { .. } | Record::Block { .. } => {
                    return Err(BootError("a DataNode's disk has a record of the NameNode".to_owned()));
                }
            }
        }
        Ok(DataNode {
            config,
            replicas,
            deleted,
            recoveries: SmallMap::new(),
            reported: None,
            journal,
            recent,
        })
    }

    /// Persists a change that was already made to the replicas in memory.
    pub(super) fn log(&mut self, record: Record, cx: &mut Cx<'_>) {
        if let Some(block) = record.block() {
            self.recent.touch(block);
        }
        let whole = |(block, replica): (&BlockId, &Replica)| {
            let Replica { stamp, values, is_final, .. } = replica;
            Record::Replica { block: *block, stamp: *stamp, values: values.clone(), is_final: *is_final }
        };
        let state = || {
            let deleted = self.deleted.iter().map(|(&block, &latest)| Record::Delete { block, latest });
            let stopped = self
                .replicas
                .iter()
                .filter_map(|(&block, replica)| Some(Record::Stop { block, stamp: replica.stopped? }));
            deleted.chain(self.replicas.iter().map(whole)).chain(stopped).collect()
        };
        self.journal.log(record, state, cx);
    }

    /// Whether a deletion has shown that this stamp is stale. A late message must not create such a replica
    /// again: a delayed read would miss flushed values in it.
    fn is_stale(&self, block: BlockId, stamp: Stamp) -> bool {
        self.deleted.get(&block).is_some_and(|latest| stamp < *latest)
    }

    /// Replaces a replica, or adds it.
    pub(super) fn store(&mut self, block: BlockId, replica: Replica, cx: &mut Cx<'_>) {
        let (stamp, values, is_final) = (replica.stamp, replica.values.clone(), replica.is_final);
        self.replicas.insert(block, replica);
        self.log(Record::Replica { block, stamp, values: values.clone(), is_final }, cx);
        cx.probe(Probe::Replica { block, stamp, values, is_final });
    }

    fn heartbeat(&mut self, cx: &mut Cx<'_>) {
        for replicas in next_report(&self.replicas, &mut self.reported, |replica| replica.stamp) {
            cx.send(self.config.namenode, Message::Heartbeat { replicas });
        }
        cx.set_timer(Timer::Heartbeat, self.config.heartbeat);
    }

    /// Makes the replica a part of a new pipeline. From now on, packets of earlier ones are refused.
    fn on_prepare(
        &mut self,
        client: NodeId,
        block: BlockId,
        stamp: Stamp,
        length: u32,
        is_new: bool,
        cx: &mut Cx<'_>,
    ) {
        if is_new && !self.is_stale(block, stamp) {
            self.replicas.entry(block).or_default();
        }
        let Some(replica) = self.replicas.get_mut(&block) else { return };
        let latest = replica.stamp.max(replica.stopped.unwrap_or_default());
        if stamp > latest || stamp != replica.stamp && cx.has(STAMP_GOES_BACK) {
            let visible = replica.visible.max(Some(length));
            let values = std::mem::take(&mut replica.values);
            self.store(block, Replica { stamp, values, visible, ..Replica::default() }, cx);
        } else if stamp != replica.stamp {
            return;
        }
        cx.send(client, Message::Prepared { block, stamp });
    }

    /// The replica, if a pipeline with this stamp may still write it.
    fn written(&mut self, block: BlockId, stamp: Stamp, cx: &Cx<'_>) -> Option<&mut Replica> {
        let is_stopped = |replica: &Replica| replica.stopped.is_some() && !cx.has(WRITER_NOT_STOPPED);
        self.replicas.get_mut(&block).filter(|replica| replica.stamp == stamp && !is_stopped(replica))
    }

    /// Passes a packet on, and writes it. The last DataNode of the pipeline acknowledges it.
    fn on_packet(&mut self, from: NodeId, packet: Packet, cx: &mut Cx<'_>) {
        let Packet { block, stamp, number, offset, is_last, .. } = packet;
        let Some(replica) = self.written(block, stamp, cx) else { return };
        // Drop the packet if an earlier one is missing, or if the replica is already finalized. The client
        // repeats what is not acknowledged.
        if offset > replica.length() || replica.is_final && !is_last {
            return;
        }
        replica.upstream = Some(from);
        if let [next, rest @ ..] = packet.pipeline.as_slice()
            && number > replica.last_packet
        {
            replica.last_packet = number;
            cx.send(*next, Message::Packet(Packet { pipeline: rest.to_vec(), ..packet.clone() }));
        }
        let known = (replica.length() - offset) as usize;
        let values: Vec<i64> = packet.values.into_iter().skip(known).collect();
        replica.values.extend(&values);
        let (length, is_final) = (replica.length(), replica.is_final);
        let is_end = packet.pipeline.is_empty() || cx.has(ACK_BEFORE_END);
        if is_end && cx.has(ACK_BEFORE_SYNC) {
            self.acknowledge(block, stamp, number, length, is_last, cx);
        }
        if !values.is_empty() {
            self.log(Record::Values { block, values }, cx);
            cx.probe(Probe::Stored { block, stamp, length });
        }
        if is_last
            && !is_final
            && let Some(replica) = self.replicas.remove(&block)
        {
            self.store(block, Replica { is_final: true, ..replica }, cx);
        }
        if is_end {
            self.acknowledge(block, stamp, number, length, is_last, cx);
        }
    }

    /// Records that all later DataNodes of the pipeline have `length` values. Makes these values visible to
    /// readers, and passes the acknowledgement upstream.
    fn acknowledge(
        &mut self,
        block: BlockId,
        stamp: Stamp,
        number: u64,
        length: u32,
        is_last: bool,
        cx: &mut Cx<'_>,
    ) {
        let Some(replica) = self.written(block, stamp, cx) else { return };
        let length = length.min(replica.length());
        // After a restart, a late acknowledgement must not hide what later ones had confirmed.
        if replica.visible.is_some() || length == replica.length() {
            replica.visible = replica.visible.max(Some(length));
        }
        if let Some(upstream) = replica.upstream
            && number > replica.last_ack
        {
            replica.last_ack = number;
            let is_last = is_last && replica.is_final;
            cx.send(upstream, Message::Ack { block, stamp, number, length, is_last });
        }
    }

    fn on_read(&mut self, client: NodeId, call: CallId, block: BlockId, cx: &mut Cx<'_>) {
        let length = self
            .replicas
            .get(&block)
            .and_then(|replica| if replica.is_final { Some(replica.length()) } else { replica.visible });
        let Some(length) = length else { return cx.send(client, Message::Refused { call }) };
        // A replica that is shorter than its visible length shows what it has.
        let values: Vec<i64> = self.replicas[&block].values.iter().take(length as usize).copied().collect();
        cx.probe(Probe::Read { block, length: values.len() as u32 });
        cx.send(client, Message::Contents { call, block, values });
    }

    /// Gets a copy of a finalized replica. Reports it at once, so that the NameNode continues with other
    /// blocks.
    fn on_replica(&mut self, block: BlockId, stamp: Stamp, values: Vec<i64>, cx: &mut Cx<'_>) {
        if !self.is_stale(block, stamp)
            && self.replicas.get(&block).is_none_or(|replica| replica.stamp < stamp)
        {
            info!("received a copy of block {block} with stamp {stamp} and length {}", values.len());
            self.store(block, Replica::finalized(stamp, values), cx);
            cx.send(self.config.namenode, Message::Heartbeat { replicas: vec![(block, stamp)] });
        }
    }

    /// Deletes stale replicas. One that has got a new stamp since its report is kept.
    fn on_delete(&mut self, stale: Vec<(BlockId, Stamp)>, cx: &mut Cx<'_>) {
        for (block, latest) in stale {
            if let Some(replica) = self.replicas.get(&block)
                && replica.stamp < latest
            {
                info!("deleting block {block} with stamp {}; the NameNode has {latest}", replica.stamp);
                self.replicas.remove(&block);
                self.deleted.insert(block, latest);
                self.log(Record::Delete { block, latest }, cx);
                cx.probe(Probe::Deleted { block, stamp: latest });
            }
        }
    }
}

impl Node<HdfsProtocol> for DataNode {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.probe(Probe::Start);
        // Only replicas that are being written or recovered are reported, since the others are many.
        for (block, replica) in &self.replicas {
            if !replica.is_final || replica.stopped.is_some() {
                cx.probe(Probe::Fenced { block: *block, stamp: replica.stopped.unwrap_or(replica.stamp) });
            }
        }
        self.heartbeat(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Prepare { block, stamp, length, is_new } => {
                self.on_prepare(from, block, stamp, length, is_new, cx);
            }
            Message::Packet(packet) => self.on_packet(from, packet, cx),
            Message::Ack { block, stamp, number, length, is_last } => {
                self.acknowledge(block, stamp, number, length, is_last, cx);
            }
            Message::Read { call, block } => self.on_read(from, call, block, cx),
            Message::Transfer { block, stamp, to } => {
                let replica = self.replicas.get(&block).filter(|replica| replica.stamp == stamp);
                if let Some(Replica { values, is_final: true, .. }) = replica {
                    cx.send(to, Message::Replica { block, stamp, values: values.clone() });
                }
            }
            Message::Replica { block, stamp, values } => self.on_replica(block, stamp, values, cx),
            Message::Delete { replicas } => self.on_delete(replicas, cx),
            Message::Recover { block, stamp, replicas } => self.on_recover(block, stamp, replicas, cx),
            Message::Stop { block, stamp } => self.on_stop(from, block, stamp, cx),
            Message::Stopped { block, stamp, length } => self.on_stopped(from, block, stamp, length, cx),
            Message::Finalize { block, stamp, length } => self.on_finalize(from, block, stamp, length, cx),
            Message::Finalized { block, stamp } => self.on_finalized(from, block, stamp, cx),
            _ => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let stamps = self.replicas.iter().map(|(block, replica)| (*block, (replica.stamp, replica.is_final)));
        Some(Probe::Replicas { stamps: stamps.collect() })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Heartbeat => self.heartbeat(cx),
            Timer::Agree(block) => self.go_on(block, cx),
            _ => {}
        }
    }

    fn describe(&self) -> Option<Value> {
        let recoveries = self.recoveries.iter().map(|(block, recovery)| (block, recovery.describe()));
        Some(json!({
            "blocks": self.replicas.len(),
            "recent blocks": self.recent.describe(|block| self.replicas.get(block).map(Replica::describe)),
            "recoveries": few_entries(recoveries),
        }))
    }
}

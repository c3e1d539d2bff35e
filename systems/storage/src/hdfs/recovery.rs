//! Block recovery: after the writer of a block is gone, a *primary* DataNode makes its replicas equal.
//!
//! The primary stops the writer at its own replica first. As an acknowledgement has to pass all replicas of
//! the pipeline, none reaches the client from then on. So each replica has everything that was acknowledged,
//! and the shortest one is long enough. Each DataNode logs that it has stopped the writer. Otherwise its
//! replica could grow after a restart, and a late message with the old length would truncate flushed values.

use rashomon_core::{NodeId, SmallMap, SmallSet};
use tracing::info;

use super::bugs::REPLICAS_NOT_TRUNCATED;
use super::datanode::{DataNode, Replica};
use super::protocol::{BlockId, Message, Probe, Record, Stamp, Timer};
use super::system::Cx;

/// What the primary knows.
#[derive(Debug)]
pub(super) struct Recovery {
    stamp: Stamp,
    /// The DataNodes that have not answered.
    waiting: SmallSet<NodeId>,
    /// How long the replicas are.
    lengths: SmallMap<NodeId, u32>,
    /// The length to which all replicas are truncated, once the primary has chosen it.
    agreed: Option<u32>,
    /// The DataNodes whose replicas have this length.
    equal: Vec<NodeId>,
}

impl Recovery {
    pub(super) fn describe(&self) -> String {
        format!("stamp {}, lengths {:?}, awaits {:?}", self.stamp, self.lengths, self.waiting)
    }
}

impl DataNode {
    /// Stops the writer of a replica, unless the replica has a later stamp. Returns its length.
    fn stop_writer(&mut self, block: BlockId, stamp: Stamp, cx: &mut Cx<'_>) -> Option<u32> {
        let replica = self.replicas.get_mut(&block)?;
        if stamp <= replica.stamp || replica.stopped.is_some_and(|stopped| stopped > stamp) {
            return None;
        }
        replica.stopped = Some(stamp);
        let length = replica.length();
        self.log(Record::Stop { block, stamp }, cx);
        cx.probe(Probe::Fenced { block, stamp });
        Some(length)
    }

    pub(super) fn on_stop(&mut self, primary: NodeId, block: BlockId, stamp: Stamp, cx: &mut Cx<'_>) {
        if let Some(length) = self.stop_writer(block, stamp, cx) {
            cx.send(primary, Message::Stopped { block, stamp, length });
        }
    }

    pub(super) fn on_finalize(
        &mut self,
        primary: NodeId,
        block: BlockId,
        stamp: Stamp,
        length: u32,
        cx: &mut Cx<'_>,
    ) {
        if self.finalize(block, stamp, length, cx) {
            cx.send(primary, Message::Finalized { block, stamp });
        }
    }

    /// Primary: begins a recovery.
    pub(super) fn on_recover(
        &mut self,
        block: BlockId,
        stamp: Stamp,
        replicas: Vec<NodeId>,
        cx: &mut Cx<'_>,
    ) {
        let me = cx.me();
        let Some(length) = self.stop_writer(block, stamp, cx) else { return };
        let waiting: SmallSet<NodeId> = replicas.into_iter().filter(|node| *node != me).collect();
        for other in &waiting {
            cx.send(*other, Message::Stop { block, stamp });
        }
        let lengths = SmallMap::from([(me, length)]);
        self.recoveries.insert(block, Recovery { stamp, waiting, lengths, agreed: None, equal: Vec::new() });
        self.wait(block, cx);
    }

    /// Continues the recovery at once if all DataNodes have answered, and otherwise after a timeout.
    fn wait(&mut self, block: BlockId, cx: &mut Cx<'_>) {
        if self.recoveries.get(&block).is_some_and(|recovery| recovery.waiting.is_empty()) {
            self.go_on(block, cx);
        } else {
            cx.set_timer(Timer::Agree(block), self.config.retry * 2);
        }
    }

    pub(super) fn on_stopped(
        &mut self,
        from: NodeId,
        block: BlockId,
        stamp: Stamp,
        length: u32,
        cx: &mut Cx<'_>,
    ) {
        let recovery = self.recoveries.get_mut(&block).filter(|recovery| recovery.stamp == stamp);
        if let Some(recovery) = recovery.filter(|recovery| recovery.agreed.is_none())
            && recovery.waiting.remove(&from)
        {
            recovery.lengths.insert(from, length);
            self.wait(block, cx);
        }
    }

    pub(super) fn on_finalized(&mut self, from: NodeId, block: BlockId, stamp: Stamp, cx: &mut Cx<'_>) {
        let recovery = self.recoveries.get_mut(&block).filter(|recovery| recovery.stamp == stamp);
        if let Some(recovery) = recovery.filter(|recovery| recovery.agreed.is_some())
            && recovery.waiting.remove(&from)
        {
            recovery.equal.push(from);
            self.wait(block, cx);
        }
    }

    /// Primary: goes on with the DataNodes that have answered. First all replicas get the shortest length,
    /// then the NameNode learns which ones have it.
    pub(super) fn go_on(&mut self, block: BlockId, cx: &mut Cx<'_>) {
        cx.cancel_timer(Timer::Agree(block));
        let Some(mut recovery) = self.recoveries.remove(&block) else { return };
        let (me, stamp) = (cx.me(), recovery.stamp);
        if let Some(length) = recovery.agreed {
            let replicas = recovery.equal;
            return cx.send(self.config.namenode, Message::Recovered { block, stamp, length, replicas });
        }
        let length = recovery.lengths.values().copied().min().unwrap_or_default();
        // Another recovery, or another writer, may have come between.
        if !self.finalize(block, stamp, length, cx) {
            return;
        }
        recovery.agreed = Some(length);
        info!("recovery {stamp} of block {block} chose length {length} from {:?}", recovery.lengths);
        recovery.equal.push(me);
        recovery.waiting = recovery.lengths.keys().copied().filter(|node| *node != me).collect();
        for other in &recovery.waiting {
            cx.send(*other, Message::Finalize { block, stamp, length });
        }
        self.recoveries.insert(block, recovery);
        self.wait(block, cx);
    }

    /// Truncates the replica to `length` and finalizes it, if the recovery with this stamp has stopped its
    /// writer. Returns whether the replica now has that stamp.
    fn finalize(&mut self, block: BlockId, stamp: Stamp, length: u32, cx: &mut Cx<'_>) -> bool {
        let Some(replica) = self.replicas.get(&block) else { return false };
        if replica.stopped == Some(stamp) {
            let mut values = replica.values.clone();
            if !cx.has(REPLICAS_NOT_TRUNCATED) {
                values.truncate(length as usize);
            }
            info!("finalizing block {block} with stamp {stamp} and length {}", values.len());
            self.store(block, Replica::finalized(stamp, values), cx);
            return true;
        }
        // The message came twice.
        replica.stamp == stamp
    }
}

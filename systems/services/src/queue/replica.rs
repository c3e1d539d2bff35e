//! A replica of a partition: how the leader replicates its log, how a follower repairs its own, and what is
//! committed.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, SmallMap, SmallSet, Ticket};
use tracing::{info, warn};

use super::bugs::{
    ACK_BEFORE_FLUSH, DIVERGING_LOG_EXPOSED, IN_SYNC_TOO_EARLY, REDELIVERY_APPENDED,
    TRUNCATE_TO_HIGH_WATERMARK, VERSION_NOT_REFRESHED, ZOMBIE_PRODUCER,
};
use super::log::Log;
use super::protocol::{
    End, Entry, LeaderEpoch, Message, Offset, Origin, PartitionId, PartitionState, Payload, Probe, Record,
    Records, Timer,
};
use super::system::{Config, Cx};

/// A broker's replica of one partition.
#[derive(Debug)]
pub(super) struct Replica {
    config: Arc<Config>,
    partition: PartitionId,
    pub(super) log: Log,
    /// Every record before this offset is committed.
    pub(super) high_watermark: Offset,
    /// The latest state that the controller has sent to this process.
    pub(super) state: PartitionState,
    /// The end of the log when this process learned of the present epoch. Only probes use it.
    pub(super) inherited: End,
    pub(super) leadership: Option<Leadership>,
}

/// What the leader of a partition knows.
#[derive(Debug, Default)]
pub(super) struct Leadership {
    /// The end of the log when it began to lead. All that was committed in earlier epochs is before this
    /// offset.
    pub(super) start: Offset,
    followers: SmallMap<NodeId, Progress>,
    /// The replicas that it proposed to add to those in sync. The controller may have done so already
    /// (KIP-497).
    proposed: SmallSet<NodeId>,
    /// The clients that wait until a record is committed.
    pub(super) waiting: BTreeMap<Offset, Vec<Ticket>>,
}

/// What the leader knows of a follower.
#[derive(Clone, Copy, Debug, Default)]
struct Progress {
    /// Up to here the follower's log is the same as the leader's, and on disk.
    matched: Offset,
    /// The end of the leader's log at the last fetch. A follower that has reached it is caught up.
    target: Offset,
    /// The last fetch, if it is not answered because there is nothing new.
    fetch: Option<End>,
}

impl Replica {
    /// A replica that starts with this log.
    pub(super) fn new(
        config: Arc<Config>,
        partition: PartitionId,
        log: Log,
        high_watermark: Offset,
    ) -> Replica {
        Replica {
            config,
            partition,
            log,
            high_watermark,
            state: PartitionState::default(),
            inherited: End::default(),
            leadership: None,
        }
    }

    /// Adopts a later state of the partition.
    pub(super) fn adopt(&mut self, state: PartitionState, cx: &mut Cx<'_>) {
        let is_kept = cx.has(VERSION_NOT_REFRESHED) && state.epoch == self.state.epoch;
        if state.version <= self.state.version || is_kept {
            return;
        }
        let before = std::mem::replace(&mut self.state, state);
        if before.epoch < self.state.epoch {
            self.inherited = self.log.end();
            info!("partition {}: {}; its own log ends at {:?}", self.partition, self.state, self.inherited);
            // The next leader may or may not have the records that clients wait for.
            let former = self.leadership.take().map_or_default(|former| former.waiting);
            for ticket in former.into_values().flatten() {
                cx.refuse(ticket, RpcError::new(ErrorCode::Crash, "no longer the leader"));
            }
            if self.state.leader == Some(cx.me()) {
                self.lead(cx);
            } else {
                if cx.has(TRUNCATE_TO_HIGH_WATERMARK) {
                    self.truncate(self.high_watermark, cx);
                }
                self.fetch(cx);
            }
        } else if let Some(leadership) = &mut self.leadership {
            leadership.proposed.clear();
            for joined in self.state.isr.difference(&before.isr) {
                cx.set_timer(Timer::Lagging(self.partition, *joined), self.config.replica_lag);
            }
        }
        self.advance(cx);
    }

    fn lead(&mut self, cx: &mut Cx<'_>) {
        let end = self.log.end();
        self.leadership = Some(Leadership { start: end.offset, ..Leadership::default() });
        cx.probe(Probe::Leader { partition: self.partition, epoch: self.state.epoch, end });
        for replica in &self.state.isr {
            cx.set_timer(Timer::Lagging(self.partition, *replica), self.config.replica_lag);
        }
    }

    /// Whether no attempt of this request can ever take effect: it is not in the log, and a record of a later
    /// epoch is committed.
    pub(super) fn is_fenced(&self, origin: &Origin) -> bool {
        let last = self.log.last_of(&origin.producer);
        last.is_some_and(|(last, offset)| origin.epoch < last.epoch && offset < self.high_watermark)
            && !self.log.has(origin)
    }

    /// Leader: appends what a client sent, unless an earlier attempt did. Returns the offset, or `None` if
    /// the producer has sent something later, or another process uses its name (KIP-98).
    pub(super) fn produce(&mut self, origin: Origin, payload: Payload, cx: &mut Cx<'_>) -> Option<Offset> {
        if let Some((last, offset)) = self.log.last_of(&origin.producer) {
            if origin.epoch < last.epoch && !cx.has(ZOMBIE_PRODUCER) {
                return None;
            }
            let is_idempotent = self.config.idempotence || self.partition == self.config.coordinator;
            if origin.epoch == last.epoch && is_idempotent {
                if origin.sequence == last.sequence {
                    return Some(offset);
                }
                if origin.sequence < last.sequence && !cx.has(REDELIVERY_APPENDED) {
                    return None;
                }
            }
        }
        Some(self.append(Some(origin), payload, cx))
    }

    /// Leader: appends a record and sends it to the followers.
    pub(super) fn append(&mut self, origin: Option<Origin>, payload: Payload, cx: &mut Cx<'_>) -> Offset {
        let offset = self.log.end().offset;
        let entries = vec![Entry { epoch: self.state.epoch, origin, payload }];
        cx.persist(self.record(&entries));
        self.log.append(entries);
        for follower in self.config.brokers.clone() {
            self.answer(follower, cx);
        }
        self.advance(cx);
        offset
    }

    fn record(&self, entries: &[Entry]) -> Record {
        let (partition, high_watermark) = (self.partition, self.high_watermark);
        Record::Append { partition, entries: entries.to_vec(), high_watermark }
    }

    /// Leader: answers the follower's last fetch, if it waits.
    fn answer(&mut self, follower: NodeId, cx: &mut Cx<'_>) {
        let progress =
            self.leadership.as_mut().and_then(|leadership| leadership.followers.get_mut(&follower));
        let Some(end) = progress.and_then(|progress| progress.fetch.take()) else { return };
        let records = Records::Next(self.log.batch(end.offset, cx.limit(usize::MAX, 8)));
        self.send_records(follower, end, records, cx);
    }

    fn send_records(&self, follower: NodeId, end: End, records: Records, cx: &mut Cx<'_>) {
        let (partition, epoch, high_watermark) = (self.partition, self.state.epoch, self.high_watermark);
        cx.send(follower, Message::Fetched { partition, epoch, end, high_watermark, records });
    }

    /// Leader: records what a follower has, and answers when there is something new for it.
    pub(super) fn on_fetch(
        &mut self,
        from: NodeId,
        epoch: LeaderEpoch,
        end: End,
        high_watermark: Offset,
        cx: &mut Cx<'_>,
    ) {
        let Some(leadership) = self.leadership.as_mut().filter(|_| epoch == self.state.epoch) else { return };
        let known = self.log.end_of(end.epoch);
        if known.epoch < end.epoch || known.offset < end.offset {
            return self.send_records(from, end, Records::Diverging(known), cx);
        }
        let progress = leadership.followers.entry(from).or_default();
        progress.matched = progress.matched.max(end.offset);
        progress.fetch = Some(end);
        let (matched, target) = (progress.matched, progress.target);
        progress.target = self.log.end().offset;
        if matched >= target {
            cx.set_timer(Timer::Lagging(self.partition, from), self.config.replica_lag);
        }
        let has_committed = matched >= leadership.start || cx.has(IN_SYNC_TOO_EARLY);
        if !self.state.isr.contains(&from) && has_committed && matched >= self.high_watermark {
            cx.probe(Probe::Rejoin {
                partition: self.partition,
                replica: from,
                matched,
                start: leadership.start,
                high_watermark: self.high_watermark,
                basis: (self.config.broker_epoch, self.state.version),
            });
            if !leadership.proposed.contains(&from) {
                info!("partition {}: proposes {from} as in sync at offset {matched}", self.partition);
                cx.set_timer(Timer::Lagging(self.partition, from), self.config.replica_lag);
            }
            self.propose(self.state.isr.iter().copied().chain([from]).collect(), cx);
        }
        self.advance(cx);
        if self.log.end().offset > end.offset || self.high_watermark > high_watermark {
            self.answer(from, cx);
        }
    }

    /// Leader: asks the controller for other in-sync replicas.
    fn propose(&mut self, isr: SmallSet<NodeId>, cx: &mut Cx<'_>) {
        let Some(leadership) = &mut self.leadership else { return };
        leadership.proposed.extend(&isr);
        let (broker_epoch, version) = (self.config.broker_epoch, self.state.version);
        let proposal = Message::AlterPartition { broker_epoch, partition: self.partition, version, isr };
        cx.probe(Probe::Proposal { partition: self.partition });
        cx.send(self.config.controller, proposal);
    }

    /// Leader: reports the replicas that hold up a commit. The reported limit is generous, because one more
    /// fetch may restart a replica's lag timer.
    pub(super) fn report_waiting(&self, cx: &mut Cx<'_>) {
        let Some(leadership) = &self.leadership else { return };
        let timeout = 6 + 2 * self.config.replica_lag.div_duration_f64(self.config.heartbeat) as u64;
        let (partition, basis) = (self.partition, (self.config.broker_epoch, self.state.version));
        for &replica in self.state.isr.union(&leadership.proposed) {
            let matched = self.matched(replica);
            if replica != cx.me() && matched < self.log.end().offset {
                cx.probe(Probe::Waiting { partition, replica, matched, basis, timeout });
            }
        }
    }

    /// Leader: no longer waits for a replica that does not catch up.
    ///
    /// The replica may not be in sync at all, if the proposal to add it was lost or refused. Then the leader
    /// proposes the unchanged set. That gets a new version, so the controller can no longer accept the
    /// earlier proposal.
    pub(super) fn on_lagging(&mut self, replica: NodeId, cx: &mut Cx<'_>) {
        let Some(leadership) = &self.leadership else { return };
        let is_needed = self.state.isr.contains(&replica) || leadership.proposed.contains(&replica);
        if is_needed && replica != cx.me() {
            warn!("partition {}: {replica} lags, and should leave the in-sync replicas", self.partition);
            self.propose(self.state.isr.iter().copied().filter(|other| *other != replica).collect(), cx);
            cx.set_timer(Timer::Lagging(self.partition, replica), self.config.replica_lag);
        }
    }

    /// Leader: commits what every in-sync replica has. Proposed replicas count, since the controller may have
    /// added them.
    fn advance(&mut self, cx: &mut Cx<'_>) {
        let Some(leadership) = &self.leadership else { return };
        let needed = self.state.isr.union(&leadership.proposed).filter(|replica| **replica != cx.me());
        let matched = needed.map(|replica| self.matched(*replica));
        let (end, before) = (self.log.end().offset, self.high_watermark);
        let committed = matched.min().unwrap_or(end);
        self.commit(committed, cx);
        if self.high_watermark > before {
            let followers = self.config.brokers.iter().copied().filter(|broker| *broker != cx.me());
            let behind = followers.filter(|follower| self.matched(*follower) < self.high_watermark).collect();
            cx.probe(Probe::Replicated {
                partition: self.partition,
                end: self.log.end_at(self.high_watermark),
                in_sync: self.state.isr.clone(),
                behind,
                basis: (self.config.broker_epoch, self.state.version),
            });
        }
    }

    /// Leader: the offset up to which a follower has acknowledged the log.
    fn matched(&self, follower: NodeId) -> Offset {
        let progress = self.leadership.as_ref().and_then(|leadership| leadership.followers.get(&follower));
        progress.map_or(Offset(0), |progress| progress.matched)
    }

    /// Raises the high watermark.
    fn commit(&mut self, to: Offset, cx: &mut Cx<'_>) {
        for (offset, entry) in self.log.range(self.high_watermark, to) {
            cx.probe(Probe::Commit {
                partition: self.partition,
                offset,
                epoch: entry.epoch,
                during: self.state.epoch,
                origin: entry.origin.clone(),
            });
        }
        self.high_watermark = self.high_watermark.max(to.min(self.log.end().offset));
    }

    /// Follower: asks the leader for what comes after its log. This also acknowledges all that it has.
    pub(super) fn fetch(&self, cx: &mut Cx<'_>) {
        let Some(leader) = self.state.leader.filter(|leader| *leader != cx.me()) else { return };
        let (partition, epoch) = (self.partition, self.state.epoch);
        let (end, high_watermark) = (self.log.end(), self.high_watermark);
        cx.send(leader, Message::Fetch { partition, epoch, end, high_watermark });
        cx.set_timer(Timer::Fetch(partition), self.config.fetch_wait);
    }

    /// Follower: appends the next records, or removes those that the leader does not have. Ignores an answer
    /// for another epoch, or for another end of its log.
    pub(super) fn on_fetched(
        &mut self,
        epoch: LeaderEpoch,
        end: End,
        high_watermark: Offset,
        records: Records,
        cx: &mut Cx<'_>,
    ) {
        if self.leadership.is_some() || epoch != self.state.epoch || end != self.log.end() {
            return;
        }
        match records {
            Records::Diverging(leader) => {
                if cx.has(DIVERGING_LOG_EXPOSED) && high_watermark.min(end.offset) > self.high_watermark {
                    // In Kafka another thread serves polls in between. Here the truncation waits for the next
                    // answer.
                    self.commit(high_watermark, cx);
                    return self.fetch(cx);
                }
                self.truncate(self.log.end_of(leader.epoch).offset.min(leader.offset), cx);
                self.fetch(cx);
            }
            Records::Next(entries) => {
                let record = self.record(&entries);
                let is_empty = entries.is_empty();
                self.log.append(entries);
                if cx.has(ACK_BEFORE_FLUSH) {
                    self.fetch(cx);
                }
                if !is_empty {
                    cx.persist(record);
                }
                self.commit(high_watermark, cx);
                if !cx.has(ACK_BEFORE_FLUSH) {
                    self.fetch(cx);
                }
            }
        }
    }

    /// Follower: removes the records from `to` on.
    fn truncate(&mut self, to: Offset, cx: &mut Cx<'_>) {
        if to < self.log.end().offset {
            let (partition, high_watermark) = (self.partition, self.high_watermark);
            let (end, inherited) = (self.log.end(), self.inherited);
            warn!("partition {partition}: truncates from {end:?} to {to}; high watermark {high_watermark}");
            self.log.truncate(to);
            cx.persist(Record::Truncate { partition, to });
            cx.probe(Probe::Truncate { partition, to, high_watermark, end, inherited });
            self.high_watermark = high_watermark.min(to);
        }
    }
}

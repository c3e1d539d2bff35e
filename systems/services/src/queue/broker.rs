//! A broker: it keeps a replica of every partition, and serves clients.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_core::rpc::{ErrorCode, RequestId, RpcError};
use rashomon_core::{BootError, Node, NodeId, Ticket};
use rashomon_kit::kv::{Digest, Excerpt, Hasher};
use rashomon_kit::{few, few_entries, snapshot_after_replay};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::{ACK_BEFORE_REPLICATION, COMMIT_BEFORE_PROCESSING};
use super::coordinator::{Coordinator, Refusal};
use super::log::{Log, is_too_large};
use super::protocol::{
    Ask, BrokerEpoch, Generation, Message, Offset, Origin, PartitionId, PartitionState, Payload, Probe,
    ProducerId, QueueProtocol, Record, Reply, Request, Timer,
};
use super::replica::Replica;
use super::system::{Config, Cx};

/// Maximum number of messages of a key that a poll returns: Kafka's `max.poll.records`.
const MAX_POLLED: usize = 100;
/// Maximum number of values with which a broker explains the digest of its state.
const MAX_REPORTED: usize = 64;

/// A broker.
#[derive(Debug)]
pub(super) struct Broker {
    config: Arc<Config>,
    /// The broker's replicas, indexed by partition.
    replicas: Vec<Replica>,
    /// The state built from the committed records of the coordinator's partition.
    coordinator: Coordinator,
    /// The number of records that it has read at its start.
    replayed: usize,
}

/// What a broker has on disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Snapshot {
    broker_epoch: BrokerEpoch,
    /// The log and the high watermark of each partition.
    partitions: Vec<(Log, Offset)>,
    coordinator: Coordinator,
}

impl Broker {
    /// Rebuilds a broker from its disk.
    pub(super) fn boot(mut config: Config, records: Vec<Record>) -> Result<Broker, BootError> {
        let replayed = records.len();
        let mut disk = Snapshot {
            broker_epoch: BrokerEpoch(0),
            partitions: vec![Default::default(); usize::from(config.coordinator.0) + 1],
            coordinator: Coordinator::new(config.coordinator.0),
        };
        for record in records {
            match record {
                Record::Start => disk.broker_epoch.0 += 1,
                Record::Snapshot(snapshot) => disk = *snapshot,
                Record::Append { partition, entries, high_watermark } => {
                    let (log, committed) = &mut disk.partitions[usize::from(partition.0)];
                    log.append(entries);
                    *committed = high_watermark;
                }
                Record::Truncate { partition, to } => {
                    disk.partitions[usize::from(partition.0)].0.truncate(to);
                }
                Record::Cluster { .. } => {
                    return Err(BootError("a broker's disk has a record of the controller".to_owned()));
                }
            }
        }
        config.broker_epoch = BrokerEpoch(disk.broker_epoch.0 + 1);
        let config = Arc::new(config);
        let replica = |(partition, (log, high_watermark))| {
            Replica::new(Arc::clone(&config), PartitionId(partition), log, high_watermark)
        };
        let replicas = (0..).zip(disk.partitions).map(replica).collect();
        Ok(Broker { config, replicas, coordinator: disk.coordinator, replayed })
    }

    fn snapshot(&self) -> Record {
        Record::Snapshot(Box::new(Snapshot {
            broker_epoch: self.config.broker_epoch,
            partitions: self
                .replicas
                .iter()
                .map(|replica| (replica.log.clone(), replica.high_watermark))
                .collect(),
            coordinator: self.coordinator.clone(),
        }))
    }

    fn replica(&mut self, partition: PartitionId) -> &mut Replica {
        &mut self.replicas[usize::from(partition.0)]
    }

    /// The partition of a key. A numeric key is used directly, modulo the number of partitions. Other keys
    /// are hashed.
    fn partition_of(&self, key: &str) -> PartitionId {
        let number = key.parse().unwrap_or_else(|_| Hasher::new("key").text(key).finish().0);
        PartitionId((number % u64::from(self.config.coordinator.0)) as u16)
    }

    fn logs(&self, state: Option<(Digest, Excerpt<String, u64>)>) -> Probe {
        let log = |replica: &Replica| (replica.log.end(), replica.high_watermark);
        Probe::Logs {
            broker_epoch: self.config.broker_epoch,
            logs: self.replicas.iter().map(log).collect(),
            members: self.coordinator.members().to_vec(),
            state,
        }
    }

    fn digest(&self) -> Digest {
        let last_offsets = self.replicas.iter().flat_map(|replica| replica.log.last_offsets());
        let state = Hasher::new("broker").number(self.coordinator.digest().0);
        last_offsets.fold(state, |state, (_, offset)| state.number(offset.0)).finish()
    }

    /// The values behind the digest of the state, by name.
    fn excerpt(&self) -> Excerpt<String, u64> {
        let Coordinator { generation, offsets, producers, .. } = &self.coordinator;
        let mut values = BTreeMap::from([("of the generation".to_owned(), generation.0)]);
        values.extend(
            offsets
                .iter()
                .map(|(key, offset)| (format!("of the committed offset of key {key:.40}"), *offset)),
        );
        values.extend(
            producers.iter().map(|(name, epoch)| (format!("of the epoch of producer {name:.40}"), *epoch)),
        );
        for (partition, replica) in self.replicas.iter().enumerate() {
            for (producer, offset) in replica.log.last_offsets() {
                values.insert(
                    format!("of producer {producer:?}'s last offset in partition {partition}"),
                    offset.0,
                );
            }
        }
        Excerpt::last(&values, MAX_REPORTED, |value| *value)
    }

    fn heartbeat(&self, cx: &mut Cx<'_>) {
        cx.send(self.config.controller, Message::Heartbeat(self.config.broker_epoch));
        cx.set_timer(Timer::Heartbeat, self.config.heartbeat);
        for replica in &self.replicas {
            replica.report_waiting(cx);
        }
    }

    fn on_metadata(&mut self, partitions: Vec<PartitionState>, cx: &mut Cx<'_>) {
        let coordinator = self.config.coordinator;
        let before = self.replica(coordinator).state.epoch;
        for (partition, state) in (0..).map(PartitionId).zip(partitions) {
            self.replica(partition).adopt(state, cx);
            self.answer_committed(partition, cx);
        }
        let replica = self.replica(coordinator);
        if replica.state.epoch > before && replica.leadership.is_some() {
            // The members get time to find their new coordinator.
            self.coordinator.members().iter().for_each(|member| self.expect_member(*member, cx));
        }
    }

    /// Answers the clients whose records are committed.
    fn answer_committed(&mut self, partition: PartitionId, cx: &mut Cx<'_>) {
        let replica = &mut self.replicas[usize::from(partition.0)];
        let is_coordinator = partition == self.config.coordinator;
        let mut outcomes = BTreeMap::new();
        if is_coordinator {
            let before = self.coordinator.members().to_vec();
            outcomes.extend(self.coordinator.apply_committed(&replica.log, replica.high_watermark, cx));
            if replica.leadership.is_some() && before != self.coordinator.members() {
                let (generation, members) = (self.coordinator.generation, self.coordinator.members());
                info!("rebalances the group: generation {generation} has the members {members:?}");
            }
            // Start a new member's timeout now, since its request to join may have waited for longer than the
            // timeout.
            for joined in self.coordinator.members().iter().filter(|member| !before.contains(member)) {
                cx.set_timer(Timer::Expired(*joined), self.config.member_timeout);
            }
        }
        let Some(leadership) = &mut replica.leadership else { return };
        let pending = leadership.waiting.split_off(&replica.high_watermark);
        for (offset, tickets) in std::mem::replace(&mut leadership.waiting, pending) {
            let outcome = match outcomes.remove(&offset) {
                Some(outcome) => outcome,
                None if is_coordinator => self.coordinator.outcome(&replica.log, offset),
                None => Ok(Reply::SendOk { offset }),
            };
            for ticket in tickets {
                match outcome.clone() {
                    Ok(reply) => cx.reply(ticket, reply),
                    Err(refusal) => cx.refuse(ticket, refusal.into()),
                }
            }
        }
    }

    /// Leader: appends a record for a client, who gets an answer when the record is committed.
    fn produce(
        &mut self,
        ticket: Ticket,
        partition: PartitionId,
        origin: Origin,
        payload: Payload,
        cx: &mut Cx<'_>,
    ) {
        let replica = self.replica(partition);
        if replica.leadership.is_none() {
            return cx.refuse(ticket, RpcError::unavailable("not the leader", replica.state.leader));
        }
        if is_too_large(&payload) {
            return cx.refuse(ticket, RpcError::new(ErrorCode::MalformedRequest, "the record is too large"));
        }
        let is_message = matches!(payload, Payload::Message { .. });
        let is_fenced = replica.is_fenced(&origin);
        match replica.produce(origin, payload, cx) {
            Some(offset) if is_message && cx.has(ACK_BEFORE_REPLICATION) => {
                cx.reply(ticket, Reply::SendOk { offset });
            }
            Some(offset) => {
                let waiting = replica.leadership.iter_mut().map(|leadership| &mut leadership.waiting);
                waiting.for_each(|waiting| waiting.entry(offset).or_default().push(ticket));
                self.answer_committed(partition, cx);
            }
            None if is_fenced => {
                cx.refuse(ticket, RpcError::new(ErrorCode::PreconditionFailed, "the producer is fenced"));
            }
            // An earlier attempt may have appended the record.
            None => cx.refuse(ticket, RpcError::new(ErrorCode::Crash, "the producer has gone on")),
        }
    }

    /// Returns committed messages, as far as this replica knows them (KIP-392).
    fn poll(&self, offsets: BTreeMap<String, u64>) -> BTreeMap<String, Vec<(Offset, i64)>> {
        let poll = |(key, from): (String, u64)| {
            let replica = &self.replicas[usize::from(self.partition_of(&key).0)];
            let messages = replica.log.messages(&key, Offset(from), replica.high_watermark);
            let messages = messages.take(MAX_POLLED).collect();
            (key, messages)
        };
        offsets.into_iter().map(poll).collect()
    }

    /// Coordinator: serves a poll of a group's member, which is also its heartbeat.
    fn poll_in_group(
        &mut self,
        ticket: Ticket,
        id: RequestId,
        generation: Generation,
        offsets: BTreeMap<String, u64>,
        cx: &mut Cx<'_>,
    ) {
        if let Err(error) = self.may_answer(cx) {
            return cx.refuse(ticket, error);
        }
        if !self.coordinator.is_member(id.session, generation) {
            return cx.refuse(ticket, Refusal::IllegalGeneration.into());
        }
        cx.probe(Probe::Heard { member: id.session, now: cx.now() });
        self.expect_member(id.session, cx);
        let msgs = self.poll(offsets);
        if cx.has(COMMIT_BEFORE_PROCESSING) {
            let last =
                |(key, messages): (&String, &Vec<(Offset, i64)>)| Some((key.clone(), messages.last()?.0.0));
            let commit = Payload::Commit {
                generation: Some(generation),
                offsets: msgs.iter().filter_map(last).collect(),
            };
            self.replica(self.config.coordinator).append(Some(origin_of(id)), commit, cx);
        }
        cx.reply(ticket, Reply::PollOk { msgs });
    }

    /// Coordinator: decides about a request when its record is committed.
    fn coordinate(&mut self, ticket: Ticket, id: RequestId, payload: Payload, cx: &mut Cx<'_>) {
        cx.probe(Probe::Heard { member: id.session, now: cx.now() });
        self.expect_member(id.session, cx);
        self.produce(ticket, self.config.coordinator, origin_of(id), payload, cx);
    }

    /// Coordinator: returns offsets.
    fn list_committed(&mut self, ticket: Ticket, keys: Vec<String>, cx: &mut Cx<'_>) {
        if let Err(error) = self.may_answer(cx) {
            return cx.refuse(ticket, error);
        }
        cx.reply(ticket, Reply::ListCommittedOffsetsOk { offsets: self.coordinator.committed(keys) });
    }

    /// Checks that this broker may answer for the consumer group. It must be the coordinator, and know
    /// everything that earlier coordinators accepted.
    fn may_answer(&self, cx: &mut Cx<'_>) -> Result<(), RpcError> {
        let replica = &self.replicas[usize::from(self.config.coordinator.0)];
        let Some(leadership) = &replica.leadership else {
            return Err(RpcError::unavailable("not the coordinator", replica.state.leader));
        };
        if leadership.start > replica.high_watermark {
            return Err(RpcError::unavailable("the coordinator is loading", None));
        }
        let needed = replica.inherited.offset.max(replica.high_watermark);
        let unapplied = needed.0.saturating_sub(self.coordinator.applied.0);
        cx.probe(Probe::Answered { leader: replica.state.leader, unapplied });
        Ok(())
    }

    /// Coordinator: restarts the timeout after which a silent member is removed.
    fn expect_member(&self, member: u64, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Expired(member), self.config.member_timeout);
    }
}

/// The origin of a request by a client that has no name as a producer.
fn origin_of(id: RequestId) -> Origin {
    Origin { producer: ProducerId::Session(id.session), epoch: 0, sequence: id.sequence }
}

impl Node<QueueProtocol> for Broker {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.persist(Record::Start);
        let ends: Vec<Offset> = self.replicas.iter().map(|replica| replica.log.end().offset).collect();
        info!("begins broker epoch {}; its logs end at {ends:?}", self.config.broker_epoch);
        cx.probe(self.logs(None));
        self.answer_committed(self.config.coordinator, cx);
        snapshot_after_replay(self.replayed, cx, || self.snapshot());
        self.heartbeat(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Metadata { broker_epoch, partitions } => {
                if broker_epoch == self.config.broker_epoch {
                    self.on_metadata(partitions, cx);
                }
            }
            Message::Fetch { partition, epoch, end, high_watermark } => {
                self.replica(partition).on_fetch(from, epoch, end, high_watermark, cx);
                self.answer_committed(partition, cx);
            }
            Message::Fetched { partition, epoch, end, high_watermark, records } => {
                self.replica(partition).on_fetched(epoch, end, high_watermark, records, cx);
                self.answer_committed(partition, cx);
            }
            Message::Heartbeat(_) | Message::AlterPartition { .. } => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        Some(self.logs(Some((self.digest(), self.excerpt()))))
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Heartbeat => self.heartbeat(cx),
            Timer::Fetch(partition) => self.replica(partition).fetch(cx),
            Timer::Lagging(partition, replica) => self.replica(partition).on_lagging(replica, cx),
            Timer::Expired(member) => {
                let partition = self.config.coordinator;
                if self.coordinator.members().contains(&member)
                    && self.replica(partition).leadership.is_some()
                {
                    let timeout_ms = self.config.member_timeout.as_millis() as u64;
                    warn!("removes consumer {member} from the group after {timeout_ms} ms of silence");
                    cx.probe(Probe::Expel { member, now: cx.now(), timeout_ms });
                    self.replica(partition).append(None, Payload::Leave(member), cx);
                    self.answer_committed(partition, cx);
                }
            }
            Timer::Dead(_) => {}
        }
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request { id, ask } = request;
        match ask {
            Ask::Send { key, msg, producer } => {
                let origin = match producer {
                    None => origin_of(id),
                    Some((name, epoch)) => {
                        Origin { producer: ProducerId::Name(name), epoch, sequence: id.sequence }
                    }
                };
                self.produce(ticket, self.partition_of(&key), origin, Payload::Message { key, msg }, cx);
            }
            Ask::Poll { offsets, generation: None } => {
                cx.reply(ticket, Reply::PollOk { msgs: self.poll(offsets) });
            }
            Ask::Poll { offsets, generation: Some(generation) } => {
                self.poll_in_group(ticket, id, generation, offsets, cx);
            }
            Ask::ListCommittedOffsets { keys } => self.list_committed(ticket, keys, cx),
            Ask::CommitOffsets { offsets, generation } => {
                self.coordinate(ticket, id, Payload::Commit { generation, offsets }, cx);
            }
            Ask::Subscribe => self.coordinate(ticket, id, Payload::Join, cx),
            Ask::InitProducer { producer } => {
                self.coordinate(ticket, id, Payload::InitProducer(producer), cx);
            }
        }
    }

    fn describe(&self) -> Option<Value> {
        let each = |field: fn(&Replica) -> Value| few_entries(self.replicas.iter().map(field).enumerate());
        let Coordinator { generation, offsets, producers, .. } = &self.coordinator;
        Some(json!({
            "role": "broker",
            "broker epoch": self.config.broker_epoch,
            "partitions": each(|replica| replica.state.to_string().into()),
            "log end": each(|replica| format!("{:?}", replica.log.end()).into()),
            "high watermark": each(|replica| replica.high_watermark.0.into()),
            "generation": generation,
            "group members": few(self.coordinator.members()),
            "committed offsets": few_entries(offsets.iter().map(|(key, offset)| (key, *offset))),
            "producer epochs": few_entries(producers.iter().map(|(name, epoch)| (name, *epoch))),
        }))
    }
}

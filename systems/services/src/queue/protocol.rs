//! What the controller, the brokers and clients exchange.

use std::collections::BTreeMap;
use std::fmt;

use rashomon_core::rpc::RequestId;
use rashomon_core::{NodeId, Protocol, SmallMap, SmallSet, Time};
use rashomon_kit::kv::{Digest, Excerpt, key};
use rashomon_kit::{debug_as_display, display_inner, names};
use serde::{Deserialize, Deserializer, Serialize};

use super::broker::Snapshot;

/// The message, timer and record types of the queue.
#[derive(Clone, Copy, Debug)]
pub struct QueueProtocol;

impl Protocol for QueueProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// The number of a partition, from 0. The last one is the log of the coordinator, Kafka's
/// `__consumer_offsets`.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionId(pub u16);

/// The position of a record in its partition, from 0.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Offset(pub u64);

/// The number of a leader in its partition, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct LeaderEpoch(pub u64);

/// The number of a broker's start, from 1 (KIP-380). It identifies the process.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BrokerEpoch(pub u64);

/// The number of an assignment of partitions to the members of the consumer group, from 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Generation(pub u64);

display_inner!(PartitionId, Offset, LeaderEpoch, BrokerEpoch, Generation);
debug_as_display!(PartitionId, Offset, LeaderEpoch, BrokerEpoch, Generation);

/// The end of a log: the offset after the last record, and the epoch of that record.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct End {
    /// The epoch of the last record; 0 if there is none.
    pub epoch: LeaderEpoch,
    /// The next offset.
    pub offset: Offset,
}

/// Printed as the offset and the epoch: `17@3`.
impl fmt::Debug for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.offset, self.epoch)
    }
}

/// The name of a producer.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ProducerId {
    /// An unnamed producer, identified by its client session. Its retries are deduplicated, but it fences no
    /// other process.
    Session(u64),
    /// A transactional id, which successive processes of one application share.
    Name(String),
}

impl fmt::Debug for ProducerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ProducerId::Session(session) => session.fmt(f),
            ProducerId::Name(name) => f.write_str(name),
        }
    }
}

/// Identifies a producer's request (KIP-98). A retry has the same origin, so the leader can detect it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    /// The producer.
    pub producer: ProducerId,
    /// The number of the process that uses this name.
    pub epoch: u64,
    /// The number of the request in that process.
    pub sequence: u64,
}

/// Printed as the producer, its epoch and the sequence: `p3.1/17`.
impl fmt::Debug for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}.{}/{}", self.producer, self.epoch, self.sequence)
    }
}

/// A record of a partition's log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The epoch of the leader that appended it.
    pub epoch: LeaderEpoch,
    /// The request that it comes from; none for what the coordinator decides itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<Origin>,
    /// The content of the record.
    pub payload: Payload,
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.origin {
            Some(origin) => write!(f, "[{} {origin:?} {:?}]", self.epoch, self.payload),
            None => write!(f, "[{} {:?}]", self.epoch, self.payload),
        }
    }
}

/// The content of a record. All variants except `Message` belong to the coordinator's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Payload {
    /// A message of a producer.
    Message {
        /// Its key, which decides the partition.
        key: String,
        /// The message.
        msg: i64,
    },
    /// A consumer has processed the messages up to these offsets.
    Commit {
        /// The generation, for a member of the consumer group. `None` for a consumer outside the group.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        generation: Option<Generation>,
        /// The last offset that was processed, by key.
        offsets: BTreeMap<String, u64>,
    },
    /// The sender joins the group, or asks for its assignment again.
    Join,
    /// The coordinator removes a member that was silent for too long.
    Leave(u64),
    /// A new process uses this producer's name, and fences those before it.
    InitProducer(String),
}

/// The leader and the in-sync replicas of a partition: Kafka's `LeaderAndIsr`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The leader; none before a broker has received its first state.
    pub leader: Option<NodeId>,
    /// The leader epoch, which increases with each new leader.
    pub epoch: LeaderEpoch,
    /// The replicas that have every committed record, the leader included.
    pub isr: SmallSet<NodeId>,
    /// The number of this state, Kafka's *partition epoch*: it rises with every change.
    pub version: u64,
}

impl fmt::Display for PartitionState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PartitionState { leader: Some(leader), epoch, isr, version } = self else {
            return f.write_str("no leader");
        };
        write!(f, "{leader} leads epoch {epoch}, in sync {}, version {version}", names(isr))
    }
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Message {
    /// To the controller: this broker is alive.
    Heartbeat(BrokerEpoch),
    /// To the controller: the leader of a partition wants other in-sync replicas (KIP-497).
    AlterPartition {
        /// The sender's process.
        broker_epoch: BrokerEpoch,
        /// The partition.
        partition: PartitionId,
        /// The version that the change is based on.
        version: u64,
        /// The new in-sync replicas.
        isr: SmallSet<NodeId>,
    },
    /// To a broker: the states of all partitions, by their numbers.
    Metadata {
        /// The receiver's process.
        broker_epoch: BrokerEpoch,
        /// The states.
        partitions: Vec<PartitionState>,
    },
    /// To the leader of a partition: a follower has this log, and wants what comes after it.
    Fetch {
        /// The partition.
        partition: PartitionId,
        /// The leader's epoch.
        epoch: LeaderEpoch,
        /// The end of the follower's log, which is on its disk.
        end: End,
        /// The high watermark that the follower knows.
        high_watermark: Offset,
    },
    /// To a follower: the answer to its `Fetch`.
    Fetched {
        /// The partition.
        partition: PartitionId,
        /// The leader's epoch.
        epoch: LeaderEpoch,
        /// The end that the follower had asked with.
        end: End,
        /// The leader's high watermark.
        high_watermark: Offset,
        /// The next records, or the point at which the logs diverge.
        records: Records,
    },
}

/// What a follower gets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Records {
    /// The records after the end of its log.
    Next(Vec<Entry>),
    /// The follower's log has diverged from the leader's. This is where the leader's records of the
    /// follower's last epoch end, or those of the latest epoch before it (KIP-101, KIP-279).
    Diverging(End),
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Controller: this broker was silent for too long.
    Dead(NodeId),
    /// Broker: send a heartbeat.
    Heartbeat,
    /// Follower: ask the leader again.
    Fetch(PartitionId),
    /// Leader: this in-sync replica has not caught up for too long.
    Lagging(PartitionId, NodeId),
    /// Coordinator: this member of the group was silent for too long.
    Expired(u64),
}

/// A record of a node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Record {
    /// Controller: everything that it knows.
    Cluster {
        /// The latest process of each broker.
        brokers: SmallMap<NodeId, BrokerEpoch>,
        /// The state of each partition.
        partitions: Vec<PartitionState>,
    },
    /// Broker: it starts, with the next epoch.
    Start,
    /// Broker: the state after all earlier records.
    Snapshot(Box<Snapshot>),
    /// Broker: records at the end of a log.
    Append {
        /// The partition.
        partition: PartitionId,
        /// The records.
        entries: Vec<Entry>,
        /// The high watermark at that time.
        high_watermark: Offset,
    },
    /// Broker: a log ends here, and the records after this are gone.
    Truncate {
        /// The partition.
        partition: PartitionId,
        /// The new end.
        to: Offset,
    },
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are named like those of messages")]
pub enum Probe {
    /// A broker begins to lead a partition with this log.
    Leader { partition: PartitionId, epoch: LeaderEpoch, end: End },
    /// A replica knows that a record is committed: its high watermark passes the record.
    Commit {
        partition: PartitionId,
        offset: Offset,
        /// The epoch of the record.
        epoch: LeaderEpoch,
        /// The leader epoch in which the replica learns of the commit.
        during: LeaderEpoch,
        origin: Option<Origin>,
    },
    /// A follower removes the records from `to` up to `end`. Its log ended at `inherited` when it began to
    /// follow its leader.
    Truncate { partition: PartitionId, to: Offset, high_watermark: Offset, end: End, inherited: End },
    /// The coordinator applies a record of its log. The record either begins `generation`, or commits a
    /// member's offsets in it. The group then has this number of `members`.
    Group { at: Offset, generation: Generation, members: usize },
    /// The leader raises its high watermark to `end`. So these replicas, which are in sync, have all records
    /// before it on disk. The followers in `behind` have not acknowledged them. `basis` is the leader's
    /// process and the version of its state.
    Replicated {
        partition: PartitionId,
        end: End,
        in_sync: SmallSet<NodeId>,
        behind: Vec<NodeId>,
        basis: (BrokerEpoch, u64),
    },
    /// The leader proposes to add a replica to the in-sync replicas. The replica has the records up to
    /// `matched`, and the leader's log ended at `start` when it began to lead.
    Rejoin {
        partition: PartitionId,
        replica: NodeId,
        matched: Offset,
        start: Offset,
        high_watermark: Offset,
        basis: (BrokerEpoch, u64),
    },
    /// At a heartbeat, the leader waits for a replica that has the records up to `matched`. It may do so for
    /// `timeout` heartbeats.
    Waiting {
        partition: PartitionId,
        replica: NodeId,
        matched: Offset,
        basis: (BrokerEpoch, u64),
        timeout: u64,
    },
    /// The leader asks for other in-sync replicas.
    Proposal { partition: PartitionId },
    /// A broker answers a request about the consumer group. `leader` is the coordinator as far as it knows,
    /// and `unapplied` counts the records that it should have applied first.
    Answered { leader: Option<NodeId>, unapplied: u64 },
    /// A request of a member arrives.
    Heard { member: u64, now: Time },
    /// The coordinator begins to remove a member, which may be silent for `timeout_ms` milliseconds.
    Expel { member: u64, now: Time, timeout_ms: u64 },
    /// The controller publishes the states of all partitions. This is also its status.
    Cluster { partitions: Vec<PartitionState> },
    /// The controller learns of a later process of a broker. Until now it took `before` for the latest.
    Registered { broker: NodeId, before: BrokerEpoch, epoch: BrokerEpoch },
    /// The controller accepts a proposal that the leader made on this `basis`. It publishes the result next.
    Accepted { partition: PartitionId, leader: NodeId, basis: (BrokerEpoch, u64) },
    /// A broker starts, or reports its status. `logs` has the end and the high watermark of each log, and
    /// `members` the consumer group. Only a status has a `state`: a digest of the coordinator's state and of
    /// each producer's last offset, and some of these values.
    Logs {
        broker_epoch: BrokerEpoch,
        logs: Vec<(End, Offset)>,
        members: Vec<u64>,
        state: Option<(Digest, Excerpt<String, u64>)>,
    },
    /// The coordinator applies a record of its log, with the last offsets that a consumer has processed, by
    /// key.
    Offsets { at: Offset, offsets: BTreeMap<String, u64> },
}

/// A client's request. `session` and `sequence` are the same on every attempt.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct Request {
    /// The client process, and the number of the request in it.
    #[serde(flatten)]
    pub id: RequestId,
    /// What the client asks for.
    #[serde(flatten)]
    pub ask: Ask,
}

/// What a client asks for.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Ask {
    /// Append a message.
    Send {
        /// The key, which decides the partition.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The message.
        msg: i64,
        /// The name and epoch that the producer got from `init_producer`.
        #[serde(default, deserialize_with = "producer")]
        producer: Option<(String, u64)>,
    },
    /// Return committed messages.
    Poll {
        /// The first offset to return, by key.
        offsets: BTreeMap<String, u64>,
        /// The generation, for a member of the consumer group. `None` for a consumer outside the group.
        #[serde(default)]
        generation: Option<Generation>,
    },
    /// Remember what was processed.
    CommitOffsets {
        /// The last offset that was processed, by key.
        offsets: BTreeMap<String, u64>,
        /// The generation, for a member of the consumer group. `None` for a consumer outside the group.
        #[serde(default)]
        generation: Option<Generation>,
    },
    /// Return the committed offsets, for a consumer outside the group.
    ListCommittedOffsets {
        /// The keys.
        keys: Vec<String>,
    },
    /// Join the group, or return the assignment again.
    Subscribe,
    /// Fence all earlier processes that use this producer's name.
    InitProducer {
        /// The name.
        #[serde(deserialize_with = "key")]
        producer: String,
    },
}

/// Reads a producer's name and epoch. The name is at most as long as a key, since each record has to fit into
/// a message.
fn producer<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<(String, u64)>, D::Error> {
    #[derive(Deserialize)]
    struct Producer(#[serde(deserialize_with = "key")] String, u64);
    Ok(Option::deserialize(deserializer)?.map(|Producer(name, epoch)| (name, epoch)))
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `send`.
    SendOk {
        /// The offset of the message.
        offset: Offset,
    },
    /// The reply to `poll`.
    PollOk {
        /// Offsets and messages by key.
        msgs: BTreeMap<String, Vec<(Offset, i64)>>,
    },
    /// The reply to `commit_offsets`.
    CommitOffsetsOk,
    /// The reply to `list_committed_offsets`.
    ListCommittedOffsetsOk {
        /// The last offset that was processed, by key.
        offsets: BTreeMap<String, u64>,
    },
    /// The reply to `subscribe`.
    SubscribeOk {
        /// The generation.
        generation: Generation,
        /// The next offset to process of each log that is assigned to the client.
        offsets: BTreeMap<String, u64>,
    },
    /// The reply to `init_producer`.
    InitProducerOk {
        /// The epoch of the client's process.
        epoch: u64,
    },
}

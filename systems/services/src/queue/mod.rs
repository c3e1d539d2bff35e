//! A message queue in the tradition of Kafka: a partitioned and replicated log, producers that can retry
//! safely, and consumers that share the work.
//!
//! # The problem
//!
//! Programs pass messages to each other, and should not have to wait for each other. A queue between them
//! must keep what it has confirmed, and keep it in order, while machines fail. It must also be fast, so it
//! does not track which consumer has which message.
//!
//! The queue is a set of *logs*, the *partitions*. The key of a message selects its partition, where it
//! becomes the *record* at the next *offset*. Only the records of one partition have an order. A consumer
//! says from which offset on it wants to read. It stores its position in the queue by *committing* that
//! offset.
//!
//! The log and its consumers are by Jay Kreps, Neha Narkhede and Jun Rao, *Kafka: a Distributed Messaging
//! System for Log Processing* (2011). That paper leaves replication for later. Kafka's later protocols are
//! described in its improvement proposals, cited here as KIP, and many seeded bugs of this system are
//! mistakes that they correct.
//!
//! # The protocol
//!
//! The first node is the *controller*, and the others are *brokers*, each with a replica of every partition.
//! One replica is the *leader*. The controller numbers the leaders of a partition: the *leader epoch*. It
//! elects the next leader from the *in-sync replicas* (ISR), those that keep up with the leader. Only the
//! controller changes this set, usually when the leader proposes a change (KIP-497). A broker that sends no
//! heartbeats leaves the set. If no in-sync replica is alive, the partition waits for one. `controller.rs`
//!
//! The records before the *high watermark* are *committed*: every in-sync replica has them. Consumers see
//! only these.
//!
//! Each fetch names the offset and the epoch of the follower's last record. If the leader does not have that
//! record, the logs have diverged. The leader then answers with the end of its own records of that epoch, and
//! the follower removes what comes after (KIP-101, KIP-279). A follower that does not keep up leaves the
//! in-sync replicas. It returns when it has reached both the high watermark and the offset at which the
//! leader began to lead. `replica.rs`, `log.rs`
//!
//! A producer that gets no answer sends its message again. Each record contains the producer's identity, its
//! *epoch* and a *sequence* number, so the leader recognises a message that it has already appended (KIP-98).
//! A producer can have a name that outlives its process. The next process with that name gets a higher epoch,
//! which *fences* (locks out) the earlier process: a partition with a record of the new epoch accepts none of
//! the old. `replica.rs`
//!
//! Consumers form a *group* that shares the partitions. Each change of its members begins a new *generation*
//! with a new assignment of partitions to members. A member polls its partitions from the committed offsets
//! on, and commits what it has processed. Only members of the latest generation can commit. If a member's
//! results take effect together with its commit, as in a transaction, every message is therefore processed
//! exactly once (KIP-447). Otherwise a message is processed at least once.
//!
//! An extra partition stores members, offsets and the epochs of producers. Its leader is the *coordinator*,
//! which also removes silent members. `coordinator.rs`, `broker.rs`
//!
//! # What must hold
//!
//! | invariant                | says                                                                     | source  |
//! |--------------------------|--------------------------------------------------------------------------|---------|
//! | `one-leader-per-epoch`   | at most one broker leads a partition in an epoch                         | KIP-101 |
//! | `leader-completeness`    | a leader begins with every record that was committed in earlier epochs   | KIP-101 |
//! | `committed-stays`        | a replica never removes records that it knows to be committed            | KIP-101 |
//! | `fetched-stays`          | a follower removes only what it had before it followed its leader        | KIP-101 |
//! | `same-log`               | the committed records of a partition are the same on all brokers         | KIP-279 |
//! | `producers-are-fenced`   | no record of a producer's process follows one of a later process with the same name | KIP-98 |
//! | `generations-are-fenced` | only the latest generation can commit; it ends if one member joins or leaves | KIP-447 |
//! | `in-sync-on-disk`        | a replica that is in sync has every committed record on disk             |         |
//! | `joins-complete`         | a replica that becomes in sync has all that may be committed             | KAFKA-7128 |
//! | `commits-wait`           | a leader waits for every replica that the controller may count as in sync | KIP-497 |
//! | `proposals-expire`       | no proposal is accepted after a later state or process of its leader     | KIP-497 |
//! | `brokers-are-known`      | the controller knows a process before it leads, and never forgets it     | KIP-380 |
//! | `versions-rise`          | every start of a broker and every state of a partition has a higher number | KIP-380 |
//! | `leader-in-sync`         | the leader of a partition is one of its in-sync replicas                 |         |
//! | `laggards-leave`         | a leader asks to drop a replica that makes no progress                   |         |
//! | `coordinator-answers`    | only the coordinator answers for the group, once it has loaded it        |         |
//! | `live-members-stay`      | only a silent consumer is removed, if clocks are right and nothing pauses |         |
//! | `fully-replicated`       | once the faults are over, every replica is in sync again                 | KAFKA-2729 |
//! | `silent-members-leave`   | a consumer that sends nothing leaves the group                           |         |
//! | `same-state`             | every broker knows the same group, offsets and producers in the end      |         |
//!
//! The workload `kafka` detects lost, duplicated and reordered messages. The workload `consumer-group`
//! detects messages that the group processes twice or never.
//!
//! The offsets of a client's sends and polls only rise, which `kafka` checks. *Committed* offsets can fall,
//! as in Kafka, for two reasons. The last commit wins, so a consumer can go back on purpose. And a
//! coordinator that was replaced without noticing answers `list_committed_offsets` with old offsets. In both
//! cases a consumer outside the group reads some messages again, which is allowed. Members of the group never
//! get old offsets, because their requests for them go through the coordinator's log.
//!
//! # Why committed records survive
//!
//! The next leader is elected from the controller's set of in-sync replicas, so every member of that set must
//! have every committed record. But the leader's copy of the set may be out of date. Before it commits, the
//! leader therefore waits for all replicas in its copy, and for all that it has proposed to add since. Older
//! proposals cannot take effect later: each state of a partition has a version, and the controller accepts
//! only proposals based on the latest version.
//!
//! A new leader has all committed records, but does not know *which* of its records were committed, since its
//! high watermark may lag. It knows only that they lie before the end of its log at its election. That is why
//! a replica must reach this offset before it counts as in sync (KAFKA-7128).
//!
//! A broker that restarts has forgotten its proposals, and old messages may still be on their way. So each
//! start of a broker has a number, the *broker epoch*. The controller ignores proposals of an earlier
//! process, and a broker ignores states that were sent to an earlier process (KIP-380).
//!
//! # Disk
//!
//! Brokers and the controller persist what they send.
//!
//! Kafka leaves it to the operating system to write records to the disk, and relies on other replicas in the
//! meantime. A power failure of all brokers then loses messages, as the seeded bug `ack-before-flush` shows.
//!
//! The high watermark is stored beside the records. It may be too low after a restart, which delays answers
//! and breaks nothing.
//!
//! A broker that has replayed many records at its start takes a snapshot, like Kafka's recovery point. The
//! next start replays only what follows.
//!
//! # What is left out
//!
//! - The controller is one node. In Kafka it is a Raft group, whose protocol the system `raft` shows.
//! - A log is never shortened, neither by age nor by compaction, since the workloads look for every message.
//! - Kafka's `min.insync.replicas`, which refuses writes when too few replicas are in sync. One replica is
//!   enough here, since it has every record on disk.
//! - Transactions over several partitions. There is one group, and leaders are not moved back to balance the
//!   load.
//!
//! # Departures
//!
//! - The network may lose, repeat and reorder messages, unlike Kafka's connections. So every answer to a
//!   fetch names the end of the log for which it was requested, and the follower ignores it if its log has
//!   changed since.
//! - Kafka requires a producer's sequence numbers to have no gaps. Here gaps are allowed, because a client
//!   uses one counter for all partitions. This is safe because a client has only one request in flight.
//! - The coordinator assigns the partitions, as in KIP-848. A new member begins a generation at once, and the
//!   others learn about it when their next request is refused.
//! - A member polls through the coordinator, so its polls also serve as heartbeats. Other consumers can poll
//!   any broker (KIP-392).
//!
//! # Try it
//!
//! A message survives its leader. The second consumer continues at the offset that the first has committed.
//!
//! ```sh
//! rashomon shell queue <<'END'
//! send 0 until ok
//! send 0 until ok
//! kill leader
//! send 0 until ok
//! assign 0 until ok
//! poll until msgs=0
//! commit until ok
//! heal
//! client 2
//! assign 0 until ok
//! END
//! ```

mod protocol;

mod controller;

mod log;
mod replica;

mod coordinator;

mod broker;

mod bugs;
mod invariants;
mod views;
mod figures;

mod system;

#[cfg(test)]
mod golden;

pub use broker::Snapshot;
pub use protocol::{
    Ask, BrokerEpoch, End, Entry, Generation, LeaderEpoch, Message, Offset, Origin, PartitionId,
    PartitionState, Payload, Probe, ProducerId, QueueProtocol, Record, Records, Reply, Request, Timer,
};
pub use system::Queue;

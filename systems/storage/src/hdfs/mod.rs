//! The Hadoop Distributed File System: large files, each of which one client writes and many can read.
//!
//! # The problem
//!
//! Databases such as HBase keep their log in a file. They append to it, and *flush*: what was written is then
//! on several machines, and every reader can see it. If the database crashes, another process takes over. It
//! has to find everything that was flushed in the log, and the first process must not write to it any more,
//! even if it was only slow.
//!
//! This implementation follows Konstantin Shvachko, Hairong Kuang, Sanjay Radia and Robert Chansler, *The
//! Hadoop Distributed File System* (MSST 2010). What happens when something fails is in a design by the same
//! authors and others, *Append/Hflush/Read Design* (2009, with HDFS-265). The paper describes the roles in
//! section II, and leases, the pipeline and `hflush` in III.A.
//!
//! # The protocol
//!
//! Files consist of *blocks*, and each block has replicas on several *DataNodes*. Like the master of
//! [GFS](crate::gfs), the *NameNode* logs which blocks a file has, and learns from heartbeats where the
//! replicas are (II.A, II.B, II.D). So a restarted NameNode is in *safe mode* until heartbeats stop reporting
//! unknown replicas. In safe mode it gives out no lease or block, and starts no recovery or copy.
//! `namenode.rs`
//!
//! **One writer.** To write a file, a client needs its *lease*, an exclusive right that expires. If the
//! client stops renewing it, two timeouts apply. After the shorter *soft limit*, another client can take the
//! lease over. After the *hard limit*, the NameNode closes the file by itself. `leases.rs`
//!
//! **The pipeline** is the chain of a block's DataNodes, through which each packet passes. When a block is
//! full, the client closes it and asks for the next one. `writer.rs`, `datanode.rs`
//!
//! **Generation stamps** are version numbers of a block. Each pipeline has a stamp of its own, which its
//! replicas write to their disks. Replicas with an earlier stamp are stale, and are deleted. DataNodes refuse
//! packets with another stamp than theirs.
//!
//! **Pipeline recovery.** If a DataNode does not answer, the client gets a new stamp, and continues with the
//! others. It sends everything again that was not acknowledged. Later, when the block is complete, the
//! NameNode restores the number of replicas by having it copied (III.C).
//!
//! **Lease recovery.** The NameNode logs that the writer has lost its lease, and closes the file once a
//! *primary* DataNode has *finalized* the replicas that it can reach. They then accept no more values.
//! `recovery.rs`
//!
//! **Reading.** The client reads one replica of each block. If a block is still being written, a DataNode
//! shows only the values that all later DataNodes in the pipeline have acknowledged. `reader.rs`
//!
//! # What clients can rely on
//!
//! A value is flushed when its writer gets the answer. Every reader that opens the file later finds the value
//! at its offset, as long as one replica survives. A recovery drops the replicas that do not answer, so there
//! may be only one replica until the block is copied. A reader may also see values that are not flushed. They
//! may be missing for the next reader, and even be replaced. The checker `append-only` verifies these
//! guarantees from the clients' history.
//!
//! # What must hold
//!
//! | invariant                | says                                                                                | section       |
//! |--------------------------|-------------------------------------------------------------------------------------|---------------|
//! | `one-writer`             | only the client that got the last lease of a file writes it                         | III.A         |
//! | `stamps-rise`            | no block or replica gets an earlier stamp again, or values of a stopped writer      | Append design |
//! | `stamps-confirmed`       | when the NameNode logs a pipeline or a recovery, all of its replicas have the stamp | Append design |
//! | `equal-replicas`         | all finalized replicas of a block with the same stamp are equal                     | Append design |
//! | `on-every-replica`       | when a client learns that a value is flushed, every DataNode of the pipeline has it | III.A         |
//! | `recovery-keeps-flushed` | the length on which replicas agree in a recovery includes all flushed values        | Append design |
//! | `bounded-files`          | a full file gets no new block, and a new block no more replicas than it needs       |               |
//! | `leases-end`             | after the faults and the last write, every lease ends, and every file is closed     | III.A         |
//! | `replicas-restored`      | after the faults, every block has enough finalized replicas, and none is stale      | III.C         |
//!
//! # Why flushed values survive
//!
//! Every replica with the stamp that the NameNode has logged, or a later one, has all flushed values of its
//! block. A value is acknowledged only when all DataNodes of the pipeline have it, so it is enough that no
//! DataNode outside the pipeline has its stamp.
//!
//! To ensure this, nothing is written until all DataNodes that were offered the stamp have confirmed it, and
//! the NameNode has logged it. A DataNode that does not confirm may have stored the stamp anyway. So the
//! client abandons that stamp, and gives the remaining DataNodes a new one.
//!
//! Therefore a recovery needs only some of the replicas, and even the shortest has all flushed values. The
//! old writer needs acknowledgements from all replicas, so a single replica that refuses its packets stops
//! it.
//!
//! # What is left out
//!
//! - There is one NameNode, without a backup. While it is down, clients can only write to blocks that are
//!   open.
//! - Directories, permissions, quotas, snapshots, and the deletion of files.
//! - Checksums, racks, the balancer, and the deletion of surplus replicas.
//!
//! # Departures
//!
//! - Data is scaled down: a file is a list of numbers, called *values*, and a block holds a few of them.
//! - DataNodes acknowledge a packet when it is on their disks. In HDFS that is `hsync`, while `hflush` only
//!   needs their memory. So a replica is as good after a restart as before, and a recovery treats all alike.
//! - The network may lose, repeat and reorder messages, unlike the connections of HDFS. So a packet contains
//!   everything that is not acknowledged. The client itself prepares each DataNode, and so learns which one
//!   has failed.
//! - A DataNode remembers which replicas it has deleted, so that a late message cannot create a stale one
//!   again.
//! - A file gets a block when its first pipeline is logged. A client that dies earlier leaves replicas that
//!   belong to no file.
//! - A pipeline gets no new DataNode in place of one that failed.
//! - Heartbeats list the replicas. In HDFS, a DataNode lists them in separate *block reports*.
//! - Safe mode ends when heartbeats stop reporting unknown replicas. HDFS waits until a configured share of
//!   all blocks has enough replicas.
//!
//! # Try it
//!
//! The writer dies, as in the second picture. Every flushed value stays.
//!
//! ```sh
//! rashomon shell hdfs <<'END'
//! append f @n2 until ok
//! append f @n2 until ok
//! kill n2
//! append f @n3 until ok
//! read f @n3 until ok
//! heal
//! END
//! ```

mod protocol;

mod leases;
mod namenode;

mod datanode;
mod recovery;

mod client;
mod reader;
mod writer;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    BlockId, CallId, HdfsProtocol, Message, Packet, Probe, Record, Reply, Request, Stamp, Target, Timer,
};
pub use system::Hdfs;

//! The Google File System: huge files on many cheap machines, some of which are always broken.
//!
//! # The problem
//!
//! Programs write files of many gigabytes and read them in one go. Most of them append: many producers add
//! records to one file, and few overwrite anything. The files have to survive machines that fail every day. A
//! single master keeps the design simple, but it would be a bottleneck if data passed through it.
//!
//! This chapter follows Sanjay Ghemawat, Howard Gobioff and Shun-Tak Leung, *The Google File System* (SOSP
//! 2003). The numbers in brackets are its sections.
//!
//! # The protocol
//!
//! Files consist of *chunks* of the same size, and each chunk has replicas on several *chunkservers*. The
//! *master* knows which chunks a file has, and where they are. It never touches their contents: *clients* ask
//! it where a chunk is, remember that for a while, and then talk to chunkservers (2.3, 2.4). The master
//! writes files and chunks to its *operation log*, and replaces a long log by a checkpoint. The locations are
//! not in the log: chunkservers report them in heartbeats (2.6). A restarted master grants no lease until
//! these bring no more news.
//!
//! **To write**, a client first sends its data to all replicas, along a pipeline in which each passes it on
//! (3.2). They only keep it in memory. Then the client asks the *primary* to write it. The primary gives each
//! mutation a serial number, applies it, and the *secondaries* do the same in this order. The client gets its
//! answer when every replica has the mutation. If one fails, the replicas may differ in this place, and the
//! client tries again (3.1). `chunkserver.rs`, `client.rs`
//!
//! **Record append** lets the primary choose the place. So many clients can append to one file without locks.
//! A record that does not fit into the last chunk goes into the next one. A client that tries again appends
//! the record again: it is in the file *at least once* (3.3).
//!
//! **A lease** makes a replica the primary for a limited time. The master extends it while clients write and
//! no replica is missing (3.1).
//!
//! **Versions** identify stale replicas. Before it grants a lease, the master gives the chunk a new
//! *version*. All replicas that it can reach write that to their disks. A replica that was away reports an
//! old version, and is deleted (4.4, 4.5). If a chunk has too few replicas, other chunkservers copy it before
//! the next lease (4.3). `master.rs`
//!
//! # What clients can rely on
//!
//! A region of a file is *consistent* if all replicas show the same there, and *defined* if that is what one
//! client wrote (2.7.1, table 1):
//!
//! |                    | write                    | record append                            |
//! |--------------------|--------------------------|------------------------------------------|
//! | one after another  | defined                  | defined, with inconsistent parts between |
//! | at the same time   | consistent but undefined | defined, with inconsistent parts between |
//! | failure            | inconsistent             | inconsistent                             |
//!
//! A write that reaches over the end of a chunk is two writes. If two clients do that at the same time, the
//! file can contain the first half of one and the second half of the other. The checker `files` checks all
//! this by what clients saw. While a client remembers where a chunk was, it may read a replica that has
//! missed writes since (2.7.1). A *fresh* read bypasses this cache, so it must show every mutation that was
//! acknowledged before it began.
//!
//! # What must hold
//!
//! | invariant              | says                                                                          | section  |
//! |------------------------|-------------------------------------------------------------------------------|----------|
//! | `one-primary`          | in each version, a chunk has at most one primary, with one lease              | 3.1      |
//! | `one-order`            | all replicas apply the same mutations at the same places and in the same order | 3.1     |
//! | `versions-rise`        | no version of a chunk is used twice                                           | 4.5      |
//! | `replicas-advance`     | a replica takes versions, mutations and attempts in rising order, each once   | 3.1, 4.5 |
//! | `stale-stays-stale`    | a replica that has missed a version gets a later one only by a copy           | 4.5      |
//! | `on-every-replica`     | when a client gets its answer, every replica has the mutation                 | 3.1      |
//! | `versions-durable`     | a version is on the disks before it is used, and no restart goes back         | 2.6, 4.5 |
//! | `only-stale-collected` | a replica is only deleted if the chunk has a later version                    | 4.4, 4.5 |
//! | `repairs-go-first`     | no lease is extended while its chunk lacks a replica                          | 4.3      |
//! | `caches-expire`        | a client forgets locations in time, if clocks are right and it does not pause | 2.7.1    |
//! | `leases-end`           | after the faults and the last write, every lease and every copy ends          | 3.1, 4.3 |
//! | `replicas-restored`    | after the faults, every chunk has enough replicas, and none is stale          | 4.3, 4.4 |
//!
//! Replicas stay different where a mutation has failed. Everywhere else they are equal, which `files` checks
//! with final reads.
//!
//! # Why acknowledged writes survive
//!
//! A write is acknowledged when all replicas of a version have it. The next version begins with replicas that
//! had this one, at least one of them. From then on they refuse mutations of the version before, so a primary
//! that does not know that its lease has ended cannot complete any: versions protect the data, and leases
//! only avoid useless work. The master logs a version before it is used. If it crashes between, some replicas
//! have a higher version than its log. No lease was granted in that version, so they are as good as the
//! others.
//!
//! A replica that does not confirm a new version may have it on its disk all the same. So the master never
//! uses this version, and asks the others for the next one. Each version also contains the number of the
//! master's starts, so a restarted master cannot repeat one that it has not logged.
//!
//! # What is left out
//!
//! - There is one master, and no shadow masters; while it is down, clients only reach chunks that they
//!   remember (5.1.3).
//! - Snapshots, directories, permissions and the deletion of files (3.4, 4.1, 4.4).
//! - Checksums (5.2), and the placement of replicas in racks (4.2).
//! - Rebalancing, the deletion of surplus replicas, and priorities in re-replication (4.3).
//!
//! # Departures
//!
//! - A chunk has a few blocks, and each block a number, which stands for its contents.
//! - The network may repeat and delay messages, unlike the paper's connections. So a primary ignores attempts
//!   that are older than the last one of their operation. It counts its lease from the moment at which it
//!   reported to the master that it is ready, which is before the master begins to count.
//! - No padding is written when a record does not fit into a chunk. A later, shorter record may still go
//!   there.
//! - A restarted master does not wait for earlier leases to end, since the next version stops their
//!   primaries.
//!
//! # Try it
//!
//! The primary chooses the offset of each record. A file survives the loss of a chunkserver, and a retried
//! append may leave its record twice.
//!
//! ```sh
//! rashomon shell gfs <<'END'
//! append log 2 until ok
//! append log 3 until ok
//! read log fresh=true until ok
//! kill n4
//! append log 2 until ok
//! read log fresh=true until ok
//! heal
//! END
//! ```

mod protocol;

mod master;

mod chunkserver;

mod client;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    Attempt, Blocks, Data, GfsProtocol, Handle, Location, Message, OpId, Probe, Record, Reply, Request,
    Round, Timer, Version,
};
pub use system::Gfs;

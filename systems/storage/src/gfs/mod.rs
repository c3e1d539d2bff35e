//! The Google File System: huge files on many cheap machines, some of which are always broken.
//!
//! # The problem
//!
//! Programs write files of many gigabytes and read them in one go. Most of them append: many producers add
//! records to one file, and few overwrite anything. The files have to survive machines that fail every day. A
//! single master keeps the design simple, but it would be a bottleneck if data passed through it.
//!
//! This implementation follows Sanjay Ghemawat, Howard Gobioff and Shun-Tak Leung, *The Google File System*
//! (SOSP 2003). The numbers in brackets are its sections.
//!
//! # The protocol
//!
//! Files consist of *chunks* of the same size, and each chunk has replicas on several *chunkservers*. The
//! *master* knows which chunks a file has, and where they are. *Clients* cache these locations (2.3, 2.4).
//!
//! The master writes the list of files and chunks to its *operation log*, and replaces a long log by a
//! checkpoint. The locations are not in the log: chunkservers report them in heartbeats (2.6). A restarted
//! master appoints no primary until heartbeats stop reporting unknown replicas, because a replica that it
//! left out would become stale.
//!
//! **To write**, a client pushes its data to all replicas, which only keep it in memory (3.2). One replica,
//! the *primary*, orders the changes, called *mutations*, for the others, the *secondaries*. If a replica
//! fails, the replicas may differ in this region, and the client tries again (3.1). `chunkserver.rs`,
//! `client.rs`
//!
//! **Record append** lets many clients append to one file without locks. A record that does not fit into the
//! last chunk goes into the next one. A client that tries again appends the record again: it is in the file
//! *at least once* (3.3).
//!
//! **The primary's lease** expires. The master extends it while clients write and no replica is missing
//! (3.1).
//!
//! **Versions** identify stale replicas. Each lease begins a new *version* of the chunk, which the replicas
//! write to their disks. A replica that was away reports an old version, and is deleted (4.4, 4.5). If a
//! chunk has too few replicas, other chunkservers copy it before the next lease (4.3). `master.rs`
//!
//! # What clients can rely on
//!
//! A region of a file is *consistent* if all replicas have the same data there. It is *defined* if, in
//! addition, that data is what one client wrote and not a mixture of several writes (2.7.1, table 1):
//!
//! |                    | write                    | record append                            |
//! |--------------------|--------------------------|------------------------------------------|
//! | one after another  | defined                  | defined, with inconsistent parts between |
//! | at the same time   | consistent but undefined | defined, with inconsistent parts between |
//! | failure            | inconsistent             | inconsistent                             |
//!
//! A write that crosses a chunk boundary is split into two writes. If two clients do that at the same time,
//! the file can contain the first half of one and the second half of the other. The checker `files` verifies
//! these guarantees from the clients' history.
//!
//! While a client has a chunk's location cached, it may read a replica that has missed writes since (2.7.1).
//! A *fresh* read bypasses this cache, so it must show every mutation that was acknowledged before it began.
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
//! # Why acknowledged writes survive
//!
//! A write is acknowledged only when all replicas of the chunk's current version have it. The next version is
//! given only to replicas of the current version, so they all have the write. From then on they refuse
//! mutations of the old version. So a former primary cannot complete a write, even if it does not know that
//! its lease has ended. Versions protect the data, and leases only avoid useless work.
//!
//! The master logs a version after the replicas have stored it, and before it grants a lease. If it crashes
//! in between, some replicas have a higher version than its log. Nothing was written in that version, so
//! these replicas are as good as the others.
//!
//! A replica that does not confirm a new version may have it on its disk anyway, and would later look up to
//! date. So the master abandons that version, and gives the remaining replicas the next one. Each version
//! also contains the number of the master's starts, so a restarted master cannot reuse a version that it has
//! not logged.
//!
//! # What is left out
//!
//! - There is one master, and no read-only shadow masters. While the master is down, clients only reach
//!   chunks whose locations they have cached (5.1.3).
//! - Snapshots, directories, permissions and the deletion of files (3.4, 4.1, 4.4).
//! - Checksums (5.2), and the placement of replicas in racks (4.2).
//! - Rebalancing, the deletion of surplus replicas, and priorities in re-replication (4.3).
//!
//! # Departures
//!
//! - Data is scaled down: a chunk has a few blocks, and the content of a block is one number.
//! - The network may repeat and delay messages, unlike the paper's connections. So a primary ignores a
//!   client's attempt if it has already seen a later attempt of the same operation. It counts its lease from
//!   the moment at which it reported to the master that it is ready. The master starts counting later, so the
//!   primary's lease ends first even if the grant is delayed.
//! - No padding is written when a record does not fit into a chunk. A later, shorter record may still go
//!   there.
//! - A restarted master does not wait for earlier leases to end, since the next version stops their
//!   primaries.
//!
//! # Try it
//!
//! A file survives the loss of a chunkserver.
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

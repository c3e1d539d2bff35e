//! Ceph's object store: every node computes where an object is, and the storage nodes replicate and recover
//! by themselves.
//!
//! # The problem
//!
//! A central directory of all objects grows with the data, and every access has to ask its server. Ceph has
//! no such directory. A small *cluster map* lists the storage nodes, called *OSDs* (object storage devices),
//! and a function computes from the map which OSDs store an object.
//!
//! The hard part is a change of the map. Nodes learn of it at different times, and possibly none of an
//! object's new OSDs has its last write.
//!
//! The function, CRUSH, is described in Sage Weil et al., *CRUSH: Controlled, Scalable, Decentralized
//! Placement of Replicated Data* (2006). The protocol is in their *RADOS: A Scalable, Reliable Storage
//! Service for Petabyte-scale Storage Clusters* (2007), to which plain section numbers refer. Later names,
//! such as `up_thru`, are those of Ceph's documentation.
//!
//! # The protocol
//!
//! Three *monitors* use [Paxos](rashomon_consensus::paxos) to agree on each version of the map, called an
//! *epoch*. An OSD that stops answering is marked *down*: the other replicas continue without it, but no data
//! is copied yet. If it stays down, it is marked *out*, and other OSDs take over its data. Messages carry the
//! sender's epoch, so the node with the newer map can update the other. From time to time a node stores its
//! map, so that it needs only the later changes after a restart. `monitor.rs`, `map.rs`
//!
//! Objects are hashed into *placement groups*, and each group is replicated as a unit. CRUSH chooses `size`
//! OSDs for a group, each in a different rack (CRUSH 3.2), with a weighted hash called straw2. The chosen
//! OSDs that are up form the *acting set*, and the first of them is the *primary*. An *interval* is a
//! sequence of epochs in which the acting set stays the same and none of its OSDs restarts.
//!
//! Clients talk to a *gateway*, which retries a request if the primary does not answer. `crush.rs`,
//! `gateway.rs`
//!
//! The primary appends each write to the group's log (3.1). Old entries are trimmed, but their request ids
//! stay, so a repeated request runs once. An OSD ignores the messages of intervals that have ended, so a
//! replaced primary cannot commit (3.2). `osd.rs`, `primary.rs`, `store.rs`
//!
//! For reads, the primary needs a *lease*: a promise of the acting set that no other primary will serve for a
//! limited time (3.2). `lease.rs`
//!
//! Each interval begins with *peering*, in which the primary finds every write that may have been
//! acknowledged (3.4.1). A group with fewer OSDs than the option `min-size` does not peer or serve.
//! `peering.rs`
//!
//! 1. The map records that the primary is alive in this interval (its `up_thru`). Later primaries can skip an
//!    interval without this record, because it cannot have accepted writes.
//! 2. The primary queries the OSDs of all intervals that may have accepted writes since the group last became
//!    active. From each such interval, it needs the answer of one OSD that has kept its disk. Otherwise it
//!    could miss a write, so the group waits in the state *down*.
//! 3. The primary chooses the *authoritative log*. Each copy records in `last_epoch_started` the last
//!    interval whose log it adopted. Among the complete copies with the latest such interval, the longest log
//!    wins. If the group is known to have served in an even later interval, it waits in the state
//!    *incomplete*. Otherwise the primary fetches the entries that it lacks.
//! 4. The primary *activates* the replicas. They remove *divergent* entries, which the authoritative log does
//!    not have, and get the missing entries (3.4.2). A replica whose log does not overlap with the primary's
//!    is emptied and *backfilled*: it gets a copy of all objects in the background. Meanwhile it takes part
//!    in writes, but does not count as a complete copy. `peer.rs`
//! 5. The primary waits until `min-size` copies are complete, and until the leases of former primaries that
//!    did not answer have expired. Then the acting set records the new `last_epoch_started`, and the group is
//!    *active*.
//!
//! # What must hold
//!
//! | invariant           | says                                                                                   |
//! |---------------------|----------------------------------------------------------------------------------------|
//! | `one-map`           | all monitors have the same change for an epoch                                         |
//! | `commits-stay`      | no two entries are committed at one position of a group's log (3.4.1)                  |
//! | `log-is-recent`     | the authoritative log is not older than the last interval that served (3.4.1)          |
//! | `leases-hold`       | a read arrives before the end of a lease, and later intervals wait for it (3.2)        |
//! | `all-clean`         | after the faults, every group is active, and its acting set has equal objects (3.4.2)  |
//!
//! In addition, the clients' history must show that every object is linearizable. This holds even if one disk
//! is lost, unless `min-size` is 1.
//!
//! # Clocks
//!
//! Leases are measured with timers, so jumps of the wall clock and pauses do no harm. But leases do assume
//! that clocks run at about the right *rate*, within `max-drift` percent. The default of 90 covers the worst
//! single clock fault of the harness. One clock may then run at 10% of the real speed and another at 190%, so
//! a new primary must wait for 19 times the length of a lease. Leases are therefore short, and the primary
//! requests one only when a read needs it.
//!
//! # What is left out
//!
//! - Pools, erasure codes, snapshots, scrubbing, and splitting of groups. All OSDs have the same weight.
//! - OSDs do not report each other's failures. So a group is unavailable while its OSDs reach the monitors
//!   but not each other.
//! - Old maps, request ids, and the copies that an OSD no longer needs are never deleted. They stay small
//!   enough in a test run.
//!
//! # Departures
//!
//! - An object is just a number, so each log entry contains the whole object. Recovering the log therefore
//!   also recovers the objects.
//! - Ceph can let another OSD act as a temporary primary (`pg_temp`). Here a primary without the data fetches
//!   it before the group becomes active.
//! - An OSD that gets a new, empty disk keeps its name. The map records the epoch in which it got that disk,
//!   so that peering does not rely on it for earlier writes.
//!
//! # Try it
//!
//! Reads and writes need no monitor. But only a new map lets a group go on without a dead OSD.
//!
//! ```sh
//! rashomon shell ceph <<'END'
//! write x 1 until ok
//! kill monitor
//! read x
//! heal
//! kill n6
//! write x 2 until ok
//! heal
//! read x until 2
//! END
//! ```

mod config;
mod protocol;
mod system;

mod crush;
mod map;
mod monitor;

mod gateway;

mod osd;
mod store;

mod lease;
mod peer;
mod peering;
mod primary;

mod bugs;
mod invariants;
mod views;

#[cfg(test)]
mod tests;

pub use map::FullMap;
pub use protocol::{CephProtocol, Message, Probe, Record, Timer};
pub use system::Ceph;

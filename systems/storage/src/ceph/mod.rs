//! Ceph's object store: every node computes where an object is, and the storage nodes replicate and recover
//! by themselves.
//!
//! # The problem
//!
//! A directory of all objects grows with the data, and its server is asked for every access. Ceph has none. A
//! small *cluster map* lists the storage nodes, the *OSDs*, and a function maps each object to some of them.
//! The price is paid when the map changes: nodes learn of it at different times, and the new OSDs of an
//! object may share none with those that had its last write.
//!
//! The function is in Sage Weil et al., *CRUSH: Controlled, Scalable, Decentralized Placement of Replicated
//! Data* (2006). The protocol is in their *RADOS: A Scalable, Reliable Storage Service for Petabyte-scale
//! Storage Clusters* (2007), to which plain section numbers refer. Later names, such as `up_thru`, are those
//! of Ceph's documentation.
//!
//! # The protocol
//!
//! Three *monitors* agree by [Paxos](rashomon_consensus::paxos) on each *epoch* of the map. An OSD that stops
//! answering is marked *down*: it leaves its groups, and no data moves. If it stays down it is marked *out*,
//! and others take its place. Messages carry the sender's epoch, and the node with the newer map shares it.
//! `monitor.rs`, `map.rs`
//!
//! An object hashes to a *placement group*. CRUSH chooses `size` OSDs for it, each in another rack (CRUSH
//! 3.2), by straw2. Those that are up are the *acting set*, and the first is the *primary*. An *interval*
//! lasts while this set and its processes stay the same. A *gateway* sends each request to the primary in its
//! cached map, and repeats it. `crush.rs`, `gateway.rs`
//!
//! The primary appends a write to the group's log, and answers when the whole acting set has it on disk
//! (3.1). Old entries are trimmed, but their request ids stay, so a repeated request runs once. An OSD
//! ignores the messages of intervals that have ended, so a replaced primary cannot commit (3.2). `osd.rs`,
//! `primary.rs`, `store.rs`
//!
//! The primary answers reads alone, under a *lease* from the acting set (3.2). `lease.rs`
//!
//! Each interval with at least `min-size` OSDs begins with *peering* (3.4.1). `peering.rs`
//!
//! 1. The primary has the monitors record its `up_thru`. An interval without that has certainly not written.
//! 2. It queries the OSDs of all intervals that may have written since the group last started. It needs one
//!    of each that has kept its disk. Otherwise the group is *down*.
//! 3. The *authoritative log* is the longest among the complete copies with the latest `last_epoch_started`.
//!    If that is older than the group's, the group is *incomplete*. Otherwise the primary pulls what it
//!    lacks.
//! 4. It *activates* the replicas. They roll back *divergent* entries and get the missing ones (3.4.2). A
//!    replica whose log does not overlap is emptied and *backfilled* in the background. It takes part in
//!    writes, but is incomplete until then. `peer.rs`
//! 5. It waits until `min-size` copies are complete, and until the leases of former primaries that did not
//!    answer have expired. Then all record the group's new `last_epoch_started`, and the group is *active*.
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
//! Histories show the rest: every object is linearizable. That survives the loss of one disk, unless
//! `min-size` is 1.
//!
//! # Clocks
//!
//! Leases are measured by timers, so jumps and pauses do no harm. They do rely on clock *rates*, which may be
//! off by `max-drift` percent. The default of 90 covers the worst single fault of the harness, and a new
//! primary then waits for 19 leases. So leases are short, and a read that finds none asks for one.
//!
//! # What is left out
//!
//! - Pools, erasure codes, snapshots, scrubbing, and splitting of groups. All OSDs have the same weight.
//! - OSDs do not report each other's failures. A group waits while its OSDs reach the monitors but not each
//!   other.
//! - Old maps, request ids, and the copies that an OSD no longer needs are never deleted; a plan bounds them.
//!
//! # Departures
//!
//! - An object is a number, so an entry of the log contains it, and recovering the log recovers the objects.
//! - There is no `pg_temp`: a primary without the data pulls it before the group is active.
//! - An OSD with a new disk keeps its name. The map records since when it has this disk.
//!
//! # Try it
//!
//! Reads and writes do not pass the monitors, since gateways compute where an object is. But only a new map
//! from the monitors lets a group go on without a dead OSD.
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

pub use protocol::{CephProtocol, Message, Probe, Record, Timer};
pub use system::Ceph;

//! Primary and backup: one server executes the operations, a second one has all of them, and a third party
//! assigns these roles.
//!
//! # The problem
//!
//! Two copies of a service survive the loss of either one, without votes and majorities. The primary accepts
//! the requests of clients and sends each to the backup before it answers. When the primary fails, the backup
//! replaces it. The difficulty is to know *when it has failed*. A primary that has only lost its connections
//! believes that it is still the primary, and if both serve, clients see two histories. So the servers do not
//! declare each other dead. A *view service* numbers the *views*, each with one primary and at most one
//! backup, and the servers follow it.
//!
//! Peter Alsberg and John Day, *A Principle for Resilient Sharing of Distributed Resources* (1976), describe
//! a primary that answers only when its backup has the operation. The view service with its pings is from the
//! second laboratory of MIT's course 6.824 (2012 to 2015), *Primary/Backup Key/Value Service*. So is the rule
//! that the primary of a view must acknowledge it before the next one. Departures from the laboratory are
//! listed below.
//!
//! # The protocol
//!
//! The first node is the view service, and the others are servers. Each server sends pings that name its
//! view; a server without pings for a while counts as dead. The view service forms the next view in three
//! cases: when the backup is dead or missing and a spare is alive, when the backup is dead and there is no
//! spare, and when the primary is dead and the backup can replace it. It does so only when the primary of the
//! present view has acknowledged that view, and it never replaces both members of a view at once.
//! `service.rs`
//!
//! A server persists the view that it enters before it sends any message in it. The primary of a new view
//! first transfers its whole state to the backup, in chunks, and only then answers clients. `server.rs`
//!
//! The primary gives each command the next number, persists it, executes it, and sends it to the backup,
//! which does the same and acknowledges it. Only then does the client get its answer. The answer to a read
//! waits until the backup has acknowledged everything that the read reflects, and a *round* that began after
//! the read arrived. `primary.rs`
//!
//! A server acknowledges only messages of the view that it is in. That makes two primaries harmless: before a
//! backup serves as primary, it has left the view in which the old primary needs it. A primary without a
//! backup needs no acknowledgement. But every view after one without a backup has the same primary, until
//! that primary itself has persisted a later view.
//!
//! # What must hold
//!
//! | invariant              | says                                                                                     |
//! |------------------------|------------------------------------------------------------------------------------------|
//! | `one-primary-per-view` | at most one server is the primary of a view                                              |
//! | `views-never-go-back`  | the view of a node never goes back, also not in a restart                                |
//! | `view-succession`      | a view follows one that its primary acknowledged, and its primary was the primary or the complete backup of that |
//! | `backup-complete`      | other nodes rely on a backup only when it has the state of the view on disk              |
//! | `same-sequence`        | the primary and the backup of a view have the same state after the same operation        |
//! | `committed-stays`      | the primary and the backup of a view begin with everything that was committed in earlier views |
//! | `copies-survive`       | the primary and the backup have what is committed, also when they restart                |
//! | `operations-stay`      | a server that has the state of a view loses no operation in that view                    |
//! | `reads-confirmed`      | a primary answers a read only if its backup was still in the view after the read arrived |
//! | `no-wait-alone`        | a primary without a backup holds no answer back                                          |
//! | `backed-up`            | once the faults are over, the primary has a backup, which has its state                  |
//!
//! # Disk
//!
//! The view service persists the view, and whether it is acknowledged. A server persists its view, its state
//! as a checkpoint, and the operations since. A backup also persists whether it has the state of its view. So
//! a server has the same role after a restart: a primary is the primary of its view, and a complete backup
//! has every operation that it acknowledged. When all nodes lose power at once, no answered operation is
//! lost.
//!
//! A primary that restarts does not know which operations its backup has. It transfers its whole state again,
//! in the same view. That loses nothing: it persisted each operation before it sent it, so it is never behind
//! its backup. By the [law of effects](rashomon_core::Effect), the order of the lines in the code ensures all
//! this.
//!
//! # What is guaranteed, and what is not
//!
//! Every answer is linearizable as long as disks keep what was synced. *Availability* is not guaranteed. No
//! server answers while the view service and a member of the view are down, or while the only complete server
//! is down. Nor does one while the primary and the backup cannot reach each other and the view service
//! reaches both. All this ends with the fault. If a disk is lost for good, a view with a complete backup
//! survives it, and any other does not. That server must then stay down until the view has changed: a backup
//! that returns with an empty disk would still count as complete.
//!
//! # What is left out
//!
//! - The view service is one node and not replicated.
//! - Sessions never expire; a plan bounds their number.
//! - A server that returns as backup gets the whole state, however little it missed.
//!
//! # Departures
//!
//! - In the laboratory, one acknowledgement by the primary serves two purposes. If the primary sends it
//!   before the backup has the state, the primary may die, and the state is lost. If it sends it afterwards,
//!   the backup may die before, which blocks the view service for good. Here the primary acknowledges a view
//!   when it has entered it, and the backup reports in each ping whether it is complete. Only a complete
//!   backup is promoted, and an incomplete one may be replaced.
//! - In the laboratory servers persist nothing, and a restart counts as a death. Here they persist their
//!   state, and it does not.
//! - Reads do not become operations: they are acknowledged, and not persisted.
//!
//! # Try it
//!
//! The backup has every acknowledged write, and the view service makes it replace a dead primary. The spare
//! becomes the next backup, so the data survives a second failure.
//!
//! ```sh
//! rashomon shell primary_backup <<'END'
//! sleep 1s
//! write x 1 until ok
//! kill leader
//! read x until 1
//! sleep 1s
//! kill leader
//! read x until 1
//! status
//! END
//! ```

mod config;
mod protocol;

mod service;

mod primary;
mod server;

mod bugs;
mod invariants;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    Message, OpNumber, Operation, PrimaryBackupProtocol, Probe, Record, Round, Timer, View, ViewNumber,
};
pub use system::PrimaryBackup;

//! Primary and backup: one server executes the operations, a second one keeps a copy, and a separate view
//! service assigns these roles.
//!
//! # The problem
//!
//! Two copies of a service survive the loss of either one, without votes and majorities.
//!
//! The difficulty is to know *whether the primary has failed*. A primary that has only lost its connections
//! believes that it is still the primary, and if both serve, their data diverges. So a separate *view
//! service* decides. It publishes a numbered sequence of *views*, each of which names one primary and at most
//! one backup.
//!
//! Peter Alsberg and John Day, *A Principle for Resilient Sharing of Distributed Resources* (1976), describe
//! a primary that answers only when its backup has the operation. The view service with its pings is from the
//! second laboratory of MIT's course 6.824 (2012 to 2015), *Primary/Backup Key/Value Service*. That exercise
//! also has the rule that the primary must acknowledge a view before the next view is formed.
//!
//! # The protocol
//!
//! A *spare* is a server that is neither primary nor backup. The view service forms the next view in three
//! cases: when the backup is dead or missing and a spare is alive, when the backup is dead and there is no
//! spare, and when the primary is dead and the backup can replace it. It does so only when the primary of the
//! present view has acknowledged that view, and it never replaces both members of a view at once, since no
//! member would then have the data. `service.rs`
//!
//! A server persists the view that it enters before it sends any message in it. A backup is *complete* once
//! it has received the whole state of its primary. `server.rs`
//!
//! Before a read is answered, the backup must have acknowledged every command that the read reflects. It must
//! also have answered a message that was sent after the read arrived, which proves that it had not replaced
//! the primary by then. `primary.rs`
//!
//! A server acknowledges only messages of its current view. The backup enters a new view before it serves as
//! primary. From then on, the old primary cannot answer clients, even if it believes that it is still the
//! primary.
//!
//! A primary without a backup answers without any acknowledgement. This is safe because such a primary cannot
//! be replaced: it must first persist a later view in which it has a backup.
//!
//! # What must hold
//!
//! | invariant              | says                                                                                     |
//! |------------------------|------------------------------------------------------------------------------------------|
//! | `one-primary-per-view` | at most one server is the primary of a view                                              |
//! | `views-never-go-back`  | the view of a node never goes back, also not in a restart                                |
//! | `view-succession`      | a view follows one that its primary acknowledged, and its primary was the primary or the complete backup of that view |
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
//! a server has the same role after a restart. When all nodes lose power at once, no answered operation is
//! lost.
//!
//! A primary that restarts does not know which operations its backup has. It transfers its whole state again,
//! in the same view. That loses nothing: the primary persisted each operation before it sent it, so it is
//! never behind its backup.
//!
//! # What is guaranteed, and what is not
//!
//! Every answer is linearizable as long as disks keep what was synced. *Availability* is not guaranteed.
//! Clients get no answers while the view service and a member of the view are both down, or while the only
//! server with the whole state is down. They also get none while the primary and the backup cannot reach each
//! other, if the view service reaches both and so replaces neither.
//!
//! The data survives the permanent loss of a disk only if the view has a complete backup. The server that
//! lost its disk must stay down until the view has changed, because a backup that returns with an empty disk
//! would still count as complete.
//!
//! # What is left out
//!
//! - The view service is one node and not replicated.
//! - Client sessions, which detect repeated requests, never expire. A test run creates a limited number of
//!   them.
//! - A server that returns as backup gets the whole state, however little it missed.
//!
//! # Departures
//!
//! - In the laboratory, the primary's acknowledgement means both that it has entered the view and that the
//!   backup has the state. If the primary acknowledges before the transfer and then dies, a backup without
//!   the state is promoted. If it waits for the transfer and the backup dies, the view is never acknowledged,
//!   and can never change. Here the primary acknowledges a view when it has entered it, and the backup
//!   reports in each ping whether it is complete. Only a complete backup is promoted, and an incomplete one
//!   may be replaced.
//! - In the laboratory servers persist nothing, and a restart counts as a death.
//! - Reads are not numbered or persisted as commands are.
//!
//! # Try it
//!
//! The data survives two failures, since the spare becomes the next backup.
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
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    Message, OpNumber, Operation, PrimaryBackupProtocol, Probe, Record, Round, Timer, View, ViewNumber,
};
pub use system::PrimaryBackup;

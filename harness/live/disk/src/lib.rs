//! A file system whose power can fail. It then loses, tears and reorders what was not synced.
//!
//! The `model` decides what a power failure may keep, and knows nothing of FUSE. The `server` presents the
//! model to the kernel, and can hold a request at a crash point. The harness drives it through a [`Control`].
//! `docs/reference/disks.md` states the rules for users.
//!
//! # Invariants
//!
//! - Nothing that was synced is lost.
//! - The kernel's page cache has no data that the model lacks, except for dirty mapped pages and `withdrawn`
//!   writes.
//! - Names exist only in memory, and all data is in one unnamed file. So no path of a program reaches the
//!   host's file system.
//! - The server is a process of its own that never uses its mount. A process that is killed while it waits
//!   for its own file system would hang forever.

mod model;

mod evidence;
mod points;
mod file_names;
mod snapshot;

mod protocol;
mod server;

mod control;
mod mount;
mod withdrawn;

pub use control::{Control, Event, Server, UserId};
pub use evidence::{Crash, Fate, Operation};
pub use model::{LAYERS, Rules};
pub use mount::{announce_start, mount, open_device, report_unsupported_fallocate, sync};
pub use points::{Class, Pattern, Phase};
pub use server::serve;
pub use snapshot::{Entry, Snapshot};
pub use withdrawn::keep_withdrawn_writes;

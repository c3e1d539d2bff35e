//! The replicated state machine that several reference systems share: registers and sets, with sessions.
//!
//! A system orders [`Proposal`]s and gives each to [`Machine::apply`] on every node. The machine is
//! deterministic, so all nodes have the same state. Reads are [`Query`]s, which the system answers from the
//! machine when its own rules allow it.
//!
//! *Sessions.* A client repeats a request with the same session and sequence until it gets an answer. For
//! each session, the machine remembers the last sequence and its answer, so a repeated request is answered
//! from memory and does not run twice. The session table is replicated state like any other: it is in every
//! snapshot and in the digest. It has one small entry for each client process and is never trimmed, because
//! a client may repeat its request at any time.
//!
//! *Snapshots.* Registers and sessions are in [`Table`]s. A snapshot shares the pages of a large table, so it
//! does not copy every entry.
//!
//! *Digest.* Each item of the state has a hash, and the digest of the state is their sum. When one item
//! changes, the digest can therefore be updated without hashing the rest. Invariants compare the digests of
//! different nodes at the same position of the log. A [`Fingerprint`] adds enough of the state to say what
//! differs.

mod digest;
mod fingerprint;
mod machine;
mod page;
mod request;
mod rows;
mod snapshot;
mod table;
mod transfer;

pub use digest::{Digest, Hasher};
pub use fingerprint::{Excerpt, Fingerprint};
pub use machine::{Answer, Applied, Machine};
pub use page::{Page, Row};
pub use request::{
    Ask, Command, LONGEST_KEY, Proposal, Query, Reply, Request, escaped_length, key, key_bytes,
};
pub use rows::{LastRequest, Register};
pub use snapshot::{Chunk, Item, RestoreError};
pub use table::Table;
pub use transfer::{Received, Snapshot, SnapshotChunk, SnapshotReceiver, SnapshotSender};

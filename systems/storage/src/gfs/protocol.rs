//! What the master, chunkservers and clients exchange.

use std::fmt;

use rashomon_core::{NodeId, Protocol, SmallSet};
use rashomon_kit::kv::key;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// The message, timer and record types of the file system.
#[derive(Clone, Copy, Debug)]
pub struct GfsProtocol;

impl Protocol for GfsProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// Identifies a chunk. The master numbers the chunks in the order of their creation.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Handle(pub u32);

/// The version of a chunk: the number of the master's start, and a counter within that start. No version is
/// issued twice.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Version(pub u64, pub u64);

/// Identifies a lease timer that a chunkserver started before it contacted the master. The grant names the
/// round, so that a delayed grant cannot lengthen the lease.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Round(pub u64);

/// Identifies the operation of a client.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OpId(pub u64);

display_inner!(Handle, Round, OpId);
debug_as_display!(Handle, Version, Round, OpId, Attempt, Data);

/// Printed as `2.17`.
impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.0, self.1)
    }
}

/// One attempt to read or change a chunk. The next one, at the same chunk or another, has a higher number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Attempt {
    /// The operation.
    pub op: OpId,
    /// The number of the attempt.
    pub number: u32,
}

impl fmt::Display for Attempt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.op.0 % 1000, self.number)
    }
}

/// Blocks with the same value: what a client writes.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Data {
    /// What is in each block.
    pub value: i64,
    /// The number of blocks.
    pub length: u32,
}

impl fmt::Display for Data {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}x{}", self.length, self.value)
    }
}

/// The contents of a chunk, or of a file. A block that was never written has none.
pub type Blocks = Vec<Option<i64>>;

/// Where a chunk is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Location {
    /// Its position in the file.
    pub index: u32,
    /// The chunk.
    pub chunk: Handle,
    /// Its version.
    pub version: Version,
    /// The chunkservers that have a replica of the chunk.
    pub replicas: Vec<NodeId>,
    /// The replica that orders the chunk's mutations, if one holds a lease.
    pub primary: Option<NodeId>,
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the fields have the types and names of this module")]
pub enum Message {
    /// Client to master: asks for the locations of a file's chunks, from `index` on. With `to_change`, the
    /// client wants to write one chunk and needs its primary. That is the last chunk if there is no `index`,
    /// and it is created if the file is too short.
    Locate { attempt: Attempt, file: String, index: Option<u32>, to_change: bool },
    /// Master to client: the requested locations. Chunks beyond the end of the file are omitted.
    Located { attempt: Attempt, locations: Vec<Location> },

    /// Chunkserver to master: it is alive, and has these chunks.
    Heartbeat { chunks: Vec<(Handle, Version)> },
    /// Master to chunkserver: replicas with an earlier version than these are garbage.
    Collect { chunks: Vec<(Handle, Version)> },

    /// Master to chunkserver: the chunk has a new version from now on. A new chunk is created.
    Raise { chunk: Handle, version: Version, is_new: bool },
    /// Chunkserver to master: the new version is on disk, and the lease timer `round` has started.
    Raised { chunk: Handle, version: Version, round: Round },
    /// Master to chunkserver: grants or extends the lease, which lasts until the timer of `round` ends.
    Lead { chunk: Handle, version: Version, round: Round, secondaries: Vec<NodeId> },
    /// Primary to master: asks to extend the lease from the new `round` on, since clients are still writing.
    Extend { chunk: Handle, version: Version, round: Round },

    /// Master to chunkserver: copy the chunk from the chunkserver `from`.
    Copy { chunk: Handle, version: Version, from: NodeId },
    /// Chunkserver to chunkserver: asks for a copy of a chunk.
    Fetch { chunk: Handle, version: Version },
    /// The answer to `Fetch`: the contents of the chunk.
    Contents { chunk: Handle, version: Version, blocks: Blocks },
    /// Chunkserver to master: the replica is complete.
    Copied { chunk: Handle, version: Version },

    /// To a replica: keep this data, and pass it on to the next one in the pipeline.
    Push { attempt: Attempt, data: Data, client: NodeId, pipeline: Vec<NodeId> },
    /// The last replica to the client: all of them have the data.
    Pushed { attempt: Attempt },
    /// Client to primary: write the data at the block `at`, or append it if `at` is `None`.
    Write { attempt: Attempt, chunk: Handle, version: Version, at: Option<u32> },
    /// Primary to secondary: write the data here, as the mutation with this serial number.
    Apply { attempt: Attempt, chunk: Handle, version: Version, serial: u64, at: u32, is_record: bool },
    /// Secondary to primary: the mutation with this serial number is applied.
    Applied { chunk: Handle, version: Version, serial: u64 },
    /// Secondary to primary: the mutation came too late, or its data is missing.
    Failed { chunk: Handle, version: Version, serial: u64 },
    /// Primary to client: every replica has written the data here.
    Written { attempt: Attempt, at: u32 },
    /// Chunkserver or master to client: the attempt failed. `is_full` means that the record does not fit into
    /// the chunk.
    Refused { attempt: Attempt, is_full: bool },

    /// Client to chunkserver: read the chunk, in this version or a later one.
    Read { attempt: Attempt, chunk: Handle, version: Version },
    /// Chunkserver to client: the contents of the chunk.
    Blocks { attempt: Attempt, chunk: Handle, blocks: Blocks },
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// Chunkserver: send a heartbeat.
    Heartbeat,
    /// Master: this chunkserver was silent for too long.
    Dead(NodeId),
    /// Master: since its restart, heartbeats have stopped naming unknown chunkservers or replicas.
    Reports,
    /// Master: look for chunks with too few replicas.
    Repair,
    /// Master: some replicas have not confirmed the new version.
    Raise(Handle),
    /// Master: a replica has not been copied in time.
    Copy(Handle),
    /// Master: the lease of a chunk has ended.
    Lease(Handle),
    /// Chunkserver: a lease that counts from this round has ended.
    LeaseOver(Handle, Round),
    /// Primary: extend the lease if clients write.
    Extend(Handle),
    /// Client: forget where the chunks of a file are.
    Forget(String),
    /// Client: try again.
    Retry(OpId),
}

/// A record of a node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the fields have the types and names of this module")]
pub enum Record {
    /// Master: how many times it has started.
    Start(u64),
    /// Master: the file has one more chunk, which gets the next handle.
    Create { file: String },
    /// Master: the version of a chunk. Chunkserver: the same, of its replica.
    Version { chunk: Handle, version: Version },
    /// Chunkserver: a mutation.
    Apply { chunk: Handle, serial: u64, at: u32, data: Data },
    /// Chunkserver: a whole replica.
    Replica { chunk: Handle, version: Version, serial: u64, blocks: Blocks },
    /// Chunkserver: it has deleted its stale replica, which had this version.
    Delete { chunk: Handle, version: Version },
}

impl Record {
    /// The existing chunk that the record changes.
    pub(super) fn chunk(&self) -> Option<&Handle> {
        match self {
            Record::Version { chunk, .. }
            | Record::Apply { chunk, .. }
            | Record::Replica { chunk, .. }
            | Record::Delete { chunk, .. } => Some(chunk),
            Record::Start(_) | Record::Create { .. } => None,
        }
    }
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are named like those of messages")]
pub enum Probe {
    /// The master has a new version of a chunk on its disk. These chunkservers have confirmed it.
    Version { chunk: Handle, file: String, version: Version, replicas: SmallSet<NodeId> },
    /// A part of what a node has read from its disk: chunks, with their version and the last serial number in
    /// it. For a deleted replica that is `u64::MAX`, since it takes nothing more in this version.
    Restore { chunks: Vec<(Handle, (Version, u64))> },
    /// The master or a chunkserver has started, and has sent all its `Restore` probes.
    Start,
    /// The master extends a lease. `replicas` counts the replicas under the lease that are still up to date
    /// and alive, and `needed` is how many there should be.
    Extend { chunk: Handle, replicas: usize, needed: usize },
    /// A client reads with locations that it has had for `age_ms` milliseconds, and may keep for `limit_ms`.
    Cached { age_ms: u64, limit_ms: u64 },
    /// A chunkserver becomes the primary of a chunk.
    Primary { chunk: Handle, version: Version },
    /// A replica gets a new version, or is replaced by a copy. Its contents are those of the version `from`.
    Replica { chunk: Handle, version: Version, from: Version },
    /// A replica applies a mutation.
    Apply { chunk: Handle, version: Version, serial: u64, attempt: Attempt, at: u32, is_record: bool },
    /// A primary answers a client, since these secondaries have the mutation, too.
    Acknowledge { chunk: Handle, version: Version, serial: u64, secondaries: Vec<NodeId> },
    /// A chunkserver deletes its replica, since the master has a later version.
    Collect { chunk: Handle, version: Version, latest: Version },
    /// The status of the master: how many replicas a chunk needs, the version of each chunk that has one, and
    /// the chunks with a lease, or for which one is prepared.
    Chunks { copies: usize, versions: Vec<(Handle, Version)>, busy: Vec<Handle> },
    /// The status of a chunkserver: the version of each replica, and the chunks of which it is the primary.
    Replicas { versions: Vec<(Handle, Version)>, leased: Vec<Handle> },
}

impl Probe {
    /// The probes of a node that starts with these chunks. The list is split to keep each probe small.
    pub(super) fn of_start(chunks: impl Iterator<Item = (Handle, (Version, u64))>) -> Vec<Probe> {
        let chunks: Vec<_> = chunks.collect();
        let parts = chunks.chunks(64).map(|part| Probe::Restore { chunks: part.to_vec() });
        parts.chain([Probe::Start]).collect()
    }
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// Write a value into some blocks.
    WriteFile {
        /// The file.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The first block.
        offset: u32,
        /// The number of blocks.
        length: u32,
        /// What to write into each.
        value: i64,
    },
    /// Record append: write a value into new blocks at the end of the file.
    AppendRecord {
        /// The file.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The number of blocks.
        length: u32,
        /// What to write into each.
        value: i64,
    },
    /// Read the whole file.
    ReadFile {
        /// The file.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The index of the replica to read. If `None`, the client chooses randomly.
        #[serde(default)]
        replica: Option<usize>,
        /// Whether to ask the master for the locations, even if they are in the cache.
        #[serde(default)]
        fresh: bool,
    },
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `write_file`.
    WriteFileOk,
    /// The reply to `append_record`.
    AppendRecordOk {
        /// The first block of the record.
        offset: u32,
    },
    /// The reply to `read_file`.
    ReadFileOk {
        /// The contents.
        blocks: Blocks,
    },
}

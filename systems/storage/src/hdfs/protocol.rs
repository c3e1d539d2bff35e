//! What the NameNode, DataNodes and clients exchange.

use std::fmt;

use rashomon_core::{NodeId, Protocol};
use rashomon_kit::kv::key;
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// The message, timer and record types of the file system.
#[derive(Clone, Copy, Debug)]
pub struct HdfsProtocol;

impl Protocol for HdfsProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// A generation stamp. The NameNode counts them, and gives none out twice. It also identifies the lease that
/// began with it.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Stamp(pub u64);

/// Identifies a block: the number of its first generation stamp.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BlockId(pub u64);

/// A random number that identifies a client's call. The answer repeats it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct CallId(pub u64);

display_inner!(Stamp, BlockId);
debug_as_display!(Stamp, BlockId, CallId);

/// Printed with its last three digits.
impl fmt::Display for CallId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0 % 1000)
    }
}

/// The block that a client writes next.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// The block.
    pub block: BlockId,
    /// The number of values in the file's earlier blocks.
    pub offset: u32,
    /// How many values it contains already.
    pub length: u32,
    /// The DataNodes that have the block, or that are to create it.
    pub replicas: Vec<NodeId>,
    /// Whether its replicas have to be created.
    pub is_new: bool,
}

/// Some values on their way through a pipeline.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packet {
    /// The block to which they belong.
    pub block: BlockId,
    /// The stamp of the pipeline.
    pub stamp: Stamp,
    /// The sequence number of the packet, which also increases when the writer repeats a packet. The
    /// acknowledgement repeats it.
    pub number: u64,
    /// The place of the first value in the block.
    pub offset: u32,
    /// The values.
    pub values: Vec<i64>,
    /// Whether this is the last packet of the block.
    pub is_last: bool,
    /// The DataNodes that follow the receiver in the pipeline.
    pub pipeline: Vec<NodeId>,
}

/// A message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the fields have the types and names of this module")]
pub enum Message {
    /// Client to NameNode: give me the lease of this file, and the block to write.
    Append { call: CallId, file: String },
    /// Client to NameNode: give me a new stamp. If this block is finished, with this length, also the next
    /// block.
    NewStamp { call: CallId, file: String, lease: Stamp, finished: Option<(BlockId, u32)> },
    /// NameNode to client: a new stamp. `target` is the block to write, or `None` if the client continues its
    /// current block.
    Stamped { call: CallId, stamp: Stamp, target: Option<Target> },
    /// Client to NameNode: these DataNodes have the new stamp, and will get the data from now on.
    UpdatePipeline {
        call: CallId,
        file: String,
        lease: Stamp,
        block: BlockId,
        stamp: Stamp,
        replicas: Vec<NodeId>,
    },
    /// Client to NameNode: the file ends with this block, which has this length.
    Complete { call: CallId, file: String, lease: Stamp, last: (BlockId, u32) },
    /// NameNode to client: the `UpdatePipeline` or `Complete` has succeeded, and is logged.
    Done { call: CallId },
    /// To a client: the call is refused. The client does not have the lease, cannot get it now, or has asked
    /// for a replica that cannot be read.
    Refused { call: CallId },
    /// NameNode to client: the file has no room, and never will.
    Full { call: CallId },
    /// Client to NameNode: it still uses the leases of these files.
    Renew { leases: Vec<(String, Stamp)> },

    /// Client to DataNode: take the stamp of a new pipeline. All replicas have at least this length.
    Prepare { block: BlockId, stamp: Stamp, length: u32, is_new: bool },
    /// DataNode to client: the replica has stored the new stamp.
    Prepared { block: BlockId, stamp: Stamp },
    /// To a DataNode: write these values, and pass them on.
    Packet(Packet),
    /// Back along the pipeline: all DataNodes from the sender to the end have this many values on their
    /// disks.
    Ack { block: BlockId, stamp: Stamp, number: u64, length: u32, is_last: bool },

    /// Client to NameNode: where are the blocks of the file?
    Locate { call: CallId, file: String },
    /// NameNode to client: the blocks of the file, each with the DataNodes that have it.
    Located { call: CallId, blocks: Vec<(BlockId, Vec<NodeId>)> },
    /// Client to DataNode: what is in this block?
    Read { call: CallId, block: BlockId },
    /// DataNode to client: the values in the block.
    Contents { call: CallId, block: BlockId, values: Vec<i64> },

    /// DataNode to NameNode: it is alive, and has these replicas. A long list is spread over several
    /// heartbeats.
    Heartbeat { replicas: Vec<(BlockId, Stamp)> },
    /// NameNode to DataNode: replicas with an earlier stamp than these are stale.
    Delete { replicas: Vec<(BlockId, Stamp)> },
    /// NameNode to DataNode: copy your replica to the DataNode `to`.
    Transfer { block: BlockId, stamp: Stamp, to: NodeId },
    /// DataNode to DataNode: a finalized replica.
    Replica { block: BlockId, stamp: Stamp, values: Vec<i64> },

    /// NameNode to the primary DataNode: the writer is gone. Agree with the other replicas, under this stamp.
    Recover { block: BlockId, stamp: Stamp, replicas: Vec<NodeId> },
    /// Primary to DataNode: stop the writer, and say how long the replica is.
    Stop { block: BlockId, stamp: Stamp },
    /// DataNode to primary: the writer is stopped, and the replica has `length` values.
    Stopped { block: BlockId, stamp: Stamp, length: u32 },
    /// Primary to DataNode: truncate the replica to `length`, and finalize it.
    Finalize { block: BlockId, stamp: Stamp, length: u32 },
    /// DataNode to primary: the replica is finalized.
    Finalized { block: BlockId, stamp: Stamp },
    /// Primary to NameNode: these replicas are equal now.
    Recovered { block: BlockId, stamp: Stamp, length: u32, replicas: Vec<NodeId> },
}

/// A timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// DataNode: send a heartbeat.
    Heartbeat,
    /// Primary DataNode: some replicas have not answered.
    Agree(BlockId),
    /// NameNode: this DataNode was silent for too long.
    Dead(NodeId),
    /// NameNode: heartbeats no longer name unknown DataNodes or replicas, so safe mode ends.
    SafeMode,
    /// NameNode: look for blocks with too few replicas.
    Replicate,
    /// NameNode: the lease of this file was not renewed in time, so another client may take it over.
    SoftLimit(String),
    /// NameNode: the lease of this file ends.
    HardLimit(String),
    /// NameNode: the recovery of this file has not succeeded.
    Recover(String),
    /// Client: renew all leases.
    Renew,
    /// Client: repeat what the writer of this file has sent.
    Write(String),
    /// Client: try to read again.
    Read(CallId),
}

/// A record of a node's disk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the fields have the types and names of this module")]
pub enum Record {
    /// NameNode: this stamp was given out.
    Stamp(Stamp),
    /// NameNode: the file has this lease now, or none.
    Lease { file: String, lease: Option<Stamp> },
    /// NameNode: the state of a block. The first record of a block appends it to the file.
    Block { file: String, block: BlockId, stamp: Stamp, length: u32, is_open: bool },
    /// DataNode: a whole replica.
    Replica { block: BlockId, stamp: Stamp, values: Vec<i64>, is_final: bool },
    /// DataNode: more values of a replica.
    Values { block: BlockId, values: Vec<i64> },
    /// DataNode: the recovery with this stamp has stopped the writer of a replica.
    Stop { block: BlockId, stamp: Stamp },
    /// DataNode: the replica was stale, since the block has this stamp.
    Delete { block: BlockId, latest: Stamp },
}

impl Record {
    /// The block that the record changes.
    pub(super) fn block(&self) -> Option<&BlockId> {
        match self {
            Record::Block { block, .. }
            | Record::Replica { block, .. }
            | Record::Values { block, .. }
            | Record::Stop { block, .. }
            | Record::Delete { block, .. } => Some(block),
            Record::Stamp(_) | Record::Lease { .. } => None,
        }
    }
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the fields are named like those of messages")]
pub enum Probe {
    /// The NameNode gives the lease of a file to a client or a recovery, or starts with it.
    Lease { file: String, lease: Stamp },
    /// A file gets a new block. The file then has `blocks` blocks, and its limit is `most`. The block has
    /// `replicas` replicas, and should have `copies`.
    NewBlock { block: BlockId, blocks: usize, most: usize, replicas: usize, copies: usize },
    /// The NameNode has logged the new pipeline of a writer.
    Pipeline { file: String, lease: Stamp, block: BlockId, stamp: Stamp, replicas: Vec<NodeId> },
    /// The NameNode has logged the length on which these replicas of a block have agreed.
    Recovered { block: BlockId, stamp: Stamp, length: u32, replicas: Vec<NodeId> },
    /// A DataNode starts.
    Start,
    /// A replica gets a new stamp, or is finalized.
    Replica { block: BlockId, stamp: Stamp, values: Vec<i64>, is_final: bool },
    /// A replica has this many values on its disk.
    Stored { block: BlockId, stamp: Stamp, length: u32 },
    /// A node refuses earlier stamps for a block: a recovery has stopped the writer, or the node starts with
    /// this stamp.
    Fenced { block: BlockId, stamp: Stamp },
    /// A DataNode deletes its replica, since the NameNode has this later stamp.
    Deleted { block: BlockId, stamp: Stamp },
    /// A DataNode shows this many values of a block to a reader.
    Read { block: BlockId, length: u32 },
    /// A client learns that all these DataNodes have this many values.
    Flushed { block: BlockId, stamp: Stamp, length: u32, replicas: Vec<NodeId> },
    /// The status of the NameNode: how many replicas a block needs, the stamps of all blocks, and the files
    /// with a lease.
    Namespace { copies: usize, stamps: Vec<(BlockId, Stamp)>, leased: Vec<String> },
    /// The status of a DataNode: the stamp of each replica, and whether it is finalized.
    Replicas { stamps: Vec<(BlockId, (Stamp, bool))> },
    /// The status of a client: the files that it has open for writing.
    Writers { files: Vec<String> },
}

/// A client's request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    /// Append a value to a file, and flush it. The file is opened or created if needed.
    AppendFile {
        /// The file.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The value.
        value: i64,
        /// If false, the file must be open here already.
        open: Option<bool>,
    },
    /// Close a file if it is open here.
    CloseFile {
        /// The file.
        #[serde(deserialize_with = "key")]
        key: String,
    },
    /// Read the whole file.
    ReadFile {
        /// The file.
        #[serde(deserialize_with = "key")]
        key: String,
        /// The index of the replica to read. If `None`, the client chooses randomly.
        #[serde(default)]
        replica: Option<usize>,
    },
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The reply to `append_file`.
    AppendFileOk {
        /// The place of the value in the file.
        offset: u32,
    },
    /// The reply to `close_file`.
    CloseFileOk,
    /// The reply to `read_file`.
    ReadFileOk {
        /// The contents.
        values: Vec<i64>,
    },
}

//! Records, checkpoints, messages, requests and probes.

use rashomon_core::{Context, NodeId, Protocol, SmallMap, variant_name};
use rashomon_kit::files::{FileMessage, FileRecord, to_line};
use rashomon_kit::{EpochId, names};
use serde::{Deserialize, Serialize};

use crate::functions::Pair;

/// The types that the nodes of `flink` exchange.
#[derive(Clone, Copy, Debug)]
pub struct FlinkProtocol;

impl Protocol for FlinkProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = FileRecord;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;

    fn kind(message: &Message) -> String {
        match message {
            Message::File(inner) => variant_name(inner),
            Message::ToSubtask(.., input) => variant_name(input),
            Message::FromSubtask(.., report) => variant_name(report),
            _ => variant_name(message),
        }
    }
}

pub(super) type Cx<'a> = Context<'a, FlinkProtocol>;

/// A record of the input. `time` is its event time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub(super) id: u64,
    pub(super) key: u64,
    pub(super) time: u64,
    /// The input of the user's functions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) line: Option<String>,
}

/// Maximum number of bytes of JSON for a record without a line.
const RECORD_BYTES: usize = 90;

impl Record {
    /// An upper bound for its size in a message.
    pub(super) fn bytes(&self) -> usize {
        RECORD_BYTES + self.line.as_ref().map_or(0, |line| to_line(line).len())
    }
}

/// What flows through a channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Element {
    Record(Record),
    /// The id of a record, and pairs that the user's function has made of it, each with its position.
    Pairs(u64, Vec<(usize, Pair)>),
    /// The source is active, and expects no earlier record.
    Watermark(u64),
    /// The source has no input, and must not hold back event time.
    Idle,
    Barrier(EpochId),
}

impl Element {
    /// An upper bound for its size in a message.
    pub(super) fn bytes(&self) -> usize {
        RECORD_BYTES + if let Element::Pairs(_, pairs) = self { to_line(pairs).len() } else { 0 }
    }
}

/// An output of the user's function: the key, the number of its values so far, the id of the record, the
/// position of the pair among those of the record, and the result.
pub(super) type Processed = (String, u64, u64, usize, String);

/// A line of the output.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Output {
    /// A running count: the key, the id of the record, and the number of the key's records so far.
    Count(u64, u64, u64),
    /// A closed window: its key, its end, and the ids of its records.
    Window(u64, u64, Vec<u64>),
    Late(u64),
    Processed(Processed),
}

/// A partition of the log, and how far it was read.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Split {
    pub(super) partition: usize,
    pub(super) offset: usize,
    pub(super) watermark: u64,
}

/// The offset of each partition: `{0: 17, 3: 9}`.
pub(super) fn offsets(splits: &[Split]) -> String {
    let offsets: SmallMap<_, _> = splits.iter().map(|split| (split.partition, split.offset)).collect();
    format!("{offsets:?}")
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    pub(super) id: EpochId,
    pub(super) is_savepoint: bool,
}

impl Checkpoint {
    /// The folder with a file for each key group.
    pub(super) fn folder(self) -> String {
        format!("{}/{}/", if self.is_savepoint { "savepoints" } else { "checkpoints" }, self.id.file_name())
    }
}

/// The file with the metadata of the latest checkpoint.
pub(super) const LATEST: &str = "job/latest";
/// The file with all committed output.
pub(super) const OUTPUT: &str = "output";

/// The folder with the pending output of a sink: a file for each checkpoint.
pub(super) fn pending_folder(execution: EpochId, subtask: usize) -> String {
    format!("pending/{}/{subtask}/", execution.file_name())
}

/// What recovery needs to know of a completed checkpoint.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Metadata {
    pub(super) checkpoint: Checkpoint,
    pub(super) execution: EpochId,
    pub(super) parallelism: usize,
    pub(super) splits: Vec<Split>,
}

impl Metadata {
    pub(super) fn describe(&self) -> String {
        let kind = if self.checkpoint.is_savepoint { "savepoint" } else { "checkpoint" };
        format!("{kind} {} at the offsets {}", self.checkpoint.id, offsets(&self.splits))
    }
}

/// One run of the job, from a checkpoint to the next failure or rescaling.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Deployment {
    pub(super) execution: EpochId,
    /// The task manager of each subtask, with its process.
    pub(super) placement: Vec<(NodeId, u64)>,
    pub(super) restore: Option<Metadata>,
}

impl Deployment {
    pub(super) fn describe(&self) -> String {
        let nodes = names(self.placement.iter().map(|(node, _)| node));
        let start = self.restore.as_ref().map_or_else(|| "the beginning".to_owned(), Metadata::describe);
        format!("{} on {nodes}, from {start}", self.execution)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    File(FileMessage),
    /// From the job manager in each tick. It cancels earlier executions.
    Ping {
        execution: EpochId,
    },
    /// A task manager's answer to a ping, with the ping's `execution`. `process` is a random number that
    /// changes when the subtasks are lost.
    Pong {
        execution: EpochId,
        process: u64,
    },
    Deploy(Deployment),
    /// To the subtask of an execution.
    ToSubtask(EpochId, usize, Input),
    /// From the subtask of an execution to the job manager.
    FromSubtask(EpochId, usize, Report),
    /// From the subtask of an execution to the log.
    Fetch(EpochId, usize, Vec<Split>),
}

impl From<FileMessage> for Message {
    fn from(message: FileMessage) -> Message {
        Message::File(message)
    }
}

/// What a subtask receives.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Input {
    Assign(Vec<Split>),
    /// The records that follow each split's offset.
    Fetched(Vec<(Split, Vec<Record>)>),
    /// The elements of a channel from position `first` on.
    Data {
        from: usize,
        first: usize,
        elements: Vec<Element>,
    },
    /// The receiver has `received` elements, and has buffers for all positions before `limit`.
    Credit {
        from: usize,
        received: usize,
        limit: usize,
    },
    Trigger(Checkpoint),
    /// The checkpoint is recorded, so its output may be committed.
    Completed(EpochId),
}

/// What a subtask reports.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Report {
    /// The subtask has restored its state, and repeated the commits of the checkpoint.
    Running,
    Assigned,
    /// Its part of a checkpoint is in the store. Its state reflects `counted` records.
    Acknowledge {
        checkpoint: EpochId,
        splits: Vec<Split>,
        counted: u64,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    Tick,
    Checkpoint,
    /// The source of this subtask reads the log.
    Poll(usize),
}

/// A client's request. The workload `stream` describes each one.
#[derive(Clone, Debug, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Request {
    Emit { partition: usize, id: u64, key: u64, time: u64, line: Option<String> },
    Results { cursor: usize },
    Savepoint,
    Rescale { parallelism: usize },
}

#[derive(Clone, Debug, Serialize)]
#[serde(tag = "type")]
pub enum Reply {
    #[serde(rename = "emit_ok")]
    Emit,
    #[serde(rename = "results_ok")]
    Results {
        cursor: usize,
        counts: Vec<[u64; 3]>,
        windows: Vec<(u64, u64, Vec<u64>)>,
        late: Vec<u64>,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        processed: Vec<Processed>,
    },
    #[serde(rename = "savepoint_ok")]
    Savepoint,
    #[serde(rename = "rescale_ok")]
    Rescale,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Probe {
    /// A job manager has won an epoch.
    Leader { epoch: u32 },
    /// The job manager gives up the execution, and fetches the latest checkpoint.
    Restarting,
    /// The job manager starts an execution from a checkpoint, with the task manager of each subtask.
    Deployed { execution: EpochId, from: Option<EpochId>, nodes: Vec<NodeId> },
    /// The job manager begins a checkpoint.
    Triggered { checkpoint: EpochId },
    /// The job manager gives up a checkpoint that takes too long.
    Aborted { checkpoint: EpochId },
    /// The job manager has recorded a checkpoint. Its sources have read `read` records, and its operators
    /// have counted `counted`.
    Completed { checkpoint: EpochId, savepoint: bool, splits: usize, read: u64, counted: u64 },
    /// An operator has received all barriers of a checkpoint.
    Aligned { checkpoint: EpochId, subtask: usize },
    /// A sink has committed output up to a checkpoint.
    Committed { checkpoint: EpochId, subtask: usize },
    /// A record has arrived after the end of its window.
    Late { id: u64 },
    /// A client has read the new output, and only some sinks have committed the latest checkpoint.
    Gap { checkpoint: EpochId },
    /// A subtask has raised an error.
    TaskFailed { subtask: usize, reason: String },
    /// The status of an active job manager: whether the last checkpoint of its execution has completed.
    Status { is_healthy: bool },
}

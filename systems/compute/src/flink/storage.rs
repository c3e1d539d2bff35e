//! The two ends of the job: the log with its input, and the store with its checkpoints and output.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::files::{Change, FileRecord, Files, from_lines, to_line};
use rashomon_kit::{EpochId, few};
use serde_json::{Value, json};

use super::channel::fitting;
use super::config::PARTITIONS;
use super::protocol::{
    Cx, FlinkProtocol, Input, LATEST, Message, Metadata, OUTPUT, Output, Probe, Record, Reply, Request,
    Split, Timer, pending_folder,
};

const MAX_TIME: u64 = 1 << 53;
/// Maximum number of bytes of a record, of the records of a split in one answer, and of the output in one
/// reply.
const MAX_RECORD_BYTES: usize = 900;
const FETCH_BYTES: usize = 2 * MAX_RECORD_BYTES;
const PAGE_BYTES: usize = 500_000;
/// The number of records in each file of a partition. As in Kafka, a start reads only the last file.
const SEGMENT: usize = 256;
/// How long a read at the end of the output waits for more.
const LONG_POLL: Duration = Duration::from_millis(150);

pub(super) fn malformed(text: String) -> RpcError {
    RpcError::new(ErrorCode::MalformedRequest, text)
}

/// Maximum number of records of a split in one answer of the log.
fn fetch_size(cx: &Cx<'_>) -> usize {
    cx.limit(16, 4)
}

/// Whether the log may have more records than it has put into its answer.
pub(super) fn is_full(records: &[Record], cx: &Cx<'_>) -> bool {
    let lines = records.iter().filter(|record| record.line.is_some());
    records.len() == fetch_size(cx)
        || lines.map(Record::bytes).sum::<usize>() > FETCH_BYTES - MAX_RECORD_BYTES
}

pub(super) struct Log {
    files: Files<()>,
    /// The number of records in each partition.
    ends: [usize; PARTITIONS],
    /// The records of the files that were used since the start, by partition and number.
    segments: BTreeMap<(usize, usize), Vec<Record>>,
}

fn segment_path(partition: usize, number: usize) -> String {
    format!("{partition}/{number:09}")
}

impl Log {
    pub(super) fn boot(records: Vec<FileRecord>) -> Log {
        let files = Files::restore(records);
        let end = |partition: usize| {
            let folder = format!("{partition}/");
            let last = files.local().list(&folder).enumerate().last();
            last.map_or(0, |(number, (_, text))| number * SEGMENT + text.lines().count())
        };
        Log { ends: std::array::from_fn(end), segments: BTreeMap::new(), files }
    }

    fn segment(&mut self, partition: usize, number: usize) -> &mut Vec<Record> {
        self.segments.entry((partition, number)).or_insert_with(|| {
            from_lines(&self.files.local().read(&segment_path(partition, number)).unwrap_or_default())
                .collect()
        })
    }
}

impl Node<FlinkProtocol> for Log {
    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request::Emit { partition, id, key, time, line } = request else {
            return cx.refuse(ticket, RpcError::wrong_role());
        };
        if partition >= PARTITIONS || time >= MAX_TIME {
            return cx.refuse(
                ticket,
                malformed(format!("`partition` must be below {PARTITIONS}, and `time` below {MAX_TIME}")),
            );
        }
        let record = Record { id, key, time, line };
        if record.bytes() > MAX_RECORD_BYTES {
            return cx.refuse(ticket, malformed(format!("a record has at most {MAX_RECORD_BYTES} bytes")));
        }
        let (number, line) = (self.ends[partition] / SEGMENT, to_line(&record));
        self.segment(partition, number).push(record);
        self.ends[partition] += 1;
        self.files.change_local(vec![Change::Append(segment_path(partition, number), line)], cx);
        cx.reply(ticket, Reply::Emit);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        let Message::Fetch(execution, subtask, splits) = message else { return };
        let size = fetch_size(cx);
        let read = |split: Split| {
            let offsets = (split.offset..self.ends[split.partition]).take(size);
            let record =
                |offset: usize| self.segment(split.partition, offset / SEGMENT)[offset % SEGMENT].clone();
            let mut records: Vec<Record> = offsets.map(record).collect();
            records.truncate(fitting(records.iter().map(Record::bytes), FETCH_BYTES));
            (split, records)
        };
        cx.send(
            from,
            Message::ToSubtask(execution, subtask, Input::Fetched(splits.into_iter().map(read).collect())),
        );
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({"end offsets": self.ends}))
    }
}

pub(super) struct Store {
    files: Files<()>,
    /// The reads that wait at the end of the output, with their cursors.
    waiting: Vec<(Ticket, usize)>,
}

impl Store {
    pub(super) fn boot(records: Vec<FileRecord>) -> Store {
        Store { files: Files::restore(records), waiting: Vec::new() }
    }

    fn end(&self) -> usize {
        self.files.local().read(OUTPUT).map_or(0, |output| output.len())
    }

    fn answer_waiting(&mut self, cx: &mut Cx<'_>) {
        for (ticket, cursor) in std::mem::take(&mut self.waiting) {
            self.answer(ticket, cursor, cx);
        }
    }

    /// The latest checkpoint, if some of its sinks have pending output and others have none.
    fn partly_committed(&self) -> Option<EpochId> {
        let disk = self.files.local();
        let Metadata { checkpoint, execution, parallelism, .. } = from_lines(&disk.read(LATEST)?).next()?;
        let file = |sink| disk.read(&(pending_folder(execution, sink) + &checkpoint.id.file_name()));
        (1..parallelism).contains(&(0..parallelism).filter_map(file).count()).then_some(checkpoint.id)
    }

    /// Returns a page of the output from `cursor` on, which is the byte offset of a line.
    fn answer(&self, ticket: Ticket, cursor: usize, cx: &mut Cx<'_>) {
        let output = self.files.local().read(OUTPUT).unwrap_or_default();
        let Some((_, rest)) =
            output.split_at_checked(cursor).filter(|(read, _)| read.is_empty() || read.ends_with('\n'))
        else {
            return cx.refuse(ticket, malformed(format!("unknown cursor {cursor}; begin with 0")));
        };
        let lines = rest.split_inclusive('\n').take(cx.limit(512, 64)).map(str::len);
        let length: usize = lines.clone().take(fitting(lines, PAGE_BYTES)).sum();
        let (mut counts, mut windows, mut late, mut processed) =
            (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for line in from_lines(&rest[..length]) {
            match line {
                Output::Count(key, id, count) => counts.push([key, id, count]),
                Output::Window(key, end, ids) => windows.push((key, end, ids)),
                Output::Late(id) => late.push(id),
                Output::Processed(output) => processed.push(output),
            }
        }
        if length == rest.len()
            && length > 0
            && let Some(checkpoint) = self.partly_committed()
        {
            cx.probe(Probe::Gap { checkpoint });
        }
        cx.reply(ticket, Reply::Results { cursor: cursor + length, counts, windows, late, processed });
    }
}

impl Node<FlinkProtocol> for Store {
    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request::Results { cursor } = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
        if cursor != self.end() {
            return self.answer(ticket, cursor, cx);
        }
        if self.waiting.is_empty() {
            cx.set_timer(Timer::Tick, LONG_POLL);
        }
        self.waiting.push((ticket, cursor));
    }

    fn on_timer(&mut self, _tick: Timer, cx: &mut Cx<'_>) {
        self.answer_waiting(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        if let Message::File(message) = message {
            self.files.on_message(from, message, cx);
            if self.waiting.first().is_some_and(|(_, cursor)| *cursor < self.end()) {
                self.answer_waiting(cx);
            }
        }
    }

    fn describe(&self) -> Option<Value> {
        let disk = self.files.local();
        let latest = disk.read(LATEST).and_then(|text| serde_json::from_str::<Metadata>(&text).ok());
        let pending = disk.list("pending/").filter_map(|(path, _)| {
            let mut parts = path.rsplit('/');
            Some(format!("checkpoint {} of sink {}", EpochId::from_file_name(parts.next()?)?, parts.next()?))
        });
        Some(json!({
            "epoch and job manager": disk.master(),
            "latest checkpoint": latest.as_ref().map(Metadata::describe),
            "pending output": few(pending),
            "committed bytes": self.end(),
        }))
    }
}

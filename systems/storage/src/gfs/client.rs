//! The client library: it turns operations on files into operations on chunks. Applications are linked to it,
//! and each of these nodes runs one.

use std::collections::BTreeMap;

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Node, SmallMap, Ticket, Time};
use rashomon_kit::{few, few_entries, names};
use serde_json::{Value, json};

use super::master::located_at_once;
use super::protocol::{
    Attempt, Blocks, Data, GfsProtocol, Handle, Location, Message, OpId, Probe, Reply, Request, Timer,
};
use super::system::{Config, Cx};

/// Maximum number of blocks of a file.
const LONGEST_FILE: u32 = 4096;
/// Maximum number of tries for one step of an operation. The timeout doubles with each try.
const MAX_TRIES: u32 = 3;
/// How often a mutation may be refused before that counts as a try. Leases end, and mutations overtake each
/// other, without any fault.
const MAX_REFUSALS: u32 = 8;
/// Maximum number of operations that are open at a time.
const MAX_OPEN: usize = 1000;

/// A client library. It remembers for a while where chunks are, and may miss what changes meanwhile (2.7.1).
#[derive(Debug)]
pub(super) struct Client {
    config: Config,
    /// Cached chunk locations of the files that were read, with the time at which they were cached.
    files: BTreeMap<String, (Time, Vec<Location>)>,
    /// Cached locations of the chunks that were written, by file and index. Each names a primary.
    changed: BTreeMap<(String, u32), Location>,
    operations: SmallMap<OpId, Operation>,
}

#[derive(Debug)]
struct Operation {
    ticket: Ticket,
    file: String,
    task: Task,
    /// The number of the attempt.
    number: u32,
    /// The number of tries of the current step.
    tries: u32,
    refusals: u32,
    /// Whether a primary may have begun to change something.
    may_have_effect: bool,
}

#[derive(Debug)]
enum Task {
    /// What is left to write, from this block of the file on.
    Write { from: u32, data: Data, location: Option<Location> },
    /// A record to append to the chunk `index`. At first the index is `None`, which means the file's last
    /// chunk.
    Append { index: Option<u32>, data: Data, location: Option<Location> },
    /// The chunks so far, and the contents of those that have arrived.
    Read { replica: Option<usize>, locations: Vec<Location>, blocks: SmallMap<Handle, Blocks> },
}

impl Operation {
    /// Whether it knows where to write. The master may answer twice, and name another chunk the second time.
    fn has_location(&self) -> bool {
        matches!(&self.task, Task::Write { location: Some(_), .. } | Task::Append { location: Some(_), .. })
    }

    fn describe(&self) -> String {
        let file = &self.file;
        match &self.task {
            Task::Write { from, data, .. } => format!("write {data} at {from} of file {file:.20}"),
            Task::Append { data, .. } => format!("append {data} to file {file:.20}"),
            Task::Read { .. } => format!("read file {file:.20}"),
        }
    }
}

impl Client {
    pub(super) fn new(config: Config) -> Client {
        Client { config, files: BTreeMap::new(), changed: BTreeMap::new(), operations: SmallMap::new() }
    }

    fn begin(&mut self, ticket: Ticket, file: String, task: Task, cx: &mut Cx<'_>) {
        if self.operations.len() == cx.limit(MAX_OPEN, 8) {
            return cx.refuse(ticket, RpcError::unavailable("too many operations are open", None));
        }
        let op = OpId(cx.rng().random());
        let operation =
            Operation { ticket, file, task, number: 0, tries: 0, refusals: 0, may_have_effect: false };
        self.operations.insert(op, operation);
        self.attempt(op, cx);
    }

    /// Starts an attempt at the operation's current step.
    fn attempt(&mut self, op: OpId, cx: &mut Cx<'_>) {
        let chunk_size = self.config.chunk_size;
        let Some(operation) = self.operations.get_mut(&op) else { return };
        operation.number += 1;
        operation.tries += 1;
        let (attempt, file) = (Attempt { op, number: operation.number }, operation.file.clone());
        cx.set_timer(Timer::Retry(op), self.config.retry * 2_u32.pow(1 + operation.tries));
        let (index, to_change) = match &mut operation.task {
            Task::Write { from, location, .. } => {
                *location = None;
                (Some(*from / chunk_size), true)
            }
            Task::Append { index, location, .. } => {
                *location = None;
                (*index, true)
            }
            Task::Read { locations, blocks, .. } => {
                locations.clear();
                blocks.clear();
                (Some(0), false)
            }
        };
        let known = if to_change {
            index
                .and_then(|index| self.changed.get(&(file.clone(), index)))
                .map(|location| vec![location.clone()])
        } else {
            self.files.get(&file).map(|(since, locations)| {
                let (age, limit) = (cx.now().since(*since), self.config.cache);
                cx.probe(Probe::Cached {
                    age_ms: age.as_millis() as u64,
                    limit_ms: limit.as_millis() as u64,
                });
                locations.clone()
            })
        };
        match known {
            Some(locations) => self.contact(attempt, locations, cx),
            None => cx.send(self.config.master, Message::Locate { attempt, file, index, to_change }),
        }
    }

    /// The operation, if this is its present attempt.
    fn operation(&mut self, attempt: Attempt) -> Option<&mut Operation> {
        self.operations.get_mut(&attempt.op).filter(|operation| operation.number == attempt.number)
    }

    fn on_located(&mut self, attempt: Attempt, locations: Vec<Location>, cx: &mut Cx<'_>) {
        let Some(operation) = self.operation(attempt) else { return };
        let file = operation.file.clone();
        // Only the first location of a file starts the timer. Later ones must not keep it in the cache for
        // longer.
        if !self.files.contains_key(&file) && !self.changed.keys().any(|(other, _)| *other == file) {
            cx.set_timer(Timer::Forget(file.clone()), self.config.cache);
        }
        let Some(operation) = self.operation(attempt) else { return };
        if let Task::Read { locations: known, .. } = &mut operation.task {
            let (count, expected) = (locations.len(), known.len() as u32);
            known.extend(locations.into_iter().skip_while(|location| location.index < expected));
            if count == located_at_once(cx) {
                let index = Some(known.len() as u32);
                return cx
                    .send(self.config.master, Message::Locate { attempt, file, index, to_change: false });
            }
            let locations = std::mem::take(known);
            self.files.insert(file, (cx.now(), locations.clone()));
            self.contact(attempt, locations, cx);
        } else if let (false, [location]) = (operation.has_location(), locations.as_slice()) {
            self.changed.insert((file, location.index), location.clone());
            self.contact(attempt, locations, cx);
        }
    }

    /// Reads one replica of each chunk, or sends data to all replicas of one, in any order: a pipeline (3.2).
    fn contact(&mut self, attempt: Attempt, locations: Vec<Location>, cx: &mut Cx<'_>) {
        let (client, chunk_size) = (cx.me(), self.config.chunk_size);
        let Some(operation) = self.operation(attempt) else { return };
        let (data, location) = match &mut operation.task {
            Task::Read { replica, locations: read, blocks } => {
                for Location { chunk, version, replicas, .. } in &locations {
                    if replicas.is_empty() {
                        // A chunk without replicas was never written, and is empty.
                        blocks.insert(*chunk, Blocks::new());
                        continue;
                    }
                    let number = replica.unwrap_or_else(|| cx.rng().random_range(0..replicas.len()));
                    // Each retry reads a different replica.
                    let server = replicas[number.wrapping_add(operation.tries as usize - 1) % replicas.len()];
                    cx.send(server, Message::Read { attempt, chunk: *chunk, version: *version });
                }
                *read = locations;
                return self.finish_read(attempt, cx);
            }
            Task::Append { index, data, location } => {
                *index = locations.first().map(|location| location.index);
                (*data, location)
            }
            Task::Write { from, data, location } => {
                (Data { length: data.length.min(chunk_size - *from % chunk_size), ..*data }, location)
            }
        };
        let mut pipeline = locations.first().map_or_default(|location| location.replicas.clone());
        *location = locations.into_iter().next();
        pipeline.shuffle(cx.rng());
        if let Some(first) = pipeline.pop() {
            cx.send(first, Message::Push { attempt, data, client, pipeline });
        }
    }

    /// Asks the primary to write, now that every replica has received the data.
    fn on_pushed(&mut self, attempt: Attempt, cx: &mut Cx<'_>) {
        let chunk_size = self.config.chunk_size;
        let Some(operation) = self.operation(attempt) else { return };
        let (at, location) = match &operation.task {
            Task::Write { from, location, .. } => (Some(from % chunk_size), location),
            Task::Append { location, .. } => (None, location),
            Task::Read { .. } => return,
        };
        if let Some(Location { chunk, version, primary: Some(primary), .. }) = location {
            cx.send(*primary, Message::Write { attempt, chunk: *chunk, version: *version, at });
            operation.may_have_effect = true;
        }
    }

    /// Handles the primary's confirmation. A write that crosses the end of the chunk continues in the next
    /// chunk.
    fn on_written(&mut self, attempt: Attempt, at: u32, cx: &mut Cx<'_>) {
        let chunk_size = self.config.chunk_size;
        let Some(operation) = self.operation(attempt) else { return };
        let reply = match &mut operation.task {
            Task::Write { from, data, .. } => {
                let written = data.length.min(chunk_size - *from % chunk_size);
                *from += written;
                data.length -= written;
                if data.length > 0 {
                    operation.tries = 0;
                    return self.attempt(attempt.op, cx);
                }
                Reply::WriteFileOk
            }
            Task::Append { index, .. } => {
                Reply::AppendRecordOk { offset: index.unwrap_or_default() * chunk_size + at }
            }
            Task::Read { .. } => return,
        };
        self.finish(attempt.op, reply, cx);
    }

    /// Handles a refusal: the record does not fit into the chunk, the cached location is out of date, or too
    /// many mutations wait at the master.
    fn on_refused(&mut self, attempt: Attempt, is_full: bool, cx: &mut Cx<'_>) {
        let Some(operation) = self.operation(attempt) else { return };
        match &mut operation.task {
            Task::Append { index, .. } if is_full => {
                *index = index.map(|index| index + 1);
                // This try does not count. Earlier ones do, or an append whose answers always come late would
                // never end.
                operation.tries = operation.tries.saturating_sub(1);
                self.attempt(attempt.op, cx);
            }
            Task::Read { .. } => self.retry(attempt.op, cx),
            _ => {
                operation.refusals += 1;
                if operation.refusals <= MAX_REFUSALS {
                    // Earlier tries keep their longer timeout. With the shortest, a long pipeline would be
                    // abandoned under each new lease, and its next try would come after the end of that
                    // lease.
                    operation.tries = operation.tries.saturating_sub(1);
                }
                if !operation.has_location() {
                    // The master is about to grant a lease, which takes less than a timeout.
                    return cx.set_timer(Timer::Retry(attempt.op), self.config.retry / 5);
                }
                let file = operation.file.clone();
                self.forget(&file);
                // A lease ends a tenth earlier at the primary than at the master. Wait a little longer than
                // that, so that the master can grant the next lease.
                cx.set_timer(Timer::Retry(attempt.op), self.config.lease / 8);
            }
        }
    }

    fn forget(&mut self, file: &String) {
        self.files.remove(file);
        self.changed.retain(|(other, _), _| other != file);
    }

    fn on_blocks(&mut self, attempt: Attempt, chunk: Handle, contents: Blocks, cx: &mut Cx<'_>) {
        let Some(operation) = self.operation(attempt) else { return };
        if let Task::Read { blocks, .. } = &mut operation.task {
            blocks.insert(chunk, contents);
            self.finish_read(attempt, cx);
        }
    }

    /// Answers a read when all chunks have arrived.
    fn finish_read(&mut self, attempt: Attempt, cx: &mut Cx<'_>) {
        let chunk_size = self.config.chunk_size as usize;
        let Some(Operation { task: Task::Read { locations, blocks, .. }, .. }) = self.operation(attempt)
        else {
            return;
        };
        if blocks.len() < locations.len() {
            return;
        }
        let mut file = Blocks::new();
        for (end, location) in (1..).zip(&*locations) {
            file.extend(blocks.remove(&location.chunk).into_iter().flatten());
            file.resize(end * chunk_size, None);
        }
        file.truncate(file.iter().rposition(Option::is_some).map_or(0, |last| last + 1));
        self.finish(attempt.op, Reply::ReadFileOk { blocks: file }, cx);
    }

    fn finish(&mut self, op: OpId, reply: Reply, cx: &mut Cx<'_>) {
        if let Some(operation) = self.operations.remove(&op) {
            cx.cancel_timer(Timer::Retry(op));
            cx.reply(operation.ticket, reply);
        }
    }

    /// Asks the master where the chunk is, and tries again. A mutation is repeated as a whole, so a record
    /// may be in the file twice (3.3).
    fn retry(&mut self, op: OpId, cx: &mut Cx<'_>) {
        let Some(Operation { file, tries, .. }) = self.operations.get(&op) else { return };
        let (file, tries) = (file.clone(), *tries);
        self.forget(&file);
        if tries < MAX_TRIES {
            return self.attempt(op, cx);
        }
        if let Some(operation) = self.operations.remove(&op) {
            let error = if operation.may_have_effect {
                RpcError::new(ErrorCode::Timeout, "not every replica has confirmed it")
            } else {
                RpcError::unavailable("the chunk cannot be reached", None)
            };
            cx.refuse(operation.ticket, error);
        }
    }
}

impl Node<GfsProtocol> for Client {
    fn on_message(&mut self, _: rashomon_core::NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Located { attempt, locations } => self.on_located(attempt, locations, cx),
            Message::Pushed { attempt } => self.on_pushed(attempt, cx),
            Message::Written { attempt, at } => self.on_written(attempt, at, cx),
            Message::Refused { attempt, is_full } => self.on_refused(attempt, is_full, cx),
            Message::Blocks { attempt, chunk, blocks } => self.on_blocks(attempt, chunk, blocks, cx),
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Forget(file) => self.forget(&file),
            Timer::Retry(op) => self.retry(op, cx),
            _ => {}
        }
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let chunk_size = self.config.chunk_size;
        let (file, task) = match request {
            Request::WriteFile { key, offset, length, value }
                if (1..=LONGEST_FILE).contains(&length) && offset <= LONGEST_FILE - length =>
            {
                (key, Task::Write { from: offset, data: Data { value, length }, location: None })
            }
            Request::AppendRecord { key, length, value } if (1..=chunk_size).contains(&length) => {
                (key, Task::Append { index: None, data: Data { value, length }, location: None })
            }
            Request::ReadFile { key, replica, fresh } => {
                // This is enough for all attempts, since each retry clears the cache too.
                if fresh {
                    self.files.remove(&key);
                }
                (key, Task::Read { replica, locations: Vec::new(), blocks: SmallMap::new() })
            }
            _ => {
                let error = RpcError::new(ErrorCode::MalformedRequest, "too many blocks, or none");
                return cx.refuse(ticket, error);
            }
        };
        self.begin(ticket, file, task, cx);
    }

    fn describe(&self) -> Option<Value> {
        let operations = self
            .operations
            .iter()
            .map(|(&op, operation)| (Attempt { op, number: operation.number }, operation.describe()));
        let primaries = self.changed.values().rev().map(|Location { chunk, version, primary, .. }| {
            format!("chunk {chunk}, version {version}: {}", names(primary))
        });
        Some(json!({
            "operations": few_entries(operations),
            "cached primaries": few(primaries),
            "cached files": few(self.files.keys()),
        }))
    }
}

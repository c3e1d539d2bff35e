//! Reads and transactions over the network.

use std::collections::VecDeque;

use rand::RngExt;
use rashomon_core::{Context, NodeId, Protocol, Seed};
use serde::{Deserialize, Serialize};

use super::disk::{CHUNK, CallId, Change, Disk, FileRecord, Guard, appends, chunk, escaped};
use crate::Journal;

/// A protocol whose nodes have [`Files`].
pub trait UsesFiles: Protocol<Message: From<FileMessage>, Record = FileRecord> {}

impl<P: Protocol<Message: From<FileMessage>, Record = FileRecord>> UsesFiles for P {}

/// A call or its answer.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum FileMessage {
    /// Reads a chunk of a path, from this byte on.
    Read(CallId, String, usize),
    /// A chunk, with the length and the checksum of the whole text.
    Chunk(CallId, String, usize, u64),
    /// The path does not exist.
    Missing(CallId),
    /// Makes all changes if all guards hold.
    Transact(CallId, Vec<Guard>, Vec<Change>),
    /// The answer to a transaction: the index of the guard that failed, or `None` if it succeeded.
    Transacted(CallId, Option<usize>),
}

/// How a call has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The text that the path had at one moment.
    Text(String),
    /// The path does not exist.
    Missing,
    /// The transaction is durable.
    Done,
    /// The guard at this position failed. The transaction has no effect, now or later.
    Refused(usize),
}

impl Answer {
    /// The text that was read, or else an empty one.
    pub fn text(&self) -> &str {
        if let Answer::Text(text) = self { text } else { "" }
    }
}

#[derive(Debug)]
enum Operation {
    Read { path: String, text: String, checksum: u64 },
    Transact { uploads: VecDeque<Change>, guards: Vec<Guard>, changes: Vec<Change> },
}

#[derive(Debug)]
struct Call<T> {
    node: NodeId,
    number: u64,
    /// The number of ticks without an answer.
    age: u32,
    operation: Operation,
    tag: T,
}

/// The files of a node, and its calls to other nodes. Each call has a tag, which comes back with its answer.
#[derive(Debug)]
pub struct Files<T> {
    disk: Journal<Disk>,
    session: Option<u64>,
    last_number: u64,
    /// The calls in flight, ordered by their numbers.
    calls: Vec<Call<T>>,
    answers: VecDeque<(T, Answer)>,
}

impl<T> Files<T> {
    /// Rebuilds the files by replaying the records of the node's log.
    pub fn restore(records: Vec<FileRecord>) -> Files<T> {
        let disk = Journal::restore(records);
        Files { disk, session: None, last_number: 0, calls: Vec::new(), answers: VecDeque::new() }
    }

    /// The node's own files.
    pub fn local(&self) -> &Disk {
        &self.disk
    }

    /// Changes the node's own files atomically.
    pub fn change_local(&mut self, changes: Vec<Change>, cx: &mut Context<'_, impl UsesFiles>) {
        self.disk.append(FileRecord::Transaction(changes, None), cx);
    }

    /// Reads a file or a folder of any node.
    pub fn read(&mut self, node: NodeId, path: String, tag: T, cx: &mut Context<'_, impl UsesFiles>) {
        if node == cx.me() {
            let answer =
                self.disk.read(&path).map_or(Answer::Missing, |text| Answer::Text(text.into_owned()));
            return self.answers.push_back((tag, answer));
        }
        self.call(node, Operation::Read { path, text: String::new(), checksum: 0 }, tag, cx);
    }

    /// Changes the files of another node atomically, if all guards hold. A `Put` may have any size: it is
    /// uploaded first.
    pub fn transact(
        &mut self,
        node: NodeId,
        guards: Vec<Guard>,
        mut changes: Vec<Change>,
        tag: T,
        cx: &mut Context<'_, impl UsesFiles>,
    ) {
        let (mut uploads, mut room) = (VecDeque::new(), CHUNK);
        for change in &mut changes {
            let Change::Put(path, text) = change else { continue };
            if let Some(left) = room.checked_sub(text.bytes().map(escaped).sum()) {
                room = left;
            } else {
                let upload = format!("uploads/{:x}", cx.rng().random::<u64>());
                uploads.extend(appends(&upload, text));
                *change = Change::Rename(upload, std::mem::take(path));
            }
        }
        self.call(node, Operation::Transact { uploads, guards, changes }, tag, cx);
    }

    /// The next call that has ended.
    pub fn next_answer(&mut self) -> Option<(T, Answer)> {
        self.answers.pop_front()
    }

    /// The calls in flight, each with the ticks since its last progress.
    pub fn pending(&self) -> impl ExactSizeIterator<Item = (&T, u32)> {
        self.calls.iter().map(|call| (&call.tag, call.age))
    }

    /// Gives up these calls. A transaction may still take effect.
    pub fn cancel(&mut self, which: &dyn Fn(&T) -> bool) {
        self.calls.retain(|call| !which(&call.tag));
        self.answers.retain(|(tag, _)| !which(tag));
    }

    /// Counts a tick. An unanswered call is sent again every second tick.
    pub fn tick(&mut self, cx: &mut Context<'_, impl UsesFiles>) {
        for position in 0..self.calls.len() {
            self.calls[position].age += 1;
            if self.calls[position].age.is_multiple_of(2) {
                self.send(position, cx);
            }
        }
    }

    /// Serves a call of another node, or continues one of this node.
    pub fn on_message(&mut self, from: NodeId, message: FileMessage, cx: &mut Context<'_, impl UsesFiles>) {
        match message {
            FileMessage::Read(id, path, offset) => {
                let answer = self.disk.read(&path).map_or(FileMessage::Missing(id), |text| {
                    let part = chunk(text.get(offset..).unwrap_or_default());
                    FileMessage::Chunk(id, part.to_owned(), text.len(), Seed(0).split(&text).0)
                });
                cx.send(from, answer.into());
            }
            FileMessage::Transact(id, guards, changes) => self.serve(from, id, &guards, changes, cx),
            FileMessage::Chunk(id, ..) | FileMessage::Missing(id) | FileMessage::Transacted(id, _) => {
                let position = self.calls.iter().position(|call| call.number == id.number);
                let Some(position) = position.filter(|_| self.session == Some(id.session)) else { return };
                let Call { node, mut operation, tag, .. } = self.calls.remove(position);
                match operation.advance(message) {
                    Some(answer) => self.answers.push_back((tag, answer)),
                    None => self.call(node, operation, tag, cx),
                }
            }
        }
    }

    fn serve(
        &mut self,
        from: NodeId,
        id: CallId,
        guards: &[Guard],
        changes: Vec<Change>,
        cx: &mut Context<'_, impl UsesFiles>,
    ) {
        for (other, failed) in self.disk.receipts.iter().filter(|(other, _)| other.session == id.session) {
            if other.number == id.number {
                return cx.send(from, FileMessage::Transacted(id, *failed).into());
            }
            if other.oldest > id.number {
                return;
            }
        }
        let failed =
            guards.iter().position(|Guard(path, text)| self.disk.read(path).as_deref() != text.as_deref());
        let changes = if failed.is_none() { changes } else { Vec::new() };
        self.disk.append(FileRecord::Transaction(changes, Some((id, failed))), cx);
        cx.send(from, FileMessage::Transacted(id, failed).into());
    }

    fn call(&mut self, node: NodeId, operation: Operation, tag: T, cx: &mut Context<'_, impl UsesFiles>) {
        self.last_number += 1;
        self.calls.push(Call { node, number: self.last_number, age: 0, operation, tag });
        self.send(self.calls.len() - 1, cx);
    }

    fn send(&mut self, position: usize, cx: &mut Context<'_, impl UsesFiles>) {
        let (session, call) = (*self.session.get_or_insert_with(|| cx.rng().random()), &self.calls[position]);
        let id = CallId { session, number: call.number, oldest: self.calls[0].number };
        let message = match &call.operation {
            Operation::Read { path, text, .. } => FileMessage::Read(id, path.clone(), text.len()),
            Operation::Transact { uploads, guards, changes } => match uploads.front() {
                Some(upload) => FileMessage::Transact(id, Vec::new(), vec![upload.clone()]),
                None => FileMessage::Transact(id, guards.clone(), changes.clone()),
            },
        };
        cx.send(call.node, message.into());
    }
}

impl Operation {
    /// Handles the answer to the operation's last message. Returns `None` if the operation needs another
    /// round trip.
    fn advance(&mut self, message: FileMessage) -> Option<Answer> {
        match (self, message) {
            (Operation::Read { text, checksum, .. }, FileMessage::Chunk(_, part, length, current)) => {
                if std::mem::replace(checksum, current) != current && !text.is_empty() {
                    // The file has changed between two chunks.
                    text.clear();
                    return None;
                }
                text.push_str(&part);
                (text.len() == length).then(|| Answer::Text(std::mem::take(text)))
            }
            (Operation::Transact { uploads, .. }, FileMessage::Transacted(_, failed)) => {
                uploads.pop_front().is_none().then(|| failed.map_or(Answer::Done, Answer::Refused))
            }
            _ => Some(Answer::Missing),
        }
    }
}

//! The client library: applications are linked to it, and each of these nodes runs one.

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::few_entries;
use serde_json::{Value, json};

use super::protocol::{HdfsProtocol, Message, Probe, Reply, Request, Timer};
use super::reader::Reader;
use super::system::{Config, Cx};
use super::writer::Writer;

/// Maximum number of files that a client writes at a time.
const MAX_WRITERS: usize = 32;
/// Maximum number of files that it reads at a time.
const MAX_READERS: usize = 1000;

/// A client, with the files that it reads and writes.
#[derive(Debug)]
pub(super) struct Client {
    config: Config,
    writers: Vec<Writer>,
    readers: Vec<Reader>,
}

impl Client {
    pub(super) fn new(config: Config) -> Client {
        Client { config, writers: Vec::new(), readers: Vec::new() }
    }

    fn writer(&mut self, is_it: impl Fn(&Writer) -> bool) -> Option<&mut Writer> {
        self.writers.iter_mut().find(|writer| is_it(writer))
    }

    fn reader(&mut self, is_it: impl Fn(&Reader) -> bool) -> Option<&mut Reader> {
        self.readers.iter_mut().find(|reader| is_it(reader))
    }

    fn append(&mut self, ticket: Ticket, file: &str, value: i64, cx: &mut Cx<'_>) {
        if self.writer(|writer| writer.writes(file)).is_none() {
            if self.writers.len() == cx.limit(MAX_WRITERS, 4) {
                self.make_room(cx);
                return cx.refuse(ticket, RpcError::unavailable("too many files are open", None));
            }
            self.writers.push(Writer::open(self.config, file.to_owned(), cx));
        }
        if let Some(writer) = self.writer(|writer| writer.writes(file)) {
            writer.append(ticket, value, cx);
        }
    }

    /// Closes the idle file that was opened first, so that a refused append can succeed when it is repeated.
    /// Otherwise files that get an append now and then would keep all others out.
    fn make_room(&mut self, cx: &mut Cx<'_>) {
        if let Some(writer) = self.writer(Writer::is_idle) {
            writer.close(None, cx);
        }
    }

    /// Renews the leases of all open files at once.
    fn renew(&mut self, cx: &mut Cx<'_>) {
        let leases: Vec<_> = self.writers.iter_mut().filter_map(|writer| writer.renew(cx)).collect();
        if !leases.is_empty() {
            cx.send(self.config.namenode, Message::Renew { leases });
        }
        cx.set_timer(Timer::Renew, self.config.soft_limit / 4);
    }

    fn forget_closed(&mut self) {
        self.writers.retain(|writer| !writer.is_over());
        self.readers.retain(|reader| !reader.is_over());
    }
}

impl Node<HdfsProtocol> for Client {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.renew(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Stamped { call, stamp, target } => {
                if let Some(writer) = self.writer(|writer| writer.asked(call)) {
                    writer.on_stamped(stamp, target, cx);
                }
            }
            Message::Done { call } => {
                if let Some(writer) = self.writer(|writer| writer.asked(call)) {
                    writer.on_done(cx);
                }
            }
            Message::Refused { call } => {
                if let Some(writer) = self.writer(|writer| writer.asked(call)) {
                    writer.abort(cx);
                } else if let Some(reader) = self.reader(|reader| reader.asked(call)) {
                    reader.attempt(cx);
                }
            }
            Message::Full { call } => {
                if let Some(writer) = self.writer(|writer| writer.asked(call)) {
                    writer.on_full(cx);
                }
            }
            Message::Prepared { block, stamp } => {
                if let Some(writer) = self.writer(|writer| writer.uses(block, stamp)) {
                    writer.on_prepared(from, cx);
                }
            }
            Message::Ack { block, stamp, length, is_last, .. } => {
                if let Some(writer) = self.writer(|writer| writer.uses(block, stamp)) {
                    writer.on_ack(length, is_last, cx);
                }
            }
            Message::Located { call, blocks } => {
                if let Some(reader) = self.reader(|reader| reader.asked(call)) {
                    reader.on_located(blocks, cx);
                }
            }
            Message::Contents { call, block, values } => {
                if let Some(reader) = self.reader(|reader| reader.asked(call)) {
                    reader.on_contents(block, values, cx);
                }
            }
            _ => {}
        }
        self.forget_closed();
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Writers { files: self.writers.iter().map(|writer| writer.file.clone()).collect() })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Renew => self.renew(cx),
            Timer::Write(file) => {
                if let Some(writer) = self.writer(|writer| writer.writes(&file)) {
                    writer.on_timer(cx);
                }
            }
            Timer::Read(call) => {
                if let Some(reader) = self.reader(|reader| reader.asked(call)) {
                    reader.attempt(cx);
                }
            }
            _ => {}
        }
        self.forget_closed();
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        match request {
            Request::AppendFile { key, open: Some(false), .. }
                if !self.writers.iter().any(|writer| writer.writes(&key)) =>
            {
                cx.refuse(ticket, RpcError::new(ErrorCode::PreconditionFailed, "the file is not open here"));
            }
            Request::AppendFile { key, value, .. } => self.append(ticket, &key, value, cx),
            Request::CloseFile { key } => match self.writer(|writer| writer.writes(&key)) {
                Some(writer) => writer.close(Some(ticket), cx),
                None => cx.reply(ticket, Reply::CloseFileOk),
            },
            Request::ReadFile { .. } if self.readers.len() == cx.limit(MAX_READERS, 4) => {
                cx.refuse(ticket, RpcError::unavailable("too many files are open", None));
            }
            Request::ReadFile { key, replica } => {
                self.readers.push(Reader::open(self.config, ticket, key, replica, cx));
            }
        }
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "open files": few_entries(self.writers.iter().map(|writer| (&writer.file, writer.describe()))),
            "reads": self.readers.len(),
        }))
    }
}

//! The writer of a file: the part of the client library behind an output stream.
//!
//! It sends what it needs in the present phase, and repeats that until it has an answer. If DataNodes do not
//! answer, it goes on without them: pipeline recovery.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{NodeId, SmallSet, Ticket};
use rashomon_kit::names;
use tracing::warn;

use super::bugs::UNCONFIRMED_STAMP_USED;
use super::protocol::{BlockId, CallId, Message, Packet, Probe, Reply, Stamp, Target, Timer};
use super::system::{Config, Cx};

/// How often a message is sent before the writer goes on without those that do not answer.
const MAX_TRIES: u32 = 4;
/// How long a writer with an open file waits for the NameNode. Then it answers its requests with an error.
const NAMENODE_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of values that wait for an acknowledgement.
const MAX_QUEUED: usize = 64;
/// Number of lease renewals without a write after which the client closes the file.
const MAX_UNUSED: u32 = 3;

/// The writer of one file.
#[derive(Debug)]
pub(super) struct Writer {
    config: Config,
    pub(super) file: String,
    phase: Phase,
    /// The id of the writer's latest call to the NameNode.
    call: CallId,
    lease: Stamp,
    /// The stamp of the pipeline.
    stamp: Stamp,
    /// The block, with the number of values that are acknowledged.
    target: Target,
    /// The values that are not acknowledged yet, in order.
    queue: VecDeque<Queued>,
    /// The number of its last packet.
    packets: u64,
    is_closing: bool,
    closing: Vec<Ticket>,
    /// How often the message of this phase was repeated.
    tries: u32,
    /// For how many renewals the lease was not used.
    unused: u32,
}

/// A value that is not acknowledged.
#[derive(Debug)]
struct Queued {
    ticket: Ticket,
    value: i64,
    is_sent: bool,
}

#[derive(Debug)]
enum Phase {
    /// The writer asks for the lease.
    Opening,
    /// The writer asks for a new stamp, and for the next block if this one is finished.
    Stamping { is_finished: bool },
    /// The writer sends the new stamp to the DataNodes. Those in `waiting` have not confirmed it yet.
    Preparing { waiting: SmallSet<NodeId> },
    /// The NameNode logs the new pipeline.
    Updating,
    /// Packets go through the pipeline.
    Writing,
    /// The last packet of the block goes through the pipeline, and finalizes the replicas.
    Finishing,
    /// The NameNode closes the file.
    Closing,
    /// The file is closed, or the lease is lost.
    Over,
}

impl Writer {
    /// A writer that asks for the lease of a file.
    pub(super) fn open(config: Config, file: String, cx: &mut Cx<'_>) -> Writer {
        let mut writer = Writer {
            config,
            file,
            phase: Phase::Over,
            call: CallId(0),
            lease: Stamp::default(),
            stamp: Stamp::default(),
            target: Target { block: BlockId(0), offset: 0, length: 0, replicas: Vec::new(), is_new: false },
            queue: VecDeque::new(),
            packets: 0,
            is_closing: false,
            closing: Vec::new(),
            tries: 0,
            unused: 0,
        };
        writer.enter(Phase::Opening, cx);
        writer
    }

    pub(super) fn writes(&self, file: &str) -> bool {
        self.file == file
    }

    /// Whether it waits for this answer of the NameNode.
    pub(super) fn asked(&self, call: CallId) -> bool {
        self.call == call
    }

    /// Whether this is its pipeline.
    pub(super) fn uses(&self, block: BlockId, stamp: Stamp) -> bool {
        (self.target.block, self.stamp) == (block, stamp)
    }

    /// Whether the file is open, and all of its values are acknowledged.
    pub(super) fn is_idle(&self) -> bool {
        matches!(self.phase, Phase::Writing) && self.queue.is_empty()
    }

    pub(super) fn is_over(&self) -> bool {
        matches!(self.phase, Phase::Over)
    }

    fn enter(&mut self, phase: Phase, cx: &mut Cx<'_>) {
        self.phase = phase;
        self.call = CallId(cx.rng().random());
        self.tries = 0;
        self.send(cx);
        self.wait(cx);
    }

    /// Repeats the message of this phase after a while.
    fn wait(&self, cx: &mut Cx<'_>) {
        let timer = Timer::Write(self.file.clone());
        if self.is_over() { cx.cancel_timer(timer) } else { cx.set_timer(timer, self.config.retry) }
    }

    /// Sends the message of this phase, for the first time or again.
    fn send(&mut self, cx: &mut Cx<'_>) {
        let (call, file, lease, stamp) = (self.call, self.file.clone(), self.lease, self.stamp);
        let Target { block, length, is_new, .. } = self.target;
        let question = match &self.phase {
            Phase::Opening => Message::Append { call, file },
            Phase::Stamping { is_finished } => {
                Message::NewStamp { call, file, lease, finished: is_finished.then_some((block, length)) }
            }
            Phase::Preparing { waiting } => {
                for replica in waiting {
                    cx.send(*replica, Message::Prepare { block, stamp, length, is_new });
                }
                return;
            }
            Phase::Updating => {
                let replicas = self.target.replicas.clone();
                Message::UpdatePipeline { call, file, lease, block, stamp, replicas }
            }
            Phase::Writing => return self.send_packet(false, cx),
            Phase::Finishing => return self.send_packet(true, cx),
            Phase::Closing => Message::Complete { call, file, lease, last: (block, length) },
            Phase::Over => return,
        };
        cx.send(self.config.namenode, question);
    }

    /// Sends everything that is not acknowledged and fits into the block.
    fn send_packet(&mut self, is_last: bool, cx: &mut Cx<'_>) {
        let Target { block, length, .. } = self.target;
        let room = if is_last { 0 } else { self.config.block_size.saturating_sub(length) };
        let mut values = Vec::new();
        for queued in self.queue.iter_mut().take(room as usize) {
            queued.is_sent = true;
            values.push(queued.value);
        }
        if let [first, rest @ ..] = self.target.replicas.as_slice()
            && (is_last || !values.is_empty())
        {
            self.packets += 1;
            let (stamp, number, pipeline) = (self.stamp, self.packets, rest.to_vec());
            let packet = Packet { block, stamp, number, offset: length, values, is_last, pipeline };
            cx.send(*first, Message::Packet(packet));
        }
    }

    /// Appends a value. Refuses it if the queue is full, or if the writer's messages are going unanswered.
    pub(super) fn append(&mut self, ticket: Ticket, value: i64, cx: &mut Cx<'_>) {
        if self.tries > 1 || self.queue.len() == cx.limit(MAX_QUEUED, 3) {
            return cx.refuse(ticket, RpcError::unavailable("the pipeline does not answer", None));
        }
        self.unused = 0;
        self.queue.push_back(Queued { ticket, value, is_sent: false });
        if matches!(self.phase, Phase::Writing) {
            self.send(cx);
            if self.queue.len() == 1 {
                self.wait(cx);
            }
            self.finish_block(cx);
        }
    }

    /// Closes the file when everything is written.
    pub(super) fn close(&mut self, ticket: Option<Ticket>, cx: &mut Cx<'_>) {
        self.is_closing = true;
        self.closing.extend(ticket);
        self.finish_block(cx);
    }

    /// Finishes the block if the next value does not fit into it, or the file ends.
    fn finish_block(&mut self, cx: &mut Cx<'_>) {
        let is_full = self.target.length >= self.config.block_size;
        let is_finished = if self.queue.is_empty() { self.is_closing } else { is_full };
        if matches!(self.phase, Phase::Writing) && is_finished {
            self.enter(Phase::Finishing, cx);
        }
    }

    /// The lease to renew, if it has one. Closes a file that is not used.
    pub(super) fn renew(&mut self, cx: &mut Cx<'_>) -> Option<(String, Stamp)> {
        self.unused += 1;
        if self.unused > MAX_UNUSED {
            self.close(None, cx);
        }
        (!matches!(self.phase, Phase::Opening)).then(|| (self.file.clone(), self.lease))
    }

    pub(super) fn on_stamped(&mut self, stamp: Stamp, target: Option<Target>, cx: &mut Cx<'_>) {
        if matches!(self.phase, Phase::Opening) {
            self.lease = stamp;
        }
        self.stamp = stamp;
        self.target = target.unwrap_or_else(|| self.target.clone());
        let waiting = self.target.replicas.iter().copied().collect();
        self.enter(Phase::Preparing { waiting }, cx);
    }

    pub(super) fn on_prepared(&mut self, from: NodeId, cx: &mut Cx<'_>) {
        if let Phase::Preparing { waiting } = &mut self.phase {
            waiting.remove(&from);
            if waiting.is_empty() {
                self.enter(Phase::Updating, cx);
            }
        }
    }

    /// Handles the NameNode's confirmation that it has logged the pipeline, or closed the file.
    pub(super) fn on_done(&mut self, cx: &mut Cx<'_>) {
        if matches!(self.phase, Phase::Updating) {
            self.target.is_new = false;
            self.enter(Phase::Writing, cx);
            return self.finish_block(cx);
        }
        for ticket in std::mem::take(&mut self.closing) {
            cx.reply(ticket, Reply::CloseFileOk);
        }
        self.is_closing = false;
        // Values that came meanwhile need a new lease.
        let next = if self.queue.is_empty() { Phase::Over } else { Phase::Opening };
        self.enter(next, cx);
    }

    /// Handles the acknowledgement that all DataNodes of the pipeline have `length` values of the block.
    pub(super) fn on_ack(&mut self, length: u32, is_last: bool, cx: &mut Cx<'_>) {
        if length > self.target.length {
            let acknowledged = (length - self.target.length) as usize;
            for queued in self.queue.drain(..acknowledged.min(self.queue.len())) {
                let offset = self.target.offset + self.target.length;
                cx.reply(queued.ticket, Reply::AppendFileOk { offset });
                self.target.length += 1;
            }
            let Target { block, length, replicas, .. } = self.target.clone();
            cx.probe(Probe::Flushed { block, stamp: self.stamp, length, replicas });
            if matches!(self.phase, Phase::Writing) {
                self.tries = 0;
                self.wait(cx);
            }
        }
        if is_last && matches!(self.phase, Phase::Finishing) {
            let is_end = self.is_closing && self.queue.is_empty();
            let next = if is_end { Phase::Closing } else { Phase::Stamping { is_finished: true } };
            return self.enter(next, cx);
        }
        self.finish_block(cx);
    }

    /// Repeats the message of this phase. After some time, begins a new pipeline without the DataNodes that
    /// do not answer.
    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>) {
        if self.is_idle() {
            return;
        }
        self.tries += 1;
        // A packet needs longer through a longer pipeline.
        let is_late = self.tries >= MAX_TRIES * self.target.replicas.len().div_ceil(3).max(1) as u32;
        match &mut self.phase {
            Phase::Opening if is_late => self.abort(cx),
            Phase::Stamping { .. } | Phase::Updating | Phase::Closing
                if self.config.retry * self.tries >= NAMENODE_TIMEOUT =>
            {
                self.abort(cx);
            }
            Phase::Writing | Phase::Finishing if is_late => {
                let Target { block, replicas, .. } = &self.target;
                warn!("the pipeline {replicas:?} of block {block} does not answer; recovering it");
                self.enter(Phase::Stamping { is_finished: false }, cx);
            }
            Phase::Preparing { waiting } if is_late => {
                let missing = std::mem::take(waiting);
                let (block, stamp) = (self.target.block, self.stamp);
                warn!("{} did not confirm stamp {stamp} of block {block}", names(&missing));
                self.target.replicas.retain(|replica| !missing.contains(replica));
                if self.target.replicas.is_empty() {
                    return self.abort(cx);
                }
                // A DataNode that did not confirm the stamp may have it all the same. So nothing is written
                // under this stamp.
                let next = if cx.has(UNCONFIRMED_STAMP_USED) {
                    Phase::Updating
                } else {
                    Phase::Stamping { is_finished: false }
                };
                self.enter(next, cx);
            }
            _ => {
                self.send(cx);
                self.wait(cx);
            }
        }
    }

    /// Fails the waiting appends because the file is full. Unlike other errors, this one asks the client not
    /// to retry.
    pub(super) fn on_full(&mut self, cx: &mut Cx<'_>) {
        for queued in self.queue.drain(..) {
            cx.refuse(queued.ticket, RpcError::new(ErrorCode::PreconditionFailed, "the file is full"));
        }
        self.abort(cx);
    }

    /// Stops writing, and answers all waiting requests with an error. Called when the file cannot be written,
    /// or the lease is lost.
    pub(super) fn abort(&mut self, cx: &mut Cx<'_>) {
        if !matches!(self.phase, Phase::Opening) {
            warn!("giving up lease {} of file {:?}", self.lease, self.file);
        }
        for Queued { ticket, is_sent, .. } in self.queue.drain(..) {
            let error = if is_sent {
                RpcError::new(ErrorCode::Timeout, "not every replica has confirmed it")
            } else {
                RpcError::unavailable("the file cannot be written now", None)
            };
            cx.refuse(ticket, error);
        }
        // `Complete` may have taken effect although its answer was lost.
        let code = if matches!(self.phase, Phase::Closing) { ErrorCode::Timeout } else { ErrorCode::Abort };
        for ticket in self.closing.drain(..) {
            cx.refuse(ticket, RpcError::new(code, "the file is no longer open here"));
        }
        self.phase = Phase::Over;
        self.wait(cx);
    }

    pub(super) fn describe(&self) -> String {
        let phase = match self.phase {
            Phase::Opening => return "asking for the lease".to_owned(),
            Phase::Stamping { .. } => "asking for a stamp",
            Phase::Preparing { .. } => "preparing the pipeline",
            Phase::Updating => "registering the pipeline",
            Phase::Writing => "writing",
            Phase::Finishing => "finalizing",
            Phase::Closing => "closing",
            Phase::Over => "closed",
        };
        let Writer { lease, stamp, target: Target { block, length, replicas, .. }, .. } = self;
        format!("{phase}: lease {lease}, block {block}, stamp {stamp} on {replicas:?}, {length} flushed")
    }
}

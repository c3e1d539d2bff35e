//! A reader of a file: the part of the client library behind an input stream.

use std::collections::BTreeMap;

use rand::RngExt;
use rashomon_core::rpc::RpcError;
use rashomon_core::{NodeId, Ticket};

use super::protocol::{BlockId, CallId, Message, Reply, Timer};
use super::system::{Config, Cx};

/// How often a file is read before the reader gives up. Each time, it waits twice as long.
const MAX_TRIES: u32 = 3;

/// Reads one file once, from its first value to the last one that can be seen.
#[derive(Debug)]
pub(super) struct Reader {
    config: Config,
    ticket: Ticket,
    file: String,
    /// The replica of each block to begin with.
    replica: Option<usize>,
    /// The id of the reader's latest call.
    call: CallId,
    tries: u32,
    /// The blocks of the file, and where they are.
    blocks: Vec<(BlockId, Vec<NodeId>)>,
    /// The contents of the blocks that have been read so far.
    contents: BTreeMap<BlockId, Vec<i64>>,
    is_over: bool,
}

impl Reader {
    /// Opens a file, and asks where its blocks are. What was flushed before that will be seen.
    pub(super) fn open(
        config: Config,
        ticket: Ticket,
        file: String,
        replica: Option<usize>,
        cx: &mut Cx<'_>,
    ) -> Reader {
        let (blocks, contents) = (Vec::new(), BTreeMap::new());
        let call = CallId(0);
        let mut reader =
            Reader { config, ticket, file, replica, call, tries: 0, blocks, contents, is_over: false };
        reader.attempt(cx);
        reader
    }

    /// Whether it waits for this answer.
    pub(super) fn asked(&self, call: CallId) -> bool {
        self.call == call
    }

    pub(super) fn is_over(&self) -> bool {
        self.is_over
    }

    /// Reads the file from the beginning, for the first time or again.
    pub(super) fn attempt(&mut self, cx: &mut Cx<'_>) {
        cx.cancel_timer(Timer::Read(self.call));
        if self.tries == MAX_TRIES {
            self.is_over = true;
            return cx.refuse(self.ticket, RpcError::unavailable("the file cannot be read now", None));
        }
        self.tries += 1;
        self.call = CallId(cx.rng().random());
        self.blocks.clear();
        self.contents.clear();
        cx.send(self.config.namenode, Message::Locate { call: self.call, file: self.file.clone() });
        cx.set_timer(Timer::Read(self.call), self.config.retry * 2_u32.pow(self.tries));
    }

    /// Reads one replica of each block.
    pub(super) fn on_located(&mut self, blocks: Vec<(BlockId, Vec<NodeId>)>, cx: &mut Cx<'_>) {
        // A second answer may name more blocks. Their values must not follow a block that was read before it
        // was complete.
        if !self.blocks.is_empty() {
            return;
        }
        for (block, replicas) in &blocks {
            let first = self.replica.unwrap_or_else(|| cx.rng().random_range(0..replicas.len()));
            // Each retry reads a different replica.
            let node = replicas[first.wrapping_add(self.tries as usize - 1) % replicas.len()];
            cx.send(node, Message::Read { call: self.call, block: *block });
        }
        self.blocks = blocks;
        self.finish(cx);
    }

    pub(super) fn on_contents(&mut self, block: BlockId, values: Vec<i64>, cx: &mut Cx<'_>) {
        self.contents.insert(block, values);
        self.finish(cx);
    }

    /// Answers when all blocks have arrived.
    fn finish(&mut self, cx: &mut Cx<'_>) {
        let has_all = self.blocks.iter().all(|(block, _)| self.contents.contains_key(block));
        if has_all && !self.is_over {
            self.is_over = true;
            cx.cancel_timer(Timer::Read(self.call));
            let values = self.blocks.iter().flat_map(|(block, _)| &self.contents[block]).copied().collect();
            cx.reply(self.ticket, Reply::ReadFileOk { values });
        }
    }
}

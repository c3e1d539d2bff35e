//! The state machine that a cluster replicates.
//!
//! The system `raft` replicates registers and sets. Another system can replicate a state machine of its own,
//! inside its nodes: `sharding` does.

use std::fmt::Debug;

use rashomon_core::rpc::RpcError;
use rashomon_kit::kv::{
    Applied, Chunk, Digest, Fingerprint, Hasher, Machine, Proposal, Query, Reply, RestoreError, Snapshot,
};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::bugs::{RETRY_NOT_DEDUPLICATED, SESSIONS_NOT_IN_SNAPSHOT, SNAPSHOT_MERGED};
use super::system::Cx;

/// A state machine: the same commands in the same order lead to the same state on every node.
///
/// Clients send the requests of the [store](rashomon_kit::kv). The machine may have further commands, which
/// its nodes send. The context is there for seeded bugs.
pub trait StateMachine: Clone + Debug + Default + Send + 'static {
    /// What an entry of the log does.
    type Command: From<Proposal> + Clone + Debug + Eq + Serialize + DeserializeOwned + Send;
    /// A part of the state that fits into a message.
    type Chunk: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync;

    /// Adds a whole command to a hash.
    fn hash(command: &Self::Command, hasher: Hasher) -> Hasher;
    /// Runs a command. The result is for the client that waits for it, if there is one.
    fn run(&mut self, command: &Self::Command, cx: &Cx<'_, Self>) -> Result<Reply, RpcError>;
    /// Answers a query from the present state.
    fn answer(&self, query: &Query, cx: &Cx<'_, Self>) -> Result<Reply, RpcError>;
    /// The digest of the whole state.
    fn digest(&self) -> Digest;
    /// The digest, with any excerpts that can explain how this state differs from another.
    fn fingerprint(&self) -> Fingerprint {
        self.digest().into()
    }
    /// The fingerprint after an entry with this command, or without one. It must be cheap.
    fn fingerprint_after(&self, _command: Option<&Self::Command>) -> Fingerprint {
        self.digest().into()
    }
    /// The whole state.
    fn chunks(&self, cx: &Cx<'_, Self>) -> Vec<Self::Chunk>;
    /// Rebuilds the state from the result of [`chunks`](StateMachine::chunks). An empty list gives the
    /// initial state.
    fn restore(chunks: &[Self::Chunk]) -> Result<Self, RestoreError>;
    /// The state that follows this one when the leader's snapshot arrives.
    fn installed(&self, chunks: &[Self::Chunk], _cx: &Cx<'_, Self>) -> Result<Self, RestoreError> {
        Self::restore(chunks)
    }
}

impl StateMachine for Machine {
    type Command = Proposal;
    type Chunk = Chunk;

    fn hash(proposal: &Proposal, hasher: Hasher) -> Hasher {
        proposal.hash(hasher)
    }

    fn run(&mut self, proposal: &Proposal, cx: &Cx<'_, Machine>) -> Result<Reply, RpcError> {
        let applied = if cx.has(RETRY_NOT_DEDUPLICATED) {
            Applied::Ran(Machine::run(self, proposal))
        } else {
            self.apply(proposal)
        };
        applied.reply()
    }

    fn answer(&self, query: &Query, _cx: &Cx<'_, Machine>) -> Result<Reply, RpcError> {
        Ok(Machine::answer(self, query))
    }

    fn digest(&self) -> Digest {
        Machine::digest(self)
    }

    fn fingerprint(&self) -> Fingerprint {
        Machine::fingerprint(self)
    }

    fn fingerprint_after(&self, proposal: Option<&Proposal>) -> Fingerprint {
        Machine::fingerprint_after(self, proposal)
    }

    fn chunks(&self, cx: &Cx<'_, Machine>) -> Vec<Chunk> {
        let snapshot = Snapshot::new((), self);
        let without_sessions = cx.has(SESSIONS_NOT_IN_SNAPSHOT);
        if without_sessions { snapshot.without_sessions().chunks } else { snapshot.chunks }
    }

    fn restore(chunks: &[Chunk]) -> Result<Machine, RestoreError> {
        Machine::restore(chunks.iter().flatten())
    }

    fn installed(&self, chunks: &[Chunk], cx: &Cx<'_, Machine>) -> Result<Machine, RestoreError> {
        let mut machine = if cx.has(SNAPSHOT_MERGED) { self.clone() } else { Machine::new() };
        machine.extend(chunks.iter().flatten()).map(|()| machine)
    }
}

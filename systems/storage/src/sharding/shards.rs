//! The shards of a group: the state machine that its servers replicate.
//!
//! Clients' commands, configurations and moves of shards all go through the log of the group. So all its
//! servers agree at which command a shard begins or ends to belong to the group. The leader puts whatever
//! arrives into the log. Whether it still applies is decided here, by the state at that entry.

use std::collections::BTreeSet;

use rashomon_consensus::raft::{Cx, StateMachine};
use rashomon_core::SmallMap;
use rashomon_core::rpc::RpcError;
use rashomon_kit::few_entries;
use rashomon_kit::kv::{
    self, Digest, Hasher, Machine, Proposal, Query, Reply, RestoreError, Snapshot, SnapshotChunk,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::bugs::{
    FROZEN_SHARD_WRITTEN, LATE_PART_ACCEPTED, NEXT_EPOCH_TOO_EARLY, OLD_OWNER_READS, STALE_CONFIGURATION,
};
use super::configuration::{Configuration, Epoch, Group, Shard};
use super::protocol::{Move, Probe};

/// An entry of a group's log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Command {
    /// A client's command.
    Run(Proposal),
    /// The group enters the next epoch. A state machine knows only what is in its log, so this says which
    /// group it is.
    Configure {
        /// The group itself.
        group: Group,
        /// The configuration of that epoch.
        configuration: Configuration,
    },
    /// A part of a shard arrives.
    Receive(SnapshotChunk<Move>),
    /// The new owner has confirmed a shard, so this group deletes its copy.
    Discard(Move),
}

impl From<Proposal> for Command {
    fn from(proposal: Proposal) -> Command {
        Command::Run(proposal)
    }
}

/// What a group does with a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The group serves clients.
    Serving,
    /// The group owns the shard, and does not have its whole state. These parts have arrived.
    Arriving(BTreeSet<usize>),
    /// Another group owns the shard. This one keeps the state until the other has it.
    Leaving,
}

/// A shard: a store of its own, with the sessions of its clients.
#[derive(Clone, Debug)]
struct Store {
    status: Status,
    data: Machine,
}

/// A part of a group's state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Chunk {
    /// The group and its configuration.
    Group(Group, Configuration),
    /// A part of a shard.
    Shard(Shard, Status, kv::Chunk),
}

/// The state of a group.
#[derive(Clone, Debug, Default)]
pub struct Shards {
    group: Group,
    configuration: Configuration,
    stores: SmallMap<Shard, Store>,
    /// Probes that the server has not emitted yet. They are not part of the replicated state.
    pub(super) reports: Vec<Probe>,
}

impl Shards {
    /// The present epoch.
    pub(super) fn epoch(&self) -> Epoch {
        self.configuration.epoch
    }

    /// The group to ask about a key, if this one has nothing of its shard.
    pub(super) fn elsewhere(&self, key: &str) -> Option<Group> {
        let shard = self.configuration.shard(key)?;
        self.configuration.owner(shard).filter(|_| !self.stores.contains_key(&shard))
    }

    /// The shards that other groups own from this epoch on, each with its new owner and its state.
    pub(super) fn leaving(&self) -> impl Iterator<Item = (Group, Snapshot<Move>)> {
        let leaving = self.stores.iter().filter(|(_, store)| store.status == Status::Leaving);
        leaving.filter_map(|(shard, store)| {
            let id = Move { shard: *shard, epoch: self.epoch() };
            Some((self.configuration.owner(*shard)?, Snapshot::new(id, &store.data)))
        })
    }

    /// Whether parts of this move are missing. A part of an earlier move can still be on its way.
    pub(super) fn expects(&self, id: Move, accepts_any: bool) -> bool {
        let arrives = |store: &Store| matches!(store.status, Status::Arriving(_));
        self.stores.get(&id.shard).is_some_and(arrives) && (id.epoch == self.epoch() || accepts_any)
    }

    /// Whether a part of an arriving shard has been applied.
    pub(super) fn has_part(&self, part: &SnapshotChunk<Move>) -> bool {
        let status = self.stores.get(&part.id.shard).map(|store| &store.status);
        matches!(status, Some(Status::Arriving(parts)) if parts.contains(&part.offset))
    }

    fn run(&mut self, proposal: &Proposal, cx: &Cx<'_, Shards>) -> Result<Reply, RpcError> {
        let (group, epoch) = (self.group, self.epoch());
        let shard = self.configuration.shard(proposal.command.key());
        let store = shard.and_then(|shard| Some((shard, self.stores.get_mut(&shard)?)));
        match store {
            Some((shard, Store { status, data }))
                if *status == Status::Serving
                    || *status == Status::Leaving && cx.has(FROZEN_SHARD_WRITTEN) =>
            {
                self.reports.push(Probe::Run { group, shard, epoch });
                data.apply(proposal).reply()
            }
            _ => Err(not_served()),
        }
    }

    /// Whether it may enter the next epoch: everything that the present one moves has arrived.
    pub(super) fn is_ready(&self, ignores_moves: bool) -> bool {
        ignores_moves || self.stores.values().all(|store| store.status == Status::Serving)
    }

    /// Enters the next epoch, if it is ready.
    fn configure(&mut self, group: Group, next: &Configuration, cx: &Cx<'_, Shards>) {
        let follows = next.epoch == self.epoch().next();
        let is_ready = self.is_ready(cx.has(NEXT_EPOCH_TOO_EARLY));
        if follows && !is_ready {
            self.reports.push(Probe::Early { group, epoch: next.epoch });
        }
        if !is_ready || !follows && !cx.has(STALE_CONFIGURATION) {
            return;
        }
        let (before, epoch, owners) = (self.epoch(), next.epoch, next.owners.clone());
        self.reports.push(Probe::Configure { group, before, epoch, owners });
        (self.group, self.configuration) = (group, next.clone());
        for (shard, owner) in next.owners() {
            match self.stores.get_mut(&shard) {
                Some(store) if owner != group => {
                    store.status = Status::Leaving;
                    let state = store.data.fingerprint();
                    self.reports.push(Probe::Freeze { group, shard, epoch, state });
                }
                None if owner == group => {
                    // In the first epoch all shards are empty, and nothing has to arrive.
                    let is_first = epoch == Epoch(1);
                    let status = if is_first { Status::Serving } else { Status::Arriving(BTreeSet::new()) };
                    self.stores.insert(shard, Store { status, data: Machine::new() });
                }
                Some(_) | None => {}
            }
        }
    }

    /// Adds a part of a shard, and serves the shard once it has all. The parts can arrive in any order.
    fn receive(&mut self, part: &SnapshotChunk<Move>, cx: &Cx<'_, Shards>) {
        let Move { shard, .. } = part.id;
        let (group, epoch) = (self.group, self.epoch());
        if !self.expects(part.id, cx.has(LATE_PART_ACCEPTED)) {
            return;
        }
        let Some(Store { status, data }) = self.stores.get_mut(&shard) else { return };
        let Status::Arriving(parts) = status else { return };
        if parts.contains(&part.offset) || data.extend(&part.items).is_err() {
            return;
        }
        parts.insert(part.offset);
        if parts.len() == part.total {
            *status = Status::Serving;
            self.reports.push(Probe::Install { group, shard, epoch, state: data.fingerprint() });
        }
    }

    fn discard(&mut self, id: Move) {
        let is_current = id.epoch == self.epoch();
        self.stores
            .retain(|shard, store| !(is_current && *shard == id.shard && store.status == Status::Leaving));
    }

    /// Adds the configuration and the shards to the description of a server.
    pub(super) fn describe_in(&self, state: &mut Value) {
        let shards = self.stores.iter().map(|(shard, Store { status, data })| {
            let status = match status {
                Status::Serving => "serving",
                Status::Arriving(_) => "arriving",
                Status::Leaving => "frozen",
            };
            (shard, format!("{status}, {} sessions, digest {}", data.sessions(), data.digest()))
        });
        state["epoch"] = self.epoch().0.into();
        state["owners"] = format!("{:?}", self.configuration.owners).into();
        state["shards"] = few_entries(shards);
    }
}

fn not_served() -> RpcError {
    RpcError::unavailable("the shard belongs to another group, or has not arrived yet", None)
}

impl StateMachine for Shards {
    type Command = Command;
    type Chunk = Chunk;

    fn hash(command: &Command, hasher: Hasher) -> Hasher {
        match command {
            // A frozen shard always has the same parts, so their numbers identify them.
            Command::Receive(SnapshotChunk { id, offset, .. }) => {
                hasher.number(id.shard.0.into()).number(id.epoch.0).number(*offset as u64)
            }
            _ => hasher.text(&serde_json::to_string(command).expect("a command is plain data")),
        }
    }

    fn run(&mut self, command: &Command, cx: &Cx<'_, Shards>) -> Result<Reply, RpcError> {
        match command {
            Command::Run(proposal) => return Shards::run(self, proposal, cx),
            Command::Configure { group, configuration } => self.configure(*group, configuration, cx),
            Command::Receive(part) => self.receive(part, cx),
            Command::Discard(id) => self.discard(*id),
        }
        // No client waits for these.
        Ok(Reply::WriteOk)
    }

    fn answer(&self, query: &Query, cx: &Cx<'_, Shards>) -> Result<Reply, RpcError> {
        let store = self.configuration.shard(query.key()).and_then(|shard| self.stores.get(&shard));
        match store {
            Some(Store { status, data })
                if *status == Status::Serving || *status == Status::Leaving && cx.has(OLD_OWNER_READS) =>
            {
                Ok(data.answer(query))
            }
            _ => Err(not_served()),
        }
    }

    fn digest(&self) -> Digest {
        let hasher =
            Hasher::new("shards").number(self.epoch().0).number(self.configuration.to_number() as u64);
        let add = |hasher: Hasher, (shard, store): (&Shard, &Store)| {
            let status = match &store.status {
                Status::Serving => 0,
                Status::Leaving => 1,
                Status::Arriving(parts) => 2 + parts.len() as u64,
            };
            hasher.number(shard.0.into()).number(status).number(store.data.digest().0)
        };
        self.stores.iter().fold(hasher, add).finish()
    }

    fn chunks(&self, _cx: &Cx<'_, Shards>) -> Vec<Chunk> {
        let mut chunks = vec![Chunk::Group(self.group, self.configuration.clone())];
        for (shard, Store { status, data }) in &self.stores {
            let parts = data.chunks().into_iter();
            chunks.extend(parts.map(|items| Chunk::Shard(*shard, status.clone(), items)));
        }
        chunks
    }

    fn restore(chunks: &[Chunk]) -> Result<Shards, RestoreError> {
        let mut shards = Shards::default();
        for chunk in chunks {
            match chunk {
                Chunk::Group(group, configuration) => {
                    (shards.group, shards.configuration) = (*group, configuration.clone());
                }
                Chunk::Shard(shard, status, items) => {
                    let new = || Store { status: status.clone(), data: Machine::new() };
                    shards.stores.entry(*shard).or_insert_with(new).data.extend(items)?;
                }
            }
        }
        Ok(shards)
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Context, NodeId, Seed, Time};

    use super::*;

    /// Calls a function with the context of a server without bugs.
    fn with_context<T>(call: impl FnOnce(&Cx<'_, Shards>) -> T) -> T {
        let (mut rng, mut effects) = (Seed(1).rng(), Vec::new());
        call(&Context::new(NodeId(4), Time::ZERO, &[], &mut rng, &mut effects))
    }

    fn run(shards: &mut Shards, command: &Command) -> Result<Reply, RpcError> {
        with_context(|cx| StateMachine::run(shards, command, cx))
    }

    fn configure(shards: &mut Shards, group: u8, epoch: u64, owners: &[u8]) {
        let owners = owners.iter().copied().map(Group).collect();
        let configuration = Configuration { epoch: Epoch(epoch), owners };
        run(shards, &Command::Configure { group: Group(group), configuration }).unwrap();
    }

    fn write(shards: &mut Shards, key: &str) -> Result<Reply, RpcError> {
        let command = kv::Command::Write { key: key.to_owned(), value: 7 };
        run(shards, &Command::Run(Proposal { id: None, command }))
    }

    /// A group with a full shard, and the parts of that shard when it moves to group 2.
    fn moving() -> (Shards, Vec<SnapshotChunk<Move>>) {
        let mut shards = Shards::default();
        configure(&mut shards, 1, 1, &[1]);
        for number in 0..100 {
            write(&mut shards, &format!("{number:0>99}")).unwrap();
        }
        configure(&mut shards, 1, 2, &[2]);
        let (owner, shard) = shards.leaving().next().unwrap();
        assert_eq!(owner, Group(2));
        let parts = (0..).map_while(|offset| shard.chunk(offset)).collect();
        (shards, parts)
    }

    #[test]
    fn a_shard_moves_in_parts_that_arrive_in_any_order() {
        let (mut from, parts) = moving();
        assert!(parts.len() > 2);
        assert!(write(&mut from, "x").is_err(), "it has left");
        let mut to = Shards::default();
        configure(&mut to, 2, 1, &[1]);
        configure(&mut to, 2, 2, &[2]);
        for part in parts.iter().rev().chain(&parts) {
            assert_eq!(to.expects(part.id, false), write(&mut to, "x").is_err());
            run(&mut to, &Command::Receive(part.clone())).unwrap();
        }
        assert!(write(&mut to, "x").is_ok(), "the group has all parts");
        let state = |shards: &mut Shards| {
            shards.reports.iter().find_map(|report| match report {
                Probe::Freeze { state, .. } | Probe::Install { state, .. } => Some(state.clone()),
                _ => None,
            })
        };
        assert_eq!(state(&mut from), state(&mut to));
        run(&mut from, &Command::Discard(Move { epoch: Epoch(1), ..parts[0].id })).unwrap();
        assert_eq!(from.leaving().count(), 1, "that confirms an earlier move");
        run(&mut from, &Command::Discard(parts[0].id)).unwrap();
        assert_eq!(from.elsewhere("x"), Some(Group(2)));
    }

    #[test]
    fn a_snapshot_restores_shards_that_stay_leave_and_arrive() {
        let (leaving, parts) = moving();
        let mut arriving = Shards::default();
        configure(&mut arriving, 2, 1, &[1, 2]);
        configure(&mut arriving, 2, 2, &[2, 2]);
        run(&mut arriving, &Command::Receive(parts[1].clone())).unwrap();
        for shards in [leaving, arriving] {
            let restored = Shards::restore(&with_context(|cx| shards.chunks(cx))).unwrap();
            assert_eq!(StateMachine::digest(&restored), StateMachine::digest(&shards));
        }
    }
}

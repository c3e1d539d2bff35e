//! The master: which files and chunks there are, who has them, and who may order their mutations.
//!
//! The operation log has the files, their chunks and the versions of these. Which chunkserver has which chunk
//! is not in it: chunkservers know that best, and report it (4.1).

use std::collections::BTreeMap;

use rand::seq::IteratorRandom;
use rashomon_core::{BootError, Node, NodeId, SmallMap, SmallSet};
use rashomon_kit::names;
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::{LEASE_BEFORE_LOG, LEASE_KEEPS_VERSION, STALE_REPLICA_COUNTS, WRITES_DURING_COPY};
use super::protocol::{
    Attempt, GfsProtocol, Handle, Location, Message, Probe, Record, Round, Timer, Version,
};
use super::system::{Config, Cx};
use crate::recent::Recent;
use crate::servers::Journal;

/// How often the master asks a replica to confirm a version before it goes on without it.
const ASKED_FOR_VERSION: u32 = 4;
/// Maximum number of mutations that wait for a lease of one chunk. Others are refused, since their clients
/// would otherwise wait for a timeout without any fault.
const MAX_WAITING: usize = 64;
/// Maximum number of chunks whose repair begins at a time (4.3).
const REPAIRED_AT_ONCE: usize = 16;
/// The load of a chunkserver counts this many of the newest chunks, so that a placement takes a bounded time.
const BALANCED_CHUNKS: usize = 1024;

/// Maximum number of chunk locations in one answer, so that the answer fits into a message.
pub(super) fn located_at_once(cx: &Cx<'_>) -> usize {
    cx.limit(32, 8)
}

/// The master.
#[derive(Debug)]
pub(super) struct Master {
    config: Config,
    /// How many times the master has started, including this start.
    process: u64,
    /// How many versions it has given out.
    raised: u64,
    files: BTreeMap<String, Vec<Handle>>,
    /// All chunks, indexed by handle.
    chunks: Vec<Chunk>,
    /// The chunkservers that send heartbeats.
    alive: SmallSet<NodeId>,
    /// Whether the master has restarted and is still learning where the replicas are. It must not raise a
    /// version yet, since that would make the unreported replicas stale.
    awaits_reports: bool,
    journal: Journal,
    recent: Recent<Handle>,
}

#[derive(Debug)]
struct Chunk {
    file: String,
    version: Version,
    /// The chunkservers with an up-to-date replica.
    replicas: SmallSet<NodeId>,
    state: State,
    /// Whether the master has tried to copy this chunk since the last lease, successfully or not.
    was_repaired: bool,
    /// The clients that want to change the chunk and wait for a lease, with its index in the file.
    waiting: Vec<(NodeId, Attempt, u32)>,
}

/// What happens to a chunk. Without a lease, its replicas do not change.
#[derive(Debug, Default)]
enum State {
    #[default]
    Idle,
    /// All up-to-date replicas get a new version, so that those that are away can be recognised later (4.5).
    Raising { version: Version, asked: u32, waiting: SmallSet<NodeId>, confirmed: SmallMap<NodeId, Round> },
    /// There are too few replicas, and these chunkservers get one each.
    Copying { to: SmallSet<NodeId> },
    /// The primary may order mutations, which all these replicas apply.
    Leased { primary: NodeId, replicas: SmallSet<NodeId> },
}

impl Chunk {
    fn describe(&self) -> String {
        let state = match &self.state {
            State::Idle => "no lease".to_owned(),
            State::Raising { version, waiting, .. } => format!("awaits {version} from {}", names(waiting)),
            State::Copying { to } => format!("copying to {}", names(to)),
            State::Leased { primary, .. } => format!("leased to {primary}"),
        };
        format!("file {:.20}, version {} on {:?}, {state}", self.file, self.version, self.replicas)
    }
}

impl Master {
    /// Rebuilds a master from its operation log.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<Master, BootError> {
        let journal = Journal::new(records.len(), config.checkpoint_every);
        let (files, chunks, alive) = (BTreeMap::new(), Vec::new(), SmallSet::new());
        let awaits_reports = !records.is_empty();
        let mut master = Master {
            config,
            process: 0,
            raised: 0,
            files,
            chunks,
            alive,
            awaits_reports,
            journal,
            recent: Recent::new(),
        };
        for record in records {
            if let Some(chunk) = record.chunk() {
                master.recent.touch(chunk);
            }
            match record {
                Record::Start(process) => master.process = process,
                Record::Create { file } => master.add(file),
                Record::Version { chunk, version } => master.chunk(chunk).version = version,
                Record::Apply { .. } | Record::Replica { .. } | Record::Delete { .. } => {
                    return Err(BootError("the master's disk has a record of a chunkserver".to_owned()));
                }
            }
        }
        Ok(master)
    }

    fn chunk(&mut self, handle: Handle) -> &mut Chunk {
        &mut self.chunks[handle.0 as usize]
    }

    /// Adds a chunk to a file.
    fn add(&mut self, file: String) {
        let handle = Handle(self.chunks.len() as u32);
        self.files.entry(file.clone()).or_default().push(handle);
        let (version, replicas) = (Version::default(), SmallSet::new());
        self.chunks.push(Chunk {
            file,
            version,
            replicas,
            state: State::Idle,
            was_repaired: false,
            waiting: Vec::new(),
        });
    }

    fn log(&mut self, record: Record, cx: &mut Cx<'_>) {
        let state = || {
            let created = self.chunks.iter().map(|chunk| Record::Create { file: chunk.file.clone() });
            let version =
                |(chunk, state): (Handle, &Chunk)| Record::Version { chunk, version: state.version };
            let versions = (0..).map(Handle).zip(&self.chunks).map(version);
            [Record::Start(self.process)].into_iter().chain(created).chain(versions).collect()
        };
        self.journal.log(record, state, cx);
    }

    fn on_locate(
        &mut self,
        client: NodeId,
        attempt: Attempt,
        file: &str,
        index: Option<u32>,
        to_change: bool,
        cx: &mut Cx<'_>,
    ) {
        let length = self.files.get(file).map_or(0, Vec::len);
        let index = index.map_or(length.saturating_sub(1), |index| index as usize);
        if to_change {
            for _ in length..=index {
                self.add(file.to_owned());
                self.log(Record::Create { file: file.to_owned() }, cx);
            }
            let handle = self.files[file][index];
            let waiting = &mut self.chunk(handle).waiting;
            if waiting.len() < cx.limit(MAX_WAITING, 2) {
                waiting.push((client, attempt, index as u32));
            } else {
                cx.send(client, Message::Refused { attempt, is_full: false });
            }
            self.answer_waiting(handle, cx);
            return self.raise_version(handle, cx);
        }
        let handles = self.files.get(file).into_iter().flatten().skip(index).take(located_at_once(cx));
        let locations: Vec<Location> =
            (index as u32..).zip(handles).map(|(index, handle)| self.location(index, *handle)).collect();
        // After a restart, the master does not know yet where chunks are. The client asks again.
        let is_known =
            |location: &Location| !location.replicas.is_empty() || location.version == Version::default();
        if locations.iter().all(is_known) {
            cx.send(client, Message::Located { attempt, locations });
        }
    }

    /// Answers the clients that wait for a primary, once there is one.
    fn answer_waiting(&mut self, handle: Handle, cx: &mut Cx<'_>) {
        if !matches!(self.chunk(handle).state, State::Leased { .. }) {
            return;
        }
        for (client, attempt, index) in std::mem::take(&mut self.chunk(handle).waiting) {
            cx.send(client, Message::Located { attempt, locations: vec![self.location(index, handle)] });
        }
    }

    fn location(&self, index: u32, handle: Handle) -> Location {
        let Chunk { version, replicas, state, .. } = &self.chunks[handle.0 as usize];
        let primary = if let State::Leased { primary, .. } = state { Some(*primary) } else { None };
        let replicas = replicas.iter().copied().collect();
        Location { index, chunk: handle, version: *version, replicas, primary }
    }

    /// Prepares a lease, unless there is one: the up-to-date replicas get a new version.
    fn raise_version(&mut self, handle: Handle, cx: &mut Cx<'_>) {
        let chunk = &self.chunks[handle.0 as usize];
        if !matches!(chunk.state, State::Idle) || self.awaits_reports {
            return;
        }
        let is_new = chunk.version == Version::default() && chunk.replicas.is_empty();
        let replicas = if is_new { self.emptiest(&SmallSet::new()) } else { chunk.replicas.clone() };
        let waiting: SmallSet<NodeId> = replicas.intersection(&self.alive).copied().collect();
        if waiting.is_empty() {
            return;
        }
        self.raised += 1;
        self.recent.touch(&handle);
        let keeps_version = cx.has(LEASE_KEEPS_VERSION)
            && chunk.version != Version::default()
            && waiting.len() >= self.config.copies;
        let version = if keeps_version { chunk.version } else { Version(self.process, self.raised) };
        self.chunk(handle).state = State::Raising { version, asked: 0, waiting, confirmed: SmallMap::new() };
        self.ask_for_version(handle, cx);
    }

    /// Whether a chunk has too few replicas, and there is a chunkserver for another one.
    fn lacks_replicas(&self, replicas: &SmallSet<NodeId>) -> bool {
        replicas.len() < self.config.copies && !self.alive.is_subset(replicas)
    }

    /// The chunkservers with the fewest replicas, as many as a chunk needs beside `others` (4.2).
    fn emptiest(&self, others: &SmallSet<NodeId>) -> SmallSet<NodeId> {
        let newest = self.chunks.iter().rev().take(BALANCED_CHUNKS);
        let load = |server: &NodeId| newest.clone().filter(|chunk| chunk.replicas.contains(server)).count();
        let mut servers: Vec<NodeId> = self.alive.difference(others).copied().collect();
        servers.sort_by_cached_key(load);
        servers.into_iter().take(self.config.copies.saturating_sub(others.len())).collect()
    }

    /// Asks the replicas that have not confirmed the new version. One that never does is left out.
    fn ask_for_version(&mut self, handle: Handle, cx: &mut Cx<'_>) {
        let retry = self.config.retry;
        let chunk = self.chunk(handle);
        let State::Raising { version, asked, waiting, confirmed } = &mut chunk.state else { return };
        *asked += 1;
        if *asked <= ASKED_FOR_VERSION {
            let is_new = chunk.version == Version::default();
            for server in waiting.iter() {
                cx.send(*server, Message::Raise { chunk: handle, version: *version, is_new });
            }
            return cx.set_timer(Timer::Raise(handle), retry);
        }
        warn!("{} did not confirm version {version} of chunk {handle}", names(&*waiting));
        // A silent replica may have stored this version anyway. So abandon it, and raise the version again.
        chunk.replicas = confirmed.keys().copied().collect();
        chunk.state = State::Idle;
        self.raise_version(handle, cx);
    }

    /// When all replicas have the new version, it goes into the log, and the chunk can be copied or changed.
    fn on_raised(&mut self, from: NodeId, handle: Handle, raised: Version, round: Round, cx: &mut Cx<'_>) {
        let Some(chunk) = self.chunks.get_mut(handle.0 as usize) else { return };
        let State::Raising { version, waiting, confirmed, .. } = &mut chunk.state else { return };
        if *version != raised {
            return;
        }
        waiting.remove(&from);
        confirmed.insert(from, round);
        if !waiting.is_empty() {
            return;
        }
        let confirmed = std::mem::take(confirmed);
        if cx.has(LEASE_KEEPS_VERSION) && chunk.version == raised {
            return self.grant_lease(handle, &confirmed, cx);
        }
        chunk.version = raised;
        chunk.replicas = confirmed.keys().copied().collect();
        let (replicas, was_repaired) = (chunk.replicas.clone(), chunk.was_repaired);
        // A chunkserver may have been declared dead since it confirmed. Restart its timer, so that it is
        // removed from the replicas again.
        for server in replicas.difference(&self.alive) {
            cx.set_timer(Timer::Dead(*server), self.config.server_timeout);
        }
        if !cx.has(LEASE_BEFORE_LOG) {
            self.log_version(handle, cx);
        }
        if !was_repaired && self.lacks_replicas(&replicas) {
            let to = self.emptiest(&replicas);
            for (to, from) in to.iter().zip(replicas.iter().cycle()) {
                info!("re-replicating version {raised} of chunk {handle} from {from} to {to}");
                cx.send(*to, Message::Copy { chunk: handle, version: raised, from: *from });
            }
            if !cx.has(WRITES_DURING_COPY) {
                self.chunk(handle).state = State::Copying { to };
                return cx.set_timer(Timer::Copy(handle), self.config.retry * ASKED_FOR_VERSION);
            }
        }
        self.grant_lease(handle, &confirmed, cx);
        if cx.has(LEASE_BEFORE_LOG) {
            self.log_version(handle, cx);
        }
    }

    fn log_version(&mut self, handle: Handle, cx: &mut Cx<'_>) {
        let Chunk { file, version, replicas, .. } = self.chunk(handle);
        let (file, version, replicas) = (file.clone(), *version, replicas.clone());
        self.log(Record::Version { chunk: handle, version }, cx);
        cx.probe(Probe::Version { chunk: handle, file, version, replicas });
    }

    /// Gives one of the replicas the lease. The others are its secondaries (3.1).
    fn grant_lease(&mut self, handle: Handle, confirmed: &SmallMap<NodeId, Round>, cx: &mut Cx<'_>) {
        let Some((primary, round)) = confirmed.iter().choose(cx.rng()) else { return };
        let replicas = confirmed.keys().copied().collect();
        let chunk = self.chunk(handle);
        chunk.state = State::Leased { primary: *primary, replicas };
        chunk.was_repaired = false;
        info!("granted the lease of chunk {handle} to {primary} in version {}", chunk.version);
        self.send_lease(handle, *round, cx);
        self.answer_waiting(handle, cx);
    }

    fn send_lease(&mut self, handle: Handle, round: Round, cx: &mut Cx<'_>) {
        let chunk = &self.chunks[handle.0 as usize];
        let State::Leased { primary, replicas } = &chunk.state else { return };
        let secondaries = replicas.iter().copied().filter(|replica| replica != primary).collect();
        cx.send(*primary, Message::Lead { chunk: handle, version: chunk.version, round, secondaries });
        cx.set_timer(Timer::Lease(handle), self.config.lease);
    }

    /// Extends a lease unless a replica is missing. In that case the lease runs out, so that the chunk can be
    /// repaired.
    fn on_extend(&mut self, from: NodeId, handle: Handle, version: Version, round: Round, cx: &mut Cx<'_>) {
        let Some(chunk) = self.chunks.get(handle.0 as usize).filter(|chunk| chunk.version == version) else {
            return;
        };
        let State::Leased { primary, replicas } = &chunk.state else { return };
        if *primary == from && replicas.is_subset(&chunk.replicas) && !self.lacks_replicas(replicas) {
            cx.probe(Probe::Extend {
                chunk: handle,
                replicas: replicas.intersection(&chunk.replicas).count(),
                needed: self.config.copies.min(self.alive.union(replicas).count()).max(replicas.len()),
            });
            self.send_lease(handle, round, cx);
        }
    }

    fn on_copied(&mut self, from: NodeId, handle: Handle, version: Version, cx: &mut Cx<'_>) {
        let Some(chunk) = self.chunks.get_mut(handle.0 as usize) else { return };
        let State::Copying { to } = &mut chunk.state else { return };
        if version == chunk.version && to.remove(&from) {
            chunk.replicas.insert(from);
            if to.is_empty() {
                self.end_copies(handle, cx);
            }
        }
    }

    /// Ends the copying of a chunk, whether or not it succeeded. Raising the version then separates complete
    /// replicas from the others.
    fn end_copies(&mut self, handle: Handle, cx: &mut Cx<'_>) {
        let chunk = self.chunk(handle);
        if matches!(chunk.state, State::Copying { .. }) {
            chunk.was_repaired = true;
            chunk.state = State::Idle;
            self.raise_version(handle, cx);
        }
    }

    /// Records the replicas of a chunkserver, and names those that have missed mutations (4.4, 4.5).
    fn on_heartbeat(&mut self, from: NodeId, reported: Vec<(Handle, Version)>, cx: &mut Cx<'_>) {
        let mut is_news = self.alive.insert(from);
        if is_news {
            info!("chunkserver {from} has registered");
        }
        cx.set_timer(Timer::Dead(from), self.config.server_timeout);
        let mut garbage = Vec::new();
        for (handle, version) in reported {
            let Some(chunk) = self.chunks.get_mut(handle.0 as usize) else { continue };
            // A version above the master's is fine: no lease was granted in it, so nothing was written.
            if version < chunk.version && !cx.has(STALE_REPLICA_COUNTS) {
                garbage.push((handle, chunk.version));
            } else if matches!(chunk.state, State::Idle | State::Leased { .. }) && chunk.replicas.insert(from)
            {
                is_news = true;
                self.recent.touch(&handle);
            }
        }
        if is_news && self.awaits_reports {
            cx.set_timer(Timer::Reports, 2 * self.config.heartbeat);
        }
        if !garbage.is_empty() {
            cx.send(from, Message::Collect { chunks: garbage });
        }
    }

    /// Gives more replicas to chunks that have too few (4.3).
    fn repair(&mut self, cx: &mut Cx<'_>) {
        let can_be_repaired = |(_, chunk): &(Handle, &Chunk)| {
            matches!(chunk.state, State::Idle)
                && !chunk.replicas.is_empty()
                && self.lacks_replicas(&chunk.replicas)
        };
        let found = (0..).map(Handle).zip(&self.chunks).filter(can_be_repaired).take(REPAIRED_AT_ONCE);
        let found: Vec<Handle> = found.map(|(handle, _)| handle).collect();
        // There may be more. They follow as soon as these are likely to be done.
        let pause =
            if found.len() == REPAIRED_AT_ONCE { self.config.retry } else { self.config.server_timeout };
        for handle in found {
            self.raise_version(handle, cx);
        }
        cx.set_timer(Timer::Repair, pause);
    }
}

impl Node<GfsProtocol> for Master {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.process += 1;
        self.log(Record::Start(self.process), cx);
        let versions = self.chunks.iter().map(|chunk| (chunk.version, 0));
        for probe in Probe::of_start((0..).map(Handle).zip(versions)) {
            cx.probe(probe);
        }
        cx.set_timer(Timer::Repair, self.config.server_timeout);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Locate { attempt, file, index, to_change } => {
                self.on_locate(from, attempt, &file, index, to_change, cx);
            }
            Message::Heartbeat { chunks } => self.on_heartbeat(from, chunks, cx),
            Message::Raised { chunk, version, round } => self.on_raised(from, chunk, version, round, cx),
            Message::Extend { chunk, version, round } => self.on_extend(from, chunk, version, round, cx),
            Message::Copied { chunk, version } => self.on_copied(from, chunk, version, cx),
            _ => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let versions = (0..).map(Handle).zip(self.chunks.iter().map(|chunk| chunk.version));
        let versions = versions.filter(|(_, version)| *version != Version::default()).collect();
        let chunks = (0..).map(Handle).zip(&self.chunks);
        let busy = chunks.filter(|(_, chunk)| !matches!(chunk.state, State::Idle)).map(|(handle, _)| handle);
        Some(Probe::Chunks { copies: self.config.copies, versions, busy: busy.collect() })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Reports => {
                info!("learned the locations of chunks from {}", names(&self.alive));
                self.awaits_reports = false;
            }
            Timer::Repair => self.repair(cx),
            Timer::Raise(handle) => self.ask_for_version(handle, cx),
            Timer::Copy(handle) => self.end_copies(handle, cx),
            Timer::Lease(handle) => self.chunk(handle).state = State::Idle,
            Timer::Dead(server) => {
                warn!("chunkserver {server} sends no heartbeats, and counts as dead");
                self.alive.remove(&server);
                self.chunks.iter_mut().for_each(|chunk| chunk.replicas.retain(|other| *other != server));
            }
            _ => {}
        }
    }

    fn describe(&self) -> Option<Value> {
        let chunk = |handle: &Handle| self.chunks.get(handle.0 as usize).map(Chunk::describe);
        Some(json!({
            "chunkservers": names(&self.alive),
            "awaits reports": self.awaits_reports,
            "files": self.files.len(),
            "chunks": self.chunks.len(),
            "recent chunks": self.recent.describe(chunk),
        }))
    }
}

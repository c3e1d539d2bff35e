//! A chunkserver: it keeps replicas of chunks, and orders the mutations of those for which it has the lease.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rand::RngExt;
use rashomon_core::{BootError, Node, NodeId, SmallMap, SmallSet};
use serde_json::{Value, json};
use tracing::info;

use super::bugs::{
    ACK_BEFORE_SECONDARIES, FRESH_REPLICA_COLLECTED, LATE_MUTATION_APPLIED, RECORD_AT_OWN_END,
};
use super::protocol::{
    Attempt, Blocks, Data, GfsProtocol, Handle, Message, OpId, Probe, Record, Round, Timer, Version,
};
use super::system::{Config, Cx};
use crate::recent::Recent;
use crate::servers::{Journal, next_report};

/// Maximum number of pushed pieces of data that wait for their write. Without a limit, data that is never
/// written would stay for ever.
const MAX_BUFFERED: usize = 256;

/// A chunkserver.
#[derive(Debug)]
pub(super) struct Chunkserver {
    config: Config,
    replicas: BTreeMap<Handle, Replica>,
    /// The versions of deleted replicas. A late message must not create one again, without the mutations that
    /// it had.
    deleted: BTreeMap<Handle, Version>,
    /// What clients have pushed, and no mutation has used. The oldest is first, and is dropped first (3.1).
    buffer: VecDeque<(Attempt, Data)>,
    /// The last replica that a heartbeat has named.
    reported: Option<Handle>,
    journal: Journal,
    recent: Recent<Handle>,
}

#[derive(Debug, Default)]
struct Replica {
    version: Version,
    blocks: Blocks,
    /// The number of the last mutation in this version.
    serial: u64,
    /// The rounds whose lease timers are still running. Only a grant for one of them is accepted.
    rounds: BTreeSet<Round>,
    lease: Option<Lease>,
}

/// What only a primary knows.
#[derive(Debug)]
struct Lease {
    round: Round,
    secondaries: Vec<NodeId>,
    /// The mutations that some secondaries have not confirmed, by serial number.
    pending: SmallMap<u64, Pending>,
    /// The number of the latest attempt of each operation. Earlier attempts are delayed messages, and are
    /// ignored.
    attempts: BTreeMap<OpId, u32>,
    /// Whether a client has written since the last request to extend the lease.
    is_used: bool,
}

#[derive(Debug)]
struct Pending {
    client: NodeId,
    attempt: Attempt,
    at: u32,
    waiting: SmallSet<NodeId>,
}

impl Pending {
    fn refuse(&self, cx: &mut Cx<'_>) {
        cx.send(self.client, Message::Refused { attempt: self.attempt, is_full: false });
    }
}

/// A mutation that the primary has ordered.
#[derive(Clone, Copy)]
struct Mutation {
    attempt: Attempt,
    serial: u64,
    at: u32,
    data: Data,
    is_record: bool,
}

impl Replica {
    fn apply(&mut self, serial: u64, at: u32, data: Data) {
        let (start, end) = (at as usize, (at + data.length) as usize);
        self.blocks.resize(end.max(self.blocks.len()), None);
        self.blocks[start..end].fill(Some(data.value));
        self.serial = serial;
    }

    fn describe(&self) -> String {
        let Replica { version, serial, blocks, .. } = self;
        let lease = self.lease.as_ref().map_or_else(String::new, |lease| {
            format!(", primary of {:?}, {} pending", lease.secondaries, lease.pending.len())
        });
        format!("version {version}, serial {serial}, length {}{lease}", blocks.len())
    }
}

impl Chunkserver {
    /// Rebuilds a chunkserver from its disk. It has no leases: those that it had may be over.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Result<Chunkserver, BootError> {
        let journal = Journal::new(records.len(), config.checkpoint_every);
        let mut replicas: BTreeMap<Handle, Replica> = BTreeMap::new();
        let mut deleted = BTreeMap::new();
        let mut recent = Recent::new();
        for record in records {
            if let Some(chunk) = record.chunk() {
                recent.touch(chunk);
            }
            match record {
                Record::Version { chunk, version } => {
                    let replica = replicas.entry(chunk).or_default();
                    (replica.version, replica.serial) = (version, 0);
                }
                Record::Apply { chunk, serial, at, data } => {
                    replicas.entry(chunk).or_default().apply(serial, at, data);
                }
                Record::Replica { chunk, version, serial, blocks } => {
                    replicas.insert(chunk, Replica { version, blocks, serial, ..Replica::default() });
                }
                Record::Delete { chunk, version } => {
                    replicas.remove(&chunk);
                    deleted.insert(chunk, version);
                }
                Record::Start(_) | Record::Create { .. } => {
                    return Err(BootError("a chunkserver's disk has a record of the master".to_owned()));
                }
            }
        }
        Ok(Chunkserver {
            config,
            replicas,
            deleted,
            buffer: VecDeque::new(),
            reported: None,
            journal,
            recent,
        })
    }

    /// Persists a change that was already made to the replicas in memory.
    fn log(&mut self, record: Record, cx: &mut Cx<'_>) {
        if let Some(chunk) = record.chunk() {
            self.recent.touch(chunk);
        }
        let whole = |(chunk, replica): (&Handle, &Replica)| {
            let Replica { version, serial, blocks, .. } = replica;
            Record::Replica { chunk: *chunk, version: *version, serial: *serial, blocks: blocks.clone() }
        };
        let deleted =
            self.deleted.iter().map(|(chunk, version)| Record::Delete { chunk: *chunk, version: *version });
        self.journal.log(record, || deleted.chain(self.replicas.iter().map(whole)).collect(), cx);
    }

    fn is_deleted(&self, chunk: Handle, version: Version) -> bool {
        self.deleted.get(&chunk).is_some_and(|deleted| version <= *deleted)
    }

    /// The replica, if it has this version.
    fn replica(&mut self, chunk: Handle, version: Version) -> Option<&mut Replica> {
        self.replicas.get_mut(&chunk).filter(|replica| replica.version == version)
    }

    fn heartbeat(&mut self, cx: &mut Cx<'_>) {
        for chunks in next_report(&self.replicas, &mut self.reported, |replica| replica.version) {
            cx.send(self.config.master, Message::Heartbeat { chunks });
        }
        cx.set_timer(Timer::Heartbeat, self.config.heartbeat);
    }

    /// Starts the timer for a lease that the master may grant. The master starts its own timer later, so the
    /// lease ends at the primary before it ends at the master.
    fn begin_round(&mut self, chunk: Handle, cx: &mut Cx<'_>) -> Round {
        let round = Round(cx.rng().random());
        if let Some(replica) = self.replicas.get_mut(&chunk) {
            replica.rounds.insert(round);
        }
        // End the lease a tenth early, because clocks do not run at the same rate.
        cx.set_timer(Timer::LeaseOver(chunk, round), self.config.lease * 9 / 10);
        round
    }

    /// Gives a replica a new version, which ends any lease of the previous version.
    fn on_raise(&mut self, chunk: Handle, version: Version, is_new: bool, cx: &mut Cx<'_>) {
        if is_new && !self.is_deleted(chunk, version) {
            self.replicas.entry(chunk).or_default();
        }
        let Some(replica) = self.replicas.get_mut(&chunk).filter(|replica| replica.version <= version) else {
            return;
        };
        if replica.version < version {
            let (from, blocks) = (replica.version, std::mem::take(&mut replica.blocks));
            *replica = Replica { version, blocks, ..Replica::default() };
            self.log(Record::Version { chunk, version }, cx);
            cx.probe(Probe::Replica { chunk, version, from });
        }
        let round = self.begin_round(chunk, cx);
        cx.send(self.config.master, Message::Raised { chunk, version, round });
    }

    fn on_lead(
        &mut self,
        chunk: Handle,
        version: Version,
        round: Round,
        secondaries: Vec<NodeId>,
        cx: &mut Cx<'_>,
    ) {
        let extend = self.config.lease / 3;
        let Some(replica) = self.replica(chunk, version).filter(|replica| replica.rounds.contains(&round))
        else {
            return;
        };
        if let Some(lease) = &mut replica.lease {
            lease.round = round;
        } else {
            let (pending, attempts) = (SmallMap::new(), BTreeMap::new());
            // A client waits for each new lease. With more than the paper's three replicas, its data may
            // still be in the pipeline when the first extension is due.
            let is_used = secondaries.len() > 2;
            replica.lease = Some(Lease { round, secondaries, pending, attempts, is_used });
            cx.probe(Probe::Primary { chunk, version });
        }
        cx.set_timer(Timer::Extend(chunk), extend);
    }

    /// Asks for more time while clients write (3.1).
    fn extend(&mut self, chunk: Handle, cx: &mut Cx<'_>) {
        let Some(replica) = self.replicas.get_mut(&chunk) else { return };
        let version = replica.version;
        if replica.lease.as_mut().is_some_and(|lease| std::mem::take(&mut lease.is_used)) {
            let round = self.begin_round(chunk, cx);
            cx.send(self.config.master, Message::Extend { chunk, version, round });
        }
    }

    /// Keeps data for a later mutation, and passes it on. The last replica answers the client (3.2).
    fn on_push(
        &mut self,
        attempt: Attempt,
        data: Data,
        client: NodeId,
        mut pipeline: Vec<NodeId>,
        cx: &mut Cx<'_>,
    ) {
        if self.buffer.len() == cx.limit(MAX_BUFFERED, 8) {
            self.buffer.pop_front();
        }
        self.buffer.push_back((attempt, data));
        match pipeline.pop() {
            Some(next) => cx.send(next, Message::Push { attempt, data, client, pipeline }),
            None => cx.send(client, Message::Pushed { attempt }),
        }
    }

    fn buffered(&self, attempt: Attempt) -> Option<Data> {
        self.buffer.iter().rfind(|(other, _)| *other == attempt).map(|(_, data)| *data)
    }

    /// Applies a mutation to the own replica.
    fn apply(&mut self, chunk: Handle, mutation: Mutation, cx: &mut Cx<'_>) {
        let Some(replica) = self.replicas.get_mut(&chunk) else { return };
        let Mutation { attempt, serial, at, data, is_record } = mutation;
        replica.apply(serial, at, data);
        let version = replica.version;
        self.log(Record::Apply { chunk, serial, at, data }, cx);
        cx.probe(Probe::Apply { chunk, version, serial, attempt, at, is_record });
    }

    /// Primary: gives the mutation the next serial number, and sends it to the secondaries.
    fn on_write(
        &mut self,
        client: NodeId,
        attempt: Attempt,
        chunk: Handle,
        version: Version,
        at: Option<u32>,
        cx: &mut Cx<'_>,
    ) {
        let chunk_size = self.config.chunk_size;
        let refused = |is_full| Message::Refused { attempt, is_full };
        let data = self.buffered(attempt);
        let Some(replica) = self.replica(chunk, version) else { return cx.send(client, refused(false)) };
        let (Some(lease), Some(data)) = (&mut replica.lease, data) else {
            return cx.send(client, refused(false));
        };
        let latest = lease.attempts.entry(attempt.op).or_default();
        if *latest >= attempt.number {
            return;
        }
        *latest = attempt.number;
        lease.is_used = true;
        let (is_record, at) = (at.is_none(), at.unwrap_or(replica.blocks.len() as u32));
        if at + data.length > chunk_size {
            return cx.send(client, refused(true));
        }
        let serial = replica.serial + 1;
        let secondaries = lease.secondaries.clone();
        let waiting = secondaries.iter().copied().collect();
        lease.pending.insert(serial, Pending { client, attempt, at, waiting });
        self.buffer.retain(|(other, _)| *other != attempt);
        self.apply(chunk, Mutation { attempt, serial, at, data, is_record }, cx);
        for secondary in secondaries {
            cx.send(secondary, Message::Apply { attempt, chunk, version, serial, at, is_record });
        }
        self.acknowledge(chunk, version, serial, cx);
    }

    /// Secondary: applies a mutation in the order of the primary. A gap in the serial numbers means that this
    /// replica missed a mutation, which is then never acknowledged to its client.
    fn on_apply(
        &mut self,
        primary: NodeId,
        chunk: Handle,
        version: Version,
        mut mutation: Mutation,
        cx: &mut Cx<'_>,
    ) {
        let Some(replica) = self.replicas.get_mut(&chunk) else { return };
        let is_current = replica.version == version || cx.has(LATE_MUTATION_APPLIED);
        if !is_current || mutation.serial <= replica.serial {
            return cx.send(primary, Message::Failed { chunk, version, serial: mutation.serial });
        }
        if mutation.is_record && cx.has(RECORD_AT_OWN_END) {
            mutation.at = replica.blocks.len() as u32;
        }
        self.buffer.retain(|(other, _)| *other != mutation.attempt);
        self.apply(chunk, mutation, cx);
        cx.send(primary, Message::Applied { chunk, version, serial: mutation.serial });
    }

    fn on_applied(&mut self, from: NodeId, chunk: Handle, version: Version, serial: u64, cx: &mut Cx<'_>) {
        let lease = self.replica(chunk, version).and_then(|replica| replica.lease.as_mut());
        if let Some(pending) = lease.and_then(|lease| lease.pending.get_mut(&serial)) {
            pending.waiting.remove(&from);
            self.acknowledge(chunk, version, serial, cx);
        }
    }

    /// Primary: reports the error of a secondary to the client (3.1), unless a copy of the message was
    /// applied there.
    fn on_failed(&mut self, from: NodeId, chunk: Handle, version: Version, serial: u64, cx: &mut Cx<'_>) {
        let lease = self.replica(chunk, version).and_then(|replica| replica.lease.as_ref());
        let pending = lease.and_then(|lease| lease.pending.get(&serial));
        if let Some(pending) = pending.filter(|pending| pending.waiting.contains(&from)) {
            pending.refuse(cx);
        }
    }

    /// Primary: answers the client when every replica has the mutation.
    fn acknowledge(&mut self, chunk: Handle, version: Version, serial: u64, cx: &mut Cx<'_>) {
        let Some(lease) = self.replica(chunk, version).and_then(|replica| replica.lease.as_mut()) else {
            return;
        };
        let is_done = |pending: &Pending| pending.waiting.is_empty() || cx.has(ACK_BEFORE_SECONDARIES);
        if !lease.pending.get(&serial).is_some_and(is_done) {
            return;
        }
        let Some(Pending { client, attempt, at, .. }) = lease.pending.remove(&serial) else { return };
        let secondaries = lease.secondaries.clone();
        cx.probe(Probe::Acknowledge { chunk, version, serial, secondaries });
        cx.send(client, Message::Written { attempt, at });
    }

    /// Replaces an older replica by a copy, or adds it.
    fn on_contents(&mut self, chunk: Handle, version: Version, blocks: Blocks, cx: &mut Cx<'_>) {
        if self.is_deleted(chunk, version) {
            return;
        }
        let replica = self.replicas.entry(chunk).or_default();
        if replica.version < version {
            *replica = Replica { version, blocks: blocks.clone(), ..Replica::default() };
            self.log(Record::Replica { chunk, version, serial: 0, blocks }, cx);
            info!("stored a copy of chunk {chunk} in version {version}");
            cx.probe(Probe::Replica { chunk, version, from: version });
            cx.send(self.config.master, Message::Copied { chunk, version });
        }
    }

    /// Deletes stale replicas. One that has got a new version since its report is kept.
    fn on_collect(&mut self, garbage: Vec<(Handle, Version)>, cx: &mut Cx<'_>) {
        for (chunk, latest) in garbage {
            let version = self.replicas.get(&chunk).map(|replica| replica.version);
            if let Some(version) =
                version.filter(|version| *version < latest || cx.has(FRESH_REPLICA_COLLECTED))
            {
                self.replicas.remove(&chunk);
                self.deleted.insert(chunk, version);
                self.log(Record::Delete { chunk, version }, cx);
                info!("deleted version {version} of chunk {chunk} as garbage; the master has {latest}");
                cx.probe(Probe::Collect { chunk, version, latest });
            }
        }
    }
}

impl Node<GfsProtocol> for Chunkserver {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let deleted = self.deleted.iter().map(|(chunk, version)| (*chunk, (*version, u64::MAX)));
        let kept = self.replicas.iter().map(|(chunk, replica)| (*chunk, (replica.version, replica.serial)));
        for probe in Probe::of_start(deleted.chain(kept)) {
            cx.probe(probe);
        }
        self.heartbeat(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Raise { chunk, version, is_new } => self.on_raise(chunk, version, is_new, cx),
            Message::Lead { chunk, version, round, secondaries } => {
                self.on_lead(chunk, version, round, secondaries, cx);
            }
            Message::Push { attempt, data, client, pipeline } => {
                self.on_push(attempt, data, client, pipeline, cx);
            }
            Message::Write { attempt, chunk, version, at } => {
                self.on_write(from, attempt, chunk, version, at, cx);
            }
            Message::Apply { attempt, chunk, version, serial, at, is_record } => {
                if let Some(data) = self.buffered(attempt) {
                    let mutation = Mutation { attempt, serial, at, data, is_record };
                    self.on_apply(from, chunk, version, mutation, cx);
                } else {
                    cx.send(from, Message::Failed { chunk, version, serial });
                }
            }
            Message::Failed { chunk, version, serial } => self.on_failed(from, chunk, version, serial, cx),
            Message::Applied { chunk, version, serial } => self.on_applied(from, chunk, version, serial, cx),
            Message::Read { attempt, chunk, version } => {
                let replica = self.replicas.get(&chunk).filter(|replica| replica.version >= version);
                let answer = match replica {
                    Some(replica) => Message::Blocks { attempt, chunk, blocks: replica.blocks.clone() },
                    None => Message::Refused { attempt, is_full: false },
                };
                cx.send(from, answer);
            }
            Message::Copy { chunk, version, from } => cx.send(from, Message::Fetch { chunk, version }),
            Message::Fetch { chunk, version } => {
                if let Some(replica) = self.replica(chunk, version) {
                    let blocks = replica.blocks.clone();
                    cx.send(from, Message::Contents { chunk, version, blocks });
                }
            }
            Message::Contents { chunk, version, blocks } => self.on_contents(chunk, version, blocks, cx),
            Message::Collect { chunks } => self.on_collect(chunks, cx),
            _ => {}
        }
    }

    fn status(&self) -> Option<Probe> {
        let versions = self.replicas.iter().map(|(chunk, replica)| (*chunk, replica.version)).collect();
        let leased =
            self.replicas.iter().filter_map(|(chunk, replica)| replica.lease.as_ref().map(|_| *chunk));
        Some(Probe::Replicas { versions, leased: leased.collect() })
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Heartbeat => self.heartbeat(cx),
            Timer::Extend(chunk) => self.extend(chunk, cx),
            Timer::LeaseOver(chunk, round) => {
                let Some(replica) = self.replicas.get_mut(&chunk) else { return };
                replica.rounds.remove(&round);
                if let Some(lease) = replica.lease.take_if(|lease| lease.round == round) {
                    info!("the lease of chunk {chunk} in version {} has expired", replica.version);
                    for pending in lease.pending.values() {
                        pending.refuse(cx);
                    }
                    // A delayed grant must not revive the lease, because the primary has forgotten which
                    // attempts it executed.
                    replica.rounds.clear();
                }
            }
            _ => {}
        }
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "chunks": self.replicas.len(),
            "recent chunks": self.recent.describe(|chunk| self.replicas.get(chunk).map(Replica::describe)),
            "buffered data": self.buffer.len(),
        }))
    }
}

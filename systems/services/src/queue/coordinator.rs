//! The coordinator: the consumer group, the offsets that consumers committed, and the names of producers.
//!
//! All this state is computed from the committed records of one partition, whose leader is the coordinator.
//! The coordinator appends a client's request, and answers when the record is committed. So the outcome
//! depends only on the earlier records in the log, and is the same whichever broker leads.

use std::collections::BTreeMap;

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_kit::SharedMap;
use rashomon_kit::kv::{Digest, Hasher};
use serde::{Deserialize, Serialize};

use super::bugs::REBALANCE_DELIVERS_TWICE;
use super::log::Log;
use super::protocol::{Entry, Generation, Offset, Payload, Probe, ProducerId, Reply};
use super::system::Cx;

/// The outcome of a request.
pub(super) type Outcome = Result<Reply, Refusal>;

/// Why a record has no reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Refusal {
    /// It comes from a member of an old generation. It has no effect, and the member must subscribe again.
    IllegalGeneration,
    /// No client waits for it.
    Misplaced,
}

impl From<Refusal> for RpcError {
    fn from(refusal: Refusal) -> RpcError {
        match refusal {
            Refusal::IllegalGeneration => RpcError::new(ErrorCode::PreconditionFailed, "illegal generation"),
            Refusal::Misplaced => RpcError::new(ErrorCode::Crash, "not a request to the coordinator"),
        }
    }
}

/// The state after some records of the coordinator's log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Coordinator {
    /// How many partitions the group shares.
    partitions: u16,
    /// The next record to apply.
    pub(super) applied: Offset,
    pub(super) generation: Generation,
    /// The client processes in the group, in the order in which they joined.
    members: Vec<u64>,
    /// The last offset that was processed, by key.
    pub(super) offsets: SharedMap<String, u64>,
    /// The epoch of the latest process that uses each producer's name.
    pub(super) producers: BTreeMap<String, u64>,
    /// The offset and the outcome of each client's last record. A client repeats only its last request.
    outcomes: SharedMap<ProducerId, (Offset, Outcome)>,
}

impl Coordinator {
    pub(super) fn new(partitions: u16) -> Coordinator {
        Coordinator { partitions, ..Coordinator::default() }
    }

    /// The client processes in the group.
    pub(super) fn members(&self) -> &[u64] {
        &self.members
    }

    /// The digest of the state.
    pub(super) fn digest(&self) -> Digest {
        let Coordinator { generation, members, offsets, producers, .. } = self;
        let hasher = members.iter().fold(Hasher::new("coordinator"), |hasher, member| hasher.number(*member));
        let hasher = hasher.number(generation.0).number(offsets.len() as u64);
        let numbers = offsets.iter().chain(producers);
        numbers.fold(hasher, |hasher, (name, number)| hasher.text(name).number(*number)).finish()
    }

    /// Whether the client is a member in this generation, which is the latest.
    pub(super) fn is_member(&self, session: u64, generation: Generation) -> bool {
        generation == self.generation && self.members.contains(&session)
    }

    /// What was committed for these keys.
    pub(super) fn committed(&self, keys: Vec<String>) -> BTreeMap<String, u64> {
        keys.into_iter().filter_map(|key| Some((key.clone(), *self.offsets.get(&key)?))).collect()
    }

    /// Applies the records before `high_watermark`. Returns the outcome of each, with its offset.
    pub(super) fn apply_committed(
        &mut self,
        log: &Log,
        high_watermark: Offset,
        cx: &mut Cx<'_>,
    ) -> Vec<(Offset, Outcome)> {
        let committed = log.range(self.applied, high_watermark);
        let mut outcomes = Vec::new();
        for (offset, entry) in committed {
            let outcome = self.apply(offset, entry, cx);
            if let Some(origin) = &entry.origin {
                self.outcomes.insert(origin.producer.clone(), (offset, outcome.clone()));
            }
            outcomes.push((offset, outcome));
        }
        outcomes
    }

    /// The outcome of a record that is applied already, for a client that repeats its request.
    pub(super) fn outcome(&self, log: &Log, offset: Offset) -> Outcome {
        let origin = log.range(offset, Offset(offset.0 + 1)).find_map(|(_, entry)| entry.origin.as_ref());
        match origin.and_then(|origin| self.outcomes.get(&origin.producer)) {
            Some((last, outcome)) if *last == offset => outcome.clone(),
            _ => Err(Refusal::Misplaced),
        }
    }

    fn apply(&mut self, offset: Offset, entry: &Entry, cx: &mut Cx<'_>) -> Outcome {
        self.applied = Offset(offset.0 + 1);
        let client = entry.origin.as_ref().map(|origin| &origin.producer);
        match &entry.payload {
            Payload::Commit { generation, offsets } => self.commit(offset, client, *generation, offsets, cx),
            Payload::Join => {
                let Some(ProducerId::Session(member)) = client else { return Err(Refusal::Misplaced) };
                if !self.members.contains(member) {
                    self.members.push(*member);
                    self.rebalance(offset, cx);
                }
                Ok(Reply::SubscribeOk { generation: self.generation, offsets: self.assignment(*member) })
            }
            Payload::Leave(member) => {
                let before = self.members.len();
                self.members.retain(|other| other != member);
                if self.members.len() < before {
                    self.rebalance(offset, cx);
                }
                Err(Refusal::Misplaced)
            }
            Payload::InitProducer(name) => {
                let epoch = self.producers.entry(name.clone()).or_default();
                *epoch += 1;
                Ok(Reply::InitProducerOk { epoch: *epoch })
            }
            Payload::Message { .. } => Err(Refusal::Misplaced),
        }
    }

    /// Begins a generation. Its members learn about it when the next request of their old one is refused.
    fn rebalance(&mut self, at: Offset, cx: &mut Cx<'_>) {
        self.generation = Generation(self.generation.0 + 1);
        cx.probe(Probe::Group { at, generation: self.generation, members: self.members.len() });
    }

    /// The partitions of a member, each with the next offset to process. Partitions are assigned round-robin.
    fn assignment(&self, member: u64) -> BTreeMap<String, u64> {
        let turns = self.members.iter().cycle();
        let mine = (0..self.partitions).zip(turns).filter(|(_, owner)| **owner == member);
        let next = |key: &String| self.offsets.get(key).map_or(0, |offset| offset.saturating_add(1));
        mine.map(|(partition, _)| partition.to_string()).map(|key| (key.clone(), next(&key))).collect()
    }

    /// Accepts offsets from a member only in the present generation: what it processed in an earlier one may
    /// have gone to another member since.
    fn commit(
        &mut self,
        at: Offset,
        client: Option<&ProducerId>,
        generation: Option<Generation>,
        offsets: &BTreeMap<String, u64>,
        cx: &mut Cx<'_>,
    ) -> Outcome {
        if let Some(generation) = generation {
            let is_member =
                matches!(client, Some(ProducerId::Session(session)) if self.is_member(*session, generation));
            if !is_member && !cx.has(REBALANCE_DELIVERS_TWICE) {
                return Err(Refusal::IllegalGeneration);
            }
            cx.probe(Probe::Group { at, generation, members: self.members.len() });
        }
        cx.probe(Probe::Offsets { at, offsets: offsets.clone() });
        for (key, offset) in offsets {
            self.offsets.insert(key.clone(), *offset);
        }
        Ok(Reply::CommitOffsetsOk)
    }
}

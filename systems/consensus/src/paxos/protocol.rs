//! What the nodes of multi-Paxos exchange, and what a node has on disk. Requests and replies are those of the
//! store.

use std::fmt;
use std::ops::RangeInclusive;

use rashomon_core::{NodeId, Protocol};
use rashomon_kit::kv::{Chunk, Fingerprint, Proposal, Reply, Request, SnapshotChunk};
use rashomon_kit::{debug_as_display, display_inner};
use serde::{Deserialize, Serialize};

/// The message, timer and record types of multi-Paxos.
#[derive(Clone, Copy, Debug)]
pub struct PaxosProtocol;

impl Protocol for PaxosProtocol {
    type Message = Message;
    type Timer = Timer;
    type Record = Record;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// A proposal number: a round, and the node that began it, so that no two nodes ever use the same (2.2).
/// Written `3.n1`.
///
/// The default is below every ballot that a node begins.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Ballot {
    /// The round, from 1.
    pub round: u64,
    /// The node that began the ballot.
    pub node: NodeId,
}

impl Default for Ballot {
    fn default() -> Ballot {
        Ballot { round: 0, node: NodeId(0) }
    }
}

impl Ballot {
    /// The ballot as one number, in the same order: the round, and three digits for the node.
    pub fn number(self) -> u64 {
        self.round.saturating_mul(1000).saturating_add(u64::from(self.node.0))
    }

    /// This ballot, unless it is the default, which no node begins.
    pub(crate) fn begun(self) -> Option<Ballot> {
        (self.round > 0).then_some(self)
    }
}

impl fmt::Display for Ballot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round, self.node)
    }
}

impl From<Ballot> for String {
    fn from(ballot: Ballot) -> String {
        ballot.to_string()
    }
}

impl TryFrom<String> for Ballot {
    type Error = String;

    fn try_from(text: String) -> Result<Ballot, String> {
        let parsed = text.split_once(".n").and_then(|(round, node)| {
            Some(Ballot { round: round.parse().ok()?, node: NodeId(node.parse().ok()?) })
        });
        parsed.ok_or_else(|| format!("`{text}` is not a ballot such as `3.n1`"))
    }
}

/// A position in the log, from 1; 0 is before the first. Each slot is an instance of the consensus algorithm
/// (3).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Slot(pub u64);

impl Slot {
    /// The next slot.
    #[must_use]
    pub fn next(self) -> Slot {
        self.plus(1)
    }

    /// The slot this many positions later.
    #[must_use]
    pub fn plus(self, slots: usize) -> Slot {
        Slot(self.0.saturating_add(slots as u64))
    }
}

display_inner!(Slot);
debug_as_display!(Ballot, Slot, Value);

/// What happens when a slot is applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operation {
    /// Nothing. A new leader fills gaps with it (3).
    Noop,
    /// A read. The value does not contain the query, because only the leader that proposed it needs to
    /// answer.
    Read,
    /// A client's command runs.
    Run(Proposal),
}

/// What is proposed and chosen for a slot.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Value {
    /// The ballot in which it was first proposed. A ballot proposes one value for a slot, so ballot and slot
    /// identify the value. A leader uses this to recognise its own proposals when they are applied.
    pub origin: Ballot,
    /// Its content.
    #[serde(rename = "do")]
    pub operation: Operation,
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of {}", self.operation, self.origin)
    }
}

/// A value that an acceptor accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The slot.
    pub slot: Slot,
    /// The ballot in which it was accepted.
    pub ballot: Ballot,
    /// The value.
    pub value: Value,
}

/// A message. It may be lost, delayed or repeated, so every handler is idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Message {
    /// Phase 1a: asks for a promise to accept nothing below this ballot, and for the votes from a slot on
    /// (2.2). It is for all slots at once (3).
    Prepare { ballot: Ballot, from: Slot },
    /// Phase 1b: the promise is made, and on disk. The report is about the slots that the request asked for.
    Promise { ballot: Ballot, from: Slot, report: Report },
    /// Phase 2a: asks to accept these values (2.2). The first one is for the slot `first`.
    Accept { ballot: Ballot, first: Slot, values: Vec<Value> },
    /// Phase 2b, to every learner: the sender has accepted and persisted `count` values, from the slot
    /// `first` on (2.3). A ballot has only one value for each slot, so the message need not contain the
    /// values.
    Accepted { ballot: Ballot, first: Slot, count: usize },
    /// An acceptor refused a ballot, because it has promised another. The paper recommends this as an
    /// optimisation (2.2).
    Preempted { promised: Ballot },
    /// A proposer still receives parts of long promises, so no other node should begin a ballot (2.4).
    Collecting { ballot: Ballot },
    /// A leader is active, so that no other node tries to lead (2.4). It knows that all slots up to `chosen`
    /// are chosen.
    Heartbeat { ballot: Ballot, chosen: Slot },
    /// Answers a heartbeat, so that a leader that is cut off can notice.
    Following { ballot: Ballot },
    /// A learner asks what was chosen from a slot on (2.3).
    Learn { from: Slot },
    /// What was chosen from the slot `first` on. The sender knows the log up to `end`.
    Chosen { first: Slot, values: Vec<Value>, end: Slot },
    /// A learner asks for a chunk of the snapshot up to the slot `at`.
    Fetch { at: Slot, offset: usize },
    /// A chunk of a snapshot. It answers [`Message::Fetch`], or [`Message::Learn`] if the slots are
    /// discarded.
    State(SnapshotChunk<Slot>),
}

/// What an acceptor has accepted from a slot on, as much as fits into one message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The acceptor has discarded its votes up to here. Values are chosen for all these slots.
    pub base: Slot,
    /// Its votes, in the order of slots.
    pub votes: Vec<Vote>,
    /// If more votes follow, the slot from which the proposer must request the next part.
    pub next: Option<Slot>,
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// No leader was active for a whole election timeout: begin a ballot (2.4).
    Election,
    /// A leader sends heartbeats, and every proposer repeats what was not answered.
    Heartbeat,
    /// A leader checks that a quorum still answers.
    Quorum,
}

/// A record of a node's log on disk. All but the snapshot belong to the acceptor: safety depends only on what
/// acceptors remember (2.5).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Record {
    /// The acceptor promises a ballot.
    Promise { ballot: Ballot },
    /// The acceptor accepts values, which is also a promise. The first one is for the slot `first`.
    Accept { ballot: Ballot, first: Slot, values: Vec<Value> },
    /// A snapshot up to this slot begins; its chunks follow.
    Snapshot(Slot),
    /// The next chunk of the snapshot.
    Chunk(Chunk),
    /// The votes up to this slot are discarded.
    Base(Slot),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "`origin` is the ballot of origin of a value")]
pub enum Probe {
    /// A node starts. Its acceptor has discarded its votes up to `base`, and has later ones in these slots
    /// and ballots.
    Boot { promised: Ballot, base: Slot, votes: Vec<(RangeInclusive<Slot>, Ballot)>, applied: Slot },
    /// The status of a node: its state, a slot for which it still proposes a value or owes an answer, the
    /// ballot that it has promised, and whether it leads in that ballot.
    Status { applied: Slot, state: Fingerprint, pending: Option<Slot>, promised: Ballot, leads: bool },
    /// A proposer begins a ballot.
    Prepare { ballot: Ballot },
    /// An acceptor promises a ballot.
    Promise { ballot: Ballot },
    /// A proposer has the promises of this quorum, and leads.
    Leader { ballot: Ballot, promised: Vec<NodeId> },
    /// A leader proposes a value: the one that was accepted in the ballot `adopted`, or else a new one.
    Propose { slot: Slot, ballot: Ballot, origin: Ballot, value: Value, adopted: Option<Ballot> },
    /// An acceptor accepts a value.
    Accept { slot: Slot, ballot: Ballot, value: Value },
    /// A learner counts a quorum that accepted a value in this ballot.
    Chosen { slot: Slot, ballot: Ballot, origin: Ballot, value: Value, accepted: Vec<NodeId> },
    /// A learner gets a chosen value from another.
    Learn { slot: Slot, origin: Ballot, value: Value },
    /// A node applies a slot, and has this state afterwards.
    Apply { slot: Slot, state: Fingerprint },
    /// A node takes a snapshot up to this slot.
    Snapshot { slot: Slot },
    /// A node continues from a snapshot, after a start or from another node.
    Restore { slot: Slot, state: Fingerprint },
}

/// Maximum number of bytes of JSON that the values of one message or record have. With the rest of the
/// message and its frame, they stay below 8 KiB.
const BATCH_BYTES: usize = 6 << 10;

impl Value {
    /// An upper bound of the value's length as JSON. The bound is tight for long keys: an overestimate would
    /// split promises into more parts, and each part costs a round trip.
    fn bytes(&self) -> usize {
        match &self.operation {
            Operation::Noop | Operation::Read => 96,
            Operation::Run(Proposal { command, .. }) => 256 + rashomon_kit::kv::escaped_length(command.key()),
        }
    }
}

impl Vote {
    fn bytes(&self) -> usize {
        128 + self.value.bytes()
    }
}

/// The first items that fit into one message; at least one, if there is one.
fn batch<T>(items: impl Iterator<Item = T>, bytes: impl Fn(&T) -> usize) -> Vec<T> {
    let mut filled = 0;
    let fits = |item: &T| {
        let fits = filled == 0 || filled + bytes(item) <= BATCH_BYTES;
        filled += bytes(item);
        fits
    };
    items.take_while(fits).collect()
}

/// The first of these votes, as many as fit into one message.
pub(super) fn batch_of_votes<'a>(votes: impl Iterator<Item = &'a Vote>) -> Vec<Vote> {
    batch(votes, |vote| vote.bytes()).into_iter().cloned().collect()
}

/// The values of consecutive slots from `first` on, as many as fit into one message.
pub(super) fn batch_of_values<'a>(first: Slot, slots: impl Iterator<Item = (Slot, &'a Value)>) -> Vec<Value> {
    let consecutive = slots.zip(first.0..).take_while(|((slot, _), expected)| slot.0 == *expected);
    batch(consecutive.map(|((_, value), _)| value), |value| value.bytes()).into_iter().cloned().collect()
}

/// Values in ascending slots, split into batches of consecutive slots. Each comes with its first slot.
pub(super) fn batches<'a>(slots: impl Iterator<Item = (Slot, &'a Value)> + Clone) -> Vec<(Slot, Vec<Value>)> {
    let mut batches = Vec::new();
    let mut rest = slots.peekable();
    while let Some(&(first, _)) = rest.peek() {
        let values = batch_of_values(first, rest.clone());
        rest.nth(values.len() - 1);
        batches.push((first, values));
    }
    batches
}

#[cfg(test)]
mod tests {
    use rashomon_core::rpc::RequestId;
    use rashomon_kit::kv::{Command, LONGEST_KEY};

    use super::*;

    fn largest(key: &str) -> Value {
        let command = Command::Cas { key: key.to_owned(), from: Some(i64::MIN), to: i64::MIN };
        let id = Some(RequestId { session: u64::MAX, sequence: u64::MAX });
        let origin = Ballot { round: u64::MAX, node: NodeId(u16::MAX) };
        Value { origin, operation: Operation::Run(Proposal { id, command }) }
    }

    #[test]
    fn a_ballot_is_text_in_json() {
        for ballot in [Ballot::default(), Ballot { round: 3, node: NodeId(12) }] {
            let text = serde_json::to_string(&ballot).unwrap();
            assert_eq!(text, format!("\"{ballot}\""));
            assert_eq!(serde_json::from_str::<Ballot>(&text).unwrap(), ballot);
        }
        assert!(serde_json::from_str::<Ballot>("\"3.1\"").unwrap_err().to_string().contains("`3.n1`"));
    }

    #[test]
    fn the_json_of_a_value_is_not_longer_than_its_bound() {
        let length = |value: &Value| serde_json::to_string(value).unwrap().len() + 1;
        let full = largest(&"\u{1}".repeat(LONGEST_KEY / 6));
        let mixed = largest(&"é\"\\x".repeat(50));
        assert!(largest(&"x".repeat(LONGEST_KEY)).bytes() <= 2 * LONGEST_KEY);
        for value in [&full, &mixed, &largest("x"), &Value { operation: Operation::Read, ..full.clone() }] {
            assert!(length(value) <= value.bytes(), "{} {}", length(value), value.bytes());
            let vote = Vote { slot: Slot(u64::MAX), ballot: value.origin, value: value.clone() };
            assert!(serde_json::to_string(&vote).unwrap().len() < vote.bytes());
        }
    }

    #[test]
    fn batches_are_consecutive_and_fit_into_messages() {
        let value = largest("x");
        let slots: Vec<u64> = (1..=100).chain(103..=104).collect();
        let batches = batches(slots.iter().map(|slot| (Slot(*slot), &value)));
        let slots_of = |(first, values): &(Slot, Vec<Value>)| first.0..first.0 + values.len() as u64;
        assert_eq!(batches.iter().flat_map(slots_of).collect::<Vec<_>>(), slots);
        for (_, values) in &batches {
            assert!(serde_json::to_string(values).unwrap().len() <= BATCH_BYTES);
        }
        assert!(batches.len() > 3 && batches.len() < 10, "{}", batches.len());
    }
}

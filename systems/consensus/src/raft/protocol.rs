//! What the nodes of Raft and their clients exchange, and what a node has on disk.

use std::fmt;
use std::marker::PhantomData;

use rashomon_core::{Map, MembershipChange, NodeId, Protocol, SmallSet, Value};
use rashomon_kit::kv::{self, Digest, Fingerprint, Machine, SnapshotChunk};
use rashomon_kit::{debug_as_display, display_inner, names};
use serde::{Deserialize, Serialize};

use super::state::StateMachine;

/// The message, timer and record types of a Raft cluster that replicates the state machine `M`.
#[derive(Clone, Copy, Debug)]
pub struct RaftProtocol<M = Machine>(PhantomData<M>);

impl<M: StateMachine> Protocol for RaftProtocol<M> {
    type Message = Message<M>;
    type Timer = Timer;
    type Record = Record<M>;
    type Request = Request;
    type Reply = Reply;
    type Probe = Probe;
}

/// A term: logical time, in which at most one node leads (5.1). The first election starts term 1.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Term(pub u64);

/// An index of the log, from 1; 0 is before the first entry.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Index(pub u64);

/// An index of the log, and the term of the entry there.
///
/// Positions are ordered by term first, then by index. The greater one is "more up-to-date" in the paper's
/// words (5.4.1).
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The term of the entry.
    pub term: Term,
    /// Its index.
    pub index: Index,
}

impl Term {
    /// The next term.
    #[must_use]
    pub fn next(self) -> Term {
        Term(self.0 + 1)
    }
}

impl Index {
    /// The index after this one.
    #[must_use]
    pub fn next(self) -> Index {
        self.plus(1)
    }

    /// The index before this one; 0 stays 0.
    #[must_use]
    pub fn previous(self) -> Index {
        Index(self.0.saturating_sub(1))
    }

    /// The index this many entries later.
    #[must_use]
    pub fn plus(self, entries: usize) -> Index {
        Index(self.0.saturating_add(entries as u64))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of term {}", self.index, self.term)
    }
}

display_inner!(Term, Index);
debug_as_display!(Term, Index, Position);

/// An entry of the log.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Entry<M: StateMachine = Machine> {
    /// The term of the leader that created it.
    pub term: Term,
    /// Its content.
    #[serde(rename = "do")]
    pub payload: Payload<M>,
}

/// What happens when an entry is applied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "", rename_all = "snake_case")]
pub enum Payload<M: StateMachine = Machine> {
    /// Nothing. A leader starts its term with such an entry, because only an entry of its own term shows it
    /// what is committed (5.4.2, 8).
    Noop,
    /// A client's command runs.
    Run(M::Command),
    /// A new set of members. It takes effect as soon as the entry is in a log, so applying it does nothing
    /// (dissertation 4.1).
    Configuration(SmallSet<NodeId>),
}

impl<M: StateMachine> fmt::Display for Payload<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Payload::Noop => f.write_str("no-op"),
            Payload::Run(command) => write!(f, "{command:?}"),
            Payload::Configuration(members) => write!(f, "configuration {}", names(members)),
        }
    }
}

impl<M: StateMachine> fmt::Debug for Entry<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} of term {}", self.payload, self.term)
    }
}

/// A summary of the log up to some entry. It identifies a snapshot, and replaces the entries that were
/// discarded.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Prefix {
    /// The last entry.
    pub last: Position,
    /// The digest of all entries.
    pub chain: Digest,
    /// The configuration at the last entry.
    pub members: SmallSet<NodeId>,
}

/// A message with its sender's term. It may be lost, delayed or repeated, so every handler is idempotent.
///
/// A leader numbers its rounds of heartbeats, and an answer repeats the number. Answers of a majority prove
/// that the node still led after the round had begun, which is what a read needs (8; dissertation 6.4).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Message<M: StateMachine = Machine> {
    /// Asks whether the receiver would vote for the sender in `term`, which has not begun. A node that cannot
    /// win does not disturb a leader that can still serve (dissertation 9.6).
    PreVote { term: Term, last: Position },
    /// Answers a pre-vote for the term `asked`. It promises nothing and is not on disk.
    PreVoted { term: Term, asked: Term, granted: bool },
    /// `RequestVote`: asks for a vote (5.2). The sender's log ends at `last`. A voter with a more up-to-date
    /// log refuses, which protects committed entries (5.4.1).
    Vote { term: Term, last: Position },
    /// Answers a request for a vote.
    Voted { term: Term, granted: bool },
    /// `AppendEntries`: entries that follow `prev`, where the logs must agree, and the leader's commit index.
    /// Without entries it is a heartbeat (5.3).
    Append { term: Term, prev: Position, entries: Vec<Entry<M>>, commit: Index, round: u64 },
    /// `InstallSnapshot`: a chunk of a snapshot, for a follower that needs entries which the leader has
    /// discarded (7).
    Install { term: Term, chunk: SnapshotChunk<Prefix, M::Chunk>, round: u64 },
    /// A follower answers its leader.
    Answer { term: Term, answer: Answer, round: u64 },
    /// The term in which the receiver leads is over.
    Deposed { term: Term },
}

/// An answer of a follower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Answer {
    /// Up to this index, the follower's log agrees with the leader's and is on disk.
    Matched(Index),
    /// The logs do not agree at `prev`. The follower has an entry of `term` there, and `first` is its first
    /// one of that term. Or its log is too short, and `first` is the end. So the leader skips a term at a
    /// time (5.3).
    Conflict { prev: Index, term: Option<Term>, first: Index },
    /// This many chunks of the snapshot up to `last` have arrived.
    Received { last: Position, chunks: usize },
}

impl<M: StateMachine> Message<M> {
    /// The term that the sender has certainly reached. A receiver in an earlier term enters it (5.1).
    pub(super) fn term(&self) -> Term {
        match self {
            // The term of a pre-vote has not begun.
            Message::PreVote { .. } => Term::default(),
            Message::PreVoted { term, .. }
            | Message::Vote { term, .. }
            | Message::Voted { term, .. }
            | Message::Append { term, .. }
            | Message::Install { term, .. }
            | Message::Answer { term, .. }
            | Message::Deposed { term } => *term,
        }
    }
}

/// A timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Timer {
    /// No leader was active for a whole election timeout: try to become leader (5.2).
    Election,
    /// The leader was inactive for the shortest election timeout: from now on this node would vote for
    /// another (dissertation 9.6). A timer decides this and not the wall clock, which may jump.
    LeaderInactive,
    /// A leader sends heartbeats; a candidate repeats its requests.
    Heartbeat,
    /// A leader checks that a majority still answers (dissertation 6.2).
    Quorum,
    /// A new server has had an election timeout to catch up (dissertation 4.2.1).
    CatchUp,
}

/// A record of a node's log on disk: a change of the paper's persistent state (Figure 2), or a part of a
/// checkpoint.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(bound = "", rename_all = "snake_case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Record<M: StateMachine = Machine> {
    /// `currentTerm`, and `votedFor` in that term.
    Term { term: Term, vote: Option<NodeId> },
    /// Entries are appended. The first of them has the index `first`.
    Append { first: Index, entries: Vec<Entry<M>> },
    /// The entries from this index on conflicted with the leader's, and are removed.
    Truncate { from: Index },
    /// A snapshot begins; its chunks follow.
    Snapshot(Prefix),
    /// The next chunk of the snapshot.
    Chunk(M::Chunk),
    /// The log begins after these entries, which are discarded.
    Base(Prefix),
}

/// Events that nodes report about themselves to the harness, which checks the invariants against them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[expect(missing_docs, reason = "the documentation of each variant explains its fields")]
pub enum Probe {
    /// A node starts, from a snapshot up to this index. Its log ends at `last`.
    Boot { term: Term, vote: Option<NodeId>, snapshot: Index, last: Position },
    /// A node enters a term, or becomes a follower in its term.
    Follower { term: Term },
    /// A node starts an election.
    Candidate { term: Term },
    /// A node votes. Its own log ends at `last`.
    Vote { term: Term, candidate: NodeId, last: Position },
    /// A node becomes leader with these votes. Its log ends at `last`.
    Leader { term: Term, last: Position, voters: SmallSet<NodeId> },
    /// A node appends entries. `index` and `term` are those of the last one, and `chain` is the digest of the
    /// whole log. `members` is the configuration that the node uses from now on. A leader has had no answers
    /// from a majority for `isolated` election timeouts.
    Append { index: Index, term: Term, chain: Digest, members: SmallSet<NodeId>, isolated: u32 },
    /// A node removes its entries from the index `from` on. `term` is its current term, and `commit` its
    /// commit index.
    Truncate { term: Term, from: Index, commit: Index },
    /// The leader of the term `during` commits this entry, and all before it. These nodes have it on disk.
    Commit { index: Index, term: Term, during: Term, copies: SmallSet<NodeId> },
    /// A leader replaces the configuration `before`, at the index `before_index`, with `members`. `commit` is
    /// its commit index.
    Configuration { members: SmallSet<NodeId>, before: SmallSet<NodeId>, before_index: Index, commit: Index },
    /// A node applies an entry. `state` is its state afterwards.
    Apply { index: Index, term: Term, state: Fingerprint },
    /// A leader answers a read from its state after this entry. `round` is its latest round of heartbeats,
    /// and `answered` the latest one that any follower answered.
    Read { index: Index, round: u64, answered: u64 },
    /// A node takes a snapshot up to this entry, with the digest and the configuration of the log up to
    /// there.
    Snapshot { index: Index, term: Term, chain: Digest, members: SmallSet<NodeId> },
    /// A node continues from a snapshot, after a start or from its leader.
    Restore { index: Index, term: Term, state: Fingerprint },
    /// The status of a node: the end of its log, and its state after the last entry that it applied.
    Status { last: Position, applied: Index, state: Fingerprint },
}

/// A request.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub enum Request {
    /// Read or change the store.
    Store(kv::Request),
    /// Add a node to the cluster, or remove one.
    Membership(MembershipChange),
}

impl TryFrom<Map<String, Value>> for Request {
    type Error = String;

    fn try_from(body: Map<String, Value>) -> Result<Request, String> {
        match MembershipChange::parse(&body) {
            Some(change) => change.map(Request::Membership).map_err(|error| error.to_string()),
            None => kv::Request::try_from(body).map(Request::Store),
        }
    }
}

/// The answer to a request that succeeded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "type", rename_all = "snake_case")]
pub enum Reply {
    /// The membership is as requested, and that is committed.
    MembershipOk,
    /// The answer of the store.
    #[serde(untagged)]
    Store(kv::Reply),
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_for_the_store_and_for_the_membership_are_told_apart() {
        let parse = |text: &str| serde_json::from_str::<Request>(text).map_err(|error| error.to_string());
        let add = Request::Membership(MembershipChange::Add(NodeId(5)));
        assert_eq!(parse(r#"{"type":"membership","add":"n5","msg_id":3,"session":9,"sequence":1}"#), Ok(add));
        assert!(matches!(parse(r#"{"type":"read","key":"x"}"#), Ok(Request::Store(_))));
        assert!(parse(r#"{"type":"membership","evict":"n5"}"#).is_err());
        assert!(parse(r#"{"type":"reed","key":"x"}"#).unwrap_err().contains("unknown variant `reed`"));
        let text = |reply: Reply| serde_json::to_string(&reply).unwrap();
        assert_eq!(text(Reply::MembershipOk), r#"{"type":"membership_ok"}"#);
        assert_eq!(text(Reply::Store(kv::Reply::WriteOk)), r#"{"type":"write_ok"}"#);
    }
}

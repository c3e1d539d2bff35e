//! Raft: a log that a majority of nodes agrees on, and on every node a state machine that follows it.
//!
//! # The problem
//!
//! A service must continue when some of its nodes crash, lose power, pause, or cannot reach each other. Its
//! clients must not be able to distinguish it from a single node that never fails: every operation takes
//! effect at one instant between its request and its answer. Nodes that run the same commands in the same
//! order have the same state, so the problem is to agree on a log.
//!
//! The implementation follows Diego Ongaro and John Ousterhout, *In Search of an Understandable Consensus
//! Algorithm* (extended version, 2014); section numbers without a title are from this paper. The
//! *dissertation* is Ongaro's *Consensus: Bridging Theory and Practice* (2014).
//!
//! # The protocol
//!
//! Time is divided into terms, and each term has at most one leader (5.1). A *pre-vote* keeps a node that
//! cannot win from starting a term and disturbing the others. A node votes once in a term, and only for a
//! candidate whose log is at least as up-to-date as its own. The votes of a majority, also called a *quorum*,
//! make the candidate the leader. `node.rs`
//!
//! Only the leader adds entries to the log. If a follower's log differs right before the new entries, the
//! leader goes back, a term at a time, until the logs agree. An entry of the leader's own term is *committed*
//! once a majority has it, and so are all entries before it. `replication.rs`
//!
//! Every node applies committed entries in order. Each request carries a session id and a sequence number. If
//! a client repeats a command, even to a new leader, it gets the stored answer, and the command does not run
//! twice.
//!
//! The leader answers a read when its state has caught up with what was committed when the read arrived.
//!
//! From time to time a node replaces the beginning of its log by a snapshot of its state. A follower that
//! needs discarded entries gets the snapshot in chunks. `machine.rs`, `state.rs`
//!
//! Servers are added and removed while the cluster serves, one at a time. The set of members, the
//! *configuration*, is stored as an entry of the log. A server uses a configuration as soon as the entry is
//! in its log, even before it is committed. A new server first catches up, so that it does not delay commits.
//! `membership.rs`
//!
//! # What must hold
//!
//! | invariant              | says                                                                 | section  |
//! |------------------------|----------------------------------------------------------------------|----------|
//! | `election-safety`      | at most one leader is elected in a term                              | 5.2      |
//! | `one-vote`             | a node votes for at most one candidate in a term                     | 5.2      |
//! | `votes-survive`        | a vote that elects a leader was given, and is not forgotten           | 5.2      |
//! | `election-restriction` | a candidate's log is at least as up-to-date as those of its voters   | 5.4.1    |
//! | `terms-never-fall`     | the term of a node never falls, restarts included                    | 5.1      |
//! | `leader-append-only`   | a leader never overwrites or deletes entries of its log              | 5.3      |
//! | `log-matching`         | logs with an entry of the same index and term are identical up to it | 5.3      |
//! | `leader-completeness`  | a committed entry is in the log of every leader of a later term      | 5.4      |
//! | `copies-survive`       | a node has the committed entries that the leader counted there       | 5.3    |
//! | `majority-decides`     | elections and commits need a majority of the leader's configuration  | 5.2, 5.3 |
//! | `own-term-first`       | a leader's commits, reads and membership changes wait for an entry of its term | 5.4.2, 8 |
//! | `rounds-were-sent`     | a leader counts answers only to heartbeats that it sent in its term  | 8        |
//! | `isolated-leader-resigns` | a leader that gets no answers from a majority steps down          | dissertation 6.2 |
//! | `committed-stays`      | a node never removes what it knows to be committed                   | 5.3, 5.4 |
//! | `state-machine-safety` | no two nodes apply different entries at the same index               | 5.4.3    |
//! | `applied-in-order`     | a node applies the log in order, and its state never goes back       | 5.3, 7   |
//! | `all-caught-up`        | once the faults are over, every node gets the whole log              | 5.3      |
//! | `one-server-at-a-time` | a configuration differs by one server from the one before it, which is committed | dissertation 4.1 |
//!
//! The invariants compare hashes of whole logs and states, and not only their indices and terms. Followers do
//! not report their commit index, so an assertion in the node checks that it never falls.
//!
//! # Disk
//!
//! The term, the vote and the log must be on disk before any message that depends on them is sent. Every node
//! follows the rule [persist before send](rashomon_core::Effect): when its code calls `persist`, all later
//! messages and replies are held back until that record is on disk. Two details look unsafe, but are not.
//!
//! *A leader counts its own copy of an entry at once,* although the entry may not be on disk yet. But every
//! later message, reply and probe waits until the entry is durable. If the power fails first, no other node
//! or client knows of the entry, as if the leader had never counted it.
//!
//! For the same reason, a follower may add entries to its log in memory before they are durable. Its
//! acknowledgement waits for the disk, even if it answers a repeated message with no new entries. (Section
//! 10.2.1 of the dissertation lets a leader write and send in parallel. Such a leader must not count its own
//! copy early.)
//!
//! *The commit index is not persisted.* A node that restarts knows what its snapshot covers and learns the
//! rest from a leader. It applies the entries in between again, to the state of the snapshot.
//!
//! # What is left out
//!
//! - Joint consensus (6), which can replace several servers at once. Here membership changes one server at a
//!   time, which is simpler (dissertation 4.1).
//! - Client sessions never expire, which is acceptable because a test run creates a limited number of them. A
//!   command without a session is not deduplicated: it runs as often as it is sent.
//! - A leader does not transfer its leadership, and does not use leases: each read costs a round of
//!   heartbeats, which reads that arrive meanwhile share.
//! - A follower gets one batch of entries per round trip; there is no pipeline.
//!
//! # Departures
//!
//! - A node that has an active leader refuses pre-votes, but not real votes. The dissertation refuses votes
//!   too, so that removed servers cannot disrupt the cluster (4.2.3). With pre-vote this is not needed, since
//!   a node asks for votes only if a majority would elect it (dissertation 9.6).
//! - A timer decides whether the leader is active, and not a comparison of clocks, because the wall clock may
//!   jump.
//! - The log keeps the entries since the snapshot before the last, so that a slightly slow follower needs no
//!   snapshot.
//!
//! # Try it
//!
//! A leader that is cut off cannot answer a read. A long election timeout keeps the old leader from resigning
//! at once.
//!
//! ```sh
//! rashomon shell raft --set election-max=3000 <<'END'
//! write x 1 until ok
//! partition leader
//! write x 2 @follower until ok
//! status
//! read x @target until fail
//! heal
//! read x until 2
//! END
//! ```
//!
//! With the bug `local-read`, the old leader does answer, with the old value:
//!
//! ```sh
//! rashomon shell raft --set election-max=3000 --bug local-read <<'END'   # exit code 1
//! write x 1 until ok
//! partition leader
//! write x 2 @follower until ok
//! read x @target
//! END
//! ```

mod protocol;
mod system;

mod log;
mod node;

mod membership;
mod replication;

mod machine;
mod state;

mod bugs;
pub mod invariants;
mod views;

#[cfg(test)]
mod golden;

pub use node::RaftNode;
pub use protocol::{
    Answer, Entry, Index, Message, Payload, Position, Prefix, Probe, RaftProtocol, Record, Reply, Request,
    Term, Timer,
};
pub use state::StateMachine;
pub use system::{BATCH, Config, Cx, Raft, SNAPSHOT_EVERY};

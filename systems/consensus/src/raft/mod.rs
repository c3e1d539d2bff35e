//! Raft: a log that a majority of nodes agrees on, and on every node a state machine that follows it.
//!
//! # The problem
//!
//! A service must continue when some of its nodes crash, lose power, pause, or cannot reach each other. Its
//! clients must not be able to distinguish it from a single node that never fails: every operation takes
//! effect at one instant between its request and its answer. Nodes that run the same commands in the same
//! order have the same state, so the problem is to agree on a log.
//!
//! The chapter follows Diego Ongaro and John Ousterhout, *In Search of an Understandable Consensus Algorithm*
//! (extended version, 2014); section numbers without a title are from this paper. Ongaro's dissertation,
//! *Consensus: Bridging Theory and Practice* (2014), is cited as such for what the paper only mentions.
//!
//! # The protocol
//!
//! Time is divided into terms, and each term has at most one leader (5.1). A node that receives nothing from
//! a leader for an election timeout first asks whether others would vote for it (*pre-vote*). Only then does
//! it start a term and ask for votes. A node votes once in a term, and only for a candidate whose log is at
//! least as up-to-date as its own. `node.rs`
//!
//! Only the leader adds entries to the log. It sends each follower the entries that the follower lacks, with
//! the position right before them. A follower whose log differs at that position says so, and the leader goes
//! back, a term at a time, until the logs agree. What a majority has is committed, if it ends with an entry
//! of the leader's own term. `replication.rs`
//!
//! Every node applies committed entries in order; the leader then answers the client. A client names its
//! session and numbers its requests. So a request that it repeats, to any leader, is answered from memory.
//! Reads do not go through the log: the leader has a majority confirm that it still leads, and answers when
//! its state has caught up with what was committed when the read arrived. From time to time a node replaces
//! the beginning of its log by a snapshot of its state. A follower that needs discarded entries gets the
//! snapshot in chunks. `machine.rs`, and for the state itself `state.rs`
//!
//! Servers are added and removed while the cluster serves, one at a time. A configuration is an entry of the
//! log and is active as soon as it is there. A server that is to be added catches up first. `membership.rs`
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
//! They are checked with the [probes](Probe). An `append` carries a digest of the whole log up to its last
//! entry, and an `apply` one of the whole state after it, so equality is checked and not assumed. Matching
//! logs must also lead to the same configuration, also in a snapshot. Followers do not report their commit
//! index, so an assertion checks that it never falls.
//!
//! # Disk
//!
//! The term, the vote and the log are persisted before any message that depends on them. Under the
//! [law of effects](rashomon_core::Effect) this is the order of lines. Two things need an argument.
//!
//! *A leader counts its own entry at once,* in memory, although the record may still be on its way to the
//! disk. That is safe because the record comes before everything that could follow from counting it. The
//! entry is persisted in the step that appends it. So the messages that carry it, the answers to clients, the
//! commit index and every probe of it are emitted after it, in that step or later ones, and none of them
//! leaves the node before the record is durable. If the power fails first, no other node knows of the entry,
//! as if the leader had never counted it. By the same argument a follower may add entries to its log in
//! memory before they are durable: its acknowledgement comes after the record, also when it answers a
//! repeated message that has nothing new. (The dissertation's 10.2.1 lets a leader write in parallel with
//! sending; then it may not count itself early.)
//!
//! *The commit index is not persisted.* A node that restarts knows what its snapshot covers and learns the
//! rest from a leader. It applies the entries in between again, to the state of the snapshot.
//!
//! # What is left out
//!
//! - Joint consensus (6): membership changes one server at a time, which needs less (dissertation 4.1).
//! - Sessions never expire; a plan bounds their number. A command without a session runs as often as it is
//!   sent.
//! - A leader does not transfer its leadership, and does not use leases: each read costs a round of
//!   heartbeats, which reads that arrive meanwhile share.
//! - A follower gets one batch of entries per round trip; there is no pipeline.
//!
//! # Departures
//!
//! - A voter with an active leader refuses pre-votes, but not votes: with pre-vote, a node asks for votes
//!   only if a majority would elect it (dissertation 9.6, and 4.2.3 for what this replaces).
//! - A timer decides whether the leader is active, and not a comparison of clocks, because the wall clock may
//!   jump.
//! - The log keeps the entries since the snapshot before the last, so that a slightly slow follower needs no
//!   snapshot.
//! - A leader that gets no answers from a quorum for an election timeout steps down (dissertation 6.2).
//!   Safety does not rely on it: until then it neither commits nor answers reads.
//!
//! # Try it
//!
//! A leader that is cut off cannot answer a read, since it must ask a majority first. The other nodes elect
//! a new leader and go on. A long election timeout keeps the old leader from resigning at once.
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

#[cfg(test)]
mod golden;

pub use node::RaftNode;
pub use protocol::{
    Answer, Entry, Index, Message, Payload, Position, Prefix, Probe, RaftProtocol, Record, Reply, Request,
    Term, Timer,
};
pub use state::StateMachine;
pub use system::{BATCH, Config, Cx, Raft, SNAPSHOT_EVERY};

//! Zab, and a coordination service on top of it: a small tree of files that a group of servers keeps, in the
//! tradition of ZooKeeper.
//!
//! # The problem
//!
//! Programs that run on many machines have to agree on small things: which of them is the leader, which are
//! alive, what the configuration is. A service for that must survive the failure of its machines. It should
//! also answer many more reads than writes, and inform its clients when something changes, so that they need
//! not ask again and again.
//!
//! The service is by Hunt, Konar, Junqueira and Reed, *ZooKeeper: Wait-free coordination for Internet-scale
//! systems* (USENIX ATC 2010), cited here as ATC. The protocol below it is by Junqueira, Reed and Serafini,
//! *Zab: High-performance broadcast for primary-backup systems* (DSN 2011); section numbers without a title
//! are from that paper.
//!
//! # The protocol
//!
//! One server is the *leader*. It executes all writes, and broadcasts only the changes, its *transactions*
//! (III). A transaction has a *zxid*: the number of the leader's *epoch*, and its place in that. Since it
//! says what is true afterwards, and not what to do, it makes sense only after exactly those before it. So a
//! new leader must first settle what the leader before it left behind. A server's *history* is the
//! transactions on its disk, and a *quorum* is a majority of the servers that vote.
//!
//! Servers without a leader vote for the latest history that they know of, until a quorum agrees
//! (`election.rs`). The others become *followers* of the winner, which goes through three phases (IV):
//!
//! 1. *Discovery*: each follower names the latest epoch that it has accepted (CEPOCH). The leader proposes
//!    one that is later than those of a quorum (NEWEPOCH). A follower that accepts it (ACK-E) no longer
//!    follows an earlier leader.
//! 2. *Synchronisation*: when a quorum has accepted the epoch, the followers replace their histories with the
//!    leader's (NEWLEADER). When a quorum has that on disk (ACK-LD), all of it is committed, and the servers
//!    serve clients (COMMIT-LD).
//! 3. *Broadcast*: the leader proposes transactions (PROPOSE). A follower writes each to disk, and
//!    acknowledges it (ACK). What a quorum has is committed (COMMIT). All servers *deliver* it: they apply it
//!    to their trees, in the order of zxids.
//!
//! A follower whose leader is silent returns to the election, and so does a leader without a quorum. An
//! *observer* is a follower that neither votes nor counts in a quorum. It serves more reads, and no write
//! waits for it. `leader.rs`, `follower.rs`, `log.rs`
//!
//! The files are *znodes*. Each has a value and a *version*, which counts its changes. A write can require a
//! version (ATC 2.2).
//!
//! A client has a *session* at one server, and moves to another one if it must. Its writes go to the leader.
//! Its reads are answered by its server alone, and so may be old. Every answer has the zxid of the state that
//! it shows. A server that is behind what the client has seen does not accept the client. So each client sees
//! states that follow each other (ATC 2.3, 4.4). A `sync` waits until the server has all that its leader has
//! committed. A read after it can still be old if that leader was replaced without noticing: the control
//! `stale-sync`. `clients.rs`
//!
//! A read can leave a *watch*. The next change of that path is announced once, before the client sees any
//! later state. A client that loses its connection brings its watches to its next server. *Ephemeral* nodes
//! end with the session that created them. The leader ends a session with a transaction, if the client is
//! silent for too long. A *sequential* node gets a number that is higher than all before. `tree.rs`,
//! `leader.rs`
//!
//! A client can also list the *children* of a path, and watch that list. This is enough for clients to elect
//! a primary among themselves (ATC 2.4). Each candidate creates a sequential child of one path, and the
//! lowest number is the primary. Every other candidate watches the one before it, and lists the children
//! again when that changes. If the primary fails, its node ends with its session. The workload `election`
//! follows this recipe.
//!
//! # What must hold
//!
//! | invariant              | says                                                                           | section |
//! |------------------------|--------------------------------------------------------------------------------|---------|
//! | `one-leader-per-epoch` | at most one server leads in an epoch                                           | IV      |
//! | `total-order`          | all servers deliver the same transactions in the same order                    | III     |
//! | `primary-integrity`    | a leader begins with every transaction that was committed in earlier epochs    | III     |
//! | `acknowledged-stays`   | a server that restarts has the committed transactions that it has acknowledged | IV      |
//! | `committed-stays`      | a server never removes transactions that it has delivered                      | III     |
//! | `epochs-rise`          | the epochs of a server never fall, not even when it restarts                   | IV      |
//! | `quorum-is-majority`   | a leader ends a phase or commits only with a majority of the voters            | IV      |
//! | `quorum-has-stored`    | a server that counts for a phase has its epoch and history on disk             | IV      |
//! | `quorum-has-promised`  | a quorum accepts an epoch from its leader, and has no later history than that  | IV      |
//! | `history-before-epoch` | a server has the history with which its current epoch began                    | IV      |
//! | `all-synchronised`     | once the faults are over, all have one epoch and deliver the whole history     | IV      |
//! | `requests-end`         | once the faults are over, no request is left waiting for a leader              |         |
//! | `sessions-last`        | a read at a follower extends the session, if clocks are right and none pauses  | ATC 2.1 |
//! | `sessions-expire`      | once all clients are silent, their sessions end                                | ATC 2.1 |
//!
//! What clients are promised is checked by the workload `znodes` from their histories alone: writes in one
//! order, views that never go back, watches, ephemeral and sequential nodes.
//!
//! # Why a new leader has everything
//!
//! A committed transaction is on the disks of a quorum. A quorum also accepts the new epoch, so one server
//! did both, and it stored the transaction first: afterwards it would have refused it. When it accepts the
//! epoch, it names the last leader whose history it has, and its last transaction. A leader whose own pair is
//! lower gives up. Of two histories that follow the same leader, the longer one includes the other.
//!
//! This relies on the order of two writes to disk. A server may name an epoch as its *current* one only when
//! it has the history with which that epoch began. By the [law of effects](rashomon_core::Effect) the disk
//! gets them in the order in which the code persists them.
//!
//! # What is left out
//!
//! - Snapshots: a server that starts reads its whole log. A plan bounds its length.
//! - Changes of the servers while they run.
//! - Several outstanding requests of a client. A write that timed out may take effect after the client's
//!   later requests, which ZooKeeper's FIFO client order forbids (ATC 2.3).
//! - Access rights, and several operations in one transaction.
//!
//! # Departures
//!
//! - The paper assumes channels that lose and reorder nothing. ZooKeeper uses TCP. Here the network does all
//!   of that, so leader and followers have channels of their own that repeat and sort messages.
//! - The paper lets the leader take over the latest history of a quorum. As in ZooKeeper, the election finds
//!   the server that has it.
//! - A server that has accepted a later epoch than the present one makes the leader start again. Otherwise it
//!   could not join.
//! - An observer gets proposals and commits like a follower. ZooKeeper sends it only committed transactions
//!   (INFORM).
//! - A path can have children without having a node. In ZooKeeper, a parent is created first and deleted
//!   last, and numbers only its own sequential children.
//! - The event of a watch arrives with the client's next answer, and requests replace the client's
//!   heartbeats.
//! - A follower names the ends of all epochs in its history, so that the leader finds the common part in one
//!   step.
//! - `write`, `read` and `cas` serve registers for comparisons with other systems. Such a `read` goes through
//!   the leader like a write, so it is linearizable.
//!
//! # Try it
//!
//! An ephemeral node lives as long as its session, which survives a change of leader. A watch announces its
//! end.
//!
//! ```sh
//! rashomon shell zab --set session-timeout=60000 <<'END'
//! connect until ok
//! create /lock 1 mode=ephemeral
//! kill leader
//! get /lock until value=1
//! heal
//! client 2
//! connect until ok
//! get /lock watch=true until value=1
//! # A new session of the first client ends its old one.
//! client 1
//! connect until ok
//! client 2
//! get /lock until node=null
//! END
//! ```

mod protocol;

mod election;

mod follower;
mod leader;
mod log;

mod clients;
mod tree;

mod bugs;
mod invariants;
mod views;

mod node;
mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    Answer, Ask, Change, Client, Epoch, Message, Mode, Packet, Probe, Record, Refusal, Reply, Request,
    SessionId, Stat, Stored, Timer, Transaction, View, Vote, ZabProtocol, Znode, Zxid,
};
pub use rashomon_kit::Frame;
pub use system::Zab;

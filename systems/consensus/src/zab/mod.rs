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
//! The *leader* broadcasts *transactions* (III). A transaction has a *zxid*, which consists of the leader's
//! *epoch* and a counter. Each new leader has a higher epoch.
//!
//! A transaction contains the result of a write, such as "the value is 7 and the version is 3", and not the
//! request. It is correct only if it is applied after exactly the transactions from which the leader computed
//! it. So a new leader must first settle which transactions of its predecessor count. A server's *history* is
//! the transactions on its disk, and a *quorum* is a majority of the servers that vote.
//!
//! The winner of an election (`election.rs`) goes through three phases with its *followers* (IV). The words
//! in capitals are the paper's names for the messages.
//!
//! 1. *Discovery* (CEPOCH, NEWEPOCH, ACK-E): the new epoch is later than those of a quorum. A follower that
//!    accepts it no longer follows an earlier leader.
//! 2. *Synchronisation* (NEWLEADER, ACK-LD, COMMIT-LD): the followers replace their histories with the
//!    leader's. When a quorum has that on disk, all of it is committed.
//! 3. *Broadcast* (PROPOSE, ACK, COMMIT): all servers *deliver* the committed transactions, which means that
//!    they apply them in the order of zxids.
//!
//! A follower whose leader is silent returns to the election, and so does a leader without a quorum. An
//! *observer* is a follower that serves reads, but neither votes nor counts in a quorum. `leader.rs`,
//! `follower.rs`, `log.rs`
//!
//! A *snapshot* of the state replaces old transactions. A follower that needs some of those gets the leader's
//! state instead. `snapshot.rs`
//!
//! The files are *znodes*. Each has a value and a *version*, which counts its changes. A write can name the
//! version that it expects, and fails if the znode has another (ATC 2.2).
//!
//! A client has a *session* at one server, and moves to another one if it must. Its reads are answered by its
//! server alone, and so may be old. Every answer has the zxid of the state that it shows. A server that is
//! behind what the client has seen does not accept the client. So the state that a client sees never goes
//! back in time (ATC 2.3, 4.4).
//!
//! A `sync` waits until the server has all that its leader has committed. A read after it can still be old if
//! that leader was replaced without noticing. This is the allowed behaviour `stale-sync`. `clients.rs`
//!
//! A read can leave a *watch*. The client is then notified once, at the next change of that path, before it
//! sees any later state. A client that loses its connection brings its watches to its next server.
//!
//! An *ephemeral* znode is deleted when the session that created it ends. The leader ends a session with a
//! transaction, if the client is silent for too long. A *sequential* znode gets an increasing number appended
//! to its name. `tree.rs`, `leader.rs`
//!
//! A client can also list the *children* of a path, and watch that list. This is enough for clients to elect
//! a primary among themselves (ATC 2.4). The workload `election` follows that recipe.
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
//! | `quorum-has-promised`  | a quorum accepts an epoch from its leader, and has no later history than the leader | IV      |
//! | `history-before-epoch` | a server has the history with which its current epoch began                    | IV      |
//! | `all-synchronised`     | once the faults are over, all have one epoch and deliver the whole history     | IV      |
//! | `requests-end`         | once the faults are over, no request is left waiting for a leader              |         |
//! | `sessions-last`        | a read at a follower extends the session, if clocks are right and none pauses  | ATC 2.1 |
//! | `sessions-expire`      | once all clients are silent, their sessions end                                | ATC 2.1 |
//!
//! The workload `znodes` checks the guarantees for clients.
//!
//! # Why a new leader has everything
//!
//! A committed transaction is on the disks of a quorum. A quorum also accepts the new epoch, and any two
//! quorums overlap, so at least one server did both. That server stored the transaction first, because after
//! accepting the new epoch it would have refused the old leader's proposal.
//!
//! When a server accepts an epoch, it reports its last zxid and its *current* epoch: that of the last leader
//! with which it synchronised. The new leader compares them with its own, epoch first, and gives up if it is
//! behind. This comparison is enough, because of two histories from the same leader, the longer one includes
//! the other.
//!
//! This argument relies on the order of two writes to disk. A server must store the leader's history before
//! it stores that leader's epoch as its current epoch. Otherwise a crash in between would leave a server that
//! looks up to date and lacks transactions. Records reach the disk in the order in which the code persists
//! them.
//!
//! # What is left out
//!
//! - Reconfiguration: the set of servers is fixed.
//! - Several outstanding requests of a client. A write that timed out may take effect after the client's
//!   later requests, which ZooKeeper's FIFO client order forbids (ATC 2.3).
//! - Access rights, and several operations in one transaction.
//!
//! # Departures
//!
//! - The paper assumes channels that lose and reorder nothing, such as TCP. Here leader and followers have
//!   channels of their own that repeat and sort messages.
//! - In the paper, a new leader fetches the latest history from its quorum. Here, as in ZooKeeper, the server
//!   that already has that history is elected.
//! - If a server has accepted a later epoch than the leader's, the leader returns to the election. Otherwise
//!   that server could never join, since it refuses earlier epochs.
//! - A server takes a snapshot after a fixed number of transactions, and when it has delivered many at once,
//!   as after a restart. ZooKeeper draws that number at random, so that its servers do not all take one at
//!   the same time.
//! - An observer gets proposals and commits like a follower. ZooKeeper sends it only committed transactions
//!   (INFORM).
//! - A path can have children without having a node. In ZooKeeper, a parent is created first and deleted
//!   last, and numbers only its own sequential children.
//! - The event of a watch arrives with the client's next answer, and requests replace the client's
//!   heartbeats.
//! - A follower reports the last zxid of each epoch in its history, so that the leader finds the common
//!   prefix of their histories in one step.
//! - `write`, `read` and `cas` serve registers for comparisons with other systems. Such a `read` goes through
//!   the leader like a write, so it is linearizable.
//!
//! # Try it
//!
//! A session and its ephemeral znode survive a change of leader. A watch notifies another client when the
//! znode is deleted.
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
mod snapshot;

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
pub use snapshot::{Snapshot, TreePart};
pub use system::Zab;

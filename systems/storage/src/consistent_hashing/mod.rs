//! A ring of nodes that each store a part of the keys: one system with linearizable registers, and one that
//! stays writable while replicas are absent, like Dynamo.
//!
//! # The problem
//!
//! One node cannot store all keys. So each key is on a few of many nodes, and every node must know on which.
//! The usual formula is the hash of the key modulo the number of nodes. It fails when that number changes. If
//! one of five nodes leaves, a key stays in place only if its hash modulo 5 and modulo 4 name the same node.
//! So four fifths of the keys move, although only the fifth on the departed node had to.
//!
//! David Karger et al., *Consistent Hashing and Random Trees* (1997), place keys and nodes on the same
//! circle. A key belongs to the next node clockwise, so a change among N nodes moves about K/N of K keys.
//! Giuseppe DeCandia et al., *Dynamo: Amazon's Highly Available Key-value Store* (2007), add replicas. Each
//! node has many positions, its *virtual nodes*, which evens out the load. Cassandra, Riak and Voldemort
//! follow them. Section numbers are Dynamo's. `ring.rs`
//!
//! Measured with 1000 keys, when the fifth node leaves: 219 move on the ring, and 799 by the formula. When
//! the 64th leaves: 13 and 979 (test `keys_that_move`). The formula is the seeded bug `modulo-placement`.
//!
//! # The protocol
//!
//! The *replicas* of a key are the first different nodes clockwise from it (4.3). Dynamo calls their number N
//! too; the default is 3. The node that a client asks *coordinates* the operation, and waits for a *quorum*,
//! a sufficient number of replicas. `coordinator.rs`
//!
//! The same code provides two systems:
//!
//! |                    | `consistent_hashing`                            | `dynamo`                             |
//! |--------------------|-------------------------------------------------|--------------------------------------|
//! | promise            | linearizable registers                          | replicas agree eventually            |
//! | quorum             | a majority of the key's replicas                | any R or W nodes, replicas or not    |
//! | read               | returns when a quorum has what it returns       | returns, and then repairs old copies |
//! | concurrent changes | are ordered by version numbers                  | are all kept, as *siblings*          |
//! | new replica        | reads a key from former replicas, then serves it | serves a key at once, gets it later |
//!
//! **Registers.** Hagit Attiya, Amotz Bar-Noy and Danny Dolev, *Sharing Memory Robustly in Message-Passing
//! Systems* (1995), build a linearizable register from majorities. The query before a write, which allows
//! several writers, is by Nancy Lynch and Alexander Shvartsman (1997). Two majorities have a node in common,
//! so each operation finds what was done before it.
//!
//! **Versions.** In `dynamo` each copy has a *version vector*: for each coordinator, how many of its changes
//! the copy reflects (4.4). It shows whether a copy without some element has not received it yet, or has
//! removed it. `object.rs`
//!
//! **Sessions.** The quorums of `dynamo` are *sloppy*: other nodes can stand in for replicas. Two such
//! quorums may have no node in common, so a client could miss its own write. Douglas Terry et al., *Session
//! Guarantees for Weakly Consistent Replicated Data* (1994), let the client remember what it has seen.
//!
//! Here each answer about a register has a *context*, its version, which the client sends with its next
//! request (4.1). The coordinator merges it like one more copy. So a read returns nothing older, and a write
//! gets a greater version. Of concurrent writes to a register only the one with the greatest version
//! survives.
//!
//! **Absent replicas.** In `dynamo` the next nodes on the ring stand in for replicas that do not answer
//! (4.6). All nodes periodically exchange what the others lack, which is called *anti-entropy* (4.7).
//! `anti_entropy.rs`
//!
//! **Changes of the ring.** An administrator adds and removes nodes (4.8.1). Each change makes a new ring.
//! One designated node, the *seed*, numbers these rings. Nodes learn of a new ring by gossip. `membership.rs`
//!
//! In `consistent_hashing` a node answers only coordinators that use the same ring as itself. A node that
//! takes over a key reads it from a majority of the former replicas, once these have left the old ring. So
//! the old ring can no longer complete an operation by the time the new ring completes its first. If too few
//! members are left to replace a replica, each of them reads all keys in this way. `transfer.rs`
//!
//! `dynamo` confirms a change of the ring before any key has moved. So a removed node must run until
//! anti-entropy has passed on its copies. If several removed nodes are switched off at once before that,
//! acknowledged writes can be lost.
//!
//! # What must hold
//!
//! | invariant             | says                                                                                       |
//! |-----------------------|--------------------------------------------------------------------------------------------|
//! | `one-ring-per-epoch`  | two nodes in a ring with the same number have the same members                             |
//! | `rings-never-go-back` | a node never returns to an earlier ring, also not in a restart                             |
//! | `few-keys-move`       | not many more than K/N keys move when a node joins or leaves (Karger, *monotonicity*)      |
//! | `balanced`            | no node is the first replica of many more than K/N keys (Karger, *balance*; Dynamo, 6.2)   |
//! | `ring-complete`       | once the faults are over, all nodes are in one ring, and have their keys                   |
//! | `durable-copies`      | a node that has sent or confirmed a version answers no later operation with an older one   |
//! | `replicas-converge`   | in `dynamo`, once the faults are over, each replica has every change that any node has     |
//! | `transfer-first`      | a node serves a key that it takes over when a majority of the former replicas has sent it  |
//! | `strict-quorums`      | each phase ends with the answers of a majority of the key's replicas                       |
//! | `changes-wait`        | the ring changes only when all its members have their keys                                 |
//! | `inherits-all`        | a node that takes over a key has everything that was acknowledged in earlier rings          |
//! | `old-rings-end`       | a node that has entered a ring answers no later operation of an earlier ring               |
//!
//! The last five invariants apply only to `consistent_hashing`, whose clients see linearizable registers.
//! Once the faults are over, every node of `dynamo` shows every acknowledged addition, and no element whose
//! removal was acknowledged. Each register keeps the four session guarantees at all times: read your writes,
//! monotonic reads, writes follow reads, and monotonic writes.
//!
//! # Disk
//!
//! A node persists a ring before it answers in it. A coordinator persists a change of a set before it sends
//! it. Otherwise it could give the same number to another change after a restart, and replicas would ignore
//! the second change as a duplicate.
//!
//! # What is left out
//!
//! - The seed is one node and not replicated. While it is down, the ring stays as it is. RAMBO (Lynch and
//!   Shvartsman, 2002) agrees on it by consensus.
//! - The ring changes only when all its members have their keys. So a member that is lost for good during a
//!   change blocks the next one.
//! - Session guarantees for sets, and across keys. A client of `dynamo` may miss its own change of a set.
//! - The inner levels of Merkle trees (4.7). A node with many keys has one digest for each range, and names
//!   all keys of a range that differs.
//! - Nodes delete nothing: they keep keys that they no longer replicate, as Cassandra does until its operator
//!   runs `cleanup`.
//! - A set must fit into one message. Nodes add elements without coordination, so each node may fill only an
//!   equal share of that space, and refuses further elements.
//! - In `dynamo`, only a replica of a key can coordinate a change of its set. So the set is writable only
//!   while clients can reach one of its replicas.
//!
//! # Departures
//!
//! - A sloppy quorum needs at least one replica of the key, because the copies on stand-ins are never brought
//!   up to date or deleted.
//! - In Dynamo the values are opaque, and clients merge siblings: its shopping cart is their union, so
//!   removed items can come back (4.4). Here each element is a version of its own, and a removal overwrites
//!   exactly the versions that it has seen. Marc Shapiro et al. (2011) call this an *observed-remove set*.
//! - Terry's client remembers only which writes it has seen, and needs a server that has them. Here the
//!   context also has the value, so any node can serve the client at once.
//! - In Dynamo, a stand-in stores a *hint* that names the replica for which a copy is meant. Here the node
//!   computes the replicas from the ring, which also works after the ring has changed.
//! - Dynamo merges membership changes without ordering them. Here the seed orders them.
//!
//! # Try it
//!
//! A coordinator needs a majority of the key's replicas, so a node that is cut off refuses to answer.
//!
//! ```sh
//! rashomon shell consistent_hashing <<'END'
//! write x 1 @n1 until ok
//! partition n1
//! write x 2 @n2 until ok
//! read x @n1 until fail
//! heal
//! read x @n1 until 2
//! END
//! ```
//!
//! # Try it with `dynamo`
//!
//! Both sides of a partition add an item, and the cart ends up with both.
//!
//! ```sh
//! rashomon shell dynamo <<'END'
//! partition n1 n2
//! add cart @n1 until ok
//! add cart @n3 until ok
//! read cart @n1 until ok
//! read cart @n3 until ok
//! heal
//! read cart @n1 until 1, 2
//! END
//! ```

mod config;
mod protocol;

mod ring;

mod copies;
mod object;

mod coordinator;
mod node;

mod membership;
mod transfer;

mod anti_entropy;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use copies::Copies;
pub use object::{Object, Sibling, Version, VersionVector};
pub use protocol::{
    Ask, KeyVersions, Message, OpId, Part, Probe, Record, Reply, Request, RingProtocol, Timer,
};
pub use ring::{Epoch, KeyRange, Placement, Ring};
pub use system::{ConsistentHashing, Dynamo};

//! Chord: a ring of nodes in which each one knows few others, and still finds the owner of any key in few
//! steps.
//!
//! # The problem
//!
//! On the ring of `consistent_hashing` every node knows all others, and an administrator changes the list.
//! That ends somewhere between hundreds and thousands of nodes, of which some always come, go or fail. Ion
//! Stoica et al., *Chord: A Scalable Peer-to-peer Lookup Protocol for Internet Applications* (2003), need no
//! list. A node knows the next few members and O(log N) others. It joins with the help of any member, and no
//! other node has to agree to it.
//!
//! The price is that the ring is never quite right. The paper says that it becomes right again. Pamela Zave
//! modelled the protocol and found that it does not: members can stay without a successor, or beside the ring
//! for ever. In *Reasoning about Identifier Spaces: How to Make Chord Correct* (2017) she corrects it, and
//! proves it with a model in Alloy. This chapter follows her version. Her names for the operations are in
//! *italics*.
//!
//! # The protocol
//!
//! **The circle.** Keys and nodes have positions on a circle of 2^32 identifiers. A key belongs to the first
//! member at or after its position, its *owner* (Stoica et al., IV-A). Each member has a predecessor and a
//! list of r successors. `ring.rs`
//!
//! **Lookups.** A member knows the next member. So it knows the owner of every position up to there. For
//! others it names a member closer to the position, with the help of its *fingers*: the members at distances
//! 1, 2, 4, 8 and so on. Each step halves the distance (IV-D). `lookup.rs`
//!
//! **Joining and leaving.** A node looks up its own position, and so finds the member before it. It takes
//! over that member's successor list (*join*). No other node changes anything for it. Until the member before
//! it learns of it, it is beside the ring, an *appendage*. A node that leaves drops its pointers, and
//! transfers its keys. `membership.rs`
//!
//! **Repair.** Each member asks its successor for its pointers, again and again (*stabilize*). It takes over
//! the list, and learns of members between the two. Then it notifies the successor, which corrects its
//! predecessor (*rectify*). If the successor does not answer, the next one in the list follows.
//! `stabilize.rs`
//!
//! **Keys.** Each key has a set that only grows. The owner stores it, and its successors are replicas. When
//! the ring changes, a node that has elements for another owner transfers them. So does a replica whose owner
//! has died. `store.rs`
//!
//! # What must hold
//!
//! | invariant               | says                                                                                     |
//! |-------------------------|------------------------------------------------------------------------------------------|
//! | `ordered-lists`         | a member and its successors are in the order of the circle, none of them twice           |
//! | `one-ordered-ring`      | a quiet ring is one ring, and in order                                                   |
//! | `no-appendage`          | every member of a quiet ring is on it, not beside it                                     |
//! | `complete-lists`        | in a quiet ring, each list has the next r members                                        |
//! | `base-of-principals`    | in a quiet ring, at least r + 1 members are skipped by no list                           |
//! | `complete-list-at-join` | a node that joins a quiet ring has r successors at once                                  |
//! | `durable-sets`          | a node has elements on disk before it confirms them, and never loses them                |
//! | `stays-responsible`     | a node is responsible for a set until another one confirms a later transfer              |
//! | `members-take-sets`     | only a member takes elements, as their owner or as a replica                             |
//! | `bounded-sets`          | an owner adds nothing to a full set                                                      |
//! | `becomes-ideal`         | once the faults are over, each member has the right predecessor and r successors         |
//! | `keys-in-place`         | once the faults are over, the owner of a key and its successors have all of it           |
//! | `lookups-end`           | once the faults are over, no lookup of a client stays open                               |
//!
//! The names of the properties in Zave's model stand beside the code, in `invariants.rs`. Her invariant holds
//! in every state, since there a node always knows whether another one is alive. Here a node that does not
//! answer may be paused, or behind a partition. So the ring can break into several, and the invariants say
//! when it must be whole again: it is *quiet* when no pointer changes although every node reaches every other
//! one, and has stabilized with its successor.
//!
//! Clients are promised the same, in the end: all nodes name the right owner of a key (workload `lookup`),
//! and every element that was acknowledged is in its set (workload `set`). Before that, a lookup may name a
//! node that has left, and a read may miss elements.
//!
//! # Disk
//!
//! A node persists its pointers before it sends them to others, and continues with them after a restart. It
//! persists elements before it acknowledges them, or takes over the responsibility for them.
//!
//! # What is left out
//!
//! - Zave assumes a *base*: at least r + 1 members that no list skips, at any time. Then lists never go once
//!   around the ring. Nothing here enforces that, and faults can take most nodes away. So a list ends before
//!   its own node.
//! - Virtual nodes (IV-B). Some nodes own several times as much as others.
//! - A leaving node does not inform its neighbours (IV-E.4). They learn it from its answer to their next
//!   question.
//! - Agreement on who leaves. A node stays if it knows no other member, but the last two can leave at the
//!   same time.
//! - Nodes delete nothing: they keep keys that they no longer own or replicate.
//! - Quorums. One node acknowledges an element, and replicas get it later. Until then it is unavailable if
//!   that node is down.
//! - A set must fit into one message, so an owner refuses more than 256 elements. Nodes that are owners at
//!   the same time each take as many, and with very long numbers their union would not fit.
//!
//! # Departures
//!
//! - Two rings that are each in order stay apart, in both papers. Stoica et al. propose that nodes remember
//!   others and look themselves up through them (VII). Here each node knows the names of all nodes from its
//!   start, and does that with one after the other. Lookups and repair use only what Chord lets a node know.
//! - Zave fills a successor list with the next identifier, whether a node has it or not, when its first entry
//!   is dead. Here the list becomes shorter until the next answer of the new successor.
//!
//! # Try it
//!
//! Every node finds the same owner of a key, in a few hops. When the owner dies, its successor takes over.
//!
//! ```sh
//! rashomon shell chord --workload lookup <<'END'
//! lookup x @n1 until owner=n2
//! lookup x @n4 until owner=n2
//! kill n2
//! lookup x @n1 until owner=n4
//! heal
//! END
//! ```

mod protocol;
mod ring;

mod lookup;
mod stabilize;

mod membership;
mod store;

mod node;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{Ask, ChordProtocol, LookupId, Message, Probe, Record, Reply, Request, Timer};
pub use ring::{Pointers, Position};
pub use system::Chord;

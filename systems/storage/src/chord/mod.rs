//! Chord: a ring of nodes in which each one knows few others, and still finds the owner of any key in few
//! steps.
//!
//! # The problem
//!
//! On the ring of `consistent_hashing` every node knows all others, and an administrator changes the list.
//! This stops working at hundreds or thousands of nodes, where some node is always joining, leaving or
//! failing. Ion Stoica et al., *Chord: A Scalable Peer-to-peer Lookup Protocol for Internet Applications*
//! (2003), need no list. A node knows the next few members and O(log N) others. It joins with the help of any
//! member, and no other node has to agree to it.
//!
//! The price is that the pointers between nodes are often out of date. The paper claims that the protocol
//! always repairs them. Pamela Zave modelled the protocol and found that it does not: a member can lose all
//! its pointers into the ring, or stay outside the ring for ever. In *Reasoning about Identifier Spaces: How
//! to Make Chord Correct* (2017) she corrects it, and proves it with a model in Alloy. This implementation
//! follows her version. Her names for the operations are in *italics*.
//!
//! # The protocol
//!
//! **The circle.** Keys and nodes have positions on a circle of 2^32 identifiers. A key belongs to the first
//! member at or after its position, its *owner* (Stoica et al., IV-A). Each member has a predecessor and a
//! list of the next r members, its successors, so that it can skip those that fail. Together these are its
//! *pointers*. `ring.rs`
//!
//! **Lookups.** A member's *fingers* are the members at distances 1, 2, 4, 8 and so on. With them, each step
//! of a lookup halves the distance (IV-D). `lookup.rs`
//!
//! **Joining and leaving.** A node looks up its own position, and so finds the member before it. It copies
//! that member's successor list (*join*). No other node changes anything for it. Until its predecessor learns
//! of it, the new node is an *appendage*: it points into the ring, but the ring skips it. A node that leaves
//! drops its pointers, and transfers its keys. `membership.rs`
//!
//! **Repair.** Each member periodically asks its successor for its pointers (*stabilize*). It copies the
//! successor's list, and learns of any new member between the two of them. Then it notifies the successor,
//! which corrects its predecessor (*rectify*). If the successor does not answer, the next one in the list
//! replaces it. `stabilize.rs`
//!
//! **Keys.** Each key has a set that only grows. The owner stores it, and its successors are replicas. When
//! the ring changes, a node that has elements for another owner transfers them. So does a replica whose owner
//! has died. The receiver remembers how much it has of each other copy, and gets only the sets that have
//! changed since. `replication.rs`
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
//! | `stays-responsible`     | a node has left only when members have confirmed its sets since it began to leave        |
//! | `members-take-sets`     | only a member takes elements, as their owner or as a replica                             |
//! | `bounded-sets`          | an owner adds nothing to a full set                                                      |
//! | `becomes-ideal`         | once the faults are over, each member has the right predecessor and r successors         |
//! | `keys-in-place`         | once the faults are over, the owner of a key and its successors have all of it           |
//! | `lookups-end`           | once the faults are over, no lookup of a client stays open                               |
//!
//! `invariants.rs` gives the names of these properties in Zave's model. Her invariant holds in every state,
//! because in her model a node always knows whether another node is alive. Here a silent node may only be
//! paused or partitioned, so the ring can temporarily break into several rings.
//!
//! Several invariants therefore apply only to a *quiet* ring. A ring is quiet when repair has nothing left to
//! do: every node has reached every other node and has stabilized with its successor, and no pointer has
//! changed.
//!
//! The guarantees for clients also need a repaired ring. Then all nodes name the right owner of a key
//! (workload `lookup`), and every element that was acknowledged is in its set (workload `set`). Before that,
//! a lookup may name a node that has left, and a read may miss elements.
//!
//! # Disk
//!
//! A node persists its pointers before it sends them to others, and continues with them after a restart. It
//! persists elements before it acknowledges them to a client, or confirms them to another node.
//!
//! # What is left out
//!
//! - Zave assumes a *base*: at least r + 1 members that no list skips, at any time. This keeps a successor
//!   list from wrapping around the whole ring. Nothing here enforces a base, since faults can remove most
//!   nodes. Instead, a list is cut off before it reaches its own node.
//! - Virtual nodes, which give each node many positions (IV-B). Without them, some nodes own several times as
//!   many keys as others.
//! - A leaving node does not inform its neighbours (IV-E.4). They learn it from its answer to their next
//!   question.
//! - Nodes do not coordinate when they leave. A node refuses to leave if it knows no other member, but the
//!   last two members can leave at the same time.
//! - Nodes delete nothing: they keep keys that they no longer own or replicate.
//! - Quorums. One node acknowledges an element, and replicas get it later. Until then it is unavailable if
//!   that node is down.
//! - A set must fit into one message, so an owner refuses more than 256 elements. If several nodes believe
//!   that they own the key, each accepts that many. With very large numbers as elements, their union would
//!   not fit.
//!
//! # Departures
//!
//! - Neither paper's protocol merges two separate rings, such as a partition leaves behind. Stoica et al.
//!   propose that nodes remember others and look themselves up through them (VII). Here each node knows the
//!   names of all nodes from its start, and looks itself up through each of them in turn. Lookups and repair
//!   use only what Chord lets a node know.
//! - When the first entry of a successor list is dead, Zave pads the list with the next identifier, whether
//!   or not a node has it. Here the list is one entry shorter until the new successor answers.
//!
//! # Try it
//!
//! When the owner of a key dies, its successor takes over.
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
mod replication;
mod segment;
mod store;

mod node;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{
    Ask, ChordProtocol, CopyId, Elements, HandoverId, LookupId, Message, Page, Probe, Receipt, Record, Reply,
    Request, Timer,
};
pub use ring::{Pointers, Position};
pub use segment::Segment;
pub use system::Chord;

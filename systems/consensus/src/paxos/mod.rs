//! Multi-Paxos: agreement on one value after the other, and a log made of them.
//!
//! # The problem
//!
//! Several nodes must choose one of the values that are proposed to them, although messages are lost, delayed
//! and repeated, and nodes stop and restart. They must never choose two values, and only one that was
//! proposed, and no node may take a value for chosen that is not (2.1). A service that continues when some of
//! its nodes fail needs such a choice for each position of a log of commands, which every node then applies
//! in the same order (3).
//!
//! The chapter follows Leslie Lamport, *Paxos Made Simple* (2001); section numbers without a title are from
//! this paper. What it leaves open, above all how nodes catch up and discard old slots, follows the needs
//! that Robbert van Renesse and Deniz Altinbuken describe in *Paxos Made Moderately Complex* (2015), cited as
//! PMMC.
//!
//! # The protocol
//!
//! Every node plays every role. Each position of the log, a *slot*, is an instance of the algorithm that
//! [`synod`](crate::synod) is about. That chapter begins a ballot for each decree. This one begins a ballot
//! for all slots to come, so a leader that stays pays only for phase 2.
//!
//! A node that receives nothing from a leader for a while begins a *ballot*: a round and its own name, so
//! that no two nodes ever use the same. In phase 1 it asks the acceptors to promise that they accept nothing
//! below this ballot, for all slots at once, and to report what they have accepted so far. Two nodes that
//! compete can defeat each other in turn, so timeouts are random and grow with every defeat. `proposer.rs`
//!
//! With the promises of a quorum it leads. For each reported slot it proposes the value that was accepted in
//! the highest ballot, and no-ops in the gaps between them. The requests of clients follow. This is phase 2,
//! and all that a command costs while the leader stays. A client names its session and numbers its requests,
//! so a request that it repeats is answered from memory. Reads take slots as commands do. `leader.rs`
//!
//! An acceptor keeps its promise and what it accepted on disk, and informs every learner about what it
//! accepts. `acceptor.rs`
//!
//! A learner takes a value for chosen when a quorum accepted it in one ballot. Leaders say in their
//! heartbeats how far they know the log, and a node that missed something asks for it. Every node applies the
//! chosen values in the order of the slots; the leader then answers the client. From time to time a node
//! persists its state and discards the votes and values before it. A node that needs them gets the state, in
//! chunks. `learner.rs`
//!
//! # What must hold
//!
//! | invariant               | says                                                                  | section  |
//! |-------------------------|-----------------------------------------------------------------------|----------|
//! | `agreement`             | one value is chosen for a slot                                        | 2.1      |
//! | `validity`              | what is chosen was proposed                                           | 2.1      |
//! | `chosen-is-kept`        | a ballot above one that chose a value proposes that value             | 2.2, P2b |
//! | `one-value-per-ballot`  | a ballot has one value for a slot                                     | 2.2      |
//! | `promises-never-fall`   | the ballot that an acceptor promised never falls, restarts included   | 2.2, 2.5 |
//! | `nothing-below-promise` | an acceptor accepts nothing below its promise, restarts included      | 2.2, P1a |
//! | `answers-survive`       | an acceptor has given the answers that others count, and remembers them | 2.5    |
//! | `votes-are-kept`        | no restart loses a vote, and no leader ignores a vote of its quorum   | 2.5, P2c |
//! | `proposals-end`         | once the faults are over, every proposal is chosen and answered       | 2.4      |
//! | `all-caught-up`         | once the faults are over, every node learns all that is chosen        | 2.3      |
//! | `leader-is-highest`     | once the faults are over, no node has promised more than a leader     | 2.4      |
//! | `states-agree`          | all nodes have the same state after the same slot                     | 3        |
//! | `applied-in-order`      | a node applies the slots in order, and its state never goes back      | 3        |
//! | `progress-is-kept`      | a node applies what it has learned, and restarts with its snapshot    | 3        |
//!
//! They are checked with the [probes](Probe). A value comes with its ballot of origin and a digest of all of
//! it, a state with a digest of the whole state.
//!
//! # Disk
//!
//! Under the [law of effects](rashomon_core::Effect), what stands below a `persist` happens after it. The
//! acceptor's promise and votes are persisted before the answer that mentions them (2.5). Apart from the
//! snapshot, nothing else is on disk. Three things need an argument.
//!
//! *A proposer never uses a ballot twice,* although it persists none. Before the first request of a ballot
//! leaves the node, its own acceptor has promised that ballot, durably. After a restart, the node begins
//! above what its acceptor promised. This matters because proposals leave the node *before* its own acceptor
//! has them on disk. A node that lost power in between has forgotten what it proposed.
//!
//! *A learner persists nothing.* What is chosen follows from what acceptors have. So a node that restarts
//! continues from its snapshot and asks others. If all have lost power, the next leader proposes everything
//! again.
//!
//! *An acceptor that discards votes* has applied those slots, and says in every promise up to where values
//! are chosen. A new leader proposes nothing there and fetches the state instead, from any node that has it.
//! If no live node has it, the leader steps down, because the promises of another quorum may not need it.
//!
//! # What is left out
//!
//! - Reconfiguration (3, end; PMMC 4.4): the nodes are fixed.
//! - Leases, and reads outside the log (PMMC 4.5): a read costs what a write does.
//! - Sessions never expire; a plan bounds their number. A command without a session runs as often as it is
//!   sent.
//!
//! # Departures
//!
//! - PMMC splits a leader into scouts and commanders. Here they are what a proposer knows while it prepares,
//!   and what a leader knows about an open slot.
//! - A leader that gets no answers from a quorum for an election timeout steps down, so that one that is cut
//!   off does not keep clients waiting. Safety does not rely on it.
//! - A node whose ballot is not answered does not begin another: it repeats its requests. So one that was cut
//!   off comes back with a ballot that is only a little too high.
//!
//! # Try it
//!
//! A new leader learns from a quorum what the old one has decided. Without a quorum, nothing is decided.
//!
//! ```sh
//! rashomon shell paxos <<'END'
//! write x 1 until ok
//! kill leader
//! read x until 1
//! status
//! heal
//! kill majority
//! read x until fail
//! heal
//! read x until 1
//! END
//! ```

mod protocol;
mod system;

mod node;

mod acceptor;
mod leader;
mod learner;
mod proposer;

mod bugs;
mod invariants;

#[cfg(test)]
mod golden;

pub use node::PaxosNode;
pub use protocol::{
    Ballot, Message, Operation, PaxosProtocol, Probe, Record, Report, Slot, Timer, Value, Vote,
};
pub use system::Paxos;

//! Multi-Paxos: agreement on one value after the other, and a log made of them.
//!
//! # The problem
//!
//! [The Synod](crate::synod) lets nodes choose one value, although messages are lost and nodes restart. A
//! service that survives the failure of some nodes makes such a choice for each position in a log of
//! commands. Every node then applies the same commands in the same order (3).
//!
//! The implementation follows Leslie Lamport, *Paxos Made Simple* (2001); section numbers without a title are
//! from this paper. The paper leaves some questions open, above all how nodes catch up and discard old parts
//! of the log. For those, the code follows Robbert van Renesse and Deniz Altinbuken, *Paxos Made Moderately
//! Complex* (2015), cited as PMMC.
//!
//! # The protocol
//!
//! As in the Synod, every node is a *proposer*, an *acceptor* and a *learner*. A *quorum* is a majority of
//! the acceptors.
//!
//! Each position of the log is a *slot*. The Synod runs both of its phases for every value, and Multi-Paxos
//! runs phase 1 once for all future slots.
//!
//! A node that receives nothing from a leader for a while begins a *ballot*, an attempt to become leader. Two
//! competing nodes can keep interrupting each other with higher ballots, so timeouts are random and grow with
//! every lost ballot. `proposer.rs`
//!
//! For each slot that the promises of a quorum report, the new leader proposes the value that was accepted in
//! the highest ballot. It fills the gaps between these slots with no-ops, and uses the following slots for
//! the requests of clients, including reads. Under load, it proposes them in batches. A repeated command runs
//! once, as in [Raft](crate::raft). `leader.rs`
//!
//! The leader's heartbeats say up to which slot values are chosen, so a node can ask for a value that it has
//! missed. From time to time a node persists a snapshot of its state, and discards old values and its
//! *votes*, the records of what it accepted. A node that asks for discarded slots gets the snapshot instead,
//! in chunks. `learner.rs`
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
//! # Disk
//!
//! Every node follows the rule [persist before send](crate::raft). An acceptor persists its promise and its
//! votes before it sends the answer that mentions them (2.5, `acceptor.rs`). Apart from the snapshot, nothing
//! else is on disk.
//!
//! *A proposer never uses a ballot twice,* although it does not persist its ballots. Before the first request
//! of a ballot leaves the node, its own acceptor has promised that ballot, durably. After a restart, the node
//! begins above what its acceptor promised. This matters because proposals leave the node *before* its own
//! acceptor has them on disk. A node that lost power in between has forgotten what it proposed. If it used
//! the ballot again, it could propose a second value for the same slot.
//!
//! *A learner persists nothing.* The chosen values can always be recovered from the votes of the acceptors.
//! So a node that restarts continues from its snapshot and asks others. If all have lost power, the next
//! leader proposes everything again.
//!
//! *An acceptor may discard votes* for slots that its node has applied. Each promise then says up to which
//! slot the votes are discarded, so that a new leader does not mistake those slots for empty. The leader
//! proposes nothing for them, and fetches the state from any node that has it. If no reachable node has the
//! state, the leader steps down, because a different quorum may still have the votes.
//!
//! # What is left out
//!
//! - Reconfiguration (3, end; PMMC 4.4): the nodes are fixed.
//! - Leases, and reads outside the log (PMMC 4.5): a read takes a slot, and so costs as much as a write.
//! - Client sessions never expire, which is acceptable because a test run creates a limited number of them. A
//!   command without a session is not deduplicated: it runs as often as it is sent.
//!
//! # Departures
//!
//! - PMMC splits a leader into subprocesses: *scouts* for phase 1 and *commanders* for phase 2. Here both are
//!   plain data inside the proposer.
//! - A leader that gets no answers from a quorum for an election timeout steps down, so that an isolated
//!   leader does not keep clients waiting. Safety does not rely on it.
//! - A node that gets no answers repeats its requests instead of beginning a higher ballot. So the ballot
//!   number of an isolated node does not keep growing.
//!
//! # Try it
//!
//! A write survives its leader. Without a quorum, nothing is decided.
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
mod views;

#[cfg(test)]
mod golden;

pub use node::PaxosNode;
pub use protocol::{
    Ballot, Message, Operation, PaxosProtocol, Probe, Record, Report, Slot, Timer, Value, Vote,
};
pub use system::Paxos;

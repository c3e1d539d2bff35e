//! The Synod: agreement on one value, and nothing else.
//!
//! # The problem
//!
//! Several processes can propose values, and a single one of these must be chosen. Only a proposed value may
//! be chosen, only one value is chosen, and a process never learns that a value is chosen unless it is (2.1).
//! Processes run at any speed, stop and restart. Messages take any time, and can be duplicated and lost, but
//! not corrupted.
//!
//! The implementation follows Leslie Lamport, *Paxos Made Simple* (2001), section 2; section numbers without
//! a title refer to it. The algorithm is the Synod of his *The Part-Time Parliament* (1998), where priests
//! are nodes and a *decree* is what they decide. Here there are many decrees, one for each key that a client
//! names, and they are independent.
//!
//! # The protocol
//!
//! Every node plays three roles: proposer, acceptor and learner.
//!
//! A *proposer* with a request begins a *ballot*, an attempt to get a value chosen. Its number consists of a
//! counter and the name of the node, so two proposers never use the same number.
//!
//! In phase 1, the proposer asks the acceptors to promise that they will accept nothing in a lower ballot,
//! and to report what they have accepted so far. The promises of a majority show everything that may have
//! been chosen in lower ballots.
//!
//! In phase 2, the proposer asks the acceptors to accept the value that was reported with the highest ballot.
//! Only if none was reported may it propose the value of its client. `proposer.rs`
//!
//! An *acceptor* keeps two things on disk: the highest ballot that it promised, and what it accepted last.
//! `acceptor.rs`
//!
//! A *learner* knows that a value is chosen when a majority has accepted it in one ballot. `decree.rs`
//!
//! When a client asks a node for the chosen value and the node does not know it, its proposer issues a
//! proposal, as the paper says (2.3). If a value may be chosen already, that proposal gets it chosen. If a
//! majority has accepted nothing, there is no value to propose, and the answer is that none is chosen. This
//! answer was true when the ballot began. A client that asks during the ballot gets the same answer, which
//! may be out of date by then.
//!
//! # What must hold
//!
//! | invariant               | says                                                                             | section  |
//! |-------------------------|----------------------------------------------------------------------------------|----------|
//! | `agreement`             | one value is chosen for a key                                                    | 2.1      |
//! | `chosen-is-kept`        | every ballot above one that chose a value proposes that value                    | 2.2, P2b |
//! | `highest-is-adopted`    | a proposer adopts the highest proposal that an acceptor of its majority accepted | 2.2, P2c |
//! | `one-value-per-ballot`  | a ballot has one value                                                           | 2.2      |
//! | `promises-never-fall`   | the ballot that an acceptor promised never falls, also after restarts            | 2.2, 2.5 |
//! | `nothing-below-promise` | an acceptor accepts nothing below its promise, also after restarts               | 2.2, P1a |
//! | `answers-survive`       | an acceptor has given the answers that others count, and remembers them         | 2.5      |
//! | `votes-survive`         | an acceptor has cast the votes that learners count, and restarts with its last   | 2.5      |
//! | `ballots-rise`          | a node begins a ballot above all that it began or promised, also after restarts  | 2.5      |
//! | `ballots-end`           | once the faults are over, every client gets its answer                           | 2.4      |
//!
//! P1a, P2b and P2c are the paper's names for the steps of its proof. P2b follows from P2c by induction over
//! the ballots, and agreement follows from P2b. The paper derives the algorithm in that order, so a run that
//! violates an invariant shows which step of the proof it breaks. In addition, the checker `consensus`
//! verifies from the clients' history that the chosen value was proposed by a client.
//!
//! # Disk
//!
//! Every node follows the rule [persist before send](rashomon_core::Effect): when its code calls `persist`,
//! all later messages and replies are held back until that record is on disk. An acceptor persists its
//! promises and acceptances before it sends them (2.5).
//!
//! A proposer persists nothing, and still never reuses a ballot. Before the first request of a ballot leaves
//! the node, the acceptor on the same node has promised that ballot on disk, and after a restart the proposer
//! begins above it. A learner persists nothing either, since a new ballot can find the chosen value again.
//!
//! # How multi-Paxos extends it
//!
//! [`paxos`](crate::paxos) uses the same ballots and makes a log of such decrees. It adds what the Synod
//! lacks. One promise covers all slots, so a leader runs phase 1 only when the leader changes. There is one
//! leader, so proposers do not defeat each other. There is an order, so values are commands that every node
//! applies alike. There are snapshots, so old decrees can be deleted. The argument for safety stays the same.
//!
//! # What is left out
//!
//! - There is no leader, which the paper calls the distinguished proposer (2.4). Each node proposes when a
//!   client asks it, and waits for a random time that grows with every lost ballot. Progress is likely but
//!   not certain, because proposers can keep interrupting each other.
//! - Decrees are never deleted: a node keeps a promise and an accepted proposal for each key. A test run uses
//!   a limited number of keys.
//! - A learner that missed a message does not ask the acceptors, since a majority that accepted in different
//!   ballots would not give it the answer (2.3). When a client asks, the node begins a ballot.
//!
//! # Try it
//!
//! A decision stands, even for a proposer that was cut off when it was made. Its phase 1 finds the value, so
//! its own proposal is never used.
//!
//! ```sh
//! rashomon shell synod <<'END'
//! partition n1
//! propose x @n2 until ok
//! heal
//! propose x @n1 until ok
//! learn x @n1 until ok
//! END
//! ```

mod config;
mod protocol;

mod acceptor;
mod decree;
mod proposer;

mod bugs;
mod invariants;
mod views;

mod system;

#[cfg(test)]
mod golden;

pub use protocol::{Message, Probe, Record, Reply, Request, SynodProtocol, Timer, Value, Vote};
pub use system::Synod;

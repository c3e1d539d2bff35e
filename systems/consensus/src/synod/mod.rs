//! The Synod: agreement on one value, and nothing else.
//!
//! # The problem
//!
//! Several processes can propose values, and a single one of these must be chosen. Only a proposed value may
//! be chosen, only one value is chosen, and a process never learns that a value is chosen unless it is (2.1).
//! Processes stop and restart, and messages can be delayed, duplicated and lost.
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
//! In phase 1, an acceptor promises to accept nothing in a lower ballot. The promises of a majority show
//! everything that may have been chosen in lower ballots. So phase 2 proposes the value that was reported
//! with the highest ballot, if there is one. `proposer.rs`
//!
//! An *acceptor* keeps on disk the highest ballot that it promised, and what it accepted last. `acceptor.rs`
//!
//! A *learner* counts the acceptances of each ballot. `decree.rs`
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
//! P1a, P2b and P2c are the paper's names for the steps of its proof. A run that violates an invariant shows
//! which step of the proof it breaks. In addition, the checker `consensus` verifies from the clients' history
//! that the chosen value was proposed by a client.
//!
//! # Disk
//!
//! An acceptor [persists before it sends](crate::raft) (2.5).
//!
//! A proposer and a learner persist nothing. [Multi-Paxos](crate::paxos), which makes a log of such decrees,
//! explains why that is safe.
//!
//! # What is left out
//!
//! - There is no leader, which the paper calls the distinguished proposer (2.4). Each node proposes when a
//!   client asks it, and waits for a random time that grows with every lost ballot. Progress is likely but
//!   not certain, because proposers can keep interrupting each other.
//! - Decrees are never deleted: a node keeps a promise and an accepted proposal for each key. After a
//!   restart, it loads old ones from a snapshot when it needs them.
//! - A learner that missed a message does not ask the acceptors, since a majority that accepted in different
//!   ballots would not give it the answer (2.3). When a client asks, the node begins a ballot.
//!
//! # Try it
//!
//! This script repeats the second picture.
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

pub use acceptor::Acceptor;
pub use protocol::{Message, Probe, Record, Reply, Request, SynodProtocol, Timer, Value, Vote};
pub use system::Synod;

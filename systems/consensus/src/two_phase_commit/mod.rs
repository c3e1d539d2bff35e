//! Two-phase commit: a transaction over several nodes takes effect on all of them or on none.
//!
//! # The problem
//!
//! An amount moves from one account to another, and different nodes keep the two accounts. Each node can make
//! its own change all or nothing, with a log. But one node may crash when the other has made its change, and
//! then money is lost or created. So no node may go ahead before all are certain that they can, and once one
//! has gone ahead all must follow, whatever crashes meanwhile. That is *atomic commitment*.
//!
//! Two-phase commit is by Jim Gray, *Notes on Data Base Operating Systems* (1978), and Butler Lampson and
//! Howard Sturgis, *Crash Recovery in a Distributed Data Storage System* (1979). This chapter follows the
//! variant *presumed abort* of C. Mohan, Bruce Lindsay and Ron Obermarck, *Transaction Management in the R\*
//! Distributed Database Management System* (1986), which most databases use. It also follows Philip
//! Bernstein, Vassos Hadzilacos and Nathan Goodman, *Concurrency Control and Recovery in Database Systems*
//! (1987), chapter 7.
//!
//! # The system
//!
//! A bank has six accounts. The first node is the *coordinator*, which accepts all requests. The others are
//! *participants*, and each keeps a range of the accounts. A transaction moves an amount between two accounts
//! of a bank, or reads all of them. An account keeps a list of its transfers beside its balance. So a reader
//! can check of each transfer whether it is in both accounts. `account.rs`
//!
//! # The protocol
//!
//! *Execution.* The coordinator sends the operation to all participants that it concerns. A participant takes
//! the locks, shared to read and exclusive to change, and computes the after-images. If a lock is not free or
//! the balance is too small, it refuses, and the transaction aborts. No transaction waits for a lock, so
//! there is no deadlock. Until it votes, a participant may abort on its own. `participant.rs`
//!
//! *The first phase.* When all have executed the operation, the coordinator asks them to vote. A participant
//! that changes something persists its after-images and votes *yes*. From then on it is *in doubt*: it may
//! neither abort nor commit before it knows the decision. One that only reads votes *read-only*, releases its
//! locks, and is finished. One that has lost its part votes *no*. `coordinator.rs`
//!
//! *The second phase.* When all have voted, and none voted no, the coordinator persists a record that it
//! commits. That record is the decision: before it nothing has happened, and after it everything has. The
//! coordinator answers the client and informs the participants. They install the after-images, persist the
//! decision, release their locks, and acknowledge. Then the coordinator may forget the transaction.
//!
//! *Locks.* There is a moment at which a transaction holds all its locks: after the last execution and before
//! the first vote. A changed account is locked until the decision is known. This is strict two-phase locking,
//! so transactions are serializable, in an order that agrees with real time. Two details serve it. Execution
//! is separate from the vote: a reader that released one account before it locked another could see half of a
//! transfer. And a request to vote names the incarnation of the process that executed the operation: locks
//! are in memory, so a participant that crashed in between did not hold them all the time.
//!
//! # Presumed abort
//!
//! | record                      | forced? | why                                                                       |
//! |-----------------------------|---------|---------------------------------------------------------------------------|
//! | participant: prepared       | yes     | before its vote, which promises that it can commit also after a crash     |
//! | coordinator: commit         | yes     | before any node knows it: the record is the decision                      |
//! | participant: commit         | yes     | before it acknowledges, since the coordinator then forgets                |
//! | participant: abort          | no      | without it, the participant asks again, and gets the same answer          |
//! | coordinator: abort          | none    | the coordinator presumes that a transaction which it does not know aborted |
//! | coordinator: end            | no      | without it, all writers get the decision again, and acknowledge it again  |
//! | a participant that reads    | none    | the decision makes no difference to it                                    |
//!
//! The presumption needs names that are used only once, so the coordinator counts its starts on disk. A
//! *forced* record is durable before what follows it in the code happens, by the [law of
//! effects](rashomon_core::Effect). A record that is not forced comes last in its step.
//!
//! # Failures
//!
//! A participant in doubt asks the coordinator and the other writers. Any of them that knows the decision
//! sends it. A writer that has not voted aborts, and then knows it. If none knows, the participant is
//! *blocked* and keeps its locks; it reports this with the probe `blocked`. **That is allowed**: while the
//! coordinator is down, possibly no other node knows what it decided. `termination.rs`
//!
//! A coordinator that restarts sends the decision for all committed transactions in its log that have not
//! ended, and presumes all others aborted. A participant that restarts is in doubt of the transactions that
//! its log shows as prepared; it locks their accounts and asks. Every message can be lost, duplicated and
//! late. An unanswered message is repeated, a duplicate gets the same answer as the first, and a finished
//! transaction does not start again.
//!
//! A client without an answer repeats its request under the same name. The coordinator knows what happened to
//! it: from the log for a commit, and from memory for an abort. What it forgot in a crash is aborted, and may
//! start again. `sessions.rs`
//!
//! # What must hold
//!
//! | invariant             | says                                                                                     |
//! |-----------------------|------------------------------------------------------------------------------------------|
//! | `ac1-agreement`       | all nodes that decide decide the same, also after recovery (AC1 of Bernstein et al., 7.3) |
//! | `ac2-irreversible`    | no node changes a decision, or resumes a transaction that it has committed (AC2)         |
//! | `ac3-unanimity`       | the decision is to commit only if all voted yes (AC3)                                    |
//! | `ac4-non-triviality`  | the coordinator does not abort a transaction for which all voted yes (AC4)               |
//! | `ac5-termination`     | once the faults are over, all nodes decide, and release their locks (AC5)                |
//! | `begun-once`          | every transaction has a new name, and a transfer begins at most one in an epoch          |
//! | `executed-once`       | an incarnation of a participant executes a transaction at most once                      |
//! | `steps-in-order`      | all lock, all vote, the coordinator commits, all writers commit, and then it forgets     |
//! | `votes-survive`       | a participant that voted yes remembers it after a crash                                  |
//! | `commits-survive`     | a participant that committed knows after a crash that the transaction is over            |
//! | `sessions-survive`    | after a crash, the coordinator knows which requests committed                            |
//! | `locks-held-in-doubt` | a participant that voted yes keeps its locks until it knows the decision                 |
//! | `exclusive-locks`     | an account that a transaction may change is locked by no other                           |
//! | `bounded-accounts`    | no transfer is prepared for a full account                                               |
//!
//! Clients see a violation of AC5 in the final reads, which need every lock.
//!
//! # What is left out
//!
//! - There is one coordinator. In R\* the node where a transaction begins coordinates it, and coordinators
//!   form a tree.
//! - The last participant's vote and the decision are not combined, and a transaction with one participant
//!   takes both phases.
//! - Sessions never expire; a plan bounds their number. An account takes a bounded number of transfers.
//! - No operator can decide for a participant in doubt.
//!
//! # Try it
//!
//! A transfer changes accounts at two participants, or at neither. It needs all of them, and the
//! coordinator.
//!
//! ```sh
//! rashomon shell two_phase_commit <<'END'
//! transfer bank 0 1 5 until ok
//! read bank until balance=25
//! # The balance is too small.
//! transfer bank 0 1 100 until fail
//! kill n2
//! transfer bank 0 1 5
//! heal
//! read bank until ok
//! END
//! ```

mod config;
mod protocol;

mod account;

mod coordinator;
mod sessions;

mod participant;
mod termination;

mod bugs;
mod invariants;

mod system;

#[cfg(test)]
mod golden;

pub use account::{ACCOUNTS, Account, AccountId, AccountNumber, MAX_TRANSFERS, OPENING, Transfer, Write};
pub use protocol::{
    Answer, CoordinatorRecord, Decision, Message, Operation, ParticipantRecord, Probe, Record, Refusal,
    Reply, Request, Timer, TransactionId, TwoPhaseCommitProtocol, Vote,
};
pub use system::TwoPhaseCommit;

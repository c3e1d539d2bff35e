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
//! Howard Sturgis, *Crash Recovery in a Distributed Data Storage System* (1979). This implementation follows
//! the variant *presumed abort* of C. Mohan, Bruce Lindsay and Ron Obermarck, *Transaction Management in the
//! R\* Distributed Database Management System* (1986), which most databases use. It also follows Philip
//! Bernstein, Vassos Hadzilacos and Nathan Goodman, *Concurrency Control and Recovery in Database Systems*
//! (1987), chapter 7.
//!
//! # The system
//!
//! A bank has six accounts. Each *participant* keeps a range of them, and the *coordinator* accepts all
//! requests. A transaction moves an amount between two accounts of a bank, or reads all of them. An account
//! keeps a list of its transfers beside its balance. So a reader can check of each transfer whether it is in
//! both accounts. `account.rs`
//!
//! # The protocol
//!
//! *Execution.* A participant takes shared locks to read, and exclusive locks for a later change. If a lock
//! is not free or the balance is too small, it refuses, and the transaction aborts. No transaction waits for
//! a lock, so there is no deadlock. Until it votes, a participant may abort on its own. `participant.rs`
//!
//! *The first phase.* A participant that changes something, a *writer*, is *in doubt* once it has voted
//! *yes*. One that only reads votes *read-only*, and releases its locks. A participant that has aborted its
//! part, or lost it in a crash, votes *no*. `coordinator.rs`
//!
//! *The second phase.* The coordinator's commit record is the decision: a crash before it is on disk aborts
//! the transaction, and no crash afterwards can undo the commit.
//!
//! *Locks.* There is a moment at which a transaction holds all its locks: after the last execution and before
//! the first vote. This is strict two-phase locking, so transactions are serializable, in an order that
//! agrees with real time.
//!
//! Two details make sure that all locks are really held at the same time. First, voting starts only after all
//! participants have executed. Otherwise a reader could release one account before it locked another, and see
//! half of a transfer. Second, a request to vote names the *incarnation* that executed the operation, a
//! random id of the participant's process. Locks are only in memory, so a participant that has restarted
//! since then has lost them, and votes no.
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
//! *Presumed abort* means that the coordinator answers "aborted" for any transaction that it does not know,
//! so it never has to log an abort. This requires that transaction ids are never reused. Each id therefore
//! contains the coordinator's *epoch*, a count of its starts that it keeps on disk.
//!
//! A *forced* record must be on disk before the node goes on. Messages [wait for earlier
//! records](crate::raft), so the code persists forced records before it sends, and the others last.
//!
//! # Failures
//!
//! A participant in doubt can also learn the decision from another writer. A writer that has not voted
//! aborts, which settles the decision, since a commit needs its vote. If no node knows, the participant
//! reports the event `blocked`. **That is allowed**: while the coordinator is down, possibly no other node
//! knows what it decided. `termination.rs`
//!
//! A participant that restarts is in doubt of the transactions that its log shows as prepared; it locks their
//! accounts and asks for the decision.
//!
//! An unanswered message is repeated, a duplicate gets the same answer as the first, and a finished
//! transaction does not start again.
//!
//! If a client repeats a request, the coordinator knows what happened to it: from the log for a commit, and
//! from memory for an abort. If the coordinator has forgotten the request in a crash, its transaction is
//! aborted, so the request can safely run again. `sessions.rs`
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
//! # What is left out
//!
//! - There is one coordinator. In R\* the node where a transaction begins coordinates it, and coordinators
//!   form a tree.
//! - The last participant's vote and the decision are not combined, and a transaction with one participant
//!   takes both phases.
//! - Client sessions never expire; a test run creates a limited number of them. An account accepts a limited
//!   number of transfers, because its list of transfers must fit into one message.
//! - No operator can decide for a participant in doubt.
//!
//! # Try it
//!
//! A transfer changes both accounts, or neither.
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
mod views;
mod figures;

mod system;

#[cfg(test)]
mod golden;

pub use account::{ACCOUNTS, Account, AccountId, AccountNumber, MAX_TRANSFERS, OPENING, Transfer, Write};
pub use protocol::{
    Answer, CoordinatorRecord, Decision, Message, Operation, ParticipantRecord, Probe, Record, Refusal,
    Reply, Request, Timer, TransactionId, TwoPhaseCommitProtocol, Vote,
};
pub use system::TwoPhaseCommit;

//! Sagas: a transaction over several services, in which a failure is repaired by compensation instead of
//! prevented by locks.
//!
//! # The problem
//!
//! An order needs stock and money, and each belongs to a service with its own database. Two-phase commit
//! would hold locks in all of them while any one is down. A *saga* lets each step commit at once. If a later
//! step fails, *compensations* undo the earlier ones. There is no isolation: other sagas see the states in
//! between.
//!
//! Sagas are by Hector Garcia-Molina and Kenneth Salem, *Sagas* (1987). The paper has one database. Between
//! services, a step that timed out may have run, may run later, or may arrive after its own compensation.
//!
//! # The protocol
//!
//! The *registry* tracks which nodes are alive. Each node holds a *lease* there, which expires unless the
//! node renews it. Nodes cache the registry's last list, so they keep working while it is down. `registry.rs`
//!
//! A refusal by a *gateway* must mean that the call has no effect. So the gateway refuses a call only if it
//! has not forwarded it, or if the call's id already belongs to a saga with different steps. `gateway.rs`
//!
//! The *orchestrator* writes each saga to the *saga log* before it answers, and each step before it sends its
//! command. When a step is refused or times out, or the orchestrator restarts, it compensates in reverse
//! order: *backward recovery* (4). It also compensates a step whose result it does not know, since that step
//! may have run.
//!
//! A payment cannot be undone. Once its command is sent, the saga therefore uses *forward recovery* (5):
//! commands are repeated until they have a result. For the same reason, only steps that cannot be refused may
//! follow a payment. `log.rs`, `orchestrator.rs`
//!
//! A *circuit breaker* keeps load away from a service that does not answer. It opens after three timeouts in
//! a row. A saga that can still be compensated then gives up at once instead of calling the service, as it
//! does if the registry does not list the service. After a pause, one command is let through to test whether
//! the service is back. `breaker.rs`
//!
//! The services `inventory` and `payment` refuse to give more than they have; a negative amount is a delivery
//! or a deposit.
//!
//! For each command, a service writes three things in one atomic record. The command's *idempotency key* is
//! an id by which the service recognises a retry. The entry in its *ledger* is the effect itself. The event
//! in its *outbox* is the result, which the service keeps sending until the orchestrator acknowledges it.
//!
//! A compensation can overtake its step. It then succeeds without changing anything, and the step is refused
//! if it arrives later. `service.rs`
//!
//! # What must hold
//!
//! | invariant      | says                                                                        |
//! |----------------|-----------------------------------------------------------------------------|
//! | `one-outcome`  | a saga ends in one way, also after a restart                                |
//! | `no-overdraft` | no step takes more than its service has                                     |
//! | `all-ended`    | after the faults, every saga ends, and every outbox is empty                |
//!
//! In addition, the checker `effects` verifies the paper's guarantee (section 1) from the ledgers and the
//! reported outcomes: each saga either runs all its steps, or compensates those that ran.
//!
//! # What is left out
//!
//! - Orchestrator, registry and services are single nodes. Sagas wait or are compensated while one is down.
//! - Save-points, from which a saga could resume after a partial rollback, and parallel steps. Events go
//!   straight to the orchestrator, without a message broker.
//! - Outcomes and idempotency keys never expire. A test run creates a limited number of them.
//! - The compensation of a delivery is never refused, so the stock can become negative if other sagas have
//!   already used the delivery.
//!
//! # Try it
//!
//! These are the sagas of the two pictures. A call has an amount for each service.
//!
//! ```sh
//! rashomon shell saga <<'END'
//! call 1 5 5 until ok
//! outcome 1 until committed
//! call 1 500 5 until ok
//! outcome 2 until compensated
//! ledger
//! END
//! ```

mod protocol;
mod system;

mod gateway;
mod registry;

mod breaker;
mod log;
mod orchestrator;

mod database;
mod service;

mod bugs;
mod invariants;
mod views;
mod figures;

#[cfg(test)]
mod tests;

pub use database::Database;
pub use log::SagaLog;
pub use protocol::{Command, Key, Message, Probe, Record, SagaProtocol, State, Steps, Timer};
pub use system::Saga;

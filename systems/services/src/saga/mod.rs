//! Sagas: a transaction over several services, in which a failure is repaired by compensation instead of
//! prevented by locks.
//!
//! # The problem
//!
//! An order needs stock and money, and each belongs to a service with its own database. Two-phase commit
//! would hold locks in all of them while any one is down. A *saga* lets each step commit at once. If a later
//! step fails, *compensations* undo the earlier ones. So the services see either T1..Tn, or T1..Tj Cj..C1.
//! Other sagas see the states in between.
//!
//! Sagas are by Hector Garcia-Molina and Kenneth Salem, *Sagas* (1987). The paper has one database. Between
//! services, a step that timed out may have run, may run later, or may arrive after its own compensation.
//!
//! # The protocol
//!
//! The *registry* lists the nodes that renew their leases. The others keep its last answer, so they work
//! while it is down. `registry.rs`
//!
//! A *gateway* validates a call and passes it to the orchestrator. It refuses a call only if it has not sent
//! it, or if a saga with this id has other steps. `gateway.rs`
//!
//! The *orchestrator* writes each saga to the *saga log* before it answers, and each step before it sends its
//! command. When a step is refused or times out, or the orchestrator restarts, it compensates in reverse
//! order: *backward recovery* (4). That includes the step whose result it does not know. A payment cannot be
//! undone. From its command on, the saga uses *forward recovery* (5): commands are repeated until they have a
//! result. Only steps that cannot be refused may follow it. `log.rs`, `orchestrator.rs`
//!
//! After three timeouts in a row, the *circuit breaker* of a service opens. Steps that can be given up then
//! fail at once, as they do for a service without a lease. After a pause, one command is let through as a
//! trial. `breaker.rs`
//!
//! The *services* are `order`, `inventory` and `payment`. The last two refuse to give more than they have; a
//! negative amount is a delivery or a deposit. A service writes one record for a command: its *idempotency
//! key*, the entry of the ledger, and the event with the result in its *outbox*. It repeats the event until
//! the orchestrator acknowledges it. A compensation without its step succeeds and changes nothing, and the
//! step is refused if it arrives later. `service.rs`
//!
//! # What must hold
//!
//! | invariant      | says                                                                        |
//! |----------------|-----------------------------------------------------------------------------|
//! | `one-outcome`  | a saga ends in one way, also after a restart                                |
//! | `no-overdraft` | no step takes more than its service has                                     |
//! | `all-ended`    | after the faults, every saga ends, and every outbox is empty                |
//!
//! The checker `effects` shows the guarantee of the paper (1) from the ledgers and the outcomes.
//!
//! # What is left out
//!
//! - Orchestrator, registry and services are single nodes. Sagas wait or are compensated while one is down.
//! - Save-points within a saga, and parallel steps. Events go straight to the orchestrator, without a broker.
//! - Outcomes and idempotency keys never expire; a plan bounds their number.
//! - The compensation of a delivery is never refused, so it can leave a debt.
//!
//! # Try it
//!
//! A saga has an amount for each service: order, inventory and payment. The second saga wants more stock
//! than there is, so its first step is compensated.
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

mod service;

mod bugs;
mod invariants;
mod views;

#[cfg(test)]
mod tests;

pub use protocol::{Command, Key, Message, Probe, Record, SagaProtocol, State, Steps, Timer};
pub use system::Saga;

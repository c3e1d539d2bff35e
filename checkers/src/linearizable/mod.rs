//! Linearizability: whether one order of the operations, consistent with real time, explains all results.
//!
//! An operation takes effect at one instant between its call and its return (Herlihy and Wing 1990). An
//! operation that ended `info` may take effect at any time after its call, or never. One that ended `fail`
//! did not happen. Keys are independent objects, and a history is linearizable if each of its objects is, so
//! each key is checked separately.
//!
//! A history passes through these steps:
//!
//! 1. `recording` keeps its operations while it is read, and splits them by key. Operations that constrain
//!    nothing are dropped. What remains is a `key_history`.
//! 2. `monitors` check the keys that meet their conditions, and `search` looks for an order for the other
//!    keys; `solver` schedules both.
//! 3. `witness` replays the orders found, with code that shares nothing with the monitors and the search.
//! 4. If a key has no order, `prefix` finds the *culprit*: the first impossible result on any key.
//! 5. `minimal_core` finds a few operations up to the culprit that rule out every order; `stale` knows them
//!    without a search in the commonest cases. With their `writers`, they are the `evidence`.
//! 6. `explain` describes the violation in words, and `details` has the data for a diagram.

mod data_type;
pub mod models;

mod key_history;
mod object;
mod recording;
mod states;

mod monitors;
mod search;
mod solver;

mod witness;

mod evidence;
mod minimal_core;
mod prefix;
mod stale;
mod writers;

mod details;
mod explain;

mod checker;

pub(crate) use checker::LATE_UNRECORDED;
pub use checker::Linearizable;
pub(crate) use checker::says_nothing;
pub use data_type::{CollectionOp, CounterOp, DataType, Effect, LockOp, ObjectType};
pub(crate) use key_history::{KeyHistory, NEVER};
pub(crate) use recording::key_histories;

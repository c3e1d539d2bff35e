//! Transactions over registers, where reads show only part of the order of writes.
//!
//! Written values are unique per key, so a read names the transaction that wrote the value. A history is
//! checked in four ways:
//!
//! - A serial order of all transactions that explains every read proves every level. A quick search finds
//!   most of them ([`serialization`]).
//! - A cycle of known dependencies violates levels ([`dependencies`]).
//! - For read atomic and causal consistency, the reads imply all relevant constraints on the commit order
//!   ([`commit_order`]).
//! - For the other levels, a search looks for an order of snapshots and commits ([`polygraph`], [`solver`]).
//!   If there is none, a small subset of transactions without such an order explains why
//!   ([`unserializable`]).
//!
//! An order is accepted only after a replay confirms it ([`witness`]).

mod history;

mod dependencies;

mod anomalies;
mod commit_order;

mod witness;

mod clauses;
mod serialization;

mod polygraph;
mod topological_order;

mod solver;

mod unserializable;

mod check;

mod operations;

pub(super) use history::RegisterWrites;
pub(crate) use operations::{Operation, check_operations};

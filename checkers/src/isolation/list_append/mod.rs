//! Transactions over lists.
//!
//! A read returns a list with all appends before it, in their order. So the longest read of a key is its
//! version order, and every other read must be a prefix of it ([`version_order`]). The version orders give
//! all dependencies between transactions ([`dependencies`]). They are not stored: a topological sort derives
//! them again, and leaves only the few transactions that may be on a cycle ([`suspects`]).

mod version_order;

mod history;

mod anomalies;
mod dependencies;
mod suspects;
mod unread_order;

mod check;

pub(super) use version_order::VersionOrders;

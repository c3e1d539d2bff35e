//! Isolation levels: which of them a history of transactions satisfies.
//!
//! A transaction is a list of micro-ops: `["append", key, value]` or `["w", key, value]`, and
//! `["r", key, value]`. The reads determine the edges of Adya's direct serialization graph. One transaction
//! comes before another if it wrote the previous version (ww), wrote what the other read (wr), or read the
//! previous version (rw). The history itself adds two kinds: the same process ran it earlier (process), or it
//! ended before the other began (realtime).
//!
//! A cycle of such edges is an anomaly. The kinds of its edges give its name, and decide which levels it
//! violates.
//!
//! - [`Isolated::lists`]: transactions over lists, where a read shows the order of all appends before it.
//! - [`Isolated::registers`]: transactions over registers, where reads show only part of the order of writes.
//! - [`Level`]: an isolation level. [`table`] prints which levels hold, are violated, or are unknown.
//!
//! [`sessions`] checks what each session of a register saw. [`bank`], [`long_fork`], [`causal`],
//! [`causal_reverse`] and [`adya`] look for single anomalies, in workloads that are made for them.
//!
//! Invariant: unless the budget runs out, a reported cycle is a shortest one of its kind in its strongly
//! connected component. The search takes polynomial time and has no timeout of its own.

mod level;

mod micro_ops;
mod parser;

mod batch;

mod graph;
mod transactions;

mod accesses;

mod findings;

mod anomalies;

mod shortest_cycle;

mod cycle;
mod cycle_search;

mod verdict;

mod list_append;
mod rw_register;

mod checker;

pub mod adya;
pub mod bank;
pub mod causal;
pub mod causal_reverse;
pub mod long_fork;
pub mod sessions;

pub use checker::Isolated;
pub(crate) use cycle::Reason;
pub(crate) use cycle_search::find_cycles;
pub(crate) use graph::{EdgeKinds, Graph};
pub use level::{Isolation, Level, Order};
pub(crate) use micro_ops::MicroOps;
pub(crate) use rw_register::{Operation, check_operations};
pub(crate) use transactions::Transactions;
pub use verdict::table;

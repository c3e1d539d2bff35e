//! Sets, records, queues and counters. These checkers track single values and do not search for an order of
//! operations.

pub mod counters;
pub mod queues;
pub mod records;
pub mod set;

//! Explains a violation of linearizability in words. The input is its *core*: a few operations that no order
//! explains.
//!
//! Known patterns have a specific name and reason, such as a stale read or a duplicate dequeue. For
//! everything else the explanation names the operations, and says where the longest possible order ends.

mod explainer;

mod collections;
mod grow_only;
mod locks;
mod registers;

pub(super) use explainer::explain;
pub(super) use locks::two_holders;

//! Explains a violation of linearizability in words. The input is its *core*: a few operations that no order
//! explains.
//!
//! The name follows from the result of the culprit and the history before it, so it is the same whether
//! values repeat or not. Known shapes of a core have a specific reason. For everything else the explanation
//! names the operations, and says where the longest possible order ends.

mod explainer;

mod collections;
mod grow_only;
mod locks;
mod registers;

pub(super) use explainer::{Explanation, explain};
pub(super) use locks::two_holders;

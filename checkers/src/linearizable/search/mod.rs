//! Depth-first search for an order of the operations on one key that explains their results.
//!
//! This is the algorithm of Wing and Gong (1993) with the memoization of Lowe (2017). A *configuration* is
//! the set of operations placed in the order so far, with the state they led to. A step places one more
//! operation: any that was called before the first return among those not yet placed. The unplaced operations
//! form a linked list of small numbers, so a step touches a few bytes however long the history is, and can be
//! undone exactly.
//!
//! *Definite* operations have returned and must be placed. *Pending* ones have not, and may be placed or left
//! out.
//!
//! Besides memoization, these rules keep the search small:
//!
//! - *Eager reads.* An operation that never changes any state is placed as soon as it is possible: waiting
//!   gains nothing. (That does not hold for an operation that merely leaves the *current* state unchanged.)
//! - *Pending operations last.* They are not in the main list. The search tries only those that lead to a
//!   state that some candidate requires.
//! - *Absorption.* Directly after a pending operation x, the search skips every operation that would lead to
//!   the same state without x, because then x would have had no effect.
//! - *Abandonment.* The search leaves a state only if no unplaced operation requires that state, or if an
//!   unplaced operation can restore it.
//! - *Dead writes.* A write whose value no unplaced operation requires is placed directly before another
//!   write.
//! - *Lookahead.* If states only grow, the search backtracks from a state that cannot reach a state that is
//!   required soon.
//! - *Allowance.* Later reads of a counter limit the sum of the pending adds that may be placed now.
//! - *Equal operations.* Of equal operations that could come next, such as two adds of 3, the search tries
//!   only the one that returns first. Any order that begins with another of them stays valid if the two are
//!   swapped.
//!
//! Abandonment and dead writes need to know every effect, so they are off if any effect is
//! [`Effect::Unknown`](crate::linearizable::Effect::Unknown). The last three rules apply only in that case.
//!
//! Queues and stacks have searches of their own, `queue` and `stack`, whose configurations do not contain the
//! values.

mod path;
mod pending;
mod visited;

mod allowance;
mod blockers;
mod pruning;

mod depth_first;

mod interval;
mod queue;
mod stack;

use super::key_history::{KeyHistory, SearchOp};
use crate::linearizable::ObjectType;

pub(crate) use depth_first::Progress;
pub(crate) use path::{FarthestConfiguration, Search};

/// One step of the queue or stack search costs about this many steps of the general search.
const COST: u64 = 16;

/// A search for a valid order of operations, which can be paused and resumed.
pub(crate) trait FindOrder: Send {
    /// Continues for about `steps` steps.
    fn run(&mut self, history: &mut KeyHistory, steps: u64) -> Progress;

    /// The order found.
    fn order(&self, history: &KeyHistory) -> Vec<u32>;

    /// The partial order that has reached farthest into the history so far.
    fn farthest(&mut self, initial: u32) -> FarthestConfiguration;

    /// The work and memory that the search has used.
    fn effort(&self) -> Effort;
}

/// The work and memory that a search has used.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Effort {
    /// How many operations must be placed.
    pub(crate) size: usize,
    /// The number of configurations visited.
    pub(crate) configurations: usize,
    /// The number of steps taken.
    pub(crate) steps: u64,
    /// The approximate memory in use, without the states of the object.
    pub(crate) bytes: usize,
}

/// The specialized search for this type of object, if there is one. `ops` must be sorted by call.
pub(crate) fn special(history: &KeyHistory, ops: &[SearchOp], seed: u64) -> Option<Box<dyn FindOrder>> {
    match history.object.object_type() {
        ObjectType::Queue => Some(Box::new(queue::QueueSearch::new(history, ops, seed)?)),
        ObjectType::Stack => Some(Box::new(stack::StackSearch::new(history, ops, seed)?)),
        _ => None,
    }
}

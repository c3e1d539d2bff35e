//! A counter that only grows: no read may have less than an earlier read and the adds between the two.
//!
//! This finds a counter that goes backwards in one pass, however many adds have no response. It finds no
//! order, since that is as hard as subset sum.

use super::Conflict;
use super::events::{Event, events};
use crate::linearizable::CounterOp;
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP};

/// A count that the counter has certainly reached, with the operations that prove it.
#[derive(Clone, Copy, Debug)]
struct Floor {
    count: i128,
    /// The read on which it rests, or [`NO_OP`] for the initial count.
    read: u32,
    /// The adds that were called after that read, and have returned, as a range of all such adds.
    adds: (usize, usize),
}

/// A read whose count is too low, with its proof. `None` if this pass finds none, or if the object is no
/// counter that only grows.
pub(super) fn find_conflict(history: &KeyHistory) -> Option<Conflict> {
    history.operations.first().and_then(|_| history.object.counter_op(0))?;
    let mut floor = Floor { count: 0, read: NO_OP, adds: (0, 0) };
    // The highest read gives a shorter proof, where it is enough.
    let mut highest = floor;
    let mut adds = Vec::new();
    for event in events(history) {
        let (Event::Call(op) | Event::Return(op)) = event;
        match (event, history.object.counter_op(op as usize)?) {
            (Event::Call(_), CounterOp::Read(count)) if history.operations[op as usize].ret != NEVER => {
                if let Some(proof) = [highest, floor].into_iter().find(|proof| count < proof.count) {
                    let between = adds[proof.adds.0..proof.adds.1].iter().copied();
                    return Some(Conflict::between(between.chain([proof.read, op])));
                }
            }
            (Event::Return(_), CounterOp::Read(count)) => {
                let own = Floor { count, read: op, adds: (adds.len(), adds.len()) };
                for proof in [&mut floor, &mut highest].into_iter().filter(|proof| proof.count <= count) {
                    *proof = own;
                }
            }
            (Event::Return(_), CounterOp::Add(amount)) => {
                let read = history.operations.get(floor.read as usize);
                if read.is_none_or(|read| read.ret < history.operations[op as usize].call) {
                    adds.push(op);
                    floor.count += amount;
                    floor.adds.1 = adds.len();
                }
            }
            (Event::Call(_), _) => {}
        }
    }
    None
}

//! A priority queue where each value was inserted only once.
//!
//! A value is *critical* from the return of its insert to the call of its poll, because it is certainly in
//! the queue then. A poll can take effect when no greater value is critical; a poll that found the queue
//! empty, when no value is critical. Polls do not block each other: if two can take effect at once, the
//! greater value goes first. A value that is inserted as late as possible blocks polls only while it is
//! critical. So a sweep that applies each poll as early as possible finds an order if one exists.
//!
//! A pending insert takes effect directly before its poll, if its value was polled. Keys with pending polls
//! are left to the search.

use std::collections::BinaryHeap;

use super::cover::Cover;
use super::events::{Event, events};
use super::values::OpsByValue;
use super::{Conflict, Decision};
use crate::linearizable::CollectionOp;
use crate::linearizable::key_history::{KeyHistory, NEVER, NO_OP};

/// Checks one key of a priority queue. An error says why the key needs the general search instead.
pub(super) fn check(history: &KeyHistory) -> Result<Decision, &'static str> {
    let ops = OpsByValue::new(history)?;
    if !ops.pending_removals.is_empty() {
        return Err("some polls have no response");
    }
    Ok(ops.check_values(history).and_then(|()| Sweep::new(history, &ops).run()))
}

/// The queue at one moment of the sweep.
struct Sweep<'v> {
    history: &'v KeyHistory,
    /// For each insert its poll, and for each poll its insert, or [`NO_OP`].
    partner: Vec<u32>,
    /// Whether the operation is in the order.
    is_placed: Vec<bool>,
    /// The priority and the insert of each value that is certainly in the queue now. Stale entries are
    /// removed lazily.
    critical: BinaryHeap<(i64, u32)>,
    /// The open polls that have not taken effect: priority and poll.
    polls: BinaryHeap<(i64, u32)>,
    /// The open polls that found the queue empty and have not taken effect.
    empty_polls: Vec<u32>,
    /// For each insert, whether its poll has been called.
    is_poll_called: Vec<bool>,
    order: Vec<u32>,
}

impl<'v> Sweep<'v> {
    fn new(history: &'v KeyHistory, ops: &OpsByValue) -> Sweep<'v> {
        let count = history.operations.len();
        let mut partner = vec![NO_OP; count];
        for (insert, poll) in &ops.values {
            if *insert != NO_OP && *poll != NO_OP {
                partner[*insert as usize] = *poll;
                partner[*poll as usize] = *insert;
            }
        }
        Sweep {
            history,
            partner,
            is_placed: vec![false; count],
            critical: BinaryHeap::new(),
            polls: BinaryHeap::new(),
            empty_polls: Vec::new(),
            is_poll_called: vec![false; count],
            order: Vec::with_capacity(count),
        }
    }

    fn priority(&self, op: u32) -> i64 {
        let value = self.history.object.collection_op(op as usize).value();
        value.map_or(i64::MIN, |value| self.history.object.priority(value))
    }

    /// Appends an operation to the order, unless it is already there.
    fn place(&mut self, op: u32) {
        if !std::mem::replace(&mut self.is_placed[op as usize], true) {
            self.order.push(op);
        }
    }

    fn run(mut self) -> Result<Vec<u32>, Conflict> {
        for event in events(self.history) {
            match event {
                Event::Call(op) => self.on_call(op),
                Event::Return(op) => self.on_return(op)?,
            }
        }
        Ok(self.order)
    }

    fn on_call(&mut self, op: u32) {
        match self.history.object.collection_op(op as usize) {
            CollectionOp::Insert(_) => {
                // A poll that was called before the insert of its value can take effect from here on.
                let poll = self.partner[op as usize];
                if poll != NO_OP && self.is_poll_called[op as usize] {
                    self.polls.push((self.priority(poll), poll));
                }
            }
            CollectionOp::Remove(_) => {
                let insert = self.partner[op as usize];
                self.is_poll_called[insert as usize] = true;
                if self.history.operations[insert as usize].call < self.history.operations[op as usize].call {
                    self.polls.push((self.priority(op), op));
                }
            }
            _ => self.empty_polls.push(op),
        }
    }

    fn on_return(&mut self, op: u32) -> Result<(), Conflict> {
        // Since the last return, values only stopped being critical. So the polls that are possible at any
        // moment since then are still possible now.
        self.place_possible_polls();
        if let CollectionOp::Insert(_) = self.history.object.collection_op(op as usize) {
            self.place(op);
            if !self.is_poll_called[op as usize] {
                self.critical.push((self.priority(op), op));
            }
        } else if !self.is_placed[op as usize] {
            return Err(self.conflict(op));
        }
        Ok(())
    }

    fn place_possible_polls(&mut self) {
        while self.critical.peek().is_some_and(|(_, insert)| self.is_poll_called[*insert as usize]) {
            self.critical.pop();
        }
        let greatest = self.critical.peek().map(|(priority, _)| *priority);
        let is_possible = |priority: i64| greatest.is_none_or(|greatest| priority >= greatest);
        while let Some((_, poll)) = self.polls.peek().copied().filter(|(priority, _)| is_possible(*priority))
        {
            self.polls.pop();
            self.place(self.partner[poll as usize]);
            self.place(poll);
        }
        if greatest.is_none() {
            for poll in std::mem::take(&mut self.empty_polls) {
                self.place(poll);
            }
        }
    }

    /// The operations which prove that `poll` is impossible: the poll itself, and those of the greater
    /// values, of which one was certainly in the queue at every moment of the poll.
    fn conflict(&self, poll: u32) -> Conflict {
        let operations = &self.history.operations;
        let insert = self.partner[poll as usize];
        let inserted = if insert == NO_OP { 0 } else { operations[insert as usize].call };
        let (start, end) = (operations[poll as usize].call.max(inserted), operations[poll as usize].ret);
        let is_greater = |op: &u32| {
            let is_insert =
                matches!(self.history.object.collection_op(*op as usize), CollectionOp::Insert(_));
            is_insert && (insert == NO_OP || self.priority(*op) > self.priority(poll))
        };
        let critical = (0..operations.len() as u32).filter(is_greater).map(|op| {
            let poll = operations.get(self.partner[op as usize] as usize);
            (operations[op as usize].ret, poll.map_or(NEVER, |poll| poll.call), op)
        });
        let covering = Cover::new(critical).find(start, end);
        let ops = covering.iter().flat_map(|op| [*op, self.partner[*op as usize]]);
        Conflict::between(ops.chain([poll, insert]))
    }
}

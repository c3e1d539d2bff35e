//! A sample of the writes that the faults of a trial are likeliest to lose.
//!
//! A crash loses the last writes before it, and a node that is away misses those in between. A loss that only
//! a later trial or the final reads showed would be blamed on the wrong fault.

use std::collections::VecDeque;

use rashomon_core::Kind;
use rashomon_core::generator::Invocation;

use crate::interpreter::Completed;

/// How many of the last writes before each fault are in the sample.
const BEFORE_FAULT: usize = 4;
/// The most writes from before faults, and the most from during faults.
const MAX_WRITES: usize = 8;

#[derive(Debug, Default)]
pub(crate) struct RecentWrites {
    latest: VecDeque<Invocation>,
    before: VecDeque<Invocation>,
    /// Evenly spaced writes, each with its position among all writes during faults.
    during: Vec<(usize, Invocation)>,
    count: usize,
}

impl RecentWrites {
    pub(crate) fn observe(&mut self, completed: &Completed, is_under_fault: bool) {
        let Completed { open, op, is_success, .. } = completed;
        if open.is_read || !is_success || op.kind != Kind::Ok {
            return;
        }
        if self.latest.len() == BEFORE_FAULT {
            self.latest.pop_back();
        }
        self.latest.push_front(open.invocation.clone());
        if is_under_fault {
            self.during.push((self.count, open.invocation.clone()));
            self.count += 1;
            let distance = self.count.div_ceil(MAX_WRITES).next_power_of_two();
            self.during.retain(|(position, _)| position.is_multiple_of(distance));
        }
    }

    pub(super) fn observe_injection(&mut self) {
        for write in self.latest.drain(..).rev() {
            self.before.push_front(write);
        }
        self.before.truncate(MAX_WRITES);
    }

    /// Returns the sample, and begins a new one. Writes from before and during faults take turns in it, so
    /// that any beginning of it has both.
    pub(crate) fn take(&mut self) -> Vec<Invocation> {
        self.count = 0;
        let mut during = self.during.drain(..).map(|(_, write)| write);
        let mut writes = Vec::new();
        for write in self.before.drain(..) {
            writes.extend([write].into_iter().chain(during.next()));
        }
        writes.extend(during);
        writes
    }
}

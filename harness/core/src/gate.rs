//! Holds back the effects of a node until its records are durable. Every world drives its nodes through one
//! [`Gate`].

use std::collections::VecDeque;

/// A queue of effects that keeps their order and releases each one when all records before it are durable.
///
/// There is one queue per node, not per step, so the effects of *later* steps wait as well.
#[derive(Debug)]
pub struct Gate<T> {
    persisted: u64,
    durable: u64,
    held: VecDeque<(u64, T)>,
}

impl<T> Default for Gate<T> {
    fn default() -> Gate<T> {
        Gate { persisted: 0, durable: 0, held: VecDeque::new() }
    }
}

impl<T> Gate<T> {
    /// Counts a record that was given to the disk, and returns its number.
    pub fn persist(&mut self) -> u64 {
        self.persisted += 1;
        self.persisted
    }

    /// How many records were given to the disk.
    pub fn persisted(&self) -> u64 {
        self.persisted
    }

    /// Takes an effect, and returns it if it may happen now.
    pub fn emit(&mut self, effect: T) -> Option<T> {
        if self.held.is_empty() && self.durable >= self.persisted {
            return Some(effect);
        }
        self.held.push_back((self.persisted, effect));
        None
    }

    /// Marks all records up to `number` as durable.
    pub fn durable(&mut self, number: u64) {
        self.durable = self.durable.max(number);
    }

    /// Removes the next effect that may happen now.
    pub fn release(&mut self) -> Option<T> {
        if self.held.front()?.0 > self.durable {
            return None;
        }
        self.held.pop_front().map(|(_, effect)| effect)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn effects_after_a_record_wait_for_it_in_later_steps_too() {
        let mut gate = Gate::default();
        assert_eq!(gate.emit("before"), Some("before"));
        let first = gate.persist();
        assert_eq!(gate.emit("same step"), None);
        assert_eq!(gate.emit("later step"), None);
        let second = gate.persist();
        assert_eq!(gate.emit("after the second"), None);
        assert_eq!(gate.release(), None);
        gate.durable(first);
        assert_eq!(gate.release(), Some("same step"));
        assert_eq!(gate.emit("last"), None, "the order is kept");
        assert_eq!(gate.release(), Some("later step"));
        assert_eq!(gate.release(), None);
        gate.durable(second);
        assert_eq!(gate.release(), Some("after the second"));
        assert_eq!(gate.release(), Some("last"));
        assert_eq!(gate.release(), None);
        assert_eq!(gate.emit("free"), Some("free"));
    }

    #[test]
    fn a_new_effect_waits_behind_those_that_can_be_released() {
        let mut gate = Gate::default();
        let record = gate.persist();
        assert_eq!(gate.emit(1), None);
        gate.durable(record);
        assert_eq!(gate.emit(2), None);
        assert_eq!((gate.release(), gate.release()), (Some(1), Some(2)));
    }
}

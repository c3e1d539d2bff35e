//! The event queue.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use rashomon_core::Time;

/// Events in the order of time. Events of one instant keep the order in which they were added.
///
/// The heap contains only small keys, so that reordering it does not move the much larger events.
#[derive(Debug)]
pub(crate) struct Queue<T> {
    order: BinaryHeap<Reverse<Key>>,
    events: Vec<Option<T>>,
    /// The free positions in `events`.
    free: Vec<u32>,
    added: u64,
}

/// The sort key of an event, packed into one integer so that a single comparison orders two events. From the
/// highest bits to the lowest, it holds the time, the sequence number and the position in `events`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key(u128);

/// The number of bits in a [`Key`] for the position. This allows 16 million events at a time, and a trillion
/// in a run.
const POSITION_BITS: u32 = 24;

impl Key {
    fn new(at: Time, number: u64, position: u32) -> Key {
        assert!(
            position < 1 << POSITION_BITS && number < 1 << (64 - POSITION_BITS),
            "the event queue is full"
        );
        Key(u128::from(at.0) << 64 | u128::from(number) << POSITION_BITS | u128::from(position))
    }

    fn at(self) -> Time {
        Time((self.0 >> 64) as u64)
    }

    fn position(self) -> u32 {
        self.0 as u32 & ((1 << POSITION_BITS) - 1)
    }
}

impl<T> Queue<T> {
    pub(crate) fn new() -> Queue<T> {
        Queue { order: BinaryHeap::new(), events: Vec::new(), free: Vec::new(), added: 0 }
    }

    /// Adds an event that happens at `at`.
    pub(crate) fn push(&mut self, at: Time, event: T) {
        let position = if let Some(position) = self.free.pop() {
            self.events[position as usize] = Some(event);
            position
        } else {
            self.events.push(Some(event));
            self.events.len() as u32 - 1
        };
        self.added += 1;
        self.order.push(Reverse(Key::new(at, self.added, position)));
    }

    /// Removes the next event, unless it is later than `until`.
    pub(crate) fn pop(&mut self, until: Time) -> Option<(Time, T)> {
        let Reverse(next) = self.order.peek()?;
        if next.at() > until {
            return None;
        }
        let Reverse(key) = self.order.pop()?;
        self.free.push(key.position());
        let event = self.events[key.position() as usize].take().expect("a key in the heap has an event");
        Some((key.at(), event))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_ordered_by_time_and_then_by_arrival() {
        let mut queue = Queue::new();
        for (at, name) in [(20, 'c'), (10, 'a'), (20, 'd'), (10, 'b'), (30, 'e')] {
            queue.push(Time(at), name);
        }
        let mut out = String::new();
        while let Some((_, name)) = queue.pop(Time(20)) {
            out.push(name);
            if name == 'a' {
                queue.push(Time(10), 'x');
            }
        }
        assert_eq!(out, "abxcd");
        assert_eq!(queue.pop(Time(29)), None);
        assert_eq!(queue.pop(Time::MAX), Some((Time(30), 'e')));
        assert_eq!(queue.pop(Time::MAX), None);
    }
}

//! The messages that are delivered later.

use std::collections::BTreeMap;

use rashomon_core::{Link, Time};

/// Maximum total size of delayed messages in bytes. This is more than a second of traffic at the highest rate
/// of a fabric.
pub(crate) const MAX_BYTES: usize = 256 * 1024 * 1024;

/// Messages by the time of their delivery, and then in the order in which they were added.
#[derive(Debug, Default)]
pub(super) struct Delays {
    waiting: BTreeMap<(Time, u64), Delayed>,
    added: u64,
    bytes: usize,
}

#[derive(Debug)]
struct Delayed {
    link: Link,
    sequence: u64,
    message: Vec<u8>,
}

impl Delays {
    /// Adds a message. Returns false if there is no room for it.
    pub(super) fn add(&mut self, at: Time, link: Link, sequence: u64, message: Vec<u8>) -> bool {
        if self.bytes + message.len() > MAX_BYTES {
            return false;
        }
        self.bytes += message.len();
        self.added += 1;
        self.waiting.insert((at, self.added), Delayed { link, sequence, message });
        true
    }

    /// When the next message is due.
    pub(super) fn first(&self) -> Option<Time> {
        self.waiting.first_key_value().map(|((at, _), _)| *at)
    }

    /// Removes the next message if it is due: its link, its sequence number and its bytes.
    pub(super) fn next_due(&mut self, now: Time) -> Option<(Link, u64, Vec<u8>)> {
        let first = self.waiting.first_entry().filter(|first| first.key().0 <= now)?;
        let Delayed { link, sequence, message } = first.remove();
        self.bytes -= message.len();
        Some((link, sequence, message))
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::NodeId;

    use super::*;

    const LINK: Link = Link { from: NodeId(1), to: NodeId(2) };

    #[test]
    fn messages_are_due_in_order_of_time_and_then_of_arrival() {
        let mut delays = Delays::default();
        for (at, sequence) in [(5, 1), (3, 2), (5, 3), (9, 4)] {
            assert!(delays.add(Time(at), LINK, sequence, vec![0; 10]));
        }
        assert_eq!(delays.first(), Some(Time(3)));
        let due: Vec<u64> = std::iter::from_fn(|| delays.next_due(Time(5))).map(|(_, n, _)| n).collect();
        assert_eq!(due, [2, 1, 3]);
        assert_eq!(delays.bytes, 10);
    }

    #[test]
    fn the_memory_is_bounded() {
        let mut delays = Delays { bytes: MAX_BYTES - 10, ..Delays::default() };
        assert!(!delays.add(Time(1), LINK, 1, vec![0; 11]));
        assert!(delays.add(Time(1), LINK, 1, vec![0; 10]));
    }
}

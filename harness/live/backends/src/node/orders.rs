//! Tracks which control messages (orders) a node's process has acknowledged, and the wall clock that these
//! orders have set.

use rashomon_core::{Skew, Time, WallClock};

use rashomon_process::control::ClockState;

/// The orders to one node, which are numbered from 1.
#[derive(Debug, Default)]
pub struct Orders {
    /// The number of the last order, even if the node had no process to send it to.
    last: u64,
    /// The number of the last order whose setting is included in the configuration file of the process.
    configured: u64,
    sent: u64,
    acknowledged: u64,
    wall: WallClock,
    /// The last order that set the clock.
    clock_order: u64,
    clock_uses: u64,
    is_clock_wrong: bool,
}

impl Orders {
    /// Numbers a new order.
    pub(crate) fn take_number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// The number that the next order gets.
    pub(crate) fn next_number(&self) -> u64 {
        self.last + 1
    }

    /// Records that the configuration of a new process includes all orders so far.
    pub(crate) fn configure(&mut self) {
        self.configured = self.last;
        self.sent = self.last;
    }

    pub(crate) fn record_sent(&mut self, order: u64) {
        assert!(order > self.sent, "orders are sent with increasing numbers");
        self.sent = order;
    }

    /// Records that the process uses the settings of its configuration.
    pub fn acknowledge_configuration(&mut self) {
        self.acknowledge(self.configured);
    }

    /// Records the acknowledgement of an order, with the clocks of the process at that time.
    pub fn record_done(&mut self, order: u64, clock: ClockState) {
        self.acknowledge(order);
        self.is_clock_wrong = clock != ClockState::CORRECT;
    }

    /// Records that the process has carried out all orders up to `order`.
    fn acknowledge(&mut self, order: u64) {
        if self.acknowledged < self.clock_order && order >= self.clock_order {
            self.clock_uses += 1;
        }
        self.acknowledged = self.acknowledged.max(order);
    }

    /// Whether the process has yet to acknowledge an order.
    pub fn are_pending(&self) -> bool {
        self.acknowledged < self.sent
    }

    /// Changes the wall clock. Returns the clock, which the next order must send.
    pub fn set_clock(&mut self, now: Time, skews: Vec<Skew>) -> WallClock {
        self.wall.set(now, skews);
        self.clock_order = self.next_number();
        self.wall_clock()
    }

    pub(crate) fn wall_clock(&self) -> WallClock {
        self.wall.clone()
    }

    /// The number of clock changes that the node has acknowledged.
    pub(crate) fn clock_uses(&self) -> u64 {
        self.clock_uses
    }

    /// Whether the last report of the node showed a wrong clock.
    pub(crate) fn is_clock_wrong(&self) -> bool {
        self.is_clock_wrong
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_clock_that_is_set_while_the_node_is_down_is_used_once_by_its_next_process() {
        let mut orders = Orders::default();
        orders.set_clock(Time::ZERO, Vec::new());
        orders.take_number();
        assert!(!orders.are_pending(), "no process has got the order");
        orders.configure();
        let later = orders.take_number();
        orders.record_sent(later);
        assert_eq!(orders.clock_uses(), 0);
        orders.acknowledge_configuration();
        assert_eq!((orders.clock_uses(), orders.are_pending()), (1, true));
        orders.record_done(later, ClockState::CORRECT);
        assert_eq!((orders.clock_uses(), orders.are_pending()), (1, false));
    }
}

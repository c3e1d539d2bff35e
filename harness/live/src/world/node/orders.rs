//! Tracks which control messages (orders) a node's process has acknowledged, and the wall clock that these
//! orders have set.

use rashomon_core::{Skew, Time, WallClock};
use rashomon_process::control::ClockState;

#[derive(Debug, Default)]
pub(crate) struct Orders {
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
    /// Records that the configuration of a new process includes all orders up to `order`.
    pub(crate) fn configure(&mut self, order: u64) {
        self.configured = order;
        self.sent = order;
    }

    pub(crate) fn record_sent(&mut self, order: u64) {
        assert!(order > self.sent, "orders are sent with increasing numbers");
        self.sent = order;
    }

    pub(crate) fn acknowledge_configuration(&mut self) {
        self.acknowledge(self.configured);
    }

    pub(crate) fn record_done(&mut self, order: u64, clock: ClockState) {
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

    pub(crate) fn are_pending(&self) -> bool {
        self.acknowledged < self.sent
    }

    /// Changes the wall clock. Returns the clock to send with this order.
    pub(crate) fn set_clock(&mut self, order: u64, now: Time, skews: Vec<Skew>) -> WallClock {
        self.wall.set(now, skews);
        self.clock_order = order;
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

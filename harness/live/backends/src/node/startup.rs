//! When a node's latest process started and got ready, and what it has been through since.

use std::time::Duration;

use rashomon_core::Time;

/// The start of the latest process of a node.
#[derive(Debug)]
pub struct Startup {
    incarnation: u32,
    first_started_at: Time,
    started_at: Time,
    ready_at: Time,
    has_served: bool,
    has_lost_child: bool,
}

impl Default for Startup {
    fn default() -> Self {
        Self {
            incarnation: 0,
            first_started_at: Time::MAX,
            started_at: Time::ZERO,
            ready_at: Time::MAX,
            has_served: false,
            has_lost_child: false,
        }
    }
}

impl Startup {
    /// Counts a start.
    pub fn next_incarnation(&mut self) {
        self.incarnation += 1;
    }

    /// Records the start of a process.
    pub(crate) fn begin(&mut self, now: Time) {
        *self = Startup {
            incarnation: self.incarnation,
            first_started_at: self.first_started_at.min(now),
            started_at: now,
            ..Startup::default()
        };
    }

    pub(crate) fn record_ready(&mut self, now: Time) {
        self.ready_at = now;
    }

    /// Records that the process has answered a request successfully.
    pub(crate) fn record_reply(&mut self) {
        self.has_served = true;
    }

    /// Records that `kill-child` has hit the program.
    pub(crate) fn record_lost_child(&mut self) {
        self.has_lost_child = true;
    }

    pub(crate) fn has_lost_child(&self) -> bool {
        self.has_lost_child
    }

    /// The number of starts so far.
    pub fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// When the node's first process was started.
    pub fn first_started_at(&self) -> Time {
        self.first_started_at
    }

    /// When the latest process was started.
    pub fn started_at(&self) -> Time {
        self.started_at
    }

    /// How long the latest process has been ready; zero if it is not.
    pub fn ready_for(&self, now: Time) -> Duration {
        now.since(self.ready_at)
    }

    pub(crate) fn has_served(&self) -> bool {
        self.has_served
    }
}

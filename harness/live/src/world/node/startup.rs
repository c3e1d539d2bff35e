//! The progress of a node's latest process: started, ready, and serving.

use std::time::Duration;

use rashomon_core::Time;

#[derive(Debug)]
pub(crate) struct Startup {
    incarnation: u32,
    first_started_at: Time,
    started_at: Time,
    deadline: Time,
    is_ready: bool,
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
            deadline: Time::MAX,
            is_ready: false,
            ready_at: Time::MAX,
            has_served: false,
            has_lost_child: false,
        }
    }
}

impl Startup {
    pub(crate) fn next_incarnation(&mut self) {
        self.incarnation += 1;
    }

    /// Records the start of a process that must be ready by `deadline`.
    pub(crate) fn begin(&mut self, now: Time, deadline: Time) {
        *self = Startup {
            incarnation: self.incarnation,
            first_started_at: self.first_started_at.min(now),
            started_at: now,
            deadline,
            ..Startup::default()
        };
    }

    pub(crate) fn mark_ready(&mut self, now: Time) {
        self.is_ready = true;
        self.ready_at = now;
    }

    /// Records a successful request. Until the process is ready, the reply may be from its predecessor.
    pub(crate) fn record_reply(&mut self) {
        self.has_served |= self.is_ready;
    }

    /// Records that `kill-child` has hit the program.
    pub(crate) fn record_lost_child(&mut self) {
        self.has_lost_child = true;
    }

    pub(crate) fn has_lost_child(&self) -> bool {
        self.has_lost_child
    }

    pub(crate) fn end(&mut self) {
        self.is_ready = false;
    }

    pub(crate) fn set_deadline(&mut self, deadline: Time) {
        self.deadline = deadline;
    }

    /// The time by which the process must be ready.
    pub(crate) fn deadline(&self) -> Time {
        self.deadline
    }

    /// The number of starts so far.
    pub(crate) fn incarnation(&self) -> u32 {
        self.incarnation
    }

    /// When the node's first process was started.
    pub(crate) fn first_started_at(&self) -> Time {
        self.first_started_at
    }

    pub(crate) fn started_at(&self) -> Time {
        self.started_at
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready
    }

    pub(crate) fn ready_for(&self, now: Time) -> Duration {
        now.since(self.ready_at)
    }

    pub(crate) fn has_served(&self) -> bool {
        self.has_served
    }
}

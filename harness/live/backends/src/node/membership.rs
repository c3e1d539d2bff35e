//! Tracks the `leave` and `join` commands of a node.

use rashomon_core::Time;

/// Whether a node is a member of its cluster.
#[derive(Debug, Default)]
pub struct Membership {
    has_left: bool,
    joined_at: Option<Time>,
}

impl Membership {
    /// Records that the node is asked to leave.
    pub fn leave(&mut self) {
        self.has_left = true;
    }

    /// Records that `join` has succeeded.
    pub fn join(&mut self, now: Time) {
        *self = Membership { has_left: false, joined_at: Some(now) };
    }

    /// Whether the node was asked to leave the cluster, and has not joined since.
    pub fn has_left(&self) -> bool {
        self.has_left
    }

    /// The last time at which the node was not a member.
    pub(crate) fn last_outside(&self, now: Time) -> Option<Time> {
        if self.has_left { Some(now) } else { self.joined_at }
    }
}

//! Counts what a node missed while a fault made it unavailable.

use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};

use rashomon_core::ReasonKind;
use rashomon_core::client::Attempt;
use rashomon_core::rpc::ErrorCode::{Crash, NodeNotFound, TemporarilyUnavailable, Timeout};

/// Whether a fault has killed or paused the process of a node, and how many messages and requests the node
/// missed.
///
/// The relay, the clients and the world share it.
#[derive(Debug, Default)]
pub struct Presence {
    absent: AtomicBool,
    /// Requests in progress.
    pending: AtomicU64,
    missed: AtomicU64,
    attempts: AtomicU64,
    errors: AtomicU64,
    is_failing: AtomicBool,
}

/// The attempts of clients at a node so far.
#[derive(Clone, Copy, Debug)]
pub struct Attempts {
    /// All attempts.
    pub total: u64,
    /// The attempts that found the node unavailable.
    pub errors: u64,
    /// Whether the latest attempt was an error.
    pub is_failing: bool,
}

impl Presence {
    /// Sets whether a fault makes the node unavailable. Requests in progress when the node becomes
    /// unavailable count as missed.
    pub fn set_absent(&self, absent: bool) {
        if !self.absent.swap(absent, SeqCst) && absent {
            self.missed.fetch_add(self.pending.load(SeqCst), SeqCst);
        }
    }

    /// How many messages and requests needed the node while it was unavailable.
    pub fn missed(&self) -> u64 {
        self.missed.load(SeqCst)
    }

    /// Counts an arriving message as missed if the node is unavailable. Returns whether the node is
    /// available.
    pub fn message_arrives(&self) -> bool {
        let absent = self.absent.load(SeqCst);
        self.missed.fetch_add(absent.into(), SeqCst);
        !absent
    }

    /// A client begins to wait for the node.
    pub fn request_begins(&self) {
        self.pending.fetch_add(1, SeqCst);
        self.missed.fetch_add(self.absent.load(SeqCst).into(), SeqCst);
    }

    /// Counts an attempt that has ended.
    pub fn record(&self, attempt: &Attempt) {
        let is_error = match attempt {
            Attempt::Refused | Attempt::Indeterminate(_) => true,
            Attempt::Error(error) => {
                matches!(error.code, Timeout | NodeNotFound | TemporarilyUnavailable | Crash)
            }
            Attempt::Classified(kind, _) => {
                matches!(kind, ReasonKind::Unavailable | ReasonKind::Overloaded | ReasonKind::Indeterminate)
            }
            Attempt::Reply(_) | Attempt::Malformed(_) => false,
        };
        self.attempts.fetch_add(1, SeqCst);
        self.errors.fetch_add(is_error.into(), SeqCst);
        self.is_failing.store(is_error, SeqCst);
    }

    /// The attempts of clients so far.
    pub fn attempts(&self) -> Attempts {
        Attempts {
            total: self.attempts.load(SeqCst),
            errors: self.errors.load(SeqCst),
            is_failing: self.is_failing.load(SeqCst),
        }
    }

    /// A client no longer waits for the node.
    pub fn request_ends(&self) {
        let pending = self.pending.fetch_sub(1, SeqCst);
        assert!(pending > 0, "a request ends only after it has begun");
    }
}

//! The keys that were written.

use std::collections::BTreeMap;

use rashomon_core::{Kind, Time};

use crate::interpreter::Completed;

/// The outcomes of the writes of a run.
pub(crate) struct Writes {
    /// Whether all keys are kept, or only the first. Only a black box may refuse to read an unwritten key.
    keeps_all_keys: bool,
    /// Whether any write was attempted, or is expected.
    pub(crate) is_tried: bool,
    /// Whether a read of an unwritten key has ever succeeded.
    reads_unwritten_keys: bool,
    /// The keys of successful writes, each with the time of the first.
    keys: BTreeMap<Option<String>, Time>,
}

impl Writes {
    pub(super) fn new(keeps_all_keys: bool) -> Writes {
        Writes { keeps_all_keys, is_tried: false, reads_unwritten_keys: false, keys: BTreeMap::new() }
    }

    pub(super) fn clear(&mut self) {
        *self = Writes::new(self.keeps_all_keys);
    }

    /// Whether any write was acknowledged.
    pub(crate) fn has_any(&self) -> bool {
        !self.keys.is_empty()
    }

    /// Whether a write of this key was acknowledged.
    pub(crate) fn has_key(&self, key: Option<&String>) -> bool {
        self.had_key(key, Time::MAX)
    }

    /// Whether a write of this key had been acknowledged at that time.
    pub(crate) fn had_key(&self, key: Option<&String>, at: Time) -> bool {
        self.keys.get(&key.cloned()).is_some_and(|written| *written <= at)
    }

    /// Whether the workload writes, but has not succeeded for this key. A read without a key covers all keys.
    pub(crate) fn is_unwritten(&self, key: Option<&String>) -> bool {
        self.keeps_all_keys && self.is_tried && !self.has_key(key) && (key.is_some() || self.keys.is_empty())
    }

    /// Whether a read of this key may fail in a healthy program, since that has never stored the key.
    pub(super) fn may_refuse_read(&self, key: Option<&String>) -> bool {
        key.is_some() && !self.reads_unwritten_keys && self.is_unwritten(key)
    }

    /// Counts an operation if it is a write, or a read of an unwritten key.
    pub(crate) fn observe(&mut self, completed: &Completed) {
        let Completed { open, op, .. } = completed;
        // A write whose outcome is open or unknown may have stored the value.
        let has_no_value = op.value.is_null() || op.value.as_array().is_some_and(Vec::is_empty);
        if open.is_read && op.kind == Kind::Ok && has_no_value && self.may_refuse_read(op.key.as_ref()) {
            self.reads_unwritten_keys = true;
        }
        let Some(has_succeeded) = write_result(completed) else { return };
        self.is_tried = true;
        if has_succeeded && (self.keeps_all_keys || !self.has_any()) {
            self.keys.entry(completed.op.key.clone()).or_insert(completed.op.time);
        }
    }
}

/// Whether a write has succeeded. `None` for a read, and for a compare-and-set that found another value.
pub(crate) fn write_result(&Completed { ref op, ref open, is_success, .. }: &Completed) -> Option<bool> {
    let is_mismatch = op.kind == Kind::Ok && !is_success;
    (open.is_write && !is_mismatch).then_some(is_success && op.kind != Kind::Info)
}

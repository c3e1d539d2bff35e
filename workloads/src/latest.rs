//! The values that registers may still hold.

use std::collections::BTreeMap;

use rashomon_core::{Kind, Op, SmallMap, Time, Value};

/// For each key, the writes that no later write has certainly replaced.
#[derive(Debug, Default)]
pub(crate) struct LatestWrites {
    /// When the open operation of each thread began.
    invoked: SmallMap<usize, Time>,
    /// Each value, with the time of its acknowledgement. A write without one may take effect at any time.
    by_key: BTreeMap<String, Vec<(Value, Option<Time>)>>,
}

impl LatestWrites {
    /// Records the invocation or the completion of an operation on a register.
    pub(crate) fn update(&mut self, thread: usize, op: &Op) {
        let written = match op.f.as_str() {
            "write" | "delete" => Some(&op.value),
            "cas" => op.value.get(1),
            _ => None,
        };
        let Some((key, value)) = op.key.as_ref().zip(written) else { return };
        match op.kind {
            Kind::Invoke => drop(self.invoked.insert(thread, op.time)),
            Kind::Ok => {
                let invoked = self.invoked.get(&thread).copied().unwrap_or_default();
                let writes = self.by_key.entry(key.clone()).or_default();
                writes.retain(|(_, acknowledged)| acknowledged.is_none_or(|at| at > invoked));
                writes.push((value.clone(), Some(op.time)));
            }
            Kind::Info => self.by_key.entry(key.clone()).or_default().push((value.clone(), None)),
            Kind::Fail => {}
        }
    }

    /// Whether a read lacks an acknowledged write.
    pub(crate) fn is_stale(&self, read: &Op) -> bool {
        read.key.as_ref().and_then(|key| self.by_key.get(key)).is_some_and(|writes| {
            writes.iter().any(|(_, acknowledged)| acknowledged.is_some())
                && writes.iter().all(|(value, _)| *value != read.value)
        })
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Process;

    use super::*;

    fn op(time: u64, kind: Kind, f: &str, value: Value) -> Op {
        Op { time: Time(time), key: Some("0".to_owned()), ..Op::new(Process::Client(0), kind, f, value) }
    }

    #[test]
    fn a_value_is_stale_only_after_a_later_write_was_acknowledged() {
        let mut latest = LatestWrites::default();
        let is_stale =
            |latest: &LatestWrites, value: Value| latest.is_stale(&op(99, Kind::Ok, "read", value));
        latest.update(0, &op(0, Kind::Info, "write", 1.into()));
        assert!(!is_stale(&latest, Value::Null));
        // 3 and 4 overlap, and both follow 2.
        for (thread, invoked, acknowledged, value) in [(0, 1, 2, 2), (0, 3, 5, 3), (1, 4, 6, 4)] {
            latest.update(thread, &op(invoked, Kind::Invoke, "write", value.into()));
            latest.update(thread, &op(acknowledged, Kind::Ok, "write", value.into()));
        }
        assert_eq!([1, 2, 3, 4].map(|value| is_stale(&latest, value.into())), [false, true, false, false]);
        assert!(is_stale(&latest, Value::Null));
    }
}

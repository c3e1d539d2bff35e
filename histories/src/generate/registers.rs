//! Registers and strings.

use std::collections::VecDeque;

use rashomon_core::{Op, Value};
use serde_json::json;

use super::config::{RandomNumbers, Violation};
use super::generator::{Invocation, Object, Outcome};

/// A value that is never written.
pub(super) const GARBAGE: i64 = -7;

/// After so many further writes a value has certainly been replaced, however slow a client is.
fn stale_after(clients: u64) -> usize {
    60.max(clients as usize * 4)
}

/// A register with reads and writes of unique values, and perhaps cas. A cas expects the value at the time of
/// its invocation.
pub(super) struct UniqueRegister {
    /// The last values, the newest at the back.
    log: VecDeque<Value>,
    /// The values that acknowledged cas operations have replaced recently.
    swapped: VecDeque<Value>,
    stale_after: usize,
    written: u64,
    has_cas: bool,
}

impl UniqueRegister {
    pub(super) fn new(clients: u64, has_cas: bool) -> UniqueRegister {
        let (log, swapped) = (VecDeque::from([Value::Null]), VecDeque::new());
        UniqueRegister { log, swapped, stale_after: stale_after(clients), written: 0, has_cas }
    }

    fn write(&mut self, value: &Value) {
        if self.log.len() > self.stale_after {
            self.log.pop_front();
        }
        self.log.push_back(value.clone());
    }

    fn current(&self) -> Value {
        self.log.back().cloned().unwrap_or_default()
    }
}

impl Object for UniqueRegister {
    /// Half of the operations are reads.
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        let choice = random.below(if self.has_cas { 4 } else { 2 });
        if choice == 0 || (choice == 1 && self.has_cas) {
            return Invocation::new("read", Value::Null);
        }
        self.written += 1;
        match choice {
            3 => Invocation::new("cas", json!([self.current(), self.written])),
            _ => Invocation::new("write", self.written),
        }
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        match op.f.as_str() {
            "write" => self.write(&op.value),
            "cas" if op.value[0] != self.current() => return Outcome::fail(op.value.clone()),
            "cas" => {
                if self.swapped.len() == self.stale_after {
                    self.swapped.pop_front();
                }
                self.swapped.push_back(op.value[0].clone());
                self.write(&op.value[1]);
                return Outcome::ok(op.value.clone());
            }
            _ => {}
        }
        Outcome::ok(self.current())
    }

    fn apply_without_answer(&mut self, op: &Op) {
        let swapped = self.swapped.clone();
        self.apply(op);
        self.swapped = swapped;
    }

    fn violate(&mut self, violation: Violation, op: &Op) -> Option<Outcome> {
        let answer = match (violation, op.f.as_str()) {
            (Violation::StaleRead, "read") => {
                self.log.get(self.log.len().checked_sub(self.stale_after)?)?.clone()
            }
            (Violation::Garbage, "read") => GARBAGE.into(),
            (Violation::LostUpdate, "cas") if self.swapped.contains(&op.value[0]) => op.value.clone(),
            _ => return None,
        };
        Some(Outcome::ok(answer))
    }
}

/// A register with reads, writes and cas of few values. A refused cas returns `false`.
pub(super) struct FewValuesRegister {
    pub(super) value: Value,
    pub(super) values: u64,
}

impl Object for FewValuesRegister {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        let values = self.values;
        let mut value = || random.below(values);
        match (value(), value(), value() % 3) {
            (_, _, 0) => Invocation::new("read", Value::Null),
            (one, _, 1) => Invocation::new("write", one),
            (one, two, _) => Invocation::new("cas", json!([one, two])),
        }
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        match op.f.as_str() {
            "write" => self.value = op.value.clone(),
            "cas" if op.value[0] != self.value => return Outcome::ok(false),
            "cas" => {
                self.value = op.value[1].clone();
                return Outcome::ok(op.value.clone());
            }
            _ => {}
        }
        Outcome::ok(self.value.clone())
    }
}

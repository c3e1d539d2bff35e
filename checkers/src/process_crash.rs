//! Registers that survive the crash of a process, but may lose writes in a power failure.
//!
//! A power failure may *roll back* each register to any earlier value. The first operation that finds that
//! value is treated as a write of it. With these writes, the history must be linearizable. So a loss at any
//! other time is a violation, and so is a value that was never written.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Op, Validity, Value, Verdict};

use crate::anomalies::completed;
use crate::describe::returned;
use crate::linearizable::models::{Register, RegisterAction};
use crate::linearizable::{DataType, Effect, Linearizable};
use crate::nemesis::actions;
use crate::{Budget, Checker, ValueId};

/// Whether this action of the nemesis makes a node lose its unsynced data.
fn is_power_failure(op: &Op) -> bool {
    matches!(op.f.as_str(), "start-power-off" | "stop-fsync-error")
}

/// Checks that registers are linearizable, apart from rollbacks in power failures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessCrash {
    /// The system has one node. The first read or write after a power failure settles the value of a
    /// register.
    Single,
    /// The system has several nodes. Some may still have a value that others lost, so only a new write
    /// settles the value.
    Replicated,
}

impl Checker for ProcessCrash {
    fn name(&self) -> &'static str {
        match self {
            ProcessCrash::Single => "process-crash-register",
            ProcessCrash::Replicated => "process-crash-replicas",
        }
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        let failures = actions(history).filter(|(op, _)| is_power_failure(op));
        let failures: Vec<(u64, u64)> = failures.map(|(op, end)| (op.index, end)).collect();
        let mut keys = BTreeMap::<_, Vec<Pair<'_>>>::new();
        for pair in history.pairs().filter(|pair| pair.outcome() != Kind::Fail) {
            keys.entry(&pair.invoke.key).or_default().push(pair);
        }
        let rollbacks: BTreeSet<u64> = keys.values().flat_map(|ops| self.rollbacks(ops, &failures)).collect();
        let count = rollbacks.len();
        let model = WithRollbacks { register: Register::cas(), rollbacks: Arc::new(rollbacks) };
        let mut verdict = Linearizable::named(self.name(), model).check(history, budget);
        if verdict.valid == Validity::Valid && count > 0 {
            verdict.summary = format!(
                "{}; {count} of them could find any value from before a power failure",
                verdict.summary
            );
        }
        verdict
    }
}

impl ProcessCrash {
    /// The invocation indices of the operations on one key that may be the first to observe a rollback.
    /// `failures` has the first and the last event of each power failure.
    fn rollbacks(self, ops: &[Pair<'_>], failures: &[(u64, u64)]) -> Vec<u64> {
        // The end of the last failure that began before an event.
        let failure_before = |index| {
            failures[..failures.partition_point(|(begun, _)| *begun < index)].last().map(|(_, end)| *end)
        };
        // When each value was first written, and when the value after each power failure was decided.
        let (mut first_written, mut decided) = (BTreeMap::new(), BTreeMap::new());
        for pair in ops.iter().filter(|pair| !is_mismatch(pair)) {
            let written = match pair.invoke.f.as_str() {
                "write" | "delete" => Some(&pair.invoke.value),
                "cas" => Some(&pair.invoke.value[1]),
                _ => None,
            };
            if let Some(value) = written {
                first_written.entry(value.to_string()).or_insert(pair.invoke.index);
            }
            if pair.outcome() == Kind::Ok
                && (written.is_some() || self == ProcessCrash::Single)
                && let Some(failure) = failure_before(pair.invoke.index)
                && failure < pair.invoke.index
            {
                let at = decided.entry(failure).or_insert(u64::MAX);
                *at = completed(pair).min(*at);
            }
        }
        let may_find_rollback = |pair: &&Pair<'_>| {
            let found = match pair.invoke.f.as_str() {
                "read" => returned(pair),
                "cas" => Some(&pair.invoke.value[0]),
                _ => None,
            };
            let end = if pair.outcome() == Kind::Ok { completed(pair) } else { u64::MAX };
            let (Some(found), Some(failure)) = (found, failure_before(end)) else { return false };
            decided.get(&failure).is_none_or(|at| pair.invoke.index < *at)
                && (found.is_null() || first_written.get(&found.to_string()).is_some_and(|at| *at < failure))
        };
        ops.iter().filter(may_find_rollback).map(|pair| pair.invoke.index).collect()
    }
}

fn is_mismatch(pair: &Pair<'_>) -> bool {
    pair.invoke.f == "cas" && returned(pair) == Some(&Value::Bool(false))
}

/// A register model in which the operations that may observe a rollback are legal whatever the previous value
/// was.
#[derive(Clone)]
struct WithRollbacks {
    register: Register,
    /// The invocation indices of the operations that may observe a rollback.
    rollbacks: Arc<BTreeSet<u64>>,
}

impl DataType for WithRollbacks {
    type State = ValueId;
    type Action = RegisterAction;

    fn name(&self) -> &'static str {
        self.register.name()
    }

    fn initial(&self) -> ValueId {
        self.register.initial()
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<RegisterAction>, String> {
        use RegisterAction::{Cas, FailedCas, Read, Write};
        Ok(match self.register.action(pair)? {
            action if !self.rollbacks.contains(&pair.invoke.index) => action,
            Some(Read(value) | Write(value) | Cas(_, value)) => Some(Write(value)),
            Some(FailedCas(_)) | None => None,
        })
    }

    fn step(&self, state: &ValueId, action: &RegisterAction) -> Option<ValueId> {
        self.register.step(state, action)
    }

    fn effect(&self, action: &RegisterAction) -> Effect<ValueId> {
        self.register.effect(action)
    }

    fn state_number(&self, state: &ValueId) -> Option<u32> {
        self.register.state_number(state)
    }

    fn show(&self, state: &ValueId) -> Value {
        self.register.show(state)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Checks a sequence of steps. A step is a fault, `F VALUE [RESULT]`, or a complete event.
    fn anomaly(checker: ProcessCrash, steps: &str) -> String {
        // Without a read that could be wrong, a history proves nothing.
        let steps = format!("read null; {steps}");
        let lines = steps.split("; ").map(|step| match step.split(' ').collect::<Vec<_>>()[..] {
            [fault] => format!("nemesis info start-{fault}\nnemesis info stop-{fault}\n"),
            [f, value] => format!("0 invoke {f} {value}\n0 ok {f} {value}\n"),
            [f, value, result] => format!("0 invoke {f} {value}\n0 ok {f} {result}\n"),
            _ => format!("{step}\n"),
        });
        let verdict =
            checker.check(&crate::notation::history(&lines.collect::<String>()), &Budget::unlimited());
        assert_ne!(verdict.valid, Validity::Unknown, "{steps}: {}", verdict.summary);
        verdict.anomalies.first().map_or_default(|anomaly| anomaly.name.clone())
    }

    #[test]
    fn only_a_power_failure_may_lose_a_write() {
        for (expected, steps) in [
            ("", "write 1; write 2; read 2; power-off; read 1; read 1; fsync-error; read null"),
            ("", "write 1; write 2; power-off; cas [2,3] false; cas [1,4]; read 4"),
            ("", "write 1; write 2; power-off; 1 invoke cas [1,3]; 1 info cas [1,3]; read 3"),
            ("", "write 1; 1 invoke write 2; power-off; 1 ok write 2; read 1"),
            ("", "write 1; 1 invoke read null; power-off; 1 ok read null; read null"),
            ("lost-write", "write 1; power-off; write 2; kill; read 1"),
            ("lost-write", "write 1; kill; read null; power-off"),
            ("garbage-read", "write 1; power-off; read 7"),
            ("future-read", "write 1; power-off; read 2; write 2"),
            ("dirty-read", "write 1; 1 invoke write 2; 1 fail write 2; power-off; read 2"),
        ] {
            for checker in [ProcessCrash::Single, ProcessCrash::Replicated] {
                assert_eq!(anomaly(checker, steps), expected, "{steps}");
            }
        }
    }

    #[test]
    fn the_power_may_fail_at_any_moment_of_its_injection() {
        let event = "nemesis info start-power-off null";
        assert_eq!(anomaly(ProcessCrash::Replicated, &format!("{event}; write 1; read null; {event}")), "");
        assert_ne!(anomaly(ProcessCrash::Replicated, &format!("{event}; {event}; write 1; read null")), "");
    }

    #[test]
    fn only_replicas_may_show_a_loss_late() {
        let steps = "write 1; power-off; read 1; kill; read null";
        assert_ne!(anomaly(ProcessCrash::Single, steps), "");
        assert_eq!(anomaly(ProcessCrash::Replicated, steps), "");
    }

    proptest! {
        #[test]
        fn it_agrees_with_the_set_of_possible_values(steps in prop::collection::vec((0..3, 0..4), 0..10)) {
            let (mut text, mut last, mut possible) = (vec!["write 0".to_owned()], 0, vec![0]);
            let mut is_valid = true;
            for (kind, value) in steps {
                if kind == 0 {
                    last += 1;
                    possible = vec![last];
                    text.push(format!("write {last}"));
                } else if kind == 1 {
                    possible = (0..=last).collect();
                    text.push("power-off".to_owned());
                } else {
                    is_valid &= possible.contains(&value);
                    possible = vec![value];
                    text.push(format!("read {value}"));
                }
            }
            prop_assert_eq!(anomaly(ProcessCrash::Single, &text.join("; ")).is_empty(), is_valid);
        }
    }
}

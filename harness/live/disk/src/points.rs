//! Crash points: classes of file operations at which the disk can hold a program.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::file_names::fold;

/// Maximum number of classes that are counted. Random file names could cause any number.
const MAX_CLASSES: usize = 4096;
/// The number of previous operations in a class.
const CONTEXT: usize = 2;

/// The stage of a program's life in which a file operation happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Phase {
    /// The program starts with a new data folder.
    FirstStart,
    /// The program starts again, with its existing data.
    Recovery,
    /// The program has become ready.
    Serving,
}

/// A class of file operations: those that probably come from the same place in a program's code.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Class {
    /// The phase in which the operations happen.
    pub phase: Phase,
    /// The call and the path, with `#` for each number or generated id: `fsync wal/#.log`.
    pub operation: String,
    /// The two previous operations since the program's start, oldest first.
    pub after: Vec<String>,
}

/// Selects the classes of operations at which the disk holds a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pattern {
    /// The phase; `None` for any.
    pub phase: Option<Phase>,
    /// See [`Class::operation`]. Numbers are ignored, so `wal/1.log` also matches `wal/2.log`.
    pub operation: String,
    /// A suffix of [`Class::after`].
    pub after: Vec<String>,
    /// How many matching operations pass before one is held.
    pub skip: u32,
}

impl Pattern {
    fn matches(&self, class: &Class) -> bool {
        self.phase.is_none_or(|phase| phase == class.phase)
            && self.operation == class.operation
            && class.after.ends_with(&self.after)
    }
}

/// Classifies the operations of a program.
#[derive(Default)]
pub(crate) struct Points {
    /// `None` while no program runs.
    pub(crate) phase: Option<Phase>,
    /// The phase of the program that is about to start.
    pub(crate) next_phase: Option<Phase>,
    pub(crate) counts: BTreeMap<Class, u64>,
    previous: Vec<String>,
    armed: Vec<Pattern>,
}

impl Points {
    pub(crate) fn start(&mut self) {
        self.phase = self.next_phase.take();
        self.previous.clear();
    }

    pub(crate) fn arm(&mut self, mut patterns: Vec<Pattern>) {
        for Pattern { operation, after, .. } in &mut patterns {
            for operation in after.iter_mut().chain([operation]) {
                *operation = fold(operation);
            }
        }
        self.armed = patterns;
    }

    /// Counts an operation. Returns its class if the operation must be held.
    pub(crate) fn observe(&mut self, call: &str, path: &str) -> Option<Class> {
        let phase = self.phase?;
        let class =
            Class { phase, operation: format!("{call} {}", fold(path)), after: self.previous.clone() };
        if self.previous.len() == CONTEXT {
            self.previous.remove(0);
        }
        self.previous.push(class.operation.clone());
        if let Some(count) = self.counts.get_mut(&class) {
            *count += 1;
        } else if self.counts.len() < MAX_CLASSES {
            self.counts.insert(class.clone(), 1);
        }
        for pattern in self.armed.iter_mut().filter(|pattern| pattern.matches(&class)) {
            if pattern.skip == 0 {
                self.armed.clear();
                return Some(class);
            }
            pattern.skip -= 1;
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_skip_delays_no_other_pattern() {
        let mut points = Points { phase: Some(Phase::Serving), ..Points::default() };
        let pattern = |operation: &str, skip| Pattern {
            phase: None,
            operation: operation.to_owned(),
            after: vec![],
            skip,
        };
        points.arm(vec![pattern("write log", 5), pattern("rename log", 0)]);
        assert_eq!(["write", "rename"].map(|call| points.observe(call, "log").is_some()), [false, true]);
    }

    #[test]
    fn an_armed_pattern_matches_once_after_the_skipped_matches() {
        let mut points = Points { next_phase: Some(Phase::Recovery), ..Points::default() };
        let after = vec!["write log.#".to_owned()];
        points.arm(vec![Pattern { phase: None, operation: "fsync log.7".to_owned(), after, skip: 1 }]);
        let calls = ["fsync", "write", "fsync", "fsync", "write", "fsync", "write", "fsync"];
        assert!(calls.iter().all(|call| points.observe(call, "log.1").is_none()), "no program runs");
        points.start();
        let held = calls.map(|call| points.observe(call, "log.1").is_some());
        assert_eq!(held, [false, false, false, false, false, true, false, false]);
        assert_eq!((points.counts.len(), points.counts.values().sum::<u64>()), (6, 8));
    }
}

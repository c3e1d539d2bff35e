//! Rare states of a system, and the crash points that nodes reach only in those states.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use rashomon_core::{FaultKind, Point, SmallMap};

/// A state that a trial causes, to inject a fault inside it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RareState {
    /// An [action](FaultKind::is_action) is in progress.
    Action(FaultKind),
    /// A follower fetches the many writes that it has missed.
    CatchUp,
}

impl fmt::Display for RareState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RareState::Action(kind) => write!(f, "{kind}"),
            RareState::CatchUp => f.write_str("catch-up"),
        }
    }
}

/// The state to which the crash points seen during a trial are attributed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) enum Origin {
    #[default]
    Ordinary,
    Rare(RareState),
    /// The trial combines an action with other faults, so its points cannot be attributed.
    Unclear,
}

#[derive(Debug, Default)]
pub struct RarePoints {
    /// By the name of each state, its points that no ordinary trial of this run has passed.
    pub by_state: BTreeMap<String, BTreeSet<Point>>,
    pub(super) origin: Origin,
    /// After a trial of catch-up in which file operations were visible: whether one of them occurred only
    /// once, and in no ordinary trial. What the many writes cause by themselves occurs at several nodes.
    pub(super) has_unique_operation: Option<bool>,
    ordinary: BTreeSet<Point>,
    /// How often all nodes had passed each point before this trial.
    counts: BTreeMap<Point, u64>,
}

impl RarePoints {
    pub(super) fn new(by_state: BTreeMap<String, BTreeSet<Point>>) -> RarePoints {
        RarePoints { by_state, ..RarePoints::default() }
    }

    /// Learns how often each node has passed each point, at the end of a trial.
    pub(super) fn observe(&mut self, counts: &[(Point, u64)]) {
        let mut sums = BTreeMap::<Point, u64>::new();
        for (point, count) in counts.iter().filter(|(point, _)| point.file().is_some()) {
            *sums.entry(point.clone()).or_default() += count;
        }
        let passed = sums.keys().filter(|point| sums.get(point) > self.counts.get(point)).cloned();
        match self.origin {
            Origin::Ordinary => self.ordinary.extend(passed),
            Origin::Rare(state) => self.by_state.entry(state.to_string()).or_default().extend(passed),
            Origin::Unclear => {}
        }
        self.by_state.values_mut().for_each(|points| points.retain(|point| !self.ordinary.contains(point)));
        let is_catch_up = matches!(self.origin, Origin::Rare(RareState::CatchUp)) && !sums.is_empty();
        self.has_unique_operation = is_catch_up.then(|| self.finds_unique_operation(&sums));
        self.counts = sums;
    }

    fn finds_unique_operation(&self, sums: &BTreeMap<Point, u64>) -> bool {
        let mut times = SmallMap::<_, u64>::new();
        for (point, sum) in sums {
            let before = self.counts.get(point).unwrap_or(&0);
            *times.entry(point.file().map(|point| &point.operation)).or_default() +=
                sum.saturating_sub(*before);
        }
        for point in &self.ordinary {
            times.remove(&point.file().map(|point| &point.operation));
        }
        times.values().any(|times| *times == 1)
    }

    pub(super) fn is_of(&self, state: RareState, point: &Point) -> bool {
        self.by_state.get(&state.to_string()).is_some_and(|points| points.contains(point))
    }

    /// Whether the file operation of this point, or the operation just before it, never occurs in ordinary
    /// trials. Such points are preferred, since other rare points may be only a new interleaving of threads.
    pub(super) fn has_new_operation(&self, point: &Point) -> bool {
        let Some(point) = point.file() else { return false };
        let is_new = |operation: &String| {
            let mut ordinary = self.ordinary.iter().filter_map(Point::file);
            !ordinary.any(|other| other.during == point.during && other.operation == *operation)
        };
        is_new(&point.operation) || point.after.last().is_some_and(is_new)
    }

    pub(super) fn contains(&self, point: &Point) -> bool {
        self.by_state.values().any(|points| points.contains(point))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::fixtures::point;

    #[test]
    fn another_order_of_ordinary_operations_is_no_new_operation() {
        let point = |after: &str, operation: &str| -> Point {
            serde_json::from_value(serde_json::json!({"operation": operation, "after": [after]})).unwrap()
        };
        let mut rare = RarePoints::default();
        rare.observe(&[(point("fsync log", "write log"), 1), (point("write log", "fsync log"), 1)]);
        assert!(!rare.has_new_operation(&point("write log", "write log")));
        assert!(rare.has_new_operation(&point("write log", "rename snapshot")));
        assert!(rare.has_new_operation(&point("rename snapshot", "write log")));
    }

    #[test]
    fn a_point_is_rare_until_an_ordinary_trial_passes_it() {
        let points: [Point; 3] = ["write log", "rename snapshot", "unlink log"]
            .map(|name| serde_json::from_value(serde_json::json!({"operation": name})).unwrap());
        let mut rare = RarePoints::default();
        let mut trial = |origin, counts: &[u64]| {
            rare.origin = origin;
            rare.observe(&points.iter().cloned().zip(counts.iter().copied()).collect::<Vec<_>>());
            points.each_ref().map(|point| rare.is_of(RareState::CatchUp, point))
        };
        assert_eq!(trial(Origin::Ordinary, &[10]), [false; 3]);
        assert_eq!(trial(Origin::Rare(RareState::CatchUp), &[20, 1, 1]), [false, true, true]);
        assert_eq!(trial(Origin::Unclear, &[30, 2, 2]), [false, true, true]);
        assert_eq!(trial(Origin::Ordinary, &[40, 2, 3]), [false, true, false]);
    }

    #[test]
    fn only_a_catch_up_with_visible_files_shows_whether_an_operation_is_unique() {
        let catch_up = Origin::Rare(RareState::CatchUp);
        let snapshot = point("rename snapshot");
        for (origin, count, is_unique) in [
            (catch_up, Some(1), Some(true)),
            (catch_up, Some(2), Some(false)),
            (catch_up, None, None),
            (Origin::Ordinary, Some(1), None),
        ] {
            let mut rare = RarePoints { origin, ..RarePoints::default() };
            rare.observe(count.map(|count| (snapshot.clone(), count)).as_slice());
            assert_eq!(rare.has_unique_operation, is_unique, "{origin:?} {count:?}");
            assert_eq!(rare.contains(&snapshot), is_unique.is_some(), "{origin:?} {count:?}");
        }
    }
}

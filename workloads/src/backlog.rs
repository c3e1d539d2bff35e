//! Work that a system has acknowledged, and that no read has shown yet.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use rashomon_core::{Kind, NodeId, Op, Time, Value};

/// How many of the latest writes are tracked. If this many in a row stay invisible, that is not chance.
const LATEST: usize = 5;
/// Of the writes that become visible on a key, one is remembered for each such period.
const SHOWN_PERIOD: Duration = Duration::from_millis(500);
/// Maximum number of visible writes that are remembered for a key.
const MAX_SHOWN: usize = 128;

/// The acknowledged writes that are not visible yet, such as jobs that wait in a queue.
#[derive(Debug, Default)]
pub struct Backlog {
    /// The writes that no read has shown yet, by key. Keys without such writes have no entry.
    keys: BTreeMap<Option<String>, Waiting>,
    /// The key, the number and the time of the latest writes, the newest first.
    latest: VecDeque<(Option<String>, i64, Time)>,
    progress: Time,
    /// For a counter: the sum that the last read returned.
    sum: i64,
    /// For a counter: the total of the adds for which the run has stopped waiting.
    forgotten: i64,
    canary: Option<Canary>,
    wait: Option<Range<Time>>,
    /// For each key, some writes that reads have shown, the latest first, and when each was first shown.
    shown: BTreeMap<Option<String>, VecDeque<(i64, Time)>>,
    missed: Option<Time>,
}

/// One write that every node must show. Other writes leave the backlog when any node shows them, so a
/// replica that has stopped following would go unnoticed.
#[derive(Debug)]
pub struct Canary {
    /// The key of the write.
    pub key: Option<String>,
    /// When a node first showed the write.
    pub shown: Option<Time>,
    /// The nodes that have not shown it yet.
    pub nodes: Vec<NodeId>,
    number: i64,
}

#[derive(Debug, Default)]
struct Waiting {
    /// When each write was acknowledged. Writes are identified by numbers that increase.
    writes: BTreeMap<i64, Time>,
    last_read: Time,
}

impl Backlog {
    /// The number of acknowledged writes that no read has shown yet.
    pub fn len(&self) -> usize {
        self.keys.values().map(|waiting| waiting.writes.len()).sum()
    }

    /// Whether every acknowledged write was seen.
    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// When the first of the waiting writes was acknowledged.
    pub fn oldest(&self) -> Option<Time> {
        self.keys.values().filter_map(|waiting| waiting.writes.values().next()).min().copied()
    }

    /// Whether writes were acknowledged after `since`, and no read has shown any of the latest few.
    pub fn has_only_waiting_since(&self, since: Time) -> bool {
        let mut latest = self.latest.iter().filter(|(.., at)| *at > since).peekable();
        let waits = |key, number| self.keys.get(key).is_some_and(|own| own.writes.contains_key(number));
        latest.peek().is_some() && latest.all(|(key, number, _)| waits(key, number))
    }

    /// When the latest write was acknowledged.
    pub fn newest(&self) -> Option<Time> {
        self.latest.front().map(|(.., at)| *at)
    }

    /// The key of the latest write.
    pub fn newest_key(&self) -> Option<String> {
        self.latest.front()?.0.clone()
    }

    /// Requires each of `nodes` to show the latest write, which becomes the *canary*.
    pub fn set_canary(&mut self, nodes: Vec<NodeId>) {
        self.canary = self.latest.front().map(|(key, number, _)| {
            let waits = self.keys.get(key).is_some_and(|own| own.writes.contains_key(number));
            Canary { key: key.clone(), shown: (!waits).then_some(self.progress), nodes, number: *number }
        });
    }

    /// The write that every node must show. `None` if there is none, or once all nodes have shown it.
    pub fn canary(&self) -> Option<&Canary> {
        self.canary.as_ref().filter(|canary| !canary.nodes.is_empty())
    }

    fn last_number(&self) -> i64 {
        self.latest.front().map_or(0, |(_, number, _)| *number)
    }

    /// When a read last showed a write for the first time.
    pub fn progress(&self) -> Time {
        self.progress
    }

    /// How long the oldest write that the latest read missed had been invisible: from its acknowledgement
    /// until that read. Each period is returned only once.
    pub fn take_wait(&mut self) -> Option<Range<Time>> {
        self.wait.take()
    }

    /// If the latest read lacked the latest writes that earlier reads had shown, returns when the oldest of
    /// them was first shown.
    pub fn missed(&self) -> Option<Time> {
        self.missed
    }

    /// Chooses the key to read next: the least recently read key with invisible writes. Returns the time of
    /// its last read, and the key.
    pub fn next_read(&self) -> Option<(Time, Option<&String>)> {
        self.keys.iter().map(|(key, waiting)| (waiting.last_read, key.as_ref())).min()
    }

    /// Stops waiting for the current writes. A checker decides whether they are lost.
    pub fn forget(&mut self) {
        self.keys.clear();
        self.canary = None;
        self.forgotten = self.last_number().saturating_sub(self.sum);
    }

    /// Handles an operation on a set of integers: a write of one element, or a read of all.
    pub fn observe_set(&mut self, op: &Op) {
        match &op.value {
            _ if op.kind != Kind::Ok => {}
            // Usually one element is looked up, so an index would cost more than it saves.
            Value::Array(elements) if !self.keys.contains_key(&op.key) && self.canary().is_none() => {
                self.read(op, |element| elements.contains(&element.into()));
            }
            Value::Array(elements) => {
                let shown: BTreeSet<i64> = elements.iter().filter_map(Value::as_i64).collect();
                self.read(op, |element| shown.contains(&element));
            }
            element => element.as_i64().into_iter().for_each(|element| self.add(op, element)),
        }
    }

    /// Handles an operation on a counter that only grows.
    pub(crate) fn observe_counter(&mut self, op: &Op) {
        match op.value.as_i64().filter(|_| op.kind == Kind::Ok) {
            Some(sum) if op.f == "read" => {
                self.sum = sum;
                let shown = sum.saturating_add(self.forgotten);
                self.read(op, |total| total <= shown);
            }
            Some(amount @ 1..) => self.add(op, self.last_number().saturating_add(amount)),
            _ => {}
        }
    }

    /// Whether the key with this number has a waiting write.
    pub(crate) fn has(&self, key: i64) -> bool {
        self.keys.contains_key(&Some(key.to_string()))
    }

    pub(crate) fn insert(&mut self, key: Option<String>, number: i64, acknowledged: Time) {
        // A write that returns to the backlog may be missing for a while.
        if let Some(shown) = self.shown.get_mut(&key) {
            shown.retain(|(other, _)| *other != number);
        }
        self.keys.entry(key).or_default().writes.insert(number, acknowledged);
    }

    pub(crate) fn add(&mut self, op: &Op, number: i64) {
        self.insert(op.key.clone(), number, op.time);
        self.latest.push_front((op.key.clone(), number, op.time));
        self.latest.truncate(LATEST);
    }

    pub(crate) fn read(&mut self, op: &Op, is_shown: impl Fn(i64) -> bool) {
        let shown = self.shown.get(&op.key).into_iter().flatten();
        self.missed = shown.take_while(|(number, _)| !is_shown(*number)).map(|(_, at)| *at).last();
        if let Some(canary) = &mut self.canary
            && canary.key == op.key
            && is_shown(canary.number)
        {
            canary.shown.get_or_insert(op.time);
            canary.nodes.retain(|node| op.node != Some(node.to_string()));
        }
        let Some(waiting) = self.keys.get_mut(&op.key) else { return };
        waiting.last_read = op.time;
        if let Some((latest, _)) = waiting.writes.extract_if(.., |number, _| is_shown(*number)).last() {
            let shown = self.shown.entry(op.key.clone()).or_default();
            if shown.len() > 1 && shown[0].1 < shown[1].1 + SHOWN_PERIOD {
                shown.pop_front();
            }
            shown.push_front((latest, op.time));
            shown.truncate(MAX_SHOWN);
            self.progress = op.time;
        }
        self.wait = waiting.writes.values().next().map(|acknowledged| *acknowledged..op.time);
        if waiting.writes.is_empty() {
            self.keys.remove(&op.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(time: u64, key: Option<&str>, f: &str, value: impl Into<Value>) -> Op {
        let (time, kind, process) = (Time(time), Kind::Ok, rashomon_core::Process::Client(0));
        let (key, f, value) = (key.map(str::to_owned), f.to_owned(), value.into());
        Op { index: 0, time, kind, process, f, value, key, error: None, node: None }
    }

    #[test]
    fn a_counter_catches_up_without_the_amounts_that_were_given_up() {
        let mut backlog = Backlog::default();
        (1..=3).for_each(|at| backlog.observe_counter(&op(at, None, "add", 5)));
        backlog.observe_counter(&op(4, None, "read", 10));
        assert_eq!((backlog.len(), backlog.oldest(), backlog.progress()), (1, Some(Time(3)), Time(4)));
        backlog.forget();
        backlog.observe_counter(&op(5, None, "add", 2));
        backlog.observe_counter(&op(6, None, "read", 10));
        assert_eq!([2, 4, 5].map(|at| backlog.has_only_waiting_since(Time(at))), [false, true, false]);
        backlog.observe_counter(&op(7, None, "read", 12));
        assert!(backlog.is_empty());
    }

    #[test]
    fn new_writes_do_not_hide_for_how_long_a_replica_has_been_behind() {
        const TENTH: u64 = 100_000_000;
        let mut backlog = Backlog::default();
        for element in 0..100 {
            backlog.observe_set(&op(element * TENTH, None, "add", element));
            backlog.observe_set(&op(element * TENTH, None, "read", (0..=element).collect::<Value>()));
        }
        for (elements, missed) in [(100, None), (99, Some(99)), (18, Some(20))] {
            backlog.observe_set(&op(100 * TENTH, None, "read", (0..elements).collect::<Value>()));
            assert_eq!(backlog.missed(), missed.map(|tenths| Time(tenths * TENTH)));
        }
    }

    #[test]
    fn the_canary_waits_for_each_node() {
        let mut backlog = Backlog::default();
        backlog.observe_set(&op(1, None, "add", 7));
        backlog.set_canary(NodeId::first(2));
        let mut waiting_after = |node: &str, elements: Vec<i64>| {
            backlog.observe_set(&Op { node: Some(node.to_owned()), ..op(2, None, "read", elements) });
            backlog.canary().map(|canary| canary.nodes.clone())
        };
        assert_eq!(waiting_after("n1", vec![7]), Some(vec![NodeId(2)]));
        assert_eq!(waiting_after("n2", vec![]), Some(vec![NodeId(2)]));
        assert_eq!(waiting_after("n2", vec![7]), None);
    }

    #[test]
    fn the_sets_with_waiting_elements_are_read_in_turn() {
        let mut backlog = Backlog::default();
        let mut next = |time, key, value: Value| {
            backlog.observe_set(&op(time, Some(key), "", value));
            backlog.next_read().and_then(|(_, key)| key.cloned())
        };
        next(1, "a", 1.into());
        next(2, "b", 2.into());
        assert_eq!(next(3, "a", vec![2].into()).as_deref(), Some("b"));
        assert_eq!(next(4, "b", vec![2].into()).as_deref(), Some("a"));
        assert_eq!(next(5, "a", vec![1].into()), None);
    }
}

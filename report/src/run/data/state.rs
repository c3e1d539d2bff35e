//! Selects the parts of the system's internal state that the timeline shows. A *view* is one aspect of that
//! state. It has a *lane* for each subject, such as a shard, with the changes of that subject over time.

use std::cmp::Reverse;

use rashomon_core::{Anomaly, Lane, LaneState, OrderBy, RecordedView, Time, Value};
use rashomon_results::describe;
use serde::Serialize;

use super::{ANOMALIES, Parts, exact, micros};

/// Maximum number of views, and of lanes per view.
const MAX_VIEWS: usize = 4;
const MAX_LANES: usize = 40;
/// Maximum length of a state's text, in characters.
const LONGEST: usize = 80;
/// Maximum total size of the states in the page, in bytes.
const MAX_BYTES: usize = 150 << 10;

/// A view with its visible lanes.
#[derive(Debug)]
pub(crate) struct ShownView<'a> {
    pub(crate) view: &'a RecordedView,
    pub(crate) lanes: Vec<ShownLane<'a>>,
    /// Number of hidden lanes.
    pub(crate) hidden: u64,
}

/// The visible part of a lane.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ShownLane<'a> {
    pub(crate) subject: &'a str,
    /// The latest changes.
    pub(crate) changes: &'a [(Time, Option<LaneState>)],
    /// Number of earlier changes that are omitted.
    pub(crate) left_out: u64,
    /// Whether an anomaly mentions the subject of this lane, such as its key or shard.
    pub(crate) is_named: bool,
}

impl<'a> ShownLane<'a> {
    fn new(lane: &'a Lane, anomalies: &[&Anomaly]) -> ShownLane<'a> {
        let Lane { subject, changes, left_out, .. } = lane;
        let is_named = anomalies.iter().any(|anomaly| names(anomaly, subject));
        ShownLane { subject, changes, left_out: *left_out, is_named }
    }

    /// Drops the oldest changes until the rest fit in `most` bytes.
    fn limit(&mut self, most: usize) {
        let sizes = self.changes.iter().rev().scan(0, |sum, (_, state)| {
            *sum += state.as_ref().map_or(4, size);
            Some(*sum)
        });
        let kept = sizes.take_while(|size| *size <= most).count().max(1);
        let missing = self.changes.len() - kept;
        self.changes = &self.changes[missing..];
        self.left_out += missing as u64;
    }
}

/// An upper bound on the size of a state and its time in the page, in bytes.
fn size(state: &LaneState) -> usize {
    let escaped = |c: char| if c.is_alphanumeric() || c == ' ' { c.len_utf8() } else { 6 };
    text(state).chars().map(escaped).sum::<usize>()
        + if matches!(state, LaneState::Events { .. }) { 24 } else { 12 }
}

/// The views with the lanes that the page shows: those that an anomaly names, and those that changed last.
pub(crate) fn shown<'a>(parts: &Parts<'a>) -> Vec<ShownView<'a>> {
    let anomalies: Vec<&Anomaly> = anomalies(parts).collect();
    let show = |view: &'a RecordedView| {
        let all = view.lanes.iter().filter(|lane| !lane.changes.is_empty());
        let mut lanes: Vec<ShownLane<'_>> = all.map(|lane| ShownLane::new(lane, &anomalies)).collect();
        let hidden = view.left_out + lanes.len().saturating_sub(MAX_LANES) as u64;
        lanes.order_by_key(|shown| Reverse((shown.is_named, shown.changes.last().map(|(at, _)| *at))));
        lanes.truncate(MAX_LANES);
        lanes.sort_by_cached_key(|shown| numbered(shown.subject));
        ShownView { view, lanes, hidden }
    };
    let views = parts.state.iter().take(MAX_VIEWS).map(show);
    let mut views: Vec<ShownView<'_>> = views.filter(|shown| !shown.lanes.is_empty()).collect();
    let count: usize = views.iter().map(|view| view.lanes.len()).sum();
    views.iter_mut().flat_map(|view| &mut view.lanes).for_each(|lane| lane.limit(MAX_BYTES / count));
    views
}

fn anomalies<'a>(parts: &Parts<'a>) -> impl Iterator<Item = &'a Anomaly> {
    let checkers = parts.verdict.map_or_default(|verdict| &verdict.checkers[..]);
    checkers.iter().flat_map(|checker| &checker.anomalies).take(ANOMALIES)
}

/// Whether an anomaly mentions `subject`, or any part of a compound subject such as `a of b`.
fn names(anomaly: &Anomaly, subject: &str) -> bool {
    let is_key = |one: &str| anomaly.key.as_deref() == Some(one.strip_prefix("key ").unwrap_or(one));
    subject.split(" of ").any(|one| is_key(one) || has_words(&anomaly.because, one))
}

/// Whether `text` contains `words` at word boundaries: `chunk 12` does not contain `chunk 1`.
fn has_words(text: &str, words: &str) -> bool {
    let is_end = |next: Option<char>| !next.is_some_and(char::is_alphanumeric);
    text.match_indices(words).any(|(at, _)| {
        is_end(text[..at].chars().next_back()) && is_end(text[at + words.len()..].chars().next())
    })
}

/// A key that sorts strings by the numbers in them: `shard 9` is before `shard 10`.
fn numbered(text: &str) -> Vec<(String, u64)> {
    let is_digit = |c: char| c.is_ascii_digit();
    let mut parts = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (words, after) = rest.split_at(rest.find(is_digit).unwrap_or(rest.len()));
        let (number, next) = after.split_at(after.find(|c| !is_digit(c)).unwrap_or(after.len()));
        parts.push((words.to_owned(), number.parse().unwrap_or(u64::MAX)));
        rest = next;
    }
    parts
}

/// Formats a state.
fn text(state: &LaneState) -> String {
    match state {
        LaneState::Quantity(quantity) => describe::count(*quantity),
        LaneState::Text(text) | LaneState::Ring { text, .. } => describe::clean(text, LONGEST),
        LaneState::Events { count: 1, fields, .. } => describe::clean(fields, LONGEST),
        LaneState::Events { count, .. } => format!("{count} times"),
    }
}

/// A view in the data of the page.
#[derive(Debug, Serialize)]
pub(super) struct View {
    name: String,
    lanes: Vec<Changes>,
}

/// The changes of a lane as columns.
#[derive(Debug, Serialize)]
struct Changes {
    name: String,
    named: bool,
    from: Vec<u64>,
    /// Each state is a number, a string, the end time and text of events, or null once the subject is gone.
    state: Vec<Value>,
}

/// A violated invariant.
#[derive(Debug, Serialize)]
pub(super) struct Violation {
    at: u64,
    name: String,
}

pub(super) fn views(parts: &Parts<'_>) -> Vec<View> {
    let state = |state: &LaneState| match state {
        LaneState::Quantity(quantity) => exact(*quantity),
        LaneState::Text(_) | LaneState::Ring { .. } => text(state).into(),
        LaneState::Events { until, .. } => serde_json::json!([micros(*until), text(state)]),
    };
    let changes = |shown: &ShownLane<'_>| Changes {
        name: describe::clean(shown.subject, LONGEST),
        named: shown.is_named,
        from: shown.changes.iter().map(|(at, _)| micros(*at)).collect(),
        state: shown.changes.iter().map(|(_, change)| change.as_ref().map_or(Value::Null, state)).collect(),
    };
    let view = |shown: ShownView<'_>| View {
        name: describe::clean(&shown.view.name, LONGEST),
        lanes: shown.lanes.iter().map(changes).collect(),
    };
    shown(parts).into_iter().map(view).collect()
}

/// When an invariant was violated.
fn time(anomaly: &Anomaly) -> Option<Time> {
    anomaly.details.get("time")?.as_u64().map(Time)
}

/// The invariant violations that the page shows, with their times.
pub(super) fn violations(parts: &Parts<'_>) -> Vec<Violation> {
    let name = |anomaly: &Anomaly| describe::clean(&anomaly.name, LONGEST);
    let violation = |anomaly| Some(Violation { at: micros(time(anomaly)?), name: name(anomaly) });
    anomalies(parts).filter_map(violation).collect()
}

/// The times of the last changes and of the violations. A shrunk run may have no operations after them, or
/// none at all.
pub(super) fn times(parts: &Parts<'_>) -> impl Iterator<Item = Time> {
    let lanes = parts.state.iter().flat_map(|view| &view.lanes);
    let changes = lanes.filter_map(|lane| lane.changes.last()).map(|(at, _)| *at);
    changes.chain(anomalies(parts).filter_map(time))
}

#[cfg(test)]
mod tests {
    use rashomon_core::Map;

    use super::*;

    #[test]
    fn an_anomaly_names_whole_words_or_its_key() {
        let anomaly = |key: Option<&str>, because: &str| Anomaly {
            name: String::new(),
            key: key.map(str::to_owned),
            events: Vec::new(),
            evidence: Vec::new(),
            because: because.to_owned(),
            details: Map::new(),
        };
        let because = anomaly(None, "n4 and n12 are both the primary of chunk 12 in version 1.3");
        for (subject, is_named) in
            [("chunk 12 of key 7", true), ("chunk 1 of key 12", false), ("n1", false), ("n12", true)]
        {
            assert_eq!(names(&because, subject), is_named, "{subject}");
        }
        let key = anomaly(Some("7"), "it is so");
        for (subject, is_named) in [("chunk 2 of key 7", true), ("chunk 7 of key 17", false), ("7", true)] {
            assert_eq!(names(&key, subject), is_named, "{subject}");
        }
    }

    #[test]
    fn subjects_are_sorted_by_their_numbers() {
        let mut subjects = ["n10", "n9", "/a/2", "ring", "n9 in 3", "/a", "n9 in 12"];
        subjects.sort_by_cached_key(|subject| numbered(subject));
        assert_eq!(subjects, ["/a", "/a/2", "n9", "n9 in 3", "n9 in 12", "n10", "ring"]);
    }
}

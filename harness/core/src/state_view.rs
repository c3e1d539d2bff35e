//! The state of a system over time, for the report.
//!
//! A *state view* folds the probes of a run into *lanes*, such as a lane per shard that shows its owner. The
//! report draws the lanes below the clients' operations. A view checks nothing: invariants do that.
//!
//! A run with a folder stores its lanes in `state.json`, with a limited size. So the report needs to know no
//! system, and a system needs no drawing code.
//!
//! In a measured run, a view can also take samples of [figures](crate::figure).

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::figure::{Figure, Figures};
use crate::{AnyProbe, NodeId, Probe, SmallMap, SmallSet, Time};

/// Maximum number of lanes in a view. Beyond it, a new lane replaces the least recently changed lane.
const MAX_LANES: usize = 400;
/// Maximum number of changes that a lane keeps.
const MAX_CHANGES: usize = 120;
/// Minimum number of time intervals when a quantity is downsampled. Each interval keeps at most two changes.
const LEAST_PARTS: u32 = 50;

/// The state of a lane between two changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum LaneState {
    /// A number that usually rises, such as an offset. It is drawn as a curve.
    Quantity(u64),
    /// Anything else. If it begins with a name and a number, such as `n2` or `group 2`, it has the colour of
    /// this number.
    Text(String),
    /// The owners of the segments of a ring.
    Ring {
        /// The state in words: `ring 3: n1 n2 n4`.
        text: String,
        /// The owners of equal parts, clockwise, separated by spaces: `n1 n1 n3+n4 -`. A part may have
        /// several owners, or none.
        owners: String,
    },
    /// An event, or several in close succession. It is drawn as a mark.
    Events {
        /// Number of events.
        count: u64,
        /// The time of the last event.
        until: Time,
        /// The fields of the event, if there is only one.
        fields: String,
    },
}

impl LaneState {
    /// A ring with the owners of equal parts, clockwise.
    pub fn ring(
        text: impl Into<String>,
        owners: impl IntoIterator<Item = impl IntoIterator<Item = NodeId>>,
    ) -> LaneState {
        let owner = |owners: SmallSet<NodeId>| {
            let names: Vec<String> = owners.iter().map(NodeId::to_string).collect();
            if names.is_empty() { "-".to_owned() } else { names.join("+") }
        };
        let owners: Vec<String> =
            owners.into_iter().map(|owners| owner(owners.into_iter().collect())).collect();
        LaneState::Ring { text: text.into(), owners: owners.join(" ") }
    }
}

impl From<u64> for LaneState {
    fn from(quantity: u64) -> LaneState {
        LaneState::Quantity(quantity)
    }
}

impl From<String> for LaneState {
    fn from(text: String) -> LaneState {
        LaneState::Text(text)
    }
}

impl From<&str> for LaneState {
    fn from(text: &str) -> LaneState {
        LaneState::Text(text.to_owned())
    }
}

/// The state of one subject over time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lane {
    /// The name of the subject: `shard 3`.
    pub subject: String,
    /// Each state with the time from which it holds. `None`: the subject is gone.
    pub changes: Vec<(Time, Option<LaneState>)>,
    /// Number of earlier changes that are omitted.
    #[serde(default)]
    pub left_out: u64,
    /// Events, or steps of a rising quantity, that are closer to each other than this are joined.
    #[serde(skip)]
    grain: Duration,
}

impl Lane {
    fn new(subject: String) -> Lane {
        Lane { subject, changes: Vec::new(), left_out: 0, grain: Duration::ZERO }
    }

    /// Whether the subject still exists after its last change, and the time of that change.
    fn last(&self) -> Option<(bool, Time)> {
        self.changes.last().map(|(at, state)| (state.is_some(), *at))
    }

    fn add(&mut self, at: Time, state: Option<LaneState>) {
        self.join(at, state);
        if self.changes.len() <= MAX_CHANGES {
            return;
        }
        if let Some((_, Some(LaneState::Quantity(_)))) = self.changes.last() {
            self.grain = at.since(self.changes[0].0) / LEAST_PARTS;
            for (at, state) in std::mem::take(&mut self.changes) {
                self.join(at, state);
            }
        }
        if self.changes.len() > MAX_CHANGES {
            self.changes.remove(0);
            self.left_out += 1;
        }
    }

    /// Adds events. A full lane merges its closest events, so it still covers the whole run and shows the
    /// long pauses.
    fn add_events(&mut self, at: Time, events: LaneState) {
        self.changes.push((at, Some(events)));
        loop {
            self.changes.dedup_by(|(at, next), (_, last)| match (last, next) {
                (
                    Some(LaneState::Events { count, until, fields }),
                    Some(LaneState::Events { count: more, until: end, .. }),
                ) if at.since(*until) < self.grain => {
                    (*count, *until, *fields) = (*count + *more, *end, String::new());
                    true
                }
                _ => false,
            });
            if self.changes.len() <= MAX_CHANGES {
                return;
            }
            self.grain = (self.grain * 3 / 2).max(Duration::from_millis(1));
        }
    }

    /// Adds a change, replacing the previous change if that was a small intermediate step.
    fn join(&mut self, at: Time, state: Option<LaneState>) {
        use LaneState::Quantity;
        if let [.., (from, Some(Quantity(first))), (_, Some(Quantity(last)))] = &self.changes[..]
            && let Some(Quantity(next)) = &state
            && (first..=next).contains(&last)
            && at.since(*from) < self.grain
        {
            self.changes.pop();
        }
        self.changes.push((at, state));
    }
}

/// The lanes of a view, which it changes with each probe.
#[derive(Debug, Default)]
pub struct Lanes {
    now: Time,
    by_subject: BTreeMap<String, Lane>,
    left_out: u64,
    /// The samples so far, if the run is measured.
    figures: Option<Figures>,
    down: SmallMap<NodeId, Time>,
    wiped: Vec<NodeId>,
    /// The start of each open span, by the name of its figure and its subject.
    spans: BTreeMap<(String, String), (Figure, Time)>,
}

impl Lanes {
    /// The time of the current probe.
    pub fn now(&self) -> Time {
        self.now
    }

    /// The nodes that a fault has killed and keeps down, each with the time of its end. A node cannot report
    /// that in a probe. Empty unless the run is measured.
    pub fn down(&self) -> &SmallMap<NodeId, Time> {
        &self.down
    }

    /// The nodes whose disks a fault has wiped since the last call. Empty unless the run is measured.
    #[doc(hidden)]
    pub fn take_wiped(&mut self) -> Vec<NodeId> {
        std::mem::take(&mut self.wiped)
    }

    /// The samples so far; `None` if the run is not measured, so that a view can skip costly work.
    pub fn figures(&mut self) -> Option<&mut Figures> {
        self.figures.as_mut()
    }

    /// Adds a sample of a figure, at the time of the current probe.
    pub fn sample(&mut self, figure: &Figure, value: f64) {
        if let Some(figures) = &mut self.figures {
            figures.add(figure, self.now, value);
        }
    }

    /// Records whether `subject` is in the state that `figure` times, such as a chunk that lacks a replica.
    /// Each uninterrupted span in that state is one sample.
    pub fn time(&mut self, figure: &Figure, subject: impl fmt::Display, is_in_state: bool) {
        let Some(figures) = &mut self.figures else { return };
        let key = (figure.name.to_string(), subject.to_string());
        if is_in_state {
            self.spans.entry(key).or_insert_with(|| (figure.clone(), self.now));
        } else if let Some((_, from)) = self.spans.remove(&key) {
            figures.add_span(figure, from..self.now);
        }
    }

    /// Begins a span of [`Lanes::time`] at an earlier moment, such as the death of a node.
    pub fn time_since(&mut self, figure: &Figure, subject: impl fmt::Display, from: Time) {
        if self.figures.is_some() {
            self.spans
                .entry((figure.name.to_string(), subject.to_string()))
                .or_insert((figure.clone(), from));
        }
    }

    /// Sets the current state of `subject`.
    ///
    /// A subject is a noun and a name: `shard 3`. Several can be joined by `of`: `chunk 3 of key 7`. The
    /// report highlights the lane if an anomaly's explanation or key matches any part.
    pub fn set(&mut self, subject: impl Into<String>, state: impl Into<LaneState>) {
        self.change(subject.into(), Some(state.into()));
    }

    /// Records that `subject` no longer exists.
    pub fn end(&mut self, subject: impl Into<String>) {
        self.change(subject.into(), None);
    }

    /// Records an event with these fields. Its subject must have only events, and no states.
    pub fn mark(&mut self, subject: String, fields: String) {
        let now = self.now;
        self.lane(subject).add_events(now, LaneState::Events { count: 1, until: now, fields });
    }

    fn change(&mut self, subject: String, state: Option<LaneState>) {
        let last = self.by_subject.get(&subject).and_then(|lane| lane.changes.last());
        if last.and_then(|(_, state)| state.as_ref()) == state.as_ref() {
            return;
        }
        let now = self.now;
        self.lane(subject).add(now, state);
    }

    fn lane(&mut self, subject: String) -> &mut Lane {
        if self.by_subject.len() == MAX_LANES && !self.by_subject.contains_key(&subject) {
            let oldest =
                self.by_subject.values().min_by_key(|lane| lane.last()).map(|lane| lane.subject.clone());
            if let Some(oldest) = oldest {
                self.by_subject.remove(&oldest);
                self.left_out += 1;
            }
        }
        self.by_subject.entry(subject.clone()).or_insert_with(|| Lane::new(subject))
    }
}

type Fold<P> = Box<dyn FnMut(NodeId, &P, &mut Lanes) + Send>;

/// Folds the probes of all nodes into lanes.
pub struct StateView<P> {
    /// The heading: `Shards`.
    pub name: &'static str,
    /// A one-sentence description of the lanes.
    pub summary: &'static str,
    lanes: Lanes,
    fold: Fold<P>,
}

impl<P> StateView<P> {
    /// A view whose `fold` sees each probe with its node, in the order of their times, and changes lanes.
    pub fn new(
        name: &'static str,
        summary: &'static str,
        fold: impl FnMut(NodeId, &P, &mut Lanes) + Send + 'static,
    ) -> StateView<P> {
        StateView { name, summary, lanes: Lanes::default(), fold: Box::new(fold) }
    }

    /// A view without lanes, whose `fold` only takes samples of figures. It runs only in a measured run.
    pub fn of_figures(mut fold: impl FnMut(NodeId, &P, &mut Lanes) + Send + 'static) -> StateView<P> {
        StateView::new("Figures", "", move |node, probe, lanes| {
            if lanes.figures.is_some() {
                fold(node, probe, lanes);
            }
        })
    }

    /// Adds one more probe.
    pub fn observe(&mut self, at: Time, node: NodeId, probe: &P) {
        self.lanes.now = at;
        (self.fold)(node, probe, &mut self.lanes);
    }

    /// Collects the samples of figures from now on.
    pub fn measure(&mut self) {
        self.lanes.figures.get_or_insert_default();
    }

    /// Records whether a node is [down](Lanes::down) from now on. The view sees that with the next probe.
    pub fn set_down(&mut self, at: Time, node: NodeId, is_down: bool) {
        if is_down {
            self.lanes.down.entry(node).or_insert(at);
        } else {
            self.lanes.down.remove(&node);
        }
    }

    /// Records that the disk of a node is [wiped](Lanes::take_wiped). The view sees that with the next probe.
    #[doc(hidden)]
    pub fn set_wiped(&mut self, node: NodeId) {
        self.lanes.wiped.push(node);
    }

    /// Ends the measurement, and returns its samples. A span that is still open at `end` is a lower bound.
    pub fn take_figures(&mut self, end: Time) -> Figures {
        let mut figures = self.lanes.figures.take().unwrap_or_default();
        for (figure, from) in std::mem::take(&mut self.lanes.spans).into_values() {
            figures.add_open_span(&figure, from..end);
        }
        figures
    }

    /// Returns the recorded lanes.
    pub fn finish(self) -> RecordedView {
        RecordedView {
            name: self.name.to_owned(),
            summary: self.summary.to_owned(),
            lanes: self.lanes.by_subject.into_values().collect(),
            left_out: self.lanes.left_out,
        }
    }
}

impl<P: Probe> StateView<P> {
    /// Converts to a view over [`AnyProbe`]s. It ignores the probes of other systems.
    pub fn erased(self) -> StateView<AnyProbe> {
        let StateView { name, summary, mut fold, .. } = self;
        StateView::new(name, summary, move |node, probe: &AnyProbe, lanes| {
            if let Some(probe) = probe.get() {
                fold(node, probe, lanes);
            }
        })
    }
}

impl<P> fmt::Debug for StateView<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("StateView").field("name", &self.name).finish_non_exhaustive()
    }
}

/// The lanes that a view recorded during a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedView {
    /// The heading.
    pub name: String,
    /// A description of the lanes.
    pub summary: String,
    /// The lanes, sorted by their subjects as text.
    pub lanes: Vec<Lane>,
    /// Number of omitted lanes.
    #[serde(default)]
    pub left_out: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A view of the numbers that nodes report, as text if `is_text`.
    fn recorded(is_text: bool, probes: impl IntoIterator<Item = (u64, u16, u64)>) -> RecordedView {
        let mut view = StateView::new("Numbers", "", move |node, number: &u64, lanes| match number {
            0 => lanes.end(node.to_string()),
            number if is_text => lanes.set(node.to_string(), number.to_string()),
            number => lanes.set(node.to_string(), *number),
        });
        for (at, node, number) in probes {
            view.observe(Time(at), NodeId(node), &number);
        }
        view.finish()
    }

    #[test]
    fn only_a_measured_view_times_spans_and_an_open_span_is_a_lower_bound() {
        use crate::figure::{Statistic, Unit};
        const DOWN: Figure = Figure::new("down", Unit::Milliseconds, Statistic::Max);
        let mut view =
            StateView::new("", "", |node, is_down: &bool, lanes| lanes.time(&DOWN, node, *is_down));
        view.observe(Time::ZERO, NodeId(3), &true);
        view.measure();
        for (millis, node, is_down) in
            [(1, 1, true), (2, 1, true), (3, 2, true), (5, 1, false), (6, 1, false)]
        {
            view.observe(Time(millis * 1_000_000), NodeId(node), &is_down);
        }
        let (_, samples) = &view.take_figures(Time(10_000_000)).series[0];
        let samples: Vec<_> = samples.iter().map(|sample| (sample.value, sample.lower_bound)).collect();
        assert_eq!(samples, [(4.0, false), (7.0, true)]);
    }

    #[test]
    fn a_lane_has_only_changes() {
        let view = recorded(true, [(1, 1, 0), (2, 1, 5), (3, 1, 5), (4, 1, 6), (5, 1, 0), (6, 1, 0)]);
        let text = |text: &str| Some(LaneState::from(text));
        let changes = vec![(Time(2), text("5")), (Time(4), text("6")), (Time(5), None)];
        assert_eq!(view.lanes[0].changes, changes);
        let file = serde_json::to_string(&view).unwrap();
        assert!(file.contains(r#""changes":[[2,"5"],[4,"6"],[5,null]]"#), "{file}");
        assert_eq!(serde_json::from_str::<RecordedView>(&file).unwrap(), view);
    }

    #[test]
    fn a_long_lane_keeps_its_last_changes() {
        let view = recorded(true, (1..=1000).map(|at| (at, 1, at)));
        let lane = &view.lanes[0];
        assert_eq!((lane.changes.len(), lane.left_out), (MAX_CHANGES, 1000 - MAX_CHANGES as u64));
        assert_eq!(lane.changes.last(), Some(&(Time(1000), Some("1000".into()))));
    }

    #[test]
    fn a_long_quantity_keeps_its_course_and_every_fall() {
        // The quantity rises to 100,000, and falls once.
        let fall = |at: u64| if at < 70_000 { at } else { at - 3 };
        let view = recorded(false, (1..=100_000).map(|at| (at * 1000, 1, fall(at))));
        let lane = &view.lanes[0];
        assert!((40..=MAX_CHANGES).contains(&lane.changes.len()), "{}", lane.changes.len());
        assert_eq!((lane.left_out, lane.changes[0].0), (0, Time(1000)));
        assert_eq!(lane.changes.last(), Some(&(Time(100_000_000), Some(99_997.into()))));
        let quantity = |place: usize| match lane.changes[place] {
            (at, Some(LaneState::Quantity(quantity))) => (at.0 / 1000, quantity),
            _ => panic!("a quantity"),
        };
        let falls = (1..lane.changes.len()).filter(|place| quantity(*place).1 < quantity(place - 1).1);
        let falls: Vec<_> = falls.map(|place| (quantity(place - 1), quantity(place))).collect();
        assert_eq!(falls, [((69_999, 69_999), (70_000, 69_997))]);
    }

    #[test]
    fn the_lane_that_ended_or_is_oldest_makes_room() {
        let most = MAX_LANES as u16;
        let all = (1..=most).map(|node| (u64::from(node), node, 7));
        let view = recorded(true, all.chain([(1000, 9, 0), (1001, most + 1, 7), (1002, most + 2, 7)]));
        assert_eq!((view.lanes.len(), view.left_out), (MAX_LANES, 2));
        let has = |node: u16| view.lanes.iter().any(|lane| lane.subject == NodeId(node).to_string());
        assert!(!has(9) && !has(1) && has(2) && has(most + 2));
    }

    #[test]
    fn a_ring_names_the_owners_of_its_parts() {
        let ring = LaneState::ring("two", [vec![NodeId(1)], vec![], vec![NodeId(4), NodeId(3)]]);
        assert_eq!(ring, LaneState::Ring { text: "two".into(), owners: "n1 - n3+n4".into() });
    }
}

//! The *trail* of a key, job or operation: the events of a trace that mention it.
//!
//! An anomaly is noticed long after the mistake that caused it, and the trail leads from one to the other.
//! Requests and answers belong to a trail through their operation. All other events are searched for
//! mentions. No verdict depends on a trail, so a wrong match costs the reader only a row.

mod mentions;

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::{Range, RangeInclusive};

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Link, NodeId, Op, Process, Time, TraceEvent, Value};

use super::anomalies::{groups, moment};
use crate::RunVerdict;
use crate::text::describe;
use mentions::Mentions;

/// Maximum number of keys, and of operations, of one anomaly that have a trail.
const MAX_PER_ANOMALY: usize = 6;

/// What a trail follows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// A key of the workload, which may stand for a job, a lock or a queue.
    Key(String),
    /// The operation or transaction whose invocation has this index.
    Operation(u64),
}

impl Subject {
    /// The keys of an anomaly, and those of its operations that other events can mention.
    pub fn all_of(anomaly: &Anomaly, history: &History) -> Vec<Subject> {
        let mut subjects = Vec::new();
        for key in describe::keys(anomaly) {
            let subject = Subject::Key(key.to_owned());
            if subjects.len() < MAX_PER_ANOMALY && !subjects.contains(&subject) {
                subjects.push(subject);
            }
        }
        let mut ops: Vec<&Op> = describe::core(history, anomaly).iter().map(|(invoke, _)| *invoke).collect();
        ops.retain(|op| id(op).is_some() || accesses(op).iter().any(|access| access.written.is_some()));
        let last = &ops[ops.len().saturating_sub(MAX_PER_ANOMALY)..];
        subjects.extend(last.iter().map(|op| Subject::Operation(op.index)));
        subjects
    }

    /// `key 3`, `job 7` or `op 16`.
    pub fn title(&self, noun: &str, labels: &rashomon_core::Labels) -> String {
        match self {
            Subject::Key(key) => format!("{noun} {}", describe::clean(key, 80)),
            Subject::Operation(index) => format!("op {}", labels.of(*index)),
        }
    }
}

/// A set of trails, by their positions in [`Trails::all`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrailSet(u64);

impl TrailSet {
    const CAPACITY: usize = u64::BITS as usize;

    fn of(position: usize) -> TrailSet {
        TrailSet(1 << position)
    }

    fn union(self, other: TrailSet) -> TrailSet {
        TrailSet(self.0 | other.0)
    }

    /// Whether the set has no trail.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The positions of its trails in [`Trails::all`].
    pub fn positions(self) -> impl Iterator<Item = usize> {
        let end = TrailSet::CAPACITY - self.0.leading_zeros() as usize;
        (0..end).filter(move |position| self.0 & (1 << position) != 0)
    }
}

/// The trail of one subject.
#[derive(Debug)]
pub struct Trail {
    /// What the trail follows.
    pub subject: Subject,
    /// From the subject's first operation to the end of its anomaly. The mistake lies in this period.
    pub(crate) period: RangeInclusive<Time>,
}

/// The trails of the anomalies of a run.
#[derive(Debug, Default)]
pub struct Trails {
    /// The trails, in the order of their positions.
    pub all: Vec<Trail>,
    mentions: Mentions,
    /// For each client, when it ran operations of trails, in order of time.
    operations: BTreeMap<u64, Vec<(Range<Time>, TrailSet)>>,
}

impl Trails {
    /// The trails of the first anomaly of each name.
    pub fn new(verdict: &RunVerdict, history: &History) -> Trails {
        let mut trails = Trails::default();
        for anomaly in verdict.checkers.iter().flat_map(groups).map(|group| group.first) {
            let times = anomaly.events.iter().filter_map(|index| Some(history.op(*index)?.time));
            let end = times.chain(moment(anomaly, history)).max().unwrap_or(Time::MAX);
            for subject in Subject::all_of(anomaly, history) {
                if trails.all.len() < TrailSet::CAPACITY && trails.position(&subject).is_none() {
                    if let Subject::Key(key) = &subject {
                        trails.mentions.add_key(key, &verdict.noun(), TrailSet::of(trails.all.len()));
                    }
                    trails.all.push(Trail { subject, period: end..=end });
                }
            }
        }
        if !trails.all.is_empty() {
            history.pairs().for_each(|pair| trails.add_operation(pair));
        }
        trails
    }

    /// The position of the trail of this subject.
    pub fn position(&self, subject: &Subject) -> Option<usize> {
        self.all.iter().position(|trail| trail.subject == *subject)
    }

    fn add_operation(&mut self, Pair { invoke, completion, .. }: Pair<'_>) {
        let Process::Client(client) = invoke.process else { return };
        let accesses = accesses(invoke);
        let mut trails = TrailSet::default();
        for (position, trail) in self.all.iter_mut().enumerate() {
            let own = TrailSet::of(position);
            match &trail.subject {
                Subject::Key(key) if accesses.iter().any(|access| access.key.as_ref() == Some(key)) => {
                    let on_key = accesses.iter().filter(|access| access.key.as_ref() == Some(key));
                    for value in on_key.filter_map(|access| access.written.as_ref()) {
                        self.mentions.add_write(key, value, own);
                    }
                }
                Subject::Operation(index) if *index == invoke.index => {
                    for Access { key, written } in &accesses {
                        let Some(value) = written else { continue };
                        if let Some(key) = key {
                            self.mentions.add_write(key, value, own);
                        }
                        self.mentions.add_value(value, own);
                    }
                    if let Some(id) = id(invoke) {
                        self.mentions.add_id(&id, &invoke.f, own);
                    }
                }
                Subject::Key(_) | Subject::Operation(_) => continue,
            }
            trail.period = invoke.time.min(*trail.period.start())..=*trail.period.end();
            trails = trails.union(own);
        }
        if !trails.is_empty() {
            let end = completion.map_or(Time::MAX, |op| op.time);
            self.operations.entry(client).or_default().push((invoke.time..end, trails));
        }
    }

    /// The trails of the operation that a client was running. The end of an operation belongs to the next
    /// one, since a client may send its next request at once.
    fn of_request(&self, client: u64, at: Time) -> TrailSet {
        let operations = self.operations.get(&client).map_or(&[][..], Vec::as_slice);
        let next = operations.get(operations.partition_point(|(period, _)| period.end <= at));
        next.filter(|(period, _)| period.contains(&at)).map_or_default(|(_, trails)| *trails)
    }
}

/// Finds the trails of each event. It must get the events in the order of the trace.
#[derive(Debug)]
pub struct Follower<'a> {
    trails: &'a Trails,
    /// The requests on trails, by client and attempt.
    requests: BTreeMap<(u64, u64), TrailSet>,
    /// The messages on trails, by link and sequence number.
    messages: BTreeMap<(Link, u64), TrailSet>,
    /// For each field of a node's state, the parts that are on trails.
    parts: BTreeMap<(NodeId, String), Vec<(String, TrailSet)>>,
}

impl<'a> Follower<'a> {
    /// A follower that has seen no event yet.
    pub fn new(trails: &'a Trails) -> Follower<'a> {
        Follower { trails, requests: BTreeMap::new(), messages: BTreeMap::new(), parts: BTreeMap::new() }
    }

    /// The trails that this event is on. Call it for all events, in their order.
    pub fn trails_of(&mut self, event: &TraceEvent) -> TrailSet {
        if self.trails.all.is_empty() {
            return TrailSet::default();
        }
        let mentions = &self.trails.mentions;
        match event {
            TraceEvent::Request { at, process, attempt, .. } => {
                remember(&mut self.requests, (*process, *attempt), self.trails.of_request(*process, *at))
            }
            TraceEvent::Answer { process, attempt, .. } => {
                self.requests.get(&(*process, *attempt)).copied().unwrap_or_default()
            }
            TraceEvent::Message { link, sequence, kind, text, .. } => {
                remember(&mut self.messages, (*link, *sequence), mentions.find(&format!("{kind} {text}")))
            }
            TraceEvent::Undelivered { link, sequence, .. } => {
                self.messages.get(&(*link, *sequence)).copied().unwrap_or_default()
            }
            TraceEvent::State { node, fields, .. } => (fields.iter())
                .map(|(name, value)| self.trails_of_change(*node, name, value))
                .fold(TrailSet::default(), TrailSet::union),
            TraceEvent::Probe { probe, .. } => (probe.fields.iter())
                .map(|(name, value)| mentions.find(&format!("{name}: {value}")))
                .fold(TrailSet::default(), TrailSet::union),
            TraceEvent::Log { text, .. } | TraceEvent::Timer { timer: text, .. } => mentions.find(text),
            TraceEvent::Durable { .. }
            | TraceEvent::Boot { .. }
            | TraceEvent::End { .. }
            | TraceEvent::Paused { .. }
            | TraceEvent::Resumed { .. }
            | TraceEvent::Fault { .. }
            | TraceEvent::Healed { .. }
            | TraceEvent::Intercepted { .. }
            | TraceEvent::Gap { .. } => TrailSet::default(),
        }
    }

    /// The trails of a field's new value. Of a list or map, only the items that came or went count, since it
    /// mentions the others at every change.
    fn trails_of_change(&mut self, node: NodeId, name: &str, value: &Value) -> TrailSet {
        let texts: Vec<String> = match value {
            Value::Array(items) => items.iter().map(|item| format!("{name}: [{item}]")).collect(),
            Value::Object(entries) => {
                entries.iter().map(|(key, item)| format!("{name}: {{\"{key}\": {item}}}")).collect()
            }
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {
                vec![format!("{name}: {value}")]
            }
        };
        let found = texts.into_iter().map(|text| (self.trails.mentions.find(&text), text));
        let new: Vec<_> = found.filter(|(set, _)| !set.is_empty()).map(|(set, text)| (text, set)).collect();
        let old = self.parts.insert((node, name.to_owned()), new.clone()).unwrap_or_default();
        let is_collection = value.is_array() || value.is_object();
        let added = new.iter().filter(|part| !old.contains(part));
        let removed = old.iter().filter(|part| is_collection && !new.contains(part));
        added.chain(removed).fold(TrailSet::default(), |all, (_, trails)| all.union(*trails))
    }
}

/// Stores the trails of an event for the events that refer to it, and returns them.
fn remember<K: Ord>(known: &mut BTreeMap<K, TrailSet>, event: K, trails: TrailSet) -> TrailSet {
    if trails.is_empty() {
        known.remove(&event);
    } else {
        known.insert(event, trails);
    }
    trails
}

/// A read or write of one key.
struct Access {
    /// `None` if the workload has a single object, such as one set.
    key: Option<String>,
    written: Option<String>,
}

/// The accesses of an invocation: one for its object, or one for each micro-operation of a transaction.
fn accesses(invoke: &Op) -> Vec<Access> {
    let number = |value: &Value| value.as_number().map(ToString::to_string);
    if invoke.key.is_some() || invoke.value.is_number() {
        // A compare-and-set writes the last of its values.
        let value = invoke.value.as_array().and_then(|values| values.last()).unwrap_or(&invoke.value);
        return vec![Access { key: invoke.key.clone(), written: number(value) }];
    }
    let access = |micro_op: &Value| {
        micro_op.get(0)?.as_str()?;
        Some(Access { key: Some(scalar(micro_op.get(1)?)?), written: micro_op.get(2).and_then(number) })
    };
    invoke.value.as_array().into_iter().flatten().filter_map(access).collect()
}

/// The id that the workload gave to an operation, such as a transfer or a saga.
fn id(invoke: &Op) -> Option<String> {
    scalar(invoke.value.get("id")?)
}

fn scalar(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned).or_else(|| value.as_number().map(ToString::to_string))
}

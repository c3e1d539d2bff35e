//! The data from which the report's JavaScript draws the charts. Its size is limited, however long the
//! history is.
//!
//! Up to [`detail::MAX`] operations are listed one by one: those of the anomaly, those near it, those with an
//! unknown outcome, and those near the start or end of a fault. The others are only counted. Rates and
//! quantiles are exact and include all operations; the points of latencies are thinned by a fine grid.

mod operations;

mod curves;
mod detail;
mod moments;
mod rows;
pub(super) mod state;

use rashomon_core::{Anomaly, FaultId, History, NodeId, SmallMap, Time, TraceEvent, Value};
use rashomon_results::anomalies::moment;
use rashomon_results::describe::Pair;
use rashomon_results::faults::FaultSpan;
use rashomon_results::plan::PlanView;
use rashomon_results::trails::Trails;
use serde::Serialize;

use super::transactions::Cycle;
use super::{Parts, logs};
pub(crate) use detail::Shown;
#[cfg(test)]
pub(crate) use operations::Operation;
pub(crate) use operations::{Operations, Outcome, micros};

/// Maximum number of anomalies on the page, across all checkers.
pub(crate) const ANOMALIES: usize = 6;

/// Maximum number of faults drawn.
pub(crate) const MAX_FAULTS: usize = 400;

/// Maximum number of keys of a cycle that are marked.
const MAX_KEYS: usize = 50;

/// The largest integer that JavaScript reads exactly.
const MAX_EXACT: f64 = 9_007_199_254_740_991.0;

/// All data of the scripts, which `types.d.ts` declares for them. Times are microseconds since the start of
/// the run.
#[derive(Debug, Serialize)]
pub(crate) struct Data {
    end: u64,
    labels: rashomon_core::Labels,
    nodes: SmallMap<NodeId, moments::Node>,
    anomalies: Vec<moments::Window>,
    trails: Vec<moments::Trail>,
    faults: Vec<Fault>,
    /// The start, the end and the lost percentage of each stall.
    stalls: Vec<(u64, u64, u8)>,
    /// The start, the end and the options of each mix that the run has drawn.
    mixes: Vec<(u64, u64, String)>,
    /// The operations of each anomaly on the page. Anomalies without operations in the history are omitted.
    cores: Vec<Core>,
    rows: Vec<rows::Row>,
    detail: detail::Detail,
    bins: detail::Bins,
    pub(crate) shown: Shown,
    state: Vec<state::View>,
    violations: Vec<state::Violation>,
    rate: curves::Rate,
    latency: curves::Latency,
}

#[derive(Debug, Serialize)]
struct Fault {
    id: FaultId,
    kind: String,
    family: &'static str,
    what: String,
    from: u64,
    to: u64,
    healed: bool,
}

/// The operations and the position of an anomaly.
#[derive(Debug, Serialize)]
struct Core {
    /// The number of the anomaly on the page.
    anomaly: usize,
    ops: Vec<u64>,
    impossible: Vec<u64>,
    key: Option<String>,
    /// The key of the anomaly, or the keys of a cycle.
    keys: Vec<String>,
    from: u64,
    to: u64,
}

/// The time at which every chart ends.
pub(crate) fn end(history: &History, spans: &[FaultSpan]) -> Time {
    let ops = history.ops().iter().map(|op| op.time);
    let faults = spans.iter().map(|span| span.to.unwrap_or(span.from));
    ops.chain(faults).max().unwrap_or_default().max(Time(1_000_000))
}

/// The end of the time axis of all charts, including events and anomalies after the last operation.
pub(crate) fn end_of_page(parts: &Parts<'_>, spans: &[FaultSpan]) -> Time {
    let last = parts.trace.and_then(|trace| trace.events.last()).map(TraceEvent::at);
    let anomalies = logs::drawn(parts).into_iter().filter_map(|anomaly| moment(anomaly, parts.history));
    state::times(parts).chain(last).chain(anomalies).fold(end(parts.history, spans), Time::max)
}

impl Data {
    pub(crate) fn new(
        parts: &Parts<'_>,
        spans: &[FaultSpan],
        operations: &Operations,
        trails: &Trails,
    ) -> Data {
        let end = end_of_page(parts, spans);
        let cores = cores(parts);
        let mark = |core| {
            let Core { ops, key, from, to, .. }: &Core = core;
            detail::Mark { ops, key: key.as_deref(), from: Time(*from * 1000), to: Time(*to * 1000) }
        };
        let marks: Vec<detail::Mark<'_>> = cores.iter().map(mark).collect();
        let edges: Vec<Time> = spans
            .iter()
            .filter(|span| span.was_injected())
            .flat_map(|span| [Some(span.from), span.to])
            .flatten()
            .collect();
        let threads = parts.plan.and_then(|plan| PlanView::new(plan).concurrency());
        let rows = rows::assign(parts.history, threads, marks.iter().flat_map(|mark| mark.ops));
        let (detail, bins, shown) = detail::choose(parts.history, operations, &rows, &marks, &edges, end);
        Data {
            end: micros(end),
            labels: parts.history.labels().clone(),
            nodes: moments::nodes(parts),
            anomalies: moments::windows(parts),
            trails: moments::trails(trails),
            faults: faults(spans, end),
            stalls: (parts.verdict.iter().flat_map(|verdict| verdict.stalls.within(Time::ZERO..end)))
                .map(|stall| (micros(stall.from), micros(stall.until), (stall.share() * 100.0) as u8))
                .collect(),
            mixes: (parts.verdict.iter().flat_map(|verdict| &verdict.mixes))
                .map(|span| (micros(span.from), micros(span.until), span.mix.to_string()))
                .collect(),
            state: state::views(parts),
            violations: state::violations(parts),
            rate: curves::rate(operations, end),
            latency: curves::latency(operations, end),
            rows: rows.drawn,
            cores,
            detail,
            bins,
            shown,
        }
    }

    /// The data as JSON for a script element: without `<`, so that no text can end the element.
    pub(crate) fn json(&self) -> String {
        let text = serde_json::to_string(self).expect("strings, numbers and lists always become JSON");
        // JSON has these characters only in strings, where the escapes mean the same. Older browsers reject
        // the line separators in scripts.
        text.replace('<', "\\u003c").replace('\u{2028}', "\\u2028").replace('\u{2029}', "\\u2029")
    }
}

/// JavaScript would round numbers such as hashes, and show different ones as equal.
pub(super) fn quote_large_numbers(value: &mut Value) {
    match value {
        Value::Number(number) if number.as_f64().is_some_and(|number| number.abs() > MAX_EXACT) => {
            *value = number.to_string().into();
        }
        Value::Array(items) => items.iter_mut().for_each(quote_large_numbers),
        Value::Object(fields) => fields.values_mut().for_each(quote_large_numbers),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// A number from outside the harness: a string if JavaScript would round it.
fn exact(number: u64) -> Value {
    let mut value = number.into();
    quote_large_numbers(&mut value);
    value
}

fn faults(spans: &[FaultSpan], end: Time) -> Vec<Fault> {
    let injected = spans.iter().filter(|span| span.was_injected()).take(MAX_FAULTS);
    injected
        .map(|span| Fault {
            id: span.id,
            kind: span.name().to_owned(),
            family: span.family(),
            what: rashomon_results::describe::clean(&span.resolved, 120),
            from: micros(span.from),
            to: micros(span.to.unwrap_or(end)),
            healed: span.to.is_some(),
        })
        .collect()
}

/// The anomalies that the page shows. The timeline opens at the first one.
fn cores(parts: &Parts<'_>) -> Vec<Core> {
    let shown = parts.groups().into_iter().map(|group| group.first).take(ANOMALIES);
    let of = |(number, anomaly)| {
        let core = rashomon_results::describe::core(parts.history, anomaly);
        (!core.is_empty()).then(|| Core::new(number, anomaly, &core))
    };
    shown.enumerate().filter_map(of).collect()
}

impl Core {
    fn new(number: usize, anomaly: &Anomaly, core: &[Pair<'_>]) -> Core {
        let clean = |key: &String| rashomon_results::describe::clean(key, detail::LONGEST_TEXT);
        let from = core.iter().map(|(invoke, _)| invoke.time).min().unwrap_or_default();
        let to = core.iter().map(|(invoke, end)| end.unwrap_or(invoke).time).max().unwrap_or(from);
        let mut keys: Vec<String> = match Cycle::of(anomaly) {
            Some(cycle) => {
                cycle.edges.iter().filter_map(|edge| edge.key.as_ref()).take(MAX_KEYS).map(clean).collect()
            }
            None => anomaly.key.iter().map(clean).collect(),
        };
        keys.sort_unstable();
        keys.dedup();
        Core {
            anomaly: number,
            impossible: rashomon_results::describe::impossible(anomaly, core),
            // Limit the list: an anomaly that was not minimized may have as many operations as the history.
            ops: core.iter().rev().take(500).map(|(invoke, _)| invoke.index).collect(),
            key: anomaly.key.as_ref().map(clean),
            keys,
            from: micros(from),
            to: micros(to),
        }
    }
}

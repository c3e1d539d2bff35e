//! Logs, faults, events and anomalies in one list, in order of time.

use std::collections::BTreeMap;

use maud::{Html, html};
use rashomon_core::{Anomaly, History, LaneState, ProbeKind, Time};
use rashomon_results::ScheduleEvent;
use rashomon_results::anomalies::moment;
use rashomon_results::describe;
use rashomon_results::faults::FaultSpan;
use rashomon_results::headline;
use rashomon_results::logs::{Focus, LogLine, Source};

use super::Parts;
use super::data::{ANOMALIES, micros};

/// Maximum number of rows for faults, and for events.
const MAX_ROWS: usize = 1000;
/// Maximum number of operations listed per anomaly.
const MAX_OPS: usize = 8;

/// A line and its node, which is empty for faults and anomalies.
pub(super) type Row = (String, LogLine);

fn row(node: &str, time: Time, source: Source, text: String) -> Row {
    (node.to_owned(), LogLine { time, source, text })
}

pub(super) fn is_available(parts: &Parts<'_>) -> bool {
    parts.logs.iter().any(|log| !log.lines.is_empty())
}

/// The anomalies that the page draws.
pub(super) fn drawn<'a>(parts: &Parts<'a>) -> Vec<&'a Anomaly> {
    parts.groups().iter().take(ANOMALIES).map(|group| group.first).collect()
}

/// The faults that were injected. Each starts at the time when the harness began to inject it, because nodes
/// react before the injection is complete.
pub(super) fn injected(parts: &Parts<'_>) -> Vec<FaultSpan> {
    let entries = &parts.schedule.entries;
    let intents = entries.iter().filter(|entry| entry.event == ScheduleEvent::Intent);
    let intents: BTreeMap<_, _> = intents.map(|entry| (entry.id, entry.time)).collect();
    let spans = parts.spans([]).into_iter().filter(FaultSpan::was_injected);
    spans.map(|span| FaultSpan { from: *intents.get(&span.id).unwrap_or(&span.from), ..span }).collect()
}

/// Chooses the times around which log lines are kept: those of anomalies, of their operations, and of faults.
/// The operations matter because the cause of a lost write is near the write, not near the read that reveals
/// it.
pub(super) fn focus(history: &History, anomalies: &[&Anomaly], spans: &[FaultSpan]) -> Focus {
    let times = |rows: Vec<Row>| rows.iter().rev().map(|(_, line)| line.time).collect::<Vec<_>>();
    let anomalies = times(anomaly_rows(history, anomalies));
    Focus { faults: times(nearest(fault_rows(spans), &anomalies, "schedule.jsonl")), anomalies }
}

fn anomaly_rows(history: &History, anomalies: &[&Anomaly]) -> Vec<Row> {
    let mut rows = Vec::new();
    for (number, anomaly) in anomalies.iter().enumerate() {
        for (invoke, completion) in describe::core(history, anomaly).into_iter().rev().take(MAX_OPS) {
            let (action, result) = describe::in_short(invoke, completion);
            let text = format!(
                "{action} -> {result} (op {}, sent at {})",
                history.labels().of(invoke.index),
                describe::instant(invoke.time)
            );
            let node = describe::node((invoke, completion)).unwrap_or_default();
            rows.push(row(node, completion.unwrap_or(invoke).time, Source::Operation, text));
        }
        let text = format!("{}: {}", anomaly.name, headline(anomaly));
        rows.extend(moment(anomaly, history).map(|time| row("", time, Source::Anomaly(number), text)));
    }
    rows
}

fn fault_rows(spans: &[FaultSpan]) -> Vec<Row> {
    let mut rows = Vec::new();
    for span in spans {
        rows.push(row("", span.from, Source::Fault, span.title()));
        rows.extend(span.to.map(|to| row("", to, Source::Fault, format!("end of {}", span.title()))));
    }
    rows
}

fn event_rows(parts: &Parts<'_>) -> Vec<Row> {
    let mut rows = Vec::new();
    for lane in parts.state.iter().flat_map(|view| &view.lanes) {
        let (node, name) = lane.subject.split_once(' ').unwrap_or(("", &lane.subject));
        for (time, state) in &lane.changes {
            let Some(LaneState::Events { count, until, fields }) = state else { continue };
            let text = match count {
                1 => format!("{name} {fields}"),
                _ => format!("{name}, {count} times until {}", describe::instant(*until)),
            };
            let is_routine = [ProbeKind::ACK.name, ProbeKind::SYNC.name].contains(&name);
            rows.push(row(node, *time, if is_routine { Source::Routine } else { Source::Event }, text));
        }
    }
    rows
}

/// If there are too many rows, keeps those nearest to `moments`, and adds a row that says how many were
/// omitted.
fn nearest(mut rows: Vec<Row>, moments: &[Time], file: &str) -> Vec<Row> {
    if rows.len() > MAX_ROWS {
        rows.sort_by_cached_key(|(_, line)| moments.iter().map(|time| time.0.abs_diff(line.time.0)).min());
        let omitted = describe::counted(rows.drain(MAX_ROWS..).len() as u64, "entry", "entries");
        rows.push(row("", Time::ZERO, Source::Gap, format!("{omitted} of {file} omitted")));
    }
    rows
}

/// All rows, in order of time.
pub(super) fn merged(parts: &Parts<'_>, anomalies: &[&Anomaly], spans: &[FaultSpan]) -> Vec<Row> {
    let of_anomalies = anomaly_rows(parts.history, anomalies);
    let moments: Vec<Time> = of_anomalies.iter().map(|(_, line)| line.time).collect();
    let mut rows = nearest(fault_rows(spans), &moments, "schedule.jsonl");
    for log in parts.logs {
        rows.extend(log.lines.iter().map(|line| (log.node.clone(), line.clone())));
    }
    rows.extend(nearest(event_rows(parts), &moments, "state.json"));
    rows.extend(of_anomalies);
    rows.sort_by_key(|(_, line)| line.time);
    rows
}

/// Removes the module from a line of a reference system, as in `INFO rashomon_consensus::raft: text`. It
/// would take half the width of the pane.
pub(super) fn without_module(line: &str) -> String {
    let parts = line.split_once(" rashomon_").filter(|(level, _)| !level.trim().contains(' '));
    let short = parts.and_then(|(level, rest)| Some(format!("{level} {}", rest.split_once(": ")?.1)));
    short.unwrap_or_else(|| line.to_owned())
}

pub(super) fn pane(parts: &Parts<'_>) -> Html {
    if !is_available(parts) {
        return html! {};
    }
    let rows = merged(parts, &drawn(parts), &injected(parts));
    let has = |source| rows.iter().any(|(_, line)| line.source == source);
    html! {
        div.pane #logs {
            form.bar {
                h3 { "Logs" }
                input type="search" name="text" placeholder="Search the logs" aria-label="Search the logs";
                select name="node" aria-label="Node" {
                    option value="" { "All nodes" }
                    @for log in parts.logs.iter().filter(|log| rows.iter().any(|(node, _)| *node == log.node)) {
                        option { (describe::clean(&log.node, 40)) }
                    }
                }
                label hidden[!has(Source::Routine)] { input type="checkbox" name="routine"; " ack and sync" }
                output.hint name="status" {}
            }
            div.merged tabindex="0" role="region" aria-label="Log lines" {
                @for (node, LogLine { time, source, text }) in &rows {
                    p data-at=(micros(*time)) data-is=(source.name()) {
                        time { (format!("{:.3}", time.as_secs_f64())) } " "
                        b { (describe::clean(node, 40)) } " "
                        span { (describe::shortened(&without_module(text), 700)) }
                    }
                }
            }
        }
    }
}

//! The section with the causes of the failure, the diagram, and a list of the other steps.

use std::time::Duration;

use maud::{Markup, html};
use rashomon_core::{Anomaly, Time, Trace, TraceEvent, Validity};

use super::super::Parts;
use super::diagram::{Diagram, MarkKind, milliseconds};
use super::{draw, labels};
use crate::model::faults::FaultSpan;
use crate::store::Shrunk;
use crate::text::describe;

/// Maximum number of entries of each list.
const CAUSES: usize = 24;
const STEPS: usize = 40;

/// The anomaly that the section explains: the one that shrinking kept, or the first.
fn explained<'a>(parts: &Parts<'a>) -> Option<&'a Anomaly> {
    let verdict = parts.verdict.filter(|verdict| verdict.valid == Validity::Invalid)?;
    match parts.shrunk {
        Some(shrunk) => shrunk.finding.among(&verdict.checkers).next(),
        None => verdict.checkers.iter().find_map(|checker| checker.anomalies.first()),
    }
}

/// Whether the page has this section.
pub(crate) fn is_available(parts: &Parts<'_>) -> bool {
    parts.trace.is_some() && explained(parts).is_some()
}

pub(crate) fn section(parts: &Parts<'_>, spans: &[FaultSpan]) -> Markup {
    let Some((trace, anomaly)) = parts.trace.zip(explained(parts)) else { return html! {} };
    let Some(diagram) = Diagram::build(parts, trace, anomaly, spans) else { return html! {} };
    let causes = causes(&diagram, trace, spans, parts.is_minimal());
    let steps = steps(&diagram, parts.is_minimal());
    html! {
        section #story {
            h2 { "What happened" }
            p.lead {
                "The simulated run up to " span.culprit.small { (describe::clean(&anomaly.name, 80)) } "."
            }
            @if let Some(shrunk) = parts.shrunk { (statistics(shrunk)) }
            @if parts.is_minimal() {
                h3 { "What the failure needs" }
                p.hint { "Shrinking removed everything else. Without any one of these, the run no longer fails in this way." }
            } @else if parts.shrunk.is_some() {
                h3 { "What shrinking left" }
                p.hint { "Shrinking ran out of time, so the failure may not need all of these." }
            } @else {
                h3 { "Faults, and the operations of the anomaly" }
            }
            (list("causes", &causes))
            h3 { "Messages and events" }
            p.hint {
                "Time runs down, in the order of events and not to scale. The diagram opens at the anomaly: scroll up for what came before. "
                "Point at anything, or tap it, to read it in full."
            }
            (legend())
            div.frame { (draw::draw(&diagram)) div.tip hidden {} }
            @if !diagram.left_out.is_empty() {
                p.details { "Not drawn: " (diagram.left_out.join("; ")) ". trace.json and history.jsonl have everything." }
            }
            @if !steps.is_empty() {
                h3 { "Everything else, in order of time" }
                (list("steps", &steps))
            }
        }
    }
}

/// Compares the size of the run before and after shrinking.
fn statistics(shrunk: &Shrunk) -> Markup {
    let (before, after) = (&shrunk.before, &shrunk.after);
    let rows = [
        ("faults", before.faults, after.faults),
        ("nodes", before.nodes, after.nodes),
        ("clients", before.clients, after.clients),
        ("operations", before.ops, after.ops),
        ("messages", before.messages, after.messages),
        ("changed by the network", before.touched, after.touched),
    ];
    html! {
        dl.statistics.shrunk {
            @for (name, before, after) in rows {
                div { dt { (name) } dd { s { (describe::count(before)) } " " (describe::count(after)) } }
            }
            div { dt { "simulated time" } dd { s { (describe::span(before.lasts)) } " " (describe::span(after.lasts)) } }
        }
        p.details {
            "Shrunk from seed " (shrunk.seed) " in " (describe::counted(shrunk.attempts, "run", "runs")) " and "
            (describe::span(Duration::from_millis(shrunk.took_ms)))
            @if shrunk.unfinished { "; the time was up before everything was tried" }
            ". The original run is in the folder " code { "original" } "; "
            code { (describe::clean(&shrunk.command, 1000)) } " repeats it."
        }
    }
}

/// One line of a list.
struct Entry {
    at: Time,
    class: &'static str,
    text: String,
    /// Additional detail.
    note: String,
    /// The anchor of the event in the diagram.
    anchor: Option<String>,
}

/// Renders the last entries of a list, up to a limit. The anomaly is always last.
fn list(class: &str, entries: &[Entry]) -> Markup {
    let most = if class == "causes" { CAUSES } else { STEPS };
    let spare = entries.len().saturating_sub(most);
    html! {
        @if spare > 0 { p.details { (describe::counted(spare as u64, "earlier entry is", "earlier entries are")) " left out." } }
        ol class=(class) {
            @for entry in &entries[spare..] {
                li class=(entry.class) {
                    span.when { (milliseconds(entry.at)) }
                    span.what {
                        @match &entry.anchor {
                            Some(anchor) => a href={ "#" (anchor) } { (entry.text) },
                            None => (entry.text),
                        }
                        @if !entry.note.is_empty() { " " span.by { (entry.note) } }
                    }
                }
            }
        }
    }
}

/// Lists the causes of the failure: faults, then single messages that the network changed, then operations,
/// and last the anomaly. A fully shrunk run needs all its operations to fail, so all are listed. For other
/// runs, only the operations of the anomaly are.
fn causes(diagram: &Diagram, trace: &Trace, spans: &[FaultSpan], is_minimal: bool) -> Vec<Entry> {
    let faults = spans.iter().filter(|span| span.was_injected() && span.from <= diagram.end);
    let fault = |span: &FaultSpan| {
        let ended = span.to.filter(|to| *to <= diagram.end);
        let until = match ended {
            // A fault such as a kill may end at once.
            Some(to) if to == span.from => None,
            Some(to) => Some(format!("until {}", milliseconds(to))),
            None => Some("still active at the end".to_owned()),
        };
        let effect = span
            .impact
            .as_ref()
            .filter(|impact| impact.took_effect)
            .map(|impact| describe::effect(&impact.counts));
        Entry {
            at: span.from,
            class: span.family(),
            text: span.title(),
            note: [until, effect].into_iter().flatten().collect::<Vec<_>>().join("; "),
            anchor: (span.from >= diagram.start).then(|| format!("at-fault-{}", span.id.0)),
        }
    };
    let by_link_fault = |at: Time| {
        spans
            .iter()
            .any(|span| span.family() == "link" && span.from <= at && span.to.is_none_or(|to| to >= at))
    };
    let message = |event: &TraceEvent| match event {
        TraceEvent::Message { at, link, fate, text, .. }
            if !fate.is_empty() && *at <= diagram.end && !by_link_fault(*at) =>
        {
            Some(Entry {
                at: *at,
                class: "link",
                text: format!("message {link} {}", describe::clean(&fate.join(", "), 80)),
                note: labels::label(text, 60),
                anchor: None,
            })
        }
        _ => None,
    };
    let operations = diagram.bars.iter().filter(|bar| is_minimal || bar.is_core);
    let operation = operations.map(|bar| {
        let key = &bar.on_key;
        let result =
            if bar.to.is_some() { format!(" → {}", bar.result) } else { ", no reply yet".to_owned() };
        Entry {
            at: bar.from,
            class: if bar.is_impossible { "culprit" } else { "operation" },
            text: format!("{}: {}{key}{result}", diagram.lanes[bar.lane], bar.action),
            note: if bar.is_impossible { "impossible".to_owned() } else { String::new() },
            anchor: Some(format!("at-op-{}", bar.index)),
        }
    });
    let mut operations: Vec<Entry> = operation.collect();
    operations.sort_by_key(|entry| entry.at);
    let anomaly = diagram.lines.iter().filter(|line| line.class == "anomaly").map(|line| Entry {
        at: line.at,
        class: "culprit",
        text: line.text.clone(),
        note: String::new(),
        anchor: line.anchor.clone(),
    });
    faults
        .map(fault)
        .chain(trace.events.iter().filter_map(message))
        .chain(operations)
        .chain(anomaly)
        .collect()
}

/// The events that are not among the causes and matter to a reader, in order of time.
fn steps(diagram: &Diagram, is_minimal: bool) -> Vec<Entry> {
    let entry = |at, text| Entry { at, class: "step", text, note: String::new(), anchor: None };
    let mut steps: Vec<Entry> = Vec::new();
    for mark in &diagram.marks {
        let lane = diagram.lanes[mark.lane];
        match mark.kind {
            // Every node starts at the beginning.
            MarkKind::Up if mark.at == Time::ZERO => {}
            MarkKind::Timer | MarkKind::Durable | MarkKind::Dot | MarkKind::FrequentReport => {}
            MarkKind::Up => steps.push(entry(mark.at, format!("{lane} {}", mark.text))),
            MarkKind::Down(stop) => steps.push(entry(mark.at, format!("{lane} {}", stop.verb()))),
            MarkKind::Refused => steps.push(entry(mark.at, format!("{lane}: {}, tried again", mark.text))),
            MarkKind::Report | MarkKind::Anomaly => {
                steps.push(entry(mark.at, format!("{lane} reports: {}", mark.text)));
            }
        }
    }
    for bar in diagram.bars.iter().filter(|bar| !is_minimal && !bar.is_core) {
        let lane = diagram.lanes[bar.lane];
        steps.push(entry(bar.from, format!("{lane}: {} → {}", bar.action, bar.result)));
    }
    steps.sort_by_key(|step| step.at);
    steps
}

fn legend() -> Markup {
    let entry = |class: &'static str, text: &'static str, drawing: Markup| {
        html! { li { svg.spacetime.key width="30" height="16" viewBox="0 0 30 16" aria-hidden="true" { g.(class) { (drawing) } } (text) } }
    };
    html! {
        ul.keys aria-label="Legend" {
            (entry("message", "message between nodes", html! { line.way x1="1" y1="8" x2="28" y2="8" marker-end="url(#st-message)" {} }))
            (entry("request", "request or reply of a client", html! { line.way x1="1" y1="8" x2="28" y2="8" marker-end="url(#st-request)" {} }))
            (entry("refused", "refused, sent again", html! { circle cx="15" cy="8" r="4" {} path d="M12.2 5.2l5.6 5.6" {} }))
            (entry("message touched gone", "dropped by the network", html! { line.way x1="1" y1="8" x2="21" y2="8" {} path.cross d="M18 4l8 8m0 -8l-8 8" {} }))
            (entry("op ok", "operation of a client", html! { rect x="9" y="1" width="12" height="14" rx="3" {} }))
            (entry("op impossible", "impossible result", html! { rect x="9" y="1" width="12" height="14" rx="3" {} }))
            (entry("durable", "records durable on disk", html! { rect x="11" y="4" width="8" height="8" rx="1" {} }))
            (entry("timer", "timer fired", html! { circle cx="15" cy="8" r="5" {} path d="M15 4.8v3.2h2.4" {} }))
            (entry("pill report", "report of a node", html! { rect x="2" y="2" width="26" height="12" rx="6" {} }))
            (entry("dot", "frequent report", html! { circle cx="15" cy="8" r="2.6" {} }))
            (entry("gone", "process not running", html! { rect.downtime.dead x="9" y="0" width="12" height="16" {} }))
            (entry("gone", "process paused", html! { rect.downtime.paused x="9" y="0" width="12" height="16" {} }))
        }
    }
}

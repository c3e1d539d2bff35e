//! What remains of a simulated run after shrinking.

use std::time::Duration;

use maud::{Html, html};
use rashomon_core::{OrderBy, Time, TraceEvent};
use rashomon_results::anomalies::moment;
use rashomon_results::describe;
use rashomon_results::faults::FaultSpan;
use rashomon_results::store::Shrunk;

use super::{Parts, stepper};

/// Maximum number of causes listed.
const MAX_CAUSES: usize = 24;

/// A fault, a message that the network changed, or an operation.
struct Cause {
    at: Time,
    class: &'static str,
    text: String,
}

pub(super) fn section(parts: &Parts<'_>, spans: &[FaultSpan]) -> Html {
    let Some(shrunk) = parts.shrunk else { return html! {} };
    let anomaly = parts.verdict.and_then(|verdict| shrunk.finding.among(&verdict.checkers).next());
    let end = anomaly.and_then(|anomaly| moment(anomaly, parts.history)).unwrap_or(Time::MAX);
    let mut causes: Vec<Cause> = causes(parts, spans).filter(|cause| cause.at <= end).collect();
    let more = causes.len().saturating_sub(MAX_CAUSES);
    causes.truncate(MAX_CAUSES);
    causes.order_by_key(|cause| cause.at);
    html! {
        section #shrunk {
            @if parts.is_minimal() {
                h2 { "What the failure needs" }
                p.hint { "Shrinking removed everything else. Without any one of these, the run no longer fails in this way." }
            } @else {
                h2 { "What shrinking left" }
                p.hint { "Shrinking ran out of time, so the failure may not need all of these." }
            }
            ol.causes {
                @for Cause { at, class, text } in &causes {
                    li class=(class) { span.when { (describe::instant(*at)) } (stepper::link(*at, text)) }
                }
            }
            @if more > 0 { p.details { "shrunk.json has " (describe::count(more as u64)) " more." } }
            (statistics(shrunk))
        }
    }
}

/// The faults, then the single messages that the network changed, then the operations.
fn causes(parts: &Parts<'_>, spans: &[FaultSpan]) -> impl Iterator<Item = Cause> {
    let faults = spans.iter().filter(|span| span.was_injected()).map(|span| {
        let text = match span.to.filter(|to| *to > span.from) {
            Some(to) => format!("{}, until {}", span.title(), describe::instant(to)),
            None => span.title(),
        };
        Cause { at: span.from, class: span.family(), text }
    });
    let by_link_fault = move |at: Time| {
        spans
            .iter()
            .any(|span| span.family() == "link" && span.from <= at && span.to.is_none_or(|to| to >= at))
    };
    let messages = parts.trace.iter().flat_map(|trace| &trace.events).filter_map(move |event| match event {
        TraceEvent::Message { at, link, fate, kind, .. } if !fate.is_empty() && !by_link_fault(*at) => {
            let text = describe::clean(&format!("message {kind} {link}: {}", fate.join(", ")), 160);
            Some(Cause { at: *at, class: "link", text })
        }
        _ => None,
    });
    let operations = parts.history.pairs().map(|pair| {
        let (action, result) = describe::in_short(pair.invoke, pair.completion);
        let key = pair.invoke.key.as_ref().map_or_default(|key| format!(" on {} {key}", parts.noun()));
        let text = describe::clean(&format!("client {}: {action}{key} → {result}", pair.invoke.process), 300);
        Cause { at: pair.invoke.time, class: "operation", text }
    });
    faults.chain(messages).chain(operations)
}

/// Compares the size of the run before and after shrinking.
fn statistics(shrunk: &Shrunk) -> Html {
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
            @if shrunk.unfinished { "; it stopped before everything was tried" }
            ". The original run is in the folder " code { "original" } "; "
            code { (describe::clean(&shrunk.command, 1000)) } " repeats it."
        }
    }
}

//! Sequence diagrams of the calls between services, around each fault that began at a specific message.

use maud::{Markup, html};
use rashomon_core::{CallEvent, FaultCalls, FaultKind, NodeId, ObservedCall};

use super::{Parts, logs};
use crate::Blame;
use crate::model::faults::FaultSpan;
use crate::text::describe;

/// Maximum number of diagrams, and of the arrows in one.
const MAX: (usize, usize) = (20, 40);
/// The room for the times and for the names of the nodes, and the distances of nodes and arrows, in pixels.
const LEFT: usize = 170;
const TOP: usize = 62;
const COLUMN: usize = 190;
const ROW: usize = 28;

pub(super) fn all<'a>(parts: &Parts<'a>) -> &'a [FaultCalls] {
    parts.network.map_or(&[], |network| &network.calls)
}

pub(super) fn section(parts: &Parts<'_>, spans: &[FaultSpan]) -> Markup {
    let with_span = |own: &'_ FaultCalls| spans.iter().find(|span| span.id == own.fault);
    let faults: Vec<_> = all(parts).iter().filter_map(|own| Some((with_span(own)?, &own.calls))).collect();
    let blame = logs::drawn(parts).first().and_then(|anomaly| Blame::of(anomaly));
    let suspect =
        blame.and_then(|blame| faults.iter().rposition(|(span, _)| blame.suspects.contains(&span.id)));
    let end = suspect.map_or(faults.len(), |position| position + 1).max(MAX.0).min(faults.len());
    html! {
        @if !faults.is_empty() { section #calls {
            h2 { "Calls" }
            p.hint {
                "The messages of the caller just before and after each fault, on all its connections. Replies are dashed."
                @if faults.len() > MAX.0 { " These are " (MAX.0) " of the " (faults.len()) " faults in " code { "network.json" } "." }
            }
            @for (position, (span, calls)) in faults.iter().enumerate().take(end).skip(end.saturating_sub(MAX.0)) {
                details open[faults.len() == 1 || suspect == Some(position)] {
                    summary { (describe::instant(span.from)) ": " (super::page::with_code(&span.title())) }
                    div.wide { (diagram(parts, span, &calls[..calls.len().min(MAX.1)])) }
                }
            }
        } }
    }
}

fn diagram(parts: &Parts<'_>, span: &FaultSpan, calls: &[ObservedCall]) -> Markup {
    let Some(hit) = calls.iter().find(|call| call.event == CallEvent::Hit) else { return html! {} };
    let mut nodes: Vec<NodeId> = calls.iter().flat_map(|call| [call.link.from, call.link.to]).collect();
    // The caller takes part in every call, and stands between the clients and the other end of the fault.
    let misses = |call: &ObservedCall, node: &NodeId| ![call.link.from, call.link.to].contains(node);
    nodes.sort_by_key(|node| {
        (*node != NodeId::CLIENTS, calls.iter().any(|call| misses(call, node)), misses(hit, node), *node)
    });
    nodes.dedup();
    let x = |node: NodeId| LEFT + nodes.iter().position(|other| *other == node).unwrap_or(0) * COLUMN;
    let (names, height) = (parts.names(), TOP + calls.len() * ROW);
    html! {
        svg.calls width=(LEFT + nodes.len() * COLUMN) height=(height) role="img" aria-label="The calls around the fault" {
            @for node in &nodes {
                path.lifeline d={ "M" (x(*node)) " 30V" (height) } {}
                rect x=(x(*node) - 66) y="2" width="132" height="28" rx="6" {}
                text.node x=(x(*node)) y="21" { (describe::clean(&names.of(*node), 16)) }
            }
            @for (row, call) in calls.iter().enumerate() {
                @let (from, to, y) = (x(call.link.from), x(call.link.to), TOP + row * ROW);
                @let millis = (call.time.as_secs_f64() - hit.time.as_secs_f64()) * 1000.0;
                g.hit[call.event != CallEvent::Sent] {
                    text.time x="88" y=(y + 4) { (format!("{millis:+.1} ms")) }
                    @let end = if call.event == CallEvent::Hit { (from + to * 4) / 5 } else { to };
                    path.reply[call.is_reply] d={ "M" (from) " " (y) "H" (end) } {}
                    path d={ "M" (end) " " (y) @match call.event {
                        CallEvent::Hit => "m-4 -4l8 8m0 -8l-8 8",
                        _ if from < to => "m-7 -4l7 4l-7 4",
                        _ => "m7 -4l-7 4l7 4",
                    } } {}
                    text x=(from.min(to) + 10) y=(y - 7) { (label(call, span)) }
                }
            }
        }
    }
}

fn label(call: &ObservedCall, span: &FaultSpan) -> String {
    let name = format!("{}{}", if call.is_reply { "reply to " } else { "" }, describe::clean(&call.name, 36));
    match call.event {
        CallEvent::Sent => name,
        CallEvent::Hit if span.kind == Some(FaultKind::Stall) => format!("{name}: held back"),
        CallEvent::Hit => format!("{name}: lost by {}", span.name()),
        CallEvent::Released => format!("{name}: arrives late"),
        CallEvent::Closed => "closes that connection".to_owned(),
    }
}

//! The anomalies: the operations that show each of them, drawn and listed, and why their results are
//! impossible.

use std::time::Duration;

use maud::{Html, html};
use rashomon_core::{Anomaly, Labels, Op, OrderBy, Time, Value};
use rashomon_results::Blame;
use rashomon_results::anomalies::{Group, moment};
use rashomon_results::describe::{self, Pair};
use rashomon_results::faults::FaultSpan;
use rashomon_results::trails::{Subject, Trails};

use super::data::ANOMALIES;
use super::order::LongestOrder;
use super::page::with_code;
use super::transactions::{self, Cycle};
use super::{Parts, stepper, swimlanes};

/// The number of operations drawn and listed per anomaly, and the maximum if its explanation needs more.
const OPS: usize = 24;
const MAX_OPS: usize = 32;

/// Maximum size of the evidence shown, in bytes.
const EVIDENCE: usize = 12_000;

/// Maximum number of isolation levels, or of further anomalies, in a list.
const LINES: usize = 20;

pub(crate) fn section(parts: &Parts<'_>, spans: &[FaultSpan], trails: &Trails) -> Html {
    let all = parts.groups();
    if all.is_empty() {
        return html! {};
    }
    html! {
        section #anomaly {
            h2 { @if all.len() > 1 { "Anomalies" } @else { "Anomaly" } }
            @for (number, group) in all.iter().take(ANOMALIES).enumerate() {
                (one(group, parts, spans, trails, number))
                @if all.len() > 1 {
                    p.tools { button type="button" data-core=(number) hidden { "Show " (describe::clean(&group.first.name, 40)) " in the timeline" } }
                }
            }
            @if all.len() > ANOMALIES {
                p.details { (describe::count((all.len() - ANOMALIES) as u64)) " more kinds of anomalies are in verdict.json." }
            }
        }
    }
}

/// Renders a group of anomalies with the same name: the first in full, and the others as a list. `number` is
/// the index of the group on the page.
fn one(group: &Group<'_>, parts: &Parts<'_>, spans: &[FaultSpan], trails: &Trails, number: usize) -> Html {
    let (checker, anomaly) = (group.checker, group.first);
    let id = format!("why-{}", number + 1);
    let cycle = Cycle::of(anomaly);
    let core = core(parts, anomaly, cycle.as_ref());
    let impossible = describe::impossible(anomaly, &core);
    let core = describe::with_context(parts.history, anomaly, &core);
    let labels = parts.history.labels();
    let mut shown = describe::essential(anomaly, &core, &impossible, labels, OPS);
    shown.drain(..shown.len().saturating_sub(MAX_OPS));
    let marked = transactions::marked(anomaly, parts.history, &impossible);
    let link = |subject: &Subject, text: Html| {
        Some(stepper::trail_link(trails.position(subject)?, trail_start(subject, &core)?, &text))
    };
    let titled = |subject: Subject| link(&subject, trail_title(&subject, cycle.as_ref(), parts));
    let links: Vec<Html> = Subject::all_of(anomaly, parts.history).into_iter().filter_map(titled).collect();
    html! {
        article {
            h3 {
                span.culprit { (describe::clean(&anomaly.name, 80)) }
                @if let Some(key) = &anomaly.key {
                    @let text = html! { (parts.noun()) " " code { (describe::clean(key, 80)) } };
                    " on " (link(&Subject::Key(key.clone()), text.clone()).unwrap_or(text))
                }
                " " span.by { "found by " (describe::clean(checker, 60)) }
            }
            @if group.count > 1 {
                details {
                    summary { "This is the first of " (describe::count(group.count)) " anomalies of this kind." }
                    (others(group, &parts.noun()))
                }
            }
            @match &cycle {
                Some(cycle) => {
                    p.because {
                        b { "Because " } (cycle.members.len()) " transactions form a cycle: each of them would have to come before itself."
                    }
                    (ruled_out(anomaly))
                    (transactions::ring(cycle, parts.history, &id))
                    (cycle.legend())
                    (cycle.list(&id))
                },
                None => {
                    @if let Some(promise) = anomaly.details.get("promise").and_then(Value::as_str) {
                        p { b { "This promise is broken: " } (describe::clean(promise, 600)) "." }
                    }
                    p.because { b { "Because " } (describe::clean(&anomaly.because, 2000)) }
                    (ruled_out(anomaly))
                }
            }
            @if let Some(blame) = Blame::of(anomaly) { (window(&blame, spans)) }
            @if !links.is_empty() {
                p {
                    "Follow the trail of "
                    @for (position, link) in links.iter().enumerate() { @if position > 0 { ", " } (link) }
                    "."
                }
            }
            @if let Some(time) = moment(anomaly, parts.history) && stepper::is_available(parts) {
                p { (stepper::link(time, &format!("Show the messages, states and logs at {}", describe::instant(time)))) }
            }
            @if let Some(marked) = &marked { (marked) }
            @if !shown.is_empty() {
                @if cycle.is_some() || marked.is_some() { h4 { "When it happened" } }
                (swimlanes::draw(&shown, &impossible, anomaly, spans, parts))
                @let order = LongestOrder::of(anomaly, &impossible);
                (legend(order.as_ref(), &impossible))
                @if let Some(order) = &order { (order.list(parts.history)) }
                (precedence(&shown, labels))
                @if shown.len() < core.len() {
                    p.details { (describe::count((core.len() - shown.len()) as u64)) " more operations belong to it; see verdict.json." }
                }
                (table(anomaly, &shown, &impossible, cycle.as_ref(), parts))
                @if let Some(needs) = describe::needs(anomaly) { p.details { "Note that " (with_code(&needs)) "." } }
            } @else if !anomaly.events.is_empty() {
                p.empty { "Its events are not in the history that was read." }
            }
            (evidence(anomaly))
        }
    }
}

/// Where the link to a trail puts the cursor: at the start of its operation, or else of the anomaly's first.
fn trail_start(subject: &Subject, core: &[Pair<'_>]) -> Option<Time> {
    let own = core.iter().find(|(invoke, _)| *subject == Subject::Operation(invoke.index));
    own.or(core.first()).map(|(invoke, _)| invoke.time)
}

/// The title of a trail, with the name that a transaction has in the drawing of its cycle.
fn trail_title(subject: &Subject, cycle: Option<&Cycle>, parts: &Parts<'_>) -> Html {
    html! {
        (subject.title(&parts.noun(), parts.history.labels()))
        @if let Subject::Operation(index) = subject && let Some(name) = cycle.and_then(|cycle| cycle.name_of(*index)) {
            " (" (name) ")"
        }
    }
}

/// Says when an anomaly arose, and lists its suspects.
fn window(blame: &Blame, spans: &[FaultSpan]) -> Html {
    let shown = swimlanes::suspects(blame, spans);
    html! {
        p.blame {
            "It arose " (blame.window()) ". "
            @match blame.suspects.len() {
                0 => "No fault had taken effect by then",
                _ if blame.is_guess => "The system had recovered from all faults by then, so this is a guess: ",
                count if count > shown.len() => { "The " (count) " suspects include " },
                _ => "Suspected: ",
            }
            @for (position, span) in shown.iter().enumerate() {
                @if position > 0 { ", " }
                code { (span.title()) } " at " (describe::instant(span.from))
            }
            "."
            @if !blame.mix.is_empty() { " The clients used the workload options " code { (blame.mix) } "." }
        }
        @if !blame.held.is_empty() {
            p { "The threads that were held in that time, first with the longest hold of each:" }
            ul { @for call in blame.held_calls() { li { (with_code(&call)) } } }
        }
    }
}

fn others(group: &Group<'_>, noun: &str) -> Html {
    let listed = &group.others[..group.others.len().min(LINES)];
    let more = group.count - 1 - listed.len() as u64;
    html! {
        ul {
            @for anomaly in listed {
                li {
                    @if let Some(key) = &anomaly.key { (noun) " " code { (describe::clean(key, 80)) } ": " }
                    (describe::clean(&anomaly.because, 2000))
                }
            }
            @if more > 0 { li { "and " (describe::count(more)) " more" } }
        }
    }
}

/// The operations of an anomaly, with the transactions whose reads explain a cycle.
fn core<'a>(parts: &Parts<'a>, anomaly: &Anomaly, cycle: Option<&Cycle>) -> Vec<Pair<'a>> {
    let mut core = describe::core(parts.history, anomaly);
    for reader in cycle.into_iter().flat_map(Cycle::readers) {
        if let Some(op) =
            parts.history.op(reader.invoke).filter(|_| !core.iter().any(|(op, _)| op.index == reader.invoke))
        {
            core.push((op, parts.history.partner_of(op)));
        }
    }
    core.order_by_key(|(invoke, _)| invoke.index);
    core
}

fn evidence(anomaly: &Anomaly) -> Html {
    // Only violated invariants have a `promise`. Their evidence only repeats the explanation with a time.
    let time = if anomaly.details.contains_key("promise") {
        anomaly.details.get("time").and_then(Value::as_u64).map(Time)
    } else {
        None
    };
    html! {
        @if let Some(time) = time {
            p.hint {
                "Reported at " (time) ". An invariant checks what nodes report about themselves, "
                "so it can fail before any client gets a wrong answer."
            }
        } @else if !anomaly.evidence.is_empty() {
            h4 { "Evidence" }
            pre { (describe::lines(&anomaly.evidence.join("\n"), EVIDENCE)) }
        }
    }
}

/// The weakest isolation levels that an anomaly rules out.
fn ruled_out(anomaly: &Anomaly) -> Html {
    let levels = anomaly.details.get("rules_out").and_then(Value::as_array);
    let levels: Vec<String> = levels
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
        .take(LINES)
        .map(|level| describe::clean(level, 60))
        .collect();
    html! {
        @if !levels.is_empty() {
            p.hint { "This rules out " b { (levels.join(", ")) } " and every stronger level." }
        }
    }
}

/// Describes the arrows of the drawing as text.
fn precedence(pairs: &[Pair<'_>], labels: &Labels) -> Html {
    const MANY: usize = 8;
    let before = swimlanes::precedence(pairs);
    html! {
        @if !before.is_empty() {
            ul.order {
                @for (a, b) in before.iter().take(MANY) {
                    @let ((first, end), (then, _)) = (&pairs[*a], &pairs[*b]);
                    li {
                        code { (describe::action(first)) } " (op " (labels.of(first.index)) ") ended "
                        (swimlanes::gap(*end, then)) " before "
                        code { (describe::action(then)) } " (op " (labels.of(then.index)) ") started."
                    }
                }
                @if before.len() > MANY { li { "and " (before.len() - MANY) " more" } }
            }
        }
    }
}

fn legend(order: Option<&LongestOrder>, impossible: &[u64]) -> Html {
    html! {
        p.hint {
            "Left to right in the order of events, not to scale. An arrow: one operation ended before the other started, "
            "so it must take effect first. "
            @if let Some(order) = order {
                "The numbers are the longest possible order; "
                @if let Some(state) = order.state() { "it leads to the state " b { (state) } ", " }
                "and the operation in red cannot follow."
            } @else if !impossible.is_empty() {
                "In red: a result that is impossible, given the others."
            }
        }
    }
}

fn table(
    anomaly: &Anomaly,
    pairs: &[Pair<'_>],
    impossible: &[u64],
    cycle: Option<&Cycle>,
    parts: &Parts<'_>,
) -> Html {
    let (labels, has_times) = (parts.history.labels(), parts.has_times());
    let is_elsewhere = |key: &&String| anomaly.key.as_ref().is_some_and(|own| own != *key);
    html! {
        div.wide {
            table.full {
                thead {
                    tr {
                        @if cycle.is_some() { th { "name" } }
                        th.number { "index" } th.number { "from" } th.number { "to" } th.number { "took" }
                        th.number { "process" } th { "node" } th { "operation" } th { "result" }
                    }
                }
                tbody {
                    @for (invoke, completion) in pairs {
                        @let is_impossible = impossible.contains(&invoke.index);
                        @let (action, result) = describe::as_evidence(invoke, *completion, anomaly);
                        tr class=[is_impossible.then_some("impossible")] {
                            @if let Some(cycle) = cycle { td { b { (cycle.name_of(invoke.index).unwrap_or_default()) } } }
                            td.number { (labels.of(invoke.index)) }
                            td.number { (describe::when(invoke, labels, has_times)) }
                            td.number { @match completion { Some(op) => (describe::when(op, labels, has_times)), None => "open" } }
                            td.number { @if has_times { (took(invoke, *completion)) } }
                            td.number { (invoke.process) }
                            td { (describe::clean(describe::node((invoke, *completion)).unwrap_or_default(), 40)) }
                            td { code { (action) } (describe::on_key(&parts.noun(), invoke.key.as_ref().filter(is_elsewhere))) }
                            td { code { (result) } @if is_impossible { " " b { "impossible" } } }
                        }
                    }
                }
            }
        }
    }
}

fn took(invoke: &Op, completion: Option<&Op>) -> String {
    let took = |op: &Op| -> Duration { op.time.since(invoke.time) };
    completion.map_or_else(|| "open".to_owned(), |op| describe::span(took(op)))
}

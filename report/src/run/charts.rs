//! The timeline and the curves. Scripts draw them from the data of the page, so that they fit any width.

use maud::{Html, html};
use rashomon_core::{Time, Validity};
use rashomon_results::describe;

use super::data::{Operations, Shown};
use super::{Parts, state};

pub(crate) fn timeline(parts: &Parts<'_>, operations: &Operations, shown: &Shown, end: Time) -> Html {
    html! {
        section #timeline {
            h2 { "Timeline" }
            @if operations.0.is_empty() && !state::is_available(parts) {
                p.empty { "No operations to draw." }
            } @else {
                p.lead {
                    "A row for each client thread, a box from invocation to completion. "
                    "An operation with an unknown outcome (info) stays open: it may take effect at any later time."
                    @if state::is_available(parts) { " Below them is the state of the system." }
                }
                noscript { p.note { "A script draws the timeline, and scripts are off." } }
                div.tools {
                    div.buttons role="group" aria-label="View" {
                        button type="button" data-view="out" title="Zoom out (-)" aria-label="Zoom out" { "−" }
                        button type="button" data-view="in" title="Zoom in (+)" aria-label="Zoom in" { "+" }
                        button type="button" data-view="left" title="Earlier (left arrow)" aria-label="Earlier" { "◀" }
                        button type="button" data-view="right" title="Later (right arrow)" aria-label="Later" { "▶" }
                        button type="button" data-view="all" title="The whole run (0)" { "Whole run" }
                        button type="button" data-view="core" title="The anomaly (c)" hidden { "Anomaly" }
                    }
                    @let noun = parts.noun();
                    label { "Show " select data-keys=(noun) { option value="" { "all " (noun) "s" } } }
                    (legend(parts))
                }
                div.board {
                    div.scroll {
                        canvas.main tabindex="0" role="application"
                            aria-label="Operations over time. Arrow keys move, plus and minus zoom, n and p select the next and previous operation." {}
                    }
                    div.tip hidden {}
                }
                p.selected aria-live="polite" { "Point at an operation or tap it. The keys n and p select the next and the previous one." }
                p.hint {
                    "Drag to move, and click to set the cursor. After a click, the wheel zooms; Ctrl and wheel zooms at once. "
                    "Keys: + − ← → 0 c n p."
                }
                (completeness(shown, parts))
                (state::views(parts, end))
            }
        }
    }
}

/// How many operations the timeline shows, and how many it only counts.
fn completeness(shown: &Shown, parts: &Parts<'_>) -> Html {
    let counted: u64 = shown.counted.iter().sum();
    html! {
        p.details {
            @if parts.left_out > 0 {
                (describe::count(shown.listed)) " operations near the anomalies are drawn. The history has "
                (describe::count(parts.left_out)) " more."
            } @else if counted == 0 && shown.undrawn == 0 {
                (describe::counted(shown.listed, "operation is", "operations are")) " drawn: the whole history."
            } @else {
                (describe::count(shown.listed)) " operations are drawn one by one: those near "
                @if parts.verdict.is_some_and(|verdict| verdict.valid == Validity::Invalid) { "the anomaly and " }
                "the start or end of a fault, and those with an unknown outcome. "
                @if counted > 0 {
                    (describe::count(counted)) " others (" (describe::count(shown.counted[0])) " ok, "
                    (describe::count(shown.counted[1])) " fail, " (describe::count(shown.counted[2]))
                    " info) are only counted. "
                }
                @if shown.undrawn > 0 {
                    (describe::count(shown.undrawn)) " operations of " (describe::counted(shown.rows, "more thread", "more threads"))
                    " are not drawn here; the curves and tables below include them. "
                }
                "history.jsonl has all of them."
            }
        }
    }
}

fn legend(parts: &Parts<'_>) -> Html {
    html! {
        ul.legend {
            li.ok { "ok" } li.fail { "fail" } li.info { "info" } li.impossible { "impossible" }
            li.link { "network fault" } li.process { "process fault" } li.disk { "disk fault" } li.clock { "clock fault" }
            @if parts.verdict.is_some_and(|verdict| !verdict.stalls.is_empty()) { li.stall { "stall of the machine" } }
        }
    }
}

pub(crate) fn curves(operations: &Operations) -> Html {
    html! {
        section #latency {
            h2 { "Latency and rate" }
            @if operations.0.is_empty() { p.empty { "No operations to measure." } } @else {
                figure {
                    figcaption { "Each operation at its start, by its latency (logarithmic)" }
                    div.chart data-chart="points" {}
                }
                figure {
                    figcaption { "Latency quantiles of successful operations, by the time of their end" }
                    div.chart data-chart="quantiles" {}
                }
                figure {
                    figcaption { "Operations per second, by outcome" }
                    div.chart data-chart="rate" {}
                }
            }
        }
    }
}

//! The controls of the cursor, and the panes that follow it.

use maud::{Html, html};
use rashomon_core::{Time, Trace};
use rashomon_results::describe;
use rashomon_results::trails::Trails;

use super::super::{Parts, logs, state};
use super::pack::Packed;

const KEYS: [(&str, &str); 10] = [
    ("← →", "the previous or next step; in the diagram also ↑ ↓, Page Up and Page Down"),
    ("Home, End", "in the diagram: the first or last step"),
    ("Space", "play or pause"),
    ("f, F", "the next or previous start or end of a fault"),
    ("l, L", "the next or previous change of leader"),
    ("a, A", "the next or previous moment of an anomaly"),
    ("r", "show or hide routine steps"),
    ("h", "show or hide heartbeats"),
    ("Enter", "in the diagram: unfold the routine steps before this one"),
    ("/", "search operations and logs"),
];

/// Whether anything is known about the inside of the system.
pub(crate) fn is_available(parts: &Parts<'_>) -> bool {
    parts.trace.is_some() || logs::is_available(parts) || state::is_available(parts)
}

/// A link that moves the cursor to a time.
pub(crate) fn link(time: Time, text: &str) -> Html {
    html! { a.moment href=(fragment(time)) { (text) } }
}

/// A link that shows only the trail at `position`, and moves the cursor to a time.
pub(crate) fn trail_link(position: usize, time: Time, text: &Html) -> Html {
    html! { a.trail href={ (fragment(time)) "&trail=" (position) } title="Show the steps that mention it" { (text) } }
}

fn fragment(time: Time) -> String {
    let micros = time.0 / 1000;
    format!("#t={}.{:06}", micros / 1_000_000, micros % 1_000_000)
}

/// The buttons and the overview, which stay on the screen above everything that follows the cursor.
pub(crate) fn controls() -> Html {
    let button = |action: &str, text: &str, title: &str| {
        html! { button type="button" data-do=(action) title=(title) aria-label=(title) { (text) } }
    };
    html! {
        div.controls {
            div.bar {
                div.buttons role="group" aria-label="Steps" {
                    (button("back", "←", "Previous step"))
                    button type="button" data-do="play" title="Play or pause (Space)" { "Play" }
                    (button("forward", "→", "Next step"))
                    select name="speed" aria-label="Speed" {
                        option data-steps="3" { "3 steps/s" }
                        option data-steps="15" { "15 steps/s" }
                        option data-factor="0.1" { "slow motion" }
                        option data-factor="1" { "real time" }
                    }
                }
                span.now {}
                div.buttons role="group" aria-label="Jumps" {
                    (button("fault", "Fault ›", "Next fault (f)"))
                    (button("leader", "Leader ›", "Next change of leader (l)"))
                    (button("anomaly", "Anomaly ›", "Next moment of the anomaly (a)"))
                    select name="jump" aria-label="Jump to" { option value="" { "Jump to…" } }
                }
                a.permalink href="#steps" { "Link to this moment" }
                details.menu {
                    summary { "Keys" }
                    dl.plan { @for (key, meaning) in KEYS { dt { (key) } dd { (meaning) } } }
                }
            }
            div.overview tabindex="0" role="slider" aria-label="Time in the run" aria-valuemin="0" {}
        }
    }
}

pub(crate) fn section(parts: &Parts<'_>, packed: &Packed, trails: &Trails) -> Html {
    let dropped = parts.trace.map_or(0, Trace::left_out);
    html! {
        section #panes aria-label="The run, step by step" hidden[!is_available(parts)] {
            noscript { p.note { "A script draws the messages and states, and scripts are off." } }
            div.panes {
                div.pane #messages {
                    (filters(trails, parts))
                    div.lanes {}
                    div.diagram tabindex="0" role="listbox" aria-label="Steps" { div.rows {} }
                    div.opened tabindex="0" role="region" aria-label="This step" aria-live="polite" {}
                }
                div.side {
                    div.pane #state { div.bar { h3 { "State" } span.hint {} } div.states tabindex="0" {} }
                    (logs::pane(parts))
                }
            }
            p.details {
                "Time runs down, one step in each row. An arrow ends where the network delivered the message, and a cross marks a loss. "
                "A thick line is a leader, and a dotted one a node that is down or paused."
                @if parts.trace.is_none() { " This run has no trace, so its messages are unknown." }
                @if dropped > 0 { " The trace dropped " (describe::counted(dropped, "event", "events")) " to stay small." }
                @if packed.omitted > 0 {
                    " This page omits " (describe::counted(packed.omitted, "event", "events")) " of trace.jsonl."
                }
                @if dropped > 0 || packed.omitted > 0 { " The overview shows these gaps hatched." }
            }
        }
    }
}

fn filters(trails: &Trails, parts: &Parts<'_>) -> Html {
    html! {
        form.bar {
            h3 { "Messages" }
            select name="trail" aria-label="Trail" hidden[trails.all.is_empty()] {
                option value="" { "Whole run" }
                @for (position, trail) in trails.all.iter().enumerate() {
                    option value=(position) { "Trail of " (trail.subject.title(&parts.noun(), parts.history.labels())) }
                }
            }
            label title="Steps of a kind that a node takes all the time (r)" {
                input type="checkbox" name="routine"; " routine steps"
            }
            label title="Heartbeats, repeated messages, and packets that only serve a connection (h)" {
                input type="checkbox" name="heartbeats"; " heartbeats"
            }
            input type="search" name="find" placeholder="Filter, as in vote|role" aria-label="Filter the steps";
            output.hint name="status" aria-live="off" {}
        }
    }
}

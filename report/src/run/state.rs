//! Explains the views of the state that the timeline draws, and shows how a hash ring changed.

use std::f64::consts::TAU;
use std::fmt::Write as _;

use maud::{Html, html};
use rashomon_core::{LaneState, NodeId, OrderBy, SmallMap, Time};
use rashomon_results::describe;

use super::Parts;
use super::data::state::{ShownLane, ShownView, shown};

/// Maximum number of rings drawn.
const RINGS: usize = 6;
/// Maximum number of segments in a ring, and of owners listed below it.
const PARTS: usize = 180;
const OWNERS: usize = 24;
/// The middle of a drawing, and the radius of the ring in it.
const MIDDLE: f64 = 80.0;
const RADIUS: f64 = 48.0;

pub(crate) fn is_available(parts: &Parts<'_>) -> bool {
    !shown(parts).is_empty()
}

pub(crate) fn views(parts: &Parts<'_>, end: Time) -> Html {
    html! { @for view in &shown(parts) { (one(view, end)) } }
}

fn one(shown: &ShownView<'_>, end: Time) -> Html {
    let left_out: u64 = shown.lanes.iter().map(|lane| lane.left_out).sum();
    html! {
        p.hint { b { (describe::clean(&shown.view.name, 80)) ": " } (describe::clean(&shown.view.summary, 400)) }
        @if let Some(lane) = shown.lanes.iter().find(|lane| has_rings(lane)) { (rings(lane, end)) }
        @if shown.hidden > 0 {
            p.details {
                "Not shown: " (describe::counted(shown.hidden, "more lane", "more lanes")) ", which changed earlier."
            }
        }
        @if left_out > 0 {
            p.details {
                "Not shown: the first " (describe::counted(left_out, "change", "changes")) " of these lanes."
            }
        }
    }
}

/// The colour of a number, such as that of a node. The script of the timeline computes the same.
fn colour(number: u16) -> String {
    format!("hsl({} 65% 50%)", f64::from(number) * 137.5 % 360.0)
}

/// A ring and the period in which it was current.
struct Period<'a> {
    from: Time,
    to: Time,
    text: &'a str,
    owners: Vec<&'a str>,
}

fn has_rings(lane: &ShownLane<'_>) -> bool {
    lane.changes.iter().any(|(_, state)| matches!(state, Some(LaneState::Ring { .. })))
}

/// Draws the longest-lived rings and the final ring.
fn rings(lane: &ShownLane<'_>, end: Time) -> Html {
    let ends = lane.changes.iter().skip(1).map(|(at, _)| *at).chain([end]);
    let mut periods: Vec<Period<'_>> = lane
        .changes
        .iter()
        .zip(ends)
        .filter_map(|((from, state), to)| match state {
            Some(LaneState::Ring { text, owners }) => {
                let owners = owners.split(' ').take(PARTS).collect();
                Some(Period { from: *from, to, text, owners })
            }
            _ => None,
        })
        .collect();
    let count = periods.len();
    let last = periods.pop();
    // Skip short-lived rings, such as those that appear while the nodes start one by one.
    periods.retain(|period| period.to.since(period.from) > end.since(Time::ZERO) / 100);
    periods.order_by_key(|period| std::cmp::Reverse(period.to.since(period.from)));
    periods.truncate(RINGS - 1);
    periods.order_by_key(|period| period.from);
    periods.extend(last);
    let before = [None].into_iter().chain(periods.iter().map(Some));
    html! {
        div.circles { @for (period, before) in periods.iter().zip(before) { (circle(period, before)) } }
        @if count > periods.len() {
            p.details { "Of " (count) " rings, those that lasted longest, and the last one." }
        }
    }
}

fn circle(period: &Period<'_>, before: Option<&Period<'_>>) -> Html {
    let Period { from, to, text, owners } = period;
    let mut parts: SmallMap<&str, Vec<usize>> = SmallMap::new();
    for (part, owner) in owners.iter().enumerate() {
        parts.entry(owner).or_default().push(part);
    }
    let moved = before.filter(|before| before.owners.len() == owners.len()).map(|before| {
        let has_moved = |part: &usize| before.owners[*part] != owners[*part];
        (0..owners.len()).filter(has_moved).collect::<Vec<usize>>()
    });
    let percent = |parts: &[usize]| format!("{:.0}%", parts.len() as f64 * 100.0 / owners.len() as f64);
    html! {
        figure.circle {
            svg viewBox="0 0 160 160" role="img" aria-label=(describe::clean(text, 80)) {
                @for (owner, parts) in &parts {
                    path stroke=(owner_colour(owner)) d=(arcs(parts, owners.len(), RADIUS)) {
                        title { (describe::clean(owner, 40)) ": " (percent(parts)) }
                    }
                }
                @if let Some(moved) = &moved { path.moved d=(arcs(moved, owners.len(), RADIUS + 14.0)) {} }
                @for (name, (x, y)) in labels(owners) { text x=(format!("{x:.0}")) y=(format!("{y:.0}")) { (name) } }
            }
            figcaption {
                b { (describe::clean(text, 80)) } br;
                (describe::instant(*from)) " to " (describe::instant(*to))
                @if let Some(moved) = moved.filter(|moved| !moved.is_empty()) { br; (percent(&moved)) " has another owner than before" }
            }
            ul.owners {
                @for (owner, parts) in parts.iter().take(OWNERS) {
                    li { i.swatch style={ "color:" (owner_colour(owner)) } {} (owner_name(owner)) " " (percent(parts)) }
                }
                @if parts.len() > OWNERS { li { "and " (parts.len() - OWNERS) " more" } }
            }
        }
    }
}

fn owner_colour(owner: &str) -> String {
    match owner.parse() {
        Ok(NodeId(number)) => colour(number),
        Err(_) if owner == "-" => "var(--line)".to_owned(),
        Err(_) => "var(--impossible)".to_owned(),
    }
}

fn owner_name(owner: &str) -> String {
    if owner == "-" { "none".to_owned() } else { describe::clean(&owner.replace('+', " and "), 40) }
}

/// The point at segment `part` of a circle with `count` segments, clockwise from the top.
fn point(part: f64, count: usize, radius: f64) -> (f64, f64) {
    let (sin, cos) = (part / count as f64 * TAU).sin_cos();
    (MIDDLE + radius * sin, MIDDLE - radius * cos)
}

/// An SVG path for segments of a circle. Segments are short enough to draw as straight lines.
fn arcs(parts: &[usize], count: usize, radius: f64) -> String {
    let mut path = String::new();
    let mut end = None;
    for part in parts {
        if end != Some(*part) {
            let (x, y) = point(*part as f64, count, radius);
            let _ = write!(path, "M{x:.1} {y:.1}");
        }
        end = Some(part + 1);
        let (x, y) = point(*part as f64 + 1.0, count, radius);
        let _ = write!(path, "L{x:.1} {y:.1}");
    }
    path
}

/// The owner's name and the label position for each large arc.
fn labels(owners: &[&str]) -> Vec<(String, (f64, f64))> {
    let mut labels = Vec::new();
    // Start at a change of owner, since an arc may wrap around.
    let mut start = (1..owners.len()).find(|part| owners[*part] != owners[part - 1]).unwrap_or(0);
    let rotated = [&owners[start..], &owners[..start]].concat();
    for owned in rotated.chunk_by(|one, next| one == next) {
        let middle = start as f64 + owned.len() as f64 / 2.0;
        start += owned.len();
        if owned.len() * 25 >= owners.len() && owned[0] != "-" {
            labels.push((describe::clean(owned[0], 12), point(middle, owners.len(), RADIUS + 23.0)));
        }
    }
    labels
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_parts_around_the_top_of_a_ring_have_one_label() {
        let names = |owners: &[&str]| labels(owners).into_iter().map(|(name, _)| name).collect::<Vec<_>>();
        assert_eq!(names(&["n1", "n2", "n2", "-", "n1"]), ["n2", "n1"]);
        assert_eq!(names(&["n1", "n1"]), ["n1"]);
    }
}

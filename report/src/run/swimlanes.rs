//! The drawing of an anomaly: a lane for each process, and its operations as boxes.
//!
//! The drawing is part of the page and needs no script, so it also prints. Time is not to scale: each start
//! and each end has a column of its own, so that microseconds between two events are as visible as seconds,
//! and every label fits its box.

use std::collections::BTreeMap;
use std::time::Duration;

use maud::{Html, html};
use rashomon_core::{Anomaly, Kind, Labels, NodeId, Op, Process, Time};
use rashomon_results::Blame;
use rashomon_results::describe::{self, Pair};
use rashomon_results::faults::FaultSpan;

use super::Parts;
use super::order::LongestOrder;
use super::transactions::Cycle;

/// Sizes in pixels: the margin with the names of processes, a lane, a box, a fault, and the space at the
/// right end and at the bottom.
const MARGIN: f64 = 128.0;
const LANE: f64 = 66.0;
const BOX: f64 = 42.0;
const BAND: f64 = 20.0;
const TAIL: f64 = 46.0;
const FOOT: f64 = 26.0;
const LETTER: f64 = 7.4;
const SMALL_LETTER: f64 = 6.4;

/// Minimum and maximum distance between two columns.
const NARROWEST: f64 = 84.0;
const WIDEST: f64 = 250.0;

/// The total width to fill if there are few columns.
const USUAL: f64 = 1090.0;

/// Maximum length of a label in a box, in characters. The table below has the full text.
const LABEL: usize = 28;

/// Maximum length of the name of a node, in characters.
const NODE: usize = 18;

/// Maximum number of faults drawn.
const FAULTS: usize = 6;

/// An operation with its position.
struct Placed<'a> {
    invoke: &'a Op,
    completion: Option<&'a Op>,
    lane: usize,
    left: f64,
    right: f64,
    /// Whether the operation may still take effect after its end.
    is_open: bool,
    label: String,
    /// The index of its invocation in the user's file.
    index: u64,
}

/// A column for each event, in order of their indices.
struct Columns {
    /// The column of each event, by its index.
    of: BTreeMap<u64, usize>,
    times: Vec<Time>,
    xs: Vec<f64>,
}

impl Columns {
    fn new(pairs: &[Pair<'_>], impossible: &[u64], cycle: Option<&Cycle>, labels: &Labels) -> Columns {
        let mut times: BTreeMap<u64, Time> = BTreeMap::new();
        for (invoke, completion) in pairs {
            times.insert(invoke.index, invoke.time);
            times.extend(completion.map(|op| (op.index, op.time)));
        }
        let of: BTreeMap<u64, usize> =
            times.keys().enumerate().map(|(column, index)| (*index, column)).collect();
        // The distance from each column to the next one, or to the right end. Only operations without a
        // completion need the latter.
        let mut distances = vec![NARROWEST; of.len()];
        if let Some(last) = distances.last_mut().filter(|_| pairs.iter().all(|(_, end)| end.is_some())) {
            *last = 12.0;
        }
        for (invoke, completion) in pairs {
            let first = of[&invoke.index];
            let last = completion.map_or(of.len(), |op| of[&op.index]).max(first + 1);
            let needed = label(invoke, *completion, cycle).chars().count() as f64 * LETTER + 26.0;
            let note =
                note((invoke, *completion), labels.of(invoke.index), impossible.contains(&invoke.index));
            let needed = needed.max(note.chars().count() as f64 * SMALL_LETTER + 12.0);
            let missing = needed - distances[first..last].iter().sum::<f64>();
            if missing > 0.0 {
                let each = missing / (last - first) as f64;
                distances[first..last].iter_mut().for_each(|distance| *distance += each);
            }
        }
        let spare = USUAL - MARGIN - 12.0 - TAIL - distances.iter().sum::<f64>();
        let each = (spare / distances.len() as f64).max(0.0);
        let mut x = MARGIN + 12.0;
        let mut xs = Vec::new();
        for distance in distances {
            xs.push(x);
            x += if distance < NARROWEST { distance } else { distance.max((distance + each).min(WIDEST)) };
        }
        xs.push(x);
        Columns { of, times: times.into_values().collect(), xs }
    }

    /// The right edge of the last column.
    fn end(&self) -> f64 {
        self.xs[self.times.len()]
    }

    /// The horizontal position of a time.
    fn at(&self, time: Time) -> f64 {
        let after = self.times.partition_point(|known| *known <= time);
        if after == 0 {
            return MARGIN;
        }
        let Some(next) = self.times.get(after) else { return self.end() };
        let before = self.times[after - 1];
        let share = time.since(before).as_secs_f64() / next.since(before).as_secs_f64().max(1e-9);
        self.xs[after - 1] + share.min(1.0) * (self.xs[after] - self.xs[after - 1])
    }
}

/// The label of an operation: its name in a cycle, or its action and result.
fn label(invoke: &Op, completion: Option<&Op>, cycle: Option<&Cycle>) -> String {
    if let Some(name) = cycle.and_then(|cycle| cycle.name_of(invoke.index)) {
        return name.to_owned();
    }
    let (action, result) = describe::in_short(invoke, completion);
    describe::shortened(&format!("{action} → {result}"), LABEL)
}

/// The line below the label: the index of an operation, and the node that answered it.
fn note(pair: Pair<'_>, index: u64, is_impossible: bool) -> String {
    let node = describe::node(pair).map(|node| format!(" on {}", describe::shortened(node, NODE)));
    let mark = if is_impossible { " · impossible" } else { "" };
    format!("op {index}{}{mark}", node.unwrap_or_default())
}

pub(crate) fn draw(
    pairs: &[Pair<'_>],
    impossible: &[u64],
    anomaly: &Anomaly,
    spans: &[FaultSpan],
    parts: &Parts<'_>,
) -> Html {
    let cycle = Cycle::of(anomaly);
    let columns = Columns::new(pairs, impossible, cycle.as_ref(), parts.history.labels());
    let faults = Blame::of(anomaly).map_or_else(|| active(pairs, spans), |blame| suspects(&blame, spans));
    let top = 8.0 + faults.len() as f64 * BAND;
    let (lanes, placed) = place(pairs, &columns, cycle.as_ref(), parts);
    let order = LongestOrder::of(anomaly, impossible);
    let bottom = top + lanes.len() as f64 * LANE;
    let (width, height) = (columns.end() + TAIL, bottom + FOOT);
    let middle = |lane: usize| top + (lane as f64 + 0.5) * LANE;
    html! {
        div.wide tabindex="0" role="group" aria-label="Drawing of the anomaly; scrolls sideways" {
            svg.drawing xmlns="http://www.w3.org/2000/svg" width=(px(width)) height=(px(height))
                viewBox={ "0 0 " (px(width)) " " (px(height)) } role="img"
                aria-label={ (describe::clean(&anomaly.name, 80)) ": " (placed.len()) " operations" } {
                defs {
                    marker id="arrow" viewBox="0 0 8 8" refX="7" refY="4" markerWidth="7" markerHeight="7" orient="auto" {
                        path.head d="M0 0L8 4L0 8z" {}
                    }
                }
                @for (number, span) in faults.iter().enumerate() { (band(span, number, &columns, bottom)) }
                @for (lane, (process, node)) in lanes.iter().enumerate() {
                    line.lane x1="0" x2=(px(width)) y1=(px(middle(lane))) y2=(px(middle(lane))) {}
                    text.who x="4" y=(px(middle(lane) - 3.0)) { (process_name(*process)) }
                    text.where x="4" y=(px(middle(lane) + 13.0)) { (node) }
                }
                @for (x, time) in columns.xs.iter().zip(&columns.times) {
                    line.tick x1=(px(*x)) x2=(px(*x)) y1=(px(top)) y2=(px(bottom)) {}
                    text.time x=(px(*x)) y=(px(bottom + 16.0)) { (format!("{:.4} s", time.as_secs_f64())) }
                }
                @for (before, after) in precedence(pairs) {
                    @let (before, after) = (&placed[before], &placed[after]);
                    @let (y1, y2) = (middle(before.lane), middle(after.lane));
                    @let bend = ((after.left - before.right) / 2.0).max(18.0);
                    path.precedes marker-end="url(#arrow)" d=(format!(
                        "M{:.1} {y1:.1}C{:.1} {y1:.1} {:.1} {y2:.1} {:.1} {y2:.1}",
                        before.right, before.right + bend, after.left - bend, after.left - 2.0)) {}
                    @if after.left - before.right >= NARROWEST * 0.9 {
                        text.gap x=(px(f64::midpoint(before.right, after.left))) y=(px(f64::midpoint(y1, y2) - 4.0)) {
                            (gap(before.completion, after.invoke))
                        }
                    }
                }
                @for op in &placed {
                    (operation(op, middle(op.lane), impossible.contains(&op.invoke.index), width, order.as_ref()))
                }
                @for (number, op) in numbered(&placed, order.as_ref()) {
                    circle.badge cx=(px(op.left)) cy=(px(middle(op.lane) - BOX / 2.0)) r="9" {}
                    text.number x=(px(op.left)) y=(px(middle(op.lane) - BOX / 2.0 + 4.0)) { (number) }
                }
            }
        }
    }
}

/// The time between the end of one operation and the start of another.
pub(crate) fn gap(end: Option<&Op>, start: &Op) -> String {
    describe::span(end.map_or(Duration::ZERO, |end| start.time.since(end.time)))
}

fn px(length: f64) -> String {
    format!("{length:.1}")
}

fn process_name(process: Process) -> String {
    match process {
        Process::Client(number) => format!("process {number}"),
        Process::Nemesis => "nemesis".to_owned(),
    }
}

/// The lanes, and every operation on its lane. A lane is a process, with its node if it has used only one.
fn place<'a>(
    pairs: &[Pair<'a>],
    columns: &Columns,
    cycle: Option<&Cycle>,
    parts: &Parts<'_>,
) -> (Vec<(Process, String)>, Vec<Placed<'a>>) {
    let with_role = |node: &str| {
        let role = node.parse().ok().and_then(|node: NodeId| parts.role(node));
        let text = role.map_or_else(|| node.to_owned(), |role| format!("{node} {role}"));
        describe::shortened(&text, NODE)
    };
    let mut lanes: Vec<(Process, String)> = Vec::new();
    let mut placed = Vec::new();
    for (invoke, completion) in pairs {
        let lane = lanes.iter().position(|(process, _)| *process == invoke.process).unwrap_or_else(|| {
            let node = describe::node((invoke, *completion));
            let mut own = pairs.iter().filter(|(other, _)| other.process == invoke.process);
            let node = node.filter(|_| own.all(|pair| describe::node(*pair) == node));
            lanes.push((invoke.process, with_role(node.unwrap_or_default())));
            lanes.len() - 1
        });
        let left = columns.xs[columns.of[&invoke.index]];
        let is_open = completion.is_none_or(|op| op.kind == Kind::Info);
        let right = completion.map_or(columns.end(), |op| columns.xs[columns.of[&op.index]]);
        // An operation of the nemesis has one event, and still needs a box.
        let right = right.max(left + 40.0);
        let label = label(invoke, *completion, cycle);
        let index = parts.history.labels().of(invoke.index);
        placed.push(Placed { invoke, completion: *completion, lane, left, right, is_open, label, index });
    }
    (lanes, placed)
}

/// The suspects of an anomaly. Of too many, these are the first few and the last, as in the headline.
pub(super) fn suspects<'s>(blame: &Blame, spans: &'s [FaultSpan]) -> Vec<&'s FaultSpan> {
    let mut suspects: Vec<_> = spans.iter().filter(|span| blame.suspects.contains(&span.id)).collect();
    if suspects.len() > FAULTS {
        suspects.drain(FAULTS - 1..suspects.len() - 1);
    }
    suspects
}

/// The faults that were active at some time of the drawing.
fn active<'s>(pairs: &[Pair<'_>], spans: &'s [FaultSpan]) -> Vec<&'s FaultSpan> {
    let from = pairs.iter().map(|(invoke, _)| invoke.time).min().unwrap_or_default();
    let to = pairs.iter().map(|(invoke, end)| end.unwrap_or(invoke).time).max().unwrap_or_default();
    spans
        .iter()
        .filter(|span| span.was_injected() && span.from <= to && span.to.is_none_or(|end| end >= from))
        .take(FAULTS)
        .collect()
}

fn band(span: &FaultSpan, number: usize, columns: &Columns, bottom: f64) -> Html {
    let left = columns.at(span.from);
    let right = span.to.map_or(columns.end() + TAIL, |to| columns.at(to)).max(left + 3.0);
    let y = 2.0 + number as f64 * BAND;
    let title = span.title();
    // Near the right edge, align the text to the end of the band so that it is not clipped.
    let fits = columns.end() + TAIL - left > title.chars().count() as f64 * LETTER;
    html! {
        g.fault.(span.family()) {
            title { (title) ", from " (describe::instant(span.from))
                @if let Some(to) = span.to { " to " (describe::instant(to)) } }
            rect.shade x=(px(left)) y=(px(y)) width=(px(right - left)) height=(px(bottom - y)) {}
            rect.band x=(px(left)) y=(px(y)) width=(px(right - left)) height=(px(BAND - 4.0)) {}
            text.what text-anchor=(if fits { "start" } else { "end" })
                x=(px(if fits { left + 6.0 } else { right - 6.0 })) y=(px(y + 12.0)) { (title) }
        }
    }
}

fn operation(
    op: &Placed<'_>,
    middle: f64,
    is_impossible: bool,
    edge: f64,
    order: Option<&LongestOrder>,
) -> Html {
    let outcome = match op.completion.map(|op| op.kind) {
        Some(Kind::Ok | Kind::Invoke) => "ok",
        Some(Kind::Fail) => "fail",
        Some(Kind::Info) | None => "info",
    };
    let (y, width) = (middle - BOX / 2.0, op.right - op.left);
    let centre = op.left + width / 2.0;
    let then = order.and_then(|order| order.after(op.invoke.index));
    let note = note((op.invoke, op.completion), op.index, is_impossible);
    let with_state = then.filter(|_| !is_impossible).map(|state| format!("{note} · then {state}"));
    // A state that does not fit is in the tooltip and in the list below.
    let note = with_state.filter(|text| text.chars().count() as f64 * SMALL_LETTER < width).unwrap_or(note);
    let refused = order.and_then(|order| order.refused(op.invoke.index));
    html! {
        g class={ "op " (outcome) @if is_impossible { " impossible" } } {
            title {
                "op " (op.index) ": " (describe::action(op.invoke)) " → "
                (describe::result(op.invoke, op.completion)) ", " (describe::instant(op.invoke.time)) " to "
                @match op.completion { Some(end) => (describe::instant(end.time)), None => "the end" }
                @if let Some(state) = &then { "; the state after it: " (state) }
                @if let Some((state, because)) = &refused { "; the state before it: " (state) "; " (because) }
            }
            @if op.is_open {
                // The operation may take effect at any later time: the box has a ragged end, and a dotted
                // line follows.
                line.trail x1=(px(op.right)) x2=(px(edge)) y1=(px(middle)) y2=(px(middle)) {}
                path.body d=(ragged(op.left, op.right, y)) {}
            } @else {
                rect.body x=(px(op.left)) y=(px(y)) width=(px(width)) height=(px(BOX)) rx="5" {}
            }
            text.label x=(px(centre)) y=(px(middle - 1.0)) { (op.label) }
            text.small x=(px(centre)) y=(px(middle + 14.0)) { (note) }
        }
    }
}

/// The outline of a box with a ragged right end.
fn ragged(left: f64, right: f64, top: f64) -> String {
    let tooth = |number: u32| {
        let x = if number.is_multiple_of(2) { right + 7.0 } else { right };
        format!("L{x:.1} {:.1}", top + BOX * (f64::from(number) + 1.0) / 6.0)
    };
    let teeth: String = (0..6).map(tooth).collect();
    format!("M{left:.1} {top:.1}H{right:.1}{teeth}H{left:.1}Z")
}

/// The transitive reduction of the real-time order: pairs in which one operation ended before the other
/// started.
pub(crate) fn precedence(pairs: &[Pair<'_>]) -> Vec<(usize, usize)> {
    let is_before = |a: usize, b: usize| {
        let end = pairs[a].1.filter(|end| end.kind != Kind::Info);
        end.is_some_and(|end| end.index < pairs[b].0.index)
    };
    let all = 0..pairs.len();
    let mut found = Vec::new();
    for a in all.clone() {
        for b in all.clone().filter(|b| is_before(a, *b)) {
            if !all.clone().any(|between| is_before(a, between) && is_before(between, b)) {
                found.push((a, b));
            }
        }
    }
    found
}

/// The operations of the longest possible order, with their numbers.
fn numbered<'p, 'a>(placed: &'p [Placed<'a>], order: Option<&LongestOrder>) -> Vec<(usize, &'p Placed<'a>)> {
    let steps = order.map_or_default(|order| &order.steps[..]);
    let find = |(number, step): (usize, &super::order::Step)| {
        placed.iter().find(|op| op.invoke.index == step.op).map(|op| (number + 1, op))
    };
    steps.iter().enumerate().filter_map(find).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn op(index: u64, kind: Kind) -> Op {
        Op {
            index,
            time: Time(index),
            kind,
            process: Process::Client(index / 2),
            f: "read".into(),
            value: Value::Null,
            key: None,
            error: None,
            node: None,
        }
    }

    #[test]
    fn arrows_that_follow_from_others_are_left_out() {
        let ops: Vec<Op> = (0..6).map(|i| op(i, if i % 2 == 0 { Kind::Invoke } else { Kind::Ok })).collect();
        let pairs = [(&ops[0], Some(&ops[1])), (&ops[2], Some(&ops[3])), (&ops[4], Some(&ops[5]))];
        assert_eq!(precedence(&pairs), [(0, 1), (1, 2)]);
    }

    #[test]
    fn an_open_operation_precedes_nothing() {
        let ops = [op(0, Kind::Invoke), op(1, Kind::Info), op(2, Kind::Invoke), op(3, Kind::Ok)];
        let pairs = [(&ops[0], Some(&ops[1])), (&ops[2], Some(&ops[3]))];
        assert_eq!(precedence(&pairs), []);
    }
}

//! The diagram as inline SVG.

use std::collections::BTreeMap;

use maud::{Markup, html};

use super::diagram::{Arrow, Bar, Diagram, End, Lane, Mark, MarkKind, milliseconds};
use super::labels;
use super::layout::{Element, Layout, Point, layout};
use crate::text::describe;

/// Widths in pixels: the margin with the times, the column of a client, and the minimum and maximum column of
/// a node.
const MARGIN: f64 = 104.0;
const CLIENT: f64 = 168.0;
const NARROWEST: f64 = 132.0;
const WIDEST: f64 = 320.0;
/// The total width to fill if there are few columns.
const USUAL: f64 = 1134.0;
/// The distance of a client's lane from the left edge of its column.
const INSET: f64 = 24.0;
/// The width of a character: in the labels of arrows, and in labels on a lane.
const LETTER: f64 = 5.5;
const LABEL_LETTER: f64 = 5.9;

/// The horizontal positions of the lanes.
struct Columns {
    xs: Vec<f64>,
    width: f64,
}

impl Columns {
    fn new(lanes: &[Lane]) -> Columns {
        let clients = lanes.iter().filter(|lane| matches!(lane, Lane::Client(_))).count() as f64;
        let nodes = lanes.len() as f64 - clients;
        let column = ((USUAL - MARGIN - clients * CLIENT) / nodes.max(1.0)).clamp(NARROWEST, WIDEST);
        let mut left = MARGIN;
        let xs = lanes.iter().map(|lane| match lane {
            Lane::Client(_) => {
                left += CLIENT;
                left - CLIENT + INSET
            }
            Lane::Node(_) => {
                left += column;
                left - column / 2.0
            }
        });
        let xs = xs.collect();
        Columns { xs, width: left }
    }

    /// The distance from a lane to its neighbour in the direction of another lane.
    fn to_neighbour(&self, lane: usize, towards: usize) -> f64 {
        let neighbour = if towards < lane { lane.checked_sub(1) } else { Some(lane + 1) };
        let x = neighbour.and_then(|lane| self.xs.get(lane)).copied();
        x.map_or(NARROWEST, |x| (x - self.xs[lane]).abs())
    }
}

/// The layout of a diagram, with the indices of the layout points that belong to each arrow, mark and line.
struct Plot {
    layout: Layout,
    /// The tail and the head of each arrow. A dropped message has no head.
    arrows: Vec<(usize, Option<usize>)>,
    marks: Vec<usize>,
    bars: Vec<(usize, Option<usize>)>,
    lines: Vec<usize>,
}

impl Plot {
    fn new(diagram: &Diagram) -> Plot {
        let mut points: Vec<Point> = Vec::new();
        let mut add = |at, lane, element| {
            points.push(Point { at, lane, element });
            points.len() - 1
        };
        let marks = diagram.marks.iter().map(|mark| {
            let element = match mark.kind {
                MarkKind::Timer => Element::Timer,
                MarkKind::Durable => Element::Durable,
                MarkKind::Dot => Element::Dot,
                MarkKind::Refused => Element::Note,
                MarkKind::Up
                | MarkKind::Down(_)
                | MarkKind::Report
                | MarkKind::FrequentReport
                | MarkKind::Anomaly => Element::Label,
            };
            add(mark.at, Some(mark.lane), element)
        });
        let marks = marks.collect();
        let bars = diagram.bars.iter().map(|bar| {
            let end = bar.to.map(|to| add(to, Some(bar.lane), Element::OperationEnd));
            (add(bar.from, Some(bar.lane), Element::OperationStart), end)
        });
        let bars = bars.collect();
        let arrows = diagram.arrows.iter().map(|arrow| {
            let head = match arrow.end {
                End::Received(at) | End::Undelivered(at) => Some(add(at, Some(arrow.to), Element::Head)),
                End::Dropped | End::Later => None,
            };
            (add(arrow.at, Some(arrow.from), Element::Tail), head)
        });
        let arrows = arrows.collect();
        let lines = diagram.lines.iter().map(|line| {
            let element = if line.class == "anomaly" { Element::LastLine } else { Element::Line };
            add(line.at, None, element)
        });
        let lines = lines.collect();
        Plot { layout: layout(&points, diagram.lanes.len()), arrows, marks, bars, lines }
    }

    /// How far the label of an arrow must stay away from a lane, so that it clears the labels on the lane
    /// just above.
    fn clearance(&self, diagram: &Diagram, lane: usize, y: f64) -> f64 {
        let is_above = |(mark, point): &(&Mark, &usize)| {
            let distance = y - self.y(**point);
            mark.lane == lane && is_label(mark.kind) && (0.0..34.0).contains(&distance)
        };
        let marks = diagram.marks.iter().zip(&self.marks).filter(is_above);
        marks.map(|(mark, _)| width(mark) / 2.0 + 4.0).fold(10.0, f64::max)
    }

    fn y(&self, point: usize) -> f64 {
        self.layout.ys[point]
    }
}

pub(super) fn draw(diagram: &Diagram) -> Markup {
    let columns = Columns::new(&diagram.lanes);
    let plot = Plot::new(diagram);
    let (width, height) = (columns.width, plot.layout.height);
    // The last label between each pair of lanes. Repeated labels are omitted.
    let mut last: BTreeMap<(usize, usize), String> = BTreeMap::new();
    html! {
        div.diagram tabindex="0" role="group" aria-label="Space-time diagram; scrolls" {
            div.lanes style=(format!("width:{width:.0}px")) aria-hidden="true" {
                span.clock { "time" }
                @for ((lane, role), x) in diagram.lanes.iter().zip(&diagram.roles).zip(&columns.xs) {
                    span class=(if matches!(lane, Lane::Client(_)) { "client" } else { "node" })
                        style=(format!("left:{x:.0}px")) { (lane) @if let Some(role) = role { " " small { (role) } } }
                }
            }
            svg.spacetime xmlns="http://www.w3.org/2000/svg" width=(px(width)) height=(px(height))
                viewBox={ "0 0 " (px(width)) " " (px(height)) } role="img"
                aria-label={ "Space-time diagram of " (diagram.lanes.len()) " lanes and " (diagram.arrows.len()) " messages" } {
                defs {
                    @for head in ["message", "request"] {
                        marker id={ "st-" (head) } class=(head) viewBox="0 0 8 8" refX="7.5" refY="4" markerWidth="6.5"
                            markerHeight="6.5" orient="auto" { path d="M0 0.6L8 4L0 7.4z" {} }
                    }
                    pattern #st-gone width="6" height="6" patternUnits="userSpaceOnUse" patternTransform="rotate(45)" {
                        rect.ground width="6" height="6" {}
                        line y2="6" {}
                    }
                }
                (background(diagram, &plot, &columns))
                @for (one, ends) in diagram.arrows.iter().zip(&plot.arrows) {
                    (arrow(one, *ends, diagram, &plot, &columns, &mut last))
                }
                @for (bar, ends) in diagram.bars.iter().zip(&plot.bars) { (operation(bar, *ends, &plot, &columns)) }
                @for (one, point) in diagram.marks.iter().zip(&plot.marks) {
                    (mark(one, columns.xs[one.lane], plot.y(*point)))
                }
            }
        }
    }
}

/// Lanes, times and faults.
fn background(diagram: &Diagram, plot: &Plot, columns: &Columns) -> Markup {
    let (width, bottom) = (columns.width, plot.layout.height);
    let line = |number: Option<usize>| number.map(|number| plot.y(plot.lines[number]));
    // Text begins to the right of the first client's operations.
    let left = MARGIN + INSET + 12.0;
    html! {
        @for (number, band) in diagram.bands.iter().enumerate() {
            @let (top, end) = (line(band.from).unwrap_or(0.0), line(band.to).unwrap_or(bottom));
            g.fault.(band.class) {
                title { (band.text) }
                rect.shade x="0" y=(px(top)) width=(px(width)) height=(px(end - top)) {}
                rect.strip x=(px(MARGIN - 12.0 - 7.0 * (number % 3) as f64)) y=(px(top)) width="5" height=(px(end - top)) {}
            }
        }
        @for x in &columns.xs { line.lane x1=(px(*x)) x2=(px(*x)) y1="0" y2=(px(bottom)) {} }
        @for downtime in &diagram.downtimes {
            @let x = columns.xs[downtime.lane];
            @let top = downtime.from.map_or(0.0, |from| plot.y(plot.marks[from]));
            @let end = downtime.to.map_or(bottom, |to| plot.y(plot.marks[to]));
            rect.downtime.(downtime.class) x=(px(x - 6.0)) y=(px(top)) width="12" height=(px(end - top)) {}
        }
        @for (y, time) in &plot.layout.times {
            text.time x=(px(MARGIN - 34.0)) y=(px(y + 3.5)) { (milliseconds(*time)) }
        }
        @for gap in &plot.layout.gaps {
            rect.quiet x="0" y=(px(gap.y - 5.0)) width=(px(width)) height="10" {}
            text.quiet x=(px(left)) y=(px(gap.y + 3.5)) {
                (describe::span(gap.to.since(gap.from)))
                @match diagram.steady.iter().find(|period| period.from >= gap.from && period.to <= gap.to) {
                    Some(period) => { " without news: " (describe::counted(period.messages, "message", "messages")) }
                    None => { " without events" }
                }
            }
        }
        @for (one, point) in diagram.lines.iter().zip(&plot.lines) {
            @let y = plot.y(*point);
            g.fault.rule.(one.class) id=[one.anchor.as_deref()] {
                line x1=(px(MARGIN - 26.0)) x2=(px(width)) y1=(px(y)) y2=(px(y)) {}
                text x=(px(left)) y=(px(y - 4.5)) { (one.text) }
            }
        }
    }
}

/// A message as an arrow, with its label near the head.
fn arrow(
    arrow: &Arrow,
    (tail, head): (usize, Option<usize>),
    diagram: &Diagram,
    plot: &Plot,
    columns: &Columns,
    last: &mut BTreeMap<(usize, usize), String>,
) -> Markup {
    let (x1, y1) = (columns.xs[arrow.from], plot.y(tail));
    let is_to_right = arrow.to > arrow.from;
    let way = columns.xs[arrow.to] - x1;
    let (x2, y2) = match head {
        Some(head) => (columns.xs[arrow.to] - if is_to_right { 2.0 } else { -2.0 }, plot.y(head)),
        // A dropped message ends before it reaches the receiver's lane.
        None if arrow.end == End::Dropped => {
            (x1 + way - way.signum() * columns.to_neighbour(arrow.to, arrow.from) * 0.34, y1 + 11.0)
        }
        None => (x1 + way.signum() * 34.0, y1 + 5.0),
    };
    let is_later = arrow.end == End::Later;
    let is_gone = matches!(arrow.end, End::Dropped | End::Undelivered(_));
    let angle = ((y2 - y1) / (x2 - x1)).atan().to_degrees();
    let away = if head.is_some() { plot.clearance(diagram, arrow.to, y2) } else { 10.0 };
    let room = columns.to_neighbour(arrow.to, arrow.from) * if is_gone { 0.5 } else { 0.7 } - away - 4.0;
    let is_request = arrow.class == "request";
    let mut label = if is_later {
        String::new()
    } else if is_request {
        arrow.text.clone()
    } else {
        labels::label(&arrow.text, (room / LETTER) as usize)
    };
    let before = last.insert((arrow.from, arrow.to), label.clone());
    let is_repeated = arrow.class == "message" && !is_gone && before.is_some_and(|before| before == label);
    if is_repeated {
        label.clear();
    }
    let away = if is_to_right { -away } else { away };
    let marker = if is_request { "request" } else { "message" };
    html! {
        g class={ (arrow.class) @if is_gone { " gone" } @if is_repeated || is_later { " again" } } {
            title { (arrow.tip) }
            line.grip x1=(px(x1)) y1=(px(y1)) x2=(px(x2)) y2=(px(y2)) {}
            line.way x1=(px(x1)) y1=(px(y1)) x2=(px(x2)) y2=(px(y2))
                marker-end=[(!is_gone && !is_later).then(|| format!("url(#st-{marker})"))] {}
            @if is_gone { path.cross d=(format!("M{:.1} {:.1}l8 8m0 -8l-8 8", x2 - 4.0, y2 - 4.0)) {} }
            @if !label.is_empty() {
                text text-anchor=(if is_to_right { "end" } else { "start" }) x=(px(x2 + away)) y=(px(y2 - 3.0))
                    transform=(format!("rotate({angle:.1} {x2:.1} {y2:.1})")) { (label) }
            }
        }
    }
}

/// An operation as a bar on its client's lane, with its action and result above.
fn operation(bar: &Bar, (start, end): (usize, Option<usize>), plot: &Plot, columns: &Columns) -> Markup {
    let (x, top) = (columns.xs[bar.lane], plot.y(start));
    let bottom = end.map_or(plot.layout.height, |end| plot.y(end));
    let label = describe::shortened(&format!("{} → {}", bar.action, bar.result), 26);
    html! {
        g class={ "op " (bar.class) @if bar.is_core { " core" } @if bar.is_impossible { " impossible" } }
            id={ "at-op-" (bar.index) } {
            title { (bar.tip) }
            rect x=(px(x - 6.0)) y=(px(top)) width="12" height=(px((bottom - top).max(5.0))) rx="3" {}
            text x=(px(x - 14.0)) y=(px(top - 6.0)) { (label) }
        }
    }
}

fn is_label(kind: MarkKind) -> bool {
    match kind {
        MarkKind::Timer | MarkKind::Durable | MarkKind::Dot | MarkKind::Refused => false,
        MarkKind::Up
        | MarkKind::Down(_)
        | MarkKind::Report
        | MarkKind::FrequentReport
        | MarkKind::Anomaly => true,
    }
}

fn mark(mark: &Mark, x: f64, y: f64) -> Markup {
    let width = width(mark);
    let label = |class: &str| {
        html! {
            g.pill.(class) { title { (mark.tip) }
                rect x=(px(x - width / 2.0)) y=(px(y - 8.0)) width=(px(width)) height="16" rx="8" {}
                text x=(px(x)) y=(px(y + 3.6)) { (mark.text) }
            }
        }
    };
    match mark.kind {
        MarkKind::Timer => html! {
            g.timer { title { (mark.tip) }
                circle cx=(px(x)) cy=(px(y)) r="5" {}
                path d=(format!("M{x:.1} {:.1}v3.2h2.4", y - 3.2)) {}
            }
        },
        MarkKind::Durable => html! {
            g.durable { title { (mark.tip) }
                rect x=(px(x - 4.0)) y=(px(y - 4.0)) width="8" height="8" rx="1" {}
            }
        },
        MarkKind::Dot => html! { g.dot { title { (mark.tip) } circle cx=(px(x)) cy=(px(y)) r="2.6" {} } },
        MarkKind::Refused => html! {
            g.refused { title { (mark.tip) }
                circle cx=(px(x)) cy=(px(y)) r="4" {}
                path d=(format!("M{:.1} {:.1}l5.6 5.6", x - 2.8, y - 2.8)) {}
                text x=(px(x + 12.0)) y=(px(y + 3.6)) { (mark.text) }
            }
        },
        MarkKind::Up => label("up"),
        MarkKind::Down(_) => label("down"),
        MarkKind::Report => label("report"),
        MarkKind::FrequentReport => label("report frequent"),
        MarkKind::Anomaly => label("anomaly"),
    }
}

/// The width of a label on a lane.
fn width(mark: &Mark) -> f64 {
    mark.text.chars().count() as f64 * LABEL_LETTER + 12.0
}

fn px(length: f64) -> String {
    format!("{length:.1}")
}

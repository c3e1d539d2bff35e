//! The drawing of a cycle: its transactions on a ring, and an arrow from each to the next.
//!
//! The drawing is part of the page and needs no script, so it also prints. Each row of the drawing has one
//! transaction, or one on each side, so that boxes never overlap. A transaction outside the cycle stands
//! beside the ring, if its read shows the order of two writes.

use maud::{Html, html};
use rashomon_core::{History, Value};
use rashomon_results::describe;

use super::card::{Card, is_on, is_read};
use super::cycle::{Class, Cycle, Edge, Member};

/// Maximum number of transactions drawn. In a longer cycle one box stands for the rest.
const DRAWN: usize = 12;

/// Sizes in pixels.
const LINE: f64 = 19.0;
const HEAD: f64 = 46.0;
const LETTER: f64 = 7.3;
const NARROWEST: f64 = 168.0;
const BETWEEN: f64 = 84.0;
const MARGIN: f64 = 12.0;

/// Minimum scale of the drawing. On a narrower screen the drawing scrolls.
const SMALLEST: f64 = 0.68;

/// Maximum line length in a box, in characters.
const WIDTH: usize = 30;

/// Maximum length of a key on an arrow.
const KEY: usize = 14;

#[derive(Clone, Copy, Debug)]
struct Point {
    x: f64,
    y: f64,
}

impl Point {
    fn new(x: f64, y: f64) -> Point {
        Point { x, y }
    }

    fn between(self, other: Point, share: f64) -> Point {
        Point::new(self.x + (other.x - self.x) * share, self.y + (other.y - self.y) * share)
    }

    /// The point at distance `length` in the direction of `other`.
    fn towards(self, other: Point, length: f64) -> Point {
        let (x, y) = (other.x - self.x, other.y - self.y);
        let all = x.hypot(y).max(1e-9);
        Point::new(self.x + x / all * length, self.y + y / all * length)
    }
}

/// The content of a box.
enum Content {
    Transaction {
        title: String,
        card: Option<Card>,
    },
    /// Transactions that are left out, by their first and last number.
    Gap {
        from: usize,
        to: usize,
    },
}

/// A box with its position.
struct Panel {
    content: Content,
    centre: Point,
    width: f64,
    height: f64,
}

/// An arrow and the number of its edge.
struct Arrow<'a> {
    edge: &'a Edge,
    number: usize,
    from: Point,
    bend: Point,
    to: Point,
    /// The centre of its label: on the arrow, or beside a steep arrow.
    label: Point,
}

/// A line from a transaction to the arrow that its read explains.
struct ReadLine {
    from: Point,
    to: Point,
    tip: String,
}

/// The drawing. The arrows link to the sentences of [`Cycle::list`], whose names start with `id`.
pub(crate) fn ring(cycle: &Cycle, history: &History, id: &str) -> Html {
    let mut boxes = boxes(cycle, history);
    let arrows = arrows(cycle, &boxes);
    let lines = read_lines(cycle, history, &mut boxes, &arrows);
    let (low, high) = extent(&boxes, &arrows);
    let (width, height) = (high.x - low.x, high.y - low.y);
    html! {
        div.wide tabindex="0" role="group" aria-label="Drawing of the cycle; scrolls sideways" {
            svg.ring xmlns="http://www.w3.org/2000/svg" width=(px(width)) height=(px(height))
                style=(format!("min-width: {:.0}px", width * SMALLEST))
                viewBox=(format!("{:.1} {:.1} {width:.1} {height:.1}", low.x, low.y)) role="img"
                aria-label={ "A cycle of " (cycle.members.len()) " transactions; the list below explains each arrow" } {
                @for line in &lines {
                    g.read { title { (line.tip) } path d=(format!("M{:.1} {:.1}L{:.1} {:.1}", line.from.x, line.from.y, line.to.x, line.to.y)) {} }
                }
                @for arrow in &arrows { (draw_arrow(arrow, cycle, id)) }
                @for one in &boxes { (draw_box(one, cycle)) }
            }
        }
    }
}

fn px(length: f64) -> String {
    format!("{length:.1}")
}

/// The boxes, in the order of the cycle, clockwise from the top.
fn boxes(cycle: &Cycle, history: &History) -> Vec<Panel> {
    let all = cycle.members.len();
    let drawn = if all > DRAWN { DRAWN - 1 } else { all };
    let member = |number: usize| transaction(&cycle.members[number], Some(number), cycle, history);
    let mut contents: Vec<Content> = (0..drawn).map(member).collect();
    if drawn < all {
        contents.push(Content::Gap { from: drawn, to: all - 1 });
    }
    let sizes: Vec<(f64, f64)> = contents.iter().map(size).collect();
    let centres = centres(&sizes);
    let boxes = contents.into_iter().zip(sizes).zip(centres);
    boxes.map(|((content, (width, height)), centre)| Panel { content, centre, width, height }).collect()
}

/// The box of a transaction, with its number if it belongs to the cycle.
fn transaction(member: &Member, number: Option<usize>, cycle: &Cycle, history: &History) -> Content {
    let on = |edge: &Edge, parts: &[Value]| edge.key.as_ref().is_some_and(|key| is_on(parts, key));
    let explains = |edge: &&Edge| edge.reader.as_ref().is_some_and(|reader| reader.invoke == member.invoke);
    let is_marked = |_: usize, parts: &[Value]| {
        let in_cycle = number.is_some_and(|number| {
            let [incoming, outgoing] = cycle.edges_of(number);
            on(incoming, parts) && is_read(parts) == (incoming.class == Class::Wr)
                || on(outgoing, parts) && is_read(parts) == (outgoing.class == Class::Rw)
        });
        in_cycle || is_read(parts) && cycle.edges.iter().filter(explains).any(|edge| on(edge, parts))
    };
    Content::Transaction {
        title: format!("{} · process {}", member.name, member.process),
        card: Card::find(history, member.invoke, WIDTH, is_marked),
    }
}

/// Adds a box beside the ring for each transaction that is outside the cycle and explains the order of two
/// writes. Returns the lines from all such transactions to the arrows.
fn read_lines(
    cycle: &Cycle,
    history: &History,
    boxes: &mut Vec<Panel>,
    arrows: &[Arrow<'_>],
) -> Vec<ReadLine> {
    let (low, high) = extent(boxes, arrows);
    let middle = f64::midpoint(low.x, high.x);
    let drawn = boxes.len().min(cycle.members.len());
    let mut known: Vec<(u64, usize)> = cycle
        .members
        .iter()
        .take(drawn)
        .enumerate()
        .map(|(number, member)| (member.invoke, number))
        .collect();
    // The lowest points that are taken on the left and on the right side.
    let mut bottoms = [f64::NEG_INFINITY; 2];
    let mut lines = Vec::new();
    for arrow in arrows {
        let Some(reader) = &arrow.edge.reader else { continue };
        let label = arrow.label;
        let known_box = known.iter().find(|(invoke, _)| *invoke == reader.invoke).map(|(_, number)| *number);
        let number = known_box.unwrap_or_else(|| {
            let content = transaction(reader, None, cycle, history);
            let (width, height) = size(&content);
            let side = usize::from(label.x >= middle);
            let x = if side == 1 { high.x + 46.0 + width / 2.0 } else { low.x - 46.0 - width / 2.0 };
            let y = label.y.max(bottoms[side] + 20.0 + height / 2.0);
            bottoms[side] = y + height / 2.0;
            boxes.push(Panel { content, centre: Point::new(x, y), width, height });
            known.push((reader.invoke, boxes.len() - 1));
            boxes.len() - 1
        });
        let from = border(&boxes[number], label, 0.0);
        let tip = format!("the read of {} shows the order of the two writes", reader.name);
        lines.push(ReadLine { from, to: label, tip });
    }
    lines
}

fn size(content: &Content) -> (f64, f64) {
    match content {
        Content::Gap { .. } => (NARROWEST, HEAD + LINE),
        Content::Transaction { title, card } => {
            let lines = card.iter().flat_map(|card| &card.lines).map(|line| line.text.chars().count());
            let events = card.as_ref().map_or(0, |card| card.events.chars().count());
            let letters = lines.chain([title.chars().count() + 2, events]).max().unwrap_or_default();
            let count = card.as_ref().map_or(1, |card| card.lines.len() + usize::from(card.left_out > 0));
            (NARROWEST.max(letters as f64 * LETTER + 26.0), HEAD + LINE * count as f64 + 6.0)
        }
    }
}

/// The centres of boxes of these sizes on a ring.
///
/// Two boxes stand side by side. Otherwise one is at the top, pairs follow to the right and left of an
/// ellipse, and the last box of an even number is at the bottom.
fn centres(sizes: &[(f64, f64)]) -> Vec<Point> {
    let count = sizes.len();
    let widest = sizes.iter().map(|size| size.0).fold(0.0, f64::max);
    if count == 2 {
        let x = widest / 2.0 + 54.0;
        return vec![Point::new(-x, 0.0), Point::new(x, 0.0)];
    }
    let pairs = (count - 1) / 2;
    let has_bottom = count.is_multiple_of(2);
    let rows = 1 + pairs + usize::from(has_bottom);
    // The boxes of a row: first the one on the right, which is earlier in the cycle.
    let row = |row: usize| {
        let left = (count - row) % count;
        if row == 0 || left == row { vec![row] } else { vec![row, left] }
    };
    let radius = widest * 0.56 + 96.0;
    let length = (rows - 1) as f64 + if has_bottom { 0.0 } else { 0.5 };
    let mut centres = vec![Point::new(0.0, 0.0); count];
    let mut y = 0.0;
    for number in 0..rows {
        let members = row(number);
        let tall = members.iter().map(|member| sizes[*member].1).fold(0.0, f64::max);
        let share = number as f64 / length;
        let out = radius * (1.0 - (1.0 - 2.0 * share).powi(2)).max(0.0).sqrt();
        for (side, member) in members.iter().enumerate() {
            let x = match (members.len(), side) {
                (1, _) => 0.0,
                (_, 0) => out.max(widest / 2.0 + 20.0),
                _ => -out.max(widest / 2.0 + 20.0),
            };
            centres[*member] = Point::new(x, y + tall / 2.0);
        }
        y += tall + BETWEEN;
    }
    centres
}

fn arrows<'a>(cycle: &'a Cycle, boxes: &[Panel]) -> Vec<Arrow<'a>> {
    let count = boxes.len();
    let sum = boxes
        .iter()
        .fold(Point::new(0.0, 0.0), |sum, one| Point::new(sum.x + one.centre.x, sum.y + one.centre.y));
    let middle = Point::new(sum.x / count as f64, sum.y / count as f64);
    let arrow = |number: usize| {
        let (one, two) = (&boxes[number], &boxes[(number + 1) % count]);
        let half = one.centre.between(two.centre, 0.5);
        let apart = (one.centre.x - two.centre.x).hypot(one.centre.y - two.centre.y);
        let bend = if count == 2 {
            // One arrow above, the other below.
            let side = if number == 0 { -1.0 } else { 1.0 };
            Point::new(half.x, side * (one.height.max(two.height) / 2.0 + 74.0))
        } else {
            half.towards(middle, -(apart * 0.16).clamp(18.0, 46.0))
        };
        // If transactions are left out, the last edge still closes the cycle.
        let number = if number + 1 == count { cycle.edges.len() - 1 } else { number };
        let edge = &cycle.edges[number];
        let (from, to) = (border(one, bend, 2.0), border(two, bend, 4.0));
        let on = from.between(bend, 0.5).between(bend.between(to, 0.5), 0.5);
        let steep = ((from.y - to.y) / (from.x - to.x).hypot(from.y - to.y).max(1e-9)).powi(2);
        let out = if half.x < middle.x { -steep } else { steep };
        let label = Point::new(on.x + out * (reach(edge) + 5.0), on.y);
        Arrow { edge, number, from, bend, to, label }
    };
    (0..count).map(arrow).collect()
}

/// The point at which the line from a box's centre to another point is `beyond` the border of the box.
fn border(one: &Panel, to: Point, beyond: f64) -> Point {
    let (x, y) = (to.x - one.centre.x, to.y - one.centre.y);
    let share = |half: f64, way: f64| if way.abs() < 1e-9 { f64::INFINITY } else { half / way.abs() };
    let share = share(one.width / 2.0 + beyond, x).min(share(one.height / 2.0 + beyond, y)).min(1.0);
    Point::new(one.centre.x + x * share, one.centre.y + y * share)
}

/// Half the width of an edge's label.
fn reach(edge: &Edge) -> f64 {
    edge.label(KEY).chars().count() as f64 * LETTER / 2.0 + 9.0
}

/// The upper left and the lower right corner of the drawing.
fn extent(boxes: &[Panel], arrows: &[Arrow<'_>]) -> (Point, Point) {
    let of_box = |one: &Panel| (one.centre, one.width / 2.0, one.height / 2.0);
    let of_label = |arrow: &Arrow<'_>| (arrow.label, reach(arrow.edge), 12.0);
    let all = boxes.iter().map(of_box).chain(arrows.iter().map(of_label));
    let start = (Point::new(f64::INFINITY, f64::INFINITY), Point::new(f64::NEG_INFINITY, f64::NEG_INFINITY));
    let (low, high) = all.fold(start, |(low, high), (centre, wide, tall)| {
        (
            Point::new(low.x.min(centre.x - wide), low.y.min(centre.y - tall)),
            Point::new(high.x.max(centre.x + wide), high.y.max(centre.y + tall)),
        )
    });
    (Point::new(low.x - MARGIN, low.y - MARGIN), Point::new(high.x + MARGIN, high.y + MARGIN))
}

fn draw_arrow(arrow: &Arrow<'_>, cycle: &Cycle, id: &str) -> Html {
    let Arrow { edge, number, from, bend, to, label } = arrow;
    let reach = reach(edge);
    // The head is a path, since markers do not take the colour of their line in every browser.
    let (neck, side) = (to.towards(*bend, 11.0), 4.6);
    let across = Point::new(-(to.y - neck.y) / 11.0 * side, (to.x - neck.x) / 11.0 * side);
    html! {
        a.edge.(edge.class.name()) href=(format!("#{id}-{number}")) {
            title {
                (cycle.members[*number].name) " comes before " (cycle.after(*number).name) ": "
                (describe::clean(&edge.because, 300))
            }
            path.way d=(format!("M{:.1} {:.1}Q{:.1} {:.1} {:.1} {:.1}", from.x, from.y, bend.x, bend.y, neck.x, neck.y)) {}
            path.point d=(format!("M{:.1} {:.1}L{:.1} {:.1}L{:.1} {:.1}Z", to.x, to.y, neck.x + across.x, neck.y + across.y,
                neck.x - across.x, neck.y - across.y)) {}
            rect.ground x=(px(label.x - reach)) y=(px(label.y - 11.0)) width=(px(reach * 2.0)) height="22" rx="11" {}
            text.name x=(px(label.x)) y=(px(label.y + 4.5)) { (edge.label(KEY)) }
        }
    }
}

fn draw_box(one: &Panel, cycle: &Cycle) -> Html {
    let (left, top) = (one.centre.x - one.width / 2.0, one.centre.y - one.height / 2.0);
    let body = |class: &str| {
        html! {
            rect.body.(class) x=(px(left)) y=(px(top)) width=(px(one.width)) height=(px(one.height)) rx="8" {}
        }
    };
    match &one.content {
        Content::Gap { from, to } => html! {
            g.gap {
                (body("gap"))
                text.title x=(px(one.centre.x)) y=(px(one.centre.y - 4.0)) { (to - from + 1) " more transactions" }
                text.events x=(px(one.centre.x)) y=(px(one.centre.y + 16.0)) {
                    (cycle.members[*from].name) " to " (cycle.members[*to].name) ", listed below"
                }
            }
        },
        Content::Transaction { title, card } => html! {
            g.transaction {
                (body(card.as_ref().map_or("info", |card| card.outcome)))
                text.title x=(px(left + 12.0)) y=(px(top + 20.0)) { (title) }
                @match card {
                    None => { text.events x=(px(left + 12.0)) y=(px(top + 37.0)) { "not in the history that was read" } },
                    Some(card) => {
                        text.events x=(px(left + 12.0)) y=(px(top + 37.0)) { (card.events) }
                        @for (number, line) in card.lines.iter().enumerate() {
                            @let y = top + HEAD + LINE * (number as f64 + 0.5);
                            @if line.marked {
                                rect.hit x=(px(left + 6.0)) y=(px(y - LINE / 2.0 + 1.0)) width=(px(one.width - 12.0))
                                    height=(px(LINE - 2.0)) rx="4" {}
                            }
                            text.line.marked[line.marked] x=(px(left + 12.0)) y=(px(y + 4.5)) { (line.text) }
                        }
                        @if card.left_out > 0 {
                            text.events x=(px(left + 12.0)) y=(px(top + HEAD + LINE * (card.lines.len() as f64 + 0.5) + 4.0)) {
                                "and " (card.left_out) " more"
                            }
                        }
                    }
                }
            }
        },
    }
}

#[cfg(test)]
mod tests {
    use super::centres;

    #[test]
    fn boxes_stand_in_a_ring_and_never_overlap() {
        for count in 2..=12_u32 {
            let sizes: Vec<(f64, f64)> = (0..count)
                .map(|number| (180.0 + f64::from(number % 3) * 40.0, 60.0 + f64::from(number % 4) * 30.0))
                .collect();
            let centres = centres(&sizes);
            for one in 0..centres.len() {
                for two in 0..one {
                    let apart_x =
                        (centres[one].x - centres[two].x).abs() - f64::midpoint(sizes[one].0, sizes[two].0);
                    let apart_y =
                        (centres[one].y - centres[two].y).abs() - f64::midpoint(sizes[one].1, sizes[two].1);
                    assert!(apart_x >= 0.0 || apart_y >= 0.0, "{count}: {one} and {two}");
                }
            }
            // Clockwise: the right side goes down, the left side up.
            let half = count.div_ceil(2) as usize;
            assert!((1..half).all(|number| centres[number].x > 0.0), "{count}");
            assert!(
                count == 2 || (1..half).all(|number| centres[number].y > centres[number - 1].y),
                "{count}"
            );
        }
    }
}

//! The vertical position of each event: in order of time but not to scale, and without overlapping labels.

use rashomon_core::Time;

/// The element drawn at a point. Simultaneous elements are drawn in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Element {
    /// A line across all lanes.
    Line,
    /// The head of an arrow, with its label above.
    Head,
    Timer,
    Durable,
    Dot,
    /// A label on the lane.
    Label,
    /// A mark with its text beside the lane.
    Note,
    OperationEnd,
    /// The start of an operation, with its label above.
    OperationStart,
    /// The tail of an arrow.
    Tail,
    /// A line across all lanes, after everything else of the same time.
    LastLine,
}

impl Element {
    /// The space that the element needs above and below on its lane.
    fn extent(self) -> (f64, f64) {
        match self {
            Element::Line | Element::LastLine => (17.0, 9.0),
            Element::Head => (12.0, 2.0),
            Element::Timer | Element::Durable => (6.0, 5.0),
            Element::Dot => (3.5, 3.5),
            Element::Label => (9.0, 9.0),
            Element::Note => (7.0, 8.0),
            Element::OperationEnd => (4.0, 5.0),
            Element::OperationStart => (19.0, 3.0),
            Element::Tail => (3.0, 3.0),
        }
    }
}

/// A point in time on one lane, or on all lanes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) at: Time,
    pub(super) lane: Option<usize>,
    pub(super) element: Element,
}

/// A long time without anything to draw.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Gap {
    pub(super) y: f64,
    pub(super) from: Time,
    pub(super) to: Time,
}

/// The vertical positions of everything.
#[derive(Debug)]
pub(super) struct Layout {
    /// The position of each point, in the order in which the points were given.
    pub(super) ys: Vec<f64>,
    pub(super) gaps: Vec<Gap>,
    /// The times that the margin shows.
    pub(super) times: Vec<(f64, Time)>,
    pub(super) height: f64,
}

/// Minimum idle time that is drawn as a gap, in nanoseconds.
const LONG: u64 = 30_000_000;

/// The height of a stretch of time. It grows with the logarithm of its length.
fn height(nanoseconds: u64) -> f64 {
    if nanoseconds == 0 {
        0.0
    } else if nanoseconds >= LONG {
        34.0
    } else {
        1.0 + 3.6 * (1.0 + nanoseconds as f64 / 40_000.0).log10()
    }
}

/// Lays out `points`. `lanes` is the number of lanes.
pub(super) fn layout(points: &[Point], lanes: usize) -> Layout {
    let mut order: Vec<usize> = (0..points.len()).collect();
    order.sort_by_key(|number| (points[*number].at, points[*number].element));
    let mut last: Vec<Option<(f64, Element, Time)>> = vec![None; lanes];
    let mut layout = Layout { ys: vec![0.0; points.len()], gaps: Vec::new(), times: Vec::new(), height: 0.0 };
    let (mut now, mut y) = (order.first().map_or(Time::ZERO, |number| points[*number].at), 8.0);
    let mut last_time = f64::NEG_INFINITY;
    for number in order {
        let point = points[number];
        let passed = point.at.0 - now.0;
        if passed >= LONG {
            layout.gaps.push(Gap { y: y + 20.0, from: now, to: point.at });
        }
        y += height(passed);
        now = point.at;
        let highest = match point.lane {
            Some(lane) => last[lane].map(|before| below(before, point)),
            None => last.iter().flatten().map(|before| below(*before, point)).reduce(f64::max),
        };
        y = y.max(highest.unwrap_or(point.element.extent().0 + 4.0));
        layout.ys[number] = y;
        match point.lane {
            Some(lane) => last[lane] = Some((y, point.element, point.at)),
            None => last.fill(Some((y, point.element, point.at))),
        }
        if y - last_time >= 24.0 {
            layout.times.push((y, point.at));
            last_time = y;
        }
    }
    layout.height = y + 26.0;
    layout
}

/// The highest position at which a point clears the previous point on its lane.
fn below((y, element, at): (f64, Element, Time), point: Point) -> f64 {
    let is_joined = match (element, point.element) {
        // A message leaves from the timer, operation or record that caused it.
        (
            Element::Timer
            | Element::Label
            | Element::OperationStart
            | Element::Durable
            | Element::Dot
            | Element::Tail,
            Element::Tail,
        )
        | (Element::Dot | Element::Head | Element::Durable | Element::Timer, Element::Dot) => true,
        _ => false,
    };
    if is_joined && at == point.at { y } else { y + element.extent().1 + point.element.extent().0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn point(at: u64, lane: usize, element: Element) -> Point {
        Point { at: Time(at), lane: Some(lane), element }
    }

    #[test]
    fn positions_follow_time_and_labels_of_a_lane_do_not_overlap() {
        let points: Vec<Point> = (0..200)
            .map(|number: u64| point(number * 7919 % 500 * 1000, (number % 3) as usize, Element::Label))
            .collect();
        let layout = layout(&points, 3);
        for (a, one) in points.iter().zip(&layout.ys) {
            for (b, other) in points.iter().zip(&layout.ys) {
                assert!(a.at >= b.at || one <= other, "{a:?} at {one} is below {b:?} at {other}");
                let is_same_lane = a.lane == b.lane && std::ptr::from_ref(a) != std::ptr::from_ref(b);
                assert!(!is_same_lane || (one - other).abs() >= 17.9);
            }
        }
    }

    #[test]
    fn messages_leave_from_the_timer_that_caused_them() {
        let points = [point(5, 0, Element::Timer), point(5, 0, Element::Tail), point(5, 0, Element::Tail)];
        let ys = layout(&points, 1).ys;
        assert!((ys[0] - ys[1]).abs() < 1e-9 && (ys[1] - ys[2]).abs() < 1e-9);
    }

    #[test]
    fn a_long_time_without_events_is_a_gap() {
        let points = [point(0, 0, Element::Dot), point(900_000_000, 0, Element::Dot)];
        let layout = layout(&points, 1);
        assert_eq!(layout.gaps.len(), 1);
        assert_eq!((layout.gaps[0].from, layout.gaps[0].to), (Time(0), Time(900_000_000)));
        assert!(layout.ys[1] - layout.ys[0] < 60.0);
    }
}

//! Axes, and the frame of a plot.

use maud::{Html, html};

/// Margins around a plot for its labels, in pixels.
const LEFT: f64 = 58.0;
const RIGHT: f64 = 14.0;
const TOP: f64 = 8.0;
const BOTTOM: f64 = 22.0;
/// The height of each further line of labels below a plot.
const LABEL_LINE: f64 = 14.0;

#[derive(Clone)]
pub(super) struct Axis {
    from: f64,
    to: f64,
    is_logarithmic: bool,
    ticks: Vec<(f64, String)>,
    /// On how many lines the labels take turns, so that long ones do not overlap.
    lines: usize,
    /// What the axis shows, with its unit.
    title: String,
}

impl Axis {
    /// An axis with at most `steps` intervals between round numbers.
    pub(super) fn linear(from: f64, to: f64, steps: f64, label: impl Fn(f64) -> String) -> Axis {
        let to = if to > from { to } else { from + 1.0 };
        let least = (to - from) / steps;
        let power = 10_f64.powf(least.log10().floor());
        let step = power * [1.0, 2.0, 5.0].into_iter().find(|times| times * power >= least).unwrap_or(10.0);
        let numbers = (from / step).ceil() as i64..=(to / step).floor() as i64;
        let ticks =
            numbers.map(|number| (number as f64 * step * 1e6).round() / 1e6).map(|tick| (tick, label(tick)));
        Axis { from, to, is_logarithmic: false, ticks: ticks.collect(), lines: 1, title: String::new() }
    }

    /// An axis from 1 to the next power of ten.
    pub(super) fn logarithmic(highest: f64, label: impl Fn(f64) -> String) -> Axis {
        let to = highest.max(10.0).log10().ceil();
        let ticks = (0..=to as i32).map(|power| 10_f64.powi(power)).map(|tick| (tick, label(tick)));
        Axis { from: 0.0, to, is_logarithmic: true, ticks: ticks.collect(), lines: 1, title: String::new() }
    }

    /// An axis with these names at 0, 1, 2 and so on. Each has room for this many `letters`.
    pub(super) fn named(names: impl Iterator<Item = String>, letters: usize) -> Axis {
        let ticks: Vec<_> = names.enumerate().map(|(position, name)| (position as f64, name)).collect();
        let longest = ticks.iter().map(|(_, name)| name.chars().count()).max().unwrap_or(0);
        let lines = longest.div_ceil(letters.max(1)).min(ticks.len()).max(1);
        Axis {
            from: -0.5,
            to: ticks.len() as f64 - 0.5,
            is_logarithmic: false,
            ticks,
            lines,
            title: String::new(),
        }
    }

    pub(super) fn titled(self, title: impl Into<String>) -> Axis {
        Axis { title: title.into(), ..self }
    }

    fn share(&self, value: f64) -> f64 {
        let value = if self.is_logarithmic { value.log10() } else { value };
        ((value - self.from) / (self.to - self.from)).clamp(0.0, 1.0)
    }
}

/// A plot. Values beyond an axis are drawn at its end.
pub(super) struct Chart {
    pub(super) width: f64,
    pub(super) height: f64,
    pub(super) x: Axis,
    pub(super) y: Axis,
}

impl Chart {
    /// The part of this width that is left beside the labels.
    pub(super) fn inner_width(width: f64) -> f64 {
        width - LEFT - RIGHT
    }

    /// The height with all lines of labels, and the title below them.
    pub(super) fn full_height(&self) -> f64 {
        self.height + LABEL_LINE * self.x.lines as f64
    }

    pub(super) fn x(&self, value: f64) -> f64 {
        rounded(LEFT + self.x.share(value) * Chart::inner_width(self.width))
    }

    pub(super) fn y(&self, value: f64) -> f64 {
        rounded(TOP + (1.0 - self.y.share(value)) * (self.height - TOP - BOTTOM))
    }

    /// A line through points, which has a gap where a value is missing.
    pub(super) fn line(&self, class: &str, points: impl IntoIterator<Item = (f64, Option<f64>)>) -> Html {
        let mut is_joined = false;
        let steps = points.into_iter().filter_map(|(x, y)| {
            let joins = std::mem::replace(&mut is_joined, y.is_some());
            let (x, y) = (self.x(x), self.y(y?));
            Some(if joins { format!("L{x} {y}") } else { format!("M{x} {y}h0") })
        });
        html! { path class=(class) d=(steps.collect::<String>()) {} }
    }

    /// Draws a rectangle between two values of the horizontal axis, over the whole height of the plot.
    pub(super) fn band(&self, class: &str, (from, to): (f64, f64), tip: Option<String>) -> Html {
        let width = rounded(self.x(to) - self.x(from)).max(0.5);
        html! { rect class=(class) x=(self.x(from)) y=(TOP) width=(width) height=(self.height - TOP - BOTTOM) data-tip=[tip] {} }
    }

    /// Draws a bar from zero to `value`. Its `width` is in the unit of the horizontal axis.
    pub(super) fn bar(&self, x: f64, width: f64, value: f64) -> Html {
        let (left, top) = (self.x(x - width / 2.0), self.y(value));
        let (width, height) = (rounded(self.x(x + width / 2.0) - left), rounded(self.y(0.0) - top));
        html! { rect.column x=(left) y=(top) width=(width) height=(height) {} }
    }

    pub(super) fn axes(&self) -> Html {
        let floor = self.height - BOTTOM;
        html! {
            @for (tick, label) in &self.y.ticks {
                path.grid d={ "M" (LEFT) " " (self.y(*tick)) "H" (self.width - RIGHT) } {}
                text x=(LEFT - 6.0) y=(self.y(*tick)) dy="4" text-anchor="end" { (label) }
            }
            @for (number, (tick, label)) in self.x.ticks.iter().enumerate() {
                @let below = 16.0 + LABEL_LINE * (number % self.x.lines) as f64;
                path.grid d={ "M" (self.x(*tick)) " " (floor) "v5" } {}
                text x=(self.x(*tick)) y=(floor + below) text-anchor="middle" { (label) }
            }
            text x=(LEFT + Chart::inner_width(self.width) / 2.0) y=(self.full_height() - 4.0) text-anchor="middle" {
                (self.x.title)
            }
            text transform={ "translate(12 " (TOP.midpoint(floor)) ") rotate(-90)" } text-anchor="middle" {
                (self.y.title)
            }
        }
    }

    pub(super) fn draw(&self, label: &str, content: &Html) -> Html {
        html! {
            svg viewBox={ "0 0 " (self.width) " " (self.full_height()) } role="img" aria-label=(label) { (self.axes()) (content) }
        }
    }
}

fn rounded(pixels: f64) -> f64 {
    (pixels * 10.0).round() / 10.0
}

//! The plot of one row of a comparison, against the varied value or else against the system.

use maud::{Html, html};
use rashomon_results::comparison::rows::{Median, Row};
use rashomon_results::comparison::{Comparison, Condition, grouped};
use rashomon_results::describe;
use rashomon_results::terminal::wrap;

use super::chart::{Axis, Chart};
use super::plots::{axis_of, colour};

/// Maximum number of runs with the same configuration that are drawn as dots.
const MAX_DOTS: usize = 100;
/// The number of letters that fit into a line of the title of a file.
const MAX_TITLE: usize = 70;
/// The height of a line of text, and the approximate width of a letter, in pixels.
const LINE: f64 = 18.0;
const LETTER: f64 = 7.0;

/// The plot as a part of the page.
pub(super) fn inline(comparison: &Comparison, row: &Row<'_>) -> Html {
    let (chart, content) = plot(comparison, row, 360.0, 170.0);
    html! {
        div.chart.(row.quantity.key) {
            h4 { (title(comparison, row)) " " a href=(row.plot) { "SVG" } }
            (chart.draw(&row.quantity.name, &content))
        }
    }
}

/// The plot as an SVG file, with its own title, legend and styles.
pub(crate) fn standalone(comparison: &Comparison, row: &Row<'_>) -> String {
    let (chart, content) = plot(comparison, row, 560.0, 230.0);
    let title = format!("{}: {}", row.heading(), title(comparison, row));
    // Without a varied value, the axis names the systems.
    let mut systems = grouped(&comparison.runs, |condition| &condition.system);
    systems.retain(|_| comparison.varied.is_some());
    let mut legend: Vec<(String, String)> =
        systems.iter().map(|(system, _)| (colour(comparison, system), format!("● {system}"))).collect();
    if row.cells.iter().any(|cell| cell.starved) {
        legend.push((String::new(), "* measured on a busy machine".to_owned()));
    }
    let title_lines = wrap(&title, MAX_TITLE);
    let top = LINE * (title_lines.len() + 1) as f64;
    let below = |line: usize| top + chart.full_height() + LINE * (line + 1) as f64;
    let height = below(legend.len()) - LINE / 2.0;
    let file = html! {
        svg xmlns="http://www.w3.org/2000/svg" width=(chart.width) height=(height)
            viewBox={ "0 0 " (chart.width) " " (height) } role="img" {
            title { (title) }
            style { (Html::from_already_escaped_const(include_str!("plot.css"))) }
            rect.ground width="100%" height="100%" rx="6" {}
            @for (line, text) in title_lines.iter().enumerate() {
                text.title x="12" y=(22.0 + LINE * line as f64) { (text) }
            }
            g transform={ "translate(0 " (top) ")" } { (chart.axes()) (content) }
            @for (line, (class, text)) in legend.iter().enumerate() {
                text class=(class) x="58" y=(below(line)) { (text) }
            }
        }
    };
    file.into_string() + "\n"
}

fn title(comparison: &Comparison, row: &Row<'_>) -> String {
    let varied = comparison.varied.as_ref().map(|varied| format!(" by {varied}"));
    format!("{}{}", row.quantity.name, varied.unwrap_or_default())
}

/// The label of a condition on the horizontal axis.
fn place(condition: &Condition) -> &str {
    condition.value.as_deref().unwrap_or(&condition.system)
}

/// Plots runs, medians and intervals. Lines join the medians if the varied values are numbers. Otherwise the
/// medians are bars.
fn plot(comparison: &Comparison, row: &Row<'_>, width: f64, height: f64) -> (Chart, Html) {
    let runs = row.cells.iter().flat_map(|cell| &cell.complete);
    let highest = runs.filter_map(|run| Some(run.readings.get(&row.quantity.key)?.value)).fold(0.0, f64::max);
    let places = grouped(&comparison.runs, place);
    let letters = (Chart::inner_width(width) / LETTER) as usize / places.len();
    let x = Axis::named(places.iter().map(|(name, _)| describe::clean(name, MAX_TITLE)), letters);
    let x = x.titled(comparison.varied.as_deref().unwrap_or("system"));
    let chart = Chart { width, height, x, y: axis_of(&row.quantity, highest * 1.2, 5.0) };
    let has_lines = comparison.varied.is_some()
        && places
            .iter()
            .all(|(name, _)| name.starts_with(|first: char| first.is_ascii_digit()) && !name.contains('/'));
    let systems = grouped(&comparison.runs, |condition| condition.system.as_str());
    let side_by_side = if comparison.varied.is_some() { systems.len() } else { 1 };
    let slot = 0.7 / side_by_side as f64;
    let spacing = if side_by_side == 1 { 1.0 } else { slot };
    let has_texts =
        row.cells.iter().all(|cell| (cell.marked_text().chars().count() as f64) < letters as f64 * spacing);
    let content = html! {
        @for (number, (system, _)) in systems.iter().enumerate() {
            @let shift = slot * ((number % side_by_side) as f64 + 0.5) - 0.35;
            @let cell_at = |name: &str| {
                row.cells.iter().find(|cell| cell.system == *system && cell.value.unwrap_or(cell.system) == name)
            };
            @let points = places.iter().zip(0..).map(|((name, _), x)| (f64::from(x) + shift, cell_at(name)));
            g class=(colour(comparison, system)) {
                @if has_lines {
                    (chart.line("main", points.clone().map(|(x, cell)| (x, cell.map(|cell| cell.estimate.median.value)))))
                }
                @for (x, cell) in points.filter_map(|(x, cell)| Some((x, cell?))) {
                    @if !has_lines { (chart.bar(x, slot * 0.9, cell.estimate.median.value)) }
                    (marks(comparison, row, &chart, x, cell))
                    @if has_texts {
                        @let readings = cell.complete.iter().filter_map(|run| run.readings.get(&row.quantity.key));
                        @let top = readings.map(|reading| reading.value).fold(0.0, f64::max);
                        text x=(chart.x(x)) y=(chart.y(top)) dy="-8" text-anchor="middle" {
                            (cell.marked_text())
                        }
                    }
                }
            }
        }
    };
    (chart, content)
}

/// The runs, the interval and the median of one cell.
fn marks(comparison: &Comparison, row: &Row<'_>, chart: &Chart, x: f64, cell: &Median<'_>) -> Html {
    let subject = comparison.subject(&cell.complete[0].condition);
    let estimate = cell.estimate;
    html! {
        @for (number, run) in cell.complete.iter().take(MAX_DOTS).enumerate() {
            @if let Some(reading) = run.readings.get(&row.quantity.key) {
                circle.reading.bound[reading.lower_bound] r="2.2" cy=(chart.y(reading.value))
                    cx=((chart.x(x) + 8.0 + (number % 5) as f64 * 2.0).round())
                    data-tip={ (subject) ", seed " (run.seed) "\n" (row.quantity.show(*reading)) } {}
            }
        }
        (chart.line("main", [estimate.low, estimate.high].map(|end| (x, Some(end.value)))))
        circle.bound[estimate.median.lower_bound] r="4" cx=(chart.x(x)) cy=(chart.y(estimate.median.value))
            data-tip={ (subject) "\nmedian " (cell.marked_text()) "\n" (cell.interval) } {}
    }
}

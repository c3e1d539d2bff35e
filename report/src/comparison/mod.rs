//! A comparison as one page that works offline: the table, the plots, and every run.

mod chart;
mod distribution;
mod plots;

#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};

use maud::{DOCTYPE, Html, html};
use rashomon_core::{OrderBy, Validity};
use rashomon_results::comparison::rows::{PLOTS, Row};
use rashomon_results::comparison::summary::{Cell, Summary, verdict};
use rashomon_results::comparison::{CHANGE_COLUMNS, Comparison, MeasuredRun, change_cells, grouped};
use rashomon_results::describe;
use rashomon_results::measurement::Metric;
use rashomon_results::store::{StoreError, document};

use crate::run::{POLICY, STYLE};
use distribution::standalone;

/// Maximum number of runs listed.
const MAX_RUNS: usize = 500;

/// Writes `comparison.html` and the plots into this folder, and returns the path of the page.
pub fn write(comparison: &Comparison, out: &Path) -> Result<PathBuf, StoreError> {
    let plots = out.join(PLOTS);
    std::fs::create_dir_all(&plots).map_err(StoreError::io(&plots, "creating"))?;
    for row in comparison.rows() {
        document::write_whole(&out.join(&row.plot), standalone(comparison, &row).as_bytes())?;
    }
    let page = out.join("comparison.html");
    document::write_whole(&page, render(comparison).as_bytes())?;
    Ok(page)
}

fn render(comparison: &Comparison) -> String {
    let title = comparison.title();
    let answer = comparison.answer();
    let complete: Vec<&MeasuredRun> = comparison.runs.iter().filter(|run| run.complete).collect();
    let faults = grouped(complete.iter().copied(), |condition| &condition.fault);
    let (rows, _) = comparison.shown_rows();
    let summary = comparison.summary();
    let (class, heading) = comparison.status();
    let timeline = |number: usize| {
        let (fault, runs) = faults.get(number)?;
        Some(
            html! { section id={ "fault-" (number) } { h2 { (fault) } (plots::over_time(comparison, runs)) } },
        )
    };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { "Comparison of " (title) }
                style { (Html::from_already_escaped_const(STYLE)) (Html::from_already_escaped_const(include_str!("page.css"))) }
            }
            body {
                header.top {
                    div.title { span.brand { "Rashomon" } " " span.run { "comparison" } }
                    nav {
                        a href="#table" { "table" }
                        @for (number, (fault, _)) in faults.iter().enumerate() { a href={ "#fault-" (number) } { (fault) } }
                        a href="#plots" { "plots" }
                        a href="#runs" { "runs" }
                    }
                }
                main {
                    section #summary .verdict.(class) {
                        div.banner {
                            h1 { (heading) }
                            div {
                                @for line in &answer { p.summary { (line) } }
                                p.subject { "Comparison of " (title) ". " (comparison.setup) }
                            }
                        }
                        (changes(comparison))
                        @for (column, search) in comparison.repeats() {
                            p.command {
                                @if let Some(report) = &search.report { a href={ "./" (report) } { "report of " (column) } " " }
                                code { (describe::clean(&search.command, usize::MAX)) }
                            }
                        }
                        @if let Some(caveat) = comparison.caveat() { p.note { (caveat) } }
                    }
                    section #table {
                        (table(&summary))
                        @for remark in comparison.remarks() { p.details { (remark) } }
                        @for footnote in &summary.footnotes { p.details { (footnote) } }
                        p.command { code { (comparison.command) } }
                    }
                    @for number in 0..faults.len() { (timeline(number).unwrap_or_default()) }
                    (distributions(comparison, &rows))
                    (runs(comparison))
                }
                footer { "Made by Rashomon. This page works offline and without other files." }
                div.tip hidden {}
                script { (Html::from_already_escaped_const(include_str!("page.js"))) }
            }
        }
    };
    page.into_string()
}

/// The figures that have changed since the baseline.
fn changes(comparison: &Comparison) -> Html {
    let groups = comparison.clear_changes();
    html! {
        @if !groups.is_empty() {
            div.wide #changes { table.full.medians {
                thead { tr { @for name in CHANGE_COLUMNS { th { (name) } } } }
                tbody { @for (heading, contrasts) in &groups {
                    tr { th colspan=(CHANGE_COLUMNS.len()) { (heading) } }
                    @for contrast in contrasts {
                        @let [name, earlier, now, change] = change_cells(contrast);
                        tr {
                            td { (name) } td { (earlier) } td { (now) }
                            td { span class=[colour(contrast.is_better())] { (change) } }
                        }
                    }
                } }
            } }
        }
    }
}

fn colour(is_better: Option<bool>) -> Option<&'static str> {
    is_better.map(|is_better| if is_better { "better" } else { "worse" })
}

fn table(summary: &Summary<'_>) -> Html {
    html! {
        div.wide {
            table.full.medians {
                thead { tr {
                    th { (summary.title) }
                    @for (name, runs) in &summary.columns {
                        th { (name) br; small { (describe::clean(&runs[0].system_version, 200)) } }
                    }
                } }
                tbody {
                    @let (name, cells) = &summary.correctness;
                    tr { td { (name) } @for each in cells { (cell(each)) } }
                    tr {
                        td { "runs" }
                        @for (valid, text) in summary.columns.iter().map(|(_, runs)| verdict(runs)) {
                            td { span.mark.(valid) { (text) } }
                        }
                    }
                    @if let Some(nodes) = summary.nodes() { tr { td { "nodes" } @for count in nodes { td { (count) } } } }
                    @for (name, rows) in &summary.sections {
                        tr { th colspan=(summary.columns.len() + 1) { (name) } }
                        @for (name, cells) in rows {
                            tr { td { (name) } @for each in cells { (cell(each)) } }
                        }
                    }
                }
            }
        }
    }
}

fn cell(cell: &Cell) -> Html {
    html! { td { span class=[colour(cell.is_better)] { (cell.median) } " " small { (cell.interval) } } }
}

fn distributions(comparison: &Comparison, rows: &[Row<'_>]) -> Html {
    html! {
        section #plots {
            @for rows in rows.chunk_by(|one, next| one.heading() == next.heading()) {
                h2 { (rows[0].heading()) }
                div.plots { @for row in rows { (distribution::inline(comparison, row)) } }
            }
            ul.legend {
                @for (system, _) in grouped(&comparison.runs, |condition| &condition.system) {
                    li class=(plots::colour(comparison, system)) { (system) }
                }
                li.plain { "Large dot and vertical line: median and interval. Small dot: a run. Hollow: a lower bound." }
            }
        }
    }
}

fn runs(comparison: &Comparison) -> Html {
    let metrics = [Metric::Outage, Metric::Recovery, Metric::Errors];
    let mut runs: Vec<&MeasuredRun> = comparison.runs.iter().collect();
    runs.order_by_key(|run| std::cmp::Reverse(run.valid));
    html! {
        section #runs {
            h2 { "runs" }
            p.lead { "All numbers are in " a href="comparison.csv" { "comparison.csv" } " and " a href="comparison.json" { "comparison.json" } "." }
            details open[comparison.valid() != Validity::Valid] {
                summary { (runs.len().min(MAX_RUNS)) " of " (runs.len()) ", with their reports" }
                div.wide { table.full {
                    thead { tr {
                        th { "system" } th { "fault" } th.number { "seed" } th { "verdict" }
                        @for metric in metrics { th.number { (metric.label()) } }
                    } }
                    tbody { @for run in runs.iter().take(MAX_RUNS) { tr {
                        td { (comparison.subject(&run.condition)) } td { (run.condition.fault) } td.number { (run.seed) }
                        td {
                            @if let Some(report) = &run.report { a href={ "./" (report) } { (run.valid) } } @else { (run.valid) }
                            @if !run.complete { ", incomplete" }
                            @if run.starved { ", on a busy machine" }
                        }
                        @for metric in metrics {
                            td.number { @if let Some(reading) = run.measurement.readings.get(&metric) { (metric.show(*reading)) } }
                        }
                    } } }
                } }
            }
        }
    }
}

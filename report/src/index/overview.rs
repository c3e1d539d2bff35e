//! The top of the index page: the verdict on the folder, and the grid of systems and faults.

use maud::{Html, html};
use rashomon_results::describe::{clean, counted, shortened};
use rashomon_results::systems::{Cell, Grid, Row};
use rashomon_results::{Case, Status, Suite, grades};

/// With more kinds of fault than this, their names are vertical.
const MAX_HORIZONTAL: usize = 10;

/// The verdict, what has changed, and why the results are incomplete.
pub(super) fn verdict(suite: &Suite) -> Html {
    html! {
        header #verdict {
            h1 {
                span.badge.(suite.status) { (suite.status.to_string().to_uppercase()) }
                " " (clean(&suite.name, 200))
            }
            @if let Some(headline) = suite.headline() { p.lead { (clean(&headline, 600)) } }
            @if let Some(baseline) = &suite.baseline { p.lead { (clean(&baseline.to_string(), 600)) } }
            p.soft { (suite.summary) }
            @for problem in &suite.problems { p.unknown { (clean(problem, 600)) } }
        }
    }
}

/// The result, the finding and the longest outage of each system.
fn grades(grid: &Grid<'_>) -> Html {
    html! {
        section #grades {
            h2 { "Systems" }
            div.scroll { table {
                tr {
                    @for heading in ["system", "result", grades::OUTAGE, "finding"] { th scope="col" { (heading) } }
                }
                @for row in &grid.rows {
                    tr {
                        th scope="row" { (clean(row.system, 60)) }
                        (result(row))
                        td { (grades::outage(row)) }
                        td { (grades::finding(row)) }
                    }
                }
            } }
            p.soft { "A result links to its report; " (grades::OUTAGE_NOTE) "." }
        }
    }
}

fn result(row: &Row<'_>) -> Html {
    html! {
        td.(row.status) {
            @if let Some(case) = row.example() {
                (link(case, &row.word(row.status), &case.summary))
            } @else {
                (row.word(row.status))
            }
        }
    }
}

pub(super) fn grid(suite: &Suite) -> Html {
    let grid = Grid::of(suite);
    html! {
        @if grades::are_shown(suite) { (grades(&grid)) }
        section #grid {
            h2 { "Systems and faults" }
            div.scroll { table.matrix.grid.many[grid.faults.len() > MAX_HORIZONTAL] {
                tr {
                    td {} th scope="col" { "result" } th scope="col" { "runs" }
                    @for kind in &grid.faults { th scope="col" { (kind) } }
                }
                @for row in &grid.rows {
                    tr {
                        th scope="row" { (clean(row.system, 60)) }
                        (result(row))
                        td { (row.cases.len()) }
                        @for kind in &grid.faults {
                            @if let Some(found) = row.cell(*kind) { (cell(row, &found)) } @else { td {} }
                        }
                    }
                }
            } }
            p.soft {
                "A cell links to the worst run in which the fault took effect. The fault need not be the \
                 cause of a failure. An empty cell was not tried. A simulated seed keeps its files only if \
                 it fails; the tooltip has its command."
            }
            @for (label, text) in suite.remarks() { p { b { (label) } (clean(&text, 600)) } }
        }
    }
}

fn cell(row: &Row<'_>, cell: &Cell<'_>) -> Html {
    let runs = counted(cell.count as u64, "run", "runs");
    let finding = cell.case.findings.first();
    let found = finding.map_or(&cell.case.summary, |finding| &finding.signature);
    html! {
        @if cell.is_vacuous() {
            td.gap { (link(cell.case, "proved nothing", &format!("{runs}: {found}"))) }
        } @else if let Some(status) = cell.status {
            td.shaded.(status) {
                (link(cell.case, &row.word(status), &format!("{runs}: {found}")))
                @if let Some(finding) = finding.filter(|_| status == Status::Invalid) {
                    @let only_key = finding.keys.first().filter(|_| finding.keys.len() == 1);
                    small { (shortened(only_key.unwrap_or(&finding.symptom), 50)) }
                }
            }
        } @else {
            td.gap { (link(cell.case, "no effect", &runs)) }
        }
    }
}

/// A link to the report of a case, or else to what was tested of its system.
fn link(case: &Case, text: &str, explanation: &str) -> Html {
    let target = match &case.info.run {
        Some(run) => format!("./{run}/report.html"),
        None => format!("#tested-{}", case.system()),
    };
    let title =
        format!("{}\n{}", clean(explanation, 300), clean(case.info.again().unwrap_or_default(), 1000));
    html! { a href=(target) title=(title) { (text) } }
}

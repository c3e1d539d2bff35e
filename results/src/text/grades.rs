//! The table of a search of several systems, such as the programs of a class: one row for each.

use std::iter::once;

use super::{csv, describe};
use crate::Suite;
use crate::model::systems::{Grid, Row};

/// The heading of the column with the outages.
pub const OUTAGE: &str = "longest outage";
/// Explains that column.
pub const OUTAGE_NOTE: &str = "an outage counts while a majority of the nodes could talk";

/// Whether a suite has such a table.
pub fn are_shown(suite: &Suite) -> bool {
    suite.has_several_systems() && !suite.spaces.is_empty()
}

/// The longest outage of a system for people. Empty if none was measured.
pub fn outage(row: &Row<'_>) -> String {
    row.longest_outage().map_or_default(|time| format!("{:.1} s", time.as_secs_f64()))
}

/// The report that shows the result of a system. Empty if the system has never run.
pub fn report(row: &Row<'_>) -> String {
    let run = row.example().and_then(|case| case.info.run.as_ref());
    run.map_or_default(|run| format!("{run}/report.html"))
}

/// The first line of the finding of a system. Further lines are excerpts of a log.
pub fn finding(row: &Row<'_>) -> String {
    describe::clean(row.finding().lines().next().unwrap_or_default(), 400)
}

/// The table as CSV.
pub fn to_csv(suite: &Suite) -> String {
    let line = |row: &Row<'_>| {
        let file = row.cases.iter().find_map(|case| case.info.argument.as_deref());
        vec![
            csv::text(row.system),
            csv::text(file.unwrap_or(row.system)),
            csv::text(&row.word(row.status)),
            csv::text(&finding(row)),
            row.longest_outage().map_or_default(|time| time.as_millis().to_string()),
            row.cases.len().to_string(),
            csv::text(&report(row)),
        ]
    };
    let head = csv::head(&["system", "file", "verdict", "finding", "longest_outage_ms", "runs", "report"]);
    csv::to_string(once(head).chain(Grid::of(suite).rows.iter().map(line)))
}

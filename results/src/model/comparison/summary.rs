//! The table of medians, as the terminal, Markdown and the page show it.

use std::collections::BTreeSet;

use rashomon_core::figure::Better;
use rashomon_core::{OrderBy, SmallMap, Validity};

use super::rows::{Median, Row, STEADY};
use super::statistics::Difference;
use super::{Comparison, Condition, MeasuredRun, grouped};
use crate::model::measurement::{Metric, Quantity, Reading, Window};

const LEGEND: &str = "Medians with 90% confidence intervals, or with the range of fewer than five runs. Against the \
    first column, or the first system with the same value: ↑ higher, ↓ lower, ≈ within 10% or too close to measure, \
    ? too few seeds to say. \
    ≥ is a lower bound: the end was not observed. A dash means that the runs did not show the metric.";

/// A table with a column for each system and value.
pub struct Summary<'a> {
    /// The title of the table.
    pub title: String,
    /// The heading and the runs of each column.
    pub columns: Vec<(String, Vec<&'a MeasuredRun>)>,
    /// The first row, which says what the search for bugs has found.
    pub correctness: Line,
    /// The headings and rows of the table's sections: each window of each fault, and the steady state.
    pub sections: Vec<(String, Vec<Line>)>,
    /// The paragraphs below the table.
    pub footnotes: Vec<String>,
}

/// The name of a row, and a cell for each column.
pub type Line = (String, Vec<Cell>);

/// One quantity in one column, as text.
pub struct Cell {
    /// The median, with a mark for its difference from the first column.
    pub median: String,
    /// The interval around the median.
    pub interval: String,
    /// Whether the median is better than that of the first column, if one of them clearly is.
    pub is_better: Option<bool>,
}

impl MeasuredRun {
    /// The reading of `metric`; `None` if it is missing or the run is incomplete.
    pub fn reading(&self, metric: Metric) -> Option<Reading> {
        self.measurement.readings.get(&metric).copied().filter(|_| self.complete)
    }
}

impl Comparison {
    /// The system and the value of a condition: `raft, nodes=3`.
    pub fn subject(&self, condition: &Condition) -> String {
        let value = self
            .varied
            .as_ref()
            .zip(condition.value.as_ref())
            .map(|(name, value)| format!(", {name}={value}"));
        format!("{}{}", condition.system, value.unwrap_or_default())
    }

    /// The systems, and what was varied: `raft, zab by nodes`.
    pub fn title(&self) -> String {
        let systems = grouped(&self.runs, |condition| condition.system.as_str());
        let mut title = systems.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ");
        title.extend(self.varied.as_ref().map(|varied| format!(" by {varied}")));
        title
    }

    /// The verdict as a heading, and the validity whose colour it has.
    pub fn status(&self) -> (Validity, String) {
        match self.valid() {
            Validity::Valid if self.runs.iter().any(|run| run.is_damaged) => {
                (Validity::Unknown, "DAMAGED".to_owned())
            }
            valid => (valid, valid.to_string().to_uppercase()),
        }
    }

    /// The runs of each column.
    pub(super) fn columns(&self) -> Vec<Vec<&MeasuredRun>> {
        let columns = grouped(&self.runs, |condition| (&condition.system, &condition.value));
        columns.into_iter().map(|(_, runs)| runs).collect()
    }

    /// For each column, the position of the column with which it is compared.
    pub(super) fn bases(&self) -> Vec<usize> {
        let columns = self.columns();
        let conditions: Vec<&Condition> = columns.iter().map(|runs| &runs[0].condition).collect();
        let has_one_system = conditions.iter().all(|condition| condition.system == conditions[0].system);
        let base = |own: &&Condition| {
            conditions.iter().position(|other| has_one_system || other.value == own.value).unwrap_or(0)
        };
        conditions.iter().map(base).collect()
    }

    /// The table of medians.
    pub fn summary(&self) -> Summary<'_> {
        let varied = self.varied.as_deref().unwrap_or_default();
        let systems = grouped(&self.runs, |condition| &condition.system);
        let title = match &systems[..] {
            [(system, _)] if self.varied.is_some() => format!("{system}, {varied}"),
            _ => varied.to_owned(),
        };
        let heading = |Condition { system, value, .. }: &Condition| match value {
            Some(value) if systems.len() == 1 => value.clone(),
            Some(value) => format!("{system}, {value}"),
            None => system.clone(),
        };
        let columns = self.columns();
        let bases = self.bases();
        let have_bugs: Vec<bool> = columns.iter().map(|runs| self.has_bug(&runs[0].condition)).collect();
        let (rows, zero) = self.shown_rows();
        let mut sections = Vec::new();
        for rows in rows.chunk_by(|one, next| one.heading() == next.heading()) {
            let mut lines: Vec<Line> = rows.iter().map(|row| line(row, &columns, &bases)).collect();
            for (_, cells) in &mut lines {
                deny_wins(cells, &bases, &have_bugs);
            }
            if rows[0].quantity.window == Window::Total {
                lines.splice(..0, words("target", rows[0].section, &columns, MeasuredRun::shown_targets));
                lines.extend(labels(rows[0].section, &columns));
            }
            sections.push((rows[0].heading(), lines));
        }
        // The results of the faults are what a reader looks for.
        sections.order_by_key(|(heading, _)| heading == STEADY);
        Summary {
            title,
            columns: columns.into_iter().map(|runs| (heading(&runs[0].condition), runs)).collect(),
            correctness: self.correctness(),
            sections,
            footnotes: zero.into_iter().chain(self.promises()).chain([LEGEND.to_owned()]).collect(),
        }
    }
}

impl Summary<'_> {
    /// The number of nodes in each column, unless all have the same.
    pub fn nodes(&self) -> Option<Vec<String>> {
        let nodes: Vec<u16> = self.columns.iter().map(|(_, runs)| runs[0].condition.size.nodes).collect();
        nodes.iter().any(|count| *count != nodes[0]).then(|| nodes.iter().map(u16::to_string).collect())
    }
}

/// The worst verdict, and how many runs have it: `5/5 valid`.
pub fn verdict(runs: &[&MeasuredRun]) -> (Validity, String) {
    let worst = runs.iter().map(|run| run.validity()).max().unwrap_or(Validity::Unknown);
    if worst == Validity::Valid && runs.iter().all(|run| run.beyond_promises.is_some()) {
        let damaged = runs.iter().filter(|run| run.is_damaged).count();
        let class = if damaged > 0 { Validity::Unknown } else { Validity::Valid };
        return (class, format!("{damaged}/{} damaged", runs.len()));
    }
    let expected =
        runs.iter().filter(|run| run.valid == Validity::Invalid && run.beyond_promises.is_none()).count();
    if worst == Validity::Valid && expected > 0 {
        return (Validity::Unknown, format!("{expected}/{} as expected", runs.len()));
    }
    let count = runs.iter().filter(|run| run.validity() == worst).count();
    (worst, format!("{count}/{} {worst}", runs.len()))
}

/// The cells of a row. `bases` has for each column the position of the column with which it is compared.
fn line(row: &Row<'_>, columns: &[Vec<&MeasuredRun>], bases: &[usize]) -> Line {
    let medians: Vec<Option<&Median<'_>>> = columns.iter().map(|runs| row.cell(&runs[0].condition)).collect();
    let cells = medians.iter().zip(bases).enumerate().map(|(position, (median, base))| match median {
        Some(median) => Cell::new(&row.quantity, median, medians[*base].filter(|_| position != *base)),
        None => Cell::words(&[]),
    });
    (row.quantity.name.clone(), cells.collect())
}

/// Takes back the wins of columns that have a bug, and the losses of others against them.
fn deny_wins(cells: &mut [Cell], bases: &[usize], have_bugs: &[bool]) {
    for (position, cell) in cells.iter_mut().enumerate() {
        cell.is_better.take_if(|is_better| have_bugs[if *is_better { position } else { bases[position] }]);
    }
}

/// The rows of the labels that the runs with this fault have.
fn labels(fault: &str, columns: &[Vec<&MeasuredRun>]) -> Vec<Line> {
    let names: BTreeSet<&String> = columns.iter().flatten().flat_map(|run| run.labels.keys()).collect();
    let line = |name: &String| words(name, fault, columns, |run| run.labels.get(name).cloned());
    names.into_iter().filter_map(line).collect()
}

/// A row of results that are words. `None` if no run with this fault has one.
fn words(
    name: &str,
    fault: &str,
    columns: &[Vec<&MeasuredRun>],
    result: impl Fn(&MeasuredRun) -> Option<String>,
) -> Option<Line> {
    let results = |runs: &Vec<&MeasuredRun>| -> Vec<String> {
        runs.iter()
            .filter(|run| run.complete && run.condition.fault == fault)
            .filter_map(|run| result(run))
            .collect()
    };
    let results: Vec<Vec<String>> = columns.iter().map(results).collect();
    let cells = results.iter().map(|results| Cell::words(results));
    results.iter().any(|results| !results.is_empty()).then(|| (name.to_owned(), cells.collect()))
}

impl Cell {
    fn new(quantity: &Quantity, median: &Median<'_>, base: Option<&Median<'_>>) -> Cell {
        let (mark, direction) = base.map_or_default(|base| mark(quantity, median, base));
        let mut interval = median.interval.clone();
        if median.runs < median.complete.len() {
            let space = if interval.is_empty() { "" } else { " " };
            interval = format!("{interval}{space}({}/{} runs)", median.runs, median.complete.len());
        }
        let direction = direction.filter(|_| quantity.better != Better::Neither);
        let is_better = direction.map(|direction| direction == quantity.better);
        Cell { median: median.marked_text() + mark, interval, is_better }
    }

    /// The results of some runs in words. If they differ, each has the number of its runs.
    fn words(results: &[String]) -> Cell {
        let mut counts = SmallMap::<&str, usize>::new();
        for result in results {
            *counts.entry(result).or_default() += 1;
        }
        let median = match counts.len() {
            0 => "-".to_owned(),
            1 => results[0].clone(),
            _ => counts.iter().map(|(text, count)| format!("{count}× {text}")).collect::<Vec<_>>().join(", "),
        };
        Cell { median, interval: String::new(), is_better: None }
    }
}

/// The mark that says how a median relates to that of its base, and the direction of a difference.
fn mark(quantity: &Quantity, median: &Median<'_>, base: &Median<'_>) -> (&'static str, Option<Better>) {
    let [own, base] = [median, base].map(|median| median.sample(quantity));
    match own.against(&base, quantity) {
        _ if own.is_starved || base.is_starved => ("", None),
        Difference::Lower => (" ↓", Some(Better::Lower)),
        Difference::Higher => (" ↑", Some(Better::Higher)),
        Difference::WithinNoise if own.is_close_to(&base, quantity) => (" ≈", None),
        Difference::WithinNoise => (" ?", None),
        Difference::Undecided => ("", None),
    }
}

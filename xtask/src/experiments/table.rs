//! The rows of a comparison that an experiment shows, beside the expected results.

use anyhow::{Result, bail, ensure};
use serde::Deserialize;
use serde_json::Value;

use super::Claim;
use super::expected::{Expected, Reading};

/// The output of `rashomon compare --json`.
#[derive(Deserialize)]
pub(super) struct Comparison {
    varied: Option<String>,
    /// How the columns differ in what was not varied.
    differences: Vec<String>,
    runs: Vec<Run>,
    rows: Vec<Row>,
}

#[derive(Deserialize, PartialEq)]
struct Column {
    system: String,
    value: Option<String>,
}

#[derive(Deserialize)]
struct Run {
    #[serde(flatten)]
    column: Column,
    valid: String,
    beyond_promises: Option<String>,
    damaged: bool,
    seed: Value,
    measurement: Value,
}

#[derive(Deserialize)]
pub(super) struct Row {
    pub(super) key: String,
    pub(super) name: String,
    pub(super) plot: Option<String>,
    unit: String,
    window: String,
    cells: Vec<Cell>,
}

#[derive(Deserialize)]
struct Cell {
    #[serde(flatten)]
    column: Column,
    median: Option<Reading>,
    text: String,
    interval: String,
    /// In how many runs the quantity was observed.
    runs: usize,
    starved: bool,
}

impl Cell {
    /// The median with the marks that qualify it, in a column of `runs` runs.
    fn show(&self, runs: usize, with_interval: bool) -> String {
        let mut words = vec![self.text.clone()];
        words.extend(self.starved.then(|| "\\*".to_owned()));
        words.extend(
            (with_interval && !self.interval.is_empty()).then(|| format!("<sub>{}</sub>", self.interval)),
        );
        words.extend((self.runs < runs).then(|| format!("({}/{runs} runs)", self.runs)));
        words.join(" ")
    }
}

impl Row {
    fn cell(&self, column: &Column) -> Option<&Cell> {
        self.cells.iter().find(|cell| cell.column == *column)
    }

    /// The name, with the window if that belongs to the fault.
    fn label(&self) -> String {
        match self.window.as_str() {
            window @ ("during" | "after") => format!("{}, {window} the fault", self.name),
            _ => self.name.clone(),
        }
    }

    fn suffix(&self) -> &'static str {
        match self.unit.as_str() {
            "milliseconds" => " ms",
            "percent" => "%",
            "bytes" => " B",
            "per-second" => "/s",
            _ => "",
        }
    }
}

pub(super) struct Table<'a> {
    comparison: &'a Comparison,
    /// The columns, with those of one system next to each other.
    columns: Vec<&'a Column>,
    rows: Vec<(&'a Row, &'a Claim)>,
}

impl<'a> Table<'a> {
    pub(super) fn new(comparison: &'a Comparison, claims: &'a [Claim]) -> Result<Table<'a>> {
        let mut columns = Vec::new();
        for run in &comparison.runs {
            if !columns.contains(&&run.column) {
                columns.push(&run.column);
            }
        }
        columns
            .sort_by_key(|column| comparison.runs.iter().position(|run| run.column.system == column.system));
        let mut rows = Vec::new();
        for claim @ Claim { key, expected, .. } in claims {
            let count = columns.len();
            ensure!([0, count].contains(&expected.len()), "`{key}` needs {count} expected results");
            match comparison.rows.iter().filter(|row| row.key == *key).collect::<Vec<_>>()[..] {
                [row] => rows.push((row, claim)),
                [] => bail!("`{key}` was not observed"),
                _ => bail!("`{key}` is in several sections"),
            }
        }
        Ok(Table { comparison, columns, rows })
    }

    pub(super) fn plotted(&self) -> impl Iterator<Item = &'a Row> {
        self.rows.iter().filter(|(_, claim)| claim.plot).map(|(row, _)| *row)
    }

    fn heading(&self, column: &Column) -> String {
        match &column.value {
            None => column.system.clone(),
            Some(value) if self.columns.iter().all(|other| other.system == column.system) => value.clone(),
            Some(value) => format!("{}, {value}", column.system),
        }
    }

    fn runs(&self, column: &Column) -> impl Iterator<Item = &'a Run> {
        self.comparison.runs.iter().filter(move |run| run.column == *column)
    }

    fn is_beyond_promises(&self, column: &Column) -> bool {
        self.runs(column).all(|run| run.beyond_promises.is_some())
    }

    /// The different verdicts of the runs in a column.
    fn verdicts(&self, column: &Column) -> String {
        if self.is_beyond_promises(column) {
            let damaged = self.runs(column).filter(|run| run.damaged).count();
            return format!("{damaged}/{} damaged", self.runs(column).count());
        }
        let mut verdicts: Vec<&str> = self.runs(column).map(|run| run.valid.as_str()).collect();
        verdicts.sort_unstable();
        verdicts.dedup();
        verdicts.join(" or ")
    }

    /// Describes each result that is not as expected. The columns named in `invalid` must be invalid.
    pub(super) fn misses(&self, invalid: &[String]) -> Vec<String> {
        let mut misses = Vec::new();
        for column in self.columns.iter().filter(|column| !self.is_beyond_promises(column)) {
            let (heading, verdicts) = (self.heading(column), self.verdicts(column));
            if verdicts != if invalid.contains(&heading) { "invalid" } else { "valid" } {
                misses.push(format!("the runs of `{heading}` are {verdicts}"));
            }
        }
        for (row, claim) in &self.rows {
            let mut left = None;
            for (column, expected) in self.columns.iter().zip(&claim.expected) {
                let cell = row.cell(column);
                let median = cell.and_then(|cell| cell.median);
                if !expected.holds(median, left) {
                    let (heading, expected) = (self.heading(column), expected.show(row.suffix()));
                    let text = cell.map_or("missing", |cell| &cell.text);
                    misses.push(format!("{} of `{heading}` is {text}, and should be {expected}", row.name));
                } else if let Expected::Always(value) = expected {
                    let reading = |run: &Run| Reading::deserialize(&run.measurement[&row.key]).ok();
                    for run in self.runs(column).filter(|run| !expected.holds(reading(run), None)) {
                        let (name, heading) = (&row.name, self.heading(column));
                        misses.push(format!("{name} of `{heading}` is not {value} with seed {}", run.seed));
                    }
                }
                left = median;
            }
        }
        misses
    }

    /// The medians. A full table also has their intervals, the expected results and the verdicts.
    pub(super) fn markdown(&self, is_full: bool) -> String {
        let line = |label: &str, text: &dyn Fn(usize, &Column) -> String| {
            let cells = self.columns.iter().enumerate().map(|(position, column)| text(position, column));
            format!("| {label} | {} |\n", cells.collect::<Vec<_>>().join(" | "))
        };
        let varied = self.comparison.varied.as_deref().unwrap_or_default();
        let mut table =
            line(varied, &|_, column| self.heading(column)) + &line("---", &|_, _| "---".to_owned());
        for (row, claim) in &self.rows {
            table += &line(&row.label(), &|_, column| match row.cell(column) {
                Some(cell) => cell.show(self.runs(column).count(), is_full),
                None => "-".to_owned(),
            });
            if is_full && !claim.expected.is_empty() {
                table +=
                    &line("*expected*", &|position, _| match claim.expected[position].show(row.suffix()) {
                        text if text.is_empty() => text,
                        text => format!("*{text}*"),
                    });
            }
        }
        if is_full {
            table += &line("verdict", &|_, column| self.verdicts(column));
        }
        for difference in self.comparison.differences.iter().filter(|_| is_full) {
            table.extend(["\n", difference, "\n"]);
        }
        if self.rows.iter().flat_map(|(row, _)| &row.cells).any(|cell| cell.starved) {
            table += "\n\\* Measured on a busy machine.\n";
        }
        table
    }
}

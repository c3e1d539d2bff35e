//! A comparison for the terminal, as Markdown and as CSV.

use std::collections::BTreeSet;
use std::iter::once;
use std::ops::Range;

use super::csv;
use crate::model::comparison::contrast::Contrast;
use crate::model::comparison::rows::interval;
use crate::model::comparison::summary::{Cell, Summary, verdict};
use crate::model::comparison::{Comparison, MeasuredRun, Search};
use crate::model::measurement::{Reading, joined};
use crate::text::terminal::{Align, Table, wrap};
use crate::text::{describe, markdown};
use console::measure_text_width;

/// The head of a table of the figures that have changed since the baseline.
pub const CHANGE_COLUMNS: [&str; 4] = ["figure", "baseline", "now", "change"];
/// The longest title that stands above the names of the rows, in characters.
const MAX_TITLE: usize = 20;

impl Comparison {
    /// The answer and the medians, for the terminal. Columns that do not fit into `width` go into further
    /// tables.
    pub fn for_terminal(&self, width: usize) -> String {
        let paragraph = |text: &str| wrap(text, width).join("\n");
        let mut answer: Vec<String> = self.answer().iter().map(|line| paragraph(line)).collect();
        let changes = self.changed_figures(|heading, rows| {
            let mut table = Table::new(&CHANGE_COLUMNS.map(|name| (name, Align::Left)));
            for cells in rows {
                table.row(cells.to_vec());
            }
            format!("{}\n{}", paragraph(heading), table.render(width))
        });
        // A command must stay on one line, so that it can be copied.
        let again = |(_, search): (String, &Search)| {
            format!("  again   {}", describe::clean(&search.command, usize::MAX))
        };
        answer.extend(self.repeats().into_iter().map(again));
        self.text(answer.join("\n"), changes, paragraph, |summary| {
            let fits = |columns: Range<usize>| {
                table(summary, columns, width)
                    .render(usize::MAX)
                    .lines()
                    .all(|line| measure_text_width(line) <= width)
            };
            let mut tables = Vec::new();
            let mut first = 0;
            while first < summary.columns.len() {
                let ends = (first + 2..=summary.columns.len()).take_while(|end| fits(first..*end));
                let end = ends.last().unwrap_or(first + 1);
                tables.push(table(summary, first..end, width).render(width));
                first = end;
            }
            let title = (!has_short_title(summary)).then(|| paragraph(&summary.title) + "\n");
            title.unwrap_or_default() + &tables.join("\n\n")
        })
    }

    /// The same as Markdown, for `comparison.md` and the page of a CI job.
    pub fn markdown(&self) -> String {
        let line = |cells: &[String]| row("|", cells, |cell| format!(" {cell} |")).concat();
        let mut answer = vec![format!("## {}: compare {}", self.status().1, escaped(&self.title()))];
        answer.extend(self.answer().iter().map(|line| format!("**{}**", escaped(line))));
        let again = |(_, search): (String, &Search)| format!("Again: {}", markdown::text(&search.command));
        answer.extend(self.repeats().into_iter().map(again));
        let changes = self.changed_figures(|heading, rows| {
            let head = [CHANGE_COLUMNS, ["---"; 4]].map(|cells| cells.map(str::to_owned));
            let lines: Vec<String> =
                head.into_iter().chain(rows).map(|cells| line(&cells.map(|cell| escaped(&cell)))).collect();
            format!("{}\n\n{}", escaped(heading), lines.join("\n"))
        });
        let cell = |Cell { median, interval, .. }: &Cell| {
            let (median, interval) = (escaped(median), escaped(interval));
            if interval.is_empty() { median } else { format!("{median}<br><sub>{interval}</sub>") }
        };
        let text = self.text(answer.join("\n\n"), changes, escaped, |summary| {
            let mut lines = vec![
                row(&escaped(&summary.title), &summary.columns, |(name, _)| markdown::text(name)),
                row("---", &summary.columns, |_| "---".to_owned()),
                row(&summary.correctness.0, &summary.correctness.1, cell),
                row("version", &summary.columns, |(_, runs)| markdown::text(&runs[0].system_version)),
                row("runs", &summary.columns, |(_, runs)| escaped(&verdict(runs).1)),
            ];
            lines.extend(summary.nodes().map(|nodes| row("nodes", &nodes, |cell| escaped(cell))));
            for (name, rows) in &summary.sections {
                lines.push(row(&format!("**{}**", escaped(name)), &summary.columns, |_| String::new()));
                lines.extend(rows.iter().map(|(name, cells)| row(&escaped(name), cells, cell)));
            }
            lines.iter().map(|cells| line(cells)).collect::<Vec<_>>().join("\n")
        });
        text + "\n\n"
    }

    /// Joins the parts of a text: the answer first, then its evidence, and the setup and the legend last.
    fn text(
        &self,
        answer: String,
        changes: Vec<String>,
        paragraph: impl Fn(&str) -> String,
        table: impl Fn(&Summary<'_>) -> String,
    ) -> String {
        if self.runs.is_empty() {
            return answer;
        }
        let summary = self.summary();
        let mut parts = vec![answer];
        parts.extend(changes);
        parts.extend(self.caveat().map(|caveat| paragraph(&caveat)));
        parts.push(table(&summary));
        parts.extend(self.remarks().iter().map(|remark| paragraph(remark)));
        parts.extend(once(&self.setup).chain(&summary.footnotes).map(|footnote| paragraph(footnote)));
        parts.join("\n\n")
    }

    /// A table for each heading under which figures have changed since the baseline.
    fn changed_figures(&self, table: impl Fn(&str, Vec<[String; 4]>) -> String) -> Vec<String> {
        let groups = self.clear_changes();
        groups
            .iter()
            .map(|(heading, contrasts)| table(heading, contrasts.iter().map(change_cells).collect()))
            .collect()
    }

    /// A row for each run. With a baseline, it also has the changes of the medians to which the run belongs.
    /// The last column names the quantities that are lower bounds.
    pub(crate) fn csv(&self) -> String {
        let keys: Vec<String> = self.quantities().into_iter().map(|quantity| quantity.key).collect();
        let labels: BTreeSet<&String> = self.runs.iter().flat_map(|run| run.labels.keys()).collect();
        let changes = self.changes();
        let first = [
            "system",
            "system_version",
            "workload",
            "value",
            "fault",
            "rate",
            "seed",
            "valid",
            "complete",
            "starved",
            "search",
        ];
        // A varied rate has a column anyway.
        let is_new = |(name, _): &&(String, String)| !first.contains(&name.as_str());
        let line = |run: &MeasuredRun| {
            let MeasuredRun { condition, system_version, seed, valid, complete, starved, readings, .. } = run;
            let value = condition.value.clone().unwrap_or_default();
            let texts = [&condition.system, system_version, &condition.workload, &value, &condition.fault];
            let mut cells = texts.map(|text| csv::text(text)).to_vec();
            cells.extend([condition.rate.to_string(), seed.to_string(), valid.to_string()]);
            cells.extend([complete.to_string(), starved.to_string()]);
            cells.push(self.search(condition).map_or_default(|search| search.valid.to_string()));
            cells.extend(condition.varied.iter().filter(is_new).map(|(_, value)| csv::text(value)));
            let numbers = keys.iter().map(|key| readings.get(key).map(|reading| reading.value.to_string()));
            let words = labels.iter().map(|name| run.labels.get(*name).map(|text| csv::text(text)));
            cells.extend(numbers.chain(words).map(Option::unwrap_or_default));
            if self.baseline.is_some() {
                let own = changes.iter().filter(|change| change.applies_to(condition));
                cells.extend(change_fields(&keys, &own.map(|change| &change.contrast).collect::<Vec<_>>()));
            }
            let bounds = readings.iter().filter(|(_, reading)| reading.lower_bound);
            cells.push(bounds.map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(" "));
            cells
        };
        let mut head = csv::head(&first);
        let varied = self.runs.first().map_or_default(|run| &run.condition.varied[..]);
        head.extend(varied.iter().filter(is_new).map(|(name, _)| joined(name, "_")));
        head.extend(keys.iter().cloned());
        head.extend(labels.iter().map(|name| joined(name, "_")));
        if self.baseline.is_some() {
            head.extend(keys.iter().flat_map(|key| [format!("{key}_baseline"), format!("{key}_change")]));
            head.push("changed".to_owned());
        }
        head.push("lower_bounds".to_owned());
        csv::to_string(once(head).chain(self.runs.iter().map(line)))
    }
}

/// For each key, the median of the baseline and the change of the median. Then the keys of clear changes.
fn change_fields(keys: &[String], contrasts: &[&Contrast]) -> Vec<String> {
    let mut fields = Vec::new();
    for key in keys {
        let medians =
            contrasts.iter().find(|contrast| contrast.quantity.key == *key).map(|found| found.medians());
        let numbers = medians.map(|[earlier, now]| [earlier.value, now.value - earlier.value]);
        fields.extend(
            numbers.map_or_default(|numbers| numbers.map(|number| Reading::exact(number).value.to_string())),
        );
    }
    let clear = contrasts.iter().filter(|contrast| contrast.is_clear());
    fields.push(clear.map(|contrast| contrast.quantity.key.as_str()).collect::<Vec<_>>().join(" "));
    fields
}

/// The cells of a changed figure, for [`CHANGE_COLUMNS`].
pub fn change_cells(contrast: &Contrast) -> [String; 4] {
    let quantity = &contrast.quantity;
    let [earlier, now] = [&contrast.base, &contrast.other].map(|sample| {
        match (quantity.show(sample.estimate.median), interval(quantity, sample.estimate)) {
            (median, interval) if interval.is_empty() => median,
            (median, interval) => format!("{median} ({interval})"),
        }
    });
    let arrow = if contrast.is_higher() { "↑" } else { "↓" };
    let change = contrast.ratio().map_or(arrow.to_owned(), |ratio| format!("{arrow}\u{a0}{ratio}"));
    [quantity.name.clone(), earlier, now, change]
}

/// Escapes a sentence for Markdown, since parts of it come from programs and from the baseline. Names in
/// backticks stay code.
fn escaped(text: &str) -> String {
    let is_name =
        |part: &str| part.chars().all(|letter| letter.is_alphanumeric() || " -_/.".contains(letter));
    let parts: Vec<&str> = text.split('`').collect();
    let show = |(position, part): (usize, &&str)| {
        let is_code = position % 2 == 1 && !part.is_empty() && is_name(part);
        if is_code { format!("`{part}`") } else { markdown::text(part) }
    };
    parts.iter().enumerate().map(show).collect()
}

/// Whether the title fits above the names of the rows. A longer one gets a line of its own.
fn has_short_title(summary: &Summary<'_>) -> bool {
    summary.title.chars().count() <= MAX_TITLE
}

/// The table of some columns of a summary.
fn table(summary: &Summary<'_>, columns: Range<usize>, width: usize) -> Table {
    let shown = &summary.columns[columns.clone()];
    let title = if has_short_title(summary) { &summary.title } else { "" };
    let names =
        row(&describe::clean(title, usize::MAX), shown, |(name, _)| describe::clean(name, usize::MAX));
    let mut table = Table::new(&names.iter().map(|name| (name.as_str(), Align::Left)).collect::<Vec<_>>());
    let add = |table: &mut Table, name: &str, cells: &[Cell]| {
        let cells = &cells[columns.clone()];
        table.row(row(name, cells, |cell| cell.median.clone()));
        if cells.iter().any(|cell| !cell.interval.is_empty()) {
            table.row(row("", cells, |cell| cell.interval.clone()));
        }
    };
    add(&mut table, &summary.correctness.0, &summary.correctness.1);
    table.row(row("runs", shown, |(_, runs)| verdict(runs).1));
    if let Some(nodes) = summary.nodes() {
        table.row(row("nodes", &nodes[columns.clone()], String::clone));
    }
    for (section, lines) in &summary.sections {
        for line in wrap(section, width) {
            table.heading(line);
        }
        for (name, cells) in lines {
            add(&mut table, &format!("  {name}"), cells);
        }
    }
    table
}

fn row<T>(first: &str, others: &[T], cell: impl Fn(&T) -> String) -> Vec<String> {
    once(first.to_owned()).chain(others.iter().map(cell)).collect()
}

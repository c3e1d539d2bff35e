//! A comparison for the terminal, as Markdown and as CSV.

use std::collections::BTreeSet;
use std::iter::once;
use std::ops::Range;

use crate::model::comparison::summary::{Cell, Summary, verdict};
use crate::model::comparison::{Comparison, MeasuredRun};
use crate::model::measurement::joined;
use crate::text::describe;
use crate::text::terminal::{Align, Table, wrap};

impl Comparison {
    /// The medians as tables for the terminal. Columns that do not fit into `width` go into further tables.
    pub fn for_terminal(&self, width: usize) -> String {
        let paragraph = |text: &str| wrap(text, width).join("\n");
        self.text(paragraph, |summary| {
            let fits = |columns: Range<usize>| {
                table(summary, columns, width)
                    .render(usize::MAX)
                    .lines()
                    .all(|line| line.chars().count() <= width)
            };
            let mut tables = Vec::new();
            let mut first = 0;
            while first < summary.columns.len() {
                let ends = (first + 2..=summary.columns.len()).take_while(|end| fits(first..*end));
                let end = ends.last().unwrap_or(first + 1);
                tables.push(table(summary, first..end, width).render(width));
                first = end;
            }
            tables.join("\n\n")
        })
    }

    pub(crate) fn markdown(&self) -> String {
        let cell = |Cell { median, interval, .. }: &Cell| {
            if interval.is_empty() { median.clone() } else { format!("{median}<br><sub>{interval}</sub>") }
        };
        let text = self.text(str::to_owned, |summary| {
            let mut lines = vec![
                row(&summary.title, &summary.columns, |(name, _)| name.clone()),
                row("---", &summary.columns, |_| "---".to_owned()),
                row("version", &summary.columns, |(_, runs)| runs[0].system_version.clone()),
                row("runs", &summary.columns, |(_, runs)| verdict(runs).1),
            ];
            for (name, rows) in &summary.sections {
                lines.push(row(&format!("**{name}**"), &summary.columns, |_| String::new()));
                lines.extend(rows.iter().map(|(name, cells)| row(name, cells, cell)));
            }
            let line = |cells: &Vec<String>| {
                row("|", cells, |cell| format!(" {} |", cell.replace('|', "\\|"))).concat()
            };
            lines.iter().map(line).collect::<Vec<_>>().join("\n")
        });
        text + "\n"
    }

    fn text(&self, paragraph: impl Fn(&str) -> String, table: impl Fn(&Summary<'_>) -> String) -> String {
        let summary = self.summary();
        let mut parts = vec![paragraph(&self.setup)];
        parts.extend(self.remarks().iter().map(|remark| paragraph(remark)));
        parts.push(table(&summary));
        parts.extend(summary.footnotes.iter().map(|footnote| paragraph(footnote)));
        parts.join("\n\n")
    }

    /// A row for each run. The last column names the quantities that are lower bounds.
    pub(crate) fn csv(&self) -> String {
        let keys: Vec<String> = self.quantities().into_iter().map(|quantity| quantity.key).collect();
        let labels: BTreeSet<&String> = self.runs.iter().flat_map(|run| run.labels.keys()).collect();
        let quoted = |text: &String| format!("\"{}\"", text.replace('"', "\"\""));
        let line = |run: &MeasuredRun| {
            let MeasuredRun { condition, system_version, seed, valid, complete, starved, readings, .. } = run;
            let value = condition.value.clone().unwrap_or_default();
            let texts = [&condition.system, system_version, &condition.workload, &value, &condition.fault];
            let mut cells = texts.map(quoted).to_vec();
            cells.push(format!("{},{seed},{valid},{complete},{starved}", condition.rate));
            let numbers = keys.iter().map(|key| readings.get(key).map(|reading| reading.value.to_string()));
            let words = labels.iter().map(|name| run.labels.get(*name).map(quoted));
            cells.extend(numbers.chain(words).map(Option::unwrap_or_default));
            let bounds = readings.iter().filter(|(_, reading)| reading.lower_bound);
            cells.push(bounds.map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(" "));
            cells.join(",") + "\n"
        };
        let first = "system,system_version,workload,value,fault,rate,seed,valid,complete,starved";
        let mut head = row(first, &keys, String::clone);
        head.extend(labels.iter().map(|name| joined(name, "_")));
        once(head.join(",") + ",lower_bounds\n").chain(self.runs.iter().map(line)).collect()
    }
}

/// The table of some columns of a summary. No heading takes more than half of `width`.
fn table(summary: &Summary<'_>, columns: Range<usize>, width: usize) -> Table {
    let shown = &summary.columns[columns.clone()];
    let names = row(&summary.title, shown, |(name, _)| name.clone());
    let names: Vec<String> = names.iter().map(|name| describe::shortened(name, (width / 2).max(8))).collect();
    let mut table = Table::new(&names.iter().map(|name| (name.as_str(), Align::Left)).collect::<Vec<_>>());
    table.row(row("runs", shown, |(_, runs)| verdict(runs).1));
    for (section, lines) in &summary.sections {
        for line in wrap(section, width) {
            table.heading(line);
        }
        for (name, cells) in lines {
            let cells = &cells[columns.clone()];
            table.row(row(&format!("  {name}"), cells, |cell| cell.median.clone()));
            if cells.iter().any(|cell| !cell.interval.is_empty()) {
                table.row(row("", cells, |cell| cell.interval.clone()));
            }
        }
    }
    table
}

fn row<T>(first: &str, others: &[T], cell: impl Fn(&T) -> String) -> Vec<String> {
    once(first.to_owned()).chain(others.iter().map(cell)).collect()
}

//! A comparison for the terminal, as Markdown and as CSV.

use std::iter::once;

use crate::model::comparison::summary::{Cell, LEGEND, Summary, verdict};
use crate::model::comparison::{Comparison, MeasuredRun};
use crate::model::measurement::Metric;
use crate::text::terminal::{Align, Table, wrap};

impl Comparison {
    /// The medians as tables for the terminal.
    pub fn for_terminal(&self, width: usize) -> String {
        let paragraph = |text: &str| wrap(text, width).join("\n");
        self.text(paragraph, |summary| {
            let names = summary.columns.iter().map(|(name, _)| (name.as_str(), Align::Left));
            let mut table =
                Table::new(&once((summary.title.as_str(), Align::Left)).chain(names).collect::<Vec<_>>());
            table.row(verdicts(summary));
            for (name, rows) in &summary.sections {
                table.heading(*name);
                for (metric, cells) in rows {
                    table.row(row(&format!("  {}", metric.label()), cells, |cell| cell.median.clone()));
                    if cells.iter().any(|cell| !cell.interval.is_empty()) {
                        table.row(row("", cells, |cell| cell.interval.clone()));
                    }
                }
            }
            // The last column holds values, which must not be wrapped.
            table.render(usize::MAX)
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
                verdicts(summary),
            ];
            for (name, rows) in &summary.sections {
                lines.push(row(&format!("**{name}**"), &summary.columns, |_| String::new()));
                lines.extend(rows.iter().map(|(metric, cells)| row(metric.label(), cells, cell)));
            }
            let line = |cells: &Vec<String>| {
                row("|", cells, |cell| format!(" {} |", cell.replace('|', "\\|"))).concat()
            };
            lines.iter().map(line).collect::<Vec<_>>().join("\n")
        });
        text + "\n"
    }

    fn text(&self, paragraph: impl Fn(&str) -> String, table: impl Fn(&Summary<'_>) -> String) -> String {
        let mut parts = vec![paragraph(&self.setup)];
        parts.extend(self.summaries().iter().map(table));
        parts.push(paragraph(LEGEND));
        parts.extend(self.warnings().iter().map(|warning| paragraph(warning)));
        parts.join("\n\n")
    }

    /// A row for each run. The last column names the metrics that are lower bounds.
    pub(crate) fn csv(&self) -> String {
        let metrics = [&Metric::STEADY[..], &Metric::FAULT].concat();
        let line = |run: &MeasuredRun| {
            let MeasuredRun { condition, system_version, seed, valid, complete, measurement, .. } = run;
            let texts = [
                &condition.system,
                system_version,
                &condition.value.clone().unwrap_or_default(),
                &condition.fault,
            ];
            let texts = texts.map(|text| format!("\"{}\"", text.replace('"', "\"\""))).join(",");
            let value = |metric: &Metric| {
                measurement.readings.get(metric).map(|reading| reading.value.to_string()).unwrap_or_default()
            };
            let bounds = measurement.readings.iter().filter(|(_, reading)| reading.lower_bound);
            let bounds: Vec<String> = bounds.map(|(metric, _)| metric.to_string()).collect();
            let cells =
                row(&format!("{texts},{},{seed},{valid},{complete}", condition.rate), &metrics, value);
            format!("{},{}\n", cells.join(","), bounds.join(" "))
        };
        let head =
            row("system,system_version,value,fault,rate,seed,valid,complete", &metrics, Metric::to_string);
        once(head.join(",") + ",lower_bounds\n").chain(self.runs.iter().map(line)).collect()
    }
}

fn verdicts(summary: &Summary<'_>) -> Vec<String> {
    row("runs", &summary.columns, |(_, runs)| verdict(runs).1)
}

fn row<T>(first: &str, others: &[T], cell: impl Fn(&T) -> String) -> Vec<String> {
    once(first.to_owned()).chain(others.iter().map(cell)).collect()
}

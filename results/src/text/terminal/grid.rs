//! The tables with a row for each system as text.

use std::cmp::Ordering;

use console::measure_text_width;
use rashomon_core::FaultKind;

use super::page::Page;
use super::table::Align;
use crate::Status;
use crate::model::systems::{Cell, Grid, Row};
use crate::text::{describe, grades};

const LEGEND: &str = "worst run with the fault: + valid, X invalid, k known, ? unknown, 0 proved nothing; \
     - no effect; empty: not tried";

/// The mark of a cell. It shows the worst result under the fault, and `-` if the fault had no effect.
fn mark(cell: &Cell<'_>) -> &'static str {
    match cell.status {
        None => "-",
        Some(_) if cell.is_vacuous() => "0",
        Some(Status::Valid) => "+",
        Some(Status::Known) => "k",
        Some(Status::Unknown) => "?",
        Some(Status::Invalid) => "X",
    }
}

/// The position of each column. The headings of `lines` neighbouring columns form a staircase, and the next
/// staircase begins after their longest name.
fn positions(names: &[&str], lines: usize) -> Vec<usize> {
    let (mut positions, mut end) = (Vec::new(), 0);
    for staircase in names.chunks(lines) {
        let start = end;
        for (step, name) in staircase.iter().enumerate() {
            positions.push(start + 2 * step);
            end = end.max(start + 2 * step + name.len() + 2);
        }
    }
    positions
}

impl Page {
    /// Adds the result, the longest outage, the finding and the report of each system.
    pub(super) fn grades(&mut self, grid: &Grid<'_>) {
        let name = |row: &Row<'_>| describe::clean(row.system, 40);
        let widest =
            grid.rows.iter().map(|row| measure_text_width(&name(row))).fold("system".len(), usize::max);
        self.blank();
        self.line(self.paint.faint(&format!("  {:widest$}  {:8}  {}", "system", "result", grades::OUTAGE)));
        for row in &grid.rows {
            let result = self.paint.validity(row.status, &format!("{:8}", row.word(row.status)));
            let (outage, width) = (grades::outage(row), grades::OUTAGE.len());
            let report = describe::clean(&grades::report(row), usize::MAX);
            self.line(
                format!("  {}  {result}  {outage:>width$}  {report}", Align::Left.pad(&name(row), widest))
                    .trim_end()
                    .to_owned(),
            );
            for line in
                self.wrapped(&grades::finding(row), 6).into_iter().filter(|line| !line.trim().is_empty())
            {
                self.line(line);
            }
        }
        self.line(self.paint.faint(&format!("  ({})", grades::OUTAGE_NOTE)));
    }

    /// Adds a row for each system. The names of the faults take as many lines as the width requires.
    pub(super) fn grid(&mut self, grid: &Grid<'_>) {
        let systems: Vec<String> = grid.rows.iter().map(|row| describe::clean(row.system, 40)).collect();
        let widest =
            systems.iter().map(|name| measure_text_width(name)).chain(["system".len()]).max().unwrap_or(0);
        let heading = format!("  {:widest$}  {:8}  {:>5}  ", "system", "result", "runs");
        let names: Vec<&str> = grid.faults.iter().map(FaultKind::name).collect();
        let fits = |lines: &usize| {
            let mut ends =
                positions(&names, *lines).into_iter().zip(&names).map(|(at, name)| at + name.len());
            ends.all(|end| heading.len() + end <= self.width)
        };
        let lines = (1..names.len()).find(fits).unwrap_or(names.len().max(1));
        let positions = positions(&names, lines);
        self.blank();
        for line in 0..lines {
            let mut text = if line + 1 == lines { heading.clone() } else { String::new() };
            for (column, (at, name)) in positions.iter().zip(&names).enumerate() {
                let label = match (column % lines).cmp(&line) {
                    Ordering::Less => "|",
                    Ordering::Equal => name,
                    Ordering::Greater => continue,
                };
                text = format!("{text:0$}{label}", heading.len() + at);
            }
            self.line(self.paint.faint(text.trim_end()));
        }
        for (row, system) in grid.rows.iter().zip(systems) {
            let result = self.paint.validity(row.status, &format!("{:8}", row.word(row.status)));
            let mut text =
                format!("  {}  {result}  {:>5}  ", Align::Left.pad(&system, widest), row.cases.len());
            let mut end = 0;
            for (at, kind) in positions.iter().zip(&grid.faults) {
                let Some(cell) = row.cell(*kind) else { continue };
                text += &" ".repeat(at - end);
                text += &self.paint.validity(cell.status.unwrap_or(Status::Unknown), mark(&cell));
                end = at + 1;
            }
            self.line(text.trim_end().to_owned());
        }
        if !names.is_empty() {
            for line in self.wrapped(&format!("({LEGEND})"), 2) {
                self.line(self.paint.faint(&line));
            }
        }
    }
}

//! The grid of systems and faults as text.

use rashomon_core::FaultKind;

use super::page::Page;
use crate::Status;
use crate::model::systems::Grid;
use crate::text::describe;

const LEGEND: &str = "a fault took effect in a run that was: + valid, X invalid, k known or expected, \
                      ? unknown; - it had no effect; empty: not tried";

/// The mark of a cell. It shows the worst result under the fault, and `-` if the fault had no effect.
fn mark(status: Option<Status>) -> &'static str {
    match status {
        None => "-",
        Some(Status::Valid) => "+",
        Some(Status::Known) => "k",
        Some(Status::Unknown) => "?",
        Some(Status::Invalid) => "X",
    }
}

/// The position of each column, if the headings take turns on this many `lines`.
fn positions(names: &[&str], lines: usize) -> Vec<usize> {
    let mut positions: Vec<usize> = Vec::new();
    for column in 0..names.len() {
        let after_column = positions.last().map_or(0, |previous| previous + 3);
        let after_name = column.checked_sub(lines).map_or(0, |left| positions[left] + names[left].len() + 2);
        positions.push(after_column.max(after_name));
    }
    positions
}

impl Page {
    /// Adds a row for each system. If the names of the faults do not fit on one line, they take turns on
    /// several, and each begins above its column.
    pub(super) fn grid(&mut self, grid: &Grid<'_>) {
        let systems: Vec<String> = grid.rows.iter().map(|row| describe::clean(row.system, 40)).collect();
        let widest =
            systems.iter().map(|name| name.chars().count()).chain(["system".len()]).max().unwrap_or(0);
        let heading = format!("  {:widest$}  {:8}  {:>5}  ", "system", "result", "runs");
        let names: Vec<&str> = grid.faults.iter().map(FaultKind::name).collect();
        let fits = |lines: &usize| {
            let mut ends =
                positions(&names, *lines).into_iter().zip(&names).map(|(at, name)| at + name.len());
            ends.all(|end| heading.len() + end <= self.width)
        };
        let lines = (1..=4).find(fits).unwrap_or(4).min(names.len().max(1));
        let positions = positions(&names, lines);
        self.blank();
        for line in 0..lines {
            let mut text = if line + 1 == lines { heading.clone() } else { String::new() };
            for (at, name) in positions.iter().zip(&names).skip(line).step_by(lines) {
                text = format!("{text:0$}{name}", heading.len() + at);
            }
            self.line(self.paint.faint(text.trim_end()));
        }
        for (row, system) in grid.rows.iter().zip(systems) {
            let result = self.paint.validity(row.status, &format!("{:8}", row.word(row.status)));
            let mut text = format!("  {system:widest$}  {result}  {:>5}  ", row.cases.len());
            let mut end = 0;
            for (at, kind) in positions.iter().zip(&grid.faults) {
                let Some(cell) = row.cell(*kind) else { continue };
                text += &" ".repeat(at - end);
                text += &self.paint.validity(cell.status.unwrap_or(Status::Unknown), mark(cell.status));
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

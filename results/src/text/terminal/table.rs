//! Tables that fit the terminal.

use console::{Alignment, measure_text_width, pad_str};

use super::paint::Paint;
use crate::text::describe;

/// Maximum number of lines of text in the last column. Longer text goes below its row, where lines are
/// longer.
const MAX_LINES: usize = 3;

/// The alignment of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Align {
    /// Text.
    Left,
    /// Numbers.
    Right,
}

impl Align {
    /// Adds spaces until the text takes `width` columns of a terminal, where a character may take two or
    /// none.
    pub fn pad(self, text: &str, width: usize) -> String {
        let alignment = if self == Align::Left { Alignment::Left } else { Alignment::Right };
        pad_str(text, width, alignment, None).into_owned()
    }
}

/// A table with two spaces between its columns.
///
/// The last column gets the remaining width, and its text is wrapped. If that takes many lines, the text goes
/// below the row.
#[derive(Clone, Debug)]
pub struct Table {
    head: Vec<(String, Align)>,
    rows: Vec<Row>,
}

#[derive(Clone, Debug)]
enum Row {
    /// A heading for the rows below.
    Heading(String),
    Cells {
        cells: Vec<String>,
        is_marked: bool,
    },
}

impl Table {
    /// A table without rows.
    pub fn new(head: &[(&str, Align)]) -> Table {
        Table {
            head: head.iter().map(|(name, align)| ((*name).to_owned(), *align)).collect(),
            rows: Vec::new(),
        }
    }

    /// Adds a heading for the next rows.
    pub fn heading(&mut self, text: impl Into<String>) {
        self.rows.push(Row::Heading(text.into()));
    }

    /// Adds a row, with a cell for every column.
    pub fn row(&mut self, cells: Vec<String>) {
        self.marked_row(cells, false);
    }

    /// Adds a row, which is highlighted if `is_marked`.
    pub(crate) fn marked_row(&mut self, cells: Vec<String>, is_marked: bool) {
        assert_eq!(cells.len(), self.head.len(), "a row needs a cell for every column");
        self.rows.push(Row::Cells { cells, is_marked });
    }

    /// The table as text, in lines of at most `width` columns where its cells allow it.
    pub fn render(&self, width: usize) -> String {
        self.lines(0, width, Paint { on: false }, str::to_owned).join("\n")
    }

    /// Renders the lines, indented by `indent` spaces. `mark` highlights marked rows.
    pub(crate) fn lines(
        &self,
        indent: usize,
        width: usize,
        paint: Paint,
        mark: impl Fn(&str) -> String,
    ) -> Vec<String> {
        let cells = |column: usize| {
            self.rows.iter().filter_map(move |row| match row {
                Row::Heading(_) => None,
                Row::Cells { cells, .. } => Some(cells[column].as_str()),
            })
        };
        let widest = |column: usize| {
            let cells = cells(column).chain([self.head[column].0.as_str()]);
            cells.map(measure_text_width).max().unwrap_or(0)
        };
        let last = self.head.len() - 1;
        let widths: Vec<usize> = (0..last).map(widest).collect();
        let before = indent + widths.iter().map(|width| width + 2).sum::<usize>();
        let room = width.saturating_sub(before);
        let longest_word = cells(last).flat_map(|text| text.split(' ')).map(measure_text_width).max();
        let is_below = widest(last) > room.saturating_mul(MAX_LINES) || longest_word > Some(room);
        let (margin, room) =
            if is_below { (indent + 4, width.saturating_sub(indent + 4)) } else { (before, room) };

        let columns = |cells: &[&str]| {
            let mut line = " ".repeat(indent);
            for ((cell, width), (_, align)) in cells.iter().zip(&widths).zip(&self.head) {
                line += &align.pad(cell, *width);
                line += "  ";
            }
            line
        };
        let row = |cells: &[&str]| {
            let mut lines = vec![columns(&cells[..last])];
            let text = match self.head[last].1 {
                Align::Left => wrap(cells[last], room),
                Align::Right => vec![Align::Right.pad(cells[last], widest(last))],
            };
            let mut text = text.into_iter();
            if !is_below {
                lines[0].extend(text.next());
            }
            lines.extend(text.map(|text| " ".repeat(margin) + &text));
            lines.into_iter().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>()
        };

        let head: Vec<&str> = self.head.iter().map(|(name, _)| name.as_str()).collect();
        let mut lines: Vec<String> = row(&head).iter().map(|line| paint.faint(line)).collect();
        for line in &self.rows {
            match line {
                Row::Heading(text) => lines.push(" ".repeat(indent) + text),
                Row::Cells { cells, is_marked } => {
                    let cells: Vec<&str> = cells.iter().map(String::as_str).collect();
                    lines.extend(
                        row(&cells).into_iter().map(|line| if *is_marked { mark(&line) } else { line }),
                    );
                }
            }
        }
        lines
    }
}

/// Wraps text into lines of at most `width` columns. A longer word gets a line of its own. Non-breaking
/// spaces are kept.
pub fn wrap(text: &str, width: usize) -> Vec<String> {
    let text = describe::clean(text, 2000);
    let mut lines: Vec<String> = Vec::new();
    let mut line = String::new();
    for word in text.split(' ').filter(|word| !word.is_empty()) {
        if !line.is_empty() && measure_text_width(&line) + 1 + measure_text_width(word) > width {
            lines.push(std::mem::take(&mut line));
        }
        if !line.is_empty() {
            line.push(' ');
        }
        line.push_str(word);
    }
    if !line.is_empty() {
        lines.push(line);
    }
    lines.into_iter().map(|line| line.replace('\u{a0}', " ")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_column_is_wrapped_or_goes_below() {
        let mut table =
            Table::new(&[("name", Align::Left), ("n", Align::Right), ("what it is", Align::Left)]);
        table.heading("all");
        table.row(vec!["  first".into(), "12".into(), "some words that need more than one line".into()]);
        assert_eq!(
            table.render(40),
            "name      n  what it is\nall\n  first  12  some words that need more\n             than one line"
        );
        assert_eq!(
            table.render(24),
            "name      n\n    what it is\nall\n  first  12\n    some words that need\n    more than one line"
        );
        assert_eq!(table.render(80).lines().count(), 3);
    }

    #[test]
    fn columns_are_aligned_by_their_width_in_a_terminal() {
        let mut table = Table::new(&[("name", Align::Left), ("n", Align::Right)]);
        // Each of these characters takes two columns, and a combining accent takes none.
        table.row(vec!["羅生門".into(), "1".into()]);
        table.row(vec!["Rene\u{301}".into(), "2".into()]);
        assert_eq!(table.render(80), "name    n\n羅生門  1\nRene\u{301}    2");
    }
}

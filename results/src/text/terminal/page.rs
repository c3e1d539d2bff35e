//! Builds terminal output line by line. The verdicts of single runs and of several runs both use these parts.

use rashomon_core::{Validity, inert};

use super::paint::Paint;
use super::table::{Align, Table, wrap};
use crate::model::services::{LEGEND, ServiceTable};
use crate::text::describe;
use crate::{Note, RunFinding, Status};

/// Maximum width of the text: longer lines are hard to read.
const WIDEST: usize = 100;
/// Maximum number of lines in an excerpt: enough for the logs of a node and its client.
const MAX_EXCERPT: usize = 60;
/// Maximum number of notes that are printed without `--verbose`.
const MAX_NOTES: usize = 5;
/// Maximum number of log lines below each note without `--verbose`.
const MAX_NOTE_EXCERPT: usize = 3;

/// How a verdict is printed.
#[derive(Clone, Copy, Debug)]
pub struct Style {
    /// Whether to use colours.
    pub colour: bool,
    /// The width of the terminal in characters.
    pub width: usize,
    /// Whether to print all details instead of one screen.
    pub verbose: bool,
}

impl Default for Style {
    fn default() -> Style {
        Style { colour: false, width: WIDEST, verbose: false }
    }
}

pub(super) struct Page {
    pub(super) lines: Vec<String>,
    pub(super) paint: Paint,
    pub(super) width: usize,
    pub(super) is_verbose: bool,
}

impl Page {
    pub(super) fn new(style: Style) -> Page {
        let width = style.width.min(WIDEST);
        Page { lines: Vec::new(), paint: Paint { on: style.colour }, width, is_verbose: style.verbose }
    }

    /// The text, with a final newline.
    pub(super) fn finish(mut self) -> String {
        self.blank();
        inert(&self.lines.join("\n"), self.paint.on)
    }

    pub(super) fn line(&mut self, line: String) {
        self.lines.push(line);
    }

    /// Ends a paragraph, unless it is empty.
    pub(super) fn blank(&mut self) {
        if self.lines.last().is_some_and(|line| !line.is_empty()) {
            self.lines.push(String::new());
        }
    }

    /// Wraps text into indented lines.
    pub(super) fn wrapped(&self, text: &str, indent: usize) -> Vec<String> {
        let lines = wrap(text, self.width.saturating_sub(indent));
        lines.into_iter().map(|line| " ".repeat(indent) + &line).collect()
    }

    /// Adds a list item with a hanging indent. Any lines after the first are evidence, and keep their form.
    pub(super) fn bullet(&mut self, mark: &str, text: &str) {
        let (text, evidence) = text.split_once('\n').unwrap_or((text, ""));
        let mut lines = self.wrapped(text, 2 + mark.len());
        if let Some(first) = lines.first_mut() {
            *first = format!("  {mark}{}", first.trim_start());
        }
        self.lines.extend(lines);
        self.lines.extend(evidence.lines().map(|line| format!("  {line}")));
    }

    /// The verdict, and the text beside it.
    pub(super) fn banner(&mut self, status: Status, text: &str) {
        let word = status.to_string().to_uppercase();
        // A coloured verdict has a margin on each side.
        let margins = if self.paint.on { 2 } else { 0 };
        let mut lines = self.wrapped(text, word.len() + margins + 2).into_iter();
        let first = self.paint.bold(lines.next().unwrap_or_default().trim_start());
        self.line(format!("{}  {first}", self.paint.banner(status, &word)));
        self.lines.extend(lines.map(|line| self.paint.bold(&line)));
    }

    /// Adds a path or a command. It is never wrapped, so that it can be copied.
    pub(super) fn place(&mut self, name: &str, place: Option<impl ToString>) {
        if let Some(place) = place {
            let name = self.paint.faint(&format!("{name:<6}"));
            self.line(format!("  {name}  {}", describe::command(&place.to_string())));
        }
    }

    /// Adds lines of evidence, such as those of a log, each with its indentation. A summary has room for
    /// about `room` lines of the screen.
    pub(super) fn excerpt(&mut self, lines: &[String], room: usize) {
        let end = self.lines.len() + room;
        for (position, line) in lines.iter().enumerate() {
            let is_full = if self.is_verbose { position == MAX_EXCERPT } else { self.lines.len() >= end };
            if is_full && position + 1 < lines.len() {
                self.line(format!("    and {} more lines in the report", lines.len() - position));
                break;
            }
            let indent = (line.len() - line.trim_start().len()).min(12);
            let text = if self.is_verbose { line.clone() } else { describe::shortened(line, WIDEST * 5 / 3) };
            self.lines.extend(self.wrapped(&text, 4 + indent));
        }
    }

    pub(super) fn notes(&mut self, notes: &[Note], status: Status) {
        let notes: Vec<&Note> =
            notes.iter().filter(|note| self.is_verbose || note.kind.is_in_summary(status)).collect();
        for (position, note) in notes.iter().enumerate() {
            if !self.is_verbose && position == MAX_NOTES && position + 1 < notes.len() {
                self.line(format!("  and {} more notes in the report", notes.len() - position));
                break;
            }
            self.bullet("note: ", &note.text);
            match note.kind {
                // A command must not be wrapped.
                crate::NoteKind::Expectation => self.place("search", note.excerpt.first()),
                crate::NoteKind::Advice => self.place("next", note.excerpt.first()),
                crate::NoteKind::CrashOutput => self.crash_output(&note.excerpt),
                _ => self.excerpt(&note.excerpt, MAX_NOTE_EXCERPT),
            }
        }
    }

    /// Adds the `[[known]]` entries that would accept these findings. They are not wrapped, so that users can
    /// copy them into the system file.
    pub(super) fn entries<'a>(&mut self, findings: impl Iterator<Item = &'a RunFinding>) {
        const HEAD: &str = "[[known]]\n";
        let mut entries = Vec::new();
        for entry in findings.flat_map(|finding| &finding.entry).flat_map(|all| all.split(HEAD).skip(1)) {
            if !entries.contains(&entry) {
                entries.push(entry);
            }
        }
        self.blank();
        let count = if self.is_verbose { entries.len() } else { 1 };
        match entries.len().saturating_sub(count) {
            _ if entries.is_empty() => return,
            0 => self.line("  to accept it, add this to the system file:".to_owned()),
            more => self.line(format!(
                "  to accept it, add this to the system file, with {more} more from the report:"
            )),
        }
        for entry in &entries[..count] {
            self.lines.extend(HEAD.lines().chain(entry.lines()).map(|line| format!("    {line}")));
        }
        self.blank();
    }

    pub(super) fn services(&mut self, services: &ServiceTable) {
        let rows = services.rows();
        let Some((head, rows)) = rows.split_first() else { return };
        // With only one service, the table would repeat the result lines of the trials.
        if services.observed.is_empty() && !self.is_verbose {
            return;
        }
        let mut table = Table::new(&head.iter().map(|name| (name.as_str(), Align::Left)).collect::<Vec<_>>());
        for (service, row) in services.row_names().zip(rows) {
            table.marked_row(row.clone(), services.has_new_finding(service));
        }
        let paint = self.paint;
        self.blank();
        // A wrapped cell would look like another row.
        self.lines.extend(table.lines(2, usize::MAX, paint, |line| paint.validity(Validity::Invalid, line)));
        self.line(paint.faint(&format!("  ({LEGEND})")));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_coloured_banner_fits_the_terminal() {
        let mut page = Page::new(Style { colour: true, width: 80, verbose: false });
        page.banner(Status::Invalid, &"x ".repeat(100));
        let parts = page.lines[0].split('\x1b').filter_map(|part| part.split_once('m'));
        let width: usize = parts.map(|(_, text)| text.len()).sum();
        assert!((79..=80).contains(&width), "{width}");
    }
}

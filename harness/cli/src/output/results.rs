//! How results are printed and written, for one run and for several.

use std::path::PathBuf;

use rashomon_report::index;
use rashomon_results::terminal::{render, render_suite, wrap};
use rashomon_results::{Baseline, Case, Note, NoteKind, Status, StoreError, Suite};
use rashomon_run::{FinishedRun, RunError};
use rashomon_search::sweep::seed_name;

use super::flags::OutputArguments;
use super::{ending, terminal};
use crate::exit::{CommandError, Exit, fail};

/// The details of several live runs that their summary shows besides each verdict.
#[derive(Default)]
pub(crate) struct Highlights {
    /// The first run with a violation.
    pub(crate) example: Option<FinishedRun>,
    pub(crate) notes: Vec<Note>,
    has_runs: bool,
}

impl Highlights {
    pub(crate) fn add(&mut self, run: FinishedRun) {
        let verdict = &run.verdict;
        // Keep a note that some behaviour was never triggered only if every run has that note.
        self.notes.retain(|note| note.kind != NoteKind::NotReached || verdict.notes.contains(note));
        for note in verdict.notes.iter().filter(|note| note.kind.is_in_summary(verdict.status)) {
            let is_needed = match note.kind {
                NoteKind::NotReached => !self.has_runs,
                // A suite says this itself.
                NoteKind::NeverHeld | NoteKind::Expectation => false,
                NoteKind::LostOperations => verdict.status == Status::Invalid && self.example.is_none(),
                NoteKind::Scope | NoteKind::IgnoredKeys => !self.notes.contains(note),
                kind => self.notes.iter().all(|other| other.kind != kind),
            };
            if is_needed {
                self.notes.push(note.clone());
            }
        }
        self.has_runs = true;
        if verdict.status == Status::Invalid {
            self.example.get_or_insert(run);
        }
    }
}

/// The stored record of a suite that has begun. It stays if the command is killed or fails, and keeps the
/// folder from looking valid.
#[must_use]
pub(crate) struct Unfinished {
    file: PathBuf,
}

impl Unfinished {
    /// Stores a record from [`Suite::begun`], and shows it in the index.
    pub(crate) fn store(suite: &Suite, output: &OutputArguments) -> Result<Unfinished, CommandError> {
        let file = suite.write_beside_runs(&output.out).map_err(|error| CommandError::harness(&error))?;
        index::write(&output.out).map_err(|error| CommandError::harness(&error))?;
        Ok(Unfinished { file })
    }

    /// Removes the record of a command that ends with a usage error, and so has no results.
    pub(crate) fn withdraw(self, output: &OutputArguments) {
        if let Err(error) = self.remove().and_then(|()| index::write(&output.out)) {
            fail(Exit::Harness, &error);
        }
    }

    fn remove(self) -> Result<(), StoreError> {
        Suite::remove(&self.file)
    }
}

/// Prints the verdict on a run for people.
pub(crate) fn print(outcome: &FinishedRun) {
    out!("{}", outcome.render(|shown| render(shown, terminal::style())));
}

/// Prints the result of a command with one run, and reports it for a CI system.
pub(crate) fn conclude(outcome: Result<FinishedRun, RunError>, name: &str, output: &OutputArguments) -> Exit {
    let outcome = match outcome {
        Ok(outcome) => outcome,
        Err(error) => return fail((&error).into(), &error),
    };
    if output.json {
        outln!("{}", serde_json::to_string_pretty(&outcome.verdict).expect("a verdict is plain data"));
    } else {
        print(&outcome);
    }
    ending::report_suite(Suite { notes: outcome.verdict.notes.clone(), ..suite_of(name, &outcome) });
    match outcome.failure {
        Some(error) => fail(Exit::Harness, &error),
        None => outcome.verdict.status.into(),
    }
}

/// Like [`conclude`]. With a baseline, the result is a suite of one case, since only a suite has changes.
pub(crate) fn conclude_since(
    baseline: Option<Baseline>,
    outcome: Result<FinishedRun, RunError>,
    name: &str,
    output: &OutputArguments,
) -> Exit {
    match outcome {
        Ok(run) if baseline.is_some() => {
            let failed = run.failure.as_ref().map_or(Exit::Valid, |error| fail(Exit::Harness, error));
            let mut suite = suite_of(name, &run).with_baseline(baseline);
            let mut highlights = Highlights::default();
            highlights.add(run);
            suite.notes = highlights.notes;
            conclude_suite(&suite, None, highlights.example.as_ref(), output).max(failed)
        }
        outcome => conclude(outcome, name, output),
    }
}

fn suite_of(name: &str, run: &FinishedRun) -> Suite {
    let info = run.verdict.info.clone();
    let case = Case::new(seed_name(info.seed.unwrap_or_default()), &run.verdict);
    Suite::new(name, info, 1, vec![case], Vec::new())
}

/// Sorts items by the findings of their runs, in the order in which the suite lists these.
pub(crate) fn sort_by_finding<T>(suite: &Suite, items: &mut [T], run: impl Fn(&T) -> &FinishedRun) {
    let groups = suite.findings();
    items.sort_by_cached_key(|item| {
        let folder = Some(run(item).folder.path().display().to_string());
        let has_run = |cases: &[&Case]| cases.iter().any(|case| case.info.run == folder);
        groups.iter().take_while(|group| !has_run(&group.cases)).count()
    });
}

/// Writes the results of a command with several cases beside its runs, and prints them. They replace its
/// `unfinished` record.
pub(crate) fn conclude_suite(
    suite: &Suite,
    unfinished: Option<Unfinished>,
    example: Option<&FinishedRun>,
    output: &OutputArguments,
) -> Exit {
    let mut suite = suite.clone();
    suite.notes.splice(..0, suite.info.expectation(suite.status));
    let mut table = None;
    let kept = suite
        .write_beside_runs(&output.out)
        .and_then(|file| suite.write_grades_beside(&file).map(|written| table = written))
        .and_then(|()| unfinished.map_or(Ok(()), Unfinished::remove))
        .and_then(|()| index::write(&output.out));
    let kept = kept.map_or_else(|error| fail(Exit::Harness, &error), |_| Exit::Valid);
    if output.json {
        outln!("{}", serde_json::to_string_pretty(&suite).expect("a suite is plain data"));
    } else {
        print_suite(&suite, example);
        if suite.has_several_systems() {
            outln!("\n  index   {}", output.out.join("index.html").display());
        }
        if let Some(table) = table {
            outln!("  table   {}", table.display());
        }
    }
    let exit = Exit::from(suite.status).max(kept);
    ending::report_suite(suite);
    exit
}

/// Prints `text` wrapped to the terminal width, with `mark` before the first line.
pub(crate) fn print_paragraph(mark: &str, text: &str) {
    let margin = 2 + mark.chars().count();
    let lines = wrap(text, terminal::style().width.min(100).saturating_sub(margin));
    for (number, line) in lines.iter().enumerate() {
        let mark = if number == 0 { mark } else { "" };
        outln!("  {mark:<width$}{line}", width = margin - 2);
    }
}

/// Prints a suite for people, with the evidence of one run that has a violation.
pub(crate) fn print_suite(suite: &Suite, example: Option<&FinishedRun>) {
    let style = terminal::style();
    match example {
        // With `--verbose`, each run has printed its own evidence.
        Some(run) if !style.verbose => {
            out!("{}", run.render(|shown| render_suite(suite, Some(shown), style)));
        }
        _ => out!("{}", render_suite(suite, None, style)),
    }
}

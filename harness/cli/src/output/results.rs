//! How results are printed and written, for one run and for several.

use rashomon_core::Validity;
use rashomon_results::store::{append_text, write_text};
use rashomon_results::terminal::{Shown, render, services, wrap};
use rashomon_results::{Case, RunVerdict, Suite, assertions, index, junit, markdown, untested};
use rashomon_run::search::sweep::{describe, is_vacuous};
use rashomon_run::{FinishedRun, Plan, RunError};

use super::flags::{FileArguments, OutputArguments};
use super::terminal;
use crate::exit::{Exit, fail};

/// How many failed cases of a suite are listed on the terminal.
const FAILURES: usize = 10;

/// Prints the verdict on a run for people.
pub(crate) fn print(outcome: &FinishedRun) {
    let report = outcome.folder.report_file();
    let shrunk = outcome.folder.shrunk().ok().flatten();
    let shown = Shown {
        verdict: &outcome.verdict,
        plan: Some(&outcome.plan),
        history: Some(&outcome.history),
        shrunk: shrunk.as_ref(),
        run: Some(outcome.folder.path()),
        report: Some(&report),
        colour: terminal::has_colour(),
        width: terminal::width(),
    };
    out!("{}", render(&shown));
}

/// Prints the result of a command with one run, and writes the files that were asked for.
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
    let info = outcome.verdict.info.clone();
    let case = Case::new(seed_name(info.seed.unwrap_or_default()), &outcome.verdict);
    let written = write_files(&Suite::new(name, info, 1, vec![case], Vec::new()), &output.files);
    let exit = match outcome.failure {
        Some(error) => fail(Exit::Harness, &error),
        None => outcome.verdict.status.into(),
    };
    exit.max(written)
}

/// The case name of a seed in a suite.
pub(crate) fn seed_name(seed: u64) -> String {
    format!("seed {seed}")
}

/// The case of a seed in a sweep, with a description of its drawn plan.
pub(crate) fn swept_case(plan: &Plan, verdict: &RunVerdict) -> Case {
    let mut case = Case { vacuous: is_vacuous(verdict), ..Case::new(seed_name(plan.seed.0), verdict) };
    case.details.insert("profile".to_owned(), describe(plan).into());
    case
}

/// Writes the results of a command with several cases beside its runs, and prints them.
pub(crate) fn conclude_suite(suite: &Suite, output: &OutputArguments) -> Exit {
    let kept = suite.write_beside_runs(&output.out).and_then(|_| index::write(&output.out));
    let kept = kept.map_or_else(|error| fail(Exit::Harness, &error), |_| Exit::Valid);
    if output.json {
        outln!("{}", serde_json::to_string_pretty(suite).expect("a suite is plain data"));
    } else {
        print_suite(suite);
    }
    Exit::from(suite.status).max(kept).max(write_files(suite, &output.files))
}

/// Prints `text` wrapped to the terminal width, with `mark` before the first line.
pub(crate) fn print_paragraph(mark: &str, text: &str) {
    let margin = 2 + mark.chars().count();
    let lines = wrap(text, terminal::width().min(100).saturating_sub(margin));
    for (number, line) in lines.iter().enumerate() {
        let mark = if number == 0 { mark } else { "" };
        outln!("  {mark:<width$}{line}", width = margin - 2);
    }
}

/// Prints a suite for people: the verdict, and the cases that are not valid.
pub(crate) fn print_suite(suite: &Suite) {
    let seconds = suite.info.seconds;
    outln!("{}  {}", suite.status.to_string().to_uppercase(), suite.name);
    print_paragraph("", &format!("{}, in {seconds:.1} s", suite.summary));
    for problem in &suite.problems {
        print_paragraph("also: ", problem);
    }
    for (label, text) in untested::listed(&suite.untested_faults) {
        print_paragraph(label, &text);
    }
    let findings = suite.findings();
    for group in findings.iter().take(FAILURES) {
        let text = format!("{}, in {}; the simplest:", group.title, group.frequency());
        print_paragraph(&format!("{}: ", group.finding.label()), &text);
        print_case(group.cases[0], &group.finding.sentence);
        for line in group.finding.advice() {
            outln!("{line}");
        }
    }
    for entry in &suite.unused_known {
        print_paragraph("unused: ", &entry.unused_line());
    }
    let failed = suite.cases.iter().filter(|case| case.valid != Validity::Valid && !case.vacuous);
    let mut others: Vec<&Case> = failed.filter(|case| case.findings.is_empty()).collect();
    others.sort_by_key(|case| std::cmp::Reverse(case.valid));
    others.iter().take(FAILURES).for_each(|case| print_case(case, &case.summary));
    match findings.len().saturating_sub(FAILURES) + others.len().saturating_sub(FAILURES) {
        0 => {}
        more => outln!("  and {more} more"),
    }
    let table = services(&suite.services());
    if !table.is_empty() {
        outln!("{}\n", table.join("\n"));
    }
    if !suite.never_held.is_empty() {
        outln!("  assertions that held in no run:");
        for line in assertions::listed(&suite.never_held) {
            print_paragraph("- ", &line);
        }
    }
}

fn print_case(case: &Case, text: &str) {
    print_paragraph("", &format!("{}: {text}", case.name));
    if let Some(command) = &case.info.command {
        outln!("  again   {command}");
    }
}

/// Writes the files for a CI system.
pub(crate) fn write_files(suite: &Suite, files: &FileArguments) -> Exit {
    let junit = files.junit.as_deref().map(|path| (path, write_text(path, &junit::render_suite(suite))));
    // Several commands of one CI job share the file of its summary.
    let summary = files.summary.as_deref().map(|path| (path, append_text(path, &markdown::render(suite))));
    let mut exit = Exit::Valid;
    for (path, written) in junit.into_iter().chain(summary) {
        if let Err(error) = written {
            exit = fail(Exit::Harness, &format!("{}: {error}", path.display()));
        }
    }
    exit
}

//! The results of the zoo in tables and sentences.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_results::terminal::{Align, Table};
use rashomon_search::zoo::{Examination, SearchResult, Variant, ZooOutcome};

/// The columns of results: their titles, and which of them are numbers.
const COLUMNS: [(&str, Align); 7] = [
    ("result", Align::Left),
    ("in simulation", Align::Right),
    ("seeds", Align::Right),
    ("time", Align::Right),
    ("live", Align::Right),
    ("time", Align::Right),
    ("found by", Align::Left),
];

/// The display name of the variant.
pub(super) fn name(examination: &Examination) -> String {
    match examination.variant {
        Variant::Correct => "correct".to_owned(),
        Variant::Flawed => "known to fail".to_owned(),
        Variant::Bug { bug, .. } => bug.to_owned(),
        Variant::Allowed { behaviour } => format!("{behaviour} (allowed)"),
    }
}

/// The outcome in a word or two; outcomes that fail the zoo are in capitals.
pub(super) fn state(examination: &Examination) -> &'static str {
    match (examination.outcome, examination.variant) {
        (ZooOutcome::Expected, Variant::Correct) => "no violation",
        (ZooOutcome::Expected, Variant::Flawed | Variant::Bug { .. }) => "found",
        (ZooOutcome::Expected, Variant::Allowed { .. }) => "not reported",
        (ZooOutcome::NotRun, _) => "not run",
        (ZooOutcome::Interrupted, _) => "interrupted",
        (ZooOutcome::Failed, _) => "FAILED",
        (ZooOutcome::NotSeen, _) => "NOT SEEN",
        (ZooOutcome::Missed, _) => "MISSED",
        (ZooOutcome::FalsePositive, _) => "FALSE POSITIVE",
    }
}

/// The outcome in a sentence.
pub(super) fn explain(examination: &Examination) -> String {
    let searches: Vec<&SearchResult> = std::iter::once(&examination.sim).chain(&examination.live).collect();
    let runs: u64 = searches.iter().map(|search| search.runs).sum();
    let by = found_by(examination);
    match (examination.outcome, examination.variant) {
        (ZooOutcome::Expected, Variant::Correct) => format!("no violation in {runs} runs"),
        (ZooOutcome::Expected, Variant::Flawed | Variant::Bug { .. }) => format!("found by {by}"),
        (ZooOutcome::Expected, Variant::Allowed { .. }) => {
            let seen: u64 = searches.iter().map(|search| search.seen).sum();
            format!("occurred in {seen} of {runs} runs, and was never reported")
        }
        (ZooOutcome::NotRun, _) => "not run".to_owned(),
        (ZooOutcome::Interrupted, _) => format!("interrupted after {runs} runs"),
        (ZooOutcome::Failed, _) => {
            let first = searches.iter().find_map(|search| search.problems.first());
            first.cloned().unwrap_or_else(|| "a run failed".to_owned())
        }
        (ZooOutcome::NotSeen, _) => format!("the allowed behaviour never occurred in {runs} runs"),
        (ZooOutcome::Missed, _) => format!("not found in {runs} runs"),
        (ZooOutcome::FalsePositive, _) => format!("a violation was reported by {by}, and there is none"),
    }
}

/// Returns false for the columns about real processes if there are no such results.
fn has_column(examinations: &[Examination], column: usize) -> bool {
    !(4..6).contains(&column) || examinations.iter().any(|one| one.live.is_some())
}

/// The table for a terminal of that width: with fewer columns where not all of them fit.
pub(super) fn for_terminal(examinations: &[Examination], width: usize) -> String {
    let choices: [&[usize]; 4] = [&[0, 1, 2, 3, 4, 5, 6], &[0, 1, 2, 3, 4, 5], &[0, 1, 2, 4], &[0, 1, 2]];
    let tables = choices.iter().map(|columns| {
        let columns = columns.iter().copied().filter(|column| has_column(examinations, *column));
        table(examinations, &columns.collect::<Vec<_>>())
    });
    let mut tables = tables.map(|table| table.render(usize::MAX));
    let fits = |text: &String| text.lines().all(|line| line.chars().count() <= width);
    tables.find(fits).unwrap_or_else(|| table(examinations, &[0]).render(width))
}

fn table(examinations: &[Examination], columns: &[usize]) -> Table {
    let head: Vec<_> =
        std::iter::once(("", Align::Left)).chain(columns.iter().map(|column| COLUMNS[*column])).collect();
    let mut table = Table::new(&head);
    for of_one in examinations.chunk_by(|one, next| one.system == next.system) {
        table.heading(of_one[0].system);
        for one in of_one {
            let cells = cells(one);
            let cells = columns.iter().map(|column| cells[*column].clone());
            table.row(std::iter::once(format!("  {}", name(one))).chain(cells).collect());
        }
    }
    table
}

/// The table for a page, in Markdown.
pub(super) fn for_page(examinations: &[Examination]) -> String {
    let columns: Vec<usize> = (0..COLUMNS.len()).filter(|column| has_column(examinations, *column)).collect();
    let titles = ["system", "variant"].into_iter().chain(columns.iter().map(|column| COLUMNS[*column].0));
    let head: Vec<String> = titles.map(str::to_owned).collect();
    let rows = examinations.iter().map(|one| {
        let cells = cells(one);
        let cells = columns.iter().map(|column| cells[*column].clone());
        [one.system.to_owned(), name(one)].into_iter().chain(cells).collect::<Vec<_>>()
    });
    let rows: Vec<Vec<String>> = std::iter::once(head).chain(rows).collect();
    let widest = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let widths: Vec<usize> = (0..rows[0].len()).map(widest).collect();
    let line = |row: &Vec<String>| {
        let cells = row.iter().zip(&widths).map(|(cell, width)| format!("| {cell:<width$} "));
        cells.collect::<String>() + "|"
    };
    let mut lines: Vec<String> = rows.iter().map(line).collect();
    let rule = lines[0].chars().map(|next| if next == '|' { '|' } else { '-' }).collect();
    lines.insert(1, rule);
    lines.join("\n")
}

/// Formats the results for one bug or system as a table row.
fn cells(examination: &Examination) -> [String; 7] {
    let dash = || "-".to_owned();
    let result = |search: &SearchResult| match examination.variant {
        Variant::Correct if search.runs == 1 => "1 run".to_owned(),
        Variant::Correct => format!("{} runs", search.runs),
        Variant::Flawed | Variant::Bug { .. } => format!("{}/{}", search.found, search.searches),
        Variant::Allowed { .. } => format!("{}/{}", search.seen, search.runs),
    };
    let time =
        |search: &SearchResult| search.median_ms.map_or_else(dash, |ms| short(Duration::from_millis(ms)));
    let live = examination.live.as_ref();
    [
        state(examination).to_owned(),
        result(&examination.sim),
        examination.sim.median_seeds.map_or_else(dash, |seeds| seeds.to_string()),
        time(&examination.sim),
        live.map_or_else(dash, result),
        live.map_or_else(dash, time),
        found_by(examination),
    ]
}

/// A time with two or three digits.
fn short(time: Duration) -> String {
    match time.as_millis() {
        0 => "< 1 ms".to_owned(),
        ms @ 1..1000 => format!("{ms} ms"),
        _ => format!("{:.1} s", time.as_secs_f64()),
    }
}

/// The checkers that reported a violation, in simulation or against real processes.
fn found_by(examination: &Examination) -> String {
    let live = examination.live.iter().flat_map(|live| &live.found_by);
    let names: BTreeSet<&str> = examination.sim.found_by.iter().chain(live).map(String::as_str).collect();
    names.into_iter().collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use rashomon_plan::registry;
    use rashomon_search::zoo::Subject;

    use super::*;

    fn search(found: u64, found_by: &[&str]) -> SearchResult {
        SearchResult {
            searches: 5,
            found,
            runs: 10_000,
            seen: 10_000,
            median_seeds: Some(1999),
            median_ms: Some(123_456),
            found_by: found_by.iter().map(|&name| name.to_owned()).collect(),
            ..SearchResult::default()
        }
    }

    fn systems() -> impl Iterator<Item = rashomon_core::SystemInfo> {
        static REGISTER: std::sync::Once = std::sync::Once::new();
        REGISTER.call_once(|| {
            registry::extend(crate::dispatch::with_builtin(crate::Extensions::default())).unwrap();
        });
        registry::systems().into_iter().map(|entry| entry.info)
    }

    /// Results for all subjects, with large numbers to test column widths.
    fn all(with_live: bool) -> Vec<Examination> {
        let subjects = Subject::all(systems());
        let examine = |subject: &Subject| {
            let search = search(5, &["atomic-commitment", "invariants", "linearizable-register"]);
            Examination::new(subject, Some(search.clone()), with_live.then_some(search))
        };
        subjects.iter().map(examine).collect()
    }

    #[test]
    fn the_table_fits_the_terminal_with_as_many_columns_as_possible() {
        for (width, with_live) in [(80, false), (80, true), (100, true), (180, true)] {
            let shown = for_terminal(&all(with_live), width);
            let widest = shown.lines().map(|line| line.chars().count()).max();
            assert!(widest <= Some(width), "{width}:\n{shown}");
            assert!(shown.contains("in simulation"), "{width}:\n{shown}");
            assert_eq!(shown.contains("found by"), width == 180);
        }
    }

    #[test]
    fn a_page_has_seeds_and_times_of_simulation_and_of_real_processes() {
        let subjects = Subject::all(systems().filter(|info| info.name == "raft"));
        let subject = subjects.iter().find(|subject| subject.variant.name() == Some("local-read")).unwrap();
        let sim = SearchResult { median_seeds: Some(7), median_ms: Some(340), ..search(5, &["invariants"]) };
        let live = SearchResult { median_seeds: Some(1), median_ms: Some(20_500), ..search(4, &["lock"]) };
        let page = for_page(&[Examination::new(subject, Some(sim), Some(live))]);
        let row: Vec<&str> = page.lines().nth(2).unwrap().split('|').map(str::trim).collect();
        let expected = [
            "",
            "raft",
            "local-read",
            "MISSED",
            "5/5",
            "7",
            "340 ms",
            "4/5",
            "20.5 s",
            "invariants, lock",
            "",
        ];
        assert_eq!(row, expected);
    }

    #[test]
    fn a_page_has_no_empty_columns_for_real_processes() {
        for with_live in [false, true] {
            assert_eq!(for_page(&all(with_live)).contains("| live "), with_live);
        }
    }

    #[test]
    fn what_was_not_tried_is_a_dash() {
        let subject = &Subject::all(systems().filter(|info| info.name == "echo"))[0];
        let nothing = SearchResult { searches: 1, runs: 50, ..SearchResult::default() };
        let examination = Examination::new(subject, Some(nothing), None);
        assert_eq!(cells(&examination), ["no violation", "50 runs", "-", "-", "-", "-", ""]);
    }

    #[test]
    fn times_have_the_digits_that_matter() {
        let times = [0, 7, 999, 1000, 61_740].map(|ms| short(Duration::from_millis(ms)));
        assert_eq!(times, ["< 1 ms", "7 ms", "999 ms", "1.0 s", "61.7 s"]);
    }
}

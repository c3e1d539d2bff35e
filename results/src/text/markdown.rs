//! A summary in Markdown, for the page of a CI job.

use std::fmt::Write as _;
use std::time::Duration;

use rashomon_core::Validity;

use crate::model::services::LEGEND;
use crate::model::{assertions, trials, untested};
use crate::text::describe;
use crate::{Case, Status, Suite};

/// Maximum number of cases listed: a job page has little room, and the worst come first.
const CASES: usize = 100;

/// The verdict, and a table of cases with the command that repeats each.
pub fn render(suite: &Suite) -> String {
    let services = suite.services();
    let checked = services.headline().map(|text| format!(" ({text})")).unwrap_or_default();
    let mut page = format!("## {}: {}{checked}\n\n", word(suite.status), text(&suite.name));
    if let Some(group) = suite.findings().first().filter(|group| group.finding.entry.is_some()) {
        let _ = writeln!(page, "**{}**\n", text(&group.finding.sentence));
        for line in &group.finding.new_lines {
            let _ = writeln!(page, "- {}\n", text(line));
        }
    }
    page.push_str(&text(&suite.summary));
    let _ = writeln!(page, ", in {}", describe::span(Duration::from_secs_f64(suite.info.seconds)));
    for problem in &suite.problems {
        let _ = writeln!(page, "\n**{}**", text(problem));
    }
    findings(suite, &mut page);
    for (number, row) in services.rows().iter().enumerate() {
        let cells = row.iter().fold("|".to_owned(), |line, cell| format!("{line} {} |", text(cell)));
        let _ = match number {
            0 => writeln!(page, "\nEach cell has {LEGEND}.\n\n{cells}\n|{}", "---|".repeat(row.len())),
            _ => writeln!(page, "{cells}"),
        };
    }
    let tally =
        trials::tally(suite.cases.iter().flat_map(|case| &case.trials)).map(|text| ("trials: ", text));
    let notes = suite.notes.iter().filter(|note| note.kind.is_in_summary(suite.status));
    let gaps = [services.gaps(), untested::listed(&suite.untested_faults)].concat();
    for (label, line) in tally.into_iter().chain(gaps).chain(notes.map(|note| ("note: ", note.text.clone())))
    {
        let _ = writeln!(page, "\n**{}** {}", label.trim_end(), text(&line));
    }
    if !suite.never_held.is_empty() {
        page.push_str("\nAssertions that held in no run:\n\n");
        for line in assertions::listed(&suite.never_held) {
            let _ = writeln!(page, "- {}", text(&line));
        }
    }
    if !suite.cases.is_empty() {
        page.push_str(
            "\n| result | case | what was found | time | repeat it with |\n|---|---|---|---|---|\n",
        );
    }
    for case in suite.worst_first().into_iter().take(CASES) {
        let system =
            case.info.system.as_deref().filter(|system| !case.name.contains(system)).unwrap_or_default();
        let _ = writeln!(
            page,
            "| {} | {} | {} | {} | {} |",
            result(case),
            text(format!("{system} {}", case.name).trim_start()),
            if case.valid == Validity::Valid {
                String::new()
            } else {
                text(&describe::shortened(&case.summary, 200))
            },
            describe::span(Duration::from_secs_f64(case.info.seconds)),
            case.info.again().map(code).unwrap_or_default()
        );
    }
    if suite.cases.len() > CASES {
        let _ = writeln!(page, "\nand {} more", suite.cases.len() - CASES);
    }
    page.push('\n');
    page
}

/// Lists each finding with its reason, or with the entry that would accept it.
fn findings(suite: &Suite, page: &mut String) {
    for group in suite.findings().iter().take(CASES) {
        let (finding, frequency) = (group.finding, group.frequency());
        let (label, signature, sentence) = (finding.label(), text(group.title), text(&finding.sentence));
        let _ = writeln!(page, "\n**{label}: {signature}**, in {frequency}: {sentence}");
        if let Some(entry) = &finding.known {
            let _ = writeln!(page, "\nReason: {}", text(&entry.reason_line()));
        }
        if let Some(entry) = &finding.entry {
            let _ = writeln!(page, "\nTo accept it, add this to the system file:\n\n```toml\n{entry}```");
        }
    }
    for entry in &suite.unused_known {
        let _ = writeln!(page, "\n{}", text(&entry.unused_line()));
    }
}

fn word(status: Status) -> String {
    status.to_string().to_uppercase()
}

fn result(case: &Case) -> String {
    match case.status {
        Status::Valid | Status::Known => case.status.to_string(),
        Status::Unknown if case.vacuous => "proved nothing".to_owned(),
        Status::Unknown | Status::Invalid => format!("**{}**", word(case.status)),
    }
}

/// Escapes text for a table cell.
pub(crate) fn text(text: &str) -> String {
    let mut out = String::new();
    for next in describe::clean(text, 1000).chars() {
        match next {
            '<' => out.push_str("&lt;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '\\' => out.extend(['\\', next]),
            next => out.push(next),
        }
    }
    out
}

/// Formats a command for a table cell. An unescaped `|` would end the cell, even in code.
fn code(command: &str) -> String {
    format!("`{}`", describe::clean(command, 1000).replace('`', "'").replace('|', "\\|"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunInfo;

    #[test]
    fn the_worst_cases_come_first_and_nothing_breaks_the_table() {
        let case = |seed: u64, valid, summary: &str| {
            let info = RunInfo {
                system: Some("raft".into()),
                command: Some(format!("rashomon test raft --seed {seed}")),
                seconds: 15.25,
                ..RunInfo::default()
            };
            Case::plain(format!("seed {seed}"), valid, summary.to_owned(), info)
        };
        let cases = vec![case(1, Validity::Valid, "fine"), case(2, Validity::Invalid, "stale | <b>read</b>")];
        let info = RunInfo { seconds: 31.0, ..RunInfo::default() };
        let suite = Suite::new("test raft", info, 3, cases, vec![]);
        assert_eq!(
            render(&suite),
            "## INVALID: test raft\n\n2 cases: 1 valid, 1 invalid, 0 unknown, in 31.00 s\n\n\
             **1 of 3 cases did not run**\n\n\
             | result | case | what was found | time | repeat it with |\n|---|---|---|---|---|\n\
             | **INVALID** | raft seed 2 | stale \\| &lt;b>read&lt;/b> | 15.25 s | `rashomon test raft --seed 2` |\n\
             | valid | raft seed 1 |  | 15.25 s | `rashomon test raft --seed 1` |\n\n"
        );
    }
}

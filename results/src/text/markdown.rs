//! A summary in Markdown, for the page of a CI job.

use std::fmt::Write as _;
use std::time::Duration;

use rashomon_core::Validity;

use crate::model::services::LEGEND;
use crate::model::systems::Grid;
use crate::model::{assertions, trials};
use crate::text::describe;
use crate::{Baseline, Case, Status, Suite, counted};

/// Maximum number of cases listed: a job page has little room, and the worst come first.
const CASES: usize = 100;
/// The cases that have found nothing are listed only if there are at most this many.
const FEW_CASES: usize = 5;
/// Maximum size of a block of code in bytes. Trackers and job pages limit the size of a text.
pub const MAX_BLOCK: usize = 20_000;

/// The verdict, and a table of cases with the command that repeats each.
pub fn render(suite: &Suite) -> String {
    let services = suite.services();
    let checked = suite.headline().map_or_default(|headline| format!(" ({})", text(&headline)));
    let mut page = format!("## {}: {}{checked}\n\n", word(suite.status), text(&suite.name));
    if let Some(baseline) = &suite.baseline {
        let _ = writeln!(page, "**{}**\n", text(&baseline.to_string()));
    }
    if let Some(group) = suite.findings().first().filter(|group| group.finding.entry.is_some()) {
        let _ = writeln!(page, "**{}**\n", text(&group.finding.sentence));
        for line in &group.finding.new_lines {
            let _ = writeln!(page, "- {}\n", text(line));
        }
    }
    page.push_str(&text(&suite.summary));
    let _ = writeln!(page, ", in {}", describe::span(Duration::from_secs_f64(suite.info.seconds)));
    for problem in &suite.problems {
        let (first, rest) = problem.split_once('\n').unwrap_or((problem, ""));
        let _ = writeln!(page, "\n**{}**", text(first));
        if !rest.is_empty() {
            let _ = writeln!(page, "\n{}", block("text", rest));
        }
    }
    findings(suite, &mut page);
    if suite.has_several_systems() {
        grid(&Grid::of(suite), &mut page);
    }
    for (number, row) in services.rows().iter().enumerate() {
        let cells = row.iter().fold("|".to_owned(), |line, cell| format!("{line} {} |", text(cell)));
        let _ = match number {
            0 => writeln!(page, "\nEach cell has {LEGEND}.\n\n{cells}\n|{}", "---|".repeat(row.len())),
            _ => writeln!(page, "{cells}"),
        };
    }
    let tally =
        trials::tally(suite.cases.iter().flat_map(|case| &case.trials)).map(|text| (trials::LABEL, text));
    let notes = suite.notes.iter().filter(|note| note.kind.is_in_summary(suite.status));
    let gaps =
        [suite.remarks(), services.gaps(), suite.untested(|fault| fault.partial || !fault.possible)].concat();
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
    // Any sweep has some seeds that test too little. They matter only if they make it unknown.
    let is_routine =
        |case: &Case| case.status == Status::Valid || case.vacuous && suite.status != Status::Unknown;
    let routine = suite.cases.iter().filter(|case| is_routine(case)).count();
    let listed = if routine > FEW_CASES { suite.cases.len() - routine } else { suite.cases.len() }.min(CASES);
    if listed > 0 {
        page.push_str(
            "\n| result | case | what was found | time | repeat it with |\n|---|---|---|---|---|\n",
        );
    }
    let is_listed = |case: &&Case| routine <= FEW_CASES || !is_routine(case);
    for case in suite.worst_first().into_iter().filter(is_listed).take(listed) {
        let _ = writeln!(
            page,
            "| {} | {} | {} | {} | {} |",
            result(case),
            text(&case.full_name()),
            if case.valid == Validity::Valid {
                String::new()
            } else {
                text(&describe::shortened(&case.summary, 200))
            },
            describe::span(Duration::from_secs_f64(case.info.seconds)),
            case.info.again().map_or_default(code).replace('|', "\\|")
        );
    }
    if listed < suite.cases.len() {
        let again = suite.info.again().map_or_default(|command| format!(" {} repeats all.", code(command)));
        let _ = writeln!(
            page,
            "\nNot listed: {}.{again}",
            counted((suite.cases.len() - listed) as u64, "case", "cases")
        );
    }
    page.push('\n');
    page
}

/// Whether a file that begins with `head` is a summary, of a suite or of a comparison.
pub(crate) fn is_summary(head: &str) -> bool {
    let heading = head.strip_prefix("## ").and_then(|heading| heading.split_once(": "));
    heading.is_some_and(|(word, _)| ["VALID", "KNOWN", "DAMAGED", "UNKNOWN", "INVALID"].contains(&word))
}

/// Lists each finding with its reason, or with the entry that would accept it.
fn findings(suite: &Suite, page: &mut String) {
    for group in suite.findings().iter().take(CASES) {
        let (finding, frequency) = (group.finding, group.frequency());
        let (label, signature, sentence) = (suite.label(group), text(group.title), text(&finding.sentence));
        let system = if suite.has_several_systems() {
            format!(" of {}", text(group.cases[0].system()))
        } else {
            String::new()
        };
        let _ = writeln!(page, "\n**{label}: {signature}**, in {frequency}{system}: {sentence}");
        if let Some(entry) = &finding.known {
            let _ = writeln!(page, "\nReason: {}", text(&entry.reason_line()));
        }
        if let Some(entry) = &finding.entry {
            let _ =
                writeln!(page, "\nTo accept it, add this to the system file:\n\n{}", block("toml", entry));
        }
    }
    for (label, line, command) in suite.baseline.iter().flat_map(Baseline::gone).take(CASES) {
        let check = command.map_or_default(|command| format!("; check it with {}", code(command)));
        let _ = writeln!(page, "\n**{label}:** {}{check}", text(&line));
    }
    for entry in &suite.unused_known {
        let _ = writeln!(page, "\n{}", text(&entry.unused_line()));
    }
}

/// Adds a table of systems and faults.
fn grid(grid: &Grid<'_>, page: &mut String) {
    let faults =
        grid.faults.iter().fold(String::new(), |line, kind| format!("{line} {} |", text(kind.name())));
    let _ = writeln!(page, "\n| system | result | runs |{faults}\n|{}", "---|".repeat(grid.faults.len() + 3));
    for row in &grid.rows {
        let word = |status| match status {
            Status::Valid | Status::Known => row.word(status),
            Status::Unknown | Status::Invalid => format!("**{}**", row.word(status)),
        };
        let _ = write!(page, "| {} | {} | {} |", text(row.system), word(row.status), row.cases.len());
        for kind in &grid.faults {
            let cell = row.cell(*kind).map(|cell| match cell.status {
                None => "no effect".to_owned(),
                Some(_) if cell.is_vacuous() => "proved nothing".to_owned(),
                Some(status) => word(status),
            });
            let _ = write!(page, " {} |", cell.unwrap_or_default());
        }
        page.push('\n');
    }
    page.push_str("\nA cell has the worst run in which the fault took effect. An empty one was not tried.\n");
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

/// Escapes text, for a table cell or the start of a line too.
pub fn text(text: &str) -> String {
    let mut out = String::new();
    for next in describe::clean(text, 1000).chars() {
        match next {
            '<' => out.push_str("&lt;"),
            '&' => out.push_str("&amp;"),
            '|' | '*' | '_' | '`' | '[' | ']' | '\\' | '~' | '$' => out.extend(['\\', next]),
            '#' | '>' if out.trim_start().is_empty() => out.extend(['\\', next]),
            next => out.push(next),
        }
    }
    out
}

/// Formats a command as code. In a table cell, each `|` must then be escaped.
fn code(command: &str) -> String {
    let command = describe::command(command);
    let fence = fence(&command, 1);
    let margin = if fence.len() > 1 { " " } else { "" };
    format!("{fence}{margin}{command}{margin}{fence}")
}

/// A block of code. Empty if the content is.
pub fn block(language: &str, content: &str) -> String {
    if content.is_empty() {
        return String::new();
    }
    let content = describe::lines(content, MAX_BLOCK);
    let fence = fence(&content, 3);
    format!("{fence}{language}\n{content}{fence}")
}

/// At least `shortest` backticks, and so many that the content cannot close them.
fn fence(content: &str, shortest: usize) -> String {
    let longest = content.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    "`".repeat(shortest.max(longest + 1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunInfo;

    #[test]
    fn no_content_closes_its_code() {
        assert_eq!(block("text", "````\n# \x1b"), "`````text\n````\n# \\u{1b}\n`````");
        assert_eq!(code("echo '`a`'"), "`` echo '`a`' ``");
        assert_eq!(text("# &lt; ~~$1$~~ #2"), "\\# &amp;lt; \\~\\~\\$1\\$\\~\\~ #2");
    }

    #[test]
    fn many_valid_cases_are_only_counted() {
        let case = |valid| Case::plain("seed".to_owned(), valid, String::new(), RunInfo::default());
        let info = RunInfo { command: Some("rashomon sim raft".to_owned()), ..RunInfo::default() };
        let page = |cases| render(&Suite::new("sim raft", info.clone(), 100, cases, vec![]));
        let mut cases = vec![case(Validity::Valid); 100];
        let green = page(cases.clone());
        assert!(!green.contains('|') && green.contains("100 cases. `rashomon sim raft` repeats"), "{green}");
        cases[7] = case(Validity::Invalid);
        assert_eq!(page(cases).lines().filter(|line| line.starts_with("| ")).count(), 2);
    }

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

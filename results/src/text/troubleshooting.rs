//! Which entry of the book's page "Troubleshooting" explains an unknown verdict or a usage error.
//!
//! An entry is named by the anchor of its heading, which `rashomon docs` accepts.

use rashomon_core::{Cause, Validity};

use crate::{RunVerdict, Status, Suite};

/// The name of the whole page, for a cause that is not known.
pub const PAGE: &str = "troubleshooting";

/// Words in the first line of a usage error, each with its entry. The first match counts, so a reason comes
/// before the error that quotes it.
pub const ERRORS: [(&str, &str); 13] = [
    ("another server already listens", "another-server-already-listens"),
    ("tun network does not work", "the-tun-network-does-not-work"),
    ("need the tun network", "the-tun-network-does-not-work"),
    ("the system did not start", "the-system-did-not-start"),
    ("no request succeeded", "no-request-succeeded"),
    ("does not succeed before any fault", "no-request-succeeded"),
    ("does not fit the program", "does-not-fit-the-program"),
    ("does not set `nodes`", "does-not-set-nodes"),
    ("before the first write", "data-before-the-first-write"),
    ("probably from an earlier run", "data-before-the-first-write"),
    ("never written reads as 0", "data-before-the-first-write"),
    ("which the client does not define", "the-client-does-not-define"),
    ("unknown placeholder", "unknown-placeholder"),
];

/// The command that shows an entry.
pub fn command(entry: &str) -> String {
    format!("rashomon docs {entry}")
}

/// The entry for a usage error. Later lines are ignored, since they may quote the output of a program.
pub fn of_error(message: &str) -> Option<&'static str> {
    let first = message.lines().next()?;
    ERRORS.iter().find(|(words, _)| first.contains(words)).map(|(_, entry)| *entry)
}

/// The entry for a cause of unknown, which the terminal describes by `text`.
pub fn of_cause(cause: Cause, text: &str) -> &'static str {
    match cause {
        Cause::Vacuous => "too-little-tested",
        Cause::Rejected if text.starts_with("the rehearsal failed") => "the-rehearsal-failed",
        Cause::Rejected => "rejected",
        Cause::Budget => "budget-exhausted",
        Cause::Inconclusive => "inconclusive",
        Cause::Starved => "the-machine-stalled",
        Cause::Interrupted => "interrupted",
        Cause::Harness => "the-harness-failed",
    }
}

/// The entry for a verdict, if it is unknown.
pub(crate) fn of_run(verdict: &RunVerdict) -> Option<&'static str> {
    let problems = verdict.problems.iter().map(|problem| (Some(problem.cause), &problem.text));
    let rows = verdict.checkers.iter().filter(|row| row.valid == Validity::Unknown);
    let reasons = problems.chain(rows.map(|row| (row.cause, &row.summary)));
    // A run that another cause has cut short has also tested too little.
    let first = reasons.min_by_key(|(cause, _)| *cause == Some(Cause::Vacuous));
    let entry = first.and_then(|(cause, text)| Some(of_cause(cause?, text)));
    (verdict.status == Status::Unknown).then(|| entry.unwrap_or(PAGE))
}

/// The entry for the verdict on several runs, if it is unknown.
pub(crate) fn of_suite(suite: &Suite) -> Option<&'static str> {
    let unknown = suite.cases.iter().filter(|case| case.status == Status::Unknown);
    let entry = unknown.min_by_key(|case| case.vacuous).and_then(|case| case.help);
    (suite.status == Status::Unknown).then(|| entry.unwrap_or(PAGE))
}

//! One sentence that names the cause of a violation.

use rashomon_core::{Anomaly, Class, HARNESS_LOG_PREFIX, Verdict, is_backtrace};

use crate::model::anomalies;
use crate::model::logs::without_colours;
use crate::text::describe;

/// Words with which runtimes and loggers report the error that ends a program, in lower case.
const FATAL: [&str; 7] =
    ["panic", "fatal", "sigsegv: ", "sanitizer: ", "exception in thread", "assertion", "what():"];
/// Words that indicate an error which need not be fatal. A program may survive such an error, so these words
/// count only in the last lines of its log.
const ERRORS: [&str; 15] = [
    "error",
    "exception",
    "failed",
    "cannot",
    "can't",
    "could not",
    "unable",
    "corrupt",
    "invalid",
    "bad ",
    "mismatch",
    "unexpected",
    "no such",
    "no space",
    "denied",
];
const LAST_LINES: usize = 3;

/// The name of the anomaly that is reported when the user's `verify` command no longer passes.
pub const VERIFY_FAILED: &str = "verify-failed";

/// The beginning of a line in which pytest, unittest or Go names a failed test, up to the end of that name.
pub fn failed_test(line: &str) -> Option<&str> {
    let line = line.trim();
    let start = ["FAILED ", "ERROR ", "FAIL: ", "ERROR: test", "--- FAIL: "]
        .into_iter()
        .find(|start| line.starts_with(start))?;
    let name = line[start.len()..].split(' ').next()?;
    (start.contains(':') || name.contains("::")).then(|| &line[..start.len() + name.len()])
}

/// The reason of an anomaly, with the error from the log if a node has failed: `n1 exited with status 1:
/// KeyError: 'term'`.
pub fn headline(anomaly: &Anomaly) -> String {
    let cause = match anomaly.name.as_str() {
        "crash" => log_clause(&anomaly.evidence),
        VERIFY_FAILED => (anomaly.evidence.iter().find(|line| failed_test(line).is_some()))
            .map(|line| format!(": {}", line.trim()))
            .or_else(|| log_clause(&anomaly.evidence)),
        "fatal-log" => anomaly.evidence.first().map(|line| format!(": {}", line.trim())),
        _ => None,
    };
    describe::shortened(&anomaly.because, 300)
        + &describe::shortened(&without_colours(&cause.unwrap_or_default()), 200)
}

/// The line in which a node says why it has failed, if there is one.
pub fn cause(anomaly: &Anomaly) -> Option<String> {
    match anomaly.name.as_str() {
        "crash" | VERIFY_FAILED => last_error(&messages(&anomaly.evidence)).map(without_colours),
        "fatal-log" => anomaly.evidence.first().cloned(),
        _ => None,
    }
}

/// The last line that a failed node has written itself.
pub fn last_output(anomaly: &Anomaly) -> Option<String> {
    messages(&anomaly.evidence).last().map(|line| without_colours(line.trim()))
}

/// Whether `sentence` already quotes this log line. Compares only the start of the line, since quotes may be
/// shortened.
pub fn quotes(sentence: &str, line: &str) -> bool {
    const ENOUGH: usize = 150;
    sentence.contains(&format!("{:.ENOUGH$}", line.trim()))
}

/// Whether a line of a log looks like an error.
pub fn is_error(line: &str) -> bool {
    let line = line.to_lowercase();
    FATAL.iter().chain(&ERRORS).any(|word| line.contains(word))
}

/// Summarizes an invalid verdict. The standard name of a safety anomaly already says what went wrong.
pub(crate) fn of_checker(verdict: &Verdict, noun: &str) -> String {
    match (verdict.anomalies.first().filter(|_| verdict.class != Class::Safety), anomalies::total(verdict)) {
        (None, _) => format!("{}, found by {}", describe::finding(verdict, noun), verdict.checker),
        (Some(first), 1) => headline(first),
        (Some(first), total) => format!("{} (and {} more)", headline(first), describe::count(total - 1)),
    }
}

/// Extracts the program's own log messages from the evidence of an anomaly, in which log lines are indented
/// by two spaces. Skips stack frames and quoted source code.
fn messages(evidence: &[String]) -> Vec<&str> {
    let mut messages = Vec::new();
    let mut lines = evidence.iter().filter_map(|line| line.strip_prefix("  ")).peekable();
    while let Some(line) = lines.next() {
        // Node.js quotes the statement that has failed, and marks it in the next line.
        let is_source = lines.next_if(|next| next.trim_start().starts_with('^')).is_some();
        let is_frame = is_backtrace(line) && !line.contains("what():");
        if !is_source && !is_frame && !line.starts_with(HARNESS_LOG_PREFIX) {
            messages.push(line);
        }
    }
    messages
}

/// The clause that a headline gets from a log: its last error, or else its last line.
fn log_clause(evidence: &[String]) -> Option<String> {
    let lines = messages(evidence);
    match last_error(&lines) {
        Some(error) => Some(format!(": {error}")),
        None => lines.last().map(|line| format!("; its last output was: {line}")),
    }
}

/// Finds the error at the end of a program's messages.
fn last_error<'a>(lines: &[&'a str]) -> Option<&'a str> {
    if let Some([_, message]) =
        lines.windows(2).rfind(|pair| pair[0].contains(" panicked at ") && pair[0].ends_with(':'))
    {
        return Some(message);
    }
    let find = |words: &[&str], last: usize| {
        lines.iter().rev().take(last).find(|line| words.iter().any(|word| line.to_lowercase().contains(word)))
    };
    // A Java server logs the exception, and then a general error about its exit.
    let exception = lines.iter().rev().take(LAST_LINES).find(|line| line.contains("Exception: "));
    // SQLAlchemy appends the statement and a link to its message.
    let has_link = lines.last().is_some_and(|line| line.starts_with("(Background on this error"));
    let error = exception
        .or_else(|| lines.iter().rfind(|line| has_link && line.starts_with("sqlalchemy.exc.")))
        .or_else(|| find(&FATAL, LAST_LINES))
        .or_else(|| find(&ERRORS, LAST_LINES))
        .or_else(|| find(&FATAL, lines.len()));
    error.map(|line| line.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_errors_of_common_runtimes_are_found() {
        for (log, cause) in [
            ("Traceback (most recent call last):\n  raise KeyError(x)\nKeyError: 7", ": KeyError: 7"),
            ("thread 'main' panicked at a.rs:1:2:\nbad log\nnote: run with", ": bad log"),
            (
                "panic: bad log\ngoroutine 1:\npanic({0x1})\nmain.a()\n\ta.go:1\nmain.b()\nmain.c()",
                ": panic: bad log",
            ),
            ("Exception in thread \"main\" Bad\n\tat A.b", ": Exception in thread \"main\" Bad"),
            (
                "Caused by: IOException: bad epoch\n\tat A.b\nINFO done\nERROR Exiting JVM",
                ": Caused by: IOException: bad epoch",
            ),
            ("PANIC: no checkpoint\nLOG: startup failed\n[rashomon] error", ": PANIC: no checkpoint"),
            (
                "sqlalchemy.exc.A: closed\n[SQL: a]\n(Background on this error at: b)",
                ": sqlalchemy.exc.A: closed",
            ),
            ("error: retrying\na\nb\nserving", "; its last output was: serving"),
            ("[rashomon] n1 starts: kv --fatal", ""),
        ] {
            let evidence: Vec<String> = log.lines().map(|line| format!("  {line}")).collect();
            assert_eq!(log_clause(&evidence).unwrap_or_default(), cause);
        }
    }
}

//! Quotes errors from the logs of a program, whether or not a fault came before them.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use rashomon_core::{HARNESS_LOG_PREFIX, NodeId, OrderBy, SmallSet, Time, is_backtrace};
use rashomon_plan::secrets;
use rashomon_results::logs::without_colours;
use rashomon_results::{Note, NoteKind, RunVerdict, Status, counted, is_error, quotes};

use super::Triage;
use super::story::{MAX_PATTERNS, is_traceback_heading, pattern};

/// Maximum number of errors in a note.
const MAX_ERRORS: usize = 3;

/// The occurrences of one error in all logs.
struct LoggedError {
    text: String,
    first: Time,
    /// How many other errors were read before it. Lines of one node may have the same time.
    position: usize,
    count: u64,
    nodes: SmallSet<NodeId>,
    /// Whether it is the message of a traceback.
    has_traceback: bool,
}

impl Triage<'_> {
    /// A note with the errors that the nodes have repeated, and with the first error, which may have caused
    /// them. For a valid verdict, it has the tracebacks that are new after the first fault instead.
    pub(super) fn log_errors(&self, verdict: &RunVerdict) -> Option<Note> {
        let mut errors = self.logged_errors();
        errors.order_by_key(|error| (!error.has_traceback, Reverse(error.count), error.first));
        let text = if verdict.status == Status::Valid {
            let first_fault =
                self.faults.iter().map(|fault| fault.from).find(|from| Some(*from) >= self.start)?;
            errors.retain(|error| error.has_traceback && error.first >= first_fault);
            "the logs have tracebacks that no node printed before the first fault"
        } else {
            let said = verdict
                .findings
                .iter()
                .take(1)
                .flat_map(|first| first.new_lines.iter().chain([&first.sentence]));
            let said: Vec<String> = said.map(|text| pattern(text)).collect();
            let first = (0..errors.len()).min_by_key(|at| (errors[*at].first, errors[*at].position))?;
            let first = errors.remove(first);
            errors.retain(|error| error.count > 1);
            if first.count > 1 || !errors.is_empty() {
                errors.insert(0, first);
            }
            errors.retain(|error| !said.iter().any(|text| quotes(text, &pattern(&error.text))));
            "the first and the commonest errors in the logs"
        };
        let line = |error: &LoggedError| {
            let nodes: Vec<String> = error.nodes.iter().map(|node| self.names.of(*node)).collect();
            let times = counted(error.count, "time", "times");
            format!("{}: {:.200} ({times})", nodes.join(" "), secrets::redact(&error.text))
        };
        let excerpt: Vec<String> = errors.iter().take(MAX_ERRORS).map(line).collect();
        (!excerpt.is_empty()).then(|| Note { kind: NoteKind::LogErrors, text: text.to_owned(), excerpt })
    }

    fn logged_errors(&self) -> Vec<LoggedError> {
        // Later lines may be about the shutdown at the end of the run.
        let end = self.history.ops().last().map_or(Time::MAX, |op| op.time);
        let mut errors = BTreeMap::<String, LoggedError>::new();
        for &node in &self.nodes {
            let mut count = |time: Time, text: &str, has_traceback: bool, count: u64| {
                let pattern = pattern(text);
                if time > end || errors.len() >= MAX_PATTERNS && !errors.contains_key(&pattern) {
                    return;
                }
                let position = errors.len();
                let error = errors.entry(pattern).or_insert_with(|| LoggedError {
                    text: text.trim().to_owned(),
                    first: time,
                    position,
                    count: 0,
                    nodes: SmallSet::new(),
                    has_traceback,
                });
                error.first = error.first.min(time);
                error.count += count;
                error.nodes.insert(node);
                error.has_traceback |= has_traceback;
            };
            // Python prints the message after the frames. Java and Node.js print it before them.
            let mut follows_frames = false;
            let mut previous: Option<String> = None;
            self.evidence.for_each_line(node, &mut |time, line| {
                let line = without_colours(line);
                if is_backtrace(&line) {
                    follows_frames |= line.starts_with("  File \"");
                    if let Some(message) = previous.take().filter(|_| line.trim_start().starts_with("at ")) {
                        count(time, &message, true, 0);
                    }
                } else if !line.starts_with(HARNESS_LOG_PREFIX) && !is_traceback_heading(&line) {
                    // The frames of several threads may be mixed with other lines.
                    let is_message = follows_frames && is_exception(&line);
                    follows_frames &= !is_message;
                    previous = (is_message || is_error(&line) && !is_routine(&line)).then_some(line);
                    if let Some(error) = &previous {
                        count(time, error, is_message, 1);
                    }
                }
            });
        }
        errors.into_values().collect()
    }
}

/// Whether a line has a low level, as in `INFO done, errors=0` or `level=info`, or only announces the error
/// of a thread.
fn is_routine(line: &str) -> bool {
    line.split(|c: char| !c.is_alphabetic()).any(|word| ["INFO", "DEBUG", "TRACE"].contains(&word))
        || line.split_once("level").is_some_and(|(_, rest)| {
            let level = rest.trim_start_matches(['"', ':', '=', ' ']);
            level.starts_with("info") || level.starts_with("debug")
        })
        || line.starts_with("Exception in thread") && line.trim_end().ends_with(':')
}

/// Recognises `KeyError: 7` and `socket.timeout`.
fn is_exception(line: &str) -> bool {
    let name = line.split(':').next().unwrap_or_default();
    name.starts_with(char::is_alphabetic) && name.chars().all(|c| c.is_alphanumeric() || "._".contains(c))
}

//! Ops as lines of text, `process type f value error`: alone in `history.txt`, and among other lines in a
//! log.

use std::collections::BTreeMap;
use std::io::BufRead;

use rashomon_core::json::LongNumbers;
use rashomon_core::{HistoryError, Kind, Value};

use super::op::{OpFields, text_of};
use super::{Entry, OpParser, TUPLE};
use crate::formats::Format;
use crate::formats::edn::{Edn, EdnReader};
use crate::formats::format::counted;
use crate::formats::merges::Merges;
use crate::formats::source::read_lines;
use crate::memory::Allowance;
use crate::scan::Notation;

/// The loggers whose messages are ops, in older and newer versions of Jepsen.
const LOGGERS: [&str; 2] = ["jepsen.util", "jepsen.print"];

/// What Jepsen logs at the start of a test.
const START: &str = "Running test";

/// What Maelstrom logs before its final reads.
const RECOVERY: &str = "Waiting for recovery...";

/// The options of a test that say how to check its history. Jepsen prints them at the start of `jepsen.log`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TestOptions {
    /// The name of the checker, for workloads where it cannot be guessed from the operations.
    pub checker: Option<String>,
    /// Elle's names of the isolation levels that were expected.
    pub consistency_models: Vec<String>,
}

impl TestOptions {
    /// Parses the options from the start of `jepsen.log`.
    pub fn of_log(log: &str) -> TestOptions {
        let option = |name: &str| {
            let (_, rest) = log.split_once(&format!("\n :{name}"))?;
            Some(EdnReader::new(rest, 1).next_value().ok()??.1.into_json())
        };
        let models = option("consistency-models").unwrap_or_default();
        let workload = option("workload").filter(|name| name == "g-counter" || name == "pn-counter");
        TestOptions {
            checker: workload.as_ref().map(text_of),
            consistency_models: models.as_array().into_iter().flatten().map(text_of).collect(),
        }
    }
}

/// Detects whether `text` is Jepsen's `history.txt` or a log. `first` is its first line with content.
pub(in crate::formats) fn detect_text(first: &str, text: &str) -> Option<Format> {
    let is_logged =
        |line: &str| line.contains("INFO") && line.contains(" jepsen.") || logged_op(line).is_some();
    if first.starts_with("INFO  jepsen.util - ") {
        Some(Format::PorcupineEtcd)
    } else if is_op(first) {
        Some(Format::JepsenText)
    } else {
        text.lines().any(is_logged).then_some(Format::JepsenLog)
    }
}

/// Whether a text begins with a process and a keyword.
fn is_op(text: &str) -> bool {
    let mut words = text.split_whitespace();
    words.next().is_some_and(|process| process.starts_with(':') || process.parse::<i64>().is_ok())
        && words.next().is_some_and(|kind| kind.starts_with(':'))
}

/// Extracts the text of an event from a log line, if the line has one.
fn logged_op(line: &str) -> Option<&str> {
    let (_, rest) =
        LOGGERS.iter().filter_map(|logger| line.split_once(logger)).min_by_key(|(start, _)| start.len())?;
    Some(rest.strip_prefix(':').or(rest.strip_prefix(" - ")).unwrap_or(rest)).filter(|rest| is_op(rest))
}

/// Reads all ops of a text that is already decoded.
pub(super) fn read(
    mut source: impl BufRead,
    format: Format,
    notes: &mut Vec<String>,
    allowance: &Allowance,
) -> Result<(Vec<Entry>, LongNumbers), HistoryError> {
    let (mut numbers, mut merges) = (LongNumbers::default(), Merges::default());
    let (mut entries, mut skipped, mut is_final) = (Vec::<Entry>::new(), 0, false);
    let (mut text, mut number, mut has_more) = (Vec::new(), 0, true);
    while has_more {
        number += 1;
        text.clear();
        has_more = read_lines(&mut source, 0, number - 1, &mut text)?;
        let line = std::str::from_utf8(&text).expect("whole lines of a text are text").trim();
        let op = if format == Format::JepsenText {
            Some(line).filter(|line| is_op(line))
        } else {
            logged_op(line)
        };
        if let Some(op) = op {
            let entry = entry(op, format, number, entries.len(), &mut numbers, &mut merges)?;
            entries.push(Entry { is_final, ..entry }.within(allowance)?);
        } else if !line.is_empty() {
            // An error is printed as it is, with its line breaks.
            if format == Format::JepsenText && entries.last().is_none_or(|last| last.op.error.is_none()) {
                return Err(HistoryError::at(number, "this is not an op, such as `3 :ok :read 7`"));
            }
            if line.contains("jepsen.core") && line.contains(START) && !entries.is_empty() {
                return Err(HistoryError::at(number, "a second test begins here; check each test by itself"));
            }
            is_final |= line.ends_with(RECOVERY);
            skipped += 1;
        }
    }
    notes.extend(counted(skipped, "lines of the log are not ops and were skipped"));
    if format == Format::PorcupineEtcd {
        notes.push("a cas that failed was read as one that found another value".to_owned());
    }
    Ok((entries, numbers))
}

fn entry(
    text: &str,
    format: Format,
    line: usize,
    position: usize,
    numbers: &mut LongNumbers,
    merges: &mut Merges,
) -> Result<Entry, HistoryError> {
    let mut reader = EdnReader::new(text, line);
    let (mut map, mut is_keyword, mut is_tuple) = (BTreeMap::<&str, Edn>::new(), false, false);
    for name in ["process", "type", "f", "value"] {
        let rest = reader.rest();
        let value = match reader.next_value() {
            Ok(Some((_, value))) => value,
            Ok(None) => return Err(HistoryError::at(line, format!("the op has no {name}"))),
            // A nemesis may return any object, and no checker reads it.
            Err(_) if name == "value" && map["process"].name() == Some("nemesis") => {
                Edn::Text(rest.trim().to_owned())
            }
            Err(error) => return Err(HistoryError::at(line, error.reason)),
        };
        value.add_to(numbers).map_err(|reason| HistoryError::at(line, reason))?;
        is_keyword = matches!(value, Edn::Keyword(_));
        is_tuple = matches!(&value, Edn::Tagged(tag, _) if tag == TUPLE);
        map.insert(name, value);
    }
    merges
        .add_edn_op(&Edn::Nil, &map["value"], |name| map.get(name))
        .map_err(|reason| HistoryError::at(line, reason))?;
    let map = map.into_iter().map(|(name, value)| (name.to_owned(), value.into_json())).collect();
    let mut entry = OpParser::new(Notation::Edn).entry(OpFields { map, is_tuple }, line, position)?;
    let (op, error) = (&mut entry.op, reader.rest().trim().trim_start_matches(':'));
    if !error.is_empty() {
        op.error = Some(error.to_owned());
    } else if format == Format::PorcupineEtcd {
        match op.kind {
            // In these logs, a cas that failed is known to have found another value.
            Kind::Fail if op.f == "cas" => (op.kind, op.value) = (Kind::Ok, Value::Bool(false)),
            // In a line of an unsuccessful operation, the error takes the place of the value.
            Kind::Info | Kind::Fail if is_keyword => op.error = Some(text_of(&op.value.take())),
            _ => {}
        }
    }
    Ok(entry)
}

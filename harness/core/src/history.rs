//! Histories: the file format, and which completion belongs to which invocation.
//!
//! A history file consists of JSON lines. The first is the [`HEADER`], and every other is an [`Op`]. The file
//! is written during the run. So a run that was killed leaves a prefix, and its last line may be incomplete.
//! [`History::read`] then drops that line, and [`History::torn`] returns true.

use std::collections::BTreeMap;
use std::io::BufRead;

use thiserror::Error;

use crate::json::{self, LongNumbers};
use crate::text::{self, NotText};
use crate::{Kind, Labels, Op, Process};

/// The first line of a history file. That of a run also has the fields of its [`Origin`](crate::Origin).
pub const HEADER: &str = r#"{"rashomon":"history","version":3}"#;

/// Maximum line length in bytes.
pub const MAX_LINE: u64 = 16 << 20;

/// Why a history cannot be read.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum HistoryError {
    /// The text does not follow the format.
    #[error("line {line}: {reason}")]
    Malformed {
        /// The 1-based line number.
        line: usize,
        /// A description of the error.
        reason: String,
    },
    /// The text cannot be read.
    #[error("line {line}: {source}")]
    Io {
        /// The 1-based line number.
        line: usize,
        /// The error.
        source: std::io::Error,
    },
}

impl HistoryError {
    /// An error in line `line`, counted from 1.
    #[doc(hidden)]
    pub fn at(line: usize, reason: impl Into<String>) -> HistoryError {
        HistoryError::Malformed { line, reason: reason.into() }
    }
}

/// A valid history: the input of every checker.
///
/// The indices are dense from 0, except in an [`excerpt`](History::excerpt). A process has at most one
/// open op at a time. Each completion follows an invocation with the same process and `f`.
#[derive(Clone, Debug, Default)]
pub struct History {
    ops: Vec<Op>,
    /// For each invocation the position of its completion, and for each completion that of its invocation.
    partner: Vec<Option<u32>>,
    torn: bool,
    labels: Labels,
}

/// Two files may number the same history differently.
impl PartialEq for History {
    fn eq(&self, other: &History) -> bool {
        self.ops == other.ops && self.torn == other.torn
    }
}

/// An operation with its invocation and its completion.
#[derive(Clone, Copy, Debug)]
pub struct Pair<'a> {
    /// The invocation.
    pub invoke: &'a Op,
    /// The completion; `None` if the history ends before it, which means the same as `info`.
    pub completion: Option<&'a Op>,
}

impl Pair<'_> {
    /// The outcome: `Ok`, `Fail` or `Info`.
    pub fn outcome(&self) -> Kind {
        self.completion.map_or(Kind::Info, |op| op.kind)
    }
}

impl History {
    /// A history of these ops. Their indices are set to their positions.
    ///
    /// An error names the position of the invalid op, counted from 1.
    pub fn new(ops: Vec<Op>) -> Result<History, HistoryError> {
        let lines: Vec<usize> = (1..=ops.len()).collect();
        History::with_lines(ops, &lines)
    }

    /// Some of the ops of a history. They keep their order and their indices.
    ///
    /// An error names the position of the invalid op, counted from 1.
    #[doc(hidden)]
    pub fn excerpt(ops: Vec<Op>) -> Result<History, HistoryError> {
        if let Some(place) = ops.windows(2).position(|two| two[0].index >= two[1].index) {
            return Err(HistoryError::at(place + 2, "its index is not above the one before"));
        }
        let lines: Vec<usize> = (1..=ops.len()).collect();
        History::pair(&ops, &lines).map(|partner| History { ops, partner, ..History::default() })
    }

    /// A history of ops that were read from these lines of a file. An error names the line.
    #[doc(hidden)]
    pub fn with_lines(mut ops: Vec<Op>, lines: &[usize]) -> Result<History, HistoryError> {
        for (op, index) in ops.iter_mut().zip(0..) {
            op.index = index;
        }
        History::pair(&ops, lines).map(|partner| History { ops, partner, ..History::default() })
    }

    fn pair(ops: &[Op], lines: &[usize]) -> Result<Vec<Option<u32>>, HistoryError> {
        let mut open: BTreeMap<Process, usize> = BTreeMap::new();
        let mut partner = vec![None; ops.len()];
        for position in 0..ops.len() {
            let op = &ops[position];
            let wrong = |reason: String| HistoryError::at(lines[position], reason);
            match (op.process, op.kind) {
                // The ops of the nemesis are all `info` and have no invocation.
                (Process::Nemesis, _) => {}
                (process, Kind::Invoke) => {
                    if open.insert(process, position).is_some() {
                        return Err(wrong(format!(
                            "process {process} invokes `{}` while its last op is open",
                            op.f
                        )));
                    }
                }
                (process, kind) => {
                    let Some(invoke) = open.remove(&process) else {
                        return Err(wrong(format!(
                            "process {process} completes `{}` ({kind}) without invoking it",
                            op.f
                        )));
                    };
                    if ops[invoke].f != op.f {
                        let begun = &ops[invoke].f;
                        return Err(wrong(format!(
                            "process {process} invoked `{begun}` and completes `{}`",
                            op.f
                        )));
                    }
                    partner[invoke] = Some(position as u32);
                    partner[position] = Some(invoke as u32);
                }
            }
        }
        Ok(partner)
    }

    /// Reads a history file. An incomplete last line is dropped: see [`History::torn`].
    pub fn read(source: impl BufRead) -> Result<History, HistoryError> {
        let mut numbers = LongNumbers::default();
        History::read_with(&mut text::Reader::new(source), &mut |line| match serde_json::from_slice(line) {
            Ok(op) if is_exact(&op) => numbers.add_strings(&op.value).map(|()| op),
            _ => numbers.parse(line).and_then(serde_json::from_value).map_err(|error| json::reason(&error)),
        })
    }

    /// Like [`History::read`], for a source that is already decoded. `parse` gets the line of each event.
    #[doc(hidden)]
    pub fn read_with(
        source: &mut dyn BufRead,
        parse: &mut dyn FnMut(&[u8]) -> Result<Op, String>,
    ) -> Result<History, HistoryError> {
        let mut ops = Vec::new();
        let mut lines = Vec::new();
        let mut line = Vec::new();
        let (mut torn, mut has_header) = (false, false);
        for number in 1.. {
            line.clear();
            let length = match std::io::Read::take(&mut *source, MAX_LINE).read_until(b'\n', &mut line) {
                Ok(length) => length,
                Err(error) if NotText::of(&error).is_some_and(|cause| cause.is_cut_off) && is_torn(&line) => {
                    torn = true;
                    break;
                }
                Err(source) => return Err(HistoryError::Io { line: number, source }),
            };
            if length == 0 {
                if !has_header {
                    return Err(HistoryError::at(1, "the file is empty; a history begins with a header"));
                }
                break;
            }
            let is_whole = line.pop_if(|byte| *byte == b'\n').is_some();
            if !is_whole && length as u64 == MAX_LINE {
                return Err(HistoryError::at(number, format!("a line of more than {MAX_LINE} bytes")));
            }
            if line.trim_ascii().is_empty() {
                continue;
            }
            if !is_whole && is_torn(&line) {
                torn = true;
                break;
            }
            if has_header {
                let op = parse(&line).map_err(|reason| HistoryError::at(number, reason))?;
                if op.index != ops.len() as u64 {
                    let reason =
                        format!("index {} where {} was due: indices are dense from 0", op.index, ops.len());
                    return Err(HistoryError::at(number, reason));
                }
                ops.push(op);
                lines.push(number);
            } else {
                check_header(&line)?;
                has_header = true;
            }
        }
        let mut history = History::with_lines(ops, &lines)?;
        history.torn = torn;
        Ok(history)
    }

    /// All ops in order. `ops()[i].index == i`, unless the history is an [`excerpt`](History::excerpt).
    pub fn ops(&self) -> &[Op] {
        &self.ops
    }

    /// The op with that index.
    pub fn op(&self, index: u64) -> Option<&Op> {
        self.position(index).map(|position| &self.ops[position])
    }

    fn position(&self, index: u64) -> Option<usize> {
        let dense = usize::try_from(index).ok()?;
        if self.ops.get(dense).is_some_and(|op| op.index == index) {
            return Some(dense);
        }
        self.ops.binary_search_by_key(&index, |op| op.index).ok()
    }

    /// The same history, whose events have these indices in its file.
    #[doc(hidden)]
    #[must_use]
    pub fn with_labels(self, labels: Labels) -> History {
        History { labels, ..self }
    }

    /// The indices that people see.
    #[doc(hidden)]
    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    /// Whether the file ended in the middle of a line, because the run was killed.
    pub fn torn(&self) -> bool {
        self.torn
    }

    /// The client operations, in the order of their invocations.
    pub fn pairs(&self) -> impl Iterator<Item = Pair<'_>> {
        self.ops
            .iter()
            .filter(|op| op.kind == Kind::Invoke && op.process != Process::Nemesis)
            .map(|invoke| Pair { invoke, completion: self.partner_of(invoke) })
    }

    /// The completion of an invocation, or the invocation of a completion.
    pub fn partner_of(&self, op: &Op) -> Option<&Op> {
        self.partner[self.position(op.index)?].map(|position| &self.ops[position as usize])
    }
}

/// Whether a last line without a line end was cut short. Some writers only omit the line end.
pub fn is_torn(line: &[u8]) -> bool {
    serde_json::from_slice::<serde::de::IgnoredAny>(line).is_err()
}

/// Whether an op that `serde_json` has parsed certainly has no rounded number, even as its key.
fn is_exact(op: &Op) -> bool {
    let is_float = |key: &String| key.contains(['.', 'e']) && key.parse::<f64>().is_ok();
    json::is_exact(&op.value)
        && !op.key.as_ref().is_some_and(|key| is_float(key) || key.starts_with(['[', '{']))
}

fn check_header(line: &[u8]) -> Result<(), HistoryError> {
    #[derive(serde::Deserialize)]
    struct Header {
        rashomon: String,
        version: u64,
    }
    let header: Header = serde_json::from_slice(line)
        .map_err(|_| HistoryError::at(1, format!("this is not the header of a history, {HEADER}")))?;
    if header.rashomon != "history" {
        return Err(HistoryError::at(1, format!("this is a `{}` file, not a history", header.rashomon)));
    }
    crate::format::check_version("history", header.version).map_err(|reason| HistoryError::at(1, reason))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(lines: &str) -> Result<History, String> {
        History::read(format!("{HEADER}\n{lines}").as_bytes()).map_err(|error| error.to_string())
    }

    const INVOKE: &str =
        r#"{"index":0,"time":5,"type":"invoke","process":0,"f":"read","value":null,"key":"x"}"#;
    const OK: &str = r#"{"index":1,"time":9,"type":"ok","process":0,"f":"read","value":3,"key":"x"}"#;

    #[test]
    fn a_completion_belongs_to_its_invocation() {
        let history = read(&format!("{INVOKE}\n{OK}\n")).unwrap();
        let pair = history.pairs().next().unwrap();
        assert_eq!(pair.outcome(), Kind::Ok);
        assert_eq!(pair.completion.unwrap().value, 3);
        assert_eq!(history.partner_of(pair.completion.unwrap()).unwrap().index, 0);
    }

    #[test]
    fn an_excerpt_keeps_the_indices() {
        let lines = [INVOKE, OK].map(|line| serde_json::from_str::<Op>(line).unwrap());
        let [invoke, ok] = lines.map(|op| Op { index: op.index * 2 + 7, ..op });
        let history = History::excerpt(vec![invoke.clone(), ok.clone()]).unwrap();
        assert_eq!((history.op(7), history.op(9)), (Some(&invoke), Some(&ok)));
        assert_eq!((history.op(0), history.op(8)), (None, None));
        assert_eq!(history.partner_of(&ok), Some(&invoke));
        let error = History::excerpt(vec![ok, invoke]).unwrap_err().to_string();
        assert_eq!(error, "line 2: its index is not above the one before");
    }

    #[test]
    fn an_op_that_never_completes_is_info() {
        let history = read(&format!("{INVOKE}\n")).unwrap();
        assert_eq!(history.pairs().next().unwrap().outcome(), Kind::Info);
    }

    #[test]
    fn an_incomplete_last_line_is_dropped_and_reported() {
        let history = read(&format!("{INVOKE}\n{}", &OK[..20])).unwrap();
        assert!(history.torn());
        assert_eq!(history.ops().len(), 1);
    }

    #[test]
    fn a_last_line_may_end_within_a_character() {
        let text = format!("\u{feff}\n{HEADER}\n{INVOKE}\n{{\"error\":\"ä");
        let history = History::read(&text.as_bytes()[..text.len() - 1]).unwrap();
        assert!(history.torn());
        assert_eq!(history.ops().len(), 1);
    }

    #[test]
    fn long_numbers_keep_their_digits() {
        let line = INVOKE.replace("null", "[18446744073709551617,2.0]");
        let history = read(&format!("{line}\n")).unwrap();
        assert_eq!(history.ops()[0].value, serde_json::json!(["18446744073709551617", 2]));
        let history = read(&INVOKE.replace("\"x\"", "18446744073709551617")).unwrap();
        assert_eq!(history.ops()[0].key.as_deref(), Some("18446744073709551617"));
    }

    #[test]
    fn every_error_names_its_line() {
        let error = read(&format!("{INVOKE}\n{{\"index\":1}}\n")).unwrap_err();
        assert!(error.starts_with("line 3: missing field"), "{error}");
        let error = read(&format!("{OK}\n")).unwrap_err();
        assert!(error.starts_with("line 2: index 1 where 0 was due"), "{error}");
        let error = read(&format!("{}\n", OK.replace("\"index\":1", "\"index\":0"))).unwrap_err();
        assert!(error.contains("without invoking it"), "{error}");
        let error =
            read(&format!("{INVOKE}\n{}\n", INVOKE.replace("\"index\":0", "\"index\":1"))).unwrap_err();
        assert!(error.contains("while its last op is open"), "{error}");
        let error =
            read(&format!("{INVOKE}\n{}\n", OK.replace("\"f\":\"read\"", "\"f\":\"cas\""))).unwrap_err();
        assert!(error.contains("invoked `read` and completes `cas`"), "{error}");
    }

    #[test]
    fn unknown_versions_are_refused() {
        let text = "{\"rashomon\":\"history\",\"version\":99}\n".to_owned();
        let error = History::read(text.as_bytes()).unwrap_err().to_string();
        assert!(error.starts_with("line 1: version 99 of the history format"), "{error}");
    }

    #[test]
    fn numeric_keys_of_other_tools_are_text_here() {
        let history = read(&format!("{}\n", INVOKE.replace("\"x\"", "7"))).unwrap();
        assert_eq!(history.ops()[0].key.as_deref(), Some("7"));
    }
}

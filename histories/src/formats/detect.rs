//! Detects the format of a file by its start, and the checker for a history by its operations.

use std::io::Read;

use rashomon_core::text::{self, NotText};
use rashomon_core::{History, HistoryError, Kind, Op, Phase, Process, Value};

use super::format::Format;
use super::source::has_cr_line_ends;
use super::{Unsupported, dbcop, is_cobra, jepsen, jsonl, plume};

impl Format {
    /// The format of a file that starts with these bytes, which may be binary.
    pub fn of_start(start: &[u8]) -> Result<Format, HistoryError> {
        match Unsupported::detect(start) {
            _ if dbcop::is_binary(start) => Ok(Format::Dbcop),
            Some(unsupported) => Err(HistoryError::at(1, unsupported.to_string())),
            None if is_cobra(start) => Ok(Format::Cobra),
            None => {
                let mut text = String::new();
                let error = text::Reader::new(start).read_to_string(&mut text).err();
                // Only a part of the file was read, so its last character may be cut off. If no text
                // precedes that character, the file ends there.
                match (Format::detect(&text), error.as_ref().and_then(NotText::of)) {
                    (Err(_), Some(error)) if !error.is_cut_off || text.trim().is_empty() => {
                        Err(HistoryError::at(text.split('\n').count(), error.to_string()))
                    }
                    (format, _) => format,
                }
            }
        }
    }

    /// The format of a file that starts with this text; a few dozen kilobytes are enough.
    pub fn detect(text: &str) -> Result<Format, HistoryError> {
        if has_cr_line_ends(text) {
            return Format::detect(&text.replace('\r', "\n"));
        }
        let has_content = |line: &&str| !line.trim().is_empty() && !line.trim_start().starts_with(';');
        let Some((first, number)) = text
            .lines()
            .zip(1..)
            .find(|(line, _)| has_content(line))
            .map(|(line, number)| (line.trim(), number))
        else {
            return Err(HistoryError::at(1, "the file is empty; there is nothing to check"));
        };
        if first.chars().take(2).any(|next| next == '\0') {
            return Err(HistoryError::at(number, NotText { is_cut_off: false }.to_string()));
        }
        if jsonl::is_format_of(text) {
            return Ok(Format::Jsonl);
        }
        if plume::is_format_of(first) {
            return Ok(Format::Plume);
        }
        if first.starts_with(['[', '{']) && dbcop::is_format_of(text) {
            return Ok(Format::Dbcop);
        }
        // An array may begin on one line, and its first op on another.
        let rest = text.find(first).map_or(first, |at| &text[at..]);
        let op = rest.trim_start_matches(['[', '(']).trim_start();
        if op.strip_prefix('{').is_some_and(|field| field.trim_start().starts_with('"')) {
            return if op.contains("\"type\"") {
                Ok(Format::JepsenJson)
            } else {
                let reason =
                    "JSON without the header of a Rashomon history, and without ops that have a \"type\"";
                Err(HistoryError::at(number, reason))
            };
        }
        // An exception in an op of EDN may quote a log, and a line of a log may begin with a bracket.
        if !op.starts_with(['{', '#', ';'])
            && let Some(format) = jepsen::detect_text(first, text)
        {
            return Ok(format);
        }
        match first.chars().next() {
            Some('{') if is_porcupine_kv(text) => Ok(Format::PorcupineKv),
            Some('{' | '[' | '(') => Ok(Format::JepsenEdn),
            // A record of EDN has a tag, such as `#jepsen.history.Op{`. A script begins with `#!` or `# `.
            Some('#') if first[1..].starts_with(|next: char| next == '_' || next.is_alphabetic()) => {
                Ok(Format::JepsenEdn)
            }
            _ => Err(HistoryError::at(
                number,
                "this is not a history in a known format; `rashomon list formats` lists them",
            )),
        }
    }
}

/// Whether all ops at the start of a text in EDN have a key, and are those of Porcupine's key-value store.
fn is_porcupine_kv(text: &str) -> bool {
    let is_op = |line: &str| {
        line.contains(":key ")
            && [":get", ":put", ":append"].iter().any(|f| line.contains(&format!(":f {f},")))
    };
    let mut lines = text.lines().filter(|line| line.trim_end().ends_with('}')).peekable();
    lines.peek().is_some() && lines.all(is_op)
}

/// Guesses from the operations of a history which checker fits, and returns its name in `rashomon-checkers`.
pub(super) fn detect_checker(history: &History) -> Option<&'static str> {
    let operations = Operations::of(history);
    if operations.invoked.is_empty() {
        return None;
    }
    special_checker(&operations).or_else(|| data_type_checker(&operations))
}

/// The operations of clients.
struct Operations<'h> {
    invoked: Vec<&'h Op>,
    succeeded: Vec<&'h Op>,
}

impl<'h> Operations<'h> {
    fn of(history: &'h History) -> Operations<'h> {
        let clients = || history.ops().iter().filter(|op| op.process != Process::Nemesis);
        Operations {
            invoked: clients().filter(|op| op.kind == Kind::Invoke).collect(),
            succeeded: clients().filter(|op| op.kind == Kind::Ok).collect(),
        }
    }

    /// Whether all operations have one of these names.
    fn are_only(&self, names: &[&str]) -> bool {
        self.invoked.iter().all(|op| names.contains(&op.f.as_str()))
    }

    /// Whether any operation has this name.
    fn include(&self, name: &str) -> bool {
        self.invoked.iter().any(|op| op.f == name)
    }

    /// Whether operations of this name succeeded, and all their results match.
    fn have_results(&self, name: &str, matches: fn(&Value) -> bool) -> bool {
        let mut results = self.succeeded.iter().filter(|op| op.f == name).peekable();
        results.peek().is_some() && results.all(|op| matches(&op.value))
    }

    /// Whether reads returned integers. Those of a counter that does not exist yet may return null.
    fn have_counts(&self) -> bool {
        self.have_results("read", |value| value.is_i64() || value.is_null())
            && !self.have_results("read", Value::is_null)
    }

    /// Whether all values are lists of micro-ops with one of these verbs.
    fn are_transactions(&self, verbs: &[&str]) -> bool {
        let has_verb = |micro_op: &Value| {
            micro_op.get(0).and_then(Value::as_str).is_some_and(|verb| verbs.contains(&verb))
        };
        self.invoked.iter().all(|op| op.value.as_array().is_some_and(|list| list.iter().all(has_verb)))
    }
}

/// Recognizes the workloads that have a dedicated checker, by the names and values of their operations.
fn special_checker(operations: &Operations<'_>) -> Option<&'static str> {
    let only = |names: &[&str]| operations.are_only(names);
    let any = |name: &str| operations.include(name);
    let has_verbs = |op: &&Op| {
        let is_micro_op = |micro_op: &Value| micro_op.get(0).is_some_and(Value::is_string);
        op.value.as_array().is_some_and(|list| list.iter().all(is_micro_op))
    };
    if operations.are_transactions(&["read", "write"])
        && operations.invoked.iter().any(|op| op.value.get(0).is_some())
    {
        // Knossos writes the verbs of these transactions in full.
        Some("linearizable-multi-register")
    } else if only(&["echo"]) {
        Some("echo")
    } else if only(&["call", "outcome", "ledger", "configure"]) && any("ledger") {
        Some("effects")
    } else if only(&["create", "fetch"]) && any("fetch") {
        Some("records")
    } else if only(&["generate"]) {
        Some("unique-ids")
    } else if only(&["broadcast", "read"]) && any("broadcast") {
        Some("broadcast")
    } else if only(&["enqueue", "dequeue", "drain"]) && any("drain") {
        Some("total-queue")
    } else if only(&["add", "read"]) && any("add") && operations.have_counts() {
        // With final reads, other reads may miss adds. With negative adds, the counter goes both ways.
        let has_final = operations.invoked.iter().any(|op| op.f == "read" && op.phase() == Phase::Final);
        let is_negative = |op: &&Op| op.f == "add" && op.value.as_i64().is_some_and(i64::is_negative);
        Some(match (has_final, operations.invoked.iter().any(is_negative)) {
            (false, _) => "counter",
            (true, false) => "g-counter",
            (true, true) => "pn-counter",
        })
    } else if only(&[
        "send",
        "poll",
        "txn",
        "assign",
        "subscribe",
        "commit",
        "crash",
        "debug-topic-partitions",
    ]) && ["send", "assign", "subscribe", "poll"].into_iter().any(any)
    {
        Some("kafka")
    } else if only(&["read", "write"]) && any("read") && operations.invoked.iter().all(has_verbs) {
        Some("long-fork")
    } else if only(&["read", "write"]) && operations.have_results("read", Value::is_array) {
        Some("causal-reverse")
    } else if only(&["read-init", "read", "write"]) && any("read-init") {
        Some("causal")
    } else if only(&["insert"]) && operations.invoked.iter().all(|op| op.value.is_array()) {
        Some("adya")
    } else if only(&["transfer", "read"])
        && any("transfer")
        && (!operations.invoked.iter().any(|op| op.value.get("id").is_some())
            || operations.have_results("read", has_plain_balances))
    {
        Some("bank")
    } else {
        None
    }
}

/// Whether a read of a bank returned balances without the transfers that led to them.
fn has_plain_balances(value: &Value) -> bool {
    value.as_object().is_some_and(|accounts| accounts.values().any(Value::is_i64))
}

/// Recognizes transactions and common data types by their operations, and returns the name of their checker.
fn data_type_checker(operations: &Operations<'_>) -> Option<&'static str> {
    let only = |names: &[&str]| operations.are_only(names);
    let mut results =
        operations.succeeded.iter().filter_map(|op| op.value.as_array()).flatten().map(|read| &read[2]);
    let reads_registers =
        operations.are_transactions(&["r"]) && results.any(|value| !value.is_null() && !value.is_array());
    if operations.are_transactions(&["append", "r"]) && !reads_registers {
        Some("list-append")
    } else if operations.are_transactions(&["w", "r"]) {
        Some("rw-register")
    } else if only(&["read"]) {
        // Registers, sets, counters and banks are all read. Only their updates distinguish them.
        None
    } else if only(&["transfer", "read"]) {
        Some("linearizable-bank")
    } else if only(&["acquire", "release"]) {
        let has_tokens = operations.have_results("acquire", Value::is_u64);
        Some(if has_tokens { "linearizable-fenced-mutex" } else { "linearizable-mutex" })
    } else {
        let by_names: [(&[&str], &str); _] = [
            (&["read", "write", "cas", "delete"], "linearizable-register"),
            (&["get", "put", "append"], "linearizable-kv"),
            (&["add", "read"], "set"),
            (&["add", "remove", "contains"], "linearizable-element-set"),
            (&["append", "read"], "linearizable-list"),
            (&["enqueue", "dequeue"], "linearizable-queue"),
            (&["enqueue", "receive", "ack"], "ack-queue"),
            (&["push", "pop"], "linearizable-stack"),
            (&["insert", "poll"], "linearizable-priority-queue"),
            (&["propose", "learn"], "consensus"),
            (&["lookup"], "lookup-agreement"),
            (&["apply", "list", "inspect"], "cluster"),
            (&["work", "read"], "critical-sections"),
            (&["upload", "submit", "status", "output", "counts"], "batch"),
            (&["emit", "results", "savepoint", "rescale"], "stream"),
        ];
        by_names.into_iter().find(|(names, _)| only(names)).map(|(_, checker)| checker)
    }
}

//! Adds the processes and invocations that a history written by hand leaves out.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{HistoryError, Kind, Op, Process, Value};

use super::Entry;
use super::op::ProcessField;
use super::values::{is_transaction, without_results};
use crate::scan::Notation;

/// Gives each op of a client a numbered process, and each completion an invocation if that can be inferred.
pub(super) fn complete(
    entries: &mut Vec<Entry>,
    notation: Notation,
    notes: &mut Vec<String>,
) -> Result<(), HistoryError> {
    number_named_processes(entries, notes);
    let clients = || entries.iter().filter(|entry| entry.is_client());
    let is_anonymous = |entry: &&Entry| entry.process == ProcessField::Missing;
    let has_invocations = clients().any(|entry| entry.op.kind == Kind::Invoke);
    if is_one_process_for_all(entries) {
        assign_processes(entries)?;
        notes.push(
            "the ops of the only process overlap; each completion was assigned to the first open op like it"
                .to_owned(),
        );
    } else if clients().any(|entry| !is_anonymous(&entry)) {
        // Histories for Elle leave out process 0.
        if let Some(entry) = clients().filter(is_anonymous).find(|entry| !is_transaction(&entry.op.value)) {
            return Err(HistoryError::at(entry.line, format!("the op has no {}process", notation.prefix())));
        }
    } else if has_invocations {
        let note = if assign_processes(entries)? == 1 {
            "all were read as ops of one process"
        } else {
            "each completion was assigned to the first open op like it"
        };
        notes.push(format!("no op names its process; {note}"));
    } else {
        for (entry, number) in entries.iter_mut().filter(|entry| entry.is_client()).zip(0..) {
            entry.op.process = Process::Client(number);
        }
    }
    let added = add_invocations(entries, has_invocations);
    if added > 0 {
        notes.push(format!(
            "{added} operations have completions only: each counts as begun when the one before it in its process ended"
        ));
    }
    Ok(())
}

/// Whether all operations name process 0 and complete, although they overlap. Jepsen's own tests have such
/// histories.
fn is_one_process_for_all(entries: &[Entry]) -> bool {
    let begins = |entry: &Entry| entry.op.kind == Kind::Invoke;
    entries.iter().all(|entry| entry.process == ProcessField::Known && entry.op.process == Process::Client(0))
        && entries.windows(2).any(|two| two.iter().all(begins))
        && 2 * entries.iter().filter(|entry| begins(entry)).count() == entries.len()
}

/// Gives numbers to the clients that the file identifies by name. A named process whose events are all `info`
/// is taken for a nemesis, and not for a client.
fn number_named_processes(entries: &mut [Entry], notes: &mut Vec<String>) {
    let is_named = |entry: &Entry| matches!(entry.process, ProcessField::Name(_));
    let clients = entries.iter().filter(|entry| is_named(entry) && entry.op.kind != Kind::Info);
    let names: BTreeSet<ProcessField> = clients.map(|entry| entry.process.clone()).collect();
    if names.is_empty() {
        return;
    }
    let taken: BTreeSet<Process> = entries.iter().map(|entry| entry.op.process).collect();
    let free = (0..).map(Process::Client).filter(|process| !taken.contains(process));
    let numbers: BTreeMap<ProcessField, Process> = names.into_iter().zip(free).collect();
    for entry in entries {
        entry.op.process = numbers.get(&entry.process).copied().unwrap_or(entry.op.process);
    }
    notes.push("processes with names were numbered in the order of their names".to_owned());
}

/// Invents processes for a history that has none. An invocation gets a free process, and a completion gets
/// the process of the first open operation that matches it. Returns the number of processes.
fn assign_processes(entries: &mut [Entry]) -> Result<usize, HistoryError> {
    let mut open: Vec<Option<(String, Value)>> = Vec::new();
    for Entry { op, line, .. } in entries.iter_mut().filter(|entry| entry.is_client()) {
        let request = without_results(op.value.clone());
        let is_like =
            |(f, argument): &(String, Value)| *f == op.f && (argument.is_null() || *argument == request);
        let place = match op.kind {
            Kind::Invoke => open.iter().position(Option::is_none),
            _ => open.iter().position(|open| open.as_ref().is_some_and(is_like)),
        };
        if place.is_none() {
            if op.kind != Kind::Invoke {
                let reason = format!("no op is open that this {} `{}` could complete", op.kind, op.f);
                return Err(HistoryError::at(*line, reason));
            }
            open.push(None);
        }
        let place = place.unwrap_or(open.len() - 1);
        open[place] = (op.kind == Kind::Invoke).then(|| (op.f.clone(), request));
        op.process = Process::Client(place as u64);
    }
    Ok(open.len())
}

/// Adds an invocation for each completion that lacks one, and returns how many it added. Each is placed as
/// early as its process allows, so that the history implies no real-time order that the file does not state.
/// Only a final read is known to begin after the operations before it.
fn add_invocations(entries: &mut Vec<Entry>, has_invocations: bool) -> usize {
    let mut last: BTreeMap<Process, usize> = BTreeMap::new();
    let mut added: Vec<(usize, Entry)> = Vec::new();
    for (position, entry) in entries.iter().enumerate().filter(|(_, entry)| entry.is_client()) {
        let before = last.insert(entry.op.process, position);
        if entry.op.kind == Kind::Invoke
            || before.is_some_and(|before| entries[before].op.kind == Kind::Invoke)
        {
            continue;
        }
        let value = match (entry.op.f.as_str(), &entry.op.value) {
            (_, value) if is_transaction(value) => without_results(value.clone()),
            // This is an excerpt, whose reads may show operations that were cut off.
            _ if has_invocations => continue,
            ("read" | "get" | "dequeue" | "drain" | "pop" | "poll" | "generate", _) => Value::Null,
            // Only an invocation shows whether this is a pair of a key and a value.
            (_, Value::Array(_) | Value::Object(_)) => continue,
            (_, value) => value.clone(),
        };
        let place = if entry.is_final { position } else { before.map_or(0, |before| before + 1) };
        let time = entries[place.saturating_sub(1)].op.time;
        added.push((
            place,
            Entry { op: Op { kind: Kind::Invoke, value, time, ..entry.op.clone() }, ..entry.clone() },
        ));
    }
    let count = added.len();
    if count > 0 {
        added.extend(entries.drain(..).enumerate());
        added.sort_by_key(|(place, _)| *place);
        entries.extend(added.into_iter().map(|(_, entry)| entry));
    }
    count
}

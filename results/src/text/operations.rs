//! A history as CSV, with one row for each operation.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::iter::once;
use std::ops::Range;

use rashomon_core::{History, Process, Time, Value};

use super::csv;
use crate::model::measurement::{Measurement, Window};

const HEAD: [&str; 14] = [
    "index", "process", "f", "key", "argument", "outcome", "result", "error", "node", "due_ns", "sent_ns",
    "ended_ns", "window", "final",
];

/// What the folder of a run knows about its operations, beyond its history.
#[derive(Clone, Copy, Debug)]
pub struct RunContext<'a> {
    /// When each measured request was due, by the index of its invocation.
    pub due: &'a BTreeMap<u64, Time>,
    /// The indices of the events of the final reads.
    pub final_reads: &'a Range<u64>,
    /// The measurement, which has the windows.
    pub measurement: Option<&'a Measurement>,
}

/// Writes the operations of clients. What is not known stays empty, such as the times of a history that has
/// only positions.
pub fn write(
    history: &History,
    has_times: bool,
    run: Option<RunContext<'_>>,
    output: &mut impl Write,
) -> io::Result<()> {
    let text = |text: Option<&String>| text.map_or_default(|text| csv::whole(text));
    let json = |value: &Value| if value.is_null() { String::new() } else { csv::whole(&value.to_string()) };
    let time = |time: Option<Time>| time.filter(|_| has_times).map_or_default(|time| time.0.to_string());
    let rows = history.pairs().filter(|pair| pair.invoke.process != Process::Nemesis).map(|pair| {
        let (invoke, completion) = (pair.invoke, pair.completion);
        let due = run.and_then(|run| run.due.get(&invoke.index).copied());
        let window = match due.and_then(|due| run?.measurement?.window_at(due)) {
            Some(Window::Steady) => "steady",
            Some(Window::During) => "during",
            Some(Window::After) => "after",
            Some(Window::Total) | None => "",
        };
        vec![
            invoke.index.to_string(),
            invoke.process.to_string(),
            csv::whole(&invoke.f),
            text(invoke.key.as_ref()),
            json(&invoke.value),
            pair.outcome().to_string(),
            completion.map_or_default(|op| json(&op.value)),
            text(completion.and_then(|op| op.error.as_ref())),
            text(completion.unwrap_or(invoke).node.as_ref()),
            time(due),
            time(Some(invoke.time)),
            time(completion.map(|op| op.time)),
            window.to_owned(),
            run.map_or_default(|run| run.final_reads.contains(&invoke.index).to_string()),
        ]
    });
    csv::write(once(csv::head(&HEAD)).chain(rows), output)
}

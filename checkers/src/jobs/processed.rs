//! Whether the user's functions over a stream have the output of a serial run.
//!
//! # Specification
//!
//! `emit` has a `line`, of which `flat_map` makes pairs of a key and a value. A page of `results` has
//! `processed`: a list of `[key, n, id, position, output]`. It says that the pair at this position of record
//! `id` was the `n`th of its key. The checker `stream` checks the rest of the page.
//!
//! **Where a reply comes from.** Each entry is a pair of a record that was sent and not refused (`phantom`).
//! The pairs of a key may be processed in any order. The key's outputs must match a serial run of `process`
//! in that order (`wrong-output`). A function gives the same result each time (`nondeterministic`), and does
//! not fail (`bad-record`).
//!
//! **Changes of state.** A pass over the output has each pair once (`duplicate`). The `n`th entry of a key
//! never changes (`retracted`).
//!
//! **At the end.** The last pass has each pair of each acknowledged record, and each entry that any pass has
//! shown, and no key has a gap in its entry numbers (`lost`).

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Verdict};
use serde::Deserialize;

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, completed, impossible_read, wrong};
use crate::describe::returned;
use crate::undecided::Undecided;

/// The anomalies, worst first. A bug in a user function would explain all the others.
const ANOMALIES: [&str; 7] =
    ["bad-record", "nondeterministic", "duplicate", "retracted", "phantom", "wrong-output", "lost"];

/// Keys and values as JSON text.
type Pairs = Vec<(String, String)>;
/// Takes a key, its state unless the key is new, and a value. Returns the next state and the output.
type Process = fn(&str, Option<&str>, &str) -> Result<(String, String), String>;

/// Checks a stream job with these functions. All their arguments and results are JSON text.
#[derive(Clone, Copy, Debug)]
pub struct Processed {
    /// The name of the job.
    pub name: &'static str,
    /// Returns the keys and values of a line.
    pub flat_map: fn(&str) -> Result<Pairs, String>,
    /// Takes a key, its state unless the key is new, and a value. Returns the next state and the output.
    pub process: Process,
}

/// One entry of the output: its key, its number among the entries of that key, the id of its input record,
/// its position among that record's pairs, and the output of the user's function.
type Row<'h> = (&'h str, u64, u64, usize, &'h str);

#[derive(Default)]
struct Pass {
    cursor: u64,
    /// The read that showed each pair, by record and position.
    shown: BTreeMap<(u64, usize), u64>,
}

#[derive(Default)]
struct Facts<'h> {
    /// Each input record by id, with its `emit` operation and the key-value pairs that `flat_map` makes of
    /// it.
    records: BTreeMap<u64, (Pair<'h>, Pairs)>,
    /// The entries of the output by key and number, each with the first read that showed it.
    entries: BTreeMap<(&'h str, u64), (Row<'h>, Pair<'h>)>,
    has_final_read: bool,
    anomalies: Anomalies,
}

impl<'h> Facts<'h> {
    /// Calls a function twice. Returns the result if both calls succeed and agree; otherwise reports an
    /// anomaly.
    fn call<T: PartialEq + std::fmt::Debug>(
        &mut self,
        op: Pair<'h>,
        what: &dyn Fn() -> String,
        function: &dyn Fn() -> Result<T, String>,
    ) -> Option<T> {
        let (name, reason) = match (function(), function()) {
            (Ok(one), Ok(two)) if one == two => return Some(one),
            (Ok(one), Ok(two)) => {
                let [one, two] = [one, two].map(|result| format!("{result:?}"));
                ("nondeterministic", format!("one call returned {one:.100}, and the next {two:.100}"))
            }
            (Err(reason), _) | (_, Err(reason)) => ("bad-record", reason),
        };
        self.anomalies.report(name, [op], || format!("{}: {reason}", what()));
        None
    }

    /// The input value from which an entry of the output was computed. `None` if its record has no pair with
    /// that position and key.
    fn value(&self, (key, _, id, position, _): Row<'_>) -> Option<&str> {
        let (made, value) = self.records.get(&id)?.1.get(position)?;
        (made == key).then_some(value)
    }

    fn see(&mut self, row @ (key, number, id, ..): Row<'h>, read: Pair<'h>) {
        let (first, shown_by) = *self.entries.entry((key, number)).or_insert((row, read));
        if first != row {
            self.anomalies.report("retracted", [shown_by, read], || {
                format!(
                    "output {number} of the key {key} was {} for record {}, and then {} for record {id}",
                    first.4, first.2, row.4
                )
            });
        }
        let emit = self.records.get(&id).map(|(emit, _)| *emit);
        if number == 0
            || self.value(row).is_none()
            || emit.is_some_and(|emit| impossible_read(&read, &emit).is_some())
        {
            self.anomalies.report("phantom", emit.into_iter().chain([read]), || {
                format!("output {number} of the key {key} comes from record {id}, which was not sent, or has no such pair")
            });
        }
    }

    /// Reports the entries that are missing from a pass of reads over the whole output. `end` is the last
    /// read of the pass.
    fn find_lost(&mut self, pass: &Pass, end: Pair<'h>) {
        self.has_final_read = true;
        let is_due = |op: &Pair<'_>| op.outcome() == Kind::Ok && completed(op) < end.invoke.index;
        for (id, (emit, pairs)) in self.records.iter().filter(|(_, (emit, _))| is_due(emit)) {
            if let Some(lost) = (0..pairs.len()).find(|position| !pass.shown.contains_key(&(*id, *position)))
            {
                self.anomalies.report("lost", [*emit, end], || {
                    format!(
                        "record {id} was acknowledged, and its output for the key {} is missing at the end",
                        pairs[lost].0
                    )
                });
            }
        }
        for ((key, number, id, position, _), read) in self.entries.values().filter(|(_, read)| is_due(read)) {
            let lost = match number {
                _ if !pass.shown.contains_key(&(*id, *position)) => *number,
                2.. if !self.entries.contains_key(&(key, number - 1)) => number - 1,
                _ => continue,
            };
            self.anomalies.report("lost", [*read, end], || {
                format!("output {lost} of the key {key} is missing at the end")
            });
        }
    }

    /// Runs `process` for each key, up to its first missing or wrong output. Returns how many were right.
    fn replay(&mut self, process: Process, budget: &Budget<'_>) -> Result<usize, Undecided> {
        let (mut last, mut state, mut right) = (("", 0), None::<String>, 0);
        for ((key, number), (row @ (.., id, _, output), read)) in std::mem::take(&mut self.entries) {
            budget.check(right as u64, 0)?;
            let is_next = number == 1 || (key, number) == (last.0, last.1 + 1);
            let Some(value) = self.value(row).filter(|_| is_next).map(str::to_owned) else { continue };
            let before = state.as_deref().filter(|_| number > 1);
            let what = || format!("`process` for the key {key} and the value {value}");
            match self.call(read, &what, &|| process(key, before, &value)) {
                Some((next, expected)) if expected == output => (last, state, right) = ((key, number), Some(next), right + 1),
                Some((_, expected)) => self.anomalies.report("wrong-output", [self.records[&id].0, read], || {
                    format!("output {number} of the key {key} is {output:.100}; a serial run in the same order has {expected:.100}")
                }),
                None => {}
            }
        }
        Ok(right)
    }
}

impl Decide for Processed {
    fn name(&self) -> &'static str {
        self.name
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let (mut facts, mut bytes) = (Facts { anomalies: Anomalies::within(budget), ..Facts::default() }, 0);
        for emit in history.pairs().filter(|pair| pair.invoke.f == "emit") {
            let id = emit.invoke.value["id"].as_u64().filter(|id| !facts.records.contains_key(id));
            let id = id.ok_or_else(|| wrong(&emit, "a record needs a unique `id`"))?;
            let pairs = emit.invoke.value["line"].as_str().and_then(|line| {
                facts.call(emit, &|| format!("`flat_map` for record {id}"), &|| (self.flat_map)(line))
            });
            let pairs = pairs.unwrap_or_default();
            bytes += pairs.iter().map(|(key, value)| key.len() + value.len() + 256).sum::<usize>();
            budget.check(facts.records.len() as u64, bytes)?;
            facts.records.insert(id, (emit, pairs));
        }
        let mut passes: BTreeMap<u64, Pass> = BTreeMap::new();
        let reads: BTreeMap<u64, Pair<'_>> = history
            .pairs()
            .filter(|pair| pair.invoke.f == "results")
            .map(|read| (read.invoke.index, read))
            .collect();
        for read in reads.values().copied() {
            let (question, Some(page)) = (&read.invoke.value, returned(&read)) else { continue };
            let rows = Option::<Vec<Row<'_>>>::deserialize(&page["processed"])
                .map_err(|error| wrong(&read, error))?;
            let rows = rows.unwrap_or_default();
            for row in &rows {
                facts.see(*row, read);
            }
            let pass = passes.entry(question["pass"].as_u64().unwrap_or(0)).or_default();
            // A read that does not continue its pass may overlap with another one.
            let Some(next) = page["cursor"].as_u64().filter(|_| question["cursor"] == pass.cursor) else {
                continue;
            };
            for (key, _, id, position, _) in rows {
                if let Some(before) = pass.shown.insert((id, position), read.invoke.index) {
                    facts.anomalies.report("duplicate", [reads[&before], read], || {
                        format!("the pair of record {id} with the key {key} was processed twice")
                    });
                }
            }
            if std::mem::replace(&mut pass.cursor, next) == next
                && !question["closing"].is_null()
                && !facts.has_final_read
            {
                facts.find_lost(pass, read);
            }
        }
        let keys = facts.entries.keys().map(|(key, _)| key).collect::<BTreeSet<_>>().len();
        let (outputs, right) = (facts.entries.len(), facts.replay(self.process, budget)?);
        let tested = match right {
            _ if !facts.has_final_read => Err("the output was not read to its end after the last records"),
            0 => Err("the functions had no output"),
            _ => Ok(", all as in a serial run"),
        };
        let summary = format!("{outputs} outputs for {keys} keys");
        Ok(facts.anomalies.conclude(
            self.name,
            &ANOMALIES,
            &summary,
            tested,
            &[("outputs", outputs), ("keys", keys)],
        ))
    }
}

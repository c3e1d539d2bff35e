//! Checkers that keep what they need of each operation, so that a history need not fit into memory.

use rashomon_core::history::Pair;
use rashomon_core::{History, HistoryError, Kind, Op, Process, Value, Verdict};
use rustc_hash::FxHashMap;

use crate::archive::Archive;
use crate::checker::{DoubleBuffer, as_dyn};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, EventBatch, EventSink, ReadBatches, StreamingChecker};

/// Records the operations of a history, and checks them after the last one.
pub(crate) trait Recorder: Send {
    /// The name of its checker.
    fn name(&self) -> &'static str;

    /// Reserves memory for this many operations, or for as many as fit into `bytes`.
    fn reserve(&mut self, _operations: usize, _bytes: usize) {}

    /// See [`EventSink::reads_collections`].
    fn reads_collections(&self) -> bool {
        true
    }

    /// Handles an event of the nemesis.
    fn fault(&mut self, _event: &Op) {}

    /// Handles an invocation. Returns a number that is passed to `record` when the operation ends.
    fn invoke(&mut self, _invoke: &Op) -> usize {
        0
    }

    /// Records an operation. Operations arrive in completion order; those without a completion come last.
    ///
    /// The error says why the history cannot be checked. Nothing is recorded after it.
    fn record(&mut self, number: usize, pair: &Pair<'_>) -> Result<(), String>;

    /// The approximate memory in use.
    fn bytes(&self) -> usize;

    /// The verdict. The error says why it is unknown.
    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided>;
}

/// How many operations of a history in memory are recorded between two checks of the budget.
const STRIDE: u64 = 1 << 15;

/// Checks a history in memory.
pub(crate) fn check(mut recorder: Box<dyn Recorder>, history: &History, budget: &Budget<'_>) -> Verdict {
    let name = recorder.name();
    let result = record(&mut *recorder, history, budget);
    let verdict = result.and_then(|()| recorder.check(history, budget));
    verdict.unwrap_or_else(|reason| reason.verdict(name))
}

/// Records a whole history, in the same order as a stream would. The error says why it cannot be checked.
pub(crate) fn record(
    recorder: &mut dyn Recorder,
    history: &History,
    budget: &Budget<'_>,
) -> Result<(), Undecided> {
    let (mut open, mut step) = (FxHashMap::default(), 0_u64);
    for op in history.ops() {
        if op.process == Process::Nemesis {
            recorder.fault(op);
        } else if op.kind == Kind::Invoke {
            open.insert(op.process, recorder.invoke(op));
        } else if let (Some(invoke), Some(number)) = (history.partner_of(op), open.remove(&op.process)) {
            recorder.record(number, &Pair { invoke, completion: Some(op) })?;
            if step.is_multiple_of(STRIDE) {
                budget.check(0, recorder.bytes())?;
            }
            step += 1;
        }
    }
    let mut pending = history.pairs().filter(|pair| pair.completion.is_none());
    Ok(pending.try_for_each(|pair| recorder.record(open[&pair.invoke.process], &pair))?)
}

/// Maximum event index. Indices must fit into 32 bits, and `u32::MAX` is reserved for "none".
const MAX_INDEX: u64 = u32::MAX as u64 - 1;

/// Checks a history while it is read.
pub(crate) struct RecorderStream<'r> {
    recorder: Box<dyn Recorder + 'r>,
    /// The open invocation of each process, with its number from [`Recorder::invoke`].
    open: FxHashMap<u64, (Op, usize)>,
    /// Ops that are no longer needed. Their memory is reused.
    unused: Vec<Op>,
    /// Why the verdict is unknown, once that is certain. After that, only the order of events is checked.
    unknown: Option<Undecided>,
}

impl<'r> RecorderStream<'r> {
    pub(crate) fn new(recorder: Box<dyn Recorder + 'r>) -> RecorderStream<'r> {
        RecorderStream { recorder, open: FxHashMap::default(), unused: Vec::new(), unknown: None }
    }

    /// Takes the next event. The error says why it cannot follow the events before it.
    fn take(&mut self, op: &mut Op) -> Result<(), String> {
        let Process::Client(process) = op.process else {
            self.recorder.fault(op);
            return Ok(());
        };
        if op.index > MAX_INDEX {
            return Err("the history has too many events".to_owned());
        }
        if op.kind == Kind::Invoke {
            if self.open.contains_key(&process) {
                return Err(format!("process {process} invokes `{}` while its last op is open", op.f));
            }
            let number = if self.unknown.is_none() { self.recorder.invoke(op) } else { 0 };
            let mut invoke = self.unused.pop().unwrap_or_else(Op::blank);
            std::mem::swap(&mut invoke, op);
            self.open.insert(process, (invoke, number));
            return Ok(());
        }
        let Some((invoke, number)) = self.open.remove(&process) else {
            return Err(format!("process {process} completes `{}` ({}) without invoking it", op.f, op.kind));
        };
        if invoke.f != op.f {
            return Err(format!("process {process} invoked `{}` and completes `{}`", invoke.f, op.f));
        }
        if self.unknown.is_none() {
            let pair = Pair { invoke: &invoke, completion: Some(op) };
            self.unknown = self.recorder.record(number, &pair).err().map(Undecided::from);
        }
        self.unused.push(invoke);
        Ok(())
    }
}

impl StreamingChecker for RecorderStream<'_> {
    fn reserve(&mut self, events: u64, budget: &Budget<'_>) {
        self.recorder.reserve(usize::try_from(events / 2).unwrap_or(usize::MAX), budget.bytes);
    }

    fn read(&mut self, fill: &mut ReadBatches<'_>, budget: &Budget<'_>) -> Result<(), HistoryError> {
        let reads_collections = self.recorder.reads_collections();
        let mut buffer = DoubleBuffer::new(|| Events { ops: Vec::new(), length: 0, reads_collections });
        loop {
            let record = |batches: &mut [Events]| {
                let mut events = batches.iter_mut().flat_map(|batch| &mut batch.ops[..batch.length]);
                events.try_for_each(|(line, op)| {
                    self.take(op).map_err(|reason| HistoryError::at(*line, reason))
                })
            };
            let has_more = buffer.advance(|batches| fill(&mut as_dyn(batches)), record, budget)?;
            if self.unknown.is_none() {
                self.unknown = budget.check(0, self.recorder.bytes()).err();
            }
            if !has_more {
                return Ok(());
            }
        }
    }

    fn pending(&self) -> Vec<u64> {
        let mut open: Vec<u64> = self.open.values().map(|(invoke, _)| invoke.index).collect();
        open.sort_unstable();
        open
    }

    fn verdict(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Verdict {
        let RecorderStream { mut recorder, open, unknown, .. } = *self;
        let name = recorder.name();
        let mut open: Vec<(Op, usize)> = open.into_values().collect();
        open.order_by(|(invoke, _)| invoke.index);
        let verdict = unknown.map_or(Ok(()), Err).and_then(|()| {
            for (invoke, number) in &open {
                recorder.record(*number, &Pair { invoke, completion: None })?;
            }
            recorder.check(archive, budget)
        });
        verdict.unwrap_or_else(|reason| reason.verdict(name))
    }
}

/// A batch of events with their lines in the file.
#[derive(Debug)]
struct Events {
    /// The events of the batch, followed by ops that are no longer needed. Their memory is reused.
    ops: Vec<(usize, Op)>,
    length: usize,
    reads_collections: bool,
}

impl EventSink for Events {
    fn reads_collections(&self) -> bool {
        self.reads_collections
    }

    fn push(&mut self, line: usize, op: &mut Op) {
        if self.length == self.ops.len() {
            self.ops.push((line, Op::blank()));
        }
        let event = &mut self.ops[self.length];
        event.0 = line;
        std::mem::swap(&mut event.1, op);
        self.length += 1;
    }
}

impl EventBatch for Events {
    fn clear(&mut self) {
        self.length = 0;
    }
}

/// The distinct keys of a history, numbered in the order in which they were first seen.
#[derive(Debug, Default)]
pub(crate) struct KeyTable {
    numbers: FxHashMap<String, u32>,
    names: Vec<String>,
}

impl KeyTable {
    /// The number of a key. Adds it if it is new.
    pub(crate) fn number(&mut self, name: &str) -> u32 {
        if let Some(number) = self.numbers.get(name) {
            return *number;
        }
        let number = self.names.len() as u32;
        self.numbers.insert(name.to_owned(), number);
        self.names.push(name.to_owned());
        number
    }

    /// The number of a key that is given as a value. A key that is not a string is identified by its JSON
    /// text.
    pub(crate) fn number_of(&mut self, key: &Value) -> u32 {
        match key {
            Value::String(name) => self.number(name),
            other => self.number(&other.to_string()),
        }
    }

    /// The number of the object that an operation acts on: 0 without a key, and otherwise one more than the
    /// number of its key.
    pub(crate) fn object_of(&mut self, invoke: &Op) -> u32 {
        invoke.key.as_ref().map_or(0, |key| self.number(key) + 1)
    }

    pub(crate) fn name(&self, number: u32) -> &str {
        &self.names[number as usize]
    }

    /// The approximate memory in use, if the keys are short.
    pub(crate) fn bytes(&self) -> usize {
        map_bytes::<(String, u32, String)>(self.names.len())
    }
}

/// The approximate memory of a map with this many entries of type `T`.
pub(crate) fn map_bytes<T>(entries: usize) -> usize {
    entries * size_of::<T>() * 2
}

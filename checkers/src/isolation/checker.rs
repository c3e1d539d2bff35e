//! The checker of isolation levels, which reads a history event by event.

use rashomon_core::figure::Figures;
use rashomon_core::{Cause, History, HistoryError, Kind, Op, Validity, Value, Verdict};

use super::accesses::{Accesses, DuplicateWrite, Objects, TransactionEvent};
use super::batch::{Batch, Event};
use super::level::Level;
use super::list_append::VersionOrders;
use super::micro_ops::{Interner, ObjectKind};
use super::rw_register::RegisterWrites;
use super::transactions::Transactions;
use crate::archive::Archive;
use crate::checker::{DoubleBuffer, as_dyn};
use crate::undecided::Undecided;
use crate::{BatchesRead, Budget, Checker, Job, ReadBatches, StreamingChecker};

/// Checks whether transactions are isolated as promised, in the terms of Jepsen's Elle.
///
/// Operations may have any name (`f`). Their value is a list of *micro-ops*, the reads and writes of a
/// transaction on lists or on registers. Written values are unique per key. Each isolation level is
/// *violated* if there is an anomaly that it forbids, *holds* if it is certain that there is none, and is
/// *unknown* otherwise. The promised level decides the verdict.
///
/// A transaction that ended `info` has committed if a read shows something that it wrote. What it read is
/// unknown. No read may show the writes of a transaction that failed.
#[derive(Clone, Debug)]
pub struct Isolated {
    objects: ObjectKind,
    promised: Level,
    has_real_time: bool,
    initial: Value,
}

impl Isolated {
    /// Checks transactions that append to lists and read whole lists: micro-ops `["append", key, value]` and
    /// `["r", key, list]`.
    ///
    /// A read shows the order of all appends before it, so the dependencies between transactions are known.
    pub fn lists() -> Isolated {
        Isolated::new(ObjectKind::List)
    }

    /// Checks transactions that write and read registers: micro-ops `["w", key, value]` and
    /// `["r", key, value]`, where `null` means that nothing was written yet.
    ///
    /// A read identifies its writer, but the order of writes is visible only where a transaction read one
    /// version and wrote the next. A search for an order of snapshots and commits decides all levels, within
    /// the budget. Only parallel snapshot isolation may stay *unknown*, if neither a cycle nor such an order
    /// is found.
    pub fn registers() -> Isolated {
        Isolated::new(ObjectKind::Register)
    }

    /// Like [`registers`](Isolated::registers), but every key starts with the value `initial`.
    pub fn registers_beginning_with(initial: Value) -> Isolated {
        Isolated { initial, ..Isolated::registers() }
    }

    fn new(objects: ObjectKind) -> Isolated {
        Isolated { objects, promised: Level::STRICT_SERIALIZABLE, has_real_time: true, initial: Value::Null }
    }

    /// The same checker, for a database that promises this level instead of strict serializability.
    pub fn promising(self, promised: Level) -> Isolated {
        Isolated { promised, ..self }
    }

    /// The same checker, for histories that record only the order of each process, and no real time.
    pub fn untimed(self) -> Isolated {
        Isolated { has_real_time: false, ..self }
    }
}

impl Checker for Isolated {
    fn name(&self) -> &'static str {
        match self.objects {
            ObjectKind::List => "list-append",
            ObjectKind::Register => "rw-register",
        }
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        match self.objects {
            ObjectKind::List => TransactionStream::<VersionOrders>::new(self.clone()).check(history, budget),
            ObjectKind::Register => {
                TransactionStream::<RegisterWrites>::new(self.clone()).check(history, budget)
            }
        }
    }

    fn figures(&self, _history: &History, verdict: &Verdict, figures: &mut Figures) {
        if let Some(levels) = super::verdict::strongest_levels(verdict) {
            figures.labels.insert("strongest isolation".to_owned(), levels);
        }
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(match self.objects {
            ObjectKind::List => Box::new(TransactionStream::<VersionOrders>::new(self.clone())),
            ObjectKind::Register => Box::new(TransactionStream::<RegisterWrites>::new(self.clone())),
        })
    }
}

/// Checks transactions while they are read.
///
/// Reads are compared with the versions that are known and then dropped. So memory grows with the number of
/// transactions and writes, and not with the length of the lists that are read.
struct TransactionStream<O> {
    checker: Isolated,
    interner: Interner,
    accesses: Accesses<O>,
    transactions: Transactions,
    /// Why the history cannot be checked.
    error: Option<Undecided>,
}

/// The number of events in a batch, if the history is in memory.
const EVENTS_PER_BATCH: usize = 1024;

/// Minimum memory per transaction, in bytes.
const BYTES_PER_TRANSACTION: usize = 36;

impl<O: Objects> TransactionStream<O> {
    fn new(checker: Isolated) -> TransactionStream<O> {
        let mut interner = Interner::default();
        interner.initial = (!checker.initial.is_null()).then(|| interner.value(&checker.initial));
        TransactionStream {
            interner,
            accesses: Accesses::default(),
            transactions: Transactions::new(checker.has_real_time),
            error: None,
            checker,
        }
    }

    /// Checks a history in memory.
    fn check(mut self, history: &History, budget: &Budget<'_>) -> Verdict {
        let mut chunks = history.ops().chunks(EVENTS_PER_BATCH);
        let fill = |batches: &mut [Batch]| {
            let chunks: Vec<&[Op]> = chunks.by_ref().take(batches.len()).collect();
            let jobs = batches
                .iter_mut()
                .zip(&chunks)
                .map(|(batch, chunk)| Box::new(|| chunk.iter().for_each(|op| batch.add(0, op))) as Job<'_>);
            budget.workers.run(jobs.collect());
            BatchesRead { count: chunks.len(), more: Ok(chunks.len() == batches.len()) }
        };
        let result = self.read_batches(fill, budget);
        assert!(result.is_ok(), "the events of a history are in a valid order");
        self.conclude(budget)
    }

    /// Reads all events that `fill` puts into batches, until `fill` reports the end.
    fn read_batches(
        &mut self,
        mut fill: impl FnMut(&mut [Batch]) -> BatchesRead + Send,
        budget: &Budget<'_>,
    ) -> Result<(), HistoryError> {
        let mut buffer = DoubleBuffer::new(|| Batch::new(O::KIND));
        let mut events = 0;
        loop {
            let bytes = self.accesses.bytes() + 2 * self.transactions.bytes() + self.interner.bytes();
            let bytes = bytes + buffer.batches().map(Batch::bytes).sum::<usize>();
            if let Err(reason) = budget.check(0, bytes) {
                self.error.get_or_insert_with(|| reason.map(|text| format!("event {events}: {text}")));
            }
            let process = |batches: &mut [Batch]| {
                events += batches.iter().map(Batch::len).sum::<usize>();
                batches.iter_mut().try_for_each(|batch| self.add_batch(batch))
            };
            if !buffer.advance(&mut fill, process, budget)? {
                return Ok(());
            }
        }
    }

    /// Adds the next events. An error says why an event cannot follow those before it.
    fn add_batch(&mut self, batch: &mut Batch) -> Result<(), HistoryError> {
        batch.renumber(&mut self.interner);
        for (Event { line, index, kind, process, error, .. }, f, micro_ops) in batch.events() {
            let (index, kind) = (*index, *kind);
            if let Some(reason) = error {
                self.error.get_or_insert_with(|| format!("event {index}: {reason}").into());
            }
            let added = self.transactions.add(*process, f, kind, index, micro_ops);
            let (transaction, has_same) = added.map_err(|reason| HistoryError::at(*line, reason))?;
            if !has_same {
                let reason = "the transaction completed with other micro-ops than it was invoked with";
                self.error.get_or_insert_with(|| format!("event {index}: {reason}").into());
            }
            // After an error, nothing else matters.
            if self.error.is_none() && matches!(kind, Kind::Invoke | Kind::Ok) {
                let is_completion = kind == Kind::Ok;
                self.accesses.add(&TransactionEvent { index, transaction, is_completion, micro_ops });
            }
        }
        Ok(())
    }

    /// The verdict after the last event.
    fn conclude(self, budget: &Budget<'_>) -> Verdict {
        let TransactionStream { checker, interner, accesses, transactions, error } = self;
        // Events after an error are not added, so any duplicate write precedes the error.
        let duplicate = accesses.first_duplicate.map(|DuplicateWrite { event, key, value }| {
            let written = if O::KIND == ObjectKind::List { "appended" } else { "written" };
            let (key, value) = (interner.show_key(key), interner.show_value(value));
            format!(
                "event {event}: {value} is {written} to key {key} a second time, but values must be unique per key"
            )
        });
        let verdict = match error {
            Some(error) => Err(error),
            None => O::CHECK(accesses, &interner, &transactions, checker.promised, budget),
        };
        match (verdict, duplicate) {
            // A duplicate write makes only its own key uncheckable, so an anomaly on the other keys still
            // counts.
            (Ok(verdict), _) if verdict.valid == Validity::Invalid => verdict,
            (Err(reason), None) => reason.verdict(checker.name()),
            (Ok(verdict), None) if verdict.valid == Validity::Unknown && (budget.expired)() => {
                Verdict { cause: Some(Cause::Budget), ..verdict }
            }
            (_, Some(reason)) => Verdict::unknown(checker.name(), reason),
            (Ok(verdict), None) => verdict,
        }
    }
}

impl<O: Objects> StreamingChecker for TransactionStream<O> {
    fn reserve(&mut self, events: u64, budget: &Budget<'_>) {
        let affordable = budget.bytes / BYTES_PER_TRANSACTION;
        let transactions = usize::try_from(events / 2).unwrap_or(usize::MAX).min(affordable);
        self.transactions.reserve(transactions);
        self.accesses.reserve(transactions);
    }

    fn read(&mut self, fill: &mut ReadBatches<'_>, budget: &Budget<'_>) -> Result<(), HistoryError> {
        self.read_batches(|batches: &mut [Batch]| fill(&mut as_dyn(batches)), budget)
    }

    fn verdict(self: Box<Self>, _archive: &dyn Archive, budget: &Budget<'_>) -> Verdict {
        self.conclude(budget)
    }
}

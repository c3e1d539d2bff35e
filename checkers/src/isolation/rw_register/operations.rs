//! Single operations on registers, checked as transactions.

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Process, Value, Verdict};

use super::check::check;
use super::history::RegisterAccesses;
use crate::Budget;
use crate::isolation::accesses::TransactionEvent;
use crate::isolation::level::Level;
use crate::isolation::micro_ops::{Argument, Interner, MicroOp, MicroOpBuffer, Verb};
use crate::isolation::transactions::Transactions;
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// An operation that took effect. What it read is known, even if it ended `info`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Operation<'a> {
    pub(crate) pair: Pair<'a>,
    /// The value that the operation read, if any, and whether some operation wrote that value.
    pub(crate) reads: Option<(&'a Value, bool)>,
    pub(crate) writes: Option<&'a Value>,
}

/// Checks whether one order respects every process and explains all operations.
pub(crate) fn check_operations(
    operations: &[Operation<'_>],
    budget: &Budget<'_>,
) -> Result<Verdict, Undecided> {
    let (mut interner, mut buffer) = (Interner::default(), MicroOpBuffer::default());
    let (mut transactions, mut accesses) = (Transactions::new(false), RegisterAccesses::default());
    let events_of = |one| {
        let Operation { pair: Pair { invoke, completion }, .. } = one;
        [Some(invoke), completion].into_iter().flatten().map(move |event| (event, one))
    };
    let mut events: Vec<_> = operations.iter().copied().flat_map(events_of).collect();
    events.order_by(|(event, _)| event.index);
    for (event, Operation { pair, reads, writes }) in events {
        let Process::Client(process) = event.process else { continue };
        let key = interner.text_key(pair.invoke.key.as_deref().unwrap_or("register"));
        let read = reads.map(|(value, is_written)| {
            let value = is_written.then(|| interner.value(value));
            MicroOp { verb: Verb::Read, key, argument: value.map_or(Argument::Nothing, Argument::Value) }
        });
        let write = writes.map(|value| MicroOp {
            verb: Verb::Write,
            key,
            argument: Argument::Value(interner.value(value)),
        });
        buffer.clear();
        buffer.list.extend(read.into_iter().chain(write));
        let (index, micro_ops) = (event.index, buffer.slice(0..buffer.list.len()));
        let (transaction, _) = transactions.add(process, &event.f, event.kind, index, micro_ops)?;
        if event.kind == Kind::Invoke {
            for is_completion in [false, true] {
                accesses.add(&TransactionEvent { index, transaction, is_completion, micro_ops });
            }
        }
    }
    check(accesses, &interner, &transactions, Level::STRONG_SESSION_SERIALIZABLE, budget)
}

//! Replays an order to confirm that it explains a history of registers at an isolation level, independently
//! of the search that found it.

use super::dependencies::RegisterHistory;
use crate::isolation::level::{Isolation, Level, Order};

/// A point in the execution of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    /// The transaction takes its snapshot.
    Start(u32),
    /// The writes of the transaction become visible.
    Commit(u32),
}

/// The events of transactions that run one after another.
pub(super) fn serial_events(serial: &[u32]) -> impl DoubleEndedIterator<Item = Event> + Clone {
    serial.iter().flat_map(|transaction| [Event::Start(*transaction), Event::Commit(*transaction)])
}

/// Whether these events are those of every committed transaction, respect the order of the level, and explain
/// every read. The level is serializable, snapshot isolation or prefix consistency.
pub(super) fn is_witness(
    history: &RegisterHistory<'_>,
    level: Level,
    events: impl DoubleEndedIterator<Item = Event> + Clone,
) -> bool {
    is_complete(history, level.isolation, events.clone())
        && respects(history, level.order, events.clone())
        && explains_reads(history, level.isolation, events)
}

/// Whether each committed transaction starts once and then commits once. In a serial order, each commit
/// directly follows its start.
fn is_complete(
    history: &RegisterHistory<'_>,
    isolation: Isolation,
    mut events: impl Iterator<Item = Event>,
) -> bool {
    let mut to_start = history.committed.clone();
    let mut to_commit = vec![false; to_start.len()];
    let mut last = None;
    let is_valid = events.all(|event| {
        let may_overlap = isolation != Isolation::Serializable;
        match (event, last.replace(event)) {
            (Event::Start(one), _) => {
                to_commit[one as usize] = true;
                std::mem::take(&mut to_start[one as usize])
            }
            (Event::Commit(one), before) => {
                std::mem::take(&mut to_commit[one as usize])
                    && (may_overlap || before == Some(Event::Start(one)))
            }
        }
    });
    is_valid && !to_start.contains(&true) && !to_commit.contains(&true)
}

/// Whether each transaction starts after the commits of those before it in this order.
fn respects(
    history: &RegisterHistory<'_>,
    order: Order,
    mut events: impl DoubleEndedIterator<Item = Event>,
) -> bool {
    let transactions = history.transactions;
    match order {
        Order::Plain => true,
        Order::Session => {
            let predecessors = transactions.process_predecessors();
            let mut is_done = vec![false; transactions.len()];
            events.all(|event| match event {
                Event::Start(one) => predecessors[one as usize].is_none_or(|before| is_done[before as usize]),
                Event::Commit(one) => {
                    is_done[one as usize] = true;
                    true
                }
            })
        }
        Order::RealTime => {
            // The first end among all transactions that commit later.
            let mut first_end = u32::MAX;
            events.rev().all(|event| match event {
                Event::Start(one) => transactions.invocation(one) < first_end,
                Event::Commit(one) => {
                    first_end = first_end.min(history.end(one));
                    true
                }
            })
        }
    }
}

/// Whether each read returns what was committed last. Under snapshot isolation, no transaction overwrites
/// what was committed after its own start.
fn explains_reads(
    history: &RegisterHistory<'_>,
    isolation: Isolation,
    events: impl Iterator<Item = Event>,
) -> bool {
    let accesses = history.accesses;
    let has_snapshots = isolation == Isolation::Snapshot;
    let mut starts = vec![0; if has_snapshots { history.transactions.len() } else { 0 }];
    let mut commits = vec![0; if has_snapshots { accesses.keys as usize } else { 0 }];
    let mut values: Vec<Option<u32>> = vec![None; accesses.keys as usize];
    (1..).zip(events).all(|(position, event)| match event {
        Event::Start(one) => {
            if has_snapshots {
                starts[one as usize] = position;
            }
            accesses.reads_of(one).all(|read| values[read.key as usize] == accesses.value(read))
        }
        Event::Commit(one) => accesses.final_writes_of(one).all(|write| {
            values[write.key as usize] = Some(write.value);
            !has_snapshots
                || std::mem::replace(&mut commits[write.key as usize], position) < starts[one as usize]
        }),
    })
}

#[cfg(test)]
mod tests {
    use rashomon_core::Kind;

    use super::super::dependencies::RegisterHistory;
    use super::super::history::from_events;
    use super::{Event, is_witness, serial_events};
    use crate::isolation::level::{Isolation, Level, Order};
    use crate::isolation::micro_ops::{Argument, Interner, MicroOp, Verb};

    /// Process 0 writes 1, then `process` writes 2. Transaction 0 is concurrent with both and reads 1.
    fn with_history(process: u64, check: impl Fn(&RegisterHistory<'_>)) {
        let write = |value| MicroOp { verb: Verb::Write, key: 0, argument: Argument::Value(value) };
        let read = |argument| MicroOp { verb: Verb::Read, key: 0, argument };
        let events = [
            (1, Kind::Invoke, vec![read(Argument::Nothing)]),
            (0, Kind::Invoke, vec![write(1)]),
            (0, Kind::Ok, vec![write(1)]),
            (process, Kind::Invoke, vec![write(2)]),
            (process, Kind::Ok, vec![write(2)]),
            (1, Kind::Ok, vec![read(Argument::Value(1))]),
        ];
        let (transactions, accesses) = from_events(&events);
        check(&RegisterHistory::new(&accesses, &Interner::default(), &transactions));
    }

    fn is_serial(history: &RegisterHistory<'_>, order: Order, serial: &[u32]) -> bool {
        is_witness(history, Level { isolation: Isolation::Serializable, order }, serial_events(serial))
    }

    #[test]
    fn a_witness_is_complete_and_explains_every_read() {
        with_history(0, |history| {
            for order in Order::ALL {
                assert!(is_serial(history, order, &[1, 0, 2]));
                for wrong in [&[1, 2, 0][..], &[0, 1, 2], &[1, 0], &[1, 0, 0, 2]] {
                    assert!(!is_serial(history, order, wrong), "{order:?}: {wrong:?}");
                }
            }
        });
    }

    #[test]
    fn a_witness_respects_session_order_and_real_time() {
        for (process, orders) in [(0, &[Order::Plain][..]), (2, &[Order::Plain, Order::Session])] {
            with_history(process, |history| {
                for order in Order::ALL {
                    assert_eq!(is_serial(history, order, &[2, 1, 0]), orders.contains(&order), "{order:?}");
                }
            });
        }
    }

    #[test]
    fn writers_of_one_key_overlap_only_under_prefix_consistency() {
        with_history(2, |history| {
            use Event::{Commit, Start};
            let overlapping = [Start(2), Start(1), Commit(1), Start(0), Commit(0), Commit(2)];
            for (isolation, expected) in
                [(Isolation::Prefix, true), (Isolation::Snapshot, false), (Isolation::Serializable, false)]
            {
                let level = Level { isolation, order: Order::Plain };
                assert_eq!(is_witness(history, level, overlapping.into_iter()), expected, "{level}");
            }
        });
    }
}

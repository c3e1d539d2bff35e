//! An oracle for isolation levels: it tries every execution of a small history.
//!
//! An execution is an order of the committed transactions (arbitration), and says for each of them which
//! earlier ones it sees (visibility). The levels are axioms on these two relations (Cerone, Bernardi and
//! Gotsman 2015).

use std::fmt::Debug;

use proptest::prelude::*;
use rashomon_checkers::isolation::{Isolation, Level, Order};
use rashomon_core::{History, Kind, Process, Value, Verdict};

pub(crate) use crate::cases::cases;

pub(crate) const KEYS: usize = 2;

#[derive(Clone, Debug)]
pub(crate) struct Transaction<M> {
    process: u64,
    pub(crate) kind: Kind,
    invoke: u64,
    completion: Option<u64>,
    pub(crate) micro_ops: Vec<M>,
}

/// A micro-op, and what the reads of transactions must return. `order` is the arbitration.
pub(crate) trait OracleMicroOp: Sized {
    fn parse(verb: &str, key: usize, argument: &Value) -> Self;

    /// Whether it writes this key.
    fn writes(&self, key: usize) -> bool;

    /// Whether each read returns what the last visible writer left, followed by the transaction's own writes
    /// so far. `visible` has for each transaction the earlier ones that it sees, as bits.
    fn reads_match_visibility(order: &[&Transaction<Self>], visible: &[u32]) -> bool;

    /// Whether each read returns what some earlier transaction left, or an own write of its transaction.
    fn reads_are_committed(order: &[&Transaction<Self>]) -> bool;

    /// Whether reads return only values that were written, and agree on one order of the writes.
    fn reads_are_written(order: &[&Transaction<Self>], all: &[Transaction<Self>]) -> bool;
}

/// The transactions of a history over the keys x and y, or 0 and 1.
pub(crate) fn parse<M: OracleMicroOp>(history: &History) -> Vec<Transaction<M>> {
    let pairs = history.pairs().map(|pair| {
        let kind = pair.outcome();
        let value = if kind == Kind::Ok { &pair.completion.unwrap().value } else { &pair.invoke.value };
        let micro_op = |value: &Value| {
            let key = usize::from(value[1] == "y" || value[1] == 1);
            M::parse(value[0].as_str().unwrap(), key, &value[2])
        };
        Transaction {
            process: match pair.invoke.process {
                Process::Client(number) => number,
                Process::Nemesis => unreachable!(),
            },
            kind,
            invoke: pair.invoke.index,
            completion: pair.completion.filter(|op| op.kind == Kind::Ok).map(|op| op.index),
            micro_ops: value.as_array().unwrap().iter().map(micro_op).collect(),
        }
    });
    pairs.collect()
}

impl<M: OracleMicroOp> Transaction<M> {
    pub(crate) fn writes(&self, key: usize) -> bool {
        self.micro_ops.iter().any(|micro_op| micro_op.writes(key))
    }

    fn before(&self, order: Order, other: &Transaction<M>) -> bool {
        let ended = self.completion.is_some_and(|end| end < other.invoke);
        match order {
            Order::Plain => false,
            Order::Session => ended && self.process == other.process,
            Order::RealTime => ended,
        }
    }
}

/// Whether this order explains the history at this level, for some visibility.
fn explains_at_level<M: OracleMicroOp>(
    order: &[&Transaction<M>],
    level: Level,
    all: &[Transaction<M>],
) -> bool {
    let count = order.len();
    let pairs: Vec<(usize, usize)> = (0..count).flat_map(|two| (0..two).map(move |one| (one, two))).collect();
    let forced = |one: usize, two: usize| order[one].before(level.order, order[two]);
    // No transaction sees a later one.
    if pairs.iter().any(|(one, two)| forced(*two, *one)) {
        return false;
    }
    match level.isolation {
        Isolation::ReadUncommitted => return M::reads_are_written(order, all),
        Isolation::ReadCommitted => return M::reads_are_committed(order),
        _ => {}
    }
    (0..1_u32 << pairs.len()).any(|mask| {
        let mut visible = vec![0_u32; count];
        for (bit, (one, two)) in pairs.iter().enumerate() {
            visible[*two] |= (mask >> bit & 1) << one;
        }
        let sees = |two: usize, one: usize| visible[two] >> one & 1 == 1;
        let included = pairs.iter().all(|(one, two)| sees(*two, *one) || !forced(*one, *two));
        let transitive = || {
            (0..count).all(|two| {
                (0..two).filter(|one| sees(two, *one)).all(|one| visible[one] & !visible[two] == 0)
            })
        };
        let prefix = || {
            (0..count).all(|two| {
                (0..two).filter(|one| sees(two, *one)).all(|one| (0..one).all(|zero| sees(two, zero)))
            })
        };
        let no_conflict = || {
            pairs.iter().all(|(one, two)| {
                sees(*two, *one) || !(0..KEYS).any(|key| order[*one].writes(key) && order[*two].writes(key))
            })
        };
        let total = || pairs.iter().all(|(one, two)| sees(*two, *one));
        included
            && match level.isolation {
                Isolation::ReadUncommitted | Isolation::ReadCommitted => unreachable!(),
                Isolation::ReadAtomic => true,
                Isolation::Causal => transitive(),
                Isolation::Prefix => prefix(),
                Isolation::ParallelSnapshot => transitive() && no_conflict(),
                Isolation::Snapshot => prefix() && no_conflict(),
                Isolation::RepeatableRead | Isolation::Serializable => total(),
                other => unreachable!("{other} has no row in the table"),
            }
            && M::reads_match_visibility(order, &visible)
    })
}

/// Whether some execution explains the history at this level. Each transaction of unknown outcome may be part
/// of it.
pub(crate) fn is_explained<M: OracleMicroOp>(transactions: &[Transaction<M>], level: Level) -> bool {
    let of = |kind: Kind| transactions.iter().filter(move |one| one.kind == kind);
    let open: Vec<&Transaction<M>> = of(Kind::Info).collect();
    (0..1_usize << open.len()).any(|mask| {
        let mut list: Vec<&Transaction<M>> = of(Kind::Ok).collect();
        list.extend(open.iter().enumerate().filter(|(place, _)| mask >> place & 1 == 1).map(|(_, one)| *one));
        permutations(&mut list, 0, &mut |order| explains_at_level(order, level, transactions))
    })
}

fn permutations<'a, M>(
    list: &mut Vec<&'a Transaction<M>>,
    from: usize,
    is_found: &mut impl FnMut(&[&'a Transaction<M>]) -> bool,
) -> bool {
    if from == list.len() {
        return is_found(list);
    }
    (from..list.len()).any(|place| {
        list.swap(from, place);
        let result = permutations(list, from + 1, is_found);
        list.swap(from, place);
        result
    })
}

/// Compares the verdict on every level with the oracle. A level may be unknown only if `may_be_unknown` says
/// so.
pub(crate) fn compare<M: OracleMicroOp + Debug>(
    verdict: &Verdict,
    history: &History,
    may_be_unknown: impl Fn(Level) -> bool,
) -> Result<(), TestCaseError> {
    let Some(levels) = verdict.stats.get("levels") else {
        prop_assert!(verdict.summary.starts_with("too little tested"), "{}", verdict.summary);
        return Ok(());
    };
    let transactions = parse::<M>(history);
    for level in Level::all() {
        let expected = is_explained(&transactions, level);
        let found = levels[level.isolation.name()][level.order.name()].as_str().unwrap();
        let agrees = match found {
            "holds" => expected,
            "violated" => !expected,
            _ => may_be_unknown(level),
        };
        prop_assert!(
            agrees,
            "{level}: the verdict is {found}, and whether an execution explains_at_level the history is {expected}\n{verdict:#?}\n{transactions:#?}"
        );
    }
    Ok(())
}

//! The adds and the reads of counters, and the sums that these allow.

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Phase};

use super::sums::Sums;
use crate::Budget;
use crate::anomalies::wrong;
use crate::describe::{node, returned};
use crate::findings::Cited;
use crate::recorder::KeyTable;
use crate::undecided::Undecided;

/// Maximum number of adds in the evidence for a wrong read.
const CITED_ADDS: usize = 4;

/// The operations on all counters of a history.
#[derive(Debug, Default)]
pub(super) struct Counters {
    keys: KeyTable,
    nodes: KeyTable,
    /// The counters, by [`KeyTable::object_of`].
    list: Vec<Operations>,
    /// The number of operations in all of them.
    length: usize,
}

/// The operations on one counter. After [`Counters::sort`], they are in the order in which they began.
#[derive(Debug, Default)]
pub(super) struct Operations {
    /// The adds that may have happened.
    pub(super) adds: Vec<(Cited, i64)>,
    /// The successful reads.
    pub(super) reads: Vec<Read>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Read {
    pub(super) op: Cited,
    pub(super) value: i64,
    pub(super) is_final: bool,
    /// The number of the node that has answered.
    node: Option<u32>,
}

/// The least and the greatest sum that a read may return.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Bounds {
    pub(super) least: i128,
    pub(super) greatest: i128,
}

impl Bounds {
    /// By how much a value lies outside. It is negative below the bounds.
    pub(super) fn excess(self, value: i64) -> i128 {
        i128::from(value) - i128::from(value).clamp(self.least, self.greatest)
    }

    /// Whether a read with these bounds may have returned `value` from a sum that was already wrong by
    /// `excess`.
    pub(super) fn may_hide(self, value: i64, excess: i128) -> bool {
        let right = i128::from(value) - excess;
        if excess > 0 { right >= self.least } else { right <= self.greatest }
    }
}

impl Counters {
    /// Adds an operation. Fails if it is malformed.
    pub(super) fn add(&mut self, pair: &Pair<'_>, only_grows: bool) -> Result<(), String> {
        let number = self.keys.object_of(pair.invoke) as usize;
        self.list.resize_with(self.list.len().max(number + 1), Operations::default);
        let (counter, op) = (&mut self.list[number], Cited::new(pair));
        match (pair.invoke.f.as_str(), returned(pair)) {
            ("add", _) => {
                let value = &pair.invoke.value;
                let amount = value.as_i64();
                let amount =
                    amount.ok_or_else(|| wrong(pair, format!("an add takes a whole number, not {value}")))?;
                if op.outcome == Kind::Fail {
                    return Ok(());
                }
                if only_grows && amount < 0 {
                    return Err(wrong(pair, format!("{amount} is added to a counter that only grows")));
                }
                counter.adds.push((op, amount));
            }
            ("read", None) => return Ok(()),
            ("read", Some(value)) => {
                // A counter that does not exist yet counts as 0.
                let value = if value.is_null() { Some(0) } else { value.as_i64() };
                let value = value.ok_or_else(|| wrong(pair, "a read of a counter returns a whole number"))?;
                let node = node(pair).map(|name| self.nodes.number(name));
                counter.reads.push(Read { op, value, is_final: pair.invoke.phase() == Phase::Final, node });
            }
            (other, _) => return Err(wrong(pair, format!("a counter has no operation `{other}`"))),
        }
        self.length += 1;
        Ok(())
    }

    /// The memory in use, with the running sums that a check needs.
    pub(super) fn bytes(&self) -> usize {
        self.keys.bytes() + size_of_val(self.list.as_slice()) + self.length * size_of::<Read>() * 2
    }

    pub(super) fn sort(&mut self) {
        for counter in &mut self.list {
            counter.adds.sort_unstable_by_key(|(add, _)| add.index());
            counter.reads.sort_unstable_by_key(|read| read.op.index());
        }
    }

    pub(super) fn each(&self) -> impl Iterator<Item = &Operations> {
        self.list.iter()
    }

    /// Names what has answered a read.
    pub(super) fn source(&self, read: Read) -> &str {
        read.node.map_or("a read", |node| self.nodes.name(node))
    }
}

impl Operations {
    /// The evidence for a wrong read: the last adds, and the read itself. An earlier read would mislead,
    /// since it may be wrong too, and within its bounds only by chance.
    pub(super) fn leading_to(&self, read: Cited) -> Vec<Cited> {
        let begun = &self.adds[..self.adds.partition_point(|(add, _)| add.index() < read.completed())];
        let adds = begun.iter().rev().take(CITED_ADDS).map(|(add, _)| *add);
        adds.chain([read]).collect()
    }

    /// The sums that a final read may return.
    pub(super) fn sums(&self, budget: &Budget<'_>) -> Result<Sums, Undecided> {
        let acknowledged = self.adds.iter().filter(|(add, _)| add.outcome == Kind::Ok);
        let mut sums = Sums::only(acknowledged.map(|(_, number)| i128::from(*number)).sum());
        for (add, number) in self.adds.iter().filter(|(add, _)| add.outcome != Kind::Ok) {
            sums.add_optional(*number);
            // Each add may double the number of intervals, so check the time after every add too.
            budget.check(0, sums.bytes()).map_err(|reason| {
                let index = add.index();
                reason.map(|text| {
                    format!("{text}: the adds without a known outcome up to op {index} make too many sums")
                })
            })?;
        }
        Ok(sums)
    }

    /// Each read with the least and the greatest result that it may return. If `consistent` is set, a read
    /// must include all adds that were acknowledged before it began.
    pub(super) fn bounds(&self, consistent: bool) -> impl Iterator<Item = (Read, Bounds)> {
        // An add moves one bound when it begins, and the other bound when it is acknowledged.
        let sum_before = |mut list: Vec<(u64, i64)>| {
            list.sort_unstable();
            let mut sum = 0_i128;
            let sums: Vec<i128> = list
                .iter()
                .map(|(_, number)| {
                    sum += i128::from(*number);
                    sum
                })
                .collect();
            move |end: u64| match list.partition_point(|(index, _)| *index < end) {
                0 => 0,
                count => sums[count - 1],
            }
        };
        let begun = |sign: i64| {
            let adds = self.adds.iter().filter(move |(_, number)| number.signum() == sign);
            sum_before(adds.map(|(add, number)| (add.index(), *number)).collect())
        };
        let ended = |sign: i64| {
            let adds = self.adds.iter().filter(move |(add, number)| {
                consistent && number.signum() == sign && add.outcome == Kind::Ok
            });
            sum_before(adds.map(|(add, number)| (add.completed(), *number)).collect())
        };
        let (positive_begun, negative_begun) = (begun(1), begun(-1));
        let (positive_ended, negative_ended) = (ended(1), ended(-1));
        self.reads.iter().map(move |read| {
            let (start, end) = (read.op.index(), read.op.completed());
            let least = positive_ended(start) + negative_begun(end);
            (*read, Bounds { least, greatest: positive_begun(end) + negative_ended(start) })
        })
    }
}

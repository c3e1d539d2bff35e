//! What later reads of a counter that only grows prove about its pending adds.
//!
//! A read includes every add that returned before it was called. So the pending adds before it sum to at most
//! the rest of its count. Without this limit, the search would use a pending add to repair a wrong order of
//! other adds, and would learn only much later that the count is too high.

use crate::linearizable::CounterOp;
use crate::linearizable::key_history::{KeyHistory, NEVER, SearchOp};

/// The limits on the sum of the pending adds. Empty for any other object.
#[derive(Clone, Debug, Default)]
pub(super) struct Allowance {
    /// The call of each read, with the lowest limit that it or a later read sets.
    limits: Vec<(u32, i128)>,
    /// The first read whose count is less than the adds before it, or more than all that it can include.
    pub(super) impossible: Option<SearchOp>,
}

impl Allowance {
    /// The limits for `ops`, which are sorted by call.
    pub(super) fn new(history: &KeyHistory, ops: &[SearchOp]) -> Allowance {
        let (mut reads, mut by_call, mut by_return) = (Vec::new(), Vec::new(), Vec::new());
        for op in ops {
            match history.object.counter_op(op.op as usize) {
                Some(CounterOp::Add(amount)) => {
                    by_call.push((op.call, amount));
                    by_return.push((op.ret, amount));
                }
                Some(CounterOp::Read(count)) => reads.extend((op.ret != NEVER).then_some((*op, count))),
                None => return Allowance::default(),
            }
        }
        let (called, returned) = (Sums::new(by_call), Sums::new(by_return));
        let is_impossible = |(read, count): &&(SearchOp, i128)| {
            !(returned.before(read.call)..=called.before(read.ret)).contains(count)
        };
        let impossible =
            reads.iter().filter(is_impossible).map(|(read, _)| *read).min_by_key(|read| read.ret);
        let mut limits: Vec<(u32, i128)> =
            reads.iter().map(|(read, count)| (read.call, count - returned.before(read.call))).collect();
        for index in (1..limits.len()).rev() {
            limits[index - 1].1 = limits[index - 1].1.min(limits[index].1);
        }
        Allowance { limits, impossible }
    }

    /// The highest sum of the pending adds in an order that has no read called after `time` yet.
    pub(super) fn at(&self, time: u32) -> i128 {
        let later = self.limits.partition_point(|(call, _)| *call < time);
        self.limits.get(later).map_or(i128::MAX, |(_, limit)| *limit)
    }
}

/// The running total of amounts, by time.
struct Sums(Vec<(u32, i128)>);

impl Sums {
    fn new(mut amounts: Vec<(u32, i128)>) -> Sums {
        amounts.sort_unstable();
        for index in 1..amounts.len() {
            amounts[index].1 += amounts[index - 1].1;
        }
        Sums(amounts)
    }

    fn before(&self, time: u32) -> i128 {
        let count = self.0.partition_point(|(at, _)| *at < time);
        count.checked_sub(1).map_or(0, |last| self.0[last].1)
    }
}

//! The anomalies `unserializable` and `no-snapshot-order`: a few transactions over registers that no order
//! explains.

use serde_json::Map;

use super::dependencies::RegisterHistory;
use super::polygraph::Polygraph;
use super::solver::{Solution, solve};
use crate::Budget;
use crate::isolation::findings::Finding;
use crate::isolation::level::{Isolation, Level, Levels, Order};

/// Step limit of each solver call while the set of contradicting transactions is minimized.
const STEPS: u64 = 1 << 22;

impl RegisterHistory<'_> {
    /// Builds an anomaly from a small subset of `transactions` that has no order at this level. Returns
    /// `None` if the solver cannot confirm that for these transactions alone.
    pub(super) fn without_order(
        &self,
        level: Level,
        transactions: Vec<u32>,
        budget: &Budget<'_>,
    ) -> Option<Finding> {
        let (transactions, is_minimal) = self.find_core(level, transactions, budget)?;
        let names: Vec<String> = transactions.iter().map(|one| self.reporter.describe(*one)).collect();
        let respecting = match level.order {
            Order::Plain => "",
            Order::Session => " respects the order of each process and",
            Order::RealTime => " respects real time and",
        };
        let (name, kind) = match level.isolation {
            Isolation::Serializable => ("unserializable", "serial order"),
            _ => ("no-snapshot-order", "order of snapshots and commits"),
        };
        let count = transactions.len();
        let minimal =
            if is_minimal { format!(", but any {} of them have one", count - 1) } else { String::new() };
        let because = format!(
            "these {count} transactions have no {kind} that{respecting} explains what they read from each \
             other{minimal}: {}",
            names.join(", ")
        );
        Some(Finding {
            name: name.to_owned(),
            key: None,
            transactions,
            because,
            // As there are no predicate reads, repeatable read implies all levels that are checked by an
            // order.
            violates: Levels::implying(&[level.isolation, Isolation::RepeatableRead], level.order),
            details: Map::new(),
            marks: Vec::new(),
        })
    }

    /// Shrinks `transactions` to a small subset without an order. Also returns whether the subset is minimal.
    /// Returns `None` if the transactions have an order or the solver gives up.
    fn find_core(
        &self,
        level: Level,
        mut transactions: Vec<u32>,
        budget: &Budget<'_>,
    ) -> Option<(Vec<u32>, bool)> {
        let solve = |list: Vec<u32>| match Polygraph::new(self, level, list) {
            Ok(polygraph) => solve(&polygraph, STEPS, budget),
            Err(_) => Solution::Unknown,
        };
        // Each proof may need fewer transactions than the one before.
        loop {
            let Solution::Impossible(fewer) = solve(transactions.clone()) else { return None };
            if fewer.len() == transactions.len() {
                break;
            }
            transactions = fewer;
        }
        let mut is_minimal = true;
        let mut size = transactions.len().div_ceil(2);
        loop {
            let mut start = 0;
            while start < transactions.len() {
                let end = transactions.len().min(start + size);
                match solve([&transactions[..start], &transactions[end..]].concat()) {
                    Solution::Impossible(fewer) => transactions = fewer,
                    Solution::Order(_) => start = end,
                    Solution::Unknown => (start, is_minimal) = (end, false),
                }
            }
            if size == 1 {
                return Some((transactions, is_minimal));
            }
            size = size.div_ceil(2);
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Kind;

    use super::super::dependencies::RegisterHistory;
    use super::super::history::from_events;
    use crate::Budget;
    use crate::isolation::level::{Isolation, Level, Order};
    use crate::isolation::micro_ops::{Argument, Interner, MicroOp, Verb};

    #[test]
    fn the_core_leaves_out_transactions_that_do_not_matter() {
        let value = Argument::Value;
        let write = |key, number| MicroOp { verb: Verb::Write, key, argument: value(number) };
        let read = |key, number| MicroOp { verb: Verb::Read, key, argument: value(number) };
        // A long fork and two other transactions, all concurrent.
        let transactions = [
            vec![write(2, 1)],
            vec![write(0, 1), write(1, 1)],
            vec![write(0, 2)],
            vec![read(2, 1), read(0, 1)],
            vec![write(1, 2)],
            vec![read(0, 2), read(1, 1)],
            vec![read(0, 1), read(1, 2)],
        ];
        let invoked = |one: &MicroOp| match one.verb {
            Verb::Read => MicroOp { argument: Argument::Nothing, ..*one },
            Verb::Append | Verb::Write => *one,
        };
        let all = || (0..).zip(&transactions);
        let invocations =
            all().map(|(process, list)| (process, Kind::Invoke, list.iter().map(invoked).collect()));
        let completions = all().map(|(process, list)| (process, Kind::Ok, list.clone()));
        let (transactions, accesses) = from_events(&invocations.chain(completions).collect::<Vec<_>>());
        let interner = Interner::default();
        let history = RegisterHistory::new(&accesses, &interner, &transactions);
        let level = Level { isolation: Isolation::Serializable, order: Order::Plain };
        let find_core = |list: &[u32]| history.find_core(level, list.to_vec(), &Budget::unlimited());
        assert_eq!(find_core(&[0, 1, 2, 3, 4, 5, 6]), Some((vec![1, 2, 4, 5, 6], true)));
        assert_eq!(find_core(&[0, 1, 2, 4, 5]), None, "these have a serial order");
    }
}

//! Compares the bank checkers with a literal implementation of their definitions, and with an oracle that
//! tries every order.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use proptest::prelude::*;
use rashomon_checkers::coordination::atomic_commitment::AtomicCommitment;
use rashomon_checkers::isolation::bank::{Bank, EqualBalances};
use rashomon_checkers::linearizable::Linearizable;
use rashomon_checkers::linearizable::models;
use rashomon_checkers::{Budget, Checker};
use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Validity, Value};
use serde_json::json;

use crate::histories::{Choice, cases, choices, done, observe, random_results};

const FIRST_BALANCES: EqualBalances = EqualBalances { accounts: 3, balance: 4 };

/// Each account's balance and transfers.
type Accounts = Vec<(i64, Vec<u64>)>;

fn result(accounts: &Accounts) -> Value {
    let line = |(number, (balance, transfers)): (usize, &(i64, Vec<u64>))| {
        (number.to_string(), json!({"balance": balance, "transfers": transfers}))
    };
    Value::Object(accounts.iter().enumerate().map(line).collect())
}

/// The result of a read from a bank with a bug: the state at the call, with something left out, added, or
/// miscounted.
fn wrong_result(accounts: &Accounts, one: u8, two: u8) -> Value {
    let mut accounts = accounts.clone();
    let place = usize::from(one) % accounts.len();
    let account = &mut accounts[place];
    match two % 8 {
        0 => drop(account.1.pop()),
        1 => account.0 += 1,
        2 => account.1.extend(account.1.first().copied()),
        3 => account.1.push(u64::from(one % 12) + 1),
        4 => account.0 = -1,
        5 => drop(accounts.pop()),
        // The unchanged old state: a stale read.
        _ => {}
    }
    result(&accounts)
}

fn history(ops: usize, choices: &[Choice]) -> History {
    let opening: Accounts = vec![(FIRST_BALANCES.balance, Vec::new()); FIRST_BALANCES.accounts as usize];
    let (now, last) = (RefCell::new(opening), Cell::new(0_u64));
    let act = |f: u8, one: u8, two: u8| {
        if f.is_multiple_of(2) {
            return ("read", Value::Null, wrong_result(&now.borrow(), one, two));
        }
        last.set(last.get() + 1);
        let (from, step) = (one % 3, two % 2 + 1);
        let amount = i64::from(two / 2 % 2) + 1;
        (
            "transfer",
            json!({"id": last.get(), "from": from, "to": (from + step) % 3, "amount": amount}),
            Value::Null,
        )
    };
    observe(4, ops, choices, (), act, |(), f, argument| {
        let mut now = now.borrow_mut();
        if f == "read" {
            return result(&now);
        }
        let account = |field: &str| usize::try_from(argument[field].as_u64().unwrap()).unwrap();
        let (id, amount) = (argument["id"].as_u64().unwrap(), argument["amount"].as_i64().unwrap());
        for (place, change) in [(account("from"), -amount), (account("to"), amount)] {
            now[place].0 += change;
            now[place].1.push(id);
        }
        argument.clone()
    })
}

/// The successful reads, with the balance and the transfers of each account.
fn reads(history: &History) -> Vec<(Pair<'_>, Accounts)> {
    let line = |account: &Value| {
        let ids = account["transfers"].as_array().unwrap().iter().map(|id| id.as_u64().unwrap());
        (account["balance"].as_i64().unwrap(), ids.collect())
    };
    history
        .pairs()
        .filter(|pair| pair.invoke.f == "read" && pair.outcome() == Kind::Ok)
        .map(|pair| (pair, pair.completion.unwrap().value.as_object().unwrap().values().map(line).collect()))
        .collect()
}

/// The statistics of the checker of atomic commitment, computed for each transfer from every read.
fn transfer_counts(history: &History) -> Vec<(&'static str, u64)> {
    let reads = reads(history);
    let requested: Vec<Pair<'_>> = history.pairs().filter(|pair| pair.invoke.f == "transfer").collect();
    let named = |id: u64| requested.iter().find(|pair| pair.invoke.value["id"] == id);
    let shown_ids = reads.iter().flat_map(|(_, accounts)| accounts.iter().flat_map(|(_, ids)| ids.clone()));
    let ids: BTreeSet<u64> =
        requested.iter().map(|pair| pair.invoke.value["id"].as_u64().unwrap()).chain(shown_ids).collect();
    let mut counts = [
        ("shown", 0),
        ("resolved", 0),
        ("partial-visibility", 0),
        ("aborted-read", 0),
        ("lost-commit", 0),
        ("reversed-decision", 0),
        ("phantom-transfer", 0),
        ("duplicate-effect", 0),
        ("misplaced-effect", 0),
    ];
    for id in ids {
        let times = |accounts: &Accounts, account: usize| {
            accounts.get(account).map_or(0, |(_, ids)| ids.iter().filter(|one| **one == id).count())
        };
        let includes = |accounts: &Accounts| (0..accounts.len()).any(|account| times(accounts, account) > 0);
        let showing = || reads.iter().filter(|(_, accounts)| includes(accounts));
        let outcome = named(id).map(Pair::outcome);
        let sides: Vec<usize> = named(id)
            .map(|pair| ["from", "to"].map(|side| pair.invoke.value[side].as_u64().unwrap() as usize))
            .into_iter()
            .flatten()
            .collect();
        let acknowledged = named(id).filter(|pair| pair.outcome() == Kind::Ok);
        let known = acknowledged.into_iter().chain(showing().map(|(read, _)| read)).map(done).min();
        let lost = reads.iter().any(|(read, accounts)| {
            known.is_some_and(|known| read.invoke.index > known)
                && !includes(accounts)
                && !showing().any(|(other, _)| done(other) > read.invoke.index)
        });
        let partial = showing().any(|(_, accounts)| {
            let there = sides.iter().filter(|side| times(accounts, **side) > 0).count();
            there == 1
        });
        let misplaced = showing().any(|(_, accounts)| {
            !sides.is_empty()
                && (0..accounts.len())
                    .any(|account| times(accounts, account) > 0 && !sides.contains(&account))
        });
        let twice =
            showing().any(|(_, accounts)| (0..accounts.len()).any(|account| times(accounts, account) > 1));
        let early = showing().any(|(read, _)| named(id).is_none_or(|pair| pair.invoke.index > done(read)));
        let shown = showing().count() > 0;
        for (place, yes) in [
            shown,
            shown && outcome == Some(Kind::Info),
            partial,
            shown && outcome == Some(Kind::Fail),
            lost && outcome == Some(Kind::Ok),
            lost && outcome != Some(Kind::Ok),
            early,
            twice,
            misplaced,
        ]
        .into_iter()
        .enumerate()
        {
            counts[place].1 += u64::from(yes);
        }
    }
    counts.to_vec()
}

/// Counts each anomaly of the reads by adding up the balances.
fn read_anomalies(history: &History) -> Vec<(&'static str, u64)> {
    let mut counts =
        [("wrong-accounts", 0), ("wrong-total", 0), ("negative-balance", 0), ("wrong-balance", 0)];
    for (_, accounts) in reads(history) {
        let all = accounts.len() == 3;
        counts[0].1 += u64::from(!all);
        counts[1].1 += u64::from(all && accounts.iter().map(|(balance, _)| balance).sum::<i64>() != 12);
        for (number, (balance, ids)) in accounts.iter().enumerate() {
            counts[2].1 += u64::from(*balance < 0);
            let mut expected = Some(4);
            for id in ids {
                let op = history.pairs().find(|pair| pair.invoke.value["id"] == *id);
                expected = expected.zip(op).map(|(sum, op)| {
                    let value = &op.invoke.value;
                    let side =
                        |side: &str| i64::from(value[side] == number) * value["amount"].as_i64().unwrap();
                    sum - side("from") + side("to")
                });
            }
            counts[3].1 += u64::from(expected.is_some_and(|expected| expected != *balance));
        }
    }
    counts.to_vec()
}

/// After this many checks the time budget of a search for an order runs out.
const BUDGET_CHECKS: u32 = 16;

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(400), ..ProptestConfig::default() })]

    #[test]
    fn transfers_are_counted_by_their_definitions(choices in choices(16)) {
        let history = history(16, &choices);
        let verdict = AtomicCommitment.check(&history, &Budget::unlimited());
        let expected = transfer_counts(&history);
        for (name, count) in &expected {
            prop_assert_eq!(verdict.stats[*name].as_u64(), Some(*count), "{}", name);
        }
        let wrong = expected[2..].iter().any(|(_, count)| *count > 0);
        let checked = match (wrong, expected[0].1) {
            (true, _) => Validity::Invalid,
            (false, 0) => Validity::Unknown,
            (false, _) => Validity::Valid,
        };
        prop_assert_eq!(verdict.valid, checked);
        for anomaly in &verdict.anomalies {
            prop_assert!(!anomaly.events.is_empty() && !anomaly.because.is_empty());
        }
    }

    #[test]
    fn anomalies_of_reads_are_those_that_adding_up_finds(choices in choices(16)) {
        let history = history(16, &choices);
        let verdict = Bank::new(FIRST_BALANCES).check(&history, &Budget::unlimited());
        if reads(&history).is_empty() {
            prop_assert_eq!(verdict.valid, Validity::Unknown);
            return Ok(());
        }
        let expected = read_anomalies(&history);
        let counts = verdict.stats.get("anomalies");
        let counted = |name: &str| counts.and_then(|counts| counts[name].as_u64()).unwrap_or(0);
        for (name, count) in &expected {
            prop_assert_eq!(counted(name), *count, "{}", name);
        }
        let wrong = expected.iter().any(|(_, count)| *count > 0);
        prop_assert_eq!(verdict.valid, if wrong { Validity::Invalid } else { Validity::Valid });
    }

    #[test]
    fn a_linearizable_history_is_valid_for_the_weaker_checkers(choices in choices(16)) {
        let history = history(16, &choices);
        // Most cases have no order. The budget suffices to find an order, but not to explain why there is
        // none.
        let checks = Cell::new(0);
        let expired = || checks.replace(checks.get() + 1) >= BUDGET_CHECKS;
        let check = |checker: &dyn Checker, budget: &Budget<'_>| checker.check(&history, budget).valid;
        let linearizable = Linearizable::new(models::Bank::new(FIRST_BALANCES));
        if check(&linearizable, &Budget::new(usize::MAX, &expired)) == Validity::Valid {
            prop_assert_ne!(check(&AtomicCommitment, &Budget::unlimited()), Validity::Invalid);
            prop_assert_ne!(check(&Bank::new(FIRST_BALANCES), &Budget::unlimited()), Validity::Invalid);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(150), ..ProptestConfig::default() })]

    #[test]
    fn a_bank_is_linearizable_if_some_order_explains_it(choices in choices(8)) {
        let model = models::Bank::new(FIRST_BALANCES);
        crate::oracle::assert_agreement(&Linearizable::new(model.clone()), &model, &history(8, &choices))?;
    }

    #[test]
    fn a_bank_with_random_results_is_linearizable_if_some_order_explains_it(choices in choices(5)) {
        let model = models::Bank::new(FIRST_BALANCES);
        let last = Cell::new(0_u64);
        let act = |f: u8, one: u8, two: u8| {
            if f.is_multiple_of(2) {
                let mut accounts: Accounts = vec![(FIRST_BALANCES.balance, Vec::new()); 3];
                if one.is_multiple_of(2) {
                    accounts[0] = (3, vec![1]);
                    accounts[1] = (5, vec![1]);
                }
                return ("read", Value::Null, if two < 32 { wrong_result(&accounts, one, two) } else { result(&accounts) });
            }
            last.set(last.get() + 1);
            ("transfer", json!({"id": last.get(), "from": 0, "to": 1 + one % 2, "amount": 1}), Value::Null)
        };
        let history = random_results(3, 5, &choices, act);
        crate::oracle::assert_agreement(&Linearizable::new(model.clone()), &model, &history)?;
    }
}

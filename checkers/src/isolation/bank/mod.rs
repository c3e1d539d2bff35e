//! Whether every read of a bank shows the right total.

mod values;

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Verdict};

pub use values::{Account, Balances, EqualBalances, Transfer};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, by_key, wrong};
use crate::describe::{node, returned};
use crate::undecided::Undecided;

/// The accounts and initial balances that the workload `bank` uses.
pub const BANK: EqualBalances = EqualBalances { accounts: 6, balance: 20 };

/// Checks each read of a bank on its own, as Jepsen's `bank` does.
///
/// Operations: `transfer`, which moves an amount between two accounts; `read`, whose `ok` value has all
/// accounts ([`Balances`]). Keys are separate banks.
///
/// - *wrong accounts*: an account is missing or unknown;
/// - *wrong total*: the balances do not add up to the initial total;
/// - *negative balance*: a balance is negative;
/// - *wrong balance*: a balance differs from the initial balance plus the transfers in the same read.
///
/// Each is *invalid*. A transfer never changes the total, whether it happened or not, so the outcome of
/// transfers does not matter. *Unknown* when no read succeeded, or when a value cannot be parsed.
#[derive(Clone, Debug)]
pub struct Bank {
    first: FirstBalances,
}

/// What is known of the balances before the first transfer.
#[derive(Clone, Debug)]
enum FirstBalances {
    /// All accounts have the same balance.
    Equal(EqualBalances),
    Given(Balances),
    /// The initial balances are unknown. The first successful read of each bank defines its accounts and its
    /// total, and balances are not compared with transfers.
    FirstRead,
}

/// Its anomalies, the worst first.
const ORDER: [&str; 4] = ["wrong-accounts", "wrong-total", "negative-balance", "wrong-balance"];

/// One thing that is wrong with a read.
struct Problem {
    name: &'static str,
    because: String,
    /// The ids of the transfers that show it.
    transfers: Vec<u64>,
}

type Transfers<'h> = BTreeMap<u64, (Transfer, Pair<'h>)>;

/// The transfers and the successful reads of one bank.
#[derive(Debug, Default)]
struct Operations<'h> {
    transfers: Transfers<'h>,
    reads: Vec<(Pair<'h>, Balances)>,
}

impl Bank {
    /// For banks that begin with equal balances.
    pub fn new(first: EqualBalances) -> Bank {
        Bank { first: FirstBalances::Equal(first) }
    }

    /// For banks that begin with these balances.
    pub fn beginning_with(first: Balances) -> Bank {
        Bank { first: FirstBalances::Given(first) }
    }

    /// For banks with unknown initial balances. Every read must have the same accounts and total as the first
    /// read.
    pub fn as_first_read() -> Bank {
        Bank { first: FirstBalances::FirstRead }
    }

    /// Lists the problems of a read. `first_read` is the first read of the same bank.
    fn problems(&self, read: &Balances, first_read: &Balances, transfers: &Transfers<'_>) -> Vec<Problem> {
        let mut problems = Vec::new();
        let mut add = |name, because, transfers| problems.push(Problem { name, because, transfers });
        let numbers = read.numbers();
        let (expected, total) = match &self.first {
            FirstBalances::Equal(first) => ((0..first.accounts).collect(), first.total()),
            FirstBalances::Given(first) => (first.numbers(), first.total()),
            FirstBalances::FirstRead => (first_read.numbers(), first_read.total()),
        };
        if numbers != expected {
            let because = format!("the accounts {numbers:?}, but the bank has {expected:?}");
            add("wrong-accounts", because, vec![]);
        } else if read.total() != total {
            let balances: Vec<i64> = read.accounts.iter().map(|account| account.balance).collect();
            let because =
                format!("the balances {balances:?}, whose total is {} instead of {total}", read.total());
            add("wrong-total", because, vec![]);
        }
        for account in &read.accounts {
            let (number, balance) = (account.number, account.balance);
            if balance < 0 {
                add("negative-balance", format!("{balance} for account {number}"), vec![]);
            }
            let (Some(ids), FirstBalances::Equal(first)) = (&account.transfers, &self.first) else {
                continue;
            };
            // The checker of atomic commitment reports transfers that no operation requested.
            let change = |id| transfers.get(id).map(|(transfer, _)| i128::from(transfer.change(number)));
            let Some(changes) = ids.iter().map(change).collect::<Option<Vec<i128>>>() else { continue };
            let expected = i128::from(first.balance) + changes.iter().sum::<i128>();
            if expected != i128::from(balance) {
                let because = format!(
                    "{balance} for account {number}, but the first balance {} and the transfers {ids:?} make {expected}",
                    first.balance
                );
                add("wrong-balance", because, ids.clone());
            }
        }
        problems
    }
}

impl Decide for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let banks = by_key(history, budget, Operations::add)?;
        let reads: usize = banks.iter().map(|bank| bank.reads.len()).sum();
        if reads == 0 {
            return Err(Undecided::vacuous("no read succeeded"));
        }
        if matches!(self.first, FirstBalances::FirstRead) && reads < 2 {
            return Err(Undecided::vacuous("there is only one read, and nothing to compare it with"));
        }
        let mut anomalies = Anomalies::within(budget);
        for bank in &banks {
            for ((read, balances), step) in bank.reads.iter().zip(0..) {
                budget.check(step, 0)?;
                for Problem { name, because, transfers } in
                    self.problems(balances, &bank.reads[0].1, &bank.transfers)
                {
                    let transfers = transfers.iter().filter_map(|id| bank.transfers.get(id));
                    let ops = transfers.map(|(_, pair)| *pair).chain([*read]);
                    let from = node(read).unwrap_or("the read");
                    let because = || format!("{from} (op {}) returned {because}", read.invoke.index);
                    anomalies.report(name, ops, because);
                }
            }
        }
        let read_banks = banks.iter().filter(|bank| !bank.reads.is_empty()).count();
        let total = match &self.first {
            FirstBalances::Equal(first) => first.total().to_string(),
            FirstBalances::Given(first) => first.total().to_string(),
            FirstBalances::FirstRead => "that of the first read".to_owned(),
        };
        let facts = format!("{reads} reads of {read_banks} banks");
        let tested = format!(": the total is always {total}");
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, Ok(&tested), &[("reads", reads)]))
    }
}

impl<'h> Operations<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        match (pair.invoke.f.as_str(), returned(&pair)) {
            ("transfer", _) => {
                // No read can name a transfer without an id.
                if let Ok(transfer) = Transfer::parse(&pair.invoke.value) {
                    self.transfers.insert(transfer.id, (transfer, pair));
                }
                Ok(size_of::<(u64, Transfer, Pair<'_>)>())
            }
            ("read", None) => Ok(0),
            ("read", Some(result)) => {
                let balances = Balances::parse(result).map_err(|reason| wrong(&pair, reason))?;
                let ids = balances.accounts.iter().flat_map(|account| &account.transfers).map(Vec::len);
                let ids: usize = ids.sum();
                let bytes = balances.accounts.len() * size_of::<Account>() + ids * size_of::<u64>();
                self.reads.push((pair, balances));
                Ok(bytes)
            }
            (other, _) => Err(wrong(&pair, format!("a bank has no operation `{other}`"))),
        }
    }
}

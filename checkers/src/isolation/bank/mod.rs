//! Whether every read of a bank shows the right total.

mod values;

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Op, Verdict};

pub use values::{Account, Balances, EqualBalances, Transfer};

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::describe::{node, returned};
use crate::findings::Findings;
use crate::recorder::{self, KeyTable, Recorder, RecorderStream, map_bytes};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "bank";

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

/// The transfers by their ids, each with the index of its invocation.
type Transfers = BTreeMap<u64, (Transfer, u64)>;

/// What the reads of one bank are compared with.
#[derive(Debug, Default)]
struct Ledger {
    transfers: Transfers,
    first_read: Option<Balances>,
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
    fn problems(&self, read: &Balances, first_read: &Balances, transfers: &Transfers) -> Vec<Problem> {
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

impl Checker for Bank {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::new(Reads::new(self.clone(), Findings::within(budget))), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::new(Reads::new(self.clone(), Findings::default())))))
    }
}

/// A successful read.
struct Read {
    /// The index of its invocation.
    call: u64,
    bank: u32,
    node: String,
    balances: Balances,
}

/// Checks each read when it ends, and then forgets it.
struct Reads {
    bank: Bank,
    keys: KeyTable,
    /// The banks, by [`KeyTable::object_of`].
    ledgers: BTreeMap<u32, Ledger>,
    transfers: usize,
    count: usize,
    /// The reads that show a transfer which had not begun. They are checked at the end.
    early: Vec<Read>,
    findings: Findings,
}

impl Reads {
    fn new(bank: Bank, findings: Findings) -> Reads {
        let (keys, ledgers) = (KeyTable::default(), BTreeMap::new());
        Reads { bank, keys, ledgers, transfers: 0, count: 0, early: Vec::new(), findings }
    }

    fn check_read(&mut self, Read { call, bank, node, balances }: &Read) {
        let Ledger { transfers, first_read } = &self.ledgers[bank];
        for problem in self.bank.problems(balances, first_read.as_ref().unwrap_or(balances), transfers) {
            let cited = problem.transfers.iter().filter_map(|id| transfers.get(id));
            let calls: Vec<u64> = cited.map(|(_, call)| *call).chain([*call]).collect();
            self.findings
                .report(problem.name, &calls, || format!("{node} (op {call}) returned {}", problem.because));
        }
    }
}

impl Recorder for Reads {
    fn name(&self) -> &'static str {
        NAME
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        // No read can name a transfer without an id.
        if invoke.f == "transfer"
            && invoke.value.get("id").is_some()
            && let Ok(transfer) = Transfer::parse(&invoke.value)
        {
            let ledger = self.ledgers.entry(self.keys.object_of(invoke)).or_default();
            ledger.transfers.insert(transfer.id, (transfer, invoke.index));
            self.transfers += 1;
        }
        0
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let balances = match (pair.invoke.f.as_str(), returned(pair)) {
            ("transfer", _) | ("read", None) => return Ok(()),
            ("read", Some(result)) => Balances::parse(result).map_err(|reason| wrong(pair, reason))?,
            (other, _) => return Err(wrong(pair, format!("a bank has no operation `{other}`"))),
        };
        self.count += 1;
        let (bank, node) = (self.keys.object_of(pair.invoke), node(pair).unwrap_or("the read").to_owned());
        let ledger = self.ledgers.entry(bank).or_default();
        ledger.first_read.get_or_insert_with(|| balances.clone());
        let mut ids = balances.accounts.iter().flat_map(|account| &account.transfers).flatten();
        let is_early = ids.any(|id| !ledger.transfers.contains_key(id));
        let read = Read { call: pair.invoke.index, bank, node, balances };
        if is_early {
            self.early.push(read);
        } else {
            self.check_read(&read);
        }
        Ok(())
    }

    fn bytes(&self) -> usize {
        let accounts = BANK.accounts as usize * size_of::<Account>();
        self.keys.bytes()
            + (self.ledgers.len() + self.early.len()) * (size_of::<Read>() + accounts)
            + map_bytes::<(u64, Transfer, u64)>(self.transfers)
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, _budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        for read in std::mem::take(&mut self.early) {
            self.check_read(&read);
        }
        let Reads { bank, ledgers, count: reads, findings, .. } = *self;
        if reads == 0 {
            return Err(Undecided::vacuous("no read succeeded"));
        }
        if matches!(bank.first, FirstBalances::FirstRead) && reads < 2 {
            return Err(Undecided::vacuous("there is only one read, and nothing to compare it with"));
        }
        let read_banks = ledgers.values().filter(|ledger| ledger.first_read.is_some()).count();
        let total = match &bank.first {
            FirstBalances::Equal(first) => first.total().to_string(),
            FirstBalances::Given(first) => first.total().to_string(),
            FirstBalances::FirstRead => "that of the first read".to_owned(),
        };
        let facts = format!("{reads} reads of {read_banks} banks");
        let tested = format!(": the total is always {total}");
        Ok(findings.read_operations(archive)?.conclude(
            NAME,
            &ORDER,
            &facts,
            Ok(&tested),
            &[("reads", reads)],
        ))
    }
}

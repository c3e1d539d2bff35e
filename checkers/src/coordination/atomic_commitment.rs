//! Checks that every bank transfer is atomic.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Process, Validity, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, Visibility, anomaly, by_key, completed, wrong};
use crate::describe::returned;
use crate::isolation::bank::{Balances, Transfer};
use crate::undecided::Undecided;

/// Checks atomic commitment as far as a history of a [bank](crate::isolation::bank) shows it.
///
/// A transfer is a transaction with two writes, on accounts that different nodes keep. A read returns the
/// transfers of each account. So a read *shows* a transfer on both accounts, on one, or on none. A transfer
/// is *known* to be committed if it was acknowledged, or if a read shows it; this also settles one that ended
/// `info`.
///
/// - *partial visibility*: a read shows it on one account only. Either the two accounts decided differently
///   (AC1), or a read can see the state between two writes;
/// - *aborted read* (G1a): a read shows it although it failed;
/// - *lost commit*: it was acknowledged, then missing from the last read that began after that, and never
///   seen again;
/// - *reversed decision* (AC2): like a lost commit, but the transfer is known from a read and was not
///   acknowledged;
/// - *phantom transfer*: a read shows it before any operation requested it;
/// - *duplicate effect*: a read shows it twice on one account;
/// - *misplaced effect*: a read shows it on a third account.
///
/// Each is *invalid*. A read is stale if it misses a transfer that a later read shows. Atomic commitment
/// allows that; linearizability does not.
///
/// AC5 requires that all nodes decide once every failure is repaired. The verdict is *unknown* if some bank
/// could never be read after the last event of the nemesis: a node may still hold its accounts. AC3, AC4, and
/// decisions that no read shows are checked by the invariants of the system.
///
/// *Unknown* also when no read shows a transfer.
#[derive(Clone, Copy, Debug, Default)]
pub struct AtomicCommitment;

/// The names of its anomalies, the worst first.
const ORDER: [&str; 7] = [
    "partial-visibility",
    "aborted-read",
    "lost-commit",
    "reversed-decision",
    "phantom-transfer",
    "duplicate-effect",
    "misplaced-effect",
];

impl Decide for AtomicCommitment {
    fn name(&self) -> &'static str {
        "atomic-commitment"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut banks = by_key(history, budget, |bank: &mut Bank<'_>, pair| bank.add(pair))?;
        let mut anomalies = Anomalies::within(budget);
        let (mut count, mut shown, mut resolved) = (0, 0, 0);
        for bank in &mut banks {
            bank.add_reads(budget)?;
            for (id, transfer) in &bank.transfers {
                transfer.check(*id, &bank.reads, &mut anomalies);
                let is_shown = !transfer.shown.is_empty();
                let is_open = transfer.request.is_some_and(|(_, op)| op.outcome() == Kind::Info);
                count += 1;
                shown += usize::from(is_shown);
                resolved += usize::from(is_shown && is_open);
            }
        }
        let facts =
            format!("{count} transfers, {shown} shown by a read, {resolved} of them without an answer");
        let mut counts = vec![("transfers", count), ("shown", shown), ("resolved", resolved)];
        counts.extend(ORDER.map(|name| (name, anomalies.count(name))));
        let tested = if shown == 0 { Err("no read showed a transfer") } else { Ok("") };
        let verdict = anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts);
        let blocked = if verdict.valid == Validity::Valid { blocked(history) } else { Vec::new() };
        Ok(match blocked.first().cloned() {
            Some(summary) => Verdict { valid: Validity::Unknown, summary, unknown: blocked, ..verdict },
            None => verdict,
        })
    }
}

/// One line for each bank that could never be read after the last event of the nemesis, with the transfers
/// that may be the cause.
fn blocked(history: &History) -> Vec<String> {
    let Some(healed) = history.ops().iter().rfind(|op| op.process == Process::Nemesis) else {
        return Vec::new();
    };
    let mut is_read: BTreeMap<Option<&str>, bool> = BTreeMap::new();
    for pair in history.pairs().filter(|pair| pair.invoke.index > healed.index && pair.invoke.f == "read") {
        *is_read.entry(pair.invoke.key.as_deref()).or_default() |= pair.outcome() == Kind::Ok;
    }
    let blocked = is_read.into_iter().filter(|(_, is_read)| !is_read).map(|(key, _)| {
        let is_open = |op: &Pair<'_>| {
            op.invoke.f == "transfer" && op.outcome() == Kind::Info && op.invoke.key.as_deref() == key
        };
        let open: Vec<u64> = history.pairs().filter(is_open).map(|op| op.invoke.index).collect();
        let bank = key.map_or_else(|| "the bank".to_owned(), |key| format!("bank {key}"));
        format!(
            "AC5: {bank} could not be read after all faults were healed; the transfers without a known outcome are ops \
             {open:?}"
        )
    });
    blocked.collect()
}

/// The operations on one bank.
#[derive(Debug, Default)]
struct Bank<'h> {
    /// The reads of this bank, in the order of their invocations.
    reads: Vec<Pair<'h>>,
    balances: Vec<Balances>,
    transfers: BTreeMap<u64, TransferHistory<'h>>,
}

impl<'h> Bank<'h> {
    /// Adds an operation. Returns its size in bytes, or an error if it is malformed.
    fn add(&mut self, pair: Pair<'h>) -> Result<usize, String> {
        match (pair.invoke.f.as_str(), returned(&pair)) {
            ("transfer", _) => {
                let transfer = Transfer::parse(&pair.invoke.value).map_err(|reason| wrong(&pair, reason))?;
                let id = transfer.id;
                if let Some((_, first)) =
                    self.transfers.entry(id).or_default().request.replace((transfer, pair))
                {
                    let first = first.invoke.index;
                    return Err(wrong(&pair, format!("transfer {id} was already requested in op {first}")));
                }
                Ok(0)
            }
            ("read", None) => Ok(0),
            ("read", Some(result)) => {
                let balances = Balances::parse(result).map_err(|reason| wrong(&pair, reason))?;
                let ids = balances.accounts.iter().map(|account| account.transfers.as_ref().map(Vec::len));
                let ids: Option<usize> = ids.sum();
                let ids =
                    ids.ok_or_else(|| wrong(&pair, "a read must return the transfers of each account"))?;
                self.reads.push(pair);
                self.balances.push(balances);
                // Each id is kept in the balances, and once more with its transfer.
                Ok(ids * size_of::<u64>() * 2)
            }
            (other, _) => Err(wrong(&pair, format!("a bank has no operation `{other}`"))),
        }
    }

    /// Notes which transfers each read shows.
    fn add_reads(&mut self, budget: &Budget<'_>) -> Result<(), Undecided> {
        for ((place, read), balances) in (0_u32..).zip(&self.reads).zip(std::mem::take(&mut self.balances)) {
            budget.check(place.into(), 0)?;
            let mut accounts_of: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
            for account in &balances.accounts {
                for id in account.transfers.iter().flatten() {
                    accounts_of.entry(*id).or_default().push(account.number);
                }
            }
            for (id, accounts) in accounts_of {
                let transfer = self.transfers.entry(id).or_default();
                transfer.shown.push(place);
                transfer.compare(*read, &accounts);
            }
        }
        Ok(())
    }
}

/// The operations on one transfer.
#[derive(Debug, Default)]
struct TransferHistory<'h> {
    request: Option<(Transfer, Pair<'h>)>,
    /// The indices, in the bank's reads, of the reads that show the transfer.
    shown: Vec<u32>,
    /// For each anomaly name, the first read with that anomaly, and a phrase that says on which accounts the
    /// read shows the transfer.
    wrong: BTreeMap<&'static str, (Pair<'h>, String)>,
}

impl<'h> TransferHistory<'h> {
    /// Compares the accounts on which a read shows the transfer with its source and destination.
    fn compare(&mut self, read: Pair<'h>, accounts: &[u32]) {
        let mut add = |name, place: String| {
            self.wrong.entry(name).or_insert((read, place));
        };
        if let Some([account, _]) = accounts.windows(2).find(|pair| pair[0] == pair[1]) {
            add("duplicate-effect", format!("more than once on account {account}"));
        }
        let Some((Transfer { from, to, .. }, _)) = self.request else { return };
        if let Some(other) = accounts.iter().find(|account| ![from, to].contains(account)) {
            add("misplaced-effect", format!("on account {other}"));
        }
        for (one, other) in [(from, to), (to, from)] {
            if accounts.contains(&one) && !accounts.contains(&other) {
                add("partial-visibility", format!("on account {one} but not on account {other}"));
            }
        }
    }

    /// Reports the anomalies of the transfer. `reads` holds all reads of its bank.
    fn check(&self, id: u64, reads: &[Pair<'h>], anomalies: &mut Anomalies) {
        let request = self.request.map(|(_, op)| op);
        let outcome = request.map(|op| op.outcome());
        let name = || match self.request {
            Some((Transfer { from, to, .. }, op)) => {
                format!("transfer {id} from account {from} to {to} (op {})", op.invoke.index)
            }
            None => format!("transfer {id}"),
        };
        let mut add = |name, ops: &[Option<Pair<'h>>], because: String| {
            anomalies.add(name, || {
                let ops = [request].into_iter().chain(ops.iter().copied()).flatten().collect();
                anomaly(name, because, ops, [("transfer".to_owned(), id.into())])
            });
        };
        for (wrong, (read, place)) in &self.wrong {
            add(wrong, &[Some(*read)], format!("{} shows {} {place}", reader(read), name()));
        }
        let shown = || self.shown.iter().map(|place| reads[*place as usize]);
        if let Some(read) = shown().next().filter(|_| outcome == Some(Kind::Fail)) {
            let because = format!("{} failed, so it did not happen, but {} shows it", name(), reader(&read));
            add("aborted-read", &[Some(read)], because);
        }
        let is_early = |read: &Pair<'_>| request.is_none_or(|op| op.invoke.index > completed(read));
        if let Some(read) = shown().find(is_early) {
            let reason = match request {
                None => "no operation requested it".to_owned(),
                Some(request) => format!("it was requested later, in op {}", request.invoke.index),
            };
            let because = format!("{} shows transfer {id}, but {reason}", reader(&read));
            add("phantom-transfer", &[Some(read)], because);
        }
        let acknowledged = request.filter(|_| outcome == Some(Kind::Ok));
        let visibility = Visibility::new(acknowledged.into_iter(), reads, &self.shown);
        if let Visibility { known: Some(known), last_shown, first_missing: Some(missing), .. } = visibility
            && visibility.is_lost()
        {
            let reason = match known.invoke.f.as_str() {
                "transfer" => format!("{} was acknowledged", name()),
                _ => format!("{} shows {}", reader(&known), name()),
            };
            let last = last_shown.map(|last| last.invoke.index).filter(|last| *last != known.invoke.index);
            let after = last.map_or("it".to_owned(), |last| format!("op {last}"));
            let because = format!(
                "{reason}, but {}, which began later, does not show it, and neither does any read after {after}",
                reader(&missing)
            );
            let name = if acknowledged.is_some() { "lost-commit" } else { "reversed-decision" };
            add(name, &[request, Some(known), last_shown, Some(missing)], because);
        }
    }
}

/// The name of a read, with the node that answered it.
fn reader(read: &Pair<'_>) -> String {
    let node = read.completion.and_then(|op| op.node.as_deref());
    let from = node.map_or_else(String::new, |node| format!(" from {node}"));
    format!("a read{from} (op {})", read.invoke.index)
}

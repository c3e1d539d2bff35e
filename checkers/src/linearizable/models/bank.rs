//! A bank, as one linearizable object.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_core::Value;
use rashomon_core::history::Pair;
use serde_json::json;

use crate::describe::returned;
use crate::isolation::bank::{Balances, EqualBalances, Transfer};
use crate::linearizable::{DataType, Effect};

/// A bank with transfers between accounts and reads of all accounts.
///
/// Every transaction of the bank is one operation on this object, so a bank is linearizable exactly when its
/// transactions are strictly serializable. An account lists the transfers that changed its balance, in any
/// order. So a read determines which transfers precede it, and the search has few choices left.
///
/// Operations, as `f` and value: `transfer` with `{"id", "from", "to", "amount"}`, possible when the account
/// has enough money; `read` with an object that maps each account to its `{"balance", "transfers"}` when
/// `ok`.
#[derive(Clone, Debug)]
pub struct Bank {
    first: EqualBalances,
}

/// An account at one moment.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct AccountState {
    balance: i64,
    /// The ids of its transfers, sorted.
    transfers: Vec<u64>,
}

impl AccountState {
    fn has(&self, transfer: u64) -> bool {
        self.transfers.binary_search(&transfer).is_ok()
    }
}

/// What one operation on a [`Bank`] did.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BankAction {
    /// Moved money between two accounts.
    Transfer(Transfer),
    /// Read exactly these accounts.
    Read(Arc<Vec<Arc<AccountState>>>),
    /// Read a different set of accounts than the bank has.
    Impossible,
}

impl Bank {
    /// A bank with these accounts and initial balances.
    pub fn new(first: EqualBalances) -> Bank {
        Bank { first }
    }

    fn read(&self, result: &Value) -> Result<BankAction, String> {
        let balances = Balances::parse(result)?;
        if balances.accounts.len() != self.first.accounts as usize {
            return Ok(BankAction::Impossible);
        }
        let mut accounts = Vec::new();
        for (account, expected) in balances.accounts.iter().zip(0..) {
            if account.number != expected {
                return Ok(BankAction::Impossible);
            }
            let Some(mut transfers) = account.transfers.clone() else {
                return Err("the model bank needs reads that list the transfers of each account".to_owned());
            };
            transfers.sort_unstable();
            accounts.push(Arc::new(AccountState { balance: account.balance, transfers }));
        }
        Ok(BankAction::Read(Arc::new(accounts)))
    }
}

impl DataType for Bank {
    type State = Arc<Vec<Arc<AccountState>>>;
    type Action = BankAction;

    fn name(&self) -> &'static str {
        "bank"
    }

    fn initial(&self) -> Self::State {
        let account = Arc::new(AccountState { balance: self.first.balance, transfers: Vec::new() });
        Arc::new(vec![account; self.first.accounts as usize])
    }

    fn action(&mut self, pair: &Pair<'_>) -> Result<Option<BankAction>, String> {
        match pair.invoke.f.as_str() {
            "transfer" => {
                Transfer::parse(&pair.invoke.value).map(|transfer| Some(BankAction::Transfer(transfer)))
            }
            "read" => returned(pair).map(|value| self.read(value)).transpose(),
            other => Err(format!("the model bank has no operation `{other}`")),
        }
    }

    fn step(&self, state: &Self::State, action: &BankAction) -> Option<Self::State> {
        match action {
            BankAction::Transfer(transfer) => {
                let (from, to) = (transfer.from as usize, transfer.to as usize);
                if state.get(from)?.balance < transfer.amount || to >= state.len() || from == to {
                    return None;
                }
                let mut next = Vec::clone(state);
                for (number, change) in [(from, -transfer.amount), (to, transfer.amount)] {
                    let account = Arc::make_mut(&mut next[number]);
                    account.balance = account.balance.checked_add(change)?;
                    let position = account.transfers.partition_point(|id| *id < transfer.id);
                    account.transfers.insert(position, transfer.id);
                }
                Some(Arc::new(next))
            }
            BankAction::Read(accounts) => (state == accounts).then(|| state.clone()),
            BankAction::Impossible => None,
        }
    }

    fn effect(&self, action: &BankAction) -> Effect<Self::State> {
        match action {
            BankAction::Transfer(_) => Effect::Unknown,
            BankAction::Read(accounts) => Effect::Read(accounts.clone()),
            BankAction::Impossible => Effect::ReadOnly,
        }
    }

    fn reachable(&self, from: &Self::State, to: &Self::State) -> bool {
        from.iter().zip(to.iter()).all(|(from, to)| from.transfers.iter().rev().all(|id| to.has(*id)))
    }

    /// A reduction would try every subset of the transfers that a read lists.
    fn reduces_cores(&self) -> bool {
        false
    }

    fn rules_out(&self, action: &BankAction, later: &Self::State) -> bool {
        match action {
            BankAction::Transfer(transfer) => [transfer.from, transfer.to]
                .into_iter()
                .filter_map(|number| later.get(number as usize))
                .any(|account| !account.has(transfer.id)),
            BankAction::Read(accounts) => !self.reachable(accounts, later),
            BankAction::Impossible => false,
        }
    }

    fn written_value(&self, update: &BankAction, reader: &BankAction) -> Option<u64> {
        let (BankAction::Transfer(transfer), BankAction::Read(accounts)) = (update, reader) else {
            return None;
        };
        accounts.iter().any(|account| account.has(transfer.id)).then_some(transfer.id)
    }

    fn show(&self, state: &Self::State) -> Value {
        let accounts: BTreeMap<String, Value> = state
            .iter()
            .enumerate()
            .map(|(number, account)| {
                (number.to_string(), json!({"balance": account.balance, "transfers": account.transfers}))
            })
            .collect();
        json!(accounts)
    }

    fn bytes(&self, state: &Self::State) -> usize {
        state.iter().map(|account| account.transfers.len() * 8 + 64).sum::<usize>() + 64
    }
}

//! A counter and a bank.

use rashomon_core::{Map, Op, Value};
use serde_json::json;

use super::config::{RandomNumbers, Violation};
use super::generator::{Invocation, Object, Outcome};

/// The number of accounts, as in the workload `bank`.
pub(super) const ACCOUNTS: u64 = 6;
/// The balance of each account before the first transfer.
pub(super) const BALANCE: i64 = 20;

/// The greatest amount of an add or a transfer.
const MAX_AMOUNT: u64 = 5;

/// A counter with half adds and half reads.
pub(super) struct Counter {
    sum: u64,
    /// The sum of all adds that were invoked.
    invoked: u64,
    clients: u64,
}

impl Counter {
    pub(super) fn new(clients: u64) -> Counter {
        Counter { sum: 0, invoked: 0, clients }
    }
}

impl Object for Counter {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        if random.below(2) == 0 {
            return Invocation::new("read", Value::Null);
        }
        let amount = 1 + random.below(MAX_AMOUNT);
        self.invoked += amount;
        Invocation::new("add", amount)
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        if let Some(amount) = op.value.as_u64() {
            self.sum += amount;
            return Outcome::ok(amount);
        }
        Outcome::ok(self.sum)
    }

    fn violate(&mut self, violation: Violation, op: &Op) -> Option<Outcome> {
        if !op.value.is_null() {
            return None;
        }
        let answer = match violation {
            // Exceed the sum by more than other clients can add before the read returns.
            Violation::Overcount => self.invoked + MAX_AMOUNT * 100 * self.clients,
            Violation::Undercount if self.sum > 0 => self.sum / 2,
            _ => return None,
        };
        Some(Outcome::ok(answer))
    }
}

/// The bank of the workload `bank`, with half transfers between its accounts and half reads of all accounts.
pub(super) struct Bank {
    balances: Vec<i64>,
    transfers: u64,
}

impl Default for Bank {
    fn default() -> Bank {
        Bank { balances: vec![BALANCE; ACCOUNTS as usize], transfers: 0 }
    }
}

fn balances_of(balances: &[i64]) -> Value {
    let accounts =
        balances.iter().enumerate().map(|(account, balance)| (account.to_string(), json!(balance)));
    Value::Object(accounts.collect::<Map<String, Value>>())
}

impl Object for Bank {
    fn next(&mut self, random: &mut RandomNumbers) -> Invocation {
        if random.below(2) == 0 {
            return Invocation::new("read", Value::Null);
        }
        self.transfers += 1;
        let from = random.below(ACCOUNTS);
        let to = (from + 1 + random.below(ACCOUNTS - 1)) % ACCOUNTS;
        let amount = 1 + random.below(MAX_AMOUNT);
        Invocation::new("transfer", json!({"id": self.transfers, "from": from, "to": to, "amount": amount}))
    }

    fn apply(&mut self, op: &Op) -> Outcome {
        let place = |field: &str| op.value[field].as_u64().map(|account| account as usize);
        let (Some(from), Some(to), Some(amount)) = (place("from"), place("to"), op.value["amount"].as_i64())
        else {
            return Outcome::ok(balances_of(&self.balances));
        };
        if self.balances[from] < amount {
            return Outcome::fail(op.value.clone());
        }
        self.balances[from] -= amount;
        self.balances[to] += amount;
        Outcome::ok(op.value.clone())
    }

    fn violate(&mut self, violation: Violation, op: &Op) -> Option<Outcome> {
        if !op.value.is_null() {
            return None;
        }
        let mut shown = self.balances.clone();
        match violation {
            Violation::WrongTotal => shown[0] += 1,
            Violation::NegativeBalance => {
                shown[1] += shown[0] + 1;
                shown[0] = -1;
            }
            _ => return None,
        }
        Some(Outcome::ok(balances_of(&shown)))
    }
}

//! The values of operations on a bank.

use rashomon_core::Value;

use crate::sort::OrderBy;

/// A bank whose accounts all begin with the same balance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EqualBalances {
    /// The number of accounts, which are numbered from 0.
    pub accounts: u32,
    /// The initial balance of each account.
    pub balance: i64,
}

impl EqualBalances {
    /// The sum of all accounts, which never changes.
    pub fn total(self) -> i128 {
        i128::from(self.accounts) * i128::from(self.balance)
    }
}

/// A transfer between two accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Transfer {
    /// Its unique number.
    pub id: u64,
    /// The account that pays.
    pub from: u32,
    /// The account that receives.
    pub to: u32,
    /// The amount, which is positive.
    pub amount: i64,
}

impl Transfer {
    /// Parses the value of an op: `{"id": 7, "from": 0, "to": 5, "amount": 3}`.
    pub fn parse(value: &Value) -> Result<Transfer, String> {
        let account = |field: &str| value[field].as_u64().and_then(|number| u32::try_from(number).ok());
        let (id, amount) = (value["id"].as_u64(), value["amount"].as_i64().filter(|amount| *amount > 0));
        match (id, account("from"), account("to"), amount) {
            (Some(id), Some(from), Some(to), Some(amount)) if from != to => {
                Ok(Transfer { id, from, to, amount })
            }
            _ => Err(format!(
                "a transfer has an id, two accounts (from, to) and a positive amount, not {value}"
            )),
        }
    }

    /// The amount that this transfer adds to the balance of `account`.
    pub fn change(&self, account: u32) -> i64 {
        match account {
            account if account == self.from => -self.amount,
            account if account == self.to => self.amount,
            _ => 0,
        }
    }
}

/// The result of a read: the balances of all accounts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Balances {
    /// The accounts, sorted by number.
    pub accounts: Vec<Account>,
}

/// One account in the result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Account {
    /// Its number.
    pub number: u32,
    /// Its balance.
    pub balance: i64,
    /// The ids of its transfers, in any order; `None` if the read returned only balances.
    pub transfers: Option<Vec<u64>>,
}

impl Balances {
    /// Parses the value of an `ok` read: an object from the number of each account to its balance, or to
    /// `{"balance": 17, "transfers": [4, 9]}`.
    pub fn parse(value: &Value) -> Result<Balances, String> {
        let wrong =
            || format!("a read of a bank returns the balance of each account by its number, not {value}");
        let mut accounts = Vec::new();
        for (name, account) in value.as_object().ok_or_else(wrong)? {
            let number = name.parse().map_err(|_| wrong())?;
            let (balance, transfers) = match account {
                Value::Object(fields) => {
                    let ids = fields.get("transfers").and_then(Value::as_array).ok_or_else(wrong)?;
                    let ids: Option<Vec<u64>> = ids.iter().map(Value::as_u64).collect();
                    (fields.get("balance").and_then(Value::as_i64), Some(ids.ok_or_else(wrong)?))
                }
                other => (other.as_i64(), None),
            };
            accounts.push(Account { number, balance: balance.ok_or_else(wrong)?, transfers });
        }
        accounts.order_by(|account| account.number);
        Ok(Balances { accounts })
    }

    /// The numbers of the accounts.
    pub fn numbers(&self) -> Vec<u32> {
        self.accounts.iter().map(|account| account.number).collect()
    }

    /// The sum of all balances.
    pub fn total(&self) -> i128 {
        self.accounts.iter().map(|account| i128::from(account.balance)).sum()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn reads_with_and_without_transfers() {
        let plain = Balances::parse(&json!({"10": 4, "2": -1})).unwrap();
        let account = |number, balance| Account { number, balance, transfers: None };
        assert_eq!(plain.accounts, [account(2, -1), account(10, 4)]);
        assert_eq!(plain.total(), 3);
        let full = Balances::parse(&json!({"0": {"balance": 4, "transfers": [7, 9]}})).unwrap();
        assert_eq!(full.accounts, [Account { number: 0, balance: 4, transfers: Some(vec![7, 9]) }]);
    }

    #[test]
    fn other_values_are_refused() {
        for value in [
            json!(null),
            json!([1]),
            json!({"a": 1}),
            json!({"0": "1"}),
            json!({"0": {"balance": 1}}),
            json!({"0": {"balance": 1, "transfers": ["x"]}}),
        ] {
            assert!(Balances::parse(&value).unwrap_err().contains("by its number"), "{value}");
        }
        assert!(Transfer::parse(&json!({"id": 1, "from": 0, "to": 1, "amount": 5})).is_ok());
        for value in [
            json!(null),
            json!({"id": 1, "from": 0, "to": 0, "amount": 5}),
            json!({"id": 1, "from": 0, "to": 1, "amount": 0}),
            json!({"from": 0, "to": 1, "amount": 5}),
            json!({"id": -1, "from": 0, "to": 1, "amount": 5}),
        ] {
            assert!(Transfer::parse(&value).is_err(), "{value}");
        }
    }
}

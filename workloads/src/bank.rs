//! Banks: transfer money between accounts, and read all accounts at once.

use rand::RngExt;
use rand::seq::SliceRandom;
use rashomon_core::Value;
use rashomon_core::generator::{GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use serde_json::json;

use crate::Field;
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::workload::{Request, RequestExample, WorkloadInfo, expect_type};

/// The bank workload: the total never changes, and no read sees half a transfer.
///
/// Operations look like those of Jepsen's bank, with two additions. Each transfer has an `id`, and a read
/// returns the transfers of each account beside its balance. So a checker knows for every transfer whether a
/// read saw it on both accounts; with totals alone, two errors could cancel out. Each key is a separate bank.
/// Keys are regularly replaced by new ones, so that reads stay small.
///
/// A bank exists as soon as a request names it. It has [`ACCOUNTS`](Bank::ACCOUNTS) accounts, numbered from
/// 0, each with an initial balance of [`OPENING`](Bank::OPENING). A system that serves the workload must know
/// these numbers.
#[derive(Debug, Default)]
pub struct Bank {
    last_transfer: u32,
}

/// A read conflicts with every transfer of its bank, so with more reads hardly any transfer would commit.
const OPTIONS: &[WorkloadOption] = &options::with_lifetime(Reads.of(40, (10, 50)), 3, 150);
/// The largest amount of a transfer.
const MAX_MOVED: i64 = 5;
/// More than a whole bank has. A transfer of this amount must be refused, whatever has happened before.
const OVERDRAFT: i64 = Bank::ACCOUNTS as i64 * Bank::OPENING + 1;
/// One in this many transfers is an overdraft, beginning with the second. An account seldom runs empty by
/// chance.
const OVERDRAFT_ONE_IN: u32 = 20;

fn is_overdraft(invocation: &Invocation) -> bool {
    invocation.value["amount"].as_i64() >= Some(OVERDRAFT)
}

impl Bank {
    /// The number of accounts in a bank.
    pub const ACCOUNTS: u32 = 6;
    /// The initial balance of each account.
    pub const OPENING: i64 = 20;

    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "bank",
        summary: "transfer money between accounts and read all accounts, each in one transaction",
        notes: "Each key is a bank with 6 accounts, numbered from 0. Each account begins with a balance of 20.\n\n\
                A `transfer` must fail, with an error such as 22, if the account `from` has less than \
                `amount`. One in 20 transfers asks for more than the bank has. \
                `accounts` lists all 6 accounts in the order of their numbers; the example \
                shows only one. `transfers` has the `id` of every transfer from or to that account, once \
                and in any order.\n\n\
                Transactions must be strictly serializable, whatever `isolation` says. So a read must \
                show every transfer that was acknowledged before it began.",
        ops: &["transfer", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"transfer","key":"0","id":9,"from":1,"to":4,"amount":3}"#,
                reply: r#"{"type":"transfer_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"read_accounts","key":"0"}"#,
                reply: r#"{"type":"read_accounts_ok","accounts":[{"balance":17,"transfers":[9]}]}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["atomic-commitment", "bank", "linearizable-bank", "stats", "availability"],
        make: || Bank::over(Keys::of(OPTIONS)),
        fields: &[
            Field::of_client("id"),
            Field::required("from").within(0, Bank::ACCOUNTS as i64 - 1),
            Field::required("to").within(0, Bank::ACCOUNTS as i64 - 1),
            Field::required("amount").within(1, 1000),
        ],
        ..WorkloadInfo::DEFAULT
    };
}

impl KeyedWorkload for Bank {
    /// Requires a payment into the earlier source, because an empty account may refuse to pay for good.
    fn covers(write: &Invocation, earlier: &Invocation) -> bool {
        write.value["to"] == earlier.value["from"] && !is_overdraft(write)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "transfer" && !is_overdraft(invocation)
    }

    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = keys.draw(context.rng);
        let invocation = if keys.choose(context.rng).is_read() {
            Invocation::new("read", key, Value::Null)
        } else {
            self.last_transfer += 1;
            let mut accounts: Vec<u32> = (0..Bank::ACCOUNTS).collect();
            accounts.shuffle(context.rng);
            let amount = context.rng.random_range(1..=MAX_MOVED);
            let amount = if self.last_transfer % OVERDRAFT_ONE_IN == 2 { OVERDRAFT } else { amount };
            let value = json!({
                "id": self.last_transfer, "from": accounts[0], "to": accounts[1], "amount": amount,
            });
            Invocation::new("transfer", key, value)
        };
        Next::Do(context.thread(), invocation)
    }

    fn shows_data(result: &Value) -> bool {
        let is_used =
            |account: &Value| account["balance"] != Bank::OPENING || has_content(&account["transfers"]);
        result.as_object().is_some_and(|accounts| accounts.values().any(is_used))
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        match rehearsal.done.len() {
            0 => {
                self.last_transfer += 1;
                Some(
                    rehearsal
                        .send("transfer", json!({"id": self.last_transfer, "from": 0, "to": 1, "amount": 1})),
                )
            }
            1 => {
                let has_moved =
                    |accounts: &Value| accounts["0"]["balance"].as_i64() < accounts["1"]["balance"].as_i64();
                Some(
                    rehearsal
                        .send("read", Value::Null)
                        .shows("less money in account 0 than in account 1", has_moved),
                )
            }
            _ => None,
        }
    }

    fn request(&self, invocation: &Invocation) -> Request {
        let key = ("key", invocation.key.clone().into());
        let field = |name| invocation.value[name].clone();
        match &*invocation.f {
            "read" => Request::new("read_accounts", [key]).read_only(),
            _ => Request::new(
                "transfer",
                [
                    key,
                    ("id", field("id")),
                    ("from", field("from")),
                    ("to", field("to")),
                    ("amount", field("amount")),
                ],
            ),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f != "read" {
            return expect_type(reply, "transfer_ok").map(|()| invocation.value.clone());
        }
        expect_type(reply, "read_accounts_ok")?;
        let Some(Value::Array(accounts)) = reply.get("accounts") else {
            return Err("read_accounts_ok without a list of accounts".to_owned());
        };
        let mut read = rashomon_core::Map::new();
        for (number, account) in accounts.iter().enumerate() {
            let transfers = account["transfers"].as_array();
            if !account["balance"].is_i64() || !transfers.is_some_and(|ids| ids.iter().all(Value::is_u64)) {
                return Err(format!("account {number} is {account}, not a balance and a list of transfers"));
            }
            read.insert(number.to_string(), account.clone());
        }
        Ok(Value::Object(read))
    }

    fn adopt(&mut self, invocation: &mut Invocation) -> Result<(), String> {
        if invocation.f == "transfer" {
            if invocation.value["from"] == invocation.value["to"] {
                return Err("a transfer needs two different accounts".to_owned());
            }
            self.last_transfer += 1;
            invocation.value["id"] = self.last_transfer.into();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::{Seed, Time};

    use super::*;

    #[test]
    fn transfers_have_unique_ids_and_two_accounts() {
        let (mut bank, mut rng) = ((Bank::INFO.make)(), Seed(5).rng());
        let (mut ids, mut pairs, mut reads) = (BTreeSet::new(), BTreeSet::new(), 0);
        for _ in 0..2000 {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0, 1],
                threads: 2,
                rng: &mut rng,
            };
            let Next::Do(_, invocation) = bank.next(&mut context) else { panic!("the workload is endless") };
            if invocation.f == "read" {
                reads += 1;
                continue;
            }
            let number = |field: &str| invocation.value[field].as_u64().unwrap();
            assert!(ids.insert(number("id")));
            assert_ne!(number("from"), number("to"));
            let amounts = if number("id") % 20 == 2 { 121..=121 } else { 1..=5 };
            assert!(amounts.contains(&number("amount")));
            pairs.insert((number("from"), number("to")));
        }
        assert_eq!(pairs.len(), 30, "every pair of accounts");
        assert!((600..1000).contains(&reads));
    }

    #[test]
    fn a_read_is_accounts_by_number() {
        let bank = (Bank::INFO.make)();
        let read = Invocation::new("read", "0", Value::Null);
        let answer = |text: &str| bank.response(&read, &serde_json::from_str(text).unwrap());
        assert_eq!(
            answer(r#"{"type":"read_accounts_ok","accounts":[{"balance":20,"transfers":[3]}]}"#),
            Ok(json!({"0": {"balance": 20, "transfers": [3]}}))
        );
        for nonsense in [
            r#"{"type":"read_accounts_ok"}"#,
            r#"{"type":"read_accounts_ok","accounts":[20]}"#,
            r#"{"type":"read_accounts_ok","accounts":[{"balance":"much","transfers":[]}]}"#,
            r#"{"type":"read_accounts_ok","accounts":[{"balance":20,"transfers":["a"]}]}"#,
            r#"{"type":"transfer_ok"}"#,
        ] {
            assert!(answer(nonsense).is_err(), "{nonsense}");
        }
    }
}

//! A correct object for each model of linearizability, which applies one operation at a time.
//!
//! Unlike the objects of [`HistoryKind`](super::HistoryKind), these do not suit the fast algorithms:
//! registers have few values, collections become empty, and every operation may time out.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use rashomon_core::{Map, Value};
use serde_json::json;

use super::config::RandomNumbers;
use super::sums::{ACCOUNTS, BALANCE};
use crate::named_enum;

named_enum! {
    /// A model of linearizability. Its checker is `linearizable-NAME`.
    pub enum Model: "a model" {
        Register = "register", "reads, writes and cas of five values";
        MultiRegister = "multi-register", "transactions that read one of five registers, and write one";
        Kv = "kv", "gets, puts and appends of one string";
        Counter = "counter", "reads, and adds of 1 to 5";
        Queue = "queue", "enqueues of unique values, and dequeues";
        Stack = "stack", "pushes of unique values, and pops";
        PriorityQueue = "priority-queue", "inserts of unique integers, and polls";
        Set = "set", "adds of unique values, and reads of the whole set";
        ElementSet = "element-set", "adds, removes and lookups of five elements";
        List = "list", "appends of unique values, and reads of the whole list";
        Mutex = "mutex", "acquires and releases";
        FencedMutex = "fenced-mutex", "acquires that return a token, and releases";
        Bank = "bank", "transfers, and reads of all accounts with their transfers";
    }
}

/// The number of different values, amounts, registers and elements.
const FEW: u64 = 5;

/// The state of an object. Each model uses one or two of the fields.
#[derive(Clone, Debug, Default)]
pub(super) struct State {
    registers: BTreeMap<u64, Value>,
    text: String,
    /// The sum of a counter, or the last fencing token.
    count: u64,
    /// The values of a queue, a stack, a list or a set that only grows, the oldest first.
    sequence: VecDeque<u64>,
    /// The values of a priority queue, or of a set with removals.
    elements: BTreeSet<u64>,
    holder: Option<u64>,
    /// For each account, the transfers that changed it, with the change of its balance.
    accounts: BTreeMap<u64, Vec<(u64, i64)>>,
}

impl State {
    pub(super) fn is_held_by(&self, process: u64) -> bool {
        self.holder == Some(process)
    }

    /// Chooses the next operation of a process. No other operation has the number `unique`.
    pub(super) fn choose(
        &self,
        model: Model,
        process: u64,
        unique: u64,
        random: &mut RandomNumbers,
    ) -> (&'static str, Value) {
        let (one, two) = (random.below(FEW), random.below(FEW));
        let mut choices = match model {
            Model::Register => vec![("read", Value::Null), ("write", json!(one)), ("cas", json!([one, two]))],
            Model::MultiRegister => vec![("txn", json!([["r", one, null], ["w", two, unique]]))],
            Model::Kv => {
                let word = json!(format!("{unique} "));
                vec![("get", Value::Null), ("put", word.clone()), ("append", word)]
            }
            Model::Counter => vec![("read", Value::Null), ("add", json!(one + 1))],
            Model::Queue => vec![("dequeue", Value::Null), ("enqueue", json!(unique))],
            Model::Stack => vec![("pop", Value::Null), ("push", json!(unique))],
            // The upper bits decide the order, and the lower ones make the value unique.
            Model::PriorityQueue => {
                vec![("poll", Value::Null), ("insert", json!((random.below(1 << 16) << 32) + unique))]
            }
            Model::Set => vec![("read", Value::Null), ("add", json!(unique))],
            Model::ElementSet => vec![("contains", json!(one)), ("add", json!(one)), ("remove", json!(one))],
            Model::List => vec![("read", Value::Null), ("append", json!(unique))],
            Model::Mutex | Model::FencedMutex if self.is_held_by(process) => vec![("release", Value::Null)],
            Model::Mutex | Model::FencedMutex => vec![("acquire", Value::Null)],
            Model::Bank => {
                let to = (one + 1 + two) % ACCOUNTS;
                let transfer = json!({"id": unique, "from": one, "to": to, "amount": random.below(FEW) + 1});
                let back = json!({"id": unique, "from": to, "to": one, "amount": transfer["amount"]});
                vec![("read", Value::Null), ("transfer", transfer), ("transfer", back)]
            }
        };
        choices.swap_remove(random.below(choices.len() as u64) as usize)
    }

    /// Applies an operation, and returns its result. Returns `None` if the object refuses it.
    pub(super) fn apply(&mut self, model: Model, process: u64, f: &str, value: &Value) -> Option<Value> {
        let number = value.as_u64().unwrap_or_default();
        match (model, f) {
            (Model::Register, "read") => return Some(json!(self.registers.get(&0))),
            (Model::Register, "write") => _ = self.registers.insert(0, value.clone()),
            (Model::Register, _) => {
                *self.registers.get_mut(&0).filter(|old| **old == value[0])? = value[1].clone();
            }
            (Model::MultiRegister, _) => {
                let (read, write) = (&value[0], &value[1]);
                let result = json!([["r", read[1], self.registers.get(&read[1].as_u64()?)], write]);
                self.registers.insert(write[1].as_u64()?, write[2].clone());
                return Some(result);
            }
            (Model::Kv, "get") => return Some(json!(self.text)),
            (Model::Kv, "put") => value.as_str()?.clone_into(&mut self.text),
            (Model::Kv, _) => self.text += value.as_str()?,
            (Model::Counter, "read") => return Some(json!(self.count)),
            (Model::Counter, _) => self.count += number,
            (Model::Queue, "dequeue") => return Some(json!(self.sequence.pop_front())),
            (Model::Stack, "pop") => return Some(json!(self.sequence.pop_back())),
            (Model::Set | Model::List, "read") => return Some(json!(self.sequence)),
            (Model::Queue | Model::Stack | Model::Set | Model::List, _) => self.sequence.push_back(number),
            (Model::PriorityQueue, "poll") => return Some(json!(self.elements.pop_last())),
            (Model::PriorityQueue, _) => _ = self.elements.insert(number),
            (Model::ElementSet, "add") => return Some(json!(self.elements.insert(number))),
            (Model::ElementSet, "remove") => return Some(json!(self.elements.remove(&number))),
            (Model::ElementSet, _) => return Some(json!(self.elements.contains(&number))),
            (Model::Mutex | Model::FencedMutex, "release") => _ = self.holder.take_if(|id| *id == process)?,
            (Model::Mutex | Model::FencedMutex, _) if self.holder.is_some() => return None,
            (Model::Mutex, _) => self.holder = Some(process),
            (Model::FencedMutex, _) => {
                self.holder = Some(process);
                self.count += 1;
                return Some(json!(self.count));
            }
            (Model::Bank, "read") => return Some(self.read_accounts()),
            (Model::Bank, _) => self.transfer(value)?,
        }
        Some(value.clone())
    }

    fn changes(&self, account: u64) -> &[(u64, i64)] {
        self.accounts.get(&account).map_or(&[], Vec::as_slice)
    }

    fn balance(&self, account: u64) -> i64 {
        BALANCE + self.changes(account).iter().map(|(_, change)| change).sum::<i64>()
    }

    fn transfer(&mut self, transfer: &Value) -> Option<()> {
        let (id, amount) = (transfer["id"].as_u64()?, transfer["amount"].as_i64()?);
        let (from, to) = (transfer["from"].as_u64()?, transfer["to"].as_u64()?);
        if self.balance(from) < amount {
            return None;
        }
        self.accounts.entry(from).or_default().push((id, -amount));
        self.accounts.entry(to).or_default().push((id, amount));
        Some(())
    }

    fn read_accounts(&self) -> Value {
        let account = |account: u64| {
            let transfers: Vec<u64> = self.changes(account).iter().map(|(id, _)| *id).collect();
            (account.to_string(), json!({"balance": self.balance(account), "transfers": transfers}))
        };
        Value::Object((0..ACCOUNTS).map(account).collect::<Map<String, Value>>())
    }
}

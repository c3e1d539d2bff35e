//! The operations of a history in compact arrays: what each sent and polled.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Process, Value};
use rustc_hash::FxHashMap;

use crate::recorder::KeyTable;
use crate::values::{ValueId, ValueTable};

/// Sentinel for a missing index or number.
pub(super) const NONE: u32 = u32::MAX;

/// Sentinel for an unknown offset.
const NO_OFFSET: u64 = u64::MAX;

/// A message in the log of a key, as an operation shows it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    /// Its offset, unless that is not known: see [`Entry::has_offset`].
    pub(super) offset: u64,
    pub(super) key: u32,
    /// The index of the message in [`Transactions::messages`].
    pub(super) message: u32,
}

impl Entry {
    pub(super) fn has_offset(self) -> bool {
        self.offset != NO_OFFSET
    }
}

/// The verb of a micro-op, and the rest.
fn parts(micro_op: &Value) -> Option<(&str, &[Value])> {
    let (verb, rest) = micro_op.as_array()?.split_first()?;
    Some((verb.as_str()?, rest))
}

/// The keys of an object with their offsets.
pub(super) fn offsets(value: &Value) -> impl Iterator<Item = (&str, u64)> {
    value.as_object().into_iter().flatten().filter_map(|(key, offset)| Some((key.as_str(), offset.as_u64()?)))
}

/// A message that was sent to a key.
#[derive(Clone, Copy, Debug)]
pub(super) struct Message {
    pub(super) key: u32,
    value: ValueId,
    /// The transaction that sent it, or [`NONE`]. A failed sender counts only if there is no other.
    pub(super) sender: u32,
}

/// A `send`, `poll` or `txn`.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transaction {
    /// The index of its invocation.
    pub(super) call: u32,
    /// The index of its completion, or [`NONE`].
    pub(super) end: u32,
    pub(super) process: Process,
    pub(super) outcome: Kind,
    /// Whether it has a poll whose result is unknown.
    pub(super) has_unknown_poll: bool,
    /// The index in the list of entries at which the transaction's sent messages start. Its polled messages
    /// follow from `polls` on, up to the start of the next transaction.
    sends: u32,
    polls: u32,
}

/// A successful `assign` or `subscribe`, which sets the keys that a process polls from then on.
#[derive(Debug)]
pub(super) struct Assignment {
    /// The number of transactions that ended before it.
    pub(super) place: usize,
    pub(super) process: Process,
    pub(super) keys: BTreeSet<u32>,
    pub(super) from_beginning: bool,
    pub(super) is_in_group: bool,
}

/// All transactions of a history, in the order in which they ended.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    pub(super) list: Vec<Transaction>,
    pub(super) assignments: Vec<Assignment>,
    /// The distinct messages.
    pub(super) messages: Vec<Message>,
    entries: Vec<Entry>,
    /// The keys that were assigned to another consumer during a transaction.
    rebalanced: BTreeSet<(u32, u32)>,
    /// The offset from which a transaction asked to poll a key, if its invocation says that.
    asked: FxHashMap<(u32, u32), u64>,
    /// For each key the offsets that commits may have stored, each with the first such invocation.
    pub(super) commits: BTreeMap<(u32, u64), u32>,
    /// The committed offsets that assignments returned: key, offset, invocation and completion.
    pub(super) listed: Vec<(u32, u64, u32, u32)>,
    numbers: FxHashMap<(u32, ValueId), u32>,
    keys: KeyTable,
    values: ValueTable,
}

impl Transactions {
    /// Adds an operation. The error says what cannot be understood.
    pub(super) fn add(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        match pair.invoke.f.as_str() {
            "send" | "poll" | "txn" => self.add_transaction(pair),
            "assign" | "subscribe" if pair.outcome() == Kind::Ok => self.add_assignment(pair),
            "commit" if pair.outcome() != Kind::Fail => {
                for (key, offset) in offsets(&pair.invoke.value) {
                    let first = self.commits.entry((self.keys.number(key), offset)).or_insert(NONE);
                    *first = (pair.invoke.index as u32).min(*first);
                }
                Ok(())
            }
            "assign" | "subscribe" | "commit" | "crash" | "debug-topic-partitions" => Ok(()),
            other => Err(format!("logs have no operation `{other}`")),
        }
    }

    fn add_entry(&mut self, key: u32, offset: Option<u64>, message: &Value) -> u32 {
        let value = self.values.intern(message);
        let next = self.messages.len() as u32;
        let message = *self.numbers.entry((key, value)).or_insert(next);
        if message == next {
            self.messages.push(Message { key, value, sender: NONE });
        }
        self.entries.push(Entry { offset: offset.unwrap_or(NO_OFFSET), key, message });
        message
    }

    fn add_assignment(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        let value = &pair.invoke.value;
        let keys = value.get("keys").unwrap_or(value);
        let keys = keys.as_array().ok_or_else(|| format!("the value must be a list of keys, not {value}"))?;
        let assignment = Assignment {
            place: self.list.len(),
            process: pair.invoke.process,
            keys: keys.iter().map(|key| self.keys.number_of(key)).collect(),
            from_beginning: value.get("seek-to-beginning").is_some(),
            is_in_group: pair.invoke.f == "subscribe",
        };
        self.assignments.push(assignment);
        if let Some(completion) = pair.completion {
            for (key, offset) in offsets(&completion.value["offsets"]) {
                self.listed.push((
                    self.keys.number(key),
                    offset,
                    pair.invoke.index as u32,
                    completion.index as u32,
                ));
            }
        }
        Ok(())
    }

    fn add_transaction(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        let result = pair.completion.map(|op| &op.value).filter(|value| value.is_array());
        let value = match pair.completion {
            Some(completion) if completion.kind == Kind::Ok => &completion.value,
            _ => result.unwrap_or(&pair.invoke.value),
        };
        let list =
            value.as_array().ok_or_else(|| format!("a transaction is a list of micro-ops, not {value}"))?;
        let wrong = |micro_op: &Value| format!("{micro_op} is not a micro-op of logs");
        let (number, outcome) = (self.list.len() as u32, pair.outcome());
        // Only the workload `kafka` names offsets.
        let asked = &pair.invoke.value[0][2];
        for (key, offset) in offsets(asked).filter(|_| outcome == Kind::Ok && pair.invoke.f == "poll") {
            if value[0][1][key].get(0).is_some() {
                self.asked.insert((number, self.keys.number(key)), offset);
            }
        }
        let sends = self.entries.len() as u32;
        let mut has_unknown_poll = false;
        for micro_op in list {
            let Some(("send", [key, message])) = parts(micro_op) else { continue };
            let key = self.keys.number_of(key);
            let message = match message.as_array().map(Vec::as_slice) {
                Some([offset, message]) if offset.is_null() || offset.is_u64() => {
                    self.add_entry(key, offset.as_u64(), message)
                }
                _ => self.add_entry(key, None, message),
            };
            self.set_sender(message, number, pair)?;
        }
        let polls = self.entries.len() as u32;
        for micro_op in list {
            match parts(micro_op).ok_or_else(|| wrong(micro_op))? {
                ("send", [_, _]) => {}
                ("poll", [] | [Value::Null, ..]) => {
                    has_unknown_poll |= !matches!(outcome, Kind::Ok | Kind::Fail);
                }
                ("poll", [Value::Object(logs), ..]) => {
                    for (key, entries) in logs {
                        let key = self.keys.number(key);
                        for entry in entries.as_array().ok_or_else(|| wrong(micro_op))? {
                            let Some([offset, message]) = entry.as_array().map(Vec::as_slice) else {
                                return Err(wrong(micro_op));
                            };
                            self.add_entry(key, offset.as_u64(), message);
                        }
                    }
                }
                ("rebalance", [Value::Array(keys)]) => {
                    for key in keys {
                        let key = self.keys.number_of(key);
                        self.rebalanced.insert((number, key));
                    }
                }
                _ => return Err(wrong(micro_op)),
            }
        }
        self.list.push(Transaction {
            call: pair.invoke.index as u32,
            end: pair.completion.map_or(NONE, |op| op.index as u32),
            process: pair.invoke.process,
            outcome,
            has_unknown_poll,
            sends,
            polls,
        });
        Ok(())
    }

    /// Records the sender of a message. Fails if two transactions that did not fail both sent it.
    fn set_sender(&mut self, message: u32, number: u32, pair: &Pair<'_>) -> Result<(), String> {
        let Message { key, sender, .. } = self.messages[message as usize];
        // The transaction itself is not in the list yet.
        let before = self.list.get(sender as usize).map(|before| (before.call, before.outcome));
        let before = if sender == number { Some((pair.invoke.index as u32, pair.outcome())) } else { before };
        match before {
            Some((call, outcome)) if outcome != Kind::Fail => {
                if pair.outcome() != Kind::Fail {
                    let (message, key) = (self.message(message), self.key_name(key));
                    return Err(format!("the message {message} was sent to {key} before, in op {call}"));
                }
            }
            _ => self.messages[message as usize].sender = number,
        }
        Ok(())
    }

    /// What a transaction sent, and what it polled.
    fn ranges(&self, number: usize) -> [Range<usize>; 2] {
        let Transaction { sends, polls, .. } = self.list[number];
        let end = self.list.get(number + 1).map_or(self.entries.len(), |next| next.sends as usize);
        [sends as usize..polls as usize, polls as usize..end]
    }

    pub(super) fn sends(&self, number: usize) -> &[Entry] {
        let [sends, _] = self.ranges(number);
        &self.entries[sends]
    }

    pub(super) fn polls(&self, number: usize) -> &[Entry] {
        let [_, polls] = self.ranges(number);
        &self.entries[polls]
    }

    /// Whether a key was assigned to another consumer during a transaction.
    pub(super) fn was_rebalanced(&self, number: usize, key: u32) -> bool {
        !self.rebalanced.is_empty() && self.rebalanced.contains(&(number as u32, key))
    }

    /// The offset from which a transaction asked to poll a key.
    pub(super) fn asked(&self, number: u32, key: u32) -> Option<u64> {
        self.asked.get(&(number, key)).copied()
    }

    /// The transaction that sent a message, unless there is none.
    pub(super) fn sender(&self, message: u32) -> Option<&Transaction> {
        self.list.get(self.messages[message as usize].sender as usize)
    }

    /// A message as it was sent.
    pub(super) fn message(&self, message: u32) -> Value {
        self.values.get(self.messages[message as usize].value)
    }

    pub(super) fn key_name(&self, key: u32) -> &str {
        self.keys.name(key)
    }

    /// Approximate memory use.
    pub(super) fn bytes(&self) -> usize {
        self.entries.capacity() * size_of::<Entry>()
            + self.list.capacity() * size_of::<Transaction>()
            + self.messages.capacity() * size_of::<Message>()
            + self.numbers.capacity() * size_of::<(u32, ValueId, u32, u8)>()
            + self.assignments.capacity() * 2 * size_of::<Assignment>()
            + (self.asked.capacity() + 2 * self.commits.len() + self.listed.capacity()) * 24
            + self.values.bytes()
    }
}

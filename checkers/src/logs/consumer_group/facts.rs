//! Records what the operations of a consumer group show.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op, Process, Value, Verdict};
use serde::Deserialize;
use serde_json::json;

use super::coordinator::Subscription;
use super::{Acknowledged, Commit, Log, NAME, Poll, add};
use crate::Budget;
use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::findings::{Cited, Findings};
use crate::recorder::{KeyTable, Recorder, map_bytes};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// The producer of a message, its epoch, and the send.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    /// A number in [`Facts::producers`].
    pub(super) producer: u32,
    pub(super) epoch: u64,
    pub(super) op: Cited,
}

#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) logs: BTreeMap<String, Log>,
    pub(super) producers: KeyTable,
    /// The sender of each message.
    pub(super) senders: BTreeMap<u64, Sender>,
    /// The epochs that each producer got.
    pub(super) epochs: BTreeMap<String, Vec<(u64, Cited)>>,
    pub(super) subscriptions: Vec<Subscription>,
    /// The generation of each successful commit.
    pub(super) commits: Vec<(u64, Cited)>,
    /// The last final poll that has reached the end of its logs, with the offsets from which it has read. It
    /// reads outside any generation.
    pub(super) final_poll: Option<(Cited, Value)>,
    /// The producer and the epoch of each process.
    processes: BTreeMap<Process, (u32, u64)>,
    /// The index of the first event of the nemesis.
    first_fault: Option<u64>,
    /// The number of messages, offsets and commits in all operations.
    entries: usize,
}

impl Recorder for Facts {
    fn name(&self) -> &'static str {
        NAME
    }

    fn fault(&mut self, event: &Op) {
        self.first_fault.get_or_insert(event.index);
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        let (value, outcome) = (&pair.completion.unwrap_or(pair.invoke).value, pair.outcome());
        let entries = match pair.invoke.f.as_str() {
            "init" if outcome == Kind::Ok => self.add_init(pair, value),
            "send" if outcome != Kind::Fail => self.add_send(pair, value),
            "poll" if outcome == Kind::Ok => self.add_poll(pair, value),
            "subscribe" if outcome == Kind::Ok => self.add_subscription(pair, value),
            "commit" if outcome == Kind::Ok && *value != pair.invoke.value => None,
            "commit" if outcome != Kind::Fail => self.add_commit(pair),
            "init" | "subscribe" | "send" | "poll" | "commit" => Some(0),
            other => return Err(wrong(pair, format!("a group has no operation `{other}`"))),
        };
        self.entries += entries.ok_or_else(|| wrong(pair, "this is no operation of a consumer group"))?;
        Ok(())
    }

    fn bytes(&self) -> usize {
        map_bytes::<(u64, Sender)>(self.entries) * 2
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.logs.values_mut().for_each(|log| log.commits.order_by(|commit| (commit.first, commit.last)));
        super::check(&self, archive, budget)
    }
}

/// Each `add` records an operation with its result. It returns the number of its entries, or `None` if the
/// operation is malformed.
impl Facts {
    fn log(&mut self, name: &str) -> &mut Log {
        self.logs.entry(name.to_owned()).or_default()
    }

    fn add_init(&mut self, pair: &Pair<'_>, result: &Value) -> Option<usize> {
        let (name, epoch) =
            <(&str, u64)>::deserialize(result).ok().filter(|(name, _)| pair.invoke.value == *name)?;
        self.epochs.entry(name.to_owned()).or_default().push((epoch, Cited::new(pair)));
        self.processes.insert(pair.invoke.process, (self.producers.number(name), epoch));
        Some(1)
    }

    fn add_send(&mut self, pair: &Pair<'_>, result: &Value) -> Option<usize> {
        let [step] = pair.invoke.value.as_array()?.as_slice() else { return None };
        let (name, message) = (step.get(1)?.as_str()?, step.get(2)?.as_u64()?);
        let (op, process) = (Cited::new(pair), pair.invoke.process);
        if let Some(&(producer, epoch)) = self.processes.get(&process) {
            self.senders
                .insert(message, Sender { producer, epoch: step[3][1].as_u64().unwrap_or(epoch), op });
        }
        let log = self.log(name);
        log.sends.insert(message, op);
        if op.outcome == Kind::Ok {
            let offset = result[0][2][0]
                .as_u64()
                .filter(|offset| *result == json!([["send", name, [offset, message]]]))?;
            log.messages.entry(offset).or_insert((message, op));
            log.acknowledged.push(Acknowledged { entry: (offset, message), process, op });
        }
        Some(1)
    }

    fn add_poll(&mut self, pair: &Pair<'_>, result: &Value) -> Option<usize> {
        let [("poll", logs)] = <[(&str, BTreeMap<&str, Vec<(u64, u64)>>); 1]>::deserialize(result).ok()?
        else {
            return None;
        };
        let (op, asked, count) = (Cited::new(pair), &pair.invoke.value[0], logs.values().map(Vec::len).sum());
        if count == 0 && asked[1].is_null() && asked[2].is_object() {
            self.final_poll = Some((op, asked[2].clone()));
        }
        for (name, entries) in logs {
            if asked[2].is_object() && asked[2].get(name).is_none() {
                return None;
            }
            let log = self.log(name);
            for (offset, message) in &entries {
                log.messages.entry(*offset).or_insert((*message, op));
            }
            if !entries.is_empty() {
                log.polls.push(Poll { from: asked[2][name].as_u64(), entries, op });
            }
        }
        Some(count)
    }

    fn add_subscription(&mut self, pair: &Pair<'_>, result: &Value) -> Option<usize> {
        let offsets: BTreeMap<String, u64> = BTreeMap::deserialize(&result["offsets"]).ok()?;
        let (generation, count) = (result["generation"].as_u64()?, offsets.len());
        for name in offsets.keys() {
            self.log(name);
        }
        let (process, op) = (pair.invoke.process, Cited::new(pair));
        self.subscriptions.push(Subscription { generation, offsets, process, op });
        Some(1 + count)
    }

    fn add_commit(&mut self, pair: &Pair<'_>) -> Option<usize> {
        let (value, op) = (&pair.invoke.value, Cited::new(pair));
        let generation = value["generation"].as_u64().filter(|_| op.outcome == Kind::Ok);
        self.commits.extend(generation.map(|generation| (generation, op)));
        let offsets = value["offsets"].as_object()?;
        for (name, range) in offsets {
            let (first, last) = range[0].as_u64().zip(range[1].as_u64())?;
            self.log(name).commits.push(Commit { first, last, op });
        }
        Some(offsets.len())
    }
}

impl Facts {
    /// A log with messages that no member has got, although the run has reached its end without a fault.
    pub(super) fn unassigned_log(&self) -> Option<&str> {
        let is_assigned = |name: &str| self.subscriptions.iter().any(|one| one.offsets.contains_key(name));
        let (name, _) =
            self.logs.iter().find(|(name, log)| !log.acknowledged.is_empty() && !is_assigned(name))?;
        (self.final_poll.is_some() && self.first_fault.is_none()).then_some(name)
    }

    /// Reports the first acknowledged message of each log if no poll has returned any message. A single poll
    /// may be stale, so that takes all of them, up to a final poll before the first fault.
    pub(super) fn check_progress(&self, findings: &mut Findings) {
        let Some((last, from)) = &self.final_poll else { return };
        let is_after_fault = self.first_fault.is_some_and(|fault| fault < last.completed());
        if is_after_fault || self.logs.values().any(|log| !log.polls.is_empty()) {
            return;
        }
        for (name, log) in &self.logs {
            let Some(&Acknowledged { entry: (offset, message), op, .. }) = log.acknowledged.first() else {
                continue;
            };
            let is_asked = from[name].as_u64().is_some_and(|from| from <= offset);
            if is_asked && op.completed() < last.index() {
                add(findings, "lost-write", name, [op, *last], |[send, poll]| {
                    format!(
                        "the send of {message} (op {send}) was acknowledged, but no poll ever returned a \
                         message, not even at the end (op {poll})"
                    )
                });
            }
        }
    }
}

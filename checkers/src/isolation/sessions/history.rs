//! The versions of each key, and the operations of each session on them.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Anomaly, History, Kind, Map, Process, Value};

use crate::Budget;
use crate::anomalies::anomaly;
use crate::describe::describe;
use crate::isolation::Operation;
use crate::linearizable::models::Register;
use crate::linearizable::{Effect, KeyHistory, NEVER, key_histories, says_nothing};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// The number of a version. The initial versions of the keys come first.
pub(super) type Version = u32;

/// One operation on the versions of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Access {
    /// The index of its invocation.
    pub(super) op: u32,
    pub(super) reads: Option<Version>,
    pub(super) writes: Option<Version>,
    /// Whether it ended ok, so that the later operations of its session follow it.
    pub(super) is_ok: bool,
}

/// All operations that took effect, by key and session.
#[derive(Debug)]
pub(super) struct SessionHistory<'h> {
    history: &'h History,
    pub(super) keys: u32,
    /// For each version its key, its value, and the operation that wrote it.
    pub(super) versions: Vec<(u32, Value, Option<u32>)>,
    /// The operations of each process on each key, in the order in which the process ran them.
    pub(super) sessions: BTreeMap<(u32, Process), Vec<Access>>,
    /// The first read of a value that no operation wrote, with a failed write of that value if there is one.
    unwritten_read: Option<(u32, Option<u32>)>,
}

/// The states that a register certainly held: the states that were read and, transitively, the states that a
/// cas replaced with them.
fn held_states(key: &KeyHistory) -> Vec<bool> {
    let mut held = vec![false; key.object.state_count()];
    let mut replaced = vec![None; held.len()];
    let mut next = Vec::new();
    for operation in &key.operations {
        if let Effect::Cas(from, to) = operation.effect {
            replaced[to as usize] = Some(from);
        }
        next.extend(operation.effect.required_state().filter(|_| operation.ret != NEVER));
    }
    while let Some(state) = next.pop() {
        if !std::mem::replace(&mut held[state as usize], true) {
            next.extend(replaced[state as usize]);
        }
    }
    held
}

impl<'h> SessionHistory<'h> {
    /// Groups the operations of a history by key and session, and interprets them with the model `register`.
    /// The error says why the history cannot be checked.
    pub(super) fn new(
        history: &'h History,
        register: &Register,
        budget: &Budget<'_>,
    ) -> Result<SessionHistory<'h>, Undecided> {
        if history.pairs().all(|pair| pair.outcome() != Kind::Ok) {
            return Err(Undecided::vacuous("no operation succeeded"));
        }
        budget.check(0, history.ops().len().saturating_mul(200))?;
        let keys = key_histories(register.clone(), history)?;
        if let Some(reason) = says_nothing(&keys) {
            return Err(reason);
        }
        let initial = |(key, number): (&KeyHistory, u32)| (number, key.object.show(key.initial), None);
        let mut all = SessionHistory {
            history,
            keys: keys.len() as u32,
            versions: keys.iter().zip(0..).map(initial).collect(),
            sessions: BTreeMap::new(),
            unwritten_read: None,
        };
        for (key, number) in keys.iter().zip(0..) {
            all.add_key(key, number)?;
        }
        Ok(all)
    }

    fn add_key(&mut self, key: &KeyHistory, number: u32) -> Result<(), String> {
        let mut versions: Vec<Option<Version>> = vec![None; key.object.state_count()];
        versions[key.initial as usize] = Some(number);
        let held = held_states(key);
        for operation in &key.operations {
            let op = operation.call;
            if operation.effect == Effect::ReadOnly {
                return Err(format!("op {op}: a cas that was refused shows only what the value was not"));
            }
            let written = operation.effect.resulting_state();
            let Some(state) = written.filter(|state| operation.ret != NEVER || held[*state as usize]) else {
                continue;
            };
            if versions[state as usize].replace(self.versions.len() as Version).is_some() {
                let what = if state == key.initial { "the initial value" } else { "a value" };
                return Err(format!(
                    "op {op}: {what} was written again, so a read does not name its write, and the question is NP-hard"
                ));
            }
            self.versions.push((number, key.object.show(state), Some(op)));
        }
        for operation in &key.operations {
            let (op, is_ok) = (operation.call, operation.ret != NEVER);
            let written = operation.effect.resulting_state().and_then(|state| versions[state as usize]);
            let writes = written.filter(|version| self.versions[*version as usize].2 == Some(op));
            if !is_ok && writes.is_none() {
                continue;
            }
            let read = operation.effect.required_state();
            let reads = read.and_then(|state| versions[state as usize]);
            if let (Some(state), None) = (read, reads)
                && self.unwritten_read.is_none_or(|(first, _)| op < first)
            {
                let mut writes_it = key.object.recognize_writes(state);
                let mut others = self.history.pairs().filter(|pair| pair.invoke.key == key.key);
                let failed = others.find(|pair| pair.outcome() == Kind::Fail && writes_it(pair));
                self.unwritten_read = Some((op, failed.map(|pair| pair.invoke.index as u32)));
            }
            let access = Access { op, reads, writes, is_ok };
            self.sessions.entry((number, self.pair(op).invoke.process)).or_default().push(access);
        }
        Ok(())
    }

    /// All operations that took effect.
    pub(super) fn operations(&self) -> impl Iterator<Item = Operation<'_>> {
        self.sessions.values().flatten().map(|access| {
            let version = |version: Version| &self.versions[version as usize];
            let reads = access.reads.map(version).map(|(_, value, writer)| (value, writer.is_some()));
            let writes = access.writes.map(|written| &version(written).1);
            Operation { pair: self.pair(access.op), reads, writes }
        })
    }

    /// The operation that this event invoked.
    fn pair(&self, op: u32) -> Pair<'h> {
        let invoke = self.history.op(u64::from(op)).expect("the operation is in the history");
        Pair { invoke, completion: self.history.partner_of(invoke) }
    }

    /// An operation with its process and its index, as text.
    pub(super) fn show(&self, op: u32) -> String {
        let pair = self.pair(op);
        format!("process {}'s {} (op {op})", pair.invoke.process, describe(&pair))
    }

    /// An anomaly that these operations show.
    pub(super) fn anomaly(&self, name: &str, ops: &[u32], because: String) -> Anomaly {
        let mut ops: Vec<Pair<'_>> = ops.iter().map(|op| self.pair(*op)).collect();
        // The last read completes the contradiction.
        ops.order_by(|pair| (pair.invoke.f == "read", pair.invoke.index));
        anomaly(name, because, ops, Map::new())
    }

    /// The anomaly of the first read of a value that no operation wrote: `dirty-read` if a failed operation
    /// would have written it, and `garbage-read` otherwise.
    pub(super) fn unwritten_read(&self) -> Option<Anomaly> {
        let (read, failed) = self.unwritten_read?;
        let (name, reason) = match failed {
            Some(op) => ("dirty-read", format!("{}, the only write of that value, failed", self.show(op))),
            None => ("garbage-read", "no operation wrote that value".to_owned()),
        };
        let ops: Vec<u32> = [read].into_iter().chain(failed).collect();
        Some(self.anomaly(name, &ops, format!("{}, but {reason}", self.show(read))))
    }
}

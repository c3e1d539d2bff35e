//! Whether each node shows all messages and commits in the end.
//!
//! Any reply may be stale. But a final consumer of our workload repeats a request while its reply is behind,
//! until the node has had its time to catch up. So these rules look only at its last replies.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op, Process, Value};

use super::logs::log_finding;
use super::transactions::{Transactions, offsets};
use crate::anomalies::completed;
use crate::findings::Findings;

/// What the final consumers should have seen, and what they saw.
#[derive(Debug, Default)]
pub(super) struct Progress {
    /// The last commit of each log, unless another commit overlapped it.
    commits: BTreeMap<String, Offset>,
    /// For each log the event up to which a commit may have taken effect.
    committing_until: BTreeMap<String, u64>,
    /// For each final consumer and log, the committed offset in the last reply.
    listed: BTreeMap<(Process, String), Offset>,
    /// For each final consumer and log, where the last poll began, if it was empty.
    ends: BTreeMap<(Process, String), Offset>,
}

/// An offset, and the indices of the events of the operation that has it.
#[derive(Clone, Copy, Debug)]
struct Offset {
    value: u64,
    call: u64,
    end: u64,
}

impl Progress {
    pub(super) fn record(&mut self, pair: &Pair<'_>) {
        let Op { f, process, value, index, .. } = pair.invoke;
        let at = |offset| Offset { value: offset, call: *index, end: completed(pair) };
        let result = pair.completion.filter(|op| op.kind == Kind::Ok).map(|op| &op.value);
        match (f.as_str(), result) {
            ("commit", _) if pair.outcome() != Kind::Fail => {
                for (key, offset) in offsets(value) {
                    self.add_commit(key, at(offset), result.is_some());
                }
            }
            // Only the workload `kafka` returns offsets, and it seeks to the beginning only at the end.
            ("assign", Some(result))
                if value["seek-to-beginning"] == true && result["offsets"].is_object() =>
            {
                for key in value["keys"].as_array().into_iter().flatten().filter_map(Value::as_str) {
                    let offset = result["offsets"][key].as_u64().unwrap_or_default();
                    self.listed.insert((*process, key.to_owned()), at(offset));
                }
            }
            ("poll", Some(result)) => {
                let is_empty = offsets(&value[0][2]).all(|(key, _)| result[0][1][key].get(0).is_none());
                for (key, offset) in offsets(&value[0][2]) {
                    let log = (*process, key.to_owned());
                    if is_empty && self.listed.contains_key(&log) {
                        self.ends.insert(log, at(offset));
                    } else {
                        self.ends.remove(&log);
                    }
                }
            }
            _ => {}
        }
    }

    fn add_commit(&mut self, key: &str, commit: Offset, is_ok: bool) {
        let until = self.committing_until.entry(key.to_owned()).or_default();
        let is_alone = *until <= commit.call;
        *until = if is_ok { commit.end.max(*until) } else { u64::MAX };
        if is_ok && is_alone {
            self.commits.insert(key.to_owned(), commit);
        } else {
            self.commits.remove(key);
        }
    }

    /// Reports each log whose last commit a final consumer did not get. A higher offset is allowed, since a
    /// system may ignore a commit that goes back.
    pub(super) fn check_commits(&self, findings: &mut Findings) {
        for ((_, key), listed) in &self.listed {
            let Some(commit) = self.commits.get(key) else { continue };
            if commit.end < listed.call && listed.value < commit.value {
                findings.report("lost-commit", &[commit.call, listed.call], || {
                    format!(
                        "the offset {} of {key} was committed last (op {}), but the committed offset is {} \
                         in the end (op {})",
                        commit.value, commit.call, listed.value, listed.call
                    )
                });
            }
        }
    }

    /// Reports the first acknowledged message of each log that a final consumer did not reach.
    pub(super) fn check_polls(
        &self,
        transactions: &Transactions,
        is_polled: &[bool],
        findings: &mut Findings,
    ) {
        if self.ends.is_empty() {
            return;
        }
        let mut acknowledged = BTreeMap::new();
        for (number, _) in (0..).zip(&transactions.list).filter(|(_, one)| one.outcome == Kind::Ok) {
            for entry in transactions.sends(number as usize).iter().filter(|entry| entry.has_offset()) {
                acknowledged.insert((transactions.key_name(entry.key), entry.offset), (*entry, number));
            }
        }
        for ((_, key), end) in &self.ends {
            let mut missing = acknowledged.range((key.as_str(), end.value)..=(key.as_str(), u64::MAX));
            let Some((_, &(entry, number))) = missing.next() else { continue };
            let send = transactions.list[number as usize];
            if end.call < send.end.into() {
                continue;
            }
            let is_elsewhere = self.ends.iter().any(|((_, log), end)| log == key && end.value > entry.offset);
            let (name, others) = match (is_elsewhere, is_polled[entry.message as usize]) {
                (true, _) => ("stuck-replica", "another node has it"),
                (false, true) => ("lost-write", "an earlier poll had returned it"),
                (false, false) => ("unseen", "no poll ever has"),
            };
            findings.add(name, || {
                let because = format!(
                    "{} has the offset {} of {key} (op {}), but the last poll from the offset {} on (op {}) did \
                     not return it; {others}",
                    transactions.message(entry.message),
                    entry.offset,
                    send.call,
                    end.value,
                    end.call
                );
                let mut finding = log_finding(transactions, entry.key, because, [number]);
                finding.calls.push(end.call as u32);
                finding
            });
        }
    }
}

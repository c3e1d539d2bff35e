//! Sessions of transactions over registers without times: what Plume, dbcop and Cobra record.
//!
//! Only reads relate the transactions of two sessions. The history has no real time, and is checked without
//! it.

use std::collections::BTreeSet;

use rashomon_core::{History, HistoryError, Kind, Op, Process, Time, Value};
use serde_json::json;

use super::jepsen::without_results;

/// A note for readers of the verdict.
pub(super) const NO_REAL_TIME: &str = "the file has no real time: only the order of each session is known";

/// Names the fact that is lost when such a history is converted to a format with real time.
pub(super) const LOST_ORDER: &str = "that the order of its events is not that of real time";

/// One transaction of a session.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Transaction {
    /// Its outcome: `Ok`, `Fail` or `Info`.
    pub(super) kind: Kind,
    /// Its accesses to registers: see [`access`].
    pub(super) micro_ops: Vec<Value>,
}

/// A write or a read of a register, as a micro-op.
pub(super) fn access(is_write: bool, key: impl Into<Value>, value: impl Into<Value>) -> Value {
    json!([if is_write { "w" } else { "r" }, key.into(), value.into()])
}

/// Whether a micro-op is a write.
pub(super) fn is_write(micro_op: &Value) -> bool {
    micro_op[0] == "w"
}

/// The sessions of a file, in its order.
pub(super) type Sessions = Vec<Vec<Transaction>>;

/// Replaces reads of `initial` by reads of null, except for keys to which some transaction writes that value.
/// In these formats it stands for the value before the first write.
pub(super) fn replace_initial(sessions: &mut Sessions, initial: &Value) {
    let all = || sessions.iter().flatten().flat_map(|transaction| &transaction.micro_ops);
    let written = all().filter(|one| is_write(one) && one[2] == *initial);
    let written: BTreeSet<String> = written.map(|one| one[1].to_string()).collect();
    let all = sessions.iter_mut().flatten().flat_map(|transaction| &mut transaction.micro_ops);
    for read in all.filter(|one| !is_write(one) && one[2] == *initial) {
        if !written.contains(&read[1].to_string()) {
            read[2] = Value::Null;
        }
    }
}

/// The history of these sessions. Each session is a process. The first transactions of all sessions are
/// concurrent, then the second ones, and so on.
pub(super) fn history(sessions: &Sessions) -> Result<History, HistoryError> {
    let rounds = sessions.iter().map(Vec::len).max().unwrap_or(0);
    if rounds == 0 {
        return Err(HistoryError::at(1, "the file has no transaction; there is nothing to check"));
    }
    let mut ops: Vec<Op> = Vec::new();
    for round in 0..rounds {
        let current: Vec<(u64, &Transaction)> = (0..)
            .zip(sessions)
            .filter_map(|(process, session)| Some((process, session.get(round)?)))
            .collect();
        for is_completion in [false, true] {
            for (process, transaction) in &current {
                let kind = if is_completion { transaction.kind } else { Kind::Invoke };
                let value = Value::from(transaction.micro_ops.clone());
                let value = if kind == Kind::Ok { value } else { without_results(value) };
                let op = Op::new(Process::Client(*process), kind, "txn", value);
                let index = ops.len() as u64;
                ops.push(Op { index, time: Time(index), ..op });
            }
        }
    }
    History::new(ops)
}

//! A short notation for histories of transactions.

use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_core::{History, Kind, Op, Process, Seed, Time, Value};
use serde_json::json;

/// The history that the text describes: a transaction a line, `process outcome micro-op...`.
///
/// `x+1` appends 1 to x, `x=1,2` reads [1, 2] from x, and `x=` reads the empty list. `x:=1` writes a
/// register, and `x==1` or `x==nil` reads one.
///
/// Transactions are concurrent. A line `--` separates those that end before it from those that begin after
/// it. Transactions with the outcome `ok~` end last of all.
pub(crate) fn transactions(text: &str) -> History {
    let mut ops: Vec<Op> = Vec::new();
    let mut last = Vec::new();
    for block in text.split("--") {
        let mut ends = Vec::new();
        for line in block.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let mut words = line.split_whitespace();
            let process = words.next().unwrap().parse().unwrap_or_else(|_| panic!("{line}: not a process"));
            let outcome = words.next();
            let kind = match outcome {
                Some("ok" | "ok~") => Kind::Ok,
                Some("fail") => Kind::Fail,
                Some("info") => Kind::Info,
                other => panic!("{line}: {other:?} is not an outcome"),
            };
            let results: Vec<Value> = words.map(micro_op).collect();
            let invoked = results.iter().map(|micro_op| match micro_op[0].as_str() {
                Some("r") => json!(["r", micro_op[1], null]),
                _ => micro_op.clone(),
            });
            ops.push(op(Kind::Invoke, process, invoked.collect()));
            let value = if kind == Kind::Ok { results.into() } else { ops[ops.len() - 1].value.clone() };
            let ends = if outcome == Some("ok~") { &mut last } else { &mut ends };
            ends.push(op(kind, process, value));
        }
        ops.extend(ends);
    }
    ops.extend(last);
    History::new(ops).unwrap()
}

fn micro_op(word: &str) -> Value {
    let number = |text: &str| text.parse::<i64>().unwrap_or_else(|_| panic!("{word}: not a number"));
    if let Some((key, value)) = word.split_once(":=") {
        json!(["w", key, number(value)])
    } else if let Some((key, value)) = word.split_once("==") {
        json!(["r", key, (value != "nil").then(|| number(value))])
    } else if let Some((key, value)) = word.split_once('+') {
        json!(["append", key, number(value)])
    } else if let Some((key, list)) = word.split_once('=') {
        let list: Vec<i64> = list.split(',').filter(|text| !text.is_empty()).map(number).collect();
        json!(["r", key, list])
    } else {
        panic!("{word}: not a micro-op")
    }
}

/// A generated history of transactions over lists. If `stale` is not 0, about one in `stale` transactions
/// misses the last element of each key that it only reads.
pub(crate) fn generated_lists(operations: u64, clients: u64, open_per_mille: u64, stale: u64) -> History {
    let config = HistoryConfig { operations, clients, open_per_mille, seed: Seed(2) };
    let mut ops: Vec<Op> = HistoryKind::ListAppend.generate(config, None).collect();
    for op in
        ops.iter_mut().filter(|op| op.kind == Kind::Ok && stale > 0 && (op.index / 2).is_multiple_of(stale))
    {
        let micro_ops = op.value.as_array_mut().unwrap();
        let own: Vec<Value> =
            micro_ops.iter().filter(|one| one[0] == "append").map(|one| one[1].clone()).collect();
        for read in micro_ops.iter_mut().filter(|one| !own.contains(&one[1])) {
            read[2].as_array_mut().unwrap().pop();
        }
    }
    History::new(ops).unwrap()
}

pub(crate) fn op(kind: Kind, process: u64, value: Value) -> Op {
    Op {
        index: 0,
        time: Time::ZERO,
        kind,
        process: Process::Client(process),
        f: "txn".to_owned(),
        value,
        key: None,
        error: None,
        node: None,
    }
}

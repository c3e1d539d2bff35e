//! The levels of transactions over registers, against an oracle that tries every order and every visibility.
//!
//! Reads do not show the order of all writes, so the checker may answer that a level is unknown.

use proptest::prelude::*;
use rashomon_checkers::isolation::{Isolated, Isolation};
use rashomon_checkers::{Budget, Checker};
use rashomon_core::{History, Kind, Op, Value};
use serde_json::json;

use crate::executions::{KEYS, OracleMicroOp, Transaction, cases, is_explained, parse};
use crate::transactions::{op, transactions};

/// A micro-op as the oracle sees it.
#[derive(Clone, Debug)]
enum MicroOp {
    Write(usize, i64),
    Read(usize, Option<i64>),
}

/// The last value that a transaction writes to a key.
fn last_write(transaction: &Transaction<MicroOp>, key: usize) -> Option<i64> {
    transaction.micro_ops.iter().rev().find_map(|micro_op| match micro_op {
        MicroOp::Write(other, value) if *other == key => Some(*value),
        _ => None,
    })
}

/// Whether `is_right` accepts every read of a transaction that ended ok. It gets the key, the value, and the
/// own writes before the read.
fn all_reads(
    transaction: &Transaction<MicroOp>,
    mut is_right: impl FnMut(usize, Option<i64>, &[i64]) -> bool,
) -> bool {
    let mut own: Vec<(usize, i64)> = Vec::new();
    transaction.micro_ops.iter().all(|micro_op| match micro_op {
        MicroOp::Write(key, value) => {
            own.push((*key, *value));
            true
        }
        MicroOp::Read(..) if transaction.kind != Kind::Ok => true,
        MicroOp::Read(key, value) => {
            let own: Vec<i64> =
                own.iter().filter(|(other, _)| other == key).map(|(_, value)| *value).collect();
            is_right(*key, *value, &own)
        }
    })
}

impl OracleMicroOp for MicroOp {
    fn parse(verb: &str, key: usize, argument: &Value) -> MicroOp {
        match verb {
            "w" => MicroOp::Write(key, argument.as_i64().unwrap()),
            _ => MicroOp::Read(key, argument.as_i64()),
        }
    }

    fn writes(&self, key: usize) -> bool {
        matches!(self, MicroOp::Write(other, _) if *other == key)
    }

    fn reads_match_visibility(order: &[&Transaction<MicroOp>], visible: &[u32]) -> bool {
        (0..order.len()).all(|place| {
            all_reads(order[place], |key, shown, own| {
                let seen = |other: &usize| visible[place] >> other & 1 == 1 && order[*other].writes(key);
                let writer = (0..place).rev().find(seen);
                shown == own.last().copied().or_else(|| last_write(order[writer?], key))
            })
        })
    }

    fn reads_are_committed(order: &[&Transaction<MicroOp>]) -> bool {
        (0..order.len()).all(|place| {
            all_reads(order[place], |key, shown, own| match shown {
                None => true,
                Some(value) => {
                    own.contains(&value)
                        || (0..place).any(|other| last_write(order[other], key) == Some(value))
                }
            })
        })
    }

    /// Registers do not show the order of writes, so each value only has to be written by some transaction.
    /// The versions also need an order in which each transaction's writes follow the versions that it read
    /// before.
    fn reads_are_written(order: &[&Transaction<MicroOp>], all: &[Transaction<MicroOp>]) -> bool {
        let written = |key: usize, value: i64| {
            all.iter().flat_map(|one| &one.micro_ops).any(
                |micro_op| matches!(micro_op, MicroOp::Write(other, written) if (*other, *written) == (key, value)),
            )
        };
        let mut before: Vec<(usize, i64, i64)> = Vec::new();
        let are_written = order.iter().all(|transaction| {
            all_reads(transaction, |key, shown, own| {
                let writes: Vec<i64> = transaction
                    .micro_ops
                    .iter()
                    .filter_map(|micro_op| match micro_op {
                        MicroOp::Write(other, value) if *other == key => Some(*value),
                        _ => None,
                    })
                    .collect();
                if let Some(read) = shown.filter(|read| own.is_empty() && !writes.contains(read)) {
                    before.extend(writes.iter().map(|next| (key, read, *next)));
                }
                shown.is_none_or(|value| written(key, value))
            })
        });
        while let Some(first) = before
            .iter()
            .position(|(key, one, _)| !before.iter().any(|other| (other.0, other.2) == (*key, *one)))
        {
            before.swap_remove(first);
        }
        are_written && before.is_empty()
    }
}

#[test]
fn the_oracle_checks_well_known_histories() {
    for (text, holds, violated) in [
        ("0 ok x==nil y:=1\n1 ok y==nil x:=2", "strong-snapshot-isolation", "serializable"),
        ("0 ok x:=1\n1 ok y:=1\n2 ok x==1 y==nil\n3 ok x==nil y==1", "parallel-snapshot-isolation", "prefix"),
        ("0 ok x==nil x:=1\n1 ok x==nil x:=2", "prefix", "parallel-snapshot-isolation"),
        ("0 ok x:=1 y:=1\n1 ok x==1 y==nil", "read-committed", "read-atomic"),
        ("0 ok x:=1\n--\n1 ok x==nil", "strong-session-serializable", "strong-read-atomic"),
        ("0 ok x:=1 x:=2\n1 ok x==1", "strong-read-uncommitted", "read-committed"),
        (
            "0 ok x:=1\n1 ok x:=2\n--\n2 ok x==1\n--\n2 ok x==2\n--\n2 ok x==1",
            "serializable",
            "strong-session-causal",
        ),
    ] {
        let history = transactions(text);
        assert!(is_explained(&parse::<MicroOp>(&history), holds.parse().unwrap()), "{holds} of {text}");
        assert!(
            !is_explained(&parse::<MicroOp>(&history), violated.parse().unwrap()),
            "{violated} of {text}"
        );
    }
}

type Choice = (u8, u8, u8);

/// A history of a database with many kinds of errors: snapshots may be old, and reads may be older, or return
/// uncommitted values.
fn history(choices: &[Choice]) -> History {
    let mut choices = choices.iter().copied();
    let mut next_choice = move || choices.next().unwrap_or_default();
    let mut versions: Vec<Vec<Option<i64>>> = vec![vec![None]; KEYS];
    let mut ops = Vec::new();
    let mut open: Vec<(u64, Kind, Vec<Value>, Vec<Value>)> = Vec::new();
    let mut next = 0;
    let (size, errors, clients) = next_choice();
    for number in 0..2 + u64::from(size % 3) {
        let (client, end, count) = next_choice();
        let kind = match end % 16 {
            0 => Kind::Fail,
            1 | 2 => Kind::Info,
            _ => Kind::Ok,
        };
        let client = u64::from(client) % (1 + u64::from(clients % 4));
        // The last transaction of a client ends before its next one begins. Others end at random.
        let ends = |one: &(u64, Kind, Vec<Value>, Vec<Value>)| one.0 == client || end / 16 % 3 == 0;
        let (closed, rest): (Vec<_>, Vec<_>) = open.into_iter().partition(ends);
        open = rest;
        for (process, kind, invoked, results) in closed {
            ops.push(op(kind, process, if kind == Kind::Ok { results } else { invoked }.into()));
        }
        let snapshot: Vec<usize> = versions.iter().map(|versions| versions.len() - 1).collect();
        let (mut invoked, mut results) = (Vec::new(), Vec::new());
        let mut own: Vec<Option<i64>> = vec![None; KEYS];
        for _ in 0..=count % 3 {
            let (what, key, how) = next_choice();
            let key = usize::from(key) % KEYS;
            if what % 2 == 0 {
                next += 1;
                own[key] = Some(next);
                if kind != Kind::Fail || how % 8 == 1 {
                    versions[key].push(Some(next));
                }
                invoked.push(json!(["w", key, next]));
                results.push(json!(["w", key, next]));
            } else {
                let list = &versions[key];
                let value = match how % 8 {
                    0 => list[snapshot[key].saturating_sub(1)],
                    1 => list[snapshot[key] / 2],
                    2 => list[list.len() - 1],
                    3 if errors % 4 == 1 => list[usize::from(how / 8) % list.len()],
                    4 if errors % 8 == 3 => Some(99),
                    5 if errors % 8 == 5 => Some(next + 1),
                    _ => own[key].or(list[snapshot[key]]),
                };
                invoked.push(json!(["r", key, null]));
                results.push(json!(["r", key, value]));
            }
        }
        let process = client + 100 * number * u64::from(kind == Kind::Info);
        ops.push(op(Kind::Invoke, process, invoked.clone().into()));
        open.push((process, kind, invoked, results));
    }
    for (process, kind, invoked, results) in open {
        ops.push(op(kind, process, if kind == Kind::Ok { results } else { invoked }.into()));
    }
    History::new(ops).unwrap()
}

/// Compares the verdict on every level with the oracle.
fn compare(history: &History) -> Result<(), TestCaseError> {
    let verdict = Isolated::registers().check(history, &Budget::unlimited());
    // This level stays unknown if there is neither a cycle nor an order of snapshots.
    let is_open = |isolation| isolation == Isolation::ParallelSnapshot;
    crate::executions::compare::<MicroOp>(&verdict, history, |level| is_open(level.isolation))
}

/// The same history with each multiple of 3 reduced by 2, so that some keys have repeated values.
fn with_repeated_values(history: &History) -> History {
    let repeated = |value: &Value| match value.as_i64() {
        Some(number) if number % 3 == 0 => json!(number - 2),
        _ => value.clone(),
    };
    let micro_op = |one: &Value| json!([one[0], one[1], repeated(&one[2])]);
    let ops = history.ops().iter().map(|op| {
        let value = op.value.as_array().unwrap().iter().map(micro_op).collect();
        Op { value, ..op.clone() }
    });
    History::new(ops.collect()).unwrap()
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(300), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn levels_agree_with_the_oracle(choices in proptest::collection::vec(any::<Choice>(), 8..24)) {
        compare(&history(&choices))?;
    }
    #[test]
    fn repeated_values_cause_no_false_anomaly(choices in proptest::collection::vec(any::<Choice>(), 8..24)) {
        let history = with_repeated_values(&history(&choices));
        let verdict = Isolated::registers().check(&history, &Budget::unlimited());
        if verdict.stats.contains_key("levels") {
            crate::executions::compare::<MicroOp>(&verdict, &history, |_| true)?;
        }
    }
}

//! The text format of Plume and `PolySI`: one access a line, `r(key,value,session,transaction)` or `w(...)`.
//!
//! Value 0 stands for the value before the first write. Transaction -1 stands for all aborted transactions.
//! Only their writes matter: no read may return them.

use std::io::{self, BufRead, Write};

use rashomon_core::{History, HistoryError, Kind, Op, Value};
use rustc_hash::{FxHashMap, FxHashSet};

use super::format::counted;
use super::sessions::{Sessions, Transaction, access, replace_initial};

/// The transaction that stands for all aborted ones.
const ABORTED: i64 = -1;

/// One line: whether it writes, key, value, session, transaction.
type Line = (bool, u64, u64, u64, i64);

/// Whether the first line of a file has this format.
pub(super) fn is_format_of(first: &str) -> bool {
    parse(first.trim()).is_ok()
}

pub(super) fn read(source: impl BufRead) -> Result<Sessions, HistoryError> {
    let mut sessions: Sessions = Vec::new();
    // The place of each session in `sessions`, and of each transaction in its session.
    let mut places: FxHashMap<u64, usize> = FxHashMap::default();
    let mut transactions: FxHashMap<i64, (u64, usize)> = FxHashMap::default();
    for (line, number) in source.lines().zip(1..) {
        let line = line.map_err(|source| HistoryError::Io { line: number, source })?;
        let line = line.trim();
        if line.is_empty() {
            continue;
        }
        let (writes, key, value, session, transaction) =
            parse(line).map_err(|reason| HistoryError::at(number, reason))?;
        let place = *places.entry(session).or_insert_with(|| {
            sessions.push(Vec::new());
            sessions.len() - 1
        });
        let access = access(writes, key, value);
        if transaction == ABORTED {
            if writes {
                sessions[place].push(Transaction { kind: Kind::Fail, micro_ops: vec![access] });
            }
            continue;
        }
        let (owner, at) = *transactions.entry(transaction).or_insert_with(|| {
            sessions[place].push(Transaction { kind: Kind::Ok, micro_ops: Vec::new() });
            (session, sessions[place].len() - 1)
        });
        if owner != session {
            let reason =
                format!("transaction {transaction} belongs to session {owner} and to session {session}");
            return Err(HistoryError::at(number, reason));
        }
        sessions[place][at].micro_ops.push(access);
    }
    replace_initial(&mut sessions, &Value::from(0));
    Ok(sessions)
}

fn parse(line: &str) -> Result<Line, String> {
    let wrong = || format!("`{}` is not an access `r(key,value,session,transaction)`", short(line));
    let (verb, rest) = line.split_at_checked(1).ok_or_else(wrong)?;
    let inner = rest.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).ok_or_else(wrong)?;
    let parts: Vec<&str> = inner.split(',').map(str::trim).collect();
    let [key, value, session, transaction] = parts.as_slice() else { return Err(wrong()) };
    let count = |text: &str| text.parse::<u64>().map_err(|_| format!("`{}` is not a number", short(text)));
    let transaction = match transaction.parse::<i64>() {
        Ok(number) if number >= ABORTED => number,
        _ => return Err(format!("`{}` is not a transaction", short(transaction))),
    };
    let writes = match verb {
        "r" => false,
        "w" => true,
        _ => return Err(wrong()),
    };
    Ok((writes, count(key)?, count(value)?, count(session)?, transaction))
}

/// The beginning of a text, for a message.
fn short(text: &str) -> String {
    text.chars().take(60).collect()
}

/// A micro-op with numbers; a read of null has no value.
struct NumericAccess {
    writes: bool,
    key: u64,
    value: Option<u64>,
}

/// Writes a history in this format. Returns what the format cannot express. An error of kind
/// [`InvalidData`](io::ErrorKind) names an op that it cannot express at all.
///
/// A transaction of unknown outcome is written, without its reads, if another transaction read one of its
/// writes. Otherwise it is left out.
pub(super) fn write(history: &History, sink: &mut impl Write) -> io::Result<Vec<String>> {
    let mut read = FxHashSet::default();
    for pair in history.pairs().filter(|pair| pair.outcome() == Kind::Ok) {
        let accesses = accesses(pair.completion.unwrap_or(pair.invoke))?;
        read.extend(accesses.iter().filter(|one| !one.writes).filter_map(|one| Some((one.key, one.value?))));
    }
    let (mut transaction, mut left_out, mut happened) = (0_i64, 0_u64, 0_u64);
    for pair in history.pairs() {
        let accesses = accesses(pair.completion.filter(|op| op.kind == Kind::Ok).unwrap_or(pair.invoke))?;
        let session = pair.invoke.process;
        let mut line = |access: &NumericAccess, transaction: i64| {
            let (verb, key) = (if access.writes { 'w' } else { 'r' }, access.key);
            writeln!(sink, "{verb}({key},{},{session},{transaction})", access.value.unwrap_or(0))
        };
        let mut writes = accesses.iter().filter(|access| access.writes).peekable();
        match pair.outcome() {
            Kind::Ok => accesses.iter().try_for_each(|access| line(access, transaction))?,
            Kind::Fail => {
                writes.try_for_each(|access| line(access, ABORTED))?;
                continue;
            }
            Kind::Invoke | Kind::Info => {
                let is_read = |access: &NumericAccess| {
                    access.value.is_some_and(|value| read.contains(&(access.key, value)))
                };
                if !writes.clone().any(is_read) {
                    left_out += 1;
                    continue;
                }
                happened += 1;
                writes.try_for_each(|access| line(access, transaction))?;
            }
        }
        transaction += 1;
    }
    let notes = [
        Some("left out: real time; Plume's format has only the order of each session".to_owned()),
        counted(
            happened,
            "transactions of unknown outcome were written as committed, since others read their writes",
        ),
        counted(
            left_out,
            "transactions of unknown outcome were left out, since no transaction read their writes",
        ),
    ];
    Ok(notes.into_iter().flatten().collect())
}

fn accesses(op: &Op) -> io::Result<Vec<NumericAccess>> {
    if op.key.is_some() {
        return Err(inexpressible(op, "it has a key of its own"));
    }
    let micro_ops =
        op.value.as_array().ok_or_else(|| inexpressible(op, "it is not a transaction over registers"))?;
    micro_ops
        .iter()
        .map(|micro_op| numeric_access(micro_op).map_err(|reason| inexpressible(op, &reason)))
        .collect()
}

fn numeric_access(micro_op: &Value) -> Result<NumericAccess, String> {
    let Some([verb, key, value]) = micro_op.as_array().map(Vec::as_slice) else {
        return Err(format!("{micro_op} is not a micro-op `[f, key, value]`"));
    };
    let number =
        |value: &Value| value.as_u64().ok_or_else(|| format!("{value} is not a non-negative integer"));
    let key = number(key)?;
    match verb.as_str() {
        Some("r") if value.is_null() => Ok(NumericAccess { writes: false, key, value: None }),
        Some("r" | "w") if value == &Value::from(0) => {
            Err("0 stands for the value before the first write".to_owned())
        }
        Some("r") => Ok(NumericAccess { writes: false, key, value: Some(number(value)?) }),
        Some("w") => Ok(NumericAccess { writes: true, key, value: Some(number(value)?) }),
        _ => Err(format!("{verb} is none of the micro-ops w and r")),
    }
}

fn inexpressible(op: &Op, reason: &str) -> io::Error {
    let reason = format!("op {} cannot be written in Plume's format: {reason}", op.index);
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

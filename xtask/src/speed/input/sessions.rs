//! The binary formats that list the transactions of each session. Their readers describe them.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::Result;
use rashomon_core::{Kind, Op, Process};

/// In Cobra's logs, the id of both the transaction and the write that made the initial value.
const INITIAL: u64 = 0xdead_beef;

/// A read or a write: `r` or `w`, the key, and the value unless it is the initial one.
type Access = (char, u64, Option<u64>);

pub(super) struct Transaction {
    id: u64,
    accesses: Vec<Access>,
}

type Sessions = BTreeMap<Process, Vec<Transaction>>;

/// The committed transactions of each client.
pub(super) fn of(events: impl Iterator<Item = Op>) -> Result<Sessions> {
    let mut sessions = Sessions::new();
    for op in events.filter(|op| op.kind == Kind::Ok) {
        let transaction = Transaction { id: op.index, accesses: serde_json::from_value(op.value)? };
        sessions.entry(op.process).or_default().push(transaction);
    }
    Ok(sessions)
}

pub(super) fn write_dbcop(sessions: &Sessions, path: &Path) -> Result<()> {
    let length = |length: usize| (length as u64).to_le_bytes();
    // The header has five numbers and three strings, which may be zero and empty.
    let mut bytes = vec![0; 8 * (5 + 3)];
    bytes.extend(length(sessions.len()));
    for session in sessions.values() {
        bytes.extend(length(session.len()));
        for Transaction { accesses, .. } in session {
            bytes.extend(length(accesses.len()));
            for &(verb, key, value) in accesses {
                bytes.push(u8::from(verb == 'w'));
                // Zero is the initial value.
                bytes.extend([key, value.map_or(0, |value| value + 1)].map(u64::to_le_bytes).as_flattened());
                bytes.push(true.into());
            }
            bytes.push(true.into());
        }
    }
    Ok(std::fs::write(path, bytes)?)
}

/// Creates a folder with one log for each session.
pub(super) fn write_cobra(sessions: &Sessions, folder: &Path) -> Result<()> {
    // The transaction and the id of the write, for each key and value.
    let mut writes = BTreeMap::new();
    for Transaction { id, accesses } in sessions.values().flatten() {
        for &(_, key, value) in accesses.iter().filter(|(verb, ..)| *verb == 'w') {
            writes.insert((key, value), (*id, writes.len() as u64));
        }
    }
    std::fs::create_dir(folder)?;
    for (process, session) in sessions {
        let mut bytes = Vec::new();
        let mut record = |letter: u8, numbers: &[u64]| {
            bytes.push(letter);
            bytes.extend(numbers.iter().flat_map(|number| number.to_be_bytes()));
        };
        for Transaction { id, accesses } in session {
            record(b'S', &[*id]);
            for &(verb, key, value) in accesses {
                let (source, write) = value.map_or((INITIAL, INITIAL), |_| writes[&(key, value)]);
                match verb {
                    'w' => record(b'W', &[write, key, value.unwrap_or_default()]),
                    _ => record(b'R', &[source, write, key, value.unwrap_or_default()]),
                }
            }
            record(b'C', &[*id]);
        }
        std::fs::write(folder.join(format!("T{process}.log")), bytes)?;
    }
    Ok(())
}

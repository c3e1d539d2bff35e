//! Reads the binary logs of the serializability checker Cobra, which has one log per session. A record is a
//! letter followed by big-endian 64-bit integers.
//!
//! `S id` begins a transaction, `C id` commits it and `A id` aborts it. `W write key value` and
//! `R transaction write key value` are its accesses. The number of a write is unique and identifies its
//! value. Two numbers stand for the value before the first write.

use std::collections::BTreeSet;

use rashomon_core::{HistoryError, Kind, Value};

use super::sessions::{Sessions, Transaction, access};

/// The special write or transaction ids with which a read says that it saw the initial value.
const INITIAL: [i64; 2] = [0xdead_beef, 0xbebe_ebee];

/// The log of one session.
#[derive(Clone, Copy, Debug)]
pub struct CobraLog<'a> {
    /// The name of its file, for messages.
    pub name: &'a str,
    /// What the file holds.
    pub bytes: &'a [u8],
}

/// Whether the start of a file is that of such a log.
pub fn is_cobra(bytes: &[u8]) -> bool {
    bytes.first() == Some(&b'S') && bytes.len() > 9 && matches!(bytes[9], b'R' | b'W' | b'C' | b'A')
}

/// Reads the logs of all sessions of a history.
///
/// Errors name the log, the byte at which a record begins, and the reason. If a read refers to a transaction
/// that is in none of the logs, a log is missing. That is an error, because the read would otherwise be
/// reported as returning a value that was never written.
pub(super) fn read(logs: &[CobraLog<'_>]) -> Result<Sessions, HistoryError> {
    let mut sessions = Sessions::new();
    let mut ids = BTreeSet::new();
    let mut sources = Vec::new();
    for log in logs {
        let mut records = RecordReader { log: *log, at: 0, start: 0 };
        sessions.push(records.session(&mut ids, &mut sources)?);
    }
    for (id, name, at) in sources {
        if !ids.contains(&id) {
            let reason = format!("it reads a write of transaction {id}, which is in none of these logs");
            return Err(wrong(&name, at, &reason));
        }
    }
    Ok(sessions)
}

fn wrong(name: &str, at: usize, reason: &str) -> HistoryError {
    HistoryError::at(1, format!("{name}: byte {at}: {reason}"))
}

/// Reads a log record by record.
struct RecordReader<'a> {
    log: CobraLog<'a>,
    at: usize,
    /// The start of the current record.
    start: usize,
}

impl RecordReader<'_> {
    fn wrong(&self, reason: &str) -> HistoryError {
        wrong(self.log.name, self.start, reason)
    }

    fn integer(&mut self) -> Result<i64, HistoryError> {
        let bytes = self.log.bytes.get(self.at..self.at + 8).and_then(|bytes| bytes.try_into().ok());
        self.at += 8;
        bytes.map(i64::from_be_bytes).ok_or_else(|| self.wrong("the log ends in the middle of this record"))
    }

    /// The transactions of the log. Adds their ids to `ids`, and the transactions that they read from to
    /// `sources`, with the name of the log and the position.
    fn session(
        &mut self,
        ids: &mut BTreeSet<i64>,
        sources: &mut Vec<(i64, String, usize)>,
    ) -> Result<Vec<Transaction>, HistoryError> {
        let mut session = Vec::new();
        let mut open: Option<(i64, Vec<Value>)> = None;
        while let Some(letter) = self.log.bytes.get(self.at).copied() {
            self.start = self.at;
            self.at += 1;
            match (letter, &mut open) {
                (b'S', None) => {
                    let id = self.integer()?;
                    if !ids.insert(id) {
                        return Err(self.wrong(&format!("transaction {id} begins a second time")));
                    }
                    open = Some((id, Vec::new()));
                }
                (b'C' | b'A', Some((id, micro_ops))) => {
                    let ended = self.integer()?;
                    if ended != *id {
                        return Err(self.wrong(&format!("transaction {ended} ends while {id} is open")));
                    }
                    let kind = if letter == b'C' { Kind::Ok } else { Kind::Fail };
                    session.push(Transaction { kind, micro_ops: std::mem::take(micro_ops) });
                    open = None;
                }
                (b'W', Some((_, micro_ops))) => {
                    let [write, key, _] = [self.integer()?, self.integer()?, self.integer()?];
                    micro_ops.push(access(true, key, write));
                }
                (b'R', Some((_, micro_ops))) => {
                    let [from, write, key, _] =
                        [self.integer()?, self.integer()?, self.integer()?, self.integer()?];
                    let initial = INITIAL.contains(&write);
                    if !initial && !INITIAL.contains(&from) {
                        sources.push((from, self.log.name.to_owned(), self.start));
                    }
                    micro_ops.push(access(false, key, (!initial).then_some(write)));
                }
                (b'S', Some((id, _))) => {
                    return Err(self.wrong(&format!("a transaction begins while {id} is open")));
                }
                (b'C' | b'A' | b'W' | b'R', None) => {
                    return Err(self.wrong("this record stands in no transaction"));
                }
                (other, _) => return Err(self.wrong(&format!("{other:#04x} begins no record"))),
            }
        }
        // The log does not say whether the last transaction was committed.
        session.extend(open.map(|(_, micro_ops)| Transaction { kind: Kind::Info, micro_ops }));
        Ok(session)
    }
}

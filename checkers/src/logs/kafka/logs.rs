//! The contents of each log, reconstructed from the results of sends and polls.

use std::ops::Range;

use rashomon_core::{Kind, Map};

use super::transactions::{Entry, Message, NONE, Transactions};
use crate::findings::{Finding, Findings};

/// A message at an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LogEntry {
    pub(super) key: u32,
    pub(super) offset: u64,
    pub(super) message: u32,
    /// The first transaction whose result shows the message at this offset.
    pub(super) shown_by: u32,
}

/// All logs of a history.
#[derive(Debug)]
pub(super) struct Logs {
    /// Each message once for each of its offsets, by key and offset.
    entries: Vec<LogEntry>,
    /// For each message its first and its last place in `entries`; [`NONE`] if it has no offset.
    places: Vec<[u32; 2]>,
    /// For each message the first successful transaction that polled it, or [`NONE`].
    readers: Vec<u32>,
    /// For each message whether any transaction polled it.
    pub(super) is_polled: Vec<bool>,
    /// For each transaction whether it is known to have committed.
    committed: Vec<bool>,
}

/// An anomaly of a key's log, with the transactions that show it.
pub(super) fn log_finding(
    transactions: &Transactions,
    key: u32,
    because: String,
    numbers: impl IntoIterator<Item = u32>,
) -> Finding {
    Finding {
        because,
        calls: numbers.into_iter().map(|number| transactions.list[number as usize].call).collect(),
        key: Some(transactions.key_name(key).to_owned()),
        details: Map::default(),
    }
}

impl Logs {
    pub(super) fn new(transactions: &Transactions) -> Logs {
        let count = transactions.messages.len();
        let mut logs = Logs {
            entries: Vec::with_capacity(count),
            places: vec![[NONE; 2]; count],
            readers: vec![NONE; count],
            is_polled: vec![false; count],
            committed: Vec::with_capacity(transactions.list.len()),
        };
        for (number, transaction) in transactions.list.iter().enumerate() {
            for Entry { message, .. } in transactions.polls(number) {
                let message = *message as usize;
                logs.is_polled[message] = true;
                if transaction.outcome == Kind::Ok && logs.readers[message] == NONE {
                    logs.readers[message] = number as u32;
                }
            }
        }
        for (number, transaction) in transactions.list.iter().enumerate() {
            let is_read = |sent: &Entry| logs.readers[sent.message as usize] != NONE;
            logs.committed.push(match transaction.outcome {
                Kind::Ok => true,
                Kind::Info | Kind::Invoke => transactions.sends(number).iter().any(is_read),
                Kind::Fail => false,
            });
        }
        logs.add_entries(transactions);
        logs
    }

    fn add_entries(&mut self, transactions: &Transactions) {
        // A message usually has one offset, so add another entry only if the offset differs.
        let mut offsets: Vec<Option<u64>> = vec![None; self.places.len()];
        for number in 0..transactions.list.len() {
            let sends = if self.committed[number] { transactions.sends(number) } else { &[] };
            for entry in sends.iter().chain(transactions.polls(number)) {
                let Entry { key, message, offset } = *entry;
                if !entry.has_offset() {
                    continue;
                }
                let first = &mut offsets[message as usize];
                if *first != Some(offset) {
                    self.entries.push(LogEntry { key, offset, message, shown_by: number as u32 });
                    first.get_or_insert(offset);
                }
            }
        }
        self.entries.sort_unstable();
        self.entries.dedup_by_key(|entry| (entry.key, entry.offset, entry.message));
        for (place, entry) in (0..).zip(&self.entries) {
            let [first, last] = &mut self.places[entry.message as usize];
            *first = place.min(*first);
            *last = place;
        }
    }

    /// The number of logs.
    pub(super) fn len(&self) -> usize {
        self.entries.chunk_by(|one, two| one.key == two.key).count()
    }

    pub(super) fn entries(&self) -> &[LogEntry] {
        &self.entries
    }

    /// The indices of the log entries between `from` and `to`, or before `to` if `from` is `None`. `to` must
    /// have the greater offset.
    pub(super) fn between(&self, from: Option<Entry>, to: Entry) -> Range<usize> {
        let places = |entry: Entry| self.places[entry.message as usize];
        // Fast path: the two messages are adjacent and have one offset each.
        if let Some([first, last]) = from.map(places)
            && first == last
            && places(to) == [last + 1; 2]
        {
            return 0..0;
        }
        self.before(to, from.map_or(0, |from| from.offset + 1))
    }

    /// The indices of the log entries from the offset `from` up to, but excluding, `to`.
    pub(super) fn before(&self, to: Entry, from: u64) -> Range<usize> {
        let place =
            |offset| self.entries.partition_point(|entry| (entry.key, entry.offset) < (to.key, offset));
        place(from)..place(to.offset)
    }

    /// Checks each message by itself: its offsets, its sender, and those that polled it.
    pub(super) fn check_messages(&self, transactions: &Transactions, findings: &mut Findings) {
        self.check_offsets(transactions, findings);
        for (number, reader) in (0..).zip(&transactions.list) {
            for Entry { key, message, .. } in transactions.polls(number as usize) {
                let sender = transactions.messages[*message as usize].sender;
                let (name, reason, other) = match transactions.sender(*message) {
                    None => ("garbage-read", "but it was never sent".to_owned(), None),
                    Some(_) if sender == number => {
                        let reason = "which its own transaction sent and had not committed yet";
                        ("precommitted-read", reason.to_owned(), None)
                    }
                    Some(sent) if sent.outcome == Kind::Fail && reader.outcome == Kind::Ok => {
                        let reason = format!("but the transaction that sent it (op {}) failed", sent.call);
                        ("G1a", reason, Some(sender))
                    }
                    Some(_) => continue,
                };
                findings.add(name, || {
                    let (message, log) = (transactions.message(*message), transactions.key_name(*key));
                    let because =
                        format!("a poll (op {}) returned {message} from {log}, {reason}", reader.call);
                    log_finding(transactions, *key, because, other.into_iter().chain([number]))
                });
            }
        }
    }

    /// Finds offsets with several messages, and messages with several offsets.
    fn check_offsets(&self, transactions: &Transactions, findings: &mut Findings) {
        let op = |number: u32| transactions.list[number as usize].call;
        for same in self.entries.chunk_by(|one, two| (one.key, one.offset) == (two.key, two.offset)) {
            let [one, two, ..] = same else { continue };
            findings.add("inconsistent-offsets", || {
                let [first, second] = [one, two].map(|entry| transactions.message(entry.message));
                let because = format!(
                    "{first} and {second} both have the offset {} of {} (ops {} and {})",
                    one.offset,
                    transactions.key_name(one.key),
                    op(one.shown_by),
                    op(two.shown_by)
                );
                log_finding(transactions, one.key, because, [one.shown_by, two.shown_by])
            });
        }
        for (message, [first, last]) in (0..).zip(&self.places).filter(|(_, [first, last])| first != last) {
            findings.add("duplicate", || {
                let all = self.entries[*first as usize..=*last as usize].iter();
                let all: Vec<&LogEntry> = all.filter(|entry| entry.message == message).collect();
                let offsets: Vec<String> = all.iter().map(|entry| entry.offset.to_string()).collect();
                let key = all[0].key;
                let because = format!(
                    "{} was sent to {} once, but has the offsets {}",
                    transactions.message(message),
                    transactions.key_name(key),
                    offsets.join(" and ")
                );
                log_finding(transactions, key, because, all.iter().take(2).map(|entry| entry.shown_by))
            });
        }
    }

    /// Finds messages that were never polled, although a later one was. Returns how many of them are only
    /// possibly lost, because a poll of unknown result may have returned them. `skipped` says for each
    /// message whether a consumer skipped it.
    pub(super) fn find_lost(
        &self,
        transactions: &Transactions,
        skipped: &[bool],
        findings: &mut Findings,
    ) -> usize {
        let has_unknown_polls = transactions.list.iter().any(|transaction| transaction.has_unknown_poll);
        let mut possibly_lost = 0;
        let mut start = 0;
        for log in self.entries.chunk_by(|one, two| one.key == two.key) {
            // A message with several offsets counts at the first.
            let firsts =
                (start..).zip(log).filter(|(place, entry)| self.places[entry.message as usize][0] == *place);
            let firsts: Vec<&LogEntry> = firsts.map(|(_, entry)| entry).collect();
            start += log.len() as u32;
            let last = firsts.iter().rfind(|entry| self.readers[entry.message as usize] != NONE);
            let Some((end, reader)) = last.map(|last| (last.offset, self.readers[last.message as usize]))
            else {
                continue;
            };
            for LogEntry { key, message, .. } in firsts.into_iter().copied() {
                let index = message as usize;
                let offset = self.entries[self.places[index][1] as usize].offset;
                let Message { sender, .. } = transactions.messages[index];
                let is_committed = self.committed.get(sender as usize) == Some(&true);
                if self.is_polled[index] || offset >= end || !is_committed {
                    continue;
                }
                if has_unknown_polls && !skipped[index] {
                    possibly_lost += 1;
                    continue;
                }
                findings.add("lost-write", || {
                    let op = |number: u32| transactions.list[number as usize].call;
                    let because = format!(
                        "{} was sent to {} (op {}) and has the offset {offset}, but was never polled, although a poll (op {}) \
                         reached the offset {end}",
                        transactions.message(message),
                        transactions.key_name(key),
                        op(sender),
                        op(reader)
                    );
                    log_finding(transactions, key, because, [sender, reader])
                });
            }
        }
        possibly_lost
    }

    /// The number of acknowledged messages that were never polled, including those that are lost.
    pub(super) fn unseen(&self, transactions: &Transactions) -> usize {
        let unpolled = (0..).zip(&self.is_polled).filter(|(_, is_polled)| !**is_polled);
        let senders = unpolled.filter_map(|(message, _)| transactions.sender(message));
        senders.filter(|sender| sender.outcome == Kind::Ok).count()
    }
}

//! Whether the offsets of each process increase, and whether its polls skip messages.

use std::collections::BTreeMap;
use std::ops::Range;

use rashomon_core::{Kind, Process};
use rustc_hash::FxHashMap;

use super::logs::{Logs, log_finding};
use super::transactions::{Assignment, Entry, Transactions};
use crate::Budget;
use crate::findings::Findings;
use crate::undecided::Undecided;

/// The last message that a process polled or sent, with the number of the transaction.
type Position = (Entry, u32);

/// A process as a consumer and as a producer.
#[derive(Debug, Default)]
struct Client {
    /// Where the process's next poll of each log must continue, if known: after a message, or at the
    /// beginning (`None`).
    positions: BTreeMap<u32, Option<Position>>,
    /// The last message that it sent to each log.
    sent: BTreeMap<u32, Position>,
    /// Whether its consumer group assigns keys to it.
    is_in_group: bool,
}

/// Finds offsets that do not increase, and messages that were skipped. Returns for each message whether a
/// consumer skipped it.
pub(super) fn check(
    transactions: &Transactions,
    logs: &Logs,
    findings: &mut Findings,
    budget: &Budget<'_>,
) -> Result<Vec<bool>, Undecided> {
    // A difference array of how often each entry was skipped.
    let skips = vec![0; logs.entries().len() + 1];
    let mut checker = OffsetChecker { transactions, logs, findings, skips, sorted: Vec::new() };
    let mut clients: FxHashMap<Process, Client> = FxHashMap::default();
    let mut assignments = transactions.assignments.iter().peekable();
    for (number, transaction) in transactions.list.iter().enumerate() {
        budget.check(number as u64, 0)?;
        while let Some(assignment) = assignments.next_if(|assignment| assignment.place <= number) {
            clients.entry(assignment.process).or_default().assign(assignment);
        }
        let client = clients.entry(transaction.process).or_default();
        checker.check_polls(number as u32, client);
        checker.check_sends(number as u32, client);
    }
    let mut skipped = vec![false; transactions.messages.len()];
    let mut times = 0;
    for (entry, difference) in logs.entries().iter().zip(&checker.skips) {
        times += difference;
        skipped[entry.message as usize] |= times > 0;
    }
    Ok(skipped)
}

/// Reports an `assign` that returned a committed offset which no `commit` had sent. Offset 0 is always
/// accepted, because it also stands for a key without a commit.
pub(super) fn check_commits(transactions: &Transactions, findings: &mut Findings) {
    for &(key, offset, call, end) in &transactions.listed {
        if offset > 0 && transactions.commits.get(&(key, offset)).is_none_or(|commit| *commit > end) {
            findings.report("invented-offset", &[call.into()], || {
                let log = transactions.key_name(key);
                format!(
                    "op {call} returned {offset} as the committed offset of {log}, but no commit had named it"
                )
            });
        }
    }
}

impl Client {
    fn assign(&mut self, assignment: &Assignment) {
        let Assignment { keys, from_beginning, is_in_group, .. } = assignment;
        self.is_in_group = *is_in_group;
        self.positions.retain(|key, _| keys.contains(key));
        self.sent.retain(|key, _| keys.contains(key));
        if *from_beginning {
            self.positions = keys.iter().map(|key| (*key, None)).collect();
        }
    }
}

struct OffsetChecker<'a> {
    transactions: &'a Transactions,
    logs: &'a Logs,
    findings: &'a mut Findings,
    skips: Vec<i64>,
    /// A reused buffer for the messages of one transaction, sorted by key.
    sorted: Vec<Entry>,
}

impl OffsetChecker<'_> {
    /// Adds an anomaly that these transactions show. `describe` gets the name of the log and the indices of
    /// their calls.
    fn add<const N: usize>(
        &mut self,
        name: &'static str,
        key: u32,
        numbers: [u32; N],
        describe: impl FnOnce(&str, [u32; N]) -> String,
    ) {
        let transactions = self.transactions;
        self.findings.add(name, || {
            let calls = numbers.map(|number| transactions.list[number as usize].call);
            let because = describe(transactions.key_name(key), calls);
            log_finding(transactions, key, because, numbers)
        });
    }

    /// Sorts messages by key, and leaves out those without an offset.
    fn sort(&mut self, entries: &[Entry]) -> Vec<Entry> {
        let mut sorted = std::mem::take(&mut self.sorted);
        sorted.clear();
        sorted.extend(entries.iter().filter(|entry| entry.has_offset()));
        sorted.sort_by_key(|entry| entry.key);
        sorted
    }

    /// Checks the offsets that a transaction polled, also against those of earlier transactions of its
    /// process.
    fn check_polls(&mut self, number: u32, client: &mut Client) {
        let transactions = self.transactions;
        let sorted = self.sort(transactions.polls(number as usize));
        for log in sorted.chunk_by(|one, two| one.key == two.key) {
            let (key, first, last) = (log[0].key, log[0], log[log.len() - 1]);
            let was_rebalanced = transactions.was_rebalanced(number as usize, key);
            for pair in log.windows(2).filter(|_| !was_rebalanced) {
                let [before, next] = [pair[0].offset, pair[1].offset];
                if next <= before {
                    self.add("int-nonmonotonic-poll", key, [number], |log, [op]| {
                        format!("the poll of op {op} returned the offset {next} of {log} after {before}")
                    });
                } else {
                    self.check_skip("int-poll-skip", [number; 2], Some(pair[0]), pair[1]);
                }
            }
            // A consumer continues after its last successful transaction.
            if transactions.list[number as usize].outcome != Kind::Ok {
                continue;
            }
            let position = client.positions.insert(key, Some((last, number)));
            match position.filter(|_| !client.is_in_group && !was_rebalanced) {
                None => self.check_start(number, first),
                Some(None) => self.check_skip("poll-skip", [number; 2], None, first),
                Some(Some((end, before))) if first.offset <= end.offset => {
                    self.add("nonmonotonic-poll", key, [before, number], |log, [op, next]| {
                        format!(
                            "op {op} polled {log} up to the offset {}, but op {next}, the next poll of that process, \
                             starts at {}",
                            end.offset, first.offset
                        )
                    });
                }
                Some(Some((end, before))) => {
                    self.check_skip("poll-skip", [before, number], Some(end), first);
                }
            }
        }
        self.sorted = sorted;
    }

    /// Checks a consumer's first message from a log against its requested start offset, if the history
    /// records one.
    fn check_start(&mut self, number: u32, first: Entry) {
        let Some(asked) = self.transactions.asked(number, first.key) else { return };
        if first.offset < asked {
            return self.add("nonmonotonic-poll", first.key, [number], |log, [op]| {
                format!(
                    "op {op} polled {log} from the offset {asked} on, but got the offset {}",
                    first.offset
                )
            });
        }
        self.report_skip(
            "poll-skip",
            [number; 2],
            self.logs.before(first, asked),
            &|| format!("the offset {asked}"),
            first,
        );
    }

    /// Checks the offsets of the messages that a transaction sent, also against those of earlier transactions
    /// of its process.
    fn check_sends(&mut self, number: u32, client: &mut Client) {
        let transactions = self.transactions;
        let sorted = self.sort(transactions.sends(number as usize));
        for log in sorted.chunk_by(|one, two| one.key == two.key) {
            let (key, first, last) = (log[0].key, log[0], log[log.len() - 1]);
            if let Some(pair) = log.windows(2).find(|pair| pair[1].offset <= pair[0].offset) {
                let [before, next] = [pair[0].offset, pair[1].offset];
                self.add("int-nonmonotonic-send", key, [number], |log, [op]| {
                    format!("op {op} sent two messages to {log} and got the offset {next} after {before}")
                });
            }
            if transactions.list[number as usize].outcome == Kind::Fail {
                continue;
            }
            if let Some((end, before)) = client.sent.insert(key, (last, number))
                && first.offset <= end.offset
            {
                self.add("nonmonotonic-send", key, [before, number], |log, [op, next]| {
                    format!(
                        "op {op} sent a message to {log} and got the offset {}, but op {next}, a later one of that \
                         process, got {}",
                        end.offset, first.offset
                    )
                });
            }
        }
        self.sorted = sorted;
    }

    /// Reports messages that were skipped between two consecutively polled messages. `polls` are the polling
    /// transactions.
    fn check_skip(&mut self, name: &'static str, polls: [u32; 2], from: Option<Entry>, to: Entry) {
        let start = || from.map_or("the beginning".to_owned(), |from| format!("the offset {}", from.offset));
        self.report_skip(name, polls, self.logs.between(from, to), &start, to);
    }

    /// Reports that a consumer skipped the log entries in the range `skipped`, unless that range is empty.
    fn report_skip(
        &mut self,
        name: &'static str,
        polls: [u32; 2],
        skipped: Range<usize>,
        start: &dyn Fn() -> String,
        to: Entry,
    ) {
        let (transactions, logs) = (self.transactions, self.logs);
        let Some(first) = logs.entries()[skipped.clone()].first() else { return };
        self.skips[skipped.start] += 1;
        self.skips[skipped.end] -= 1;
        self.add(name, to.key, [polls[0], polls[1], first.shown_by], |log, [_, poll, other]| {
            let from = start();
            format!(
                "the poll of op {poll} went from {from} of {log} to {} and skipped {}, which has the offset {} (op {other})",
                to.offset,
                transactions.message(first.message),
                first.offset
            )
        });
    }
}

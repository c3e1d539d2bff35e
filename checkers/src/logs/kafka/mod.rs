//! Whether logs keep the messages that were sent to them, in order, and consumers see them without gaps.

mod cycles;
mod logs;
mod offsets;
mod progress;
mod transactions;

use rashomon_core::history::Pair;
use rashomon_core::{Cause, History, Kind, Verdict};

use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use logs::Logs;
use progress::Progress;
use transactions::{Entry, Transactions};

/// Checks logs like those of Kafka, in the terms of Jepsen's and Maelstrom's `kafka`.
///
/// Operations:
///
/// - `send`, `poll` and `txn`, with a list of micro-ops: `["send", key, message]`, which returns
///   `["send", key, [offset, message]]`, and `["poll"]`, which returns
///   `["poll", {key: [[offset, message], ...]}]`. A result may also have `["rebalance", keys]`, with keys
///   that were assigned to another consumer in the meantime.
/// - `assign` and `subscribe`, with the keys that a consumer polls from then on. An `assign` that goes back
///   to the beginning has the value `{"keys": [...], "seek-to-beginning": true}`.
/// - `commit`, which stores offsets for later consumers, with `{key: offset}`. An `assign` may return
///   them as `{"offsets": {key: offset}}`;
/// - `crash`, after which the process gets another number.
///
/// Jepsen has the rebalanced keys and `seek-to-beginning` next to the value. Each message is sent to a key
/// only once.
///
/// - *inconsistent-offsets*: two messages have the same offset; *duplicate*: one message has two offsets;
/// - *garbage-read*, *G1a*: a poll returns a message that was never sent, or whose transaction failed;
///   *precommitted-read*: a poll returns a message that its own transaction sent;
/// - *lost-write*: a message was sent and never polled, although a later one was;
/// - *stuck-replica*, *lost-write*, *unseen*: a final consumer of our workload does not reach a message that
///   another one reaches, that was polled earlier, or that was never polled;
/// - *lost-commit*: a final consumer does not get the last commit;
/// - *poll-skip*, *nonmonotonic-poll*: between two polls of a process, a message is skipped, or the offset
///   does not increase. This also applies to the first poll after a seek to the beginning, and to a poll that
///   is invoked with its offsets, as `["poll", null, {key: offset}]`. *int-poll-skip*,
///   *int-nonmonotonic-poll*: the same within one operation;
/// - *nonmonotonic-send*, *int-nonmonotonic-send*: the offsets of a process's messages to a key do not
///   increase;
/// - *invented-offset*: an `assign` returns an offset that no `commit` has named. A stale offset is allowed;
/// - *G1c*, *G1c-process*, *G1c-realtime*: transactions polled each other's messages in a cycle, which may
///   also need the order of a process, or real time.
///
/// Each of them is *invalid*. Kafka does not isolate writes from each other. So cycles of writes (G0) and
/// gaps between the messages of one transaction are allowed. A consumer that used `subscribe` need not
/// continue where it stopped, as its keys may go to other consumers.
///
/// The messages of a transaction that ended `info` count as sent if one of them was polled. A poll that ended
/// `info` without a result may have returned any message. Then a loss is certain only if a consumer skipped
/// the message, and *unknown* otherwise. Also *unknown*: other acknowledged messages that were never polled,
/// which Jepsen reports as `unseen`, a message that was sent twice, and a history without any polled message.
#[derive(Clone, Copy, Debug, Default)]
pub struct Kafka;

const NAME: &str = "kafka";

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 19] = [
    "garbage-read",
    "inconsistent-offsets",
    "lost-write",
    "duplicate",
    "G1a",
    "precommitted-read",
    "poll-skip",
    "int-poll-skip",
    "nonmonotonic-poll",
    "int-nonmonotonic-poll",
    "nonmonotonic-send",
    "int-nonmonotonic-send",
    "G1c",
    "G1c-process",
    "G1c-realtime",
    "invented-offset",
    "stuck-replica",
    "lost-commit",
    "unseen",
];

/// The data recorded from a history for checking.
#[derive(Debug, Default)]
struct KafkaRecorder {
    transactions: Transactions,
    progress: Progress,
}

impl Recorder for KafkaRecorder {
    fn name(&self) -> &'static str {
        NAME
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.progress.record(pair);
        self.transactions.add(pair).map_err(|reason| format!("op {}: {reason}", pair.invoke.index))
    }

    fn bytes(&self) -> usize {
        self.transactions.bytes()
    }

    fn check(self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let KafkaRecorder { transactions, progress } = *self;
        let logs = Logs::new(&transactions);
        budget.check(0, transactions.bytes())?;
        let mut findings = Findings::within(budget);
        logs.check_messages(&transactions, &mut findings);
        let skipped = offsets::check(&transactions, &logs, &mut findings, budget)?;
        offsets::check_commits(&transactions, &mut findings);
        progress.check_commits(&mut findings);
        progress.check_polls(&transactions, &logs.is_polled, &mut findings);
        let possibly_lost = logs.find_lost(&transactions, &skipped, &mut findings);
        cycles::find_cycles(&transactions, &mut findings, budget)?;

        let unseen = logs.unseen(&transactions);
        let count = |messages: fn(&Transactions, usize) -> &[Entry]| -> usize {
            let ok = (0..).zip(&transactions.list).filter(|(_, transaction)| transaction.outcome == Kind::Ok);
            ok.map(|(number, _)| messages(&transactions, number).len()).sum()
        };
        let (sent, polled) = (count(Transactions::sends), count(Transactions::polls));
        let mut unknown = Vec::new();
        if polled == 0 {
            unknown.push("too little tested: no message was polled".to_owned());
        }
        if possibly_lost > 0 {
            unknown.push(format!(
                "{possibly_lost} messages may be lost: they were never polled, unless by polls of unknown result"
            ));
        }
        if unseen > 0 {
            unknown.push(format!("{unseen} acknowledged messages were never polled"));
        }
        let facts = format!("{sent} messages acknowledged, {polled} polled, {} logs", logs.len());
        let verdict = match findings.read_operations(archive)?.verdict(NAME, &ORDER, &facts) {
            Some(invalid) => invalid,
            None if unknown.is_empty() => Verdict::valid(NAME, facts),
            None => {
                let summary = format!("{}; {facts}", unknown.join("; "));
                let cause = (polled == 0 && unknown.len() == 1).then_some(Cause::Vacuous);
                Verdict { unknown, cause, ..Verdict::unknown(NAME, summary) }
            }
        };
        Ok(verdict
            .with_stat("sent", sent)
            .with_stat("polled", polled)
            .with_stat("logs", logs.len())
            .with_stat("unseen", unseen)
            .with_stat("perhaps_lost", possibly_lost))
    }
}

impl Checker for Kafka {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<KafkaRecorder>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<KafkaRecorder>::default())))
    }
}

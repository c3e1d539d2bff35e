//! Checks that a consumer group processes every message once, and that a new producer process fences earlier
//! ones.

mod coordinator;
mod facts;
mod polls;

use std::collections::BTreeMap;

use rashomon_core::{History, Kind, Process, Verdict};

use crate::archive::Archive;
use crate::findings::{Cited, Finding, Findings};
use crate::recorder::{self, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use coordinator::{check_epochs, check_generations};
use facts::{Facts, Sender};
use polls::Poll;

const NAME: &str = "consumer-group";

/// Checks the promises of Kafka's exactly-once semantics.
///
/// Operations:
///
/// - `init` with the name of a producer, which returns `[name, epoch]`. The epoch is that of the process from
///   then on, unless a `send` has `[name, epoch]` as its fourth part;
/// - `send` and `poll` as for [`Kafka`](crate::logs::kafka::Kafka), with one micro-op each;
/// - `commit` with `{"generation": g, "offsets": {log: [first, last]}}`: the messages that a member has
///   processed since its last commit. The processing takes effect if the commit succeeds;
/// - `subscribe`, which returns `{"generation": g, "offsets": {log: next}}`: the logs of the member.
///
/// Anomalies:
///
/// - *never-processed*: the group has committed a later offset, and no commit includes the message;
/// - *processed-twice*: two successful commits include the same offset;
/// - *fenced-message*: a message from an old process of a producer follows a message from a newer process of
///   that producer;
/// - *inconsistent-offsets*, *garbage-read*, *poll-skip*, *nonmonotonic-poll*, *nonmonotonic-send*: as for
///   `Kafka`. A message may have several offsets, since a producer need not be idempotent;
/// - *lost-write*: no poll ever returns a message, up to the final polls of a run without faults;
/// - *stale-generation*: a commit or a subscription succeeds in a generation that had ended before it began;
///   *shared-log*: two members of a generation have the same log;
/// - *wrong-offset*: a member does not resume right after the last commit; *wrong-epoch*: a new process gets
///   an old epoch.
///
/// A commit with an unknown outcome may have succeeded. So its messages are not reported as never processed,
/// but neither does it count towards processing them twice. The verdict is *unknown* if no message was
/// processed, or if the final polls miss an acknowledged message.
#[derive(Clone, Copy, Debug, Default)]
pub struct ConsumerGroup;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 13] = [
    "lost-write",
    "never-processed",
    "processed-twice",
    "fenced-message",
    "garbage-read",
    "inconsistent-offsets",
    "poll-skip",
    "nonmonotonic-poll",
    "nonmonotonic-send",
    "stale-generation",
    "shared-log",
    "wrong-offset",
    "wrong-epoch",
];

/// What a history shows of one log.
#[derive(Debug, Default)]
struct Log {
    /// The message at each offset, with the operation that shows it.
    messages: BTreeMap<u64, (u64, Cited)>,
    commits: Vec<Commit>,
    /// The sends that have not failed, by message.
    sends: BTreeMap<u64, Cited>,
    acknowledged: Vec<Acknowledged>,
    polls: Vec<Poll>,
}

/// A commit that succeeded, or may have.
#[derive(Clone, Copy, Debug)]
struct Commit {
    first: u64,
    last: u64,
    op: Cited,
}

impl Commit {
    fn is_certain(&self) -> bool {
        self.op.outcome == Kind::Ok
    }
}

/// A successful send.
#[derive(Clone, Copy, Debug)]
struct Acknowledged {
    /// The offset and the message.
    entry: (u64, u64),
    process: Process,
    op: Cited,
}

impl Log {
    /// Finds offsets in two successful commits. Returns the successful commit that reaches furthest.
    fn find_repeated(&self, name: &str, findings: &mut Findings) -> Option<Commit> {
        let mut furthest: Option<Commit> = None;
        for commit in self.commits.iter().filter(|commit| commit.is_certain()) {
            if let Some(before) = furthest.filter(|before| commit.first <= before.last) {
                add(findings, "processed-twice", name, [before.op, commit.op], |[one, two]| {
                    format!(
                        "the offset {} of {name} was processed in two commits (ops {one} and {two})",
                        commit.first
                    )
                });
            }
            furthest = furthest.filter(|before| before.last >= commit.last).or(Some(*commit));
        }
        furthest
    }

    /// Reports uncommitted messages below the furthest commit. Returns the number of committed messages.
    fn find_unprocessed(&self, name: &str, furthest: Commit, findings: &mut Findings) -> usize {
        let (mut commits, mut covered, mut processed) = (self.commits.iter().peekable(), None, 0);
        for (offset, (message, shown_by)) in self.messages.range(..=furthest.last) {
            while let Some(commit) = commits.next_if(|commit| commit.first <= *offset) {
                covered = covered.max(Some(commit.last));
            }
            if covered >= Some(*offset) {
                processed += 1;
                continue;
            }
            add(findings, "never-processed", name, [*shown_by, furthest.op], |[shown, committed]| {
                format!(
                    "{message} has the offset {offset} of {name} (op {shown}) and is in no commit, although the group has \
                     committed the offset {} (op {committed})",
                    furthest.last
                )
            });
        }
        processed
    }

    /// Checks that the sends of each process get rising offsets.
    fn check_sends(&self, name: &str, findings: &mut Findings) {
        let mut latest = BTreeMap::new();
        for &Acknowledged { entry: (offset, _), process, op } in &self.acknowledged {
            if let Some((before, by)) = latest.insert(process, (offset, op))
                && offset < before
            {
                add(findings, "nonmonotonic-send", name, [by, op], |[one, two]| {
                    format!(
                        "op {one} got the offset {before} of {name}, but op {two}, a later send of that process, got {offset}"
                    )
                });
            }
        }
    }

    /// Reports messages that follow a message from a newer epoch of the same producer.
    fn find_fenced(&self, name: &str, facts: &Facts, findings: &mut Findings) {
        let mut latest: BTreeMap<&str, (u64, u64, Cited)> = BTreeMap::new();
        for (offset, (message, _)) in &self.messages {
            let Some(Sender { producer, epoch, op }) = facts.senders.get(message) else { continue };
            let producer = facts.producers.name(*producer);
            let (last, before, by) = *latest.entry(producer).or_insert((*epoch, *offset, *op));
            if *epoch >= last {
                latest.insert(producer, (*epoch, *offset, *op));
                continue;
            }
            add(findings, "fenced-message", name, [by, *op], |[one, two]| {
                format!(
                    "{message} (op {two}) is a message of {producer} in epoch {epoch} and has the offset {offset} of {name}, \
                     behind one of epoch {last} at {before} (op {one})"
                )
            });
        }
    }
}

/// Adds an anomaly of a log. `describe` gets the indices of the two operations.
fn add(
    findings: &mut Findings,
    name: &'static str,
    log: &str,
    ops: [Cited; 2],
    describe: impl FnOnce([u64; 2]) -> String,
) {
    findings.add(name, || Finding {
        key: Some(log.to_owned()),
        ..Finding::new(ops, describe(ops.map(Cited::index)))
    });
}

impl Checker for ConsumerGroup {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<Facts>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Facts>::default())))
    }
}

fn check(facts: &Facts, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
    let mut findings = Findings::within(budget);
    let mut processed = 0;
    for (name, log) in &facts.logs {
        if let Some(furthest) = log.find_repeated(name, &mut findings) {
            processed += log.find_unprocessed(name, furthest, &mut findings);
        }
        log.find_fenced(name, facts, &mut findings);
        log.check_sends(name, &mut findings);
        log.check_polls(name, &mut findings);
        log.check_starts(name, &facts.subscriptions, &mut findings);
    }
    facts.check_progress(&mut findings);
    check_generations(&facts.subscriptions, &facts.commits, &mut findings);
    for (name, epochs) in &facts.epochs {
        check_epochs(name, epochs, &mut findings);
    }
    let unseen: usize = facts.logs.values().filter(|_| facts.final_poll.is_some()).map(Log::unseen).sum();
    let messages: usize = facts.logs.values().map(|log| log.messages.len()).sum();
    let summary = format!("{processed} of {messages} messages processed, {} logs", facts.logs.len());
    let verdict = match findings.read_operations(archive)?.verdict(NAME, &ORDER, &summary) {
        Some(invalid) => invalid,
        None if processed == 0 => return Err(Undecided::vacuous("no message was processed")),
        None if unseen > 0 => {
            return Err(format!("{unseen} acknowledged messages were never polled").into());
        }
        None if let Some(log) = facts.unassigned_log() => {
            return Err(format!("no `subscribe` has ever returned the log {log}").into());
        }
        None => Verdict::valid(NAME, summary),
    };
    Ok(verdict.with_stat("messages", messages).with_stat("processed", processed))
}

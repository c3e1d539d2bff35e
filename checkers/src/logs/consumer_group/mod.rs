//! Checks that a consumer group processes every message once, and that a new producer process fences earlier
//! ones.

mod coordinator;
mod polls;

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Map, Process, Value, Verdict};
use serde::Deserialize;
use serde_json::json;

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, anomaly, completed, wrong};
use crate::nemesis::first_fault;
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use coordinator::{Subscription, check_epochs, check_generations};
use polls::Poll;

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
struct Log<'h> {
    /// The message at each offset, with the operation that shows it.
    messages: BTreeMap<u64, (u64, Pair<'h>)>,
    commits: Vec<Commit<'h>>,
    /// The sends that have not failed, by message.
    sends: BTreeMap<u64, Pair<'h>>,
    /// The offset and the message of each successful send.
    acknowledged: Vec<((u64, u64), Pair<'h>)>,
    polls: Vec<Poll<'h>>,
}

/// A commit that succeeded, or may have.
#[derive(Clone, Copy, Debug)]
struct Commit<'h> {
    first: u64,
    last: u64,
    pair: Pair<'h>,
}

impl Commit<'_> {
    fn is_certain(&self) -> bool {
        self.pair.outcome() == Kind::Ok
    }
}

/// The sender of a message: its name as a producer, its epoch, and the operation.
type Sender<'h> = (&'h str, u64, Pair<'h>);

#[derive(Debug, Default)]
struct Facts<'h> {
    logs: BTreeMap<&'h str, Log<'h>>,
    /// The sender of each message.
    senders: BTreeMap<u64, Sender<'h>>,
    /// The epochs that each producer got.
    epochs: BTreeMap<&'h str, Vec<(u64, Pair<'h>)>>,
    subscriptions: Vec<Subscription<'h>>,
    /// The generation of each successful commit.
    commits: Vec<(u64, Pair<'h>)>,
    /// The last final poll that has reached the end of its logs. It reads outside any generation.
    final_poll: Option<Pair<'h>>,
}

impl<'h> Facts<'h> {
    fn new(history: &'h History, budget: &Budget<'_>) -> Result<Facts<'h>, Undecided> {
        let mut facts = Facts::default();
        let mut epochs: BTreeMap<Process, (&str, u64)> = BTreeMap::new();
        let mut entries = 0;
        for (step, pair) in (0..).zip(history.pairs()) {
            let malformed = || wrong(&pair, "this is no operation of a consumer group");
            let value = pair.completion.map_or(&pair.invoke.value, |op| &op.value);
            let outcome = pair.outcome();
            match pair.invoke.f.as_str() {
                "init" if outcome == Kind::Ok => {
                    let epoch = <(&str, u64)>::deserialize(value).ok();
                    let epoch = epoch.filter(|(name, _)| pair.invoke.value == *name).ok_or_else(malformed)?;
                    facts.epochs.entry(epoch.0).or_default().push((epoch.1, pair));
                    epochs.insert(pair.invoke.process, epoch);
                }
                "send" if outcome != Kind::Fail => {
                    let [_, log, sent] = parts(&pair.invoke.value).ok_or_else(malformed)?;
                    let (log, message) = log.as_str().zip(sent.as_u64()).ok_or_else(malformed)?;
                    let offset = value[0][2][0].as_u64().filter(|_| outcome == Kind::Ok);
                    if outcome == Kind::Ok
                        && (offset.is_none() || *value != json!([["send", log, [offset, message]]]))
                    {
                        return Err(malformed().into());
                    }
                    let log = facts.logs.entry(log).or_default();
                    log.sends.insert(message, pair);
                    if let Some((name, epoch)) = epochs.get(&pair.invoke.process) {
                        let epoch = pair.invoke.value[0][3][1].as_u64().unwrap_or(*epoch);
                        facts.senders.insert(message, (name, epoch, pair));
                    }
                    if let Some(offset) = offset {
                        log.messages.entry(offset).or_insert((message, pair));
                        log.acknowledged.push(((offset, message), pair));
                    }
                    entries += 1;
                }
                "poll" if outcome == Kind::Ok => {
                    entries += facts.add_poll(pair, value).ok_or_else(malformed)?;
                }
                "subscribe" if outcome == Kind::Ok => {
                    let offsets = BTreeMap::deserialize(&value["offsets"]).map_err(|_| malformed())?;
                    let generation = value["generation"].as_u64().ok_or_else(malformed)?;
                    for log in offsets.keys() {
                        facts.logs.entry(*log).or_default();
                    }
                    entries += 1 + offsets.len();
                    facts.subscriptions.push(Subscription { generation, offsets, pair });
                }
                "commit" if outcome == Kind::Ok && *value != pair.invoke.value => {
                    return Err(malformed().into());
                }
                "commit" if outcome != Kind::Fail => {
                    let value = &pair.invoke.value;
                    let generation = value["generation"].as_u64().filter(|_| outcome == Kind::Ok);
                    facts.commits.extend(generation.map(|generation| (generation, pair)));
                    for (log, range) in value["offsets"].as_object().ok_or_else(malformed)? {
                        let (first, last) = range[0].as_u64().zip(range[1].as_u64()).ok_or_else(malformed)?;
                        facts.logs.entry(log).or_default().commits.push(Commit { first, last, pair });
                        entries += 1;
                    }
                }
                "init" | "subscribe" | "send" | "poll" | "commit" => {}
                other => return Err(wrong(&pair, format!("a group has no operation `{other}`")).into()),
            }
            budget.check(step, entries * size_of::<Sender<'_>>() * 2)?;
        }
        facts.logs.values_mut().for_each(|log| log.commits.order_by(|commit| (commit.first, commit.last)));
        Ok(facts)
    }

    /// Records the result of a poll. Returns the number of messages, or `None` if the result is malformed.
    fn add_poll(&mut self, pair: Pair<'h>, result: &'h Value) -> Option<usize> {
        let [("poll", logs)] = <[(&str, BTreeMap<&str, Vec<(u64, u64)>>); 1]>::deserialize(result).ok()?
        else {
            return None;
        };
        let (asked, count) = (&pair.invoke.value[0], logs.values().map(Vec::len).sum());
        if count == 0 && asked[1].is_null() && asked[2].is_object() {
            self.final_poll = Some(pair);
        }
        for (name, entries) in logs {
            if asked[2].is_object() && asked[2].get(name).is_none() {
                return None;
            }
            let log = self.logs.entry(name).or_default();
            for (offset, message) in &entries {
                log.messages.entry(*offset).or_insert((*message, pair));
            }
            log.polls.push(Poll { from: asked[2][name].as_u64(), entries, pair });
        }
        Some(count)
    }

    /// A log with messages that no member has got, although the run has reached its end without a fault.
    fn unassigned_log(&self, history: &History) -> Option<&'h str> {
        let is_assigned = |name: &str| self.subscriptions.iter().any(|one| one.offsets.contains_key(name));
        let (name, _) =
            self.logs.iter().find(|(name, log)| !log.acknowledged.is_empty() && !is_assigned(name))?;
        (self.final_poll.is_some() && first_fault(history) == u64::MAX).then_some(name)
    }

    /// Reports the first acknowledged message of each log if no poll has returned any message. A single poll
    /// may be stale, so that takes all of them, up to a final poll before the index `first_fault`.
    fn check_progress(&self, first_fault: u64, anomalies: &mut Anomalies) {
        let Some(last) = self.final_poll.filter(|poll| completed(poll) < first_fault) else { return };
        if self.logs.values().flat_map(|log| &log.polls).any(|poll| !poll.entries.is_empty()) {
            return;
        }
        for (name, log) in &self.logs {
            let Some(&((offset, message), send)) = log.acknowledged.first() else { continue };
            let is_asked = last.invoke.value[0][2][name].as_u64().is_some_and(|from| from <= offset);
            if is_asked && completed(&send) < last.invoke.index {
                add(anomalies, "lost-write", name, [send, last], |[send, poll]| {
                    format!(
                        "the send of {message} (op {send}) was acknowledged, but no poll ever returned a \
                         message, not even at the end (op {poll})"
                    )
                });
            }
        }
    }
}

/// Splits the value of an operation with a single step, such as `[["send", key, message]]`, into the three
/// parts of that step.
fn parts(value: &Value) -> Option<[&Value; 3]> {
    let [micro_op] = value.as_array()?.as_slice() else { return None };
    Some([micro_op.get(0)?, micro_op.get(1)?, micro_op.get(2)?])
}

impl<'h> Log<'h> {
    /// Finds offsets in two successful commits. Returns the successful commit that reaches furthest.
    fn find_repeated(&self, name: &str, anomalies: &mut Anomalies) -> Option<Commit<'h>> {
        let mut furthest: Option<Commit<'h>> = None;
        for commit in self.commits.iter().filter(|commit| commit.is_certain()) {
            if let Some(before) = furthest.filter(|before| commit.first <= before.last) {
                add(anomalies, "processed-twice", name, [before.pair, commit.pair], |[one, two]| {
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
    fn find_unprocessed(&self, name: &str, furthest: Commit<'h>, anomalies: &mut Anomalies) -> usize {
        let (mut commits, mut covered, mut processed) = (self.commits.iter().peekable(), None, 0);
        for (offset, (message, shown_by)) in self.messages.range(..=furthest.last) {
            while let Some(commit) = commits.next_if(|commit| commit.first <= *offset) {
                covered = covered.max(Some(commit.last));
            }
            if covered >= Some(*offset) {
                processed += 1;
                continue;
            }
            add(anomalies, "never-processed", name, [*shown_by, furthest.pair], |[shown, committed]| {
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
    fn check_sends(&self, name: &str, anomalies: &mut Anomalies) {
        let mut latest = BTreeMap::new();
        for &((offset, _), pair) in &self.acknowledged {
            if let Some((before, by)) = latest.insert(pair.invoke.process, (offset, pair))
                && offset < before
            {
                add(anomalies, "nonmonotonic-send", name, [by, pair], |[one, two]| {
                    format!(
                        "op {one} got the offset {before} of {name}, but op {two}, a later send of that process, got {offset}"
                    )
                });
            }
        }
    }

    /// Reports messages that follow a message from a newer epoch of the same producer.
    fn find_fenced(&self, name: &str, senders: &BTreeMap<u64, Sender<'h>>, anomalies: &mut Anomalies) {
        let mut latest: BTreeMap<&str, (u64, u64, Pair<'h>)> = BTreeMap::new();
        for (offset, (message, _)) in &self.messages {
            let Some((producer, epoch, pair)) = senders.get(message) else { continue };
            let (last, before, by) = *latest.entry(*producer).or_insert((*epoch, *offset, *pair));
            if *epoch >= last {
                latest.insert(*producer, (*epoch, *offset, *pair));
                continue;
            }
            add(anomalies, "fenced-message", name, [by, *pair], |[one, two]| {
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
    anomalies: &mut Anomalies,
    name: &'static str,
    log: &str,
    pairs: [Pair<'_>; 2],
    describe: impl FnOnce([u64; 2]) -> String,
) {
    anomalies.add(name, || {
        let because = describe(pairs.map(|pair| pair.invoke.index));
        let mut anomaly = anomaly(name, because, pairs.to_vec(), Map::default());
        anomaly.key = Some(log.to_owned());
        anomaly
    });
}

impl Decide for ConsumerGroup {
    fn name(&self) -> &'static str {
        "consumer-group"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let facts = Facts::new(history, budget)?;
        let mut anomalies = Anomalies::within(budget);
        let mut processed = 0;
        for (name, log) in &facts.logs {
            if let Some(furthest) = log.find_repeated(name, &mut anomalies) {
                processed += log.find_unprocessed(name, furthest, &mut anomalies);
            }
            log.find_fenced(name, &facts.senders, &mut anomalies);
            log.check_sends(name, &mut anomalies);
            log.check_polls(name, &mut anomalies);
            log.check_starts(name, &facts.subscriptions, &mut anomalies);
        }
        facts.check_progress(first_fault(history), &mut anomalies);
        check_generations(&facts.subscriptions, &facts.commits, &mut anomalies);
        for (name, epochs) in &facts.epochs {
            check_epochs(name, epochs, &mut anomalies);
        }
        let unseen: usize = facts.logs.values().filter(|_| facts.final_poll.is_some()).map(Log::unseen).sum();
        let messages: usize = facts.logs.values().map(|log| log.messages.len()).sum();
        let summary = format!("{processed} of {messages} messages processed, {} logs", facts.logs.len());
        let verdict = match anomalies.verdict(self.name(), &ORDER, &summary) {
            Some(invalid) => invalid,
            None if processed == 0 => return Err(Undecided::vacuous("no message was processed")),
            None if unseen > 0 => {
                return Err(format!("{unseen} acknowledged messages were never polled").into());
            }
            None if let Some(log) = facts.unassigned_log(history) => {
                return Err(format!("no `subscribe` has ever returned the log {log}").into());
            }
            None => Verdict::valid(self.name(), summary),
        };
        Ok(verdict.with_stat("messages", messages).with_stat("processed", processed))
    }
}

//! Whether a tree like ZooKeeper's keeps its promises to clients.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Verdict};
use serde::Deserialize;

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, completed, wrong};
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// Checks what a coordination service promises to its clients.
///
/// Every answer has a *zxid*, the number of the state that it shows; a write has that of its own change. So
/// the order of all writes is known, and each answer can be compared with what was written up to its state.
/// `docs/reference/checkers.md` lists the operations.
///
/// - *lost-write*: a read misses a change that its state includes; *invented-node*: it shows a node that no
///   write explains;
/// - *wrong-order*: a write has a lower zxid than one that was acknowledged before it began;
///   *impossible-write*: a write succeeded where its path has another version, no node, or one already;
/// - *view-goes-back*: a client sees a state, and then an earlier one;
/// - *outlived-session*: an ephemeral node exists after its session has ended;
/// - *lost-event*: a client sees a state in which a watched path has changed, and was not notified;
///   *invented-event*: it was notified, and nothing had changed;
/// - *repeated-name*: the number of a sequential node is not higher than that of one before it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Znodes;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 9] = [
    "lost-write",
    "invented-node",
    "wrong-order",
    "impossible-write",
    "view-goes-back",
    "outlived-session",
    "lost-event",
    "invented-event",
    "repeated-name",
];

/// What a client asked for.
#[derive(Clone, Debug, Deserialize)]
struct Asked {
    #[serde(default)]
    path: String,
    value: Option<i64>,
    version: Option<u64>,
    #[serde(default)]
    mode: String,
    #[serde(default)]
    watch: bool,
    former: Option<u64>,
    client: Option<Session>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
struct Session {
    id: u64,
}

/// What it got.
#[derive(Clone, Debug, Deserialize)]
struct Answer {
    zxid: u64,
    events: BTreeSet<String>,
    path: Option<String>,
    version: Option<u64>,
    node: Option<Node>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
struct Node {
    value: i64,
    version: u64,
    modified: u64,
    owner: Option<u64>,
}

/// An operation.
#[derive(Clone, Debug)]
struct Call<'h> {
    pair: Pair<'h>,
    asked: Asked,
    /// None if it did not succeed, as far as the client knows.
    answer: Option<Answer>,
}

impl<'h> Call<'h> {
    fn new(pair: Pair<'h>) -> Result<Call<'h>, String> {
        let malformed = |_| wrong(&pair, "this is no operation on znodes");
        if !matches!(pair.invoke.f.as_str(), "connect" | "create" | "set" | "delete" | "get" | "sync") {
            return Err(wrong(&pair, format!("a tree of znodes has no operation `{}`", pair.invoke.f)));
        }
        let asked = Asked::deserialize(&pair.invoke.value).map_err(malformed)?;
        let ok = pair.completion.filter(|op| op.kind == Kind::Ok);
        let answer = ok.map(|op| Answer::deserialize(&op.value)).transpose().map_err(malformed)?;
        Ok(Call { pair, asked, answer })
    }

    fn is_write(&self) -> bool {
        matches!(self.pair.invoke.f.as_str(), "create" | "set" | "delete")
    }

    fn index(&self) -> u64 {
        self.pair.invoke.index
    }
}

/// What an operation proves about a path.
#[derive(Clone, Copy, Debug)]
struct State<'c, 'h> {
    /// The value and version of the node, if there is one.
    node: Option<(i64, u64)>,
    call: &'c Call<'h>,
}

/// Everything that a history shows.
#[derive(Debug, Default)]
struct Facts<'c, 'h> {
    /// What each path had from a zxid on.
    paths: BTreeMap<&'c str, BTreeMap<u64, State<'c, 'h>>>,
    /// The reads that show no node at a path, by their zxids.
    absences: BTreeMap<(&'c str, u64), &'c Call<'h>>,
    /// By the value that is written.
    writers: BTreeMap<i64, &'c Call<'h>>,
    /// The first write of each path whose outcome is unknown.
    doubts: BTreeMap<&'c str, u64>,
    /// The paths at which a node may end with its session.
    is_ephemeral: BTreeSet<&'c str>,
    /// The last zxid at which each session has written something.
    alive: BTreeMap<u64, u64>,
    /// The zxid at which each session had certainly ended.
    ended: BTreeMap<u64, (u64, &'c Call<'h>)>,
}

impl<'c, 'h> Facts<'c, 'h> {
    fn new(calls: &'c [Call<'h>]) -> Facts<'c, 'h> {
        let mut facts = Facts::default();
        for call in calls {
            let Call { pair, asked, answer } = call;
            if let (Some(former), Some(answer)) = (asked.former, answer) {
                facts.ended.entry(former).or_insert((answer.zxid, call));
            }
            if !call.is_write() {
                continue;
            }
            if let Some(value) = asked.value {
                facts.writers.insert(value, call);
            }
            if pair.outcome() == Kind::Fail {
                continue;
            }
            if let Some(session) = asked.client {
                if asked.mode == "ephemeral" {
                    facts.is_ephemeral.insert(&asked.path);
                }
                let last = facts.alive.entry(session.id).or_default();
                *last = (*last).max(answer.as_ref().map_or(0, |answer| answer.zxid));
            }
            let Some(answer) = answer else {
                facts.doubts.entry(&asked.path).or_insert(call.index());
                continue;
            };
            let node = asked.value.map(|value| (value, answer.version.unwrap_or_default()));
            let path = answer.path.as_deref().unwrap_or(&asked.path);
            facts.paths.entry(path).or_default().insert(answer.zxid, State { node, call });
        }
        facts
    }

    /// The last state of a path that is known up to a zxid.
    fn before(&self, path: &str, zxid: u64) -> Option<(u64, State<'c, 'h>)> {
        self.paths.get(path)?.range(..=zxid).next_back().map(|(zxid, state)| (*zxid, *state))
    }

    /// Whether a write without an answer may have changed the path before this call ended.
    fn is_indeterminate(&self, path: &str, call: &Call<'_>) -> bool {
        self.doubts.get(path).is_some_and(|first| *first < completed(&call.pair))
    }

    /// The first change of a path after one state, up to another.
    fn change(&self, path: &str, since: u64, to: u64) -> Option<(u64, State<'c, 'h>)> {
        let states = self.paths.get(path).filter(|_| since < to)?;
        states.range(since + 1..=to).next().map(|(zxid, state)| (*zxid, *state))
    }

    /// What proves that the ephemeral node which a read showed is gone at the zxid `to`: the end of its
    /// session, or a later read.
    fn expiry(&self, read: &'c Call<'h>, to: u64) -> Option<(u64, &'c Call<'h>)> {
        let (answer, path) =
            (read.answer.as_ref().filter(|answer| answer.zxid < to)?, read.asked.path.as_str());
        let ended = self.ended.get(&answer.node?.owner?).filter(|(end, _)| answer.zxid < *end && *end <= to);
        let absent = self.absences.range((path, answer.zxid + 1)..=(path, to)).next();
        ended.copied().or(absent.map(|((_, zxid), call)| (*zxid, *call)))
    }

    /// Whether the last known node may have ended with its session, up to this zxid.
    fn may_have_expired(&self, path: &str, zxid: u64) -> bool {
        let owner = |state: &State<'_, '_>| match state.call.pair.invoke.f.as_str() {
            // It keeps the owner.
            "set" => None,
            "get" => Some(state.call.answer.as_ref().and_then(|answer| answer.node?.owner)),
            _ => Some(
                state
                    .call
                    .asked
                    .client
                    .filter(|_| state.call.asked.mode == "ephemeral")
                    .map(|client| client.id),
            ),
        };
        let states = self.paths.get(path).into_iter().flat_map(|states| states.range(..=zxid).rev());
        let owner = states.map(|(_, state)| state).find_map(owner).flatten();
        owner.is_some_and(|owner| self.alive.get(&owner).is_none_or(|alive| *alive < zxid))
    }

    /// Checks what a read shows, and learns from it.
    fn check_read(&mut self, call: &'c Call<'h>, anomalies: &mut Anomalies) {
        let (Some(answer), path) = (&call.answer, call.asked.path.as_str()) else { return };
        let op = call.index();
        let Some(node) = answer.node else {
            self.absences.entry((path, answer.zxid)).or_insert(call);
            return;
        };
        let writer = self.writers.get(&node.value).copied().filter(|writer| {
            let has_answer = writer.answer.as_ref().is_none_or(|write| {
                (write.zxid, write.version.unwrap_or_default()) == (node.modified, node.version)
            });
            let has_path = writer.asked.path == path && writer.pair.outcome() != Kind::Fail;
            has_path && has_answer && writer.index() < completed(&call.pair) && node.modified <= answer.zxid
        });
        let state = State { node: Some((node.value, node.version)), call };
        let known = *self.paths.entry(path).or_default().entry(node.modified).or_insert(state);
        if writer.is_none() || known.node != state.node {
            anomalies.report("invented-node", [known.call.pair, call.pair], || {
                format!(
                    "op {op} shows {} at {path} with version {} since {}, and no write explains that",
                    node.value, node.version, node.modified
                )
            });
        }
        if let Some((end, closer)) = node.owner.and_then(|owner| self.ended.get(&owner))
            && *end <= answer.zxid
        {
            anomalies.report("outlived-session", [closer.pair, call.pair], || {
                format!(
                    "op {op} shows the ephemeral node {path} in state {}, but its session had ended at {end} (op {})",
                    answer.zxid,
                    closer.index()
                )
            });
        }
    }

    /// Checks that a read shows the last change of its path that is known.
    fn check_state(&self, call: &Call<'h>, anomalies: &mut Anomalies) {
        let (Some(answer), path) = (&call.answer, call.asked.path.as_str()) else { return };
        let Some((changed, last)) = self.before(path, answer.zxid) else { return };
        let is_explained = match answer.node {
            Some(node) => node.modified >= changed,
            None => {
                last.node.is_none()
                    || self.is_indeterminate(path, call)
                    || self.may_have_expired(path, answer.zxid)
            }
        };
        if !is_explained {
            anomalies.report("lost-write", [last.call.pair, call.pair], || {
                format!(
                    "op {} shows {path} in state {} without its change at {changed}, which op {} shows",
                    call.index(),
                    answer.zxid,
                    last.call.index()
                )
            });
        }
    }

    /// Checks that a write was possible after the last one of its path.
    fn check_write(&self, call: &Call<'h>, anomalies: &mut Anomalies) {
        let Some(answer) = &call.answer else { return };
        let (path, before) =
            (answer.path.as_deref().unwrap_or(&call.asked.path), answer.zxid.saturating_sub(1));
        let last = self.before(path, before).map(|(_, state)| state);
        let version = last.and_then(|last| last.node).map(|(_, version)| version);
        let expected = call.asked.version;
        let next = |version: u64| Some(version.saturating_add(1));
        let is_expected =
            expected.is_none_or(|version| answer.version.is_none() || answer.version == next(version));
        let is_possible = match call.pair.invoke.f.as_str() {
            "create" => version.is_none() || self.may_have_expired(path, before),
            "set" => version.is_some_and(|version| answer.version == next(version)),
            _ => version.is_some_and(|version| expected.is_none_or(|expected| expected == version)),
        };
        if !is_expected || !(is_possible || self.is_indeterminate(path, call)) {
            let before = last.map(|last| last.call.pair);
            anomalies.report("impossible-write", before.into_iter().chain([call.pair]), || {
                let version =
                    version.map_or_else(|| "no node".to_owned(), |version| format!("version {version}"));
                let f = &call.pair.invoke.f;
                format!(
                    "the {f} of op {} succeeded at {}, where {path} had {version}",
                    call.index(),
                    answer.zxid
                )
            });
        }
    }

    /// Checks the watches of one session: each is announced by the first answer whose state includes a
    /// change, and never without one.
    fn check_watches(&self, calls: &[&'c Call<'h>], anomalies: &mut Anomalies) -> usize {
        // The read that left each watch, with the state that it showed.
        let mut watches: BTreeMap<&str, (u64, &Call<'_>)> = BTreeMap::new();
        let mut events = 0;
        for call in calls {
            let Some(answer) = &call.answer else { continue };
            for path in &answer.events {
                events += 1;
                let watch = watches.remove(path.as_str());
                let is_explained = watch.is_some_and(|(since, _)| {
                    let is_known = self.change(path, since, answer.zxid).is_some();
                    is_known || self.is_indeterminate(path, call) || self.is_ephemeral.contains(path.as_str())
                });
                if !is_explained {
                    let watch = watch.map(|(_, watch)| watch.pair);
                    anomalies.report("invented-event", watch.into_iter().chain([call.pair]), || {
                        format!(
                            "op {} announces a change of {path}, and there was none to announce",
                            call.index()
                        )
                    });
                }
            }
            watches.retain(|path, (since, watch)| {
                let written = self.change(path, *since, answer.zxid).map(|(zxid, state)| (zxid, state.call));
                let Some((zxid, proof)) = written.or_else(|| self.expiry(watch, answer.zxid)) else { return true };
                anomalies.report("lost-event", [watch.pair, proof.pair, call.pair], || {
                    format!(
                        "op {} shows the state {}, and the client was not notified that {path} had changed by {zxid} (op {}), \
                         although op {} watches it",
                        call.index(),
                        answer.zxid,
                        proof.index(),
                        watch.index()
                    )
                });
                false
            });
            if call.asked.watch {
                watches.insert(&call.asked.path, (answer.zxid, call));
            }
        }
        events
    }
}

/// Checks that writes have different zxids, which follow real time.
fn check_order(calls: &[Call<'_>], anomalies: &mut Anomalies) {
    let writes = calls.iter().filter(|call| call.is_write() || call.pair.invoke.f == "connect");
    let mut writes: Vec<(u64, &Call<'_>)> =
        writes.filter_map(|call| Some((call.answer.as_ref()?.zxid, call))).collect();
    let mut report = |(one, before): (u64, &Call<'_>), (two, after): (u64, &Call<'_>)| {
        anomalies.report("wrong-order", [before.pair, after.pair], || {
            let (before, after) = (before.index(), after.index());
            format!("op {after} wrote at {two}, but op {before} at {one}, and it was first")
        });
    };
    // Of the writes that had ended, the last one in the order of zxids.
    let mut ended = writes.clone();
    ended.order_by(|(_, call)| completed(&call.pair));
    let mut latest = ended.clone();
    for place in 1..latest.len() {
        if latest[place - 1].0 > latest[place].0 {
            latest[place] = latest[place - 1];
        }
    }
    for write in &writes {
        let count = ended.partition_point(|(_, call)| completed(&call.pair) < write.1.index());
        if let Some(before) = latest[..count].last().filter(|before| before.0 >= write.0) {
            report(*before, *write);
        }
    }
    writes.order_by(|(zxid, _)| *zxid);
    for two in writes.windows(2).filter(|two| two[0].0 == two[1].0) {
        report(two[0], two[1]);
    }
    let sequential = writes.iter().filter(|(_, call)| call.asked.mode == "sequential");
    let named: Vec<(&str, &Call<'_>)> =
        sequential.filter_map(|(_, call)| Some((call.answer.as_ref()?.path.as_deref()?, *call))).collect();
    for two in named.windows(2).filter(|two| two[0].0 >= two[1].0) {
        let [(one, before), (two, after)] = [two[0], two[1]];
        anomalies.report("repeated-name", [before.pair, after.pair], || {
            format!("op {} created {two} after {one} (op {})", after.index(), before.index())
        });
    }
}

impl Decide for Znodes {
    fn name(&self) -> &'static str {
        "znodes"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let mut calls = Vec::new();
        for pair in history.pairs() {
            calls.push(Call::new(pair)?);
            budget.check(
                pair.invoke.index,
                calls.len() * (size_of::<Call<'_>>() + size_of::<State<'_, '_>>()),
            )?;
        }
        let mut anomalies = Anomalies::within(budget);
        check_order(&calls, &mut anomalies);
        let mut facts = Facts::new(&calls);
        let reads: Vec<&Call<'_>> = calls.iter().filter(|call| call.pair.invoke.f == "get").collect();
        for read in &reads {
            facts.check_read(read, &mut anomalies);
        }
        for read in &reads {
            facts.check_state(read, &mut anomalies);
        }
        for write in calls.iter().filter(|call| call.is_write()) {
            facts.check_write(write, &mut anomalies);
        }
        let mut sessions: BTreeMap<u64, Vec<&Call<'_>>> = BTreeMap::new();
        for call in &calls {
            if let Some(session) = call.asked.client {
                sessions.entry(session.id).or_default().push(call);
            }
        }
        let mut events = 0;
        for calls in sessions.values() {
            let answers: Vec<(u64, &Call<'_>)> =
                calls.iter().filter_map(|call| Some((call.answer.as_ref()?.zxid, *call))).collect();
            for two in answers.windows(2).filter(|two| two[0].0 > two[1].0) {
                anomalies.report("view-goes-back", [two[0].1.pair, two[1].1.pair], || {
                    let [before, after] = [two[0].1.index(), two[1].1.index()];
                    format!(
                        "op {after} shows the state {}, after op {before} has shown {}",
                        two[1].0, two[0].0
                    )
                });
            }
            events += facts.check_watches(calls, &mut anomalies);
        }
        let writes = calls.iter().filter(|call| call.is_write() && call.answer.is_some()).count();
        let reads = reads.iter().filter(|call| call.answer.is_some()).count();
        let facts =
            format!("{writes} writes, {reads} reads and {events} events in {} sessions", sessions.len());
        let tested = if writes > 0 && reads > 0 { Ok("") } else { Err("") };
        let counts = [("writes", writes), ("reads", reads), ("events", events), ("sessions", sessions.len())];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}

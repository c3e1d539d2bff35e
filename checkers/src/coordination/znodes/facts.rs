//! The facts that a history proves about each path and session, and the checks that use them.

use std::collections::BTreeMap;

use rashomon_core::Kind;

use super::call::{Answer, Call};
use crate::findings::Findings;
use crate::sort::OrderBy;

/// What an operation proves about a path.
#[derive(Clone, Copy, Debug)]
struct State<'c> {
    /// The value and version of the node, if there is one.
    node: Option<(i64, u64)>,
    call: &'c Call,
}

/// A write whose outcome is unknown.
#[derive(Clone, Copy, Debug)]
struct Doubt<'c> {
    write: &'c Call,
    /// Of this write and the earlier ones of its path, the one whose session ends last.
    longest: &'c Call,
}

/// The facts that a history proves.
#[derive(Debug, Default)]
pub(super) struct Facts<'c> {
    /// The known states of each path, keyed by the zxid at which they began.
    paths: BTreeMap<&'c str, BTreeMap<u64, State<'c>>>,
    /// The reads that show no node at a path, by their zxids.
    absences: BTreeMap<(&'c str, u64), &'c Call>,
    /// The write of each value.
    writers: BTreeMap<i64, &'c Call>,
    /// The writes of each path whose outcome is unknown, in the order of their invocations.
    doubts: BTreeMap<&'c str, Vec<Doubt<'c>>>,
    /// The highest zxid in an answer to each session.
    alive: BTreeMap<u64, u64>,
    /// The zxid at which each session had certainly ended.
    ended: BTreeMap<u64, (u64, &'c Call)>,
}

impl<'c> Facts<'c> {
    pub(super) fn new(calls: &'c [Call]) -> Facts<'c> {
        let (mut facts, mut doubts) = (Facts::default(), Vec::new());
        for call in calls {
            let Call { op, asked, answer, .. } = call;
            if let (Some(former), Some(answer)) = (asked.former, answer) {
                facts.ended.entry(former).or_insert((answer.zxid, call));
            }
            if let (Some(session), Some(answer)) = (asked.client, answer) {
                let last = facts.alive.entry(session.id).or_default();
                *last = answer.zxid.max(*last);
            }
            if !call.is_write() {
                continue;
            }
            if let Some(value) = asked.value {
                facts.writers.insert(value, call);
            }
            if op.outcome == Kind::Fail {
                continue;
            }
            let Some(answer) = answer else {
                doubts.push(call);
                continue;
            };
            let node = asked.value.map(|value| (value, answer.version.unwrap_or_default()));
            let path = answer.path.as_deref().unwrap_or(&asked.path);
            facts.paths.entry(path).or_default().insert(answer.zxid, State { node, call });
        }
        doubts.order_by(|write| write.index());
        for write in doubts {
            let earlier = facts.doubts.get(write.asked.path.as_str()).and_then(|doubts| doubts.last());
            let earlier =
                earlier.map(|doubt| doubt.longest).filter(|other| facts.end(other) >= facts.end(write));
            let doubt = Doubt { write, longest: earlier.unwrap_or(write) };
            facts.doubts.entry(&write.asked.path).or_default().push(doubt);
        }
        facts
    }

    /// The zxid at which the session of a call had certainly ended, or else the highest one.
    fn end(&self, call: &Call) -> u64 {
        call.asked.client.and_then(|session| self.ended.get(&session.id)).map_or(u64::MAX, |(end, _)| *end)
    }

    /// The last state of a path that is known up to a zxid.
    fn before(&self, path: &str, zxid: u64) -> Option<(u64, State<'c>)> {
        self.paths.get(path)?.range(..=zxid).next_back().map(|(zxid, state)| (*zxid, *state))
    }

    /// Whether an indeterminate write may have changed the path between the zxid `since` and the answer to
    /// `call`. Such a write follows the last zxid that its client saw, and precedes the end of its session.
    fn is_indeterminate(&self, path: &str, since: u64, call: &Call) -> bool {
        let to = call.answer.as_ref().map_or(u64::MAX, |answer| answer.zxid);
        let fits = |write: &Call| {
            since < self.end(write) && write.asked.client.is_none_or(|session| session.zxid < to)
        };
        let doubts = self.doubts.get(path).map_or_default(Vec::as_slice);
        let begun = &doubts[..doubts.partition_point(|doubt| doubt.write.index() < call.op.completed())];
        let mut open = begun.iter().rev().take_while(|doubt| since < self.end(doubt.longest));
        open.any(|doubt| fits(doubt.longest) || fits(doubt.write))
    }

    /// The first change of a path with a zxid in `since + 1..=to`.
    fn change(&self, path: &str, since: u64, to: u64) -> Option<(u64, State<'c>)> {
        let states = self.paths.get(path).filter(|_| since < to)?;
        states.range(since + 1..=to).next().map(|(zxid, state)| (*zxid, *state))
    }

    /// Evidence that the ephemeral node which `read` showed is gone by the zxid `to`: the end of its session,
    /// or a later read.
    fn expiry(&self, read: &'c Call, to: u64) -> Option<(u64, &'c Call)> {
        let (answer, path) =
            (read.answer.as_ref().filter(|answer| answer.zxid < to)?, read.asked.path.as_str());
        let ended =
            self.ended.get(&answer.node()?.owner?).filter(|(end, _)| answer.zxid < *end && *end <= to);
        let absent = self.absences.range((path, answer.zxid + 1)..=(path, to)).next();
        ended.copied().or(absent.map(|((_, zxid), call)| (*zxid, *call)))
    }

    /// Whether the last known node may have ended with its session, up to this zxid.
    fn may_have_expired(&self, path: &str, zxid: u64) -> bool {
        let owner = |state: &State<'_>| match state.call.f() {
            // A `set` does not change the owner.
            "set" => None,
            "get" => Some(state.call.answer.as_ref().and_then(|answer| answer.node()?.owner)),
            _ => Some(state.call.owner()),
        };
        let states = self.paths.get(path).into_iter().flat_map(|states| states.range(..=zxid).rev());
        let owner = states.map(|(_, state)| state).find_map(owner).flatten();
        owner.is_some_and(|owner| self.alive.get(&owner).is_none_or(|alive| *alive < zxid))
    }

    /// Checks the node that a read returned, and records it as a fact.
    pub(super) fn check_read(&mut self, call: &'c Call, findings: &mut Findings) {
        let (Some(answer), path) = (&call.answer, call.asked.path.as_str()) else { return };
        let op = call.index();
        let Some(node) = answer.node() else {
            self.absences.entry((path, answer.zxid)).or_insert(call);
            return;
        };
        let writer = self.writers.get(&node.value).copied().filter(|writer| {
            let has_answer = writer.answer.as_ref().is_none_or(|write| {
                (write.zxid, write.version.unwrap_or_default()) == (node.modified, node.version)
            }) && writer.may_write(node);
            let has_path = writer.may_change(path) && writer.op.outcome != Kind::Fail;
            has_path && has_answer && writer.index() < call.op.completed() && node.modified <= answer.zxid
        });
        let state = State { node: Some((node.value, node.version)), call };
        let known = *self.paths.entry(path).or_default().entry(node.modified).or_insert(state);
        if writer.is_none() || known.node != state.node {
            findings.cite("invented-node", [known.call.op, call.op], || {
                format!(
                    "op {op} shows {} at {path} with version {} since {}, and no write explains that",
                    node.value, node.version, node.modified
                )
            });
        }
        if let Some((end, closer)) = node.owner.and_then(|owner| self.ended.get(&owner))
            && *end <= answer.zxid
        {
            findings.cite("outlived-session", [closer.op, call.op], || {
                format!(
                    "op {op} shows the ephemeral node {path} in state {}, but its session had ended at {end} (op {})",
                    answer.zxid,
                    closer.index()
                )
            });
        }
    }

    /// Checks that a changed node has the `created` and the owner of the last create before it.
    pub(super) fn check_origin(&self, call: &Call, findings: &mut Findings) {
        let Some(node) = call.answer.as_ref().and_then(Answer::node) else { return };
        let path = call.asked.path.as_str();
        let states = self.paths.get(path).into_iter().flat_map(|states| states.range(..=node.modified).rev());
        let origin = states.into_iter().find_map(|(zxid, state)| match state.call.f() {
            "create" => Some((*zxid, state.call)),
            "get" if state.node.is_some_and(|(_, version)| version == 0) => Some((*zxid, state.call)),
            _ => None,
        });
        let Some((created, origin)) = origin else { return };
        let owner = match origin.answer.as_ref().and_then(Answer::node) {
            Some(first) => first.owner,
            None => origin.owner(),
        };
        let is_same = (node.created.unwrap_or(created), node.owner) == (created, owner);
        // An indeterminate create may have replaced the node.
        let is_later =
            node.created.is_none_or(|later| later > created) && self.is_indeterminate(path, created, call);
        if node.version > 0 && !is_same && !is_later {
            findings.cite("invented-node", [origin.op, call.op], || {
                format!(
                    "op {} shows {path} with another owner or `created` than its create at {created}",
                    call.index()
                )
            });
        }
    }

    /// Checks that a read shows the last change of its path that is known.
    pub(super) fn check_state(&self, call: &Call, findings: &mut Findings) {
        let (Some(answer), path) = (&call.answer, call.asked.path.as_str()) else { return };
        let Some((changed, last)) = self.before(path, answer.zxid) else { return };
        let is_explained = match answer.node() {
            Some(node) => node.modified >= changed,
            None => {
                last.node.is_none()
                    || self.is_indeterminate(path, changed, call)
                    || self.may_have_expired(path, answer.zxid)
            }
        };
        if !is_explained {
            findings.cite("lost-write", [last.call.op, call.op], || {
                format!(
                    "op {} shows {path} in state {} without its change at {changed}, which op {} shows",
                    call.index(),
                    answer.zxid,
                    last.call.index()
                )
            });
        }
    }

    /// Checks that a write was legal in the previous known state of its path.
    pub(super) fn check_write(&self, call: &Call, findings: &mut Findings) {
        let Some(answer) = &call.answer else { return };
        let (path, before) =
            (answer.path.as_deref().unwrap_or(&call.asked.path), answer.zxid.saturating_sub(1));
        let (changed, last) = self.before(path, before).unzip();
        let version = last.and_then(|last| last.node).map(|(_, version)| version);
        let expected = call.asked.version;
        let next = |version: u64| Some(version.saturating_add(1));
        let is_expected =
            expected.is_none_or(|version| answer.version.is_none() || answer.version == next(version));
        let is_possible = match call.f() {
            "create" => version.is_none() || self.may_have_expired(path, before),
            "set" => version.is_some_and(|version| answer.version == next(version)),
            _ => version.is_some_and(|version| expected.is_none_or(|expected| expected == version)),
        };
        let number = path.strip_prefix(&call.asked.path);
        let is_number =
            |digits: &str| !digits.is_empty() && digits.bytes().all(|digit| digit.is_ascii_digit());
        if !number.is_some_and(if call.asked.mode == "sequential" { is_number } else { str::is_empty }) {
            findings.cite("impossible-write", [call.op], || {
                format!("op {} asked for {}, and got {path}", call.index(), call.asked.path)
            });
        }
        if !is_expected || !(is_possible || self.is_indeterminate(path, changed.unwrap_or(0), call)) {
            let before = last.map(|last| last.call.op);
            findings.cite("impossible-write", before.into_iter().chain([call.op]), || {
                let version =
                    version.map_or_else(|| "no node".to_owned(), |version| format!("version {version}"));
                let f = call.f();
                format!(
                    "the {f} of op {} succeeded at {}, where {path} had {version}",
                    call.index(),
                    answer.zxid
                )
            });
        }
    }

    /// Checks that a session begins once, and that none of its requests succeeds in a state after its end.
    pub(super) fn check_session(&self, session: u64, calls: &[&Call], findings: &mut Findings) {
        if let Some(again) = calls[1..].iter().find(|call| call.f() == "connect") {
            findings.cite("repeated-name", [calls[0].op, again.op], || {
                format!(
                    "op {} began the session {session}, which op {} had already",
                    again.index(),
                    calls[0].index()
                )
            });
        }
        let Some((end, closer)) = self.ended.get(&session) else { return };
        if let Some(late) =
            calls.iter().find(|call| call.answer.as_ref().is_some_and(|answer| answer.zxid >= *end))
        {
            findings.cite("outlived-session", [closer.op, late.op], || {
                format!(
                    "op {} succeeded in a state after {end}, where its session had ended (op {})",
                    late.index(),
                    closer.index()
                )
            });
        }
    }

    /// Checks the watches of one session. The first answer whose state includes a change must carry the
    /// event, and every event needs a change. Returns the number of events.
    pub(super) fn check_watches(&self, calls: &[&'c Call], findings: &mut Findings) -> usize {
        // For each watched path, the zxid and the read that set the watch.
        let mut watches: BTreeMap<&str, (u64, &Call)> = BTreeMap::new();
        let mut events = 0;
        for call in calls {
            let Some(answer) = &call.answer else { continue };
            for path in &answer.events {
                events += 1;
                let watch = watches.remove(path.as_str());
                let is_explained = watch.is_some_and(|(since, watch)| {
                    let had_node = watch.answer.as_ref().is_some_and(|answer| answer.node().is_some());
                    self.change(path, since, answer.zxid).is_some()
                        || self.is_indeterminate(path, since, call)
                        || had_node && self.may_have_expired(path, answer.zxid)
                });
                if !is_explained {
                    let watch = watch.map(|(_, watch)| watch.op);
                    findings.cite("invented-event", watch.into_iter().chain([call.op]), || {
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
                findings.cite("lost-event", [watch.op, proof.op, call.op], || {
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

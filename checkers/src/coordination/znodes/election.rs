//! Checks an election among the clients of a ZooKeeper-like tree.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{History, Kind, Verdict};

use super::call::{Answer, Call};
use super::{Calls, check_order, check_successes, check_views};
use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, RecorderStream};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};

const NAME: &str = "election";
const OPERATIONS: &[&str] = &["connect", "create", "children", "get", "sync", "set", "delete"];

/// Checks that an election has at most one primary in each state, and that waiting candidates are notified.
///
/// A *candidate* is a sequential node, and all have the same parent. No name is used twice, so each candidate
/// exists in one interval of states. The checker goes through the answers in the order of their zxids, and
/// reports a candidate that appears outside of its interval. `docs/reference/checkers.md` lists the
/// anomalies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Election;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 9] = [
    "two-primaries",
    "lost-candidate",
    "stale-candidate",
    "invented-candidate",
    "invented-version",
    "repeated-name",
    "wrong-order",
    "view-goes-back",
    "lost-event",
];

/// A successful operation.
#[derive(Clone, Copy, Debug)]
struct Success<'c> {
    call: &'c Call,
    answer: &'c Answer,
}

impl<'c> Success<'c> {
    fn f(self) -> &'c str {
        self.call.f()
    }

    /// The name of the node that the operation creates or addresses.
    fn name(self) -> &'c str {
        name(self.answer.path.as_ref().unwrap_or(&self.call.asked.path))
    }

    /// The candidates that must exist for this answer.
    fn shown(self) -> Vec<&'c str> {
        match self.f() {
            "children" => self.answer.children.iter().flatten().map(String::as_str).collect(),
            "create" | "set" | "delete" => vec![self.name()],
            "get" if self.answer.node().is_some() => vec![self.name()],
            _ => Vec::new(),
        }
    }
}

fn name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}

/// What the answers prove about the candidates, by their names.
#[derive(Debug, Default)]
struct Candidates<'c> {
    created: BTreeMap<&'c str, Success<'c>>,
    /// The first answer that shows each candidate.
    first: BTreeMap<&'c str, Success<'c>>,
    /// The first answer after that which shows that it is gone.
    gone: BTreeMap<&'c str, Success<'c>>,
    /// The acknowledged writes, by their zxids.
    writes: BTreeMap<u64, Success<'c>>,
}

impl<'c> Candidates<'c> {
    /// `answers` are in the order of their zxids.
    fn new(answers: &[Success<'c>]) -> Candidates<'c> {
        let mut all = Candidates::default();
        let mut present = BTreeSet::new();
        for state in answers.chunk_by(|one, two| one.answer.zxid == two.answer.zxid) {
            for &op in state {
                if op.call.is_write() {
                    all.writes.insert(op.answer.zxid, op);
                }
                if op.f() == "create" {
                    all.created.entry(op.name()).or_insert(op);
                }
                for name in op.shown() {
                    all.first.entry(name).or_insert_with(|| {
                        present.insert(name);
                        op
                    });
                }
            }
            for &op in state {
                let gone: Vec<&str> = present.extract_if(.., |name| all.excludes(op, name)).collect();
                all.gone.extend(gone.into_iter().map(|name| (name, op)));
            }
        }
        all
    }

    fn is_owner(&self, session: Option<u64>, name: &str) -> bool {
        session.is_some() && self.created.get(name).is_some_and(|create| create.call.session() == session)
    }

    /// Whether a candidate cannot exist in the state of this answer.
    fn excludes(&self, op: Success<'_>, name: &str) -> bool {
        match op.f() {
            "children" => op.answer.children.as_ref().is_some_and(|names| !names.contains(name)),
            "get" => op.name() == name && op.answer.node().is_none(),
            "delete" => op.name() == name,
            "connect" => op.answer.closed != Some(false) && self.is_owner(op.call.asked.former, name),
            _ => false,
        }
    }

    /// The candidate of a client that finds it at the head of the list.
    fn elected(&self, op: Success<'c>) -> Option<&'c str> {
        let head = op.answer.children.as_ref()?.first()?;
        self.is_owner(op.call.session(), head).then_some(head)
    }

    /// Checks that a candidate was not gone before `proof` shows that it exists.
    fn check_exists(&self, name: &str, proof: Success<'_>, findings: &mut Findings) {
        let Some(&gone) = self.gone.get(name) else { return };
        // A delete needs its node only in the state before its own.
        let needed = proof.answer.zxid.saturating_sub(u64::from(proof.f() == "delete"));
        if gone.answer.zxid > needed {
            return;
        }
        let (anomaly, what) = match (gone.f(), self.elected(gone)) {
            ("delete" | "connect", _) => ("stale-candidate", format!("removed {name}")),
            (_, Some(primary)) if name < primary => ("two-primaries", format!("made {primary} the primary")),
            _ => ("lost-candidate", format!("did not find {name}")),
        };
        findings.cite(anomaly, [gone.call.op, proof.call.op], || {
            format!(
                "op {} {what} in state {}, but op {} shows that {name} is still a candidate in state {needed}",
                gone.call.index(),
                gone.answer.zxid,
                proof.call.index()
            )
        });
    }

    /// Checks that each candidate comes from a create of its own.
    fn check_origins(&self, calls: &[Call], findings: &mut Findings) {
        let is_indeterminate = |call: &&Call| call.answer.is_none() && call.op.outcome != Kind::Fail;
        let mut unused = calls.iter().filter(|call| call.f() == "create").filter(is_indeterminate).peekable();
        let mut seen: Vec<_> = self.first.iter().collect();
        seen.order_by(|(_, op)| op.call.op.completed());
        for (name, op) in seen {
            let is_explained = match self.created.get(name) {
                Some(create) => create.answer.zxid <= op.answer.zxid,
                None => unused.next_if(|create| create.index() < op.call.op.completed()).is_some(),
            };
            if !is_explained {
                findings.cite("invented-candidate", [op.call.op], || {
                    format!(
                        "op {} shows {name}, and no create up to its state explains that",
                        op.call.index()
                    )
                });
            }
        }
    }

    /// Checks that a candidate which no client deletes lasts as long as its session can write.
    fn check_lifetimes(&self, calls: &[Call], findings: &mut Findings) {
        let mut first_deletes = BTreeMap::new();
        for call in calls.iter().filter(|call| call.f() == "delete" && call.op.outcome != Kind::Fail) {
            first_deletes.entry(name(&call.asked.path)).or_insert(call.index());
        }
        let last_writes: BTreeMap<_, _> = self.writes.values().map(|op| (op.call.session(), *op)).collect();
        for (name, gone) in &self.gone {
            let may_be_deleted =
                first_deletes.get(name).is_some_and(|index| *index < gone.call.op.completed());
            let write = self.created.get(name).and_then(|create| last_writes.get(&create.call.session()));
            // A write to the candidate itself was checked with all other answers.
            if !may_be_deleted && let Some(write) = write.filter(|write| write.name() != *name) {
                self.check_exists(name, *write, findings);
            }
        }
    }

    /// The first answer which proves that the result of a read has changed.
    fn first_change(&self, read: Success<'c>, until: u64) -> Option<Success<'c>> {
        let since = read.answer.zxid;
        let later = self.writes.range(since..=until.max(since)).map(|(_, write)| *write);
        let written = later.filter(|write| write.answer.zxid > since).find(|write| match read.f() {
            "children" => write.f() != "set",
            _ => write.name() == read.name(),
        });
        let gone = read.shown().into_iter().filter_map(|name| self.gone.get(name).copied());
        gone.filter(|op| op.answer.zxid > since).chain(written).min_by_key(|op| op.answer.zxid)
    }

    /// Checks that a session gets each event with the first answer whose state has the change. Returns the
    /// number of events.
    fn check_watches(&self, answers: &[Success<'c>], findings: &mut Findings) -> usize {
        let until = answers.last().map_or(0, |op| op.answer.zxid);
        // For each watched path, the read and the change that follows it.
        let mut watches: BTreeMap<String, (Success<'_>, Success<'_>)> = BTreeMap::new();
        for &op in answers {
            watches.retain(|path, _| !op.answer.events.contains(path));
            for (path, (read, change)) in
                watches.extract_if(.., |_, (_, change)| change.answer.zxid <= op.answer.zxid)
            {
                findings.cite("lost-event", [read.call.op, change.call.op, op.call.op], || {
                    format!(
                        "op {} watches {path}, which had changed by state {} (op {}), but op {} shows state {} without an event",
                        read.call.index(),
                        change.answer.zxid,
                        change.call.index(),
                        op.call.index(),
                        op.answer.zxid
                    )
                });
            }
            // As in ZooKeeper, a read that finds nothing need not leave a watch.
            if op.call.asked.watch
                && !op.shown().is_empty()
                && let Some(change) = self.first_change(op, until)
            {
                let suffix = if op.f() == "children" { "/" } else { "" };
                watches.insert(op.call.asked.path.clone() + suffix, (op, change));
            }
        }
        answers.iter().map(|op| op.answer.events.len()).sum()
    }
}

/// Checks that the version of a candidate counts only the sets that may have happened.
fn check_versions(calls: &[Call], answers: &[Success<'_>], findings: &mut Findings) {
    let mut sets: BTreeMap<&str, Vec<&Call>> = BTreeMap::new();
    for set in calls.iter().filter(|call| call.f() == "set") {
        sets.entry(name(&set.asked.path)).or_default().push(set);
    }
    for op in answers.iter().filter(|op| matches!(op.f(), "set" | "get")) {
        let Some(version) = op.answer.version.or(op.answer.node().map(|node| node.version)) else { continue };
        let begun = sets.get(op.name()).into_iter().flatten();
        let (failed, possible): (Vec<&Call>, Vec<_>) = begun
            .take_while(|set| set.index() < op.call.op.completed())
            .partition(|set| set.op.outcome == Kind::Fail);
        if version > possible.len() as u64 {
            let ops = failed.iter().map(|set| set.op).chain([op.call.op]);
            findings.cite("invented-version", ops, || {
                format!(
                    "op {} shows {} with version {version}, but only {} of its sets may have happened",
                    op.call.index(),
                    op.name(),
                    possible.len()
                )
            });
        }
    }
}

/// Returns an error unless all operations concern the sequential children of one parent.
fn check_paths(calls: &[Call]) -> Result<(), String> {
    let mut common = None;
    for call @ Call { op, asked, answer } in calls {
        let parent = match call.f() {
            "connect" | "sync" => continue,
            "create"
                if asked.mode != "sequential"
                    || answer.as_ref().is_some_and(|answer| answer.path.is_none()) =>
            {
                return Err(format!(
                    "op {}: a candidate is a sequential node, and its answer has a path",
                    op.index()
                ));
            }
            "children" => asked.path.as_str(),
            _ => asked.path.rsplit_once('/').unwrap_or_default().0,
        };
        if *common.get_or_insert(parent) != parent {
            return Err(format!("op {}: all candidates must have the same parent", op.index()));
        }
    }
    Ok(())
}

impl Checker for Election {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Calls::recorder(NAME, OPERATIONS, check), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Calls::recorder(NAME, OPERATIONS, check))))
    }
}

fn check(calls: &[Call], archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
    check_paths(calls)?;
    let mut findings = Findings::within(budget);
    // ZooKeeper does not return the zxid that begins a session, so `connect` counts as a read.
    check_order(calls, &["create", "set", "delete"], &mut findings);
    let mut answers: Vec<Success<'_>> =
        calls.iter().filter_map(|call| Some(Success { call, answer: call.answer.as_ref()? })).collect();
    let mut sessions: BTreeMap<u64, Vec<Success<'_>>> = BTreeMap::new();
    for op in &answers {
        if let Some(session) = op.call.session() {
            sessions.entry(session).or_default().push(*op);
        }
    }
    answers.order_by(|op| op.answer.zxid);
    let candidates = Candidates::new(&answers);
    for op in &answers {
        for name in op.shown() {
            candidates.check_exists(name, *op, &mut findings);
        }
    }
    candidates.check_origins(calls, &mut findings);
    candidates.check_lifetimes(calls, &mut findings);
    check_versions(calls, &answers, &mut findings);
    let mut events = 0;
    for own in sessions.values() {
        check_views(&own.iter().map(|op| op.call).collect::<Vec<_>>(), &mut findings);
        events += candidates.check_watches(own, &mut findings);
    }
    let primaries = answers.iter().filter_map(|op| candidates.elected(*op)).collect::<BTreeSet<_>>().len();
    let count = candidates.first.len();
    let facts = format!("{primaries} of {count} candidates became the primary, with {events} events");
    let successes = check_successes(calls);
    let tested = match &successes {
        Err(reason) => Err(reason.as_str()),
        Ok(()) if primaries > 0 => Ok(""),
        Ok(()) => Err(""),
    };
    let counts = [("candidates", count), ("primaries", primaries), ("events", events)];
    Ok(findings.read_operations(archive)?.conclude(NAME, &ORDER, &facts, tested, &counts))
}

//! Checks the client guarantees of a ZooKeeper-like tree.

mod call;
mod facts;
mod pool;

mod election;

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{History, Verdict};

use crate::archive::Archive;
use crate::findings::Findings;
use crate::recorder::{self, Recorder, RecorderStream};
use crate::sort::OrderBy;
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use call::{Call, Pools};
pub use election::Election;
use facts::Facts;

const NAME: &str = "znodes";
const OPERATIONS: &[&str] = &["connect", "create", "set", "delete", "get", "sync"];

/// Checks what a coordination service promises to its clients.
///
/// Every answer has a *zxid*, the number of the state that it shows; a write returns the zxid of its own
/// change. So the order of all writes is known, and each answer can be compared with what was written up to
/// its state. `docs/reference/checkers.md` lists the operations.
///
/// - *lost-write*: a read misses a change that its state includes; *invented-node*: it shows a node that no
///   write explains;
/// - *wrong-order*: a write's zxid is not higher than the zxid of an answer that arrived before the write
///   began; *impossible-write*: a write succeeded despite a version mismatch, a missing node, or an existing
///   node;
/// - *view-goes-back*: a client sees a state, and then an earlier one;
/// - *outlived-session*: an ephemeral node exists, or a request succeeds, after its session has ended;
/// - *lost-event*: a client sees a state in which a watched path has changed, and was not notified;
///   *invented-event*: it was notified, and nothing had changed;
/// - *repeated-name*: the number of a sequential node does not increase, or two sessions share an id.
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

/// Checks the calls of a history, which are in the order in which they began.
type Check = fn(&[Call], &dyn Archive, &Budget<'_>) -> Result<Verdict, Undecided>;

/// Records the calls of a history.
struct Calls {
    checker: &'static str,
    operations: &'static [&'static str],
    check: Check,
    list: Vec<Call>,
    pools: Pools,
}

impl Calls {
    fn recorder(
        checker: &'static str,
        operations: &'static [&'static str],
        check: Check,
    ) -> Box<dyn Recorder> {
        Box::new(Calls { checker, operations, check, list: Vec::new(), pools: Pools::default() })
    }
}

impl Recorder for Calls {
    fn name(&self) -> &'static str {
        self.checker
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.list.push(Call::new(pair, self.operations, &mut self.pools)?);
        Ok(())
    }

    fn bytes(&self) -> usize {
        size_of_val(self.list.as_slice()) + self.pools.bytes()
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.list.sort_unstable_by_key(Call::index);
        (self.check)(&self.list, archive, budget)
    }
}

/// Checks that the writes with these names have different zxids, which follow real time.
fn check_order(calls: &[Call], names: &[&str], findings: &mut Findings) {
    let writes = calls.iter().filter(|call| names.contains(&call.f()));
    let mut writes: Vec<(u64, &Call)> =
        writes.filter_map(|call| Some((call.answer.as_ref()?.zxid, call))).collect();
    let mut report = |(one, before): (u64, &Call), (two, after): (u64, &Call)| {
        findings.cite("wrong-order", [before.op, after.op], || {
            let (before, after) = (before.index(), after.index());
            format!("op {after} wrote at {two}, but op {before} was at {one}, and it was first")
        });
    };
    // `ended` holds the answers in completion order; `latest[i]` has the highest zxid in `ended[..=i]`.
    let mut ended: Vec<_> =
        calls.iter().filter_map(|call| Some((call.answer.as_ref()?.zxid, call))).collect();
    ended.order_by(|(_, call)| call.op.completed());
    let mut latest = ended.clone();
    for place in 1..latest.len() {
        if latest[place - 1].0 > latest[place].0 {
            latest[place] = latest[place - 1];
        }
    }
    for write in &writes {
        let count = ended.partition_point(|(_, call)| call.op.completed() < write.1.index());
        if let Some(before) = latest[..count].last().filter(|before| before.0 >= write.0) {
            report(*before, *write);
        }
    }
    writes.order_by(|(zxid, _)| *zxid);
    for two in writes.windows(2).filter(|two| two[0].0 == two[1].0) {
        report(two[0], two[1]);
    }
    let sequential = writes.iter().filter(|(_, call)| call.asked.mode == "sequential");
    let mut sequence: Vec<(&str, &Call)> =
        sequential.filter_map(|(_, call)| Some((call.answer.as_ref()?.path.as_deref()?, *call))).collect();
    // Only names with the same prefix can be compared. The sort is stable, so they stay in order.
    sequence.sort_by_key(|(_, call)| &call.asked.path);
    for two in
        sequence.windows(2).filter(|two| two[0].1.asked.path == two[1].1.asked.path && two[0].0 >= two[1].0)
    {
        let [(one, before), (two, after)] = [two[0], two[1]];
        findings.cite("repeated-name", [before.op, after.op], || {
            format!("op {} created {two} after {one} (op {})", after.index(), before.index())
        });
    }
}

/// Checks that the answers to one session show states that follow each other.
fn check_views(calls: &[&Call], findings: &mut Findings) {
    let answers: Vec<(u64, &Call)> =
        calls.iter().filter_map(|call| Some((call.answer.as_ref()?.zxid, *call))).collect();
    for two in answers.windows(2).filter(|two| two[0].0 > two[1].0) {
        findings.cite("view-goes-back", [two[0].1.op, two[1].1.op], || {
            let [before, after] = [two[0].1.index(), two[1].1.index()];
            format!("op {after} shows the state {}, after op {before} has shown {}", two[1].0, two[0].0)
        });
    }
}

/// Returns an error if some kind of read has never succeeded in a session. The final reads have no session,
/// so their success would hide that.
fn check_successes(calls: &[Call]) -> Result<(), String> {
    let mut has_succeeded: BTreeMap<&str, bool> = BTreeMap::new();
    for call in calls.iter().filter(|call| call.asked.client.is_some() && !call.is_write()) {
        *has_succeeded.entry(call.f()).or_default() |= call.answer.is_some();
    }
    let never = has_succeeded.iter().find(|(_, has_succeeded)| !**has_succeeded);
    never.map_or(Ok(()), |(f, _)| Err(format!("`{f}` never succeeded in a session")))
}

impl Checker for Znodes {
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
    let mut findings = Findings::within(budget);
    check_order(calls, &["connect", "create", "set", "delete"], &mut findings);
    let mut facts = Facts::new(calls);
    let reads: Vec<&Call> = calls.iter().filter(|call| call.f() == "get").collect();
    for read in &reads {
        facts.check_read(read, &mut findings);
    }
    for read in &reads {
        facts.check_state(read, &mut findings);
        facts.check_origin(read, &mut findings);
    }
    for write in calls.iter().filter(|call| call.is_write()) {
        facts.check_write(write, &mut findings);
    }
    let mut sessions: BTreeMap<u64, Vec<&Call>> = BTreeMap::new();
    for call in calls {
        if let Some(session) = call.session() {
            sessions.entry(session).or_default().push(call);
        } else {
            facts.check_watches(&[call], &mut findings);
        }
    }
    let mut events = 0;
    for (session, calls) in &sessions {
        facts.check_session(*session, calls, &mut findings);
        check_views(calls, &mut findings);
        events += facts.check_watches(calls, &mut findings);
    }
    let writes = calls.iter().filter(|call| call.is_write() && call.answer.is_some()).count();
    let reads = reads.iter().filter(|call| call.answer.is_some()).count();
    let facts = format!("{writes} writes, {reads} reads and {events} events in {} sessions", sessions.len());
    let successes = check_successes(calls);
    let tested = match &successes {
        Err(reason) => Err(reason.as_str()),
        Ok(()) if writes > 0 && reads > 0 => Ok(""),
        Ok(()) => Err(""),
    };
    let counts = [("writes", writes), ("reads", reads), ("events", events), ("sessions", sessions.len())];
    Ok(findings.read_operations(archive)?.conclude(NAME, &ORDER, &facts, tested, &counts))
}

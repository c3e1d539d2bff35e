//! Whether calls had the effects that their replies promise, as the ledgers of the backends show them.

mod calls;
mod ledgers;
mod sagas;
mod shares;

use rashomon_core::history::Pair;
use rashomon_core::{Class, History, Map, Op, Value, Verdict};

use crate::anomalies::{completed, wrong};
use crate::archive::Archive;
use crate::describe::node;
use crate::recorder::{self, Finding, Findings, KeyTable, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use calls::Calls;
use ledgers::Ledgers;
use sagas::Outcomes;
use shares::Shares;

/// Checks calls through a load balancer, and sagas. `docs/reference/checkers.md` has the operations and
/// anomalies.
///
/// An entry counts as missing only if a read proves that: it began late enough, and reached the end of the
/// ledger. The verdict is *unknown* if no read or outcome shows what became of an acknowledged call.
#[derive(Clone, Copy, Debug, Default)]
pub struct Effects;

const NAME: &str = "effects";
/// The anomalies that must never happen, the worst first.
const SAFETY: [&str; 6] = ["crossed", "duplicate", "phantom", "lost", "partial", "misordered"];
/// The anomalies that count only without faults.
const PROGRESS: [&str; 3] = ["stuck", "dropped", "skew"];

/// The indices of the two events of an operation.
#[derive(Clone, Copy, Debug)]
struct Span {
    invoked: u32,
    /// The greatest number if it never ended.
    ended: u32,
}

impl Span {
    fn of(pair: &Pair<'_>) -> Span {
        Span { invoked: pair.invoke.index as u32, ended: completed(pair) as u32 }
    }
}

fn report(findings: &mut Findings, name: &'static str, ops: &[Span], because: impl FnOnce() -> String) {
    let calls = ops.iter().map(|op| op.invoked);
    findings.add(name, || Finding {
        because: because(),
        calls: calls.collect(),
        key: None,
        details: Map::new(),
    });
}

fn number(value: &Value, field: &str) -> Result<u64, String> {
    value[field].as_u64().ok_or_else(|| format!("`{field}` is not a non-negative integer"))
}

/// Whether the workload has marked an operation as one that no fault disturbs.
fn is_closing(invoke: &Op) -> bool {
    invoke.value["closing"] == true
}

/// What is kept of a history until it is checked.
#[derive(Debug, Default)]
struct Recorded {
    /// Numbers the backends.
    backends: KeyTable,
    calls: Calls,
    ledgers: Ledgers,
    outcomes: Outcomes,
    shares: Shares,
    findings: Findings,
}

impl Recorded {
    fn add(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        match pair.invoke.f.as_str() {
            "call" => self.add_call(pair).map(|()| self.shares.end_call(pair)),
            "ledger" => {
                let backend = self.backends.number(node(pair).ok_or("a read of a ledger names no node")?);
                self.ledgers.add(backend, pair, &mut self.findings)
            }
            "outcome" => self.outcomes.add(pair, &mut self.findings),
            "configure" => self.shares.end_configure(pair),
            other => Err(format!("unknown operation `{other}`")),
        }
    }
}

impl Recorder for Recorded {
    fn name(&self) -> &'static str {
        NAME
    }

    fn invoke(&mut self, invoke: &Op) -> usize {
        self.shares.begin(invoke);
        0
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.add(pair).map_err(|reason| wrong(pair, reason))
    }

    fn bytes(&self) -> usize {
        self.calls.bytes() + self.ledgers.bytes() + self.outcomes.bytes() + self.shares.bytes()
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        self.ledgers.finish();
        self.match_entries(budget)?;
        let (mut findings, mut unverified) = (std::mem::take(&mut self.findings), 0);
        for (call, position) in self.calls.list.iter().zip(0..) {
            budget.check(position, 0)?;
            let check = if call.is_saga { Recorded::check_saga } else { Recorded::check_call };
            unverified += usize::from(!check(&self, call, &mut findings));
        }
        let (calls, entries) = (self.calls.list.len(), self.ledgers.entries().count());
        let (ended, weighed) = (self.outcomes.ended(), self.shares.check(&mut findings));
        let facts = match ended {
            0 => format!("{calls} calls, {entries} entries, {weighed} calls compared with the weights"),
            _ => format!("{calls} calls, {entries} entries, {ended} sagas ended"),
        };
        let unread = format!("the effects of {unverified} calls were not read");
        let tested = match (entries, unverified) {
            (0, _) => Err("no ledger showed an entry"),
            (_, 0) => Ok(""),
            _ => Err(unread.as_str()),
        };
        let anomalies = findings.read_operations(archive)?;
        let has = |names: &[&str]| names.iter().any(|name| anomalies.count(name) > 0);
        let class = if has(&PROGRESS) && !has(&SAFETY) { Class::Liveness } else { Class::Safety };
        let counts = [("calls", calls), ("entries", entries), ("ended", ended), ("weighed", weighed)];
        let order = [&SAFETY[..], &PROGRESS].concat();
        Ok(Verdict { class, ..anomalies.conclude(NAME, &order, &facts, tested, &counts) })
    }
}

impl Checker for Effects {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> Verdict {
        recorder::check(Box::<Recorded>::default(), history, budget)
    }

    fn streaming(&self) -> Option<Box<dyn StreamingChecker + '_>> {
        Some(Box::new(RecorderStream::new(Box::<Recorded>::default())))
    }
}

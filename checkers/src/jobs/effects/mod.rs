//! Checks that calls had the effects that their replies promise. Each backend keeps a *ledger* of the calls
//! that it applied, which clients read. For a saga, T1..Tn are its steps, and Ci is the compensation that
//! undoes Ti.
//!
//! # Specification
//!
//! **Where a reply comes from.** The reply to a call has that call's id (`crossed`), and names a backend that
//! applied it (`lost`). Each ledger entry is a step of a call, with the step's amount and, in a saga, at the
//! step's service. Each state other than `unknown` belongs to a saga. In both cases, the call was sent before
//! the reply ended and was not refused (`phantom`). A step is applied at most once, unless its call is
//! idempotent and not a saga (`duplicate`). A call that reuses a saga's id for other steps is refused, and
//! has no effect (`reused`).
//!
//! **Changes of state.** A ledger only grows at its end (`lost`), in the order of time (`misordered`). A saga
//! is `unknown`, then `running`, and then `committed` or `compensated` for ever (`lost`, `changed`). Its
//! entries are T1..Tn if it commits, and otherwise T1..Tj Cj..C1. They are applied in this order, before the
//! final state is visible (`misordered`, `partial`). A weight changes only through a `configure` that was not
//! refused. A backend with weight 0 gets no new call, with or without faults (`drained`). A balancer always
//! promises the same `sharing` (`changed`).
//!
//! **In a mesh.** A call follows the latest revision of the rules that was reported as applied before it
//! began, or a later one (`unauthorized`, `blocked`, `misrouted`), and it always has a route (`unrouted`). A
//! refused call has no effect (`phantom`). The control plane reports only revisions that it was sent
//! (`phantom`), and keeps them (`lost`). At the end it accepts each (`dropped`) and applies it (`stuck`), and
//! calls are shared as it says (`skew`).
//!
//! **At the end.** Every saga has ended (`stuck`). Closing calls run without faults, so they succeed, and
//! they must commit if no step has a positive amount (`dropped`). Each balancer shares them by its weights
//! (`skew`). The verdict is unknown unless the history shows what became of each call that is known to have
//! begun.
//!
//! An entry counts as missing only if a read began late enough and reached the end of the ledger without it.

mod calls;
mod ledgers;

mod order;
mod sagas;

mod shares;
mod weights;

mod rules;

use rashomon_core::history::Pair;
use rashomon_core::{Class, History, Value, Verdict};

use crate::anomalies::wrong;
use crate::archive::Archive;
use crate::describe::node;
use crate::findings::Findings;
use crate::recorder::{self, KeyTable, Recorder, RecorderStream};
use crate::undecided::Undecided;
use crate::{Budget, Checker, StreamingChecker};
use calls::Calls;
use ledgers::Ledgers;
use rules::Rules;
use sagas::Outcomes;
use weights::Weights;

/// Checks calls through a load balancer or a service mesh, and sagas. `docs/reference/checkers.md` has the
/// operations and anomalies.
#[derive(Clone, Copy, Debug, Default)]
pub struct Effects;

const NAME: &str = "effects";
/// The anomalies that must never happen, the worst first.
const SAFETY: [&str; 13] = [
    "crossed",
    "reused",
    "duplicate",
    "phantom",
    "lost",
    "partial",
    "changed",
    "misordered",
    "drained",
    "unauthorized",
    "blocked",
    "misrouted",
    "unrouted",
];
/// The anomalies of progress, which are reported only after all faults are healed.
const PROGRESS: [&str; 3] = ["stuck", "dropped", "skew"];

fn number(value: &Value, field: &str) -> Result<u64, String> {
    value[field].as_u64().ok_or_else(|| format!("`{field}` is not a non-negative integer"))
}

/// The data recorded from a history for checking.
#[derive(Debug, Default)]
struct Recorded {
    /// Numbers the balancers and backends.
    nodes: KeyTable,
    calls: Calls,
    ledgers: Ledgers,
    outcomes: Outcomes,
    weights: Weights,
    rules: Rules,
    findings: Findings,
}

impl Recorded {
    fn add(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        let asked = self.nodes.number(node(pair).unwrap_or("the balancer"));
        self.weights.observe(pair.invoke);
        match pair.invoke.f.as_str() {
            "call" => {
                self.rules.add_call(asked, pair)?;
                self.calls.add(asked, pair, &mut self.nodes, &mut self.findings)
            }
            "apply" => self.rules.add_apply(pair, &mut self.nodes, &mut self.findings),
            "rollout" => self.rules.add_rollout(pair, &mut self.findings),
            "ledger" if node(pair).is_none() => Err("a read of a ledger names no node".to_owned()),
            "ledger" => self.ledgers.add(asked, pair),
            "outcome" => self.outcomes.add(pair),
            "configure" => self.weights.add(asked, pair, &mut self.nodes, &mut self.findings),
            other => Err(format!("unknown operation `{other}`")),
        }
    }
}

impl Recorder for Recorded {
    fn name(&self) -> &'static str {
        NAME
    }

    fn record(&mut self, _number: usize, pair: &Pair<'_>) -> Result<(), String> {
        self.add(pair).map_err(|reason| wrong(pair, reason))
    }

    fn bytes(&self) -> usize {
        self.calls.bytes()
            + self.ledgers.bytes()
            + self.outcomes.bytes()
            + self.weights.bytes()
            + self.rules.bytes()
    }

    fn check(mut self: Box<Self>, archive: &dyn Archive, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        budget.check(0, self.bytes())?;
        let mut findings = std::mem::take(&mut self.findings);
        let mut unverified = self.calls.finish(&self.ledgers, &mut findings);
        self.ledgers.finish();
        self.weights.finish();
        self.check_ledgers(&mut findings);
        self.match_entries(&mut findings, budget)?;
        self.check_outcomes(&mut findings);
        for (call, position) in self.calls.list.iter().zip(0..) {
            budget.check(position, 0)?;
            let check = if call.is_saga { Recorded::check_saga } else { Recorded::check_call };
            unverified += usize::from(!check(&self, call, &mut findings));
        }
        // Skip the timing check after any other anomaly, because it would mostly report the same problem.
        if findings.is_empty() {
            self.check_times(&mut findings, budget)?;
        }
        self.check_drains(&mut findings, budget)?;
        let (calls, entries) = (self.calls.sent(), self.ledgers.entries().count());
        let (ended, weighed) = (self.outcomes.ended(), self.check_shares(&mut findings, budget)?);
        let ruled = self.check_rules(&mut findings, budget)?;
        let facts = if self.calls.list.iter().any(|call| call.is_saga) {
            format!("{calls} sagas, {ended} ended, {entries} entries in the ledgers")
        } else if self.rules.is_used {
            format!("{calls} calls, {entries} entries, {ruled} calls compared with the rules")
        } else {
            format!("{calls} calls, {entries} entries, {weighed} calls compared with the weights")
        };
        let unread = format!("the effects of {unverified} calls were not read");
        let tested = match (entries, unverified) {
            (0, _) => Err("no ledger showed an entry"),
            _ if self.rules.is_used && ruled == 0 => Err("no call followed a revision that was applied"),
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

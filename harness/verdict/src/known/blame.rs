//! Decides when an anomaly arose, and which faults may have caused it. No other code does.
//!
//! The *window* of an anomaly lasts from the last evidence that all was well to the first evidence that it
//! was not. The *suspects* are the faults that were active in the window, or from which the system had not
//! yet recovered. If there are none, the last fault before the window is a guess.

use std::time::Duration;

use rashomon_core::{Anomaly, FaultKind, HeldCall, Kind, Op, OrderBy, SmallMap, Time};
use rashomon_results::Blame;
use rashomon_results::measurement::Recovery;

use super::Triage;
use super::occurrence::{detail, is_restarting};
use super::witnesses::Witnesses;
use crate::{InjectedFault, RECOVERY_CHECK};

/// Maximum number of held calls in a blame.
const MAX_HELD: usize = 20;
/// How long before a window a hold may have ended. A thread does its damage only after it has continued.
const HELD_BEFORE: Duration = Duration::from_secs(1);

impl Triage<'_> {
    /// The window and the suspects of an anomaly.
    pub(super) fn blame(&self, checker: &str, anomaly: &Anomaly, witnesses: &Witnesses<'_>) -> Blame {
        let (from, until) = self.window(checker, anomaly, witnesses);
        let needed: Option<FaultKind> = detail(anomaly, "needs_fault");
        let could_harm = |fault: &&InjectedFault| match needed {
            Some(kind) => fault.kind == kind,
            // A crash counts even without a measured effect, since the restart can go wrong.
            None => fault.took_effect || fault.kind.ends_process(),
        };
        let begun = self.faults.iter().take_while(|fault| fault.from <= until).filter(could_harm);
        let mut faults: Vec<_> = begun.map(|fault| (fault, self.recovered_from(fault))).collect();
        // The restart that repairs a failed disk is part of that fault.
        faults.dedup_by(|(next, next_end), (fault, end)| {
            let is_repair = fault.kind.is_disk_error() && next.kind == FaultKind::Restart;
            if is_repair {
                *end = (*end).max(*next_end);
            }
            is_repair
        });
        let last_end = faults.iter().map(|(_, end)| *end).max();
        faults.retain(|(_, end)| *end > from || Some(*end) == last_end);
        // A slow disk only prepares a power failure.
        if faults.iter().any(|(fault, _)| fault.kind == FaultKind::PowerOff) {
            faults.retain(|(fault, _)| fault.kind != FaultKind::SlowDisk);
        }
        let mix_at = |time| self.mixes.iter().find(|span| (span.from..span.until).contains(&time));
        Blame {
            from,
            until,
            suspects: faults.iter().map(|(fault, _)| fault.id).collect(),
            is_guess: needed.is_none() && last_end.is_some_and(|end| end <= from),
            held: held_between(self.faults, from, until),
            mix: mix_at(from).or_else(|| mix_at(until)).map_or_default(|span| span.mix),
        }
    }

    /// The faults that a blame suspects, oldest first.
    pub(super) fn suspects(&self, blame: &Blame) -> Vec<&InjectedFault> {
        self.faults.iter().filter(|fault| blame.suspects.contains(&fault.id)).collect()
    }

    /// When the system had recovered from a fault. If that was not observed, the next fault takes over.
    fn recovered_from(&self, fault: &InjectedFault) -> Time {
        let healed = if fault.kind == FaultKind::Restart { fault.from } else { fault.until };
        let next = self.faults.get(self.faults.partition_point(|next| next.from <= healed));
        Recovery::after(fault.id, self.recoveries)
            .map_or(fault.ready, |recovery| recovery.recovered)
            .unwrap_or_else(|| next.map_or(Time::MAX, |next| next.from))
    }

    fn window(&self, checker: &str, anomaly: &Anomaly, witnesses: &Witnesses<'_>) -> (Time, Time) {
        // The write that a fault has interrupted is the first that failed on its key.
        if let Some((invoked, completed)) = detail(anomaly, "interrupted") {
            return (Time(invoked), Time(completed));
        }
        if let Some(at) = detail(anomaly, "time").map(Time) {
            return (self.last_success(anomaly, at).unwrap_or_else(|| self.last_healthy(checker, at)), at);
        }
        let Some((from, until)) = witnesses.window(anomaly) else {
            return (Time::ZERO, self.history.ops().last().map_or(Time::ZERO, |op| op.time));
        };
        // If a user's check cites only operations after the last fault, it does not say when all was well.
        let is_audit = checker == rashomon_checkers::custom::CHECK
            && self.faults.iter().all(|fault| fault.until <= from);
        (
            if is_audit { Time::ZERO } else { self.hidden_by_cache(anomaly, from, until).unwrap_or(from) },
            until,
        )
    }

    /// When a crash of another node may have lost a record that a fetch still found afterwards. If the record
    /// vanished with the process that had accepted it, that fetch may have come from a cache.
    fn hidden_by_cache(&self, anomaly: &Anomaly, found: Time, missing: Time) -> Option<Time> {
        let create = self.history.op(*anomaly.events.first()?).filter(|_| anomaly.name == "lost-record")?;
        let server = self.history.partner_of(create)?.node.as_ref()?.parse().ok()?;
        let crashes = self.faults.iter().filter(|fault| fault.kind.ends_process());
        let mut crashes = crashes.filter(|fault| (create.time..missing).contains(&fault.from));
        let emptied = crashes.clone().find(|fault| fault.nodes.contains(&server))?.from;
        crashes.rfind(|fault| fault.from < found && found < emptied).map(|fault| fault.from)
    }

    /// When a node that cannot start last served a request, or when an unreadable key was last read there.
    /// Recovery checks do not read every key through every node, so they may have missed the damage.
    fn last_success(&self, anomaly: &Anomaly, at: Time) -> Option<Time> {
        let mut successes = self.history.ops().iter().filter(|op| op.kind == Kind::Ok && op.time <= at);
        let last = if is_restarting(anomaly) {
            let node: String = detail(anomaly, "node")?;
            successes.rfind(|op| op.node.as_ref() == Some(&node))
        } else if anomaly.name == "unreadable" {
            let Op { f, key, node, .. } = self.history.op(*anomaly.events.first()?)?;
            successes.rfind(|op| (&op.f, &op.key, &op.node) == (f, key, node))
        } else {
            None
        };
        last.map(|op| op.time)
    }

    /// The last recovery check that passed before a failure. A run without trials has no such checks. Its
    /// outages count from the last recovery, and its other failures from the moment at which they occur.
    fn last_healthy(&self, checker: &str, at: Time) -> Time {
        let check = self.recovery_checks.iter().copied().rfind(|time| *time <= at);
        let mut recoveries = self.recoveries.iter().filter_map(|recovery| recovery.recovered);
        let recovery = recoveries.rfind(|time| *time <= at).or(self.start);
        check.or(recovery.filter(|_| checker == RECOVERY_CHECK)).map_or(at, |time| time.min(at))
    }
}

/// The calls that were held in a window or just before it. The longest hold of each thread comes first, since
/// that lets most happen behind its back. Otherwise those come first that ended nearest to the window's end.
pub(super) fn held_between(faults: &[InjectedFault], from: Time, until: Time) -> Vec<HeldCall> {
    let all = faults.iter().flat_map(|fault| &fault.held);
    let mut held: Vec<_> =
        all.filter(|call| call.from <= until && call.until + HELD_BEFORE >= from).collect();
    held.order_by_key(|call| call.until.0.abs_diff(until.0));
    let mut longest = SmallMap::<_, &HeldCall>::new();
    for call in &held {
        let other = longest.entry((call.node, call.thread)).or_insert(call);
        *other = std::cmp::max_by_key(*call, *other, |call| call.until.since(call.from));
    }
    let (first, others): (Vec<_>, Vec<_>) =
        held.into_iter().partition(|call| std::ptr::eq(longest[&(call.node, call.thread)], *call));
    first.into_iter().chain(others).take(MAX_HELD).cloned().collect()
}

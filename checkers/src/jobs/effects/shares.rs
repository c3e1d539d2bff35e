//! Checks that each load balancer distributes calls according to the weights of its backends. Only the
//! *closing* calls count, which are sent after all faults are healed.
//!
//! A *window* is a time in which no weight of a balancer can change. Backends of unknown weight are left out,
//! and the others are compared with each other.

use std::collections::BTreeMap;

use super::Recorded;
use super::calls::Call;
use super::weights::{Balancer, Period, Sharing};
use crate::Budget;
use crate::findings::Findings;
use crate::jobs::{Span, report};
use crate::undecided::Undecided;

/// The accepted probability, per history, of a false positive for a correct random policy.
const FALSE_POSITIVE: f64 = 1e-9;

/// Whether chance cannot explain the share `seen` of `all` random choices, each with the probability `due`.
/// The risk of a false positive is divided among `tests` such questions.
pub(super) fn is_unlikely(seen: f64, due: f64, all: f64, tests: usize) -> bool {
    // Chernoff's bound for the tails of the binomial distribution, by the Kullback-Leibler divergence.
    let term = |seen: f64, due: f64| if seen > 0.0 { seen * (seen / due).ln() } else { 0.0 };
    all * (term(seen, due) + term(1.0 - seen, 1.0 - due)) > (2.0 * tests as f64 / FALSE_POSITIVE).ln()
}

/// The calls that one backend received during a period in which no weight changed.
#[derive(Debug)]
struct Share {
    balancer: u32,
    backend: u32,
    sharing: Sharing,
    /// The number of calls at this backend, and at all backends. `weight` is a pair of the same form.
    calls: (usize, usize),
    weight: (f64, f64),
    /// How many calls are not in `calls` but may have advanced the balancer's rotation in this period: at
    /// this backend, and at the others.
    uncounted: (usize, usize),
    ops: Vec<Span>,
}

impl Share {
    /// Whether the backend's share of calls is further from its weight than the balancer's policy allows.
    /// `tests` is the number of shares checked in the history, among which the risk of a false positive is
    /// divided.
    fn is_skewed(&self, tests: usize) -> bool {
        let (all, due) = (self.calls.1 as f64, self.weight.0 / self.weight.1);
        let surplus = self.calls.0 as f64 - due * all;
        let explained =
            if surplus > 0.0 { self.uncounted.1 as f64 * due } else { self.uncounted.0 as f64 * (1.0 - due) };
        let excess = (surplus.abs() - explained).max(0.0);
        match self.sharing {
            // Only one rotation is incomplete, and it has at most `weight` calls for this backend.
            Sharing::Rotation => excess > self.weight.0 + 1e-6,
            Sharing::Random => is_unlikely(due + (excess / all).copysign(surplus), due, all, tests),
            Sharing::Other => false,
        }
    }
}

/// The backend that has answered a call.
fn backend_of(call: &Call) -> Option<u32> {
    call.acknowledged.map(|_| call.steps[0].backend)
}

/// Groups the successful calls after the last fault by *window*, a period in which no weight changes. The key
/// is the start of the window.
fn windows<'c>(balancer: &Balancer, calls: &[&'c Call]) -> BTreeMap<u32, Vec<&'c Call>> {
    let ends = balancer.changes.iter().scan(0, |last, change| {
        *last = change.end.max(*last);
        Some(*last)
    });
    let (ends, mut windows): (Vec<u32>, BTreeMap<_, Vec<_>>) = (ends.collect(), BTreeMap::new());
    for call in calls.iter().filter(|call| call.is_closing && call.acknowledged.is_some()) {
        let begun = balancer.changes.partition_point(|change| change.start < call.sent.ended);
        if let Some(since) = ends[..begun].last().filter(|since| **since <= call.sent.invoked) {
            windows.entry(*since).or_default().push(*call);
        }
    }
    windows
}

/// Computes each backend's share of the calls in `window`. `calls` has all calls of the balancer.
fn measure(number: u32, balancer: &Balancer, window: &[&Call], calls: &[&Call]) -> Vec<Share> {
    let spans = || window.iter().map(|call| call.sent);
    let time = Span {
        invoked: spans().map(|span| span.invoked).min().unwrap_or(0),
        ended: spans().map(|span| span.ended).max().unwrap_or(0),
    };
    // A call at a drained backend is an anomaly of its own.
    let mut weights = balancer.weights(time);
    weights.retain(|_, period| period.weight > 0);
    let total = weights.values().map(|period| period.weight as f64).sum();
    // A closing call without a reply may be routed at any later time.
    let has_ended =
        |call: &Call| call.sent.precedes(time) && (call.acknowledged.is_some() || !call.is_closing);
    let overlapping: Vec<&Call> =
        calls.iter().copied().filter(|call| !has_ended(call) && !time.precedes(call.sent)).collect();
    let tally = |calls: &[&Call]| {
        let mut counts: BTreeMap<Option<u32>, (usize, Span)> = BTreeMap::new();
        for call in
            calls.iter().filter(|call| backend_of(call).is_none_or(|backend| weights.contains_key(&backend)))
        {
            let (count, last) = counts.entry(backend_of(call)).or_insert((0, call.sent));
            (*count, *last) = (*count + 1, call.sent);
        }
        (counts.values().map(|(count, _)| count).sum::<usize>(), counts)
    };
    let ((all, counted), (all_possible, possible)) = (tally(window), tally(&overlapping));
    let share = |(&backend, &Period { weight, set_by, .. }): (&u32, &Period)| {
        let [own, own_possible, unanswered] =
            [counted.get(&Some(backend)), possible.get(&Some(backend)), possible.get(&None)]
                .map(|found| found.map_or(0, |(count, _)| *count));
        Share {
            balancer: number,
            backend,
            sharing: balancer.sharing(),
            calls: (own, all),
            weight: (weight as f64, total),
            uncounted: (own_possible - own + unanswered, (all_possible - all) - (own_possible - own)),
            ops: [set_by].into_iter().chain(counted.get(&Some(backend)).map(|(_, last)| *last)).collect(),
        }
    };
    weights.iter().filter(|_| all > 0).map(share).collect()
}

impl Recorded {
    /// Reports skewed shares. Returns how many calls were compared with weights.
    pub(super) fn check_shares(
        &self,
        findings: &mut Findings,
        budget: &Budget<'_>,
    ) -> Result<usize, Undecided> {
        let mut shares = Vec::new();
        for (number, balancer) in &self.weights.balancers {
            budget.check(0, 0)?;
            let calls: Vec<&Call> =
                self.calls.list.iter().filter(|call| call.balancer == Some(*number)).collect();
            for window in windows(balancer, &calls).values() {
                budget.check(0, 2 * size_of_val(&shares[..]))?;
                shares.extend(measure(*number, balancer, window, &calls));
            }
        }
        for share in shares.iter().filter(|share| share.is_skewed(shares.len())) {
            let Share { calls: (calls, all), weight: (weight, total), ref ops, .. } = *share;
            report(findings, "skew", ops, || {
                let (balancer, backend) = (self.nodes.name(share.balancer), self.nodes.name(share.backend));
                let due = all as f64 * weight / total;
                format!(
                    "{balancer} sent {calls} of {all} calls to {backend}, whose weight of {weight} in {total} is worth {due:.0}"
                )
            });
        }
        Ok(shares.iter().map(|share| share.calls.0).sum())
    }
}

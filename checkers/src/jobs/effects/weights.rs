//! Tracks when the weights of each balancer are certain, and checks that drained backends get no calls.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op};

use super::{Recorded, number};
use crate::Budget;
use crate::describe::returned;
use crate::findings::Findings;
use crate::jobs::{Span, is_closing, report};
use crate::recorder::KeyTable;
use crate::sort::OrderBy;
use crate::undecided::Undecided;

/// How a load balancer promises to distribute calls among its backends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sharing {
    /// Each rotation gives each backend as many calls as its weight.
    Rotation,
    /// The backend of each call is chosen randomly by weight, independently of other calls.
    Random,
    /// The only promise is that a backend with weight 0 gets no calls.
    Other,
}

/// A `configure` that was not refused.
#[derive(Clone, Copy, Debug)]
struct Request {
    span: Span,
    weight: u64,
    is_acknowledged: bool,
    is_closing: bool,
}

/// A time in which a backend certainly has one weight.
#[derive(Clone, Copy, Debug)]
pub(super) struct Period {
    pub(super) weight: u64,
    /// The request that set the weight. The period begins when it ends.
    pub(super) set_by: Span,
    until: u32,
}

#[derive(Debug, Default)]
pub(super) struct Balancer {
    /// How the balancer says it distributes calls, with the first reply that said so.
    promise: Option<(Sharing, Span)>,
    /// The `configure` requests for each backend. `finish` turns them into periods with a known weight.
    requests: BTreeMap<u32, Vec<Request>>,
    periods: BTreeMap<u32, Vec<Period>>,
    /// The times in which a weight may change, in the order of their beginnings.
    pub(super) changes: Vec<Range<u32>>,
}

impl Balancer {
    /// The weight of a backend, if it is certain for this whole time.
    fn weight(&self, backend: u32, time: Span) -> Option<Period> {
        let periods = self.periods.get(&backend)?;
        let period = periods[..periods.partition_point(|period| period.set_by.precedes(time))].last()?;
        (time.ended < period.until).then_some(*period)
    }

    /// The backends whose weights are certain for this whole time.
    pub(super) fn weights(&self, time: Span) -> BTreeMap<u32, Period> {
        self.periods.keys().filter_map(|backend| Some((*backend, self.weight(*backend, time)?))).collect()
    }

    pub(super) fn sharing(&self) -> Sharing {
        self.promise.map_or(Sharing::Other, |(sharing, _)| sharing)
    }

    fn finish(&mut self, closing: u32) {
        // A request from before the closing phase can have no effect in it.
        let last_effect = |request: &Request| match request.span {
            span if request.is_acknowledged => span.ended,
            span if !request.is_closing && span.invoked < closing => closing,
            _ => u32::MAX,
        };
        for (backend, mut requests) in std::mem::take(&mut self.requests) {
            requests.order_by(|request| request.span.invoked);
            // For each weight, the last event at which an earlier request may still set it.
            let mut pending: BTreeMap<u64, u32> = BTreeMap::new();
            let mut runs = requests.chunk_by(|one, next| one.weight == next.weight).peekable();
            while let Some(run) = runs.next() {
                let (Request { weight, span: first, .. }, until) =
                    (run[0], runs.peek().map_or(u32::MAX, |next| next[0].span.invoked));
                pending.retain(|_, end| *end > first.invoked);
                let calm = pending
                    .iter()
                    .filter(|(other, _)| **other != weight)
                    .map(|(_, end)| *end)
                    .max()
                    .unwrap_or(0);
                let decisive =
                    run.iter().filter(|request| request.is_acknowledged && request.span.invoked >= calm);
                let set_by = decisive
                    .map(|request| request.span)
                    .min_by_key(|span| span.ended)
                    .filter(|span| span.ended < until);
                let last = run.iter().map(last_effect).max().unwrap_or(0);
                self.periods.entry(backend).or_default().extend(set_by.map(|set_by| Period {
                    weight,
                    set_by,
                    until,
                }));
                self.changes.push(first.invoked..set_by.map_or(last, |span| span.ended));
                pending.entry(weight).and_modify(|end| *end = last.max(*end)).or_insert(last);
            }
        }
        self.changes.order_by(|change| change.start);
    }
}

#[derive(Debug, Default)]
pub(super) struct Weights {
    pub(super) balancers: BTreeMap<u32, Balancer>,
    /// The index of the event that began the closing phase, in which all faults are healed.
    closing: Option<u32>,
    requests: usize,
}

impl Weights {
    pub(super) fn observe(&mut self, invoke: &Op) {
        self.closing =
            self.closing.into_iter().chain(is_closing(invoke).then_some(invoke.index as u32)).min();
    }

    pub(super) fn add(
        &mut self,
        node: u32,
        pair: &Pair<'_>,
        nodes: &mut KeyTable,
        findings: &mut Findings,
    ) -> Result<(), String> {
        let (asked, span, balancer) =
            (&pair.invoke.value, Span::of(pair), self.balancers.entry(node).or_default());
        if pair.outcome() == Kind::Fail {
            return Ok(());
        }
        let backend = nodes.number(asked["backend"].as_str().ok_or("`backend` is not a string")?);
        let (weight, is_acknowledged) = (number(asked, "weight")?, pair.outcome() == Kind::Ok);
        let request = Request { span, weight, is_acknowledged, is_closing: is_closing(pair.invoke) };
        balancer.requests.entry(backend).or_default().push(request);
        self.requests += 1;
        if let Some(reply) = returned(pair) {
            let sharing = match reply["sharing"].as_str() {
                Some("rotation") => Sharing::Rotation,
                Some("random") | None => Sharing::Random,
                Some("other") => Sharing::Other,
                Some(_) => return Err("`sharing` is not rotation, random or other".to_owned()),
            };
            let (promised, first) = *balancer.promise.get_or_insert((sharing, span));
            if promised != sharing {
                report(findings, "changed", &[first, span], || {
                    format!("two replies of {} promise a different `sharing`", nodes.name(node))
                });
            }
        }
        Ok(())
    }

    pub(super) fn finish(&mut self) {
        for balancer in self.balancers.values_mut() {
            balancer.finish(self.closing.unwrap_or(u32::MAX));
        }
    }

    pub(super) fn bytes(&self) -> usize {
        4 * self.requests * size_of::<Request>() + 2 * self.balancers.len() * size_of::<Balancer>()
    }
}

impl Recorded {
    /// Reports calls that a backend answered or applied although it was drained during the whole call.
    pub(super) fn check_drains(&self, findings: &mut Findings, budget: &Budget<'_>) -> Result<(), Undecided> {
        let drain = |balancer: u32, backend, time| {
            Some(
                self.weights
                    .balancers
                    .get(&balancer)?
                    .weight(backend, time)
                    .filter(|period| period.weight == 0)?
                    .set_by,
            )
        };
        let balancers: BTreeSet<u32> = self
            .calls
            .list
            .iter()
            .filter_map(|call| call.balancer)
            .chain(self.weights.balancers.keys().copied())
            .collect();
        for call in &self.calls.list {
            let (Some((balancer, answer)), backend) =
                (call.balancer.zip(call.acknowledged), call.steps[0].backend)
            else {
                continue;
            };
            if let Some(drained) = drain(balancer, backend, answer) {
                report(findings, "drained", &[drained, answer], || {
                    let (balancer, backend) = (self.nodes.name(balancer), self.nodes.name(backend));
                    format!(
                        "{balancer} sent call {} to {backend}, although it had drained that backend",
                        call.id
                    )
                });
            }
        }
        for ((place, entry), step) in self.ledgers.entries().zip(0..) {
            budget.check(step, 0)?;
            let Some(call) = self
                .calls
                .get(entry.id)
                .filter(|call| !call.is_saga && call.steps[0].backend != place.backend)
            else {
                continue;
            };
            let shown = self.ledgers.at(place).1;
            let time = Span { ended: call.acknowledged.unwrap_or(shown).ended, ..call.sent };
            // Without a reply, the call may have gone through any balancer.
            let possible = balancers
                .iter()
                .filter(|other| call.acknowledged.is_none() || call.balancer == Some(**other));
            let drains: Option<Vec<Span>> =
                possible.map(|balancer| drain(*balancer, place.backend, time)).collect();
            if let Some(drains) = drains {
                report(findings, "drained", &[&drains[..], &[call.sent, shown]].concat(), || {
                    format!(
                        "{} applied call {}, although it had been drained",
                        self.nodes.name(place.backend),
                        call.id
                    )
                });
            }
        }
        Ok(())
    }
}

//! Whether each balancer shares the closing calls by the weights of its backends.
//!
//! A *window* is a time in which the known weights of a balancer do not change. Backends of unknown weight
//! are left out, and the others are compared with each other.

use std::collections::BTreeMap;

use rashomon_core::history::Pair;
use rashomon_core::{Kind, Op};

use super::{Span, is_closing, number, report};
use crate::describe::returned;
use crate::recorder::Findings;

/// The probability that a correct random policy is reported, in a whole history.
const FALSE_POSITIVE: f64 = 1e-9;
/// The most backends of one balancer. Each window takes time for each.
const MAX_BACKENDS: usize = 1_000;

/// What a balancer promises about the shares.
#[derive(Clone, Copy, Debug, Default)]
enum Sharing {
    /// They are exact, except for one rotation.
    Rotation,
    /// Each call is an independent draw.
    #[default]
    Random,
    /// Only that a drained backend gets no calls.
    Other,
}

#[derive(Debug, Default)]
struct Backend {
    /// Its weight and the operation that set it, if that is certain.
    weight: Option<(u64, Span)>,
    /// The weight in the last `configure`, and how many such requests are open.
    asked: u64,
    open: u32,
    /// Whether an earlier request may still change the weight. None from before the closing phase can do that
    /// in it.
    is_in_doubt: bool,
    /// Its calls in this window, and the last of them.
    calls: u64,
    last: Option<Span>,
}

#[derive(Debug, Default)]
struct Balancer {
    sharing: Sharing,
    backends: BTreeMap<String, Backend>,
    /// The event at which the window began.
    since: u64,
    open: u64,
    /// Calls that may have been assigned in this window, and are not counted.
    uncounted: u64,
}

/// What one backend got in one window.
#[derive(Debug)]
struct Share {
    balancer: String,
    backend: String,
    sharing: Sharing,
    /// Its own part, and that of all backends.
    calls: (u64, u64),
    weight: (f64, f64),
    uncounted: u64,
    ops: Vec<Span>,
}

impl Share {
    /// `tests` is the number of shares in the history.
    fn is_skewed(&self, tests: usize) -> bool {
        let (calls, all) = (self.calls.0 as f64, self.calls.1 as f64);
        if self.weight.0 == 0.0 {
            return calls > 0.0;
        }
        let due = self.weight.0 / self.weight.1;
        let excess = ((calls - due * all).abs() - self.uncounted as f64).max(0.0);
        match self.sharing {
            Sharing::Rotation => excess > self.weight.1,
            Sharing::Random => {
                // Chernoff's bound for the tails of the binomial distribution, by the Kullback-Leibler
                // divergence.
                let seen = due + (excess / all).copysign(calls - due * all);
                let term = |seen: f64, due: f64| if seen > 0.0 { seen * (seen / due).ln() } else { 0.0 };
                all * (term(seen, due) + term(1.0 - seen, 1.0 - due))
                    > (2.0 * tests as f64 / FALSE_POSITIVE).ln()
            }
            Sharing::Other => false,
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Shares {
    balancers: BTreeMap<String, Balancer>,
    shares: Vec<Share>,
}

impl Balancer {
    /// Ends the window at an event, and begins the next.
    fn end_window(&mut self, name: &str, at: u64, shares: &mut Vec<Share>) {
        let calls = self.backends.values().map(|backend| backend.calls).sum();
        let weights = self.backends.values().filter_map(|backend| Some(backend.weight?.0 as f64)).sum();
        for (backend, state) in self.backends.iter_mut().filter(|_| calls > 0) {
            let Some((weight, configured)) = state.weight else { continue };
            shares.push(Share {
                balancer: name.to_owned(),
                backend: backend.clone(),
                sharing: self.sharing,
                calls: (std::mem::take(&mut state.calls), calls),
                weight: (weight as f64, weights),
                uncounted: self.uncounted,
                ops: [configured].into_iter().chain(state.last.take()).collect(),
            });
        }
        (self.since, self.uncounted) = (at, self.open);
    }
}

fn balancer_of(invoke: &Op) -> &str {
    invoke.node.as_deref().unwrap_or("the balancer")
}

fn configuration(invoke: &Op) -> Result<(&str, u64), String> {
    Ok((
        invoke.value["backend"].as_str().ok_or("`backend` is not a string")?,
        number(&invoke.value, "weight")?,
    ))
}

impl Shares {
    pub(super) fn begin(&mut self, invoke: &Op) {
        let name = balancer_of(invoke);
        if invoke.f == "call" && is_closing(invoke) {
            let balancer = self.balancers.entry(name.to_owned()).or_default();
            balancer.open += 1;
            balancer.uncounted += 1;
        } else if invoke.f == "configure"
            && let Ok((backend, weight)) = configuration(invoke)
        {
            let balancer = self.balancers.entry(name.to_owned()).or_default();
            let known = balancer.backends.get(backend).and_then(|backend| backend.weight);
            if known.is_some_and(|(known, _)| known != weight) {
                balancer.end_window(name, invoke.index, &mut self.shares);
            }
            let backend = balancer.backends.entry(backend.to_owned()).or_default();
            backend.weight.take_if(|(known, _)| *known != weight);
            backend.is_in_doubt = match backend.open {
                0 => backend.is_in_doubt && !is_closing(invoke),
                _ => backend.is_in_doubt || backend.asked != weight,
            };
            (backend.asked, backend.open) = (weight, backend.open + 1);
        }
    }

    pub(super) fn end_configure(&mut self, pair: &Pair<'_>) -> Result<(), String> {
        let (name, (backend, weight), span) =
            (balancer_of(pair.invoke), configuration(pair.invoke)?, Span::of(pair));
        let balancer = self.balancers.entry(name.to_owned()).or_default();
        if balancer.backends.len() > MAX_BACKENDS {
            return Err(format!("a balancer has more than {MAX_BACKENDS} backends"));
        }
        let state = balancer.backends.entry(backend.to_owned()).or_default();
        let is_indeterminate = pair.outcome() == Kind::Info;
        state.is_in_doubt |= is_indeterminate;
        state.open -= u32::from(!(is_indeterminate && is_closing(pair.invoke)));
        let Some(reply) = returned(pair) else { return Ok(()) };
        if state.weight.is_none() && !state.is_in_doubt {
            balancer.end_window(name, span.ended.into(), &mut self.shares);
            balancer.backends.entry(backend.to_owned()).or_default().weight = Some((weight, span));
        }
        balancer.sharing = match reply["sharing"].as_str() {
            Some("rotation") => Sharing::Rotation,
            Some("random") | None => Sharing::Random,
            Some("other") => Sharing::Other,
            Some(_) => return Err("`sharing` is not rotation, random or other".to_owned()),
        };
        Ok(())
    }

    /// Counts a closing call for its backend. One that did not succeed stays open, since it may be assigned
    /// at any time.
    pub(super) fn end_call(&mut self, pair: &Pair<'_>) {
        let Some(reply) = returned(pair).filter(|_| is_closing(pair.invoke)) else { return };
        let Some(balancer) = self.balancers.get_mut(balancer_of(pair.invoke)) else { return };
        balancer.open -= 1;
        if pair.invoke.index > balancer.since {
            balancer.uncounted -= 1;
            let backend = reply["backend"].as_str().and_then(|name| balancer.backends.get_mut(name));
            if let Some(backend) = backend.filter(|backend| backend.weight.is_some()) {
                (backend.calls, backend.last) = (backend.calls + 1, Some(Span::of(pair)));
            }
        }
    }

    /// Reports skewed shares. Returns how many calls were compared with weights.
    pub(super) fn check(&mut self, findings: &mut Findings) -> usize {
        for (name, balancer) in &mut self.balancers {
            balancer.end_window(name, u64::MAX, &mut self.shares);
        }
        for share in self.shares.iter().filter(|share| share.is_skewed(self.shares.len())) {
            let Share { balancer, backend, calls: (calls, all), weight: (weight, total), ops, .. } = share;
            report(findings, "skew", ops, || {
                format!(
                    "{balancer} sent {calls} of {all} calls to {backend}, whose weight is {weight} of {total}"
                )
            });
        }
        self.shares.iter().map(|share| share.calls.0 as usize).sum()
    }

    pub(super) fn bytes(&self) -> usize {
        let backends: usize = self.balancers.values().map(|balancer| 1 + balancer.backends.len()).sum();
        2 * (size_of_val(&self.shares[..]) + backends * size_of::<Backend>())
    }
}

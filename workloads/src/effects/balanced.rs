//! Calls through load balancers, and changes of their weights.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IteratorRandom;
use rashomon_core::generator::{GeneratorContext, Invocation, Next};
use rashomon_core::{Kind, Op, Time};
use serde_json::json;

use super::{AT_ONCE, Cluster, closing, invocation, position};

/// The time between two changes of a weight. It is long enough that most weights stay the same while their
/// backend fails and recovers.
const RECONFIGURE: Duration = Duration::from_secs(1);
/// How many calls per backend are sent to measure a balancer's distribution, once before and once after it
/// drains a backend. That is about 16 rotations, however many backends there are.
const MEASURED: usize = 40;
/// During that measurement, a weight is set again to its current value after every this many calls.
const RELOAD_EVERY: usize = 4;

/// What clients know about the weight of one backend at one balancer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Weight {
    Unknown,
    /// A request is changing the weight. If it fails, the weight stays as given here, if that was known.
    Changing(Option<u64>),
    Known(u64),
    /// A request with an unknown outcome may still change the weight, at any time until the faults are over.
    InDoubt,
}

#[derive(Debug, Default)]
pub(super) struct Balanced {
    /// The weight of each backend at the first balancer, then at the second, and so on. The list grows as the
    /// weights are first set.
    weights: Vec<Weight>,
    /// When to change a weight next. The delay starts with the first call after a change, so that there are
    /// calls between changes even at a low rate.
    next_change: Option<Time>,
    /// The remaining operations of the closing phase. An entry `None` means waiting for all operations in
    /// progress.
    script: VecDeque<Option<Invocation>>,
    /// How long the operations of `script` may take. If clients are few and slow, fewer calls are measured.
    budget: Duration,
    /// When the time of `budget` ends.
    deadline: Option<Time>,
}

impl Cluster {
    /// A request that sets the weight of a backend at a balancer. `pair` is `balancer * backends + backend`.
    fn configure(&self, pair: usize, weight: u64) -> Invocation {
        let (balancer, backend) = (pair / self.backends.len(), pair % self.backends.len());
        let value = json!({"backend": self.backends[backend], "weight": weight});
        invocation("configure", value, Some(self.balancers[balancer]))
    }
}

impl Balanced {
    pub(super) fn next(&mut self, cluster: &mut Cluster, context: &mut GeneratorContext<'_>) -> Invocation {
        let (pairs, rng) = (cluster.balancers.len() * cluster.backends.len(), &mut *context.rng);
        if self.weights.len() < pairs {
            self.weights.push(Weight::Unknown);
            let weight = if cluster.keeps_routes { 1 } else { rng.random_range(1..=4) };
            return cluster.configure(self.weights.len() - 1, weight);
        }
        if !cluster.keeps_routes && context.now >= *self.next_change.get_or_insert(context.now + RECONFIGURE)
        {
            self.next_change = None;
            let pair = rng.random_range(0..pairs);
            // The first backend is never drained, so one is always left.
            let allowed = u64::from(pair % cluster.backends.len() == 0)..=4;
            let others = allowed.filter(|weight| self.weights[pair] != Weight::Known(*weight));
            return cluster.configure(pair, others.choose(rng).expect("only one weight is left out"));
        }
        cluster.call(rng.random_ratio(1, 3), &json!([["any", rng.random_range(1..=9)]]))
    }

    /// Prepares for weights that are set in any order.
    pub(super) fn track_all_weights(&mut self, cluster: &Cluster) {
        self.weights.resize(cluster.balancers.len() * cluster.backends.len(), Weight::Unknown);
    }

    pub(super) fn update(&mut self, cluster: &Cluster, op: &Op) {
        if op.f == "call" && matches!(op.kind, Kind::Fail | Kind::Info) {
            // Stop here: one dropped call is already a violation, and each further call might wait for a
            // timeout.
            self.script.clear();
        }
        if op.f == "configure"
            && let Some(balancer) = position(&cluster.balancers, op.node.as_deref())
            && let Some(backend) = position(&cluster.backends, op.value["backend"].as_str())
            && let Some(weight) = self.weights.get_mut(balancer * cluster.backends.len() + backend)
        {
            *weight = match (*weight, op.kind) {
                (Weight::InDoubt, _) | (_, Kind::Info) | (Weight::Changing(_), Kind::Invoke) => {
                    Weight::InDoubt
                }
                (Weight::Known(before), Kind::Invoke) => Weight::Changing(Some(before)),
                (Weight::Unknown, Kind::Invoke) => Weight::Changing(None),
                (_, Kind::Ok) => op.value["weight"].as_u64().map_or(Weight::Unknown, Weight::Known),
                (Weight::Changing(Some(before)), Kind::Fail) => Weight::Known(before),
                (_, Kind::Fail) => Weight::Unknown,
            };
        }
    }

    /// Plans the operations after all faults are healed. Known weights are not set again first, because that
    /// could repair, and so hide, the damage of a fault.
    pub(super) fn close(&mut self, cluster: &mut Cluster, timeout: Duration) {
        self.budget = 15 * timeout;
        let backends = cluster.backends.len();
        let measured = MEASURED * backends.max(3);
        for (balancer, first) in cluster.balancers.clone().into_iter().zip((0..).step_by(backends)) {
            let known = |pair: usize| match self.weights.get(pair) {
                Some(Weight::Known(weight @ 1..)) => Some(*weight),
                _ => None,
            };
            let set = |pair| Some(closing(cluster.configure(pair, known(pair).unwrap_or(2))));
            self.script.extend((first..first + backends).filter(|pair| known(*pair).is_none()).map(set));
            self.script.push_back(None);
            let reload = set(first);
            for number in 1..=2 * measured {
                let call = cluster.call(false, &json!([["any", 1]]));
                self.script.push_back(Some(closing(Invocation { node: Some(balancer), ..call })));
                if number == measured && backends > 1 {
                    self.script.push_back(Some(closing(cluster.configure(first + 1, 0))));
                } else if number < measured && number % RELOAD_EVERY == 0 {
                    self.script.push_back(reload.clone());
                }
            }
        }
    }

    pub(super) fn next_closing(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let open = context.threads - context.free.len();
        while open == 0 && self.script.front() == Some(&None) {
            self.script.pop_front();
        }
        let now = context.active_now();
        if self.script.is_empty() || now >= *self.deadline.get_or_insert(now + self.budget) {
            return Next::Done;
        }
        match self.script.pop_front_if(|next| next.is_some() && open < AT_ONCE).flatten() {
            Some(invocation) => Next::Do(context.thread(), invocation),
            None => Next::Wait(None),
        }
    }
}

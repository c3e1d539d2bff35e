//! Calls through a service mesh, and an operator who changes its rules meanwhile.

use std::collections::VecDeque;
use std::time::Duration;

use rand::RngExt;
use rand::seq::IndexedRandom;
use rashomon_core::generator::{GeneratorContext, Invocation, Next};
use rashomon_core::{Kind, NodeId, Op, Rng, Time, Value};
use serde_json::json;

use super::{AT_ONCE, Cluster, closing, invocation};

/// The time between two requests of the operator.
const PAUSE: Duration = Duration::from_millis(40);
/// The longest time for which rules stay after they were applied. Some faults begin and end within it.
const LONGEST_HOLD: Duration = Duration::from_millis(1500);
/// How long the operator waits for a revision to be applied, before the next one replaces it.
const ROLLOUT_TIMEOUT: Duration = Duration::from_secs(3);
/// How many closing calls each caller sends to test a denied caller, or an instance without traffic.
const FEW: usize = 10;
/// How many closing calls an instance is expected to get, so that it does not get none by chance.
const PER_INSTANCE: usize = 26;
/// How many closing calls of each caller are needed to distinguish a share of 10% from one of 50%.
const FOR_SPLIT: usize = 80;

#[derive(Clone, Debug, Default)]
struct Rules {
    stable: Vec<NodeId>,
    canary: Vec<NodeId>,
    percent: u64,
    denied: Vec<NodeId>,
}

impl Rules {
    /// Half of the backends are canaries, which get no calls yet.
    fn initial(backends: &[NodeId]) -> Rules {
        let (stable, canary) = backends.split_at(backends.len().div_ceil(2));
        Rules { stable: stable.to_vec(), canary: canary.to_vec(), ..Rules::default() }
    }

    /// The next rules if all instances must keep getting calls: a canary appears, or is promoted.
    fn with_equal_shares(&self, backends: &[NodeId]) -> Rules {
        if self.canary.is_empty() {
            let rules = Rules::initial(backends);
            Rules { percent: (100 * rules.canary.len() / backends.len()) as u64, ..rules }
        } else {
            Rules { stable: backends.to_vec(), ..Rules::default() }
        }
    }

    fn request(&self, revision: u64) -> Invocation {
        let Rules { stable, canary, percent, denied } = self;
        let value = json!({"revision": revision, "stable": stable, "canary": canary, "percent": percent, "denied": denied});
        invocation("apply", value, None)
    }

    /// Moves all calls to one version if the other has no instance.
    fn routable(mut self) -> Rules {
        if self.canary.is_empty() {
            self.percent = 0;
        } else if self.stable.is_empty() {
            self.percent = 100;
        }
        self
    }

    /// Shifts traffic, adds or removes an instance, or allows or denies a caller.
    fn change(&mut self, cluster: &Cluster, rng: &mut Rng) {
        let any = |nodes: &[NodeId], rng: &mut Rng| *nodes.choose(rng).expect("each role has a node");
        match rng.random_range(0..3) {
            0 => self.percent = [0, 0, 10, 50, 100, 100][rng.random_range(0..6)],
            1 => {
                let (backend, count) = (any(&cluster.backends, rng), self.stable.len() + self.canary.len());
                if !self.stable.contains(&backend) && !self.canary.contains(&backend) {
                    (if rng.random_bool(0.5) { &mut self.stable } else { &mut self.canary }).push(backend);
                } else if count > 1 {
                    self.stable.retain(|other| *other != backend);
                    self.canary.retain(|other| *other != backend);
                }
            }
            _ if self.denied.is_empty() || rng.random_ratio(1, 4) => {
                self.denied = vec![any(&cluster.callers, rng)];
            }
            _ => self.denied.clear(),
        }
    }
}

/// What the closing phase does next.
#[derive(Debug)]
enum Step {
    Apply(Rules),
    /// Sends these rules as revision 0, like a request that was delayed for long. They must have no effect.
    ApplyOutdated(Rules),
    /// Polls until the latest revision is applied. Calls go on meanwhile.
    AwaitRollout,
    /// Sends this many calls, from the callers in turn.
    Calls(usize),
}

#[derive(Debug, Default)]
pub(super) struct Meshed {
    /// The latest rules that were sent, and their revision.
    rules: Option<Rules>,
    revision: u64,
    /// The latest revision that the control plane has acknowledged.
    acknowledged: u64,
    /// Whether the last poll has shown that this revision, or a later one, is applied.
    is_applied: bool,
    /// Whether a request of the operator is open. There is at most one.
    is_busy: bool,
    /// When the operator may send the next request. The pause starts with the first call after a request, so
    /// that there are calls in between even at a low rate.
    next_request: Option<Time>,
    next_change: Time,
    /// For how long the latest rules stay once they are applied.
    hold: Duration,

    /// The remaining steps of the closing phase.
    script: VecDeque<Step>,
    /// How long a rollout of the closing phase may take.
    timeout: Duration,
    /// When the current step of the script began, in active time.
    step_began: Option<Time>,
}

impl Meshed {
    pub(super) fn next(&mut self, cluster: &mut Cluster, context: &mut GeneratorContext<'_>) -> Invocation {
        let (now, rng) = (context.now, &mut *context.rng);
        if self.rules.is_none() || self.is_operator_due(now) {
            self.next_request = None;
            if now >= self.next_change {
                let mut rules = self.rules.take().unwrap_or_else(|| Rules::initial(&cluster.backends));
                if cluster.keeps_routes {
                    rules = rules.with_equal_shares(&cluster.backends);
                } else {
                    (0..rng.random_range(1..=3)).for_each(|_| rules.change(cluster, rng));
                }
                // Some revisions are replaced while they are still on their way.
                self.next_change = if rng.random_ratio(1, 5) { now } else { now + ROLLOUT_TIMEOUT };
                self.hold = LONGEST_HOLD.mul_f64(rng.random());
                return self.apply(rules.routable());
            }
            // A poll of applied rules shows whether the control plane still has them.
            if !self.is_applied || rng.random_ratio(1, 10) {
                return rollout();
            }
        }
        cluster.call(rng.random_ratio(1, 3), &json!([["any", rng.random_range(1..=9)]]))
    }

    fn is_operator_due(&mut self, now: Time) -> bool {
        !self.is_busy && now >= *self.next_request.get_or_insert(now + PAUSE)
    }

    fn apply(&mut self, rules: Rules) -> Invocation {
        self.revision += 1;
        self.rules.insert(rules).request(self.revision)
    }

    /// Completes the rules that a user has typed, with the latest rules.
    pub(super) fn adopt(&mut self, cluster: &Cluster, typed: &Value) -> Result<Invocation, String> {
        let mut rules = self.rules.clone().unwrap_or_else(|| Rules::initial(&cluster.backends));
        for (name, list, known) in [
            ("stable", &mut rules.stable, &cluster.backends),
            ("canary", &mut rules.canary, &cluster.backends),
            ("denied", &mut rules.denied, &cluster.callers),
        ] {
            if let Some(names) = typed[name].as_array() {
                let node = |name: &Value| name.as_str()?.parse().ok().filter(|node| known.contains(node));
                let nodes = names.iter().map(node).collect::<Option<_>>();
                *list =
                    nodes.ok_or_else(|| format!("`{name}` lists a node of another role; see `status`"))?;
            }
        }
        rules.percent = typed["percent"].as_u64().unwrap_or(rules.percent);
        let mut listed = [&rules.stable[..], &rules.canary].concat();
        listed.sort_unstable();
        if listed.windows(2).any(|pair| pair[0] == pair[1]) {
            return Err("an instance has only one version".to_owned());
        }
        if rules.percent < 100 && rules.stable.is_empty() || rules.percent > 0 && rules.canary.is_empty() {
            return Err("a version that gets calls needs an instance".to_owned());
        }
        Ok(self.apply(rules))
    }

    pub(super) fn update(&mut self, op: &Op) {
        let number = |name: &str| op.value[name].as_u64().unwrap_or(0);
        if matches!(op.f.as_str(), "apply" | "rollout") {
            self.is_busy = op.kind == Kind::Invoke;
        }
        match (op.f.as_str(), op.kind) {
            ("apply", Kind::Invoke) => self.is_applied = false,
            ("apply", Kind::Ok) => self.acknowledged = self.acknowledged.max(number("revision")),
            ("rollout", Kind::Ok) => {
                self.is_applied = number("applied") >= number("revision").max(self.acknowledged);
                if self.is_applied {
                    self.next_change = self.next_change.min(op.time + self.hold);
                }
            }
            // Stop the closing phase: this is already a violation, and each further request might wait for a
            // timeout.
            ("call" | "apply", Kind::Fail | Kind::Info) => self.script.clear(),
            _ => {}
        }
    }

    /// Plans the operations after all faults are healed: each kind of change, with calls during and after it.
    /// The present rules are tested first, because a new revision could repair, and so hide, the damage of a
    /// fault.
    pub(super) fn close(&mut self, cluster: &Cluster, timeout: Duration) {
        let all = Rules::initial(&cluster.backends);
        let (first, last) = (cluster.backends[0], cluster.backends[cluster.backends.len() - 1]);
        let only_first = Rules { stable: vec![first], canary: Vec::new(), ..all.clone() };
        let only_last = Rules { stable: vec![last], ..only_first.clone() };
        let changes = [
            (all.clone(), FEW),
            (Rules { percent: 100, ..all.clone() }, FEW),
            (only_first, FEW),
            (Rules { percent: 50, ..all.clone() }, PER_INSTANCE * 2 * all.stable.len()),
            (Rules { percent: 10, ..all.clone() }, FOR_SPLIT),
            (Rules { percent: 50, denied: vec![cluster.callers[0]], ..all.clone() }, FEW),
            (only_last, FEW),
        ];
        let test = |calls| [Step::AwaitRollout, Step::Calls(calls * cluster.callers.len())];
        self.script = test(FEW).into();
        for (rules, calls) in changes {
            self.script.push_back(Step::Apply(rules.routable()));
            self.script.extend(test(calls));
        }
        self.script.push_back(Step::ApplyOutdated(all));
        self.script.extend(test(FEW));
        (self.timeout, self.is_applied) = (timeout, false);
    }

    pub(super) fn next_closing(
        &mut self,
        cluster: &mut Cluster,
        context: &mut GeneratorContext<'_>,
    ) -> Next<Invocation> {
        let now = context.active_now();
        // If clients are few and slow, fewer calls are measured.
        let is_late = |began: &mut Option<Time>| now >= *began.get_or_insert(now) + self.timeout;
        while match self.script.front() {
            Some(Step::AwaitRollout) => self.is_applied,
            Some(Step::Calls(calls)) => *calls == 0 || is_late(&mut self.step_began),
            Some(Step::Apply(_) | Step::ApplyOutdated(_)) | None => false,
        } {
            self.script.pop_front();
            self.step_began = None;
        }
        let is_overdue = is_late(&mut self.step_began);
        if !self.script.is_empty() && context.threads - context.free.len() >= AT_ONCE {
            return Next::Wait(None);
        }
        let is_due = self.is_operator_due(context.now);
        let invocation = match self.script.pop_front() {
            None => return Next::Done,
            Some(Step::Apply(rules)) => self.apply(rules),
            Some(Step::ApplyOutdated(rules)) => rules.request(0),
            Some(Step::AwaitRollout) if is_due && is_overdue => {
                self.script.clear();
                invocation("rollout", json!({"overdue": true}), None)
            }
            Some(Step::AwaitRollout) => {
                self.script.push_front(Step::AwaitRollout);
                if is_due { rollout() } else { closing_call(cluster) }
            }
            Some(Step::Calls(calls)) => {
                self.script.push_front(Step::Calls(calls - 1));
                closing_call(cluster)
            }
        };
        if invocation.f != "call" {
            self.next_request = None;
        }
        Next::Do(context.thread(), closing(invocation))
    }
}

fn rollout() -> Invocation {
    invocation("rollout", json!({}), None)
}

/// A call from the next caller in turn.
fn closing_call(cluster: &mut Cluster) -> Invocation {
    let caller = cluster.callers[cluster.last_id as usize % cluster.callers.len()];
    Invocation { node: Some(caller), ..cluster.call(false, &json!([["any", 1]])) }
}

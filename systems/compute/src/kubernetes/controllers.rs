//! The controllers. Each compares the cache with the desired state, and writes the next step (Borg, 4).

use rand::RngExt;
use rashomon_kit::FailureDetector;
use rashomon_kit::worker::{Kind, State};

use super::bugs::FORCED_DELETION;
use super::informer::Cache;
use super::objects::{Cached, Object, PODS, Pod};
use super::protocol::{Cx, Probe};
use crate::cluster::api::Spec;
use crate::cluster::store::{Expect, Write};

/// How many ended pods stay in the store.
const ENDED_PODS: usize = 3;
/// How many ticks a controller waits for a pod that it created to appear in its cache. It may never appear,
/// if it was created and deleted between two lists.
const EXPECTATION_TIMEOUT: u32 = 20;

type Pods<'a> = [Cached<'a, Pod>];

/// The pods that were created and are not in the cache yet, each with its key and age. They count as
/// replicas, since each pass would otherwise create more pods.
#[derive(Default)]
pub(super) struct Expectations(Vec<(String, Spec, u32)>);

impl Expectations {
    pub(super) fn observe(&mut self, key: &str) {
        self.0.retain(|(expected, ..)| expected != key);
    }

    pub(super) fn tick(&mut self) {
        self.0.retain_mut(|(.., age)| {
            *age += 1;
            *age < EXPECTATION_TIMEOUT
        });
    }
}

/// Runs every controller once.
pub(super) fn reconcile(
    cache: &Cache,
    nodes: &FailureDetector,
    expectations: &mut Expectations,
    cx: &mut Cx<'_>,
) -> Vec<Write> {
    let pods = cache.pods();
    let sets = cache.select(|object| if let Object::ReplicaSet(set) = object { Some(set) } else { None });
    let mut pass = Pass { cache, pods: &pods, sets: &sets, writes: Vec::new() };
    for object in cache.objects() {
        match object {
            Object::App(spec) if spec.kind == Kind::Service => {
                pass.deployment(spec, cx);
                pass.endpoints(spec);
            }
            Object::App(spec) if spec.kind == Kind::Stateful => pass.stateful_set(spec, cx),
            Object::App(spec) | Object::ReplicaSet(spec) => pass.replica_set(spec, expectations, cx),
            _ => {}
        }
    }
    pass.evict(nodes, cx);
    pass.collect_garbage();
    pass.writes
}

/// Whether a pod with this template belongs to a replica set, a stateful set or a job.
fn owns(owner: &Spec, template: &Spec) -> bool {
    owner.app == template.app && (owner.kind != Kind::Service || owner.version == template.version)
}

struct Pass<'a> {
    cache: &'a Cache,
    pods: &'a Pods<'a>,
    sets: &'a [Cached<'a, Spec>],
    writes: Vec<Write>,
}

impl Pass<'_> {
    fn count(&self, owner: &Spec, counts: fn(&Pod) -> bool) -> u32 {
        self.pods.iter().filter(|pod| owns(owner, &pod.template) && counts(pod)).count() as u32
    }

    fn ensure(&mut self, key: &str, object: &Object) {
        if self.cache.get(key) != Some(object) {
            self.writes.push(self.cache.put(key, object));
        }
    }

    /// Rolls out a version. Shrinks the old replica sets as long as enough pods stay ready, and grows the new
    /// one up to the allowed number of extra pods (the *surge*).
    fn deployment(&mut self, spec: &Spec, cx: &mut Cx<'_>) {
        let Spec { app, replicas, version, .. } = *spec;
        let (surge, unavailable) = (replicas.div_ceil(4), replicas / 4);
        let current = self.sets.iter().find(|set| owns(set, spec)).map_or(0, |set| set.replicas);
        let mut ready = self.count(spec, Pod::is_ready).min(current);
        let mut needed = (replicas - unavailable).saturating_sub(ready);
        let mut old_pods = 0;
        for set in self.sets.iter().filter(|set| set.app == app && set.version != version) {
            let (active, available) = (self.count(set, Pod::is_active), self.count(set, Pod::is_ready));
            let kept = set.replicas.min(available).min(needed);
            needed -= kept;
            ready += available;
            old_pods += active.max(set.replicas);
            if active == 0 && set.replicas == 0 {
                self.writes.push(set.remove());
            } else {
                self.ensure(set.key, &Object::ReplicaSet(Spec { replicas: kept, ..**set }));
            }
        }
        if old_pods > 0 && (1..ready).contains(&replicas) && current > 0 {
            cx.probe(Probe::Surge { app, ready, replicas });
        }
        let replicas = (replicas + surge).saturating_sub(old_pods).max(current).min(replicas);
        self.ensure(&format!("replicaset/{app}-{version}"), &Object::ReplicaSet(Spec { replicas, ..*spec }));
    }

    /// Creates or deletes pods until a replica set or a job has the desired number. Pods that are not ready
    /// are deleted first.
    fn replica_set(&mut self, spec: &Spec, Expectations(expected): &mut Expectations, cx: &mut Cx<'_>) {
        let Spec { app, tenant, kind, replicas, .. } = *spec;
        let active = self.pods.iter().filter(|pod| owns(spec, &pod.template) && pod.is_active());
        let ranked =
            active.clone().filter(|pod| pod.is_ready()).chain(active.clone().filter(|pod| !pod.is_ready()));
        self.writes.extend(ranked.skip(replicas as usize).map(Cached::delete));
        let created = expected.iter().filter(|(_, template, _)| owns(spec, template)).count();
        for _ in active.count() + created..replicas as usize {
            expected.push((format!("{PODS}{tenant}/{app}-{:08x}", cx.rng().random::<u32>()), *spec, 0));
            cx.probe(Probe::Create { app, kind });
        }
        for (key, template, _) in expected.iter().filter(|(_, template, _)| owns(spec, template)) {
            self.writes.push(Write::put(key, Expect::Absent, &Object::Pod(Pod::new(*template, 0))));
        }
    }

    /// Creates each pod of a stateful set once all lower ordinals are ready. Pods have fixed names, so even a
    /// stale cache cannot cause two pods with the same ordinal.
    fn stateful_set(&mut self, spec: &Spec, cx: &mut Cx<'_>) {
        let Spec { app, tenant, replicas, version, .. } = *spec;
        let own = self.pods.iter().filter(|pod| owns(spec, &pod.template));
        let last = own.clone().max_by_key(|pod| pod.ordinal);
        self.writes.extend(last.filter(|pod| pod.ordinal >= replicas && pod.is_active()).map(Cached::delete));
        let mut outdated = None;
        for ordinal in 0..replicas {
            match own.clone().find(|pod| pod.ordinal == ordinal) {
                None => {
                    return self.ensure(
                        &format!("{PODS}{tenant}/{app}-{ordinal}"),
                        &Object::Pod(Pod::new(*spec, ordinal)),
                    );
                }
                Some(pod) if pod.phase == State::Unreachable => {
                    return cx.probe(Probe::Blocked { app, ordinal });
                }
                Some(pod) if !pod.is_ready() => return,
                Some(pod) if pod.template.version != version => outdated = Some(pod),
                Some(_) => {}
            }
        }
        self.writes.extend(outdated.map(Cached::delete));
    }

    fn endpoints(&mut self, spec: &Spec) {
        let ready = self.pods.iter().filter(|pod| pod.template.app == spec.app && pod.is_ready());
        self.ensure(
            &format!("endpoints/{}", spec.app),
            &Object::Endpoints(ready.map(|pod| pod.uid).collect()),
        );
    }

    /// Begins to delete the pods of unreachable nodes. They may still run, so they stay until their kubelet
    /// returns.
    fn evict(&mut self, nodes: &FailureDetector, cx: &Cx<'_>) {
        for pod in self.pods.iter().filter(|pod| matches!(pod.phase, State::Pending | State::Running)) {
            if pod.node.is_some_and(|node| !nodes.is_alive(node)) {
                let evicted = Pod { phase: State::Unreachable, is_deleted: true, ..**pod };
                self.writes.push(if cx.has(FORCED_DELETION) { pod.remove() } else { pod.update(evicted) });
            }
        }
    }

    /// Removes ended pods that are old or whose name is needed, and deletes pods whose replica set is gone.
    fn collect_garbage(&mut self) {
        let ended = self.pods.iter().filter(|pod| pod.phase.is_final());
        for pod in ended.clone() {
            let newer = ended.clone().filter(|other| other.revision > pod.revision).count();
            if newer >= ENDED_PODS || pod.template.kind == Kind::Stateful {
                self.writes.push(pod.remove());
            }
        }
        let replicas = self.pods.iter().filter(|pod| pod.template.kind == Kind::Service && pod.is_active());
        let orphans = replicas.filter(|pod| !self.sets.iter().any(|set| owns(set, &pod.template)));
        self.writes.extend(orphans.map(Cached::delete));
    }
}

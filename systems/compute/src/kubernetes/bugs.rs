//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn, Invariant};
use rashomon_kit::worker::{Instance, Run, State};

use super::protocol::Probe;

pub(super) const BUGS: &[BugInfo] = &[
    ASSUMED_POD_EXPIRES,
    DELETION_BY_NAME,
    ENDED_TOO_EARLY,
    FORCED_DELETION,
    RELIST_MISSES_QUEUED,
    STALE_LIST,
    UNCONDITIONAL_BINDING,
];

pub(super) const ASSUMED_POD_EXPIRES: BugInfo = BugInfo {
    name: "assumed-pod-expires",
    summary: "the scheduler stops counting an assumed pod after a while, although its binding can still take effect \
              (kubernetes#106361)",
    anomaly: "overcommit: a kubelet rejects a pod",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/delayed-bindings.json")),
};

pub(super) const DELETION_BY_NAME: BugInfo = BugInfo {
    name: "deletion-by-name",
    summary: "a kubelet removes a pod by its name, without the UID, so a late request removes the successor \
              (kubernetes#25169)",
    anomaly: "overlap: two pods run for one ordinal",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-kubelets.json")),
};

pub(super) const ENDED_TOO_EARLY: BugInfo = BugInfo {
    name: "ended-too-early",
    summary: "a kubelet reports a pod as ended while it still shuts down and holds its resources (kubernetes#106884)",
    anomaly: "overcommit, and a pod that runs after its final state",
    found_in: FoundIn::Live,
    plan: None,
};

pub(super) const FORCED_DELETION: BugInfo = BugInfo {
    name: "forced-deletion",
    summary: "the node controller removes the pods of an unreachable node, and does not wait for its kubelet \
              (kubernetes#35145)",
    anomaly: "overlap: two pods run for one ordinal; and overcommit, since removed pods still occupy their node",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/unreachable-kubelets.json")),
};

pub(super) const RELIST_MISSES_QUEUED: BugInfo = BugInfo {
    name: "relist-misses-queued",
    summary: "a new list is compared only with the cache, so the deletion of an object that is still queued is missed \
              (kubernetes#115658)",
    anomaly: "leak: the scheduler keeps room for a pod that is gone",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/paused-manager.json")),
};

pub(super) const STALE_LIST: BugInfo = BugInfo {
    name: "stale-list",
    summary: "a restarted kubelet trusts the cache of any API server, and starts a pod that was deleted \
              (kubernetes#59848)",
    anomaly: "overlap: two pods run for one ordinal",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/stale-api-server.json")),
};

pub(super) const UNCONDITIONAL_BINDING: BugInfo = BugInfo {
    name: "unconditional-binding",
    summary: "a binding does not name the revision of its pod, so a late one overwrites what has happened since",
    anomaly: "a pod has two nodes, or leaves a final state",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-managers.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "extra-replicas",
        summary: "a service has more ready pods than replicas; that is allowed, since a rollout starts new pods first",
        plan: None,
        violates: || no_extra_replicas().erased(),
    },
    AllowedBehaviour {
        name: "stateful-pod-waits",
        summary: "a stateful pod is not replaced while its node is unreachable; that is allowed, since it may still run",
        plan: Some(include_str!("plans/unreachable-kubelets.json")),
        violates: || no_stateful_pod_waits().erased(),
    },
    AllowedBehaviour {
        name: "late-binding",
        summary: "the late binding of a former scheduler overcommits a node; that is allowed, since the kubelet rejects a \
                  pod",
        plan: Some(include_str!("plans/late-binding.json")),
        violates: || no_late_binding().erased(),
    },
];

fn no_extra_replicas() -> Invariant<Probe> {
    Invariant::new("no-extra-replicas", "a service has at most its replicas", |_, _, probe| match probe {
        Probe::Surge { app, ready, replicas } => {
            Err(format!("app {app} has {ready} ready pods for {replicas} replicas"))
        }
        _ => Ok(()),
    })
}

fn no_stateful_pod_waits() -> Invariant<Probe> {
    Invariant::new("no-stateful-pod-waits", "a pod of an unreachable node is replaced", |_, _, probe| {
        match probe {
            Probe::Blocked { app, ordinal } => {
                Err(format!("ordinal {ordinal} of app {app} waits for its node"))
            }
            _ => Ok(()),
        }
    })
}

fn no_late_binding() -> Invariant<Probe> {
    Invariant::new("no-late-binding", "every bound pod fits", |_, _, probe| match probe {
        Probe::Run { run: Run { state: State::Conflict, instance: Instance { id, .. }, .. } } => {
            Err(format!("two schedulers left no room for pod {id}"))
        }
        _ => Ok(()),
    })
}

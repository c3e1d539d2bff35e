//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants;

pub(super) const BUGS: &[BugInfo] = &[
    EMPTY_ENDPOINTS_AFTER_RESTART,
    MISSED_UPDATE_NOT_REPAIRED,
    NEVER_RECONNECTS,
    READY_WITHOUT_CONFIGURATION,
    RECEIVED_CALL_RETRIED,
    ROUTE_BEFORE_CLUSTER,
];

pub(super) const EMPTY_ENDPOINTS_AFTER_RESTART: BugInfo = BugInfo {
    name: "empty-endpoints-after-restart",
    summary: "a restarted control plane does not load the instances, and sends empty endpoints \
              (<https://github.com/istio/istio/issues/25100>)",
    anomaly: "unrouted",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/restarted-control-plane.json")),
};

pub(super) const MISSED_UPDATE_NOT_REPAIRED: BugInfo = BugInfo {
    name: "missed-update-not-repaired",
    summary: "a lost update is never sent again, as suspected in <https://github.com/linkerd/linkerd2/issues/6842>",
    anomaly: "stuck: a sidecar keeps old rules",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-updates.json")),
};

pub(super) const NEVER_RECONNECTS: BugInfo = BugInfo {
    name: "never-reconnects",
    summary: "a sidecar does not replace a broken stream (<https://github.com/istio/istio/issues/31277>)",
    anomaly: "stuck: no revision is applied",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/restarted-control-plane.json")),
};

pub(super) const READY_WITHOUT_CONFIGURATION: BugInfo = BugInfo {
    name: "ready-without-configuration",
    summary: "a sidecar takes calls before its first configuration (<https://github.com/istio/istio/pull/31825>)",
    anomaly: "unrouted, or unauthorized",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/restarted-sidecars.json")),
};

pub(super) const RECEIVED_CALL_RETRIED: BugInfo = BugInfo {
    name: "received-call-retried",
    summary: "a call that is not idempotent is retried after it was sent \
              (<https://github.com/istio/istio/issues/50506>)",
    anomaly: "duplicate",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-responses.json")),
};

pub(super) const ROUTE_BEFORE_CLUSTER: BugInfo = BugInfo {
    name: "route-before-cluster",
    summary: "a route arrives before its cluster (<https://github.com/istio/istio/issues/1437>)",
    anomaly: "unrouted, without any fault",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/slow-updates.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[AllowedBehaviour {
    name: "old-rules-during-rollout",
    summary: "until a revision is applied, one call may follow it and a later call the rules before it",
    plan: Some(include_str!("plans/slow-updates.json")),
    violates: || invariants::changes_are_atomic().erased(),
}];

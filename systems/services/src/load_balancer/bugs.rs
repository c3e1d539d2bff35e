//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants;

pub(super) const BUGS: &[BugInfo] = &[
    DRAIN_CUTS_CONNECTIONS,
    NEXT_INHERITS_SHARE,
    RECOVERED_WITH_WEIGHT_ONE,
    RELOAD_RESTARTS_ROTATION,
    REUSE_AFTER_TIMEOUT,
    SENT_CALL_RETRIED,
    TIMEOUT_AS_REFUSAL,
];

pub(super) const DRAIN_CUTS_CONNECTIONS: BugInfo = BugInfo {
    name: "drain-cuts-connections",
    summary: "removing a backend cuts its connections, as kube-proxy did with IPVS (kubernetes#57841)",
    anomaly: "dropped: a call fails without any fault",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/round-robin.json")),
};

pub(super) const NEXT_INHERITS_SHARE: BugInfo = BugInfo {
    name: "next-inherits-share",
    summary: "round robin skips an unavailable backend and advances by only one turn, so the next backend gets both \
              shares, as in ServiceTalk (servicetalk#3021)",
    anomaly: "skew among the other backends",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/round-robin.json")),
};

pub(super) const RECOVERED_WITH_WEIGHT_ONE: BugInfo = BugInfo {
    name: "recovered-with-weight-one",
    summary: "a backend that passes its health checks again gets weight 1, as in Traefik (traefik#2986)",
    anomaly: "skew: a backend gets less than its share",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-backends.json")),
};

pub(super) const RELOAD_RESTARTS_ROTATION: BugInfo = BugInfo {
    name: "reload-restarts-rotation",
    summary: "every reload starts the rotation again, even if it changes nothing, as in Traefik (traefik#8787)",
    anomaly: "skew: the first backends get most calls",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/round-robin.json")),
};

pub(super) const REUSE_AFTER_TIMEOUT: BugInfo = BugInfo {
    name: "reuse-after-timeout",
    summary: "a connection returns to the pool after a timeout, with its response still to come, as with a pool of \
              redis-rs (redis-rs#1252)",
    anomaly: "crossed: a call gets the reply to another",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-backends.json")),
};

pub(super) const SENT_CALL_RETRIED: BugInfo = BugInfo {
    name: "sent-call-retried",
    summary: "a call that was already sent goes to another backend although it is not idempotent, as nginx did with \
              POST (ticket 488)",
    anomaly: "duplicate: two backends apply a call",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-backends.json")),
};

pub(super) const TIMEOUT_AS_REFUSAL: BugInfo = BugInfo {
    name: "timeout-as-refusal",
    summary: "a call without a response is reported as one that had no effect",
    anomaly: "phantom: a refused call is applied",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/paused-backends.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "idempotent-call-twice",
        summary: "an idempotent call without a response goes to another backend, and both may apply it",
        plan: Some(include_str!("plans/paused-backends.json")),
        violates: || invariants::applied_once().erased(),
    },
    AllowedBehaviour {
        name: "errors-before-detection",
        summary: "calls fail at a dead backend until it has missed enough health checks",
        plan: Some(include_str!("plans/paused-backends.json")),
        violates: || invariants::up_means_served().erased(),
    },
    AllowedBehaviour {
        name: "order-within-rotation",
        summary: "a backend may get several calls in a row; only its share is promised",
        plan: Some(include_str!("plans/round-robin.json")),
        violates: || invariants::backends_alternate().erased(),
    },
];

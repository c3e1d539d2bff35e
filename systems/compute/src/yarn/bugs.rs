//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn, Invariant};

use super::protocol::Probe;

pub(super) const BUGS: &[BugInfo] = &[
    COMPLETION_FORGOTTEN,
    CONTAINERS_NOT_ADOPTED,
    EARLY_RELEASE_DROPPED,
    IDS_WITHOUT_EPOCH,
    MISSING_CONTAINER_KEPT,
    NO_RESERVATION,
    OLD_TOKEN_ACCEPTED,
    TOKEN_REUSED,
];

pub(super) const COMPLETION_FORGOTTEN: BugInfo = BugInfo {
    name: "completion-forgotten",
    summary: "a node forgets an ended container before the AM knows of it, so the completion dies with the RM \
              (YARN-1372)",
    anomaly: "stuck: an AM counts a container that has ended",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/restarts-before-failovers.json")),
};

pub(super) const CONTAINERS_NOT_ADOPTED: BugInfo = BugInfo {
    name: "containers-not-adopted",
    summary: "a new attempt of an AM ignores the containers of earlier attempts",
    anomaly: "overlap: two containers run for one ordinal",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/unreachable-nodes.json")),
};

pub(super) const EARLY_RELEASE_DROPPED: BugInfo = BugInfo {
    name: "early-release-dropped",
    summary: "a new RM drops the release of a container whose node has not registered yet (YARN-2249)",
    anomaly: "a released container runs forever",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/late-node.json")),
};

pub(super) const IDS_WITHOUT_EPOCH: BugInfo = BugInfo {
    name: "ids-without-epoch",
    summary: "container ids lack the epoch of the RM, so a new RM issues them again (YARN-2052)",
    anomaly: "reused: one id on two nodes",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/failovers.json")),
};

pub(super) const MISSING_CONTAINER_KEPT: BugInfo = BugInfo {
    name: "missing-container-kept",
    summary: "a container that its node does not report stays allocated (YARN-5197)",
    anomaly: "leak: its resources are never allocated again",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/unreachable-nodes.json")),
};

pub(super) const NO_RESERVATION: BugInfo = BugInfo {
    name: "no-reservation",
    summary: "the RM preempts small containers for a large one, but allocates each freed CPU to their queue again",
    anomaly: "starved: a large container within its queue's capacity never starts",
    found_in: FoundIn::Live,
    plan: None,
};

pub(super) const OLD_TOKEN_ACCEPTED: BugInfo = BugInfo {
    name: "old-token-accepted",
    summary: "a node accepts a token from before its last registration, of which the RM does not know (YARN-562)",
    anomaly: "overcommit: a node rejects a container",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/starts-across-failovers.json")),
};

pub(super) const TOKEN_REUSED: BugInfo = BugInfo {
    name: "token-reused",
    summary: "a node checks only that a container is not running, so one token starts it repeatedly (YARN-62)",
    anomaly: "reused: a task runs twice",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-starts.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "borrowed-capacity",
        summary: "a queue exceeds its capacity; that is allowed while no other queue can use it",
        plan: None,
        violates: || no_borrowed_capacity().erased(),
    },
    AllowedBehaviour {
        name: "repeated-completion",
        summary: "an AM gets a completion twice; that is allowed, since it is repeated until the AM has recorded it",
        plan: None,
        violates: || no_repeated_completion().erased(),
    },
    AllowedBehaviour {
        name: "two-attempts",
        summary: "two attempts of an AM run at once; that is allowed, since the RM ignores the earlier one",
        plan: Some(include_str!("plans/unreachable-nodes.json")),
        violates: || no_two_attempts().erased(),
    },
];

fn no_borrowed_capacity() -> Invariant<Probe> {
    Invariant::new("no-borrowed-capacity", "a queue stays within its capacity", |_, _, probe| match probe {
        Probe::Allocate { container, tenant, borrowed: true } => {
            Err(format!("queue {tenant} exceeds its capacity with container {container}"))
        }
        _ => Ok(()),
    })
}

fn no_repeated_completion() -> Invariant<Probe> {
    Invariant::new("no-repeated-completion", "a completion arrives once", |_, _, probe| match probe {
        Probe::Completed { container, repeated: true } => {
            Err(format!("the end of container {container} was reported again"))
        }
        _ => Ok(()),
    })
}

fn no_two_attempts() -> Invariant<Probe> {
    Invariant::new("no-two-attempts", "an app has one AM", |_, _, probe| match probe {
        Probe::Superseded { app, container } => {
            Err(format!("the AM of app {app} in container {container} runs beside its successor"))
        }
        _ => Ok(()),
    })
}

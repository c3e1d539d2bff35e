//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn, Invariant};
use rashomon_kit::worker::State;

use super::protocol::Probe;

pub(super) const BUGS: &[BugInfo] = &[
    AGENT_ID_REUSED,
    DOUBLE_OFFER,
    INVALID_OFFERS_LEAK,
    LOST_IN_REGISTRATION,
    LOST_WHILE_UNACKNOWLEDGED,
    NO_RESERVATION,
    TIES_BY_NAME,
];

pub(super) const AGENT_ID_REUSED: BugInfo = BugInfo {
    name: "agent-id-reused",
    summary: "agent ids do not differ between masters, so a new master issues one that the registry already has \
              (MESOS-3351)",
    anomaly: "an agent never registers, and replicas that would fit there are missing",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-agent.json")),
};

pub(super) const DOUBLE_OFFER: BugInfo = BugInfo {
    name: "double-offer",
    summary: "the master launches tasks on an offer that it has rescinded and made again",
    anomaly: "overcommit: an agent rejects a task",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/lossy-frameworks.json")),
};

pub(super) const INVALID_OFFERS_LEAK: BugInfo = BugInfo {
    name: "invalid-offers-leak",
    summary: "when a launch names an invalid offer, the resources of its other offers are not recovered (MESOS-1400)",
    anomaly: "leak: resources are never offered again",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/lossy-frameworks.json")),
};

pub(super) const LOST_IN_REGISTRATION: BugInfo = BugInfo {
    name: "lost-in-registration",
    summary: "a task that is missing from an agent's registration is declared lost, although its launch is on the way \
              (MESOS-1696)",
    anomaly: "changed: a lost task runs",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/slow-agents.json")),
};

pub(super) const LOST_WHILE_UNACKNOWLEDGED: BugInfo = BugInfo {
    name: "lost-while-unacknowledged",
    summary: "reconciliation does not know ended tasks, although their final update is not acknowledged (MESOS-1389)",
    anomaly: "changed: a lost task has finished",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/framework-restarts.json")),
};

pub(super) const NO_RESERVATION: BugInfo = BugInfo {
    name: "no-reservation",
    summary: "the master revokes small tasks for a large one, but offers each freed CPU to their framework again",
    anomaly: "starved: a large task within its framework's share never starts",
    found_in: FoundIn::Live,
    plan: None,
};

pub(super) const TIES_BY_NAME: BugInfo = BugInfo {
    name: "ties-by-name",
    summary: "frameworks with equal shares are ordered by name, so the same one always gets the offer (MESOS-1086)",
    anomaly: "unfair: a framework starves",
    found_in: FoundIn::Sim,
    plan: Some(include_str!("plans/one-agent.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "repeated-update",
        summary: "a framework gets a final update twice; that is allowed, since agents repeat it until it is acknowledged",
        plan: Some(include_str!("plans/lossy-frameworks.json")),
        violates: || no_repeated_update().erased(),
    },
    AllowedBehaviour {
        name: "unreachable-task-returns",
        summary: "an unreachable task runs again; that is allowed, since this state is not final",
        plan: Some(include_str!("plans/unreachable-agent.json")),
        violates: || no_unreachable_task_returns().erased(),
    },
    AllowedBehaviour {
        name: "rescinded-offer",
        summary: "a launch fails because its offer was rescinded meanwhile; that is allowed, since the task never runs",
        plan: Some(include_str!("plans/lossy-frameworks.json")),
        violates: || no_rescinded_offer().erased(),
    },
];

fn no_repeated_update() -> Invariant<Probe> {
    Invariant::new("no-repeated-update", "a final update arrives once", |_, _, probe| match probe {
        Probe::Update { task, before, state } if before == state && state.is_final() => {
            Err(format!("the end of task {task} was reported again"))
        }
        _ => Ok(()),
    })
}

fn no_unreachable_task_returns() -> Invariant<Probe> {
    Invariant::new("no-unreachable-task-returns", "an unreachable task is gone", |_, _, probe| match probe {
        Probe::Update { task, before: State::Unreachable, state: State::Running } => {
            Err(format!("task {task} was unreachable, and runs"))
        }
        _ => Ok(()),
    })
}

fn no_rescinded_offer() -> Invariant<Probe> {
    Invariant::new("no-rescinded-offer", "a launch on an offer succeeds", |_, _, probe| match probe {
        Probe::InvalidOffer { task } => Err(format!("task {task} was launched on a rescinded offer")),
        _ => Ok(()),
    })
}

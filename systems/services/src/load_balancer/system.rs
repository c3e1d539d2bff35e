//! The system `load_balancer`: its roles and options.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, Invariant, Node, NodeId, OptionInfo, RoleInfo, Scenario, Serves, Setup, StateView,
    System, SystemInfo, Unit,
};
use rashomon_kit::balancing::Policy;

use super::backend::Backend;
use super::balancer::Balancer;
use super::bugs::{ALLOWED_BEHAVIOURS, BUGS, NEXT_INHERITS_SHARE};
use super::protocol::{BalancerProtocol, Probe, Record};
use super::{invariants, views};

const BALANCER: RoleInfo = RoleInfo {
    at_least: 2,
    at_most: 2,
    serves: Serves::Only(&["call", "configure"]),
    ..RoleInfo::new("balancer", "passes each call to a backend")
};
const BACKEND: RoleInfo =
    RoleInfo { serves: Serves::Only(&["ledger"]), ..RoleInfo::new("backend", "applies calls to its ledger") };

const POLICY: OptionInfo = OptionInfo {
    range: (0, 4),
    ..OptionInfo::choice(
        "policy",
        "how a backend is chosen",
        &["smooth", "random", "maglev", "two-choices", "round-robin"],
    )
};
const TIMEOUT: OptionInfo = OptionInfo {
    name: "timeout",
    summary: "milliseconds that a balancer waits for a response; a handshake gets half of them",
    unit: Unit::Milliseconds,
    default: 260,
    range: (260, 600),
};
const RISE: OptionInfo = OptionInfo {
    name: "rise",
    summary: "answered health checks in a row after which a backend is up",
    unit: Unit::Count,
    default: 2,
    range: (1, 4),
};
const FALL: OptionInfo = OptionInfo {
    name: "fall",
    summary: "missed health checks in a row after which a backend is down",
    ..RISE
};
const RETRY_BUDGET: OptionInfo = OptionInfo {
    name: "retry-budget",
    summary: "retries that a hundred new calls allow",
    unit: Unit::Count,
    default: 20,
    range: (5, 100),
};

/// What a balancer knows from its start.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) backends: Vec<NodeId>,
    pub(super) timeout: Duration,
    pub(super) rise: usize,
    pub(super) fall: usize,
    pub(super) retry_budget: usize,
}

const SCENARIOS: &[Scenario] = &[
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(40)),
    Scenario::SlowDisks(Duration::from_millis(40)),
    Scenario::Quiescence,
];

/// Two balancers and their backends, under the name `load_balancer`.
#[derive(Clone, Copy, Debug)]
pub struct LoadBalancer;

impl System for LoadBalancer {
    type Protocol = BalancerProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "load_balancer",
            summary: "five balancing policies, health checks and safe retries",
            paper: "Eisenbud et al., Maglev: A Fast and Reliable Software Network Load Balancer, 2016; nginx",
            roles: &[BALANCER, BACKEND],
            workloads: &["effects"],
            options: &[POLICY, TIMEOUT, RISE, FALL, RETRY_BUDGET],
            extra_faults: &[FaultKind::SlowNode],
            // Time for backends to be marked up again, and for idle connections to their former processes to
            // expire.
            settle: Duration::from_secs(2),
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<BalancerProtocol>>, BootError> {
        if setup.role() == BACKEND.name {
            return Ok(Box::new(Backend::boot(records)));
        }
        let config = Config {
            backends: setup.roles.nodes(BACKEND.name).to_vec(),
            timeout: setup.milliseconds(&TIMEOUT)?,
            rise: setup.count(&RISE, 5)?,
            fall: setup.count(&FALL, 100)?,
            retry_budget: match setup.option(&RETRY_BUDGET)? {
                0 => 0,
                _ => setup.count(&RETRY_BUDGET, 1000)?,
            },
        };
        let mut policy = Policy::named(setup.choice(&POLICY)?);
        if let Policy::RoundRobin { advances_by_one, .. } = &mut policy {
            *advances_by_one = setup.has(NEXT_INHERITS_SHARE);
        }
        Ok(Box::new(Balancer::boot(config, policy, &records)))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

//! The system `saga`: its roles and options.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, Invariant, Node, NodeId, OptionInfo, RoleInfo, Scenario, Serves, Setup, StateView,
    System, SystemInfo, Tolerance, Unit,
};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::gateway::Gateway;
use super::orchestrator::Orchestrator;
use super::protocol::{Probe, Record, SagaProtocol};
use super::registry::{Directory, Registry};
use super::service::Service;
use super::{invariants, views};

const fn single(name: &'static str, summary: &'static str, serves: Serves) -> RoleInfo {
    RoleInfo { at_most: 1, serves, ..RoleInfo::new(name, summary) }
}

const LEDGER: Serves = Serves::Only(&["ledger"]);
const ROLES: &[RoleInfo] = &[
    single("registry", "lists the nodes that have a lease", Serves::Nothing),
    single("orchestrator", "keeps the saga log, and sends the commands", Serves::Nothing),
    single("order", "records orders, and refuses none", LEDGER),
    single("inventory", "reserves stock", LEDGER),
    single("payment", "takes money, which cannot be undone", LEDGER),
    RoleInfo {
        serves: Serves::Only(&["call", "outcome"]),
        ..RoleInfo::new("gateway", "validates calls, and passes them on")
    },
];

/// The position in [`Config::services`] of the service that refuses no step.
pub(super) const ORDER: usize = 0;
/// The position of the service whose steps cannot be undone.
pub(super) const PAYMENT: usize = 2;

const STEP_TIMEOUT: OptionInfo = OptionInfo {
    name: "step-timeout",
    summary: "milliseconds that the orchestrator waits for the result of a command",
    unit: Unit::Milliseconds,
    default: 400,
    range: (300, 800),
};
const STOCK: OptionInfo = OptionInfo {
    name: "stock",
    summary: "the stock and the money at the start",
    unit: Unit::Count,
    default: 20,
    range: (1, 1000),
};

/// The configuration of a node, which is fixed when it starts.
#[derive(Debug)]
pub(super) struct Config {
    pub(super) orchestrator: NodeId,
    pub(super) services: [NodeId; 3],
    pub(super) step_timeout: Duration,
}

const SCENARIOS: &[Scenario] = &[
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(60)),
    Scenario::SlowDisks(Duration::from_millis(40)),
    Scenario::Quiescence,
];

/// An orchestrator and three services, under the name `saga`.
#[derive(Clone, Copy, Debug)]
pub struct Saga;

impl System for Saga {
    type Protocol = SagaProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "saga",
            summary: "sagas over three services, with compensations and outboxes",
            paper: "Garcia-Molina and Salem, Sagas, 1987",
            nodes: 7,
            roles: ROLES,
            workloads: &["saga-effects"],
            options: &[STEP_TIMEOUT, STOCK],
            tolerates: Some(|setup| Ok(vec![Tolerance::up_to(usize::MAX, setup.roles.nodes("gateway"))])),
            extra_faults: &[FaultKind::SlowNode],
            // Time for leases to be renewed, and for circuit breakers to close.
            settle: Duration::from_secs(2),
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<SagaProtocol>>, BootError> {
        let node = |role| setup.roles.nodes(role)[0];
        let config = Config {
            orchestrator: node("orchestrator"),
            services: ["order", "inventory", "payment"].map(node),
            step_timeout: setup.milliseconds(&STEP_TIMEOUT)?,
        };
        let (directory, stock) = (Directory::new(node("registry")), setup.count(&STOCK, 1 << 30)? as i64);
        Ok(match setup.role() {
            "registry" => Box::new(Registry::boot(&setup.nodes)),
            "gateway" => Box::new(Gateway::boot(&config, directory)),
            "orchestrator" => Box::new(Orchestrator::boot(config, directory, records)),
            role => Box::new(Service::boot(&config, directory, (role != "order").then_some(stock), records)),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        views::all(&setup.roles)
    }
}

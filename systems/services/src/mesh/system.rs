//! The system `mesh`: its roles and options.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, Invariant, Node, OptionInfo, RoleInfo, Scenario, Serves, Setup, StateView, System,
    SystemInfo, Unit,
};

use super::backend::Backend;
use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::control_plane::ControlPlane;
use super::frontend::{Frontend, Options};
use super::protocol::{MeshProtocol, Probe, Record};
use super::sidecar::Sidecar;
use super::{invariants, views};

const CONTROL_PLANE: RoleInfo = RoleInfo {
    at_most: 1,
    serves: Serves::Only(&["apply", "rollout"]),
    ..RoleInfo::new("control-plane", "stores the rules, and configures the sidecars")
};
const FRONTEND: RoleInfo = RoleInfo {
    at_least: 2,
    at_most: 2,
    serves: Serves::Only(&["call"]),
    ..RoleInfo::new("frontend", "calls the backend through its sidecar")
};
const BACKEND: RoleInfo = RoleInfo {
    at_least: 2,
    serves: Serves::Only(&["ledger"]),
    ..RoleInfo::new("backend", "applies the calls that its sidecar allows")
};

const POLICY: OptionInfo = OptionInfo {
    range: (0, 2),
    ..OptionInfo::choice(
        "policy",
        "how an instance of a cluster is chosen",
        &["round-robin", "random", "two-choices"],
    )
};
const TIMEOUT: OptionInfo = OptionInfo {
    name: "timeout",
    summary: "milliseconds that a sidecar waits for a response; a handshake gets half of them",
    unit: Unit::Milliseconds,
    default: 260,
    range: (260, 600),
};
const ATTEMPTS: OptionInfo = OptionInfo {
    name: "attempts",
    summary: "how often a sidecar tries a call, if retries are safe",
    unit: Unit::Count,
    default: 3,
    range: (1, 4),
};
const PING_INTERVAL: OptionInfo = OptionInfo {
    name: "ping-interval",
    summary: "milliseconds between a sidecar's pings; three without an answer break its stream",
    unit: Unit::Milliseconds,
    default: 200,
    range: (100, 300),
};

const SCENARIOS: &[Scenario] = &[
    Scenario::ControlPlaneOutage(CONTROL_PLANE.name),
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(15)),
    Scenario::SlowDisks(Duration::from_millis(40)),
    Scenario::Quiescence,
];

/// A control plane and two services with their sidecars, under the name `mesh`.
#[derive(Clone, Copy, Debug)]
pub struct Mesh;

impl System for Mesh {
    type Protocol = MeshProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "mesh",
            summary: "a service mesh: sidecars whose rules change while calls flow",
            paper: "Envoy, xDS REST and gRPC protocol",
            nodes: 7,
            roles: &[CONTROL_PLANE, FRONTEND, BACKEND],
            workloads: &["mesh-effects"],
            options: &[POLICY, TIMEOUT, ATTEMPTS, PING_INTERVAL],
            extra_faults: &[FaultKind::SlowNode],
            // Time for the sidecars to notice broken streams, and to get their configuration.
            settle: Duration::from_secs(2),
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<MeshProtocol>>, BootError> {
        let nodes = |role: RoleInfo| setup.roles.nodes(role.name).to_vec();
        let sidecar = Sidecar::new(nodes(CONTROL_PLANE)[0], setup.milliseconds(&PING_INTERVAL)?);
        let options = Options {
            policy: setup.choice(&POLICY)?,
            timeout: setup.milliseconds(&TIMEOUT)?,
            attempts: setup.count(&ATTEMPTS, 5)?,
        };
        Ok(match setup.role() {
            role if role == FRONTEND.name => Box::new(Frontend::new(options, sidecar)),
            role if role == BACKEND.name => Box::new(Backend::boot(sidecar, records)),
            _ => Box::new(ControlPlane::boot(nodes(FRONTEND), nodes(BACKEND), records)),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

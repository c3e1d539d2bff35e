//! The system `primary_backup`: what the harness knows about it, and how its nodes boot.

use std::time::Duration;

use rashomon_core::{BootError, Invariant, Node, Scenario, Setup, StateView, System, SystemInfo, Tolerance};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::config::{Config, OPTIONS, SERVER, VIEW_SERVICE};
use super::protocol::{PrimaryBackupProtocol, Probe, Record};
use super::server::Server;
use super::service::ViewService;
use super::{invariants, views};

const SCENARIOS: &[Scenario] = &[
    Scenario::SlowNetwork(Duration::from_millis(60)),
    Scenario::SlowDisks(Duration::from_millis(120)),
    Scenario::Quiescence,
];

/// Primary and backup, under the name `primary_backup`.
#[derive(Clone, Copy, Debug)]
pub struct PrimaryBackup;

impl System for PrimaryBackup {
    type Protocol = PrimaryBackupProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "primary_backup",
            summary: "a primary and its backup, named by a view service",
            paper: "Alsberg and Day, A Principle for Resilient Sharing of Distributed Resources, 1976",
            nodes: 4,
            roles: &[VIEW_SERVICE, SERVER],
            workloads: &["register", "set", "counter"],
            deletes: true,
            sessions: true,
            leads: Some(|probe| match probe.get() {
                Some(Probe::Primary { view, .. }) => Some(view.0),
                _ => None,
            }),
            tolerates: Some(|setup| Ok(vec![Tolerance::up_to(1, setup.roles.nodes(SERVER.name))])),
            options: OPTIONS,
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<PrimaryBackupProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "view-service" => Box::new(ViewService::boot(config, &records)?),
            _ => Box::new(Server::boot(config, setup.me, records)?),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

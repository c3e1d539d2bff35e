//! The system `ceph`, and how its nodes boot.

use std::time::Duration;

use rashomon_core::{
    BootError, FaultKind, Invariant, Node, Scenario, Setup, StateView, System, SystemInfo, Tolerance,
};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::config::{Config, GATEWAY, MONITOR, OPTIONS, OSD, rules_out};
use super::gateway::Gateway;
use super::monitor::Monitor;
use super::osd::Osd;
use super::protocol::{CephProtocol, Probe, Record};
use super::{invariants, views};

const SCENARIOS: &[Scenario] = &[
    Scenario::Outage,
    Scenario::SlowNetwork(Duration::from_millis(30)),
    Scenario::SlowDisks(Duration::from_millis(40)),
    Scenario::Quiescence,
];

/// RADOS, under the name `ceph`.
#[derive(Clone, Copy, Debug)]
pub struct Ceph;

impl System for Ceph {
    type Protocol = CephProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "ceph",
            summary: "RADOS: objects placed by CRUSH, with peering and leases",
            paper: "Weil et al., CRUSH: Controlled, Scalable, Decentralized Placement of Replicated Data, 2006; Weil et \
                    al., RADOS: A Scalable, Reliable Storage Service for Petabyte-scale Storage Clusters, 2007",
            nodes: 10,
            roles: &[MONITOR, GATEWAY, OSD],
            workloads: &["register", "many-registers", "counter"],
            sessions: true,
            leads: Some(|probe| match probe.get() {
                Some(Probe::Leader { ballot }) => Some(*ballot),
                _ => None,
            }),
            tolerates: Some(|setup| {
                let Config { monitors, gateways, osds, size, min_size, .. } = Config::new(setup)?;
                let failures = (size - min_size).min(min_size - 1);
                Ok(vec![
                    Tolerance::minority(&monitors),
                    Tolerance::up_to(1, &gateways),
                    Tolerance::up_to(failures, &osds),
                ])
            }),
            extra_faults: &[FaultKind::Wipe],
            rules_out,
            options: OPTIONS,
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<CephProtocol>>, BootError> {
        let config = Config::new(setup)?;
        Ok(match setup.role() {
            "monitor" => Box::new(Monitor::boot(setup, config, records)?),
            "gateway" => Box::new(Gateway::boot(config, &records)),
            _ => Box::new(Osd::boot(setup.me, config, records)),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        Config::new(setup).map_or_default(|config| views::all(&config))
    }
}

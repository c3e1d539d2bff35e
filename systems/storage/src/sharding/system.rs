//! The system `sharding`, and how its nodes boot.

use std::time::Duration;

use rashomon_consensus::raft;
use rashomon_core::{BootError, Invariant, Node, Scenario, Setup, StateView, System, SystemInfo, Tolerance};

use super::bugs::BUGS;
use super::config::{CONTROLLER, Config, OPTIONS, SERVER};
use super::configuration::CONTROLLERS;
use super::controller::Controller;
use super::invariants;
use super::protocol::{Probe, Record, ShardingProtocol};
use super::server::Server;
use super::views;

const SCENARIOS: &[Scenario] =
    &[Scenario::InboundPartition, Scenario::Outage, Scenario::SlowDisks(Duration::from_millis(40))];

/// Shards that move between groups, under the name `sharding`.
#[derive(Clone, Copy, Debug)]
pub struct Sharding;

impl System for Sharding {
    type Protocol = ShardingProtocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "sharding",
            summary: "a store whose shards move between Raft groups",
            paper: "Corbett et al., Spanner: Google's Globally-Distributed Database, 2012; Adya et al., Slicer: \
                    Auto-Sharding for Datacenter Applications, 2016; MIT 6.5840, lab 5: Sharded Key/Value Service",
            nodes: 9,
            roles: &[CONTROLLER, SERVER],
            workloads: &["register", "set", "counter"],
            deletes: true,
            sessions: true,
            // The harness tracks a single leader, so the leader with the highest term represents all groups.
            leads: Some(|probe| match probe.get() {
                Some(Probe::Raft { group, report: raft::Probe::Leader { term, .. } }) => {
                    (*group != CONTROLLERS).then_some(term.0)
                }
                _ => None,
            }),
            tolerates: Some(|setup| {
                let Config { controllers, groups, .. } = Config::new(setup)?;
                Ok(groups.iter().chain([&controllers]).map(|nodes| Tolerance::minority(nodes)).collect())
            }),
            options: OPTIONS,
            rules_out: rashomon_kit::Timing::rules_out,
            bugs: BUGS,
            always_answers: true,
            scenarios: SCENARIOS,
            ..SystemInfo::DEFAULT
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<ShardingProtocol>>, BootError> {
        let config = Config::new(setup)?;
        if setup.role() == CONTROLLER.name {
            let raft = raft::Config::new(setup, config.controllers.clone())?;
            return Ok(Box::new(Controller::boot(config, raft, records)?));
        }
        let raft = |servers: &[_]| raft::Config::new(setup, servers.to_vec());
        Ok(Box::new(Server::boot(setup.me, config, raft, records)?))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::all()
    }

    fn state_views(_: &Setup) -> Vec<StateView<Probe>> {
        views::all()
    }
}

//! The system `mesos`, and how its nodes boot.

use rashomon_core::{
    BootError, Invariant, Node, NodeId, OptionInfo, RoleInfo, Serves, Setup, StateView, System, SystemInfo,
    Tolerance,
};
use rashomon_kit::ELECTION_MAX;
use rashomon_kit::worker::{Resources, Worker};

use super::agent::Agent;
use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::framework::{Change, Framework};
use super::protocol::{Probe, Protocol};
use super::registrar::Registrar;
use crate::cluster::api::TENANTS;
use crate::cluster::config::{self, CONTROL_PLANE, CPU, MEM, Shares, count, role, workers};
use crate::cluster::protocol::{Disk, Record};
use crate::cluster::replica::Replica;
use crate::cluster::{invariants, views};

const MASTER: RoleInfo = role("master", "offers resources if it is elected", 3, Serves::Nothing);
const FRAMEWORK: RoleInfo =
    role("framework", "schedules the apps of one tenant", TENANTS as u16, CONTROL_PLANE);
const AGENT: RoleInfo = workers("agent", "runs tasks");

const WEIGHT: OptionInfo =
    count("weight", "weight of the first framework, out of 100 for both", 50, (34, 66));
const TASKS_PER_OFFER: OptionInfo =
    count("tasks-per-offer", "most tasks that a framework launches on an offer", 1, (1, 4));
const REVOKE_AFTER: OptionInfo = count(
    "revoke-after",
    "ticks of 100 ms that a framework waits for its share; 0: no revocation",
    8,
    (4, 20),
);
/// Upper limit for the option `revoke-after`. A framework may have to wait this long several times within one
/// step of the workload's final checks.
const MAX_REVOKE_AFTER: usize = 25;

#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) frameworks: Vec<NodeId>,
    pub(super) agents: Vec<NodeId>,
    pub(super) capacity: Resources,
    pub(super) shares: Shares,
    pub(super) tasks_per_offer: usize,
    pub(super) revoke_after: u64,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Mesos;

impl System for Mesos {
    type Protocol = Protocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "mesos",
            summary: "two-level scheduling with offers and dominant resource fairness",
            paper: "Hindman et al., Mesos: A Platform for Fine-Grained Resource Sharing in the Data Center, 2011; Ghodsi \
                    et al., Dominant Resource Fairness: Fair Allocation of Multiple Resource Types, 2011",
            nodes: 8,
            roles: &[MASTER, FRAMEWORK, AGENT],
            leads: Some(|probe| if let Probe::Leader { term } = probe.get()? { Some(*term) } else { None }),
            tolerates: Some(|setup| Ok(vec![Tolerance::minority(setup.roles.nodes(MASTER.name))])),
            options: &[CPU, MEM, WEIGHT, TASKS_PER_OFFER, REVOKE_AFTER, ELECTION_MAX],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            ..config::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<Record<Change>>) -> Result<Box<dyn Node<Protocol>>, BootError> {
        let config = Config {
            frameworks: setup.roles.nodes(FRAMEWORK.name).to_vec(),
            agents: setup.roles.nodes(AGENT.name).to_vec(),
            capacity: config::capacity(setup)?,
            shares: Shares::new(setup, &WEIGHT)?,
            tasks_per_offer: setup.count(&TASKS_PER_OFFER, 10)?,
            revoke_after: match setup.option(&REVOKE_AFTER)? {
                0 => 0,
                _ => setup.count(&REVOKE_AFTER, MAX_REVOKE_AFTER)? as u64,
            },
        };
        let disk = Disk::new(records);
        Ok(match config.frameworks.iter().position(|node| *node == setup.me) {
            Some(tenant) => Box::new(Framework::new(config, tenant, disk.own)),
            None if setup.role() == MASTER.name => {
                Box::new(Registrar::new(config, Replica::boot(setup, disk.raft)?))
            }
            None => Box::new(Agent::new(Worker::restore(config.capacity, disk.worker))),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::with::<Mesos>(ledger_balances())
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        views::all::<Mesos>(setup, "Tasks")
    }
}

fn ledger_balances() -> Invariant<Probe> {
    Invariant::new(
        "ledger-balances",
        "what the allocator counts is in an offer or in a live task (3.5)",
        |_, node, probe| match probe {
            Probe::Offer { agent, counted, held, .. } if counted != held => {
                Err(format!("{node} counts {counted} on {agent}, where offers and tasks hold {held}"))
            }
            _ => Ok(()),
        },
    )
}

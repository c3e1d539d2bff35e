//! The system `yarn`, and how its nodes boot.

use std::collections::BTreeMap;

use rashomon_consensus::raft::SNAPSHOT_EVERY;
use rashomon_core::{
    BootError, Invariant, Node, NodeId, OptionInfo, RoleInfo, Setup, StateView, System, SystemInfo, Tolerance,
};
use rashomon_kit::worker::{Resources, Worker};
use rashomon_kit::{ELECTION_MAX, remember};

use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::node_manager::NodeManager;
use super::protocol::{Probe, Protocol};
use super::resource_manager::ResourceManager;
use crate::cluster::config::{self, CONTROL_PLANE, CPU, MEM, Shares, count, role, workers};
use crate::cluster::protocol::{Disk, Record};
use crate::cluster::replica::Replica;
use crate::cluster::{invariants, views};

const RESOURCE_MANAGER: RoleInfo =
    role("resource-manager", "allocates containers if it is elected", 3, CONTROL_PLANE);
/// The role of the workers. With fewer than three, the AMs could occupy the whole cluster.
const NODE_MANAGER: RoleInfo =
    RoleInfo { at_least: 3, ..workers("node-manager", "runs containers, and application masters in them") };

const QUEUE: OptionInfo =
    count("queue", "capacity of the first queue, in percent; the second has the rest", 80, (30, 80));
const KILL_AFTER: OptionInfo =
    count("kill-after", "ticks of 100 ms until a preempted container is killed", 3, (1, 10));

#[derive(Clone, Debug)]
pub(super) struct Config {
    pub(super) nodes: Vec<NodeId>,
    pub(super) capacity: Resources,
    pub(super) shares: Shares,
    pub(super) kill_after: u32,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Yarn;

impl System for Yarn {
    type Protocol = Protocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "yarn",
            summary: "capacity queues that lease containers to application masters",
            paper: "Vavilapalli et al., Apache Hadoop YARN: Yet Another Resource Negotiator, 2013",
            nodes: 7,
            roles: &[RESOURCE_MANAGER, NODE_MANAGER],
            leads: Some(|probe| if let Probe::Leader { term } = probe.get()? { Some(*term) } else { None }),
            tolerates: Some(|setup| Ok(vec![Tolerance::minority(setup.roles.nodes(RESOURCE_MANAGER.name))])),
            options: &[CPU, MEM, QUEUE, KILL_AFTER, ELECTION_MAX, SNAPSHOT_EVERY],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            ..config::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<Protocol>>, BootError> {
        let config = Config {
            nodes: setup.roles.nodes(NODE_MANAGER.name).to_vec(),
            capacity: config::capacity(setup)?,
            shares: Shares::new(setup, &QUEUE)?,
            kill_after: setup.count(&KILL_AFTER, 10_000)? as u32,
        };
        let disk = Disk::new(records);
        if setup.role() == RESOURCE_MANAGER.name {
            return Ok(Box::new(ResourceManager::new(config, Replica::boot(setup, disk.raft)?)));
        }
        Ok(Box::new(NodeManager::new(config.nodes, Worker::restore(config.capacity, disk.worker))))
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::with::<Yarn>(ids_unique())
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        views::all::<Yarn>(setup, "Containers")
    }
}

fn ids_unique() -> Invariant<Probe> {
    let mut allocations: BTreeMap<u64, (NodeId, usize)> = BTreeMap::new();
    Invariant::new("ids-unique", "no two allocations have the same container id", move |_, node, probe| {
        let Probe::Allocate { container, .. } = probe else { return Ok(()) };
        let (first, count) = remember(&mut allocations, *container, || (node, 0));
        *count += 1;
        if *count == 1 {
            Ok(())
        } else {
            Err(format!("container {container} was allocated by {first}, and again by {node}"))
        }
    })
}

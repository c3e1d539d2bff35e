//! The system `kubernetes`, and how its nodes boot.

use rashomon_consensus::raft::SNAPSHOT_EVERY;
use rashomon_core::{
    BootError, Invariant, Node, OptionInfo, RoleInfo, Serves, Setup, StateView, System, SystemInfo, Tolerance,
};
use rashomon_kit::ELECTION_MAX;
use rashomon_kit::worker::Worker;

use super::api_server::ApiServer;
use super::bugs::{ALLOWED_BEHAVIOURS, BUGS};
use super::etcd::Etcd;
use super::kubelet::Kubelet;
use super::manager::Manager;
use super::protocol::{Probe, Protocol};
use crate::cluster::config::{self, CONTROL_PLANE, CPU, MEM, count, role, workers};
use crate::cluster::protocol::{Disk, Record};
use crate::cluster::replica::Replica;
use crate::cluster::{invariants, views};

const ETCD: RoleInfo = role("etcd", "replicates the store", 3, Serves::Nothing);
const API_SERVER: RoleInfo = role("api-server", "serves the store through a watch cache", 2, CONTROL_PLANE);
const MANAGER: RoleInfo =
    role("manager", "runs the scheduler and the controllers if it is elected", 2, Serves::Nothing);
const KUBELET: RoleInfo = workers("kubelet", "runs pods");

const HISTORY: OptionInfo = count("history", "changes that a server keeps for watches", 64, (8, 256));

#[derive(Clone, Copy, Debug)]
pub(crate) struct Kubernetes;

impl System for Kubernetes {
    type Protocol = Protocol;

    fn info() -> SystemInfo {
        SystemInfo {
            name: "kubernetes",
            summary: "a cluster manager whose controllers reconcile a shared store",
            paper: "Verma et al., Large-scale cluster management at Google with Borg, 2015; Schwarzkopf et al., Omega: \
                    flexible, scalable schedulers for large compute clusters, 2013",
            nodes: 10,
            roles: &[ETCD, API_SERVER, MANAGER, KUBELET],
            leads: Some(|probe| if let Probe::Leader { term } = probe.get()? { Some(*term) } else { None }),
            tolerates: Some(|setup| {
                Ok([ETCD, API_SERVER, MANAGER]
                    .map(|role| Tolerance::up_to(1, setup.roles.nodes(role.name)))
                    .into())
            }),
            options: &[CPU, MEM, HISTORY, ELECTION_MAX, SNAPSHOT_EVERY],
            bugs: BUGS,
            allowed_behaviours: ALLOWED_BEHAVIOURS,
            ..config::INFO
        }
    }

    fn boot(setup: &Setup, records: Vec<Record>) -> Result<Box<dyn Node<Protocol>>, BootError> {
        let (capacity, history) = (config::capacity(setup)?, setup.count(&HISTORY, 1 << 16)?);
        let (disk, servers) = (Disk::new(records), setup.roles.nodes(API_SERVER.name));
        Ok(match setup.role() {
            role if role == ETCD.name => Box::new(Etcd::new(Replica::boot(setup, disk.raft)?, history)),
            role if role == API_SERVER.name => {
                Box::new(ApiServer::new(setup.roles.nodes(ETCD.name), capacity, history))
            }
            role if role == MANAGER.name => Box::new(Manager::new(servers)),
            _ => Box::new(Kubelet::new(setup.me, servers, Worker::restore(capacity, disk.worker))),
        })
    }

    fn invariants() -> Vec<Invariant<Probe>> {
        invariants::with::<Kubernetes>(endpoints_ready())
    }

    fn state_views(setup: &Setup) -> Vec<StateView<Probe>> {
        let mut views = views::all::<Kubernetes>(setup, "Pods");
        views.push(StateView::new(
            "Lease",
            "The manager that runs the scheduler and the controllers.",
            |node, probe, lanes| {
                if let Probe::Elected { term } = probe {
                    lanes.set("lease", format!("{node} in term {term}"));
                }
            },
        ));
        views
    }
}

fn endpoints_ready() -> Invariant<Probe> {
    Invariant::once_recovered(
        "endpoints-ready",
        "the endpoints of the services are their ready pods",
        |status| {
            for (node, probe) in status {
                let Probe::Status { endpoints, ready } = probe else { continue };
                if let Some(pod) = ready.iter().find(|pod| !endpoints.contains(pod)) {
                    return Err(format!("at {node}, pod {pod} is ready and is no endpoint"));
                }
                if let Some(pod) = endpoints.iter().find(|pod| !ready.contains(pod)) {
                    return Err(format!("at {node}, pod {pod} is an endpoint and is not ready"));
                }
            }
            Ok(())
        },
    )
}

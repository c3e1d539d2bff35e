//! The pod of one node.

use std::net::Ipv4Addr;
use std::time::Duration;

use rashomon_core::{FaultId, SmallMap, Time};
use rashomon_process::job::Job;
use rashomon_remote::pods::{Latest, Pod, PodLog};

#[derive(Debug)]
pub(super) struct PodNode {
    /// An address that refuses connections. Clients use it while the node has no pod, because an unrelated
    /// pod may get the old address.
    unused_address: Ipv4Addr,
    pub(super) latest: Latest,
    /// The last known state of the node's latest pod.
    pub(super) pod: Option<Pod>,
    /// Whether that pod is being deleted, or is gone.
    pub(super) is_deleted: bool,
    /// When the deletion began, until the next pod is ready.
    pub(super) deleted_at: Option<Time>,
    /// The node's containers that run, by their names. The node runs while all of them do.
    pub(super) containers: SmallMap<String, Container>,
    pub(super) removal: Option<Removal>,
    /// The fault that has ended the node's containers, until others have started.
    pub(super) ended_by: Option<FaultId>,
}

/// One run of a container.
#[derive(Debug)]
pub(super) struct Container {
    pub(super) id: String,
    pub(super) log: Option<PodLog>,
    pub(super) log_ended: Option<Time>,
}

/// A request to replace the pod of a node.
#[derive(Debug)]
pub(super) struct Removal {
    pub(super) fault: FaultId,
    pub(super) is_rollout: bool,
    /// The call of the API. In a rollout, only the first node has it.
    pub(super) request: Option<Job<()>>,
}

impl PodNode {
    pub(super) fn new(unused_address: Ipv4Addr) -> PodNode {
        PodNode {
            unused_address,
            latest: Latest::default(),
            pod: None,
            is_deleted: false,
            deleted_at: None,
            containers: SmallMap::new(),
            removal: None,
            ended_by: None,
        }
    }

    /// The address for the node's clients.
    pub(super) fn address(&self) -> Ipv4Addr {
        let pod = self.pod.as_ref().filter(|_| !self.is_deleted || !self.containers.is_empty());
        pod.and_then(Pod::ipv4).unwrap_or(self.unused_address)
    }

    /// Whether the node has lost its pod or never had one, and this new pod can be its next.
    pub(super) fn can_adopt(&self, pod: &Pod) -> bool {
        self.pod
            .as_ref()
            .is_none_or(|former| self.is_deleted && self.containers.is_empty() && pod.succeeds(former))
    }

    pub(super) fn describe(&self) -> String {
        self.pod.as_ref().map_or("there is no pod".to_owned(), Pod::describe)
    }

    /// The last lines of each container.
    pub(super) fn last_lines(&self) -> Vec<String> {
        let logs = self.containers.values().filter_map(|container| container.log.as_ref());
        logs.flat_map(|log| log.reader.last_lines(Duration::ZERO)).collect()
    }

    pub(super) fn take_logs(&mut self) -> impl Iterator<Item = PodLog> {
        self.containers.values_mut().filter_map(|container| container.log.take())
    }

    /// Whether the node has a pod in which the kubelet will start a container. A pod that does not exist yet
    /// may be waiting for another to get ready.
    pub(super) fn is_starting(&self) -> bool {
        self.pod.is_some() && !self.is_deleted
    }

    /// Whether the pod is being deleted, or its eviction was requested.
    pub(super) fn is_leaving(&self) -> bool {
        self.is_deleted || self.removal.as_ref().is_some_and(|removal| !removal.is_rollout)
    }

    /// Whether this fault has ended the node's containers, or has asked for that.
    pub(super) fn is_ended_by(&self, fault: FaultId) -> bool {
        self.ended_by == Some(fault) || self.removal.as_ref().is_some_and(|removal| removal.fault == fault)
    }
}

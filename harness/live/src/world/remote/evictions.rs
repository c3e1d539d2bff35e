//! The faults that replace pods. They count only when the watch shows that a pod is being deleted.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rashomon_core::{Counter, FaultId, NodeId};
use rashomon_process::job::Job;
use rashomon_remote::pods::{self, Pod};

use crate::world::LiveWorld;

/// How long a refused eviction is repeated. A disruption budget learns late that a pod is ready again.
const EVICTION_TIME: Duration = Duration::from_secs(15);

/// A request to replace the pod of a node.
#[derive(Debug)]
pub(super) struct Removal {
    fault: FaultId,
    pub(super) is_rollout: bool,
    /// The call of the API. In a rollout, only the first node has it.
    request: Option<Job<()>>,
}

impl LiveWorld {
    pub(crate) fn evict(&mut self, fault: FaultId, node: NodeId) {
        let state = self.state_mut(node);
        let Some(pod) = state.pod.pod.clone().filter(|_| !state.pod.is_leaving()) else { return };
        let begun = Instant::now();
        let request = Job::start(&state.machine, move |cancelled| {
            while let Err(reason) = pods::evict(&pod, false) {
                std::thread::park_timeout(Duration::from_secs(2));
                if begun.elapsed() > EVICTION_TIME || cancelled.load(Ordering::Relaxed) {
                    return Err(reason);
                }
            }
            Ok(())
        });
        state.pod.removal = Some(Removal { fault, is_rollout: false, request: Some(request) });
    }

    /// Begins a rollout in place of the next turns of a rolling restart, if it restarts exactly the same
    /// nodes and is likely to end in time. It cannot be cut short, as evictions can. Returns whether a
    /// rollout or an eviction is under way.
    pub(crate) fn roll_out(&mut self) -> bool {
        let Some(&(fault, first)) = self.operational.waiting.front() else { return false };
        if self.awaits_pods(fault) {
            return true;
        }
        let Some(owners) = self.pods_of(first).map(|pods| pods.permissions.rollouts.clone()) else {
            return false;
        };
        let used = self.pods.warmed_up.map_or(Duration::ZERO, |start| self.clock.now().since(start));
        let Some(left) = self.config.time_limit.checked_sub(used) else {
            self.drop_turns();
            return false;
        };
        let mut roles = self.pods.watches.iter().map(|(_, nodes)| nodes);
        let nodes = roles.find(|nodes| nodes.contains(&first)).cloned().unwrap_or_default();
        let is_due = |node: &NodeId| {
            self.operational.waiting.contains(&(fault, *node)) && self.states[node].is_serving()
        };
        if owners.is_empty() || !nodes.iter().all(is_due) {
            return false;
        }
        let needed = self.time_to_replace(&nodes);
        if needed > left {
            let detail = format!("the pods are evicted in turn, since a rollout may take {needed:.0?}");
            self.count(fault, |impact| impact.details.push(detail));
            return false;
        }
        self.operational.waiting.retain(|(other, node)| *other != fault || !nodes.contains(node));
        tracing::info!("rolling out {}", owners.join(", "));
        let machine = &self.states[&first].machine;
        let mut request =
            Some(Job::start(machine, move |_| owners.iter().try_for_each(|owner| pods::roll_out(owner))));
        for node in nodes {
            self.state_mut(node).pod.removal =
                Some(Removal { fault, is_rollout: true, request: request.take() });
        }
        true
    }

    /// How long it may take to replace the pods of these nodes, one after the other.
    fn time_to_replace(&self, nodes: &[NodeId]) -> Duration {
        let pods = nodes.iter().filter_map(|node| self.states[node].pod.pod.as_ref());
        let times = pods.map(|pod| self.pods.time_to_replace.unwrap_or_else(|| pod.time_to_replace()));
        times.fold(Duration::ZERO, Duration::saturating_add)
    }

    /// Ends a rolling restart at the time limit.
    fn drop_turns(&mut self) {
        for (_, node) in std::mem::take(&mut self.operational.waiting) {
            self.pods.notes.insert(format!("untested: the rolling restart of {node}, for lack of time"));
        }
    }

    /// Gives up a removal that the cluster has refused.
    pub(super) fn check_removal(&mut self, node: NodeId) {
        let Some(Removal { fault, request: Some(request), .. }) = &mut self.state_mut(node).pod.removal
        else {
            return;
        };
        let (fault, Some(Err(reason))) = (*fault, request.result()) else { return };
        self.pods.notes.insert(format!("untested: a stop of {node}, which the cluster refused: {reason}"));
        self.count(fault, |impact| impact.details.push(format!("{node} was not stopped: {reason}")));
        for state in self.states.values_mut() {
            state
                .pod
                .removal
                .take_if(|removal| removal.fault == fault && (removal.is_rollout || state.node == node));
        }
    }

    pub(super) fn pod_deleted(&mut self, node: NodeId, pod: &Pod) {
        self.pods.changed = self.clock.now();
        self.state_mut(node).pod.deleted_at = Some(self.clock.now());
        tracing::info!("the pod {} of {node} is being deleted", pod.name());
        if let Some(Removal { fault, .. }) = self.state_mut(node).pod.removal.take() {
            self.state_mut(node).pod.ended_by = Some(fault);
            self.count(fault, |impact| impact.counts.add(Counter::Stops, 1));
        } else if self.has_started && !self.commands.is_busy() {
            self.pods
                .notes
                .insert(format!("{node} lost its pod {}, which no fault had asked for", pod.name()));
        }
    }

    /// Whether a fault lasts because Kubernetes has not yet replaced its containers.
    pub(crate) fn awaits_pods(&self, id: FaultId) -> bool {
        self.states.values().any(|state| {
            let is_removed = state.pod.removal.as_ref().is_some_and(|removal| removal.fault == id);
            (is_removed || state.pod.ended_by == Some(id)) && self.awaits_kubernetes(state.node)
        })
    }
}

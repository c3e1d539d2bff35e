//! The faults that replace pods. They count only when the watch shows that a pod is being deleted.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rashomon_core::{Counter, FaultId, NodeId};
use rashomon_process::job::{Job, pause};
use rashomon_process::machine::Machine;
use rashomon_remote::pods::{self, Pod};

use super::Pods;
use super::node::{PodNode, Removal};
use crate::backend::Turns;
use crate::impacts::Impacts;
use crate::node::Nodes;

/// How long a refused eviction is repeated. A disruption budget learns late that a pod is ready again.
const EVICTION_TIME: Duration = Duration::from_secs(15);

impl PodNode {
    pub(super) fn evict(&mut self, machine: &Machine, fault: FaultId) {
        let Some(pod) = self.pod.clone().filter(|_| !self.is_leaving()) else { return };
        let begun = Instant::now();
        let request = Job::start(machine, move |cancelled| {
            while let Err(reason) = pods::evict(&pod, false) {
                pause(Duration::from_secs(2), cancelled);
                if begun.elapsed() > EVICTION_TIME || cancelled.load(Ordering::Relaxed) {
                    return Err(reason);
                }
            }
            Ok(())
        });
        self.removal = Some(Removal { fault, is_rollout: false, request: Some(request) });
    }
}

impl Pods {
    /// Begins a rollout in place of the next turns of a rolling restart, if it restarts exactly the same
    /// nodes and is likely to end in time. It cannot be cut short, as evictions can.
    pub(super) fn begin_rollout(&mut self, nodes: &Nodes, turns: &mut Turns, impacts: &mut Impacts) -> bool {
        let Some(&(fault, first)) = turns.front() else { return false };
        let used = self.warmed_up.map_or(Duration::ZERO, |start| self.config.now().since(start));
        let Some(left) = self.config.time_limit.checked_sub(used) else {
            for (_, node) in turns.drain(..) {
                self.notes.insert(format!("untested: the rolling restart of {node}, for lack of time"));
            }
            return false;
        };
        let pods = nodes[first].context().and_then(|context| context.role().launch.pods());
        let owners = pods.map_or_default(|pods| pods.permissions.rollouts.clone());
        let mut roles = self.watches.iter().map(|(_, role)| role);
        let role = roles.find(|role| role.contains(&first)).cloned().unwrap_or_default();
        let is_due = |node: &NodeId| turns.contains(&(fault, *node)) && nodes[*node].is_serving();
        if owners.is_empty() || !role.iter().all(is_due) {
            return false;
        }
        let needed = self.time_to_replace(&role);
        if needed > left {
            impacts.describe(
                fault,
                format!("the pods are evicted in turn, since a rollout may take {needed:.0?}"),
            );
            return false;
        }
        turns.retain(|(other, node)| *other != fault || !role.contains(node));
        tracing::info!("rolling out {}", owners.join(", "));
        let machine = &nodes[first].machine;
        let mut request =
            Some(Job::start(machine, move |_| owners.iter().try_for_each(|owner| pods::roll_out(owner))));
        for node in role {
            self.own(node).removal = Some(Removal { fault, is_rollout: true, request: request.take() });
        }
        true
    }

    /// How long it may take to replace the pods of these nodes, one after the other.
    fn time_to_replace(&self, nodes: &[NodeId]) -> Duration {
        let pods = nodes.iter().filter_map(|node| self.own[node].pod.as_ref());
        let times = pods.map(|pod| self.time_to_replace.unwrap_or_else(|| pod.time_to_replace()));
        times.fold(Duration::ZERO, Duration::saturating_add)
    }

    /// Gives up a removal that the cluster has refused.
    pub(super) fn check_removal(&mut self, node: NodeId, impacts: &mut Impacts) {
        let Some(Removal { fault, request: Some(request), .. }) = &mut self.own(node).removal else { return };
        let (fault, Some(Err(reason))) = (*fault, request.result()) else { return };
        self.notes.insert(format!("untested: a stop of {node}, which the cluster refused: {reason}"));
        impacts.describe(fault, format!("{node} was not stopped: {reason}"));
        for (other, own) in &mut self.own {
            own.removal.take_if(|removal| removal.fault == fault && (removal.is_rollout || *other == node));
        }
    }

    pub(super) fn pod_deleted(&mut self, node: NodeId, pod: &Pod, impacts: &mut Impacts) {
        self.changed = self.config.now();
        self.own(node).deleted_at = Some(self.changed);
        tracing::info!("the pod {} of {node} is being deleted", pod.name());
        if let Some(Removal { fault, .. }) = self.own(node).removal.take() {
            self.own(node).ended_by = Some(fault);
            impacts.count(fault, Counter::Stops);
        } else if self.situation.has_started && !self.situation.runs_commands {
            self.notes.insert(format!("{node} lost its pod {}, which no fault had asked for", pod.name()));
        }
    }
}

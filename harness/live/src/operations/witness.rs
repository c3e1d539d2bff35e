//! Looks for the effect of a custom fault on nodes that run elsewhere.
//!
//! Its command may succeed and do nothing: a selector matches no pod, or a process ignores a signal. So the
//! fault counts only if a container ended, or if requests or health checks failed more often than usual.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use rashomon_backends::{Backends, Node, Nodes};
use rashomon_core::{Disruption, FaultId, FaultRecord, NodeId, SmallMap};
use rashomon_net::Network;
use rashomon_net::presence::Attempts;
use rashomon_process::job::{Job, pause};

use crate::checks::check;

const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The observations of the active custom faults.
#[derive(Debug, Default)]
pub(crate) struct Witnesses {
    /// The attempts at each node before the first fault.
    baseline: SmallMap<NodeId, Attempts>,
    active: SmallMap<FaultId, Witness>,
}

#[derive(Debug, Default)]
struct Witness {
    /// The attempts at each node when the fault began.
    before: SmallMap<NodeId, Attempts>,
    checks: Vec<Job<()>>,
    failed_checks: Arc<AtomicU64>,
    has_seen_effect: bool,
    /// Whether another kind of fault could explain what happens from now on.
    is_closed: bool,
}

impl Witnesses {
    /// Begins to observe a fault that is about to be injected, if it needs that. `active` has the others.
    pub(crate) fn begin(
        &mut self,
        id: FaultId,
        disruption: &Disruption,
        active: &FaultRecord,
        nodes: &Nodes,
        backends: &Backends,
        network: &Network,
    ) {
        let before: SmallMap<_, _> =
            network.presences().iter().map(|(node, own)| (*node, own.attempts())).collect();
        if self.baseline.is_empty() {
            self.baseline.clone_from(&before);
        }
        let kind = disruption.kind();
        let others: Vec<_> = active.active().filter(|(_, other)| *other != kind).collect();
        for (other, _) in &others {
            self.close(*other, network);
        }
        let mut custom =
            nodes.iter().filter_map(Node::first_context).take(1).flat_map(|first| &first.program.faults);
        let is_unconfirmed = custom.any(|fault| fault.kind == kind && fault.confirm.is_none());
        let targets = || nodes.iter().filter(|node| disruption.nodes().contains(&node.id));
        if !is_unconfirmed || targets().any(|node| backends.of(node.id).capabilities().supervised) {
            return;
        }
        let mut witness = Witness { before, is_closed: !others.is_empty(), ..Witness::default() };
        for node in targets().filter(|node| !network.presence(node.id).attempts().is_failing) {
            let ready = node.context().and_then(|context| context.role().ready.as_ref());
            let Some(check) = ready.and_then(|ready| check(node, backends, ready)) else { continue };
            let failed = Arc::clone(&witness.failed_checks);
            witness.checks.push(Job::start(&node.machine, move |cancelled| {
                while !cancelled.load(Ordering::Relaxed) {
                    failed.fetch_add(check(cancelled).is_err().into(), Ordering::Relaxed);
                    pause(CHECK_INTERVAL, cancelled);
                }
                Ok(())
            }));
        }
        self.active.insert(id, witness);
    }

    pub(crate) fn container_ended(&mut self) {
        self.active.values_mut().for_each(|witness| witness.has_seen_effect |= !witness.is_closed);
    }

    fn close(&mut self, id: FaultId, network: &Network) {
        let Some(witness) = self.active.get_mut(&id).filter(|witness| !witness.is_closed) else { return };
        let healthy = witness.before.iter().filter(|(_, before)| !before.is_failing);
        let errors = healthy.map(|(node, before)| {
            unusual_errors(self.baseline[node], *before, network.presence(*node).attempts())
        });
        // One error may be chance.
        witness.has_seen_effect |= errors.sum::<u64>() + witness.failed_checks.load(Ordering::Relaxed) > 1;
        witness.is_closed = true;
        witness.checks.clear();
    }

    /// Ends the observation of a fault. Returns whether it needed to show an effect, and has shown none.
    pub(crate) fn went_unnoticed(&mut self, id: FaultId, network: &Network) -> bool {
        self.close(id, network);
        self.active.remove(&id).is_some_and(|witness| !witness.has_seen_effect)
    }
}

/// The errors between two readings, without those that a node which also fails in its `baseline` may have.
fn unusual_errors(baseline: Attempts, before: Attempts, after: Attempts) -> u64 {
    let expected = (after.total - before.total) * baseline.errors / baseline.total.max(1);
    let allowed = if baseline.errors == 0 { 0 } else { 2 * expected + 3 };
    (after.errors - before.errors).saturating_sub(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usual_errors_of_a_node_show_no_effect() {
        let attempts = |total, errors| Attempts { total, errors, is_failing: false };
        let (healthy, flaky) = (attempts(100, 0), attempts(100, 10));
        assert_eq!(unusual_errors(healthy, healthy, attempts(200, 15)), 15);
        assert_eq!(unusual_errors(flaky, flaky, attempts(200, 25)), 0);
        assert!(unusual_errors(flaky, flaky, attempts(200, 60)) > 1);
    }
}

//! Sends the fault `preempt` to supervisors, and collects the calls that they hold.

use rashomon_core::{Counter, FaultId, HeldCall, NodeId};
use rashomon_process::control::{Order, Preemption};

use super::LiveWorld;

/// Maximum number of held calls that are kept for one fault. The oldest are dropped first.
const MAX_HELD: usize = 10_000;

impl LiveWorld {
    pub(super) fn begin_preemption(&mut self, fault: FaultId, node: NodeId, calls: &[String]) {
        self.operational.impacts.entry(fault).or_default();
        let seed = self.config.seed.split("preempt").split_number(fault.0.into()).split_number(node.0.into());
        self.state_mut(node).preemptions.push(Preemption { fault, node, seed, calls: calls.to_vec() });
        self.send_preemption(node);
    }

    pub(super) fn end_preemption(&mut self, fault: FaultId, node: NodeId) {
        self.state_mut(node).preemptions.retain(|preemption| preemption.fault != fault);
        self.send_preemption(node);
    }

    /// Sends a node's latest active fault to its supervisor, or that there is none.
    pub(super) fn send_preemption(&mut self, node: NodeId) {
        let preemption = self.states[&node].preemptions.last().cloned();
        self.order(node, |id| Order::Preempt { id, preemption });
    }

    pub(super) fn record_held_call(&mut self, fault: FaultId, call: HeldCall) {
        self.count(fault, |impact| {
            impact.counts.add(Counter::HeldCalls, 1);
            if impact.held.len() == MAX_HELD {
                impact.held.drain(..MAX_HELD / 10);
            }
            impact.held.push(call);
        });
    }
}

//! What the harness remembers about a program's node across its restarts.

use std::io;

use rashomon_core::FaultId;
use rashomon_process::control::{Order, Preemption};
use rashomon_sandbox::disk::damage::Damage;

use super::throttle::Throttle;
use crate::node::Node;

#[derive(Debug, Default)]
pub(super) struct ProgramState {
    /// Whether the `init` commands and the configuration files have prepared the data folder.
    pub(super) is_prepared: bool,
    /// Whether the latest supervisor has finished its preparations, and has gone on to start the program.
    pub(super) has_begun: bool,
    pub(super) damage: Vec<Damage>,
    /// Whether the program has refused to start from a damaged file that cannot be restored.
    pub(super) is_beyond_repair: bool,
    pub(super) throttle: Throttle,
    /// The active `preempt` faults, oldest first.
    preemptions: Vec<Preemption>,
}

impl ProgramState {
    /// Records that the supervisor has prepared the data folder, and is about to start the program.
    pub(super) fn begin(&mut self, node: &mut Node) {
        self.is_prepared = true;
        self.has_begun = true;
        if !self.preemptions.is_empty() {
            self.send_preemption(node);
        }
    }

    /// Records that the data folder was emptied.
    pub(super) fn forget_files(&mut self) {
        self.is_prepared = false;
        self.damage.clear();
    }

    pub(super) fn has_damage(&self) -> bool {
        !self.damage.is_empty()
    }

    /// Restores the damaged files. Returns whether any was restored.
    pub(super) fn repair_files(&mut self, node: &Node) -> bool {
        let mut damage = std::mem::take(&mut self.damage);
        let dir = node.dir.join("data");
        let before = damage.len();
        let log = |error: &io::Error| tracing::warn!("restoring a damaged file: {error}");
        let left = node.machine.run(move || {
            damage.reverse();
            damage.retain(|damage| !damage.repair(&dir).inspect_err(log).unwrap_or(false));
            damage.reverse();
            Ok(damage)
        });
        self.damage = left.inspect_err(log).unwrap_or_default();
        self.damage.len() < before
    }

    pub(super) fn add_preemption(&mut self, node: &mut Node, preemption: Preemption) {
        self.preemptions.push(preemption);
        self.send_preemption(node);
    }

    pub(super) fn remove_preemption(&mut self, node: &mut Node, fault: FaultId) {
        self.preemptions.retain(|preemption| preemption.fault != fault);
        self.send_preemption(node);
    }

    /// Sends the latest active fault to the supervisor, or that there is none.
    fn send_preemption(&self, node: &mut Node) {
        let preemption = self.preemptions.last().cloned();
        node.order(|id| Order::Preempt { id, preemption });
    }
}

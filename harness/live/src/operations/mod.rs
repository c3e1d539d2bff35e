//! The faults that take several steps: stops, rolling restarts, custom faults, and `join` and `leave`.
//!
//! Clients run in the thread of the world, so nothing here waits. Each fault advances whenever the world
//! handles events.

mod rolling;
mod custom;
mod witness;
mod membership;
mod log;

use std::sync::Arc;

use rashomon_backends::{Backends, Config, Impacts, Nodes};
use rashomon_core::FaultId;

use custom::CustomFaults;
use membership::MembershipChanges;
use rolling::RollingRestarts;
use witness::Witnesses;

/// The operational faults that are active.
#[derive(Debug)]
pub(crate) struct Operations {
    pub(crate) impacts: Impacts,
    pub(crate) rolling: RollingRestarts,
    pub(crate) custom: CustomFaults,
    pub(crate) witnesses: Witnesses,
    pub(crate) membership: MembershipChanges,
}

impl Operations {
    pub(crate) fn new(config: &Arc<Config>) -> Operations {
        Operations {
            impacts: Impacts::default(),
            rolling: RollingRestarts::default(),
            custom: CustomFaults::new(config),
            witnesses: Witnesses::default(),
            membership: MembershipChanges::default(),
        }
    }

    /// Whether a command of the system file runs or waits to run, or a custom fault is active.
    pub(crate) fn runs_commands(&self) -> bool {
        self.custom.is_busy() || self.membership.is_busy()
    }

    /// Whether something is in progress that sends no notice, so that the world must poll it.
    pub(crate) fn needs_polling(&self, nodes: &Nodes) -> bool {
        !self.impacts.is_empty()
            || self.runs_commands()
            || nodes.iter().any(|node| node.stopped_by().is_some())
    }

    /// Whether a fault still stops or restarts nodes.
    pub(crate) fn is_in_progress(&self, fault: FaultId, nodes: &Nodes, backends: &Backends) -> bool {
        self.rolling.is_in_progress(fault)
            || backends.iter().any(|backend| backend.is_in_progress(nodes, fault))
            || nodes.iter().any(|node| node.stopped_by() == Some(fault))
    }
}

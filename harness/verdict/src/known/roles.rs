//! The role that a fault hit, and the role that failed.

use std::collections::BTreeSet;

use rashomon_core::{Anomaly, NodeId, Point};
use rashomon_plan::KnownEntry;
use rashomon_results::services::ALL;

use super::Triage;
use super::occurrence::{detail, node};
use crate::{InjectedFault, RECOVERY_CHECK};

impl Triage<'_> {
    /// The values of an entry's `target` that match this fault. The first is the most precise.
    pub(super) fn targets(&self, fault: &InjectedFault) -> Vec<String> {
        let message = fault.point.as_ref().and_then(Point::message);
        if fault.kind.is_connection()
            && let Some(called) = message.and_then(|message| message.to.clone())
        {
            return vec![called];
        }
        let mut targets = fault.services.clone();
        if targets == [ALL] {
            targets = vec![KnownEntry::ALL_ROLES.to_owned()];
        }
        targets.extend(fault.nodes.iter().filter_map(|node| self.role_of(*node)));
        targets
    }

    /// The role of the node that has failed. The node that returns a wrong result need not be its cause, so a
    /// safety violation has no role.
    pub(super) fn failed_role(&self, checker: &str, anomaly: &Anomaly) -> Option<String> {
        if let Some(node) = node(anomaly).or_else(|| detail(anomaly, "seen_at")) {
            return self.role_of(node);
        }
        if checker != RECOVERY_CHECK {
            return None;
        }
        let ops = anomaly.events.iter().filter_map(|index| self.history.op(*index));
        let nodes = ops.filter_map(|op| op.node.as_ref()?.parse().ok());
        let mut roles: BTreeSet<String> = nodes.filter_map(|node| self.role_of(node)).collect();
        if roles.len() == 1 { roles.pop_first() } else { None }
    }

    fn role_of(&self, node: NodeId) -> Option<String> {
        self.roles.of(node).map(|role| role.name.clone())
    }
}

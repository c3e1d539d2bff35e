//! Postpones the trials that would show nothing: partitions, for as long as their nodes have exchanged no
//! message, and all trials of a service, for as long as it is unobserved.

use std::collections::BTreeSet;

use rashomon_core::{FaultKind, NodeId, Roles, SmallSet};

use super::Checklist;
use crate::trials::Trial;

#[derive(Debug, Default)]
pub(crate) struct Silence {
    /// The nodes that have exchanged no message with another node.
    pub(crate) nodes: SmallSet<NodeId>,
    /// The roles whose absence the test has not noticed.
    pub(crate) unobserved: BTreeSet<String>,
    postponed: Vec<Trial>,
    /// Whether episodes and mixed trials leave partitions out too.
    pub(super) is_total: bool,
}

impl Silence {
    /// The names of the trials that are postponed because their nodes are silent.
    pub(crate) fn left_out(&self) -> Vec<String> {
        self.postponed.iter().filter(|trial| !self.is_unobserved(trial)).map(Trial::to_string).collect()
    }

    fn is_unobserved(&self, trial: &Trial) -> bool {
        match trial {
            Trial::Alone(_, Some(role)) | Trial::Together(_, Some(role)) | Trial::Long(_, role) => {
                self.unobserved.contains(role)
            }
            Trial::Link(one, other) => self.unobserved.contains(one) || self.unobserved.contains(other),
            _ => false,
        }
    }

    pub(super) fn rules_out(&self, trial: &Trial, roles: &Roles) -> bool {
        let is_silent = |role| roles.nodes(role).iter().all(|node| self.nodes.contains(node));
        match trial {
            _ if self.is_unobserved(trial) => true,
            Trial::Alone(FaultKind::Partition, Some(role)) | Trial::Within(role) => is_silent(role),
            Trial::Link(one, other) => is_silent(one) || is_silent(other),
            Trial::FailoverDuring { fault: FaultKind::Partition, .. } => self.is_total,
            _ => self.is_total && trial.kind() == Some(FaultKind::Partition),
        }
    }
}

impl Checklist {
    /// Takes the trials of silent nodes out of the queue, and returns those whose nodes have begun to talk.
    pub(super) fn postpone_silent(&mut self, roles: &Roles) {
        // A partition that the user has named gets its first trial in any case. If partitions are all that
        // was asked for, no other trial could use their time.
        let is_owed = self.is_first_of_named(&Trial::Alone(FaultKind::Partition, None));
        if is_owed || self.kinds == [FaultKind::Partition] || !self.options.only.is_empty() {
            self.silence.nodes.clear();
        }
        if !self.options.only.is_empty() {
            self.silence.unobserved.clear();
        }
        let is_total = roles.fault_targets().iter().all(|node| self.silence.nodes.contains(node));
        if std::mem::replace(&mut self.silence.is_total, is_total) != is_total {
            let mut kinds = self.kinds.clone();
            kinds.retain(|kind| !is_total || *kind != FaultKind::Partition);
            self.pending.retain(|kind| kinds.contains(kind));
            self.pending.extend(kinds.iter().filter(|kind| **kind == FaultKind::Partition));
            self.patterns.set_outages(&kinds);
        }
        self.queue.splice(..0, self.silence.postponed.drain(..));
        self.silence.postponed =
            self.queue.extract_if(.., |trial| self.silence.rules_out(trial, roles)).collect();
    }
}

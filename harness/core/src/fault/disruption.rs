//! Faults with concrete nodes and links.

use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Fault, FaultKind, Reconfiguration, Target};
use crate::switch::LinkRule;
use crate::{Link, MessageName, NodeId, Skew};

/// A fault resolved to concrete nodes and links. Schedules store disruptions, and worlds apply them.
///
/// Every variant except `Links` and `Membership` targets a list of [nodes](Self::nodes). Code that needs only
/// the targets does not list those variants.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "do", rename_all = "kebab-case", rename_all_fields = "kebab-case", deny_unknown_fields)]
pub enum Disruption {
    /// Applies a rule to these links, in addition to other active rules.
    Links {
        /// The kind of fault.
        kind: FaultKind,
        /// The links.
        links: Vec<Link>,
        /// The rule for messages on these links.
        rule: LinkRule,
    },
    /// These processes are killed, and started again when healed.
    Kill {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// These nodes lose power until healed.
    PowerOff {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// These processes are paused until healed.
    Pause {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// These processes are killed and started again at once.
    Restart {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// The disks of these nodes are full until healed.
    FullDisk {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// Each fsync of these nodes takes longer, by a random time between two bounds.
    SlowDisk {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// Minimum added delay.
        #[serde(with = "humantime_serde")]
        at_least: Duration,
        /// Maximum added delay.
        #[serde(with = "humantime_serde")]
        at_most: Duration,
    },
    /// The clocks of these nodes are wrong until healed, also across restarts: a clock belongs to the
    /// machine.
    Clock {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// The skew to apply.
        skew: Skew,
    },
    /// Some nodes leave the cluster. All nodes rejoin when the fault is healed.
    ///
    /// Worlds take no action. The nemesis sends the system a request for each node that joins or leaves
    /// ([`crate::MembershipChange`]).
    Membership {
        /// The memberships, one after the other. The last one stays until healed.
        steps: Vec<Vec<NodeId>>,
    },
    /// [Work](crate::Context::work) that these nodes begin takes `factor` times as long, and their messages
    /// to other nodes take `factor` milliseconds longer. Their other timers stay as they are, so they keep
    /// sending heartbeats.
    SlowNode {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// The slowdown factor.
        factor: u8,
    },
    /// These processes are killed and their disks emptied. They start again when healed.
    Wipe {
        /// The nodes.
        nodes: Vec<NodeId>,
    },
    /// Single threads of these nodes are held before system calls.
    Preempt {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// The names of the calls. Empty for all.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        calls: Vec<String>,
    },
    /// An [operational](FaultKind::is_operational) fault of programs.
    Operational {
        /// The kind of fault.
        kind: FaultKind,
        /// The nodes.
        nodes: Vec<NodeId>,
    },
}

impl Disruption {
    /// The kind of fault.
    pub fn kind(&self) -> FaultKind {
        match self {
            Disruption::Links { kind, .. } | Disruption::Operational { kind, .. } => *kind,
            Disruption::Kill { .. } => FaultKind::Kill,
            Disruption::PowerOff { .. } => FaultKind::PowerOff,
            Disruption::Pause { .. } => FaultKind::Pause,
            Disruption::Restart { .. } => FaultKind::Restart,
            Disruption::SlowDisk { .. } => FaultKind::SlowDisk,
            Disruption::FullDisk { .. } => FaultKind::FullDisk,
            Disruption::Clock { .. } => FaultKind::Clock,
            Disruption::Membership { .. } => FaultKind::Membership,
            Disruption::SlowNode { .. } => FaultKind::SlowNode,
            Disruption::Wipe { .. } => FaultKind::Wipe,
            Disruption::Preempt { .. } => FaultKind::Preempt,
        }
    }

    /// A fault that resolves to these nodes. `None` for links, which do not show the target of their fault.
    pub fn to_fault(&self) -> Option<Fault> {
        let target = Target::Nodes(self.nodes().to_vec());
        Some(match self {
            Disruption::Links { .. } => return None,
            Disruption::Kill { .. } => Fault::Kill { target },
            Disruption::PowerOff { .. } => Fault::PowerOff { target },
            Disruption::Pause { .. } => Fault::Pause { target },
            Disruption::Restart { .. } => Fault::Restart { target },
            Disruption::SlowDisk { .. } => Fault::SlowDisk { target },
            Disruption::FullDisk { .. } => Fault::FullDisk { target },
            Disruption::SlowNode { factor, .. } => Fault::SlowNode { target, factor: *factor },
            Disruption::Wipe { .. } => Fault::Wipe { target },
            Disruption::Preempt { calls, .. } => Fault::Preempt { target, calls: calls.clone() },
            Disruption::Operational { kind, .. } => Fault::operational(*kind, target),
            Disruption::Clock { skew, .. } => Fault::Clock { target, skew: *skew },
            Disruption::Membership { steps } => {
                Fault::Membership { change: Reconfiguration::Members(steps.clone()) }
            }
        })
    }

    /// The links on which no message arrives.
    pub fn cut_links(&self) -> &[Link] {
        match self {
            Disruption::Links { links, rule, .. } if rule.cut => links,
            _ => &[],
        }
    }

    /// The name of the only messages that the disruption affects, if it has one.
    pub fn message(&self) -> Option<MessageName> {
        if let Disruption::Links { rule, .. } = self { rule.message } else { None }
    }

    /// The same disruption of links, for only the messages with this name.
    #[must_use]
    pub fn of_message(mut self, name: Option<MessageName>) -> Disruption {
        if let Disruption::Links { rule, .. } = &mut self {
            rule.message = name;
        }
        self
    }

    /// The same disruption of other nodes, with all lists in order.
    pub fn renamed(&self, rename: impl Fn(NodeId) -> NodeId) -> Disruption {
        let rename_all = |nodes: &mut Vec<NodeId>| {
            *nodes = nodes.iter().copied().map(&rename).collect();
            nodes.sort_unstable();
        };
        let mut renamed = self.clone();
        match &mut renamed {
            Disruption::Links { links, .. } => {
                *links =
                    links.iter().map(|link| Link { from: rename(link.from), to: rename(link.to) }).collect();
                links.sort_unstable();
            }
            Disruption::Membership { steps } => steps.iter_mut().for_each(rename_all),
            on_nodes => on_nodes.nodes_mut().into_iter().for_each(rename_all),
        }
        renamed
    }

    /// The same disruption with other target nodes. Disruptions of links and of the membership stay the same.
    pub fn with_nodes(&self, nodes: Vec<NodeId>) -> Disruption {
        let mut changed = self.clone();
        if let Some(own) = changed.nodes_mut() {
            *own = nodes;
        }
        changed
    }

    /// Every node that the disruption mentions: its targets, the ends of its links, or its members. A node
    /// may appear more than once.
    pub fn mentioned_nodes(&self) -> Vec<NodeId> {
        match self {
            Disruption::Links { links, .. } => {
                let ends = links.iter().flat_map(|link| [link.from, link.to]);
                ends.filter(|end| *end != NodeId::CLIENTS).collect()
            }
            Disruption::Membership { steps } => steps.concat(),
            on_nodes => on_nodes.nodes().to_vec(),
        }
    }

    /// The target nodes; empty for links and membership.
    pub fn nodes(&self) -> &[NodeId] {
        match self {
            Disruption::Links { .. } | Disruption::Membership { .. } => &[],
            Disruption::Kill { nodes }
            | Disruption::PowerOff { nodes }
            | Disruption::Pause { nodes }
            | Disruption::Restart { nodes }
            | Disruption::SlowDisk { nodes, .. }
            | Disruption::FullDisk { nodes }
            | Disruption::SlowNode { nodes, .. }
            | Disruption::Wipe { nodes }
            | Disruption::Preempt { nodes, .. }
            | Disruption::Operational { nodes, .. }
            | Disruption::Clock { nodes, .. } => nodes,
        }
    }

    fn nodes_mut(&mut self) -> Option<&mut Vec<NodeId>> {
        match self {
            Disruption::Links { .. } | Disruption::Membership { .. } => None,
            Disruption::Kill { nodes }
            | Disruption::PowerOff { nodes }
            | Disruption::Pause { nodes }
            | Disruption::Restart { nodes }
            | Disruption::SlowDisk { nodes, .. }
            | Disruption::FullDisk { nodes }
            | Disruption::SlowNode { nodes, .. }
            | Disruption::Wipe { nodes }
            | Disruption::Preempt { nodes, .. }
            | Disruption::Operational { nodes, .. }
            | Disruption::Clock { nodes, .. } => Some(nodes),
        }
    }
}

/// Written for the terminal and the report: `n1 n2 | n3 n4 n5`, `kill n3`.
impl fmt::Display for Disruption {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.kind())?;
        if let Disruption::Links { links, .. } = self {
            return write!(f, " on {} links", links.len());
        }
        if let Disruption::Membership { steps } = self {
            return write!(f, " through {} steps", steps.len());
        }
        self.nodes().iter().try_for_each(|node| write!(f, " {node}"))
    }
}

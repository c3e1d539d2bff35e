//! Counters of the messages of a run.

use rashomon_core::format::VERSION;
use rashomon_core::switch::LinkCounts;
use rashomon_core::{Link, NodeId, Roles, SmallMap};
use serde::{Deserialize, Serialize};

/// The counters of every link and node at the end of a run: `network.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Network {
    /// The version of the format.
    pub version: u64,
    /// Each link that carried anything.
    pub links: Vec<LinkReport>,
    /// Each node, in order.
    pub nodes: Vec<NodeReport>,
    /// Packets of each sender that the kernel dropped because the harness did not read them in time. They
    /// count for no link.
    #[serde(default, skip_serializing_if = "SmallMap::is_empty")]
    pub unsent: SmallMap<NodeId, u64>,
}

/// The traffic of one link.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkReport {
    /// The sender and the receiver.
    #[serde(flatten)]
    pub link: Link,
    /// How many messages were sent, delivered, delayed and dropped.
    #[serde(flatten)]
    pub counts: LinkCounts,
}

/// The discarded frames and the starts of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The node.
    pub node: NodeId,
    /// The node's role, if the system's nodes have different roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<String>,
    /// Frames with a wrong checksum.
    pub bad_checksum: u64,
    /// Frames of another run or for another node.
    pub foreign: u64,
    /// Frames that could not be parsed.
    pub malformed: u64,
    /// How often the process was started.
    pub starts: u64,
    /// The exit report, if the process ended by itself.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash: Option<String>,
}

impl Network {
    /// The counters of a run, in the current version of the format.
    pub fn new(links: impl IntoIterator<Item = (Link, LinkCounts)>, nodes: Vec<NodeReport>) -> Network {
        let links = links.into_iter().map(|(link, counts)| LinkReport { link, counts }).collect();
        Network { version: VERSION, links, nodes, unsent: SmallMap::new() }
    }

    /// Adds the role of each node, unless all nodes are alike.
    #[must_use]
    pub fn with_roles(mut self, roles: &Roles) -> Network {
        if roles.iter().count() > 1 {
            for report in &mut self.nodes {
                report.role = roles.of(report.node).map(|role| role.name.clone());
            }
        }
        self
    }
}

impl NodeReport {
    /// A node whose counters are all zero.
    pub fn new(node: NodeId) -> NodeReport {
        NodeReport { node, role: None, bad_checksum: 0, foreign: 0, malformed: 0, starts: 0, crash: None }
    }
}

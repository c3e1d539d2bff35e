//! What a world has counted during a run.

use rashomon_core::switch::LinkCounts;
use rashomon_core::{Link, NodeId, SmallMap};
use rashomon_net::tun::MachineCounters;
use rashomon_process::control::NodeCounters;

/// Statistics of the network and the nodes.
#[derive(Clone, Debug, Default)]
pub struct Statistics {
    /// For each link, how many messages were sent, delivered, dropped and so on. `kernel_dropped` counts
    /// messages that the kernel dropped because a buffer was full, on the way to the switch or at the
    /// receiver. They do not count as delivered.
    pub links: SmallMap<Link, LinkCounts>,
    /// The counters that each node has reported, summed over its restarts. A process that was killed may have
    /// counted a little more than it had reported.
    pub nodes: SmallMap<NodeId, NodeCounters>,
    /// How often the process of each node was started.
    pub starts: SmallMap<NodeId, u64>,
    /// The kernel's drop counters for each machine that has a network of its own.
    pub machines: SmallMap<NodeId, MachineCounters>,
    /// Messages dropped because their sender or receiver is not an endpoint of the run.
    pub strays: u64,
    /// Requests to Maelstrom's services, and their replies, if the nodes can use those.
    pub service_messages: Option<u64>,
}

//! Waits until the containers of a program have really started.
//!
//! A container can be ready while its entrypoint still prepares its data, and few entrypoints survive a fault
//! at that time. So the run also waits until each container listens on a port, or has become idle.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_backends::{Node, Nodes};
use rashomon_core::{NodeId, Time, WorldError};
use rashomon_process::doing;
use rashomon_process::sockets;
use rashomon_system_file::NodeContext;

use super::progress::{MAX_EXTENSION, Progress};
use crate::checks::health_condition;

/// How likely a container is to open a port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PortExpectation {
    Likely,
    /// The container's image exposes a port, but the container may be a worker that shares the image of a
    /// server.
    Possible,
    Unlikely,
}

impl PortExpectation {
    /// Returns `None` if there is no need to wait for a port, because the node's readiness already shows that
    /// it has started.
    fn of(context: NodeContext<'_>) -> Option<PortExpectation> {
        let container = context.container()?;
        if context.role().ready.is_some() || context.process()?.runs_once {
            return None;
        }
        let is_server = context.is_awaited() || !container.has_own_command;
        if !container.options.ports.is_empty() || container.image_has_port() && is_server {
            Some(PortExpectation::Likely)
        } else if container.image_has_port() {
            Some(PortExpectation::Possible)
        } else {
            health_condition(context).is_none().then_some(PortExpectation::Unlikely)
        }
    }

    /// How long the run waits for the port without any progress.
    fn idle_timeout(self) -> Duration {
        Duration::from_secs(match self {
            PortExpectation::Likely => 30,
            PortExpectation::Possible => 6,
            PortExpectation::Unlikely => 2,
        })
    }
}

/// The wait until each container listens, or is no longer expected to.
#[derive(Debug)]
pub(crate) struct PortWait {
    /// The last time at which a dependency was still starting. Other nodes may be waiting for that
    /// dependency, so their timeouts count from this time.
    unblocked: Time,
    /// The nodes that may still open a port.
    pub(crate) awaited: Vec<NodeId>,
    /// The nodes that do not listen, although they may not have completed their start.
    pub(crate) unconfirmed: Vec<NodeId>,
}

impl PortWait {
    pub(crate) fn new(nodes: &Nodes, progress: &Progress) -> PortWait {
        PortWait { unblocked: progress.began, awaited: nodes.ids().to_vec(), unconfirmed: Vec::new() }
    }

    /// Looks at the awaited nodes. Returns whether the wait is over.
    pub(crate) fn is_over(&mut self, nodes: &Nodes, progress: &Progress) -> Result<bool, WorldError> {
        for id in std::mem::take(&mut self.awaited) {
            let node = &nodes[id];
            let Some(context) = node.context() else { continue };
            let Some(expectation) = PortExpectation::of(context) else { continue };
            if is_listening(node)? {
                continue;
            }
            let is_idle = progress.idle_time() >= expectation.idle_timeout();
            // A worker may stay busy forever without opening a port. So only a node that others depend on
            // gets a timeout that is extended while it makes progress.
            let is_late = if context.is_awaited() && expectation == PortExpectation::Likely {
                self.unblocked = progress.now();
                progress.deadline(node, progress.began).has_passed(self.unblocked)
            } else if context.role().has_default_timeout {
                let longest = expectation.idle_timeout() * MAX_EXTENSION;
                progress.since(self.unblocked) >= node.start_timeout().min(longest)
            } else {
                progress.since(self.unblocked) >= node.start_timeout()
            };
            if !is_idle && !is_late {
                self.awaited.push(id);
            } else if !is_idle || expectation == PortExpectation::Likely {
                tracing::warn!("{id} does not listen, and the run goes on");
                self.unconfirmed.push(id);
            }
        }
        Ok(self.awaited.is_empty())
    }
}

/// Whether a container listens on a port that its service declares, or on any if it declares none.
fn is_listening(node: &Node) -> Result<bool, WorldError> {
    let container = node.context().and_then(NodeContext::container);
    let declared = container.map_or(&[][..], |container| &container.options.ports);
    Ok(open_ports(node)?.iter().any(|port| declared.is_empty() || declared.contains(port)))
}

pub(super) fn open_ports(node: &Node) -> Result<BTreeSet<u16>, WorldError> {
    node.machine.run(|| Ok(sockets::open_ports())).map_err(doing(format!("listing the ports of {}", node.id)))
}

//! The uses of a world's optional capabilities that a run can do without.
//!
//! Each function says what happens in a world that lacks the capability. Code that needs a capability calls
//! its accessor on the world instead, and passes the error on.

use rashomon_core::{
    Connections, Instrumentation, Link, NodeId, SilentConnection, Supervision, Usage, World,
};

/// The resource usage of the nodes so far. All fields are `None` if the world does not measure it.
pub(super) fn usage(world: &mut dyn World) -> Usage {
    world.instrumentation().map_or_default(Instrumentation::usage)
}

/// Sets the timeouts of clients to a multiple of the configured timeouts. The clients of async services
/// keep their fixed timeout.
pub(super) fn scale_timeouts(world: &mut dyn World, times: u32) {
    if let Ok(instrumentation) = world.instrumentation() {
        instrumentation.scale_timeouts(times);
    }
}

/// How many messages each link has delivered so far. Empty if the world does not count them.
pub(super) fn delivered(world: &mut dyn World) -> Vec<(Link, u64)> {
    world.instrumentation().map_or_default(Instrumentation::delivered)
}

/// Like [`delivered`], with the messages that were dropped.
pub(super) fn sent(world: &mut dyn World) -> Vec<(Link, u64)> {
    world.instrumentation().map_or_default(Instrumentation::sent)
}

/// Begins the health checks that are due, and returns the ready nodes that have a health check. Only
/// supervised programs have health checks.
pub(super) fn start_health_checks(world: &mut dyn World) -> Vec<NodeId> {
    world.supervision().map_or_default(Supervision::check_health)
}

/// The links and ports of the TCP connections so far. Empty if the world does not observe connections.
pub(super) fn opened_connections(world: &dyn World) -> Vec<(Link, u16)> {
    world.connections().map_or_default(Connections::opened)
}

/// How often the sender of each link has tried to connect. Empty if the world does not observe connections.
pub(super) fn connection_attempts(world: &dyn World) -> Vec<(Link, u64)> {
    world.connections().map_or_default(Connections::attempts)
}

/// The connections that faults have broken without notice. Empty if the world does not observe
/// connections.
pub(super) fn silent_connections(world: &dyn World) -> Vec<SilentConnection> {
    world.connections().map_or_default(Connections::silent)
}

/// How many packets with data the nodes have sent to clients and tests, if the world can count them.
pub(super) fn replies_to_clients(world: &dyn World) -> Option<u64> {
    world.connections().ok()?.replies_to_clients()
}

/// The last lines that a node has printed, as evidence for a failure. Empty if nodes are not processes.
pub(super) fn last_output(world: &dyn World, node: NodeId) -> String {
    world.diagnostics().map_or_default(|diagnostics| diagnostics.last_output(node))
}

//! When nodes start: in the order of their dependencies, both the first time and after a fault.

mod foreign_servers;
mod foreign_replies;
mod progress;
mod ports;
mod http_port;

use std::time::Duration;

use rashomon_backends::{Backends, Node, Nodes, StartRule};
use rashomon_core::{ActiveClock, Link, NodeId, Time};

pub(crate) use foreign_replies::EarlyReply;
pub(crate) use foreign_servers::{PortClaims, check_addresses};
pub(crate) use http_port::{HttpPortSearch, given_http_port, needs_http_port};
pub(crate) use ports::PortWait;
pub(crate) use progress::Progress;
use progress::describe_start_timeout;

/// A client may notice a broken connection this long after its server is back.
const JUST_RETURNED: Duration = Duration::from_secs(5);

/// The nodes that wait for their start.
#[derive(Debug)]
pub(crate) struct Starts {
    /// The nodes whose first start has not begun.
    unstarted: Vec<NodeId>,
    /// The nodes whose fault was healed, but whose restart waits until their dependencies are ready.
    returning: Vec<NodeId>,
    /// Whether the first start of the cluster is complete.
    pub(crate) is_complete: bool,
    /// The nodes that may not have completed their first start when the run began.
    pub(crate) unconfirmed: Vec<NodeId>,
    /// How long a node may take to get ready again, once all faults are healed.
    pub(crate) restart_timeout: Duration,
}

impl Starts {
    pub(crate) fn new(restart_timeout: Duration) -> Starts {
        Starts {
            unstarted: Vec::new(),
            returning: Vec::new(),
            is_complete: false,
            unconfirmed: Vec::new(),
            restart_timeout,
        }
    }

    /// Lets all nodes wait for a first start, except those that start by themselves.
    pub(crate) fn begin(&mut self, nodes: &Nodes, backends: &Backends) {
        self.unstarted = nodes.ids_where(|node| backends.of(node.id).start_rule() != StartRule::ByItself);
    }

    /// A node whose first start has not begun.
    pub(crate) fn first_unstarted(&self) -> Option<NodeId> {
        self.unstarted.first().copied()
    }

    /// Takes a node that has not run yet, and whose role waits for no other role.
    pub(crate) fn take_unblocked(&mut self, nodes: &Nodes) -> Option<NodeId> {
        let is_free = |node: &NodeId| !nodes.iter().any(|other| self.waits_for(&nodes[*node], other));
        let position = self.unstarted.iter().position(is_free)?;
        Some(self.unstarted.remove(position))
    }

    /// Whether the first start of `node` must wait for `other`.
    fn waits_for(&self, node: &Node, other: &Node) -> bool {
        let (Some(own), Some(context)) = (node.context(), other.context()) else { return false };
        let position = context.position().0;
        let follows_start = own.role().after_start.contains(&position);
        // For a dependency that is ready as soon as it listens, wait for its readiness and not only for its
        // start. That takes little time, and the dependency cannot be waiting for this node.
        let awaits_ready =
            own.role().after.contains(&position) || follows_start && context.is_ready_when_listening();
        awaits_ready && !other.lifecycle.is_ready() || follows_start && self.unstarted.contains(&other.id)
    }

    /// Lets a node wait for its dependencies, before it starts again.
    pub(crate) fn add_returning(&mut self, node: NodeId) {
        self.returning.push(node);
    }

    pub(crate) fn cancel_returning(&mut self, node: NodeId) {
        self.returning.retain(|other| *other != node);
    }

    /// Takes a returning node, once none of its dependencies is still starting. A dependency that a fault
    /// keeps down is not waited for.
    pub(crate) fn take_returning(&mut self, nodes: &Nodes, backends: &Backends) -> Option<NodeId> {
        let is_coming_back = |other| self.is_coming_back(nodes, backends, other);
        let is_free = |node: &NodeId| !nodes.dependencies(*node).into_iter().any(is_coming_back);
        let node = self.returning.iter().copied().find(is_free)?;
        self.cancel_returning(node);
        Some(node)
    }

    /// Whether a node is starting or about to start, so that it will get ready without any further healing.
    pub(crate) fn is_coming_back(&self, nodes: &Nodes, backends: &Backends, node: NodeId) -> bool {
        nodes[node].is_starting()
            || nodes[node].lifecycle.restart_at().is_some()
            || self.returning.contains(&node)
            || backends.of(node).will_return(nodes, node)
    }

    /// Describes the time that a node has had to get ready.
    pub(crate) fn describe_limit(&self, node: &Node, clock: &ActiveClock, now: Time) -> String {
        if node.startup.incarnation() == 1 || !self.is_complete {
            describe_start_timeout(node, clock.active(node.startup.first_started_at()..now))
        } else if node.context().is_some() {
            format!("{:?} (`recovery-timeout`)", self.restart_timeout)
        } else {
            format!("{:?}", self.restart_timeout)
        }
    }
}

/// The role of a dependency of this node that is unavailable or has only just restarted. A report names this
/// role as a possible reason for the node's exit.
///
/// A node also depends on those to which it has opened `connections`. `is_cut` says that some links are cut.
pub(crate) fn absent_dependency(
    nodes: &Nodes,
    node: NodeId,
    connections: &[(Link, u16)],
    is_cut: bool,
    now: Time,
) -> Option<String> {
    let role = |node: &Node| node.context().map(|context| context.role().name.clone());
    let is_away = |other: &&Node| {
        let has_returned = other.startup.incarnation() > 1 && other.startup.ready_for(now) < JUST_RETURNED;
        role(other) != role(&nodes[node]) && (is_cut || !other.is_serving() || has_returned)
    };
    let called = connections.iter().filter(|(link, _)| link.from == node).map(|(link, _)| link.to);
    let needed = nodes.dependencies(node).into_iter().chain(called);
    needed.filter_map(|other| nodes.get(other)).find(is_away).and_then(role)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{N1, N2, N3, create, program, serve, start};

    #[test]
    fn a_first_start_waits_for_the_readiness_of_after_but_only_for_the_start_of_after_start() {
        let mut program = program(&["after = ['c']", "", ""]);
        program.roles[1].after_start.push(2);
        let (mut nodes, backends, ..) = create(Some(program));
        let mut starts = Starts::new(Duration::ZERO);
        starts.begin(&nodes, &backends);
        assert_eq!([(); 3].map(|()| starts.take_unblocked(&nodes)), [Some(N3), Some(N2), None]);
        serve(&mut nodes[N3]);
        assert_eq!(starts.take_unblocked(&nodes), Some(N1));
    }

    #[test]
    fn a_returning_node_waits_for_a_dependency_that_comes_back_but_not_for_one_that_stays_down() {
        let (mut nodes, backends, ..) = create(Some(program(&["", "after = ['a']"])));
        let mut starts = Starts::new(Duration::ZERO);
        starts.add_returning(N2);
        assert_eq!(starts.take_returning(&nodes, &backends), Some(N2));

        starts.add_returning(N2);
        starts.add_returning(N1);
        assert_eq!(starts.take_returning(&nodes, &backends), Some(N1));
        start(&mut nodes[N1]);
        assert_eq!(starts.take_returning(&nodes, &backends), None);
        nodes[N1].mark_ready(Time::ZERO);
        assert_eq!(starts.take_returning(&nodes, &backends), Some(N2));
    }

    #[test]
    fn a_called_node_of_another_role_is_absent_until_some_time_after_its_restart() {
        let (mut nodes, ..) = create(Some(program(&["count = 2", ""])));
        let calls = [N2, N3, NodeId::CLIENTS].map(|to| (Link { from: N1, to }, 80));
        let absent = |nodes: &Nodes, is_cut, now| absent_dependency(nodes, N1, &calls, is_cut, now);
        assert_eq!(absent(&nodes, false, Time::ZERO).as_deref(), Some("b"));
        serve(&mut nodes[N3]);
        assert_eq!(absent(&nodes, false, Time::ZERO), None);
        assert!(absent(&nodes, true, Time::ZERO).is_some());
        nodes[N3].startup.next_incarnation();
        assert!(absent(&nodes, false, Time::ZERO).is_some());
        assert_eq!(absent(&nodes, false, Time::ZERO + JUST_RETURNED), None);
    }
}

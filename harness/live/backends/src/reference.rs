//! The backend of reference systems. Their nodes cooperate: they slow themselves down, use the clock that
//! they are sent, and keep a write-ahead log whose format the harness knows.

use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{NodeId, Rng, WorldError};
use rashomon_net::Network;
use rashomon_node::lose_unsynced;
use rashomon_process::control::{Order, Report};
use rashomon_process::doing;
use rashomon_process::notice::Notices;
use rashomon_process::stalls::StallMonitor;
use rashomon_sandbox::command::Task;
use rashomon_system_file::BackendCapabilities;

use crate::backend::{Change, Kill, NodeBackend, Situation};
use crate::config::Config;
use crate::impacts::Impacts;
use crate::local;
use crate::node::{Node, Nodes};

/// The nodes of a reference system. A run that has them has no others.
#[derive(Debug)]
pub(crate) struct ReferenceNodes {
    config: Arc<Config>,
    notices: Notices,
    /// Chooses the data that power failures destroy.
    power_failures: Rng,
    /// Whether the node that was killed last had been paused.
    has_killed_paused_node: bool,
    /// Whether syncs and restarts are reported as events.
    reports_events: bool,
}

impl ReferenceNodes {
    pub(crate) fn new(config: &Arc<Config>, notices: &Notices) -> ReferenceNodes {
        ReferenceNodes {
            config: Arc::clone(config),
            notices: notices.clone(),
            power_failures: config.seed.split("power-off").rng(),
            has_killed_paused_node: false,
            reports_events: false,
        }
    }
}

impl NodeBackend for ReferenceNodes {
    fn capabilities(&self) -> BackendCapabilities {
        BackendCapabilities::LOCAL
    }

    fn prepare(&mut self, _: &mut Nodes, stalls: &StallMonitor) -> Result<(), WorldError> {
        // Only this backend measures the disk. A program could block its disk, and so stop its deadlines.
        stalls.watch_reference_nodes(&self.config.dir).map_err(doing("measuring the disk"))
    }

    fn start(
        &mut self,
        nodes: &mut Nodes,
        node: NodeId,
        network: &Network,
        timeout: Duration,
    ) -> Result<(), WorldError> {
        // The node adds its start to the trace itself, when it opens its sockets.
        local::spawn(&self.config, &self.notices, &mut nodes[node], network, None, timeout)
    }

    fn handle_report(&mut self, node: &mut Node, report: &Report) {
        if *report == Report::Ready && self.reports_events && node.startup.incarnation() > 1 {
            node.order(|id| Order::ReportSyncs { id });
        }
    }

    fn execute_at(&self, node: &Node, task: &mut Task) {
        local::execute_at(node, task);
    }

    fn processes(&self, node: &Node) -> Option<Vec<i32>> {
        Some(node.pid().into_iter().collect())
    }

    fn report_events(&mut self, nodes: &mut Nodes) {
        self.reports_events = true;
        nodes.iter_mut().for_each(|node| node.order(|id| Order::ReportSyncs { id }));
    }

    fn reports_restarts(&self) -> bool {
        self.reports_events
    }

    /// Makes the nodes stop tracing in a gap of the trace, and send their full state after it.
    fn advance(&mut self, nodes: &mut Nodes, _: &mut Impacts, _: Situation) -> Vec<Change> {
        if self.config.tracer.has_content() {
            let stretch = self.config.tracer.stretch();
            for node in nodes.iter_mut() {
                if node.traced != stretch && node.is_serving() && !node.orders.are_pending() {
                    node.traced = stretch;
                    node.order(|id| Order::Trace { id, on: stretch.is_some() });
                }
            }
        }
        Vec::new()
    }

    fn freeze(&mut self, nodes: &mut Nodes, targets: &[NodeId]) -> Result<(), WorldError> {
        local::freeze(nodes, targets)
    }

    fn kill(&mut self, node: &mut Node, network: &mut Network, _: bool) -> Result<Kill, WorldError> {
        self.has_killed_paused_node = node.lifecycle.is_paused();
        local::kill(node, network)
    }

    fn crash_disk(&mut self, node: &mut Node, power_fails: bool) -> Result<u64, WorldError> {
        if !power_fails {
            return Ok(0);
        }
        let lost_bytes = lose_unsynced(&node.dir.join("wal"), &mut self.power_failures)
            .map_err(doing(format!("making the power of {} fail", node.id)))?;
        // Lost bytes show that the failure interrupted a sync. If the process was paused, the sync does not
        // count as slow, because the process may not have received the slow-disk setting.
        if lost_bytes > 0 && !self.has_killed_paused_node {
            node.syncs.count_interrupted_sync();
        }
        Ok(lost_bytes)
    }

    fn wipe(&mut self, node: &Node) -> Result<(), WorldError> {
        let log = node.dir.join("wal");
        if !log.exists() {
            return Ok(());
        }
        std::fs::remove_dir_all(log).map_err(doing(format!("wiping the disk of {}", node.id)))
    }

    fn pause(&mut self, node: &Node, _: &Network) -> Result<bool, WorldError> {
        local::pause(node)
    }

    fn resume(&mut self, node: &Node) -> Result<(), WorldError> {
        local::resume(node)
    }

    fn slow_down(&mut self, node: &mut Node) {
        let factor = node.slowdown;
        node.order(|id| Order::SlowNode { id, factor });
    }

    /// A node uses each clock that it has acknowledged.
    fn clock_uses(&self, node: &Node) -> u64 {
        node.orders.clock_uses()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::testing::{N1, create};

    #[test]
    fn a_kill_loses_nothing_a_power_failure_only_unsynced_data_and_a_wipe_the_whole_log() {
        // Says that 4 bytes of segment 1 are synced.
        const SYNCED: &[u8] = b"RSHMNOT\x01\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x04\xbc\xf5\x28\x6b";
        let (mut nodes, mut backends, _, _dir) = create(None);
        let (node, backend) = (&mut nodes[N1], backends.of_mut(N1));
        let log = node.dir.join("wal");
        let segment = log.join("0000000000000001.wal");
        fs::create_dir(&log).unwrap();
        fs::write(log.join("synced"), SYNCED).unwrap();
        fs::write(&segment, "safe, and at risk").unwrap();
        assert_eq!(backend.crash_disk(node, false).unwrap(), 0);
        assert!(backend.crash_disk(node, true).unwrap() > 0);
        assert!(fs::read(segment).unwrap().starts_with(b"safe"));
        backend.wipe(node).unwrap();
        assert!(!log.exists());
        backend.wipe(node).expect("a node without a log can be wiped too");
    }

    #[test]
    fn only_a_restarted_node_is_asked_again_to_report_its_syncs() {
        let (mut nodes, mut backends, _, _dir) = create(None);
        backends.of_mut(N1).report_events(&mut nodes);
        for orders in [1, 2] {
            nodes[N1].startup.next_incarnation();
            backends.of_mut(N1).handle_report(&mut nodes[N1], &Report::Ready);
            assert_eq!(nodes[N1].orders.next_number(), orders + 1);
        }
    }
}

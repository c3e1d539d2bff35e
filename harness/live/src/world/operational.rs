//! Carries out the faults of operating a program: stops, rolling restarts, damaged files, failing syncs, lost
//! processes and custom faults.

use rashomon_backends::{LateStop, POLL};
use rashomon_core::{
    Counter, Diagnostics, Event, FaultActions, FaultId, FaultKind, Impact, NodeId, World, WorldError,
};
use rashomon_process::control::Order;
use rashomon_process::logging::OrLog;

use super::LiveWorld;

const UNNOTICED: &str = "`start` succeeded, but no request, health check or pod showed an effect of this fault \
                         alone. If the system hides the fault, add a `confirm` command";

impl LiveWorld {
    /// Begins a fault at one node. It must not wait for the node.
    pub(super) fn begin_operation(
        &mut self,
        fault: FaultId,
        kind: FaultKind,
        id: NodeId,
    ) -> Result<(), WorldError> {
        let (node, impacts) = (&mut self.nodes[id], &mut self.operations.impacts);
        impacts.begin(fault);
        match kind {
            FaultKind::Stop => self.backends.of_mut(id).ask_to_stop(node, fault, impacts),
            FaultKind::RollingRestart | FaultKind::RollingUpgrade => self.operations.rolling.add(fault, id),
            FaultKind::BitFlip | FaultKind::Truncate => {
                self.kill_process(id, false)?;
                self.backends.programs.damage(&self.nodes[id], fault, kind, &mut self.operations.impacts)?;
                self.start_unless_down(id)?;
            }
            FaultKind::FsyncError => {
                node.syncs.start_failing();
                self.backends.programs.disks.fail_syncs(id, true);
                node.order(|id| Order::FailSyncs { id, fail: true });
            }
            FaultKind::KillChild => self.backends.programs.kill_child(node, fault, impacts)?,
            FaultKind::Custom(_) => self.operations.custom.start(fault, kind, node, &self.backends)?,
            // The connection tracker carries out these faults.
            FaultKind::Reset | FaultKind::Stall | FaultKind::Blackhole => {}
            FaultKind::Partition
            | FaultKind::Isolate
            | FaultKind::Delay
            | FaultKind::Jitter
            | FaultKind::Loss
            | FaultKind::Duplicate
            | FaultKind::Reorder
            | FaultKind::Corrupt
            | FaultKind::Bandwidth
            | FaultKind::Kill
            | FaultKind::PowerOff
            | FaultKind::Pause
            | FaultKind::Restart
            | FaultKind::SlowDisk
            | FaultKind::FullDisk
            | FaultKind::Clock
            | FaultKind::Membership
            | FaultKind::SlowNode
            | FaultKind::Wipe
            | FaultKind::Preempt => {
                return Err(WorldError::Node {
                    node: id,
                    reason: format!("{kind} is not an operational fault"),
                });
            }
        }
        Ok(())
    }

    /// Ends a fault at all its nodes, and returns its impact.
    pub(super) fn finish_operation(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        nodes: &[NodeId],
    ) -> Result<Impact, WorldError> {
        // The `heal` commands of a custom fault run in the background, because they may not succeed until
        // other faults end.
        self.operations.custom.end(id);
        while self.operations.custom.is_starting(id) {
            self.pump(self.now() + POLL);
        }
        let mut impact = self.operations.impacts.end(id);
        if self.operations.witnesses.went_unnoticed(id, &self.network)
            && impact.counts.get(Counter::Commands) > 0
        {
            impact.details.push(UNNOTICED.to_owned());
            return Ok(impact);
        }
        if kind.is_connection() {
            let hit = self.network.fabric.track(|tracker| tracker.heal(self.now(), id));
            return Ok(Impact::new(kind, [(Counter::Connections, hit.into())]));
        }
        let left = self.operations.rolling.cancel(id).into_iter();
        impact.details.extend(left.map(|node| format!("the run ended before the turn of {node}")));
        for &node in nodes {
            if kind == FaultKind::Preempt {
                self.backends.programs.end_preemption(&mut self.nodes[node], id);
                continue;
            }
            if kind == FaultKind::FsyncError {
                self.repair_syncs(node, &mut impact)?;
            }
            self.start_unless_down(node)?;
        }
        Ok(Impact { details: impact.details, held: impact.held, ..Impact::new(kind, impact.counts.iter()) })
    }

    fn start_unless_down(&mut self, node: NodeId) -> Result<(), WorldError> {
        if self.faults.keeps_dead(node) { Ok(()) } else { self.start_process(node) }
    }

    /// Takes the next step of each fault, if that is due.
    pub(super) fn advance_operations(&mut self) {
        let now = self.now();
        for node in self.nodes.ids_where(|node| node.stopped_by().is_some()) {
            let is_other = |(id, _)| !self.operations.is_in_progress(id, &self.nodes, &self.backends);
            let has_other_fault = self.faults.active().any(is_other);
            if let Some(late) = self.nodes[node].check_stop(now, has_other_fault) {
                self.kill_late_stopper(node, late);
            }
        }
        let operations = &mut self.operations;
        if let Some((fault, node)) =
            operations.rolling.advance(now, &mut self.nodes, &mut self.backends, &mut operations.impacts)
            && self.faults.kind(fault) == Some(FaultKind::RollingUpgrade)
            && let Some(detail) = self.nodes[node].upgrade()
        {
            operations.impacts.describe(fault, detail);
        }
        operations.custom.advance(&self.nodes, &self.backends, &mut operations.impacts);
        let clock = self.config.tracer.clock();
        let Some(changed) = operations.membership.advance(&mut self.nodes, &self.backends, clock) else {
            return;
        };
        if let Some(node) = changed.joined {
            let deadline = self.nodes[node].deadline(self.starts.restart_timeout);
            self.nodes[node].lifecycle.set_deadline(deadline);
            // The final reads report a node that stays down.
            self.start_unless_down(node).or_log("starting a node after `join`");
        }
        self.events.push_back(changed.completion);
    }

    fn kill_late_stopper(&mut self, node: NodeId, LateStop { fault, timeout, is_promised }: LateStop) {
        if is_promised {
            let log = self.last_output(node);
            let report =
                format!("{node} did not stop within {timeout:?} (`stop-timeout`), and was killed{log}");
            self.events.push_back(Event::NotStopped { timeout, report });
        } else {
            let advice =
                "set `stop-signal` if it expects another, or `stop-timeout` to make this a violation";
            let detail = format!("{node} did not stop within {timeout:?}, and was killed; {advice}");
            self.operations.impacts.describe(fault, detail);
        }
        // If the node stays down, `verify_healed` reports it.
        self.kill_process(node, false)
            .and_then(|_| self.start_unless_down(node))
            .or_log("restarting a node that did not stop");
        self.nodes[node].give_up_stop();
    }

    /// Stops failing syncs. A node with a failed sync restarts and loses its unsynced data, since Linux does
    /// not retry such writes.
    fn repair_syncs(&mut self, node: NodeId, impact: &mut Impact) -> Result<(), WorldError> {
        let syncs = &self.nodes[node].syncs;
        // After a failure, syncs fail until the process has ended. One more sync could save all its data.
        if syncs.are_failing() && !syncs.has_failure() {
            // Afterwards the count of failed syncs is complete.
            self.backends.programs.disks.fail_syncs(node, false);
            self.handle_notices();
        }
        let Some(failed) = self.nodes[node].syncs.stop_failing() else { return Ok(()) };
        let disks = &self.backends.programs.disks;
        if failed == 0 {
            disks.fail_syncs(node, false);
            self.nodes[node].order(|id| Order::FailSyncs { id, fail: false });
            return Ok(());
        }
        let has_disk = disks.has_disk(node);
        disks.mark_failed_sync(node);
        impact.counts.add(Counter::FailedSyncs, failed);
        self.kill_process(node, has_disk)?;
        let disks = &mut self.backends.programs.disks;
        let (_, lost_bytes) = disks.await_power_failures()?;
        impact.counts.add(Counter::LostBytes, lost_bytes);
        disks.fail_syncs(node, false);
        if !has_disk {
            impact.details.push(format!(
                "{node} kept what it had not synced, since it cannot have a disk of its own here"
            ));
        }
        Ok(())
    }
}

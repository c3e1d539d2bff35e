//! How faults act on the processes, disks, clocks and links of the live world.

use std::time::Duration;

use rashomon_core::switch::LinkRule;
use rashomon_core::{
    DurationRange, EndCause, Event, FaultActions, FaultId, FaultKind, FaultRecord, Impact, Killed, Link,
    NodeId, Skew, TraceEvent, WorldError,
};
use rashomon_linux::tree;
use rashomon_node::lose_unsynced;
use rashomon_process::control::Order;
use rashomon_process::doing;
use rashomon_process::logging::OrLog;

use super::LiveWorld;

/// How long the nodes may take to acknowledge a new setting of their disk or clock.
const SETTING_TIMEOUT: Duration = Duration::from_secs(1);

impl FaultActions for LiveWorld {
    fn faults(&mut self) -> &mut FaultRecord {
        &mut self.faults
    }

    fn install_rule(&mut self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.fabric.install(id, links, rule);
    }

    fn remove_rule(&mut self, id: FaultId) -> u64 {
        self.fabric.remove(id) + self.partitions.remove(&id).map_or(0, |partition| partition.dropped)
    }

    fn freeze_processes(&mut self, nodes: &[NodeId]) -> Result<(), WorldError> {
        let pids = self.pids();
        let roots: Vec<i32> = nodes.iter().filter_map(|node| pids.get(node).copied()).collect();
        tree::freeze(&roots).map_err(doing("stopping the nodes that crash"))?;
        for node in nodes {
            if self.has_agent(*node) {
                self.hold(*node, true)?;
            } else if let Some(process) = self.state_mut(*node).process() {
                // A failed disk is reported at the end of the run.
                process.stop_disk().or_log("interrupting a request to a disk");
            }
        }
        Ok(())
    }

    fn kill_process(&mut self, node: NodeId, power_fails: bool) -> Result<Killed, WorldError> {
        if self.has_agent(node) {
            return Ok(Killed { process: self.kill_remote(node)?, lost_bytes: 0 });
        }
        let state = &self.states[&node];
        let log = state.dir.join("wal");
        let was_paused = state.lifecycle.is_paused();
        let mut killed = Killed::default();
        self.returning.retain(|other| *other != node);
        if power_fails && self.config.program.is_some() {
            // A machine without power does not close its connections. Killing a process would close them, so
            // cut the node's links first. In a search for crash points, the links of clients stay up, because
            // waiting for their timeouts would slow the search.
            let clients = (!self.config.crash_points).then_some(NodeId::CLIENTS);
            let ends = || self.nodes.iter().copied().chain(clients).filter(|end| *end != node);
            let to = ends().map(|from| Link { from, to: node });
            let links: Vec<Link> = ends().map(|to| Link { from: node, to }).chain(to).collect();
            self.fabric.install(without_power(node), &links, LinkRule { cut: true, ..LinkRule::default() });
            self.shut_down_ext4(node)?;
            self.fabric.track(|tracker| tracker.power_off(self.clock.now(), node));
        }
        if self.states[&node].lifecycle.is_alive() {
            self.presence[&node].set_absent(true);
            let cause = if power_fails { EndCause::PowerFailed } else { EndCause::Killed };
            killed.process = self.kill(node, cause)?;
            // The process's last output may have reported readiness, which marked the node as available.
            self.presence[&node].set_absent(killed.process);
        }
        if self.states[&node].lifecycle.restart_at().is_some() {
            // The fault keeps down a program that was about to start again.
            self.state_mut(node).lifecycle.keep_down();
            self.presence[&node].set_absent(true);
            killed.process = true;
        }
        if !power_fails {
            self.record_kill(node)?;
        } else if self.config.program.is_some() {
            self.power_off_disk(node)?;
        } else {
            killed.lost_bytes = lose_unsynced(&log, &mut self.power_failures)
                .map_err(doing(format!("making the power of {node} fail")))?;
            // Lost bytes show that the failure interrupted a sync. If the process was paused, the sync does
            // not count as slow, because the process may not have received the slow-disk setting.
            if killed.lost_bytes > 0 && !was_paused {
                self.state_mut(node).syncs.count_interrupted_sync();
            }
        }
        Ok(killed)
    }

    fn start_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.fabric.remove(without_power(node));
        if !self.states[&node].lifecycle.is_killed() {
            return Ok(());
        }
        if self.has_agent(node) {
            return self.start_remote(node);
        }
        if self.starts_after(node).is_empty() {
            return self.launch(node);
        }
        // The same fault may be about to release a node that must start before this node.
        self.returning.push(node);
        Ok(())
    }

    fn pause_process(&mut self, node: NodeId) -> Result<bool, WorldError> {
        if let Some(process) = self.state_mut(node).process() {
            process.stop().map_err(doing(format!("pausing {node}")))?;
        } else if self.hold(node, false)? {
            self.mark_absent(node);
        } else {
            return Ok(false);
        }
        self.state_mut(node).lifecycle.pause();
        self.config.tracer.record(TraceEvent::Paused { at: self.clock.now(), node });
        self.presence[&node].set_absent(true);
        Ok(true)
    }

    fn resume_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        let ready_by = self.deadline(self.restart_timeout);
        if !self.states[&node].lifecycle.is_paused() {
            return Ok(());
        }
        if self.has_agent(node) {
            self.release(node)?;
        }
        self.config.tracer.record(TraceEvent::Resumed { at: self.clock.now(), node });
        let state = self.state_mut(node);
        if let Some(process) = state.process() {
            process.resume().map_err(doing(format!("resuming {node}")))?;
        }
        state.lifecycle.resume(ready_by);
        if state.lifecycle.is_ready() {
            self.returned(node);
        }
        Ok(())
    }

    fn set_disk(&mut self, node: NodeId, delay: Option<DurationRange>) {
        let seed = self.config.seed.split("disk").split_number(node.0.into()).split_number(self.next_order);
        let limits = delay.map(|delay| (delay.at_least, delay.at_most));
        self.states[&node].storage.notify(|disk| disk.delay_syncs(limits, seed.0));
        self.handle_notices();
        self.state_mut(node).syncs.set_delay(delay);
        self.order(node, |id| Order::SlowDisk { id, delay });
    }

    fn fill_disk(&mut self, node: NodeId, full: bool) -> Result<bool, WorldError> {
        let blocks = full.then(|| self.spare_blocks());
        let used_up = self.states[&node].with_disk(move |disk| disk.limit_space(blocks));
        let used_up = used_up.and_then(|own| Ok(self.limit_shared_space(node, blocks)? || own));
        let used_up = used_up.map_err(doing(format!("filling the disk of {node}")))?;
        self.has_lacked_space |= used_up;
        Ok(used_up)
    }

    fn wipe_disk(&mut self, node: NodeId) -> Result<(), WorldError> {
        let state = self.state_mut(node);
        let log = state.dir.join("wal");
        state.storage.mark_wiped();
        if !log.exists() {
            return self.empty_folder(node);
        }
        std::fs::remove_dir_all(log).map_err(doing(format!("wiping the disk of {node}")))
    }

    fn set_slowdown(&mut self, node: NodeId, factor: u8) {
        let state = self.state_mut(node);
        state.throttle.set_factor(factor);
        if state.program.is_none() {
            return self.order(node, |id| Order::SlowNode { id, factor });
        }
        state.throttle.activate();
        self.throttle(node, self.clock.now());
    }

    fn was_throttled(&self, node: NodeId) -> bool {
        self.states[&node].throttle.took_effect()
    }

    fn begin_operational_fault(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        node: NodeId,
    ) -> Result<(), WorldError> {
        self.begin(id, kind, node)
    }

    fn preempt(&mut self, id: FaultId, nodes: &[NodeId], calls: &[String]) -> Result<(), WorldError> {
        for node in nodes {
            self.begin_preemption(id, *node, calls);
        }
        Ok(())
    }

    fn end_operation(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        nodes: &[NodeId],
    ) -> Result<Impact, WorldError> {
        self.end(id, kind, nodes)
    }

    fn set_clock(&mut self, node: NodeId, skews: Vec<Skew>) {
        let now = self.clock.now();
        let order = self.next_order;
        let wall = self.state_mut(node).orders.set_clock(order, now, skews);
        self.order(node, |id| Order::Clock { id, wall });
    }

    fn await_settings(&mut self, nodes: &[NodeId]) {
        // A node that does not answer has not acknowledged the setting. `verify_healed` finds out what is
        // wrong with it.
        self.await_orders(nodes, SETTING_TIMEOUT);
    }

    fn missed(&self, node: NodeId) -> u64 {
        self.presence[&node].missed()
    }

    fn slow_syncs(&self, node: NodeId) -> u64 {
        self.states[&node].syncs.counters().slow_syncs
    }

    fn clock_uses(&self, node: NodeId) -> u64 {
        match self.config.program {
            // For a program, count the observed reads of the wrong clock. For a reference system, count the
            // clock changes that the node has acknowledged.
            Some(_) => self.states[&node].syncs.counters().clock_reads,
            None => self.states[&node].orders.clock_uses(),
        }
    }
}

/// The id of the rule that cuts all links of a node without power. No fault of a plan uses this id.
fn without_power(node: NodeId) -> FaultId {
    FaultId(u32::MAX - u32::from(node.0))
}

impl LiveWorld {
    /// Records that a node serves again after a fault, and how many messages and requests it has missed.
    pub(super) fn returned(&mut self, node: NodeId) {
        let missed = self.missed(node);
        self.faults.node_returned(node, missed);
        self.presence[&node].set_absent(false);
    }

    /// Checks that no fault is active and every node serves.
    pub(super) fn verify_recovered(&mut self) -> Result<(), WorldError> {
        self.faults.verify_healed()?;
        let not_healed = |what: String| Err(WorldError::NotHealed(what));
        if !self.fabric.is_clear() {
            return not_healed("a rule is still active on some links".to_owned());
        }
        if !self.fabric.is_running() {
            return not_healed("the network has stopped forwarding messages".to_owned());
        }
        while self.commands.is_healing() || self.states.values().any(|state| state.stopping.is_some()) {
            self.pump(self.clock.now() + SETTING_TIMEOUT);
        }
        if let Some(failure) = self.commands.failures.first() {
            return not_healed(failure.clone());
        }
        // Wait until each node is ready or is killed for missing its deadline.
        let mut starting = self.nodes.clone();
        loop {
            starting.retain(|node| self.is_coming_back(*node));
            // Return early, so that the interpreter can restart the program that has exited. The other nodes
            // may need it to get ready.
            if self.events.iter().any(|event| matches!(event, Event::Exit { exit, .. } if !exit.restarts))
                || self.pods.unexcused_exits > 0
            {
                return not_healed("a program has exited".to_owned());
            }
            if starting.is_empty() {
                break;
            }
            self.pump(self.clock.now() + SETTING_TIMEOUT);
        }
        if let Some(node) = self.ping(self.config.ready_timeout).first() {
            return Err(WorldError::Node { node: *node, reason: "it does not answer".to_owned() });
        }
        for state in self.states.values() {
            let lifecycle = &state.lifecycle;
            if lifecycle.is_killed() && state.membership.has_left() {
                continue;
            }
            let problem = if lifecycle.is_alive() && state.has_lost_control {
                "is being ended by the harness"
            } else if let Some(problem) = lifecycle.problem() {
                problem
            } else if lifecycle.is_ready() && state.orders.is_clock_wrong() {
                "its clock is wrong"
            } else {
                continue;
            };
            return not_healed(format!("{}: {problem}", state.node));
        }
        Ok(())
    }
}

//! Carries out faults. [`FaultRecord`] decides which actions a fault needs, and each action goes to the
//! network or to the backend of its node.

use std::time::Duration;

use rashomon_adapters::ClientProtocol;
use rashomon_backends::{Kill, NodeBackend, StartRule, check_fault};
use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Disruption, DurationRange, EndCause, Event, FaultActions, FaultId, FaultKind, FaultRecord, Impact,
    Killed, Link, NodeId, Skew, TraceEvent, World, WorldError,
};
use rashomon_process::control::Order;
use rashomon_process::lifecycle::ProcessState;

use super::LiveWorld;

/// How long the nodes may take to acknowledge a new setting of their disk or clock.
const SETTING_TIMEOUT: Duration = Duration::from_secs(1);

impl FaultActions for LiveWorld {
    fn faults(&mut self) -> &mut FaultRecord {
        &mut self.faults
    }

    fn install_rule(&mut self, id: FaultId, links: &[Link], rule: LinkRule) {
        self.network.fabric.install(id, links, rule);
    }

    fn remove_rule(&mut self, id: FaultId) -> u64 {
        let elsewhere: u64 = self.backends.iter_mut().map(|backend| backend.take_dropped(id)).sum();
        self.network.fabric.remove(id) + elsewhere
    }

    fn freeze_processes(&mut self, nodes: &[NodeId]) -> Result<(), WorldError> {
        self.backends.iter_mut().try_for_each(|backend| backend.freeze(&mut self.nodes, nodes))
    }

    fn kill_process(&mut self, node: NodeId, power_fails: bool) -> Result<Killed, WorldError> {
        self.starts.cancel_returning(node);
        let kill = self.backends.of_mut(node).kill(&mut self.nodes[node], &mut self.network, power_fails)?;
        match kill {
            Kill::NoProcess => {}
            Kill::Killed => {
                tracing::info!("{node} was killed");
                self.trace_end(node, if power_fails { EndCause::PowerFailed } else { EndCause::Killed });
                self.remove_process(node, ProcessState::Killed);
            }
            Kill::Exited(status) => self.ended_by_itself(node, status),
        }
        let mut process = kill == Kill::Killed;
        if self.nodes[node].lifecycle.restart_at().is_some() {
            // The fault keeps down a program that was about to start again.
            self.nodes[node].lifecycle.keep_down();
            process = true;
        }
        if process || kill != Kill::NoProcess {
            // The process's last output may have reported readiness, which marked the node as available.
            self.network.presence(node).set_absent(process);
        }
        let lost_bytes = self.backends.of_mut(node).crash_disk(&mut self.nodes[node], power_fails)?;
        Ok(Killed { process, lost_bytes })
    }

    fn start_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.network.plug_in(node);
        if !self.nodes[node].lifecycle.is_killed() {
            return Ok(());
        }
        match self.backends.of(node).start_rule() {
            StartRule::AfterDependencies if !self.nodes.dependencies(node).is_empty() => {
                // The same fault may be about to release a node that must start before this node.
                self.starts.add_returning(node);
            }
            StartRule::AfterDependencies | StartRule::AtOnce => self.launch(node)?,
            StartRule::ByItself => {}
        }
        Ok(())
    }

    fn pause_process(&mut self, node: NodeId) -> Result<bool, WorldError> {
        if !self.backends.of_mut(node).pause(&self.nodes[node], &self.network)? {
            return Ok(false);
        }
        self.nodes[node].lifecycle.pause();
        self.config.tracer.record(TraceEvent::Paused { at: self.now(), node });
        self.network.presence(node).set_absent(true);
        Ok(true)
    }

    fn resume_process(&mut self, node: NodeId) -> Result<(), WorldError> {
        if !self.nodes[node].lifecycle.is_paused() {
            return Ok(());
        }
        let ready_by = self.nodes[node].deadline(self.starts.restart_timeout);
        self.config.tracer.record(TraceEvent::Resumed { at: self.now(), node });
        self.backends.of_mut(node).resume(&self.nodes[node])?;
        self.nodes[node].lifecycle.resume(ready_by);
        if self.nodes[node].lifecycle.is_ready() {
            self.returned(node);
        }
        Ok(())
    }

    fn set_disk(&mut self, node: NodeId, delay: Option<DurationRange>) {
        self.backends.programs.disks.delay_syncs(&self.nodes[node], delay);
        self.handle_notices();
        self.nodes[node].syncs.set_delay(delay);
        self.nodes[node].order(|id| Order::SlowDisk { id, delay });
    }

    fn fill_disk(&mut self, node: NodeId, full: bool) -> Result<bool, WorldError> {
        self.backends.programs.disks.fill(&self.nodes[node], full)
    }

    fn wipe_disk(&mut self, node: NodeId) -> Result<(), WorldError> {
        self.backends.of_mut(node).wipe(&self.nodes[node])
    }

    fn set_slowdown(&mut self, node: NodeId, factor: u8) {
        self.nodes[node].slowdown = factor;
        self.backends.of_mut(node).slow_down(&mut self.nodes[node]);
    }

    fn was_throttled(&self, node: NodeId) -> bool {
        self.backends.of(node).was_throttled(node)
    }

    fn begin_operational_fault(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        node: NodeId,
    ) -> Result<(), WorldError> {
        self.begin_operation(id, kind, node)
    }

    fn preempt(&mut self, id: FaultId, nodes: &[NodeId], calls: &[String]) -> Result<(), WorldError> {
        for node in nodes {
            self.operations.impacts.begin(id);
            self.backends.programs.begin_preemption(&mut self.nodes[*node], id, calls);
        }
        Ok(())
    }

    fn end_operation(
        &mut self,
        id: FaultId,
        kind: FaultKind,
        nodes: &[NodeId],
    ) -> Result<Impact, WorldError> {
        self.finish_operation(id, kind, nodes)
    }

    fn set_clock(&mut self, node: NodeId, skews: Vec<Skew>) {
        let wall = self.nodes[node].orders.set_clock(self.config.now(), skews);
        self.nodes[node].order(|id| Order::Clock { id, wall });
    }

    fn await_settings(&mut self, nodes: &[NodeId]) {
        // A node that does not answer has not acknowledged the setting. `verify_healed` finds out what is
        // wrong with it.
        self.await_orders(nodes, SETTING_TIMEOUT);
    }

    fn missed(&self, node: NodeId) -> u64 {
        self.network.presence(node).missed()
    }

    fn slow_syncs(&self, node: NodeId) -> u64 {
        self.nodes[node].syncs.counters().slow_syncs
    }

    fn clock_uses(&self, node: NodeId) -> u64 {
        self.backends.of(node).clock_uses(&self.nodes[node])
    }
}

impl LiveWorld {
    /// Runs `change`, which injects or heals a fault. That blocks this thread, so another runs the open calls
    /// of the clients in the meantime.
    pub(super) fn change_faults<T>(
        &mut self,
        change: impl FnOnce(&mut LiveWorld) -> Result<T, WorldError>,
    ) -> Result<T, WorldError> {
        let _clients = self.clients.run_in_thread()?;
        self.await_power_failures()?;
        let result = change(self)?;
        // Client programs may read a node's data folder, and would take an unmounted disk for an empty one.
        if self
            .config
            .program
            .as_ref()
            .is_some_and(|program| matches!(program.client, ClientProtocol::Command(_)))
        {
            self.await_power_failures()?;
        }
        Ok(result)
    }

    pub(super) fn begin_fault(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        check_fault(&self.config, &self.nodes, disruption)?;
        self.advance_backends();
        let is_alone = !self.faults.is_active();
        for backend in self.backends.iter_mut() {
            backend.before_fault(&mut self.nodes, id, disruption, is_alone)?;
        }
        self.operations.witnesses.begin(
            id,
            disruption,
            &self.faults,
            &self.nodes,
            &self.backends,
            &self.network,
        );
        self.operations.custom.interrupt(disruption.kind());
        self.backends.programs.disks.before_fault(&mut self.nodes, id, disruption)?;
        FaultRecord::inject(self, id, disruption)?;
        self.operations.impacts.check_injected(disruption.kind())?;
        self.backends.programs.disks.after_fault(&self.nodes, disruption)?;
        self.backends.iter_mut().try_for_each(|backend| backend.after_fault(&mut self.nodes, id, disruption))
    }

    /// Completes the power failures of the latest fault.
    pub(super) fn await_power_failures(&mut self) -> Result<(), WorldError> {
        let (fault, lost_bytes) = self.backends.programs.disks.await_power_failures()?;
        self.faults.add_lost_bytes(fault, lost_bytes);
        Ok(())
    }

    /// Checks that no fault is active and every node serves.
    pub(super) fn verify_recovered(&mut self) -> Result<(), WorldError> {
        self.faults.verify_healed()?;
        self.network.verify_healed()?;
        let not_healed = |what: String| Err(WorldError::NotHealed(what));
        while self.operations.custom.is_healing() || self.nodes.iter().any(|node| node.stopped_by().is_some())
        {
            self.pump(self.now() + SETTING_TIMEOUT);
        }
        if let Some(failure) = self.operations.custom.failure() {
            return not_healed(failure.clone());
        }
        // Wait until each node is ready or is killed for missing its deadline.
        let mut starting = self.nodes.ids().to_vec();
        loop {
            starting.retain(|node| self.starts.is_coming_back(&self.nodes, &self.backends, *node));
            // Return early, so that the interpreter can restart the program that has exited. The other nodes
            // may need it to get ready.
            if self.events.iter().any(|event| matches!(event, Event::Exit { exit, .. } if !exit.restarts))
                || self.backends.iter().any(NodeBackend::has_open_exit)
            {
                return not_healed("a program has exited".to_owned());
            }
            if starting.is_empty() {
                break;
            }
            // The others may need a node that stays down, and would then use up their whole timeout.
            if let Some(node) = self.nodes.iter().find(|node| node.lifecycle.has_crashed()) {
                return not_healed(format!("{} has crashed", node.id));
            }
            self.pump(self.now() + SETTING_TIMEOUT);
        }
        if let Some(node) = self.ping(self.config.ready_timeout).first() {
            return Err(WorldError::Node { node: *node, reason: "it does not answer".to_owned() });
        }
        let problem = self.nodes.iter().find_map(|node| Some(format!("{}: {}", node.id, node.problem()?)));
        problem.map_or(Ok(()), not_healed)
    }
}

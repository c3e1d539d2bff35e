//! The optional capabilities of a world that [`LiveWorld`] supports.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_core::{
    Breakpoint, Breakpoints, Connections, Diagnostics, FabricKind, FaultId, Instrumentation, Link, NodeId,
    Point, SilentConnection, Supervision, TestCommand, TestFailure, UserTests, WorldError, excerpt,
};
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::sockets::may_listen;
use rashomon_sandbox::node_process::NodeProcess;

use super::{LiveWorld, processes};

impl Breakpoints for LiveWorld {
    fn set_breakpoints(&mut self, breakpoints: &[Breakpoint]) -> Result<(), WorldError> {
        self.arm(breakpoints)
    }

    fn claim_message(&mut self, id: FaultId) {
        self.fabric.track(|tracker| tracker.claim(id));
        if let Some(event) = self.fabric.trap(|trap| trap.claim(self.clock.now(), id)) {
            self.config.tracer.record(event);
        }
    }

    fn points(&mut self) -> Result<Vec<(Point, u64)>, WorldError> {
        self.seen_points()
    }
}

impl UserTests for LiveWorld {
    fn start_test(&mut self, command: TestCommand) -> Result<(), WorldError> {
        self.spawn_test(command).map_err(doing(format!("starting `{command}`")))
    }

    fn interrupt_test(&mut self) {
        self.suite.interrupt();
    }

    fn test_result(&mut self) -> Option<Result<(), TestFailure>> {
        self.take_test_result()
    }
}

impl Supervision for LiveWorld {
    fn set_up(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        self.run_setup(interrupted)
    }

    fn repeat_first_start(&mut self) -> Result<(), WorldError> {
        self.start_from_empty_folders()
    }

    fn revive(&mut self, node: NodeId) -> bool {
        if self.pods_of(node).is_some() {
            // Kubernetes restarts the container.
            self.pods.unexcused_exits -= 1;
            return true;
        }
        let at = self.clock.now() + processes::RESTART_DELAY;
        let state = self.state_mut(node);
        if let ProcessState::Crashed(_) = state.lifecycle.state() {
            if state.storage.is_beyond_repair() {
                return false;
            }
            state.lifecycle.revive(at);
        }
        true
    }

    fn set_recovery_timeout(&mut self, timeout: Duration) {
        if self.config.program.is_some() {
            self.restart_timeout = timeout;
        }
    }

    fn check_health(&mut self) -> Vec<NodeId> {
        self.start_health_checks()
    }

    fn constant_rejection(&self) -> Option<String> {
        self.client_state.constant_rejection()
    }
}

impl Diagnostics for LiveWorld {
    fn last_output(&self, node: NodeId) -> String {
        let client = excerpt("the standard error of the client", &self.clients.last_lines(node));
        let state = &self.states[&node];
        let of_pod = state.pod.last_lines();
        let lines = state.lifecycle.process().map(NodeProcess::last_lines).or(of_pod).unwrap_or_default();
        client + &excerpt(&format!("the end of the log of {node}"), &lines)
    }

    fn awaited(&self) -> Option<String> {
        self.awaited_pod()
    }

    fn damaged(&self) -> Vec<NodeId> {
        self.states.values().filter(|state| state.storage.has_damage()).map(|state| state.node).collect()
    }

    fn is_stuck_in_start(&self, node: NodeId) -> bool {
        let state = &self.states[&node];
        match state.lifecycle.process() {
            Some(process) => state.is_starting() && !may_listen(process.pid()),
            None => matches!(state.lifecycle.state(), ProcessState::Crashed(_)) && state.was_stuck_in_start,
        }
    }
}

impl Connections for LiveWorld {
    fn opened(&self) -> Vec<(Link, u16)> {
        self.fabric.connections()
    }

    fn silent(&self) -> Vec<SilentConnection> {
        self.fabric.silent_connections()
    }

    fn replies_to_clients(&self) -> Option<u64> {
        (self.config.fabric == FabricKind::Tun).then(|| self.fabric.replies())
    }
}

impl Instrumentation for LiveWorld {
    fn delivered(&mut self) -> Vec<(Link, u64)> {
        // An error in reading the counters is reported at the end of the run.
        let links = self.fabric.traffic().into_iter().flat_map(|traffic| traffic.links);
        links.map(|(link, counts)| (link, counts.delivered)).collect()
    }

    fn usage(&mut self) -> rashomon_core::Usage {
        self.read_usage()
    }

    fn report_events(&mut self) {
        self.reports_events = true;
        for node in self.nodes.clone() {
            self.ask_for_syncs(node);
        }
    }

    fn scale_timeouts(&mut self, times: u32) {
        self.clients.policy = self.config.policy.times(times);
    }
}

//! The optional capabilities of a world that [`LiveWorld`] supports.

use std::sync::atomic::AtomicBool;
use std::time::Duration;

use rashomon_backends::{Node, RESTART_DELAY};
use rashomon_core::switch::LinkCounts;
use rashomon_core::{
    Background, Breakpoint, Breakpoints, Connections, Diagnostics, Event, Exchange, FaultId, FaultKind,
    Instrumentation, Link, NodeId, Point, Reason, SilentConnection, Supervision, TestCommand, TestFailure,
    Usage, UserTests, World, WorldError, excerpt,
};
use rashomon_linux::usage::{cpu_time, memory_of_group, syncs_implicitly};
use rashomon_net::fabric::FrameTrap;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::sockets::may_listen;
use rashomon_process::{doing, logging};

use super::{LAST_COUNTERS, LiveWorld};

impl Background for LiveWorld {
    fn stand_in(&self) -> Box<dyn World> {
        self.clients.stand_in(self.nodes.ids())
    }

    /// The thread is temporary. Processes do not end with it, because the threads of their machines spawn
    /// them.
    fn run(
        &mut self,
        action: &mut (dyn FnMut(&mut dyn World) + Send),
        meanwhile: &mut dyn FnMut(),
    ) -> Result<(), WorldError> {
        // Calls that have just ended must not wait for the action either.
        self.handle_notices();
        let ready = self.ready();
        self.clients.divert(&mut self.events, ready);
        let started = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().name("world".to_owned());
            let thread = thread.spawn_scoped(scope, logging::inherit(|| action(self)))?;
            while !thread.is_finished() {
                meanwhile();
            }
            Ok(())
        });
        self.events.extend(self.clients.end_diversion());
        started.map_err(doing("starting a thread for the world"))
    }
}

impl Breakpoints for LiveWorld {
    fn set_breakpoints(&mut self, breakpoints: &[Breakpoint]) -> Result<(), WorldError> {
        self.backends.programs.disks.disarm()?;
        self.network.set_breakpoints(self.now(), &[]);
        self.handle_notices();
        self.events.retain(|event| !matches!(event, Event::Point { .. }));
        self.network.set_breakpoints(self.now(), breakpoints);
        self.backends.programs.disks.arm(&self.nodes, breakpoints)
    }

    fn claim_message(&mut self, id: FaultId, kind: FaultKind) {
        self.network.fabric.track(|tracker| tracker.claim(id));
        if let Some(event) = self.network.fabric.trap(|trap| trap.claim(self.now(), id, kind)) {
            self.config.tracer.record(event);
        }
    }

    fn count_messages(&mut self) {
        self.network.fabric.trap(FrameTrap::count_messages);
    }

    fn points(&mut self) -> Result<Vec<(Point, u64)>, WorldError> {
        Ok([self.network.points(), self.backends.programs.disks.points(&self.nodes)?].concat())
    }
}

impl UserTests for LiveWorld {
    fn start_test(&mut self, command: TestCommand) -> Result<(), WorldError> {
        let started = self.suite.start(command, &mut self.nodes, &mut self.backends.programs);
        started.map_err(doing(format!("starting `{command}`")))
    }

    fn interrupt_test(&mut self) {
        self.suite.interrupt();
    }

    fn test_result(&mut self) -> Option<Result<(), TestFailure>> {
        self.suite.take_result(&mut self.nodes)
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
        let at = self.now() + RESTART_DELAY;
        self.backends.of_mut(node).revive(&mut self.nodes[node], at)
    }

    fn set_recovery_timeout(&mut self, timeout: Duration) {
        if self.config.program.is_some() {
            self.starts.restart_timeout = timeout;
        }
    }

    fn check_health(&mut self) -> Vec<NodeId> {
        let ready = || self.nodes.iter().filter(|node| node.is_serving());
        let checked = ready().filter(|node| self.checks.check_health(node, &self.backends));
        let mut checked: Vec<NodeId> = checked.map(|node| node.id).collect();
        for node in ready() {
            if let Some(result) = self.backends.of(node.id).health(node) {
                let (started, result) = (self.config.now(), result.map_err(Reason::from));
                self.events.push_back(Event::Health { node: node.id, started, result });
                checked.push(node.id);
            }
        }
        checked
    }

    fn constant_rejection(&self) -> Option<String> {
        self.clients.shared.constant_rejection()
    }
}

impl Diagnostics for LiveWorld {
    fn last_output(&self, node: NodeId) -> String {
        let client = excerpt("the standard error of the client", &self.clients.pool.last_lines(node));
        let lines = self.backends.of(node).last_lines(&self.nodes[node]);
        client + &excerpt(&format!("the end of the log of {node}"), &lines)
    }

    fn awaited(&self) -> Option<String> {
        let timeout = self.starts.restart_timeout.as_secs();
        self.nodes.iter().find_map(|node| {
            self.backends.of(node.id).awaited(node).or_else(|| {
                let id = node.id;
                node.is_starting()
                    .then(|| format!("{id} to get ready, for at most {timeout} s without faults"))
            })
        })
    }

    fn damaged(&self) -> Vec<NodeId> {
        self.backends.programs.damaged()
    }

    fn is_stuck_in_start(&self, node: NodeId) -> bool {
        let node = &self.nodes[node];
        match node.pid() {
            Some(pid) => node.is_starting() && !may_listen(pid),
            None => matches!(node.lifecycle.state(), ProcessState::Crashed(_)) && node.was_stuck_in_start,
        }
    }

    fn last_exchange(&self, process: u64) -> Option<Exchange> {
        let mut exchange = self.clients.pool.last_exchange(process)?;
        exchange.place = exchange.place.or_else(|| self.config.program.as_ref()?.client_place.clone());
        Some(exchange)
    }
}

impl Connections for LiveWorld {
    fn opened(&self) -> Vec<(Link, u16)> {
        self.network.fabric.connections()
    }

    fn attempts(&self) -> Vec<(Link, u64)> {
        self.network.fabric.connection_attempts()
    }

    fn silent(&self) -> Vec<SilentConnection> {
        self.network.fabric.silent_connections()
    }

    fn replies_to_clients(&self) -> Option<u64> {
        self.network.replies_to_clients()
    }
}

impl Instrumentation for LiveWorld {
    fn delivered(&mut self) -> Vec<(Link, u64)> {
        // An error in reading the counters is reported at the end of the run.
        let links = self.network.fabric.traffic().into_iter().flat_map(|traffic| traffic.links);
        links.map(|(link, counts)| (link, counts.delivered)).collect()
    }

    fn sent(&mut self) -> Vec<(Link, u64)> {
        self.network.fabric.sent()
    }

    fn usage(&mut self) -> Usage {
        let processes = |node: &Node| self.backends.of(node.id).processes(node);
        let Some(nodes) = self.nodes.iter().map(processes).collect::<Option<Vec<_>>>() else {
            return Usage::default();
        };
        let traffic = self.network.fabric.traffic().ok().filter(|_| self.network.carries_all_messages());
        let between_nodes = |count: fn(&LinkCounts) -> u64| {
            let links = traffic.as_ref()?.links.iter().filter(|(link, _)| !link.is_of_clients());
            Some(links.map(|(_, counts)| count(counts)).sum())
        };
        let pids = || nodes.iter().flatten().copied();
        let has_counters =
            self.ping(LAST_COUNTERS).is_empty() && self.config.traps.syncs && !pids().any(syncs_implicitly);
        Usage {
            messages: between_nodes(|counts| counts.sent),
            bytes: between_nodes(|counts| counts.bytes),
            syncs: has_counters.then(|| self.nodes.iter().map(|node| node.syncs.counters().syncs).sum()),
            cpu: pids().filter_map(cpu_time).reduce(u64::saturating_add),
            memory: nodes.iter().filter_map(|pids| memory_of_group(pids)).max(),
        }
    }

    fn report_events(&mut self) {
        self.backends.iter_mut().for_each(|backend| backend.report_events(&mut self.nodes));
    }

    fn scale_timeouts(&mut self, times: u32) {
        self.clients.scale_timeouts(times);
    }
}

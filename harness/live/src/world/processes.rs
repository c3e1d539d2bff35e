//! Starts and ends processes, and handles what they report.

use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Event, Link, NodeId, Outcome, ProbeKind, ProbeRecord, ProcessExit, Time, WorldError,
};

use super::host::{Host, ProcessState};
use super::{LiveWorld, doing};
use crate::control::{NodeCounters, Order, Report};
use crate::node::{NodeConfig, Peer, VERSION};
use crate::notice::{Notice, OutputLine};
use crate::process::{Launch, NodeProcess, describe, fatal_signal};
use crate::program::Restart;
use crate::program::host::HOST;

/// The pause before a program that has exited is started again.
pub(super) const RESTART_DELAY: Duration = Duration::from_millis(200);

impl LiveWorld {
    pub(super) fn host_mut(&mut self, node: NodeId) -> &mut Host {
        self.hosts.get_mut(&node).expect("every node has a host")
    }

    /// Starts a node's process. It reports later that it is ready.
    pub(super) fn launch(&mut self, node: NodeId) -> Result<(), WorldError> {
        let program = self.hosted(node)?;
        let now = self.clock.now();
        let is_first = self.hosts[&node].incarnation == 0;
        let ready_by = now + if is_first { self.start_timeout(node) } else { self.restart_timeout };
        let link = |from, to| Link { from, to };
        let others = self.nodes.iter().filter(|other| **other != node);
        let addresses = self.fabric.addresses();
        let peers = others.map(|peer| Peer {
            node: *peer,
            address: addresses.send_address(link(node, *peer)),
            listen: addresses.receive_address(link(*peer, node)),
        });
        let host = self.hosts.get_mut(&node).expect("every node has a host");
        host.incarnation += 1;
        // The configuration contains the disk and the clock as all orders so far have set them.
        host.configured = self.next_order - 1;
        host.ordered = host.configured;
        let config = NodeConfig {
            version: VERSION,
            run: self.config.run,
            me: node,
            nodes: self.nodes.clone(),
            incarnation: host.incarnation,
            parent: host.machine.harness_pid(),
            clock: self.clock,
            seed: self.config.seed,
            clients: addresses.client_address(node),
            peers: peers.collect(),
            bugs: self.config.bugs.clone(),
            options: self.config.options.clone(),
            log: host.dir.join("wal"),
            disk_delay: host.disk_delay,
            slowdown: host.slowdown,
            wall: host.wall.clone(),
            syncs_fail: host.failing_syncs.is_some(),
        };
        let path = host.dir.join("config.json");
        serde_json::to_vec_pretty(&config)
            .map_err(std::io::Error::from)
            .and_then(|text| std::fs::write(&path, text))
            .map_err(doing(format!("writing {}", path.display())))?;
        let launch = Launch {
            executable: &self.config.executable,
            system: self.config.program.map_or(self.config.system.as_str(), |_| HOST),
            node,
            incarnation: host.incarnation,
            dir: &host.dir,
            program: program.as_ref(),
            watch: &host.watch,
            clock: self.clock,
        };
        let process = NodeProcess::launch(&host.machine, &launch, self.notices_sender.clone())
            .map_err(doing(format!("spawning {node}")))?;
        host.process = ProcessState::Running(process);
        host.ready = false;
        host.ready_by = ready_by;
        host.started_at = now;
        host.ready_at = Time::MAX;
        host.has_served = false;
        Ok(())
    }

    /// Starts the nodes, and waits until all are ready.
    pub(super) fn await_ready(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        loop {
            self.launch_unblocked()?;
            self.check_start(interrupted)?;
            if self.hosts.values().all(|host| host.ready) {
                return Ok(());
            }
            self.pump(self.clock.now() + RESTART_DELAY);
        }
    }

    /// Returns an error if the start of the run cannot go on.
    pub(super) fn check_start(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        if interrupted.load(Ordering::Relaxed) && self.config.program.is_some() {
            return Err(doing("starting the nodes")(std::io::ErrorKind::Interrupted.into()));
        }
        for host in self.hosts.values() {
            if let ProcessState::Crashed(reason) = &host.process {
                return Err(WorldError::Node { node: host.node, reason: reason.clone() });
            }
        }
        if let Some(Event::InvalidOutput { node, line }) =
            self.events.iter().find(|event| matches!(event, Event::InvalidOutput { .. }))
        {
            let (node, line) = (*node, line.clone());
            let end = format!("wrote a line to its standard output that is not a probe: `{line}`");
            let reason = match self.host_mut(node).process() {
                Some(process) => {
                    let _ = process.kill();
                    process.exit_report(&end)
                }
                None => end,
            };
            return Err(WorldError::Node { node, reason });
        }
        Ok(())
    }

    /// How long a node may take to get ready at first.
    fn start_timeout(&self, node: NodeId) -> Duration {
        self.site(node)
            .filter(|site| site.program.roles.len() > 1)
            .map_or(self.config.ready_timeout, |site| site.role().timeout)
    }

    /// When the next starting node must be ready. There is no limit during a fault: the node may need a quorum for it.
    pub(super) fn next_ready_by(&self) -> Option<Time> {
        self.hosts
            .values()
            .filter(|host| host.is_starting() && !self.faults.is_disruptive())
            .map(|host| host.ready_by)
            .min()
    }

    /// Ends the nodes that were not ready in time.
    pub(super) fn end_late_starters(&mut self) {
        let Some(first) = self.next_ready_by() else { return };
        let now = self.clock.now();
        if first > now {
            return;
        }
        let late = |host: &&Host| host.is_starting() && host.ready_by <= now;
        let late: Vec<NodeId> = self.hosts.values().filter(late).map(|host| host.node).collect();
        for node in late {
            let is_first = self.hosts[&node].incarnation == 1;
            let timeout = if is_first { self.start_timeout(node) } else { self.restart_timeout };
            let key = match (self.config.program, is_first) {
                (Some(_), false) => " (`recovery-timeout`)",
                _ => "",
            };
            let missing = self.host_mut(node).checks.take().and_then(|mut checks| checks.finish().err());
            let mut report = format!(
                "was not ready within {timeout:?}{key}{}",
                missing.map(|reason| format!(": {reason}")).unwrap_or_default()
            );
            if let Some(process) = self.host_mut(node).process() {
                // The node stays down either way.
                let _ = process.kill();
                report = process.exit_report(&report);
            }
            self.remove_process(node, ProcessState::Crashed(report.clone()));
            self.events.push_back(Event::NotReady { node, report });
        }
    }

    /// Starts the programs that have exited again. That gives them no more time to get ready.
    pub(super) fn restart_exited(&mut self) {
        let now = self.clock.now();
        while let Some(host) = self.hosts.values().find(|host| host.restart_at().is_some_and(|at| at <= now))
        {
            let (node, ready_by) = (host.node, host.ready_by);
            if self.faults.keeps_dead(node) || self.launch(node).is_err() {
                // Verifying that all faults are healed reports this as a failure of the harness.
                self.host_mut(node).process = ProcessState::Killed;
            }
            self.host_mut(node).ready_by = ready_by;
        }
    }

    /// A process of this node has ended. If it is the current one, the node has crashed.
    pub(super) fn process_exited(&mut self, node: NodeId) {
        let Some(process) = self.host_mut(node).process() else { return };
        // Otherwise the notice is about an earlier process, which a fault killed.
        if let Ok(Some(status)) = process.exit_status() {
            self.ended_by_itself(node, status);
        }
    }

    /// Reports the end of a process that no fault has killed.
    fn ended_by_itself(&mut self, node: NodeId, status: ExitStatus) {
        if let Some(process) = self.host_mut(node).process() {
            process.await_reports();
        }
        self.handle_notices();
        let (host, now) = (&self.hosts[&node], self.clock.now());
        if host.has_lost_control {
            // The harness has ended the program, and an event has reported that already.
            let reason = "the harness lost control of its clock or disk, and ended it; see its log";
            return self.remove_process(node, ProcessState::Crashed(reason.to_owned()));
        }
        let mut exit = ProcessExit {
            node,
            started: host.started_at,
            at: now,
            signal: fatal_signal(status),
            ready_for: now.since(host.ready_at),
            has_served: host.has_served,
            has_failed_sync: host.latest.failed_syncs > 0,
            has_damage: !host.damage.is_empty(),
            stop_request: host.stopping.map(|stopping| (stopping.fault, stopping.signal)),
            last_outside: if host.has_left { Some(now) } else { host.joined_at },
            restarts: false,
        };
        let is_restored =
            exit.has_damage && host.stopping.is_none() && !host.has_left && self.repair_files(node);
        let (restarts, timeout) = (self.restarts_after(node, status), self.restart_timeout);
        let has_faults = self.faults.is_disruptive();
        let host = self.host_mut(node);
        if host.ready || is_restored || host.stopping.is_some() {
            host.ready_by = now + timeout;
        }
        host.is_beyond_repair = exit.has_damage && !is_restored && !exit.has_served;
        let (state, when) = if host.has_left {
            (Some(ProcessState::Killed), " after `leave`")
        } else if host.stopping.is_some() {
            (Some(ProcessState::Exited(now)), " while it stopped")
        } else if !restarts || host.is_beyond_repair {
            (None, if host.ready || host.incarnation == 1 { "" } else { " while it restarted" })
        } else if has_faults || now + timeout / 4 < host.ready_by {
            exit.restarts = true;
            (Some(ProcessState::Exited(now + RESTART_DELAY)), "")
        } else {
            // Giving up a little early shows the log of a failed start, and not of one that the timeout cut short.
            (None, " again and again, without getting ready")
        };
        let Some(process) = host.process() else { return };
        let report = process.exit_report(&(describe(status) + when));
        self.remove_process(node, state.unwrap_or_else(|| ProcessState::Crashed(report.clone())));
        self.events.push_back(match self.config.program {
            Some(_) => Event::Exit { exit: Box::new(exit), report },
            None => Event::Crash { node, report },
        });
    }

    /// Whether `restart` in the system file applies to this exit. It never does to a failed `init`.
    fn restarts_after(&self, node: NodeId, status: ExitStatus) -> bool {
        let host = &self.hosts[&node];
        match self.site(node).map_or(Restart::Never, |site| site.role().restart) {
            _ if host.incarnation == 1 && !host.is_prepared => false,
            Restart::Never => false,
            Restart::OnFailure => !status.success(),
            Restart::Always => true,
        }
    }

    /// Removes a process that has ended from its host.
    fn remove_process(&mut self, node: NodeId, state: ProcessState) {
        // Its last output comes before the event of its end.
        self.handle_notices();
        self.fabric.process_ended(node);
        self.clients.process_ended(node);
        self.set_leads(node, false);
        let host = self.host_mut(node);
        host.ready = false;
        (host.stopping, host.checks) = (None, None);
        // A pause ends with the process.
        host.paused = false;
        host.past = host.counters();
        host.latest = NodeCounters::default();
        if let ProcessState::Running(process) = std::mem::replace(&mut host.process, state) {
            // A thread that has ended keeps its stack for as long as there is a handle to it.
            self.threads.retain(|thread| !thread.is_finished());
            self.threads.extend(process.into_threads());
        }
    }

    /// Kills a node's process and waits for its end. Returns false if it had already ended by itself.
    pub(super) fn kill(&mut self, node: NodeId) -> Result<bool, WorldError> {
        self.fabric.read_drops().map_err(doing("reading the counters of the kernel"))?;
        let Some(process) = self.host_mut(node).process() else { return Ok(false) };
        let Some(status) = process.kill().map_err(doing(format!("killing {node}")))? else {
            self.remove_process(node, ProcessState::Killed);
            return Ok(true);
        };
        // This crash is not an effect of the fault.
        self.ended_by_itself(node, status);
        Ok(false)
    }

    /// Handles the reports that wait.
    pub(super) fn handle_notices(&mut self) {
        while let Ok(notice) = self.notices.try_recv() {
            self.handle_notice(notice);
        }
    }

    pub(super) fn handle_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Completion(process, outcome) => {
                if let Outcome::Ok(node, _) = outcome {
                    let host = self.host_mut(node);
                    host.has_served |= host.ready;
                }
                self.events.push_back(Event::Completion { process, outcome });
            }
            Notice::Exit(node) => self.exited.push(node),
            Notice::Leads(node, incarnation, leads) => {
                if self.hosts[&node].is_current(incarnation) {
                    self.set_leads(node, leads);
                }
            }
            Notice::Event(node, record) => self.emit(node, record),
            Notice::Assertion(node, report) => self.events.push_back(Event::Assertion { node, report }),
            Notice::Output { node, incarnation, line } => match line {
                OutputLine::Probe(at, record) => {
                    let at = self.clock.time_of(at);
                    let name = record.probe.clone();
                    self.events.push_back(match (self.config.parse_probe)(record) {
                        Ok(probe) => Event::Probe { at, node, probe },
                        Err(error) => Event::InvalidOutput { node, line: format!("probe `{name}`: {error}") },
                    });
                }
                OutputLine::Invalid(line) => self.events.push_back(Event::InvalidOutput { node, line }),
                OutputLine::Report(report) => self.handle_report(node, incarnation, report),
            },
        }
    }

    fn emit(&mut self, node: NodeId, event: ProbeRecord) {
        self.events.push_back(Event::Probe { at: self.clock.now(), node, probe: AnyProbe::event(event) });
    }

    fn handle_report(&mut self, node: NodeId, incarnation: u32, report: Report) {
        let now = self.clock.now();
        let host = self.host_mut(node);
        if !host.is_current(incarnation) {
            return;
        }
        match report {
            Report::LostControl => {
                host.has_lost_control = true;
                self.events.push_back(Event::LostControl { node });
            }
            Report::Prepared => {
                host.is_prepared = true;
                self.start_checks(node);
            }
            Report::Ready => {
                host.ready = true;
                host.ready_at = now;
                host.acknowledge(host.configured);
                if !host.paused {
                    self.returned(node);
                }
                if self.reports_events && incarnation > 1 {
                    self.emit(node, ProbeKind::RESTART.record());
                    self.ask_for_syncs(node);
                }
            }
            Report::Sync => self.emit(node, ProbeKind::SYNC.record()),
            Report::Done { id, counters, clock } => {
                host.acknowledge(id);
                host.clock = clock;
                host.latest = counters;
            }
            Report::Counters { counters } => host.latest = counters,
        }
    }

    pub(super) fn ask_for_syncs(&mut self, node: NodeId) {
        if self.config.program.is_none() {
            self.order(node, |id| Order::ReportSyncs { id });
        }
    }

    /// Sends an order to a node's process, if there is one.
    pub(super) fn order(&mut self, node: NodeId, order: impl FnOnce(u64) -> Order) {
        let id = self.next_order;
        self.next_order += 1;
        let host = self.host_mut(node);
        // A broken pipe belongs to a process that has just ended.
        if host.process().is_some_and(|process| process.order(&order(id)).is_ok()) {
            host.ordered = id;
        }
    }

    /// Waits until the processes of these nodes have carried out their orders. Returns those that did not in time.
    pub(super) fn await_orders(&mut self, nodes: &[NodeId], timeout: Duration) -> Vec<NodeId> {
        let until = self.clock.now() + timeout;
        loop {
            let waits = |host: &Host| host.is_running() && host.acknowledged < host.ordered;
            let open: Vec<NodeId> = nodes.iter().copied().filter(|node| waits(&self.hosts[node])).collect();
            if open.is_empty() || self.clock.now() >= until {
                return open;
            }
            self.pump(until);
        }
    }

    /// Asks every node for an acknowledgement, which includes its counters. Returns those that did not answer in time.
    pub(super) fn ping(&mut self, timeout: Duration) -> Vec<NodeId> {
        let nodes = self.nodes.clone();
        for node in &nodes {
            self.order(*node, |id| Order::Ping { id });
        }
        self.await_orders(&nodes, timeout)
    }

    /// Ends every process and every thread that reads from one.
    pub(super) fn end_processes(&mut self) {
        // From now on, no thread waits for room in the channel.
        self.notices.close();
        for host in self.hosts.values_mut() {
            if let Some(mut checks) = host.checks.take() {
                let _ = checks.finish();
            }
            if let ProcessState::Running(mut process) =
                std::mem::replace(&mut host.process, ProcessState::Killed)
            {
                // A process that cannot be killed ends with its machine.
                let _ = process.kill();
                self.threads.extend(process.into_threads());
            }
            host.machine.stop();
        }
        // Another process may have inherited a pipe and keep it open. Then the thread that reads it is left running.
        let until = self.clock.now() + self.config.ready_timeout;
        while self.threads.iter().any(|thread| !thread.is_finished()) && self.clock.now() < until {
            std::thread::sleep(Duration::from_millis(1));
        }
        for thread in self.threads.drain(..).filter(JoinHandle::is_finished) {
            // If it has panicked, only lines of a log are missing.
            let _ = thread.join();
        }
    }
}

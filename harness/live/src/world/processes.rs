//! Starts and ends processes, and handles what they report.

use std::process::ExitStatus;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rashomon_core::{
    AnyProbe, Diagnostics, EndCause, Event, JobsDone, NodeId, Outcome, Point, ProbeKind, ProbeRecord,
    ProcessExit, Time, TraceEvent, WorldError,
};
use rashomon_disk::Control;
use rashomon_process::control::{Order, Report};
use rashomon_process::doing;
use rashomon_process::lifecycle::ProcessState;
use rashomon_process::logging::OrLog;
use rashomon_process::notice::{Notice, OutputLine};
use rashomon_sandbox::node_process::NodeProcess;
use rashomon_system_file::{CommandTemplate, NodeContext, Restart, describe, fatal_signal};

use super::LiveWorld;
use super::node::NodeState;

/// The pause before a program that has exited is started again.
pub(super) const RESTART_DELAY: Duration = Duration::from_millis(200);

impl LiveWorld {
    pub(super) fn state_mut(&mut self, node: NodeId) -> &mut NodeState {
        self.states.get_mut(&node).expect("every node has a state")
    }

    /// Returns an error if the start of the run cannot go on.
    pub(super) fn check_start(&mut self, interrupted: &AtomicBool) -> Result<(), WorldError> {
        if interrupted.load(Ordering::Relaxed) && self.config.program.is_some() {
            return Err(doing("starting the nodes")(std::io::ErrorKind::Interrupted.into()));
        }
        if self.config.program.is_some()
            && !self.has_started
            && self.config.start_by.is_some_and(|end| Instant::now() >= end)
        {
            let starting = self.states.values().find(|state| state.is_starting());
            let node = starting.map_or(NodeId::CLIENTS, |state| state.node);
            let reason = "the start has used up the --budget; raise it".to_owned();
            return Err(WorldError::Node { node, reason });
        }
        self.check_jobs()?;
        for state in self.states.values() {
            if let ProcessState::Crashed(reason) = state.lifecycle.state() {
                let process = self.context(state.node).and_then(NodeContext::process);
                let commands = process.into_iter().flat_map(|process| {
                    process.init.iter().chain(&process.first_command).chain([&process.command])
                });
                let advice = commands.filter_map(CommandTemplate::quoting_advice);
                let lines: Vec<String> = [reason.clone()].into_iter().chain(advice).collect();
                return Err(self.with_advice(state.node, lines.join("\n")));
            }
        }
        if let Some(Event::InvalidOutput { node, line }) =
            self.events.iter().find(|event| matches!(event, Event::InvalidOutput { .. }))
        {
            let node = *node;
            let line = line.clone();
            let end = format!("wrote a line to its standard output that is not a probe: `{line}`");
            let reason = match self.state_mut(node).process() {
                Some(process) => {
                    process.kill().or_log("killing a node");
                    process.exit_report(&end)
                }
                None => end,
            };
            return Err(WorldError::Node { node, reason });
        }
        Ok(())
    }

    /// How long a node may take to get ready at its first start.
    pub(super) fn start_timeout(&self, node: NodeId) -> Duration {
        self.context(node)
            .filter(|context| context.program.roles.len() > 1)
            .map_or(self.config.ready_timeout, |context| context.role().timeout)
    }

    /// The earliest startup deadline. None applies during a fault, since a node may need a quorum to become
    /// ready.
    pub(super) fn next_ready_by(&self) -> Option<Time> {
        self.states
            .values()
            .filter(|state| state.is_starting() && !self.faults.is_disruptive())
            .map(|state| state.lifecycle.deadline().time())
            .min()
    }

    /// Ends the nodes that were not ready in time.
    pub(super) fn end_late_starters(&mut self) {
        let Some(first) = self.next_ready_by() else { return };
        let now = self.clock.now();
        if first > now {
            return;
        }
        let late = |state: &&NodeState| state.is_starting() && state.lifecycle.deadline().has_passed(now);
        let late: Vec<NodeId> = self.states.values().filter(late).map(|state| state.node).collect();
        for node in late {
            let startup = &self.states[&node].startup;
            let limit = if startup.incarnation() == 1 || !self.has_started {
                self.describe_start_timeout(node, startup.first_started_at())
            } else if self.config.program.is_some() {
                format!("{:?} (`recovery-timeout`)", self.restart_timeout)
            } else {
                format!("{:?}", self.restart_timeout)
            };
            let missing = self.state_mut(node).checks.take().and_then(|mut checks| checks.finish().err());
            let missing = missing.or_else(|| self.pod_health(node)?.err());
            let mut report = format!(
                "was not ready within {limit}{}",
                missing.map(|reason| format!(": {reason}")).unwrap_or_default()
            );
            self.state_mut(node).was_stuck_in_start = self.is_stuck_in_start(node);
            if let Some(process) = self.state_mut(node).process() {
                // The node stays down either way.
                process.kill().or_log("killing a node");
                report = process.exit_report(&report);
            } else {
                report += &self.last_output(node);
            }
            self.trace_end(node, EndCause::Crashed(format!("was not ready within {limit}")));
            self.remove_process(node, ProcessState::Crashed(report.clone()));
            tracing::warn!("{node} {report}");
            self.events.push_back(Event::NotReady { node, report });
        }
    }

    /// Restarts the programs that have exited, without extending their startup deadlines.
    pub(super) fn restart_exited(&mut self) {
        let now = self.clock.now();
        while let Some(state) =
            self.states.values().find(|state| state.lifecycle.restart_at().is_some_and(|at| at <= now))
        {
            let node = state.node;
            let ready_by = state.lifecycle.deadline().clone();
            if self.faults.keeps_dead(node)
                || self
                    .launch(node)
                    .inspect_err(|error| tracing::warn!("restarting {node}: {error}"))
                    .is_err()
            {
                // `verify_healed` reports this as a failure of the harness.
                self.state_mut(node).lifecycle.keep_down();
            }
            self.state_mut(node).lifecycle.set_deadline(ready_by);
        }
    }

    /// Handles the exit of a process. The node has crashed if that was its current process.
    pub(super) fn process_exited(&mut self, node: NodeId) {
        let Some(process) = self.state_mut(node).process() else { return };
        // If the current process is still running, the notice is about an earlier process that a fault
        // killed.
        if let Ok(Some(status)) = process.exit_status() {
            self.ended_by_itself(node, status);
        }
    }

    /// Reports the end of a process that no fault has killed.
    fn ended_by_itself(&mut self, node: NodeId, status: ExitStatus) {
        if let Some(process) = self.state_mut(node).process() {
            process.await_reports();
        }
        // Tell the disk that the program is down, so that the harness hits no breakpoint when it restores a
        // damaged file. The disk replies only after it has reported all earlier events.
        self.states[&node].storage.notify(Control::mark_down);
        self.handle_notices();
        let (signal, ending) = self.ending(node, status);
        self.trace_end(node, EndCause::Crashed(ending.clone()));
        let state = &self.states[&node];
        let now = self.clock.now();
        if state.has_lost_control {
            // The harness has ended the program, and an event has reported that already.
            let reason = "the harness lost control of its clock or disk, and ended it; see its log";
            return self.remove_process(node, ProcessState::Crashed(reason.to_owned()));
        }
        let mut exit = ProcessExit {
            node,
            started: state.startup.started_at(),
            at: now,
            signal,
            ready_for: state.startup.ready_for(now),
            is_success: status.success(),
            has_served: state.startup.has_served(),
            jobs: JobsDone::No,
            has_failed_sync: state.syncs.has_failure(),
            has_damage: state.storage.has_damage(),
            stop_request: state.stopping.map(|stopping| (stopping.fault, stopping.signal)),
            last_outside: state.membership.last_outside(now),
            restarts: false,
            is_outside_policy: self.restart_policy(node) == Restart::OnFailure && status.success(),
        };
        if status.success() {
            self.ask_if_job(node);
        }
        let state = &self.states[&node];
        // An exit that a fault has caused does not show that the program has noticed the damage.
        let has_refused = exit.has_damage
            && state.stopping.is_none()
            && !state.membership.has_left()
            && !state.startup.has_lost_child();
        let is_restored = has_refused && self.state_mut(node).repair_files();
        let restarts = self.restarts_after(node, status);
        let timeout = self.restart_timeout;
        let deadline = self.deadline(timeout);
        let has_faults = self.faults.is_disruptive();
        // A program that exits when it loses a dependency usually expects to be restarted, so the report
        // suggests a `restart` policy.
        let dependency = if !restarts && exit.signal.is_none() { self.absent_dependency(node) } else { None };
        let alone = dependency.map(|role| {
            let policy = if status.success() { "always" } else { "on-failure" };
            format!(" while it had lost `{role}` (if a supervisor restarts it, set `restart = \"{policy}\"`)")
        });
        let state = self.state_mut(node);
        if state.lifecycle.is_ready() || is_restored || state.stopping.is_some() {
            state.lifecycle.set_deadline(deadline);
        }
        state.storage.set_beyond_repair(has_refused && !is_restored && !exit.has_served);
        let (next, when) = if state.membership.has_left() {
            (Some(ProcessState::Killed), " after `leave`")
        } else if state.stopping.is_some() {
            (Some(ProcessState::Exited(now)), " while it stopped")
        } else if exit.is_outside_policy && state.startup.has_lost_child() {
            (None, " after it lost a process, so `restart = \"on-failure\"` leaves it down")
        } else if !restarts || state.storage.is_beyond_repair() {
            let is_restarting = !state.lifecycle.is_ready() && state.startup.incarnation() > 1;
            (None, alone.as_deref().unwrap_or(if is_restarting { " while it restarted" } else { "" }))
        } else if has_faults || timeout / 4 < state.lifecycle.deadline().left(now) {
            exit.restarts = true;
            (Some(ProcessState::Exited(now + RESTART_DELAY)), "")
        } else {
            // Give up a little early, so that the log shows a failed start instead of a start cut short by
            // the timeout.
            (None, " again and again, without getting ready")
        };
        let Some(process) = state.process() else { return };
        let report = process.exit_report(&format!("{ending}{when}"));
        tracing::info!("{node} {report}");
        self.remove_process(node, next.unwrap_or_else(|| ProcessState::Crashed(report.clone())));
        self.events.push_back(match self.config.program {
            Some(_) => Event::Exit { exit: Box::new(exit), ending, report },
            None => Event::Crash { node, report },
        });
    }

    /// The signal that ended a node's process, even if its runtime caught it, and a description of that end.
    fn ending(&mut self, node: NodeId, status: ExitStatus) -> (Option<i32>, String) {
        let now = self.clock.now();
        let signal = fatal_signal(status);
        match self.state_mut(node).process().and_then(|process| process.caught_signal(now)) {
            Some(caught) if !status.success() && signal != Some(caught.number) => {
                (Some(caught.number), format!("{} after a {}", describe(status), caught.name))
            }
            _ => (signal, describe(status)),
        }
    }

    fn restart_policy(&self, node: NodeId) -> Restart {
        self.context(node).and_then(NodeContext::process).map_or(Restart::Never, |process| process.restart)
    }

    /// Whether `restart` in the system file applies to this exit. It never applies to a failed `init`.
    fn restarts_after(&self, node: NodeId, status: ExitStatus) -> bool {
        let state = &self.states[&node];
        match self.restart_policy(node) {
            _ if state.startup.incarnation() == 1 && !state.storage.is_prepared() => false,
            Restart::Never => false,
            Restart::OnFailure => !status.success(),
            Restart::Always => true,
        }
    }

    pub(super) fn trace_end(&self, node: NodeId, cause: EndCause) {
        self.config.tracer.record(TraceEvent::End { at: self.clock.now(), node, cause });
    }

    /// Cleans up after a process has ended.
    pub(super) fn remove_process(&mut self, node: NodeId, next: ProcessState<NodeProcess>) {
        self.states[&node].storage.notify(Control::mark_down);
        // Handle the process's last output before its exit event.
        self.handle_notices();
        self.fabric.process_ended(node);
        self.clients.process_ended(node);
        self.set_leads(node, false);
        let state = self.state_mut(node);
        state.stopping = None;
        state.checks = None;
        state.health_check = None;
        state.syncs.end_incarnation();
        if let Some(process) = state.lifecycle.end(next) {
            // A thread that has ended keeps its stack for as long as there is a handle to it.
            self.threads.retain(|thread| !thread.is_finished());
            self.threads.extend(process.into_threads());
        }
    }

    /// Kills a node's process and waits for its end. Returns false if it had already ended by itself.
    pub(super) fn kill(&mut self, node: NodeId, cause: EndCause) -> Result<bool, WorldError> {
        self.fabric.read_drops().map_err(doing("reading the counters of the kernel"))?;
        let Some(process) = self.state_mut(node).process() else { return Ok(false) };
        let Some(status) = process.kill().map_err(doing(format!("killing {node}")))? else {
            tracing::info!("{node} was killed");
            self.trace_end(node, cause);
            self.remove_process(node, ProcessState::Killed);
            return Ok(true);
        };
        // The process had ended by itself before the kill, so report a crash.
        self.ended_by_itself(node, status);
        Ok(false)
    }

    /// Handles the notices that are in the channel, without waiting.
    pub(super) fn handle_notices(&mut self) {
        while let Ok(notice) = self.notices.try_recv() {
            self.handle_notice(notice);
        }
    }

    pub(super) fn handle_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Completion(process, outcome, hidden_error) => {
                self.events.extend(hidden_error.map(|reason| Event::Retried { process, reason }));
                if let Outcome::Ok(node, _) = outcome {
                    self.state_mut(node).record_reply();
                }
                self.events.push_back(Event::Completion { process, outcome });
            }
            Notice::Health(node, started, result) => {
                self.events.push_back(Event::Health { node, started, result });
            }
            Notice::Exit(node) => self.exited.push(node),
            Notice::Leads(node, incarnation, leads) => {
                if self.states[&node].is_current(incarnation) {
                    self.set_leads(node, leads);
                }
            }
            Notice::Disk(node, rashomon_disk::Event::Held(class)) => {
                self.held(node, super::points::point(class));
            }
            Notice::Disk(node, rashomon_disk::Event::Sync { is_slow, fails }) => {
                self.state_mut(node).syncs.count(is_slow, fails);
                self.emit(node, ProbeKind::SYNC.record());
            }
            Notice::Message(node, point) => self.held(node, Point::Message(*point)),
            Notice::Event(node, record) => self.emit(node, record),
            Notice::Assertion(node, report) => self.events.push_back(Event::Assertion { node, report }),
            Notice::Output { node, incarnation, line } => match line {
                OutputLine::Probe(at, record) => {
                    let at = self.clock.time_of(at);
                    let name = record.probe.clone();
                    if name == ProbeKind::LEADER.name || self.config.tracer.wants(at, "probe") {
                        self.config.tracer.record(TraceEvent::Probe { at, node, probe: record.clone() });
                    }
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

    pub(super) fn handle_report(&mut self, node: NodeId, incarnation: u32, report: Report) {
        let now = self.clock.now();
        let runs_once =
            self.context(node).and_then(NodeContext::process).is_some_and(|process| process.runs_once);
        let state = self.state_mut(node);
        if !state.is_current(incarnation) {
            return;
        }
        match report {
            Report::LostControl => {
                state.has_lost_control = true;
                self.events.push_back(Event::LostControl { node });
            }
            Report::Prepared => {
                state.storage.mark_prepared();
                if !state.preemptions.is_empty() {
                    self.send_preemption(node);
                }
                self.start_checks(node);
            }
            Report::Ready => {
                tracing::info!("{node} is ready");
                if runs_once {
                    state.unmount_container().or_log("unmounting the container of a job");
                }
                state.storage.notify(Control::mark_ready);
                state.mark_ready(now);
                state.orders.acknowledge_configuration();
                if !state.lifecycle.is_paused() {
                    self.returned(node);
                }
                self.fabric.track(|tracker| tracker.set_recovering(node, false));
                if self.reports_events && incarnation > 1 {
                    self.emit(node, ProbeKind::RESTART.record());
                    self.ask_for_syncs(node);
                }
            }
            Report::Sync => self.emit(node, ProbeKind::SYNC.record()),
            Report::Held { fault, held } => self.record_held_call(fault, held),
            Report::Done { id, counters, clock } => {
                state.orders.record_done(id, clock);
                state.syncs.update(counters);
            }
            Report::Counters { counters } => state.syncs.update(counters),
        }
    }

    /// Makes the reference nodes stop tracing in a gap of the trace, and send their full state after it.
    pub(super) fn update_tracing(&mut self) {
        if !self.config.tracer.has_content() {
            return;
        }
        let stretch = self.config.tracer.stretch();
        while let Some(state) = self
            .states
            .values_mut()
            .find(|state| state.traced != stretch && state.is_serving() && !state.orders.are_pending())
        {
            state.traced = stretch;
            let node = state.node;
            self.order(node, |id| Order::Trace { id, on: stretch.is_some() });
        }
    }

    pub(super) fn ask_for_syncs(&mut self, node: NodeId) {
        if self.config.program.is_none() {
            self.order(node, |id| Order::ReportSyncs { id });
        }
    }

    /// Sends an order to a node's process, if there is one.
    pub(super) fn order(&mut self, node: NodeId, order: impl FnOnce(u64) -> Order) {
        let id = self.new_order_id();
        self.state_mut(node).order(id, &order(id));
    }

    pub(super) fn new_order_id(&mut self) -> u64 {
        self.next_order += 1;
        self.next_order - 1
    }

    /// Waits until the processes of these nodes have carried out their orders. Returns the nodes that timed
    /// out.
    pub(super) fn await_orders(&mut self, nodes: &[NodeId], timeout: Duration) -> Vec<NodeId> {
        let deadline = self.deadline(timeout);
        loop {
            let waits = |state: &NodeState| state.lifecycle.is_running() && state.orders.are_pending();
            let open: Vec<NodeId> = nodes.iter().copied().filter(|node| waits(&self.states[node])).collect();
            if open.is_empty() || deadline.has_passed(self.clock.now()) {
                return open;
            }
            self.pump(deadline.time());
        }
    }

    /// Asks every node for an acknowledgement, which includes its counters. Returns the nodes that did not
    /// answer in time.
    pub(super) fn ping(&mut self, timeout: Duration) -> Vec<NodeId> {
        let nodes = self.nodes.clone();
        for node in &nodes {
            self.order(*node, |id| Order::Ping { id });
        }
        self.await_orders(&nodes, timeout)
    }

    /// Ends every process and the threads that read their output.
    pub(super) fn end_processes(&mut self) {
        // From now on, no thread waits for room in the channel.
        self.notices.close();
        // Release the file operations that disks hold, because a client or a check may be waiting for them.
        self.states.values().for_each(|state| state.storage.notify(Control::disarm));
        self.clients.end_processes();
        self.suite.stop();
        self.port_forwarder = None;
        self.pods.watches.clear();
        self.pods.closing.clear();
        for state in self.states.values_mut() {
            state.agents = super::remote::Agents::default();
            self.threads.extend(state.pod.take_logs().map(|log| log.reader.into_thread()));
            if let Some(mut check) = state.health_check.take() {
                check.finish().or_log("ending a health check");
            }
            if let Some(mut checks) = state.checks.take() {
                checks.finish().or_log(format_args!("waiting for {}", state.node));
            }
            if let Some(mut process) = state.lifecycle.shut_down() {
                // A process that cannot be killed ends with its machine.
                process.kill().or_log("killing a node");
                self.threads.extend(process.into_threads());
            }
        }
        self.await_power_failures().or_log("completing a power failure");
        self.states.values_mut().for_each(|state| state.evidence.await_copy());
        // The world ends its processes once more when it is dropped, and must not copy again then.
        if std::mem::take(&mut self.config.copies_data) {
            self.keep_data();
        }
        self.states.values_mut().for_each(|state| state.machine.stop());
        // Another process may have inherited a pipe and keep it open. Then the thread that reads it is left
        // running.
        let until = self.clock.now() + self.config.ready_timeout;
        while self.threads.iter().any(|thread| !thread.is_finished()) && self.clock.now() < until {
            std::thread::sleep(Duration::from_millis(1));
        }
        for thread in self.threads.drain(..).filter(JoinHandle::is_finished) {
            // If the thread has panicked, only lines of a log are missing.
            thread.join().map_err(|_| "the thread panicked").or_log("reading the output of a node");
        }
    }
}

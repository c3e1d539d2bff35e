//! Starts, crashes and pauses of processes.

use rashomon_core::erased::NodeInput;
use rashomon_core::{AnyProbe, EndCause, Event, NodeId, ProbeKind, Seed, TraceEvent};

use super::{Scheduled, SimWorld};
use crate::machine::{Input, ProcessState};
use crate::panics;

impl SimWorld {
    /// Starts a process, which begins to serve after a random startup delay.
    pub(super) fn launch(&mut self, node: NodeId) {
        let machine = self.machine_mut(node);
        machine.incarnation += 1;
        machine.process = ProcessState::Starting;
        let incarnation = machine.incarnation;
        let key = self.incarnation_seed(self.seeds.boot, node);
        let duration = self.config.timing.boot.draw(key);
        if self.code.is_program() {
            self.launch_program(node, self.now + duration);
        } else {
            self.queue.push(self.now + duration, Scheduled::Boot(node, incarnation));
        }
    }

    /// Derives a seed that is different for each node and for each of its restarts.
    pub(super) fn incarnation_seed(&self, seed: Seed, node: NodeId) -> Seed {
        seed.split_number(node.0.into()).split_number(self.machine(node).incarnation.into())
    }

    /// Boots a process after its startup delay, unless it was killed or is paused.
    pub(super) fn process_started(&mut self, node: NodeId, incarnation: u32) {
        let machine = self.machine_mut(node);
        if machine.incarnation != incarnation || !machine.is_alive() {
            return;
        }
        if machine.paused {
            machine.keep(Input::Boot);
            return;
        }
        self.boot(node);
    }

    /// Restores the log and starts the state machine.
    pub(super) fn boot(&mut self, node: NodeId) {
        let setup = self.setup.of(node);
        let rng = self.incarnation_seed(self.seeds.node, node).rng();
        let through_json = self.config.through_json;
        let codec = self.code.system().records;
        let machine = self.machine_mut(node);
        machine.rng = rng;
        let records = if through_json {
            match machine
                .disk
                .records()
                .iter()
                .map(|record| (codec.decode)(&(codec.encode)(record)?))
                .collect()
            {
                Ok(records) => records,
                Err(error) => {
                    return self.crash(node, format!("a record does not survive its own encoding: {error}"));
                }
            }
        } else {
            machine.disk.records().to_vec()
        };
        let at = self.now;
        let incarnation = self.machine(node).incarnation;
        let boot =
            || (self.code.system().boot)(&setup, incarnation, records).map_err(|error| error.to_string());
        match self.logs.record(node, at, &mut self.tracer, || panics::catch(boot)).flatten() {
            Ok(state) => {
                self.tracer.record(|| TraceEvent::Boot { at, node, incarnation });
                self.machine_mut(node).process = ProcessState::Running(state);
                self.step(node, NodeInput::Start);
                if self.machine(node).has_started() {
                    self.returned(node);
                    if self.reports_restarts && incarnation > 1 {
                        let probe = AnyProbe::event(ProbeKind::RESTART.record());
                        self.events.push_back(Event::Probe { at, node, probe });
                    }
                }
            }
            Err(report) => self.crash(node, report),
        }
    }

    /// Handles a process that exits by itself.
    pub(super) fn crash(&mut self, node: NodeId, report: String) {
        self.keep_down(node, EndCause::Crashed(report.clone()), &report);
        self.events.push_back(Event::Crash { node, report });
    }

    /// Ends a process for good, although no fault has killed it.
    pub(super) fn keep_down(&mut self, node: NodeId, cause: EndCause, reason: &str) {
        self.reset_connections(node);
        if self.code.is_program() {
            self.code.program().kill(node);
        }
        let at = self.now;
        self.tracer.record(|| TraceEvent::End { at, node, cause });
        let machine = self.machine_mut(node);
        machine.process = ProcessState::Crashed(reason.to_owned());
        machine.disk.process_died();
        machine.clear();
    }

    /// A sync ends. A paused process gets the result when it continues.
    pub(super) fn synced(&mut self, node: NodeId, incarnation: u32) {
        let machine = self.machine_mut(node);
        if machine.incarnation != incarnation || !machine.has_started() {
            return;
        }
        let writes = machine.disk.end_sync();
        let paused = machine.paused;
        let durable = machine.syncing;
        if paused {
            // Keep the current count of durable records with the input. When the process resumes, a timer may
            // begin the next sync before this input is handled.
            machine.keep(Input::Synced(durable));
        }
        let at = self.now;
        self.tracer.record(|| TraceEvent::Durable { at, node, writes });
        if !paused {
            self.release(node, durable);
        }
    }

    /// A wake-up event for the timers of a node. A paused process fires its timers when it continues.
    pub(super) fn wake_up(&mut self, node: NodeId) {
        let now = self.now;
        let machine = self.machine_mut(node);
        if !machine.expects_wake_up(now) {
            return;
        }
        if machine.runs_program() {
            self.run_program(node);
        } else if machine.has_started() && !machine.paused {
            self.fire_timers(node);
        }
    }

    /// A process continues after a pause: it handles the inputs that waited and fires the timers that are
    /// late. On a real machine either may come first, so the seed decides.
    pub(super) fn resume(&mut self, node: NodeId) {
        let at = self.now;
        self.tracer.record(|| TraceEvent::Resumed { at, node });
        if self.code.is_program() {
            return self.run_program(node);
        }
        let key = self.seeds.resume.split_number(node.0.into()).split_number(self.now.0);
        let timers_first = key.0.is_multiple_of(2);
        if timers_first && self.machine(node).has_started() {
            self.fire_timers(node);
        }
        while let Some(input) = self.machine_mut(node).waiting.pop_front() {
            match input {
                Input::Boot => self.boot(node),
                Input::Message(envelope) => self.receive(node, envelope),
                Input::Request(request) => self.handle_request(node, request),
                Input::Synced(durable) => self.release(node, durable),
            }
        }
        if self.machine(node).has_started() {
            self.fire_timers(node);
        }
    }
}

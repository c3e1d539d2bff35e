//! Starts and restarts processes, and reports their exits, by the same rules as the live world.

use std::time::Duration;

use rashomon_core::{AnyProbe, Event, JobsDone, NodeId, ProbeKind, ProcessExit};

use super::node::Process;
use super::{Cluster, Contact, State};
use crate::program::{Flaw, Layout, millis};

const START_TIME: Duration = millis(100);
const RESTART_DELAY: Duration = millis(200);
const SIGTERM: i32 = 15;

impl Cluster {
    /// Carries out the next step in the life of a node, if one is due.
    pub(super) fn supervise(&mut self, id: NodeId) {
        let now = self.now;
        let node = &self.nodes[&id];
        match node.state {
            _ if node.process.is_paused => {}
            _ if node.process.stop_request.is_some() => self.exit(id, 0),
            State::Waiting | State::Exited { .. } if self.faults.keeps_dead(id) => {
                self.node(id).state = State::Killed;
            }
            State::Waiting if id == self.database || !self.nodes[&self.database].is_coming_back() => {
                self.node(id).deadline = now + self.restart_timeout;
                self.launch(id);
            }
            State::Exited { restart_at } if restart_at <= now => self.launch(id),
            State::Starting { .. } if node.deadline <= now && !self.faults.is_disruptive() => {
                self.end_process(id, State::Crashed);
                let report = format!("was not ready within {:?}", self.restart_timeout);
                self.events.push_back(Event::NotReady { node: id, report });
            }
            State::Starting { until } if until <= now => self.finish_start(id),
            _ => {}
        }
    }

    fn launch(&mut self, id: NodeId) {
        let until = self.now + START_TIME + self.program.traits.slow_start;
        self.node(id).process.started = self.now;
        self.node(id).state = State::Starting { until };
    }

    fn finish_start(&mut self, id: NodeId) {
        if self.exits_late(id) {
            return;
        }
        if self.fails_to_start(id) {
            if self.program.has(Flaw::CrashesAtRestart) {
                self.exit(id, 1);
            }
            return;
        }
        let traits = self.program.traits;
        // A replica loads its copy first, and a health check is also the check of readiness.
        let needs_database =
            self.program.layout == Layout::Replicas || traits.health_checks || traits.exits_without_database;
        if needs_database && self.call_database(id) != Contact::Answered {
            return;
        }
        self.node(id).process.copied = self.store.len();
        self.node(id).process.ready_since = Some(self.now);
        self.node(id).state = State::Ready;
        self.record_return(id);
        if self.node(id).incarnation > 0 {
            let probe = AnyProbe::event(ProbeKind::RESTART.record());
            self.events.push_back(Event::Probe { at: self.now, node: id, probe });
        }
    }

    /// Records that a node serves again after a fault.
    pub(crate) fn record_return(&mut self, id: NodeId) {
        self.node(id).is_absent = false;
        self.faults.node_returned(id, self.nodes[&id].missed);
    }

    /// Ends a process that no fault has killed.
    pub(super) fn exit(&mut self, id: NodeId, status: i32) {
        let now = self.now;
        let stop_request = self.node(id).process.stop_request;
        if self.node(id).state == State::Ready || stop_request.is_some() {
            self.node(id).deadline = now + self.restart_timeout;
        }
        let node = &self.nodes[&id];
        let has_time = self.faults.is_disruptive() || now + self.restart_timeout / 4 < node.deadline;
        let restarts = self.program.has_restart_policy() && has_time && stop_request.is_none();
        let exit = Box::new(ProcessExit {
            node: id,
            started: node.process.started,
            at: now,
            signal: None,
            is_success: status == 0,
            ready_for: now.since(node.process.ready_since.unwrap_or(now)),
            has_served: node.process.has_served,
            jobs: JobsDone::No,
            has_failed_sync: false,
            has_damage: false,
            stop_request: stop_request.map(|fault| (fault, SIGTERM)),
            last_outside: None,
            restarts,
            is_outside_policy: false,
        });
        self.end_process(id, State::Crashed);
        if restarts || stop_request.is_some() {
            self.revive(id);
        }
        let ending = format!("exited with status {status}");
        self.events.push_back(Event::Exit { exit, report: ending.clone(), ending });
    }

    pub(crate) fn revive(&mut self, id: NodeId) {
        if self.node(id).state == State::Crashed {
            self.node(id).state = State::Exited { restart_at: self.now + RESTART_DELAY };
        }
    }

    pub(crate) fn end_process(&mut self, id: NodeId, next: State) {
        self.oracle().record_repair(id);
        let node = self.node(id);
        node.state = next;
        node.process = Process::default();
        node.incarnation += 1;
    }
}

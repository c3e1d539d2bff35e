//! Starts nodes, and passes the end of a process to all parts.

use std::process::ExitStatus;

use rashomon_backends::{Exit, Node};
use rashomon_core::{Diagnostics, EndCause, Event, NodeId, Time, TraceEvent, World, WorldError};
use rashomon_process::lifecycle::ProcessState;
use rashomon_sandbox::node_process::NodeProcess;

use super::LiveWorld;
use crate::start::absent_dependency;

impl LiveWorld {
    /// Starts a node. The node reports readiness later.
    pub(super) fn launch(&mut self, id: NodeId) -> Result<(), WorldError> {
        self.await_power_failures()?;
        let incarnation = self.nodes[id].startup.incarnation() + 1;
        tracing::info!("{id} starts, incarnation {incarnation}");
        let timeout =
            if incarnation == 1 { self.nodes[id].start_timeout() } else { self.starts.restart_timeout };
        self.backends.of_mut(id).start(&mut self.nodes, id, &self.network, timeout)?;
        let children = self.nodes.iter().filter_map(Node::pid).chain(self.backends.programs.disks.servers());
        children.for_each(|pid| self.stalls.add_child(pid));
        // The checks of a supervised node start when its supervisor has prepared its folder.
        if !self.backends.of(id).capabilities().supervised {
            self.checks.start(&self.nodes[id], &self.backends);
        }
        Ok(())
    }

    /// Restarts the nodes whose fault was healed, once their dependencies are back.
    pub(super) fn launch_returning(&mut self) {
        while let Some(node) = self.starts.take_returning(&self.nodes, &self.backends) {
            if self.nodes[node].lifecycle.is_killed()
                && !self.faults.keeps_dead(node)
                && let Err(error) = self.launch(node)
            {
                tracing::error!("{error}");
                self.events.push_back(Event::LostControl { node });
            }
        }
    }

    /// Restarts the programs that have exited, without extending their startup deadlines.
    pub(super) fn restart_exited(&mut self) {
        let now = self.now();
        for node in self.nodes.ids_where(|node| node.lifecycle.restart_at().is_some_and(|at| at <= now)) {
            let ready_by = self.nodes[node].lifecycle.deadline().clone();
            if self.faults.keeps_dead(node)
                || self
                    .launch(node)
                    .inspect_err(|error| tracing::warn!("restarting {node}: {error}"))
                    .is_err()
            {
                // `verify_healed` reports this as a failure of the harness.
                self.nodes[node].lifecycle.keep_down();
            }
            self.nodes[node].lifecycle.set_deadline(ready_by);
        }
    }

    /// The earliest startup deadline. None applies during a fault, since a node may need a quorum to become
    /// ready.
    pub(super) fn next_ready_by(&self) -> Option<Time> {
        let starting = self.nodes.iter().filter(|node| node.is_starting() && !self.faults.is_disruptive());
        starting.map(|node| node.lifecycle.deadline().time()).min()
    }

    /// Ends the nodes that were not ready in time.
    pub(super) fn end_late_starters(&mut self) {
        let Some(first) = self.next_ready_by() else { return };
        let now = self.now();
        if first > now {
            return;
        }
        for node in
            self.nodes.ids_where(|node| node.is_starting() && node.lifecycle.deadline().has_passed(now))
        {
            let limit = self.starts.describe_limit(&self.nodes[node], &self.active_clock(), self.now());
            let ending = format!("was not ready within {limit}");
            let missing =
                self.checks.give_up(node).or_else(|| self.backends.of(node).health(&self.nodes[node])?.err());
            let missing = missing.or_else(|| Some(self.config.pipes?.why_not_ready().to_owned()));
            let reason = missing.map_or(ending.clone(), |missing| format!("{ending}: {missing}"));
            self.nodes[node].was_stuck_in_start = self.is_stuck_in_start(node);
            let report = self.nodes[node].abort(&reason).unwrap_or_else(|| reason + &self.last_output(node));
            self.trace_end(node, EndCause::Crashed(ending));
            self.remove_process(node, ProcessState::Crashed(report.clone()));
            tracing::warn!("{node} {report}");
            self.events.push_back(Event::NotReady { node, report });
        }
    }

    /// Handles the exit of a process. The node has crashed if that was its current process.
    pub(super) fn process_exited(&mut self, node: NodeId) {
        // If the current process is still running, the notice is about an earlier process that a fault
        // killed.
        if let Some(Ok(Some(status))) = self.nodes[node].lifecycle.process_mut().map(NodeProcess::exit_status)
        {
            self.ended_by_itself(node, status);
        }
    }

    /// Reports the end of a process that no fault has killed.
    pub(super) fn ended_by_itself(&mut self, node: NodeId, status: ExitStatus) {
        self.nodes[node].lifecycle.process().into_iter().for_each(NodeProcess::await_reports);
        self.backends.of_mut(node).mark_down(node);
        self.handle_notices();
        let at = self.now();
        let (signal, ending) = self.nodes[node].ending(status, at);
        self.trace_end(node, EndCause::Crashed(ending.clone()));
        if self.nodes[node].has_lost_control {
            // The harness has ended the program, and an event has reported that already.
            let reason = "the harness lost control of its clock or disk, and ended it; see its log";
            return self.remove_process(node, ProcessState::Crashed(reason.to_owned()));
        }
        let is_cut = self.faults.active().any(|(_, kind)| kind.cuts_links());
        let absent_dependency =
            absent_dependency(&self.nodes, node, &self.network.fabric.connections(), is_cut, at);
        let exit = Exit { at, status, signal, ending, absent_dependency, situation: self.situation() };
        let (next, event) = self.backends.of_mut(node).exited(&mut self.nodes[node], exit);
        self.remove_process(node, next);
        self.events.push_back(event);
    }

    pub(super) fn trace_end(&self, node: NodeId, cause: EndCause) {
        self.config.tracer.record(TraceEvent::End { at: self.now(), node, cause });
    }

    /// Records the end of a process. `next` says why the node is down.
    pub(super) fn remove_process(&mut self, node: NodeId, next: ProcessState<NodeProcess>) {
        self.backends.of_mut(node).mark_down(node);
        // Handle the process's last output before its exit event.
        self.handle_notices();
        self.process_ended(node);
        self.nodes.end(node, next);
    }

    /// Lets the other parts drop what belonged to a process.
    pub(super) fn process_ended(&mut self, node: NodeId) {
        self.network.fabric.process_ended(node);
        self.clients.pool.process_ended(node);
        self.set_leads(node, false);
        self.checks.cancel(node);
    }

    /// Records that a node serves again after a fault, and how many messages and requests it has missed.
    pub(super) fn returned(&mut self, node: NodeId) {
        let presence = self.network.presence(node);
        self.faults.node_returned(node, presence.missed());
        presence.set_absent(false);
    }
}

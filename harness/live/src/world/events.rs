//! The event loop. It passes notices, and the changes that backends report, to the parts that need them.

use std::time::Duration;

use rashomon_backends::{Change, Node, NodeBackend, POLL, Situation, StartRule};
use rashomon_core::{AnyProbe, Event, NodeId, Outcome, ProbeKind, ProbeRecord, Time, TraceEvent, World};
use rashomon_process::clock::Clock;
use rashomon_process::control::{Order, Report};
use rashomon_process::guest;
use rashomon_process::logging::OrLog;
use rashomon_process::notice::{Notice, OutputLine};
use tokio::sync::mpsc::Receiver;
use tokio::task::yield_now;
use tokio::time::timeout;

use super::LiveWorld;

/// Waits up to this long spin instead of sleeping. Timers count in milliseconds, which is too coarse for tens
/// of thousands of operations per second.
const BUSY_WAIT: Duration = Duration::from_micros(100);

impl LiveWorld {
    /// One round of the event loop. Waits for a notice at most until `until`, handles all pending notices,
    /// and then carries out the restarts, timeouts and fault steps that are due.
    pub(super) fn pump(&mut self, until: Time) {
        self.launch_returning();
        self.network.observe_localhosts();
        let intervals = self.backends.iter().filter_map(NodeBackend::poll_interval);
        let intervals = intervals.chain(self.operations.needs_polling(&self.nodes).then_some(POLL));
        let until = (self.nodes.iter().filter_map(|node| node.lifecycle.restart_at()))
            .chain(self.next_ready_by())
            .chain(intervals.map(|interval| self.now() + interval))
            .fold(until, Time::min);
        let next = next_notice(&mut self.notices, self.config.tracer.clock(), until);
        if let Some(notice) = self.clients.run_until(next) {
            self.handle_notice(notice);
            self.handle_notices();
        }
        for node in std::mem::take(&mut self.exited) {
            self.process_exited(node);
        }
        self.advance_backends();
        self.end_late_starters();
        self.restart_exited();
        if self.operations.needs_polling(&self.nodes) {
            self.advance_operations();
        }
    }

    pub(super) fn situation(&self) -> Situation {
        Situation {
            has_started: self.starts.is_complete,
            has_faults: self.faults.is_disruptive(),
            runs_commands: self.operations.runs_commands(),
            restart_timeout: self.starts.restart_timeout,
        }
    }

    /// Lets the backends do the work that is due, and applies what they have noticed.
    pub(super) fn advance_backends(&mut self) {
        let situation = self.situation();
        while self.backends.iter().any(|backend| backend.start_rule() == StartRule::ByItself) {
            // The last replies and reports of a process count before its end.
            self.handle_notices();
            let (nodes, impacts) = (&mut self.nodes, &mut self.operations.impacts);
            let news = self.backends.iter_mut().find_map(|backend| backend.follow(nodes, impacts, situation));
            let Some(changes) = news else { break };
            self.apply(changes);
        }
        let (nodes, impacts) = (&mut self.nodes, &mut self.operations.impacts);
        let changes = self.backends.iter_mut().flat_map(|backend| backend.advance(nodes, impacts, situation));
        let changes = changes.collect();
        self.apply(changes);
    }

    fn apply(&mut self, changes: Vec<Change>) {
        for change in changes {
            match change {
                Change::Runs(node) => self.launch(node).or_log("following a container"),
                Change::Ready(node) => {
                    self.handle_report(node, self.nodes[node].startup.incarnation(), Report::Ready);
                }
                Change::Ended(node) => {
                    self.handle_notices();
                    self.process_ended(node);
                }
                Change::ContainerEnded => self.operations.witnesses.container_ended(),
                Change::Moved(node) => self.clients.follow_move(node, self.nodes.contexts()),
                Change::Event(event) => self.events.push_back(event),
            }
        }
    }

    /// Handles the notices that are in the channel, without waiting.
    pub(super) fn handle_notices(&mut self) {
        while let Ok(notice) = self.notices.try_recv() {
            self.handle_notice(notice);
        }
    }

    fn handle_notice(&mut self, notice: Notice) {
        match notice {
            Notice::Completion(process, outcome, hidden_error) => {
                self.events.extend(hidden_error.map(|reason| Event::Retried { process, reason }));
                self.disk_use.observe_completion(process, &outcome);
                if let Outcome::Ok(node, _) = outcome {
                    self.nodes[node].record_reply();
                }
                self.events.push_back(Event::Completion { process, outcome });
            }
            Notice::Health(node, started, result) => {
                self.events.push_back(Event::Health { node, started, result });
            }
            Notice::BeyondLimit(node, reason) => self.events.push_back(Event::BeyondLimit { node, reason }),
            Notice::Exit(node) => self.exited.push(node),
            Notice::Leads(node, incarnation, leads) => {
                if self.nodes[node].is_current(incarnation) {
                    self.set_leads(node, leads);
                }
            }
            Notice::Held(node, point) => {
                tracing::info!("{node} is held at {point}");
                self.events.push_back(Event::Point { node, point });
            }
            Notice::Sync { node, is_slow, fails } => {
                self.nodes[node].syncs.count(is_slow, fails);
                self.emit(node, ProbeKind::SYNC.record());
            }
            Notice::Event(node, record) => self.emit(node, record),
            Notice::Assertion(node, report) => self.events.push_back(Event::Assertion { node, report }),
            Notice::Output { node, incarnation, line } => match line {
                OutputLine::Probe(at, record) => self.handle_probe(node, at, record),
                OutputLine::Invalid(line) => self.events.push_back(Event::InvalidOutput { node, line }),
                OutputLine::Report(report) => self.handle_report(node, incarnation, report),
            },
        }
    }

    /// `at` is a reading of `CLOCK_MONOTONIC`.
    fn handle_probe(&mut self, node: NodeId, at: u64, record: ProbeRecord) {
        let tracer = &self.config.tracer;
        let at = tracer.clock().time_of(at);
        let name = record.probe.clone();
        if name == ProbeKind::LEADER.name || tracer.wants(at, "probe") {
            tracer.record(TraceEvent::Probe { at, node, probe: record.clone() });
        }
        self.events.push_back(match (self.config.parse_probe)(record) {
            Ok(probe) => Event::Probe { at, node, probe },
            Err(error) => Event::InvalidOutput { node, line: format!("probe `{name}`: {error}") },
        });
    }

    fn handle_report(&mut self, id: NodeId, incarnation: u32, report: Report) {
        let now = self.now();
        let node = &mut self.nodes[id];
        if !node.is_current(incarnation) {
            return;
        }
        self.backends.of_mut(id).handle_report(node, &report);
        match report {
            Report::LostControl => {
                node.has_lost_control = true;
                self.events.push_back(Event::LostControl { node: id });
            }
            Report::BeyondLimit { reason } => self.events.push_back(Event::BeyondLimit { node: id, reason }),
            Report::NotInjected { kind, reason } => self.operations.impacts.add_failure(kind, id, reason),
            Report::Prepared => self.checks.start(node, &self.backends),
            Report::Ready => {
                tracing::info!("{id} is ready");
                node.mark_ready(now);
                node.orders.acknowledge_configuration();
                if !node.lifecycle.is_paused() {
                    self.returned(id);
                }
                self.network.fabric.track(|tracker| tracker.set_recovering(id, false));
                if incarnation > 1 && self.backends.of(id).reports_restarts() {
                    self.emit(id, ProbeKind::RESTART.record());
                }
            }
            Report::Sync => self.emit(id, ProbeKind::SYNC.record()),
            Report::Held { fault, held } => self.operations.impacts.add_held_call(fault, held),
            Report::Done { id: order, counters, clock } => {
                node.orders.record_done(order, clock);
                node.syncs.update(counters);
            }
            Report::Counters { counters } => node.syncs.update(counters),
        }
    }

    fn emit(&mut self, node: NodeId, event: ProbeRecord) {
        self.events.push_back(Event::Probe { at: self.now(), node, probe: AnyProbe::event(event) });
    }

    pub(super) fn set_leads(&mut self, node: NodeId, leads: bool) {
        if let Some((node, term)) = self.leaders.set_claim(&self.nodes, node, leads) {
            self.events.push_back(Event::Probe { at: self.now(), node, probe: AnyProbe::leader(term) });
        }
    }

    /// Waits until the processes of these nodes have carried out their orders. Returns the nodes that timed
    /// out.
    pub(super) fn await_orders(&mut self, nodes: &[NodeId], timeout: Duration) -> Vec<NodeId> {
        let deadline = self.active_clock().deadline(self.now(), timeout);
        let waits = |node: &Node| {
            nodes.contains(&node.id) && node.lifecycle.is_running() && node.orders.are_pending()
        };
        loop {
            let open = self.nodes.ids_where(waits);
            if open.is_empty() || deadline.has_passed(self.now()) {
                return open;
            }
            self.pump(deadline.time());
        }
    }

    /// Asks every node for an acknowledgement, which includes its counters. Returns the nodes that did not
    /// answer in time.
    pub(super) fn ping(&mut self, timeout: Duration) -> Vec<NodeId> {
        self.nodes.iter_mut().for_each(|node| node.order(|id| Order::Ping { id }));
        let nodes = self.nodes.ids().to_vec();
        self.await_orders(&nodes, timeout)
    }
}

/// Waits for the next notice, at most until `until`. The clients run in the meantime.
async fn next_notice(notices: &mut Receiver<Notice>, clock: Clock, until: Time) -> Option<Notice> {
    loop {
        if let Ok(notice) = notices.try_recv() {
            // Yield, so that the clients make progress even if the channel is never empty.
            yield_now().await;
            return Some(notice);
        }
        let remaining = until.since(clock.now());
        // Spinning costs as much real time in virtual time, where every other wait is free.
        if remaining > BUSY_WAIT || guest::is_active() && !remaining.is_zero() {
            return timeout(remaining, notices.recv()).await.ok().flatten();
        }
        yield_now().await;
        if remaining.is_zero() {
            return notices.try_recv().ok();
        }
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Deadline, RunId, Seed};

    use super::*;
    use crate::Config;

    #[test]
    fn a_process_that_has_ended_cannot_claim_to_lead() {
        let dir = tempfile::tempdir().unwrap();
        let node = NodeId(1);
        let config = Config::named("test", |_| unreachable!(), 1, Seed(1), RunId(1), dir.path().to_owned());
        let mut world = LiveWorld::assemble(config).unwrap();
        world.nodes[node].startup.next_incarnation();
        world.nodes[node].startup.next_incarnation();
        world.handle_notice(Notice::Leads(node, 2, true));
        assert!(world.events.is_empty());
        world.nodes[node].lifecycle.attach_external(Deadline::NEVER);
        for (incarnation, leaders) in [(1, 0), (2, 1)] {
            world.handle_notice(Notice::Leads(node, incarnation, true));
            assert_eq!(world.events.len(), leaders);
        }
    }
}

//! The orchestrator, which the paper calls the saga execution component.

use std::time::Duration;

use rashomon_core::{Node, NodeId};
use rashomon_kit::ledger::Entry;
use rashomon_kit::{few, few_entries, snapshot_after_replay};
use serde_json::{Value, json};
use tracing::{info, warn};

use super::breaker::Breaker;
use super::bugs::{ANSWER_BEFORE_LOG, KEY_INHERITED, RETRY_WITHOUT_KEY, TIMEOUT_NOT_COMPENSATED};
use super::log::SagaLog;
use super::protocol::{
    Command, Cx, Key, Message, Probe, Record, SagaProtocol, State, Steps, TICK, Timer, key_of,
};
use super::registry::Directory;
use super::system::{Config, PAYMENT};

/// A command without a result. Each running saga has one.
#[derive(Debug)]
struct Pending {
    service: usize,
    command: Command,
    /// How often it was sent.
    sent: u32,
    is_accepted: bool,
    /// The time since it was issued or last timed out.
    waited: Duration,
}

impl Pending {
    fn describe(&self, service: NodeId) -> String {
        let stage = match self.sent {
            _ if self.is_accepted => "accepted by",
            0 => "waits for",
            1 => "sent to",
            _ => "sent again to",
        };
        match self.command.key {
            Some(key) => format!("{stage} {service}, key {key:?}"),
            None => format!("{stage} {service}"),
        }
    }
}

#[derive(Debug)]
pub(super) struct Orchestrator {
    config: Config,
    directory: Directory,
    log: SagaLog,
    /// The number of records that it has read at its start.
    replayed: usize,
    pending: Vec<Pending>,
    breakers: [Breaker; 3],
    /// The key that a retry has left behind for each service. Only a seeded bug sets it.
    leftover_keys: [Option<Key>; 3],
}

impl Orchestrator {
    pub(super) fn boot(config: Config, directory: Directory, records: Vec<Record>) -> Orchestrator {
        let (mut log, replayed) = (SagaLog::default(), records.len());
        for record in records {
            log.apply(record);
        }
        let (pending, breakers, leftover_keys) = Default::default();
        Orchestrator { config, directory, log, replayed, pending, breakers, leftover_keys }
    }

    fn append(&mut self, record: Record, cx: &mut Cx<'_>) {
        self.log.apply(record.clone());
        cx.persist(record);
    }

    fn begin(&mut self, id: u64, steps: Steps, cx: &mut Cx<'_>) {
        self.append(Record::Begin { id, steps }, cx);
        // Log a refusal for overload too. Otherwise a duplicate of the request could start the saga later.
        if self.pending.len() >= cx.limit(1024, 8) {
            return self.advance(id, State::Compensated, cx);
        }
        self.proceed(id, State::Doing(0), cx);
    }

    fn advance(&mut self, id: u64, state: State, cx: &mut Cx<'_>) {
        self.append(Record::State { id, state }, cx);
        self.proceed(id, state, cx);
    }

    /// Acts on a state that has just been logged.
    fn proceed(&mut self, id: u64, state: State, cx: &mut Cx<'_>) {
        cx.probe(Probe::Logged { id, state });
        let Some((service, entry)) = self.log.next(id) else { return };
        if !self.is_available(service) && self.log.can_abort(entry, entry.step) {
            return self.advance(id, self.log.after(entry, false), cx);
        }
        self.issue(service, entry, cx);
    }

    fn is_available(&self, service: usize) -> bool {
        self.breakers[service].is_ready() && self.directory.lists(self.config.services[service])
    }

    fn issue(&mut self, service: usize, entry: Entry, cx: &mut Cx<'_>) {
        let command = Command { key: self.leftover_keys[service].take().or(Some(key_of(entry))), entry };
        let mut pending = Pending { service, command, sent: 0, is_accepted: false, waited: Duration::ZERO };
        self.send(&mut pending, cx);
        self.pending.push(pending);
    }

    fn send(&mut self, pending: &mut Pending, cx: &mut Cx<'_>) {
        if pending.is_accepted || !self.is_available(pending.service) {
            return;
        }
        if pending.sent > 0 && pending.service == PAYMENT && cx.has(RETRY_WITHOUT_KEY) {
            pending.command.key = None;
        }
        pending.sent += 1;
        self.breakers[pending.service].admit();
        cx.send(self.config.services[pending.service], Message::Command(pending.command));
    }

    fn on_event(&mut self, from: NodeId, entry: Entry, succeeded: bool, cx: &mut Cx<'_>) {
        if let Some(position) = self.pending.iter().position(|pending| pending.command.entry == entry) {
            let Pending { service, command, sent, .. } = self.pending.remove(position);
            if self.breakers[service].succeed() {
                info!("closes the circuit breaker of {from}");
                cx.probe(Probe::Breaker { service: from, open: false });
            }
            if sent > 1 && cx.has(KEY_INHERITED) {
                self.leftover_keys[service] = command.key;
            }
            self.advance(entry.id, self.log.after(entry, succeeded), cx);
        }
        cx.send(from, Message::Acknowledged(entry));
    }

    fn tick(&mut self, cx: &mut Cx<'_>) {
        self.breakers.iter_mut().for_each(Breaker::tick);
        for mut pending in std::mem::take(&mut self.pending) {
            let Pending { service, command: Command { entry, .. }, waited, .. } = pending;
            pending.waited += TICK;
            if waited >= self.config.step_timeout {
                pending.waited = TICK;
                if self.breakers[service].time_out() {
                    warn!("opens the circuit breaker of {}", self.config.services[service]);
                    cx.probe(Probe::Breaker { service: self.config.services[service], open: true });
                }
                if self.log.can_abort(entry, entry.step + 1) {
                    let state = if cx.has(TIMEOUT_NOT_COMPENSATED) {
                        self.log.after(entry, false)
                    } else {
                        State::Undoing(entry.step)
                    };
                    warn!("the command to {entry} has timed out; the saga is now {state:?}");
                    self.advance(entry.id, state, cx);
                    continue;
                }
            }
            if !waited.is_zero() {
                self.send(&mut pending, cx);
            }
            self.pending.push(pending);
        }
        cx.set_timer(Timer::Tick, TICK);
    }
}

impl Node<SagaProtocol> for Orchestrator {
    /// Recovers each saga: backward if it can (4), and otherwise forward (5).
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        for service in self.config.services {
            cx.probe(Probe::Breaker { service, open: false });
        }
        if self.log.count() > 0 {
            info!("recovers {} sagas; still running: {}", self.log.count(), few(self.log.running()));
        }
        cx.probe(Probe::Recover { running: self.log.running() });
        snapshot_after_replay(self.replayed, cx, || Record::Sagas(self.log.clone()));
        for id in self.log.running() {
            let Some((service, entry)) = self.log.next(id) else { continue };
            if self.log.can_abort(entry, entry.step + 1) {
                self.advance(id, State::Undoing(entry.step), cx);
            } else {
                self.issue(service, entry, cx);
            }
        }
        self.directory.renew(cx);
        cx.set_timer(Timer::Tick, TICK);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Listed { round, nodes } => self.directory.update(round, nodes),
            Message::Ask { tag, id, steps: Some(steps) }
                if self.log.steps(id).is_some_and(|first| *first != steps) =>
            {
                cx.send(from, Message::Conflict { tag });
            }
            Message::Ask { tag, id, steps } => {
                if let Some(steps) = steps.filter(|_| self.log.state(id).is_none()) {
                    if cx.has(ANSWER_BEFORE_LOG) {
                        cx.send(from, Message::Answer { tag, state: Some(State::Doing(0)) });
                    }
                    self.begin(id, steps, cx);
                }
                cx.send(from, Message::Answer { tag, state: self.log.state(id) });
            }
            Message::Accepted(entry) => {
                self.pending
                    .iter_mut()
                    .for_each(|pending| pending.is_accepted |= pending.command.entry == entry);
            }
            Message::Event { entry, succeeded } => self.on_event(from, entry, succeeded, cx),
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        if timer == Timer::Lease { self.directory.renew(cx) } else { self.tick(cx) }
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Status { waiting: self.pending.first().map(|pending| pending.command.entry.id) })
    }

    fn describe(&self) -> Option<Value> {
        let services = self.config.services;
        let commands = self
            .pending
            .iter()
            .map(|pending| (pending.command.entry, pending.describe(services[pending.service])));
        let breakers = self.breakers.map(|breaker| if breaker.is_open() { "open" } else { "closed" });
        Some(json!({
            "role": "orchestrator",
            "listed": self.directory.describe(),
            "logged sagas": self.log.count(),
            "commands": few_entries(commands),
            "circuit breakers": few_entries(services.iter().zip(breakers)),
        }))
    }
}

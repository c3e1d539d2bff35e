//! A service: local transactions with idempotency keys and an outbox.

use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::ledger::{Action, Entry, Ledger, Request};
use rashomon_kit::{brief, few, few_entries, snapshot_after_replay};
use serde_json::{Value, json};
use tracing::info;

use super::bugs::{COMPENSATION_OVERTAKES, EMPTY_COMPENSATION_FAILS, OUTBOX_NOT_RETRIED};
use super::database::Database;
use super::protocol::{Command, Cx, Message, Probe, Record, SagaProtocol, TICK, Timer};
use super::registry::Directory;
use super::system::Config;

#[derive(Debug)]
pub(super) struct Service {
    orchestrator: NodeId,
    directory: Directory,
    database: Database,
    /// The number of records that it has read at its start.
    replayed: usize,
    /// The commands that it works on.
    working: Vec<Command>,
}

impl Service {
    pub(super) fn boot(
        config: &Config,
        directory: Directory,
        balance: Option<i64>,
        records: Vec<Record>,
    ) -> Service {
        let (mut database, replayed) = (Database { balance, ..Database::default() }, records.len());
        for record in records {
            database.apply(record);
        }
        Service { orchestrator: config.orchestrator, directory, database, replayed, working: Vec::new() }
    }

    fn commit(&mut self, record: Record, cx: &mut Cx<'_>) {
        self.database.apply(record.clone());
        cx.persist(record);
    }

    fn on_command(&mut self, command: Command, cx: &mut Cx<'_>) {
        match command.key.and_then(|key| self.database.handled.get(&key)) {
            Some((entry, _)) if *entry == command.entry => {
                cx.send(self.orchestrator, Message::Accepted(*entry));
            }
            None if !self.working.contains(&command) => {
                self.working.push(command);
                Ledger::work(Timer::Work(command), cx);
            }
            // The command is in progress, or its key belongs to another one.
            _ => {}
        }
    }

    /// Runs the local transaction of a command.
    fn handle(&mut self, command: Command, cx: &mut Cx<'_>) {
        self.working.retain(|other| *other != command);
        let entry = command.entry;
        let result =
            |action| self.database.handled.get(&(entry.id, entry.step, action)).map(|(_, applied)| *applied);
        let applied = match (entry.action, self.database.balance) {
            (Action::Do, _) if result(Action::Undo).is_some() && !cx.has(COMPENSATION_OVERTAKES) => false,
            (Action::Do, Some(balance)) if i64::from(entry.amount) > balance.max(0) => {
                cx.probe(Probe::Refused { entry, balance });
                false
            }
            (Action::Do, _) => true,
            (Action::Undo, _) if result(Action::Do).is_none() && cx.has(EMPTY_COMPENSATION_FAILS) => return,
            (Action::Undo, _) => result(Action::Do) == Some(true),
        };
        self.commit(Record::Handled { command, applied }, cx);
        if applied {
            cx.probe(Probe::Applied { entry, balance: self.database.balance });
        }
        self.publish((entry, applied), cx);
    }

    fn publish(&self, (entry, applied): (Entry, bool), cx: &mut Cx<'_>) {
        cx.send(
            self.orchestrator,
            Message::Event { entry, succeeded: applied || entry.action == Action::Undo },
        );
    }
}

impl Node<SagaProtocol> for Service {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        let Database { handled, outbox, .. } = &self.database;
        if !handled.is_empty() {
            info!("recovers {} commands, and {} events in its outbox", handled.len(), outbox.len());
        }
        snapshot_after_replay(self.replayed, cx, || Record::Database(self.database.clone()));
        self.directory.renew(cx);
        cx.set_timer(Timer::Tick, TICK);
    }

    fn on_message(&mut self, _: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Listed { round, nodes } => self.directory.update(round, nodes),
            Message::Command(command) => self.on_command(command, cx),
            Message::Acknowledged(entry) if self.database.outbox.iter().any(|(other, _)| *other == entry) => {
                self.commit(Record::Published(entry), cx);
            }
            _ => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Work(command) => self.handle(command, cx),
            Timer::Lease => self.directory.renew(cx),
            Timer::Tick => {
                if self.directory.lists(self.orchestrator) && !cx.has(OUTBOX_NOT_RETRIED) {
                    self.database.outbox.iter().for_each(|event| self.publish(*event, cx));
                }
                cx.set_timer(Timer::Tick, TICK);
            }
        }
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        self.database.ledger.serve(ticket, &request, cx);
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Status { waiting: self.database.outbox.first().map(|(entry, _)| entry.id) })
    }

    fn describe(&self) -> Option<Value> {
        let outbox = self
            .database
            .outbox
            .iter()
            .map(|(entry, applied)| (entry, if *applied { "applied" } else { "not applied" }));
        Some(json!({
            "role": "service",
            "listed": self.directory.describe(),
            "balance": self.database.balance,
            "working on": few(self.working.iter().map(|command| command.entry)),
            "last applied": self.database.ledger.entries().last().map(brief),
            "idempotency keys": self.database.handled.len(),
            "outbox": few_entries(outbox),
        }))
    }
}

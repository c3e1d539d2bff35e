//! A backend: it applies every call that reaches it.

use std::collections::VecDeque;

use rand::RngExt;
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::ledger::{Ledger, Request};
use rashomon_kit::snapshot_after_replay;
use serde_json::{Value, json};

use super::protocol::{BalancerProtocol, Cx, Message, Probe, Record, Timer};

/// Maximum number of open connections. The limit is needed because a balancer that dies never closes its
/// connections.
const MAX_CONNECTIONS: usize = 1024;

#[derive(Debug, Default)]
pub(super) struct Backend {
    ledger: Ledger,
    /// The number of records that it has read at its start.
    replayed: usize,
    /// Each connection with the number of its last call; the most recently used one first.
    connections: VecDeque<(u64, u64)>,
}

impl Backend {
    pub(super) fn boot(records: Vec<Record>) -> Backend {
        let mut backend = Backend { replayed: records.len(), ..Backend::default() };
        for record in records {
            match record {
                Record::Entry(entry) => backend.ledger.push(entry),
                Record::Ledger(snapshot) => backend.ledger = snapshot,
                Record::Weights(_) => {}
            }
        }
        backend
    }

    /// Removes a connection, and returns the highest request number received on it, or 0 if it had no
    /// request.
    fn take(&mut self, connection: u64) -> Option<u64> {
        let position = self.connections.iter().position(|(other, _)| *other == connection)?;
        Some(self.connections.remove(position)?.1)
    }
}

impl Node<BalancerProtocol> for Backend {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        snapshot_after_replay(self.replayed, cx, || Record::Ledger(self.ledger.clone()));
    }

    fn on_message(&mut self, balancer: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Check { round } => cx.send(balancer, Message::Healthy { round }),
            Message::Connect { attempt } => {
                let connection = cx.rng().random();
                self.connections.push_front((connection, 0));
                self.connections.truncate(MAX_CONNECTIONS);
                cx.send(balancer, Message::Accept { attempt, connection });
            }
            Message::Request { connection, number, entry } => {
                let Some(last) = self.take(connection) else {
                    return cx.send(balancer, Message::Close { connection });
                };
                self.connections.push_front((connection, last.max(number)));
                if number > last {
                    Ledger::work(Timer::Work { balancer, connection, number, entry }, cx);
                }
            }
            Message::Close { connection } => drop(self.take(connection)),
            Message::Healthy { .. } | Message::Accept { .. } | Message::Response { .. } => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        let Timer::Work { balancer, connection, number, entry } = timer else { return };
        self.ledger.push(entry);
        cx.persist(Record::Entry(entry));
        cx.probe(Probe::Apply { id: entry.id });
        cx.send(balancer, Message::Response { connection, number, id: entry.id });
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        self.ledger.serve(ticket, &request, cx);
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "role": "backend",
            "connections": self.connections.len(),
            "applied calls": self.ledger.entries().len(),
            "last call": self.ledger.entries().last().map(|entry| entry.id),
        }))
    }
}

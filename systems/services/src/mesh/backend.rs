//! An instance of the called service. Its sidecar checks the caller, and the instance applies the call.

use std::collections::VecDeque;

use rand::RngExt;
use rashomon_core::rpc::RpcError;
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::few;
use rashomon_kit::ledger::Ledger;
use rashomon_kit::snapshot_after_replay;
use serde_json::{Value, json};

use super::protocol::{Cx, MeshProtocol, Message, Probe, Record, Reply, Request, Timer};
use super::sidecar::Sidecar;

/// Maximum number of connections that wait for their call, which a dead frontend never sends.
const MAX_CONNECTIONS: usize = 1024;

#[derive(Debug)]
pub(super) struct Backend {
    sidecar: Sidecar,
    ledger: Ledger,
    /// The number of records that it has read at its start.
    replayed: usize,
    /// The connections that wait for their call, the latest first.
    connections: VecDeque<u64>,
}

impl Backend {
    pub(super) fn boot(sidecar: Sidecar, records: Vec<Record>) -> Backend {
        let (mut ledger, replayed) = (Ledger::default(), records.len());
        for record in records {
            match record {
                Record::Entry(entry) => ledger.push(entry),
                Record::Ledger(snapshot) => ledger = snapshot,
                Record::Rules(_) => {}
            }
        }
        Backend { sidecar, ledger, replayed, connections: VecDeque::new() }
    }
}

impl Node<MeshProtocol> for Backend {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.sidecar.start(cx);
        snapshot_after_replay(self.replayed, cx, || Record::Ledger(self.ledger.clone()));
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            // A sidecar that is not ready cannot know which callers are denied.
            Message::Connect { .. } if !self.sidecar.is_ready => {}
            Message::Connect { attempt } => {
                let connection = cx.rng().random();
                self.connections.push_front(connection);
                self.connections.truncate(MAX_CONNECTIONS);
                cx.send(from, Message::Accept { attempt, connection });
            }
            Message::Request { entry, attempt, connection } => {
                // The call uses up its connection, so a copy of the message is dropped.
                let Some(position) = self.connections.iter().position(|open| *open == connection) else {
                    return;
                };
                self.connections.remove(position);
                if self.sidecar.configuration.denied.contains(&from) {
                    cx.send(from, Message::Forbidden { attempt });
                } else {
                    Ledger::work(Timer::Work { caller: from, attempt, entry }, cx);
                }
            }
            other => {
                self.sidecar.receive(other, cx);
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        let Timer::Work { caller, attempt, entry } = timer else { return self.sidecar.ping(cx) };
        self.ledger.push(entry);
        cx.persist(Record::Entry(entry));
        cx.send(caller, Message::Response { attempt });
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request::Ledger { from } = request else { return cx.refuse(ticket, RpcError::wrong_role()) };
        cx.reply(ticket, Reply::LedgerOk { entries: self.ledger.page(from) });
    }

    fn status(&self) -> Option<Probe> {
        Some(Probe::Backend { configuration: self.sidecar.status() })
    }

    fn describe(&self) -> Option<Value> {
        Some(json!({
            "role": "backend",
            "ready": self.sidecar.is_ready,
            "stream": self.sidecar.describe(),
            "denied": few(&self.sidecar.configuration.denied),
            "applied calls": self.ledger.entries().len(),
            "last call": self.ledger.entries().last().map(|entry| entry.id),
        }))
    }
}

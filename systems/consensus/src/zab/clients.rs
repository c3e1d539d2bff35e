//! What a server does for its clients: it reads from its own tree, notifies them of changes, and answers when
//! their writes are committed.
//!
//! In ZooKeeper a client has one connection, on which answers and events arrive in order. Here each request
//! may take another way. So the server numbers its answers, and the client names the last one that it got. If
//! that is not the server's last one, the connection is new, or it broke with an answer on its way. Then the
//! server takes the watches from the request, and finds out which paths have changed since the state that the
//! client has seen.

use std::collections::BTreeSet;

use rand::RngExt;
use rashomon_core::rpc::{ErrorCode, RequestId, RpcError};
use rashomon_core::{SmallMap, Ticket};
use rashomon_kit::{few, few_entries};
use serde_json::Value;

use super::bugs::{EXPIRY_SKIPS_PARENT, WATCH_LOST_ON_RECONNECT, ZXID_GOES_BACK};
use super::protocol::{
    Answer, Ask, Change, Client, Probe, Refusal, Reply, SessionId, Transaction, View, Zxid,
};
use super::system::Cx;
use super::tree::{Tree, is_list, list_of};

/// The clients of a server, and the tree that they see.
#[derive(Debug, Default)]
pub(super) struct Clients {
    /// The state after all committed transactions that the server has received.
    pub(super) tree: Tree,
    connections: SmallMap<SessionId, Connection>,
    waiting: SmallMap<RequestId, Waiting>,
    /// The sessions that sent requests since the last ping to the leader.
    pub(super) touched: BTreeSet<SessionId>,
    /// The number of heartbeats since the server started. Only probes use it.
    pub(super) heartbeats: u64,
}

#[derive(Debug, Default)]
struct Connection {
    /// The number of the last answer.
    number: u64,
    /// The latest request of the client.
    sequence: u64,
    watches: BTreeSet<String>,
    /// The paths that have changed since the last answer.
    events: Vec<String>,
}

/// A request that waits for the leader.
#[derive(Debug)]
struct Waiting {
    /// One ticket for each copy of the request that has arrived.
    tickets: Vec<Ticket>,
    session: Option<SessionId>,
    ask: Ask,
}

impl Clients {
    /// No clients yet, and this state.
    pub(super) fn new(tree: Tree) -> Clients {
        Clients { tree, ..Clients::default() }
    }

    /// Connects the client, unless it is connected already. Returns whether the server can serve it.
    ///
    /// The state that a client sees never goes back: a server that is behind it does not accept it.
    pub(super) fn connect(&mut self, ticket: Ticket, id: RequestId, client: Client, cx: &mut Cx<'_>) -> bool {
        if client.zxid > self.tree.zxid && !cx.has(ZXID_GOES_BACK) {
            cx.refuse(ticket, RpcError::unavailable("the client has seen a later state", None));
            return false;
        }
        let connection = self.connections.entry(client.id).or_default();
        if connection.sequence > id.sequence {
            cx.refuse(ticket, RpcError::unavailable("the client has gone on", None));
            return false;
        }
        if connection.number != client.connection {
            *connection = Connection::default();
            if !cx.has(WATCH_LOST_ON_RECONNECT) {
                connection.watches = client.watches;
                let changed =
                    connection.watches.extract_if(.., |path| self.tree.has_changed(path, client.zxid));
                connection.events = changed.collect();
            }
        }
        connection.sequence = id.sequence;
        self.touched.insert(client.id);
        true
    }

    fn has_expired(&self, session: Option<SessionId>) -> bool {
        session.is_some_and(|session| !self.tree.sessions().contains(&session))
    }

    /// Answers a read from the server's own state, which may be behind others.
    pub(super) fn read(
        &mut self,
        ticket: Ticket,
        id: RequestId,
        session: Option<SessionId>,
        ask: Ask,
        cx: &mut Cx<'_>,
    ) {
        if self.has_expired(session) {
            return cx.refuse(ticket, Refusal::SessionExpired.into());
        }
        cx.probe(Probe::Read { zxid: self.tree.zxid, session, heartbeats: self.heartbeats });
        let (answer, subject, watch) = match ask {
            Ask::Get { path, watch } => (Answer::GetOk { node: self.tree.stat(&path) }, path, watch),
            Ask::Children { path, watch } => {
                (Answer::ChildrenOk { children: self.tree.children(&path) }, list_of(&path), watch)
            }
            other => unreachable!("{other:?} needs the leader"),
        };
        self.reply(&[ticket], id, session, answer, cx);
        if watch && let Some(connection) = session.and_then(|id| self.connections.get_mut(&id)) {
            connection.watches.insert(subject);
        }
    }

    /// Remembers the client until the leader has decided.
    pub(super) fn wait(&mut self, ticket: Ticket, id: RequestId, session: Option<SessionId>, ask: Ask) {
        self.waiting.entry(id).or_insert(Waiting { tickets: Vec::new(), session, ask }).tickets.push(ticket);
    }

    /// Applies a committed transaction. Notifies the clients that watch what it changes, and answers the one
    /// that asked for it.
    pub(super) fn apply(&mut self, transaction: &Transaction, cx: &mut Cx<'_>) {
        let mut changed = self.tree.apply(transaction);
        if let Change::CloseSession(ended) | Change::OpenSession(Some(ended)) = &transaction.change {
            self.connections.remove(ended);
            if cx.has(EXPIRY_SKIPS_PARENT) {
                changed.retain(|path| !is_list(path));
            }
        }
        for path in changed {
            for connection in self.connections.values_mut() {
                if connection.watches.remove(&path) {
                    connection.events.push(path.clone());
                }
            }
        }
        let Some((id, Waiting { tickets, mut session, ask })) =
            transaction.origin.and_then(|id| Some((id, self.waiting.remove(&id)?)))
        else {
            return;
        };
        let answer = match (ask, &transaction.change) {
            (_, Change::Refuse(refusal)) => return refuse(&tickets, &(*refusal).into(), cx),
            (Ask::Read { key }, _) => Answer::ReadOk { value: self.tree.value(&key) },
            (Ask::Write { .. }, _) => Answer::WriteOk,
            (Ask::Cas { .. }, _) => Answer::CasOk,
            (Ask::Connect { .. }, _) => {
                let new = SessionId(transaction.zxid.into());
                let connection = Connection { sequence: id.sequence, ..Connection::default() };
                self.connections.insert(new, connection);
                session = Some(new);
                Answer::ConnectOk { id: new }
            }
            (Ask::Create { .. }, Change::Put(path, _)) => Answer::CreateOk { path: path.clone() },
            (Ask::Set { .. }, Change::Put(_, node)) => Answer::SetOk { version: node.version },
            (Ask::Delete { .. }, _) => Answer::DeleteOk,
            (ask, change) => unreachable!("the leader made {change:?} of {ask:?}"),
        };
        self.reply(&tickets, id, session, answer, cx);
    }

    /// Answers a client that waits until the server has caught up.
    pub(super) fn synced(&mut self, id: RequestId, cx: &mut Cx<'_>) {
        if let Some(Waiting { tickets, session, .. }) = self.waiting.remove(&id) {
            // Its watches have ended with its session.
            if self.has_expired(session) {
                return refuse(&tickets, &Refusal::SessionExpired.into(), cx);
            }
            cx.probe(Probe::Synced { id, zxid: self.tree.zxid });
            self.reply(&tickets, id, session, Answer::SyncOk, cx);
        }
    }

    /// Answers a client, with what has changed. A client that has sent another request since no longer waits
    /// for this answer, so the events stay for the next one.
    fn reply(
        &mut self,
        tickets: &[Ticket],
        id: RequestId,
        session: Option<SessionId>,
        answer: Answer,
        cx: &mut Cx<'_>,
    ) {
        let mut view = View { zxid: self.tree.zxid, connection: 0, events: Vec::new() };
        let connection = session.and_then(|session| self.connections.get_mut(&session));
        if let Some(connection) = connection.filter(|connection| connection.sequence == id.sequence) {
            connection.number = cx.rng().random::<u32>().into();
            view.connection = connection.number;
            view.events = std::mem::take(&mut connection.events);
        }
        let is_register = matches!(answer, Answer::ReadOk { .. } | Answer::WriteOk | Answer::CasOk);
        let reply = Reply { answer, view: (!is_register).then_some(view) };
        for ticket in tickets {
            cx.reply(*ticket, reply.clone());
        }
    }

    /// Disconnects all clients, since the server has no leader.
    pub(super) fn disconnect(&mut self, cx: &mut Cx<'_>) {
        self.connections.clear();
        for Waiting { tickets, ask, .. } in std::mem::take(&mut self.waiting).into_values() {
            let error = match ask {
                Ask::Read { .. } | Ask::Sync => RpcError::unavailable("the server has lost its leader", None),
                _ => RpcError::new(
                    ErrorCode::Crash,
                    "the server has lost its leader, which may yet commit this",
                ),
            };
            refuse(&tickets, &error, cx);
        }
    }

    /// How many requests wait for the leader.
    pub(super) fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// The last transaction that clients can see.
    pub(super) fn zxid(&self) -> Zxid {
        self.tree.zxid
    }

    /// The paths that the latest sessions watch at this server.
    pub(super) fn describe_watches(&self) -> Value {
        let watching = self.connections.iter().rev().filter(|(_, connection)| !connection.watches.is_empty());
        few_entries(watching.map(|(session, connection)| (session, few(&connection.watches))))
    }
}

fn refuse(tickets: &[Ticket], error: &RpcError, cx: &mut Cx<'_>) {
    for ticket in tickets {
        cx.refuse(*ticket, error.clone());
    }
}

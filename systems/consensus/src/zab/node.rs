//! A server: what it has on disk, and its role.

use rashomon_core::rpc::{RequestId, RpcError};
use rashomon_core::{Node, NodeId, Ticket};
use rashomon_kit::few;
use serde_json::{Value, json};
use tracing::{info, warn};

use super::bugs::UNCOMMITTED_AFTER_RESTART;
use super::clients::Clients;
use super::election::Election;
use super::follower::Following;
use super::leader::Leadership;
use super::log::Log;
use super::protocol::{
    Ask, Epoch, Message, Packet, Probe, Record, Request, SessionId, Stored, Timer, Transaction, Vote,
    ZabProtocol, Zxid,
};
use super::snapshot::Snapshot;
use super::system::{Config, Cx};

/// The role of a server.
#[derive(Debug)]
pub(super) enum Role {
    /// The server takes part in an election.
    Looking,
    /// The server follows a leader, or tries to.
    Following(Following),
    /// The server leads, or tries to.
    Leading(Leadership),
}

/// A server.
#[derive(Debug)]
pub(super) struct Server {
    pub(super) config: Config,
    /// The latest accepted epoch (`f.p` in the paper). The server follows no leader of an earlier epoch.
    pub(super) accepted: Epoch,
    /// The current epoch (`f.a` in the paper). The server has the history with which this epoch began.
    pub(super) current: Epoch,
    /// The server's history (`h_f` in the paper).
    pub(super) log: Log,
    pub(super) clients: Clients,
    pub(super) election: Election,
    pub(super) role: Role,
}

impl Server {
    /// Rebuilds a server from its records.
    pub(super) fn boot(config: Config, records: Vec<Record>) -> Server {
        let mut disk = Snapshot::default();
        for record in records {
            match record {
                Record::Accepted(epoch) => disk.accepted = epoch,
                Record::Current(epoch) => disk.current = epoch,
                Record::Append(transactions) => disk.log.append(transactions),
                Record::Truncate(to) => disk.log.truncate(to),
                Record::Snapshot(snapshot) => disk = *snapshot,
            }
        }
        let Snapshot { accepted, current, log, tree } = disk;
        let vote = Vote { epoch: current, last: log.last(), candidate: config.me };
        let election = Election::new(vote);
        Server { config, accepted, current, log, clients: Clients::new(tree), election, role: Role::Looking }
    }

    /// What the server has persisted.
    pub(super) fn stored(&self) -> Stored {
        Stored { accepted: self.accepted, current: self.current, last: self.log.last() }
    }

    /// Delivers the transactions up to this one, which are committed.
    pub(super) fn deliver(&mut self, to: Zxid, cx: &mut Cx<'_>) {
        let from = self.clients.zxid();
        let transactions = self.log.range(from, to);
        for (transaction, place) in transactions.iter().zip(self.log.place(from) + 1..) {
            let Transaction { zxid, origin, change } = transaction.clone();
            cx.probe(Probe::Deliver { place: place as u64, zxid, origin, change });
            self.clients.apply(transaction, cx);
        }
        self.compact(transactions.len(), cx);
    }

    fn is_serving(&self) -> bool {
        match &self.role {
            Role::Looking => false,
            Role::Following(following) => following.is_synchronised,
            Role::Leading(leadership) => leadership.is_active(),
        }
    }

    /// Passes a request to the leader, which may be this server.
    fn forward(&mut self, id: RequestId, session: Option<SessionId>, ask: Ask, cx: &mut Cx<'_>) {
        if let Role::Leading(_) = self.role {
            self.on_forwarded(self.config.me, id, session, ask, cx);
        } else {
            self.send_to_leader(Packet::Request { id, session, ask }, cx);
        }
    }
}

impl Node<ZabProtocol> for Server {
    fn on_start(&mut self, cx: &mut Cx<'_>) {
        if self.accepted > Epoch::default() {
            info!("recovers current epoch {} and a history that ends at {}", self.current, self.log.last());
        }
        cx.probe(Probe::Boot { stored: self.stored(), voters: self.config.voters.clone() });
        if cx.has(UNCOMMITTED_AFTER_RESTART) {
            self.deliver(self.log.last(), cx);
        }
        self.look(cx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, cx: &mut Cx<'_>) {
        match message {
            Message::Vote { round, vote, is_looking } => self.on_vote(from, round, vote, is_looking, cx),
            Message::Leading => {
                if matches!(self.role, Role::Looking) {
                    self.follow(from, cx);
                }
            }
            Message::Packet(frame) => match self.role {
                Role::Looking => {}
                Role::Following(_) => self.on_leader_frame(from, frame, cx),
                Role::Leading(_) => self.on_follower_frame(from, frame, cx),
            },
        }
    }

    fn on_timer(&mut self, timer: Timer, cx: &mut Cx<'_>) {
        match timer {
            Timer::Heartbeat => {
                self.clients.heartbeats += 1;
                match self.role {
                    Role::Looking => self.send_vote(cx),
                    Role::Following(_) => self.ping_leader(cx),
                    Role::Leading(_) => self.ping_followers(cx),
                }
                cx.set_timer(Timer::Heartbeat, self.config.timing.heartbeat);
            }
            Timer::Decide => self.decide(cx),
            Timer::Silence => {
                warn!("its leader has been silent for too long");
                self.look(cx);
            }
            Timer::Quorum => self.check_quorum(cx),
            Timer::Session(session) => self.expire(session, cx),
        }
    }

    fn status(&self) -> Option<Probe> {
        let (sessions, waiting) = (self.clients.tree.sessions().len(), self.clients.waiting());
        Some(Probe::Status { stored: self.stored(), delivered: self.clients.zxid(), sessions, waiting })
    }

    fn on_request(&mut self, ticket: Ticket, request: Request, cx: &mut Cx<'_>) {
        let Request { id, ask, client } = request;
        if !self.is_serving() {
            return cx.refuse(ticket, RpcError::unavailable("the server has no leader", None));
        }
        let session = client.as_ref().map(|client| client.id);
        if client.is_some_and(|client| !self.clients.connect(ticket, id, client, cx)) {
            return;
        }
        if let Ask::Get { .. } | Ask::Children { .. } = ask {
            return self.clients.read(ticket, id, session, ask, cx);
        }
        if ask == Ask::Sync {
            let timeout_ms = self.config.session_timeout.as_millis() as u64;
            cx.probe(Probe::Sync { id, heartbeats: self.clients.heartbeats, timeout_ms });
        }
        self.clients.wait(ticket, id, session, ask.clone());
        self.forward(id, session, ask, cx);
    }

    fn describe(&self) -> Option<Value> {
        let (role, phase, leader) = match &self.role {
            Role::Looking => ("looking", "election", None),
            Role::Following(Following { leader, is_synchronised, .. }) => {
                let role = if self.config.is_voter(self.config.me) { "follower" } else { "observer" };
                (role, if *is_synchronised { "broadcast" } else { "recovery" }, Some(*leader))
            }
            Role::Leading(leadership) => ("leader", leadership.phase(), Some(self.config.me)),
        };
        Some(json!({
            "role": role,
            "phase": phase,
            "leader": leader,
            "accepted epoch": self.accepted,
            "current epoch": self.current,
            "last zxid": self.log.last().to_string(),
            "delivered": self.clients.zxid().to_string(),
            "acknowledged": self.acknowledged(),
            "sessions": few(self.clients.tree.sessions().iter().rev()),
            "watches": self.clients.describe_watches(),
        }))
    }
}

//! A leader: it begins an epoch, gives its history to a quorum, and then broadcasts the changes that clients
//! ask for.

use std::collections::{BTreeSet, VecDeque};

use rand::RngExt;
use rashomon_core::rpc::RequestId;
use rashomon_core::{NodeId, SmallMap, SmallSet};
use rashomon_kit::{Channel, Frame, brief, few_entries};
use serde_json::Value;
use tracing::{info, warn};

use super::bugs::{ACTIVE_BEFORE_QUORUM, EPHEMERAL_OUTLIVES_SESSION, NO_TRUNCATION};
use super::node::{Role, Server};
use super::protocol::{
    Ask, Change, Epoch, Message, Packet, Probe, Record, Refusal, SessionId, Stored, Timer, Transaction, Zxid,
};
use super::snapshot::tree_packets;
use super::system::{Config, Cx};
use super::tree::Tree;

/// What a leader knows.
#[derive(Debug, Default)]
pub(super) struct Leadership {
    phase: Phase,
    followers: SmallMap<NodeId, Follower>,
    /// The followers that have accepted the epoch from this leader.
    accepted: SmallSet<NodeId>,
    /// The state after all that was proposed.
    ahead: Tree,
    /// The requests to sync that wait until a transaction is committed, with the server that asks.
    syncs: VecDeque<(Zxid, NodeId, RequestId)>,
}

/// The phases of the protocol (IV).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    /// The leader waits for a quorum of followers, to propose an epoch.
    #[default]
    Gathering,
    /// The leader waits until a quorum has accepted the epoch.
    Discovery,
    /// The leader waits until a quorum has its history.
    Synchronisation,
    /// The leader serves clients.
    Broadcast,
}

/// What a leader knows of a follower.
#[derive(Debug)]
struct Follower {
    channel: Channel<Packet>,
    /// The latest epoch that it had accepted, once it has said so.
    accepted: Option<Epoch>,
    /// The last transaction of each epoch in its history, once it has said so.
    ends: Option<Vec<Zxid>>,
    /// The end of the history that the leader sent to this follower. Once this is set, the follower gets
    /// every proposal.
    sent: Option<Zxid>,
    /// The last transaction that it has on disk, once it has the leader's history.
    acknowledged: Option<Zxid>,
    /// Whether it sent anything since the last check of the quorum.
    is_alive: bool,
}

impl Follower {
    fn new(channel: Channel<Packet>) -> Follower {
        Follower { channel, accepted: None, ends: None, sent: None, acknowledged: None, is_alive: true }
    }
}

impl Leadership {
    /// Whether it serves clients.
    pub(super) fn is_active(&self) -> bool {
        self.phase == Phase::Broadcast
    }

    /// The paper's name of the present phase.
    pub(super) fn phase(&self) -> &'static str {
        match self.phase {
            Phase::Gathering | Phase::Discovery => "discovery",
            Phase::Synchronisation => "synchronisation",
            Phase::Broadcast => "broadcast",
        }
    }

    /// Whether the leader and the followers that fulfil a condition are a quorum.
    fn has_quorum(&self, config: &Config, condition: impl Fn(&Follower) -> bool) -> bool {
        config.is_quorum(|node| self.followers.get(node).is_some_and(&condition))
    }

    fn send(&mut self, to: NodeId, packet: Packet, cx: &mut Cx<'_>) {
        if let Some(follower) = self.followers.get_mut(&to) {
            cx.send(to, Message::Packet(follower.channel.send(packet)));
        }
    }

    /// Sends a packet to all followers that fulfil a condition.
    fn send_if(&mut self, condition: impl Fn(&Follower) -> bool, packet: &Packet, cx: &mut Cx<'_>) {
        for (node, follower) in self.followers.iter_mut().filter(|(_, follower)| condition(follower)) {
            cx.send(*node, Message::Packet(follower.channel.send(packet.clone())));
        }
    }
}

impl Server {
    /// Becomes leader after winning the election. Discovery and synchronisation must follow before it serves
    /// clients.
    pub(super) fn lead(&mut self, cx: &mut Cx<'_>) {
        self.role = Role::Leading(Leadership::default());
        cx.set_timer(Timer::Quorum, self.config.timing.election_max);
        self.propose_epoch(cx);
    }

    pub(super) fn on_follower_frame(&mut self, from: NodeId, frame: Frame<Packet>, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        let known = leadership.followers.get(&from).map(|follower| follower.channel.id());
        if frame.number == 1 && known != Some(frame.channel) {
            let key = cx.rng().random_range(1..=u64::from(u32::MAX));
            leadership.followers.insert(from, Follower::new(Channel::accept(frame.channel, key)));
        }
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        if !follower.channel.admits(&frame) {
            return;
        }
        follower.is_alive = true;
        for packet in follower.channel.receive(frame) {
            self.on_follower_packet(from, packet, cx);
        }
    }

    fn on_follower_packet(&mut self, from: NodeId, packet: Packet, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        let Some(follower) = leadership.followers.get_mut(&from) else { return };
        match packet {
            Packet::CurrentEpoch(accepted) => {
                follower.accepted = Some(accepted);
                if leadership.phase == Phase::Gathering {
                    self.propose_epoch(cx);
                } else if accepted > self.accepted {
                    info!("steps down, because {from} has accepted epoch {accepted}");
                    // The follower has accepted a later epoch, and cannot follow this leader. Start a new
                    // election.
                    self.look(cx);
                } else {
                    leadership.send(from, Packet::NewEpoch(self.accepted), cx);
                }
            }
            Packet::AckEpoch { counts, current, ends } => {
                let last = ends.last().copied().unwrap_or_default();
                follower.ends = Some(ends);
                let is_later = (current, last) > (self.current, self.log.last());
                if leadership.phase == Phase::Discovery && is_later && self.config.is_voter(from) {
                    info!("steps down, because {from} has a later history");
                    // The leader must have the latest history of a quorum. What only an observer has is not
                    // committed.
                    return self.look(cx);
                }
                if counts {
                    leadership.accepted.insert(from);
                }
                self.synchronise(cx);
            }
            Packet::AckLeader => {
                follower.acknowledged = follower.sent;
                if leadership.is_active() {
                    leadership.send(from, Packet::CommitLeader(self.clients.zxid()), cx);
                    self.commit(cx);
                } else {
                    self.begin_broadcast(cx);
                }
            }
            Packet::Ack(zxid) => {
                follower.acknowledged = Some(zxid);
                self.commit(cx);
            }
            Packet::Request { id, session, ask } => self.on_forwarded(from, id, session, ask, cx),
            Packet::Ping(sessions) => self.touch(&sessions, cx),
            // A follower sends no other packets.
            _ => {}
        }
    }

    /// Discovery: proposes an epoch that is later than all that a quorum has accepted.
    fn propose_epoch(&mut self, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        let accepted = leadership.followers.values().filter_map(|follower| follower.accepted);
        let latest = accepted.fold(self.accepted, Epoch::max);
        if leadership.has_quorum(&self.config, |follower| follower.accepted.is_some()) {
            self.accepted = Epoch(latest.0 + 1);
            info!("is elected, and proposes epoch {}", self.accepted);
            cx.persist(Record::Accepted(self.accepted));
            leadership.phase = Phase::Discovery;
            leadership.send_if(|follower| follower.accepted.is_some(), &Packet::NewEpoch(self.accepted), cx);
            cx.probe(Probe::Epoch { stored: self.stored() });
            self.synchronise(cx);
        }
    }

    /// Synchronisation: once a quorum has accepted the epoch, gives the leader's history to every follower
    /// whose own one is known.
    fn synchronise(&mut self, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        if leadership.phase == Phase::Discovery {
            if !self.config.is_quorum(|node| leadership.accepted.contains(node)) {
                return;
            }
            leadership.phase = Phase::Synchronisation;
            let stored = Stored { accepted: self.accepted, ..Stored::default() };
            cx.probe(Probe::Quorum { stored, followers: leadership.accepted.clone() });
            self.current = self.accepted;
            cx.persist(Record::Current(self.current));
            let stored = Stored { current: self.current, last: self.log.last(), ..stored };
            cx.probe(Probe::Epoch { stored });
        }
        for (node, follower) in &mut leadership.followers {
            let Some(ends) = follower.ends.take() else { continue };
            let mut packets = Vec::new();
            let mut common = self.log.common(&ends);
            let end = ends.last().copied().unwrap_or_default();
            info!("synchronises {node}, whose history ends at {end} and agrees up to {common}");
            if !self.log.continues(common) {
                packets = tree_packets(&self.clients.tree, &self.log);
                common = self.clients.zxid();
            } else if end > common && !cx.has(NO_TRUNCATION) {
                packets.push(Packet::Truncate(common));
            }
            packets.extend(self.log.batches(common).into_iter().map(Packet::History));
            packets.push(Packet::NewLeader(self.current));
            for packet in packets {
                cx.send(*node, Message::Packet(follower.channel.send(packet)));
            }
            follower.sent = Some(self.log.last());
        }
        self.begin_broadcast(cx);
    }

    /// Broadcast: once a quorum has the leader's history, all of that is committed, and clients can be
    /// served.
    fn begin_broadcast(&mut self, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        let is_quorum = leadership.has_quorum(&self.config, |follower| follower.acknowledged.is_some())
            || cx.has(ACTIVE_BEFORE_QUORUM);
        if leadership.phase != Phase::Synchronisation || !is_quorum {
            return;
        }
        leadership.phase = Phase::Broadcast;
        let last = self.log.last();
        let followers = leadership.followers.iter().filter(|(_, follower)| follower.acknowledged.is_some());
        let followers: SmallSet<NodeId> = followers.map(|(node, _)| *node).collect();
        info!("leads epoch {} after {last}; followers with its history: {followers:?}", self.current);
        cx.probe(Probe::Quorum { stored: Stored { current: self.accepted, ..self.stored() }, followers });
        cx.probe(Probe::Leader { epoch: self.current, last });
        self.deliver(last, cx);
        let Role::Leading(leadership) = &mut self.role else { return };
        leadership.ahead = self.clients.tree.clone();
        leadership.send_if(|follower| follower.acknowledged.is_some(), &Packet::CommitLeader(last), cx);
        // Restart all session timeouts, so that clients have time to reconnect.
        let sessions = leadership.ahead.sessions().clone();
        self.touch(&sessions, cx);
    }

    /// Handles what a client of a server asks for.
    pub(super) fn on_forwarded(
        &mut self,
        server: NodeId,
        id: RequestId,
        session: Option<SessionId>,
        ask: Ask,
        cx: &mut Cx<'_>,
    ) {
        let Role::Leading(leadership) = &mut self.role else { return };
        if ask == Ask::Sync {
            // All that was committed before is on its way to the server, on the same channel. No quorum is
            // asked whether this server still leads (ZOOKEEPER-1675).
            leadership.syncs.push_back((self.log.last(), server, id));
            return self.answer_syncs(cx);
        }
        let is_open = session.is_none_or(|session| leadership.ahead.sessions().contains(&session));
        if is_open || cx.has(EPHEMERAL_OUTLIVES_SESSION) {
            self.propose(Some(id), |zxid, ahead| ahead.prepare(zxid, session, ask), cx);
        } else {
            self.propose(Some(id), |_, _| Change::Refuse(Refusal::SessionExpired), cx);
        }
    }

    /// Proposes the next transaction.
    fn propose(
        &mut self,
        origin: Option<RequestId>,
        change: impl FnOnce(Zxid, &Tree) -> Change,
        cx: &mut Cx<'_>,
    ) {
        let Role::Leading(leadership) = &mut self.role else { return };
        let last = self.log.last();
        let counter = if last.epoch == self.current { last.counter + 1 } else { 1 };
        let zxid = Zxid { epoch: self.current, counter };
        let transaction = Transaction { zxid, origin, change: change(zxid, &leadership.ahead) };
        leadership.ahead.apply(&transaction);
        if let Change::OpenSession(_) = transaction.change {
            cx.set_timer(Timer::Session(SessionId(zxid.into())), self.config.session_timeout);
        }
        self.append(vec![transaction.clone()], cx);
        if let Role::Leading(leadership) = &mut self.role {
            leadership.send_if(|follower| follower.sent.is_some(), &Packet::Propose(transaction), cx);
        }
        self.commit(cx);
    }

    /// Commits what a quorum has on disk. The leader counts itself: its messages and replies are held back
    /// until its own record is durable.
    fn commit(&mut self, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        let followers = leadership.followers.iter().filter(|(node, _)| self.config.is_voter(**node));
        let mut copies: Vec<(Zxid, NodeId)> =
            followers.filter_map(|(node, follower)| Some((follower.acknowledged?, *node))).collect();
        copies.push((self.log.last(), self.config.me));
        copies.sort_unstable_by(|one, two| two.cmp(one));
        let Some((zxid, _)) = copies.get(self.config.voters.len() / 2).copied() else { return };
        if !leadership.is_active() || zxid <= self.clients.zxid() {
            return;
        }
        let copies = copies.iter().filter(|(last, _)| *last >= zxid).map(|(_, node)| *node).collect();
        cx.probe(Probe::Commit { zxid, copies });
        leadership.send_if(|follower| follower.acknowledged.is_some(), &Packet::Commit(zxid), cx);
        self.deliver(zxid, cx);
        self.answer_syncs(cx);
    }

    /// Answers the requests to sync for which everything is committed.
    fn answer_syncs(&mut self, cx: &mut Cx<'_>) {
        while let Role::Leading(leadership) = &mut self.role
            && let Some((_, server, id)) =
                leadership.syncs.pop_front_if(|(zxid, ..)| *zxid <= self.clients.zxid())
        {
            if server == self.config.me {
                self.clients.synced(id, cx);
            } else {
                leadership.send(server, Packet::Synced(id), cx);
            }
        }
    }

    /// Restarts the timeouts of these sessions, whose clients have shown that they are alive.
    fn touch(&mut self, sessions: &BTreeSet<SessionId>, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        for session in sessions.intersection(leadership.ahead.sessions()) {
            cx.set_timer(Timer::Session(*session), self.config.session_timeout);
        }
    }

    /// Ends a session whose client was silent for too long.
    pub(super) fn expire(&mut self, session: SessionId, cx: &mut Cx<'_>) {
        if let Role::Leading(leadership) = &self.role
            && leadership.ahead.sessions().contains(&session)
        {
            info!("session {session} has expired");
            self.propose(None, |_, _| Change::CloseSession(session), cx);
        }
    }

    /// Shows the followers that the leader is alive.
    pub(super) fn ping_followers(&mut self, cx: &mut Cx<'_>) {
        let touched = std::mem::take(&mut self.clients.touched);
        self.touch(&touched, cx);
        let Role::Leading(leadership) = &mut self.role else { return };
        leadership.send_if(|_| true, &Packet::Ping(BTreeSet::new()), cx);
        for (node, follower) in &mut leadership.followers {
            for frame in follower.channel.repeat() {
                cx.send(*node, Message::Packet(frame));
            }
        }
    }

    /// Stops leading if no quorum follows any longer, or if none has accepted the epoch. Perhaps some servers
    /// had accepted it from another leader.
    pub(super) fn check_quorum(&mut self, cx: &mut Cx<'_>) {
        let Role::Leading(leadership) = &mut self.role else { return };
        leadership.followers.retain(|_, follower| std::mem::take(&mut follower.is_alive));
        let is_accepted = leadership.phase >= Phase::Synchronisation;
        if is_accepted && leadership.has_quorum(&self.config, |_| true) {
            cx.set_timer(Timer::Quorum, self.config.timing.election_max);
        } else {
            warn!("steps down, because no quorum follows");
            self.look(cx);
        }
    }

    /// The last transaction that each follower has acknowledged, if this server leads.
    pub(super) fn acknowledged(&self) -> Option<Value> {
        let Role::Leading(Leadership { followers, .. }) = &self.role else { return None };
        Some(few_entries(followers.iter().map(|(node, follower)| (node, follower.acknowledged.map(brief)))))
    }
}

//! A follower: it takes over the history of its leader, and then stores what the leader proposes.
//!
//! An observer does the same. The leader does not count its answers.

use rand::RngExt;
use rashomon_core::NodeId;
use rashomon_kit::{Channel, Frame};
use tracing::{info, warn};

use super::bugs::{ACK_BEFORE_SYNC, EPOCH_BEFORE_HISTORY};
use super::node::{Role, Server};
use super::protocol::{Message, Packet, Probe, Record, Timer, Transaction, Zxid};
use super::system::Cx;

/// What a follower knows of its leader.
#[derive(Debug)]
pub(super) struct Following {
    pub(super) leader: NodeId,
    pub(super) channel: Channel<Packet>,
    /// Whether the leader has finished the synchronisation. Only then does the follower serve clients.
    pub(super) is_synchronised: bool,
    /// The parts of the leader's tree that have arrived.
    tree_text: String,
}

impl Server {
    /// Connects to a leader.
    pub(super) fn follow(&mut self, leader: NodeId, cx: &mut Cx<'_>) {
        let channel = Channel::open(cx.rng().random::<u32>().into());
        let following = Following { leader, channel, is_synchronised: false, tree_text: String::new() };
        self.role = Role::Following(following);
        info!("follows {leader}");
        cx.probe(Probe::Follower { leader });
        self.expect_leader(cx);
        self.send_to_leader(Packet::CurrentEpoch(self.accepted), cx);
    }

    fn expect_leader(&self, cx: &mut Cx<'_>) {
        let timeout = self.config.timing.election_timeout(1, cx.rng());
        cx.set_timer(Timer::Silence, timeout);
    }

    pub(super) fn send_to_leader(&mut self, packet: Packet, cx: &mut Cx<'_>) {
        if let Role::Following(following) = &mut self.role {
            cx.send(following.leader, Message::Packet(following.channel.send(packet)));
        }
    }

    /// Shows the leader that it is alive, and which clients are.
    pub(super) fn ping_leader(&mut self, cx: &mut Cx<'_>) {
        let touched = std::mem::take(&mut self.clients.touched);
        self.send_to_leader(Packet::Ping(touched), cx);
        if let Role::Following(Following { leader, channel, .. }) = &mut self.role {
            for frame in channel.repeat() {
                cx.send(*leader, Message::Packet(frame));
            }
        }
    }

    pub(super) fn on_leader_frame(&mut self, from: NodeId, frame: Frame<Packet>, cx: &mut Cx<'_>) {
        let Role::Following(following) = &mut self.role else { return };
        if from != following.leader || !following.channel.admits(&frame) {
            return;
        }
        let packets = following.channel.receive(frame);
        self.expect_leader(cx);
        for packet in packets {
            self.on_leader_packet(packet, cx);
        }
    }

    fn on_leader_packet(&mut self, packet: Packet, cx: &mut Cx<'_>) {
        match packet {
            // The follower has accepted another leader since, so this one must begin a later epoch.
            Packet::NewEpoch(epoch) if epoch < self.accepted => self.look(cx),
            Packet::NewEpoch(epoch) => {
                let counts = epoch > self.accepted;
                if counts {
                    info!("accepts epoch {epoch}");
                    self.accepted = epoch;
                    cx.persist(Record::Accepted(epoch));
                    cx.probe(Probe::Epoch { stored: self.stored() });
                }
                let ends = self.log.ends();
                self.send_to_leader(Packet::AckEpoch { counts, current: self.current, ends }, cx);
                if cx.has(EPOCH_BEFORE_HISTORY) {
                    self.current = epoch;
                    cx.persist(Record::Current(epoch));
                }
            }
            Packet::Truncate(to) => self.truncate(to, cx),
            Packet::TreePart(part) => {
                if let Role::Following(following) = &mut self.role {
                    following.tree_text.push_str(&part.0);
                }
            }
            Packet::TreeEnd { transactions } => {
                if let Role::Following(following) = &mut self.role {
                    let text = std::mem::take(&mut following.tree_text);
                    self.install(&text, transactions, cx);
                }
            }
            Packet::History(transactions) => self.append(transactions, cx),
            Packet::NewLeader(epoch) => {
                info!("has synchronised with the leader of epoch {epoch}, up to {}", self.log.last());
                self.current = epoch;
                cx.persist(Record::Current(epoch));
                cx.probe(Probe::Epoch { stored: self.stored() });
                self.send_to_leader(Packet::AckLeader, cx);
            }
            Packet::CommitLeader(zxid) => {
                if let Role::Following(following) = &mut self.role {
                    following.is_synchronised = true;
                }
                self.deliver(zxid, cx);
            }
            Packet::Propose(transaction) => {
                let zxid = transaction.zxid;
                if cx.has(ACK_BEFORE_SYNC) {
                    self.send_to_leader(Packet::Ack(zxid), cx);
                    return self.append(vec![transaction], cx);
                }
                self.append(vec![transaction], cx);
                self.send_to_leader(Packet::Ack(zxid), cx);
            }
            Packet::Commit(zxid) => self.deliver(zxid, cx),
            Packet::Synced(id) => self.clients.synced(id, cx),
            // A leader sends no other packets.
            _ => {}
        }
    }

    pub(super) fn append(&mut self, transactions: Vec<Transaction>, cx: &mut Cx<'_>) {
        cx.persist(Record::Append(transactions.clone()));
        self.log.append(transactions);
    }

    fn truncate(&mut self, to: Zxid, cx: &mut Cx<'_>) {
        warn!("truncates its history from {} back to {to}", self.log.last());
        self.log.truncate(to);
        cx.persist(Record::Truncate(to));
        cx.probe(Probe::Truncate { to, committed: self.clients.zxid() });
    }
}

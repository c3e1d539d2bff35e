//! The members of the ring: who may change them, and how nodes learn of a change.
//!
//! An administrator adds or removes a node (Dynamo, 4.8.1). The first node is the *seed*: it numbers the
//! rings, one change after the other. All others learn of a ring by gossip, and each contact with a node in
//! another ring brings one of the two up to date. A node that is not in the ring replicates no key, but it
//! serves clients.

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{MembershipChange, NodeId, SmallSet, Ticket};
use rashomon_kit::names;
use tracing::info;

use super::config::Cx;
use super::node::RingNode;
use super::protocol::{Message, Probe, Record, Reply, Timer};
use super::ring::{Epoch, Placement, Ring};

/// What the seed knows of the present change.
#[derive(Debug)]
pub(super) struct Seed {
    /// The nodes that have their keys of the present ring.
    ready: SmallSet<NodeId>,
    /// The requests to change the ring, which are answered when all members are ready.
    waiting: Vec<Ticket>,
}

impl Seed {
    /// The seed's state at its start. In the first ring, no node has keys to take over.
    pub(super) fn new(ring: &Ring) -> Seed {
        let ready = if ring.epoch == Epoch(1) { ring.members.clone() } else { SmallSet::new() };
        Seed { ready, waiting: Vec::new() }
    }
}

impl RingNode {
    /// The seed changes the ring. The next change must wait until all members have their keys: they are the
    /// source for the nodes that take over keys then.
    pub(super) fn change_membership(&mut self, ticket: Ticket, change: MembershipChange, cx: &mut Cx<'_>) {
        let node = change.node();
        let adds = matches!(change, MembershipChange::Add(_));
        if self.config.me != self.config.seed() {
            let error = RpcError::unavailable("another node changes the ring", Some(self.config.seed()));
            return cx.refuse(ticket, error);
        }
        let mut members = self.ring.members.clone();
        let changes = if adds { members.insert(node) } else { members.remove(&node) };
        if !self.config.nodes.contains(&node) || members.is_empty() {
            let error = RpcError::new(ErrorCode::PreconditionFailed, "there is no such ring");
            return cx.refuse(ticket, error);
        }
        if changes && !self.ring.members.is_subset(&self.seed.ready) {
            return cx.refuse(ticket, RpcError::unavailable("another change is in progress", None));
        }
        self.seed.waiting.push(ticket);
        if changes {
            let epoch = Epoch(self.ring.epoch.0 + 1);
            let (from, before) = (self.now.clone(), self.ring.members.clone());
            self.enter(Ring { epoch, members, before }, cx);
            let moved = self.now.moved(&from);
            info!("in ring {epoch}, {moved} of 1000 sample keys have another first replica");
            cx.probe(Probe::Change {
                epoch,
                members: self.ring.members.len(),
                before: self.ring.before.len(),
                moved,
                most: self.now.most(),
                virtual_nodes: self.config.virtual_nodes,
            });
        }
        self.answer_if_all_ready(cx);
    }

    fn answer_if_all_ready(&mut self, cx: &mut Cx<'_>) {
        if self.ring.members.is_subset(&self.seed.ready) {
            for ticket in self.seed.waiting.drain(..) {
                cx.reply(ticket, Reply::MembershipOk);
            }
        }
    }

    /// Enters a later ring. From now on the node answers nothing in an earlier one.
    fn enter(&mut self, ring: Ring, cx: &mut Cx<'_>) {
        if self.ring.members.contains(&self.config.me) {
            cx.probe(Probe::Leave { epoch: self.ring.epoch, next: ring.epoch, ready: self.ready });
        }
        info!("entering ring {} of {}; before: {}", ring.epoch, names(&ring.members), names(&ring.before));
        let place = |members| Placement::new(members, self.config.virtual_nodes, self.config.modulo);
        (self.now, self.before) = (place(&ring.members), place(&ring.before));
        self.ranges.place(&self.now, self.config.replicas);
        (self.ring, self.ready) = (ring, false);
        self.seed.ready.clear();
        self.persist(Record::Ring(self.ring.clone()), cx);
        cx.probe(Probe::Enter { epoch: self.ring.epoch, members: self.ring.members.clone() });
        if self.config.me == self.config.seed() {
            cx.broadcast(&self.config.nodes, &self.my_ring());
        }
        self.start_transfer(cx);
        self.restart_phases(cx);
    }

    fn my_ring(&self) -> Message {
        Message::Ring { ring: self.ring.clone(), ready: self.ready }
    }

    /// Whether a message belongs to the node's ring. If not, the sender gets that ring, and returns its own
    /// if that is later.
    pub(super) fn is_same_ring(&self, from: NodeId, epoch: Epoch, cx: &mut Cx<'_>) -> bool {
        if epoch != self.ring.epoch {
            cx.send(from, self.my_ring());
        }
        epoch == self.ring.epoch
    }

    /// Handles another node's ring, and enters that ring if it is newer.
    pub(super) fn on_ring(&mut self, from: NodeId, ring: Ring, ready: bool, cx: &mut Cx<'_>) {
        if ring.epoch > self.ring.epoch {
            self.enter(ring, cx);
        } else if self.is_same_ring(from, ring.epoch, cx) && ready {
            self.seed.ready.insert(from);
            self.answer_if_all_ready(cx);
        }
    }

    /// The node has all its keys of this ring, and informs the seed.
    pub(super) fn inform_seed(&mut self, cx: &mut Cx<'_>) {
        if self.config.me == self.config.seed() {
            self.seed.ready.insert(self.config.me);
            self.answer_if_all_ready(cx);
        } else {
            cx.send(self.config.seed(), self.my_ring());
        }
    }

    /// Contacts the next node: sends it the ring, and in `dynamo` compares versions with it.
    pub(super) fn gossip(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Gossip, self.config.gossip);
        if self.ready {
            self.inform_seed(cx);
        }
        let peer = self.config.nodes[self.next_contact];
        self.next_contact = (self.next_contact + 1) % self.config.nodes.len();
        if peer != self.config.me {
            cx.send(peer, self.my_ring());
            self.compare(peer, cx);
        }
    }
}

//! How a node joins and leaves the ring while it runs.

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{MembershipChange, NodeId, Ticket};
use tracing::info;

use super::bugs::ORIGINAL_JOIN;
use super::node::{ChordNode, Cx};
use super::protocol::{Probe, Reply};
use super::ring::Pointers;

impl ChordNode {
    /// Handles a request to join or leave. Only the node that joins or leaves can handle it.
    pub(super) fn change_membership(&mut self, ticket: Ticket, change: MembershipChange, cx: &mut Cx<'_>) {
        let node = change.node();
        if node != self.config.me {
            return cx.refuse(ticket, RpcError::unavailable("a node joins and leaves by itself", Some(node)));
        }
        match change {
            MembershipChange::Add(_) if self.ring.is_some() => cx.reply(ticket, Reply::MembershipOk),
            MembershipChange::Add(_) => {
                self.begin_change(ticket, true, cx);
                self.look_up_myself(cx);
            }
            MembershipChange::Remove(_) => {
                if self.ring.as_ref().is_some_and(|ring| ring.successors.is_empty()) {
                    return cx.refuse(ticket, RpcError::unavailable("no other member is known", None));
                }
                info!("leaving the ring");
                self.begin_change(ticket, false, cx);
                (self.candidate, self.rival) = (None, None);
                self.fingers.clear();
                self.set_ring(None, cx);
                self.maintain_keys(cx);
            }
        }
    }

    /// Begins to join or to leave, instead of what an earlier request wanted.
    fn begin_change(&mut self, ticket: Ticket, is_joining: bool, cx: &mut Cx<'_>) {
        self.is_joining = is_joining;
        if let Some(earlier) = self.membership.replace(ticket) {
            cx.refuse(earlier, RpcError::new(ErrorCode::Timeout, "a later request has replaced this one"));
        }
    }

    /// Joins between `before` and the first of its successors. The new member has a complete list from the
    /// start: if its successor dies before the first `stabilize`, it knows the next one (Zave, `Join`).
    pub(super) fn join(&mut self, before: NodeId, successors: &[NodeId], cx: &mut Cx<'_>) {
        let me = self.config.me;
        // A node that left a moment ago may still be in the list. In a small ring, the predecessor `before`
        // is also the last successor.
        let mut others = successors.iter().copied().filter(|node| *node != me).chain([before]);
        let successor = others.next().unwrap_or(before);
        let mut ring = Pointers { predecessor: Some(before), successors: Vec::new() };
        ring.follow(me, successor, &others.collect::<Vec<_>>(), self.config.successors);
        if cx.has(ORIGINAL_JOIN) {
            ring = Pointers { predecessor: None, successors: vec![successor] };
        }
        (self.is_joining, self.silence) = (false, 0);
        info!("joining the ring between {before} and {successor}");
        self.set_ring(Some(ring), cx);
        if let Some(ticket) = self.membership.take() {
            cx.reply(ticket, Reply::MembershipOk);
        }
    }

    /// Answers the request to leave. Called when other nodes have taken over all of this node's keys.
    pub(super) fn finish_leaving(&mut self, cx: &mut Cx<'_>) {
        if self.ring.is_none()
            && !self.is_joining
            && let Some(ticket) = self.membership.take()
        {
            info!("left the ring");
            let versions = self.segments.iter().map(|(segment, copy)| (*segment, copy.version)).collect();
            cx.probe(Probe::Left { versions });
            cx.reply(ticket, Reply::MembershipOk);
        }
    }
}

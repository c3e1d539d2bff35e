//! The members of the cluster, and how they change while it serves (6; dissertation 4).
//!
//! A *configuration* is the set of servers that vote and whose copies count. It is an entry of the log, and a
//! server uses the latest one in its log, committed or not. One server at a time is added or removed. Then
//! any majority of the configuration before and any majority of the one after have a server in common, so
//! servers that use either cannot elect two leaders (4.1). Three rules keep this true:
//!
//! - A change starts only when the one before it is committed: two uncommitted ones may differ by two
//!   servers.
//! - A leader starts a change only when an entry of its own term is committed. The dissertation lacks this
//!   rule. Without it, an uncommitted configuration of an earlier leader may still be in a log that could win
//!   an election; with it, no majority would elect that log. (Ongaro, *bug in single-server membership
//!   changes*, to the list raft-dev, 10 July 2015.)
//! - A leader that removes itself continues until that is committed, and does not count itself meanwhile
//!   (4.2.2).
//!
//! A new server *catches up* before it is added, for otherwise the cluster could commit nothing until it has
//! (4.2.1). The leader sends it the log in rounds. A round ends when the server has what the log had when the
//! round began. After a round that took less than an election timeout, the server is added. After ten that
//! took longer, the change fails.
//!
//! A removed server gets no more heartbeats. If it does not know that it was removed, it asks for pre-votes
//! forever. Servers with an active leader refuse them, so it does no harm (4.2.3, 9.6). A server also answers
//! nodes outside its configuration, because its own configuration may be out of date (4.1).

use rashomon_core::rpc::{ErrorCode, RpcError};
use rashomon_core::{MembershipChange, NodeId, SmallSet, Ticket};
use rashomon_kit::names;
use tracing::{info, warn};

use super::bugs::MEMBERSHIP_BEFORE_COMMIT;
use super::node::{RaftNode, Role};
use super::protocol::{Index, Payload, Probe, Timer};
use super::replication::Progress;
use super::state::StateMachine;
use super::system::Cx;

/// The number of rounds that may take too long before the change fails.
const SLOW_ROUNDS: usize = 10;

/// A new server that receives the log and does not count yet.
#[derive(Debug)]
pub(super) struct CatchUp {
    node: NodeId,
    /// The client's request to add the server.
    pub(super) ticket: Ticket,
    /// The end of the log when the round began. The round ends when the server has it.
    goal: Index,
    /// Whether the round has taken an election timeout.
    slow: bool,
    /// The number of further rounds that may take too long.
    left: usize,
}

impl<M: StateMachine> RaftNode<M> {
    /// The number of servers that are a majority of the configuration.
    pub(super) fn quorum(&self) -> usize {
        self.log.members().len() / 2 + 1
    }

    /// Whether the node knows that it is removed. Until the configuration without it is committed, the
    /// cluster may still need it as a leader (dissertation 4.2.2).
    pub(super) fn is_removed(&self) -> bool {
        !self.log.members().contains(&self.config.me) && self.log.configured_at() <= self.commit
    }

    /// Starts a change of the membership. A change that must wait is refused without effect.
    pub(super) fn change_membership(&mut self, ticket: Ticket, change: MembershipChange, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &self.role else { return };
        let impossible = |reason| RpcError::new(ErrorCode::PreconditionFailed, reason);
        let node = change.node();
        if !self.config.nodes.contains(&node) {
            return cx.refuse(ticket, impossible(format!("there is no {node}")));
        }
        if self.commit < leadership.noop && !cx.has(MEMBERSHIP_BEFORE_COMMIT) {
            let error = RpcError::unavailable("no entry of this term is committed yet", None);
            return cx.refuse(ticket, error);
        }
        if leadership.catch_up.is_some() || self.log.configured_at() > self.commit {
            return cx.refuse(ticket, RpcError::unavailable("another change is in progress", None));
        }
        let mut members = self.log.members().clone();
        match change {
            MembershipChange::Add(_) if !members.contains(&node) => self.start_catch_up(node, ticket, cx),
            MembershipChange::Remove(_) if members.remove(&node) => {
                if members.is_empty() {
                    return cx.refuse(ticket, impossible("a cluster needs a server".to_owned()));
                }
                self.configure(members, ticket, cx);
            }
            // Nothing needs to change, unless this leader was replaced and its configuration is stale.
            // Committing a no-op proves that it still leads.
            MembershipChange::Add(_) | MembershipChange::Remove(_) => self.propose(ticket, Payload::Noop, cx),
        }
    }

    /// Appends a configuration, which is active from now on.
    fn configure(&mut self, members: SmallSet<NodeId>, ticket: Ticket, cx: &mut Cx<'_, M>) {
        info!("changes the members from {} to {}", names(self.log.members()), names(&members));
        let probe = Probe::Configuration {
            members: members.clone(),
            before: self.log.members().clone(),
            before_index: self.log.configured_at(),
            commit: self.commit,
        };
        if let Role::Leader(leadership) = &mut self.role {
            leadership.followers.retain(|follower, _| members.contains(follower));
            for progress in leadership.followers.values_mut() {
                progress.silent = 0;
            }
        }
        self.propose(ticket, Payload::Configuration(members), cx);
        cx.probe(probe);
    }

    /// Starts to send the log to a server that is to be added.
    fn start_catch_up(&mut self, node: NodeId, ticket: Ticket, cx: &mut Cx<'_, M>) {
        let goal = self.log.last().index;
        let Role::Leader(leadership) = &mut self.role else { return };
        info!("lets {node} catch up to entry {goal} before it becomes a member");
        leadership.followers.insert(node, Progress::new(goal));
        leadership.catch_up =
            Some(CatchUp { node, ticket, goal, slow: false, left: cx.limit(SLOW_ROUNDS, 1) });
        cx.set_timer(Timer::CatchUp, self.config.timing.election_min);
        self.send_append(node, cx);
    }

    /// Adds the new server if it has finished a round in time. After a slow round, the next one starts.
    pub(super) fn add_if_caught_up(&mut self, from: NodeId, matched: Index, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let finished = |catch_up: &mut CatchUp| catch_up.node == from && matched >= catch_up.goal;
        let Some(mut catch_up) = leadership.catch_up.take_if(finished) else { return };
        if catch_up.slow {
            (catch_up.slow, catch_up.goal) = (false, self.log.last().index);
            leadership.catch_up = Some(catch_up);
            return cx.set_timer(Timer::CatchUp, self.config.timing.election_min);
        }
        cx.cancel_timer(Timer::CatchUp);
        let mut members = self.log.members().clone();
        members.insert(from);
        self.configure(members, catch_up.ticket, cx);
    }

    /// Handles a round that has taken an election timeout.
    pub(super) fn on_slow_round(&mut self, cx: &mut Cx<'_, M>) {
        let Role::Leader(leadership) = &mut self.role else { return };
        let Some(mut catch_up) = leadership.catch_up.take() else { return };
        if catch_up.left == 0 {
            warn!("does not add {}, which has not caught up in time", catch_up.node);
            leadership.followers.remove(&catch_up.node);
            let error = RpcError::unavailable("the new server does not catch up", None);
            return cx.refuse(catch_up.ticket, error);
        }
        (catch_up.slow, catch_up.left) = (true, catch_up.left - 1);
        leadership.catch_up = Some(catch_up);
        cx.set_timer(Timer::CatchUp, self.config.timing.election_min);
    }

    /// Steps down when the configuration without this node is committed: the others do not need it any more.
    pub(super) fn step_down_if_removed(&mut self, cx: &mut Cx<'_, M>) {
        if matches!(self.role, Role::Leader(_)) && self.is_removed() {
            info!("is no longer a member");
            self.step_down(None, cx);
            cx.probe(Probe::Follower { term: self.term });
        }
    }
}

//! Membership faults: nodes leave the cluster and join it again.
//!
//! A membership change is a request to the system, repeated at one node after the other until the system
//! confirms it. So it also reaches nodes that wrongly believe that they lead. Changes of two nodes are
//! requested at the same time, as by two administrators: a system that can make only one at a time must
//! refuse the other. A change without an answer may still take effect after the next, and so may the late
//! copy of a request.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Call, FaultId, MembershipChange, NodeId, Outcome, SmallMap, SmallSet, Time, World};

/// The first process number for membership changes, far above those of clients.
const FIRST_PROCESS: u64 = 1 << 48;
/// The pause before a change is requested again.
const RETRY: Duration = Duration::from_millis(50);
/// Maximum number of concurrent change requests.
const AT_ONCE: usize = 2;

/// The wanted and the known members of the cluster.
#[derive(Debug)]
pub(crate) struct Membership {
    nodes: Vec<NodeId>,
    /// The steps of the active faults. The latest fault wins; without faults every node is a member.
    wanted: BTreeMap<FaultId, WantedSteps>,
    /// Whether each node is a member, by the system's last answer; `None` if the last request about it got no
    /// answer.
    known: SmallMap<NodeId, Option<bool>>,
    /// The nodes that were ever asked to leave.
    asked_to_leave: SmallSet<NodeId>,
    /// The next change to request.
    pending: Option<MembershipChange>,
    open: Vec<Open>,
    next_try: Time,
    calls: u64,
    confirmed: u64,
    /// The error of the last change, if its outcome is unknown.
    pub(crate) error: Option<String>,
}

/// The sequence of target memberships of one fault.
#[derive(Debug)]
struct WantedSteps {
    steps: Vec<SmallSet<NodeId>>,
    /// The index of the current step.
    at: usize,
    /// The number of changes that the system acknowledged for this fault.
    changes: u64,
}

#[derive(Debug)]
struct Open {
    process: u64,
    change: MembershipChange,
    asked_for: Option<FaultId>,
}

impl Membership {
    /// Every node is a member at the start of a run.
    pub(super) fn new(nodes: Vec<NodeId>) -> Membership {
        Membership {
            known: nodes.iter().map(|node| (*node, Some(true))).collect(),
            nodes,
            wanted: BTreeMap::new(),
            asked_to_leave: SmallSet::new(),
            pending: None,
            open: Vec::new(),
            next_try: Time::ZERO,
            calls: 0,
            confirmed: 0,
            error: None,
        }
    }

    /// Starts a fault with these memberships.
    pub(super) fn inject(&mut self, id: FaultId, steps: &[Vec<NodeId>]) {
        let steps = steps.iter().map(|step| step.iter().copied().collect()).collect();
        self.wanted.insert(id, WantedSteps { steps, at: 0, changes: 0 });
        self.advance();
    }

    /// Ends a fault. Returns the number of changes that the system acknowledged for it.
    pub(super) fn heal(&mut self, id: FaultId) -> u64 {
        let changes = self.wanted.remove(&id).map_or(0, |steps_wanted| steps_wanted.changes);
        self.advance();
        changes
    }

    /// Marks the membership of every node that was ever asked to leave as unknown, so that it is added again.
    /// A delayed request may still remove such a node. Returns whether there are any.
    pub(super) fn forget_answers(&mut self) -> bool {
        self.known.extend(self.asked_to_leave.iter().map(|node| (*node, None)));
        self.advance();
        !self.asked_to_leave.is_empty()
    }

    /// The next change towards the wanted membership that is not requested yet: nodes join before others
    /// leave.
    fn next_change(&self) -> Option<MembershipChange> {
        let wanted =
            self.wanted.values().last().and_then(|steps_wanted| steps_wanted.steps.get(steps_wanted.at));
        let belongs = |node: &NodeId| wanted.is_none_or(|wanted| wanted.contains(node));
        let is_open = |node: NodeId| self.open.iter().any(|open| open.change.node() == node);
        let differs = |joins: bool| {
            let mut nodes = self.nodes.iter().copied().filter(|node| !is_open(*node));
            nodes.find(|node| belongs(node) == joins && self.known[node] != Some(joins))
        };
        differs(true).map(MembershipChange::Add).or_else(|| differs(false).map(MembershipChange::Remove))
    }

    /// Determines the next change, after the wanted or the known members have changed. A fault that has
    /// reached a step continues with the next one.
    fn advance(&mut self) {
        self.pending = self.next_change();
        while self.is_settled()
            && let Some(mut steps_wanted) = self.wanted.last_entry()
            && steps_wanted.get().at + 1 < steps_wanted.get().steps.len()
        {
            steps_wanted.get_mut().at += 1;
            self.pending = self.next_change();
        }
    }

    /// Whether the membership is as wanted and no request is open.
    pub(crate) fn is_settled(&self) -> bool {
        self.open.is_empty() && self.pending.is_none()
    }

    /// How many changes the system has confirmed.
    pub(crate) fn confirmed(&self) -> u64 {
        self.confirmed
    }

    /// When the next request is due.
    pub(crate) fn next_due(&self) -> Option<Time> {
        (self.open.len() < AT_ONCE && self.pending.is_some()).then_some(self.next_try)
    }

    /// Sends a request that is due.
    pub(crate) fn act(&mut self, world: &mut dyn World) {
        if self.next_due().is_none_or(|due| due > world.now()) {
            return;
        }
        let change = self.pending.expect("a request is due only if a change is pending");
        assert!(
            self.open.iter().all(|open| open.change.node() != change.node()),
            "two changes of one node are requested at once"
        );
        let process = FIRST_PROCESS + self.calls;
        let first = self.nodes[(self.calls % self.nodes.len() as u64) as usize];
        let nodes = NodeId::starting_at(first, &self.nodes);
        self.calls += 1;
        if let MembershipChange::Remove(node) = change {
            self.asked_to_leave.insert(node);
        }
        let asked_for = self.wanted.keys().last().copied();
        self.open.push(Open { process, change, asked_for });
        self.pending = self.next_change();
        world.call(Call::new(process, nodes, change.body()));
    }

    /// Handles the end of a call. Returns false if the call was not a membership change.
    pub(super) fn completed(&mut self, now: Time, process: u64, outcome: &Outcome) -> bool {
        let Some(position) = self.open.iter().position(|open| open.process == process) else { return false };
        let open = self.open.remove(position);
        let node = open.change.node();
        self.next_try = now + RETRY;
        self.error = if let Outcome::Info(reason) = outcome { Some(reason.text.clone()) } else { None };
        match outcome {
            Outcome::Ok(..) => {
                self.known.insert(node, Some(matches!(open.change, MembershipChange::Add(_))));
                self.next_try = now;
                self.confirmed += 1;
                if let Some(steps_wanted) = open.asked_for.and_then(|id| self.wanted.get_mut(&id)) {
                    steps_wanted.changes += 1;
                }
            }
            Outcome::Fail(_) | Outcome::Mismatch(..) => {}
            Outcome::Info(_) | Outcome::Malformed(..) => {
                self.known.insert(node, None);
            }
        }
        self.advance();
        true
    }
}

#[cfg(test)]
mod tests;

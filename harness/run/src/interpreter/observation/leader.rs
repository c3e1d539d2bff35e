//! Infers the leader of a system that does not report one.
//!
//! If one node acknowledges all writes, whichever node clients ask first, that node is the leader. Otherwise
//! the leader is the centre of the traffic between nodes, if there clearly is one.
//!
//! With one of three nodes cut off, the other two have the same traffic. The leader is then the one that
//! keeps sending to the node that cannot answer.

use std::time::Duration;

use rashomon_core::{FaultId, Link, NodeId, SmallMap, SmallSet, Time};

/// Number of consecutive writes that a node must acknowledge to be considered the leader.
const STREAK: u32 = 5;
/// The interval between two samples of the traffic.
const INTERVAL: Duration = Duration::from_millis(250);
/// The minimum number of messages in a sample for a node to count as the centre of the traffic.
const MESSAGES: u64 = 20;
/// The minimum number of messages to unavailable nodes that show a leader.
const ATTEMPTS: u64 = 3;

/// How the leader was inferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Evidence {
    Writes,
    Traffic,
}

/// Consecutive writes that one node has acknowledged.
#[derive(Clone, Copy, Debug)]
struct Streak {
    node: NodeId,
    count: u32,
    /// Whether a client sent any of these writes to another node first.
    redirected: bool,
}

#[derive(Debug, Default)]
pub(super) struct Inference {
    pub(super) evidence: Option<Evidence>,
    /// Whether a single write counts as [`STREAK`] writes.
    pub(super) trusts_one_write: bool,
    leader: Option<NodeId>,
    /// The nodes that have acknowledged writes since a leader was last the only writer, or since the last
    /// fault.
    writers: SmallSet<NodeId>,
    next_fault: Option<FaultId>,
    streak: Option<Streak>,
    /// The message count of each node, and the traffic centre, at the last sample.
    messages: SmallMap<NodeId, u64>,
    centre: Option<NodeId>,
    next_look: Time,
    /// The unavailable nodes and the count of each link, when the attempts were last judged.
    attempts: (SmallSet<NodeId>, SmallMap<Link, u64>),
}

impl Inference {
    /// Forgets the earlier writers whenever the id of the `next` fault changes. After a fault, an earlier
    /// leader may be elected again, and must then count as new.
    pub(super) fn observe_faults(&mut self, next: FaultId) {
        if self.next_fault.replace(next) != Some(next) {
            self.writers = self.leader.into_iter().collect();
        }
    }

    /// Handles a write that was sent to `first` and acknowledged by `node`. Returns the leader if it changed.
    ///
    /// Only redirects before the first fault show that the system has a leader. Later, clients also move
    /// because nodes are down.
    pub(super) fn observe_write(
        &mut self,
        first: NodeId,
        node: NodeId,
        is_undisturbed: bool,
    ) -> Option<NodeId> {
        let Streak { count, redirected, .. } = match self.streak {
            Some(streak) if streak.node == node => streak,
            _ => Streak { node, count: 0, redirected: false },
        };
        let count = count.saturating_add(if self.trusts_one_write { STREAK } else { 1 });
        let redirected = redirected || first != node;
        self.streak = Some(Streak { node, count, redirected });
        let is_new = self.writers.insert(node);
        if is_undisturbed && self.writers.len() > 1 {
            self.evidence.take_if(|evidence| *evidence == Evidence::Writes);
        } else if is_undisturbed && count >= STREAK && redirected {
            self.evidence = Some(Evidence::Writes);
        }
        // While an old leader and its successor both acknowledge writes, the successor counts.
        let is_alone = count >= STREAK * 4 && redirected;
        if is_alone {
            self.writers = [node].into();
        }
        if self.evidence == Some(Evidence::Writes) && (is_new || self.writers.len() == 1) {
            self.elect(node)
        } else {
            None
        }
    }

    /// Samples the message counts of the links, if a sample is due. Returns the leader if it changed.
    pub(super) fn observe_traffic(
        &mut self,
        now: Time,
        delivered: impl FnOnce() -> Vec<(Link, u64)>,
    ) -> Option<NodeId> {
        if now < self.next_look || self.evidence == Some(Evidence::Writes) {
            return None;
        }
        self.next_look = now + INTERVAL;
        let mut messages = SmallMap::<NodeId, u64>::new();
        for (link, count) in delivered().into_iter().filter(|(link, _)| !link.is_of_clients()) {
            *messages.entry(link.from).or_default() += count;
            *messages.entry(link.to).or_default() += count;
        }
        let since = |(node, count): (&NodeId, &u64)| {
            (count.saturating_sub(self.messages.get(node).copied().unwrap_or(0)), *node)
        };
        let mut recent: Vec<(u64, NodeId)> = messages.iter().map(since).collect();
        recent.sort_unstable();
        let [.., (second, _), (most @ MESSAGES.., node)] = recent[..] else { return None };
        self.messages = messages;
        // The centre must have at least 1.5 times as many messages as any other node.
        let centre = (most * 2 >= second * 3).then_some(node);
        if std::mem::replace(&mut self.centre, centre) != Some(node) || centre.is_none() {
            return None;
        }
        self.evidence = Some(Evidence::Traffic);
        self.elect(node)
    }

    /// Looks at who sends to the `unavailable` nodes. `sent` includes the messages that were dropped. Returns
    /// the leader if it changed.
    pub(super) fn observe_attempts(
        &mut self,
        unavailable: &SmallSet<NodeId>,
        sent: impl FnOnce() -> Vec<(Link, u64)>,
    ) -> Option<NodeId> {
        if unavailable.is_empty() || self.evidence != Some(Evidence::Traffic) {
            self.attempts.0.clear();
            return None;
        }
        let sent: SmallMap<Link, u64> = sent().into_iter().collect();
        if self.attempts.0 != *unavailable {
            self.attempts = (unavailable.clone(), sent);
            return None;
        }
        // For each available node, its messages to the unavailable nodes and to the others.
        let mut recent = SmallMap::<NodeId, (u64, u64)>::new();
        for (link, count) in sent.iter().filter(|(link, _)| !unavailable.contains(&link.from)) {
            let count = count.saturating_sub(self.attempts.1.get(link).copied().unwrap_or(0));
            let (lost, other) = recent.entry(link.from).or_default();
            *if unavailable.contains(&link.to) { lost } else { other } += count;
        }
        let (node, (most, to_others)) = recent.iter().max_by_key(|(_, counts)| **counts)?;
        if *most < ATTEMPTS {
            return None;
        }
        self.attempts.1 = sent;
        // A follower also passes requests to the old leader, but it sends nothing to the other followers.
        let is_clear = recent.iter().all(|(other, (lost, _))| other == node || lost * ATTEMPTS <= *most);
        if !is_clear || *to_others < *most / 2 {
            return None;
        }
        self.centre = None;
        self.elect(*node)
    }

    /// The leader, as long as there is evidence for one.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.evidence.and(self.leader)
    }

    fn elect(&mut self, node: NodeId) -> Option<NodeId> {
        (self.leader.replace(node) != Some(node)).then_some(node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_successor_counts_while_two_nodes_acknowledge_writes() {
        let mut inference = Inference::default();
        let mut leaders = |node: fn(u16) -> u16, is_undisturbed| -> Vec<NodeId> {
            (0..60)
                .filter_map(|at| {
                    inference.observe_write(NodeId(at % 3 + 1), NodeId(node(at)), is_undisturbed)
                })
                .collect()
        };
        assert_eq!(leaders(|_| 2, true), [NodeId(2)]);
        assert_eq!(leaders(|at| 2 + at % 2, false), [NodeId(3)]);
        assert_eq!(leaders(|_| 2, false), [NodeId(2)]);
    }

    #[test]
    fn an_earlier_leader_takes_over_again_without_a_redirect() {
        let mut inference = Inference::default();
        for _ in 0..STREAK {
            inference.observe_write(NodeId(3), NodeId(1), true);
        }
        for (fault, node) in (1..).zip([2, 1, 2].map(NodeId)) {
            inference.observe_faults(FaultId(fault));
            assert_eq!(inference.observe_write(node, node, false), Some(node));
        }
    }

    #[test]
    fn the_last_node_of_a_system_without_a_leader_is_none() {
        let mut inference = Inference::default();
        for at in 0..100 {
            let first = NodeId(at % 3 + 1);
            assert_eq!(
                inference.observe_write(first, if at < 30 { first } else { NodeId(1) }, at < 30),
                None
            );
        }
    }

    #[test]
    fn with_one_of_three_nodes_cut_off_the_leader_is_the_node_that_keeps_sending_to_it() {
        let mut inference =
            Inference { evidence: Some(Evidence::Traffic), leader: Some(NodeId(1)), ..Inference::default() };
        let links =
            [(2, 1), (2, 3), (3, 1), (3, 2)].map(|(from, to)| Link { from: NodeId(from), to: NodeId(to) });
        let mut look = |counts: [u64; 4]| {
            inference.observe_attempts(&[NodeId(1)].into(), || links.into_iter().zip(counts).collect())
        };
        assert_eq!(look([100, 0, 100, 0]), None);
        assert_eq!(look([105, 0, 100, 0]), None, "n2 only passes requests on");
        assert_eq!(look([109, 4, 104, 4]), None, "both are candidates");
        assert_eq!(look([110, 9, 109, 9]), Some(NodeId(3)));
    }

    #[test]
    fn a_star_has_a_centre_and_a_mesh_has_none() {
        let leaders = |is_used: fn(&Link) -> bool| -> Vec<NodeId> {
            let mut inference = Inference::default();
            let links = |look| {
                Link::all(&NodeId::first(3))
                    .filter(is_used)
                    .map(|link| (link, u64::from(look) * 50))
                    .collect()
            };
            (1..9_u32)
                .filter_map(|look| inference.observe_traffic(Time::ZERO + INTERVAL * look, || links(look)))
                .collect()
        };
        assert_eq!(leaders(|link| [link.from, link.to].contains(&NodeId(2))), [NodeId(2)]);
        assert_eq!(leaders(|_| true), []);
    }
}

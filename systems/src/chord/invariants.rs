//! What must hold of the nodes, judged by their probes.
//!
//! While members come and go, or cannot reach each other, the ring may be in any disorder. Zave proves that it then becomes
//! *ideal*, and stays so. So most invariants are judged when the ring is *quiet*: since the last change of any pointer, each
//! member has looked itself up twice through every other node. Then each node has reached every other one, and has had
//! several opportunities to correct its pointers.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId};

use super::protocol::Probe;
use super::ring::{Pointers, is_between};

/// The shortest length of a complete successor list, whatever the options say.
const SUCCESSORS: usize = 2;

/// All invariants.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        ordered_lists(),
        one_ordered_ring(),
        no_appendage(),
        complete_lists(),
        base_of_principals(),
        complete_list_at_join(),
        becomes_ideal(),
    ]
}

/// The members of the ring with their successor lists, as they have reported them.
#[derive(Debug, Default)]
struct Ring {
    successors: BTreeMap<NodeId, Vec<NodeId>>,
    /// How often each member has looked itself up through all others since the last change.
    checks: BTreeMap<NodeId, u32>,
    /// Whether it is known to be quiet since the last change.
    is_judged: bool,
}

impl Ring {
    /// Adds a probe. Returns true if it is the first one to show that the ring is quiet since the last change.
    fn observe(&mut self, node: NodeId, probe: &Probe) -> bool {
        match probe {
            Probe::Pointers { successors, .. } => drop(self.successors.insert(node, successors.clone())),
            Probe::Outside => drop(self.successors.remove(&node)),
            Probe::Checked => {
                *self.checks.entry(node).or_default() += 1;
                let is_first = !self.is_judged && self.is_quiet();
                self.is_judged |= is_first;
                return is_first;
            }
            Probe::Lookup { .. } | Probe::Status { .. } => return false,
        }
        self.checks.clear();
        self.is_judged = false;
        false
    }

    fn is_quiet(&self) -> bool {
        self.successors.keys().all(|node| self.checks.get(node).is_some_and(|checks| *checks >= 2))
    }

    /// The members in the order of the circle, with those that follow each.
    fn ideal(&self) -> impl Iterator<Item = (NodeId, Vec<NodeId>)> {
        let members: Vec<NodeId> = self.successors.keys().copied().collect();
        members.clone().into_iter().map(move |node| {
            let Pointers { successors, .. } = Pointers::ideal(node, &members, members.len());
            (node, successors)
        })
    }

    /// The members that a member reaches from successor to successor.
    fn reached_from(&self, node: NodeId) -> BTreeSet<NodeId> {
        let mut reached = BTreeSet::new();
        let mut next = self.successors[&node].first();
        while let Some(node) = next
            && reached.insert(*node)
        {
            next = self.successors.get(node).and_then(|successors| successors.first());
        }
        reached
    }

    /// The members that reach themselves. All others are in appendages.
    fn on_rings(&self) -> BTreeSet<NodeId> {
        self.successors.keys().copied().filter(|node| self.reached_from(*node).contains(node)).collect()
    }
}

/// An invariant that holds whenever the ring is quiet.
fn when_quiet(
    name: &'static str,
    promise: &'static str,
    check: impl Fn(&Ring) -> Result<(), String> + Send + 'static,
) -> Invariant<Probe> {
    let mut ring = Ring::default();
    Invariant::new(name, promise, move |_, node, probe| {
        if ring.observe(node, probe) && ring.successors.len() > 1 { check(&ring) } else { Ok(()) }
    })
}

fn ordered_lists() -> Invariant<Probe> {
    Invariant::new(
        "ordered-lists",
        "a member and its successors are in the order of the circle, none of them twice (Zave, OrderedSuccessorLists and \
         NoDuplicates)",
        |_, node, probe| {
            let Probe::Pointers { successors, .. } = probe else { return Ok(()) };
            let is_ordered = successors.first() != Some(&node)
                && successors.windows(2).all(|pair| is_between(pair[0], pair[1], node));
            if is_ordered { Ok(()) } else { Err(format!("the successors of {node} are {successors:?}")) }
        },
    )
}

fn one_ordered_ring() -> Invariant<Probe> {
    when_quiet(
        "one-ordered-ring",
        "a quiet ring is one ring, and in the order of the circle (Zave, OneOrderedRing)",
        |ring| {
            let members = ring.on_rings();
            let Some(first) = members.first() else { return Err("no member reaches itself".to_owned()) };
            let reached = ring.reached_from(*first);
            if let Some(other) = members.iter().find(|member| !reached.contains(member)) {
                return Err(format!(
                    "{first} reaches itself and {other} does so too, but neither reaches the other"
                ));
            }
            for node in &members {
                let successor = ring.successors[node][0];
                if let Some(skipped) = members.iter().find(|other| is_between(*node, **other, successor)) {
                    return Err(format!(
                        "the successor of {node} is {successor}, but {skipped} is between them"
                    ));
                }
            }
            Ok(())
        },
    )
}

fn no_appendage() -> Invariant<Probe> {
    when_quiet(
        "no-appendage",
        "every member of a quiet ring is reached from its successor (Zave: appendages merge into the ring)",
        |ring| {
            let members = ring.on_rings();
            match ring.successors.iter().find(|(node, _)| !members.contains(node)) {
                None => Ok(()),
                Some((node, successors)) => {
                    Err(format!("{node} has the successors {successors:?}, and no member leads back to it"))
                }
            }
        },
    )
}

fn complete_lists() -> Invariant<Probe> {
    when_quiet(
        "complete-lists",
        "in a quiet ring, each successor list has the next r members (Zave, Ideal)",
        |ring| {
            for (node, following) in ring.ideal() {
                let list = &ring.successors[&node];
                if !following.starts_with(list) || list.len() < SUCCESSORS.min(following.len()) {
                    return Err(format!(
                        "the successors of {node} are {list:?}, and {following:?} follow it"
                    ));
                }
            }
            Ok(())
        },
    )
}

fn base_of_principals() -> Invariant<Probe> {
    when_quiet(
        "base-of-principals",
        "in a quiet ring, no successor list skips any of at least r + 1 members (Zave, the base of principals)",
        |ring| {
            let is_skipped = |member: &NodeId| {
                ring.successors.iter().any(|(node, successors)| {
                    let before = [node].into_iter().chain(successors);
                    before.zip(successors).any(|(one, next)| is_between(*one, *member, *next))
                })
            };
            let principals = ring.successors.keys().filter(|member| !is_skipped(member)).count();
            if principals >= ring.successors.len().min(SUCCESSORS + 1) {
                return Ok(());
            }
            Err(format!("successor lists skip all but {principals} of {} members", ring.successors.len()))
        },
    )
}

fn complete_list_at_join() -> Invariant<Probe> {
    let mut ring = Ring::default();
    Invariant::new(
        "complete-list-at-join",
        "a node that joins a quiet ring has r successors at once, so the failure of one does not cut it off (Zave, Join)",
        move |_, node, probe| {
            let joins = !ring.successors.contains_key(&node) && ring.is_quiet();
            let members = ring.successors.len();
            ring.observe(node, probe);
            match probe {
                Probe::Pointers { successors, .. } if joins && successors.len() < SUCCESSORS.min(members) => {
                    Err(format!("{node} has joined {members} members, with the successors {successors:?}"))
                }
                _ => Ok(()),
            }
        },
    )
}

/// The invariants of a quiet ring say nothing about a ring whose pointers change for ever.
fn becomes_ideal() -> Invariant<Probe> {
    Invariant::once_recovered(
        "becomes-ideal",
        "once the faults are over, each member has the right predecessor and r successors (Zave, Ideal)",
        |status| {
            let members: Vec<NodeId> = status.keys().copied().collect();
            for (node, probe) in status {
                let Probe::Status { pointers, length } = probe else { continue };
                let ideal = Pointers::ideal(*node, &members, *length);
                if members.len() > 1 && *pointers != ideal {
                    return Err(format!("{node} has {pointers:?}, and not {ideal:?}"));
                }
            }
            Ok(())
        },
    )
}

/// Does not hold while fingers are wrong. See the control `more-hops`.
pub(super) fn few_hops() -> Invariant<Probe> {
    let mut nodes = BTreeSet::new();
    Invariant::new("few-hops", "a lookup asks at most log2(N) nodes", move |_, node, probe| {
        nodes.insert(node);
        let most = nodes.len().next_power_of_two().ilog2();
        match probe {
            Probe::Lookup { hops } if *hops > most => {
                Err(format!("a lookup of {node} asked {hops} times, among {} nodes", nodes.len()))
            }
            _ => Ok(()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::super::ring::Position;
    use super::*;
    use crate::chapter::{not_recovered, violated};

    /// Each node reports its successors, then all look themselves up twice. Nodes are given by their places on the circle.
    fn quiet(lists: &[(usize, &[usize])]) -> Vec<&'static str> {
        let order = order();
        let probe = |place: usize, probe| (1, order[place].0, probe);
        let lists = lists.iter().map(|(place, list)| {
            let successors = list.iter().map(|place| order[*place]).collect();
            probe(*place, Probe::Pointers { predecessor: None, successors })
        });
        let lists: Vec<_> = lists.collect();
        let checks = lists.iter().map(|(_, node, _)| (2, *node, Probe::Checked));
        let twice: Vec<_> = checks.clone().chain(checks).collect();
        violated(all(), &[lists, twice].concat())
    }

    /// Six nodes in the order of the circle.
    fn order() -> Vec<NodeId> {
        let nodes = NodeId::first(6);
        let mut order = Pointers::ideal(NodeId(1), &nodes, 6).successors;
        order.push(NodeId(1));
        order.sort_by_key(|node| Position::of(*node));
        order
    }

    #[test]
    fn an_ideal_ring() {
        assert_eq!(quiet(&[(0, &[1, 2]), (1, &[2, 3]), (2, &[3, 0]), (3, &[0, 1])]), [""; 0]);
        assert_eq!(quiet(&[(0, &[1, 2, 3]), (1, &[2, 3, 0]), (2, &[3, 0, 1]), (3, &[0, 1, 2])]), [""; 0]);
        assert_eq!(quiet(&[(0, &[3]), (3, &[0])]), [""; 0], "two members know each other");
    }

    #[test]
    fn two_rings_and_a_ring_that_winds_twice() {
        let violated = ["one-ordered-ring", "complete-lists", "base-of-principals"];
        assert_eq!(quiet(&[(0, &[2]), (2, &[0]), (1, &[3]), (3, &[1])]), violated);
        assert_eq!(quiet(&[(0, &[2]), (2, &[4]), (4, &[1]), (1, &[3]), (3, &[5]), (5, &[0])]), violated);
    }

    #[test]
    fn an_appendage_beside_the_ring() {
        assert_eq!(
            quiet(&[(0, &[2, 3]), (1, &[2, 3]), (2, &[3, 0]), (3, &[0, 2])]),
            ["no-appendage", "complete-lists"]
        );
    }

    #[test]
    fn lists_that_are_short_or_in_disorder() {
        assert_eq!(quiet(&[(0, &[1]), (1, &[2, 3]), (2, &[3, 0]), (3, &[0, 1])]), ["complete-lists"]);
        let disorder = quiet(&[(0, &[1, 0])]);
        assert_eq!(disorder, ["ordered-lists"]);
    }

    #[test]
    fn a_ring_in_motion_may_be_in_any_state() {
        let pointers = |successors| Probe::Pointers { predecessor: None, successors };
        let probes = [
            (1, 1, pointers(vec![])),
            (1, 2, pointers(vec![])),
            (2, 1, Probe::Checked),
            (3, 1, Probe::Checked),
            (4, 2, Probe::Checked),
        ];
        assert_eq!(violated(all(), &probes), [""; 0], "n2 has not looked itself up twice");
    }

    #[test]
    fn a_node_that_joins_with_one_successor() {
        let order = order();
        let at = |place: usize, list: &[usize]| {
            let successors = list.iter().map(|place| order[*place]).collect();
            (1, order[place].0, Probe::Pointers { predecessor: None, successors })
        };
        let ring = [at(0, &[1, 2]), at(1, &[2, 0]), at(2, &[0, 1])];
        let checks: Vec<_> = (0..6).map(|check| (2, order[check % 3].0, Probe::Checked)).collect();
        let join = |list| violated(all(), &[&ring[..], &checks, &[at(3, list)]].concat());
        assert_eq!(join(&[0, 1]), [""; 0]);
        assert_eq!(join(&[0]), ["complete-list-at-join"]);
    }

    #[test]
    fn a_predecessor_that_stays_wrong() {
        let ideal = |node| Pointers::ideal(NodeId(node), &NodeId::first(3), 2);
        let judge = |third| {
            let status = [ideal(1), ideal(2), third].map(|pointers| Probe::Status { pointers, length: 2 });
            not_recovered(all(), &status)
        };
        assert_eq!(judge(ideal(3)), [""; 0]);
        assert_eq!(judge(Pointers { predecessor: None, ..ideal(3) }), ["becomes-ideal"]);
    }

    #[test]
    fn hops_are_compared_with_the_number_of_nodes() {
        let lookup = |hops| (2, 1, Probe::Lookup { hops });
        let nodes: Vec<_> = (1..=5).map(|node| (1, node, Probe::Outside)).collect();
        let hops = |hops| violated(vec![few_hops()], &[nodes.clone(), vec![lookup(hops)]].concat());
        assert_eq!(hops(3), [""; 0]);
        assert_eq!(hops(4), ["few-hops"]);
    }
}

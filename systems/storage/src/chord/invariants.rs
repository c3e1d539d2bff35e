//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! While members come and go, or cannot reach each other, the ring may be in any disorder. Zave proves that
//! it then becomes *ideal*, with every pointer correct, and stays so. So most invariants are checked when the
//! ring is *quiet*: since the last change of any pointer, each member has looked itself up twice through
//! every other node, and has twice stabilized with the present pointers of its successor. So no operation of
//! repair has an effect, and Zave proves that such a ring is ideal.

use std::collections::BTreeSet;

use rashomon_core::{Invariant, NodeId, SmallMap, SmallSet, Time};

use super::protocol::{HandoverId, Probe, Receipt};
use super::ring::{Pointers, Position, is_between};
use super::store::MAX_ELEMENTS;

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
        durable_sets(),
        stays_responsible(),
        members_take_sets(),
        bounded_sets(),
        becomes_ideal(),
        keys_in_place(),
        lookups_end(),
    ]
}

/// The members of the ring with their successor lists, as they have reported them.
#[derive(Debug, Default)]
struct Ring {
    successors: SmallMap<NodeId, Vec<NodeId>>,
    predecessors: SmallMap<NodeId, Option<NodeId>>,
    /// How often each member has looked itself up through all others since the last change.
    checks: SmallMap<NodeId, u32>,
    /// Whether it is known to be quiet since the last change.
    is_checked: bool,
}

impl Ring {
    /// Adds a probe. Returns true if it is the first one to show that the ring is quiet since the last
    /// change.
    fn observe(&mut self, node: NodeId, probe: &Probe) -> bool {
        match probe {
            Probe::Pointers { predecessor, successors } => {
                self.successors.insert(node, successors.clone());
                self.predecessors.insert(node, *predecessor);
            }
            Probe::Outside => drop(self.successors.remove(&node)),
            Probe::Checked { seen } if self.has_stabilized(node, seen.as_ref()) => {
                *self.checks.entry(node).or_default() += 1;
                let is_first = !self.is_checked && self.is_quiet();
                self.is_checked |= is_first;
                return is_first;
            }
            _ => return false,
        }
        self.checks.clear();
        self.is_checked = false;
        false
    }

    /// Whether a member has seen the present pointers of its successor, and its notification would not change
    /// them. Lookups do not show that: they may overtake the messages of `stabilize` again and again.
    fn has_stabilized(&self, node: NodeId, seen: Option<&Pointers>) -> bool {
        let next = self.successors.get(&node).and_then(|successors| successors.first());
        let Some((next, list)) = next.and_then(|next| Some((next, self.successors.get(next)?))) else {
            return seen.is_none();
        };
        let predecessor = self.predecessors[next];
        let is_notified = predecessor.is_some_and(|before| before == node || is_between(node, before, *next));
        is_notified
            && !list.is_empty()
            && seen.is_some_and(|seen| seen.predecessor == predecessor && seen.successors == *list)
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
    fn reached_from(&self, node: NodeId) -> SmallSet<NodeId> {
        let mut reached = SmallSet::new();
        let mut next = self.successors[&node].first();
        while let Some(node) = next
            && reached.insert(*node)
        {
            next = self.successors.get(node).and_then(|successors| successors.first());
        }
        reached
    }

    /// The members that lie on a cycle of successor pointers. All others are appendages.
    fn on_rings(&self) -> SmallSet<NodeId> {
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

/// Checks that a node has elements on disk before it confirms them, and never loses them. Confirmed elements
/// are not sent to it again.
fn durable_sets() -> Invariant<Probe> {
    // The largest size that is known of each copy, and since when.
    let mut sizes: SmallMap<(NodeId, NodeId), (usize, Time)> = SmallMap::new();
    Invariant::new(
        "durable-sets",
        "a node has elements on disk before it confirms them, and never loses them",
        move |at, node, probe| {
            let (holder, segment, size) = match *probe {
                Probe::Grown { segment, after, .. } => (node, segment, after),
                Probe::Confirmed { by, receipt } => (by, receipt.segment, receipt.size),
                _ => return Ok(()),
            };
            let entry = sizes.entry((holder, segment)).or_insert((0, at));
            let (known, since) = *entry;
            if size > known {
                *entry = (size, at);
            }
            match probe {
                Probe::Grown { before, .. } if *before < known && since < at => Err(format!(
                    "{node} had claimed {known} elements of the keys up to {segment}, with {before} on disk"
                )),
                _ => Ok(()),
            }
        },
    )
}

/// Checks that a node finishes leaving only when members have confirmed its copies since it left the ring.
/// Otherwise two nodes may each rely on the other one. Lost probes do no harm: a node that restarts begins
/// its handover again.
fn stays_responsible() -> Invariant<Probe> {
    /// The latest handover of a node, with the segments and versions that were confirmed in it.
    type Handover = (Option<HandoverId>, BTreeSet<(NodeId, usize)>);
    let mut handovers: SmallMap<NodeId, Handover> = SmallMap::new();
    Invariant::new(
        "stays-responsible",
        "a node has left only when members have confirmed its sets since it began to leave",
        move |_, node, probe| {
            let (current, confirmed) = handovers.entry(node).or_default();
            match probe {
                Probe::Handover { id } => (*current, *confirmed) = (Some(*id), BTreeSet::new()),
                Probe::Confirmed { receipt: Receipt { segment, version, handover, .. }, .. }
                    if handover.is_some() && handover == current =>
                {
                    confirmed.insert((*segment, *version));
                }
                Probe::Left { versions } => {
                    let is_missing =
                        |(segment, version): &(&NodeId, &usize)| !confirmed.contains(&(**segment, **version));
                    if let Some((segment, _)) = versions.iter().find(is_missing) {
                        return Err(format!(
                            "{node} has left, and no member has taken over its keys up to {segment}"
                        ));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}

/// Checks that only members of the ring accept elements. A node that has left may be switched off for good,
/// with elements that only it has.
fn members_take_sets() -> Invariant<Probe> {
    let mut outside = SmallSet::new();
    Invariant::new(
        "members-take-sets",
        "only a member takes elements, as their owner or as a replica",
        move |_, node, probe| {
            match probe {
                Probe::Outside => drop(outside.insert(node)),
                Probe::Pointers { .. } => drop(outside.remove(&node)),
                Probe::Received { segment } | Probe::Grown { segment, .. } if outside.contains(&node) => {
                    return Err(format!("{node} has taken keys up to {segment}, and is not in the ring"));
                }
                _ => {}
            }
            Ok(())
        },
    )
}

/// Checks that all pointers are correct after recovery. The invariants for a quiet ring would miss a ring
/// whose pointers never stop changing.
fn becomes_ideal() -> Invariant<Probe> {
    Invariant::once_recovered(
        "becomes-ideal",
        "once the faults are over, each member has the right predecessor and r successors (Zave, Ideal)",
        |status| {
            let members: Vec<NodeId> = status.keys().copied().collect();
            for (node, probe) in status {
                let Probe::Status { pointers, length, .. } = probe else { continue };
                let ideal = Pointers::ideal(*node, &members, *length);
                if members.len() > 1 && *pointers != ideal {
                    return Err(format!("{node} has {pointers:?}, and not {ideal:?}"));
                }
            }
            Ok(())
        },
    )
}

/// Checks that after recovery the owner of each key and its replicas have the whole set. Clients read only
/// the owner's copy, so they would not notice an incomplete replica.
fn keys_in_place() -> Invariant<Probe> {
    Invariant::once_recovered(
        "keys-in-place",
        "once the faults are over, the owner of a key and its successors have all of it, and no transfer is open",
        |status| {
            for (node, probe) in status {
                let Probe::Status { sizes, pending, length, .. } = probe else { continue };
                if let Some(segment) = pending.first() {
                    return Err(format!(
                        "{node} has not transferred the keys up to {segment} to their owner"
                    ));
                }
                for (key, size) in sizes {
                    let position = Position::of_key(key);
                    let mut holders: Vec<NodeId> = status.keys().copied().collect();
                    holders.sort_by_cached_key(|holder| position.distance_to(Position::of(*holder)));
                    for holder in holders.iter().take(length + 1) {
                        if matches!(status[holder], Probe::Status { sizes, .. } if sizes.get(key) < Some(size))
                        {
                            return Err(format!(
                                "{node} has {size} elements of key {key}, and {holder} has fewer"
                            ));
                        }
                    }
                }
            }
            Ok(())
        },
    )
}

/// A plausible invariant that the correct system violates while fingers are out of date. The behaviour
/// `more-hops` uses it to confirm that a run had such a slow lookup.
pub(super) fn few_hops() -> Invariant<Probe> {
    let mut nodes = SmallSet::new();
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

/// Checks that an owner adds nothing to a full set. A set that outgrows a message can no longer be copied or
/// read.
fn bounded_sets() -> Invariant<Probe> {
    Invariant::new("bounded-sets", "an owner adds nothing to a full set", |_, node, probe| match probe {
        Probe::Added { key, size } if *size > MAX_ELEMENTS => {
            Err(format!("{node} has let key {key} grow to {size} elements"))
        }
        _ => Ok(()),
    })
}

/// Checks that no lookup stays open after recovery. The history would not show a stuck lookup, because the
/// client simply retries.
fn lookups_end() -> Invariant<Probe> {
    Invariant::once_recovered(
        "lookups-end",
        "once the faults are over, no lookup of a client stays open",
        |status| {
            let open = status.iter().find(|(_, probe)| matches!(probe, Probe::Status { waiting: 1.., .. }));
            open.map_or(Ok(()), |(node, _)| Err(format!("{node} has not answered a client")))
        },
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rashomon_core::OrderBy;
    use rashomon_kit::testing::{not_recovered, violated};

    use super::*;
    use crate::chord::CopyId;

    const SEGMENT: NodeId = NodeId(1);

    /// Each node reports its pointers, then all check them twice. Nodes are given by their places on the
    /// circle.
    fn probes(lists: &[(usize, &[usize])]) -> Vec<(u64, u16, Probe)> {
        let order = order();
        let pointers = |place: usize| {
            let (_, list) = lists.iter().find(|(other, _)| *other == place)?;
            let predecessor =
                lists.iter().rfind(|(_, list)| list[0] == place).map(|(other, _)| order[*other]);
            Some(Pointers { predecessor, successors: list.iter().map(|place| order[*place]).collect() })
        };
        let reports = lists.iter().map(|(place, _)| {
            let Pointers { predecessor, successors } = pointers(*place).unwrap();
            (1, order[*place].0, Probe::Pointers { predecessor, successors })
        });
        let checks = lists
            .iter()
            .map(|(place, list)| (2, order[*place].0, Probe::Checked { seen: pointers(list[0]) }));
        reports.chain(checks.clone()).chain(checks).collect()
    }

    fn quiet(lists: &[(usize, &[usize])]) -> Vec<&'static str> {
        violated(all(), &probes(lists))
    }

    #[test]
    fn a_ring_is_not_quiet_while_messages_of_stabilize_are_late() {
        // The last one to name 2 is its predecessor, so the notification of 1 has not arrived.
        assert_eq!(quiet(&[(1, &[2, 0]), (0, &[2]), (2, &[0])]), [""; 0]);

        let mut probes = probes(&[(0, &[2]), (1, &[2, 0]), (2, &[0])]);
        assert!(violated(all(), &probes).contains(&"no-appendage"));
        let earlier = Pointers { predecessor: Some(order()[0]), successors: vec![order()[0]] };
        probes[3].2 = Probe::Checked { seen: Some(earlier) };
        assert_eq!(violated(all(), &probes), [""; 0], "0 has got an answer from before the notification");
    }

    /// Six nodes in the order of the circle.
    fn order() -> Vec<NodeId> {
        let nodes = NodeId::first(6);
        let mut order = Pointers::ideal(NodeId(1), &nodes, 6).successors;
        order.push(NodeId(1));
        order.order_by_key(|node| Position::of(*node));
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
            (2, 1, Probe::Checked { seen: None }),
            (3, 1, Probe::Checked { seen: None }),
            (4, 2, Probe::Checked { seen: None }),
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
        let ring = probes(&[(0, &[1, 2]), (1, &[2, 0]), (2, &[0, 1])]);
        let join = |list| violated(all(), &[&ring[..], &[at(3, list)]].concat());
        assert_eq!(join(&[0, 1]), [""; 0]);
        assert_eq!(join(&[0]), ["complete-list-at-join"]);
    }

    #[test]
    fn a_predecessor_that_stays_wrong() {
        let ideal = |node| Pointers::ideal(NodeId(node), &NodeId::first(3), 2);
        let check = |third| {
            let status = [ideal(1), ideal(2), third].map(|pointers| Probe::Status {
                pointers,
                length: 2,
                sizes: BTreeMap::new(),
                pending: Vec::new(),
                waiting: 0,
            });
            not_recovered(all(), &status)
        };
        assert_eq!(check(ideal(3)), [""; 0]);
        assert_eq!(check(Pointers { predecessor: None, ..ideal(3) }), ["becomes-ideal"]);
    }

    #[test]
    fn a_replica_lacks_elements_or_a_transfer_never_ends() {
        let status = |size, is_pending: bool| Probe::Status {
            pointers: Pointers::default(),
            length: 2,
            sizes: [("x".to_owned(), size)].into(),
            pending: is_pending.then_some(SEGMENT).into_iter().collect(),
            waiting: 0,
        };
        let is_first = Position::of_key("x").is_between(Position::of(NodeId(2)), Position::of(NodeId(1)));
        let check = |owner: Probe, replica: Probe| {
            let status = if is_first { [owner, replica] } else { [replica, owner] };
            not_recovered(vec![keys_in_place()], &status)
        };
        assert_eq!(check(status(3, false), status(3, false)), [""; 0]);
        assert_eq!(check(status(3, false), status(2, false)), ["keys-in-place"]);
        assert_eq!(check(status(3, false), status(3, true)), ["keys-in-place"]);
    }

    /// The node n2 confirms version 3, and has as many elements.
    fn confirmed(handover: Option<HandoverId>) -> Probe {
        let receipt = Receipt { segment: SEGMENT, copy: CopyId(9), version: 3, size: 3, handover };
        Probe::Confirmed { by: NodeId(2), receipt }
    }

    #[test]
    fn elements_are_confirmed_too_early_or_lost() {
        let grown = |at| (at, 2, Probe::Grown { segment: SEGMENT, before: 2, after: 3 });
        assert_eq!(violated(all(), &[(2, 1, confirmed(None)), grown(1)]), [""; 0]);
        assert_eq!(violated(all(), &[(2, 1, confirmed(None)), grown(3)]), ["durable-sets"]);
        assert_eq!(violated(all(), &[grown(1), grown(3)]), ["durable-sets"]);
    }

    #[test]
    fn only_a_confirmation_of_the_latest_handover_ends_a_responsibility() {
        let (earlier, latest) = (HandoverId(6), HandoverId(7));
        let leave = |handover, version| {
            let left = Probe::Left { versions: [(SEGMENT, version)].into() };
            let probes = [Probe::Handover { id: latest }, confirmed(handover), left];
            violated(all(), &probes.map(|probe| (1, 1, probe)))
        };
        assert_eq!(leave(Some(latest), 3), [""; 0]);
        assert_eq!(leave(Some(latest), 4), ["stays-responsible"]);
        assert_eq!(leave(Some(earlier), 3), ["stays-responsible"]);
        assert_eq!(leave(None, 3), ["stays-responsible"]);
    }

    #[test]
    fn a_node_takes_a_set_after_it_has_left() {
        let taken = || Probe::Received { segment: SEGMENT };
        let joined = || Probe::Pointers { predecessor: None, successors: Vec::new() };
        let check = |probes: [Probe; 3]| violated(all(), &probes.map(|probe| (1, 1, probe)));
        assert_eq!(check([Probe::Outside, joined(), taken()]), [""; 0]);
        assert_eq!(check([joined(), Probe::Outside, taken()]), ["members-take-sets"]);
    }

    #[test]
    fn hops_are_compared_with_the_number_of_nodes() {
        let lookup = |hops| (2, 1, Probe::Lookup { hops });
        let nodes: Vec<_> = (1..=5).map(|node| (1, node, Probe::Outside)).collect();
        let hops = |hops| violated(vec![few_hops()], &[nodes.clone(), vec![lookup(hops)]].concat());
        assert_eq!(hops(3), [""; 0]);
        assert_eq!(hops(4), ["few-hops"]);
    }

    #[test]
    fn a_set_grows_too_large() {
        let added = |size| violated(all(), &[(1, 1, Probe::Added { key: "x".to_owned(), size })]);
        assert_eq!(added(MAX_ELEMENTS), [""; 0]);
        assert_eq!(added(MAX_ELEMENTS + 1), ["bounded-sets"]);
    }

    #[test]
    fn a_lookup_stays_open() {
        let (pointers, sizes) = (Pointers::default(), BTreeMap::new());
        let status = Probe::Status { pointers, length: 2, sizes, pending: Vec::new(), waiting: 1 };
        assert_eq!(not_recovered(all(), &[status]), ["lookups-end"]);
    }
}

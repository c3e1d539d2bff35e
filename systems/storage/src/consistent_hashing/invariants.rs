//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so invariants that compare two nodes use the timestamps of
//! the probes. A missing probe never violates an invariant.

use std::collections::BTreeMap;

use rashomon_core::{Invariant, NodeId, SmallMap, SmallSet, Time};
use rashomon_kit::{all_equal, remember};

use super::object::Version;
use super::protocol::{OpId, Probe};
use super::ring::Epoch;

/// The invariants of both systems.
fn of_the_ring() -> Vec<Invariant<Probe>> {
    vec![
        one_ring_per_epoch(),
        rings_never_go_back(),
        few_keys_move(),
        balanced(),
        ring_complete(),
        durable_copies(),
    ]
}

/// All invariants of `consistent_hashing`.
pub(super) fn strict() -> Vec<Invariant<Probe>> {
    let mut all = of_the_ring();
    all.extend([transfer_first(), strict_quorums(), changes_wait(), inherits_all(), old_rings_end()]);
    all
}

/// All invariants of `dynamo`.
pub(super) fn eventual() -> Vec<Invariant<Probe>> {
    let mut all = of_the_ring();
    all.push(replicas_converge());
    all
}

/// Checks that after recovery each replica has every change. Clients would not notice one stale replica,
/// because a read merges several copies.
fn replicas_converge() -> Invariant<Probe> {
    Invariant::once_recovered(
        "replicas-converge",
        "once the faults are over, each replica of a key has every change that any node has (Dynamo, 4.6 and 4.7)",
        |status| {
            let copies = |node: &NodeId| match status.get(node) {
                Some(Probe::Status { copies, .. }) => Some(copies),
                _ => None,
            };
            for node in status.keys() {
                for (key, (copy, replicas)) in copies(node).into_iter().flatten() {
                    for replica in replicas.iter().filter(|replica| status.contains_key(replica)) {
                        let own = copies(replica).and_then(|copies| copies.get(key));
                        let own = own.map_or_default(|(own, _)| own.clone());
                        let mut merged = own.clone();
                        merged.merge(copy);
                        if merged != own {
                            return Err(format!(
                                "of key {key}, {node} has {copy:?}, and the replica {replica} has {own:?}"
                            ));
                        }
                    }
                }
            }
            Ok(())
        },
    )
}

fn changes_wait() -> Invariant<Probe> {
    Invariant::new(
        "changes-wait",
        "the ring changes only when all its members have their keys: others take them over from these members",
        |_, node, probe| match probe {
            Probe::Leave { epoch, next, ready: false } if next.0 == epoch.0 + 1 => {
                Err(format!("{node} enters ring {next}, and it never had all its keys of ring {epoch}"))
            }
            _ => Ok(()),
        },
    )
}

/// Checks that a new replica has every version acknowledged in earlier rings. The other replicas can hide a
/// missing version from clients, until further changes of the ring replace them too.
fn inherits_all() -> Invariant<Probe> {
    // By key and ring: the greatest version that was acknowledged, and the least with which a new replica
    // answered.
    let mut acknowledged: BTreeMap<(String, Epoch), Version> = BTreeMap::new();
    let mut inherited: BTreeMap<(String, Epoch), (Version, NodeId)> = BTreeMap::new();
    Invariant::new(
        "inherits-all",
        "a node that takes over a key has everything that was acknowledged in earlier rings",
        move |_, node, probe| {
            let key = match probe {
                Probe::Acknowledged { key, epoch, version } => {
                    let latest = remember(&mut acknowledged, (key.clone(), *epoch), || *version);
                    *latest = (*latest).max(*version);
                    key
                }
                Probe::Inherited { key, epoch, version } => {
                    let first = remember(&mut inherited, (key.clone(), *epoch), || (*version, node));
                    *first = (*first).min((*version, node));
                    key
                }
                _ => return Ok(()),
            };
            let all = (key.clone(), Epoch(0))..=(key.clone(), Epoch(u64::MAX));
            for ((_, epoch), (version, heir)) in inherited.range(all) {
                let earlier = (key.clone(), Epoch(0))..(key.clone(), *epoch);
                if let Some(lost) = acknowledged.range(earlier).map(|(_, version)| *version).max()
                    && lost > *version
                {
                    return Err(format!(
                        "{heir} took over key {key} with ring {epoch}, and answered with version {} after version {} had been \
                         acknowledged",
                        version.number, lost.number
                    ));
                }
            }
            Ok(())
        },
    )
}

fn ring_complete() -> Invariant<Probe> {
    Invariant::once_recovered(
        "ring-complete",
        "once the faults are over, all nodes are in one ring, have their keys, and end their operations",
        |status| {
            let status = status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { epoch, ready, operations, .. } => {
                    Some((*node, (*epoch, *ready, *operations)))
                }
                _ => None,
            });
            all_equal(status.clone())?;
            let unready = status.clone().find(|(_, (_, ready, operations))| !ready || *operations > 0);
            unready.map_or(Ok(()), |(node, (epoch, ready, operations))| {
                let keys = if ready { "all" } else { "not all" };
                Err(format!(
                    "in ring {epoch}, {node} has {keys} its keys, and {operations} operations have not ended"
                ))
            })
        },
    )
}

fn one_ring_per_epoch() -> Invariant<Probe> {
    let mut rings: BTreeMap<Epoch, (SmallSet<NodeId>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "one-ring-per-epoch",
        "two nodes in a ring with the same number have the same members",
        move |_, node, probe| {
            let Probe::Enter { epoch, members } = probe else { return Ok(()) };
            let (first, other) = remember(&mut rings, *epoch, || (members.clone(), node));
            if first == members {
                return Ok(());
            }
            Err(format!("ring {epoch} is {first:?} for {other}, and {members:?} for {node}"))
        },
    )
}

fn rings_never_go_back() -> Invariant<Probe> {
    let mut latest: SmallMap<NodeId, Epoch> = SmallMap::new();
    Invariant::new(
        "rings-never-go-back",
        "a node never returns to an earlier ring, also not in a restart",
        move |_, node, probe| {
            let Probe::Enter { epoch, .. } = probe else { return Ok(()) };
            let latest = latest.entry(node).or_default();
            if epoch < latest {
                return Err(format!("{node} is in ring {epoch} after it had reached ring {latest}"));
            }
            *latest = *epoch;
            Ok(())
        },
    )
}

/// Whether random placement can explain that one node has `keys` of K = 1000 keys, among N nodes with V
/// positions each.
///
/// Positions and keys are both random, so the count is beta-binomial. Relative to its mean K/N, its variance
/// is at most (1 - 1/N)(1/V + N/K). Its cube root is about normal, with a third of the deviation (Wilson and
/// Hilferty, 1931). The bound is six such deviations: a node exceeds it in fewer than one of 10^9 correct
/// rings.
fn is_plausible_share(keys: usize, nodes: usize, virtual_nodes: u64) -> bool {
    let mean = 1000.0 / nodes as f64;
    let variance = (1.0 - 1.0 / nodes as f64) * (1.0 / virtual_nodes as f64 + 1.0 / mean);
    keys as f64 <= mean * (1.0 + 6.0 * variance.sqrt() / 3.0).powi(3)
}

/// Checks that a change of the ring moves no more keys than the share of the node that joins or leaves.
fn few_keys_move() -> Invariant<Probe> {
    Invariant::new(
        "few-keys-move",
        "when one of N nodes joins or leaves, not many more than K/N of K keys move (Karger et al., monotonicity)",
        |_, _, probe| {
            let Probe::Change { epoch, members, before, moved, virtual_nodes, .. } = probe else {
                return Ok(());
            };
            let larger = *members.max(before);
            if is_plausible_share(*moved, larger, *virtual_nodes) {
                return Ok(());
            }
            Err(format!("ring {epoch} moved {moved} of 1000 keys, and has {members} nodes after {before}"))
        },
    )
}

fn balanced() -> Invariant<Probe> {
    Invariant::new(
        "balanced",
        "no node is the first replica of many more than K/N of K keys (Karger et al., balance; Dynamo, 6.2)",
        |_, _, probe| {
            let Probe::Change { epoch, members, most, virtual_nodes, .. } = probe else { return Ok(()) };
            if is_plausible_share(*most, *members, *virtual_nodes) {
                return Ok(());
            }
            Err(format!("in ring {epoch} of {members} nodes, one has {most} of 1000 keys"))
        },
    )
}

fn transfer_first() -> Invariant<Probe> {
    Invariant::new(
        "transfer-first",
        "a node serves the keys that it takes over when a majority of their former replicas has sent them",
        |_, node, probe| match probe {
            Probe::Ready { epoch, silent, may_be_silent } if silent > may_be_silent => Err(format!(
                "{node} serves all its keys of ring {epoch}, and {silent} former members have not sent theirs"
            )),
            _ => Ok(()),
        },
    )
}

fn strict_quorums() -> Invariant<Probe> {
    Invariant::new(
        "strict-quorums",
        "each phase of an operation ends with the answers of a majority of the key's N replicas",
        |_, node, probe| {
            let Probe::Quorum { key, replicas, most_replicas, answers, .. } = probe else { return Ok(()) };
            if replicas.len() > *most_replicas {
                return Err(format!(
                    "for {node}, {replicas:?} replicate key {key}, and N is {most_replicas}"
                ));
            }
            let answers: SmallSet<NodeId> = answers.iter().map(|(node, _)| *node).collect();
            if answers.intersection(replicas).count() * 2 > replicas.len() {
                return Ok(());
            }
            Err(format!("{node} counted {answers:?} as a quorum of key {key}, which {replicas:?} replicate"))
        },
    )
}

/// When each operation began.
#[derive(Default)]
struct Operations(BTreeMap<(NodeId, OpId), Time>);

impl Operations {
    /// Adds a probe. For a quorum, returns when its operation began: every answer is from after that.
    fn observe(&mut self, at: Time, node: NodeId, probe: &Probe) -> Option<Time> {
        match probe {
            Probe::Begin { op } => *remember(&mut self.0, (node, *op), || at) = at,
            Probe::Quorum { op, .. } => return self.0.get(&(node, *op)).copied(),
            _ => {}
        }
        None
    }
}

/// Checks that a node never answers with an older version than it has sent or confirmed before. Clients
/// rarely notice such a loss, because the other answers of a quorum hide it.
fn durable_copies() -> Invariant<Probe> {
    let mut operations = Operations::default();
    // The greatest version that a quorum has counted of each copy, and since when.
    let mut counted: BTreeMap<(String, NodeId), (Version, Time)> = BTreeMap::new();
    Invariant::new(
        "durable-copies",
        "a node that has sent or confirmed a version answers no later operation with an older one (Attiya et al.)",
        move |at, node, probe| {
            let begun = operations.observe(at, node, probe);
            let Probe::Quorum { key, is_query, answers, .. } = probe else { return Ok(()) };
            for (holder, version) in answers {
                let (known, since) = remember(&mut counted, (key.clone(), *holder), || (*version, at));
                if *version > *known {
                    (*known, *since) = (*version, at);
                } else if *is_query && *version < *known && Some(*since) < begun {
                    return Err(format!("{holder} had {known:?} of key {key}, and later sent {version:?}"));
                }
            }
            Ok(())
        },
    )
}

/// Checks that a node stops answering for a ring once it has entered a later one. Transfers rely on this: a
/// later write in the old ring would not reach the new replicas.
fn old_rings_end() -> Invariant<Probe> {
    let mut operations = Operations::default();
    let mut entered: SmallMap<NodeId, (Epoch, Time)> = SmallMap::new();
    Invariant::new(
        "old-rings-end",
        "a node that has entered a ring answers no later operation of an earlier ring",
        move |at, node, probe| {
            let begun = operations.observe(at, node, probe);
            if let Probe::Enter { epoch, .. } = probe {
                entered.insert(node, (*epoch, at));
            }
            let Probe::Quorum { epoch, answers, .. } = probe else { return Ok(()) };
            for (other, _) in answers {
                if let Some((later, since)) = entered.get(other)
                    && later > epoch
                    && Some(*since) < begun
                {
                    return Err(format!("{other} was in ring {later}, and answered {node} in ring {epoch}"));
                }
            }
            Ok(())
        },
    )
}

/// A plausible invariant that the correct `dynamo` violates, because its quorums are sloppy. The behaviour
/// `stale-read` uses it to confirm that a run had a stale read.
pub(super) fn reads_are_fresh() -> Invariant<Probe> {
    let mut begun: BTreeMap<OpId, Time> = BTreeMap::new();
    // The last change of each key that each node has acknowledged, and when.
    let mut changes: BTreeMap<(String, NodeId), (u64, Time)> = BTreeMap::new();
    Invariant::new(
        "reads-are-fresh",
        "a read returns every change that was acknowledged before it began",
        move |at, node, probe| {
            match probe {
                Probe::Begin { op } => drop(begun.insert(*op, at)),
                Probe::Changed { key, number } => {
                    *remember(&mut changes, (key.clone(), node), || (0, at)) = (*number, at);
                }
                Probe::Read { op, key, seen } => {
                    let Some(begun) = begun.remove(op) else { return Ok(()) };
                    let first = (key.clone(), NodeId(0));
                    for ((_, other), (number, changed)) in
                        changes.range(first..).take_while(|((other, _), _)| other == key)
                    {
                        if *changed < begun && seen.get(other).is_none_or(|seen| seen < number) {
                            return Err(format!(
                                "{node} read key {key} from {begun} on without change {number} of {other}, which was \
                                 acknowledged at {changed}"
                            ));
                        }
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing::{not_recovered, violated};

    use super::super::Object;
    use super::super::ring::Placement;
    use super::*;

    fn nodes(ids: &[u16]) -> SmallSet<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn enter(node: u16, epoch: u64, members: &[u16]) -> (u64, u16, Probe) {
        (epoch, node, Probe::Enter { epoch: Epoch(epoch), members: nodes(members) })
    }

    #[test]
    fn rings_are_the_same_everywhere_and_only_rise() {
        assert_eq!(
            violated(strict(), &[enter(1, 1, &[1, 2]), enter(2, 1, &[1, 2]), enter(1, 2, &[1])]),
            [""; 0]
        );
        assert_eq!(violated(strict(), &[enter(1, 2, &[1]), enter(2, 2, &[2])]), ["one-ring-per-epoch"]);
        assert_eq!(violated(strict(), &[enter(1, 2, &[1]), enter(1, 1, &[1, 2])]), ["rings-never-go-back"]);
    }

    #[test]
    fn a_change_that_moves_too_much() {
        let change = |moved, most| {
            let (epoch, members, before) = (Epoch(2), 4, 5);
            violated(
                strict(),
                &[(1, 1, Probe::Change { epoch, members, before, moved, most, virtual_nodes: 64 })],
            )
        };
        assert_eq!(change(397, 479), [""; 0]);
        assert_eq!(change(398, 479), ["few-keys-move"]);
        assert_eq!(change(397, 480), ["balanced"]);
    }

    #[test]
    fn rings_of_any_size_are_plausible_and_modulo_is_not() {
        for count in [3, 4, 5, 16, 32, 64] {
            let all: Vec<u16> = (1..=count).collect();
            let check = |virtual_nodes, modulo| {
                let place = |ids: &[u16]| Placement::new(&nodes(ids), virtual_nodes, modulo);
                let (epoch, members, before) = (Epoch(2), all.len(), all.len() - 1);
                let (moved, most) = (place(&all).moved(&place(&all[..before])), place(&all).most());
                let change = Probe::Change { epoch, members, before, moved, most, virtual_nodes };
                violated(strict(), &[(1, 1, change)])
            };
            for virtual_nodes in [1, 4, 64] {
                assert_eq!(
                    check(virtual_nodes, false),
                    [""; 0],
                    "{count} nodes with {virtual_nodes} positions"
                );
            }
            assert_eq!(check(64, true), ["few-keys-move"], "{count} nodes");
        }
    }

    /// A quorum in the first ring, whose answers all have the version with this number.
    fn quorum(is_query: bool, answers: &[u16], number: u64) -> Probe {
        let version = Version { number, ..Version::default() };
        let answers = answers.iter().map(|node| (NodeId(*node), version)).collect();
        let (op, epoch, replicas) = (OpId(1), Epoch(1), nodes(&[1, 2, 3]));
        Probe::Quorum { op, epoch, key: "x".into(), is_query, replicas, most_replicas: 3, answers }
    }

    #[test]
    fn an_answer_with_an_older_version_or_in_an_earlier_ring() {
        let check = |earlier, begun| {
            let begin = (begun, 1, Probe::Begin { op: OpId(1) });
            violated(strict(), &[earlier, begin, (4, 1, quorum(true, &[1, 2], 5))])
        };
        let stored = |number| (2, 3, quorum(false, &[2, 3], number));
        assert_eq!(check(stored(5), 3), [""; 0]);
        assert_eq!(check(stored(6), 1), [""; 0], "n2 may have answered before");
        assert_eq!(check(stored(6), 3), ["durable-copies"]);
        assert_eq!(check(enter(2, 2, &[1, 2]), 1), [""; 0], "n2 may have answered before");
        assert_eq!(check(enter(2, 2, &[1, 2]), 3), ["old-rings-end"]);
    }

    #[test]
    fn keys_and_quorums_need_a_majority_of_replicas() {
        let ready = |silent| (1, 1, Probe::Ready { epoch: Epoch(2), silent, may_be_silent: 1 });
        assert_eq!(violated(strict(), &[ready(1)]), [""; 0]);
        assert_eq!(violated(strict(), &[ready(2)]), ["transfer-first"]);
        let quorum = |answers: &[u16]| violated(strict(), &[(1, 1, quorum(true, answers, 0))]);
        assert_eq!(quorum(&[2, 3]), [""; 0]);
        assert_eq!(quorum(&[3, 4]), ["strict-quorums"]);
    }

    #[test]
    fn a_new_replica_lacks_what_was_acknowledged() {
        let key = || "x".to_owned();
        let version = |number| Version { number, ..Version::default() };
        let acknowledged =
            |epoch, number| Probe::Acknowledged { key: key(), epoch: Epoch(epoch), version: version(number) };
        let inherited =
            |epoch, number| Probe::Inherited { key: key(), epoch: Epoch(epoch), version: version(number) };
        let check = |one, two| violated(strict(), &[(1, 1, one), (1, 2, two)]);
        assert_eq!(check(acknowledged(1, 5), inherited(2, 5)), [""; 0]);
        assert_eq!(check(acknowledged(2, 5), inherited(2, 4)), [""; 0], "in the same ring");
        assert_eq!(check(acknowledged(1, 5), inherited(2, 4)), ["inherits-all"]);
        assert_eq!(check(inherited(2, 4), acknowledged(1, 5)), ["inherits-all"], "in any order");
        let leave = |next, ready| {
            violated(strict(), &[(1, 1, Probe::Leave { epoch: Epoch(1), next: Epoch(next), ready })])
        };
        assert_eq!((leave(2, true), leave(3, false)), (vec![], vec![]));
        assert_eq!(leave(2, false), ["changes-wait"]);
    }

    #[test]
    fn a_node_never_gets_its_keys() {
        let status = |epoch, ready, operations| Probe::Status {
            epoch: Epoch(epoch),
            ready,
            operations,
            copies: BTreeMap::new(),
        };
        let check = |one, two| not_recovered(strict(), &[one, two]);
        assert_eq!(check(status(2, true, 0), status(2, true, 0)), [""; 0]);
        assert_eq!(check(status(2, true, 0), status(1, true, 0)), ["ring-complete"]);
        assert_eq!(check(status(2, false, 0), status(2, false, 0)), ["ring-complete"]);
        assert_eq!(check(status(2, true, 1), status(2, true, 1)), ["ring-complete"]);
    }

    #[test]
    fn a_replica_stays_behind() {
        let status = |number| {
            let copy = Object { version: Version { number, ..Version::default() }, ..Object::default() };
            let copies = [("x".to_owned(), (copy, NodeId::first(2)))].into();
            Probe::Status { epoch: Epoch(1), ready: true, operations: 0, copies }
        };
        let check = |numbers: [u64; 3]| not_recovered(eventual(), &numbers.map(status));
        assert_eq!(check([2, 2, 1]), [""; 0], "n3 is no replica");
        assert_eq!(check([2, 1, 1]), ["replicas-converge"]);
        assert_eq!(check([1, 1, 2]), ["replicas-converge"], "n3 has not handed its copy off");
    }

    #[test]
    fn a_read_that_misses_an_acknowledged_change() {
        let reads = |begun, seen| {
            let (op, key) = (OpId(1), "x".to_owned());
            let changed = (5, 2, Probe::Changed { key: key.clone(), number: 3 });
            let read = Probe::Read { op, key, seen: [(NodeId(2), seen)].into() };
            violated(vec![reads_are_fresh()], &[changed, (begun, 1, Probe::Begin { op }), (9, 1, read)])
        };
        assert_eq!(reads(6, 3), [""; 0]);
        assert_eq!(reads(4, 2), [""; 0], "the read began before");
        assert_eq!(reads(6, 2), ["reads-are-fresh"]);
    }
}

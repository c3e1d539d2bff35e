//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first. A missing probe never violates an invariant.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId, SmallMap, Time};
use rashomon_kit::kv::Fingerprint;
use rashomon_kit::{Claims, all_equal, remember};

use super::protocol::{Ballot, Probe, Slot, Value};

/// All invariants of multi-Paxos.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        agreement(),
        validity(),
        chosen_is_kept(),
        one_value_per_ballot(),
        promises_never_fall(),
        nothing_below_promise(),
        answers_survive(),
        votes_are_kept(),
        states_agree(),
        applied_in_order(),
        progress_is_kept(),
        all_caught_up(),
        proposals_end(),
        leader_is_highest(),
    ]
}

fn all_caught_up() -> Invariant<Probe> {
    Invariant::once_recovered(
        "all-caught-up",
        "once the faults are over, every node learns all that is chosen (2.3)",
        |status| {
            all_equal(status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { applied, .. } => Some((*node, *applied)),
                _ => None,
            }))?;
            Fingerprint::all_equal(status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { state, .. } => Some((*node, state)),
                _ => None,
            }))
        },
    )
}

fn proposals_end() -> Invariant<Probe> {
    Invariant::once_recovered(
        "proposals-end",
        "once the faults are over, every proposal of a leader is chosen and answered (2.4)",
        |status| {
            status.iter().try_for_each(|(node, probe)| match probe {
                Probe::Status { pending: Some(slot), .. } => Err(format!("{node} waits for slot {slot}")),
                _ => Ok(()),
            })
        },
    )
}

/// Checks that after recovery no node has promised a ballot above the leader's. Such a leader could prevent
/// an election with its heartbeats, although acceptors refuse its proposals.
fn leader_is_highest() -> Invariant<Probe> {
    Invariant::once_recovered(
        "leader-is-highest",
        "once the faults are over, no acceptor has promised a ballot above that of a leader (2.4)",
        |status| {
            let nodes = status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { promised, leads, .. } => Some((*promised, *node, *leads)),
                _ => None,
            });
            match (nodes.clone().filter(|(.., leads)| *leads).min(), nodes.max()) {
                (Some((ballot, leader, _)), Some((highest, node, _))) if ballot < highest => {
                    Err(format!("{leader} leads in ballot {ballot}, and {node} has promised {highest}"))
                }
                _ => Ok(()),
            }
        },
    )
}

fn agreement() -> Invariant<Probe> {
    let mut chosen: BTreeMap<Slot, (Value, NodeId)> = BTreeMap::new();
    Invariant::new("agreement", "only a single value is chosen for a slot (2.1)", move |_, node, probe| {
        let (Probe::Chosen { slot, value, .. } | Probe::Learn { slot, value, .. }) = probe else {
            return Ok(());
        };
        let (first, other) = &*remember(&mut chosen, *slot, || (value.clone(), node));
        if first == value {
            return Ok(());
        }
        Err(format!(
            "for slot {slot}, {first} is chosen according to {other}, and {value} according to {node}"
        ))
    })
}

fn validity() -> Invariant<Probe> {
    // By slot and ballot of origin: the value that this ballot proposed, and the one that was chosen.
    let mut proposed: BTreeMap<(Slot, Ballot), Value> = BTreeMap::new();
    let mut chosen: BTreeMap<(Slot, Ballot), Value> = BTreeMap::new();
    Invariant::new(
        "validity",
        "only a value that has been proposed may be chosen (2.1): the one that its ballot of origin proposed",
        move |_, node, probe| {
            let (slot, origin, value, reported, other) = match probe {
                Probe::Propose { slot, ballot, origin, value, .. } if ballot == origin => {
                    (*slot, *origin, value, &mut proposed, &chosen)
                }
                Probe::Chosen { slot, origin, value, .. } | Probe::Learn { slot, origin, value } => {
                    (*slot, *origin, value, &mut chosen, &proposed)
                }
                _ => return Ok(()),
            };
            let latest = remember(reported, (slot, origin), || value.clone());
            if latest != value {
                latest.clone_from(value);
            }
            match other.get(&(slot, origin)) {
                Some(known) if known != value => Err(format!(
                    "for slot {slot}, the proposed and the chosen value of ballot {origin} differ: {known}, and {value} \
                     according to {node}"
                )),
                _ => Ok(()),
            }
        },
    )
}

fn chosen_is_kept() -> Invariant<Probe> {
    // The lowest ballot in which a value was chosen, and the value.
    let mut chosen: BTreeMap<Slot, (Ballot, Value)> = BTreeMap::new();
    // The value that each ballot proposed.
    let mut proposed: BTreeMap<Slot, BTreeMap<Ballot, Value>> = BTreeMap::new();
    Invariant::new(
        "chosen-is-kept",
        "if a value is chosen, then every proposal of a higher ballot for that slot has that value (P2b, 2.2)",
        move |_, _, probe| {
            let slot = match probe {
                Probe::Chosen { slot, ballot, value, .. } => {
                    let lowest = remember(&mut chosen, *slot, || (*ballot, value.clone()));
                    if *ballot < lowest.0 {
                        *lowest = (*ballot, value.clone());
                    }
                    slot
                }
                Probe::Propose { slot, ballot, value, .. } => {
                    remember(&mut proposed, *slot, BTreeMap::new).insert(*ballot, value.clone());
                    slot
                }
                _ => return Ok(()),
            };
            let (Some((ballot, value)), Some(proposed)) = (chosen.get(slot), proposed.get(slot)) else {
                return Ok(());
            };
            match proposed.iter().find(|(later, other)| *later > ballot && *other != value) {
                Some((later, other)) => Err(format!(
                    "for slot {slot}, ballot {ballot} chose {value}, and ballot {later} proposed {other}"
                )),
                None => Ok(()),
            }
        },
    )
}

fn one_value_per_ballot() -> Invariant<Probe> {
    let mut values: BTreeMap<(Slot, Ballot), (Value, NodeId)> = BTreeMap::new();
    Invariant::new(
        "one-value-per-ballot",
        "different proposals have different numbers, so a ballot has one value for a slot (2.2)",
        move |_, node, probe| {
            let (Probe::Propose { slot, ballot, value, .. } | Probe::Accept { slot, ballot, value }) = probe
            else {
                return Ok(());
            };
            let (first, other) = &*remember(&mut values, (*slot, *ballot), || (value.clone(), node));
            if first == value {
                return Ok(());
            }
            Err(format!(
                "ballot {ballot} has two values for slot {slot}: {first} at {other}, and {value} at {node}"
            ))
        },
    )
}

fn promises_never_fall() -> Invariant<Probe> {
    let mut promised: SmallMap<NodeId, Ballot> = SmallMap::new();
    Invariant::new(
        "promises-never-fall",
        "the ballot that an acceptor has promised never falls, also when it restarts (2.2, 2.5)",
        move |_, node, probe| {
            let highest = promised.entry(node).or_default();
            let ballot = match probe {
                Probe::Boot { promised, .. } => promised,
                // A proposer counts its own promise of each ballot that it begins.
                Probe::Promise { ballot } | Probe::Prepare { ballot } => ballot,
                // Whether the acceptor may accept in this ballot is checked by `nothing-below-promise`.
                Probe::Accept { ballot, .. } => (&*highest).max(ballot),
                _ => return Ok(()),
            };
            if ballot < highest {
                return Err(format!("{node} has promised ballot {ballot} after ballot {highest}"));
            }
            *highest = *ballot;
            Ok(())
        },
    )
}

fn nothing_below_promise() -> Invariant<Probe> {
    let mut promised: SmallMap<NodeId, Ballot> = SmallMap::new();
    Invariant::new(
        "nothing-below-promise",
        "an acceptor accepts a proposal only if it has not promised a higher ballot (P1a, 2.2)",
        move |_, node, probe| {
            let (Probe::Promise { ballot } | Probe::Accept { ballot, .. }) = probe else { return Ok(()) };
            let highest = promised.entry(node).or_default();
            if matches!(probe, Probe::Accept { .. }) && ballot < highest {
                return Err(format!(
                    "{node} accepted a value in ballot {ballot} after it had promised ballot {highest}"
                ));
            }
            *highest = *(&*highest).max(ballot);
            Ok(())
        },
    )
}

/// Checks that every promise or vote that was counted towards a quorum was really given, and survives a
/// restart of the acceptor.
fn answers_survive() -> Invariant<Probe> {
    // What each acceptor reports: the highest ballot that it promised, and the last slot of which it knows.
    let mut acceptors: SmallMap<NodeId, (Ballot, Slot)> = SmallMap::new();
    // What others counted: a promise of a ballot, or a vote for a slot.
    let mut counted: Claims<(Ballot, Slot)> = Claims::default();
    let mut latest: SmallMap<NodeId, (Ballot, Slot, Time)> = SmallMap::new();
    Invariant::new(
        "answers-survive",
        "an acceptor has promised and accepted what others count, and remembers it when it restarts (2.5)",
        move |at, node, probe| {
            let mut count = |acceptors: &[NodeId], ballot: Ballot, slot: Slot| {
                for acceptor in acceptors {
                    counted.add(*acceptor, at, (ballot, slot));
                    let (highest, last, since) = latest.entry(*acceptor).or_default();
                    (*highest, *last, *since) = ((*highest).max(ballot), (*last).max(slot), at.max(*since));
                }
            };
            match probe {
                Probe::Leader { ballot, promised } => count(promised, *ballot, Slot(0)),
                Probe::Chosen { slot, ballot, accepted, .. } => count(accepted, *ballot, *slot),
                _ => {}
            }
            let due = counted.due(node, at);
            let known = acceptors.entry(node).or_default();
            let before = *known;
            match probe {
                Probe::Boot { promised, base, votes, applied } => {
                    let accepted = votes.last().map_or(base, |(slots, _)| slots.end());
                    *known = (*promised, *accepted.max(applied));
                    return match latest.get(&node) {
                        Some((ballot, slot, since))
                            if *since < at && (known.0 < *ballot || known.1 < *slot) =>
                        {
                            Err(format!(
                                "answers of {node} counted up to ballot {ballot} and slot {slot}; it restarts with ballot \
                                 {promised} and slot {accepted}"
                            ))
                        }
                        _ => Ok(()),
                    };
                }
                Probe::Promise { ballot } => known.0 = known.0.max(*ballot),
                Probe::Accept { slot, ballot, .. } => *known = (known.0.max(*ballot), known.1.max(*slot)),
                Probe::Apply { slot, .. } | Probe::Restore { slot, .. } => known.1 = known.1.max(*slot),
                _ => {}
            }
            match due.iter().find(|(ballot, slot)| before.0 < *ballot || before.1 < *slot) {
                Some((ballot, slot)) => Err(format!(
                    "an answer of {node} counted in ballot {ballot} for slot {slot}, when it had promised ballot {} and knew \
                     slots up to {}",
                    before.0, before.1
                )),
                None => Ok(()),
            }
        },
    )
}

/// Checks that no vote is lost in a restart or ignored by a new leader. Any vote may be the only evidence
/// that a value is chosen, so only a vote of a higher ballot may replace it.
fn votes_are_kept() -> Invariant<Probe> {
    // The ballot of the last vote of each acceptor, and the quorum of each leader.
    let mut voted: BTreeMap<(Slot, NodeId), Ballot> = BTreeMap::new();
    let mut quorums: BTreeMap<Ballot, Vec<NodeId>> = BTreeMap::new();
    Invariant::new(
        "votes-are-kept",
        "an acceptor restarts with all votes that it has not discarded (2.5), and a leader adopts the highest vote of its \
         quorum (P2c, 2.2)",
        move |_, node, probe| {
            let mut lost = None;
            match probe {
                Probe::Accept { slot, ballot, .. } => {
                    *remember(&mut voted, (*slot, node), || *ballot) = *ballot;
                }
                Probe::Leader { ballot, promised } => {
                    remember(&mut quorums, *ballot, Vec::new).clone_from(promised);
                }
                Probe::Boot { base, votes: restored, .. } => {
                    lost = voted.range((base.next(), node)..).find(|((slot, acceptor), ballot)| {
                        *acceptor == node
                            && !restored.iter().any(|(range, kept)| range.contains(slot) && kept >= *ballot)
                    });
                }
                Probe::Propose { slot, ballot, adopted, .. } => {
                    let quorum = quorums.get(ballot).into_iter().flatten();
                    let mut reported = quorum.filter_map(|acceptor| voted.get_key_value(&(*slot, *acceptor)));
                    lost = reported.find(|(_, earlier)| *earlier < ballot && *adopted < Some(**earlier));
                }
                _ => {}
            }
            let Some(((slot, acceptor), ballot)) = lost else { return Ok(()) };
            let action = if matches!(probe, Probe::Boot { .. }) { "restarts" } else { "proposes" };
            Err(format!("for slot {slot}, {node} {action} without the vote of {acceptor} in ballot {ballot}"))
        },
    )
}

fn states_agree() -> Invariant<Probe> {
    let mut states: BTreeMap<Slot, (Fingerprint, NodeId)> = BTreeMap::new();
    Invariant::new(
        "states-agree",
        "all servers end up with the same state after the same sequence of commands (3)",
        move |_, node, probe| {
            let (Probe::Apply { slot, state } | Probe::Restore { slot, state }) = probe else {
                return Ok(());
            };
            let (first, other) = &*remember(&mut states, *slot, || (state.clone(), node));
            let Some(difference) = first.difference(other, state, node) else { return Ok(()) };
            Err(format!("{other} and {node} have different states after slot {slot}: {difference}"))
        },
    )
}

fn applied_in_order() -> Invariant<Probe> {
    let mut applied: SmallMap<NodeId, Slot> = SmallMap::new();
    Invariant::new(
        "applied-in-order",
        "a node applies the slots in order, and its state never goes back (3)",
        move |_, node, probe| match probe {
            Probe::Boot { applied: slot, .. } => {
                applied.insert(node, *slot);
                Ok(())
            }
            Probe::Restore { slot, .. } => match applied.insert(node, *slot) {
                Some(last) if *slot < last => Err(format!(
                    "{node} installed a snapshot up to slot {slot} after it had applied slot {last}"
                )),
                _ => Ok(()),
            },
            Probe::Apply { slot, .. } => match applied.insert(node, *slot) {
                Some(last) if *slot != last.next() => {
                    Err(format!("{node} applied slot {slot} right after slot {last}"))
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        },
    )
}

/// Checks that a node applies the values that it has learned, and restarts with its last snapshot. Learned
/// values are not sent to it again, and the snapshot is its only record of the discarded votes.
fn progress_is_kept() -> Invariant<Probe> {
    // For each node: its last snapshot, its last applied slot, and the later slots that it knows to be
    // chosen.
    let mut nodes: SmallMap<NodeId, (Slot, Slot, BTreeSet<Slot>)> = SmallMap::new();
    Invariant::new(
        "progress-is-kept",
        "a node applies a chosen value as soon as it has all earlier ones, and restarts with its last snapshot (3)",
        move |_, node, probe| {
            let (snapshot, last, learned) = nodes.entry(node).or_default();
            match probe {
                Probe::Boot { applied, .. } => {
                    (*last, *learned) = (*applied, BTreeSet::new());
                    if applied < snapshot {
                        return Err(format!("{node} restarts without its snapshot up to slot {snapshot}"));
                    }
                }
                Probe::Chosen { slot, .. } | Probe::Learn { slot, .. } => drop(learned.insert(*slot)),
                Probe::Apply { slot, .. } => (*last, *learned) = (*slot, learned.split_off(slot)),
                Probe::Restore { slot, .. } => (*snapshot, *last) = (*slot, *slot),
                Probe::Snapshot { slot } => *snapshot = *slot,
                _ if learned.contains(&last.next()) => {
                    return Err(format!("{node} has learned slot {}, and does not apply it", last.next()));
                }
                _ => {}
            }
            Ok(())
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::kv::{Command, Digest, Proposal};
    use rashomon_kit::testing::{not_recovered, violated};

    use super::*;
    use crate::paxos::Operation;

    const SLOT: Slot = Slot(3);

    /// The names of the invariants that these probes violate.
    fn check(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        violated(all(), &probes)
    }

    /// The ballot of a round, which n1 began.
    fn ballot(round: u64) -> Ballot {
        Ballot { round, node: NodeId(1) }
    }

    /// A value that differs from those with other numbers.
    fn numbered(number: u64) -> Value {
        let command = Command::Write { key: "x".to_owned(), value: number as i64 };
        Value { origin: ballot(1), operation: Operation::Run(Proposal { id: None, command }) }
    }

    fn propose(round: u64, origin: u64, value: u64) -> Probe {
        let (adopted, origin) = ((origin < round).then_some(ballot(origin)), ballot(origin));
        Probe::Propose { slot: SLOT, ballot: ballot(round), origin, value: numbered(value), adopted }
    }

    fn accept(round: u64, value: u64) -> Probe {
        Probe::Accept { slot: SLOT, ballot: ballot(round), value: numbered(value) }
    }

    fn chosen(slot: Slot, round: u64, value: u64) -> Probe {
        let accepted = Vec::new();
        Probe::Chosen { slot, ballot: ballot(round), origin: ballot(1), value: numbered(value), accepted }
    }

    fn promise(round: u64) -> Probe {
        Probe::Promise { ballot: ballot(round) }
    }

    fn boot(round: u64, applied: u64) -> Probe {
        Probe::Boot { promised: ballot(round), base: Slot(applied), votes: vec![], applied: Slot(applied) }
    }

    fn apply(slot: u64, value: u64) -> Probe {
        Probe::Apply { slot: Slot(slot), state: Digest(value).into() }
    }

    fn restore(slot: u64, value: u64) -> Probe {
        Probe::Restore { slot: Slot(slot), state: Digest(value).into() }
    }

    #[test]
    fn two_values_chosen_for_a_slot() {
        let after = |probe: Probe| check(&[(1, chosen(SLOT, 1, 7)), (2, probe)]);
        assert_eq!(after(chosen(SLOT, 2, 7)), [""; 0]);
        assert_eq!(after(chosen(Slot(4), 2, 8)), [""; 0]);
        assert_eq!(after(chosen(SLOT, 2, 8)), ["agreement"]);
        assert_eq!(after(Probe::Learn { slot: SLOT, origin: ballot(1), value: numbered(8) }), ["agreement"]);
    }

    #[test]
    fn a_value_that_was_not_proposed() {
        assert_eq!(check(&[(1, propose(1, 1, 7)), (2, chosen(SLOT, 2, 7))]), [""; 0]);
        assert_eq!(check(&[(1, propose(1, 1, 7)), (2, chosen(SLOT, 1, 8))]), ["validity"]);
        assert_eq!(check(&[(2, chosen(SLOT, 1, 8)), (1, propose(1, 1, 7))]), ["validity"], "in any order");
        assert_eq!(check(&[(2, chosen(SLOT, 1, 8))]), [""; 0], "a probe is missing");
    }

    #[test]
    fn a_proposal_that_differs_from_the_chosen_value() {
        let chosen = (1, chosen(SLOT, 2, 7));
        assert_eq!(check(&[chosen.clone(), (2, propose(3, 1, 7))]), [""; 0]);
        assert_eq!(check(&[chosen.clone(), (2, propose(1, 0, 8))]), [""; 0], "a lower ballot");
        assert_eq!(check(&[chosen.clone(), (2, propose(3, 0, 8))]), ["chosen-is-kept"]);
        assert_eq!(check(&[(2, propose(3, 0, 8)), chosen]), ["chosen-is-kept"], "in any order");
    }

    #[test]
    fn two_values_in_one_ballot() {
        let after = |probe: Probe| check(&[(1, accept(1, 7)), (2, probe)]);
        assert_eq!(after(accept(1, 7)), [""; 0]);
        assert_eq!(after(accept(2, 8)), [""; 0]);
        assert_eq!(after(accept(1, 8)), ["one-value-per-ballot"]);
        assert_eq!(after(propose(1, 0, 8)), ["one-value-per-ballot"]);
    }

    #[test]
    fn a_promise_that_falls() {
        assert_eq!(check(&[(1, promise(2)), (1, boot(2, 0)), (2, boot(1, 0))]), [""; 0]);
        assert_eq!(check(&[(1, promise(2)), (1, boot(1, 0))]), ["promises-never-fall"]);
        assert_eq!(check(&[(1, accept(2, 7)), (1, promise(1))]), ["promises-never-fall"]);
        let begin = Probe::Prepare { ballot: ballot(1) };
        assert_eq!(check(&[(1, promise(2)), (1, begin)]), ["promises-never-fall"]);
    }

    #[test]
    fn a_value_accepted_below_the_promise() {
        assert_eq!(check(&[(1, promise(1)), (1, accept(1, 7))]), [""; 0]);
        assert_eq!(check(&[(2, promise(2)), (1, accept(1, 7))]), [""; 0]);
        assert_eq!(check(&[(1, promise(2)), (1, accept(1, 7))]), ["nothing-below-promise"]);
    }

    #[test]
    fn answers_that_are_forgotten() {
        let acceptors = vec![NodeId(1), NodeId(2)];
        let leader = (5, 1, Probe::Leader { ballot: ballot(3), promised: acceptors.clone() });
        let (origin, value) = (ballot(3), numbered(7));
        let chosen = Probe::Chosen { slot: SLOT, ballot: origin, origin, value, accepted: acceptors };
        let restart = |at, node, round, accepted| {
            let boot = boot(round, accepted);
            violated(vec![answers_survive()], &[leader.clone(), (5, 1, chosen.clone()), (at, node, boot)])
        };
        assert_eq!([restart(6, 2, 3, 3), restart(6, 3, 0, 0), restart(4, 2, 0, 0)], [[""; 0]; 3]);
        assert_eq!([restart(6, 2, 2, 3), restart(6, 2, 3, 2)], [["answers-survive"]; 2]);
    }

    #[test]
    fn a_vote_that_is_lost_or_ignored() {
        let leader = (1, Probe::Leader { ballot: ballot(3), promised: vec![NodeId(1)] });
        let after = |acceptor, probe| check(&[(acceptor, accept(2, 7)), leader.clone(), (1, probe)]);
        let restart = |round| {
            let votes = vec![(SLOT..=SLOT, ballot(round))];
            Probe::Boot { promised: ballot(3), base: Slot(0), votes, applied: Slot(0) }
        };
        for probe in [restart(2), boot(3, 3), propose(3, 2, 7)] {
            assert_eq!(after(1, probe), [""; 0]);
        }
        for probe in [restart(1), boot(3, 2), propose(3, 1, 8), propose(3, 3, 8)] {
            assert_eq!(after(2, probe.clone()), [""; 0], "the vote of another acceptor");
            assert_eq!(after(1, probe), ["votes-are-kept"]);
        }
    }

    #[test]
    fn states_that_differ() {
        let after = |probe: Probe| check(&[(1, apply(5, 7)), (2, probe)]);
        assert_eq!(after(apply(5, 7)), [""; 0]);
        assert_eq!(after(apply(5, 8)), ["states-agree"]);
        assert_eq!(after(restore(5, 8)), ["states-agree"]);
    }

    fn status(slot: u64, pending: Option<Slot>, round: u64, leads: bool) -> Probe {
        Probe::Status {
            applied: Slot(slot),
            state: Digest(slot).into(),
            pending,
            promised: ballot(round),
            leads,
        }
    }

    #[test]
    fn a_leader_below_a_promise() {
        let beside =
            |round, leads| not_recovered(all(), &[status(5, None, 2, false), status(5, None, round, leads)]);
        assert_eq!([beside(1, false), beside(2, true), beside(3, true)], [[""; 0]; 3]);
        assert_eq!(beside(1, true), ["leader-is-highest"]);
    }

    #[test]
    fn progress_that_is_lost() {
        let after =
            |probe| check(&[(1, chosen(SLOT, 1, 7)), (1, restore(2, 7)), (1, probe), (1, promise(1))]);
        assert_eq!([after(apply(3, 8)), after(boot(0, 2))], [[""; 0]; 2]);
        assert_eq!([after(boot(0, 1)), after(chosen(Slot(4), 1, 8))], [["progress-is-kept"]; 2]);
    }

    #[test]
    fn a_node_never_learns_what_is_chosen() {
        let status = |slot, pending| status(slot, pending, 1, false);
        assert_eq!(not_recovered(all(), &[status(5, None), status(5, None)]), [""; 0]);
        assert_eq!(not_recovered(all(), &[status(5, Some(SLOT))]), ["proposals-end"]);
        assert_eq!(not_recovered(all(), &[status(5, None), status(4, None)]), ["all-caught-up"]);
    }

    #[test]
    fn slots_out_of_order() {
        let after = |probe: Probe| check(&[(1, boot(0, 4)), (1, apply(5, 7)), (1, probe)]);
        assert_eq!(after(apply(6, 8)), [""; 0]);
        assert_eq!(after(boot(0, 4)), [""; 0]);
        assert_eq!(after(restore(9, 8)), [""; 0]);
        assert_eq!(after(apply(7, 8)), ["applied-in-order"]);
        assert_eq!(after(restore(4, 8)), ["applied-in-order"]);
    }
}

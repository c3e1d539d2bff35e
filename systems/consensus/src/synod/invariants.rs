//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first. A missing probe never violates an invariant.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId, SmallMap, Time};
use rashomon_kit::{Claims, is_full, remember};

use super::protocol::{Probe, Value};
use crate::paxos::Ballot;

/// The key of a decree, and one of its ballots.
type KeyBallot = (String, Ballot);

/// All invariants of the Synod.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        agreement(),
        chosen_is_kept(),
        highest_is_adopted(),
        one_value_per_ballot(),
        promises_never_fall(),
        nothing_below_promise(),
        answers_survive(),
        votes_survive(),
        ballots_rise(),
        ballots_end(),
    ]
}

fn ballots_end() -> Invariant<Probe> {
    Invariant::once_recovered(
        "ballots-end",
        "once the faults are over, every client gets its answer: competing proposers leave each other time (2.4)",
        |status| {
            let waiting = status.iter().find_map(|(node, probe)| match probe {
                Probe::Status { waiting } => Some((node, waiting.first()?)),
                _ => None,
            });
            waiting.map_or(Ok(()), |(node, key)| Err(format!("a client of {node} still waits for key {key}")))
        },
    )
}

fn agreement() -> Invariant<Probe> {
    let mut chosen: BTreeMap<String, (Value, NodeId)> = BTreeMap::new();
    Invariant::new("agreement", "only a single value is chosen (2.1)", move |_, node, probe| {
        let Probe::Chosen { key, value, .. } = probe else { return Ok(()) };
        let (first, other) = *remember(&mut chosen, key.clone(), || (*value, node));
        if first == *value {
            return Ok(());
        }
        Err(format!("for key {key}, {first} is chosen according to {other}, and {value} according to {node}"))
    })
}

fn chosen_is_kept() -> Invariant<Probe> {
    // The lowest ballot in which a value was chosen, and the value.
    let mut chosen: BTreeMap<String, (Ballot, Value)> = BTreeMap::new();
    let mut proposed: BTreeMap<KeyBallot, Value> = BTreeMap::new();
    Invariant::new(
        "chosen-is-kept",
        "when a value is chosen in a ballot, every higher ballot proposes that value (P2b, 2.2)",
        move |_, _, probe| {
            let key = match probe {
                Probe::Chosen { key, ballot, value, .. } => {
                    let lowest = remember(&mut chosen, key.clone(), || (*ballot, *value));
                    if *ballot < lowest.0 {
                        *lowest = (*ballot, *value);
                    }
                    key
                }
                Probe::Propose { key, ballot, value, .. } => {
                    *remember(&mut proposed, (key.clone(), *ballot), || *value) = *value;
                    key
                }
                _ => return Ok(()),
            };
            let Some((lowest, chosen)) = chosen.get(key) else { return Ok(()) };
            let from_lowest =
                proposed.range((key.clone(), *lowest)..).take_while(|((other, _), _)| other == key);
            match from_lowest
                .skip_while(|((_, ballot), _)| ballot == lowest)
                .find(|(_, value)| *value != chosen)
            {
                None => Ok(()),
                Some(((_, ballot), value)) => Err(format!(
                    "for key {key}, ballot {lowest} chose {chosen}, and ballot {ballot} proposed {value}"
                )),
            }
        },
    )
}

/// Checks that a proposer adopts the value with the highest ballot that any acceptor of its majority had
/// accepted. An acceptor accepts nothing in a lower ballot after its promise, so everything that it accepted
/// below the ballot was in its answer to the proposer.
fn highest_is_adopted() -> Invariant<Probe> {
    // What each acceptor accepted.
    let mut accepted: BTreeMap<(String, NodeId, Ballot), Value> = BTreeMap::new();
    // For each proposal, the acceptors that had promised its ballot, and the ballot whose value it adopted.
    let mut proposed: BTreeMap<KeyBallot, (Vec<NodeId>, Option<Ballot>)> = BTreeMap::new();
    Invariant::new(
        "highest-is-adopted",
        "a ballot proposes the value of the highest lower ballot in which an acceptor of its majority accepted one (P2c, \
         2.2)",
        move |_, node, probe| {
            let overlooked = match probe {
                Probe::Accept { key, ballot, value } => {
                    *remember(&mut accepted, (key.clone(), node, *ballot), || *value) = *value;
                    let of_key =
                        proposed.range((key.clone(), *ballot)..).take_while(|((other, _), _)| other == key);
                    let mut higher = of_key.skip_while(|((_, other), _)| other == ballot);
                    let overlooks = |promised: &[NodeId], adopted: Option<Ballot>| {
                        promised.contains(&node) && adopted < Some(*ballot)
                    };
                    higher
                        .find(|(_, (promised, adopted))| overlooks(promised, *adopted))
                        .map(|((_, proposal), _)| (key, *proposal, node, *ballot, *value))
                }
                Probe::Propose { key, ballot, promised, adopted, .. } => {
                    *remember(&mut proposed, (key.clone(), *ballot), Default::default) =
                        (promised.clone(), *adopted);
                    promised.iter().find_map(|acceptor| {
                        let entry = |ballot| (key.clone(), *acceptor, ballot);
                        let mut below = accepted.range(entry(Ballot::default())..entry(*ballot));
                        let ((.., highest), value) = below.next_back()?;
                        (*adopted < Some(*highest)).then_some((key, *ballot, *acceptor, *highest, *value))
                    })
                }
                _ => None,
            };
            let Some((key, proposal, acceptor, ballot, value)) = overlooked else { return Ok(()) };
            Err(format!(
                "for key {key}, ballot {proposal} had the promise of {acceptor}, and ignored that it had accepted {value} \
                 in ballot {ballot}"
            ))
        },
    )
}

fn one_value_per_ballot() -> Invariant<Probe> {
    let mut values: BTreeMap<KeyBallot, (Value, NodeId)> = BTreeMap::new();
    Invariant::new(
        "one-value-per-ballot",
        "different proposals have different numbers, so a ballot has one value (2.2)",
        move |_, node, probe| {
            let (Probe::Propose { key, ballot, value, .. } | Probe::Accept { key, ballot, value }) = probe
            else {
                return Ok(());
            };
            let (first, other) = *remember(&mut values, (key.clone(), *ballot), || (*value, node));
            if first == *value {
                return Ok(());
            }
            Err(format!(
                "for key {key}, ballot {ballot} has two values: {first} at {other}, and {value} at {node}"
            ))
        },
    )
}

fn promises_never_fall() -> Invariant<Probe> {
    let mut promises: BTreeMap<(String, NodeId), Ballot> = BTreeMap::new();
    Invariant::new(
        "promises-never-fall",
        "the ballot that an acceptor has promised never falls, also not in a restart (2.2, 2.5)",
        move |_, node, probe| {
            // To accept in a ballot is also to promise it. `nothing-below-promise` checks whether the
            // acceptor may.
            let (Probe::Promise { key, ballot }
            | Probe::Accept { key, ballot, .. }
            | Probe::Restore { key, promised: ballot, .. }) = probe
            else {
                return Ok(());
            };
            let highest = remember(&mut promises, (key.clone(), node), || *ballot);
            if ballot < highest && !matches!(probe, Probe::Accept { .. }) {
                return Err(format!("for key {key}, {node} promised ballot {ballot} after ballot {highest}"));
            }
            *highest = (*highest).max(*ballot);
            Ok(())
        },
    )
}

fn nothing_below_promise() -> Invariant<Probe> {
    // The highest ballot that each acceptor promised, or in which it accepted.
    let mut promises: BTreeMap<(String, NodeId), Ballot> = BTreeMap::new();
    Invariant::new(
        "nothing-below-promise",
        "an acceptor accepts a proposal only if it has not promised a higher ballot (P1a, 2.2)",
        move |_, node, probe| {
            let (Probe::Promise { key, ballot } | Probe::Accept { key, ballot, .. }) = probe else {
                return Ok(());
            };
            let highest = remember(&mut promises, (key.clone(), node), || *ballot);
            if ballot < highest && matches!(probe, Probe::Accept { .. }) {
                return Err(format!(
                    "for key {key}, {node} accepted a value in ballot {ballot} after it had promised ballot {highest}"
                ));
            }
            *highest = (*highest).max(*ballot);
            Ok(())
        },
    )
}

/// The answers that others have counted, until the probes of their acceptor must show them.
#[derive(Default)]
struct CountedAnswers {
    claims: Claims<KeyBallot>,
    /// For each process that has started from a snapshot, the keys that it has reported so far.
    reported: SmallMap<NodeId, BTreeSet<String>>,
}

impl CountedAnswers {
    /// The answers of a node that its probes before this one must show. A process that has died may have lost
    /// its last probes, so a key counts only once the next process has reported it.
    fn due(&mut self, at: Time, node: NodeId, probe: &Probe) -> Vec<KeyBallot> {
        let mut due = self.claims.due(node, at);
        match (probe, self.reported.get_mut(&node)) {
            (Probe::Boot, _) | (Probe::Restore { .. }, None) => {
                self.reported.remove(&node);
                due.clear();
            }
            (Probe::BootFromSnapshot, _) => {
                self.reported.insert(node, BTreeSet::new());
                due.clear();
            }
            (_, Some(reported)) => {
                due.retain(|(key, _)| reported.contains(key));
                if let Probe::Restore { key, .. } = probe {
                    reported.insert(key.clone());
                }
            }
            (_, None) => {}
        }
        due
    }
}

/// Checks that every promise or vote that was counted towards a quorum was really given, and survives a
/// restart of the acceptor.
fn answers_survive() -> Invariant<Probe> {
    // For each acceptor and key: the highest ballot that counted its answer, and when that was.
    let mut counted: BTreeMap<(NodeId, String), (Ballot, Time)> = BTreeMap::new();
    // The highest ballot of each acceptor and key, and the answers that others counted.
    let mut answered: BTreeMap<(NodeId, String), Ballot> = BTreeMap::new();
    let mut answers = CountedAnswers::default();
    // The keys that a node has restored since its last start.
    let mut restored: BTreeSet<(NodeId, String)> = BTreeSet::new();
    Invariant::new(
        "answers-survive",
        "an acceptor has given the answers that others count, and remembers them when it restarts (2.5)",
        move |at, node, probe| {
            let due = answers.due(at, node, probe);
            let known = |(key, ballot): &&(String, Ballot)| {
                answered.get(&(node, key.clone())).map_or(is_full(&answered), |highest| highest >= ballot)
            };
            if let Some((key, ballot)) = due.iter().find(|claim| !known(claim)) {
                return Err(format!(
                    "for key {key}, an answer of {node} counted in ballot {ballot}, for which it had not given one"
                ));
            }
            let (key, ballot, acceptors) = match probe {
                Probe::Promise { key, ballot } | Probe::Accept { key, ballot, .. } => {
                    let highest = remember(&mut answered, (node, key.clone()), || *ballot);
                    *highest = (*highest).max(*ballot);
                    return Ok(());
                }
                Probe::Propose { key, ballot, promised, .. } => (key, ballot, promised),
                Probe::Chosen { key, ballot, accepted, .. } => (key, ballot, accepted),
                Probe::Restore { key, promised, .. } => {
                    let key = (node, key.clone());
                    if let Some((ballot, since)) = counted.get(&key)
                        && *since < at
                        && promised < ballot
                    {
                        return Err(format!(
                            "for key {}, an answer of {node} counted in ballot {ballot}, and {node} restarts with {promised}",
                            key.1
                        ));
                    }
                    *remember(&mut answered, key.clone(), || *promised) = *promised;
                    restored.extend((!answers.reported.contains_key(&node)).then_some(key));
                    return Ok(());
                }
                Probe::Boot => {
                    let keys =
                        counted.range((node, String::new())..).take_while(|((other, _), _)| *other == node);
                    let mut forgotten =
                        keys.filter(|(key, (_, since))| *since < at && !restored.contains(*key));
                    let found = forgotten.next().map(|((_, key), (ballot, _))| {
                        format!("for key {key}, an answer of {node} counted in ballot {ballot}, and {node} has forgotten it")
                    });
                    restored.retain(|(other, _)| *other != node);
                    return found.map_or(Ok(()), Err);
                }
                Probe::BootFromSnapshot => {
                    restored.retain(|(other, _)| *other != node);
                    return Ok(());
                }
                Probe::Prepare { .. } | Probe::Status { .. } => return Ok(()),
            };
            for acceptor in acceptors {
                answers.claims.add(*acceptor, at, (key.clone(), *ballot));
                let latest = remember(&mut counted, (*acceptor, key.clone()), || (*ballot, at));
                *latest = (*latest).max((*ballot, at));
            }
            Ok(())
        },
    )
}

/// Checks that every vote that a learner counted was really cast, and that an acceptor restarts with its last
/// vote. `answers-survive` is not enough: it is satisfied by a promise of the same ballot, but only a vote
/// shows later proposers what may be chosen.
fn votes_survive() -> Invariant<Probe> {
    // The ballot in which each acceptor accepted last. Like the acceptors, it keeps every key.
    let mut last: BTreeMap<(NodeId, String), Option<Ballot>> = BTreeMap::new();
    let mut votes = CountedAnswers::default();
    Invariant::new(
        "votes-survive",
        "an acceptor has cast the votes that learners count, and remembers its last vote when it restarts (2.5)",
        move |at, node, probe| {
            let mut missing = votes.due(at, node, probe).into_iter().find(|(key, ballot)| {
                last.get(&(node, key.clone())).is_none_or(|vote| *vote < Some(*ballot))
            });
            match probe {
                Probe::Accept { key, ballot, .. } => {
                    last.insert((node, key.clone()), Some(*ballot));
                }
                Probe::Restore { key, accepted, .. } => {
                    let before = last.insert((node, key.clone()), *accepted).flatten();
                    missing = before.filter(|_| *accepted < before).map(|ballot| (key.clone(), ballot));
                }
                Probe::Chosen { key, ballot, accepted, .. } => {
                    for acceptor in accepted {
                        votes.claims.add(*acceptor, at, (key.clone(), *ballot));
                    }
                }
                _ => {}
            }
            let Some((key, ballot)) = missing else { return Ok(()) };
            Err(format!("for key {key}, the vote of {node} in ballot {ballot} is not on its disk"))
        },
    )
}

fn ballots_rise() -> Invariant<Probe> {
    // The highest ballot of each node, and whether the node began it. It promises its own ballot first.
    let mut ballots: BTreeMap<(String, NodeId), (Ballot, bool)> = BTreeMap::new();
    Invariant::new(
        "ballots-rise",
        "a node begins a ballot above all others that it began or promised, so it never uses one twice (2.5)",
        move |_, node, probe| {
            let (Probe::Prepare { key, ballot } | Probe::Promise { key, ballot }) = probe else {
                return Ok(());
            };
            let begins = matches!(probe, Probe::Prepare { .. });
            let highest = remember(&mut ballots, (key.clone(), node), Default::default);
            if begins && (*ballot, begins) <= *highest {
                return Err(format!("for key {key}, {node} began ballot {ballot} after {}", highest.0));
            }
            *highest = (*highest).max((*ballot, begins));
            Ok(())
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing;

    use super::*;

    fn violated(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        testing::violated(all(), &probes)
    }

    fn ballot(round: u64, node: u16) -> Ballot {
        Ballot { round, node: NodeId(node) }
    }

    fn chosen(key: &str, ballot: Ballot, value: i64) -> Probe {
        Probe::Chosen { key: key.into(), ballot, value: Value(value), accepted: Vec::new() }
    }

    fn accept(ballot: Ballot, value: i64) -> Probe {
        Probe::Accept { key: "x".into(), ballot, value: Value(value) }
    }

    fn promise(key: &str, ballot: Ballot) -> Probe {
        Probe::Promise { key: key.into(), ballot }
    }

    fn propose(ballot: Ballot, value: i64, promised: &[u16], adopted: Option<Ballot>) -> Probe {
        let promised = promised.iter().copied().map(NodeId).collect();
        Probe::Propose { key: "x".into(), ballot, value: Value(value), promised, adopted }
    }

    #[test]
    fn two_values_are_chosen() {
        let then = |second: Probe| violated(&[(1, chosen("x", ballot(1, 1), 7)), (2, second)]);
        assert_eq!(then(chosen("x", ballot(2, 2), 7)), [""; 0]);
        assert_eq!(then(chosen("y", ballot(2, 2), 8)), [""; 0], "for different keys");
        assert_eq!(then(chosen("x", ballot(2, 2), 8)), ["agreement"]);
    }

    #[test]
    fn a_proposal_differs_from_the_chosen_value() {
        let chosen = (1, chosen("x", ballot(2, 1), 7));
        let propose = |round, value| (2, propose(ballot(round, 2), value, &[], None));
        assert_eq!(violated(&[chosen.clone(), propose(3, 7)]), [""; 0]);
        assert_eq!(violated(&[chosen.clone(), propose(1, 8)]), [""; 0], "a lower ballot");
        assert_eq!(violated(&[chosen.clone(), propose(3, 8)]), ["chosen-is-kept"]);
        assert_eq!(violated(&[propose(3, 8), chosen]), ["chosen-is-kept"], "in any order");
    }

    #[test]
    fn a_proposal_ignores_an_accepted_value() {
        let accept = (4, accept(ballot(2, 3), 8));
        let propose = |round, promised: &[u16], adopted| (2, propose(ballot(round, 2), 7, promised, adopted));
        let (low, high) = (Some(ballot(1, 1)), Some(ballot(2, 4)));
        assert_eq!(violated(&[accept.clone(), propose(3, &[1, 2, 5], low)]), [""; 0], "n4 did not promise");
        assert_eq!(violated(&[accept.clone(), propose(2, &[1, 2, 4], low)]), [""; 0], "n4 accepted later");
        assert_eq!(
            violated(&[accept.clone(), propose(3, &[1, 2, 4], high)]),
            [""; 0],
            "a higher ballot is adopted"
        );
        assert_eq!(violated(&[accept.clone(), propose(3, &[1, 2, 4], low)]), ["highest-is-adopted"]);
        assert_eq!(violated(&[propose(3, &[1, 2, 4], None), accept]), ["highest-is-adopted"], "in any order");
    }

    #[test]
    fn a_ballot_has_two_values() {
        let then = |second: Probe| violated(&[(1, accept(ballot(1, 1), 7)), (2, second)]);
        assert_eq!(then(accept(ballot(1, 1), 7)), [""; 0]);
        assert_eq!(then(accept(ballot(2, 1), 8)), [""; 0]);
        assert_eq!(then(accept(ballot(1, 1), 8)), ["one-value-per-ballot"]);
        assert_eq!(then(propose(ballot(1, 1), 8, &[], None)), ["one-value-per-ballot"]);
    }

    #[test]
    fn a_promise_falls() {
        let then = |node, second: Probe| violated(&[(1, promise("x", ballot(2, 3))), (node, second)]);
        assert_eq!(then(1, promise("x", ballot(3, 1))), [""; 0]);
        assert_eq!(then(1, promise("y", ballot(1, 1))), [""; 0]);
        assert_eq!(then(2, promise("x", ballot(1, 1))), [""; 0]);
        assert_eq!(then(1, promise("x", ballot(1, 1))), ["promises-never-fall"]);
        let probes = [(1, accept(ballot(2, 3), 7)), (1, promise("x", ballot(1, 1)))];
        assert_eq!(violated(&probes), ["promises-never-fall"], "a vote is a promise");
    }

    #[test]
    fn an_answer_that_counted_is_forgotten() {
        let counted = (5, 2, propose(ballot(3, 2), 7, &[1, 2], None));
        let restart = |at, promised: Option<Ballot>| {
            let restore = |promised| (at, 1, Probe::Restore { key: "x".into(), promised, accepted: None });
            let probes =
                [counted.clone()].into_iter().chain(promised.map(restore)).chain([(at, 1, Probe::Boot)]);
            testing::violated(vec![answers_survive()], &probes.collect::<Vec<_>>())
        };
        assert_eq!(restart(6, Some(ballot(3, 2))), [""; 0]);
        assert_eq!(restart(4, None), [""; 0], "it promised after this start");
        assert_eq!(restart(6, None), ["answers-survive"]);
        // It is missing at the end as well.
        assert_eq!(restart(6, Some(ballot(2, 2)))[0], "answers-survive");
    }

    #[test]
    fn after_a_snapshot_a_vote_is_checked_only_once_its_key_is_reported() {
        let ballot = ballot(1, 1);
        let counted = Probe::Chosen { key: "x".into(), ballot, value: Value(7), accepted: vec![NodeId(1)] };
        let check = |key: &str| {
            let restore = Probe::Restore { key: key.into(), promised: ballot, accepted: None };
            let start = [(1, 1, Probe::BootFromSnapshot), (2, 1, restore)];
            let later = [(3, 2, counted.clone()), (4, 1, promise("z", ballot))];
            testing::violated(vec![votes_survive()], &[start, later].concat())
        };
        assert_eq!(check("y"), [""; 0], "the probes of its vote may be lost");
        assert_eq!(check("x"), ["votes-survive"]);
    }

    #[test]
    fn a_vote_is_not_on_disk() {
        let ballot = ballot(1, 1);
        let check = |first, second| testing::violated(vec![votes_survive()], &[first, (6, 1, second)]);
        let restore = |accepted| Probe::Restore { key: "x".into(), promised: ballot, accepted };
        assert_eq!(check((5, 1, accept(ballot, 7)), restore(Some(ballot))), [""; 0]);
        assert_eq!(check((5, 1, accept(ballot, 7)), restore(None)), ["votes-survive"]);
        let counted = Probe::Chosen { key: "x".into(), ballot, value: Value(7), accepted: vec![NodeId(1)] };
        assert_eq!(check((7, 2, counted.clone()), accept(ballot, 7)), [""; 0]);
        assert_eq!(check((5, 2, counted), accept(ballot, 7)), ["votes-survive"]);
    }

    #[test]
    fn a_ballot_is_used_twice_or_too_low() {
        let begin = (1, Probe::Prepare { key: "x".into(), ballot: ballot(1, 1) });
        assert_eq!(violated(&[(1, promise("x", ballot(1, 1))), begin.clone()]), [""; 0]);
        assert_eq!(violated(&[(1, promise("x", ballot(1, 2))), begin.clone()]), ["ballots-rise"]);
        assert_eq!(violated(&[begin.clone(), begin]), ["ballots-rise"]);
    }

    #[test]
    fn a_client_never_gets_an_answer() {
        let check = |waiting| testing::not_recovered(all(), &[Probe::Status { waiting }]);
        assert_eq!((check(vec![]), check(vec!["x".to_owned()])), (vec![], vec!["ballots-end"]));
    }

    #[test]
    fn a_value_is_accepted_below_the_promise() {
        let after = |node, first: Probe| violated(&[(node, first), (1, accept(ballot(1, 2), 7))]);
        assert_eq!(after(1, promise("x", ballot(1, 2))), [""; 0]);
        assert_eq!(after(2, promise("x", ballot(2, 3))), [""; 0]);
        assert_eq!(after(1, promise("y", ballot(2, 3))), [""; 0]);
        assert_eq!(after(1, promise("x", ballot(2, 3))), ["nothing-below-promise"]);
    }
}

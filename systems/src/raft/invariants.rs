//! What must hold of the nodes, judged by their probes.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported first. A missing
//! probe never violates an invariant.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId, Time};

use super::protocol::{Index, Position, Probe, Term};
use crate::chapter::{Claims, all_equal, names, remember};
use crate::kv::Digest;

/// All invariants of Raft.
pub(crate) fn all() -> Vec<Invariant<Probe>> {
    vec![
        election_safety(),
        one_vote(),
        votes_survive(),
        terms_never_fall(),
        leader_append_only(),
        log_matching(),
        leader_completeness(),
        copies_survive(),
        majority_decides(),
        own_term_first(),
        committed_stays(),
        state_machine_safety(),
        applied_in_order(),
        one_server_at_a_time(),
        all_caught_up(),
    ]
}

fn all_caught_up() -> Invariant<Probe> {
    Invariant::once_recovered(
        "all-caught-up",
        "once the faults are over, every node gets the whole log, and applies it (5.3)",
        |status| {
            let log = |(node, probe): (&NodeId, &&Probe)| match probe {
                Probe::Status { last, applied, digest } => Some((*node, (*last, *applied, *digest))),
                _ => None,
            };
            all_equal(status.iter().filter_map(log))?;
            let open = status.iter().filter_map(log).find(|(_, (last, applied, _))| last.index != *applied);
            open.map_or(Ok(()), |(node, (last, applied, _))| {
                Err(format!("{node} has applied its log up to {applied}, and it ends at {last:?}"))
            })
        },
    )
}

fn election_safety() -> Invariant<Probe> {
    let mut leaders: BTreeMap<Term, NodeId> = BTreeMap::new();
    Invariant::new(
        "election-safety",
        "at most one leader can be elected in a given term (5.2)",
        move |_, node, probe| {
            let Probe::Leader { term, .. } = probe else { return Ok(()) };
            let first = *remember(&mut leaders, *term, || node);
            if first == node {
                return Ok(());
            }
            Err(format!("{first} and {node} both became leader of term {term}"))
        },
    )
}

fn one_vote() -> Invariant<Probe> {
    let mut votes: BTreeMap<(Term, NodeId), NodeId> = BTreeMap::new();
    Invariant::new(
        "one-vote",
        "a node votes for at most one candidate in a given term, also when it restarts in between (5.2)",
        move |_, node, probe| {
            let Probe::Vote { term, candidate } = probe else { return Ok(()) };
            let first = *remember(&mut votes, (*term, node), || *candidate);
            if first == *candidate {
                return Ok(());
            }
            Err(format!("{node} voted for {first} and for {candidate} in term {term}"))
        },
    )
}

/// A vote that was not given, or that its node sent before it was on disk. The node that it elected counted it.
fn votes_survive() -> Invariant<Probe> {
    // The votes that each node reports, and those that leaders counted.
    let mut votes: BTreeMap<(NodeId, Term), NodeId> = BTreeMap::new();
    let mut counted: Claims<(Term, NodeId)> = Claims::default();
    // For each node, the latest term that began with its vote: when that was, and the leader.
    let mut latest: BTreeMap<NodeId, (Term, Time, NodeId)> = BTreeMap::new();
    Invariant::new(
        "votes-survive",
        "a vote that elects a leader was given, and its node remembers it when it restarts (5.2)",
        move |at, node, probe| {
            let due = counted.due(node, at);
            match probe {
                Probe::Boot { term, vote, .. } => {
                    if let Some(vote) = vote {
                        *remember(&mut votes, (node, *term), || *vote) = *vote;
                    }
                    return match latest.get(&node) {
                        Some((elected, since, leader))
                            if *since < at
                                && (term < elected || term == elected && *vote != Some(*leader)) =>
                        {
                            Err(format!(
                                "the vote of {node} made {leader} the leader of term {elected}, and {node} restarts \
                                 without it"
                            ))
                        }
                        _ => Ok(()),
                    };
                }
                Probe::Vote { term, candidate } => {
                    remember(&mut votes, (node, *term), || *candidate);
                }
                Probe::Leader { term, voters, .. } => {
                    for voter in voters {
                        counted.add(*voter, at, (*term, node));
                        let latest = latest.entry(*voter).or_insert((*term, at, node));
                        *latest = (*latest).max((*term, at, node));
                    }
                }
                _ => {}
            }
            match due.iter().find(|(term, leader)| votes.get(&(node, *term)) != Some(leader)) {
                Some((term, leader)) => Err(format!(
                    "{leader} became leader of term {term} with the vote of {node}, which had not voted for it"
                )),
                None => Ok(()),
            }
        },
    )
}

fn terms_never_fall() -> Invariant<Probe> {
    let mut terms: BTreeMap<NodeId, Term> = BTreeMap::new();
    Invariant::new(
        "terms-never-fall",
        "the term of a node never falls, also when it restarts (5.1)",
        move |_, node, probe| {
            let (Probe::Boot { term, .. }
            | Probe::Follower { term }
            | Probe::Candidate { term }
            | Probe::Vote { term, .. }
            | Probe::Leader { term, .. }) = probe
            else {
                return Ok(());
            };
            let highest = terms.entry(node).or_default();
            if term < highest {
                return Err(format!("{node} is in term {term} after it had reached term {highest}"));
            }
            *highest = *term;
            Ok(())
        },
    )
}

fn leader_append_only() -> Invariant<Probe> {
    let mut led: BTreeSet<(NodeId, Term)> = BTreeSet::new();
    Invariant::new(
        "leader-append-only",
        "a leader never overwrites or deletes entries in its log (5.3)",
        move |_, node, probe| {
            match probe {
                Probe::Leader { term, .. } => {
                    led.insert((node, *term));
                }
                Probe::Truncate { term, from, .. } if led.contains(&(node, *term)) => {
                    return Err(format!(
                        "{node} removed the entries from {from} on in term {term}, which it leads"
                    ));
                }
                _ => {}
            }
            Ok(())
        },
    )
}

fn log_matching() -> Invariant<Probe> {
    // The digest of the log up to an entry, its configuration, and the node that reported it first.
    let mut chains: BTreeMap<Position, (Digest, BTreeSet<NodeId>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "log-matching",
        "logs that contain an entry with the same index and term are identical up to it (5.3)",
        move |_, node, probe| {
            let Probe::Append { index, term, chain, members } = probe else { return Ok(()) };
            let position = Position { term: *term, index: *index };
            let (first, known, other) = &*remember(&mut chains, position, || (*chain, members.clone(), node));
            if known != members {
                return Err(format!("{other} and {node} use different configurations at entry {position}"));
            }
            if first == chain {
                return Ok(());
            }
            Err(format!("the logs of {other} and {node} both have entry {position}, and differ before it"))
        },
    )
}

/// Terms never fall along a log. So a log with an entry ends neither before its index nor in an earlier term.
fn leader_completeness() -> Invariant<Probe> {
    // The last entry that was committed in each term, with the leader.
    let mut committed: BTreeMap<Term, (Position, NodeId)> = BTreeMap::new();
    // The end of the log of each term's leader at its election.
    let mut leaders: BTreeMap<Term, (Position, NodeId)> = BTreeMap::new();
    let check = |during: Term, commit: (Position, NodeId), term: Term, leader: (Position, NodeId)| {
        let ((entry, by), (last, leader)) = (commit, leader);
        if term <= during || last.term >= entry.term && last.index >= entry.index {
            return Ok(());
        }
        Err(format!(
            "{by} committed entry {entry} in term {during}, and {leader} became leader of term {term} with a log \
             that ends at {last}, without it"
        ))
    };
    Invariant::new(
        "leader-completeness",
        "an entry committed in a term is in the logs of the leaders of all later terms (5.4)",
        move |_, node, probe| match probe {
            Probe::Commit { index, term, during, .. } => {
                let commit = (Position { term: *term, index: *index }, node);
                let last = remember(&mut committed, *during, || commit);
                if index.max(&last.0.index) == index {
                    *last = commit;
                }
                let mut later = leaders.range(during.next()..);
                later.try_for_each(|(term, leader)| check(*during, commit, *term, *leader))
            }
            Probe::Leader { term, last, .. } => {
                *remember(&mut leaders, *term, || (*last, node)) = (*last, node);
                let mut earlier = committed.range(..term);
                earlier.try_for_each(|(during, commit)| check(*during, *commit, *term, (*last, node)))
            }
            _ => Ok(()),
        },
    )
}

/// An entry that a node does not have, or that it acknowledged before it was on disk. The leader counted the copy.
fn copies_survive() -> Invariant<Probe> {
    // The end of each log, and the copies that leaders counted.
    let mut ends: BTreeMap<NodeId, Index> = BTreeMap::new();
    let mut counted: Claims<(Index, NodeId)> = Claims::default();
    // For each node, the last committed entry of which it has a copy, and when the leader knew that.
    let mut latest: BTreeMap<NodeId, (Index, Time)> = BTreeMap::new();
    Invariant::new(
        "copies-survive",
        "a node has the committed entries that the leader counted there, also when it restarts (5.3)",
        move |at, node, probe| {
            let due = counted.due(node, at);
            let end = ends.get(&node).copied();
            match probe {
                Probe::Boot { last, .. } => {
                    ends.insert(node, last.index);
                    return match latest.get(&node) {
                        Some((index, since)) if *since < at && last.index < *index => Err(format!(
                            "entry {index} was committed with the copy of {node}, whose log ends at {last} after a restart"
                        )),
                        _ => Ok(()),
                    };
                }
                Probe::Append { index, .. } => drop(ends.insert(node, *index)),
                Probe::Restore { index, .. } => drop(ends.insert(node, end.unwrap_or_default().max(*index))),
                Probe::Truncate { from, .. } => drop(ends.insert(node, from.previous())),
                Probe::Commit { index, copies, .. } => {
                    for copy in copies {
                        counted.add(*copy, at, (*index, node));
                        let latest = latest.entry(*copy).or_insert((*index, at));
                        *latest = (*latest).max((*index, at));
                    }
                }
                _ => {}
            }
            match due.iter().find(|(index, _)| end.is_some_and(|end| end < *index)) {
                Some((index, leader)) => Err(format!(
                    "{leader} committed entry {index} with the copy of {node}, whose log ended before it"
                )),
                None => Ok(()),
            }
        },
    )
}

/// A leader begins its term with an entry. That probe shows the configuration in which it was elected.
fn majority_decides() -> Invariant<Probe> {
    let mut configurations: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
    let mut elected: BTreeMap<NodeId, BTreeSet<NodeId>> = BTreeMap::new();
    Invariant::new(
        "majority-decides",
        "elections and commits need a majority of the leader's latest configuration (5.2, 5.3; dissertation 4.1)",
        move |_, node, probe| {
            let check = |what: &str, counted: &BTreeSet<NodeId>, members: &BTreeSet<NodeId>| {
                if 2 * counted.intersection(members).count() > members.len() {
                    return Ok(());
                }
                let (counted, members) = (names(counted), names(members));
                Err(format!("{node} counted the {what} of {counted} as a majority of {members}"))
            };
            match probe {
                Probe::Boot { .. } => drop(elected.remove(&node)),
                Probe::Leader { voters, .. } => drop(elected.insert(node, voters.clone())),
                Probe::Append { members, .. } => {
                    if configurations.get(&node) != Some(members) {
                        configurations.insert(node, members.clone());
                    }
                    elected.remove(&node).map_or(Ok(()), |voters| check("votes", &voters, members))?;
                }
                Probe::Commit { copies, .. } => {
                    configurations.get(&node).map_or(Ok(()), |members| check("copies", copies, members))?;
                }
                _ => {}
            }
            Ok(())
        },
    )
}

/// Until an entry of its own term is committed, a leader cannot know which earlier entries will stay.
fn own_term_first() -> Invariant<Probe> {
    // The end of each node's log when it last became leader.
    let mut inherited: BTreeMap<NodeId, Index> = BTreeMap::new();
    Invariant::new(
        "own-term-first",
        "a leader's commits, reads and membership changes wait until a majority has an entry of its term (5.4.2, 8)",
        move |_, node, probe| {
            let (action, index) = match probe {
                Probe::Leader { last, .. } => {
                    inherited.insert(node, last.index);
                    return Ok(());
                }
                Probe::Commit { index, .. } => ("committed the log up to", index),
                Probe::Read { index } => ("answered a read at index", index),
                Probe::Configuration { commit, .. } => ("changed the membership at commit index", commit),
                _ => return Ok(()),
            };
            inherited.get(&node).filter(|last| index <= *last).map_or(Ok(()), |last| {
                Err(format!("{node} {action} {index}, although the entries of its term begin after {last}"))
            })
        },
    )
}

fn committed_stays() -> Invariant<Probe> {
    Invariant::new(
        "committed-stays",
        "a node never removes from its log what it knows to be committed (5.3, 5.4)",
        |_, node, probe| match probe {
            Probe::Truncate { from, commit, .. } if from <= commit => Err(format!(
                "{node} removed the entries from {from} on, although it knew entries up to {commit} to be committed"
            )),
            _ => Ok(()),
        },
    )
}

fn state_machine_safety() -> Invariant<Probe> {
    // The term of the entry at each index, the digest of the state after it, and the node that reported it first.
    let mut applied: BTreeMap<Index, (Term, Digest, NodeId)> = BTreeMap::new();
    Invariant::new(
        "state-machine-safety",
        "if a node has applied an entry at an index, no other ever applies a different one there (5.4.3)",
        move |_, node, probe| {
            let (Probe::Apply { index, term, digest } | Probe::Restore { index, term, digest }) = probe
            else {
                return Ok(());
            };
            let (first_term, first, other) = *remember(&mut applied, *index, || (*term, *digest, node));
            if first_term != *term {
                return Err(format!(
                    "at index {index}, {other} applied an entry of term {first_term} and {node} one of term {term}"
                ));
            }
            if first != *digest {
                return Err(format!(
                    "{other} and {node} have different states after entry {index} of term {term}: {first} and {digest}"
                ));
            }
            Ok(())
        },
    )
}

fn applied_in_order() -> Invariant<Probe> {
    let mut applied: BTreeMap<NodeId, Index> = BTreeMap::new();
    Invariant::new(
        "applied-in-order",
        "a node applies committed entries in the order of the log, and its state never goes back (5.3, 7)",
        move |_, node, probe| match probe {
            Probe::Boot { snapshot, .. } => {
                applied.insert(node, *snapshot);
                Ok(())
            }
            Probe::Restore { index, .. } => match applied.insert(node, *index) {
                Some(last) if *index < last => {
                    Err(format!("{node} installed a snapshot up to {index} after it had applied {last}"))
                }
                _ => Ok(()),
            },
            Probe::Apply { index, .. } => match applied.insert(node, *index) {
                Some(last) if *index != last.next() => {
                    Err(format!("{node} applied {index} right after {last}"))
                }
                _ => Ok(()),
            },
            _ => Ok(()),
        },
    )
}

fn one_server_at_a_time() -> Invariant<Probe> {
    Invariant::new(
        "one-server-at-a-time",
        "a configuration differs by one server from the one before it, which is committed (dissertation 4.1)",
        |_, node, probe| {
            let Probe::Configuration { members, before, before_index, commit } = probe else { return Ok(()) };
            let changed: Vec<String> = before.symmetric_difference(members).map(NodeId::to_string).collect();
            if changed.len() != 1 {
                return Err(format!(
                    "{node} changes {} servers at once: {}",
                    changed.len(),
                    changed.join(" ")
                ));
            }
            if before_index > commit {
                return Err(format!(
                    "{node} starts a change although the configuration at {before_index} is not committed; {commit} is"
                ));
            }
            Ok(())
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chapter::{not_recovered, violated};

    /// The names of the invariants that these probes violate.
    fn judge(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        violated(all(), &probes)
    }

    fn leader(term: u64, last: u64, last_term: u64) -> Probe {
        let last = Position { term: Term(last_term), index: Index(last) };
        Probe::Leader { term: Term(term), last, voters: BTreeSet::new() }
    }

    fn vote(term: u64, candidate: u16) -> Probe {
        Probe::Vote { term: Term(term), candidate: NodeId(candidate) }
    }

    fn boot(term: u64, snapshot: u64) -> Probe {
        let last = Position { term: Term(1), index: Index(snapshot) };
        Probe::Boot { term: Term(term), vote: None, snapshot: Index(snapshot), last }
    }

    fn append(index: u64, term: u64, chain: u64) -> Probe {
        let members = [1, 2].map(NodeId).into();
        Probe::Append { index: Index(index), term: Term(term), chain: Digest(chain), members }
    }

    fn truncate(term: u64, from: u64, commit: u64) -> Probe {
        Probe::Truncate { term: Term(term), from: Index(from), commit: Index(commit) }
    }

    fn apply(index: u64, term: u64, digest: u64) -> Probe {
        Probe::Apply { index: Index(index), term: Term(term), digest: Digest(digest) }
    }

    fn restore(index: u64, term: u64, digest: u64) -> Probe {
        Probe::Restore { index: Index(index), term: Term(term), digest: Digest(digest) }
    }

    #[test]
    fn two_leaders_in_a_term() {
        assert_eq!(judge(&[(1, leader(2, 0, 0)), (2, leader(3, 0, 0)), (1, leader(2, 0, 0))]), [""; 0]);
        assert_eq!(judge(&[(1, leader(2, 0, 0)), (2, leader(2, 0, 0))]), ["election-safety"]);
    }

    #[test]
    fn two_votes_in_a_term() {
        assert_eq!(judge(&[(1, vote(2, 2)), (1, vote(3, 3)), (2, vote(3, 2))]), [""; 0]);
        assert_eq!(judge(&[(1, vote(2, 2)), (1, boot(2, 0)), (1, vote(2, 3))]), ["one-vote"]);
    }

    #[test]
    fn a_vote_that_is_forgotten() {
        let position = |index| Position { term: Term(2), index: Index(index) };
        let voters = NodeId::first(2).into_iter().collect();
        let elected = (5, 1, Probe::Leader { term: Term(3), last: position(0), voters });
        let boot = |at, term, vote: Option<u16>| {
            let vote = vote.map(NodeId);
            (at, 2, Probe::Boot { term: Term(term), vote, snapshot: Index(0), last: position(0) })
        };
        let judge = |boot| violated(vec![votes_survive()], &[elected.clone(), boot]);
        assert_eq!(judge(boot(6, 3, Some(1))), [""; 0]);
        assert_eq!(judge(boot(6, 4, None)), [""; 0]);
        assert_eq!(judge(boot(4, 2, None)), [""; 0], "it voted after this start");
        assert_eq!(judge(boot(6, 3, None)), ["votes-survive"]);
        assert_eq!(judge(boot(6, 2, None)), ["votes-survive"]);
        let voted = |candidate| {
            let later = (6, 2, Probe::Follower { term: Term(3) });
            violated(
                vec![votes_survive()],
                &[(4, 1, vote(3, 1)), (4, 2, vote(3, candidate)), elected.clone(), later],
            )
        };
        assert_eq!(voted(1), [""; 0]);
        assert_eq!(voted(3), ["votes-survive"], "it voted for another");
    }

    #[test]
    fn a_copy_that_is_lost() {
        let copies = NodeId::first(2).into_iter().collect();
        let committed = (5, 1, Probe::Commit { index: Index(7), term: Term(2), during: Term(2), copies });
        let judge = |at, boot| violated(vec![copies_survive()], &[committed.clone(), (at, 2, boot)]);
        assert_eq!(judge(6, boot(2, 7)), [""; 0]);
        assert_eq!(judge(4, boot(2, 6)), [""; 0], "it acknowledged the entry after this start");
        assert_eq!(judge(6, boot(2, 6)), ["copies-survive"]);
        let with_end = |index| {
            let probes = [(4, 2, append(index, 2, 1)), committed.clone(), (6, 2, append(9, 2, 1))];
            violated(vec![copies_survive()], &probes)
        };
        assert_eq!(with_end(7), [""; 0]);
        assert_eq!(with_end(6), ["copies-survive"], "it did not have the entry yet");
    }

    #[test]
    fn a_term_that_falls() {
        let follower = Probe::Follower { term: Term(4) };
        assert_eq!(judge(&[(1, follower.clone()), (1, boot(4, 0)), (2, boot(3, 0))]), [""; 0]);
        assert_eq!(judge(&[(1, follower), (1, boot(3, 0))]), ["terms-never-fall"]);
    }

    #[test]
    fn a_leader_that_removes_entries() {
        assert_eq!(judge(&[(1, leader(2, 0, 0)), (1, truncate(3, 5, 4))]), [""; 0]);
        assert_eq!(judge(&[(1, leader(2, 0, 0)), (1, truncate(2, 5, 4))]), ["leader-append-only"]);
    }

    #[test]
    fn logs_that_differ_before_a_common_entry() {
        assert_eq!(judge(&[(1, append(5, 2, 7)), (2, append(5, 3, 8)), (2, append(5, 2, 7))]), [""; 0]);
        assert_eq!(judge(&[(1, append(5, 2, 7)), (2, append(5, 2, 8))]), ["log-matching"]);
        let other = Probe::Append { index: Index(5), term: Term(2), chain: Digest(7), members: [].into() };
        assert_eq!(judge(&[(1, append(5, 2, 7)), (2, other)]), ["log-matching"], "another configuration");
    }

    #[test]
    fn a_minority_that_decides() {
        let with = |copies: [u16; 2]| {
            let copies = copies.map(NodeId).into();
            let commit = Probe::Commit { index: Index(1), term: Term(2), during: Term(2), copies };
            judge(&[(1, append(1, 2, 7)), (1, commit)])
        };
        assert_eq!(with([1, 2]), [""; 0]);
        assert_eq!(with([1, 3]), ["majority-decides"], "n3 is not a member");
        assert_eq!(judge(&[(1, leader(2, 0, 0)), (1, append(1, 2, 7))]), ["majority-decides"], "no votes");
    }

    #[test]
    fn a_leader_that_reads_too_soon() {
        let read = |index| judge(&[(1, leader(2, 5, 1)), (1, Probe::Read { index: Index(index) })]);
        assert_eq!(read(6), [""; 0]);
        assert_eq!(read(5), ["own-term-first"]);
    }

    #[test]
    fn a_leader_without_a_committed_entry() {
        let copies = BTreeSet::new();
        let committed = (1, Probe::Commit { index: Index(7), term: Term(2), during: Term(4), copies });
        let with = |leader: Probe| judge(&[committed.clone(), (2, leader)]);
        assert_eq!(with(leader(5, 7, 2)), [""; 0]);
        assert_eq!(with(leader(5, 9, 4)), [""; 0], "with more entries");
        assert_eq!(with(leader(5, 3, 3)), ["leader-completeness"], "Figure 8");
        assert_eq!(with(leader(5, 6, 2)), ["leader-completeness"]);
        assert_eq!(with(leader(3, 6, 2)), [""; 0], "it led before the entry was committed");
        assert_eq!(judge(&[(2, leader(5, 6, 2)), committed]), ["leader-completeness"], "in any order");
    }

    #[test]
    fn a_committed_entry_that_is_removed() {
        assert_eq!(judge(&[(1, truncate(2, 5, 4))]), [""; 0]);
        assert_eq!(judge(&[(1, truncate(2, 5, 5))]), ["committed-stays"]);
    }

    #[test]
    fn nodes_that_apply_different_entries() {
        let after = |probe: Probe| judge(&[(1, apply(5, 2, 7)), (2, probe)]);
        assert_eq!(after(apply(5, 2, 7)), [""; 0]);
        assert_eq!(after(apply(5, 3, 7)), ["state-machine-safety"]);
        assert_eq!(after(apply(5, 2, 8)), ["state-machine-safety"]);
        assert_eq!(after(restore(5, 2, 8)), ["state-machine-safety"]);
    }

    #[test]
    fn a_node_that_applies_out_of_order() {
        let after =
            |probes: &[(u16, Probe)]| judge(&[&[(1, boot(0, 4)), (1, apply(5, 1, 7))], probes].concat());
        assert_eq!(after(&[(1, apply(6, 1, 8))]), [""; 0]);
        assert_eq!(after(&[(1, boot(1, 4)), (1, apply(5, 1, 7))]), [""; 0]);
        assert_eq!(after(&[(1, restore(9, 1, 8)), (1, apply(10, 1, 9))]), [""; 0]);
        assert_eq!(after(&[(1, apply(7, 1, 8))]), ["applied-in-order"]);
        assert_eq!(after(&[(1, restore(4, 1, 8))]), ["applied-in-order"]);
    }

    #[test]
    fn a_node_never_catches_up() {
        let status = |index, applied| {
            let last = Position { term: Term(2), index: Index(index) };
            Probe::Status { last, applied: Index(applied), digest: Digest(applied) }
        };
        let judge = |one, two| not_recovered(all(), &[one, two]);
        assert_eq!(judge(status(5, 5), status(5, 5)), [""; 0]);
        assert_eq!(judge(status(5, 5), status(4, 4)), ["all-caught-up"]);
        assert_eq!(judge(status(5, 4), status(5, 4)), ["all-caught-up"], "the last entry is never committed");
    }

    #[test]
    fn a_membership_that_changes_too_much_or_too_soon() {
        let change = |before: u16, members: &[u16], before_index, commit| {
            judge(&[(
                1,
                Probe::Configuration {
                    members: members.iter().copied().map(NodeId).collect(),
                    before: NodeId::first(before).into_iter().collect(),
                    before_index: Index(before_index),
                    commit: Index(commit),
                },
            )])
        };
        assert_eq!(change(4, &[1, 2, 3], 4, 4), [""; 0]);
        assert_eq!(change(3, &[1, 2, 3, 4], 4, 7), [""; 0]);
        assert_eq!(change(4, &[1, 2, 3, 4], 4, 7), ["one-server-at-a-time"]);
        assert_eq!(change(4, &[1, 2], 4, 7), ["one-server-at-a-time"]);
        assert_eq!(change(4, &[1, 2, 5], 4, 7), ["one-server-at-a-time"]);
        assert_eq!(change(4, &[1, 2, 3], 5, 4), ["one-server-at-a-time"]);
    }
}

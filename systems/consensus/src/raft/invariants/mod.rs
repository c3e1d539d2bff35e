//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first. A missing probe never violates an invariant.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId, SmallMap, SmallSet, Time};
use rashomon_kit::kv::{Digest, Fingerprint};
use rashomon_kit::{Claims, all_equal, is_full, names, remember};

use super::protocol::{Index, Position, Probe, Term};

/// All invariants of Raft.
pub fn all() -> Vec<Invariant<Probe>> {
    vec![
        election_safety(),
        one_vote(),
        votes_survive(),
        election_restriction(),
        terms_never_fall(),
        leader_append_only(),
        log_matching(),
        leader_completeness(),
        copies_survive(),
        majority_decides(),
        own_term_first(),
        rounds_were_sent(),
        isolated_leader_resigns(),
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
                Probe::Status { last, applied, .. } => Some((*node, (*last, *applied))),
                _ => None,
            };
            all_equal(status.iter().filter_map(log))?;
            Fingerprint::all_equal(status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { state, .. } => Some((*node, state)),
                _ => None,
            }))?;
            let open = status.iter().filter_map(log).find(|(_, (last, applied))| last.index != *applied);
            open.map_or(Ok(()), |(node, (last, applied))| {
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
            let Probe::Vote { term, candidate, .. } = probe else { return Ok(()) };
            let first = *remember(&mut votes, (*term, node), || *candidate);
            if first == *candidate {
                return Ok(());
            }
            Err(format!("{node} voted for {first} and for {candidate} in term {term}"))
        },
    )
}

/// Checks that every vote that a leader counted was really cast, and survives a restart of the voter.
fn votes_survive() -> Invariant<Probe> {
    // The votes that each node reports, and those that leaders counted.
    let mut votes: BTreeMap<(NodeId, Term), NodeId> = BTreeMap::new();
    let mut counted: Claims<(Term, NodeId)> = Claims::default();
    // For each node, the latest term that began with its vote: when that was, and the leader.
    let mut latest: SmallMap<NodeId, (Term, Time, NodeId)> = SmallMap::new();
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
                Probe::Vote { term, candidate, .. } => {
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
            let has_voted = |(term, leader): &(Term, NodeId)| {
                votes.get(&(node, *term)).map_or(is_full(&votes), |vote| vote == leader)
            };
            match due.iter().find(|claim| !has_voted(claim)) {
                Some((term, leader)) => Err(format!(
                    "{leader} became leader of term {term} with the vote of {node}, which had not voted for it"
                )),
                None => Ok(()),
            }
        },
    )
}

/// Checks that no node votes for a candidate whose log is behind its own. The candidate's log is known from
/// its vote for itself, and does not change during the election.
fn election_restriction() -> Invariant<Probe> {
    // For each term and candidate, the end of each voter's log.
    let mut elections: BTreeMap<(Term, NodeId), SmallMap<NodeId, Position>> = BTreeMap::new();
    Invariant::new(
        "election-restriction",
        "a node votes only for a candidate whose log is at least as up-to-date as its own (5.4.1)",
        move |_, node, probe| {
            let Probe::Vote { term, candidate, last } = probe else { return Ok(()) };
            let ends = remember(&mut elections, (*term, *candidate), SmallMap::new);
            ends.insert(node, *last);
            let Some(own) = ends.get(candidate) else { return Ok(()) };
            ends.iter().find(|(_, end)| *end > own).map_or(Ok(()), |(voter, end)| {
                Err(format!(
                    "{voter} had entry {end}, and voted in term {term} for {candidate}, whose log ended at {own}"
                ))
            })
        },
    )
}

fn terms_never_fall() -> Invariant<Probe> {
    let mut terms: SmallMap<NodeId, Term> = SmallMap::new();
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
    let mut chains: BTreeMap<Position, (Digest, SmallSet<NodeId>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "log-matching",
        "logs that contain an entry with the same index and term are identical up to it (5.3)",
        move |_, node, probe| {
            let (Probe::Append { index, term, chain, members, .. }
            | Probe::Snapshot { index, term, chain, members }) = probe
            else {
                return Ok(());
            };
            let position = Position { term: *term, index: *index };
            let (first, known, other) = &*remember(&mut chains, position, || (*chain, members.clone(), node));
            if known != members {
                let (known, members) = (names(known), names(members));
                return Err(format!(
                    "at entry {position}, the members are {known} at {other}, and {members} at {node}"
                ));
            }
            if first == chain {
                return Ok(());
            }
            Err(format!("the logs of {other} and {node} both have entry {position}, and differ before it"))
        },
    )
}

/// Checks that every new leader has the entries committed in earlier terms, by looking at the end of its log.
/// Terms never decrease along a log, so a log that ends at a lower index or term than an entry cannot contain
/// that entry.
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

/// Checks that a node really has each entry for which the leader counted its copy, also after a restart. This
/// catches a follower that acknowledges an entry before it is on disk.
fn copies_survive() -> Invariant<Probe> {
    // The end of each log, and the copies that leaders counted.
    let mut ends: SmallMap<NodeId, Index> = SmallMap::new();
    let mut counted: Claims<(Index, NodeId)> = Claims::default();
    // For each node, the last committed entry of which it has a copy, and when the leader knew that.
    let mut latest: SmallMap<NodeId, (Index, Time)> = SmallMap::new();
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

/// Checks that each election and each commit counts a majority of the leader's configuration. For an
/// election, the configuration comes from the probe of the new leader's first entry.
fn majority_decides() -> Invariant<Probe> {
    let mut configurations: SmallMap<NodeId, SmallSet<NodeId>> = SmallMap::new();
    let mut elected: SmallMap<NodeId, SmallSet<NodeId>> = SmallMap::new();
    Invariant::new(
        "majority-decides",
        "elections and commits need a majority of the leader's latest configuration (5.2, 5.3; dissertation 4.1)",
        move |_, node, probe| {
            let check = |what: &str, counted: &SmallSet<NodeId>, members: &SmallSet<NodeId>| {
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

/// Checks that a new leader's commits, reads and membership changes wait for an entry of its own term. Until
/// an entry of its own term is committed, a leader cannot know which earlier entries will stay.
fn own_term_first() -> Invariant<Probe> {
    // The end of each node's log when it last became leader.
    let mut inherited: SmallMap<NodeId, Index> = SmallMap::new();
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
                Probe::Read { index, .. } => ("answered a read at index", index),
                Probe::Configuration { commit, .. } => ("changed the membership at commit index", commit),
                _ => return Ok(()),
            };
            inherited.get(&node).filter(|last| index <= *last).map_or(Ok(()), |last| {
                Err(format!("{node} {action} {index}, although the entries of its term begin after {last}"))
            })
        },
    )
}

/// Checks that a leader counts no answer to a round of heartbeats that it has not sent yet. Round numbers
/// restart in each term, so an answer from an earlier term could otherwise confirm future reads.
fn rounds_were_sent() -> Invariant<Probe> {
    Invariant::new(
        "rounds-were-sent",
        "a leader counts answers only to rounds of heartbeats that it has sent in its term (8)",
        |_, node, probe| match probe {
            Probe::Read { round, answered, .. } if answered > round => {
                Err(format!("{node} counts an answer to round {answered}, and has only begun round {round}"))
            }
            _ => Ok(()),
        },
    )
}

/// Checks that a leader steps down when no majority answers. Otherwise the heartbeats of a leader that can
/// send but not receive would prevent an election for as long as the fault lasts.
fn isolated_leader_resigns() -> Invariant<Probe> {
    /// The last answers may arrive right after one check of the quorum. Then they still count at the next.
    const MAX_TIMEOUTS: u32 = 2;
    Invariant::new(
        "isolated-leader-resigns",
        "a leader that gets no answers from a majority steps down (dissertation 6.2)",
        |_, node, probe| match probe {
            Probe::Append { term, isolated, .. } if *isolated > MAX_TIMEOUTS => Err(format!(
                "{node} still leads term {term} after {isolated} election timeouts without answers from a majority"
            )),
            _ => Ok(()),
        },
    )
    .if_nodes_are_timely()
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
    // The term of the entry at each index, the digest of the state after it, and the node that reported it
    // first.
    let mut applied: BTreeMap<Index, (Term, Fingerprint, NodeId)> = BTreeMap::new();
    Invariant::new(
        "state-machine-safety",
        "if a node has applied an entry at an index, no other ever applies a different one there (5.4.3)",
        move |_, node, probe| {
            let (Probe::Apply { index, term, state } | Probe::Restore { index, term, state }) = probe else {
                return Ok(());
            };
            let (first_term, first, other) =
                &*remember(&mut applied, *index, || (*term, state.clone(), node));
            if first_term != term {
                return Err(format!(
                    "at index {index}, {other} applied an entry of term {first_term} and {node} one of term {term}"
                ));
            }
            if let Some(difference) = first.difference(other, state, node) {
                return Err(format!(
                    "{other} and {node} have different states after entry {index} of term {term}: {difference}"
                ));
            }
            Ok(())
        },
    )
}

fn applied_in_order() -> Invariant<Probe> {
    let mut applied: SmallMap<NodeId, Index> = SmallMap::new();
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
            let changed =
                before.union(members).filter(|node| before.contains(*node) != members.contains(*node));
            let changed: Vec<String> = changed.map(NodeId::to_string).collect();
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
mod tests;

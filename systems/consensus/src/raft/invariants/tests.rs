//! Each invariant, with probes that keep it and probes that violate it.

use rashomon_core::SmallSet;
use rashomon_kit::testing::{not_recovered, violated};

use super::*;

/// The names of the invariants that these probes violate.
fn check(probes: &[(u16, Probe)]) -> Vec<&'static str> {
    let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
    violated(all(), &probes)
}

fn leader(term: u64, last: u64, last_term: u64) -> Probe {
    let last = Position { term: Term(last_term), index: Index(last) };
    Probe::Leader { term: Term(term), last, voters: SmallSet::new() }
}

fn vote(term: u64, candidate: u16) -> Probe {
    Probe::Vote { term: Term(term), candidate: NodeId(candidate), last: Position::default() }
}

fn boot(term: u64, snapshot: u64) -> Probe {
    let last = Position { term: Term(1), index: Index(snapshot) };
    Probe::Boot { term: Term(term), vote: None, snapshot: Index(snapshot), last }
}

fn append(index: u64, term: u64, chain: u64) -> Probe {
    let members = [1, 2].map(NodeId).into();
    Probe::Append { index: Index(index), term: Term(term), chain: Digest(chain), members, isolated: 0 }
}

fn truncate(term: u64, from: u64, commit: u64) -> Probe {
    Probe::Truncate { term: Term(term), from: Index(from), commit: Index(commit) }
}

fn apply(index: u64, term: u64, digest: u64) -> Probe {
    Probe::Apply { index: Index(index), term: Term(term), state: Digest(digest).into() }
}

fn restore(index: u64, term: u64, digest: u64) -> Probe {
    Probe::Restore { index: Index(index), term: Term(term), state: Digest(digest).into() }
}

#[test]
fn two_leaders_in_a_term() {
    assert_eq!(check(&[(1, leader(2, 0, 0)), (2, leader(3, 0, 0)), (1, leader(2, 0, 0))]), [""; 0]);
    assert_eq!(check(&[(1, leader(2, 0, 0)), (2, leader(2, 0, 0))]), ["election-safety"]);
}

#[test]
fn two_votes_in_a_term() {
    assert_eq!(check(&[(1, vote(2, 2)), (1, vote(3, 3)), (2, vote(3, 2))]), [""; 0]);
    assert_eq!(check(&[(1, vote(2, 2)), (1, boot(2, 0)), (1, vote(2, 3))]), ["one-vote"]);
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
    let check = |boot| violated(vec![votes_survive()], &[elected.clone(), boot]);
    assert_eq!(check(boot(6, 3, Some(1))), [""; 0]);
    assert_eq!(check(boot(6, 4, None)), [""; 0]);
    assert_eq!(check(boot(4, 2, None)), [""; 0], "it voted after this start");
    assert_eq!(check(boot(6, 3, None)), ["votes-survive"]);
    assert_eq!(check(boot(6, 2, None)), ["votes-survive"]);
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
fn a_vote_for_a_log_that_is_behind() {
    let with = |node, index, term| {
        let last = Position { term: Term(term), index: Index(index) };
        (node, Probe::Vote { term: Term(4), candidate: NodeId(1), last })
    };
    assert_eq!(check(&[with(1, 5, 2), with(2, 5, 2), with(3, 9, 1)]), [""; 0]);
    assert_eq!(check(&[with(1, 5, 2), with(2, 6, 2)]), ["election-restriction"]);
    assert_eq!(check(&[with(2, 4, 3), with(1, 5, 2)]), ["election-restriction"], "in any order");
}

#[test]
fn a_copy_that_is_lost() {
    let copies = NodeId::first(2).into_iter().collect();
    let committed = (5, 1, Probe::Commit { index: Index(7), term: Term(2), during: Term(2), copies });
    let check = |at, boot| violated(vec![copies_survive()], &[committed.clone(), (at, 2, boot)]);
    assert_eq!(check(6, boot(2, 7)), [""; 0]);
    assert_eq!(check(4, boot(2, 6)), [""; 0], "it acknowledged the entry after this start");
    assert_eq!(check(6, boot(2, 6)), ["copies-survive"]);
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
    assert_eq!(check(&[(1, follower.clone()), (1, boot(4, 0)), (2, boot(3, 0))]), [""; 0]);
    assert_eq!(check(&[(1, follower), (1, boot(3, 0))]), ["terms-never-fall"]);
}

#[test]
fn a_leader_that_removes_entries() {
    assert_eq!(check(&[(1, leader(2, 0, 0)), (1, truncate(3, 5, 4))]), [""; 0]);
    assert_eq!(check(&[(1, leader(2, 0, 0)), (1, truncate(2, 5, 4))]), ["leader-append-only"]);
}

#[test]
fn logs_that_differ_before_a_common_entry() {
    assert_eq!(check(&[(1, append(5, 2, 7)), (2, append(5, 3, 8)), (2, append(5, 2, 7))]), [""; 0]);
    assert_eq!(check(&[(1, append(5, 2, 7)), (2, append(5, 2, 8))]), ["log-matching"]);
    let (index, term, chain) = (Index(5), Term(2), Digest(7));
    let other = Probe::Append { index, term, chain, members: [].into(), isolated: 0 };
    assert_eq!(check(&[(1, append(5, 2, 7)), (2, other)]), ["log-matching"], "another configuration");
    let snapshot = Probe::Snapshot { index: Index(5), term: Term(2), chain: Digest(7), members: [].into() };
    assert_eq!(check(&[(1, append(5, 2, 7)), (2, snapshot)]), ["log-matching"], "also in a snapshot");
}

#[test]
fn a_minority_that_decides() {
    let with = |copies: [u16; 2]| {
        let copies = copies.map(NodeId).into();
        let commit = Probe::Commit { index: Index(1), term: Term(2), during: Term(2), copies };
        check(&[(1, append(1, 2, 7)), (1, commit)])
    };
    assert_eq!(with([1, 2]), [""; 0]);
    assert_eq!(with([1, 3]), ["majority-decides"], "n3 is not a member");
    assert_eq!(check(&[(1, leader(2, 0, 0)), (1, append(1, 2, 7))]), ["majority-decides"], "no votes");
}

#[test]
fn a_leader_that_reads_too_soon() {
    let read = |index| {
        check(&[(1, leader(2, 5, 1)), (1, Probe::Read { index: Index(index), round: 1, answered: 1 })])
    };
    assert_eq!(read(6), [""; 0]);
    assert_eq!(read(5), ["own-term-first"]);
}

#[test]
fn an_answer_to_a_round_that_has_not_begun() {
    let read = |answered| check(&[(1, Probe::Read { index: Index(6), round: 3, answered })]);
    assert_eq!(read(3), [""; 0]);
    assert_eq!(read(4), ["rounds-were-sent"]);
}

#[test]
fn a_leader_that_stays_without_a_majority() {
    let (index, term, chain) = (Index(5), Term(2), Digest(7));
    let after = |isolated| check(&[(1, Probe::Append { index, term, chain, members: [].into(), isolated })]);
    assert_eq!(after(2), [""; 0]);
    assert_eq!(after(3), ["isolated-leader-resigns"]);
}

#[test]
fn a_leader_without_a_committed_entry() {
    let copies = SmallSet::new();
    let committed = (1, Probe::Commit { index: Index(7), term: Term(2), during: Term(4), copies });
    let with = |leader: Probe| check(&[committed.clone(), (2, leader)]);
    assert_eq!(with(leader(5, 7, 2)), [""; 0]);
    assert_eq!(with(leader(5, 9, 4)), [""; 0], "with more entries");
    assert_eq!(with(leader(5, 3, 3)), ["leader-completeness"], "Figure 8");
    assert_eq!(with(leader(5, 6, 2)), ["leader-completeness"]);
    assert_eq!(with(leader(3, 6, 2)), [""; 0], "it led before the entry was committed");
    assert_eq!(check(&[(2, leader(5, 6, 2)), committed]), ["leader-completeness"], "in any order");
}

#[test]
fn a_committed_entry_that_is_removed() {
    assert_eq!(check(&[(1, truncate(2, 5, 4))]), [""; 0]);
    assert_eq!(check(&[(1, truncate(2, 5, 5))]), ["committed-stays"]);
}

#[test]
fn nodes_that_apply_different_entries() {
    let after = |probe: Probe| check(&[(1, apply(5, 2, 7)), (2, probe)]);
    assert_eq!(after(apply(5, 2, 7)), [""; 0]);
    assert_eq!(after(apply(5, 3, 7)), ["state-machine-safety"]);
    assert_eq!(after(apply(5, 2, 8)), ["state-machine-safety"]);
    assert_eq!(after(restore(5, 2, 8)), ["state-machine-safety"]);
}

#[test]
fn a_node_that_applies_out_of_order() {
    let after = |probes: &[(u16, Probe)]| check(&[&[(1, boot(0, 4)), (1, apply(5, 1, 7))], probes].concat());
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
        Probe::Status { last, applied: Index(applied), state: Digest(applied).into() }
    };
    let check = |one, two| not_recovered(all(), &[one, two]);
    assert_eq!(check(status(5, 5), status(5, 5)), [""; 0]);
    assert_eq!(check(status(5, 5), status(4, 4)), ["all-caught-up"]);
    assert_eq!(check(status(5, 4), status(5, 4)), ["all-caught-up"], "the last entry is never committed");
}

#[test]
fn a_membership_that_changes_too_much_or_too_soon() {
    let change = |before: u16, members: &[u16], before_index, commit| {
        check(&[(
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

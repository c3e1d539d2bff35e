use rashomon_core::SmallSet;
use rashomon_kit::kv::{Digest, Excerpt};
use rashomon_kit::testing;

use super::*;

const PARTITION: PartitionId = PartitionId(0);

fn violated(probes: &[(u16, Probe)]) -> Vec<&'static str> {
    let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
    testing::violated(all(), &probes)
}

fn leader(node: u16, epoch: u64, offset: u64, last: u64) -> (u16, Probe) {
    let end = End { epoch: LeaderEpoch(last), offset: Offset(offset) };
    (node, Probe::Leader { partition: PARTITION, epoch: LeaderEpoch(epoch), end })
}

/// Node 2 knows that a record is committed, in the epoch of the record.
fn commit(offset: u64, epoch: u64, producer: (&str, u64)) -> (u16, Probe) {
    let origin = Origin { producer: ProducerId::Name(producer.0.to_owned()), epoch: producer.1, sequence: 1 };
    let (offset, epoch) = (Offset(offset), LeaderEpoch(epoch));
    (2, Probe::Commit { partition: PARTITION, offset, epoch, during: epoch, origin: Some(origin) })
}

fn started(logs: Vec<(End, Offset)>, members: Vec<u64>, state: u64) -> Probe {
    Probe::Logs {
        broker_epoch: BrokerEpoch(1),
        logs,
        members,
        state: Some((Digest(state), Excerpt::default())),
    }
}

/// Node 2 commits up to `5@2`, while node 3 is in sync.
fn replicated(behind: u16, process: u64, version: u64) -> (u16, Probe) {
    let (end, in_sync) = (End { epoch: LeaderEpoch(2), offset: Offset(5) }, [2, 3].map(NodeId).into());
    let (behind, basis) = (vec![NodeId(behind)], (BrokerEpoch(process), version));
    (2, Probe::Replicated { partition: PARTITION, end, in_sync, behind, basis })
}

#[test]
fn a_leader_does_not_wait_for_a_replica() {
    let (partition, replica, start, basis) = (PARTITION, NodeId(4), Offset(0), (BrokerEpoch(1), 1));
    let join = Probe::Rejoin { partition, replica, matched: start, start, high_watermark: start, basis };
    assert_eq!(violated(&[(2, join.clone()), replicated(4, 2, 1), replicated(4, 2, 2)]), [""; 0]);
    assert_eq!(violated(&[(2, join), replicated(4, 1, 1)]), ["commits-wait"]);
    assert_eq!(violated(&[replicated(3, 1, 1)]), ["commits-wait"]);
}

#[test]
fn a_number_falls_or_is_used_twice() {
    let state = |epoch, version| {
        let state = PartitionState { epoch: LeaderEpoch(epoch), version, ..PartitionState::default() };
        (1, Probe::Cluster { partitions: vec![state] })
    };
    assert_eq!(violated(&[state(1, 1), state(1, 1), state(2, 3)]), [""; 0]);
    assert_eq!(violated(&[state(1, 1), state(2, 1)]), ["versions-rise"]);
    assert_eq!(violated(&[replicated(4, 1, 2), replicated(4, 2, 1)]), ["versions-rise"]);
    assert_eq!(violated(&[2, 2].map(|node| (node, started(vec![], vec![], 0)))), ["versions-rise"]);
}

#[test]
fn an_epoch_has_two_leaders() {
    assert_eq!(violated(&[leader(2, 1, 0, 0), leader(3, 2, 0, 0), leader(2, 1, 0, 0)]), [""; 0]);
    assert_eq!(violated(&[leader(2, 1, 0, 0), leader(3, 1, 0, 0)]), ["one-leader-per-epoch"]);
}

#[test]
fn a_leader_lacks_a_committed_record() {
    let committed = commit(4, 2, ("p", 1));
    assert_eq!(violated(&[committed.clone(), leader(3, 3, 5, 2)]), [""; 0]);
    assert_eq!(violated(&[committed.clone(), leader(3, 3, 4, 2)]), ["leader-completeness"]);
    assert_eq!(violated(&[committed.clone(), leader(3, 3, 9, 1)]), ["leader-completeness"]);
    assert_eq!(violated(&[leader(3, 3, 4, 2), committed.clone()]), ["leader-completeness"], "in any order");
    assert_eq!(violated(&[committed, leader(3, 2, 0, 0)]), [""; 0], "it led before the commit");
}

#[test]
fn committed_records_are_removed_or_differ() {
    let truncate = |to| {
        let (to, high_watermark) = (Offset(to), Offset(5));
        let end = End { epoch: LeaderEpoch(1), offset: Offset(6) };
        (2, Probe::Truncate { partition: PARTITION, to, high_watermark, end, inherited: end })
    };
    assert_eq!(violated(&[truncate(5)]), [""; 0]);
    assert_eq!(violated(&[truncate(4)]), ["committed-stays"]);
    assert_eq!(violated(&[commit(4, 2, ("p", 1)), commit(4, 2, ("p", 1))]), [""; 0]);
    assert_eq!(violated(&[commit(4, 2, ("p", 1)), commit(4, 2, ("q", 1))]), ["same-log"]);
}

#[test]
fn a_follower_removes_what_it_has_just_fetched() {
    let truncate = |epoch, offset| {
        let end = End { epoch: LeaderEpoch(epoch), offset: Offset(offset) };
        let (to, inherited) = (Offset(0), End { epoch: LeaderEpoch(2), offset: Offset(5) });
        violated(&[(2, Probe::Truncate { partition: PARTITION, to, high_watermark: to, end, inherited })])
    };
    assert_eq!([truncate(2, 5), truncate(1, 3)], [[""; 0]; 2]);
    assert_eq!([truncate(2, 6), truncate(3, 4)], [["fetched-stays"]; 2]);
}

#[test]
fn an_earlier_process_or_generation_goes_on() {
    assert_eq!(violated(&[commit(1, 1, ("p", 2)), commit(2, 1, ("q", 1)), commit(3, 1, ("p", 2))]), [""; 0]);
    assert_eq!(violated(&[commit(1, 1, ("p", 2)), commit(3, 1, ("p", 1))]), ["producers-are-fenced"]);
    let sized = |at, generation, members| {
        (2, Probe::Group { at: Offset(at), generation: Generation(generation), members })
    };
    assert_eq!(violated(&[sized(1, 2, 2), sized(3, 2, 1)]), ["generations-are-fenced"]);
    assert_eq!(violated(&[sized(1, 2, 2), sized(3, 3, 2)]), ["generations-are-fenced"]);
    assert_eq!(violated(&[sized(1, 2, 2), sized(3, 3, 0)]), ["generations-are-fenced"]);
    assert_eq!(violated(&[sized(1, 2, 2), sized(3, 4, 2)]), [""; 0], "a probe is missing");
    let group = |at, generation| sized(at, generation, generation as usize);
    assert_eq!(violated(&[group(1, 1), group(2, 2), group(3, 2), group(1, 1)]), [""; 0]);
    assert_eq!(violated(&[group(1, 1), group(2, 2), group(3, 1)]), ["generations-are-fenced"]);
}

#[test]
fn a_replica_in_sync_lacks_committed_records() {
    let end = |epoch, offset| End { epoch: LeaderEpoch(epoch), offset: Offset(offset) };
    let in_sync: SmallSet<NodeId> = [NodeId(2), NodeId(3)].into();
    let restart = |at, node, end| {
        let logs = started(vec![(end, Offset(0))], vec![], 0);
        testing::violated(all(), &[(5, 2, replicated(4, 1, 1).1), (at, node, logs)])
    };
    assert_eq!(restart(6, 3, end(2, 5)), [""; 0]);
    assert_eq!(restart(6, 3, end(2, 4)), ["in-sync-on-disk"]);
    assert_eq!(restart(6, 3, end(1, 7)), ["in-sync-on-disk"]);
    assert_eq!(restart(6, 4, end(0, 0)), [""; 0], "it was not in sync");
    assert_eq!(restart(4, 3, end(2, 4)), [""; 0], "it started before");

    let join = |matched| {
        let (partition, replica, matched) = (PARTITION, NodeId(4), Offset(matched));
        let (start, high_watermark, basis) = (Offset(5), Offset(4), (BrokerEpoch(1), 1));
        violated(&[(2, Probe::Rejoin { partition, replica, matched, start, high_watermark, basis })])
    };
    assert_eq!((join(5), join(4)), (vec![], vec!["joins-complete"]));

    let cluster = |leader| {
        let (leader, epoch) = (Some(NodeId(leader)), LeaderEpoch(1));
        PartitionState { leader, epoch, isr: in_sync.clone(), version: 1 }
    };
    let cluster = |leader| violated(&[(1, Probe::Cluster { partitions: vec![cluster(leader)] })]);
    assert_eq!((cluster(2), cluster(4)), (vec![], vec!["leader-in-sync"]));
}

#[test]
fn the_states_of_two_brokers_differ() {
    let broker = |state| started(vec![], vec![], state);
    let check = |one, two| testing::not_recovered(all(), &[broker(one), broker(two)]);
    assert_eq!((check(1, 1), check(1, 2)), (vec![], vec!["same-state"]));
}

#[test]
fn a_silent_member_stays() {
    let check = |members| testing::not_recovered(all(), &[started(vec![], members, 0)]);
    assert_eq!((check(vec![]), check(vec![7])), (vec![], vec!["silent-members-leave"]));
}

#[test]
fn a_replica_is_left_behind() {
    let check = |isr: &[u16], logs: [(u64, u64); 2]| {
        let isr = isr.iter().copied().map(NodeId).collect();
        let state = PartitionState { leader: Some(NodeId(2)), epoch: LeaderEpoch(1), isr, version: 1 };
        let log = |(end, high_watermark)| {
            let end = End { epoch: LeaderEpoch(1), offset: Offset(end) };
            started(vec![(end, Offset(high_watermark))], vec![], 0)
        };
        let status = [Probe::Cluster { partitions: vec![state] }, log(logs[0]), log(logs[1])];
        testing::not_recovered(all(), &status).is_empty()
    };
    assert!(check(&[2, 3], [(5, 5), (5, 5)]));
    assert!(!check(&[2], [(5, 5), (5, 5)]), "n3 is not in sync");
    assert!(!check(&[2, 3], [(5, 5), (4, 4)]), "n3 lacks a record");
    assert!(!check(&[2, 3], [(5, 4), (5, 4)]), "a record is never committed");
}

#[test]
fn a_partition_has_a_record_twice() {
    let violated = |probes: &[(u64, u16, Probe)]| testing::violated(vec![one_copy()], probes);
    let copy = |offset| (0, 2, commit(offset, 1, ("p", 1)).1);
    assert_eq!(violated(&[copy(1), copy(1)]), [""; 0]);
    assert_eq!(violated(&[copy(1), copy(2)]), ["one-copy"]);
}

fn registered(before: u64, epoch: u64) -> Probe {
    Probe::Registered { broker: NodeId(2), before: BrokerEpoch(before), epoch: BrokerEpoch(epoch) }
}

#[test]
fn the_controller_does_not_know_a_process() {
    assert_eq!(violated(&[(1, registered(0, 1)), (1, registered(2, 3))]), [""; 0]);
    assert_eq!(violated(&[(1, registered(0, 1)), (1, registered(0, 1))]), ["brokers-are-known"]);
    let leads = |at| {
        let start = (1, 2, started(vec![], vec![], 0));
        testing::violated(all(), &[start, (at, 2, leader(2, 1, 0, 0).1), (5, 1, registered(0, 1))])
    };
    assert_eq!((leads(5), leads(4)), (vec![], vec!["brokers-are-known"]));
}

#[test]
fn a_late_proposal_is_accepted() {
    let accept = |process, version| {
        let partitions = vec![PartitionState { version: 3, ..PartitionState::default() }];
        let basis = (BrokerEpoch(process), version);
        let accepted = Probe::Accepted { partition: PARTITION, leader: NodeId(2), basis };
        violated(&[(1, registered(0, 2)), (1, Probe::Cluster { partitions }), (1, accepted)])
    };
    assert_eq!(accept(2, 3), [""; 0]);
    assert_eq!(accept(1, 3), ["proposals-expire"]);
    assert_eq!(accept(2, 2), ["proposals-expire"]);
}

#[test]
fn a_leader_waits_for_a_replica_without_acting() {
    let (partition, basis) = (PartitionId(0), (BrokerEpoch(1), 1));
    let waiting = |matched| Probe::Waiting {
        partition,
        replica: NodeId(3),
        matched: Offset(matched),
        basis,
        timeout: 2,
    };
    let check = |between| {
        rashomon_kit::testing::violated(all(), &[waiting(4), between, waiting(4)].map(|probe| (1, 2, probe)))
    };
    assert_eq!(check(waiting(5)), [""; 0]);
    assert_eq!(check(Probe::Proposal { partition }), [""; 0]);
    assert_eq!(check(waiting(4)), ["laggards-leave"]);
}

#[test]
fn a_follower_or_a_loading_coordinator_answers() {
    let answer = |node, unapplied| {
        rashomon_kit::testing::violated(
            all(),
            &[(1, node, Probe::Answered { leader: Some(NodeId(2)), unapplied })],
        )
    };
    assert_eq!(answer(2, 0), [""; 0]);
    assert_eq!(answer(3, 0), ["coordinator-answers"]);
    assert_eq!(answer(2, 1), ["coordinator-answers"]);
}

#[test]
fn a_member_is_removed_soon_after_its_request() {
    let removed_after = |ms: u64| {
        let expel = Probe::Expel { member: 7, now: Time(ms * 1_000_000), timeout_ms: 100 };
        rashomon_kit::testing::violated(
            all(),
            &[(1, 2, Probe::Heard { member: 7, now: Time(0) }), (2, 2, expel)],
        )
    };
    assert_eq!(removed_after(100), [""; 0]);
    assert_eq!(removed_after(20), ["live-members-stay"]);
}

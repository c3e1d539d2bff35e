//! What must hold of the nodes, judged by their probes.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported first. A missing
//! probe never violates an invariant.

use std::collections::BTreeMap;

use rashomon_core::{Invariant, NodeId};

use super::protocol::{
    BrokerEpoch, End, Generation, LeaderEpoch, Offset, Origin, PartitionId, PartitionState, Probe, ProducerId,
};
use crate::chapter::{Claims, all_equal, remember};

/// All invariants of the queue.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_leader_per_epoch(),
        leader_completeness(),
        committed_stays(),
        same_log(),
        producers_are_fenced(),
        generations_are_fenced(),
        in_sync_on_disk(),
        joins_complete(),
        commits_wait(),
        versions_rise(),
        leader_in_sync(),
        fully_replicated(),
        silent_members_leave(),
        same_state(),
    ]
}

fn one_leader_per_epoch() -> Invariant<Probe> {
    let mut leaders: BTreeMap<(PartitionId, LeaderEpoch), NodeId> = BTreeMap::new();
    Invariant::new(
        "one-leader-per-epoch",
        "at most one broker leads a partition in an epoch",
        move |_, node, probe| {
            let Probe::Leader { partition, epoch, .. } = probe else { return Ok(()) };
            let first = *remember(&mut leaders, (*partition, *epoch), || node);
            if first == node {
                return Ok(());
            }
            Err(format!("{first} and {node} both lead partition {partition} in epoch {epoch}"))
        },
    )
}

/// Epochs never fall along a log. So a log with a record ends neither before its offset nor in an earlier epoch.
fn leader_completeness() -> Invariant<Probe> {
    // The last record that was known to be committed in each epoch, as the end of a log, and the first log of each leader.
    let mut committed: BTreeMap<(PartitionId, LeaderEpoch), (End, NodeId)> = BTreeMap::new();
    let mut leaders: BTreeMap<(PartitionId, LeaderEpoch), (End, NodeId)> = BTreeMap::new();
    Invariant::new(
        "leader-completeness",
        "a leader begins with every record that was committed in earlier epochs (KIP-101)",
        move |_, node, probe| {
            let (commits, starts) = match probe {
                Probe::Commit { partition, offset, epoch, during, .. } => {
                    let end = End { epoch: *epoch, offset: Offset(offset.0 + 1) };
                    let last = remember(&mut committed, (*partition, *during), || (end, node));
                    *last = (*last).max((end, node));
                    let key = (*partition, *during);
                    let next = (*partition, LeaderEpoch(during.0 + 1));
                    (committed.range(key..=key), leaders.range(next..=(*partition, LeaderEpoch(u64::MAX))))
                }
                Probe::Leader { partition, epoch, end } => {
                    let key = (*partition, *epoch);
                    remember(&mut leaders, key, || (*end, node));
                    (committed.range((*partition, LeaderEpoch(0))..key), leaders.range(key..=key))
                }
                _ => return Ok(()),
            };
            for ((partition, during), (commit, committer)) in commits {
                let lacks = |end: &End| end.epoch < commit.epoch || end.offset < commit.offset;
                if let Some(((_, epoch), (end, leader))) = starts.clone().find(|(_, (end, _))| lacks(end)) {
                    return Err(format!(
                        "{committer} knew partition {partition} to be committed up to {commit:?} in epoch {during}, and \
                         {leader} became its leader in epoch {epoch} with a log that ends at {end:?}"
                    ));
                }
            }
            Ok(())
        },
    )
}

fn committed_stays() -> Invariant<Probe> {
    Invariant::new(
        "committed-stays",
        "a replica never removes records that it knows to be committed",
        |_, node, probe| match probe {
            Probe::Truncate { partition, to, high_watermark } if to < high_watermark => Err(format!(
                "{node} removed the records of partition {partition} from {to} on, although it knew those before \
                 {high_watermark} to be committed"
            )),
            _ => Ok(()),
        },
    )
}

fn same_log() -> Invariant<Probe> {
    // The epoch and origin of each committed record, and the broker that reported it first.
    let mut records: BTreeMap<(PartitionId, Offset), (LeaderEpoch, Option<Origin>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "same-log",
        "the committed records of a partition are the same on all brokers",
        move |_, node, probe| {
            let Probe::Commit { partition, offset, epoch, origin, .. } = probe else { return Ok(()) };
            let first = remember(&mut records, (*partition, *offset), || (*epoch, origin.clone(), node));
            if (first.0, &first.1) == (*epoch, origin) {
                return Ok(());
            }
            Err(format!(
                "{} and {node} committed different records at offset {offset} of partition {partition}",
                first.2
            ))
        },
    )
}

fn producers_are_fenced() -> Invariant<Probe> {
    // For each producer in a partition the epochs of its records, by offset.
    let mut epochs: BTreeMap<(PartitionId, ProducerId, Offset), u64> = BTreeMap::new();
    Invariant::new(
        "producers-are-fenced",
        "no record of a producer's process follows one of a later process with the same name (KIP-98)",
        move |_, _, probe| {
            let Probe::Commit { partition, offset, origin: Some(origin), .. } = probe else { return Ok(()) };
            let key = |offset| (*partition, origin.producer.clone(), offset);
            remember(&mut epochs, key(*offset), || origin.epoch);
            let before = epochs.range(key(Offset(0))..key(*offset)).next_back();
            let after = epochs.range(key(Offset(offset.0 + 1))..=key(Offset(u64::MAX))).next();
            let is_wrong = before.is_some_and(|(_, epoch)| *epoch > origin.epoch)
                || after.is_some_and(|(_, epoch)| *epoch < origin.epoch);
            if !is_wrong {
                return Ok(());
            }
            Err(format!(
                "the record {origin:?} at offset {offset} of partition {partition} is out of order: another process uses the \
                 name of its producer"
            ))
        },
    )
}

/// This needs a new generation for each change of the members.
fn generations_are_fenced() -> Invariant<Probe> {
    let mut generations: BTreeMap<Offset, (Generation, usize)> = BTreeMap::new();
    Invariant::new(
        "generations-are-fenced",
        "the coordinator accepts offsets from members of the latest generation only",
        move |_, _, probe| {
            let Probe::Group { at, generation, members } = probe else { return Ok(()) };
            remember(&mut generations, *at, || (*generation, *members));
            match generations.range(..at).next_back() {
                Some((_, (latest, _))) if latest > generation => Err(format!(
                    "the coordinator accepted offsets of generation {generation} at {at}, after generation {latest} had begun"
                )),
                Some((_, (latest, before))) if latest == generation && before != members => {
                    Err(format!("generation {generation} had {before} members, and has {members} at {at}"))
                }
                _ => Ok(()),
            }
        },
    )
}

fn in_sync_on_disk() -> Invariant<Probe> {
    let mut claims: Claims<(PartitionId, End, NodeId)> = Claims::default();
    // The last committed record that each replica had on disk, as the end of a log, and the leader that counted it.
    let mut expected: BTreeMap<(NodeId, PartitionId), (End, NodeId)> = BTreeMap::new();
    Invariant::new(
        "in-sync-on-disk",
        "a replica that is in sync has every committed record on disk",
        move |at, node, probe| {
            for (partition, end, leader) in claims.due(node, at) {
                let latest = expected.entry((node, partition)).or_insert((end, leader));
                *latest = (*latest).max((end, leader));
            }
            match probe {
                Probe::Replicated { partition, end, in_sync, .. } => {
                    for replica in in_sync {
                        claims.add(*replica, at, (*partition, *end, node));
                    }
                    Ok(())
                }
                Probe::Logs { logs, .. } => {
                    for (partition, (end, _)) in (0..).map(PartitionId).zip(logs) {
                        let Some((committed, leader)) = expected.get(&(node, partition)) else { continue };
                        if end.offset < committed.offset || end.epoch < committed.epoch {
                            return Err(format!(
                                "{leader} counted {node} for the records of partition {partition} up to {committed:?}, and \
                                 {node} restarts with a log that ends at {end:?}"
                            ));
                        }
                    }
                    Ok(())
                }
                _ => Ok(()),
            }
        },
    )
}

fn joins_complete() -> Invariant<Probe> {
    Invariant::new(
        "joins-complete",
        "a replica that becomes in sync has all that may be committed: what its leader began with, and what that has \
         committed since (KAFKA-7128)",
        |_, node, probe| match probe {
            Probe::Rejoin { partition, replica, matched, start, high_watermark, .. }
                if matched < start.max(high_watermark) =>
            {
                Err(format!(
                    "{node} takes {replica} for in sync, which has partition {partition} up to {matched}; its own log ended \
                     at {start} when it began to lead, and its high watermark is {high_watermark}"
                ))
            }
            _ => Ok(()),
        },
    )
}

/// The controller may accept a proposal until the partition has another version, or the leader another process.
fn commits_wait() -> Invariant<Probe> {
    // The basis of the last proposal, by leader and proposed replica.
    let mut proposals: BTreeMap<(NodeId, PartitionId, NodeId), (BrokerEpoch, u64)> = BTreeMap::new();
    Invariant::new(
        "commits-wait",
        "a leader waits for every replica that the controller may count as in sync (KIP-497)",
        move |_, node, probe| {
            if let Probe::Rejoin { partition, replica, basis, .. } = probe {
                proposals.insert((node, *partition, *replica), *basis);
            }
            let Probe::Replicated { partition, end, in_sync, behind, basis } = probe else { return Ok(()) };
            for replica in behind {
                if in_sync.contains(replica) || proposals.get(&(node, *partition, *replica)) == Some(basis) {
                    return Err(format!(
                        "{node} committed partition {partition} up to {end:?} without {replica}, which may be in sync"
                    ));
                }
            }
            Ok(())
        },
    )
}

/// Nodes recognise late messages by these numbers.
fn versions_rise() -> Invariant<Probe> {
    let mut starts: BTreeMap<NodeId, BrokerEpoch> = BTreeMap::new();
    let mut versions: BTreeMap<(NodeId, PartitionId), u64> = BTreeMap::new();
    let mut published: Vec<PartitionState> = Vec::new();
    Invariant::new(
        "versions-rise",
        "every start of a broker and every state of a partition has a higher number, and no node goes back (KIP-380)",
        move |_, node, probe| {
            let wrong = match probe {
                Probe::Logs { broker_epoch, .. } => starts
                    .insert(node, *broker_epoch)
                    .filter(|old| old >= broker_epoch)
                    .map(|old| format!("{node} starts with broker epoch {broker_epoch} after {old}")),
                Probe::Replicated { partition, basis: (_, new), .. }
                | Probe::Rejoin { partition, basis: (_, new), .. } => versions
                    .insert((node, *partition), *new)
                    .filter(|old| old > new)
                    .map(|old| format!("{node} leads partition {partition} in version {new} after {old}")),
                Probe::Cluster { partitions } => std::mem::replace(&mut published, partitions.clone())
                    .into_iter()
                    .zip(partitions)
                    .find(|(old, new)| old != *new && old.version >= new.version)
                    .map(|(old, new)| format!("{node} publishes {new:?} after {old:?}")),
                _ => None,
            };
            wrong.map_or(Ok(()), Err)
        },
    )
}

fn leader_in_sync() -> Invariant<Probe> {
    Invariant::new(
        "leader-in-sync",
        "the leader of a partition is one of its in-sync replicas",
        |_, _, probe| {
            let Probe::Cluster { partitions } = probe else { return Ok(()) };
            for (number, state) in partitions.iter().enumerate() {
                if let Some(leader) = state.leader.filter(|leader| !state.isr.contains(leader)) {
                    return Err(format!(
                        "{leader} leads partition {number}, of which {:?} are in sync",
                        state.isr
                    ));
                }
            }
            Ok(())
        },
    )
}

/// What operators of Kafka watch as *under-replicated partitions*. No client notices them until the next failure.
fn fully_replicated() -> Invariant<Probe> {
    Invariant::once_recovered(
        "fully-replicated",
        "once the faults are over, every replica is in sync again, and all of its log is committed",
        |status| {
            let logs = |probe: &&Probe| match probe {
                Probe::Logs { logs, .. } => Some(logs.clone()),
                _ => None,
            };
            let brokers: BTreeMap<NodeId, Vec<(End, Offset)>> =
                status.iter().filter_map(|(node, probe)| Some((*node, logs(probe)?))).collect();
            let states = status.values().find_map(|probe| match probe {
                Probe::Cluster { partitions } => Some(partitions),
                _ => None,
            });
            for (number, state) in states.into_iter().flatten().enumerate() {
                let Some(leader) = state.leader else { continue };
                let Some((end, _)) = brokers.get(&leader).map(|logs| logs[number]) else { continue };
                for (broker, logs) in &brokers {
                    if !state.isr.contains(broker) {
                        return Err(format!("{broker} is not in sync with {leader} in partition {number}"));
                    }
                    if logs[number] != (end, end.offset) {
                        let (own, high_watermark) = logs[number];
                        return Err(format!(
                            "the log of {leader} for partition {number} ends at {end:?}, and that of {broker} at {own:?}, \
                             committed up to {high_watermark}"
                        ));
                    }
                }
            }
            Ok(())
        },
    )
}

fn silent_members_leave() -> Invariant<Probe> {
    Invariant::once_recovered(
        "silent-members-leave",
        "a consumer that sends nothing leaves the group, so that others get its partitions",
        |status| {
            let silent = status.iter().find_map(|(node, probe)| match probe {
                Probe::Logs { members, .. } => Some((node, members.first()?)),
                _ => None,
            });
            silent.map_or(Ok(()), |(node, member)| {
                Err(format!(
                    "no client polls any more, and {node} still counts {member} as a member of the group"
                ))
            })
        },
    )
}

fn same_state() -> Invariant<Probe> {
    Invariant::once_recovered(
        "same-state",
        "every broker that has applied the same log knows the same group, offsets and producers",
        |status| {
            all_equal(status.iter().filter_map(|(node, probe)| match probe {
                Probe::Logs { state, .. } => Some((*node, *state)),
                _ => None,
            }))
        },
    )
}

/// Does not hold without idempotence. See the control `duplicates-without-idempotence`.
pub(super) fn one_copy() -> Invariant<Probe> {
    let mut copies: BTreeMap<(PartitionId, Origin), Offset> = BTreeMap::new();
    Invariant::new("one-copy", "a partition has each record of a producer once", move |_, _, probe| {
        let Probe::Commit { partition, offset, origin: Some(origin), .. } = probe else { return Ok(()) };
        let first = *remember(&mut copies, (*partition, origin.clone()), || *offset);
        if first == *offset {
            return Ok(());
        }
        Err(format!("partition {partition} has the record {origin:?} at the offsets {first} and {offset}"))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::chapter;
    use crate::kv::Digest;

    const PARTITION: PartitionId = PartitionId(0);

    fn violated(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        chapter::violated(all(), &probes)
    }

    fn leader(node: u16, epoch: u64, offset: u64, last: u64) -> (u16, Probe) {
        let end = End { epoch: LeaderEpoch(last), offset: Offset(offset) };
        (node, Probe::Leader { partition: PARTITION, epoch: LeaderEpoch(epoch), end })
    }

    /// Node 2 knows that a record is committed, in the epoch of the record.
    fn commit(offset: u64, epoch: u64, producer: (&str, u64)) -> (u16, Probe) {
        let origin =
            Origin { producer: ProducerId::Name(producer.0.to_owned()), epoch: producer.1, sequence: 1 };
        let (offset, epoch) = (Offset(offset), LeaderEpoch(epoch));
        (2, Probe::Commit { partition: PARTITION, offset, epoch, during: epoch, origin: Some(origin) })
    }

    fn started(logs: Vec<(End, Offset)>, members: Vec<u64>, state: u64) -> Probe {
        Probe::Logs { broker_epoch: BrokerEpoch(1), logs, members, state: Digest(state) }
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
        assert_eq!(
            violated(&[leader(3, 3, 4, 2), committed.clone()]),
            ["leader-completeness"],
            "in any order"
        );
        assert_eq!(violated(&[committed, leader(3, 2, 0, 0)]), [""; 0], "it led before the commit");
    }

    #[test]
    fn committed_records_are_removed_or_differ() {
        let truncate = |to| {
            let (to, high_watermark) = (Offset(to), Offset(5));
            (2, Probe::Truncate { partition: PARTITION, to, high_watermark })
        };
        assert_eq!(violated(&[truncate(5)]), [""; 0]);
        assert_eq!(violated(&[truncate(4)]), ["committed-stays"]);
        assert_eq!(violated(&[commit(4, 2, ("p", 1)), commit(4, 2, ("p", 1))]), [""; 0]);
        assert_eq!(violated(&[commit(4, 2, ("p", 1)), commit(4, 2, ("q", 1))]), ["same-log"]);
    }

    #[test]
    fn an_earlier_process_or_generation_goes_on() {
        assert_eq!(
            violated(&[commit(1, 1, ("p", 2)), commit(2, 1, ("q", 1)), commit(3, 1, ("p", 2))]),
            [""; 0]
        );
        assert_eq!(violated(&[commit(1, 1, ("p", 2)), commit(3, 1, ("p", 1))]), ["producers-are-fenced"]);
        let sized = |at, generation, members| {
            (2, Probe::Group { at: Offset(at), generation: Generation(generation), members })
        };
        assert_eq!(violated(&[sized(1, 2, 2), sized(3, 2, 1)]), ["generations-are-fenced"]);
        let group = |at, generation| sized(at, generation, 1);
        assert_eq!(violated(&[group(1, 1), group(2, 2), group(3, 2), group(1, 1)]), [""; 0]);
        assert_eq!(violated(&[group(1, 1), group(2, 2), group(3, 1)]), ["generations-are-fenced"]);
    }

    #[test]
    fn a_replica_in_sync_lacks_committed_records() {
        let end = |epoch, offset| End { epoch: LeaderEpoch(epoch), offset: Offset(offset) };
        let in_sync: BTreeSet<NodeId> = [NodeId(2), NodeId(3)].into();
        let restart = |at, node, end| {
            let logs = started(vec![(end, Offset(0))], vec![], 0);
            chapter::violated(all(), &[(5, 2, replicated(4, 1, 1).1), (at, node, logs)])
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
        let judge = |one, two| chapter::not_recovered(all(), &[broker(one), broker(two)]);
        assert_eq!((judge(1, 1), judge(1, 2)), (vec![], vec!["same-state"]));
    }

    #[test]
    fn a_silent_member_stays() {
        let judge = |members| chapter::not_recovered(all(), &[started(vec![], members, 0)]);
        assert_eq!((judge(vec![]), judge(vec![7])), (vec![], vec!["silent-members-leave"]));
    }

    #[test]
    fn a_replica_is_left_behind() {
        let judge = |isr: &[u16], logs: [(u64, u64); 2]| {
            let isr = isr.iter().copied().map(NodeId).collect();
            let state = PartitionState { leader: Some(NodeId(2)), epoch: LeaderEpoch(1), isr, version: 1 };
            let log = |(end, high_watermark)| {
                let end = End { epoch: LeaderEpoch(1), offset: Offset(end) };
                started(vec![(end, Offset(high_watermark))], vec![], 0)
            };
            let status = [Probe::Cluster { partitions: vec![state] }, log(logs[0]), log(logs[1])];
            chapter::not_recovered(all(), &status).is_empty()
        };
        assert!(judge(&[2, 3], [(5, 5), (5, 5)]));
        assert!(!judge(&[2], [(5, 5), (5, 5)]), "n3 is not in sync");
        assert!(!judge(&[2, 3], [(5, 5), (4, 4)]), "n3 lacks a record");
        assert!(!judge(&[2, 3], [(5, 4), (5, 4)]), "a record is never committed");
    }

    #[test]
    fn a_partition_has_a_record_twice() {
        let violated = |probes: &[(u64, u16, Probe)]| chapter::violated(vec![one_copy()], probes);
        let copy = |offset| (0, 2, commit(offset, 1, ("p", 1)).1);
        assert_eq!(violated(&[copy(1), copy(1)]), [""; 0]);
        assert_eq!(violated(&[copy(1), copy(2)]), ["one-copy"]);
    }
}

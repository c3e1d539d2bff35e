//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first. A missing probe never violates an invariant.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Invariant, NodeId, SmallMap, Time};
use rashomon_kit::{Claims, remember};

use super::protocol::{
    BrokerEpoch, End, Generation, LeaderEpoch, Offset, Origin, PartitionId, PartitionState, Probe, ProducerId,
};

/// All invariants of the queue.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_leader_per_epoch(),
        leader_completeness(),
        committed_stays(),
        fetched_stays(),
        same_log(),
        producers_are_fenced(),
        generations_are_fenced(),
        in_sync_on_disk(),
        joins_complete(),
        commits_wait(),
        proposals_expire(),
        brokers_are_known(),
        versions_rise(),
        leader_in_sync(),
        laggards_leave(),
        coordinator_answers(),
        live_members_stay(),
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

/// Checks that every new leader has the records committed in earlier epochs, by looking at the end of its
/// log. Epochs never decrease along a log, so a log that ends at a lower offset or epoch than a record cannot
/// contain that record.
fn leader_completeness() -> Invariant<Probe> {
    // The last record that was known to be committed in each epoch, as the end of a log, and the first log of
    // each leader.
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
            Probe::Truncate { partition, to, high_watermark, .. } if to < high_watermark => Err(format!(
                "{node} removed the records of partition {partition} from {to} on, although it knew those before \
                 {high_watermark} to be committed"
            )),
            _ => Ok(()),
        },
    )
}

/// Checks that a follower never removes records that it fetched from its current leader. A leader's log only
/// grows, even across a restart, and a follower appends only to a prefix of it.
fn fetched_stays() -> Invariant<Probe> {
    Invariant::new(
        "fetched-stays",
        "a follower removes only records that it had before it began to follow its leader (KIP-101)",
        |_, node, probe| match probe {
            Probe::Truncate { partition, to, end, inherited, .. } if end > inherited => Err(format!(
                "{node} removed the records of partition {partition} from {to} up to {end:?}, although \
                 its log ended at {inherited:?} when it began to follow its leader"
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

/// Checks that only the latest generation commits offsets, and that a new generation begins exactly when a
/// member joins or leaves. An unnecessary generation would lock members out for no reason.
fn generations_are_fenced() -> Invariant<Probe> {
    let mut generations: BTreeMap<Offset, (Generation, usize)> = BTreeMap::new();
    Invariant::new(
        "generations-are-fenced",
        "only members of the latest generation can commit, and it lasts until one member joins or leaves",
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
                Some((_, (latest, before)))
                    if latest.0 + 1 == generation.0 && before.abs_diff(*members) != 1 =>
                {
                    Err(format!(
                        "generation {latest} had {before} members, and the next one has {members} at {at}"
                    ))
                }
                _ => Ok(()),
            }
        },
    )
}

fn in_sync_on_disk() -> Invariant<Probe> {
    let mut claims: Claims<(PartitionId, End, NodeId)> = Claims::default();
    // The last committed record that each replica had on disk, as the end of a log, and the leader that
    // counted it.
    let mut expected: SmallMap<(NodeId, PartitionId), (End, NodeId)> = SmallMap::new();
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

/// Checks that a leader commits only what all in-sync and all proposed replicas have. The controller may
/// accept a proposal until the partition has another version, or the leader another process.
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

/// Checks that the controller accepts no proposal from an earlier version or an earlier process of the
/// leader. The leader may already have stopped waiting for the proposed replicas: see `commits-wait`.
fn proposals_expire() -> Invariant<Probe> {
    let mut processes: SmallMap<NodeId, BrokerEpoch> = SmallMap::new();
    let mut versions: Vec<u64> = Vec::new();
    Invariant::new(
        "proposals-expire",
        "no proposal is accepted after a later state, or a later process of its leader (KIP-497)",
        move |_, node, probe| {
            match probe {
                Probe::Registered { broker, epoch, .. } => {
                    processes.insert(*broker, *epoch);
                }
                Probe::Cluster { partitions } => {
                    versions = partitions.iter().map(|state| state.version).collect();
                }
                Probe::Accepted { partition, leader, basis: (process, version) } => {
                    let latest = processes.get(leader).unwrap_or(process);
                    let published = versions.get(usize::from(partition.0)).unwrap_or(version);
                    if process < latest || version < published {
                        return Err(format!(
                            "{node} accepts what process {process} of {leader} proposed in version \
                             {version} of partition {partition}; it knew process {latest} and version \
                             {published}"
                        ));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}

/// Checks that the controller knows a broker's process before that process leads, and never forgets it.
/// Otherwise the controller may accept a proposal of an earlier process, for which the leader does not wait.
fn brokers_are_known() -> Invariant<Probe> {
    let mut starts: SmallMap<NodeId, BrokerEpoch> = SmallMap::new();
    let mut registered: SmallMap<NodeId, BrokerEpoch> = SmallMap::new();
    // When each broker last began to lead, and in which process.
    let mut leaders: SmallMap<NodeId, (Time, BrokerEpoch)> = SmallMap::new();
    Invariant::new(
        "brokers-are-known",
        "the controller knows a broker's process before that leads, and never forgets it (KIP-380)",
        move |at, node, probe| {
            match probe {
                Probe::Logs { broker_epoch, .. } => {
                    starts.insert(node, *broker_epoch);
                }
                Probe::Leader { .. } => {
                    leaders.insert(node, (at, starts.get(&node).copied().unwrap_or_default()));
                }
                Probe::Registered { broker, before, epoch } => {
                    let led = leaders.get(broker).filter(|(since, _)| *since < at).map(|(_, led)| *led);
                    let known = registered.insert(*broker, *epoch).max(led).unwrap_or_default();
                    if *before < known {
                        return Err(format!(
                            "{node} took process {before} of {broker} for the latest, after process \
                             {known} had registered or led"
                        ));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}

/// Checks that broker epochs and the versions of partitions only increase. Nodes recognise late messages by
/// these numbers.
fn versions_rise() -> Invariant<Probe> {
    let mut starts: SmallMap<NodeId, BrokerEpoch> = SmallMap::new();
    let mut versions: SmallMap<(NodeId, PartitionId), u64> = SmallMap::new();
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

/// Checks that after recovery every replica is in sync again. Kafka's operators monitor this as
/// *under-replicated partitions*, because clients notice nothing until the next failure.
fn fully_replicated() -> Invariant<Probe> {
    Invariant::once_recovered(
        "fully-replicated",
        "once the faults are over, every replica is in sync again, and all of its log is committed",
        |status| {
            let logs = |probe: &&Probe| match probe {
                Probe::Logs { logs, .. } => Some(logs.clone()),
                _ => None,
            };
            let brokers: SmallMap<NodeId, Vec<(End, Offset)>> =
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
            let mut brokers = status.iter().filter_map(|(node, probe)| match probe {
                Probe::Logs { state: Some((state, excerpt)), members, .. } => {
                    Some((node, state, members, excerpt))
                }
                _ => None,
            });
            let Some((first, expected, group, ours)) = brokers.next() else { return Ok(()) };
            let Some((node, state, members, theirs)) = brokers.find(|(_, state, ..)| *state != expected)
            else {
                return Ok(());
            };
            let mut differences = ours.differences(theirs, "value", [first, node]);
            if group != members {
                differences.push(format!("the members are {group:?} at {first} and {members:?} at {node}"));
            }
            differences.push(format!("the digests are {expected} and {state}"));
            Err(format!("{first} and {node} have different states: {}", differences.join("; ")))
        },
    )
}

/// A plausible invariant that the correct system violates if idempotence is off. The behaviour
/// `duplicates-without-idempotence` uses it to confirm that a run had a duplicate.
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

/// Checks that a leader proposes to drop a replica that makes no progress. A check after recovery would miss
/// a leader that waits for ever, because the replica catches up once the fault ends.
fn laggards_leave() -> Invariant<Probe> {
    // For how many heartbeats each leader has waited for each replica, with nothing changed.
    let mut waits = BTreeMap::<_, BTreeMap<_, u64>>::new();
    Invariant::new(
        "laggards-leave",
        "a leader asks to drop a replica that makes no progress",
        move |_, node, probe| {
            match *probe {
                Probe::Proposal { partition } => drop(waits.remove(&(node, partition))),
                Probe::Waiting { partition, replica, matched, basis, timeout } => {
                    let count = remember(
                        waits.entry((node, partition)).or_default(),
                        (basis, matched, replica),
                        || 0,
                    );
                    *count += 1;
                    if *count > timeout {
                        return Err(format!(
                            "{node} has waited {count} heartbeats for {replica} in partition {partition}"
                        ));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
}

fn coordinator_answers() -> Invariant<Probe> {
    Invariant::new(
        "coordinator-answers",
        "only the coordinator answers for the group, once it has applied all committed records",
        |_, node, probe| match *probe {
            Probe::Answered { leader, .. } if leader != Some(node) => {
                Err(format!("{node} answers for the group, and is not its coordinator"))
            }
            Probe::Answered { unapplied: unapplied @ 1.., .. } => {
                Err(format!("{node} answers for the group, and has not applied {unapplied} records"))
            }
            _ => Ok(()),
        },
    )
}

/// Checks that only silent members are removed from the consumer group. A member that is removed subscribes
/// again, so clients hardly notice.
fn live_members_stay() -> Invariant<Probe> {
    let mut last_contact: BTreeMap<(NodeId, u64), Time> = BTreeMap::new();
    Invariant::new(
        "live-members-stay",
        "only a silent consumer is removed from the group",
        move |_, node, probe| {
            match *probe {
                Probe::Heard { member, now } => *remember(&mut last_contact, (node, member), || now) = now,
                Probe::Expel { member, now, timeout_ms } => {
                    let silence =
                        last_contact.get(&(node, member)).map_or(Duration::MAX, |last| now.since(*last));
                    if silence < Duration::from_millis(timeout_ms) / 2 {
                        return Err(format!("{node} removes member {member} after a silence of {silence:?}"));
                    }
                }
                _ => {}
            }
            Ok(())
        },
    )
    .if_nodes_are_timely()
}

#[cfg(test)]
mod tests;

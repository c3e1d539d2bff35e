//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first.

use std::collections::BTreeMap;

use rashomon_core::{Invariant, NodeId, Time};
use rashomon_kit::{Claims, remember};

use super::protocol::{BlockId, Probe, Stamp};

/// All invariants of the file system.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_writer(),
        stamps_rise(),
        stamps_confirmed(),
        equal_replicas(),
        on_every_replica(),
        recovery_keeps_flushed(),
        bounded_files(),
        leases_end(),
        replicas_restored(),
    ]
}

fn one_writer() -> Invariant<Probe> {
    let mut leases: BTreeMap<String, Stamp> = BTreeMap::new();
    Invariant::new(
        "one-writer",
        "only the client that got the last lease of a file writes it",
        move |_, _, probe| {
            let (Probe::Lease { file, lease } | Probe::Pipeline { file, lease, .. }) = probe else {
                return Ok(());
            };
            let latest = remember(&mut leases, file.clone(), || *lease);
            if *latest > *lease {
                return Err(format!(
                    "lease {lease} of file {file} is accepted, but {latest} is the last one"
                ));
            }
            *latest = *lease;
            Ok(())
        },
    )
}

/// Checks that the stamp of a block or replica never decreases. This also holds across restarts and
/// deletions: a DataNode logs the stamp with which it has stopped a writer or deleted a replica.
fn stamps_rise() -> Invariant<Probe> {
    // The last stamp that each node has reported for a block: the NameNode for the block, a DataNode for its
    // replica.
    let mut stamps: BTreeMap<(BlockId, NodeId), Stamp> = BTreeMap::new();
    let promise = "no block or replica gets an earlier stamp again, or values of a stopped writer";
    Invariant::new("stamps-rise", promise, move |_, node, probe| {
        let (Probe::Pipeline { block, stamp, .. }
        | Probe::Recovered { block, stamp, .. }
        | Probe::Replica { block, stamp, .. }
        | Probe::Stored { block, stamp, .. }
        | Probe::Fenced { block, stamp }
        | Probe::Deleted { block, stamp }) = *probe
        else {
            return Ok(());
        };
        let before = std::mem::replace(remember(&mut stamps, (block, node), || stamp), stamp);
        if before <= stamp {
            return Ok(());
        }
        Err(format!("block {block} had stamp {before} on {node}, which now accepts {stamp}"))
    })
}

/// Checks that all replicas have a stamp by the time the NameNode logs it. Otherwise the NameNode counts on a
/// replica that is stale, and deletes it later.
fn stamps_confirmed() -> Invariant<Probe> {
    // The stamp of each replica. Those of a node that has restarted are not known: its last probes may be
    // missing.
    let mut stamps: BTreeMap<(BlockId, NodeId), Stamp> = BTreeMap::new();
    let mut logged: Claims<(BlockId, Stamp)> = Claims::default();
    let promise = "when the NameNode logs a pipeline or a recovery, all of its replicas have the stamp";
    Invariant::new("stamps-confirmed", promise, move |at, node, probe| {
        if matches!(probe, Probe::Start) {
            stamps.retain(|(_, other), _| *other != node);
        }
        // Check the due claims before recording this probe. The probe is newer than they are, so it must not
        // count as evidence for them.
        for (block, stamp) in logged.due(node, at) {
            if let Some(own) = stamps.get(&(block, node)).filter(|own| **own < stamp) {
                return Err(format!("stamp {stamp} of block {block} was logged while {node} had {own}"));
            }
        }
        match probe {
            Probe::Replica { block, stamp, .. } => *remember(&mut stamps, (*block, node), || *stamp) = *stamp,
            Probe::Pipeline { block, stamp, replicas, .. }
            | Probe::Recovered { block, stamp, replicas, .. } => {
                for replica in replicas {
                    logged.add(*replica, at, (*block, *stamp));
                }
            }
            _ => {}
        }
        Ok(())
    })
}

fn equal_replicas() -> Invariant<Probe> {
    let mut finalized: BTreeMap<(BlockId, Stamp), (Vec<i64>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "equal-replicas",
        "all finalized replicas of a block with the same stamp are equal",
        move |_, node, probe| {
            let Probe::Replica { block, stamp, values, is_final: true } = probe else { return Ok(()) };
            let (first, at) = remember(&mut finalized, (*block, *stamp), || (values.clone(), node));
            if first == values {
                return Ok(());
            }
            Err(format!(
                "block {block} with stamp {stamp} contains {first:?} on {at} and {values:?} on {node}"
            ))
        },
    )
}

fn on_every_replica() -> Invariant<Probe> {
    // How many values each replica has. Those of a node that has restarted are not known: its last probes may
    // be missing.
    let mut lengths: BTreeMap<(BlockId, NodeId), u32> = BTreeMap::new();
    let mut flushed: Claims<(BlockId, u32)> = Claims::default();
    Invariant::new(
        "on-every-replica",
        "when a client learns that a value is flushed, every DataNode of the pipeline has it",
        move |at, node, probe| {
            // Check the due claims before recording this probe. The probe is newer than they are, so it must
            // not count as evidence for them.
            let lacking = flushed.due(node, at).into_iter().find_map(|(block, flushed)| {
                let length = *lengths.get(&(block, node))?;
                (length < flushed).then_some((block, flushed, length))
            });
            match probe {
                Probe::Start => {
                    lengths.retain(|(_, other), _| *other != node);
                    return Ok(());
                }
                Probe::Replica { block, values, .. } => {
                    let length = values.len() as u32;
                    *remember(&mut lengths, (*block, node), || length) = length;
                }
                Probe::Stored { block, length, .. } => {
                    *remember(&mut lengths, (*block, node), || *length) = *length;
                }
                Probe::Deleted { block, .. } => drop(lengths.remove(&(*block, node))),
                Probe::Flushed { block, length, replicas, .. } => {
                    for replica in replicas {
                        flushed.add(*replica, at, (*block, *length));
                    }
                }
                _ => {}
            }
            match lacking {
                None => Ok(()),
                Some((block, flushed, length)) => Err(format!(
                    "{flushed} values of block {block} were flushed, and {node} has {length} of them"
                )),
            }
        },
    )
}

fn recovery_keeps_flushed() -> Invariant<Probe> {
    // The most values that were flushed, and the length after the last recovery, each with its stamp.
    let mut flushed: BTreeMap<BlockId, (Stamp, u32)> = BTreeMap::new();
    let mut recovered: BTreeMap<BlockId, (Stamp, u32)> = BTreeMap::new();
    Invariant::new(
        "recovery-keeps-flushed",
        "the length on which replicas agree in a recovery includes all flushed values",
        move |_, _, probe| {
            let (latest, block, stamp, length) = match probe {
                Probe::Flushed { block, stamp, length, .. } => (&mut flushed, block, stamp, length),
                Probe::Recovered { block, stamp, length, .. } => (&mut recovered, block, stamp, length),
                _ => return Ok(()),
            };
            let latest = remember(latest, *block, Default::default);
            *latest = (*latest).max((*stamp, *length));
            match (flushed.get(block), recovered.get(block)) {
                (Some((before, flushed)), Some((stamp, length))) if before < stamp && length < flushed => {
                    Err(format!(
                        "{flushed} values of block {block} were flushed with stamp {before}, but the recovery with \
                         stamp {stamp} cut the block to {length}"
                    ))
                }
                _ => Ok(()),
            }
        },
    )
}

fn leases_end() -> Invariant<Probe> {
    Invariant::once_recovered(
        "leases-end",
        "after the faults and the last write, every lease ends, and every file is closed",
        |status| {
            let open = status.iter().find_map(|(node, probe)| match probe {
                Probe::Namespace { leased: files, .. } | Probe::Writers { files } => {
                    Some((node, files.first()?))
                }
                _ => None,
            });
            open.map_or(Ok(()), |(node, file)| Err(format!("file {file} is still open on {node}")))
        },
    )
}

fn replicas_restored() -> Invariant<Probe> {
    Invariant::once_recovered(
        "replicas-restored",
        "after the faults, every block has enough finalized replicas, and none is stale",
        |status| {
            let mut namenode = None;
            let mut datanodes: Vec<BTreeMap<BlockId, (Stamp, bool)>> = Vec::new();
            for probe in status.values() {
                match probe {
                    Probe::Namespace { copies, stamps, .. } => namenode = Some((*copies, stamps)),
                    Probe::Replicas { stamps } => datanodes.push(stamps.iter().copied().collect()),
                    _ => {}
                }
            }
            let Some((copies, stamps)) = namenode else { return Ok(()) };
            let needed = copies.min(datanodes.len());
            for (block, latest) in stamps {
                let replicas = datanodes.iter().filter_map(|stamps| stamps.get(block));
                if let Some((stamp, _)) = replicas.clone().find(|(stamp, _)| stamp < latest) {
                    return Err(format!(
                        "block {block} has stamp {latest}, and a stale replica still has stamp {stamp}"
                    ));
                }
                let count = replicas.filter(|replica| **replica == (*latest, true)).count();
                if count < needed {
                    return Err(format!("block {block} has {count} of {needed} replicas"));
                }
            }
            Ok(())
        },
    )
}

/// A plausible invariant that the correct system violates: a value that was read but not flushed can
/// disappear. The behaviour `unflushed-values-disappear` uses it to confirm that this happened in a run.
pub(super) fn reads_never_shrink() -> Invariant<Probe> {
    // The longest read of each block, and when it was.
    let mut longest: BTreeMap<BlockId, (u32, Time)> = BTreeMap::new();
    Invariant::new(
        "reads-never-shrink",
        "a reader sees at least as much of a block as those before it",
        move |at, _, probe| {
            let Probe::Read { block, length } = probe else { return Ok(()) };
            let (before, since) = remember(&mut longest, *block, || (*length, at));
            if *length >= *before {
                (*before, *since) = (*length, at);
            } else if *since < at {
                return Err(format!(
                    "a reader saw {before} values of block {block}, and the next one {length}"
                ));
            }
            Ok(())
        },
    )
}

/// Checks the limits on the blocks of a file and on the replicas of a block. A file whose locations outgrow a
/// message can no longer be read.
fn bounded_files() -> Invariant<Probe> {
    Invariant::new(
        "bounded-files",
        "a full file gets no new block, and a new block no more replicas than it needs",
        |_, _, probe| match *probe {
            Probe::NewBlock { block, blocks, most, .. } if blocks > most => {
                Err(format!("a file has {blocks} blocks with block {block}"))
            }
            Probe::NewBlock { block, replicas, copies, .. } if replicas > copies => {
                Err(format!("block {block} gets {replicas} replicas, and needs {copies}"))
            }
            _ => Ok(()),
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing;

    use super::*;

    const BLOCK: BlockId = BlockId(3);

    fn violated(probes: &[(u64, u16, Probe)]) -> Vec<&'static str> {
        testing::violated(all(), probes)
    }

    fn replica(time: u64, node: u16, stamp: u64, values: &[i64], is_final: bool) -> (u64, u16, Probe) {
        let (stamp, values) = (Stamp(stamp), values.to_vec());
        (time, node, Probe::Replica { block: BLOCK, stamp, values, is_final })
    }

    fn stored(time: u64, node: u16, length: u32) -> (u64, u16, Probe) {
        (time, node, Probe::Stored { block: BLOCK, stamp: Stamp(7), length })
    }

    fn flushed(time: u64, stamp: u64, length: u32) -> (u64, u16, Probe) {
        let replicas = vec![NodeId(4), NodeId(5)];
        (time, 2, Probe::Flushed { block: BLOCK, stamp: Stamp(stamp), length, replicas })
    }

    #[test]
    fn a_client_writes_without_the_lease() {
        let file = || "f".to_owned();
        let lease = |lease| (0, 1, Probe::Lease { file: file(), lease: Stamp(lease) });
        let pipeline = |lease, stamp| {
            let (lease, stamp) = (Stamp(lease), Stamp(stamp));
            (0, 1, Probe::Pipeline { file: file(), lease, block: BLOCK, stamp, replicas: Vec::new() })
        };
        assert_eq!(violated(&[lease(1), pipeline(1, 2), lease(3), pipeline(3, 4)]), [""; 0]);
        assert_eq!(violated(&[lease(1), lease(3), pipeline(1, 4)]), ["one-writer"]);
        assert_eq!(violated(&[lease(3), lease(3), lease(1)]), ["one-writer"]);
    }

    #[test]
    fn a_stamp_goes_back() {
        let deleted = (2, 4, Probe::Deleted { block: BLOCK, stamp: Stamp(7) });
        assert_eq!(violated(&[replica(1, 4, 7, &[], false), replica(2, 5, 6, &[], false)]), [""; 0]);
        assert_eq!(violated(&[deleted, (3, 4, Probe::Start), replica(4, 4, 6, &[], true)]), ["stamps-rise"]);
        let fenced = (1, 4, Probe::Fenced { block: BLOCK, stamp: Stamp(8) });
        assert_eq!(violated(&[fenced, stored(2, 4, 1)]), ["stamps-rise"]);
        assert_eq!(violated(&[replica(1, 4, 7, &[], false), replica(2, 4, 6, &[], false)]), ["stamps-rise"]);
    }

    #[test]
    fn a_stamp_is_logged_before_a_replica_has_it() {
        let then = |probe| {
            let logged =
                Probe::Recovered { block: BLOCK, stamp: Stamp(8), length: 0, replicas: vec![NodeId(4)] };
            violated(&[replica(1, 4, 7, &[], false), (3, 1, logged), probe, replica(5, 4, 9, &[], false)])
        };
        assert_eq!(then(replica(2, 4, 8, &[], true)), [""; 0]);
        assert_eq!(then((4, 4, Probe::Start)), [""; 0], "a probe was lost");
        assert_eq!(then(replica(2, 5, 8, &[], true)), ["stamps-confirmed"]);
    }

    #[test]
    fn finalized_replicas_differ() {
        let first = replica(1, 4, 7, &[1, 2], true);
        assert_eq!(violated(&[first.clone(), replica(2, 5, 7, &[1, 2], true)]), [""; 0]);
        assert_eq!(violated(&[first.clone(), replica(2, 5, 8, &[1], true)]), [""; 0]);
        assert_eq!(violated(&[first, replica(2, 5, 7, &[1], true)]), ["equal-replicas"]);
    }

    #[test]
    fn a_replica_lacks_a_flushed_value() {
        let next = |time| (time, 5, Probe::Read { block: BlockId(9), length: 0 });
        assert_eq!(violated(&[stored(1, 4, 2), stored(1, 5, 2), flushed(2, 7, 2), next(3)]), [""; 0]);
        assert_eq!(violated(&[stored(1, 5, 1), flushed(2, 7, 2), next(3)]), ["on-every-replica"]);
        assert_eq!(violated(&[stored(1, 5, 1), flushed(2, 7, 2), stored(3, 5, 2)]), ["on-every-replica"]);
        let restarted = (3, 5, Probe::Start);
        assert_eq!(violated(&[stored(1, 5, 1), flushed(2, 7, 2), restarted, next(4)]), [""; 0]);
    }

    #[test]
    fn a_recovery_cuts_off_a_flushed_value() {
        let recovered =
            |length| (3, 1, Probe::Recovered { block: BLOCK, stamp: Stamp(8), length, replicas: Vec::new() });
        assert_eq!(violated(&[flushed(1, 7, 2), recovered(2), flushed(4, 9, 3)]), [""; 0]);
        assert_eq!(violated(&[flushed(1, 7, 2), recovered(1)]), ["recovery-keeps-flushed"]);
        assert_eq!(violated(&[recovered(1), flushed(1, 7, 2)]), ["recovery-keeps-flushed"]);
    }

    #[test]
    fn a_lease_stays_or_a_replica_is_not_restored() {
        let broken = |leased, stamp, is_final| {
            let mut status = vec![Probe::Namespace { copies: 2, stamps: vec![(BLOCK, Stamp(5))], leased }];
            let replicas = [(Stamp(5), true), (Stamp(5), is_final), (Stamp(stamp), is_final)];
            status.extend(replicas.map(|replica| Probe::Replicas { stamps: vec![(BLOCK, replica)] }));
            testing::not_recovered(all(), &status)
        };
        let files = vec!["f".to_owned()];
        assert_eq!(broken(Vec::new(), 5, true), [""; 0]);
        assert_eq!(broken(Vec::new(), 5, false), ["replicas-restored"]);
        assert_eq!(broken(Vec::new(), 4, true), ["replicas-restored"]);
        assert_eq!(broken(files.clone(), 5, true), ["leases-end"]);
        assert_eq!(testing::not_recovered(all(), &[Probe::Writers { files }]), ["leases-end"]);
    }

    #[test]
    fn a_reader_sees_less_than_the_one_before() {
        let violated = |probes: &[(u64, u16, Probe)]| testing::violated(vec![reads_never_shrink()], probes);
        let read = |time, node, length| (time, node, Probe::Read { block: BLOCK, length });
        assert_eq!(violated(&[read(2, 4, 2), read(1, 5, 1), read(3, 5, 2)]), [""; 0]);
        assert_eq!(violated(&[read(1, 4, 2), read(2, 5, 1)]), ["reads-never-shrink"]);
    }

    #[test]
    fn a_file_grows_too_large() {
        let new = |blocks, replicas| {
            violated(&[(1, 1, Probe::NewBlock { block: BLOCK, blocks, most: 64, replicas, copies: 3 })])
        };
        assert_eq!(new(64, 3), [""; 0]);
        assert_eq!(new(65, 3), ["bounded-files"]);
        assert_eq!(new(1, 4), ["bounded-files"]);
    }
}

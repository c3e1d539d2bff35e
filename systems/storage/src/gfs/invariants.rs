//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId, SmallMap};
use rashomon_kit::{Claims, remember};

use super::protocol::{Handle, OpId, Probe, Version};

/// All invariants of the file system.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_primary(),
        one_order(),
        versions_rise(),
        replicas_advance(),
        stale_stays_stale(),
        on_every_replica(),
        versions_durable(),
        only_stale_collected(),
        repairs_go_first(),
        caches_expire(),
        leases_end(),
        replicas_restored(),
    ]
}

fn one_primary() -> Invariant<Probe> {
    let mut primaries: BTreeMap<(Handle, Version), Option<NodeId>> = BTreeMap::new();
    Invariant::new(
        "one-primary",
        "in each version, a chunk has at most one primary, with one lease (3.1)",
        move |_, node, probe| {
            let Probe::Primary { chunk, version } = probe else { return Ok(()) };
            remember(&mut primaries, (*chunk, *version), || None).replace(node).map_or(Ok(()), |first| {
                Err(format!("{first} and then {node} begin a lease of chunk {chunk} in version {version}"))
            })
        },
    )
}

fn one_order() -> Invariant<Probe> {
    // What the mutation with this number changes, and the replica that reported it first.
    let mut mutations: BTreeMap<(Handle, Version, u64), (OpId, u32, NodeId)> = BTreeMap::new();
    Invariant::new(
        "one-order",
        "all replicas of a chunk apply the same mutations at the same places and in the same order (3.1)",
        move |_, node, probe| {
            let Probe::Apply { chunk, version, serial, attempt, at, .. } = probe else { return Ok(()) };
            let (first_op, first_at, first) =
                *remember(&mut mutations, (*chunk, *version, *serial), || (attempt.op, *at, node));
            if (first_op, first_at) == (attempt.op, *at) {
                return Ok(());
            }
            Err(format!(
                "mutation {serial} of chunk {chunk} in version {version} is different on {first} (at block {first_at}) and \
                 {node} (at block {at})"
            ))
        },
    )
}

fn versions_rise() -> Invariant<Probe> {
    let mut versions: BTreeMap<Handle, Version> = BTreeMap::new();
    Invariant::new("versions-rise", "no version of a chunk is used twice (4.5)", move |_, _, probe| {
        let Probe::Version { chunk, version, .. } = probe else { return Ok(()) };
        let before = versions.insert(*chunk, *version);
        match before.filter(|before| before >= version) {
            None => Ok(()),
            Some(before) => Err(format!("chunk {chunk} had version {before} and gets {version}")),
        }
    })
}

fn replicas_advance() -> Invariant<Probe> {
    #[derive(Default)]
    struct Progress {
        /// The version, and the serial number in it.
        position: (Version, u64),
        /// The last attempt of each operation in this version.
        attempts: BTreeMap<OpId, u32>,
    }
    let mut servers: SmallMap<NodeId, BTreeMap<Handle, Progress>> = SmallMap::new();
    let promise = "a replica takes versions, mutations and attempts in rising order, each once (3.1, 4.5)";
    Invariant::new("replicas-advance", promise, move |_, node, probe| {
        let replicas = servers.entry(node).or_default();
        let (chunk, position, attempt) = match *probe {
            Probe::Replica { chunk, version, .. } => (chunk, (version, 0), None),
            Probe::Apply { chunk, version, serial, attempt, .. } => (chunk, (version, serial), Some(attempt)),
            _ => return Ok(()),
        };
        let progress = remember(replicas, chunk, Progress::default);
        let before = std::mem::replace(&mut progress.position, position);
        if before >= position {
            return Err(format!("chunk {chunk} on {node} goes from mutation {before:?} to {position:?}"));
        }
        if before.0 < position.0 {
            progress.attempts.clear();
        }
        let Some(attempt) = attempt else { return Ok(()) };
        let last = progress.attempts.insert(attempt.op, attempt.number);
        last.filter(|last| *last >= attempt.number).map_or(Ok(()), |last| {
            Err(format!("{node} applies attempt {attempt} to chunk {chunk} after attempt {last}"))
        })
    })
}

/// Checks that a replica which missed a version is brought up to date only by a full copy. A replica may skip
/// versions that the master has not logged, since no lease was granted in them.
fn stale_stays_stale() -> Invariant<Probe> {
    let mut logged: BTreeMap<(Handle, Version), NodeId> = BTreeMap::new();
    let promise = "a replica that has missed a version gets a later one only by a copy (4.5)";
    Invariant::new("stale-stays-stale", promise, move |_, node, probe| {
        if let Probe::Version { chunk, version, .. } = *probe {
            remember(&mut logged, (chunk, version), || node);
        }
        let Probe::Replica { chunk, version, from } = *probe else { return Ok(()) };
        match logged.range((chunk, Version::default())..(chunk, version)).next_back() {
            Some(((_, missed), master)) if from < *missed => Err(format!(
                "chunk {chunk} on {node} goes from version {from} to {version}; {master} logged {missed}"
            )),
            _ => Ok(()),
        }
    })
}

fn on_every_replica() -> Invariant<Probe> {
    // What each replica has applied in each version that it got since its last start.
    let mut applied: BTreeMap<(Handle, Version, NodeId), BTreeSet<u64>> = BTreeMap::new();
    let mut confirmed: Claims<(Handle, Version, u64)> = Claims::default();
    Invariant::new(
        "on-every-replica",
        "when a client gets its answer, every replica has the mutation (3.1)",
        move |at, node, probe| {
            if matches!(probe, Probe::Restore { .. }) {
                return Ok(());
            }
            // Check the due claims before recording this probe. The probe is newer than they are, so it must
            // not count as evidence for them.
            let lacking = confirmed.due(node, at).into_iter().find(|(chunk, version, serial)| {
                applied.get(&(*chunk, *version, node)).is_some_and(|applied| !applied.contains(serial))
            });
            match probe {
                // The probes of a process that died may be missing.
                Probe::Start => {
                    applied.retain(|(.., other), _| *other != node);
                    return Ok(());
                }
                Probe::Replica { chunk, version, .. } => {
                    remember(&mut applied, (*chunk, *version, node), BTreeSet::new);
                }
                Probe::Apply { chunk, version, serial, .. } => {
                    if let Some(applied) = applied.get_mut(&(*chunk, *version, node)) {
                        applied.insert(*serial);
                    }
                }
                Probe::Acknowledge { chunk, version, serial, secondaries } => {
                    for secondary in secondaries {
                        confirmed.add(*secondary, at, (*chunk, *version, *serial));
                    }
                }
                _ => {}
            }
            match lacking {
                None => Ok(()),
                Some((chunk, version, serial)) => Err(format!(
                    "mutation {serial} of chunk {chunk} in version {version} was confirmed to a client, and {node} does \
                     not have it"
                )),
            }
        },
    )
}

fn versions_durable() -> Invariant<Probe> {
    /// The version of each chunk, and the serial number in it.
    type Disk = BTreeMap<Handle, (Version, u64)>;
    // What each node has reported, and what it has read so far while it starts.
    let mut disks: SmallMap<NodeId, (Disk, Disk)> = SmallMap::new();
    let mut used: Claims<(Handle, (Version, u64))> = Claims::default();
    let mut master: Option<NodeId> = None;
    let promise = "a version is on the disks before it is used, and no restart goes back (2.6.3, 4.5)";
    Invariant::new("versions-durable", promise, move |at, node, probe| {
        let (disk, restored) = disks.entry(node).or_default();
        if let Probe::Restore { chunks } = probe {
            restored.extend(chunks.iter().copied());
            return Ok(());
        }
        let mut needed = used.due(node, at);
        if matches!(probe, Probe::Start) {
            needed.extend(std::mem::replace(disk, std::mem::take(restored)));
        }
        let lacking =
            needed.into_iter().find(|(chunk, least)| disk.get(chunk).copied().unwrap_or_default() < *least);
        match (probe, master) {
            (Probe::Version { chunk, version, replicas, .. }, _) => {
                master = Some(node);
                disk.insert(*chunk, (*version, 0));
                for replica in replicas {
                    used.add(*replica, at, (*chunk, (*version, 0)));
                }
            }
            (Probe::Primary { chunk, version }, Some(master)) => {
                used.add(master, at, (*chunk, (*version, 0)));
            }
            (Probe::Replica { chunk, version, .. }, _) => {
                disk.insert(*chunk, (*version, 0));
            }
            (Probe::Apply { chunk, version, serial, .. }, _) => {
                disk.insert(*chunk, (*version, *serial));
            }
            _ => {}
        }
        lacking.map_or(Ok(()), |(chunk, (version, serial))| {
            Err(format!("the disk of {node} lacks version {version} of chunk {chunk}, at mutation {serial}"))
        })
    })
}

fn only_stale_collected() -> Invariant<Probe> {
    Invariant::new(
        "only-stale-collected",
        "a replica is only deleted if the chunk has a later version (4.4, 4.5)",
        |_, node, probe| match probe {
            Probe::Collect { chunk, version, latest } if version >= latest => Err(format!(
                "{node} deleted its replica of chunk {chunk} in version {version}, and the latest is {latest}"
            )),
            _ => Ok(()),
        },
    )
}

/// Checks that every lease and every copy ends once faults and writes have stopped. Reads would not reveal a
/// stuck chunk, but it could never get another primary.
fn leases_end() -> Invariant<Probe> {
    let promise = "after the faults and the last write, every lease and every copy ends (3.1, 4.3)";
    Invariant::once_recovered("leases-end", promise, |status| {
        let busy = status.values().find_map(|probe| match probe {
            Probe::Chunks { busy, .. } | Probe::Replicas { leased: busy, .. } => busy.first(),
            _ => None,
        });
        // Each repair grants a new lease, so check only after all repairs are done.
        let busy = busy.filter(|_| replicas_restored().check_recovery(status).is_ok());
        busy.map_or(Ok(()), |chunk| Err(format!("chunk {chunk} still has a lease, or waits for one")))
    })
}

/// Checks that after recovery every chunk has enough replicas, and none is stale. It compares versions and
/// not contents, because replicas may differ where a mutation has failed (2.7.1).
fn replicas_restored() -> Invariant<Probe> {
    Invariant::once_recovered(
        "replicas-restored",
        "after the faults, every chunk has enough replicas, and none is stale (4.3, 4.4)",
        |status| {
            let mut master = None;
            let mut servers: SmallMap<NodeId, BTreeMap<Handle, Version>> = SmallMap::new();
            for (node, probe) in status {
                match probe {
                    Probe::Chunks { copies, versions, .. } => master = Some((*copies, versions)),
                    Probe::Replicas { versions, .. } => {
                        servers.insert(*node, versions.iter().copied().collect());
                    }
                    _ => {}
                }
            }
            let Some((copies, versions)) = master else { return Ok(()) };
            let needed = copies.min(servers.len());
            for (chunk, latest) in versions {
                let replicas =
                    servers.iter().filter_map(|(node, versions)| Some((node, versions.get(chunk)?)));
                if let Some((node, version)) = replicas.clone().find(|(_, version)| *version < latest) {
                    return Err(format!(
                        "{node} has chunk {chunk} in version {version}, and the latest is {latest}"
                    ));
                }
                let count = replicas.count();
                if count < needed {
                    return Err(format!("chunk {chunk} has {count} of {needed} replicas"));
                }
            }
            Ok(())
        },
    )
}

/// A plausible invariant that the correct system violates: a retried append can write its record twice. The
/// behaviour `record-appended-twice` uses it to confirm that this happened in a run.
pub(super) fn record_once() -> Invariant<Probe> {
    let mut places: BTreeMap<OpId, (Handle, u32)> = BTreeMap::new();
    Invariant::new("record-once", "a record is at one place of its file", move |_, _, probe| {
        let Probe::Apply { chunk, attempt, at, is_record: true, .. } = probe else { return Ok(()) };
        let first = *remember(&mut places, attempt.op, || (*chunk, *at));
        if first == (*chunk, *at) {
            return Ok(());
        }
        Err(format!(
            "a record is in chunk {} at block {} and in chunk {chunk} at block {at}",
            first.0, first.1
        ))
    })
}

/// Checks that no lease is extended while its chunk lacks a replica. A chunk is repaired only between two
/// leases. Under steady writes, extensions would prevent that.
fn repairs_go_first() -> Invariant<Probe> {
    Invariant::new(
        "repairs-go-first",
        "no lease is extended while its chunk lacks a replica (4.3)",
        |_, _, probe| match probe {
            Probe::Extend { chunk, replicas, needed } if replicas < needed => {
                Err(format!("the lease of chunk {chunk} is extended with {replicas} of {needed} replicas"))
            }
            _ => Ok(()),
        },
    )
}

/// Checks that clients do not use cached locations for too long. Clients are allowed stale reads, so a
/// history does not show a cache that never expires.
fn caches_expire() -> Invariant<Probe> {
    Invariant::new(
        "caches-expire",
        "a client forgets locations in time, which limits stale reads (2.7.1)",
        |_, node, probe| match *probe {
            Probe::Cached { age_ms, limit_ms } if age_ms > 2 * limit_ms => {
                Err(format!("{node} uses locations after {age_ms} ms, and may keep them for {limit_ms} ms"))
            }
            _ => Ok(()),
        },
    )
    .if_nodes_are_timely()
}

#[cfg(test)]
mod tests {
    use rashomon_core::SmallSet;
    use rashomon_kit::testing;

    use super::*;
    use crate::gfs::Attempt;

    const CHUNK: Handle = Handle(3);
    const VERSION: Version = Version(1, 5);

    fn violated(probes: &[(u64, u16, Probe)]) -> Vec<&'static str> {
        testing::violated(all(), probes)
    }

    fn apply(time: u64, node: u16, serial: u64, op: u64, at: u32) -> (u64, u16, Probe) {
        let (chunk, version, attempt) = (CHUNK, VERSION, Attempt { op: OpId(op), number: 1 });
        (time, node, Probe::Apply { chunk, version, serial, attempt, at, is_record: true })
    }

    fn restore(time: u64, node: u16, serial: u64) -> (u64, u16, Probe) {
        (time, node, Probe::Restore { chunks: vec![(CHUNK, (VERSION, serial))] })
    }

    #[test]
    fn a_version_is_not_on_a_disk() {
        let version = |time, version| {
            let (file, replicas) = ("f".to_owned(), SmallSet::from([NodeId(4)]));
            (time, 1, Probe::Version { chunk: CHUNK, file, version, replicas })
        };
        let (start, broken) = (|| (3, 4, Probe::Start), ["versions-durable"]);
        assert_eq!(violated(&[version(1, VERSION), restore(2, 4, 0), start()]), [""; 0]);
        assert_eq!(violated(&[version(1, VERSION), start()]), broken);
        assert_eq!(violated(&[apply(1, 4, 2, 7, 0), restore(2, 4, 1), start()]), broken);
        let primary = (2, 5, Probe::Primary { chunk: CHUNK, version: VERSION });
        assert_eq!(violated(&[version(1, Version(1, 4)), primary, version(3, VERSION)]), broken);
    }

    #[test]
    fn a_version_has_two_primaries_or_is_used_twice() {
        let primary = |node, number| (0, node, Probe::Primary { chunk: CHUNK, version: Version(1, number) });
        assert_eq!(violated(&[primary(4, 1), primary(5, 2)]), [""; 0]);
        assert_eq!(violated(&[primary(4, 1), primary(4, 1)]), ["one-primary"]);
        assert_eq!(violated(&[primary(4, 1), primary(5, 1)]), ["one-primary"]);
        let version = |process, number| {
            let (file, replicas) = ("f".to_owned(), SmallSet::new());
            (0, 1, Probe::Version { chunk: CHUNK, file, version: Version(process, number), replicas })
        };
        assert_eq!(violated(&[version(1, 9), version(2, 1)]), [""; 0]);
        assert_eq!(violated(&[version(1, 9), version(1, 9)]), ["versions-rise"]);
    }

    #[test]
    fn replicas_apply_different_mutations() {
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 5, 1, 7, 0), apply(3, 4, 2, 8, 1)]), [""; 0]);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 5, 1, 8, 0)]), ["one-order"]);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 5, 1, 7, 1)]), ["one-order"]);
    }

    #[test]
    fn a_replica_goes_back_or_repeats_an_attempt() {
        let copy = (2, 4, Probe::Replica { chunk: CHUNK, version: VERSION, from: VERSION });
        for late in [copy, apply(2, 4, 1, 8, 0), apply(2, 4, 3, 7, 2)] {
            assert_eq!(
                violated(&[apply(1, 4, 2, 7, 1), restore(2, 4, 2), (2, 4, Probe::Start), late.clone()]),
                ["replicas-advance"]
            );
            assert_eq!(violated(&[apply(1, 4, 2, 7, 1), late]), ["replicas-advance"]);
        }
    }

    #[test]
    fn a_stale_replica_gets_a_new_version() {
        let (file, replicas) = ("f".to_owned(), SmallSet::new());
        let logged = (1, 1, Probe::Version { chunk: CHUNK, file, version: VERSION, replicas });
        let raised = |from, to| {
            let (from, version) = (Version(1, from), Version(1, to));
            violated(&[logged.clone(), (2, 4, Probe::Replica { chunk: CHUNK, version, from })])
        };
        assert_eq!(raised(5, 8), [""; 0]);
        assert_eq!(raised(3, 5), [""; 0]);
        assert_eq!(raised(4, 6), ["stale-stays-stale"]);
    }

    #[test]
    fn a_lease_stays() {
        let primary = Probe::Replicas { versions: Vec::new(), leased: vec![CHUNK] };
        assert_eq!(testing::not_recovered(all(), &[primary]), ["leases-end"]);
        let status = Probe::Chunks { copies: 2, versions: Vec::new(), busy: vec![CHUNK] };
        assert_eq!(testing::not_recovered(all(), &[status]), ["leases-end"]);
    }

    #[test]
    fn a_client_gets_its_answer_too_early() {
        let secondaries = vec![NodeId(5)];
        let answer = |time| {
            let (chunk, version, secondaries) = (CHUNK, VERSION, secondaries.clone());
            (time, 4, Probe::Acknowledge { chunk, version, serial: 1, secondaries })
        };
        let other = |time| (time, 5, Probe::Primary { chunk: Handle(9), version: VERSION });
        let before =
            [(0, 5, Probe::Replica { chunk: CHUNK, version: VERSION, from: VERSION }), apply(1, 4, 1, 7, 0)];
        let then = |probes: &[(u64, u16, Probe)]| violated(&[&before[..], probes].concat());
        assert_eq!(then(&[apply(2, 5, 1, 7, 0), answer(3), other(4)]), [""; 0]);
        assert_eq!(then(&[answer(3), other(4)]), ["on-every-replica"]);
        assert_eq!(then(&[answer(3), restore(4, 5, 1), (4, 5, Probe::Start), other(5)]), [""; 0]);
        let restarted = [restore(2, 5, 1), (2, 5, Probe::Start), answer(3), other(5)];
        assert_eq!(then(&restarted), [""; 0], "a probe was lost");
    }

    #[test]
    fn an_up_to_date_replica_is_deleted() {
        let collect =
            |number| (1, 5, Probe::Collect { chunk: CHUNK, version: Version(1, number), latest: VERSION });
        assert_eq!(violated(&[collect(4)]), [""; 0]);
        assert_eq!(violated(&[collect(5)]), ["only-stale-collected"]);
    }

    #[test]
    fn a_replica_stays_stale_or_missing() {
        let broken = |numbers: [Option<u64>; 3]| {
            let mut status =
                vec![Probe::Chunks { copies: 2, versions: vec![(CHUNK, VERSION)], busy: vec![] }];
            status.extend(numbers.map(|number| Probe::Replicas {
                versions: number.into_iter().map(|number| (CHUNK, Version(1, number))).collect(),
                leased: Vec::new(),
            }));
            testing::not_recovered(all(), &status)
        };
        assert_eq!(broken([Some(5), Some(6), None]), [""; 0]);
        assert_eq!(broken([Some(5), Some(5), Some(4)]), ["replicas-restored"]);
        assert_eq!(broken([Some(5), None, None]), ["replicas-restored"]);
    }

    #[test]
    fn a_record_is_in_a_file_twice() {
        let violated = |probes: &[(u64, u16, Probe)]| testing::violated(vec![record_once()], probes);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 5, 1, 7, 0)]), [""; 0]);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 4, 2, 7, 1)]), ["record-once"]);
    }

    #[test]
    fn a_lease_is_extended_without_a_replica() {
        let extend = |replicas| violated(&[(1, 1, Probe::Extend { chunk: CHUNK, replicas, needed: 3 })]);
        assert_eq!(extend(3), [""; 0]);
        assert_eq!(extend(2), ["repairs-go-first"]);
    }

    #[test]
    fn locations_stay_in_a_cache() {
        let cached = |age_ms| violated(&[(1, 2, Probe::Cached { age_ms, limit_ms: 100 })]);
        assert_eq!(cached(101), [""; 0]);
        assert_eq!(cached(201), ["caches-expire"]);
    }
}

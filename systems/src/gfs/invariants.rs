//! What must hold of the nodes, judged by their probes.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported first.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::{Invariant, NodeId};

use super::protocol::{Handle, OpId, Probe, Version};
use crate::chapter::{Claims, remember};

/// All invariants of the file system.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_primary(),
        one_order(),
        versions_rise(),
        on_every_replica(),
        only_stale_collected(),
        replicas_restored(),
    ]
}

fn one_primary() -> Invariant<Probe> {
    let mut primaries: BTreeMap<(Handle, Version), NodeId> = BTreeMap::new();
    Invariant::new(
        "one-primary",
        "in each version, a chunk has at most one primary (3.1)",
        move |_, node, probe| {
            let Probe::Primary { chunk, version } = probe else { return Ok(()) };
            let first = *remember(&mut primaries, (*chunk, *version), || node);
            if first == node {
                return Ok(());
            }
            Err(format!("{first} and {node} are both the primary of chunk {chunk} in version {version}"))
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
            let Probe::Apply { chunk, version, serial, op, at, .. } = probe else { return Ok(()) };
            let (first_op, first_at, first) =
                *remember(&mut mutations, (*chunk, *version, *serial), || (*op, *at, node));
            if (first_op, first_at) == (*op, *at) {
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

fn on_every_replica() -> Invariant<Probe> {
    // What each replica has applied in each version.
    let mut applied: BTreeMap<(Handle, Version, NodeId), BTreeSet<u64>> = BTreeMap::new();
    let mut confirmed: Claims<(Handle, Version, u64)> = Claims::default();
    Invariant::new(
        "on-every-replica",
        "when a client gets its answer, every replica has the mutation (3.1)",
        move |at, node, probe| {
            let due = confirmed.due(node, at);
            match probe {
                // The probes of a process that died may be missing.
                Probe::Start => return Ok(()),
                Probe::Apply { chunk, version, serial, .. } => {
                    remember(&mut applied, (*chunk, *version, node), BTreeSet::new).insert(*serial);
                }
                Probe::Acknowledge { chunk, version, serial, secondaries } => {
                    for secondary in secondaries {
                        confirmed.add(*secondary, at, (*chunk, *version, *serial));
                    }
                }
                _ => {}
            }
            let lacks = |(chunk, version, serial): &(Handle, Version, u64)| {
                !applied.get(&(*chunk, *version, node)).is_some_and(|applied| applied.contains(serial))
            };
            match due.iter().find(|claim| lacks(claim)) {
                None => Ok(()),
                Some((chunk, version, serial)) => Err(format!(
                    "mutation {serial} of chunk {chunk} in version {version} was confirmed to a client, and {node} does \
                     not have it"
                )),
            }
        },
    )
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

/// Compares versions, not contents: replicas may differ where a mutation has failed (2.7.1).
fn replicas_restored() -> Invariant<Probe> {
    Invariant::once_recovered(
        "replicas-restored",
        "after the faults, every chunk has enough replicas, and none is stale (4.3, 4.4)",
        |status| {
            let mut master = None;
            let mut servers: BTreeMap<NodeId, BTreeMap<Handle, Version>> = BTreeMap::new();
            for (node, probe) in status {
                match probe {
                    Probe::Chunks { copies, versions } => master = Some((*copies, versions)),
                    Probe::Replicas { versions } => {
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

/// Does not hold. See the control `record-appended-twice`.
pub(super) fn record_once() -> Invariant<Probe> {
    let mut places: BTreeMap<OpId, (Handle, u32)> = BTreeMap::new();
    Invariant::new("record-once", "a record is at one place of its file", move |_, _, probe| {
        let Probe::Apply { chunk, op, at, is_record: true, .. } = probe else { return Ok(()) };
        let first = *remember(&mut places, *op, || (*chunk, *at));
        if first == (*chunk, *at) {
            return Ok(());
        }
        Err(format!(
            "a record is in chunk {} at block {} and in chunk {chunk} at block {at}",
            first.0, first.1
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chapter;

    const CHUNK: Handle = Handle(3);
    const VERSION: Version = Version(1, 5);

    fn violated(probes: &[(u64, u16, Probe)]) -> Vec<&'static str> {
        chapter::violated(all(), probes)
    }

    fn apply(time: u64, node: u16, serial: u64, op: u64, at: u32) -> (u64, u16, Probe) {
        let (chunk, version) = (CHUNK, VERSION);
        (time, node, Probe::Apply { chunk, version, serial, op: OpId(op), at, is_record: true })
    }

    #[test]
    fn a_version_has_two_primaries_or_is_used_twice() {
        let primary = |node, number| (0, node, Probe::Primary { chunk: CHUNK, version: Version(1, number) });
        assert_eq!(violated(&[primary(4, 1), primary(4, 1), primary(5, 2)]), [""; 0]);
        assert_eq!(violated(&[primary(4, 1), primary(5, 1)]), ["one-primary"]);
        let version = |process, number| {
            let (file, replicas) = ("f".to_owned(), BTreeSet::new());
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
    fn a_client_gets_its_answer_too_early() {
        let secondaries = vec![NodeId(5)];
        let answer = |time| {
            let (chunk, version, secondaries) = (CHUNK, VERSION, secondaries.clone());
            (time, 4, Probe::Acknowledge { chunk, version, serial: 1, secondaries })
        };
        let other = |time| (time, 5, Probe::Primary { chunk: Handle(9), version: VERSION });
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 5, 1, 7, 0), answer(3), other(4)]), [""; 0]);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), answer(3), other(4)]), ["on-every-replica"]);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), answer(3), (4, 5, Probe::Start), other(5)]), [""; 0]);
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
            let mut status = vec![Probe::Chunks { copies: 2, versions: vec![(CHUNK, VERSION)] }];
            status.extend(numbers.map(|number| Probe::Replicas {
                versions: number.into_iter().map(|number| (CHUNK, Version(1, number))).collect(),
            }));
            chapter::not_recovered(all(), &status)
        };
        assert_eq!(broken([Some(5), Some(6), None]), [""; 0]);
        assert_eq!(broken([Some(5), Some(5), Some(4)]), ["replicas-restored"]);
        assert_eq!(broken([Some(5), None, None]), ["replicas-restored"]);
    }

    #[test]
    fn a_record_is_in_a_file_twice() {
        let violated = |probes: &[(u64, u16, Probe)]| chapter::violated(vec![record_once()], probes);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 5, 1, 7, 0)]), [""; 0]);
        assert_eq!(violated(&[apply(1, 4, 1, 7, 0), apply(2, 4, 2, 7, 1)]), ["record-once"]);
    }
}

//! The views that the HTML report shows of the file system's state.

use std::collections::BTreeMap;

use rashomon_core::{NodeId, SmallMap, SmallSet, StateView};
use rashomon_kit::{names, remember};

use super::protocol::{Handle, Probe, Version};
use crate::figures::{LOST, Repairs};

/// What is known of a chunk.
#[derive(Debug, Default)]
struct Chunk {
    file: String,
    version: Version,
    /// The primary of this version. A seeded bug makes two.
    primaries: SmallSet<NodeId>,
    /// The version of each replica.
    replicas: SmallMap<NodeId, Version>,
}

impl Chunk {
    fn begin(&mut self, version: Version) {
        self.version = version;
        self.primaries.clear();
    }

    /// Describes the chunk for the report, such as `n5 leads n4 n6 in 1.3, stale n7`.
    fn state(&self) -> String {
        let has_latest = |node: &&NodeId| self.replicas[node] == self.version;
        let others = self.replicas.keys().filter(|node| !self.primaries.contains(node));
        let (latest, stale): (Vec<&NodeId>, Vec<&NodeId>) = others.partition(has_latest);
        let mut words = vec![names(&self.primaries)];
        match self.primaries.len() {
            0 => words.clear(),
            1 => words.push("leads".to_owned()),
            _ => words.push("lead".to_owned()),
        }
        words.extend(latest.iter().map(ToString::to_string));
        words.push(format!("in {}", self.version));
        let stale = if stale.is_empty() { String::new() } else { format!(", stale {}", names(stale)) };
        words.join(" ") + &stale
    }
}

/// Where the replicas of each chunk are.
pub(super) fn chunks() -> StateView<Probe> {
    let mut chunks: BTreeMap<Handle, Chunk> = BTreeMap::new();
    StateView::new(
        "Chunks",
        "The primary of each chunk, the other replicas, and their version. A stale replica has an earlier version, since it \
         was away, and is deleted when its chunkserver reports it.",
        move |node, probe, lanes| {
            if let Probe::Version { chunk, file, .. } = probe {
                remember(&mut chunks, *chunk, Chunk::default).file.clone_from(file);
            }
            let (Probe::Version { chunk: handle, .. }
            | Probe::Primary { chunk: handle, .. }
            | Probe::Collect { chunk: handle, .. }) = probe
            else {
                return;
            };
            let Some(chunk) = chunks.get_mut(handle) else { return };
            match probe {
                Probe::Version { version, replicas, .. } => {
                    chunk.begin(*version);
                    chunk.replicas.extend(replicas.iter().map(|replica| (*replica, *version)));
                }
                Probe::Primary { version, .. } if *version >= chunk.version => {
                    if *version > chunk.version {
                        chunk.begin(*version);
                    }
                    chunk.primaries.insert(node);
                    chunk.replicas.insert(node, *version);
                }
                Probe::Collect { .. } => drop(chunk.replicas.remove(&node)),
                _ => {}
            }
            // Clients use the file's name as the key.
            lanes.set(format!("chunk {handle} of key {}", chunk.file), chunk.state());
        },
    )
}

/// Measures for how long chunks have fewer than `copies` replicas, and how many are lost.
pub(super) fn figures(copies: usize) -> StateView<Probe> {
    let mut repairs = Repairs::new(copies);
    StateView::of_figures(move |node, probe, lanes| {
        if let Some(lost) = repairs.follow_nodes(lanes) {
            lanes.sample(&LOST, lost as f64);
        }
        if let Probe::Replica { chunk, version, .. } = *probe {
            repairs.store(chunk, node, version, lanes);
        }
    })
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing::shown;

    use super::*;

    #[test]
    fn a_replica_that_was_away_is_stale_until_it_is_deleted() {
        let (chunk, file) = (Handle(3), "7".to_owned());
        let version = |number, replicas: &[u16]| {
            let replicas = replicas.iter().copied().map(NodeId).collect();
            (1, Probe::Version { chunk, file: file.clone(), version: Version(1, number), replicas })
        };
        let primary = |node, number| (node, Probe::Primary { chunk, version: Version(1, number) });
        let collect = Probe::Collect { chunk, version: Version(1, 1), latest: Version(1, 2) };
        let probes = [
            version(1, &[4, 5, 6]),
            primary(5, 1),
            version(2, &[5, 6]),
            primary(6, 2),
            primary(5, 2),
            primary(4, 1),
            (4, collect),
        ];
        assert_eq!(
            shown(chunks(), &probes),
            [
                "chunk 3 of key 7: n4 n5 n6 in 1.1",
                "chunk 3 of key 7: n5 leads n4 n6 in 1.1",
                "chunk 3 of key 7: n5 n6 in 1.2, stale n4",
                "chunk 3 of key 7: n6 leads n5 in 1.2, stale n4",
                "chunk 3 of key 7: n5 n6 lead in 1.2, stale n4",
                "chunk 3 of key 7: n5 n6 lead in 1.2",
            ]
        );
    }
}

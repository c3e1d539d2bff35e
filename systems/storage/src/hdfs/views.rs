//! The views that the HTML report shows of the file system's state.

use std::collections::BTreeMap;

use rashomon_core::{NodeId, SmallMap, StateView};
use rashomon_kit::{names, remember};

use super::protocol::{BlockId, Probe, Stamp};
use crate::figures::{LOST, Repairs};

/// What is known of a block.
#[derive(Debug, Default)]
struct Block {
    /// The file of the block. Not known until its first pipeline is logged.
    file: Option<String>,
    stamp: Stamp,
    /// The stamp of each replica.
    replicas: SmallMap<NodeId, Stamp>,
}

impl Block {
    /// Describes the block for the report, such as `n4 n6 with stamp 3, stale n5`.
    fn state(&self) -> String {
        let is_latest = |node: &&NodeId| self.replicas[node] >= self.stamp;
        let (latest, stale): (Vec<&NodeId>, Vec<&NodeId>) = self.replicas.keys().partition(is_latest);
        let stale = if stale.is_empty() { String::new() } else { format!(", stale {}", names(stale)) };
        format!("{} with stamp {}{stale}", names(latest), self.stamp)
    }
}

/// Where the replicas of each block are.
pub(super) fn blocks() -> StateView<Probe> {
    let mut blocks: BTreeMap<BlockId, Block> = BTreeMap::new();
    StateView::new(
        "Blocks",
        "The replicas of each block, and its generation stamp. A stale replica has an earlier stamp, since it was missing in a \
         pipeline or a recovery, and is deleted when its DataNode reports it.",
        move |node, probe, lanes| {
            let (Probe::Pipeline { block: id, .. }
            | Probe::Recovered { block: id, .. }
            | Probe::Replica { block: id, .. }
            | Probe::Deleted { block: id, .. }) = probe
            else {
                return;
            };
            let block = remember(&mut blocks, *id, Block::default);
            match probe {
                Probe::Pipeline { file, stamp, .. } => {
                    block.file = Some(file.clone());
                    block.stamp = *stamp;
                }
                Probe::Recovered { stamp, .. } => block.stamp = *stamp,
                Probe::Replica { stamp, .. } => {
                    block.replicas.insert(node, *stamp);
                }
                _ => {
                    block.replicas.remove(&node);
                }
            }
            if let Some(file) = &block.file {
                lanes.set(format!("block {id} of file {file}"), block.state());
            }
        },
    )
}

/// Measures for how long blocks have fewer than `copies` replicas, and how many are lost.
pub(super) fn figures(copies: usize) -> StateView<Probe> {
    let mut repairs = Repairs::new(copies);
    StateView::of_figures(move |node, probe, lanes| {
        if let Some(lost) = repairs.follow_nodes(lanes) {
            lanes.sample(&LOST, lost as f64);
        }
        if let Probe::Replica { block, stamp, .. } = *probe {
            repairs.store(block, node, stamp, lanes);
        }
    })
}

#[cfg(test)]
mod tests {
    use rashomon_kit::testing::shown;

    use super::*;

    #[test]
    fn a_replica_that_is_missing_in_a_pipeline_is_stale_until_it_is_deleted() {
        let block = BlockId(3);
        let pipeline = |stamp| {
            let (file, replicas) = ("7".to_owned(), Vec::new());
            (1, Probe::Pipeline { file, lease: Stamp(3), block, stamp: Stamp(stamp), replicas })
        };
        let replica = |node, stamp| {
            (node, Probe::Replica { block, stamp: Stamp(stamp), values: Vec::new(), is_final: false })
        };
        let probes = [
            replica(4, 3),
            replica(5, 3),
            pipeline(3),
            replica(4, 4),
            pipeline(4),
            (5, Probe::Deleted { block, stamp: Stamp(4) }),
        ];
        assert_eq!(
            shown(blocks(), &probes),
            [
                "block 3 of file 7: n4 n5 with stamp 3",
                "block 3 of file 7: n4 with stamp 4, stale n5",
                "block 3 of file 7: n4 with stamp 4",
            ]
        );
    }
}

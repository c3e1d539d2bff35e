//! The views that the HTML report shows of the queue's state.

use rashomon_core::{SmallMap, StateView};

use super::protocol::{LeaderEpoch, Offset, PartitionId, Probe};

/// All views of the queue.
pub(super) fn all() -> Vec<StateView<Probe>> {
    vec![leaders(), committed_records(), consumer_offsets()]
}

/// The epoch of each partition's latest leader.
#[derive(Debug, Default)]
struct Epochs(SmallMap<PartitionId, LeaderEpoch>);

impl Epochs {
    /// Whether a leader begins that is not behind another one. A broker that was paused may begin to lead too
    /// late.
    fn begins(&mut self, partition: PartitionId, epoch: LeaderEpoch) -> bool {
        let latest = self.0.entry(partition).or_default();
        let begins = epoch >= *latest;
        *latest = epoch.max(*latest);
        begins
    }
}

fn leaders() -> StateView<Probe> {
    let mut epochs = Epochs::default();
    StateView::new(
        "Leaders",
        "The broker that leads each partition, and its epoch. The last partition is the log of the coordinator.",
        move |node, probe, lanes| {
            let Probe::Leader { partition, epoch, .. } = probe else { return };
            if epochs.begins(*partition, *epoch) {
                lanes.set(format!("partition {partition}"), format!("{node} in epoch {epoch}"));
            }
        },
    )
}

fn committed_records() -> StateView<Probe> {
    let mut epochs = Epochs::default();
    let mut high_watermarks: SmallMap<PartitionId, u64> = SmallMap::new();
    StateView::new(
        "Committed records",
        "The high watermark of each partition. It falls when a new leader lacks committed records.",
        move |_, probe, lanes| {
            let (partition, high_watermark) = match probe {
                Probe::Commit { partition, offset, .. } => {
                    let known = high_watermarks.entry(*partition).or_default();
                    (partition, (*known).max(offset.0 + 1))
                }
                Probe::Leader { partition, epoch, end } if epochs.begins(*partition, *epoch) => {
                    let known = high_watermarks.entry(*partition).or_default();
                    (partition, (*known).min(end.offset.0))
                }
                _ => return,
            };
            high_watermarks.insert(*partition, high_watermark);
            lanes.set(format!("partition {partition}"), high_watermark);
        },
    )
}

fn consumer_offsets() -> StateView<Probe> {
    // Every broker applies the coordinator's log, and some records again after a restart.
    let mut applied: Option<Offset> = None;
    StateView::new(
        "Consumer offsets",
        "The last message of each key that consumers have processed and committed. It falls when a consumer on its own commits \
         less than another one.",
        move |_, probe, lanes| {
            let Probe::Offsets { at, offsets } = probe else { return };
            if applied < Some(*at) {
                applied = Some(*at);
                for (key, offset) in offsets {
                    lanes.set(format!("key {key}"), *offset);
                }
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use rashomon_kit::testing::shown;

    use super::*;
    use crate::queue::End;

    const PARTITION: PartitionId = PartitionId(0);

    fn leader(node: u16, epoch: u64, offset: u64) -> (u16, Probe) {
        let end = End { epoch: LeaderEpoch(epoch - 1), offset: Offset(offset) };
        (node, Probe::Leader { partition: PARTITION, epoch: LeaderEpoch(epoch), end })
    }

    fn commit(node: u16, offset: u64) -> (u16, Probe) {
        let (offset, epoch) = (Offset(offset), LeaderEpoch(1));
        (node, Probe::Commit { partition: PARTITION, offset, epoch, during: epoch, origin: None })
    }

    #[test]
    fn an_earlier_leader_does_not_replace_a_later_one() {
        assert_eq!(
            shown(leaders(), &[leader(2, 1, 0), leader(3, 3, 5), leader(2, 2, 5)]),
            ["partition 0: n2 in epoch 1", "partition 0: n3 in epoch 3"]
        );
    }

    #[test]
    fn a_leader_that_lacks_committed_records_lowers_the_high_watermark() {
        let commits = [commit(2, 0), commit(2, 1), commit(3, 0)];
        let leaders = [leader(3, 2, 9), leader(4, 4, 1), leader(2, 3, 0)];
        let probes = [&[leader(2, 1, 0)][..], &commits, &leaders].concat();
        let partition = |high_watermark| format!("partition 0: {high_watermark}");
        assert_eq!(shown(committed_records(), &probes), [0, 1, 2, 1].map(partition));
    }

    #[test]
    fn offsets_are_taken_from_the_latest_record() {
        let offsets = |node, at, offset| {
            (node, Probe::Offsets { at: Offset(at), offsets: BTreeMap::from([("7".to_owned(), offset)]) })
        };
        let probes =
            [offsets(2, 0, 5), offsets(2, 4, 9), offsets(3, 0, 5), offsets(3, 4, 9), offsets(3, 5, 8)];
        assert_eq!(shown(consumer_offsets(), &probes), ["key 7: 5", "key 7: 9", "key 7: 8"]);
    }
}

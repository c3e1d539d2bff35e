//! The views that the HTML report shows of the shards and their groups.

use std::collections::BTreeMap;

use rashomon_consensus::raft::{self, Term};
use rashomon_core::{SmallMap, StateView};

use super::configuration::{Epoch, Group, Shard};
use super::protocol::Probe;

/// All views of the system.
pub(super) fn all() -> Vec<StateView<Probe>> {
    vec![shards(), leaders()]
}

fn shards() -> StateView<Probe> {
    // Whether a group serves a shard, and since which epoch.
    let mut groups: BTreeMap<(Shard, Group), (Epoch, bool)> = BTreeMap::new();
    StateView::new(
        "Shards",
        "The group that serves each shard, and since which epoch. While a shard moves, no group serves it.",
        move |_, probe, lanes| {
            let changes: Vec<(Shard, Group, Epoch, bool)> = match probe {
                // In the first epoch nothing has to move.
                Probe::Configure { epoch: Epoch(1), owners, .. } => {
                    let owners = (0..).map(Shard).zip(owners);
                    owners.map(|(shard, owner)| (shard, *owner, Epoch(1), true)).collect()
                }
                Probe::Install { group, shard, epoch, .. } => vec![(*shard, *group, *epoch, true)],
                Probe::Freeze { group, shard, epoch, .. } => vec![(*shard, *group, *epoch, false)],
                _ => return,
            };
            for (shard, group, epoch, serves) in changes {
                let known = groups.entry((shard, group)).or_default();
                // Each server of the group reports this, and does so again after a restart.
                if epoch <= known.0 {
                    continue;
                }
                *known = (epoch, serves);
                let all = groups.range((shard, Group(0))..=(shard, Group(u8::MAX)));
                let serving = all.filter(|(_, (_, serves))| *serves);
                let serving: Vec<String> = serving
                    .map(|((_, group), (epoch, _))| format!("group {group} since epoch {epoch}"))
                    .collect();
                let state = if serving.is_empty() {
                    format!("moves in epoch {epoch}")
                } else {
                    serving.join(" and ")
                };
                lanes.set(format!("shard {shard}"), state);
            }
        },
    )
}

fn leaders() -> StateView<Probe> {
    let mut terms: SmallMap<Group, Term> = SmallMap::new();
    StateView::new(
        "Leaders",
        "The leader of each group, and its term. The controllers are group 0.",
        move |node, probe, lanes| {
            let Probe::Raft { group, report: raft::Probe::Leader { term, .. } } = probe else { return };
            let latest = terms.entry(*group).or_default();
            if term > latest {
                *latest = *term;
                lanes.set(format!("group {group}"), format!("{node} in term {term}"));
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::kv::Digest;
    use rashomon_kit::testing::shown;

    use super::*;

    #[test]
    fn a_shard_that_moves_is_served_by_no_group() {
        let (shard, digest) = (Shard(1), Digest(7));
        let configure = |node, group| {
            let owners = vec![Group(1), Group(2)];
            (node, Probe::Configure { group: Group(group), before: Epoch(0), epoch: Epoch(1), owners })
        };
        let freeze = |node, group, epoch| {
            (node, Probe::Freeze { group: Group(group), shard, epoch: Epoch(epoch), state: digest.into() })
        };
        let install = |node, group, epoch| {
            (node, Probe::Install { group: Group(group), shard, epoch: Epoch(epoch), state: digest.into() })
        };
        let probes = [
            configure(4, 1),
            configure(7, 2),
            freeze(7, 2, 2),
            install(4, 1, 2),
            freeze(8, 2, 2),
            install(5, 1, 2),
            install(7, 2, 3),
        ];
        assert_eq!(
            shown(shards(), &probes),
            [
                "shard 0: group 1 since epoch 1",
                "shard 1: group 2 since epoch 1",
                "shard 1: moves in epoch 2",
                "shard 1: group 1 since epoch 2",
                "shard 1: group 1 since epoch 2 and group 2 since epoch 3",
            ]
        );
    }
}

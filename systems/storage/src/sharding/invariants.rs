//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! The invariants of `raft` must hold in each group, and those of this module between groups. All servers of
//! a group report the same, and report it again when they apply their log after a restart.
//!
//! Shards keep moving after the faults, so there may be no moment at which all nodes agree. The invariants
//! about recovery therefore take a goal from the first status that they see, and hold when every node has
//! reached it.

use std::cell::Cell;
use std::collections::BTreeMap;

use rashomon_consensus::raft;
use rashomon_core::{Invariant, NodeId, SmallMap};
use rashomon_kit::kv::Fingerprint;
use rashomon_kit::remember;

use super::configuration::{Epoch, Group, Shard};
use super::protocol::Probe;

/// All invariants of the system.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    let own = [
        epochs_rise(),
        one_configuration(),
        shards_move(),
        moves_go_first(),
        one_owner(),
        moved_intact(),
        moves_end(),
        all_caught_up(),
    ];
    own.into_iter().chain(of_raft()).collect()
}

fn epochs_rise() -> Invariant<Probe> {
    Invariant::new("epochs-rise", "a group enters one epoch after the other", |_, node, probe| match probe {
        Probe::Configure { group, before, epoch, .. } if *epoch != before.next() => {
            Err(format!("{node} of group {group} entered epoch {epoch} after epoch {before}"))
        }
        _ => Ok(()),
    })
}

fn one_configuration() -> Invariant<Probe> {
    let mut configurations: BTreeMap<Epoch, (Vec<Group>, NodeId)> = BTreeMap::new();
    Invariant::new(
        "one-configuration",
        "all groups see the same owners in an epoch",
        move |_, node, probe| {
            let Probe::Configure { epoch, owners, .. } = probe else { return Ok(()) };
            let (first, other) = remember(&mut configurations, *epoch, || (owners.clone(), node));
            if first == owners {
                return Ok(());
            }
            Err(format!("in epoch {epoch}, the owners are {first:?} for {other} and {owners:?} for {node}"))
        },
    )
}

/// Checks that new configurations really move shards. The other invariants and the checkers say little about
/// a system whose shards stay where they are.
fn shards_move() -> Invariant<Probe> {
    /// A rebalancing may move a shard away and back by chance, so allow this many epochs without a change.
    const MAX_EPOCHS: u64 = 20;
    // The owners in the latest epoch, since when they are the same, and that epoch.
    let (mut last, mut since, mut latest) = (Vec::new(), Epoch(0), Epoch(0));
    Invariant::new("shards-move", "new configurations move shards", move |_, _, probe| {
        let Probe::Configure { epoch, owners, .. } = probe else { return Ok(()) };
        if *epoch <= latest {
            return Ok(());
        }
        if *owners != last || *epoch != latest.next() {
            (last, since) = (owners.clone(), *epoch);
        }
        latest = *epoch;
        if epoch.0 - since.0 < MAX_EPOCHS {
            return Ok(());
        }
        Err(format!("the owners are {owners:?} in all epochs from {since} to {epoch}"))
    })
}

/// Checks that a group gets the next configuration only after it has finished its moves. Otherwise a shard
/// that moves slowly is hardly ever served. Clients notice that only with slow disks and few shards.
fn moves_go_first() -> Invariant<Probe> {
    let promise = "a group gets the next configuration only after its moves";
    Invariant::new("moves-go-first", promise, |_, node, probe| match probe {
        Probe::Early { group, epoch } => {
            Err(format!("{node} of group {group} got the configuration of epoch {epoch} during a move"))
        }
        _ => Ok(()),
    })
}

fn one_owner() -> Invariant<Probe> {
    let mut owners: BTreeMap<(Shard, Epoch), Group> = BTreeMap::new();
    Invariant::new("one-owner", "in an epoch, one group runs commands on a shard", move |_, node, probe| {
        let Probe::Run { group, shard, epoch } = probe else { return Ok(()) };
        let first = *remember(&mut owners, (*shard, *epoch), || *group);
        if first == *group {
            return Ok(());
        }
        Err(format!(
            "{node} of group {group} ran a command on shard {shard} in epoch {epoch}, and so did group {first}"
        ))
    })
}

fn moved_intact() -> Invariant<Probe> {
    let mut states: BTreeMap<(Shard, Epoch), (Fingerprint, Group, NodeId)> = BTreeMap::new();
    Invariant::new(
        "moved-intact",
        "the new owner of a shard begins with the state in which the former one left it",
        move |_, node, probe| {
            let (Probe::Freeze { group, shard, epoch, state }
            | Probe::Install { group, shard, epoch, state }) = probe
            else {
                return Ok(());
            };
            let (first, its_group, other) =
                remember(&mut states, (*shard, *epoch), || (state.clone(), *group, node));
            let Some(difference) = first.difference(*other, state, node) else { return Ok(()) };
            let copies = format!("{other} of group {its_group} and {node} of group {group}");
            Err(format!("shard {shard} moved in epoch {epoch}, and differs between {copies}: {difference}"))
        },
    )
}

/// Checks that after recovery all servers advance by two more epochs. A group leaves an epoch only when its
/// moves have ended. The next configuration may exist already, so only the one after it shows that the
/// controllers work.
fn moves_end() -> Invariant<Probe> {
    // The epoch that all servers must reach. It stays fixed between calls until they have reached it.
    let kept: Cell<Option<Epoch>> = Cell::new(None);
    Invariant::once_recovered(
        "moves-end",
        "once the faults are over, every move ends, and all servers enter new epochs",
        move |status| {
            let epochs = status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { group, epoch: Some(epoch), .. } => Some((*epoch, *node, *group)),
                _ => None,
            });
            let Some((latest, ..)) = epochs.clone().max() else { return Ok(()) };
            let goal = kept.take().unwrap_or(latest.next().next());
            match epochs.min() {
                Some((epoch, node, group)) if epoch < goal => {
                    kept.set(Some(goal));
                    Err(format!(
                        "{node} of group {group} is in epoch {epoch}, and does not reach epoch {goal}"
                    ))
                }
                _ => Ok(()),
            }
        },
    )
}

fn all_caught_up() -> Invariant<Probe> {
    // What each node had applied at the first call. This goal stays fixed until all nodes have reached it.
    let kept: Cell<Option<Vec<(NodeId, Group, raft::Index)>>> = Cell::new(None);
    Invariant::once_recovered(
        "all-caught-up",
        "once the faults are over, every node applies what others of its group have applied",
        move |status| {
            let nodes = status.iter().filter_map(|(node, probe)| match probe {
                Probe::Status { group, applied, .. } => Some((*node, *group, *applied)),
                _ => None,
            });
            let first = kept.take().unwrap_or_else(|| nodes.clone().collect());
            for (node, group, applied) in nodes {
                let ahead = first.iter().find(|(_, its_group, goal)| *its_group == group && *goal > applied);
                if let Some(&(other, _, goal)) = ahead {
                    kept.set(Some(first));
                    return Err(format!(
                        "in group {group}, {node} has applied the log up to {applied}, and {other} had reached {goal}"
                    ));
                }
            }
            Ok(())
        },
    )
}

/// The invariants of Raft, in each group. Its own `all-caught-up` is left out: it needs a log that stops
/// growing.
fn of_raft() -> impl Iterator<Item = Invariant<Probe>> {
    let all = raft::invariants::all().into_iter().enumerate();
    all.filter(|(_, invariant)| !invariant.needs_recovery()).map(|(position, invariant)| {
        let mut groups: SmallMap<Group, Invariant<raft::Probe>> = SmallMap::new();
        let in_groups = Invariant::new(invariant.name, invariant.promise, move |at, node, probe| {
            let Probe::Raft { group, report } = probe else { return Ok(()) };
            let own = groups.entry(*group).or_insert_with(|| raft::invariants::all().swap_remove(position));
            own.observe(at, node, report)
                .map_err(|violation| format!("in group {group}, {}", violation.because))
        });
        if invariant.needs_timely_nodes { in_groups.if_nodes_are_timely() } else { in_groups }
    })
}

#[cfg(test)]
mod tests {
    use rashomon_kit::kv::Digest;
    use rashomon_kit::testing::violated;

    use super::*;

    fn check(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        violated(all(), &probes)
    }

    fn configure(group: u8, before: u64, epoch: u64, owners: &[u8]) -> Probe {
        let owners = owners.iter().copied().map(Group).collect();
        Probe::Configure { group: Group(group), before: Epoch(before), epoch: Epoch(epoch), owners }
    }

    #[test]
    fn an_epoch_that_does_not_follow() {
        assert_eq!(check(&[(4, configure(1, 1, 2, &[1])), (4, configure(1, 1, 2, &[1]))]), [""; 0]);
        assert_eq!(check(&[(4, configure(1, 1, 3, &[1]))]), ["epochs-rise"]);
        assert_eq!(check(&[(4, configure(1, 3, 2, &[1]))]), ["epochs-rise"]);
        assert_eq!(check(&[(4, configure(1, 2, 2, &[1]))]), ["epochs-rise"]);
    }

    #[test]
    fn two_configurations_of_an_epoch() {
        let after = |owners| check(&[(4, configure(1, 1, 2, &[1, 2])), (7, configure(2, 1, 2, owners))]);
        assert_eq!(after(&[1, 2]), [""; 0]);
        assert_eq!(after(&[2, 1]), ["one-configuration"]);
    }

    #[test]
    fn a_configuration_during_a_move() {
        assert_eq!(check(&[(4, Probe::Early { group: Group(1), epoch: Epoch(2) })]), ["moves-go-first"]);
    }

    #[test]
    fn two_owners_of_a_shard() {
        let run = |group, shard, epoch| Probe::Run {
            group: Group(group),
            shard: Shard(shard),
            epoch: Epoch(epoch),
        };
        assert_eq!(check(&[(4, run(1, 0, 2)), (7, run(2, 0, 3)), (7, run(2, 1, 2))]), [""; 0]);
        assert_eq!(check(&[(4, run(1, 0, 2)), (7, run(2, 0, 2))]), ["one-owner"]);
    }

    #[test]
    fn a_shard_that_changes_on_its_way() {
        let (shard, epoch) = (Shard(0), Epoch(2));
        let freeze = Probe::Freeze { group: Group(1), shard, epoch, state: Digest(7).into() };
        let install = |digest| Probe::Install { group: Group(2), shard, epoch, state: Digest(digest).into() };
        assert_eq!(check(&[(4, freeze.clone()), (7, install(7))]), [""; 0]);
        assert_eq!(check(&[(4, freeze.clone()), (7, install(8))]), ["moved-intact"]);
        assert_eq!(check(&[(7, install(8)), (4, freeze)]), ["moved-intact"], "in any order");
    }

    #[test]
    fn a_group_or_a_node_that_stays_behind() {
        // Two controllers and a server of each group, each with its last applied entry and its epoch.
        let status = |applied, epoch| {
            [(0, 9, None), (0, applied, None), (1, 30, Some(epoch + 1)), (2, 20, Some(epoch))].map(
                |(group, applied, epoch)| Probe::Status {
                    group: Group(group),
                    applied: raft::Index(applied),
                    epoch: epoch.map(Epoch),
                },
            )
        };
        let invariants = all();
        let broken = |status: [Probe; 4]| {
            let status = (1..).map(NodeId).zip(&status).collect();
            let broken = invariants.iter().filter(|invariant| invariant.check_recovery(&status).is_err());
            broken.map(|invariant| invariant.name).collect::<Vec<_>>()
        };
        assert_eq!(broken(status(8, 4)), ["moves-end", "all-caught-up"]);
        assert_eq!(broken(status(8, 6)), ["moves-end", "all-caught-up"]);
        assert_eq!(broken(status(8, 7)), ["all-caught-up"]);
        // The nodes never have to agree. A goal that was reached is set anew.
        assert_eq!(broken(status(10, 7)), ["moves-end"]);
        assert_eq!(broken(status(10, 10)), ["all-caught-up"]);
    }

    #[test]
    fn each_group_elects_its_own_leaders() {
        let leader = |group| {
            let (term, last, voters) = (raft::Term(2), raft::Position::default(), [].into());
            Probe::Raft { group: Group(group), report: raft::Probe::Leader { term, last, voters } }
        };
        assert_eq!(check(&[(4, leader(1)), (7, leader(2))]), [""; 0]);
        assert_eq!(check(&[(4, leader(1)), (5, leader(1))]), ["election-safety"]);
    }
}

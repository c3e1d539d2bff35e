//! The invariants of the system. They are checked against probes, the events that nodes report about
//! themselves.
//!
//! Probes of different nodes arrive in any order, so no invariant depends on which of two nodes reported
//! first. A missing probe never violates an invariant.

use std::collections::BTreeMap;

use rashomon_core::{Invariant, NodeId, SmallMap, Time};
use rashomon_kit::kv::Fingerprint;
use rashomon_kit::{Claims, all_equal, remember};

use super::protocol::{OpNumber, Probe, ViewNumber};

/// All invariants of primary and backup.
pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![
        one_primary_per_view(),
        views_never_go_back(),
        view_succession(),
        backup_complete(),
        same_sequence(),
        committed_stays(),
        copies_survive(),
        operations_stay(),
        reads_confirmed(),
        no_wait_alone(),
        backed_up(),
    ]
}

fn backed_up() -> Invariant<Probe> {
    Invariant::once_recovered(
        "backed-up",
        "once the faults are over, the primary has a backup, which has its state",
        |status| {
            let servers = status.iter().filter_map(|(node, probe)| match probe {
                Probe::Apply { view, op, state } => Some((*node, (*view, *op), state)),
                _ => None,
            });
            let view = status.values().find_map(|probe| match probe {
                Probe::View { primary: Some(primary), backup, .. } => Some((*primary, *backup)),
                _ => None,
            });
            match view {
                None => Ok(()),
                Some((primary, None)) if servers.clone().count() > 1 => {
                    Err(format!("{primary} has no backup"))
                }
                Some((primary, backup)) => {
                    let members = servers.filter(|(node, ..)| *node == primary || Some(*node) == backup);
                    all_equal(members.clone().map(|(node, position, _)| (node, position)))?;
                    Fingerprint::all_equal(members.map(|(node, _, state)| (node, state)))
                }
            }
        },
    )
}

fn one_primary_per_view() -> Invariant<Probe> {
    let mut primaries: BTreeMap<ViewNumber, NodeId> = BTreeMap::new();
    Invariant::new(
        "one-primary-per-view",
        "at most one server is the primary of a view",
        move |_, node, probe| {
            let Probe::Primary { view, .. } = probe else { return Ok(()) };
            let first = *remember(&mut primaries, *view, || node);
            if first == node {
                return Ok(());
            }
            Err(format!("{first} and {node} both answered requests as the primary of view {view}"))
        },
    )
}

fn views_never_go_back() -> Invariant<Probe> {
    let mut views: SmallMap<NodeId, ViewNumber> = SmallMap::new();
    Invariant::new(
        "views-never-go-back",
        "the view of a server or of the view service never goes back, also not in a restart",
        move |_, node, probe| {
            let (Probe::Boot { view, .. } | Probe::Enter { view } | Probe::View { view, .. }) = probe else {
                return Ok(());
            };
            let highest = views.entry(node).or_default();
            if view < highest {
                return Err(format!("{node} is in view {view} after it had reached view {highest}"));
            }
            *highest = *view;
            Ok(())
        },
    )
}

/// Checks that a new view follows an acknowledged view, and that its primary was the primary or the complete
/// backup before. The acknowledgement that the view service reports is compared with the views that the
/// primary reports to have entered.
fn view_succession() -> Invariant<Probe> {
    // The latest view with its primary and backup.
    let mut latest: Option<(ViewNumber, Option<NodeId>, Option<NodeId>)> = None;
    let mut entered: SmallMap<NodeId, ViewNumber> = SmallMap::new();
    let mut acknowledgements: Claims<ViewNumber> = Claims::default();
    Invariant::new(
        "view-succession",
        "a view follows one that its primary acknowledged, and its primary was the primary or the complete backup of that",
        move |at, node, probe| {
            let due = acknowledgements.due(node, at);
            let mut reached = entered.get(&node).copied();
            if let Probe::Boot { view, .. } | Probe::Enter { view } = probe {
                entered.insert(node, *view);
                // A process that died may have entered a view that it could not report.
                if matches!(probe, Probe::Boot { .. }) {
                    reached = Some(*view);
                }
            }
            if let Some(view) = due.iter().find(|view| reached.is_some_and(|reached| reached < **view)) {
                return Err(format!(
                    "a view was formed after view {view}, which its primary {node} had not entered"
                ));
            }
            let Probe::View { view, primary, backup, acknowledged, complete } = probe else { return Ok(()) };
            let before = latest.replace((*view, *primary, *backup));
            let Some((before, old_primary, old_backup)) =
                before.filter(|(before, ..)| before.next() == *view)
            else {
                return Ok(());
            };
            if !acknowledged {
                return Err(format!(
                    "view {view} was formed before the primary of view {before} acknowledged it"
                ));
            }
            if let Some(old_primary) = old_primary {
                acknowledgements.add(old_primary, at, before);
            }
            let Some(next) = primary.filter(|_| *primary != old_primary) else { return Ok(()) };
            if *primary != old_backup {
                Err(format!("{next} is the primary of view {view}, and was not a member of view {before}"))
            } else if !complete {
                Err(format!(
                    "{next} is the primary of view {view}, and did not have the state of view {before}"
                ))
            } else {
                Ok(())
            }
        },
    )
}

/// Checks that a backup really has the state of the view whenever the view service or the primary counts it
/// as complete. The evidence is the backup's own probes.
fn backup_complete() -> Invariant<Probe> {
    // The latest view with its backup, and for each server the latest view whose state it may have.
    let mut latest: Option<(ViewNumber, NodeId)> = None;
    let mut restored: SmallMap<NodeId, ViewNumber> = SmallMap::new();
    let mut counted: Claims<ViewNumber> = Claims::default();
    Invariant::new(
        "backup-complete",
        "the view service and the primary rely on a backup only when it has the state of the view on disk",
        move |at, node, probe| {
            let due = counted.due(node, at);
            let reached = restored.get(&node).copied();
            match probe {
                // A process that died may have received a state that it could not report.
                Probe::Boot { view, .. } => {
                    restored.insert(node, *view);
                    return Ok(());
                }
                Probe::Restore { view, .. } => {
                    restored.insert(node, *view);
                }
                Probe::Commit { view, backup: Some(backup), .. } if restored.get(backup) < Some(view) => {
                    counted.add(*backup, at, *view);
                }
                Probe::View { view, backup, complete, .. } => {
                    if let Some((before, old_backup)) = latest
                        && *complete
                        && before.next() == *view
                    {
                        counted.add(old_backup, at, before);
                    }
                    latest = backup.map(|backup| (*view, backup));
                }
                _ => {}
            }
            match due.iter().find(|view| reached.is_some_and(|reached| reached < **view)) {
                Some(view) => Err(format!("{node} counted as complete without the state of view {view}")),
                None => Ok(()),
            }
        },
    )
}

fn same_sequence() -> Invariant<Probe> {
    let mut states: BTreeMap<(ViewNumber, OpNumber), (Fingerprint, NodeId)> = BTreeMap::new();
    Invariant::new(
        "same-sequence",
        "the primary and the backup of a view have the same state after the same operation",
        move |_, node, probe| {
            let (Probe::Apply { view, op, state }
            | Probe::Transfer { view, op, state }
            | Probe::Restore { view, op, state }) = probe
            else {
                return Ok(());
            };
            let (first, other) = &*remember(&mut states, (*view, *op), || (state.clone(), node));
            let Some(difference) = first.difference(other, state, node) else { return Ok(()) };
            Err(format!(
                "{other} and {node} have different states after operation {op} in view {view}: {difference}"
            ))
        },
    )
}

fn committed_stays() -> Invariant<Probe> {
    // In each view, the last operation that was committed, and the earliest state with which a member began.
    let mut committed: BTreeMap<ViewNumber, (OpNumber, NodeId)> = BTreeMap::new();
    let mut members: BTreeMap<ViewNumber, (OpNumber, NodeId)> = BTreeMap::new();
    Invariant::new(
        "committed-stays",
        "the primary and the backup of a view begin with everything that was committed in earlier views",
        move |_, node, probe| {
            let (commits, starts) = match probe {
                Probe::Commit { view, op, .. } => {
                    let last = remember(&mut committed, *view, || (*op, node));
                    *last = (*last).max((*op, node));
                    (committed.range(view..=view), members.range(view.next()..))
                }
                Probe::Primary { view, op } | Probe::Restore { view, op, .. } => {
                    let first = remember(&mut members, *view, || (*op, node));
                    *first = (*first).min((*op, node));
                    (committed.range(..view), members.range(view..=view))
                }
                _ => return Ok(()),
            };
            for (during, (commit, committer)) in commits {
                if let Some((view, (start, member))) = starts.clone().find(|(_, (start, _))| start < commit) {
                    return Err(format!(
                        "{committer} committed operation {commit} in view {during}; {member} began view {view} \
                         with a state that ends at {start}"
                    ));
                }
            }
            Ok(())
        },
    )
}

/// Checks that the primary and the backup really have every committed operation, also after a restart. This
/// catches a backup that acknowledges an operation before it is on disk.
fn copies_survive() -> Invariant<Probe> {
    // The last operation of each server, and the copies that primaries counted.
    let mut ends: SmallMap<NodeId, OpNumber> = SmallMap::new();
    let mut counted: Claims<OpNumber> = Claims::default();
    // For each server, the last committed operation that it has, and when that was known.
    let mut latest: SmallMap<NodeId, (OpNumber, Time)> = SmallMap::new();
    Invariant::new(
        "copies-survive",
        "the primary and the backup have what is committed, also when they restart",
        move |at, node, probe| {
            let due = counted.due(node, at);
            let end = ends.get(&node).copied();
            match probe {
                Probe::Boot { op, .. } => {
                    ends.insert(node, *op);
                    return match latest.get(&node) {
                        Some((committed, since)) if *since < at && op < committed => Err(format!(
                            "operation {committed} was committed with the copy of {node}, which restarts with operation {op}"
                        )),
                        _ => Ok(()),
                    };
                }
                Probe::Apply { op, .. } | Probe::Transfer { op, .. } | Probe::Restore { op, .. } => {
                    ends.insert(node, *op);
                }
                Probe::Commit { op, backup, .. } => {
                    for server in backup.iter().copied().chain([node]) {
                        counted.add(server, at, *op);
                        let latest = latest.entry(server).or_insert((*op, at));
                        *latest = (*latest).max((*op, at));
                    }
                }
                _ => {}
            }
            match due.iter().find(|op| end.is_some_and(|end| end < **op)) {
                Some(op) => Err(format!(
                    "operation {op} was committed with the copy of {node}, which did not have it"
                )),
                None => Ok(()),
            }
        },
    )
}

fn operations_stay() -> Invariant<Probe> {
    let mut ends: SmallMap<NodeId, (ViewNumber, OpNumber)> = SmallMap::new();
    Invariant::new(
        "operations-stay",
        "a server that has the state of a view loses no operation in that view, also not in a restart",
        move |_, node, probe| {
            let (before, view, op) = match *probe {
                // It may start with the state of an earlier view.
                Probe::Boot { view, op } => (ends.get(&node).copied(), view, op),
                Probe::Apply { view, op, .. }
                | Probe::Transfer { view, op, .. }
                | Probe::Restore { view, op, .. } => (ends.insert(node, (view, op)), view, op),
                _ => return Ok(()),
            };
            match before.filter(|(during, end)| *during == view && op < *end) {
                Some((_, end)) => {
                    Err(format!("{node} went back from operation {end} to {op} in view {view}"))
                }
                None => Ok(()),
            }
        },
    )
}

/// Checks that the backup acknowledged the view between the arrival of each read and its answer. The primary
/// reports the times of the read, and the backup reports its acknowledgements.
fn reads_confirmed() -> Invariant<Probe> {
    let mut arrivals: BTreeMap<(NodeId, u64), Time> = BTreeMap::new();
    let mut acknowledged: SmallMap<NodeId, (ViewNumber, Time)> = SmallMap::new();
    let mut answered: Claims<(ViewNumber, Time)> = Claims::default();
    Invariant::new(
        "reads-confirmed",
        "a primary answers a read only if its backup was still in the view after the read arrived",
        move |at, node, probe| {
            let due = answered.due(node, at);
            let last = acknowledged.get(&node).copied();
            match *probe {
                // A process that died may have sent an acknowledgement that it could not report.
                Probe::Boot { view, .. } => {
                    acknowledged.insert(node, (view, at));
                    return Ok(());
                }
                Probe::Acknowledge { view } => {
                    acknowledged.insert(node, (view, at));
                }
                Probe::Read { ticket, .. } => *remember(&mut arrivals, (node, ticket), || at) = at,
                Probe::Answer { ticket, view, backup } => {
                    if let Some((arrival, backup)) = arrivals.remove(&(node, ticket)).zip(backup) {
                        answered.add(backup, at, (view, arrival));
                    }
                }
                _ => {}
            }
            match due.iter().find(|read| last.is_some_and(|last| last < **read)) {
                Some((view, arrival)) => Err(format!(
                    "a read that arrived at {arrival} was answered before {node} confirmed view {view}"
                )),
                None => Ok(()),
            }
        },
    )
}

/// Checks that a primary without a backup holds no answers back. No acknowledgement would ever release them,
/// and once they fill the queue, the primary refuses all requests.
fn no_wait_alone() -> Invariant<Probe> {
    let promise = "a primary without a backup holds no answer back";
    Invariant::new("no-wait-alone", promise, |_, node, probe| match probe {
        Probe::Read { backup: None, waiting: waiting @ 1.., .. } => {
            Err(format!("{node} has no backup, and still holds {waiting} of its answers back"))
        }
        _ => Ok(()),
    })
}

/// A plausible invariant that the correct system violates: a primary can be replaced without knowing it. The
/// behaviour `replaced-and-unaware` uses it to confirm that a run reached this situation.
pub(super) fn one_believer() -> Invariant<Probe> {
    // The servers that are the primary of the last view that they have entered, and that view.
    let mut primaries: SmallMap<NodeId, ViewNumber> = SmallMap::new();
    Invariant::new(
        "one-believer",
        "at most one server at a time believes that it is the primary",
        move |_, node, probe| match probe {
            Probe::Boot { .. } | Probe::Enter { .. } => {
                primaries.remove(&node);
                Ok(())
            }
            Probe::Primary { view, .. } => {
                primaries.insert(node, *view);
                match primaries.iter().find(|(other, before)| **other != node && *before < view) {
                    None => Ok(()),
                    Some((other, before)) => Err(format!(
                        "{node} serves as primary of view {view}, and {other} has not left view {before}"
                    )),
                }
            }
            _ => Ok(()),
        },
    )
}

#[cfg(test)]
mod tests {
    use rashomon_kit::kv::Digest;
    use rashomon_kit::testing;

    use super::*;

    fn violated(probes: &[(u16, Probe)]) -> Vec<&'static str> {
        let probes: Vec<_> = probes.iter().map(|(node, probe)| (0, *node, probe.clone())).collect();
        testing::violated(all(), &probes)
    }

    fn primary(view: u64, op: u64) -> Probe {
        Probe::Primary { view: ViewNumber(view), op: OpNumber(op) }
    }

    #[test]
    fn a_view_has_two_primaries() {
        assert_eq!(violated(&[(2, primary(1, 0)), (3, primary(2, 0)), (2, primary(1, 0))]), [""; 0]);
        assert_eq!(violated(&[(2, primary(1, 0)), (3, primary(1, 0))]), ["one-primary-per-view"]);
    }

    #[test]
    fn a_view_goes_back() {
        let boot = |view| Probe::Boot { view: ViewNumber(view), op: OpNumber(0) };
        let enter = (2, Probe::Enter { view: ViewNumber(4) });
        assert_eq!(violated(&[enter.clone(), (2, boot(4)), (3, boot(3))]), [""; 0]);
        assert_eq!(violated(&[enter, (2, boot(3))]), ["views-never-go-back"]);
    }

    #[test]
    fn a_view_is_formed_against_the_rules() {
        let view = |view, [primary, backup]: [u16; 2], acknowledged, complete| {
            let (primary, backup) = (Some(NodeId(primary)), Some(NodeId(backup)));
            (1, Probe::View { view: ViewNumber(view), primary, backup, acknowledged, complete })
        };
        let then = |next| violated(&[view(1, [2, 3], false, false), next]);
        assert_eq!(then(view(2, [2, 4], true, false)), [""; 0]);
        assert_eq!(then(view(2, [3, 4], true, true)), [""; 0]);
        assert_eq!(then(view(2, [3, 4], false, true)), ["view-succession"]);
        assert_eq!(then(view(2, [4, 3], true, true)), ["view-succession"]);
        assert_eq!(then(view(2, [3, 4], true, false)), ["view-succession"]);
        assert_eq!(then(view(3, [4, 3], true, true)), [""; 0], "a probe is missing");
    }

    #[test]
    fn a_view_follows_one_that_its_primary_never_entered() {
        let view = |at, view| {
            let (primary, backup) = (Some(NodeId(2)), Some(NodeId(3)));
            let view =
                Probe::View { view: ViewNumber(view), primary, backup, acknowledged: true, complete: true };
            (at, 1, view)
        };
        let enter = |at, view| (at, 2, Probe::Enter { view: ViewNumber(view) });
        let boot = |at, view| (at, 2, Probe::Boot { view: ViewNumber(view), op: OpNumber(0) });
        let check = |server: [(u64, u16, Probe); 2]| {
            let [first, last] = server;
            testing::violated(vec![view_succession()], &[view(1, 4), first, view(3, 5), last])
        };
        assert_eq!(check([enter(2, 4), enter(4, 5)]), [""; 0]);
        assert_eq!(
            check([boot(2, 3), boot(4, 4)]),
            [""; 0],
            "the process died before it could report view 4"
        );
        assert_eq!(check([boot(2, 3), enter(4, 5)]), ["view-succession"]);
    }

    #[test]
    fn a_backup_counts_before_it_has_the_state() {
        let (view, op, backup) = (ViewNumber(1), OpNumber(0), Some(NodeId(3)));
        let formed = |view| Probe::View { view, primary: None, backup, acknowledged: true, complete: true };
        let restore = Probe::Restore { view, op, state: Digest(1).into() };
        for claim in [(5, 1, formed(view.next())), (5, 2, Probe::Commit { view, op, backup })] {
            let then = |at, probe: Probe| {
                let boot = (0, 3, Probe::Boot { view: ViewNumber(0), op });
                testing::violated(all(), &[boot, (1, 1, formed(view)), claim.clone(), (at, 3, probe)])
            };
            assert_eq!(then(4, restore.clone()), [""; 0]);
            assert_eq!(then(6, Probe::Boot { view, op }), [""; 0], "a probe is missing");
            assert_eq!(then(6, restore.clone()), ["backup-complete"]);
        }
    }

    #[test]
    fn servers_execute_different_operations() {
        let (view, op) = (ViewNumber(3), OpNumber(5));
        let apply = |view, digest| Probe::Apply { view, op, state: Digest(digest).into() };
        let then = |second: Probe| violated(&[(2, apply(view, 1)), (3, second)]);
        assert_eq!(then(apply(view, 1)), [""; 0]);
        assert_eq!(then(apply(view.next(), 2)), [""; 0], "unacknowledged operations may differ");
        assert_eq!(then(apply(view, 2)), ["same-sequence"]);
        assert_eq!(then(Probe::Restore { view, op, state: Digest(2).into() }), ["same-sequence"]);
    }

    #[test]
    fn a_primary_lacks_a_committed_operation() {
        let commit = |op| (2, Probe::Commit { view: ViewNumber(3), op: OpNumber(op), backup: None });
        let then = |primary: Probe| violated(&[commit(7), commit(6), (3, primary)]);
        assert_eq!(then(primary(4, 7)), [""; 0]);
        assert_eq!(then(primary(4, 9)), [""; 0]);
        assert_eq!(then(primary(4, 6)), ["committed-stays"]);
        let backup = Probe::Restore { view: ViewNumber(4), op: OpNumber(6), state: Digest(1).into() };
        assert_eq!(then(backup), ["committed-stays"]);
        assert_eq!(then(primary(2, 0)), [""; 0], "it served before the commit");
        assert_eq!(violated(&[(3, primary(4, 6)), commit(7)]), ["committed-stays"], "in any order");
    }

    #[test]
    fn a_copy_is_lost() {
        let commit = Probe::Commit { view: ViewNumber(3), op: OpNumber(7), backup: Some(NodeId(3)) };
        let boot = |at, node, op| {
            let boot = (at, node, Probe::Boot { view: ViewNumber(3), op: OpNumber(op) });
            testing::violated(vec![copies_survive()], &[(5, 2, commit.clone()), boot])
        };
        assert_eq!([boot(6, 3, 7), boot(6, 4, 0), boot(4, 3, 6)], [[""; 0]; 3]);
        assert_eq!([boot(6, 3, 6), boot(6, 2, 6)], [["copies-survive"]; 2]);
    }

    #[test]
    fn a_server_loses_an_operation() {
        let restore = |view, op| {
            (3, Probe::Restore { view: ViewNumber(view), op: OpNumber(op), state: Digest(op).into() })
        };
        let boot = |view, op| (3, Probe::Boot { view: ViewNumber(view), op: OpNumber(op) });
        assert_eq!(violated(&[restore(1, 7), boot(2, 7), restore(2, 6)]), [""; 0]);
        assert_eq!(violated(&[restore(1, 7), restore(1, 6)]), ["operations-stay"]);
        assert_eq!(violated(&[restore(1, 7), boot(1, 6)]), ["operations-stay"]);
    }

    #[test]
    fn a_read_relies_on_an_earlier_acknowledgement() {
        let view = ViewNumber(1);
        let check = |at, next| {
            let read = (2, 2, Probe::Read { ticket: 1, backup: Some(NodeId(3)), waiting: 0 });
            let answer = (4, 2, Probe::Answer { ticket: 1, view, backup: Some(NodeId(3)) });
            testing::violated(all(), &[read, answer, (at, 3, Probe::Acknowledge { view }), (5, 3, next)])
        };
        assert_eq!(check(3, Probe::Acknowledge { view }), [""; 0]);
        assert_eq!(check(1, Probe::Boot { view, op: OpNumber(0) }), [""; 0], "a probe is missing");
        assert_eq!(check(1, Probe::Acknowledge { view }), ["reads-confirmed"]);
    }

    #[test]
    fn answers_wait_without_a_backup() {
        let read = |backup, waiting| violated(&[(2, Probe::Read { ticket: 1, backup, waiting })]);
        assert_eq!([read(Some(NodeId(3)), 2), read(None, 0)], [[""; 0]; 2]);
        assert_eq!(read(None, 2), ["no-wait-alone"]);
    }

    #[test]
    fn the_primary_stays_without_a_backup() {
        let view = |backup: Option<u16>| {
            let (view, primary, backup) = (ViewNumber(3), Some(NodeId(2)), backup.map(NodeId));
            Probe::View { view, primary, backup, acknowledged: true, complete: true }
        };
        let server = |op| Probe::Apply { view: ViewNumber(3), op: OpNumber(op), state: Digest(op).into() };
        let check =
            |backup, two, three| testing::not_recovered(all(), &[view(backup), server(two), server(three)]);
        assert_eq!(check(Some(3), 5, 5), [""; 0]);
        assert_eq!(check(Some(3), 5, 4), ["backed-up"]);
        assert_eq!(check(None, 5, 5), ["backed-up"]);
    }

    #[test]
    fn two_servers_believe_that_they_are_the_primary() {
        let violated = |probes: &[(u64, u16, Probe)]| testing::violated(vec![one_believer()], probes);
        let enter = (1, 2, Probe::Enter { view: ViewNumber(2) });
        let (old, new) = ((0, 2, primary(1, 0)), (2, 3, primary(2, 0)));
        assert_eq!(violated(&[old.clone(), enter, new.clone()]), [""; 0]);
        assert_eq!(violated(&[old, new]), ["one-believer"]);
    }
}

//! The invariants of Ceph. Also some plausible invariants that the correct system violates, which the allowed
//! behaviours in `bugs.rs` use.

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::{Invariant, NodeId, Time};
use rashomon_kit::remember;

use super::map::Increment;
use super::protocol::{Contents, Epoch, Probe, Version};

pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![one_map(), commits_stay(), log_is_recent(), leases_hold(), all_clean()]
}

fn one_map() -> Invariant<Probe> {
    let mut epochs = BTreeMap::new();
    Invariant::new("one-map", "all monitors have the same change for an epoch", move |_, node, probe| {
        let Probe::Map { epoch, increment } = *probe else { return Ok(()) };
        let (first, other) = *remember(&mut epochs, epoch, || (increment, node));
        if first == increment {
            return Ok(());
        }
        let (first, own) = (Increment::decode(first), Increment::decode(increment));
        Err(format!("the change of epoch {epoch} is {first:?} at {other}, and {own:?} at {node}"))
    })
}

fn commits_stay() -> Invariant<Probe> {
    let mut committed = BTreeMap::new();
    let promise = "no two entries are committed at one position of a group's log (3.4.1)";
    Invariant::new("commits-stay", promise, move |_, node, probe| {
        let Probe::Commit { group, version: Version(epoch, position) } = *probe else { return Ok(()) };
        match *remember(&mut committed, (position, group), || epoch) {
            first if first == epoch => Ok(()),
            first => Err(format!(
                "{node} commits entry {position} of group {group} from epoch {epoch}, in place of one from epoch {first}"
            )),
        }
    })
}

fn log_is_recent() -> Invariant<Probe> {
    let mut served: Vec<Epoch> = Vec::new();
    let promise = "the authoritative log is not older than the last interval that served (3.4.1)";
    Invariant::new("log-is-recent", promise, move |_, node, probe| {
        match *probe {
            Probe::Active { group, interval, .. } => {
                served.resize(served.len().max(group + 1), 0);
                served[group] = served[group].max(interval);
            }
            Probe::Adopt { group, interval, activated } => {
                if let Some(last) = served.get(group).filter(|last| (activated + 1..interval).contains(last))
                {
                    return Err(format!(
                        "{node} adopts a log of epoch {activated}, but group {group} served in epoch {last}"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    })
}

/// A lease of a primary that has not left its interval.
struct Lease {
    /// The primary and the group.
    holder: (NodeId, usize),
    interval: Epoch,
    is_granted: bool,
    /// Its end on the holder's clock, and until when others must count it as running.
    ends: Time,
    bound: Time,
}

fn leases_hold() -> Invariant<Probe> {
    let (mut leases, mut lengths) = (Vec::<Lease>::new(), (Duration::ZERO, Duration::ZERO));
    let promise = "a read arrives before the end of a lease, and later intervals wait for that lease (3.2)";
    let invariant = Invariant::new("leases-hold", promise, move |at, node, probe| {
        let granted = |group| leases.iter().filter(move |lease| lease.is_granted && lease.holder.1 == group);
        let expired_by = |time, group, interval| match granted(group)
            .find(|lease| lease.interval < interval && time < lease.bound)
        {
            Some(lease) => Err(format!(
                "{node} counts the lease of {} on group {group} as expired too early",
                lease.holder.0
            )),
            None => Ok(()),
        };
        match *probe {
            Probe::Start { lease, lease_bound } => {
                lengths = (lease, lease_bound);
                leases.retain(|lease| lease.holder.0 != node);
            }
            Probe::Leave { group } => leases.retain(|lease| lease.holder != (node, group)),
            Probe::Lease { group, interval, now } => {
                leases.push(Lease {
                    holder: (node, group),
                    interval,
                    is_granted: false,
                    ends: now + lengths.0,
                    bound: at + lengths.1,
                });
            }
            Probe::Granted { group } => {
                leases.retain_mut(|lease| {
                    lease.holder != (node, group) || !std::mem::replace(&mut lease.is_granted, true)
                });
            }
            Probe::Read { group, arrived }
                if !granted(group).any(|lease| lease.holder.0 == node && arrived <= lease.ends) =>
            {
                return Err(format!("{node} answers a read of group {group} without a lease"));
            }
            Probe::Bound { group, interval, left } => return expired_by(at + left, group, interval),
            Probe::Active { group, interval, .. } => return expired_by(at, group, interval),
            _ => {}
        }
        Ok(())
    });
    invariant.if_nodes_are_timely()
}

fn all_clean() -> Invariant<Probe> {
    Invariant::once_recovered(
        "all-clean",
        "every group is active, and its acting set has equal objects (3.4.2)",
        |status| {
            let groups =
                |osd| if let Some(Probe::Status { groups }) = status.get(osd) { &groups[..] } else { &[] };
            for group in 0..status.keys().next().map_or(0, |osd| groups(osd).len()) {
                let active = status
                    .keys()
                    .filter_map(|osd| groups(osd).get(group))
                    .find(|(acting, _)| !acting.is_empty());
                let (acting, expected) = active.ok_or_else(|| format!("group {group} is not active"))?;
                for osd in acting {
                    let copy = groups(osd).get(group).and_then(|(_, contents)| contents.as_ref());
                    if let Some([one, other]) = difference([expected.as_ref(), copy]) {
                        let primary = acting[0];
                        return Err(format!("in group {group}, {primary} has {one}, and {osd} has {other}"));
                    }
                }
            }
            Ok(())
        },
    )
}

/// What each of two copies has at their first difference, unless they are complete and equal.
fn difference(copies: [Option<&Contents>; 2]) -> Option<[String; 2]> {
    let [Some((head, objects)), Some((other_head, others))] = copies else {
        return Some(copies.map(|copy| copy.map_or("no complete copy", |_| "a complete copy").to_owned()));
    };
    let Some(key) = objects.keys().chain(others.keys()).find(|key| objects.get(*key) != others.get(*key))
    else {
        return (head != other_head).then(|| [head, other_head].map(|head| format!("a log up to {head}")));
    };
    Some([objects, others].map(|objects| match objects.get(key) {
        Some(value) => format!("{value} in object {key:?}"),
        None => format!("no object {key:?}"),
    }))
}

/// A plausible invariant that the correct system violates. A group below `min-size` refuses to serve, because
/// a write to a single copy would be lost with one disk.
pub(super) fn one_copy_serves() -> Invariant<Probe> {
    // Groups are also too small while the OSDs boot.
    let mut has_served = false;
    Invariant::new("one-copy-serves", "a group serves while one of its OSDs is up", move |_, node, probe| {
        has_served |= matches!(probe, Probe::Commit { .. });
        match probe {
            Probe::Undersized { group, .. } if has_served => {
                Err(format!("{node} is up, and group {group} blocks"))
            }
            _ => Ok(()),
        }
    })
}

/// A plausible invariant that the correct system violates. A group with enough OSDs must still wait if its
/// last writes may be on OSDs that are down.
pub(super) fn enough_osds_serve() -> Invariant<Probe> {
    Invariant::new("enough-osds-serve", "a group with `min-size` OSDs serves", |_, node, probe| match probe {
        Probe::Down { group, .. } => Err(format!("{node} has enough replicas, and group {group} blocks")),
        _ => Ok(()),
    })
}

/// A plausible invariant that the correct system violates. Peering may roll back a stored write that was
/// neither acknowledged nor read.
pub(super) fn stored_writes_stay() -> Invariant<Probe> {
    Invariant::new("stored-writes-stay", "a write that is on a disk takes effect", |_, node, probe| {
        match probe {
            Probe::RollBack { group, to } => {
                Err(format!("{node} removes the entries of group {group} after {to}"))
            }
            _ => Ok(()),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_has_both_values() {
        let copy = |head, key: &str, value| (head, BTreeMap::from([(key.to_owned(), value)]));
        let compare = |other: Option<Contents>| difference([Some(&copy(3, "x", 1)), other.as_ref()]);
        assert_eq!(compare(Some(copy(3, "x", 1))), None);
        assert_eq!(compare(Some(copy(3, "x", 2))).unwrap(), [r#"1 in object "x""#, r#"2 in object "x""#]);
        assert_eq!(compare(Some(copy(3, "y", 1))).unwrap(), [r#"1 in object "x""#, r#"no object "x""#]);
        assert_eq!(compare(Some(copy(4, "x", 1))).unwrap(), ["a log up to 3", "a log up to 4"]);
        assert_eq!(compare(None).unwrap(), ["a complete copy", "no complete copy"]);
    }
}

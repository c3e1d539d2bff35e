//! The invariants of the balancers. Also some plausible invariants that the correct system violates, which
//! the allowed behaviours in `bugs.rs` use.

use std::collections::{BTreeMap, VecDeque};

use rashomon_core::{Invariant, NodeId};
use rashomon_kit::{names, remember};

use super::protocol::Probe;

pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![only_available(), flows_stick(), all_healthy()]
}

fn only_available() -> Invariant<Probe> {
    let mut unavailable = Vec::new();
    Invariant::new(
        "only-available",
        "a balancer chooses no backend that is drained or down",
        move |_, node, probe| {
            match *probe {
                Probe::Backend { backend, weight, up } => {
                    unavailable.retain(|pair| *pair != (node, backend));
                    unavailable.extend((weight == 0 || !up).then_some((node, backend)));
                }
                Probe::Choose { id, backend, .. } if unavailable.contains(&(node, backend)) => {
                    return Err(format!("{node} sends call {id} to {backend}, which is drained or down"));
                }
                _ => {}
            }
            Ok(())
        },
    )
}

fn flows_stick() -> Invariant<Probe> {
    // The latest flows of each balancer with their backends, as many as it has room for.
    let (mut latest, mut room) = (VecDeque::<(NodeId, u64, NodeId)>::new(), 0);
    let promise = "a tracked client keeps its backend while that stays available (3.3)";
    Invariant::new("flows-stick", promise, move |_, node, probe| {
        match *probe {
            Probe::Start { flows } => {
                room = flows;
                latest.retain(|(balancer, ..)| *balancer != node);
            }
            Probe::Backend { backend, weight, up } if weight == 0 || !up => {
                latest.retain(|(balancer, _, chosen)| (*balancer, *chosen) != (node, backend));
            }
            Probe::Choose { backend, flow: Some(flow), .. } => {
                let own = |(balancer, ..): &(NodeId, u64, NodeId)| *balancer == node;
                match latest.iter().find(|tracked| own(tracked) && tracked.1 == flow) {
                    Some((.., before)) if *before != backend => {
                        return Err(format!("{node} moves client {flow} from {before} to {backend}"));
                    }
                    Some(_) => return Ok(()),
                    None => latest.push_front((node, flow, backend)),
                }
                if let Some(oldest) = (0..latest.len()).filter(|position| own(&latest[*position])).nth(room) {
                    latest.remove(oldest);
                }
            }
            _ => {}
        }
        Ok(())
    })
}

fn all_healthy() -> Invariant<Probe> {
    Invariant::once_recovered(
        "all-healthy",
        "all backends are up, and no call is left in a balancer",
        |status| {
            status.iter().try_for_each(|(node, status)| match status {
                Probe::Status { down, .. } if !down.is_empty() => {
                    Err(format!("{node} counts {} as down", names(down)))
                }
                Probe::Status { calls: calls @ 1.., .. } => Err(format!("{node} still has {calls} calls")),
                _ => Ok(()),
            })
        },
    )
}

/// A plausible invariant that the correct system violates: a retried idempotent call may run on two backends.
pub(super) fn applied_once() -> Invariant<Probe> {
    let mut applied = BTreeMap::new();
    Invariant::new("applied-once", "only one backend applies a call", move |_, node, probe| {
        let Probe::Apply { id } = probe else { return Ok(()) };
        let first = *remember(&mut applied, *id, || node);
        if first == node { Ok(()) } else { Err(format!("{first} and {node} apply call {id}")) }
    })
}

/// A plausible invariant that the correct system violates: calls fail at a dead backend until the health
/// checks notice it.
pub(super) fn up_means_served() -> Invariant<Probe> {
    Invariant::new("up-means-served", "no call fails at a backend that is up", |_, node, probe| match probe {
        Probe::Error { id, backend, up: true } => {
            Err(format!("call {id} fails at {backend}, which {node} counts as up"))
        }
        _ => Ok(()),
    })
}

/// A plausible invariant that the correct system violates: a policy guarantees each backend's share, but no
/// particular order.
pub(super) fn backends_alternate() -> Invariant<Probe> {
    let mut last = None;
    Invariant::new("backends-alternate", "no backend gets two calls in a row", move |_, node, probe| {
        match probe {
            Probe::Choose { backend, .. } if last.replace((node, *backend)) == Some((node, *backend)) => {
                Err(format!("{node} chooses {backend} twice in a row"))
            }
            _ => Ok(()),
        }
    })
}

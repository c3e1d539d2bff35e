//! The invariants of the sidecars. Also a plausible invariant that the correct system violates, which the
//! allowed behaviour in `bugs.rs` uses.

use std::collections::BTreeMap;

use rashomon_core::Invariant;
use rashomon_kit::remember;

use super::protocol::Probe;
use super::rules::Configuration;

pub(super) fn all() -> Vec<Invariant<Probe>> {
    vec![make_before_break(), revisions_grow(), honest_refusals(), converged()]
}

fn make_before_break() -> Invariant<Probe> {
    let promise = "each route of a ready sidecar leads to an instance";
    Invariant::new("make-before-break", promise, |_, node, probe| {
        let Probe::Configured { version, configuration, ready: true } = probe else { return Ok(()) };
        match configuration.routes.keys().find(|cluster| configuration.endpoints(**cluster).is_empty()) {
            Some(cluster) => Err(format!(
                "at version {version}, {node} routes calls to `{cluster}`, and knows no instance of it"
            )),
            None => Ok(()),
        }
    })
}

/// This also holds across restarts, since the control plane stores a revision before it sends it.
fn revisions_grow() -> Invariant<Probe> {
    let mut latest = BTreeMap::new();
    Invariant::new("revisions-grow", "no sidecar returns to an earlier revision", move |_, node, probe| {
        let Probe::Configured { version, .. } = probe else { return Ok(()) };
        match latest.insert(node, version.revision).filter(|before| *before > version.revision) {
            Some(before) => Err(format!("{node} returns from revision {before} to {}", version.revision)),
            None => Ok(()),
        }
    })
}

/// The history rarely shows a wrong refusal, since the client has usually timed out before it arrives.
fn honest_refusals() -> Invariant<Probe> {
    let mut unanswered = BTreeMap::new();
    Invariant::new(
        "honest-refusals",
        "no call is refused that a backend may have applied",
        move |_, node, probe| {
            match *probe {
                Probe::Unanswered { id, backend } => {
                    remember(&mut unanswered, id, || backend);
                }
                Probe::Refuse { id } if unanswered.contains_key(&id) => {
                    return Err(format!(
                        "{node} refuses call {id}, which {} may have applied",
                        unanswered[&id]
                    ));
                }
                _ => {}
            }
            Ok(())
        },
    )
}

fn converged() -> Invariant<Probe> {
    let promise = "every sidecar has the latest rules, and no call is left in it";
    Invariant::once_recovered("converged", promise, |status| {
        let rules = status.values().find_map(|status| match status {
            Probe::Rules { rules } => Some(rules),
            _ => None,
        });
        let Some(rules) = rules else { return Ok(()) };
        let outbound =
            Configuration { clusters: rules.endpoints(), routes: rules.routes(), denied: Vec::new() };
        let inbound = Configuration { denied: rules.denied.clone(), ..Configuration::default() };
        status.iter().try_for_each(|(node, status)| {
            let (configuration, expected) = match status {
                Probe::Frontend { calls: calls @ 1.., .. } => {
                    return Err(format!("{node} still has {calls} calls"));
                }
                Probe::Frontend { configuration, .. } => (configuration, &outbound),
                Probe::Backend { configuration } => (configuration, &inbound),
                _ => return Ok(()),
            };
            match configuration {
                None => Err(format!("{node} is not ready")),
                Some(actual) if actual != expected => {
                    Err(format!("{node} has {actual:?}, but revision {} means {expected:?}", rules.revision))
                }
                Some(_) => Ok(()),
            }
        })
    })
}

/// A plausible invariant that the correct system violates: each sidecar changes its rules at its own time.
pub(super) fn changes_are_atomic() -> Invariant<Probe> {
    let mut latest = 0;
    let promise = "once a call has followed a revision, no call follows an earlier one";
    Invariant::new("changes-are-atomic", promise, move |_, node, probe| {
        let Probe::Route { id, revision, .. } = *probe else { return Ok(()) };
        latest = revision.max(latest);
        if revision < latest {
            return Err(format!("{node} routes call {id} by revision {revision}, after {latest} was used"));
        }
        Ok(())
    })
}

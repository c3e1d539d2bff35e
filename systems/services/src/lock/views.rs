//! The lanes of the report: the owners of the locks, and the sections that reach the resource.

use rashomon_core::StateView;

use super::figures;
use super::protocol::{Owner, Probe, Token};

/// All views.
pub(super) fn all() -> Vec<StateView<Probe>> {
    vec![grants(), accesses(), figures::view()]
}

fn grants() -> StateView<Probe> {
    let summary = "The section to which a server last granted each lock, until it reports the lock as free.";
    StateView::new("Grants", summary, |node, probe, lanes| {
        let subject = |lock| format!("key {lock} of {node}");
        match probe {
            Probe::Grant { lock, token, owner } => lanes.set(subject(lock), section(*owner, Some(*token))),
            Probe::Hold { lock, owner, .. } => lanes.set(subject(lock), section(*owner, None)),
            Probe::Release { lock, .. } | Probe::Expire { lock, .. } | Probe::Free { lock, .. } => {
                lanes.end(subject(lock));
            }
            _ => {}
        }
    })
}

fn accesses() -> StateView<Probe> {
    let summary = "The section whose read or write the resource last accepted for each key.";
    StateView::new("Resource", summary, |_, probe, lanes| {
        if let Probe::Accept { lock, token, owner, .. } = probe {
            lanes.set(format!("key {lock}"), section(*owner, *token));
        }
    })
}

/// The holder comes first, so that the lane has its colour.
fn section(owner: Owner, token: Option<Token>) -> String {
    let token = token.map_or_default(|token| format!(", token {token}"));
    format!("{} section {}{token}", owner.node, owner.section)
}

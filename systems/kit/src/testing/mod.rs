//! Tools for the tests of a system: a cluster that a test drives by hand, and checks of invariants and views.

mod scenario;

use rashomon_core::{Invariant, NodeId, OrderBy, StateView, Time};

pub use crate::memory::with_short_memory;
pub use scenario::Scenario;

/// The names of the invariants that are violated if this is the status of the nodes after all faults.
pub fn not_recovered<P>(invariants: Vec<Invariant<P>>, status: &[P]) -> Vec<&'static str> {
    let status = (1..).map(NodeId).zip(status).collect();
    let checked = invariants.into_iter().map(|invariant| invariant.check_recovery(&status));
    checked.filter_map(|checked| checked.err().map(|violation| violation.invariant)).collect()
}

/// The names of the invariants that these probes violate, in that order. A probe comes with its time and
/// node.
pub fn violated<P>(mut invariants: Vec<Invariant<P>>, probes: &[(u64, u16, P)]) -> Vec<&'static str> {
    let mut violated = Vec::new();
    for (at, node, probe) in probes {
        for invariant in &mut invariants {
            let observed = invariant.observe(Time(*at), NodeId(*node), probe);
            violated.extend(observed.err().map(|violation| violation.invariant));
        }
    }
    violated
}

/// The changes that a view shows of these probes, in that order. A probe comes with its node.
pub fn shown<P>(mut view: StateView<P>, probes: &[(u16, P)]) -> Vec<String> {
    for (at, (node, probe)) in probes.iter().enumerate() {
        view.observe(Time(at as u64), NodeId(*node), probe);
    }
    let lanes = view.finish().lanes;
    let mut changes: Vec<(Time, String)> = lanes
        .iter()
        .flat_map(|lane| lane.changes.iter().map(|(at, state)| (*at, &lane.subject, state)))
        .map(|(at, subject, state)| {
            use rashomon_core::LaneState::{Events, Quantity, Ring, Text};
            let state = match state {
                None => "gone".to_owned(),
                Some(Quantity(quantity)) => quantity.to_string(),
                Some(Text(text) | Ring { text, .. } | Events { fields: text, .. }) => text.clone(),
            };
            (at, format!("{subject}: {state}"))
        })
        .collect();
    changes.order_by_key(|(at, _)| *at);
    changes.into_iter().map(|(_, change)| change).collect()
}

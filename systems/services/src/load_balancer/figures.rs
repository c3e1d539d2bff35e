//! The figure of a comparison: how long the chosen backends take while a fault is active.

use std::collections::BTreeMap;

use rashomon_core::figure::{Better, Figure, Statistic, Unit};
use rashomon_core::{StateView, Time};
use rashomon_kit::remember;

use super::protocol::Probe;

/// The time from the first choice of a backend until a backend has applied the call.
/// Lower is not always better, since a system can lower it by losing its slow calls.
const SERVICE_TIME: Figure =
    Figure::new("mean service time", Unit::Milliseconds, Statistic::Mean).better(Better::Neither);

pub(super) fn view() -> StateView<Probe> {
    let mut chosen: BTreeMap<u64, Time> = BTreeMap::new();
    StateView::of_figures(move |_, probe, lanes| match *probe {
        Probe::Choose { id, .. } => {
            remember(&mut chosen, id, || lanes.now());
        }
        Probe::Apply { id } => {
            if let Some(from) = chosen.remove(&id) {
                lanes.sample(&SERVICE_TIME, lanes.now().since(from).as_secs_f64() * 1000.0);
            }
        }
        _ => {}
    })
}

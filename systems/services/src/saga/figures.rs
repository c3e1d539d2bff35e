//! The figures of a comparison: how long sagas stay unfinished, and how they end.

use std::collections::BTreeSet;

use rashomon_core::StateView;
use rashomon_core::figure::{Figure, Period, Statistic, Unit};

use super::protocol::{Probe, State};

/// The time from the first step to the outcome, in which others can see a part of a saga.
const UNFINISHED: Figure =
    Figure::new("longest saga", Unit::Milliseconds, Statistic::Max).over(Period::SinceFault);
const COMPENSATED: Figure = Figure::new("compensated sagas", Unit::Percent, Statistic::Mean);

pub(super) fn view() -> StateView<Probe> {
    let mut open: BTreeSet<u64> = BTreeSet::new();
    StateView::of_figures(move |_, probe, lanes| match probe {
        Probe::Logged { id, state: State::Doing(_) | State::Undoing(_) } => {
            open.insert(*id);
            lanes.time(&UNFINISHED, id, true);
        }
        Probe::Logged { id, state } => {
            open.remove(id);
            lanes.time(&UNFINISHED, id, false);
            lanes.sample(&COMPENSATED, if *state == State::Compensated { 100.0 } else { 0.0 });
        }
        // The probe of a saga's end may have been lost with the process.
        Probe::Recover { running } => {
            for id in open.extract_if(.., |id| !running.contains(id)) {
                lanes.time(&UNFINISHED, id, false);
            }
        }
        _ => {}
    })
}

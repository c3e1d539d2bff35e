//! Measured values, some of which are only lower bounds.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A measured value. Times are in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Reading {
    /// The value.
    pub value: f64,
    /// Whether the true value may be higher, because the observation ended first.
    pub lower_bound: bool,
}

impl Reading {
    /// A value that was observed, to three decimals.
    pub fn exact(value: f64) -> Reading {
        Reading { value: (value * 1e3).round() / 1e3, lower_bound: false }
    }

    /// A duration whose end was observed.
    pub fn time(time: Duration) -> Reading {
        Reading::exact(time.as_secs_f64() * 1e3)
    }

    /// A lower bound for a duration whose end was not observed.
    pub(crate) fn at_least(time: Duration) -> Reading {
        Reading { lower_bound: true, ..Reading::time(time) }
    }

    /// Sorts readings in ascending order. A lower bound may really rank higher, so all readings after it
    /// become lower bounds too.
    pub fn ranked(readings: impl IntoIterator<Item = Reading>) -> Vec<Reading> {
        let mut ranked: Vec<Reading> = readings.into_iter().collect();
        ranked.sort_unstable_by(|a, b| a.value.total_cmp(&b.value).then(a.lower_bound.cmp(&b.lower_bound)));
        ranked
            .iter_mut()
            .skip_while(|reading| !reading.lower_bound)
            .for_each(|reading| reading.lower_bound = true);
        ranked
    }

    /// The percentile by nearest rank.
    pub(crate) fn percentile(readings: impl IntoIterator<Item = Reading>, percent: usize) -> Option<Reading> {
        rashomon_core::percentile(&Reading::ranked(readings), percent)
    }
}

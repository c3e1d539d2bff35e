//! Numbers that describe a run, such as the hops of a lookup or the share of stale reads.
//!
//! A checker or a state view declares a [`Figure`], and adds timed samples of it to [`Figures`]. The harness
//! reduces the samples to one value for each span of time, such as the steady state. So `compare` can show a
//! figure without knowing the system. A figure without a sample was not observed, and has no value.
//!
//! Figures decide no verdict, and only a measured run collects them.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::Time;

/// What the values of a figure count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unit {
    /// A count or a ratio.
    Number,
    /// A share, from 0 to 100.
    Percent,
    /// A duration.
    Milliseconds,
    /// A size.
    Bytes,
    /// A rate.
    PerSecond,
}

/// Which values of a figure are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Better {
    /// As for a latency.
    Lower,
    /// As for a throughput.
    Higher,
    /// The figure only describes the run.
    Neither,
}

/// How the samples in a span of time become one value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statistic {
    /// The arithmetic mean.
    Mean,
    /// The percentile by nearest rank, from 1 to 100.
    Percentile(u8),
    /// The highest sample.
    Max,
    /// The sum. A sample of 0 shows that the figure was observed.
    Sum,
    /// The latest sample.
    Last,
}

/// The spans of time for which a figure has a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Period {
    /// One value each for the steady state, the time during the fault, and the time after it.
    Windows,
    /// One value from the first fault to the end of the run.
    SinceFault,
    /// One value for all samples, including those of the warm-up and the final reads.
    WholeRun,
}

/// The definition of a figure. Figures of different systems with the same name share a row in a comparison.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Figure {
    /// The label of the row, in a few words: `hops per lookup`.
    pub name: Cow<'static, str>,
    /// The unit of the samples.
    pub unit: Unit,
    /// How the samples are reduced.
    pub statistic: Statistic,
    /// Which values are better.
    pub better: Better,
    /// Which samples are reduced together.
    pub period: Period,
}

impl Figure {
    /// A figure for each of the [windows](Period::Windows), whose lower values are better.
    pub const fn new(name: &'static str, unit: Unit, statistic: Statistic) -> Figure {
        Figure { name: Cow::Borrowed(name), unit, statistic, better: Better::Lower, period: Period::Windows }
    }

    /// Sets which values are better.
    #[must_use]
    pub const fn better(mut self, better: Better) -> Figure {
        self.better = better;
        self
    }

    /// Sets which samples are reduced together.
    #[must_use]
    pub const fn over(mut self, period: Period) -> Figure {
        self.period = period;
        self
    }
}

/// One observation of a figure.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Sample {
    /// The time of the observation. For a duration, this is its end.
    pub at: Time,
    /// The value, in the unit of the figure.
    pub value: f64,
    /// Whether the true value may be higher, because the observation ended first.
    pub lower_bound: bool,
}

/// The samples of some figures, in the order in which the figures first occurred.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Figures {
    /// Each figure with its samples.
    pub series: Vec<(Figure, Vec<Sample>)>,
    /// Results that are words, by name, such as the strongest isolation level. They describe the whole run.
    pub labels: BTreeMap<String, String>,
}

impl Figures {
    /// Adds a sample. A value that is not finite, such as a share of nothing, is no observation.
    pub fn add(&mut self, figure: &Figure, at: Time, value: f64) {
        self.push(figure, Sample { at, value, lower_bound: false });
    }

    /// Adds a sample of 100 or 0. The mean of such samples is a percentage.
    pub fn add_share(&mut self, figure: &Figure, at: Time, is_part: bool) {
        self.add(figure, at, if is_part { 100.0 } else { 0.0 });
    }

    /// Adds the length of a span of time.
    pub fn add_span(&mut self, figure: &Figure, span: Range<Time>) {
        self.add(figure, span.end, milliseconds(&span));
    }

    /// Adds a lower bound: the length of a span that was still going on when the observation ended.
    pub fn add_open_span(&mut self, figure: &Figure, span: Range<Time>) {
        self.push(figure, Sample { at: span.end, value: milliseconds(&span), lower_bound: true });
    }

    /// The values of the samples of the figure with this name.
    pub fn values(&self, name: &str) -> Vec<f64> {
        let series = self.series.iter().filter(|(figure, _)| figure.name == name);
        series.flat_map(|(_, samples)| samples).map(|sample| sample.value).collect()
    }

    fn push(&mut self, figure: &Figure, sample: Sample) {
        if !sample.value.is_finite() {
            return;
        }
        match self.series.iter_mut().find(|(other, _)| other.name == figure.name) {
            Some((_, samples)) => samples.push(sample),
            None => self.series.push((figure.clone(), vec![sample])),
        }
    }
}

fn milliseconds(span: &Range<Time>) -> f64 {
    span.end.since(span.start).as_nanos() as f64 / 1e6
}

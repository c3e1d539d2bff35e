//! The measurement of a run, and how the samples of figures become a part of it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use rashomon_core::figure::{Figures, Period, Sample, Statistic};
use rashomon_core::{Anomaly, SmallMap, Time, Value};
use serde::{Deserialize, Serialize};

use super::observations::Curve;
use super::{Metric, Quantity, Reading, Window};

/// The role of the leader in [`Measurement::targets`].
pub const LEADER: &str = "leader";

/// The measured values of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Measurement {
    /// The reading of each metric that could be measured.
    #[serde(flatten)]
    pub readings: SmallMap<Metric, Reading>,
    /// The figures that were observed.
    pub figures: Vec<Measured>,
    /// The results that are words, by name.
    pub labels: BTreeMap<String, String>,
    /// Whether other work on the machine has delayed the run so much that its times mean little.
    pub starved: bool,
    /// Whether requests were waiting for a free client at the end of the steady state.
    pub is_behind: bool,
    /// The role of each node that the first fault has targeted: `leader`, `follower`, or another role.
    pub targets: Vec<String>,
    /// In a system with several roles, the role of the leader or follower among the `targets`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader_role: Option<String>,
    /// The index of the event in the history with which the first fault began.
    pub first_fault_event: Option<u64>,
    pub(super) windows: Windows,
    /// The values over time.
    #[serde(skip)]
    pub curve: Curve,
}

/// A quantity with its value in one run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Measured {
    /// What was measured.
    #[serde(flatten)]
    pub quantity: Quantity,
    /// The value.
    #[serde(flatten)]
    pub reading: Reading,
}

/// When the windows of a measured run were.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Windows {
    /// The steady state, if the run had one.
    pub(super) steady: Option<Range<Time>>,
    /// From the injection of each fault to its healing, in the order of the injections.
    pub(super) faults: Vec<Range<Time>>,
    /// When the clients stopped.
    pub(super) end: Option<Time>,
}

impl Windows {
    /// The window of a moment. `None` in the warm-up, and just before the first fault.
    pub(super) fn at(&self, time: Time) -> Option<Window> {
        let Some(first) = self.faults.first() else {
            // Without a fault, work that ends after the clients have stopped belongs to the steady state.
            return self.steady.as_ref().is_none_or(|steady| steady.start <= time).then_some(Window::Steady);
        };
        if time < first.start {
            self.steady.as_ref().is_some_and(|steady| steady.contains(&time)).then_some(Window::Steady)
        } else if self.faults.iter().any(|fault| fault.contains(&time)) {
            Some(Window::During)
        } else {
            Some(Window::After)
        }
    }

    /// How long a window has lasted between the first fault and `end`.
    pub(super) fn length(&self, window: Window, end: Time) -> Duration {
        let edges = self.faults.iter().flat_map(|fault| [fault.start, fault.end]);
        let edges: Vec<Time> =
            edges.filter(|edge| *edge < end).chain([end]).collect::<BTreeSet<_>>().into_iter().collect();
        let spans = edges.windows(2).filter(|span| self.at(span[0]) == Some(window));
        spans.map(|span| span[1].since(span[0])).sum()
    }

    /// Whether a sample is an open span that began after the clients had stopped. The last request of the
    /// final checks leaves such a span, since the run ends with its reply. It was never under measurement.
    fn is_leftover(&self, sample: &Sample) -> bool {
        let since_end = |end: Time| sample.at.since(end).as_secs_f64() * 1e3;
        sample.lower_bound && self.end.is_some_and(|end| sample.value < since_end(end))
    }

    /// The window for which a sample of a figure counts.
    fn of_sample(&self, period: Period, time: Time) -> Option<Window> {
        match period {
            Period::Windows => self.at(time),
            Period::SinceFault => {
                self.faults.first().filter(|first| first.start <= time).map(|_| Window::Total)
            }
            Period::WholeRun => Some(Window::Total),
        }
    }
}

impl Measurement {
    /// Adds the value of each figure, for each window in which it has samples. Of two values with the
    /// same key, the first one stays.
    pub fn add(&mut self, figures: &Figures) {
        self.labels.extend(figures.labels.clone());
        for (figure, samples) in &figures.series {
            for window in [Window::Steady, Window::During, Window::After, Window::Total] {
                let counts = |sample: &&Sample| {
                    self.windows.of_sample(figure.period, sample.at) == Some(window)
                        && !self.windows.is_leftover(sample)
                };
                let samples: Vec<&Sample> = samples.iter().filter(counts).collect();
                let quantity = Quantity::of(figure, window);
                if let Some(reading) = reduce(figure.statistic, &samples)
                    && self.all().all(|other| other.quantity.key != quantity.key)
                {
                    self.figures.push(Measured { quantity, reading });
                }
            }
        }
    }

    /// The window of a request that was due at this time. `None` just before the first fault.
    pub(crate) fn window_at(&self, due: Time) -> Option<Window> {
        self.windows.at(due)
    }

    /// Whether an anomaly had happened before the first fault began.
    pub(crate) fn precedes_faults(&self, anomaly: &Anomaly) -> bool {
        let Some((event, fault)) = self.first_fault_event.zip(self.windows.faults.first()) else {
            return true;
        };
        match anomaly.details.get("time").and_then(Value::as_u64) {
            Some(time) => Time(time) < fault.start,
            None => anomaly.events.iter().max().is_some_and(|last| *last < event),
        }
    }

    /// The metrics, and then the figures.
    pub fn all(&self) -> impl Iterator<Item = Measured> {
        let metrics = self.readings.iter();
        let metrics =
            metrics.map(|(metric, reading)| Measured { quantity: metric.quantity(), reading: *reading });
        metrics.chain(self.figures.iter().cloned())
    }
}

/// The statistic of some samples; `None` if there are none.
fn reduce(statistic: Statistic, samples: &[&Sample]) -> Option<Reading> {
    let reading =
        |sample: &&Sample| Reading { lower_bound: sample.lower_bound, ..Reading::exact(sample.value) };
    let last = samples.iter().max_by_key(|sample| sample.at)?;
    let sum: f64 = samples.iter().map(|sample| sample.value).sum();
    let lower_bound = samples.iter().any(|sample| sample.lower_bound);
    match statistic {
        Statistic::Mean => Some(Reading { lower_bound, ..Reading::exact(sum / samples.len() as f64) }),
        Statistic::Sum => Some(Reading { lower_bound, ..Reading::exact(sum) }),
        Statistic::Percentile(percent) => Reading::percentile(samples.iter().map(reading), percent.into()),
        Statistic::Max => Reading::ranked(samples.iter().map(reading)).pop(),
        Statistic::Last => Some(reading(last)),
    }
}

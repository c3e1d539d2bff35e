//! Whether one figure differs between two groups of runs: two columns, or a column and its baseline.
//!
//! A mark in the table only needs two intervals that are apart. Among dozens of figures, some are apart by
//! chance. So a sentence that reports a difference needs a test that allows for the number of figures.

use rashomon_core::figure::{Better, Unit};
use serde::Serialize;

use super::MeasuredRun;
use super::statistics::{Difference, Estimate, chance, chance_of_pairs};
use crate::model::measurement::{Metric, Quantity, Reading};

/// The accepted probability that any of the figures of two equal systems passes the test.
const FALSE_POSITIVES: f64 = 0.05;
/// The smallest difference that counts, as a share of the larger median. Some figures have almost no spread.
const SMALLEST: f64 = 0.05;
/// A difference of this share is worth mentioning even if it is uncertain.
const LARGE: f64 = 1.0 / 3.0;
/// Two figures are close if they differ by less than this share.
const CLOSE: f64 = 0.1;
/// How often the intervals of five equal readings on each side are apart. Pairs must be as convincing.
const APART_BY_CHANCE: f64 = 1.0 / 126.0;
/// The names of the figures that count damage to the data.
const DAMAGE: [&str; 3] = ["lost writes", "duplicated writes", "partial commits"];
/// The names of the figures that say whether a system does what it exists for.
const SERVICE: [&str; 3] = ["outage", "job duration", "failed jobs"];

/// The readings of one figure in runs that differ only in their seed.
pub(crate) struct Sample {
    pub(crate) readings: Vec<Reading>,
    /// The seed of each reading.
    seeds: Vec<u64>,
    pub(crate) estimate: Estimate,
    pub(crate) is_starved: bool,
    /// The rate of requests that the runs had; 0 is unlimited.
    pub(crate) rate: u32,
}

impl Sample {
    /// Collects readings, each after its seed. `None` if there are none.
    pub(super) fn new(
        readings: impl IntoIterator<Item = (u64, Reading)>,
        is_starved: bool,
        rate: u32,
    ) -> Option<Sample> {
        let (seeds, readings): (Vec<u64>, Vec<Reading>) = readings.into_iter().unzip();
        Some(Sample { estimate: Estimate::of(readings.iter().copied())?, readings, seeds, is_starved, rate })
    }

    /// The readings of the complete runs among these.
    pub(super) fn of_runs(quantity: &Quantity, runs: &[&MeasuredRun]) -> Option<Sample> {
        let observed = || runs.iter().filter(|run| run.complete && run.readings.contains_key(&quantity.key));
        let readings = observed().map(|run| (run.seed, run.readings[&quantity.key]));
        Sample::new(readings, observed().any(|run| run.starved), runs.first()?.condition.rate)
    }

    /// This sample with each reading changed.
    pub(super) fn mapped(&self, change: impl Fn(Reading) -> Reading) -> Sample {
        let readings = self.seeds.iter().copied().zip(self.readings.iter().copied().map(change));
        Sample::new(readings, self.is_starved, self.rate).expect("a sample has readings")
    }

    /// Whether each reading has a partner with the same seed, and all are exact.
    fn pairs_with(&self, other: &Sample) -> bool {
        self.seeds == other.seeds && self.readings.iter().chain(&other.readings).all(|one| !one.lower_bound)
    }

    /// An upper bound for the probability that equal systems give samples that are this far apart.
    pub(super) fn chance(&self, other: &Sample) -> f64 {
        // Pairs are a second try, so their result counts half.
        let of_pairs = self.pairs_with(other).then(|| 2.0 * chance_of_pairs(&self.readings, &other.readings));
        chance(&self.readings, &other.readings).min(of_pairs.unwrap_or(1.0))
    }

    /// Compares with `base`. A seed can affect both sides alike, so pairs may show what the intervals hide.
    pub(super) fn against(&self, base: &Sample, quantity: &Quantity) -> Difference {
        let resolution = resolution(quantity, [base.rate, self.rate]);
        let gap = self.estimate.median.value - base.estimate.median.value;
        match self.estimate.against(base.estimate, resolution) {
            Difference::WithinNoise
                if self.pairs_with(base)
                    && gap.abs() > resolution
                    && size(base, self) >= SMALLEST
                    && chance_of_pairs(&base.readings, &self.readings) <= APART_BY_CHANCE =>
            {
                if gap > 0.0 {
                    Difference::Higher
                } else {
                    Difference::Lower
                }
            }
            difference => difference,
        }
    }

    /// Whether the whole interval of the difference from `base` is small.
    pub(super) fn is_close_to(&self, base: &Sample, quantity: &Quantity) -> bool {
        let margin =
            resolution(quantity, [base.rate, self.rate]).max(CLOSE * base.estimate.median.value.abs());
        let is_small = |low: f64, high: f64| -margin <= low && high <= margin;
        let (own, other) = (self.estimate, base.estimate);
        let pairs = self.readings.iter().zip(&base.readings).filter(|_| self.pairs_with(base));
        let differences = Estimate::of(pairs.map(|(own, other)| Reading::exact(own.value - other.value)));
        is_small(own.low.value - other.high.value, own.high.value - other.low.value)
            || differences.is_some_and(|interval| is_small(interval.low.value, interval.high.value))
    }
}

/// What the runs say about a difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Certainty {
    /// It is larger than the spread of the runs, and too large for chance.
    Clear,
    /// The intervals are too wide to say, or they are apart, but among so many figures that may be chance.
    Inconclusive,
    /// The difference is shown to be too small to measure or to matter.
    WithinNoise,
    /// Both sides have the same readings, as simulations with the same seeds do.
    Identical,
    /// A side has too few runs for an interval.
    TooFewRuns,
    /// A side was measured on a starved machine.
    Starved,
    /// The true values behind lower bounds could decide it either way.
    LowerBound,
}

/// One figure on two sides.
pub struct Contrast {
    pub(crate) quantity: Quantity,
    pub(crate) base: Sample,
    pub(crate) other: Sample,
    pub(crate) certainty: Certainty,
}

/// The smallest difference that runs with these rates can measure. Outages and recoveries are seen only
/// through requests, which are up to twice their mean interval apart.
pub(super) fn resolution(quantity: &Quantity, rates: [u32; 2]) -> f64 {
    let sampled = [Metric::Outage, Metric::WriteOutage, Metric::Recovery];
    let is_sampled = sampled.iter().any(|metric| metric.to_string() == quantity.key);
    let rate = rates.into_iter().filter(|rate| is_sampled && *rate > 0).min();
    rate.map_or(0.0, |rate| 2e3 / f64::from(rate))
}

impl Contrast {
    /// Tests one of as many figures as `tested`.
    pub(super) fn new(quantity: &Quantity, base: Sample, other: Sample, tested: usize) -> Contrast {
        let certainty = match other.against(&base, quantity) {
            _ if base.readings == other.readings => Certainty::Identical,
            _ if base.is_starved || other.is_starved => Certainty::Starved,
            _ if !base.estimate.is_confident || !other.estimate.is_confident => Certainty::TooFewRuns,
            Difference::Undecided => Certainty::LowerBound,
            Difference::WithinNoise if other.is_close_to(&base, quantity) => Certainty::WithinNoise,
            Difference::WithinNoise => Certainty::Inconclusive,
            _ if size(&base, &other) < SMALLEST => Certainty::WithinNoise,
            // This is the correction of Bonferroni.
            _ if base.chance(&other) * tested as f64 <= FALSE_POSITIVES => Certainty::Clear,
            Difference::Lower | Difference::Higher => Certainty::Inconclusive,
        };
        Contrast { quantity: quantity.clone(), base, other, certainty }
    }

    pub(crate) fn medians(&self) -> [Reading; 2] {
        [self.base.estimate.median, self.other.estimate.median]
    }

    /// The two medians with their unit.
    pub(crate) fn shown(&self) -> [String; 2] {
        self.medians().map(|median| self.quantity.show(median))
    }

    pub(crate) fn is_clear(&self) -> bool {
        self.certainty == Certainty::Clear
    }

    /// Whether the runs show that there is no difference beyond their spread.
    pub(super) fn is_level(&self) -> bool {
        matches!(self.certainty, Certainty::WithinNoise | Certainty::Identical)
    }

    /// Whether the runs leave open if a large difference between the medians is real.
    pub(super) fn is_suspect(&self) -> bool {
        let [base, other] = self.medians();
        let resolution = resolution(&self.quantity, [self.base.rate, self.other.rate]);
        !self.is_clear()
            && !self.is_level()
            && size(&self.base, &self.other) >= LARGE
            && (other.value - base.value).abs() > resolution
    }

    pub(crate) fn is_higher(&self) -> bool {
        self.other.estimate.median.value > self.base.estimate.median.value
    }

    /// Whether the other side is better than the base, if the figure has a better direction.
    pub fn is_better(&self) -> Option<bool> {
        let better = self.quantity.better;
        (better != Better::Neither).then(|| self.is_higher() == (better == Better::Higher))
    }

    /// How much the difference matters to a reader: damage to data, then the service that the system exists
    /// for, then speed and costs. Among figures of one rank, the larger difference matters more.
    pub(super) fn weight(&self) -> f64 {
        let size = size(&self.base, &self.other);
        let [base, other] = self.medians();
        let resolution = resolution(&self.quantity, [self.base.rate, self.other.rate]);
        let name = self.quantity.name.as_str();
        let rank = match self.quantity.better {
            _ if size < SMALLEST || (other.value - base.value).abs() <= resolution => 0.0,
            _ if DAMAGE.contains(&name) => 4.0,
            _ if SERVICE.contains(&name) && (self.is_clear() || size >= LARGE) => 3.0,
            Better::Lower | Better::Higher => 2.0,
            Better::Neither => 1.0,
        };
        rank + size / 2.0
    }

    /// The other median relative to the base: `+76%`, `×12` or `1/73`. `None` if a ratio would mislead.
    pub(crate) fn ratio(&self) -> Option<String> {
        let medians = self.medians();
        let has_ratio = medians.iter().all(|median| median.value > 0.0 && !median.lower_bound);
        (has_ratio && self.quantity.unit != Unit::Percent).then(|| {
            match medians[1].value / medians[0].value {
                ratio @ 10.0.. => format!("×{ratio:.0}"),
                ratio @ ..0.1 => format!("1/{:.0}", ratio.recip()),
                ratio => format!("{:+.0}%", 100.0 * (ratio - 1.0)),
            }
        })
    }

    /// The end of a sentence about the difference, which says how certain it is.
    pub(super) fn certainty_clause(&self) -> String {
        let runs = self.base.readings.len().min(self.other.readings.len());
        match self.certainty {
            Certainty::Clear => format!("more than the spread of {runs} runs"),
            Certainty::Inconclusive => "which may be chance; more --seeds would tell".to_owned(),
            Certainty::WithinNoise => "which is within the noise".to_owned(),
            Certainty::Identical => "the same in every run".to_owned(),
            Certainty::TooFewRuns | Certainty::Starved if self.quantity.name == DAMAGE[0] => {
                "which shows a loss, but not its usual size".to_owned()
            }
            Certainty::TooFewRuns => "which may be noise: both sides need 5 runs (--seeds)".to_owned(),
            Certainty::Starved => "which may be noise: the machine was too busy".to_owned(),
            Certainty::LowerBound => "which is uncertain: some runs show only a lower bound".to_owned(),
        }
    }
}

/// The difference of the medians as a share of the larger one.
fn size(base: &Sample, other: &Sample) -> f64 {
    let [base, other] = [base, other].map(|sample| sample.estimate.median.value);
    (other - base).abs() / base.abs().max(other.abs()).max(f64::MIN_POSITIVE)
}

/// Whether even a zero is worth a row: no writes were lost, or no request was served.
pub(super) fn shows_zero(quantity: &Quantity) -> bool {
    quantity.name == DAMAGE[0] || quantity.better == Better::Higher
}

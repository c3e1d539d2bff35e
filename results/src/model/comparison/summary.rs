//! The tables of medians, as the terminal, Markdown and the page show them.

use rashomon_core::Validity;

use super::statistics::{Difference, Estimate};
use super::{Comparison, Condition, MeasuredRun, grouped};
use crate::model::measurement::{Metric, Reading};
use crate::text::describe;

pub(crate) const STEADY: &str = "steady state";
pub(crate) const LEGEND: &str = "Medians with 90% confidence intervals, or with the range of fewer than five runs. Against the \
    first column: ↑ higher, ↓ lower, ≈ within the noise; no mark if lower bounds or fewer than five runs leave it open. ≥ is a \
    lower bound: the end was not observed.";
/// Maximum number of runs whose verdicts are listed.
const MAX_VERDICTS: usize = 10;

/// A table with a column for each system, or for each value if there is one system.
pub(crate) struct Summary<'a> {
    pub(crate) title: String,
    pub(crate) columns: Vec<(String, Vec<&'a MeasuredRun>)>,
    /// The titles and rows of the table's sections: one for the time before the fault, and one for each
    /// fault.
    pub(crate) sections: Vec<(&'a str, Vec<Row>)>,
}

pub(crate) type Row = (Metric, Vec<Cell>);

pub(crate) struct Cell {
    /// The median, with a marker for its `difference`.
    pub(crate) median: String,
    pub(crate) interval: String,
    pub(crate) difference: Difference,
}

impl MeasuredRun {
    /// The reading of `metric`; `None` if it is missing or the run is incomplete.
    pub(crate) fn reading(&self, metric: Metric) -> Option<Reading> {
        self.measurement.readings.get(&metric).copied().filter(|_| self.complete)
    }
}

impl Comparison {
    /// The system and the value of a condition: `raft, nodes=3`.
    pub fn subject(&self, condition: &Condition) -> String {
        let value = self
            .varied
            .as_ref()
            .zip(condition.value.as_ref())
            .map(|(name, value)| format!(", {name}={value}"));
        format!("{}{}", condition.system, value.unwrap_or_default())
    }

    pub(crate) fn summaries(&self) -> Vec<Summary<'_>> {
        let varied = self.varied.as_deref().unwrap_or_default();
        if let [(system, _)] = grouped(&self.runs, |condition| &condition.system)[..]
            && self.varied.is_some()
        {
            let columns = grouped(&self.runs, |condition| condition.value.clone().unwrap_or_default());
            return vec![Summary::new(format!("{system}, {varied}"), columns)];
        }
        let values = grouped(&self.runs, |condition| condition.value.as_ref()).into_iter();
        values
            .map(|(value, runs)| {
                let title = value.map(|value| format!("{varied}={value}")).unwrap_or_default();
                Summary::new(title, grouped(runs, |condition| condition.system.clone()))
            })
            .collect()
    }

    /// Caveats to show with the numbers.
    pub(crate) fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        let complete = self.runs.iter().filter(|run| run.complete).count() as u64;
        if complete < self.planned {
            warnings.push(format!(
                "Only {complete} of {} runs are complete and count for the medians.",
                self.planned
            ));
        }
        if self.runs.windows(2).all(|pair| pair[0].seed == pair[1].seed) {
            warnings.push(
                "Each number is from one run. Use --seeds 5 to see which differences are noise.".to_owned(),
            );
        }
        for ((subject, rate), runs) in
            grouped(&self.runs, |condition| (self.subject(condition), condition.rate))
        {
            if estimate(&runs, Metric::Throughput)
                .is_some_and(|served| served.median.value < 0.8 * f64::from(rate))
            {
                warnings.push(format!(
                    "{subject} served well below {rate} requests per second without a fault, so its latencies may be those of a \
                     growing queue. Try a lower --rate or a higher --concurrency."
                ));
            }
        }
        let mut failed: Vec<&MeasuredRun> =
            self.runs.iter().filter(|run| run.valid != Validity::Valid).collect();
        failed.sort_by_key(|run| std::cmp::Reverse(run.valid));
        warnings.extend(failed.iter().take(MAX_VERDICTS).map(
            |MeasuredRun { condition, seed, valid, summary, .. }| {
                format!(
                    "{}, {}, seed {seed} is {valid}: {}",
                    self.subject(condition),
                    condition.fault,
                    describe::clean(summary, 300)
                )
            },
        ));
        warnings
    }
}

impl<'a> Summary<'a> {
    fn new(title: String, columns: Vec<(String, Vec<&'a MeasuredRun>)>) -> Summary<'a> {
        let rows = |metrics: &[Metric], fault: &str| -> Vec<Row> {
            let fits = |run: &&MeasuredRun| run.condition.fault == fault;
            let columns: Vec<Vec<&MeasuredRun>> =
                columns.iter().map(|(_, runs)| runs.iter().copied().filter(fits).collect()).collect();
            metrics.iter().filter_map(|metric| row(*metric, &columns)).collect()
        };
        let faults =
            grouped(columns.iter().flat_map(|(_, runs)| runs).copied(), |condition| condition.fault.as_str());
        // In a simulation, runs with the same seed share their steady state. Use the runs of only one
        // fault, so that the samples are independent.
        let mut sections = vec![(STEADY, rows(&Metric::STEADY, faults[0].0))];
        sections.extend(faults.into_iter().map(|(fault, _)| (fault, rows(&Metric::FAULT, fault))));
        sections.retain(|(_, rows)| !rows.is_empty());
        Summary { title, columns, sections }
    }
}

/// The worst verdict, and how many runs have it: `5/5 valid`.
pub(crate) fn verdict(runs: &[&MeasuredRun]) -> (Validity, String) {
    let worst = runs.iter().map(|run| run.valid).max().unwrap_or(Validity::Unknown);
    let count = runs.iter().filter(|run| run.valid == worst).count();
    (worst, format!("{count}/{} {worst}", runs.len()))
}

pub(crate) fn estimate(runs: &[&MeasuredRun], metric: Metric) -> Option<Estimate> {
    Estimate::of(runs.iter().filter_map(|run| run.reading(metric)))
}

fn row(metric: Metric, columns: &[Vec<&MeasuredRun>]) -> Option<Row> {
    let estimates: Vec<_> = columns.iter().map(|runs| estimate(runs, metric)).collect();
    let cell = |(position, estimate): (usize, &Option<Estimate>)| {
        let Some(estimate) = *estimate else {
            return Cell {
                median: "-".to_owned(),
                interval: String::new(),
                difference: Difference::Undecided,
            };
        };
        let resolution = columns[0]
            .iter()
            .chain(&columns[position])
            .map(|run| resolution(metric, run))
            .fold(0.0, f64::max);
        let base = estimates[0].filter(|_| position > 0);
        let difference = base.map_or(Difference::Undecided, |base| estimate.against(base, resolution));
        let mark = match difference {
            Difference::Lower => " ↓",
            Difference::Higher => " ↑",
            Difference::WithinNoise => " ≈",
            Difference::Undecided => "",
        };
        Cell { median: metric.show(estimate.median) + mark, interval: interval(metric, estimate), difference }
    };
    estimates.iter().any(Option::is_some).then(|| (metric, estimates.iter().enumerate().map(cell).collect()))
}

/// The smallest difference in a metric that a run can measure, in milliseconds. Outages and recoveries are
/// seen only through requests, which are up to twice their mean interval apart. For other metrics it is zero.
fn resolution(metric: Metric, run: &MeasuredRun) -> f64 {
    match (metric, run.condition.rate) {
        (Metric::Outage | Metric::WriteOutage | Metric::Recovery, rate @ 1..) => 2e3 / f64::from(rate),
        _ => 0.0,
    }
}

/// Formats an interval as `310–420 ms`; empty if both ends are equal.
pub(crate) fn interval(metric: Metric, Estimate { low, high, .. }: Estimate) -> String {
    if metric.show(low) == metric.show(high) {
        return String::new();
    }
    let (low, high) = (metric.show(Reading::exact(low.value)), metric.show(high));
    let unit = high.rfind([' ', '/']).map_or("", |start| &high[start..]);
    format!("{}–{high}", low.strip_suffix(unit).unwrap_or(&low))
}

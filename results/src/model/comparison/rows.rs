//! The medians of a comparison as data. Tables, plots and `comparison.json` are made from these rows.

use rashomon_core::SmallSet;
use rashomon_core::figure::Unit;
use serde::Serialize;

use super::contrast::{Sample, shows_zero};
use super::statistics::Estimate;
use super::{Comparison, Condition, MeasuredRun, grouped};
use crate::model::measurement::{Metric, Quantity, Reading, Window, joined};

/// The title of the section about the time before the fault.
pub(crate) const STEADY: &str = "steady state";
/// The folder of the plots, beside `comparison.html`.
pub const PLOTS: &str = "plots";

/// One quantity in the steady state, or in one window of a fault.
#[derive(Serialize)]
pub struct Row<'a> {
    pub(crate) section: &'a str,
    /// What the row measures.
    #[serde(flatten)]
    pub quantity: Quantity,
    /// The file with the plot, relative to the folder of the comparison.
    pub plot: String,
    /// A median for each system and value for which the quantity was observed.
    pub cells: Vec<Median<'a>>,
}

/// The median of the runs that differ only in their seed.
#[derive(Serialize)]
pub struct Median<'a> {
    /// The name of the system.
    pub system: &'a str,
    /// The value of the varied option, if there is one.
    pub value: Option<&'a str>,
    /// In how many runs the quantity was observed.
    pub(crate) runs: usize,
    /// Whether the machine was starved in any of these runs.
    pub starved: bool,
    /// The median as a number, with its interval.
    #[serde(flatten)]
    pub estimate: Estimate,
    pub(crate) text: String,
    /// The interval as text.
    pub interval: String,
    /// All complete runs, also those that lack the quantity.
    #[serde(skip)]
    pub complete: Vec<&'a MeasuredRun>,
}

impl Comparison {
    /// The rows of the steady state, and then those of each fault.
    pub fn rows(&self) -> Vec<Row<'_>> {
        let faults =
            grouped(self.runs.iter().filter(|run| run.complete), |condition| condition.fault.as_str());
        // In a simulation, runs with the same seed share their steady state. Use the runs of only one
        // fault, so that the samples are independent.
        let steady = faults.first().map(|(_, runs)| (STEADY, runs, Window::Steady));
        let of_faults = faults.iter().flat_map(|(fault, runs)| {
            [Window::Total, Window::During, Window::After].map(|window| (*fault, runs, window))
        });
        let mut quantities = self.quantities();
        // It covers the whole run, and so depends on the length of the steady state.
        quantities.retain(|quantity| quantity.key != Metric::P99.to_string());
        let mut rows = Vec::new();
        for (section, runs, window) in steady.into_iter().chain(of_faults) {
            let groups = grouped(runs.iter().copied(), |condition| (&condition.system, &condition.value));
            for quantity in quantities.iter().filter(|quantity| quantity.window == window) {
                let cells = groups.iter().filter_map(|(_, runs)| Median::of(quantity, runs)).collect();
                let plot = format!("{PLOTS}/{}.{}.svg", joined(section, "-"), quantity.key);
                rows.push(Row { section, quantity: quantity.clone(), plot, cells });
            }
        }
        rows.retain(|row| !row.cells.is_empty());
        rows
    }

    /// All metrics, and the figures of all runs. A figure that only some runs have follows the same figure
    /// as it does there.
    pub(crate) fn quantities(&self) -> Vec<Quantity> {
        let mut figures: Vec<&Quantity> = Vec::new();
        for run in &self.runs {
            let mut next = 0;
            for quantity in run.measurement.figures.iter().map(|figure| &figure.quantity) {
                let known = figures.iter().position(|other| other.key == quantity.key);
                if known.is_none() {
                    figures.insert(next, quantity);
                }
                next = known.unwrap_or(next) + 1;
            }
        }
        let metrics: SmallSet<Metric> =
            self.runs.iter().flat_map(|run| run.measurement.readings.keys().copied()).collect();
        metrics.into_iter().map(Metric::quantity).chain(figures.into_iter().cloned()).collect()
    }

    /// The rows that tables and the page show, and a sentence about those that are left out because they are
    /// zero in every run. Rows that only repeat another one are left out too.
    pub fn shown_rows(&self) -> (Vec<Row<'_>>, Option<String>) {
        let (zero, mut rows): (Vec<Row<'_>>, Vec<Row<'_>>) =
            self.rows().into_iter().partition(|row| row.is_zero() && !shows_zero(&row.quantity));
        rows.dedup_by(|row, previous| row.repeats(previous));
        let mut names: Vec<String> = Vec::new();
        for row in &zero {
            let name = &row.quantity.name;
            let is_shown_elsewhere = rows.iter().any(|other| other.quantity.name == *name);
            let text = if is_shown_elsewhere { format!("{name} ({})", row.heading()) } else { name.clone() };
            if !names.contains(&text) {
                names.push(text);
            }
        }
        (
            rows,
            (!names.is_empty()).then(|| format!("Zero in every run that shows them: {}.", names.join(", "))),
        )
    }
}

impl<'a> Row<'a> {
    /// The median in the column of this condition.
    pub(super) fn cell(&self, Condition { system, value, .. }: &Condition) -> Option<&Median<'a>> {
        self.cells.iter().find(|cell| cell.system == system && cell.value == value.as_deref())
    }

    /// The heading above the row: `kill leader, during the fault`.
    pub fn heading(&self) -> String {
        match self.quantity.window {
            Window::Steady => self.section.to_owned(),
            window => format!("{}{}", self.section, window.suffix()),
        }
    }

    fn readings(&self) -> impl Iterator<Item = Option<&Reading>> {
        let runs = self.cells.iter().flat_map(|cell| &cell.complete);
        runs.map(|run| run.readings.get(&self.quantity.key))
    }

    fn is_zero(&self) -> bool {
        self.readings().flatten().all(|reading| *reading == Reading::exact(0.0))
    }

    /// Whether both rows have the same times in every run. Counts and shares may be equal by chance.
    fn repeats(&self, other: &Row<'_>) -> bool {
        self.heading() == other.heading()
            && [self, other].iter().all(|row| row.quantity.unit == Unit::Milliseconds)
            && self.readings().eq(other.readings())
    }
}

impl<'a> Median<'a> {
    fn of(quantity: &Quantity, complete: &[&'a MeasuredRun]) -> Option<Median<'a>> {
        let observed = || complete.iter().filter_map(|run| Some((run, *run.readings.get(&quantity.key)?)));
        let estimate = Estimate::of(observed().map(|(_, reading)| reading))?;
        let condition = &complete[0].condition;
        Some(Median {
            system: &condition.system,
            value: condition.value.as_deref(),
            runs: observed().count(),
            starved: observed().any(|(run, _)| run.starved),
            estimate,
            text: quantity.show(estimate.median),
            interval: interval(quantity, estimate),
            complete: complete.to_vec(),
        })
    }

    pub(super) fn condition(&self) -> &'a Condition {
        &self.complete[0].condition
    }

    /// The readings behind this median of `quantity`.
    pub(super) fn sample(&self, quantity: &Quantity) -> Sample {
        Sample::of_runs(quantity, &self.complete).expect("a median has readings")
    }

    /// The median, with a mark if the machine was starved.
    pub fn marked_text(&self) -> String {
        format!("{}{}", self.text, if self.starved { " *" } else { "" })
    }
}

/// Formats an interval as `310–420 ms`; empty if both ends are equal.
pub(crate) fn interval(quantity: &Quantity, Estimate { low, high, .. }: Estimate) -> String {
    if quantity.show(low) == quantity.show(high) {
        return String::new();
    }
    let (low, high) = (quantity.show(Reading::exact(low.value)), quantity.show(high));
    let unit = high.rfind([' ', '/', '%']).map_or("", |start| &high[start..]);
    format!("{}–{high}", low.strip_suffix(unit).unwrap_or(&low))
}

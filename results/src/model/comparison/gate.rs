//! Limits that are relative to a baseline, such as `--max-outage +20%`.

use rashomon_core::Validity;
use serde::Serialize;

use super::contrast::{Sample, resolution};
use super::statistics::{CONFIDENT, readings_needed};
use super::{Comparison, MeasuredRun};
use crate::model::measurement::{Metric, Reading};

/// The accepted probability that a figure which is just at its limit fails. Equal code fails far more rarely.
const FALSE_ALARMS: f64 = 0.01;
/// More seeds than this are no useful advice.
const MAX_ADVISED: usize = 1000;

/// By how much a metric may exceed that of the baseline.
#[derive(Clone, Copy, Debug)]
pub struct RelativeLimit {
    /// The name of the flag: `max-outage`.
    pub name: &'static str,
    /// What is limited.
    pub metric: Metric,
    /// The allowed growth.
    pub percent: u32,
}

/// The verdict on one limit, for one column and fault.
#[derive(Debug, Serialize)]
pub struct Gate {
    /// The name of the limit.
    pub limit: &'static str,
    /// The name of the column.
    pub column: String,
    /// The fault and its target.
    pub fault: String,
    /// The verdict.
    pub valid: Validity,
    /// The figures and the reason of the verdict.
    pub summary: String,
}

impl Comparison {
    /// The verdict on each relative limit in each column and fault.
    pub fn gates(&self) -> Vec<Gate> {
        let Some(baseline) = &self.baseline else { return Vec::new() };
        let conditions = self.conditions();
        let tested = conditions.len() * self.limits.len();
        let gate = |runs: &Vec<&MeasuredRun>, limit: &RelativeLimit| {
            let (condition, quantity) = (&runs[0].condition, limit.metric.quantity());
            let now = Sample::of_runs(&quantity, runs);
            let (valid, summary) = match (baseline.sample(&quantity, condition), now) {
                (Some(earlier), Some(now)) => limit.judge(&earlier, &now, tested),
                (None, _) => (Validity::Unknown, format!("the baseline has no {}", quantity.name)),
                (_, None) => (Validity::Unknown, format!("the runs had no {} to measure", quantity.name)),
            };
            let (column, fault) = (self.subject(condition), condition.fault.clone());
            Gate { limit: limit.name, column, fault, valid, summary }
        };
        conditions.iter().flat_map(|runs| self.limits.iter().map(|limit| gate(runs, limit))).collect()
    }
}

impl RelativeLimit {
    /// Judges one of as many figures as `tested`.
    fn judge(self, earlier: &Sample, now: &Sample, tested: usize) -> (Validity, String) {
        let RelativeLimit { metric, percent, .. } = self;
        let slack = resolution(&metric.quantity(), [earlier.rate, now.rate]);
        let raised = |reading: Reading| reading.value * (1.0 + f64::from(percent) / 100.0);
        let allowed = earlier.mapped(|reading| Reading::exact(raised(reading) + slack));
        let [from, to] = [earlier, now].map(|sample| sample.estimate.median);
        let is_above = to.value > raised(from);
        // The tests allow for a difference in either direction, and only one of them fails.
        let accepted = 2.0 * FALSE_ALARMS / tested as f64;
        let unknown = |reason: &str| (Validity::Unknown, format!("which decides nothing: {reason}"));
        let too_few = |seeds: usize| unknown(&format!("both comparisons need --seeds {seeds}"));
        let (valid, reason) = if earlier.is_starved || now.is_starved {
            unknown("the machine was too busy")
        } else if !earlier.estimate.is_confident || !now.estimate.is_confident {
            too_few(CONFIDENT)
        } else if if is_above { from.lower_bound } else { to.lower_bound } {
            unknown("the true value behind ≥ may be higher; try a longer --time-limit")
        } else if !is_above {
            (Validity::Valid, format!("within the limit of +{percent}%"))
        } else if to.value <= slack {
            (Validity::Valid, "which is too short to measure at this --rate".to_owned())
        } else if to.value <= raised(from) + slack {
            unknown("requests are too far apart to measure that; raise --rate in both comparisons")
        } else if allowed.chance(now) <= accepted {
            (Validity::Invalid, format!("clearly above the limit of +{percent}%"))
        } else {
            match readings_needed(&allowed.readings, &now.readings, accepted) {
                seeds @ ..=MAX_ADVISED => too_few(seeds),
                _ => unknown(&format!("that is too close to +{percent}% for {MAX_ADVISED} seeds")),
            }
        };
        (
            valid,
            format!("{} went from {} to {}, {reason}", metric.label(), metric.show(from), metric.show(to)),
        )
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt;
    use rashomon_core::Seed;

    use super::*;

    const LIMIT: RelativeLimit = RelativeLimit { name: "max-outage", metric: Metric::Outage, percent: 20 };

    fn sample(values: impl IntoIterator<Item = f64>) -> Sample {
        Sample::new((0..).zip(values.into_iter().map(Reading::exact)), false, 0).unwrap()
    }

    #[test]
    fn a_figure_fails_only_if_it_is_clearly_above_the_limit() {
        let usual = [300.0, 310.0, 320.0, 330.0, 340.0];
        for (now, valid, reason) in [
            (&usual[..], Validity::Valid, "within the limit of +20%"),
            (&[350.0, 360.0, 370.0, 380.0, 390.0], Validity::Valid, "from 320 ms to 370 ms"),
            (&[600.0, 610.0, 620.0, 650.0, 700.0], Validity::Invalid, "clearly above the limit of +20%"),
            (&[300.0, 400.0, 450.0, 500.0, 700.0], Validity::Unknown, "need --seeds "),
            (&[900.0], Validity::Unknown, "need --seeds 5"),
        ] {
            let (found, text) = LIMIT.judge(&sample(usual), &sample(now.iter().copied()), 1);
            assert!(found == valid && text.contains(reason), "{now:?}: {found}, {text}");
        }
    }

    #[test]
    fn a_low_rate_hides_no_growth() {
        let rare =
            |value: f64| Sample::new((0..5).map(|seed| (seed, Reading::exact(value))), false, 5).unwrap();
        let (valid, text) = LIMIT.judge(&rare(200.0), &rare(550.0), 1);
        assert!(valid == Validity::Unknown && text.contains("raise --rate"), "{text}");
    }

    #[test]
    fn equal_code_fails_in_less_than_one_of_100_comparisons() {
        // An election timeout, which is sometimes followed by a second one.
        let outages: Vec<f64> =
            (0..100).map(|step| f64::from(300 + 3 * step + if step % 7 == 0 { 450 } else { 0 })).collect();
        let mut rng = Seed(1).rng();
        for percent in [0, 20] {
            for seeds in [5, 8, 20] {
                let mut draw = || sample((0..seeds).map(|_| outages[rng.random_range(0..outages.len())]));
                let limit = RelativeLimit { percent, ..LIMIT };
                let failed = (0..2000).filter(|_| limit.judge(&draw(), &draw(), 1).0 == Validity::Invalid);
                assert!(failed.count() < 20, "+{percent}% with {seeds} seeds");
            }
        }
    }
}

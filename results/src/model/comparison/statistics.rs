//! Medians with confidence intervals. The intervals are computed from the ranks of the values. So they assume
//! no particular distribution, and also work if some values are only lower bounds.

use serde::Serialize;

use crate::model::measurement::Reading;

/// The probability that the true median is beyond one end of an interval.
const TAIL: f64 = 0.05;
/// The fewest readings that give such an interval.
pub(super) const CONFIDENT: usize = 5;

/// The median of some readings.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Estimate {
    pub median: Reading,
    /// The lower end of an interval that contains the true median with a confidence of at least 90%. With
    /// fewer than five readings, the interval is only their range.
    pub low: Reading,
    pub high: Reading,
    #[serde(skip)]
    pub(super) is_confident: bool,
}

/// How an estimate relates to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Difference {
    Lower,
    Higher,
    /// The intervals overlap.
    WithinNoise,
    /// There are too few readings, or lower bounds make the comparison inconclusive.
    Undecided,
}

impl Estimate {
    pub(crate) fn of(readings: impl IntoIterator<Item = Reading>) -> Option<Estimate> {
        let ranked = Reading::ranked(readings);
        let last = ranked.len().checked_sub(1)?;
        let (below, above) = (ranked[last / 2], ranked[last.div_ceil(2)]);
        let outside = outside(ranked.len());
        Some(Estimate {
            median: Reading { value: below.value.midpoint(above.value), ..above },
            low: ranked[outside.unwrap_or(0)],
            high: ranked[last - outside.unwrap_or(0)],
            is_confident: outside.is_some(),
        })
    }

    /// Compares with `base`. Two estimates differ if their intervals are further apart than the `resolution`
    /// of the measurement.
    pub(crate) fn against(self, base: Estimate, resolution: f64) -> Difference {
        let is_below =
            |a: Estimate, b: Estimate| !a.high.lower_bound && a.high.value + resolution < b.low.value;
        if !self.is_confident || !base.is_confident {
            Difference::Undecided
        } else if is_below(self, base) {
            Difference::Lower
        } else if is_below(base, self) {
            Difference::Higher
        } else if self.high.lower_bound || base.high.lower_bound {
            Difference::Undecided
        } else {
            Difference::WithinNoise
        }
    }
}

/// How many of `count` sorted readings lie beyond each end of the confidence interval, or `None` if they are
/// too few for one. The number of readings below the true median has a binomial distribution.
fn outside(count: usize) -> Option<usize> {
    // `term` is a logarithm, since the first terms are too small for a float.
    let (mut term, mut sum) = (-(count as f64), 0.0);
    let unlikely = (0..count).take_while(|below| {
        sum += term.exp2();
        term += ((count - below) as f64 / (below + 1) as f64).log2();
        sum <= TAIL
    });
    unlikely.last()
}

/// An upper bound for the probability that two samples from one distribution are this far apart.
///
/// This is Student's t-test. Ranks would not do: five runs on each side are never rarer than one in 126. The
/// scale is logarithmic except near zero, because the spread of a time grows with its length. If `x` is the
/// share of the variance that lies within the samples, the p-value is the incomplete beta function
/// `I(x; df/2, 1/2)`, which is at most `x^(df/2)`.
pub(super) fn chance(one: &[Reading], other: &[Reading]) -> f64 {
    share_within(one, other).powf((one.len() + other.len()) as f64 / 2.0 - 1.0)
}

/// Like [`chance`], for readings that form pairs by their position. This is the t-test of their differences.
pub(super) fn chance_of_pairs(one: &[Reading], other: &[Reading]) -> f64 {
    let [one, other] = scaled(one, other);
    let differences: Vec<f64> = one.iter().zip(other).map(|(one, other)| other - one).collect();
    let total: f64 = differences.iter().map(|difference| difference.powi(2)).sum();
    if total > 0.0 { (squares(&differences) / total).powf((differences.len() - 1) as f64 / 2.0) } else { 1.0 }
}

/// How many readings each side needs for a [`chance`] of at most `accepted`, if they spread like these.
pub(super) fn readings_needed(one: &[Reading], other: &[Reading], accepted: f64) -> usize {
    (1.0 + accepted.ln() / -share_within(one, other).ln().abs()).ceil() as usize
}

/// The share of the variance of two samples that lies within them.
fn share_within(one: &[Reading], other: &[Reading]) -> f64 {
    let samples = scaled(one, other);
    let total = squares(&samples.concat());
    if total > 0.0 { samples.iter().map(|sample| squares(sample)).sum::<f64>() / total } else { 1.0 }
}

/// The values of two samples on the scale of the tests.
fn scaled(one: &[Reading], other: &[Reading]) -> [Vec<f64>; 2] {
    let medians = [one, other].map(|readings| Reading::percentile(readings.iter().copied(), 50));
    let largest = medians.iter().flatten().map(|median| median.value.abs()).fold(0.0, f64::max);
    let unit = (largest / 5.0).max(1e-6);
    [one, other].map(|readings| readings.iter().map(|reading| (reading.value / unit).asinh()).collect())
}

/// The sum of the squared distances from the mean.
fn squares(values: &[f64]) -> f64 {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    values.iter().map(|value| (value - mean).powi(2)).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Estimates the median of `values`, in which `-n` means "at least n".
    fn of(values: &[i32]) -> Estimate {
        Estimate::of(
            values.iter().map(|value| Reading { value: value.abs().into(), lower_bound: *value < 0 }),
        )
        .unwrap()
    }

    #[test]
    fn intervals_have_the_critical_values_of_the_sign_test() {
        assert_eq!(
            [4, 5, 8, 20, 100, 2000].map(outside),
            [None, Some(0), Some(1), Some(5), Some(41), Some(962)]
        );
    }

    #[test]
    fn a_median_is_a_bound_if_a_bound_could_move_it() {
        assert_eq!(of(&[1, 2, 4, -9]).median, Reading::exact(3.0));
        assert!(of(&[-1, 2, 4, 9]).median.lower_bound);
    }

    #[test]
    fn chance_is_at_least_the_p_value_of_the_t_test() {
        // So close together, the scale is linear. Here t is 5 with 8 degrees of freedom, so p is 0.00105.
        let from =
            |first: i32| (first..first + 5).map(|value| Reading::exact(value.into())).collect::<Vec<_>>();
        assert!((0.00105..0.004).contains(&chance(&from(1000), &from(1005))));
        assert!(chance(&from(1000), &from(1000)) > 0.99);
    }

    #[test]
    fn only_separate_intervals_are_a_difference() {
        let difference =
            |values: &[i32], resolution| of(values).against(of(&[10, 11, 12, 13, 14]), resolution);
        assert_eq!(difference(&[1, 2, 3, 4, 9], 0.0), Difference::Lower);
        assert_eq!(difference(&[1, 2, 3, 4, 9], 2.0), Difference::WithinNoise);
        assert_eq!(difference(&[1, 2, 3, 4, 10], 0.0), Difference::WithinNoise);
        assert_eq!(difference(&[1, 2, 3, 4], 0.0), Difference::Undecided);
        assert_eq!(difference(&[-1; 5], 0.0), Difference::Undecided);
        assert_eq!(difference(&[-20; 5], 0.0), Difference::Higher);
    }
}

//! Statistics for intermittent bugs: whether a bug is fixed, and which version introduced it.
//!
//! Ten valid runs do not rule out a bug that appears in a tenth of all runs. The rate is unknown too, so
//! [`FailureRate`] keeps a distribution over rates, and [`Bisection`] a distribution over versions.

/// The estimated fraction of runs in which a bug appears, as a beta distribution.
#[derive(Clone, Copy, Debug)]
pub struct FailureRate {
    failed: f64,
    passed: f64,
}

impl FailureRate {
    /// The prior: bugs that need a bisection tend to be rare.
    const UNKNOWN: FailureRate = FailureRate { failed: 1.0, passed: 4.0 };

    /// The estimate after `failed` failures in `runs` runs.
    pub fn observed(failed: u64, runs: u64) -> FailureRate {
        let FailureRate { failed: more, passed } = FailureRate::UNKNOWN;
        FailureRate { failed: more + failed as f64, passed: passed + runs.saturating_sub(failed) as f64 }
    }

    /// The probability that the next run fails.
    pub fn next(&self) -> f64 {
        self.failed / (self.failed + self.passed)
    }

    /// Updates the estimate with one more run.
    fn learn(&mut self, is_failure: bool) {
        *(if is_failure { &mut self.failed } else { &mut self.passed }) += 1.0;
    }

    /// The confidence that the bug is fixed after `valid_runs` runs without a failure: one minus the
    /// probability that they all passed by chance.
    pub fn sureness(mut self, valid_runs: u64) -> f64 {
        let mut by_chance = 1.0;
        for _ in 0..valid_runs {
            by_chance *= 1.0 - self.next();
            self.learn(false);
        }
        1.0 - by_chance
    }

    /// The number of valid runs needed to reach this confidence. `None` if a million are not enough.
    pub fn runs_until(mut self, sureness: f64) -> Option<u64> {
        let mut by_chance = 1.0;
        (0..=1_000_000).find(|_| {
            let is_enough = 1.0 - by_chance >= sureness;
            by_chance *= 1.0 - self.next();
            self.learn(false);
            is_enough
        })
    }
}

/// A search for the first version that has a bug, where a run of such a version fails only sometimes.
///
/// Versions are numbered in order: version 0 does not have the bug, and the last one has it. A version
/// without the bug never fails. Each run tests the most informative version, as in `git bayesect`: a failure
/// rules out all later versions as the first bad one, and a valid run makes the earlier ones a little less
/// likely.
#[derive(Clone, Debug)]
pub struct Bisection {
    /// For each version, the probability that it is the first bad version. The sum is 1.
    likelihood: Vec<f64>,
    /// For each version, the failure rate assuming that it is the first bad version.
    rates: Vec<FailureRate>,
    /// Versions that cannot be built or do not start.
    untestable: Vec<bool>,
    /// The version of the last run.
    current: usize,
    failures: u32,
}

impl Bisection {
    /// Number of failures of the last version before others are tried. Otherwise a rare bug seems absent
    /// everywhere.
    const FAILURES_FIRST: u32 = 3;
    /// Switching versions costs a build, so the information gain must be higher by this factor.
    const WORTH_A_BUILD: f64 = 1.4;

    /// A search in the given number of versions, at least two.
    pub fn new(versions: usize) -> Bisection {
        assert!(versions >= 2, "a good and a bad version are needed");
        let mut likelihood = vec![1.0 / (versions - 1) as f64; versions];
        likelihood[0] = 0.0;
        Bisection {
            likelihood,
            rates: vec![FailureRate::UNKNOWN; versions],
            untestable: vec![false; versions],
            current: versions - 1,
            failures: 0,
        }
    }

    /// Records whether a run of a version failed.
    pub fn observe(&mut self, version: usize, is_failure: bool) {
        self.current = version;
        self.failures += u32::from(is_failure);
        for (first_bad, likelihood) in self.likelihood.iter_mut().enumerate() {
            let rate = &mut self.rates[first_bad];
            if first_bad <= version {
                *likelihood *= if is_failure { rate.next() } else { 1.0 - rate.next() };
                rate.learn(is_failure);
            } else if is_failure {
                *likelihood = 0.0;
            }
        }
        let sum: f64 = self.likelihood.iter().sum();
        self.likelihood.iter_mut().for_each(|likelihood| *likelihood /= sum);
    }

    /// Records that a version cannot be tested.
    pub fn skip(&mut self, version: usize) {
        self.untestable[version] = true;
    }

    /// The version to run next. `None` if no version would add information.
    pub fn next(&self) -> Option<usize> {
        let last = self.likelihood.len() - 1;
        if self.failures < Bisection::FAILURES_FIRST && !self.untestable[last] {
            return Some(last);
        }
        let gains = self.gains();
        let best = (1..=last).max_by(|&a, &b| gains[a].total_cmp(&gains[b]))?;
        if gains[best] <= 1e-9 {
            return None;
        }
        Some(if gains[self.current] * Bisection::WORTH_A_BUILD >= gains[best] { self.current } else { best })
    }

    /// For each version, the expected reduction in the entropy of `likelihood` from one run.
    fn gains(&self) -> Vec<f64> {
        let entropy =
            |probability: f64| if probability > 0.0 { -probability * probability.ln() } else { 0.0 };
        // Sums over the versions up to the one that runs, for a failure and for a valid run, and over those
        // after it.
        let (mut failure, mut valid, mut after) = ([0.0; 2], [0.0; 2], [0.0; 2]);
        let add = |sums: &mut [f64; 2], probability: f64, sign: f64| {
            sums[0] += sign * probability;
            sums[1] += sign * entropy(probability);
        };
        self.likelihood.iter().for_each(|&likelihood| add(&mut after, likelihood, 1.0));
        let before = after[1];
        let gain = |(version, &likelihood): (usize, &f64)| {
            let rate = self.rates[version].next();
            add(&mut failure, likelihood * rate, 1.0);
            add(&mut valid, likelihood * (1.0 - rate), 1.0);
            add(&mut after, likelihood, -1.0);
            // For each outcome, the entropy of the normalized distribution times the probability of the
            // outcome.
            let expected =
                failure[1] - entropy(failure[0]) + valid[1] + after[1] - entropy(valid[0] + after[0]);
            if self.untestable[version] { 0.0 } else { before - expected }
        };
        self.likelihood.iter().enumerate().map(gain).collect()
    }

    /// The likeliest first bad version, with its probability. It is a range where versions between cannot be
    /// tested.
    pub fn suspects(&self) -> (std::ops::RangeInclusive<usize>, f64) {
        let mut best = (0..=0, -1.0);
        let mut start = 1;
        for version in 1..self.likelihood.len() {
            // An untestable version cannot be distinguished from its successor.
            if !self.untestable[version] || version + 1 == self.likelihood.len() {
                let probability = self.likelihood[start..=version].iter().sum();
                if probability > best.1 {
                    best = (start..=version, probability);
                }
                start = version + 1;
            }
        }
        best
    }

    /// How often the bug shows, if the likeliest version introduced it.
    pub fn rate(&self) -> f64 {
        self.rates[*self.suspects().0.end()].next()
    }
}

#[cfg(test)]
mod tests {
    use rand::RngExt;
    use rashomon_core::Seed;

    use super::*;

    #[test]
    fn runs_until_sure_grow_with_sureness_and_fall_with_the_rate() {
        let often = FailureRate::observed(20, 40);
        let rarely = FailureRate::observed(3, 40);
        assert_eq!(often.runs_until(0.0), Some(0));
        assert!(often.runs_until(0.99) < rarely.runs_until(0.99));
        assert!(rarely.runs_until(0.9) < rarely.runs_until(0.99));
        let needed = rarely.runs_until(0.99).unwrap();
        assert!(rarely.sureness(needed) >= 0.99 && rarely.sureness(needed - 1) < 0.99);
        // At a known rate of 10%, this takes ln(0.01) / ln(0.9) runs.
        assert!(FailureRate::observed(100_000, 1_000_000).runs_until(0.99).unwrap().abs_diff(44) <= 1);
        assert_eq!(FailureRate::observed(1, 10_000_000).runs_until(0.999_999), None);
    }

    /// Runs a bisection of simulated versions. Returns whether it is right, and how many runs it took.
    fn trial(seed: u64, rate: f64, untestable: &[usize]) -> (bool, u32) {
        let mut rng = Seed(seed).rng();
        let first_bad = rng.random_range(1..=127);
        let mut bisection = Bisection::new(128);
        let mut runs = 0;
        while runs < 300 && bisection.suspects().1 < 0.99 {
            let Some(version) = bisection.next() else { break };
            if untestable.contains(&version) {
                bisection.skip(version);
                continue;
            }
            bisection.observe(version, version >= first_bad && rng.random_bool(rate));
            runs += 1;
        }
        (bisection.suspects().0.contains(&first_bad), runs)
    }

    #[test]
    fn a_bug_in_a_tenth_of_runs_is_traced_to_its_version() {
        let trials: Vec<(bool, u32)> = (0..200).map(|seed| trial(seed, 0.1, &[])).collect();
        let right = trials.iter().filter(|(is_right, _)| *is_right).count();
        let runs = trials.iter().map(|(_, runs)| runs).sum::<u32>() / 200;
        println!("{right} of 200 searches are right, after {runs} runs on average");
        assert!(right >= 190);
    }

    #[test]
    fn a_bug_in_every_run_takes_few_runs() {
        let trials: Vec<(bool, u32)> = (0..50).map(|seed| trial(seed, 1.0, &[])).collect();
        assert!(trials.iter().all(|trial| matches!(trial, (true, ..=50))), "{trials:?}");
    }

    #[test]
    fn versions_that_cannot_be_tested_widen_the_answer() {
        let untestable: Vec<usize> = (20..110).collect();
        assert!((0..20).all(|seed| trial(seed, 0.8, &untestable).0));
    }
}

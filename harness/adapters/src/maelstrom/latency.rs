//! How long the messages between nodes take when no fault is active. Messages of clients take no time.

use std::time::Duration;

/// A distribution of latencies, with its mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    /// The mean.
    pub mean: Duration,
    /// How the latencies are distributed around the mean.
    pub distribution: Distribution,
}

/// The shape of a distribution.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Distribution {
    /// Always the mean.
    #[default]
    Constant,
    /// Uniform between zero and twice the mean.
    Uniform,
    /// Most are short, and a few very long.
    Exponential,
}

impl Distribution {
    /// Each distribution with its name.
    pub const NAMES: [(&str, Distribution); 3] = [
        ("constant", Distribution::Constant),
        ("uniform", Distribution::Uniform),
        ("exponential", Distribution::Exponential),
    ];
}

impl Latency {
    /// The latency of one message. `random` draws a number that is at least 0 and less than 1.
    pub fn draw(self, random: impl FnOnce() -> f64) -> Duration {
        match self.distribution {
            Distribution::Constant => self.mean,
            Distribution::Uniform => self.mean.mul_f64(2.0 * random()),
            Distribution::Exponential => self.mean.mul_f64((1.0 - random()).recip().ln()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_distribution_has_the_mean() {
        for (distribution, median) in
            [(Distribution::Constant, 100), (Distribution::Uniform, 100), (Distribution::Exponential, 69)]
        {
            let latency = Latency { mean: Duration::from_millis(100), distribution };
            let sum: Duration = (0..1000).map(|step| latency.draw(|| f64::from(step) / 1000.0)).sum();
            assert!((99..=100).contains(&(sum / 1000).as_millis()), "{distribution:?}");
            assert_eq!(latency.draw(|| 0.5).as_millis(), median);
        }
    }
}

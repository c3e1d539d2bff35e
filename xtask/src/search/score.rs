//! What a contender has found, and how much of that may be chance.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use anyhow::{Result, ensure};

pub(super) const HEADING: &str = "\
| bugs | contender | attempts that found their bug | 95% interval | time to find: median (quartiles) | false positives |
|---|---|---|---|---|---|";
/// A normal variable is within this many standard deviations of its mean with a probability of 95%.
const DEVIATIONS: f64 = 1.96;

#[derive(Default)]
pub(super) struct Score {
    /// For each bug, how soon each attempt has found it.
    bugs: BTreeMap<String, Vec<Option<Duration>>>,
    /// The number of attempts on correct systems, and the systems that were reported nevertheless.
    correct: usize,
    false_positives: Vec<String>,
}

impl Score {
    pub(super) fn count(&mut self, name: String, has_bug: bool, found: Option<Duration>) {
        if has_bug {
            self.bugs.entry(name).or_default().push(found);
        } else {
            self.correct += 1;
            self.false_positives.extend(found.map(|_| name));
        }
    }

    pub(super) fn add(&mut self, other: Score) {
        self.bugs.extend(other.bugs);
        self.correct += other.correct;
        self.false_positives.extend(other.false_positives);
    }

    /// How many more attempts have found their bug, and the standard error of that number if both contenders
    /// are equally good. Each bug is one sample, since its attempts are not independent.
    pub(super) fn lead_over(&self, other: &Score) -> (f64, f64) {
        let found = |attempts: &[Option<Duration>]| attempts.iter().flatten().count() as f64;
        let leads = || self.bugs.iter().map(|(name, own)| found(own) - found(&other.bugs[name]));
        (leads().sum(), leads().map(|lead| lead * lead).sum::<f64>().sqrt())
    }

    /// Fails if `other` is clearly ahead, or if it has reported a correct system: the bugs of that system
    /// would then count as found too.
    pub(super) fn judge(&self, other: &Score) -> Result<()> {
        ensure!(other.false_positives.is_empty(), "false positives: {}", other.false_positives.join(", "));
        let (lead, noise) = self.lead_over(other);
        ensure!(lead >= -2.0 * noise, "the search is clearly behind");
        Ok(())
    }
}

/// The cells of a row below [`HEADING`], from the third on.
impl fmt::Display for Score {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let attempts = self.bugs.values().flatten().count();
        let mut times: Vec<Duration> = self.bugs.values().flatten().flatten().copied().collect();
        times.sort_unstable();
        let (low, high) = wilson_interval(times.len() as f64 / attempts as f64, self.bugs.len() as f64);
        let [low, high] = [low, high].map(|share| (share * attempts as f64).round());
        write!(f, "{} of {attempts} | {low} to {high} | ", times.len())?;
        if !times.is_empty() {
            let [first, median, third] =
                [1, 2, 3].map(|quarter| times[times.len() * quarter / 4].as_secs_f64());
            write!(f, "{median:.0} s ({first:.0} to {third:.0} s)")?;
        }
        write!(f, " | {} of {}", self.false_positives.len(), self.correct)
    }
}

/// The confidence interval of a `share` among so many `samples`, after Wilson (1927).
fn wilson_interval(share: f64, samples: f64) -> (f64, f64) {
    let weight = DEVIATIONS * DEVIATIONS / samples;
    let centre = (share + weight / 2.0) / (1.0 + weight);
    let radius = (weight * share * (1.0 - share) + weight * weight / 4.0).sqrt() / (1.0 + weight);
    ((centre - radius).max(0.0), centre + radius)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A contender that reports the bugs with these letters, each a second later. `-` is the correct system.
    fn score(found: &str) -> Score {
        let mut score = Score::default();
        for bug in "-abcdefghij".chars() {
            let time = found.find(bug).map(|position| Duration::from_secs(position as u64 + 1));
            score.count(bug.to_string(), bug != '-', time);
        }
        score
    }

    #[test]
    fn a_row_has_the_count_with_its_interval_and_the_quartiles_of_the_times() {
        assert_eq!(score("abcdefgh").to_string(), "8 of 10 | 5 to 9 | 5 s (3 to 7 s) | 0 of 1");
        assert_eq!(score("-").to_string(), "0 of 10 | 0 to 3 |  | 1 of 1");
    }

    #[test]
    fn the_search_may_be_behind_only_within_the_noise() {
        let passes = |search, timer| score(search).judge(&score(timer)).is_ok();
        assert!(passes("abcdef", "a"));
        assert!(passes("ab", "bcde"));
        assert!(!passes("a", "abcdef"));
    }

    #[test]
    fn a_false_positive_fails_the_benchmark() {
        assert!(score("-abcdef").judge(&score("-abcdef")).is_err());
    }
}

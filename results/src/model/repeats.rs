//! Counts each run once, however many suites list it.
//!
//! A run is listed twice if its folder is named twice, if it was copied, or if a merge is among the results.

use std::collections::BTreeSet;

use crate::{Case, Suite};

impl Suite {
    /// Removes the cases that an earlier suite has, and the suites of which nothing new is left.
    pub fn without_repeats(suites: Vec<Suite>) -> Vec<Suite> {
        let mut seen = BTreeSet::new();
        let mut distinct: Vec<Suite> = Vec::new();
        for mut suite in suites {
            let before = suite.cases.len();
            suite.cases.retain(|case| !seen.contains(&identity(case)));
            seen.extend(suite.cases.iter().map(identity));
            suite.expected = suite.expected.saturating_sub((before - suite.cases.len()) as u64);
            let is_same_command = |other: &Suite| {
                (&other.name, &other.info.started, &other.job, other.shard)
                    == (&suite.name, &suite.info.started, &suite.job, suite.shard)
                    && other.info.seconds.to_bits() == suite.info.seconds.to_bits()
                    && other.errors == suite.errors
            };
            if !suite.cases.is_empty() || !distinct.iter().any(is_same_command) {
                distinct.push(suite);
            }
        }
        distinct
    }
}

/// What distinguishes a run from all others, wherever its folder is.
fn identity(case: &Case) -> impl Ord + use<> {
    let Case { info, status, summary, .. } = case;
    let name = case.run_name().unwrap_or_else(|| case.name.clone());
    let subject = (info.plan_hash.clone(), info.system_version.clone(), info.seed);
    (name, subject, info.started.clone(), info.seconds.to_bits(), *status, summary.clone())
}

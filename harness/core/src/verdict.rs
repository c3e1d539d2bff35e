//! Verdicts about histories.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// The result of a check. Results combine to their maximum, so that `unknown` never hides `invalid`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Validity {
    /// The history satisfies the property that was checked.
    #[default]
    Valid,
    /// Not decided: the budget was exhausted, the run proved nothing, or data is missing.
    Unknown,
    /// The history violates the property.
    Invalid,
}

impl fmt::Display for Validity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Validity::Valid => "valid",
            Validity::Unknown => "unknown",
            Validity::Invalid => "invalid",
        })
    }
}

/// The class of a violation. A run with several classes is reported with the first in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Class {
    /// Clients or invariants saw something that must never happen.
    #[default]
    Safety,
    /// A complete reply claimed success and had impossible content, or output broke the protocol.
    MalformedReply,
    /// A node ended by itself.
    Crash,
    /// A node reported an error that counts as a violation.
    Assertion,
    /// The system did not serve its clients, or did not recover.
    Liveness,
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// Why a test could not reach a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Cause {
    /// Too little happened to show anything.
    Vacuous,
    /// A node rejected a request of the workload as malformed or not supported.
    Rejected,
    /// A limit of time or memory was reached.
    Budget,
    /// The system failed, possibly because of a fault that it is not required to survive.
    Inconclusive,
    /// The machine stalled, or was too slow for the system.
    Starved,
    /// The run was interrupted.
    Interrupted,
    /// The harness itself failed.
    Harness,
}

/// Something that makes a verdict `unknown` at best.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The machine-readable cause.
    pub cause: Cause,
    /// A human-readable description.
    pub text: String,
}

impl Problem {
    /// A problem with its description.
    pub fn new(cause: Cause, text: impl Into<String>) -> Problem {
        Problem { cause, text: text.into() }
    }
}

/// One violation, with the evidence that shows it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Anomaly {
    /// The name in the literature: `nonlinearizable`, `lost-element`, `election-safety`, ...
    pub name: String,
    /// The affected key, if the data has independent parts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The indices of a minimal set of history events that shows the anomaly.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<u64>,
    /// Evidence that is not in the history, one line each, such as probes of nodes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub evidence: Vec<String>,
    /// Why these events cannot all be true, in one or two sentences.
    pub because: String,
    /// Machine-readable details, also used for diagrams.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub details: Map<String, Value>,
}

impl Anomaly {
    /// An anomaly that the history events with these indices show.
    pub fn new(name: impl Into<String>, because: impl Into<String>, events: Vec<u64>) -> Anomaly {
        Anomaly {
            name: name.into(),
            key: None,
            events,
            evidence: Vec::new(),
            because: because.into(),
            details: Map::new(),
        }
    }
}

/// The verdict of one checker.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Verdict {
    /// The checker's name.
    pub checker: String,
    /// The class of the violations that the checker looks for.
    #[serde(default)]
    pub class: Class,
    /// The result.
    pub valid: Validity,
    /// A one-line summary of the check or the violation.
    pub summary: String,
    /// Every violation found, the worst first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub anomalies: Vec<Anomaly>,
    /// What could not be decided and why, if `valid` is unknown.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<String>,
    /// The common cause of the entries in `unknown`, if the history was vacuous or the budget ran out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[doc(hidden)]
    pub cause: Option<Cause>,
    /// Machine-readable statistics: the method, counts, quantiles.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub stats: Map<String, Value>,
}

impl Verdict {
    /// A verdict without violations.
    pub fn valid(checker: impl Into<String>, summary: impl Into<String>) -> Verdict {
        Verdict {
            checker: checker.into(),
            class: Class::Safety,
            valid: Validity::Valid,
            summary: summary.into(),
            anomalies: Vec::new(),
            unknown: Vec::new(),
            cause: None,
            stats: Map::new(),
        }
    }

    /// A verdict that could not be reached because of `cause`.
    pub fn unknown(checker: impl Into<String>, cause: impl Into<String>) -> Verdict {
        let cause = cause.into();
        Verdict { valid: Validity::Unknown, unknown: vec![cause.clone()], ..Verdict::valid(checker, cause) }
    }

    /// A verdict on a history in which too little happened.
    pub fn vacuous(checker: impl Into<String>, reason: &str) -> Verdict {
        Verdict {
            cause: Some(Cause::Vacuous),
            ..Verdict::unknown(checker, format!("too little tested: {reason}"))
        }
    }

    /// A verdict with at least one violation.
    pub fn invalid(
        checker: impl Into<String>,
        summary: impl Into<String>,
        anomalies: Vec<Anomaly>,
    ) -> Verdict {
        assert!(!anomalies.is_empty(), "an invalid verdict needs an anomaly");
        Verdict { valid: Validity::Invalid, anomalies, ..Verdict::valid(checker, summary) }
    }

    /// Adds a statistic.
    pub fn with_stat(mut self, name: &str, value: impl Into<Value>) -> Verdict {
        self.stats.insert(name.to_owned(), value.into());
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_worst_counts_and_unknown_never_hides_invalid() {
        use Validity::{Invalid, Unknown, Valid};
        assert_eq!([Valid, Invalid, Unknown].into_iter().max(), Some(Invalid));
        assert_eq!([Valid, Unknown].into_iter().max(), Some(Unknown));
        assert_eq!(Validity::default(), Valid);
    }
}

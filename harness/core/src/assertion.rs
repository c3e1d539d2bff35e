//! The assertions in the code of a program, and their results.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// What an assertion claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionKind {
    /// The condition is evaluated at least once, and is always true.
    Always,
    /// The condition is true whenever it is evaluated, which may be never.
    AlwaysOrUnreachable,
    /// The assertion is never reached.
    Unreachable,
    /// The condition is true at least once.
    Sometimes,
    /// The assertion is reached at least once.
    Reachable,
}

impl fmt::Display for AssertionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The result of an assertion. When results are combined, later variants take precedence.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionStatus {
    /// Declared but never evaluated.
    NotReached,
    /// A `sometimes` was evaluated, and was false each time.
    NeverTrue,
    /// The assertion held.
    Held,
    /// A required condition was false, or unreachable code was reached.
    Violated,
}

/// An assertion of a program. Its kind and its message identify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assertion {
    /// The kind of claim.
    pub kind: AssertionKind,
    /// The message.
    pub message: String,
    /// The location in the source code: `store.py:31`.
    pub location: String,
    /// The result.
    pub status: AssertionStatus,
}

impl Assertion {
    /// Whether the assertion should have held at least once but never did. This is a coverage gap, not a
    /// violation.
    pub fn never_held(&self) -> bool {
        use AssertionKind::{Always, Reachable, Sometimes};
        self.status < AssertionStatus::Held && matches!(self.kind, Always | Sometimes | Reachable)
    }

    /// The kind and the message: `always "the log is sorted"`.
    pub fn name(&self) -> String {
        format!("{} \"{}\"", self.kind, self.message)
    }

    /// Combines the results of several nodes or runs, so that each assertion appears once.
    pub fn combine<'a>(all: impl IntoIterator<Item = &'a Assertion>) -> Vec<Assertion> {
        let mut combined = BTreeMap::new();
        for assertion in all {
            let known = combined.entry((assertion.kind, &assertion.message)).or_insert(assertion);
            if assertion.status > known.status {
                *known = assertion;
            }
        }
        combined.into_values().cloned().collect()
    }
}

impl fmt::Display for Assertion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let status = match self.status {
            AssertionStatus::NotReached => "was never reached",
            AssertionStatus::NeverTrue => "was never true",
            AssertionStatus::Held => "held",
            AssertionStatus::Violated if self.kind == AssertionKind::Unreachable => "was reached",
            AssertionStatus::Violated => "was false",
        };
        write!(f, "{} at {} {status}", self.name(), self.location)
    }
}

//! The assertions in the code of a program, and what became of them.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// What an assertion claims.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionKind {
    /// It is evaluated, and is true each time.
    Always,
    /// It is true each time that it is evaluated, if ever.
    AlwaysOrUnreachable,
    /// It is never reached.
    Unreachable,
    /// It is true at least once.
    Sometimes,
    /// It is reached at least once.
    Reachable,
}

impl fmt::Display for AssertionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// What became of an assertion. Of several evaluations, nodes or runs, the last one here counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AssertionStatus {
    /// The program has only declared it.
    NotReached,
    /// A `sometimes` was evaluated, and was false each time.
    NeverTrue,
    /// It was true.
    Held,
    /// It was false or reached, and must not be.
    Violated,
}

/// An assertion of a program. Its kind and its message identify it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assertion {
    /// What it claims.
    pub kind: AssertionKind,
    /// Its message.
    pub message: String,
    /// Its place in the source code: `store.py:31`.
    pub location: String,
    /// What became of it.
    pub status: AssertionStatus,
}

impl Assertion {
    /// Whether it should have been true at some time, and was not. That shows a gap in the test, and is no violation.
    pub fn never_held(&self) -> bool {
        use AssertionKind::{Always, Reachable, Sometimes};
        self.status < AssertionStatus::Held && matches!(self.kind, Always | Sometimes | Reachable)
    }

    /// Its kind and its message: `always "the log is sorted"`.
    pub fn name(&self) -> String {
        format!("{} \"{}\"", self.kind, self.message)
    }

    /// Combines what several nodes or runs have reported, so that each assertion appears once.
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

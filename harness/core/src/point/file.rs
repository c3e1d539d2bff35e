//! Crash points: the moments between two file operations of a program.
//!
//! A flaw of crash consistency often has a window of microseconds, which a crash at a random time misses. So
//! the disk holds an operation before it takes effect, and an ordinary `kill` or `power-off` follows.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A part of the life of a program's process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodePhase {
    /// From a start with a new data folder until the node is ready.
    FirstStart,
    /// From any later start until the node is ready.
    Recovery,
    /// The node is ready.
    #[default]
    Serving,
}

/// A kind of file operation before which a node can be crashed, such as the rename of a snapshot during
/// recovery.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CrashPoint {
    /// The operation and its file, such as `rename snapshot.new`. Numbers and generated ids in the name are
    /// replaced by a placeholder, so that such files match alike.
    pub operation: String,
    /// Up to two operations that come right before it, in order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<String>,
    /// The phase of the node.
    #[serde(default, skip_serializing_if = "crate::fault::is_default")]
    pub during: NodePhase,
    /// How many matching operations are let through before the node is crashed.
    #[serde(default, skip_serializing_if = "crate::fault::is_default")]
    pub skip: u32,
}

impl CrashPoint {
    /// Whether the observed operation `seen` matches this point. The point may list fewer preceding
    /// operations than `seen` does.
    pub fn matches(&self, seen: &CrashPoint) -> bool {
        self.during == seen.during && self.operation == seen.operation && seen.after.ends_with(&self.after)
    }
}

impl fmt::Display for CrashPoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "`{}`", self.operation)?;
        if self.skip > 0 {
            write!(formatter, " number {}", u64::from(self.skip) + 1)?;
        }
        if !self.after.is_empty() {
            write!(formatter, " (after `{}`)", self.after.join("`, `"))?;
        }
        formatter.write_str(match self.during {
            NodePhase::FirstStart => " during the first start",
            NodePhase::Recovery => " during recovery",
            NodePhase::Serving => "",
        })
    }
}

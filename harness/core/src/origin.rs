//! What the header of a history says about the run that has recorded it.

use serde::{Deserialize, Serialize};

use crate::history::HEADER;

/// The workload of a history, and what the system has promised. With these, a history is checked as its run
/// was, wherever its file is. The header of a history from another source has none of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Origin {
    /// The name of the workload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The names of the checkers. By default, those of the workload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkers: Option<Vec<String>>,
    /// The isolation level. By default, the strongest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub isolation: Option<String>,
    /// The lease of locks, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lease_ms: Option<u64>,
}

impl Origin {
    /// The first line of a history with this origin.
    pub fn header(&self) -> String {
        let fields = serde_json::to_string(self).expect("an origin is JSON");
        match &fields[1..] {
            "}" => HEADER.to_owned(),
            rest => format!("{},{rest}", HEADER.trim_end_matches('}')),
        }
    }
}

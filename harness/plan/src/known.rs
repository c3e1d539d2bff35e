//! The findings that a user has accepted, as a run stores them and as its verdict uses them.

use rashomon_core::{FaultKind, NodePhase};
use rashomon_results::services::ALL;
use regex_lite::Regex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// An accepted finding. A failure matches if it meets all conditions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct KnownEntry {
    /// The names that the anomaly may have.
    pub anomalies: Vec<String>,
    /// The fault that must come before the anomaly.
    pub fault: Option<FaultKind>,
    /// The role that this fault must have hit, or [`KnownEntry::ALL_ROLES`].
    pub target: Option<String>,
    /// The role that must have failed.
    pub role: Option<String>,
    /// The phase in which the failure must occur.
    pub during: Option<NodePhase>,
    /// The pattern that a line of an affected node must match.
    #[serde(serialize_with = "serialize_log", deserialize_with = "deserialize_log")]
    pub log: Option<Regex>,
    /// Why the finding is accepted.
    pub reason: String,
    /// The file and the line of the entry.
    pub place: String,
}

impl KnownEntry {
    /// The `target` of a fault that hits all roles at once.
    pub const ALL_ROLES: &str = ALL;

    /// Whether the entry is about anomalies of this name.
    pub fn names(&self, anomaly: &str) -> bool {
        self.anomalies.iter().any(|name| name == anomaly)
    }
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn serialize_log<S: Serializer>(pattern: &Option<Regex>, serializer: S) -> Result<S::Ok, S::Error> {
    pattern.as_ref().map(Regex::as_str).serialize(serializer)
}

/// Compiles a pattern from the files of a run. There, as in its logs, a secret has become a placeholder such
/// as `{env.TOKEN}`, whose brace must be escaped. Fails if the pattern has another syntax error.
pub fn stored_pattern(pattern: &str) -> Result<Regex, regex_lite::Error> {
    Regex::new(pattern).or_else(|_| Regex::new(&pattern.replace("{env.", r"\{env.")))
}

fn deserialize_log<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Regex>, D::Error> {
    let pattern = Option::<String>::deserialize(deserializer)?;
    pattern.as_deref().map(stored_pattern).transpose().map_err(serde::de::Error::custom)
}

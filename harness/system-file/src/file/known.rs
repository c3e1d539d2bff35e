//! `[[known]]`: the findings that a user has accepted.

use rashomon_adapters::fields::{Field, ProgramError};
use rashomon_core::{FaultKind, NodePhase, unknown};
use regex_lite::Regex;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::Program;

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
    pub const ALL_ROLES: &str = "(all)";

    /// Whether the entry is about anomalies of this name.
    pub fn names(&self, anomaly: &str) -> bool {
        self.anomalies.iter().any(|name| name == anomaly)
    }

    /// Reads all entries. They may name the roles and the custom faults of `program`.
    pub(super) fn read_all(field: &Field, program: &Program) -> Result<Vec<KnownEntry>, ProgramError> {
        if field.scalar()? == false {
            return Ok(Vec::new());
        }
        let entries = field.list().map_err(|_| field.error("write each entry as a table [[known]]"))?;
        entries.iter().map(|entry| KnownEntry::read(entry, program)).collect()
    }

    fn read(field: &Field, program: &Program) -> Result<KnownEntry, ProgramError> {
        let mut table = field.table("[[known]]")?.with(&super::keys::KNOWN);
        table.check_names()?;
        let ProgramError { origin, line, .. } = table.error("");
        let roles: Vec<&str> = program.roles.iter().map(|role| role.name.as_str()).collect();
        let targets = [&roles[..], &[KnownEntry::ALL_ROLES]].concat();
        Ok(KnownEntry {
            anomalies: read_anomalies(&table.need("anomaly")?)?,
            fault: table.read("fault", |field| read_fault(field, &program.custom_faults()))?,
            target: table.read("target", |field| read_role(field, &targets))?,
            role: table.read("role", |field| read_role(field, &roles))?,
            during: table.read("during", read_phase)?,
            log: table.read("log", read_log)?,
            reason: read_words(&table.need("reason")?, "a link or a sentence")?,
            place: format!("{origin}:{}", line.unwrap_or(1)),
        })
    }
}

fn read_words(field: &Field, expected: &str) -> Result<String, ProgramError> {
    let text = field.raw()?;
    if !text.contains(char::is_alphanumeric) {
        return Err(field.error(format!("\"{text}\" is not {expected}")));
    }
    Ok(text.to_owned())
}

fn read_anomalies(field: &Field) -> Result<Vec<String>, ProgramError> {
    let names = field.list().unwrap_or_else(|_| vec![field.clone()]);
    if names.is_empty() {
        return Err(field.error("it is empty"));
    }
    names.iter().map(|name| read_words(name, "the name of an anomaly, such as \"stale-read\"")).collect()
}

fn read_fault(field: &Field, custom: &[FaultKind]) -> Result<FaultKind, ProgramError> {
    let name = field.raw()?;
    let kinds: Vec<FaultKind> = FaultKind::builtin().chain(custom.iter().copied()).collect();
    let found = kinds.iter().find(|kind| kind.name() == name).copied();
    found.ok_or_else(|| field.error(unknown("fault", name, kinds.iter().map(FaultKind::name))))
}

fn read_role(field: &Field, roles: &[&str]) -> Result<String, ProgramError> {
    let name = field.raw()?;
    if !roles.contains(&name) {
        return Err(field.error(unknown("role", name, roles.iter().copied())));
    }
    Ok(name.to_owned())
}

fn read_phase(field: &Field) -> Result<NodePhase, ProgramError> {
    let name = field.raw()?;
    serde_json::from_value(name.into())
        .map_err(|_| field.error(unknown("phase", name, ["first-start", "recovery", "serving"])))
}

fn read_log(field: &Field) -> Result<Regex, ProgramError> {
    let pattern = Regex::new(field.raw()?).map_err(|error| field.error(error))?;
    if ["q", "7"].iter().all(|line| pattern.is_match(line)) {
        return Err(field.error("this pattern matches almost any line"));
    }
    Ok(pattern)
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

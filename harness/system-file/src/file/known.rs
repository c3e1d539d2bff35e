//! `[[known]]`: the findings that a user has accepted.

use rashomon_core::{FaultKind, NodePhase, unknown};
use rashomon_user_text::fields::{Field, ProgramError};
use regex_lite::Regex;

use crate::Program;

/// One table `[[known]]`: an accepted finding, with its conditions.
#[derive(Clone, Debug)]
pub struct KnownTable {
    /// The names that the anomaly may have.
    pub anomalies: Vec<String>,
    /// The fault that must come before the anomaly.
    pub fault: Option<FaultKind>,
    /// The role that this fault must have hit, or [`KnownTable::ALL_ROLES`].
    pub target: Option<String>,
    /// The role that must have failed.
    pub role: Option<String>,
    /// The phase in which the failure must occur.
    pub during: Option<NodePhase>,
    /// The pattern that a line of an affected node must match.
    pub log: Option<Regex>,
    /// Why the finding is accepted.
    pub reason: String,
    /// The file and the line of the entry.
    pub place: String,
}

impl KnownTable {
    /// The `target` of a fault that hits all roles at once.
    pub const ALL_ROLES: &str = "(all)";

    /// Reads all entries. They may name the roles and the custom faults of `program`.
    pub(super) fn read_all(field: &Field, program: &Program) -> Result<Vec<KnownTable>, ProgramError> {
        if field.scalar()? == false {
            return Ok(Vec::new());
        }
        let entries = field.list().map_err(|_| field.error("write each entry as a table [[known]]"))?;
        entries.iter().map(|entry| KnownTable::read(entry, program)).collect()
    }

    fn read(field: &Field, program: &Program) -> Result<KnownTable, ProgramError> {
        let mut table = field.table("[[known]]")?.with(&super::keys::KNOWN);
        table.check_names()?;
        let ProgramError { origin, line, .. } = table.error("");
        let roles: Vec<&str> = program.roles.iter().map(|role| role.name.as_str()).collect();
        let targets = [&roles[..], &[KnownTable::ALL_ROLES]].concat();
        Ok(KnownTable {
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

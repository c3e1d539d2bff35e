//! Reads plan files.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use rashomon_core::{Map, NodeId, NodeNames, Value, format, text};
use rashomon_results::store::migration::{self, REPLACED_KEYS};
use serde::de::DeserializeOwned;

use super::error::without_rust_types;
use super::lines::{line_at, line_of};
use super::{PlanError, PlanFile};

/// Maximum size of a plan file or a schedule, in bytes.
pub(crate) const MAX_PLAN_BYTES: u64 = 64 << 20;

/// Parses the text of a plan: as JSON if it starts with a brace or `origin` ends in `.json`, or else as TOML.
///
/// JSON of an earlier version is converted, since a run may have stored it.
pub fn parse(origin: &str, text: &str) -> Result<PlanFile, PlanError> {
    let is_json = is_json(text) || Path::new(origin).extension().is_some_and(|name| name == "json");
    let fields: Map<String, Value> = deserialize(origin, text, is_json)?;
    if let Some(current) = upgrade(origin, text, "plan", fields.get("version").and_then(Value::as_u64))? {
        return deserialize(origin, &current, true).map_err(PlanError::without_line);
    }
    if let Some((key, advice)) = REPLACED_KEYS.into_iter().find(|(key, _)| fields.contains_key(*key)) {
        let line = line_of(text, &[key]);
        return Err(PlanError { origin: origin.to_owned(), line, reason: advice.to_owned() });
    }
    deserialize(origin, text, is_json)
}

fn deserialize<T: DeserializeOwned>(origin: &str, text: &str, is_json: bool) -> Result<T, PlanError> {
    if is_json {
        return serde_json::from_str(text).map_err(|cause| PlanError::of_json(origin, &cause));
    }
    toml::from_str(text).map_err(|cause| {
        let line = cause.span().map(|span| line_at(text, span.start));
        let hint = cause.span().and_then(|span| text::odd_space(text, span.start));
        let reason = without_rust_types(cause.message()) + &hint.map_or_default(|hint| format!("; {hint}"));
        PlanError { origin: origin.to_owned(), line, reason }
    })
}

/// Checks the version of a plan or a schedule. This comes first, since other errors would mislead if the
/// version is unknown. Returns the current form of the text, if the text is JSON and has another form.
pub(crate) fn upgrade(
    origin: &str,
    text: &str,
    name: &str,
    version: Option<u64>,
) -> Result<Option<String>, PlanError> {
    // The parser reports a missing version.
    let Some(version) = version else { return Ok(None) };
    let wrong = |reason| PlanError { origin: origin.to_owned(), line: line_of(text, &["version"]), reason };
    format::check_version(name, version).map_err(wrong)?;
    if !is_json(text) {
        return Ok(None);
    }
    migration::upgrade(Path::new(origin), name, version, text.as_bytes())
        .map_err(|cause| PlanError::of_json(origin, &cause))
}

/// Reads a plan file, or a bundled plan for an external program, such as `etcd/kill-all.json`.
pub fn read(path: &Path) -> Result<(PlanFile, String), PlanError> {
    let origin = path.display().to_string();
    let shipped = crate::registry::files().find(|(name, _)| *name == origin && !path.exists());
    let text = shipped
        .map_or_else(|| text::read(File::open(path)?, MAX_PLAN_BYTES), |(_, text)| Ok(text.to_owned()))
        .map_err(|cause| PlanError { origin: origin.clone(), line: None, reason: cause.to_string() })?;
    parse(&origin, &text).map(|file| (file, text))
}

/// Like [`read`], for a plan that may refer to nodes by the names of their services.
///
/// Those names are not known before the system file is read, so each is parsed as a placeholder. Call
/// [`resolve_names`] before using the nemesis of the result.
pub fn read_with_names(path: &Path) -> Result<(PlanFile, String), PlanError> {
    NodeId::with_parser(|name| name.parse().or(Ok(NodeId(1))), || read(path))
}

/// Reads the nemesis of a plan file again, now that the names of the nodes are known.
pub fn resolve_names(
    file: &mut PlanFile,
    origin: &str,
    text: &str,
    names: NodeNames,
) -> Result<(), PlanError> {
    file.nemesis = NodeId::with_parser(move |name| names.parse(name), || parse(origin, text))?.nemesis;
    Ok(())
}

/// Parses the value of a flag that is a time.
pub fn parse_time(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|error| {
        let reason = if text.contains(',') {
            "a fraction follows a point, not a comma".to_owned()
        } else {
            error.to_string()
        };
        format!("this is not a time such as 1.5s or 500ms: {reason}")
    })
}

pub(super) fn is_json(text: &str) -> bool {
    text.trim_start().starts_with('{')
}

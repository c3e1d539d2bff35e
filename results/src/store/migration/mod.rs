//! Converts what an earlier version has stored into the current form, which is all that other code sees.
//!
//! A file is converted in memory, each time that it is read. It stays as it is on disk, so its checksum
//! remains right, and the earlier version can still read it. Its field `version` keeps its value too.
//!
//! Each version has a submodule with its changes to the one before. A new optional field needs no code there.
//! Histories have had no other changes, so their readers only check the version.

mod version_2;
mod version_3;

#[cfg(test)]
mod tests;

use std::path::Path;

use rashomon_core::format::VERSION;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

/// Converts a document, or a line of a journal. It gets the path of the file, to find others beside it.
type Migration = fn(&mut Value, &Path);

/// For each version after the first, the function that finds its migration of a format, by the format's name.
const VERSIONS: [fn(&str) -> Option<Migration>; VERSION as usize - 1] =
    [version_2::migration, version_3::migration];

fn migrations(format: &str, version: u64) -> impl Iterator<Item = Migration> {
    (2..).zip(VERSIONS).filter(move |(next, _)| *next > version).filter_map(move |(_, find)| find(format))
}

/// Converts JSON from `file`, which has this version of `format`. The result is a single line, or `None` if
/// nothing changes.
pub fn upgrade(file: &Path, format: &str, version: u64, json: &[u8]) -> serde_json::Result<Option<String>> {
    if migrations(format, version).next().is_none() {
        return Ok(None);
    }
    let stored: Value = serde_json::from_slice(json)?;
    let mut current = stored.clone();
    migrations(format, version).for_each(|migrate| migrate(&mut current, file));
    Ok((current != stored).then(|| current.to_string()))
}

/// Parses JSON after its [`upgrade`].
pub(super) fn parse<T: DeserializeOwned>(
    file: &Path,
    format: &str,
    version: u64,
    json: &[u8],
) -> serde_json::Result<T> {
    let current = upgrade(file, format, version, json)?;
    serde_json::from_slice(current.as_ref().map_or(json, String::as_bytes))
}

/// Converts an entry of the `[defaults]` in a run's copy of its system file. Returns its key and its value.
///
/// Such a copy has no version. It may even be older than its run, if that run was a replay.
pub fn upgrade_default(file: &Path, key: &str, value: &Value) -> (String, Value) {
    let mut plan = json!({ key: value });
    migrations("plan", 1).for_each(|migrate| migrate(&mut plan, file));
    let (key, value) = plan.as_object().and_then(|plan| plan.iter().next()).expect("no entry is removed");
    (key.clone(), value.clone())
}

/// The keys that plans no longer have, each with advice for the author of a plan or a system file.
pub const REPLACED_KEYS: [(&str, &str); 1] = [(
    "keys",
    "write `workload-options = { key-lifetime = ..., key-length = ... }` instead of \
     `keys = { ops = ..., length = ... }`",
)];

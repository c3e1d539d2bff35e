//! Finds the secrets that are written out in a system file, and the words that must stay readable.

use std::collections::BTreeMap;

use rashomon_user_text::fields::{Field, ProgramError, Scope, Table};
use rashomon_user_text::secrets;

use super::Folder;

/// The tables in which the user chooses the names. Elsewhere, a key such as `token` selects a part of a
/// reply.
const NAMED_VALUES: [&str; 5] = ["settings", "env", "headers", "json", "form"];
/// The keys whose values results show as names.
const NAME_KEYS: [&str; 5] = ["name", "user", "database", "workloads", "isolation"];
/// The keys whose patterns must match a log.
const PATTERN_KEYS: [&str; 2] = ["log", "fatal-log"];

/// Registers the secrets in a system file and its bases, with all their variants, since a run copies them
/// whole. The files of built-in programs are public.
pub(super) fn declare_written(folder: &Folder, files: &[String]) {
    files.iter().flat_map(|file| folder.read(file)).for_each(|(_, text)| secrets::keep_text(&text));
    for file in files.iter().filter(|file| folder.embedded_file(file).is_none()) {
        // An error is reported when the file is merged.
        for field in folder.parse(file).into_iter().flat_map(|mut table| table.rest()) {
            visit(&field, &mut Vec::new(), &mut declare);
        }
        // Comments are copied too.
        folder.read(file).iter().for_each(|(_, text)| secrets::discover_in_script(text, true));
    }
}

fn declare(path: &[String], value: &str) {
    let Some((name, tables)) = path.split_last() else { return };
    if is_public(path, value) {
        return;
    }
    if tables.iter().any(|table| NAMED_VALUES.contains(&table.as_str())) || name == "password" {
        secrets::declare(name, value);
    } else {
        secrets::declare_within(value);
    }
}

/// Registers the secrets among the settings that override those of the file. Fails if one of these has the
/// placeholder of a secret, and the environment lacks its variable.
pub(super) fn declare_settings(settings: &BTreeMap<String, String>, scope: &Scope) -> Result<(), String> {
    for (name, value) in settings {
        secrets::keep_text(value);
        secrets::declare(name, value);
        if value.contains("{env.") {
            scope.lenient(value).map_err(|error| format!("the setting `{name}`: {error}"))?;
        }
    }
    Ok(())
}

/// Keeps the keys of a merged file, its names and its images from being taken for a secret that happens to be
/// the same word. This leaks nothing: a name that comes from a variable is still a placeholder here.
pub(super) fn publish_names(mut file: Table) -> Result<(), ProgramError> {
    for field in file.clone().rest() {
        visit(&field, &mut Vec::new(), &mut |path, value| {
            for key in path {
                secrets::keep_words(key);
            }
            if is_public(path, value) {
                secrets::keep_words(value);
            }
        });
    }
    for role in file.entries("roles")?.into_iter().chain(file.take("node")) {
        if let Some(image) = role.table("").ok().and_then(|mut keys| keys.take("image")) {
            secrets::publish(image.raw().unwrap_or_default());
        }
    }
    Ok(())
}

/// Whether results show a value or a verdict depends on it. That includes operations, which the history has.
fn is_public(path: &[String], value: &str) -> bool {
    let has = |key: &str| path.iter().any(|own| own == key);
    let key = path.last().map_or("", String::as_str);
    // A `database` may also be a URL or a connection string.
    let is_name = NAME_KEYS.contains(&key) && !value.contains([':', '=']);
    is_name || PATTERN_KEYS.contains(&key) && !has("settings") || has("workload") && has("operations")
}

/// Visits each string, number and flag in a field, with the keys that lead to it.
fn visit(field: &Field, path: &mut Vec<String>, visitor: &mut impl FnMut(&[String], &str)) {
    if let Ok(elements) = field.list() {
        return elements.iter().for_each(|element| visit(element, path, visitor));
    }
    path.push(field.name.clone());
    match field.table("") {
        Ok(mut table) => table.rest().for_each(|field| visit(&field, path, visitor)),
        Err(_) => visitor(path, &field.word().unwrap_or_default()),
    }
    path.pop();
}

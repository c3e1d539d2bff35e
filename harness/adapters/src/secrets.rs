//! Values that a system file takes from the environment or from a Compose project. Results have `{env.NAME}`
//! in their place.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use rashomon_core::Value;

use crate::error::MissingSecret;
use crate::template::escaped;

/// Minimum length of a secret. Redacting shorter values would garble every log.
const MIN_LENGTH: usize = 4;

/// Each encoding of each secret with its placeholder, longest first. Global to the process, like the
/// environment.
static SECRETS: RwLock<Vec<(String, String)>> = RwLock::new(Vec::new());

/// The variables of `.env` files. The environment takes precedence.
static DEFINED: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// The value of a variable, which is a secret from now on.
pub fn read(name: &str) -> Result<String, MissingSecret> {
    let defined = || DEFINED.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
    let value = std::env::var(name).ok().or_else(defined).ok_or_else(|| MissingSecret(name.to_owned()))?;
    hide(name, &value);
    Ok(value)
}

/// Gives [`read`] a variable that the environment lacks.
pub fn define(name: &str, value: &str) {
    DEFINED.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), value.to_owned());
}

/// Makes a value a secret, with the placeholder `{env.NAME}`.
pub fn hide(name: &str, value: &str) {
    let json = Value::from(value).to_string();
    let mut secrets = SECRETS.write().unwrap_or_else(PoisonError::into_inner);
    for form in [value, &escaped(value), &json[1..json.len() - 1]].into_iter().chain(value.lines()) {
        if form.len() >= MIN_LENGTH && secrets.iter().all(|(known, _)| known != form) {
            let position = secrets.partition_point(|(known, _)| known.len() > form.len());
            secrets.insert(position, (form.to_owned(), format!("{{env.{name}}}")));
        }
    }
}

/// Whether any secrets are registered.
pub fn exist() -> bool {
    !SECRETS.read().unwrap_or_else(PoisonError::into_inner).is_empty()
}

/// All secrets in plain text, for a child process that calls [`import`].
pub fn export() -> String {
    serde_json::json!(*SECRETS.read().unwrap_or_else(PoisonError::into_inner)).to_string()
}

/// Replaces the secrets of this process with the result of [`export`].
pub fn import(text: &str) -> serde_json::Result<()> {
    *SECRETS.write().unwrap_or_else(PoisonError::into_inner) = serde_json::from_str(text)?;
    Ok(())
}

/// Replaces each secret in `text` with its placeholder.
pub fn redact(text: &str) -> String {
    let secrets = SECRETS.read().unwrap_or_else(PoisonError::into_inner);
    secrets.iter().fold(text.to_owned(), |text, (secret, placeholder)| text.replace(secret, placeholder))
}

/// The secrets in `text`, each with its placeholder.
pub fn found_in(text: &str) -> Vec<(String, String)> {
    let secrets = SECRETS.read().unwrap_or_else(PoisonError::into_inner);
    secrets.iter().filter(|(secret, _)| text.contains(secret)).cloned().collect()
}

/// Overwrites each secret in a binary file with `*`, which keeps all offsets. Returns whether it found any.
pub fn mask(bytes: &mut [u8]) -> bool {
    let mut has_secret = false;
    for (secret, _) in SECRETS.read().unwrap_or_else(PoisonError::into_inner).iter() {
        let mut start = 0;
        while let Some(offset) = memchr::memmem::find(&bytes[start..], secret.as_bytes()) {
            bytes[start + offset..][..secret.len()].fill(b'*');
            start += offset + secret.len();
            has_secret = true;
        }
    }
    has_secret
}

/// Redacts every string in a value.
pub fn redact_json(value: &mut Value) {
    match value {
        Value::String(text) => *text = redact(text),
        Value::Array(list) => list.iter_mut().for_each(redact_json),
        Value::Object(fields) => fields.values_mut().for_each(redact_json),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Undoes [`redact`], with the environment of this process.
pub fn reveal(text: &str) -> Result<String, MissingSecret> {
    let mut failure = None;
    let revealed = crate::Template::parse_known(text, &|name| name.starts_with("env.")).expand(|name| {
        read(&name["env.".len()..]).map_err(|reason| failure = Some(reason)).unwrap_or_default()
    });
    failure.map_or(Ok(revealed), Err)
}

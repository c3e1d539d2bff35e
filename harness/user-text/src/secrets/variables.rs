//! The variables behind `{env.NAME}`.

use std::collections::BTreeMap;
use std::sync::{PoisonError, RwLock};

use super::detection::{is_setting, parts, unnamed_keys};
use super::named::{add_named, is_generated_variable};
use super::registry::{Origin, add, registry};
use crate::Template;
use crate::error::MissingSecret;

/// The variables of `.env` files and of concealed settings. The environment takes precedence.
static DEFINED: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// See [`variables`].
static REQUIRED: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// The variables that another machine needs for the same settings and the copy of the system file.
pub fn variables() -> BTreeMap<String, String> {
    REQUIRED.read().unwrap_or_else(PoisonError::into_inner).clone()
}

fn require(name: &str, value: &str) {
    REQUIRED.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), value.to_owned());
}

/// Adds the secrets that a copy has placeholders for, and its original has not, to [`variables`].
pub(super) fn require_new(original: &str, copy: &str) {
    for secret in registry().secrets() {
        let placeholder = format!("{{env.{}}}", secret.name);
        if copy.contains(&placeholder) && !original.contains(&placeholder) {
            require(&secret.name, &secret.value);
        }
    }
}

/// Reads an environment variable. Its value is redacted from now on, unless it is clearly not a secret.
pub fn read(name: &str) -> Result<String, MissingSecret> {
    let value = look_up(name).ok_or_else(|| MissingSecret(name.to_owned()))?;
    require(name, &value);
    if is_generated_variable(name) {
        // A replay must replace exactly what the original run did.
        add_named(Origin::Declared, name, &value);
    } else if !is_setting(name, &value) {
        hide(name, &value);
    }
    Ok(value)
}

/// The value of a variable, or that of a credential inside it, such as `DATABASE_URL.password`.
pub(super) fn look_up(name: &str) -> Option<String> {
    let defined = || DEFINED.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
    std::env::var(name).ok().or_else(defined).or_else(|| {
        let (variable, wanted) = name.split_once('.')?;
        let whole = look_up(variable)?;
        let mut all = parts(variable, &whole).into_iter().chain(unnamed_keys(&whole));
        let (_, value) = all.find(|(part, _)| part == wanted)?;
        Some(value.to_owned())
    })
}

/// Defines a variable that [`read`] falls back to if the environment lacks it.
pub fn define(name: &str, value: &str) {
    DEFINED.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), value.to_owned());
}

/// Registers a value as a secret, with the placeholder `{env.NAME}`. The [`credentials`](super::credentials)
/// inside the value and the parts of its URLs are registered too, since a program may print just a password
/// or a path.
pub fn hide(name: &str, value: &str) {
    hide_unless(name, value, |_| false);
}

/// Like [`hide`], except for a value or a credential for which `is_public` holds.
pub fn hide_unless(name: &str, value: &str, is_public: impl Fn(&str) -> bool) {
    if is_public(value) {
        return;
    }
    add(Origin::Marked, name, value);
    for (part, credential) in parts(name, value) {
        if !is_public(credential) {
            add(Origin::Marked, &format!("{name}.{part}"), credential);
        }
    }
}

/// Undoes [`redact_known`](super::redact_known), with the environment of this process.
pub fn reveal(text: &str) -> Result<String, MissingSecret> {
    let mut failure = None;
    let revealed = Template::parse_known(text, &|name| name.starts_with("env.")).expand(|name| {
        read(&name["env.".len()..]).map_err(|reason| failure = Some(reason)).unwrap_or_default()
    });
    failure.map_or(Ok(revealed), Err)
}

//! Registers the secrets that a name reveals, in settings and in the user's files.
//!
//! A secret that is written out has no variable, so it gets one, such as `RASHOMON_PASSWORD`. Results have
//! its placeholder, and a replay asks for it. The prefix keeps a replay from taking an unrelated `TOKEN` from
//! its own environment.

use std::borrow::Cow;
use std::ops::Range;
use std::sync::LazyLock;

use regex_lite::Regex;

use super::detection::{is_password_name, is_secret, looks_generated, parts, unnamed_keys};
use super::registry::{Origin, add, registry};
use super::revealed;
use super::variables::{define, look_up};

const PREFIX: &str = "RASHOMON_";
/// Settings have their own prefix. Otherwise a replay could take the default in the file for a missing value.
const SETTING_PREFIX: &str = "RASHOMON_SET_";

/// Registers the secrets in a named value of a system file: all of it, or the credentials inside it.
pub fn declare(name: &str, value: &str) {
    for (name, range) in secrets_in(name, value) {
        add_written(Origin::Declared, PREFIX, &name, &value[range]);
    }
}

/// Like [`declare`], for a string whose name says nothing, such as a command.
pub fn declare_within(text: &str) {
    // In a command, a value ends with its word, whatever characters it has.
    let words = shlex::split(text).unwrap_or_default();
    for (position, word) in words.iter().enumerate() {
        let next = words.get(position + 1).filter(|_| word.starts_with('-')).map(|next| (&**word, &**next));
        if let Some((name, value)) = word.split_once('=').or(next)
            && name.bytes().all(revealed::is_in_name)
            && is_password_name(name)
            && looks_generated(value)
            && !is_reference(value)
        {
            declare(&name.trim_start_matches('-').replace("requirepass", "password"), value);
        }
    }
    declare("", text);
    // Logs show commands, and any flag may take a password, as `curl -u` and `redis-cli -a` do.
    for (_, key) in unnamed_keys(text) {
        add(Origin::InCommand, "", key);
    }
}

/// Whether a word stands for something else: a placeholder, a variable such as `$PASSWORD`, or the next flag.
fn is_reference(word: &str) -> bool {
    let is_variable = word.starts_with('$') && !word.contains(char::is_lowercase);
    is_variable || word.contains('{') || word.starts_with("$(") || word.starts_with("--")
}

/// Like [`declare`], for a value that the test may never use.
pub fn discover(name: &str, value: &str) {
    for (name, range) in secrets_in(name, value) {
        add_written(Origin::Discovered, PREFIX, &name, &value[range]);
    }
}

/// Registers the generated keys and passwords that a script or a configuration file names. If it
/// `has_expressions`, only its strings count. Ordinary words do not, since they may be names of variables.
pub fn discover_in_script(text: &str, has_expressions: bool) {
    for found in revealed::find(text.as_bytes()) {
        let value = &text[found.range];
        if looks_generated(value) && (found.is_literal || !has_expressions) {
            add_written(Origin::Discovered, PREFIX, &found.name, value);
        }
    }
}

/// The value of a setting with `{env.NAME}` in place of each secret. This process knows these variables, so
/// the result means the same, and can be stored.
pub fn conceal_setting(name: &str, value: &str) -> String {
    let (mut concealed, mut copied) = (String::new(), 0);
    for (name, range) in secrets_in(name, value) {
        let variable = add_written(Origin::Declared, SETTING_PREFIX, &name, &value[range.clone()]);
        define(&variable, &value[range.clone()]);
        concealed.extend([&value[copied..range.start], "{env.", &variable, "}"]);
        copied = range.end;
    }
    concealed + &value[copied..]
}

/// Whether a variable stands for a secret that was written out.
pub(crate) fn is_generated_variable(name: &str) -> bool {
    name.starts_with(PREFIX)
}

/// Turns the placeholders that the copy of a system file has in a template into expressions of Jinja.
pub fn with_template_variables(template: &str) -> Cow<'_, str> {
    static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(&format!(r"(^|[^{{])\{{(env\.{PREFIX}\w+)\}}")).expect("the pattern is valid")
    });
    if template.contains(PREFIX) { PLACEHOLDER.replace_all(template, "$1{{ $2 }}") } else { template.into() }
}

/// The secrets in a named value, each with a name, in order. They never include a placeholder.
fn secrets_in(name: &str, value: &str) -> Vec<(String, Range<usize>)> {
    static NOT_SECRET: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"(?i)^(?:basic|bearer|token) +|\{[\w.:-]+\}").expect("the pattern is valid")
    });
    if !is_secret(name, value) {
        return revealed::find(value.as_bytes()).into_iter().map(|found| (found.name, found.range)).collect();
    }
    let (mut pieces, mut start) = (Vec::new(), 0);
    let mut has_placeholder = false;
    for found in NOT_SECRET.find_iter(value) {
        has_placeholder |= found.as_str().starts_with('{');
        pieces.push(start..found.start());
        start = found.end();
    }
    pieces.push(start..value.len());
    // Beside a placeholder, the secret is probably its value, and not the text around it.
    pieces.retain(|piece| !piece.is_empty() && (!has_placeholder || looks_generated(&value[piece.clone()])));
    pieces.into_iter().map(|piece| (name.to_owned(), piece)).collect()
}

/// Registers a secret under a variable that has no other value, and returns that variable.
fn add_written(origin: Origin, prefix: &str, name: &str, value: &str) -> String {
    let name = name.rsplit('.').next().unwrap_or(name).replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    let stem = format!("{prefix}{}", name.to_uppercase());
    let is_free = |variable: &String| {
        let is_taken = registry().secrets().any(|other| other.name == *variable && other.value != value);
        !is_taken && look_up(variable).is_none_or(|other| other == value)
    };
    let is_own = |variable: &str| variable.starts_with(prefix) && !variable.contains('.');
    let known = registry()
        .secrets()
        .find(|other| other.origin <= origin && other.value == value && is_own(&other.name))
        .map(|other| other.name.clone());
    let numbered = (2..=u32::MAX).map(|number| format!("{stem}_{number}"));
    let variable =
        known.or_else(|| [stem.clone()].into_iter().chain(numbered).find(is_free)).unwrap_or_default();
    add_named(origin, &variable, value);
    variable
}

/// Registers a secret, and those of its parts that a program may print by themselves.
pub(super) fn add_named(origin: Origin, variable: &str, value: &str) {
    add(origin, variable, value);
    for (name, part) in parts(variable, value) {
        if is_secret(&name, part) || looks_generated(part) {
            add(origin, &format!("{variable}.{name}"), part);
        }
    }
}

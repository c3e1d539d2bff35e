//! Keeps secrets out of logs and results.
//!
//! Secrets are values that a system file takes from the environment or from a Compose project, and the tokens
//! that logins return. Results show a placeholder such as `{env.NAME}` instead.
//!
//! Secrets are replaced at two points. [`redact`] handles text from a program or a user as it enters the
//! harness. [`redact_file`] handles every result file as it is written.

mod detection;
mod urls;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::{PoisonError, RwLock};

use percent_encoding::percent_decode_str;
use rashomon_core::Value;

use crate::error::MissingSecret;
use crate::template::{escaped, within_quotes};
pub use detection::{credentials, generated_keys, is_flag, is_ordinary, is_secret_name, may_be_secret};

/// Minimum length of a secret. Redacting shorter values would garble every log.
const MIN_LENGTH: usize = 4;
/// Minimum length of a secret that [`redact_file`] replaces. A secret that consists of lowercase words needs
/// the greater length, since it could match the file's own words.
const MIN_LENGTH_IN_FILES: usize = 8;
const MIN_PHRASE_IN_FILES: usize = 20;

/// Each encoding of each secret with its placeholder, longest first. Global to the process, like the
/// environment.
static SECRETS: RwLock<Vec<(String, String)>> = RwLock::new(Vec::new());

/// Maximum number of token encodings that are remembered per source. The limit is needed because a server may
/// send a new cookie with each reply.
const MAX_TOKENS: usize = 500;
const MAX_SOURCES: usize = 20;

/// The secrets that logins have returned, by source and oldest first. `None` unless a system file has a
/// login.
static TOKENS: RwLock<Option<BTreeMap<String, VecDeque<String>>>> = RwLock::new(None);

/// The names that [`publish`] has declared public.
static PUBLIC: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// The paths that [`keep_path`] has protected from redaction.
static PATHS: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// The variables of `.env` files. The environment takes precedence.
static DEFINED: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// The variables that [`read`] has returned.
static USED: RwLock<BTreeMap<String, String>> = RwLock::new(BTreeMap::new());

/// The variables that have been [`read`], which another machine needs for the same system file.
pub fn variables() -> BTreeMap<String, String> {
    USED.read().unwrap_or_else(PoisonError::into_inner).clone()
}

/// Reads an environment variable. Its value is redacted from now on, unless it is clearly not a secret.
pub fn read(name: &str) -> Result<String, MissingSecret> {
    let value = look_up(name).ok_or_else(|| MissingSecret(name.to_owned()))?;
    USED.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), value.clone());
    if !detection::is_setting(name, &value) {
        hide(name, &value);
    }
    Ok(value)
}

/// The value of a variable, or that of a credential inside it, such as `DATABASE_URL.password`.
fn look_up(name: &str) -> Option<String> {
    let defined = || DEFINED.read().unwrap_or_else(PoisonError::into_inner).get(name).cloned();
    std::env::var(name).ok().or_else(defined).or_else(|| {
        let (variable, wanted) = name.split_once('.')?;
        let whole = look_up(variable)?;
        let (_, value) = parts(variable, &whole).into_iter().find(|(part, _)| part == wanted)?;
        Some(value.to_owned())
    })
}

/// Defines a variable that [`read`] falls back to if the environment lacks it.
pub fn define(name: &str, value: &str) {
    DEFINED.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), value.to_owned());
}

/// Registers a value as a secret, with the placeholder `{env.NAME}`. The [`credentials`] inside the value and
/// the parts of its URLs are registered too, since a program may print just a password or a path.
pub fn hide(name: &str, value: &str) {
    hide_unless(name, value, |_| false);
}

/// Like [`hide`], except for a value or a credential for which `is_public` holds.
pub fn hide_unless(name: &str, value: &str, is_public: impl Fn(&str) -> bool) {
    if is_public(value) {
        return;
    }
    insert(&format!("{{env.{name}}}"), value);
    for (part, credential) in parts(name, value) {
        if !is_public(credential) {
            let placeholder = format!("{{env.{name}.{part}}}");
            insert(&placeholder, credential);
            insert(&placeholder, &percent_decode_str(credential).decode_utf8_lossy());
        }
    }
}

/// The secrets inside the value of a variable, each with a name.
fn parts<'a>(name: &str, value: &'a str) -> Vec<(String, &'a str)> {
    let mut parts = credentials(value);
    if is_secret_name(name) && parts.is_empty() {
        parts.extend(generated_keys(value).into_iter().filter(|(_, key)| *key != value));
    }
    parts.extend(urls::parts(value, is_secret_name(name)));
    parts
}

/// A string as it appears in the JSON of Rust, Python, Go and PHP. Each escapes other characters by default.
fn json_forms(value: &str) -> [String; 4] {
    let quoted = Value::from(value).to_string();
    let json = &quoted[1..quoted.len() - 1];
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    let python: String = json.encode_utf16().map(escape).collect();
    let go = json.replace('&', "\\u0026").replace('<', "\\u003c").replace('>', "\\u003e");
    let php = python.replace('/', "\\/");
    [json.to_owned(), python, go, php]
}

/// A string as it appears in a URL, in a form, and in a path that keeps its slashes.
fn url_forms(value: &str) -> [String; 3] {
    let url = escaped(value);
    [url.replace("%20", "+"), url.replace("%2F", "/"), url]
}

/// Registers a secret in all its encodings. Returns the encodings that were not registered before.
fn insert(placeholder: &str, value: &str) -> Vec<String> {
    let (json, url, mut new) = (json_forms(value), url_forms(value), Vec::new());
    let public = PUBLIC.read().unwrap_or_else(PoisonError::into_inner);
    let mut secrets = SECRETS.write().unwrap_or_else(PoisonError::into_inner);
    let in_command = within_quotes(value);
    let encoded = url.iter().chain(&json).chain([&in_command]).map(String::as_str);
    for form in [value].into_iter().chain(encoded).chain(value.lines()).chain(in_command.lines()) {
        if form.len() >= MIN_LENGTH
            && secrets.iter().all(|(known, _)| known != form)
            && !public.iter().any(|text| text.contains(form))
        {
            let position = secrets.partition_point(|(known, _)| known.len() > form.len());
            secrets.insert(position, (form.to_owned(), placeholder.to_owned()));
            new.push(form.to_owned());
        }
    }
    new
}

/// Declares a name public, so that no secret that is a substring of it is redacted. Redacting would reveal
/// such a secret: `{env.PASSWORD}:7.2` as the name of an image shows that the password is `redis`.
pub fn publish(name: &str) {
    PUBLIC.write().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned());
    SECRETS.write().unwrap_or_else(PoisonError::into_inner).retain(|(secret, _)| !name.contains(secret));
}

/// Announces that logins will add secrets while nodes run.
pub(crate) fn expect_tokens() {
    TOKENS.write().unwrap_or_else(PoisonError::into_inner).get_or_insert_default();
}

/// Registers a token or a cookie as a secret, with the placeholder `{login.NAME}`. If there are too many,
/// only the oldest tokens of the same `source` are forgotten, such as earlier values of the same cookie.
pub(crate) fn hide_token(name: &str, source: &str, value: &str) {
    let mut tokens = TOKENS.write().unwrap_or_else(PoisonError::into_inner);
    let tokens = tokens.get_or_insert_default();
    let source = if tokens.len() < MAX_SOURCES || tokens.contains_key(source) { source } else { name };
    let tokens = tokens.entry(source.to_owned()).or_default();
    tokens.extend(insert(&format!("{{login.{name}}}"), value));
    for old in tokens.drain(..tokens.len().saturating_sub(MAX_TOKENS)) {
        SECRETS.write().unwrap_or_else(PoisonError::into_inner).retain(|(secret, _)| *secret != old);
    }
}

/// Whether secrets may be added while nodes run.
pub fn has_tokens() -> bool {
    TOKENS.read().unwrap_or_else(PoisonError::into_inner).is_some()
}

/// Whether any secrets are registered or expected.
pub fn exist() -> bool {
    has_tokens() || !SECRETS.read().unwrap_or_else(PoisonError::into_inner).is_empty()
}

/// The secrets in plain text, for a child process that calls [`import`]. The tokens of earlier runs are left
/// out, since they may not fit into its environment.
pub fn export() -> String {
    let secrets = SECRETS.read().unwrap_or_else(PoisonError::into_inner);
    let lasting: Vec<_> =
        secrets.iter().filter(|(_, placeholder)| placeholder.starts_with("{env.")).collect();
    serde_json::json!(lasting).to_string()
}

/// Replaces the secrets of this process with the result of [`export`].
pub fn import(text: &str) -> serde_json::Result<()> {
    *SECRETS.write().unwrap_or_else(PoisonError::into_inner) = serde_json::from_str(text)?;
    Ok(())
}

/// Replaces each secret in `text` with its placeholder.
pub fn redact(text: &str) -> String {
    let secrets = SECRETS.read().unwrap_or_else(PoisonError::into_inner);
    let found = secrets.iter().filter(|(secret, _)| text.contains(secret));
    found.fold(text.to_owned(), |text, (secret, placeholder)| replace(&text, secret, placeholder, &secrets))
}

/// Replaces the secrets in a whole result file.
///
/// Checkers and replays must still be able to read the file. So this function skips secrets that could match
/// the file's own syntax, words or paths. It also skips the tokens of logins: they share a placeholder, which
/// would make different values in a history equal.
pub fn redact_file(text: &str) -> Cow<'_, str> {
    let paths = PATHS.read().unwrap_or_else(PoisonError::into_inner);
    let secrets = SECRETS.read().unwrap_or_else(PoisonError::into_inner);
    let mut text = Cow::Borrowed(text);
    for (secret, placeholder) in secrets.iter() {
        if placeholder.starts_with("{env.")
            && text.contains(secret)
            && is_distinctive(secret)
            && !paths.iter().any(|path| path.contains(secret))
        {
            text = replace(&text, secret, placeholder, &secrets).into();
        }
    }
    text
}

/// Whether a secret cannot be mistaken for a number, a name such as `power-off`, or the syntax of JSON.
fn is_distinctive(secret: &str) -> bool {
    let is_phrase = secret.chars().all(|c| c.is_ascii_lowercase() || " -_.".contains(c));
    let min_length = if is_phrase { MIN_PHRASE_IN_FILES } else { MIN_LENGTH_IN_FILES };
    let has_bare_quote = secret.replace("\\\"", "").contains('"');
    secret.trim().len() >= min_length && secret.contains(char::is_alphabetic) && !has_bare_quote
}

/// Protects a path from [`redact_file`]. Results must keep valid paths, even if a path contains the value of
/// a variable such as `{env.HOME}`.
pub fn keep_path(path: &Path) {
    let forms = [std::path::absolute(path), path.canonicalize()].into_iter().flatten();
    PATHS
        .write()
        .unwrap_or_else(PoisonError::into_inner)
        .extend(forms.map(|path| path.display().to_string()));
}

/// Replaces a secret, except where it is part of a placeholder in `all`. A text may be redacted twice, and
/// the secret `password` must not then garble `{env.URL.password}`.
fn replace(text: &str, secret: &str, placeholder: &str, all: &[(String, String)]) -> String {
    let mut redacted = String::new();
    let mut end = 0;
    for (start, _) in text.match_indices(secret) {
        let is_in_placeholder = all.iter().any(|(_, other)| {
            other.match_indices(secret).any(|(offset, _)| {
                text[..start].ends_with(&other[..offset]) && text[start..].starts_with(&other[offset..])
            })
        });
        if !is_in_placeholder {
            redacted.push_str(&text[end..start]);
            redacted.push_str(placeholder);
            end = start + secret.len();
        }
    }
    redacted + &text[end..]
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_password_of_a_url_is_a_secret_by_itself() {
        define("SHOP_URL", "postgres://shop:gir%40ffe@db/shop");
        read("SHOP_URL").unwrap();
        let redacted = redact("postgresql://shop:gir%40ffe@db");
        assert_eq!(redacted, "postgresql://shop:{env.SHOP_URL.password}@db");
        assert_eq!(reveal(&redacted).unwrap(), "postgresql://shop:gir%40ffe@db");
        assert_eq!(redact("gir@ffe"), "{env.SHOP_URL.password}");
    }

    #[test]
    fn the_parts_of_a_url_are_secrets_by_themselves() {
        define(
            "HOOK",
            "https://en7x2k9q4.example.test/services/T01/9Zq4Lm2Xw8?sv=2024&sig=Hk3%2FPz81Qa#r5Tn0",
        );
        read("HOOK").unwrap();
        for (text, expected) in [
            ("/services/T01/9Zq4Lm2Xw8?sv=2024&sig=Hk3%2FPz81Qa", "{env.HOOK.path}?{env.HOOK.query}"),
            ("services 9Zq4Lm2Xw8", "services {env.HOOK.part1}"),
            ("sig=Hk3%2FPz81Qa&amp;sv=2024", "sig={env.HOOK.part2}&amp;sv=2024"),
            ("en7x2k9q4.example.test r5Tn0", "{env.HOOK.part3}.example.test {env.HOOK.fragment}"),
        ] {
            assert_eq!(redact(text), expected);
            assert_eq!(reveal(expected).unwrap(), text);
        }
        assert_eq!(redact("Hk3/Pz81Qa"), "{env.HOOK.part2}");
    }

    #[test]
    fn the_words_in_a_url_are_secrets_by_their_length_or_the_name_of_its_variable() {
        hide("SEARCH", "http://elasticsearch:9200/api/v2/doc?pretty=true");
        let ordinary = "elasticsearch /api/v2/doc pretty=true";
        assert_eq!(redact(ordinary), ordinary);
        hide("TOPIC", "https://example.test/correct-horse");
        assert_eq!(redact("/correct-horse"), "{env.TOPIC.path}");
        hide("SECRET_TOPIC", "https://example.test/red-wombat");
        assert_eq!(redact("/red-wombat"), "{env.SECRET_TOPIC.path}");
    }

    #[test]
    fn each_key_of_a_list_is_a_secret_by_itself() {
        define("SHOP_KEYS", "Bearer 4eC39HqLyj,7fD21KpMzw");
        read("SHOP_KEYS").unwrap();
        assert_eq!(redact("Bearer 7fD21KpMzw"), "Bearer {env.SHOP_KEYS.key2}");
        assert_eq!(reveal("{env.SHOP_KEYS.key2}").unwrap(), "7fD21KpMzw");
    }

    #[test]
    fn a_file_keeps_its_syntax_and_its_paths() {
        for secret in ["slow-disk", "918273645", "\"lemur\": 1,", "/home/lemur7", "Tapir\"4711"] {
            hide("ANIMAL", secret);
        }
        keep_path("/home/lemur7/runs".as_ref());
        let own = r#"{"lemur": 1, "fault": "slow-disk", "time": 918273645, "run": "/home/lemur7/runs/1"}"#;
        assert_eq!(redact_file(own), own);
        assert_eq!(redact_file(r#"["Tapir\"4711"]"#), r#"["{env.ANIMAL}"]"#);
    }

    #[test]
    fn a_setting_is_no_secret() {
        define("SHOP_LOG_LEVEL", "chatty");
        assert_eq!(redact(&read("SHOP_LOG_LEVEL").unwrap()), "chatty");
    }

    #[test]
    fn a_placeholder_is_not_redacted_again() {
        hide("OKAPI", "OKAPI");
        assert_eq!(redact(&redact("an OKAPI")), "an {env.OKAPI}");
    }

    #[test]
    fn a_secret_is_replaced_in_urls_and_forms() {
        hide("ENCODED", "okapi 7/+");
        for text in ["okapi%207%2F%2B", "okapi+7%2F%2B", "okapi%207/%2B"] {
            assert_eq!(redact(text), "{env.ENCODED}");
        }
    }

    #[test]
    fn a_secret_is_replaced_in_the_json_of_other_languages() {
        hide("ESCAPED", "zebrä/&");
        for json in ["zebr\\u00e4/&", "zebrä/\\u0026", "zebr\\u00e4\\/&"] {
            assert_eq!(redact(json), "{env.ESCAPED}");
        }
    }
}

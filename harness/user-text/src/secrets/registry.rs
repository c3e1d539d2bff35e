//! The known secrets of this process, and how far each of them is replaced.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::{LazyLock, OnceLock, PoisonError, RwLock, RwLockReadGuard};

use serde::{Deserialize, Serialize};

use super::detection::{generated_keys, is_common, looks_generated};
use super::matcher::{Form, Matcher, Reach};
use super::replace::REDACTED;
use super::{MIN_LENGTH, encodings, tokens};

/// Minimum length of a secret that is replaced in whole files. A secret that consists of lowercase words
/// needs the greater length, since it could match the file's own words.
const MIN_LENGTH_IN_FILES: usize = 8;
const MIN_PHRASE_IN_FILES: usize = 20;

/// Global to the process, like the environment.
static REGISTRY: LazyLock<RwLock<Registry>> = LazyLock::new(RwLock::default);

/// Why a value is a secret. If there are several reasons, the first one names the placeholder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Origin {
    /// The user has marked it as one, with `{env.NAME}` or by keeping it out of the committed Compose files.
    Marked,
    /// The system file or a setting has it under a name that reveals it.
    Declared,
    /// A script, a Compose file or an argument has it under such a name.
    Discovered,
    /// The environment has it under such a name.
    Inherited,
    /// The environment has it under another name. It may as well be ordinary configuration.
    Unnamed,
    /// A command of the system file has it without a name, and it looks generated. It has no variable.
    InCommand,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Secret {
    pub(super) origin: Origin,
    /// The name in its placeholder: a variable, or a part of one such as `URL.password`.
    pub(super) name: String,
    pub(super) value: String,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Registry {
    /// By origin, and then oldest first.
    secrets: Vec<Secret>,
    /// See [`publish`].
    names: BTreeSet<String>,
    /// See [`keep_words`].
    words: BTreeSet<String>,
    /// See [`keep_text`].
    written: BTreeSet<String>,
    /// See [`keep_path`].
    paths: BTreeSet<String>,
    /// Built at the first use after a change.
    #[serde(skip)]
    matchers: OnceLock<Matchers>,
}

#[derive(Debug)]
pub(super) struct Matchers {
    pub(super) text: Matcher,
    pub(super) files: Matcher,
    is_used: bool,
    reach_data: bool,
}

pub(super) fn registry() -> RwLockReadGuard<'static, Registry> {
    REGISTRY.read().unwrap_or_else(PoisonError::into_inner)
}

/// Applies a change, which returns whether it has added anything.
fn change(change: impl FnOnce(&mut Registry) -> bool) {
    let mut registry = REGISTRY.write().unwrap_or_else(PoisonError::into_inner);
    if change(&mut registry) {
        registry.matchers.take();
    }
}

pub(super) fn add(origin: Origin, name: &str, value: &str) {
    let secret = Secret { origin, name: name.into(), value: value.into() };
    change(|Registry { secrets, .. }| {
        let is_new = !value.trim().is_empty() && !secrets.contains(&secret);
        if is_new {
            secrets.insert(secrets.partition_point(|other| other.origin <= origin), secret);
        }
        is_new
    });
}

/// Declares a name public, so that a secret that is a part of it is replaced only after a word such as
/// `password`. More would reveal it: `{env.PASSWORD}:7.2` as an image shows that the password is `redis`.
pub fn publish(name: &str) {
    change(|registry| registry.names.insert(name.to_owned()));
}

/// Like [`publish`], for a text that a test depends on. It does not apply to a secret that the user has
/// marked with `{env.NAME}`.
pub fn keep_words(text: &str) {
    change(|registry| registry.words.insert(text.to_owned()));
}

/// Declares that the user has written a text, such as an argument or a system file. The inherited values in
/// it are no secrets, unless their names say so.
pub fn keep_text(text: &str) {
    change(|Registry { secrets, written, .. }| {
        let is_in_text = |secret: &&Secret| secret.origin == Origin::Unnamed && text.contains(&secret.value);
        let before = written.len();
        written.extend(secrets.iter().filter(is_in_text).map(|secret| secret.value.clone()));
        written.len() > before
    });
}

/// Protects a path from [`redact_file`](super::redact_file). Results must keep valid paths, even if a path
/// contains the value of a variable such as `{env.HOME}`.
pub fn keep_path(path: &Path) {
    for path in [std::path::absolute(path), path.canonicalize()].into_iter().flatten() {
        keep_text(&path.to_string_lossy());
        change(|registry| registry.paths.insert(path.display().to_string()));
    }
}

/// Whether any secrets are known or expected, apart from those that only logs lose.
pub fn exist() -> bool {
    tokens::has_tokens() || registry().matchers().reach_data
}

/// Whether the system file gives its nodes or clients a secret, which they may then send over the network.
/// Inherited variables and passwords such as `test` do not count.
pub fn are_used() -> bool {
    tokens::has_tokens() || registry().matchers().is_used
}

/// The secrets in plain text, for a child process that calls [`import`]. Tokens of earlier runs and inherited
/// variables are left out, since they may not fit into its environment a second time.
pub fn export() -> String {
    let registry = registry();
    let secrets = registry.secrets().filter(|secret| secret.origin < Origin::Inherited).cloned().collect();
    // Only the texts that protect a secret matter, and the others can be long.
    let protects = |text: &&String| registry.secrets().any(|secret| text.contains(&secret.value));
    let [names, words] =
        [&registry.names, &registry.words].map(|all| all.iter().filter(protects).cloned().collect());
    let written = registry.written.clone();
    serde_json::json!(Registry { secrets, names, words, written, ..Registry::default() }).to_string()
}

/// Replaces the secrets of this process with the result of [`export`], and those that it has inherited.
pub fn import(text: &str) -> serde_json::Result<()> {
    *REGISTRY.write().unwrap_or_else(PoisonError::into_inner) = serde_json::from_str(text)?;
    super::inherit();
    Ok(())
}

impl Registry {
    pub(super) fn secrets(&self) -> impl Iterator<Item = &Secret> {
        let is_public =
            |secret: &Secret| secret.origin >= Origin::Unnamed && self.written.contains(&secret.value);
        self.secrets.iter().filter(move |secret| !is_public(secret))
    }

    pub(super) fn matchers(&self) -> &Matchers {
        self.matchers.get_or_init(|| {
            let forms = self.forms();
            let is_used = |secret: &Secret| {
                secret.origin <= Origin::Declared && self.reach(secret.origin, &secret.value) >= Reach::Text
            };
            Matchers {
                files: Matcher::new(
                    forms.iter().filter(|form| form.reach == Reach::Files).cloned().collect(),
                ),
                reach_data: forms.iter().any(|form| form.reach != Reach::Logs),
                text: Matcher::new(forms),
                is_used: self.secrets().any(is_used),
            }
        })
    }

    /// Every text to look for. A value keeps its own placeholder, even if it is an encoding of another one.
    fn forms(&self) -> Vec<Form> {
        let mut forms = BTreeMap::<String, Form>::new();
        let mut add = |text: String, origin, name: &str, reach| {
            let placeholder =
                if origin == Origin::InCommand { REDACTED.to_owned() } else { format!("{{env.{name}}}") };
            if reach != Reach::Nowhere {
                forms.entry(text.clone()).or_insert(Form { text, placeholder, reach });
            }
        };
        for Secret { origin, name, value } in self.secrets() {
            add(value.clone(), *origin, name, self.reach(*origin, value));
        }
        for Secret { origin, name, value } in self.secrets() {
            for text in encodings::escaped_forms(value) {
                // Unless the user has asked for it, a line such as `-----END KEY-----` is not hidden by
                // itself.
                let is_line = value.contains('\n') && value.contains(&text);
                if text.len() >= MIN_LENGTH
                    && (!is_line || *origin == Origin::Marked || text.split_whitespace().any(looks_generated))
                {
                    let reach = self.reach(*origin, &text);
                    add(text, *origin, name, reach);
                }
            }
            for text in encodings::base64_forms(value) {
                let reach = self.reach(*origin, value).min(self.reach(*origin, &text));
                add(text, *origin, &format!("{name}.base64"), reach);
            }
        }
        forms.into_values().collect()
    }

    fn reach(&self, origin: Origin, text: &str) -> Reach {
        let is_in = |texts: &BTreeSet<String>| texts.iter().any(|public| public.contains(text));
        let is_marked = origin == Origin::Marked;
        let has_other_meaning = text.len() < MIN_LENGTH
            || is_in(&self.names)
            || !is_marked && (is_common(text) || is_in(&self.words));
        let fits_files = is_distinctive(text) && !is_in(&self.paths) && (is_marked || looks_generated(text));
        match origin {
            Origin::Unnamed | Origin::InCommand if has_other_meaning || is_in(&self.paths) => Reach::Nowhere,
            // Without a long key, a value may be a word of the results, such as `G1c-realtime`.
            Origin::Unnamed if fits_files && !generated_keys(text).is_empty() => Reach::Files,
            Origin::Unnamed | Origin::InCommand => Reach::Logs,
            _ if has_other_meaning => Reach::AfterName,
            _ if fits_files => Reach::Files,
            _ => Reach::Text,
        }
    }
}

/// Whether a secret cannot be mistaken for a number, a name such as `power-off`, or the syntax of JSON.
fn is_distinctive(secret: &str) -> bool {
    let is_phrase = secret.chars().all(|c| c.is_ascii_lowercase() || " -_.".contains(c));
    let min_length = if is_phrase { MIN_PHRASE_IN_FILES } else { MIN_LENGTH_IN_FILES };
    let has_bare_quote = secret.replace("\\\"", "").contains('"');
    secret.trim().len() >= min_length && secret.contains(char::is_alphabetic) && !has_bare_quote
}

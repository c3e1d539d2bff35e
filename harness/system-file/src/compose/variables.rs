//! Hides the secrets among the values that a project takes from outside its shared Compose files.
//!
//! This module reads untyped JSON instead of the structs of [`config`](super::config), for two reasons.
//! Before substitution, any value may still be a string such as `${PORT}`. And a secret must be hidden even
//! if its key is malformed, since the error message may quote it.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use rashomon_user_text::secrets;
use regex_lite::Regex;
use serde_json::Value;

use super::tool::Compose;
use crate::git::{canonical, ignored_by_git};

/// Maximum size of a secret file that is hidden, in bytes.
const MAX_SECRET: u64 = 64 << 10;

/// Hides the secrets in `.env`, in substituted variables, in `env_file`, in `secrets` and in local files, and
/// those that a name reveals.
/// `files` are the Compose files that the user has named. `config` is the normalised project, and `raw` the
/// same without substitutions.
pub(super) fn hide(
    compose: &Compose,
    files: &[PathBuf],
    config: &Value,
    raw: &Value,
    public: &str,
) -> io::Result<()> {
    let services: Vec<&str> = entries(&config["services"]).map(|(name, _)| name.as_str()).collect();
    let public = format!("{public} {} {}", services.join(" "), compose.folder().display());
    for (name, keys) in entries(&raw["services"]) {
        secrets::publish(name);
        secrets::publish(text(&keys["image"]));
    }
    let hide_always =
        |name: &str, value: &str| secrets::hide_unless(name, value, |part| is_plain(part, &public));
    let hide = |name: &str, value: &str| {
        if secrets::may_be_secret(name, value) {
            hide_always(name, value);
        }
    };
    let dotenv = std::fs::read(compose.folder().join(".env")).unwrap_or_default();
    let mut names = names_in_dotenv(&dotenv);
    names.extend(captures(r"\$\{?([A-Za-z_]\w*)", &raw.to_string().replace("$$", "")));
    let declared = || entries(&config["secrets"]).chain(entries(&config["configs"]));
    names.extend(declared().filter_map(|(_, secret)| secret["environment"].as_str().map(str::to_owned)));
    if !names.is_empty() {
        for (name, value) in
            entries(&compose.values(names.iter())?).filter(|(_, value)| !text(value).is_empty())
        {
            secrets::define(name, text(value));
            hide(name, text(value));
        }
    }
    for (service, keys) in entries(&config["services"]) {
        let written = &raw["services"][service]["environment"];
        for (name, value) in entries(&keys["environment"]) {
            match written_value(written, name) {
                // Recover the substituted values from the result. They may come from the `.env` of an
                // included project, which was not read above.
                Some(written) => {
                    for (name, value) in substitutions(written, text(value)) {
                        hide(&name, &value);
                    }
                }
                None => hide(name, text(value)),
            }
        }
    }
    for (name, secret) in entries(&config["secrets"]) {
        if let Some(value) = read_small(text(&secret["file"]).as_ref()) {
            secrets::define(name, value.trim_end());
            hide_always(name, value.trim_end());
        }
    }
    for (name, value) in Repository::read(compose.folder(), files).local_values(config, raw) {
        hide(&name, &value);
    }
    entries(&config["services"]).for_each(|(_, keys)| discover_written(keys));
    Ok(())
}

/// The names that a `.env` defines. Like Compose, this accepts a byte order mark and values in any encoding.
fn names_in_dotenv(bytes: &[u8]) -> BTreeSet<String> {
    captures(r"(?m)^[^\w#]*(?:export\s+)?([A-Za-z_]\w*)\s*[=:]", &String::from_utf8_lossy(bytes))
}

/// Registers the secrets that are written out in the variables and the commands of a service.
fn discover_written(service: &Value) {
    for (name, value) in entries(&service["environment"]).chain(entries(&service["build"]["args"])) {
        secrets::discover(name, text(value));
    }
    for command in commands(service) {
        secrets::discover("", &elements(command).map(text).collect::<Vec<_>>().join(" "));
    }
}

fn commands(service: &Value) -> [&Value; 3] {
    [&service["command"], &service["entrypoint"], &service["healthcheck"]["test"]]
}

/// Tells the shared files of a project from local files, which may hold secrets. Local files are the override
/// file and all files that git ignores.
struct Repository {
    /// The paths that git ignores. `None` if git fails; all files then count as local.
    ignored: Option<Vec<PathBuf>>,
    /// All words in the shared Compose files. Compose does not report which file a value comes from, so a
    /// value counts as shared if all its words are here.
    words: BTreeSet<String>,
}

impl Repository {
    fn read(folder: &Path, named: &[PathBuf]) -> Repository {
        let folder = canonical(folder);
        // An ignored folder that contains the whole project does not count. The copy in a run's folder is
        // such a case.
        let ignored = ignored_by_git(&folder).map(|paths| {
            paths.iter().map(|path| canonical(path)).filter(|path| !folder.starts_with(path)).collect()
        });
        let mut repository = Repository { ignored, words: BTreeSet::new() };
        for file in named {
            if !repository.ignores(file) {
                let content = std::fs::read_to_string(file).unwrap_or_default();
                repository.words.extend(words(&content).map(str::to_owned));
            }
        }
        repository
    }

    fn ignores(&self, file: &Path) -> bool {
        let file = canonical(file);
        self.ignored.as_ref().is_none_or(|paths| paths.iter().any(|path| file.starts_with(path)))
    }

    fn is_shared(&self, value: &str) -> bool {
        words(value).all(|word| self.words.contains(word))
    }

    /// The variables, and the credentials in commands and mounted files, that only local files have.
    fn local_values(&self, config: &Value, raw: &Value) -> Vec<(String, String)> {
        let mut values = Vec::new();
        let mut mounted = Vec::new();
        for (service, keys) in entries(&config["services"]) {
            let written = &raw["services"][service];
            for table in ["/environment", "/build/args"] {
                for (name, value) in keys.pointer(table).into_iter().flat_map(entries) {
                    let template = written.pointer(table).and_then(|table| written_value(table, name));
                    // Skip a shared template such as `pg://${HOST}`. The variables in it are hidden
                    // separately.
                    if template.is_none_or(|template| template.is_empty() || !self.is_shared(template)) {
                        values.push((name.clone(), text(value).to_owned()));
                    }
                }
            }
            for command in commands(keys) {
                values.extend(command_credentials(service, command));
            }
            let binds = elements(&keys["volumes"]).filter(|volume| volume["type"] == "bind");
            mounted.extend(binds.map(|volume| Path::new(text(&volume["source"]))));
        }
        for (_, keys) in entries(&config["configs"]) {
            values.extend(named_credentials("config", text(&keys["content"])));
            mounted.extend(keys["file"].as_str().map(Path::new));
        }
        for content in mounted.into_iter().filter(|file| self.ignores(file)).filter_map(read_small) {
            values.extend(named_credentials("config", &content));
            // For other formats, such as XML and `redis.conf`, look for generated keys on lines with a word
            // like `password`.
            let keys = content
                .lines()
                .filter(|line| secrets::is_secret_name(line))
                .flat_map(secrets::generated_keys);
            let keys = keys.filter(|(_, key)| key.contains(char::is_numeric));
            values.extend(keys.map(|(name, key)| (format!("config.{name}"), key.to_owned())));
        }
        values.retain(|(_, value)| !self.is_shared(value));
        values
    }
}

/// The credentials in a command, with the values of flags such as `--requirepass` and with generated keys.
fn command_credentials(service: &str, command: &Value) -> Vec<(String, String)> {
    let mut found = Vec::new();
    let mut previous = "";
    // Elements are split further, since one element may be a whole shell script.
    for argument in elements(command).map(text).flat_map(str::split_whitespace) {
        let argument = argument.trim_matches(['"', '\'', ';']);
        found.extend(named_credentials(service, argument));
        let follows_flag =
            previous.starts_with('-') && !previous.contains('=') && secrets::is_secret_name(previous);
        let has_key = !secrets::generated_keys(argument).is_empty();
        // MySQL's clients take a password as `-pPASSWORD`.
        if let Some(password) = argument.strip_prefix("-p").filter(|rest| !secrets::is_ordinary(rest)) {
            found.push((format!("{service}.password"), password.to_owned()));
        }
        if has_key || follows_flag && !argument.starts_with('-') {
            found.push((format!("{service}.secret"), argument.to_owned()));
        }
        previous = argument;
    }
    found
}

fn named_credentials(source: &str, text: &str) -> Vec<(String, String)> {
    let found = secrets::credentials(text).into_iter();
    found.map(|(name, value)| (format!("{source}.{name}"), value.to_owned())).collect()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn read_small(file: &Path) -> Option<String> {
    let metadata = file.metadata().ok()?;
    if metadata.is_file() && metadata.len() <= MAX_SECRET { std::fs::read_to_string(file).ok() } else { None }
}

/// Whether a value is a flag, a port or a part of `public`. Replacing those would garble logs and hide
/// nothing.
fn is_plain(value: &str, public: &str) -> bool {
    secrets::is_flag(value) || value.parse::<u16>().is_ok() || public.contains(value)
}

fn captures(pattern: &str, text: &str) -> BTreeSet<String> {
    Regex::new(pattern)
        .expect("the pattern is valid")
        .captures_iter(text)
        .map(|groups| groups[1].to_owned())
        .collect()
}

/// The value of a variable before substitution. `environment` may be a list or a table. A value that is not a
/// string is returned as empty.
fn written_value<'a>(environment: &'a Value, name: &str) -> Option<&'a str> {
    match environment {
        Value::Array(list) => list.iter().find_map(|entry| text(entry).strip_prefix(name)?.strip_prefix('=')),
        table => table.get(name).filter(|value| !value.is_null()).map(text),
    }
}

/// The variables that turned `written` into `value`, with their values. Defaults are left out.
pub(super) fn substitutions(written: &str, value: &str) -> Vec<(String, String)> {
    let variable = Regex::new(r"\$\{(\w+)(?:[^{}]|\{[^}]*\})*\}|\$(\w+)").expect("the pattern is valid");
    let written = written.replace("$$", "\0");
    let literals: Vec<String> =
        variable.split(&written).map(|text| regex_lite::escape(&text.replace('\0', "$"))).collect();
    let pattern = Regex::new(&format!("(?s)^{}$", literals.join("(.*?)"))).ok();
    let Some(values) = pattern.and_then(|pattern| pattern.captures(value)) else { return Vec::new() };
    let found = variable.captures_iter(&written).zip(values.iter().skip(1).flatten());
    let found = found.filter(|(reference, value)| !reference[0].contains(value.as_str()));
    let name = |reference: &regex_lite::Captures<'_>| {
        reference.get(1).or(reference.get(2)).map_or("", |name| name.as_str()).to_owned()
    };
    found.map(|(reference, value)| (name(&reference), value.as_str().to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_values_of_local_files_are_local() {
        let folder = tempfile::tempdir().unwrap();
        let [local, shared] = ["local.conf", "shared.conf"].map(|name| folder.path().join(name));
        std::fs::write(&local, "host=mail\npassword=plum\nrequirepass 7fD21KpMzw").unwrap();
        std::fs::write(&shared, "password=lime").unwrap();
        let repository = Repository {
            ignored: Some(vec![canonical(&local)]),
            words: words("PASSWORD: example, URL: pg://${HOST}").map(str::to_owned).collect(),
        };
        let config = json!({"services": {"app": {
            "environment": {"PASSWORD": "example", "KEY": "apple", "URL": "pg://far"},
            "command": ["sh", "-c", "python3 app.py --requirepass 'pear' -a 4eC39HqLyj -pf1g7 --log error"],
            "volumes": [{"type": "bind", "source": local}, {"type": "bind", "source": shared}],
        }}});
        let mut raw = config.clone();
        raw["services"]["app"]["environment"]["URL"] = "pg://${HOST}".into();
        let found = repository.local_values(&config, &raw);
        let values: Vec<&str> = found.iter().map(|(_, value)| value.as_str()).collect();
        assert_eq!(values, ["apple", "pear", "4eC39HqLyj", "f1g7", "plum", "7fD21KpMzw"]);
    }

    #[test]
    fn every_name_of_a_dotenv_is_found() {
        let names = names_in_dotenv(b"\xef\xbb\xbfFIRST=1\r\n# HOME=caf\xe9\n export LAST: 2");
        assert_eq!(Vec::from_iter(names), ["FIRST", "LAST"]);
    }

    #[test]
    fn substituted_values_are_found_inside_a_string() {
        let found =
            substitutions("$$1 pg://$USER:${PASSWORD:?${WHY}}@${HOST:-db}/", "$1 pg://ada:se.cret@db/");
        assert_eq!(found, [("USER".into(), "ada".into()), ("PASSWORD".into(), "se.cret".into())]);
    }
}

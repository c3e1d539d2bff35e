//! Separates secrets from ordinary configuration, by the name of a variable and the form of its value.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::LazyLock;

use regex_lite::Regex;

/// Endings of the words that name a secret, as in `PGPASSWORD` and `SECRET_KEY_BASE`.
const SECRET_WORDS: [&str; 17] = [
    "pass",
    "password",
    "passwd",
    "phrase",
    "pw",
    "pwd",
    "pin",
    "secret",
    "key",
    "token",
    "auth",
    "authorization",
    "credential",
    "cred",
    "salt",
    "cookie",
    "signature",
];
/// Endings of the names of passwords, without separators. Users choose these, so they can have any form.
const PASSWORD_NAMES: [&str; 7] =
    ["password", "passwd", "passphrase", "requirepass", "masterauth", "sshpass", "rediscliauth"];
/// Last words of such names. They also end other words, such as `bypass`.
const PASSWORD_WORDS: [&str; 3] = ["pass", "pw", "pwd"];
/// Endings of the names of other credentials. A `key` alone may as well be a key of a table or of a cache.
const CREDENTIAL_NAMES: [&str; 9] = [
    "token",
    "secret",
    "apikey",
    "accesskey",
    "secretkey",
    "secretkeybase",
    "privatekey",
    "authorization",
    "cookie",
];
/// A variable whose name ends in one of these words is a setting and not a secret, such as `AUTH_LOG_LEVEL`.
const SETTING_WORDS: [&str; 10] =
    ["level", "loglevel", "log", "mode", "method", "type", "format", "env", "environment", "file"];
/// The longest word and the longest number in an ordinary value. Anything longer may be a generated secret.
const MAX_LETTERS: usize = 12;
const MAX_DIGITS: usize = 5;
/// Minimum number of letters and digits in a row that count as a generated key.
const MIN_KEY_LENGTH: usize = 10;
/// Minimum length of a value that looks generated, and of a word that is unlikely to have another meaning.
const MIN_DISTINCT: usize = 8;
/// The longest word in prose and in identifiers, such as `authentication`.
const MAX_PROSE: usize = 20;
/// Longer words that are usual passwords of tests, and that logs and scripts also have for other reasons.
const COMMON_WORDS: [&str; 5] = ["password", "postgres", "changeme", "localhost", "rashomon"];

/// Whether a name and its value show a secret, as `PASSWORD=apple` and `STRIPE_KEY=4eC39HqLyj` do, but not
/// `SORT_KEY=created_at`, `MAX_TOKENS=4096` or `PWD=/home/ada`.
pub(super) fn is_secret(name: &str, value: &str) -> bool {
    let is_number = value.parse::<f64>().is_ok();
    let fits_name = match is_credential_name(name) {
        true if is_number => {
            value.len() > MAX_DIGITS || is_password_name(name) && value.len() >= super::MIN_LENGTH
        }
        true => !value.trim().is_empty() && !is_flag(value),
        false => is_secret_name(name) && value.split_whitespace().any(looks_generated),
    };
    fits_name && !is_path(value)
}

/// Whether a name leaves no doubt that its value is a password.
pub(super) fn is_password_name(name: &str) -> bool {
    ends_with_any(name, &PASSWORD_NAMES)
        || words(name).last().is_some_and(|word| PASSWORD_WORDS.contains(&word.as_str()))
}

/// Whether a name leaves no doubt that its value is a password or another credential.
pub(super) fn is_credential_name(name: &str) -> bool {
    is_password_name(name) || ends_with_any(name, &CREDENTIAL_NAMES)
}

fn ends_with_any(name: &str, endings: &[&str]) -> bool {
    let joined: String = words(name).collect();
    endings.iter().any(|ending| joined.ends_with(ending))
}

/// Whether a value names a file. A key in base64 may begin with `/` too, but not with an existing folder.
pub(super) fn is_path(value: &str) -> bool {
    let is_rooted = |rest: &str| {
        let folder = rest.split('/').next().unwrap_or_default();
        has_only_words(rest) || !folder.is_empty() && Path::new("/").join(folder).is_dir()
    };
    ["./", "../", "~/"].iter().any(|start| value.starts_with(start))
        || value.strip_prefix('/').is_some_and(is_rooted)
}

/// Whether a value is so short or so usual that most of its occurrences mean something else, such as `test`.
pub(super) fn is_common(value: &str) -> bool {
    let is_short = if value.parse::<f64>().is_ok() { MAX_DIGITS + 1 } else { MIN_DISTINCT } > value.len();
    is_short && is_ordinary(value) || COMMON_WORDS.contains(&value.to_lowercase().as_str())
}

/// Whether a value is neither a number, nor a phrase, nor an identifier such as `accessToken`.
pub(super) fn looks_generated(value: &str) -> bool {
    let is_identifier = |word: &str| {
        let mut parts = word.split(|c: char| c.is_ascii_uppercase());
        let is_lowercase =
            |part: &str| part.len() <= MAX_PROSE && part.chars().all(|c| c.is_ascii_lowercase());
        parts.next().is_some_and(is_lowercase) && parts.all(|part| !part.is_empty() && is_lowercase(part))
    };
    value.len() >= MIN_DISTINCT
        && value.contains(char::is_alphabetic)
        && !value.contains(char::is_whitespace)
        && !value
            .split(|c: char| !c.is_alphanumeric())
            .all(|word| has_only_words(word) || is_identifier(word))
}

/// Whether a variable may be a secret, by its name or by its value.
pub fn may_be_secret(name: &str, value: &str) -> bool {
    is_secret_name(name) || !is_ordinary(value)
}

/// Whether a variable is clearly not a secret, such as `LOG_LEVEL=error`.
pub(super) fn is_setting(name: &str, value: &str) -> bool {
    is_setting_name(name) && is_ordinary(value)
}

/// Whether this is a usual name for a variable, a field or a flag with a secret.
pub fn is_secret_name(name: &str) -> bool {
    let is_secret_word = |word: String| {
        let singular = word.strip_suffix('s').unwrap_or(&word);
        SECRET_WORDS.iter().any(|end| word.ends_with(end) || singular.ends_with(end))
    };
    words(name).any(is_secret_word) && !is_setting_name(name)
}

fn is_setting_name(name: &str) -> bool {
    words(name).last().is_some_and(|word| SETTING_WORDS.contains(&word.as_str()))
}

fn words(name: &str) -> impl Iterator<Item = String> {
    name.split(|c: char| !c.is_ascii_alphabetic()).filter(|word| !word.is_empty()).map(str::to_lowercase)
}

/// Whether a value has only words and small numbers, such as `error` or `http://localhost:8000`.
pub fn is_ordinary(value: &str) -> bool {
    value.split([' ', '-', '_', '.', ',', ':', '/']).all(|part| {
        let is_number = part.len() <= MAX_DIGITS && part.chars().all(|c| c.is_ascii_digit());
        let is_word = part.len() <= MAX_LETTERS && part.chars().all(|c| c.is_ascii_alphabetic());
        let has_usual_case =
            part.chars().skip(1).all(char::is_lowercase) || part.chars().all(char::is_uppercase);
        is_number || is_word && has_usual_case
    })
}

/// Whether a text has only words, which may end in a small number, as in `/api/v2` and `sslmode=disable`.
pub(super) fn has_only_words(text: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric()).all(|word| {
        let stem = word.trim_end_matches(|c: char| c.is_ascii_digit());
        is_ordinary(word) || word.len() - stem.len() <= 2 && is_ordinary(stem)
    })
}

/// The secrets inside the value of a variable, each with a name.
pub(super) fn parts<'a>(name: &str, value: &'a str) -> Vec<(String, &'a str)> {
    let mut parts = credentials(value);
    if is_secret_name(name) && parts.is_empty() {
        parts.extend(generated_keys(value).into_iter().filter(|(_, key)| *key != value));
    }
    parts.extend(super::urls::parts(value, is_secret_name(name)));
    parts
}

/// The credentials inside a text, each with a name. These are the passwords of URLs, and the values of
/// fields such as `password=x` and `"api_key": "x"`.
pub fn credentials(text: &str) -> Vec<(String, &str)> {
    // The connection strings of Go's MySQL driver have no scheme.
    static LOGIN: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(?:://|^)([^\s:/",]*)(?::([^\s/"@][^\s"@]*(?:@[^\s/"@,?]*)*))?@"#)
            .expect("the pattern is valid")
    });
    static FIELD: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r#"(\w+)(?:["']?[ \t]*=|["']:|: )[ \t]*(?:"([^"]*)"|'([^']*)'|([^\s&;,"'{\[]+))"#)
            .expect("the pattern is valid")
    });
    let mut logins = BTreeMap::new();
    for login in LOGIN.captures_iter(text) {
        let Some(user) = login.get(1) else { continue };
        if let Some(password) = login.get(2) {
            logins.insert(user.start(), ("password", password.as_str()));
        } else if !is_ordinary(user.as_str()) {
            logins.insert(user.start(), ("token", user.as_str()));
        }
    }
    // The pattern misses or cuts some passwords with raw delimiters.
    for (end, mark) in text.match_indices("://") {
        let start = end + mark.len();
        let word = text[start..].split(|c: char| c.is_whitespace() || c == '"').next().unwrap_or_default();
        let login = super::urls::login(&text.as_bytes()[..end], word).and_then(|login| login.split_once(':'));
        if let Some((_, password)) = login
            && (password.contains(['/', '?', '#']) || password.starts_with('@'))
        {
            logins.insert(start, ("password", password));
        }
    }
    let mut found: Vec<_> = logins.into_values().map(|(name, value)| (name.to_owned(), value)).collect();
    for field in FIELD.captures_iter(text) {
        if is_secret_name(&field[1])
            && let Some(value) = field.iter().skip(2).flatten().next()
            && !is_flag(value.as_str())
        {
            found.push((field[1].to_lowercase(), value.as_str()));
        }
    }
    found
}

/// The words of a text that look generated, as in `Bearer 4eC39HqLyj`. Their names are `key1`, `key2` and so
/// on.
pub fn generated_keys(text: &str) -> Vec<(String, &str)> {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric());
    let keys = words.filter(|word| word.len() >= MIN_KEY_LENGTH && !is_ordinary(word));
    (1..).zip(keys).map(|(number, key)| (format!("key{number}"), key)).collect()
}

/// Like [`generated_keys`], for a text that no name marks as a secret. A key then needs a digit, unlike
/// `HeapDumpPath`, and must not be a part of a path.
pub(super) fn unnamed_keys(text: &str) -> Vec<(String, &str)> {
    let words = text.split_whitespace().filter(|word| !word.contains('/') || word.contains("://"));
    let keys = words.flat_map(generated_keys).map(|(_, key)| key);
    let keys = keys.filter(|key| key.contains(char::is_numeric) && looks_generated(key));
    (1..).zip(keys).map(|(number, key)| (format!("word{number}"), key)).collect()
}

/// Whether a value only turns something on or off.
pub fn is_flag(value: &str) -> bool {
    ["true", "false", "yes", "no", "on", "off", "null", "none"]
        .iter()
        .any(|flag| value.eq_ignore_ascii_case(flag))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_or_a_value_makes_a_secret() {
        for (variable, expected) in [
            ("LOG_LEVEL=error", false),
            ("AUTH_LOG_LEVEL=ERROR", false),
            ("KEYCLOAK_REALM=Staging", false),
            ("ORIGIN=http://localhost:8000", false),
            ("LANG=en_US.UTF-8", false),
            ("PGPASSWORD=error", true),
            ("SECRET_KEY_BASE=changeme", true),
            ("API_KEYS_2=one,two", true),
            ("PAYMENTS=live_4eC39HqLyj", true),
            ("ACCOUNT=12345678", true),
            ("DATABASE=postgres://shop:apple@db", true),
        ] {
            let (name, value) = variable.split_once('=').unwrap();
            assert_eq!(may_be_secret(name, value), expected, "{variable}");
        }
    }

    #[test]
    fn a_name_reveals_a_secret_but_no_count_path_or_key_of_data() {
        let is_secret =
            |variable: &str| variable.split_once('=').is_some_and(|(name, value)| is_secret(name, value));
        for variable in [
            "password=test",
            "db.password=1234",
            "MYSQL_PWD=apple",
            "GITHUB_TOKEN=abc",
            "api-key=apple",
            "STRIPE_KEY=live_4eC39HqLyj",
            "AWS_SECRET_ACCESS_KEY=/x9Qz41Lm/Hk3Pz81Qa",
        ] {
            assert!(is_secret(variable), "{variable}");
        }
        for variable in [
            "PWD=/tmp/build-4eC39HqLyj",
            "OLDPWD=/",
            "SSH_AUTH_SOCK=/tmp/ssh-4eC39HqLyj/agent.71",
            "GOOGLE_APPLICATION_CREDENTIALS=./4eC39HqLyj.json",
            "TOKEN_COUNT=1000",
            "MAX_TOKENS=40960000",
            "first-token=1000",
            "TOKEN_URL=http://localhost:8000/v2",
            "PASSWORD_FILE=db.txt",
            "password=",
            "require-password=false",
            "sort-key=createdAt",
            "auth=scram-sha-256",
            "bypass=always",
            "COMMIT=4eC39HqLyj",
        ] {
            assert!(!is_secret(variable), "{variable}");
        }
    }

    #[test]
    fn credentials_are_found_in_urls_and_fields() {
        for (text, expected) in [
            ("postgres://shop:apple@db:5432/shop", "apple"),
            ("redis://:ap@ple@cache", "ap@ple"),
            ("redis://:@pple@cache pg://a:/pear@db mysql://a:p@lu/m?@db/shop", "@pple /pear p@lu/m?"),
            ("smtp://me@example.com:apple@mail", "apple"),
            ("amqp://a:ap/ple@one,amqp://b:pear@two", "ap/ple pear"),
            ("shop:apple@tcp(db:3306)/shop", "apple"),
            ("https://0a1b2c3d@errors.example.com/1", "0a1b2c3d"),
            ("jdbc:mysql://db/shop?user=shop&password=apple&auth=true", "apple"),
            ("Host=db;Password='an apple'", "an apple"),
            (r#"{"mail":{"api_key":"apple"}}"#, "apple"),
            ("mail:\n  password: apple", "apple"),
            ("postgres://shop@auth:5432/shop", ""),
        ] {
            let values: Vec<&str> = credentials(text).into_iter().map(|(_, value)| value).collect();
            assert_eq!(values.join(" "), expected, "{text}");
        }
    }
}

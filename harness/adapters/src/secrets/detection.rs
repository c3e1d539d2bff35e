//! Separates secrets from ordinary configuration, by the name of a variable and the form of its value.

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
/// A variable whose name ends in one of these words is a setting and not a secret, such as `AUTH_LOG_LEVEL`.
const SETTING_WORDS: [&str; 10] =
    ["level", "loglevel", "log", "mode", "method", "type", "format", "env", "environment", "file"];
/// The longest word and the longest number in an ordinary value. Anything longer may be a generated secret.
const MAX_LETTERS: usize = 12;
const MAX_DIGITS: usize = 5;
/// Minimum number of letters and digits in a row that count as a generated key.
const MIN_KEY_LENGTH: usize = 10;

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
    let mut found = Vec::new();
    for login in LOGIN.captures_iter(text) {
        match (login.get(1), login.get(2)) {
            (_, Some(password)) => found.push(("password".to_owned(), password.as_str())),
            (Some(user), None) if !is_ordinary(user.as_str()) => {
                found.push(("token".to_owned(), user.as_str()));
            }
            _ => {}
        }
    }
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

/// Whether a value only turns something on or off.
pub fn is_flag(value: &str) -> bool {
    ["true", "false", "null", "none"].iter().any(|flag| value.eq_ignore_ascii_case(flag))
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
    fn credentials_are_found_in_urls_and_fields() {
        for (text, expected) in [
            ("postgres://shop:apple@db:5432/shop", "apple"),
            ("redis://:ap@ple@cache", "ap@ple"),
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

//! Finds the login of a URL, and splits a hidden URL into the parts that a program may print by themselves.
//!
//! The key of a webhook is in its path, and that of a signed link is in its query. HTTP libraries often name
//! the host and the rest separately in their errors. The URL is not parsed with the crate `url`, since logs
//! have its parts as they were written, and not normalised.

use std::sync::LazyLock;

use regex_lite::Regex;

use super::detection::has_only_words;

/// Minimum length of a piece that is hidden by itself. Shorter ones, such as `utf8mb4`, also occur elsewhere.
const MIN_PIECE: usize = 8;
/// From this length on, a path or a query may be a key even if it looks like words.
const MIN_PHRASE: usize = 12;

/// Beginnings of the schemes whose path names a database or the like, and so has no `@`.
const PLAIN_PATHS: [&str; 9] =
    ["postgres", "mysql", "mariadb", "sqlserver", "mongodb", "redis", "valkey", "amqp", "nats"];

/// The `user:password` or `user` at the start of a URL. `before` and `rest` are the texts around its `://`.
///
/// Users paste passwords without escaping them. So a `/`, `?`, `#` or `@` ends the login only where the rest
/// reads as hosts with a path or a query, as in `http://host:8000/@ada`.
pub(super) fn login<'a>(before: &[u8], rest: &'a str) -> Option<&'a str> {
    // A port may also be a placeholder or a variable.
    static HOSTS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"^(?:(?:[\w.${}-]+|\[[^\]]*\])(?::(?:\d+|[${][^,]*))?,?)+$")
            .expect("the pattern is valid")
    });
    let scheme = before.rsplit(|byte| !byte.is_ascii_alphanumeric() && *byte != b'+').next()?;
    let has_plain_path = PLAIN_PATHS.iter().any(|name| scheme.starts_with(name.as_bytes()));
    // Another URL may follow in a list.
    let url = rest.split("://").next()?;
    let (mut login, mut start) = (None, 0);
    for (at, _) in url.match_indices('@') {
        if let Some(end) = url[start..at].find(['/', '?', '#']).map(|length| start + length) {
            let (hosts, tail) = (&url[start..end], &url[end..at]);
            let is_in_path = tail.starts_with('/') && !has_plain_path;
            let is_in_query = tail.split_once('?').is_some_and(|(_, query)| query.contains('='));
            if !url[..end].contains(':') || (is_in_path || is_in_query) && HOSTS.is_match(hosts) {
                break;
            }
        }
        (login, start) = (Some(&url[..at]), at + 1);
    }
    login
}

/// The parts of all URLs in a text, each with a different name.
///
/// A short path or query of ordinary words, such as `/postgres`, is a part only if `hides_words` is set.
pub(super) fn parts(text: &str, hides_words: bool) -> Vec<(String, &str)> {
    static URL: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = r#"(?x) :// (?<authority>[^\s"/?\#]*) (?<path>/[^\s"?\#]*)?
            (?:\?(?<query>[^\s"\#]*))? (?:\#(?<fragment>[^\s"]*))?"#;
        Regex::new(pattern).expect("the pattern is valid")
    });
    let mut parts = Vec::new();
    let mut pieces = Vec::new();
    for (index, url) in URL.captures_iter(text).enumerate() {
        let group = |name| url.name(name).map_or("", |found| found.as_str());
        let suffix = if index == 0 { String::new() } else { (index + 1).to_string() };
        for name in ["path", "query", "fragment"] {
            let part = group(name);
            if !has_only_words(part) || part.len() >= if hides_words { MIN_PIECE } else { MIN_PHRASE } {
                parts.push((format!("{name}{suffix}"), part));
            }
            pieces.extend(values(part, if name == "path" { &['/', ';', ','] } else { &['&', ';', ','] }));
        }
        // A long name without digits, such as `elasticsearch`, is unlikely to be generated.
        let names = group("authority").split(['.', ':', '@', ',']);
        pieces.extend(names.filter(|name| name.contains(char::is_numeric)));
    }
    pieces.retain(|piece| piece.len() >= MIN_PIECE && !has_only_words(piece));
    parts.extend((1..).zip(pieces).map(|(number, piece)| (format!("part{number}"), piece)));
    parts
}

/// The pieces between the separators. Of `name=value`, only the value counts.
fn values<'a>(part: &'a str, separators: &[char]) -> impl Iterator<Item = &'a str> {
    part.split(separators).map(|piece| {
        // Base64 ends with padding.
        let piece = piece.trim_end_matches('=');
        piece.split_once('=').map_or(piece, |(_, value)| value)
    })
}

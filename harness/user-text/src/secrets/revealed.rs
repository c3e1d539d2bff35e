//! Finds the credentials that a text itself reveals: after a name, in a header of HTTP, or in a URL.
//!
//! Every line of every log passes through here. So one fast search finds the few words that may begin a
//! credential, and only the text around those is parsed.

use std::ops::Range;
use std::sync::LazyLock;

use aho_corasick::AhoCorasick;
use regex_lite::Regex;

use super::detection::{is_credential_name, is_password_name, is_secret, looks_generated};
use super::{MIN_LENGTH, urls};

const URL: &str = "://";
static MARKS: LazyLock<AhoCorasick> = LazyLock::new(|| {
    let names = ["pass", "pwd", "token", "secret", "authorization", "masterauth", "bearer", "cookie", "sig"];
    let keys = ["apikey", "api_key", "api-key", "accesskey", "access_key", "access-key", "private_key"];
    let marks = names.into_iter().chain(keys).chain([URL]);
    AhoCorasick::builder().ascii_case_insensitive(true).build(marks).expect("the words are few")
});
/// Maximum number of bytes of a credential. Servers refuse longer headers.
const MAX_VALUE: usize = 16 << 10;

/// A credential in a text.
#[derive(Debug)]
pub(super) struct Credential {
    pub(super) name: String,
    pub(super) range: Range<usize>,
    /// Whether it is in quotes or in a URL. In source code, anything else is an expression.
    pub(super) is_literal: bool,
}

pub(super) fn is_in_name(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'-'
}

/// The credentials in a text, in order.
pub(super) fn find(text: &[u8]) -> Vec<Credential> {
    let (mut found, mut parsed) = (Vec::new(), 0);
    for mark in MARKS.find_iter(text) {
        if mark.start() < parsed {
            continue;
        }
        let is_url = &text[mark.range()] == URL.as_bytes();
        let name = if is_url { mark.range() } else { name_around(text, mark.range()) };
        let credential = if is_url {
            in_url(&text[..name.start], rest_of_line(text, name.end))
        } else {
            after_name(&String::from_utf8_lossy(&text[name.clone()]), || rest_of_line(text, name.end))
        };
        parsed = name.end;
        if let Some(credential) = credential {
            let range = parsed + credential.range.start..parsed + credential.range.end;
            parsed = range.end;
            found.push(Credential { range, ..credential });
        }
    }
    found
}

/// Where the last word of an unfinished line begins, if it may become a credential.
pub(super) fn unfinished(line: &[u8]) -> Option<usize> {
    // Complete the word as a key and as the password of a URL, and see whether that makes a credential.
    let completed = [line, b"4eC39HqLyj@="].concat();
    let credential = find(&completed).pop()?;
    let begun = line.get(credential.range.start..)?;
    // Without an `@`, a URL more likely ends with its host or its port.
    let is_in_url = credential.range.end < completed.len();
    let is_address = is_in_url && (credential.name == "token" || begun.iter().all(u8::is_ascii_digit));
    (credential.range.end > line.len() && !is_address).then_some(credential.range.start)
}

fn name_around(text: &[u8], mark: Range<usize>) -> Range<usize> {
    let before = text[..mark.start].iter().rev().take_while(|byte| is_in_name(**byte)).count();
    let after = text[mark.end..].iter().take_while(|byte| is_in_name(**byte)).count();
    mark.start - before..mark.end + after
}

fn rest_of_line(text: &[u8], start: usize) -> &str {
    let rest = &text[start..text.len().min(start + MAX_VALUE)];
    let line = &rest[..memchr::memchr2(b'\n', b'\r', rest).unwrap_or(rest.len())];
    str::from_utf8(line).unwrap_or_else(|_| line.utf8_chunks().next().map_or("", |chunk| chunk.valid()))
}

/// The password in the text after `://`, or a key in the place of the user.
fn in_url(before: &[u8], rest: &str) -> Option<Credential> {
    // The search for the end of the word stops at the next URL, so that a long list takes linear time.
    let word = rest.split(URL).next()?.split(|c: char| c.is_whitespace() || "\"'<>\\".contains(c)).next()?;
    let login = urls::login(before, word)?;
    let (name, start) = login.find(':').map_or(("token", 0), |colon| ("password", colon + 1));
    let value = &login[start..];
    let is_credential = is_value(value) && (start > 0 || looks_generated(value));
    is_credential.then(|| Credential { name: name.to_owned(), range: start..login.len(), is_literal: true })
}

/// The value that follows a name, as in `password=x`, `"token": "x"`, `--requirepass x` or `Cookie: a=x`.
fn after_name<'a>(word: &str, rest: impl FnOnce() -> &'a str) -> Option<Credential> {
    // The quotes are escaped in JSON within JSON. Go prints headers as lists, and Python prints bytes with
    // `b`.
    static START: LazyLock<Regex> = LazyLock::new(|| {
        let pattern = r#"(?ix) ^ (?:\\?["'])? (?:[\ \t]*(?<sign>=>|[:=])[\ \t]*|[\ \t]+) \[? (?:b?\\?(?<quote>["']))?
            (?<scheme>(?:basic|bearer|token)\ +)?"#;
        Regex::new(pattern).expect("the pattern is valid")
    });
    let name = word.trim_start_matches('-').to_lowercase();
    // A signed URL of Azure has its key in `sig`.
    if !is_credential_name(&name) && !["bearer", "sig"].contains(&name.as_str()) || name.starts_with("no-") {
        return None;
    }
    let rest = rest();
    let start = START.captures(rest)?;
    let [sign, quote, scheme] =
        ["sign", "quote", "scheme"].map(|group| start.name(group).map(|found| found.as_str()));
    let is_flag = word.starts_with('-') && sign.is_none();
    let is_cookie = name.ends_with("cookie") && sign.is_some();
    let is_end = |c: char| match quote {
        Some(quote) => quote.contains(c) || c == '\\',
        None if is_cookie => "\"'\\]".contains(c),
        None if is_flag => c.is_whitespace() || "\"'\\;".contains(c),
        None => c.is_whitespace() || "\"'\\;,&<>()[]{}`".contains(c),
    };
    let begin = start[0].len();
    let value = rest[begin..].split(is_end).next()?;
    let end = begin + value.len();
    // Prose such as `password: wrong` and `PASS: test_a1b2c3` has a colon or only a space.
    let is_assigned =
        is_flag || sign == Some("=") && !rest.starts_with(' ') || sign.is_some() && quote.is_some();
    let is_credential = if is_cookie {
        value.contains('=')
    } else if name.ends_with("authorization") && scheme.is_some() {
        sign.is_some()
    } else if is_password_name(&name) && is_assigned {
        is_secret(&name, value)
    } else {
        name != "pass" && looks_generated(value) && is_secret("token", value)
    };
    let is_call = quote.is_none() && rest[end..].starts_with(['(', '[']);
    // The same password gets the same variable, whether a file first has it as `--requirepass` or as a key.
    let name = if name == "requirepass" { "password".to_owned() } else { name };
    (is_credential && is_value(value) && !is_call).then(|| Credential {
        name,
        range: begin..end,
        is_literal: quote.is_some(),
    })
}

/// Whether a text is a value, and not a flag, a mask, or a reference to a value such as `$PASSWORD`.
fn is_value(text: &str) -> bool {
    text.len() >= MIN_LENGTH && !text.starts_with(['$', '%', '*', '-', '<', '`']) && !text.contains('{')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(text: &str) -> String {
        find(text.as_bytes()).into_iter().map(|found| &text[found.range]).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn names_headers_and_urls_reveal_credentials() {
        for (text, expected) in [
            ("refused Authorization: Basic YXBwOmFwcGxl, retrying", "YXBwOmFwcGxl"),
            ("{'Proxy-Authorization': 'Bearer apple'}", "apple"),
            ("map[Authorization:[Bearer a.b-c] Accept:[*/*]]", "a.b-c"),
            (r#"{"log":"{\"password\":\"an apple\"}"}"#, "an apple"),
            ("sent Bearer 4eC39HqLyj", "4eC39HqLyj"),
            ("GET /blob?sv=2&sig=4eC39HqLyj", "4eC39HqLyj"),
            ("Set-Cookie: sid=apple; Path=/\r\nnext", "sid=apple; Path=/"),
            ("X-Api-Key: 4eC39HqLyj", "4eC39HqLyj"),
            ("GET /a?access_token=4eC39HqLyj&page=2", "4eC39HqLyj"),
            ("redis-server --requirepass ap,ple --port 1", "ap,ple"),
            ("requirepass 4eC39HqLyj", "4eC39HqLyj"),
            ("PGPASSWORD=apple psql", "apple"),
            ("amqp://a:ap@ple@one/ and https://4eC39HqLyj@two", "ap@ple 4eC39HqLyj"),
        ] {
            assert_eq!(values(text), expected, "{text}");
        }
    }

    #[test]
    fn the_password_of_a_url_may_have_raw_delimiters() {
        for scheme in ["postgres", "https", "jdbc:mysql"] {
            for password in
                ["pa#ss", "pa/ss", "pa?ss", "pa@ss", "#pass", "/pass", "12#34", "12?ab", "p@s#/?@s"]
            {
                for rest in ["db", "db:5432/shop", "[::1]:80/shop?user=ada@example.test", "db/a,pg://b@db"] {
                    let url = format!("{scheme}://ada:{password}@{rest}");
                    assert_eq!(values(&url), password, "{url}");
                }
            }
        }
        for (text, expected) in [
            ("postgresql://ada:12/ab@db/shop redis://:p@ss/word@cache/0", "12/ab p@ss/word"),
            ("smtp://ada@example.test:ap#ple@mail", "ap#ple"),
            ("https://ada:apple@registry/@shop/cart", "apple"),
        ] {
            assert_eq!(values(text), expected, "{text}");
        }
    }

    #[test]
    fn prose_code_and_data_reveal_none() {
        for text in [
            "password authentication failed for user ada",
            "invalid password: mismatch",
            "authorization: denied",
            "unexpected token: RightBrace, token=1048576, \"token\": \"accessToken\"",
            "--- PASS: TestRaft3Nodes1x",
            "key=4eC39HqLyj",
            "PWD=/tmp/4eC39HqLyj",
            "psql --no-password shop --password --host db",
            "--password $PASSWORD password={password} password=\"{{ env.A }}\" pg://a:{env.B}@db",
            "update users set password = excluded.password",
            "token = base64.b64decode(text)",
            "http://localhost:8000/@ada ssh://git@example.test",
            "http://[::1]:8000/to/ada@example.test http://{ip}:{port}/@ada http://shop/#ada:lovelace@home",
            "mongodb://one:27017,two:27017/shop?user=ada@example.test",
            "cookie: expired",
        ] {
            assert_eq!(values(text), "", "{text}");
        }
    }
}

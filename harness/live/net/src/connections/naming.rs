//! Gives a message a name that is the same for all messages of its kind, without knowing its protocol.
//!
//! Names appear in the results of a run, so they must not contain credentials. A name therefore ends at the
//! first word that suggests a login, and binary messages contribute no text except SQL and the
//! [formats](super::formats) that can be decoded.

use rashomon_user_text::secrets;

use super::formats;
use super::http2::Frames;

/// How many bytes at the start of a message are used for its name.
const PREFIX: usize = 96;
const MAX_WORDS: usize = 4;
/// The length of the header before an SQL statement in the common protocols.
const SQL_HEADER: usize = 5;
const SQL_VERBS: [&str; 12] = [
    "select",
    "insert",
    "update",
    "delete",
    "begin",
    "commit",
    "rollback",
    "with",
    "call",
    "listen",
    "notify",
    "savepoint",
];
/// A credential may follow a word that contains one of `LOGIN_PARTS`, or that equals one of `LOGIN_WORDS`.
const LOGIN_PARTS: [&str; 14] = [
    "auth", "pass", "pwd", "login", "logon", "signin", "token", "secret", "cred", "identif", "apikey",
    "_key", "-key", "session",
];
const LOGIN_WORDS: [&str; 12] = [
    "user", "username", "pw", "pin", "key", "hello", "connect", "bearer", "basic", "plain", "sasl", "setuser",
];
const LOGIN_CALLS: [&str; 5] = ["login", "logon", "signin", "auth", "authenticate"];

/// The name of a login that is a call with arguments, and of a password of PostgreSQL.
pub(super) const LOGIN: &str = "login";
pub(super) const PASSWORD: &str = "password";

/// The name of a message by its bytes before the first secret. Masking the secret instead could hide the
/// keyword that marks a login, and credentials could follow that keyword.
pub(super) fn without_secrets(data: &[u8]) -> String {
    name(&data[..secrets::first_secret(data).unwrap_or(data.len())])
}

/// The name of a segment of HTTP/2. The path of gRPC ends with the method.
pub(super) fn of_frames(frames: &Frames) -> String {
    let Some(path) = &frames.path else { return "HTTP/2".to_owned() };
    let is_service = |name: &str| name.contains(|c: char| c == '.' || c.is_ascii_uppercase());
    let method = path.rsplit_once('/').filter(|(service, _)| is_service(service));
    let method = method.map_or(path.as_str(), |(_, method)| method);
    without_secrets(format!("{method} ").as_bytes())
}

/// The name of the message that begins with these bytes.
pub(super) fn name(data: &[u8]) -> String {
    let start = &data[..data.len().min(PREFIX)];
    let is_cut = data.len() > PREFIX;
    let name = match start {
        [22, 3, ..] | [20, 3, 3, ..] => return "TLS handshake".to_owned(),
        [21 | 23, 3, 1..=4, ..] => return format!("TLS, {}", size(data)),
        [b'p', 0, 0, ..] => return PASSWORD.to_owned(),
        [b'{' | b'[', ..] | [_, _, _, _, b'{', ..] if is_login_call(data) => return LOGIN.to_owned(),
        _ if let Some(name) = formats::decode(data).and_then(|message| of_message(&message)) => name,
        // Redis has each word on a line of its own.
        [b'*' | b'>', b'0'..=b'9', ..] => words(start, is_cut),
        _ if start.iter().take(8).all(|byte| is_text(*byte)) => {
            let line = start.trim_ascii_start().split(|byte| *byte == b'\n').next().unwrap_or_default();
            words(line, is_cut && line.as_ptr_range().end == start.as_ptr_range().end)
        }
        [_, _, _, _, b'{', b'"', text @ ..] => words(text, is_cut),
        _ => sql(start).map_or_default(|statement| words(statement, is_cut)),
    };
    if !name.is_empty() {
        return name;
    }
    // A PostgreSQL message begins with a letter that gives its type.
    if let [tag, 0, 0, ..] = start
        && tag.is_ascii_alphabetic()
    {
        return format!("type {}", char::from(*tag));
    }
    // In an unknown binary protocol, the first small bytes probably give the type of the message. Lengths and
    // counters soon become larger.
    let mut tags = start.iter().take(16).filter(|byte| (1..32).contains(*byte) && !b"\r\n".contains(byte));
    match (tags.next(), tags.next()) {
        (Some(first), Some(second)) => format!("0x{first:02x}{second:02x}"),
        (Some(first), None) => format!("0x{first:02x}"),
        (None, _) => size(data),
    }
}

/// The type of a decoded message, or else its first words.
fn of_message(message: &rashomon_core::Value) -> Option<String> {
    let text = message.to_string();
    if is_login_call(text.as_bytes()) {
        return Some(LOGIN.to_owned());
    }
    let start = &text.as_bytes()[..text.len().min(PREFIX)];
    let name = formats::type_of(message).unwrap_or_else(|| words(start, text.len() > PREFIX));
    (!name.is_empty()).then_some(name)
}

/// Whether a word of a text suggests a login. The `key` of a store does not.
pub(super) fn may_have_credential(text: &str) -> bool {
    let words = text.split(|c: char| !c.is_ascii_alphabetic() && !"_-".contains(c));
    let has_user = |url: &str| url.split(['/', '"', ' ']).next().is_some_and(|host| host.contains('@'));
    words.filter(|word| !word.eq_ignore_ascii_case("key")).any(is_login)
        || text.split("://").skip(1).any(has_user)
}

/// The name of a message by its size alone.
pub(super) fn size(data: &[u8]) -> String {
    format!("up to {} bytes", data.len().next_power_of_two().max(8))
}

/// Whether a message begins a login or asks for a credential, which may then follow without any keyword.
pub(super) fn is_prompt(data: &[u8]) -> bool {
    let asks = matches!(data.trim_ascii_end().last(), Some(b':' | b'?')) || data.starts_with(b"334 ");
    let is_data = matches!(data.first(), Some(b'{' | b'[' | b'$')) || data.starts_with(b"HTTP/");
    !is_data
        && data.len() < PREFIX
        && data.iter().all(|byte| is_text(*byte))
        && (asks || tokens(data).any(is_login))
}

fn tokens(text: &[u8]) -> impl Iterator<Item = &str> {
    text.split(|byte| !byte.is_ascii_alphabetic()).filter_map(|token| str::from_utf8(token).ok())
}

/// Whether a JSON message is a login. Its arguments may come before its method.
fn is_login_call(data: &[u8]) -> bool {
    let is_verb = |token: &str| LOGIN_CALLS.iter().any(|verb| verb.eq_ignore_ascii_case(token));
    tokens(&data[..data.len().min(PREFIX * 8)]).any(is_verb)
}

/// For a PostgreSQL message that defines (`P`) or executes (`B`) a prepared statement, returns that letter
/// and the name of the statement.
pub(super) fn statement(data: &[u8]) -> Option<(u8, &[u8])> {
    let [tag @ (b'P' | b'B'), 0, _, _, _, fields @ ..] = data else { return None };
    Some((*tag, fields.split(|byte| *byte == 0).nth(usize::from(*tag == b'B'))?))
}

pub(super) fn is_text(byte: u8) -> bool {
    byte.is_ascii_graphic() || byte.is_ascii_whitespace()
}

/// Finds an SQL statement in a binary message. The name of a prepared statement may come before the SQL text.
fn sql(start: &[u8]) -> Option<&[u8]> {
    let fields = start.get(SQL_HEADER..)?.split(|byte| !is_text(*byte)).take(3);
    fields.map(<[u8]>::trim_ascii_start).find(|field| {
        let verb = field.split(|byte| !byte.is_ascii_graphic() || *byte == b';').next().unwrap_or_default();
        SQL_VERBS.iter().any(|known| known.as_bytes().eq_ignore_ascii_case(verb))
    })
}

/// The first words of a text, without values. `is_cut` says whether its last word may be incomplete.
fn words(text: &[u8], is_cut: bool) -> String {
    let is_separator = |byte: &u8| !byte.is_ascii_alphanumeric() && !b"_-%".contains(byte);
    let mut name = String::with_capacity(PREFIX);
    let mut count = 0;
    let mut before = b' ';
    let mut rest = text;
    while count < MAX_WORDS && !rest.is_empty() {
        if rest[0].is_ascii_whitespace() {
            before = b' ';
            rest = rest.trim_ascii_start();
        }
        let length = rest.iter().position(is_separator).unwrap_or(rest.len());
        let word = str::from_utf8(&rest[..length]).unwrap_or_default();
        let after = &rest[length..];
        if is_cut && after.is_empty() || after.starts_with(b"@") || word == "HTTP" && count > 0 {
            break;
        }
        // Stop when the first word repeats, because a segment may contain several messages of the same kind.
        if !word.is_empty()
            && name.strip_prefix(word).is_some_and(|rest| rest.is_empty() || rest.starts_with(' '))
        {
            break;
        }
        if is_word(word) {
            name.push_str(match (count, before) {
                (0, _) => "",
                (1, b'/') => " /",
                (_, b'/') => "/",
                _ => " ",
            });
            name.push_str(word);
            count += 1;
        }
        let Some((&next, following)) = after.split_first() else { break };
        if is_login(word) || b"?='".contains(&next) || !is_text(next) || after.starts_with(b"://") {
            break;
        }
        before = next;
        rest = following;
    }
    name
}

/// Whether a token is a word, and not a number, an id or a constant.
fn is_word(token: &str) -> bool {
    // A version suffix such as `_v2` is part of a word, although it has a digit.
    let token = match token.as_bytes() {
        [name @ .., b'_', b'v', b'0'..=b'9'] => &token[..name.len()],
        _ => token,
    };
    let capitals = token.bytes().skip(1).filter(u8::is_ascii_uppercase).count();
    let has_random_case = capitals * 4 > token.len() && token.bytes().any(|byte| byte.is_ascii_lowercase());
    (2..=40).contains(&token.len())
        && !token.bytes().any(|byte| byte.is_ascii_digit())
        && !has_random_case
        && !["true", "false", "null", "none"].iter().any(|constant| constant.eq_ignore_ascii_case(token))
}

/// Whether a credential may follow this word. This function runs for every word of every message, so it
/// avoids allocations and the setup cost of a substring search.
fn is_login(word: &str) -> bool {
    let has = |part: &str| {
        let word = word.as_bytes();
        let part = part.as_bytes();
        word.len() >= part.len()
            && word.windows(part.len()).enumerate().any(|(start, own)| {
                own[0] | 32 == part[0] | 32
                    && own.eq_ignore_ascii_case(part)
                    && !is_coincidence(own, &word[start + part.len()..])
            })
    };
    word.len() > 1
        && (LOGIN_WORDS.iter().any(|own| own.eq_ignore_ascii_case(word)) || LOGIN_PARTS.into_iter().any(has))
}

/// Whether a keyword runs from one word of a name in camel case into the middle of the next, as `LogIn` does
/// in `prevLogIndex`. One more letter may be a plural, as in `apiKeys`.
fn is_coincidence(keyword: &[u8], rest: &[u8]) -> bool {
    keyword.windows(2).any(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase())
        && matches!(rest, [b'a'..=b'z', b'a'..=b'z', ..])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_has_the_kind_of_a_message_and_none_of_its_values() {
        for (message, expected) in [
            ("charge [17, true]\n", "charge"),
            ("POST /orders/17/items?note=rush HTTP/1.1\r\nHost: shop\r\n", "POST /orders/items"),
            ("HTTP/1.1 200 OK\r\nDate: Tue, 29 Dec\r\n", "HTTP OK"),
            ("*3\r\n$5\r\nLPUSH\r\n$4\r\njobs\r\n$8\r\nxKqPzRwa\r\n", "LPUSH jobs"),
            ("Q\0\0\0AINSERT INTO orders VALUES ('tea')\0", "INSERT INTO orders VALUES"),
            ("P\0\0\0\x20s1\0COMMIT\0\0\0B", "COMMIT"),
            ("\0\0\0\x20{\"op\":\"ship\",\"id\":\"cafe-17\"}", "ship"),
            ("\0\0\0\x40\0\0\0\x02\0\x04text", "0x0204"),
            ("\x17\x03\x03\0\x05abcde", "TLS, up to 16 bytes"),
        ] {
            assert_eq!(name(message.as_bytes()), expected);
        }
    }

    #[test]
    fn a_name_has_no_password() {
        for login in [
            "AUTH sesame\r\n",
            "*2\r\n$4\r\nauth\r\n$6\r\nsesame\r\n",
            "*5\r\n$5\r\nHELLO\r\n$1\r\n3\r\n$4\r\nAUTH\r\n$1\r\nu\r\n$6\r\nsesame\r\n",
            "CONFIG SET requirepass sesame\r\n",
            "MIGRATE h 1 k 0 9 AUTH2 u sesame\r\n",
            "CONNECT {\"pass\":\"sesame\"}\r\n",
            "{\"password\":\"sesame\"}",
            r#"{"params":["me","sesame"],"method":"login"}"#,
            "a1 LOGIN me sesame\r\n",
            "p\0\0\0\x12select sesame\0",
            "\x01\0\0\0\0\0\x20\0\x0a\0\x0b\x05PLAIN\0me\0sesame",
            "GET /?p=sesame HTTP/1.1\r\n",
            "GET / HTTP/1.1\r\nX: sesame\r\n",
            "open redis://me:sesame@db\n",
            "Q\0\0\0\x20SELECT check('sesame')\0",
        ] {
            assert!(!name(login.as_bytes()).contains("sesame"), "{login:?}");
        }
    }

    #[test]
    fn a_keyword_across_two_words_must_end_with_the_second() {
        for name in ["prevLogIndex", "LastLogIndex", "logOnly"] {
            assert!(!may_have_credential(name), "{name}");
        }
        for name in ["logIn", "logInName", "signIn", "apiKeys", "loginname", "userPassword", "logIndexToken"]
        {
            assert!(may_have_credential(name), "{name}");
        }
    }
}
